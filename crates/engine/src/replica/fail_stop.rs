//! Ends a node that cannot apply an entry, with a message that names the entry and the remedy.

use std::sync::atomic::Ordering;

use quorate_base::panics;

use super::Replica;
use super::entry::EntryId;
use super::summary::EntrySummary;

impl Replica {
    /// Runs a step of applying an entry. A panic is raised again, and not returned, while the caller still holds its
    /// locks: the panic hook prints and aborts before another thread can see the half-applied state or a poisoned lock.
    pub(super) fn or_stop<T>(&self, id: EntryId, payload: &[u8], step: impl FnOnce() -> T) -> T {
        panics::catch(step).unwrap_or_else(|cause| {
            self.is_broken.store(true, Ordering::SeqCst);
            panic!(
                "error: cannot apply log {entry}\n\
                 cause: {cause}\n\
                 this is a bug, and stops every node that applies the entry; nothing of the entry was stored\n\
                 remedy: install a release with the fix and start the nodes, which loses nothing; or stop all nodes, \
                 and give up this entry and all later ones on one of them:\n  \
                 quorate recover --before-entry {index} --config NODE.toml\n\
                 see \"A log entry stops the nodes\" in docs/operations/operations.md",
                entry = EntrySummary::new(id, Some(payload)),
                index = id.index,
            )
        })
    }
}
