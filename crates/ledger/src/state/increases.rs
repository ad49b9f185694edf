//! Finding requests for more quota by their ids, and the rights to them.

use quorate_base::reason;

use super::State;
use crate::access::{ANONYMOUS, Permission, Permissions, Rights};
use crate::tree::{Cap, Increase, IncreaseId, IncreaseTarget, cap_id};
use crate::{Amount, LogTime, Path, Quota, Rejection, ResourceId, Scope, refusal};

pub fn unknown_increase(id: IncreaseId) -> Rejection {
    refusal(
        reason::UNKNOWN_INCREASE,
        format!(
            "there is no increase {id} that the caller may read, or its quota no longer keeps it; see: quorate increase list"
        ),
    )
}

/// A request with its quota.
#[derive(Clone, Copy)]
pub struct PlacedIncrease<'a> {
    pub scope: &'a Scope,
    pub resource: ResourceId,
    pub quota: &'a Quota,
    pub increase: &'a Increase,
}

impl PlacedIncrease<'_> {
    pub(crate) fn is_own(self, principal: &str) -> bool {
        &*self.increase.asked_by == if principal.is_empty() { ANONYMOUS } else { principal }
    }

    pub fn is_readable(self, rights: &Rights, principal: &str) -> bool {
        let granted = rights.at(self.scope.path.as_str());
        granted.has_any(Permissions::of(&[Permission::View, Permission::Quotas]))
            || granted.has(Permission::Ask) && self.is_own(principal)
    }

    pub fn awaits_decision_by(self, rights: &Rights) -> bool {
        self.quota.open_increase() == Some(self.increase)
            && rights.at(self.scope.path.parent().as_ref().map_or("", Path::as_str)).has(Permission::Quotas)
    }
}

impl State {
    pub fn increases_from(&self, first: IncreaseId) -> impl Iterator<Item = PlacedIncrease<'_>> {
        self.increases.range(first..).filter_map(|(id, &(scope, resource))| {
            let quota = self.quota_at((scope, resource))?;
            let increase = quota.kept_increases().find(|it| it.id == *id)?;
            Some(PlacedIncrease { scope: self.scope(scope), resource, quota, increase })
        })
    }

    /// The present amount of a request's limit, cap or guarantee, and the use and holds that count against it.
    pub fn increase_figures(&self, placed: PlacedIncrease<'_>, now: LogTime) -> [Option<Amount>; 2] {
        let (place, target) = ((placed.scope.id, placed.resource), &placed.increase.target);
        let Some(account) = placed.scope.account(placed.resource) else { return [None; 2] };
        let standing = self.standing(place.0, account, now);
        match target {
            IncreaseTarget::Limit => {
                let soft = placed.quota.policy.enforced_soft_limit().filter(|_| placed.increase.is_soft);
                [soft.map(|soft| placed.quota.lifted(soft, now)).or(standing.limit), Some(standing.taken())]
            }
            IncreaseTarget::Guarantee => [placed.quota.policy.sharing().guarantee, Some(standing.taken())],
            IncreaseTarget::Cap(..) => {
                let plain = self
                    .cap_rooms(place.0, account, now)
                    .map(|(cap, _, room)| (cap_id(cap.every, None), cap, room));
                let labelled =
                    self.label_cap_meters(place, now).map(|it| (it.of.id(), it.cap, it.tightest().1.room));
                let found = plain.chain(labelled).find(|(id, ..)| Some(*id) == target.cap_id());
                found.map_or([None; 2], |(_, Cap { amount, .. }, room)| {
                    [amount, amount.total(amount.units() - room)].map(Some)
                })
            }
        }
    }

    pub fn increase(&self, id: IncreaseId) -> Option<PlacedIncrease<'_>> {
        self.increases_from(id).next().filter(|found| found.increase.id == id)
    }
}
