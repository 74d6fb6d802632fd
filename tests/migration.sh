#!/usr/bin/env bash
# Follows migration.md from a real Consul, there and back. tests/programs/migration.py says what it checks.
#
# usage: tests/migration.sh CONSUL QUORATE [--clients 20] [--late SECONDS]
# Needs vault on the PATH, and what tests/machines/run needs. The machines' network has no way out.
set -euo pipefail
here=$(dirname "$0")
PATH=$PATH:/usr/sbin:/sbin PYTHONPATH=$here/machines exec python3 -B "$here/programs/migration.py" "$@"
