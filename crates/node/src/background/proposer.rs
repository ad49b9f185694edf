//! Commands that the leader proposes by itself, as the system principal.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::retention::own_actor;
use crate::codec::batch::Prepared;
use crate::ledger::Command;
use crate::ledger::Outcome;
use crate::ledger::RequestId;
use crate::ledger::access::SYSTEM;
use crate::node::context::Context;
use crate::node::time::LeaderClock;
use crate::node::write::WritePath;

const TIMEOUT: Duration = Duration::from_secs(10);

pub(in crate::node) struct Proposer {
    pub(in crate::node) context: Arc<Context>,
    pub(in crate::node) clock: Arc<LeaderClock>,
    pub(in crate::node) writes: Arc<WritePath>,
}

impl Proposer {
    /// `None` when this node does not lead, or the outcome is unknown.
    pub(in crate::node) async fn decide(&self, command: Command) -> Option<Outcome> {
        self.context.leading_term()?;
        let times = self.clock.times().await?;
        let random = u128::from(self.context.rng.next_u64()) << 64 | u128::from(self.context.rng.next_u64());
        let id = RequestId::made_at(times.for_request_id(&self.context.state(), SYSTEM), random);
        let request = Prepared::new(id, own_actor(&self.context.state()), Arc::from(""), command);
        let decided = self.writes.decide(request, Instant::now() + TIMEOUT).await;
        decided.inspect_err(|error| tracing::debug!(%error, "a command of the leader has no outcome")).ok()
    }
}
