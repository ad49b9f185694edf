//! The workloads of the guides, through the client's ordinary methods. A run fails unless its result is right.
//!
//! | file | subject |
//! |---|---|
//! | `gateway` | metered calls of an LLM gateway |
//! | `pool` | jobs in a shared GPU pool |
//! | `backlog` | renewals and releases beside a long queue |
//! | `kueue` | the jobs of Kueue's scalability test |
//! | `footprint` | the memory of a gateway's user |

mod backlog;
pub(super) mod footprint;
mod gateway;
mod kueue;
mod pool;

use std::sync::Arc;
use std::time::Duration;

use quorate_client::v1::batch_command::Command;
use quorate_client::{Client, ClientOptions, new_request_id, v1};
use tokio::task::JoinSet;

use self::gateway::Gateway;
pub use self::gateway::GatewayOptions;
use self::pool::Pool;
use crate::course::Course;
use crate::draw::Random;
use crate::load::{self, Taken};
use crate::meter::{Measured, Meter};
use crate::site::Site;
use crate::spawn::Cluster;
use crate::{BenchError, Figure, NodeUse, Observer, Outcomes, Plan, Report, Target, Work};

/// The time to live of holds, and the deadline of the set-up's calls.
const TEN_MINUTES_MS: u64 = 600_000;

/// Replaces the reservations of [`Work::Unary`] or [`Work::Batch`].
#[derive(Debug, Clone, Copy)]
pub enum Guide {
    Gateway(GatewayOptions),
    Pool,
    Backlog,
    Kueue,
}

/// An operation is a gateway call or a job, and takes two commands.
trait Workload: Send + Sync + 'static {
    /// The operations, in the plural.
    const UNIT: &str;

    fn single(&self, task: usize, random: &mut Random)
    -> impl Future<Output = Result<(), BenchError>> + Send;

    fn batch(
        &self,
        task: usize,
        random: &mut Random,
        size: usize,
    ) -> impl Future<Output = Result<Outcomes, BenchError>> + Send;

    /// Checks the ledger against all operations so far, and describes them in the report.
    async fn verify(&self, report: &mut Report) -> Result<(), BenchError>;
}

/// The scope below which a run works, and its callers.
struct Tenant {
    root: String,
    /// Keeps the idempotency keys of runs with one seed apart.
    nonce: u64,
    admin: Client,
    /// One for each connection.
    clients: Vec<Client>,
    creates_api_keys: bool,
}

impl Tenant {
    fn new(plan: &Plan, site: &Site) -> Result<Self, BenchError> {
        let id = new_request_id();
        Ok(Self {
            root: format!("bench-{:x}", quorate_client::request_time_ms(id)),
            nonce: id.as_u64_pair().1,
            admin: site.client_of_leader(&patient(plan))?,
            clients: site.clients(Target::Leader, plan.connections.clamp(1, plan.clients), &plan.client)?,
            creates_api_keys: site.credentials.has_token(),
        })
    }

    async fn caller(&self, role: &str, scope: &str) -> Result<Client, BenchError> {
        Ok(self.callers(role, scope).await?.swap_remove(0))
    }

    /// The clients of the run, with a new API key of this role if the cluster is secured.
    async fn callers(&self, role: &str, scope: &str) -> Result<Vec<Client>, BenchError> {
        if !self.creates_api_keys {
            return Ok(self.clients.clone());
        }
        let (name, role, scope) = (scope.replace('/', "-"), role.to_owned(), scope.to_owned());
        let message = v1::CreateApiKeyRequest { name, role, scope, ..Default::default() };
        let key = self.admin.create_api_key(new_request_id(), message).await;
        key.and_then(|key| self.clients.iter().map(|client| client.with_token(&key.token)).collect())
            .map_err(BenchError::client("create an API key"))
    }

    fn idempotency_key(&self, random: &mut Random) -> String {
        uuid::Uuid::from_u64_pair(random.next(), random.next() ^ self.nonce).to_string()
    }

    async fn counters(&self, resource: &str) -> Result<v1::Counters, BenchError> {
        let response = self
            .admin
            .get_quota(&self.root, resource)
            .await
            .map_err(BenchError::client("read the totals"))?;
        Ok(response.quota.and_then(|quota| quota.counters).unwrap_or_default())
    }

    async fn set_up(&self, commands: impl IntoIterator<Item = Command>) -> Result<(), BenchError> {
        let commands = commands.into_iter().map(|command| (self.root.clone(), command)).collect();
        crate::tree::send(&self.admin, commands).await
    }
}

