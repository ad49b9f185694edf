//! Greets the other members, admits this process on their answers, and says why a member cannot be reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{join_all, join3};
use quorate_engine::raft::types::StoredMembership;
use quorate_engine::raft::{Member, NodeId, wire};
use quorate_proto::peer::v1 as peer;
use tokio::time::{Instant, timeout};
use tonic::Status;

use super::Addresses;
use super::clearance::is_cleared;
use super::probe::{duplicate, is_key_of, other_data};

/// Between two rounds of greetings.
const PERIOD: Duration = Duration::from_secs(1);

/// The same while there is no leader, a link has a problem, or this node's move is not recorded.
const URGENT_PERIOD: Duration = Duration::from_millis(200);

/// How long a process stays out of Raft at its start, unless every member answers sooner. A member that has moved
/// meanwhile greets it twice in this time, so that it fences the old address before it votes.
const STARTUP_HOLD: Duration = Duration::from_millis(500);

/// Covers the probes that the other node makes before it answers.
const GREET_TIMEOUT: Duration = Duration::from_secs(7);

/// Greets until the node is gone.
pub(crate) async fn run(addresses: Weak<Addresses>) {
    let Some((raft, wake)) = addresses.upgrade().map(|it| (it.context.raft.clone(), Arc::clone(&it.wake)))
    else {
        return;
    };
    // Until the engine has answered once, its metrics show no members.
    if raft.with_raft_state(|_| ()).await.is_err() {
        return;
    }
    drop(raft);
    if let Some(addresses) = addresses.upgrade() {
        addresses.book().hold_until(Some(Instant::now() + STARTUP_HOLD));
    }
    while let Some(addresses) = addresses.upgrade() {
        addresses.round().await;
        let period = if addresses.is_urgent() { URGENT_PERIOD } else { PERIOD };
        drop(addresses);
        // Either is the time for the next round.
        let _ = timeout(period, wake.notified()).await;
    }
}

type Answer = Result<peer::GreetReply, String>;

impl Addresses {
    fn is_urgent(&self) -> bool {
        let Some(recorded) = self.book().recorded(self.context.id) else { return false };
        self.context.leader().is_none()
            || self.book().own() != Some(recorded)
            || !self.state().links.is_empty()
    }

    async fn round(&self) {
        let (me, membership) = (self.context.id, self.membership());
        let Some(recorded) = membership.get_node(&me) else {
            self.book().admit_at_home();
            self.book().hold_until(None);
            self.state().links.clear();
            return;
        };
        let claim = self.state().claim.clone();
        let is_elsewhere = claim.as_ref().is_some_and(|claim| claim.peer_address != recorded.peer_address);
        if !is_elsewhere && membership.voter_ids().eq([me]) {
            self.book().admit_at_home();
            self.book().hold_until(None);
        }
        let newest = self.or_newer(Arc::clone(&membership));
        if let Some(problem) = self.left_behind(me, &self.credentials(), &newest).await {
            return self.stop(problem);
        }
        let request = self.greeting(recorded, claim.as_ref());
        let others = newest.nodes().filter(|(id, _)| **id != me);
        let greetings = others.map(async |(id, member)| (*id, self.greet(*id, member, &request).await));
        let (is_alone, answers, ()) =
            join3(self.is_the_only_process(recorded), join_all(greetings), self.look_for_moves(&newest))
                .await;
        let have_all_answered = answers.iter().all(|(_, answer)| answer.is_ok());
        let Some(replies) = self.note(answers).filter(|_| is_alone) else { return };
        if have_all_answered {
            self.book().hold_until(None);
        }
        self.learn(&replies, &membership);
        let problem = self.settle(claim, recorded, &replies).await;
        let before = std::mem::replace(&mut self.state().problem, problem.clone());
        if let Some(problem) = problem.filter(|problem| Some(problem) != before.as_ref()) {
            tracing::warn!("{problem}");
        }
        if let Some(own) = self.book().own().filter(|own| own != recorded) {
            self.record(me, own, &membership).await;
        }
    }

