//! The breaker over the real retry loop, with scripted answers and paused time.

use std::assert_matches;
use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use tonic::{ConnectError, Response};
use tonic_types::{ErrorDetails, StatusExt as _};

use super::*;
use crate::retry::Repeat;
use crate::{ClientOptions, new_request_id, version};

const COOLDOWN: Duration = Duration::from_secs(60);

/// Nothing connects to its address.
fn breaker(mode: FailureMode, threshold: u32) -> CircuitBreaker {
    let client = Client::new(&["127.0.0.1:1".to_owned()], ClientOptions::default()).unwrap();
    client.inner.version.note(version::COMMANDS.version);
    CircuitBreaker::new(&client.without_discovery(), mode).with_limits(threshold, COOLDOWN).unwrap()
}

fn said(code: Code, reason: &str) -> Status {
    let details = ErrorDetails::with_error_info(reason, v1::ERROR_DOMAIN, HashMap::new());
    Status::with_error_details(code, reason, details)
}

fn unreached(problem: &str) -> Status {
    Status::from_error(Box::new(ConnectError(Box::new(io::Error::other(problem.to_owned())))))
}

fn down() -> Status {
    unreached("connection refused")
}

/// Sends a command whose tries fail as scripted, the last again and again; without a script it is answered. True for an outage.
async fn send(breaker: &CircuitBreaker, script: &[Status]) -> bool {
    let tries = AtomicUsize::new(0);
    let node = |_: tonic::transport::Channel, _: tonic::Request<()>| {
        let status = script.get(tries.fetch_add(1, Ordering::Relaxed)).or(script.last());
        std::future::ready(status.cloned().map_or(Ok(Response::new(())), Err))
    };
    let call = |client: Client| async move { client.call(Repeat::Command(new_request_id()), (), node).await };
    breaker.guard(call).await.1
}

#[tokio::test(start_paused = true)]
async fn only_outages_in_a_row_open_the_circuit() {
    let breaker = breaker(FailureMode::Closed, 2);
    for script in [vec![down()], vec![], vec![down()]] {
        send(&breaker, &script).await;
        assert_eq!(breaker.state(), CircuitState::Closed);
    }
    send(&breaker.clone(), &[down()]).await;
    assert_eq!(breaker.state(), CircuitState::Open);
}

#[tokio::test(start_paused = true)]
async fn only_unavailability_is_an_outage() {
    let (late, untrusted) = (Status::deadline_exceeded("late"), unreached("TLS handshake: unknown issuer"));
    let alert = Status::from_error(Box::new(io::Error::other("received fatal alert: CertificateRequired")));
    for (script, is_outage) in [
        (vec![down()], true),
        (vec![late.clone()], true),
        (vec![said(Code::Unavailable, "NOT_TRIED")], true),
        (vec![untrusted.clone(), Status::unavailable("no leader")], true),
        (vec![said(Code::ResourceExhausted, "DENIED")], false),
        (vec![down(), said(Code::Unauthenticated, "UNAUTHENTICATED")], false),
        (vec![Status::permission_denied("said by a proxy")], false),
        (vec![said(Code::Unavailable, "OVERLOADED")], false),
        (vec![said(Code::Unavailable, "OVERLOADED"), down()], false),
        (vec![untrusted, down(), late], false),
        (vec![alert, down()], false),
    ] {
        let breaker = breaker(FailureMode::Open, 1);
        assert_eq!(send(&breaker, &script).await, is_outage, "{script:?}");
        assert_eq!(breaker.state() == CircuitState::Open, is_outage, "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_was_never_tried_neither_counts_nor_resets_the_count() {
    let breaker = breaker(FailureMode::Open, 2);
    send(&breaker, &[down()]).await;
    let untried = Err::<(), _>(ClientError::Unavailable { last: "too many calls".to_owned() });
    assert!(!breaker.guard(|_| std::future::ready(untried)).await.1);
    assert_eq!(breaker.state(), CircuitState::Closed);
    send(&breaker, &[down()]).await;
    assert_eq!(breaker.state(), CircuitState::Open);
}

#[tokio::test(start_paused = true)]
async fn each_cooldown_lets_one_probe_through_and_an_answer_closes_the_circuit() {
    let breaker = breaker(FailureMode::Closed, 1);
    send(&breaker, &[down()]).await;
    tokio::time::advance(COOLDOWN).await;
    // This probe never ends.
    assert_eq!([breaker.admit(), breaker.admit()], [true, false]);
    for (script, state) in [(vec![down()], CircuitState::Open), (vec![], CircuitState::Closed)] {
        tokio::time::advance(COOLDOWN).await;
        assert_eq!(breaker.state(), CircuitState::HalfOpen);
        send(&breaker, &script).await;
        assert_eq!(breaker.state(), state);
    }
}

#[tokio::test(start_paused = true)]
async fn an_open_circuit_grants_nothing_and_only_a_reservation_fails_open() {
    for mode in [FailureMode::Closed, FailureMode::Open] {
        let breaker = breaker(mode, 1);
        send(&breaker, &[down()]).await;
        assert!(breaker.call(|_| std::future::ready(Ok(()))).await.is_err());
        match (mode, breaker.reserve(new_request_id(), v1::ReserveRequest::default()).await) {
            (FailureMode::Closed, Err(outage))
            | (FailureMode::Open, Ok(Admission::NotGranted { outage })) => {
                assert_matches!(outage, ClientError::Unavailable { last } if last == OPEN);
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn limits_of_zero_are_refused() {
    for (threshold, cooldown, name) in [(0, COOLDOWN, "threshold"), (1, Duration::ZERO, "cooldown")] {
        let refusal = breaker(FailureMode::Closed, 1).with_limits(threshold, cooldown).unwrap_err();
        assert!(refusal.to_string().starts_with(name), "{refusal}");
    }
}
