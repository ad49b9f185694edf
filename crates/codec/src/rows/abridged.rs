//! Delta encoding of hold and request rows, as a node stores them. Each reservation leaves one row of each kind, and 70
//! of their 100 bytes repeat the neighbouring rows.
//!
//! Similar adjacent rows form a *run*, a field of their `Record` that replaces them. **The state digest still covers
//! the full rows**, which [`in_full`] reconstructs byte for byte.
//!
//! Numbers are varints. A *delta* is the zigzag-encoded difference from the same number in the previous row, or from 0
//! in the first. A run is its row count (at most 64), the shared values, and then the values of each row.
//!
//! - Field 2, holds with one line.
//!   - Shared: the resource; its decimals; the fields from `actor` on, length-prefixed.
//!   - Per row: deltas of the id, `created_at_ms`, `expires_at_ms` and `revision`; the scope; units `held` and `used`.
//! - Field 3, requests whose outcome is a new hold and nothing else.
//!   - Shared: the first 15 bytes of the id.
//!   - Per row: the last byte of the id; 16 bytes of fingerprint; deltas of `revision` and `expires_at_ms`.
//! - Field 4, the same requests after a restore: as field 3, but the shared values begin with the offset of hold ids
//!   from revisions.

use std::borrow::Cow;
use std::iter::Peekable;
use std::num::NonZeroU64;

use quorate_ledger::hold::HoldLine;
use quorate_ledger::retry::Decided;
use quorate_ledger::value::MAX_DECIMALS;
use quorate_ledger::{Amount, Grant, Granted, PackedHold, RequestId, ResourceId, ScopeId};

use super::{
    EMPTY, HOLD, ROWS, WHAT, hold_numbers, write_hold_numbers, write_hold_row, write_hold_texts,
    write_request_row,
};
use crate::fields::{Fields, Writer};
use crate::keys::FORMAT;
use crate::{Corrupt, array, local};

/// The fields of `Record` with runs.
const HOLDS: u32 = 2;
const REQUESTS: u32 = 3;
const OFFSET_REQUESTS: u32 = 4;

/// No run has more rows: a few bytes repeat all that they share, so a damaged one could fill the memory.
const LONGEST: u8 = 64;

/// Numbers of the row before.
struct Before<const N: usize>([u64; N]);

impl<const N: usize> Before<N> {
    #[inline]
    fn write(&mut self, bytes: &mut Writer<'_>, numbers: [u64; N]) {
        for (before, number) in std::mem::replace(&mut self.0, numbers).into_iter().zip(numbers) {
            bytes.signed(number.wrapping_sub(before).cast_signed());
        }
    }

    fn read(&mut self, run: &mut Fields<'_>) -> Result<[u64; N], Corrupt> {
        for number in &mut self.0 {
            *number = number.wrapping_add_signed(run.signed()?);
        }
        Ok(self.0)
    }
}

/// A run of as many rows as `each` takes, and writes.
#[inline]
fn write_run<T>(
    bytes: &mut Writer<'_>,
    field: u32,
    rows: &mut Peekable<impl Iterator<Item = T>>,
    shared: impl FnOnce(&mut Writer<'_>),
    mut each: impl FnMut(&mut Writer<'_>, &T) -> Option<()>,
) {
    bytes.message(field, |bytes| {
        let (at, mut count) = (bytes.0.len(), 0);
        bytes.0.push(0);
        shared(bytes);
        while count < LONGEST && rows.next_if(|row| each(bytes, row).is_some()).is_some() {
            count += 1;
        }
        bytes.0[at] = count;
    });
}

/// Adds holds to a record.
pub(super) fn write_holds<'a>(bytes: &mut Writer<'_>, holds: impl Iterator<Item = &'a PackedHold>) {
    let mut holds = holds.peekable();
    while let Some(&first) = holds.peek() {
        let Some((&HoldLine { resource, held, .. }, _)) = only_line(first) else {
            bytes.message(ROWS, |bytes| write_hold_row(bytes, first));
            holds.next();
            continue;
        };
        let shared = |bytes: &mut Writer<'_>| {
            bytes.varint(resource.0.into());
            bytes.varint(held.scale().into());
            bytes.measured(|bytes| write_hold_texts(bytes, first));
        };
        let mut before = Before([0; 4]);
        write_run(bytes, HOLDS, &mut holds, shared, |bytes, hold| {
            let (line, [held, used]) = only_line(hold)?;
            (line.resource == resource && hold.has_texts_of(first)).then(|| {
                before.write(bytes, hold_numbers(hold));
                [line.scope.0.into(), held, used].into_iter().for_each(|number| bytes.varint(number));
            })
        });
    }
}

