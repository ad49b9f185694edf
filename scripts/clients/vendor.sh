#!/usr/bin/env bash
# Copies the public protos and the licence into the client packages, so that each builds from its folder alone.
#
#   scripts/clients/vendor.sh           after a change in proto/
#   scripts/clients/vendor.sh --check   fails if a copy is out of date
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"
[[ $# == 0 || $* == --check ]] || die "usage: scripts/clients/vendor.sh [--check]"
cd "$QUORATE_ROOT"

for path in LICENSE proto/quorate/v1 proto/google/api; do
    for copy in clients/{python,typescript}/"$path"; do
        if (($# > 0)); then
            diff -rq "$path" "$copy" || die "$copy is out of date: run scripts/clients/vendor.sh"
        else
            rm -rf "$copy"
            mkdir -p "$(dirname "$copy")"
            cp -R "$path" "$copy"
        fi
    done
done
