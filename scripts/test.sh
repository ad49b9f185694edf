#!/usr/bin/env bash
# The Rust suites. Needs only Debian or Ubuntu with Rust. Prints the time of each step, and exits with 0 only when all
# pass. With scripts/check.sh, this is the gate.
#
#   scripts/test.sh          the suites without their slowest cases, a few seeds of the simulation, real kills
#   scripts/test.sh --full   everything, with a new seed, and on past a failed test: see docs/internals/testing.md
#
# QUORATE_TEST_SEED repeats a run's seed.
set -euo pipefail
# shellcheck source=scripts/steps.sh
source "$(dirname "${BASH_SOURCE[0]}")/steps.sh"

readonly RELEASED=(57ea054 f3a006c fb89f828 dcd926d6)

# These do not depend on real time, so they can take the core that the other suites leave idle.
readonly DETERMINISTIC=" ledger ledger_model sim "

suites() { cargo test --locked --workspace --no-fail-fast "$@"; }

deterministic_suites() {
    local name targets=()
    for name in $DETERMINISTIC; do targets+=(--test "$name"); done
    renice -n 19 -p "$BASHPID" >/dev/null
    suites "${targets[@]}"
    scripts/sim.sh --seeds 4 --twice 2
}

# Cargo cannot exclude a target, so this names all the others.
other_suites() {
    local name targets=(--lib --bins)
    for name in $(cargo metadata --no-deps --format-version 1 | grep -oP '"kind":\["test"\][^}]*?"name":"\K[^"]+'); do
        [[ $DETERMINISTIC == *" $name "* ]] || targets+=(--test "$name")
    done
    [[ ${targets[*]} == *cluster* ]] || die "cargo metadata does not list the tests"
    # Without the tools, so that a test which needs one fails on every machine until it is marked.
    QUORATE_TOOLS=/nonexistent suites "${targets[@]}" && suites --doc
}

rolling_upgrade() { # COMMIT
    local released
    released=$(scripts/build-commit.sh --dev "$1") || return
    QUORATE_RELEASED_BIN=$released cargo test --workspace --test cluster -- --ignored upgrade::
}

# Not at nice 19: beside a build, a seed would miss its deadline.
long_runs() {
    local code=0
    nice -n 10 scripts/test-install.sh || code=$?
    QUORATE_EXTREME_SEED=$seed QUORATE_EXTREME_COMMANDS=10000000 \
        nice -n 10 cargo test --locked --workspace --test ledger_model -- extremes:: || code=$?
    # With those of the suites: 200 seeds, 20 of them twice.
    nice -n 10 scripts/sim.sh --optimised --first "$seed" --seeds 192 --twice 18 || code=$?
    return "$code"
}

step "set-up" set_up_quick
step "build" suites --no-run
if [[ -z $full ]]; then
    export QUORATE_FUZZ_SECONDS=${QUORATE_FUZZ_SECONDS:-1}
    start_background deterministic_suites
    check "suites" other_suites
    check "real kills" scripts/chaos.sh --loopback --seconds 10 --faults kill-leader,kill-follower
    check "ledger, model, and simulation: 4 seeds, 2 of them twice" await_background
else
    export QUORATE_FUZZ_SECONDS=${QUORATE_FUZZ_SECONDS:-60}
    step "tools" scripts/setup.sh --tests
    start_background long_runs
    check "suites" suites -- --include-ignored --skip=on_demand_ --skip=with_tools_
    check "scripts/check.sh" scripts/check.sh --full
    check "loss of power" scripts/chaos.sh --power --seconds 20 --faults kill-all,kill-leader,kill-follower
    # Only that they work: speed is measured by scripts/bench.sh.
    check "benches" cargo test --workspace --bench ledger --bench events --bench steps
    check "the rules of released versions" scripts/compare-release.sh
    for commit in "${RELEASED[@]}"; do check "rolling upgrade from $commit" rolling_upgrade "$commit"; done
    check "installation, ten million extreme commands, and 192 more seeds" await_background
    # Last, because its build takes the program's place for a while.
    check "planted bugs" scripts/planted.sh --quick
fi
running=""
