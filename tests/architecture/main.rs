//! The layering that the compiler cannot check: the purity of the ledger, and the direction of imports within a crate.
//! Between crates, their manifests decide.

mod layers;
mod ledger;

use std::fs;
use std::path::Path;

/// A folder, the text that its code must not contain, and why. A module is banned however its path begins.
const BANS: [(&str, &[&str], &str); 14] = [
    (LEDGER, &["HashMap", "HashSet"], "hash order differs from run to run"),
    (LEDGER, &["f32", "f64"], "amounts are exact"),
    (LEDGER, &["async ", "std::thread"], "rules do not wait"),
    (
        LEDGER,
        &[
            "core::",
            "std::time",
            "std::fs",
            "std::io",
            "std::net",
            "std::env",
            "std::process",
            "quorate_base",
        ],
        "rules see only the state, the command and log time",
    ),
    ("crates/engine/src/replica", &["::raft", "::projection", "::backup", "openraft"], "it is below them"),
    ("crates/engine/src/raft", &["::projection", "::backup"], "it is below them"),
    ("crates/engine/src/projection", &["::raft", "::replica", "::backup"], "it sees only a journal"),
    (
        "crates/server/src/api",
        &["crate::server", "quorate_engine", "quorate_store"],
        "it goes through the service",
    ),
    ("crates/server/src/service", &["::api", "::server", "tonic::", "axum"], "it knows no transport"),
    ("crates/server/src/service", &["::raft", "::replica"], "it goes through the node"),
    (
        "crates/server/src/notify",
        &["::api", "::server", "::service", "quorate_engine", "quorate_store"],
        "it knows only the node",
    ),
    (
        "crates/cli/src",
        &["quorate_node", "quorate_server", "::raft", "::replica"],
        "it is a client, or works offline",
    ),
    ("crates/kube/src/model", &["async ", "tokio::"], "it is plain data"),
    ("crates/kube/src/ledger", &["crate::api", "kube::"], "it knows nothing of the API server"),
];

const LEDGER: &str = "crates/ledger/src";

/// The beginnings of grouped imports, whose members are checked one by one.
const GROUPS: [&str; 3] = ["std::{", "crate::{", "quorate_engine::{"];

const EXCEPTIONS: [&str; 3] = ["quorate_base::planted", "quorate_base::reason", "tonic::Code"];

/// Everything that the rules may link to.
const LEDGER_DEPENDENCIES: [&str; 10] = [
    "ethnum",
    "jiff",
    "postcard",
    "quorate-base",
    "rust_decimal",
    "serde",
    "sha2",
    "smallvec",
    "smol_str",
    "thiserror",
];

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
    let is_banned = |line: &str| {
        let line = EXCEPTIONS.iter().fold(line.to_owned(), |line, allowed| line.replace(allowed, ""));
        let group =
            GROUPS.iter().find_map(|group| Some((group.trim_end_matches('{'), line.split_once(group)?.1)));
        let members = group
            .into_iter()
            .flat_map(|(prefix, names)| names.split(", ").map(move |name| format!("{prefix}{name}")));
        members.chain([line.clone()]).any(|path| banned.iter().any(|text| path.contains(text)))
    };
    let lines = code(&source).filter(|(_, line)| is_banned(line));
    lines.map(|(number, line)| format!("{}:{number}: {}", path.display(), line.trim())).collect()
}

#[test]
fn no_module_uses_what_its_layer_bans() {
    for (folder, banned, reason) in BANS {
        let found = violations(Path::new(folder), banned);
        assert!(found.is_empty(), "{reason}: {found:#?}");
    }
}

#[test]
fn a_ban_finds_code_and_spares_comments_and_tests() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, "use std::time::Instant;\nuse std::{fmt, time};\nuse std::fmt;\n").expect("written");
    assert_eq!(violations(file.path(), &["std::time"]).len(), 2);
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

#[test]
fn a_change_of_the_ledger_does_not_rebuild_the_kubernetes_controller() {
    let mut members = vec!["kube".to_owned()];
    while let Some(member) = members.pop() {
        assert_ne!(member, "ledger");
        let manifest = fs::read_to_string(format!("crates/{member}/Cargo.toml")).expect("the manifest");
        let manifest: toml::Table = manifest.parse().expect("TOML");
        let dependencies = manifest["dependencies"].as_table().expect("a table").keys();
        members.extend(dependencies.filter_map(|name| name.strip_prefix("quorate-")).map(str::to_owned));
    }
}
