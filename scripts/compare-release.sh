#!/usr/bin/env bash
# Checks that this checkout decides as dcd926d6 does at cluster versions 12 to 15, and as fb89f828 does up to 14. The
# ledger's tests generate a million commands for each version, and the ledgers must give them the same event bytes,
# outcomes and state digests.
#
#   scripts/compare-release.sh              shows the first difference, if there is one
#   scripts/compare-release.sh --record     also rewrites the short recording that the gate replays
#   scripts/compare-release.sh --recorded   compares that recording alone
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

readonly RELEASE=dcd926d6 COMMANDS=1000000 KEPT=crates/ledger/tests/recording
[[ $* =~ ^(--record|--recorded|)$ ]] || die "usage: scripts/compare-release.sh [--record | --recorded]"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

set_up_quick
cargo build --locked --quiet --workspace --example replay
current=$CARGO_TARGET_DIR/debug/examples/replay

# Empty fields are left out, because those that the release lacks would bury the difference.
details() { "$@" <"$work/entries" | grep -Ev ': (None|\[\]|\{\}|false|""),$'; }

compare() { # COMMIT
    local line released
    released=$(scripts/build-commit.sh --replay "$1")
    "$released" <"$work/entries" >"$work/released" &
    "$current" <"$work/entries" >"$work/current"
    wait $!
    line=$(paste "$work/released" "$work/current" | awk -F '\t' '$1 != $2 && !found++ { print NR }')
    [[ -n $line ]] || return 0
    diff -U 40 <(details "$released" "$line") <(details "$current" "$line") | head -n 200 || true
    trap - EXIT
    die "ledger $line of $work/entries differs from $1; if no event is shown above, in its rows or their encoding"
}

generate() { # VERSION
    local -x QUORATE_RECORD=$work/$1 QUORATE_RECORD_VERSION=$1 QUORATE_EXTREME_COMMANDS=$((COMMANDS * 11 / 10))
    local test=(cargo test --locked --quiet --workspace)
    mkdir "$QUORATE_RECORD"
    if (($1 >= 14)); then
        # The tests of scale count allocations, and their states take too long to digest.
        "${test[@]}" --test ledger --test ledger_model -- --skip=ten_times \
            --skip={released,bounds,packed,pool::scale,pool::work,pool::backlog}::
    else
        # The golden scripts, which are in no module. The other generators aim at newer commands.
        "${test[@]}" --test ledger -- --skip ::
        "${test[@]}" --test ledger_model -- extremes::
    fi
}

joined() { find "$@" -type f -print0 | LC_ALL=C sort -z | xargs -0 cat; }

if [[ $* == --recorded ]]; then
    gzip -dc "$KEPT/entries.gz" >"$work/entries"
    compare "$RELEASE"
    exit
fi
for version in 15 14 13 12; do
    generate "$version"
    joined "$work/$version" >"$work/entries"
    if ((version <= 14)); then compare fb89f828; fi
    compare "$RELEASE"
    count=$(awk -v version="$version" '$1 == version { sum += $2 } END { print sum + 0 }' "$work/released")
    ((count >= COMMANDS)) || die "only $count commands were decided at version $version"
    echo "version $version: $count commands as in $RELEASE"
done
if [[ $* == --record ]]; then
    # The first ledgers of each test, and more of those that draw on every command or on a pool.
    joined "$work"/1? -size -128k \( -name '*-[01]' -o -name 'extremes*-?' -o -name 'pool::*-?' \) >"$work/entries"
    compare "$RELEASE"
    cp "$work/released" "$KEPT/results.txt"
    gzip -9n <"$work/entries" >"$KEPT/entries.gz"
fi
