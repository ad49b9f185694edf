# shellcheck shell=bash
# Shared by the hooks for libvirt and Slurm; see docs/integrations/jobs.md. They find their holds by the field `job`.

die() {
    echo "quorate hook: $*" >&2
    exit 1
}

# configure DEFAULT-FILE DEFAULT-RESOURCES [HINT-FOR-OTHER-RESOURCES]
configure() {
    local file=${QUORATE_HOOK_CONFIG:-$1} resource
    [[ -r $file ]] || die "cannot read $file"
    [[ $(<"$file") != *$'\r'* ]] || die "$file has Windows line ends"
    SCOPE="" RESOURCES=$2 FAIL=closed TIMEOUT=10s
    set -a
    # shellcheck source=/dev/null
    source "$file"
    set +a
    [[ -n $SCOPE ]] || die "$file: SCOPE is not set"
    SCOPE=${SCOPE%/}
    [[ $FAIL == open || $FAIL == closed ]] || die "$file: FAIL is \"$FAIL\": write open or closed"
    for resource in $RESOURCES; do
        [[ " $2 " == *" $resource "* ]] || die "$file: RESOURCES has \"$resource\": choose from $2${3:-}"
    done
}

# Runs a subcommand, and leaves its JSON in $answer. An outage ends the hook as FAIL says.
ledger() {
    answer=$(quorate --output json --timeout "$TIMEOUT" "$@") && return
    if [[ $FAIL == open && $answer == *',"outage":true}}' ]]; then
        echo "quorate hook: going on without the ledger, as FAIL is open" >&2
        exit 0
    fi
    exit 1
}

# find_holds JOB: leaves their ids in $holds.
find_holds() {
    local next='[[,]\{"hold_id":"?([0-9]+)(.*)'
    ledger hold list --job="$1" -- "$SCOPE"
    holds=()
    while [[ $answer =~ $next ]]; do
        holds+=("${BASH_REMATCH[1]}")
        answer=${BASH_REMATCH[2]}
    done
}

# release JOB
release() {
    local hold
    find_holds "$1"
    for hold in "${holds[@]}"; do
        ledger release "$hold"
    done
}

# allocate strict|force JOB CONSUMER SCOPE RESOURCE=AMOUNT…
allocate() {
    # A plain key would replay the first outcome for a day. `reconcile` takes KEY#rN for KEY.
    local flags=(--commit --key="$2#r${EPOCHREALTIME//[!0-9]/}" --job="$2" --consumer="$3") lines=() amount resource
    [[ $1 == strict ]] || flags+=(--force)
    for amount in "${@:5}"; do
        for resource in $RESOURCES; do
            [[ ${amount%=*} != "$resource" ]] || { lines+=("$4:$amount") && break; }
        done
    done
    # An earlier run may have ended without its hook.
    release "$2"
    ((${#lines[@]} == 0)) || ledger reserve "${flags[@]}" -- "${lines[@]}"
}
