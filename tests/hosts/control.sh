# shellcheck shell=bash disable=SC2154
# Hosts for Ansible.  They have SSH, a user with sudo and an apt repository on their disk, and neither
# PostgreSQL nor pgraft.  Host 9 runs the playbooks with its release's ansible-core, in /root.  Sourced by run.sh.

# Sets BASE to the layers below Ansible's, and FIRST_MAJOR to the oldest PostgreSQL in them.
choose_base()
{
    BASE=$IMAGE FIRST_MAJOR=$MAJOR
    ! choose_old_release || BASE=$IMAGE.$OLD_MAJOR/disk:$IMAGE FIRST_MAJOR=$OLD_MAJOR
}

make_ansible_layer()
{
    local packages
    [ "$FIRST_MAJOR" = "$MAJOR" ] || make_old_layer
    packages=$(echo postgresql{,-client}-{"$FIRST_MAJOR","$MAJOR",common} pgbouncer pgbackrest)
    make_layer "$IMAGE.ansible" "$BASE" "
        apt-get update
        apt-get install -y --no-install-recommends ansible-core openssh-server python3-apt apt-utils $packages
        mkdir -p /srv/apt && cd /srv/apt
        apt-get download $packages
        apt-ftparchive packages . >Packages
        apt-get purge -y $packages
        rm -rf /etc/apt/sources.list.d/* /var/lib/apt/lists/* /etc/systemd/system/pgbouncer.* /etc/postgresql*
        echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list
        useradd -m -p '*' admin
        echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin" </dev/null
}

# A command of hosts.sh, for these hosts.
with_ssh()
{
    IMAGE=$IMAGE.ansible/disk:$BASE MAJOR='' "$@"
}

# All hosts have the layer's host key.
control_new()
{
    with_ssh host_new 9
    # shellcheck disable=SC2016
    on 9 'mkdir -p build .ssh && ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519 &&
        echo "10.0.1.* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >.ssh/known_hosts &&
        printf "User admin\nServerAliveInterval 10\n" >.ssh/config'
    cp -R "$PGRAFT_ROOT/build/ansible" "/proc/$(host_systemd 9)/root/root/build/"
}

# A connection that Ansible has kept would outlive its host.
close_connections()
{
    # shellcheck disable=SC2016
    on 9 'for socket in .ansible/cp/*; do ssh -S "$socket" -O exit any 2>/dev/null || :; done'
}

# hosts...: each is replaced by an empty one at its address.
wipe()
{
    local host
    close_connections
    for host in "$@"; do
        [ ! -d "$WORK/$host" ] || host_destroy "$host"
        with_ssh host_new "$host"
        # shellcheck disable=SC2016
        on "$host" 'mkdir ~admin/.ssh && echo "$1" >~admin/.ssh/authorized_keys' "$(on 9 'cat .ssh/id_ed25519.pub')"
    done
}
