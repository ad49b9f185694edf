//! The read path: waits until the local replica is as new as a read asks, and serves it from there.
//!
//! | file | subject |
//! |---|---|
//! | `consistency` | linearizable, at-least, stale and point-in-time reads |
//! | `read_index` | one read index for all waiting reads |
//! | `point_in_time` | rebuilds and caches earlier states |
//! | `projections` | runs the projections, and lets reads wait for them |
//! | `rebuild` | rebuilds a projection, from the archive if events were removed |
//! | `snapshot` | the cancellable snapshot that a read of a projection sees |
//! | `events` | stored events: export and lookup |
//! | `event_tree` | the Merkle tree over the events, here and on other nodes |

pub(super) mod consistency;
pub(super) mod event_tree;
pub(super) mod events;
pub(super) mod point_in_time;
pub(super) mod projections;
pub(super) mod read_index;
mod rebuild;
mod snapshot;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::fatal;
use quorate_base::planted::{Bug, planted};
use quorate_codec::batch;
use quorate_describe::utc;
use quorate_engine::replica::Progress;
use quorate_ledger as ledger;
use quorate_ledger::{LogTime, Request, Revision, State};
use quorate_proto::peer::v1 as peer;
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use self::consistency::{Freshness, Read, View};
use self::point_in_time::PastStates;
use self::read_index::{ReadIndex, ReadPoint};
use super::context::Context;
use super::deadline::timed;
use super::error::answer;
use super::time::{LeaderClock, Times};
use super::write::WritePath;
use super::{Error, ErrorKind, retry, write};

/// How long the leader may take to have log time go on.
const PASS_ATTEMPT: Duration = Duration::from_secs(3);

/// Answers reads from the local replica, once it is as new as the caller asks.
pub(super) struct ReadPath {
    context: Arc<Context>,
    clock: Arc<LeaderClock>,
    writes: Arc<WritePath>,
    index: Arc<ReadIndex>,
    past: Arc<PastStates>,
    freshness: Freshness,
    /// One preview at a time.
    previews: Semaphore,
    /// One at a time has log time pass a time: the next may find it done.
    passing: Mutex<()>,
}

impl ReadPath {
    pub(super) fn new(
        context: Arc<Context>,
        clock: Arc<LeaderClock>,
        writes: Arc<WritePath>,
        index: Arc<ReadIndex>,
        past: Arc<PastStates>,
    ) -> Self {
        Self {
            context,
            clock,
            writes,
            index,
            past,
            freshness: Freshness::default(),
            previews: Semaphore::new(1),
            passing: Mutex::new(()),
        }
    }

    /// Waits until this node's state shows everything that was acknowledged anywhere before the
    /// call. Returns what the leader believed the time to be.
    pub(super) async fn linearize(&self, deadline: Instant) -> Result<LogTime, Error> {
        Ok(self.linearize_at(deadline).await?.log)
    }

    /// The same, with the time of day.
    pub(super) async fn linearize_at(&self, deadline: Instant) -> Result<Times, Error> {
        if planted(Bug::ReadWithoutReadIndex) {
            let log = self.context.replica.log_time();
            return Ok(Times { log, day: log });
        }
        let ReadPoint { index, time, asked } =
            retry::until(&self.context, deadline, || self.index.get(deadline, false)).await?;
        let is_applied =
            |progress: &Progress| progress.index >= Some(index) || planted(Bug::ReadBeforeApplied);
        self.context.wait_for(is_applied, deadline, |progress| {
            let here = progress.index.map_or_else(|| "nothing".to_owned(), |index| index.to_string());
            format!(
                "this node has applied {here} and not log index {index} in time; ask another node or try again"
            )
        })
        .await?;
        self.freshness.note(if planted(Bug::FreshnessFromAnswer) { Instant::now() } else { asked });
        Ok(time)
    }

