//! The second step of a write: gives commands their ids and receipts, and has the node decide them. A command that the
//! cluster version lacks never reaches the log, where it would stop a member with an older release.

use quorate_codec::batch::Prepared;
use quorate_ledger::value::version::{OLDEST, Version};
use quorate_ledger::{Outcome, Revision};
use quorate_node::{Error, ErrorKind};
use tokio::time::Instant;

use super::charged::has_charge;
use super::finish::{Answers, Source};
use super::literal::LiteralNotes;
use super::prepare::Door;
use crate::service::{Caller, Service, info_if};

impl Service {
    /// Has a caller's commands decided, each on its own and in order.
    pub(in crate::service) async fn decide<'a>(
        &'a self,
        caller: &'a Caller,
        door: Door,
        mut requests: Vec<Prepared>,
    ) -> Answers<'a> {
        let commands = requests.iter().map(|prepared| &prepared.request.command);
        let (names, charged) = (self.new_names(commands.clone()), Vec::from_iter(commands.map(has_charge)));
        let notes = LiteralNotes::of(requests.iter().map(|prepared| &prepared.request.command));
        let identified = self.identify(&mut requests, caller.deadline).await;
        let id = requests.first().map(|first| first.request.id).unwrap_or_default();
        let mut decided = match identified {
            Ok(()) => self.propose(requests, caller.deadline).await,
            Err(error) => vec![Err(error); requests.len()],
        };
        self.metrics.note_commands(&decided);
        notes.add_to(&mut decided);
        let is_one = matches!(door, Door::Single | Door::Atomic);
        if is_one && let [Err(error)] = &mut decided[..] {
            *error = self.node.put_off(caller.queue_name(), error.clone());
        }
        if let Some(trace) = &caller.trace {
            let revision = decided.iter().flatten().map(|outcome| outcome.revision).max();
            if is_one {
                info_if!(trace.is_sampled(), traceparent = %trace, request_id = %id, revision, "command");
            } else {
                let (commands, revision) = (decided.len(), revision.unwrap_or(0));
                info_if!(trace.is_sampled(), traceparent = %trace, commands, revision, "batch");
            }
        }
        self.finish(caller, decided, &charged, Source::Log(names)).await
    }

    /// Has a command of this node decided. Its outcome is not redacted, and must reach no caller.
    pub(in crate::service) async fn decide_unredacted(
        &self,
        request: Prepared,
        deadline: Instant,
    ) -> Result<Outcome, Error> {
        let mut requests = vec![request];
        self.identify(&mut requests, deadline).await?;
        self.propose(requests, deadline).await.remove(0)
    }

    async fn propose(&self, mut requests: Vec<Prepared>, deadline: Instant) -> Vec<Result<Outcome, Error>> {
        let needed = requests.iter().map(|prepared| prepared.request.since()).fold(OLDEST, Version::max);
        if needed == OLDEST {
            return self.node.decide_all(requests, deadline).await;
        }
        let (version, revision) = match Box::pin(self.version_for(needed, deadline)).await {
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
