//! What readers see of the state.

use std::num::NonZeroU64;

use quorate_ledger::hold::{Closing, HoldLine};
use quorate_ledger::money::{PriceKey, PriceStep};
use quorate_ledger::pool::{Booking, Scheduling, Waiter};
use quorate_ledger::query::{Drift, Holder};
use quorate_ledger::tree::{Ceiling, ClockKind, Standing, Template};
use quorate_ledger::{
    HoldId, Limit, LogTime, PackedHold, Path, Policy, Quota, Resource, ResourceId, ResourceKind, Scope,
    ScopeId, State,
};
use quorate_proto::v1;

use super::command::{encode_child_policy, encode_labels, encode_resource};
use super::headroom::Headroom;
use super::{hold, number, policy, rejection, sharing};

/// A resource.
pub fn resource(resource: &Resource) -> v1::Resource {
    encode_resource(resource)
}

/// A scope.
pub fn scope(scope: &Scope) -> v1::Scope {
    let rules = scope.rules.as_deref();
    let child_policy =
        rules.map_or(v1::ChildPolicy::Unspecified, |rules| encode_child_policy(rules.child_policy));
    v1::Scope {
        path: scope.path.to_string(),
        kind: scope.kind.to_string(),
        children: scope.children.len() as u64,
        labels: encode_labels(&scope.labels),
        schema: rules.map(|rules| rules.schema.to_string()).unwrap_or_default(),
        child_policy: child_policy.into(),
        template: scope.template.as_deref().map(|applied| v1::AppliedTemplate {
            name: applied.template.to_string(),
            version: applied.version,
        }),
    }
}

/// A quota with its counters as of the last event; `None` when none is set there.
pub fn quota(state: &State, scope: &Scope, resource: ResourceId) -> Option<v1::Quota> {
    quota_at(state, scope, resource, state.time())
}

/// The same with its period, its rate and what is accruing as of a later time.
pub fn quota_at(state: &State, scope: &Scope, resource: ResourceId, now: LogTime) -> Option<v1::Quota> {
    quota_for(state, scope, resource, now, |_| true)
}

/// The same for a reader that may view only some of the scopes above.
pub fn quota_for(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    now: LogTime,
    is_visible: impl Fn(&str) -> bool,
) -> Option<v1::Quota> {
    let now = now.max(state.time());
    let account = scope.account(resource)?;
    let quota = account.quota.as_ref()?;
    let standing = state.standing(scope.id, account, now);
    let amount = |units| account.used.total(units).to_string();
    let clocks = quota.clocks_now(now);
    let clock = |clock: Option<_>, kind| clock.map(|clock| policy::encode_clock(clock, quota.ends(kind)));
    Some(v1::Quota {
        scope: scope.path.to_string(),
        resource: state.resource(resource).name.to_string(),
        policy: Some(policy::encode(&quota.policy)),
        raised: quota.approved_increase().and_then(crate::increase::encode_raise),
        version: account.version,
        sequence: account.sequence,
        lock: quota.lock.as_deref().map(policy::encode_lock),
        share: share(state, scope.id, resource, now, is_visible(scope.path.tree())),
        counters: Some(counters(
            &standing,
            ceiling(state, quota, now),
            &Headroom::of(state, scope, resource, now, is_visible),
        )),
        grace: clock(clocks.grace, ClockKind::Grace),
        burst: clock(clocks.burst, ClockKind::Burst),
        schedule: quota.schedule().iter().map(policy::encode_scheduled).collect(),
        would_deny: quota.would_deny(),
        loans: loans(state, scope, resource),
        lasting_limit: lasting_limit(state, scope, resource, &quota.policy),
        period: standing.period.map(|period| v1::CurrentPeriod {
            start_ms: period.start,
            end_ms: if period.end == LogTime::MAX { 0 } else { period.end },
            rolled_over: period.rolled_over.to_string(),
            lifetime_used: account.used.to_string(),
        }),
        bucket: quota.tokens_at(now).map(|tokens| v1::TokenBucket {
            tokens: tokens.available().to_string(),
            full_at_ms: tokens.fits_at(tokens.burst.units()).filter(|time| *time > now).unwrap_or(0),
        }),
        denials_counted: quota.meter().denials,
        caps: state
            .cap_rooms(scope.id, account, now)
            .map(|(cap, current, room)| v1::CapWindow {
                window: cap.every.to_string(),
                limit: cap.amount.to_string(),
                used: current.used.to_string(),
                available: amount(room),
                end_ms: current.window.end,
                ..Default::default()
            })
            .collect(),
        label_caps: state.label_cap_meters((scope.id, account.resource), now).map(label_cap).collect(),
        credits: quota.credits_at(now).filter(|credits| credits.is_funded).map(|credits| v1::CreditBalance {
            balance: amount(credits.balance),
            paid: amount(credits.paid),
            paid_before: if credits.paid_before > 0 { amount(credits.paid_before) } else { String::new() },
            debt: amount(credits.debt + credits.arrears),
        }),
    })
}

