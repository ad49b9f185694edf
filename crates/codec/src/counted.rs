//! The counter journal: account counters that are stored ahead of their rows.
//!
//! With a million accounts, most reservations change an account that is not changed again for a long time, and a random
//! row write costs more than deciding the command. So only the counters (`used`, `held` and the sequence) are written
//! at once, in one record for all accounts. The rows follow later, in key order (`replica::write_behind`). Until then a
//! stored row is stale, and readers must bring it up to date with [`Counted::complete`].
//!
//! A journal record holds account rows cut off after the sequence field. The sequence increases with every change of
//! the counters, so among the row and the journal records the highest sequence wins.

use std::borrow::Cow;

use indexmap::IndexMap;
use quorate_ledger::state::Count;
use quorate_ledger::{ResourceId, ScopeId};
use rustc_hash::FxBuildHasher;
use smallvec::SmallVec;

use super::fields::{Fields, Writer};
use super::keys::FORMAT;
use super::rows::{ACCOUNT, ROWS, split, write_counted};
use super::{Corrupt, local};

const WHAT: &str = "what is counted at an account";

/// About so many bytes it has.
const USUAL: usize = 28;

/// The last field that is counted: the sequence.
const LAST: u32 = 5;

/// The record of what is counted at some accounts.
pub fn encode(counts: &[Count]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1 + counts.len() * USUAL);
    bytes.push(FORMAT);
    for count in counts {
        Writer(&mut bytes).message(ROWS, |bytes| bytes.message(ACCOUNT, |bytes| write_counted(bytes, count)));
    }
    bytes
}

/// What is newest of such records.
#[derive(Debug, Default)]
pub struct Counted(IndexMap<(ScopeId, ResourceId), Newest, FxBuildHasher>);

#[derive(Debug, Default)]
struct Newest {
    sequence: u64,
    fields: SmallVec<u8, 24>,
}

impl Counted {
    /// Takes in a record.
    pub fn add(&mut self, record: &[u8]) -> Result<(), Corrupt> {
        for row in split(record)? {
            let account = account(row)?.ok_or_else(|| Corrupt::new(WHAT, "it is of something else"))?;
            let Parts { key, sequence, counted, rest } = account;
            if !rest.is_empty() || sequence == 0 {
                return Err(Corrupt::new(WHAT, "it does not end with its sequence"));
            }
            let newest = self.0.entry(key).or_default();
            if newest.sequence < sequence {
                *newest = Newest { sequence, fields: counted.into() };
            }
        }
        Ok(())
    }

    /// The scopes of the accounts.
    pub fn scopes(&self) -> impl Iterator<Item = ScopeId> {
        self.0.keys().map(|(scope, _)| *scope)
    }

    /// A record of rows as it would have been written last.
    pub fn complete<'a>(&self, record: &'a [u8]) -> Result<Cow<'a, [u8]>, Corrupt> {
        if self.0.is_empty() {
            return Ok(Cow::Borrowed(record));
        }
        // Accounts are alone in theirs.
        let mut rows = Fields::new(WHAT, local::payload(WHAT, record)?);
        let row = if rows.next()? == Some(ROWS) { rows.bytes()? } else { &[] };
        let Some(Parts { key, sequence, rest, .. }) = account(row)? else {
            return Ok(Cow::Borrowed(record));
        };
        match self.0.get(&key) {
            Some(newest) if newest.sequence > sequence => {
                let mut bytes = Vec::with_capacity(record.len() + newest.fields.len());
                bytes.push(FORMAT);
                let account = [&newest.fields[..], rest].concat();
                Writer(&mut bytes).message(ROWS, |bytes| bytes.encoded(ACCOUNT, &account));
                Ok(Cow::Owned(bytes))
            }
            _ => Ok(Cow::Borrowed(record)),
        }
    }
}

/// The row of an account.
struct Parts<'a> {
    key: (ScopeId, ResourceId),
    sequence: u64,
    /// The fields up to the sequence, and those behind it.
    counted: &'a [u8],
    rest: &'a [u8],
}

/// A row in its parts, if it is that of an account.
fn account(row: &[u8]) -> Result<Option<Parts<'_>>, Corrupt> {
    let mut fields = Fields::new(WHAT, row);
    if fields.next()? != Some(ACCOUNT) {
        return Ok(None);
    }
    let account = fields.bytes()?;
    let mut fields = Fields::new(WHAT, account);
    let (mut scope, mut resource, mut sequence) = (0, 0, 0);
    let mut rest = account;
    while let Some(field) = fields.next()? {
        match field {
            1 => scope = fields.small()?,
            2 => resource = fields.small()?,
            LAST => sequence = fields.number()?,
            field if field < LAST => drop(fields.bytes()?),
            _ => break,
        }
        rest = fields.rest();
    }
    let counted = &account[..account.len() - rest.len()];
    Ok(Some(Parts { key: (ScopeId(scope), ResourceId(resource)), sequence, counted, rest }))
}
