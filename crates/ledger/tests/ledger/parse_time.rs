//! What scripts say of periods, rates, caps, spends, credits, prices and bookings.

use quorate_ledger::command::Action;
use quorate_ledger::tree::{Cap, CapName, CapSelector, LabelCap, Pacing, PolicyField, Rate, Sharing, Timing};
use quorate_ledger::value::{Anchor, Every, Month, Zone};
use quorate_ledger::*;
use rust_decimal::Decimal;

use super::Result;
use super::arguments::{Arguments, decimal, duration, name_of, off};
use super::parse::{Made, tags};
use super::parse_automation::autoscale;

/// The zones of scripts, with the rules that a node would look up.
const ZONES: [(&str, &str); 3] =
    [("America/New_York", "EST5EDT,M3.2.0,M11.1.0"), ("Asia/Karachi", "PKT-5"), ("Asia/Tokyo", "JST-9")];

fn zone(name: &str) -> Result<Zone> {
    let (_, rule) =
        ZONES.iter().find(|(known, _)| *known == name).ok_or_else(|| format!("no zone {name:?}"))?;
    Ok(Zone::new(name, rule)?)
}

/// Reads "100/1s".
fn rate(text: &str) -> Result<Rate<Decimal>> {
    let (amount, per) = text.split_once('/').ok_or("a rate is like 100/1s")?;
    Ok(Rate { amount: decimal(amount)?, per_ms: duration(per)? })
}

pub fn timing(arguments: &Arguments) -> Result<Timing<Decimal>> {
    let said = |key: &str| arguments.key(key).filter(|value| *value != "none");
    Ok(Timing {
        period: said("period").map(Every::parse).transpose()?,
        anchor: said("anchor").map(Anchor::parse).transpose()?,
        zone: said("tz").map(zone).transpose()?,
        rollover: said("rollover").map(decimal).transpose()?,
        carry_overage: said("carry_overage") == Some("true"),
        rate: said("rate").map(rate).transpose()?,
        rate_burst: said("rate_burst").map(decimal).transpose()?,
        count_denials: said("count_denials") == Some("true"),
        autoscale: said("autoscale").map(|bounds| autoscale(bounds, arguments)).transpose()?.map(Box::new),
    })
}

/// Reads `40/day` or `none/month,model=large`, and adds the cap, if any, to `pacing`.
pub fn cap_change(text: &str, pacing: &mut Pacing<Decimal>) -> Result<PolicyField> {
    let (head, selector) = text.split_once(',').map_or((text, None), |(head, label)| (head, Some(label)));
    let (amount, every) = head.split_once('/').ok_or("a cap is like 20/day")?;
    let (every, selector) = (Every::parse(every)?, selector.map(CapSelector::parse).transpose()?);
    if amount != "none" {
        let cap = Cap { amount: decimal(amount)?, every };
        match selector.clone() {
            Some(selector) => pacing.label_caps.push(LabelCap { cap, selector }),
            None => pacing.caps.push(cap),
        }
    }
    Ok(PolicyField::Cap(CapName::new(every, selector).into()))
}

pub fn pacing(arguments: &Arguments) -> Result<Pacing<Decimal>> {
    let cap = |text: &str| -> Result<_> {
        let (amount, every) = text.split_once('/').ok_or("a cap is like 20/day")?;
        Ok(Cap { amount: decimal(amount)?, every: Every::parse(every)? })
    };
    let said = |key: &str| arguments.key(key).filter(|value| *value != "none");
    let caps = said("caps").unwrap_or("").split_terminator(',');
    let label_cap = |text: &str| {
        let (head, selector) = text.split_once(',').ok_or("a label cap is like 20/day,model=large")?;
        Ok(LabelCap { cap: cap(head)?, selector: CapSelector::parse(selector)? })
    };
    Ok(Pacing {
        auto_approve: said("auto_approve").map(super::parse_increase::auto_approve).transpose()?,
        label_caps: said("label_caps")
            .unwrap_or("")
            .split_terminator(';')
            .map(label_cap)
            .collect::<Result<_>>()?,
        caps: caps.map(cap).collect::<Result<_>>()?,
        rate_refund: arguments.key("rate_refund") == Some("true"),
        sharing: Sharing {
            guarantee: said("guarantee").map(decimal).transpose()?,
            lend: said("lend").map(decimal).transpose()?,
            weight: said("weight").map(decimal).transpose()?,
            notice_ms: said("notice").map(duration).transpose()?,
            max_run_ms: said("max_run").map(duration).transpose()?,
            half_life_ms: said("half_life").map(duration).transpose()?,
            min_run_ms: said("min_run").map(duration).transpose()?,
            shared_priority: arguments.key("shared_priority") == Some("true"),
        },
    })
}