/// The part of a scope in a pool. The fair share would reveal the limit above to a reader that may not view it.
pub fn share(
    state: &State,
    scope: ScopeId,
    resource: ResourceId,
    now: LogTime,
    sees_root: bool,
) -> Option<v1::Share> {
    state.pool_share(scope, resource).map(|share| v1::Share {
        guaranteed: share.guaranteed.to_string(),
        borrowed: share.borrowed.to_string(),
        idle: share.idle.to_string(),
        preemptible: share.preemptible.to_string(),
        earmarked: share.earmarked.to_string(),
        share_per_mille: sees_root.then_some(share.share_per_mille),
        notice_ms: share.notice_ms,
        average_borrowed: state
            .average_borrowed(scope, resource, now)
            .map(|it| it.to_string())
            .unwrap_or_default(),
    })
}

/// The ceiling that readers are shown. A period turns without an event; the end of a clock has one.
pub fn ceiling(state: &State, quota: &Quota, now: LogTime) -> Option<Ceiling> {
    quota.ceiling_in(state, if quota.meter().period.is_some() { now } else { state.time() })
}

/// The limit of a policy once the loans of its quota have returned; `None` when it is the same.
pub fn lasting_limit(state: &State, scope: &Scope, resource: ResourceId, policy: &Policy) -> Option<String> {
    match state.lasting_policy(scope, resource, policy)?.limit {
        Limit::Amount(amount) => Some(amount.to_string()),
        Limit::Unlimited | Limit::Inherit => None,
    }
}

fn counters(standing: &Standing, ceiling: Option<Ceiling>, headroom: &Headroom) -> v1::Counters {
    v1::Counters {
        used: standing.used.to_string(),
        held: standing.held.to_string(),
        accruing: (!standing.accruing.is_zero()).then(|| standing.accruing.to_string()),
        available: standing.available().map(|amount| amount.to_string()),
        over_by: standing.over_by().map(|amount| amount.to_string()),
        effective_limit: standing.limit.map(|amount| amount.to_string()),
        ceiling: ceiling.map(|ceiling| ceiling.amount.to_string()),
        ceiling_rule: ceiling
            .map_or(v1::Rule::Unspecified, |ceiling| rejection::encode_rule(ceiling.rule))
            .into(),
        obtainable: headroom.text(),
        hidden_limit: headroom.hidden_limit,
    }
}

fn loans(state: &State, scope: &Scope, resource: ResourceId) -> Vec<v1::Loan> {
    let loan = |transfer: &quorate_ledger::tree::Transfer| v1::Loan {
        transfer_id: transfer.id,
        from: state.scope(transfer.from).path.to_string(),
        to: state.scope(transfer.to).path.to_string(),
        amount: transfer.amount.to_string(),
        until_ms: transfer.until,
    };
    state.loans(scope.id, resource).map(loan).collect()
}

fn hold_line(state: &State, line: &HoldLine, path: &Path) -> v1::HoldLine {
    v1::HoldLine {
        scope: path.to_string(),
        resource: state.resource(line.resource).name.to_string(),
        held: line.held.to_string(),
        used: line.used.to_string(),
    }
}

fn hold_key(state: &State, id: HoldId) -> String {
    state.hold_key(id).map(|named| named.key.as_str().to_owned()).unwrap_or_default()
}

