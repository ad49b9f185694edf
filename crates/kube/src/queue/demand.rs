//! A gang's request: from the sizes of its pods to a reservation with an alternative for each GPU type.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_base::reason;
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;

use super::Gang;
use super::terms::{GPU_TYPES, Terms, is_draw};
use crate::Kube;
use crate::accounting::standby::{self, Taken};
use crate::accounting::supply::Choice;
use crate::common::error::Error;
use crate::ledger::holds::{self, TERMS};
use crate::model::marks;
use crate::model::node_filter::Eligible;
use crate::model::usage::{self, Amounts, growth};
use crate::model::workload::Workload;

/// A gang that has waited this long queues anew.
const WAIT_MS: u64 = 365 * 24 * 3_600_000;
const MAX_ALTERNATIVES: usize = 8;
/// An admitted gang goes on while the ledger is down.
const BUDGET_TIMEOUT: Duration = Duration::from_secs(1);

/// Pods that start together, as Kubernetes describes them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PodSet {
    pub scope: Option<String>,
    /// The number of pods of each size.
    pub sizes: BTreeMap<Amounts, usize>,
    /// Of the pods that leave their GPU type open.
    pub nodes: BTreeSet<Eligible>,
    /// Of replicas that have a booking. They also start outside it.
    pub service: Option<Workload>,
    pub terms: Terms,
}

/// The governed room that a pod set asks for.
#[derive(Clone)]
pub(super) struct Demand {
    pub scope: String,
    /// At least one, each with its GPU type.
    pub choices: Vec<Choice>,
    pub terms: Terms,
}

pub(super) enum Enqueued {
    Done,
    /// The key would replay an earlier outcome, or this rejection.
    KeySpent(Option<Error>),
}

impl PodSet {
    pub(super) fn amounts(&self, kube: &Kube, gpu_type: Option<&String>) -> Result<Amounts, Error> {
        let mut total = Amounts::new();
        for (size, count) in &self.sizes {
            usage::add(
                &mut total,
                marks::share(kube, &kube.gpu_types.select(size.clone(), gpu_type), *count)?,
            );
        }
        Ok(total)
    }

    pub(super) async fn demand(&self, kube: &Kube) -> Result<Demand, Error> {
        let demand = Box::pin(self.stated_demand(kube)).await?;
        let Some(service) = self.service.as_ref().filter(|_| !demand.is_empty()) else { return Ok(demand) };
        // A draw has no alternatives: it takes a type that fits, or else waits for one.
        let mut chosen = None;
        for choice in &demand.choices {
            let Some(refusal) = kube.draw_refusal(demand.terms.booking_id, &demand.scope, &choice.1).await?
            else {
                chosen = Some(choice.clone());
                break;
            };
            if chosen.is_none() && !Box::pin(kube.leaves_booking(service, &refusal)).await? {
                chosen = Some(choice.clone());
            }
        }
        Ok(match chosen {
            Some(choice) => Demand { choices: vec![choice], ..demand },
            None => demand.without_booking(),
        })
    }

    /// The demand behind a hold of replicas. Asking the booking again would count their own grant against them.
    pub(super) async fn granted_demand(&self, kube: &Kube, hold: &v1::Hold) -> Result<Demand, Error> {
        let demand = Box::pin(self.stated_demand(kube)).await?;
        Ok(if is_draw(hold) { demand } else { demand.without_booking() })
    }

    async fn stated_demand(&self, kube: &Kube) -> Result<Demand, Error> {
        let (terms, mut choices) = (self.terms.clone(), Vec::new());
        let open: Vec<_> = self.sizes.keys().filter(|size| kube.gpu_types.is_open(size)).collect();
        let mut types =
            if terms.gpu_types.is_empty() { kube.gpu_types.names() } else { terms.gpu_types.clone() };
        let is_contradicted =
            |size| !terms.gpu_types.is_empty() && types.iter().all(|name| !kube.gpu_types.allows(size, name));
        let is_contradicted = self.sizes.keys().any(is_contradicted);
        types.retain(|name| !open.is_empty() && open.iter().all(|size| kube.gpu_types.allows(size, name)));
        if is_contradicted || types.is_empty() && !open.is_empty() {
            return Err(Error::Invalid("its nodeSelector contradicts each of its GPU types".to_owned()));
        }
        let mut matching: Vec<_> = types.iter().map(|name| (Some(name.clone()), Amounts::new())).collect();
        Box::pin(kube.drop_excluded(&mut matching, &self.nodes)).await?;
        let usable = Box::pin(kube.schedulable_choices("", matching.clone(), &self.nodes, false)).await?;
        let first = usable.into_iter().next().and_then(|(name, _)| name);
        let preferred = first.clone().filter(|_| !terms.gpu_types.is_empty());
        let Some(scope) = self.scope.clone() else {
            return Ok(Demand { scope: String::new(), choices: vec![(preferred, Amounts::new())], terms });
        };
        kube.refresh_catalog().await?;

        for name in types {
            let amounts = kube.governed_now(&kube.client, &scope, self.amounts(kube, Some(&name))?).await?;
            if amounts.contains_key(&name) && choices.iter().all(|(_, other)| *other != amounts) {
                choices.push((Some(name), amounts));
            }
        }
        // While any type has a quota, a pod without a selector could reach it uncounted.
        let pinned = if choices.is_empty() { preferred } else { first };
        choices.retain(|(name, _)| matching.iter().any(|(other, _)| other == name));
        if choices.is_empty() {
            let amounts =
                kube.governed_now(&kube.client, &scope, self.amounts(kube, pinned.as_ref())?).await?;
            choices.push((pinned, amounts));
        }
        let may_choose = terms.booking_id == 0 || self.service.is_some();
        let most = if may_choose { MAX_ALTERNATIVES } else { 1 };
        if choices.len() > most {
            return Err(Error::Invalid(format!("name at most {most} of the GPU types in {GPU_TYPES}")));
        }
        let choices =
            Box::pin(kube.schedulable_choices(&scope, choices, &self.nodes, terms.is_preemptible)).await?;
        Ok(Demand { scope, choices, terms })
    }
}

