//! Lower bounds on the requests in a subtree, by which a pass skips the waiters that it cannot help.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use super::{Waiter, count};
use crate::{ResourceId, Tree};

/// A subtree with more combinations of resources has no bound.
const MAX_KINDS: usize = 16;

/// The default bounds nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Need {
    pub(crate) is_firm: bool,
    /// The time for which a firm request is planned, unless its quotas shorten that.
    pub(crate) span_ms: u64,
    /// Of capacities, sorted.
    pub(crate) units: SmallVec<(ResourceId, i128), 3>,
}

impl Need {
    /// One for each alternative.
    pub(super) fn of(tree: &Tree, waiter: &Waiter) -> Vec<Self> {
        waiter
            .choices()
            .iter()
            .map(|lines| {
                let mut demand = tree.demand(lines);
                // The quota of a budget may set a TTL, too.
                let span_ms =
                    waiter.span_ms().unwrap_or(if demand.len() < lines.len() { 1 } else { u64::MAX });
                // The guarantees of lines at other scopes are not indexed, and a draw must see its booking end.
                if waiter.terms.draw.is_some() || demand.iter().any(|(place, _)| place.0 != waiter.home()) {
                    return Self::default();
                }
                demand.sort_unstable();
                let units = demand.into_iter().map(|(place, units)| (place.1, units)).collect();
                Self { is_firm: waiter.is_firm(), span_ms, units }
            })
            .collect()
    }
}

type Kind = (bool, SmallVec<ResourceId, 2>);

/// A multiset of needs: for each kind, the counts of its spans and amounts.
#[derive(Debug, Clone, Default)]
pub(super) struct Needs(BTreeMap<Kind, (BTreeMap<u64, isize>, Amounts)>);

type Amounts = BTreeMap<(ResourceId, i128), isize>;

impl Needs {
    pub(super) fn add(&mut self, needs: &[Need], sign: isize) {
        for need in needs {
            let kind: Kind = (need.is_firm, need.units.iter().map(|units| units.0).collect());
            let (spans, amounts) = self.0.entry(kind.clone()).or_default();
            need.units.iter().for_each(|units| count(amounts, *units, sign));
            count(spans, need.span_ms, sign);
            if spans.is_empty() {
                self.0.remove(&kind);
            }
        }
    }

    /// Each need is at least one of these.
    pub(super) fn least(&self) -> Vec<Need> {
        if self.0.len() > MAX_KINDS {
            return vec![Need::default()];
        }
        let least = self.0.iter().map(|((is_firm, resources), (spans, amounts))| {
            let first = |resource: &ResourceId| Some(*amounts.range((*resource, 0)..).next()?.0);
            let span_ms = spans.keys().next().copied().unwrap_or(0);
            Need { is_firm: *is_firm, span_ms, units: resources.iter().filter_map(first).collect() }
        });
        least.collect()
    }
}
