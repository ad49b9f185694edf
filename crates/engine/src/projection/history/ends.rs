//! The index of events that closed holds.
//!
//! Most holds have only two events, creation and closing, and one key per hold would cost more than deciding the
//! command. So holds whose ids differ only in the last byte share a record if they close between the same two flushes.
//! A hold closes once, so a lookup reads at most 256 entries, however long the neighbouring holds live.

use quorate_codec::{Corrupt, local};
use quorate_ledger::{HoldId, Revision};
use quorate_proto::storage::v1 as storage;

use super::{WHAT, key_at, within};
use crate::projection::ProjectionError;
use crate::projection::views::{ViewBatch, Views};

/// Those of a stretch that are not written yet, in the order of their events.
#[derive(Debug, Default)]
pub(super) struct Ends(Vec<(HoldId, Revision)>);

/// What the keys of a hold and its neighbours begin with, and which of them it is.
fn place(hold: HoldId) -> ([u8; 8], u8) {
    let [a, b, c, d, e, f, g, last] = hold.to_be_bytes();
    ([4, a, b, c, d, e, f, g], last)
}

impl Ends {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn push(&mut self, hold: HoldId, revision: Revision) {
        self.0.push((hold, revision));
    }

    pub(super) fn write(mut self, stretch: u32, batch: &mut ViewBatch<'_>) {
        self.0.sort_by_key(|(hold, _)| place(*hold).0);
        for ends in self.0.chunk_by(|(one, _), (next, _)| place(*one).0 == place(*next).0) {
            let (hold, first) = ends[0];
            let record = storage::Revisions {
                steps: ends.windows(2).map(|pair| pair[1].1 - pair[0].1).collect(),
                holds: ends.iter().map(|(hold, _)| place(*hold).1).collect(),
            };
            batch.put_message(&key_at(&within(stretch, &place(hold).0), first), &record);
        }
    }
}

/// The event that closed a hold, if it lies in a stretch.
pub(super) fn find(
    views: &Views<'_>,
    stretch: u32,
    hold: HoldId,
) -> Result<Option<Revision>, ProjectionError> {
    let (neighbours, own) = place(hold);
    let prefix = within(stretch, &neighbours);
    let in_record = |key: &[u8], value: &[u8]| {
        let holds = local::message::<storage::Revisions>(WHAT, value)?.holds;
        let Some(at) = holds.iter().position(|hold| *hold == own) else { return Ok(None) };
        let end = super::run(&prefix, key, value)?.get(at).copied();
        end.map(Some).ok_or_else(|| Corrupt::new(WHAT, "a hold has no end"))
    };
    let mut found = Ok(None);
    views.scan(&prefix, &key_at(&prefix, Revision::MAX), &mut |key, value| {
        found = in_record(key, value);
        found == Ok(None)
    })?;
    Ok(found?)
}
