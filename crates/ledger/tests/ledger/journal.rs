//! Two laws against a plain journal of who paid what, when, and under which periods:
//!
//! - A refund or a correction takes back what was paid, where and when it was counted.
//! - Each period counts what happened in it, whatever else falls on its boundary.
//!
//! Prices are whole and time passes in minutes, so the figures must be equal. `ledger_model/extremes/laws.rs` checks
//! bounds under arbitrary values.

use quorate_ledger::{HoldId, Name, Path};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};

/// The scopes with a budget of `cost_usd`, and the minutes of their periods.
const BUDGETS: [(&str, u64); 3] = [("acme", 120), ("acme/a", 60), ("acme/b", 40)];
const ROLLOVER: u64 = 700;

#[derive(Default)]
struct Budget {
    limit: u64,
    /// From a minute on.
    next_limit: Option<(u64, u64)>,
    rolled_over: u64,
    /// Rises at each boundary and reset.
    period: u64,
}

struct Payment {
    is_by_mover: bool,
    /// Of a commit. Refunds are for spends without one.
    hold: Option<HoldId>,
    is_refundable: bool,
    units: u64,
    price: u64,
    /// Budgets, each with its period then.
    counted: Vec<(usize, u64)>,
}

/// Two scopes pay: `acme/b`, and `u`, which moves between `acme/a` and `acme/b`.
struct Run {
    ledger: Ledger,
    rng: SmallRng,
    minute: u64,
    budgets: [Budget; 3],
    journal: Vec<Payment>,
    parent: usize,
    price: u64,
    /// Holds that cost 1 a minute: whether they are the mover's, and the minute at which they expire.
    running: Vec<(HoldId, bool, u64)>,
}

impl Run {
    fn new(version: u32, seed: u64) -> Self {
        let mut ledger = Ledger::at(version);
        for line in [
            "update_scope acme child_policy=unchecked",
            "scope acme/a",
            "scope acme/b",
            "scope acme/a/u",
            "price vcpus 60 per_hour",
        ] {
            ledger.grant(line);
        }
        for resource in ["vcpus", "api_calls", "gpu_hours"] {
            ledger.grant(&format!("quota acme {resource} unlimited"));
        }
        let budgets = [(); 3].map(|()| Budget { limit: 500, ..Budget::default() });
        let rng = SmallRng::seed_from_u64(seed);
        let mut run = Self {
            ledger,
            rng,
            minute: 0,
            budgets,
            journal: Vec::new(),
            parent: 1,
            price: 0,
            running: Vec::new(),
        };
        (0..3).for_each(|budget| run.set_period(budget));
        run
    }

    fn set_period(&mut self, budget: usize) {
        let ((scope, minutes), limit) = (BUDGETS[budget], self.budgets[budget].limit);
        self.ledger.grant(&format!(
            "quota {scope} cost_usd {limit} period={minutes}m rollover={ROLLOVER} enforcement=warn"
        ));
    }

    fn scope(&self, is_mover: bool) -> String {
        if is_mover { format!("{}/u", BUDGETS[self.parent].0) } else { "acme/b".into() }
    }

    fn path(&self, is_mover: bool) -> [usize; 2] {
        [0, if is_mover { self.parent } else { 2 }]
    }

    fn pay(&mut self, is_by_mover: bool, units: u64, price: u64) -> &mut Payment {
        let counted = self.path(is_by_mover).map(|budget| (budget, self.budgets[budget].period)).into();
        self.journal.push(Payment { is_by_mover, hold: None, is_refundable: false, units, price, counted });
        self.journal.last_mut().unwrap()
    }

    fn used(&self, budget: usize) -> u64 {
        let counted =
            self.journal.iter().filter(|it| it.counted.contains(&(budget, self.budgets[budget].period)));
        counted.map(|it| it.units * it.price).sum()
    }

