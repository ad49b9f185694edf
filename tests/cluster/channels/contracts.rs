//! Each kind of channel against its published contract.

use std::fs;

use super::receiver::{Post, certify};
use super::*;
use crate::harness::{Port, Process};
use crate::security::api::http_client;
use crate::tools;

const NEXT_SECRET: &str = "whsec_ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4";
const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";

/// By the reference library of Standard Webhooks, which also checks the timestamp.
async fn verifies(post: &Post, secret: &str) -> bool {
    let script = "import sys, standardwebhooks; _, secret, body, *rest = sys.argv; \
                  standardwebhooks.Webhook(secret).verify(body, dict(zip(rest[::2], rest[1::2])))";
    let mut python = tokio::process::Command::new(tools::path("python"));
    python.args(["-c", script, secret, post.request.body().as_str()]);
    for name in ["webhook-id", "webhook-timestamp", "webhook-signature"] {
        python.args([name, post.header(name)]);
    }
    python.output().await.unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs standardwebhooks; scripts/check.sh cluster runs it"]
async fn with_tools_a_webhook_is_signed_with_each_secret_and_needs_a_trusted_certificate() {
    let directory = Directory::new();
    let receiver = Receiver::start(Some(certify(directory.path())), |_| 204).await;
    let (ca, secrets) = (directory.path().join("cert.pem"), directory.path().join("secrets"));
    fs::write(&secrets, format!("{SECRET}\r\n{NEXT_SECRET}\r\n")).unwrap();
    let keys = format!("url = '{}'; ca = {ca:?}; secret_file = {secrets:?}", receiver.url);
    let (_cluster, api) =
        cluster_with(1, &[channel("hook", "webhook", &keys), webhook("no-ca", &receiver.url, "")]).await;
    api.ok("PutAlert", alert("acme", &["hook", "no-ca"], "\"{scope}\" é")).await;
    fire_and_resolve(&api).await;

    let posts = receiver.accepted(2).await;
    let (fired, resolved) = (posts[0].json(), posts[1].json());
    assert_eq!(fired["type"], "alert.fired");
    assert_eq!(fired["data"]["message"], "\"acme\" é");
    assert_eq!(fired["data"]["id"], posts[0].header("webhook-id"));
    assert_eq!(resolved["type"], "alert.resolved");
    assert_eq!(fired["data"]["incident"], resolved["data"]["incident"]);
    assert_ne!(fired["data"]["id"], resolved["data"]["id"]);
    assert!(verifies(&posts[0], SECRET).await && verifies(&posts[1], NEXT_SECRET).await);
    assert!(!verifies(&posts[0], &SECRET.replace('M', "N")).await);
    assert_eq!(fails_with(&api, "no-ca", "certificate").await["undelivered"], 2);
}

fn slack(body: &str) -> u16 {
    let message: Value = serde_json::from_str(body).unwrap();
    let is_plain = |text: &str| (1..=40_000).contains(&text.len()) && !text.contains(['<', '>']);
    if message["text"].as_str().is_some_and(is_plain) && message["mrkdwn"] == false { 200 } else { 400 }
}

#[tokio::test(flavor = "multi_thread")]
async fn slack_gets_escaped_text_and_a_storm_in_a_group() {
    let receiver = Receiver::start(None, |_| 503).await;
    let (_cluster, api) =
        cluster_with(1, &[channel("chat", "slack", &format!("url = '{}'", receiver.url))]).await;
    api.ok("PutAlert", alert("acme", &["chat"], "<!channel> R&D")).await;
    for _ in 0..10 {
        fire_and_resolve(&api).await;
        fails_with(&api, "chat", "503").await;
    }
    receiver.answer(slack);
    drained(&api, "chat").await;
    let count = |post: &Post| post.request.body().matches("&lt;!channel&gt; R&amp;D").count();
    assert_eq!(receiver.accepted(1).await.iter().map(count).collect::<Vec<_>>(), [1, 19]);
}

fn pagerduty(body: &str) -> u16 {
    let event: Value = serde_json::from_str(body).unwrap();
    let text = |pointer: &str| event.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let has_payload = (1..=1_024).contains(&text("/payload/summary").len())
        && !text("/payload/source").is_empty()
        && matches!(text("/payload/severity"), "critical" | "error" | "warning" | "info")
        && text("/payload/timestamp").parse::<jiff::Timestamp>().is_ok();
    let is_valid = text("/routing_key") == ROUTING_KEY
        && (1..=255).contains(&text("/dedup_key").len())
        && matches!((text("/event_action"), has_payload), ("trigger", true) | ("resolve", _));
    if is_valid { 202 } else { 400 }
}

#[tokio::test(flavor = "multi_thread")]
async fn pagerduty_resolves_what_it_triggered_and_a_wrong_key_loses_nothing() {
    let receiver = Receiver::start(None, pagerduty).await;
    let channels = [("pager", ROUTING_KEY), ("wrong", "mistaken")].map(|(name, key)| {
        channel(name, "pagerduty", &format!("url = '{}'; routing_key = '{key}'", receiver.url))
    });
    let (_cluster, api) = cluster_with(1, &channels).await;
    api.ok("PutAlert", alert("acme", &["pager", "wrong"], &"語".repeat(400))).await;
    fire_and_resolve(&api).await;
    let events: Vec<_> = receiver.accepted(2).await.iter().map(Post::json).collect();
    assert_eq!(events[0]["event_action"], "trigger");
    assert_eq!(events[1]["event_action"], "resolve");
    assert_eq!(events[0]["dedup_key"], events[1]["dedup_key"]);
    assert_eq!(status_when(&api, "wrong", |status| status["breaker"] == "open").await["undelivered"], 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Mailpit; scripts/check.sh cluster runs it"]
async fn with_tools_mail_reaches_a_server_that_requires_tls_and_a_password() {
    for (tls, flag) in [("starttls", "--smtp-require-starttls"), ("implicit", "--smtp-require-tls")] {
        let directory = Directory::new();
        drop(certify(directory.path()));
        let (folder, log) = (directory.path().display(), directory.path().join("log"));
        fs::write(directory.path().join("users"), "quorate:letmein\n").unwrap();
        let [smtp, web] = [Port::find(), Port::find()].map(|port| port.address());
        let line = [
            tools::path("mailpit"),
            format!("--smtp={smtp}"),
            format!("--listen={web}"),
            format!("--database={folder}/mail.db"),
            format!("--smtp-auth-file={folder}/users"),
            format!("--smtp-tls-cert={folder}/cert.pem"),
            format!("--smtp-tls-key={folder}/key.pem"),
        ];
        let flags = [flag, "--disable-version-check", "--smtp-disable-rdns"];
        let _mailpit =
            Process::start(&line.iter().map(String::as_str).chain(flags).collect::<Vec<_>>(), &log, &log);

        let keys = format!(
            "server = '{smtp}'; tls = '{tls}'; ca = '{folder}/cert.pem'; username = 'quorate'; \
             from = 'Quorate <quorate@example.com>'; to = ['a@example.com', 'b@example.com']"
        );
        let channels = [("mail", "letmein"), ("wrong", "mistaken")]
            .map(|(name, password)| channel(name, "email", &format!("{keys}; password = '{password}'")));
        let (cluster, api) = cluster_with(1, &channels).await;
        api.ok("PutAlert", alert("acme", &["mail", "wrong"], "<b>Grüße</b>")).await;
        fire_and_resolve(&api).await;
        drained(&api, "mail").await;
        assert_eq!(fails_with(&api, "wrong", "535").await["undelivered"], 2);
        assert!(!cluster.nodes[0].log().contains("mistaken"));

        let client = http_client(Vec::new()).build().unwrap();
        let get = async |path: &str| {
            let response = client.get(format!("http://{web}/api/v1/{path}")).send().await.unwrap();
            serde_json::from_slice::<Value>(&response.bytes().await.unwrap()).unwrap()
        };
        let (inbox, latest) = (get("messages").await, get("message/latest").await);
        assert_eq!(inbox["total"], 2);
        assert_eq!(inbox["messages"][1]["Subject"], "[WARNING] <b>Grüße</b>");
        assert_eq!(latest["Subject"], "[RESOLVED] <b>Grüße</b>");
        assert_eq!(latest["To"][1]["Address"], "b@example.com");
        assert_eq!(latest["HTML"], "");
        let id = latest["MessageID"].as_str().unwrap().strip_suffix("@example.com").unwrap();
        assert!(latest["Text"].as_str().unwrap().contains(id), "{latest}");
    }
}
