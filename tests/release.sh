#!/usr/bin/env bash
# Packs a program as a release, unpacks it outside the checkout, and forms a cluster with what was unpacked.
#
# usage: tests/release.sh PROGRAM [OUTPUT-DIRECTORY]
set -euo pipefail
dir=$(mktemp -d)
agents=()
trap 'kill "${agents[@]}" 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
out=$(realpath -m "${2:-$dir/out}")
# Compressing a debug build would take minutes.
[[ $# == 2 ]] || export DPKG_DEB_COMPRESSOR_TYPE=none
# shellcheck source=config/release/machine
source "$(dirname "$0")/../config/release/machine" "${1:?the path of the program}"
"${emulator:+$machine-linux-gnu-}strip" -o "$dir/stripped" "$1"
read -r -d '' _ archive _ package < <("$(dirname "$0")/../config/release/pack" "$dir/stripped" "$out") || true

# The manual's commands, in a folder with the files of this release alone.
commands=$(sed -n '/^sha256sum /,/^```/p' "$(dirname "$0")/../docs/install.md" | sed "\$d; s|sudo ||; s|/usr/local/bin|$dir/installed|")
mkdir "$dir/download" && cd "$dir/download"
ln -s "$out/$archive" "$out/$package" "$out/${archive%.tar.gz}.sha256" .
bash -ec "$commands"
cd "$dir"
tar --extract --file "$out/$archive" --strip-components=1
dpkg-deb --extract "$out/$package" package
cmp quorate installed
cmp quorate package/usr/bin/quorate
diff --recursive manual package/usr/share/doc/quorate/manual
diff --recursive migration package/usr/share/quorate/migration
[[ $(migration/move 2>&1) == usage:* && $(migration/go-back 2>&1) == usage:* ]]
[[ -f manual/providers/operator.md && -f manual/docs/recovery.md ]]

# Addresses of this run's own, so that the default ports are free.
net=127.$((100 + $$ / 256 % 100)).$(($$ % 256))
for n in 1 2 3; do
    "${emulator[@]}" ./quorate agent -server -bootstrap-expect 3 -node "s$n" -data-dir "data$n" -bind "$net.$n" -client "$net.$n" -retry-join "$net.1" >"$n.log" 2>&1 &
    agents+=($!)
done
until "${emulator[@]}" ./quorate kv put -http-addr "$net.2:8500" greeting hello 2>/dev/null; do
    ((SECONDS < 180)) || { tail ./*.log; exit 1; }
    sleep 0.2
done
[[ $("${emulator[@]}" ./quorate kv get -http-addr "$net.3:8500" greeting) == hello ]]
echo "ok: $archive forms a cluster"
