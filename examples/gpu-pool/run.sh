#!/usr/bin/env bash
# Three teams share the 64 GPUs of plan.yaml: one borrows, the owner reclaims, and the borrower resumes. Needs no GPU.
#
#   run.sh [--kubernetes] [--keep]
#
#   --kubernetes   run Jobs on a local Kubernetes control plane, instead of processes under `quorate run`
#   --keep         keep running afterwards, and print the address of the console
#
# The program is QUORATE_BIN, or else `quorate` on the PATH, or else a build of this checkout.
set -euo pipefail
# shellcheck source=examples/story.sh
source "$(dirname "${BASH_SOURCE[0]}")/../story.sh"

readonly HERE=$QUORATE_ROOT/examples/gpu-pool

kubernetes="" keep="" hints=()
for argument; do
    case $argument in
    --kubernetes) kubernetes=yes ;;
    --keep) keep=yes ;;
    -h | --help)
        usage
        exit
        ;;
    *)
        { echo "run.sh: unknown argument: $argument" && usage; } >&2
        exit 2
        ;;
    esac
done

[[ $(uname -s) == Linux ]] || die "this example needs Linux"
if [[ -n $kubernetes ]]; then "$QUORATE_ROOT/scripts/tools.sh" --kubernetes; fi
start_ledger
cp "$HERE/plan.yaml" .

tell "The plan has 32 H100s and 32 A100s. Of each type, it guarantees 16 to vision, and 8 each to speech and serving."
show admin apply -f plan.yaml
create_key ops viewer pool

if [[ -n $kubernetes ]]; then
    # shellcheck source=examples/gpu-pool/story/kubernetes.sh
    source "$HERE/story/kubernetes.sh"
else
    # shellcheck source=examples/gpu-pool/story/processes.sh
    source "$HERE/story/processes.sh"
fi

tell "Each researcher's GPU hours were charged to the team's budget."
for researcher in vision/ada speech/kim; do
    show ops cost report "pool/${researcher%/*}" --by scope --by resource
    printed "pool/$researcher +gpu_hours .*[1-9]"
done

if [[ -n $keep ]]; then keep_running "${hints[@]}"; fi
