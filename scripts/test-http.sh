#!/usr/bin/env bash
# Tests the HTTP port of PROGRAM, a build of quorate, against the programs of others: promtool on deploy/monitoring,
# a Prometheus that scrapes three nodes, and schemathesis on the OpenAPI document.
#
#   scripts/test-http.sh PROGRAM          a few generated requests for each operation
#   scripts/test-http.sh --full PROGRAM   also boundary values, wrong types, and more generated requests
#
# QUORATE_HTTP_SEED chooses the generated requests; it is 1 by default. The nodes' logs are kept after a failure.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

export QUORATE_HTTP_FULL=""
case ${1:-} in
-h | --help)
    usage
    exit
    ;;
--full)
    QUORATE_HTTP_FULL=yes
    shift
    ;;
esac
if (($# != 1)) || [[ $1 == -* ]]; then
    usage >&2
    exit 2
fi
[[ -f $1 && -x $1 ]] || die "$1 is not a program"
QUORATE_BIN=$(realpath "$1")

cd "$QUORATE_ROOT"
scripts/tools.sh
"$QUORATE_TOOLS/promtool" check config deploy/monitoring/prometheus.yml
"$QUORATE_TOOLS/promtool" test rules deploy/monitoring/alerts.test.yml

# Nothing is written into the checkout, and no request goes to a proxy.
export PYTHONDONTWRITEBYTECODE=1 PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 no_proxy=127.0.0.1

# Side by side, since one mostly waits for scrapes. On SIGTERM each ends its own processes.
trap 'jobs -p | xargs -r kill 2>/dev/null; wait' EXIT
pids=()
for test in tests/http/test_*.py; do
    "$QUORATE_TOOLS/python" -m pytest -p no:cacheprovider -o tmp_path_retention_policy=failed -q --tb=short "$test" &
    pids+=($!)
done
code=0
for pid in "${pids[@]}"; do
    wait "$pid" || code=1
done
exit "$code"
