//! Holds: reservations, and what becomes of them.

pub(crate) mod index;
mod job;
mod names;
mod overdraft;
mod packed;
mod table;
mod unsettled;

use std::num::NonZeroU64;
use std::ops::{Deref, DerefMut};
use std::slice;
use std::sync::Arc;

use crate::value::Rising;
use crate::{Amount, Labels, LogTime, Place, ResourceId, Revision, ScopeId};

pub(crate) use self::table::*;
pub use self::{index::*, job::*, names::*, overdraft::*, packed::*, unsettled::*};

/// How many closed holds are remembered, so that a second release is told from an unknown hold.
pub const CLOSED_HOLDS_KEPT: usize = 100_000;

/// A hold is named by the revision that created it, plus the offset of its epoch.
pub type HoldId = Revision;

/// Where a hold is in its life: HELD → COMMITTED → RELEASED, HELD → RELEASED, or HELD → EXPIRED.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldState {
    /// Reserved; a part of it may be committed already.
    Held,
    /// Final: an allocation.
    Committed,
    /// Given back.
    Released,
    /// Given back because its time was up.
    Expired,
}

/// A live reservation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// Its name.
    pub id: HoldId,
    /// What it takes, in the order of the request, each (scope, resource) once. None is empty.
    pub lines: HoldLines,
    /// When it was reserved.
    pub created_at: LogTime,
    /// From when on what is held of it is dead; lives until resolved when absent.
    pub expires_at: Option<NonZeroU64>,
    /// The revision of its last change.
    pub revision: Revision,
    /// Who reserved it.
    pub actor: Arc<str>,
    /// To find it by.
    pub tags: Option<Arc<Tags>>,
}

/// Kept beside the few holds that have any.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct HoldFlags {
    /// Bookings and guarantees ignore its expiry.
    pub lasting: bool,
    /// Its capacities cost nothing yet.
    pub defer_cost: bool,
    /// It counts as spent if it expires.
    pub lease: bool,
}

impl HoldFlags {
    #[inline]
    pub fn any(self) -> bool {
        self.lasting || self.defer_cost || self.lease
    }
}

/// Where a hold comes from. Whatever happens to it says so again: who sees only that knows whose it was.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// Who reserved it.
    pub actor: Arc<str>,
    /// Who consumes it.
    pub consumer: Option<Arc<str>>,
    /// The job it is for.
    pub job: Option<Arc<str>>,
}

impl Origin {
    #[inline]
    pub(crate) fn of(actor: Arc<str>, tags: Option<&Tags>) -> Self {
        Self {
            actor,
            consumer: tags.and_then(|tags| tags.consumer.clone()),
            job: tags.and_then(|tags| tags.job.clone()),
        }
    }
}

/// What a client attached to a hold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tags {
    /// The job it is for.
    pub job: Option<Arc<str>>,
    /// Who consumes it.
    pub consumer: Option<Arc<str>>,
    /// Anything else.
    pub labels: Labels,
}

/// One part of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HoldLine {
    /// Where it is taken; all ancestors are charged too.
    pub scope: ScopeId,
    /// What is taken.
    pub resource: ResourceId,
    /// How much is held.
    pub held: Amount,
    /// How much is committed.
    pub used: Amount,
}

impl HoldLine {
    pub(crate) fn place(&self) -> Place {
        (self.scope, self.resource)
    }

    /// Held and committed together.
    #[inline]
    pub fn live(&self) -> Amount {
        self.held.plus(self.used)
    }

    /// Whether nothing is left of it.
    pub fn is_empty(&self) -> bool {
        self.held.is_zero() && self.used.is_zero()
    }
}

/// The lines of a hold. Most have one, which lies within: there may be tens of millions of holds. With a `SmallVec`
/// each would take 16 bytes more, since that needs room to say how many lines there are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldLines(Lines);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Lines {
    One(HoldLine),
    Many(Box<[HoldLine]>),
}

impl HoldLines {
    fn state(&self) -> HoldState {
        if self.iter().any(|line| !line.held.is_zero()) { HoldState::Held } else { HoldState::Committed }
    }
}

impl Deref for HoldLines {
    type Target = [HoldLine];

    #[inline]
    fn deref(&self) -> &[HoldLine] {
        match &self.0 {
            Lines::One(line) => slice::from_ref(line),
            Lines::Many(lines) => lines,
        }
    }
}

