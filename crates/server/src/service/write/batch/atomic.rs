//! Batches of which all commands take effect, or none.

use quorate_codec::{command, idempotency};
use quorate_ledger::command::Action;
use quorate_ledger::{Command, Grant, Rejection};
use quorate_proto::v1;

use super::share;
use crate::service::call::size;
use crate::service::write::finish::CommandResult;
use crate::service::write::prepare::{Door, Envelope, Preparation, identified};
use crate::service::write::{ended, identity, response};
use crate::service::{Caller, Failure, Service};

impl Service {
    /// Has commands decided together: all of them take effect, or none.
    pub(super) async fn run_atomic(
        &self,
        caller: &Caller,
        batch: v1::BatchRequest,
    ) -> Result<v1::BatchResponse, Failure> {
        let (asked, commands) = Preparation::new(self, caller, Door::Atomic).all(batch.commands).await;
        let commands = match commands {
            Ok(commands) => commands,
            Err(failure) => return self.none_done(caller, &asked, failure),
        };
        let id = identity::request_id(&batch.request_id)?;
        let command = idempotency::keyed(&batch.key, command::decode_batch(commands)?)?;
        let mut answers = if batch.validate_only {
            self.preview(caller, id, command.clone()).await?
        } else {
            self.decide(caller, Door::Atomic, vec![identified(caller, id, command.clone())]).await
        };
        match answers.take() {
            Ok(done) => Ok(all_done(asked, &command, done)),
            Err(failure) => self.none_done(caller, &asked, failure),
        }
    }

    /// The answer to a batch of which nothing took effect: which command was in the way, or a failure
    /// when it was none of them.
    fn none_done(
        &self,
        caller: &Caller,
        asked: &[Envelope],
        failure: Failure,
    ) -> Result<v1::BatchResponse, Failure> {
        let (revision, replayed, index, rejection) = match failure {
            Failure::Rejected { rejection, holders, revision, replayed } => match *rejection {
                Rejection::PartFailed { index, rejection, .. } => (revision, replayed, index, rejection),
                other => {
                    let rejection = Box::new(other);
                    return Err(Failure::Rejected { rejection, holders, revision, replayed });
                }
            },
            failure => return Err(failure),
        };
        let failed = index as usize;
        let failure = Failure::Rejected { rejection, holders: Vec::new(), revision, replayed };
        let failure = self.explained(caller, failure, asked[failed].holders, &asked[failed].asking);
        let result = |(position, asked): (usize, &Envelope)| {
            if position == failed {
                response::not_done(asked.tag, &failure, share(1))
            } else {
                response::not_applied(asked.tag, failed, revision, replayed)
            }
        };
        let results = asked.iter().enumerate().map(result).collect();
        Ok(v1::BatchResponse { results, revision, replayed, ..Default::default() })
    }
}

/// The answer to a batch that took effect, or would.
fn all_done(asked: Vec<Envelope>, command: &Command, done: CommandResult) -> v1::BatchResponse {
    let Action::Batch(commands) = &command.action else {
        unreachable!("a batch decodes to a batch");
    };
    let CommandResult { grant, revision, replayed, ended_holds, preview, mut name_warnings, .. } = done;
    let parts = &grant.details().parts;
    assert_eq!(parts.len(), asked.len(), "every command of a batch is a part");
    let is_preview = preview.is_some();
    let result = |(position, (asked, (command, part))): (usize, (Envelope, (&Command, &Grant)))| {
        // Each part is one event, and the last of them gives the whole its revision. A preview has
        // one for all, at which it was decided.
        let later = if is_preview { 0 } else { (parts.len() - 1 - position) as u64 };
        let mut done = CommandResult::new(part.clone(), revision - later, replayed);
        if position + 1 == parts.len() {
            // Rules react to the whole batch, which has no field for their notes.
            done.grant = done.grant.with_notes([part.notes(), grant.notes()].concat());
        }
        done.ended_holds.extend(ended::hold_of(part).filter(|id| ended_holds.contains(id)));
        done.key = asked.key;
        done.preview = is_preview.then(Box::default);
        done.name_warnings = name_warnings.take(position);
        response::done(asked.tag, response::shape(command), done, share(parts.len()))
    };
    let each = asked.into_iter().zip(commands.commands().iter().zip(parts));
    let mut results: Vec<_> = each.enumerate().map(result).collect();
    size::fit_results(&mut results);
    let mut would_write = preview.map(|preview| preview.events).unwrap_or_default();
    let would_write_omitted = response::cut_events(&mut would_write, size::of_all(&results));
    v1::BatchResponse { results, revision, replayed, would_write, would_write_omitted }
}
