# shellcheck shell=bash disable=SC2154
# The node on which podman or Kubernetes runs: namespaces without a route out, in a cgroup below the
# caller's.  It changes no kernel setting of the machine, and all of it ends with its process 1.
# Sourced by run.sh, which sets CACHE, IMAGE, TOP_WORK and WORK.

readonly NODE=10.244.0.1

# Seconds, and a command that is repeated until it succeeds.
await()
{
    local deadline=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { say "did not happen in time: $*" && "$@"; return; }
        sleep 1
    done
}

own_cgroups()
{
    local controller path
    while IFS=: read -r _ controller path; do
        [ -z "$controller" ] || printf '%s\n' "/sys/fs/cgroup/${controller#name=}${path%/}/${TOP_WORK##*/}"
    done </proc/self/cgroup
}

on_new_node()
(
    local cgroup file
    for cgroup in $(own_cgroups); do
        mkdir -p "$cgroup"
        for file in cpuset.cpus cpuset.mems; do
            [ ! -e "$cgroup/$file" ] || cat "$cgroup/../$file" >"$cgroup/$file"
        done
        # Otherwise the whole node weighs as much as one other process of a busy machine.
        [ ! -e "$cgroup/cpu.shares" ] || echo 4096 >"$cgroup/cpu.shares"
        echo "$BASHPID" >"$cgroup/cgroup.procs"
    done
    exec unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child --mount-proc "$@"
)

remove_cgroups()
{
    local cgroup
    for cgroup in $(own_cgroups); do
        [ ! -d "$cgroup" ] || await 60 find "$cgroup" -depth -type d -delete
    done
}

isolate()
{
    local controller name
    mkdir "$WORK"/{bin,lib,log}
    hostname node
    mount -t sysfs sysfs /sys
    mount -t tmpfs tmpfs /sys/fs/cgroup
    for controller in $(cut -d: -f2 /proc/self/cgroup); do
        mkdir "/sys/fs/cgroup/${controller#name=}"
        mount -t cgroup -o "${controller/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
    done
    mount -t tmpfs tmpfs /run
    mount --bind "$WORK/lib" /var/lib
    mount --bind "$WORK/log" /var/log
    mount --bind /dev/null /dev/kmsg
    for name in /proc/sys/{vm,kernel,fs} /sys/module; do
        mount --bind -o ro "$name" "$name"
    done
    printf '127.0.0.1 localhost node\n' >"$WORK/hosts"
    printf 'nameserver %s\nsearch default.svc.cluster.local\n' "$NODE" >"$WORK/resolv.conf"
    mount --bind "$WORK/hosts" /etc/hosts
    mount --bind "$WORK/resolv.conf" /etc/resolv.conf
    # Only among the node's own mounts: unshare has made them private.
    mount --make-rshared /
    ip link set lo up
    sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
    for name in ip{,6}tables{,-save,-restore}; do
        ln -s /usr/sbin/xtables-legacy-multi "$WORK/bin/$name"
    done
    configure_podman
    use_node
}

# Root may lack the right to raise limits.
configure_podman()
{
    printf '%s\n' '[storage]' 'driver = "overlay"' 'runroot = "/run/containers"' \
        'graphroot = "/var/lib/containers"' >"$WORK/storage.conf"
    printf '%s\n' '[containers]' 'default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]' 'log_driver = "k8s-file"' \
        '[network]' 'network_backend = "netavark"' "network_config_dir = \"$WORK/networks\"" \
        '[engine]' 'cgroup_manager = "cgroupfs"' 'events_logger = "file"' 'runtime = "runc"' \
        'lock_type = "file"' >"$WORK/containers.conf"
}

use_node()
{
    unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
    export PATH=$WORK/bin:$CACHE/tools/bin:$PATH HOME=$WORK KUBECONFIG=$WORK/kubeconfig DOCKER_HOST=unix:///run/podman.sock
    export CONTAINERS_CONF=$WORK/containers.conf CONTAINERS_STORAGE_CONF=$WORK/storage.conf BUILDAH_ISOLATION=chroot
}

start_daemon()
{
    "$@" >"$WORK/log/$1.log" 2>&1 &
    echo $! >"$WORK/$1.pid"
}

# The kubelet insists on these values, and finds them in files of the node's own.
show_kernel_settings()
{
    local setting file
    for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
        file=$(mktemp -p /run)
        echo "${setting#*=}" >"$file"
        mount --bind "$file" "/proc/sys/${setting%=*}"
    done
}

