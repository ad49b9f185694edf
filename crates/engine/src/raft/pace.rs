//! Commit piggybacking: under steady load, a follower learns the new commit index together with the next entry.
//!
//! openraft sends a separate request as soon as the commit index advances, which doubles the messages per entry. So if
//! the last two requests with entries were less than 3 ms apart, the next request waits up to 3 ms for a new entry.
//!
//! Linearizable reads are not delayed: the heartbeats that confirm the read index also carry the commit index. On a
//! follower, watches and reads that wait for a revision may be delayed by those 3 ms.

use std::time::Duration;

use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::types::TypeConfig;

/// How soon after the last entry the next is expected, if that one came as soon after the one before.
const SOON: Duration = Duration::from_millis(3);

/// What was sent last.
#[derive(Debug, Clone, Copy)]
struct Sent {
    index: u64,
    at: Instant,
    /// Until when the next one is expected.
    next: Option<Instant>,
}

/// The requests of the engine, which makes each when it is asked for it. The log tells where it ends.
pub(super) fn with_next_entry<S>(
    requests: S,
    log_end: watch::Receiver<Option<u64>>,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + use<S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
{
    unfold((requests, log_end, None), async |(mut requests, mut log_end, sent)| {
        if let Some(Sent { index, next: Some(next), .. }) = sent {
            // That none came is not a reason to say nothing.
            drop(timeout_at(next, log_end.wait_for(|end| *end > Some(index))).await);
        }
        let request = requests.next().await?;
        let sent = Sent::after(sent, &request);
        Some((request, (requests, log_end, sent)))
    })
}

impl Sent {
    fn after(before: Option<Self>, request: &AppendEntriesRequest<TypeConfig>) -> Option<Self> {
        let Some(last) = request.entries.last() else {
            return before.map(|before| Self { next: None, ..before });
        };
        let at = Instant::now();
        let next = before.filter(|before| at < before.at + SOON).map(|_| at + SOON);
        Some(Self { index: last.log_id.index, at, next })
    }
}
