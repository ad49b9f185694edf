//! The check passes the events of a ledger, and fails when they are tampered with.

use quorate::client::v1::Event;
use quorate::client::v1::event::Body;
use quorate_codec::batch;
use quorate_codec::event::Position;
use quorate_codec::{command, event};
use quorate_ledger::apply::apply;
use quorate_ledger::command::{Action, UpgradeCluster};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Request, RequestId, State};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;

use super::{check, is_automatic};
use crate::cluster::EPOCH;
use crate::garden;
use crate::quotas::amount;

/// The garden on one ledger, with a command every 100 ms.
fn events() -> Vec<Event> {
    let mut random = SmallRng::seed_from_u64(1);
    let messages = garden::opening().into_iter().chain((0..3_000).map(|_| garden::next(&mut random)));
    let upgrade = Action::UpgradeCluster(UpgradeCluster::to(NEWEST).expect("a version")).into();
    let commands =
        [upgrade].into_iter().chain(messages.map(|message| command::decode(message).expect("a command")));
    let (mut state, mut events) = (State::default(), Vec::new());
    for (index, command) in (1u64..).zip(commands) {
        let now = EPOCH.as_secs() * 1_000 + index * 100;
        let id = uuid::Builder::from_unix_timestamp_millis(now, &[0; 10]).into_uuid();
        let id = RequestId::from_bytes(id.into_bytes()).expect("a UUIDv7");
        let fingerprint = batch::fingerprint(&command);
        let request = Request { id, fingerprint, actor: "keeper".into(), reason: "".into(), command };
        let applied = apply(&mut state, now, &[request]);
        events.extend(applied.events.iter().map(|it| event::encode(it, Position { term: 1, index })));
    }
    events
}

/// Of the first automatic event of a kind.
fn position(events: &[Event], kind: &str) -> usize {
    let is_of_kind = |event: &Event| event.body.as_ref().map(event::filter::kind) == Some(kind);
    events.iter().position(|event| is_automatic(event) && is_of_kind(event)).expect(kind)
}

#[track_caller]
fn assert_fails(events: &[Event], words: &str) {
    let problem = check(events).expect_err(words);
    assert!(problem.contains(words), "{problem}");
}

#[test]
fn the_events_of_a_ledger_pass() {
    assert_eq!(check(&events()), Ok(()));
}

#[test]
fn a_missing_quota_reason_or_crossing_is_found() {
    let all = events();
    for (kind, words) in [
        ("quota_set", "lacks the limit"),
        ("limit_scaled", "without a reason"),
        ("alert_fired", "has not fired"),
        ("alert_resolved", "has not resolved"),
    ] {
        let mut events = all.clone();
        events.remove(position(&all, kind));
        assert_fails(&events, words);
    }
}

#[test]
fn a_repeated_crossing_is_found() {
    let all = events();
    for (kind, words) in [("alert_fired", "fires twice"), ("alert_resolved", "is not firing")] {
        let (mut events, at) = (all.clone(), position(&all, kind));
        events.insert(at, all[at].clone());
        assert_fails(&events, words);
    }
}

#[test]
fn a_limit_that_is_scaled_too_far_is_found() {
    let mut events = events();
    let at = position(&events, "limit_scaled") - 1;
    for (limit, words) in [(41, "outside its bounds"), (25, "over a limit above"), (2, "below its use")] {
        let Some(Body::QuotaSet(set)) = &mut events[at].body else { panic!("the first decision is a cut") };
        set.policy.as_mut().expect("a policy").limit = Some(amount(limit));
        assert_fails(&events, words);
    }
}

#[test]
fn a_rule_that_changes_a_quota_set_by_hand_is_found() {
    let mut events = events();
    let at = position(&events, "quota_set");
    events[at].request_id = events[at - 1].request_id.clone();
    assert_fails(&events, "set by hand");
}
