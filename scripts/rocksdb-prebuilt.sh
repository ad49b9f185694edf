#!/usr/bin/env bash
# Installs conda-forge's build of the RocksDB version in Cargo.lock, for scripts/rocksdb.sh. Exits with 1 if that cannot
# be had. It is a shared library in the target directory, so only the quick profile uses it.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly FOLDER=${QUORATE_ROCKSDB:?}/prebuilt
readonly PREFIX=$FOLDER/conda

[[ ! -f $FOLDER/versions ]] || exit 0
command -v micromamba >/dev/null || exit 1

version=$(rocksdb_versions | sed -n '/"librocksdb-sys"/{n;s/.*+\(.*\)"/\1/p;}')
echo "Installing RocksDB $version from conda-forge."
rm -rf "$FOLDER"
micromamba create --yes --quiet --prefix "$PREFIX" --override-channels --channel conda-forge \
    "rocksdb=$version=*_default" patchelf >/dev/null || die "micromamba could not install it, so it will be compiled"

# The linker gets copies whose soname is the path of the original. Every program then finds both libraries without an
# rpath, which cargo could pass to all crates only through RUSTFLAGS.
for library in librocksdb.so libstdc++.so; do
    "$PREFIX/bin/patchelf" --set-soname "$PREFIX/lib/$library" --output "$FOLDER/$library" "$PREFIX/lib/$library"
done

# Rust programs load the system's libgcc_s, which may be too old for this build.
cc -x c - -o "$FOLDER/probe" -L "$FOLDER" -Wl,--no-as-needed,--allow-shlib-undefined -lgcc_s -lrocksdb <<<'int main(void) {}'
"$FOLDER/probe" || die "it does not load on this system, so it will be compiled"
rocksdb_versions >"$FOLDER/versions"
