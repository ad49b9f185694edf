//! What prices add to events and to the state.

use quorate_ledger::event::EventDetails;
use quorate_ledger::money::{
    Billing, BillingLine, Charged, CostKey, Costing, CreditPayment, HOUR, LineItem, PriceEntry, PriceKey,
    PriceStep, Reported,
};
use quorate_ledger::state::Row;
use quorate_ledger::value::MAX_HOURLY;
use quorate_ledger::{ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::command::{encode_labels, labels};
use super::event::{Decimals, amount_at_scale, decode_amount};
use super::{Corrupt, charge, number};

const WHAT: &str = "a cost";

pub(crate) fn decode_number(text: &str) -> Result<Decimal, Corrupt> {
    number::parse("amount", text).map_err(Corrupt::from_malformed(WHAT))
}

fn cost_key(scope: u32, priced: u32, budget: u32) -> CostKey {
    CostKey { scope: ScopeId(scope), priced: ResourceId(priced), budget: ResourceId(budget) }
}

pub(super) fn encode(cost: &Costing) -> v1::Cost {
    let charge = |Charged { key, amount }: &Charged| v1::Charge {
        scope_id: key.scope.0,
        priced_id: key.priced.0,
        budget_id: key.budget.0,
        amount: number::write(*amount),
    };
    v1::Cost {
        charges: cost.charges.iter().map(charge).collect(),
        billing: cost.billing.as_ref().map(encode_billing),
        labels: encode_labels(&cost.labels),
    }
}

pub(super) fn decode(message: v1::Cost, decimals: Decimals<'_>) -> Result<Costing, Corrupt> {
    let charge = |charge: &v1::Charge| {
        Ok(Charged {
            key: cost_key(charge.scope_id, charge.priced_id, charge.budget_id),
            amount: decode_number(&charge.amount)?,
        })
    };
    Ok(Costing {
        charges: message.charges.iter().map(charge).collect::<Result<_, Corrupt>>()?,
        billing: message.billing.map(|billing| decode_billing(&billing, decimals)).transpose()?,
        labels: labels("labels", message.labels).map_err(Corrupt::from_malformed(WHAT))?,
    })
}

pub(super) fn encode_billing(billing: &Billing) -> v1::Billing {
    let line = |line: &BillingLine| v1::BillingLine {
        scope_id: line.key.scope.0,
        priced_id: line.key.priced.0,
        budget_id: line.key.budget.0,
        held: line.held.to_string(),
        hourly: line.hourly.to_string(),
        remainder: line.remainder,
    };
    v1::Billing {
        since_ms: billing.since,
        due_at_ms: billing.due.unwrap_or_default(),
        prepaid: billing.prepaid,
        lines: billing.lines.iter().map(line).collect(),
    }
}

pub(super) fn decode_billing(message: &v1::Billing, decimals: Decimals<'_>) -> Result<Billing, Corrupt> {
    let line = |line: &v1::BillingLine| {
        let key = cost_key(line.scope_id, line.priced_id, line.budget_id);
        let amount = |text| decode_amount(WHAT, text, key.budget, decimals);
        let hourly = amount(&line.hourly)?;
        if hourly.units() > MAX_HOURLY || i128::from(line.remainder) >= HOUR {
            return Err(Corrupt::new(WHAT, "no hold accrues so much"));
        }
        Ok(BillingLine { key, held: amount(&line.held)?, hourly, remainder: line.remainder })
    };
    Ok(Billing {
        since: message.since_ms,
        due: Some(message.due_at_ms).filter(|due| *due > 0),
        prepaid: message.prepaid,
        lines: message.lines.iter().map(line).collect::<Result<_, _>>()?,
    })
}

pub(super) fn decode_price_key(
    resource: u32,
    scope: Option<u32>,
    budget: u32,
    decimals: Decimals<'_>,
) -> Result<PriceKey, Corrupt> {
    let key =
        PriceKey { resource: ResourceId(resource), scope: scope.map(ScopeId), budget: ResourceId(budget) };
    [key.resource, key.budget]
        .into_iter()
        .try_for_each(|id| amount_at_scale(WHAT, Decimal::ZERO, id, decimals).map(drop))?;
    Ok(key)
}

pub(super) fn decode_step(from: u64, amount: Option<&str>) -> Result<PriceStep, Corrupt> {
    Ok(PriceStep { from, amount: amount.map(decode_number).transpose()? })
}

pub(super) fn encode_prices(key: PriceKey, steps: &[PriceStep]) -> storage::PriceRow {
    let step =
        |step: &PriceStep| storage::PriceStep { from_ms: step.from, amount: step.amount.map(number::write) };
    storage::PriceRow {
        resource_id: key.resource.0,
        scope_id: key.scope.map(|scope| scope.0),
        budget_id: key.budget.0,
        steps: steps.iter().map(step).collect(),
    }
}

pub(super) fn decode_prices(
    row: &storage::PriceRow,
    decimals: Decimals<'_>,
) -> Result<(PriceKey, Vec<PriceStep>), Corrupt> {
    let steps = row.steps.iter().map(|step| decode_step(step.from_ms, step.amount.as_deref()));
    Ok((
        decode_price_key(row.resource_id, row.scope_id, row.budget_id, decimals)?,
        steps.collect::<Result<_, _>>()?,
    ))
}

pub(super) fn encode_entry(key: PriceKey, number: u32, entry: &PriceEntry) -> storage::PriceEntryRow {
    storage::PriceEntryRow {
        prices: Some(encode_prices(key, &entry.steps)),
        number,
        labels: encode_labels(&entry.labels),
    }
}

pub(super) fn decode_entry(row: storage::PriceEntryRow, decimals: Decimals<'_>) -> Result<Row, Corrupt> {
    let (key, steps) = decode_prices(&crate::required(row.prices, WHAT, "prices")?, decimals)?;
    let labels = labels("labels", row.labels).map_err(Corrupt::from_malformed(WHAT))?;
    Ok(Row::PriceEntry(key, row.number, PriceEntry { labels, steps }))
}

pub(super) fn encode_itemization(details: &EventDetails) -> v1::Itemization {
    let item = |&LineItem { key, quantity, unit_price, cost }| v1::LineItem {
        scope_id: key.scope.0,
        priced_id: key.priced.0,
        budget_id: key.budget.0,
        quantity: number::write(quantity),
        unit_price: number::write(unit_price),
        cost: number::write(cost),
    };
    let payment = |&CreditPayment { scope, resource, amount }| v1::CreditPayment {
        scope_id: scope.0,
        resource_id: resource.0,
        amount: number::write(amount),
    };
    v1::Itemization {
        items: details.items.iter().map(item).collect(),
        payments: details.payments.iter().map(payment).collect(),
        hold_id: details.actual_of.unwrap_or_default(),
        spent_at_ms: details.spent_at.unwrap_or_default(),
        basis: details.basis as i32,
        reported: details
            .reported
            .as_ref()
            .map(|it| v1::ReportedCost { base: number::write(it.base), markup: number::write(it.markup) }),
        receipt: details.receipt.as_ref().map(|it| charge::encode_receipt(it).into()),
        refund: details.refunded.as_ref().map(|it| charge::encode_refund(it).into()),
    }
}

pub(super) fn decode_itemization(message: &v1::Itemization) -> Result<EventDetails, Corrupt> {
    let item = |item: &v1::LineItem| {
        Ok(LineItem {
            key: cost_key(item.scope_id, item.priced_id, item.budget_id),
            quantity: decode_number(&item.quantity)?,
            unit_price: decode_number(&item.unit_price)?,
            cost: decode_number(&item.cost)?,
        })
    };
    let payment = |payment: &v1::CreditPayment| {
        Ok(CreditPayment {
            scope: ScopeId(payment.scope_id),
            resource: ResourceId(payment.resource_id),
            amount: decode_number(&payment.amount)?,
        })
    };
    let reported = |it: &v1::ReportedCost| {
        Ok::<_, Corrupt>(Box::new(Reported {
            base: decode_number(&it.base)?,
            markup: decode_number(&it.markup)?,
        }))
    };
    Ok(EventDetails {
        items: message.items.iter().map(item).collect::<Result<_, Corrupt>>()?,
        payments: message.payments.iter().map(payment).collect::<Result<_, Corrupt>>()?,
        actual_of: Some(message.hold_id).filter(|id| *id > 0),
        reported: message.reported.as_ref().map(reported).transpose()?,
        basis: charge::decode_basis(message.basis)?,
        receipt: message.receipt.as_deref().map(charge::decode_receipt).transpose()?,
        refunded: message.refund.as_deref().map(charge::decode_refund).transpose()?,
        spent_at: Some(message.spent_at_ms).filter(|ms| *ms > 0),
        ..EventDetails::default()
    })
}
