//! The folders of the service, the command line and `quorate kube`: each uses only those below it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::code;

const MAX_ENTRIES: usize = 20;

/// A folder, its module's path, and its layers from the bottom up.
const LAYERED: [(&str, &str, &[&str]); 4] = [
    (
        "crates/server/src/service",
        "crate::service::",
        &["metrics", "call", "access", "read", "write", "admin", "hosts", "advice"],
    ),
    ("crates/cli/src", "crate::", &["render", "args", "call", "plan", "verbs", "program"]),
    (
        "crates/cli/src/verbs",
        "crate::verbs::",
        &["capacity", "meter", "observe", "define", "integrate", "operate", "shell"],
    ),
    (
        "crates/kube/src",
        "crate::",
        &["common", "model", "api", "ledger", "accounting", "queue", "controller", "admission", "program"],
    ),
];

#[test]
fn each_part_is_in_a_layer_of_few_entries() {
    for (folder, _, layers) in LAYERED {
        for entry in fs::read_dir(folder).expect("a folder") {
            let path = entry.expect("an entry").path();
            if !["lib.rs", "mod.rs", "operation.rs"].iter().any(|root| path.ends_with(root)) {
                assert!(layers.iter().any(|layer| path.ends_with(layer)), "{path:?} is no layer");
                check_entries(&path);
            }
        }
    }
}

fn check_entries(folder: &Path) {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let entries = Vec::from_iter(entries);
    assert!(entries.len() <= MAX_ENTRIES, "split {folder:?}");
    entries.iter().filter(|path| path.is_dir()).for_each(|path| check_entries(path));
}

#[test]
fn a_layer_imports_only_from_those_below_it() {
    for (folder, module, layers) in LAYERED {
        let upward = upward_imports(Path::new(folder), module, layers, |user, used| used <= user);
        assert!(upward.is_empty(), "{upward:#?}");
    }
}

/// A name that the folder's root imports belongs to the layer that it comes from.
pub fn upward_imports(
    folder: &Path,
    module: &str,
    layers: &[&str],
    may_use: fn(usize, usize) -> bool,
) -> Vec<String> {
    let root = ["lib.rs", "mod.rs"].iter().map(|name| folder.join(name)).find(|path| path.exists());
    let root = sources(&root.expect("a root")).remove(0).1.replace("use self::", "use ");
    let mut layer_of = BTreeMap::new();
    for (layer, name) in layers.iter().enumerate() {
        let prefix = format!("use {name}::");
        let imports = root.split(&prefix).skip(1).flat_map(|rest| rest.split(';').next());
        layer_of.extend(imports.flat_map(words).map(|name| (name, layer)));
    }
    layer_of.extend(layers.iter().copied().zip(0..));
    let mut upward = Vec::new();
    for (layer, name) in layers.iter().enumerate() {
        let folder = folder.join(name);
        for (path, code) in sources(&folder) {
            let depth = path.iter().count() - folder.iter().count() + usize::from(!path.ends_with("mod.rs"));
            let hiding = ["super::".repeat(depth), format!("{module}*")];
            assert!(!hiding.iter().any(|it| code.contains(it)), "{path:?} hides its imports");
            let is_upward = |name: &&str| layer_of.get(name).is_some_and(|used| !may_use(layer, *used));
            upward.extend(names_after(&code, module).filter(is_upward).map(|it| format!("{path:?}: {it}")));
        }
    }
    upward
}

/// The files of a folder, each with its code.
pub fn sources(path: &Path) -> Vec<(PathBuf, String)> {
    if path.ends_with("tests.rs") {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("a folder");
        return entries.flat_map(|entry| sources(&entry.expect("an entry").path())).collect();
    }
    let source = fs::read_to_string(path).expect("a source file");
    vec![(path.to_owned(), code(&source).flat_map(|(_, line)| [line, "\n"]).collect())]
}

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}

/// The name after each prefix, or all names of the group there.
pub fn names_after<'a>(text: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(prefix).skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => words(group.split(';').next().expect("a first part")).take(usize::MAX),
        None => words(rest).take(1),
    })
}
