#!/usr/bin/env bash
# Builds the image of Containerfile.scratch from a release archive, and runs a server in it.
#
# usage: tests/image.sh ARCHIVE
# Needs root and buildah. Only loopback is reachable, and all processes end with this script.
set -euo pipefail
[[ $$ == 1 ]] || exec unshare --net --pid --fork --mount-proc "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
ip link set lo up

archive=$(realpath "${1:?the path of the archive}")
file=$(realpath "$(dirname "$0")/../config/container/Containerfile.scratch")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export BUILDAH_ISOLATION=chroot
buildah() { command buildah --root "$dir/images" --runroot "$dir/run" --storage-driver vfs "$@"; }

buildah build --quiet --file "$file" --build-arg "ARCHIVE=${archive##*/}" --tag quorate "${archive%/*}" >/dev/null
container=$(buildah from --pull=never quorate)
setting() { buildah inspect --type image --format "{{range .OCIv1.Config.$1}}{{println .}}{{end}}" quorate; }
read -ra entrypoint <<<"$(setting Entrypoint | xargs)"
read -ra default <<<"$(setting Cmd | xargs)"

# Only the program of a release is static. That of a debug build borrows this machine's C library.
mounts=()
for library in $(ldd "$(buildah mount "$container")${entrypoint[0]}" 2>/dev/null | grep -oE '/[^ ]+' || true); do
    # The program names its loader's path. That loader lacks this machine's list of library folders.
    if [[ $library == */ld-* ]]; then inside=$library; else inside=/usr/lib/${library##*/}; fi
    mounts+=(--volume "$library:$inside:ro")
done
run() { buildah run "${mounts[@]}" "$container" -- "${entrypoint[@]}" "$@" </dev/null; }

# serves ARGUMENT...: starts an agent, and lets it store a key.
serves() {
    local deadline=$((SECONDS + 60))
    run "$@" >agent.log 2>&1 &
    until run kv put greeting hello >/dev/null 2>&1; do
        ((SECONDS < deadline)) || { tail agent.log; exit 1; }
        sleep 0.2
    done
    [[ $(run kv get greeting) == hello ]]
}

serves "${default[@]}"
run leave >/dev/null 2>&1 && wait $!
echo "ok: the image's own command runs an agent"

serves agent -server -bootstrap -bind=127.0.0.1 -data-dir=/consul/data -config-dir=/consul/config
[[ $(find images -name node-id -printf %U:%G) == 100:1000 ]]
run leave >/dev/null 2>&1 && wait $!
echo "ok: a server keeps its data in /consul/data, as user 100"
