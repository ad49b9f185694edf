//! Fast path for reservations: encodes and decodes them without building the generated protobuf message. Every node
//! decodes every reservation, and building the message would cost more than building the command.
//!
//! Both directions must give the same result as the generated code. The encoder handles every [`plain_reserve`]. The decoder
//! returns `None` for unusual or invalid input and the caller falls back to the generated message, so errors are
//! reported in one place only.

use std::sync::Arc;

use quorate_ledger::command::{Action, Line, MAX_LINES, Mode, Reserve};
use quorate_ledger::hold::Tags;
use quorate_ledger::value::MAX_LABELS;
use quorate_ledger::{Command, Labels, Name, Path};
use smallvec::SmallVec;

use super::hold;
use crate::fields::{Fields, Writer};
use crate::hold::write_tags;

const WHAT: &str = "a reservation";

/// The field of `BatchCommand` with a reservation.
pub(super) const RESERVE: u32 = 16;

/// The reservation of a command, if this file can write it.
#[inline]
pub(crate) fn plain_reserve(command: &Command) -> Option<&Reserve> {
    let Action::Reserve(reserve) = &command.action else { return None };
    let is_plain = reserve.job.is_none() && !reserve.is_scheduled() && reserve.mode != Mode::Overdraft;
    (is_plain && command.if_unchanged.is_none()).then_some(reserve)
}

/// The fields of the `BatchCommand` with a reservation, canonical.
pub(crate) fn write_plain_reserve(bytes: &mut Writer<'_>, reserve: &Reserve, key: &str) {
    bytes.message(RESERVE, |message| {
        for Line { scope, resource, amount, minimum, if_sequence } in reserve.lines() {
            message.message(2, |message| {
                message.text(1, scope.as_str());
                message.text(2, resource.as_str());
                message.decimal(3, *amount);
                if let Some(sequence) = if_sequence {
                    message.chosen(4, *sequence);
                }
                if let Some(minimum) = minimum {
                    message.decimal(5, *minimum);
                }
            });
        }
        message.number(3, u32::try_from(hold::encode_mode(reserve.mode)).expect("modes are few"));
        message.number(4, reserve.commit);
        if let Some(ttl) = reserve.ttl_ms {
            message.chosen(5, ttl);
        }
        write_tags(message, 6, reserve.tags.as_deref());
        message.text(15, key);
        message.number(16, reserve.flags.lasting);
        message.number(17, reserve.flags.defer_cost);
        message.number(18, reserve.flags.lease);
        if let Some(cost) = &reserve.cost {
            message.decimal(19, **cost);
        }
    });
}

/// A reservation from the bytes of a `BatchCommand`. `None` when it is something else, is unusual, or is
/// wrong. `resource` is that of the line before: it mostly is the same.
pub(crate) fn read_plain_reserve(command: &[u8], resource: &mut Option<Name>) -> Option<Command> {
    let mut fields = Fields::new(WHAT, command);
    let Ok(Some(RESERVE)) = fields.next() else { return None };
    let message = fields.bytes().ok()?;
    if !fields.rest().is_empty() {
        return None;
    }
    read_reserve_request(message, resource)
}

/// The same from the bytes of a `ReserveRequest` without a request id.
#[inline]
pub(super) fn read_reserve_request(message: &[u8], resource: &mut Option<Name>) -> Option<Command> {
    let (mut first, mut more) = (None, Vec::new());
    let (mut mode, mut commit, mut ttl_ms) = (Mode::Strict, false, None);
    let (mut job, mut consumer, mut key) = ("", "", "");
    let mut labels = SmallVec::<_, 4>::new();
    let mut fields = Fields::new(WHAT, message);
    while let Some(field) = fields.next().ok()? {
        match field {
            2 if first.is_none() => first = Some(line(fields.bytes().ok()?, resource)?),
            2 if 1 + more.len() < MAX_LINES => more.push(line(fields.bytes().ok()?, resource)?),
            3 => mode = hold::mode(i32::try_from(fields.number().ok()?).ok()?).ok()?,
            4 => commit = fields.number().ok()? != 0,
            5 => ttl_ms = Some(fields.number().ok()?),
            6 => job = fields.text().ok()?,
            7 => consumer = fields.text().ok()?,
            8 if labels.len() < MAX_LABELS => labels.push(label(fields.bytes().ok()?)?),
            15 => key = fields.text().ok()?,
            _ => return None,
        }
    }
    let labels = Labels::from_pairs("labels", &mut labels).ok()?;
    let tags = match (job, consumer) {
        ("", "") if labels.is_empty() => None,
        (job, consumer) => Some(Arc::new(Tags::new(job, consumer, labels).ok()?)),
    };
    let lines: Arc<[Line]> = match first? {
        only if more.is_empty() => Arc::new([only]),
        first => std::iter::once(first).chain(more).collect(),
    };
    let reserve = Command::from(Action::Reserve(Reserve::with(lines, mode, commit, ttl_ms, tags).ok()?));
    if key.is_empty() { Some(reserve) } else { crate::idempotency::keyed(key, reserve).ok() }
}

