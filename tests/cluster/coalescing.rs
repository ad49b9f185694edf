//! Concurrent calls of one client share `Multiplex` calls, and end as they would alone.

use std::assert_matches;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use prost::Message as _;
use quorate::client::v1::ledger_client::LedgerClient;
use quorate::client::{Client, ClientError, new_request_id, v1};
use serde_json::json;
use tonic::{Code, Request};
use tonic_types::StatusExt as _;

use crate::harness::{Cluster, Settings, eventually};
use crate::history::{History, create_scope, line, set_quota};
use crate::security::{HTTP, closed, sample};

const CALLS: usize = 40;

fn request(scope: &str, amount: usize) -> v1::ReserveRequest {
    v1::ReserveRequest { lines: vec![line(scope, "instances", amount)], ..Default::default() }
}

async fn furnish(client: &Client, limit: usize) {
    let history = History::default();
    history.granted(client, create_scope("acme")).await;
    history.granted(client, set_quota("acme", "instances", limit)).await;
}

async fn reserve(client: &Client) -> Result<v1::ReserveResponse, ClientError> {
    client.reserve(new_request_id(), request("acme", 1)).await
}

fn call(tag: u32, method: &str, timeout_ms: u32) -> v1::MultiplexedCall {
    let request = v1::ReserveRequest { request_id: new_request_id().to_string(), ..request("acme", 1) };
    v1::MultiplexedCall { tag, method: method.to_owned(), request: request.encode_to_vec(), timeout_ms }
}

/// A coalesced call has no headers of its own.
fn was_coalesced(result: &Result<v1::ReserveResponse, ClientError>) -> bool {
    matches!(result, Err(ClientError::Rejected { status, .. }) if status.metadata().is_empty())
}

#[tokio::test]
async fn results_errors_permissions_and_metrics_are_those_of_single_calls() {
    let (cluster, admin) = closed(HTTP).await;
    let mut clients = Vec::new();
    let shared = cluster.client(0);
    for role in ["admin", "viewer"] {
        let key =
            admin.ok("CreateApiKey", json!({"name": format!("a-{role}"), "role": role, "scope": "/"})).await;
        clients.push(shared.with_token(key["token"].as_str().unwrap()).unwrap());
    }
    furnish(&clients[0], CALLS).await;
    let large = v1::ReserveRequest { job: "j".repeat(8 << 10), ..request("acme", 1) };
    let kinds = [request("acme", 1), request("acme", 999), request("missing", 1), request("a//b", 1), large];
    let ids = [(); CALLS].map(|()| new_request_id());
    let send = async |clients: &[Client]| {
        join_all((0..CALLS).map(|n| clients[n % 2].reserve(ids[n], kinds[n % 5].clone()))).await
    };
    assert_eq!(send(&clients).await.iter().flatten().count(), CALLS / 10);

    // Both are replays, so even their revisions are equal.
    let together = send(&clients).await;
    let alone = send(&clients.iter().map(Client::without_coalescing).collect::<Vec<_>>()).await;
    assert!(together.iter().any(was_coalesced) && !alone.iter().any(was_coalesced));
    let comparable = |result: Result<_, _>| {
        result.map_err(|error| {
            let ClientError::Rejected { status, rejection } = error else { panic!("{error}") };
            let info = status.get_details_error_info().unwrap();
            (
                status.code(),
                status.message().to_owned(),
                status.details().len(),
                info.reason,
                info.metadata,
                rejection,
            )
        })
    };
    for (together, alone) in together.into_iter().zip(alone) {
        assert_eq!(comparable(together), comparable(alone));
    }
    let measured =
        sample(&admin.scrape().await, "quorate_request_duration_seconds_count{operation=\"Reserve\"}");
    assert_eq!(measured, 3 * CALLS as u64);
}

#[tokio::test]
async fn a_cancelled_call_is_not_sent_and_a_group_that_is_too_large_goes_singly() {
    for max_message_bytes in [4 << 20, 1024] {
        let cluster = Cluster::form(Settings { nodes: 1, max_message_bytes, ..Settings::default() }).await;
        let client = cluster.client(0);
        furnish(&client, CALLS).await;
        let mut calls: Vec<_> = (0..CALLS + 5).map(|_| Box::pin(reserve(&client))).collect();
        assert!(calls.iter_mut().all(|call| call.now_or_never().is_none()));
        // The first of these has opened the group.
        calls.drain(4..9);
        assert_eq!(join_all(calls).await.iter().flatten().count(), CALLS);
    }
}

