#!/usr/bin/env bash
# Tests config/container without a container engine: runs the entrypoint as process 1 of namespaces
# that are set up as the manifest's pods are, and applies the manifest to a real kube-apiserver.
#
# usage: tests/containers.sh PROGRAM
# Needs root, tini, kubectl, and the programs that `just stand-ins` installs. Only loopback is reachable.
set -euo pipefail
[[ $$ == 1 ]] || exec unshare --net --pid --fork --mount-proc "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up

files=$(cd "$(dirname "$0")/../config/container" && pwd)
tools=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/stand-ins/bin
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
chmod 755 "$dir"
install -D -t "$dir/bin" "$files/docker-entrypoint.sh"
install "${1:?the path of the program}" "$dir/bin/quorate"
ln -s quorate "$dir/bin/consul"
PATH=$dir/bin:$PATH
cd "$dir"

# passes NAME COMMAND...: waits up to a minute for the command to succeed.
passes() {
    local deadline=$((SECONDS + 60))
    until "${@:2}" >last 2>&1; do
        ((SECONDS < deadline)) || { echo "FAILED: $1"; tail -n 20 last ./*.log; exit 1; }
        sleep 0.2
    done
    echo "ok: $1"
}
prints() { local text && text=$("${@:2}") && grep -qE -- "$1" <<<"$text"; }

# container NAME COMMAND...: runs a command as process 1, with its own host name, hosts file and directories.
container() {
    mkdir -p "$1/data" "$1/config" && touch "$1/hosts" && echo 'nameserver 127.0.0.1' >"$1/resolv.conf"
    # shellcheck disable=SC2016
    HOSTNAME=$1 CONSUL_DATA_DIR=$dir/$1/data CONSUL_CONFIG_DIR=$dir/$1/config unshare --pid --fork --mount-proc --uts sh -ec \
        'hostname "$0"; for file in hosts resolv.conf; do mount --bind "$0/$file" "/etc/$file"; done; exec "$@"' "$@"
}

passes "a command runs by its name" prints '=$' container one docker-entrypoint.sh keygen
passes "another program runs" prints '^hello$' container one docker-entrypoint.sh echo hello
passes "Consul's entrypoint would recognise a command" prints 'consul members' consul --help members

CONSUL_BIND_INTERFACE=lo CONSUL_CLIENT_INTERFACE=lo CONSUL_ALLOW_PRIVILEGED_PORTS='' CONSUL_LOCAL_CONFIG='{
    "node_name": "local", "enable_local_script_checks": true, "ports": {"dns": 53},
    "check": {"name": "orphan", "args": ["sh", "-c", "(true &); sleep 5 | cat"], "interval": "1s", "timeout": "100ms"}
}' container one docker-entrypoint.sh agent -server -bootstrap >one.log 2>&1 &
passes "the variables configure an agent" prints 'local +127.0.0.1:8301' quorate members
passes "it has given up root" prints '^100$' stat -c %u one/data/node-id
passes "its check times out" prints 'critical.*[Tt]ime' curl -fs 127.0.0.1:8500/v1/agent/checks
has_no_zombie() { ! grep -qs '^State:.Z' /proc/[0-9]*/status; }
passes "orphans are reaped" has_no_zombie
quorate leave >/dev/null && wait $!

# probe N: runs the n-th probe of the manifest.
probe() { sh -c "$(grep -oP 'sh, -c, "\K[^"]+' "$files/kubernetes.yaml" | sed -n "$1p")" "$(grep -oE '/v1/status/[a-z]+' "$files/kubernetes.yaml" | sed -n "$1p")"; }
chown -R 7:7 one/data && rm one/config/local.json
quorate tls ca create >/dev/null && quorate tls cert create -server >/dev/null 2>&1 && chmod a+r ./*.pem
container one docker-entrypoint.sh agent -server -bootstrap -node=local -bind=127.0.0.1 -http-port=-1 -https-port=8501 \
    -hcl='tls { https { cert_file = "dc1-server-consul-0.pem", key_file = "dc1-server-consul-0-key.pem" } }' >one.log 2>&1 &
for n in 1 2 3; do passes "with another user's data and without plain HTTP, probe $n passes" probe $n; done
curl -fsk -X PUT https://127.0.0.1:8501/v1/agent/leave && wait $!

service=quorate-servers.default.svc.cluster.local
for n in 0 1 2; do
    mkdir -p "quorate-$n/data" && chown 100 "quorate-$n/data"
    # The kubelet writes the first line. The others stand in for the cluster's DNS.
    printf '%s\n' "127.0.0.1$n quorate-$n.$service quorate-$n" 127.0.0.1{0,1,2}" $service" >"quorate-$n/hosts"
    # The pods share one network here, so each API gets its pod's address.
    mapfile -t args < <(sed -nE "/args:/,/env:/ { s/\\$\\(POD_IP\\)|0\\.0\\.0\\.0/127.0.0.1$n/; s/^ +- //p }" "$files/kubernetes.yaml")
    KUBERNETES_SERVICE_HOST=127.0.0.1 container "quorate-$n" setpriv --reuid=100 --regid=1000 --clear-groups --no-new-privs \
        docker-entrypoint.sh "${args[@]}" >"quorate-$n.log" 2>&1 &
done
for n in 0 1 2; do
    for path in $(grep -oE '/v1/status/[a-z]+' "$files/kubernetes.yaml" | sort -u); do
        passes "quorate-$n passes $path" curl -fs "127.0.0.1$n:8500$path"
    done
done

echo 'admin,admin,1,system:masters' >tokens.csv
"$tools/etcd" --data-dir=etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379 >etcd.log 2>&1 &
"$tools/kube-apiserver" --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --advertise-address=192.0.2.1 --authorization-mode=RBAC \
    --endpoint-reconciler-type=none --cert-dir=certificates --token-auth-file=tokens.csv --service-cluster-ip-range=10.96.0.0/16 \
    --service-account-{key,signing-key}-file="$tools/kube-apiserver.key" --service-account-issuer=https://127.0.0.1 >api.log 2>&1 &
kubectl=(kubectl --kubeconfig=/dev/null --cache-dir=cache --server=https://127.0.0.1:6443
    --certificate-authority=certificates/apiserver.crt --token=admin)
passes "kube-apiserver is ready" "${kubectl[@]}" get --raw /readyz
passes "the namespace warns of any privilege" "${kubectl[@]}" label namespace default pod-security.kubernetes.io/warn=restricted
passes "the manifest applies without a warning" "${kubectl[@]}" apply --validate=strict --warnings-as-errors -f "$files/kubernetes.yaml"

"${kubectl[@]}" create namespace other >/dev/null
sed '/# your namespace$/s/default/other/' "$files/kubernetes.yaml" >other.yaml
passes "it applies to a second namespace" "${kubectl[@]}" apply -n other -f other.yaml
# may ANSWER REQUEST...: whether the API server gives this answer about $account of $namespace.
may() { [[ $("${kubectl[@]}" auth can-i -n "$namespace" --as="system:serviceaccount:$namespace:$account" "${@:2}") == "$1" ]]; }
for namespace in default other; do
    account=$("${kubectl[@]}" get -n $namespace statefulset quorate -o 'jsonpath={.spec.template.spec.serviceAccountName}')
    passes "in $namespace, the pods' account exists" "${kubectl[@]}" get -n $namespace serviceaccount "$account"
    while read -ra row; do passes "may it ${row[*]:1}? ${row[0]}" may "${row[@]}"; done <<'END'
yes list pods
yes list endpointslices.discovery.k8s.io
yes get pods --all-namespaces
yes get nodes --all-namespaces
yes create tokenreviews.authentication.k8s.io --all-namespaces
no list pods --all-namespaces
no delete pods
no get secrets
END
done
