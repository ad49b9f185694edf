//! Checks that a RocksDB that `scripts/rocksdb.sh` has compiled is the one of `Cargo.lock`: a shell may have been told
//! of it before that was changed. Keeps the prebuilt shared library out of the release profile.

use std::error::Error;
use std::path::PathBuf;

const LOCK: &str = "../../Cargo.lock";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo:rerun-if-changed={LOCK}");
    let Some(folder) = std::env::var_os("ROCKSDB_LIB_DIR").map(PathBuf::from) else { return Ok(()) };
    // One that somebody else has made says nothing of itself.
    let Ok(versions) = std::fs::read_to_string(folder.join("versions")) else { return Ok(()) };
    if folder.ends_with("prebuilt") && std::env::var("PROFILE")? == "release" {
        return Err(
            "the prebuilt RocksDB is for the quick profile; run: source scripts/env.sh && set_up".into()
        );
    }
    let lock = std::fs::read_to_string(LOCK)?;
    if versions.split("--\n").all(|package| lock.contains(package)) {
        return Ok(());
    }
    let folder = folder.display();
    Err(format!("Cargo.lock names another RocksDB than {folder}; run: source scripts/env.sh && set_up")
        .into())
}
