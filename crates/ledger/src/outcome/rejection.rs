//! Why a command is not carried out. Deterministic: the same on every node and for every repeat.
//!
//! Order of precedence, over all commands:
//!
//! | | what | why there |
//! |---|---|---|
//! | 1 | replay (`RequestIdReused`, `RequestIdExpired`) | a decided request is not decided again |
//! | | `PreconditionFailed` with `UNAUTHENTICATED` or `PERMISSION_DENIED` | the principal may not ask for it |
//! | 2 | `Malformed` | no state would make it right |
//! | 3 | `Unknown…`, `ScopeExists`, `ResourceExists` | what is named is not there, or already is |
//! | 4 | `HoldClosed`, `HoldTooSmall`, `HasChildren`, `InUse`, `OnLoan`, `PreconditionFailed` | what is named is past this step |
//! | 5 | `Locked` | somebody forbade it |
//! | 6 | `VersionMismatch`, `TemplateVersionMismatch`, `SequenceMismatch` | the client knows an older state |
//! | 7 | `SchemaConflict`, `ScheduleConflict`, `TransferNotAllowed`, `TtlTooLong` | a rule of the policy |
//! | 8 | `LimitConflict`, then `BelowUse` | limits among themselves, then against use |
//! | 9 | `Uncountable`, then `Denied` or `Unbookable` | no room |
//!
//! What depends on the state is looked at when that part of the state is known: whether a policy
//! of which only some fields are named makes sense (2) after its version (6), whether a line has a
//! quota to grow under (3) after the hold has that line (4). A plan or a template goes through its
//! parts in their order, and compares limits with each other when all of them are set, so after use.
//!
//! Within a rank the order is as written. Of one kind everything is reported, not just the first:
//! all unknown scopes, all locks, every (scope, resource) that has no room. Of several commands
//! under one request, the first that fails is reported (`PartFailed`).

use std::sync::Arc;

use rust_decimal::Decimal;

use crate::hold::BookingId;
use crate::tree::Rule;
use crate::value::Window;
use crate::{HoldId, HoldState, Lock, LogTime, Malformed, Name, Path, Revision};

/// Why a command is not carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// Bad input that only the ledger could see: it depends on the catalogue.
    Malformed(Malformed),
    /// Scopes that are not there.
    UnknownScopes(Vec<Path>),
    /// Resources that nobody registered.
    UnknownResources(Vec<Name>),
    /// No quota other than INHERIT on the path; UNLIMITED must be said.
    UnknownQuotas(Vec<QuotaName>),
    /// No such hold, or closed too long ago to tell.
    UnknownHold(HoldId),
    /// No template of this name.
    UnknownTemplate(Name),
    /// Nothing of this number is scheduled on the quota.
    UnknownSchedule {
        /// The quota.
        quota: QuotaName,
        /// What was asked for.
        id: Revision,
    },
    /// The scope is there already.
    ScopeExists(Path),
    /// The resource is there already.
    ResourceExists(Name),
    /// The hold is past this step of its life.
    HoldClosed {
        /// The hold.
        hold: HoldId,
        /// Where it is now.
        state: HoldState,
        /// The event that brought it there.
        revision: Revision,
    },
    /// The hold has less than is meant of these lines.
    HoldTooSmall {
        /// The hold.
        hold: HoldId,
        /// Each line that is too small.
        lines: Vec<TooSmall>,
    },
    /// There are scopes below the one to be removed.
    HasChildren {
        /// The scope.
        path: Path,
        /// How many are directly below.
        children: u64,
    },
    /// Something is taken at or below the scope to be removed.
    InUse(Vec<Taken>),
    /// A part of the limit was passed on or received, and has not gone back. The oldest transfers are
    /// named, at most 32.
    OnLoan(Vec<Revision>),
    /// Quotas on the path are locked.
    Locked(Vec<(QuotaName, Lock)>),
    /// The policy changed since the client read it.
    VersionMismatch(Mismatch),
    /// The template changed since the client read it.
    TemplateVersionMismatch {
        /// Which.
        template: Name,
        /// What the client expected.
        expected: u64,
        /// What is true.
        actual: u64,
    },
    /// The counters changed since the client read them.
    SequenceMismatch(Vec<Mismatch>),
    /// A scope does not fit the levels of its tree.
    SchemaConflict {
        /// The scope.
        path: Path,
        /// Why, for people.
        problem: String,
    },
    /// A schedule does not fit the others on the quota.
    ScheduleConflict {
        /// The quota.
        quota: QuotaName,
        /// Why, for people.
        problem: String,
    },
    /// The scope above does not let its children pass limits to each other.
    TransferNotAllowed(QuotaName),
    /// The hold may not live so long.
    TtlTooLong {
        /// The quota that says so.
        quota: QuotaName,
        /// Its maximum.
        maximum_ms: u64,
        /// What was asked for.
        asked_ms: u64,
    },
    /// The limit does not fit its place in the tree.
    LimitConflict {
        /// The quota to be changed.
        quota: QuotaName,
        /// The quota it would not fit with; itself when it is at fault alone.
        other: QuotaName,
        /// Why, for people.
        problem: String,
    },
    /// More is taken than the limit would be.
    BelowUse(BelowUse),
    /// No room: every blocking (scope, resource), from the root down.
    Denied(Vec<Blocking>),
    /// Together with what is taken already, the amount has more digits than can be counted exactly.
    Uncountable(Vec<QuotaName>),
    /// The id was used for another command.
    RequestIdReused {
        /// The event of that command.
        first: Revision,
    },
    /// The id is too old to know whether it was decided.
    RequestIdExpired {
        /// Ids made from this time on are accepted.
        oldest_accepted_ms: LogTime,
    },
    /// The state does not allow it, for a reason without a variant of its own. The words are part of the event, so
    /// they stay as they are within a cluster version.
    PreconditionFailed {
        /// For programs, such as `UPGRADE_REQUIRED`.
        reason: Arc<str>,
        /// For people: each thing that is in the way.
        violations: Vec<String>,
    },
    /// Of several commands under one request, one was not carried out, and so none was.
    PartFailed {
        /// Its position, from 0.
        index: u32,
        /// Its name.
        command: Arc<str>,
        /// Why.
        rejection: Box<Rejection>,
    },
    /// A booking does not fit.
    Unbookable {
        /// For each quota without room, the first time at which it has none.
        conflicts: Vec<BookingConflict>,
        /// The earliest window of the same length that fits, if one is known.
        earliest: Option<Window>,
    },
}

