//! The holds, waiters, denials and spend of a subtree, without anything of other scopes.

use std::time::Duration;

use quorate_codec::view;
use quorate_engine::projection::history::requesters::{self, Denial};
use quorate_engine::projection::{costs, history};
use quorate_ledger::hold::HoldLine;
use quorate_ledger::money::COST;
use quorate_ledger::{LogTime, Path, Revision, ScopeId, State};
use quorate_node::ErrorKind;
use quorate_proto::v1;
use quorate_proto::v1::batch_command::Command;
use tokio::time::Instant;

use super::advice::obstacle_text;
use crate::service::call::page;
use crate::service::call::sight::Sight;
use crate::service::read::history::projections::Wanted;
use crate::service::read::money::cost_projection::CostPeriod;
use crate::service::{Caller, Failure, Service};

const MAX_HOLDS: usize = 20;
const MAX_DENIALS: usize = 5;
const MAX_LINES: usize = 16;

/// An older denial no longer shapes the advice.
const RECENT_MS: u64 = 24 * 60 * 60 * 1_000;

/// A projection that is being rebuilt must not hold up the figures.
const MAX_WAIT: Duration = Duration::from_secs(2);

pub(super) fn add_holds(state: &State, scope: ScopeId, response: &mut v1::GetStandingResponse) {
    let is_own = |line: &HoldLine| state.is_within(line.scope, scope);
    let line = |line: &HoldLine| v1::HoldAmount {
        scope: state.scope(line.scope).path.to_string(),
        resource: state.resource(line.resource).name.to_string(),
        amount: line.held.plus(line.used).to_string(),
    };
    let brief = |hold: v1::Hold, lines: &[HoldLine]| {
        let ends = [hold.expires_at_ms, hold.ends_at_ms, hold.notice_ends_at_ms, hold.deadline_ms];
        v1::StandingHold {
            hold_id: hold.hold_id,
            lines: lines.iter().filter(|it| is_own(it)).take(MAX_LINES).map(line).collect(),
            job: hold.job,
            name: hold.name,
            created_at_ms: hold.created_at_ms,
            ends_at_ms: ends.into_iter().filter(|time| *time > 0).min().unwrap_or(0),
            preemptible: hold.preemptible,
            has_notice: hold.notice_ends_at_ms > 0,
        }
    };
    let mut running = state.running_holds(scope).map(|hold| brief(view::live_hold(state, hold), &hold.lines));
    response.running = running.by_ref().take(MAX_HOLDS).collect();
    response.more_running = running.next().is_some();

    let queue = state.queue(scope).into_iter().filter_map(|id| state.waiter(id));
    let mut waiting =
        queue.filter(|it| it.lines.iter().any(is_own)).map(|it| brief(view::waiter(state, it), &it.lines));
    response.waiting = waiting.by_ref().take(MAX_HOLDS).collect();
    response.more_waiting = waiting.next().is_some();
}

/// A request may have lines in other subtrees too. Those and their obstacles are left out.
fn denial(event: v1::Event, sight: &Sight, path: &Path) -> Option<v1::StandingDenial> {
    let (time_ms, Denial { mut lines, mut obstacles }) = (event.log_time_ms, Denial::of(event)?);
    lines.retain(|line| Path::parse(&line.scope).is_ok_and(|scope| scope.is_within(path)));
    lines.truncate(MAX_LINES);
    obstacles.retain(|it| {
        Path::parse(&it.scope).is_ok_and(|scope| scope.is_within(path) || path.is_within(&scope))
    });
    let text = |it: &v1::Blocking| {
        let is_disclosed =
            sight.sees(&it.scope) || matches!(it.rule(), v1::Rule::Unspecified | v1::Rule::Guaranteed);
        obstacle_text(if is_disclosed { it.rule() } else { v1::Rule::Hidden }, &it.scope, &it.resource)
    };
    let mut texts: Vec<_> = obstacles.iter().rev().take(MAX_LINES).map(text).collect();
    texts.dedup();
    (!texts.is_empty()).then(|| v1::StandingDenial { time_ms, lines, description: texts.join(" and ") })
}

/// The question whether a scope's recent request would be denied again, by its nearest visible obstacle.
fn question(event: v1::Event, sight: &Sight, path: &Path, now: LogTime) -> Option<v1::GetStandingRequest> {
    let commands = event.command.iter().chain(event.batch.iter().flat_map(|batch| &batch.commands));
    let labels = commands.filter_map(|it| it.command.as_ref()).find_map(|command| match command {
        Command::Reserve(it) => Some(it.labels.clone()),
        Command::Consume(it) => Some(it.labels.clone()),
        _ => None,
    })?;
    let is_recent = now < event.log_time_ms.saturating_add(RECENT_MS);
    let Denial { lines, obstacles } = Denial::of(event).filter(|_| is_recent)?;
    let is_own = lines.iter().all(|line| line.scope == path.as_str());
    let nearest =
        obstacles.into_iter().rfind(|it| is_own && sight.sees(&it.scope) && !it.requested.is_empty())?;
    Some(v1::GetStandingRequest {
        resource: nearest.resource,
        amount: nearest.requested,
        labels,
        ..Default::default()
    })
}

impl Service {
    /// `arrival` is the revision since which the scope has its path. Returns the [`question`] of the latest denial.
    pub(super) async fn add_denials_and_spend(
        &self,
        caller: &Caller,
        path: &Path,
        arrival: Revision,
        response: &mut v1::GetStandingResponse,
    ) -> Result<Option<v1::GetStandingRequest>, Failure> {
        let (now, mut asked) = (Instant::now(), None);
        let deadline = now + MAX_WAIT.min(caller.deadline.saturating_duration_since(now) / 2);
        let wanted = Wanted { revision: response.revision, deadline };
        let read = async {
            let latest = |store: &_| requesters::latest(store, path.as_str(), MAX_DENIALS);
            let (mut revisions, _) = self.read_views(history::ABOUT, wanted, latest).await?;
            let first = arrival.max(self.node.compacted_at());
            revisions.retain(|revision| *revision > first);
            let events = self.node.events_at(&revisions, page::MOST_BYTES)?;
            asked = events.first().and_then(|it| question(it.clone(), &caller.sight, path, response.time_ms));
            response.denials =
                events.into_iter().filter_map(|event| denial(event, &caller.sight, path)).collect();

            if page::resource(&self.node.state(), COST).is_ok() {
                let period = CostPeriod::of(&self.node.state(), path, response.time_ms, |_| true)?;
                let project = |store: &_| period.project(store);
                let (v1::CostProjection { start_ms, end_ms, spent, .. }, _) =
                    self.read_views(costs::ABOUT, wanted, project).await?;
                response.spend = Some(v1::StandingSpend { start_ms, end_ms, spent });
            }
            Ok::<_, Failure>(())
        };
        match read.await {
            Err(Failure::Failed(error)) if matches!(error.kind, ErrorKind::Unavailable) => {
                response.incomplete = true;
            }
            result => result?,
        }
        Ok(asked)
    }
}
