//! The next change that brings an object's committed holds to what it takes. Pure.

use quorate_client::v1;
use rust_decimal::Decimal;

use crate::common::error::Error;
use crate::model::usage::Amounts;

/// The amounts that an object should have in the ledger.
#[derive(Clone, Default)]
pub(crate) struct Desired {
    pub scope: String,
    pub amounts: Amounts,
    pub defer_cost: bool,
}

#[cfg_attr(test, derive(Debug, PartialEq))]
pub(crate) enum Step {
    Commit(u64),
    Force(Amounts),
    Shrink(u64, Vec<v1::HoldAmount>),
    Release(u64),
    StartCost(u64),
}

pub(crate) fn is_pending(hold: &v1::Hold) -> bool {
    hold.state() == v1::HoldState::Held
}

pub(crate) fn amount(text: &str) -> Result<Decimal, Error> {
    Decimal::from_str_exact(text).map_err(|_| Error::Invalid(format!("a hold has the amount {text:?}")))
}

/// Whether exactly these amounts are held and not yet committed.
pub(crate) fn holds_exactly(hold: &v1::Hold, scope: &str, amounts: &Amounts) -> bool {
    let is_same = |line: &v1::HoldLine| {
        line.scope == scope && amount(&line.held).is_ok_and(|held| amounts.get(&line.resource) == Some(&held))
    };
    hold.lines.len() == amounts.len() && hold.lines.iter().all(is_same)
}

/// Takes before it gives back, so that nothing is uncounted in between. A pending hold that is not needed is left to
/// expire: its request may still be under way.
pub(crate) fn next_step(desired: &Desired, holds: &[v1::Hold]) -> Result<Option<Step>, Error> {
    let (mut missing, mut surplus) = (desired.amounts.clone(), None);
    for hold in holds.iter().filter(|hold| !is_pending(hold)) {
        let (mut smaller, mut is_needed) = (Vec::new(), false);
        for line in &hold.lines {
            let (used, mut kept) = (amount(&line.used)?, Decimal::ZERO);
            if let Some(rest) = missing.get_mut(&line.resource).filter(|_| line.scope == desired.scope) {
                kept = used.min(*rest);
                *rest -= kept;
            }
            is_needed |= !kept.is_zero();
            if kept < used {
                let (scope, resource) = (line.scope.clone(), line.resource.clone());
                smaller.push(v1::HoldAmount { scope, resource, amount: kept.normalize().to_string() });
            }
        }
        if !is_needed {
            surplus = Some(Step::Release(hold.hold_id));
        } else if !smaller.is_empty() {
            surplus = Some(Step::Shrink(hold.hold_id, smaller));
        }
    }
    missing.retain(|_, amount| !amount.is_zero());
    if missing.is_empty() {
        let deferred = holds.iter().find(|hold| hold.defer_cost && !desired.defer_cost && !is_pending(hold));
        return Ok(surplus.or(deferred.map(|hold| Step::StartCost(hold.hold_id))));
    }
    let helps = |line: &v1::HoldLine| line.scope == desired.scope && missing.contains_key(&line.resource);
    let exact = holds.iter().find(|hold| holds_exactly(hold, &desired.scope, &missing));
    let admitted =
        exact.or_else(|| holds.iter().find(|hold| is_pending(hold) && hold.lines.iter().any(helps)));
    Ok(Some(admitted.map_or(Step::Force(missing), |hold| Step::Commit(hold.hold_id))))
}
