//! Parts of limits between siblings.

use super::place::Limits;
use super::{
    below_use, check_combination, check_keeps, check_version, conflict, drained, existing, next_version,
    policy, under,
};
use crate::command::TransferQuota;
use crate::decide::admission::charge::touched_by_policy;
use crate::decide::admission::overflow;
use crate::decide::{Context, Decided, quota_name};
use crate::event::{Touched, TransferSide};
use crate::tree::MAX_LOANS;
use crate::value::MAX_AMOUNT;
use crate::{
    Amount, Body, Decision, Limit, Policy, Rejection, ResourceId, Revision, Scope, ScopeId, State, malformed,
};

pub(crate) fn transfer(cx: Context<'_>, command: &TransferQuota) -> Decided {
    let state = cx.state;
    let resource = state.resource_id(&command.resource);
    let amount = match resource {
        Some(resource) => Some(
            Amount::new(command.amount, state.resource(resource).decimals)
                .map_err(|error| malformed("amount", error.to_string()))?,
        ),
        None => None,
    };
    if let Some(until) = command.until.filter(|until| *until <= cx.now) {
        return Err(malformed("until_ms", format!("is {until}, and it is {} already", cx.now)));
    }
    let (from, to) = find_both(cx, command)?;
    let (Some(resource), Some(amount)) = (resource, amount) else {
        return Err(Rejection::UnknownResources(vec![command.resource.clone()]));
    };
    let missing: Vec<_> = [from, to]
        .into_iter()
        .filter(|scope| scope.quota(resource).is_none())
        .map(|scope| quota_name(state, scope, resource))
        .collect();
    if !missing.is_empty() {
        return Err(Rejection::UnknownQuotas(missing));
    }
    check_version(state, from, resource, command.if_from_version)?;
    check_version(state, to, resource, command.if_to_version)?;
    if command.until.is_some() {
        for side in [from, to] {
            check_count(state, side, resource)?;
        }
    }
    let parent = state.scope(from.parent.expect("siblings have a parent"));
    if !parent.quota(resource).is_some_and(|quota| quota.policy.terms().allow_transfer) {
        return Err(Rejection::TransferNotAllowed(quota_name(state, parent, resource)));
    }
    for side in [from, to] {
        if let Some(increase) = side.quota(resource).and_then(|quota| quota.approved_increase()) {
            let problem = format!(
                "is raised by increase {}, which no transfer changes; cancel that first",
                increase.id
            );
            return Err(super::conflict(state, side, resource, problem));
        }
    }
    let (lowered, raised) = both_policies(cx, from, to, resource, amount)?;
    let replaced = [(from.id, Some(&lowered)), (to.id, Some(&raised))];
    if !cx.places_later {
        let limits = Limits { state, resource, replaced: &replaced };
        limits.check(from)?;
        limits.check(to)?;
    }
    let account = from.account(resource).expect("a scope with a quota has an account");
    // Whatever an override says meanwhile: this is what is left when it ends.
    if let Some(limit) =
        lowered.effective().filter(|limit| state.standing(from.id, account, cx.now).load() > *limit)
    {
        return Err(below_use(cx, from, account, limit));
    }
    overflow::check_policy(state, to, resource, &raised)?;
    let body = Body::QuotaTransferred {
        from: side(state, from, resource, &lowered, None),
        to: side(state, to, resource, &raised, None),
        resource,
        amount,
        until: command.until,
    };
    Ok(Decision::new(body, touched(cx, resource, &[(from, &lowered), (to, &raised)])))
}

/// There is room for one more that goes back.
fn check_count(state: &State, scope: &Scope, resource: ResourceId) -> Result<(), Rejection> {
    let waiting = state.loans(scope.id, resource).count();
    if waiting < MAX_LOANS {
        return Ok(());
    }
    Err(Rejection::ScheduleConflict {
        quota: quota_name(state, scope, resource),
        problem: format!("has {waiting} transfers waiting to go back, which is the most"),
    })
}

