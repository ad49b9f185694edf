//! Somebody who uses every command there is, on trees of his own, where nobody minds what becomes of it:
//! many are rejected. What holds of the commands is shown by replaying them; that each takes effect once,
//! and is answered as it was decided, is looked at here as everywhere. Those about time are in `fair`.

use std::time::Duration;

use quorate::client::v1::batch_command::Command;
use quorate::client::v1::*;
use quorate::client::{Client, ClientError, ClientOptions, number_commands, numbered_request_id};
use quorate_ledger::value::version::{NEWEST, Version};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::fair::{FAIR, Fair, is_counted};
use crate::net::channels;
use crate::quotas::amount;
use crate::workload::{Asked, History, Operation, Told, now};
use crate::{garden, gateway, pool, trace};

/// Where it lives; none of it is below a scope that others use.
const PATHS: [&str; 8] = [
    "zoo",
    "zoo/apes",
    "zoo/apes/chimps",
    "zoo/birds",
    "aqua",
    "aqua/fish",
    "zoo/birds/owls",
    "aqua/Krebs:Süßwasser",
];

/// The last ones have to be registered first.
const RESOURCES: [&str; 5] = ["memory_gb", "concurrent_gpus", "gpu_hours", "bananas", "fish"];

const TEMPLATES: [&str; 2] = ["cage", "tank"];

/// How long some things last, in milliseconds.
const TTL_MS: std::ops::Range<u64> = 300..4_000;

/// The kinds of commands that it chooses from.
const KINDS: usize = 24;

/// What a result says that nobody knows, or that the disk of a node is nearly full.
const UNDECIDED: [i32; 2] = [tonic::Code::Unavailable as i32, tonic::Code::ResourceExhausted as i32];

/// How long a stream of a few commands may take.
const STREAM: Duration = Duration::from_secs(2);

/// Pause after each call, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 40..250;

/// Pause before commands whose outcome is unknown are sent again.
const AGAIN: Duration = Duration::from_millis(70);

/// A hold that was granted: its one line.
#[derive(Debug, Clone)]
struct Held {
    id: u64,
    scope: String,
    resource: String,
    name: String,
}

/// Who does it, and what he remembers.
pub struct Keeper {
    client: Client,
    random: SmallRng,
    history: History,
    /// Some of them are closed.
    holds: Vec<Held>,
    schedules: Vec<(String, String, u64)>,
    /// Rounds of work until the upgrade, so that it comes among the faults; 0 at the newest version.
    rounds_to_upgrade: u64,
    /// Reservations have idempotency keys from the first deletion of a resource on, so that a run has both kinds.
    has_keys: bool,
    /// It opens with the first round.
    fair: Option<Fair>,
    /// Whether the garden, the gateway and the pool open with the fair.
    has_garden: bool,
    /// The holds of the gateway; most are closed.
    calls: Vec<u64>,
    leases: Vec<u64>,
    last_increase: u64,
    /// The holds and waiters of the pool; most are closed.
    jobs: Vec<u64>,
}

impl Keeper {
    /// Must be made on the simulated host on which it is used. The cluster begins at `version`.
    pub fn new(seed: u64, version: Version, has_garden: bool, nodes: &[usize], history: History) -> Self {
        let options = ClientOptions {
            actor: Some("keeper".to_owned()),
            reason: Some("it is Tuesday".to_owned()),
            timeout: Duration::from_secs(3),
            try_timeout: Duration::from_millis(700),
            seed: Some(seed),
        };
        let client = Client::from_channels(channels(nodes), options).expect("the options are right");
        let random = SmallRng::seed_from_u64(seed);
        Self {
            client,
            random,
            history,
            holds: Vec::new(),
            schedules: Vec::new(),
            // The seed of the run is `seed / 100`.
            rounds_to_upgrade: if version == NEWEST { 0 } else { 1 + seed / 200 % 40 },
            has_keys: false,
            fair: None,
            has_garden,
            calls: Vec::new(),
            leases: Vec::new(),
            last_increase: 0,
            jobs: Vec::new(),
        }
    }

