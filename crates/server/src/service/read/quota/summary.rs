//! Quotas in brief: their status and their utilization.

use quorate_base::values::quota_id;
use quorate_codec::headroom::Headroom;
use quorate_codec::view;
use quorate_ledger::tree::{Account, Standing};
use quorate_ledger::{LogTime, Name, Path, Scope, State};
use quorate_proto::v1;
use quorate_proto::v1::QuotaStatus;
use rust_decimal::Decimal;

use crate::service::Service;
use crate::service::call::sight::Sight;
use crate::service::metrics::quotas::utilization;

/// Whether an account has a quota that passes a filter.
pub(in crate::service) fn has_status(account: &Account, standing: &Standing, status: QuotaStatus) -> bool {
    let Some(quota) = &account.quota else { return false };
    let is_exceeded = || standing.over_by().is_some_and(|over| !over.is_zero());
    match status {
        QuotaStatus::Unspecified => true,
        QuotaStatus::Active => quota.lock.is_none() && !is_exceeded(),
        QuotaStatus::Locked => quota.lock.is_some(),
        QuotaStatus::Exceeded => is_exceeded(),
    }
}

/// `None` without a quota.
pub(in crate::service) fn of(
    state: &State,
    sight: &Sight,
    scope: &Scope,
    account: &Account,
    now: LogTime,
) -> Option<v1::QuotaSummary> {
    let quota = account.quota.as_ref()?;
    let standing = state.standing(scope.id, account, now);
    let resource = state.resource(account.resource);
    let headroom = Headroom::of(state, scope, account.resource, now, |path| sight.sees(path));
    let statuses = [QuotaStatus::Locked, QuotaStatus::Exceeded, QuotaStatus::Active];
    Some(v1::QuotaSummary {
        id: quota_id::of(scope.path.as_str(), resource.name.as_str()),
        scope: scope.path.to_string(),
        resource: resource.name.to_string(),
        kind: scope.kind.to_string(),
        unit: resource.unit.clone(),
        limit: standing.limit.map(|limit| limit.to_string()),
        soft: quota.policy.terms().soft.map(|soft| soft.to_string()),
        used: standing.used.to_string(),
        held: standing.held.to_string(),
        available: standing.available().map(|available| available.to_string()),
        obtainable: headroom.text(),
        hidden_limit: headroom.hidden_limit,
        share: view::share(state, scope.id, account.resource, now, sight.sees_root(scope.path.as_str())),
        utilization: utilization(&standing),
        status: statuses.into_iter().find(|status| has_status(account, &standing, *status))?.into(),
    })
}

/// What a `Quota` and an event do not say. Empty where the replica lacks it.
#[derive(Default)]
pub(crate) struct QuotaContext {
    pub kind: String,
    pub unit: String,
    /// With what rolled over.
    pub limit: Option<Decimal>,
    /// What the lifetime total of an event has beyond the use of the current period.
    pub spent_before: Decimal,
    pub accruing: Decimal,
    /// The use that credits paid before the last top-up.
    pub paid_before: Decimal,
}

impl Service {
    /// As this node has it now.
    pub(crate) fn quota_context(&self, scope: &str, resource: &str) -> QuotaContext {
        let (Ok(path), Ok(name)) = (Path::parse(scope), Name::parse(resource)) else {
            return QuotaContext::default();
        };
        let now = self.now_ms();
        let state = self.node.state();
        let (scope, resource) = (state.scope_at(&path), state.resource_id(&name));
        let counted = scope.zip(resource).and_then(|(scope, id)| {
            let account = scope.account(id)?;
            Some((account.used, state.standing(scope.id, account, now.max(state.time()))))
        });
        QuotaContext {
            kind: scope.map(|scope| scope.kind.to_string()).unwrap_or_default(),
            unit: resource.map(|id| state.resource(id).unit.clone()).unwrap_or_default(),
            limit: counted.and_then(|(_, standing)| Some(standing.limit?.number())),
            accruing: counted.map_or(Decimal::ZERO, |(_, standing)| standing.accruing.number()),
            paid_before: counted
                .map_or(Decimal::ZERO, |(_, it)| it.taken().number() - it.since_top_up().0.number()),
            spent_before: counted
                .map_or(Decimal::ZERO, |(lifetime, standing)| lifetime.number() - standing.used.number()),
        }
    }
}
