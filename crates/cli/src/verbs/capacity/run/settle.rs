//! The end of the hold. It knows nothing of processes.

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};

use super::report;
use crate::verbs::capacity::waiting;

/// Gives everything back, for a command that never ran.
pub(super) async fn release(client: &Client, hold_id: u64) {
    if let Err(error) = waiting::release(client, hold_id).await {
        report(&format!("warning: release hold {hold_id}: {error}"));
    }
}

/// Spends the budgets that are held, and gives the rest back.
pub(super) async fn settle(client: &Client, hold_id: u64, lines: &[v1::Line]) -> Result<(), ClientError> {
    if may_have_budgets(client, lines).await? {
        match commit(client, hold_id, true).await {
            // It is committed already, or the cluster version cannot close in the same step.
            Err(ClientError::Rejected { .. }) => match commit(client, hold_id, false).await {
                Err(error) if is_committed(&error) => {}
                outcome => outcome?,
            },
            outcome => return outcome,
        }
    }
    waiting::release(client, hold_id).await
}

/// A wrong yes does no harm: closing gives capacity back too, only under another event than `released`.
async fn may_have_budgets(client: &Client, lines: &[v1::Line]) -> Result<bool, ClientError> {
    let resources = match Box::pin(client.list_resources(1_000, "")).await {
        Err(ClientError::Rejected { .. }) => return Ok(true),
        page => page?.resources,
    };
    let is_capacity = |line: &v1::Line| {
        resources
            .iter()
            .any(|known| known.name == line.resource && known.kind() == v1::ResourceKind::Capacity)
    };
    Ok(!lines.iter().all(is_capacity))
}

async fn commit(client: &Client, hold_id: u64, close: bool) -> Result<(), ClientError> {
    let request = v1::CommitRequest { hold_id, close, ..Default::default() };
    Box::pin(client.with_new_id(|id| client.commit(id, request.clone()))).await.map(drop)
}

fn is_committed(error: &ClientError) -> bool {
    matches!(error.reason(), Some(Reason::HoldClosed(closed)) if closed.state() == v1::HoldState::Committed)
}
