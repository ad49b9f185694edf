//! The composition root: puts the parts of a node together and runs them until it is told to stop
//! or something breaks.
//!
//! `main` and the simulation call the same [`run`]; what differs between them comes in as
//! [`Parts`]. A fault (a failed disk, a damaged record, a broken invariant) ends `run` with an
//! error, and the process with it: nothing is served on top of a fault.

mod backup_schedule;
mod backup_space;
mod checkpoint;
mod exposure;
mod health;
mod http;
mod listen;
mod reflection;
mod security;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join};
use futures_util::{FutureExt as _, Stream, TryStreamExt as _};
use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_base::clock::Clock;
use quorate_base::net::{Connection, Listener, Net};
use quorate_base::planted;
use quorate_base::rng::Rng;
use quorate_codec::proof::signed_note;
use quorate_codec::proof::signed_note::NoteSigner;
use quorate_config::tls::Port;
use quorate_config::{Config, HttpSettings};
use quorate_engine::raft::fence::Fence;
use quorate_engine::raft::identity::Identity;
use quorate_engine::raft::peers::{MAX_MESSAGE_BYTES, Recognize};
use quorate_engine::raft::service::RaftService;
use quorate_engine::raft::{Log, Member, NodeId, Peers, Raft, StateMachine};
use quorate_engine::replica::Replica;
use quorate_engine::{projection, raft};
use quorate_node as node;
use quorate_node::relay::RelayService;
use quorate_node::{Node, Retention, empty_disk_check};
use quorate_proto::peer::v1::raft_server::RaftServer;
use quorate_proto::peer::v1::relay_server::RelayServer;
use quorate_store::{Opened, Store, StoreError};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;

use self::exposure::LedgerAccess;
use self::health::Health;
use self::listen::Places;
use self::security::Protection;
use crate::api;
use crate::notify::Channels;
use crate::service::{Metrics, Service};

/// How long the calls of clients may take to end when the node stops.
const DRAIN: Duration = Duration::from_secs(3);

/// What the outside world of a node is made of.
pub struct Parts {
    /// Where it keeps its data.
    pub store: Box<dyn Store>,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// Its sockets.
    pub net: Arc<dyn Net>,
    /// Randomness that is not replicated.
    pub rng: Arc<dyn Rng>,
}

