//! The labels and the amounts of holds, and the plain calls that make and list them.

use quorate_client::v1::batch_command::Command;
use quorate_client::{Client, ClientError, v1};

use super::plan;
use crate::common::error::Error;
use crate::model::usage::{self, Amounts};

/// The start of the consumer of standbys.
pub(crate) const STANDBY_FAMILY: &str = "kube-standby";
/// The start of the consumer of the holds for missing GPUs.
pub(crate) const NODES_FAMILY: &str = "kube-nodes";
pub(crate) const CLUSTER_UID: &str = "cluster-uid";
/// The label of a hold for growth: a checksum of what the object took before.
pub(crate) const BASE: &str = "base";
/// The label of a queued pod's hold or standby: its priority, borrowing and booking.
pub(crate) const TERMS: &str = "terms";
/// The label of a plain replica's hold: the booking that it was granted from.
pub(crate) const BOOKING: &str = "booking";

pub(crate) fn lines(scope: &str, amounts: &Amounts) -> Vec<v1::Line> {
    let lines = amounts.iter().map(|(resource, amount)| v1::Line {
        scope: scope.to_owned(),
        resource: resource.clone(),
        amount: amount.normalize().to_string(),
        ..Default::default()
    });
    lines.collect()
}

pub(crate) async fn reserve(
    client: &Client,
    request: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Error> {
    let id = Box::pin(client.new_request_id()).await?;
    Ok(Box::pin(client.reserve(id, request)).await?)
}

/// The holds and waiters of a job, or of all for "", with the revision of the first page.
pub(crate) async fn list(client: &Client, consumer: &str, job: &str) -> Result<v1::ListHoldsResponse, Error> {
    let (consumer, job) = (consumer.to_owned(), job.to_owned());
    list_matching(client, v1::ListHoldsRequest { job, consumer, ..Default::default() }).await
}

/// The same for any filter.
pub(crate) async fn list_matching(
    client: &Client,
    filter: v1::ListHoldsRequest,
) -> Result<v1::ListHoldsResponse, Error> {
    let filter = v1::ListHoldsRequest { include_waiters: true, page_size: 1_000, ..filter };
    let page =
        |page_token| Box::pin(client.list_holds(v1::ListHoldsRequest { page_token, ..filter.clone() }));
    let mut all = page(String::new()).await?;
    while !all.next_page_token.is_empty() {
        let mut next = page(all.next_page_token).await?;
        all.holds.append(&mut next.holds);
        all.next_page_token = next.next_page_token;
    }
    Ok(all)
}

/// The answer to one command of a batch.
pub(crate) fn outcome(part: v1::BatchResult) -> Result<Option<v1::batch_result::Result>, Error> {
    match part.result {
        Some(v1::batch_result::Result::Rejection(rejection)) => {
            let status = tonic::Status::new(part.code.into(), part.message);
            Err(ClientError::Rejected { status, rejection: Some(rejection) }.into())
        }
        _ if part.code != 0 => Err(Error::Later("the outcome of a command is unknown")),
        result => Ok(result),
    }
}

pub(crate) fn is_waiting(hold: &v1::Hold) -> bool {
    hold.state() == v1::HoldState::Waiting
}

/// The amounts that some holds take.
pub(crate) fn total<'a>(holds: impl IntoIterator<Item = &'a v1::Hold>) -> Result<Amounts, Error> {
    let mut total = Amounts::new();
    for hold in holds.into_iter().filter(|hold| !is_waiting(hold)) {
        usage::add(&mut total, amounts(hold)?);
    }
    Ok(total)
}

/// The amounts that a hold takes or waits for, by resource.
pub(crate) fn amounts(hold: &v1::Hold) -> Result<Amounts, Error> {
    amounts_of(&hold.lines)
}

pub(crate) fn requested(request: &v1::ReserveRequest) -> Result<Amounts, Error> {
    request.lines.iter().map(|line| Ok((line.resource.clone(), plan::amount(&line.amount)?))).collect()
}

pub(crate) fn amounts_of(lines: &[v1::HoldLine]) -> Result<Amounts, Error> {
    lines
        .iter()
        .map(|line| Ok((line.resource.clone(), plan::amount(&line.held)? + plan::amount(&line.used)?)))
        .collect()
}

/// The command that sets a hold to `kept`, or releases it, unless the hold has changed since it was read.
pub(crate) fn resizing(hold: &v1::Hold, kept: &Amounts) -> Command {
    let (hold_id, epoch_id) = (hold.hold_id, Some(hold.epoch_id).filter(|id| *id > 0));
    let if_unchanged =
        Some(Box::new(v1::HoldCondition { revision: hold.revision, epoch_id, ..Default::default() }));
    if kept.is_empty() {
        return Command::Release(v1::ReleaseRequest { hold_id, if_unchanged, ..Default::default() });
    }
    let lines = hold.lines.iter().map(|line| v1::HoldAmount {
        scope: line.scope.clone(),
        resource: line.resource.clone(),
        amount: kept.get(&line.resource).copied().unwrap_or_default().normalize().to_string(),
    });
    Command::Resize(v1::ResizeRequest { hold_id, lines: lines.collect(), if_unchanged, ..Default::default() })
}
