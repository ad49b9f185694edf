//! The circuit breaker of the Rust client, through a failover and a loss of quorum.

use std::assert_matches;
use std::time::Duration;

use quorate::client::{
    Admission, CircuitBreaker, CircuitState, Client, ClientError, ClientOptions, FailureMode, new_request_id,
    v1,
};

use crate::harness::{Cluster, Node, eventually};
use crate::history::{History, line};
use crate::load;

/// Longer than the test.
const HOUR: Duration = Duration::from_secs(3_600);

fn breaker(client: &Client, mode: FailureMode, cooldown: Duration) -> CircuitBreaker {
    CircuitBreaker::new(client, mode).with_limits(1, cooldown).unwrap()
}

async fn reserve(breaker: &CircuitBreaker, amount: &str) -> Result<Admission, ClientError> {
    let request =
        v1::ReserveRequest { lines: vec![line("acme", load::RESOURCE, amount)], ..Default::default() };
    breaker.reserve(new_request_id(), request).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loss_of_quorum_opens_the_circuit_and_a_denial_or_a_failover_does_not() {
    let mut cluster = Cluster::of_three().await;
    let first = cluster.leader().await;
    let client = cluster.client(first);
    load::plant(&History::default(), &client).await;

    let patient = breaker(&client, FailureMode::Open, HOUR);
    let denied = reserve(&patient, "1000").await;
    assert_matches!(denied, Err(ClientError::Rejected { rejection: Some(_), .. }));
    cluster.nodes[first].kill();
    let granted = reserve(&patient, "1").await;
    assert_matches!(granted, Ok(Admission::Granted(_)));
    assert_eq!(patient.state(), CircuitState::Closed);

    let second = cluster.leader().await;
    cluster.nodes[second].kill();
    let addresses: Vec<_> = cluster.nodes.iter().map(Node::client_address).collect();
    let options = ClientOptions { timeout: Duration::from_millis(700), ..Default::default() };
    let hasty = Client::new(&addresses, options).unwrap();
    let strict = breaker(&hasty, FailureMode::Closed, HOUR);
    let lenient = breaker(&hasty, FailureMode::Open, Duration::from_millis(100));
    let refused = reserve(&strict, "1").await;
    assert_matches!(refused, Err(ClientError::Unavailable { .. } | ClientError::Unknown { .. }));
    assert_eq!(strict.state(), CircuitState::Open);
    let waived = reserve(&lenient, "1").await;
    assert_matches!(waived, Ok(Admission::NotGranted { .. }));
    assert_ne!(lenient.state(), CircuitState::Closed);

    cluster.start_node(first);
    eventually("a probe is granted", async || {
        matches!(reserve(&lenient, "0.1").await, Ok(Admission::Granted(_))).then_some(())
    })
    .await;
    assert_eq!(lenient.state(), CircuitState::Closed);

    // The other one is still cooling down, and sends nothing; the client itself is not guarded.
    let unsent = strict.call(|client| async move { client.get_quota("acme", load::RESOURCE).await }).await;
    assert!(unsent.unwrap_err().to_string().contains("the circuit breaker is open"));
    eventually("the client reads", async || hasty.get_quota("acme", load::RESOURCE).await.ok()).await;
}
