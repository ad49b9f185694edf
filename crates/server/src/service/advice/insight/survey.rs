//! The quotas that a call is about, copied out of the state, and its span of time.

use std::ops::Range;

use quorate_codec::command;
use quorate_insight::series::{DAY_MS, HOUR_MS};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::tree::{Account, Standing};
use quorate_ledger::{
    Amount, LogTime, Malformed, Name, Path, Policy, Rejection, Resource, ResourceId, ResourceKind, Scope,
    ScopeId, State,
};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use tokio::time::Instant;

use super::MONTH_MS;
use crate::service::call::page;
use crate::service::read::history::projections::Wanted;
use crate::service::{Caller, DEFAULT_TIMEOUT, Failure, Service};

pub(super) const MOST_QUOTAS: usize = 2_000;
const MOST_SCOPES: usize = 20_000;
const MOST_DAYS: u64 = 366;

/// One resource at one scope.
pub(super) struct Subject {
    pub account: (ScopeId, ResourceId),
    pub path: Path,
    pub resource: Resource,
    /// `None` without a quota.
    pub policy: Option<Policy>,
    pub standing: Standing,
    /// Taken in all periods together.
    pub lifetime: Amount,
    pub credit_balance: Amount,
    /// The amount of a raise that outlasts the current period.
    pub long_raise: Option<Amount>,
}

impl Subject {
    fn of(state: &State, scope: &Scope, account: &Account, now: LogTime) -> Self {
        let credits = account.quota.as_ref().and_then(|quota| quota.credits_at(now)).unwrap_or_default();
        Self {
            account: (scope.id, account.resource),
            path: scope.path.clone(),
            resource: state.resource(account.resource).clone(),
            policy: account.quota.as_ref().map(|quota| quota.policy.clone()),
            standing: state.standing(scope.id, account, now),
            lifetime: account.taken(),
            long_raise: account.quota.as_ref().and_then(|quota| quota.raise_at(quota.period_at(now)?.end)),
            credit_balance: account.used.total(credits.balance),
        }
    }

    fn of_quota(state: &State, scope: &Scope, resource: ResourceId, now: LogTime) -> Option<Self> {
        let account = scope.account(resource).filter(|account| account.quota.is_some())?;
        Some(Self::of(state, scope, account, now))
    }

    pub(super) fn is_budget(&self) -> bool {
        self.resource.kind == ResourceKind::Budget
    }

    pub(super) fn measure(&self) -> i32 {
        i32::from(if self.is_budget() { v1::UsageMeasure::Spend } else { v1::UsageMeasure::Peak })
    }
}

/// The length of a policy's current period.
pub(super) fn period_ms(policy: &Policy, now: LogTime) -> Option<u64> {
    let window = policy.timing().calendar()?.period_at(now);
    Some(window.end.saturating_sub(window.start).max(1))
}

/// The template that was applied to a scope by hand, or else by a rule.
pub(super) fn template_of<'a>(state: &'a State, scope: &'a Scope) -> Option<&'a Name> {
    let by_hand = scope.template.as_ref().map(|applied| &applied.template);
    by_hand.or_else(|| state.assignment(scope.id)?.template())
}

/// The accounts to examine at and below a scope.
#[derive(Clone, Copy)]
pub(super) enum Selection<'a> {
    /// With a scope and a resource, that one quota.
    Quotas { resource: &'a str, most: usize },
    /// All quotas, and all accounts of the scope itself and of those with a template: a tier may limit any.
    Advice,
    /// All accounts of the scope itself.
    Tier,
}

pub(super) struct Survey {
    /// In path order.
    pub subjects: Vec<Subject>,
    /// The scopes to find a tier for. All their accounts are subjects.
    pub tiered: Vec<(ScopeId, Path)>,
    pub within: Option<Path>,
    pub now: LogTime,
    pub wanted: Wanted,
    pub warnings: Vec<String>,
}

impl Survey {
    fn new(within: Option<Path>, now: LogTime, wanted: Wanted) -> Self {
        Self { subjects: Vec::new(), tiered: Vec::new(), within, now, wanted, warnings: Vec::new() }
    }

