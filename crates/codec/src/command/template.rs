//! Commands on templates, and whole plans.

use quorate_ledger::Malformed;
use quorate_ledger::command::{Action, ApplyTemplate, MAX_BATCH, Plan, PutTemplate, TemplateQuota};
use quorate_proto::v1;

use super::{Message, name, path};
use crate::{plan, policy};

pub(super) fn put_template(message: v1::PutTemplateRequest) -> Result<Action, Malformed> {
    let v1::PutTemplateRequest { name, description, quotas, if_version, .. } = message;
    planned_template(v1::PlannedTemplate { name, description, quotas, if_version }).map(Action::PutTemplate)
}

pub(super) fn encode_put_template(command: &PutTemplate) -> v1::PutTemplateRequest {
    let v1::PlannedTemplate { name, description, quotas, if_version } = encode_planned_template(command);
    v1::PutTemplateRequest { name, description, quotas, if_version, ..Default::default() }
}

pub(super) fn apply_template(message: &v1::ApplyTemplateRequest) -> Result<Action, Malformed> {
    Ok(Action::ApplyTemplate(ApplyTemplate {
        scope: path("scope", &message.scope)?,
        template: name("template", &message.template)?,
        if_template_version: message.if_template_version,
    }))
}

pub(super) fn encode_apply_template(command: &ApplyTemplate) -> v1::ApplyTemplateRequest {
    v1::ApplyTemplateRequest {
        scope: command.scope.to_string(),
        template: command.template.to_string(),
        if_template_version: command.if_template_version,
        ..Default::default()
    }
}

pub(super) fn apply_plan(message: Option<v1::Plan>, prune: bool) -> Result<Action, Malformed> {
    let message = message.ok_or_else(|| Malformed::new("plan", "is missing"))?;
    Ok(Action::ApplyPlan(Box::new(plan::decode(message, prune, MAX_BATCH)?)))
}

pub(super) fn encode_apply_plan(command: &Plan) -> Message {
    let plan = Some(plan::encode(command));
    if command.prune {
        Message::ApplyAndPrune(v1::ApplyAndPruneRequest { plan, ..Default::default() })
    } else {
        Message::ApplyPlan(v1::ApplyPlanRequest { plan, ..Default::default() })
    }
}

pub(crate) fn planned_template(message: v1::PlannedTemplate) -> Result<PutTemplate, Malformed> {
    let quotas = message.quotas.iter().enumerate().map(|(position, quota)| {
        Ok(TemplateQuota {
            resource: name(&format!("quotas[{position}].resource"), &quota.resource)?,
            policy: policy::decode_new(&format!("quotas[{position}].policy"), quota.policy.as_ref())?,
        })
    });
    let quotas = quotas.collect::<Result<_, Malformed>>()?;
    PutTemplate::new(name("name", &message.name)?, message.description, quotas, message.if_version)
}

pub(crate) fn encode_planned_template(template: &PutTemplate) -> v1::PlannedTemplate {
    let quotas = template.quotas.iter().map(|quota| v1::ResourcePolicy {
        resource: quota.resource.to_string(),
        policy: Some(policy::encode_new(&quota.policy)),
    });
    v1::PlannedTemplate {
        name: template.name.to_string(),
        description: template.description.clone(),
        quotas: quotas.collect(),
        if_version: template.if_version,
    }
}
