//! Under `--fail open`, an outage of the ledger lets one gated pod take the place of each pod that has departed, unless
//! it is larger. The batch or a standby still has the room, and the first step after the outage counts any difference.

use std::collections::BTreeSet;

use serde_json::json;

use super::gate;
use super::record::{Batch, Phase, Record};
use super::snapshot::learn_successes;
use crate::common::error::Error;
use crate::model::marks::{STATUS, is_gated};
use crate::model::usage::growth;
use crate::queue::gang::Gang;
use crate::queue::objects::{PODS, State};
use crate::queue::{AGAIN, Next, RESYNC};

const DETAIL: &str = "the ledger does not answer, so it replaces a pod unchecked";
/// Marks a batch that counts on a standby. After the outage, its hold is forced like one that a restore has lost.
const NO_EPOCH: u64 = u64::MAX;

pub(super) async fn ungate_replacements(gang: &Gang<'_>) -> Result<Next, Error> {
    let before: Record = gang.records.load().await?.unwrap_or_default();
    let mut pods = gang.objects.pods().await?;
    let listed: BTreeSet<_> = pods.iter().map(|pod| pod.metadata.uid.clone()).collect();
    learn_successes(gang, &before, |uid| listed.contains(uid)).await?;
    let is_placed = |uid: &String| before.batches.iter().any(|it| !it.is_waiting() && it.pods.contains(uid));
    pods.retain(|pod| is_gated(pod) && !pod.is_terminating() && !before.excludes(pod));
    pods.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));

    let largest = before.largest.iter().filter_map(|(name, it)| Some((name.clone(), it.parse().ok()?)));
    let (largest, mut replacements) = (largest.collect(), Vec::new());
    for pod in pods.iter().filter(|pod| !is_placed(&pod.metadata.uid)) {
        if growth(&largest, &gang.queue.claims.stored_size(pod).await?.0).is_empty() {
            replacements.push(&pod.metadata.uid);
        }
    }
    let mut replacements = replacements.into_iter();
    let (mut record, mut placed) = (before.clone(), BTreeSet::new());
    for batch in record.batches.iter_mut().filter(|batch| batch.is_open()) {
        let departed = batch.pods.difference(&listed).filter(|uid| !gang.queue.ended.has_succeeded(uid));
        for (old, new) in departed.cloned().collect::<Vec<_>>().into_iter().zip(replacements.by_ref()) {
            batch.pods.remove(&old);
            batch.pods.insert(new.clone());
            placed.insert(new.clone());
        }
    }
    let standbys = before.workload.as_ref().map_or(0, |it| gang.queue.standbys.known_usable(it));
    let spent = before.batches.iter().filter(|batch| batch.epoch == NO_EPOCH).count();
    for new in replacements.take(standbys.saturating_sub(spent)) {
        let batch = Batch {
            number: record.next,
            pods: BTreeSet::from([new.clone()]),
            phase: Phase::Granted,
            has_hold: true,
            epoch: NO_EPOCH,
            gpu_type: before.batches.iter().find_map(|batch| batch.gpu_type.clone()),
            ..Batch::default()
        };
        record.batches.push(batch);
        record.next += 1;
        placed.insert(new.clone());
    }
    record.batches.retain(|batch| !batch.is_waiting() || batch.pods.is_disjoint(&placed));
    if !placed.is_empty() && !gang.records.store(&mut record).await? {
        return Ok(AGAIN);
    }
    for pod in &pods {
        let batch = record.batches.iter().find(|it| it.is_open() && it.pods.contains(&pod.metadata.uid));
        let Some(batch) = batch else { continue };
        let metadata = json!({ "annotations": { STATUS: State::Admitted.status(DETAIL) } });
        let patch =
            json!({ "metadata": metadata, "spec": gate::ungating(&gang.queue.config.gpu_types, pod, batch) });
        if gang.objects.patch(&PODS.resource(), &pod.metadata, patch).await? {
            gang.queue.actions.count("ungate");
        }
    }
    Ok(Some(RESYNC))
}
