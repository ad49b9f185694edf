//! Batches of which all commands take effect, or none.

use quorate_codec::{command, idempotency};
use quorate_ledger::{Command, Grant, Rejection};
use quorate_proto::v1;

use super::{Asked, share};
use crate::service::call::size;
use crate::service::write::command::CommandResult;
use crate::service::write::{command as single, ended, identity, response};
use crate::service::{Caller, Failure, Service};

impl Service {
    /// Has commands decided together: all of them take effect, or none.
    pub(super) async fn run_atomic(
        &self,
        caller: &Caller,
        mut batch: v1::BatchRequest,
    ) -> Result<v1::BatchResponse, Failure> {
        self.normalize_batch_text(&mut batch)?;
        let v1::BatchRequest { request_id, key, mut commands, validate_only, .. } = batch;
        let asked: Vec<Asked> = commands.iter().map(Asked::of).collect();
        commands
            .iter()
            .flat_map(|part| &part.command)
            .try_for_each(|message| self.check_alert(caller, message))?;
        if let Err(failure) = self.convert_all(caller, &mut commands).await {
            return self.none_done(caller, &asked, failure);
        }
        let done = if validate_only {
            self.look_at_all(caller, &request_id, &key, commands).await
        } else {
            self.decide_together(caller, &request_id, &key, commands).await
        };
        match done {
            Ok((command, done)) => Ok(all_done(&asked, &command, done)),
            Err(failure) => self.none_done(caller, &asked, failure),
        }
    }

    async fn decide_together(
        &self,
        caller: &Caller,
        id: &str,
        key: &str,
        commands: Vec<v1::BatchCommand>,
    ) -> Result<(Command, CommandResult), Failure> {
        let id = identity::request_id(id)?;
        let command = idempotency::keyed(key, command::decode_batch(commands)?)?;
        let request = single::identified(caller, id, command.clone());
        self.decide_prepared(caller, request).await.map(|done| (command, done))
    }

    async fn look_at_all(
        &self,
        caller: &Caller,
        id: &str,
        key: &str,
        commands: Vec<v1::BatchCommand>,
    ) -> Result<(Command, CommandResult), Failure> {
        let id = if id.is_empty() { None } else { Some(command::request_id(id)?) };
        let command = idempotency::keyed(key, command::decode_batch(commands)?)?;
        self.look(caller, id, command.clone()).await.map(|done| (command, done))
    }

    /// The answer to a batch of which nothing took effect: which command was in the way, or a failure
    /// when it was none of them.
    fn none_done(
        &self,
        caller: &Caller,
        asked: &[Asked],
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
        let result = |(position, asked): (usize, &Asked)| {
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
fn all_done(asked: &[Asked], command: &Command, done: CommandResult) -> v1::BatchResponse {
    let Command::Batch(commands) = command.unkeyed() else {
        unreachable!("a batch decodes to a batch");
    };
    let CommandResult { grant, revision, replayed, ended_holds, preview, mut name_warnings, .. } = done;
    let parts = &grant.details().parts;
    assert_eq!(parts.len(), asked.len(), "every command of a batch is a part");
    let is_preview = preview.is_some();
    let result = |(position, (asked, (command, part))): (usize, (&Asked, (&Command, &Grant)))| {
        // Each part is one event, and the last of them gives the whole its revision. A preview has
        // one for all, at which it was decided.
        let later = if is_preview { 0 } else { (parts.len() - 1 - position) as u64 };
        let mut done = CommandResult::new(part.clone(), revision - later, replayed);
        if position + 1 == parts.len() {
            // Rules react to the whole batch, which has no field for their notes.
            done.grant = done.grant.with_notes([part.notes(), grant.notes()].concat());
        }
        done.ended_holds.extend(ended::hold_of(part).filter(|id| ended_holds.contains(id)));
        done.preview = is_preview.then(Box::default);
        done.name_warnings = name_warnings.take(position);
        response::done(asked.tag, response::shape(command), done, share(parts.len()))
    };
    let each = asked.iter().zip(commands.commands().iter().zip(parts));
    let mut results: Vec<_> = each.enumerate().map(result).collect();
    size::fit_results(&mut results);
    let mut would_write = preview.map(|preview| preview.events).unwrap_or_default();
    let would_write_omitted = response::cut_events(&mut would_write, size::of_all(&results));
    v1::BatchResponse { results, revision, replayed, would_write, would_write_omitted }
}
