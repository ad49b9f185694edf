#!/usr/bin/env bash
# Lints the Python client, or tests its wheel on the lowest supported versions of its dependencies.
#
#   scripts/clients/python.sh --lint                                ruff and mypy
#   scripts/clients/python.sh PROGRAM [PYTEST_ARGUMENT…]            the short tests, with the gateway example
#   scripts/clients/python.sh --full PROGRAM [PYTEST_ARGUMENT…]     every test
#   scripts/clients/python.sh --oldest PROGRAM [PYTEST_ARGUMENT…]   the LiteLLM tests on its oldest supported release
#   scripts/clients/python.sh --bench PROGRAM [ROW…]                the measurements of clients/conformance/benchmark.py
#
# All but --oldest use the newest supported LiteLLM. The argument -n0 runs the tests one at a time.
set -euo pipefail
mode=short
case ${1:-} in --lint | --full | --oldest | --bench) mode=${1#--} && shift ;; esac
QUORATE_BIN=${1:-}
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
if [[ $mode == lint ]]; then (($# == 0)); else [[ $# -ge 1 && -f $QUORATE_BIN && -x $QUORATE_BIN ]]; fi ||
    die "usage: python.sh --lint, or python.sh [--full | --oldest | --bench] PROGRAM, the path of a quorate binary"

# shellcheck source=scripts/clients/python-env.sh
source "$QUORATE_ROOT/scripts/clients/python-env.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
build_client "$work/client"

if [[ $mode == lint ]]; then
    others=("$QUORATE_ROOT/clients/conformance" "$QUORATE_ROOT/examples/llm-gateway")
    "$tools/ruff" check --no-cache . "${others[@]}"
    "$tools/ruff" format --no-cache --check --quiet . "${others[@]}"
    # Only the copy has the generated modules.
    cd "$work/client"
    "$tools/mypy" --strict --cache-dir "$tools/../mypy-cache" src examples generate.py "${others[@]}"
    exit
fi

if [[ $mode == bench ]]; then
    python3 -m venv "$work/venv"
    "$work/venv/bin/pip" install "$work"/client/dist/*.whl
    "$work/venv/bin/python" -B "$QUORATE_ROOT/clients/conformance/benchmark.py" "$QUORATE_BIN" "${@:2}"
    exit
fi

requirements="requirements-litellm.txt"
case $mode in
short) selection=(-m "not full") ;;
full)
    selection=()
    # The extra must also resolve beside the packages of LiteLLM's container image.
    "$tools/pip" install --dry-run --ignore-installed "$work/client[litellm]" 'litellm[proxy-runtime]'
    ;;
# The story of the example always runs on the newest LiteLLM.
oldest) selection=(-k "litellm and not story") requirements="requirements-litellm-oldest.txt" ;;
esac
LITELLM_VENV=$(environment litellm "$requirements")
export LITELLM_VENV

read -ra lowest < <(grep '^dependencies' pyproject.toml | grep -o '[a-z-]*>=[0-9.]*' | tr '>' = | xargs)
tests=$(environment tests requirements-test.txt "${lowest[@]}")
# The wheel gets an environment of its own, which borrows the cached packages.
python3 -m venv --without-pip "$work/venv"
site=$(echo "$work"/venv/lib/*/site-packages)
echo "$tests"/lib/*/site-packages >"$site/tests.pth"
"$work/venv/bin/python" -m pip install --no-index --no-compile "$work"/client/dist/*.whl

# The tests mostly wait. Each worker starts one cluster and one proxy, if its files need them.
"$work/venv/bin/python" -m pytest --quiet -p no:cacheprovider -n 3 --dist loadfile "${selection[@]}" "${@:2}"
