//! Events, in full and abridged.

use prost::Message as _;
use quorate::proto::storage::v1 as storage;
use quorate::proto::v1;
use quorate_codec::event::Position;
use quorate_codec::{block, event, local, rejection, verdict};
use quorate_ledger::event::AutomationEvent;
use quorate_ledger::event::QueueChange;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::tree::Clock;
use quorate_ledger::{Body, Cause, Event, Rejection};

use super::{decimals, seen};

const WHAT: &str = "an event block";

/// Decodes a block as it is read from the disk, event by event.
pub fn run(bytes: &[u8]) {
    let block = block::in_full(bytes).and_then(|block| local::message(WHAT, &block));
    match block {
        Ok(storage::EventBlock { events }) => events.into_iter().for_each(one),
        Err(corrupt) => seen::note(seen::problem(&corrupt)),
    }
}

fn one(message: v1::Event) {
    let position = Position { term: message.raft_term, index: message.raft_index };
    let event = match event::decode(message, &decimals) {
        Ok(event) => event,
        Err(corrupt) => return seen::note(seen::problem(&corrupt)),
    };
    let encoded = event::encode(&event, position);
    seen::understood("event", &encoded.encode_to_vec());
    assert_eq!((encoded.raft_term, encoded.raft_index), (position.term, position.index));
    let again = event::decode(encoded.clone(), &decimals).expect("what was encoded can be decoded");
    assert_eq!(again, event, "an event means something else when it is encoded again");
    assert_eq!(event::encode(&again, position), encoded, "equal events have equal messages");
    let told = event.verdict();
    let again = verdict::decode(verdict::encode(&told)).expect("a verdict");
    assert_eq!(again, told, "a verdict means something else when it is encoded again");
    if let Body::Rejected { rejection, .. } = &event.body {
        for bytes in [0, 40, 400] {
            shorten(rejection::encode(rejection), bytes);
        }
    }
}

/// A rejection that is cut for the wire stays a rejection of the same kind.
fn shorten(whole: v1::Rejection, bytes: usize) {
    let mut short = whole.clone();
    rejection::shorten(&mut short, bytes);
    let kind = |rejection: &v1::Rejection| rejection.reason.as_ref().map(std::mem::discriminant);
    assert_eq!(kind(&short), kind(&whole), "a rejection became another when it was shortened");
}

/// A reason, and what of it is told.
fn reason(rejection: &Rejection) -> String {
    match rejection {
        Rejection::Denied(blocking) => {
            let of =
                |blocking: &Blocking| (blocking.rule, blocking.fits_at.is_some(), blocking.waiting_can_help);
            format!("Denied {:?}", blocking.first().map(of))
        }
        Rejection::LimitConflict { quota, other, .. } => {
            format!("LimitConflict {}", other.scope.is_within(&quota.scope))
        }
        Rejection::PartFailed { rejection, .. } => format!("PartFailed {}", seen::variant(rejection)),
        Rejection::PreconditionFailed { reason, .. } => reason.to_string(),
        rejection => seen::variant(rejection),
    }
}

/// What tells events of one kind apart.
fn detail(event: &AutomationEvent) -> String {
    match event {
        AutomationEvent::RuleApplied(applied) => {
            format!("{} {:?}", applied.rule.is_some(), applied.quotas.first().map(|(_, source)| source))
        }
        AutomationEvent::ScanAdvanced(step) => step.done.to_string(),
        AutomationEvent::LimitScaled(scaled) => {
            format!("{:?} {}", scaled.limit.cmp(&scaled.previous), scaled.shadow)
        }
        AutomationEvent::AlertFired(notice) | AutomationEvent::AlertResolved(notice) => {
            format!("{:?}", notice.resource.as_ref().map(|_| notice.kind))
        }
        _ => String::new(),
    }
}

/// Takes note of what happened.
pub fn note(event: &Event) {
    for touched in &event.touched {
        let ended = |clock: Option<Clock>| clock.map(|clock| clock.ended);
        let clocks = (ended(touched.clocks.grace), ended(touched.clocks.burst));
        seen::note(format!("{} {clocks:?}", seen::variant(&event.body)));
    }
    let body = seen::variant(&event.body);
    let details = &event.details;
    if !details.is_empty() {
        seen::note(format!("{body} annotated {} {}", details.cost.is_some(), details.booking.is_some()));
    }
    if details.is_itemized() || details.has_hold_terms() || details.exceptions.is_some() {
        seen::note(format!(
            "{body} actual {} paid {}",
            details.actual_of.is_some(),
            !details.payments.is_empty()
        ));
    }
    seen::note(match &event.body {
        Body::AccessChanged(change) => format!("{body} {}", change.name()),
        Body::Automation(automation) => format!("{} {}", seen::variant(automation), detail(automation)),
        Body::ScopeCreated { .. } if matches!(event.cause, Cause::Time) => format!("{body} by a rule"),
        Body::Queue(queue) => match &queue.change {
            QueueChange::Earmarked(earmark) => format!("Earmarked {earmark:?}"),
            QueueChange::Dequeued(end) => format!("Dequeued {}", seen::variant(end)),
            change => seen::variant(change),
        },
        Body::Reserved(reserved) if matches!(event.cause, Cause::Time) => {
            format!("{body} from the queue {}", reserved.committed)
        }
        Body::Credit(credit) => format!("{body} {:?}", credit.change),
        Body::BookingEnded { cause, .. } => format!("{body} {cause:?}"),
        Body::Rejected { command, rejection } => {
            format!("{body} {command} {}", reason(rejection))
        }
        Body::Reserved(reserved) => {
            let overrun = reserved.overruns.first().map(|overrun| (overrun.reason, overrun.blocking.rule));
            format!("{body} {overrun:?} {} {}", reserved.committed, reserved.granted.is_some())
        }
        Body::Committed { after, overruns, .. } => {
            format!("{body} {} {}", after.is_some(), overruns.is_empty())
        }
        Body::Released { after, .. } | Body::Expired { after, .. } => format!("{body} {}", after.is_some()),
        Body::QuotaSet { drain, scheduled, previous, .. } => {
            format!("{body} {} {} {}", drain.is_some(), scheduled.is_some(), previous.is_some())
        }
        _ => format!("{body} {}", event.part.is_some()),
    });
}