fn hold_name(state: &State, id: HoldId) -> String {
    state.hold_name(id).map(|name| name.text.to_string()).unwrap_or_default()
}

/// A hold as the state stores it.
pub fn live_hold(state: &State, live: &PackedHold) -> v1::Hold {
    let lines = state.lines_of(live).map(|(line, path)| hold_line(state, line, path));
    let (flags, job_terms) = (state.hold_flags(live.id), state.job_terms(live.id));
    let terms = state.preemptible(live.id);
    let notice = terms.and_then(|terms| terms.notice);
    let (job, consumer, labels) = hold::encode_tags(live.tags());
    v1::Hold {
        epoch_id: state.fencing_epoch().unwrap_or(0),
        hold_id: live.id,
        key: hold_key(state, live.id),
        name: hold_name(state, live.id),
        state: hold::encode_state(live.state()).into(),
        lines: lines.collect(),
        created_at_ms: live.created_at,
        revision: live.revision,
        actor: live.actor().to_owned(),
        expires_at_ms: live.expires_at.map_or(0, NonZeroU64::get),
        job,
        consumer,
        labels,
        priority: terms.map_or(0, |terms| terms.priority),
        preemptible: terms.is_some(),
        confirm_release: terms.is_some_and(|terms| terms.confirm_release),
        notice_ends_at_ms: state.notice_end(live.id).unwrap_or(0),
        notice_starts_at_ms: state.notice_start(live.id).unwrap_or(0),
        overdue: notice.is_some_and(|notice| notice.is_overdue),
        deadline_ms: 0,
        lasting: flags.lasting,
        defer_cost: flags.defer_cost,
        lease: flags.lease,
        ends_at_ms: job_terms.run.map_or(0, |run| run.ends_at),
        run_ms: 0,
        alternative: job_terms.alternative.into(),
        unacknowledged: job_terms.acknowledge_by.is_some(),
        overdraft: state.overdraft(live.id).map(|terms| crate::overdraft::encode(terms).into()),
        alternatives: Vec::new(),
    }
}

/// A waiter as a hold in the state `WAITING`.
pub fn waiter(state: &State, waiter: &Waiter) -> v1::Hold {
    let shown = |lines: &[HoldLine]| {
        lines.iter().map(|line| hold_line(state, line, &state.scope(line.scope).path)).collect()
    };
    let Scheduling { priority, preemptible, confirm_release } = waiter.terms.scheduling;
    let (job, consumer, labels) = hold::encode_tags(waiter.terms.tags.as_deref());
    v1::Hold {
        hold_id: waiter.id,
        key: hold_key(state, waiter.id),
        name: hold_name(state, waiter.id),
        state: v1::HoldState::Waiting.into(),
        lines: shown(&waiter.lines),
        alternatives: waiter
            .alternatives
            .iter()
            .map(|lines| v1::HoldAlternative { lines: shown(lines) })
            .collect(),
        alternative: waiter.alternative().into(),
        run_ms: waiter.terms.run_ms.unwrap_or(0),
        unacknowledged: waiter.terms.acknowledge_within_ms.is_some(),
        created_at_ms: waiter.queued_at,
        revision: waiter.revision,
        epoch_id: state.fencing_epoch().unwrap_or(0),
        actor: waiter.origin().actor.to_string(),
        job,
        consumer,
        labels,
        priority,
        preemptible,
        confirm_release,
        deadline_ms: waiter.terms.deadline,
        lasting: waiter.terms.flags.lasting,
        defer_cost: waiter.terms.flags.defer_cost,
        overdraft: waiter.terms.overdraft.as_ref().map(|terms| {
            v1::Overdraft {
                minimums: crate::overdraft::encode_amounts(&terms.minimums),
                ..Default::default()
            }
            .into()
        }),
        ..Default::default()
    }
}

/// A waiter with its standing in the queue.
pub fn queue_entry(state: &State, waiting: &Waiter, position: u64) -> v1::Waiter {
    v1::Waiter {
        hold: Some(waiter(state, waiting)),
        position,
        entitled: state.is_entitled(waiting),
        earmark: sharing::encode_earmark(waiting.earmark),
    }
}