impl Demand {
    fn without_booking(self) -> Self {
        Self { terms: Terms { booking_id: 0, run_ms: None, ..self.terms }, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.choices[0].1.is_empty()
    }

    pub(super) fn fits_into(&self, room: &Amounts) -> bool {
        self.choices.iter().any(|(_, amounts)| growth(room, amounts).is_empty())
    }

    pub(super) fn gpu_type(&self, hold: Option<&v1::Hold>) -> Option<String> {
        let granted = hold.and_then(|hold| holds::amounts(hold).ok());
        self.choices.iter().find(|(_, amounts)| granted.as_ref().is_none_or(|it| it == amounts))?.0.clone()
    }

    pub(super) fn matches(&self, hold: &v1::Hold) -> Result<bool, Error> {
        let (shown, wanted) = (holds::amounts(hold)?, || self.choices.iter().map(|(_, amounts)| amounts));
        let all: Vec<_> =
            hold.alternatives.iter().map(|it| holds::amounts_of(&it.lines)).collect::<Result<_, _>>()?;
        let is_same_waiter = (wanted().eq(&all) || all.is_empty() && self.choices.len() == 1)
            && (hold.run_ms == 0 || self.terms.run_ms == Some(hold.run_ms));
        Ok(wanted().any(|amounts| *amounts == shown)
            && (is_same_waiter || !holds::is_waiting(hold))
            && hold.lines.iter().all(|line| line.scope == self.scope)
            && hold.labels.get(TERMS) == Some(&self.terms.label()))
    }
}

impl Gang<'_> {
    fn request(&self, Demand { scope, choices, terms }: &Demand) -> v1::ReserveRequest {
        let alternatives =
            choices[1..].iter().map(|(_, amounts)| v1::Alternative { lines: holds::lines(scope, amounts) });
        let mut request = v1::ReserveRequest {
            priority: terms.priority,
            preemptible: terms.is_preemptible,
            confirm_release: terms.is_preemptible,
            booking_id: terms.booking_id,
            wait_ms: (terms.booking_id == 0).then_some(WAIT_MS),
            run_ms: terms.run_ms,
            lasting: terms.is_lasting && !terms.is_preemptible,
            alternatives: alternatives.collect(),
            ..self.reservation(scope, &choices[0].1)
        };
        request.labels.insert(TERMS.to_owned(), terms.label());
        request
    }

    /// Only a waiter or a preemptible hold has a priority.
    fn immediate_request(&self, demand: &Demand) -> v1::ReserveRequest {
        let request = self.request(demand);
        let priority = if request.preemptible { request.priority } else { 0 };
        v1::ReserveRequest { wait_ms: None, priority, ..request }
    }

    /// Forces a grant that a restore of the ledger has lost back, with its terms. Returns the new hold, unless no quota
    /// governs the amounts.
    pub(super) async fn restore(
        &self,
        key: String,
        scope: Option<&String>,
        amounts: Amounts,
        terms: Terms,
    ) -> Result<Option<u64>, Error> {
        let (Some(scope), client) = (scope.cloned(), &self.kube.client) else { return Ok(None) };
        let choices = vec![(None, self.kube.governed_now(client, &scope, amounts).await?)];
        let demand = Demand { scope, choices, terms };
        if demand.is_empty() {
            return Ok(None);
        }
        let mut request =
            v1::ReserveRequest { mode: v1::Mode::Force.into(), ..self.immediate_request(&demand) };
        // The booking may be lost too, and a max-run may be shorter than the deadline.
        match Box::pin(client.check(request.clone())).await.map_err(Error::from) {
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => {
                (request.booking_id, request.run_ms) = (0, None);
                // The key would replay a rejection, as by a lock, for the whole epoch.
                Box::pin(client.check(request.clone())).await?;
            }
            Ok(_) => {}
        }
        let grant = Box::pin(holds::reserve(client, v1::ReserveRequest { key, ..request })).await?;
        self.changed("force", None).map(|()| Some(grant.hold_id))
    }

