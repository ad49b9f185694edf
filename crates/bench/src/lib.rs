//! The load generator: drives a cluster at full speed or at a given rate, and records outcomes and latencies.
//!
//! It goes through the ordinary client, so it measures what users get, and calls the ledger directly only to measure
//! the rules alone. It can start a local cluster and read the CPU time and memory of its nodes. Since it often shares
//! their machine, it keeps to one thread, prebuilt messages and few connections. Start with [`measure`].

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod course;
mod draw;
mod error;
mod failover;
mod guide;
mod http_suite;
mod in_process;
mod lifecycle;
mod load;
mod memory;
mod meter;
mod process;
mod pulse;
mod realistic;
mod recovery;
mod security;
mod site;
mod spawn;
mod tree;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use hdrhistogram::Histogram;
use quorate_client::{ClientOptions, Credentials, Read};

pub use self::draw::Skew;
pub use self::error::BenchError;
pub use self::guide::{GatewayOptions, Guide};
use self::lifecycle::Cycle;
pub use self::lifecycle::Lifecycle;
pub use self::meter::{Interval, Outcomes};
pub use self::process::Usage;
use self::realistic::{MAX_AMOUNT, Realistic};
pub use self::security::{CLUSTER_NAME, Security};
use self::site::Site;
use self::spawn::Cluster;
pub use self::tree::Shape;
use self::tree::Tree;

/// What is asked for, over and over.
#[derive(Debug, Clone, PartialEq)]
pub enum Work {
    /// One reservation per call, each client waiting for its answer.
    Unary,
    /// So many reservations per call.
    Batch {
        /// How many.
        size: usize,
    },
    /// A stream per client with so many reservations under way.
    Stream {
        /// How many.
        window: usize,
    },
    /// The quota of a leaf.
    Read {
        /// How new the answer must be.
        read: Read,
    },
    /// Holds that are reserved, and committed, released or left to expire, in calls.
    Mixed,
    /// Reservations in calls, until each has reached all who watch.
    Watch {
        /// How many watch.
        watchers: usize,
    },
    /// The leader is killed, again and again, while reservations are asked for. Needs nodes that were
    /// started for it.
    Failover {
        /// How often.
        kills: u64,
    },
    /// A node is killed and started that has much to remember. Needs nodes that were started for it.
    Recovery {
        /// How many events it has.
        events: u64,
        /// How many live holds.
        holds: u64,
        /// How often it is started.
        restarts: u64,
    },
    /// How much larger nodes are with the quotas of the tree. Needs nodes that were started for it.
    Memory,
    /// The rules alone, in this process: no log, no disk, no network.
    InProcess {
        /// Commands that are decided together.
        size: usize,
    },
    /// Local spends of a budget, each client with a limiter.
    Lease,
}

/// Where the cluster is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// It runs, and these are its nodes.
    Running(Vec<String>),
    /// So many nodes are started on this machine, and stopped at the end.
    Spawn {
        /// How many.
        nodes: u64,
        /// Their data lies in a new directory below this one, or below that for temporary files.
        directory: Option<PathBuf>,
        /// Whether it stays.
        keep: bool,
    },
}

/// Which nodes are asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The one that leads when the measurement begins: nothing is forwarded.
    Leader,
    /// All, each by as many clients.
    All,
}

/// A measurement to be made.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Where.
    pub place: Place,
    /// What is asked for.
    pub work: Work,
    /// The scopes.
    pub shape: Shape,
    /// How the leaves are picked.
    pub skew: Skew,
    /// How many ask at once.
    pub clients: usize,
    /// Connections to each node that is asked; never more than clients.
    pub connections: usize,
    /// Which nodes are asked.
    pub target: Target,
    /// How long is asked before it counts.
    pub warm_up: Duration,
    /// How long it counts at most.
    pub duration: Duration,
    /// Ends after so many calls.
    pub count: Option<u64>,
    /// Calls begin at this rate per second, whatever becomes of those before them.
    pub rate: Option<f64>,
    /// What a hold carries along, in bytes.
    pub payload: usize,
    /// How long holds live; for ever when not said.
    pub ttl: Option<Duration>,
    /// Of the random picks.
    pub seed: u64,
    /// Who asks, and how long for an answer.
    pub client: ClientOptions,
}

