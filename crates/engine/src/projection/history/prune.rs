//! Drops the runs of removed events.

use quorate_proto::storage::v1::UpkeepCursor;

use super::{denied, run, stretch, within};
use crate::projection::ProjectionError;
use crate::projection::upkeep::{Page, Upkeep};
use crate::projection::views::{ViewBatch, Views};

const CURSOR: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 7];

/// A pass reads a whole stretch, so it waits until one event per so many retained ones has gone.
const RETAINED_PER_REMOVED: u64 = 8;

pub(super) fn step(
    views: &Views<'_>,
    batch: &mut ViewBatch<'_>,
    &Upkeep { removed, head, .. }: &Upkeep,
) -> Result<(), ProjectionError> {
    let mut cursor: UpkeepCursor = views.message(&CURSOR)?.unwrap_or_default();
    if cursor.next_key.is_empty() {
        if removed <= cursor.revision + head.saturating_sub(removed) / RETAINED_PER_REMOVED {
            return Ok(());
        }
        cursor.next_key = within(stretch(removed), &[]);
        batch.delete_range(&within(0, &[]), &cursor.next_key);
        batch.delete_range(&denied::move_key(0), &denied::move_key(removed));
        cursor.revision = removed;
    }
    let page = Page::read(views, &cursor.next_key, &within(stretch(cursor.revision) + 1, &[]))?;
    for (key, value) in &page.records {
        if run(&key[..key.len().saturating_sub(8)], key, value)?.last() <= Some(&removed) {
            batch.delete(key);
        }
    }
    batch.put_message(&CURSOR, &UpkeepCursor { next_key: page.next, ..cursor });
    Ok(())
}
