//! The quota scopes that an object is in.
//!
//! They are markers among its amounts, such as `@PriorityClass/high`. So entering a scope is growth, and a scoped
//! resource that is registered later can be counted from the cache.

use quorate_base::values::kubernetes::quantity;
use quorate_base::values::kubernetes::selector::{
    BEST_EFFORT, CROSS_NAMESPACE, PRIORITY_CLASS, Requirement, TERMINATING, VOLUME_CLASS,
};
use rust_decimal::Decimal;

use super::Amounts;
use crate::model::kind::Kind;
use crate::model::object::{Object, Spec, Texts};

pub(crate) const MARK: char = '@';
const NODE: &str = "@Node/";

pub(crate) fn markers(kind: &Kind, object: &Object) -> Amounts {
    let scopes = match kind {
        Kind::Pod => of_pod(object),
        Kind::Claim => of_claim(object),
        _ => Vec::new(),
    };
    scopes.into_iter().map(|scope| (format!("{MARK}{scope}"), Decimal::ONE)).collect()
}

/// The markers of a node selector, which decides the GPU type.
pub(crate) fn of_selector(selector: &Texts) -> Amounts {
    selector.iter().map(|(label, value)| (format!("{NODE}{label}={value}"), Decimal::ONE)).collect()
}

pub(crate) fn selected_label(marker: &str) -> Option<&str> {
    Some(marker.strip_prefix(NODE)?.split_once('=')?.0)
}

/// Whether the object with this usage meets a requirement. Of several classes, one has to.
pub(crate) fn meets(usage: &Amounts, requirement: &Requirement) -> bool {
    let Requirement { scope, is_negated, classes } = requirement;
    let mut own = usage.keys().filter_map(|name| name.strip_prefix(MARK)?.strip_prefix(*scope)).peekable();
    if own.peek().is_none() {
        return *is_negated;
    }
    own.any(|class| (classes.is_empty() || classes.contains(class.trim_start_matches('/'))) != *is_negated)
}

fn of_pod(pod: &Object) -> Vec<String> {
    let class = &pod.spec.priority_class_name;
    let scopes = [
        is_best_effort(pod).then(|| BEST_EFFORT.to_owned()),
        pod.spec.active_deadline_seconds.map(|_| TERMINATING.to_owned()),
        crosses_namespaces(&pod.spec).then(|| CROSS_NAMESPACE.to_owned()),
        (!class.is_empty()).then(|| format!("{PRIORITY_CLASS}/{class}")),
    ];
    scopes.into_iter().flatten().collect()
}

fn is_best_effort(pod: &Object) -> bool {
    if !pod.status.qos_class.is_empty() {
        return pod.status.qos_class == BEST_EFFORT;
    }
    // A template has no status.
    let all = pod.spec.all_containers().map(|container| &container.resources).chain([&pod.spec.resources]);
    all.flat_map(|resources| resources.requests.iter().chain(&resources.limits))
        .filter(|(name, _)| ["cpu", "memory"].contains(&name.as_str()))
        .all(|(_, text)| quantity(text) == Some(Decimal::ZERO))
}

fn crosses_namespaces(spec: &Spec) -> bool {
    [&spec.affinity.pod_affinity, &spec.affinity.pod_anti_affinity].into_iter().any(|affinity| {
        let preferred = affinity.preferred.iter().map(|weighted| &weighted.pod_affinity_term);
        let mut terms = affinity.required.iter().chain(preferred);
        terms.any(|term| !term.namespaces.is_empty() || term.namespace_selector.is_some())
    })
}

fn of_claim(Object { spec, status, .. }: &Object) -> Vec<String> {
    let classes = [
        &spec.volume_attributes_class_name,
        &status.current_volume_attributes_class_name,
        &status.modify_volume_status.target_volume_attributes_class_name,
    ];
    let named = classes.into_iter().filter(|class| !class.is_empty());
    let scopes: Vec<_> = named.map(|class| format!("{VOLUME_CLASS}/{class}")).collect();
    // A claim can lose its class, which has to show as growth too.
    if scopes.is_empty() { vec![format!("Not{VOLUME_CLASS}")] } else { scopes }
}
