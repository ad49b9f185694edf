//! The time that the leader stamps into log entries. The one place that decides it.
//!
//! Rules see log time alone, so a leader with a wrong clock would end holds early or late for
//! everyone. Therefore its clock is not simply believed:
//!
//! - When a node begins to lead it asks other voters for their clocks, and takes the median for the
//!   *time of day*.
//! - From there the time of day is counted by the monotonic clock, which nobody can set. The own clock is
//!   followed while it stays within a bound of that count, so that what time servers correct is
//!   corrected here too.
//! - A clock beyond the bound, ahead or behind, is *refused*: time goes on by the count. The next
//!   entry records the refusal in the ledger, once until the clock is back within the bound. Meanwhile the voters
//!   are asked again, since it may be the count that is wrong.
//! - *Log time* is the time of day, but never goes back: when it is ahead it is slewed.
//!
//! | file | subject |
//! |---|---|
//! | `keeper` | which time of day to believe; knows nothing of clocks, nodes and networks |
//! | `slew` | log time, given the time of day |
//! | `report` | what `cluster status` says of both |
//! | here | reads and asks the clocks |

mod keeper;
mod report;
mod slew;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::peers::Purpose;
use quorate_engine::raft::{Member, NodeId};
use quorate_ledger::apply::{RefusedClock, Stamp};
use quorate_ledger::{LogTime, State};
use quorate_proto::peer::v1 as peer;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use self::keeper::{News, Reading, Timekeeper, millis};
use self::report::TimeReport;
use super::Error;
use super::context::Context;
use super::deadline::timed;
use super::error::answer;

/// How long a leader waits for the clocks of a quorum.
const ASK: Duration = Duration::from_secs(1);

/// How much longer it waits for more clocks when those disagree; and how long for its log to be applied.
const GRACE: Duration = Duration::from_millis(300);

/// A lead of log time above this is reported, however much clock skew is tolerated.
const LARGEST_UNREPORTED_LEAD_MS: u64 = 10_000;

/// The two times of a leader at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Times {
    /// What an entry would be stamped with.
    pub log: LogTime,
    /// The time of day; never after `log`.
    pub day: LogTime,
}

impl Times {
    /// The timestamp for a new request id. Not log time: an id from the future would become the floor one day, and
    /// lock out every right clock.
    pub fn for_request_id(self, state: &State, principal: &str) -> u64 {
        self.locked_out_until(state, principal).unwrap_or(self.day)
    }

    /// If ids made at the time of day are refused as expired: the first timestamp that is not.
    pub(crate) fn locked_out_until(self, state: &State, principal: &str) -> Option<u64> {
        Some(state.first_request_ms_of(principal, self.log)).filter(|first_ms| *first_ms > self.day)
    }
}

/// The skew-checked time with which this node stamps entries while it leads.
pub(super) struct LeaderClock {
    context: Arc<Context>,
    keeper: Mutex<Timekeeper>,
    /// Where monotonic time begins.
    start: Instant,
}

impl LeaderClock {
    pub(super) fn new(context: Arc<Context>, max_clock_step_ms: u64) -> Self {
        Self { context, keeper: Mutex::new(Timekeeper::new(max_clock_step_ms)), start: Instant::now() }
    }

    fn moment(&self) -> Duration {
        self.start.elapsed()
    }

    /// What the next entry is stamped with, given the greatest timestamp of its request ids; `None` while this node
    /// does not lead, or does not know the time yet.
    pub(super) async fn stamp(&self, newest_id_ms: u64) -> Option<Stamp> {
        let mut keeper = self.keeper.lock().await;
        let (_, clock, moment) = self.read_time(&mut keeper).await?;
        let time = keeper.stamp(moment, newest_id_ms);
        let refused = keeper.tell().then_some(RefusedClock { clock, node: self.context.id });
        Some(Stamp { time, refused })
    }

    /// An entry with this stamp may not have come into the log.
    pub(super) async fn stamp_lost(&self, stamp: &Stamp) {
        if stamp.refused.is_some() {
            self.keeper.lock().await.untell();
        }
    }

    /// The log time of now; `None` while this node does not lead, or does not know it yet.
    pub(super) async fn believed_time(&self) -> Option<LogTime> {
        Some(self.times().await?.log)
    }

    /// The same, with the time of day.
    pub(super) async fn times(&self) -> Option<Times> {
        let mut keeper = self.keeper.lock().await;
        Some(self.read_time(&mut keeper).await?.0)
    }

    /// `None` unless this node leads and knows the time.
    pub(super) async fn report(&self) -> Option<TimeReport> {
        let term = self.context.leading_term()?;
        let mut keeper = self.keeper.lock().await;
        if !keeper.reigns(term, self.context.log_time()) {
            return None;
        }
        let (times, _, moment) = self.read_time(&mut keeper).await?;
        let lead = times.log - times.day;
        let ahead_ms = if lead > keeper.bound().min(LARGEST_UNREPORTED_LEAD_MS) { lead } else { 0 };
        let pulled_ago_ms = keeper.pulled_ago(moment).map(millis);
        Some(TimeReport { times, is_clock_refused: keeper.refuses(), ahead_ms, pulled_ago_ms })
    }

