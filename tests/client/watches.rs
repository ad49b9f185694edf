//! Watches of the client: each event once and in order, whichever node tells it.

use std::assert_matches;
use std::time::Duration;

use prost::Message;
use quorate::client::v1::*;
use quorate::client::{ClientError, ClientOptions, Watcher};
use tonic::{Code, Status};
use tonic_types::pb;

use crate::node::{End, Node, caught_up, client, watched};

/// A watch with so many messages in a row that are no failure.
async fn revisions_of(watcher: &mut Watcher, messages: usize) -> Vec<u64> {
    let mut revisions = Vec::new();
    for _ in 0..messages {
        revisions.push(watcher.next().await.expect("a message").revision);
    }
    revisions
}

#[tokio::test]
async fn a_watch_that_is_cut_off_goes_on_at_the_next_node_after_what_was_handed_out() {
    let (one, two) = (Node::start(vec![]).await, Node::start(vec![]).await);
    one.will_say(vec![caught_up(4), watched(5..=7)], End::Cut);
    two.will_say(vec![watched(8..=8), caught_up(8)], End::Cut);
    one.will_say(vec![watched(9..=9)], End::Cut);
    let now = WatchRequest { start: Some(watch_request::Start::Now(true)), ..Default::default() };
    let mut watcher = client(&[&one, &two], ClientOptions::default()).watch(now);
    assert_eq!(watcher.revision(), None);
    assert_eq!(revisions_of(&mut watcher, 5).await, [4, 7, 8, 8, 9]);
    assert_eq!(watcher.revision(), Some(9));
    assert_eq!((one.watched_from(), two.watched_from()), (vec![0, 9], vec![8]));
}

#[tokio::test]
async fn a_node_that_is_silent_for_too_long_is_left_for_the_next() {
    let (one, two) = (Node::start(vec![]).await, Node::start(vec![]).await);
    one.will_say(vec![watched(1..=3)], End::Silence);
    two.will_say(vec![watched(4..=4)], End::Silence);
    let start = Some(watch_request::Start::FromRevision(1));
    let request = WatchRequest { start, bookmark_interval_ms: 100, ..Default::default() };
    let mut watcher = client(&[&one, &two], ClientOptions::default()).watch(request);
    assert_eq!(revisions_of(&mut watcher, 2).await, [3, 4]);
}

#[tokio::test]
async fn what_cannot_come_next_is_not_handed_out() {
    let (one, two) = (Node::start(vec![]).await, Node::start(vec![]).await);
    one.will_say(vec![watched(1..=3), watched(3..=4)], End::Silence);
    two.will_say(vec![watched(5..=6)], End::Silence);
    one.will_say(vec![watched(4..=6)], End::Silence);
    let start = Some(watch_request::Start::FromRevision(1));
    let mut watcher =
        client(&[&one, &two], ClientOptions::default()).watch(WatchRequest { start, ..Default::default() });
    assert_eq!(revisions_of(&mut watcher, 2).await, [3, 6]);
    assert_eq!((one.watched_from(), two.watched_from()), (vec![1, 4], vec![4]));
}

#[tokio::test]
async fn a_watch_whose_next_event_was_removed_ends_and_says_so() {
    let node = Node::start(vec![]).await;
    let info = pb::ErrorInfo {
        reason: "EVENTS_COMPACTED".into(),
        domain: "quorate".into(),
        metadata: [("compacted_at".to_owned(), "9".to_owned())].into(),
    };
    let any = prost_types::Any {
        type_url: "type.googleapis.com/google.rpc.ErrorInfo".into(),
        value: info.encode_to_vec(),
    };
    let details = pb::Status { details: vec![any], ..Default::default() }.encode_to_vec();
    let status = Status::with_details(Code::OutOfRange, "removed", details.into());
    node.will_say(vec![watched(1..=3)], End::Refusal(status));
    let start = Some(watch_request::Start::FromRevision(1));
    let mut watcher =
        client(&[&node], ClientOptions::default()).watch(WatchRequest { start, ..Default::default() });
    assert_eq!(revisions_of(&mut watcher, 1).await, [3]);
    let error = watcher.next().await.expect_err("it is removed");
    let ClientError::Rejected { status, .. } = error else { panic!("{error:?}") };
    assert_eq!(status.code(), Code::OutOfRange);
    assert_eq!(node.watched_from(), [1], "another node would say the same");
}

#[tokio::test]
async fn a_watch_without_a_node_says_so_in_time_and_can_be_gone_on_with() {
    let node = Node::start(vec![]).await;
    let options = ClientOptions { timeout: Duration::from_millis(100), ..Default::default() };
    let start = Some(watch_request::Start::FromRevision(4));
    let mut watcher = client(&[&node], options).watch(WatchRequest { start, ..Default::default() });
    let error = watcher.next().await.expect_err("it has nothing to say");
    assert_matches!(&error, ClientError::Unavailable { last } if last.contains("nothing left"));
    node.will_say(vec![watched(4..=4)], End::Silence);
    assert_eq!(revisions_of(&mut watcher, 1).await, [4]);
}
