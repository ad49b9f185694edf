#!/usr/bin/env bash
# Runs the whole suite of an area, or the half of the gate that needs Node.js, micromamba or a browser.
#
#   scripts/check.sh           the lints, and a short test of each host, client and dashboard page
#   scripts/check.sh NAME…     these steps of --full; an area such as `kube` stands for all its steps `kube-…`
#   scripts/check.sh golden    the ledger's golden scripts, and the recording of released rules
#   scripts/check.sh --list    the names of the steps
#
# Named steps get a new seed, and go on after a failure. QUORATE_TEST_SEED repeats a run's seed.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
# shellcheck source=scripts/suites.sh
source "$QUORATE_ROOT/scripts/suites.sh"

case ${1:-} in
-h | --help)
    show_help
    exit
    ;;
--list)
    printf '%s\n' "${STEPS[@]}"
    exit
    ;;
esac

chosen=()
for wanted in "$@"; do
    count=${#chosen[@]}
    for name in golden "${STEPS[@]}"; do
        if [[ $name == "$wanted" || $name == "$wanted"-* ]]; then chosen+=("$name"); fi
    done
    ((${#chosen[@]} > count)) || die "there is no step or area $wanted; scripts/check.sh --list names the steps"
done

full=${1:+yes}
# shellcheck source=scripts/steps.sh
source "$QUORATE_ROOT/scripts/steps.sh"

install_tools() { scripts/setup.sh --tests; }

run_step() { # NAME
    local function=${1%-[0-9]*}
    # These need neither the program nor the tools, and so start sooner.
    if [[ ! $1 =~ ^(golden|ledger-|sim-|compat-rules-) ]]; then
        install_tools
        build_quick --quiet
    fi
    "step_${function//-/_}" "${1##*-}"
}

build() {
    local quick
    build_quick
    quick=$(cksum <"$PROGRAM")
    cargo test --locked --workspace --no-run --quiet
    [[ $(cksum <"$PROGRAM") == "$quick" ]] || die "the tests compile the quickstart's program again; see build_quick"
}

# At the lowest priority, while the suites wait.
lints() {
    renice -n 19 -p "$BASHPID" >/dev/null
    step_lints
    scripts/manual.sh check "$PROGRAM"
}

step "set-up" set_up_quick
if [[ -n $full ]]; then
    for name in "${chosen[@]}"; do check "$name" run_step "$name"; done
else
    step "tools" install_tools
    step "build" build
    step "dashboard's tools" scripts/web.sh install
    start_background lints
    check "hosts and the pool example" scripts/test-integrations.sh "$PROGRAM" -n 3
    check "HTTP: schemathesis and Prometheus" scripts/test-http.sh "$PROGRAM"
    check "Python client, LiteLLM and the gateway example" scripts/clients/python.sh "$PROGRAM"
    check "TypeScript client" scripts/clients/typescript.sh "$PROGRAM"
    check "dashboard in Chromium" scripts/web.sh test "$PROGRAM"
    step "lints and the manual" await_background
fi
running=""
