//! More commands than a node has room for, while none can be decided.

use std::sync::Arc;
use std::time::Duration;

use quorate::client::v1::ledger_client::LedgerClient;
use quorate::client::{ACTOR_KEY, Client, ClientOptions, REASON_KEY, channel_settings, new_request_id, v1};
use quorate_ledger::Command;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use tonic_types::StatusExt as _;
use uuid::Uuid;

use crate::harness::{Cluster, Node, Settings, eventually};
use crate::history::{History, create_scope, line, reserve, set_quota};

const SCOPE: &str = "storm";
const RESOURCE: &str = "instances";

/// The most commands of one call. A node takes four times as many of one actor.
const COMMANDS: usize = 8_192;

/// Calls with different commands.
const BATCHES: usize = 5;

/// So many clients send all of them at once: together five times what a node takes of everybody.
const CLIENTS: usize = 8;

/// Who sends too much, and who sends little.
const GREEDY: &str = "greedy";
const MODEST: &str = "modest";

/// How long the greedy wait for an answer: they are still there when commands are decided again.
const LONG: Duration = Duration::from_secs(60);

/// For how long it must be refused. The first that are proposed are given up after three seconds, and only then do
/// they wait for a leader.
const REFUSED: Duration = Duration::from_secs(7);

/// How often it is sent meanwhile.
const AGAIN: Duration = Duration::from_millis(100);

/// How long one more command waits.
const SHORT: Duration = Duration::from_secs(1);

/// What all that waits may take, which is 64 MiB, and as much again for what is made of it.
const MOST_GROWTH_KB: u64 = 128 << 10;

fn one() -> v1::Line {
    line(SCOPE, RESOURCE, 1)
}

/// Commands under their ids.
type Batch = Arc<[(Uuid, Command)]>;

fn batch() -> Batch {
    (0..COMMANDS).map(|_| (new_request_id(), reserve(vec![one()]))).collect()
}

/// A connection that outlives a short pause of this process: with it would end the calls that wait over it, and
/// leave their places to others.
fn patient(node: &Node) -> Channel {
    channel_settings(&node.client_address()).expect("an address").keep_alive_timeout(LONG).connect_lazy()
}

/// Who asks, and why: that is sent once with a call, and kept with each of its commands.
fn of_the_greedy<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(LONG);
    request.metadata_mut().insert(ACTOR_KEY, MetadataValue::from_static(GREEDY));
    request.metadata_mut().insert(REASON_KEY, why().parse().expect("it is text"));
    request
}

fn why() -> String {
    "x".repeat(256)
}

/// Sends each batch once, whatever is answered.
fn send_once(node: &Node, history: &History, batches: &[Batch]) -> JoinSet<Result<(), Status>> {
    let ledger = LedgerClient::new(patient(node));
    let send = |batch: &Batch| {
        let (mut ledger, request) = (ledger.clone(), of_the_greedy(history.note_batch(batch).0));
        async move { ledger.batch(request).await.map(drop) }
    };
    batches.iter().map(send).collect()
}

/// A client learns the cluster version before its first command, which needs a quorum. These know it already.
async fn greedy_clients(count: usize, node: &Node) -> Vec<Client> {
    let mut clients = Vec::new();
    for _ in 0..count {
        let options = ClientOptions {
            actor: Some(GREEDY.to_owned()),
            reason: Some(why()),
            timeout: LONG,
            try_timeout: LONG,
            ..ClientOptions::default()
        };
        let client =
            Client::from_channels(vec![(node.client_address(), patient(node))], options).expect("a client");
        client.get_time(v1::GetTimeRequest {}).await.expect("the version");
        clients.push(client);
    }
    clients
}

/// Has all batches sent by each client, again and again while they are refused.
fn storm(clients: &[Client], history: &History, batches: &[Batch]) -> JoinSet<()> {
    let mut calls = JoinSet::new();
    for client in clients {
        for batch in batches {
            let (client, history, batch) = (client.clone(), history.clone(), Arc::clone(batch));
            // What came of it is asked for later.
            calls.spawn(async move { drop(history.repeat_all(&client, &batch).await) });
        }
    }
    calls
}

/// What a node says to one more command while it can have none decided, unless it says it too late.
async fn answer(
    node: &LedgerClient<Channel>,
    actor: &'static str,
    id: Uuid,
    timeout: Duration,
) -> Option<Status> {
    let message = v1::ReserveRequest { request_id: id.to_string(), lines: vec![one()], ..Default::default() };
    let mut request = Request::new(message);
    request.set_timeout(timeout);
    request.metadata_mut().insert(ACTOR_KEY, MetadataValue::from_static(actor));
    let status = node.clone().reserve(request).await.expect_err("nothing is decided without a majority");
    // This side says nothing of when to come again.
    status.get_error_details().retry_info().is_some().then_some(status)
}

