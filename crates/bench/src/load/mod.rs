//! Clients that ask, all at once, for as long as the course says.

mod batch;
pub(super) mod envoy;
mod http;
mod ids;
mod lease;
mod lifecycle;
mod mixed;
mod read;
mod stream;
mod unary;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Client, LimiterOptions, v1};
use tokio::sync::OwnedMutexGuard;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::ids::Ids;
use self::watch::{Begun, Watchers};
use super::course::Course;
use super::draw::{Draw, Random};
use super::lifecycle::Cycle;
use super::meter::Meter;
use super::realistic::Realistic;
use super::site::Site;
use super::tree::Tree;
use super::{BenchError, Figure, Interval, NodeUse, Observer, Options, Plan, Report, Target, Usage, Work};

/// How often it is told how far it has come.
const TOLD: Duration = Duration::from_millis(250);

/// The shortest part of the time that is shown by itself, and into how many parts it is divided at
/// most.
const SHORTEST: Duration = Duration::from_millis(100);
const PARTS: u32 = 300;

/// What each of those who ask has.
struct Asker {
    client: Client,
    tree: Arc<Tree>,
    draw: Draw,
    random: Random,
    realistic: Option<Realistic>,
    /// Makes the commands, where they are not all reservations.
    cycle: Option<OwnedMutexGuard<Cycle>>,
    ids: Ids,
    course: Arc<Course>,
    meter: Arc<Meter>,
}

impl Asker {
    /// The template at the next leaf, with the next job and amount if they vary.
    fn reservation(&mut self, template: &v1::ReserveRequest) -> v1::ReserveRequest {
        let mut message = template.clone();
        message.lines[0].scope = self.tree.leaf(self.draw.pick(&mut self.random));
        if let Some(realistic) = &mut self.realistic {
            realistic.vary(&mut message);
        }
        message
    }
}

