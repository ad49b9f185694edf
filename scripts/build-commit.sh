#!/usr/bin/env bash
# Builds the program of another commit with this checkout's release profile, and prints its path. The result is
# cached by commit and profile.
#
#   scripts/build-commit.sh [--dev | --replay] COMMIT
#
#   --dev      with the quick profile, and our crates unoptimised: several times faster to build, and not for measurements
#   --replay   builds this checkout's example `replay` against the commit's ledger instead, with the quick profile, and
#              the program `filter` beside it
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

name=release built=release/quorate tables=release set_up=set_up targets=(--bin quorate) sources=()
dropped='^quorate-.*opt-level = 1'
if [[ ${1:-} == --dev ]]; then
    name=dev built=debug/quorate tables='dev[a-z.-]*' set_up=set_up_quick
    # With a test, the dependencies get the features that they were already compiled with.
    targets+=(--workspace --test store)
    shift
elif [[ ${1:-} == --replay ]]; then
    name=dev built=debug/examples/replay tables='dev[a-z.-]*' set_up=set_up_quick dropped='^#'
    targets=(--workspace --example replay --example filter) sources=(crates/ledger/examples/replay/*)
    shift
fi
(($# == 1)) || die "usage: scripts/build-commit.sh [--dev | --replay] COMMIT"
commit=$(git rev-parse --verify --quiet "$1^{commit}") ||
    die "there is no commit $1 here; a shallow clone needs: git fetch --unshallow"
profile=$(sed -n "/^\[profile\.$tables\]/,/^$/p" Cargo.toml | grep -v "$dropped")
cache=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}
made_with=$({ echo "$profile ${RUSTFLAGS:-}" && rustc -V && cat /dev/null "${sources[@]}"; } | cksum | cut -d ' ' -f 1)
program=$cache/commits/$commit-$made_with/${built##*/}

if [[ ! -x $program ]]; then
    "$set_up" >&2
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    git archive "$commit" | tar -x -C "$work"
    for source in "${sources[@]}"; do cp --parents "$source" "$work"; done
    cd "$work"
    if ((${#sources[@]})); then
        printf '\n[[example]]\nname = "filter"\npath = "examples/replay/filter.rs"\n' >>crates/ledger/Cargo.toml
    fi
    # Built alike: its profiles give way to ours.
    awk '/^\[/ { skip = /^\[profile\./ } !skip' Cargo.toml >manifest
    printf '%s\n' "$profile" | cat manifest - >Cargo.toml
    # Cargo would take one checkout's artefacts for the other's if both had the same name and version.
    sed -i "0,/^version = /s/^\(version = \"[^\"]*\)\"/\1+${commit:0:7}\"/" Cargo.toml
    cargo update --workspace --quiet
    # RocksDB and jemalloc have to match the commit's Cargo.lock, which env.sh finds beside its own folder.
    cp -r "$QUORATE_ROOT/scripts" .
    source scripts/env.sh
    "$set_up" >&2
    echo "Building ${commit:0:7}." >&2
    CARGO_BUILD_BUILD_DIR=$cache CARGO_TARGET_DIR=$work/target \
        cargo build --profile "$name" --locked --quiet "${targets[@]}" >&2
    mkdir -p "${program%/*}"
    if ((${#sources[@]})); then cp target/debug/examples/filter "${program%/*}"; fi
    cp "target/$built" "$program.new"
    mv "$program.new" "$program"
fi
echo "$program"
