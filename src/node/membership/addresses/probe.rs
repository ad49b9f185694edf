//! Who answers at an address.

use std::error::Error;
use std::time::Duration;

use tokio::time::timeout;
use tonic::Code;
use tonic::Status;

use super::Addresses;
use crate::proto::peer::v1 as peer;
use crate::proto::peer::v1::relay_client::RelayClient;
use crate::raft::Member;
use crate::raft::NodeId;
use crate::raft::address_book::Incarnation;
use crate::raft::peers::PeerChannel;
use crate::raft::peers::Purpose;

/// How long a process may take to say who it is.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Found {
    /// A process with the member's key.
    Process(Incarnation),
    /// A process with the member's id, of a release that cannot say more.
    OlderRelease,
    /// Nobody, or somebody else; and why.
    Nobody(String),
}

impl Found {
    /// Whether the member runs there as another process than this one.
    pub(super) fn is_other_than(&self, incarnation: Incarnation) -> bool {
        !matches!(self, Self::Nobody(_)) && *self != Self::Process(incarnation)
    }
}

impl Addresses {
    /// A client of exactly this address. It names no key, because a node that is called with another key than its own
    /// stops, and the address may be a stranger's by now.
    pub(super) fn dial(&self, id: NodeId, address: &str) -> Result<RelayClient<PeerChannel>, Status> {
        let member = Member { peer_address: address.to_owned(), ..Member::default() };
        self.context.peers.channel(id, &member, Purpose::Relay).map(RelayClient::new)
    }

    pub(super) async fn probe(&self, id: NodeId, key: &str, address: &str) -> Found {
        let asked = async { self.dial(id, address)?.identify(peer::IdentifyRequest {}).await };
        let problem = match timeout(PROBE_TIMEOUT, asked).await {
            Ok(Ok(reply)) if keys_agree(&reply.get_ref().verifier_key, key) => {
                return Found::Process(reply.get_ref().incarnation);
            }
            Ok(Ok(_)) => other_data(id),
            Ok(Err(status)) if status.code() == Code::Unimplemented => return Found::OlderRelease,
            Ok(Err(status)) if status.source().is_some() => return Found::Nobody(explain(&status)),
            Ok(Err(status)) => explain(&status),
            Err(_) => return Found::Nobody(format!("no answer within {PROBE_TIMEOUT:?}")),
        };
        // The name may lead elsewhere by now.
        self.context.peers.disconnect(address);
        Found::Nobody(problem)
    }

    pub(in crate::node) fn identify(&self) -> peer::IdentifyReply {
        peer::IdentifyReply { verifier_key: self.key.clone(), incarnation: self.book().incarnation() }
    }
}

/// A member of a restored cluster has no key until the first leader records it.
pub(super) fn keys_agree(one: &str, other: &str) -> bool {
    one == other || one.is_empty() || other.is_empty()
}

pub(super) fn other_data(id: NodeId) -> String {
    format!("the process there has other data than node {id} joined the cluster with")
}

pub(super) fn duplicate(id: NodeId, address: &str) -> String {
    format!(
        "node {id} already runs at {address}, and this process has a copy of its data; a member must never run \
         twice: stop the node before you copy its data directory, and start only the copy; see docs/operations.md"
    )
}

/// Why a call to another node failed: its refusal, or the root cause of a transport error.
pub(in crate::node::membership) fn explain(status: &Status) -> String {
    let Some(cause) = std::iter::successors(status.source(), |&error| error.source()).last() else {
        return status.message().to_owned();
    };
    cause.to_string()
}
