#!/usr/bin/env bash
# Runs the tests of Consul's own API client and of its package `watch`, unmodified, with Quorate as `consul`.
#
# tests/api-suite.sh PATH-TO-QUORATE [PATTERN] fails if a test fails. It leaves out the tests that docs/internals/compatibility.md lists
# with a reason; ALL=1 runs those too. It needs Go, and `unshare` and `ip` for a network that has only loopback.
set -euo pipefail

API=v1.32.1
program=$(realpath "$1")
pattern="${2:-.}"
page=$(realpath "$(dirname "$0")/../docs/internals/compatibility.md")
home="${XDG_CACHE_HOME:-$HOME/.cache}/quorate/api-suite"

download() { go mod download -json "$1" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p'; }

mkdir -p "$home" && cd "$home"
[[ -f go.mod ]] || go mod init api-suite >/dev/null 2>&1
if [[ ! -d "api-$API" ]]; then
    rm -rf "api-$API.new"
    cp -R "$(download "github.com/hashicorp/consul/api@$API")" "api-$API.new" && chmod -R u+w "api-$API.new"
    cd "api-$API.new"
    for module in $(sed -n 's/^\t\?\(replace \)\?\(github[^ ]*\) => \..*/\2/p' go.mod); do go mod edit -dropreplace="$module"; done
    GOFLAGS=-mod=mod go mod tidy >/dev/null 2>"$home/tidy.log"
    cd .. && mv "api-$API.new" "api-$API"
fi

# The TLS tests read certificates that are not part of the module. Any with these names will do.
rm -rf test && mkdir -p test/{ca_path,client_certs,hostname} && cd test
"$program" tls ca create >/dev/null
"$program" tls cert create -server -additional-dnsname=consul.test &>log
for name in ca_path/ca client_certs/rootca hostname/CertAuth; do cp consul-agent-ca.pem "$name.crt"; done
for name in client_certs/server client_certs/client hostname/Alice; do
    cp dc1-server-consul-0.pem "$name.crt" && cp dc1-server-consul-0-key.pem "$name.key"
done

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
ln -s "$program" "$folder/consul"
listed=$(grep '^| `Test' "$page" | cut -d'|' -f2 | grep -oE 'Test[A-Za-z0-9_*]+' | sed 's/\*/.*/g' | paste -sd'|')
[[ -z "${ALL:-}" ]] || listed=none

status=0
for name in api watch; do
    cd "$home/api-$API/${name#api}"
    go test -c -vet=off -o "$home/$name.test" .
    # With more tests at the same time the agents are too slow for the suite's own time limits.
    PATH="$folder:$PATH" TMPDIR="$folder" unshare --net --map-root-user sh -c 'ip link set lo up && exec "$@"' - \
        "$home/$name.test" -test.v -test.parallel "${PARALLEL:-4}" -test.timeout 30m \
        -test.run "$pattern" -test.skip "^($listed)\$" >"$home/$name.log" 2>&1 || status=1
    grep -E '^(--- (FAIL|SKIP)|panic:|unshare:)' "$home/$name.log" | sort || true
    count() { grep -cE "^--- $1" "$home/$name.log" || true; }
    printf '%s: %s passed, %s failed, of %s in the suite; see %s\n' "$name" "$(count PASS)" "$(count FAIL)" \
        "$("$home/$name.test" -test.list '^Test' | wc -l)" "$home/$name.log"
done
exit "$status"
