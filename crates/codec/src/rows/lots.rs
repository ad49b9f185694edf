//! The rows of lots and receipts.

use quorate_ledger::money::{Commits, OldClaim, OldLot, Paid, UNITS};
use quorate_ledger::state::Row;
use quorate_ledger::{HoldId, ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;

use super::WHAT;
use crate::Corrupt;
use crate::rejection::decode_number;

pub(super) fn encode(scope: ScopeId, resource: ResourceId, lots: &[OldLot]) -> storage::LotsRow {
    let lot = |lot: &OldLot| storage::LotRow {
        revision: lot.revision,
        merged: lot.is_merged,
        unclaimed: lot.unclaimed.to_string(),
        refunded: lot.refunded.to_string(),
        first_ms: lot.times.0,
        last_ms: lot.times.1,
        units: lot.units.to_string(),
        paid: lot.paid.map(|paid| storage::PaidRow {
            budget_id: paid.budget.0,
            price: paid.price.normalize().to_string(),
            units: paid.units.to_string(),
            baseline: paid.baseline.to_string(),
        }),
        meter_scope_ids: lot.meters.iter().map(|scope| scope.0).collect(),
    };
    storage::LotsRow { scope_id: scope.0, resource_id: resource.0, lots: lots.iter().map(lot).collect() }
}

pub(super) fn decode(row: storage::LotsRow) -> Result<Row, Corrupt> {
    let paid = |row: storage::PaidRow| {
        let budget = ResourceId(row.budget_id);
        let price = Some(decode_number(&row.price)?).filter(rust_decimal::Decimal::is_sign_positive);
        let price = price.ok_or_else(|| Corrupt::new(WHAT, "a lot's price is negative"))?;
        Ok(Paid { budget, price, units: units(&row.units)?, baseline: units(&row.baseline)? })
    };
    let lot = |row: storage::LotRow| {
        Ok(OldLot {
            revision: row.revision,
            is_merged: row.merged,
            unclaimed: units(&row.unclaimed)?,
            refunded: units(&row.refunded)?,
            times: (row.first_ms, row.last_ms),
            units: units(&row.units)?,
            paid: row.paid.map(paid).transpose()?,
            meters: row.meter_scope_ids.into_iter().map(ScopeId).collect(),
        })
    };
    let lots = row.lots.into_iter().map(lot).collect::<Result<_, Corrupt>>()?;
    Ok(Row::Lots(ScopeId(row.scope_id), ResourceId(row.resource_id), lots))
}

pub(super) fn encode_receipt(hold_id: HoldId, receipt: &Commits) -> storage::ReceiptRow {
    let claim = |&OldClaim { place: (scope, resource), revision, units, baseline }| storage::ClaimRow {
        scope_id: scope.0,
        resource_id: resource.0,
        revision,
        units: units.to_string(),
        baseline: baseline.to_string(),
    };
    let payers = receipt.payers.iter().map(ToString::to_string).collect();
    storage::ReceiptRow { hold_id, claims: receipt.claims.iter().map(claim).collect(), payers }
}

pub(super) fn decode_receipt(row: storage::ReceiptRow) -> Result<Row, Corrupt> {
    let claim = |row: storage::ClaimRow| {
        let place = (ScopeId(row.scope_id), ResourceId(row.resource_id));
        Ok(OldClaim {
            place,
            revision: row.revision,
            units: units(&row.units)?,
            baseline: units(&row.baseline)?,
        })
    };
    let claims = row.claims.into_iter().map(claim).collect::<Result<_, Corrupt>>()?;
    Ok(Row::Receipt(
        row.hold_id,
        Commits { claims, payers: row.payers.into_iter().map(Into::into).collect() },
    ))
}

pub(crate) fn units(text: &str) -> Result<i128, Corrupt> {
    text.parse()
        .ok()
        .filter(|units| UNITS.contains(units))
        .ok_or_else(|| Corrupt::new(WHAT, "units are out of range"))
}
