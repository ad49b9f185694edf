#!/usr/bin/env bash
# Runs a harness of tests/fuzz under cargo-fuzz, which is coverage-guided. Needs a nightly toolchain and cargo-fuzz.
#
#   scripts/fuzz.sh run HARNESS [LIBFUZZER_OPTION]...   until it finds something, or Ctrl-C
#   scripts/fuzz.sh cmin HARNESS                        minimises the corpus
#   scripts/fuzz.sh check HARNESS                       only type-checks the target; stable Rust will do
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"
cd "$QUORATE_ROOT"

if [[ ! ${1:-} =~ ^(run|cmin|check)$ || -z ${2:-} ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' scripts/fuzz.sh >&2
    exit 2
fi
verb=$1 harness=$2
shift 2
corpus=$QUORATE_ROOT/tests/fuzz/corpus/$harness
[[ -d $corpus ]] || die "there is no harness $harness; there are: $(cd tests/fuzz/corpus && echo *)"

# Generated, because a second package with binaries in the repository would break `cargo install --git URL`.
package=$CARGO_TARGET_DIR/libfuzzer
mkdir -p "$package"
cp Cargo.lock "$package/"

# libFuzzer takes a file per input, and adds its own to the folder.
inputs=$package/corpus/$harness
if [[ ! -d $inputs ]]; then
    mkdir -p "$inputs"
    cp "$corpus"/* "$inputs/"
    rm "$inputs/generated.hex"
    number=0
    while read -r escaped; do
        number=$((number + 1))
        printf '%b' "$escaped" >"$inputs/$number"
    done < <(sed 's/../\\x&/g' "$corpus/generated.hex")
fi

cat >"$package/Cargo.toml" <<END
[package]
name = "quorate-fuzz"
edition = "2024"

[package.metadata]
cargo-fuzz = true

[workspace]

[[bin]]
name = "$harness"
path = "target.rs"

[dependencies]
bytes = "1"
ethnum = "1"
libfuzzer-sys = "0.4"
prost = "0.14"
quorate = { path = "$QUORATE_ROOT" }
quorate-ledger = { path = "$QUORATE_ROOT/crates/ledger" }
rust_decimal = { version = "1", default-features = false, features = ["std"] }
serde = "1"
serde_json = "1"
tonic = { version = "0.14", default-features = false, features = ["codegen"] }

[profile.release]
overflow-checks = true
END
cat >"$package/target.rs" <<END
#![no_main]
#![allow(dead_code)]

#[path = "$QUORATE_ROOT/tests/fuzz/harness/mod.rs"]
mod harness;

libfuzzer_sys::fuzz_target!(|data: &[u8]| harness::$harness::run(data));
END

set_up
if [[ $verb == check ]]; then exec cargo check --manifest-path "$package/Cargo.toml"; fi
cargo +nightly fuzz --version >/dev/null 2>&1 ||
    die "cargo-fuzz is missing; run: rustup toolchain install nightly && cargo install cargo-fuzz"
exec cargo +nightly fuzz "$verb" --fuzz-dir "$package" "$harness" "$inputs" -- "$@"
