//! Answers greetings: verifies where the greeter is, reroutes to it, and as the leader records its move.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::{ChangeMembers, Precondition};
use quorate_engine::raft::address_book::Route;
use quorate_engine::raft::types::{LogId, StoredMembership};
use quorate_engine::raft::{Member, NodeId, wire};
use quorate_proto::peer::v1 as peer;
use tokio::time::timeout;
use tonic::Status;

use super::Addresses;
use super::probe::{Found, duplicate, keys_agree};
use super::succession::{Credentials, log_id};

/// How long the old process must have been silent: it may be able to call although it cannot be called.
const QUIET: Duration = Duration::from_secs(1);

/// How long recording a move may hold up a greeting. The next one tries again.
const RECORD_TIMEOUT: Duration = Duration::from_secs(1);

struct Greeter {
    id: NodeId,
    process: Credentials,
    /// As its own log has it.
    recorded: Member,
    admitted: Option<Member>,
    claim: Option<Member>,
    last_log_id: Option<LogId>,
}

impl TryFrom<peer::GreetRequest> for Greeter {
    type Error = Status;

    fn try_from(request: peer::GreetRequest) -> Result<Self, Status> {
        let recorded = request.recorded.ok_or_else(|| Status::invalid_argument("recorded is missing"))?;
        let process =
            request.credentials.ok_or_else(|| Status::invalid_argument("credentials is missing"))?;
        let (id, recorded) = wire::decode_member(recorded);
        let addresses =
            |member| Member { verifier_key: recorded.verifier_key.clone(), ..wire::decode_member(member).1 };
        Ok(Self {
            id,
            process: process.try_into()?,
            admitted: request.admitted.map(addresses),
            claim: request.claim.map(addresses),
            recorded,
            last_log_id: log_id(request.last_log_id)?,
        })
    }
}

enum Objection {
    /// It may pass.
    ForNow(String),
    /// The greeter is a copy, and has to stop.
    Fatal(String),
}

impl Addresses {
    pub(crate) async fn answer(&self, mut request: peer::GreetRequest) -> Result<peer::GreetReply, Status> {
        self.take_membership(request.committed.take());
        let greeter = Greeter::try_from(request)?;
        let membership = self.membership();
        let (problem, must_stop) = match self.verify(&greeter, &self.or_newer(self.membership())).await {
            Ok(()) => (String::new(), false),
            Err(Objection::ForNow(problem)) => (problem, false),
            Err(Objection::Fatal(problem)) => (problem, true),
        };
        let route =
            self.book().route(greeter.id).filter(|route| route.incarnation == greeter.process.incarnation);
        let accepted_at = route.map(|route| route.address).unwrap_or_default();
        // What it merely reads in its own log, which may lag, is no move.
        let moved = greeter.admitted.filter(|at| *at != greeter.recorded && at.peer_address == accepted_at);
        if let Some(moved) = moved {
            self.record(greeter.id, moved, &membership).await;
        }
        Ok(peer::GreetReply {
            verifier_key: self.key.clone(),
            accepted_at,
            problem,
            must_stop,
            has_moved: self.has_moved(),
            committed: Some(wire::encode_stored_membership(&self.newest_committed())),
            hints: self.hints(),
        })
    }

    /// Whether this process has started elsewhere than the membership says.
    fn has_moved(&self) -> bool {
        let wanted = self.state().claim.clone().or_else(|| self.book().own());
        let addresses = wanted.zip(self.book().recorded(self.context.id));
        !self.book().was_home()
            && addresses.is_some_and(|(wanted, recorded)| wanted.peer_address != recorded.peer_address)
    }

    /// Routes to the greeter, at the first address that it names and answers at.
    async fn verify(&self, greeter: &Greeter, membership: &StoredMembership) -> Result<(), Objection> {
        let (me, id, incarnation) = (self.context.id, greeter.id, greeter.process.incarnation);
        let Some(recorded) = membership.get_node(&id) else {
            // A node that is still catching up knows no better.
            let is_informed = *membership.log_id() > greeter.last_log_id;
            let problem = format!("node {me} says that node {id} is no longer a member");
            return if is_informed { Err(Objection::ForNow(problem)) } else { Ok(()) };
        };
        if !keys_agree(&recorded.verifier_key, &greeter.recorded.verifier_key) {
            return Err(Objection::ForNow(format!("node {me} knows node {id} with other data than this")));
        }
        // A membership that is not committed may have been replaced in a log that goes further.
        let committed = self.newest_committed();
        let binding = if greeter.last_log_id < *membership.log_id() { membership } else { &committed };
        if let Some(problem) = self.left_behind(id, &greeter.process, binding).await {
            return Err(Objection::Fatal(problem));
        }
        let mut route = self.book().route(id);
        let current = route.as_ref().map_or(&recorded.peer_address, |route| &route.address).clone();
        let mut lost = None;
        if route.as_ref().is_none_or(|route| route.incarnation != incarnation) {
            match self.challenge(id, &recorded.verifier_key, &current, Some(&greeter.process)).await {
                Found::Nobody(why) => lost = Some(self.unreachable(id, &current, &why)),
                found if found.is_other_than(incarnation) => {
                    return Err(self.object_to_duplicate(greeter, &found, &current));
                }
                _ => route = Some(self.reroute(greeter, route.as_ref(), &current)?),
            }
        }
        self.follow(greeter, route.as_ref(), &current, lost).await
    }

