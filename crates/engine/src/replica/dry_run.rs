//! Dry runs. They change the live state under its write lock, and take the changes back through an undo log.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_base::long_work::aside;
use quorate_base::panics::{catch, fatal};
use quorate_ledger as ledger;
use quorate_ledger::{LogTime, Request, Revision, State};

use super::recovery::AppliedState;
use super::{Replica, recovery};

impl Replica {
    /// What a request would lead to at a time, or at that of the last entry if that is later: decides
    /// it, lets `look` see the state after it, what was decided and the revision there is, and leaves
    /// everything as it was. Whoever reads or applies waits meanwhile.
    pub fn preview_with<T>(
        &self,
        time: LogTime,
        request: &Request,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> T {
        self.dry_run(time, |state, time| {
            let revision = state.revision();
            ledger::preview_with(state, time, request, |state, applied| look(state, applied, revision))
        })
    }

    /// Decides each reservation as if it were the only one, and returns the revision. Reads and entries wait meanwhile.
    pub fn dry_run_each(
        &self,
        time: LogTime,
        actor: &Arc<str>,
        reservations: &[ledger::command::Reserve],
        visit: ledger::DryRunVisitor<'_>,
    ) -> Revision {
        self.dry_run(time, |state, time| {
            ledger::dry_run_each(state, time, actor, reservations, visit);
            state.revision()
        })
    }

    /// A panic of `work` goes on to the caller's boundary, once the state is restored and the locks are released.
    fn dry_run<T>(&self, time: LogTime, work: impl FnOnce(&mut State, LogTime) -> T) -> T {
        let result = {
            // Keeps a snapshot from replacing the store, which therefore holds exactly this state.
            let _writing = self.writing();
            let mut current = self.current_mut();
            let (time, revision) = (time.max(current.time), current.state.revision());
            let result = catch(|| work(&mut current.state, time));
            if result.is_err() {
                aside(|| fatal(|| self.reload(&mut current, revision)));
                self.publish_access(&current, true);
            }
            result
        };
        result.unwrap_or_else(|panicked| resume_unwind(Box::new(panicked.0)))
    }

    /// Loads the state as a restart does: an undo log cannot take back half of a fold.
    ///
    /// # Panics
    ///
    /// When that fails. A reported fault would release the lock, and readers would see a wrong state until the node stops.
    fn reload(&self, current: &mut AppliedState, revision: Revision) {
        // Frees the memory first.
        current.state = State::default();
        let problem = match recovery::load(&*self.store) {
            Ok(loaded) if loaded.state.revision() == revision => {
                *current = AppliedState { position: current.position.clone(), ..loaded };
                return;
            }
            Ok(loaded) => format!("the store is at revision {}, not {revision}", loaded.state.revision()),
            Err(error) => error.to_string(),
        };
        self.is_broken.store(true, Ordering::SeqCst);
        panic!("reload the state after a dry run panicked: {problem}");
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::panics::Panicked;
    use quorate_base::panics::planting::bug;
    use quorate_codec::command::Message;
    use quorate_codec::{batch, command};
    use quorate_ledger::{RequestId, Stamp};
    use quorate_proto::v1;
    use quorate_store::simulated::{Disk, SimulatedStore};
    use quorate_store::{Batch, Store as _};

    use super::*;
    use crate::replica::entry::{EntryBody, EntryId};

    const NOW: LogTime = 1_800_000_000_000;

    fn open(disk: Arc<Disk>) -> Arc<Replica> {
        Replica::open(SimulatedStore::new(disk).open().unwrap().state).unwrap()
    }

    fn rows(state: &State) -> Vec<ledger::state::Row> {
        state.rows().collect()
    }

    fn create_scope(number: u64) -> Request {
        let message = v1::CreateScopeRequest { path: format!("s{number}"), ..Default::default() };
        let command = command::decode(Message::CreateScope(message)).unwrap();
        let (id, fingerprint) = (RequestId::made_at(NOW, number.into()), batch::fingerprint(&command));
        Request { id, fingerprint, actor: "".into(), reason: "".into(), command }
    }

    fn apply(replica: &Replica, index: u64) {
        let payload = batch::pack(batch::encode(&Stamp::from(NOW), &[create_scope(index)]));
        let id = EntryId { term: 1, leader: 1, index };
        let (outcomes, _) = replica.apply_entry(id, EntryBody::Batch(&payload)).unwrap();
        assert!(outcomes[0].verdict.is_ok() && !outcomes[0].replayed, "{outcomes:?}");
    }

    #[test]
    fn a_preview_that_panics_leaves_the_state_as_it_was_and_the_next_entry_applies() {
        let (replica, twin) = (open(Disk::new(1)), open(Disk::new(2)));
        // With nothing stored, with events alone, with rows alone, and with both.
        for index in 1..=4 {
            let result = catch(|| replica.preview_with(NOW, &create_scope(index), |_, _, _| bug()));
            assert_eq!(result, Err(Panicked("planted".to_owned())));
            assert_eq!(rows(&replica.read()), rows(&twin.read()));
            assert_eq!(replica.log_time(), twin.log_time());
            apply(&replica, index);
            apply(&twin, index);
            if index.is_multiple_of(2) {
                assert!(replica.checkpoint().unwrap());
            }
        }
        assert_eq!(rows(&recovery::load(&*replica.store).unwrap().state), rows(&twin.read()));
    }

    #[test]
    fn no_snapshot_is_installed_during_a_dry_run() {
        let replica = open(Disk::new(1));
        assert!(replica.dry_run(NOW, |_, _| replica.writing.try_write().is_err()));
    }

    #[test]
    fn a_state_that_cannot_be_reloaded_is_neither_read_nor_written_again() {
        let disk = Disk::new(1);
        let replica = open(Arc::clone(&disk));
        apply(&replica, 1);
        // The handles of the first process fail from now on.
        let _second = open(disk);
        let panicked = catch(|| replica.dry_run(NOW, |_, _| bug())).unwrap_err();
        assert!(panicked.0.starts_with("reload the state"), "{panicked}");
        assert!(replica.current.is_poisoned());
        let error = replica.write_views(0, Batch::default()).unwrap_err();
        assert!(error.to_string().contains("an earlier write has failed"), "{error}");
    }
}
