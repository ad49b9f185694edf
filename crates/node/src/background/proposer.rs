//! Commands that the leader proposes by itself, as the system principal.

use std::sync::Arc;
use std::time::Duration;

use quorate_codec::batch::Prepared;
use quorate_ledger::access::SYSTEM;
use quorate_ledger::{Command, Outcome, RequestId};
use tokio::time::Instant;

use super::retention::own_actor;
use crate::context::Context;
use crate::time::LeaderClock;
use crate::write::WritePath;

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(crate) struct Proposer {
    pub(crate) context: Arc<Context>,
    pub(crate) clock: Arc<LeaderClock>,
    pub(crate) writes: Arc<WritePath>,
}

impl Proposer {
    /// `None` when this node does not lead, or the outcome is unknown.
    pub(crate) async fn decide(&self, command: Command) -> Option<Outcome> {
        self.context.leading_term()?;
        let times = self.clock.times().await?;
        let random = u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64());
        let id = RequestId::made_at(times.for_request_id(&self.context.state(), SYSTEM), random);
        let request = Prepared::new(id, own_actor(&self.context.state()), Arc::from(""), command);
        let decided = self.writes.decide(request, Instant::now() + TIMEOUT).await;
        decided.inspect_err(|error| tracing::debug!(%error, "a command of the leader has no outcome")).ok()
    }
}
