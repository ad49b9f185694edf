//! Receipts, refunds, and their part of an answer.

use quorate_ledger::hold::Tags;
use quorate_ledger::money::{Basis, Billed, ChargeLine, Posting, Receipt, RecordedCharge, Refunded, Size};
use quorate_ledger::outcome::{Payer, QuotaName, Repayment, Returned};
use quorate_ledger::tree::WindowId;
use quorate_ledger::value::{Month, Sum};
use quorate_ledger::{Labels, ResourceId, ScopeId};
use quorate_proto::v1;
use rust_decimal::Decimal;

use crate::command::{Labelled, encode_labels, labels};
use crate::hold::encode_tags;
use crate::rejection::{decode_name, decode_number, decode_path};
use crate::{Corrupt, number, required};

const WHAT: &str = "a receipt";

pub(crate) fn each<M, T>(
    messages: &[M],
    decode: impl Fn(&M) -> Result<T, Corrupt>,
) -> Result<Vec<T>, Corrupt> {
    messages.iter().map(decode).collect()
}

/// Empty for zero.
pub fn encode_sum(sum: Sum) -> String {
    if sum.is_zero() { String::new() } else { sum.to_string() }
}

pub(crate) fn decode_signed(text: &str) -> Result<Sum, Corrupt> {
    if text.is_empty() { Some(Sum::ZERO) } else { Sum::parse(text) }
        .ok_or_else(|| Corrupt::new(WHAT, "an amount is not a number"))
}

pub(crate) fn decode_sum(text: &str) -> Result<Sum, Corrupt> {
    if text.starts_with('-') { Err(Corrupt::new(WHAT, "an amount is negative")) } else { decode_signed(text) }
}

pub(crate) fn decode_price(text: &str) -> Result<Option<Decimal>, Corrupt> {
    decode_sum(text)?;
    (!text.is_empty()).then(|| decode_number(text)).transpose()
}

pub(crate) fn decode_labels(message: &Labelled) -> Result<Labels, Corrupt> {
    labels("labels", message.clone()).map_err(Corrupt::from_malformed(WHAT))
}

pub(crate) fn decode_month(text: &str) -> Result<Month, Corrupt> {
    Month::parse(text).map_err(|problem| Corrupt::new("a month", problem))
}

pub(crate) fn decode_basis(number: i32) -> Result<Basis, Corrupt> {
    let mut all = [Basis::Measured, Basis::Estimated, Basis::Forfeited, Basis::Refunded].into_iter();
    all.find(|basis| *basis as i32 == number).ok_or_else(|| Corrupt::new(WHAT, "its basis is unknown"))
}

pub(crate) fn encode_billed(billed: Billed) -> v1::Billed {
    v1::Billed { customer_id: billed.customer.0, month: billed.month.to_string() }
}

pub(crate) fn decode_billed(message: &v1::Billed) -> Result<Billed, Corrupt> {
    Ok(Billed { customer: ScopeId(message.customer_id), month: decode_month(&message.month)? })
}

pub(crate) fn encode_payment(payer: &Payer, amount: Sum) -> v1::Payment {
    let allotment = matches!(payer, Payer::Allotment(_));
    let (payer, credit, debt_revision) = match payer {
        Payer::Allowance => (v1::Payer::Allowance, "", 0),
        Payer::Elsewhere => (v1::Payer::Elsewhere, "", 0),
        Payer::Credit(name) | Payer::Allotment(name) => (v1::Payer::Credit, &**name, 0),
        Payer::Debt(id) => (v1::Payer::Debt, "", *id),
    };
    v1::Payment {
        payer: payer.into(),
        amount: amount.to_string(),
        credit: credit.into(),
        debt_revision,
        allotment,
    }
}

pub(crate) fn decode_payment(message: &v1::Payment) -> Result<(Payer, Sum), Corrupt> {
    let payer = match message.payer() {
        v1::Payer::Unspecified => return Err(Corrupt::new(WHAT, "a payment has no payer")),
        v1::Payer::Allowance => Payer::Allowance,
        v1::Payer::Elsewhere => Payer::Elsewhere,
        v1::Payer::Credit if message.allotment => Payer::Allotment(message.credit.as_str().into()),
        v1::Payer::Credit => Payer::Credit(message.credit.as_str().into()),
        v1::Payer::Debt => Payer::Debt(message.debt_revision),
    };
    Ok((payer, decode_sum(&message.amount)?))
}

pub fn encode_line(line: &ChargeLine) -> v1::ChargeLine {
    let window = |it: &WindowId| v1::WindowId { window_ms: it.cap_ms, first_revision: it.first_spend };
    let posting = |it: &Posting| v1::Posting {
        scope_id: it.place.0.0,
        resource_id: it.place.1.0,
        of_cost: it.of_cost,
        windows: it.windows.iter().map(window).collect(),
        payments: it.payers.iter().map(|(payer, amount)| encode_payment(payer, *amount)).collect(),
        billed: it.is_billed,
        ..Default::default()
    };
    let first = |(first, last): (u64, u64)| (first != last).then_some(first);
    v1::ChargeLine {
        scope_id: line.scope.0,
        resource_id: line.resource.0,
        quantity: encode_sum(line.size.quantity),
        unit_price: line.unit_price.map(number::write).unwrap_or_default(),
        cost: encode_sum(line.size.cost),
        labels: encode_labels(&line.labels),
        billed: line.billed.map(encode_billed),
        postings: line.postings.iter().map(posting).collect(),
        revision: line.revisions.1,
        first_revision: first(line.revisions),
        spent_at_ms: line.times.1,
        from_ms: first(line.times),
        ..Default::default()
    }
}

