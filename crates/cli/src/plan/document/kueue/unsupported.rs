//! Names the kinds and settings of Kueue that a plan cannot express.

use quorate_document::problem::{Problem, excerpt};
use quorate_document::tree::{Node, Value};

use super::object::{Object, QUEUE};
use crate::plan::document::manifest::entries;

const RECLAIM: &str = "preemption.reclaimWithinCohort";
const WITHIN_QUEUE: &str = "preemption.withinClusterQueue";
const NAMESPACES: &str = "a namespace chooses its scope with the annotation quorate.io/scope";
const FLAVORS: &str = "a request names the flavors that it accepts";

/// The values of a field that need no note, and what happens instead of the others.
fn setting(field: &str) -> (&'static [&'static str], &'static str) {
    match field {
        RECLAIM => {
            (&["Any"], "only preemptible holds borrow a guarantee, and it is reclaimed at any priority")
        }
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
