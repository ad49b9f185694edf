//! The CPU time of a renewal and of a release in a full pool, beside ever longer queues.
//!
//! Commands are measured in rounds. What a round of releases has changed is undone before the next, so that every round
//! meets the same running jobs and as many waiters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_client::v1::batch_command::Command;
use quorate_client::v1::batch_result::Result as Answer;
use quorate_client::v1::limit::Limit;
use quorate_client::{Client, new_request_id, v1};
use tokio::time::Instant;

use super::{Run, Tenant, create_scope, done, expect_amount, line, policy, register, send_batch, set_quota};
use crate::draw::Random;
use crate::load::{self, Taken};
use crate::meter::Meter;
use crate::process::ThreadTimes;
use crate::{BenchError, Figure, Report};

const TEAMS: usize = 20;
/// Each team runs six jobs of each of 1, 2, 4 and 8 GPUs, which fill its guarantee.
const JOBS_PER_TEAM: usize = 24;
const GPUS_PER_TEAM: usize = 90;
const GPUS: &str = "bench_gpus";
/// The name, the unit, the least and the most that a job takes for each GPU, and the price per hour.
const RESOURCES: [(&str, &str, usize, usize, &str); 3] = [
    (GPUS, "gpu", 1, 1, "2.5"),
    ("bench_cpus", "cpu", 4, 12, "0.04"),
    ("bench_memory", "GB", 32, 96, "0.005"),
];
/// Of holds, waiters and notices, none of which may end during a run.
const LIFETIME_MS: u64 = 86_400_000;
const BATCH_SIZE: usize = 500;

#[derive(Clone, Copy)]
enum Operation {
    Renewal,
    Release,
}

/// Each backlog, with the names of the CPU time and its ratio for each [`Operation`].
macro_rules! backlogs {
    ($($size:literal),*) => {
        [$(($size, [
            [concat!("renewal beside ", $size, " waiters"), concat!("renewal beside ", $size, " against none")],
            [concat!("release beside ", $size, " waiters"), concat!("release beside ", $size, " against none")],
        ])),*]
    };
}
#[allow(clippy::unreadable_literal)] // The names show the literals.
const BACKLOGS: [(usize, [[&str; 2]; 2]); 4] = backlogs!(0, 100, 1000, 10000);

struct Job {
    /// In the order of [`RESOURCES`].
    amounts: [usize; 3],
    request: v1::ReserveRequest,
}

impl Job {
    fn new(root: &str, number: usize, gpus: usize, random: &mut Random) -> Self {
        let scope = format!("{root}/team{}", number % TEAMS);
        let amounts =
            RESOURCES.map(|(_, _, least, most, _)| gpus * least + random.below(gpus * (most - least) + 1));
        let lines =
            RESOURCES.iter().zip(amounts).map(|((name, ..), amount)| line(&scope, name, amount as u64));
        let request = v1::ReserveRequest {
            lines: lines.collect(),
            ttl_ms: Some(LIFETIME_MS),
            preemptible: random.below(2) == 0,
            ..Default::default()
        };
        Self { amounts, request }
    }

    fn gpus(&self) -> usize {
        self.amounts[0]
    }
}

struct Backlog {
    tenant: Tenant,
    scheduler: Client,
    /// The jobs of the teams take turns.
    running: Vec<(u64, Job)>,
    waiting: BTreeMap<u64, Job>,
    /// The waiters that releases have started so far.
    started: usize,
}