fn find_both<'a>(cx: Context<'a>, command: &TransferQuota) -> Result<(&'a Scope, &'a Scope), Rejection> {
    match (cx.state.scope_at(&command.from), cx.state.scope_at(&command.to)) {
        (Some(from), Some(to)) => Ok((from, to)),
        (from, to) => {
            let sides = [(from, &command.from), (to, &command.to)];
            let unknown = sides.into_iter().filter(|(scope, _)| scope.is_none());
            Err(Rejection::UnknownScopes(unknown.map(|(_, path)| path.clone()).collect()))
        }
    }
}

/// The policies of both sides after a transfer.
fn both_policies(
    cx: Context<'_>,
    from: &Scope,
    to: &Scope,
    resource: ResourceId,
    amount: Amount,
) -> Result<(Policy, Policy), Rejection> {
    let state = cx.state;
    let limit_of = |scope: &Scope| -> Result<Amount, Rejection> {
        match existing(state, scope, resource)?.policy.limit {
            Limit::Amount(limit) => Ok(limit),
            Limit::Unlimited | Limit::Inherit => Err(conflict(
                state,
                scope,
                resource,
                "is not an amount of which a part could be passed on".into(),
            )),
        }
    };
    let (has, gets) = (limit_of(from)?, limit_of(to)?);
    let Some(less) = has.checked_sub(amount) else {
        return Err(conflict(
            state,
            from,
            resource,
            format!("is {has}, of which {amount} cannot be passed on"),
        ));
    };
    let Some(more) = gets.checked_add(amount).filter(|more| more.number() <= MAX_AMOUNT) else {
        let problem =
            format!("is {gets}; {amount} more goes beyond 10^18, or beyond what can be counted exactly");
        return Err(conflict(state, to, resource, problem));
    };
    let with = |scope: &Scope, limit| -> Result<Policy, Rejection> {
        let policy = existing(state, scope, resource)?.policy.with_limit(Limit::Amount(limit));
        check_combination(state, scope, resource, &policy)?;
        Ok(policy)
    };
    Ok((with(from, less)?, with(to, more)?))
}

/// A transfer goes back, since its time has come or somebody ends it at one of its sides: as much as
/// the one who got it still has and has not promised to those below it, and as fits where it came
/// from. What else the policies of both say must still make sense. A side without an amount is left
/// alone. Who ends it may be refused, time is not.
pub(crate) fn back(cx: Context<'_>, id: Revision, asked: Option<ScopeId>) -> Decided {
    let state = cx.state;
    let transfer = state.tree.transfers().get(&id).expect("a transfer that goes back is there");
    let resource = transfer.resource;
    let side_of = |scope: ScopeId| Side::of(state.scope(scope), resource);
    let (from, to) = (side_of(transfer.from), side_of(transfer.to));
    let limits = Limits { state, resource, replaced: &[] };
    let least = to.as_ref().filter(|_| !cx.places_later).map_or(0, |to| limits.least_for_below(to.scope));
    let is_enough = |policy: &Policy| policy.effective().is_some_and(|effective| effective.units() >= least);
    let fits = |units: i128| {
        let lowered = match &to {
            Some(to) => match to.moved(-units).filter(is_enough) {
                Some(lowered) => Some((to.scope.id, lowered)),
                None => return false,
            },
            None => None,
        };
        let replaced: Vec<_> = lowered.iter().map(|(scope, policy)| (*scope, Some(policy))).collect();
        let limits = Limits { replaced: &replaced, ..limits };
        from.as_ref().is_none_or(|from| {
            from.moved(units).is_some_and(|policy| cx.places_later || limits.fits_above(from.scope, &policy))
        })
    };
    let most_there_is = to.as_ref().map_or(transfer.amount, |to| transfer.amount.min(to.limit));
    let step = [&from, &to].into_iter().flatten().map(Side::step).max().unwrap_or(1);
    let units = most(most_there_is.units(), step, fits);
    let none = transfer.amount.saturating_sub(transfer.amount);
    let amount = none.of_units(units).expect("no more goes back than there is");
    let (from, to) = (from.map(|from| from.after(units)), to.map(|to| to.after(-units)));
    let amount_of = |side: &Option<_>| if side.is_some() { amount } else { none };
    let (given, received) = (amount_of(&to), amount_of(&from));
    let sides: Vec<(&Scope, &Policy)> =
        [&from, &to].into_iter().flatten().map(|(scope, policy)| (*scope, policy)).collect();
    let after = |moved: &(&Scope, Policy)| {
        let (scope, policy) = moved;
        if asked.is_some() {
            check_keeps(cx, scope, resource, policy)?;
        }

        let drain =
            drained(cx, scope, resource, &under(cx, scope, resource, policy), policy.terms().on_reduce);
        Ok(side(state, scope, resource, policy, drain))
    };
    let body = Body::TransferReturned {
        id,
        from: from.as_ref().map(after).transpose()?,
        to: to.as_ref().map(after).transpose()?,
        resource,
        lent: transfer.amount,
        given,
        received,
        asked,
    };
    Ok(Decision::new(body, touched(cx, resource, &sides)))
}

