//! Periods, rates, cost and bookings, for people.

use std::fmt::Write;

use quorate_ledger::event::{EventDetails, Spend};
use quorate_ledger::money::CostKey;
use quorate_ledger::outcome::BookingConflict;
use quorate_ledger::tree::Timing;
use quorate_ledger::value::Window;
use quorate_ledger::*;

use super::super::arguments::duration_text;
use super::outcome::quota;
use super::{joined, labelled, place, time};

/// In UTC.
pub(super) fn date(time: LogTime) -> String {
    let time = jiff::Timestamp::from_millisecond(time.try_into().expect("it is a date"));
    time.expect("it is a date").to_string().replace(":00Z", "Z")
}

fn window(window: &Window) -> String {
    format!("from {} to {}", time(window.start), time(window.end))
}

fn ids(ids: &[u64]) -> String {
    format!("[{}]", joined(ids, ToString::to_string))
}

/// What a policy says about time.
pub fn timing(timing: &Timing<Amount>) -> impl Iterator<Item = String> + use<> {
    let said = [
        timing.period.map(|every| format!("per {every}")),
        timing.anchor.map(|anchor| format!("from {anchor}")),
        timing.zone.as_ref().map(|zone| format!("in {}", zone.name())),
        timing.rollover.map(|cap| format!("rollover {cap}")),
        timing.carry_overage.then(|| "carries overage".into()),
        timing.rate.map(|rate| format!("rate {}/{}", rate.amount, duration_text(rate.per_ms))),
        timing.rate_burst.map(|burst| format!("rate burst {burst}")),
        timing.count_denials.then(|| "counts denials".into()),
    ];
    said.into_iter().flatten()
}

/// What a quota counts over time, to be added to its counters.
pub fn meter(quota: &Quota, now: LogTime) -> String {
    let mut text = String::new();
    if let Some(period) = quota.period_at(now).filter(|period| period.end < LogTime::MAX) {
        let _ = write!(text, "; period {} to {}", date(period.start), date(period.end));
        if !period.rolled_over.is_zero() {
            let _ = write!(text, ", {} rolled over", period.rolled_over);
        }
    }
    if let Some(tokens) = quota.tokens_at(now) {
        let _ = write!(text, "; tokens {}", tokens.available());
    }
    for (cap, current) in quota.caps_at(now) {
        let _ = write!(text, "; {} of {}/{}", current.used, cap.amount, cap.every);
    }
    if quota.meter().denials > 0 {
        let _ = write!(text, "; counted denials {}", quota.meter().denials);
    }
    text
}

/// `None` for an event about something else.
pub fn body(state: &State, body: &Body) -> Option<String> {
    Some(match body {
        Body::Consumed(spend) => match spend.hold {
            Some(hold) => format!("hold {hold} committed and closed: {}", spent(spend)),
            None => format!("consumed: {}", spent(spend)),
        },
        Body::Refunded { spend, spent_at } => format!("refunded as of {}: {}", time(*spent_at), spent(spend)),
        Body::QuotaReset { scope, resource, used, version } => {
            format!("quota {} reset: {used} was used, version {version}", place(state, *scope, *resource))
        }
        Body::DenialsCounted { counts } => {
            format!("denials counted: {}", joined(counts, |(name, count)| format!("{} {count}", quota(name))))
        }
        Body::PriceSet { key, step, .. } => format!(
            "price of {} {} from {}: {} {}",
            state.resource(key.resource).name,
            key.scope.map_or("everywhere".into(), |scope| format!("at {}", state.scope(scope).path)),
            time(step.from),
            step.amount.map_or("INHERIT".into(), |amount| amount.to_string()),
            state.resource(key.budget).name,
        ),
        Body::PriceListed(listed) => format!(
            "price of {} listed from {}{}: {}",
            listed.names.0,
            time(listed.step.from),
            labelled(&listed.labels),
            listed.step.amount.map_or("INHERIT".into(), |amount| amount.to_string())
        ),
        Body::Increase(event) => {
            let it = &event.increase;
            let raise = it.approved.unwrap_or(it.asked);
            let until = raise.until.map_or("no end".into(), time);
            let words = [&*it.asked_by, &*it.decided_by, &*it.outcome];
            let (window, selector, is_guarantee) = quorate_codec::increase::encode_target(&it.target);
            let target = [&*window, &selector, if is_guarantee { "guaranteed" } else { "" }].join(" ");
            let amount = format!("{} {}", raise.amount, target.trim());
            format!("increase {} to {} until {until}: {:?} {words:?}", it.id, amount.trim(), it.state)
        }
        Body::Invoice(event) => super::money::invoice(event),
        Body::Credit(credit) if let quorate_ledger::event::CreditChange::Reduced(amount) = credit.change => {
            format!("credit {} reduced by {amount}", credit.terms.name)
        }
        Body::Credit(credit) => {
            let quorate_ledger::money::CreditTerms { name, amount, kind, .. } = &credit.terms;
            let kind = if *kind as u8 == 0 { String::new() } else { format!(" as {kind:?}") };
            format!("credit {name} of {amount}: {:?}{kind}", credit.change)
        }
        Body::Accrued { hold, through, .. } => format!("hold {hold} accrued through {}", time(*through)),
        Body::BudgetExhausted { scope, resource, at } => {
            format!("{} ran dry at {}", place(state, *scope, *resource), time(*at))
        }
        Body::BookingCreated { id, lines, windows, purpose, lapse_after_ms } => format!(
            "booking {id} made: {} {}{}{}",
            joined(lines, |line| format!("{} {} {}", line.path, line.name, line.held)),
            joined(windows, window),
            lapse_after_ms.map_or(String::new(), |ms| format!("; lapses after {}", duration_text(ms))),
            if purpose.is_empty() { String::new() } else { format!("; for {purpose}") },
        ),
        Body::BookingExtended { id, window, previous_end, .. } => {
            format!("booking {id} extended from {} to {}", time(*previous_end), time(window.end))
        }
        Body::BookingEnded { id, cause, windows_left, .. } => {
            format!("booking {id}: {cause:?}, windows left: {windows_left}")
        }
        _ => return None,
    })
}