/// Asks as the plan says, and reports.
pub(super) async fn run(
    plan: &Plan,
    options: &Options,
    site: &Site,
    tree: Arc<Tree>,
    observer: Arc<dyn Observer>,
) -> Result<Report, BenchError> {
    let connections = plan.connections.clamp(1, plan.clients);
    let clients = site.clients(plan.target, connections, &plan.client)?;
    let draw = Draw::new(plan.skew, tree.leaves());
    let templates = match plan.work {
        Work::Batch { size } if options.cycles.is_empty() => {
            batch::templates(size, &tree, &draw, plan.seed, options.realistic(plan, 0))
        }
        _ => Arc::default(),
    };
    let mut limiter = LimiterOptions::default();
    if plan.work == Work::Lease {
        limiter.ttl = plan.ttl.unwrap_or(limiter.ttl);
        tree.add_daily_budgets(&clients[0], lease::BUDGET).await?;
    }
    let everyone = site.clients(Target::All, 1, &plan.client)?;
    let mut notes = Vec::from_iter(projected(&everyone, "before").await.err());
    let leases_from = match plan.work {
        Work::Lease => Some(lease::Totals::read(&clients[0], &tree).await?),
        _ => None,
    };
    let begun = Arc::new(Begun::default());
    let course = Arc::new(Course::new(plan.warm_up, plan.duration, plan.count, plan.rate));
    let meter = Arc::new(Meter::new(course.begin(), course.end(), interval(plan)));
    let watchers = match plan.work {
        // By all nodes, whoever else asks whom.
        Work::Watch { watchers } => {
            let clients = site.clients(Target::All, connections, &plan.client)?;
            Some(Watchers::begin(watchers, &clients, &tree, &meter, &begun).await?)
        }
        _ => None,
    };
    let asked = site.asked(plan.target);
    let mut askers = JoinSet::new();
    for number in 0..plan.clients {
        let cycle = options.cycles.get(number).map(Arc::clone);
        let mut asker = Asker {
            cycle: cycle.map(|cycle| cycle.try_lock_owned().expect("a cycle has one client")),
            client: clients[number % clients.len()].clone(),
            tree: Arc::clone(&tree),
            draw: draw.clone(),
            random: Random::new(plan.seed, number as u64),
            realistic: options.realistic(plan, number),
            ids: Ids::new(),
            course: Arc::clone(&course),
            meter: Arc::clone(&meter),
        };
        if let Some(at) = number.checked_rem(options.envoy_channels.len()) {
            askers.spawn(asker.envoy(options.envoy_channels[at].clone(), plan.client.timeout));
            continue;
        }
        if let Work::Batch { size } = plan.work
            && let Some(cycle) = asker.cycle.take()
        {
            askers.spawn(asker.lifecycle(cycle, size));
            continue;
        }
        if let Some(call) = options.http_call {
            let address = options.http_endpoints[asked[number % asked.len()]].clone();
            askers.spawn(asker.http(address, call, plan.client.timeout));
            continue;
        }
        match plan.work {
            Work::Unary => askers.spawn(asker.unary()),
            Work::Batch { .. } => {
                // Far apart: none finds at hand what another has just asked for.
                let first = number * templates.len() / plan.clients;
                askers.spawn(asker.batch(Arc::clone(&templates), first))
            }
            Work::Stream { window } => askers.spawn(asker.stream(window)),
            Work::Read { read } => askers.spawn(asker.read(read)),
            Work::Lease => askers.spawn(asker.lease(limiter.clone())),
            Work::Mixed => askers.spawn(asker.mixed()),
            Work::Watch { .. } => askers.spawn(asker.be_watched(Arc::clone(&begun))),
            Work::Failover { .. } | Work::Recovery { .. } | Work::Memory | Work::InProcess { .. } => {
                return Err(BenchError::Plan(format!("{:?} is not made of calls", plan.work)));
            }
        };
    }
    let (followed, pace) = tokio::join!(
        follow(plan, site, &course, &meter, askers, observer.as_ref()),
        course.keep_pace(&meter)
    );
    pace?;
    if let Some(watchers) = watchers {
        watchers.end().await;
    }
    let (before, after) = followed;
    let measured = meter.finish(plan.count.is_some());
    let mut figures = over_time(&measured.intervals);
    if let Some(before) = leases_from {
        figures.extend(lease::Totals::read(&clients[0], &tree).await?.since(&before));
    }
    match projected(&everyone, "after").await {
        Ok(figure) => figures.push(figure),
        Err(note) => notes.push(note),
    }
    let taken = after.since(before);
    let (throughput_of, latency_of) = match plan.work {
        Work::Read { .. } => ("reads", "of a call"),
        Work::Lease => ("local spends", "of 1,000 spends"),
        Work::Mixed => ("commands", "of a call"),
        Work::Watch { .. } => ("events, all who watch together", "call to watcher"),
        _ => ("reservations", "of a call"),
    };
    let connections = connections_text(options.http_call.map_or(clients.len(), |_| plan.clients));
    let mut facts = vec![
        ("work", plan.work.words()),
        ("clients", format!("{} over {connections} to {}", plan.clients, site.words(plan.target))),
        ("tree", tree.words()),
    ];
    if let Some(rate) = plan.rate {
        facts.push(("rate", format!("{rate} calls/s; latency counts from when a call should have begun")));
    }
    Ok(Report {
        facts,
        measured: measured.length,
        throughput_of: Some(throughput_of),
        outcomes: measured.outcomes,
        calls: measured.calls,
        latency_of,
        latency: measured.latency,
        figures,
        intervals: measured.intervals,
        nodes: taken.nodes,
        generator: taken.generator,
        problem: measured.problem,
        notes,
    })
}

/// The length of the intervals of a report.
pub(super) fn interval(plan: &Plan) -> Duration {
    (plan.duration / PARTS).clamp(SHORTEST, Duration::from_secs(10))
}

/// Waits until the projections of all nodes show everything, and tells how long that took. No command waits for them: work
/// that is left from before would count against a measurement, and work that is put off in its favour.
pub(super) async fn projected(everyone: &[Client], when: &str) -> Result<Figure, String> {
    let begin = tokio::time::Instant::now();
    // Of all projections this one is written last.
    let asked = everyone.iter().map(|node| node.get_denials(Default::default()));
    match futures_util::future::try_join_all(asked).await {
        Ok(_) => {
            Ok(Figure { name: "projections caught up in", value: begin.elapsed().as_secs_f64(), unit: "s" })
        }
        Err(error) => Err(format!("projections did not catch up {when} the measurement: {error}")),
    }
}