    /// The reservation, if it may enter the queue. A check costs neither a key nor an event.
    pub(super) async fn check(&self, demand: &Demand) -> Result<v1::ReserveRequest, Error> {
        let mut request = self.request(demand);
        loop {
            match Box::pin(self.kube.client.check(request.clone())).await.map_err(Error::from) {
                // A deadline is only an upper bound, so the quota's max-run takes its place.
                Err(error) if error.precondition() == reason::RUN_TOO_LONG && request.run_ms.is_some() => {
                    request.run_ms = None;
                }
                // A draw queues for the amounts that are not booked.
                Err(denial)
                    if request.wait_ms.is_none() && matches!(denial.reason(), Some(Reason::Denied(_))) =>
                {
                    request.wait_ms = Some(WAIT_MS);
                    return match Box::pin(self.kube.client.check(request.clone())).await.map_err(Error::from)
                    {
                        Err(error) if error.is_transient() => Err(error),
                        queued => queued.map(|_| request).or(Err(denial)),
                    };
                }
                checked => return checked.map(|_| request),
            }
        }
    }

    pub(super) async fn fits_now(&self, demand: &Demand) -> bool {
        let Ok(request) = self.check(demand).await else { return false };
        Box::pin(self.kube.client.check(v1::ReserveRequest { wait_ms: None, ..request })).await.is_ok()
    }

    pub(super) async fn enqueue(&self, key: String, demand: &Demand) -> Result<Enqueued, Error> {
        let request = v1::ReserveRequest { key: key.clone(), ..self.check(demand).await? };
        let reserved = Box::pin(holds::reserve(&self.kube.client, request)).await;
        self.enqueued(&key, reserved).await
    }

    /// Swaps standbys into the hold of a demand.
    pub(super) async fn take_room(
        &self,
        key: String,
        demand: &Demand,
        standbys: &[v1::Hold],
    ) -> Result<Taken<Enqueued>, Error> {
        let (room, choices) = (holds::total(standbys)?, &demand.choices);
        let choice = choices.iter().min_by_key(|(_, amounts)| growth(&room, amounts).len());
        let demand = Demand { choices: choice.into_iter().cloned().collect(), ..demand.clone() };
        let request = v1::ReserveRequest {
            key: key.clone(),
            run_ms: standby::run_left_ms(standbys),
            ..self.immediate_request(&demand)
        };
        let swapped = match Box::pin(self.kube.take_room(standbys, request)).await {
            Ok(Taken::Short(denial)) => return Ok(Taken::Short(denial)),
            Ok(Taken::Released) => return Ok(Taken::Released),
            Ok(Taken::Swapped(grant)) => Ok(grant),
            Err(error) => Err(error),
        };
        self.enqueued(&key, swapped).await.map(Taken::Swapped)
    }

    async fn enqueued(
        &self,
        key: &str,
        reserved: Result<v1::ReserveResponse, Error>,
    ) -> Result<Enqueued, Error> {
        match reserved {
            Ok(response) if !response.replayed => self.changed("queue", None).map(|()| Enqueued::Done),
            Err(error) if error.is_transient() => Err(error),
            Err(error) if !error.is_lost_race() => Ok(Enqueued::KeySpent(Some(error))),
            _ if self.holds().await?.holds.iter().any(|hold| hold.key == key) => Ok(Enqueued::Done),
            _ => Ok(Enqueued::KeySpent(None)),
        }
    }

    /// Whether an exhausted or locked budget refuses further pods with these amounts.
    pub(super) async fn lacks_budget(&self, scope: &str, amounts: Amounts) -> bool {
        let checking = async {
            let amounts = self.kube.governed(&self.kube.client, scope, amounts).await?;
            if !amounts.is_empty() {
                Box::pin(self.kube.client.check(self.reservation(scope, &amounts))).await?;
            }
            Ok::<_, Error>(())
        };
        let Ok(Err(error)) = tokio::time::timeout(BUDGET_TIMEOUT, checking).await else { return false };
        let is_budget = |resource: &str| !self.kube.catalog.is_capacity(resource);
        match error.reason() {
            Some(Reason::Denied(denied)) => denied.blocking.iter().any(|it| is_budget(&it.resource)),
            Some(Reason::Locked(locked)) => {
                locked.locks.iter().flat_map(|it| &it.quota).any(|it| is_budget(&it.resource))
            }
            _ => false,
        }
    }
}
