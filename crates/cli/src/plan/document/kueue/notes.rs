//! The notes of an import, grouped so that they fit a screen.

use indexmap::{IndexMap, IndexSet};
use quorate_document::problem::{Problem, excerpt};

use super::object::Object;
use crate::plan::document::InFile as _;
use crate::plan::document::plan_files::note;

const MOST_NOTES: usize = 20;
const MOST_NAMED: usize = 3;

/// Remarks on the resulting quotas, each with the resources or quotas that it concerns.
#[derive(Default)]
pub(in crate::plan::document) struct Remarks(IndexMap<&'static str, IndexSet<String>>);

impl Remarks {
    pub(super) fn add(&mut self, remark: &'static str, subject: &str) {
        self.0.entry(remark).or_default().insert(excerpt(subject));
    }

    pub(in crate::plan::document) fn print(self) {
        self.0.iter().for_each(|(remark, subjects)| note(&format!("{}: {remark}", some_of(subjects))));
    }
}

/// Prints each note of the objects once, since defaults repeat in every queue. One amount stands for those of its field.
pub(in crate::plan::document) fn report(objects: &[Object]) {
    let mut groups = IndexMap::new();
    for object in objects {
        for problem @ Problem { field, text, .. } in &object.notes {
            let is_amount = ["Quota", "Limit", "weight"].iter().any(|end| field.ends_with(end));
            let key = (field, if is_amount && !text.starts_with("is ") { "" } else { text });
            let (.., names) = groups.entry(key).or_insert_with(|| (&object.file, problem, IndexSet::new()));
            names.insert(object.to_string());
        }
    }
    for (file, Problem { at, field, text }, names) in groups.values().take(MOST_NOTES) {
        let text = format!("{text} ({})", some_of(names));
        note(&Problem { at: *at, field: field.clone(), text }.in_file(file).to_string());
    }
    if groups.len() > MOST_NOTES {
        note(&format!("{} more notes are not shown", groups.len() - MOST_NOTES));
    }
}

fn some_of(names: &IndexSet<String>) -> String {
    let first = names.iter().take(MOST_NAMED).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(MOST_NAMED) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
