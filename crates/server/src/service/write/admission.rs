//! Refuses commands before they reach the log: those that would be decided too late (load shedding), and those that
//! the cluster version does not have yet, on which a member with an older release would stop.

use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_ledger::value::version::{OLDEST, Version};
use quorate_ledger::{Outcome, Revision};
use quorate_node::{Error, ErrorKind};
use tokio::time::Instant;

use super::identity::lacks_id;
use crate::service::call::trace::info_if;
use crate::service::{Caller, Failure, Operation, Service};

impl Operation {
    /// Whether [`Service::admit`] may refuse it: the commands of schedulers. A stream has no deadline of its own and
    /// is slowed by backpressure instead.
    pub(crate) fn is_sheddable(self) -> bool {
        matches!(
            self,
            Self::Reserve
                | Self::Commit
                | Self::Release
                | Self::Renew
                | Self::Resize
                | Self::StartCost
                | Self::ReportLease
                | Self::Batch
                | Self::ShouldRateLimit
        )
    }
}

impl Service {
    /// Refuses a sheddable call whose expected queueing delay does not fit its timeout, of which `waited` has passed.
    /// Asked before the body is decoded, so that the call takes no CPU from those that can still succeed.
    pub(crate) fn admit(&self, actor: &str, timeout: Duration, waited: Duration) -> Result<(), Failure> {
        Ok(self.node.has_time(actor, timeout, waited).inspect_err(|_| self.metrics.note_shed(1))?)
    }

    /// The way of one command of a client into the log.
    pub(in crate::service) async fn propose(
        &self,
        mut request: Prepared,
        deadline: Instant,
    ) -> Result<Outcome, Error> {
        self.give_id(&mut request, deadline).await?;
        let since = request.request.since();
        if since > OLDEST {
            let (version, revision) = Box::pin(self.version_for(since, deadline)).await?;
            if let Some(refusal) = refusal(&request, version, revision) {
                return Ok(refusal);
            }
        }
        if request.request.command.named_charges().next().is_none() {
            return self.node.decide(request, deadline).await;
        }
        let lookup = Box::pin(self.attach_to(&mut request, deadline)).await;
        let mut result = self.node.decide(request, deadline).await;
        lookup.explain(&mut result);
        result
    }

    /// As [`Service::propose`], counted, and logged if the caller has a trace.
    pub(in crate::service) async fn propose_for(
        &self,
        caller: &Caller,
        mut request: Prepared,
    ) -> Result<Outcome, Error> {
        let given = self.give_id(&mut request, caller.deadline).await;
        let id = request.request.id;
        let mut result = match given {
            Ok(()) => self.propose(request, caller.deadline).await,
            Err(error) => Err(error),
        };
        self.metrics.note_commands(std::slice::from_ref(&result));
        result.iter_mut().for_each(|outcome| caller.sight.verdict(&mut outcome.verdict));
        if let Some(trace) = &caller.trace {
            let revision = result.as_ref().ok().map(|outcome| outcome.revision);
            info_if!(trace.is_sampled(), traceparent = %trace, request_id = %id, revision, "command");
        }
        result
    }

    async fn give_id(&self, request: &mut Prepared, deadline: Instant) -> Result<(), Error> {
        if lacks_id(request) {
            Box::pin(self.identify(std::slice::from_mut(request), deadline)).await?;
        }
        Ok(())
    }

    /// As [`Service::propose`] for many, each on its own and in order.
    pub(in crate::service) async fn propose_all(
        &self,
        mut requests: Vec<Prepared>,
        deadline: Instant,
    ) -> Vec<Result<Outcome, Error>> {
        if requests.iter().any(lacks_id)
            && let Err(error) = Box::pin(self.identify(&mut requests, deadline)).await
        {
            return vec![Err(error); requests.len()];
        }
        let needed = requests.iter().map(|prepared| prepared.request.since()).fold(OLDEST, Version::max);
        if needed == OLDEST {
            return self.node.decide_all(requests, deadline).await;
        }
        let (version, revision) = match self.version_for(needed, deadline).await {
            Ok(found) => found,
            Err(error) => return vec![Err(error); requests.len()],
        };
        let refusals: Vec<_> = requests.iter().map(|request| refusal(request, version, revision)).collect();
        requests.retain(|prepared| prepared.request.since() <= version);
        let mut lookups = Vec::new();
        for (position, prepared) in requests.iter_mut().enumerate() {
            if prepared.request.command.named_charges().next().is_some() {
                lookups.push((position, Box::pin(self.attach_to(prepared, deadline)).await));
            }
        }
        let mut decided = self.node.decide_all(requests, deadline).await;
        lookups.into_iter().for_each(|(position, lookup)| lookup.explain(&mut decided[position]));
        let mut decided = decided.into_iter();
        let result =
            |refusal: Option<_>| refusal.map(Ok).or_else(|| decided.next()).expect("each has a result");
        refusals.into_iter().map(result).collect()
    }

    /// The cluster version and a revision at which it holds. It never falls, so only a replica that is below `needed`
    /// has to find out whether it lags.
    async fn version_for(&self, needed: Version, deadline: Instant) -> Result<(Version, Revision), Error> {
        if self.node.state().version() < needed {
            let untried = |error| Error::new(ErrorKind::Untried, format!("it was not tried: {error}"));
            self.node.linearize(deadline).await.map_err(untried)?;
        }
        let state = self.node.state();
        Ok((state.version(), state.revision()))
    }
}

/// What the ledger would answer to a command of a later version.
fn refusal(prepared: &Prepared, version: Version, revision: Revision) -> Option<Outcome> {
    let rejection = prepared.request.check_version(version).err()?;
    Some(Outcome { revision, replayed: false, verdict: Err(Box::new(rejection)) })
}
