//! The digest of the state, from the rows as they are stored: nobody waits for it meanwhile.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_codec::counted::Counted;
use quorate_codec::digest::{DigestOfRows, StateDigest};
use quorate_codec::rows::loader::Decoder;
use quorate_codec::{Corrupt, keys, rows};
use quorate_ledger::state::Row;
use quorate_ledger::{LogTime, Revision, State};
use tokio::time::sleep;

use super::{Replica, records};

/// How long to wait for somebody else who writes.
const BUSY: Duration = Duration::from_millis(1);

/// The state as it was after an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digested {
    /// The event; 0 for none.
    pub revision: Revision,
    /// Its log time.
    pub time: LogTime,
    /// Of the state after it.
    pub digest: StateDigest,
}

/// Stored rows on their way into a digest, in the order of their keys.
pub(crate) struct StoredRows {
    /// What those of accounts may lack: it comes before them.
    counted: Counted,
    digest: DigestOfRows,
    ledger: Option<(Revision, LogTime)>,
    decoder: Option<Decoder>,
}

impl Default for StoredRows {
    fn default() -> Self {
        Self { counted: Counted::default(), digest: StateDigest::begin(), ledger: None, decoder: None }
    }
}

impl StoredRows {
    /// Also refuses a row that does not decode.
    pub(crate) fn checked() -> Self {
        Self { decoder: Some(Decoder::default()), ..Self::default() }
    }

    pub(crate) fn add(&mut self, key: &[u8], record: &[u8]) -> Result<(), Corrupt> {
        if key < keys::COUNTED.1 {
            return self.counted.add(record);
        }
        // The first says which state it is.
        if self.ledger.is_none() {
            let [Row::Ledger { revision, time, .. }] = rows::decode(record, &|_| None)?[..] else {
                return Err(Corrupt::new("the state", "it does not begin with its revision"));
            };
            self.ledger = Some((revision, time));
        }
        let record = self.counted.complete(record)?;
        if let Some(decoder) = &mut self.decoder {
            decoder.decode(&record)?;
        }
        self.digest.add(&record)
    }

    pub(crate) fn finish(self) -> Digested {
        match self.ledger {
            Some((revision, time)) => Digested { revision, time, digest: self.digest.finish() },
            // Nothing was ever written.
            None => Digested { revision: 0, time: 0, digest: StateDigest::of(&State::default()) },
        }
    }
}

impl Replica {
    /// The digest of the state after `least` or a later event, which must have been applied.
    pub async fn digest(&self, least: Revision) -> Result<Digested, io::Error> {
        loop {
            // Rows that changed are written first; when something else is being written, later.
            self.checkpoint_in_steps().await?;
            if self.checkpointed()? >= least {
                let digested = self.digest_of_rows().await?;
                // A snapshot may have come in between.
                if digested.revision >= least {
                    return Ok(digested);
                }
            }
            sleep(BUSY).await;
        }
    }

    async fn digest_of_rows(&self) -> Result<Digested, io::Error> {
        let rows = Arc::new(Mutex::new(Some(Ok(StoredRows::default()))));
        let shown = Arc::clone(&rows);
        let visit = move |key: &[u8], record: &[u8]| {
            let mut shown = shown.lock().expect("nothing panics while it adds a row");
            if let Some(Ok(rows)) = &mut *shown
                && let Err(corrupt) = rows.add(key, record)
            {
                *shown = Some(Err(corrupt));
            }
        };
        self.store().visit_all(records::WITH_REQUESTS, Box::new(visit)).await?;
        let rows = rows.lock().expect("nothing panics while it adds a row").take();
        Ok(rows.expect("it is taken once")?.finish())
    }
}