    fn select(&mut self, state: &State, top: &str, selection: Selection<'_>) -> Result<(), Failure> {
        let (only, most) = match selection {
            Selection::Quotas { resource: "", most } => (None, most),
            Selection::Quotas { resource, most } => (Some(page::resource(state, resource)?), most),
            Selection::Advice | Selection::Tier => (None, MOST_QUOTAS),
        };
        let now = self.now;
        if let Some((path, resource)) = self.within.as_ref().zip(only) {
            let Some(subject) = Subject::of_quota(state, page::scope(state, path)?, resource, now) else {
                let name = QuotaName { scope: path.clone(), resource: state.resource(resource).name.clone() };
                return Err(Failure::not_found(Rejection::UnknownQuotas(vec![name]), state.revision()));
            };
            self.subjects.push(subject);
            return Ok(());
        }
        for (seen, scope) in page::scopes(state, top, "")?.enumerate() {
            let (is_tiered, is_top) = match selection {
                Selection::Quotas { .. } => (false, false),
                Selection::Advice => (template_of(state, scope).is_some(), seen == 0),
                Selection::Tier if seen == 0 => (true, true),
                Selection::Tier => break,
            };
            let accounts = scope.accounts().iter().filter(|account| {
                (is_tiered || is_top || account.quota.is_some())
                    && only.is_none_or(|id| id == account.resource)
            });
            self.subjects
                .extend(accounts.take(most + 1).map(|account| Subject::of(state, scope, account, now)));
            if self.subjects.len() > most || seen == MOST_SCOPES {
                self.subjects.truncate(most);
                self.warnings.push(format!(
                    "the quotas were examined only up to {}; ask for a smaller subtree",
                    scope.path
                ));
                break;
            }
            if is_tiered {
                self.tiered.push((scope.id, scope.path.clone()));
            }
        }
        Ok(())
    }

    /// From a whole hour to at most now; 0 stands for a default.
    pub(super) fn span(&mut self, start_ms: u64, end_ms: u64) -> Result<Range<LogTime>, Failure> {
        if end_ms != 0 && end_ms < start_ms {
            return Err(Malformed::new("end_ms", "is before the start").into());
        }
        let end = if end_ms == 0 { self.now } else { end_ms.min(self.now) };
        let start = if start_ms == 0 { end.saturating_sub(MONTH_MS) } else { start_ms.min(end) };
        let earliest = end.saturating_sub(MOST_DAYS * DAY_MS);
        if start < earliest {
            self.warnings.push(format!("only the last {MOST_DAYS} days of the span were examined"));
        }
        Ok(start.max(earliest) / HOUR_MS * HOUR_MS..end)
    }

    /// Lets other tasks run, and gives up at the caller's deadline.
    pub(super) async fn pause(&self) -> Result<(), Failure> {
        tokio::task::yield_now().await;
        if Instant::now() >= self.wanted.deadline {
            let problem = "the usage was not examined in time; ask for a smaller subtree, or allow more time";
            return Err(Error::new(ErrorKind::Unavailable, problem).into());
        }
        Ok(())
    }
}

impl Service {
    /// The caller was authorized for the whole subtree.
    pub(super) async fn survey(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
        scope: &str,
        selection: Selection<'_>,
    ) -> Result<Survey, Failure> {
        let within = match selection {
            Selection::Tier => Some(command::path("scope", scope)?),
            _ => page::within(scope)?,
        };
        let wanted = self.wanted(caller, read).await?;
        let now = self.now_ms();
        let state = self.node.state();
        let mut survey = Survey::new(within, now.max(state.time()), wanted);
        survey.select(&state, scope, selection)?;
        Ok(survey)
    }

    /// Of one quota, for the node itself; `None` when it is gone.
    pub(super) fn survey_of_quota(&self, scope: &Path, resource: &Name) -> Option<Survey> {
        let now = self.now_ms();
        let state = self.node.state();
        // Any flush will do: waiting for the last event would force one for each quota.
        let wanted = Wanted { revision: 1, deadline: Instant::now() + DEFAULT_TIMEOUT };
        let mut survey = Survey::new(Some(scope.clone()), now.max(state.time()), wanted);
        let subject =
            Subject::of_quota(&state, state.scope_at(scope)?, state.resource_id(resource)?, survey.now)?;
        survey.subjects.push(subject);
        Some(survey)
    }
}
