//! What-if: feeds the events of a window to a replay, within bounds of time, events and memory.

mod response;

use std::time::Duration;

use quorate_base::long_work::wait_aside;
use quorate_codec::command::Message;
use quorate_codec::event::Recorded;
use quorate_codec::{Corrupt, block, event, plan};
use quorate_ledger::query::what_if::{Overlay, Replay, Report};
use quorate_ledger::{LogTime, Malformed, ResourceId, Revision};
use quorate_node::{Error, ErrorKind, Read};
use quorate_proto::v1;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout_at};

use crate::service::call::normalize::amounts::{self, Units};
use crate::service::call::normalize::text;
use crate::service::{Caller, Failure, Service};

const MAX_EVENTS: u32 = 10_000_000;
const MAX_PLAN_ITEMS: usize = 65_536;
const MAX_DURATION: Duration = Duration::from_secs(300);

/// How much of the window was replayed.
#[derive(Debug, Default)]
struct Coverage {
    /// The prices and absent quotas of the plan.
    ignored: usize,
    first: Option<(Revision, LogTime)>,
    last: (Revision, LogTime),
    /// The window may begin among removed events.
    is_compacted: bool,
    /// The bound that ended it early, in words.
    truncated: Option<&'static str>,
}

/// A replay with its bounds.
struct Run {
    replay: Box<Replay>,
    coverage: Coverage,
    /// The events so far of a log entry, which may span pages.
    entry: Vec<Recorded>,
    events_left: usize,
    stop: Instant,
}

impl Service {
    pub(in crate::service) async fn get_what_if(
        &self,
        caller: &Caller,
        request: v1::GetWhatIfRequest,
    ) -> Result<v1::GetWhatIfResponse, Failure> {
        let v1::GetWhatIfRequest { plan, from_ms, to_ms, max_events } = request;
        if to_ms != 0 && to_ms <= from_ms {
            return Err(Malformed::new("to_ms", "is not after the start of the window").into());
        }
        if max_events > MAX_EVENTS {
            return Err(Malformed::new(
                "max_events",
                format!("is {max_events}; at most {MAX_EVENTS} are allowed"),
            )
            .into());
        }
        // Waiting may take half of the time, so that some is left to replay.
        let halfway = Instant::now() + caller.deadline.saturating_duration_since(Instant::now()) / 2;
        let Ok(_turn) = timeout_at(halfway, self.what_if.lock()).await else {
            let problem = "this node is running another what-if; try again later, or another node";
            return Err(Error::new(ErrorKind::Overloaded, problem).into());
        };
        let revision = self.reach(caller, None).await?;
        let ignored = plan
            .as_ref()
            .map_or(0, |plan| plan.prices.len() + plan.absent_quotas.len() + plan.exceptions.len());
        let overlay = self.overlay_of(plan, revision)?;
        let oldest = self.node.compacted_at() + 1;
        let first = self.node.first_at(from_ms, oldest, revision, caller.deadline).await?;
        let last = match to_ms {
            0 => revision,
            _ => self.node.first_at(to_ms, first, revision, caller.deadline).await? - 1,
        };
        let max_events = if max_events == 0 { MAX_EVENTS } else { max_events };
        let (report, coverage) = self.replay(overlay, [first, last], max_events, caller.deadline).await?;
        Ok(wait_aside(move || response::encode(&report, &Coverage { ignored, ..coverage }, revision)))
    }

    /// Replays the granted requests among the latest events since a time, as far as the deadline allows. Gives the
    /// times of the first and the last replayed event, or `None` if there was none or the report is incomplete.
    pub(super) async fn try_plan(
        &self,
        plan: v1::Plan,
        since: LogTime,
        events: u64,
        deadline: Instant,
    ) -> Result<Option<(Report, [LogTime; 2])>, Failure> {
        let Ok(_turn) = timeout_at(deadline, self.what_if.lock()).await else { return Ok(None) };
        let last = self.node.state().revision();
        let mut overlay = self.overlay_of(Some(plan), last)?;
        overlay.keeps_refusals = true;
        let mut first = self.node.first_at(since, self.node.compacted_at() + 1, last, deadline).await?;
        if let Some(cut) = last.checked_sub(events).filter(|cut| *cut > first) {
            // A replay begins with a log entry.
            first = self.node.export(cut, cut, deadline).await?.end + 1;
        }
        let (report, coverage) = self.replay(overlay, [first, last], MAX_EVENTS, deadline).await?;
        Ok(coverage
            .first
            .filter(|_| report.ungrouped == 0)
            .map(|(_, time)| (report, [time, coverage.last.1])))
    }