/// Why a node stopped, other than by being told to.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// It cannot listen where it should.
    #[error("listen on {key} = {address:?}: {source}; is another process using that address?")]
    Bind {
        /// The setting.
        key: &'static str,
        /// Its value.
        address: String,
        /// What the operating system said.
        source: std::io::Error,
    },
    /// Its data cannot be opened.
    #[error(transparent)]
    Open(#[from] quorate_store::StoreError),
    /// The data directory is somebody else's.
    #[error(transparent)]
    Identity(#[from] raft::identity::IdentityError),
    /// Its data was lost.
    #[error(transparent)]
    LostData(#[from] empty_disk_check::LostData),
    /// The log cannot be used.
    #[error("open the log: {0}")]
    Log(#[from] raft::log_store::OpenError),
    /// The state cannot be recovered.
    #[error(transparent)]
    Recovery(#[from] quorate_engine::replica::recovery::RecoveryError),
    /// What is made of the events cannot be taken up.
    #[error("take up the projections: {0}")]
    Projections(#[from] quorate_engine::projection::ProjectionError),
    /// The consensus engine does not start.
    #[error(transparent)]
    Start(#[from] raft::StartError),
    /// Its certificates or its OIDC settings cannot be used.
    #[error("{0}; see docs/operations/security.md")]
    Security(String),
    /// Its ports are open to strangers.
    #[error(transparent)]
    Unprotected(#[from] exposure::Unprotected),
    /// A channel of its configuration cannot be used.
    #[error("{0}; see docs/reference/channels.md")]
    Channel(String),
    /// Something broke while it ran.
    #[error("fault: {0}; the node stops rather than serve on top of it")]
    Fault(String),
}

/// Runs a node until `stop` completes or something breaks.
pub fn run<'a>(
    config: Config,
    parts: Parts,
    stop: impl Future<Output = ()> + Send + 'a,
) -> BoxFuture<'a, Result<(), ServerError>> {
    // Not generic, so that it is compiled in this crate: the program would otherwise get a second copy of the generic
    // code of Raft, HTTP/2 and protobuf.
    #[inline(never)]
    fn boxed(
        config: Config,
        parts: Parts,
        stop: BoxFuture<'_, ()>,
    ) -> BoxFuture<'_, Result<(), ServerError>> {
        Box::pin(serve(config, parts, stop))
    }
    boxed(config, parts, Box::pin(stop))
}

async fn serve(config: Config, parts: Parts, stop: impl Future<Output = ()>) -> Result<(), ServerError> {
    // Only the data can tell whether an existing ledger has authentication, so that is checked again below.
    exposure::check(
        &config,
        if parts.store.has_data() { LedgerAccess::Secured } else { LedgerAccess::Unsecured },
    )?;
    let protection = Protection::load(&config).map_err(ServerError::Security)?;
    let channels = Channels::open(&config.channels).map_err(ServerError::Channel)?;
    let peer_net = protection.peer_net(Arc::clone(&parts.net));
    planted::choose();
    // Before anything is touched: a second process on the same ports ends here.
    let clients = bind(&*parts.net, "client.listen", &config.client.listen).await?;
    let peers = bind(&*parts.net, "peer.listen", &config.peer.listen).await?;
    let web = match &config.http {
        Some(http) => Some((bind(&*parts.net, "http.listen", &http.listen).await?, http.clone())),
        None => None,
    };
    let metrics =
        Arc::new(Metrics::new(config.metrics, config.backup.as_ref().map(|backup| backup.interval_ms)));

    let Opened { log, state, medium } = parts.store.open()?;
    if let Some(verb) = raft::bootstrap::unfinished(&*log)? {
        let problem = format!(
            "`{verb}` was interrupted on it; repeat that (a restore needs the directory emptied first)"
        );
        return Err(StoreError::new("open the data directory", problem).into());
    }
    let identity = Identity { cluster: config.cluster.clone(), node_id: config.node_id };
    if !identity.owns(&*log)? {
        let connections =
            Peers::new(Arc::clone(&peer_net), &config.cluster, config.node_id, Default::default());
        empty_disk_check::check(&connections, config.node_id, &members(&config)).await?;
    }
    let secret = match raft::identity::signing_key(&*log)? {
        Some(secret) => secret,
        None => {
            let secret = parts.rng.secret();
            identity.claim(&*log, secret).await?;
            secret
        }
    };
    let signer = NoteSigner::new(signed_note::signer_name(&config.cluster, config.node_id), &secret);
    let applied = Replica::open(state)?;
    exposure::check(&config, LedgerAccess::of(&applied.read()))?;
    #[cfg(feature = "planted-bugs")]
    drop(applied.local_clock.set(Arc::clone(&parts.clock)));
    let log = Log::open(if web.is_some() { metrics.time_syncs(log) } else { log })?;
    let connections = Peers::new(peer_net, &config.cluster, config.node_id, applied.shared_version());

    let (faults, mut reports) = raft::fault::faults();
    let raft = raft::start(
        config.node_id,
        &config.cluster,
        &raft_settings(&config),
        Arc::clone(&connections),
        faults.clone(),
        log.clone(),
        StateMachine(Arc::clone(&applied)),
    )
    .await?;

    let mut tasks = JoinSet::new();
    let node = Node::start(
        node::Parts {
            id: config.node_id,
            cluster: config.cluster.clone(),
            members: members(&config),
            raft: raft.clone(),
            applied: Arc::clone(&applied),
            peers: Arc::clone(&connections),
            faults: faults.clone(),
            clock: Arc::clone(&parts.clock),
            max_clock_step_ms: config.max_clock_step_ms,
            rng: parts.rng,
            signer,
            retention: Retention {
                max_age_ms: (config.events.max_age_ms > 0).then_some(config.events.max_age_ms),
                max_count: (config.events.max_count > 0).then_some(config.events.max_count),
            },
            medium,
            reserve_bytes: config.disk.reserve_bytes,
            usage_retention: projection::usage::Retention([
                config.usage.minutes_max_age_ms,
                config.usage.hours_max_age_ms,
                config.usage.days_max_age_ms,
            ]),
            archive: config.archive.clone(),
            cost_labels: quorate_engine::projection::costs::LabelSettings {
                kept: config.costs.keep_labels.clone(),
                dropped: config.costs.drop_labels.clone(),
            },
            schedules_backups: config.backup.is_some(),
            prunes_tree: config.proofs.prune,
        },
        &mut tasks,
    )?;
    announce(&config, &*clients, &*peers, web.as_ref().map(|(listener, _)| &**listener));
    protection.start(&node, parts.net, &mut tasks);
    channels.start(&node, &mut tasks);
    let observer = Arc::clone(&metrics);
    node.observe_events(Box::new(move |events| observer.note_events(events)));
    let removed_nodes = applied.shared_version().removed_nodes;
    tasks.spawn(serve_peers(
        listen::incoming(peers, Places::new(Semaphore::MAX_PERMITS), protection.port(Port::Peer))
            .map_ok(move |connection| removed_nodes.end_on_removal(connection)),
        RaftService::new(raft.clone(), log, Arc::clone(&applied), faults.clone()),
        &node,
        &connections,
        Recognize::new(
            &config.cluster,
            config.node_id,
            &node.verifier_key(),
            faults.clone(),
            applied.shared_version(),
        ),
        wrong_port(&config),
    ));
    let (finish, finished) = watch::channel(());
    let health = Health::default();
    let service = Service::new(Arc::clone(&node), metrics, Arc::clone(&protection.gate))
        .with_channels(channels)
        .with_envoy(config.envoy.clone());
    if let Some(backup) = config.backup.clone() {
        tasks.spawn(backup_schedule::run(Arc::clone(&node), service.clone(), parts.clock, backup));
    }
    if web.is_some() {
        tasks.spawn(service.clone().refresh_ahead());
    }
    tasks.spawn(crate::service::watch_findings(service.clone()));
    tasks.spawn(service.clone().delete_idle_scopes());
    tasks.spawn(service.clone().release_spent_holds());
    let mut serving =
        tokio::spawn(serve_clients(&config, &protection, clients, web, service, health.clone(), finished));
    tasks.spawn(health.clone().probe(Arc::clone(&node)));

    let result = tokio::select! {
        // What broke says more than what ended because of it.
        biased;
        () = stop => Ok(()),
        fault = reports.first() => Err(ServerError::Fault(fault)),
        fault = broken(&raft) => Err(ServerError::Fault(fault)),
        // Some tasks end with the engine, and may be seen to before it is.
        ended = tasks.join_next() => Err(ServerError::Fault(
            fatal(&raft).unwrap_or_else(|| format!("a task of the node ended: {ended:?}")),
        )),
        fault = checkpoint::run(&applied, config.node_id, &config.raft) => Err(ServerError::Fault(fault.to_string())),
        fault = checkpoint::merge_small_files(&applied, &config.raft) => Err(ServerError::Fault(fault.to_string())),
        ended = &mut serving => Err(ServerError::Fault(format!("the client server ended: {ended:?}"))),
    };
    let result = match result {
        Ok(()) => {
            tracing::info!("stopping");
            health.stop();
            tokio::select! {
                biased;
                fault = reports.first() => Err(ServerError::Fault(fault)),
                fault = broken(&raft) => Err(ServerError::Fault(fault)),
                () = node.hand_over() => Ok(()),
            }
        }
        broke => broke,
    };
    if result.is_ok() {
        // They would go on for ever: told so, their clients go on elsewhere at once.
        node.stop_watches();
        if finish.send(()).is_err() {
            tracing::warn!("the client server had ended already");
        }
        // Calls that are under way get their answer; streams that go on for ever do not hold up.
        drop(tokio::time::timeout(DRAIN, &mut serving).await);
    }
    serving.abort();
    tasks.shutdown().await;
    let stopped = raft.shutdown().await;
    // What broke first is what has to be told.
    result?;
    stopped.map_err(|error| ServerError::Fault(format!("stop the consensus engine: {error}")))?;
    checkpoint::finish(&applied).await?;
    tracing::info!("stopped");
    Ok(())
}

async fn bind(net: &dyn Net, key: &'static str, address: &str) -> Result<Box<dyn Listener>, ServerError> {
    let bound = net.bind(address).await;
    bound.map_err(|source| ServerError::Bind { key, address: address.to_owned(), source })
}

fn raft_settings(config: &Config) -> raft::Settings {
    raft::Settings {
        heartbeat_ms: config.raft.heartbeat_ms,
        election_timeout_min_ms: config.raft.election_timeout_min_ms,
        election_timeout_max_ms: config.raft.election_timeout_max_ms,
        snapshot_after_entries: config.raft.snapshot_after_entries,
        snapshot_after_bytes: config.raft.snapshot_after_bytes,
        keep_entries: config.raft.keep_entries,
    }
}

fn members(config: &Config) -> Vec<(NodeId, Member)> {
    config
        .members
        .iter()
        .map(|member| {
            let address = Member {
                client_address: member.client_address.clone(),
                peer_address: member.peer_address.clone(),
                // It is asked for when the cluster is formed.
                verifier_key: String::new(),
            };
            (member.node_id, address)
        })
        .collect()
}

fn announce(config: &Config, clients: &dyn Listener, peers: &dyn Listener, http: Option<&dyn Listener>) {
    let address = |listener: &dyn Listener| listener.address().unwrap_or_else(|error| error.to_string());
    tracing::info!(
        cluster = config.cluster,
        node_id = config.node_id,
        version = env!("CARGO_PKG_VERSION"),
        commit = quorate_base::build_info::commit(),
        clients = address(clients),
        peers = address(peers),
        http = http.map(address),
        "started"
    );
}

/// What a client is told that calls the peer port.
fn wrong_port(config: &Config) -> String {
    let member = config.members.iter().find(|member| member.node_id == config.node_id);
    let address = member.map_or(&config.client.listen, |member| &member.client_address);
    format!(
        "this is the peer port of node {}, not a client port; clients connect to {address}",
        config.node_id
    )
}

/// The answering side of the peer port.
fn serve_peers<I: Stream<Item = io::Result<Connection>>>(
    incoming: I,
    raft: RaftService,
    node: &Arc<Node>,
    peers: &Arc<Peers>,
    recognize: Recognize,
    wrong_port: String,
) -> impl Future<Output = ()> + use<I> {
    let raft = RaftServer::new(raft)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let relay = RelayServer::new(RelayService(Arc::clone(node)))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let raft = tonic::service::interceptor::InterceptedService::new(raft, Fence::for_raft(peers));
    let relay = tonic::service::interceptor::InterceptedService::new(relay, Fence::for_relay(peers));
    let routes = tonic::service::Routes::new(tonic::service::interceptor::InterceptedService::new(
        raft,
        recognize.clone(),
    ))
    .add_service(tonic::service::interceptor::InterceptedService::new(relay, recognize));
    let to_clients = tower::service_fn(move |_| {
        let status = tonic::Status::unimplemented(wrong_port.clone());
        std::future::ready(Ok(status.into_http::<tonic::body::Body>()))
    });
    let routes = routes.into_axum_router().fallback_service(to_clients);
    // A stream under backpressure must leave flow-control credit for the other calls on its connection.
    let router = listen::server(listen::SILENT_PEER)
        .initial_stream_window_size(raft::peers::WINDOW_BYTES)
        .initial_connection_window_size(2 * raft::peers::WINDOW_BYTES)
        .add_routes(routes.into());
    async move {
        if let Err(error) =
            router.serve_with_incoming(listen::kept_alive(incoming, listen::SILENT_PEER)).await
        {
            tracing::error!(%error, "the peer server ended");
        }
    }
}

/// The most that somebody says who asks how the node is, or what it offers.
const QUESTION_BYTES: usize = 16 << 10;

type Serving = std::pin::Pin<Box<dyn Future<Output = Result<(), tonic::transport::Error>> + Send>>;

/// The answering side of the client port and of the HTTP port, until `finished` changes.
fn serve_clients(
    config: &Config,
    protection: &Protection,
    listener: Box<dyn Listener>,
    web: Option<(Box<dyn Listener>, HttpSettings)>,
    service: Service,
    health: Health,
    mut finished: watch::Receiver<()>,
) -> Serving {
    let mut places = listen::most_connections();
    let web = web.map(|(listener, settings)| {
        // Both ports draw on the same file descriptors.
        let most = settings.max_connections.min(places / 2);
        places -= most;
        let health = health.clone();
        let is_ready = Box::new(move || {
            let health = health.clone();
            async move { health.is_serving().await }.boxed()
        });
        let proxies = Arc::clone(&protection.proxies);
        let parts = api::http::Parts {
            service: service.clone(),
            config: config.clone(),
            settings,
            proxies,
            is_ready,
        };
        let places = Places::new(most);
        let incoming = listen::incoming(listener, places.clone(), protection.port(Port::Http));
        http::serve(incoming, places, parts, finished.clone())
    });
    let health = HealthServer::new(health)
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(QUESTION_BYTES);
    let others = reflection::add_to(Routes::new(health));
    let services = api::Services::of(service, config.client.max_message_bytes, others);
    let proxies = Arc::clone(&protection.proxies);
    let services =
        tower::util::MapRequest::new(services, move |mut request: hyper::Request<tonic::body::Body>| {
            proxies.resolve(&mut request);
            request
        });
    let grpc = listen::server_for_clients().serve_with_incoming_shutdown(
        services,
        listen::kept_alive(
            listen::incoming(listener, Places::new(places), protection.port(Port::Grpc)),
            listen::SILENT_CLIENT,
        ),
        // An error means that nobody can say so any more, which comes to the same.
        async move { drop(finished.changed().await) },
    );
    match web {
        Some(web) => Box::pin(try_join(grpc, web.map(Ok)).map(|ended| ended.map(drop))),
        None => Box::pin(grpc),
    }
}

/// Completes when the consensus engine has met a fault.
async fn broken(raft: &Raft) -> String {
    let mut roles = raft::role_changes(raft);
    loop {
        if let Some(fatal) = fatal(raft) {
            return fatal;
        }
        if roles.changed().await.is_err() {
            return fatal(raft).unwrap_or_else(|| "the consensus engine ended".to_owned());
        }
    }
}

/// The fault that the consensus engine has met.
fn fatal(raft: &Raft) -> Option<String> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.running_state.as_ref().err().map(ToString::to_string)
}
