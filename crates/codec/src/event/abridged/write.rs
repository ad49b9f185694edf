//! Events become an abridged block.

use quorate_ledger::event::Touched;
use quorate_ledger::tree::Clocks;
use quorate_ledger::value::version::Version;
use quorate_ledger::{Amount, Body, Cause, Event, LogTime, Request, Revision};
use rust_decimal::Decimal;

use super::{
    ABRIDGED, BY_REQUEST, BY_TIME, Counters, IN_FULL, NEW, TRAILERS_SINCE, WITH_HOLD_OFFSET, WITH_TRAILERS,
};
use crate::event::write::{Answered, Unwritten};
use crate::event::{Position, timed, write};
use crate::fields::Writer;

/// About so many bytes a reservation takes, at an account that is not known yet.
pub(super) const USUAL: usize = 128;

/// An entry without requests may have many events, too: holds expire.
const LEAST_PLACES: usize = 256;

/// The places of the resources of a scope are so far apart: an odd number, and no small one.
const APART: u32 = 0x9E37_79B1;

/// Where the path of its first line begins in a reservation, by how many bytes the three lengths before it take.
const PATH_AT: [usize; 4] = [7, 8, 9, 10];

/// The block of the events that an entry leads to, while they come.
pub struct AbridgedEntry {
    position: Position,
    /// The revision and the time of the next event, when there was one.
    next: Option<(Revision, LogTime)>,
    known: Known,
    block: Vec<u8>,
}

/// What a reader knows when it has come here.
struct Known {
    has_trailers: bool,
    hold_offset: u64,
    request: u128,
    /// Scope and resource, in the order in which they became known.
    accounts: Vec<((u32, u32), Counters)>,
    /// Where an account may be among them, by the last bits of its numbers: a power of two of places. One whose place
    /// another has taken becomes known once more, that is all.
    places: Vec<u16>,
}

impl AbridgedEntry {
    /// Of an entry with so many requests.
    pub fn new(requests: usize, position: Position) -> Self {
        let places = vec![0; (8 * requests).next_power_of_two().max(LEAST_PLACES)];
        let known = Known {
            has_trailers: false,
            hold_offset: 0,
            request: 0,
            accounts: Vec::with_capacity(requests + 2),
            places,
        };
        Self { position, next: None, known, block: Vec::with_capacity((requests + 2) * USUAL) }
    }

    /// In an epoch whose hold ids exceed their revisions by so much.
    pub fn with_hold_offset(mut self, offset: u64) -> Self {
        self.known.hold_offset = offset;
        self
    }

    /// In the format of a cluster version.
    pub fn at_version(mut self, version: Version) -> Self {
        self.known.has_trailers = version >= TRAILERS_SINCE;
        self
    }

    /// Adds the next events, which answer no request.
    ///
    /// # Panics
    ///
    /// As [`AbridgedEntry::add`].
    pub fn add_due(&mut self, events: &[Event]) {
        self.add::<&[u8]>(events, &[], &[]);
    }

    /// Adds the next events: all that some requests led to. Those come in their order, with the command of each as it
    /// stands in the entry.
    ///
    /// # Panics
    ///
    /// When they are not the next ones of this entry, or answer other requests.
    pub fn add<C: AsRef<[u8]>>(&mut self, events: &[Event], requests: &[Request], commands: &[C]) {
        let Self { position, next, known, block } = self;
        let mut answered = Answered::new(requests, commands);
        let mut bytes = Writer(block);
        for event in events {
            match next.replace((event.revision + 1, event.time)) {
                Some(next) => assert_eq!(next, (event.revision, event.time), "it is the next of its entry"),
                None => {
                    let offset = Some(known.hold_offset).filter(|offset| *offset > 0 || known.has_trailers);
                    let form = if known.has_trailers { WITH_TRAILERS } else { WITH_HOLD_OFFSET };
                    bytes.0.push(offset.map_or(ABRIDGED, |_| form));
                    let numbers = [event.revision, event.time, position.term, position.index];
                    for number in numbers.into_iter().chain(offset) {
                        bytes.varint(number);
                    }
                }
            }
            answered.by(event, |reason, asked| {
                let (begin, request) = (bytes.0.len(), known.request);
                if known.abridge(&mut bytes, event, reason, asked).is_none() {
                    bytes.0.truncate(begin);
                    known.request = request;
                    known.accounts.clear();
                    bytes.varint(IN_FULL);
                    bytes.measured(|bytes| write::write(bytes, event, *position, reason, asked));
                }
            });
        }
    }

    /// The block; `None` when there were no events.
    pub fn finish(mut self) -> Option<Vec<u8>> {
        self.block.shrink_to_fit();
        self.next.map(|_| self.block)
    }
}

