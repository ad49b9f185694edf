//! Masks: which fields of a policy are meant.
//!
//! In the ledger each single cap is a field, whose value is among the policy's caps. In a message they share the name
//! `cap_changes`, and that list has their values.

use quorate_ledger::Malformed;
use quorate_ledger::command::NewPolicy;
use quorate_ledger::tree::{MAX_CAPS, MAX_LABEL_CAPS, PolicyField};
use quorate_proto::v1;

use super::{number, policy, timing};

const CAP_CHANGES: &str = "cap_changes";

/// Enough to remove every cap and set as many others.
const MAX_CAP_CHANGES: usize = 2 * (MAX_CAPS + MAX_LABEL_CAPS);

/// The paths that name these fields.
pub(super) fn paths(fields: &[PolicyField]) -> Vec<String> {
    let named = PolicyField::named().filter(|(field, _)| fields.contains(field)).map(|(_, name)| name);
    let has_single_caps = fields.iter().any(|field| field.single_cap().is_some());
    named.chain(has_single_caps.then_some(CAP_CHANGES)).map(str::to_owned).collect()
}

/// The message of a policy, in which the single caps among `fields` are `cap_changes`.
pub(super) fn encode(fields: &[PolicyField], values: &NewPolicy) -> v1::Policy {
    let mut message = policy::encode_new(values);
    for name in fields.iter().filter_map(PolicyField::single_cap) {
        let selector = name.selector().map(|selector| format!(",{selector}"));
        if selector.is_some() { &mut message.label_caps } else { &mut message.caps }.clear();
        message.cap_changes.push(match values.pacing.named_cap(name) {
            Some(cap) => {
                format!("{}/{}{}", number::write(cap.amount), cap.every, selector.unwrap_or_default())
            }
            None => format!("none/{name}"),
        });
    }
    message
}

/// The fields that `paths` name, ascending; `None` for no paths, which means all. It moves the values of single caps
/// into the lists of `message`. `what` names the paths in errors.
pub(super) fn decode(
    what: &str,
    paths: &[String],
    message: &mut v1::Policy,
) -> Result<Option<Vec<PolicyField>>, Malformed> {
    if paths.is_empty() {
        return Ok(None);
    }
    let field = |path: &String| {
        let known = PolicyField::named().find(|(_, name)| name == path);
        known.map(|(field, _)| field).ok_or_else(|| {
            let names: Vec<_> = PolicyField::named().map(|(_, name)| name).chain([CAP_CHANGES]).collect();
            let problem = format!("names {path:?}, which is not one of {}", names.join(", "));
            Malformed::new(what, problem)
        })
    };
    let mut fields =
        paths.iter().filter(|path| *path != CAP_CHANGES).map(field).collect::<Result<Vec<_>, _>>()?;
    if paths.iter().any(|path| path == CAP_CHANGES) {
        add_single_caps(&mut fields, message)?;
    }
    fields.sort_unstable();
    fields.dedup();
    Ok(Some(fields))
}

/// As [`decode`] for a client's patch, with the values of just those fields. The limit is needed only if it is named.
pub(super) fn decode_patch(
    what: &str,
    paths: &[String],
    mut message: v1::Policy,
) -> Result<(Vec<PolicyField>, NewPolicy), Malformed> {
    if message.cap_changes.len() > MAX_CAP_CHANGES {
        let problem = format!("has {}; at most {MAX_CAP_CHANGES} are allowed", message.cap_changes.len());
        return Err(Malformed::new("policy.cap_changes", problem));
    }
    let mut fields = decode(what, paths, &mut message)?.unwrap_or_default();
    if PolicyField::are_whole(&fields) {
        let given = given(&message);
        let newer = PolicyField::NEWER.into_iter().filter(|(_, name)| given.iter().any(|path| path == name));
        fields.extend(newer.map(|(field, _)| field));
        fields.sort_unstable();
        fields.dedup();
    }
    let message = only(&fields, message);
    let values = if fields.contains(&PolicyField::Limit) {
        policy::decode_new("policy", Some(&message))?
    } else {
        policy::decode_new_terms("policy", &message)?
    };
    Ok((fields, values))
}

