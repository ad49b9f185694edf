//! Connections to the other nodes: made once, kept, and introduced on every call.
//!
//! A peer that stops answering is noticed by HTTP/2 keepalive within a second, whatever the call;
//! without it a connection that a partition has cut stays wedged long after the partition ends.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use quorate_base::keepalive::{Keepalive, NO_TIMEOUT};
use quorate_base::net::{Net, Origin};
use quorate_ledger::value::version::{NEWEST, OLDEST, OLDEST_SERVED, Version};
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Request, Status};
use tower::service_fn;

use super::address_book::AddressBook;
use super::fault::Faults;
use super::stall::Stalls;
use super::types::{Member, NodeId};
use super::{fence, lineage};
use crate::replica::version::SharedVersion;

/// Largest message between nodes. An append holds at most a few batches, each bounded; this only
/// stops nonsense.
pub const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// How often an idle connection is probed, and how long the answer may take.
pub const KEEPALIVE: Duration = Duration::from_millis(500);

/// How much may be under way on one connection.
pub const WINDOW_BYTES: u32 = 16 << 20;

const CLUSTER: &str = "quorate-cluster";
const FROM: &str = "quorate-from";
const TO: &str = "quorate-to";
const KEY: &str = "quorate-key";
/// The cluster version that the caller has applied.
const FORMAT: &str = "quorate-format";
/// The newest cluster version that the caller supports.
const MAX_VERSION: &str = "quorate-max-version";

/// What a connection is for. Each purpose has its own, so that a large transfer delays no
/// heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Log entries.
    Replication,
    /// Heartbeats, votes and transfers of leadership.
    Heartbeat,
    /// Snapshots.
    Snapshot,
    /// What clients asked of this node and another has to do.
    Relay,
}

/// A connection that introduces itself.
pub type PeerChannel = InterceptedService<Channel, Introduce>;

/// The connections of this node to the others.
pub struct Peers {
    net: Arc<dyn Net>,
    cluster: String,
    me: NodeId,
    version: SharedVersion,
    channels: Mutex<BTreeMap<(String, NodeId, Purpose), Channel>>,
    book: AddressBook,
    quorum_problem: Mutex<Option<String>>,
    stalls: Stalls,
}

impl Peers {
    /// None yet; they are made when they are needed.
    pub fn new(net: Arc<dyn Net>, cluster: &str, me: NodeId, version: SharedVersion) -> Arc<Self> {
        let book = AddressBook::new(me);
        Arc::new(Self {
            net,
            cluster: cluster.to_owned(),
            me,
            version,
            channels: Mutex::default(),
            book,
            quorum_problem: Mutex::default(),
            stalls: Stalls::default(),
        })
    }

    pub(super) fn me(&self) -> NodeId {
        self.me
    }

    pub fn address_book(&self) -> &AddressBook {
        &self.book
    }

    pub fn stalls(&self) -> &Stalls {
        &self.stalls
    }

    /// Why this node has no quorum, if it has none.
    pub fn quorum_problem(&self) -> Option<String> {
        self.quorum_problem.lock().expect("nothing panics while it holds the problem").clone()
    }

    pub(super) fn report_quorum(&self, problem: Option<String>) {
        let mut known = self.quorum_problem.lock().expect("nothing panics while it holds the problem");
        match (&*known, &problem) {
            (None, Some(problem)) => tracing::warn!("{problem}"),
            (Some(_), None) => tracing::info!("the quorum is back"),
            _ => {}
        }
        *known = problem;
    }

    /// The next calls to an address make new connections. Calls in flight go on.
    pub fn disconnect(&self, address: &str) {
        let mut channels = self.channels.lock().expect("nothing panics while it holds the connections");
        channels.retain(|(to, ..), _| to != address);
    }

    /// The same if the address has a name, which may have led elsewhere when the connections were made.
    pub fn resolve_again(&self, address: &str) {
        if address.parse::<SocketAddr>().is_err() {
            self.disconnect(address);
        }
    }

    /// The connection to a node for a purpose. It connects with the first call.
    pub fn channel(&self, to: NodeId, member: &Member, purpose: Purpose) -> Result<PeerChannel, Status> {
        if purpose != Purpose::Relay && !self.book.may_act() {
            return Err(fence::waiting(self.me));
        }
        let address = &self.book.address_of(to, member);
        let caller = fence::caller(&self.book, self.me).filter(|_| purpose != Purpose::Relay);
        let mut channels = self.channels.lock().expect("nothing panics while it holds the connections");
        let channel = match channels.get(&(address.to_owned(), to, purpose)) {
            Some(channel) => channel.clone(),
            None => {
                let channel = self.connect(address, to)?;
                channels.insert((address.to_owned(), to, purpose), channel.clone());
                channel
            }
        };
        let introduce = Introduce {
            cluster: metadata(&self.cluster)?,
            from: self.me.into(),
            to: to.into(),
            key: metadata(&member.verifier_key)?,
            dialed: metadata(address)?,
            caller: caller.as_deref().map(metadata).transpose()?,
            version: self.version.clone(),
        };
        Ok(InterceptedService::new(channel, introduce))
    }

