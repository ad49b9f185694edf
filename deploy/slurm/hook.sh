#!/bin/bash
# Counts Slurm jobs against quotas, as PrologSlurmctld, EpilogSlurmctld, Prolog and Epilog; see
# docs/integrations/jobs.md.
set -euo pipefail
# Slurm sets no search path.
export PATH=/usr/local/bin:/usr/bin:/bin

context=${SLURM_SCRIPT_CONTEXT:-}
case $context in
prolog_slurmctld | epilog_slurmctld) ;;
prolog_slurmd | epilog_slurmd)
    # A failure here would drain the node.
    trap 'exit 0' EXIT
    [[ -n ${SLURM_JOB_GPUS:-} ]] || exit 0
    ;;
*)
    echo "$0 is for PrologSlurmctld, EpilogSlurmctld, Prolog and Epilog: SLURM_SCRIPT_CONTEXT is \"$context\"" >&2
    exit 2
    ;;
esac

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=deploy/slurm/settings.sh
source "$here/settings.sh"
# shellcheck source=deploy/slurm/uncounted.sh
source "$here/uncounted.sh"
LOG=""
configure_slurm "instances vcpus concurrent_gpus"

job=slurm/$SLURM_CLUSTER_NAME/$SLURM_JOB_ID
# Slurm 22.05 says this for a job without an account.
[[ ${SLURM_JOB_ACCOUNT:-} != "(null)" ]] || SLURM_JOB_ACCOUNT=""
scope=$SCOPE${SLURM_JOB_ACCOUNT:+/$SLURM_JOB_ACCOUNT}
# A log that cannot be written must not refuse a job or leak its hold.
if [[ -n $LOG ]] && exec 2>>"$LOG"; then
    printf '%(%FT%T%z)T %s %s\n' -1 "$context" "$job" >&2 || true
fi

# The sum of a list such as 72(x2),36.
total_cpus() {
    local groups group total=0 form='^([0-9]+)(\(x([0-9]+)\))?$'
    IFS=, read -ra groups <<<"${SLURM_JOB_CPUS_PER_NODE:?}"
    for group in "${groups[@]}"; do
        [[ $group =~ $form ]] || die "SLURM_JOB_CPUS_PER_NODE is \"$SLURM_JOB_CPUS_PER_NODE\", not like 72(x2),36"
        total=$((total + BASH_REMATCH[1] * ${BASH_REMATCH[3]:-1}))
    done
    echo "$total"
}

case $context in
prolog_slurmctld)
    cpus=$(total_cpus)
    allocate strict "$job" "$SLURM_JOB_USER" "$scope" "instances=$SLURM_JOB_NUM_NODES" "vcpus=$cpus"
    warn_of_requested_devices
    ;;
epilog_slurmctld)
    # Slurm logs only failures, so fail in an outage.
    FAIL=closed
    release "$job"
    ;;
prolog_slurmd)
    IFS=, read -ra gpus <<<"$SLURM_JOB_GPUS"
    # A rejection ends the hook.
    trap 'warn_of_gpus "$scope" || true; exit 0' EXIT
    RESOURCES=$gpu_resource
    allocate force "$job/$SLURMD_NODENAME" "$SLURM_JOB_USER" "$scope" "$gpu_resource=${#gpus[@]}"
    ;;
epilog_slurmd) release "$job/$SLURMD_NODENAME" ;;
esac
