//! The nodes a client may talk to, and which one is asked next: those that it was given, and as a fallback the
//! members that it has discovered.
//!
//! Knows nothing of what is sent over a channel or why a node failed.

use std::iter::successors;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use tokio::sync::Notify;
use tonic::transport::Channel;

use super::ClientError;
use super::connection::{Connection, bare, invalid};
use super::credentials::{has_scheme, needs_tls_for_token};
use super::tls::Tls;

/// No discovered node has this number.
const NO_FALLBACK: usize = 0;

/// Numbers count the given nodes first, then the discovered ones.
#[derive(Debug)]
pub(super) struct Nodes {
    given: Vec<Node>,
    /// Append-only, since `Client::endpoint` lends addresses out.
    discovered: OnceLock<Box<Discovered>>,
    current: AtomicUsize,
    /// The discovered node that is asked instead of `current`.
    fallback: AtomicUsize,
    failures: Arc<Notify>,
    tls: Option<Tls>,
    would_leak_token: bool,
}

#[derive(Debug)]
struct Node {
    address: String,
    connection: Connection,
}

#[derive(Debug)]
struct Discovered {
    node: Node,
    /// The key that it has shown; none once it is no member at this address.
    key: Mutex<Option<String>>,
    next: OnceLock<Box<Discovered>>,
}

impl Discovered {
    fn key(&self) -> MutexGuard<'_, Option<String>> {
        self.key.lock().expect("nothing panics while it holds the key")
    }
}

impl Node {
    fn at(address: &str, tls: Option<&Tls>) -> Result<Self, ClientError> {
        Ok(Self { address: address.to_owned(), connection: Connection::to(address, tls.cloned())? })
    }
}

impl Nodes {
    pub(super) fn new(endpoints: &[String], tls: Option<Tls>) -> Result<Self, ClientError> {
        let node = |text: &String| match text.trim() {
            text if has_scheme(text, "https") => Node::at(bare(&text["https://".len()..]), tls.as_ref()),
            text if has_scheme(text, "http") && tls.is_some() => {
                Err(invalid(text, "it is plaintext, and the client uses TLS: write https://"))
            }
            text => Node::at(bare(text), tls.as_ref()),
        };
        let given = endpoints.iter().map(node).collect::<Result<_, _>>()?;
        let would_leak_token = tls.is_none() && endpoints.iter().any(|text| needs_tls_for_token(text));
        Ok(Self { tls, would_leak_token, ..Self::of(given)? })
    }

    /// Whether a token would leave this machine in plaintext, although no endpoint asks for that.
    pub(super) fn would_leak_token(&self) -> bool {
        self.would_leak_token
    }

    pub(super) fn use_tls(&self) -> bool {
        self.tls.is_some()
    }

    /// On a connection of its own.
    pub(super) fn channel_to(&self, address: &str) -> Option<Channel> {
        Some(Connection::to(address, self.tls.clone()).ok()?.channel())
    }

    pub(super) fn from_channels(channels: Vec<(String, Channel)>) -> Result<Self, ClientError> {
        let node = |(address, channel)| Node { address, connection: Connection::Made(channel) };
        Self::of(channels.into_iter().map(node).collect())
    }

    fn of(given: Vec<Node>) -> Result<Self, ClientError> {
        if given.is_empty() {
            return Err(invalid("", "there is no node to talk to: give at least one host:port"));
        }
        Ok(Self {
            given,
            discovered: OnceLock::new(),
            current: AtomicUsize::new(0),
            fallback: AtomicUsize::new(NO_FALLBACK),
            failures: Arc::default(),
            tls: None,
            would_leak_token: false,
        })
    }

    /// With their numbers, the forgotten ones included.
    fn discovered(&self) -> impl Iterator<Item = (usize, &Discovered)> {
        let all = successors(self.discovered.get(), |last| last.next.get());
        (self.given.len()..).zip(all.map(Box::as_ref))
    }

    fn node(&self, number: usize) -> &Node {
        let discovered = || self.discovered().find(|(at, _)| *at == number).map(|(_, found)| &found.node);
        self.given.get(number).or_else(discovered).expect("a number is never taken back")
    }

    /// The number of the node to ask.
    pub(super) fn current(&self) -> usize {
        match self.fallback.load(Ordering::Acquire) {
            NO_FALLBACK => self.current_given(),
            fallback => fallback,
        }
    }

    /// The same among the given nodes.
    pub(super) fn current_given(&self) -> usize {
        self.current.load(Ordering::Relaxed)
    }

    pub(super) fn address(&self, number: usize) -> &str {
        &self.node(number).address
    }

    pub(super) fn channel(&self, number: usize) -> Channel {
        self.node(number).connection.channel()
    }

    pub(super) fn channel_for_watches(&self, number: usize) -> Channel {
        self.node(number).connection.channel_for_watches()
    }

