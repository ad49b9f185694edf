#!/usr/bin/env bash
# Drafts a release on GitHub, for .github/workflows/release.yml.
#
#   scripts/release.sh TAG       checks that TAG is that of this version, and prints its section of CHANGELOG.md
#   scripts/release.sh TAG DIR   drafts the release with that text and the packages in DIR; needs gh
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
[[ ($# == 1 || $# == 2) && $1 != -* ]] || die "usage: scripts/release.sh TAG [DIR]"

version=$(sed -n '/^\[workspace\.package\]/,/^\[/ s/^version = "\(.*\)"/\1/p' "$QUORATE_ROOT/Cargo.toml")
[[ $1 == "v$version" ]] || die "this checkout has the version $version, so its tag is v$version, not $1"
notes=$(awk -v heading="## $version" '/^## / { inside = $0 == heading; next } inside' "$QUORATE_ROOT/CHANGELOG.md")
[[ -n $notes ]] || die "CHANGELOG.md has no section for $version"
if (($# == 1)); then
    echo "$notes"
    exit
fi

cd "$2"
sha256sum --check --strict SHA256SUMS
files=("$PWD/SHA256SUMS")
while read -r _ file; do files+=("$PWD/$file"); done <SHA256SUMS
cd "$QUORATE_ROOT"
gh release create "$1" --draft --verify-tag --title "Quorate $version" --notes "$notes" "${files[@]}"
