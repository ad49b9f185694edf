#!/usr/bin/env bash
# Installs conda-forge's builds of the RocksDB version in Cargo.lock and of jemalloc, for scripts/rocksdb.sh. Exits
# with 1 if they cannot be had. They are shared libraries in the target directory, so only the quick profile uses them.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly FOLDER=${QUORATE_ROCKSDB:?}/prebuilt
readonly PREFIX=$FOLDER/conda

[[ ! -f $FOLDER/versions ]] || exit 0
command -v micromamba >/dev/null || exit 1

bundled_version() { rocksdb_versions | sed -n "/\"$1\"/{n;s/.*+\([0-9.]*\).*/\1/p;}"; }

rocksdb=$(bundled_version librocksdb-sys) jemalloc=$(bundled_version tikv-jemalloc-sys)
# conda-forge can lag behind the crate, and jemalloc keeps its ABI within a major version.
jemalloc=${jemalloc%%.*}
echo "Installing RocksDB $rocksdb and jemalloc $jemalloc from conda-forge."
rm -rf "$FOLDER"
micromamba create --yes --quiet --prefix "$PREFIX" --override-channels --channel conda-forge \
    "rocksdb=$rocksdb=*_default" "libjemalloc=$jemalloc" patchelf >/dev/null ||
    die "micromamba could not install them, so they will be compiled"

# The linker gets copies whose soname is the path of the original. Every program then finds the libraries without an
# rpath, which cargo could pass to all crates only through RUSTFLAGS.
for library in librocksdb.so libjemalloc.so libstdc++.so; do
    "$PREFIX/bin/patchelf" --set-soname "$PREFIX/lib/$library" --output "$FOLDER/$library" "$PREFIX/lib/$library"
done

# Rust programs load the system's libgcc_s, which may be too old for this build.
cc -x c - -o "$FOLDER/probe" -L "$FOLDER" -Wl,--no-as-needed,--allow-shlib-undefined -lgcc_s -ljemalloc -lrocksdb \
    <<<'int main(void) {}'
"$FOLDER/probe" || die "they do not load on this system, so they will be compiled"
rocksdb_versions >"$FOLDER/versions"
