//! Credits as commands, events, rows and views.

use quorate_ledger::command::{Action, AddCredit, AmendCredit, Amendment, CreditName};
use quorate_ledger::event::{CreditChange, CreditEvent};
use quorate_ledger::money::{Credit, CreditKind, CreditTerms, Ending, Phase};
use quorate_ledger::state::Row;
use quorate_ledger::tree::CreditMeter;
use quorate_ledger::{Body, Malformed, ResourceId, ScopeId, State};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;
use quorate_proto::v1::event::Body as Message;

use crate::command::{name, path, time};
use crate::event::{Decimals, decode_amount};
use crate::rows::units;
use crate::{Corrupt, number, required};

const WHAT: &str = "a credit";

fn credit_name(scope: &str, resource: &str, credit: &str) -> Result<CreditName, Malformed> {
    CreditName::new(path("scope", scope)?, name("resource", resource)?, credit)
}

pub(crate) fn decode_add(message: &v1::AddCreditRequest) -> Result<Action, Malformed> {
    let command = AddCredit {
        credit: credit_name(&message.scope, &message.resource, &message.name)?,
        amount: number::parse("amount", &message.amount)?,
        priority: message.priority.unwrap_or(AddCredit::DEFAULT_PRIORITY),
        from: time(message.from_ms),
        until: time(message.until_ms),
    };
    if message.discount {
        command.into_discount()
    } else {
        command.checked().map(Box::new).map(Action::AddCredit)
    }
}

pub(crate) fn encode_add(command: &AddCredit) -> v1::AddCreditRequest {
    let v1::VoidCreditRequest { scope, resource, name, .. } = encode_void(&command.credit);
    v1::AddCreditRequest {
        scope,
        resource,
        name,
        amount: number::write(command.amount),
        priority: Some(command.priority),
        from_ms: command.from.unwrap_or_default(),
        until_ms: command.until.unwrap_or_default(),
        ..Default::default()
    }
}

pub(crate) fn decode_void(message: &v1::VoidCreditRequest) -> Result<Action, Malformed> {
    credit_name(&message.scope, &message.resource, &message.name).map(Box::new).map(Action::VoidCredit)
}

pub(crate) fn encode_void(CreditName { scope, resource, name }: &CreditName) -> v1::VoidCreditRequest {
    v1::VoidCreditRequest {
        scope: scope.to_string(),
        resource: resource.to_string(),
        name: name.to_string(),
        ..Default::default()
    }
}

pub(crate) fn decode_amend(message: &v1::AmendCreditRequest) -> Result<Action, Malformed> {
    let change = match (message.until_ms, message.never_expires, message.void_amount.as_str()) {
        (1.., false, "") | (0, true, "") => Amendment::Extend(time(message.until_ms)),
        (0, false, amount) if !amount.is_empty() => Amendment::Reduce(number::parse("void_amount", amount)?),
        _ => {
            return Err(Malformed::new(
                "until_ms",
                "or never_expires or void_amount is needed, and only one of them",
            ));
        }
    };
    let credit = credit_name(&message.scope, &message.resource, &message.name)?;
    AmendCredit::new(credit, change).map(Box::new).map(Action::AmendCredit)
}

pub(crate) fn encode_amend(command: &AmendCredit) -> v1::AmendCreditRequest {
    let v1::VoidCreditRequest { scope, resource, name, .. } = encode_void(&command.credit);
    let mut message = v1::AmendCreditRequest { scope, resource, name, ..Default::default() };
    match command.change {
        Amendment::Extend(Some(until)) => message.until_ms = until,
        Amendment::Extend(None) => message.never_expires = true,
        Amendment::Reduce(amount) => message.void_amount = number::write(amount),
    }
    message
}

/// The rows of older cluster versions must keep their bytes, so a newer figure is empty for 0.
fn encode_newer(units: i128) -> String {
    if units == 0 { String::new() } else { units.to_string() }
}

fn decode_newer(text: &str) -> Result<i128, Corrupt> {
    if text.is_empty() { Ok(0) } else { units(text) }
}

fn encode_terms(scope: ScopeId, resource: ResourceId, terms: &CreditTerms) -> v1::CreditTerms {
    v1::CreditTerms {
        scope_id: scope.0,
        resource_id: resource.0,
        name: terms.name.to_string(),
        amount: terms.amount.to_string(),
        priority: terms.priority,
        from_ms: terms.from,
        until_ms: terms.until.unwrap_or_default(),
        voided: String::new(),
        kind: terms.kind as i32,
    }
}

fn decode_terms(
    message: v1::CreditTerms,
    decimals: Decimals<'_>,
) -> Result<(ScopeId, ResourceId, CreditTerms), Corrupt> {
    let resource = ResourceId(message.resource_id);
    let terms = CreditTerms {
        name: message.name.into(),
        amount: decode_amount(WHAT, &message.amount, resource, decimals)?,
        priority: message.priority,
        from: message.from_ms,
        until: time(message.until_ms),
        kind: *usize::try_from(message.kind)
            .ok()
            .and_then(|at| CreditKind::ALL.get(at))
            .ok_or_else(|| Corrupt::new(WHAT, "its kind is unknown"))?,
    };
    Ok((ScopeId(message.scope_id), resource, terms))
}

