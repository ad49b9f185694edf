//! Rules, and the autoscale policy.

use quorate_ledger::automation::{AssignmentRule, Named, Pattern, Selector, Source};
use quorate_ledger::tree::{Autoscale, Step};
use quorate_ledger::{Malformed, Name};
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::{choice, named, number_of, required};
use crate::command::{name, tree};
use crate::number;

const SOURCES: [Source; 4] = [Source::Rule, Source::Clamped, Source::Blocked, Source::Manual];

pub(crate) fn decode_rule(message: &v1::AssignmentRule) -> Result<(Named, AssignmentRule), Malformed> {
    Ok((named(&message.scope, &message.name)?, decode_definition(message)?))
}

pub(super) fn decode_definition(message: &v1::AssignmentRule) -> Result<AssignmentRule, Malformed> {
    let rule = AssignmentRule {
        template: name("template", &message.template)?,
        kind: tree::kind("kind", &message.kind)?,
        pattern: Pattern::parse(&message.pattern).map_err(|problem| Malformed::new("pattern", problem))?,
        selector: Selector::parse(&message.selector)
            .map_err(|problem| Malformed::new("selector", problem))?,
        priority: message.priority,
        auto_create: message.auto_create,
    };
    let is_deeper = message.pattern.split('/').filter(|segment| *segment != "**").count() > 1
        && !rule.creates_grandchildren();
    if rule.auto_create > 0 && (is_deeper || rule.selector.unmet(&Default::default()).is_some()) {
        return Err(Malformed::new(
            "auto_create",
            "makes children without labels, or grandchildren under a path like */*, which this rule would not match",
        ));
    }
    Ok(rule)
}

pub fn encode_rule(named: &Named, rule: &AssignmentRule) -> v1::AssignmentRule {
    v1::AssignmentRule { scope: named.scope.to_string(), ..encode_definition(&named.name, rule) }
}

pub(super) fn encode_definition(name: &Name, rule: &AssignmentRule) -> v1::AssignmentRule {
    v1::AssignmentRule {
        scope: String::new(),
        name: name.to_string(),
        template: rule.template.to_string(),
        kind: tree::encode_kind(rule.kind.as_ref()),
        pattern: rule.pattern.as_str().into(),
        selector: rule.selector.as_str().into(),
        priority: rule.priority,
        auto_create: rule.auto_create,
    }
}

pub(super) fn decode_source(number: i32) -> Result<Source, Malformed> {
    required("source", choice("source", &SOURCES, number)?)
}

pub fn encode_source(source: Source) -> i32 {
    number_of(&SOURCES, &source)
}

fn or<T: Default + PartialEq>(said: T, default: T) -> T {
    if said == T::default() { default } else { said }
}

pub(crate) fn decode_autoscale(
    policy: &str,
    message: &v1::Autoscale,
) -> Result<Box<Autoscale<Decimal>>, Malformed> {
    let field = format!("{policy}.autoscale");
    let decimal = |name: &str, text: &str| number::parse_of(|| format!("{field}.{name}"), text);
    let default = Autoscale::between(decimal("min", &message.min)?, decimal("max", &message.max)?);
    let step = match message.step.strip_suffix('%').map(|percent| percent.trim().parse()) {
        Some(Ok(percent)) => Step::Percent(percent),
        Some(Err(_)) => {
            return Err(Malformed::new(format!("{field}.step"), "is not a whole percentage like 25%"));
        }
        None if message.step.is_empty() => default.step,
        None => Step::Amount(decimal("step", &message.step)?),
    };
    let autoscale = Autoscale {
        up_percent: or(message.up_percent, default.up_percent),
        down_percent: or(message.down_percent, default.down_percent),
        for_ms: or(message.for_ms, default.for_ms),
        step,
        cooldown_ms: or(message.cooldown_ms, default.cooldown_ms),
        shadow: message.shadow,
        ..default
    };
    autoscale.check(&field)?;
    Ok(Box::new(autoscale))
}

pub(crate) fn encode_autoscale(autoscale: &Autoscale<Decimal>) -> v1::Autoscale {
    let Autoscale { min, max, up_percent, down_percent, for_ms, step, cooldown_ms, shadow } = *autoscale;
    let step = match step {
        Step::Amount(amount) => number::write(amount),
        Step::Percent(percent) => format!("{percent}%"),
    };
    v1::Autoscale {
        min: number::write(min),
        max: number::write(max),
        up_percent,
        down_percent,
        for_ms,
        step,
        cooldown_ms,
        shadow,
    }
}
