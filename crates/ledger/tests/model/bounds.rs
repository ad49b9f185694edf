//! What cannot be counted, at each cluster version.

use std::collections::BTreeMap;

use quorate_ledger::Rejection;

use super::number::UNCOUNTABLE;
use super::world::*;

/// By how much `used` and `held` change at each place.
pub type Changes = BTreeMap<Place, (i128, i128)>;

impl World {
    pub fn is_wide(&self) -> bool {
        self.version >= 14
    }

    pub fn can_count(&self, place: &Place, (more_used, more_held): (i128, i128)) -> bool {
        let ((used, held), growth) = (self.taken(place), more_used + more_held);
        if !self.is_wide() {
            return used + held + growth < UNCOUNTABLE;
        }
        let share = 1 << (116 - lineage(&place.0).len());
        more_used.abs().max(more_held.abs()) < UNCOUNTABLE
            && (growth <= 1 << 64 || used + held + growth < share)
    }

    /// What a hold can give back of a resource is an amount, and so is each of its lines.
    pub fn check_hold_bounds(&self, parts: &[Part]) -> Result<(), Rejection> {
        let (mut lines, too_large): (Vec<_>, Vec<_>) =
            parts.iter().partition(|part| part.live() < UNCOUNTABLE);
        lines.sort_by_key(|part| (self.scopes[&part.place.0].number, self.age(&part.place.1)));
        let mut sums = BTreeMap::new();
        let over = lines.into_iter().find(|part| {
            let sum: &mut i128 = sums.entry(&part.place.1).or_default();
            *sum += if self.is_budget(&part.place.1) { part.held } else { part.live() };
            *sum >= UNCOUNTABLE
        });
        over.or(too_large.first().copied()).map_or(Ok(()), |part| Err(uncountable(&part.place)))
    }

    /// The greatest limit × overcommit that overrides and returning loans can lead to under a policy.
    pub fn peak_limit(&self, place: &Place, policy: &Policy) -> i128 {
        let units = |cap: &Cap| if let Cap::Amount(units) = cap { *units } else { 0 };
        let lent =
            self.transfers.values().filter(|loan| (&loan.from, &loan.resource) == (&place.0, &place.1));
        let lasting = units(&policy.cap) + lent.map(|loan| loan.amount).sum::<i128>();
        let schedule = self.quotas.get(place).into_iter().flat_map(|quota| &quota.schedule);
        let overrides = schedule.map(|item| match &item.plan {
            Planned::Override { cap, .. } => units(cap),
            Planned::Change(..) => 0,
        });
        overrides.fold(lasting, i128::max) * policy.overcommit.unwrap_or(0) / 10_000
    }

    /// Before the policy is set.
    pub fn check_policy_bounds(&self, place: &Place, policy: &Policy) -> Result<(), Rejection> {
        let peak = self.peak_limit(place, policy);
        let stays = self.quotas.get(place).is_some_and(|quota| {
            (quota.policy.cap, quota.policy.overcommit) == (policy.cap, policy.overcommit)
        });
        if self.is_wide() && peak >= UNCOUNTABLE && !stays { Err(uncountable(place)) } else { Ok(()) }
    }
}

fn uncountable(place: &Place) -> Rejection {
    Rejection::Uncountable(vec![quota_name(place)])
}
