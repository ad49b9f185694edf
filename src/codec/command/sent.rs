//! Commands as clients send them by the thousand, in batches and streams: of a usual reservation no message is made.

use prost::DecodeError;
use prost::Message as _;

use super::plain::RESERVE;
use super::plain::read_reserve_request;
use crate::codec::fields::Fields;
use crate::ledger::Command;
use crate::ledger::Name;
use crate::ledger::RequestId;
use crate::ledger::command::MAX_BATCH;
use crate::proto::v1;

const WHAT: &str = "a batch";

/// The field of `BatchRequest` with a command, and that of `BatchCommand` with its tag.
const COMMANDS: u32 = 3;
const TAG: u32 = 1;

/// A `BatchCommand` of a client.
#[derive(Debug, PartialEq)]
pub enum Sent {
    /// A usual reservation, with which nothing is wrong.
    Plain {
        /// Comes back with its result.
        tag: u64,
        /// Its retry identity.
        id: RequestId,
        /// What its message would lead to.
        command: Command,
    },
    /// Anything else, not checked yet.
    Message(Box<v1::BatchCommand>),
}

impl Sent {
    /// From its bytes. `resource` is that of the line before: it mostly is the same.
    pub fn read(bytes: &[u8], resource: &mut Option<Name>) -> Result<Self, DecodeError> {
        Self::plain(bytes, resource).map_or_else(|| Box::decode(bytes).map(Self::Message), Ok)
    }

    fn plain(bytes: &[u8], resource: &mut Option<Name>) -> Option<Self> {
        let (mut tag, mut reserve) = (0, None);
        let mut fields = Fields::new(WHAT, bytes);
        while let Some(field) = fields.next().ok()? {
            match field {
                TAG => tag = fields.number().ok()?,
                RESERVE if reserve.is_none() => reserve = Some(fields.bytes().ok()?),
                _ => return None,
            }
        }
        let (id, command) = read_reserve_request(reserve?, resource)?;
        let id = RequestId::from_bytes(uuid::Uuid::try_parse_ascii(id).ok()?.into_bytes()).ok()?;
        Some(Self::Plain { tag, id, command })
    }
}

/// The bytes of each command of a `BatchRequest` that says nothing else, so that each is decided on its own. `None` for
/// any other, and for one that has too few or too many: those are left to the message.
pub fn independent_commands(batch: &[u8]) -> Option<Vec<&[u8]>> {
    let mut commands = Vec::new();
    let mut fields = Fields::new(WHAT, batch);
    while let Some(field) = fields.next().ok()? {
        if field != COMMANDS || commands.len() == MAX_BATCH {
            return None;
        }
        commands.push(fields.bytes().ok()?);
    }
    (!commands.is_empty()).then_some(commands)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::command;
    use crate::codec::command::Message;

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
            ..Default::default()
        };
        v1::BatchCommand { tag, command: Some(Message::Reserve(reserve)) }
    }

    fn by_message(bytes: &[u8]) -> Option<Sent> {
        let v1::BatchCommand { tag, command: message } = v1::BatchCommand::decode(bytes).ok()?;
        let mut message = message?;
        let id = command::request_id(&command::take_request_id(&mut message)).ok()?;
        Some(Sent::Plain { tag, id, command: command::decode(message).ok()? })
    }

    #[test]
    fn whatever_is_read_without_a_message_is_what_the_message_leads_to() {
        let mut read = 0;
        for tag in [0, 300] {
            let bytes = reservation(tag).encode_to_vec();
            assert!(Sent::plain(&bytes, &mut None).is_some());
            // Messages put together what is said twice.
            assert_eq!(Sent::plain(&bytes.repeat(2), &mut None), None);
            for (position, byte) in (0..bytes.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte)))
            {
                let mut changed = bytes.clone();
                changed[position] = byte;
                if let Some(sent) = Sent::plain(&changed, &mut None) {
                    read += 1;
                    assert_eq!(Some(sent), by_message(&changed), "{changed:?}");
                }
            }
        }
        assert!(read > 1_000, "{read} were read: little was compared");
    }

    #[test]
    fn a_batch_that_says_more_than_its_commands_is_left_to_the_message() {
        let of = |count| v1::BatchRequest { commands: vec![reservation(1); count], ..Default::default() };
        let one = reservation(1).encode_to_vec();
        assert_eq!(independent_commands(&of(MAX_BATCH).encode_to_vec()), Some(vec![&one[..]; MAX_BATCH]));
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
