//! Applies log entries to a copy of the state in memory, so that a recovery finds a failure before it writes.

use quorate_codec::batch;
use quorate_codec::batch::Reader;
use quorate_codec::event::Position;
use quorate_ledger::event::EpochCause;
use quorate_ledger::{Event, LogTime, Stamp};
use quorate_store::Batch;

use super::decide::decide;
use super::recovery::{AppliedState, RecoveryError};
use super::summary::attempt;
use super::{Replica, epoch, records};

/// Enough for 80 million holds to expire.
const MAX_TICKS: usize = 10_000;

/// A trial that has failed holds a half-applied state, and must be dropped.
pub(crate) struct Trial(Box<AppliedState>);

impl Trial {
    pub(crate) fn open(replica: &Replica) -> Result<Self, RecoveryError> {
        Ok(Self(Box::new(super::recovery::load(&*replica.store)?)))
    }

    /// Decides a batch and encodes its events and rows, as a replica does.
    pub(crate) fn apply(&mut self, packed: &[u8]) -> Result<(), String> {
        let (current, mut discarded) = (&mut *self.0, Batch::default());
        attempt(|| {
            let payload = batch::unpack(packed)?;
            let reader = Reader::open(&payload)?;
            current.time = current.time.max(reader.part().stamp.time);
            let stamp = Stamp { time: current.time, ..reader.part().stamp };
            epoch::start_pending(current, &payload, &mut discarded)?;
            decide(&mut current.state, stamp, reader, Position::default())?;
            Ok(())
        })?;
        self.write_rows()
    }

    /// Encodes the rows that have changed, as a checkpoint does.
    pub(crate) fn write_rows(&mut self) -> Result<(), String> {
        let state = &mut self.0.state;
        attempt(|| {
            let changed = state.take_changed();
            records::write(state, &changed, u64::MAX, &mut Batch::default());
            Ok(())
        })
    }

    /// Begins the epoch of a recovery, and returns its event.
    pub(crate) fn start_epoch(&mut self, clock_ms: u64) -> Event {
        let current = &mut *self.0;
        current.time = current.time.max(clock_ms);
        current.state.start_epoch(current.time, clock_ms, EpochCause::Recovery)
    }

    /// Ticks as a leader would, until nothing is due at `time`.
    pub(crate) fn tick(&mut self, time: LogTime) -> Result<(), String> {
        let tick = batch::encode(&Stamp::from(time), &[]);
        for _ in 0..MAX_TICKS {
            let before = self.0.state.revision();
            self.apply(&tick)?;
            if self.0.state.revision() == before {
                break;
            }
        }
        Ok(())
    }
}
