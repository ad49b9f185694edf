//! The events of waiters and victims.

use std::sync::Arc;

use super::EventLine;
use crate::hold::{HoldFlags, Origin};
use crate::pool::{Earmark, Progress, Scheduling, WaitTerms};
use crate::{HoldId, LogTime, Path, Rejection, ScopeId};

/// An event of a waiter or a victim. A grant is a `Reserved`, and the end of a notice an `Expired`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueEvent {
    pub hold: HoldId,
    pub origin: Origin,
    pub lines: Vec<EventLine>,
    pub change: QueueChange,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueChange {
    Queued(WaitTerms),
    Earmarked(Option<Earmark>),
    Dequeued(WaitEnd),
    Preempted { claimant: HoldId, until: LogTime },
    Overdue,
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

/// The additions to a `Reserved` that is preemptible, has flags or has waited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scheduled {
    pub scheduling: Scheduling,
    pub flags: HoldFlags,
    /// The time and the actor of a queued request.
    pub queued: Option<(LogTime, Arc<str>)>,
}