pub(crate) fn encode_event(event: &CreditEvent) -> Message {
    let terms = encode_terms(event.scope, event.resource, &event.terms);
    match event.change {
        CreditChange::Added => Message::CreditAdded(terms),
        CreditChange::Started => Message::CreditActivated(terms),
        CreditChange::Expired => Message::CreditLapsed(terms),
        CreditChange::Voided => Message::CreditVoided(terms),
        CreditChange::Extended => Message::CreditProlonged(terms),
        CreditChange::Reduced(amount) => {
            Message::CreditReduced(v1::CreditTerms { voided: amount.to_string(), ..terms })
        }
    }
}

pub(crate) fn decode_event(
    change: CreditChange,
    message: v1::CreditTerms,
    decimals: Decimals<'_>,
) -> Result<Body, Corrupt> {
    let (scope, resource, terms) = decode_terms(message, decimals)?;
    Ok(Body::Credit(Box::new(CreditEvent { scope, resource, terms, change })))
}

fn state_of(credit: &Credit) -> v1::CreditState {
    match credit.phase {
        Phase::Pending => v1::CreditState::Pending,
        Phase::Active => v1::CreditState::Active,
        Phase::Ended(Ending { is_voided: true, .. }) => v1::CreditState::Voided,
        Phase::Ended(_) => v1::CreditState::Expired,
    }
}

pub(crate) fn encode_row(
    scope: ScopeId,
    resource: ResourceId,
    number: u32,
    credit: &Credit,
) -> storage::CreditRow {
    let (next_hold_id, held) =
        if let Phase::Ended(end) = credit.phase { (end.next_hold, end.held) } else { (0, 0) };
    storage::CreditRow {
        number,
        terms: Some(encode_terms(scope, resource, &credit.terms)),
        state: state_of(credit).into(),
        spent: credit.spent.to_string(),
        forfeited: credit.forfeited.to_string(),
        reduced: encode_newer(credit.reduced),
        refundable: credit.refundable.to_string(),
        period_start_ms: credit.period,
        next_hold_id,
        held: held.to_string(),
    }
}

pub(crate) fn decode_row(row: storage::CreditRow, decimals: Decimals<'_>) -> Result<Row, Corrupt> {
    let phase = match row.state() {
        v1::CreditState::Unspecified => return Err(Corrupt::new(WHAT, "it has no state")),
        v1::CreditState::Pending => Phase::Pending,
        v1::CreditState::Active => Phase::Active,
        ended => Phase::Ended(Ending {
            is_voided: ended == v1::CreditState::Voided,
            next_hold: row.next_hold_id,
            held: units(&row.held)?,
        }),
    };
    let (scope, resource, terms) = decode_terms(required(row.terms, WHAT, "terms")?, decimals)?;
    let credit = Credit {
        terms,
        phase,
        spent: units(&row.spent)?,
        forfeited: units(&row.forfeited)?,
        reduced: decode_newer(&row.reduced)?,
        refundable: units(&row.refundable)?,
        period: row.period_start_ms,
    };
    if credit.unspent() < 0 || credit.refundable > credit.spent {
        return Err(Corrupt::new(WHAT, "its figures do not add up"));
    }
    Ok(Row::Credit(scope, resource, row.number, Box::new(credit)))
}

pub(crate) fn encode_meter(meter: &CreditMeter) -> storage::CreditMeterRow {
    let [balance, paid, excess, debt, arrears] =
        [meter.balance, meter.paid, meter.excess, meter.debt, meter.arrears].map(|units| units.to_string());
    storage::CreditMeterRow {
        funded: meter.is_funded,
        balance,
        paid,
        excess,
        debt,
        arrears,
        paid_before: encode_newer(meter.paid_before),
    }
}

pub(crate) fn decode_meter(row: &storage::CreditMeterRow) -> Result<CreditMeter, Corrupt> {
    Ok(CreditMeter {
        is_funded: row.funded,
        balance: units(&row.balance)?,
        paid: units(&row.paid)?,
        excess: units(&row.excess)?,
        debt: units(&row.debt)?,
        paid_before: decode_newer(&row.paid_before)?,
        arrears: units(&row.arrears)?,
    })
}

/// A credit of which holds pin so many units: see [`State::pins`].
pub fn view(
    state: &State,
    (scope, resource): (ScopeId, ResourceId),
    credit: &Credit,
    pinned: i128,
) -> v1::Credit {
    let (terms, stage) = (&credit.terms, state_of(credit));
    let amount = |units| terms.amount.total(units).to_string();
    let lapsed = if stage == v1::CreditState::Expired { credit.forfeited - credit.reduced } else { 0 };
    v1::Credit {
        scope: state.scope(scope).path.to_string(),
        resource: state.resource(resource).name.to_string(),
        name: terms.name.to_string(),
        state: stage.into(),
        priority: terms.priority,
        from_ms: terms.from,
        until_ms: terms.until.unwrap_or_default(),
        issued: terms.amount.to_string(),
        spent: amount(credit.spent),
        pinned: amount(pinned),
        left: amount(credit.unspent() - pinned),
        lapsed: amount(lapsed),
        voided: amount(credit.forfeited - lapsed),
        kind: terms.kind as i32,
    }
}
