//! A leader between two nodes of which the test says when they answer what.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{EntryPayload, ReadPolicy};
use quorate_base::net::{Connection, Listener, Net};
use quorate_engine::raft;
use quorate_engine::raft::{Log, Member, Peers, Raft, StateMachine};
use quorate_engine::replica::Replica as Applied;
use quorate_proto::peer::v1 as peer;
use quorate_proto::peer::v1::raft_server;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tonic::{Request, Response, Status, Streaming};

use crate::support::*;

/// The clock stands still while anybody has something to do: when this has passed, all that can be done is done.
const UNTIL_ALL_IS_DONE: Duration = Duration::from_millis(100);

/// An append that waits for its answer.
struct Call {
    from: u64,
    is_beat: bool,
    request: peer::AppendRequest,
    answer: oneshot::Sender<peer::AppendReply>,
}

impl Call {
    /// A snapshot shows as an append without a vote.
    fn is_snapshot(&self) -> bool {
        self.request.vote.is_none()
    }

    fn accept(self) {
        let last = self.request.entries.last().and_then(|entry| entry.log_id);
        let log_id = last.or(self.request.prev_log_id);
        let accepted = peer::append_reply::Accepted { log_id };
        let result = Some(peer::append_reply::Result::Accepted(accepted));
        // The leader may not want it any more.
        let _ = self.answer.send(peer::AppendReply { result });
    }
}

/// Another node, which votes for everybody.
struct Other {
    id: u64,
    calls: mpsc::UnboundedSender<Call>,
}

impl Other {
    async fn ask(
        id: u64,
        calls: mpsc::UnboundedSender<Call>,
        request: peer::AppendRequest,
        is_beat: bool,
    ) -> Result<peer::AppendReply, Status> {
        let (answer, answered) = oneshot::channel();
        drop(calls.send(Call { from: id, is_beat, request, answer }));
        answered.await.map_err(|_| Status::unavailable("the test says nothing"))
    }

    fn vote(request: peer::VoteRequest) -> Response<peer::VoteReply> {
        Response::new(peer::VoteReply { vote: request.vote, granted: true, last_log_id: None })
    }
}

#[tonic::async_trait]
impl raft_server::Raft for Other {
    async fn stream_append(
        &self,
        requests: Request<Streaming<peer::AppendRequest>>,
    ) -> Result<Response<tonic::codegen::BoxStream<peer::AppendReply>>, Status> {
        let (id, calls) = (self.id, self.calls.clone());
        let requests = requests.into_inner().take_while(|request| std::future::ready(request.is_ok()));
        // Those behind are seen before the first is answered.
        let answers = requests
            .map(move |request| Self::ask(id, calls.clone(), request.expect("looked at"), false))
            .buffered(64);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn append(
        &self,
        request: Request<peer::AppendRequest>,
    ) -> Result<Response<peer::AppendReply>, Status> {
        Self::ask(self.id, self.calls.clone(), request.into_inner(), true).await.map(Response::new)
    }

    async fn vote(&self, request: Request<peer::VoteRequest>) -> Result<Response<peer::VoteReply>, Status> {
        Ok(Self::vote(request.into_inner()))
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteReply>, Status> {
        Ok(Self::vote(request.into_inner()))
    }

    async fn transfer_leader(
        &self,
        _: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderReply>, Status> {
        Err(Status::unimplemented("nobody asks"))
    }

    async fn install_snapshot(
        &self,
        chunks: Request<Streaming<peer::SnapshotChunk>>,
    ) -> Result<Response<peer::SnapshotReply>, Status> {
        let first = chunks.into_inner().message().await?.and_then(|chunk| chunk.part);
        let Some(peer::snapshot_chunk::Part::Header(header)) = first else { panic!("no header") };
        Self::ask(self.id, self.calls.clone(), peer::AppendRequest::default(), false).await?;
        Ok(Response::new(peer::SnapshotReply { vote: header.vote }))
    }
}

/// Connections within the process: no time passes on them.
#[derive(Default)]
struct Wires(Mutex<BTreeMap<String, mpsc::UnboundedSender<Connection>>>);

impl Wires {
    fn serve(&self, address: &str, other: Other) {
        let (sender, connections) = mpsc::unbounded_channel();
        self.0.lock().expect("no panic").insert(address.to_owned(), sender);
        let incoming = stream::unfold(connections, |mut connections| async {
            connections.recv().await.map(|connection| (Ok::<_, io::Error>(connection), connections))
        });
        let server = tonic::transport::Server::builder().add_service(raft_server::RaftServer::new(other));
        tokio::spawn(server.serve_with_incoming(incoming));
    }
}

impl Net for Wires {
    fn bind<'a>(
        &'a self,
        _: &'a str,
    ) -> Pin<Box<dyn Future<Output = io::Result<Box<dyn Listener>>> + Send + 'a>> {
        unreachable!("the leader is not called")
    }

    fn connect<'a>(
        &'a self,
        address: &'a str,
    ) -> Pin<Box<dyn Future<Output = io::Result<Connection>> + Send + 'a>> {
        Box::pin(async move {
            let (here, there) = tokio::io::duplex(1 << 20);
            let all = self.0.lock().expect("no panic");
            let sent = all.get(address).ok_or(io::ErrorKind::NotFound)?.send(Connection::new(there));
            sent.map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Connection::new(here))
        })
    }
}

