//! Retrying clamped quotas when a limit above them rises. A scan does that, in bounded steps.

use crate::automation::{Assignment, Purpose};
use crate::tree::{ChildPolicy, IncreaseState};
use crate::{Body, Policy, ResourceId, ScopeId, State, rules};

/// With more clamped scopes than this, a raise starts its scan without looking for one below it.
const MAX_SEARCHED: usize = 256;

impl State {
    #[inline]
    pub(super) fn retry_clamps(&mut self, body: &Body) {
        if self.automation.clamped_scopes().len() == 0 || !self.has(rules::RETRIED_CLAMPS) {
            return;
        }
        if let Some((scope, resource)) = lasting_raise(body)
            && self.may_have_clamps_below(scope, resource)
        {
            self.begin_scan(scope, Purpose::Rules);
        }
    }

    fn may_have_clamps_below(&self, top: ScopeId, resource: Option<ResourceId>) -> bool {
        let mut clamped = self.automation.clamped_scopes();
        let is_below = |(scope, assignment): (ScopeId, &Assignment)| {
            scope != top
                && self.is_within(scope, top)
                && assignment.clamped().any(|id| resource.is_none_or(|raised| raised == id))
        };
        !self.scope(top).children.is_empty() && (clamped.len() > MAX_SEARCHED || clamped.any(is_below))
    }
}

/// The scope below which an event allows more, and the resource unless that holds for all. A loan or a temporary raise
/// does not count, since the limits below would outlast it.
fn lasting_raise(body: &Body) -> Option<(ScopeId, Option<ResourceId>)> {
    match body {
        Body::QuotaSet { scope, resource, policy, previous, .. } => {
            previous.as_ref().is_none_or(|old| allows_more(old, policy)).then_some((*scope, Some(*resource)))
        }
        Body::QuotaDeleted { scope, resource, .. } => Some((*scope, Some(*resource))),
        Body::QuotaTransferred { to, resource, until: None, .. } => Some((to.scope, Some(*resource))),
        Body::Increase(event)
            if event.increase.state == IncreaseState::Approved
                && event.increase.approved.is_some_and(|raise| raise.until.is_none()) =>
        {
            Some((event.scope, Some(event.resource)))
        }
        Body::ScopeUpdated { scope, rules: Some(rules), .. }
            if rules.child_policy != ChildPolicy::SumWithinParent =>
        {
            Some((*scope, None))
        }
        _ => None,
    }
}

fn allows_more(old: &Policy, new: &Policy) -> bool {
    let limit_rises = old.effective().is_some_and(|old| new.effective().is_none_or(|new| new > old));
    limit_rises
        || new.sharing().guaranteed() > old.sharing().guaranteed()
        || new.period_length() != old.period_length()
}
