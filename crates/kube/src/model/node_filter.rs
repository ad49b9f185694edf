//! The nodes that a pod accepts, as selectors for the API server: all nodes are too many to read.

use serde_json::Value;

use super::gpu_types::GpuTypes;
use super::object::Object;

/// Each term costs requests, and a tenant writes them. A pod beyond these bounds is taken to accept any node.
const MAX_TERMS: usize = 8;
const MAX_TERM_BYTES: usize = 4_096;

/// The requirements of a label selector and of a field selector.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    pub labels: Vec<String>,
    pub fields: Vec<String>,
}

/// A node has to match one of the terms.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeFilter(pub Vec<Term>);

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn requirement(stated: &Value, is_field: bool) -> Option<String> {
    let key = stated["key"].as_str()?;
    let values = items(&stated["values"]).filter_map(Value::as_str).collect::<Vec<_>>().join(",");
    Some(match stated["operator"].as_str()? {
        // A field has exactly one value.
        "In" if is_field => format!("{key}={values}"),
        "NotIn" if is_field => format!("{key}!={values}"),
        "In" => format!("{key} in ({values})"),
        "NotIn" => format!("{key} notin ({values})"),
        "Exists" => key.to_owned(),
        "DoesNotExist" => format!("!{key}"),
        "Gt" => format!("{key}>{values}"),
        "Lt" => format!("{key}<{values}"),
        _ => return None,
    })
}

impl NodeFilter {
    pub(crate) fn of(gpu_types: &GpuTypes, pod: &Object) -> Self {
        let (spec, mut common) = (&pod.spec, Term::default());
        // The template of a Job may still have the type of an earlier grant.
        let own = spec.node_selector.iter().filter(|(key, _)| gpu_types.keys().all(|it| it != *key));
        common.labels.extend(own.map(|(key, value)| format!("{key}={value}")));
        common
            .fields
            .extend((!spec.node_name.is_empty()).then(|| format!("metadata.name={}", spec.node_name)));
        let required = &spec.affinity.node_affinity["requiredDuringSchedulingIgnoredDuringExecution"];
        let mut terms = Vec::new();
        for stated in items(&required["nodeSelectorTerms"]) {
            let mut term = common.clone();
            term.labels.extend(items(&stated["matchExpressions"]).filter_map(|it| requirement(it, false)));
            term.fields.extend(items(&stated["matchFields"]).filter_map(|it| requirement(it, true)));
            // An empty term matches no node.
            terms.extend((term != common).then_some(term));
        }
        if terms.is_empty() {
            terms.push(common);
        }
        let bytes = |term: &Term| term.labels.iter().chain(&term.fields).map(String::len).sum::<usize>();
        let is_bounded = terms.len() <= MAX_TERMS && terms.iter().all(|term| bytes(term) <= MAX_TERM_BYTES);
        Self(if is_bounded { terms } else { vec![Term::default()] })
    }
}
