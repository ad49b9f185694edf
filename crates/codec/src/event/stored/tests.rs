//! What is seen of an event, against its message. The events come from where all kinds of them are.

use quorate_ledger::HoldId;
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use rust_decimal::Decimal;

use super::{Happened, Origin, Stored};
use crate::fields::Writer;

/// What is seen of an event in its bytes is what its message says.
pub(crate) fn look_into(message: &v1::Event, bytes: &[u8]) {
    // What a newer version adds is passed over.
    let mut bytes = bytes.to_vec();
    Writer(&mut bytes).number(9_999, 1u64);
    Writer(&mut bytes).text(10_000, "new");
    let event = Stored::new(&bytes).expect("an event");
    assert_eq!((event.revision, event.time), (message.revision, message.log_time_ms));
    assert_eq!((event.position.term, event.position.index), (message.raft_term, message.raft_index));
    assert_eq!((event.request_id, event.actor), (message.request_id.as_bytes(), message.actor.as_bytes()));
    assert_eq!(event.reason, message.reason.as_bytes());
    assert_eq!(event.fingerprint, message.fingerprint);
    assert_eq!(event.part.map(|part| v1::Part { index: part.index, of: part.of }), message.part);
    let touched = event.touched().map(|touched| touched.expect("it is read"));
    let seen = touched.map(|touched| {
        let (path, changes) = (touched.path.to_vec(), (touched.used_change, touched.held_change));
        let (used, held) = (touched.used.to_string(), touched.held.to_string());
        (touched.scope, path, touched.resource, used, held, changes)
    });
    let number = |text: &str| if text.is_empty() { Decimal::ZERO } else { text.parse().expect("a number") };
    let told = message.touched.iter().map(|touched| {
        let changes = (number(&touched.used_change), number(&touched.held_change));
        let (used, held) = (touched.used.clone(), touched.held.clone());
        (touched.scope_id, touched.scope.clone().into_bytes(), touched.resource_id, used, held, changes)
    });
    assert_eq!(seen.collect::<Vec<_>>(), told.collect::<Vec<_>>());
    let origin = |seen: Origin<'_>, actor: &str, consumer: &str, job: &str| {
        assert_eq!(
            seen,
            Origin { actor: actor.as_bytes(), consumer: consumer.as_bytes(), job: job.as_bytes(), ..seen }
        );
    };
    let changed = |hold: HoldId, seen: Origin<'_>, told: u64, from: &Option<v1::HoldOrigin>| {
        assert_eq!(hold, told);
        let from = from.as_ref().expect("an origin");
        origin(seen, &from.actor, &from.consumer, &from.job);
    };
    match (event.happened().expect("a body"), message.body.as_ref().expect("a body")) {
        (Happened::ScopeMoved(seen), Body::ScopeMoved(body)) => assert_eq!(*seen, *body),
        (Happened::ResourceRegistered(seen), Body::ResourceRegistered(body)) => {
            assert_eq!(*seen, *body);
        }
        (Happened::TimeRefused(seen), Body::TimeRefused(body)) => assert_eq!(seen, *body),
        (Happened::Rejected(seen), Body::Rejected(body)) => assert_eq!(*seen, *body),
        (Happened::Changed(hold, seen), Body::Reserved(body)) if body.queued_at_ms.is_some() => {
            assert_eq!(hold, body.hold_id);
            origin(seen, &body.actor, &body.consumer, &body.job);
        }
        (Happened::Reserved(seen), Body::Queued(body)) => changed(0, seen, 0, &body.origin),
        (Happened::Closed(hold, seen), Body::Dequeued(v1::Dequeued { hold_id, origin, .. }))
        | (
            Happened::Changed(hold, seen),
            Body::Earmarked(v1::Earmarked { hold_id, origin, .. })
            | Body::Preempted(v1::Preempted { hold_id, origin, .. })
            | Body::NoticeWithdrawn(v1::NoticeWithdrawn { hold_id, origin, .. })
            | Body::HoldUpdated(v1::HoldUpdated { hold_id, origin, .. })
            | Body::PreemptionOverdue(v1::PreemptionOverdue { hold_id, origin, .. }),
        ) => changed(hold, seen, *hold_id, origin),
        (Happened::Reserved(seen), Body::Reserved(body)) if body.queued_at_ms.is_none() => {
            origin(seen, &message.actor, &body.consumer, &body.job);
        }
        (Happened::Changed(hold, seen), Body::Committed(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::Released(body @ v1::Released { after: Some(_), .. }))
        | (Happened::Closed(hold, seen), Body::Released(body @ v1::Released { after: None, .. })) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::Expired(body @ v1::Expired { after: Some(_), .. }))
        | (Happened::Closed(hold, seen), Body::Expired(body @ v1::Expired { after: None, .. })) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::Renewed(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::CostStarted(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::LeaseReported(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Changed(hold, seen), Body::Resized(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::ScopeDeleted(seen), Body::ScopeDeleted(body)) => assert_eq!(*seen, *body),
        (Happened::DenialsCounted(seen), Body::DenialsCounted(body)) => assert_eq!(*seen, *body),
        (Happened::Changed(hold, seen), Body::Accrued(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Closed(hold, seen), Body::Consumed(body)) => {
            changed(hold, seen, body.hold_id, &body.origin);
        }
        (Happened::Spent(seen), Body::Consumed(body)) => changed(0, seen, body.hold_id, &body.origin),
        (Happened::Spent(seen), Body::Refunded(body)) => changed(0, seen, 0, &body.origin),
        (
            Happened::Other,
            Body::ScopeMoved(_)
            | Body::ScopeDeleted(_)
            | Body::DenialsCounted(_)
            | Body::Accrued(_)
            | Body::Consumed(_)
            | Body::Refunded(_)
            | Body::ResourceRegistered(_)
            | Body::TimeRefused(_)
            | Body::Rejected(_)
            | Body::Renewed(_)
            | Body::CostStarted(_)
            | Body::LeaseReported(_)
            | Body::Reserved(_)
            | Body::Committed(_)
            | Body::Released(_)
            | Body::Expired(_)
            | Body::Queued(_)
            | Body::Earmarked(_)
            | Body::Dequeued(_)
            | Body::Preempted(_)
            | Body::NoticeWithdrawn(_)
            | Body::HoldUpdated(_)
            | Body::PreemptionOverdue(_)
            | Body::Resized(_),
        ) => panic!("it is not seen: {message:?}"),
        (Happened::Other, _) => {}
        (seen, body) => panic!("{seen:?} was seen of {body:?}"),
    }
}
