#!/usr/bin/env bash
# Writes the backup of an aged ledger: months of the demo's GPU pool and LLM gateway, made by a skipping clock.
#
#   scripts/aged-ledger.sh FILE [DAYS [USERS]]    92 days and 1,000 users by default
#
# It runs QUORATE_BIN, or else the quorate on the PATH. Restore the file with `quorate backup restore`.
set -euo pipefail

file=${1:?usage: scripts/aged-ledger.sh FILE [DAYS [USERS]]} program=${QUORATE_BIN:-quorate}
folder=$(mktemp -d)
exec 3< <(QUORATE_DEMO_DAYS=${2:-92} QUORATE_DEMO_USERS=${3:-1000} \
    exec "$program" dev --demo --data-dir "$folder" --client-listen 127.0.0.1:0)
node=$!
trap 'kill "$node" 2>/dev/null && wait "$node" || true; rm -rf "$folder"' EXIT

address=$(grep -m 1 -oP 'Quorate is ready at \K.*' <&3)
"$program" backup create --endpoints "$address" --timeout 10m -o "$file"
