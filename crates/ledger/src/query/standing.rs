//! The reads behind the standing of one scope.

use crate::access::{Permission, Permissions, Rights};
use crate::decide::Context;
use crate::decide::pool::firm;
use crate::outcome::Blocking;
use crate::pool::View;
use crate::tree::{IncreaseTarget, Rule};
use crate::value::rules;
use crate::{Amount, PackedHold, Path, Place, Quota, ResourceKind, Revision, ScopeId, State};

pub use crate::decide::probe::Probe;

/// A request for more quota whose approval lifts an obstacle.
#[derive(PartialEq, Eq)]
pub struct NeededIncrease {
    pub place: Place,
    pub target: IncreaseTarget,
    pub amount: Amount,
}

impl Probe<'_> {
    /// The least increase that lifts an obstacle of a request for an amount, if any does.
    pub fn needed_increase(self, blocking: &Blocking, amount: Amount) -> Option<NeededIncrease> {
        let Self { state, now, .. } = self;
        let place = state
            .scope_at(&blocking.quota.scope)
            .map(|it| it.id)
            .zip(state.resource_id(&blocking.quota.resource))?;
        let (quota, zero) = (state.quota_at(place)?, state.zero(place.1));
        let needed =
            |place, target, units| Some(NeededIncrease { place, target, amount: zero.of_units(units)? });
        let enough =
            || Some(Amount::new(blocking.limit.checked_add(blocking.shortfall)?, zero.scale()).ok()?.units());
        match blocking.rule {
            Rule::Guaranteed => {
                let team = (state.path_up(self.scope).find(|it| it.parent == Some(place.0))?.id, place.1);
                let firm =
                    firm::peak(Context::new(state, now), state.loads(View::Firm), team, now) + amount.units();
                state.quota_at(team).filter(|it| it.policy.sharing().guaranteed() < firm)?;
                needed(team, IncreaseTarget::Guarantee, firm)
            }
            Rule::Cap => {
                let caps = quota.caps_at(now).filter(|(cap, _)| cap.amount.number() == blocking.limit);
                let (cap, _) = caps.min_by_key(|(_, current)| current.used.number() != blocking.used)?;
                needed(place, IncreaseTarget::Cap(cap.every, None), enough()?)
            }
            Rule::LabelCap => {
                let meters =
                    state.label_cap_meters(place, now).filter(|it| it.cap.amount.number() == blocking.limit);
                let readings = meters.filter_map(|it| Some((it, it.reading(&self.tags.labels)?)));
                let (meter, _) =
                    readings.min_by_key(|(_, reading)| reading.used.number() != blocking.used)?;
                needed(
                    place,
                    IncreaseTarget::Cap(meter.cap.every, Some(meter.of.selector.clone())),
                    enough()?,
                )
            }
            Rule::HardLimit | Rule::PeriodLimit | Rule::BurstEnded | Rule::BurstLimit | Rule::SoftLimit => {
                let limit = quota.effective().filter(|_| self.takes_raise(place, quota))?;
                if blocking.rule == Rule::SoftLimit && state.has(rules::SOFT_RAISES) {
                    return needed(place, IncreaseTarget::Limit, enough()?);
                }
                let has_credits = !matches!(blocking.rule, Rule::BurstLimit | Rule::SoftLimit);
                let credits = quota.credits_at(now).filter(|_| has_credits).map_or(0, |it| it.raise());
                let rolled_over = quota.period_at(now).map_or(0, |period| period.rolled_over.units());
                let present = limit.units().max(quota.policy.effective()?.units() + rolled_over);
                needed(place, IncreaseTarget::Limit, (enough()? - credits).max(present + 1))
            }
            Rule::Rate | Rule::Booked | Rule::Hidden | Rule::LendingLimit | Rule::Earmarked => None,
        }
    }

    /// Whether coming bookings add to the firm load of the scope's team in a pool.
    pub fn has_booked(self, pool: &str) -> bool {
        let Self { state, now, scope, resource, .. } = self;
        let is_pool = |id| state.scope(id).path.as_str() == pool;
        state.path_up(scope).find(|it| it.parent.is_some_and(is_pool)).is_some_and(|team| {
            let team = (team.id, resource);
            firm::peak(Context::new(state, now), state.loads(View::Firm), team, now)
                > state.load_at(team, View::Firm)
        })
    }

    /// An override suspends a raise, and no credit would pay for that of a prepaid account.
    fn takes_raise(self, place: Place, quota: &Quota) -> bool {
        let has_wallet = self.state.resource(place.1).kind == ResourceKind::Budget
            && (self.state.is_cost(place.1) || quota.credits_at(self.now).is_some_and(|it| it.is_funded));
        quota.active_override().is_none()
            && !(has_wallet && quota.policy.effective().is_some_and(Amount::is_zero))
    }
}

impl State {
    /// The live holds at or below a scope, oldest first, except those that have only spent budget left.
    pub fn running_holds(&self, scope: ScopeId) -> impl Iterator<Item = &PackedHold> {
        self.holds_with(Some(scope), |_| true, |line| self.is_billable(line))
    }

    /// Earlier events at the path of a scope may be those of another scope.
    pub fn arrival_of(&self, scope: ScopeId) -> Revision {
        self.tree.arrival_of(scope)
    }
}

impl Rights {
    /// Only the permission `view`, on one subtree.
    pub fn viewing(scope: &Path) -> Self {
        let mut rights = Self::default();
        rights.add(Some(scope), Permissions::of(&[Permission::View]));
        rights
    }
}
