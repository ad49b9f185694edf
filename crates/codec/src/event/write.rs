//! Writes the events of one log entry in full, with their commands, so that every decision can be replayed from the
//! events alone.
//!
//! The first event of a request carries its command. In an atomic batch that took effect, each command has exactly one
//! event, and each event carries its own command.

use std::iter::Zip;
use std::num::NonZeroU64;
use std::slice;

use quorate_ledger::access::split_signed;
use quorate_ledger::event::{EventLine, HoldAfter, Reserved, Touched};
use quorate_ledger::hold::Origin;
use quorate_ledger::tree::Clock;
use quorate_ledger::{Body, Cause, Event, Request};
use quorate_proto::v1;

use super::hold::encode_overruns;
use super::{Position, encode_body};
use crate::command::Logged;
use crate::fields::Writer;
use crate::hold::write_tags;
use crate::{block, command};

/// The block of the events that an entry led to. `requests` are those of the entry, in their order, with
/// the command of each as it stands there; not every one of them led to an event.
pub fn write_entry(
    events: &[Event],
    requests: &[Request],
    commands: &[impl AsRef<[u8]>],
    position: Position,
) -> Vec<u8> {
    let (mut block, mut answered) = (block::begin(events.len()), Answered::new(requests, commands));
    for event in events {
        answered.by(event, |reason, asked| {
            block::add(&mut block, |bytes| write(bytes, event, position, reason, asked));
        });
    }
    block
}

/// The block of a single event that answers no request.
pub fn write_alone(event: &Event, reason: &str, position: Position) -> Vec<u8> {
    let mut block = block::begin(1);
    block::add(&mut block, |bytes| write(bytes, event, position, reason, &mut Unwritten::Nothing));
    block
}

/// Finds what the events of an entry answer.
pub(super) struct Answered<'a, C> {
    /// Those whose events have not come yet.
    unanswered: Zip<slice::Iter<'a, Request>, slice::Iter<'a, C>>,
    asked: Unwritten<'a>,
    reason: &'a str,
}

impl<'a, C: AsRef<[u8]>> Answered<'a, C> {
    pub(super) fn new(requests: &'a [Request], commands: &'a [C]) -> Self {
        Self { unanswered: requests.iter().zip(commands), asked: Unwritten::Nothing, reason: "" }
    }

    /// Has the next event written, with why it was asked for and what was.
    pub(super) fn by(&mut self, event: &Event, write: impl FnOnce(&str, &mut Unwritten<'a>)) {
        let Some((id, fingerprint, actor)) = event.cause.request() else {
            return write("", &mut Unwritten::Nothing);
        };
        if event.part.is_none_or(|part| part.index == 0) {
            // A request that was refused unrecorded leaves its id to another command.
            let answered = self.unanswered.find(|(request, _)| {
                request.id == *id && request.fingerprint == *fingerprint && request.actor == *actor
            });
            let (request, command) = answered.expect("an event answers a request of its entry");
            self.reason = &request.reason;
            self.asked = Unwritten::of(request, command.as_ref(), event.part.is_some());
        }
        write(self.reason, &mut self.asked);
    }
}

/// What was asked and is not written yet.
pub(crate) enum Unwritten<'a> {
    Nothing,
    One(&'a [u8]),
    Whole(v1::BatchRequest),
    Each(std::vec::IntoIter<v1::BatchCommand>),
}

impl<'a> Unwritten<'a> {
    fn of(request: &Request, command: &'a [u8], took_effect_in_parts: bool) -> Self {
        if !command.is_empty() {
            return Self::One(command);
        }
        match command::encode_logged(&request.command) {
            Logged::One(_) => unreachable!("only a batch has more than one command"),
            Logged::Batch(batch) if took_effect_in_parts => Self::Each(batch.commands.into_iter()),
            Logged::Batch(batch) => Self::Whole(batch),
        }
    }

    /// Writes what belongs to the next event.
    fn write(&mut self, bytes: &mut Writer<'_>) {
        match self {
            Self::Nothing => {}
            Self::Each(commands) => {
                bytes.of(COMMAND, &commands.next().expect("each command of a batch has one event"));
            }
            Self::One(_) | Self::Whole(_) => match std::mem::replace(self, Self::Nothing) {
                Self::One(command) => bytes.encoded(COMMAND, command),
                Self::Whole(batch) => bytes.of(BATCH, &batch),
                Self::Nothing | Self::Each(_) => unreachable!("it was looked at just now"),
            },
        }
    }
}

/// The fields of an event that stand in more than one place here.
pub(super) const COMMAND: u32 = 11;
const BATCH: u32 = 12;
const CONSUMED: u32 = quorate_proto::v1::event::Body::CONSUMED;
pub(super) const PRINCIPAL: u32 = 13;
pub(super) const CREDENTIAL: u32 = 14;
pub(super) const GROUPS: u32 = 15;
pub(super) const KEY: u32 = 50;
pub(super) const RESERVED: u32 = 34;

/// Writes the fields of an event.
pub(crate) fn write(
    bytes: &mut Writer<'_>,
    event: &Event,
    position: Position,
    reason: &str,
    asked: &mut Unwritten<'_>,
) {
    bytes.number(1, event.revision);
    bytes.number(2, event.time);
    bytes.number(3, position.term);
    bytes.number(4, position.index);
    let mut signed = split_signed(event.cause.request().map_or(&[], |(.., actor)| actor.as_bytes()));
    if let Some((id, fingerprint, _)) = event.cause.request() {
        bytes.bytes(5, &id.text());
        bytes.bytes(6, fingerprint);
        bytes.bytes(7, signed.next().unwrap_or_default());
    }
    for touched in &event.touched {
        bytes.message(8, |bytes| write_touched(bytes, touched));
    }
    if let Some(part) = event.part {
        bytes.message(9, |bytes| {
            bytes.number(1, part.index);
            bytes.number(2, part.of);
        });
    }
    bytes.text(10, reason);
    asked.write(bytes);
    write_identity(bytes, signed);
    write_body(bytes, event);
    write_trailer(bytes, event);
}

/// The fields after the body.
pub(super) fn write_trailer(bytes: &mut Writer<'_>, event: &Event) {
    if let Cause::Keyed(cause) = &event.cause {
        bytes.text(KEY, cause.key.as_str());
        bytes.bytes(KEY + 1, &cause.key_fingerprint);
    }
    super::annotations::write(bytes, &event.details);
}

/// The parts of a signed actor after the actor itself.
#[inline]
pub(super) fn write_identity<'a>(bytes: &mut Writer<'_>, parts: impl Iterator<Item = &'a [u8]>) {
    for (field, part) in [PRINCIPAL, CREDENTIAL].into_iter().chain(std::iter::repeat(GROUPS)).zip(parts) {
        bytes.bytes(field, part);
    }
}