    /// What a request would lead to now, after everything that was acknowledged anywhere before the
    /// call, at the time that the leader believes. `look` sees the state after it, what was
    /// decided and the revision there is; then everything is as it was before.
    pub(super) async fn preview_with<T>(
        &self,
        request: &Request,
        deadline: Instant,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> Result<T, Error> {
        // What it could not do is no answer to what it would do.
        write::check_size(&batch::encoded(request))?;
        let time = self.linearize(deadline).await?;
        self.preview_at(time, request, deadline, look).await
    }

    /// The same on the replica as it is, and not before a time.
    pub(super) async fn preview_at<T>(
        &self,
        time: LogTime,
        request: &Request,
        deadline: Instant,
        look: impl FnOnce(&State, &ledger::Applied, Revision) -> T,
    ) -> Result<T, Error> {
        let _turn = self.preview_turn(deadline).await?;
        Ok(self.context.replica.preview_with(time, request, look))
    }

    pub(super) async fn preview_turn(&self, deadline: Instant) -> Result<SemaphorePermit<'_>, Error> {
        // While one is looked at nothing is applied on this node: they take turns, so that entries
        // come in between.
        let turn = self.previews.acquire();
        let Ok(Ok(turn)) = timeout_at(deadline, turn).await else {
            return Err(Error::unavailable(
                "too many previews are waiting; try again later, or another node",
            ));
        };
        Ok(turn)
    }

    pub(super) fn needs_no_leader(&self, read: Read) -> bool {
        match read {
            Read::Linearizable => false,
            Read::AtLeast(_) => true,
            Read::Stale(max_lag) => self.freshness.reaches(Instant::now(), max_lag),
            Read::AtRevision(revision) => revision <= self.context.progress.borrow().revision,
            Read::AtTime(time) => self.has_passed(time),
        }
    }

    /// How many reads wait for the next read index.
    pub(super) fn queued(&self) -> usize {
        self.index.queued()
    }

    /// The read index, for another node that took this one for the leader.
    pub(super) async fn read_index_relayed(&self, deadline: Instant) -> Result<ReadPoint, Error> {
        self.index.get(deadline, true).await
    }

