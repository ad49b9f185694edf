//! The objects of a view as an inventory for the ledger's `Reconcile`.

use std::sync::Arc;

use quorate_client::v1;

use super::desired::DesiredState;
use crate::api::cache::View;
use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::ledger::client::Ledger;
use crate::ledger::holds;
use crate::ledger::plan::Desired;
use crate::model::object::Reference;

/// Half of the largest message that a node takes by default.
const SHARD_BYTES: usize = 2 << 20;

pub(super) struct Item {
    pub object: Arc<Reference>,
    /// `None` if it cannot be counted, as in a scope that does not exist.
    pub desired: Option<Arc<Desired>>,
}

impl Item {
    /// An upper bound of its encoded size.
    fn bytes(&self) -> usize {
        let Reference { kind, namespace, name, .. } = &*self.object;
        let lines = self.desired.iter().flat_map(|desired| {
            desired.amounts.keys().map(|resource| desired.scope.len() + resource.len() + 32)
        });
        288 + 2 * (kind.name().len() + namespace.len() + name.len()) + lines.sum::<usize>()
    }
}

/// Prefixes of uids, which are UUIDs, that divide the items into messages.
pub(super) fn shards(items: &[Item]) -> Vec<String> {
    let (bytes, mut prefixes) = (items.iter().map(Item::bytes).sum::<usize>(), vec![String::new()]);
    while bytes / prefixes.len() > SHARD_BYTES {
        prefixes = prefixes
            .iter()
            .flat_map(|prefix| (0..16).map(move |digit| format!("{prefix}{digit:x}")))
            .collect();
    }
    prefixes
}

/// The objects that take something.
pub(super) async fn inventory(
    state: &DesiredState,
    metrics: &Metrics,
    view: View,
) -> Result<Vec<Item>, Error> {
    let (mut items, mut previous, mut desired) = (Vec::new(), None, None);
    for (object, footprint) in view.objects {
        // Admissions share the thread.
        tokio::task::coop::consume_budget().await;
        let scope = match view.scopes.get(&object.namespace) {
            Some(Some(scope)) => scope,
            Some(None) => continue,
            None => {
                items.push(Item { object, desired: None });
                continue;
            }
        };
        let current = Some((scope, Arc::clone(&footprint)));
        if current != previous {
            previous = current;
            desired = match state.of_footprint(scope, &footprint).await {
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => {
                    metrics.report(&format!("count {}", object.job()), &error);
                    None
                }
                Ok(desired) => Some(Arc::new(desired)),
            };
        }
        if desired.as_ref().is_none_or(|desired| !desired.amounts.is_empty()) {
            items.push(Item { object, desired: desired.clone() });
        }
    }
    Ok(items)
}

/// The request that compares one shard.
pub(super) fn reconcile_request(ledger: &Ledger, items: &[Item], prefix: &str) -> v1::ReconcileRequest {
    let encode = |Item { object, desired }: &Item| v1::InventoryItem {
        key: ledger.key(object),
        // An empty line makes the item invalid, and the ledger leaves its holds alone.
        lines: desired.as_ref().map_or_else(
            || vec![v1::Line::default()],
            |desired| holds::lines(&desired.scope, &desired.amounts),
        ),
        job: object.job(),
        consumer: ledger.consumer.clone(),
        labels: object.labels(),
        defer_cost: desired.as_ref().is_some_and(|desired| desired.defer_cost),
    };
    v1::ReconcileRequest {
        items: items.iter().filter(|item| item.object.uid.starts_with(prefix)).map(encode).collect(),
        key_prefix: format!("{}/{prefix}", ledger.consumer),
        owner_labels: ledger.owner_labels(),
        allow_mass_release: true,
        subkeys: true,
        skip_invalid: true,
        ..Default::default()
    }
}
