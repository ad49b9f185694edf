//! Rows of idempotency keys.

use quorate_ledger::HoldId;
use quorate_ledger::retry::{HoldKey, Key, KeyOutcome, KeySlot};
use quorate_ledger::state::Row;
use quorate_proto::storage::v1 as storage;

use super::WHAT;
use crate::{Corrupt, array, required, verdict};

pub(super) fn encode_key(slot: KeySlot, outcome: &KeyOutcome) -> storage::KeyRow {
    storage::KeyRow {
        slot: slot.0,
        key_hash: outcome.hash.to_vec(),
        fingerprint: outcome.fingerprint.to_vec(),
        revision: outcome.revision,
        verdict: Some(verdict::encode(&outcome.verdict)),
        made_hold: outcome.made_hold,
    }
}

pub(super) fn decode_key(row: storage::KeyRow) -> Result<Row, Corrupt> {
    let outcome = KeyOutcome::from_fields(
        array(&row.key_hash, WHAT, "key_hash")?,
        array(&row.fingerprint, WHAT, "fingerprint")?,
        row.revision,
        verdict::decode(required(row.verdict, WHAT, "verdict")?)?,
        row.made_hold,
    );
    Ok(Row::Key(KeySlot(row.slot), outcome))
}

pub(super) fn encode_hold_key(hold_id: HoldId, named: &HoldKey) -> storage::HoldKeyRow {
    storage::HoldKeyRow {
        hold_id,
        key: named.key.as_str().to_owned(),
        key_hash: named.key.hash().to_vec(),
        fingerprint: named.fingerprint.to_vec(),
        revision: named.revision,
        verdict: Some(verdict::encode(&Ok(named.grant.clone()))),
    }
}

pub(super) fn decode_hold_key(row: storage::HoldKeyRow) -> Result<Row, Corrupt> {
    let verdict = verdict::decode(required(row.verdict, WHAT, "verdict")?)?;
    let hash = array(&row.key_hash, WHAT, "key_hash")?;
    let named = HoldKey::from_fields(
        Key::new("key", &row.key, hash).map_err(Corrupt::from_malformed(WHAT))?,
        array(&row.fingerprint, WHAT, "fingerprint")?,
        row.revision,
        verdict.map_err(|_| Corrupt::new(WHAT, "the reservation of a live hold was rejected"))?,
    );
    Ok(Row::HoldKey(row.hold_id, named))
}
