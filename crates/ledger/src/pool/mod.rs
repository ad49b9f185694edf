//! Shared pools: the loads under guarantees, the queue, the victims of reclaim, and bookings.

mod booking;
mod load;
mod order;
mod pass;
mod steps;
mod store;
mod timeline;

use std::sync::Arc;

use crate::access::Identity;
use crate::hold::{HoldFlags, Origin, Tags};
use crate::{HoldId, HoldLine, LogTime, Revision, ScopeId};

pub use self::booking::*;
pub(crate) use self::{load::*, order::*, pass::*, steps::*, store::*, timeline::*};

/// The standing of a request in the queue, and of its hold in a reclaim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Scheduling {
    /// A higher one is granted earlier, and preempted later.
    pub priority: i32,
    pub preemptible: bool,
    /// The hold outlasts its notice, until it is released.
    pub confirm_release: bool,
}

/// A queued reservation, apart from its lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitTerms {
    pub deadline: LogTime,
    pub scheduling: Scheduling,
    pub flags: HoldFlags,
    pub commit: bool,
    pub ttl_ms: Option<u64>,
    pub tags: Option<Arc<Tags>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiter {
    /// Its hold gets the same id.
    pub id: HoldId,
    /// As held. The first has the scope whose fair share applies.
    pub lines: Vec<HoldLine>,
    pub terms: WaitTerms,
    pub queued_at: LogTime,
    /// The actor with its identity, whose permissions are checked again at the grant.
    pub signed: Arc<str>,
    pub earmark: Option<Earmark>,
    /// Of its last change.
    pub revision: Revision,
}

/// Why room is kept for a waiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Earmark {
    /// Its own victims make the room.
    Claim,
    /// It also needs room that earlier victims free beyond the need of their claimants.
    DependentClaim,
    /// It is the head of the queue, and its backfill window has passed.
    Head,
}

/// Kept beside a live preemptible hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Preemptible {
    pub priority: i32,
    pub confirm_release: bool,
    pub notice: Option<Notice>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notice {
    pub root: ScopeId,
    /// It may have left the queue since.
    pub claimant: HoldId,
    pub until: LogTime,
    pub revision: Revision,
    pub is_overdue: bool,
}

/// The work that the queue of a tree leaves to later log entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Progress {
    /// When the next pass is due without an event.
    pub retry_at: Option<LogTime>,
    pub cursor: Option<Cursor>,
}

/// A scan, by arrival, of the waiters that a pass did not reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cursor {
    pub next: HoldId,
    /// When it last advanced, so that trees take turns.
    pub moved_at: LogTime,
    /// Room changed meanwhile. A restart at once would starve the last waiters.
    pub repeats: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PoolKey {
    Preemptible(HoldId),
    Waiter(HoldId),
    Progress(ScopeId),
    Flags(HoldId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PoolRow {
    Preemptible(HoldId, Preemptible),
    Waiter(Arc<Waiter>),
    Progress(ScopeId, Progress),
    Flags(HoldId, HoldFlags),
}

impl PoolRow {
    pub fn key(&self) -> PoolKey {
        match self {
            Self::Preemptible(hold, _) => PoolKey::Preemptible(*hold),
            Self::Waiter(waiter) => PoolKey::Waiter(waiter.id),
            Self::Progress(root, _) => PoolKey::Progress(*root),
            Self::Flags(hold, _) => PoolKey::Flags(*hold),
        }
    }
}

impl Waiter {
    pub fn origin(&self) -> Origin {
        Origin::of(Identity::of(&self.signed).0.into(), self.terms.tags.as_deref())
    }

    pub fn is_claimant(&self) -> bool {
        matches!(self.earmark, Some(Earmark::Claim | Earmark::DependentClaim))
    }

    pub(crate) fn home(&self) -> ScopeId {
        self.lines[0].scope
    }
}
