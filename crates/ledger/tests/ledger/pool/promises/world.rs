//! A random pool with streams of jobs, bookings, and the tenant of `acme/a`.

use std::collections::BTreeMap;

use quorate_ledger::pool::NoticeCause;
use quorate_ledger::{Body, HoldId};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::super::Checked;
use super::trial::{TENANT, Trial};
use super::view::JOB_RESOURCES;
use crate::print;

const STEP_MS: u64 = 60_000;

/// The steps that stand for "eventually".
const PATIENCE: usize = 1500;

/// The types of GPU, and the resources of their hosts, as positions in `JOB_RESOURCES`.
const GPUS: [usize; 3] = [0, 2, 3];
const HOST: [usize; 2] = [1, 4];

/// Its jobs send heartbeats, and may have a budget.
const PAYER: &str = "acme/b";

/// Keeps so many jobs of one kind waiting.
#[derive(Clone)]
struct Stream {
    scope: String,
    /// Of each alternative: its resources, with the largest amount of each.
    choices: Vec<Vec<(usize, u32)>>,
    terms: String,
    backlog: usize,
    percent: u32,
}

#[derive(Clone)]
struct Task {
    stream: usize,
    command: String,
    steps_left: u32,
    was_preempted: bool,
}

pub struct World {
    rng: SmallRng,
    pub trial: Trial,
    extends_bookings: bool,
    shares_priority: bool,
    has_min_run: bool,
    /// The first so many of `JOB_RESOURCES` are asked for.
    resources: usize,
    has_budget: bool,
    scopes: Vec<String>,
    streams: Vec<Stream>,
    tasks: BTreeMap<HoldId, Task>,
    /// Each with its line.
    bookings: BTreeMap<u64, String>,
    booking_percent: u32,
    trick_percent: u32,
}

