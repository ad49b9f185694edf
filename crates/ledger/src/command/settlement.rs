//! Changes of an existing hold.

use std::sync::Arc;

use rust_decimal::Decimal;

use super::{
    Action, Command, HoldAmount, HoldChange, ReportLease, check_amount_or_zero, check_count, check_duration,
    check_lines, check_lines_by,
};
use crate::retry::{Key, check_key};
use crate::{HoldId, Labels, Malformed, Name, Path};

/// How a command finds its hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HoldRef {
    Id(HoldId),
    /// The idempotency key of its reservation.
    Key(Key),
    /// Its name in a scope.
    Name(Path, Arc<str>),
}

impl HoldRef {
    pub fn named(scope: Path, name: &str) -> Result<Self, Malformed> {
        check_key("hold_name", name)?;
        Ok(Self::Name(scope, name.into()))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Settlement {
    Commit(Commit),
    Actual(Box<CommitActual>),
    /// Returns these amounts, first from the held part and then from the committed one. No lines mean everything.
    Release(Vec<HoldAmount>),
    /// The hold lives so long from log time now.
    Renew {
        ttl_ms: u64,
    },
    /// The new size of each of these lines, held and committed together.
    Resize(Vec<HoldAmount>),
    /// Starts a deferred cost.
    StartCost,
    Update(HoldChange),
    Report(Box<ReportLease>),
}

impl Settlement {
    pub fn release(lines: Vec<HoldAmount>) -> Result<Self, Malformed> {
        check_lines(lines).map(Self::Release)
    }

    pub fn renew(ttl_ms: u64) -> Result<Self, Malformed> {
        check_duration("ttl_ms", ttl_ms)?;
        Ok(Self::Renew { ttl_ms })
    }

    pub fn resize(lines: Vec<HoldAmount>) -> Result<Self, Malformed> {
        check_count(lines.len())?;
        check_lines_by(lines, check_amount_or_zero).map(Self::Resize)
    }

    pub fn update(change: HoldChange) -> Result<Self, Malformed> {
        if let HoldChange::RunTime(run_ms) = change {
            check_duration("run_ms", run_ms)?;
        }
        Ok(Self::Update(change))
    }

    /// The amounts that it names.
    pub fn lines(&self) -> &[HoldAmount] {
        match self {
            Self::Commit(commit) => &commit.lines,
            Self::Actual(actual) => &actual.lines,
            Self::Release(lines) | Self::Resize(lines) => lines,
            Self::Renew { .. } | Self::StartCost | Self::Update(_) | Self::Report(_) => &[],
        }
    }

    pub(super) fn verb(&self) -> &'static str {
        match self {
            Self::Commit(_) | Self::Actual(_) => "Commit",
            Self::Release(_) => "Release",
            Self::Renew { .. } => "Renew",
            Self::Resize(_) => "Resize",
            Self::StartCost => "StartCost",
            Self::Update(_) => "UpdateHold",
            Self::Report(_) => "ReportLease",
        }
    }
}

impl Command {
    pub fn settle(hold: HoldId, settlement: Settlement) -> Self {
        Action::Settle(HoldRef::Id(hold), settlement).into()
    }

    /// Commits all that is held.
    pub fn commit(hold: HoldId) -> Self {
        Self::settle(hold, Settlement::Commit(Commit { lines: Vec::new(), is_final: true, close: false }))
    }

    /// Releases the whole hold.
    pub fn release(hold: HoldId) -> Self {
        Self::settle(hold, Settlement::Release(Vec::new()))
    }
}

/// Makes a hold final: held becomes used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// No lines mean all that is held. An amount above the held one needs available capacity.
    pub lines: Vec<HoldAmount>,
    /// Whether the uncommitted rest is released. Otherwise it stays held.
    pub is_final: bool,
    /// Also ends the hold: its budgets stay spent, and its capacities are released.
    pub close: bool,
}

impl Commit {
    pub fn new(lines: Vec<HoldAmount>, is_final: bool, close: bool) -> Result<Self, Malformed> {
        if lines.is_empty() && !is_final {
            let problem = "is false, but without lines all is committed and nothing stays held";
            return Err(Malformed::new("final", problem));
        }
        let lines = check_lines_by(lines, check_amount_or_zero)?;
        if close && !is_final {
            return Err(Malformed::new("close", "ends the hold, so the rest cannot stay held"));
        }
        Ok(Self { lines, is_final, close })
    }
}

/// Records the actual use of a held call, and closes its hold. The hold may have expired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitActual {
    /// Of any budgets, at the scopes of the hold.
    pub lines: Vec<HoldAmount>,
    /// They replace the hold's labels with the same keys.
    pub labels: Labels,
    pub is_estimate: bool,
    pub cost: Option<Box<Decimal>>,
    /// The resources whose lines count only under a quota.
    pub optional: Vec<Name>,
}

impl CommitActual {
    pub fn new(lines: Vec<HoldAmount>, labels: Labels) -> Result<Self, Malformed> {
        check_count(lines.len())?;
        Ok(Self {
            lines: check_lines_by(lines, check_amount_or_zero)?,
            labels,
            is_estimate: false,
            cost: None,
            optional: Vec::new(),
        })
    }
}
