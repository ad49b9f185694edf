//! Shared pools: the loads under guarantees, the queue, the victims of reclaim, and bookings.

mod booking;
mod history;
mod leaders;
pub(crate) mod legacy;
mod load;
mod needs;
mod order;
mod steps;
mod store;
mod timeline;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::sync::Arc;

use crate::access::Identity;
use crate::hold::{BookingId, HoldFlags, HoldName, JobTerms, Origin, QueuedOverdraft, Tags};
use crate::{HoldId, HoldLine, LogTime, Revision, ScopeId, Tree};

pub use self::{booking::*, history::*};
pub(crate) use self::{leaders::*, load::*, needs::*, order::*, steps::*, store::*, timeline::*};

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
    pub name: Option<Arc<str>>,
    pub run_ms: Option<u64>,
    pub acknowledge_within_ms: Option<u64>,
    pub draw: Option<Draw>,
    pub overdraft: Option<Arc<QueuedOverdraft>>,
}

/// The part of a waiter that a booking covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Draw {
    pub booking: BookingId,
    /// A bit for each covered line, from the lowest.
    pub lines: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Waiter {
    /// Its hold gets the same id.
    pub id: HoldId,
    /// As held. The first has the scope whose fair share applies.
    pub lines: Vec<HoldLine>,
    /// Empty, or two and more. `lines` is then the first, or the last that had an earmark.
    pub alternatives: Vec<Vec<HoldLine>>,
    pub terms: WaitTerms,
    pub queued_at: LogTime,
    /// The actor with its identity, whose permissions are checked again at the grant.
    pub signed: Arc<str>,
    pub earmark: Option<Earmark>,
    /// Of its last change.
    pub revision: Revision,
    /// The revision of its appointment as a head, or else of its claim; 0 before cluster version 15.
    pub seniority: Revision,
}

/// Why room is kept for a waiter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Earmark {
    /// Its own victims make the room.
    Claim,
    /// It also needs room that earlier victims free beyond the need of their claimants.
    DependentClaim,
    /// It is a head of the queue: its backfill window has passed.
    Head,
}

/// Kept beside a live preemptible hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Preemptible {
    pub priority: i32,
    pub confirm_release: bool,
    pub notice: Option<Notice>,
    /// That of its waiter, or the revision of its grant or growth. It is a guest of the heads with a lower one.
    pub seniority: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notice {
    pub root: ScopeId,
    /// It may have left the queue since; 0 for none.
    pub claimant: HoldId,
    pub until: LogTime,
    pub revision: Revision,
    pub is_overdue: bool,
    /// `None` before cluster version 15.
    pub cause: Option<NoticeCause>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NoticeCause {
    Guarantee,
    Guest,
    Priority,
    Booking,
    Cut,
    RunTime,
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
    Job(HoldId),
    Name(HoldId),
    History(ScopeId),
    Retired(ScopeId),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PoolRow {
    Preemptible(HoldId, Preemptible),
    Waiter(Arc<Waiter>),
    Progress(ScopeId, Progress),
    Flags(HoldId, HoldFlags),
    Job(HoldId, JobTerms),
    Name(HoldId, HoldName),
    History(ScopeId, Arc<History>),
    Retired(ScopeId, Arc<Retired>),
}

impl PoolRow {
    pub fn key(&self) -> PoolKey {
        match self {
            Self::Preemptible(hold, _) => PoolKey::Preemptible(*hold),
            Self::Waiter(waiter) => PoolKey::Waiter(waiter.id),
            Self::Progress(root, _) => PoolKey::Progress(*root),
            Self::Flags(hold, _) => PoolKey::Flags(*hold),
            Self::Job(hold, _) => PoolKey::Job(*hold),
            Self::Name(hold, _) => PoolKey::Name(*hold),
            Self::History(scope, _) => PoolKey::History(*scope),
            Self::Retired(root, _) => PoolKey::Retired(*root),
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

    pub(crate) fn is_head(&self) -> bool {
        self.earmark == Some(Earmark::Head)
    }

    /// The position of its lines among its alternatives.
    pub fn alternative(&self) -> u8 {
        (0..=u8::MAX)
            .zip(&self.alternatives)
            .find(|(_, lines)| **lines == self.lines)
            .map_or(0, |found| found.0)
    }

    /// The lines of each alternative.
    pub fn choices(&self) -> &[Vec<HoldLine>] {
        if self.alternatives.is_empty() { std::slice::from_ref(&self.lines) } else { &self.alternatives }
    }

    /// The waiter with each alternative as its lines. A claim is for one of them.
    pub(crate) fn variants(&self) -> impl Iterator<Item = Cow<'_, Self>> {
        self.choices().iter().map(|lines| {
            if *lines == self.lines {
                return Cow::Borrowed(self);
            }
            let earmark = self.earmark.filter(|_| self.is_head());
            Cow::Owned(Self { lines: lines.clone(), earmark, ..self.clone() })
        })
    }

    /// The capacities for which it needs room: a booking has that of its drawn lines.
    pub(crate) fn demand(&self, tree: &Tree) -> Demand {
        tree.undrawn(&self.lines, self.terms.draw)
    }

    /// The same of each alternative.
    pub(crate) fn demands(&self, tree: &Tree) -> impl Iterator<Item = Demand> {
        self.choices().iter().map(|lines| tree.undrawn(lines, self.terms.draw))
    }

    pub(crate) fn booking(&self) -> Option<BookingId> {
        self.terms.draw.map(|draw| draw.booking)
    }

    pub(crate) fn priority(&self) -> i32 {
        self.terms.scheduling.priority
    }

    pub(crate) fn turn(&self) -> Turn {
        Turn { priority: Reverse(self.priority()), id: self.id }
    }

    /// How long its hold would count beside bookings, if the request says so.
    pub(crate) fn span_ms(&self) -> Option<u64> {
        self.terms.run_ms.or(self.terms.ttl_ms.filter(|_| !self.terms.flags.lasting))
    }

    /// The planned end of its hold and the end of its run time, after a start at a time; `LogTime::MAX` for none.
    pub(crate) fn ends(&self, tree: &Tree, start: LogTime) -> [LogTime; 2] {
        let [ttl, run] = tree.default_spans(self.lines.iter().map(HoldLine::place));
        let ttl = self.terms.ttl_ms.or(ttl).filter(|_| !self.terms.flags.lasting && !self.terms.commit);
        let spans = [self.terms.run_ms.or(ttl.into_iter().chain(run).min()), self.terms.run_ms.or(run)];
        spans.map(|span| span.map_or(LogTime::MAX, |span| start.saturating_add(span)))
    }

    pub(crate) fn is_firm(&self) -> bool {
        !self.terms.scheduling.preemptible
    }

    pub(crate) fn home(&self) -> ScopeId {
        self.lines[0].scope
    }
}
