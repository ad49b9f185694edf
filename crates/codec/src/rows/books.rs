//! The rows of receipts, statements and label caps.

use quorate_ledger::money::{
    BookKey, BookRow, CapCounter, ChainHead, ChargeLine, Claim, Customer, Debt, Debts, OpenMonth, PackedLots,
    Pending, Reversed, Size,
};
use quorate_ledger::value::{Month, Window};
use quorate_ledger::{ResourceId, ScopeId};
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::book_row::{self as stored, Row as Message};
use quorate_proto::v1;

use super::WHAT;
use crate::charge::{self, decode_sum, each, encode_line, encode_sum};
use crate::rejection::decode_path;
use crate::timing::{decode_zone, encode_zone};
use crate::{Corrupt, array, cost, invoice, number, overdraft, required};

/// The kind of a row, and the parts of its key in their order: a hold or a revision, a scope, and a resource or a month.
pub(crate) fn key_parts(key: BookKey) -> (u8, u64, u32, u32) {
    match key {
        BookKey::Floor(()) => (1, 0, 0, 0),
        BookKey::Chain(()) => (2, 0, 0, 0),
        BookKey::Lots((scope, resource)) => (3, 0, scope.0, resource.0),
        BookKey::Claims(hold) => (4, hold, 0, 0),
        BookKey::Debts((scope, resource)) => (5, 0, scope.0, resource.0),
        BookKey::Reversed((revision, (scope, resource))) => (6, revision, scope.0, resource.0),
        BookKey::Enrollment(scope) => (7, 0, scope.0, 0),
        BookKey::Customer(scope) => (8, 0, scope.0, 0),
        BookKey::Month((scope, month)) => (9, 0, scope.0, month.0),
        BookKey::Markup(hold) => (10, hold, 0, 0),
        BookKey::Meterer(hold) => (12, hold, 0, 0),
        BookKey::Issuer((number, (scope, resource))) => (13, number.into(), scope.0, resource.0),
        BookKey::Overdraft(hold) => (14, hold, 0, 0),
        BookKey::CapCounter(((scope, resource), cap, _)) => (11, cap, scope.0, resource.0),
    }
}

fn encode_size(size: Size) -> Option<stored::Size> {
    (!size.is_zero())
        .then(|| stored::Size { quantity: encode_sum(size.quantity), cost: encode_sum(size.cost) })
}

fn decode_size(size: Option<&stored::Size>) -> Result<Size, Corrupt> {
    size.map_or(Ok(Size::default()), |it| {
        Ok(Size { quantity: decode_sum(&it.quantity)?, cost: decode_sum(&it.cost)? })
    })
}

fn decode_line(line: Option<&v1::ChargeLine>) -> Result<ChargeLine, Corrupt> {
    charge::decode_line(required(line, WHAT, "a line")?)
}

pub(super) fn encode(row: &BookRow) -> storage::BookRow {
    let claim = |it: &Claim| stored::Claim {
        line: Some(encode_line(&it.line)),
        committed: encode_sum(it.committed),
        baseline: encode_size(it.baseline),
    };
    let debt = |it: &Debt| stored::Debt {
        id: it.id,
        grown: it.grown,
        owed: encode_sum(it.owed),
        repaid: it.repaid.iter().map(|(payer, amount)| charge::encode_payment(payer, *amount)).collect(),
        billed: it.billed.map(charge::encode_billed),
    };
    let message = match row {
        BookRow::Floor((), floor) => Message::Floor(*floor),
        BookRow::Chain((), it) => {
            Message::Chain(stored::Chain { number: it.number.to_string(), hash: it.hash.into() })
        }
        BookRow::Lots(_, it) => Message::Lots(it.as_bytes().into()),
        BookRow::Claims(_, it) => Message::Claims(stored::Claims { claims: it.iter().map(claim).collect() }),
        BookRow::Debts(_, it) => Message::Debts(stored::Debts { debts: it.0.iter().map(debt).collect() }),
        BookRow::Reversed(_, it) => {
            Message::Reversed(stored::Reversed { size: encode_size(it.size), barred: it.barred })
        }
        BookRow::Enrollment(_, it) => Message::Enrollment(invoice::encode_enrollment(it)),
        BookRow::Customer(_, it) => {
            let (tz, tz_rule) = encode_zone(it.zone.as_ref());
            Message::Customer(stored::Customer {
                tz,
                tz_rule,
                next_month: it.next.to_string(),
                carry: encode_sum(it.carry),
                has_members: it.has_members,
                deleted_path: it.deleted.as_ref().map(|(path, _)| path.to_string()),
                ancestor_ids: it.deleted.iter().flat_map(|(_, above)| above).map(|scope| scope.0).collect(),
            })
        }
        BookRow::Markup(_, percent) => Message::Markup(number::write(*percent)),
        BookRow::Meterer(_, scope) => Message::Meterer(stored::Meterer { scope_id: scope.map(|it| it.0) }),
        BookRow::Issuer(_, scope) => Message::IssuerScopeId(scope.0),
        BookRow::Overdraft(_, terms) => Message::Overdraft(overdraft::encode(terms)),
        BookRow::CapCounter((.., slot), it) => Message::CapCounter(stored::CapCounter {
            slot: *slot,
            value: it.value.to_string(),
            first_revision: it.window,
            used: encode_sum(it.used),
            values: it.values,
            held: encode_sum(it.pending.held),
            hourly: encode_sum(it.pending.hourly),
            offset: if it.pending.offset == [0; 32] { Vec::new() } else { it.pending.offset.into() },
        }),
        BookRow::Month(_, it) => Message::Month(stored::Month {
            start_ms: it.window.start,
            end_ms: it.window.end,
            credits: encode_sum(it.credits),
            discounts: encode_sum(it.discounts),
            lines: it.lines().into(),
        }),
    };
    let (_, id, scope_id, resource_id) = key_parts(row.key());
    storage::BookRow { scope_id, resource_id, id, row: Some(message) }
}

