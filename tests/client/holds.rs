//! Scoped holds: what a caller cannot finish is finished in the background.

use std::assert_matches;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::client::v1::*;
use quorate::client::{
    CircuitBreaker, CircuitState, Client, ClientError, ClientOptions, FailureMode, HoldAdmission,
};
use tonic::Status;

use crate::node::{Act, Node, client, denial};

fn asked(key: &str) -> ReserveRequest {
    ReserveRequest { ttl_ms: Some(600_000), key: key.to_owned(), ..Default::default() }
}

/// It leaves the outcome unknown at once.
fn proxy() -> Act {
    Act::Refuse(Status::not_found("no route"))
}

async fn start(script: Vec<Act>) -> (Node, Client) {
    let node = Node::start(script).await;
    let client = client(&[&node], ClientOptions::default());
    (node, client)
}

/// The commands that the node has seen once the background work is done. Each number stands for a request id.
async fn commands(node: &Node, client: &Client) -> Vec<(&'static str, usize)> {
    for _ in 0..6 {
        if client.drain().await {
            let seen = node.seen();
            let number =
                |id: &str| seen.iter().position(|first| first.request_id == id).expect("it is there");
            return seen.iter().map(|call| (call.method, number(&call.request_id))).collect();
        }
    }
    panic!("the background work does not end");
}

#[tokio::test]
async fn a_hold_is_released_once_when_it_is_dropped_or_released() {
    let (node, client) = start(vec![]).await;
    let hold = client.hold(asked("")).await.unwrap();
    assert_eq!(commands(&node, &client).await, [("reserve", 0)]);
    drop(hold);
    assert_eq!(commands(&node, &client).await, [("release", 0)]);
    client.hold(asked("")).await.unwrap().release().await.unwrap();
    assert_eq!(commands(&node, &client).await, [("reserve", 0), ("release", 1)]);
}

#[tokio::test]
async fn a_reservation_whose_future_is_dropped_is_released() {
    let (node, client) = start(vec![]).await;
    assert!(client.hold(asked("")).now_or_never().is_none());
    assert_eq!(commands(&node, &client).await, [("reserve", 0), ("release", 1)]);
}

#[tokio::test]
async fn an_unknown_reservation_is_repeated_and_its_grant_released() {
    let (node, client) = start(vec![proxy(), proxy(), Act::Grant, proxy()]).await;
    let unknown = client.hold(asked("")).await;
    assert_matches!(unknown, Err(ClientError::Unknown { request_id: None, .. }));
    let expected = [("reserve", 0), ("reserve", 0), ("reserve", 0), ("release", 3), ("release", 4)];
    assert_eq!(commands(&node, &client).await, expected);

    let (node, client) = start(vec![proxy(), Act::Refuse(denial().0)]).await;
    assert!(client.hold(asked("")).await.is_err());
    assert_eq!(commands(&node, &client).await, [("reserve", 0), ("reserve", 0)]);
}

#[tokio::test]
async fn the_repeats_end_with_the_time_to_live() {
    let (node, client) = start(std::iter::repeat_with(proxy).take(100).collect()).await;
    assert!(client.hold(ReserveRequest { ttl_ms: Some(1), ..asked("") }).await.is_err());
    assert!(commands(&node, &client).await.len() <= 3);
}

#[tokio::test]
async fn an_unknown_commit_is_repeated_and_only_a_failed_one_is_released() {
    let unknown = vec![("reserve", 0), ("commit", 1), ("commit", 1)];
    let denied = vec![("reserve", 0), ("commit", 1), ("release", 2)];
    let granted = vec![("reserve", 0), ("commit", 1)];
    for (act, expected) in [(proxy(), unknown), (Act::Refuse(denial().0), denied), (Act::Grant, granted)] {
        let (node, client) = start(vec![Act::Grant, act]).await;
        drop(client.hold(asked("")).await.unwrap().commit(CommitRequest::default()).await);
        assert_eq!(commands(&node, &client).await, expected);
    }
}

#[tokio::test]
async fn a_commit_whose_future_is_dropped_goes_on() {
    let granted = vec![("reserve", 0), ("commit", 1)];
    let denied = vec![("reserve", 0), ("commit", 1), ("release", 2)];
    for (act, expected) in [(Act::Grant, granted), (Act::Refuse(denial().0), denied)] {
        let (node, client) = start(vec![Act::Grant, act]).await;
        let mut hold = client.hold(asked("")).await.unwrap();
        assert!(hold.commit(CommitRequest::default()).now_or_never().is_none());
        drop(hold);
        assert_eq!(commands(&node, &client).await, expected);
    }
}

#[tokio::test]
async fn a_key_is_left_for_the_retry_of_its_caller() {
    let (node, client) = start(vec![proxy()]).await;
    assert_matches!(client.hold(asked("mine")).await, Err(ClientError::Unknown { .. }));
    drop(client.hold(asked("mine")).await.unwrap());
    assert_eq!(commands(&node, &client).await, [("reserve", 0), ("reserve", 1)]);
}

#[tokio::test]
async fn a_request_that_a_release_could_not_undo_is_refused() {
    let (_node, client) = start(vec![]).await;
    for request in [
        ReserveRequest { ttl_ms: None, ..asked("") },
        ReserveRequest { commit: true, ..asked("") },
        ReserveRequest { lease: true, ..asked("") },
        ReserveRequest { request_id: "mine".to_owned(), ..asked("") },
    ] {
        assert_matches!(client.hold(request).await, Err(ClientError::Invalid { .. }));
    }
}

#[tokio::test]
async fn a_hold_that_failed_open_is_released_although_the_circuit_is_open() {
    let no_leader = || Act::Refuse(Status::unavailable("no leader"));
    let node = Node::start(std::iter::repeat_with(no_leader).take(1_000).collect()).await;
    let client = client(&[&node], ClientOptions { timeout: Duration::from_secs(2), ..Default::default() });
    let breaker =
        CircuitBreaker::new(&client, FailureMode::Open).with_limits(1, Duration::from_secs(3_600)).unwrap();
    assert_matches!(breaker.hold(asked("")).await, Ok(HoldAdmission::NotGranted { .. }));
    node.recover();
    assert_eq!(commands(&node, &client).await.last().map(|(method, _)| *method), Some("release"));
    assert_eq!(breaker.state(), CircuitState::Open);
}
