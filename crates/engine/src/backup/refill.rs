//! Gives a restored store the events that its backup has left to the archive.

use quorate_audit::AuditError;
use quorate_audit::verify::follow;
use quorate_codec::event::Recorded;
use quorate_codec::{block, keys};
use quorate_ledger::Revision;
use quorate_store::{Batch, Space, StateStore, StoreError};

use super::BackupError;
use super::roll_forward::Target;
use super::verify::Verified;
use crate::archive::export::Selection;
use crate::archive::lineage::Lineages;

/// Returns the last event that stays missing, because it has expired or there is no archive; 0 for none.
pub(super) fn run(
    store: &dyn StateStore,
    backup: &Verified,
    archive: Option<&Lineages>,
) -> Result<Revision, BackupError> {
    let (needed, last) = (backup.header.removed.size() + 1, backup.header.omitted.size());
    let archive = match archive {
        _ if !backup.header.is_thin() => return Ok(0),
        None => return Ok(last),
        Some(archive) => archive,
    };
    let refused = |problem: &dyn std::fmt::Display| {
        BackupError::Refused(format!(
            "the backup leaves the events {needed} to {last} to the archive: {problem}\nto restore without them, use a \
             configuration without [archive] and backup.omit_archived"
        ))
    };
    let history = &archive.get(backup.lineage).map_err(|problem| refused(&problem))?.history;
    // A lifecycle rule removes the oldest segments; a gap after them is a loss.
    let first = needed.max(history.listing.first().unwrap_or(1)).min(last);
    let reached = history.listing.reach(first - 1);
    if reached < last {
        return Err(refused(&format_args!("{} lacks event {}", archive.destination, reached + 1)));
    }
    let export =
        history.export(Selection::events(first, Target::Revision(last))).map_err(BackupError::failed)?;
    let (mut entry, mut root, mut written) = (Vec::<Recorded>::new(), None, Ok(()));
    // The root in the signed backup vouches for the events, whoever has signed the segments.
    let followed = follow(export, &[], |tree, event| {
        let Some(event) = event.filter(|event| event.revision <= last) else { return Ok(()) };
        if entry.last().is_some_and(|before| before.position != event.position) {
            written = write_entry(store, &mut entry);
        }
        root = (event.revision == last).then(|| tree.root());
        entry.push(event);
        written.clone().map_err(|error| AuditError::Checkpoint(error.to_string()))
    });
    written?;
    followed.map_err(|error| refused(&error))?;
    if root != Some(backup.header.omitted.root()) {
        return Err(refused(&format_args!("{} has another history", archive.destination)));
    }
    write_entry(store, &mut entry)?;
    Ok(if first > needed { first - 1 } else { 0 })
}

/// Not packed, since the store compresses many blocks together.
fn write_entry(store: &dyn StateStore, entry: &mut Vec<Recorded>) -> Result<(), StoreError> {
    let (key, mut events, mut batch) = (keys::block(entry[0].revision), vec![keys::FORMAT], Batch::default());
    entry.drain(..).for_each(|event| block::push(&event.bytes, &mut events));
    batch.put(Space::Events, key, events);
    store.write(batch)
}
