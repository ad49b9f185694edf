//! The stored statements. They are written with their events, and outlast compaction. Their keys in `Space::Meta` put
//! them into every snapshot and backup.

use quorate_codec::{Corrupt, invoice, local};
use quorate_ledger::event::InvoiceEvent;
use quorate_ledger::money::{ChainHead, StatementNumber};
use quorate_ledger::value::Month;
use quorate_ledger::{Body, Event, ScopeId};
use quorate_proto::v1;
use quorate_store::{Batch, Space, StateStore, StoreError};

const WHAT: &str = "a statement";

const BY_NUMBER: &[u8] = b"statement/";
const BY_MONTH: &[u8] = b"statement_of/";

/// The order of a list.
pub type Position = (Month, ScopeId);

fn key(StatementNumber { epoch, serial }: StatementNumber) -> Vec<u8> {
    [BY_NUMBER, &epoch.to_be_bytes(), &serial.to_be_bytes()].concat()
}

fn index_key((month, customer): Position) -> Vec<u8> {
    [BY_MONTH, &month.0.to_be_bytes(), &customer.0.to_be_bytes()].concat()
}

/// Adds the statements that an event issues.
#[inline]
pub(crate) fn put(event: &Event, batch: &mut Batch) {
    let Body::Invoice(event) = &event.body else { return };
    let InvoiceEvent::Closed { statements, .. } = &**event else { return };
    for statement in statements {
        batch.put(Space::Meta, key(statement.number), local::framed(&invoice::encode(statement)));
        batch.put(Space::Meta, index_key((statement.month, statement.customer)), key(statement.number));
    }
}

fn read(store: &dyn StateStore, key: &[u8]) -> Result<Option<v1::Statement>, StoreError> {
    let message = store.get(Space::Meta, key)?.map(|value| local::message(WHAT, &value));
    message.transpose().map_err(|corrupt| StoreError::new("read a statement", corrupt))
}

pub fn get(store: &dyn StateStore, number: StatementNumber) -> Result<Option<v1::Statement>, StoreError> {
    read(store, &key(number))
}

/// The first statement from a position on.
pub fn seek(store: &dyn StateStore, from: Position) -> Result<Option<v1::Statement>, StoreError> {
    let mut first = None;
    store.scan(Space::Meta, &index_key(from), &index_key((Month(u32::MAX), ScopeId(0))), &mut |_, key| {
        first = Some(key.to_vec());
        false
    })?;
    let missing = || StoreError::new("read a statement", "its index names one that is missing");
    first.map(|key| read(store, &key)?.ok_or_else(missing)).transpose()
}

/// Follows the hash chain through the records of a backup, in the order of their keys.
#[derive(Default)]
pub(crate) struct Chain {
    head: ChainHead,
    /// The hashes of the expected index records, less those of the stored ones.
    index: u128,
}

impl Chain {
    pub(crate) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), Corrupt> {
        let hash = |key: &[u8], value: &[u8]| {
            u128::from_be_bytes(
                *quorate_codec::sha256::sha256(&[key, value]).first_chunk().expect("SHA-256 is longer"),
            )
        };
        if key.starts_with(BY_MONTH) {
            self.index = self.index.wrapping_sub(hash(key, value));
        } else if key.starts_with(BY_NUMBER) {
            let statement = invoice::decode(&local::message(WHAT, value)?)?;
            if statement.previous != self.head.hash || key != self::key(statement.number) {
                return Err(Corrupt::new(
                    WHAT,
                    format!("number {} does not follow {}", statement.number, self.head.number),
                ));
            }
            self.head = statement.head();
            self.index =
                self.index.wrapping_add(hash(&index_key((statement.month, statement.customer)), key));
        }
        Ok(())
    }

    /// `signed` is from the rows, whose digest is signed.
    pub(crate) fn finish(self, signed: ChainHead) -> Result<(), Corrupt> {
        if (self.head, self.index) == (signed, 0) {
            return Ok(());
        }
        Err(Corrupt::new(WHAT, format!("the stored statements are not those up to number {}", signed.number)))
    }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::money::{MonthSums, Statement};

    use super::*;

    fn after(head: ChainHead, month: Month) -> Statement {
        Statement {
            number: head.number.next_in(0),
            customer: ScopeId(1),
            path: quorate_ledger::Path::parse("llm/ada").unwrap(),
            ancestors: vec![ScopeId(0)],
            month,
            zone: "UTC".into(),
            closed_at: 9,
            sums: MonthSums {
                window: month.window(None),
                lines: Default::default(),
                credits: Default::default(),
                discounts: Default::default(),
            },
            carried_in: Default::default(),
            previous: head.hash,
        }
    }

    #[test]
    fn a_missing_or_altered_statement_breaks_the_chain() {
        let first = after(ChainHead::default(), Month::parse("2026-11").unwrap());
        let second = after(first.head(), first.month.next());
        let check = |stored: &[&Statement], indexed: usize| {
            let mut chain = Chain::default();
            for it in stored {
                chain.add(&key(it.number), &local::framed(&invoice::encode(it)))?;
            }
            for it in &stored[..indexed] {
                chain.add(&index_key((it.month, it.customer)), &key(it.number))?;
            }
            chain.finish(second.head())
        };
        assert!(check(&[&first, &second], 2).is_ok());
        assert!(check(&[&first, &second], 1).is_err());
        assert!(check(&[&first], 1).is_err() && check(&[&second], 1).is_err());
        assert!(check(&[&Statement { closed_at: 8, ..first.clone() }, &second], 2).is_err());
    }
}
