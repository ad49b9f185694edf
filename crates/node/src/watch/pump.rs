//! Follows what is applied, and tells the watchers.

use std::pin::pin;
use std::sync::Weak;
use std::time::Duration;

use quorate_base::panics::Isolated;
use quorate_engine::replica::Progress;
use quorate_ledger::Revision;
use tokio::time::sleep;

use super::{NoEvents, Watches};

/// How long to let more come together before watchers are woken again.
const PAUSE: Duration = Duration::from_millis(2);

/// How many events are read at once.
const PAGE: usize = 1_000;

/// Follows until the node is gone.
pub(crate) async fn run(watches: Weak<Watches>) {
    let Some(mut progress) = watches.upgrade().map(|watches| watches.context.progress.clone()) else {
        return;
    };
    loop {
        let now = *progress.borrow_and_update();
        let Some(watches) = watches.upgrade() else {
            return;
        };
        if let Err(error) = watches.follow(now).await {
            // Reported where it was met.
            tracing::error!(%error, "watches end");
            return watches.stop();
        }
        let is_watched = watches.tail().is_watched();
        drop(watches);
        // A timer costs the node a wake-up.
        if is_watched {
            sleep(PAUSE).await;
        }
        if progress.changed().await.is_err() {
            return;
        }
    }
}

impl Watches {
    /// Puts what is new into the tail, if somebody waits for it, and then tells of it.
    async fn follow(&self, progress: Progress) -> Result<(), NoEvents> {
        let head = progress.revision;
        let mut wanted = self.tail().wanted(head);
        while let Some(from) = wanted.filter(|from| *from <= head) {
            wanted = self.read_into_tail(from, head).await?;
        }
        let told = &mut self.tail().head;
        (told.revision, told.time) = (told.revision.max(head), told.time.max(progress.time));
        Ok(())
    }

    /// Reads one page; returns where the next begins, if it is still wanted.
    async fn read_into_tail(&self, from: Revision, head: Revision) -> Result<Option<Revision>, NoEvents> {
        let read = Isolated::new("the tail of watches", pin!(self.events_from(from, PAGE))).await;
        let mut tail = self.tail();
        match read {
            Ok(Ok(events)) => tail.extend(events),
            // A snapshot came that begins later: who waits for what is not there is told so there.
            // After a panic, too, each watcher reads the disk, and fails by itself.
            Ok(Err(NoEvents::Compacted { .. })) | Err(_) => tail.skip(head),
            Ok(Err(error)) => return Err(error),
        }
        Ok(tail.wanted(head))
    }
}
