//! A checkpoint writes the changed rows as of one revision, without stopping `apply` for long.
//!
//! It works like the pre-copy of a live migration. A *pass* encodes the rows that have changed into a batch, a step at
//! a time. Rows that change meanwhile belong to the next pass, whose records supersede the earlier ones in the batch.
//! Passes get shorter, and the batch is written once one ends with no row changed.

use std::sync::RwLockReadGuard;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use quorate_base::long_work::aside_if;
use quorate_base::panics::fatal;
use quorate_codec::{counted, keys};
use quorate_ledger::HoldId;
use quorate_ledger::state::{Changes, RowKey};
use quorate_store::{Batch, Space, StoreError};

use super::recovery::AppliedState;
use super::{Replica, records};

/// Bounds the memory of a checkpoint, the pause for its write, and the events that a restart folds.
const CHANGES_PER_CHECKPOINT: usize = 50_000;

/// About half a millisecond of work.
const ROWS_PER_STEP: usize = if cfg!(test) { 2 } else { 512 };

/// Work on more rows or changes than these would delay heartbeats.
const LONG_WORK: usize = 8_192;

/// Without an entry for so long, a step is taken anyway.
const IDLE: Duration = Duration::from_millis(2);

/// The checkpoint that is under way.
#[derive(Debug, Default)]
pub(super) struct Draft {
    batch: Batch,
    /// The rows that this pass has yet to encode, ascending.
    rows: std::vec::IntoIter<RowKey>,
    /// The number of changes for the next pass, as of the last step.
    changes: usize,
    /// Holds from this one on have no row in the store or the batch.
    first_new_hold: HoldId,
}

impl AppliedState {
    pub(super) fn has_unwritten_rows(&self) -> bool {
        self.draft.is_some() || self.state.changed_count() > 0
    }

    fn begin_pass(&mut self) {
        // Only the first pass takes a turn of the write-behind: with a turn each, passes would not get shorter.
        let (mut batch, mut rows) = match self.draft.take() {
            Some(draft) => (draft.batch, self.state.take_changed()),
            None => self.take_turn(),
        };
        if std::mem::take(&mut self.has_outdated_keys) {
            records::write_anew(&self.state, &mut batch);
        }
        records::delete_forgotten(&self.state, &mut rows, &mut batch);
        let first_new_hold = std::mem::replace(&mut self.first_unstored_hold, HoldId::MAX);
        self.draft = Some(Draft { batch, rows: rows.into_iter(), changes: 0, first_new_hold });
    }

    /// Returns the changes of the counter journal, and the rows to write.
    fn take_turn(&mut self) -> (Batch, Vec<RowKey>) {
        let Changes { mut rows, counted } = self.state.take_changes();
        let turn = self.behind.take_turn(&self.state, counted);
        if !turn.rows.is_empty() {
            // Holds and requests are most of them, and need not be sorted again.
            let accounts = RowKey::accounts_in(&rows).end;
            let mut first = [&rows[..accounts], &turn.rows].concat();
            first.sort();
            first.dedup();
            rows.splice(..accounts, first);
        }
        let mut batch = Batch::default();
        turn.outdated.into_iter().for_each(|revision| batch.delete(Space::Rows, keys::counted(revision)));
        if !turn.counted.is_empty() {
            batch.put(Space::Rows, keys::counted(self.state.revision()), counted::encode(&turn.counted));
        }
        (batch, rows)
    }
}

impl Replica {
    /// Writes the rows that changed, if any did. They are durable with the next flush. Does nothing
    /// while a snapshot is being installed: that brings rows of its own. Nor while rows are read, or an entry is
    /// applied.
    pub fn checkpoint(&self) -> Result<bool, StoreError> {
        self.try_write_rows(usize::MAX)
    }

