# shellcheck shell=bash
# Sourced by the other scripts: where things are. Sets
#
#   QUORATE_ROOT       the repository
#   CARGO_TARGET_DIR   where the build goes, outside the repository, so that a fresh checkout
#                      finds RocksDB compiled; choose with QUORATE_TARGET_DIR
#   QUORATE_BIN        the program; by default that of the quick profile
#   QUORATE_TOOLS      the directory in which scripts/tools.sh leaves the programs that tests run
#   QUORATE_ROCKSDB    where scripts/rocksdb.sh leaves RocksDB, which cargo is then told; empty where cargo
#                      compiles it by itself
#
# and the functions
#
#   set_up                   what the build needs is there afterwards
#   set_up_quick             likewise, for the quick profile alone: RocksDB and jemalloc may be prebuilt
#   build_quick              builds debug/quorate in the target directory; build_release, release/quorate
#   die MESSAGE…             says what is wrong and exits with 1
#   show_help                prints the comment at the top of the script
#   config_of NODE           the configuration of a node of the local cluster, from QUORATE_ROOT
#   listen_of NODE SECTION   the address that it listens on: for `client`, `peer` or `http`

die() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit 1
}

show_help() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "$0"; }

config_of() { echo "deploy/local/node$1.toml"; }

listen_of() {
    sed -n "/^\[$2\]/,/^\[/ s/^listen *= *\"\(.*\)\".*/\1/p" "$QUORATE_ROOT/$(config_of "$1")"
}

QUORATE_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

# Exported flags replace those of .cargo/config.toml, which the simulation needs.
if [[ -n ${CARGO_ENCODED_RUSTFLAGS+set} && $CARGO_ENCODED_RUSTFLAGS != *tokio_unstable* ]]; then
    export CARGO_ENCODED_RUSTFLAGS=${CARGO_ENCODED_RUSTFLAGS:+$CARGO_ENCODED_RUSTFLAGS$'\x1f'}--cfg$'\x1f'tokio_unstable
fi
if [[ -n ${RUSTFLAGS+set} && $RUSTFLAGS != *tokio_unstable* ]]; then
    export RUSTFLAGS="$RUSTFLAGS --cfg tokio_unstable"
fi

if [[ -z ${CARGO_TARGET_DIR:-} ]]; then
    CARGO_TARGET_DIR=${QUORATE_TARGET_DIR:-${XDG_CACHE_HOME:-${HOME:-/nonexistent}/.cache}/quorate/target}
    if ! mkdir -p "$CARGO_TARGET_DIR" 2>/dev/null || [[ ! -w $CARGO_TARGET_DIR ]]; then
        CARGO_TARGET_DIR=$QUORATE_ROOT/target
    fi
fi
# The scripts change the directory, so a relative one has to be pinned first.
[[ $CARGO_TARGET_DIR == /* ]] || CARGO_TARGET_DIR=$PWD/$CARGO_TARGET_DIR
export CARGO_TARGET_DIR
export QUORATE_TOOLS=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}/tools/bin

# The native libraries of its folder, as Cargo.lock names them.
rocksdb_versions() { grep -A 1 -E '^name = "(librocksdb|lz4|tikv-jemalloc|zstd)-sys"' "$QUORATE_ROOT/Cargo.lock"; }

# What it is made of is in the name of the folder, so that it is compiled when that changes, and only then.
# One that was named with ROCKSDB_LIB_DIR is taken as it is.
use_rocksdb() { # [--quick]
    QUORATE_ROCKSDB=""
    [[ $(uname -s) == Linux ]] || return 0
    [[ -z ${ROCKSDB_LIB_DIR:-} || $ROCKSDB_LIB_DIR =~ /rocksdb/[0-9a-f]{16}(/prebuilt)?$ ]] || return 0
    local made_of
    made_of=$({
        uname -m
        rocksdb_versions
        sed -n '/^flags=(/,$p' "$QUORATE_ROOT/scripts/rocksdb.sh"
    } | sha256sum)
    QUORATE_ROCKSDB=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}/rocksdb/${made_of:0:16}
    unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
    [[ ${JEMALLOC_OVERRIDE:-} != */prebuilt/libjemalloc.so ]] || unset JEMALLOC_OVERRIDE
    if [[ ${1:-} == --quick && -f $QUORATE_ROCKSDB/prebuilt/versions ]]; then
        export ROCKSDB_LIB_DIR=$QUORATE_ROCKSDB/prebuilt
        export JEMALLOC_OVERRIDE=${JEMALLOC_OVERRIDE:-$ROCKSDB_LIB_DIR/libjemalloc.so}
    elif [[ -f $QUORATE_ROCKSDB/librocksdb.a ]]; then
        export ROCKSDB_LIB_DIR=$QUORATE_ROCKSDB ROCKSDB_STATIC=1
    fi
}
use_rocksdb

set_up() { "$QUORATE_ROOT/scripts/setup.sh" && use_rocksdb; }
set_up_quick() {
    export RUSTC_WRAPPER=${RUSTC_WRAPPER-$QUORATE_ROOT/scripts/rustc-quick.sh}
    "$QUORATE_ROOT/scripts/setup.sh" --quick && use_rocksdb --quick
}

# Naming a test, here a small one, makes cargo resolve the features as for `cargo test --workspace`, which then
# compiles nothing again.
build_quick() { set_up_quick && cargo build --locked --workspace --bin quorate --test architecture "$@"; }
build_release() { set_up && cargo build --locked --release --bin quorate "$@"; }

# Builds QUORATE_BIN if it is one of those two, so that it is of this checkout. Another is taken as it is.
build_program() {
    case $QUORATE_BIN in
    "$CARGO_TARGET_DIR/debug/quorate")
        [[ -x $QUORATE_BIN ]] || echo "Building the quick program; the first time takes 10 to 20 minutes on two cores."
        build_quick "$@"
        ;;
    "$CARGO_TARGET_DIR/release/quorate")
        [[ -x $QUORATE_BIN ]] || echo "Building the tuned program; the first time takes half an hour or more on two cores."
        build_release "$@"
        ;;
    esac
}

# A toolchain that was just installed is not on the PATH of the shell it was installed from.
if ! command -v cargo >/dev/null && [[ -x ${CARGO_HOME:-${HOME:-}/.cargo}/bin/cargo ]]; then
    PATH=${CARGO_HOME:-$HOME/.cargo}/bin:$PATH
    export PATH
fi

QUORATE_BIN=${QUORATE_BIN:-$CARGO_TARGET_DIR/debug/quorate}
[[ $QUORATE_BIN == /* ]] || QUORATE_BIN=$PWD/$QUORATE_BIN
export QUORATE_ROOT QUORATE_BIN
