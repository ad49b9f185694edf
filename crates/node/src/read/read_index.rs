//! Linearizable reads: the log index that a read must have applied, asked of the leader once for
//! all who wait.

use std::iter::{from_fn, once};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::RaftError;
use quorate_base::planted::{Bug, planted};
use quorate_proto::peer::v1 as peer;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, timeout, timeout_at};

use crate::context::Context;
use crate::deadline::timed;
use crate::error::answer;
use crate::retry::under_one_leader;
use crate::time::{LeaderClock, Times};
use crate::{Error, ErrorKind};

const UNCONFIRMED: &str =
    "no majority of nodes confirmed the leader in time; try again, or see: quorate cluster status";

/// How many reads may wait.
const QUEUE: usize = 65_536;

/// The next round overlaps one that takes longer. Faster rounds are serial, which batches more reads.
const SLOW_ROUND: Duration = Duration::from_millis(4);

/// The most rounds in flight.
const MAX_ROUNDS: usize = 8;

/// How long one question to the leader may take; then it is asked anew, of whoever leads then.
const ATTEMPT: Duration = Duration::from_secs(3);

/// From where on a read shows everything that was acknowledged before it began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    /// The log index that must have been applied.
    pub(crate) index: u64,
    /// What the leader believed the time to be.
    pub(crate) time: Times,
    /// When the leader was asked: of what was acknowledged before, nothing is missing.
    pub(crate) asked: Instant,
}

/// A read that waits for its index.
pub(crate) struct Waiting {
    /// It comes from another node that took this one for the leader.
    relayed: bool,
    reply: oneshot::Sender<Result<ReadPoint, Error>>,
}

/// Gets the read index for all waiting reads at once.
pub(crate) struct ReadIndex {
    context: Arc<Context>,
    clock: Arc<LeaderClock>,
    waiting: mpsc::Sender<Waiting>,
}

impl ReadIndex {
    /// Also returns the receiving end of the queue, for [`run`].
    pub(crate) fn new(
        context: Arc<Context>,
        clock: Arc<LeaderClock>,
    ) -> (Arc<Self>, mpsc::Receiver<Waiting>) {
        let (waiting, receiver) = mpsc::channel(QUEUE);
        (Arc::new(Self { context, clock, waiting }), receiver)
    }

    /// What a read must have applied that begins now.
    pub(crate) async fn get(&self, deadline: Instant, relayed: bool) -> Result<ReadPoint, Error> {
        let (reply, index) = oneshot::channel();
        self.waiting.try_send(Waiting { relayed, reply }).map_err(|_| {
            let problem = format!("{QUEUE} reads are waiting; this node is overloaded: try again later");
            Error::new(ErrorKind::Overloaded, problem)
        })?;
        match timeout_at(deadline, index).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => Err(Error::unavailable("this node is stopping")),
            Err(_) => Err(Error::unavailable(UNCONFIRMED)),
        }
    }

    pub(crate) fn queued(&self) -> usize {
        QUEUE - self.waiting.capacity()
    }

    async fn round(self: Arc<Self>, batch: Vec<Waiting>) {
        let (relayed, own): (Vec<_>, Vec<_>) = batch.into_iter().partition(|waiting| waiting.relayed);
        if self.context.leading_term().is_some() {
            let index = self.read_index_as_leader().await;
            return own.into_iter().chain(relayed).for_each(|waiting| waiting.answer(index.clone()));
        }
        relayed.into_iter().for_each(|waiting| waiting.answer(Err(self.context.no_leader())));
        if !own.is_empty() {
            let index =
                under_one_leader(&self.context.raft, self.ask_read_index(Instant::now() + ATTEMPT)).await;
            own.into_iter().for_each(|waiting| waiting.answer(index.clone()));
        }
    }

    /// Confirms by a majority that this node still leads.
    async fn read_index_as_leader(&self) -> Result<ReadPoint, Error> {
        let asked = Instant::now();
        if planted(Bug::ReadIndexWithoutMajority) {
            let index = self.context.progress.borrow().index.unwrap_or_default();
            return Ok(ReadPoint { index, time: self.clock.times().await.unwrap_or_default(), asked });
        }
        let confirmed = self.context.raft.get_read_linearizer(ReadPolicy::ReadIndex);
        match timeout(ATTEMPT, confirmed).await {
            Ok(Ok(linearizer)) => {
                let index = linearizer.read_log_id().index();
                // Whoever leads no longer is not asked again for that: log time will do.
                let time = self.clock.times().await.unwrap_or_default();
                Ok(ReadPoint { index, time, asked })
            }
            Ok(Err(RaftError::Fatal(fatal))) => {
                Err(Error::unavailable(format!("this node is stopping: {fatal}")))
            }
            Ok(Err(error)) => {
                Err(Error::not_leading(error.forward_to_leader().and_then(|forward| forward.leader_id)))
            }
            Err(_) => Err(Error::unavailable(UNCONFIRMED)),
        }
    }

    /// Asks the leader for the read index.
    async fn ask_read_index(&self, deadline: Instant) -> Result<ReadPoint, Error> {
        let mut client = self.context.leader_client()?;
        let asked = Instant::now();
        let request = timed(peer::ReadIndexRequest {}, deadline);
        let reply = client.read_index(request).await.map_err(|status| answer(&status))?;
        let peer::ReadIndexReply { index, time_ms, ahead_ms } = reply.into_inner();
        Ok(ReadPoint { index, time: Times { log: time_ms, day: time_ms.saturating_sub(ahead_ms) }, asked })
    }
}