    /// While the own clock is refused or log time is ahead, asks the voters again: clocks may have been corrected.
    /// Followers only note the last log time.
    pub(super) async fn recheck(&self) {
        self.keeper.lock().await.observe(self.moment(), self.context.log_time());
        let Some(term) = self.context.leading_term() else { return };
        if !self.report().await.is_some_and(|report| report.is_clock_refused || report.ahead_ms > 0) {
            return;
        }
        // Commands are stamped while the others are asked.
        let bound = self.keeper.lock().await.bound();
        let Some(others) = self.ask_clocks(bound).await else { return };
        let mut keeper = self.keeper.lock().await;
        let moment = self.moment();
        let mut clocks = clocks_at(moment, &others);
        clocks.push(self.context.clock_ms());
        if keeper.reigns(term, self.context.log_time())
            && let Some(day) = keeper.reconsider(moment, &mut clocks, self.context.voters().len())
        {
            tracing::warn!(time_of_day_ms = day, ?clocks, "a quorum of clocks was set, and is followed");
        }
    }

    /// The times, the own clock, and the monotonic moment at which it was read.
    async fn read_time(&self, keeper: &mut Timekeeper) -> Option<(Times, LogTime, Duration)> {
        let term = self.context.leading_term()?;
        if !keeper.reigns(term, self.context.log_time()) && !self.begin_reign(keeper, term).await {
            return None;
        }
        let (own, moment) = (self.context.clock_ms(), self.moment());
        let Reading { time, day, news } = keeper.read(moment, self.context.log_time(), own);
        match news {
            Some(News::Refused) => tracing::warn!(
                clock_ms = own,
                believed_ms = day,
                max_clock_step_ms = keeper.bound(),
                "the clock of this node is refused: it is too far from what time it must be; \
                 time goes on without it; set it right"
            ),
            Some(News::Followed) => {
                tracing::info!(clock_ms = own, "the clock of this node is followed again");
            }
            None => {}
        }
        Some((Times { log: time, day }, own, moment))
    }

    /// Learns what time it is. `false` when too few others told their clocks: the own clock alone is
    /// not believed, and without a majority nothing could be decided anyway.
    async fn begin_reign(&self, keeper: &mut Timekeeper, term: u64) -> bool {
        let deadline = Instant::now() + GRACE;
        // The last log time is the last one then. A log that is not applied in time is applied later, and heeded then.
        let (_, others) = join(self.context.apply_the_log(deadline), self.ask_clocks(keeper.bound())).await;
        let Some(others) = others else {
            tracing::warn!(term, "too few other nodes tell their clocks; they are asked again");
            return false;
        };
        let moment = self.moment();
        let others = clocks_at(moment, &others);
        let (own, last) = (self.context.clock_ms(), self.context.log_time());
        let day = keeper.begin(term, moment, last, own, &others);
        tracing::info!(term, clock_ms = own, ?others, "this node begins to stamp entries");
        if last > day.saturating_add(keeper.bound()) {
            tracing::warn!(
                ahead_ms = last - day,
                "log time is ahead of the clocks; it runs at half speed until they have caught up"
            );
        }
        true
    }

    /// The clocks of other voters, each with the monotonic moment at which it was told: of as many
    /// as make a majority with this node when their clocks agree, of all that answer in time when
    /// they do not. `None` when they make no majority.
    async fn ask_clocks(&self, bound: u64) -> Option<Vec<(LogTime, Duration)>> {
        let mut deadline = Instant::now() + ASK;
        let (voters, enough) = {
            let metrics = self.context.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            let membership = &metrics.membership_config;
            let others = membership.voter_ids().filter(|id| *id != self.context.id);
            let others: Vec<(NodeId, Member)> =
                others.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect();
            (others, membership.voter_ids().count() / 2)
        };
        let mut asked: FuturesUnordered<_> =
            voters.iter().map(|(id, member)| self.ask_clock(*id, member, deadline)).collect();
        let mut clocks = Vec::new();
        while clocks.len() < enough || !self.agree(&clocks, bound) {
            if clocks.len() >= enough {
                deadline = deadline.min(Instant::now() + GRACE);
            }
            match timeout_at(deadline, asked.next()).await {
                Ok(Some(Ok(clock))) => clocks.push((clock, self.moment())),
                Ok(Some(Err(error))) => tracing::debug!(%error, "a voter does not tell its clock"),
                Ok(None) | Err(_) => break,
            }
        }
        (clocks.len() >= enough).then_some(clocks)
    }

    /// Asks another node for its clock: milliseconds since the Unix epoch.
    async fn ask_clock(&self, id: NodeId, member: &Member, deadline: Instant) -> Result<u64, Error> {
        // The connection over which it has just voted: one that nobody used since a partition may
        // not have noticed yet that it is dead.
        let mut client = self.context.relay_client_on(Purpose::Replication, id, member)?;
        let request = timed(peer::ClockRequest {}, deadline);
        let reply = client.clock(request).await.map_err(|status| answer(&status))?;
        Ok(reply.into_inner().clock_ms)
    }

    /// Whether all clocks, and the own one, are within the bound of each other.
    fn agree(&self, clocks: &[(LogTime, Duration)], bound: u64) -> bool {
        let own = self.context.clock_ms();
        let now = clocks_at(self.moment(), clocks).into_iter();
        let (first, last) = now.fold((own, own), |(first, last), clock| (first.min(clock), last.max(clock)));
        last - first <= bound
    }
}

/// What clocks say at a moment: they have gone on since they were told.
fn clocks_at(moment: Duration, told: &[(LogTime, Duration)]) -> Vec<LogTime> {
    told.iter().map(|(clock, told)| clock.saturating_add(millis(moment - *told))).collect()
}
