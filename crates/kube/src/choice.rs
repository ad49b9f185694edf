//! The choice of a GPU type for pods that leave it open.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use tokio::time::Instant;

use crate::cache::Footprint;
use crate::object::{Kind, Object};
use crate::usage::{Amounts, growth};
use crate::workload::Workload;
use crate::{Error, Kube, gangs, holds, standby};

/// Short, since replicas that disagree on the types replace each other's waiters.
const FRESH: Duration = Duration::from_secs(2);

/// A GPU type, and the amounts that pods take with it.
pub(super) type Choice = (Option<String>, Amounts);

/// By label selector: whether a node was schedulable, and when.
#[derive(Default)]
pub(super) struct Schedulable(Mutex<BTreeMap<String, (bool, Instant)>>);

impl Schedulable {
    fn known(&self) -> MutexGuard<'_, BTreeMap<String, (bool, Instant)>> {
        self.0.lock().expect("nothing panics while it holds the selectors")
    }
}

fn probe(scope: &str, amounts: &Amounts) -> v1::ReserveRequest {
    v1::ReserveRequest { lines: holds::lines(scope, amounts), commit: true, ..Default::default() }
}

impl Kube {
    async fn is_schedulable(&self, name: Option<&String>) -> Result<bool, Error> {
        let selector = self.gpu_types.selector(name);
        let labels = selector.iter().map(|(key, it)| format!("{key}={it}")).collect::<Vec<_>>().join(",");
        let known = self.schedulable.known().get(&labels).copied();
        if let Some((found, _)) = known.filter(|(_, at)| at.elapsed() < FRESH) {
            return Ok(found);
        }
        let found = self.api.has_schedulable_node(&labels).await? != Some(false);
        self.schedulable.known().insert(labels, (found, Instant::now()));
        Ok(found)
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
    pub(super) async fn schedulable_choices(
        &self,
        scope: &str,
        choices: Vec<Choice>,
        preemptible: bool,
    ) -> Result<Vec<Choice>, Error> {
        if choices.len() < 2 {
            return Ok(choices);
        }
        let mut kept = Vec::new();
        for choice in &choices {
            if self.is_schedulable(choice.0.as_ref()).await? {
                kept.push(choice.clone());
            }
        }
        if kept.len() < choices.len() {
            for (_, amounts) in kept.clone() {
                let wait_ms = Some(standby::WAIT_MS);
                let waiter = v1::ReserveRequest { preemptible, wait_ms, ..probe(scope, &amounts) };
                if self.has_room(waiter).await? {
                    return Ok(kept);
                }
            }
        }
        Ok(choices)
    }

    /// The type to which a new plain pod is pinned. The scheduler keeps the choice if each type has room.
    pub(super) async fn choose_type(&self, pod: &Object) -> Result<Option<String>, Error> {
        let (namespace, footprint) = (&pod.metadata.namespace, Footprint::of(&Kind::Pod, pod));
        let opts_in = gangs::opts_in(pod).ok().flatten().unwrap_or_else(|| self.cache.is_queued(namespace));
        let is_plain = self.pods.is_none() || !opts_in;
        let is_draw = gangs::booking(&pod.metadata.annotations) != Ok(0);
        if !is_plain || is_draw || !footprint.is_unscheduled || !self.has_version_15() {
            return Ok(None);
        }
        let open = self.open_types(&footprint).await?;
        if open.len() < 2 {
            return Ok(None);
        }
        let Some(scope) = self.scope_of(namespace).await? else { return Ok(None) };
        let all = self.governed(&self.client, &scope, self.convert_placed(&footprint).await?).await?;
        let lasting = |amounts: &Amounts| v1::ReserveRequest { lasting: true, ..probe(&scope, amounts) };
        if self.has_room(lasting(&all)).await? {
            return Ok(None);
        }
        let mut choices = Vec::new();
        for name in open.keys() {
            let mut amounts = all.clone();
            amounts.retain(|resource, _| resource == name || !open.contains_key(resource));
            choices.push((Some(name.clone()), amounts));
        }
        let mut choices = self.schedulable_choices(&scope, choices, false).await?;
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
            if self.would_preempt(&mut standby::claimant(lasting(lacking))).await? {
                return Ok(name.clone());
            }
        }
        Ok(choices.swap_remove(0).0)
    }
}
