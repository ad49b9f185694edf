//! The events of waiters and victims.

use super::EventLine;
use crate::hold::Origin;
use crate::pool::{Earmark, NoticeCause, Progress, WaitTerms};
use crate::{HoldId, LogTime, Path, Rejection, ScopeId};

/// An event of a waiter or a victim. A grant is a `Reserved`, and the end of a notice an `Expired`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueEvent {
    pub hold: HoldId,
    pub origin: Origin,
    pub lines: Vec<EventLine>,
    /// Of a new waiter.
    pub alternatives: Vec<Vec<EventLine>>,
    pub change: QueueChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueChange {
    Queued(WaitTerms),
    Earmarked(Option<Earmark>),
    Dequeued(WaitEnd),
    Preempted { claimant: HoldId, until: LogTime, cause: Option<NoticeCause> },
    Overdue,
    Withdrawn,
    Prioritized(i32),
    Acknowledged,
}

impl QueueChange {
    /// The notice before the end of a run time is none.
    pub fn is_preemption(&self) -> bool {
        matches!(self, Self::Preempted { cause, .. } if *cause != Some(NoticeCause::RunTime))
    }
}

/// Why a waiter ended without a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitEnd {
    Cancelled,
    TimedOut,
    Rejected(Box<Rejection>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueScanned {
    pub root: ScopeId,
    pub path: Path,
    pub progress: Progress,
}
