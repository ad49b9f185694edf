//! Under `--fail open`, an outage of the ledger lets one gated pod take the place of each pod that has departed, unless it
//! is larger. The batch or a standby still has the room, and the first step after the outage counts any difference.

use std::collections::BTreeSet;

use serde_json::json;

use super::gate;
use super::record::{Batch, Phase, Record};
use crate::common::error::Error;
use crate::model::usage::growth;
use crate::queue::objects::{PODS, State};
use crate::queue::terms::STATUS;
use crate::queue::{AGAIN, Gang, Next, RESYNC};

const DETAIL: &str = "the ledger does not answer, so it replaces a pod unchecked";
/// Marks a batch that counts on a standby. After the outage, its hold is forced like one that a restore has lost.
const NO_EPOCH: u64 = u64::MAX;

impl Gang<'_> {
    pub(super) async fn ungate_replacements(&self) -> Result<Next, Error> {
        let before: Record = self.load().await?.unwrap_or_default();
        let mut pods = self.pods().await?;
        let listed: BTreeSet<_> = pods.iter().map(|pod| pod.metadata.uid.clone()).collect();
        self.learn_successes(&before, |uid| listed.contains(uid)).await?;
        let is_placed =
            |uid: &String| before.batches.iter().any(|it| !it.is_waiting() && it.pods.contains(uid));
        pods.retain(|pod| gate::is_gated(pod) && !pod.is_terminating() && !before.excludes(pod));
        pods.sort_by(|a, b| a.metadata.creation_timestamp.cmp(&b.metadata.creation_timestamp));

        let largest = before.largest.iter().filter_map(|(name, it)| Some((name.clone(), it.parse().ok()?)));
        let (largest, mut replacements) = (largest.collect(), Vec::new());
        for pod in pods.iter().filter(|pod| !is_placed(&pod.metadata.uid)) {
            if growth(&largest, &self.kube.stored_size(pod).await?.0).is_empty() {
                replacements.push(&pod.metadata.uid);
            }
        }
        let mut replacements = replacements.into_iter();
        let (mut record, mut placed) = (before.clone(), BTreeSet::new());
        for batch in record.batches.iter_mut().filter(|batch| batch.is_open()) {
            let departed = batch.pods.difference(&listed).filter(|uid| !self.gangs.ended.has_succeeded(uid));
            for (old, new) in departed.cloned().collect::<Vec<_>>().into_iter().zip(replacements.by_ref()) {
                batch.pods.remove(&old);
                batch.pods.insert(new.clone());
                placed.insert(new.clone());
            }
        }
        let standbys = before.workload.as_ref().map_or(0, |it| self.kube.known_standbys(it));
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
        if !placed.is_empty() && !self.store(&mut record).await? {
            return Ok(AGAIN);
        }
        for pod in &pods {
            let batch = record.batches.iter().find(|it| it.is_open() && it.pods.contains(&pod.metadata.uid));
            let Some(batch) = batch else { continue };
            let metadata = json!({ "annotations": { STATUS: State::Admitted.status(DETAIL) } });
            let patch = json!({ "metadata": metadata, "spec": self.ungating(pod, batch) });
            if self.patch(&PODS.resource(), &pod.metadata, patch).await? {
                self.count("ungate");
            }
        }
        Ok(Some(RESYNC))
    }
}
