//! What a node does with a log entry that is committed, step by step: time of one thread per command.
//!
//! `cargo bench --bench steps`. The commands are reservations through three levels, as those of `quorate
//! bench batch`. The data lie on a real disk, but nothing is replicated, and nobody waits for an answer: what
//! is missing here of what `quorate bench` shows is the log, the network and the leader's part. Every node has
//! to do all of this; on a machine that three of them share each nanosecond counts three times.
//!
//! | step | what is in it |
//! |---|---|
//! | read | commands out of the bytes of an entry |
//! | decide | and the rules, and the events in the bytes in which they are stored |
//! | apply | all of that, what is written of it, and the rows of the state now and then |
//! | fold | what projections make of the events |
//! | all threads | apply and fold, and what RocksDB does for them aside |

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine as _;
use openraft::vote::leader_id_adv::LeaderId;
use quorate_codec::batch;
use quorate_codec::event::Position;
use quorate_engine::projection;
use quorate_engine::projection::runner::{Next, Runner};
use quorate_engine::raft::types::{Entry, LogId};
use quorate_engine::raft::{Payload, StateMachine};
use quorate_engine::replica::Replica as Applied;
use quorate_engine::replica::decide::decide;
use quorate_ledger::command::{Action, CreateScope, Line, NewLimit, NewPolicy, Reserve, SetQuota};
use quorate_ledger::{Command, Name, Path, RequestId, Stamp, State};
use quorate_node::journal;
use quorate_store::Store as _;
use quorate_store::rocks::RocksStore;
use rustix::time::{ClockId, clock_gettime};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const NOW_MS: u64 = 1_767_225_600_000;
const RESOURCE: &str = "concurrent_gpus";
const TEAMS: usize = 10;
const USERS: usize = 1_000;

/// As many as a call may have.
const COMMANDS: usize = 8_192;

#[tokio::main]
async fn main() {
    // `cargo test --bench steps` only looks whether it works.
    let quick = !std::env::args().any(|argument| argument == "--bench");
    let (count, rounds) = if quick { (3, 1) } else { (60, 5) };
    let entries = Entries::new(count);
    println!("nanoseconds per command, in entries of {COMMANDS}, mean of {count}, best of {rounds}");
    let mut best = [Duration::MAX; 5];
    for _ in 0..rounds {
        let [apply, fold, all] = entries.apply().await;
        let steps = [entries.read(), entries.decide(), apply, fold, all];
        best = std::array::from_fn(|step| best[step].min(steps[step]));
    }
    let names = ["read", "decide", "apply", "fold", "all threads"];
    for (name, time) in names.into_iter().zip(best) {
        println!("{name:>24}: {:>7.0}", time.as_secs_f64() * 1e9 / (count * COMMANDS) as f64);
    }
}

/// The time that this thread, or all of this process, has worked.
fn worked(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().expect("it is not negative")
}

/// Adds how long something takes.
fn count<T>(time: &mut Duration, work: impl FnOnce() -> T) -> T {
    let began = worked(ClockId::ThreadCPUTime);
    let result = work();
    *time += worked(ClockId::ThreadCPUTime) - began;
    result
}

/// Payloads of the log.
struct Entries {
    tree: Bytes,
    reservations: Vec<Bytes>,
}

