//! Epochs: a restore or a recovery cuts the history, and the revisions after the cut are used again.
//!
//! Clients may still know holds and positions of the lost future. So each epoch numbers its holds in a range of its
//! own, and a position is judged together with the epoch in which it was handed out.

use super::State;
use crate::value::version::Version;
use crate::{HoldId, LogTime, Revision, rules};

/// The first cluster version with epochs.
pub const EPOCHS_SINCE: Version = 13;

/// Hold ids per millisecond between two epochs. Ranges overlap only if the lost future averaged a million events a
/// second; ids stay below 2^53, which JSON numbers hold exactly, until the year 2255.
const HOLDS_PER_MS: u64 = 1_000;

/// For so long after a cut, a position without an epoch id is not trusted. Not for ever: clients that know nothing of
/// epochs could never resume a watch again.
const QUARANTINE_MS: u64 = 24 * 60 * 60 * 1_000;

/// A span of the history between two cuts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Epoch {
    /// When it began by the wall clock, so that it differs from other restores of the same backup; 0 for the original epoch.
    pub id: u64,
    /// Of the event that began it.
    pub first: Revision,
}

impl Epoch {
    /// What the id of a hold exceeds the revision that created it by.
    #[inline]
    pub fn hold_offset(self) -> u64 {
        self.id.saturating_mul(HOLDS_PER_MS)
    }
}

impl State {
    /// How many restores and recoveries led to this ledger.
    pub fn epoch_count(&self) -> u64 {
        self.globals.epochs.len() as u64
    }

    /// Those after the original one, oldest first.
    pub fn epochs(&self) -> &[Epoch] {
        &self.globals.epochs
    }

    /// The current epoch.
    #[inline]
    pub fn epoch(&self) -> Epoch {
        self.globals.epochs.last().copied().unwrap_or_default()
    }

    pub(super) fn epoch_at(&self, revision: Revision) -> Epoch {
        self.globals.epochs.iter().rfind(|epoch| epoch.first <= revision).copied().unwrap_or_default()
    }

    /// The id of a hold that the next event creates.
    #[inline]
    pub fn next_hold(&self) -> HoldId {
        (self.revision + 1).saturating_add(self.epoch().hold_offset())
    }

    /// The id of the current epoch, if conditions and page tokens carry it.
    pub fn fencing_epoch(&self) -> Option<u64> {
        Some(self.epoch().id).filter(|id| *id > 0 && self.has(rules::EPOCH_FENCES))
    }

    /// The id of a schedule or a loan that an event creates.
    pub(crate) fn schedule_id(&self, revision: Revision) -> u64 {
        let offset = self.fencing_epoch().map_or(0, |_| self.epoch_at(revision).hold_offset());
        revision.saturating_add(offset)
    }

    /// Whether a client means this schedule or loan. Clients that know no epochs name it by its revision.
    pub(crate) fn names_schedule(&self, named: u64, id: u64, now: LogTime) -> bool {
        let epoch = self.epoch();
        let is_trusted = now >= epoch.id.saturating_add(QUARANTINE_MS);
        named == id || is_trusted && named.checked_add(epoch.hold_offset()) == Some(id)
    }

    /// The version of a template that follows one.
    pub(crate) fn next_template_version(&self, version: u64) -> u64 {
        version.max(self.fencing_epoch().map_or(0, |_| self.floors().unknown)).saturating_add(1)
    }

    /// A lower bound of the ids of the holds that were made after a revision.
    pub(crate) fn first_hold_after(&self, revision: Revision) -> HoldId {
        (revision + 1).saturating_add(self.epoch_at(revision).hold_offset())
    }

    /// The revision that would have created a hold; `None` for an id of a lost future.
    pub fn revision_of_hold(&self, hold: HoldId) -> Option<Revision> {
        let of_hold = self.globals.epochs.iter().rfind(|epoch| epoch.hold_offset() < hold);
        let epoch = of_hold.copied().unwrap_or_default();
        let revision = hold - epoch.hold_offset();
        (self.epoch_at(revision) == epoch).then_some(revision)
    }

    /// Checks the position of a reader who has seen the events up to `seen`, in the epoch with `epoch_id` if it says.
    ///
    /// # Errors
    ///
    /// The revision to resume from, when some of what it has seen is lost, or may be.
    pub fn check_position(
        &self,
        seen: Revision,
        epoch_id: Option<u64>,
        now: LogTime,
    ) -> Result<(), Revision> {
        let mut epochs = self.globals.epochs.iter();
        let cut = match epoch_id {
            None => epochs.find(|epoch| now < epoch.id.saturating_add(QUARANTINE_MS)),
            Some(0) => epochs.next(),
            Some(id) if epochs.any(|epoch| epoch.id == id) => epochs.next(),
            // Another restore of the same backup: its history may have parted from this one at any cut.
            Some(_) => return Err(self.globals.epochs.first().map_or(1, |epoch| epoch.first)),
        };
        cut.filter(|next| seen >= next.first).map_or(Ok(()), |next| Err(next.first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::EpochCause;

    const FIRST: u64 = 1_800_000_000_000;
    const SECOND: u64 = FIRST + 2 * QUARANTINE_MS;

    /// Cut after the revisions 10 and 20.
    fn twice_cut() -> State {
        let mut state = State::default();
        for (revision, time) in [(10, FIRST), (20, SECOND)] {
            state.revision = revision;
            state.start_epoch(time, time, EpochCause::Restore);
        }
        state.revision = 30;
        state
    }

    #[test]
    fn a_position_holds_up_to_the_end_of_its_epoch() {
        let state = twice_cut();
        let check = |seen, epoch_id| state.check_position(seen, Some(epoch_id), SECOND);
        assert_eq!([check(10, 0), check(11, 0), check(25, 0)], [Ok(()), Err(11), Err(11)]);
        assert_eq!([check(20, FIRST), check(21, FIRST), check(30, SECOND)], [Ok(()), Err(21), Ok(())]);
        assert_eq!(check(15, FIRST + 1), Err(11));
    }

    #[test]
    fn a_position_without_an_epoch_is_refused_behind_a_recent_cut() {
        let state = twice_cut();
        let check = |seen, now| state.check_position(seen, None, now);
        assert_eq!([check(20, SECOND), check(21, SECOND + QUARANTINE_MS - 1)], [Ok(()), Err(21)]);
        assert_eq!(check(21, SECOND + QUARANTINE_MS), Ok(()));
        assert_eq!(State::default().check_position(5, None, 0), Ok(()));
    }

    #[test]
    fn restores_at_one_log_time_get_different_and_rising_ids() {
        let id = |clock_ms| {
            let mut state = twice_cut();
            state.start_epoch(SECOND, clock_ms, EpochCause::Restore);
            state.epoch().id - SECOND
        };
        assert_eq!([id(SECOND - 9), id(SECOND - 7), id(SECOND), id(SECOND + 5)], [9, 7, 1, 5]);
    }

    #[test]
    fn a_hold_id_of_a_lost_future_names_no_revision() {
        let state = twice_cut();
        let of = |epoch_id: u64, revision: u64| state.revision_of_hold(epoch_id * HOLDS_PER_MS + revision);
        assert_eq!([of(0, 10), of(FIRST, 12), of(SECOND, 22)], [Some(10), Some(12), Some(22)]);
        assert_eq!([of(0, 12), of(FIRST, 22), of(SECOND, 12), of(FIRST + 1, 12)], [None; 4]);
        assert_eq!(state.next_hold(), SECOND * HOLDS_PER_MS + 31);
    }
}