    /// Writes a checkpoint while entries and reads go on. Waits for an install of a snapshot, and for readers of rows.
    pub async fn checkpoint_in_steps(&self) -> Result<(), StoreError> {
        self.is_checkpoint_due.store(true, SeqCst);
        let mut applied = self.progress.borrow().index;
        loop {
            // Each entry takes a step itself, without contending for the lock of the state.
            let before = std::mem::replace(&mut applied, self.progress.borrow().index);
            if before == applied {
                self.step_checkpoint()?;
            }
            if !self.is_checkpoint_due.load(SeqCst) {
                return Ok(());
            }
            tokio::time::sleep(IDLE).await;
        }
    }

    /// Returns whether this step has written the checkpoint.
    pub(crate) fn step_checkpoint(&self) -> Result<bool, StoreError> {
        if self.is_checkpoint_due.load(SeqCst) { self.try_write_rows(ROWS_PER_STEP) } else { Ok(false) }
    }

    /// Returns whether a checkpoint is due, by an earlier request or by the number of changes.
    pub(super) fn request_checkpoint_if_due(&self, current: &AppliedState) -> bool {
        let has_many_changes = current.state.changed_count() >= CHANGES_PER_CHECKPOINT;
        self.is_checkpoint_due.fetch_or(has_many_changes, SeqCst) || has_many_changes
    }

    fn try_write_rows(&self, most: usize) -> Result<bool, StoreError> {
        let (Ok(_applying), Ok(writing)) = (self.applying.try_lock(), self.writing.try_read()) else {
            return Ok(false);
        };
        let mut current = self.current_mut();
        if !current.has_unwritten_rows() {
            self.is_checkpoint_due.store(false, SeqCst);
            return Ok(false);
        }
        fatal(|| self.write_rows(&writing, &mut current, most))
    }

