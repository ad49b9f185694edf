//! Commands that spend, price and book.

use quorate_ledger::Malformed;
use quorate_ledger::command::{
    Action, Consume, CountDenials, CreateBooking, NamedCharge, Refund, Repeat, ResetQuota, SetPrice,
};
use quorate_ledger::hold::Tags;
use quorate_ledger::money::COST;
use quorate_ledger::outcome::QuotaName;
use quorate_proto::v1;

use super::hold::{encode_cost, encode_lines, lines, with_cost};
use super::{encode_labels, labels, name, path, time};
use crate::hold::encode_tags;
use crate::{charge, number, timing};

const INHERIT: &str = "inherit";
const REQUIRED: &str = "required";
const OPTIONAL: &str = "optional";

pub(super) fn consume(message: v1::ConsumeRequest) -> Result<Action, Malformed> {
    let tags = Tags::new(&message.job, &message.consumer, labels("labels", message.labels)?)?;
    let mut command = Consume::new(lines(&message.lines)?, tags, message.force)?;
    (command.used_at, command.is_estimate) = (time(message.used_at_ms), message.estimated);
    command.optional = super::hold::optional_of(&message.optional_resources, &command.lines)?;
    with_cost(Action::Consume(command), &message.cost)
}

pub(super) fn encode_consume(command: &Consume) -> v1::ConsumeRequest {
    let (job, consumer, labels) = encode_tags(command.tags.as_deref());
    v1::ConsumeRequest {
        lines: encode_lines(&command.lines),
        job,
        consumer,
        labels,
        force: command.force,
        used_at_ms: command.used_at.unwrap_or_default(),
        estimated: command.is_estimate,
        cost: encode_cost(command.cost.as_deref()),
        optional_resources: crate::overdraft::encode_optional(&command.optional),
        ..Default::default()
    }
}

pub(super) fn refund(message: v1::RefundRequest) -> Result<Action, Malformed> {
    let tags = Tags::new(&message.job, &message.consumer, labels("labels", message.labels)?)?;
    if message.charge_id == 0 {
        return Refund::new(lines(&message.lines)?, tags, time(message.spent_at_ms)).map(Action::Refund);
    }
    if tags != Tags::default() || message.spent_at_ms > 0 {
        return Err(Malformed::new(
            "charge_id",
            "names a charge, which has its own labels, job, consumer and time",
        ));
    }
    let recorded = message
        .charge
        .as_deref()
        .map(charge::decode)
        .transpose()
        .map_err(|it| Malformed::new("charge", format!("is not valid: {it}")))?;
    Refund::of_charge(NamedCharge { id: message.charge_id, recorded }, lines(&message.lines)?)
        .map(Action::Refund)
}

pub(super) fn encode_refund(command: &Refund) -> v1::RefundRequest {
    let (job, consumer, labels) = encode_tags(command.tags.as_deref());
    v1::RefundRequest {
        lines: encode_lines(&command.lines),
        job,
        consumer,
        labels,
        spent_at_ms: command.spent_at.unwrap_or_default(),
        charge_id: command.charge.as_ref().map_or(0, |named| named.id),
        charge: command
            .charge
            .as_ref()
            .and_then(|named| Some(charge::encode(named.recorded.as_ref()?).into())),
        ..Default::default()
    }
}

pub(super) fn reset_quota(message: &v1::ResetQuotaRequest) -> Result<Action, Malformed> {
    Ok(Action::ResetQuota(ResetQuota {
        scope: path("scope", &message.scope)?,
        resource: name("resource", &message.resource)?,
        if_version: message.if_version,
    }))
}

pub(super) fn encode_reset_quota(command: &ResetQuota) -> v1::ResetQuotaRequest {
    v1::ResetQuotaRequest {
        scope: command.scope.to_string(),
        resource: command.resource.to_string(),
        if_version: command.if_version,
        ..Default::default()
    }
}

pub(super) fn set_price(message: &v1::SetPriceRequest) -> Result<Action, Malformed> {
    price(message).map(Box::new).map(Action::SetPrice)
}

fn markup(message: &v1::SetPriceRequest) -> Result<SetPrice, Malformed> {
    if message.resource != COST
        || !["", COST].contains(&&*message.into)
        || message.per_hour
        || message.per_million
        || !message.labels.is_empty()
    {
        return Err(Malformed::new(
            "amount",
            format!("is a markup, which is of {COST} and has no labels or unit"),
        ));
    }
    let percent =
        message.amount.strip_suffix('%').map(|it| number::parse("amount", it.trim_end())).transpose()?;
    let scope = (!message.scope.is_empty()).then(|| path("scope", &message.scope)).transpose()?;
    SetPrice::markup(scope, percent, time(message.effective_at_ms))
}

