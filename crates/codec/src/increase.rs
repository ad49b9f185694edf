//! Requests for more quota as commands, events, rows and views.

use quorate_ledger::command::{Action, ApproveIncrease, AskIncrease, DenyIncrease, RaiseEnd};
use quorate_ledger::event::IncreaseEvent;
use quorate_ledger::state::PlacedIncrease;
use quorate_ledger::tree::{CapSelector, Increase, IncreaseState, IncreaseTarget, Increases, Raise};
use quorate_ledger::value::Every;
use quorate_ledger::{Body, LogTime, Malformed, Quota, ResourceId, ScopeId, State};
use quorate_proto::storage::v1 as storage;
use quorate_proto::v1;

use crate::command::{name, path, time};
use crate::event::{Decimals, decode_amount, decode_total};
use crate::{Corrupt, number, required};

const WHAT: &str = "an increase";

fn given(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn decode_target(window: &str, selector: &str, is_guarantee: bool) -> Result<IncreaseTarget, Malformed> {
    match (given(window), given(selector), is_guarantee) {
        (None, None, false) => Ok(IncreaseTarget::Limit),
        (None, None, true) => Ok(IncreaseTarget::Guarantee),
        (Some(window), selector, false) => Ok(IncreaseTarget::Cap(
            Every::parse(window).map_err(|problem| Malformed::new("window", problem))?,
            selector
                .map(CapSelector::parse)
                .transpose()
                .map_err(|problem| Malformed::new("selector", problem))?,
        )),
        (None, Some(_), false) => Err(Malformed::new("selector", "needs the window of its cap")),
        (.., true) => Err(Malformed::new("guarantee", "has no window or selector; those name a cap")),
    }
}

/// The window, the selector, and whether it is the guarantee.
pub fn encode_target(target: &IncreaseTarget) -> (String, String, bool) {
    match target {
        IncreaseTarget::Cap(every, selector) => {
            (every.to_string(), selector.as_ref().map(ToString::to_string).unwrap_or_default(), false)
        }
        other => (String::new(), String::new(), *other == IncreaseTarget::Guarantee),
    }
}

pub(crate) fn decode_ask(message: &v1::AskIncreaseRequest) -> Result<Action, Malformed> {
    let until = match (time(message.until_ms), message.lasting, message.until_period_end) {
        (time, false, false) => time.map(RaiseEnd::At),
        (None, true, false) => Some(RaiseEnd::Never),
        (None, false, true) => Some(RaiseEnd::Period),
        _ => {
            return Err(Malformed::new(
                "until_ms",
                "or lasting or until_period_end may be given, but only one",
            ));
        }
    };
    let command = AskIncrease {
        scope: path("scope", &message.scope)?,
        resource: name("resource", &message.resource)?,
        target: decode_target(&message.window, &message.selector, message.guarantee)?,
        amount: number::parse("amount", &message.amount)?,
        until,
        reason: message.reason.as_str().into(),
    };
    command.checked().map(Box::new).map(Action::AskIncrease)
}

pub(crate) fn encode_ask(command: &AskIncrease) -> v1::AskIncreaseRequest {
    let (window, selector, guarantee) = encode_target(&command.target);
    v1::AskIncreaseRequest {
        window,
        selector,
        guarantee,
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        amount: number::write(command.amount),
        reason: command.reason.to_string(),
        until_ms: if let Some(RaiseEnd::At(time)) = command.until { time } else { 0 },
        lasting: command.until == Some(RaiseEnd::Never),
        until_period_end: command.until == Some(RaiseEnd::Period),
        ..Default::default()
    }
}

pub(crate) fn decode_approve(message: &v1::ApproveIncreaseRequest) -> Result<Action, Malformed> {
    let command = ApproveIncrease {
        id: message.increase_id,
        amount: given(&message.amount).map(|text| number::parse("amount", text)).transpose()?,
        resource: given(&message.resource).map(|text| name("resource", text)).transpose()?,
        until: time(message.until_ms),
        reason: message.reason.as_str().into(),
    };
    command.checked().map(Box::new).map(Action::ApproveIncrease)
}

pub(crate) fn encode_approve(command: &ApproveIncrease) -> v1::ApproveIncreaseRequest {
    v1::ApproveIncreaseRequest {
        increase_id: command.id,
        amount: command.amount.map(number::write).unwrap_or_default(),
        resource: command.resource.as_ref().map(ToString::to_string).unwrap_or_default(),
        until_ms: command.until.unwrap_or_default(),
        reason: command.reason.to_string(),
        ..Default::default()
    }
}

pub(crate) fn decode_deny(message: &v1::DenyIncreaseRequest) -> Result<Action, Malformed> {
    DenyIncrease::new(message.increase_id, &message.reason).map(Action::DenyIncrease)
}

pub(crate) fn encode_deny(command: &DenyIncrease) -> v1::DenyIncreaseRequest {
    v1::DenyIncreaseRequest {
        increase_id: command.id,
        reason: command.reason.to_string(),
        ..Default::default()
    }
}

pub fn encode_state(state: IncreaseState) -> i32 {
    state as i32 + 1
}

pub(crate) fn decode_state(number: i32) -> Result<IncreaseState, Corrupt> {
    required(IncreaseState::ALL.into_iter().find(|state| encode_state(*state) == number), WHAT, "state")
}

pub fn encode_raise(increase: &Increase) -> Option<v1::Raise> {
    let Raise { amount, until } = increase.approved?;
    Some(v1::Raise { increase_id: increase.id, amount: amount.to_string(), until_ms: until })
}

fn encode(increase: &Increase) -> v1::Increase {
    let (window, selector, guarantee) = encode_target(&increase.target);
    v1::Increase {
        window,
        selector,
        guarantee,
        soft: increase.is_soft,
        increase_id: increase.id,
        state: encode_state(increase.state),
        amount: increase.asked.amount.to_string(),
        until_ms: increase.asked.until,
        reason: increase.reason.to_string(),
        asked_by: increase.asked_by.to_string(),
        asked_at_ms: increase.asked_at,
        approved: encode_raise(increase),
        decided_by: increase.decided_by.to_string(),
        changed_at_ms: increase.changed_at,
        outcome: increase.outcome.to_string(),
        ..Default::default()
    }
}

fn decode(message: v1::Increase, resource: ResourceId, decimals: Decimals<'_>) -> Result<Increase, Corrupt> {
    let raise = |amount: &str, until| {
        decode_amount(WHAT, amount, resource, decimals).map(|amount| Raise { amount, until })
    };
    Ok(Increase {
        id: message.increase_id,
        state: decode_state(message.state)?,
        target: decode_target(&message.window, &message.selector, message.guarantee)
            .map_err(Corrupt::from_malformed(WHAT))?,
        is_soft: message.soft,
        asked: raise(&message.amount, message.until_ms)?,
        reason: message.reason.into(),
        asked_by: message.asked_by.into(),
        asked_at: message.asked_at_ms,
        approved: message.approved.map(|it| raise(&it.amount, it.until_ms)).transpose()?,
        decided_by: message.decided_by.into(),
        changed_at: message.changed_at_ms,
        outcome: message.outcome.into(),
    })
}

pub fn view(state: &State, placed: PlacedIncrease<'_>, now: LogTime) -> v1::Increase {
    let [current_limit, current_use] =
        state.increase_figures(placed, now).map(|it| it.map(|it| it.to_string()).unwrap_or_default());
    v1::Increase {
        current_limit,
        current_use,
        scope: placed.scope.path.to_string(),
        resource: state.resource(placed.resource).name.to_string(),
        ..encode(placed.increase)
    }
}

pub(crate) fn encode_event(event: &IncreaseEvent) -> v1::IncreaseChanged {
    v1::IncreaseChanged {
        scope_id: event.scope.0,
        resource_id: event.resource.0,
        increase: Some(Box::new(encode(&event.increase))),
        version: event.version,
        drain: event.drain.map(|amount| amount.to_string()).unwrap_or_default(),
    }
}

pub(crate) fn decode_event(message: v1::IncreaseChanged, decimals: Decimals<'_>) -> Result<Body, Corrupt> {
    let resource = ResourceId(message.resource_id);
    Ok(Body::Increase(Box::new(IncreaseEvent {
        scope: ScopeId(message.scope_id),
        resource,
        increase: decode(*required(message.increase, WHAT, "increase")?, resource, decimals)?,
        version: message.version,
        drain: given(&message.drain).map(|text| decode_total(WHAT, text, resource, decimals)).transpose()?,
    })))
}

pub(crate) fn encode_row(quota: &Quota) -> Option<storage::IncreasesRow> {
    let &Increases { day, asks, covered, .. } = quota.increases()?;
    let covered =
        covered.map(|it| v1::Raise { increase_id: 0, amount: it.amount.to_string(), until_ms: it.until });
    Some(storage::IncreasesRow { requests: quota.kept_increases().map(encode).collect(), day, asks, covered })
}

pub(crate) fn decode_row(
    row: storage::IncreasesRow,
    resource: ResourceId,
    decimals: Decimals<'_>,
) -> Result<Increases, Corrupt> {
    let requests: Result<Vec<_>, _> =
        row.requests.into_iter().map(|it| decode(it, resource, decimals)).collect();
    let covered = row.covered.map(|it| {
        decode_amount(WHAT, &it.amount, resource, decimals).map(|amount| Raise { amount, until: it.until_ms })
    });
    Ok(Increases::restore(requests?, row.day, row.asks, covered.transpose()?))
}
