//! `cluster move`: tells a member its new addresses, which it then claims as it would those of its configuration.

use std::time::Duration;

use quorate_engine::raft::wire::{decode_member, encode_member};
use quorate_engine::raft::{Member, NodeId};
use quorate_proto::peer::v1 as peer;
use quorate_proto::v1;
use tokio::time::{Instant, sleep, timeout};

use super::Addresses;
use super::probe::{Found, PROBE_TIMEOUT, explain};
use crate::membership::changes::check_addresses;
use crate::{Error, ErrorKind};

const POLL: Duration = Duration::from_millis(20);

impl Addresses {
    /// Returns once this node has seen the move committed. It needs no leader to begin, as it may bring one back.
    pub(crate) async fn move_node(
        &self,
        request: v1::MoveNodeRequest,
        deadline: Instant,
    ) -> Result<v1::MoveNodeResponse, Error> {
        let id = request.node_id;
        if request.client_address.is_empty() && request.peer_address.is_empty() {
            let problem =
                "client_address and peer_address are both empty; give the one that changes, or both";
            return Err(Error::new(ErrorKind::Invalid, problem));
        }
        let recorded = self.context.known(id)?;
        let or = |given: String, kept: &String| if given.is_empty() { kept.clone() } else { given };
        let wanted = Member {
            client_address: or(request.client_address, &recorded.client_address),
            peer_address: or(request.peer_address, &recorded.peer_address),
            verifier_key: recorded.verifier_key.clone(),
        };
        check_addresses(&self.context, id, &wanted, "")?;
        check_advertisable(&wanted)?;
        self.check_runs_only_at(id, &recorded, &wanted.peer_address).await?;

        // The rest of the time is for the reason to reach the caller.
        let give_up = deadline - deadline.saturating_duration_since(Instant::now()) / 5;
        let member = Some(encode_member(id, &wanted));
        let message =
            peer::RelocateRequest { member: member.clone(), force: request.force, hints: self.hints() };
        self.tell(id, &wanted.peer_address, message.clone()).await?;
        while self.committed_membership().get_node(&id) != Some(&wanted) {
            if Instant::now() >= give_up {
                let problem = self.tell(id, &wanted.peer_address, message).await?;
                let problem = if problem.is_empty() { "no leader has recorded it" } else { &problem };
                return Err(Error::unavailable(format!(
                    "the move is not complete, and may be yet: {problem}"
                )));
            }
            sleep(POLL).await;
        }
        Ok(v1::MoveNodeResponse { member })
    }

    async fn check_runs_only_at(&self, id: NodeId, recorded: &Member, address: &str) -> Result<(), Error> {
        let incarnation = match self.probe(id, &recorded.verifier_key, address).await {
            Found::Process { incarnation, .. } => incarnation,
            Found::Nobody(why) => {
                return Err(Error::refused(format!(
                    "node {id} does not answer at {address} ({why}); start it there first, with its data directory"
                )));
            }
        };
        let old = self.book().address_of(id, recorded);
        if old != address && self.probe(id, &recorded.verifier_key, &old).await.is_other_than(incarnation) {
            return Err(Error::refused(format!(
                "node {id} still runs at {old}, and the process at {address} has a copy of its data; a member must \
                 never run twice"
            )));
        }
        Ok(())
    }

    /// Returns what stands in the way, as the moving node sees it.
    async fn tell(&self, id: NodeId, address: &str, message: peer::RelocateRequest) -> Result<String, Error> {
        let told = async { self.dial(id, address)?.relocate(message).await };
        let why = match timeout(PROBE_TIMEOUT, told).await {
            Ok(Ok(reply)) => return Ok(reply.into_inner().problem),
            Ok(Err(status)) => explain(&status),
            Err(_) => format!("no answer within {PROBE_TIMEOUT:?}"),
        };
        Err(Error::unavailable(format!("tell node {id} at {address} of its move: {why}")))
    }

    /// This node is the one that moves.
    pub(crate) fn relocate(&self, request: peer::RelocateRequest) -> Result<peer::RelocateReply, Error> {
        let member = request.member.ok_or_else(|| Error::new(ErrorKind::Invalid, "member is missing"))?;
        let (id, claim) = decode_member(member);
        if id != self.context.id || claim.verifier_key != self.key {
            return Err(Error::refused(format!("this process does not have the data of node {id}")));
        }
        self.take_hints(request.hints);
        let problem = self.problem().unwrap_or_default();
        let mut state = self.state();
        (state.claim, state.is_forced) = (Some(claim), request.force);
        self.wake.notify_one();
        Ok(peer::RelocateReply { problem })
    }
}

/// As for an entry of `members`.
fn check_advertisable(member: &Member) -> Result<(), Error> {
    let is_wildcard = |address: &&String| address.starts_with("0.0.0.0:") || address.starts_with("[::]:");
    let problem = match [&member.client_address, &member.peer_address].into_iter().find(is_wildcard) {
        Some(address) => format!("others cannot connect to {address}; name the member's host"),
        None if member.client_address == member.peer_address => {
            format!("clients and peers need different addresses, and both are {}", member.peer_address)
        }
        None => return Ok(()),
    };
    Err(Error::new(ErrorKind::Invalid, problem))
}
