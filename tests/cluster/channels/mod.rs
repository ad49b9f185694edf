//! Notifications from real nodes to receivers on loopback.

mod contracts;
mod failures;
mod receiver;

use serde_json::{Value, json};
use tonic::Code;

use self::receiver::Receiver;
use crate::harness::{Cluster, Directory, Node, Settings, eventually};
use crate::security::api::Api;

const SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

/// A section of the configuration; "; " separates its keys.
fn channel(name: &str, kind: &str, keys: &str) -> String {
    format!("[[channels]]; name = '{name}'; kind = '{kind}'; retry_ms = 10; {keys}\n").replace("; ", "\n")
}

fn webhook(name: &str, url: &str, keys: &str) -> String {
    channel(name, "webhook", &format!("url = '{url}'; secret = '{SECRET}'; {keys}"))
}

/// A cluster where acme has 100 memory_gb, and its leader.
async fn cluster_with(nodes: u64, channels: &[String]) -> (Cluster, Api) {
    let sections: &str = format!("[http]\nlisten = '127.0.0.1:0'\n{}", channels.concat()).leak();
    let cluster = Cluster::form(Settings { nodes, sections, ..Settings::default() }).await;
    let api = Api::of(&cluster.nodes[cluster.leader().await]);
    api.ok("CreateScope", json!({"path": "acme"})).await;
    api.ok("SetQuota", json!({"scope": "acme", "resource": "memory_gb", "policy": {"limit": "100"}})).await;
    (cluster, api)
}

fn alert(scope: &str, channels: &[&str], message: &str) -> Value {
    json!({"alert": {"scope": scope, "name": "full", "channels": channels, "message": message}})
}

async fn fire_and_resolve(api: &Api) {
    let lines = json!([{"scope": "acme", "resource": "memory_gb", "amount": "85"}]);
    let hold = api.ok("Reserve", json!({"lines": lines})).await;
    api.ok("Release", json!({"hold_id": hold["hold_id"]})).await;
}

async fn send_test(api: &Api, scope: &str) {
    api.ok("TestAlert", json!({"scope": scope, "name": "full"})).await;
}

/// Waits for a status of a channel. Fields that are zero or empty are absent.
async fn status_when(api: &Api, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
    eventually("the channel has the status", async || {
        let listed = api.call("ListChannels", json!({})).await.body;
        listed["channels"].as_array()?.iter().find(|status| status["name"] == name && holds(status)).cloned()
    })
    .await
}

async fn drained(api: &Api, name: &str) -> Value {
    status_when(api, name, |status| status["undelivered"].is_null()).await
}

