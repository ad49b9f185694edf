//! A gang's grant and slots. It is stored in a Lease, out of the tenants' reach, and changes by compare-and-swap.

use std::collections::BTreeMap;

use kube::api::{DeleteParams, DynamicObject, ObjectMeta, PostParams, Preconditions};
use kube::{Api, ResourceExt as _};
use quorate_base::clock::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};

use super::api::{self, LEASES};
use super::ended::EndedPods;
use super::job::MAX_SLOTS;
use super::member::{JOB_NAME, JOB_UID};
use super::{Gang, gang_id};
use crate::Error;
use crate::object::{Object, Reference};
use crate::usage::Amounts;

const RECORD: &str = "quorate.io/record";

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Record {
    #[serde(skip)]
    lease: Box<ObjectMeta>,
    /// Only rises. A key replays its first outcome, so each attempt has its own.
    pub attempt: u64,
    pub grant: Option<Grant>,
    revoked_at_ms: u64,
    /// Whether the pods need a forced hold beside the grant, as after a new quota. No more may start then.
    pub is_overdrawn: bool,
    /// The size of the real pods if it exceeds that of the template, else empty.
    #[serde(with = "decimals")]
    pub real_size: Amounts,
    /// By uid, the pods that have slots: the time in ms by which each must appear, or 0 once it has.
    pub members: BTreeMap<String, u64>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Grant {
    /// `None` if no quota governs the pods.
    pub hold_id: Option<u64>,
    pub scope: Option<String>,
    /// The usage of one slot, under the names of Kubernetes.
    #[serde(with = "decimals")]
    pub size: Amounts,
    /// Only falls, so a replica that resizes the hold late leaves enough.
    pub slots: usize,
    /// Why it admits no more pods. A revocation is final.
    pub revoked: Option<String>,
}

impl Record {
    /// Unique even if the Lease is deleted and created again.
    pub(super) fn attempt_id(&self) -> String {
        format!("{}.{}", self.lease.uid.as_deref().unwrap_or_default(), self.attempt)
    }

    pub(super) fn open_grant(&self) -> Option<&Grant> {
        self.grant.as_ref().filter(|grant| grant.revoked.is_none())
    }

    pub(super) fn revoke(&mut self, reason: &str) {
        if let Some(grant) = self.grant.as_mut().filter(|grant| grant.revoked.is_none()) {
            grant.revoked = Some(reason.to_owned());
            self.revoked_at_ms = SystemClock.now_ms();
        }
    }

    pub(super) fn has_been_revoked_for(&self, duration_ms: u64) -> bool {
        self.open_grant().is_none() && SystemClock.now_ms().saturating_sub(self.revoked_at_ms) > duration_ms
    }

    /// Updates the members from pods that were listed after the record was read. Returns whether they changed.
    pub(super) fn refresh_members(&mut self, pods: &[Object], ended: &EndedPods) -> bool {
        let (before, now_ms) = (self.members.clone(), SystemClock.now_ms());
        self.members.retain(|uid, deadline_ms| *deadline_ms > now_ms && !ended.contains(uid));
        for pod in pods {
            self.members.remove(&pod.metadata.uid);
        }
        let live = pods.iter().take(MAX_SLOTS.saturating_sub(self.members.len()));
        self.members.extend(live.map(|pod| (pod.metadata.uid.clone(), 0)));
        self.members != before
    }
}

pub(super) fn gang_of(lease: &DynamicObject) -> Option<Reference> {
    let (namespace, uid) = lease.metadata.name.as_ref()?.split_once('.')?;
    Some(gang_id(namespace, lease.annotations().get(JOB_NAME)?, uid))
}

impl Gang<'_> {
    fn leases(&self) -> Api<DynamicObject> {
        LEASES.api(self.kube, &self.jobs.namespace)
    }

    fn lease_name(&self) -> String {
        format!("{}.{}", self.id.namespace, self.id.uid)
    }

    pub(super) async fn record(&self) -> Result<Option<Record>, Error> {
        let name = self.lease_name();
        let lease = api::found(self.leases().get(&name).await)?;
        let Some(lease) = lease.filter(|lease| gang_of(lease).as_ref() == Some(self.id)) else {
            return Ok(None);
        };
        let record = serde_json::from_str(lease.annotations().get(RECORD).map_or("", String::as_str))
            .map_err(|error| Error::Api(format!("the Lease {name} is damaged, so delete it: {error}")))?;
        Ok(Some(Record { lease: Box::new(lease.metadata), ..record }))
    }

    /// Returns false if the stored record has changed since this one was read.
    pub(super) async fn store(&self, record: &Record) -> Result<bool, Error> {
        let name = self.lease_name();
        let mut lease = DynamicObject::new(&name, &LEASES.resource()).data(serde_json::json!({}));
        // Without its uid, an update would bring a deleted Lease back.
        lease.metadata = ObjectMeta { name: Some(name.clone()), ..*record.lease.clone() };
        lease.labels_mut().insert(JOB_UID.to_owned(), self.id.uid.clone());
        let text = serde_json::to_string(record).expect("a record has only strings as keys");
        lease
            .annotations_mut()
            .extend([(JOB_NAME.to_owned(), self.id.name.clone()), (RECORD.to_owned(), text)]);
        api::took_effect(match record.lease.uid {
            Some(_) => self.leases().replace(&name, &PostParams::default(), &lease).await,
            None => self.leases().create(&PostParams::default(), &lease).await,
        })
    }

    pub(super) async fn delete_record(&self, record: &Record) -> Result<bool, Error> {
        let ObjectMeta { uid, resource_version, .. } = *record.lease.clone();
        let unchanged = DeleteParams::default().preconditions(Preconditions { uid, resource_version });
        api::took_effect(self.leases().delete_opt(&self.lease_name(), &unchanged).await)
    }
}

/// Amounts as exact strings.
mod decimals {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::object::Texts;
    use crate::usage::Amounts;

    pub(super) fn serialize<S: Serializer>(amounts: &Amounts, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(amounts.iter().map(|(name, amount)| (name, amount.to_string())))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Amounts, D::Error> {
        let texts = Texts::deserialize(deserializer)?.into_iter();
        texts.map(|(name, text)| Ok((name, text.parse().map_err(D::Error::custom)?))).collect()
    }
}
