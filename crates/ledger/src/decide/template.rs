//! Templates.

use std::sync::Arc;

use super::quota::policy;
use super::{Context, Decided, unchanged};
use crate::command::PutTemplate;
use crate::tree::Template;
use crate::{Body, Decision, Name, Rejection, ResourceId, Scope, malformed};

pub(crate) fn put(cx: Context<'_>, command: &PutTemplate) -> Decided {
    let state = cx.state;
    let mut unknown: Vec<Name> = Vec::new();
    let mut quotas = Vec::with_capacity(command.quotas.len());
    for (position, quota) in command.quotas.iter().enumerate() {
        let Some(resource) = state.resource_id(&quota.resource) else {
            unknown.push(quota.resource.clone());
            continue;
        };
        let policy = policy::resolve(state, resource, &quota.policy)
            .map_err(|error| malformed(format!("quotas[{position}].{}", error.field), error.problem))?;
        quotas.push((resource, policy));
    }
    if !unknown.is_empty() {
        return Err(Rejection::UnknownResources(unknown));
    }
    quotas.sort_by_key(|(resource, _)| *resource);
    let present = state.template(&command.name);
    let actual = present.map_or(0, |template| template.version);
    if let Some(expected) = command.if_version.filter(|expected| *expected != actual) {
        let template = command.name.clone();
        return Err(Rejection::TemplateVersionMismatch { template, expected, actual });
    }
    let template = Template {
        name: command.name.clone(),
        version: cx.state.next_template_version(actual),
        description: command.description.clone(),
        quotas,
    };
    match present {
        Some(present) if present.description == template.description && present.quotas == template.quotas => {
            Ok(unchanged("PutTemplate", actual))
        }
        _ => Ok(Decision::plain(Body::TemplatePut { template: Arc::new(template) })),
    }
}

/// Says that a template was applied to a scope, whose quotas are now as it says, but for some of
/// which something else was said.
pub(crate) fn applied(scope: &Scope, template: &Template, except: &[ResourceId]) -> Decision {
    let version = |resource: ResourceId| match except.contains(&resource) {
        true => 0,
        false => scope.account(resource).expect("the quotas of a template have been set").version,
    };
    let quotas = template.quotas.iter().map(|(resource, _)| (*resource, version(*resource))).collect();
    Decision::plain(Body::TemplateApplied {
        scope: scope.id,
        path: scope.path.clone(),
        template: template.name.clone(),
        version: template.version,
        quotas,
    })
}