/// With the units that are held and used, if 64 bits take them.
#[inline]
fn only_line(hold: &PackedHold) -> Option<(&HoldLine, [u64; 2])> {
    let [line] = &*hold.lines else { return None };
    Some((line, [line.held.units().try_into().ok()?, line.used.units().try_into().ok()?]))
}

/// Adds requests to a record.
pub(super) fn write_requests<'a>(
    bytes: &mut Writer<'_>,
    requests: impl Iterator<Item = (RequestId, &'a Decided)>,
) {
    let mut requests = requests.peekable();
    while let Some(&(id, first)) = requests.peek() {
        let Some((offset, _)) = hold_made(first) else {
            bytes.message(ROWS, |bytes| write_request_row(bytes, id, first));
            requests.next();
            continue;
        };
        let [beginning @ .., _] = id.to_bytes();
        let shared = |bytes: &mut Writer<'_>| {
            if offset > 0 {
                bytes.varint(offset);
            }
            bytes.0.extend_from_slice(&beginning);
        };
        let field = if offset > 0 { OFFSET_REQUESTS } else { REQUESTS };
        let mut before = Before([0; 2]);
        write_run(bytes, field, &mut requests, shared, |bytes, (id, decided)| {
            let [its_beginning @ .., last] = id.to_bytes();
            let (_, made) =
                hold_made(decided).filter(|made| made.0 == offset && its_beginning == beginning)?;
            bytes.0.push(last);
            bytes.0.extend_from_slice(&decided.fingerprint);
            before.write(bytes, made);
            Some(())
        });
    }
}

/// The offset of its id; the revision that made it, and when it expires.
#[inline]
fn hold_made(decided: &Decided) -> Option<(u64, [u64; 2])> {
    let grant = decided.verdict.as_ref().ok().filter(|grant| grant.is_plain())?;
    let Granted::Hold { hold, expires_at } = grant.what else { return None };
    Some((hold.checked_sub(decided.revision)?, [decided.revision, expires_at.map_or(0, NonZeroU64::get)]))
}

/// How many rows a record has, without looking into them; there is at least one.
pub fn count(record: &[u8]) -> Result<usize, Corrupt> {
    let (mut fields, mut rows) = (Fields::new(WHAT, local::payload(WHAT, record)?), 0);
    while let Some(field) = fields.next()? {
        match field {
            ROWS => rows += 1,
            HOLDS | REQUESTS | OFFSET_REQUESTS => rows += usize::from(open(fields.bytes()?)?.0),
            _ => {}
        }
    }
    if rows == 0 { Err(Corrupt::new(WHAT, EMPTY)) } else { Ok(rows) }
}

