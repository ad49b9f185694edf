//! The check of the cluster version before the first command.

use std::assert_matches;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream;
use quorate::client::v1::rejection::Reason;
use quorate::client::v1::*;
use quorate::client::{
    Admission, CircuitBreaker, Client, ClientError, ClientOptions, FailureMode, new_request_id,
};
use tonic::Status;

use crate::node::{Node, client};

async fn start(version: Result<u32, Status>, options: ClientOptions) -> (Node, Client) {
    let node = Node::start(vec![]).await;
    node.report_version(version);
    let client = client(&[&node], options).without_coalescing();
    (node, client)
}

async fn reserve(client: &Client) -> Result<(), ClientError> {
    client.reserve(new_request_id(), ReserveRequest::default()).await.map(drop)
}

#[tokio::test]
async fn concurrent_and_later_commands_share_one_check() {
    let options = ClientOptions {
        timeout: Duration::from_hours(1),
        try_timeout: Duration::from_hours(1),
        ..Default::default()
    };
    let (node, client) = start(Ok(16), options).await;
    assert!(join_all((0..20).map(|_| reserve(&client))).await.iter().all(Result::is_ok));
    reserve(&client.clone()).await.expect("granted");
    assert_eq!((node.times_asked(), node.seen().len()), (1, 21));
}

#[tokio::test]
async fn a_client_that_has_asked_for_the_time_knows_the_version() {
    let (node, client) = start(Ok(17), ClientOptions::default()).await;
    let id = client.new_request_id().await.expect("an id");
    client.reserve(id, ReserveRequest::default()).await.expect("granted");
    assert_eq!(node.times_asked(), 1);
}

#[tokio::test]
async fn an_older_cluster_is_sent_no_command_until_it_is_upgraded() {
    for version in [Ok(15), Ok(0), Err(Status::unimplemented(""))] {
        let (node, client) = start(version, ClientOptions::default()).await;
        for refused in [
            reserve(&client).await,
            client.batch_encoded(new_request_id(), Vec::new().into()).await.map(drop),
            client.submit(stream::empty()).await.map(drop),
            client.reconcile(ReconcileRequest { apply: true, ..Default::default() }).await.map(drop),
        ] {
            let error = refused.expect_err("the cluster is too old");
            assert_matches!(error.reason(), Some(Reason::PreconditionFailed(it)) if it.reason == "UPGRADE_REQUIRED");
            assert!(error.to_string().contains("quorate cluster upgrade"), "{error}");
        }
        assert!(node.seen().is_empty());

        client.list_events(1, 1).await.expect("a read is not checked");
        client.upgrade_cluster(16).await.expect("neither is the upgrade");
        reserve(&client).await.expect("the refusal is not remembered");
    }
}

#[tokio::test]
async fn a_command_whose_check_gets_no_answer_was_not_sent_and_is_an_outage() {
    let options = ClientOptions { timeout: Duration::from_secs(2), ..Default::default() };
    let (node, client) = start(Err(Status::unavailable("no leader")), options).await;
    let breaker = CircuitBreaker::new(&client, FailureMode::Open);
    let calls = (0..3).map(|_| breaker.reserve(new_request_id(), ReserveRequest::default()));
    for admission in join_all(calls).await {
        assert_matches!(admission, Ok(Admission::NotGranted { outage: ClientError::Unavailable { .. } }));
    }
    assert!(node.seen().is_empty());
}
