//! Checks the receipts that nodes attached to refunds against the events of their charges.

use std::cell::Cell;
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::rc::Rc;

use prost::Message as _;
use quorate_codec::charge;
use quorate_codec::sha256::sha256;
use quorate_ledger::money::RecordedCharge;
use quorate_ledger::{Body, Event, Request, Revision, State};
use tempfile::SpooledTempFile;

use super::AuditError;

/// Beyond so many bytes the hashes are spooled to a temporary file.
const IN_MEMORY: usize = 16 << 20;

/// A charge id, then a part of the hash of its receipt. They ascend.
type Record = [u8; 24];

pub(super) struct Receipts {
    spool: BufWriter<SpooledTempFile>,
    count: u64,
    /// The first event that was seen.
    first: Option<Revision>,
    /// Counts the refunds of charges before that.
    pub(super) unchecked: Rc<Cell<u64>>,
}

impl Default for Receipts {
    fn default() -> Self {
        Self {
            spool: BufWriter::new(SpooledTempFile::new(IN_MEMORY)),
            count: 0,
            first: None,
            unchecked: Rc::default(),
        }
    }
}

fn record(charge: &RecordedCharge) -> Record {
    let mut record: Record =
        *sha256(&[&charge::encode(charge).encode_to_vec()]).first_chunk().expect("SHA-256 is longer");
    record[..8].copy_from_slice(&charge.receipt.id.to_be_bytes());
    record
}

impl Receipts {
    /// Takes a log entry after it was decided.
    pub(super) fn follow(
        &mut self,
        state: &State,
        requests: &[Request],
        events: &[Event],
    ) -> Result<(), AuditError> {
        let Some(at) = events.first().map(|event| event.revision) else { return Ok(()) };
        let first = *self.first.get_or_insert(at);
        let spooling = |error: io::Error| {
            AuditError::event(at, format!("receipts cannot be spooled to a temporary file: {error}"))
        };
        let attached =
            requests.iter().flat_map(|it| it.command.named_charges()).filter_map(|it| it.recorded.as_ref());
        for charge in attached {
            let (id, revision) = (charge.receipt.id, state.revision_of_hold(charge.receipt.id));
            let refunds =
                |it: &&Event| it.details.refunded.as_ref().and_then(|refunded| refunded.charge) == Some(id);
            if revision.is_some_and(|revision| revision < first) {
                self.unchecked.update(|count| count + 1);
            } else if !self.contains(&record(charge)).map_err(spooling)?
                && let Some(refund) = events.iter().find(refunds)
            {
                return Err(AuditError::event(
                    refund.revision,
                    format!("its receipt is not that of charge {id}"),
                ));
            }
        }
        for event in
            events.iter().filter(|it| matches!(it.body, Body::Consumed(_)) || it.details.receipt.is_some())
        {
            if let Some(charge) = state.plain_charge_id(event.revision).and_then(|id| event.charge(id)) {
                self.spool.write_all(&record(&charge)).map_err(spooling)?;
                self.count += 1;
            }
        }
        Ok(())
    }

    fn contains(&mut self, wanted: &Record) -> io::Result<bool> {
        let (mut range, mut found) = (0..self.count, Record::default());
        while !range.is_empty() && found != *wanted {
            let middle = range.start.midpoint(range.end);
            self.spool.seek(SeekFrom::Start(middle * size_of::<Record>() as u64))?;
            self.spool.get_mut().read_exact(&mut found)?;
            range = if found < *wanted { middle + 1..range.end } else { range.start..middle };
        }
        self.spool.seek(SeekFrom::End(0))?;
        Ok(found == *wanted)
    }
}