/// What varies the work of a [`Plan`], or the nodes that it runs on.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Gives every reservation a distinct job and a random amount.
    pub realistic: bool,
    /// The program that spawned nodes run; the current one by default.
    pub node_program: Option<PathBuf>,
    /// Replaces the gRPC call of the work.
    pub http_call: Option<HttpCall>,
    /// Measures the other HTTP calls too, and gRPC beside them.
    pub http_suite: bool,
    /// Measures Envoy's rate limit service after unary gRPC.
    pub envoy: bool,
    /// Connections whose rate limit service replaces the call of the work.
    pub envoy_channels: Vec<tonic::transport::Channel>,
    /// The HTTP addresses of running nodes, in the order of their endpoints.
    pub http_endpoints: Vec<String>,
    /// For nodes that were not started for it.
    pub credentials: Credentials,
    /// Gives spawned nodes TLS and authentication.
    pub security: Option<Security>,
    /// Commits and releases the reservations too.
    pub lifecycle: Option<Lifecycle>,
    /// The holds of each client, whose commands replace the reservations of the work.
    pub cycles: Vec<Arc<tokio::sync::Mutex<Cycle>>>,
    /// Runs the workload of a guide, on a tree of its own.
    pub guide: Option<Guide>,
    /// The backup from which spawned nodes are restored.
    pub backup: Option<PathBuf>,
}

/// What is asked for over HTTP.
#[derive(Debug, Clone, Copy)]
pub enum HttpCall {
    Allocate,
    Check(Read),
    Read(Read),
    Overview,
    Utilization,
    Scrape,
}

impl Options {
    /// The jobs and amounts of one client; none when commands are repeated.
    fn realistic(&self, plan: &Plan, client: usize) -> Option<Realistic> {
        self.realistic.then(|| Realistic::new(plan.seed, client))
    }

    /// Its lines of the report.
    fn facts(&self, work: &Work) -> impl Iterator<Item = (&'static str, String)> {
        let workload = (work.has_workload() && self.guide.is_none()).then(|| match self.realistic {
            true => format!("realistic: a distinct job and 1 to {MAX_AMOUNT} units per reservation"),
            false => "repeated: one unit per reservation".to_owned(),
        });
        let program = self.node_program.as_ref().map(|path| ("node program", path.display().to_string()));
        let protocol = self.http_call.map(|_| ("protocol", "HTTP/1.1, a connection per client".to_owned()));
        let security = self.security.as_ref().map(|_| ("security", "TLS and an API key".to_owned()));
        let backup = self.backup.as_ref().map(|path| ("restored from", path.display().to_string()));
        workload
            .map(|words| ("workload", words))
            .into_iter()
            .chain(program)
            .chain(protocol)
            .chain(security)
            .chain(backup)
    }
}

