#!/usr/bin/env bash
# The gate: what a change has to pass. Prints the time of each step, and exits with 0 only when all pass.
#
#   scripts/test.sh          format, lints, the suites without their slowest cases, a few seeds, real kills
#   scripts/test.sh --full   also the long runs, with a new seed, and on past a failed test: see docs/testing.md
#
# QUORATE_TEST_SEED repeats a run's seed.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

readonly RELEASED=(57ea054 f3a006c)
readonly MODEL=the_ledger_does_what_a_naive_ledger_does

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

if [[ -n $full ]]; then seed=$((RANDOM * 32768 + RANDOM + 8)); else seed=1; fi
readonly seed=${QUORATE_TEST_SEED:-$seed}
export PROPTEST_RNG_SEED=$seed QUORATE_FUZZ_SEED=$seed QUORATE_HTTP_SEED=$seed QUORATE_CHAOS_SEED=$seed QUORATE_POOL_SEED=$seed
echo "QUORATE_TEST_SEED=$seed"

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

# A run of --full takes hours, so it reports every failed step. `set -e` does not apply within COMMAND.
tolerate() { # COMMAND...
    "$@" && return
    [[ -n $full ]] || return 1
    failed+="$running; "
}

check() { step "$1" tolerate "${@:2}"; }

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
    "$QUORATE_TOOLS/python" -m mypy --strict --cache-dir "$CARGO_TARGET_DIR/mypy" scripts deploy
}

# Alone, so that it gets the features of a client only; a dependency that compiles C or C++ fails.
client_only() { CC=false CXX=false cargo clippy --locked --package quorate-released-client -- -D warnings; }

suites() {
    local choice=(--include-ignored --skip=on_demand_) fuzz_seconds=60
    if [[ -z $full ]]; then choice=("--skip=$MODEL") fuzz_seconds=1; fi
    QUORATE_FUZZ_SECONDS=${QUORATE_FUZZ_SECONDS:-$fuzz_seconds} \
        cargo test --locked --workspace --no-fail-fast -- "${choice[@]}"
}

rolling_upgrade() { # COMMIT
    local released
    released=$(scripts/build-commit.sh --dev "$1") || return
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

# Not at nice 19: beside a build, a seed would miss its deadline.
long_runs() {
    local code=0
    nice -n 10 scripts/test-install.sh || code=$?
    QUORATE_EXTREME_SEED=$seed QUORATE_EXTREME_COMMANDS=10000000 \
        nice -n 10 cargo test --locked --workspace --test ledger_model -- extremes:: || code=$?
    # With those of the suites: 200 seeds, 20 of them twice.
    nice -n 10 scripts/sim.sh --first "$seed" --seeds 192 --twice 18 || code=$?
    return "$code"
}

step "set-up" prepare
if [[ -n $full ]]; then start_background long_runs; fi
step "shell scripts" lint_scripts
step "python" lint_python
step "dashboard: lints and build" scripts/web.sh check
step "format" cargo fmt --all --check
step "clippy" cargo clippy --locked --workspace --all-targets -- -D warnings
step "client without a C compiler" client_only
step "build" cargo test --locked --workspace --no-run
if [[ -z $full ]]; then start_background model_and_simulation; fi
check "suites" suites
check "HTTP: schemathesis and Prometheus" scripts/test-http.sh ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
check "integrations" scripts/test-integrations.sh ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
check "dashboard in Chromium" scripts/web.sh test ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
check "Python client" scripts/clients/python.sh ${full:+--full} "$CARGO_TARGET_DIR/debug/quorate"
check "TypeScript client" scripts/clients/typescript.sh "$CARGO_TARGET_DIR/debug/quorate"
if [[ -z $full ]]; then
    check "model, and simulation: 4 seeds, 2 of them twice" await_background
    check "real kills" scripts/chaos.sh --loopback --seconds 10 --faults kill-leader,kill-follower
else
    check "dependencies: cargo-deny" scripts/deny.sh
    check "loss of power" scripts/chaos.sh --power --seconds 20 --faults kill-all,kill-leader,kill-follower
    # Only that they work: speed is measured by scripts/bench.sh.
    check "benches" cargo test --workspace --bench ledger --bench events --bench steps
    for commit in "${RELEASED[@]}"; do check "rolling upgrade from $commit" rolling_upgrade "$commit"; done
    check "installation, ten million extreme commands, and 192 more seeds" await_background
    # Last, because its build takes the program's place for a while.
    check "planted bugs" scripts/planted.sh --quick
fi
running=""
