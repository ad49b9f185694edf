//! The layering that the compiler cannot check: the purity of the ledger, and the direction of imports within a crate.
//! Between crates, their manifests decide.

use std::fs;
use std::path::Path;

/// A folder under `crates/`, the text that its code must not contain, and why.
const BANS: [(&str, &[&str], &str); 11] = [
    ("ledger/src", &["HashMap", "HashSet"], "hash order differs from run to run"),
    ("ledger/src", &["f32", "f64"], "amounts are exact"),
    ("ledger/src", &["async ", "std::thread"], "rules do not wait"),
    (
        "ledger/src",
        &["std::time", "std::fs", "std::io", "std::net", "std::env", "std::process", "std::{"],
        "rules see only the state, the command and log time",
    ),
    (
        "ledger/src",
        &["quorate_base::clock", "quorate_base::rng", "quorate_base::net", "quorate_base::{"],
        "rules see only the state, the command and log time",
    ),
    (
        "engine/src/replica",
        &["crate::raft", "crate::projection", "crate::backup", "openraft"],
        "it is below them",
    ),
    ("engine/src/raft", &["crate::projection", "crate::backup"], "it is below them"),
    ("engine/src/projection", &["crate::raft", "crate::replica", "crate::backup"], "it sees only a journal"),
    ("server/src/api", &["crate::server", "quorate_engine", "quorate_store"], "it goes through the service"),
    (
        "server/src/service",
        &["crate::api", "crate::server", "tonic::{", "tonic::Status", "tonic::Request", "axum"],
        "it knows no transport",
    ),
    ("server/src/notify", &["crate::api", "crate::server", "crate::service"], "it is below them"),
];

/// Everything that the rules may link to.
const LEDGER_DEPENDENCIES: [&str; 8] =
    ["ethnum", "jiff", "quorate-base", "rust_decimal", "sha2", "smallvec", "smol_str", "thiserror"];

/// The numbered lines of a source file before its tests, without comments.
fn code(source: &str) -> impl Iterator<Item = (usize, &str)> {
    let before_tests = source.split("#[cfg(test)]\nmod tests {").next().expect("a first part");
    (1..).zip(before_tests.lines().map(|line| line.split("//").next().expect("a first part")))
}

fn violations(path: &Path, banned: &[&str]) -> Vec<String> {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("a folder").map(|entry| entry.expect("an entry").path());
        return entries.flat_map(|path| violations(&path, banned)).collect();
    }
    let source = fs::read_to_string(path).expect("a source file");
    let lines = code(&source).filter(|(_, line)| banned.iter().any(|text| line.contains(text)));
    lines.map(|(number, line)| format!("{}:{number}: {}", path.display(), line.trim())).collect()
}

#[test]
fn no_module_uses_what_its_layer_bans() {
    for (folder, banned, reason) in BANS {
        let found = violations(&Path::new("crates").join(folder), banned);
        assert!(found.is_empty(), "{reason}: {found:#?}");
    }
}

#[test]
fn a_ban_finds_code_and_spares_comments_and_tests() {
    assert!(!violations(Path::new("crates/ledger/src"), &["BTreeMap"]).is_empty());
    let source = "use a; // b\n#[cfg(test)]\nmod tests {\n    use c;\n}\n";
    assert_eq!(Vec::from_iter(code(source)), [(1, "use a; ")]);
}

#[test]
fn the_ledger_links_to_nothing_that_waits_or_encodes() {
    let manifest = fs::read_to_string("crates/ledger/Cargo.toml").expect("the manifest");
    let manifest: toml::Table = manifest.parse().expect("TOML");
    let dependencies = manifest["dependencies"].as_table().expect("a table");
    assert_eq!(Vec::from_iter(dependencies.keys()), LEDGER_DEPENDENCIES);
}
