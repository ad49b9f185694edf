//! Reads an archive as one export, without a node.

use std::io::{BufRead, BufReader, Cursor, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{io, thread};

use quorate_codec::block;
use quorate_config::BackupSettings;
use quorate_ledger::Revision;

use super::segment::{Segment, Writer};
use super::{Archive, ArchiveError};
use crate::backup::roll_forward::Target;

type Piece = Result<Vec<u8>, ArchiveError>;

/// The export begins with the first segment that reaches `from`, and ends with the first that passes `target`. A missing or
/// altered segment is an error of the reader.
#[expect(clippy::disallowed_methods, reason = "only offline verbs call it: no simulation does")]
pub fn open(settings: BackupSettings, from: Revision, target: Target) -> io::Result<impl BufRead> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (sender, pieces) = sync_channel(0);
    thread::spawn(move || {
        if let Err(error) = runtime.block_on(join(&settings, from, target, &sender)) {
            // The reader may have stopped first.
            drop(sender.send(Err(error)));
        }
    });
    Ok(BufReader::new(Pieces { pieces, current: Cursor::default() }))
}

async fn join(
    settings: &BackupSettings,
    from: Revision,
    target: Target,
    sender: &SyncSender<Piece>,
) -> Result<(), ArchiveError> {
    let archive = Archive::open(settings)?;
    let listing = archive.list().await?;
    let names = listing.from(from);
    let last = names
        .last()
        .ok_or_else(|| format!("{} has no segment from event {} on", settings.destination, from.max(1)))?;
    let mut before: Option<Segment> = None;
    for name in names {
        let next = before.as_ref().map_or(name.first, |before| before.name.last + 1);
        listing.find(next)?;
        let segment = Segment::decode(*name, &archive.get(*name).await?)?;
        let edge = segment.edge_before(next);
        let mut piece = match before {
            None => Writer::begin(&segment.origin, edge.nodes(), next),
            Some(before) if before.root == edge.root() => Writer::default(),
            Some(before) => {
                return Err(
                    format!("the segment {name} does not continue the history of {}", before.name).into()
                );
            }
        };
        segment.events_from(next).for_each(|event| piece.push(event));
        let time = block::event(segment.events_from(name.last).next().unwrap_or_default())?.log_time_ms;
        if name == last || !target.includes(name.last + 1, time) {
            return Ok(sender.send(Ok(piece.end(segment.trailer).0))?);
        }
        sender.send(Ok(piece.0))?;
        before = Some(segment);
    }
    Ok(())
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