    fn connect(&self, address: &str, to: NodeId) -> Result<Channel, Status> {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| {
            Status::invalid_argument(format!("{address:?} is no address of a node: {error}"))
        })?;
        let net = Arc::clone(&self.net);
        let address = address.to_owned();
        let connector = service_fn(move |_: Uri| {
            let net = Arc::clone(&net);
            let address = address.clone();
            async move {
                let connection = net.connect_to_node(&address, to).await;
                connection.map(|connection| TokioIo::new(Keepalive::client(connection, KEEPALIVE, KEEPALIVE)))
            }
        });
        Ok(endpoint
            .connect_timeout(self.net.connect_timeout())
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(NO_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .connect_with_connector_lazy(connector))
    }
}

/// Why a node that does not support [`OLDEST_SERVED`] is refused.
pub fn old_release(node: &str) -> String {
    format!(
        "node {node} runs a release before 0.1.2, which cannot run beside this one; stop all nodes, install this \
         release on each, start them, and run: quorate cluster upgrade"
    )
}

/// The root cause of a failed call.
pub fn explain(status: &Status) -> String {
    let cause = std::iter::successors(status.source(), |&error| error.source()).last();
    cause.map_or_else(|| status.message().to_owned(), ToString::to_string)
}

fn metadata(text: &str) -> Result<MetadataValue<tonic::metadata::Ascii>, Status> {
    text.parse().map_err(|_| Status::invalid_argument(format!("{text:?} cannot be told to another node")))
}

/// Says on every call who calls, and whom it takes the other to be.
#[derive(Debug, Clone)]
pub struct Introduce {
    cluster: MetadataValue<tonic::metadata::Ascii>,
    from: MetadataValue<tonic::metadata::Ascii>,
    to: MetadataValue<tonic::metadata::Ascii>,
    /// Empty when the other is no member yet.
    key: MetadataValue<tonic::metadata::Ascii>,
    dialed: MetadataValue<tonic::metadata::Ascii>,
    caller: Option<MetadataValue<tonic::metadata::Ascii>>,
    version: SharedVersion,
}

impl Interceptor for Introduce {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        // Read at each call: the epoch may begin while a connection lives.
        let cluster = match lineage::suffix(&self.version.epochs.get()) {
            Some(suffix) => metadata(&format!("{}{suffix}", self.cluster.to_str().unwrap_or_default()))?,
            None => self.cluster.clone(),
        };
        let metadata = request.metadata_mut();
        metadata.insert(CLUSTER, cluster);
        metadata.insert(FROM, self.from.clone());
        metadata.insert(TO, self.to.clone());
        metadata.insert(KEY, self.key.clone());
        metadata.insert(fence::DIALED, self.dialed.clone());
        if let Some(caller) = &self.caller {
            metadata.insert(fence::CALLER, caller.clone());
        }
        metadata.insert(FORMAT, self.version.get().into());
        metadata.insert(MAX_VERSION, NEWEST.into());
        Ok(request)
    }
}

/// Refuses calls from another cluster, and calls that are meant for another node: an address may
/// have been given to somebody else. Also calls where one side's release does not support the other side's
/// cluster version.
///
/// A call that is meant for this node with other data is a fault. What the other nodes count on was
/// lost with that data, votes and entries: under its id this node could help to elect a leader that
/// lacks what was acknowledged.
#[derive(Debug, Clone)]
pub struct Recognize {
    cluster: Arc<str>,
    me: NodeId,
    key: Arc<str>,
    faults: Faults,
    version: SharedVersion,
}

impl Recognize {
    /// For this node, which signs with the key of this name.
    pub fn new(cluster: &str, me: NodeId, key: &str, faults: Faults, version: SharedVersion) -> Self {
        Self { cluster: cluster.into(), me, key: key.into(), faults, version }
    }

