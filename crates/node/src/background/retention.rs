//! Lets go of old events: the leader says up to which one, by its settings and as an event for all nodes;
//! each node then removes them from its disk, when nothing of its own needs them any more.

use std::error::Error;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use quorate_base::planted::{Bug, planted};
use quorate_codec::batch::Prepared;
use quorate_codec::{block, keys};
use quorate_engine::archive::DESTINATION;
use quorate_engine::projection;
use quorate_engine::replica::Written;
use quorate_ledger::access::{Identity, SYSTEM};
use quorate_ledger::command::Action;
use quorate_ledger::{Outcome, Rejection, RequestId, Revision, State};
use quorate_store::{Batch, Space};
use tokio::time::{Instant, sleep};

use crate::context::Context;
use crate::read::events::EventReader;
use crate::read::projections::Projections;
use crate::time::LeaderClock;
use crate::write::WritePath;

/// How often is looked whether there is something to do.
const LOOK: Duration = Duration::from_secs(5);

/// How long one decision may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// So many events go at once…
const MANY: u64 = 1_000;

/// … or so many when it has been long since the last time. Fewer never go: what says that they went is an
/// event itself.
const SOME: u64 = 16;
const LONG: Duration = Duration::from_secs(3_600);

/// Who is said to have asked for it.
pub(crate) fn own_actor(state: &State) -> Arc<str> {
    Identity::named(if state.has_auth() { SYSTEM } else { "" }).sign("quorate")
}

/// How long events are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retention {
    /// Milliseconds of log time; `None` for ever.
    pub max_age_ms: Option<u64>,
    /// How many; `None` for all.
    pub max_count: Option<u64>,
}

/// What came of earlier compactions.
#[derive(Debug, Default)]
struct Attempts {
    last_granted: Option<Instant>,
    is_stalled: bool,
}

impl Attempts {
    fn is_long_ago(&self) -> bool {
        self.last_granted.is_none_or(|last| last.elapsed() >= LONG)
    }

    /// Notes a verdict. Returns the rejection that begins a stall: one warning is enough.
    fn note(&mut self, rejection: Option<Box<Rejection>>) -> Option<Box<Rejection>> {
        if rejection.is_none() {
            self.last_granted = Some(Instant::now());
        }
        let was_stalled = std::mem::replace(&mut self.is_stalled, rejection.is_some());
        rejection.filter(|_| !was_stalled)
    }
}

/// Looks until the node is gone.
pub(crate) async fn run(compactor: Weak<Compactor>) {
    let mut attempts = Attempts::default();
    loop {
        sleep(LOOK).await;
        let Some(compactor) = compactor.upgrade() else {
            return;
        };
        match compactor.let_go(attempts.is_long_ago()).await {
            Ok(Some(outcome)) => {
                if let Some(rejection) = attempts.note(outcome.verdict.err()) {
                    tracing::warn!(
                        ?rejection,
                        "event retention is stalled: its compaction was rejected, and is retried; \
                         see quorate cluster status"
                    );
                }
            }
            Ok(None) => {}
            // Another leader, or this one later, does it.
            Err(error) => tracing::debug!(%error, "old events were not let go"),
        }
        if let Err(error) = compactor.remove_events().and_then(|()| compactor.reclaim()).await {
            // It is reported: the process ends.
            compactor.context.broken("remove old events", &error);
        }
    }
}

/// Compacts the events that are past their [`Retention`].
pub(crate) struct Compactor {
    context: Arc<Context>,
    retention: Retention,
    clock: Arc<LeaderClock>,
    writes: Arc<WritePath>,
    events: Arc<EventReader>,
    projections: Arc<Projections>,
}

impl Compactor {
    pub(crate) fn new(
        context: Arc<Context>,
        retention: Retention,
        clock: Arc<LeaderClock>,
        writes: Arc<WritePath>,
        events: Arc<EventReader>,
        projections: Arc<Projections>,
    ) -> Self {
        Self { context, retention, clock, writes, events, projections }
    }

