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
use quorate_ledger::Malformed;
use quorate_proto::v1;

use super::finish::Answers;
use super::prepare::{Door, Draft, Envelope, Preparation, request};
use super::response;
use super::results::Results;
use crate::service::{Caller, Failure, Service};

/// About how many bytes the rejections of one answer may take together. Clients take 4 MiB.
const MAX_REJECTIONS: usize = 2 << 20;

/// Bounds of what one of them may take.
const REJECTION_BYTES: std::ops::RangeInclusive<usize> = 256..=2_048;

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
        Reader::new(caller.actor.clone(), caller.reason.clone())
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
            let mut each = Each::new(self, caller, Door::Batch, commands.len());
            let commands = commands.into_iter().map(|command| &message[command]);
            self.reader(caller).read_all(commands, |sent| each.add(sent)).map_err(Failure::Undecodable)?;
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
            let problem = "applies only to atomic batches";
            return Err(Failure::from(Malformed::new("validate_only", problem)));
        }
        for (field, text) in [("request_id", &batch.request_id), ("key", &batch.key)] {
            if !text.is_empty() {
                let problem = "applies only to atomic batches; in other batches each command has its own";
                return Err(Failure::from(Malformed::new(field, problem)));
            }
        }
        let mut each = Each::new(self, caller, Door::Batch, batch.commands.len());
        for command in batch.commands {
            each.add(Sent::Message(Box::new(command)));
        }
        self.run_independent(caller, each).await
    }

    /// Has the commands of a batch decided each on its own, in order. When a node has too much to do for all of them, that
    /// is said once and of the call, which is then sent again like any other.
    async fn run_independent(&self, caller: &Caller, mut each: Each<'_>) -> Result<Bytes, Failure> {
        let answers = each.decide().await;
        match answers.overload() {
            Some(error) => Err(self.node.put_off(caller.queue_name(), error.clone()).into()),
            None => Ok(each.results(answers).together()),
        }
    }
}

/// Commands that are decided each on its own.
struct Each<'a> {
    preparation: Preparation<'a>,
    /// For each command, the shape of its answer or the failure to prepare it.
    asked: Vec<(Envelope, Result<response::Shape, Box<Failure>>)>,
    requests: Vec<Prepared>,
}

impl<'a> Each<'a> {
    fn new(service: &'a Service, caller: &'a Caller, door: Door, commands: usize) -> Self {
        let preparation = Preparation::new(service, caller, door);
        Self { preparation, asked: Vec::with_capacity(commands), requests: Vec::with_capacity(commands) }
    }

    fn add(&mut self, sent: Sent) {
        if let Some(draft) = self.preparation.add(sent) {
            self.add_draft(draft);
        }
    }

    #[inline]
    fn add_draft(&mut self, Draft { envelope, sent, checked }: Draft) {
        let (&Preparation { caller, door, .. }, position) = (&self.preparation, self.asked.len());
        let request = match sent {
            Sent::Plain { request, .. } => checked.map(|()| request),
            Sent::Message(sent) => match sent.command {
                Some(message) => {
                    let field = command::field(&message);
                    let request = checked.and_then(|()| Ok(request(caller, message)?));
                    request.map_err(|failure| door.locate(position, field, failure))
                }
                None if door == Door::Stream => Err(Malformed::new("command", "says nothing to do").into()),
                None => Err(Malformed::new(format!("commands[{position}]"), "says nothing to do").into()),
            },
        };
        let shape = request.map_err(Box::new).map(|request| {
            let shape = response::shape(&request.request.command);
            self.requests.push(request);
            shape
        });
        self.asked.push((envelope, shape));
    }

    async fn decide(&mut self) -> Answers<'a> {
        self.preparation.rest().await.into_iter().for_each(|draft| self.add_draft(draft));
        let Preparation { service, caller, door, .. } = self.preparation;
        let answers = service.decide(caller, door, std::mem::take(&mut self.requests)).await;
        if self.asked.iter().any(|(envelope, _)| envelope.budget.is_some()) {
            answers.await_budgets().await;
        }
        answers
    }

    fn results(self, mut answers: Answers<'_>) -> Results {
        let bytes = share(self.asked.len());
        let hold_offset = self.preparation.service.node.epochs().get().hold_offset();
        let mut results = Results::with_capacity(self.asked.len(), hold_offset);
        for (envelope, shape) in self.asked {
            let tag = envelope.tag;
            match shape.map_err(|failure| *failure).and_then(|shape| Ok((shape, answers.take_for(envelope)?)))
            {
                Ok((shape, done)) => results.add_done(tag, shape, done, bytes),
                Err(failure) => results.add(&response::not_done(tag, &failure, bytes)),
            }
        }
        results
    }
}
