//! Plans: everything there should be, as one document.
//!
//! Fields are named in errors from "plan" on. Knows nothing of what there is: that is compared in
//! the ledger.

use quorate_ledger::Malformed;
use quorate_ledger::command::{Plan, PlannedException, PlannedQuota, PlannedScope, SetPrice};
use quorate_ledger::outcome::QuotaName;
use quorate_proto::v1;

use super::command::{
    decode_resource, encode_labels, encode_planned_template, encode_resource, labels, name, path,
    planned_template, timed, tree, within,
};
use super::{access, automation, mask, policy};

/// A plan of at most `most` items.
pub fn decode(message: v1::Plan, prune: bool, most: usize) -> Result<Plan, Malformed> {
    let keeps: Vec<bool> = message.scopes.iter().map(|scope| prune && scope.keep_unnamed).collect();
    let mut plan = Plan {
        grants: list("grants", message.grants, |grant| {
            access::assignment(&grant.principal, &grant.role, &grant.scope)
        })?,
        rules: list("rules", message.rules, |rule| automation::decode_rule(&rule))?,
        prices: list("prices", message.prices, planned_price)?,
        absent: list("absent_quotas", message.absent_quotas, quota_name)?,
        oversubscribed: list("oversubscribed_quotas", message.oversubscribed_quotas, quota_name)?,
        exceptions: list("exceptions", message.exceptions, planned_exception)?,
        resources: list("resources", message.resources, |resource| {
            decode_resource(&resource).map_err(|error| {
                let field = error.field.strip_prefix("resource.").unwrap_or(&error.field).to_owned();
                Malformed { field, ..error }
            })
        })?,
        templates: list("templates", message.templates, planned_template)?,
        scopes: list("scopes", message.scopes, planned_scope)?,
        prune,
        keep_unnamed: Default::default(),
    };
    let kept = plan.scopes.iter().zip(keeps).filter(|(_, keeps)| *keeps);
    plan.keep_unnamed = kept.map(|(scope, _)| scope.path.clone()).collect();
    plan.checked(most)
}

/// The message of a plan. Whether it prunes is a matter of the request around it.
pub fn encode(plan: &Plan) -> v1::Plan {
    let scope = |scope: &PlannedScope| encode_planned_scope(scope, plan.keep_unnamed.contains(&scope.path));
    v1::Plan {
        resources: plan.resources.iter().map(encode_resource).collect(),
        templates: plan.templates.iter().map(encode_planned_template).collect(),
        scopes: plan.scopes.iter().map(scope).collect(),
        rules: plan.rules.iter().map(|(named, rule)| automation::encode_rule(named, rule)).collect(),
        grants: plan.grants.iter().map(access::encode_assignment).collect(),
        prices: plan.prices.iter().map(encode_planned_price).collect(),
        absent_quotas: plan.absent.iter().map(encode_quota_name).collect(),
        oversubscribed_quotas: plan.oversubscribed.iter().map(encode_quota_name).collect(),
        exceptions: plan.exceptions.iter().map(encode_planned_exception).collect(),
    }
}

fn list<M, T>(
    field: &str,
    items: Vec<M>,
    decode: impl Fn(M) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let one = |(at, item)| decode(item).map_err(|error| within(&format!("plan.{field}[{at}]"), error));
    items.into_iter().enumerate().map(one).collect()
}

fn planned_price(price: v1::PlannedPrice) -> Result<SetPrice, Malformed> {
    let v1::PlannedPrice { resource, scope, amount, per_hour, per_million, labels, into } = price;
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
}

fn encode_planned_price(price: &SetPrice) -> v1::PlannedPrice {
    let v1::SetPriceRequest { resource, scope, amount, per_hour, per_million, labels, into, .. } =
        timed::encode_set_price(price);
    v1::PlannedPrice { resource, scope, amount, per_hour, per_million, labels, into }
}

fn planned_exception(message: v1::PlannedException) -> Result<PlannedException, Malformed> {
    let v1::PlannedException { scope, resource, policy, cleared } = message;
    let quota = quota_name(v1::QuotaName { scope, resource })?;
    let policy = policy.unwrap_or_default();
    let given = mask::given(&policy);
    if let Some(both) = cleared.iter().find(|path| given.contains(path)) {
        return Err(Malformed::new("cleared", format!("names {both}, which policy sets: keep one")));
    }
    let (fields, policy) = mask::decode_patch("cleared", &[given, cleared].concat(), policy)?;
    Ok(PlannedException { quota, fields, policy })
}

fn encode_planned_exception(exception: &PlannedException) -> v1::PlannedException {
    let PlannedException { quota, fields, policy } = exception;
    let policy = mask::only(fields, mask::encode(fields, policy));
    let (given, mut cleared) = (mask::given(&policy), mask::paths(fields));
    cleared.retain(|path| !given.contains(path));
    let v1::QuotaName { scope, resource } = encode_quota_name(quota);
    v1::PlannedException { scope, resource, policy: (!given.is_empty()).then_some(policy), cleared }
}

fn quota_name(quota: v1::QuotaName) -> Result<QuotaName, Malformed> {
    Ok(QuotaName { scope: path("scope", &quota.scope)?, resource: name("resource", &quota.resource)? })
}

fn encode_quota_name(quota: &QuotaName) -> v1::QuotaName {
    v1::QuotaName { scope: quota.scope.to_string(), resource: quota.resource.to_string() }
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

fn encode_planned_scope(scope: &PlannedScope, keep_unnamed: bool) -> v1::PlannedScope {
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
        keep_unnamed,
    }
}