/// `cluster` is the site, if that was spawned.
pub(super) async fn run(
    plan: &Plan,
    guide: Guide,
    site: &Site,
    cluster: Option<&Cluster>,
    observer: &dyn Observer,
) -> Result<Report, BenchError> {
    let tenant = Tenant::new(plan, site)?;
    let (run, root) = (Run { plan, site, cluster, observer }, tenant.root.clone());
    let mut report = match guide {
        Guide::Gateway(options) => {
            let gateway = Gateway::set_up(tenant, options, plan.skew, observer).await?;
            gateway.prime(options.users, options.primed_models, observer).await?;
            run.measure(Arc::new(gateway)).await?
        }
        Guide::Pool => run.measure(Arc::new(Pool::set_up(tenant, run.batch_size()).await?)).await?,
        Guide::Backlog => Box::pin(backlog::measure(&run, tenant)).await?,
        Guide::Kueue => Box::pin(kueue::measure(&run, tenant)).await?,
    };
    report.notes.extend(cluster.is_none().then(|| format!("left behind on the cluster: {root}")));
    report.facts.push(("tree", root));
    Ok(report)
}

struct Run<'a> {
    plan: &'a Plan,
    site: &'a Site,
    cluster: Option<&'a Cluster>,
    observer: &'a dyn Observer,
}

impl Run<'_> {
    fn batch_size(&self) -> Option<usize> {
        if let Work::Batch { size } = self.plan.work { Some(size) } else { None }
    }

    async fn measure<W: Workload>(&self, workload: Arc<W>) -> Result<Report, BenchError> {
        let size = self.batch_size().unwrap_or(1);
        let plan = Plan {
            warm_up: Duration::ZERO,
            count: self.plan.count.map(|count| count.div_ceil(size as u64)),
            rate: self.plan.rate.map(|rate| rate / size as f64),
            ..self.plan.clone()
        };
        // The warm-up is a load of its own, so that its deferred work is done before the measurement.
        if !self.plan.warm_up.is_zero() {
            let warm_up = Plan { duration: self.plan.warm_up, count: None, seed: !plan.seed, ..plan.clone() };
            self.drive(&warm_up, &workload).await?;
        }
        let (_, bytes_before) = self.settle().await?;
        let before = Taken::so_far(self.site);
        let measured = self.drive(&plan, &workload).await?;
        let (catch_up, bytes_after) = self.settle().await?;
        let taken = Taken::so_far(self.site).since(before);

        let operations = measured.outcomes.tried().max(1) as f64;
        let mut figures = vec![catch_up];
        figures.extend(cpu_per("node CPU per operation", &taken.nodes, operations));
        figures.extend(bytes_before.zip(bytes_after).map(|(before, after)| Figure {
            name: "stored per operation",
            value: (after as f64 - before as f64) / operations,
            unit: "B",
        }));
        let carrier = self.batch_size().map_or("singly".to_owned(), |size| format!("in batches of {size}"));
        let connections = load::connections_text(plan.connections.clamp(1, plan.clients));
        let mut report = Report {
            facts: vec![
                ("work", format!("{}, {carrier}", W::UNIT)),
                (
                    "clients",
                    format!("{} over {connections} to {}", plan.clients, self.site.words(Target::Leader)),
                ),
            ],
            throughput_of: Some(W::UNIT),
            latency_of: if self.batch_size().is_some() { "of both batches" } else { "of both commands" },
            figures,
            ..report(measured, taken)
        };
        workload.verify(&mut report).await?;
        Ok(report)
    }

    /// Every operation that begins is finished and counted.
    async fn drive<W: Workload>(&self, plan: &Plan, workload: &Arc<W>) -> Result<Measured, BenchError> {
        let course = Arc::new(Course::new(Duration::ZERO, plan.duration, plan.count, plan.rate));
        let meter = Arc::new(Meter::new(course.begin(), course.end(), load::interval(plan)).draining());
        let (size, mut tasks) = (self.batch_size(), JoinSet::new());
        for number in 0..plan.clients {
            let (course, meter, workload) = (Arc::clone(&course), Arc::clone(&meter), Arc::clone(workload));
            let mut random = Random::new(plan.seed, number as u64);
            tasks.spawn(async move {
                while let Some(due) = course.next().await {
                    let outcomes = match size {
                        Some(size) => workload.batch(number, &mut random, size).await,
                        None => workload.single(number, &mut random).await.map(|()| done(1)),
                    };
                    match outcomes {
                        Ok(outcomes) => meter.note(due, outcomes),
                        Err(error) => return meter.trouble(|| error.to_string()),
                    }
                }
            });
        }
        let followed = load::follow(plan, self.site, &course, &meter, tasks, self.observer);
        tokio::join!(followed, course.keep_pace(&meter)).1?;
        let mut measured = meter.finish(true);
        measured.problem.take().map_or(Ok(measured), |problem| Err(BenchError::Plan(problem)))
    }

    /// Waits for deferred work. Returns the time that projections took, and the size of a spawned node's state store.
    async fn settle(&self) -> Result<(Figure, Option<u64>), BenchError> {
        self.observer.begins("waiting for deferred work", 1);
        let nodes = self.site.clients(Target::All, 1, &patient(self.plan))?;
        let catch_up = load::projected(&nodes, "for").await.map_err(BenchError::Plan)?;
        let Some(cluster) = self.cluster else { return Ok((catch_up, None)) };
        // A snapshot flushes the memtables.
        for node in &nodes {
            node.take_snapshot().await.map_err(BenchError::client("take a snapshot"))?;
        }
        cluster.wait_until_idle().await?;
        Ok((catch_up, Some(cluster.mean_state_bytes()?)))
    }
}