/// A closed hold, of which little is remembered.
pub fn closed_hold(closing: &Closing) -> v1::Hold {
    v1::Hold {
        hold_id: closing.hold,
        state: hold::encode_state(closing.state).into(),
        revision: closing.revision,
        ..Default::default()
    }
}

/// Who takes of a quota.
pub fn holder(state: &State, holder: &Holder) -> v1::Holder {
    let hold = state.live_hold(holder.hold).expect("a holder is a live hold");
    let (job, consumer, _) = hold::encode_tags(hold.tags());
    v1::Holder {
        hold_id: hold.id,
        actor: hold.actor().to_owned(),
        job,
        consumer,
        held: holder.held.to_string(),
        used: holder.used.to_string(),
        expires_at_ms: hold.expires_at.map_or(0, NonZeroU64::get),
    }
}

/// A booking that has not ended.
pub fn booking(state: &State, booking: &Booking) -> v1::Booking {
    let lines = booking.lines.iter().zip(state.drawn(booking)).map(|(line, drawn)| v1::BookingLine {
        scope: state.scope(line.scope).path.to_string(),
        resource: state.resource(line.resource).name.to_string(),
        amount: line.amount.to_string(),
        drawn: drawn.to_string(),
    });
    let windows =
        booking.windows.iter().map(|window| v1::Window { start_ms: window.start, end_ms: window.end });
    v1::Booking {
        booking_id: booking.id,
        lines: lines.collect(),
        windows: windows.collect(),
        purpose: booking.purpose.to_string(),
        actor: booking.actor.to_string(),
        lapse_after_ms: booking.lapse_after_ms.unwrap_or(0),
        claimed: booking.claimed,
        hold_ids: booking.holds.iter().copied().collect(),
    }
}

/// A price from a time on.
pub fn price(state: &State, key: PriceKey, step: &PriceStep, is_current: bool) -> v1::Price {
    let resource = state.resource(key.resource);
    v1::Price {
        resource: resource.name.to_string(),
        scope: key.scope.map(|scope| state.scope(scope).path.to_string()).unwrap_or_default(),
        into: state.resource(key.budget).name.to_string(),
        amount: step.amount.map(number::write),
        per_hour: resource.kind == ResourceKind::Capacity,
        effective_at_ms: step.from,
        current: is_current,
        ..Default::default()
    }
}

/// A template.
pub fn template(state: &State, template: &Template) -> v1::Template {
    let quotas = template.quotas.iter().map(|(resource, policy)| v1::ResourcePolicy {
        resource: state.resource(*resource).name.to_string(),
        policy: Some(policy::encode(policy)),
    });
    v1::Template {
        name: template.name.to_string(),
        version: template.version,
        description: template.description.clone(),
        quotas: quotas.collect(),
    }
}

/// How a scope differs from its template.
pub fn drift(state: &State, drift: &Drift) -> v1::Drift {
    let quotas = drift.quotas.iter().map(|quota| v1::QuotaDrift {
        resource: state.resource(quota.resource).name.to_string(),
        template: quota.template.as_ref().map(policy::encode),
        actual: quota.actual.as_ref().map(policy::encode),
        changed_since: quota.changed_since,
        exceptions: policy::exception_names(state, drift.scope, quota.resource),
    });
    v1::Drift {
        scope: state.scope(drift.scope).path.to_string(),
        template: drift.template.to_string(),
        applied_version: drift.applied,
        current_version: drift.current,
        quotas: quotas.collect(),
    }
}

fn label_cap(meter: quorate_ledger::state::LabelCapMeter<'_>) -> v1::CapWindow {
    let ((value, reading), cap, selector) = (meter.tightest(), meter.cap, &meter.of.selector);
    let is_shared = selector.is_per_value() && reading.room < cap.amount.units();
    v1::CapWindow {
        window: cap.every.to_string(),
        limit: cap.amount.to_string(),
        used: reading.used.to_string(),
        available: cap.amount.total(reading.room).to_string(),
        end_ms: meter.current.window.end,
        selector: selector.to_string(),
        value: value.unwrap_or(if is_shared { "*" } else { "" }).to_owned(),
        values: meter.values(),
    }
}
