//! Reads one history of an archive as an export. Its readers block, and need no node.

use std::io::{BufRead, BufReader, Cursor, Read};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{io, thread};

use object_store::ObjectStoreExt as _;
use object_store::path::Path;
use quorate_audit::state::StateWriter;
use quorate_codec::counted::Counted;
use quorate_codec::{block, keys};
use quorate_config::BackupSettings;
use quorate_ledger::Revision;
use quorate_proto::v1;
use quorate_proto::v1::export_record::Record;

use super::segment::{Segment, Writer};
use super::{Archive, ArchiveError, Listing, SnapshotName};
use crate::backup::destination::Destination;
use crate::backup::roll_forward::Target;
use crate::backup::verify;
use crate::replica::records::WITH_REQUESTS;

/// A snapshot is fetched in ranges, since one request would time out behind a slow reader.
const RANGE_BYTES: u64 = 8 << 20;

/// Some readers want only the header.
const FIRST_RANGE_BYTES: u64 = 16 << 10;

type Piece = Result<Vec<u8>, ArchiveError>;

#[derive(Clone)]
pub struct History {
    pub settings: BackupSettings,
    pub listing: Arc<Listing>,
}

/// The contents of an export.
#[derive(Clone, Copy)]
pub struct Selection {
    /// The first event, unless the archive begins later.
    pub from: Revision,
    /// The export ends with the first segment that passes it.
    pub target: Target,
    /// Its state stands before the event that follows it.
    pub snapshot: Option<SnapshotName>,
    /// Whether the events must declare the expiry of all that precede them.
    pub checks_expiry: bool,
}

impl Selection {
    pub fn events(from: Revision, target: Target) -> Self {
        Self { from, target, snapshot: None, checks_expiry: false }
    }
}

impl History {
    /// Begins after the gaps whose expiry its events declare.
    pub async fn after_expired_gaps(&self) -> Result<Self, ArchiveError> {
        let (archive, mut expired) = (Archive::open(&self.settings)?, 0);
        let unbroken = self.listing.reach(self.listing.first().unwrap_or(1).saturating_sub(1));
        for &name in self.listing.from(unbroken + 1) {
            for event in Segment::decode(name, &archive.get(name).await?)?.events_from(name.first) {
                expired = expired.max(expiry_in(&block::event(event)?).unwrap_or(0));
            }
        }
        Ok(Self {
            listing: Arc::new(Listing::clone(&self.listing).after_expired_gaps(expired)),
            ..self.clone()
        })
    }

    /// A missing or altered segment is an error of the reader.
    pub fn export(&self, selection: Selection) -> io::Result<impl BufRead + use<>> {
        let history = self.clone();
        Ok(BufReader::new(pipe(&self.settings, async move |archive, sender| {
            history.join(archive, selection, sender).await
        })?))
    }

    /// A snapshot, as the file of a backup.
    pub fn snapshot(&self, name: SnapshotName) -> io::Result<impl BufRead + use<>> {
        read_file(&self.settings, Archive::open(&self.settings).map_err(io::Error::other)?.0.path(name))
    }

    pub fn verify_snapshot(&self, name: SnapshotName) -> Result<verify::Verified, ArchiveError> {
        Ok(verify::read(self.snapshot(name)?, &[], |_, _| Ok(()))
            .map_err(|error| format!("the snapshot {name}: {error}"))?)
    }

    /// The newest snapshot must serve a restore, and shows how far the segments have reached.
    pub fn verify_end(&self) -> Result<(), ArchiveError> {
        let Some(&name) = self.listing.snapshots.last() else { return Ok(()) };
        let (recorded, last) = (self.verify_snapshot(name)?.archived_through, self.listing.last());
        if last < recorded {
            return Err(format!(
                "the events {} to {recorded} are missing, which the snapshot {name} records as archived",
                last + 1
            )
            .into());
        }
        Ok(())
    }

    /// The signed state in a snapshot.
    pub fn state(&self, name: SnapshotName) -> Result<Vec<v1::StatePart>, ArchiveError> {
        let (mut counted, mut writer) = (Counted::default(), StateWriter::default());
        let verified = verify::read(self.snapshot(name)?, &[], |space, records| {
            for record in records.iter().filter(|_| WITH_REQUESTS.contains(&space)) {
                if record.key.as_slice() < keys::COUNTED.1 {
                    counted.add(&record.value)?;
                } else {
                    writer.push(counted.complete(&record.value)?.into_owned());
                }
            }
            Ok(())
        });
        let verified = verified.map_err(|error| format!("the snapshot {name}: {error}"))?;
        Ok(writer.finish(verified.checkpoint.size, verified.note, verified.signer.to_string()))
    }

