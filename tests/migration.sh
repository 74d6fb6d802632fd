#!/usr/bin/env bash
# Rehearses "Move gradually" of migration.md with real Consul, there and back: one server and two clients, each with both agents.
#
# usage: tests/migration.sh CONSUL QUORATE
# Needs root, curl and dig. Only loopback is reachable.
set -euo pipefail
[[ $$ == 1 ]] || exec unshare --net --pid --fork --mount-proc "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
hash curl dig
ip link set lo up
consul=$(realpath "${1:?the path of Consul}") quorate=$(realpath "${2:?the path of Quorate}")
page=$(realpath "$(dirname "$0")/../src/docs/migration.md")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"

# prints NAME TEXT COMMAND...: waits up to a minute until the command prints the text.
prints() {
    local deadline=$((SECONDS + 60))
    until [[ $("${@:3}" 2>&1 | sort | xargs) == "$2" ]]; do
        ((SECONDS < deadline)) || { echo "FAILED: $1"; tail -n 20 ./*.log; "${@:3}"; exit 1; }
        sleep 0.2
    done
    echo "ok: $1"
}
resolve() { dig +short +time=1 @127.0.0.2 -p "$1" "$2.service.consul"; }
old() { CONSUL_HTTP_ADDR=127.0.0.2:8500 "$consul" "$@"; }
new() { CONSUL_HTTP_ADDR=127.0.0.2:18500 "$quorate" "$@"; }

for n in 1 2 3; do
    mkdir -p "$n/consul.d"
    {
        echo "node_name = \"n$n\" data_dir = \"$n/consul\" bind_addr = \"127.0.0.$n\" client_addr = \"127.0.0.$n\" retry_join = [\"127.0.0.1\"]"
        if ((n == 1)); then echo 'server = true bootstrap_expect = 1'; else echo 'service { name = "web" port = 80 }'; fi
    } >"$n/consul.d/consul.hcl"
    "$consul" agent -config-dir "$n/consul.d" >"consul$n.log" 2>&1 &
done
both="127.0.0.2 127.0.0.3"
prints "Consul resolves both instances" "$both" resolve 8600 web
old kv put app/mode one && old kv put app/gone soon && old kv put other/mode stays

start_quorate() {
    # The manual's file, word for word but for the directory.
    sed -n '/^ *# \/etc\/quorate\/beside.hcl/,/```/p' "$page" | sed "\$d; s|/var/lib/quorate|$1/quorate|" >"$1/beside.hcl"
    mkdir "$1/quorate" && cp "$1/consul/node-id" "$1/quorate"
    "$quorate" agent -config-dir "$1/consul.d" -config-file "$1/beside.hcl" >"quorate$1.log" 2>&1 &
}
for n in 1 2 3; do start_quorate "$n"; done
prints "Quorate resolves both instances" "$both" resolve 18600 web
old snapshot save consul.snap
new snapshot restore consul.snap
prints "the keys are seeded" one new kv get app/mode
prints "the instances outlast the restore" "$both" resolve 18600 web
prints "the members stay" "n1 n2 n3" sh -c "curl -s 127.0.0.2:18500/v1/health/state/passing | grep -o '\"n[0-9]\"' | sort -u"

# move FROM TO: copies the keys of one group of programs.
move() { "$1" kv export app/ >keys.json && "$2" kv delete -recurse app/ && "$2" kv import @keys.json; }
old kv put app/mode two && old kv delete app/gone
move old new
prints "the group's keys have moved" "app/mode:two" new kv get -recurse app/
new kv put app/mode three
move new old
prints "and have moved back" "app/mode:three" old kv get -recurse app/
prints "other keys are untouched" stays old kv get other/mode

old services register -name api
prints "a service from Consul's API is in Consul" 127.0.0.2 resolve 8600 api
prints "but not in Quorate" "" resolve 18600 api
prints "Consul still resolves both instances" "$both" resolve 8600 web
