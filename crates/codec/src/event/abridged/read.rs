//! An abridged block gives its events in full.

use quorate_ledger::access::split_signed;
use quorate_ledger::value::{MAX_BYTES, MAX_DECIMALS, MAX_DEPTH, number_of};
use quorate_ledger::{LogTime, RequestId, Revision};
use rust_decimal::Decimal;

use super::write::USUAL;
use super::{ABRIDGED, BY_REQUEST, BY_TIME, Counters, IN_FULL, NEW, WITH_HOLD_OFFSET, WITH_TRAILERS};
use crate::Corrupt;
use crate::event::stored::{Gist, Stored, Touched};
use crate::event::write::{COMMAND, RESERVED, write_identity};
use crate::fields::{Fields, Writer};

const WHAT: &str = "an event block";

/// No account has longer names. A few bytes repeat them, so those of a damaged block could fill the memory.
const LONGEST_NAMES: usize = 2 * MAX_DEPTH * MAX_BYTES;

/// Room is made at once for so many at most.
const USUAL_ACCOUNTS: usize = 4_096;

/// Gives the events of a block, one after the other.
pub struct Reader<'a> {
    rest: Fields<'a>,
    /// Of the next event.
    revision: Revision,
    time: LogTime,
    hold_offset: u64,
    has_trailers: bool,
    /// The fields that all have alike: log time, term and index.
    common: Vec<u8>,
    request: u128,
    accounts: Vec<Account<'a>>,
    /// Which of them the event touches that is being read.
    touched: Vec<usize>,
}

struct Account<'a> {
    /// The fields that say which it is; a line of a hold begins with the same.
    names: &'a [u8],
    scope: u32,
    path: &'a [u8],
    resource: u32,
    decimals: u8,
    counters: Counters,
}

#[cold]
fn corrupt(problem: &str) -> Corrupt {
    Corrupt::new(WHAT, problem)
}

impl<'a> Reader<'a> {
    /// At the first event of a block; `None` when that is not abridged.
    pub fn of(block: &'a [u8]) -> Result<Option<Self>, Corrupt> {
        let Some((&form @ (ABRIDGED..=WITH_TRAILERS), rest)) = block.split_first() else {
            return Ok(None);
        };
        let mut rest = Fields::new(WHAT, rest);
        let (revision, time) = (rest.varint()?, rest.varint()?);
        let mut common = Vec::with_capacity(40);
        for (field, number) in [(2, time), (3, rest.varint()?), (4, rest.varint()?)] {
            Writer(&mut common).number(field, number);
        }
        let hold_offset = if form >= WITH_HOLD_OFFSET { rest.varint()? } else { 0 };
        let accounts = Vec::with_capacity((block.len() / USUAL).min(USUAL_ACCOUNTS));
        Ok(Some(Self {
            rest,
            revision,
            time,
            hold_offset,
            has_trailers: form == WITH_TRAILERS,
            common,
            request: 0,
            accounts,
            touched: Vec::new(),
        }))
    }

    /// Whether all events were read.
    pub fn is_done(&self) -> bool {
        self.rest.rest().is_empty()
    }