impl Rejection {
    /// Whether the command is valid, and only a lack of capacity, a lock or a missing price stands against it.
    pub(crate) fn is_denial(&self) -> bool {
        match self {
            Self::Denied(_) | Self::Unbookable { .. } | Self::Locked(_) => true,
            Self::PreconditionFailed { reason, .. } => &**reason == quorate_base::reason::PRICE_REQUIRED,
            Self::PartFailed { rejection, .. } => rejection.is_denial(),
            _ => false,
        }
    }

    /// Whether [`State::assume_renewals`](crate::State::assume_renewals) may change it.
    pub fn may_await_expiry(&self) -> bool {
        match self {
            Self::Denied(all) => all.iter().any(Blocking::may_await_expiry),
            Self::PartFailed { rejection, .. } => rejection.may_await_expiry(),
            _ => false,
        }
    }

    /// How many things it names, beyond one.
    pub(crate) fn items(&self) -> usize {
        match self {
            Self::UnknownScopes(items) => items.iter().map(|path| 1 + extra_items(path)).sum(),
            Self::UnknownResources(items) => {
                items.iter().map(|name| 1 + name.as_str().len() / ITEM_BYTES).sum()
            }
            Self::UnknownQuotas(items) | Self::Uncountable(items) => {
                items.iter().map(|quota| 1 + extra_items(&quota.scope)).sum()
            }
            Self::ScopeExists(path) | Self::HasChildren { path, .. } | Self::SchemaConflict { path, .. } => {
                extra_items(path)
            }
            Self::Locked(items) => items.len(),
            Self::InUse(items) => items.len(),
            Self::OnLoan(items) => items.len(),
            Self::HoldTooSmall { lines, .. } => lines.len(),
            Self::PartFailed { rejection, .. } => 1 + rejection.items(),
            Self::SequenceMismatch(items) => items.len(),
            Self::Denied(items) => items.len(),
            Self::Unbookable { conflicts, .. } => 4 * conflicts.len(),
            Self::PreconditionFailed { violations, .. } => violations.len(),
            Self::Malformed(_)
            | Self::UnknownHold(_)
            | Self::UnknownTemplate(_)
            | Self::UnknownSchedule { .. }
            | Self::TemplateVersionMismatch { .. }
            | Self::ScheduleConflict { .. }
            | Self::TransferNotAllowed(_)
            | Self::TtlTooLong { .. }
            | Self::BelowUse(_)
            | Self::ResourceExists(_)
            | Self::HoldClosed { .. }
            | Self::VersionMismatch(_)
            | Self::LimitConflict { .. }
            | Self::RequestIdReused { .. }
            | Self::RequestIdExpired { .. } => 0,
        }
    }
}