pub(crate) fn price(message: &v1::SetPriceRequest) -> Result<SetPrice, Malformed> {
    if message.amount.ends_with('%')
        || message.resource == COST && message.amount.eq_ignore_ascii_case(INHERIT)
    {
        return markup(message);
    }
    let (amount, is_requirement) = match message.amount.to_ascii_lowercase().as_str() {
        INHERIT => (None, false),
        OPTIONAL => (None, true),
        REQUIRED => (Some(rust_decimal::Decimal::ZERO), true),
        _ => (Some(number::parse("amount", &message.amount)?), false),
    };
    let labels = labels("labels", message.labels.clone())?;
    if is_requirement && (message.per_million || !labels.is_empty()) {
        return Err(Malformed::new("amount", "is not a price, so it takes no labels and no unit"));
    }
    let mut command = SetPrice::new(
        name("resource", &message.resource)?,
        (!message.scope.is_empty()).then(|| path("scope", &message.scope)).transpose()?,
        (!message.into.is_empty()).then(|| name("into", &message.into)).transpose()?,
        amount,
        message.per_hour,
        time(message.effective_at_ms),
    )?;
    command.per_million = message.per_million;
    command.entry = (is_requirement || !labels.is_empty()).then_some(labels);
    Ok(command)
}

pub(crate) fn encode_set_price(command: &SetPrice) -> v1::SetPriceRequest {
    v1::SetPriceRequest {
        resource: command.resource.to_string(),
        scope: command.scope.as_ref().map(ToString::to_string).unwrap_or_default(),
        into: command.into.to_string(),
        amount: match (&command.entry, command.amount) {
            (_, percent) if command.is_markup() => percent.map_or(INHERIT.into(), |it| format!("{it}%")),
            (Some(labels), amount) if labels.is_empty() => amount.map_or(OPTIONAL, |_| REQUIRED).to_owned(),
            (_, amount) => amount.map_or_else(|| INHERIT.to_owned(), number::write),
        },
        per_million: command.per_million,
        labels: command.entry.as_ref().map(encode_labels).unwrap_or_default(),
        per_hour: command.per_hour,
        effective_at_ms: command.effective_at.unwrap_or_default(),
        ..Default::default()
    }
}

pub(super) fn create_booking(message: &v1::CreateBookingRequest) -> Result<Action, Malformed> {
    let zone = timing::decode_zone(&message.tz, &message.tz_rule)
        .map_err(|problem| Malformed::new("tz", problem))?;
    let repeat = match v1::Recurrence::try_from(message.repeat) {
        Ok(v1::Recurrence::Unspecified) if message.count > 0 || zone.is_some() => {
            return Err(Malformed::new("repeat", "is missing; count and tz are for a booking that repeats"));
        }
        Ok(v1::Recurrence::Unspecified) => None,
        Ok(every) => Some(Repeat { weekly: every == v1::Recurrence::Weekly, count: message.count, zone }),
        Err(_) => return Err(Malformed::new("repeat", "has an unknown value")),
    };
    let command = CreateBooking::new(
        lines(&message.lines)?,
        time(message.start_ms),
        message.end_ms,
        &message.purpose,
        time(message.lapse_after_ms),
        repeat,
    );
    command.map(Box::new).map(Action::CreateBooking)
}

pub(super) fn encode_create_booking(command: &CreateBooking) -> v1::CreateBookingRequest {
    let repeat = command.repeat.as_ref();
    let (tz, tz_rule) = timing::encode_zone(repeat.and_then(|repeat| repeat.zone.as_ref()));
    let every = |repeat: &Repeat| if repeat.weekly { v1::Recurrence::Weekly } else { v1::Recurrence::Daily };
    v1::CreateBookingRequest {
        lines: encode_lines(&command.lines),
        start_ms: command.start.unwrap_or_default(),
        end_ms: command.end,
        purpose: command.purpose.to_string(),
        lapse_after_ms: command.lapse_after_ms.unwrap_or_default(),
        repeat: repeat.map(every).unwrap_or_default().into(),
        count: repeat.map_or(0, |repeat| repeat.count),
        tz,
        tz_rule,
        ..Default::default()
    }
}

pub(super) fn count_denials(message: &v1::CountDenialsRequest) -> Result<Action, Malformed> {
    CountDenials::new(decode_counts(&message.counts)?).map(Action::CountDenials)
}

pub(crate) fn decode_counts(counts: &[v1::CountedDenials]) -> Result<Vec<(QuotaName, u64)>, Malformed> {
    let count = |counted: &v1::CountedDenials| {
        Ok((
            QuotaName {
                scope: path("scope", &counted.scope)?,
                resource: name("resource", &counted.resource)?,
            },
            counted.count,
        ))
    };
    counts.iter().map(count).collect()
}

pub(crate) fn encode_counts(counts: &[(QuotaName, u64)]) -> Vec<v1::CountedDenials> {
    let counted = |(quota, count): &(QuotaName, u64)| v1::CountedDenials {
        scope: quota.scope.to_string(),
        resource: quota.resource.to_string(),
        count: *count,
    };
    counts.iter().map(counted).collect()
}
