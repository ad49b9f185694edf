//! Fields that a node of an older release would ignore, and so do something else than was asked.

use std::any::Any;
use std::sync::atomic::Ordering;

use tonic::Status;

use super::call;
use crate::retry::Repeat;
use crate::v1::batch_command::Command;
use crate::v1::rejection::{PreconditionFailed, Reason};
use crate::{Client, ClientError, v1};

/// The first cluster version whose members all know a field, and the field's name. Ordered by version.
pub(super) type NewerField = (u32, &'static str);

pub(super) const KEY: NewerField = (13, "an idempotency key");
const SUPPLEMENT: NewerField = (14, "a plan with prices, absent or oversubscribed quotas");
const TIMING: NewerField = (13, "autoscaling, a period or a rate");
const PACING: NewerField = (14, "a cap or a rate refund");
const SHARING: NewerField = (14, "a guarantee, a lending limit, a weight or a notice");
const SCHEDULING: NewerField = (14, "a reservation that waits, has a priority or is preemptible");
const FLAGS: NewerField = (14, "a lasting hold or a deferred cost");
const LEASE: NewerField = (14, "a lease");
const CONDITION: NewerField = (14, "a condition on holds");

pub(super) fn supplement_items(plan: &v1::Plan) -> usize {
    plan.prices.len() + plan.absent_quotas.len() + plan.oversubscribed_quotas.len()
}

/// The newest such field that a request sets.
pub(super) fn newer_field(request: &dyn Any) -> Option<NewerField> {
    // The `force` of a change of limits is not among them: it is for bookings, which an older cluster lacks.
    if let Some(reserve) = request.downcast_ref::<v1::ReserveRequest>() {
        let is_scheduled = reserve.wait_ms.is_some()
            || reserve.priority != 0
            || reserve.preemptible
            || reserve.confirm_release;
        is_scheduled
            .then_some(SCHEDULING)
            .or((reserve.lasting || reserve.defer_cost).then_some(FLAGS))
            .or(reserve.lease.then_some(LEASE))
            .or(reserve.if_unchanged.is_some().then_some(CONDITION))
            .or((reserve.booking_id != 0).then_some((13, "drawing on a booking")))
    } else if let Some(release) = request.downcast_ref::<v1::ReleaseRequest>() {
        release.if_unchanged.is_some().then_some(CONDITION)
    } else if let Some(resize) = request.downcast_ref::<v1::ResizeRequest>() {
        resize.if_unchanged.is_some().then_some(CONDITION)
    } else if request.is::<v1::StartCostRequest>() {
        Some(FLAGS)
    } else if request.is::<v1::ReportLeaseRequest>() {
        Some(LEASE)
    } else if let Some(reconcile) = request.downcast_ref::<v1::ReconcileRequest>() {
        (reconcile.subkeys || reconcile.skip_invalid || !reconcile.owner_labels.is_empty())
            .then_some((14, "an inventory with subkeys, owner_labels or skip_invalid"))
            .or(reconcile.items.iter().any(|item| item.defer_cost).then_some(FLAGS))
    } else if let Some(check) = request.downcast_ref::<v1::CheckAllocationRequest>() {
        check.preemptible.then_some(SCHEDULING)
    } else if let Some(check) = request.downcast_ref::<v1::CheckPlacementRequest>() {
        check.preemptible.then_some(SCHEDULING)
    } else if let Some(commit) = request.downcast_ref::<v1::CommitRequest>() {
        let actual = (commit.actual || !commit.labels.is_empty()).then_some((14, "committing actual use"));
        actual.or((commit.close || commit.force).then_some((13, "a commit that closes or forces")))
    } else if let Some(set) = request.downcast_ref::<v1::SetQuotaRequest>() {
        newer_field_in_policy(&set.policy)
    } else if let Some(template) = request.downcast_ref::<v1::PutTemplateRequest>() {
        template.quotas.iter().filter_map(|quota| newer_field_in_policy(&quota.policy)).max()
    } else if let Some(price) = request.downcast_ref::<v1::SetPriceRequest>() {
        let is_requirement =
            ["required", "optional"].iter().any(|word| price.amount.eq_ignore_ascii_case(word));
        (is_requirement || price.per_million || !price.labels.is_empty())
            .then_some((14, "a required price, or one by label or per million"))
    } else if let Some(report) = request.downcast_ref::<v1::GetCostReportRequest>() {
        let has_calendar =
            [&report.tz, &report.from_date, &report.to_date].iter().any(|text| !text.is_empty());
        (has_calendar || !report.group_by.is_empty())
            .then_some((14, "an invoice, or a cost report in a time zone"))
    } else if let Some(put) = request.downcast_ref::<v1::PutAlertRequest>() {
        match put.alert.as_ref()?.kind() {
            v1::AlertKind::Balance => Some((14, "a balance alert")),
            v1::AlertKind::Overdue => Some((14, "an overdue alert")),
            _ => None,
        }
    } else if let Some(apply) = request.downcast_ref::<v1::ApplyTemplateRequest>() {
        apply.force.then_some((14, "forcing a template"))
    } else if let Some(delete) = request.downcast_ref::<v1::DeleteScopeRequest>() {
        delete.if_idle.then_some((14, "deleting a scope only if it is idle"))
    } else if let Some(revoke) = request.downcast_ref::<v1::RevokeApiKeyRequest>() {
        revoke.cascade.then_some((14, "a cascading revocation"))
    } else if let Some(update) = request.downcast_ref::<v1::UpdateClusterSettingsRequest>() {
        let settings = update.settings.as_ref()?;
        settings
            .hold_limit
            .or(settings.accrual_batch)
            .or(settings.booking_horizon_ms)
            .or(settings.waiter_limit)
            .or(settings.backfill_window_ms)
            .map(|_| (14, "this setting"))
    } else if let Some(apply) = request.downcast_ref::<v1::ApplyPlanRequest>() {
        newer_field_in_plan(apply.plan.as_ref()?)
    } else {
        newer_field_in_plan(request.downcast_ref::<v1::ApplyAndPruneRequest>()?.plan.as_ref()?)
    }
}

/// The same of a command in a batch.
pub(super) fn newer_field_in_batch(command: &mut Command) -> Option<NewerField> {
    let key = command.key_mut().is_some_and(|key| !key.is_empty()).then_some(KEY);
    let field = match command {
        Command::Reserve(request) => newer_field(request),
        Command::Commit(request) => newer_field(request),
        Command::Release(request) => newer_field(request),
        Command::Resize(request) => newer_field(request),
        Command::StartCost(request) => newer_field(request),
        Command::ReportLease(request) => newer_field(request),
        Command::SetQuota(request) => newer_field(&**request),
        Command::PutTemplate(request) => newer_field(request),
        Command::DeleteScope(request) => newer_field(request),
        Command::SetPrice(request) => newer_field(request),
        Command::PutAlert(request) => newer_field(&**request),
        Command::ApplyPlan(request) => newer_field(request),
        Command::ApplyAndPrune(request) => newer_field(request),
        Command::ApplyTemplate(request) => newer_field(request),
        Command::UpdateClusterSettings(request) => newer_field(request),
        _ => None,
    };
    key.max(field)
}

pub(super) fn newer_field_in_plan(plan: &v1::Plan) -> Option<NewerField> {
    let of_templates = plan.templates.iter().flat_map(|template| &template.quotas);
    let quotas = of_templates.chain(plan.scopes.iter().flat_map(|scope| &scope.quotas));
    match quotas.filter_map(|quota| newer_field_in_policy(&quota.policy)).max() {
        _ if supplement_items(plan) > 0 => Some(SUPPLEMENT),
        field @ Some((14.., _)) => field,
        _ if !plan.grants.is_empty() => Some((13, "a plan with grants")),
        _ if !plan.rules.is_empty() => Some((13, "a plan with rules")),
        field => field,
    }
}

fn newer_field_in_policy(policy: &Option<v1::Policy>) -> Option<NewerField> {
    let policy @ v1::Policy { period, anchor, tz, rollover, rate, rate_burst, .. } = policy.as_ref()?;
    if policy.notice_ms.is_some()
        || [&policy.guarantee, &policy.lend, &policy.weight].iter().any(|text| !text.is_empty())
    {
        return Some(SHARING);
    }
    if policy.rate_refund || !policy.caps.is_empty() {
        return Some(PACING);
    }
    let has_timing = [period, anchor, tz, rollover, rate, rate_burst].iter().any(|text| !text.is_empty())
        || policy.carry_overage
        || policy.count_denials
        || policy.autoscale.is_some();
    has_timing.then_some(TIMING)
}

impl Client {
    /// Passes once the cluster has a version that no older node can be a member of.
    pub(super) async fn check_is_supported(&self, (since, name): NewerField) -> Result<(), ClientError> {
        if self.inner.cluster_version.load(Ordering::Relaxed) >= since {
            return Ok(());
        }
        let version = self.cluster_version(since).await?;
        self.inner.cluster_version.fetch_max(version, Ordering::Relaxed);
        if version < since { Err(upgrade_required(name, since, version)) } else { Ok(()) }
    }

    /// Exact if below `wanted`, and otherwise a lower bound.
    async fn cluster_version(&self, wanted: u32) -> Result<u32, ClientError> {
        // The asked node alone needs no quorum, but it may lag.
        let own = match self.status(false, true).await {
            // Permissions exist from version 13 on.
            Err(ClientError::Rejected { status, .. }) if status.code() == tonic::Code::PermissionDenied => {
                if wanted <= 13 {
                    return Ok(13);
                }
                // Not `get_time`, whose guard would make this recursive.
                let time = call!(self, Repeat::Read, cluster.get_time, v1::GetTimeRequest {})?;
                return Ok(time.cluster_version.max(13));
            }
            status => status?.nodes,
        };
        if let Some(node) = own.iter().find(|node| node.cluster_version >= wanted) {
            return Ok(node.cluster_version);
        }
        let message = v1::GetClusterSettingsRequest::default();
        Ok(call!(self, Repeat::Read, cluster.get_cluster_settings, message)?.cluster_version)
    }
}

fn upgrade_required(what: &str, since: u32, version: u32) -> ClientError {
    let violation = format!(
        "{what} needs cluster version {since} and the cluster is at {version}; when every member runs a \
         release that supports it, run: quorate cluster upgrade"
    );
    let status = Status::failed_precondition(violation.clone());
    let failed = PreconditionFailed { reason: "UPGRADE_REQUIRED".to_owned(), violations: vec![violation] };
    let rejection = v1::Rejection { reason: Some(Reason::PreconditionFailed(failed)), ..Default::default() };
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_does_not_hide_a_newer_field() {
        let request = v1::ApplyTemplateRequest { key: "k".into(), force: true, ..Default::default() };
        assert_eq!(
            newer_field_in_batch(&mut Command::ApplyTemplate(request)),
            Some((14, "forcing a template"))
        );
    }

    #[test]
    fn a_rate_is_noticed_wherever_a_policy_stands() {
        for (rate, rate_refund, expected) in
            [("", false, None), ("1/1s", false, Some(TIMING)), ("1/1s", true, Some(PACING))]
        {
            let policy =
                Some(v1::Policy { rate: rate.into(), rate_refund, soft: "1".into(), ..Default::default() });
            let quotas = vec![v1::ResourcePolicy { policy: policy.clone(), ..Default::default() }];
            let scopes = vec![v1::PlannedScope { quotas: quotas.clone(), ..Default::default() }];
            let plan = Some(v1::Plan { scopes, ..Default::default() });
            for mut command in [
                Command::SetQuota(Box::new(v1::SetQuotaRequest { policy, ..Default::default() })),
                Command::PutTemplate(v1::PutTemplateRequest { quotas, ..Default::default() }),
                Command::ApplyPlan(v1::ApplyPlanRequest { plan: plan.clone(), ..Default::default() }),
                Command::ApplyAndPrune(v1::ApplyAndPruneRequest { plan, ..Default::default() }),
            ] {
                assert_eq!(newer_field_in_batch(&mut command), expected, "{command:?}");
            }
        }
    }
}