    fn check_versions(&self, request: &Request<()>, from: &str) -> Result<(), Status> {
        let number = |key| {
            let parse = |value: &MetadataValue<_>| {
                let number = value.to_str().ok().and_then(|text| text.parse::<Version>().ok());
                number.ok_or_else(|| {
                    Status::unavailable(format!(
                        "the header {key} from node {from} is malformed: {value:?} is no cluster version"
                    ))
                })
            };
            request.metadata().get(key).map(parse).transpose()
        };
        let (me, ours) = (self.me, self.version.get());
        let problem = match (number(FORMAT)?, number(MAX_VERSION)?) {
            (None, _) | (_, None | Some(..OLDEST_SERVED)) => old_release(from),
            (Some(theirs), _) if !(OLDEST..=NEWEST).contains(&theirs) => format!(
                "node {from} is at cluster version {theirs}, and the release of node {me} supports {OLDEST} to {NEWEST}"
            ),
            (_, Some(max_version)) if max_version < ours => {
                format!("the cluster is at version {ours}, which the release of node {from} does not support")
            }
            _ => return Ok(()),
        };
        Err(Status::unavailable(problem))
    }
}

impl Interceptor for Recognize {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let said =
            |key| request.metadata().get(key).and_then(|value| value.to_str().ok()).unwrap_or("nobody");
        match request.extensions().get::<Origin>() {
            Some(Origin { lacks_tls: true, .. }) => {
                return Err(Status::unavailable(format!(
                    "node {} requires TLS between nodes; see tls.peers",
                    self.me
                )));
            }
            Some(Origin { node_id: Some(id), .. }) if id.to_string() != said(FROM) => {
                return Err(Status::unavailable(format!(
                    "the call is from node {}, and its certificate of node {id}",
                    said(FROM)
                )));
            }
            Some(Origin { node_id: Some(id), .. }) if self.version.removed_nodes.refuses(*id) => {
                return Err(Status::unavailable(format!(
                    "node {id} was removed from the cluster, so its certificate is refused; stop that node"
                )));
            }
            _ => {}
        }
        let (cluster, suffix) = lineage::split(said(CLUSTER));
        if cluster != &*self.cluster {
            return Err(Status::unavailable(format!(
                "this node belongs to cluster {:?}, the call comes from {:?}",
                self.cluster,
                said(CLUSTER)
            )));
        }
        if said(TO) != self.me.to_string() {
            return Err(Status::unavailable(format!(
                "this is node {}, the call from node {} is meant for node {}",
                self.me,
                said(FROM),
                said(TO)
            )));
        }
        if let Some(problem) = lineage::refusal(suffix, &self.version.epochs.get(), self.me, said(FROM)) {
            return Err(Status::unavailable(problem));
        }
        self.check_versions(&request, said(FROM))?;
        let key = request.metadata().get(KEY).and_then(|value| value.to_str().ok()).unwrap_or_default();
        if !key.is_empty() && key != &*self.key {
            let me = self.me;
            let problem = format!(
                "node {} knows node {me} with other data than this: the data that node {me} joined the cluster \
                 with was lost, and with it what others count on, so its id cannot be used again; remove it \
                 (quorate cluster remove {me}) and add a node with a new id, or bring the lost data directory \
                 back; see docs/operations/operations.md",
                said(FROM)
            );
            self.faults.report(&problem);
            return Err(Status::unavailable(problem));
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fault::faults;
    use super::*;

    #[test]
    fn only_callers_that_mean_this_node_and_support_its_version_are_answered() {
        let recognize = |call: &dyn Fn(&mut Request<()>)| {
            let text = |text| metadata(text).expect("it can be told");
            let mut introduce = Introduce {
                cluster: text("main"),
                from: text("2"),
                to: text("1"),
                key: text(""),
                dialed: text("one:7201"),
                caller: None,
                version: SharedVersion::default(),
            };
            let mut request = introduce.call(Request::new(())).expect("it is introduced");
            call(&mut request);
            let answer = Recognize::new("main", 1, "key", faults().0, NEWEST.into()).call(request);
            answer.map(drop).map_err(|status| status.message().to_owned())
        };
        assert_eq!(recognize(&|_| {}), Ok(()));
        for (key, value, says) in [
            (CLUSTER, "other", "belongs to cluster \"main\""),
            (TO, "3", "is meant for node 3"),
            (FORMAT, "1000", "is at cluster version 1000"),
            (FORMAT, "11", "is at cluster version 11"),
            (FORMAT, "twelve", "quorate-format from node 2 is malformed: \"twelve\""),
            (MAX_VERSION, "", "quorate-max-version from node 2 is malformed"),
            (MAX_VERSION, "16", "the release of node 2 does not support"),
            (MAX_VERSION, "15", "node 2 runs a release before 0.1.2"),
        ] {
            let refused = recognize(&|request| {
                request.metadata_mut().insert(key, value.parse().expect("it can be told"));
            });
            assert!(refused.as_ref().is_err_and(|problem| problem.contains(says)), "{refused:?}");
        }
        for missing in [FORMAT, MAX_VERSION] {
            let refused = recognize(&|request| drop(request.metadata_mut().remove(missing)));
            assert!(refused.as_ref().is_err_and(|problem| problem.contains("before 0.1.2")), "{refused:?}");
        }
    }
}