    /// Encodes about `most` rows, and returns whether that has completed the checkpoint.
    pub(super) fn write_rows(
        &self,
        writing: &RwLockReadGuard<'_, ()>,
        current: &mut AppliedState,
        most: usize,
    ) -> Result<bool, StoreError> {
        let changes = current.state.changed_count();
        let Ok(_unread) = self.rows.try_write() else {
            // The checkpoint stays due, and resumes after the reader without a long step to catch up.
            current.draft.iter_mut().for_each(|draft| draft.changes = changes);
            return Ok(false);
        };
        // A step outpaces the entries before it, so each pass is at most half as long as the last.
        let new = current.draft.as_ref().map_or(0, |draft| changes.saturating_sub(draft.changes));
        let mut left = most.saturating_add(2 * new);
        loop {
            if let Some(Draft { batch, rows, changes, first_new_hold }) = &mut current.draft {
                let step = left.min(rows.len());
                aside_if(step > LONG_WORK, || {
                    records::write(&current.state, &rows.as_slice()[..step], *first_new_hold, batch);
                });
                rows.take(step).for_each(drop);
                (left, *changes) = (left - step, current.state.changed_count());
                if rows.len() > 0 {
                    return Ok(false);
                }
            }
            if current.state.changed_count() == 0 {
                break;
            }
            aside_if(changes > LONG_WORK || current.has_outdated_keys, || current.begin_pass());
        }
        let mut batch = current.draft.take().unwrap_or_default().batch;
        let revision = [&[keys::FORMAT][..], &current.state.revision().to_be_bytes()].concat();
        batch.put(Space::Meta, keys::CHECKPOINT, revision);
        aside_if(batch.ops.len() > LONG_WORK, || self.write(writing, batch))?;
        current.first_unstored_hold = current.state.next_hold();
        self.checkpoints.fetch_add(1, SeqCst);
        self.is_checkpoint_due.store(false, SeqCst);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use quorate_codec::command::Message;
    use quorate_codec::{batch, command};
    use quorate_ledger::{Request, RequestId, Stamp};
    use quorate_proto::v1;
    use quorate_store::Store as _;
    use quorate_store::simulated::{Disk, SimulatedStore};

    use super::*;
    use crate::replica::entry::{EntryBody, EntryId};
    use crate::replica::recovery;

    const NOW: u64 = 1_800_000_000_000;
    const SCOPES: u64 = 200;

    fn apply(replica: &Replica, message: Message) {
        let index = replica.position().last_applied.map_or(1, |id| id.index + 1);
        let command = command::decode(message).unwrap();
        let (id, fingerprint) = (RequestId::made_at(NOW, index.into()), batch::fingerprint(&command));
        let request = Request { id, fingerprint, actor: "".into(), reason: "".into(), command };
        let payload = batch::pack(batch::encode(&Stamp::from(NOW), &[request]));
        let id = EntryId { term: 1, leader: 1, index };
        let (outcomes, _) = replica.apply_entry(id, EntryBody::Batch(&payload)).unwrap();
        assert!(outcomes[0].verdict.is_ok(), "{outcomes:?}");
    }

    fn reserve(replica: &Replica, scope: u64) {
        let (scope, resource) = (format!("a/s{}", scope % SCOPES), "gpus".into());
        let lines = vec![v1::Line { scope, resource, amount: "1".into(), ..Default::default() }];
        apply(replica, Message::Reserve(v1::ReserveRequest { lines, ..Default::default() }));
    }

    #[test]
    fn a_checkpoint_between_entries_ends_and_has_the_rows_of_its_last_step() {
        let replica = Replica::open(SimulatedStore::new(Disk::new(1)).open().unwrap().state).unwrap();
        let (name, unit) = ("gpus".to_owned(), "gpu".to_owned());
        let resource =
            Some(v1::Resource { name, unit, kind: v1::ResourceKind::Capacity.into(), ..Default::default() });
        let resource = v1::RegisterResourceRequest { resource, ..Default::default() };
        apply(&replica, Message::RegisterResource(resource));
        for path in std::iter::once("a".to_owned()).chain((0..SCOPES).map(|number| format!("a/s{number}"))) {
            apply(&replica, Message::CreateScope(v1::CreateScopeRequest { path, ..Default::default() }));
        }
        let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Unlimited(Default::default())) });
        let (scope, resource) = ("a".into(), "gpus".into());
        let policy = Some(v1::Policy { limit, ..Default::default() });
        apply(
            &replica,
            Message::SetQuota(Box::new(v1::SetQuotaRequest {
                scope,
                resource,
                policy,
                ..Default::default()
            })),
        );
        for _ in 0..3 {
            let (first, before) = (replica.read().revision() + 1, replica.checkpointed().unwrap());
            (0..SCOPES).for_each(|scope| reserve(&replica, scope));
            replica.is_checkpoint_due.store(true, SeqCst);
            let mut steps = 0;
            while !replica.step_checkpoint().unwrap() {
                assert!(steps < SCOPES, "the entries outpace the checkpoint");
                assert_eq!(replica.checkpointed().unwrap(), before);
                reserve(&replica, steps * 7);
                if steps == 2 {
                    let _reader = replica.rows.try_read().unwrap();
                    assert!(!replica.step_checkpoint().unwrap());
                    assert!(replica.is_checkpoint_due.load(SeqCst), "a reader has cancelled the checkpoint");
                }
                let release = v1::ReleaseRequest { hold_id: first + steps, ..Default::default() };
                apply(&replica, Message::Release(release));
                steps += 1;
            }
            assert!(steps > 3, "it took {steps} steps");
            assert_eq!(replica.checkpointed().unwrap(), replica.read().revision());
            let journal = |revision| replica.store.get(Space::Rows, &keys::counted(revision)).unwrap();
            let records = (first..=replica.read().revision()).filter_map(journal).count();
            assert!(records <= 1, "the write-behind took {records} turns");
            let stored = recovery::load(&*replica.store).unwrap().state;
            assert!(stored.rows().eq(replica.read().rows()));
        }
    }
}
