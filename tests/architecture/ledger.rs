//! The layers within the ledger: a folder uses only those below it.

use std::fs;
use std::path::Path;

use super::layers::{names_after, sources, upward_imports, words};
use super::{LEDGER, violations};

/// From the bottom up.
const LAYERS: [&str; 16] = [
    "value",
    "tree",
    "hold",
    "outcome",
    "access",
    "money",
    "pool",
    "automation",
    "retry",
    "state",
    "command",
    "event",
    "decide",
    "evolve",
    "apply",
    "query",
];

fn blocks_of_state(code: &str) -> impl Iterator<Item = &str> {
    code.split("\nimpl State {").skip(1).map(|rest| rest.split("\n}").next().expect("a first part"))
}

/// Messages are data, although the state is below them.
fn may_use(user: usize, used: usize) -> bool {
    used <= user && !(matches!(LAYERS[user], "command" | "event") && LAYERS[used] == "state")
}

#[test]
fn the_top_of_the_crate_has_only_its_layers() {
    for entry in fs::read_dir(LEDGER).expect("the ledger") {
        let name = entry.expect("an entry").file_name();
        assert!(name == "lib.rs" || LAYERS.iter().any(|layer| name == *layer), "{name:?} is no layer");
    }
}

#[test]
fn a_folder_imports_only_from_those_below_it() {
    let upward = upward_imports(Path::new(LEDGER), "crate::", &LAYERS, may_use);
    assert!(upward.is_empty(), "{upward:#?}");
}

/// A method needs no import.
#[test]
fn a_folder_calls_no_method_that_a_higher_one_gives_the_state() {
    let layers = LAYERS.map(|folder| sources(&Path::new(LEDGER).join(folder)));
    let mut upward = Vec::new();
    for (layer, files) in layers.iter().enumerate() {
        let higher = layers[layer + 1..].iter().flatten().flat_map(|(_, code)| blocks_of_state(code));
        let methods: Vec<_> = higher.flat_map(|block| names_after(block, "fn ")).collect();
        for (path, code) in files {
            let own: String = blocks_of_state(code).map(|block| block.replace("self", "state")).collect();
            let dense: String = code.split_whitespace().chain(own.split_whitespace()).collect();
            let called = methods.iter().filter(|method| dense.contains(&format!("state.{method}(")));
            upward.extend(called.map(|method| format!("{path:?}: {method}")));
        }
    }
    assert!(upward.is_empty(), "{upward:#?}");
}

#[test]
fn rules_compare_no_version() {
    for folder in ["state", "decide", "evolve", "apply"] {
        let found = violations(&Path::new(LEDGER).join(folder), &["version() <", "version() >"]);
        assert!(found.is_empty(), "use a named rule: {found:#?}");
    }
}

/// The lots of cluster version 14 outlive an upgrade, so these serve every version.
const OF_STORED_LOTS: [&str; 6] =
    ["live_claims", "lots_at", "old_lots", "reversal", "set_lots", "still_counts"];

/// They declare a legacy or hold its data, and run none of it.
const DECLARATIONS: [&str; 3] =
    ["use self::legacy::{OldClaim, OldLot, Paid, UNITS}", "legacy: legacy::Indexes", "self.legacy) = "];

#[test]
fn a_legacy_is_entered_only_after_the_test_of_a_named_rule() {
    let (old, new): (Vec<_>, Vec<_>) =
        sources(Path::new(LEDGER)).into_iter().partition(|(path, _)| path.iter().any(|it| it == "legacy"));
    let old: String = old.into_iter().map(|(_, code)| code).collect();
    // A method that a legacy gives to one of today's types needs no path.
    let own_types: Vec<_> = names_after(&old, "struct ").collect();
    let blocks = old.split("\nimpl ").skip(1).flat_map(|rest| rest.split("\n}").next());
    let blocks = blocks.filter(|block| words(block).next().is_some_and(|name| !own_types.contains(&name)));
    let methods = blocks.flat_map(|block| names_after(block, ") fn ").chain(names_after(block, "pub fn ")));
    let calls = methods
        .filter(|it| !OF_STORED_LOTS.contains(it))
        .flat_map(|it| [format!(".{it}("), format!("::{it} "), format!("::{it}("), format!("::{it})")]);
    let entrances: Vec<_> = calls.chain(["legacy::", ".legacy", "legacy as "].map(String::from)).collect();
    let mut unguarded = Vec::new();
    for (path, code) in new {
        let code = DECLARATIONS.iter().fold(code, |code, it| code.replace(it, ""));
        for function in code.split("fn ").flat_map(|rest| rest.split("\n}")) {
            let before_rule = function.split(".has(rules::").next().expect("a first part");
            let found = entrances.iter().filter(|it| before_rule.contains(*it));
            unguarded.extend(found.map(|it| format!("{path:?}: {it} in {:?}", words(function).next())));
        }
    }
    assert!(unguarded.is_empty(), "{unguarded:#?}");
}
