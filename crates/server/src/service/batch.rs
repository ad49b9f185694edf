//! Many commands at once: batches whose commands are decided each on its own or all together, and
//! streams of commands.

use std::pin::pin;

use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use prost::Message as _;
use quorate_base::long_work::Aside;
use quorate_base::panics::Isolated;
use quorate_codec::batch::Prepared;
use quorate_codec::command::sent::{Reader, Sent, independent_commands};
use quorate_codec::{command, idempotency};
use quorate_ledger::{Command, Grant, Malformed, Outcome, Rejection};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use tokio::time::Instant;

use super::command::CommandResult;
use super::lookalike::NameWarnings;
use super::normalize::amounts;
use super::normalize::amounts::Units;
use super::results::Results;
use super::trace::info_if;
use super::{
    Caller, DEFAULT_TIMEOUT, Failure, Service, charged, command as single, identity, response, size,
};

/// About how many bytes the rejections of one answer may take together. Clients take 4 MiB.
const MAX_REJECTIONS: usize = 2 << 20;

/// Bounds of what one of them may take.
const REJECTION_BYTES: std::ops::RangeInclusive<usize> = 256..=2_048;

/// Of how many denials of one call the largest holders are named, if they are asked for.
const MAX_EXPLAINED: usize = 4;

/// How many commands of a stream are decided together.
const CHUNK: usize = 1_024;

/// How many bytes they take together, about: one that is larger comes alone or last. What a stream
/// has in this node is bounded by it, as there may be thousands of streams.
const CHUNK_BYTES: usize = 1 << 20;

/// How many bytes each of so many results may take.
fn share(results: usize) -> usize {
    (MAX_REJECTIONS / results.max(1)).clamp(*REJECTION_BYTES.start(), *REJECTION_BYTES.end())
}

/// An encoded `BatchRequest`, answered by an encoded `BatchResponse`. Making a message of each command would take as
/// long as deciding it.
pub(crate) struct EncodedBatch(pub Bytes);

impl super::Command for EncodedBatch {
    const OPERATION: super::Operation = super::Operation::Batch;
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

