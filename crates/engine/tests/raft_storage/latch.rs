//! After a failed write what is in memory and what is stored have parted: nothing more is written. And who writes
//! does not wait for others who do.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::stream;
use openraft::storage::RaftStateMachine as _;
use openraft::{EntryPayload, RaftSnapshotBuilder as _};
use quorate_codec::batch;
use quorate_engine::raft::StateMachine;
use quorate_engine::replica::{Replica as Applied, Written};
use quorate_store::{
    Batch, Read, Received, Snapshot, SnapshotFile, SnapshotReceiver, Space, StateStore, StoreError,
    StoreFuture, VisitAll,
};

use crate::support::*;

/// A store whose writes fail while it is told so, as on a disk that is full for a while.
struct Flaky {
    store: Arc<dyn StateStore>,
    fails: AtomicBool,
    /// What somebody does while the next write is under way.
    meanwhile: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

impl Flaky {
    fn new(store: Arc<dyn StateStore>) -> Arc<Self> {
        Arc::new(Self { store, fails: AtomicBool::new(false), meanwhile: Mutex::new(None) })
    }
}

impl Read for Flaky {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(space, key)
    }

    fn scan(
        &self,
        space: Space,
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), StoreError> {
        self.store.scan(space, from, to, visit)
    }

    fn last(&self, space: Space, from: &[u8], to: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        self.store.last(space, from, to)
    }
}

impl StateStore for Flaky {
    fn write(&self, batch: Batch) -> Result<(), StoreError> {
        let meanwhile = self.meanwhile.lock().expect("nobody panics").take();
        if let Some(meanwhile) = meanwhile {
            meanwhile();
        }
        if self.fails.load(Ordering::Relaxed) {
            return Err(StoreError::new("write", "no space left"));
        }
        self.store.write(batch)
    }

    fn flush(&self) -> StoreFuture<()> {
        self.store.flush()
    }

    fn visit_all(&self, spaces: &'static [Space], visit: VisitAll) -> StoreFuture<()> {
        self.store.visit_all(spaces, visit)
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, StoreError> {
        self.store.snapshot()
    }

    fn pin(&self) -> Result<Arc<dyn Read>, StoreError> {
        self.store.pin()
    }

    fn receive(&self, files: Vec<SnapshotFile>) -> Result<Box<dyn SnapshotReceiver>, StoreError> {
        self.store.receive(files)
    }

    fn install(&self, received: Received) -> Result<(), StoreError> {
        if self.fails.load(Ordering::Relaxed) {
            return Err(StoreError::new("install", "no space left"));
        }
        self.store.install(received)
    }
}

#[tokio::test]
async fn after_one_failed_write_nothing_is_written_even_if_it_would_work_again() {
    let subject = Subject::simulated();
    let flaky = Flaky::new(subject.open().state);
    let applied = Applied::open(flaky.clone()).expect("the state opens");
    let mut history = history(20);
    let rest = history.split_off(10);
    apply(&applied, history).await;
    let before = keys_of(&*flaky.store, Space::Events);

    flaky.fails.store(true, Ordering::Relaxed);
    let mut machine = StateMachine(Arc::clone(&applied));
    let mut rest = rest.into_iter().map(|entry| Ok((entry, None)));
    let failed = machine.apply(stream::iter([rest.next().expect("an entry")])).await;
    assert!(failed.expect_err("the write fails").to_string().contains("no space left"));

    flaky.fails.store(false, Ordering::Relaxed);
    for refused in [
        machine
            .apply(stream::iter([rest.next().expect("an entry")]))
            .await
            .map_err(|error| error.to_string()),
        applied.checkpoint().map(drop).map_err(|error| error.to_string()),
    ] {
        assert!(refused.expect_err("nothing is written any more").contains("an earlier write has failed"));
    }
    assert_eq!(keys_of(&*flaky.store, Space::Events), before);
    assert_eq!(keys_of(&*flaky.store, Space::Rows), Vec::<Vec<u8>>::new());
}

#[tokio::test]
async fn of_an_entry_whose_end_cannot_be_read_nothing_is_written() {
    let subject = Subject::simulated();
    let applied = subject.open_state();
    apply(&applied, history(10)).await;
    applied.store().flush().await.expect("it works");
    let before = summary(&applied).await;
    let EntryPayload::Normal(good) = crowd(10, 100).payload else { unreachable!("it has commands") };
    // One more request, of which there is nothing but its length.
    let damaged = [&batch::unpack(&good.0).expect("a payload")[..], &[0x12, 0]].concat();

    let mut machine = StateMachine(Arc::clone(&applied));
    let failed = machine.apply(stream::iter([Ok((normal(1, 10, damaged), None))])).await;
    assert!(failed.expect_err("it cannot be read").to_string().contains("a batch of the log"));
    applied.checkpoint().expect_err("rows would be ahead of the events");
    applied.store().flush().await.expect("it works");
    drop((machine, applied));
    assert_eq!(summary(&subject.open_state()).await, before);
}

#[tokio::test]
async fn after_a_snapshot_that_could_not_be_installed_nothing_is_written() {
    let source = Subject::simulated().open_state();
    apply(&source, history(20)).await;
    let built =
        StateMachine(source).get_snapshot_builder().await.build_snapshot().await.expect("it is built");

    let subject = Subject::simulated();
    let flaky = Flaky::new(subject.open().state);
    let applied = Applied::open(flaky.clone()).expect("the state opens");
    apply(&applied, history(5)).await;
    flaky.flush().await.expect("it works still");
    let before = summary(&applied).await;
    flaky.fails.store(true, Ordering::Relaxed);
    let mut machine = StateMachine(Arc::clone(&applied));
    let failed = machine.install_snapshot(&built.meta, built.snapshot).await;
    assert!(failed.expect_err("the install fails").to_string().contains("no space left"));

    flaky.fails.store(false, Ordering::Relaxed);
    let mut next = history(6).split_off(5).into_iter().map(|entry| Ok((entry, None)));
    let refused = machine.apply(stream::iter([next.next().expect("an entry")])).await;
    assert!(refused.expect_err("nothing is written").to_string().contains("an earlier write has failed"));
    // What is stored is what was there before.
    drop((machine, applied, flaky));
    assert_eq!(summary(&subject.open_state()).await, before);
}

#[tokio::test]
async fn views_are_written_while_an_entry_is_applied() {
    let flaky = Flaky::new(Subject::simulated().open().state);
    let applied = Applied::open(flaky.clone()).expect("the state opens");
    let (writer, written) = (Arc::clone(&applied), Arc::new(Mutex::new(None)));
    let seen = Arc::clone(&written);
    let meanwhile = move || {
        let mut views = Batch::default();
        views.put(Space::Views, [0xFF], Bytes::from_static(b"made of earlier events"));
        *seen.lock().expect("nobody panics") = Some(writer.write_views(writer.generation(), views));
    };
    *flaky.meanwhile.lock().expect("nobody panics") = Some(Box::new(meanwhile));
    apply(&applied, history(1)).await;
    let written = written.lock().expect("nobody panics").take().expect("something was written meanwhile");
    assert_matches!(written, Ok(Written::Done));
    assert_eq!(keys_of(&*flaky.store, Space::Views), [[0xFF]]);
}
