#!/usr/bin/env bash
# Builds, lints and type-checks the Python client, and tests its wheel in an empty environment.
#
#   scripts/clients/python.sh PROGRAM [PYTEST_ARGUMENT…]
set -euo pipefail
QUORATE_BIN=${1:-}
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
[[ $# -ge 1 && -x $QUORATE_BIN ]] || die "usage: python.sh PROGRAM, the path of a quorate binary"
shift

cd "$QUORATE_ROOT/clients/python"
# Another checkout may have other requirements.
cache=$CARGO_TARGET_DIR/clients/python-$({ python3 --version && cat requirements.txt; } | sha256sum | cut -c 1-16)
tools=$cache/tools/bin
offline=(--no-index --find-links "$cache/wheels")
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1

mkdir -p "$cache"
(
    if command -v flock >/dev/null; then flock 9; fi
    if [[ ! -f $cache/installed ]]; then
        echo "Installing the tools of the Python client"
        python3 -m venv --clear "$cache/tools" || die "this needs Python 3.11 with venv (Debian: python3-venv)"
        "$tools/pip" download --only-binary :all: --dest "$cache/wheels" --requirement requirements.txt
        "$tools/pip" install "${offline[@]}" --requirement requirements.txt
        touch "$cache/installed"
    fi
) 9>"$cache/lock"

rm -rf dist
"$tools/hatchling" build --target wheel
"$tools/ruff" check --no-cache . ../conformance
"$tools/ruff" format --no-cache --check --quiet . ../conformance
"$tools/mypy" --strict --cache-dir "$cache/mypy" src examples generate.py ../conformance

empty=$(mktemp -d)
trap 'rm -rf "$empty"' EXIT
python3 -m venv --without-pip "$empty"
"$tools/pip" --python "$empty/bin/python" install "${offline[@]}" --no-compile dist/*.whl pytest
"$empty/bin/python" -m pytest --quiet -p no:cacheprovider "$@"
