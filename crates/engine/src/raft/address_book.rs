//! Tracks which process represents each member, and whether this process may act as a member itself.
//!
//! A process started on a copy of a data directory has the member's key, so the key cannot distinguish it from the
//! original. The address can, because only one process answers there. `node::membership::addresses` decides which
//! process is the member; `peers` and `fence` enforce the decision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::time::Instant;

use super::Raft;
use super::types::{Member, NodeId, TypeConfig};

/// A random number that tells one process of a member from another.
pub type Incarnation = u64;

/// Whether this process may send and answer Raft calls.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Not yet: it may be a copy that runs beside the member.
    Waiting,
    /// Calls to the address in the membership reach it, or it is no member yet.
    #[default]
    Home,
    /// Enough voters have accepted it at these addresses.
    Moved(Member),
}

/// An address at which a process was seen to answer with the member's key. It overrides the membership, which may
/// lag or have no quorum to change it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Route {
    pub address: String,
    pub incarnation: Incarnation,
}

/// Keeps a process out of Raft wherever it is admitted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Hold {
    #[default]
    None,
    /// It has not begun to greet.
    Starting,
    /// The others may yet tell it of moves that it has missed.
    Until(Instant),
    /// It has to stop.
    ForGood,
}

pub struct AddressBook {
    me: NodeId,
    engine: OnceLock<(Incarnation, WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>)>,
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    standing: Standing,
    hold: Hold,
    was_home: bool,
    /// Every peer address that this process has moved to.
    moved_to: BTreeSet<String>,
    routes: BTreeMap<NodeId, Route>,
    /// The last Raft call that was accepted from each member.
    heard: BTreeMap<NodeId, (Incarnation, Instant)>,
}

impl AddressBook {
    /// One that restricts nothing until [`Self::attach`].
    pub(super) fn new(me: NodeId) -> Self {
        Self { me, engine: OnceLock::new(), entries: Mutex::default() }
    }

    /// Follows the membership of this engine. The process waits from now on, until it is admitted.
    pub fn attach(&self, raft: &Raft, incarnation: Incarnation) {
        self.engine.get_or_init(|| (incarnation, raft.server_metrics()));
        let mut entries = self.entries();
        (entries.standing, entries.hold) = (Standing::Waiting, Hold::Starting);
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().expect("nothing panics while it holds the address book")
    }

    pub fn incarnation(&self) -> Incarnation {
        self.engine.get().map_or(0, |(incarnation, _)| *incarnation)
    }

    /// A member as this node's newest membership has it.
    pub fn recorded(&self, id: NodeId) -> Option<Member> {
        self.engine.get()?.1.borrow_watched().membership_config.get_node(&id).cloned()
    }

    pub(crate) fn standing(&self) -> Standing {
        self.entries().standing.clone()
    }

    pub fn is_waiting(&self) -> bool {
        self.entries().standing == Standing::Waiting
    }

    /// Whether this process may send and answer Raft calls now.
    pub(crate) fn may_act(&self) -> bool {
        !self.is_waiting() && !self.is_held()
    }

    pub fn is_held(&self) -> bool {
        match self.entries().hold {
            Hold::None => false,
            Hold::Until(end) => Instant::now() < end,
            Hold::Starting | Hold::ForGood => true,
        }
    }

    /// Sets when the hold that began with [`Self::attach`] ends; `None` ends it now.
    pub fn hold_until(&self, end: Option<Instant>) {
        let mut entries = self.entries();
        if entries.hold != Hold::ForGood {
            entries.hold = end.map_or(Hold::None, Hold::Until);
        }
    }

    /// This process never acts as the member again.
    pub fn retire(&self) {
        self.entries().hold = Hold::ForGood;
    }

    pub fn is_retired(&self) -> bool {
        self.entries().hold == Hold::ForGood
    }

    pub fn moved_to(&self) -> BTreeSet<String> {
        self.entries().moved_to.clone()
    }

    /// Whether the address in the membership has ever reached this process.
    pub fn was_home(&self) -> bool {
        self.entries().was_home
    }

    /// The addresses at which this process acts as the member.
    pub fn own(&self) -> Option<Member> {
        match self.standing() {
            Standing::Waiting => None,
            Standing::Home => self.recorded(self.me),
            Standing::Moved(member) => Some(member),
        }
    }

    pub fn admit_at_home(&self) {
        let mut entries = self.entries();
        if entries.standing == Standing::Waiting {
            (entries.standing, entries.was_home) = (Standing::Home, true);
        }
    }

    pub fn admit_at(&self, member: Member) {
        let mut entries = self.entries();
        entries.moved_to.insert(member.peer_address.clone());
        entries.standing = Standing::Moved(member);
    }

    /// A call to this address has arrived here.
    pub(super) fn reached_at(&self, dialed: &str) {
        if self.is_waiting() && self.recorded(self.me).is_some_and(|own| own.peer_address == dialed) {
            self.admit_at_home();
        }
    }

    pub fn route(&self, id: NodeId) -> Option<Route> {
        self.entries().routes.get(&id).cloned()
    }

    /// Where to call a node. One without a key is no member, or is being probed: its address is taken as given.
    pub fn address_of(&self, id: NodeId, member: &Member) -> String {
        let route = self.route(id).filter(|_| !member.verifier_key.is_empty());
        route.map_or_else(|| member.peer_address.clone(), |route| route.address)
    }

    /// Compare-and-set, so that of two processes that claim a member at once only one is accepted.
    pub fn reroute(&self, id: NodeId, expected: Option<&Route>, route: Route) -> bool {
        let mut entries = self.entries();
        let is_current = entries.routes.get(&id) == expected;
        if is_current {
            entries.routes.insert(id, route);
        }
        is_current
    }

    /// Follows a committed move that this node's log lacks, and so fences whatever runs at the old address. A route
    /// to a third address stays: it may be a later move.
    pub fn follow_move(&self, id: NodeId, from: &str, to: &str) {
        let mut entries = self.entries();
        if entries.routes.get(&id).is_none_or(|route| route.address == from) {
            // No process has been seen there yet.
            entries.routes.insert(id, Route { address: to.to_owned(), incarnation: 0 });
        }
    }

    /// Accepts a Raft call from a process that says where it is, or returns the address at which the member is known.
    pub(super) fn accept(&self, id: NodeId, incarnation: Incarnation, address: &str) -> Result<(), String> {
        let known = match self.route(id) {
            Some(route) => (route.incarnation != incarnation).then_some(route.address),
            None => self.recorded(id).map(|member| member.peer_address),
        };
        if let Some(known) = known.filter(|known| known != address) {
            return Err(known);
        }
        self.entries().heard.insert(id, (incarnation, Instant::now()));
        Ok(())
    }

    /// Whether another process has made a Raft call as this member so lately.
    pub fn heard_another(&self, id: NodeId, incarnation: Incarnation, within: Duration) -> bool {
        self.entries().heard.get(&id).is_some_and(|(by, at)| *by != incarnation && at.elapsed() < within)
    }
}