/// What was measured.
#[derive(Debug)]
pub struct Report {
    /// What was measured, in words for people.
    pub facts: Vec<(&'static str, String)>,
    /// How long it was measured.
    pub measured: Duration,
    /// What is meant by throughput; none where there is none to speak of.
    pub throughput_of: Option<&'static str>,
    /// What came back.
    pub outcomes: Outcomes,
    /// How many calls were answered, or whatever the latency is of.
    pub calls: u64,
    /// What the latency is of.
    pub latency_of: &'static str,
    /// In nanoseconds.
    pub latency: Histogram<u64>,
    /// What else was counted.
    pub figures: Vec<Figure>,
    /// How it went over time.
    pub intervals: Vec<Interval>,
    /// What the nodes took while it was measured; none of those that are elsewhere.
    pub nodes: Vec<NodeUse>,
    /// What this process took meanwhile.
    pub generator: Usage,
    /// The first thing that went wrong.
    pub problem: Option<String>,
    /// What else a reader should know.
    pub notes: Vec<String>,
}

/// A number with a name.
#[derive(Debug, Clone, PartialEq)]
pub struct Figure {
    /// In words.
    pub name: &'static str,
    /// How much.
    pub value: f64,
    /// Of what; "" when the name says it.
    pub unit: &'static str,
}

/// What a node took.
#[derive(Debug)]
pub struct NodeUse {
    /// Where clients reach it.
    pub address: String,
    /// Whether it led when the measurement began.
    pub is_leader: bool,
    /// None when its process is not on this machine, or not ours to look at.
    pub usage: Option<Usage>,
}

impl Report {
    /// What was done per second.
    pub fn throughput(&self) -> f64 {
        let seconds = self.measured.as_secs_f64();
        if seconds > 0.0 { self.outcomes.useful() as f64 / seconds } else { 0.0 }
    }
}

/// Is told how far a measurement has come.
pub trait Observer: Send + Sync {
    /// A step begins, with so many parts.
    fn begins(&self, step: &str, parts: u64);
    /// So many parts of it are done.
    fn at(&self, part: u64, note: &str);
}

/// Makes a measurement. When it is given up on the way, nodes that it has started are stopped.
///
/// # Errors
///
/// [`BenchError`] when there is nothing to measure: no node answers or starts, or the tree cannot be
/// made. What goes wrong with single calls is counted in the report.
pub async fn measure(
    plan: &Plan,
    options: &Options,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    let mut report = run_boxed(plan, options, observer).await?;
    report.facts.extend(options.facts(&plan.work));
    Ok(report)
}

/// The box keeps the load generator in this crate: the command line, which polls it, is optimised for size.
#[inline(never)]
fn run_boxed<'a>(
    plan: &'a Plan,
    options: &'a Options,
    observer: Arc<dyn Observer>,
) -> BoxFuture<'a, Result<Report, BenchError>> {
    Box::pin(run(plan, options, observer))
}

async fn run(plan: &Plan, options: &Options, observer: Arc<dyn Observer>) -> Result<Report, BenchError> {
    if let Work::InProcess { size } = plan.work {
        return in_process::run(plan, options, size, observer.as_ref()).await;
    }
    let endpoints = match &plan.place {
        Place::Running(endpoints) => endpoints,
        Place::Spawn { nodes, directory, keep } => {
            observer.begins("starting nodes", *nodes);
            let program = options.node_program.as_deref();
            let sections = if options.envoy { load::envoy::rule(plan.shape.depth) } else { String::new() };
            let mut cluster = Cluster::configure(
                *nodes,
                program,
                directory.as_deref(),
                *keep,
                options.http_call.is_some(),
                &sections,
                options.security.as_ref(),
            )?
            .start(options.backup.as_deref())
            .await?;
            let report = on_own_nodes(plan, options, &mut cluster, Arc::clone(&observer)).await;
            let left = cluster.stop();
            let mut report = report?;
            report.notes.extend(left);
            if let Some(wanted) = options.lifecycle.filter(|wanted| wanted.measures_memory) {
                let (below, observer) = (directory.as_deref(), observer.as_ref());
                Box::pin(lifecycle::footprint::measure(plan, options, wanted, below, observer, &mut report))
                    .await?;
            }
            if let Some(Guide::Gateway(wanted)) = options.guide
                && wanted.measures_memory
            {
                let (below, observer) = (directory.as_deref(), observer.as_ref());
                Box::pin(guide::footprint::measure(plan, wanted, program, below, observer, &mut report))
                    .await?;
            }
            return Ok(report);
        }
    };
    if plan.work.needs_own_nodes() {
        let problem = "this kills nodes: it needs some that are started for it, with --spawn 3";
        return Err(BenchError::Plan(problem.to_owned()));
    }
    let site = Site::find(endpoints, None, &plan.client, options.credentials.clone()).await?;
    if let Some(guide) = options.guide {
        return Box::pin(guide::run(plan, guide, &site, None, observer.as_ref())).await;
    }
    let tree = plant(plan, &site, observer.as_ref()).await?;
    let mut report = calls(plan, options, &site, tree, observer).await?;
    let root = report.facts.iter().find(|(name, _)| *name == "tree").map(|(_, words)| words.as_str());
    report.notes.extend(root.map(|root| format!("left behind on the cluster: {root}, and the holds in it")));
    Ok(report)
}

