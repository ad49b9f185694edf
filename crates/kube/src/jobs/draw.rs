//! Validating admission of a gang's pods: each takes a slot. It never fails open, since tenants can cause contention.

use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use serde_json::Value;

use super::member::{self, JOB_NAME, JOB_UID};
use super::record::Grant;
use super::{Gang, refusal};
use crate::object::{Kind, Object};
use crate::usage::{self, Amounts, Usage, growth};
use crate::{Error, Kube};

const PATIENCE: Duration = Duration::from_secs(4);

/// The outcome for the metrics and the response, if the pod is refused.
pub(crate) async fn admit_pod(
    kube: &Kube,
    namespace: &str,
    new: &Object,
    old: Option<&Object>,
    is_dry_run: bool,
) -> Option<(&'static str, Value)> {
    let (jobs, id) = (kube.jobs.as_ref()?, member::gang_of(namespace, new));
    let forbidden = |outcome, message: &str| Some((outcome, refusal(403, "Forbidden", message)));
    if let Some(old) = old {
        let amounts = |pod| Usage::of(&Kind::Pod, pod).amounts;
        if member::gang_of(namespace, old) != id {
            return forbidden("rejected", &format!("{JOB_UID} and {JOB_NAME} of a pod cannot change"));
        }
        if id.is_some() && !growth(&amounts(old), &amounts(new)).is_empty() {
            return forbidden("rejected", "a pod of a queued Job cannot grow");
        }
        return None;
    }
    let gang = Gang { kube, jobs, id: &id? };
    let drawn = tokio::time::timeout(PATIENCE, Box::pin(gang.draw(new, is_dry_run))).await;
    match drawn.unwrap_or(Err(Error::Later("no answer in time"))) {
        Ok(None) => None,
        Ok(Some(denial)) => {
            jobs.queue.wake(gang.id.clone());
            forbidden("denied", &format!("exceeded quota: the Job {} {denial}", gang.id.name))
        }
        Err(error) if error.is_transient() => {
            kube.report(&format!("admit a pod of {}", gang.id.job()), &error);
            let message = format!("the quota could not be checked: {error}");
            Some(("failed_closed", refusal(503, "ServiceUnavailable", &message)))
        }
        Err(error) => forbidden("rejected", &error.to_string()),
    }
}

impl Gang<'_> {
    /// Takes a slot, or returns the reason for a denial.
    async fn draw(&self, pod: &Object, is_dry_run: bool) -> Result<Option<String>, Error> {
        let size = member::size(pod)?;
        // Until then the catalog may be empty, and every pod would fit.
        self.kube.until_ready().await;
        let stripe = crc32c::crc32c(self.id.uid.as_bytes()) as usize % self.jobs.draws.len();
        let _turn = self.jobs.draws[stripe].lock().await;
        loop {
            let mut record = self.record().await?.unwrap_or_default();
            let Some(grant) = record.open_grant().cloned() else {
                return Ok(Some("has no grant".to_owned()));
            };
            // The API server may ask twice about one pod.
            record.members.remove(&pod.metadata.uid);
            if record.members.len() >= grant.slots {
                // A replacement can come before the controller has seen its predecessor end.
                record.refresh_members(&self.pods().await?, &self.jobs.ended);
            }
            if record.members.len() >= grant.slots {
                return Ok(Some(format!("uses all {} slots of its grant", grant.slots)));
            }
            let excess = Box::pin(self.excess(&grant, &size)).await?.into_keys().next();
            let denial = excess.map(|resource| format!("was granted less {resource} than this pod needs"));
            let denial =
                denial.or_else(|| record.is_overdrawn.then(|| "takes more than its grant".to_owned()));
            if denial.is_none() {
                let deadline_ms = SystemClock.now_ms().saturating_add(self.kube.settings.admission_ttl_ms);
                record.members.insert(pod.metadata.uid.clone(), deadline_ms);
            } else if pod.controller().is_some_and(|owner| owner.uid == self.id.uid) {
                record.real_size = covering(&grant.size, &size);
                record.revoke("its pods need more than it was granted");
            } else {
                return Ok(denial);
            }
            if is_dry_run || self.store(&record).await? {
                return Ok(denial);
            }
        }
    }

    /// The governed amounts by which a pod exceeds a slot.
    async fn excess(&self, grant: &Grant, size: &Amounts) -> Result<Amounts, Error> {
        let Some(scope) = &grant.scope else { return Ok(Amounts::new()) };
        let more = growth(&member::share(self.kube, &grant.size, 1)?, &member::share(self.kube, size, 1)?);
        self.kube.governed(&self.kube.client, scope, more).await
    }
}

/// The larger of both sizes in each resource, in the quota scopes of the pod.
fn covering(slot: &Amounts, pod: &Amounts) -> Amounts {
    let mut size = pod.clone();
    let unscoped = growth(&usage::ended(slot), slot);
    size.extend(unscoped.into_iter().filter(|(name, amount)| pod.get(name) < Some(amount)));
    size
}
