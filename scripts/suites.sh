# shellcheck shell=bash
# The suites of scripts/check.sh, and the steps of scripts/test.sh --full. The step AREA-PART is the function
# step_AREA_PART; a number at the end of its name is its argument. Keep each step under 30 minutes on two cores.

# In the order of --full.
# shellcheck disable=SC2034
readonly STEPS=(
    lints dependencies
    ledger-suites ledger-trees ledger-promises ledger-extremes-{1,2}
    crates cluster fuzz benches chaos-faults chaos-power
    compat-data compat-upgrade compat-rules-{12..16}
    http manual kube-admission kube-queue slurm envoy deploy integrations
    python-newest python-oldest typescript dashboard
    install-build install-packages install-path install-git
    # Last, because the build with planted bugs takes the program's place for a while.
    sim-scenarios sim-build sim-seeds-{1..3} sim-planted
)

readonly PROGRAM=$CARGO_TARGET_DIR/debug/quorate

# ---- Lints

# Older than the shellcheck step, and exempt from it.
readonly UNLINTED=" chaos cluster dist env peers planted quickstart rocksdb setup sim "

lint_scripts() {
    local script
    for script in scripts/*.sh scripts/*/*.sh deploy/*/*.sh deploy/helm/*/files/*.sh .ci/run \
        examples/*.sh examples/*/*.sh examples/*/story/*.sh; do
        bash -n "$script"
        [[ $UNLINTED == *" $(basename "$script" .sh) "* ]] || shellcheck --external-sources "$script"
    done
    "$QUORATE_TOOLS/actionlint" .github/workflows/*.yml
}

lint_python() {
    "$QUORATE_TOOLS/ruff" check --no-cache .
    "$QUORATE_TOOLS/python" -m mypy --strict --cache-dir "$CARGO_TARGET_DIR/mypy" scripts deploy
    scripts/clients/python.sh --lint
}

lint_rust() {
    cargo fmt --all --check
    cargo clippy --locked --workspace --all-targets -- -D warnings
    # Alone, so that it gets the features of a client only; a dependency that compiles C or C++ fails.
    CC=false CXX=false cargo clippy --locked --package quorate-released-client -- -D warnings
}

step_lints() {
    lint_scripts
    lint_python
    scripts/web.sh check
    lint_rust
}

step_dependencies() { scripts/deny.sh; }

# ---- Rust

cargo_test() { cargo test --locked --workspace --no-fail-fast "$@"; }

# With the slow tests, and those that need tools.
whole_suite() { cargo_test --test "$1" -- --include-ignored --skip=on_demand_ "${@:2}"; }

# Cargo cannot exclude a target, so this names all the others.
targets_except() { # TEST_TARGET...
    local name names
    names=$(cargo metadata --no-deps --format-version 1 | grep -oP '"kind":\["test"\][^}]*?"name":"\K[^"]+')
    echo --lib --bins
    for name in $names; do
        [[ " $* " == *" $name "* ]] || echo "--test=$name"
    done
}

# Runs FUNCTION with 0 and with 1 at the same time.
on_two_cores() { # FUNCTION ARGUMENT...
    local code=0 first
    "$@" 0 &
    first=$!
    "$@" 1 || code=$?
    wait "$first" && return "$code"
}

# The loop for a change of the rules. It is a part of ledger-suites, and so no step of --full.
step_golden() {
    cargo_test --quiet --test ledger -- --skip ::
    cargo_test --quiet --test ledger -- released::
}

step_ledger_suites() {
    whole_suite ledger --skip=100_000_random_trees
    whole_suite ledger_model
}

step_ledger_trees() { whole_suite ledger 100_000_random_trees; }

promises() { # HALF
    QUORATE_POOL_SEED=$((QUORATE_TEST_SEED + $1 * 2500)) QUORATE_POOL_TREES=2500 \
        cargo_test --test ledger -- --exact pool::promises::the_promises_hold
}

step_ledger_promises() { on_two_cores promises; }

extremes() { # PART HALF
    QUORATE_EXTREME_SEED=$((QUORATE_TEST_SEED + (2 * $1 + $2) * 1000000)) QUORATE_EXTREME_COMMANDS=2500000 \
        cargo_test --test ledger_model -- extremes::no_command_makes_apply_panic
}

step_ledger_extremes() { on_two_cores extremes "$1"; }

# Unit tests, and each suite that has no step of its own.
step_crates() {
    local targets
    targets=$(targets_except ledger ledger_model cluster fuzz chaos compat sim)
    # shellcheck disable=SC2086 # One word for each flag.
    cargo_test $targets -- --include-ignored --skip=on_demand_
    cargo_test --doc
}

step_cluster() { whole_suite cluster; }

step_fuzz() { QUORATE_FUZZ_SECONDS=${QUORATE_FUZZ_SECONDS:-60} whole_suite fuzz; }

# Only that they work: speed is measured by scripts/bench.sh.
step_benches() { cargo_test --bench ledger --bench events --bench steps; }

step_chaos_faults() { whole_suite chaos; }

step_chaos_power() { scripts/chaos.sh --power --seconds 20 --faults kill-all,kill-leader,kill-follower; }

step_compat_data() { whole_suite compat; }

released_program() { scripts/build-commit.sh --dev "$(<tests/compat/baseline/commit)"; }

step_compat_upgrade() {
    local released
    released=$(released_program)
    QUORATE_RELEASED_BIN=$released cargo_test --test cluster -- --ignored upgrade::
}

step_compat_rules() { scripts/compare-release.sh "$1"; }

step_sim_scenarios() { whole_suite sim; }

step_sim_build() { scripts/sim.sh --optimised --seed 0; }

# With those of sim-scenarios: 200 seeds, 20 of them twice.
step_sim_seeds() { scripts/sim.sh --optimised --first $((QUORATE_TEST_SEED + $1 * 1000)) --seeds 64 --twice 6; }

step_sim_planted() { scripts/planted.sh --quick; }

# ---- Hosts and clients

# The files test_NAME.py of tests/integrations that each step has. The step `integrations` has all the others.
readonly KUBE_QUEUE=('kube_job*' kube_devices kube_pods kube_random kube_recovery kube_replacements)
readonly KUBE=('kube*' kueue_import uninstall) SLURM=('slurm*' hooks) ENVOY=('envoy*')
readonly DEPLOY=(certificates chart deploy helm packaging proxy) MANUAL=(help links llm_gateway manual released)

integration_files() { # NAME...
    local name
    for name in "$@"; do compgen -G "tests/integrations/test_$name.py" || die "there is no test_$name.py"; done
}

# These tests mostly wait, so more files run at a time than there are cores.
integration_tests() { # NAME... [--except NAME...]
    local names=("$@") excluded="" files
    if [[ " $* " == *" --except "* ]]; then
        names=()
        while [[ $1 != --except ]]; do
            names+=("$1")
            shift
        done
        excluded=$(integration_files "${@:2}")
    fi
    files=$(integration_files "${names[@]}" | grep -vxF "$excluded")
    # shellcheck disable=SC2086 # One word for each file.
    scripts/test-integrations.sh --full "$PROGRAM" -n 3 $files
}

step_kube_admission() {
    # Now, so that the build slows no test.
    released_program >/dev/null
    integration_tests "${KUBE[@]}" --except "${KUBE_QUEUE[@]}"
}

step_kube_queue() { integration_tests "${KUBE_QUEUE[@]}"; }

step_slurm() { integration_tests "${SLURM[@]}"; }

step_envoy() { integration_tests "${ENVOY[@]}"; }

step_deploy() { integration_tests "${DEPLOY[@]}"; }

step_manual() {
    scripts/manual.sh check "$PROGRAM"
    integration_tests "${MANUAL[@]}"
}

step_integrations() { integration_tests '*' --except "${KUBE[@]}" "${SLURM[@]}" "${ENVOY[@]}" "${DEPLOY[@]}" "${MANUAL[@]}"; }

step_http() { scripts/test-http.sh --full "$PROGRAM"; }

step_python_newest() { scripts/clients/python.sh --full "$PROGRAM"; }

step_python_oldest() { scripts/clients/python.sh --oldest "$PROGRAM"; }

step_typescript() { scripts/clients/typescript.sh "$PROGRAM"; }

step_dashboard() { scripts/web.sh test --full "$PROGRAM"; }

# ---- Packages

step_install_build() { build_release; }

step_install_packages() { scripts/test-install.sh tar deb wheel npm sources chart examples; }

step_install_path() { scripts/test-install.sh path; }

step_install_git() { scripts/test-install.sh git; }
