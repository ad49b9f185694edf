//! Log compaction: purges the entries that a snapshot covers once no follower needs them to catch up.
//!
//! A follower that installs a snapshot needs the log from that point on. openraft keeps a fixed number of entries
//! before its newest snapshot, regardless of their size and of lagging followers. If the cluster appends more than that
//! during a transfer, the follower needs another snapshot and never catches up. So openraft is configured to keep all
//! entries, and this module purges them. It limits both entries and bytes, and allows 10 times the usual limits while a
//! responsive follower still needs the entries.
//!
//! openraft does not purge entries that it is replicating, and replication to a follower slower than the write rate
//! never finishes. So this module also ends a stream whose next entry has been outside the extended limits for 2 s.
//! The follower is then sent a snapshot.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt as _};
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::AppendResult;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::types::{LogId, NodeId, TypeConfig};
use super::{Faults, Log, Raft, Settings};

/// So many times as much as usual is kept for those who are on the way: one that is never done must not fill the disk
/// of its leader.
const AT_MOST: u64 = 10;

/// Nobody waits for a follower that has been silent for so many times the longest election timeout.
const SILENCE: u32 = 3;

/// Between two looks.
const PAUSE: Duration = Duration::from_millis(200);

/// So long what a follower needs next may be missing before it is sent a snapshot: to one that is far away much is
/// still under way.
const PATIENCE: Duration = Duration::from_secs(2);

type Metrics = openraft::RaftMetrics<TypeConfig>;

type Answer = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Whom this node sends snapshots, and who has just taken one. While a follower installs it, it answers no heartbeat.
/// Clones share what they know.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots(Arc<Mutex<BTreeMap<NodeId, Sent>>>);

#[derive(Debug, Default)]
struct Sent {
    /// How many: the next may begin before the last one is given up.
    under_way: usize,
    taken: Option<Instant>,
}

impl Snapshots {
    /// One is under way, until this is dropped.
    pub(super) fn sending(&self, to: NodeId) -> Sending {
        self.lock().entry(to).or_default().under_way += 1;
        Sending { snapshots: self.clone(), to }
    }

    /// Whether one is under way to a node.
    fn are_sent(&self, to: NodeId) -> bool {
        self.lock().get(&to).is_some_and(|sent| sent.under_way > 0)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Sent>> {
        self.0.lock().expect("nothing panics while it holds this")
    }
}

/// A snapshot that is under way.
pub(super) struct Sending {
    snapshots: Snapshots,
    to: NodeId,
}

impl Sending {
    /// The other has it.
    pub(super) fn taken(self) {
        self.snapshots.lock().entry(self.to).or_default().taken = Some(Instant::now());
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.snapshots.lock().entry(self.to).or_default().under_way -= 1;
    }
}

/// The first entry that is kept for those who need it, as [`run`] tells.
pub(super) type KeptFrom = watch::Receiver<u64>;

/// The log that a follower is sent.
pub(super) struct SentLog {
    to: NodeId,
    /// What it has, as far as is known.
    has: Option<LogId>,
    /// Since when what it needs next is not kept.
    late: Option<Instant>,
    snapshots: Snapshots,
}

impl SentLog {
    /// Behind an entry.
    pub(super) fn new(to: NodeId, behind: Option<LogId>, snapshots: Snapshots) -> Self {
        Self { to, has: behind, late: None, snapshots }
    }

    /// The answers of the follower, as long as its next entry is kept. An error ends the stream: openraft drains the
    /// stream of a stopped replication, and would spin on a repeated error.
    pub(super) fn while_kept(
        self,
        answers: impl Stream<Item = Answer> + Send + Unpin,
        kept_from: KeptFrom,
    ) -> impl Stream<Item = Answer> + Send {
        unfold(Some((self, answers, kept_from)), async |state| {
            let (mut sent, mut answers, mut kept_from) = state?;
            let answer = tokio::select! {
                biased;
                answer = answers.next() => answer,
                () = sent.is_removed(&mut kept_from) => {
                    let problem = "it takes in less than the others write: it is sent a snapshot";
                    Some(Err(Unreachable::from_string(problem).into()))
                }
            }?;
            if let Ok(Ok(accepted)) = &answer {
                sent.has = sent.has.max(*accepted);
                sent.late = sent.late.filter(|_| sent.next() < *kept_from.borrow());
            }
            let state = answer.is_ok().then_some((sent, answers, kept_from));
            Some((answer, state))
        })
    }

    fn next(&self) -> u64 {
        self.has.map_or(0, |has| has.index + 1)
    }

