//! Names the kinds and settings of Kueue that a plan cannot express.

use indexmap::{IndexMap, IndexSet};
use quorate_document::problem::{Problem, excerpt};
use quorate_document::tree::{Node, Value};

use super::object::{Object, QUEUE};
use crate::plan::document::InFile as _;
use crate::plan::document::manifest::entries;
use crate::plan::document::plan_files::note;

const MOST_NOTES: usize = 20;
const MOST_NAMED: usize = 3;

const RECLAIM: &str = "preemption.reclaimWithinCohort";
const WITHIN_QUEUE: &str = "preemption.withinClusterQueue";
const NAMESPACES: &str = "a namespace chooses its scope with the annotation quorate.io/scope";
const FLAVORS: &str = "a request names the flavors that it accepts";

/// The values of a field that need no note, and what happens instead of the others.
fn setting(field: &str) -> (&'static [&'static str], &'static str) {
    match field {
        RECLAIM => (&["Any"], "a guarantee is reclaimed from preemptible holds of any priority"),
        WITHIN_QUEUE => (&["LowerPriority"], "preemptible holds yield to higher priorities of their scope"),
        "preemption.borrowWithinCohort.policy" => (&["Never"], "priorities count only within a scope"),
        "queueingStrategy" => (&["BestEffortFIFO"], "smaller requests may backfill"),
        "stopPolicy" => (&["None"], "the scope admits requests unless you lock its quotas"),
        "flavorFungibility.whenCanBorrow" => (&["Borrow", "MayStopSearch"], FLAVORS),
        "flavorFungibility.whenCanPreempt" => (&["TryNextFlavor"], FLAVORS),
        "admissionScope.admissionMode" => (&["NoAdmissionFairSharing"], "only scopes have a fair share"),
        "namespaceSelector" => (&[], NAMESPACES),
        _ => (&[], "Quorate has no such setting"),
    }
}

pub(super) fn kind(kind: &str) -> String {
    let reason = match kind {
        "LocalQueue" => NAMESPACES,
        "ResourceFlavor" => "Quorate does not choose nodes",
        "WorkloadPriorityClass" => "a Job sets its priority with the annotation quorate.io/priority",
        _ => "of Kueue's kinds, only ClusterQueue and Cohort are read",
    };
    format!("skipped: {reason}")
}

/// Notes the fields of a spec other than those that were `read`.
pub(super) fn note_settings(object: &mut Object, spec: &Node, read: &[&str]) -> Result<(), Problem> {
    for (key, value) in entries(spec)?.iter().filter(|(key, _)| !read.contains(&&*key.name)) {
        note_field(object, &key.name, value);
    }
    if object.kind != QUEUE {
        return Ok(());
    }
    // Kueue's defaults that differ from the ledger's rules.
    for (field, default) in [(RECLAIM, "Never"), (WITHIN_QUEUE, "Never"), ("namespaceSelector", "null")] {
        if field.split('.').try_fold(spec, |node, key| node.get(key)).is_none() {
            note_field(object, field, &Node::from_text(spec.at, default));
        }
    }
    if !object.has_quotas() {
        object.notes.push(spec.at.problem("is empty, so the limits are 0").under("spec.resourceGroups"));
    }
    Ok(())
}

fn note_field(object: &mut Object, field: &str, node: &Node) {
    let (accepted, instead) = setting(field);
    match &node.value {
        _ if field == RECLAIM && object.parent.is_none() => {}
        Value::Null => {}
        Value::List(items) if items.is_empty() => {}
        Value::Text(text) if accepted.contains(&&**text) => {}
        Value::Mapping(fields) if fields.is_empty() || field != "namespaceSelector" => {
            for (key, value) in fields.iter() {
                note_field(object, &format!("{field}.{}", key.name), value);
            }
        }
        _ => {
            let value = node.text().map(|text| format!("{} ", excerpt(text))).unwrap_or_default();
            let problem = node.at.problem(format!("{value}is not imported: {instead}"));
            object.notes.push(problem.under(field).under("spec"));
        }
    }
}

/// Prints one note for each field, since defaults repeat in every queue.
pub(in crate::plan::document) fn report<'a>(notes: impl Iterator<Item = (&'a Object, &'a Problem)>) {
    let mut groups = IndexMap::<_, Vec<_>>::new();
    for (object, problem) in notes {
        let subject = if problem.field.is_empty() { &problem.text } else { &problem.field };
        groups.entry(subject).or_default().push((object, problem));
    }
    for group in groups.values().take(MOST_NOTES) {
        let (first, Problem { at, field, text }) = group[0];
        let (alike, others): (Vec<_>, Vec<_>) = group.iter().partition(|(_, it)| it.text == *text);
        let names: IndexSet<_> =
            alike.into_iter().map(|(object, _): &(&Object, _)| object.to_string()).collect();
        let more =
            if others.is_empty() { String::new() } else { format!("; other values: {}", others.len()) };
        let text = format!("{text} ({}{more})", some_of(&Vec::from_iter(names)));
        note(&Problem { at: *at, field: field.clone(), text }.in_file(&first.file).to_string());
    }
    if groups.len() > MOST_NOTES {
        note(&format!("{} more notes are not shown", groups.len() - MOST_NOTES));
    }
}

pub(super) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(MOST_NAMED) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
