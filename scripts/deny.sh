#!/usr/bin/env bash
# Checks the dependencies against deny.toml with cargo-deny: licences, bans, sources and advisories.
#
# The advisories need the RustSec database. If that cannot be fetched they are skipped, and the last line says so.
# CARGO_NET_OFFLINE=true skips them without trying.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

if (($# > 0)); then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' scripts/deny.sh
    [[ $* == -h || $* == --help ]] || exit 2
    exit
fi

scripts/tools.sh --deny
deny=$QUORATE_TOOLS/cargo-deny

"$deny" --locked --workspace check licenses bans sources
# A firewall may drop the packets instead of refusing them.
if [[ ${CARGO_NET_OFFLINE:-} != true ]] && timeout 120 "$deny" fetch db; then
    "$deny" --locked --workspace check advisories
else
    echo "advisories SKIPPED: the RustSec database was not fetched"
fi