    /// Ends when it cannot go on.
    async fn is_removed(&mut self, kept_from: &mut KeptFrom) {
        let next = self.next();
        // Who is sent a snapshot is told at the same time what is committed, and answers when he has taken it.
        let is_removed = |kept_from: &u64| next < *kept_from && !self.snapshots.are_sent(self.to);
        if kept_from.wait_for(is_removed).await.is_err() {
            // The engine ends, and nothing is removed any more.
            return pending().await;
        }
        sleep_until(*self.late.get_or_insert_with(Instant::now) + PATIENCE).await;
    }
}

/// How much of the log there may be.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// A snapshot is taken when there are so many bytes behind the last one.
    snapshot_after: u64,
    /// So much is kept behind a snapshot: not more entries, and not more bytes.
    entries: u64,
    bytes: u64,
}

impl From<&Settings> for Limits {
    fn from(settings: &Settings) -> Self {
        let snapshot_after = settings.snapshot_after_bytes;
        Self { snapshot_after, entries: settings.keep_entries, bytes: snapshot_after / 2 }
    }
}

impl Limits {
    /// The last entry that is not kept behind a snapshot, if so many times as much is kept as usual. The log begins
    /// behind an entry, and has so many bytes from there up to the snapshot.
    fn unkept(&self, begin: u64, snapshot: u64, bytes: u64, times: u64) -> Option<u64> {
        let room = self.bytes.saturating_mul(times);
        let fitting = if bytes > room {
            // As if all were equally large. Where they are not, something is left for the next time.
            let fitting = u128::from(snapshot - begin) * u128::from(room) / u128::from(bytes);
            u64::try_from(fitting).expect("it is a part of them")
        } else {
            u64::MAX
        };
        snapshot.checked_sub(fitting.min(self.entries.saturating_mul(times)))
    }
}

/// Removes what is not needed, and takes a snapshot when there is much that could be removed then, until the engine
/// ends. Says from where on the log is kept.
pub(super) async fn run(
    raft: Raft,
    log: Log,
    limits: Limits,
    snapshots: Snapshots,
    kept_from: watch::Sender<u64>,
    faults: Faults,
) {
    let silence = super::election::timeout(&raft) * SILENCE;
    let mut metrics = raft.metrics();
    while metrics.changed().await.is_ok() {
        let now = metrics.borrow_watched().clone();
        let index = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index);
        let (begin, snapshot) = (index(now.purged), index(now.snapshot));
        let sizes = log
            .size(begin, snapshot)
            .and_then(|kept| Ok((kept, log.size(snapshot, index(now.last_applied))?)));
        let (kept, new) = match sizes {
            Ok(sizes) => sizes,
            Err(error) => return faults.report(error),
        };
        if new >= limits.snapshot_after && raft.trigger().snapshot().await.is_err() {
            return;
        }
        let at_most = limits.unkept(begin, snapshot, kept, AT_MOST);
        let through = match limits.unkept(begin, snapshot, kept, 1) {
            Some(usual) if is_awaited(&now, usual, &snapshots.lock(), silence) => at_most,
            usual => usual,
        };
        let removed = now.purged.map(|purged| purged.index);
        if let Some(index) = through.filter(|index| removed < Some(*index))
            && raft.trigger().purge_log(index).await.is_err()
        {
            return;
        }
        kept_from.send_replace(at_most.max(removed).map_or(0, |last| last + 1));
        sleep(PAUSE).await;
    }
}