    /// Another process answers as the greeter's member. An older membership never stops a newer one.
    fn object_to_duplicate(&self, greeter: &Greeter, found: &Found, address: &str) -> Objection {
        let (me, id, newer) = (self.context.id, greeter.id, greeter.process.membership);
        if found.is_older_than(newer) {
            return Objection::ForNow(format!(
                "node {me} finds another process of node {id} at {address}, which may have older data"
            ));
        }
        Objection::Fatal(duplicate(id, address))
    }

    /// Leaves the `current` address for one that the greeter prefers. `lost` says why it does not answer there.
    async fn follow(
        &self,
        greeter: &Greeter,
        route: Option<&Route>,
        current: &str,
        mut lost: Option<Objection>,
    ) -> Result<(), Objection> {
        let (me, id, incarnation) = (self.context.id, greeter.id, greeter.process.incarnation);
        let mut refused = None;
        for wanted in greeter.claim.iter().chain(&greeter.admitted).map(|member| &member.peer_address) {
            match (wanted == current, lost.is_some()) {
                (true, false) => break,
                (true, true) => continue,
                (false, true) if self.book().heard_another(id, incarnation, QUIET) => {
                    let problem = format!("node {me} has just heard from node {id} at {current}");
                    return Err(Objection::ForNow(problem));
                }
                (false, _) => {}
            }
            let why = match self.probe(id, &greeter.recorded.verifier_key, wanted).await {
                Found::Nobody(why) => why,
                found if found.is_other_than(incarnation) => "another process answers there".to_owned(),
                _ => {
                    self.reroute(greeter, route, wanted)?;
                    tracing::info!(node = id, from = current, to = wanted, "a member has another address");
                    lost = None;
                    break;
                }
            };
            refused.get_or_insert(self.unreachable(id, wanted, &why));
        }
        refused.or(lost).map_or(Ok(()), Err)
    }

    fn unreachable(&self, id: NodeId, address: &str, why: &str) -> Objection {
        Objection::ForNow(format!("node {} cannot reach node {id} at {address}: {why}", self.context.id))
    }

    fn reroute(
        &self,
        greeter: &Greeter,
        expected: Option<&Route>,
        address: &str,
    ) -> Result<Route, Objection> {
        let route = Route { address: address.to_owned(), incarnation: greeter.process.incarnation };
        if self.book().reroute(greeter.id, expected, route.clone()) {
            // A process that has just started may not know where this node is either.
            self.wake.notify_one();
            return Ok(route);
        }
        Err(Objection::ForNow(format!("another greeting of node {} has come between", greeter.id)))
    }

    /// As the leader, writes a member's addresses to the membership, unless that has changed since it was `seen`.
    pub(super) async fn record(&self, id: NodeId, member: Member, seen: &StoredMembership) {
        let is_joint = seen.membership().get_joint_config().len() > 1;
        let is_news = seen.get_node(&id).is_some_and(|recorded| *recorded != member);
        let is_settled = self.committed_membership().log_id() == seen.log_id();
        if is_joint || !is_news || !is_settled || !self.context.can_change_membership() {
            return;
        }
        let Ok(_recording) = self.recording.try_lock() else { return };
        let change = ChangeMembers::SetNodes(BTreeMap::from([(id, member.clone())]));
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *seen.log_id() };
        match timeout(RECORD_TIMEOUT, self.context.raft.change_membership_if(change, true, [unchanged])).await
        {
            Ok(Ok(_)) => tracing::info!(
                node = id,
                clients = member.client_address,
                peers = member.peer_address,
                "the membership has a member's new addresses"
            ),
            Ok(Err(error)) => tracing::debug!(node = id, %error, "a move is not recorded yet"),
            Err(_) => tracing::debug!(node = id, "a move is not recorded yet"),
        }
    }
}
