//! The live messages of one event. Their order depends on the event alone: cursors count them.

use quorate_base::values::quota_id;
use quorate_codec::number;
use quorate_describe as describe;
use quorate_proto::rest::v1 as rest;
use quorate_proto::rest::v1::{LiveData, LiveType};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;
use quorate_proto::v1::rejection::Reason;
use rust_decimal::Decimal;

use crate::service::{Service, percent};

fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(super) fn about(event: &v1::Event, [scope, resource]: [&str; 2], [used, held]: [&str; 2]) -> LiveData {
    LiveData {
        id: (!resource.is_empty()).then(|| quota_id::of(scope, resource)),
        scope: text(scope),
        resource: text(resource),
        log_time_ms: event.log_time_ms,
        used: text(used),
        held: text(held),
        actor: text(&event.actor),
        ..Default::default()
    }
}

pub(super) fn of(event: &v1::Event) -> Vec<(LiveType, LiveData)> {
    let Some(body) = &event.body else { return Vec::new() };
    let counters = |touched: &v1::Touched| {
        about(event, [&touched.scope, &touched.resource], [&touched.used, &touched.held])
    };
    let changed = |data| (LiveType::QuotaChanged, LiveData { change: text(body.field_name()), ..data });
    let of_scope = |path: &str| about(event, [path, ""], ["", ""]);
    let moved = event
        .touched
        .iter()
        .filter(|touched| !(touched.used_change.is_empty() && touched.held_change.is_empty()));
    let mut messages: Vec<_> = moved.map(|touched| (LiveType::UsageUpdated, counters(touched))).collect();
    match body {
        Body::QuotaSet(set) => {
            let with_policy = |touched| changed(LiveData { policy: set.policy.clone(), ..counters(touched) });
            messages.extend(event.touched.iter().map(with_policy));
        }
        Body::QuotaDeleted(_)
        | Body::QuotaReset(_)
        | Body::CreditAdded(_)
        | Body::CreditActivated(_)
        | Body::CreditLapsed(_)
        | Body::CreditVoided(_)
        | Body::CreditProlonged(_)
        | Body::CreditReduced(_)
        | Body::QuotaLocked(_)
        | Body::QuotaUnlocked(_)
        | Body::QuotaScheduled(_)
        | Body::ScheduleCancelled(_)
        | Body::ScheduleFailed(_)
        | Body::OverrideSwitched(_)
        | Body::IncreaseChanged(_)
        | Body::ClockEnded(_)
        | Body::QuotaTransferred(_)
        | Body::TransferReturned(_) => messages.extend(event.touched.iter().map(counters).map(changed)),
        Body::ScopeMoved(moved) => {
            messages.push(changed(LiveData { to: text(&moved.to), ..of_scope(&moved.from) }));
        }
        Body::ScopeDeleted(deleted) => messages.push(changed(of_scope(&deleted.path))),
        _ => {}
    }
    if let Some((hold_id, lines)) = queue_change(body) {
        messages.extend(lines.iter().map(|line| {
            let data = about(event, [&line.scope, &line.resource], ["", ""]);
            (
                LiveType::QueueChanged,
                LiveData { change: text(body.field_name()), hold_id: Some(hold_id), ..data },
            )
        }));
    }
    let (overruns, denials) = match body {
        Body::Reserved(v1::Reserved { overruns, .. })
        | Body::Committed(v1::Committed { overruns, .. })
        | Body::Consumed(v1::Consumed { overruns, .. })
        | Body::Resized(v1::Resized { overruns, .. })
        | Body::LeaseReported(v1::LeaseReported { overruns, .. })
        | Body::ScopeMoved(v1::ScopeMoved { overruns, .. }) => (&overruns[..], &[][..]),
        Body::Rejected(rejected) => (&[][..], rejected.rejection.as_ref().map_or(&[][..], denials)),
        _ => return messages,
    };
    messages.extend(
        overruns.iter().flat_map(|overrun| &overrun.blocking).map(|over| exceeded(event, over, false)),
    );
    messages.extend(denials.iter().map(|blocking| exceeded(event, blocking, true)));
    messages
}

