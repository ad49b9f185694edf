//! The load of Kueue's scalability test (`test/performance/scheduler`), in real time.
//!
//! One watch tells of all grants and preemptions. As in Kueue, a preempted job queues again and starts over.

use std::collections::HashMap;
use std::time::Duration;

use quorate_client::v1::event::Body;
use quorate_client::v1::limit::Limit;
use quorate_client::v1::rejection::Reason;
use quorate_client::v1::watch_request::Start;
use quorate_client::v1::watch_response::Item;
use quorate_client::{Client, ClientError, new_request_id, v1};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    Run, TEN_MINUTES_MS, Tenant, cpu_per_granted_job, create_scope, done, expect_amount, line, policy,
    register, set_quota,
};
use crate::load::{self, Taken};
use crate::meter::Meter;
use crate::{BenchError, Figure, Report};

const CPUS: &str = "bench_cpus";
const COHORTS: usize = 5;
const QUEUES_PER_COHORT: usize = 6;
const NOMINAL_QUOTA: u64 = 20;
const BORROWING_LIMIT: u64 = 100;
const COHORT_SIZE: u64 = NOMINAL_QUOTA * QUEUES_PER_COHORT as u64;

/// The jobs of one size that every queue gets.
struct Class {
    count: u64,
    size: u64,
    interval_ms: u64,
    run_ms: u64,
    priority: i32,
    figures: [&'static str; 2],
}

static CLASSES: [Class; 3] = [
    Class {
        count: 350,
        size: 1,
        interval_ms: 100,
        run_ms: 200,
        priority: 50,
        figures: ["mean wait of small jobs", "longest wait of small jobs"],
    },
    Class {
        count: 100,
        size: 5,
        interval_ms: 500,
        run_ms: 500,
        priority: 100,
        figures: ["mean wait of medium jobs", "longest wait of medium jobs"],
    },
    Class {
        count: 50,
        size: 20,
        interval_ms: 1_200,
        run_ms: 1_000,
        priority: 200,
        figures: ["mean wait of large jobs", "longest wait of large jobs"],
    },
];

struct Job {
    class: &'static Class,
    cohort: usize,
    queue: usize,
    arrival: Duration,
    is_waiting: bool,
    /// From its arrival to its latest grant.
    wait: Duration,
}

/// The use of a cohort over log time.
#[derive(Default)]
struct Cohort {
    in_use: u64,
    waiters: u64,
    changed_ms: u64,
    backlog_ms: u64,
    /// The integral of `in_use` over the time with a backlog.
    used_in_backlog: u64,
}

impl Cohort {
    fn advance_to(&mut self, now_ms: u64) {
        if self.waiters > 0 {
            self.backlog_ms += now_ms - self.changed_ms;
            self.used_in_backlog += self.in_use * (now_ms - self.changed_ms);
        }
        self.changed_ms = now_ms;
    }
}

struct Load {
    root: String,
    /// One for each cohort.
    schedulers: Vec<Client>,
    cohorts: [Cohort; COHORTS],
    jobs: Vec<Job>,
    /// The job of each live hold.
    running: HashMap<u64, usize>,
    calls: JoinSet<Result<(), ClientError>>,
    begin: Instant,
    patience_ms: u64,
    preemptions: u64,
    finished: usize,
}

pub(super) async fn measure(run: &Run<'_>, tenant: Tenant) -> Result<Report, BenchError> {
    let schedulers = set_up(&tenant).await?;
    let mut watcher = tenant.admin.watch(v1::WatchRequest {
        start: Some(Start::Now(true)),
        filter: Some(v1::EventFilter { scope: tenant.root.clone(), ..Default::default() }),
        omit_commands: true,
        ..Default::default()
    });
    watcher.next().await.map_err(BenchError::client("watch the jobs"))?;
    let patience = run.plan.duration.max(Duration::from_millis(TEN_MINUTES_MS));
    let (begin, before) = (Instant::now(), Taken::so_far(run.site));
    let meter = Meter::new(begin, begin + patience, load::interval(run.plan));
    let mut load = Load {
        root: tenant.root.clone(),
        schedulers,
        cohorts: Default::default(),
        jobs: jobs(run.plan.count),
        running: HashMap::new(),
        calls: JoinSet::new(),
        begin,
        patience_ms: u64::try_from(patience.as_millis()).unwrap_or(u64::MAX),
        preemptions: 0,
        finished: 0,
    };
    let count = load.jobs.len();
    run.observer.begins("running jobs", count as u64);
    (0..count).for_each(|number| load.submit(number));
    while load.finished < count {
        tokio::select! {
            message = watcher.next() => {
                if let Some(Item::Events(batch)) = message.map_err(BenchError::client("watch the jobs"))?.item {
                    batch.events.iter().try_for_each(|event| load.follow(event, &meter))?;
                    run.observer.at(load.finished as u64, "");
                }
            }
            Some(call) = load.calls.join_next() => {
                call.expect("a call does not panic").map_err(BenchError::client("submit or end a job"))?;
            }
            () = sleep_until(begin + patience) => {
                let finished = load.finished;
                return Err(BenchError::Plan(format!("only {finished} of {count} jobs finished in time: raise --duration")));
            }
        }
    }
    let mut report = Report {
        facts: vec![("work", format!("{count} jobs of Kueue's scalability test"))],
        throughput_of: Some("jobs"),
        latency_of: "from arrival to end",
        ..super::report(meter.finish(true), Taken::so_far(run.site).since(before))
    };
    for cohort in 0..COHORTS {
        let quota = tenant.admin.get_quota(&cohort_scope(&tenant.root, cohort), CPUS).await;
        let quota = quota.map_err(BenchError::client("read the totals"))?.quota.unwrap_or_default();
        expect_amount("the number of CPUs still held", &quota.counters.unwrap_or_default().held, "0")?;
    }
    report.figures = load.figures(report.measured);
    report.figures.extend(cpu_per_granted_job(&report));
    Ok(report)
}

fn cohort_scope(root: &str, cohort: usize) -> String {
    format!("{root}/cohort{cohort}")
}

/// The root has no quota, so each cohort is a pool. Returns their schedulers.
async fn set_up(tenant: &Tenant) -> Result<Vec<Client>, BenchError> {
    tenant
        .set_up([register(CPUS, "cpu", v1::ResourceKind::Capacity), create_scope(tenant.root.clone())])
        .await?;
    let limit = |amount: u64| policy(Limit::Amount(amount.to_string()));
    let mut schedulers = Vec::new();
    for cohort in (0..COHORTS).map(|cohort| cohort_scope(&tenant.root, cohort)) {
        let pool = v1::Policy { notice_ms: Some(0), ..limit(COHORT_SIZE) };
        let mut commands = vec![create_scope(cohort.clone()), set_quota(&cohort, CPUS, pool)];
        for queue in (0..QUEUES_PER_COHORT).map(|queue| format!("{cohort}/queue{queue}")) {
            let share =
                v1::Policy { guarantee: NOMINAL_QUOTA.to_string(), ..limit(NOMINAL_QUOTA + BORROWING_LIMIT) };
            commands.extend([create_scope(queue.clone()), set_quota(&queue, CPUS, share)]);
        }
        tenant.set_up(commands).await?;
        schedulers.push(tenant.caller("consumer", &cohort).await?);
    }
    Ok(schedulers)
}

/// All jobs, or the first `count` to arrive.
fn jobs(count: Option<u64>) -> Vec<Job> {
    let mut jobs = Vec::new();
    for class in &CLASSES {
        for arrival in (1..=class.count).map(|number| Duration::from_millis(number * class.interval_ms)) {
            jobs.extend((0..COHORTS * QUEUES_PER_COHORT).map(|queue| Job {
                class,
                cohort: queue / QUEUES_PER_COHORT,
                queue: queue % QUEUES_PER_COHORT,
                arrival,
                is_waiting: false,
                wait: Duration::ZERO,
            }));
        }
    }
    jobs.sort_by_key(|job| job.arrival);
    jobs.truncate(count.and_then(|count| count.try_into().ok()).unwrap_or(usize::MAX));
    jobs
}

impl Load {
    /// Reserves for a job, once it has arrived.
    fn submit(&mut self, number: usize) {
        let job = &self.jobs[number];
        let scope = format!("{}/queue{}", cohort_scope(&self.root, job.cohort), job.queue);
        let request = v1::ReserveRequest {
            lines: vec![line(&scope, CPUS, job.class.size)],
            job: number.to_string(),
            priority: job.class.priority,
            preemptible: true,
            ttl_ms: Some(self.patience_ms),
            wait_ms: Some(self.patience_ms),
            ..Default::default()
        };
        let (client, due) = (self.schedulers[job.cohort].clone(), self.begin + job.arrival);
        self.calls.spawn(async move {
            sleep_until(due).await;
            Box::pin(client.reserve(new_request_id(), request)).await.map(drop)
        });
    }