/// The field of an event that says what was decided.
pub(super) fn write_body(bytes: &mut Writer<'_>, event: &Event) {
    match &event.body {
        Body::Reserved(reserved) if !event.details.has_hold_terms() => {
            bytes.message(RESERVED, |bytes| write_reserved(bytes, reserved));
        }
        Body::Committed { hold, origin, after, overruns } if overruns.is_empty() => {
            bytes.message(35, |bytes| write_change(bytes, *hold, origin, after.as_ref()));
        }
        Body::Released { hold, origin, after } => {
            bytes.message(36, |bytes| write_change(bytes, *hold, origin, after.as_ref()));
        }
        Body::Expired { hold, origin, after } => {
            bytes.message(37, |bytes| write_change(bytes, *hold, origin, after.as_ref()));
        }
        Body::Consumed(spend) if spend.overruns.is_empty() => {
            bytes.message(CONSUMED, |bytes| {
                write_change(bytes, spend.hold.unwrap_or_default(), &spend.origin, None);
                write_lines(bytes, 5, &spend.lines);
                bytes.labels(6, spend.labels.iter());
            });
        }
        _ => encode_body(event).encode(bytes.0),
    }
}

/// The fields of a `Touched` that say which account it is.
pub(super) fn write_names(bytes: &mut Writer<'_>, touched: &Touched) {
    bytes.number(1, touched.scope.0);
    bytes.text(2, touched.path.as_str());
    bytes.number(3, touched.resource.0);
    bytes.text(4, touched.name.as_str());
}

fn write_touched(bytes: &mut Writer<'_>, touched: &Touched) {
    write_names(bytes, touched);
    bytes.amount(5, touched.used);
    bytes.amount(6, touched.held);
    bytes.number(7, touched.sequence);
    bytes.change(8, touched.used_change);
    bytes.change(9, touched.held_change);
    for (field, clock) in [(10, touched.clocks.grace), (11, touched.clocks.burst)] {
        if let Some(Clock { since, ended }) = clock {
            bytes.message(field, |bytes| {
                bytes.number(1, since);
                bytes.number(3, ended);
            });
        }
    }
}

fn write_reserved(bytes: &mut Writer<'_>, reserved: &Reserved) {
    bytes.number(1, reserved.hold);
    write_lines(bytes, 2, &reserved.lines);
    write_terms(bytes, reserved);
}

/// The fields of a `Reserved` behind its lines.
pub(super) fn write_terms(bytes: &mut Writer<'_>, reserved: &Reserved) {
    bytes.number(3, reserved.committed);
    bytes.number(4, reserved.forced);
    bytes.number(5, reserved.expires_at.map_or(0, NonZeroU64::get));
    write_tags(bytes, 6, reserved.tags.as_deref());
    for granted in reserved.granted.iter().flatten() {
        bytes.decimal(9, *granted);
    }
    if !reserved.overruns.is_empty() {
        encode_overruns(&reserved.overruns).iter().for_each(|overrun| bytes.of(10, overrun));
    }
}

fn write_lines(bytes: &mut Writer<'_>, field: u32, lines: &[EventLine]) {
    for line in lines {
        bytes.message(field, |bytes| {
            bytes.number(1, line.scope.0);
            bytes.text(2, line.path.as_str());
            bytes.number(3, line.resource.0);
            bytes.text(4, line.name.as_str());
            bytes.amount(5, line.held);
            bytes.amount(6, line.used);
        });
    }
}

/// What became of a hold: the fields that all have alike.
fn write_change(bytes: &mut Writer<'_>, hold: u64, origin: &Origin, after: Option<&HoldAfter>) {
    bytes.number(1, hold);
    if let Some(after) = after {
        bytes.message(2, |bytes| {
            write_lines(bytes, 1, &after.lines);
            bytes.number(2, after.expires_at.map_or(0, NonZeroU64::get));
        });
    }
    bytes.message(4, |bytes| {
        bytes.text(1, &origin.actor);
        bytes.text(2, origin.consumer.as_deref().unwrap_or_default());
        bytes.text(3, origin.job.as_deref().unwrap_or_default());
    });
}