    async fn replay(
        &self,
        overlay: Overlay,
        [first, last]: [Revision; 2],
        max_events: u32,
        deadline: Instant,
    ) -> Result<(Report, Coverage), Failure> {
        let is_compacted = first > 1 && first == self.node.compacted_at() + 1;
        let mut coverage = Coverage { is_compacted, ..Coverage::default() };
        let Some(replay) = Box::pin(self.open_replay(deadline, first, last, overlay, &mut coverage)).await?
        else {
            return Ok((Report::default(), coverage));
        };
        let mut next = Some(replay.actual().revision() + 1);
        let time = deadline.saturating_duration_since(Instant::now()) / 4 * 3;
        let mut run = Run {
            replay,
            coverage,
            entry: Vec::new(),
            events_left: max_events as usize,
            stop: Instant::now() + time.min(MAX_DURATION),
        };
        while let Some(from) = next.filter(|_| run.coverage.truncated.is_none()) {
            let page = self.node.export(from, last, deadline).await?;
            next = page.next;
            // The lock bounds it, so it takes none of the few threads that the node's own long work has.
            wait_aside(|| run.page(&page.block, next.is_none())).map_err(|corrupt| {
                tracing::error!(%corrupt, "replay events");
                Error::new(ErrorKind::Fault, format!("this node cannot read its events: {corrupt}"))
            })?;
            yield_now().await;
        }
        let Run { replay, coverage, .. } = run;
        Ok((wait_aside(move || replay.finish()), coverage))
    }

    fn overlay_of(&self, message: Option<v1::Plan>, revision: Revision) -> Result<Overlay, Failure> {
        let mut message = Message::ApplyPlan(v1::ApplyPlanRequest { plan: message, ..Default::default() });
        text::command(&mut message)?;
        if amounts::spell_out(&mut message)? {
            Units::atomic().convert(&self.node.state(), &mut message)?;
        }
        let Message::ApplyPlan(request) = message else { unreachable!("it stays what it is") };
        let plan = plan::decode(request.plan.unwrap_or_default(), false, MAX_PLAN_ITEMS)?;
        Overlay::new(&self.node.state(), &plan)
            .map_err(|rejection| Failure::rejected(Box::new(rejection), revision, false))
    }

    /// A replay from `first`, or from the first later revision that compaction has left a state for. `None` if that
    /// is after `last`.
    async fn open_replay(
        &self,
        deadline: Instant,
        mut first: Revision,
        last: Revision,
        overlay: Overlay,
        coverage: &mut Coverage,
    ) -> Result<Option<Box<Replay>>, Failure> {
        while first <= last {
            if coverage.is_compacted {
                // Compaction can cut between the events of one request.
                let is_cut = self.node.events_from(first, 1).await?.first().is_some_and(|event| {
                    event.request_id.is_empty() || event.part.as_ref().is_some_and(|part| part.index > 0)
                });
                if is_cut {
                    first = self.node.export(first, first, deadline).await?.end + 1;
                }
                if first > last {
                    break;
                }
            }
            match self.node.view(Read::AtRevision(first - 1), deadline).await {
                Ok(view) => return Ok(Some(wait_aside(|| Box::new(Replay::new(&view, overlay))))),
                Err(Error { kind: ErrorKind::Compacted { earliest }, .. }) if earliest >= first => {
                    (first, coverage.is_compacted) = (earliest + 1, true);
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }
}

impl Run {
    fn page(&mut self, page: &[u8], is_last: bool) -> Result<(), Corrupt> {
        for bytes in block::sent(page)? {
            let recorded = Recorded::new(bytes.to_vec())?;
            if self.entry.last().is_some_and(|last| last.position != recorded.position) {
                self.replay_entry()?;
                if self.coverage.truncated.is_some() {
                    return Ok(());
                }
            }
            self.entry.push(recorded);
        }
        if is_last { self.replay_entry() } else { Ok(()) }
    }

    fn replay_entry(&mut self) -> Result<(), Corrupt> {
        let mut entry = std::mem::take(&mut self.entry);
        let (stamp, requests) = event::decode_entry(&mut entry)?;
        loop {
            self.coverage.truncated = self.exceeded();
            if self.coverage.truncated.is_some() {
                return Ok(());
            }
            if !self.replay.tick(stamp.time) {
                break;
            }
        }
        self.events_left = self.events_left.saturating_sub(entry.len());
        self.replay.begin(stamp.time, requests);
        for recorded in entry {
            let actual = self.replay.actual();
            if recorded.revision != actual.revision() + 1 {
                return Err(Corrupt::new(
                    "the event stream",
                    format!("{} follows {}", recorded.revision, actual.revision()),
                ));
            }
            let decimals =
                |id: ResourceId| actual.resources().get(id.0 as usize).map(|resource| resource.decimals);
            let event = event::decode(block::event(&recorded.bytes)?, &decimals)?;
            self.coverage.last = (event.revision, event.time);
            self.coverage.first.get_or_insert(self.coverage.last);
            self.replay.push(event);
        }
        Ok(())
    }

    fn exceeded(&self) -> Option<&'static str> {
        if self.events_left == 0 {
            Some("it has read as many events as it may")
        } else if self.replay.is_full() {
            Some("it has too many live holds")
        } else {
            (Instant::now() >= self.stop)
                .then_some("its time is up; a longer timeout gives it up to 5 minutes")
        }
    }
}