    /// Releases a hold when its job has run.
    fn start(&mut self, number: usize, hold_id: u64) {
        self.running.insert(hold_id, number);
        let job = &mut self.jobs[number];
        job.wait = (self.begin + job.arrival).elapsed();
        let (client, end) =
            (self.schedulers[job.cohort].clone(), sleep(Duration::from_millis(job.class.run_ms)));
        self.calls.spawn(async move {
            end.await;
            let request = v1::ReleaseRequest { hold_id, ..Default::default() };
            match Box::pin(client.release(new_request_id(), request)).await {
                // It was preempted, which the watch tells.
                Err(error) if matches!(error.reason(), Some(Reason::HoldClosed(_))) => Ok(()),
                outcome => outcome.map(drop),
            }
        });
    }

    fn follow(&mut self, event: &v1::Event, meter: &Meter) -> Result<(), BenchError> {
        let wrong = |problem: &str| {
            BenchError::Plan(format!("wrong result at revision {}: {problem}", event.revision))
        };
        let Some(body) = &event.body else { return Ok(()) };
        let number = match body {
            Body::Queued(queued) => queued.origin.as_ref().and_then(|origin| origin.job.parse().ok()),
            Body::Reserved(grant) => grant.job.parse().ok(),
            Body::Released(v1::Released { hold_id, .. }) | Body::Expired(v1::Expired { hold_id, .. }) => {
                self.running.remove(hold_id)
            }
            Body::Dequeued(_) => return Err(wrong("a job left the queue without a grant")),
            _ => return Ok(()),
        };
        let number =
            number.filter(|number| *number < self.jobs.len()).ok_or_else(|| wrong("an unknown hold"))?;
        let job = &mut self.jobs[number];
        let cohort = &mut self.cohorts[job.cohort];
        cohort.advance_to(event.log_time_ms);
        cohort.waiters -= u64::from(job.is_waiting);
        job.is_waiting = matches!(body, Body::Queued(_));
        match body {
            Body::Queued(_) => cohort.waiters += 1,
            Body::Reserved(grant) => {
                cohort.in_use += job.class.size;
                if cohort.in_use > COHORT_SIZE {
                    return Err(wrong("the grants exceed their cohort"));
                }
                self.start(number, grant.hold_id);
            }
            Body::Released(_) => {
                cohort.in_use -= job.class.size;
                self.finished += 1;
                meter.note(self.begin + job.arrival, done(1));
            }
            _ => {
                cohort.in_use -= job.class.size;
                self.preemptions += 1;
                self.submit(number);
            }
        }
        Ok(())
    }

