//! Streams of commands, decided in bounded parts.

use bytes::Bytes;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use quorate_codec::command::sent::Sent;
use tokio::time::Instant;

use super::{Door, Each};
use crate::service::write::results::Results;
use crate::service::{Caller, DEFAULT_TIMEOUT, Failure, Operation, Service};

/// How many commands of a stream are decided together.
const CHUNK: usize = 1_024;

/// How many bytes they take together, about: one that is larger comes alone or last. What a stream
/// has in this node is bounded by it, as there may be thousands of streams.
const CHUNK_BYTES: usize = 1 << 20;

impl Service {
    /// Executes a stream of encoded `BatchCommand`s, and yields an encoded `BatchResult` for each, in order. Commands
    /// that arrive while earlier ones are being decided are decided together. `E` is the transport's error.
    pub(crate) async fn execute_stream<E: From<Failure>, S: Stream<Item = Result<Bytes, E>> + Unpin>(
        &self,
        caller: Caller,
        commands: S,
    ) -> Result<impl Stream<Item = Result<Bytes, E>> + use<E, S>, Failure> {
        self.until_formed(Operation::Submit, &caller).await?;
        let mut caller = self.authorize(&caller, Operation::Submit.need(), None).await?.unwrap_or(caller);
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
            async move {
                let mut each = Each::new(&service, &caller, Door::Stream, commands.len());
                commands.into_iter().for_each(|command| each.add(command));
                let answers = each.decide().await;
                each.results(answers)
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

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_proto::v1;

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
