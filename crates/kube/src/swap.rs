//! A swap passes room from some holds to a new one in one step, so that no waiter gets it in between.

use quorate_base::reason;
use quorate_client::v1;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::rejection::Reason;

use crate::usage::{Amounts, growth};
use crate::{Error, Kube, holds, plan};

impl Kube {
    /// Reserves `request` in exchange for as much of `old` as it needs, unless those holds have changed.
    ///
    /// Limits, budgets and locks decide as for any request. Room that was held already passes earmarks and rates.
    pub(super) async fn swap(
        &self,
        old: &[v1::Hold],
        mut request: v1::ReserveRequest,
    ) -> Result<v1::ReserveResponse, Error> {
        let lines = request.lines.iter().map(|line| Ok((line.resource.clone(), plan::amount(&line.amount)?)));
        let (mut lacking, mut returns) = (lines.collect::<Result<Amounts, Error>>()?, Vec::new());
        let scope = request.lines.first().map(|line| line.scope.clone());
        let mut givers = Vec::new();
        for hold in old.iter().filter(|hold| hold.lines.iter().all(|it| Some(&it.scope) == scope.as_ref())) {
            let held = holds::amounts(hold)?;
            let kept = growth(&lacking, &held);
            if kept != held {
                lacking = growth(&held, &lacking);
                returns.push(holds::resizing(hold, &kept));
                givers.push(hold);
            }
        }
        let is_same_room =
            lacking.is_empty() && givers.iter().all(|it| it.preemptible == request.preemptible);

        let key = std::mem::take(&mut request.key);
        while let Err(error) = self.exchange(&returns, &request, None).await {
            match error.reason() {
                Some(Reason::TtlTooLong(limit)) => request.ttl_ms = Some(limit.maximum_ms),
                Some(Reason::Denied(denied))
                    if is_same_room
                        && request.mode() != v1::Mode::Force
                        && denied
                            .blocking
                            .iter()
                            .all(|it| matches!(it.rule(), v1::Rule::Earmarked | v1::Rule::Rate)) =>
                {
                    request.set_mode(v1::Mode::Force);
                }
                _ => return Err(error),
            }
        }
        if key.is_empty() || self.has_version_16() {
            return self.exchange(&returns, &request, Some(key)).await;
        }

        // Before cluster version 16 the key of a batch names no hold, so the room is briefly counted twice.
        let if_unchanged = Some(Box::new(v1::HoldCondition {
            revision: givers.iter().map(|hold| hold.revision).max().unwrap_or(0),
            epoch_id: givers.first().map(|hold| hold.epoch_id).filter(|id| *id > 0),
            hold_ids: givers.iter().map(|hold| hold.hold_id).take(holds::MAX_CONDITIONS).collect(),
            ..Default::default()
        }));
        // Forced growth could pass a limit.
        let mode = if lacking.is_empty() { v1::Mode::Force.into() } else { request.mode };
        let request = v1::ReserveRequest { key, mode, if_unchanged, ..request };
        let grant = Box::pin(holds::reserve(&self.client, request)).await?;
        self.batch(returns).await.map(|_| grant)
    }

    /// A dry run unless there is a key, which may be empty.
    async fn exchange(
        &self,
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
        let id = Box::pin(self.client.new_request_id()).await?;
        let v1::BatchResponse { results, replayed, .. } = Box::pin(self.client.batch(id, batch)).await?;
        for part in results.into_iter().filter(|part| part.reason != reason::NOT_APPLIED) {
            if let Some(v1::batch_result::Result::Reserve(grant)) = holds::outcome(part)? {
                return Ok(v1::ReserveResponse { replayed, ..grant });
            }
        }
        Err(Error::Later("the outcome of a swap is unknown"))
    }
}