fn label(entry: &[u8]) -> Option<(&str, &str)> {
    let (mut key, mut value) = ("", "");
    let mut fields = Fields::new(WHAT, entry);
    while let Some(field) = fields.next().ok()? {
        match field {
            1 => key = fields.text().ok()?,
            2 => value = fields.text().ok()?,
            _ => return None,
        }
    }
    Some((key, value))
}

fn line(message: &[u8], last: &mut Option<Name>) -> Option<Line> {
    let (mut scope, mut resource): (&str, &[u8]) = ("", &[]);
    let (mut amount, mut minimum, mut if_sequence) = (None, None, None);
    let mut fields = Fields::new(WHAT, message);
    while let Some(field) = fields.next().ok()? {
        match field {
            1 => scope = fields.text().ok()?,
            // Whether it is text is only looked at below: of two, at one alone.
            2 if resource.is_empty() => resource = fields.bytes().ok()?,
            3 => amount = Some(fields.decimal().ok()?),
            4 => if_sequence = Some(fields.number().ok()?),
            5 => minimum = Some(fields.decimal().ok()?),
            _ => return None,
        }
    }
    let resource = match last {
        Some(last) if last.as_str().as_bytes() == resource => last.clone(),
        _ => last.insert(Name::parse(std::str::from_utf8(resource).ok()?).ok()?).clone(),
    };
    Some(Line { scope: Path::parse(scope).ok()?, resource, amount: amount?, minimum, if_sequence })
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_ledger::value::MAX_BYTES;
    use quorate_ledger::{RequestId, Stamp};
    use quorate_proto::v1;

    use super::*;
    use crate::batch;
    use crate::command::{Message, decode, encode, encode_logged};

    fn encoded(reserve: v1::ReserveRequest) -> Vec<u8> {
        v1::BatchCommand { tag: 0, command: Some(Message::Reserve(reserve)) }.encode_to_vec()
    }

    fn line(scope: &str, amount: &str) -> v1::Line {
        v1::Line { scope: scope.into(), resource: "gpu".into(), amount: amount.into(), ..Default::default() }
    }

    fn label(key: &str, value: &str) -> Vec<u8> {
        v1::ReserveRequest { labels: [(key.into(), value.into())].into(), ..Default::default() }
            .encode_to_vec()
    }

    fn with_labels(count: usize, length: usize) -> v1::ReserveRequest {
        let labels = (0..count).map(|key| (format!("{key:k>length$}"), "v".repeat(length))).collect();
        v1::ReserveRequest { lines: vec![line("acme", "1")], labels, ..Default::default() }
    }

    /// Reservations of all kinds that are read here.
    fn plain() -> Vec<Vec<u8>> {
        let one = || vec![line("acme/ml", "2.50")];
        let partial = v1::Line { minimum: "1".into(), if_sequence: Some(0), ..line("acme/ml/anna", "4") };
        let cpu = v1::Line { resource: "cpu".into(), ..line("acme", "7") };
        let all = [
            v1::ReserveRequest { lines: one(), ..Default::default() },
            v1::ReserveRequest {
                lines: vec![line("acme", "1"), cpu, partial],
                mode: 2,
                ..Default::default()
            },
            v1::ReserveRequest { lines: one(), ttl_ms: Some(60_000), ..Default::default() },
            v1::ReserveRequest { lines: one(), commit: true, mode: 4, ..Default::default() },
            v1::ReserveRequest { lines: one(), job: "j-1".into(), ..Default::default() },
            v1::ReserveRequest { lines: one(), consumer: "train".into(), ..Default::default() },
            v1::ReserveRequest {
                lines: one(),
                labels: [("b".into(), String::new()), ("c".into(), "gr\u{fc}n".into())].into(),
                ..Default::default()
            },
            v1::ReserveRequest {
                lines: vec![line(&["long"; 12].join("/"), "1")],
                job: "j-2".repeat(20),
                consumer: "anna".into(),
                ..Default::default()
            },
            v1::ReserveRequest { key: "call-1".into(), ..with_labels(1, 3) },
            with_labels(MAX_LABELS, 3),
            // The longest key and value, whose lengths are varints of two bytes.
            with_labels(1, MAX_BYTES),
        ];
        let mut all: Vec<_> = all.map(encoded).into();
        // Strict, also when it is said; and of what is said twice the last counts.
        let twice = [all[0].as_slice(), &[0x18, 1, 0x28, 7, 0x28, 9]].concat();
        all.push(with_length(twice));
        // Other languages send the entries of a map in any order.
        all.push(with_length([all[0].clone(), label("b", "1"), label("a", "2")].concat()));
        all
    }

    /// The length of a reservation is that of what follows it.
    fn with_length(mut command: Vec<u8>) -> Vec<u8> {
        command[2] = u8::try_from(command.len() - 3).expect("a short one");
        command
    }

    fn written(command: &Command) -> Option<Vec<u8>> {
        let (reserve, key) = (plain_reserve(command)?, crate::idempotency::text_of(command));
        let mut bytes = Vec::new();
        write_plain_reserve(&mut Writer(&mut bytes), reserve, key);
        Some(bytes)
    }

    /// What the message leads to, if it leads to a command.
    fn by_message(bytes: &[u8]) -> Option<Command> {
        decode(v1::BatchCommand::decode(bytes).ok()?.command?).ok()
    }

    #[test]
    fn what_is_read_is_what_the_message_leads_to() {
        let mut resource = None;
        for bytes in plain() {
            let read = read_plain_reserve(&bytes, &mut resource);
            let command = read.unwrap_or_else(|| panic!("{bytes:?} is not read"));
            assert_eq!(Some(&command), by_message(&bytes).as_ref());
            let message = v1::BatchCommand { tag: 0, command: Some(encode(&command)) };
            assert_eq!(written(&command), Some(message.encode_to_vec()), "{command:?}");
            assert_eq!(batch::fingerprint(&command), batch::fingerprint_of(encode_logged(&command)));
        }
    }

    #[test]
    fn what_is_unusual_or_wrong_is_left_to_the_message() {
        let of = |reserve: v1::ReserveRequest| {
            encoded(v1::ReserveRequest { lines: vec![line("acme", "1")], ..reserve })
        };
        let plain = of(v1::ReserveRequest::default());
        let behind = |more: &[u8]| [plain.as_slice(), more].concat();
        let empty_minimum = [line("acme", "1").encode_to_vec().as_slice(), &[0x2A, 0]].concat();
        let mut partial = plain[..3].to_vec();
        Writer(&mut partial).encoded(2, &empty_minimum);
        Writer(&mut partial).number(3, 2u8);
        let unusual = [
            with_length(partial),
            with_length(behind(&[label("a", "1"), label("a", "2")].concat())),
            of(v1::ReserveRequest { largest_holders: 1, ..Default::default() }),
            of(v1::ReserveRequest { request_id: "one".into(), ..Default::default() }),
            of(v1::ReserveRequest { wait_ms: Some(1), ..Default::default() }),
            of(v1::ReserveRequest { priority: -1, ..Default::default() }),
            of(v1::ReserveRequest { preemptible: true, ..Default::default() }),
            // A tag, the reservation once more, a field of a newer version, and a mode of more than 32 bits.
            behind(&[8, 1]),
            behind(&plain),
            with_length(behind(&[0xF8, 0x07, 1])),
            with_length(behind(&[0x18, 0x82, 0x80, 0x80, 0x80, 0x10])),
        ];
        for bytes in unusual {
            assert_eq!(read_plain_reserve(&bytes, &mut None), None, "{bytes:?}");
            let command = by_message(&bytes).unwrap_or_else(|| panic!("{bytes:?} is not a command"));
            // In an entry, with just these bytes.
            let mut request = Vec::new();
            let mut fields = Writer(&mut request);
            fields.bytes(1, &RequestId::made_at(1, 2).to_bytes());
            fields.bytes(2, &[7; 16]);
            fields.encoded(16, &bytes);
            let entry = batch::join(&Stamp::from(0), std::iter::once(request.as_slice()));
            let decoded = batch::decode(&entry).expect("an entry");
            assert_eq!((&decoded.requests[0].command, decoded.commands[0]), (&command, bytes.as_slice()));
        }
        // A line that says its resource twice, at first with what is no text.
        let line_of_two = [&[0x12, 1, 0xFF], line("acme", "1").encode_to_vec().as_slice()].concat();
        let length = u8::try_from(line_of_two.len()).expect("a short one");
        let wrong = [
            with_length([&plain[..3], &[0x12, length], &line_of_two].concat()),
            with_length(behind(&label("a", "\n"))),
            encoded(with_labels(MAX_LABELS + 1, 3)),
            encoded(with_labels(1, MAX_BYTES + 1)),
            encoded(v1::ReserveRequest::default()),
            encoded(v1::ReserveRequest { lines: vec![line("acme", "1e3")], ..Default::default() }),
            encoded(v1::ReserveRequest { lines: vec![line("acme//b", "1")], ..Default::default() }),
            of(v1::ReserveRequest { mode: v1::Mode::Check.into(), ..Default::default() }),
            Vec::new(),
        ];
        for bytes in wrong {
            assert_eq!(read_plain_reserve(&bytes, &mut None), None, "{bytes:?}");
            assert_eq!(by_message(&bytes), None, "{bytes:?}");
        }
    }

    #[test]
    fn bytes_that_are_damaged_are_read_as_the_message_reads_them_or_not_at_all() {
        let mut read = 0;
        for bytes in plain() {
            for position in 0..bytes.len() {
                for bit in 0..8 {
                    let mut damaged = bytes.clone();
                    damaged[position] ^= 1 << bit;
                    if let Some(command) = read_plain_reserve(&damaged, &mut None) {
                        read += 1;
                        assert_eq!(Some(command), by_message(&damaged), "{damaged:?}");
                    }
                }
            }
        }
        assert!(read > 100, "{read} were read: nothing was compared");
    }
}
