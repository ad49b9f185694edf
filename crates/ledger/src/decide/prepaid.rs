//! Refuses the ordinary commands after which a prepaid customer's statements would differ from the cash that they paid.

use quorate_base::reason;

use crate::automation::Candidate;
use crate::money::{COST, ChargeLine, Credit, CreditKind, Phase};
use crate::outcome::Payer;
use crate::{Amount, Labels, Policy, Rejection, ResourceId, Scope, State, refusal, rules};

fn is_prepaid(policy: &Policy) -> bool {
    policy.effective().is_some_and(Amount::is_zero) && policy.timing().period.is_none()
}

/// A raise would lend the customer money without an end, and leave their balance unused.
pub(super) fn check_raise(state: &State, scope: &Scope, resource: ResourceId) -> Result<(), Rejection> {
    let is_refused = state.has(rules::PREPAID_GUARDS)
        && state.is_cost(resource)
        && scope.quota(resource).is_some_and(|quota| is_prepaid(&quota.policy));
    if !is_refused {
        return Ok(());
    }
    let path = &scope.path;
    let problem = format!(
        "{path} is prepaid, so nothing would pay for a higher limit; add to its balance instead: quorate credit add {path} {COST} AMOUNT --name NAME"
    );
    Err(refusal(reason::NOT_AN_INCREASE, problem))
}

/// Payments are spent only above the limit, so on a tier that is billed the customer would pay a second time.
pub(super) fn check_relabel(state: &State, scope: &Scope, labels: &Labels) -> Result<(), Rejection> {
    let Some(cost) = state.tree.last_resource(COST).filter(|_| state.has(rules::PREPAID_GUARDS)) else {
        return Ok(());
    };
    let is_unspent = |credit: &&Credit| {
        credit.terms.kind == CreditKind::Payment && credit.phase == Phase::Active && credit.unspent() > 0
    };
    let Some(payment) = state.open_credits((scope.id, cost)).find(is_unspent) else { return Ok(()) };
    let rule = state.automation.winner(&state.tree, Candidate { labels, ..scope.into() });
    let new = rule.and_then(|rule| state.template(&rule.value.template)?.policy(cost));
    let becomes_billed = state.is_customer(scope.id)
        && state.is_assigned(scope.id, cost)
        && scope.quota(cost).is_some_and(|quota| is_prepaid(&quota.policy))
        && new.is_some_and(|policy| !is_prepaid(policy));
    if !becomes_billed {
        return Ok(());
    }
    let (path, name, left) = (&scope.path, &payment.terms.name, state.zero(cost).total(payment.unspent()));
    let problem = format!(
        "the payment {name} of {path} has {left} {COST} left, which would not pay for use on the new tier; void it first, and pay it back or add it as a discount"
    );
    Err(refusal(reason::UNSPENT_PAYMENT, problem))
}

/// The refund would go back to the voided payment, and be lost with it.
pub(super) fn check_refund(state: &State, parts: &[ChargeLine]) -> Result<(), Rejection> {
    if !state.has(rules::PREPAID_GUARDS) {
        return Ok(());
    }
    for posting in parts.iter().flat_map(|part| &part.postings) {
        for (payer, _) in posting.payers.iter().filter(|(_, amount)| !amount.is_zero()) {
            if let Payer::Credit(name) = payer
                && let Some(credit) = state.money.credit_named(posting.place.0, posting.place.1, name)
                && credit.terms.kind == CreditKind::Payment
                && matches!(credit.phase, Phase::Ended(ending) if ending.is_voided)
            {
                let problem = format!(
                    "the payment {name} paid for this use and was then voided, so a refund would give nothing back; pay the amount back, or add it as a discount"
                );
                return Err(refusal(reason::PAYMENT_VOIDED, problem));
            }
        }
    }
    Ok(())
}
