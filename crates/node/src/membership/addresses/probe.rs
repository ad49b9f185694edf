//! Who answers at an address.

use std::error::Error;
use std::time::Duration;

use quorate_engine::raft::address_book::Incarnation;
pub(in crate::membership) use quorate_engine::raft::peers::explain;
use quorate_engine::raft::peers::{PeerChannel, Purpose};
use quorate_engine::raft::types::LogId;
use quorate_engine::raft::{Member, NodeId, wire};
use quorate_proto::peer::v1 as peer;
use quorate_proto::peer::v1::relay_client::RelayClient;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::Addresses;
use super::succession::{Credentials, log_id};

/// How long a process may take to say who it is.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Found {
    /// A process with the member's key, and the newest membership in its log.
    Process { incarnation: Incarnation, membership: Option<LogId> },
    /// Nobody, or somebody else; and why.
    Nobody(String),
}

impl Found {
    pub(super) fn is(&self, process: Incarnation) -> bool {
        matches!(self, Self::Process { incarnation, .. } if *incarnation == process)
    }

    /// Whether the process there has an older membership, and so proves nothing against one that has `newer`.
    pub(super) fn is_older_than(&self, newer: Option<LogId>) -> bool {
        matches!(self, Self::Process { membership, .. } if *membership < newer)
    }

    /// Whether the member runs there as another process than this one.
    pub(super) fn is_other_than(&self, incarnation: Incarnation) -> bool {
        matches!(self, Self::Process { .. }) && !self.is(incarnation)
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
        self.challenge(id, key, address, None).await
    }

    /// A probe on behalf of a `rival`. A process that the rival has superseded stops, and counts as nobody.
    pub(super) async fn challenge(
        &self,
        id: NodeId,
        key: &str,
        address: &str,
        rival: Option<&Credentials>,
    ) -> Found {
        let request = peer::IdentifyRequest { rival: rival.map(Credentials::encode) };
        let asked = async {
            let reply = self.dial(id, address)?.identify(request).await?.into_inner();
            if !is_key_of(&reply.verifier_key, key) {
                return Err(Status::unavailable(other_data(id)));
            }
            self.take_membership(reply.committed);
            Ok(Found::Process {
                incarnation: reply.incarnation,
                membership: log_id(reply.membership_log_id)?,
            })
        };
        match timeout(PROBE_TIMEOUT, asked).await {
            Ok(Ok(found)) => found,
            Ok(Err(status)) => Found::Nobody(self.failed(address, &status)),
            Err(_) => Found::Nobody(format!("no answer within {PROBE_TIMEOUT:?}")),
        }
    }

    /// Says why a call failed. A connection to the wrong process never breaks by itself, so it is dropped: the name
    /// may lead elsewhere by now.
    pub(super) fn failed(&self, address: &str, status: &Status) -> String {
        if status.source().is_none() {
            self.context.peers.disconnect(address);
        }
        if status.code() == Code::Unimplemented {
            return "a gRPC server answers there, but it is not a node's peer port, or the node's release is before 0.1.2"
                .to_owned();
        }
        explain(status)
    }

    pub(crate) fn identify(&self, request: peer::IdentifyRequest) -> Result<peer::IdentifyReply, Status> {
        if let Some(rival) = request.rival {
            self.yield_to(&rival.try_into()?);
        }
        if self.book().is_retired() {
            return Err(Status::unavailable("the process there is superseded, and stops"));
        }
        Ok(peer::IdentifyReply {
            verifier_key: self.key.clone(),
            incarnation: self.book().incarnation(),
            membership_log_id: self.membership().log_id().map(wire::encode_log_id),
            committed: Some(wire::encode_stored_membership(&self.newest_committed())),
        })
    }
}

/// Whether the key that a process shows is the recorded one. Every node has a key to show.
pub(super) fn is_key_of(shown: &str, recorded: &str) -> bool {
    !shown.is_empty() && keys_agree(shown, recorded)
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
         twice: stop the node before you copy its data directory, and start only the copy; \
         see docs/operations/operations.md"
    )
}
