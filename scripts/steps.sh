# shellcheck shell=bash
# Sourced by test.sh, check.sh and .ci/run: seeds the tests, and runs and times steps. A caller sets `full` for
# the long runs, which get a new seed and go on after a failed step.

# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

cd "$QUORATE_ROOT" || exit

if [[ -n ${full:=} ]]; then seed=$((RANDOM * 32768 + RANDOM + 8)); else seed=1; fi
readonly seed=${QUORATE_TEST_SEED:-$seed}
export QUORATE_TEST_SEED=$seed PROPTEST_RNG_SEED=$seed QUORATE_FUZZ_SEED=$seed QUORATE_HTTP_SEED=$seed
export QUORATE_CHAOS_SEED=$seed QUORATE_POOL_SEED=$seed
echo "QUORATE_TEST_SEED=$seed"
# The program names its commit, so cargo would link it again under running tests if `git status` rewrote the index.
export GIT_OPTIONAL_LOCKS=0

minutes() { printf '%3d min %02d s' $(($1 / 60)) $(($1 % 60)); }

times="" failed="" running="start" background="" background_log=""
finish() {
    local code=$? verdict="all passed"
    if [[ -n $background ]]; then kill -- "-$background" 2>/dev/null || true; fi
    if [[ -n $background_log ]]; then rm -f "$background_log"; fi
    # The code may be 0 when the script is ended from outside.
    failed+=$running
    if [[ -n $failed ]]; then
        verdict="failed in: ${failed%; }"
        if ((code == 0)); then code=1; fi
    fi
    printf '\n%s%s  %s\n' "$times" "$(minutes $SECONDS)" "$verdict (QUORATE_TEST_SEED=$seed)"
    exit "$code"
}
trap finish EXIT

step() { # NAME COMMAND...
    local begin=$SECONDS
    running=$1
    shift
    printf '\n== %s\n' "$running"
    "$@"
    times+="$(minutes $((SECONDS - begin)))  $running"$'\n'
}

# In a subshell and in no condition, so that `set -e` applies within COMMAND.
tolerate() { # COMMAND...
    local code
    set +e
    (
        set -e
        "$@"
    )
    code=$?
    set -e
    ((code != 0)) || return 0
    [[ -n $full ]] || return "$code"
    failed+="$running; "
}

check() { step "$1" tolerate "${@:2}"; }

start_background() { # COMMAND...
    background_log=$(mktemp)
    # In a process group of its own, which finish can end.
    set -m
    "$@" </dev/null >"$background_log" 2>&1 &
    background=$!
    set +m
}

await_background() {
    local code=0
    wait "$background" || code=$?
    background=""
    cat "$background_log"
    return "$code"
}