/// A record with rows in the place of its runs.
pub fn in_full(record: &[u8]) -> Result<Cow<'_, [u8]>, Corrupt> {
    let mut fields = Fields::new(WHAT, local::payload(WHAT, record)?);
    if !has_runs(fields.clone())? {
        return Ok(Cow::Borrowed(record));
    }
    let mut full = vec![FORMAT];
    let bytes = &mut Writer(&mut full);
    while let Some(field) = fields.next()? {
        match field {
            ROWS => bytes.encoded(ROWS, fields.bytes()?),
            HOLDS | REQUESTS | OFFSET_REQUESTS => {
                let (count, mut run) = open(fields.bytes()?)?;
                if field == HOLDS {
                    read_holds(&mut run, count, bytes)?;
                } else {
                    let offset = if field == OFFSET_REQUESTS { run.varint()? } else { 0 };
                    read_requests(&mut run, count, offset, bytes)?;
                }
                if !run.rest().is_empty() {
                    return Err(Corrupt::new(WHAT, "a run has more rows than it says"));
                }
            }
            _ => {}
        }
    }
    Ok(Cow::Owned(full))
}

fn has_runs(mut fields: Fields<'_>) -> Result<bool, Corrupt> {
    while let Some(field) = fields.next()? {
        if matches!(field, HOLDS | REQUESTS | OFFSET_REQUESTS) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// How many rows a run has, and the rest of it.
fn open(run: &[u8]) -> Result<(u8, Fields<'_>), Corrupt> {
    match run {
        [count @ 1..=LONGEST, rest @ ..] => Ok((*count, Fields::new(WHAT, rest))),
        _ => Err(Corrupt::new(WHAT, "no run has so many rows")),
    }
}

fn read_holds(run: &mut Fields<'_>, count: u8, bytes: &mut Writer<'_>) -> Result<(), Corrupt> {
    let small = |number: u64| u32::try_from(number).map_err(|error| Corrupt::new(WHAT, error));
    let resource = ResourceId(small(run.varint()?)?);
    let decimals = u8::try_from(run.varint()?).ok().filter(|decimals| *decimals <= MAX_DECIMALS);
    let zero = Amount::zero(decimals.ok_or_else(|| Corrupt::new(WHAT, "no resource has so many decimals"))?);
    let amount = |units: u64| zero.of_units(units.into()).expect("64 bits are an amount");
    let (texts, mut before) = (run.counted()?, Before([0; 4]));
    for _ in 0..count {
        let numbers = before.read(run)?;
        let scope = ScopeId(small(run.varint()?)?);
        let line = HoldLine { scope, resource, held: amount(run.varint()?), used: amount(run.varint()?) };
        bytes.message(ROWS, |bytes| {
            bytes.message(HOLD, |bytes| {
                write_hold_numbers(bytes, numbers, &[line]);
                bytes.0.extend_from_slice(texts);
            });
        });
    }
    Ok(())
}

fn read_requests(
    run: &mut Fields<'_>,
    count: u8,
    offset: u64,
    bytes: &mut Writer<'_>,
) -> Result<(), Corrupt> {
    let (mut id, mut before) = ([0; 16], Before([0; 2]));
    id[..15].copy_from_slice(run.take(15)?);
    for _ in 0..count {
        id[15] = run.take(1)?[0];
        let fingerprint = array(run.take(16)?, WHAT, "fingerprint")?;
        let [revision, expires_at] = before.read(run)?;
        let what =
            Granted::Hold { hold: revision.saturating_add(offset), expires_at: NonZeroU64::new(expires_at) };
        let decided = Decided { fingerprint, revision, verdict: Ok(Grant::plain(what)) };
        bytes.message(ROWS, |bytes| write_request_row(bytes, RequestId::floor_from_bytes(id), &decided));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_ledger::hold::Tags;
    use quorate_ledger::state::Row;
    use quorate_ledger::{Hold, Labels};

    use super::*;
    use crate::rows::encode;

    fn line(resource: u32, decimals: u8, units: i128) -> HoldLine {
        let amount = |units| Amount::zero(decimals).of_units(units).expect("an amount");
        HoldLine { scope: ScopeId(300), resource: ResourceId(resource), held: amount(units), used: amount(3) }
    }

    fn hold(id: u64) -> Hold {
        let lines = [line(1, 2, 250)].into_iter().collect();
        Hold { id, lines, created_at: 50, expires_at: None, revision: id, actor: "anna".into(), tags: None }
    }

    fn request(number: u8, revision: u64, what: Granted) -> (RequestId, Decided) {
        let decided = Decided { fingerprint: [number; 16], revision, verdict: Ok(Grant::plain(what)) };
        (RequestId::made_at(1, u128::from(number) * 3), decided)
    }

    fn made(hold: u64, expires_at: u64) -> Granted {
        Granted::Hold { hold, expires_at: NonZeroU64::new(expires_at) }
    }

    /// Their record, which must lead to that of their rows.
    fn checked(holds: Vec<Hold>, requests: Vec<(RequestId, Decided)>) -> Vec<u8> {
        let mut record = vec![FORMAT];
        let packed: Vec<_> = holds.iter().cloned().map(PackedHold::from).collect();
        write_holds(&mut Writer(&mut record), packed.iter());
        write_requests(&mut Writer(&mut record), requests.iter().map(|(id, decided)| (*id, decided)));
        let requests = requests.into_iter().map(|(id, decided)| Row::Request(id, decided));
        let rows: Vec<_> = holds.into_iter().map(Row::Hold).chain(requests).collect();
        assert_eq!(in_full(&record).expect("a record"), encode(&rows));
        assert_eq!(count(&record), Ok(rows.len()));
        record
    }

    fn of_all_kinds() -> Vec<u8> {
        let of = |lines: &[HoldLine]| Hold { lines: lines.iter().copied().collect(), ..hold(9) };
        let tags = Tags::new("train", "", Labels::default()).expect("tags");
        let unusual = [
            Hold { actor: "bert".into(), ..hold(9) },
            Hold { tags: Some(Arc::new(tags)), ..hold(9) },
            Hold { expires_at: Some(NonZeroU64::MAX), revision: 1 << 63, ..hold(9) },
            of(&[line(2, 0, 1)]),
            of(&[line(1, 2, u64::MAX.into())]),
            of(&[line(1, 2, 1 << 64)]),
            of(&[line(1, 2, 1), line(2, 0, 1)]),
        ];
        let granted =
            [made(7, 99), made(7, 0), made(2, 99), made(7, u64::MAX), made(1 << 50, 99), Granted::Done];
        let requests = (0..).zip(granted).map(|(number, what)| request(number, 7, what));
        checked(unusual.into_iter().flat_map(|other| [hold(8), other]).collect(), requests.collect())
    }

    #[test]
    fn many_that_are_alike_take_little() {
        assert!(checked((1..=200).map(hold).collect(), Vec::new()).len() < 200 * 10);
        let requests = (0..200).map(|number| request(number, number.into(), made(number.into(), 1 << 40)));
        assert!(checked(Vec::new(), requests.collect()).len() < 200 * 20);
    }

    #[test]
    fn what_is_on_disks_keeps_its_meaning() {
        let (id, decided) = request(1, 8, made(8, 9));
        let holds = b"\x12\x1c\x02\x01\x02\x06\x32\x04anna\x10\x64\x00\x10\xac\x02\xfa\x01\x03\x02\x00\x00\x02\xac\x02\xfa\x01\x03";
        let stored = [&[FORMAT], &holds[..], &[0x1a, 35, 1], &id.to_bytes(), &[1; 16], &[16, 18]].concat();
        assert_eq!(checked(vec![hold(8), hold(9)], vec![(id, decided)]), stored);
    }

    #[test]
    fn a_damaged_record_is_refused_or_has_as_many_rows_as_it_says() {
        let (record, mut refused) = (of_all_kinds(), 0);
        for (at, byte) in (0..record.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let mut damaged = record.clone();
            damaged[at] = byte;
            match in_full(&damaged) {
                Ok(full) => assert_eq!(count(&full), count(&damaged)),
                Err(_) => refused += 1,
            }
        }
        assert!(refused > 1_000, "{refused}");
    }
}
