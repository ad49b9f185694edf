//! Keyframes: copies of all rows as they were at some revision, so that a state of the past is put
//! together from a bounded number of events.
//!
//! One is due when as many events have come since the last as are worth it: so keyframes take as much
//! of the disk as a part of the events, however large the state is. Its rows are written first and in
//! several batches, and then what says that it is complete: one that is not is none.
//!
//! A keyframe is read as a whole, and each key costs more than the row under it: so neighbours of one kind share a
//! record.
//!
//! Requests are left out: nobody reads them, and they are most of the rows.

use quorate_base::long_work::aside;
use quorate_base::planted::{Bug, planted};
use quorate_codec::counted::Counted;
use quorate_codec::{Corrupt, keys, local, rows};
use quorate_ledger::Revision;
use quorate_store::{Batch, Space, StateStore};

use super::point_in_time::{PastError, ROWS_PER_STEP, Steps, Stop};
use super::recovery::{RecoveryError, revision_of_rows};
use super::write_behind::Behind;
use super::{Replica, records};

/// A keyframe is due after so many events for every row of the last one.
const EVENTS_PER_ROW: u64 = 4;

/// To copy a row takes a part of what it takes to load one.
const COPIED_PER_STEP: usize = 4 * ROWS_PER_STEP;

/// A record takes no more rows when it has so many bytes: of holds, about as many as are loaded in a step.
const RECORD_BYTES: usize = 8 << 10;

/// A complete keyframe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keyframe {
    /// Of its rows.
    pub revision: Revision,
    /// How many they are.
    pub rows: u64,
}

impl Replica {
    /// Makes a keyframe of the rows of the last checkpoint, if one is due: not before there are so many
    /// events since the last one. Says whether it did.
    pub async fn keyframe(&self, events: u64) -> Result<bool, RecoveryError> {
        // Whoever comes second finds that none is due; at once they would remove each other's rows.
        let _alone = self.keyframing.lock().await;
        // Rows stay as they are until all are copied.
        let _pinned = self.rows.read().await;
        match copy_rows(self, events).await {
            Ok(made) => Ok(made),
            // The other store brought keyframes of its own.
            Err(Stop::Replaced) => Ok(false),
            Err(Stop::Past(PastError::Failed(error))) => Err(error),
            Err(Stop::Past(PastError::Compacted { .. })) => unreachable!("no events are read"),
        }
    }

