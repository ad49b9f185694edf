//! The jobs of `docs/guides/gpu-pool.md`: three teams with guarantees ask for more GPUs than their pool has.
//!
//! A single job waits in the queue, and may preempt others. The jobs of a batch do not wait, so some are denied.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quorate_base::reason;
use quorate_client::v1::batch_command::Command;
use quorate_client::v1::limit::Limit;
use quorate_client::{Client, WaitOutcome, new_request_id, v1};
use tokio::sync::Mutex;

use super::{
    TEN_MINUTES_MS, Tenant, Workload, cpu_per_granted_job, create_scope, done, expect_amount, line, policy,
    register, send_batch, set_quota,
};
use crate::draw::Random;
use crate::{BenchError, Figure, Outcomes, Report};

const GPUS: &str = "bench_gpus";
const NOTICE_MS: u64 = 300_000;

/// The pool has the guide's 64 GPUs for every so many jobs of a batch, which ask for 75 on average.
const JOBS_PER_POOL: usize = 20;

pub(super) struct Pool {
    tenant: Tenant,
    gpus: u32,
    /// The scope and the scheduler of each team.
    teams: Vec<(String, Client)>,
    /// The revision of each grant and release, and its change of the GPUs in use.
    changes: Mutex<Vec<(u64, i64)>>,
    queued: AtomicU64,
}

impl Pool {
    pub(super) async fn set_up(tenant: Tenant, batch_size: Option<usize>) -> Result<Self, BenchError> {
        let scale = u32::try_from(batch_size.unwrap_or(1).div_ceil(JOBS_PER_POOL)).expect("a batch is small");
        let (root, scaled) = (&tenant.root, |gpus: u32| (gpus * scale).to_string());
        let pool = v1::Policy { notice_ms: Some(NOTICE_MS), ..policy(Limit::Amount(scaled(64))) };
        let resource = register(GPUS, "gpu", v1::ResourceKind::Capacity);
        tenant.set_up([resource, create_scope(root.clone()), set_quota(root, GPUS, pool)]).await?;
        let inherit = || policy(Limit::Inherit(Default::default()));
        let mut teams = Vec::new();
        for (name, share) in [
            ("vision", v1::Policy { guarantee: scaled(32), weight: "2".into(), ..inherit() }),
            ("speech", v1::Policy { guarantee: scaled(16), ..inherit() }),
            (
                "serving",
                v1::Policy { guarantee: scaled(16), lend: scaled(8), ..policy(Limit::Amount(scaled(24))) },
            ),
        ] {
            let scope = format!("{root}/{name}");
            tenant.set_up([create_scope(scope.clone()), set_quota(&scope, GPUS, share)]).await?;
            let scheduler = tenant.caller("consumer", &scope).await?;
            teams.push((scope, scheduler));
        }
        Ok(Self { tenant, gpus: 64 * scale, teams, changes: Mutex::default(), queued: AtomicU64::new(0) })
    }

    /// A job's number of GPUs, and its request.
    fn job(&self, scope: &str, random: &mut Random) -> (i64, v1::ReserveRequest) {
        let gpus = 1_u8 << random.below(4);
        let request = v1::ReserveRequest {
            lines: vec![line(scope, GPUS, gpus.into())],
            key: self.tenant.idempotency_key(random),
            ttl_ms: Some(TEN_MINUTES_MS),
            preemptible: random.below(2) == 0,
            ..Default::default()
        };
        (gpus.into(), request)
    }
}

impl Workload for Pool {
    const UNIT: &str = "jobs";

    async fn single(&self, _task: usize, random: &mut Random) -> Result<(), BenchError> {
        let (scope, client) = &self.teams[random.below(self.teams.len())];
        let (gpus, mut job) = self.job(scope, random);
        job.wait_ms = Some(TEN_MINUTES_MS);
        let response = client
            .reserve(new_request_id(), job.clone())
            .await
            .map_err(BenchError::client("submit a job"))?;
        self.queued.fetch_add(u64::from(response.outcome() == v1::Outcome::Waiting), Relaxed);
        let outcome = Box::pin(client.wait_for_grant(&job, &response))
            .await
            .map_err(BenchError::client("wait for GPUs"))?;
        let WaitOutcome::Granted(grant) = outcome else {
            return Err(BenchError::Plan(format!("a job left the queue without a grant: {outcome:?}")));
        };
        let end =
            client.release(new_request_id(), release(&job)).await.map_err(BenchError::client("end a job"))?;
        self.changes.lock().await.extend([(grant.revision, gpus), (end.revision, -gpus)]);
        Ok(())
    }

    async fn batch(&self, _task: usize, random: &mut Random, size: usize) -> Result<Outcomes, BenchError> {
        let (scope, client) = &self.teams[random.below(self.teams.len())];
        let jobs: Vec<_> = (0..size).map(|_| self.job(scope, random)).collect();
        let reserves = jobs.iter().map(|(_, job)| Command::Reserve(job.clone())).collect();
        let results = send_batch(client, reserves, Some(reason::DENIED)).await?;
        let granted: Vec<_> = jobs.iter().zip(results).filter(|(_, result)| result.code == 0).collect();
        let releases = granted.iter().map(|((_, job), _)| Command::Release(release(job))).collect();
        let ends = send_batch(client, releases, None).await?;
        let mut changes = self.changes.lock().await;
        for (((gpus, _), grant), end) in granted.iter().zip(ends) {
            changes.extend([(grant.revision, *gpus), (end.revision, -gpus)]);
        }
        Ok(Outcomes { denied: (size - granted.len()) as u64, ..done(granted.len()) })
    }

    async fn verify(&self, report: &mut Report) -> Result<(), BenchError> {
        expect_amount("the number of GPUs still held", &self.tenant.counters(GPUS).await?.held, "0")?;
        let mut changes = self.changes.lock().await;
        let peak = peak_within(self.gpus, &mut changes)?;
        let queued = self.queued.load(Relaxed) as f64 / (changes.len() / 2).max(1) as f64;
        report.figures.extend(cpu_per_granted_job(report));
        report.figures.extend([
            Figure { name: "GPUs in the pool", value: self.gpus.into(), unit: "" },
            Figure { name: "most GPUs in use", value: peak as f64, unit: "" },
            Figure { name: "share of jobs that waited", value: queued, unit: "" },
        ]);
        Ok(())
    }
}

fn release(job: &v1::ReserveRequest) -> v1::ReleaseRequest {
    v1::ReleaseRequest { hold_key: job.key.clone(), ..Default::default() }
}

/// The most GPUs in use at any revision. Fails if that exceeds the limit.
fn peak_within(limit: u32, changes: &mut [(u64, i64)]) -> Result<i64, BenchError> {
    changes.sort_unstable();
    let (mut in_use, mut peak) = (0, 0);
    for &mut (revision, change) in changes {
        in_use += change;
        peak = in_use.max(peak);
        if in_use > i64::from(limit) {
            return Err(BenchError::Plan(format!(
                "wrong result: {in_use} of {limit} GPUs were granted at revision {revision}"
            )));
        }
    }
    Ok(peak)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_grants_beyond_the_pool_are_a_wrong_result() {
        assert_eq!(peak_within(8, &mut [(3, 8), (4, -8), (1, 1), (2, -1)]).unwrap(), 8);
        assert!(peak_within(8, &mut [(2, 8), (4, -8), (1, 1), (3, -1)]).is_err());
    }
}