    /// The ledger gets no entry meanwhile, as in an outage.
    fn wait(&mut self, minutes: u64) {
        self.ledger.now += minutes * MINUTE_MS;
        for _ in 0..minutes {
            for (_, is_mover, _) in self.running.clone() {
                self.pay(is_mover, 1, 1);
            }
            self.minute += 1;
            self.running.retain(|(.., end)| *end > self.minute);
            for (index, (_, length)) in BUDGETS.into_iter().enumerate() {
                let used = self.minute.is_multiple_of(length).then(|| self.used(index));
                let budget = &mut self.budgets[index];
                if let Some(used) = used {
                    budget.rolled_over =
                        (budget.limit + budget.rolled_over).saturating_sub(used).min(ROLLOVER);
                    budget.period += 1;
                }
                if let Some((_, limit)) = budget.next_limit.take_if(|(from, _)| *from == self.minute) {
                    budget.limit = limit;
                }
            }
        }
    }

    fn step(&mut self) {
        let (is_mover, units, budget) =
            (self.rng.random_ratio(2, 3), self.rng.random_range(1..30), self.rng.random_range(0..3));
        let (scope, (owner, length)) = (self.scope(is_mover), BUDGETS[budget]);
        let to_boundary = length - self.minute % length;
        let span = [to_boundary, to_boundary, units, 5 * units][self.rng.random_range(0..4)];
        match self.rng.random_range(0..16) {
            0 | 1 => self.wait(span),
            2 => {
                self.price = units % 4;
                for resource in ["api_calls", "gpu_hours"] {
                    self.ledger.grant(&format!("price {resource} {}", self.price));
                }
            }
            3 | 4 => {
                self.ledger.grant(&format!("consume {scope}@api_calls={units}"));
                self.pay(is_mover, units, self.price).is_refundable = true;
            }
            5 | 6 => {
                let mut left = units;
                for paid in
                    self.journal.iter_mut().rev().filter(|it| it.is_refundable && it.is_by_mover == is_mover)
                {
                    let back = left.min(paid.units);
                    (left, paid.units) = (left - back, paid.units - back);
                }
                if left < units {
                    self.ledger.grant(&format!("refund {scope}@api_calls={}", units - left));
                }
            }
            7 => {
                let hold = self.ledger.grant(&format!("reserve {scope}@gpu_hours={units} commit"));
                self.pay(is_mover, units, self.price).hold = Some(hold);
            }
            8 | 9 => {
                let mut live = self
                    .journal
                    .iter_mut()
                    .filter(|it| it.hold.is_some() && it.units > 0 && it.is_by_mover == is_mover);
                if let Some(paid) = live.nth_back(budget) {
                    paid.units = units % paid.units;
                    self.ledger.grant(&format!(
                        "resize {} {scope}@gpu_hours={}",
                        paid.hold.unwrap(),
                        paid.units
                    ));
                }
            }
            10 => {
                let from = self.scope(true);
                self.parent = 3 - self.parent;
                self.ledger.grant(&format!("move_scope {from} {}", self.scope(true)));
            }
            11 => {
                let (ttl, end) = if units < 15 {
                    (format!("ttl={span}m"), self.minute + span)
                } else {
                    (String::new(), u64::MAX)
                };
                self.running.push((
                    self.ledger.grant(&format!("reserve {scope}@vcpus=1 {ttl}")),
                    is_mover,
                    end,
                ));
            }
            12 if !self.running.is_empty() => {
                self.ledger.grant(&format!("release {}", self.running.remove(0).0));
            }
            13 if self.budgets[budget].next_limit.is_none() => {
                self.ledger
                    .grant(&format!("patch {owner} cost_usd limit={} effective_in={span}m", 20 * units));
                self.budgets[budget].next_limit = Some((self.minute + span, 20 * units));
            }
            14 => {
                self.ledger.grant(&format!("patch {owner} cost_usd period=none rollover=none"));
                self.ledger.grant(&format!("consume {scope}@api_calls={units}"));
                self.pay(is_mover, units, self.price).is_refundable = true;
                self.set_period(budget);
            }
            // A reset leaves what is accruing.
            15 if self.running.is_empty() => {
                self.ledger.grant(&format!("reset {owner} cost_usd"));
                self.budgets[budget].period += 1;
            }
            _ => {}
        }
    }

