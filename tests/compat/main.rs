//! What the released commit 57ea054 stored and promised still holds. `client/` is a program written against it, and
//! `tests/cluster/upgrade.rs` runs its nodes beside ours.

mod data;
#[path = "../cluster/free_port.rs"]
mod free_port;
mod paths;
mod protos;

use std::path::Path;
use std::path::PathBuf;

fn released(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat/format-12").join(file)
}