impl Known {
    /// `None` when it has to stand in full: then some of it may have been written.
    fn abridge(
        &mut self,
        bytes: &mut Writer<'_>,
        event: &Event,
        reason: &str,
        asked: &Unwritten<'_>,
    ) -> Option<()> {
        let has_trailer =
            || !timed::has_no_annotations(&event.details) || matches!(event.cause, Cause::Keyed(_));
        if event.part.is_some() || !is_usual(&event.body) || !self.has_trailers && has_trailer() {
            return None;
        }
        self.cause(bytes, &event.cause);
        bytes.varint(event.touched.len() as u64);
        for touched in &event.touched {
            self.account(bytes, touched)?;
        }
        if event.cause != Cause::Time {
            let Unwritten::One(command) = asked else { return None };
            bytes.counted(reason.as_bytes());
            write_command(bytes, command, event.touched.last());
        }
        write_body(bytes, event, self.hold_offset)?;
        if self.has_trailers {
            bytes.measured(|bytes| write::write_trailer(bytes, event));
        }
        Some(())
    }

    fn cause(&mut self, bytes: &mut Writer<'_>, cause: &Cause) {
        let Some((id, fingerprint, actor)) = cause.request() else {
            return bytes.varint(BY_TIME);
        };
        let id = u128::from_be_bytes(id.to_bytes());
        let step = id.checked_sub(std::mem::replace(&mut self.request, id));
        match step.map(u32::try_from) {
            Some(Ok(step @ 1..)) => bytes.varint(BY_REQUEST + u64::from(step)),
            _ => {
                bytes.varint(BY_REQUEST);
                bytes.0.extend_from_slice(&id.to_be_bytes());
            }
        }
        bytes.0.extend_from_slice(fingerprint);
        bytes.counted(actor.as_bytes());
    }

    fn account(&mut self, bytes: &mut Writer<'_>, touched: &Touched) -> Option<()> {
        if touched.clocks != Clocks::default() {
            return None;
        }
        let decimals = touched.used.scale();
        let (used, held) = (change(touched.used_change, decimals)?, change(touched.held_change, decimals)?);
        let after =
            Counters { used: units(touched.used)?, held: units(touched.held)?, sequence: touched.sequence };
        let before = Counters {
            used: after.used.checked_sub(used)?,
            held: after.held.checked_sub(held)?,
            sequence: after.sequence.checked_sub(1)?,
        };
        let account = (touched.scope.0, touched.resource.0);
        let place = (account.0 ^ account.1.wrapping_mul(APART)) as usize & (self.places.len() - 1);
        let number = &mut self.places[place];
        match self.accounts.get_mut(usize::from(*number)) {
            Some(known) if *known == (account, before) => {
                known.1 = after;
                bytes.varint(u64::from(*number) + 1);
            }
            _ => {
                *number = self.accounts.len().try_into().ok()?;
                self.accounts.push((account, after));
                bytes.varint(NEW);
                bytes.measured(|bytes| write::write_names(bytes, touched));
                bytes.varint(decimals.into());
                bytes.signed(before.used);
                bytes.signed(before.held);
                bytes.varint(before.sequence);
            }
        }
        bytes.signed(used);
        bytes.signed(held);
        Some(())
    }
}

/// Whether such events come by the thousand. None of them may change what an account is called: names are told once.
fn is_usual(body: &Body) -> bool {
    use Body::{Committed, Expired, Rejected, Released, Renewed, Reserved, Resized};
    matches!(
        body,
        Reserved(_)
            | Committed { .. }
            | Released { .. }
            | Expired { .. }
            | Renewed { .. }
            | Resized { .. }
            | Body::Consumed(_)
            | Body::Queue(_)
            | Body::Accrued { .. }
            | Body::CostStarted { .. }
            | Body::LeaseReported { .. }
            | Rejected { .. }
    )
}

fn units(amount: Amount) -> Option<i64> {
    amount.units().try_into().ok()
}

/// A change in units of a resource with so many decimals.
fn change(change: Decimal, decimals: u8) -> Option<i64> {
    i64::try_from(change.mantissa()).ok().filter(|units| *units == 0 || change.scale() == u32::from(decimals))
}

fn write_command(bytes: &mut Writer<'_>, command: &[u8], last: Option<&Touched>) {
    let cut = last.and_then(|last| {
        PATH_AT.into_iter().find_map(|at| {
            let (before, rest) = command.split_at_checked(at)?;
            Some((before, rest.strip_prefix(last.path.as_str().as_bytes())?))
        })
    });
    let (before, after) = cut.unwrap_or((&[], command));
    bytes.varint(before.len() as u64);
    bytes.varint((before.len() + after.len()) as u64);
    bytes.0.extend_from_slice(before);
    bytes.0.extend_from_slice(after);
}

fn write_body(bytes: &mut Writer<'_>, event: &Event, hold_offset: u64) -> Option<()> {
    let (Body::Reserved(reserved), false) = (&event.body, event.details.has_hold_terms()) else {
        bytes.varint(0);
        write::write_body(bytes, event);
        return Some(());
    };
    if reserved.hold != event.revision.saturating_add(hold_offset) {
        return None;
    }
    assert!(!reserved.lines.is_empty(), "a hold has lines: without any it would be read as another body");
    bytes.varint(reserved.lines.len() as u64);
    for line in &reserved.lines {
        let is_its = |touched: &Touched| (touched.scope, touched.resource) == (line.scope, line.resource);
        bytes.varint(event.touched.iter().rposition(is_its)? as u64);
        bytes.signed(units(line.held)?);
        bytes.signed(units(line.used)?);
    }
    bytes.message(write::RESERVED, |bytes| write::write_terms(bytes, reserved));
    Some(())
}
