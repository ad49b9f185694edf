//! Background work on written records: roll-ups and pruning. Each step is one bounded, atomic batch, so
//! readers and restarts see whole records.

use quorate_codec::block;
use quorate_ledger::value::version::Version;
use quorate_ledger::{LogTime, Revision};

use super::usage::{Period, Retention};
use super::views::Views;
use super::{Journal, ProjectionError};

/// Older releases cannot read the results.
pub const SINCE: Version = 14;

/// Most records of one step.
pub(super) const STEP: usize = if cfg!(test) { 3 } else { 1_024 };

/// The limits of pruning and roll-ups. Neither goes beyond the removed events.
#[derive(Debug, Clone, Copy, Default)]
pub struct Upkeep {
    pub(super) removed: Revision,
    pub(super) head: Revision,
    /// A whole hour. Earlier sums are kept by the hour.
    pub(super) hours_before: LogTime,
    /// A whole day. Earlier sums are kept by the day.
    pub(super) days_before: LogTime,
    pub(super) prunes_tree: bool,
    pub(super) version: Version,
}

/// The last removed event, and the time of the next. Finding them reads a whole block.
#[derive(Debug, Clone, Copy)]
pub(super) struct Horizon(Revision, LogTime);

impl Horizon {
    pub(super) fn of(journal: &dyn Journal) -> Result<Self, ProjectionError> {
        let (removed, mut oldest) = (journal.horizon()?, Ok(0));
        if removed > 0 {
            journal.blocks(removed + 1, &mut |stored| {
                oldest = block::in_full(stored).and_then(|full| {
                    block::events(&full)?.first().map_or(Ok(0), |event| Ok(block::event(event)?.log_time_ms))
                });
                false
            })?;
        }
        Ok(Self(removed, oldest?))
    }
}

impl Upkeep {
    pub(super) fn of(
        Horizon(removed, oldest): Horizon,
        head: Revision,
        Retention([minutes, hours, _]): Retention,
        prunes_tree: bool,
        version: Version,
        now: LogTime,
    ) -> Self {
        let before =
            |age, period: Period| oldest.min(now.saturating_sub(age)) / period.length() * period.length();
        Self {
            removed,
            head,
            hours_before: before(minutes, Period::Hour),
            days_before: before(hours.max(minutes), Period::Day),
            prunes_tree,
            version,
        }
    }
}

/// The records of one step.
pub(super) struct Page {
    pub records: Vec<(Vec<u8>, Vec<u8>)>,
    /// The first key of the next page; empty after the last.
    pub next: Vec<u8>,
}

impl Page {
    pub(super) fn read(views: &Views<'_>, from: &[u8], to: &[u8]) -> Result<Self, ProjectionError> {
        let (mut page, mut bytes) = (Self { records: Vec::new(), next: Vec::new() }, 0);
        views.scan(from, to, &mut |key, value| {
            if page.records.len() == STEP || bytes > 64 * STEP {
                page.next = key.to_vec();
            } else {
                bytes += value.len();
                page.records.push((key.to_vec(), value.to_vec()));
            }
            page.next.is_empty()
        })?;
        Ok(page)
    }
}
