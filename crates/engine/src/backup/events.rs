//! Reads the events in a backup as an export, so that a restore can stop before the backup's revision.

use std::io::{self, BufRead, BufReader, Read, Write as _};
use std::thread;

use quorate_codec::block;
use quorate_proto::v1;
use quorate_store::Space;

use super::{BackupError, verify};
use crate::archive::segment::Writer;

/// The backup must have all events, from the first one on, and have verified with this `origin`. If reading it fails
/// now, the export ends without its trailer, which its reader refuses.
#[expect(clippy::disallowed_methods, reason = "no simulation restores a backup")]
pub fn export(
    open: impl FnOnce() -> io::Result<Box<dyn Read>> + Send + 'static,
    origin: String,
) -> io::Result<impl BufRead + 'static> {
    let (reader, mut pipe) = io::pipe()?;
    thread::spawn(move || {
        let mut send = |piece: Writer| pipe.write_all(&piece.0).map_err(BackupError::failed);
        send(Writer::begin(&origin, &[], 1))?;
        let backup = verify::read(open().map_err(BackupError::failed)?, &[], |space, records| {
            for record in records.iter().filter(|_| space == Space::Events) {
                let (events, mut piece) = (block::in_full(&record.value)?, Writer::default());
                block::events(&events)?.into_iter().for_each(|event| piece.push(event));
                send(piece)?;
            }
            Ok(())
        })?;
        send(Writer::default().end(v1::ExportTrailer {
            to_revision: backup.checkpoint.size,
            checkpoint: backup.note,
            consistency: Vec::new(),
            verifier_keys: vec![backup.signer.to_string()],
        }))
    });
    Ok(BufReader::new(reader))
}
