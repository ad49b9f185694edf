#!/usr/bin/env bash
# Builds, lints and type-checks the Python client, and tests its wheel in an empty environment.
#
#   scripts/clients/python.sh [--full] PROGRAM [PYTEST_ARGUMENT…]
#
# --full adds the long tests on the LiteLLM proxy.
set -euo pipefail
markers="not full"
if [[ ${1:-} == --full ]]; then
    markers=""
    shift
fi
QUORATE_BIN=${1:-}
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
[[ $# -ge 1 && -x $QUORATE_BIN ]] || die "usage: python.sh [--full] PROGRAM, the path of a quorate binary"
shift

cd "$QUORATE_ROOT/clients/python"
read -ra lowest < <(grep '^dependencies' pyproject.toml | grep -o '[a-z-]*>=[0-9.]*' | tr '>' = | xargs)
# Another checkout may have other requirements.
cache=$CARGO_TARGET_DIR/clients/python-$({ python3 -V && echo "${lowest[@]}" && cat requirements.txt; } | sha256sum | cut -c 1-16)
tools=$cache/tools/bin
export LITELLM_VENV
LITELLM_VENV=$cache/litellm-$(sha256sum <requirements-litellm.txt | cut -c 1-16)
offline=(--no-index --find-links "$cache/wheels")
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1

mkdir -p "$cache"
(
    if command -v flock >/dev/null; then flock 9; fi
    if [[ ! -f $cache/installed ]]; then
        echo "Installing the tools of the Python client"
        python3 -m venv --clear "$cache/tools" || die "this needs Python 3.11 with venv (Debian: python3-venv)"
        "$tools/pip" download --only-binary :all: --dest "$cache/wheels" --requirement requirements.txt
        "$tools/pip" download --only-binary :all: --dest "$cache/wheels" "${lowest[@]}"
        "$tools/pip" install "${offline[@]}" --requirement requirements.txt
        touch "$cache/installed"
    fi
    if [[ ! -f $LITELLM_VENV/installed ]]; then
        echo "Installing for the tests: the LiteLLM proxy"
        python3 -m venv --clear --without-pip "$LITELLM_VENV"
        "$tools/pip" --python "$LITELLM_VENV/bin/python" install --only-binary :all: --no-compile \
            --constraint requirements.txt --requirement requirements-litellm.txt
        touch "$LITELLM_VENV/installed"
    fi
) 9>"$cache/lock"

"$QUORATE_ROOT/scripts/clients/vendor.sh" --check
rm -rf dist
"$tools/hatchling" build --target wheel
"$tools/pip" --python "$LITELLM_VENV/bin/python" install --dry-run --no-index dist/*.whl 'litellm[proxy,proxy-runtime]'
"$tools/ruff" check --no-cache . ../conformance
"$tools/ruff" format --no-cache --check --quiet . ../conformance
"$tools/mypy" --strict --cache-dir "$cache/mypy" src examples generate.py ../conformance

empty=$(mktemp -d)
trap 'rm -rf "$empty"' EXIT
python3 -m venv --without-pip "$empty"
# From a copy of the sources alone, as a user without the checkout would.
mkdir "$empty/source"
tar -c --exclude=./{dist,src/quorate/v1,src/quorate/rpc.py} . | tar -x -C "$empty/source"
"$tools/pip" --python "$empty/bin/python" install "${offline[@]}" --no-compile "$empty/source" \
    "${lowest[@]}" pytest griffelib
"$empty/bin/python" -m pytest --quiet -p no:cacheprovider -m "$markers" "$@"