/// What the leader asks until it has nothing more to do.
async fn asked(calls: &mut mpsc::UnboundedReceiver<Call>) -> Vec<Call> {
    tokio::time::sleep(UNTIL_ALL_IS_DONE).await;
    std::iter::from_fn(|| calls.try_recv().ok()).collect()
}

fn take(calls: &mut Vec<Call>, from: u64) -> Call {
    let at = calls.iter().position(|call| call.from == from && !call.is_beat).expect("it was asked");
    calls.remove(at)
}

/// A node that leads two others, and what it asks them from now on.
async fn lead() -> (Raft, mpsc::UnboundedReceiver<Call>) {
    let member = |id: u64| Member {
        client_address: format!("node-{id}:1"),
        peer_address: format!("node-{id}:2"),
        verifier_key: String::new(),
    };
    let members: BTreeMap<u64, Member> = (1..=3).map(|id| (id, member(id))).collect();
    let (sender, mut calls) = mpsc::unbounded_channel();
    let wires = Arc::new(Wires::default());
    for id in 2..=3 {
        wires.serve(&members[&id].peer_address, Other { id, calls: sender.clone() });
    }
    let opened = Subject::simulated().open();
    let settings = raft::Settings {
        heartbeat_ms: 10_000,
        election_timeout_min_ms: 30_000,
        election_timeout_max_ms: 40_000,
        snapshot_after_entries: 1_000,
        snapshot_after_bytes: 1 << 30,
        keep_entries: 1_000,
    };
    let (faults, _reports) = raft::fault::faults();
    let (log, state) = (Log::open(opened.log).expect("a log"), Applied::open(opened.state).expect("a state"));
    let peers = Peers::new(wires, "test", 1, Default::default());
    let leader =
        raft::start(1, "test", &settings, peers, faults, log, StateMachine(state)).await.expect("it starts");
    leader.initialize(members).await.expect("the cluster is formed");
    let wait = leader.wait(None);
    let leads = wait.applied_index_at_least(Some(1), "what it writes first");
    tokio::select! {
        led = leads => drop(led.expect("it leads")),
        () = async { while let Some(call) = calls.recv().await { call.accept() } } => unreachable!("the nodes are there"),
    }
    asked(&mut calls).await.into_iter().for_each(Call::accept);
    (leader, calls)
}