pub fn credit(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["priority", "from_in", "until_in", "amount"])?;
    let credit = command::CreditName::new(arguments.path(0)?, arguments.name(1)?, arguments.word(2)?)?;
    let change = match arguments.key("amount") {
        Some(amount) => Some(command::Amendment::Reduce(decimal(amount)?)),
        None => (name == "extend").then_some(command::Amendment::Extend(arguments.time_in("until_in", now)?)),
    };
    if let Some(change) = change {
        return Ok(command::AmendCredit::new(credit, change).map(Box::new).map(Action::AmendCredit));
    }
    if name == "void" {
        return Ok(Ok(Action::VoidCredit(credit.into())));
    }
    let add = command::AddCredit {
        credit,
        amount: decimal(arguments.word(3)?)?,
        priority: arguments.key("priority").map_or(Ok(command::AddCredit::DEFAULT_PRIORITY), str::parse)?,
        from: arguments.time_in("from_in", now)?,
        until: arguments.time_in("until_in", now)?,
    };
    if name == "discount" {
        return Ok(add.into_discount());
    }
    Ok(add.checked().map(Box::new).map(Action::AddCredit))
}

pub fn spend(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["@", "label.", "job", "consumer", "spent", "used", "charge"])?;
    let lines = arguments.hold_amounts()?;
    let spent_at = arguments.key("spent").map(|text| off(text, now)).transpose()?;
    let used_at = arguments.key("used").map(|text| off(text, now)).transpose()?;
    if let Some(id) = arguments.number("charge")? {
        return Ok(command::Refund::of_charge(command::NamedCharge { id, recorded: None }, lines)
            .map(Action::Refund));
    }
    Ok(tags(arguments).and_then(|tags| match name {
        "consume" => command::Consume::new(lines, tags, arguments.has_word("force")).map(|mut it| {
            (it.used_at, it.is_estimate) = (used_at, arguments.has_word("estimated"));
            Action::Consume(it)
        }),
        _ => command::Refund::new(lines, tags, spent_at).map(Action::Refund),
    }))
}

pub fn invoice(arguments: &Arguments) -> Result<Made<Action>> {
    arguments.check_keys(&["tz", "month", "cursor"])?;
    let (scope, zone) = (arguments.path(1)?, arguments.key("tz").map(zone).transpose()?);
    let (through, cursor) = (
        arguments.key("month").map(Month::parse).transpose()?,
        arguments.key("cursor").unwrap_or("0").parse()?,
    );
    Ok(Ok(match arguments.word(0)? {
        "enable" => Action::EnableInvoices(
            command::EnableInvoices { scope, zone, each_child: arguments.has_word("each_child") }.into(),
        ),
        "disable" => Action::DisableInvoices(scope),
        _ => Action::CloseInvoices(command::CloseInvoices { scope: Some(scope), through, cursor }.into()),
    }))
}

pub fn price(arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["scope", "into", "at", "label."])?;
    let labels = Labels::new("labels", arguments.labels())?;
    let (amount, is_requirement) = match arguments.word(1)? {
        "inherit" => (None, false),
        "optional" => (None, true),
        "required" => (Some(Decimal::ZERO), true),
        amount => (Some(decimal(amount)?), false),
    };
    let price = command::SetPrice::new(
        arguments.name(0)?,
        arguments.key("scope").map(Path::parse).transpose()?,
        arguments.key("into").map(name_of).transpose()?,
        amount,
        arguments.has_word("per_hour"),
        arguments.key("at").map(|text| off(text, now)).transpose()?,
    );
    Ok(price.map(|mut price| {
        price.per_million = arguments.has_word("per_million");
        price.entry = (is_requirement || !labels.is_empty()).then_some(labels);
        Action::SetPrice(price.into())
    }))
}

pub fn markup(arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["scope", "at"])?;
    let markup = command::SetPrice::markup(
        arguments.key("scope").map(Path::parse).transpose()?,
        Some(arguments.word(0)?).filter(|word| *word != "inherit").map(decimal).transpose()?,
        arguments.key("at").map(|text| off(text, now)).transpose()?,
    );
    Ok(markup.map(Box::new).map(Action::SetPrice))
}

pub fn booking(arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    arguments.check_keys(&["@", "start_in", "end_in", "purpose", "lapse_after", "repeat", "count", "tz"])?;
    let repeat = match arguments.key("repeat") {
        None => None,
        Some(every @ ("daily" | "weekly")) => Some(command::Repeat {
            weekly: every == "weekly",
            count: arguments.required("count")?.parse()?,
            zone: arguments.key("tz").map(zone).transpose()?,
        }),
        Some(other) => return Err(format!("nothing repeats {other:?}").into()),
    };
    let booking = command::CreateBooking::new(
        arguments.hold_amounts()?,
        arguments.time_in("start_in", now)?,
        arguments.time_in("end_in", now)?.ok_or("end_in= is missing")?,
        arguments.key("purpose").unwrap_or(""),
        arguments.duration("lapse_after")?,
        repeat,
    );
    Ok(booking.map(Box::new).map(Action::CreateBooking))
}
