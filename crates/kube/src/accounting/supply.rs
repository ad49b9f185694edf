//! The choice of a GPU type for pods that leave it open.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use tokio::time::Instant;

use super::standby;
use crate::Kube;
use crate::admission::reclaim;
use crate::api::cache::Footprint;
use crate::common::error::Error;
use crate::ledger::holds;
use crate::model::kind::Kind;
use crate::model::node_filter::{Eligible, Term};
use crate::model::object::Object;
use crate::model::usage::{Amounts, growth};
use crate::model::workload::Workload;
use crate::queue;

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

#[derive(Default)]
pub(crate) struct Schedulable(Mutex<Known>);

impl Schedulable {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect("nothing panics while it holds the selectors")
    }
}

pub(crate) fn probe(scope: &str, amounts: &Amounts) -> v1::ReserveRequest {
    v1::ReserveRequest { lines: holds::lines(scope, amounts), commit: true, ..Default::default() }
}

fn at_least(choices: &[Choice], supplies: &[Supply], worst: Supply) -> Vec<Choice> {
    choices.iter().zip(supplies).filter(|(_, it)| **it <= worst).map(|(choice, _)| choice.clone()).collect()
}

impl Kube {
    /// Whether a node of a type matches one of the terms.
    async fn has_node(&self, name: Option<&String>, terms: &[Term], is_usable: bool) -> Result<bool, Error> {
        for mut term in terms.iter().cloned() {
            term.labels.extend(self.gpu_types.selector(name).iter().map(|(key, it)| format!("{key}={it}")));
            let key = (term, is_usable);
            let known = self.schedulable.known().get(&key).copied();
            let found = if let Some((found, _)) = known.filter(|(_, at)| at.elapsed() < FRESH) {
                found
            } else {
                let found = self.api.has_node(&key.0, is_usable).await? != Some(false);
                let mut known = self.schedulable.known();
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
    async fn supplies(&self, choices: &[Choice], nodes: &BTreeSet<Eligible>) -> Result<Vec<Supply>, Error> {
        let (mut supplies, any) = (Vec::new(), [Term::default()]);
        for (name, _) in choices {
            let (name, mut worst) = (name.as_ref(), Supply::Schedulable);
            for Eligible(terms) in nodes.iter().take(MAX_ROLES) {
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
        nodes: &BTreeSet<Eligible>,
    ) -> Result<(), Error> {
        if choices.len() > 1 {
            let supplies = Box::pin(self.supplies(choices, nodes)).await?;
            if supplies.iter().any(|supply| *supply <= Supply::Down) {
                *choices = at_least(choices, &supplies, Supply::Absent);
            }
        }
        Ok(())
    }

    /// Whether the quotas of a request's own resources allow it. No choice of type avoids another rejection.
    async fn has_room(&self, request: v1::ReserveRequest) -> Result<bool, Error> {
        let asked = holds::requested(&request)?;
        if asked.is_empty() {
            return Ok(true);
        }
        match Box::pin(self.client.check(request)).await.map_err(Error::from) {
            Err(error) if error.is_transient() => Err(error),
            Err(error) => Ok(!matches!(error.reason(), Some(Reason::Denied(denied))
                if denied.blocking.iter().any(|it| asked.contains_key(&it.resource)))),
            Ok(_) => Ok(true),
        }
    }

    /// Leaves out the types without a schedulable node, unless no other could ever fit: an autoscaler may add one.
    pub(crate) async fn schedulable_choices(
        &self,
        scope: &str,
        choices: Vec<Choice>,
        nodes: &BTreeSet<Eligible>,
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
                let wait_ms = Some(reclaim::WAIT_MS);
                let waiter = v1::ReserveRequest { preemptible, wait_ms, ..probe(scope, &amounts) };
                if self.has_room(waiter).await? {
                    return Ok(kept);
                }
            }
        }
        Ok(choices)
    }

    /// The type to which a new plain pod is pinned. The scheduler keeps the choice if each type has room.
    pub(crate) async fn choose_type(&self, pod: &Object) -> Result<Option<String>, Error> {
        let (namespace, footprint) = (&pod.metadata.namespace, Footprint::of(&Kind::Pod, pod));
        let opts_in = queue::opts_in(pod).ok().flatten().unwrap_or_else(|| self.cache.is_queued(namespace));
        let is_plain = self.pods.is_none() || !opts_in;
        let Ok(booking_id) = queue::booking(&pod.metadata.annotations) else { return Ok(None) };
        let must_draw = booking_id != 0 && !pod.is_replica();
        if !is_plain || must_draw || !footprint.is_unscheduled {
            return Ok(None);
        }
        let open = self.open_types(&footprint).await?;
        if open.len() < 2 {
            return Ok(None);
        }
        let Some(scope) = self.scope_of(namespace).await? else { return Ok(None) };
        let all = self.governed(&self.client, &scope, self.convert_placed(&footprint).await?).await?;
        let lasting = |amounts: &Amounts| v1::ReserveRequest { lasting: true, ..probe(&scope, amounts) };
        let fits_all = self.has_room(lasting(&all)).await?;
        if booking_id == 0 && fits_all
            || booking_id != 0 && self.draw_refusal(booking_id, &scope, &all).await?.is_none()
        {
            return Ok(None);
        }
        let mut choices = Vec::new();
        for name in open.keys() {
            let mut amounts = all.clone();
            amounts.retain(|resource, _| resource == name || !open.contains_key(resource));
            choices.push((Some(name.clone()), amounts));
        }
        let nodes = BTreeSet::from([Eligible::of(self, pod)]);
        self.drop_excluded(&mut choices, &nodes).await?;
        let mut choices = self.schedulable_choices(&scope, choices, &nodes, false).await?;
        for (name, amounts) in &choices {
            if booking_id != 0 && self.draw_refusal(booking_id, &scope, amounts).await?.is_none() {
                return Ok(name.clone());
            }
        }
        if fits_all {
            return Ok(None);
        }
        let mut standbys = self.list_standbys(&Workload::of_plain(self, pod).job()).await?.holds;
        standbys.retain(standby::is_usable);
        let room = holds::total(&standbys)?;
        for (_, amounts) in &mut choices {
            *amounts = growth(&room, amounts);
        }
        // The type of a standby comes first.
        choices.sort_by_key(|(_, lacking)| lacking.len());
        for (name, lacking) in &choices {
            if self.has_room(lasting(lacking)).await? {
                return Ok(name.clone());
            }
        }
        // The pod will be denied, and then reclaims for its type.
        for (name, lacking) in &choices {
            if self.would_preempt(&mut reclaim::claimant(lasting(lacking))).await? {
                return Ok(name.clone());
            }
        }
        Ok(choices.swap_remove(0).0)
    }
}