pub(super) fn decode(row: storage::BookRow) -> Result<BookRow, Corrupt> {
    let claim = |it: &stored::Claim| {
        let (committed, baseline) = (decode_sum(&it.committed)?, decode_size(it.baseline.as_ref())?);
        Ok(Claim { line: decode_line(it.line.as_ref())?, committed, baseline })
    };
    let debt = |it: &stored::Debt| {
        let (owed, repaid) = (decode_sum(&it.owed)?, each(&it.repaid, charge::decode_payment)?);
        Ok(Debt {
            id: it.id,
            grown: it.grown,
            owed,
            repaid,
            billed: it.billed.as_ref().map(charge::decode_billed).transpose()?,
        })
    };
    let place @ (scope, _) = (ScopeId(row.scope_id), ResourceId(row.resource_id));
    Ok(match required(row.row, WHAT, "its content")? {
        Message::Floor(floor) => BookRow::Floor((), floor),
        Message::Chain(it) => BookRow::Chain(
            (),
            ChainHead { number: invoice::decode_number(&it.number)?, hash: array(&it.hash, WHAT, "a hash")? },
        ),
        Message::Lots(it) => BookRow::Lots(
            place,
            PackedLots::parse(place, &it).ok_or_else(|| Corrupt::new(WHAT, "lots are malformed"))?,
        ),
        Message::Claims(it) => BookRow::Claims(row.id, each(&it.claims, claim)?),
        Message::Debts(it) => BookRow::Debts(place, Debts(each(&it.debts, debt)?)),
        Message::Reversed(it) => BookRow::Reversed(
            (row.id, place),
            Reversed { size: decode_size(it.size.as_ref())?, barred: it.barred },
        ),
        Message::Enrollment(it) => BookRow::Enrollment(scope, invoice::decode_enrollment(&it)?),
        Message::Customer(it) => {
            let path = it.deleted_path.as_deref().map(decode_path).transpose()?;
            let customer = Customer {
                zone: decode_zone(&it.tz, &it.tz_rule).map_err(|problem| Corrupt::new(WHAT, problem))?,
                next: charge::decode_month(&it.next_month)?,
                carry: charge::decode_signed(&it.carry)?,
                has_members: it.has_members,
                deleted: path.map(|path| (path, it.ancestor_ids.into_iter().map(ScopeId).collect())),
            };
            BookRow::Customer(scope, customer)
        }
        Message::Markup(percent) => BookRow::Markup(row.id, cost::decode_number(&percent)?),
        Message::Meterer(it) => BookRow::Meterer(row.id, it.scope_id.map(ScopeId)),
        Message::Overdraft(terms) => BookRow::Overdraft(row.id, overdraft::decode(&terms)?),
        Message::IssuerScopeId(grant) => {
            let number =
                u32::try_from(row.id).map_err(|_| Corrupt::new(WHAT, "a credit's number is too large"))?;
            BookRow::Issuer((number, place), ScopeId(grant))
        }
        Message::CapCounter(it) => {
            let offset = if it.offset.is_empty() { [0; 32] } else { array(&it.offset, WHAT, "an offset")? };
            let pending = Pending { held: decode_sum(&it.held)?, hourly: decode_sum(&it.hourly)?, offset };
            let (value, window, used) = (it.value.into(), it.first_revision, decode_sum(&it.used)?);
            BookRow::CapCounter(
                (place, row.id, it.slot),
                CapCounter { value, window, used, values: it.values, pending },
            )
        }
        Message::Month(it) => {
            let month = charge::decode_month(&Month(row.resource_id).to_string())?;
            let window = Window { start: it.start_ms, end: it.end_ms };
            let (credits, discounts) =
                (charge::decode_signed(&it.credits)?, charge::decode_signed(&it.discounts)?);
            let sums = OpenMonth::parse(window, credits, discounts, &it.lines);
            BookRow::Month((scope, month), sums.ok_or_else(|| Corrupt::new(WHAT, "a month is malformed"))?)
        }
    })
}