    fn greeting(&self, recorded: &Member, claim: Option<&Member>) -> peer::GreetRequest {
        let encode = |member: &Member| wire::encode_member(self.context.id, member);
        peer::GreetRequest {
            recorded: Some(encode(recorded)),
            credentials: Some(self.credentials().encode()),
            admitted: self.book().own().as_ref().map(encode),
            claim: claim.map(encode),
            last_log_id: self.last_log_id().map(wire::encode_log_id),
            committed: Some(wire::encode_stored_membership(&self.newest_committed())),
        }
    }

    /// A process that waits calls its own recorded address. If the call arrives here, that admits it.
    async fn is_the_only_process(&self, recorded: &Member) -> bool {
        if !self.book().is_waiting() {
            return true;
        }
        let (me, address) = (self.context.id, &recorded.peer_address);
        let own = self.credentials();
        let found = self.challenge(me, &self.key, address, Some(&own)).await;
        let is_duplicate = found.is_other_than(own.incarnation);
        if is_duplicate && !found.is_older_than(own.membership) {
            self.stop(duplicate(me, address));
        }
        !is_duplicate
    }

    /// At the start, asks where the configuration has a member too: a stale process may answer at its recorded address.
    async fn look_for_moves(&self, membership: &StoredMembership) {
        let others = self.context.configured_members.iter().filter(|(id, _)| *id != self.context.id);
        let probes = others.filter_map(|(id, Member { peer_address, .. })| {
            let recorded = membership.get_node(id).filter(|it| it.peer_address != *peer_address)?;
            Some(self.probe(*id, &recorded.verifier_key, peer_address))
        });
        if self.book().is_held() {
            join_all(probes).await;
        }
    }

    /// Tries the address that this node calls, then those from the configuration and from other nodes.
    async fn greet(&self, id: NodeId, member: &Member, request: &peer::GreetRequest) -> Answer {
        let configured = self.context.configured_members.iter().find(|(other, _)| *other == id);
        let hint = self.state().hints.get(&id).cloned();
        let mut addresses = vec![self.book().address_of(id, member)];
        for address in configured.map(|(_, member)| member.peer_address.clone()).into_iter().chain(hint) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let mut failures = Vec::new();
        for address in &addresses {
            match self.greet_at(id, member, address, request.clone()).await {
                Ok(mut reply) => {
                    if reply.problem.is_empty()
                        && let Some(failure) = failures.first()
                        && self.book().address_of(id, member) != *address
                    {
                        reply.problem = format!(
                            "cannot reach node {id} {failure}; it answers at {address}, but has not been \
                             accepted there"
                        );
                    }
                    return Ok(reply);
                }
                Err(why) => failures.push(format!("at {address}: {why}")),
            }
        }
        Err(format!("cannot reach node {id} {}", failures.join("; nor ")))
    }

    async fn greet_at(
        &self,
        id: NodeId,
        member: &Member,
        address: &str,
        request: peer::GreetRequest,
    ) -> Answer {
        let asked = async {
            let reply = self.dial(id, address)?.greet(request).await?.into_inner();
            if !is_key_of(&reply.verifier_key, &member.verifier_key) {
                return Err(Status::unavailable(other_data(id)));
            }
            // At once: another member may hold up the round.
            self.take_membership(reply.committed.clone());
            if reply.must_stop {
                self.stop(reply.problem.clone());
            }
            Ok(reply)
        };
        match timeout(GREET_TIMEOUT, asked).await {
            Ok(answer) => answer.map_err(|status| self.failed(address, &status)),
            Err(_) => Err(format!("no answer within {GREET_TIMEOUT:?}")),
        }
    }

    /// Keeps what went wrong for `cluster status`, and logs each change. `None` when this process has to stop.
    fn note(&self, answers: Vec<(NodeId, Answer)>) -> Option<BTreeMap<NodeId, peer::GreetReply>> {
        if self.book().is_retired() {
            return None;
        }
        let (mut replies, mut links) = (BTreeMap::new(), BTreeMap::new());
        let before = self.state().links.clone();
        for (id, answer) in answers {
            let problem = match answer {
                Ok(reply) => replies.entry(id).or_insert(reply).problem.clone(),
                Err(problem) => problem,
            };
            if !problem.is_empty() {
                if before.get(&id) != Some(&problem) {
                    tracing::warn!(node = id, "{problem}");
                }
                links.insert(id, problem);
            } else if before.contains_key(&id) {
                tracing::info!(node = id, "a member is reachable again");
                if let Some(member) = self.book().recorded(id) {
                    self.context.peers.resolve_again(&self.book().address_of(id, &member));
                }
            }
        }
        self.state().links = links;
        Some(replies)
    }

