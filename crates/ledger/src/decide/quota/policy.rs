//! What a client says of a quota becomes a policy: numbers at the scale of the resource, and a
//! combination that makes sense.

use rust_decimal::Decimal;

use crate::command::{NewLimit, NewPolicy};
use crate::tree::Terms;
use crate::{Amount, Limit, Malformed, Place, Policy, ResourceId, ResourceKind, State};

/// The numbers of a policy at the scale of a resource; their combination is not looked at.
pub(crate) fn at_scale(state: &State, resource: ResourceId, new: &NewPolicy) -> Result<Policy, Malformed> {
    let amount = |field: &str, number: Option<Decimal>| {
        number.map(|number| at_scale_of(state, resource, field, number)).transpose()
    };
    let terms = Terms {
        soft: amount("policy.soft", new.soft)?,
        grace_ms: new.grace_ms,
        burst: amount("policy.burst", new.burst)?,
        max_burst_ms: new.max_burst_ms,
        overcommit: new.overcommit,
        enforcement: new.enforcement,
        on_reduce: new.on_reduce,
        default_ttl_ms: new.default_ttl_ms,
        max_ttl_ms: new.max_ttl_ms,
        allow_transfer: new.allow_transfer,
    };
    let limit = limit_at_scale(state, resource, "policy.limit.amount", new.limit)?;
    let timing =
        new.timing.try_map(|name, number| at_scale_of(state, resource, &format!("policy.{name}"), number))?;
    let counted = state.resource(resource);
    let pacing =
        new.pacing.try_map(|name, number| at_scale_of(state, resource, &format!("policy.{name}"), number))?;
    if let Some(field) = pacing.sharing.first_field().filter(|_| counted.kind == ResourceKind::Budget) {
        return Err(Malformed::new(
            format!("policy.{field}"),
            format!("is for capacities, and {} is a budget", counted.name),
        ));
    }
    let of_budgets = [
        ("period", timing.period.is_some()),
        ("caps", !pacing.caps.is_empty()),
        ("label_caps", !pacing.label_caps.is_empty()),
        ("rate_refund", pacing.rate_refund),
    ];
    if let Some((field, _)) =
        of_budgets.iter().find(|(_, is_set)| *is_set && counted.kind == ResourceKind::Capacity)
    {
        return Err(Malformed::new(
            format!("policy.{field}"),
            format!("is for budgets, and {} is a capacity", counted.name),
        ));
    }
    Ok(Policy::with_pacing(limit, terms, timing, pacing))
}

/// Only a pool has a minimum run time. A team could otherwise keep borrowed capacity for as long as it liked.
pub(super) fn check_min_run(state: &State, place: Place, new: &Policy) -> Result<(), Malformed> {
    let min_run_ms = new.sharing().min_run_ms;
    let is_new = min_run_ms.is_some() && min_run_ms != state.sharing_at(place).min_run_ms;
    match state.tree.pool_of(place) {
        Some((pool, _)) if is_new && pool != place.0 => Err(Malformed::new(
            "policy.min_run_ms",
            format!("applies to a whole pool; set it on {}", state.scope(pool).path),
        )),
        _ => Ok(()),
    }
}

/// A limit at the scale of a resource.
pub(super) fn limit_at_scale(
    state: &State,
    resource: ResourceId,
    field: &str,
    limit: NewLimit,
) -> Result<Limit, Malformed> {
    Ok(match limit {
        NewLimit::Amount(number) => Limit::Amount(at_scale_of(state, resource, field, number)?),
        NewLimit::Unlimited => Limit::Unlimited,
        NewLimit::Inherit => Limit::Inherit,
    })
}

fn at_scale_of(
    state: &State,
    resource: ResourceId,
    field: &str,
    number: Decimal,
) -> Result<Amount, Malformed> {
    Amount::new(number, state.resource(resource).decimals).map_err(|error| Malformed::new(field, error))
}

/// A whole policy, checked.
pub(crate) fn resolve(state: &State, resource: ResourceId, new: &NewPolicy) -> Result<Policy, Malformed> {
    let policy = at_scale(state, resource, new)?;
    check(&policy)?;
    Ok(policy)
}

/// Checks that what a policy says makes sense together.
pub(super) fn check(policy: &Policy) -> Result<(), Malformed> {
    let terms = policy.terms();
    let effective = policy.effective();
    let wrong = |field: &str, problem: String| Err(Malformed::new(format!("policy.{field}"), problem));
    if let Some(soft) = terms.soft {
        if policy.limit == Limit::Inherit {
            return wrong("soft", "is for a limit of its own, not for INHERIT".into());
        }
        if let Some(effective) = effective.filter(|effective| soft > *effective) {
            return wrong("soft", format!("is {soft}, over the effective limit of {effective}"));
        }
    } else if terms.grace_ms.is_some() {
        return wrong("grace_ms", "is for a soft limit, and there is none".into());
    }
    match (terms.burst, effective) {
        (Some(_), None) => return wrong("burst", "is for a limit that is an amount".into()),
        (Some(burst), Some(effective)) if burst < effective => {
            return wrong("burst", format!("is {burst}, under the effective limit of {effective}"));
        }
        _ => {}
    }
    match (terms.burst, terms.max_burst_ms) {
        (Some(_), None) => {
            return wrong("max_burst_ms", "is missing; a burst must say how long it may last".into());
        }
        (None, Some(_)) => return wrong("max_burst_ms", "is for a burst, and there is none".into()),
        _ => {}
    }
    if terms.overcommit.is_some() && effective.is_none() {
        return wrong("overcommit", "is for a limit that is an amount".into());
    }
    if policy.sharing().lend.is_some() && policy.sharing().guarantee.is_none() {
        return wrong("lend", "is for a guarantee, and there is none".into());
    }
    policy.pacing().check_cap_count("policy.")?;
    policy.timing().check(policy.pacing())?;
    policy.check_autoscale()?;
    match (terms.default_ttl_ms, terms.max_ttl_ms) {
        (Some(default), Some(maximum)) if default > maximum => {
            wrong("default_ttl_ms", format!("is {default}, over max_ttl_ms of {maximum}"))
        }
        _ => Ok(()),
    }
}
