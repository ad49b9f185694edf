//! Batches whose commands are decided each on its own. `atomic` decides them together, and `stream` as they arrive.

mod atomic;
mod stream;

use std::pin::pin;

use bytes::Bytes;
use prost::Message as _;
use quorate_base::long_work::Aside;
use quorate_base::panics::Isolated;
use quorate_codec::batch::Prepared;
use quorate_codec::command;
use quorate_codec::command::sent::{Reader, Sent, independent_commands};
use quorate_ledger::{Malformed, Outcome};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;

use super::command::CommandResult;
use super::lookalike::NameWarnings;
use super::results::Results;
use super::{charged, command as single, response};
use crate::service::call::normalize::amounts;
use crate::service::call::normalize::amounts::Units;
use crate::service::call::trace::info_if;
use crate::service::read::explain::Asking;
use crate::service::{Caller, Failure, Service};

/// About how many bytes the rejections of one answer may take together. Clients take 4 MiB.
const MAX_REJECTIONS: usize = 2 << 20;

/// Bounds of what one of them may take.
const REJECTION_BYTES: std::ops::RangeInclusive<usize> = 256..=2_048;

/// Of how many denials of one call the largest holders are named, if they are asked for.
const MAX_EXPLAINED: usize = 4;

/// How many bytes each of so many results may take.
fn share(results: usize) -> usize {
    (MAX_REJECTIONS / results.max(1)).clamp(*REJECTION_BYTES.start(), *REJECTION_BYTES.end())
}

/// An encoded `BatchRequest`, answered by an encoded `BatchResponse`. Making a message of each command would take as
/// long as deciding it.
pub(crate) struct EncodedBatch(pub Bytes);

impl crate::service::Command for EncodedBatch {
    const OPERATION: crate::service::Operation = crate::service::Operation::Batch;
    type Response = Bytes;

    fn execute(
        self,
        service: &Service,
        caller: &Caller,
    ) -> impl Future<Output = Result<Bytes, Failure>> + Send {
        service.run_batch(caller, self.0)
    }
}

impl Service {
    fn reader(&self, caller: &Caller) -> Reader {
        Reader::new(Default::default(), caller.actor.clone(), caller.reason.clone())
    }

    /// From an encoded `BatchRequest` to an encoded `BatchResponse`: aside, unless there is no room for it.
    async fn run_batch(&self, caller: &Caller, message: Bytes) -> Result<Bytes, Failure> {
        let commands = independent_commands(&message);
        if let Some(commands) = &commands {
            let room = self.node.has_room(caller.queue_name(), commands.len());
            room.inspect_err(|_| self.metrics.note_shed(commands.len()))?;
        }
        let answer = async move {
            let Some(commands) = commands else {
                let batch = v1::BatchRequest::decode(message).map_err(Failure::Undecodable)?;
                return self.run_message(caller, batch).await;
            };
            let mut each = Each::with_capacity(commands.len());
            let commands = commands.into_iter().map(|command| &message[command]);
            self.reader(caller)
                .read_all(commands, |sent| each.add(self, caller, sent, in_batch))
                .map_err(Failure::Undecodable)?;
            drop(message);
            self.run_independent(caller, each).await
        };
        Aside(pin!(answer)).await
    }

    /// A batch that says more than its commands, or has too few or too many.
    async fn run_message(&self, caller: &Caller, batch: v1::BatchRequest) -> Result<Bytes, Failure> {
        command::check_batch(batch.commands.len())?;
        if batch.atomic {
            let response =
                Isolated::when(batch.validate_only, "a dry run", pin!(self.run_atomic(caller, batch)))
                    .await??;
            return Ok(response.encode_to_vec().into());
        }
        if batch.validate_only {
            let problem = "is for atomic batches; of this one each command would find another state";
            return Err(Failure::from(Malformed::new("validate_only", problem)));
        }
        for (field, text) in [("request_id", &batch.request_id), ("key", &batch.key)] {
            if !text.is_empty() {
                let problem = "is for atomic batches; of this one each command has its own";
                return Err(Failure::from(Malformed::new(field, problem)));
            }
        }
        let mut each = Each::with_capacity(batch.commands.len());
        for command in batch.commands {
            each.add(self, caller, Sent::Message(Box::new(command)), in_batch);
        }
        self.run_independent(caller, each).await
    }

