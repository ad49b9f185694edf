//! Random trees under random commands, which then settle and drain.
//!
//! `QUORATE_POOL_SEED` sets the first seed, and `QUORATE_POOL_TREES` the number of trees.

use quorate_ledger::tree::Rule;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{HoldId, State};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::laws::{Tally, lacking};
use super::trial::Trial;
use super::{Checked, RESOURCES, ledger};

const THREADS: usize = 2;
const MAX_ROUNDS: usize = 100;

/// The situations that a search must reach.
const COMMON: &[&str] = &[
    "a claim",
    "a claim of several lines",
    "a dependent claim",
    "a draw",
    "a head",
    "a lost earmark",
    "a move of waiters",
    "an overdue victim",
    "several claimants",
    "several victims",
];
const SINCE_15: &[&str] = &[
    "a reclaim",
    "a refused run",
    "a victim by priority",
    "a victim of a booking",
    "a victim of a cut",
    "a withdrawn notice",
    "an evicted guest",
    "the end of a run time",
];

/// Swarm testing: each tree has its own mix of features.
struct Random {
    rng: SmallRng,
    trial: Trial,
    resources: &'static [&'static str],
    /// The kinds of `disturbance` that occur.
    disturbances: Vec<u32>,
    may_force: bool,
    firm_percent: u32,
    gang_percent: u32,
    largest: u32,
}

