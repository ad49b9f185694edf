//! Applies the exceptions of a plan: each quota follows its assignment rule, apart from the given fields.

use super::{Done, Parts, within};
use crate::command::PlannedException;
use crate::decide::quota::{automatic, exceptions, policy};
use crate::tree::Exceptions;
use crate::{Quota, QuotaName, Rejection, malformed};

impl Parts<'_> {
    pub(super) fn exceptions(&mut self, planned: &[PlannedException]) -> Done {
        planned.iter().enumerate().try_for_each(|(at, exception)| {
            self.exception(exception)
                .map_err(|rejection| within(rejection, &format!("plan.exceptions[{at}].")))
        })
    }

    /// Rules act after the plan, so this does the rule's work for one quota.
    fn exception(&mut self, planned: &PlannedException) -> Done {
        let QuotaName { scope: path, resource: name } = &planned.quota;
        let (id, resource) = (self.scope_at(path)?, self.resource_id(name)?);
        let values = policy::at_scale(self.state, resource, &planned.policy).map_err(Rejection::Malformed)?;
        let wanted = Exceptions::of(planned.fields.clone(), &values);
        if self.state.exceptions_at((id, resource)) == Some(&wanted) {
            return Ok(());
        }
        // A dormant exception takes effect later without a check, so this is checked even if the policy stays as it is.
        self.permit(|may| may.quota(path))?;

        let (state, scope) = (&*self.state, self.state.scope(id));
        let template =
            state.winning_rule(scope).and_then(|rule| state.template(&rule.value.template)?.policy(resource));
        let Some(template) = template else {
            let problem =
                format!("is {name}, and no rule assigns {path} a quota on it; declare it under scopes");
            return Err(malformed("resource", problem));
        };
        let template = state.keeping_scaled_limit(scope, resource, template);
        let declared =
            exceptions::overlaid(scope.quota(resource).unwrap_or(&Quota::inheriting()), &template, &wanted);
        let (policy, source) = state
            .assignable(scope, resource, &declared)
            .ok_or_else(|| Rejection::OnLoan(state.loans(id, resource).map(|loan| loan.id).collect()))?;
        let decision = automatic::assign(self.context(), scope, resource, policy)?
            .edited(|details| details.exceptions = Some(wanted.into()));
        self.permit(|may| may.decision(&decision))?;
        self.check_guarantees(&decision.body)?;
        self.check_room()?;
        self.touched += decision.touched.len();
        // Its limit nests like any other that a rule assigns, and not like those of the plan.
        let places = self.places.len();
        self.fold(decision);
        self.places.truncate(places);

        if let Some(decision) = self.state.source_change(id, resource, source) {
            self.check_room()?;
            // The event repeats the whole assignment.
            self.touched += self.state.assignment(id).map_or(0, |assignment| assignment.quotas.len());
            self.fold(decision);
        }
        self.check_touched()
    }
}
