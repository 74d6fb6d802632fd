#!/bin/sh
# Starts a command of Quorate, or any other program, in a container. It takes the variables of
# Consul's image; docs/containers.md lists them.
set -eu

data=${CONSUL_DATA_DIR:-/consul/data}
config=${CONSUL_CONFIG_DIR:-/consul/config}

if [ -n "${CONSUL_LOCAL_CONFIG:-}" ]; then
    # It may hold the gossip key.
    (umask 077 && printf '%s\n' "$CONSUL_LOCAL_CONFIG" >"$config/local.json")
fi

# address FLAG INTERFACE: prints the flag with the interface's address, if an interface is given.
# GetInterfaceIP would skip a loopback address.
address() {
    [ -z "$2" ] || printf '%s={{ GetAllInterfaces | include "name" "^%s$" | include "type" "IPv4" | limit 1 | attr "address" }}' "$1" "$2"
}

case ${1:--h} in
agent)
    shift
    bind=${CONSUL_BIND:-$(address -bind "${CONSUL_BIND_INTERFACE:-}")}
    client=${CONSUL_CLIENT:-$(address -client "${CONSUL_CLIENT_INTERFACE:-}")}
    set -- quorate agent -data-dir="$data" -config-dir="$config" ${bind:+"$bind"} ${client:+"$client"} "$@"
    ;;
-*) set -- quorate "$@" ;;
*) if quorate --help "$1" 2>&1 | grep -qF "Usage: quorate $1"; then set -- quorate "$@"; fi ;;
esac

program=$1
# Process 1 has to reap orphans, such as the children of a script check that timed out.
if [ $$ = 1 ]; then set -- tini -- "$@"; fi

# Started as root, hand the directories to the user and become that user.
if [ "$(id -u)" = 0 ] && [ -z "${CONSUL_DISABLE_PERM_MGMT+set}" ]; then
    case $program in quorate | consul)
        uid=${CONSUL_UID:-100} gid=${CONSUL_GID:-1000}
        for path in "$data" "$config" ${CONSUL_LOCAL_CONFIG:+"$config/local.json"}; do
            # A read-only mount cannot be changed, and need not be.
            [ "$(stat -c %u "$path")" = "$uid" ] || chown "$uid:$gid" "$path" || true
        done
        # The data may be from a run as another user. Links are not followed.
        find "$data/" ! -user "$uid" -exec chown -h "$uid:$gid" {} + || true
        ports=${CONSUL_ALLOW_PRIVILEGED_PORTS+,+net_bind_service}
        set -- setpriv --reuid="$uid" --regid="$gid" --clear-groups --inh-caps="-all$ports" --ambient-caps="-all$ports" -- "$@"
        ;;
    esac
fi
exec "$@"