/// Runs rounds until the node is gone.
pub(crate) async fn run(reads: Weak<ReadIndex>, waiting: mpsc::Receiver<Waiting>) {
    pipeline(waiting, |batch| Some(reads.upgrade()?.round(batch))).await;
}

/// Starts one round for all waiting reads. A read cannot join a round that began before it, so slow rounds overlap.
async fn pipeline<T, F>(mut waiting: mpsc::Receiver<T>, round: impl Fn(Vec<T>) -> Option<F>)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut rounds = JoinSet::new();
    while let Some(first) = waiting.recv().await {
        // The first read may have woken this task ahead of others that are about to ask too.
        yield_now().await;
        let batch = once(first).chain(from_fn(|| waiting.try_recv().ok())).take(QUEUE / MAX_ROUNDS);
        let Some(round) = round(batch.collect()) else { return };
        while rounds.try_join_next().is_some() {}
        rounds.spawn(round);
        // Doubling spreads the rounds in flight over a long round trip.
        let spacing = SLOW_ROUND * (1 << (rounds.len() - 1));
        drop(timeout(spacing, async { while rounds.join_next().await.is_some() {} }).await);
        if rounds.len() == MAX_ROUNDS {
            rounds.join_next().await;
        }
    }
}

impl Waiting {
    fn answer(self, index: Result<ReadPoint, Error>) {
        // A caller whose deadline has passed no longer listens.
        drop(self.reply.send(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_rounds_overlap_up_to_a_bound_and_later_reads_share_one() {
        let (reads, waiting) = mpsc::channel(QUEUE);
        let (start, mut started) = mpsc::unbounded_channel();
        tokio::spawn(pipeline(waiting, move |batch| {
            let (finish, finished) = oneshot::channel::<()>();
            start.send((batch, finish)).ok().map(|()| async { drop(finished.await) })
        }));
        let mut in_flight = Vec::new();
        for read in 0..MAX_ROUNDS + 2 {
            reads.try_send(read).unwrap();
            in_flight.extend(timeout(ATTEMPT, started.recv()).await);
        }
        assert_eq!(in_flight.len(), MAX_ROUNDS);
        in_flight.pop();
        assert_eq!(started.recv().await.unwrap().0, [MAX_ROUNDS, MAX_ROUNDS + 1]);
    }
}
