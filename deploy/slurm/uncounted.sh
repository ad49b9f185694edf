# shellcheck shell=bash
# Warnings about devices that no quota counts; see docs/integrations/jobs.md#slurm. They never fail a hook.

# A prolog that hangs drains its node.
slurm() { timeout 10 "$@"; }

# Prints a field of the job's own row: the id of an array or a heterogeneous job selects all its parts.
job_field() { # FORMAT
    # A trial by hand has no job in Slurm.
    [[ -n ${SLURM_JOB_UID:-} ]] || return 0
    slurm squeue --all --noheader --jobs="${SLURM_JOB_ID:?}" --Format="JobID:0|,$1" | sed -n "s/^$SLURM_JOB_ID|//p"
}

# Logs a warning, and adds it to the job's AdminComment, unless another node or an earlier start has.
warn() { # DEVICE CAUSE-AND-REMEDY
    local text="no quota counts $1: $2" row comment
    row=$(job_field "JobArrayID:0|,admin_comment:0") || true
    comment=${row#*|}
    [[ $comment != *"$text"* ]] || return 0
    [[ $comment != "(null)" && $comment != N/A ]] || comment=""
    echo "quorate hook: $text" >&2 || true
    [[ -z $row ]] || slurm scontrol update "JobId=${row%%|*}" "AdminComment=${comment:+$comment; }quorate: $text" || true
}

# The list has the quotas at and below SCOPE, and the standing those above it.
has_quotas() {
    local read=(quorate --output json --timeout "$TIMEOUT") some='"quotas":[{'
    [[ $("${read[@]}" quota list --limit=1 -- "$SCOPE") == *"$some"* || $("${read[@]}" usage view -- "$SCOPE") == *"$some"* ]]
}

warn_if_due() { # DEVICE CAUSE-AND-REMEDY
    if [[ " $IGNORE_GRES " != *" $1 "* ]] && has_quotas; then warn "$@"; fi
}

# On slurmctld, whose hooks learn of devices only from squeue.
warn_of_requested_devices() {
    local name config
    for name in $(job_field "tres-per-job:0|,tres-per-node:0|,tres-per-socket:0|,tres-per-task:0" |
        grep -oE 'gres[:/][[:alnum:]_.+-]+' | cut -c 6- | sort -u); do
        # A node's Prolog counts a share of a GPU as that GPU.
        if [[ ! $name =~ ^(gpu|shard|mps)$ ]]; then
            warn_if_due "$name" \
                "the hooks have no resource for it. Use the controller with $name=RESOURCE in GRES, or add $name to IGNORE_GRES"
        elif config=$(slurm scontrol show config) && ! grep -qE '^Prolog(\[[0-9]+\])? += /' <<<"$config"; then
            warn_if_due "$name" \
                "only a Prolog counts ${gpu_resource:-concurrent_gpus}. Set Prolog and Epilog in slurm.conf, or add $name to IGNORE_GRES"
        fi
    done
}

# On a node, after its reservation, whose outcome is in $answer.
warn_of_gpus() { # SCOPE
    local remedy="a quota, or in slurm.env put gpu=RESOURCE in GRES"
    if [[ -z ${gpu_resource:-} ]]; then
        warn_if_due gpu "RESOURCES omits concurrent_gpus. In slurm.env, put gpu=RESOURCE in GRES, or gpu in IGNORE_GRES"
    elif [[ ${answer:-} == *'"unknown_quotas"'* ]]; then
        warn_if_due gpu "$gpu_resource has none at or above $1. Set $remedy"
    elif [[ ${answer:-} == *'"unknown_resources"'* ]]; then
        warn_if_due gpu "$gpu_resource is not registered. Register it and set $remedy"
    elif [[ ${answer:-} == *'"unknown_scopes"'* ]]; then
        warn_if_due gpu "$gpu_resource was looked for at $1, which does not exist. Create that scope"
    fi
}
