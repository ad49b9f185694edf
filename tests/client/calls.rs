//! Calls of the client: which node is asked again, when, and what is known when none answers.

use std::assert_matches;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::client::v1::*;
use quorate::client::{
    Client, ClientError, ClientOptions, DECODE_LIMIT_BYTES, new_request_id, numbered_request_id,
};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{advance, timeout};
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::node::{Act, Node, client, denial, overloaded};

fn asked() -> ReserveRequest {
    let line = Line {
        scope: "acme/ml".into(),
        resource: "memory_gb".into(),
        amount: "16".into(),
        ..Default::default()
    };
    ReserveRequest { lines: vec![line], ..Default::default() }
}

fn no_leader() -> Act {
    Act::Refuse(Status::unavailable("no leader"))
}

#[tokio::test]
async fn an_unavailable_node_is_left_for_the_next_with_the_same_request_id() {
    let one = Node::start(vec![no_leader()]).await;
    let two = Node::start(vec![]).await;
    let client = client(&[&one, &two], ClientOptions::default());
    let request_id = new_request_id();

    let granted = client.reserve(request_id, asked()).await.expect("the second node grants");

    assert_eq!(granted.hold_id, 17);
    let (at_one, at_two) = (one.seen(), two.seen());
    assert_eq!((at_one.len(), at_two.len()), (1, 1));
    assert_eq!(at_one[0].request_id, request_id.to_string());
    assert_eq!(at_two[0].request_id, request_id.to_string());

    // And the next call begins where the last one ended.
    client.reserve(new_request_id(), asked()).await.expect("granted");
    assert_eq!((one.seen().len(), two.seen().len()), (0, 1));
    assert_eq!(client.endpoint(), two.address);
}

#[tokio::test]
async fn an_overloaded_node_is_left_for_the_next_only_when_it_stays_so() {
    for (refusals, asked_of_each) in [(3, (4, 0)), (9, (4, 1))] {
        let one = Node::start(std::iter::repeat_with(overloaded).take(refusals).collect()).await;
        let two = Node::start(vec![]).await;
        let client = client(&[&one, &two], ClientOptions::default());
        client.reserve(new_request_id(), asked()).await.expect("it is granted in the end");
        assert_eq!((one.seen().len(), two.seen().len()), asked_of_each);
    }
}

#[tokio::test]
async fn a_node_that_says_to_come_again_when_it_is_too_late_is_not_asked_again() {
    let mut details = ErrorDetails::with_error_info("OVERLOADED", ERROR_DOMAIN, []);
    details.set_retry_info(Some(Duration::from_secs(60)));
    let later = Status::with_error_details(Code::Unavailable, "come later", details);
    let node = Node::start(vec![Act::Refuse(later)]).await;
    let client = client(&[&node], ClientOptions { timeout: Duration::from_secs(2), ..Default::default() });
    let error = client.reserve(new_request_id(), asked()).await.expect_err("it cannot wait so long");
    assert_matches!(&error, ClientError::Unavailable { last } if last.contains("come later"));
}

#[tokio::test]
async fn a_node_that_answers_others_is_not_left_when_a_try_is_over() {
    let (one, two) = (Node::start(vec![Act::Silence]).await, Node::start(vec![]).await);
    // Without pings, which would be lost when time is skipped.
    let channel = |node: &Node| {
        let endpoint = Endpoint::from_shared(format!("http://{}", node.address)).expect("an address");
        (node.address.clone(), endpoint.connect_lazy())
    };
    let try_timeout = Duration::from_secs(3_600);
    let options = ClientOptions { timeout: try_timeout * 3, try_timeout, ..Default::default() };
    let client = Client::from_channels(vec![channel(&one), channel(&two)], options).expect("a client");
    let skip_most_of_a_try = async || {
        tokio::time::pause();
        advance(try_timeout * 3 / 4).await;
        tokio::time::resume();
    };
    let another = async {
        while one.seen().is_empty() {
            tokio::task::yield_now().await;
        }
        skip_most_of_a_try().await;
        client.reserve(new_request_id(), asked()).await.expect("it is granted");
        skip_most_of_a_try().await;
    };
    let (granted, ()) = tokio::join!(client.reserve(new_request_id(), asked()), another);
    granted.expect("the second try is granted");
    assert_eq!((one.seen().len(), two.seen().len()), (2, 0));
}