fn spent(spend: &Spend) -> String {
    let lines = joined(&spend.lines, |line| format!("{} {} {}", line.path, line.name, line.used));
    let consumer =
        spend.origin.consumer.as_deref().map_or(String::new(), |name| format!(", consumer {name}"));
    format!("{lines}{consumer}{}", labelled(&spend.labels))
}

/// What prices and bookings add to an event, line by line.
pub fn details(state: &State, details: &EventDetails) -> Vec<String> {
    let name = |resource| &state.resource(resource).name;
    let of = |key: CostKey| format!("{} for {}", name(key.budget), place(state, key.scope, key.priced));
    let mut lines: Vec<String> = details.booking.iter().map(|id| format!("draws on booking {id}")).collect();
    lines.extend(details.broken.iter().map(|id| format!("breaks booking {id}")));
    if let Some(cost) = &details.cost {
        lines.extend(
            cost.charges
                .iter()
                .map(|charge| format!("charged {} {}", charge.amount.normalize(), of(charge.key))),
        );
        for line in cost.billing.iter().flat_map(|billing| &billing.lines) {
            lines.push(format!(
                "holds {} and accrues {} an hour of {}",
                line.held,
                line.hourly,
                of(line.key)
            ));
        }
    }
    lines
}

pub fn unbookable(conflicts: &[BookingConflict], earliest: Option<Window>) -> (String, Vec<String>) {
    let conflict = |conflict: &BookingConflict| {
        let BookingConflict { quota: name, at, limit, booked, holds, requested, bookings, hold_ids } =
            conflict;
        format!(
            "{} at {}: limit {limit}, booked {booked} by {}, taken {holds} by {}, requested {requested}",
            quota(name),
            time(*at),
            ids(bookings),
            ids(hold_ids)
        )
    };
    let earliest =
        earliest.map_or("no window fits".into(), |earliest| format!("it fits {}", window(&earliest)));
    (format!("unbookable; {earliest}"), conflicts.iter().map(conflict).collect())
}

/// The bookings that have not ended.
pub fn bookings(state: &State) -> String {
    let mut text = String::new();
    for booking in state.bookings_from(0) {
        let lines = joined(booking.lines.iter().zip(state.drawn(booking)), |(line, drawn)| {
            format!("{} {} ({drawn} drawn)", place(state, line.scope, line.resource), line.amount)
        });
        let windows =
            joined(&booking.windows, |window| format!("{} to {}", date(window.start), date(window.end)));
        let _ = writeln!(text, "booking {}: {lines}; {windows}", booking.id);
    }
    if text.is_empty() { "no bookings\n".into() } else { text }
}
