#!/usr/bin/env bash
# Benchmarks three nodes on this machine and prints a Markdown table; progress goes to standard error. Nothing
# else should run meanwhile. docs/internals/bench.md has the method.
#
#   scripts/bench.sh                    every row, with the peers that are installed: about an hour
#   scripts/bench.sh --rows headline    the headline table: about 15 minutes, after the builds
#   scripts/bench.sh --against COMMIT   this build and that commit's by turns: about 6 minutes, after the builds
#
#   --rows ROW,…       headline (gateway, gateway-single, pool, batch-8192, batch-1000, labels, stream, unary,
#                      latency, read, lifecycle, lifecycle-stream, lease), user-memory, users, aged, memory, scopes,
#                      overload, failover, restart, sustained;
#                      with --against: batch, stream, unary, read; only when named: gateway (CPU time, bytes and
#                      throughput), gateway-single, user-memory, pool, labels, lifecycle, keys, read-under-load,
#                      hold-memory
#   --against COMMIT   built by scripts/build-commit.sh; or the path of a quorate program
#   --pairs N          pairs of runs per comparison [5; with --against: 6]
#   --seconds N        length of a run, unless the row fixes it [headline: 8; other rows: 20; with --against: 4]
#   --repeated         leaves --realistic out of the headline rows (but for lifecycles) and of --against
#   --program FILE     the program to measure, such as that of scripts/dist.sh [QUORATE_BIN, or else the result
#                      of cargo build --release]
#   --quick            short runs and no sustained row, to see that it works
#   --no-peers         Quorate alone
#   --data-dir D       nodes and peers keep their data below D, to measure its disk
#
# Exit codes: 0 measured, 1 error, 2 usage, 3 a figure of --against is over 5 % worse.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

usage_error() {
    echo "${0##*/}: $*; see --help" >&2
    exit 2
}

invocation=(scripts/bench.sh) workload=(--realistic) selected=()
quick="" with_peers=yes data_dir="" against="" pairs="" seconds="" program=""
while (($# > 0)); do
    option=$1 value=""
    shift
    case $option in
    --rows | --against | --pairs | --seconds | --program | --stand-in | --data-dir)
        value=${1:-}
        [[ -n $value ]] || die "$option needs a value"
        shift
        ;;
    esac
    case $option in
    --rows) IFS=, read -ra selected <<<"$value" ;;
    --against) against=$value ;;
    --pairs) pairs=$value ;;
    --seconds) seconds=$value ;;
    --repeated) workload=() ;;
    --program) program=$value ;;
    --stand-in) echo "--stand-in is ignored: a missing peer is left out, not estimated" >&2 ;;
    --quick) quick=yes ;;
    --no-peers) with_peers="" ;;
    --data-dir) data_dir=$value ;;
    -h | --help)
        usage
        exit
        ;;
    *) usage_error "unknown option $option" ;;
    esac
    # The caption is meant to be published, so it names no local path.
    [[ $option != --program && $option != --stand-in && $option != --data-dir ]] || value=PATH
    [[ $option != --against || ! -f $value ]] || value=PATH
    invocation+=("$option" ${value:+"$value"})
done
for value in "$pairs" "$seconds"; do
    [[ $value =~ ^([1-9][0-9]{0,3})?$ ]] || usage_error "--pairs and --seconds take 1 to 9999, not $value"
done

# shellcheck source=scripts/bench/common.sh
source "$QUORATE_ROOT/scripts/bench/common.sh"
if [[ -n $against ]]; then
    # shellcheck source=scripts/bench/against.sh
    source "$QUORATE_ROOT/scripts/bench/against.sh"
    compare_builds
else
    # shellcheck source=scripts/bench/rows.sh
    source "$QUORATE_ROOT/scripts/bench/rows.sh"
    measure_rows
fi