#[tokio::test]
async fn each_call_takes_effect_once_when_the_leader_dies() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let client = cluster.client(leader);
    furnish(&client, CALLS * 5).await;
    let under_way = tokio::sync::Notify::new();
    let work = join_all((0..CALLS).map(async |_| {
        let mut holds = Vec::new();
        for _ in 0..5 {
            holds.push(reserve(&client).await.unwrap().hold_id);
            under_way.notify_one();
        }
        holds
    }));
    let (holds, ()) = tokio::join!(work, under_way.notified().map(|()| cluster.nodes[leader].kill()));
    assert_eq!(BTreeSet::from_iter(holds.concat()).len(), CALLS * 5);
    assert_matches!(reserve(&client).await, Err(ClientError::Rejected { .. }));
}

#[tokio::test]
async fn calls_end_one_by_one_while_another_waits_for_a_quorum() {
    let cluster = Cluster::of_three().await;
    furnish(&cluster.client(0), CALLS).await;
    let mut ledger = LedgerClient::new(cluster.nodes[0].channel());
    let too_many = v1::MultiplexRequest { calls: vec![call(0, "Reserve", 0); 257] };
    assert_eq!(ledger.multiplex(too_many).await.unwrap_err().code(), Code::InvalidArgument);

    cluster.nodes[1..].iter().for_each(|node| node.signal("STOP"));
    let unreadable = v1::MultiplexedCall { request: vec![0xff], ..call(3, "Commit", 0) };
    let calls = vec![call(0, "Reserve", 0), call(1, "Reserve", 100), call(2, "Batch", 0), unreadable];
    let mut request = Request::new(v1::MultiplexRequest { calls });
    request.set_timeout(Duration::from_secs(60));
    let mut responses = ledger.multiplex(request).await.unwrap().into_inner();
    let mut codes = [None; 4];
    while codes[1..].contains(&None) {
        for result in responses.message().await.unwrap().unwrap().results {
            codes[result.tag as usize] = Some(Code::from(result.code));
        }
    }
    assert_eq!(codes, [None, Some(Code::Unavailable), Some(Code::Unimplemented), Some(Code::Internal)]);
    cluster.nodes[1..].iter().for_each(|node| node.signal("CONT"));
    assert_eq!(responses.message().await.unwrap().unwrap().results[0].code, 0);
}

#[tokio::test]
async fn each_call_counts_against_the_rate_of_its_principal() {
    let (_cluster, admin) =
        closed("[http]\nlisten = \"127.0.0.1:0\"\n[auth]\nmax_calls_per_second = 5\n").await;
    let calls = json!({"calls": vec![json!({"method": "Reserve"}); CALLS]});
    eventually("the stream is admitted, and some of its calls are not", async || {
        let answer = admin.call("Multiplex", calls.clone()).await;
        answer.body["results"].to_string().contains("auth.max_calls_per_second").then_some(())
    })
    .await;
}

#[test]
fn the_server_and_all_clients_multiplex_the_methods_that_the_protocol_names() {
    let between = |path: &str, start: &str, end: &str| {
        let text = std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap();
        text.split_once(start).expect(path).1.split_once(end).expect(path).0.to_lowercase()
    };
    let quoted = |text: String| text.split('"').skip(1).step_by(2).collect::<Vec<_>>().join(", ");
    let named = quoted(between("proto/quorate/v1/ledger.proto", "message MultiplexedCall {", "}"));
    for (path, start, end) in [
        ("crates/server/src/api/grpc/multiplex.rs", "match call.method", "_ =>"),
        ("crates/client/src/coalesce.rs", "const METHODS", "];"),
        ("clients/python/src/quorate/_coalesce.py", "METHODS = {", "}"),
    ] {
        assert_eq!(quoted(between(path, start, end)), named, "{path}");
    }
    assert_eq!(between("clients/typescript/src/coalesce.ts", "new Set<DescMethod>([", "]"), named);
}