    /// Removes the keyframes of which nothing can be made any more, since the events after them are
    /// gone, but the newest of these.
    pub async fn drop_keyframes(&self) -> Result<(), RecoveryError> {
        // While somebody reads one all of them stay.
        let Ok(_unread) = self.rows.try_write() else {
            return Ok(());
        };
        let compacted_at = self.compacted_at();
        let steps = Steps::begin(self).await;
        let Some(last) = newest(&**self.store(), compacted_at)? else {
            return Ok(());
        };
        if first(&**self.store(), 0)?.is_none_or(|first| first.revision == last.revision) {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.delete_range(Space::Keyframes, keys::KEYFRAMES.0, keys::keyframe(last.revision));
        match steps.write(batch).await {
            Ok(()) | Err(Stop::Replaced) => Ok(()),
            Err(Stop::Past(PastError::Failed(error))) => Err(error),
            Err(Stop::Past(PastError::Compacted { .. })) => unreachable!("no events are read"),
        }
    }
}

async fn copy_rows(replica: &Replica, events: u64) -> Result<bool, Stop> {
    let steps = Steps::begin(replica).await;
    let store = &**replica.store();
    let Some(revision) = revision_of_rows(store)? else {
        return Ok(false);
    };
    let last = newest(store, revision)?.unwrap_or(Keyframe { revision: 0, rows: 0 });
    if revision - last.revision < events.max(last.rows.saturating_mul(EVENTS_PER_ROW)).max(1) {
        return Ok(false);
    }
    let prefix = keys::keyframe(revision + u64::from(planted(Bug::KeyframeOffByOne)));
    // What is left of those that were never completed.
    let mut batch = Batch::default();
    batch.delete_range(Space::Keyframes, keys::keyframe(last.revision + 1), keys::keyframe(revision + 1));
    steps.write(batch).await?;

    // Each is copied as it would have been written last.
    let (_, counted) = steps.step(aside(|| Behind::read(store))).await?;
    let mut rows = 0;
    let mut from = Some(keys::ROWS.0.to_vec());
    while let Some(start) = from {
        let (batch, copied, next) = steps.step(copy_some(store, &counted, &start, &prefix)).await?;
        rows += copied as u64;
        steps.write(batch).await?;
        from = next;
    }
    let mut batch = Batch::default();
    let mut header = vec![keys::FORMAT];
    header.extend_from_slice(&rows.to_be_bytes());
    batch.put(Space::Keyframes, prefix, header);
    steps.write(batch).await?;
    tracing::debug!(revision, rows, "made a keyframe");
    Ok(true)
}

/// Some rows, to be written as those of a keyframe, how many they are, and where the next ones begin.
fn copy_some(
    store: &dyn StateStore,
    counted: &Counted,
    from: &[u8],
    prefix: &[u8],
) -> Result<(Batch, usize, Option<Vec<u8>>), RecoveryError> {
    let (mut joined, mut copied, mut next, mut problem) = (Vec::new(), 0, None, None);
    records::scan(store, records::WITHOUT_REQUESTS, from, keys::ROWS.1, &mut |key, record| {
        if copied >= COPIED_PER_STEP {
            next = Some(key.to_vec());
            return false;
        }
        match counted.complete(record).and_then(|record| join(&mut joined, key, &record)) {
            Ok(rows) => copied += rows,
            Err(corrupt) => problem = Some(corrupt),
        }
        problem.is_none()
    })?;
    let mut batch = Batch::default();
    for (key, record) in joined {
        batch.put(Space::Keyframes, [prefix, &key].concat(), record);
    }
    problem.map_or(Ok((batch, copied, next)), |corrupt| Err(corrupt.into()))
}

/// Adds the rows of a record to the last one, or as the next; returns how many they are. Kinds stay apart: amounts
/// cannot be read before the record with their resource was.
fn join(joined: &mut Vec<(Vec<u8>, Vec<u8>)>, key: &[u8], record: &[u8]) -> Result<usize, Corrupt> {
    match joined.last_mut() {
        Some((first, last)) if first.first() == key.first() && last.len() < RECORD_BYTES => {
            last.extend_from_slice(local::payload("rows of the state", record)?);
        }
        _ => joined.push((key.to_vec(), record.to_vec())),
    }
    rows::count(record)
}

/// The newest keyframe at or before a revision.
pub fn newest(store: &dyn StateStore, upto: Revision) -> Result<Option<Keyframe>, RecoveryError> {
    let mut to = keys::keyframe(upto.saturating_add(1));
    while let Some((key, _)) = store.last(Space::Keyframes, keys::KEYFRAMES.0, &to)? {
        let (revision, _) = parse(&key)?;
        if let Some(keyframe) = complete(store, revision)? {
            return Ok(Some(keyframe));
        }
        to = keys::keyframe(revision);
    }
    Ok(None)
}

/// The first keyframe at or after a revision.
pub fn first(store: &dyn StateStore, from: Revision) -> Result<Option<Keyframe>, RecoveryError> {
    let mut from = keys::keyframe(from);
    loop {
        let mut found = None;
        store.scan(Space::Keyframes, &from, keys::KEYFRAMES.1, &mut |key, _| {
            found = Some(key.to_vec());
            false
        })?;
        let Some(key) = found else {
            return Ok(None);
        };
        match parse(&key)? {
            (revision, false) => return complete(store, revision),
            // Its own key would have come first.
            (revision, true) => from = keys::keyframe(revision + 1),
        }
    }
}

fn parse(key: &[u8]) -> Result<(Revision, bool), Corrupt> {
    keys::keyframe_of(key).ok_or_else(|| Corrupt::new("a keyframe", "its key has no revision"))
}

fn complete(store: &dyn StateStore, revision: Revision) -> Result<Option<Keyframe>, RecoveryError> {
    let Some(bytes) = store.get(Space::Keyframes, &keys::keyframe(revision))? else {
        return Ok(None);
    };
    let rows = keys::number(local::payload("a keyframe", &bytes)?)
        .ok_or_else(|| Corrupt::new("a keyframe", "how many rows it has is no number"))?;
    Ok(Some(Keyframe { revision, rows }))
}
