//! Records the denials that quotas count instead of logging. Every replica counts them; the leader proposes the sums.

use std::sync::Arc;
use std::sync::Weak;
use std::time::Duration;

use tokio::time::Instant;
use tokio::time::sleep;

use super::retention::own_actor;
use crate::codec::batch::Prepared;
use crate::ledger::Command;
use crate::ledger::RequestId;
use crate::ledger::access::SYSTEM;
use crate::node::context::Context;
use crate::node::time::LeaderClock;
use crate::node::write::WritePath;

const INTERVAL: Duration = Duration::from_secs(10);

pub(in crate::node) struct DenialRecorder {
    pub(in crate::node) context: Arc<Context>,
    pub(in crate::node) clock: Arc<LeaderClock>,
    pub(in crate::node) writes: Arc<WritePath>,
}

/// Runs until the node is gone.
pub(in crate::node) async fn run(recorder: Weak<DenialRecorder>) {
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
        let is_full = counts.counts().len() == crate::ledger::command::MAX_COUNTED;
        let random = u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64());
        let id = RequestId::made_at(times.for_request_id(&self.context.state(), SYSTEM), random);
        let request =
            Prepared::new(id, own_actor(&self.context.state()), Arc::from(""), Command::CountDenials(counts));
        match self.writes.decide(request, deadline).await {
            Ok(outcome) => (is_full && outcome.verdict.is_ok()).then_some(()),
            Err(error) => {
                tracing::debug!(%error, "counted denials were not recorded yet");
                None
            }
        }
    }
}
