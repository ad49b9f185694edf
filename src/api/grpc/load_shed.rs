//! Commands that come when so much is waiting that they would be decided too late. They are refused before anybody
//! reads them: what is done for them would keep others from being in time.

use std::sync::Arc;
use std::time::Duration;

use tonic::Status;
use tonic::codegen::http::HeaderValue;
use tonic::codegen::http::Request;

use super::DEFAULT_TIMEOUT;
use super::status;
use crate::node::Node;
use crate::node::deadline::Came;
use crate::node::deadline::timeout;
use crate::proto::v1;

/// The calls with commands that schedulers make. A stream has no time of its own: it waits for itself.
const COMMANDS: [&str; 6] = [
    "/quorate.v1.Ledger/Reserve",
    "/quorate.v1.Ledger/Commit",
    "/quorate.v1.Ledger/Release",
    "/quorate.v1.Ledger/Renew",
    "/quorate.v1.Ledger/Resize",
    "/quorate.v1.Ledger/Batch",
];

/// A call with commands that nobody has read yet.
pub(super) struct Unread {
    node: Arc<Node>,
    actor: Option<HeaderValue>,
    /// When it came, unless it was on its way for longer.
    came: Option<Came>,
    timeout: Duration,
}

impl Unread {
    pub(super) fn new<T>(node: &Arc<Node>, came: Came, request: &Request<T>) -> Option<Self> {
        let actor = || request.headers().get(v1::ACTOR_KEY).cloned();
        let timeout = || timeout(request.headers(), DEFAULT_TIMEOUT);
        let is_one = COMMANDS.contains(&request.uri().path());
        is_one.then(|| Self { node: Arc::clone(node), actor: actor(), came: Some(came), timeout: timeout() })
    }

    /// Notes that the rest of it has not come yet: that nobody has looked at it since then says nothing.
    pub(super) fn comes_in_parts(&mut self) {
        self.came = None;
    }

    /// Whether there is time for it.
    pub(super) fn check(&self) -> Result<(), Status> {
        // One that is no text is refused by whoever reads the message.
        let actor = self.actor.as_ref().and_then(|actor| actor.to_str().ok()).unwrap_or_default();
        let waited = self.came.map_or(Duration::ZERO, |Came(came)| came.elapsed());
        self.node.has_time(actor, self.timeout, waited).map_err(|error| status::failed(&error))
    }
}