/// The parts of a report that all loads share.
fn report(measured: Measured, taken: Taken) -> Report {
    Report {
        facts: Vec::new(),
        measured: measured.length,
        throughput_of: None,
        outcomes: measured.outcomes,
        calls: measured.calls,
        latency_of: "",
        latency: measured.latency,
        figures: Vec::new(),
        intervals: measured.intervals,
        nodes: taken.nodes,
        generator: taken.generator,
        problem: None,
        notes: Vec::new(),
    }
}

/// The mean CPU time of the nodes, divided by `count`.
fn cpu_per(name: &'static str, nodes: &[NodeUse], count: f64) -> Option<Figure> {
    let cpu: Duration = nodes.iter().map(|node| node.usage.map(|usage| usage.cpu)).sum::<Option<_>>()?;
    Some(Figure { name, value: cpu.as_secs_f64() * 1e6 / nodes.len() as f64 / count, unit: "us" })
}

fn cpu_per_granted_job(report: &Report) -> Option<Figure> {
    cpu_per("node CPU per granted job", &report.nodes, report.outcomes.done.max(1) as f64)
}

fn patient(plan: &Plan) -> ClientOptions {
    let timeout = plan.client.timeout.max(Duration::from_millis(TEN_MINUTES_MS));
    ClientOptions { timeout, try_timeout: timeout, ..plan.client.clone() }
}

fn done(count: usize) -> Outcomes {
    Outcomes { done: count as u64, ..Outcomes::default() }
}

/// Sends independent commands, each of which must succeed or be rejected with the `tolerated` reason.
async fn send_batch(
    client: &Client,
    commands: Vec<Command>,
    tolerated: Option<&str>,
) -> Result<Vec<v1::BatchResult>, BenchError> {
    if commands.is_empty() {
        return Ok(Vec::new());
    }
    let commands = commands.into_iter().map(|command| v1::BatchCommand { tag: 0, command: Some(command) });
    let message = v1::BatchRequest { commands: commands.collect(), ..Default::default() };
    let response =
        client.batch(new_request_id(), message).await.map_err(BenchError::client("send a batch"))?;
    match response.results.iter().find(|result| result.code != 0 && tolerated != Some(&result.reason)) {
        Some(failed) => Err(BenchError::Plan(format!("a command of a batch failed: {}", failed.message))),
        None => Ok(response.results),
    }
}

/// Compares two decimals, whatever their trailing zeros.
fn expect_amount(subject: &str, found: &str, expected: &str) -> Result<(), BenchError> {
    let [found, expected] = [found, expected]
        .map(|text| if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text });
    if found == expected {
        return Ok(());
    }
    Err(BenchError::Plan(format!("wrong result: {subject} is {found}, and should be {expected}")))
}

fn register(name: &str, unit: &str, kind: v1::ResourceKind) -> Command {
    let resource = v1::Resource { name: name.into(), unit: unit.into(), kind: kind.into(), decimals: 0 };
    Command::RegisterResource(v1::RegisterResourceRequest { resource: Some(resource), ..Default::default() })
}

fn create_scope(path: String) -> Command {
    Command::CreateScope(v1::CreateScopeRequest { path, ..Default::default() })
}

fn set_quota(scope: &str, resource: &str, policy: v1::Policy) -> Command {
    let (scope, resource, policy) = (scope.to_owned(), resource.to_owned(), Some(policy));
    Command::SetQuota(Box::new(v1::SetQuotaRequest { scope, resource, policy, ..Default::default() }))
}

fn policy(limit: v1::limit::Limit) -> v1::Policy {
    v1::Policy { limit: Some(v1::Limit { limit: Some(limit) }), ..Default::default() }
}

fn line(scope: &str, resource: &str, amount: u64) -> v1::Line {
    v1::Line {
        scope: scope.into(),
        resource: resource.into(),
        amount: amount.to_string(),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_compared_exactly() {
        assert!(expect_amount("cost", "10", "10.000").is_ok());
        assert!(expect_amount("cost", "0.50", "0.5").is_ok());
        for wrong in ["1", "100", "10.000000001", ""] {
            assert!(expect_amount("cost", wrong, "10.000").is_err(), "{wrong}");
        }
    }
}
