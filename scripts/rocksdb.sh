#!/usr/bin/env bash
# Compiles RocksDB, which cargo then takes from where scripts/env.sh looks for it. Says nothing when it is
# there already. With --quick it first tries the prebuilt library of scripts/rocksdb-prebuilt.sh.
#
# cargo would compile it by itself, one file after the other, and read the same headers more than 300 times.
# Here some twenty files at a time are one, as in RocksDB's own `unity` build: a quarter of the time.
# On anything but Linux this does nothing, and cargo compiles it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

[[ -n $QUORATE_ROCKSDB && ! -f $QUORATE_ROCKSDB/librocksdb.a ]] || exit 0
[[ ${1:-} != --quick || ! -f $QUORATE_ROCKSDB/prebuilt/versions ]] || exit 0

mkdir -p "$QUORATE_ROCKSDB"
exec {lock}>"$QUORATE_ROCKSDB/lock"
flock "$lock"
# Another script may have made it meanwhile.
[[ ! -f $QUORATE_ROCKSDB/librocksdb.a ]] || exit 0

if [[ ${1:-} == --quick ]] && "$QUORATE_ROOT/scripts/rocksdb-prebuilt.sh"; then exit; fi

# Where cargo has the sources of a package.
sources_of() { # PACKAGE
    local manifest
    manifest=$(grep -oE "\"manifest_path\":\"[^\"]*/$1-[0-9][^\"/]*/Cargo.toml\"" <<<"$packages" | head -n 1)
    [[ -n $manifest ]] || die "cargo does not say where the sources of $1 are"
    manifest=${manifest#*:\"}
    echo "${manifest%/Cargo.toml\"}"
}

host=$(rustc -vV | sed -n 's/^host: //p')
packages=$(cd "$QUORATE_ROOT" && cargo metadata --locked --quiet --format-version 1 --filter-platform "$host")
crate=$(sources_of librocksdb-sys)
lz4=$(sources_of lz4-sys)/liblz4/lib
zstd=$(sources_of zstd-sys)/zstd/lib

work=$QUORATE_ROCKSDB/work
rm -rf "$work"
mkdir "$work"
trap 'rm -rf "$work"' EXIT

# Each takes 1.5 GB of memory.
most=$(awk '/^MemAvailable/ { print $2 }' /proc/meminfo)
allowed=$(cat /sys/fs/cgroup/memory.max 2>/dev/null || echo max)
if [[ $allowed != max ]] && ((allowed / 1024 < most)); then most=$((allowed / 1024)); fi
jobs=$((most / 1500000))
if ((jobs > $(nproc))); then jobs=$(nproc); fi
if ((jobs < 1)); then jobs=1; fi

# What follows is what it is made of: whoever changes it has it compiled anew. As the crate's build script has it.
flags=(-O3 -fPIC -ffunction-sections -fdata-sections -std=c++20 -w -include cstdint
    -I"$crate/rocksdb/include" -I"$crate/rocksdb" -I"$crate" -I"$lz4" -I"$zstd"
    -DNDEBUG=1 -DLZ4=1 -DZSTD=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
    -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
    -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT)
read -ra compiler <<<"${CXX:-c++}"
read -ra more_flags <<<"${CXXFLAGS:-}"

# The crate has its own of the one that is left out.
grep -v '^util/build_version.cc' "$crate/rocksdb_lib_sources.txt" | sed '/./!d; s|.*|#include "&"|' |
    split --lines 22 --additional-suffix .cc - "$work/part-"
echo '#include "build_version.cc"' >"$work/version.cc"

echo "Compiling RocksDB, once: 4 to 10 minutes on two processors."
# The first that fails ends all.
printf '%s\0' "$work"/*.cc |
    xargs -0 -P "$jobs" -I {} sh -c '"$@" || exit 255' sh \
        "${compiler[@]}" "${flags[@]}" ${more_flags[@]+"${more_flags[@]}"} -c {} -o {}.o ||
    die "RocksDB cannot be compiled; the compiler says why above"
ar crs "$work/librocksdb.a" "$work"/*.o
rocksdb_versions >"$QUORATE_ROCKSDB/versions"
sync "$work/librocksdb.a" "$QUORATE_ROCKSDB/versions"
mv "$work/librocksdb.a" "$QUORATE_ROCKSDB/"
