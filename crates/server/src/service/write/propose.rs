//! The second step of a write: gives commands their ids and receipts, and has the node decide them.

use quorate_codec::batch::Prepared;
use quorate_ledger::Outcome;
use quorate_ledger::value::version::OLDEST_SERVED;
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
        // This replica may not have applied the upgrade yet, or the cluster may be in the middle of being formed.
        if self.node.cluster_version() < OLDEST_SERVED
            && let Err(error) = Box::pin(self.node.linearize(deadline)).await
        {
            return vec![
                Err(Error::new(ErrorKind::Untried, format!("it was not tried: {error}")));
                requests.len()
            ];
        }
        let mut lookups = Vec::new();
        for (position, prepared) in requests.iter_mut().enumerate() {
            if prepared.request.command.named_charges().next().is_some() {
                lookups.push((position, Box::pin(self.attach_to(prepared, deadline)).await));
            }
        }
        let mut decided = self.node.decide_all(requests, deadline).await;
        lookups.into_iter().for_each(|(position, lookup)| lookup.explain(&mut decided[position]));
        decided
    }
}
