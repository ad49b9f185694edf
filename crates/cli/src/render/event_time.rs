//! How the events of spending, credits, prices and bookings read in one line.

use quorate_client::v1;
use quorate_client::v1::event::Body;
use quorate_describe::utc;

use super::hold::{ids_text, window_text};
use super::output::text_or_dash;
use super::quota::{changed, overruns, quota};

pub(crate) fn happened(event: &v1::Event, body: &Body) -> Option<String> {
    let used = |lines: &[v1::EventLine]| lines_text(lines, |line| &line.used);
    let held = |lines: &[v1::EventLine]| lines_text(lines, |line| &line.held);
    Some(match body {
        Body::Consumed(spent) => {
            let how = match (spent.hold_id, event.itemization.as_ref().map_or(0, |it| it.hold_id)) {
                (0, 0) => "consumed".to_owned(),
                // A preview has no request id either.
                (hold, 0) if event.request_id.is_empty() && event.raft_index > 0 => {
                    format!("forfeited the expired lease, {}:", changed(event, hold, &spent.origin))
                }
                (hold, 0) => format!("committed and closed {}:", changed(event, hold, &spent.origin)),
                (live, hold) => {
                    let late = if live == 0 { "expired " } else { "" };
                    format!("committed the actual use of {late}{}:", changed(event, hold, &spent.origin))
                }
            };
            format!("{how} {}{}", used(&spent.lines), overruns(&spent.overruns))
        }
        Body::Refunded(refunded) => format!("refunded {}", used(&refunded.lines)),
        Body::QuotaReset(reset) => {
            let name = quota(event, reset.scope_id, reset.resource_id);
            format!("reset {name}, of which {} was used (version {})", reset.used, reset.version)
        }
        Body::DenialsCounted(counted) => {
            let counts =
                counted.counts.iter().map(|it| format!("{} by {}:{}", it.count, it.scope, it.resource));
            format!("counted denials: {}", counts.collect::<Vec<_>>().join(", "))
        }
        Body::PriceSet(set) | Body::PriceListed(set) => price_text(set, matches!(body, Body::PriceListed(_))),
        Body::CreditAdded(terms) => {
            let until =
                if terms.until_ms == 0 { String::new() } else { format!(" until {}", utc(terms.until_ms)) };
            format!(
                "added {}, priority {}, from {}{until}",
                credit(event, terms),
                terms.priority,
                utc(terms.from_ms)
            )
        }
        Body::CreditActivated(terms) => format!("activated {}", credit(event, terms)),
        Body::CreditLapsed(terms) => format!("{} lapsed", credit(event, terms)),
        Body::CreditProlonged(terms) if terms.until_ms == 0 => {
            format!("{} no longer expires", credit(event, terms))
        }
        Body::CreditProlonged(terms) => {
            format!("extended {} until {}", credit(event, terms), utc(terms.until_ms))
        }
        Body::CreditReduced(terms) => format!("voided {} of {}", terms.voided, credit(event, terms)),
        Body::InvoicesEnabled(it) => {
            format!("enabled invoices of {}{}", if it.each_child { "each child of " } else { "" }, it.scope)
        }
        Body::InvoicesDisabled(it) => format!("disabled invoices at {}", it.scope),
        Body::StatementsIssued(closed) => match &closed.statements[..] {
            [] => "found no month to close".into(),
            [it] => {
                format!("issued statement {} of {} for {}: {} due", it.number, it.scope, it.month, it.due)
            }
            [first, .., last] => format!("issued statements {} to {}", first.number, last.number),
        },
        Body::CreditVoided(terms) => format!("voided {}", credit(event, terms)),
        Body::Accrued(accrued) => {
            format!(
                "{} accrued until {}",
                changed(event, accrued.hold_id, &accrued.origin),
                utc(accrued.through_ms)
            )
        }
        Body::BudgetExhausted(dry) => {
            format!("{} ran dry at {}", quota(event, dry.scope_id, dry.resource_id), utc(dry.at_ms))
        }
        Body::BookingCreated(created) => {
            let first = created.windows.first().map(window_text).unwrap_or_default();
            let times = match created.windows.len() {
                0 | 1 => String::new(),
                count => format!(", {count} times"),
            };
            let why =
                if created.purpose.is_empty() { String::new() } else { format!(" ({})", created.purpose) };
            format!(
                "created booking {}: {} from {first}{times}{why}",
                created.booking_id,
                held(&created.lines)
            )
        }
        Body::BookingExtended(extended) => format!(
            "extended booking {} until {} (was {}): {}",
            extended.booking_id,
            utc(extended.end_ms),
            utc(extended.previous_end_ms),
            held(&extended.lines)
        ),
        Body::BookingEnded(ended) => {
            let how = match ended.cause() {
                v1::BookingEnd::Cancelled => "was cancelled",
                v1::BookingEnd::Lapsed => "lapsed",
                v1::BookingEnd::Elapsed | v1::BookingEnd::Unspecified => "ended",
            };
            let part = if ended.windows_left > 0 { "a window of " } else { "" };
            format!("{part}booking {} {how}: {}", ended.booking_id, held(&ended.lines))
        }
        _ => return None,
    })
}