    fn compare(&mut self) -> Result<(), String> {
        while self.ledger.state.next_deadline().is_some_and(|due| due <= self.ledger.now) {
            self.ledger.decide(Vec::new());
        }
        let Ledger { state, now, .. } = &self.ledger;
        let cost = state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
        for (budget, (owner, _)) in BUDGETS.into_iter().enumerate() {
            let account = state.scope_at(&Path::parse(owner).unwrap()).unwrap().account(cost).unwrap();
            let period = account.quota.as_ref().unwrap().period_at(*now).unwrap();
            let running =
                self.running.iter().filter(|(_, is_mover, _)| self.path(*is_mover).contains(&budget));
            let accruing: u64 =
                running.map(|(hold, ..)| (now - state.billing(*hold).unwrap().since) / MINUTE_MS).sum();
            let below = self.journal.iter().filter(|it| self.path(it.is_by_mover).contains(&budget));
            let expected = [
                below.map(|it| it.units * it.price).sum(),
                self.used(budget),
                self.budgets[budget].rolled_over,
            ];
            let [total, used, rolled_over] =
                [account.used, period.used, period.rolled_over].map(|it| u64::try_from(it.number()).unwrap());
            let actual = [total + accruing, used + accruing, rolled_over];
            if actual != expected {
                return Err(format!("{owner} has [total, used, rolled over] = {actual:?}, not {expected:?}"));
            }
        }
        Ok(())
    }
}

fn run(version: u32, seed: u64) -> Result<(), String> {
    let mut run = Run::new(version, seed);
    (0..120).try_for_each(|step| {
        run.step();
        run.compare().map_err(|problem| format!("seed {seed}, step {step}: {problem}"))
    })
}

#[test]
fn totals_periods_and_rollover_are_those_of_a_journal() {
    assert_eq!((0..200).try_for_each(|seed| run(quorate_ledger::value::version::NEWEST, seed)), Ok(()));
}

#[test]
fn commands_may_overtake_a_backlog_of_accruals() {
    for seed in 0..200 {
        let mut run = Run::new(quorate_ledger::value::version::NEWEST, seed);
        run.ledger.grant("settings accrual_batch=1");
        for is_mover in [true, false, true, false] {
            let hold = run.ledger.grant(&format!("reserve {}@vcpus=1", run.scope(is_mover)));
            run.running.push((hold, is_mover, u64::MAX));
        }
        for round in 0..10 {
            (0..6).for_each(|_| run.step());
            assert_eq!(run.compare(), Ok(()), "seed {seed}, round {round}");
        }
    }
}

#[test]
fn the_journal_finds_the_errors_of_version_13() {
    assert!((0..10).all(|seed| run(13, seed).is_err()));
}

#[test]
fn a_correction_never_returns_what_a_refund_took() {
    for seed in 0..200 {
        let Run { mut ledger, mut rng, .. } = Run::new(quorate_ledger::value::version::NEWEST, seed);
        ledger.grant("price api_calls 1");
        let cost = ledger.state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
        let mut spends: Vec<(Option<HoldId>, u64)> = vec![(None, 1)];
        ledger.grant("consume acme@api_calls=1");
        for _ in 0..40 {
            let (units, index) = (rng.random_range(1..30), rng.random_range(0..spends.len()));
            let total: u64 = spends.iter().map(|spend| spend.1).sum();
            match (rng.random_range(0..4), spends[index]) {
                (0, _) if units <= total => {
                    ledger.grant(&format!("refund acme@api_calls={units}"));
                    spends.iter_mut().rev().fold(units, |left, spend| {
                        let back = left.min(spend.1);
                        spend.1 -= back;
                        left - back
                    });
                }
                (1, (Some(hold), left)) => {
                    ledger.ask(&format!("resize {hold} acme@api_calls=0"));
                    let account =
                        ledger.state.scope_at(&Path::parse("acme").unwrap()).unwrap().account(cost).unwrap();
                    let back = total - u64::try_from(account.used.number()).unwrap();
                    assert!(back <= left, "seed {seed}: {back} came back of {left}");
                    spends[index] = (None, left - back);
                }
                (2, _) => spends
                    .push((Some(ledger.grant(&format!("reserve acme@api_calls={units} commit"))), units)),
                _ => {
                    ledger.grant(&format!("consume acme@api_calls={units}"));
                    spends.push((None, units));
                }
            }
        }
    }
}
