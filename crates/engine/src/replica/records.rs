//! Where the records of the rows lie. What comes at one end of its keys and goes somewhere else, as holds and
//! requests do by the million, is not stored with what changes everywhere: it would be written anew with that.
//!
//! One space after the other, they are in the order of their keys.

use quorate_codec::{keys, rows};
use quorate_ledger::apply::{TOGETHER, warm_rows};
use quorate_ledger::money::BookKey;
use quorate_ledger::retry::KeySlot;
use quorate_ledger::state::RowKey;
use quorate_ledger::{HoldId, RequestId, Revision, State};
use quorate_store::{Batch, Space, StateStore, StoreError};

/// The spaces with rows.
pub const WITH_REQUESTS: &[Space] = &[Space::Rows, Space::Holds, Space::Closed, Space::Requests];

/// Those with what a state is read for.
pub const WITHOUT_REQUESTS: &[Space] = &[Space::Rows, Space::Holds, Space::Closed];

/// Where the record with a row lies.
pub const fn space_of(key: RowKey) -> Space {
    match key {
        RowKey::Hold(_) | RowKey::HoldKey(_) => Space::Holds,
        RowKey::Closed(_) => Space::Closed,
        RowKey::Request(_) | RowKey::Key(_) => Space::Requests,
        RowKey::Ledger
        | RowKey::Globals
        | RowKey::Resource(_)
        | RowKey::Template(_)
        | RowKey::Scope(_)
        | RowKey::Account(..)
        | RowKey::Price(_)
        | RowKey::Billing(_)
        | RowKey::Booking(_)
        | RowKey::Principal(_)
        | RowKey::PathHistory(_)
        | RowKey::Automation(_)
        | RowKey::Lots(..)
        | RowKey::Receipt(_)
        | RowKey::PriceEntry(..)
        | RowKey::Credit(..)
        | RowKey::Unsettled(_)
        | RowKey::Pool(_)
        | RowKey::Book(_)
        | RowKey::Transfer(_) => Space::Rows,
    }
}

/// So many forgotten requests are removed as one range. Of fewer it is not worth it: each range costs whoever reads.
const MANY_FORGOTTEN: usize = 256;

/// Takes the forgotten requests out of the changed rows, and deletes them as one range, if they are many.
pub(super) fn delete_forgotten(state: &State, changed: &mut Vec<RowKey>, batch: &mut Batch) {
    // Requests are mostly forgotten from the front: before the record of the oldest there is nothing any more.
    let Some((oldest, _)) = state.decided_from(RequestId::default()).next() else { return };
    let kept = RowKey::Request(*keys::requests_beside(oldest).start());
    let first = changed.partition_point(|key| space_of(*key) != Space::Requests);
    let forgotten = first..changed.partition_point(|key| *key < kept);
    if forgotten.len() >= MANY_FORGOTTEN {
        batch.delete_range(Space::Requests, keys::record(changed[first]), keys::record(kept));
        changed.drain(forgotten);
    }
}

/// Adds to a batch the records of rows that changed, ascending, as they are now.
pub(super) fn write(state: &State, changed: &[RowKey], first_new_hold: HoldId, batch: &mut Batch) {
    let mut last = None;
    for part in changed.chunks(TOGETHER) {
        warm_rows(state, part);
        part.iter().for_each(|key| write_one(state, *key, first_new_hold, &mut last, batch));
    }
}

/// Adds to a batch all records that rows share, in the place of those under the keys of an earlier program.
pub(super) fn write_anew(state: &State, batch: &mut Batch) {
    tracing::info!("writing holds and requests of an earlier program anew, once; this may take some seconds");
    for space in [Space::Holds, Space::Closed, Space::Requests] {
        batch.delete_range(space, keys::ROWS.0, keys::ROWS.1);
    }
    let holds = state.live_holds_from(0).map(|hold| RowKey::Hold(hold.id));
    let closed = state.closings(0..=Revision::MAX).map(|closing| RowKey::Closed(closing.revision));
    let requests = state.decided_from(RequestId::default()).map(|(id, _)| RowKey::Request(id));
    let mut last = None;
    let hold_keys = state.hold_keys_from(0).map(|(id, _)| RowKey::HoldKey(id));
    let keys = state.keys_from(KeySlot(0)).map(|(slot, _)| RowKey::Key(slot));
    holds
        .chain(hold_keys)
        .chain(closed)
        .chain(requests)
        .chain(keys)
        .for_each(|key| write_one(state, key, HoldId::MAX, &mut last, batch));
}

/// The record with a row, unless it is that of the last one: those of one record come one after the other.
#[inline]
fn write_one(
    state: &State,
    key: RowKey,
    first_new_hold: HoldId,
    last: &mut Option<RowKey>,
    batch: &mut Batch,
) {
    if last.is_some_and(|last| keys::are_together(last, key)) {
        return;
    }
    *last = Some(key);
    match rows::record_of(state, key) {
        Some(record) => batch.put(space_of(key), keys::record(key), record),
        // Most holds of a gateway come and go between two checkpoints, and need no tombstones.
        None if first_hold_of(key).is_some_and(|hold| hold >= first_new_hold) => {}
        None => batch.delete(space_of(key), keys::record(key)),
    }
}

/// The first hold that the record with a row can be about.
fn first_hold_of(key: RowKey) -> Option<HoldId> {
    match key {
        RowKey::Hold(id) | RowKey::HoldKey(id) => Some(*keys::holds_beside(id).start()),
        RowKey::Billing(id)
        | RowKey::Book(
            BookKey::Claims(id) | BookKey::Markup(id) | BookKey::Meterer(id) | BookKey::Overdraft(id),
        ) => Some(id),
        _ => None,
    }
}

/// Visits the records of `from..to` in the order of their keys until `visit` returns false. Each space is read as it
/// is when its turn comes: the caller sees to it that none is written meanwhile.
pub fn scan(
    store: &dyn StateStore,
    spaces: &[Space],
    from: &[u8],
    to: &[u8],
    visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
) -> Result<(), StoreError> {
    let mut goes_on = true;
    for space in spaces {
        store.scan(*space, from, to, &mut |key, record| {
            goes_on = visit(key, record);
            goes_on
        })?;
        if !goes_on {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_ledger::tree::TemplateId;
    use quorate_ledger::{ResourceId, ScopeId};

    use super::*;

    #[test]
    fn one_space_after_the_other_has_all_rows_in_their_order() {
        let ordered = [
            RowKey::Ledger,
            RowKey::Globals,
            RowKey::Resource(ResourceId(9)),
            RowKey::Template(TemplateId(1)),
            RowKey::Scope(ScopeId(9)),
            RowKey::Account(ScopeId(1), ResourceId(1)),
            RowKey::Transfer(1),
            RowKey::Hold(9),
            RowKey::Closed(1),
            RowKey::Request(RequestId::made_at(1, 1)),
        ];
        assert!(ordered.is_sorted());
        let place =
            |key| WITH_REQUESTS.iter().position(|space| *space == space_of(key)).expect("it is there");
        let places = ordered.map(place);
        assert!(places.is_sorted(), "{places:?}");
        // Requests are last, and alone.
        assert_eq!(WITHOUT_REQUESTS, &WITH_REQUESTS[..places[8] + 1]);
        assert!(places[9] > places[8]);
    }
}
