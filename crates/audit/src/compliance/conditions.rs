//! The conditions that hold in a state at one time, and when time alone changes them.

use std::collections::BTreeMap;

use quorate_ledger::access::{ANONYMOUS, Principal};
use quorate_ledger::tree::{Account, Enforcement};
use quorate_ledger::{LogTime, Name, Path, Quota, ResourceId, Scope, ScopeId, State};
use rust_decimal::Decimal;

use super::report::{Check, Finding};
use super::{Query, TOP};

/// Ten years: the look-ahead for a quota that no event touches.
const HORIZON_MS: u64 = 3_653 * 24 * 60 * 60 * 1000;

/// The part of the state that is examined as one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Cluster,
    Principal(String),
    Scope(ScopeId),
}

/// A condition of a subject. It names no path, so it lasts through a move.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    Ungoverned,
    OverLimit(ResourceId),
    Burst(ResourceId),
    Unenforced(ResourceId, &'static str),
    AuthenticationOff,
    Grant(Option<ScopeId>, Name),
}

impl Condition {
    pub(super) fn check(&self) -> Check {
        match self {
            Self::Ungoverned => Check::Governed,
            Self::OverLimit(_) | Self::Burst(_) => Check::OverLimit,
            Self::Unenforced(..) => Check::Enforcement,
            Self::AuthenticationOff | Self::Grant(..) => Check::Access,
        }
    }
}

/// A condition at one time.
#[derive(Debug, Clone)]
pub(super) struct Sample {
    pub(super) finding: Finding,
    /// The usage above a limit; 0 for other conditions.
    pub(super) excess: Decimal,
}

#[derive(Debug, Default)]
pub(super) struct Observation {
    pub(super) conditions: BTreeMap<Condition, Sample>,
    /// The next time at which they change without an event.
    pub(super) changes_at: Option<LogTime>,
}

impl Observation {
    pub(super) fn of(query: &Query, state: &State, subject: &Subject, now: LogTime) -> Self {
        let mut observation = Self::default();
        match subject {
            Subject::Cluster if state.has_auth() => {}
            Subject::Cluster => {
                let detail = "authentication was off: every caller had every permission".to_owned();
                observation.add(Condition::AuthenticationOff, violation("authentication_off", None, detail));
            }
            Subject::Principal(name) => {
                if let Some(principal) = state.principal(name) {
                    observation.add_grants(query, state, principal, now);
                }
            }
            Subject::Scope(id) => {
                if let Some(scope) = state.find_scope(*id).filter(|scope| query.contains(scope.path.as_str()))
                {
                    observation.add_scope(state, scope, now);
                }
            }
        }
        observation
    }

    fn add(&mut self, condition: Condition, finding: Finding) {
        self.conditions.insert(condition, Sample { finding, excess: Decimal::ZERO });
    }

    fn add_grants(&mut self, query: &Query, state: &State, principal: &Principal, now: LogTime) {
        let expiry = principal.key.as_ref().and_then(|key| key.expires_at);
        if expiry.is_some_and(|expiry| expiry <= now) {
            return;
        }
        self.changes_at = expiry;
        for (path, role) in state.grants_of(principal) {
            if query.concerns(path.map_or(TOP, Path::as_str)) {
                let scope = path.and_then(|path| state.scope_at(path));
                let mut finding =
                    violation("grant", scope, format!("{} had the role {role}", principal.name));
                finding.violation = principal.name.as_str() == ANONYMOUS;
                self.add(Condition::Grant(scope.map(|scope| scope.id), role.clone()), finding);
            }
        }
    }

    fn add_scope(&mut self, state: &State, scope: &Scope, now: LogTime) {
        if !scope.accounts().iter().filter_map(|account| account.quota.as_ref()).any(Quota::governs) {
            let detail = "it had no limit of its own".to_owned();
            self.add(Condition::Ungoverned, violation("ungoverned", Some(scope), detail));
        }
        for account in scope.accounts() {
            let Some(quota) = &account.quota else { continue };
            let finding = |kind, detail| Finding {
                resource: state.resource(account.resource).name.to_string(),
                ..violation(kind, Some(scope), detail)
            };
            if let Some(mode) = lax_mode(quota) {
                let detail = format!("enforcement was set to {mode}");
                self.add(Condition::Unenforced(account.resource, mode), finding("unenforced", detail));
            }
            let standing = state.standing(scope.id, account, now);
            let Some(limit) = standing.limit else { continue };
            let overrun_at = |time| overrun(state, scope.id, account, time);
            if let Some(condition) = overrun_at(now) {
                let excess = standing.taken().saturating_sub(limit).number();
                let detail = format!("peak {} of {limit}, over by {excess}", standing.taken());
                let finding = match condition {
                    Condition::Burst(_) => {
                        Finding { violation: false, ..finding("burst", format!("allowed burst: {detail}")) }
                    }
                    _ => finding("over_limit", detail),
                };
                self.conditions.insert(condition, Sample { finding, excess });
            }
            let next = next_change(now, standing.period.map(|period| period.end), overrun_at);
            self.changes_at = self.changes_at.into_iter().chain(next).min();
        }
    }
}

fn violation(kind: &'static str, scope: Option<&Scope>, detail: String) -> Finding {
    Finding {
        kind,
        violation: true,
        scope: scope.map_or(TOP, |scope| scope.path.as_str()).to_owned(),
        scope_id: scope.map(|scope| scope.id.0),
        detail,
        ..Finding::default()
    }
}

fn lax_mode(quota: &Quota) -> Option<&'static str> {
    match quota.policy.terms().enforcement {
        Enforcement::Enforce => None,
        Enforcement::Warn => Some("warn"),
        Enforcement::Shadow => Some("shadow"),
        Enforcement::Off => Some("off"),
    }
}

fn overrun(state: &State, scope: ScopeId, account: &Account, time: LogTime) -> Option<Condition> {
    let standing = state.standing(scope, account, time);
    if standing.taken() <= standing.limit? {
        return None;
    }
    let is_allowed = standing.taken() <= account.quota.as_ref()?.ceiling_in(state, time)?.amount;
    Some(if is_allowed { Condition::Burst(account.resource) } else { Condition::OverLimit(account.resource) })
}

/// The first time after `now` at which `at` differs. Until a period turns, an overrun only gets worse: cost accrues and
/// bursts end. From then on it only gets better, as idle periods pay it off. So each stretch can be bisected.
fn next_change(
    now: LogTime,
    turn: Option<LogTime>,
    at: impl Fn(LogTime) -> Option<Condition>,
) -> Option<LogTime> {
    let present = at(now);
    let horizon = now.saturating_add(HORIZON_MS);
    let turn = turn.filter(|turn| now < *turn && *turn < horizon);
    let mut ends = turn.into_iter().flat_map(|turn| [turn - 1, turn]).chain([horizon]);
    let (mut same, mut different) = (now, ends.find(|end| at(*end) != present)?);
    while different - same > 1 {
        let middle = same.midpoint(different);
        if at(middle) == present {
            same = middle;
        } else {
            different = middle;
        }
    }
    Some(different)
}
