//! Validating admission of a Job's pods: each takes a slot. Concurrent pods share one write of the record.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::record::{Grant, Record, Slots};
use crate::common::error::Error;
use crate::model::object::{Object, Reference};
use crate::model::scope;
use crate::model::usage::{self, Amounts, growth};
use crate::queue::budget::Budget;
use crate::queue::demand::share;
use crate::queue::gang::Gang;

/// The record grows with its members, so a large gang writes it less often.
const LINGER_PER_MEMBER: Duration = Duration::from_millis(4);
const MAX_LINGER: Duration = Duration::from_millis(500);
pub(super) const NO_BUDGET: &str = "its budget is exhausted or locked";

/// Striped by gang, so that one replica's admissions do not conflict with each other.
#[derive(Default)]
pub(in crate::queue) struct Draws([Stripe; 32]);

#[derive(Default)]
struct Stripe {
    waiting: Mutex<Vec<(Reference, Draw, oneshot::Sender<Denial>)>>,
    /// The earliest time of the next write.
    turn: tokio::sync::Mutex<Option<Instant>>,
}

impl Stripe {
    fn waiting(&self) -> MutexGuard<'_, Vec<(Reference, Draw, oneshot::Sender<Denial>)>> {
        self.waiting.lock().expect("nothing panics while it holds the draws")
    }
}

#[derive(Clone)]
struct Draw {
    uid: String,
    size: Amounts,
    submitter: Option<String>,
    is_of_job: bool,
    is_dry_run: bool,
}

type Denial = Option<String>;

impl Draws {
    /// Takes a slot, or returns the reason for a denial.
    pub(in crate::queue) async fn draw(
        &self,
        gang: &Gang<'_>,
        pod: &Object,
        is_dry_run: bool,
    ) -> Result<Denial, Error> {
        let own = Draw {
            uid: pod.metadata.uid.clone(),
            size: gang.queue.claims.planned_size(&gang.id.namespace, pod).await?,
            submitter: scope::submitter(pod).map(str::to_owned),
            is_of_job: is_of_job(gang, pod),
            is_dry_run,
        };
        let stripes = &self.0;
        let stripe = &stripes[crc32c::crc32c(gang.id.uid.as_bytes()) as usize % stripes.len()];
        // The answer is dropped if the admission that took this draw along fails.
        loop {
            let (sender, mut answer) = oneshot::channel();
            stripe.waiting().push((gang.id.clone(), own.clone(), sender));
            let answer = tokio::select! {
                biased;
                answer = &mut answer => answer,
                mut turn = stripe.turn.lock() => {
                    sleep_until(turn.unwrap_or_else(Instant::now)).await;
                    let linger = Box::pin(answer_draws(gang, stripe)).await?;
                    *turn = Some(Instant::now() + linger);
                    answer.await
                }
            };
            if let Ok(denial) = answer {
                denial.iter().for_each(|_| gang.queue.work.wake(gang.id.clone()));
                return Ok(denial.map(|reason| format!("the Job {} {reason}", gang.id.name)));
            }
        }
    }
}

fn is_of_job(gang: &Gang<'_>, pod: &Object) -> bool {
    pod.controller().is_some_and(|owner| owner.uid == gang.id.uid)
}

/// Frees the slot of a pod that a later check has refused. If it was the Job's only pod, the Job gives up its grant.
pub(in crate::queue) async fn block_job(gang: &Gang<'_>, pod: &Object, problem: &str) -> Result<(), Error> {
    while let Some(mut record) = gang.records.load::<Slots>().await? {
        if record.members.remove(&pod.metadata.uid).is_none() {
            break;
        }
        if record.members.is_empty() && is_of_job(gang, pod) {
            record.refusal =
                Some(format!("its pods are refused, so correct the Job and create it again\n{problem}"));
            record.revoke("its pods are refused");
        }
        if gang.records.store(&mut record).await? {
            gang.queue.work.wake(gang.id.clone());
            break;
        }
    }
    Ok(())
}

