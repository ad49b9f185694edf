//! Where quotas are not what the template of their scope says.

use std::borrow::Cow;

use crate::automation::Source;
use crate::tree::Applied;
use crate::{Name, Policy, ResourceId, ScopeId, State};

/// A scope that is not what its template says now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drift {
    /// The scope.
    pub scope: ScopeId,
    /// The template that was last applied to it.
    pub template: Name,
    /// The version that was applied.
    pub applied: u64,
    /// The version there is now.
    pub current: u64,
    /// By resource, ascending; none when only the versions of the template differ.
    pub quotas: Vec<QuotaDrift>,
}

/// A quota that is not what the template of its scope says now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaDrift {
    /// Of what.
    pub resource: ResourceId,
    /// What the template says now; `None` when it says nothing any more.
    pub template: Option<Policy>,
    /// What is there; `None` when no quota is.
    pub actual: Option<Policy>,
    /// Whether the quota has been changed since; otherwise the template was.
    pub changed_since: bool,
}

/// How a scope differs from its template; `None` when it does not, or never got one.
pub fn drift(state: &State, scope: ScopeId) -> Option<Drift> {
    let scope = state.scope(scope);
    let applied =
        scope.template.as_deref().map(Cow::Borrowed).or_else(|| by_rule(state, scope.id).map(Cow::Owned))?;
    let current = state.template(&applied.template).expect("a template is never removed");
    let said = current.quotas.iter().map(|(resource, _)| *resource);
    let was_said = applied.quotas.iter().map(|(resource, _)| *resource);
    let mut resources: Vec<ResourceId> = said.chain(was_said).collect();
    resources.sort_unstable();
    resources.dedup();
    let quotas: Vec<QuotaDrift> = resources
        .into_iter()
        .filter_map(|resource| {
            let template = current.policy(resource);
            let declared = state.declared_policy(scope, resource);
            let actual = declared.as_deref();
            let version = scope.account(resource).map_or(0, |account| account.version);
            let then = applied.quotas.iter().find(|(id, _)| *id == resource).map(|(_, version)| *version);
            let wanted = template.map(|policy| state.keeping_scaled_limit(scope, resource, policy));
            (wanted.as_deref() != actual).then(|| QuotaDrift {
                resource,
                template: template.cloned(),
                actual: actual.cloned(),
                changed_since: then.is_some_and(|then| then != version),
            })
        })
        .collect();
    (applied.version != current.version || !quotas.is_empty()).then(|| Drift {
        scope: scope.id,
        template: applied.template.clone(),
        applied: applied.version,
        current: current.version,
        quotas,
    })
}

/// What a rule has applied. A quota that was set or patched by hand gets a version that it never had.
fn by_rule(state: &State, scope: ScopeId) -> Option<Applied> {
    let assignment = state.assignment(scope)?;
    let (_, template, version) = assignment.rule.clone()?;
    let quotas = assignment.quotas.iter().map(|(resource, source)| {
        let is_changed = *source == Source::Manual || state.exceptions_at((scope, *resource)).is_some();
        let account = state.account(scope, *resource).filter(|_| !is_changed);
        (*resource, account.map_or(0, |account| account.version))
    });
    Some(Applied { template, version, quotas: quotas.collect() })
}
