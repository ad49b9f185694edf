//! Mutating admission: keeps a Job suspended until it has its grant. The limit does not depend on it; see `draw`.

use serde_json::{Value, json};

use super::record::Slots;
use super::{Job, defaults};
use crate::api::permissions::Permissions;
use crate::common::error::Error;
use crate::model::marks::{QUEUE, STATUS, SUSPENDED};
use crate::queue::gang::Gang;
use crate::queue::{Mutation, Queue};

pub(crate) async fn mutate_job(
    queue: &Queue,
    permissions: &Permissions,
    namespace: &str,
    job: &mut Job,
    old: Option<&Job>,
) -> Result<Mutation, Error> {
    let (mut patch, mut warnings) = match old {
        None => defaults::complete(queue, permissions, namespace, job).await?,
        Some(_) => Default::default(),
    };
    let deadline = |job: &Job| job.spec.active_deadline_seconds.unwrap_or(i64::MAX);
    if old.is_some_and(|old| old.is_adopted() && !old.spec.suspend && deadline(job) > deadline(old)) {
        warnings.push("the Job's grant ends with its earlier deadline, and it then queues again".to_owned());
    }
    if must_wait(queue, job, old).await? {
        patch.extend(suspension(job));
    }
    Ok(((!patch.is_empty()).then(|| patch.into()), warnings))
}

async fn must_wait(queue: &Queue, job: &Job, old: Option<&Job>) -> Result<bool, Error> {
    let problem = |job: &Job| {
        job.opts_in().err().or_else(|| job.terms(&queue.config).err().filter(|_| job.is_eligible()))
    };
    // An old problem must not keep a finalizer from being removed.
    if let Some(problem) = problem(job).filter(|new| old.and_then(problem).as_ref() != Some(new)) {
        return Err(Error::Invalid(problem));
    }
    let Some(old) = old else { return Ok(job.is_eligible() && !job.spec.suspend) };
    if old.has_ended() {
        return Ok(false);
    }
    if (old.is_adopted() || old.wants_room()) && old.opts_in() == Ok(true) && job.opts_in() != Ok(true) {
        return Err(Error::Invalid(format!("a Job keeps the label {QUEUE} until it has finished")));
    }
    let is_managed = old.is_adopted() || job.is_eligible() && old.has_mutable_template();
    if !is_managed || !old.spec.suspend || job.spec.suspend {
        return Ok(false);
    }
    let record = Gang::new(queue, &old.id()).records.load::<Slots>().await?;
    Ok(record.is_none_or(|record| record.open_grant().is_none()))
}

fn suspension(job: &Job) -> Vec<Value> {
    let (mut labels, mut annotations) = (job.metadata.labels.clone(), job.metadata.annotations.clone());
    if labels.insert(SUSPENDED.to_owned(), "true".to_owned()).is_none() {
        annotations.insert(STATUS.to_owned(), "Submitted: the ledger has not answered yet".to_owned());
    }
    vec![
        json!({ "op": "add", "path": "/spec/suspend", "value": true }),
        json!({ "op": "add", "path": "/metadata/labels", "value": labels }),
        json!({ "op": "add", "path": "/metadata/annotations", "value": annotations }),
    ]
}
