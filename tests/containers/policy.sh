# shellcheck shell=bash disable=SC2154
# Enforces the cluster's network policies, which the node's bridge would ignore.  It knows what the chart
# uses: rules for incoming TCP, with ports and the labels of pods.  Any other peer matches nothing.  As
# with every network plugin, the node itself reaches all pods.  Sourced by run.sh.

# Reads the list of pods and that of policies, and prints the input of iptables-restore.
policy_rules()
{
    jq --raw-output --slurp '
        [.[0].items[] | select(.status.podIP)] as $pods
        | def addresses($namespace): (.podSelector.matchLabels // empty) as $wanted | $pods[]
            | select(.metadata | .namespace == $namespace and .labels + $wanted == .labels) | .status.podIP;
        [.[1].items[] | .metadata.namespace as $namespace | .spec | {$namespace, ingress, to: addresses($namespace)}]
        | "*mangle", ":POLICY - [0:0]",
            (.[] | . as {$namespace, $to} | .ingress[]?
                | (if .from then .from[] | addresses($namespace) else "0.0.0.0/0" end) as $from
                | "-A POLICY -s \($from) -d \($to) -p tcp --dport \(.ports[]?.port // "1:65535") -j RETURN"),
            "-A POLICY -d \(.[].to) -j DROP", "COMMIT"'
}

ask_api()
{
    curl --silent --fail --no-buffer --cacert "$WORK/crt" --oauth2-bearer "$(cut -d, -f1 "$WORK/tokens")" "${@/#/https://$NODE:6443/}"
}

# Prints a short line for each change.  A watch that has ended begins again with all objects.
watch_changes()
{
    while sleep 1; do
        ask_api "$1?watch=1&pretty=false" | grep --line-buffered -o '^{' || :
    done
}

# The rules stay as they are while the API server does not answer.
enforce_policies()
{
    local rules pods=api/v1/pods policies=apis/networking.k8s.io/v1/networkpolicies
    iptables -w -t mangle -N POLICY
    iptables -w -t mangle -A FORWARD -p tcp --syn -j POLICY
    { watch_changes "$pods" & watch_changes "$policies"; } | while read -r; do
        while read -rt 0.1; do :; done
        rules=$(ask_api "$pods" "$policies" | policy_rules) || continue
        iptables-restore -w --noflush <<<"$rules"
    done
}
