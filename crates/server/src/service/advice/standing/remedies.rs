//! The ways past the obstacles of a request.

use quorate_codec::increase::encode_target;
use quorate_codec::number;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::query::{NeededIncrease, Probe};
use quorate_ledger::tree::IncreaseTarget;
use quorate_ledger::{Amount, Path, ResourceKind, State};
use quorate_proto::v1::{self, ConstraintKind, Remedy};
use rust_decimal::RoundingStrategy::AwayFromZero;

use super::constraint;
use crate::service::call::sight::Sight;

#[derive(Clone, Copy)]
pub(super) struct Asker<'a> {
    pub sight: &'a Sight,
    pub may_ask: &'a dyn Fn(&Path) -> bool,
    pub may_check: bool,
    pub has_waited: bool,
}

/// Adds the binding constraints of a redacted denial of an amount, and their remedies.
pub(super) fn explain(
    probe: Probe<'_>,
    asker: Asker<'_>,
    (all, amount): (&[Blocking], Amount),
    can_borrow: bool,
    standing: &mut v1::QuotaStanding,
) {
    let state = probe.state;
    // Neither a top-up nor an increase helps beside an obstacle that nothing lifts.
    let (mut is_futile, mut has_balance) = (false, false);
    for blocking in all.iter().rev() {
        let constraint = constraint::of_blocking(probe, asker.sight, blocking);
        let needed =
            probe.needed_increase(blocking, amount).filter(|it| is_offered(state, asker, it, &constraint));
        let is_balance = constraint.kind() == ConstraintKind::Balance;
        is_futile |= !(blocking.waiting_can_help || is_balance || needed.is_some());
        has_balance |= is_balance;
        if let Some(needed) = needed {
            let (scope, resource) = (state.scope(needed.place.0), needed.place.1);
            let open = scope.quota(resource).and_then(|quota| quota.open_increase());
            standing.open_increase_id = open.map_or(standing.open_increase_id, |it| it.id);
            if open.is_none_or(|it| it.target != needed.target || it.asked.amount < needed.amount) {
                if (asker.may_ask)(&scope.path) {
                    standing.asks.push(suggestion(state, asker.sight, &needed));
                } else {
                    is_futile |= !(blocking.waiting_can_help || is_balance);
                }
            }
        }
        if standing.binding.iter().all(|earlier| earlier.description != constraint.description) {
            standing.binding.push(constraint);
        }
    }
    // A raise must nest within the limits above it, and a guarantee within its limit.
    standing.asks.sort_by_key(|it| (it.guarantee, it.scope.len()));
    standing.asks.dedup();
    standing.asks.retain(|_| !is_futile);
    standing.lifts_at_ms = all.iter().try_fold(0, |last, it| Some(it.fits_at?.max(last))).unwrap_or(0);
    let remedies = [
        (Remedy::Wait, !all.is_empty() && all.iter().all(|blocking| blocking.waiting_can_help)),
        (Remedy::Borrow, can_borrow),
        (Remedy::TopUp, has_balance && !is_futile),
        (Remedy::Ask, !standing.asks.is_empty()),
    ];
    standing.remedies =
        remedies.into_iter().filter(|(_, helps)| *helps).map(|(remedy, _)| remedy.into()).collect();
}

/// The limit of a pool is its hardware, which no approval adds to.
fn is_offered(state: &State, asker: Asker<'_>, needed: &NeededIncrease, constraint: &v1::Constraint) -> bool {
    asker.sight.sees(state.scope(needed.place.0).path.as_str())
        && (needed.target != IncreaseTarget::Limit || constraint.kind() != ConstraintKind::Pool)
}

fn suggestion(
    state: &State,
    sight: &Sight,
    NeededIncrease { place, target, amount }: &NeededIncrease,
) -> v1::SuggestedIncrease {
    let (resource, (window, selector, guarantee)) = (state.resource(place.1), encode_target(target));
    let rounded = match resource.kind {
        ResourceKind::Budget => amount.number().round_sf_with_strategy(2, AwayFromZero),
        // Nobody wants one byte more.
        ResourceKind::Capacity => (amount.number().normalize().scale() > 3).then(|| amount.number().ceil()),
    };
    let above = state.path_up(place.0).skip(1).filter(|it| sight.sees(it.path.as_str()));
    let limits = above.filter_map(|it| it.quota(place.1)?.effective()).filter(|limit| limit >= amount);
    let rounded = rounded.map(|rounded| limits.map(Amount::number).fold(rounded, Ord::min));
    v1::SuggestedIncrease {
        scope: state.scope(place.0).path.to_string(),
        resource: resource.name.to_string(),
        amount: number::write(rounded.unwrap_or(amount.number())),
        window,
        selector,
        guarantee,
    }
}