async fn fails_with(api: &Api, name: &str, words: &str) -> Value {
    status_when(api, name, |status| status["last_error"].as_str().is_some_and(|error| error.contains(words)))
        .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_has_only_its_own_channels_and_loses_them_when_it_moves() {
    let receiver = Receiver::start(None, |_| 200).await;
    let channels = [("ops", ""), ("ml", "scopes = ['acme/ml']"), ("web", "scopes = ['acme/web']")];
    let (_cluster, open) =
        cluster_with(1, &channels.map(|(name, keys)| webhook(name, &receiver.url, keys))).await;
    let admin = open.with(open.ok("InitAuth", json!({})).await["token"].as_str().unwrap());
    admin.ok("CreateScope", json!({"path": "acme/ml"})).await;
    let tenant = admin.key("tenant", "manager", "acme/ml").await;

    for scope in ["acme/ml", "acme/web"] {
        let unknown = tenant.call("PutAlert", alert(scope, &["nowhere"], "")).await;
        assert_ne!(unknown.code, Code::Ok);
        for name in ["ops", "web"] {
            let forbidden = tenant.call("PutAlert", alert(scope, &[name], "")).await;
            assert_eq!(forbidden.body.to_string(), unknown.body.to_string().replace("nowhere", name));
        }
    }
    tenant.ok("PutAlert", alert("acme/ml", &["ml"], "")).await;
    send_test(&tenant, "acme/ml").await;
    drained(&admin, "ml").await;
    assert_eq!(
        tenant.ok("ListChannels", json!({})).await["channels"],
        json!([{"name": "ml", "kind": "webhook"}])
    );

    admin.ok("MoveScope", json!({"path": "acme/ml", "to": "acme/ml2"})).await;
    let test = tenant.call("TestAlert", json!({"scope": "acme/ml2", "name": "full"})).await;
    assert_eq!(test.code, Code::InvalidArgument);
    admin
        .ok(
            "SetQuota",
            json!({"scope": "acme/ml2", "resource": "memory_gb", "policy": {"limit": {"amount": "10"}}}),
        )
        .await;
    admin
        .ok("Reserve", json!({"lines": [{"scope": "acme/ml2", "resource": "memory_gb", "amount": "9"}]}))
        .await;
    fails_with(&admin, "ml", "outside the channel's scopes").await;
    drained(&admin, "ml").await;
    assert_eq!(receiver.posts().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manager_cannot_lift_an_alert_on_the_operators_channel() {
    let receiver = Receiver::start(None, |_| 200).await;
    let channels = [("ops", ""), ("own", "scopes = ['acme']")];
    let (_cluster, open) =
        cluster_with(1, &channels.map(|(name, keys)| webhook(name, &receiver.url, keys))).await;
    let admin = open.with(open.ok("InitAuth", json!({})).await["token"].as_str().unwrap());
    for path in ["acme/a", "acme/a/x"] {
        admin.ok("CreateScope", json!({"path": path})).await;
    }
    let tenant = admin.key("tenant", "manager", "acme").await;
    let ways = [
        ("SilenceAlert", json!({"scope": "acme/a", "name": "full", "for_ms": 1000})),
        ("DeleteAlert", json!({"scope": "acme/a", "name": "full"})),
        ("PutAlert", alert("acme/a", &[], "")),
        ("DeleteScope", json!({"path": "acme/a", "recursive": true})),
        ("MoveScope", json!({"path": "acme/a", "to": "acme/b"})),
        ("MoveScope", json!({"path": "acme/a/x", "to": "acme/x"})),
        (
            "ApplyAndPrune",
            json!({"plan": {"scopes": [{"path": "acme", "quotas": [{"resource": "memory_gb", "policy": {"limit": "100"}}]}]}}),
        ),
        (
            "Batch",
            json!({"atomic": true, "commands": [{"delete_alert": {"scope": "acme/a", "name": "full"}}]}),
        ),
    ];
    for (channel, code) in [("ops", Code::InvalidArgument), ("own", Code::Ok)] {
        admin.ok("PutAlert", alert("acme/a", &[channel], "")).await;
        for (rpc, mut request) in ways.clone() {
            request["validate_only"] = (code == Code::Ok).into();
            let answer = tenant.call(rpc, request).await;
            assert_eq!(answer.code, code, "{rpc}: {answer:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_channel_stops_the_start_without_showing_its_secret() {
    let (directory, receiver) = (Directory::new(), Receiver::start(None, |_| 200).await);
    for (section, problem) in [
        (channel("ops", "slack", "url = 't0ps3cret'"), "channel ops: url must be"),
        (channel("ops", "slack", "url_file = 't0ps3cret'"), "channel ops: read url_file"),
        (channel("ops", "slack", "uri = 't0ps3cret'"), "unknown field `uri`"),
        (webhook("ops", &receiver.url, "").replace(SECRET, "t0ps3cret"), "channel ops: secret must be"),
    ] {
        let mut node = Node::new(directory.path(), 1);
        node.write_config(
            "test",
            &[node.member()],
            &Settings { sections: section.leak(), ..Settings::default() },
        );
        let said = node.fails().await.stderr;
        assert!(said.contains(problem) && !said.contains("t0ps3cret"), "{said}");
    }
}
