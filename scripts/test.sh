#!/usr/bin/env bash
# The Rust half of the gate. Needs only Debian or Ubuntu with Rust. Prints the time of each step, and exits with 0 only
# when all pass. scripts/check.sh is the other half.
#
#   scripts/test.sh          the ledger's suites, unit tests, released data, a few simulated seeds and real kills
#   scripts/test.sh --full   every step of scripts/check.sh --list, which takes hours: see docs/internals/testing.md
#
# QUORATE_TEST_SEED repeats a run's seed.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
# shellcheck source=scripts/suites.sh
source "$QUORATE_ROOT/scripts/suites.sh"

case $* in
"") ;;
--full) exec "$QUORATE_ROOT/scripts/check.sh" "${STEPS[@]}" ;;
-h | --help)
    show_help
    exit
    ;;
*) die "usage: scripts/test.sh [--full]" ;;
esac

full=""
# shellcheck source=scripts/steps.sh
source "$QUORATE_ROOT/scripts/steps.sh"

# The modules of tests/cluster that run here. `scripts/check.sh cluster` runs them all.
readonly CLUSTER_MODULES=(
    backup::create bad_input command_line dev http man membership misuse
    security::{keys,limits,streams,tls} upgrade
)

# These do not depend on real time, so they can take the cores while the other suites wait.
deterministic_suites() {
    renice -n 19 -p "$BASHPID" >/dev/null
    # With a test of the root package, cargo takes the features of the whole build, and compiles nothing again.
    cargo_test --test architecture --test ledger --test ledger_model
    # The tests outside a module run whole clusters.
    cargo_test --test sim -- ::
    scripts/sim.sh --seeds 2 --twice 1
}

# Without the tools, so that a test which needs one fails on every machine until it is marked.
other_suites() {
    local -x QUORATE_TOOLS=/nonexistent
    local targets module listed
    targets=$(targets_except architecture ledger ledger_model sim cluster bench)
    # shellcheck disable=SC2086 # One word for each flag.
    cargo_test $targets
    listed=$(cargo_test --quiet --test cluster -- --list)
    for module in "${CLUSTER_MODULES[@]}"; do
        grep -q "^$module::" <<<"$listed" || die "tests/cluster has no module $module"
    done
    cargo_test --test cluster -- "${CLUSTER_MODULES[@]/%/::}"
}

step "set-up" set_up_quick
step "build" cargo_test --no-run
start_background deterministic_suites
check "suites" other_suites
check "real kills" scripts/chaos.sh --loopback --seconds 10 --faults kill-leader,kill-follower
step "ledger, model, and simulation: 2 seeds, 1 of them twice" await_background
running=""
