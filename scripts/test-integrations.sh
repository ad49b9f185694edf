#!/usr/bin/env bash
# Tests PROGRAM, a build of quorate, with what it plugs into: kube-apiserver, Envoy, Helm, nginx, Mailpit, Slurm, hooks.
#
#   scripts/test-integrations.sh PROGRAM [PYTEST-ARGS]          the tests marked `gate`: a short one of each
#   scripts/test-integrations.sh --full PROGRAM [PYTEST-ARGS]   all tests
#   scripts/test-integrations.sh PROGRAM -m bench -s            the measurements only
#
# Paths among PYTEST-ARGS start at the root of the repository. `-n N` runs N files at a time. Logs are kept after a failure.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

markers=gate full=""
case ${1:-} in
-h | --help)
    show_help
    exit
    ;;
--full)
    markers="not bench" full=yes
    shift
    ;;
esac
if (($# == 0)) || [[ $1 == -* ]]; then
    show_help >&2
    exit 2
fi
[[ -f $1 && -x $1 ]] || die "$1 is not a program"
QUORATE_BIN=$(realpath "$1")
shift

cd "$QUORATE_ROOT"
scripts/tools.sh ${full:+--full}

# Nothing is written into the checkout, and no request goes to a proxy.
export PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 no_proxy=127.0.0.1
exec "$QUORATE_TOOLS/python" -m pytest -c tests/integrations/pytest.ini --rootdir . -o testpaths=tests/integrations \
    -p xdist --dist loadfile -q -m "$markers" "$@"
