//! Plans: everything there should be, as one document.
//!
//! Fields are named in errors from "plan" on. Knows nothing of what there is: that is compared in
//! the ledger.

use quorate_ledger::command::{
    ApplyAndPrune, MAX_BATCH, Plan, PlanWithGrants, PlannedQuota, PlannedScope, Supplement,
};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::{Command, Malformed};
use quorate_proto::v1;

use super::command::{
    decode_resource, encode_labels, encode_planned_template, encode_resource, labels, name, path,
    planned_template, timed, tree, within,
};
use super::{access, automation, policy};

/// A plan from its message; fields are named from "plan" on. A [`Plan`] has no room for grants, so they are refused.
pub fn decode(message: v1::Plan) -> Result<Plan, Malformed> {
    if let Some(field) = other_list(&message) {
        return Err(Malformed::new(field, "can only be decoded with the command that applies the plan"));
    }
    decode_up_to(message, MAX_BATCH)
}

/// The first list of a message that has items and is no part of a [`Plan`].
fn other_list(message: &v1::Plan) -> Option<&'static str> {
    let lists = [
        ("plan.grants", message.grants.len()),
        ("plan.rules", message.rules.len()),
        ("plan.prices", message.prices.len()),
        ("plan.absent_quotas", message.absent_quotas.len()),
        ("plan.oversubscribed_quotas", message.oversubscribed_quotas.len()),
    ];
    lists.into_iter().find(|(_, items)| *items > 0).map(|(field, _)| field)
}

/// The command that applies a plan of at most `most` items, with or without pruning.
pub fn decode_command(message: v1::Plan, prune: bool, most: usize) -> Result<Command, Malformed> {
    let keeps: Vec<bool> = message.scopes.iter().map(|scope| scope.keep_unnamed).collect();
    let grants =
        message.grants.iter().enumerate().map(|(position, v1::RoleGrant { principal, role, scope })| {
            access::assignment(principal, role, scope)
                .map_err(|error| within(&format!("plan.grants[{position}]"), error))
        });
    let grants = grants.collect::<Result<_, _>>()?;
    let rules = message.rules.iter().enumerate().map(|(position, rule)| {
        automation::decode_rule(rule).map_err(|error| within(&format!("plan.rules[{position}]"), error))
    });
    let rules = rules.collect::<Result<_, _>>()?;
    let supplement = supplement(&message)?;
    let plan = decode_up_to(message, most)?;
    let supplement = supplement.checked(&plan, most)?;
    let plan = if prune {
        let kept = plan.scopes.iter().zip(keeps).filter(|(_, keeps)| *keeps);
        let keep_unnamed = kept.map(|(scope, _)| scope.path.clone()).collect();
        Command::ApplyAndPrune(Box::new(ApplyAndPrune { plan, keep_unnamed }))
    } else {
        Command::ApplyPlan(plan)
    };
    PlanWithGrants::with_supplement(plan, grants, rules, supplement)
}

fn supplement(message: &v1::Plan) -> Result<Supplement, Malformed> {
    fn list<M, T>(
        field: &str,
        items: &[M],
        decode: impl Fn(&M) -> Result<T, Malformed>,
    ) -> Result<Vec<T>, Malformed> {
        let one = |(at, item)| decode(item).map_err(|error| within(&format!("plan.{field}[{at}]"), error));
        items.iter().enumerate().map(one).collect()
    }
    let price = |price: &v1::PlannedPrice| {
        let v1::PlannedPrice { resource, scope, amount, per_hour, per_million, labels, into } = price.clone();
        timed::price(&v1::SetPriceRequest {
            resource,
            scope,
            amount,
            per_hour,
            per_million,
            labels,
            into,
            ..Default::default()
        })
    };
    let quota = |quota: &v1::QuotaName| {
        Ok(QuotaName { scope: path("scope", &quota.scope)?, resource: name("resource", &quota.resource)? })
    };
    Ok(Supplement {
        prices: list("prices", &message.prices, price)?,
        absent: list("absent_quotas", &message.absent_quotas, quota)?,
        oversubscribed: list("oversubscribed_quotas", &message.oversubscribed_quotas, quota)?,
    })
}