pub(crate) fn decode_line(message: &v1::ChargeLine) -> Result<ChargeLine, Corrupt> {
    let window = |it: &v1::WindowId| WindowId { cap_ms: it.window_ms, first_spend: it.first_revision };
    let posting = |it: &v1::Posting| {
        Ok(Posting {
            place: (ScopeId(it.scope_id), ResourceId(it.resource_id)),
            of_cost: it.of_cost,
            windows: it.windows.iter().map(window).collect(),
            payers: each(&it.payments, decode_payment)?,
            is_billed: it.billed,
        })
    };
    Ok(ChargeLine {
        scope: ScopeId(message.scope_id),
        resource: ResourceId(message.resource_id),
        size: Size { quantity: decode_sum(&message.quantity)?, cost: decode_sum(&message.cost)? },
        unit_price: decode_price(&message.unit_price)?,
        labels: decode_labels(&message.labels)?,
        billed: message.billed.as_ref().map(decode_billed).transpose()?,
        postings: each(&message.postings, posting)?,
        revisions: (message.first_revision.unwrap_or(message.revision), message.revision),
        times: (message.from_ms.unwrap_or(message.spent_at_ms), message.spent_at_ms),
    })
}

pub(crate) fn encode_receipt(Receipt { id, since, basis, lines }: &Receipt) -> v1::Receipt {
    v1::Receipt {
        charge_id: *id,
        since_ms: *since,
        basis: *basis as i32,
        lines: lines.iter().map(encode_line).collect(),
    }
}

pub(crate) fn decode_receipt(message: &v1::Receipt) -> Result<Receipt, Corrupt> {
    let (basis, lines) = (decode_basis(message.basis)?, each(&message.lines, decode_line)?);
    Ok(Receipt { id: message.charge_id, since: message.since_ms, basis, lines })
}

pub fn encode(charge: &RecordedCharge) -> v1::RecordedCharge {
    let ((job, consumer, labels), receipt) =
        (encode_tags(Some(&*charge.tags)), Some(encode_receipt(&charge.receipt)));
    v1::RecordedCharge { receipt, hold_id: charge.hold.unwrap_or(0), job, consumer, labels }
}

pub(crate) fn decode(message: &v1::RecordedCharge) -> Result<RecordedCharge, Corrupt> {
    let tags = Tags::new(&message.job, &message.consumer, decode_labels(&message.labels)?);
    Ok(RecordedCharge {
        receipt: decode_receipt(required(message.receipt.as_ref(), WHAT, "the receipt")?)?,
        hold: Some(message.hold_id).filter(|id| *id > 0),
        tags: tags.map_err(Corrupt::from_malformed(WHAT))?.into(),
    })
}

fn encode_repayment<P>(repayment: &Repayment<P>) -> v1::Repayment {
    let payment = Some(encode_payment(&repayment.payer, repayment.amount));
    v1::Repayment { payment, forfeited: repayment.is_forfeited, ..Default::default() }
}

fn decode_repayment<P>(message: &v1::Repayment, place: P) -> Result<Repayment<P>, Corrupt> {
    let (payer, amount) = decode_payment(required(message.payment.as_ref(), WHAT, "a payment")?)?;
    Ok(Repayment { place, payer, amount, is_forfeited: message.forfeited })
}

pub(crate) fn encode_refund(refund: &Refunded) -> v1::RefundReceipt {
    let repayment = |it: &Repayment| v1::Repayment {
        scope_id: it.place.0.0,
        resource_id: it.place.1.0,
        ..encode_repayment(it)
    };
    v1::RefundReceipt {
        charge_id: refund.charge.unwrap_or(0),
        hold_id: refund.hold.unwrap_or(0),
        lines: refund.lines.iter().map(encode_line).collect(),
        repayments: refund.repayments.iter().map(repayment).collect(),
    }
}

pub(crate) fn decode_refund(message: &v1::RefundReceipt) -> Result<Box<Refunded>, Corrupt> {
    Ok(Box::new(Refunded {
        charge: Some(message.charge_id).filter(|id| *id > 0),
        hold: Some(message.hold_id).filter(|id| *id > 0),
        lines: each(&message.lines, decode_line)?,
        repayments: each(&message.repayments, |it| {
            decode_repayment(it, (ScopeId(it.scope_id), ResourceId(it.resource_id)))
        })?,
    }))
}

pub fn encode_returned(returned: &Returned) -> v1::Returned {
    let line = |(QuotaName { scope, resource }, amount): &(_, Sum)| v1::HoldAmount {
        scope: scope.to_string(),
        resource: resource.to_string(),
        amount: amount.to_string(),
    };
    let repayment = |it: &Repayment<QuotaName>| v1::Repayment {
        scope: it.place.scope.to_string(),
        resource: it.place.resource.to_string(),
        ..encode_repayment(it)
    };
    v1::Returned {
        lines: returned.lines.iter().map(line).collect(),
        repayments: returned.repayments.iter().map(repayment).collect(),
    }
}

pub(crate) fn decode_returned(message: &v1::Returned) -> Result<Box<Returned>, Corrupt> {
    let quota = |scope: &str, resource: &str| {
        Ok::<_, Corrupt>(QuotaName { scope: decode_path(scope)?, resource: decode_name(resource)? })
    };
    Ok(Box::new(Returned {
        lines: each(&message.lines, |it| Ok((quota(&it.scope, &it.resource)?, decode_sum(&it.amount)?)))?,
        repayments: each(&message.repayments, |it| decode_repayment(it, quota(&it.scope, &it.resource)?))?,
    }))
}
