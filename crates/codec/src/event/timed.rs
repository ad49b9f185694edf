//! What was spent, priced and booked.

use quorate_ledger::event::{EventDetails, EventLine, PriceListed, Spend};
use quorate_ledger::money::{PriceKey, PriceStep};
use quorate_ledger::pool::BookingEnd;
use quorate_ledger::value::Window;
use quorate_ledger::{Body, Name, Path, ResourceId, ScopeId};
use quorate_proto::v1;
use quorate_proto::v1::event::Body as Message;

use super::hold::{decode_line, decode_origin, decode_overruns, encode_line, encode_origin, encode_overruns};
use super::{Decimals, WHAT, decode_total};
use crate::command::{decode_counts, encode_counts, encode_labels, labels};
use crate::rejection::{decode_name, decode_path, decode_quota, encode_quota};
use crate::{Corrupt, booking, cost, number};

/// An event with only the fields that prices and bookings add.
pub(super) fn encode_annotations(details: &EventDetails) -> v1::Event {
    v1::Event {
        cost: details.cost.as_ref().map(cost::encode),
        itemization: details.is_itemized().then(|| cost::encode_itemization(details)),
        booking_id: details.booking.unwrap_or_default(),
        broken_booking_ids: details.broken.clone(),
        ..Default::default()
    }
}

/// Whether [`encode_annotations`] adds no field. The other details are encoded within the body.
#[inline]
pub(super) fn has_no_annotations(details: &EventDetails) -> bool {
    details.cost.is_none() && details.booking.is_none() && details.broken.is_empty() && !details.is_itemized()
}

pub(super) fn encode(body: &Body) -> Message {
    let lines = |lines: &[EventLine]| lines.iter().map(encode_line).collect();
    match body {
        Body::Consumed(spend) => Message::Consumed(v1::Consumed {
            hold_id: spend.hold.unwrap_or_default(),
            overruns: encode_overruns(&spend.overruns),
            origin: Some(encode_origin(&spend.origin)),
            lines: lines(&spend.lines),
            labels: encode_labels(&spend.labels),
        }),
        Body::Refunded { spend, spent_at } => Message::Refunded(v1::Refunded {
            origin: Some(encode_origin(&spend.origin)),
            lines: lines(&spend.lines),
            labels: encode_labels(&spend.labels),
            spent_at_ms: *spent_at,
        }),
        Body::QuotaReset { scope, resource, used, version } => Message::QuotaReset(v1::QuotaReset {
            scope_id: scope.0,
            resource_id: resource.0,
            used: used.to_string(),
            version: *version,
        }),
        Body::DenialsCounted { counts } => {
            Message::DenialsCounted(v1::DenialsCounted { counts: encode_counts(counts) })
        }
        Body::PriceSet { key, step, zero_limits, names } => Message::PriceSet(v1::PriceSet {
            zero_limits: zero_limits.iter().map(encode_quota).collect(),
            ..encode_price(*key, *step, names)
        }),
        Body::PriceListed(listed) => Message::PriceListed(v1::PriceSet {
            labels: encode_labels(&listed.labels),
            ..encode_price(listed.key, listed.step, &listed.names)
        }),
        Body::Accrued { hold, origin, through } => Message::Accrued(v1::Accrued {
            hold_id: *hold,
            through_ms: *through,
            origin: Some(encode_origin(origin)),
        }),
        Body::BudgetExhausted { scope, resource, at } => Message::BudgetExhausted(v1::BudgetExhausted {
            scope_id: scope.0,
            resource_id: resource.0,
            at_ms: *at,
        }),
        Body::BookingCreated { id, lines: booked, windows, purpose, lapse_after_ms } => {
            Message::BookingCreated(v1::BookingCreated {
                booking_id: *id,
                lines: lines(booked),
                windows: booking::encode_windows(windows),
                purpose: purpose.to_string(),
                lapse_after_ms: lapse_after_ms.unwrap_or_default(),
            })
        }
        Body::BookingExtended { id, lines: booked, window, previous_end } => {
            Message::BookingExtended(v1::BookingExtended {
                booking_id: *id,
                lines: lines(booked),
                start_ms: window.start,
                end_ms: window.end,
                previous_end_ms: *previous_end,
            })
        }
        Body::BookingEnded { id, cause, lines: booked, windows_left } => {
            let cause = match cause {
                BookingEnd::Elapsed => v1::BookingEnd::Elapsed,
                BookingEnd::Lapsed => v1::BookingEnd::Lapsed,
                BookingEnd::Cancelled => v1::BookingEnd::Cancelled,
            };
            Message::BookingEnded(v1::BookingEnded {
                booking_id: *id,
                cause: cause.into(),
                lines: lines(booked),
                windows_left: *windows_left,
            })
        }
        _ => unreachable!("the body is of another family"),
    }
}