    /// Has the commands of a batch decided each on its own, in order. When a node has too much to do for all of them, that
    /// is said once and of the call, which is then sent again like any other.
    async fn run_independent(&self, caller: &Caller, mut each: Each) -> Result<Bytes, Failure> {
        self.convert_waiting(caller, &mut each, in_batch).await;
        let (decided, warnings) = self.decide_each(caller, each.requests).await;
        let is_refused =
            |decided: &Decided| decided.as_ref().is_err_and(|error| error.kind == ErrorKind::Overloaded);
        match decided.first() {
            Some(Err(error)) if decided.iter().all(is_refused) => {
                Err(self.node.put_off(caller.queue_name(), error.clone()).into())
            }
            _ => Ok(self.results(caller, each.asked, decided, warnings).together()),
        }
    }

    /// The positions of the warnings are those of the requests.
    async fn decide_each(&self, caller: &Caller, requests: Vec<Prepared>) -> (Vec<Decided>, NameWarnings) {
        let mut names = self.new_names(requests.iter().map(|prepared| &prepared.request.command));
        let has_charge: Vec<_> =
            requests.iter().map(|prepared| charged::has_charge(&prepared.request.command)).collect();
        let mut decided = self.propose_all(requests, caller.deadline).await;
        self.metrics.note_commands(&decided);
        let spends = decided.iter_mut().zip(has_charge).filter(|(_, has_charge)| *has_charge);
        let replayed: Vec<_> =
            spends.filter_map(|(outcome, _)| charged::replayed(outcome.as_mut().ok()?)).collect();
        if !replayed.is_empty() {
            Box::pin(self.restore_charges(replayed, caller)).await;
        }
        let replays: Vec<_> =
            decided.iter_mut().flatten().filter_map(charged::replayed).map(|it| it.1).collect();
        if !replays.is_empty() {
            Box::pin(self.catch_up_for_replays(replays, caller)).await;
        }
        if caller.sight.confined().is_some() {
            decided.iter_mut().flatten().for_each(|outcome| caller.sight.verdict(&mut outcome.verdict));
        }
        names.retain(|position| decided[position].as_ref().is_ok_and(|outcome| outcome.verdict.is_ok()));
        let revision = decided.iter().flatten().map(|outcome| outcome.revision).max().unwrap_or(0);
        if let Some(trace) = &caller.trace {
            info_if!(trace.is_sampled(), traceparent = %trace, commands = decided.len(), revision, "batch");
        }
        let warnings = self.name_warnings(names, revision, caller.deadline).await;
        (decided, warnings)
    }

    /// Adds the commands that waited for the units of their resources.
    async fn convert_waiting(&self, caller: &Caller, each: &mut Each, prefix: fn(usize) -> String) {
        if each.waiting.is_empty() {
            return;
        }
        let mut waiting = std::mem::take(&mut each.waiting);
        let state = self.view_for_units(caller).await;
        for (sent, checked) in waiting.iter_mut().filter(|(_, checked)| checked.is_ok()) {
            *checked = match (&state, message_of(sent)) {
                (Ok(state), Some(message)) => each.units.convert(state, message),
                (Ok(_), None) => Ok(()),
                // Those without a suffix too: they may depend on the ones before them.
                (Err(error), _) => Err(error.clone().into()),
            };
        }
        drop(state);
        for (sent, checked) in waiting {
            each.add_converted(caller, sent, checked, prefix);
        }
    }

    /// What is told of some commands, by what was decided of those that are not malformed.
    fn results(
        &self,
        caller: &Caller,
        asked: Vec<Read>,
        decided: Vec<Decided>,
        mut warnings: NameWarnings,
    ) -> Results {
        let mut decided = decided.into_iter().enumerate();
        let bytes = share(asked.len());
        let mut explained = 0;
        let mut results = Results::with_capacity(asked.len(), self.node.epochs().get().hold_offset());
        for Read { tag, holders, asking, answer } in asked {
            let done = answer.map_err(|failure| *failure).and_then(|shape| {
                let (position, outcome) = decided.next().expect("every request has a result");
                Ok((
                    shape,
                    CommandResult { name_warnings: warnings.take(position), ..single::result(outcome?)? },
                ))
            });
            match done {
                Ok((shape, mut done)) => {
                    self.find_ended_holds(&mut done);
                    results.add_done(tag, shape, done, bytes);
                }
                Err(failure) if holders > 0 && explained < MAX_EXPLAINED => {
                    explained += 1;
                    results.add(&response::not_done(
                        tag,
                        &self.explained(caller, failure, holders, &asking),
                        bytes,
                    ));
                }
                Err(failure) => {
                    results.add(&response::not_done(
                        tag,
                        &self.explained(caller, failure, 0, &asking),
                        bytes,
                    ));
                }
            }
        }
        results
    }
}

