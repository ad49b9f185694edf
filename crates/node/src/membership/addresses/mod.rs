//! Address changes.
//!
//! Only a member says where it is: by its own entry in `members`, or as `cluster move` tells it. The entries of other
//! nodes are just places to look, so a stale configuration moves nobody.
//!
//! 1. Every member greets every other regularly, and says which addresses it claims.
//! 2. The one greeted checks that no other process answers as that member and that the greeter answers at the new
//!    address. From then on it calls the new address, and fences the old one.
//! 3. The member takes no part in Raft until so many voters have done so that the old process, should it still run
//!    behind a partition, cannot form a quorum.
//! 4. The leader records the addresses in the membership.
//!
//! Steps 1 to 3 need no leader, so a cluster whose nodes have all moved forms again.
//!
//! | file | subject |
//! |---|---|
//! | `greet` | steps 1 and 3, and why members cannot be reached |
//! | `accept` | steps 2 and 4 |
//! | `clearance` | how many voters are enough |
//! | `probe` | who answers at an address |
//! | `succession` | which of two data directories is the member, and moves that this node has missed |
//! | `relocate` | `cluster move` |

mod accept;
mod clearance;
pub(crate) mod greet;
mod probe;
mod relocate;
mod succession;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_engine::raft::address_book::AddressBook;
use quorate_engine::raft::types::StoredMembership;
use quorate_engine::raft::wire::encode_member;
use quorate_engine::raft::{Member, NodeId};
use quorate_proto::v1;
use tokio::sync::Notify;

pub(super) use self::probe::explain;
use crate::context::Context;

/// Keeps this node's address book right.
pub(crate) struct Addresses {
    context: Arc<Context>,
    key: String,
    state: Mutex<State>,
    /// Starts the next round of greetings early.
    wake: Arc<Notify>,
    /// Held while a move is written to the membership.
    recording: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// Where this node wants to be, until it is admitted there.
    claim: Option<Member>,
    /// The operator vouches that the old process is gone.
    is_forced: bool,
    /// Where other nodes reach the members.
    hints: BTreeMap<NodeId, String>,
    /// The newest committed membership that another node has shown.
    newer: Option<Arc<StoredMembership>>,
    /// What went wrong in the last greeting of each member.
    links: BTreeMap<NodeId, String>,
    /// Why this node is not where it wants to be.
    problem: Option<String>,
}

impl Addresses {
    /// From now on this process takes no part in Raft until [`greet::run`] or a call admits it.
    pub(crate) fn new(context: Arc<Context>, key: String) -> Self {
        context.peers.address_book().attach(&context.raft, context.rng.next_u64());
        let own = context.configured_members.iter().find(|(id, _)| *id == context.id);
        let claim = own.map(|(_, own)| Member { verifier_key: key.clone(), ..own.clone() });
        let state = Mutex::new(State { claim, ..State::default() });
        Self { context, key, state, wake: Arc::default(), recording: tokio::sync::Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn book(&self) -> &AddressBook {
        self.context.peers.address_book()
    }

    /// The newest membership in this node's log.
    fn membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.context.raft.server_metrics().borrow_watched().membership_config)
    }

    fn committed_membership(&self) -> Arc<StoredMembership> {
        Arc::clone(&self.context.raft.server_metrics().borrow_watched().committed_membership_config)
    }

    /// Why this node is not where it wants to be.
    pub(super) fn problem(&self) -> Option<String> {
        let is_waiting = self.book().is_waiting();
        let state = self.state();
        state.problem.clone().filter(|_| is_waiting || state.claim.is_some())
    }

    pub(super) fn link_problems(&self) -> Vec<v1::LinkProblem> {
        let problem =
            |(id, problem): (&NodeId, &String)| v1::LinkProblem { node_id: *id, problem: problem.clone() };
        self.state().links.iter().map(problem).collect()
    }

    /// The members, for clients.
    pub(crate) fn list(&self) -> v1::ListMembersResponse {
        v1::ListMembersResponse {
            members: self.membership().nodes().map(|(id, member)| encode_member(*id, member)).collect(),
            verifier_key: self.key.clone(),
            leader_id: self.context.leader().map_or(0, |(leader, _)| leader),
        }
    }

    /// The members, each with the peer address at which this node calls it.
    fn hints(&self) -> Vec<v1::Member> {
        let own = self.state().claim.clone().or_else(|| self.book().own());
        let hint = |(id, member): (&NodeId, &Member)| match own.as_ref().filter(|_| *id == self.context.id) {
            Some(own) => encode_member(*id, own),
            None => {
                v1::Member { peer_address: self.book().address_of(*id, member), ..encode_member(*id, member) }
            }
        };
        self.membership().nodes().map(hint).collect()
    }

    fn take_hints(&self, hints: Vec<v1::Member>) {
        // What the membership says is tried anyway, and must not displace a newer address.
        let mut state = self.state();
        for hint in hints {
            let is_news = |recorded: Member| recorded.peer_address != hint.peer_address;
            if self.book().recorded(hint.node_id).is_none_or(is_news) {
                state.hints.insert(hint.node_id, hint.peer_address);
            }
        }
    }
}
