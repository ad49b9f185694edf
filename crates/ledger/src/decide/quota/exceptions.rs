//! How patches become exceptions, and how those lie over a template.

use super::policy;
use crate::tree::{Exceptions, PolicyField};
use crate::{Policy, Quota, ResourceId, Scope, State, rules};

/// These let a scope take more than its limit, so they must not outlast a downgrade.
const ENDED_BY_DOWNGRADE: [PolicyField; 5] = [
    PolicyField::Burst,
    PolicyField::MaxBurst,
    PolicyField::Enforcement,
    PolicyField::Rollover,
    PolicyField::AutoApprove,
];

/// The exceptions once a change of the `named` fields has led to a policy; `None` if the quota is manual then.
pub(crate) fn after_patch(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    policy: &Policy,
    named: Option<&[PolicyField]>,
) -> Option<Box<Exceptions>> {
    let named = named.filter(|_| state.has(rules::EXCEPTIONS) && state.is_assigned(scope.id, resource))?;
    if named.contains(&PolicyField::Limit) || named.contains(&PolicyField::Autoscale) {
        return None;
    }
    let template =
        state.winning_rule(scope).and_then(|rule| state.template(&rule.value.template)?.policy(resource));
    let is_handed_back = |field: &PolicyField| template.is_some_and(|it| it.agrees_on(policy, *field));
    let Exceptions { mut fields, values } =
        scope.quota(resource)?.exceptions().cloned().unwrap_or_else(Exceptions::none);
    fields.retain(|field| !named.contains(field));
    // A dormant exception has its value only there.
    let values = policy.changed(&values, Some(&fields));
    fields.extend(named.iter().filter(|field| !is_handed_back(field)));
    Some(Exceptions::of(fields, &values).into())
}

/// The policy of a template with the exceptions of a quota, and those exceptions if some of them end.
pub(crate) fn over_template(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    template: &Policy,
    is_another: bool,
) -> (Policy, Option<Box<Exceptions>>) {
    let Some(exceptions) = scope.quota(resource).and_then(Quota::exceptions) else {
        return (template.clone(), None);
    };
    let wanted = overlaid(template, exceptions);
    let is_cut = |present: &Policy| {
        let is_comparable = present.period_length() == wanted.period_length();
        wanted
            .effective()
            .is_some_and(|new| !is_comparable || present.effective().is_none_or(|old| new < old))
    };
    if !is_another || !state.declared_policy(scope, resource).is_some_and(|it| is_cut(&it)) {
        return (wanted, None);
    }
    let kept = exceptions.fields.iter().copied().filter(|field| !ENDED_BY_DOWNGRADE.contains(field));
    let kept = Exceptions::of(kept.collect(), &exceptions.values);
    (overlaid(template, &kept), (kept != *exceptions).then(|| kept.into()))
}

/// Leaves out the exceptions that would make the policy invalid, as an anchor without a period does.
fn overlaid(template: &Policy, Exceptions { fields, values }: &Exceptions) -> Policy {
    let valid = |base: &Policy, fields| {
        Some(base.changed(values, Some(fields))).filter(|it| policy::check(it).is_ok())
    };
    valid(template, fields).unwrap_or_else(|| {
        let groups =
            fields.chunk_by(|one, next| (*one, *next) == (PolicyField::Burst, PolicyField::MaxBurst));
        // Twice, since a time zone needs the caps that come after it.
        groups
            .clone()
            .chain(groups)
            .fold(template.clone(), |policy, group| valid(&policy, group).unwrap_or(policy))
    })
}