impl Random {
    fn new(empty: &State, seed: u64) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let kinds = rng.random_range(0..3) * 3;
        Self {
            trial: Trial::new(empty, seed.is_multiple_of(16)),
            resources: &RESOURCES[..rng.random_range(1..=2)],
            disturbances: (0..kinds).map(|_| rng.random_range(0..24)).collect(),
            may_force: kinds > 0 && rng.random_ratio(1, 5),
            firm_percent: rng.random_range(0..3) * 20,
            gang_percent: if rng.random_ratio(1, 4) { 30 } else { 0 },
            largest: rng.random_range(2..6),
            rng,
        }
    }

    fn is_new(&self) -> bool {
        self.trial.state.version() > 14
    }

    fn chance(&mut self, percent: u32) -> bool {
        self.rng.random_ratio(percent, 100)
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(..choices.len())]
    }

    fn maybe(&mut self, percent: u32, terms: &[&'static str]) -> &'static str {
        if self.chance(percent) { self.pick(terms) } else { "" }
    }

    fn path(&mut self) -> String {
        let (is_leaf, state) = (self.chance(70), &self.trial.state);
        let scopes = state.subtree(state.trees().next().unwrap().id);
        let scopes: Vec<_> = scopes.filter(|scope| !is_leaf || scope.children.is_empty()).collect();
        scopes[self.rng.random_range(..scopes.len())].path.as_str().into()
    }

    fn name_of(&self, id: HoldId) -> String {
        self.trial
            .named
            .iter()
            .find(|(_, other)| **other == id)
            .map_or(id.to_string(), |(name, _)| name.clone())
    }

    fn any(&mut self, among: fn(&State) -> Vec<HoldId>) -> Option<HoldId> {
        let ids = among(&self.trial.state);
        (!ids.is_empty()).then(|| self.pick(&ids))
    }

    fn hold(&mut self) -> Option<HoldId> {
        self.any(|state| state.live_holds_from(0).map(|hold| hold.id).collect())
    }

    fn victim(&mut self) -> Option<HoldId> {
        self.any(|state| state.victims().collect())
    }

    fn plant(&mut self) -> Checked {
        let sizes = [(); 2].map(|()| self.rng.random_range(4..=12));
        for (resource, size) in self.resources.iter().zip(sizes) {
            self.trial.step(&format!("quota acme {resource} {size} allow_transfer=true"))?;
        }
        let window = self.pick(&["0s", "1m", "1d"]);
        self.trial.step(&format!("settings backfill_window={window}"))?;
        // Each scope with the guarantees that it has left for its children.
        let mut scopes = vec![("acme".to_owned(), sizes)];
        let shared = self.pick(&[0, 1, 1, 2, 2, 2, 2, 2, 2, 2]);
        for name in ('a'..).take(self.rng.random_range(2..=6)) {
            let parent = if self.chance(30) { 0 } else { self.rng.random_range(..scopes.len()) };
            let (path, mut guarantees) = (format!("{}/{name}", scopes[parent].0), [0u32; 2]);
            self.trial.step(&format!("scope {path}"))?;
            for (index, resource) in self.resources.iter().enumerate().take(shared) {
                let left = &mut scopes[parent].1[index];
                let guarantee = self.rng.random_range(*left / 3..=*left);
                (*left, guarantees[index]) = (*left - guarantee, guarantee);
                let limit = self.rng.random_range(guarantee..=sizes[index]).to_string();
                let limit = self.pick(&["inherit", "inherit", &limit]);
                let lend = self.maybe(20, &[" lend=0", " lend=1", " lend=3"]);
                let term = self.maybe(40, &[" weight=3", " notice=0s", " notice=1m", " notice=1h"]);
                self.trial
                    .step(&format!("quota {path} {resource} {limit} guarantee={guarantee}{lend}{term}"))?;
            }
            scopes.push((path, guarantees));
        }
        // A pool that is larger only for now.
        if self.is_new() && self.chance(20) {
            let (resource, size) = (self.resources[0], sizes[0]);
            self.trial.step(&format!("patch acme {resource} limit={}", size + 4))?;
            self.trial.step(&format!("override acme {resource} {size} start_in=10m end_in=15m"))?;
        }
        Ok(())
    }

    fn line(&mut self, path: &str) -> String {
        format!("{path}@{}={}", self.pick(self.resources), self.rng.random_range(1..=self.largest))
    }

    fn reserve(&mut self) -> String {
        let path = self.path();
        let mut lines = self.line(&path);
        if self.chance(self.gang_percent) {
            let other = self.path();
            lines = format!("{lines} {}", self.line(&other));
        } else if self.resources.len() > 1 && self.chance(60) {
            lines = format!("{lines} {}", self.line(&path));
        }
        let terms = [
            self.maybe(
                100 - self.firm_percent,
                &[" preemptible", " preemptible", " preemptible confirm_release"],
            ),
            self.maybe(50, &[" priority=1", " priority=2", " priority=3"]),
            self.maybe(35, &[" commit", " ttl=1m", " ttl=1m", " ttl=4m", " ttl=1m lasting", " defer_cost"]),
        ];
        if self.is_new() && self.chance(25) {
            let other = format!(" or={}", self.line(&path));
            lines += self.pick(&[&other, " for=3m", " for=20m"]);
        }
        format!("reserve {lines}{}", terms.concat())
    }

    fn settlement(&mut self) -> Option<String> {
        let hold = match self.rng.random_range(0..8) {
            0 => self.any(|state| state.waiters_from(0).map(|waiter| waiter.id).collect()),
            1..4 => self.victim(),
            _ => self.hold(),
        }?;
        let (name, state) = (self.name_of(hold), &self.trial.state);
        let line = state.lines_named(hold)?.last()?;
        let place = format!("{}@{}", state.scope(line.scope).path, state.resource(line.resource).name);
        Some(match self.rng.random_range(0..10) {
            0 => format!("resize {name} {place}={}", self.rng.random_range(0..=self.largest)),
            1 => format!("release {name} {place}=1"),
            2 => format!("commit {name} {place}=1{}", self.maybe(50, &[" keep"])),
            3 | 6 => format!("renew {name} {}", self.pick(&["30s", "90s", "10m"])),
            4 if state.hold_flags(hold).defer_cost => format!("start_cost {name}"),
            5 if self.is_new() => format!("update {name} {}", self.pick(&["priority=2", "for=5m"])),
            _ => format!("release {name}"),
        })
    }

    fn disturbance(&mut self) -> Option<String> {
        let kind = *self.disturbances.get(self.rng.random_range(..self.disturbances.len().max(1)))?;
        let (path, other) = (if self.chance(25) { "acme".into() } else { self.path() }, self.path());
        let (resource, span) = (self.pick(self.resources), self.pick(&["1m", "3m"]));
        let (small, large) = (self.rng.random_range(1..=5), self.rng.random_range(3..=14));
        let (quota, force) =
            (format!("{path} {resource}"), self.maybe(50 * u32::from(self.may_force), &[" force"]));
        let later = self.maybe(35, &[" effective_in=1m", " effective_in=5m"]);
        Some(match kind {
            1 | 3 | 5 if self.is_new() && self.chance(50) => {
                match self.maybe(60, &["max_run=4m", "half_life=1m", "notice=5m"]) {
                    "" => format!("reclaim {quota}"),
                    term => format!("patch {quota} {term}"),
                }
            }
            0 | 1 => format!("move_scope {other} {path}/m{}{force}", self.trial.steps.len()),
            2 | 3 => format!("patch {quota} guarantee={}{later}{force}", self.pick(&[0, small, large])),
            4 | 5 => format!("patch {quota} limit={large}{later}{force}"),
            6 => format!("patch {quota} lend={} weight={large}", small - 1),
            7 => format!(
                "patch {quota} enforcement={}{later}",
                self.pick(&["warn", "shadow", "enforce", "enforce"])
            ),
            8 => format!("patch {quota} soft={large} grace={span}{later}{force}"),
            9 => format!("patch {quota} burst={} max_burst={span}", large + 5),
            10 => {
                let window = self.pick(&["end_in=4m", "start_in=1m end_in=4m", "start_in=5m end_in=9m"]);
                format!("override {quota} {large} {window}{force}")
            }
            11 => format!("transfer {resource} {path} {other} {small} until_in={span}{force}"),
            12 => format!("{} {quota} reason=audit", self.pick(&["lock", "unlock"])),
            13 => format!("patch {quota} rate={large}/{span}"),
            14 => format!("delete_quota {quota}"),
            15 if other != "acme" => format!("delete_scope {other} recursive"),
            16 => format!("{}{force}", self.reserve()),
            17 | 18 if self.chance(50) => {
                format!("price {resource} {} per_hour{}", small * 10, self.maybe(30, &[" at=1m_ahead"]))
            }
            17 | 18 => format!("quota {path} cost_usd {large}{}", self.maybe(50, &[" period=5m"])),
            _ => self.booking().unwrap_or_else(|| {
                format!(
                    "book {other}@{resource}={small} end_in=4m{}",
                    self.maybe(60, &[" start_in=1m", " start_in=2m"])
                )
            }),
        })
    }

    fn booking(&mut self) -> Option<String> {
        let id = self.any(|state| state.bookings_from(0).map(|booking| booking.id).collect())?;
        let (name, state) = (self.name_of(id), &self.trial.state);
        let line = state.bookings_from(id).next()?.lines[0];
        let scope = state.scope(line.scope).path.to_string();
        let line = format!("{scope}@{}={}", state.resource(line.resource).name, line.amount);
        match self.rng.random_range(0..7) {
            0 => Some(format!("cancel_booking {name}")),
            4 => Some(format!("extend_booking {name} end_in=6m")),
            1..4 => Some(format!("reserve {line} booking={name}{}", self.maybe(30, &[" commit"]))),
            _ if self.trial.state.version() > 15 => {
                let unbooked = self.line(&scope);
                Some(format!(
                    "reserve {line} {unbooked} booking={name} wait=9d{}",
                    self.maybe(30, &[" for=3m"])
                ))
            }
            _ => None,
        }
    }

    fn command(&mut self, may_wait: bool) -> String {
        let command = match self.rng.random_range(0..10) {
            0..2 => self.settlement(),
            2..5 => self.disturbance(),
            _ => None,
        };
        command.unwrap_or_else(|| {
            self.reserve() + self.maybe(85 * u32::from(may_wait), &[" wait=9d", " wait=9d", " wait=3m"])
        })
    }

    fn send(&mut self, command: &str) -> Checked {
        self.trial.step(&format!("{command} named=h{}", self.trial.steps.len()))
    }

    fn churn(&mut self) -> Checked {
        // Borrowers come first, or few trees would see a reclaim.
        let firm_percent = std::mem::take(&mut self.firm_percent);
        for _ in 0..self.rng.random_range(1..8) {
            let reserve = self.reserve();
            self.send(&reserve)?;
        }
        self.firm_percent = firm_percent;
        for _ in 0..self.rng.random_range(5..20) {
            let step = match self.rng.random_range(0..20) {
                0 | 1 => format!("wait {}", self.pick(&["30s", "1m", "2m"])),
                2 => format!("preview {}", self.command(true)),
                3 => format!(
                    "batch\n{}\n{}{}\nend",
                    self.command(false),
                    self.command(false),
                    self.maybe(70, &["\nscope acme"])
                ),
                _ => format!("{} named=h{}", self.command(true), self.trial.steps.len()),
            };
            self.trial.step(&step)?;
        }
        // Draws and the victims of a cut each take two steps, which seldom meet by chance.
        if let Some(command) = self.booking() {
            self.send(&command)?;
        }
        if self.is_new() && self.may_force && self.chance(30) {
            let (resource, limit) = (self.pick(self.resources), self.rng.random_range(1..=5));
            self.trial.step(&format!("patch acme {resource} limit={limit} force"))?;
            self.trial.step(&format!("reclaim acme {resource}"))?;
        }
        Ok(())
    }

    /// Victims end in any order and queue again, until there are none.
    fn settle(&mut self) -> Checked {
        for round in 0.. {
            let Some(victim) = self.victim() else { break };
            ensure!(round < MAX_ROUNDS, "preemption settles", round);
            let state = &self.trial.state;
            let lines = state.lines_of(state.live_hold(victim).unwrap());
            let lines: Vec<_> = lines
                .map(|(line, path)| format!("{path}@{}={}", state.resource(line.resource).name, line.live()))
                .collect();
            let priority = state.preemptible(victim).unwrap().priority;
            self.trial.step(&format!("release {}", self.name_of(victim)))?;
            self.send(&format!(
                "reserve {} priority={priority} preemptible confirm_release wait=9d",
                lines.join(" ")
            ))?;
        }
        Ok(())
    }

    fn drain(&mut self) -> Checked {
        self.trial.step("wait 20m")?;
        while let Some(hold) = self.hold().filter(|_| self.trial.state.waiters_from(0).next().is_some()) {
            self.trial.step(&format!("release {}", self.name_of(hold)))?;
        }
        let Trial { state, now, laws, .. } = &self.trial;
        for waiter in state.waiters_from(0) {
            let rules = state.obstacle(waiter, *now).as_ref().and_then(lacking).unwrap_or_default();
            ensure!(
                !laws.is_calm && !rules.contains(&Rule::Earmarked),
                "an empty pool has no deadlock",
                waiter.id
            );
        }
        Ok(())
    }

    fn run(&mut self) -> Checked {
        self.plant()?;
        self.churn()?;
        if !self.is_new() && self.chance(50) {
            self.trial.step(&format!("preview upgrade {NEWEST}"))?;
            self.trial.step(&format!("upgrade {NEWEST}"))?;
            self.churn()?;
        }
        self.settle()?;
        if self.chance(25) { self.drain() } else { Ok(()) }
    }
}

fn search(version: u32, seeds: impl Iterator<Item = u64>) -> Tally {
    let mut tally = Tally::new();
    for seed in seeds {
        // Not shared, so that the recording of each tree starts with its own ledger.
        let empty = ledger(version, 0).state;
        let mut random = Random::new(&empty, seed);
        let checked = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| random.run()));
        let checked =
            checked.unwrap_or_else(|_| panic!("QUORATE_POOL_SEED={seed}\n{}", random.trial.steps.join("\n")));
        random
            .trial
            .laws
            .tally
            .iter()
            .for_each(|(situation, count)| *tally.entry(situation).or_default() += count);
        if let Err(failure) = checked {
            panic!("QUORATE_POOL_SEED={seed} breaks: {}", random.trial.report(&empty, failure));
        }
    }
    tally
}

