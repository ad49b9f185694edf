#!/usr/bin/env bash
# Builds, lints and type-checks the Python client, and tests its wheel in an empty environment.
#
#   scripts/clients/python.sh [--full] PROGRAM [PYTEST_ARGUMENT…]
#
# --full adds the long tests on the LiteLLM proxy, and repeats its short ones on the newest LiteLLM that installs.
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

# shellcheck source=scripts/clients/python-env.sh
source "$QUORATE_ROOT/scripts/clients/python-env.sh"

"$QUORATE_ROOT/scripts/clients/vendor.sh" --check
example=$QUORATE_ROOT/examples/llm-gateway
rm -rf dist
"$tools/hatchling" build --target wheel
"$tools/pip" --python "$LITELLM_VENV/bin/python" install --dry-run --no-index dist/*.whl 'litellm[proxy,proxy-runtime]'
"$tools/ruff" check --no-cache . ../conformance "$example"
"$tools/ruff" format --no-cache --check --quiet . ../conformance "$example"
"$tools/mypy" --strict --cache-dir "$cache/mypy" src examples generate.py ../conformance "$example"

empty=$(mktemp -d)
trap 'rm -rf "$empty"' EXIT
python3 -m venv --without-pip "$empty"
install_client "$empty/source" "$empty/bin/python" "${lowest[@]}" pytest griffelib
"$empty/bin/python" -m pytest --quiet -p no:cacheprovider -m "$markers" "$@"

if [[ -z $markers ]]; then
    python3 -m venv --without-pip "$empty/newest"
    "$tools/pip" --python "$empty/newest/bin/python" install --only-binary :all: --no-compile \
        dist/*.whl 'litellm[proxy,proxy-runtime]'
    PIP_QUIET=0 "$tools/pip" --python "$empty/newest/bin/python" freeze | grep '^litellm=='
    LITELLM_VENV=$empty/newest "$empty/bin/python" -m pytest --quiet -p no:cacheprovider -m "not full" -k litellm
fi