pub(super) async fn measure(run: &Run<'_>, tenant: Tenant) -> Result<Report, BenchError> {
    let (plan, pids) = (run.plan, run.site.pids());
    let pids = pids.filter(|pids| ThreadTimes::of(pids).is_some()).ok_or_else(|| {
        BenchError::Plan("the CPU time of the nodes cannot be read: use Linux, and give --spawn 3".to_owned())
    })?;
    let mut random = Random::new(plan.seed, 0);
    let mut pool = Backlog::set_up(tenant, &mut random).await?;
    let (begin, before) = (Instant::now(), Taken::so_far(run.site));
    let meter = Meter::new(begin, begin + Duration::from_millis(LIFETIME_MS), load::interval(plan));
    let (mut figures, mut alone) = (Vec::new(), [0.0; 2]);
    for (size, names) in
        BACKLOGS.into_iter().filter(|(size, _)| plan.count.is_none_or(|most| *size as u64 <= most))
    {
        run.observer.begins(&format!("measuring beside {size} waiters"), 1);
        let more = (pool.waiting.len()..size)
            .map(|number| Job::new(&pool.tenant.root, number, 1 << random.below(4), &mut random));
        pool.enqueue(more.collect()).await?;
        for (at, operation) in [Operation::Renewal, Operation::Release].into_iter().enumerate() {
            let cpu = pool.cpu_time(operation, plan.duration, &pids, &meter).await?.as_secs_f64() * 1e6;
            let [time, ratio] = names[at];
            figures.push(Figure { name: time, value: cpu, unit: "us" });
            if size == 0 {
                alone[at] = cpu;
            } else {
                figures.push(Figure { name: ratio, value: cpu / alone[at], unit: "" });
            }
        }
        pool.verify(size).await?;
    }
    figures.push(Figure { name: "waiters started by releases", value: pool.started as f64, unit: "" });
    let work =
        format!("renewals and releases of {} jobs of {TEAMS} teams; CPU time per node", pool.running.len());
    let report = super::report(meter.finish(true), Taken::so_far(run.site).since(before));
    Ok(Report { facts: vec![("work", work)], latency_of: "of a command", figures, ..report })
}

impl Backlog {
    async fn set_up(tenant: Tenant, random: &mut Random) -> Result<Self, BenchError> {
        let root = &tenant.root;
        let teams = || (0..TEAMS).map(|team| format!("{root}/team{team}"));
        tenant.set_up([root.clone()].into_iter().chain(teams()).map(create_scope)).await?;
        let gpus = |number: usize| 1 << ((number + number / TEAMS) % 4);
        let jobs: Vec<_> =
            (0..TEAMS * JOBS_PER_TEAM).map(|number| Job::new(root, number, gpus(number), random)).collect();
        for (at, (resource, unit, .., price)) in RESOURCES.into_iter().enumerate() {
            // No more than the largest team needs, so that a short queue already contends for every resource.
            let used = |team| jobs[team..].iter().step_by(TEAMS).map(|job| job.amounts[at]).sum();
            let guarantee = (0..TEAMS).map(used).fold(0, usize::max);
            let limit = policy(Limit::Amount((TEAMS * guarantee).to_string()));
            let share =
                v1::Policy { guarantee: guarantee.to_string(), ..policy(Limit::Inherit(Default::default())) };
            let pool = [
                register(resource, unit, v1::ResourceKind::Capacity),
                set_quota(root, resource, v1::Policy { notice_ms: Some(LIFETIME_MS), ..limit }),
                Command::SetPrice(v1::SetPriceRequest {
                    scope: root.clone(),
                    resource: resource.into(),
                    amount: price.into(),
                    per_hour: true,
                    ..Default::default()
                }),
            ];
            let shares = teams().map(|team| set_quota(&team, resource, share.clone()));
            tenant.set_up(pool.into_iter().chain(shares)).await?;
        }
        let scheduler = tenant.caller("consumer", root).await?;
        let requests = jobs.iter().map(|job| job.request.clone()).collect();
        let running =
            reserve(&tenant.admin, requests, v1::Outcome::Granted).await?.into_iter().zip(jobs).collect();
        Ok(Self { tenant, scheduler, running, waiting: BTreeMap::new(), started: 0 })
    }

    async fn enqueue(&mut self, jobs: Vec<Job>) -> Result<(), BenchError> {
        let waiter = |job: &Job| v1::ReserveRequest { wait_ms: Some(LIFETIME_MS), ..job.request.clone() };
        let ids =
            reserve(&self.tenant.admin, jobs.iter().map(waiter).collect(), v1::Outcome::Waiting).await?;
        self.waiting.extend(ids.into_iter().zip(jobs));
        Ok(())
    }