impl DerefMut for HoldLines {
    fn deref_mut(&mut self) -> &mut [HoldLine] {
        match &mut self.0 {
            Lines::One(line) => slice::from_mut(line),
            Lines::Many(lines) => lines,
        }
    }
}

impl<'a> IntoIterator for &'a HoldLines {
    type Item = &'a HoldLine;
    type IntoIter = slice::Iter<'a, HoldLine>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl FromIterator<HoldLine> for HoldLines {
    fn from_iter<I: IntoIterator<Item = HoldLine>>(lines: I) -> Self {
        let mut lines = lines.into_iter();
        Self(match (lines.next(), lines.next()) {
            (Some(line), None) => Lines::One(line),
            (first, second) => Lines::Many(first.into_iter().chain(second).chain(lines).collect()),
        })
    }
}

impl Hold {
    /// Held while anything of it is; then committed.
    pub fn state(&self) -> HoldState {
        self.lines.state()
    }

    /// Where it comes from.
    pub fn origin(&self) -> Origin {
        Origin::of(self.actor.clone(), self.tags.as_deref())
    }

    /// Whether what is held of it is dead at a time.
    #[inline]
    pub fn is_expired(&self, now: LogTime) -> bool {
        self.expires_at.is_some_and(|end| now >= end.get())
    }
}

/// How a hold ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Closing {
    /// The hold.
    pub hold: HoldId,
    /// What became of it.
    pub state: HoldState,
    /// The event that closed it.
    pub revision: Revision,
}

/// The most recently closed holds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ClosedHolds {
    by_hold: Rising<HoldId, Revision>,
    /// In the order of closing, to forget the oldest first.
    by_revision: Rising<Revision, Closing>,
    /// Whose they were, under authentication.
    scopes: Rising<Revision, ScopeId>,
}

impl ClosedHolds {
    pub(super) fn get(&self, hold: HoldId) -> Option<&Closing> {
        self.at(*self.by_hold.get(hold)?)
    }

    pub(super) fn at(&self, revision: Revision) -> Option<&Closing> {
        self.by_revision.get(revision)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Closing> {
        self.iter_from(0)
    }

    pub(super) fn iter_from(&self, revision: Revision) -> impl Iterator<Item = &Closing> {
        self.by_revision.iter_from(revision).map(|(_, closing)| closing)
    }

    /// The one that is forgotten next, if there is no room for another.
    pub(super) fn next_forgotten(&self) -> Option<Revision> {
        let oldest = self.by_revision.first().map(|(revision, _)| revision);
        oldest.filter(|_| self.by_revision.len() >= CLOSED_HOLDS_KEPT)
    }

    pub(super) fn scope_at(&self, revision: Revision) -> Option<ScopeId> {
        self.scopes.get(revision).copied()
    }

    pub(super) fn scope_of(&self, hold: HoldId) -> Option<ScopeId> {
        self.scope_at(*self.by_hold.get(hold)?)
    }

    pub(super) fn insert(&mut self, closing: Closing, scope: Option<ScopeId>) {
        if let Some(scope) = scope {
            self.scopes.insert(closing.revision, scope);
        }
        self.by_hold.insert(closing.hold, closing.revision);
        self.by_revision.insert(closing.revision, closing);
    }

    pub(super) fn remove(&mut self, revision: Revision) {
        if let Some(closing) = self.by_revision.remove(revision) {
            self.by_hold.remove(closing.hold);
            self.scopes.remove(revision);
        }
    }
}

/// A booking is named as a hold is: by its revision, plus the offset of its epoch.
pub type BookingId = u64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_of_one_line_takes_little_and_no_room_elsewhere() {
        assert!(size_of::<PackedHold>() <= 96, "{} bytes", size_of::<PackedHold>());
        let line = |scope| HoldLine {
            scope: ScopeId(scope),
            resource: ResourceId(1),
            held: Amount::zero(2),
            used: Amount::zero(2),
        };
        for count in 0..4 {
            let lines: HoldLines = (0..count).map(line).collect();
            assert!(lines.iter().copied().eq((0..count).map(line)));
            assert_eq!(matches!(lines.0, Lines::One(_)), count == 1);
        }
    }
}
