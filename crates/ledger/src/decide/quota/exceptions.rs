//! How patches become exceptions, and how those lie over a template.

use super::policy;
use super::tier_change::TierChange;
use crate::tree::{Exceptions, PolicyField};
use crate::{Policy, Quota, ResourceId, Scope, State, rules};

/// These let a scope take more than its limit, so they must not outlast a downgrade.
const ENDED_BY_DOWNGRADE: [PolicyField; 7] = [
    PolicyField::Overcommit,
    PolicyField::Period,
    PolicyField::Burst,
    PolicyField::MaxBurst,
    PolicyField::Enforcement,
    PolicyField::Rollover,
    PolicyField::AutoApprove,
];

/// Whether an assigned quota stays so after a change of the `named` fields, or of its whole policy.
pub(crate) fn keeps_tier(state: &State, named: Option<&[PolicyField]>) -> bool {
    state.has(rules::EXCEPTIONS) && named.is_some_and(|named| !named.iter().any(PolicyField::ends_tier))
}

/// The exceptions once a change of the `named` fields has led to a policy; `None` if the quota is manual then.
pub(crate) fn after_patch(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    policy: &Policy,
    named: Option<&[PolicyField]>,
) -> Option<Box<Exceptions>> {
    let named = named.filter(|_| keeps_tier(state, named) && state.is_assigned(scope.id, resource))?;
    let template =
        state.winning_rule(scope).and_then(|rule| state.template(&rule.value.template)?.policy(resource));
    let is_handed_back = |field: &PolicyField| template.is_some_and(|it| it.agrees_on(policy, field));
    let Exceptions { mut fields, values } =
        scope.quota(resource)?.exceptions().cloned().unwrap_or_else(Exceptions::none);
    if named.iter().any(|field| field.single_cap().is_some()) {
        // Caps that are not in force end here, or they could pile up over many templates.
        fields.retain(|field| {
            let Some(name) = field.single_cap() else { return true };
            policy.agrees_on(&values, field)
                && (policy.pacing().named_cap(name).is_some()
                    || template.is_some_and(|template| template.pacing().named_cap(name).is_some()))
        });
    }
    // An exception of a whole list includes its single caps.
    let named: Vec<_> =
        named.iter().map(|field| list_among(field, &fields).unwrap_or(field).clone()).collect();
    fields.retain(|field| !named.contains(field) && list_among(field, &named).is_none());
    // A dormant exception has its value only there.
    let values = policy.changed(&values, Some(&fields));
    fields.extend(named.into_iter().filter(|field| !is_handed_back(field)));
    Some(Exceptions::of(fields, &values).into())
}

/// The list that a single cap belongs to, if `fields` has it.
fn list_among<'a>(field: &PolicyField, fields: &'a [PolicyField]) -> Option<&'a PolicyField> {
    let list = field.single_cap()?.list();
    fields.iter().find(|other| **other == list)
}

/// The policy of a template with the exceptions of a quota, and those exceptions if some of them end.
pub(crate) fn over_template(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    template: &Policy,
    change: Option<TierChange<'_>>,
) -> (Policy, Option<Box<Exceptions>>) {
    let Some((quota, exceptions)) = scope.quota(resource).and_then(|it| Some((it, it.exceptions()?))) else {
        return (template.clone(), None);
    };
    let wanted = overlaid(quota, template, exceptions);
    // A clamp or an exception of the period hides a downgrade from the comparison of the policies.
    let previous = state.assignment(scope.id).and_then(|it| state.template(it.template()?)?.policy(resource));
    let downgrades = previous.is_some_and(|it| is_downgrade(it, template))
        || state.declared_policy(scope, resource).is_some_and(|it| is_downgrade(&it, &wanted));
    let ends = |field: &PolicyField| {
        downgrades && ENDED_BY_DOWNGRADE.contains(field)
            || change.is_some_and(|it| it.ends_exception(field, &exceptions.values))
    };
    if !downgrades && !exceptions.fields.iter().any(ends) {
        return (wanted, None);
    }
    let kept = exceptions.fields.iter().filter(|field| !ends(field)).cloned();
    let kept = Exceptions::of(kept.collect(), &exceptions.values);
    (overlaid(quota, template, &kept), (kept != *exceptions).then(|| kept.into()))
}

pub(super) fn is_downgrade(old: &Policy, new: &Policy) -> bool {
    new.effective().is_some() && (old.effective().is_none() || old.ends_increases(new).is_some())
}

/// Leaves out the exceptions that would make the policy invalid, as an anchor without a period does. A guarantee is
/// lowered to the limit, since the rest would only keep others out.
pub(crate) fn overlaid(
    quota: &Quota,
    template: &Policy,
    Exceptions { fields, values }: &Exceptions,
) -> Policy {
    let valid = |base: &Policy, fields: &[PolicyField]| {
        let mut policy = base.changed(values, Some(fields));
        if let Some(limit) = quota.nested_limit(&policy).filter(|_| fields.contains(&PolicyField::Guarantee))
        {
            policy = policy.with_guarantee(policy.sharing().guarantee.min(Some(limit)));
        }
        Some(policy).filter(|it| policy::check(it).is_ok())
    };
    valid(template, fields).unwrap_or_else(|| {
        let groups =
            fields.chunk_by(|one, next| matches!((one, next), (PolicyField::Burst, PolicyField::MaxBurst)));
        // Twice, since a time zone needs the caps that come after it.
        groups
            .clone()
            .chain(groups)
            .fold(template.clone(), |policy, group| valid(&policy, group).unwrap_or(policy))
    })
}
