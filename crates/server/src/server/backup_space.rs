//! Makes room in a full folder of backups. Otherwise no backup would ever be made again, since pruning follows a success.

use std::error::Error;
use std::io;

use quorate_engine::backup::destination::{Destination, DestinationError};
use quorate_engine::backup::ownership::File;

/// This many of the newest backups that verify always stay.
const ALWAYS_KEPT: usize = 2;

pub(super) fn is_out_of_space(error: &(dyn Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |&error| error.source());
    causes.any(|cause| {
        let kind = cause.downcast_ref().map(io::Error::kind);
        matches!(kind, Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    })
}

/// Deletes the oldest of `backups`, which are given newest first, until `missing_bytes` are free. Deletes nothing, and
/// returns false, if that is impossible.
pub(super) async fn make_room(
    destination: &Destination,
    backups: &[File],
    missing_bytes: u64,
) -> Result<bool, DestinationError> {
    let (mut expendable, mut verified) = (backups, 0);
    loop {
        // Before each verification, which reads a whole backup.
        let at_best = expendable.iter().skip(ALWAYS_KEPT - verified).map(|backup| backup.size).sum::<u64>();
        if at_best < missing_bytes {
            return Ok(false);
        }
        if verified == ALWAYS_KEPT {
            break;
        }
        let Some((newest, older)) = expendable.split_first() else { return Ok(false) };
        verified += usize::from(destination.verifies(newest).await?);
        expendable = older;
    }
    let mut freed = 0;
    for backup in expendable.iter().rev() {
        destination.delete(backup).await?;
        tracing::warn!(name = %backup.location, "the destination is full: its oldest backup is deleted");
        freed += backup.size;
        if freed >= missing_bytes {
            break;
        }
    }
    Ok(true)
}