    /// The mean CPU time of a node for one command, over the rounds that begin within `duration`.
    async fn cpu_time(
        &mut self,
        operation: Operation,
        duration: Duration,
        pids: &[u32],
        meter: &Meter,
    ) -> Result<Duration, BenchError> {
        let mut before = ThreadTimes::once_idle(pids).await?;
        let (end, mut cpu, mut commands) = (Instant::now() + duration, Duration::ZERO, 0);
        while commands == 0 || Instant::now() < end {
            let first = commands % self.running.len();
            for &(hold_id, _) in &self.running[first..first + TEAMS] {
                let (id, sent_at) = (new_request_id(), Instant::now());
                let outcome = match operation {
                    Operation::Renewal => self.scheduler.renew(id, hold_id, LIFETIME_MS).await.map(drop),
                    Operation::Release => self.scheduler.release(id, release(hold_id)).await.map(drop),
                };
                outcome.map_err(BenchError::client("renew or release a job"))?;
                meter.note(sent_at, done(1));
            }
            let mut after = ThreadTimes::once_idle(pids).await?;
            cpu += after.since(&before);
            if matches!(operation, Operation::Release) {
                self.undo_releases(first).await?;
                after = ThreadTimes::once_idle(pids).await?;
            }
            (before, commands) = (after, commands + TEAMS);
        }
        Ok(cpu.div_f64((commands * pids.len()) as f64))
    }

    /// Forces the released jobs back into the pool, and puts the waiters that took their room back into the queue.
    async fn undo_releases(&mut self, first: usize) -> Result<(), BenchError> {
        let (admin, released) = (&self.tenant.admin, &mut self.running[first..first + TEAMS]);
        let forced = |job: &Job| v1::ReserveRequest { mode: v1::Mode::Force.into(), ..job.request.clone() };
        let requests = released.iter().map(|(_, job)| forced(job)).collect();
        for ((hold_id, _), new) in
            released.iter_mut().zip(reserve(admin, requests, v1::Outcome::Granted).await?)
        {
            *hold_id = new;
        }
        let freed: usize = released.iter().map(|(_, job)| job.gpus()).sum();
        let live = self.live_holds().await?;
        let (ids, jobs): (Vec<_>, Vec<_>) =
            live.iter().filter_map(|id| self.waiting.remove_entry(id)).unzip();
        let taken: usize = jobs.iter().map(Job::gpus).sum();
        if taken > freed || (taken == 0 && !self.waiting.is_empty()) {
            return Err(BenchError::Plan(format!(
                "wrong result: waiters got {taken} of {freed} released GPUs"
            )));
        }
        self.started += jobs.len();
        let releases = ids.into_iter().map(|id| Command::Release(release(id))).collect();
        send_batch(&self.tenant.admin, releases, None).await?;
        self.enqueue(jobs).await
    }

    /// One page has room for the running jobs and all that a round can start.
    async fn live_holds(&self) -> Result<BTreeSet<u64>, BenchError> {
        let request =
            v1::ListHoldsRequest { scope: self.tenant.root.clone(), page_size: 1_000, ..Default::default() };
        let page =
            self.tenant.admin.list_holds(request).await.map_err(BenchError::client("list the jobs"))?;
        Ok(page.holds.iter().map(|hold| hold.hold_id).collect())
    }

    async fn verify(&self, backlog: usize) -> Result<(), BenchError> {
        if self.live_holds().await? != self.running.iter().map(|(id, _)| *id).collect() {
            return Err(BenchError::Plan(
                "wrong result: the holds are not those of the running jobs".to_owned(),
            ));
        }
        let request =
            v1::ListQueueRequest { scope: self.tenant.root.clone(), page_size: 1, ..Default::default() };
        let queue =
            self.tenant.admin.list_queue(request).await.map_err(BenchError::client("list the queue"))?;
        expect_amount("the number of waiters", &queue.total.to_string(), &backlog.to_string())?;
        let held = self.tenant.counters(GPUS).await?.held;
        expect_amount("the number of GPUs held", &held, &(TEAMS * GPUS_PER_TEAM).to_string())
    }
}

/// The ids of the holds or waiters. Fails unless each request has the `expected` outcome.
async fn reserve(
    client: &Client,
    requests: Vec<v1::ReserveRequest>,
    expected: v1::Outcome,
) -> Result<Vec<u64>, BenchError> {
    let mut ids = Vec::new();
    for batch in requests.chunks(BATCH_SIZE) {
        for result in send_batch(client, batch.iter().cloned().map(Command::Reserve).collect(), None).await? {
            match result.result {
                Some(Answer::Reserve(answer)) if answer.outcome() == expected => ids.push(answer.hold_id),
                other => {
                    return Err(BenchError::Plan(format!("wrong result: {other:?} is not {expected:?}")));
                }
            }
        }
    }
    Ok(ids)
}

fn release(hold_id: u64) -> v1::ReleaseRequest {
    v1::ReleaseRequest { hold_id, ..Default::default() }
}
