//! Budgets bind queued work. The ledger lets a committed hold run on, since it may be a virtual machine, so the queue
//! checks a Job's deadline before its start and stops batch work once its budget is exhausted.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::clock::{Clock as _, SystemClock};
use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};
use tokio::time::{sleep, timeout};

use super::holds::reasons;
use super::terms::Terms;
use super::{Queue, RECHECK};
use crate::common::error::Error;
use crate::ledger::catalog::Catalog;
use crate::ledger::dry_run::probe;
use crate::ledger::holds::{self, is_waiting};
use crate::model::usage::Amounts;

pub(super) const EXHAUSTED: &str = "its budget is exhausted";
/// An admitted gang goes on while the ledger is down.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The ledger's own, where no quota sets one.
const DEFAULT_NOTICE_MS: u64 = 120_000;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Budget {
    Available,
    Locked,
    Exhausted,
}

#[derive(Clone, Copy)]
pub(super) struct Budgets<'a> {
    pub client: &'a Client,
    pub catalog: &'a Catalog,
}

impl Budgets<'_> {
    /// The obstacles in a denial that a lack of money causes.
    fn shortages(self, error: &Error) -> Vec<v1::Blocking> {
        let Some(Reason::Denied(denied)) = error.reason() else { return Vec::new() };
        let is_money =
            |it: &&v1::Blocking| !self.catalog.is_capacity(&it.resource) && it.rule() != v1::Rule::Rate;
        denied.blocking.iter().filter(is_money).cloned().collect()
    }

    /// The state of the budgets that these amounts are charged to. `None` if the ledger does not answer.
    pub(super) async fn state(self, scope: &str, amounts: Amounts) -> Option<Budget> {
        let checking = async {
            let amounts = self.catalog.governed(self.client, scope, amounts).await?;
            if !amounts.is_empty() {
                Box::pin(
                    self.client.check(v1::ReserveRequest { defer_cost: true, ..probe(scope, &amounts) }),
                )
                .await?;
            }
            Ok::<_, Error>(())
        };
        let Err(error) = timeout(TIMEOUT, checking).await.ok()? else { return Some(Budget::Available) };
        let is_budget = |quota: &v1::QuotaName| !self.catalog.is_capacity(&quota.resource);
        match error.reason() {
            _ if error.is_transient() => None,
            _ if !self.shortages(&error).is_empty() => Some(Budget::Exhausted),
            Some(Reason::Locked(locked)) if locked.locks.iter().flat_map(|it| &it.quota).any(is_budget) => {
                Some(Budget::Locked)
            }
            _ => Some(Budget::Available),
        }
    }

    async fn of_hold(self, hold: &v1::Hold) -> Option<Budget> {
        self.state(&hold.lines.first()?.scope, holds::amounts(hold).ok()?).await
    }

    /// When the work of a hold must have stopped for lack of budget. A raise or a new period withdraws that notice.
    pub(super) async fn notice_end_ms(self, hold: &v1::Hold, recorded: Option<u64>) -> Option<u64> {
        match (self.of_hold(hold).await, recorded) {
            (Some(Budget::Exhausted), None) => {
                Some(SystemClock.now_ms().saturating_add(Box::pin(self.notice_ms(hold)).await?))
            }
            (Some(Budget::Available), _) => None,
            _ => recorded,
        }
    }

    /// The shortest notice that is set on the path of a hold.
    async fn notice_ms(self, hold: &v1::Hold) -> Option<u64> {
        let mut notices = Vec::new();
        for v1::HoldLine { scope, resource, .. } in &hold.lines {
            for above in scope.match_indices('/').map(|(end, _)| &scope[..end]).chain([scope.as_str()]) {
                match Box::pin(self.client.get_quota(above, resource)).await.map_err(Error::from) {
                    Ok(found) => notices.extend(found.quota.and_then(|quota| quota.policy?.notice_ms)),
                    Err(error) if error.is_transient() => return None,
                    Err(_) => {}
                }
            }
        }
        Some(notices.into_iter().min().unwrap_or(DEFAULT_NOTICE_MS))
    }

    /// Why the budgets cannot pay for some amounts until a workload's deadline, if they cannot.
    pub(super) async fn deadline_refusal(
        self,
        scope: &str,
        amounts: &Amounts,
        terms: &Terms,
    ) -> Result<Option<String>, Error> {
        // The ledger counts the cost of a whole run for an uncommitted hold.
        let mut request = v1::ReserveRequest {
            lines: holds::lines(scope, amounts),
            preemptible: terms.is_preemptible,
            run_ms: terms.deadline_ms,
            ttl_ms: Some(1_000),
            ..Default::default()
        };
        while let Err(error) = Box::pin(self.client.check(request.clone())).await.map_err(Error::from) {
            if error.is_transient() {
                return Err(error);
            }
            if error.precondition() == reason::RUN_TOO_LONG && request.run_ms.is_some() {
                // With these terms the hold expires at the quota's max-run, and so needs the cost until then.
                request = v1::ReserveRequest {
                    run_ms: None,
                    ttl_ms: None,
                    preemptible: true,
                    confirm_release: true,
                    ..request
                };
                continue;
            }
            let blocking = Some(self.shortages(&error)).filter(|blocking| !blocking.is_empty());
            return Ok(blocking.map(|blocking| {
                let reason = Some(Reason::Denied(v1::rejection::Denied { blocking }));
                let reasons = reasons(&v1::Rejection { reason, ..Default::default() });
                format!("its budget does not cover its activeDeadlineSeconds\n{reasons}")
            }));
        }
        Ok(None)
    }
}

/// Wakes the gangs whose budget has run out or come back, and never ends. No event of their holds tells of that.
pub(super) async fn poll(queue: &Queue) {
    let (consumer, mut before) = (queue.ledger.consumer_of(queue.kind.family()), BTreeMap::new());
    loop {
        sleep(RECHECK).await;
        // The poll of the holds reports an outage.
        let Ok(listed) = holds::list(&queue.ledger.client, &consumer, "").await else { continue };
        let mut states = BTreeMap::new();
        for hold in listed.holds.iter().filter(|hold| !is_waiting(hold)) {
            let payer: Vec<_> =
                hold.lines.iter().map(|line| (line.scope.clone(), line.resource.clone())).collect();
            if !states.contains_key(&payer) {
                states.insert(payer.clone(), Box::pin(queue.budgets().of_hold(hold)).await);
            }
            if states[&payer] != before.get(&payer).copied().unwrap_or(Some(Budget::Available)) {
                queue.ledger.owner(hold).into_iter().for_each(|gang| queue.work.wake(gang));
            }
        }
        before = states;
    }
}