fn price_text(set: &v1::PriceSet, is_listed: bool) -> String {
    let v1::PriceSet { resource: priced, budget, scope, amount, labels, .. } = set;
    let change = if priced == quorate_ledger::money::COST {
        format!(
            "set the markup to {}",
            amount.as_ref().map_or("inherit".to_owned(), |percent| format!("{percent}%"))
        )
    } else if is_listed && labels.is_empty() {
        format!("made a price of {priced} {}", if amount.is_some() { "required" } else { "optional" })
    } else {
        let labels: String = labels.iter().map(|(key, value)| format!(" {key}={value}")).collect();
        let amount = amount.as_ref().map_or("inherit".to_owned(), |amount| format!("{amount} {budget}"));
        format!("set the price of {priced}{labels} to {amount}")
    };
    let scope = if scope.is_empty() { "every tree" } else { scope };
    format!("{change} in {scope} from {}", utc(set.effective_at_ms))
}

fn credit(event: &v1::Event, terms: &v1::CreditTerms) -> String {
    let noun = quorate_describe::credit_noun(terms.kind());
    format!("{noun} {} of {}={}", terms.name, quota(event, terms.scope_id, terms.resource_id), terms.amount)
}

/// What any event may say besides: its booking, its charges, the payments of credits and the bookings that it breaks.
pub(crate) fn besides(event: &v1::Event) -> String {
    let mut text = String::new();
    if event.booking_id > 0 {
        text.push_str(&format!("; drawn on booking {}", event.booking_id));
    }
    for charge in event.cost.iter().flat_map(|cost| &cost.charges) {
        text.push_str(&format!("; charged {} {}", charge.amount, resource(event, charge.budget_id)));
    }
    for payment in event.itemization.iter().flat_map(|itemization| &itemization.payments) {
        let payer = quota(event, payment.scope_id, payment.resource_id);
        text.push_str(&format!("; credits of {payer} paid {}", payment.amount));
    }
    if !event.broken_booking_ids.is_empty() {
        text.push_str(&format!("; breaks bookings {}", ids_text(&event.broken_booking_ids)));
    }
    text
}

pub(crate) fn lines_text(lines: &[v1::EventLine], amount: fn(&v1::EventLine) -> &String) -> String {
    let lines = lines.iter().map(|line| format!("{}:{}={}", line.scope, line.resource, amount(line)));
    text_or_dash(&lines.collect::<Vec<_>>().join(" "))
}

fn resource(event: &v1::Event, id: u32) -> String {
    let touched = event.touched.iter().find(|touched| touched.resource_id == id);
    touched.map_or_else(|| format!("resource number {id}"), |touched| touched.resource.clone())
}
