//! Applies the prices of a plan, and its exceptions from rules and from limit nesting.

use std::cmp::Ordering;

use super::{Done, Parts, prune, within};
use crate::access::Permission;
use crate::command::{Action, DeleteQuota, Plan, SetPrice};
use crate::decide::price::check_form;
use crate::decide::quota::place::{check_where_it_is, exceeded_limits};
use crate::money::{PriceKey, step_at};
use crate::{Name, Path, QuotaName, Rejection, ResourceId, ScopeId, rules};

impl Parts<'_> {
    pub(super) fn supplement(&mut self, plan: &Plan) -> Done {
        for quota in &plan.oversubscribed {
            self.oversubscribed.insert((self.scope_at(&quota.scope)?, self.resource_id(&quota.resource)?));
        }
        plan.absent.iter().try_for_each(|quota| self.keep_absent(quota))?;
        plan.prices.iter().enumerate().try_for_each(|(at, price)| {
            self.price(price).map_err(|rejection| within(rejection, &format!("plan.prices[{at}].")))
        })
    }

    pub(super) fn resource_id(&self, name: &Name) -> Result<ResourceId, Rejection> {
        self.state.resource_id(name).ok_or_else(|| Rejection::UnknownResources(vec![name.clone()]))
    }

    fn price(&mut self, price: &SetPrice) -> Done {
        let key = PriceKey {
            scope: price.scope.as_ref().map(|path| self.scope_at(path)).transpose()?,
            resource: self.resource_id(&price.resource)?,
            budget: self.resource_id(&price.into)?,
        };
        let current =
            step_at(self.state.price_steps(key, price.entry.as_ref()), self.now).and_then(|step| step.amount);
        // A price is not optional until it is declared so.
        let is_undeclared = price.is_requirement()
            && self.state.has(rules::UNLISTED_LABELS_REFUSED)
            && self.state.declares_required(key, self.now).is_none();
        if current == price.unit_price() && !is_undeclared && check_form(self.context(), price, key).is_ok() {
            return Ok(());
        }
        self.act(Action::SetPrice(Box::new(price.clone())))
    }

    fn keep_absent(&mut self, quota: &QuotaName) -> Done {
        let (scope, resource) = (self.scope_at(&quota.scope)?, self.resource_id(&quota.resource)?);
        if self.state.scope(scope).quota(resource).is_some() {
            let delete = DeleteQuota {
                scope: quota.scope.clone(),
                resource: quota.resource.clone(),
                if_version: None,
            };
            let deletions = prune::unobstructed(self.context(), vec![Action::DeleteQuota(delete).into()])?;
            deletions.iter().try_for_each(|deletion| self.run(deletion))?;
        }
        if let Some(decision) = self.state.exemption(self.state.scope(scope), resource) {
            self.permit(|may| may.quota(&quota.scope))?;
            self.check_room()?;
            // The event repeats the whole assignment.
            self.touched += self.state.assignment(scope).map_or(0, |assignment| assignment.quotas.len());
            self.check_touched()?;
            self.fold(decision);
        }
        Ok(())
    }

    /// Exceeding an oversubscribed limit takes the permissions of a forced cut of it.
    pub(super) fn check_nesting(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        trend: Option<Ordering>,
    ) -> Done {
        if self.oversubscribed.is_empty() && trend.is_none() {
            return check_where_it_is(self.state, scope, resource);
        }
        // A raise can only worsen an excess above, and a cut only one below.
        let worsened = exceeded_limits(self.state, scope, resource).filter(|(exceeded, _)| {
            trend.is_none_or(|trend| if exceeded.id == scope { trend.is_lt() } else { trend.is_gt() })
        });
        let forced = worsened.map(|(exceeded, conflict)| {
            self.oversubscribed
                .contains(&(exceeded.id, resource))
                .then(|| exceeded.path.clone())
                .ok_or(conflict)
        });
        for path in forced.collect::<Result<Vec<_>, _>>()? {
            self.permit_forced_cut(&path)?;
        }
        Ok(())
    }

    /// As [`Self::check_nesting`], for guarantees.
    pub(super) fn check_baseline(&mut self) -> Done {
        let mut baseline = std::mem::take(&mut self.guarantees);
        for place in std::mem::take(&mut self.oversubscribed) {
            if baseline.waive(self.context(), place) {
                self.permit_forced_cut(&self.state.scope(place.0).path.clone())?;
            }
        }
        baseline.check(self.context())
    }

    fn permit_forced_cut(&mut self, path: &Path) -> Done {
        self.permit(|may| may.quota(path).and_then(|()| may.change(Permission::Force, path)))
    }
}