    fn figures(&self, length: Duration) -> Vec<Figure> {
        let percent = |name, used: u64, ms: f64| Figure {
            name,
            value: 100.0 * used as f64 / COHORT_SIZE as f64 / ms,
            unit: "%",
        };
        let backlog_ms: u64 = self.cohorts.iter().map(|cohort| cohort.backlog_ms).sum();
        let used = self.cohorts.iter().map(|cohort| cohort.used_in_backlog).sum();
        let work = self.jobs.iter().map(|job| job.class.size * job.class.run_ms).sum();
        let mut figures = Vec::from_iter(
            (backlog_ms > 0).then(|| percent("utilization with a backlog", used, backlog_ms as f64)),
        );
        figures.extend([
            percent("useful utilization", work, length.as_secs_f64() * 1e3 * COHORTS as f64),
            Figure { name: "preemptions", value: self.preemptions as f64, unit: "" },
        ]);
        for class in &CLASSES {
            let jobs = self.jobs.iter().filter(|job| job.class.size == class.size);
            let waits: Vec<f64> = jobs.map(|job| job.wait.as_secs_f64()).collect();
            if let Some(longest) = waits.iter().copied().reduce(f64::max) {
                let values = [waits.iter().sum::<f64>() / waits.len() as f64, longest];
                figures.extend(class.figures.into_iter().zip(values).map(|(name, value)| Figure {
                    name,
                    value,
                    unit: "s",
                }));
            }
        }
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_with_waiters_counts_for_utilization() {
        let mut cohort = Cohort::default();
        for (at_ms, in_use, waiters) in [(100, 10, 0), (200, 120, 2), (230, 60, 1), (240, 80, 0), (900, 0, 0)]
        {
            cohort.advance_to(at_ms);
            (cohort.in_use, cohort.waiters) = (in_use, waiters);
        }
        assert_eq!((cohort.backlog_ms, cohort.used_in_backlog), (40, 30 * 120 + 10 * 60));
    }
}