/// Whether it went on as it began: of what takes minutes, what was done per second in the first and in
/// the last.
fn over_time(intervals: &[Interval]) -> Vec<Figure> {
    const MINUTE: Duration = Duration::from_secs(60);
    let Some(end) = intervals.last().map(|interval| interval.end) else { return Vec::new() };
    if end < MINUTE * 2 {
        return Vec::new();
    }
    let rate = |is_in: &dyn Fn(&Interval) -> bool| {
        let within = || intervals.iter().filter(|interval| is_in(interval));
        let useful: u64 = within().map(|interval| interval.useful).sum();
        let seconds: f64 = within().map(|interval| interval.length.as_secs_f64()).sum();
        useful as f64 / seconds.max(1e-9)
    };
    let first = rate(&|interval| interval.end <= MINUTE);
    let last = rate(&|interval| interval.end - interval.length >= end - MINUTE);
    vec![
        Figure { name: "in the first minute", value: first, unit: "/s" },
        Figure { name: "in the last minute", value: last, unit: "/s" },
        Figure { name: "the last minute against the first", value: last / first.max(1e-9), unit: "" },
    ]
}

/// What everybody has taken at one moment.
pub(super) struct Taken {
    pub(super) nodes: Vec<NodeUse>,
    pub(super) generator: Usage,
}

impl Taken {
    pub(super) fn since(self, before: Self) -> Self {
        let nodes = self.nodes.into_iter().zip(before.nodes).map(|(after, before)| NodeUse {
            usage: after.usage.zip(before.usage).map(|(after, before)| after.since(before)),
            ..after
        });
        Self { nodes: nodes.collect(), generator: self.generator.since(before.generator) }
    }

    pub(super) fn so_far(site: &Site) -> Self {
        Self { nodes: site.usage(), generator: Usage::of(std::process::id()).unwrap_or_default() }
    }
}

/// Waits until everybody has done asking; tells how far it is, and what was taken when it began to
/// count and when it ended.
pub(super) async fn follow(
    plan: &Plan,
    site: &Site,
    course: &Course,
    meter: &Meter,
    mut askers: JoinSet<()>,
    observer: &dyn Observer,
) -> (Taken, Taken) {
    let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    if !plan.warm_up.is_zero() {
        observer.begins("warming up", milliseconds(plan.warm_up));
    }
    let mut ticks = tokio::time::interval(TOLD);
    let start = Instant::now();
    while Instant::now() < course.begin() {
        tokio::time::sleep_until(course.begin().min(Instant::now() + TOLD)).await;
        observer.at(milliseconds(start.elapsed()), "");
    }
    let before = Taken::so_far(site);
    observer.begins("measuring", plan.count.unwrap_or(milliseconds(plan.duration)));
    let mut after = None;
    let mut last = (course.begin(), 0);
    loop {
        tokio::select! {
            ended = askers.join_next() => match ended {
                None => break,
                // A task that panics is a bug of this program, and has said so.
                Some(result) => if result.is_err() { meter.trouble(|| "a client panicked".to_owned()) },
            },
            () = tokio::time::sleep_until(course.end()), if after.is_none() => {
                after = Some(Taken::so_far(site));
            }
            now = ticks.tick() => {
                let (calls, outcomes) = meter.so_far();
                let seconds = now.saturating_duration_since(last.0).as_secs_f64();
                let rate = (outcomes.useful() - last.1) as f64 / seconds.max(0.001);
                last = (now, outcomes.useful());
                let part = match plan.count {
                    Some(_) => calls,
                    None => milliseconds(now.saturating_duration_since(course.begin())),
                };
                observer.at(part, &format!("{rate:.0}/s"));
            }
        }
    }
    let after = after.unwrap_or_else(|| Taken::so_far(site));
    (before, after)
}

pub(crate) fn connections_text(count: usize) -> String {
    if count == 1 { "a connection".to_owned() } else { format!("{count} connections") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_seconds(rates: impl Iterator<Item = u64>) -> Vec<Interval> {
        let second = Duration::from_secs(1);
        let interval = |(end, useful)| Interval {
            end: second * end,
            length: second,
            useful,
            p50: Duration::ZERO,
            p99: Duration::ZERO,
        };
        (1..).zip(rates).map(interval).collect()
    }

    #[test]
    fn the_last_minute_is_compared_with_the_first() {
        let slower = of_seconds((0..180).map(|second| if second < 90 { 1_000 } else { 800 }));
        let figures: Vec<f64> = over_time(&slower).iter().map(|figure| figure.value).collect();
        assert_eq!(figures, [1_000.0, 800.0, 0.8]);
        assert_eq!(over_time(&of_seconds((0..119).map(|_| 1))), []);
    }
}
