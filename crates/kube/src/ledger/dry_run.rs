//! Questions to the ledger that change nothing.

use quorate_client::v1::batch_command::Command;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};

use super::holds;
use crate::common::error::Error;
use crate::model::usage::Amounts;

pub(crate) fn probe(scope: &str, amounts: &Amounts) -> v1::ReserveRequest {
    v1::ReserveRequest { lines: holds::lines(scope, amounts), commit: true, ..Default::default() }
}

pub(crate) async fn check_as_committed(
    client: &Client,
    request: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Error> {
    Ok(Box::pin(client.check(v1::ReserveRequest { commit: true, key: String::new(), ..request })).await?)
}

/// Whether the quotas of a request's own resources allow it. No choice of type avoids another rejection.
pub(crate) async fn has_room(client: &Client, request: v1::ReserveRequest) -> Result<bool, Error> {
    let asked = holds::requested(&request)?;
    if asked.is_empty() {
        return Ok(true);
    }
    match Box::pin(client.check(request)).await.map_err(Error::from) {
        Err(error) if error.is_transient() => Err(error),
        Err(error) => Ok(!matches!(error.reason(), Some(Reason::Denied(denied))
            if denied.blocking.iter().any(|it| asked.contains_key(&it.resource)))),
        Ok(_) => Ok(true),
    }
}

/// Also shortens the TTL to a quota's maximum.
pub(crate) async fn would_preempt(client: &Client, request: &mut v1::ReserveRequest) -> Result<bool, Error> {
    loop {
        match Box::pin(client.check(request.clone())).await.map_err(Error::from) {
            Ok(preview) => return Ok(!preview.displaced.is_empty() || preview.displaced_omitted > 0),
            Err(error) => match error.reason() {
                Some(Reason::TtlTooLong(limit)) => request.ttl_ms = Some(limit.maximum_ms),
                Some(Reason::Denied(_)) => return Ok(false),
                _ => return Err(error),
            },
        }
    }
}

/// Whether a reservation would be granted at once if these holds were released.
pub(crate) async fn fits_without(
    client: &Client,
    hold_ids: Vec<u64>,
    request: &v1::ReserveRequest,
) -> Result<bool, Error> {
    let releases = hold_ids
        .into_iter()
        .map(|hold_id| Command::Release(v1::ReleaseRequest { hold_id, ..Default::default() }));
    let reserve = Command::Reserve(v1::ReserveRequest { key: String::new(), ..request.clone() });
    let commands =
        releases.chain([reserve]).map(|it| v1::BatchCommand { command: Some(it), tag: 0 }).collect();
    let swap = v1::BatchRequest { atomic: true, validate_only: true, commands, ..Default::default() };
    let id = Box::pin(client.new_request_id()).await?;
    Ok(Box::pin(client.batch(id, swap)).await?.results.iter().all(|it| it.code == 0))
}
