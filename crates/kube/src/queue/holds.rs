//! A gang's holds. They have a consumer and keys of their own, so the controller of single objects never meets them.

use std::time::Duration;

use quorate_client::{ClientError, v1};
use quorate_describe as describe;

use super::budget::EXHAUSTED;
use super::restore::Restore;
use super::work_queue::GangWorkQueue;
use super::{Actions, PREEMPTED, RECHECK, RUN_OVER};
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::ledger::client::Ledger;
use crate::ledger::holds::{self, amounts, is_waiting};
use crate::model::marks::GangKind;
use crate::model::object::{Object, Reference};
use crate::model::usage::{Amounts, growth};

/// Waiters behind this position are explained equally often.
const MAX_POSITION: u32 = 60;
/// For a suspension to reach the pods.
const STOP_SLACK_MS: u64 = 10_000;

/// No name of Kubernetes has it.
const RESTORED: char = '~';

/// The key of the attempt whose hold this one restores, if it does.
pub(super) fn restores(hold: &v1::Hold) -> Option<&str> {
    Some(hold.key.rsplit_once(RESTORED).filter(|(_, epoch)| epoch.parse::<u64>().is_ok())?.0)
}

/// Why a waiter waits.
#[derive(Clone)]
pub(super) struct Explanation {
    position: u64,
    /// Each after a line break.
    pub reasons: String,
}

impl Explanation {
    pub(super) fn text(&self) -> String {
        format!("at position {}{}", self.position, self.reasons)
    }

    pub(super) fn refresh_delay(&self) -> Duration {
        RECHECK * u32::try_from(self.position).unwrap_or(u32::MAX).clamp(1, MAX_POSITION)
    }
}

pub(super) fn is_preempted(hold: &v1::Hold) -> bool {
    ![0, hold.ends_at_ms].contains(&hold.notice_ends_at_ms)
}

/// The last moment at which the pods of a hold still get their grace period before they must be gone, and why they must.
/// Pods without a node have nothing to lose, and give way at once.
pub(super) fn stop(
    hold: &v1::Hold,
    pods: &[&Object],
    budget_notice_ms: Option<u64>,
) -> Option<(u64, &'static str)> {
    let grace_ms = pods.iter().map(|pod| pod.grace_period_ms()).max().unwrap_or(0);
    let runs_on = !hold.overdue && pods.iter().any(|pod| !pod.spec.node_name.is_empty());
    let before = |end_ms: u64| if runs_on { end_ms.saturating_sub(grace_ms) } else { 0 };
    let of_hold = match is_preempted(hold) {
        true => Some((before(hold.notice_ends_at_ms), PREEMPTED)),
        false => run_stop_ms(hold, grace_ms).map(|at_ms| (at_ms, RUN_OVER)),
    };
    of_hold.into_iter().chain(budget_notice_ms.map(|end_ms| (before(end_ms), EXHAUSTED))).min()
}

/// The status of work that runs on during a notice.
pub(super) fn notice_text(hold: &v1::Hold, budget_notice_ms: Option<u64>) -> Option<String> {
    let preemption = is_preempted(hold).then_some((hold.notice_ends_at_ms, PREEMPTED));
    let (end_ms, reason) = preemption.into_iter().chain(budget_notice_ms.map(|ms| (ms, EXHAUSTED))).min()?;
    Some(format!("{reason}, with notice until {}", describe::utc(end_ms)))
}

/// When to stop pods so that they are gone at the end of a run time: a firm hold does not wait for them.
fn run_stop_ms(hold: &v1::Hold, grace_ms: u64) -> Option<u64> {
    let run_ms = hold.ends_at_ms.checked_sub(hold.created_at_ms)?;
    Some(hold.ends_at_ms - grace_ms.saturating_add(STOP_SLACK_MS).min(run_ms / 2))
}

/// An error for a workload's owner, with a line for each reason.
pub(super) fn error_text(error: &Error) -> String {
    match error {
        Error::Ledger(ClientError::Rejected { rejection: Some(rejection), .. }) => reasons(rejection),
        _ => error.to_string(),
    }
}

pub(super) fn reasons(rejection: &v1::Rejection) -> String {
    describe::reasons(rejection).join("\n").replace("  ", " ")
}

#[derive(Clone, Copy)]
pub(super) struct Holds<'a> {
    pub id: &'a Reference,
    pub kind: GangKind,
    pub ledger: &'a Ledger,
    pub catalog: &'a Catalog,
    pub work: &'a GangWorkQueue,
    pub restore: &'a Restore,
    pub actions: &'a Actions,
}

