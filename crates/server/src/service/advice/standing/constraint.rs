//! Limits, caps and rates as a caller may see them.

use quorate_codec::number;
use quorate_codec::rejection::encode_rule;
use quorate_describe::span_text;
use quorate_ledger::money::COST;
use quorate_ledger::outcome::{Blocking, QuotaName};
use quorate_ledger::query::Probe;
use quorate_ledger::tree::Rule;
use quorate_ledger::{Amount, ResourceId, Scope};
use quorate_proto::v1::{self, ConstraintKind as Kind};

use super::advice::obstacle_text;
use crate::service::call::sight::Sight;

/// The enforced constraints of a visible quota, each with its room in units.
pub(super) fn all_at(probe: Probe<'_>, level: &Scope, resource: ResourceId) -> Vec<(v1::Constraint, i128)> {
    let (Probe { state, now, .. }, mut all) = (probe, Vec::new());
    let Some((account, quota)) =
        level.account(resource).zip(level.quota(resource).filter(|it| it.is_enforced()))
    else {
        return all;
    };
    let name = &state.resource(resource).name;
    let mut add = |(kind, rule): (Kind, Rule), (limit, room): (Amount, i128), text: String, timing| {
        let constraint = v1::Constraint {
            kind: kind.into(),
            scope: level.path.to_string(),
            resource: name.to_string(),
            rule: encode_rule(rule).into(),
            limit: Some(limit.to_string()),
            used: Some(limit.total(limit.units() - room).to_string()),
            remaining: Some(limit.total(room).to_string()),
            description: format!("the {text} at {}", level.path),
            ..timing
        };
        all.push((constraint, room));
    };
    let timing = |window: String, resets_at_ms| v1::Constraint { window, resets_at_ms, ..Default::default() };

    if let Some(ceiling) = quota.ceiling_in(state, now) {
        let standing = state.standing(level.id, account, now);
        let room = ceiling.amount.units() - standing.taken().units();
        // The ceiling of a prepaid account sums all its top-ups, so both figures count from the last.
        let limit = ceiling.amount.total(standing.since_top_up().0.units() + room);
        let period = quota.policy.timing().period.zip(standing.period);
        let per = period.map(|(every, _)| format!(" per {every}")).unwrap_or_default();
        let is_prepaid = name.as_str() == COST && quota.effective().is_some_and(Amount::is_zero);
        let (kind, text) = if (is_prepaid || quota.credits_at(now).is_some_and(|meter| meter.is_funded))
            && ceiling.rule != Rule::SoftLimit
        {
            (Kind::Balance, format!("balance of {name}"))
        } else {
            let soft = if ceiling.rule == Rule::SoftLimit { "soft " } else { "" };
            (
                if is_pool(probe, level, resource) { Kind::Pool } else { Kind::Limit },
                format!("{soft}limit of {limit} {name}{per}"),
            )
        };
        let window = period.map(|(every, period)| timing(every.to_string(), period.end));
        add((kind, ceiling.rule), (limit, room), text, window.unwrap_or_default());
    }
    for (cap, current, room) in state.cap_rooms(level.id, account, now) {
        let text = format!("cap of {} {name} per {}", cap.amount, cap.every);
        add(
            (Kind::Cap, Rule::Cap),
            (cap.amount, room),
            text,
            timing(cap.every.to_string(), current.window.end),
        );
    }
    for meter in state.label_cap_meters((level.id, resource), now) {
        let (cap, selector) = (meter.cap, meter.of.selector.to_string());
        // An overview has no labels, and must still show a spent cap on one model.
        let is_listed = probe.tags.labels.is_empty() && !meter.of.selector.is_per_value();
        let reading = if is_listed { Some(meter.tightest().1) } else { meter.reading(&probe.tags.labels) };
        let Some(reading) = reading else { continue };
        let text = format!("cap of {} {name} per {} for {selector}", cap.amount, cap.every);
        let window = v1::Constraint { selector, ..timing(cap.every.to_string(), meter.current.window.end) };
        add((Kind::Cap, Rule::LabelCap), (cap.amount, reading.room), text, window);
    }
    if let Some(tokens) = quota.tokens_at(now) {
        let text = format!("rate of {} {name} per {}", tokens.rate.amount, span_text(tokens.rate.per_ms));
        let full_at = tokens.fits_at(tokens.burst.units()).filter(|time| *time > now).unwrap_or(0);
        add(
            (Kind::Rate, Rule::Rate),
            (tokens.burst, tokens.available().units()),
            text,
            timing(String::new(), full_at),
        );
    }
    all
}

/// Whether a level is the topmost limit of a shared resource, or has guarantees below it on the way to the scope.
fn is_pool(Probe { state, scope, .. }: Probe<'_>, level: &Scope, resource: ResourceId) -> bool {
    let is_limited = |above: &Scope| above.account(resource).is_some_and(|account| account.limit().is_some());
    let is_guaranteed =
        |below: &Scope| state.pool_share(below.id, resource).is_some_and(|it| !it.guaranteed.is_zero());
    level.id != scope
        && state.pool_share(scope, resource).is_some()
        && (!state.path_up(level.id).skip(1).any(is_limited)
            || state.path_up(scope).take_while(|below| below.id != level.id).any(is_guaranteed))
}

/// The constraint behind a blocking that `sight` has redacted.
pub(super) fn of_blocking(probe: Probe<'_>, sight: &Sight, blocking: &Blocking) -> v1::Constraint {
    let (QuotaName { scope, resource }, rule) = (&blocking.quota, encode_rule(blocking.rule));
    let place = probe.state.scope_at(scope).zip(probe.state.resource_id(resource));
    let visible = place.filter(|_| sight.sees(scope.as_str()));
    let is_it = |it: &v1::Constraint| {
        it.rule() == rule && (it.kind() != Kind::Cap || it.limit == Some(number::write(blocking.limit)))
    };
    let metered = visible.into_iter().flat_map(|(level, resource)| all_at(probe, level, resource));
    if let Some((constraint, _)) = metered.filter(|(it, _)| is_it(it)).min_by_key(|(_, room)| *room) {
        return constraint;
    }
    match rule {
        v1::Rule::Hidden if place.is_some_and(|(level, resource)| is_pool(probe, level, resource)) => {
            v1::Constraint {
                description: format!("the shared pool of {resource} at {scope}"),
                ..named(Kind::Pool, &blocking.quota, rule)
            }
        }
        v1::Rule::Hidden => named(Kind::Hidden, &blocking.quota, rule),
        _ => named(Kind::Pool, &blocking.quota, rule),
    }
}

pub(super) fn of_lock(quota: &QuotaName) -> v1::Constraint {
    named(Kind::Lock, quota, v1::Rule::Unspecified)
}

/// A constraint without figures.
fn named(kind: Kind, quota: &QuotaName, rule: v1::Rule) -> v1::Constraint {
    let (scope, resource) = (quota.scope.to_string(), quota.resource.to_string());
    let description = obstacle_text(rule, &scope, &resource);
    v1::Constraint {
        kind: kind.into(),
        scope,
        resource,
        rule: rule.into(),
        description,
        ..Default::default()
    }
}
