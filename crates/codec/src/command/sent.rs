//! Commands as clients send them by the thousand, in batches and streams: of a usual reservation no message is made.

use std::ops::Range;
use std::sync::Arc;

use prost::{DecodeError, Message as _};
use quorate_ledger::command::{Action, MAX_BATCH};
use quorate_ledger::{Command, Name, RequestId};
use quorate_proto::v1;

use super::plain::{RESERVE, read_reserve_request};
use crate::batch::Prepared;
use crate::fields::Fields;

const WHAT: &str = "a batch";

/// The field of `BatchRequest` with a command, and that of `BatchCommand` with its tag.
const COMMANDS: u32 = 3;
const TAG: u32 = 1;

/// The first field of `ReserveRequest`.
const REQUEST_ID: u32 = 1;

/// A `BatchCommand` of a client.
#[derive(Debug, PartialEq)]
#[allow(clippy::large_enum_variant)] // Nearly all are the large one.
pub enum Sent {
    /// A usual reservation, with which nothing is wrong.
    Plain {
        /// Comes back with its result.
        tag: u64,
        /// What its message would lead to.
        request: Prepared,
    },
    /// Anything else, not checked yet.
    Message(Box<v1::BatchCommand>),
}

/// Reads the commands of one caller.
pub struct Reader {
    actor: Arc<str>,
    reason: Arc<str>,
    /// That of the line before: it mostly is the same.
    resource: Option<Name>,
}

impl Reader {
    /// Of somebody who asks for a reason.
    pub fn new(actor: Arc<str>, reason: Arc<str>) -> Self {
        Self { actor, reason, resource: None }
    }

    /// Decodes one command.
    pub fn read(&mut self, bytes: &[u8]) -> Result<Sent, DecodeError> {
        Ok(match self.plain(bytes) {
            Some((tag, request)) => Sent::Plain { tag, request },
            None => Sent::Message(Box::decode(bytes)?),
        })
    }

    /// Decodes many commands in order.
    pub fn read_all<'a>(
        &mut self,
        commands: impl Iterator<Item = &'a [u8]>,
        mut take: impl FnMut(Sent),
    ) -> Result<(), DecodeError> {
        for bytes in commands {
            take(self.read(bytes)?);
        }
        Ok(())
    }

    /// The fast path: a usual reservation, with its tag.
    #[inline]
    fn plain(&mut self, bytes: &[u8]) -> Option<(u64, Prepared)> {
        let (tag, id, asked) = parts_of_plain(bytes)?;
        let command = read_reserve_request(asked, &mut self.resource).filter(is_ascii)?;
        Some((tag, Prepared::new(id, Arc::clone(&self.actor), Arc::clone(&self.reason), command)))
    }
}

/// Whether a reservation is canonical for certain. Any other is left to the message, which the service normalises.
#[inline]
fn is_ascii(command: &Command) -> bool {
    let Action::Reserve(reserve) = &command.action else { return false };
    let mut tags = reserve.tags.iter().flat_map(|tags| [&tags.job, &tags.consumer]).flatten();
    reserve.lines().iter().all(|line| {
        (line.scope.is_basic() || line.scope.as_str().is_ascii()) && line.resource.as_str().is_ascii()
    }) && tags.all(|tag| tag.is_ascii())
        && reserve.tags.iter().all(|tags| tags.labels.is_ascii())
}

/// The tag of a reservation, its request id, and what follows that.
#[inline]
fn parts_of_plain(bytes: &[u8]) -> Option<(u64, RequestId, &[u8])> {
    let (mut tag, mut reserve) = (0, None);
    let mut fields = Fields::new(WHAT, bytes);
    while let Some(field) = fields.next().ok()? {
        match field {
            TAG => tag = fields.number().ok()?,
            RESERVE if reserve.is_none() => reserve = Some(fields.bytes().ok()?),
            _ => return None,
        }
    }
    let mut fields = Fields::new(WHAT, reserve?);
    let Ok(Some(REQUEST_ID)) = fields.next() else { return None };
    let id = uuid::Uuid::try_parse_ascii(fields.bytes().ok()?).ok()?;
    Some((tag, RequestId::from_bytes(id.into_bytes()).ok()?, fields.rest()))
}