    /// A state that is as new as `read` says.
    pub(super) async fn view(&self, read: Read, deadline: Instant) -> Result<View<'_>, Error> {
        let Some(revision) = self.reach(read, deadline).await? else {
            return Ok(View::Live(self.context.state()));
        };
        {
            let state = self.context.state();
            if state.revision() == revision {
                return Ok(View::Live(state));
            }
        }
        Ok(View::Past(self.past.at(revision, deadline).await?))
    }

    /// Waits until this node can answer what is as new as `read` says. Returns the revision when it is
    /// to be answered as it was then; it has been applied.
    pub(super) async fn reach(&self, read: Read, deadline: Instant) -> Result<Option<Revision>, Error> {
        match read {
            Read::Linearizable => drop(self.linearize(deadline).await?),
            Read::AtLeast(revision) => self.reach_revision(revision, deadline).await?,
            Read::Stale(max_lag) => self.reach_freshness(max_lag, deadline).await?,
            Read::AtRevision(revision) => {
                self.reach_exactly(revision, deadline).await?;
                return Ok(Some(revision));
            }
            Read::AtTime(time) => {
                self.pass(time, deadline).await?;
                let revision = self.context.replica.revision_at(time);
                let Ok(revision) = timeout_at(deadline, revision).await else {
                    return Err(Error::unavailable("which revision was the last then was not found in time"));
                };
                return revision.map(Some).map_err(|error| self.past.explain(error));
            }
        }
        Ok(None)
    }

    /// Everything as it is now, or newer, and stays so: as of one revision, which is what it says, and
    /// no older than what was acknowledged anywhere before the call.
    pub(super) async fn frozen(&self, deadline: Instant) -> Result<Arc<State>, Error> {
        self.linearize(deadline).await?;
        let revision = self.context.state().revision();
        self.past.at(revision, deadline).await
    }

    /// The state after the last event before a time, which log time must have reached.
    pub(super) async fn state_before(&self, time: LogTime, deadline: Instant) -> Result<Arc<State>, Error> {
        let revision = self.context.replica.revision_at(time.saturating_sub(1)).await;
        self.past.at(revision.map_err(|error| self.past.explain(error))?, deadline).await
    }

    pub(super) async fn copy_of_state(&self) -> Result<State, Error> {
        let revision = self.context.state().revision();
        self.context.replica.past(revision, None).await.map_err(|error| self.past.explain(error))
    }

    /// Waits until this node has come so far, with a leader or without.
    async fn reach_revision(&self, revision: Revision, deadline: Instant) -> Result<(), Error> {
        let enough = |progress: &Progress| progress.revision >= revision || planted(Bug::AtLeastIgnored);
        self.context.wait_for(enough, deadline, |progress| {
            format!(
                "this node has come to revision {} and not to {revision} in time; ask another node or try again",
                progress.revision
            )
        })
        .await
    }

    async fn reach_freshness(&self, max_lag: Duration, deadline: Instant) -> Result<(), Error> {
        let began = Instant::now();
        if self.freshness.reaches(began, max_lag) {
            return Ok(());
        }
        let Err(error) = self.linearize(deadline).await else {
            return Ok(());
        };
        // Somebody else may have had an answer meanwhile.
        if self.freshness.reaches(began, max_lag) {
            return Ok(());
        }
        if error.kind != ErrorKind::Unavailable {
            return Err(error);
        }
        let age = match self.freshness.known() {
            Some(known) => format!("is {} ms old", began.saturating_duration_since(known).as_millis()),
            None => "is of unknown age".to_owned(),
        };
        Err(Error::unavailable(format!(
            "what this node has {age}, and at most {} ms were allowed: {error}",
            max_lag.as_millis()
        )))
    }

    /// Makes sure that there was such a revision.
    async fn reach_exactly(&self, revision: Revision, deadline: Instant) -> Result<(), Error> {
        let last = || self.context.state().revision();
        if revision <= last() {
            return Ok(());
        }
        self.linearize(deadline).await?;
        match last() {
            last if revision <= last => Ok(()),
            last => {
                let problem = format!("there is no revision {revision} yet, the last one is {last}");
                Err(Error::new(ErrorKind::NotYet, problem))
            }
        }
    }

    /// Makes sure that log time has passed a time on this node: that it has applied all that will ever
    /// have been decided at that time.
    async fn pass(&self, time: LogTime, deadline: Instant) -> Result<(), Error> {
        if self.has_passed(time) {
            return Ok(());
        }
        self.linearize(deadline).await?;
        if self.has_passed(time) {
            return Ok(());
        }
        retry::until(&self.context, deadline, || async {
            if self.context.raft.is_leader() {
                self.pass_as_leader(time, deadline).await
            } else {
                self.ask_to_pass(time, deadline).await
            }
        })
        .await?;
        self.linearize(deadline).await?;
        self.check_passed(time)
    }

    /// Has log time pass a time, if need be by an entry that does nothing else. It must be past.
    pub(super) async fn pass_as_leader(&self, time: LogTime, deadline: Instant) -> Result<(), Error> {
        let Ok(_turn) = timeout_at(deadline, self.passing.lock()).await else {
            return Err(Error::unavailable("others wait for the same; try again"));
        };
        if self.has_passed(time) {
            return Ok(());
        }
        let now = self.clock.believed_time().await.ok_or_else(|| self.context.no_leader())?;
        if now <= time {
            let problem = format!("{} is not past yet: log time is {}", utc(time), utc(now));
            return Err(Error::new(ErrorKind::NotYet, problem));
        }
        // A read may get here, and the write queue must not outlive a panic.
        let mut tick = pin!(self.writes.tick(deadline));
        poll_fn(|cx| fatal(|| tick.as_mut().poll(cx))).await?;
        self.check_passed(time)
    }

    /// Has the leader see to it that log time passes a time.
    async fn ask_to_pass(&self, time: LogTime, deadline: Instant) -> Result<(), Error> {
        let mut client = self.context.leader_client()?;
        // One that is cut off never answers; then another may.
        let deadline = deadline.min(Instant::now() + PASS_ATTEMPT);
        let request = timed(peer::PassRequest { time_ms: time }, deadline);
        client.pass(request).await.map(drop).map_err(|status| answer(&status))
    }

    /// That an entry was written says nothing when another leader stamped it.
    fn check_passed(&self, time: LogTime) -> Result<(), Error> {
        match self.has_passed(time) {
            true => Ok(()),
            false => Err(Error::unavailable("the leader changed before log time had passed; try again")),
        }
    }

    fn has_passed(&self, time: LogTime) -> bool {
        self.context.replica.log_time() > time
    }
}