    /// Whether a node can have received anything.
    pub(super) fn is_reached(&self, number: usize) -> bool {
        self.node(number).connection.is_reached()
    }

    /// Turns to the next node, unless another call already turned away from this one.
    pub(super) fn turn_from(&self, number: usize) {
        self.node(number).connection.resolve_again();
        self.failures.notify_one();
        // Losing these races is fine: then somebody else has made the choice.
        if number >= self.given.len() {
            return self.fall_back(number, number);
        }
        let next = (number + 1) % self.given.len();
        if self.current.compare_exchange(number, next, Ordering::Relaxed, Ordering::Relaxed).is_ok()
            && next == 0
        {
            self.fall_back(NO_FALLBACK, number);
        }
    }

    /// From one fallback to the first member after a number, or else back to the given nodes.
    fn fall_back(&self, from: usize, after: usize) {
        let next = self.discovered().find(|(number, found)| *number > after && found.key().is_some());
        let next = next.map_or(NO_FALLBACK, |(number, _)| number);
        let _ = self.fallback.compare_exchange(from, next, Ordering::AcqRel, Ordering::Relaxed);
    }

    /// This node works. If it is a given one, no fallback is needed any more.
    pub(super) fn prefer_if_given(&self, number: usize) {
        if number < self.given.len() && self.fallback.swap(NO_FALLBACK, Ordering::AcqRel) != NO_FALLBACK {
            self.current.store(number, Ordering::Relaxed);
        }
    }

    /// Notified when a node has failed.
    pub(super) fn failures(&self) -> Arc<Notify> {
        Arc::clone(&self.failures)
    }

    /// The given nodes from the current one on, then the discovered ones with their keys.
    pub(super) fn in_order(&self) -> Vec<(usize, Option<String>)> {
        let (first, count) = (self.current_given(), self.given.len());
        let given = (first..first + count).map(|number| (number % count, None));
        let discovered = self.discovered().map(|(number, found)| (number, found.key().clone()));
        given.chain(discovered.filter(|(_, key)| key.is_some())).collect()
    }

    pub(super) fn knows(&self, address: &str) -> bool {
        self.given.iter().any(|node| node.address == address)
            || self.discovered().any(|(_, found)| found.node.address == address && found.key().is_some())
    }

    /// A member has shown this key at this address. One task alone calls this.
    pub(super) fn learn(&self, address: &str, key: String) {
        if let Some((_, known)) = self.discovered().find(|(_, found)| found.node.address == address) {
            *known.key() = Some(key);
        } else if let Ok(node) = Node::at(address, self.tls.as_ref()) {
            let end = self.discovered().last().map_or(&self.discovered, |(_, last)| &last.next);
            end.get_or_init(|| {
                Box::new(Discovered { node, key: Mutex::new(Some(key)), next: OnceLock::new() })
            });
        }
    }

    /// Stops using a discovered node.
    pub(super) fn forget(&self, number: usize) {
        if let Some((_, found)) = self.discovered().find(|(at, _)| *at == number) {
            *found.key() = None;
            found.node.connection.close();
            self.fall_back(number, number);
        }
    }

    /// Forgets the discovered nodes at other addresses than these.
    pub(super) fn retain(&self, is_member: impl Fn(&str) -> bool) {
        let gone =
            self.discovered().filter(|(_, found)| found.key().is_some() && !is_member(&found.node.address));
        gone.for_each(|(number, _)| self.forget(number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turning_away_twice_from_the_same_node_skips_no_other() {
        assert!(Nodes::new(&[], None).is_err());
        let nodes = Nodes::new(&["a:1".into(), "b:1".into(), "c:1".into()], None).expect("three nodes");
        nodes.turn_from(0);
        nodes.turn_from(0);
        assert_eq!(nodes.current(), 1);
        nodes.turn_from(1);
        nodes.turn_from(2);
        assert_eq!(nodes.current(), 0);
    }

    #[test]
    fn discovered_members_come_after_the_given_nodes_for_as_long_as_they_are_members() {
        let nodes = Nodes::new(&["a:1".into(), "b:1".into()], None).expect("two nodes");
        let turns = |count| -> Vec<&str> {
            let turn = |_| {
                nodes.turn_from(nodes.current());
                nodes.address(nodes.current())
            };
            (0..count).map(turn).collect()
        };
        ["c:1", "d:1"].iter().for_each(|address| nodes.learn(address, "key".into()));
        assert_eq!(turns(6), ["b:1", "c:1", "d:1", "a:1", "b:1", "c:1"]);
        assert_eq!(nodes.current_given(), 0);
        nodes.retain(|address| address != "c:1");
        assert_eq!(nodes.address(nodes.current()), "d:1");
        assert_eq!(turns(3), ["a:1", "b:1", "d:1"]);
        nodes.prefer_if_given(1);
        assert_eq!(nodes.address(nodes.current()), "b:1");
    }
}
