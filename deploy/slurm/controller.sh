#!/bin/bash
# Reads the settings, and starts controller.py; see docs/slurm.md.
set -euo pipefail
export PATH=/usr/local/bin:/usr/bin:/bin

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=deploy/hooks/holds.sh
source "$here/../hooks/holds.sh"
export INTERVAL=5s QUEUE_DEPTH=100 PREEMPTIBLE=""
configure /etc/quorate/slurm.env "instances vcpus memory_gb concurrent_gpus"
[[ $INTERVAL =~ ^[1-9][0-9]{0,5}s?$ ]] || die "INTERVAL is \"$INTERVAL\": write seconds, such as 5s"
[[ $QUEUE_DEPTH =~ ^[1-9][0-9]{0,5}$ ]] || die "QUEUE_DEPTH is \"$QUEUE_DEPTH\": write a number from 1 to 999999"
export RESOURCES FAIL TIMEOUT PREEMPTIBLE=${PREEMPTIBLE//,/ }
exec python3 -BEs -X utf8 "$here/controller.py" "$@"