type Decided = Result<Outcome, Error>;

/// Commands that are decided each on its own.
struct Each {
    asked: Vec<Read>,
    /// Of those that are not malformed.
    requests: Vec<Prepared>,
    units: Units,
    /// From the first command on whose amounts need the state; they keep their order.
    waiting: Vec<(Sent, Result<(), Failure>)>,
}

struct Read {
    tag: u64,
    holders: usize,
    asking: Asking,
    /// How it is answered, unless it is malformed.
    answer: Result<response::Shape, Box<Failure>>,
}

impl Each {
    fn with_capacity(commands: usize) -> Self {
        Self {
            asked: Vec::with_capacity(commands),
            requests: Vec::with_capacity(commands),
            units: Units::default(),
            waiting: Vec::new(),
        }
    }

    /// `prefix` names a command in errors, by its position.
    fn add(&mut self, service: &Service, caller: &Caller, mut sent: Sent, prefix: fn(usize) -> String) {
        let mut must_wait = !self.waiting.is_empty();
        let checked = message_of(&mut sent).map_or(Ok(()), |message| {
            service.normalize_text(message)?;
            service.check_alert(caller, message)?;
            must_wait |= amounts::spell_out(message)?;
            if !must_wait {
                self.units.note(message);
            }
            Ok(())
        });
        if must_wait {
            self.waiting.push((sent, checked));
        } else {
            self.add_converted(caller, sent, checked, prefix);
        }
    }

    #[inline]
    fn add_converted(
        &mut self,
        caller: &Caller,
        sent: Sent,
        converted: Result<(), Failure>,
        prefix: fn(usize) -> String,
    ) {
        let mut asking = Asking::default();
        let (tag, holders, request) = match sent {
            Sent::Plain { tag, request } => {
                if let quorate_ledger::Command::Reserve(reserve) = request.request.command.unkeyed()
                    && let Some(tags) = &reserve.tags
                {
                    asking.labels = tags.labels.clone();
                }
                (tag, 0, converted.map(|()| request))
            }
            Sent::Message(message) => {
                let Asked { tag, holders, asking: hold } = Asked::of(&message);
                asking = hold;
                (tag, holders, request(caller, message.command, converted, || prefix(self.asked.len())))
            }
        };
        let answer = request.map_err(Box::new).map(|request| {
            let shape = response::shape(&request.request.command);
            self.requests.push(request);
            shape
        });
        self.asked.push(Read { tag, holders, asking, answer });
    }
}

fn message_of(sent: &mut Sent) -> Option<&mut command::Message> {
    match sent {
        Sent::Plain { .. } => None,
        Sent::Message(message) => message.command.as_mut(),
    }
}

fn in_batch(position: usize) -> String {
    format!("commands[{position}]")
}

/// What a command of a batch says besides what is to be done.
struct Asked {
    tag: u64,
    /// How many holders it wants to be told of.
    holders: usize,
    asking: Asking,
}

impl Asked {
    fn of(message: &v1::BatchCommand) -> Self {
        let holders = message.command.as_ref().map_or(0, single::holders_asked);
        Self {
            tag: message.tag,
            holders,
            asking: message.command.as_ref().map(Asking::of).unwrap_or_default(),
        }
    }
}

/// A request from a command of a batch or a stream; `prefix` names it in errors.
fn request(
    caller: &Caller,
    message: Option<command::Message>,
    converted: Result<(), Failure>,
    prefix: impl Fn() -> String,
) -> Result<Prepared, Failure> {
    let Some(message) = message else {
        let prefix = prefix();
        return Err(Malformed::new(
            if prefix.is_empty() { "command" } else { &prefix },
            "says nothing to do",
        )
        .into());
    };
    let field = command::field(&message);
    converted.and_then(|()| Ok(single::request(caller, message)?)).map_err(|failure| {
        let Failure::Malformed(error) = failure else { return failure };
        let (prefix, error) = (prefix(), command::within(field, error));
        Failure::Malformed(if prefix.is_empty() { error } else { command::within(&prefix, error) })
    })
}