/// Has a command decided, whose place in the log will be this one.
fn write(leader: &Raft, index: u64) -> JoinHandle<()> {
    let EntryPayload::Normal(payload) = crowd(index, 1).payload else { unreachable!("it has a command") };
    let leader = leader.clone();
    tokio::spawn(async move { drop(leader.client_write(payload).await.expect("it is committed")) })
}

#[tokio::test(start_paused = true)]
async fn a_read_is_not_confirmed_by_an_answer_that_is_older() {
    let (leader, mut calls) = lead().await;
    let written = write(&leader, 2);
    let mut with_entry = asked(&mut calls).await;
    let reader = leader.clone();
    let read = tokio::spawn(async move { reader.get_read_linearizer(ReadPolicy::ReadIndex).await });
    let beats = asked(&mut calls).await;
    assert!(beats.iter().all(|call| call.is_beat) && beats.len() == 2, "it asks both whether it leads");

    // With the answer of one of them it is committed, which both are told at once.
    take(&mut with_entry, 3).accept();
    let newer = asked(&mut calls).await;
    assert!(newer.iter().any(|call| call.from == 2));
    // The other one had answered long ago, and nobody knows what it has done since.
    take(&mut with_entry, 2).accept();
    assert_eq!(asked(&mut calls).await.len(), 0);
    assert!(!read.is_finished(), "what was asked after the read began is not answered");
    beats.into_iter().for_each(Call::accept);
    drop(read.await.expect("no panic").expect("now it is known that it leads"));
    written.await.expect("no panic");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_outlasts_a_lapse_of_the_lease_and_its_old_response_confirms_nothing() {
    let (leader, mut calls) = lead().await;
    let written = write(&leader, 2);
    let compact = async {
        written.await.unwrap();
        leader.trigger().snapshot().await.unwrap();
        leader.wait(None).metrics(|metrics| metrics.snapshot.is_some(), "a snapshot").await.unwrap();
        leader.trigger().purge_log(2).await.unwrap();
    };
    // Node 3 fails every append, so it needs the snapshot.
    let until_snapshot = async {
        loop {
            match calls.recv().await.unwrap() {
                call if call.is_snapshot() => break call,
                call if call.from == 2 => call.accept(),
                _ => {}
            }
        }
    };
    let ((), snapshot) = tokio::join!(compact, until_snapshot);

    // The lease lapses after about 40 s without heartbeats.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let reader = leader.clone();
    let read = tokio::spawn(async move { reader.get_read_linearizer(ReadPolicy::ReadIndex).await });
    let mut unanswered = asked(&mut calls).await;
    snapshot.accept();
    unanswered.extend(asked(&mut calls).await);
    assert!(!unanswered.iter().any(Call::is_snapshot), "the transfer started over");
    assert_eq!(leader.metrics().borrow_watched().replication.as_ref().unwrap()[&3].unwrap().index, 2);
    assert!(!read.is_finished() || read.await.unwrap().is_err(), "the old response confirmed a read");
}

#[tokio::test(start_paused = true)]
async fn that_an_entry_is_committed_is_told_with_the_next() {
    const WRITES: u64 = 8;
    let (leader, mut calls) = lead().await;
    let mut alone = 0;
    for index in 2..2 + WRITES {
        let mut written = write(&leader, index);
        loop {
            let call = tokio::select! {
                biased;
                done = &mut written => break done.expect("no panic"),
                call = calls.recv() => call.expect("the nodes are there"),
            };
            alone += usize::from(call.request.entries.is_empty());
            call.accept();
        }
    }
    assert!(
        alone <= 2,
        "told alone {alone} times, when only the first was not known to be followed by another"
    );

    let last = asked(&mut calls).await;
    let told = |from| last.iter().rfind(|call| call.from == from).and_then(|call| call.request.leader_commit);
    for id in 2..=3 {
        assert_eq!(told(id).map(|log_id| log_id.index), Some(1 + WRITES), "no other entry came");
    }
}
