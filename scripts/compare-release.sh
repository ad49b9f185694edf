#!/usr/bin/env bash
# Checks that this checkout decides as the last release does, at each cluster version of that release. The ledger's
# tests generate a million commands for a version, and both ledgers must give them the same event bytes, outcomes and
# state digests. The release first filters out the commands that it would have refused before its log.
#
#   scripts/compare-release.sh [VERSION…]   shows the first difference, if there is one; by default at every version
#   scripts/compare-release.sh --record     adds the release's newest version to the recording that the gate replays
#   scripts/compare-release.sh --recorded   compares that recording alone
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

RELEASE=$(<tests/compat/baseline/commit)
readonly RELEASE VERSIONS=(16 15 14 13 12) COMMANDS=1000000 KEPT=crates/ledger/tests/recording
[[ $* =~ ^(--record|--recorded|(1[2-6] ?)*)$ ]] ||
    die "usage: scripts/compare-release.sh [VERSION… | --record | --recorded], with versions from 12 to 16"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

set_up_quick
cargo build --locked --quiet --workspace --example replay
current=$CARGO_TARGET_DIR/debug/examples/replay
released=$(scripts/build-commit.sh --replay "$RELEASE")

# Leaves out the requests that the release would have refused before its log.
logged() { "${released%/*}/filter" "$1"; }

# Empty fields are left out, because those that the release lacks would bury the difference.
details() { "$@" <"$work/entries" | grep -Ev ': (None|\[\]|\{\}|false|""),$'; }

compare() {
    local line
    "$released" <"$work/entries" >"$work/released" &
    "$current" <"$work/entries" >"$work/current"
    wait $!
    line=$(paste "$work/released" "$work/current" | awk -F '\t' '$1 != $2 && !found++ { print NR }')
    [[ -n $line ]] || return 0
    diff -U 40 <(details "$released" "$line") <(details "$current" "$line") | head -n 200 || true
    trap - EXIT
    die "ledger $line of $work/entries differs from $RELEASE; if no event is shown above, in its rows or their encoding"
}

generate() { # VERSION EXTREME_COMMANDS
    local -x QUORATE_RECORD_VERSION=$1 QUORATE_EXTREME_COMMANDS=$2
    local test=(cargo test --locked --quiet --workspace)
    mkdir -p "$work/$1"/{scripts,generated}
    # The golden scripts are in no module.
    QUORATE_RECORD=$work/$1/scripts "${test[@]}" --test ledger -- --skip ::
    local -x QUORATE_RECORD=$work/$1/generated
    if (($1 >= 14)); then
        # The tests of scale count allocations, and their states take too long to digest.
        "${test[@]}" --test ledger -- :: --skip=ten_times \
            --skip={released,coverage,bounds,packed,pool::scale,pool::work,pool::backlog}::
        "${test[@]}" --test ledger_model -- --skip=older_ledger
    else
        # The other generators aim at newer commands.
        "${test[@]}" --test ledger_model -- extremes:: --skip=older_ledger
    fi
}

joined() { find "$@" -type f -print0 | LC_ALL=C sort -z | xargs -0 cat; }

case $* in
--recorded)
    gzip -dc "$KEPT/entries.gz" >"$work/entries"
    compare
    ;;
--record)
    # The recording only grows, because today's tests no longer aim at the rules of older versions.
    version=${VERSIONS[0]}
    if grep -q "^$version " "$KEPT/results.txt"; then die "the recording has version $version already"; fi
    generate "$version" 20000
    gzip -dc "$KEPT/entries.gz" >"$work/entries"
    # The scripts, the first ledgers of each other test, and more of those that draw on every command or on a pool.
    joined "$work/$version" -size -128k \
        \( -path '*/scripts/*' -o -name '*-[01]' -o -name 'extremes*-?' -o -name 'pool::*-?' \) |
        logged "$version" >>"$work/entries"
    compare
    cp "$work/released" "$KEPT/results.txt"
    gzip -9n <"$work/entries" >"$KEPT/entries.gz"
    ;;
*)
    for version in "${@:-${VERSIONS[@]}}"; do
        generate "$version" $((COMMANDS * 11 / 10))
        joined "$work/$version" | logged "$version" >"$work/entries"
        compare
        count=$(awk -v version="$version" '$1 == version { sum += $2 } END { print sum + 0 }' "$work/released")
        ((count >= COMMANDS)) || die "only $count commands were decided at version $version"
        echo "version $version: $count commands as in $RELEASE"
    done
    ;;
esac
