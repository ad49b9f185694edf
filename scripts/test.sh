#!/usr/bin/env bash
# The gate: what a change has to pass. Prints the time of each step, and exits with 0 only when all pass.
#
#   scripts/test.sh          format, lints, the suites without their slowest cases, a few seeds, real kills
#   scripts/test.sh --full   also the long runs: see docs/testing.md
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

readonly RELEASED=(57ea054 f3a006c)
readonly MODEL=the_ledger_does_what_a_naive_ledger_does

# Left to --full, by a part of their names.
readonly SLOW=(
    a_bucket_keeps_the_newest_backups
    a_change_of_members_whose_leader_dies_in_the_middle_can_be_finished
    a_grace_and_a_scheduled_change_end_in_time_although
    a_live_hold_takes_at_least_the_memory
    a_million_holds_are_backed_up_while_grants_go_on_and_restored_in_bounded_memory
    a_node_that_cannot_take_a_snapshot_stops
    a_node_that_is_killed_again_and_again_while_it_catches_up
    a_node_that_lacks_an_event_behind_a_large_entry
    a_node_that_lacks_its_first_events
    a_node_with_another_history_stops_when_the_others_agree
    a_plan_of_200_000_quotas_goes_in_parts
    a_projection_is_made_anew_while_the_others_go_on
    a_thousand_watchers_of_one_node
    an_open_cluster_is_closed_node_by_node
    clients_that_race_for_one_quota
    counted_denials_show_up_in_their_quota
    events_that_were_let_go_are_gone_from_every_disk
    memory_is_compared_with_that_of_empty_nodes
    nothing_is_lost_or_done_twice_while_each_kind_of_fault_happens
    one_changed_byte_anywhere_in_the_events_is_found
    the_past_is_the_same_on_every_node_over_kills
    the_same_seed_gives_the_same_trace
    the_scenarios_that_are_kept_pass
    the_seed_of_the_environment
    watchers_see_every_event_once_while_nodes_are_killed
    watchers_that_do_not_read_cost_a_node_no_memory_and_get_everything_later
    whatever_goes_wrong_no_answer_is_lost_and_all_nodes_agree
    who_sends_too_much_is_refused_alone
)

# Older than the shellcheck step, and exempt from it.
readonly UNLINTED=" chaos cluster dist env peers planted quickstart rocksdb setup sim "

full=""
case "$*" in
"") ;;
--full) full=yes ;;
*)
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' scripts/test.sh
    [[ $* == -h || $* == --help ]] || exit 2
    exit
    ;;
esac

minutes() { printf '%3d min %02d s' $(($1 / 60)) $(($1 % 60)); }

times="" running="start" background="" background_log=""
finish() {
    local code=$? verdict="all passed"
    if [[ -n $background ]]; then kill -- "-$background" 2>/dev/null || true; fi
    if [[ -n $background_log ]]; then rm -f "$background_log"; fi
    # The code may be 0 when the script is ended from outside.
    if [[ -n $running ]]; then
        verdict="failed in: $running"
        if ((code == 0)); then code=1; fi
    fi
    printf '\n%s%s  %s\n' "$times" "$(minutes $SECONDS)" "$verdict"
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

prepare() {
    set_up
    scripts/setup.sh --tests
}

lint_scripts() {
    local script
    for script in scripts/*.sh scripts/*/*.sh deploy/*/*.sh deploy/helm/*/files/*.sh .ci/run; do
        bash -n "$script"
        [[ $UNLINTED == *" $(basename "$script" .sh) "* ]] || shellcheck --external-sources "$script"
    done
}

lint_python() {
    "$QUORATE_TOOLS/ruff" check --no-cache .
    "$QUORATE_TOOLS/python" -m mypy --strict --cache-dir "$CARGO_TARGET_DIR/mypy" scripts
}

# Alone, so that it gets the features of a client only; a dependency that compiles C or C++ fails.
client_only() { CC=false CXX=false cargo clippy --locked --package quorate-released-client -- -D warnings; }

suites() {
    local skip=() fuzz_seconds=60
    if [[ -z $full ]]; then skip=("${SLOW[@]/#/--skip=}" "--skip=$MODEL") fuzz_seconds=1; fi
    QUORATE_FUZZ_SECONDS=${QUORATE_FUZZ_SECONDS:-$fuzz_seconds} \
        cargo test --locked --workspace --no-fail-fast -- ${skip[@]+"${skip[@]}"}
}

rolling_upgrade() { # COMMIT
    local released
    released=$(scripts/build-commit.sh "$1")
    QUORATE_RELEASED_BIN=$released cargo test --workspace --test cluster -- --ignored upgrade::
}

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

# These do not depend on real time, so they can take the core that the cluster suite leaves idle.
model_and_simulation() {
    nice -n 19 cargo test --locked --workspace --test ledger_model -- "$MODEL"
    nice -n 19 scripts/sim.sh --seeds 4 --twice 2
}

step "set-up" prepare
# Its two release builds use one core each, for a long time, so it runs beside the other steps.
if [[ -n $full ]]; then start_background scripts/test-install.sh; fi
step "shell scripts" lint_scripts
step "python" lint_python
step "dashboard: lints and build" scripts/web.sh check
step "format" cargo fmt --all --check
step "clippy" cargo clippy --locked --workspace --all-targets -- -D warnings
step "client without a C compiler" client_only
step "build" cargo test --locked --workspace --no-run
if [[ -z $full ]]; then start_background model_and_simulation; fi
step "suites" suites
step "HTTP: schemathesis and Prometheus" scripts/test-http.sh ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
step "integrations" scripts/test-integrations.sh ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
step "dashboard in Chromium" scripts/web.sh test ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
step "Python client" scripts/clients/python.sh "$CARGO_TARGET_DIR/debug/quorate"
step "TypeScript client" scripts/clients/typescript.sh "$CARGO_TARGET_DIR/debug/quorate"
step "patched crate" cargo test --locked --manifest-path patches/base2histogram/Cargo.toml
if [[ -z $full ]]; then
    step "model, and simulation: 4 seeds, 2 of them twice" await_background
    step "real kills" scripts/chaos.sh --loopback --seconds 10 --faults kill-leader,kill-follower
else
    step "dependencies: cargo-deny" scripts/deny.sh
    step "loss of power" scripts/chaos.sh --power --seconds 20 --faults kill-all,kill-leader,kill-follower
    # With those of the suites: 200 seeds, 20 of them twice.
    step "simulation: 192 more seeds" scripts/sim.sh --first 8 --seeds 192 --twice 18
    step "extreme values: ten million commands" \
        env QUORATE_EXTREME_COMMANDS=10000000 cargo test --locked --workspace --test ledger_model -- extremes::
    step "planted bugs" scripts/planted.sh --quick
    # Only that they work: speed is measured by scripts/bench.sh.
    step "benches" cargo test --workspace --bench ledger --bench events --bench steps
    for commit in "${RELEASED[@]}"; do step "rolling upgrade from $commit" rolling_upgrade "$commit"; done
    step "installation" await_background
fi
running=""
