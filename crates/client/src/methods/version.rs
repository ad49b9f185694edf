//! Fields that a node of an older release would ignore, and so do something else than was asked.

use std::sync::atomic::Ordering;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Either, Ready, ok};
use quorate_base::reason;
use tonic::Status;

use super::call;
use crate::retry::Repeat;
use crate::v1::rejection::{PreconditionFailed, Reason};
use crate::{Client, ClientError, v1};

/// The option `since` of a field, and the field's name. Ordered by version.
type NewerField = (u32, &'static str);

/// A request, or a message within one.
pub(super) trait Versioned {
    /// The newest field that is set, at any depth.
    fn newest_field(&self) -> Option<NewerField> {
        None
    }
}

quorate_proto::request_versions!();

#[allow(dead_code)]
fn non_default<T: Default + PartialEq>(value: &T) -> Option<&T> {
    (*value != T::default()).then_some(value)
}

/// Boxed where it asks the cluster, since those calls are checked in turn.
type Check<'a> = Either<BoxFuture<'a, Result<(), ClientError>>, Ready<Result<(), ClientError>>>;

impl Client {
    /// Passes once the cluster has a version whose members all know the request's fields.
    pub(super) fn check_version(&self, request: &dyn Versioned) -> Check<'_> {
        match request.newest_field() {
            Some((since, name)) if since > self.inner.cluster_version.load(Ordering::Relaxed) => {
                Either::Left(self.require_version(since, name).boxed())
            }
            _ => Either::Right(ok(())),
        }
    }

    async fn require_version(&self, since: u32, name: &str) -> Result<(), ClientError> {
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
                let time = self.get_time(v1::GetTimeRequest {}).await?;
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
    let failed =
        PreconditionFailed { reason: reason::UPGRADE_REQUIRED.to_owned(), violations: vec![violation] };
    let rejection = v1::Rejection { reason: Some(Reason::PreconditionFailed(failed)), ..Default::default() };
    ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::batch_command::Command;

    fn newest(command: Command) -> Option<NewerField> {
        v1::BatchCommand { tag: 0, command: Some(command) }.newest_field()
    }

    #[test]
    fn a_key_does_not_hide_a_newer_field() {
        let request = v1::ApplyTemplateRequest { key: "k".into(), force: true, ..Default::default() };
        assert_eq!(newest(Command::ApplyTemplate(request)), Some((14, "ApplyTemplateRequest.force")));
    }

    #[test]
    fn a_map_an_optional_zero_and_an_enum_value_are_noticed() {
        let price =
            v1::SetPriceRequest { labels: [("model".into(), "large".into())].into(), ..Default::default() };
        assert_eq!(price.newest_field(), Some((14, "SetPriceRequest.labels")));
        let reserve = v1::ReserveRequest { wait_ms: Some(0), ..Default::default() };
        assert_eq!(reserve.newest_field(), Some((14, "ReserveRequest.wait_ms")));
        let mut put = v1::PutAlertRequest { alert: Some(Default::default()), ..Default::default() };
        assert_eq!(put.newest_field(), None);
        put.alert.get_or_insert_default().set_kind(v1::AlertKind::Balance);
        assert_eq!(put.newest_field(), Some((14, "ALERT_KIND_BALANCE")));
    }

    #[test]
    fn a_rate_is_noticed_wherever_a_policy_stands() {
        for (rate, rate_refund, expected) in [
            ("", false, None),
            ("1/1s", false, Some((13, "Policy.rate"))),
            ("1/1s", true, Some((14, "Policy.rate_refund"))),
        ] {
            let policy =
                Some(v1::Policy { rate: rate.into(), rate_refund, soft: "1".into(), ..Default::default() });
            let quotas = vec![v1::ResourcePolicy { policy: policy.clone(), ..Default::default() }];
            let scopes = vec![v1::PlannedScope { quotas: quotas.clone(), ..Default::default() }];
            let plan = Some(v1::Plan { scopes, ..Default::default() });
            for command in [
                Command::SetQuota(Box::new(v1::SetQuotaRequest { policy, ..Default::default() })),
                Command::PutTemplate(v1::PutTemplateRequest { quotas, ..Default::default() }),
                Command::ApplyPlan(v1::ApplyPlanRequest { plan: plan.clone(), ..Default::default() }),
                Command::ApplyAndPrune(v1::ApplyAndPruneRequest { plan, ..Default::default() }),
            ] {
                assert_eq!(newest(command.clone()), expected, "{command:?}");
            }
        }
    }
}
