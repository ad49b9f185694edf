//! `quorate dev --demo`: an invented organization, and simulated traffic on it. A module of the binary.

use std::time::Duration;

use quorate_client::{Client, ClientError, ClientOptions, new_request_id, v1};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{Instant, MissedTickBehavior};

const ROOT: &str = "demo";

const POOL: &str = "demo-pool";

const GPUS: &str = "concurrent_gpus";
const VCPUS: &str = "vcpus";
const MEMORY: &str = "memory_gb";

/// Each with its limits of GPUs, vCPUs and memory. Together the teams may ask for more than their department has.
const DEPARTMENTS: [(&str, [u32; 3]); 3] =
    [("research", [120, 960, 3_840]), ("product", [24, 800, 3_200]), ("platform", [8, 640, 2_560])];

struct Team {
    path: &'static str,
    limits: [u32; 3],
    /// What its jobs are called, and the most that one takes.
    job: (&'static str, [u32; 3]),
}

impl Team {
    fn line(&self, resource: &str, amount: u32) -> v1::Line {
        let (scope, resource) = (format!("{ROOT}/{}", self.path), resource.to_owned());
        v1::Line { scope, resource, amount: amount.to_string(), ..Default::default() }
    }
}

const TEAMS: [Team; 8] = [
    Team { path: "research/vision", limits: [40, 384, 1_536], job: ("train-detector", [4, 24, 96]) },
    Team { path: "research/language", limits: [64, 512, 2_048], job: ("finetune", [5, 32, 128]) },
    Team { path: "research/robotics", limits: [24, 256, 1_024], job: ("simulate", [1, 12, 48]) },
    Team { path: "product/search", limits: [24, 384, 1_024], job: ("reindex", [1, 16, 96]) },
    Team { path: "product/checkout", limits: [0, 256, 1_024], job: ("load-test", [0, 8, 24]) },
    Team { path: "product/mobile", limits: [4, 192, 768], job: ("build-app", [0, 12, 32]) },
    Team { path: "platform/ci", limits: [8, 192, 1_024], job: ("pipeline", [0, 20, 48]) },
    Team { path: "platform/data", limits: [8, 384, 2_048], job: ("etl", [0, 16, 128]) },
];

/// The teams of the pool, with their guarantees of GPUs.
const GUARANTEES: [(&str, u32); 3] = [("training", 32), ("inference", 16), ("notebooks", 16)];

/// Team, job, GPUs, and whether it is preemptible. The last two wait until the user releases a hold.
const POOL_JOBS: [(&str, &str, u32, bool); 6] = [
    ("training", "pretrain", 32, false),
    ("training", "sweep", 12, true),
    ("inference", "serve", 12, false),
    ("notebooks", "explore", 4, false),
    ("training", "ablation", 8, true),
    ("inference", "batch-score", 8, true),
];
const POOL_WAIT_MS: u64 = 30 * 86_400_000;

/// Between two jobs of the whole organization. With their lifetimes, a team runs about 17 at a time.
const PAUSE: Duration = Duration::from_millis(250);
const LIFETIME_MS: std::ops::Range<u64> = 10_000..80_000;

/// So many jobs start at once, so that there is something to see.
const FIRST_JOBS: u32 = 130;

/// Of the wave in each team's demand.
const WAVE_SECONDS: f64 = 240.0;

fn quota(resource: &str, limit: u32) -> v1::ResourcePolicy {
    let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(limit.to_string())) });
    v1::ResourcePolicy {
        resource: resource.to_owned(),
        policy: Some(v1::Policy { limit, ..Default::default() }),
    }
}

fn quotas(limits: [u32; 3]) -> Vec<v1::ResourcePolicy> {
    [GPUS, VCPUS, MEMORY].into_iter().zip(limits).map(|(resource, limit)| quota(resource, limit)).collect()
}

fn plan() -> v1::Plan {
    let scope =
        |path: String, limits| v1::PlannedScope { path, quotas: quotas(limits), ..Default::default() };
    let mut scopes = vec![v1::PlannedScope {
        schema: "organization/department/team".to_owned(),
        labels: Some(v1::Labels { labels: [("simulated".to_owned(), "true".to_owned())].into() }),
        ..scope(ROOT.to_owned(), [160, 2_400, 9_600])
    }];
    let pooled = |path: String, guarantee: String| {
        let mut gpus = quota(GPUS, GUARANTEES.iter().map(|(_, gpus)| gpus).sum());
        gpus.policy.get_or_insert_default().guarantee = guarantee;
        v1::PlannedScope { path, quotas: vec![gpus], ..Default::default() }
    };
    let labels = scopes[0].labels.clone();
    scopes.push(v1::PlannedScope { labels, ..pooled(POOL.to_owned(), String::new()) });
    scopes.extend(GUARANTEES.map(|(team, gpus)| pooled(format!("{POOL}/{team}"), gpus.to_string())));
    let below = DEPARTMENTS.into_iter().chain(TEAMS.iter().map(|team| (team.path, team.limits)));
    scopes.extend(below.map(|(path, limits)| scope(format!("{ROOT}/{path}"), limits)));
    for scope in &mut scopes {
        for v1::ResourcePolicy { resource, policy } in &mut scope.quotas {
            let Some(policy) = policy else { continue };
            match (scope.path.as_str(), resource.as_str()) {
                ("demo/research/language", GPUS) => {
                    (policy.soft, policy.grace_ms) = ("48".to_owned(), 900_000);
                }
                ("demo/platform/ci", VCPUS) => {
                    (policy.burst, policy.max_burst_ms) = ("256".to_owned(), 300_000);
                }
                _ => {}
            }
        }
    }
    let template = |(name, description, limits): (&str, &str, _)| v1::PlannedTemplate {
        name: name.to_owned(),
        description: description.to_owned(),
        quotas: quotas(limits),
        if_version: None,
    };
    let templates = [
        ("demo-small", "A team without GPUs", [0, 64, 256]),
        ("demo-large", "A team that trains", [8, 512, 2_048]),
    ];
    v1::Plan { templates: templates.map(template).into(), scopes, ..Default::default() }
}

