//! Raising the decimals of a resource: everything is multiplied in a copy, which is then looked over.

use quorate_ledger::tree::ChildPolicy;
use quorate_ledger::{Grant, Granted, Rejection};

use super::number::UNCOUNTABLE;
use super::world::*;

impl World {
    pub fn update_resource(&mut self, name: &str, decimals: u32) -> Result<Grant, Rejection> {
        self.unknown_resources([name])?;
        match self.kind(name).expect("a resource").decimals {
            present if present > decimals => return Err(super::malformed("decimals")),
            present if present == decimals => return Ok(self.unchanged(0)),
            _ => {}
        }
        *self = self.with_decimals(name, decimals).ok_or_else(|| super::precondition("DECIMALS_CONFLICT"))?;
        let before = self.counters();
        self.happen(Happened::new("ResourceUpdated"), &[], &before);
        Ok(Grant::plain(Granted::Done))
    }

    /// `None` when something would be uncountable, or no longer fit.
    pub fn with_decimals(&self, name: &str, decimals: u32) -> Option<Self> {
        let factor = 10i128.pow(decimals.checked_sub(self.kind(name)?.decimals)?);
        let times = |units: i128| units.checked_mul(factor).filter(|units| *units < UNCOUNTABLE);
        let scale = |units: &mut i128| times(*units).map(|scaled| *units = scaled);
        let cap = |cap: &mut Cap| if let Cap::Amount(units) = cap { scale(units) } else { Some(()) };
        let policy = |policy: &mut Policy| {
            let is_under_burst =
                |policy: &Policy| policy.burst.is_none() || policy.effective() <= policy.burst;
            let was_under_burst = is_under_burst(policy);
            times(policy.effective().unwrap_or(0))?;
            cap(&mut policy.cap)?;
            policy.soft.iter_mut().chain(&mut policy.burst).try_for_each(scale)?;
            (is_under_burst(policy) || !was_under_burst).then_some(())
        };
        for (_, (used, held)) in self.counters().iter().filter(|(place, _)| place.1 == name) {
            times(used + held)?;
        }
        let mut next = self.clone();
        next.kinds.iter_mut().find(|kind| kind.name == name)?.decimals = decimals;
        next.templates
            .iter_mut()
            .filter_map(|template| template.policies.get_mut(name))
            .try_for_each(policy)?;
        for (_, quota) in next.quotas.iter_mut().filter(|(place, _)| place.1 == name) {
            for item in &mut quota.schedule {
                match &mut item.plan {
                    Planned::Change(changed, _) => policy(changed)?,
                    Planned::Override { cap: meanwhile, .. } => {
                        times(quota.policy.effective_of(*meanwhile).unwrap_or(0))?;
                        cap(meanwhile)?;
                    }
                }
            }
            policy(&mut quota.policy)?;
        }
        next.consumed
            .iter_mut()
            .filter(|(place, _)| place.1 == name)
            .try_for_each(|(_, used)| scale(used))?;
        let loans = next.transfers.values_mut().filter(|loan| loan.resource == name);
        loans.map(|loan| &mut loan.amount).try_for_each(scale)?;
        let parts =
            next.holds.values_mut().flat_map(|hold| &mut hold.parts).filter(|part| part.place.1 == name);
        parts.flat_map(|part| [&mut part.held, &mut part.used]).try_for_each(scale)?;
        let mut quotas = next.quotas.iter().filter(|(place, _)| place.1 == name);
        if self.is_wide()
            && (quotas.any(|(place, quota)| next.peak_limit(place, &quota.policy) >= UNCOUNTABLE)
                || next.holds.values().any(|hold| next.check_hold_bounds(&hold.parts).is_err()))
        {
            return None;
        }
        self.scopes
            .keys()
            .all(|path| next.holds_limits_below(path, name) || !self.holds_limits_below(path, name))
            .then_some(next)
    }

    fn holds_limits_below(&self, path: &str, name: &str) -> bool {
        let limit = |path: &str| self.quotas.get(&(path.to_string(), name.to_string()))?.policy.effective();
        let Some(ceiling) = limit(path) else { return true };
        let nearest = |below: &str| lineage(parent(below)?).into_iter().rfind(|above| limit(above).is_some());
        let below = self.scopes.keys().filter(|below| nearest(below).as_deref() == Some(path));
        let mut limits = below.filter_map(|below| limit(below));
        match self.scopes[&lineage(path)[0]].rules.as_ref().expect("a root has rules").child_policy {
            ChildPolicy::Unchecked => true,
            ChildPolicy::EachWithinParent => limits.all(|limit| limit <= ceiling),
            ChildPolicy::SumWithinParent => limits.sum::<i128>() <= ceiling,
        }
    }
}