    /// Adds the next event in full to `bytes`, and the accounts that it touched to `touched`.
    pub fn read(&mut self, bytes: &mut Vec<u8>, touched: &mut Vec<Touched<'a>>) -> Result<Gist<'a>, Corrupt> {
        let revision = self.revision;
        self.revision = revision.checked_add(1).ok_or_else(|| corrupt("there is no such revision"))?;
        let cause = self.rest.varint()?;
        if cause == IN_FULL {
            let event = self.rest.counted()?;
            self.accounts.clear();
            bytes.extend_from_slice(event);
            return Stored::new(event)?.gist(touched);
        }
        let bytes = &mut Writer(bytes);
        bytes.number(1, revision);
        bytes.0.extend_from_slice(&self.common);
        let mut signed =
            split_signed(if cause == BY_TIME { &[] } else { self.request(bytes, cause - BY_REQUEST)? });
        let actor = signed.next().unwrap_or_default();
        bytes.bytes(7, actor);
        self.touched.clear();
        for _ in 0..self.rest.varint()? {
            self.account(bytes, touched)?;
        }
        if cause != BY_TIME {
            bytes.bytes(10, self.rest.counted()?);
            self.command(bytes)?;
            write_identity(bytes, signed);
        }
        let body = self.body(bytes, revision)?;
        if self.has_trailers {
            bytes.0.extend_from_slice(self.rest.counted()?);
        }
        Ok(Gist { revision, time: self.time, actor, body })
    }

    /// Returns its actor, as it is signed.
    fn request(&mut self, bytes: &mut Writer<'_>, step: u64) -> Result<&'a [u8], Corrupt> {
        self.request = match step {
            0 => u128::from_be_bytes(self.rest.array()?),
            step => {
                self.request.checked_add(step.into()).ok_or_else(|| corrupt("there is no such request"))?
            }
        };
        bytes.bytes(5, &RequestId::floor_from_bytes(self.request.to_be_bytes()).text());
        bytes.bytes(6, self.rest.take(16)?);
        self.rest.counted()
    }

    fn account(&mut self, bytes: &mut Writer<'_>, touched: &mut Vec<Touched<'a>>) -> Result<(), Corrupt> {
        let number = match self.rest.varint()? {
            NEW => {
                self.accounts.push(Account::read(&mut self.rest)?);
                self.accounts.len() - 1
            }
            number => index(number - 1),
        };
        self.touched.push(number);
        let account = self.accounts.get_mut(number).ok_or_else(|| corrupt("an account is not known"))?;
        let (used_change, held_change) = (self.rest.signed()?, self.rest.signed()?);
        let after = account.counters.after(used_change, held_change);
        account.counters = after.ok_or_else(|| corrupt("a change cannot be counted"))?;
        let Account { names, scope, path, resource, decimals, counters: Counters { used, held, sequence } } =
            *account;
        bytes.message(8, |bytes| {
            bytes.0.extend_from_slice(names);
            let (used, held) = (amount(bytes, 5, used, decimals), amount(bytes, 6, held, decimals));
            bytes.number(7, sequence);
            let used_change = change(bytes, 8, used_change, decimals);
            let held_change = change(bytes, 9, held_change, decimals);
            touched.push(Touched { scope, path, resource, used, held, used_change, held_change });
        });
        Ok(())
    }

    fn command(&mut self, bytes: &mut Writer<'_>) -> Result<(), Corrupt> {
        let (cut, left) = (index(self.rest.varint()?), self.rest.counted()?);
        if cut == 0 {
            bytes.encoded(COMMAND, left);
            return Ok(());
        }
        let (Some((before, after)), Some(last)) = (left.split_at_checked(cut), self.touched.last()) else {
            return Err(corrupt("a command lacks its path"));
        };
        bytes.message(COMMAND, |bytes| {
            for part in [before, self.accounts[*last].path, after] {
                bytes.0.extend_from_slice(part);
            }
        });
        Ok(())
    }

    /// Returns its field and what stands there.
    fn body(&mut self, bytes: &mut Writer<'_>, revision: Revision) -> Result<(u32, &'a [u8]), Corrupt> {
        let lines = self.rest.varint()?;
        if lines == 0 {
            let (field, body) = self.field()?;
            bytes.encoded(field, body);
            return Ok((field, body));
        }
        bytes.message(RESERVED, |bytes| {
            bytes.number(1, revision.saturating_add(self.hold_offset));
            (0..lines).try_for_each(|_| self.line(bytes))?;
            let (RESERVED, terms) = self.field()? else { return Err(corrupt("only a new hold has lines")) };
            bytes.0.extend_from_slice(terms);
            Ok((RESERVED, terms))
        })
    }

    fn line(&mut self, bytes: &mut Writer<'_>) -> Result<(), Corrupt> {
        let number = self.touched.get(index(self.rest.varint()?));
        let account = &self.accounts[*number.ok_or_else(|| corrupt("a line has no account"))?];
        let (held, used) = (self.rest.signed()?, self.rest.signed()?);
        bytes.message(2, |bytes| {
            bytes.0.extend_from_slice(account.names);
            amount(bytes, 5, held, account.decimals);
            amount(bytes, 6, used, account.decimals);
        });
        Ok(())
    }

    fn field(&mut self) -> Result<(u32, &'a [u8]), Corrupt> {
        let field = self.rest.next()?.ok_or_else(|| corrupt("an event has no body"))?;
        Ok((field, self.rest.bytes()?))
    }
}

impl<'a> Account<'a> {
    fn read(rest: &mut Fields<'a>) -> Result<Self, Corrupt> {
        let names = rest.counted()?;
        if names.len() > LONGEST_NAMES {
            return Err(corrupt("no account has such long names"));
        }
        let Touched { scope, path, resource, .. } = Touched::new(names)?;
        let decimals = u8::try_from(rest.varint()?).ok().filter(|decimals| *decimals <= MAX_DECIMALS);
        let decimals = decimals.ok_or_else(|| corrupt("no resource has so many decimals"))?;
        let counters = Counters { used: rest.signed()?, held: rest.signed()?, sequence: rest.varint()? };
        Ok(Self { names, scope, path, resource, decimals, counters })
    }
}

impl Counters {
    fn after(self, used_change: i64, held_change: i64) -> Option<Self> {
        Some(Self {
            used: self.used.checked_add(used_change)?,
            held: self.held.checked_add(held_change)?,
            sequence: self.sequence.checked_add(1)?,
        })
    }
}

/// One that is too large finds nothing.
fn index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Writes units as text, and returns the number that would be read from it.
#[inline(always)]
fn amount(bytes: &mut Writer<'_>, field: u32, units: i64, decimals: u8) -> Decimal {
    if decimals == 0 {
        bytes.whole(field, units);
        return number_of(units.into(), 0).expect("64 bits are a number");
    }
    with_decimals(bytes, field, units, decimals)
}

#[inline(never)]
fn with_decimals(bytes: &mut Writer<'_>, field: u32, mut units: i64, mut decimals: u8) -> Decimal {
    while decimals > 0 && units % 10 == 0 {
        (units, decimals) = (units / 10, decimals - 1);
    }
    let number = Decimal::new(units, decimals.into());
    bytes.decimal(field, number);
    number
}

/// The same, unless it is none.
#[inline(always)]
fn change(bytes: &mut Writer<'_>, field: u32, units: i64, decimals: u8) -> Decimal {
    if units == 0 { Decimal::ZERO } else { amount(bytes, field, units, decimals) }
}