    /// As the leader: has events let go of that are too old or too many. `None` if there is nothing to do.
    async fn let_go(&self, is_long_ago: bool) -> Result<Option<Outcome>, crate::Error> {
        let Retention { max_age_ms, max_count } = self.retention;
        // The ledger learns here of the events that a restore could not get.
        let horizon = self.context.compacted_at();
        let is_unrecorded = horizon > self.context.state().compacted_at();
        if !self.context.raft.is_leader() || (max_age_ms, max_count) == (None, None) && !is_unrecorded {
            return Ok(None);
        }
        let Some(times) = self.clock.times().await else {
            return Ok(None);
        };
        let newest = self.context.state().revision();
        let by_count = max_count.map_or(0, |count| newest.saturating_sub(count));
        let by_age = match max_age_ms {
            Some(age) => self.events.last_before(times.log.saturating_sub(age), horizon, newest).await?,
            None => 0,
        };
        let archived = self.context.archive.as_ref().map_or(newest, |archive| archive.status().archived);
        let through = by_count.max(by_age).min(newest).min(archived).max(horizon);
        let many = through - horizon;
        if !is_unrecorded && (many < SOME || many < MANY && !is_long_ago) {
            return Ok(None);
        }
        let command = Action::CompactEvents(through).into();
        let random = u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64());
        let reason = Arc::from("the settings say how long events are kept");
        let id = RequestId::made_at(times.for_request_id(&self.context.state(), SYSTEM), random);
        let request = Prepared::new(id, own_actor(&self.context.state()), reason, command);
        self.writes.decide(request, Instant::now() + PATIENCE).await.map(Some)
    }

    /// Frees the disk space of removed events and pruned leaves.
    async fn reclaim(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let (store, removed) = (self.context.replica.store(), self.context.replica.removed_through()?);
        if removed == 0 || Arc::strong_count(&self.context.view_pins) > 1 {
            return Ok(());
        }
        let events = keys::block(0).to_vec()..keys::block(removed).to_vec();
        let mut has_compacted = false;
        for (space, range) in
            [(Space::Events, events), (Space::Proofs, projection::proofs::pruned_keys(&**store)?)]
        {
            if let Some(compaction) = store.reclaim(space, range)? {
                compaction.await?;
                has_compacted = true;
            }
        }
        // The last snapshot has hard links to the old files.
        if has_compacted {
            self.context.raft.trigger().snapshot().await?;
        }
        Ok(())
    }

    /// Removes what was let go of from the disk, once rows and projections are past it. A failed projection keeps all
    /// events, so that it can resume.
    async fn remove_events(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let generation = self.context.replica.generation();
        let verified =
            self.context.archive.as_ref().map_or(Revision::MAX, |archive| archive.status().verified);
        let horizon = self.context.state().compacted_at().min(verified);
        if horizon == 0 || self.context.replica.removed_through()? >= horizon || !generation.is_multiple_of(2)
        {
            return Ok(());
        }
        // After a rollback, the previous release makes its cost reports from these events.
        if self.context.replica.version() < projection::costs::SOLE_FORMAT_SINCE {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                tracing::warn!("old events stay on the disk until you run: quorate cluster upgrade");
            });
            return Ok(());
        }
        let store = self.context.replica.store();
        for projection in projection::all() {
            // Otherwise they write when much has come together, which may be more than is kept.
            let name = projection.about().name;
            let deadline = Instant::now() + PATIENCE;
            if self.projections.is_catching_up(name)
                || self.projections.projected(name, horizon, deadline).await.is_err()
            {
                return Ok(());
            }
        }
        self.context.replica.checkpoint_in_steps().await?;
        if self.context.replica.checkpointed()? < horizon {
            return Ok(());
        }
        // So that the past after the horizon can be read.
        self.context.replica.keyframe(1).await?;
        // The block with the first event that stays, stays whole.
        let mut first_kept = None;
        self.context.replica.blocks(horizon + 1, &mut |found| {
            first_kept = Some(found.to_vec());
            false
        })?;
        let Some(first_kept) = first_kept else {
            return Ok(());
        };
        let events = block::events(&first_kept)?;
        let Some(first) = events.first() else {
            return Ok(());
        };
        let end = keys::block(block::event(first)?.revision + u64::from(planted(Bug::RemovedTooFar)));
        if store.last(Space::Events, &keys::block(0), &end)?.is_none() {
            return Ok(());
        }
        // A rebuild from the archive may have begun, or ended, since the projections were awaited.
        if Arc::strong_count(&self.context.tree_pins) > 1 {
            return Ok(());
        }
        if projection::least_revision(&**store)? < horizon {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.delete_range(Space::Events, keys::block(0), end);
        match &self.context.archive {
            Some(archive) => batch.put(Space::Meta, DESTINATION, archive.settings.store.destination.clone()),
            None => batch.delete(Space::Meta, DESTINATION),
        }
        match self.context.replica.write_views(generation, batch)? {
            Written::Done => {
                tracing::info!(through = horizon, "old events were removed");
                self.context.replica.drop_keyframes().await?;
            }
            // The next look does it.
            Written::Busy(_) | Written::Gone => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_compaction_is_retried_and_reported_once_for_each_stall() {
        let expired = || Some(Box::new(Rejection::RequestIdExpired { oldest_accepted_ms: 1 }));
        let mut attempts = Attempts::default();
        assert_eq!(attempts.note(expired()), expired());
        assert_eq!(attempts.note(expired()), None);
        assert!(attempts.is_long_ago(), "nothing was compacted");
        assert_eq!(attempts.note(None), None);
        assert!(!attempts.is_long_ago());
        assert_eq!(attempts.note(expired()), expired());
    }
}
