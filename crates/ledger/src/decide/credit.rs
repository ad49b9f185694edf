//! Issuing, voiding, starting and expiring credits.

use quorate_base::reason;

use super::admission::charge::touched_by_policy;
use super::admission::overflow;
use super::price::command_to_price;
use super::quota::existing;
use super::{Context, Decided, find, unchanged};
use crate::access::{Identity, Permission};
use crate::command::{AddCredit, AmendCredit, Amendment, CreditName};
use crate::event::{CreditChange, CreditEvent};
use crate::money::{COST, Credit, CreditKind, CreditTerms, MAX_OPEN, Phase, Statement};
use crate::outcome::Rejection;
use crate::value::{MAX_UNITS, time_text};
use crate::{
    Amount, Body, Decision, Labels, Place, ResourceId, ResourceKind, Scope, ScopeId, malformed, refusal,
    rules,
};

pub(crate) fn add(cx: Context<'_>, command: &AddCredit, is_discount: bool) -> Decided {
    let CreditName { scope: path, resource: budget, name } = &command.credit;
    let (scope, resource) = find(cx.state, path, budget)?;

    let counted = cx.state.resource(resource);
    if counted.kind == ResourceKind::Capacity {
        return Err(malformed("resource", format!("is {budget}, a capacity: only budgets have credits")));
    }
    let amount = Amount::new(command.amount, counted.decimals)
        .map_err(|error| malformed("amount", error.to_string()))?;
    // A repeated webhook computes its times anew, so only the amount is compared.
    match cx.state.money.credit_named(scope.id, resource, name).map(|credit| &credit.terms) {
        Some(it) if (it.amount, it.kind == CreditKind::Discount) == (amount, is_discount) => {
            return Ok(unchanged("AddCredit", 0));
        }
        Some(CreditTerms { amount: issued, kind, .. }) => {
            let noun = if *kind == CreditKind::Discount { "discount" } else { "credit" };
            return Err(refusal(
                reason::CREDIT_EXISTS,
                format!("{path} already has the {noun} \"{name}\" of {issued} {budget}; use another name"),
            ));
        }
        None => {}
    }
    let (from, kind) = (command.from.unwrap_or(0).max(cx.now), kind(cx, (scope.id, resource)));
    let terms = CreditTerms {
        name: name.clone(),
        amount,
        priority: command.priority,
        from,
        until: command.until,
        kind,
    };
    if is_discount {
        if !cx.state.is_customer(scope.id) {
            let problem = format!(
                "a discount lowers a statement, and {path} is no customer; see: quorate invoice list --open"
            );
            return Err(refusal(reason::NOT_A_CUSTOMER, problem));
        }
        return Ok(decision(
            cx,
            scope,
            resource,
            CreditTerms { kind: CreditKind::Discount, ..terms },
            CreditChange::Added,
        ));
    }
    if !existing(cx.state, scope, resource).is_ok_and(|quota| quota.policy.effective().is_some()) {
        let has_bill = kind != CreditKind::Plain && cx.state.is_customer(scope.id);
        return Err(refusal(
            reason::CREDIT_NEEDS_LIMIT,
            format!(
                "credits are spent above a limit, and {path} has none of {budget}; {}for a prepaid account: quorate quota set {path} {budget} 0",
                if has_bill { "to lower its bill, add --discount; " } else { "" }
            ),
        ));
    }
    if kind == CreditKind::Payment && !cx.state.is_cost(resource) && cx.state.has(rules::USABLE_PACKS) {
        check_pack(cx, (scope.id, resource))?;
    }
    if let Some(until) = command.until.filter(|until| *until <= cx.now) {
        return Err(malformed("until_ms", format!("is past: {}", time_text(until))));
    }
    let open = || cx.state.open_credits((scope.id, resource));
    if open().count() >= MAX_OPEN {
        return Err(refusal(
            reason::TOO_MANY_CREDITS,
            format!("{path} has {MAX_OPEN} unspent credits of {budget}, which is the most"),
        ));
    }
    if open().map(Credit::unspent).sum::<i128>() + amount.units() > MAX_UNITS {
        return Err(overflow::uncountable(cx.state, (scope.id, resource)));
    }
    Ok(decision(cx, scope, resource, terms, CreditChange::Added))
}

/// Refuses a pack of units that its customer could not use, or would pay for twice.
fn check_pack(
    Context { state, now, .. }: Context<'_>,
    place @ (scope, units): Place,
) -> Result<(), Rejection> {
    let (path, name) = (&state.scope(scope).path, &state.resource(units).name);
    if state.has_markup(scope, now) {
        // A call names the budgets that have a quota on its path.
        let limited =
            state.path_up(scope).flat_map(Scope::accounts).filter(|account| account.quota.is_some());
        let unpriced = limited.map(|account| account.resource).find(|&resource| {
            state.resource(resource).kind == ResourceKind::Budget
                && !state.is_cost(resource)
                && !state.is_ever_priced((scope, resource), now)
        });
        if let Some(resource) = unpriced {
            let command = command_to_price(state, (scope, resource), &Labels::default(), Some(path));
            let problem = format!(
                "a call that draws a pack pays list prices instead of its reported cost, and {} has none at {path}; \
                 set one: {command}",
                state.resource(resource).name
            );
            return Err(refusal(reason::PRICE_REQUIRED, problem));
        }
    }
    let is_prepaid = |above: &Scope| {
        state.money.customer_of(&state.tree, above.id).is_some()
            && state.tree.last_resource(COST).is_some_and(|cost| state.has_zero_limit((above.id, cost)))
    };
    if !state.is_ever_priced(place, now) || !state.path_up(scope).any(is_prepaid) {
        return Ok(());
    }
    let accrues = |capacity| state.tariff().price(scope, capacity, units, now).is_some();
    let problem = if state.priced_through(units).into_iter().any(accrues) {
        format!(
            "{path} is prepaid, so jobs that accrue {name} need a balance of {COST}; sell a credit of {COST} instead, \
             or raise that limit"
        )
    } else if !state.has_zero_limit(place) {
        format!(
            "{path} is prepaid, and would need a balance for its limit of {name} before it reaches the pack; first \
             run: quorate quota set {path} {name} 0"
        )
    } else {
        return Ok(());
    };
    Err(refusal(reason::PACK_UNUSABLE, problem))
}