/// The waiter or the victim of an event, with its lines.
fn queue_change(body: &Body) -> Option<(u64, &[v1::EventLine])> {
    match body {
        Body::Queued(v1::Queued { hold_id, lines, .. })
        | Body::Earmarked(v1::Earmarked { hold_id, lines, .. })
        | Body::Dequeued(v1::Dequeued { hold_id, lines, .. })
        | Body::Preempted(v1::Preempted { hold_id, lines, .. })
        | Body::NoticeWithdrawn(v1::NoticeWithdrawn { hold_id, lines, .. })
        | Body::HoldUpdated(v1::HoldUpdated { hold_id, lines, .. })
        | Body::PreemptionOverdue(v1::PreemptionOverdue { hold_id, lines, .. })
        | Body::Reserved(v1::Reserved { hold_id, lines, queued_at_ms: Some(_), .. }) => {
            Some((*hold_id, lines))
        }
        _ => None,
    }
}

fn denials(rejection: &v1::Rejection) -> &[v1::Blocking] {
    match &rejection.reason {
        Some(Reason::Denied(denied)) => &denied.blocking,
        Some(Reason::PartFailed(part)) => part.rejection.as_deref().map_or(&[], denials),
        _ => &[],
    }
}

fn exceeded(event: &v1::Event, blocking: &v1::Blocking, denied: bool) -> (LiveType, LiveData) {
    let job = match event.command.as_ref().and_then(|command| command.command.as_ref()) {
        Some(v1::batch_command::Command::Reserve(reserve)) => text(&reserve.job),
        Some(v1::batch_command::Command::Consume(consume)) => text(&consume.job),
        _ => None,
    };
    let explanation =
        if denied { describe::blocking_text(blocking, None) } else { describe::over_text(blocking) };
    let data = LiveData {
        limit: text(&blocking.limit),
        denied: Some(denied),
        requested: text(&blocking.requested),
        shortfall: text(&blocking.shortfall),
        rule: blocking.rule,
        job,
        explanation: Some(explanation),
        ..about(event, [&blocking.scope, &blocking.resource], [&blocking.used, &blocking.held])
    };
    (LiveType::QuotaExceeded, data)
}

fn is_within(path: &str, above: &str) -> bool {
    above.is_empty() || path.strip_prefix(above).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Of a message whose event has passed the filter. A limit above the scope that denies it concerns it too.
pub(super) fn passes(filter: &v1::EventFilter, kind: LiveType, data: &LiveData) -> bool {
    let Some(resource) = &data.resource else { return true };
    let is_above = kind == LiveType::QuotaExceeded && is_within(&filter.scope, data.scope());
    (filter.resource.is_empty() || *resource == filter.resource)
        && (is_above || is_within(data.scope(), &filter.scope))
}

/// An event has the lifetime counters of a quota, and neither its period nor its limit.
pub(super) fn add_limit(service: &Service, message: &mut rest::LiveMessage) {
    let Some(data) = message.data.as_mut().filter(|data| data.limit.is_none()) else { return };
    let (Ok(used), Ok(held)) = (data.used().parse::<Decimal>(), data.held().parse()) else { return };
    let context = service.quota_context(data.scope(), data.resource());
    // An event of an earlier period has used nothing of this one.
    let used = used.saturating_sub(context.spent_before).max(Decimal::ZERO);
    data.used = Some(number::write(used));
    let Some(limit) = context.limit else { return };
    let taken = used.saturating_add(held).saturating_add(context.accruing);
    data.limit = Some(number::write(limit));
    data.available = Some(number::write(limit.saturating_sub(taken).max(Decimal::ZERO)));
    data.utilization = percent((taken - context.paid_before).max(Decimal::ZERO), limit - context.paid_before);
}
