//! What a client sends for each thing that it asks for, and what was decided as the answer says it.

use quorate::client::v1::{
    CommitRequest, CompactEventsRequest, Line, OverrideQuotaRequest, Policy, ReleaseRequest, ReserveRequest,
    SetQuotaRequest, TransferQuotaRequest,
};
use quorate::client::{Client, ClientError};
use tonic::Status;
use tonic_types::StatusExt as _;
use uuid::Uuid;

use super::{Asked, Told};
use crate::quotas;
use crate::quotas::{CHANGED, LENDERS, LENT, ROOT};

/// What was decided, and whether that was news.
#[derive(Debug, Clone)]
pub struct Answer {
    pub told: Told,
    /// Of the event, also when the command was rejected.
    revision: u64,
    /// Whether it had been decided before.
    pub replayed: bool,
}

impl Answer {
    /// Of a command that was carried out.
    pub fn granted(revision: u64, hold: Option<u64>, replayed: bool) -> Self {
        Self { told: Told::Granted { revision, hold }, revision, replayed }
    }

    /// Of one that was not: the status says when that was decided.
    pub fn rejected(told: Told, status: &Status) -> Self {
        let details = status.get_error_details();
        let info = details.error_info().expect("every rejection says its reason");
        let revision = info.metadata["revision"].parse().expect("a revision");
        Self { told, revision, replayed: info.metadata["replayed"] == "true" }
    }

    /// What must be the same whoever is asked, and however often.
    pub fn decided(&self) -> (&Told, u64) {
        (&self.told, self.revision)
    }
}

/// Sends the command that was asked for. It is the same each time, so that a repeat is one.
pub async fn send(client: &Client, request_id: Uuid, asked: &Asked) -> Result<Answer, ClientError> {
    let (revision, hold, replayed) = match *asked {
        Asked::Reserve { scope, resource, amount, ttl_ms } => {
            let reserved = client.reserve(request_id, reservation(scope, resource, amount, ttl_ms)).await?;
            (reserved.revision, Some(reserved.hold_id), reserved.replayed)
        }
        Asked::Commit(hold_id) => {
            let message = CommitRequest { hold_id, ..Default::default() };
            let committed = client.commit(request_id, message).await?;
            (committed.revision, None, committed.replayed)
        }
        Asked::Release(hold_id) => {
            let message = ReleaseRequest { hold_id, ..Default::default() };
            let released = client.release(request_id, message).await?;
            (released.revision, None, released.replayed)
        }
        Asked::Renew { hold, ttl_ms } => {
            let renewed = client.renew(request_id, hold, ttl_ms).await?;
            (renewed.revision, None, renewed.replayed)
        }
        Asked::Override { start_ms, until_ms } => {
            let replaced = client.override_quota(request_id, replacement(start_ms, until_ms)).await?;
            (replaced.revision, None, replaced.replayed)
        }
        Asked::Lend { until_ms } => {
            let lent = client.transfer_quota(request_id, loan(until_ms)).await?;
            (lent.revision, None, lent.replayed)
        }
        Asked::Change { limit, at_ms } => {
            let changed = client.set_quota(request_id, change(limit, at_ms)).await?;
            (changed.revision, None, changed.replayed)
        }
        Asked::LetGo(through_revision) => {
            let message = CompactEventsRequest { through_revision, ..Default::default() };
            let compacted = client.compact_events(request_id, message).await?;
            (compacted.revision, None, compacted.replayed)
        }
        Asked::Setup | Asked::Elsewhere => unreachable!("it does not say what to send"),
    };
    Ok(Answer::granted(revision, hold, replayed))
}

fn reservation(scope: &str, resource: &str, amount: u64, ttl_ms: Option<u64>) -> ReserveRequest {
    let line = Line {
        scope: scope.to_owned(),
        resource: resource.to_owned(),
        amount: amount.to_string(),
        ..Default::default()
    };
    ReserveRequest { lines: vec![line], ttl_ms, ..Default::default() }
}

fn replacement(start_ms: u64, until_ms: u64) -> OverrideQuotaRequest {
    OverrideQuotaRequest {
        scope: LENDERS[0].to_owned(),
        resource: LENT.to_owned(),
        limit: Some(quotas::amount(5)),
        start_ms,
        end_ms: until_ms,
        ..Default::default()
    }
}

fn loan(until_ms: u64) -> TransferQuotaRequest {
    TransferQuotaRequest {
        resource: LENT.to_owned(),
        from: LENDERS[1].to_owned(),
        to: LENDERS[0].to_owned(),
        amount: "1".to_owned(),
        until_ms,
        ..Default::default()
    }
}

fn change(limit: u64, at_ms: u64) -> SetQuotaRequest {
    SetQuotaRequest {
        scope: ROOT.to_owned(),
        resource: CHANGED.to_owned(),
        policy: Some(Policy { limit: Some(quotas::amount(limit)), ..Default::default() }),
        effective_at_ms: at_ms,
        ..Default::default()
    }
}