/// Appends to the lists of a message.
pub fn add_supplement(message: &mut v1::Plan, supplement: &Supplement) {
    let quota = |quota: &QuotaName| v1::QuotaName {
        scope: quota.scope.to_string(),
        resource: quota.resource.to_string(),
    };
    message.prices.extend(supplement.prices.iter().map(|price| {
        let v1::SetPriceRequest { resource, scope, amount, per_hour, per_million, labels, into, .. } =
            timed::encode_set_price(price);
        v1::PlannedPrice { resource, scope, amount, per_hour, per_million, labels, into }
    }));
    message.absent_quotas.extend(supplement.absent.iter().map(quota));
    message.oversubscribed_quotas.extend(supplement.oversubscribed.iter().map(quota));
}

pub(super) fn encode_apply_and_prune(command: &ApplyAndPrune) -> v1::ApplyAndPruneRequest {
    let mut plan = encode(&command.plan);
    for (message, scope) in plan.scopes.iter_mut().zip(&command.plan.scopes) {
        message.keep_unnamed = command.keep_unnamed.contains(&scope.path);
    }
    v1::ApplyAndPruneRequest { plan: Some(plan), ..Default::default() }
}

fn decode_up_to(message: v1::Plan, most: usize) -> Result<Plan, Malformed> {
    let has_other_list = other_list(&message).is_some();
    let resources = message.resources.iter().enumerate().map(|(position, resource)| {
        decode_resource(resource).map_err(|error| {
            let field = error.field.strip_prefix("resource.").unwrap_or(&error.field).to_owned();
            within(&format!("plan.resources[{position}]"), Malformed { field, ..error })
        })
    });
    let templates = message.templates.into_iter().enumerate().map(|(position, template)| {
        planned_template(template).map_err(|error| within(&format!("plan.templates[{position}]"), error))
    });
    let scopes = message.scopes.into_iter().enumerate().map(|(position, scope)| {
        planned_scope(scope).map_err(|error| within(&format!("plan.scopes[{position}]"), error))
    });
    let plan = Plan {
        resources: resources.collect::<Result<_, _>>()?,
        templates: templates.collect::<Result<_, _>>()?,
        scopes: scopes.collect::<Result<_, _>>()?,
    };
    if plan.size() == 0 && has_other_list { Ok(plan) } else { plan.checked_up_to(most) }
}

/// The message of a plan.
pub fn encode(plan: &Plan) -> v1::Plan {
    v1::Plan {
        resources: plan.resources.iter().map(encode_resource).collect(),
        templates: plan.templates.iter().map(encode_planned_template).collect(),
        scopes: plan.scopes.iter().map(encode_planned_scope).collect(),
        ..Default::default()
    }
}

fn planned_scope(message: v1::PlannedScope) -> Result<PlannedScope, Malformed> {
    let quotas = message.quotas.iter().enumerate().map(|(position, quota)| {
        Ok(PlannedQuota {
            resource: name(&format!("quotas[{position}].resource"), &quota.resource)?,
            policy: policy::decode_new(&format!("quotas[{position}].policy"), quota.policy.as_ref())?,
        })
    });
    Ok(PlannedScope {
        path: path("path", &message.path)?,
        kind: tree::kind("kind", &message.kind)?,
        labels: message.labels.map(|said| labels("labels", said.labels)).transpose()?,
        schema: tree::schema("schema", &message.schema)?,
        child_policy: tree::child_policy("child_policy", message.child_policy)?,
        template: (!message.template.is_empty()).then(|| name("template", &message.template)).transpose()?,
        quotas: quotas.collect::<Result<_, Malformed>>()?,
    })
}

fn encode_planned_scope(scope: &PlannedScope) -> v1::PlannedScope {
    let quotas = scope.quotas.iter().map(|quota| v1::ResourcePolicy {
        resource: quota.resource.to_string(),
        policy: Some(policy::encode_new(&quota.policy)),
    });
    v1::PlannedScope {
        path: scope.path.to_string(),
        kind: tree::encode_kind(scope.kind.as_ref()),
        labels: scope.labels.as_ref().map(|labels| v1::Labels { labels: encode_labels(labels) }),
        schema: tree::encode_schema(scope.schema.as_ref()),
        child_policy: tree::encode_said_child_policy(scope.child_policy).into(),
        template: tree::encode_kind(scope.template.as_ref()),
        quotas: quotas.collect(),
        keep_unnamed: false,
    }
}