/// What a team runs for good: an eighth of its limits.
fn service(team: &Team) -> v1::ReserveRequest {
    let asked = [GPUS, VCPUS, MEMORY].into_iter().zip(team.limits.map(|limit| limit / 8));
    let lines = asked.filter(|(_, amount)| *amount > 0).map(|(resource, amount)| team.line(resource, amount));
    let job = format!("{}-service", team.path.replace('/', "-"));
    v1::ReserveRequest {
        lines: lines.collect(),
        commit: true,
        job,
        consumer: "services".to_owned(),
        ..Default::default()
    }
}

fn pool_job((team, job, gpus, preemptible): (&str, &str, u32, bool)) -> v1::ReserveRequest {
    let (scope, resource) = (format!("{POOL}/{team}"), GPUS.to_owned());
    v1::ReserveRequest {
        lines: vec![v1::Line { scope, resource, amount: gpus.to_string(), ..Default::default() }],
        job: job.to_owned(),
        preemptible,
        wait_ms: Some(POOL_WAIT_MS),
        ..Default::default()
    }
}

/// Simulates the schedulers of the organization.
pub struct Demo {
    client: Client,
    random: SmallRng,
    begun: Instant,
    jobs: u32,
}

impl Demo {
    /// Creates the organization, unless an earlier run has, and starts the first jobs.
    pub async fn begin(address: &str) -> Result<Self, ClientError> {
        let options =
            ClientOptions { actor: Some("simulated-scheduler".to_owned()), ..ClientOptions::default() };
        let client = Client::new(&[address.to_owned()], options)?;
        let root =
            v1::CreateScopeRequest { path: ROOT.to_owned(), validate_only: true, ..Default::default() };
        if accepted(client.create_scope(new_request_id(), root).await)? {
            client
                .apply_plan(
                    new_request_id(),
                    v1::ApplyPlanRequest { plan: Some(plan()), ..Default::default() },
                )
                .await?;
            let lock = v1::LockQuotaRequest {
                scope: format!("{ROOT}/product/mobile"),
                resource: GPUS.to_owned(),
                reason: "Driver upgrade on this team's GPU nodes".to_owned(),
                ..Default::default()
            };
            for request in TEAMS.iter().map(service).chain(POOL_JOBS.map(pool_job)) {
                client.reserve(new_request_id(), request).await?;
            }
            client.lock_quota(new_request_id(), lock).await?;
        }
        let mut demo = Self { client, random: SmallRng::seed_from_u64(1), begun: Instant::now(), jobs: 0 };
        for _ in 0..FIRST_JOBS {
            demo.submit().await?;
        }
        Ok(demo)
    }

    /// Runs for ever.
    pub async fn run(mut self) {
        let mut ticks = tokio::time::interval(PAUSE);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if let Err(error) = self.submit().await {
                tracing::warn!(%error, "a simulated job got no answer");
            }
        }
    }

    /// Perhaps one job, whose hold expires when it is done.
    async fn submit(&mut self) -> Result<(), ClientError> {
        let number = self.random.random_range(0..TEAMS.len());
        let phase = self.begun.elapsed().as_secs_f64() / WAVE_SECONDS * std::f64::consts::TAU + number as f64;
        if !self.random.random_bool(0.75 + 0.25 * phase.sin()) {
            return Ok(());
        }
        let team = &TEAMS[number];
        let (name, most) = team.job;
        let asked = [GPUS, VCPUS, MEMORY].into_iter().zip(most).filter(|(_, most)| *most > 0);
        let lines =
            asked.map(|(resource, most)| team.line(resource, self.random.random_range(1..=most))).collect();
        self.jobs += 1;
        let request = v1::ReserveRequest {
            lines,
            ttl_ms: Some(self.random.random_range(LIFETIME_MS)),
            job: format!("{name}-{}", self.jobs),
            consumer: format!(
                "queue-{}",
                ["batch", "interactive", "nightly"][self.random.random_range(0..3)]
            ),
            ..Default::default()
        };
        accepted(self.client.reserve(new_request_id(), request).await).map(drop)
    }
}

/// A rejection is an answer: denials belong to the demo, and its user may change anything.
fn accepted<T>(result: Result<T, ClientError>) -> Result<bool, ClientError> {
    match result {
        Ok(_) => Ok(true),
        Err(ClientError::Rejected { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}