    /// Takes in what the others know of addresses.
    fn learn(&self, replies: &BTreeMap<NodeId, peer::GreetReply>, own: &StoredMembership) {
        for reply in replies.values() {
            self.take_hints(reply.hints.clone());
            let Ok(committed) = wire::decode_stored_membership(reply.committed.clone()) else { continue };
            // The move was committed, and this node stopped before the entry reached it.
            let is_here = |member: &&Member| member.peer_address == reply.accepted_at;
            if let Some(member) = committed.get_node(&self.context.id).filter(is_here)
                && committed.log_id() > own.log_id()
                && self.book().is_waiting()
            {
                self.book().admit_at(member.clone());
            }
        }
    }

    /// Admits this process at the addresses that it claims, or says why not.
    async fn settle(
        &self,
        claim: Option<Member>,
        recorded: &Member,
        replies: &BTreeMap<NodeId, peer::GreetReply>,
    ) -> Option<String> {
        let own = self.book().own();
        let Some(claim) =
            claim.clone().filter(|claim| own.is_some() || claim.peer_address != recorded.peer_address)
        else {
            return own.is_none().then(|| self.unreached(&recorded.peer_address));
        };
        if own.as_ref().is_none_or(|own| own.peer_address != claim.peer_address)
            && let Err(problem) = self.check_cleared(&claim, own.as_ref(), replies).await
        {
            return Some(problem);
        }
        let mut state = self.state();
        // `cluster move` may have brought another claim meanwhile.
        let is_there = |own: &Member| {
            (&own.client_address, &own.peer_address) == (&claim.client_address, &claim.peer_address)
        };
        if state.claim.take_if(|current| *current == claim).is_some() && !own.as_ref().is_some_and(is_there) {
            tracing::info!(clients = claim.client_address, peers = claim.peer_address, "this node has moved");
            self.book().admit_at(claim);
            self.wake.notify_one();
        }
        None
    }

    fn unreached(&self, address: &str) -> String {
        let me = self.context.id;
        // A valid certificate with another name means that another node has the address.
        let is_of_certificates = |link: &String| {
            link.contains("TLS handshake") && link.contains("certificate") && !link.contains("for name")
        };
        let advice = match self.state().links.values().any(is_of_certificates) {
            true => "its TLS handshakes fail: check tls.certificate and tls.ca".to_owned(),
            false => format!(
                "if it has moved, run: quorate cluster move {me} --client-address HOST:PORT --peer-address HOST:PORT"
            ),
        };
        format!("no call to {address} has reached node {me}, so it neither votes nor replicates; {advice}")
    }

    async fn check_cleared(
        &self,
        claim: &Member,
        own: Option<&Member>,
        replies: &BTreeMap<NodeId, peer::GreetReply>,
    ) -> Result<(), String> {
        let (me, address) = (self.context.id, &claim.peer_address);
        let those = |is: &dyn Fn(&peer::GreetReply) -> bool| -> BTreeSet<NodeId> {
            replies.iter().filter(|(_, reply)| is(reply)).map(|(id, _)| *id).collect()
        };
        let (accepted, moved) =
            (those(&|reply| reply.accepted_at == *address), those(&|reply| reply.has_moved));
        // An address that works is not given up for one that nobody has tried: the configuration may be stale.
        if let Some(own) = own.filter(|_| accepted.is_empty())
            && !self.probe(me, &self.key, address).await.is(self.book().incarnation())
        {
            return Err(format!(
                "node {me} stays at {}, because it does not answer at {address}; correct its own entry in members",
                own.peer_address
            ));
        }
        let newest = self.or_newer(self.membership());
        let mut configs = newest.membership().get_joint_config().iter();
        if self.state().is_forced || configs.all(|voters| is_cleared(me, voters, &accepted, &moved)) {
            return Ok(());
        }
        let missing = newest.voter_ids().filter(|id| *id != me && !accepted.contains(id));
        Err(format!(
            "node {me} waits for more voters to accept its new address {address} (missing: {}); see \"Changing \
             addresses\" in docs/operations/operations.md",
            missing.map(|id| format!("node {id}")).collect::<Vec<_>>().join(", ")
        ))
    }
}
