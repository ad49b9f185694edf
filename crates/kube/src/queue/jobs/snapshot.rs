//! What one step has read of a Job, and what follows from that alone.

use quorate_client::v1;

use super::Job;
use super::record::{Grant, Record};
use crate::api::permissions::PREEMPTIBLE_CLASS;
use crate::ledger::holds::is_waiting;
use crate::model::object::Object;
use crate::queue::holds::stop;
use crate::queue::{NOT_READY, RUN_OVER, SUSPENSION_MS, is_past};

/// The state of a gang, read while its attempt and its grant did not change.
pub(super) struct Snapshot {
    pub record: Option<Record>,
    pub listed: v1::ListHoldsResponse,
    /// The hold or waiter of the current attempt, and then those of its growth.
    pub holds: Vec<v1::Hold>,
    pub job: Option<Box<Job>>,
    pub pods: Vec<Object>,
    pub lost_pods: Vec<Object>,
    pub submitter: Option<String>,
    pub scope: Option<String>,
}

impl Snapshot {
    pub(super) fn active_job(&self) -> Option<&Job> {
        self.job.as_deref().filter(|job| job.wants_room())
    }

    /// Until the Job is suspended, a deleted pod counts against `backoffLimit`. But its owner can obstruct that patch.
    pub(super) fn must_delete_pods(&self) -> bool {
        let reason = self.record.as_ref().and_then(|record| record.grant.as_ref()?.revoked.as_deref());
        (self.listed.holds.iter().any(|hold| hold.overdue)
            || reason == Some(RUN_OVER) && self.holds.is_empty())
            && (self.active_job().is_none_or(|job| job.has_condition("Suspended"))
                || self.record.as_ref().is_some_and(|record| record.has_been_revoked_for(SUSPENSION_MS)))
    }

    /// A hold follows the moves of its scope, and the record does not.
    pub(super) fn granted_scope(&self, grant: &Grant) -> Option<String> {
        let line = self.holds.first().and_then(|hold| hold.lines.first());
        line.map(|line| &line.scope).or(grant.scope.as_ref()).cloned()
    }

    /// When to suspend the Job, and why.
    pub(super) fn stop(&self, job: &Job, grant: &Grant) -> Option<(u64, &'static str)> {
        let pods: Vec<_> = self.pods.iter().chain([&job.spec.template]).collect();
        self.holds.iter().filter_map(|hold| stop(hold, &pods, grant.budget_notice_ms)).min()
    }

    /// Under `podReplacementPolicy: Failed`, Kubernetes never replaces a lost pod, not even after a suspension. Where the
    /// Job's owner chose that policy, the pod gets until the end of the grant to report.
    pub(super) fn must_fail_lost_pods(&self) -> bool {
        self.active_job().is_some_and(|job| {
            job.spec.pod_replacement_policy == "Failed"
                && (job.spec.template.spec.priority_class_name == PREEMPTIBLE_CLASS
                    || self.record.as_ref().and_then(Record::open_grant).is_none())
        })
    }

    /// A grant with the deadline that runs while some of its pods are not ready. Each success restarts it, since short
    /// pods may never be ready together.
    pub(super) fn with_readiness(&self, grant: &Grant, job: &Job, new_deadline_ms: Option<u64>) -> Grant {
        let has_started = grant.was_ready || grant.ready_by_ms.is_none();
        let counts = |pod: &&Object| pod.is_running() && (has_started || pod.is_ready());
        let is_whole = self.pods.iter().filter(counts).count() >= job.slots().min(grant.slots);
        let has_progressed = job.succeeded() > grant.succeeded_before;
        let ready_by_ms = match grant.ready_by_ms {
            _ if is_whole || grant.hold_id.is_none() => None,
            Some(deadline_ms) if !has_progressed => Some(deadline_ms),
            _ => new_deadline_ms,
        };
        let was_ready = has_started || is_whole || has_progressed;
        Grant { ready_by_ms, was_ready, succeeded_before: job.succeeded(), ..grant.clone() }
    }

    pub(super) fn lacks_hold(&self, grant: &Grant) -> bool {
        let is_missing = |id| self.holds.iter().all(|hold| hold.hold_id != id || is_waiting(hold));
        grant.slots > 0 && grant.hold_id.is_some_and(is_missing)
    }

    pub(super) fn reason_to_revoke(&self, job: &Job, grant: &Grant) -> Option<&'static str> {
        if let Some((_, reason)) = self.stop(job, grant).filter(|(at, _)| is_past(*at)) {
            Some(reason)
        } else if self.lacks_hold(grant) {
            Some("its hold was released")
        } else if grant.slots == 0 && job.slots() > 0 {
            Some("it wants more pods than it was granted")
        } else if self.scope.is_some() && self.scope != self.granted_scope(grant) {
            Some("its namespace has another scope")
        } else {
            grant.ready_by_ms.is_some_and(is_past).then_some(NOT_READY)
        }
    }
}