impl Holds<'_> {
    fn consumer(&self) -> String {
        self.ledger.consumer_of(self.kind.family())
    }

    fn key(&self) -> String {
        format!("{}/{}/{}", self.consumer(), self.id.namespace, self.id.uid)
    }

    pub(super) fn attempt_key(&self, attempt_id: &str) -> String {
        format!("{}#{attempt_id}", self.key())
    }

    /// The key under which an attempt's hold is forced back in an epoch.
    pub(super) fn restored_key(&self, attempt_id: &str, epoch: u64) -> String {
        format!("{}{RESTORED}{epoch}", self.attempt_key(attempt_id))
    }

    pub(super) fn is_forced(&self, hold: &v1::Hold) -> bool {
        hold.key.starts_with(&format!("{}#r", self.key()))
    }

    pub(super) async fn has_scope(&self, path: &str) -> Result<bool, Error> {
        match Box::pin(self.ledger.client.get_scope(path)).await.map_err(Error::from) {
            Err(error) if error.is_transient() => Err(error),
            found => Ok(found.is_ok()),
        }
    }

    pub(super) async fn list(&self) -> Result<v1::ListHoldsResponse, Error> {
        let mut listed = holds::list(&self.ledger.client, &self.consumer(), &self.id.job()).await?;
        listed.holds.retain(|hold| self.ledger.owner(hold).as_ref() == Some(self.id));
        self.work.note_seen(self.id, &listed.holds);
        if self.restore.may_have_stale_waiters(listed.epoch_id) && listed.holds.iter().any(is_preempted) {
            return Err(Error::Later("its notice may be of a waiter from before a restore"));
        }
        Ok(listed)
    }

    /// Committed from its grant on, so that no outage lets it expire under running pods.
    pub(super) fn reservation(&self, scope: &str, amounts: &Amounts) -> v1::ReserveRequest {
        v1::ReserveRequest {
            lines: holds::lines(scope, amounts),
            job: self.id.job(),
            labels: self.id.labels().into_iter().chain(self.ledger.owner_labels()).collect(),
            consumer: self.consumer(),
            commit: true,
            defer_cost: true,
            ..Default::default()
        }
    }

    /// `None` if the waiter has left the queue.
    pub(super) async fn explain(&self, hold_id: u64) -> Result<Option<Explanation>, Error> {
        let request = v1::ExplainWaiterRequest { hold_id, ..Default::default() };
        let response = match Box::pin(self.ledger.client.explain_waiter(request)).await {
            Ok(response) => response,
            Err(error) => {
                let waits =
                    self.list().await?.holds.iter().any(|hold| hold.hold_id == hold_id && is_waiting(hold));
                return if waits { Err(error.into()) } else { Ok(None) };
            }
        };
        let position = response.waiter.map_or(0, |waiter| waiter.position);
        let mut lines = vec![String::new()];
        lines.extend(response.obstacle.map(|obstacle| reasons(&obstacle)));
        if !response.victims.is_empty() {
            lines.push("it has reclaimed its room, and the preempted work is still stopping".to_owned());
        }
        if !response.no_reclaim_reason.is_empty() {
            lines.push(format!("it reclaims nothing: {}", response.no_reclaim_reason));
        }
        if response.estimated_start_ms != 0 {
            lines.push(format!("it should start by {}", describe::utc(response.estimated_start_ms)));
        }
        Ok(Some(Explanation { position, reasons: lines.join("\n") }))
    }

    /// Makes the holds that no grant owns equal the usage that no grant covers. Normally that is nothing, so this
    /// releases the holds of ended attempts.
    pub(super) async fn settle_other_holds(
        &self,
        listed: &v1::ListHoldsResponse,
        is_owned: impl Fn(&v1::Hold) -> bool,
        mut uncovered: Amounts,
        scope: Option<&str>,
    ) -> Result<(), Error> {
        for hold in &listed.holds {
            if is_owned(hold) {
                continue;
            }
            if is_waiting(hold) {
                self.restore.note_stale_waiter();
                self.resize(hold, &Amounts::new(), "release").await?;
            } else {
                self.trim(hold, &uncovered).await?;
                uncovered = growth(&amounts(hold)?, &uncovered);
            }
        }
        let Some(scope) = scope else { return Ok(()) };
        let missing = self.catalog.governed(&self.ledger.client, scope, uncovered).await?;
        if missing.is_empty() { Ok(()) } else { self.force(listed, scope, &missing).await }
    }

    /// Gives back the part of a hold that exceeds `needed`, and returns whether there was one.
    pub(super) async fn trim(&self, hold: &v1::Hold, needed: &Amounts) -> Result<bool, Error> {
        let held = amounts(hold)?;
        let surplus = growth(needed, &held);
        if surplus.is_empty() {
            Ok(false)
        } else {
            self.resize(hold, &growth(&surplus, &held), "shrink").await.map(|()| true)
        }
    }

    /// Counts pods that run without a grant, unless the gang's holds have changed since they were listed.
    async fn force(
        &self,
        listed: &v1::ListHoldsResponse,
        scope: &str,
        amounts: &Amounts,
    ) -> Result<(), Error> {
        let hold_ids = listed.holds.iter().map(|hold| hold.hold_id).collect();
        let request = v1::ReserveRequest {
            key: format!("{}#r{}", self.key(), listed.revision),
            mode: v1::Mode::Force.into(),
            if_unchanged: Some(Box::new(v1::HoldCondition {
                revision: listed.revision,
                epoch_id: Some(listed.epoch_id).filter(|id| *id > 0),
                hold_ids,
                key: self.key(),
            })),
            ..self.reservation(scope, amounts)
        };
        self.changed("force", Box::pin(holds::reserve(&self.ledger.client, request)).await.err())
    }

    /// Sets a hold to `kept`, or releases it if nothing is kept.
    pub(super) async fn resize(&self, hold: &v1::Hold, kept: &Amounts, action: &str) -> Result<(), Error> {
        let action = if kept.is_empty() { "release" } else { action };
        self.changed(action, self.ledger.send(holds::resizing(hold, kept)).await.err())
    }

    pub(super) async fn start_cost(&self, hold: &v1::Hold) -> Result<(), Error> {
        if !hold.defer_cost || is_waiting(hold) {
            return Ok(());
        }
        let id = Box::pin(self.ledger.client.new_request_id()).await?;
        let request = v1::StartCostRequest { hold_id: hold.hold_id, ..Default::default() };
        match Box::pin(self.ledger.client.start_cost(id, request)).await.map_err(Error::from) {
            Err(error) if !error.is_lost_race() => Err(error),
            _ => Ok(()),
        }
    }

    pub(super) fn changed(&self, action: &str, error: Option<Error>) -> Result<(), Error> {
        match error {
            None => self.actions.count(action),
            Some(error) if error.is_lost_race() => {}
            Some(error) => return Err(error),
        }
        Ok(())
    }
}