fn add_single_caps(fields: &mut Vec<PolicyField>, message: &mut v1::Policy) -> Result<(), Malformed> {
    if message.cap_changes.is_empty() {
        return Err(Malformed::new("policy.cap_changes", "is empty; give a cap like 20/day, or none/day"));
    }
    if !fields.contains(&PolicyField::Caps) {
        message.caps.clear();
    }
    if !fields.contains(&PolicyField::LabelCaps) {
        message.label_caps.clear();
    }
    for (at, text) in std::mem::take(&mut message.cap_changes).into_iter().enumerate() {
        let field = format!("policy.cap_changes[{at}]");
        let removed = text.strip_prefix("none/").map(|name| format!("0/{name}"));
        let name = timing::decode_cap_name(&field, removed.as_ref().unwrap_or(&text))?;
        if fields.contains(&name.list()) {
            let problem = format!("changes one of the {}, which are replaced as a whole too", name.list());
            return Err(Malformed::new(field, problem));
        }
        if removed.is_none() {
            if name.selector().is_some() { &mut message.label_caps } else { &mut message.caps }.push(text);
        }
        fields.push(PolicyField::Cap(name.into()));
    }
    Ok(())
}

/// The paths of the fields that a policy sets.
pub(super) fn given(message: &v1::Policy) -> Vec<String> {
    let is_set = |field| only(&[field], message.clone()) != v1::Policy::default();
    let named = PolicyField::named().filter_map(|(field, name)| is_set(field).then_some(name));
    named.chain((!message.cap_changes.is_empty()).then_some(CAP_CHANGES)).map(str::to_owned).collect()
}

/// A policy with nothing said but these fields.
pub(super) fn only(fields: &[PolicyField], said: v1::Policy) -> v1::Policy {
    let mut policy = v1::Policy::default();
    for field in fields {
        match field {
            PolicyField::Limit => policy.limit.clone_from(&said.limit),
            PolicyField::Soft => policy.soft.clone_from(&said.soft),
            PolicyField::Grace => policy.grace_ms = said.grace_ms,
            PolicyField::Burst => policy.burst.clone_from(&said.burst),
            PolicyField::MaxBurst => policy.max_burst_ms = said.max_burst_ms,
            PolicyField::Overcommit => policy.overcommit.clone_from(&said.overcommit),
            PolicyField::Enforcement => policy.enforcement = said.enforcement,
            PolicyField::OnReduce => policy.on_reduce = said.on_reduce,
            PolicyField::DefaultTtl => policy.default_ttl_ms = said.default_ttl_ms,
            PolicyField::MaxTtl => policy.max_ttl_ms = said.max_ttl_ms,
            PolicyField::AllowTransfer => policy.allow_transfer = said.allow_transfer,
            PolicyField::Period => policy.period.clone_from(&said.period),
            PolicyField::Anchor => policy.anchor.clone_from(&said.anchor),
            PolicyField::Zone => (policy.tz, policy.tz_rule) = (said.tz.clone(), said.tz_rule.clone()),
            PolicyField::Rollover => policy.rollover.clone_from(&said.rollover),
            PolicyField::CarryOverage => policy.carry_overage = said.carry_overage,
            PolicyField::Rate => policy.rate.clone_from(&said.rate),
            PolicyField::RateBurst => policy.rate_burst.clone_from(&said.rate_burst),
            PolicyField::CountDenials => policy.count_denials = said.count_denials,
            PolicyField::Caps => policy.caps.clone_from(&said.caps),
            PolicyField::LabelCaps => policy.label_caps.clone_from(&said.label_caps),
            PolicyField::RateRefund => policy.rate_refund = said.rate_refund,
            PolicyField::Guarantee => policy.guarantee.clone_from(&said.guarantee),
            PolicyField::Lend => policy.lend.clone_from(&said.lend),
            PolicyField::Weight => policy.weight.clone_from(&said.weight),
            PolicyField::Notice => policy.notice_ms = said.notice_ms,
            PolicyField::MaxRun => policy.max_run_ms = said.max_run_ms,
            PolicyField::HalfLife => policy.half_life_ms = said.half_life_ms,
            PolicyField::MinRun => policy.min_run_ms = said.min_run_ms,
            PolicyField::SharedPriority => policy.shared_priority = said.shared_priority,
            PolicyField::AutoApprove => policy.auto_approve.clone_from(&said.auto_approve),
            PolicyField::Autoscale => policy.autoscale.clone_from(&said.autoscale),
            // In `cap_changes` after `encode`, and in its list after `decode`.
            PolicyField::Cap(name) => {
                policy.cap_changes.clone_from(&said.cap_changes);
                match name.selector() {
                    Some(_) => policy.label_caps.clone_from(&said.label_caps),
                    None => policy.caps.clone_from(&said.caps),
                }
            }
        }
    }
    policy
}
