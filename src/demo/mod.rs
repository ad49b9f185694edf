//! `quorate dev --demo`: an invented GPU pool and LLM gateway, with simulated traffic. A module of the binary.
//!
//! The history is made by real commands: on new data the node's clock starts weeks ago, and advances by the hour.

mod gateway;
mod pool;
mod size;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_base::clock::{Clock, SystemClock};
use quorate_cli::plan_from_document;
use quorate_client::v1::batch_command::Command;
use quorate_client::{Client, ClientError, ClientOptions, v1};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::MissedTickBehavior;
use uuid::Uuid;

use self::gateway::Gateway;
pub use self::size::Size;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const TICK_MS: u64 = 1_000;

/// The system's clock, less a lag that only shrinks.
#[derive(Default)]
pub struct LaggingClock(AtomicU64);

impl LaggingClock {
    pub fn at_start_of_history(size: Size) -> Self {
        Self(AtomicU64::new(size.days * DAY_MS))
    }

    /// Whether it was behind.
    fn advance(&self, by_ms: u64) -> bool {
        let lag = self.0.load(Ordering::Relaxed);
        self.0.store(lag.saturating_sub(by_ms), Ordering::Relaxed);
        lag > 0
    }
}

impl Clock for LaggingClock {
    fn now_ms(&self) -> u64 {
        SystemClock.now_ms().saturating_sub(self.0.load(Ordering::Relaxed))
    }
}

/// A span of simulated time, and its source of chance.
struct Step<'a> {
    now_ms: u64,
    span_ms: u64,
    random: &'a mut SmallRng,
}

impl Step<'_> {
    /// The number of arrivals of a source with this peak rate. Nights and weekends are quieter.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and positive")]
    fn arrivals(&mut self, peak_per_hour: f64) -> u64 {
        let hour = (self.now_ms % DAY_MS) as f64 / HOUR_MS as f64;
        let daily = 0.65 + 0.35 * ((hour - 14.0) / 24.0 * std::f64::consts::TAU).cos();
        // The epoch began on a Thursday.
        let weekly = if matches!(self.now_ms / DAY_MS % 7, 2 | 3) { 0.55 } else { 1.0 };
        let mean = peak_per_hour * daily * weekly * self.span_ms as f64 / HOUR_MS as f64;
        (mean * self.random.random_range(0.85..1.15) + self.random.random::<f64>()) as u64
    }
}

/// Simulates the schedulers and the gateway.
pub struct Demo {
    client: Client,
    clock: Arc<LaggingClock>,
    random: SmallRng,
    gateway: Gateway,
    users: u64,
}

impl Demo {
    /// Creates the trees, unless an earlier run has, and brings the clock to the present.
    pub async fn begin(address: &str, clock: Arc<LaggingClock>, size: Size) -> Result<Self, ClientError> {
        let options = ClientOptions { actor: Some("simulated".to_owned()), ..ClientOptions::default() };
        let client = Client::new(&[address.to_owned()], options)?;
        let mut demo = Self {
            client,
            clock,
            random: SmallRng::seed_from_u64(1),
            gateway: Gateway::default(),
            users: size.users,
        };
        let root =
            v1::CreateScopeRequest { path: pool::ROOT.to_owned(), validate_only: true, ..Default::default() };
        match demo.client.create_scope(demo.request_id(), root).await {
            Ok(_) => demo.set_up().await?,
            Err(ClientError::Rejected { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(demo)
    }

    async fn set_up(&mut self) -> Result<(), ClientError> {
        let plan = plan_from_document(include_str!("plan.yaml")).expect("a test starts the demo");
        let plan = v1::ApplyPlanRequest { plan: Some(plan), ..Default::default() };
        self.client.apply_plan(self.request_id(), plan).await?;
        self.send([pool::set_up(self.clock.now_ms()), gateway::set_up()].concat()).await?;
        while self.clock.advance(HOUR_MS) {
            self.step(HOUR_MS).await?;
        }
        self.send(pool::backlog(self.clock.now_ms())).await.map(drop)
    }

    /// Runs for ever.
    pub async fn run(mut self) {
        let mut ticks = tokio::time::interval(Duration::from_millis(TICK_MS));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if let Err(error) = self.step(TICK_MS).await {
                tracing::warn!(%error, "simulated traffic got no answer");
            }
        }
    }

    async fn step(&mut self, span_ms: u64) -> Result<(), ClientError> {
        let now_ms = self.clock.now_ms();
        let mut step = Step { now_ms, span_ms, random: &mut self.random };
        let (apps, mut commands): (Vec<_>, Vec<_>) = self.gateway.calls(&mut step).into_iter().unzip();
        commands.extend(self.gateway.payment(now_ms));
        commands.extend(pool::jobs(&mut step));
        commands.extend(gateway::user_calls(self.users, &mut step));
        let results = self.send(commands).await?;
        for (app, _) in apps.into_iter().zip(results).filter(|(_, result)| result.code != 0) {
            self.gateway.back_off(app, now_ms);
        }
        Ok(())
    }

    /// A rejection is a result: denials belong to the demo, and its user may change anything.
    async fn send(&self, commands: Vec<Command>) -> Result<Vec<v1::BatchResult>, ClientError> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let commands =
            commands.into_iter().map(|command| v1::BatchCommand { tag: 0, command: Some(command) });
        let batch = v1::BatchRequest { commands: commands.collect(), ..Default::default() };
        Ok(self.client.batch(self.request_id(), batch).await?.results)
    }

    /// The ledger refuses an id from its future.
    fn request_id(&self) -> Uuid {
        let entropy = quorate_client::new_request_id().into_bytes();
        let entropy = entropy.last_chunk().expect("a UUID has 16 bytes");
        uuid::Builder::from_unix_timestamp_millis(self.clock.now_ms(), entropy).into_uuid()
    }
}

fn amount(scope: String, resource: &str, amount: u64) -> v1::HoldAmount {
    v1::HoldAmount { scope, resource: resource.to_owned(), amount: amount.to_string() }
}

fn alert(scope: &str, name: &str, kind: v1::AlertKind, settings: v1::Alert) -> Command {
    let alert = v1::Alert { scope: scope.to_owned(), name: name.to_owned(), kind: kind.into(), ..settings };
    Command::PutAlert(Box::new(v1::PutAlertRequest { alert: Some(alert), ..Default::default() }))
}