/// One side of a transfer whose limit is an amount.
pub(super) struct Side<'a> {
    pub(super) scope: &'a Scope,
    pub(super) policy: &'a Policy,
    pub(super) limit: Amount,
}

impl<'a> Side<'a> {
    fn of(scope: &'a Scope, resource: ResourceId) -> Option<Self> {
        let policy = &scope.quota(resource)?.policy;
        match policy.limit {
            Limit::Amount(limit) => Some(Self { scope, policy, limit }),
            Limit::Unlimited | Limit::Inherit => None,
        }
    }

    /// In steps of so many units an overcommit ratio gives whole units: between them what is cut off
    /// goes up and down, and a search would be led astray.
    pub(super) fn step(&self) -> i128 {
        self.policy.terms().overcommit.map_or(1, |ratio| 10i128.pow(ratio.normalize().scale()))
    }

    /// With so many units more, which it was found that it can have.
    fn after(&self, units: i128) -> (&'a Scope, Policy) {
        (self.scope, self.moved(units).expect("what was tried makes sense"))
    }

    /// Its policy with so many units more, if that makes sense by itself.
    pub(super) fn moved(&self, units: i128) -> Option<Policy> {
        let limit = self.limit.of_units(self.limit.units() + units)?;
        let policy = self.policy.with_limit(Limit::Amount(limit));
        // What is there now is there, whatever it is.
        let makes_sense = units == 0 || (limit.number() <= MAX_AMOUNT && policy::check(&policy).is_ok());
        makes_sense.then_some(policy)
    }
}

/// All units if they fit, or else the most whole steps of them, at least none.
pub(crate) fn most(all: i128, step: i128, fits: impl Fn(i128) -> bool) -> i128 {
    if fits(all) {
        return all;
    }
    let fits = |steps: i128| fits(steps * step);
    let (mut fitting, mut too_much) = (0, (all + step - 1) / step);
    while too_much - fitting > 1 {
        let middle = fitting + (too_much - fitting) / 2;
        if fits(middle) { fitting = middle } else { too_much = middle }
    }
    fitting * step
}

fn side(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    policy: &Policy,
    drain: Option<Amount>,
) -> TransferSide {
    let Limit::Amount(limit) = policy.limit else {
        unreachable!("a part is taken from and added to amounts only");
    };
    TransferSide { scope: scope.id, limit, version: next_version(state, scope, resource), drain }
}

/// Both accounts, from the root down.
fn touched(cx: Context<'_>, resource: ResourceId, sides: &[(&Scope, &Policy)]) -> Vec<Touched> {
    let mut touched: Vec<Touched> = sides
        .iter()
        .map(|(scope, policy)| {
            let mut quota = scope.quota(resource).expect("a side with a policy has a quota").clone();
            quota.policy = (*policy).clone();
            touched_by_policy(cx, scope, resource, Some(&quota))
        })
        .collect();
    touched.sort_by_key(|touched| (touched.path.segments().count(), touched.scope));
    touched
}