/// The reason for programs: another one, or none, when the command was taken and waited in vain.
fn reason(status: &Status) -> Option<String> {
    assert_eq!(status.code(), Code::Unavailable, "{status:?}");
    status.get_error_details().error_info().map(|info| info.reason.clone())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn who_sends_too_much_is_refused_alone_and_every_command_takes_effect_once() {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let history = History::default();
    let client = cluster.client(leader);
    history.granted(&client, create_scope(SCOPE)).await;
    // Exactly what all take together: one that took effect twice would keep out another.
    history.granted(&client, set_quota(SCOPE, RESOURCE, BATCHES * COMMANDS + 2)).await;
    let batches: Vec<Batch> = (0..BATCHES).map(|_| batch()).collect();
    let [greedy, modest] = [new_request_id(), new_request_id()];
    for id in [greedy, modest] {
        history.note_sent(id, &reserve(vec![one()]));
    }

    let node = &cluster.nodes[leader];
    let followers: Vec<&Node> = cluster.nodes.iter().filter(|other| other.id != node.id).collect();
    let clients = greedy_clients(CLIENTS, node).await;
    followers.iter().for_each(|follower| follower.signal("STOP"));
    let before = node.process().resident_kb();
    let mut first = send_once(node, &history, &batches);
    // The first that ends was refused: those that were taken wait. One more command sooner than that would
    // take the place that the last of them needs.
    let ended = first.join_next().await.expect("there are calls").expect("a call");
    let refused = ended.expect_err("a batch without a place is refused as a whole");
    assert_eq!(reason(&refused).as_deref(), Some("OVERLOADED"));
    assert!(refused.get_error_details().retry_info().is_some(), "{refused:?}");
    let mut calls = storm(&clients, &history, &batches);
    let ledger = LedgerClient::new(patient(node));
    let refused = eventually("one more command of the same actor is refused", async || {
        reason(&answer(&ledger, GREEDY, greedy, SHORT).await?)
    });
    assert_eq!(refused.await, "OVERLOADED");
    let end = Instant::now() + REFUSED;
    while Instant::now() < end {
        sleep(AGAIN).await;
        let refused = answer(&ledger, GREEDY, greedy, LONG).await;
        let refused = refused.as_ref().and_then(reason);
        assert_eq!(refused.as_deref(), Some("OVERLOADED"), "who waits for a leader keeps the place");
    }
    let told =
        eventually("the node answers another actor", async || answer(&ledger, MODEST, modest, SHORT).await);
    assert_ne!(reason(&told.await).as_deref(), Some("OVERLOADED"), "there is room for others");
    eventually("what was refused takes no memory", async || {
        (node.process().resident_kb() < before + MOST_GROWTH_KB).then_some(())
    })
    .await;
    while let Some(ended) = first.try_join_next() {
        drop(ended.expect("a call"));
    }
    assert!(!first.is_empty(), "nothing waits any more, so this says nothing of memory");
    followers.iter().for_each(|follower| follower.signal("CONT"));
    while let Some(ended) = calls.join_next().await {
        ended.expect("a call of the storm");
    }
    first.join_all().await;

    // What was refused, what waited in vain, and what was decided: all of it again.
    for batch in &batches {
        let told = eventually("every command has an outcome", async || {
            let told = history.repeat_all(&client, batch).await.ok()?;
            told.into_iter().collect::<Option<Vec<_>>>()
        })
        .await;
        let denied = told.iter().find(|told| told.verdict.is_err());
        assert!(denied.is_none(), "there is enough for all: {denied:?}");
    }
    for id in [greedy, modest] {
        let told = history.repeat(&client, id, reserve(vec![one()])).await.expect("an answer");
        assert!(told.verdict.is_ok(), "there is enough for all: {told:?}");
    }
    let more = history.send(&client, reserve(vec![one()])).await.expect("an answer");
    assert!(more.verdict.is_err(), "all have taken less than they were granted: {more:?}");
    let end = cluster.converge().await;
    history.check(&client, &end).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_would_be_decided_too_late_is_refused_before_it_waits() {
    // Long enough to lead until they wait: a leader that has lost its majority refuses them at once.
    let raft = "election_timeout_min_ms = 3000\nelection_timeout_max_ms = 4000";
    let cluster = Cluster::form(Settings { raft, ..Settings::default() }).await;
    let leader = cluster.leader().await;
    let history = History::default();
    let client = cluster.client(leader);
    history.granted(&client, create_scope(SCOPE)).await;
    history.granted(&client, set_quota(SCOPE, RESOURCE, COMMANDS + 2)).await;
    let [greedy, modest] = [new_request_id(), new_request_id()];
    for id in [greedy, modest] {
        history.note_sent(id, &reserve(vec![one()]));
    }

    let batches = [batch()];
    let node = &cluster.nodes[leader];
    let followers: Vec<&Node> = cluster.nodes.iter().filter(|other| other.id != node.id).collect();
    let clients = greedy_clients(1, node).await;
    followers.iter().for_each(|follower| follower.signal("STOP"));
    // They have room, and wait.
    let mut calls = storm(&clients, &history, &batches);
    let ledger = LedgerClient::new(patient(node));
    // The first that comes behind them waits in vain: so long they take at least.
    let refused = eventually("one more command of the same actor is refused", async || {
        let told = answer(&ledger, GREEDY, greedy, SHORT).await?;
        // It is put off for about as long as they take.
        let pause = told.get_details_retry_info()?.retry_delay?;
        (reason(&told).as_deref() == Some("OVERLOADED") && pause > SHORT / 4).then_some(told)
    });
    let refused = refused.await;
    assert!(refused.message().contains("it would be too late"), "{refused:?}");
    let told = answer(&ledger, MODEST, modest, SHORT).await;
    let told = told.as_ref().and_then(reason);
    assert_ne!(told.as_deref(), Some("OVERLOADED"), "another actor does not wait behind them");
    followers.iter().for_each(|follower| follower.signal("CONT"));
    calls.join_next().await.expect("there is a call").expect("a call of the storm");

    for id in [greedy, modest] {
        let told = history.repeat(&client, id, reserve(vec![one()])).await.expect("an answer");
        assert!(told.verdict.is_ok(), "there is enough for all: {told:?}");
    }
    let end = cluster.converge().await;
    history.check(&client, &end).await;
}
