//! The warning of a price list that leaves unlisted models free.

use std::collections::{BTreeSet, HashMap};

use quorate_ledger::money::COST;
use quorate_proto::v1;

use crate::problem::excerpt;

/// Names the resources that get prices by label, and then have neither a price without labels nor a required one.
pub fn free_warning(planned: &[v1::PlannedPrice], present: &[v1::Price]) -> Option<String> {
    let is_cost = |into: &str| into.is_empty() || into == COST;
    // By scope, resource and whether it is a requirement: whether it is in effect.
    let mut fallbacks = HashMap::new();
    for it in present.iter().filter(|it| it.current && it.labels.is_empty() && is_cost(&it.into)) {
        let key = (it.scope.as_str(), it.resource.as_str(), it.required.is_some());
        fallbacks.insert(key, it.required.unwrap_or(it.amount.is_some()));
    }
    let mut labelled = BTreeSet::new();
    for it in planned.iter().filter(|it| is_cost(&it.into)) {
        let is = |word: &str| it.amount.eq_ignore_ascii_case(word);
        let (scope, resource) = (it.scope.trim_end_matches('/'), it.resource.as_str());
        if it.labels.is_empty() {
            let key = (scope, resource, is("required") || is("optional"));
            fallbacks.insert(key, !is("inherit") && !is("optional"));
        } else if !is("inherit") {
            labelled.insert((scope, resource));
        }
    }
    labelled.retain(|&(scope, resource)| {
        let path = scope.match_indices('/').map(|(end, _)| &scope[..end]).chain([scope, ""]);
        let mut keys = path.flat_map(|level| [(level, resource, false), (level, resource, true)]);
        !keys.any(|key| fallbacks.get(&key) == Some(&true))
    });
    let free: BTreeSet<_> = labelled.into_iter().map(|(_, resource)| excerpt(resource)).collect();
    let names = free.into_iter().collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "all prices of {names} have labels, so a request that matches none, such as one for an unlisted model, \
             is free; set a price without labels, or reject it with: quorate price require RESOURCE"
        )
    })
}