/// The memory that one unit of the request table's capacity stands for.
const ITEM_BYTES: usize = 128;

/// The weight of a path that a rejection does not share with a scope. A basic path has none, as at version 12.
fn extra_items(path: &Path) -> usize {
    if path.is_basic() { 0 } else { path.as_str().len() / ITEM_BYTES }
}

/// A quota by its names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaName {
    /// Where.
    pub scope: Path,
    /// Of what.
    pub resource: Name,
}

/// What was expected and what was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mismatch {
    /// Of which quota.
    pub quota: QuotaName,
    /// What the client expected.
    pub expected: u64,
    /// What is true.
    pub actual: u64,
}

/// A line of a hold that has less than is meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TooSmall {
    /// Where, and of what.
    pub quota: QuotaName,
    /// What was asked for.
    pub asked: Decimal,
    /// What is live of it.
    pub live: Decimal,
}

/// What is taken of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taken {
    /// Where, and of what.
    pub quota: QuotaName,
    /// Committed use.
    pub used: Decimal,
    /// Reserved use.
    pub held: Decimal,
}

/// More is taken than a limit would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BelowUse {
    /// What is taken, and where.
    pub taken: Taken,
    /// The effective limit that was asked for.
    pub limit: Decimal,
    /// used + held − limit.
    pub over_by: Decimal,
}

/// One (scope, resource) without room for what is asked of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blocking {
    /// Where, and of what.
    pub quota: QuotaName,
    /// The rule.
    pub rule: Rule,
    /// The ceiling of that rule.
    pub limit: Decimal,
    /// Committed use.
    pub used: Decimal,
    /// Reserved use.
    pub held: Decimal,
    /// What all lines of the request together ask here.
    pub requested: Decimal,
    /// used + held + requested − limit.
    pub shortfall: Decimal,
    /// False when the request exceeds all that could be taken or, of a budget, what is not yet spent of it.
    pub waiting_can_help: bool,
    /// The earliest log time at which it fits if nothing else happens, as far as it is known from
    /// holds that expire, overrides, scheduled changes, transfers, bursts and graces.
    pub fits_at: Option<LogTime>,
}

/// What stands against a booking at one quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BookingConflict {
    /// Where, and of what.
    pub quota: QuotaName,
    /// When.
    pub at: LogTime,
    /// The effective limit then.
    pub limit: Decimal,
    /// What other bookings have then.
    pub booked: Decimal,
    /// What holds that may still be alive then take besides.
    pub holds: Decimal,
    /// What is asked for.
    pub requested: Decimal,
    /// Some of those bookings.
    pub bookings: Vec<BookingId>,
    /// The largest of those holds.
    pub hold_ids: Vec<HoldId>,
}

impl Blocking {
    /// Whether `fits_at` may rely on the expiry of a hold.
    pub(crate) fn may_await_expiry(&self) -> bool {
        self.fits_at.is_some() && !self.held.is_zero() && !self.rule.is_pacing()
    }

    /// The warning that a quota admits nothing.
    pub(crate) fn zero_limit(quota: QuotaName) -> Self {
        let [limit, used, held, requested, shortfall] = [Decimal::ZERO; 5];
        Self {
            quota,
            rule: Rule::HardLimit,
            limit,
            used,
            held,
            requested,
            shortfall,
            waiting_can_help: false,
            fits_at: None,
        }
    }
}

pub(crate) fn precondition_failed(reason: &str, violations: Vec<String>) -> Rejection {
    Rejection::PreconditionFailed { reason: reason.into(), violations }
}

/// A failed precondition with one violation.
pub(crate) fn refusal(reason: &str, violation: impl Into<String>) -> Rejection {
    precondition_failed(reason, vec![violation.into()])
}

pub(crate) fn malformed(field: impl Into<String>, problem: impl ToString) -> Rejection {
    Rejection::Malformed(Malformed::new(field, problem))
}