    /// Sends a few commands together, until each is answered.
    pub async fn work(&mut self) {
        self.open_fair().await;
        if self.rounds_to_upgrade == 1 {
            self.upgrade().await;
        }
        self.rounds_to_upgrade = self.rounds_to_upgrade.saturating_sub(1);
        let count = self.random.random_range(1..4);
        let mut commands: Vec<Command> = (0..count).map(|_| self.next(now_ms())).collect();
        if let Some(fair) = &mut self.fair {
            commands.extend((0..count).map(|_| fair.next(&mut self.random, now_ms())));
            if self.has_garden {
                commands.extend((0..count).map(|_| garden::next(&mut self.random)));
                commands.push(gateway::next(&mut self.random, &self.calls, now_ms()));
                commands.push(gateway::lease(&mut self.random, &self.leases));
                commands.push(gateway::increase(&mut self.random, self.last_increase, now_ms()));
                commands.extend((0..count).map(|_| pool::next(&mut self.random, &self.jobs)));
                commands.extend(fair.extension(&mut self.random, now_ms()));
                commands.iter_mut().for_each(|command| Fair::add_flags(&mut self.random, command));
                commands.extend(fair.start(&mut self.random));
                commands.extend(fair.refunds());
            }
        }
        self.send(commands).await;
        let pause = self.random.random_range(PAUSE_MS);
        sleep(Duration::from_millis(pause)).await;
    }

    async fn open_fair(&mut self) {
        if self.fair.is_none() {
            for command in Fair::opening() {
                assert_eq!(self.send(vec![command]).await, 1, "the fair opens");
            }
            if self.has_garden {
                for command in garden::opening() {
                    assert_eq!(self.send(vec![command]).await, 1, "the garden opens");
                }
                for command in [gateway::opening(), pool::opening()].concat() {
                    assert_eq!(self.send(vec![command]).await, 1, "the gateway and the pool open");
                }
            }
            self.fair = Some(Fair::default());
        }
    }

    /// Leaves the fair open for the auditor, and nothing behind that writes events for ever.
    pub async fn finish(mut self) {
        if self.rounds_to_upgrade > 0 {
            self.upgrade().await;
        }
        self.open_fair().await;
        let commands = self.fair.as_ref().map(Fair::closing).unwrap_or_default();
        self.send(commands).await;
        if self.has_garden {
            assert_eq!(self.send(vec![garden::closing()]).await, 1, "the garden closes");
        }
    }

    /// Returns how many were granted.
    async fn send(&mut self, commands: Vec<Command>) -> usize {
        let base = uuid::Builder::from_unix_timestamp_millis(now_ms(), &self.random.random()).into_uuid();
        let mut commands: Vec<BatchCommand> =
            (0..).zip(commands).map(|(tag, command)| BatchCommand { tag, command: Some(command) }).collect();
        let mut granted = 0;
        number_commands(base, 0, &mut commands);
        for command in commands.iter_mut().filter(|_| self.has_keys) {
            match &mut command.command {
                Some(Command::Reserve(reserve)) => reserve.key.clone_from(&reserve.request_id),
                Some(Command::ClaimKey(claim)) => claim.key.clone_from(&claim.request_id),
                _ => {}
            }
        }
        let streamed = self.random.random_ratio(1, 3);
        trace::line(format_args!("keeper asks {commands:?}"));
        let invoked = now();
        while !commands.is_empty() {
            let sent = std::mem::take(&mut commands);
            let results = if streamed { self.stream(&sent).await } else { self.batch(base, &sent).await };
            for command in sent {
                let answer = results.iter().find(|result| result.tag == command.tag);
                match answer.filter(|result| result.revision > 0 || !UNDECIDED.contains(&result.code)) {
                    Some(result) if result.reason == "UPGRADE_REQUIRED" => {
                        self.upgrade().await;
                        commands.push(command);
                    }
                    Some(result) => {
                        granted += usize::from(result.code == 0);
                        self.note(base, command, result, invoked);
                    }
                    None => commands.push(command),
                }
            }
            if !commands.is_empty() {
                sleep(AGAIN).await;
            }
        }
        granted
    }