impl Entries {
    fn new(count: usize) -> Self {
        let mut requests = 0;
        let mut payload = |commands: Vec<Command>| {
            let request = |command| {
                requests += 1;
                let id = RequestId::made_at(NOW_MS, requests);
                batch::Prepared::new(id, "bench".into(), "".into(), command).bytes
            };
            let requests: Vec<_> = commands.into_iter().map(request).collect();
            batch::pack(batch::join(&Stamp::from(NOW_MS), requests.iter().map(Vec::as_slice)))
        };
        let path = |text: String| Path::parse(&text).expect("a path");
        let resource = Name::parse(RESOURCE).expect("a name");
        let teams = (0..TEAMS).map(|team| path(format!("organization/team{team}")));
        let users: Vec<_> =
            (0..USERS).map(|user| path(format!("organization/team{}/user{user}", user % TEAMS))).collect();
        let scopes = std::iter::once(path("organization".into())).chain(teams).chain(users.iter().cloned());
        let tree = payload(scopes.flat_map(|scope| with_quota(scope, &resource)).collect());
        let reserve = |number: usize| {
            // So that neighbours are not of one team.
            let scope = users[number * 7_919 % USERS].clone();
            let resource = resource.clone();
            let line = Line { scope, resource, amount: 1.into(), minimum: None, if_sequence: None };
            Action::Reserve(Reserve::new(vec![line]).expect("a reservation")).into()
        };
        let reservations =
            (0..count).map(|entry| payload((0..COMMANDS).map(|at| reserve(entry + at)).collect()));
        Self { reservations: reservations.collect(), tree }
    }

    fn read(&self) -> Duration {
        let mut time = Duration::ZERO;
        for entry in &self.reservations {
            count(&mut time, || {
                let payload = batch::unpack(entry).expect("a payload");
                let mut reader = batch::Reader::open(&payload).expect("an entry");
                while reader.go_on().expect("a part of it") {}
            });
        }
        time
    }

    fn decide(&self) -> Duration {
        let mut state = State::default();
        let mut time = Duration::ZERO;
        for (index, entry) in (1..).zip(std::iter::once(&self.tree).chain(&self.reservations)) {
            if index == 2 {
                time = Duration::ZERO;
            }
            count(&mut time, || {
                let payload = batch::unpack(entry).expect("a payload");
                let reader = batch::Reader::open(&payload).expect("an entry");
                let position = Position { term: 1, index };
                drop(decide(&mut state, NOW_MS.into(), reader, position).expect("all of it"));
            });
            // As a checkpoint does.
            state.take_changed();
        }
        time
    }

    /// Applying and folding, each on its thread, and both with what is done for them aside.
    async fn apply(&self) -> [Duration; 3] {
        let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
        let store = RocksStore::new(folder.path().join("data")).open().expect("an empty store").state;
        let applied = Applied::open(store).expect("an empty ledger");
        let mut machine = StateMachine(Arc::clone(&applied));
        let mut runner = Runner::open(journal(&applied), projection::all()).expect("no projections");
        let (mut applying, mut folding, mut began) = (Duration::ZERO, Duration::ZERO, Duration::ZERO);
        for (index, entry) in (1..).zip(std::iter::once(&self.tree).chain(&self.reservations)) {
            if index == 2 {
                (applying, folding) = (Duration::ZERO, Duration::ZERO);
                began = worked(ClockId::ProcessCPUTime);
            }
            let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, index);
            let entry = Entry { log_id, payload: EntryPayload::Normal(Payload(entry.clone())) };
            let before = worked(ClockId::ThreadCPUTime);
            let entries = futures_util::stream::iter([Ok((entry, None))]);
            machine.apply(entries).await.expect("it is applied");
            applying += worked(ClockId::ThreadCPUTime) - before;
            count(&mut folding, || {
                while !matches!(runner.step(0, false).expect("it folds"), Next::Write | Next::Idle) {}
            });
        }
        [applying, folding, worked(ClockId::ProcessCPUTime) - began]
    }
}

fn with_quota(scope: Path, resource: &Name) -> [Command; 2] {
    let create = CreateScope::new(scope.clone(), None, Default::default(), None, None);
    let quota = SetQuota {
        scope,
        resource: resource.clone(),
        policy: NewPolicy { limit: NewLimit::Amount(1_000_000_000.into()), ..NewPolicy::default() },
        fields: None,
        effective_at: None,
        if_version: None,
    };
    [Action::CreateScope(create.expect("a scope")).into(), Action::SetQuota(Box::new(quota)).into()]
}
