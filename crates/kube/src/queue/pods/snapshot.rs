//! Fresh reads of a gang's pods and holds, and their sizes by batch.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::v1;

use super::owner::Owners;
use super::record::{Batch, Record};
use crate::common::error::Error;
use crate::ledger::holds::{self, is_waiting};
use crate::model::node_filter::NodeFilter;
use crate::model::object::Object;
use crate::model::scope;
use crate::model::usage::{self, Amounts};
use crate::model::workload::Workload;
use crate::queue::demand::{PodSet, share};
use crate::queue::gang::Gang;
use crate::queue::holds::{restores, stop};
use crate::queue::terms::Terms;

/// A pod's own deadline starts only on its node.
const SCHEDULING_MS: u64 = 600_000;

pub(super) struct Pod {
    pub object: Object,
    /// With its device claims.
    pub size: Amounts,
    pub has_claims: bool,
}

/// The state of a gang, read while its record did not change.
pub(super) struct Snapshot<'a> {
    pub gang: &'a Gang<'a>,
    pub owners: Owners<'a>,
    pub listed: v1::ListHoldsResponse,
    /// By the number of their batch.
    pub holds: BTreeMap<u64, v1::Hold>,
    /// By uid.
    pub pods: BTreeMap<String, Pod>,
    mapped_scope: Option<String>,
}

/// The watch may lag behind a list that lacks a pod of the record.
pub(super) async fn learn_successes(
    gang: &Gang<'_>,
    record: &Record,
    is_listed: impl Fn(&String) -> bool,
) -> Result<(), Error> {
    let mut granted = record.batches.iter().filter(|batch| !batch.is_waiting()).flat_map(|batch| &batch.pods);
    if granted.any(|uid| !is_listed(uid) && gang.queue.ended.get(uid).is_none()) {
        gang.objects
            .pods_with("status.phase=Succeeded")
            .await?
            .iter()
            .for_each(|pod| gang.queue.ended.insert(pod));
    }
    Ok(())
}

impl<'a> Snapshot<'a> {
    pub(super) async fn read(gang: &'a Gang<'a>) -> Result<Option<(Self, Record)>, Error> {
        let record: Record = gang.records.load().await?.unwrap_or_default();
        let (listed, mapped_scope, mut pods) =
            (gang.holds.list().await?, gang.objects.mapped_scope().await?, BTreeMap::new());
        for object in gang.objects.pods().await? {
            let (size, has_claims) = gang.queue.claims.stored_size(&object).await?;
            pods.insert(object.metadata.uid.clone(), Pod { object, size, has_claims });
        }
        let numbers: BTreeMap<_, _> = record
            .batches
            .iter()
            .map(|it| (gang.holds.attempt_key(&record.unique(it.number)), it.number))
            .collect();
        let holds = listed
            .holds
            .iter()
            .filter_map(|hold| Some((*numbers.get(restores(hold).unwrap_or(&hold.key))?, hold.clone())))
            .collect();
        let owners = Owners { objects: &gang.objects, records: &gang.records, actions: &gang.queue.actions };
        let again: Record = gang.records.load().await?.unwrap_or_default();
        Ok((again.version() == record.version())
            .then_some((Self { gang, owners, listed, holds, pods, mapped_scope }, record)))
    }

    pub(super) fn members(&self, batch: &Batch) -> Vec<&Object> {
        batch.pods.iter().filter_map(|uid| Some(&self.pods.get(uid)?.object)).collect()
    }

    /// Whether a restore of the ledger has taken the hold of an open batch.
    pub(super) fn has_lost(&self, batch: &Batch) -> bool {
        batch.is_open()
            && batch.has_hold
            && batch.epoch != self.listed.epoch_id
            && self.holds.get(&batch.number).is_none_or(is_waiting)
    }