# CoreDNS has no cache for the cluster's own names, as kubeadm sets it up.
configure_kubernetes()
{
    local token
    token=$(openssl rand -hex 16)
    echo "$token,admin,admin,system:masters" >tokens
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=kubernetes -keyout key -out crt \
        -addext "subjectAltName=IP:$NODE,IP:10.96.0.1" 2>/dev/null
    install -m 600 /dev/stdin kubeconfig <<<"---
{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: u}}],
 users: [{name: u, user: {token: '$token'}}],
 clusters: [{name: c, cluster: {server: 'https://$NODE:6443', certificate-authority: $WORK/crt}}]}"
    mkdir cni
    cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "br0", "hairpinMode": true,
 "ipam": {"type": "host-local", "ranges": [[{"subnet": "10.244.0.0/24", "gateway": "$NODE"}]],
 "routes": [{"dst": "10.96.0.0/16"}]}}]}
END
    cat >containerd.toml <<END
version = 2
plugins."io.containerd.internal.v1.opt".path = "$WORK/opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$WORK/cni"}
END
    cat >kubelet.yaml <<END
---
{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, address: 127.0.0.1, cgroupDriver: cgroupfs,
 oomScoreAdj: 0, failSwapOn: false, protectKernelDefaults: true, clusterDNS: [$NODE], clusterDomain: cluster.local,
 resolvConf: '', volumePluginDir: $WORK/plugins, imageGCHighThresholdPercent: 100, syncFrequency: 10s,
 evictionHard: {nodefs.available: 100Mi}, authorization: {mode: AlwaysAllow},
 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}}
END
    printf '.:53 {\n bind %s\n kubernetes cluster.local in-addr.arpa {\n  kubeconfig %s c\n }\n}\n' \
        "$NODE" "$KUBECONFIG" >Corefile
}

# Gives Kubernetes these images of podman, as if it had pulled them.
load_images()
{
    podman save --multi-image-archive "$@" | ctr -n k8s.io images import - >/dev/null
}

make_pause_image()
{
    tar -C /usr/bin -c catatonit | podman import --quiet -c 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1 >/dev/null
}

# Of the kind "local", because fsGroup is not applied to a hostPath.  The last is for several pods.
volumes()
{
    local i mode
    printf -- '---\n%s\n' "{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: kubernetes.io/no-provisioner,
        metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: 'true'}},
        allowVolumeExpansion: true, volumeBindingMode: WaitForFirstConsumer}"
    for i in {1..80}; do
        mkdir -p "$WORK/volumes/$i"
        mode=$([ "$i" -lt 80 ] && echo Once || echo Many)
        printf -- '---\n%s\n' "{apiVersion: v1, kind: PersistentVolume, metadata: {name: v$i}, spec: {storageClassName: local,
            capacity: {storage: 10Gi}, accessModes: [ReadWrite$mode], local: {path: $WORK/volumes/$i}, nodeAffinity: {required:
            {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}}}"
    done
}

start_kubernetes()
{
    cd "$WORK" || return
    show_kernel_settings
    ip link add br0 up address 02:00:00:00:00:01 type bridge
    ip address add "$NODE/24" dev br0
    ip route add 10.96.0.0/16 dev br0
    configure_kubernetes
    start_daemon etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
    start_daemon containerd --config containerd.toml
    start_daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE" \
        --service-cluster-ip-range 10.96.0.0/16 --tls-cert-file crt --tls-private-key-file key --token-auth-file tokens \
        --authorization-mode RBAC --service-account-key-file crt --service-account-signing-key-file key \
        --service-account-issuer https://kubernetes.default.svc --kubelet-preferred-address-types Hostname \
        --feature-gates PodTopologyLabelsAdmission=true
    await 120 ctr version
    make_pause_image
    load_images localhost/pause:1 "$IMAGE"
    await 120 kubectl get --raw /readyz
    start_daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file crt \
        --service-account-private-key-file key --flex-volume-plugin-dir plugins
    start_daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
    start_daemon kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$NODE" \
        --node-labels topology.kubernetes.io/zone=a
    start_daemon kube-proxy --kubeconfig kubeconfig --cluster-cidr 10.244.0.0/24 --conntrack-max-per-core 0 \
        --oom-score-adj 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
    start_daemon coredns -conf Corefile
    start_daemon enforce_policies
    volumes | kubectl create -f - >/dev/null
    await 120 kubectl get serviceaccount default
    await 120 kubectl wait --for condition=Ready node/node
    kubectl label namespace default pod-security.kubernetes.io/enforce=restricted >/dev/null
}