fn check_trees(version: u32, usual: u64, situations: &[&str]) {
    let setting = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let (first, trees) =
        (setting("QUORATE_POOL_SEED").unwrap_or(0), setting("QUORATE_POOL_TREES").unwrap_or(usual));
    let tallies = std::thread::scope(|scope| {
        let threads: [_; THREADS] = std::array::from_fn(|thread| {
            let bound = |thread: usize| first + trees * thread as u64 / THREADS as u64;
            let seeds = bound(thread)..bound(thread + 1);
            let named = std::thread::Builder::new().name(format!("pool::random::{version}::{}", seeds.start));
            named.spawn_scoped(scope, move || search(version, seeds)).unwrap()
        });
        threads.map(|thread| thread.join().unwrap())
    });
    println!("{tallies:?}");
    let is_met = |situation: &str| tallies.iter().any(|tally| tally.get(situation) > Some(&0));
    let missed: Vec<_> = situations.iter().filter(|situation| !is_met(situation)).collect();
    assert!(trees < usual || missed.is_empty(), "no tree has {missed:?}");
}

#[test]
fn the_laws_hold_in_random_trees() {
    check_trees(NEWEST, 2_000, &[COMMON, SINCE_15].concat());
}

/// The replay guards the rules of version 14. These trees check its reads, and the newest rules on its state.
#[test]
fn the_laws_hold_in_random_trees_of_version_14_and_after_their_upgrade() {
    check_trees(14, 400, COMMON);
}

#[test]
#[ignore = "takes minutes"]
fn the_laws_hold_in_100_000_random_trees() {
    check_trees(NEWEST, 100_000, &[COMMON, SINCE_15].concat());
}
