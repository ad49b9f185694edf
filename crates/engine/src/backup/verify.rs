//! Whether a backup is whole, and holds the state and the events that its node signed.

use std::io::Read;

use quorate_codec::digest::StateDigest;
use quorate_codec::proof::merkle::{Edge, Hash, empty_root};
use quorate_codec::proof::signed_note::{Checkpoint, NoteVerifier, SignedNote};
use quorate_ledger::Revision;
use quorate_ledger::value::version::{NEWEST, OLDEST};
use quorate_proto::storage::v1 as storage;
use quorate_proto::storage::v1::backup_frame::Frame;
use quorate_store::Space;

use super::contents::{Contents, SPACES};
use super::frame::FrameReader;
use super::header::Header;
use super::{BackupError, frame};
use crate::replica::digest::StoredRows;

/// What a backup was found to be.
#[derive(Debug)]
pub struct Verified {
    pub checkpoint: Checkpoint,
    /// The same as it was signed.
    pub note: String,
    pub signer: NoteVerifier,
    /// Whether that key was given, and not only found in the backup.
    pub is_trusted: bool,
    pub header: Header,
    pub bytes: u64,
    /// Its place in the archive.
    pub lineage: u64,
    /// An archive had the events up to here, at least; 0 if none is known.
    pub archived_through: Revision,
    /// Whether its cluster was closed.
    pub has_auth: bool,
    pub(super) applied: storage::Applied,
}

impl Verified {
    /// Stands for the ledger before its first event, which needs no file.
    pub(super) fn of_empty_ledger(signer: NoteVerifier) -> Self {
        let (root, state) = (empty_root(), StateDigest::default());
        let (removed, omitted) = (Edge::default(), Edge::default());
        Self {
            checkpoint: Checkpoint { origin: String::new(), size: 0, root, time: 0, state },
            note: String::new(),
            signer,
            is_trusted: false,
            header: Header { version: OLDEST, epoch: 0, first_leaf: None, removed, omitted },
            bytes: 0,
            lineage: 0,
            archived_through: 0,
            has_auth: false,
            applied: storage::Applied::default(),
        }
    }
}

/// The signature must be by one of `keys`; if there are none, the key in the backup is believed.
pub fn verify(file: impl Read, keys: &[NoteVerifier]) -> Result<Verified, BackupError> {
    read(file, keys, |_, _| Ok(()))
}

/// As [`verify`], and hands the records to `take`. They are not authentic until this returns.
pub(crate) fn read(
    file: impl Read,
    keys: &[NoteVerifier],
    mut take: impl FnMut(Space, Vec<storage::BackupRecord>) -> Result<(), BackupError>,
) -> Result<Verified, BackupError> {
    let mut frames = FrameReader::new(file)?;
    let header = Header::read(&mut frames)?;
    let version = header.version;
    if !(OLDEST..=NEWEST).contains(&version) {
        return Err(BackupError::Failed(format!(
            "the backup is of cluster version {version}, and this release supports {OLDEST} to {NEWEST}"
        )));
    }
    let mut contents = Contents::new(header.omitted.clone(), StoredRows::checked());
    let (trailer, sealed) = loop {
        let before = frames.checksum();
        match frames.read()? {
            Frame::Records(storage::BackupRecords { space, records }) => {
                let Some(&(space, _)) = SPACES.iter().find(|(_, name)| *name == space) else {
                    return Err(BackupError::Damaged(format!(
                        "it has records of the unknown kind {space:?}"
                    )));
                };
                records.iter().try_for_each(|record| contents.add(space, &record.key, &record.value))?;
                take(space, records)?;
            }
            Frame::Trailer(trailer) => break (trailer, before),
            Frame::Header(_) | Frame::ThinHeader(_) => {
                return Err(BackupError::damaged("it has two headers"));
            }
        }
    };
    let bytes = frames.finish()?;
    let (signed, signer) = signed(&trailer, &sealed, keys)?;
    let has_auth = contents.has_principals;
    let relied_on = if contents.relies_on_archive { header.removed.size() } else { 0 };
    let archived_through = contents.globals.archived.through.max(relied_on);
    let epoch = contents.globals.epochs.last().map_or(0, |epoch| epoch.id);
    let (checkpoint, applied) = contents.finish(signed.origin.clone())?;
    if checkpoint != signed {
        return Err(BackupError::damaged("its state or its events are not those of its signed checkpoint"));
    }
    Ok(Verified {
        checkpoint,
        note: trailer.checkpoint,
        signer,
        is_trusted: !keys.is_empty(),
        header,
        bytes,
        lineage: if applied.lineage.is_some_and(|lineage| lineage.has_folder) { epoch } else { 0 },
        archived_through,
        applied,
        has_auth,
    })
}

/// The checkpoint of a trailer and its signer, who must also have sealed the bytes up to `sealed`.
fn signed(
    trailer: &storage::BackupTrailer,
    sealed: &Hash,
    keys: &[NoteVerifier],
) -> Result<(Checkpoint, NoteVerifier), BackupError> {
    let own = [trailer.verifier_key.parse().map_err(BackupError::damaged)?];
    let note: SignedNote = trailer.checkpoint.parse().map_err(BackupError::damaged)?;
    let signer = note.verify(if keys.is_empty() { &own } else { keys }).map_err(BackupError::damaged)?;
    let seal: SignedNote = trailer.seal.parse().map_err(BackupError::damaged)?;
    seal.verify(std::slice::from_ref(signer)).map_err(BackupError::damaged)?;
    if seal.text() != frame::seal(sealed) {
        return Err(BackupError::damaged("its bytes are not those that were signed: it was altered"));
    }
    Ok((note.text().parse().map_err(BackupError::damaged)?, signer.clone()))
}