    /// Oldest first.
    pub(super) fn unbatched(&self, record: &Record) -> Vec<&Pod> {
        let batched: BTreeSet<_> = record.batches.iter().flat_map(|batch| &batch.pods).collect();
        let mut rest: Vec<_> =
            self.pods.values().filter(|pod| !batched.contains(&pod.object.metadata.uid)).collect();
        rest.sort_by_key(|Pod { object, .. }| (&object.metadata.creation_timestamp, &object.metadata.name));
        rest
    }

    pub(super) fn usage(&self, batch: &Batch) -> Result<Amounts, Error> {
        let (queue, mut total) = (self.gang.queue, Amounts::new());
        for pod in batch.pods.iter().filter_map(|uid| self.pods.get(uid)) {
            usage::add(
                &mut total,
                share(
                    &queue.catalog,
                    &queue.config.gpu_types.select(pod.size.clone(), batch.gpu_type.as_ref()),
                    1,
                )?,
            );
        }
        Ok(total)
    }

    /// The amounts that a batch's hold keeps. Those that this replica cannot size so far stay.
    pub(super) fn needed(&self, batch: &Batch, hold: &v1::Hold) -> Result<Amounts, Error> {
        let (mut needed, mut unknown) = (self.usage(batch)?, holds::amounts(hold)?);
        let is_sized = batch.pods.iter().all(|uid| self.pods[uid].has_claims);
        unknown.retain(|name, _| !is_sized || !self.gang.queue.catalog.is_capacity(name));
        needed.append(&mut unknown);
        Ok(needed)
    }

    pub(super) fn pod_set(&self, batch: &Batch) -> Result<PodSet, String> {
        let (gpu_types, members, mut sizes) =
            (&self.gang.queue.config.gpu_types, self.members(batch), BTreeMap::new());
        let stated = members.iter().map(|pod| Terms::read(gpu_types, &pod.metadata.annotations, pod));
        let mut stated = stated.collect::<Result<BTreeSet<_>, _>>()?;
        // A launcher need not name GPU types.
        let terms = stated.pop_last().unwrap_or_default();
        if stated.iter().any(|other| other.label() != terms.label() || !other.gpu_types.is_empty()) {
            return Err("the pods of its group differ in their quorate.io annotations".to_owned());
        }
        let scope = self.scope_of(members.first().copied());
        if members.iter().any(|pod| self.scope_of(Some(pod)) != scope) {
            return Err("the pods of its group belong to different users".to_owned());
        }
        batch.pods.iter().for_each(|uid| *sizes.entry(self.pods[uid].size.clone()).or_default() += 1);
        let run_ms = members.iter().try_fold(0, |longest: u64, pod| {
            let deadline_ms = u64::from(u32::try_from(pod.spec.active_deadline_seconds?).ok()?) * 1_000;
            Some(longest.max((deadline_ms + SCHEDULING_MS).saturating_add(pod.grace_period_ms())))
        });
        let run_ms = run_ms.filter(|_| terms.booking_id != 0);
        let is_lasting = members.iter().all(|pod| pod.spec.restart_policy == "Always");
        let may_leave = terms.booking_id != 0 && members.iter().all(|pod| pod.is_replica());
        Ok(PodSet {
            scope,
            submitter: members.first().and_then(|pod| scope::submitter(pod)).map(str::to_owned),
            sizes,
            nodes: members
                .iter()
                .filter(|pod| gpu_types.is_open_for(pod))
                .map(|pod| NodeFilter::of(gpu_types, pod))
                .collect(),
            service: members.first().filter(|_| may_leave).map(|pod| Workload::of_plain(gpu_types, pod)),
            terms: Terms { run_ms, is_lasting, ..terms },
        })
    }

    /// When to stop the pods of a batch, and why.
    pub(super) fn stop(&self, batch: &Batch) -> Option<(u64, &'static str)> {
        stop(self.holds.get(&batch.number)?, &self.members(batch), batch.budget_notice_ms)
    }

    /// The scope to which a pod is charged, or the team without a pod.
    pub(super) fn scope_of(&self, pod: Option<&Object>) -> Option<String> {
        Some(scope::resolve(self.mapped_scope.as_ref()?, pod.and_then(scope::submitter)))
    }
}