    async fn join(
        &self,
        archive: &Archive,
        selection: Selection,
        sender: &SyncSender<Piece>,
    ) -> Result<(), ArchiveError> {
        let Selection { from, target, snapshot, checks_expiry } = selection;
        let first = from.max(self.listing.first().unwrap_or(1));
        let (mut next, mut before, mut expired) = (first, None::<Segment>, None);
        loop {
            let name = self.listing.find(next)?;
            let segment = Segment::decode(name, &archive.get(name).await?)?;
            let edge = segment.edge_before(next);
            let mut piece = match before {
                None => Writer::begin(&segment.origin, edge.nodes(), next),
                Some(before) if before.root == edge.root() => Writer::default(),
                Some(before) => {
                    return Err(format!(
                        "the segment {name} does not continue the history of {}",
                        before.name
                    )
                    .into());
                }
            };
            for (event, revision) in segment.events_from(next).zip(next..) {
                if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.revision + 1 == revision) {
                    piece = self.state(snapshot)?.into_iter().map(Record::State).fold(piece, Writer::with);
                }
                if checks_expiry && first > 1 {
                    expired = expired.max(expiry_in(&block::event(event)?));
                }
                piece.push(event);
            }
            next = name.last + 1;
            if next > self.listing.last() || !target.includes(next, segment.time()?) {
                if let Some(expired) = expired.filter(|expired| *expired < first - 1) {
                    return Err(format!(
                        "the events {} to {} are missing, and their expiry was not declared; --part verifies the rest",
                        expired + 1,
                        first - 1
                    ).into());
                }
                return Ok(sender.send(Ok(piece.end(segment.trailer).0))?);
            }
            sender.send(Ok(piece.0))?;
            before = Some(segment);
        }
    }
}

/// The object that the destination itself names.
pub fn read_object(settings: &BackupSettings) -> io::Result<impl BufRead + use<>> {
    read_file(settings, Path::parse(settings.bucket().unwrap_or_default().1).map_err(io::Error::other)?)
}

pub(crate) fn read_file(settings: &BackupSettings, path: Path) -> io::Result<impl BufRead + use<>> {
    let (mut offset, mut length) = (0, FIRST_RANGE_BYTES);
    let pieces = pipe(settings, async move |Archive(Destination { store, .. }), sender| {
        let size = store.head(&path).await?.size;
        while offset < size {
            sender.send(Ok(store.get_range(&path, offset..size.min(offset + length)).await?.into()))?;
            (offset, length) = (offset + length, RANGE_BYTES.min(8 * length));
        }
        Ok(())
    });
    pieces.map(BufReader::new)
}

#[expect(clippy::disallowed_methods, reason = "no simulation has an archive")]
fn pipe(
    settings: &BackupSettings,
    produce: impl AsyncFnOnce(&Archive, &SyncSender<Piece>) -> Result<(), ArchiveError> + Send + 'static,
) -> io::Result<Pieces> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ((sender, pieces), settings) = (sync_channel(0), settings.clone());
    thread::spawn(move || {
        if let Err(error) = runtime.block_on(async { produce(&Archive::open(&settings)?, &sender).await }) {
            // The reader may have stopped first.
            drop(sender.send(Err(error)));
        }
    });
    Ok(Pieces { pieces, current: Cursor::default() })
}

/// The last event that may have expired, by a record of the archive. Older ledgers have no such records.
fn expiry_in(event: &v1::Event) -> Option<Revision> {
    let Some(v1::event::Body::OperationRecorded(operation)) = &event.body else { return None };
    match operation.kind() {
        v1::OperationKind::Archive => Some(0),
        v1::OperationKind::ExpireArchive => Some(operation.backup_revision),
        _ => None,
    }
}

struct Pieces {
    pieces: Receiver<Piece>,
    current: Cursor<Vec<u8>>,
}

impl Read for Pieces {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.current.fill_buf()?.is_empty()
            && let Ok(piece) = self.pieces.recv()
        {
            self.current = Cursor::new(piece.map_err(io::Error::other)?);
        }
        self.current.read(buffer)
    }
}
