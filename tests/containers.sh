#!/usr/bin/env bash
# Tests the entrypoint and the pods' probes without a container engine, as process 1 of namespaces.
#
# usage: tests/containers.sh PROGRAM
# Needs root and tini. Only loopback is reachable.
set -euo pipefail
[[ $$ == 1 ]] || exec unshare --net --pid --fork --mount-proc "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up

files=$(cd "$(dirname "$0")/../config/container" && pwd)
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
