//! Holds from reserve through commit to release, in a steady state, with reads beside them.
//!
//! | file | subject |
//! |---|---|
//! | `cycle` | one client's holds and commands |
//! | `footprint` | the memory of a live hold |

mod cycle;
pub(super) mod footprint;

use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Client, Read, new_request_id, v1};
use tokio::sync::Mutex;

pub(super) use self::cycle::Cycle;
use super::draw::Draw;
use super::site::Site;
use super::tree::Tree;
use super::{BenchError, Figure, Observer, Options, Plan, Report, Target, Work, load};

/// Holds that are reserved per call before the measurement.
const FILL_CHUNK: usize = 4_096;

/// The longest measurement of reads on the idle cluster.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// Reads in flight at most.
const READERS: usize = 1_024;

/// Turns the reservations of [`Work::Batch`] or [`Work::Stream`] into lifecycles.
#[derive(Debug, Clone, Copy)]
pub struct Lifecycle {
    /// Committed holds that stay live, of all clients together.
    pub holds: usize,
    /// Gives every reservation an idempotency key.
    pub has_keys: bool,
    /// Linearizable reads beside the load; 0 for none.
    pub reads_per_second: u32,
    /// Measures the memory of a live hold afterwards.
    pub measures_memory: bool,
}

/// Reads run beside writes, which have the progress bar.
struct Unobserved;

impl Observer for Unobserved {
    fn begins(&self, _: &str, _: u64) {}
    fn at(&self, _: u64, _: &str) {}
}

/// Returns the report of the writes, with the rest as figures.
pub(super) async fn run(
    plan: &Plan,
    lifecycle: Lifecycle,
    site: &Site,
    tree: Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    // Before the holds are made: afterwards the nodes index and compact, which would flatter the ratio.
    let duration = plan.duration.min(IDLE_TIME);
    let short = Plan { duration, warm_up: duration / 5, ..plan.clone() };
    let idle = reads(&short, lifecycle, site, &tree, Arc::clone(&observer)).await?;

    observer.begins("making holds", lifecycle.holds as u64);
    let (client, draw) = (site.client_of_leader(&plan.client)?, Draw::new(plan.skew, tree.leaves()));
    let (mut options, mut made) = (Options::default(), 0);
    for number in 0..plan.clients {
        let share = (lifecycle.holds - made) / (plan.clients - number);
        let mut cycle =
            Cycle::new(Arc::clone(&tree), draw.clone(), plan.seed, number, share, lifecycle.has_keys);
        fill(&client, &mut cycle, Cycle::commit, observer.as_ref(), made).await?;
        made += share;
        options.cycles.push(Arc::new(Mutex::new(cycle)));
    }
    // Both loads wait for this too, and would then begin at different times.
    let everyone = site.clients(Target::All, 1, &plan.client)?;
    let lagging = load::projected(&everyone, "before").await.err();

    let (report, loaded) = tokio::join!(
        Box::pin(load::run(plan, &options, site, Arc::clone(&tree), observer)),
        reads(plan, lifecycle, site, &tree, Arc::new(Unobserved)),
    );
    let mut report = report?;
    report.notes.extend(lagging);
    report.notes.dedup();
    let mut live = 0;
    for cycle in &options.cycles {
        live += cycle.lock().await.live();
    }
    describe(&mut report, plan, lifecycle, live);
    if let Some((idle, loaded)) = idle.zip(loaded?) {
        compare_reads(&mut report, &idle, &loaded);
    }
    Ok(report)
}

/// Reserves the cycle's share of holds, and takes each through the step `then`.
async fn fill(
    client: &Client,
    cycle: &mut Cycle,
    then: fn(&mut Cycle) -> Option<v1::BatchCommand>,
    observer: &dyn Observer,
    made_before: usize,
) -> Result<(), BenchError> {
    let mut made = 0;
    loop {
        let mut commands = Vec::new();
        while let Some(command) = then(cycle) {
            commands.push(command);
        }
        let count = FILL_CHUNK.min(cycle.share - made);
        commands.extend((0..count).map(|_| cycle.reserve()));
        if commands.is_empty() {
            return Ok(());
        }
        let message = v1::BatchRequest { commands, ..Default::default() };
        let response =
            client.batch(new_request_id(), message).await.map_err(BenchError::client("make the holds"))?;
        for result in &response.results {
            if result.code != 0 {
                return Err(BenchError::Plan(format!("make the holds: {}", result.message)));
            }
            cycle.answered(result);
        }
        made += count;
        observer.at((made_before + made) as u64, "");
    }
}

/// Open-loop reads on all nodes, over connections of their own.
async fn reads(
    plan: &Plan,
    lifecycle: Lifecycle,
    site: &Site,
    tree: &Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Option<Report>, BenchError> {
    if lifecycle.reads_per_second == 0 {
        return Ok(None);
    }
    let plan = Plan {
        work: Work::Read { read: Read::Linearizable },
        clients: READERS,
        connections: 1,
        target: Target::All,
        rate: Some(f64::from(lifecycle.reads_per_second)),
        ..plan.clone()
    };
    Box::pin(load::run(&plan, &Options::default(), site, Arc::clone(tree), observer)).await.map(Some)
}

fn describe(report: &mut Report, plan: &Plan, lifecycle: Lifecycle, live: usize) {
    let carrier = plan.work.words().replace("reservations", "commands");
    let key = if lifecycle.has_keys { ", an idempotency key" } else { "" };
    report.facts.retain(|(name, _)| *name != "work");
    report.facts.insert(0, ("work", format!("reserve, commit and release in turn; {carrier}")));
    report
        .facts
        .push(("holds", format!("{} stay live, each with a job{key} and two labels", lifecycle.holds)));
    report.throughput_of = Some("commands");
    let lifecycles = report.throughput() / 3.0;
    report.figures.push(Figure { name: "lifecycles", value: lifecycles, unit: "/s" });
    report.figures.push(Figure { name: "live holds at the end", value: live as f64, unit: "" });
}

fn compare_reads(report: &mut Report, idle: &Report, loaded: &Report) {
    // A read that fails early would pass for a fast one.
    if let Some(problem) = idle.problem.as_ref().or(loaded.problem.as_ref()) {
        report.problem.get_or_insert_with(|| format!("a read failed: {problem}"));
        report.notes.push("reads are not compared, because some failed".to_owned());
        return;
    }
    if idle.latency.is_empty() || loaded.latency.is_empty() {
        report.notes.push("no read was due: raise --reads or --duration".to_owned());
        return;
    }
    let ms = |reads: &Report, quantile: f64| reads.latency.value_at_quantile(quantile) as f64 / 1e6;
    report.figures.extend([
        Figure { name: "reads under load", value: loaded.latency.len() as f64, unit: "" },
        Figure { name: "read p50, idle", value: ms(idle, 0.5), unit: "ms" },
        Figure { name: "read p50, under load", value: ms(loaded, 0.5), unit: "ms" },
        Figure { name: "read p99, idle", value: ms(idle, 0.99), unit: "ms" },
        Figure { name: "read p99, under load", value: ms(loaded, 0.99), unit: "ms" },
        Figure { name: "read p99, load against idle", value: ms(loaded, 0.99) / ms(idle, 0.99), unit: "" },
    ]);
}
