//! Records the denials that quotas count instead of logging. Every replica counts them; the leader proposes the sums.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_ledger::RequestId;
use quorate_ledger::access::SYSTEM;
use quorate_ledger::command::Action;
use tokio::time::{Instant, sleep};

use super::retention::own_actor;
use crate::context::Context;
use crate::time::LeaderClock;
use crate::write::WritePath;

const INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct DenialRecorder {
    pub(crate) context: Arc<Context>,
    pub(crate) clock: Arc<LeaderClock>,
    pub(crate) writes: Arc<WritePath>,
}

/// Runs until the node is gone.
pub(crate) async fn run(recorder: Weak<DenialRecorder>) {
    loop {
        sleep(INTERVAL).await;
        let Some(recorder) = recorder.upgrade() else { return };
        while recorder.record().await.is_some() {}
    }
}

impl DenialRecorder {
    /// `Some` when the command was full, so that more may be left.
    async fn record(&self) -> Option<()> {
        self.context.state().unrecorded_denials()?;
        let times = self.clock.times().await?;
        let deadline = Instant::now() + INTERVAL;
        // Once this is applied, so is an earlier attempt whose outcome was unknown: nothing counts twice.
        self.writes.tick(deadline).await.ok()?;
        let counts = self.context.state().unrecorded_denials()?;
        let is_full = counts.counts().len() == quorate_ledger::command::MAX_COUNTED;
        let random = u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64());
        let id = RequestId::made_at(times.for_request_id(&self.context.state(), SYSTEM), random);
        let request = Prepared::new(
            id,
            own_actor(&self.context.state()),
            Arc::from(""),
            Action::CountDenials(counts).into(),
        );
        match self.writes.decide(request, deadline).await {
            Ok(outcome) => (is_full && outcome.verdict.is_ok()).then_some(()),
            Err(error) => {
                tracing::debug!(%error, "counted denials were not recorded yet");
                None
            }
        }
    }
}