async fn on_own_nodes(
    plan: &Plan,
    options: &Options,
    cluster: &mut Cluster,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    if plan.work == Work::Memory {
        return memory::run(plan, cluster, observer.as_ref()).await;
    }
    let site =
        Site::find(&cluster.endpoints(), Some(cluster), &plan.client, cluster.credentials.clone()).await?;
    if let Some(guide) = options.guide {
        return Box::pin(guide::run(plan, guide, &site, Some(cluster), observer.as_ref())).await;
    }
    let tree = plant(plan, &site, observer.as_ref()).await?;
    match plan.work {
        Work::Unary if options.envoy => {
            Box::pin(load::envoy::compare(plan, options, &site, &cluster.endpoints(), tree, observer)).await
        }
        Work::Failover { kills } => failover::run(plan, kills, cluster, &tree, observer.as_ref()).await,
        Work::Recovery { events, holds, restarts } => {
            let past = recovery::Past { events, holds };
            recovery::run(plan, options, past, restarts, cluster, &tree, observer.as_ref()).await
        }
        _ => {
            let options = Options { http_endpoints: cluster.http_endpoints(), ..options.clone() };
            calls(plan, &options, &site, tree, observer).await
        }
    }
}

async fn calls(
    plan: &Plan,
    options: &Options,
    site: &Site,
    tree: Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    if let Some(wanted) = options.lifecycle {
        return Box::pin(lifecycle::run(plan, wanted, site, tree, observer)).await;
    }
    match options.http_suite {
        true => Box::pin(http_suite::run(plan, options, site, tree, observer)).await,
        false => load::run(plan, options, site, tree, observer).await,
    }
}

async fn plant(plan: &Plan, site: &Site, observer: &dyn Observer) -> Result<Arc<Tree>, BenchError> {
    let tree = Tree::new(plan.shape, plan.payload, plan.ttl);
    tree.plant(&site.client_of_leader(&plan.client)?, observer).await?;
    // Until every node has the tree: a follower may be asked for what is old.
    for client in site.clients(Target::All, 1, &plan.client)? {
        let seen = client.get_quota(tree.root(), tree::RESOURCE).await;
        seen.map_err(BenchError::client("see the tree on every node"))?;
    }
    Ok(Arc::new(tree))
}

impl Work {
    /// Whether it does to nodes what is not done to those of others.
    pub fn needs_own_nodes(&self) -> bool {
        matches!(self, Self::Failover { .. } | Self::Recovery { .. } | Self::Memory)
    }

    /// Whether the result depends on what is reserved. Failover reserves only to probe for a leader.
    pub fn has_workload(&self) -> bool {
        !matches!(self, Self::Lease | Self::Read { .. } | Self::Memory | Self::Failover { .. })
    }

    /// For people.
    fn words(&self) -> String {
        match self {
            Self::Unary => "one reservation per call".to_owned(),
            Self::Batch { size } => format!("{size} reservations per call"),
            Self::Stream { window } => format!("a stream of reservations per client, {window} under way"),
            Self::Read { read } => format!("one quota per call, {}", consistency(*read)),
            Self::Lease => "spends from leases, a limiter per client".to_owned(),
            Self::Mixed => "one reserve, commit or release per call; some holds expire".to_owned(),
            Self::Watch { watchers } => format!("one reservation per call, {watchers} watch"),
            Self::Failover { kills } => format!("the leader is killed {kills} times"),
            Self::Recovery { events, holds, restarts } => {
                format!(
                    "a node with {events} events and {holds} live holds is killed and started {restarts} times"
                )
            }
            Self::Memory => "nodes with the quotas of the tree, and without".to_owned(),
            Self::InProcess { size } => format!("{size} reservations decided together, by the rules alone"),
        }
    }
}

fn consistency(read: Read) -> String {
    match read {
        Read::Linearizable => "linearizable".to_owned(),
        Read::AtLeast(revision) => format!("at least as new as revision {revision}"),
        Read::Stale(lag) => format!("at most {lag:?} old"),
        Read::AtRevision(revision) => format!("at revision {revision}"),
        Read::AtTime(ms) => format!("as at {ms} ms"),
    }
}
