//! Receivers that fail, and leaders that die.

use std::sync::atomic::{AtomicBool, Ordering};

use super::receiver::{PATH, Post};
use super::*;
use crate::harness::Port;

#[tokio::test(flavor = "multi_thread")]
async fn dead_channels_are_visible_and_delay_neither_a_live_one_nor_the_shutdown() {
    let live = Receiver::start(None, |_| 200).await;
    let moved = Receiver::start(None, |_| 307).await;
    let busy = Receiver::start(None, |_| 429).await;
    let never_answers = Port::find();
    let silent = format!("http://{}{PATH}", never_answers.address());
    let channels = [
        // Longer than the patience of the test.
        webhook("stuck", &silent, "timeout_ms = 120000"),
        webhook("slow", &silent, "timeout_ms = 100"),
        webhook("moved", &moved.url, ""),
        webhook("busy", &busy.url, ""),
        webhook("live", &live.url, ""),
    ];
    let (mut cluster, api) = cluster_with(1, &channels).await;
    api.ok("PutAlert", alert("acme", &["stuck", "slow", "moved", "busy", "live"], "")).await;
    fire_and_resolve(&api).await;
    drained(&api, "live").await;
    fails_with(&api, "slow", "no answer within 100ms").await;
    fails_with(&api, "busy", "429").await;
    status_when(&api, "moved", |status| status["breaker"] == "open").await;

    let problem = cluster.nodes[0].told().await.problem;
    assert!(problem.contains("channel moved fails, with 2 undelivered: HTTP 307"), "{problem}");
    let scrape = api.scrape().await;
    for (metric, name, value) in [
        ("delivered_total", "live", 2),
        ("backlog_notifications", "stuck", 2),
        ("breaker_open", "moved", 1),
        ("failures_total", "busy", 1),
    ] {
        let line = format!("quorate_channel_{metric}{{channel=\"{name}\"}} {value}\n");
        assert!(scrape.contains(&line), "no {line} in {scrape}");
    }

    moved.answer(|_| 200);
    assert_eq!(drained(&api, "moved").await["breaker"], "closed");
    assert_eq!(moved.accepted(2).await.len(), 2);
    assert_eq!(busy.posts().len(), 1, "Retry-After has not passed");
    let shown = format!("{}{}", api.ok("ListChannels", json!({})).await, cluster.nodes[0].log());
    assert!(!shown.contains(PATH) && !shown.contains(SECRET), "{shown}");
    assert!(cluster.nodes[0].stop("TERM").await.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poison_message_is_split_from_its_group_and_discarded_visibly() {
    let receiver = Receiver::start(None, |_| 503).await;
    let (cluster, api) = cluster_with(1, &[webhook("hook", &receiver.url, "group = true")]).await;
    api.ok("PutAlert", alert("acme", &["hook"], "")).await;
    for _ in 0..2 {
        fire_and_resolve(&api).await;
        fails_with(&api, "hook", "503").await;
    }
    send_test(&api, "acme").await;
    fire_and_resolve(&api).await;
    receiver.answer(|body| if body.contains("alert.test") { 422 } else { 200 });

    drained(&api, "hook").await;
    assert_eq!(receiver.accepted(6).await.len(), 6);
    assert!(receiver.posts().iter().any(|post| post.json()["type"] == "alert.group"));
    fails_with(&api, "hook", "discarded the notification").await;
    assert!(cluster.nodes[0].told().await.problem.contains("channel hook discarded"));
    assert!(api.scrape().await.contains("quorate_channel_discarded_total{channel=\"hook\"} 1\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_goes_on_from_the_cursor_in_order_and_under_the_same_ids() {
    let receiver = Receiver::start(None, |_| 200).await;
    let (mut cluster, api) = cluster_with(3, &[webhook("hook", &receiver.url, "")]).await;
    api.ok("PutAlert", alert("acme", &["hook"], "")).await;
    fire_and_resolve(&api).await;
    drained(&api, "hook").await;
    receiver.answer(|_| 503);
    for _ in 0..3 {
        fire_and_resolve(&api).await;
    }
    let failed =
        eventually("an attempt fails", async || receiver.posts().pop().filter(|post| post.status == 503))
            .await;
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    receiver.answer(|_| 200);

    drained(&Api::of(&cluster.nodes[cluster.leader().await]), "hook").await;
    let mut events: Vec<_> = receiver.accepted(8).await.iter().map(Post::json).collect();
    // Each election may repeat one message.
    events.dedup();
    let types: Vec<_> = events.iter().map(|event| event["type"].as_str().unwrap()).collect();
    assert_eq!(types, ["alert.fired", "alert.resolved"].repeat(4));
    assert!(events.is_sorted_by_key(|event| event["data"]["revision"].as_u64()));
    assert_eq!(events[2], failed.json());
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_discarded_when_a_refusing_receiver_recovers_at_the_probe() {
    static RECOVERED: AtomicBool = AtomicBool::new(false);
    let receiver = Receiver::start(None, |body| {
        RECOVERED.fetch_or(body.contains("alert.test"), Ordering::SeqCst);
        if RECOVERED.load(Ordering::SeqCst) { 200 } else { 422 }
    })
    .await;
    let (_cluster, api) = cluster_with(1, &[webhook("hook", &receiver.url, "")]).await;
    api.ok("PutAlert", alert("acme", &["hook"], "")).await;
    fire_and_resolve(&api).await;
    send_test(&api, "acme").await;

    drained(&api, "hook").await;
    let accepted = receiver.accepted(1).await;
    let is_test: Vec<_> = accepted.iter().map(|post| post.json()["type"] == "alert.test").collect();
    assert_eq!(is_test, [true, false, false, true]);
}