/// Returns how long the next draws wait for each other.
async fn answer_draws(gang: &Gang<'_>, stripe: &Stripe) -> Result<Duration, Error> {
    stripe.waiting().retain(|(.., sender)| !sender.is_closed());
    let (draws, senders): (Vec<_>, Vec<_>) = stripe
        .waiting()
        .extract_if(.., |(id, ..)| id == gang.id)
        .map(|(_, draw, sender)| (draw, sender))
        .unzip();
    let mut lacks_budget = None;
    loop {
        let mut record = gang.records.load::<Slots>().await?.unwrap_or_default();
        let mut denials = vec![Some("has no grant".to_owned()); draws.len()];
        if let Some(grant) = record.open_grant().cloned() {
            if lacks_budget.is_none() {
                lacks_budget = Some(slot_lacks_budget(gang, &grant).await?);
            }
            if record.members.len() + draws.len() > grant.slots {
                // A replacement can come before the controller has seen its predecessor end.
                record.refresh_members(&gang.objects.pods().await?, &gang.queue.ended);
            }
            for (draw, denial) in draws.iter().zip(&mut denials) {
                *denial = match draw.is_dry_run {
                    _ if lacks_budget == Some(true) => Some(format!("starts no more pods: {NO_BUDGET}")),
                    true => take_slot(gang, &mut record.clone(), &grant, draw).await?,
                    false => take_slot(gang, &mut record, &grant, draw).await?,
                };
            }
            if draws.iter().any(|draw| !draw.is_dry_run) && !gang.records.store(&mut record).await? {
                continue;
            }
        }
        // The slot of an admission that has timed out is freed at its deadline.
        senders.into_iter().zip(denials).for_each(|(sender, denial)| drop(sender.send(denial)));
        return Ok(
            (LINGER_PER_MEMBER * u32::try_from(record.members.len()).unwrap_or(u32::MAX)).min(MAX_LINGER)
        );
    }
}

async fn take_slot(
    gang: &Gang<'_>,
    record: &mut Record,
    grant: &Grant,
    draw: &Draw,
) -> Result<Denial, Error> {
    if draw.submitter != grant.submitter {
        return Ok(Some("belongs to another user".to_owned()));
    }
    // The API server may ask twice about one pod.
    if record.members.len() >= grant.slots && !record.members.contains_key(&draw.uid) {
        return Ok(Some(format!("uses all {} slots of its grant", grant.slots)));
    }
    if let Some(resource) = Box::pin(excess(gang, grant, &draw.size)).await?.into_keys().next() {
        if draw.is_of_job {
            record.real_size = covering(&grant.size, &draw.size);
        }
        return Ok(Some(format!("was granted less {resource} than this pod needs")));
    }
    if record.is_overdrawn {
        if draw.is_of_job {
            record.revoke("its pods need more than it was granted");
        }
        return Ok(Some("takes more than its grant".to_owned()));
    }
    record
        .members
        .insert(draw.uid.clone(), SystemClock.now_ms().saturating_add(gang.queue.config.admission_ttl_ms));
    Ok(None)
}

pub(super) async fn slot_lacks_budget(gang: &Gang<'_>, grant: &Grant) -> Result<bool, Error> {
    let Some(scope) = &grant.scope else { return Ok(false) };
    let state =
        Box::pin(gang.queue.budgets().state(scope, share(&gang.queue.catalog, &grant.size, 1)?)).await;
    Ok(state.is_some_and(|state| state != Budget::Available))
}

/// The governed amounts by which a pod exceeds a slot.
async fn excess(gang: &Gang<'_>, grant: &Grant, size: &Amounts) -> Result<Amounts, Error> {
    let Some(scope) = &grant.scope else { return Ok(Amounts::new()) };
    let more = growth(&share(&gang.queue.catalog, &grant.size, 1)?, &share(&gang.queue.catalog, size, 1)?);
    gang.queue.catalog.governed(&gang.queue.ledger.client, scope, more).await
}

/// The larger of both sizes in each resource, in the quota scopes of the pod.
fn covering(slot: &Amounts, pod: &Amounts) -> Amounts {
    let mut size = pod.clone();
    let unscoped = growth(&usage::ended(slot), slot);
    size.extend(unscoped.into_iter().filter(|(name, amount)| pod.get(name) < Some(amount)));
    size
}