    /// Works only while every member answers, so it waits out the faults that are under way.
    async fn upgrade(&self) {
        while let Err(error) = self.client.upgrade_cluster(NEWEST).await {
            trace::line(format_args!("keeper: not upgraded yet: {error}"));
            sleep(AGAIN * 5).await;
        }
    }

    async fn batch(&self, base: Uuid, commands: &[BatchCommand]) -> Vec<BatchResult> {
        let message = BatchRequest { commands: commands.to_vec(), ..Default::default() };
        match self.client.batch(base, message).await {
            Ok(response) => response.results,
            Err(error) => {
                trace::line(format_args!("keeper: {error}"));
                Vec::new()
            }
        }
    }

    /// As many results as come before the stream breaks.
    async fn stream(&self, commands: &[BatchCommand]) -> Vec<BatchResult> {
        let mut results = Vec::new();
        let told = timeout(STREAM, async {
            let mut stream = self.client.submit(futures_util::stream::iter(commands.to_vec())).await?;
            while let Some(result) = stream.next().await? {
                results.push(result);
            }
            Ok::<(), ClientError>(())
        });
        if !matches!(told.await, Ok(Ok(()))) {
            trace::line(format_args!("keeper: the stream broke after {} results", results.len()));
        }
        results
    }

    fn note(&mut self, base: Uuid, command: BatchCommand, result: &BatchResult, invoked: Duration) {
        trace::line(format_args!("keeper is told {result:?}"));
        let made = result.code == 0;
        let is_counted = command.command.as_ref().is_some_and(is_counted);
        if let (Some(fair), Some(command)) = (&mut self.fair, &command.command) {
            fair.note(command, made.then_some(result.revision));
        }
        match command.command {
            Some(Command::Reserve(reserve)) if made && reserve.lease => self.leases.push(result.revision),
            Some(Command::Reserve(reserve)) if made && reserve.lines[0].scope == gateway::GATEWAY => {
                self.calls.push(result.revision);
            }
            Some(Command::Reserve(reserve)) if made && reserve.lines[0].scope.starts_with(pool::POOL) => {
                self.jobs.push(result.revision);
            }
            Some(Command::Reserve(reserve))
                if made
                    && !reserve.lines[0].scope.starts_with(FAIR)
                    && !garden::contains(&reserve.lines[0].scope) =>
            {
                let line = reserve.lines.into_iter().next().expect("it reserves one line");
                self.holds.push(Held {
                    id: result.revision,
                    scope: line.scope,
                    resource: line.resource,
                    name: reserve.name,
                });
            }
            Some(Command::SetQuota(set)) if made && set.effective_at_ms > 0 => {
                self.schedules.push((set.scope, set.resource, result.revision));
            }
            Some(Command::AskIncrease(_)) if made => self.last_increase = result.revision,
            Some(Command::DeleteResource(_)) => self.has_keys |= result.revision > 0,
            Some(Command::OverrideQuota(set)) if made => {
                self.schedules.push((set.scope, set.resource, result.revision));
            }
            _ => {}
        }
        let revision = result.revision;
        if revision == 0 {
            // It makes no sense, whatever there is: nobody had to decide it.
            return;
        }
        self.history.borrow_mut().push(Operation {
            request_id: numbered_request_id(base, command.tag),
            actor: "keeper",
            asked: Asked::Elsewhere,
            told: match (made, is_counted) {
                (true, _) => Told::Granted { revision, hold: None },
                (false, true) => Told::Counted { revision },
                (false, false) => Told::Rejected { revision },
            },
            invoked,
            returned: now(),
        });
    }

