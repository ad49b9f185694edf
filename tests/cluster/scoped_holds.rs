//! The scoped hold of the Rust client leaves nothing held or waiting.

use std::assert_matches;

use futures_util::FutureExt as _;
use quorate::client::v1::rejection::Reason;
use quorate::client::{Client, v1};

use crate::harness::{Cluster, eventually};
use crate::history::{History, line};
use crate::load;

fn asked(amount: &str, wait_ms: Option<u64>) -> v1::ReserveRequest {
    let lines = vec![line("acme", load::RESOURCE, amount)];
    v1::ReserveRequest { lines, ttl_ms: Some(3_600_000), wait_ms, ..Default::default() }
}

async fn held(client: &Client) -> String {
    eventually("the background work ends", async || client.drain().await.then_some(())).await;
    client.get_quota("acme", load::RESOURCE).await.unwrap().quota.unwrap().counters.unwrap().held
}

#[tokio::test]
async fn only_the_holds_of_callers_that_stayed_are_left() {
    let cluster = Cluster::of_three().await;
    let client = cluster.client(cluster.leader().await);
    load::plant(&History::default(), &client).await;

    // They start together, so most are coalesced.
    let mut calls: Vec<_> = (0..40).map(|_| Box::pin(client.hold(asked("1", None)))).collect();
    for call in &mut calls {
        assert!(call.now_or_never().is_none());
    }
    calls.truncate(20);
    let holds = futures_util::future::try_join_all(calls).await.unwrap();
    assert_eq!(held(&client).await, "20");

    let all = load::TREE[0].1.to_string();
    let late = client.hold(asked(&all, Some(1))).await.unwrap_err();
    assert_matches!(late.reason(), Some(Reason::HoldClosed(_)), "{late:?}");

    // The first waiter would be granted before the second, if it were left in the queue.
    let mut gone = Box::pin(client.hold(asked(&all, Some(3_600_000))));
    assert!((&mut gone).now_or_never().is_none());
    assert_eq!(held(&client).await, "20");
    assert!(gone.now_or_never().is_none());
    let mut stays = Box::pin(client.hold(asked(&all, Some(60_000))));
    assert!((&mut stays).now_or_never().is_none());
    assert_eq!(held(&client).await, "20");
    drop(holds);
    let granted = stays.await.unwrap();
    assert_eq!(held(&client).await, all);
    drop(granted);
    assert_eq!(held(&client).await, "0");
}