/// A client with a call that the first node has taken, and that stays under way: nobody looks at it any more.
async fn with_a_call_under_way(nodes: &[&Node]) -> (Client, impl Sized + use<>) {
    let (timeout, try_timeout) = (Duration::from_secs(2), Duration::from_secs(3_600));
    let client = client(nodes, ClientOptions { timeout, try_timeout, ..Default::default() });
    let caller = client.clone();
    let mut taken = Box::pin(async move { caller.reserve(new_request_id(), asked()).await });
    while nodes[0].seen().is_empty() {
        assert!((&mut taken).now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    (client, taken)
}

#[tokio::test]
async fn an_overloaded_node_is_sent_no_more_until_it_has_answered_what_it_has_taken() {
    let (one, two) = (Node::start(vec![Act::Silence, overloaded()]).await, Node::start(vec![]).await);
    let (client, taken) = with_a_call_under_way(&[&one, &two]).await;
    for why in ["too much at once", "it was not sent"] {
        let error = client.reserve(new_request_id(), asked()).await.expect_err("there is no place for it");
        assert_matches!(&error, ClientError::Unavailable { last } if last.contains(why));
    }
    assert_eq!((one.seen().len(), two.seen().len()), (1, 0));

    drop(taken);
    client.reserve(new_request_id(), asked()).await.expect("there is a place again");
    assert_eq!((one.seen().len(), two.seen().len()), (1, 0));
}

#[tokio::test]
async fn a_command_that_may_have_been_tried_stays_unknown_when_it_finds_no_place_again() {
    let node = Node::start(vec![Act::Silence, no_leader(), overloaded()]).await;
    let (client, _taken) = with_a_call_under_way(&[&node]).await;
    let error = client.reserve(new_request_id(), asked()).await.expect_err("there is no place for it");
    assert_matches!(error, ClientError::Unknown { .. });
}

#[tokio::test]
async fn a_node_that_cannot_be_reached_is_left_for_the_next() {
    let gone = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let nobody = gone.local_addr().expect("bound").to_string();
    drop(gone);
    let node = Node::start(vec![]).await;
    let client = Client::new(&[nobody, node.address.clone()], ClientOptions::default()).expect("well formed");
    client.reserve(new_request_id(), asked()).await.expect("the second node grants");
    assert_eq!(client.endpoint(), node.address);
}

#[tokio::test]
async fn a_silent_node_is_left_for_the_next_when_its_try_is_over() {
    let one = Node::start(vec![Act::Silence]).await;
    let two = Node::start(vec![]).await;
    let options = ClientOptions { try_timeout: Duration::from_millis(100), ..Default::default() };
    client(&[&one, &two], options).reserve(new_request_id(), asked()).await.expect("the second node grants");
    assert!(one.seen()[0].has_deadline, "the node can stop working when nobody waits any more");
}

#[tokio::test]
async fn a_command_without_an_answer_until_the_deadline_is_of_unknown_outcome() {
    let node = Node::start(vec![Act::Silence]).await;
    let options = ClientOptions { timeout: Duration::from_millis(200), ..Default::default() };
    let request_id = new_request_id();
    let error = client(&[&node], options).reserve(request_id, asked()).await.expect_err("nobody answers");
    assert_matches!(&error, ClientError::Unknown { request_id: Some(id), .. } if *id == request_id);
}

#[tokio::test]
async fn a_node_without_a_leader_is_asked_again_until_the_deadline() {
    let node = Node::start((0..1_000).map(|_| no_leader()).collect()).await;
    let options = ClientOptions { timeout: Duration::from_secs(2), ..Default::default() };
    let error = client(&[&node], options).reserve(new_request_id(), asked()).await.expect_err("no leader");
    assert_matches!(&error, ClientError::Unknown { last, .. } if last.contains("no leader"));
    assert!(node.seen().len() > 1);
}

#[tokio::test]
async fn that_time_ran_out_does_not_hide_what_was_said_before() {
    let node = Node::start(vec![no_leader(), Act::Silence]).await;
    let options = ClientOptions { timeout: Duration::from_secs(2), ..Default::default() };
    let error = client(&[&node], options).reserve(new_request_id(), asked()).await.expect_err("no leader");
    assert_matches!(&error, ClientError::Unknown { last, .. } if last.contains("no leader"));
}

#[tokio::test]
async fn a_command_that_reached_no_node_did_not_happen() {
    let gone = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let nobody = gone.local_addr().expect("bound").to_string();
    drop(gone);
    let options = ClientOptions { timeout: Duration::from_millis(100), ..Default::default() };
    let client = Client::new(&[nobody], options).expect("well formed");
    let error = client.reserve(new_request_id(), asked()).await.expect_err("nobody there");
    assert_matches!(error, ClientError::Unavailable { .. });
}

#[tokio::test]
async fn a_command_whose_time_was_up_before_there_was_a_connection_did_not_happen() {
    // Nobody is accepted, and the operating system lets only few wait for it.
    let full = TcpSocket::new_v4().expect("a socket");
    full.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
    let full = full.listen(1).expect("listen");
    let address = full.local_addr().expect("bound");
    let mut waiting = Vec::new();
    while let Ok(connection) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
        waiting.push(connection.expect("it waits to be accepted"));
    }
    let options = ClientOptions { timeout: Duration::from_millis(200), ..Default::default() };
    let client = Client::new(&[address.to_string()], options).expect("well formed");
    let error = client.reserve(new_request_id(), asked()).await.expect_err("nobody accepts");
    assert_matches!(error, ClientError::Unavailable { .. });
}

#[tokio::test]
async fn a_rejection_is_decoded_and_not_tried_again() {
    let (status, expected) = denial();
    let node = Node::start(vec![Act::Refuse(status)]).await;
    let error = client(&[&node], ClientOptions::default())
        .reserve(new_request_id(), asked())
        .await
        .expect_err("no room");
    let ClientError::Rejected { status, rejection } = error else { panic!("{error:?}") };
    assert_eq!(status.code(), Code::ResourceExhausted);
    assert_eq!(rejection, Some(Box::new(expected)));
    assert_eq!(node.seen().len(), 1);
}

#[tokio::test]
async fn a_refusal_of_one_node_is_no_answer_when_another_may_have_carried_out_the_command() {
    let one = Node::start(vec![Act::Refuse(Status::internal("cut off"))]).await;
    let two = Node::start(vec![Act::Refuse(Status::resource_exhausted("too many calls"))]).await;
    let error = client(&[&one, &two], ClientOptions::default())
        .reserve(new_request_id(), asked())
        .await
        .expect_err("no answer");
    assert_matches!(error, ClientError::Unknown { request_id: Some(_), .. });
}

#[tokio::test]
async fn an_answer_that_does_not_say_what_became_of_a_command_leaves_it_unknown() {
    let acts = [
        Act::Large(DECODE_LIMIT_BYTES + 1),
        Act::Refuse(Status::resource_exhausted("more than this proxy takes")),
        Act::Refuse(Status::permission_denied("not from there")),
        Act::Refuse(Status::invalid_argument("from whom?")),
    ];
    for act in acts {
        let node = Node::start(vec![act]).await;
        let (client, request_id) = (client(&[&node], ClientOptions::default()), new_request_id());
        let error = client.reserve(request_id, asked()).await.expect_err("it cannot be taken");
        let known = matches!(&error, ClientError::Unknown { request_id: Some(id), .. } if *id == request_id);
        assert!(known, "{error:?}");
        assert_eq!(node.seen().len(), 1, "the next try would bring the same");
        let granted = client.reserve(request_id, asked()).await.expect("the truth");
        assert_eq!(granted.hold_id, 17);
    }
}

#[tokio::test]
async fn the_actor_goes_with_every_call() {
    for actor in ["alice", "Zdeněk"] {
        let node = Node::start(vec![no_leader()]).await;
        let options = ClientOptions { actor: Some(actor.into()), ..Default::default() };
        client(&[&node], options).reserve(new_request_id(), asked()).await.expect("granted");
        let actors: Vec<_> = node.seen().into_iter().map(|seen| seen.actor).collect();
        assert_eq!(actors, [Some(actor.to_owned()), Some(actor.to_owned())]);
    }
}

fn release() -> BatchCommand {
    let release = ReleaseRequest { hold_id: 3, ..Default::default() };
    BatchCommand { tag: 5, command: Some(batch_command::Command::Release(release)) }
}

#[tokio::test]
async fn a_batch_is_repeated_with_the_ids_that_it_had() {
    let one = Node::start(vec![no_leader()]).await;
    let two = Node::start(vec![]).await;
    let client = client(&[&one, &two], ClientOptions::default());
    let base = new_request_id();
    let message = BatchRequest { commands: vec![release(), release()], ..Default::default() };
    let response = client.batch(base, message.clone()).await.expect("the second node answers");
    assert_eq!(response.results.len(), 2);
    let ids = |node: &Node| node.seen().into_iter().map(|seen| seen.request_id).collect::<Vec<_>>();
    let expected = [0, 1].map(|position| numbered_request_id(base, position).to_string());
    assert_eq!((ids(&one), ids(&two)), (expected.to_vec(), expected.to_vec()));

    client.batch(base, BatchRequest { atomic: true, ..message }).await.expect("answered");
    assert_eq!(ids(&two), [base.to_string()], "all or nothing: one id");
}

#[tokio::test]
async fn a_stream_that_breaks_leaves_the_rest_unknown() {
    let node = Node::start(vec![]).await;
    let client = client(&[&node], ClientOptions::default());
    let mut results = client.submit(futures_util::stream::iter([release(), release()])).await.expect("open");
    assert_eq!(results.next().await.expect("one result").expect("of the first").tag, 5);
    let error = results.next().await.expect_err("cut");
    assert_matches!(&error, ClientError::Unknown { request_id: None, .. });
}

#[tokio::test]
async fn a_check_is_a_read_and_its_denial_is_an_answer() {
    let node = Node::start(vec![]).await;
    let error = client(&[&node], ClientOptions::default()).check(asked()).await.expect_err("no room");
    assert_matches!(error, ClientError::Rejected { rejection: Some(_), .. });
}
