#!/usr/bin/env bash
# Follows migration.md from a real Consul, there and back. tests/programs/migration.py says what it checks.
#
# usage: tests/migration.sh CONSUL QUORATE [--clients 20] [--late SECONDS]
# Needs root, and vault, curl and jq on the PATH. Only loopback is reachable.
set -euo pipefail
exec "$(dirname "$0")/programs/run" "${2:?the path of Quorate}" migration "$(realpath "$1")" "${@:3}"
