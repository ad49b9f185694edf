//! A Job's grant and slots.

use std::collections::BTreeMap;

use quorate_base::clock::{Clock as _, SystemClock};
use serde::{Deserialize, Serialize};

use super::job::MAX_SLOTS;
use crate::model::object::Object;
use crate::model::usage::Amounts;
use crate::queue::NOT_READY;
use crate::queue::ended::EndedPods;
use crate::queue::lease::LeaseRecord;

pub(super) type Record = LeaseRecord<Slots>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Slots {
    /// Only rises. A key replays its first outcome, so each attempt has its own.
    pub attempt: u64,
    pub grant: Option<Grant>,
    revoked_at_ms: u64,
    /// How often its pods did not become ready in time at their start.
    #[serde(default)]
    pub timeouts: u32,
    /// Why admission refuses all its pods. It then does not queue again.
    #[serde(default)]
    pub refusal: Option<String>,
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
    /// The ledger's epoch when the hold was last seen. A hold that is missing in another was lost, and not released.
    #[serde(default)]
    pub epoch: u64,
    pub scope: Option<String>,
    /// The usage of one slot, under the names of Kubernetes.
    #[serde(with = "decimals")]
    pub size: Amounts,
    /// Rises only through `growth`, so a replica that shrinks the hold late leaves enough.
    pub slots: usize,
    /// Why it admits no more pods. A revocation is final.
    pub revoked: Option<String>,
    pub gpu_type: Option<String>,
    /// The stamp that its pods must have.
    #[serde(default)]
    pub submitter: Option<String>,
    /// `None` while all its pods are ready.
    pub ready_by_ms: Option<u64>,
    #[serde(default)]
    pub was_ready: bool,
    /// The end of its notice while its budget is exhausted.
    #[serde(default)]
    pub budget_notice_ms: Option<u64>,
    /// A further success counts as ready, since short pods may never be ready together.
    #[serde(default)]
    pub succeeded_before: i32,
    /// The room that is asked for. No replica shrinks the holds below it.
    pub growth: Option<Growth>,
    /// Only rises: the attempt within this grant, for the key of a further hold.
    #[serde(default)]
    pub growths: u64,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Growth {
    #[serde(with = "decimals")]
    pub size: Amounts,
    pub slots: usize,
}

impl Record {
    pub(super) fn attempt_id(&self) -> String {
        self.unique(self.attempt)
    }

    pub(super) fn open_grant(&self) -> Option<&Grant> {
        self.grant.as_ref().filter(|grant| grant.revoked.is_none())
    }

    pub(super) fn revoke(&mut self, reason: &str) {
        if let Some(grant) = self.grant.as_mut().filter(|grant| grant.revoked.is_none()) {
            grant.revoked = Some(reason.to_owned());
            let is_slow_start = reason == NOT_READY && !grant.was_ready;
            self.revoked_at_ms = SystemClock.now_ms();
            self.timeouts += u32::from(is_slow_start);
        }
    }

    pub(super) fn has_been_revoked_for(&self, duration_ms: u64) -> bool {
        self.open_grant().is_none() && SystemClock.now_ms().saturating_sub(self.revoked_at_ms) > duration_ms
    }

    /// Updates the members from pods that were listed after the record was read. Returns whether they changed.
    pub(super) fn refresh_members(&mut self, pods: &[Object], ended: &EndedPods) -> bool {
        let (before, now_ms) = (self.members.clone(), SystemClock.now_ms());
        self.members.retain(|uid, deadline_ms| *deadline_ms > now_ms && ended.get(uid).is_none());
        for pod in pods {
            self.members.remove(&pod.metadata.uid);
        }
        let live = pods.iter().take(MAX_SLOTS.saturating_sub(self.members.len()));
        self.members.extend(live.map(|pod| (pod.metadata.uid.clone(), 0)));
        self.members != before
    }
}

/// Amounts as exact strings.
mod decimals {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::model::object::Texts;
    use crate::model::usage::Amounts;

    pub(super) fn serialize<S: Serializer>(amounts: &Amounts, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(amounts.iter().map(|(name, amount)| (name, amount.to_string())))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Amounts, D::Error> {
        let texts = Texts::deserialize(deserializer)?.into_iter();
        texts.map(|(name, text)| Ok((name, text.parse().map_err(D::Error::custom)?))).collect()
    }
}
