#!/usr/bin/env bash
# The lints, and the suites that need Node.js, micromamba or a browser. With scripts/test.sh, this is the gate.
#
#   scripts/check.sh          a short run of each
#   scripts/check.sh --full   also their long cases and cargo-deny; scripts/test.sh --full calls this
#
# QUORATE_TEST_SEED repeats a run's seed.
set -euo pipefail
# shellcheck source=scripts/steps.sh
source "$(dirname "${BASH_SOURCE[0]}")/steps.sh"

readonly PROGRAM=$CARGO_TARGET_DIR/debug/quorate

# Older than the shellcheck step, and exempt from it.
readonly UNLINTED=" chaos cluster dist env peers planted quickstart rocksdb setup sim "

prepare() {
    set_up_quick
    scripts/setup.sh --tests
}

build() {
    local quick
    build_quick
    quick=$(cksum <"$PROGRAM")
    cargo test --locked --workspace --no-run --quiet
    [[ $(cksum <"$PROGRAM") == "$quick" ]] || die "the tests compile the quickstart's program again; see build_quick"
}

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
}

# Alone, so that it gets the features of a client only; a dependency that compiles C or C++ fails.
client_only() { CC=false CXX=false cargo clippy --locked --package quorate-released-client -- -D warnings; }

# At the lowest priority, on the core that the suites leave idle.
lints() {
    renice -n 19 -p "$BASHPID" >/dev/null
    step "shell scripts and workflows" lint_scripts
    step "python" lint_python
    step "clippy" cargo clippy --locked --workspace --all-targets -- -D warnings
    step "client without a C compiler" client_only
}

step "set-up" prepare
step "format" cargo fmt --all --check
step "dashboard: lints and build" scripts/web.sh check
step "build" build
check "Rust tests with tools" cargo test --locked --workspace --test cluster -- --ignored with_tools_
start_background lints
check "HTTP: schemathesis and Prometheus" scripts/test-http.sh ${full:+--full} "$PROGRAM"
check "manual" scripts/manual.sh check "$PROGRAM"
check "integrations" scripts/test-integrations.sh ${full:+--full} "$PROGRAM"
check "Python client" scripts/clients/python.sh ${full:+--full} "$PROGRAM"
check "TypeScript client" scripts/clients/typescript.sh "$PROGRAM"
# Last, since it takes both cores, which would slow the nodes of scripts/test.sh beside it.
check "dashboard in Chromium" scripts/web.sh test ${full:+--full} "$PROGRAM"
check "lints" await_background
if [[ -n $full ]]; then check "dependencies: cargo-deny" scripts/deny.sh; fi
running=""