pub(super) fn decode(message: Message, decimals: Decimals<'_>) -> Result<Body, Corrupt> {
    let malformed = Corrupt::from_malformed(WHAT);
    let lines = |lines: &[v1::EventLine]| {
        lines.iter().map(|line| decode_line(line, decimals)).collect::<Result<_, _>>()
    };
    Ok(match message {
        Message::Consumed(body) => Body::Consumed(Box::new(Spend {
            hold: Some(body.hold_id).filter(|id| *id > 0),
            origin: decode_origin(body.origin)?,
            lines: lines(&body.lines)?,
            labels: labels("labels", body.labels).map_err(malformed)?,
            overruns: decode_overruns(body.overruns)?,
        })),
        Message::Refunded(body) => Body::Refunded {
            spend: Box::new(Spend {
                hold: None,
                origin: decode_origin(body.origin)?,
                lines: lines(&body.lines)?,
                labels: labels("labels", body.labels).map_err(malformed)?,
                overruns: Vec::new(),
            }),
            spent_at: body.spent_at_ms,
        },
        Message::QuotaReset(body) => {
            let resource = ResourceId(body.resource_id);
            Body::QuotaReset {
                scope: ScopeId(body.scope_id),
                resource,
                used: decode_total(WHAT, &body.used, resource, decimals)?,
                version: body.version,
            }
        }
        Message::DenialsCounted(body) => {
            Body::DenialsCounted { counts: decode_counts(&body.counts).map_err(malformed)? }
        }
        Message::PriceSet(body) => {
            let zero_limits = body.zero_limits.iter().map(decode_quota).collect::<Result<_, _>>()?;
            let PriceListed { key, step, names, .. } = decode_price(body, decimals)?;
            Body::PriceSet { key, step, zero_limits, names: Box::new(names) }
        }
        Message::PriceListed(body) => Body::PriceListed(Box::new(decode_price(body, decimals)?)),
        Message::Accrued(body) => Body::Accrued {
            hold: body.hold_id,
            origin: decode_origin(body.origin)?,
            through: body.through_ms,
        },
        Message::BudgetExhausted(body) => Body::BudgetExhausted {
            scope: ScopeId(body.scope_id),
            resource: ResourceId(body.resource_id),
            at: body.at_ms,
        },
        Message::BookingCreated(body) => Body::BookingCreated {
            id: body.booking_id,
            lines: lines(&body.lines)?,
            windows: booking::decode_windows(&body.windows)?,
            purpose: body.purpose.into(),
            lapse_after_ms: Some(body.lapse_after_ms).filter(|ms| *ms > 0),
        },
        Message::BookingExtended(body) => Body::BookingExtended {
            id: body.booking_id,
            lines: lines(&body.lines)?,
            window: Window { start: body.start_ms, end: body.end_ms },
            previous_end: body.previous_end_ms,
        },
        Message::BookingEnded(body) => {
            let cause = match body.cause() {
                v1::BookingEnd::Elapsed => BookingEnd::Elapsed,
                v1::BookingEnd::Lapsed => BookingEnd::Lapsed,
                v1::BookingEnd::Cancelled => BookingEnd::Cancelled,
                v1::BookingEnd::Unspecified => {
                    return Err(Corrupt::new(WHAT, "a booking ends without a cause"));
                }
            };
            Body::BookingEnded {
                id: body.booking_id,
                cause,
                lines: lines(&body.lines)?,
                windows_left: body.windows_left,
            }
        }
        _ => unreachable!("the body is of another family"),
    })
}

fn encode_price(key: PriceKey, step: PriceStep, names: &(Name, Option<Path>, Name)) -> v1::PriceSet {
    v1::PriceSet {
        resource: names.0.to_string(),
        scope: names.1.as_ref().map(ToString::to_string).unwrap_or_default(),
        budget: names.2.to_string(),
        resource_id: key.resource.0,
        scope_id: key.scope.map(|scope| scope.0),
        budget_id: key.budget.0,
        amount: step.amount.map(number::write),
        effective_at_ms: step.from,
        ..Default::default()
    }
}

fn decode_price(body: v1::PriceSet, decimals: Decimals<'_>) -> Result<PriceListed, Corrupt> {
    Ok(PriceListed {
        names: (
            decode_name(&body.resource)?,
            body.scope_id.map(|_| decode_path(&body.scope)).transpose()?,
            decode_name(&body.budget)?,
        ),
        key: cost::decode_price_key(body.resource_id, body.scope_id, body.budget_id, decimals)?,
        step: cost::decode_step(body.effective_at_ms, body.amount.as_deref())?,
        labels: labels("labels", body.labels).map_err(Corrupt::from_malformed(WHAT))?,
    })
}