/// Whether somebody is on the way who will need entries up to one.
fn is_awaited(metrics: &Metrics, through: u64, sent: &BTreeMap<NodeId, Sent>, silence: Duration) -> bool {
    let answers = |id| {
        let sent = sent.get(id);
        let taken = sent.and_then(|sent| sent.taken);
        let heard = metrics.heartbeat.as_ref().and_then(|heard| *heard.get(id)?);
        sent.is_some_and(|sent| sent.under_way > 0)
            || taken.is_some_and(|taken| taken.elapsed() < silence)
            || heard.is_some_and(|heard| heard.elapsed() < silence)
    };
    // A follower leads nobody, and has nobody to wait for.
    let mut followers = metrics.replication.iter().flatten();
    followers.any(|(id, has)| has.is_none_or(|has| has.index < through) && answers(id))
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::stream;
    use openraft::vote::RaftLeaderId as _;
    use tokio::time::{advance, timeout};

    use super::super::types::LogId;
    use super::*;

    type Heard = openraft::alias::InstantOf<TypeConfig>;

    const SILENCE: Duration = Duration::from_secs(1);

    fn log_id(index: u64) -> LogId {
        LogId::new(openraft::alias::LeaderIdOf::<TypeConfig>::new(1, 1).to_committed(), index)
    }

    /// Of node 1, which leads and has a snapshot up to entry 100, and node 2, which has the log up to an entry and has
    /// answered just now.
    fn metrics(has: u64) -> Metrics {
        let mut metrics = Metrics::new_initial(1);
        metrics.snapshot = Some(log_id(100));
        metrics.replication = Some([(1, Some(log_id(110))), (2, Some(log_id(has)))].into());
        metrics.heartbeat = Some([(1, None), (2, Some(Heard::now().into()))].into());
        metrics
    }

    fn is_awaited(metrics: &Metrics, snapshots: &Snapshots) -> bool {
        super::is_awaited(metrics, 90, &snapshots.lock(), SILENCE)
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_lags_is_waited_for_while_it_answers() {
        let none = Snapshots::default();
        assert!(!is_awaited(&metrics(90), &none));
        let metrics = metrics(89);
        assert!(is_awaited(&metrics, &none));
        advance(SILENCE).await;
        assert!(!is_awaited(&metrics, &none));
    }

    #[tokio::test(start_paused = true)]
    async fn who_installs_a_snapshot_answers_nothing_and_is_waited_for() {
        let snapshots = Snapshots::default();
        let metrics = metrics(1);
        advance(SILENCE).await;
        let sending = snapshots.sending(2);
        advance(SILENCE * 100).await;
        assert!(is_awaited(&metrics, &snapshots));
        sending.taken();
        assert!(is_awaited(&metrics, &snapshots), "it answers soon");
        advance(SILENCE).await;
        assert!(!is_awaited(&metrics, &snapshots));
        let given_up = snapshots.sending(2);
        let next = snapshots.sending(2);
        drop(given_up);
        assert!(is_awaited(&metrics, &snapshots), "another one is under way");
        drop(next);
        assert!(!is_awaited(&metrics, &snapshots), "none has arrived");
    }

    #[tokio::test(start_paused = true)]
    async fn who_takes_in_too_little_is_not_sent_the_log_for_ever() {
        let (tell, kept_from) = watch::channel(0);
        let snapshots = Snapshots::default();
        let sent = SentLog::new(2, Some(log_id(10)), snapshots.clone());
        let accepted = stream::iter([Ok(Ok(Some(log_id(20))))]).chain(stream::pending());
        let mut answers = pin!(sent.while_kept(accepted, kept_from));
        assert!(answers.next().await.is_some_and(|answer| answer.is_ok()));
        // What it needs next is there.
        tell.send_replace(21);
        assert!(timeout(PATIENCE * 2, answers.next()).await.is_err());
        let sending = snapshots.sending(2);
        tell.send_replace(22);
        assert!(timeout(PATIENCE * 2, answers.next()).await.is_err(), "it is on its way to a snapshot");
        drop(sending);
        tell.send_replace(22);
        assert!(answers.next().await.is_some_and(|answer| answer.is_err()));
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_late_may_come_to_the_log_for_a_while() {
        let (tell, kept_from) = watch::channel(100);
        let sent = SentLog::new(2, None, Snapshots::default());
        let accepted = stream::once(Box::pin(async {
            sleep(PATIENCE / 2).await;
            Ok(Ok(Some(log_id(100))))
        }));
        let mut answers = pin!(sent.while_kept(accepted.chain(stream::pending()), kept_from));
        assert!(answers.next().await.is_some_and(|answer| answer.is_ok()));
        tell.send_replace(102);
        let late = Instant::now();
        assert!(answers.next().await.is_some_and(|answer| answer.is_err()));
        assert_eq!(late.elapsed(), PATIENCE);
        assert!(answers.next().await.is_none(), "an error ends the stream");
    }

    #[test]
    fn the_log_has_neither_more_entries_nor_more_bytes_than_it_may() {
        let limits = Limits { snapshot_after: 100, entries: 10, bytes: 50 };
        let unkept = |bytes, times| limits.unkept(20, 60, bytes, times);
        assert_eq!([unkept(40, 1), unkept(40, 3), unkept(40, 7)], [Some(50), Some(30), None]);
        // 40 entries of 10 bytes each.
        assert_eq!([unkept(400, 1), unkept(400, 3), unkept(400, 7)], [Some(55), Some(45), Some(25)]);
        assert_eq!(limits.unkept(0, 1, u64::MAX, u64::MAX), None);
    }
}
