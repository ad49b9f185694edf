//! The race for 20 GB, while the leader is killed.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use super::*;
use crate::harness::eventually;

const RACERS: usize = 6;
const ROUNDS: usize = 12;

/// Sends under one key to one node after another, until one has an outcome. Returns the id of what was granted.
async fn allocate(nodes: &[Http], first: usize, key: &str, body: &Value) -> Option<String> {
    let mut turns = nodes.iter().cycle().skip(first);
    let reply = eventually("an outcome", async || {
        let node = turns.next()?.with("idempotency-key", key).with("quorate-timeout", "1s");
        node.try_send("POST", "/api/v1/allocations", body.to_string())
            .await
            .ok()
            .filter(|reply| reply.status != 503)
    })
    .await;
    (reply.status != 429).then(|| reply.expect(201)["id"].as_str().unwrap().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_one_gets_16_of_20_gb_and_a_retried_key_counts_once() {
    let (mut cluster, http) = of(3, ON).await;
    let nodes: Vec<_> = cluster.nodes.iter().map(Http::of).collect();
    quota(&http, "acme", 1_000).await;
    for round in 0..ROUNDS {
        quota(&http, &format!("acme/{round}"), 20).await;
    }
    let race = async |round: usize, shift: usize| {
        let body = memory(&format!("acme/{round}"), 16);
        let racers = (0..RACERS)
            .map(async |racer| allocate(&nodes, racer + shift, &format!("{round}-{racer}"), &body).await);
        join_all(racers).await
    };
    let leader = cluster.leader().await;
    let mut first = Vec::new();
    for round in 0..ROUNDS {
        // With the requests of this round under way: one of them has been decided.
        let kill = async {
            if round == ROUNDS / 2 {
                allocate(&nodes, leader, &format!("{round}-0"), &memory(&format!("acme/{round}"), 16)).await;
                cluster.nodes[leader].kill();
            }
        };
        first.push(tokio::join!(race(round, 0), kill).0);
    }

    let mut granted = BTreeSet::new();
    for (round, outcomes) in first.iter().enumerate() {
        assert_eq!(outcomes.iter().flatten().count(), 1, "round {round}: {outcomes:?}");
        assert_eq!(&race(round, 1).await, outcomes, "round {round}");
        granted.extend(outcomes.iter().flatten().cloned());
    }
    let survivor = &nodes[(leader + 1) % 3];
    let holds = column(&survivor.get("/api/v1/holds").await["holds"], "hold_id");
    assert_eq!(holds.as_array().unwrap().iter().map(Value::to_string).collect::<BTreeSet<_>>(), granted);
    assert_eq!(survivor.get("/api/v1/quotas/acme:memory_gb/usage").await["used"], (16 * ROUNDS).to_string());
    // A denial uses up no key, so only the grants are decided once.
    let reserved = survivor.get("/api/v1/events?kinds=reserved&page_size=1000").await;
    assert_eq!(reserved["events"].as_array().unwrap().len(), ROUNDS);
}
