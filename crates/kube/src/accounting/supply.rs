//! The nodes that each GPU type offers some pods, which narrows the choice for pods that leave their type open.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_client::{Client, v1};
use tokio::time::Instant;

use super::standby;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::ledger::dry_run::{has_room, probe};
use crate::model::gpu_types::GpuTypes;
use crate::model::node_filter::{NodeFilter, Term};
use crate::model::usage::Amounts;

/// Short, since replicas that disagree on the types replace each other's waiters.
const FRESH: Duration = Duration::from_secs(2);
/// Of a group whose pods differ in the nodes that they accept, so many are looked at.
const MAX_ROLES: usize = 8;

/// A GPU type, and the amounts that pods take with it.
pub(crate) type Choice = (Option<String>, Amounts);

/// What the nodes of a GPU type offer some pods, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Supply {
    Schedulable,
    /// The nodes that the pods accept are cordoned or not ready.
    Down,
    Absent,
    /// The type has nodes, and the pods accept none of them.
    Excluded,
}

/// By term and need for a usable node: whether there was one, and when.
type Known = BTreeMap<(Term, bool), (bool, Instant)>;

pub(crate) struct GpuSupply {
    api: Arc<Api>,
    client: Client,
    gpu_types: GpuTypes,
    known: Mutex<Known>,
}

fn at_least(choices: &[Choice], supplies: &[Supply], worst: Supply) -> Vec<Choice> {
    choices.iter().zip(supplies).filter(|(_, it)| **it <= worst).map(|(choice, _)| choice.clone()).collect()
}

impl GpuSupply {
    pub(crate) fn new(api: Arc<Api>, client: Client, gpu_types: GpuTypes) -> Self {
        Self { api, client, gpu_types, known: Mutex::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("nothing panics while it holds the selectors")
    }

    /// Whether a node of a type matches one of the terms.
    async fn has_node(&self, name: Option<&String>, terms: &[Term], is_usable: bool) -> Result<bool, Error> {
        for mut term in terms.iter().cloned() {
            term.labels.extend(self.gpu_types.selector(name).iter().map(|(key, it)| format!("{key}={it}")));
            let key = (term, is_usable);
            let known = self.known().get(&key).copied();
            let found = if let Some((found, _)) = known.filter(|(_, at)| at.elapsed() < FRESH) {
                found
            } else {
                let found = self.api.has_node(&key.0, is_usable).await? != Some(false);
                let mut known = self.known();
                // Tenants write the terms, so old ones must go.
                known.retain(|_, (_, at)| at.elapsed() < FRESH);
                known.insert(key, (found, Instant::now()));
                found
            };
            if found {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// That of each choice, for the pod that fares worst.
    async fn supplies(&self, choices: &[Choice], nodes: &BTreeSet<NodeFilter>) -> Result<Vec<Supply>, Error> {
        let (mut supplies, any) = (Vec::new(), [Term::default()]);
        for (name, _) in choices {
            let (name, mut worst) = (name.as_ref(), Supply::Schedulable);
            for NodeFilter(terms) in nodes.iter().take(MAX_ROLES) {
                worst = worst.max(if self.has_node(name, terms, true).await? {
                    Supply::Schedulable
                } else if self.has_node(name, terms, false).await? {
                    Supply::Down
                } else if self.has_node(name, &any, false).await? {
                    Supply::Excluded
                } else {
                    Supply::Absent
                });
            }
            supplies.push(worst);
        }
        Ok(supplies)
    }

    /// Drops the types whose nodes the pods all reject, whatever the quotas. If they accept no node at all, they wait
    /// for an autoscaler, which may add one of any type.
    pub(crate) async fn drop_excluded(
        &self,
        choices: &mut Vec<Choice>,
        nodes: &BTreeSet<NodeFilter>,
    ) -> Result<(), Error> {
        if choices.len() > 1 {
            let supplies = Box::pin(self.supplies(choices, nodes)).await?;
            if supplies.iter().any(|supply| *supply <= Supply::Down) {
                *choices = at_least(choices, &supplies, Supply::Absent);
            }
        }
        Ok(())
    }

    /// Leaves out the types without a schedulable node, unless no other could ever fit: an autoscaler may add one.
    pub(crate) async fn schedulable_choices(
        &self,
        scope: &str,
        choices: Vec<Choice>,
        nodes: &BTreeSet<NodeFilter>,
        preemptible: bool,
    ) -> Result<Vec<Choice>, Error> {
        if choices.len() < 2 {
            return Ok(choices);
        }
        let supplies = Box::pin(self.supplies(&choices, nodes)).await?;
        for worst in [Supply::Schedulable, Supply::Absent] {
            let kept = at_least(&choices, &supplies, worst);
            if kept.len() == choices.len() {
                break;
            }
            for (_, amounts) in kept.clone() {
                let wait_ms = Some(standby::RECLAIM_WAIT_MS);
                let waiter = v1::ReserveRequest { preemptible, wait_ms, ..probe(scope, &amounts) };
                if has_room(&self.client, waiter).await? {
                    return Ok(kept);
                }
            }
        }
        Ok(choices)
    }
}
