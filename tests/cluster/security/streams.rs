//! Calls that outlast a change of who the caller is.

use bytes::Bytes;
use futures_util::stream;
use prost::Message as _;
use quorate::client::v1;
use sha2::{Digest as _, Sha256};
use tokio::sync::oneshot;

use super::api::Responses;
use super::provisioned::{offline, token_in};
use super::*;
use crate::harness::{Directory, PATIENCE};

/// A stream that has created one scope, and creates the next when it is told to.
async fn submitting(caller: &Api) -> (Responses, oneshot::Sender<()>) {
    let (go_on, told) = oneshot::channel::<()>();
    let second = stream::once(async move {
        told.await.unwrap();
        let create = v1::CreateScopeRequest { path: "second".to_owned(), ..Default::default() };
        let command = Some(v1::batch_command::Command::CreateScope(create));
        Bytes::from(v1::BatchCommand { command, ..Default::default() }.encode_to_vec())
    });
    let mut results =
        caller.stream_and("Submit", json!({"create_scope": {"path": "first"}}), second).await.unwrap();
    let first = results.next().await.unwrap().unwrap();
    assert!(first["code"].is_null(), "{first}");
    (results, go_on)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_signs_each_command_with_the_principal_that_its_token_has_by_then() {
    let cluster = Cluster::form(Settings { nodes: 1, sections: HTTP, ..Settings::default() }).await;
    let (open, token) = (Api::of(&cluster.nodes[0]), format!("qrt_{}", "a".repeat(64)));
    let (mut results, go_on) = submitting(&open.with(&token)).await;
    let hash: Vec<_> = Sha256::digest(token.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect();
    open.ok("InitAuth", json!({"token_hash": hash.concat(), "keep_open": true})).await;
    go_on.send(()).unwrap();
    results.next().await.unwrap().unwrap();
    let listed = open.ok("ListEvents", json!({"filter": {"scope": "second"}})).await;
    assert_eq!(listed["events"][0]["principal"], "admin", "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_streams_of_a_recovery_token_end_when_its_file_is_deleted() {
    let (cluster, admin) = closed(HTTP).await;
    let data_dir = &cluster.nodes[0].data_dir;
    let said = offline(&Directory::new(), &format!("auth recover --data-dir {}", data_dir.display())).await;
    let recovery = admin.with(&token_in(&said));
    let (mut results, go_on) = submitting(&recovery).await;
    let mut watch = recovery.stream("Watch", json!({"now": true})).await.unwrap();

    std::fs::remove_file(data_dir.join("recovery-token")).unwrap();
    go_on.send(()).unwrap();
    assert_eq!(results.next().await.unwrap_err().code, Code::Unauthenticated);
    let end = async {
        loop {
            match watch.next().await {
                Ok(message) => assert!(message.is_some(), "it ends without a reason"),
                Err(refusal) => return refusal.code,
            }
        }
    };
    assert_eq!(tokio::time::timeout(PATIENCE, end).await.expect("the watch ends"), Code::Unauthenticated);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shares_no_snapshot_from_before_its_subtree_came_to_its_path() {
    let (cluster, admin) = closed(HTTP).await;
    let acme = |limit| json!([{"create_scope": {"path": "acme"}}, {"set_quota": set_quota("acme", "memory_gb", limit)}]);
    admin.batch(acme(7_777)).await;
    admin.ok("CreateScope", json!({"path": "bulk"})).await;
    // A snapshot is shared only while it is being sent, so it must be larger than the buffers on its way.
    let labels: Value = (0..8).map(|label| (format!("label{label}"), "x".repeat(60))).collect();
    for part in 0..6 {
        let create = |number: u32| json!({"create_scope": {"path": format!("bulk/{part}-{number}"), "labels": labels}});
        admin.batch((0..1_000).map(create).collect()).await;
    }
    admin.ok("GrantRole", json!({"principal": "anonymous", "role": "auditor", "scope": "/"})).await;
    let narrow = quorate::client::channel_settings(&cluster.nodes[0].client_address()).unwrap();
    let narrow = narrow.http2_adaptive_window(false).initial_stream_window_size(1_024).connect_lazy();
    let slow = Api::of(&cluster.nodes[0]).over(narrow);
    let _unread = slow.stream("Watch", json!({"snapshot": true})).await.unwrap();

    admin.ok("DeleteScope", json!({"path": "acme"})).await;
    admin.batch(acme(1_111)).await;
    let heir = admin.key("heir", "admin", "acme").await;
    let mut watch = heir.stream("Watch", json!({"snapshot": true})).await.unwrap();
    let mut shown = String::new();
    while !shown.contains("snapshot_end") {
        shown += &watch.next().await.unwrap().unwrap().to_string();
    }
    assert!(shown.contains("\"1111\"") && !shown.contains("\"7777\""), "{shown}");
}
