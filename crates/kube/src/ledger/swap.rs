//! A swap passes room from some holds to a new one in one step, so that no waiter gets it in between.

use quorate_base::reason;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, v1};

use super::client::Ledger;
use super::holds;
use crate::common::error::Error;
use crate::model::usage::growth;

const GROWTH_FAMILY: &str = "kube-growth";
const GROWTH_TTL_MS: u64 = 5_000;

/// Reserves `request` in exchange for as much of `old` as it needs, unless those holds have changed.
///
/// Limits and locks decide as for any request. Room that was held already passes earmarks, rates and exhausted budgets.
/// Within the rest of its run time it also passes the cuts that were scheduled since its grant.
pub(crate) async fn swap(
    ledger: &Ledger,
    old: &[v1::Hold],
    request: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Error> {
    let (mut lacking, mut returns) = (holds::requested(&request)?, Vec::new());
    let scope = request.lines.first().map(|line| line.scope.clone());
    let (mut old, mut givers) = (old.iter().collect::<Vec<_>>(), Vec::new());
    // The standby of another GPU type stays whole for another pod.
    old.sort_by_key(|hold| hold.lines.iter().any(|line| !lacking.contains_key(&line.resource)));
    for hold in
        old.into_iter().filter(|hold| hold.lines.iter().all(|it| may_pass(&it.scope, scope.as_deref())))
    {
        let held = holds::amounts(hold)?;
        let kept = growth(&lacking, &held);
        if kept != held {
            lacking = growth(&held, &lacking);
            returns.push(holds::resizing(hold, &kept));
            givers.push(hold);
        }
    }
    let Some(scope) = scope.filter(|_| !lacking.is_empty()) else {
        return Box::pin(swap_equal(ledger, &givers, returns, request)).await;
    };
    // Growth is reserved on its own, so that forcing the swap cannot pass a limit.
    let more = v1::ReserveRequest { lines: holds::lines(&scope, &lacking), ..temporary(ledger, &request) };
    let hold_id = Box::pin(holds::reserve(&ledger.client, more)).await?.hold_id;
    returns.push(Command::Release(v1::ReleaseRequest { hold_id, ..Default::default() }));
    let swapped = Box::pin(swap_equal(ledger, &givers, returns, request)).await;
    if swapped.is_err() {
        ledger.release(hold_id, None).await?;
    }
    swapped
}

/// The same request for a hold that expires within seconds.
fn temporary(ledger: &Ledger, request: &v1::ReserveRequest) -> v1::ReserveRequest {
    v1::ReserveRequest {
        key: String::new(),
        consumer: ledger.consumer_of(GROWTH_FAMILY),
        commit: false,
        ttl_ms: Some(GROWTH_TTL_MS),
        ..request.clone()
    }
}

/// An atomic batch creates no scope for a new user. A single reservation does, even if it is denied.
async fn create_scope(ledger: &Ledger, request: &v1::ReserveRequest) -> Result<(), Error> {
    match Box::pin(holds::reserve(&ledger.client, temporary(ledger, request))).await {
        Ok(grant) => ledger.release(grant.hold_id, None).await.map(drop),
        Err(error) if error.is_denial() => Ok(()),
        Err(error) => Err(error),
    }
}

/// Room stays within a team when another user edits its workload, or when the team gets a scope for each user.
fn may_pass(from: &str, to: Option<&str>) -> bool {
    let team = to.and_then(|to| Some(to.rsplit_once('/')?.0));
    Some(from) == to
        || team.is_some_and(|team| from == team || from.rsplit_once('/').is_some_and(|it| it.0 == team))
}

/// A swap in which `returns` free all that `request` takes.
async fn swap_equal(
    ledger: &Ledger,
    givers: &[&v1::Hold],
    returns: Vec<Command>,
    mut request: v1::ReserveRequest,
) -> Result<v1::ReserveResponse, Error> {
    let key = std::mem::take(&mut request.key);
    let has_same_terms = givers.iter().all(|it| it.preemptible == request.preemptible);
    let is_same_run = request.run_ms.is_some() && givers.iter().all(|it| it.ends_at_ms != 0);
    let capacities = holds::requested(&request)?;
    let scope = request.lines.first().map(|line| line.scope.clone());
    let is_same_scope =
        givers.iter().flat_map(|it| &it.lines).all(|line| Some(&line.scope) == scope.as_ref());
    let is_passed = |blocking: &v1::Blocking| match blocking.rule() {
        v1::Rule::Earmarked => true,
        _ if !is_same_scope => false,
        v1::Rule::Rate => true,
        v1::Rule::Guaranteed => is_same_run,
        _ => !capacities.contains_key(&blocking.resource),
    };
    while let Err(error) = exchange(&ledger.client, &returns, &request, None).await {
        match error.reason() {
            Some(Reason::TtlTooLong(limit)) => request.ttl_ms = Some(limit.maximum_ms),
            Some(Reason::UnknownScopes(_)) => create_scope(ledger, &request).await?,
            Some(Reason::Denied(denied))
                if has_same_terms
                    && request.mode() != v1::Mode::Force
                    && denied.blocking.iter().all(is_passed) =>
            {
                request.set_mode(v1::Mode::Force);
            }
            _ => return Err(error),
        }
    }
    exchange(&ledger.client, &returns, &request, Some(key)).await
}

/// A dry run unless there is a key, which may be empty.
async fn exchange(
    client: &Client,
    returns: &[Command],
    request: &v1::ReserveRequest,
    key: Option<String>,
) -> Result<v1::ReserveResponse, Error> {
    let commands = returns.iter().cloned().chain([Command::Reserve(request.clone())]);
    let batch = v1::BatchRequest {
        atomic: true,
        validate_only: key.is_none(),
        key: key.unwrap_or_default(),
        commands: commands.map(|it| v1::BatchCommand { command: Some(it), tag: 0 }).collect(),
        ..Default::default()
    };
    let id = Box::pin(client.new_request_id()).await?;
    let v1::BatchResponse { results, replayed, .. } = Box::pin(client.batch(id, batch)).await?;
    for part in results.into_iter().filter(|part| part.reason != reason::NOT_APPLIED) {
        if let Some(v1::batch_result::Result::Reserve(grant)) = holds::outcome(part)? {
            return Ok(v1::ReserveResponse { replayed, ..grant });
        }
    }
    Err(Error::Later("the outcome of a swap is unknown"))
}
