#!/bin/bash
# Reads the settings, and starts controller.py; see docs/integrations/slurm.md.
set -euo pipefail
export PATH=/usr/local/bin:/usr/bin:/bin

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=deploy/slurm/settings.sh
source "$here/settings.sh"
export INTERVAL=5s QUEUE_DEPTH=100 PREEMPTIBLE="" GPU_TYPES=""
configure_slurm "instances vcpus memory_gb concurrent_gpus"
[[ $INTERVAL =~ ^[1-9][0-9]{0,5}s?$ ]] || die "INTERVAL is \"$INTERVAL\": write seconds, such as 5s"
[[ $QUEUE_DEPTH =~ ^[1-9][0-9]{0,5}$ ]] || die "QUEUE_DEPTH is \"$QUEUE_DEPTH\": write a number from 1 to 999999"
GPU_TYPES=${GPU_TYPES//,/ }
for pair in $GPU_TYPES; do
    [[ $pair =~ ^[[:alnum:]_.+-]+=[^=:]+$ ]] || die "GPU_TYPES has \"$pair\": write TYPE=RESOURCE, such as a100=a100_gpus"
    [[ " $RESOURCES " != *" ${pair#*=} "* ]] || die "GPU_TYPES has \"$pair\": RESOURCES counts ${pair#*=} already"
    [[ ${pair#*=} != "$gpu_resource" ]] || die "GPU_TYPES has \"$pair\": GRES counts $gpu_resource already"
done
[[ $GPU_SHARES == hold || $GPU_SHARES == ignore ]] || die "GPU_SHARES is \"$GPU_SHARES\": write hold or ignore"
export RESOURCES FAIL TIMEOUT PREEMPTIBLE=${PREEMPTIBLE//,/ }
exec python3 -BEs -X utf8 "$here/controller.py" "$@"
