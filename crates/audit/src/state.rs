//! A signed state within an export, from which an audit goes on without the events before it.

use quorate_codec::counted::Counted;
use quorate_codec::digest::{DigestOfRows, StateDigest};
use quorate_codec::proof::signed_note::{Checkpoint, SignedNote};
use quorate_codec::rows::loader::Rows;
use quorate_ledger::{Revision, State};
use quorate_proto::v1;

use super::AuditError;

/// Ends the origin of a state without request ids and idempotency keys, whose digest is no checkpoint's.
pub const PARTIAL: &str = "/state";

const PART_BYTES: usize = 1 << 20;

/// Divides records of rows into parts.
#[derive(Default)]
pub struct StateWriter {
    parts: Vec<v1::StatePart>,
    records: Vec<Vec<u8>>,
    bytes: usize,
}

impl StateWriter {
    pub fn push(&mut self, record: Vec<u8>) {
        self.bytes += record.len();
        self.records.push(record);
        if self.bytes >= PART_BYTES {
            self.parts
                .push(v1::StatePart { records: std::mem::take(&mut self.records), ..Default::default() });
            self.bytes = 0;
        }
    }

    pub fn finish(
        mut self,
        revision: Revision,
        checkpoint: String,
        verifier_key: String,
    ) -> Vec<v1::StatePart> {
        self.parts.iter_mut().for_each(|part| part.revision = revision);
        self.parts.push(v1::StatePart { revision, records: self.records, checkpoint, verifier_key });
        self.parts
    }
}

/// A state with the digest that its note claims. The signature is not checked yet.
pub struct SignedState {
    pub state: State,
    /// Whether decisions can be replayed on it.
    pub is_complete: bool,
    /// With the origin of the ledger.
    pub(super) checkpoint: Checkpoint,
    pub(super) note: SignedNote,
}

#[derive(Default)]
pub struct StateReader(Option<(Rows, DigestOfRows)>);

pub(super) fn unfit(revision: Revision, problem: impl std::fmt::Display) -> AuditError {
    AuditError::Checkpoint(format!("the state after event {revision}: {problem}"))
}

impl StateReader {
    /// Returns the state with its last part.
    pub fn take(&mut self, part: &v1::StatePart) -> Result<Option<SignedState>, AuditError> {
        self.add(part).map_err(|error| unfit(part.revision, error))
    }

    fn add(&mut self, part: &v1::StatePart) -> Result<Option<SignedState>, Box<dyn std::error::Error>> {
        let (mut rows, mut digest) =
            self.0.take().unwrap_or_else(|| (Rows::new(Counted::default()), StateDigest::begin()));
        part.records.iter().try_for_each(|record| rows.add(record).and(digest.add(record)))?;
        if part.checkpoint.is_empty() {
            self.0 = Some((rows, digest));
            return Ok(None);
        }
        let note: SignedNote = part.checkpoint.parse()?;
        let mut checkpoint: Checkpoint = note.text().parse()?;
        if (checkpoint.size, checkpoint.state) != (part.revision, digest.finish()) {
            return Err("it is not the state that was signed".into());
        }
        let state = rows.finish_some(usize::MAX, part.revision)?.ok_or("it has too many scopes")?;
        // A cluster may be called "state".
        let ledger =
            checkpoint.origin.strip_suffix(PARTIAL).filter(|origin| origin.contains('/')).map(str::to_owned);
        let is_complete = ledger.is_none();
        checkpoint.origin = ledger.unwrap_or(checkpoint.origin);
        Ok(Some(SignedState { state, is_complete, checkpoint, note }))
    }
}