    /// The next command. `now` is in milliseconds since the Unix epoch.
    fn next(&mut self, now: u64) -> Command {
        let random = &mut self.random;
        // Mostly one of the newest: the others are closed.
        let newest = self.holds.len().saturating_sub(6);
        let held = (!self.holds.is_empty())
            .then(|| self.holds[random.random_range(newest..self.holds.len())].clone());
        let line = |amount| {
            let Held { scope, resource, .. } =
                held.clone().unwrap_or_else(|| unreachable!("asked for with a hold"));
            HoldAmount { scope, resource, amount }
        };
        let scope = pick(random, &PATHS).to_owned();
        let resource = pick(random, &RESOURCES).to_owned();
        let until_ms = now + random.random_range(TTL_MS);
        let hold_id = held.as_ref().map_or(0, |held| held.id);
        let units = random.random_range(1..6u32).to_string();
        match random.random_range(0..KINDS) {
            0 => Command::CreateScope(CreateScopeRequest {
                path: scope,
                kind: "cage".into(),
                ..Default::default()
            }),
            1 => Command::UpdateScope(UpdateScopeRequest {
                path: scope,
                labels: Some(Labels { labels: [("tidy".to_owned(), units)].into() }),
                ..Default::default()
            }),
            2 => Command::MoveScope(MoveScopeRequest {
                path: scope,
                to: format!("{}/moved{units}", pick(random, &PATHS)),
                force: random.random(),
                ..Default::default()
            }),
            3 => Command::DeleteScope(DeleteScopeRequest {
                path: format!("{}/moved{units}", pick(random, &PATHS)),
                recursive: random.random(),
                ..Default::default()
            }),
            4 => Command::RegisterResource(RegisterResourceRequest {
                resource: Some(Resource {
                    name: resource,
                    unit: "piece".into(),
                    kind: ResourceKind::Capacity.into(),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            5 | 6 => Command::SetQuota(Box::new(SetQuotaRequest {
                scope,
                resource,
                policy: Some(Policy {
                    limit: Some(amount(random.random_range(3..30))),
                    allow_transfer: true,
                    ..Default::default()
                }),
                effective_at_ms: if random.random_ratio(1, 3) { until_ms } else { 0 },
                ..Default::default()
            })),
            7 => Command::AdjustQuota(AdjustQuotaRequest {
                scope,
                resource,
                delta: if random.random() { units } else { format!("-{units}") },
                ..Default::default()
            }),
            8 => Command::DeleteQuota(DeleteQuotaRequest { scope, resource, ..Default::default() }),
            9 => Command::LockQuota(LockQuotaRequest {
                scope,
                resource,
                reason: "cleaning".into(),
                ..Default::default()
            }),
            10 => Command::UnlockQuota(UnlockQuotaRequest { scope, resource, ..Default::default() }),
            11 => Command::OverrideQuota(OverrideQuotaRequest {
                scope,
                resource,
                limit: Some(amount(random.random_range(3..30))),
                end_ms: until_ms,
                reason: "visitors".into(),
                ..Default::default()
            }),
            12 if !self.schedules.is_empty() => {
                let (scope, resource, schedule_id) =
                    self.schedules[random.random_range(0..self.schedules.len())].clone();
                Command::CancelSchedule(CancelScheduleRequest {
                    scope,
                    resource,
                    schedule_id,
                    ..Default::default()
                })
            }
            13 => Command::TransferQuota(TransferQuotaRequest {
                resource,
                from: scope,
                to: pick(random, &PATHS).into(),
                amount: units,
                until_ms: if random.random() { until_ms } else { 0 },
                ..Default::default()
            }),
            14 => Command::PutTemplate(PutTemplateRequest {
                name: pick(random, &TEMPLATES).into(),
                quotas: vec![ResourcePolicy {
                    resource,
                    policy: Some(Policy { limit: Some(amount(20)), ..Default::default() }),
                }],
                ..Default::default()
            }),
            15 => Command::ApplyTemplate(ApplyTemplateRequest {
                scope,
                template: pick(random, &TEMPLATES).into(),
                ..Default::default()
            }),
            16 if held.is_some() => Command::Commit(CommitRequest {
                hold_id,
                // A part of it: what is left goes on, or goes back.
                lines: vec![line("1".into())],
                r#final: Some(random.random()),
                ..Default::default()
            }),
            17 if held.as_ref().is_some_and(|held| !held.name.is_empty()) => {
                let Held { scope, name, .. } = held.clone().expect("it has a name");
                Command::Release(ReleaseRequest { hold_scope: scope, hold_name: name, ..Default::default() })
            }
            17 if held.is_some() => Command::Release(ReleaseRequest {
                hold_id,
                lines: vec![line("1".into())],
                ..Default::default()
            }),
            18 if held.is_some() => Command::Renew(RenewRequest {
                hold_id,
                ttl_ms: random.random_range(TTL_MS),
                ..Default::default()
            }),
            19 if held.is_some() => {
                let units = if random.random_ratio(1, 4) { "0".into() } else { units };
                Command::Resize(ResizeRequest { hold_id, lines: vec![line(units)], ..Default::default() })
            }
            20 if random.random_ratio(1, 2) => Command::ApplyAndPrune(ApplyAndPruneRequest {
                plan: Some(Plan {
                    scopes: vec![PlannedScope { path: scope, ..Default::default() }],
                    ..Default::default()
                }),
                ..Default::default()
            }),
            20 => Command::ApplyPlan(ApplyPlanRequest {
                plan: Some(Plan {
                    scopes: vec![PlannedScope {
                        path: scope,
                        kind: "cage".into(),
                        // It may be on loan.
                        quotas: Vec::from_iter(random.random::<bool>().then(|| ResourcePolicy {
                            resource,
                            policy: Some(Policy {
                                limit: Some(amount(20)),
                                allow_transfer: true,
                                ..Default::default()
                            }),
                        })),
                        ..Default::default()
                    }],
                    ..Default::default()
                }),
                ..Default::default()
            }),
            21 if self.has_keys && random.random() => {
                Command::ClaimKey(ClaimKeyRequest { digest: units, ..Default::default() })
            }
            23 if random.random() => Command::UpdateResource(UpdateResourceRequest {
                resource: pick(random, &RESOURCES[1..]).into(),
                decimals: random.random_range(0..10),
                ..Default::default()
            }),
            22 => Command::DeleteResource(DeleteResourceRequest {
                resource: pick(random, &RESOURCES[3..]).into(),
                ..Default::default()
            }),
            23 => {
                // Mostly back, so that the tree is there for the other commands.
                let (path, to) =
                    if random.random_ratio(1, 3) { ("aqua", "ocean") } else { ("ocean", "aqua") };
                Command::MoveScope(MoveScopeRequest {
                    path: path.into(),
                    to: to.into(),
                    ..Default::default()
                })
            }
            number => Command::Reserve(ReserveRequest {
                name: if units == "1" { "feed".into() } else { String::new() },
                lines: vec![Line { scope, resource, amount: units, ..Default::default() }],
                mode: [Mode::Strict, Mode::Partial, Mode::Force][number % 3].into(),
                commit: random.random_ratio(1, 5),
                ttl_ms: random.random_ratio(2, 3).then(|| random.random_range(TTL_MS)),
                ..Default::default()
            }),
        }
    }
}

/// Since the Unix epoch.
pub fn now_ms() -> u64 {
    let now = turmoil::since_epoch().expect("on a simulated host");
    u64::try_from(now.as_millis()).expect("not that far in the future")
}

fn pick<T: Copy>(random: &mut SmallRng, from: &[T]) -> T {
    from[random.random_range(0..from.len())]
}