impl World {
    pub fn new(seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        Self {
            trial: Trial::new(seed % 32 == 1),
            extends_bookings: seed % 3 == 1,
            shares_priority: seed % 5 >= 3,
            has_min_run: seed % 7 == 4,
            resources: [1, 2, 2, 5, 5][rng.random_range(0..5)],
            has_budget: rng.random_ratio(1, 4),
            scopes: Vec::new(),
            streams: Vec::new(),
            tasks: BTreeMap::new(),
            bookings: BTreeMap::new(),
            booking_percent: rng.random_range(0..2) * 30,
            trick_percent: rng.random_range(0..2) * 50,
            rng,
        }
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(..choices.len())].clone()
    }

    fn maybe(&mut self, percent: u32, terms: &[&'static str]) -> &'static str {
        if self.chance(percent) { self.pick(terms) } else { "" }
    }

    /// The revision of a grant.
    fn send(&mut self, line: &str) -> Checked<Option<u64>> {
        let first = self.trial.log.len();
        let revision = self.trial.step(line)?;
        for event in self.trial.log[first..].iter().flat_map(|(.., events)| events) {
            if let Body::Queue(it) = &event.body
                && it.change.is_preemption()
            {
                self.tasks.entry(it.hold).and_modify(|task| task.was_preempted = true);
            }
        }
        Ok(revision)
    }

    fn set_up(&mut self, line: &str) -> Checked {
        ensure!(self.send(line)?.is_some(), "the set-up passes", line);
        Ok(())
    }

    fn plant(&mut self) -> Checked {
        let resources = &JOB_RESOURCES[..self.resources.max(2)];
        let (mut sizes, notice) =
            ([(); 5].map(|()| self.rng.random_range(6..=16u32)), self.rng.random_range(0..3u64));
        // Hosts are scarce in some clusters, and ample in others.
        for host in HOST.into_iter().filter(|_| resources.len() > 2) {
            sizes[host] *= self.pick(&[1, 3, 50]);
        }
        let window = self.pick(&["0s", "0s", "3m"]);
        self.set_up(&format!("settings backfill_window={window}"))?;
        for name in resources[2..].iter().chain(&["air"]) {
            self.set_up(&format!("resource {name} unit=unit decimals=0 kind=capacity"))?;
        }
        let is_priced = self.has_budget || self.chance(30);
        for name in resources.iter().filter(|_| is_priced) {
            self.set_up(&format!("price {name} 60 per_hour"))?;
        }
        for (name, size) in resources.iter().copied().zip(sizes).chain([("air", 1_000_000)]) {
            let min_run = if self.has_min_run && name == "gpu" { " min_run=4m" } else { "" };
            self.set_up(&format!("quota acme {name} {size} notice={notice}m half_life=10m{min_run}"))?;
        }
        // Each scope with the guarantees that it has left for its children, and its limits.
        let mut scopes = vec![("acme".to_owned(), sizes, sizes)];
        let shared = self.pick(&[0, 1, 1, 2, 4, 5, 5, 5]);
        for name in ('a'..).take(self.rng.random_range(2..=7)) {
            let parent = if name < 'c' { 0 } else { self.rng.random_range(..scopes.len()) };
            let (path, mut guarantees, mut limits) =
                (format!("{}/{name}", scopes[parent].0), [0; 5], scopes[parent].2);
            self.set_up(&format!("scope {path}"))?;
            self.set_up(&format!("quota {path} air inherit guarantee={}", u8::from(parent == 0)))?;
            for (index, resource) in resources.iter().enumerate().take(shared) {
                let left = &mut scopes[parent].1[index];
                let guarantee = self.rng.random_range(*left / 4..=(*left * 3).div_ceil(4));
                (*left, guarantees[index]) = (*left - guarantee, guarantee);
                let mut limit = "inherit".to_owned();
                if self.chance(20) {
                    limits[index] = self.rng.random_range(guarantee..=limits[index]);
                    limit = limits[index].to_string();
                }
                let term = self.maybe(25, &["lend=0", "lend=2", "weight=3", "weight=3", "notice=3m"]);
                self.set_up(&format!("quota {path} {resource} {limit} guarantee={guarantee} {term}"))?;
            }
            scopes.push((path, guarantees, limits));
        }
        if self.has_budget {
            let budget = self.pick(&["100 period=10m", "40 period=7m", "300"]);
            self.set_up(&format!("quota {PAYER} cost_usd {budget}"))?;
        }
        if self.shares_priority {
            self.set_up("patch acme/a air shared_priority=true")?;
        }
        self.set_up("init_auth root")?;
        let role = self.pick(&["manager", "admin"]);
        self.set_up(&format!("grant {TENANT} {role} acme/a"))?;
        self.scopes = scopes.into_iter().map(|scope| scope.0).skip(self.chance(80).into()).collect();
        let firm_percent = self.pick(&[0, 25, 60]);
        self.streams = (0..self.rng.random_range(3..=7)).map(|_| self.stream(firm_percent)).collect();
        if self.resources > 2 && self.chance(40) {
            self.add_mixed_team();
        }
        Ok(())
    }

    /// A team with urgent jobs of one type and large ones of another, which a second team wants in small pieces.
    fn add_mixed_team(&mut self) {
        let host = Vec::from_iter(self.chance(50).then_some((HOST[0], 1)));
        let kinds =
            [("acme/a", (GPUS[0], 5), 3, 2), ("acme/a", (GPUS[1], 8), 0, 1), (PAYER, (GPUS[1], 1), 0, 3)];
        for (scope, gpus, priority, count) in kinds {
            let choices = vec![[&[gpus], &host[..]].concat()];
            let terms = format!("preemptible priority={priority} ttl=2m wait=99d");
            self.streams.extend(vec![
                Stream {
                    scope: scope.into(),
                    choices,
                    terms,
                    backlog: count,
                    percent: 100
                };
                count
            ]);
        }
    }

    /// A type of GPU, mostly with the resources of its host.
    fn lines(&mut self, host: &[usize]) -> Vec<(usize, u32)> {
        let gpu = self.pick(&GPUS[..self.resources.div_ceil(2)]);
        [gpu].iter().chain(host).map(|resource| (*resource, self.pick(&[1, 2, 3, 5, 9]))).collect()
    }

    fn stream(&mut self, firm_percent: u32) -> Stream {
        let host = &HOST[..if self.chance(30) { 0 } else { self.resources / 2 }];
        let mut choices = vec![self.lines(host)];
        match self.rng.random_range(0..12) {
            0 | 1 => choices.push(self.lines(host)),
            2 | 3 if !host.is_empty() => choices.push(self.lines(host).split_off(1)),
            4 | 5 if !host.is_empty() => choices[0] = self.lines(host).split_off(1),
            _ => {}
        }
        let scope = self.pick(&self.scopes.clone());
        let spans = ["ttl=2m", "ttl=2m", "for=4m ttl=2m", "for=12m ttl=2m", "for=10m", "lasting"];
        let terms = [
            self.maybe(100 - firm_percent, &["preemptible"]),
            self.maybe(40, &["priority=1", "priority=2"]),
            if self.has_budget && scope.starts_with(PAYER) {
                self.pick(&spans[..4])
            } else {
                self.maybe(55, &spans)
            },
            self.maybe(90, &["wait=99d"]),
        ];
        Stream {
            scope,
            choices,
            terms: terms.join(" "),
            backlog: self.rng.random_range(1..=2),
            percent: self.pick(&[15, 50, 100]),
        }
    }

    fn submit(&mut self, task: Task) -> Checked {
        let id = self.send(&task.command)?;
        self.tasks.extend(id.map(|id| (id, Task { was_preempted: false, ..task })));
        Ok(())
    }

    fn arrive(&mut self) -> Checked {
        for (stream, Stream { scope, choices, terms, backlog, percent }) in
            self.streams.clone().into_iter().enumerate()
        {
            let waiting = self
                .tasks
                .iter()
                .filter(|(id, it)| it.stream == stream && self.trial.state.waiter(**id).is_some());
            if waiting.count() >= backlog || !self.chance(percent) {
                continue;
            }
            let mut line = |&(resource, size): &(usize, u32)| {
                format!(
                    "{scope}@{}={}",
                    JOB_RESOURCES[resource],
                    self.rng.random_range(size.div_ceil(2)..=size)
                )
            };
            let mut lines: Vec<_> = choices[0].iter().map(&mut line).collect();
            for other in &choices[1..] {
                lines.push(format!("or={}", Vec::from_iter(other.iter().map(&mut line)).join(",")));
            }
            let (command, steps_left) =
                (format!("reserve {} {terms}", lines.join(" ")), self.rng.random_range(1..10));
            self.submit(Task { stream, command, steps_left, was_preempted: false })?;
        }
        Ok(())
    }

    /// Victims leave early, shrink or stay to the end, and queue again.
    fn work(&mut self, progresses: bool) -> Checked {
        for (id, mut task) in self.tasks.clone() {
            let Some(hold) = self.trial.state.live_hold(id) else {
                if self.trial.state.waiter(id).is_none() && self.tasks.remove(&id).unwrap().was_preempted {
                    self.submit(task)?;
                }
                continue;
            };
            let (line, notice) = (hold.lines[0], self.trial.state.preemptible(id).and_then(|it| it.notice));
            let place = format!(
                "{}@{}",
                self.trial.state.scope(line.scope).path,
                self.trial.state.resource(line.resource).name
            );
            task.steps_left -= u32::from(progresses);
            task.was_preempted =
                task.steps_left > 0 && notice.is_some_and(|it| it.cause != Some(NoticeCause::RunTime));
            self.tasks.insert(id, task.clone());
            if task.steps_left == 0 || task.was_preempted && self.chance(30) {
                self.send(&format!("release h{id}"))?;
                continue;
            }
            if progresses && self.chance(if task.was_preempted { 20 } else { 3 }) {
                self.send(&format!(
                    "resize h{id} {place}={}",
                    if task.was_preempted { 1 } else { line.held.units() + 1 }
                ))?;
            }
            if task.command.contains("ttl=") && self.trial.state.live_hold(id).is_some() {
                self.send(&format!("renew h{id} 2m"))?;
            }
        }
        Ok(())
    }

    fn book(&mut self) -> Checked {
        let (scope, resource) =
            (self.pick(&self.scopes.clone()), self.pick(&JOB_RESOURCES[..self.resources]));
        let (line, start) =
            (format!("{scope}@{resource}={}", self.rng.random_range(1..=5)), self.rng.random_range(0..7u64));
        let end = start + self.rng.random_range(1..7);
        if self.has_budget && scope.starts_with(PAYER) {
            return Ok(());
        }
        let id = self.send(&format!("book {line} start_in={start}m end_in={end}m"))?;
        self.bookings.extend(id.map(|id| (id, line)));
        Ok(())
    }

    fn extend(&mut self) -> Checked {
        let ends: Vec<_> = self.trial.state.bookings_from(0).map(|it| (it.id, it.windows[0].end)).collect();
        for (id, end) in ends {
            if self.chance(20) {
                self.send(&format!("extend_booking h{id} end_in={}m", (end - self.trial.now) / STEP_MS + 2))?;
            }
        }
        Ok(())
    }

    fn draw(&mut self) -> Checked {
        self.bookings.retain(|id, _| self.trial.state.booking(*id).is_ok_and(|booking| !booking.claimed));
        for (id, line) in self.bookings.clone() {
            if self.trial.state.booking(id).unwrap().windows[0].start <= self.trial.now && self.chance(70) {
                let (scope, booked) = line.split_once('@').unwrap();
                let other = self.pick(&JOB_RESOURCES[..self.resources]);
                let unbooked = format!("{scope}@{other}={} wait=99d", self.rng.random_range(1..=3));
                let unbooked = if booked.starts_with(other) || self.chance(50) { "" } else { &unbooked };
                if !self
                    .trial
                    .state
                    .waiters_from(0)
                    .any(|it| it.terms.draw.is_some_and(|draw| draw.booking == id))
                {
                    self.send(&format!("reserve {line} {unbooked} booking=h{id}"))?;
                }
            }
        }
        Ok(())
    }

    fn trick(&mut self) -> Checked {
        let own: Vec<_> = self.scopes.iter().filter(|it| it.starts_with("acme/a")).cloned().collect();
        let (scope, other, resource) =
            (self.pick(&own), self.pick(&own), self.pick(&JOB_RESOURCES[..self.resources.max(2)]));
        let amount = self.rng.random_range(1..6);
        let lines = match self.rng.random_range(0..8) {
            0 => vec![format!("patch {scope} {} limit=inherit notice=3650d", self.pick(&[resource, "air"]))],
            1 => vec![format!("patch {scope} {resource} lend=0")],
            2 => vec![format!("patch {scope} {resource} weight={amount}")],
            _ => vec![
                format!("patch {other} {resource} guarantee=0"),
                format!("patch {scope} {resource} limit=inherit guarantee={amount}"),
            ],
        };
        for line in lines {
            let is_granted = self.send(&format!("tenant {line}"))?.is_some();
            self.trial.judge.count(if is_granted { "a change by the tenant" } else { "a refused change" });
        }
        Ok(())
    }

    fn step(&mut self, is_busy: bool) -> Checked {
        self.send("wait 1m")?;
        self.draw()?;
        self.work(is_busy)?;
        if is_busy && self.chance(self.booking_percent) {
            self.book()?;
        }
        if is_busy && self.extends_bookings {
            self.extend()?;
        }
        if is_busy && self.chance(self.trick_percent) {
            self.trick()?;
        }
        if is_busy { self.arrive() } else { Ok(()) }
    }

    pub fn run(&mut self) -> Checked {
        self.plant()?;
        (0..20).try_for_each(|_| self.step(true))?;
        self.trial.judge.await_safe_waiters();
        for step in 0.. {
            self.trial.judge.check_rest(self.trial.now)?;
            if self.trial.judge.awaited.is_empty() {
                break;
            }
            ensure!(
                step < PATIENCE,
                "4. a safe waiter of top priority is eventually admitted",
                self.trial.judge.awaited
            );
            self.trial.judge.count("a safe waiter");
            self.step(true)?;
        }
        let (mut quiet, mut steps) = (0, 0..200);
        while quiet < 5 {
            ensure!(
                steps.next().is_some(),
                "6. without new jobs or releases, preemption stops",
                self.trial.now
            );
            let before = self.trial.judge.trace.len();
            self.step(false)?;
            quiet = if self.trial.judge.trace.len() == before { quiet + 1 } else { 0 };
        }
        Ok(())
    }

    /// The policies, the last entries, and the present holds and waiters.
    pub fn report(&self) -> String {
        let mut text = String::new();
        for (position, (time, line, events)) in self.trial.log.iter().enumerate() {
            let is_policy =
                events.iter().any(|it| matches!(it.body, Body::QuotaSet { .. })) && !line.contains("air");
            if is_policy && position < 300 || position + 40 >= self.trial.log.len() {
                text += &format!(
                    "{} {line} #{}\n",
                    print::time(*time),
                    events.first().map_or(0, |it| it.revision)
                );
                text.extend(events.iter().filter_map(|event| match &event.body {
                    Body::Queue(it) if event.cause.request().is_none() => {
                        Some(format!("    {}\n", print::sharing::event(it)))
                    }
                    Body::Reserved(it) => Some(format!("    granted {}\n", it.hold)),
                    Body::Expired { hold, .. } => Some(format!("    expired {hold}\n")),
                    Body::Rejected { .. } => Some("    rejected\n".into()),
                    _ => None,
                }));
            }
        }
        for (id, task) in self.tasks.iter().filter(|(id, _)| self.trial.state.lines_named(**id).is_some()) {
            let waiter = self
                .trial
                .state
                .waiter(*id)
                .map(|it| (it.earmark, self.trial.state.why_no_reclaim(it, self.trial.now)));
            text += &format!(
                "{id}: {} {waiter:?} {:?}\n",
                task.command,
                self.trial.state.notice_end(*id).map(print::time)
            );
        }
        text.extend(self.trial.state.bookings_from(0).map(|it| {
            format!("booking {}: {:?} from {}\n", it.id, it.lines, print::time(it.windows[0].start))
        }));
        text
    }
}
