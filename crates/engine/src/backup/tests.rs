//! What `verify` says of every damage to a small backup.

use std::sync::Arc;

use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::Edge;
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_codec::{keys, rows};
use quorate_ledger::State;
use quorate_ledger::state::RowKey;
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::backup_frame::Frame;
use quorate_store::rocks::RocksStore;
use quorate_store::{Batch, Space, Store as _};

use super::BackupError;
use super::frame::{FrameReader, FrameWriter};
use super::verify::verify;
use super::write::{Witness, Writer};
use crate::replica::Replica;
use crate::replica::entry::{EntryBody, EntryId};

fn signer(seed: u8) -> Arc<NoteSigner> {
    Arc::new(NoteSigner::new("quorate/main/1".to_owned(), &[seed; 32]))
}

/// Of a ledger that has only what is built in.
async fn backup() -> Vec<u8> {
    backup_with(Batch::default()).await
}

async fn backup_with(records: Batch) -> Vec<u8> {
    let folder = tempfile::tempdir().expect("a folder");
    let stores = RocksStore::new(folder.path().to_owned()).open().expect("it opens");
    let replica = Replica::open(Arc::clone(&stores.state)).expect("an empty ledger");
    replica.apply_entry(EntryId { term: 1, leader: 1, index: 0 }, EntryBody::Blank).expect("applied");
    stores.state.write(records).expect("written");
    let source = replica.freeze().await.expect("a view");
    let (removed, root) = (Edge::new(0, Vec::new()).expect("an empty tree"), merkle::empty_root());
    let witness = Witness {
        origin: "quorate/main".to_owned(),
        signer: signer(1),
        first_leaf: None,
        omitted: removed.clone(),
        removed,
        root,
    };
    Writer::new(source, witness).collect::<Result<Vec<_>, _>>().expect("written").concat()
}

/// With other frames, and checksums that fit them.
fn forged(backup: &[u8], change: impl FnOnce(&mut Vec<Frame>)) -> Vec<u8> {
    let mut reader = FrameReader::new(backup).expect("a backup");
    let mut frames: Vec<_> = std::iter::from_fn(|| reader.read().ok()).collect();
    change(&mut frames);
    let (mut writer, mut bytes) = FrameWriter::new();
    frames.into_iter().for_each(|frame| writer.write(frame, &mut bytes));
    bytes
}

fn is_refused(bytes: &[u8]) -> bool {
    matches!(verify(bytes, &[]), Err(BackupError::Damaged(_)))
}

#[tokio::test]
async fn a_backup_that_is_cut_or_has_a_flipped_bit_anywhere_is_refused() {
    let whole = backup().await;
    assert_eq!(verify(&whole[..], &[signer(1).verifier()]).expect("it verifies").bytes, whole.len() as u64);
    for at in 0..whole.len() {
        let mut flipped = whole.clone();
        flipped[at] ^= 1 << (at % 8);
        assert!(is_refused(&flipped) && is_refused(&whole[..at]), "at byte {at}");
    }
}

#[tokio::test]
async fn new_checksums_do_not_hide_a_change() {
    let whole = backup().await;
    assert!(!is_refused(&forged(&whole, |_| {})));
    // No checkpoint covers projections: only the seal does.
    let record = storage::BackupRecord { key: vec![1], value: vec![2] };
    let views = Frame::Records(storage::BackupRecords { space: "views".to_owned(), records: vec![record] });
    assert!(is_refused(&forged(&whole, |frames| frames.insert(1, views))));
    assert!(verify(&whole[..], &[signer(2).verifier()]).is_err());
}

#[tokio::test]
async fn a_signed_backup_with_a_row_that_does_not_decode_is_refused() {
    let mut records = Batch::default();
    let first = State::default().rows().next().expect("the ledger's row");
    records.put(Space::Rows, keys::record(RowKey::Ledger), rows::encode([&first]));
    // One row of no kind.
    records.put(Space::Rows, keys::record(RowKey::Transfer(1)), vec![keys::FORMAT, 0x0A, 0]);
    assert!(is_refused(&backup_with(records).await));
}
