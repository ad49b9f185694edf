//! Writes the cost and the receipt of an event without building their messages, which would take a tenth of applying a
//! priced spend. The model checks these bytes against `timed::encode_annotations`.

use quorate_ledger::event::{BoxedDetails, EventDetails};
use quorate_ledger::money::{ChargeLine, CostKey, Costing, Posting};
use quorate_ledger::outcome::Payer;
use quorate_proto::v1;

use crate::charge;
use crate::fields::Writer;

pub(super) fn write(event: &mut Writer<'_>, details: &BoxedDetails) {
    if details.is_empty() {
        return;
    }
    if let Some(cost) = &details.cost {
        event.message(60, |bytes| write_cost(bytes, cost));
    }
    event.number(61, details.booking.unwrap_or_default());
    prost::encoding::uint64::encode_packed(62, &details.broken, event.0);
    if details.is_itemized() {
        event.message(63, |bytes| write_itemization(bytes, details));
    }
}

fn with_key(bytes: &mut Writer<'_>, field: u32, key: CostKey, rest: impl FnOnce(&mut Writer<'_>)) {
    bytes.message(field, |bytes| {
        bytes.number(1, key.scope.0);
        bytes.number(2, key.priced.0);
        bytes.number(3, key.budget.0);
        rest(bytes);
    });
}

fn write_cost(bytes: &mut Writer<'_>, Costing { charges, billing, labels }: &Costing) {
    charges.iter().for_each(|it| with_key(bytes, 1, it.key, |bytes| bytes.decimal(4, it.amount)));
    if let Some(billing) = billing {
        bytes.message(2, |bytes| {
            bytes.number(1, billing.since);
            bytes.number(2, billing.due.unwrap_or_default());
            bytes.number(3, billing.prepaid);
            for line in &billing.lines {
                with_key(bytes, 4, line.key, |bytes| {
                    bytes.amount(4, line.held);
                    bytes.amount(5, line.hourly);
                    bytes.number(6, line.remainder);
                });
            }
        });
    }
    bytes.labels(3, labels.iter());
}

fn write_itemization(bytes: &mut Writer<'_>, details: &EventDetails) {
    let EventDetails { items, payments, actual_of, spent_at, basis, receipt, refunded, reported, .. } =
        details;
    for item in items {
        with_key(bytes, 1, item.key, |bytes| {
            (4..)
                .zip([item.quantity, item.unit_price, item.cost])
                .for_each(|(field, it)| bytes.decimal(field, it));
        });
    }
    for payment in payments {
        bytes.message(2, |bytes| {
            bytes.number(1, payment.scope.0);
            bytes.number(2, payment.resource.0);
            bytes.decimal(3, payment.amount);
        });
    }
    bytes.number(3, actual_of.unwrap_or_default());
    bytes.number(4, spent_at.unwrap_or_default());
    bytes.number(5, *basis as u8);
    if let Some(receipt) = receipt {
        bytes.message(6, |bytes| {
            bytes.number(1, receipt.id);
            bytes.number(2, receipt.since);
            bytes.number(3, receipt.basis as u8);
            receipt.lines.iter().for_each(|line| bytes.message(4, |bytes| write_line(bytes, line)));
        });
    }
    refunded.iter().for_each(|it| bytes.of(7, &charge::encode_refund(it)));
    if let Some(reported) = reported {
        bytes.message(8, |bytes| {
            bytes.decimal(1, reported.base);
            bytes.decimal(2, reported.markup);
        });
    }
}

fn write_line(bytes: &mut Writer<'_>, line: &ChargeLine) {
    let ChargeLine { scope, resource, size, unit_price, labels, billed, postings, revisions, times } = line;
    bytes.number(1, scope.0);
    bytes.number(2, resource.0);
    bytes.nonzero_sum(3, size.quantity);
    unit_price.iter().for_each(|price| bytes.decimal(4, *price));
    bytes.nonzero_sum(5, size.cost);
    bytes.labels(6, labels.iter());
    billed.iter().for_each(|it| bytes.of(7, &charge::encode_billed(*it)));
    postings.iter().for_each(|posting| bytes.message(8, |bytes| write_posting(bytes, posting)));
    for (field, &(first, last)) in [(9, revisions), (11, times)] {
        bytes.number(field, last);
        if first != last {
            bytes.chosen(field + 1, first);
        }
    }
}

fn write_posting(bytes: &mut Writer<'_>, Posting { place, of_cost, windows, payers, is_billed }: &Posting) {
    bytes.number(1, place.0.0);
    bytes.number(2, place.1.0);
    bytes.number(3, *of_cost);
    for window in windows {
        bytes.message(4, |bytes| {
            bytes.number(1, window.cap_ms);
            bytes.number(2, window.first_spend);
        });
    }
    for (payer, amount) in payers {
        match payer {
            Payer::Allowance => bytes.message(5, |bytes| {
                bytes.number(1, v1::Payer::Allowance as u8);
                bytes.sum(2, *amount);
            }),
            _ => bytes.of(5, &charge::encode_payment(payer, *amount)),
        }
    }
    bytes.number(6, *is_billed);
}
