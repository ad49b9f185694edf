//! Live updates.

use futures_util::StreamExt as _;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use super::client::Lines;
use super::*;
use crate::harness::PATIENCE;

const LIVE: &str = "/api/v1/quotas/live";

struct Socket(WebSocketStream<TcpStream>);

impl Socket {
    async fn open(http: &Http, query: &str) -> Self {
        let stream = TcpStream::connect(&http.address).await.unwrap();
        Self(
            tokio_tungstenite::client_async(format!("ws://{}{LIVE}?{query}", http.address), stream)
                .await
                .unwrap()
                .0,
        )
    }

    async fn next(&mut self) -> Value {
        let text = async {
            loop {
                if let Message::Text(text) = self.0.next().await.expect("it is open").unwrap() {
                    return serde_json::from_str(&text).unwrap();
                }
            }
        };
        tokio::time::timeout(PATIENCE, text).await.expect("a message comes")
    }
}

/// The next message of server-sent events, whose id must be its cursor.
pub async fn server_sent(lines: &mut Lines) -> Value {
    let mut before = String::new();
    loop {
        let line = lines.next().await;
        if let Some(data) = line.strip_prefix("data: ") {
            let message: Value = serde_json::from_str(data).unwrap();
            assert_eq!(before.strip_prefix("id: "), message["cursor"].as_str());
            return message;
        }
        before = line;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_transports_tell_the_same_and_resume_after_any_message_on_any_node() {
    let (cluster, http) = of(3, ON).await;
    quota(&http, "acme", 20).await;
    quota(&http, "acme/ml-2", 20).await;
    let path = quota(&http, "acme/ml", 20).await;
    quota(&http, "acme/ml/gpu", 20).await;
    let mut socket = Socket::open(&http, "scope=acme/ml/").await;
    let mut events = Lines::of(&http, &format!("{LIVE}?scope=acme/ml")).await;
    http.post("/api/v1/allocations", memory("acme/ml-2", 4)).await.expect(201);
    http.post("/api/v1/allocations", memory("acme/ml/gpu", 15)).await.expect(201);
    http.post("/api/v1/allocations", json!({"lines": [memory("acme/ml", 2)], "job": "late"}))
        .await
        .expect(429);
    http.post("/api/v1/scopes/acme%2Fml/quotas/memory_gb/lock", json!({"reason": "x"})).await.expect(200);

    let mut all = Vec::new();
    for _ in 0..4 {
        all.push(socket.next().await);
        assert_eq!(&server_sent(&mut events).await, all.last().unwrap());
    }
    let own = all[..2].iter().find(|message| message["data"]["scope"] == "acme/ml").unwrap();
    assert_has(
        own,
        json!({"type": "usage_updated", "data/used": "15", "data/available": "5", "data/utilization": 75.0}),
    );
    assert!(path.ends_with(own["data"]["id"].as_str().unwrap()) && all[0]["revision"] == all[1]["revision"]);
    assert_has(
        &all[2],
        json!({"type": "quota_exceeded", "data/scope": "acme", "data/shortfall": "1", "data/job": "late", "data/denied": true}),
    );
    assert_has(
        &all[3],
        json!({"type": "quota_changed", "data/scope": "acme/ml", "data/change": "quota_locked"}),
    );

    let other = Http::of(&cluster.nodes[1]);
    let from = format!("scope=acme/ml&from_revision={}", all[0]["revision"]);
    assert_eq!(Socket::open(&other, &from).await.next().await, all[0]);
    for pair in all.windows(2) {
        let cursor = pair[0]["cursor"].as_str().unwrap();
        assert_eq!(
            Socket::open(&other, &format!("scope=acme/ml&cursor={cursor}")).await.next().await,
            pair[1]
        );
        let mut resumed = Lines::of(&other.with("last-event-id", cursor), &format!("{LIVE}?{from}")).await;
        assert_eq!(server_sent(&mut resumed).await, pair[1]);
    }
    let bookmark = Socket::open(&other, "types=bookmark").await.next().await;
    assert_has(&bookmark, json!({"type": "bookmark", "revision": all[3]["revision"]}));
    http.send("GET", &format!("{LIVE}?cursor=x"), "").await.problem(400, "MALFORMED", "cursor");
    http.send("GET", &format!("{LIVE}?from_revision=999"), "").await.problem(409, "REVISION_NOT_REACHED", "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_stalls_misses_nothing_and_usage_can_be_coalesced() {
    const COUNT: usize = 4_000;
    let (_cluster, http) = of(1, ON).await;
    // Long, so that the messages are more than the buffers of a connection hold.
    let scope = "x".repeat(250);
    quota(&http, &scope, 1_000_000).await;
    let from = http.get("/api/v1/quotas").await["revision"].as_u64().unwrap() + 1;
    let mut stalled = Socket::open(&http, "").await;
    let batch = json!({"commands": vec![json!({"reserve": {"lines": [memory(&scope, 1)]}}); COUNT]});
    http.with("quorate-timeout", "1m").post("/api/v1/batch", batch).await.expect(200);

    let mut coalesced = Socket::open(&http, &format!("from_revision={from}&coalesce=1s")).await;
    let mut messages = 1;
    while coalesced.next().await["data"]["held"] != json!(COUNT.to_string()) {
        messages += 1;
    }
    assert!(messages < COUNT / 10, "{messages}");
    for held in 1..=COUNT {
        assert_eq!(stalled.next().await["data"]["held"], held.to_string());
    }
}
