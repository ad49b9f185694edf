//! Delivers the notifications of alerts. The ledger decides what fires, and keeps each channel's backlog and cursor;
//! the leader sends the backlog and proposes the new cursor. No command waits for anything here.
//!
//! | file | subject |
//! |---|---|
//! | `delivery` | the task of one channel: order, grouping, poison messages |
//! | `deferred` | mail that only some recipients got |
//! | `health` | backoff, the circuit breaker and counters |
//! | `message` | ids, and the payload of each kind |
//! | `transport`, `http`, `smtp` | one attempt, and why it failed |

mod deferred;
mod delivery;
mod health;
mod http;
mod message;
mod smtp;
mod transport;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_config::channels::ChannelSettings;
use quorate_ledger::{Name, Path, State};
use quorate_node::Node;
use quorate_proto::v1;
use tokio::task::JoinSet;

pub(crate) use self::health::Breaker;
use self::health::Health;
use self::transport::Transport;

/// So many channels are named in a node's status.
const MAX_PROBLEMS: usize = 5;

pub(crate) struct Channel {
    pub(crate) name: Name,
    /// The subtrees whose alerts may use it; `None` keeps it for operators.
    pub(crate) scopes: Option<Vec<Path>>,
    settings: ChannelSettings,
    transport: Transport,
    health: Mutex<Health>,
    deferred: deferred::Queue,
}

impl Channel {
    fn open(settings: &ChannelSettings) -> Result<Self, String> {
        let scopes: Result<Vec<_>, _> =
            settings.scopes.iter().flatten().map(|scope| Path::parse(scope)).collect();
        let scopes = scopes.map_err(|error| format!("scopes: {error}"))?;
        Ok(Self {
            name: Name::parse(&settings.name).map_err(|error| format!("name: {error}"))?,
            scopes: settings.scopes.is_some().then_some(scopes),
            settings: settings.clone(),
            transport: Transport::open(settings)?,
            health: Mutex::default(),
            deferred: deferred::Queue::default(),
        })
    }

    pub(crate) fn kind(&self) -> &'static str {
        self.settings.kind.name()
    }

    /// Whether `scopes` allows an alert at this path.
    pub(crate) fn covers(&self, scope: &str) -> bool {
        let Some(roots) = &self.scopes else { return true };
        Path::parse(scope).is_ok_and(|path| roots.iter().any(|root| path.is_within(root)))
    }

    pub(crate) fn health(&self) -> MutexGuard<'_, Health> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The channels of this node's configuration. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Channels(Arc<Vec<Arc<Channel>>>);

impl Channels {
    /// Reads secrets and certificates, and connects to nobody.
    pub(crate) fn open(settings: &[ChannelSettings]) -> Result<Self, String> {
        let open = |one: &ChannelSettings| {
            Channel::open(one).map(Arc::new).map_err(|problem| format!("channel {}: {problem}", one.name))
        };
        Ok(Self(Arc::new(settings.iter().map(open).collect::<Result<_, _>>()?)))
    }

    pub(crate) fn start(&self, node: &Arc<Node>, tasks: &mut JoinSet<()>) {
        let channels = self.clone();
        node.report_channels(Box::new(move |state: &State| channels.problem(state)));
        for channel in self.0.as_slice() {
            tasks.spawn(delivery::run(Arc::clone(node), Arc::clone(channel)));
            tasks.spawn(deferred::run(Arc::clone(channel)));
        }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Channel> {
        self.0.iter().map(|channel| &**channel)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Channel> {
        self.all().find(|channel| channel.name.as_str() == name)
    }

    /// Those that are configured or have a backlog, sorted.
    pub(crate) fn names(&self, state: &State) -> Vec<Name> {
        let waiting = state.channels().map(|(name, _)| name).filter(|name| state.backlog(name) > 0);
        let mut names: Vec<_> = waiting.cloned().collect();
        names.extend(self.all().map(|channel| channel.name.clone()));
        names.sort();
        names.dedup();
        names
    }

    fn problem(&self, state: &State) -> Option<String> {
        let of = |name: Name| {
            let backlog = state.backlog(&name);
            let problem = match self.get(name.as_str()) {
                Some(channel) => channel.health().problem(backlog)?,
                None => format!("is not in this node's configuration, with {backlog} undelivered"),
            };
            Some(format!("channel {name} {problem}"))
        };
        let problems: Vec<_> = self.names(state).into_iter().filter_map(of).take(MAX_PROBLEMS).collect();
        (!problems.is_empty()).then(|| problems.join("; "))
    }

    pub(crate) fn status(&self, state: &State, name: &Name, is_leader: bool) -> v1::ChannelStatus {
        let channel = self.get(name.as_str());
        let cursor = state.channels().find(|(other, _)| *other == name).map(|(_, cursor)| cursor);
        let health = channel.filter(|_| is_leader).map(Channel::health);
        let (breaker, last_error) =
            health.map(|health| (health.breaker.name(), health.last_error())).unwrap_or_default();
        v1::ChannelStatus {
            name: name.to_string(),
            kind: channel.map_or("", Channel::kind).to_owned(),
            undelivered: state.backlog(name) as u64,
            oldest_ms: state.undelivered(name).next().map_or(0, |oldest| oldest.time),
            cursor: cursor.map_or(0, |cursor| cursor.through),
            dropped: cursor.map_or(0, |cursor| cursor.dropped),
            breaker: breaker.to_owned(),
            last_error,
        }
    }
}