/// Only the seller, which has `credits` above the customer, can issue a payment.
fn kind(cx: Context<'_>, place: Place) -> CreditKind {
    let is_seller = |customer: ScopeId| {
        let above = cx.state.scope(customer).path.parent();
        let rights = cx.state.rights_of(&Identity::of(cx.signed).1, cx.now);
        rights.is_ok_and(|it| it.require(Permission::Credits, above.as_ref()).is_ok())
    };
    cx.state.credit_kind(place, is_seller)
}

/// The credit that a prepaid customer gets for the balance of its last statement.
pub(crate) fn carry(cx: Context<'_>, statement: &Statement) -> Option<Decision> {
    let (state, cost) = (cx.state, cx.state.tree.last_resource(COST)?);
    let place = (statement.customer, cost);
    let (scope, name) = (state.find_scope(place.0)?, format!("carry-{}", statement.month));
    let amount = state.zero(cost).of_units(state.units(cost, -statement.carried_out()))?;
    let unspent = state.open_credits(place).map(Credit::unspent);
    let (count, total) = unspent.fold((0, amount.units()), |(count, total), it| (count + 1, total + it));
    let is_due = state.has(rules::PAY_ONCE)
        && statement.has_balance()
        && !amount.is_zero()
        && state.is_customer(place.0)
        && state.has_zero_limit(place)
        && count < MAX_OPEN
        && total <= MAX_UNITS
        && state.money.credit_named(place.0, cost, &name).is_none();
    let (priority, kind) = (AddCredit::DEFAULT_PRIORITY, CreditKind::Carry);
    let terms = CreditTerms { name: name.into(), amount, priority, from: cx.now, until: None, kind };
    is_due.then(|| decision(cx, scope, cost, terms, CreditChange::Added))
}

pub(crate) fn named<'a>(
    cx: Context<'a>,
    CreditName { scope: path, resource: budget, name }: &CreditName,
) -> Result<(&'a Scope, ResourceId, &'a Credit), Rejection> {
    let (scope, resource) = find(cx.state, path, budget)?;
    let unknown = || refusal(reason::UNKNOWN_CREDIT, format!("{path} has no credit \"{name}\" of {budget}"));
    Ok((scope, resource, cx.state.money.credit_named(scope.id, resource, name).ok_or_else(unknown)?))
}

pub(crate) fn void(cx: Context<'_>, name: &CreditName) -> Decided {
    let (scope, resource, credit) = named(cx, name)?;
    Ok(match credit.phase {
        Phase::Ended(_) => unchanged("VoidCredit", 0),
        Phase::Pending | Phase::Active => {
            decision(cx, scope, resource, credit.terms.clone(), CreditChange::Voided)
        }
    })
}

pub(crate) fn amend(cx: Context<'_>, command: &AmendCredit) -> Decided {
    let (scope, resource, credit) = named(cx, &command.credit)?;
    let (mut terms, name) = (credit.terms.clone(), &credit.terms.name);
    if matches!(credit.phase, Phase::Ended(_)) {
        return Err(refusal(reason::CREDIT_ENDED, format!("the credit \"{name}\" has ended; issue another")));
    }
    let change = match command.change {
        Amendment::Extend(until) if until == terms.until => return Ok(unchanged("AmendCredit", 0)),
        Amendment::Extend(Some(until)) if terms.until.is_none_or(|old| until < old) => {
            return Err(malformed(
                "until_ms",
                format!("would shorten the credit, which {}", terms.expiry_text()),
            ));
        }
        Amendment::Extend(until) => {
            terms.until = until;
            CreditChange::Extended
        }
        Amendment::Reduce(amount) => {
            let amount =
                Amount::new(amount, terms.amount.scale()).map_err(|error| malformed("amount", error))?;
            let pinned = cx.state.pins(scope.id, resource, cx.now).get(&**name).copied().unwrap_or(0);
            let left = amount.total(credit.voidable() - pinned);
            if amount > left {
                let problem = format!("the credit \"{name}\" has {left} left, so {amount} cannot be voided");
                return Err(refusal(reason::CREDIT_TOO_SMALL, problem));
            }
            CreditChange::Reduced(amount)
        }
    };
    Ok(decision(cx, scope, resource, terms, change))
}

pub(super) fn due(cx: Context<'_>, scope: ScopeId, resource: ResourceId, number: u32) -> Decision {
    let credit = &cx.state.credits(scope, resource)[number as usize];
    let change = if credit.phase == Phase::Pending { CreditChange::Started } else { CreditChange::Expired };
    decision(cx, cx.state.scope(scope), resource, credit.terms.clone(), change)
}

fn decision(
    cx: Context<'_>,
    scope: &Scope,
    resource: ResourceId,
    terms: CreditTerms,
    change: CreditChange,
) -> Decision {
    Decision::new(
        Body::Credit(Box::new(CreditEvent { scope: scope.id, resource, terms, change })),
        vec![touched_by_policy(cx, scope, resource, scope.quota(resource))],
    )
}