/// Where each command stands in a `BatchRequest` that says nothing else, so that each is decided on its own. `None` for
/// any other, and for one that has too few or too many: those are left to the message.
pub fn independent_commands(batch: &[u8]) -> Option<Vec<Range<usize>>> {
    let mut commands = Vec::new();
    let mut fields = Fields::new(WHAT, batch);
    while let Some(field) = fields.next().ok()? {
        if field != COMMANDS || commands.len() == MAX_BATCH {
            return None;
        }
        let length = fields.bytes().ok()?.len();
        let end = batch.len() - fields.rest().len();
        commands.push(end - length..end);
    }
    (!commands.is_empty()).then_some(commands)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command;
    use crate::command::Message;

    fn reservation(tag: u64) -> v1::BatchCommand {
        let line = |scope: &str| v1::Line {
            scope: scope.into(),
            resource: "gpu".into(),
            amount: "2.50".into(),
            ..Default::default()
        };
        let reserve = v1::ReserveRequest {
            request_id: RequestId::made_at(1_767_225_600_000, 0xABCD).to_string(),
            lines: vec![line("acme/ml"), line("acme")],
            ttl_ms: Some(9_000),
            job: "train".into(),
            labels: [("team".into(), "ml".into())].into(),
            ..Default::default()
        };
        v1::BatchCommand { tag, command: Some(Message::Reserve(reserve)) }
    }

    fn by_message(bytes: &[u8]) -> Option<Sent> {
        let v1::BatchCommand { tag, command: message } = v1::BatchCommand::decode(bytes).ok()?;
        let mut message = message?;
        let id = command::request_id(&command::take_request_id(&mut message)).ok()?;
        let request = Prepared::new(id, "anna".into(), "why".into(), command::decode(message).ok()?);
        Some(Sent::Plain { tag, request })
    }

    fn plain(reader: &mut Reader, bytes: &[u8]) -> Option<Sent> {
        reader.read(bytes).ok().filter(|sent| matches!(sent, Sent::Plain { .. }))
    }

    #[test]
    fn many_are_read_as_each_is_by_itself_and_stay_in_their_order() {
        let command = |tag: u64| {
            let mut command = reservation(tag);
            let Some(Message::Reserve(reserve)) = &mut command.command else { panic!("a reservation") };
            match tag % 7 {
                // Repeated, left to the message, and new with many lengths.
                0 | 1 => {}
                2 => reserve.largest_holders = 1,
                _ => reserve.job = "j".repeat(tag.try_into().expect("a small one")),
            }
            command.encode_to_vec()
        };
        let reader = || Reader::new("anna".into(), "why".into());
        for count in [0, 1, 4, 34, 35, 36, 100] {
            let commands: Vec<_> = (1..=count).map(command).collect();
            let mut all = Vec::new();
            reader().read_all(commands.iter().map(Vec::as_slice), |sent| all.push(sent)).expect("messages");
            let each = commands.iter().map(|bytes| reader().read(bytes).expect("a message"));
            assert_eq!(all, each.collect::<Vec<_>>());
        }
    }

    #[test]
    fn whatever_is_read_without_a_message_is_what_the_message_leads_to() {
        let mut read = 0;
        let mut reader = Reader::new("anna".into(), "why".into());
        for tag in [0, 300] {
            let bytes = reservation(tag).encode_to_vec();
            assert!(plain(&mut reader, &bytes).is_some());
            // Messages put together what is said twice.
            assert_eq!(plain(&mut reader, &bytes.repeat(2)), None);
            for (position, byte) in (0..bytes.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte)))
            {
                let mut changed = bytes.clone();
                changed[position] = byte;
                if let Some(sent) = plain(&mut reader, &changed) {
                    read += 1;
                    assert_eq!(Some(sent), by_message(&changed), "{changed:?}");
                }
            }
        }
        assert!(read > 1_000, "{read} were read: little was compared");
    }

    #[test]
    fn a_label_that_may_need_normalising_is_left_to_the_message() {
        let mut command = reservation(1);
        let Some(Message::Reserve(reserve)) = &mut command.command else { panic!("a reservation") };
        reserve.labels.insert("city".into(), "Zu\u{308}rich".into());
        let mut reader = Reader::new("anna".into(), "why".into());
        assert_eq!(plain(&mut reader, &command.encode_to_vec()), None);
    }

    #[test]
    fn a_batch_that_says_more_than_its_commands_is_left_to_the_message() {
        let of = |count| v1::BatchRequest { commands: vec![reservation(1); count], ..Default::default() };
        let one = reservation(1).encode_to_vec();
        let batch = of(MAX_BATCH).encode_to_vec();
        let commands = independent_commands(&batch).expect("it says nothing else");
        assert_eq!(commands.into_iter().map(|at| &batch[at]).collect::<Vec<_>>(), [&one[..]; MAX_BATCH]);
        for other in [
            of(0),
            of(MAX_BATCH + 1),
            v1::BatchRequest { atomic: true, ..of(1) },
            v1::BatchRequest { validate_only: true, ..of(1) },
            v1::BatchRequest { request_id: "one".into(), ..of(1) },
        ] {
            assert_eq!(independent_commands(&other.encode_to_vec()), None);
        }
    }
}