    /// Has commands decided together: all of them take effect, or none.
    async fn run_atomic(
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

    /// Executes a stream of encoded `BatchCommand`s, and yields an encoded `BatchResult` for each, in order. Commands
    /// that arrive while earlier ones are being decided are decided together. `E` is the transport's error.
    pub(crate) async fn execute_stream<E: From<Failure>, S: Stream<Item = Result<Bytes, E>> + Unpin>(
        &self,
        caller: Caller,
        commands: S,
    ) -> Result<impl Stream<Item = Result<Bytes, E>> + use<E, S>, Failure> {
        let mut caller =
            self.authorize(&caller, super::Operation::Submit.need(), None).await?.unwrap_or(caller);
        let (service, reading) = (self.clone(), self.clone());
        let commands = commands.map(|message| {
            message.map(|message| {
                let bytes = message.len();
                (message, bytes)
            })
        });
        let parts = chunks(commands).map(move |messages| {
            let part = reading.read_part(&mut caller, messages);
            (Caller { deadline: Instant::now() + DEFAULT_TIMEOUT, ..caller.clone() }, part)
        });
        let decide = move |caller: Caller, commands: Vec<Sent>| {
            let service = service.clone();
            let mut each = Each::with_capacity(commands.len());
            commands.into_iter().for_each(|command| each.add(&service, &caller, command, |_| String::new()));
            async move {
                service.convert_waiting(&caller, &mut each, |_| String::new()).await;
                let (decided, warnings) = service.decide_each(&caller, each.requests).await;
                service.results(&caller, each.asked, decided, warnings)
            }
        };
        Ok(until_open(parts, decide))
    }

    /// Decodes a part of a stream up to its first error, signed by the caller as of now: its token may have ended, or
    /// its principal and groups changed, since the stream began.
    fn read_part<E: From<Failure>>(
        &self,
        caller: &mut Caller,
        messages: Vec<Result<(Bytes, usize), E>>,
    ) -> Vec<Result<Sent, E>> {
        match self.renewed(&caller.session) {
            Ok(Some(session)) => *caller = caller.renewed(session),
            Ok(None) => {}
            Err(failure) => return vec![Err(failure.into())],
        }
        let mut reader = self.reader(caller);
        let mut part: Vec<Result<Sent, E>> = Vec::with_capacity(messages.len());
        for message in messages {
            part.push(message.and_then(|(bytes, _)| {
                reader.read(&bytes).map_err(|error| Failure::Undecodable(error).into())
            }));
            if part.last().is_some_and(Result::is_err) {
                break;
            }
        }
        part
    }
}

/// The results of parts of a stream, one part after the other. The stream ends after what cannot be
/// read, and after a command without an outcome: those that come later may depend on it.
fn until_open<C, T, E: From<Failure>, F>(
    parts: impl Stream<Item = (C, Vec<Result<T, E>>)>,
    decide: impl Fn(C, Vec<T>) -> F,
) -> impl Stream<Item = Result<Bytes, E>>
where
    F: Future<Output = Results>,
{
    let parts = Some(Box::pin(parts));
    let results = stream::unfold((parts, decide), |(parts, decide)| async move {
        let mut parts = parts?;
        let (caller, part) = parts.next().await?;
        let mut commands = Vec::with_capacity(part.len());
        let mut broken = None;
        for command in part {
            match command {
                Ok(command) => commands.push(command),
                Err(error) => broken = Some(error),
            }
        }
        let results = decide(caller, commands).await;
        if results.has_open() {
            broken.get_or_insert_with(|| Failure::Interrupted.into());
        }
        let go_on = if broken.is_none() { Some(parts) } else { None };
        let results = results.each().map(Ok).chain(broken.map(Err));
        Some((stream::iter(results), (go_on, decide)))
    });
    results.flatten()
}

/// What has come of a stream while nobody looked, in parts that are decided together. Each command comes with
/// how many bytes it had.
fn chunks<T, E>(
    commands: impl Stream<Item = Result<(T, usize), E>> + Unpin,
) -> impl Stream<Item = Vec<Result<(T, usize), E>>> {
    stream::unfold(commands, |mut commands| async move {
        let mut chunk = vec![commands.next().await?];
        let mut bytes = size(&chunk[0]);
        // What comes after something unreadable is none of the messages.
        while chunk.last().is_some_and(Result::is_ok)
            && chunk.len() < CHUNK
            && bytes < CHUNK_BYTES
            && let Some(Some(command)) = commands.next().now_or_never()
        {
            bytes += size(&command);
            chunk.push(command);
        }
        Some((chunk, commands))
    })
}

fn size<T, E>(command: &Result<(T, usize), E>) -> usize {
    command.as_ref().map_or(0, |(_, bytes)| *bytes)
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
    asking: single::Asking,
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
        let mut asking = single::Asking::default();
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
    asking: single::Asking,
}

impl Asked {
    fn of(message: &v1::BatchCommand) -> Self {
        let holders = message.command.as_ref().map_or(0, single::holders_asked);
        Self {
            tag: message.tag,
            holders,
            asking: message.command.as_ref().map(single::Asking::of).unwrap_or_default(),
        }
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
        done.ended_holds.extend(super::ended::hold_of(part).filter(|id| ended_holds.contains(id)));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn command(bytes: usize) -> Result<((), usize), Failure> {
        Ok(((), bytes))
    }

    async fn lengths(commands: Vec<Result<((), usize), Failure>>) -> Vec<usize> {
        chunks(stream::iter(commands)).map(|chunk| chunk.len()).collect().await
    }

    #[tokio::test]
    async fn a_stream_is_decided_in_parts_of_bounded_number_and_bytes() {
        let many = |bytes, count| (0..count).map(|_| command(bytes)).collect::<Vec<_>>();
        assert_eq!(lengths(many(10, 2_500)).await, [1_024, 1_024, 452]);
        assert_eq!(lengths(many(CHUNK_BYTES / 2, 5)).await, [2, 2, 1]);
        assert_eq!(lengths(many(CHUNK_BYTES * 4, 3)).await, [1, 1, 1]);
        assert!(lengths(Vec::new()).await.is_empty());
    }

    #[tokio::test]
    async fn a_part_ends_with_what_cannot_be_read() {
        let commands = vec![command(10), Err(Failure::Interrupted), command(10)];
        assert_eq!(lengths(commands).await, [2, 1]);
    }

    #[tokio::test]
    async fn a_stream_ends_where_there_is_no_outcome() {
        let parts =
            stream::iter([vec![Ok(1), Ok(2)], vec![Ok(3), Ok(4)], vec![Ok(5)]].map(|part| ((), part)));
        let tried = std::sync::Mutex::new(Vec::new());
        let decide = |(), tags: Vec<u64>| {
            tried.lock().expect("not poisoned").extend(tags.clone());
            let code = |tag| if tag == 4 { tonic::Code::Unavailable } else { tonic::Code::Ok };
            let result = move |tag| v1::BatchResult { tag, code: code(tag).into(), ..Default::default() };
            let mut results = Results::with_capacity(tags.len(), 0);
            tags.into_iter().for_each(|tag| results.add(&result(tag)));
            async { results }
        };
        let results: Vec<Result<_, Failure>> = until_open(parts, decide).collect().await;
        let told: Vec<_> = results
            .into_iter()
            .map(|result| Some(v1::BatchResult::decode(result.ok()?).expect("a result").tag))
            .collect();
        assert_eq!(told, [Some(1), Some(2), Some(3), Some(4), None]);
        assert_eq!(*tried.lock().expect("not poisoned"), [1, 2, 3, 4]);
    }
}
