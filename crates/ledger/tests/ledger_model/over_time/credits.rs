//! Credits, a cap and actual use against docs/reference/credits.md, one unit and one second at a time.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec::command::Message;
use quorate_codec::digest::StateDigest;
use quorate_ledger::{Name, Path};
use quorate_proto::v1;

use super::run::{Run, START, amounts, set};
use crate::tally::Tally;

const SCOPE: &str = "a/d";
const CALLS: &str = "api_calls";
const PERIOD_MS: u64 = 30_000;
const WINDOW_MS: u64 = 4_000;

#[derive(Default)]
struct Credit {
    priority: u32,
    from: u64,
    until: u64,
    unspent: u64,
    spent: u64,
    lost: u64,
    is_active: bool,
    is_voided: bool,
    /// The holds that existed at its end.
    heirs: BTreeSet<u64>,
}

#[derive(Default)]
struct Oracle {
    /// The payer of each spent unit, oldest first.
    payers: Vec<Payer>,
    limit: u64,
    cap: u64,
    allowance: u64,
    in_period: u64,
    in_window: u64,
    debt: u64,
    old_debt: u64,
    in_earlier_periods: u64,
    credits: Vec<Credit>,
    /// Indices of credits, in the order in which they ended.
    ended: Vec<usize>,
    /// Amount and deadline.
    holds: BTreeMap<u64, (u64, u64)>,
    expired: BTreeSet<u64>,
    tally: Tally,
}

#[derive(Clone, Copy, PartialEq)]
enum Payer {
    Allowance,
    Credit(usize),
    Debt,
}

impl Oracle {
    fn held(&self) -> u64 {
        self.holds.values().map(|hold| hold.0).sum()
    }

    fn in_burn_order(&self, wanted: impl Fn(&Credit) -> bool) -> Vec<usize> {
        let mut order: Vec<_> = (0..self.credits.len()).filter(|at| wanted(&self.credits[*at])).collect();
        order.sort_by_key(|at| (self.credits[*at].priority, self.credits[*at].until));
        order
    }

    fn started(&self) -> Vec<usize> {
        [self.ended.clone(), self.in_burn_order(|credit| credit.is_active)].concat()
    }

    fn admits(&mut self, units: u64) -> bool {
        let balance: u64 = self.started().iter().map(|at| self.credits[*at].unspent).sum();
        let (funds, cap) = (
            self.held() + units <= self.allowance + balance,
            self.in_window + self.held() + units <= self.cap,
        );
        self.tally.count(format!("funds {funds}, cap {cap}"));
        funds && cap
    }

    fn pins(&self) -> Vec<u64> {
        let (mut pins, mut needed) =
            (vec![0; self.credits.len()], self.held().saturating_sub(self.allowance));
        for at in self.started() {
            let Credit { unspent, is_active, .. } = self.credits[at];
            pins[at] = if is_active { unspent.min(needed) } else { unspent };
            needed = needed.saturating_sub(pins[at]);
        }
        pins
    }

    fn take_unit(&mut self, at: usize) {
        let credit = &mut self.credits[at];
        credit.unspent -= 1;
        credit.spent += 1;
    }

    /// After each change, ended credits lose the pins that no heir needs, and active ones pay the debt.
    fn settle(&mut self) {
        let (needed, mut pinned) = (self.held().saturating_sub(self.allowance), 0);
        for &at in &self.ended {
            let credit = &mut self.credits[at];
            let inherited: u64 = credit.heirs.iter().filter_map(|id| Some(self.holds.get(id)?.0)).sum();
            while credit.unspent > 0 && pinned + credit.unspent > needed.min(inherited) {
                credit.unspent -= 1;
                credit.lost += 1;
                self.tally.count("a pin is lost");
            }
            pinned += credit.unspent;
        }
        for at in self.in_burn_order(|credit| credit.is_active) {
            while self.credits[at].unspent > 0 && self.old_debt + self.debt > 0 {
                self.take_unit(at);
                *self.payers.iter_mut().find(|it| **it == Payer::Debt).unwrap() = Payer::Credit(at);
                if self.old_debt > 0 {
                    self.old_debt -= 1;
                    self.tally.count("old debt is paid");
                } else {
                    self.debt -= 1;
                }
            }
        }
    }

    fn spend(&mut self, units: u64, hold: Option<u64>) {
        self.in_period += units;
        self.in_window += units;
        let first = self.payers.len();
        for rest in (1..=units).rev() {
            let is_pinned = |at: &usize| {
                self.credits[*at].unspent > 0 && hold.is_some_and(|id| self.credits[*at].heirs.contains(&id))
            };
            match self.ended.iter().copied().find(is_pinned) {
                Some(at) if rest + self.held() > self.allowance => {
                    self.take_unit(at);
                    self.payers.push(Payer::Credit(at));
                    self.tally.count("a pin is spent");
                }
                _ if self.allowance > 0 => {
                    self.allowance -= 1;
                    self.payers.insert(first, Payer::Allowance);
                }
                _ => {
                    self.debt += 1;
                    self.payers.push(Payer::Debt);
                }
            }
        }
        self.settle();
    }

    fn refund(&mut self, units: u64) {
        self.in_window = self.in_window.saturating_sub(units);
        for _ in 0..units {
            let is_of_period = self.in_period > 0;
            *if is_of_period { &mut self.in_period } else { &mut self.in_earlier_periods } -= 1;
            match self.payers.pop().unwrap() {
                Payer::Allowance => self.allowance += u64::from(is_of_period),
                Payer::Debt if is_of_period => self.debt -= 1,
                Payer::Debt => {
                    self.old_debt -= 1;
                    self.tally.count("old debt is refunded");
                }
                Payer::Credit(at) => {
                    let credit = &mut self.credits[at];
                    credit.spent -= 1;
                    *if credit.is_active { &mut credit.unspent } else { &mut credit.lost } += 1;
                    self.tally.count(format!("refilled, active {}", credit.is_active));
                }
            }
        }
        self.settle();
    }

    fn end(&mut self, at: usize, is_voided: bool) {
        if self.ended.contains(&at) {
            return;
        }
        let (pinned, credit) = (self.pins()[at], &mut self.credits[at]);
        credit.lost += credit.unspent - pinned;
        (credit.unspent, credit.is_active, credit.is_voided) = (pinned, false, is_voided);
        credit.heirs = self.holds.keys().copied().collect();
        self.ended.push(at);
        self.settle();
    }

    fn tick(&mut self, now: u64) {
        if (now - START).is_multiple_of(PERIOD_MS) {
            self.old_debt += self.debt;
            self.in_earlier_periods += self.in_period;
            (self.allowance, self.in_period, self.debt) = (self.limit, 0, 0);
        }
        if (now - START).is_multiple_of(WINDOW_MS) {
            self.in_window = 0;
        }
        for at in 0..self.credits.len() {
            if self.credits[at].until == now {
                self.end(at, false);
            } else if self.credits[at].from == now && !self.ended.contains(&at) {
                self.credits[at].is_active = true;
                self.settle();
            }
        }
        while let Some((&id, _)) = self.holds.iter().find(|(_, hold)| hold.1 == now) {
            self.holds.remove(&id);
            self.expired.insert(id);
            self.settle();
        }
    }
}

fn issue(run: &mut Run, oracle: &mut Oracle) {
    let (unspent, priority, from) =
        (run.upto(25), run.pick(&[1, 50, 50]), run.now + run.pick(&[0, 0, 2_000]));
    let until = (!run.is(3)).then(|| from + 1_000 * run.upto(8));
    run.must(Message::AddCredit(v1::AddCreditRequest {
        scope: SCOPE.into(),
        resource: CALLS.into(),
        name: oracle.credits.len().to_string(),
        amount: unspent.to_string(),
        priority: Some(priority),
        from_ms: from,
        until_ms: until.unwrap_or(0),
        ..Default::default()
    }));
    let (until, is_active) = (until.unwrap_or(u64::MAX), from == run.now);
    oracle.credits.push(Credit { priority, from, until, unspent, is_active, ..Credit::default() });
    oracle.settle();
}

fn step(run: &mut Run, oracle: &mut Oracle) {
    let units = run.upto(9);
    let lines = amounts(SCOPE, CALLS, units);
    match run.upto(20) {
        1 | 2 => issue(run, oracle),
        3 => {
            let at = run.any((0..oracle.credits.len()).rev().take(3)).unwrap();
            let (scope, resource, name) = (SCOPE.into(), CALLS.into(), at.to_string());
            run.must(Message::VoidCredit(v1::VoidCreditRequest {
                scope,
                resource,
                name,
                ..Default::default()
            }));
            oracle.end(at, true);
        }
        4..=8 => {
            let line = v1::Line {
                scope: SCOPE.into(),
                resource: CALLS.into(),
                amount: units.to_string(),
                ..Default::default()
            };
            let ttl_ms = 1_000 * run.upto(8);
            let verdict = run.run(Message::Reserve(v1::ReserveRequest {
                lines: vec![line],
                ttl_ms: Some(ttl_ms),
                ..Default::default()
            }));
            assert_eq!(verdict.is_ok(), oracle.admits(units), "{verdict:?}");
            if verdict.is_ok() {
                oracle.holds.insert(run.state.revision(), (units, run.now + ttl_ms));
                oracle.settle();
            }
        }
        9..=11 => {
            let Some(hold_id) = run.any(oracle.holds.keys().chain(&oracle.expired).copied()) else { return };
            let commit =
                Message::Commit(v1::CommitRequest { hold_id, lines, actual: true, ..Default::default() });
            run.must(commit.clone());
            assert!(run.run(commit).is_err(), "a call is charged twice");
            oracle.tally.count(format!("actual use, late {}", oracle.expired.remove(&hold_id)));
            let live = oracle.holds.remove(&hold_id).map(|_| hold_id);
            oracle.spend(units, live);
        }
        12 | 13 => {
            let force = run.is(3);
            let verdict =
                run.run(Message::Consume(v1::ConsumeRequest { lines, force, ..Default::default() }));
            assert_eq!(verdict.is_ok(), force || oracle.admits(units), "{verdict:?}");
            if verdict.is_ok() {
                oracle.spend(units, None);
            }
        }
        14 | 15 if units <= oracle.in_period + oracle.in_earlier_periods => {
            run.must(Message::Refund(v1::RefundRequest { lines, ..Default::default() }));
            oracle.refund(units);
        }
        _ => {
            run.now += 1_000;
            run.tick();
            oracle.tick(run.now);
        }
    }
}

fn compare(Run { state, now, .. }: &Run, oracle: &Oracle) {
    let scope = state.scope_at(&Path::parse(SCOPE).unwrap()).unwrap();
    let calls = state.resource_id(&Name::parse(CALLS).unwrap()).unwrap();
    let (credits, pins) = (state.credits(scope.id, calls), state.pins(scope.id, calls, *now));
    assert_eq!(credits.len(), oracle.credits.len());
    for ((credit, expected), pinned) in credits.iter().zip(&oracle.credits).zip(oracle.pins()) {
        let pin = pins.get(&*credit.terms.name).copied().unwrap_or(0);
        let shown = quorate_codec::credit::view(state, (scope.id, calls), credit, pin);
        let (lapsed, voided) = if expected.is_voided { (0, expected.lost) } else { (expected.lost, 0) };
        assert_eq!(
            [shown.spent, shown.pinned, shown.left, shown.lapsed, shown.voided],
            [expected.spent, pinned, expected.unspent - pinned, lapsed, voided]
                .map(|units| units.to_string()),
            "{credit:?}"
        );
    }
    let meter = scope.quota(calls).unwrap().credits_at(*now).unwrap();
    assert_eq!(meter.debt + meter.arrears, i128::from(oracle.debt + oracle.old_debt));
}

#[test]
fn credits_are_spent_pinned_and_refilled_as_if_unit_by_unit() {
    let mut oracle = Oracle::default();
    for seed in (0..80).filter(|seed| crate::version_of(*seed) >= 14) {
        println!("seed {seed}");
        let mut run = Run::new(seed);
        let (limit, cap) = (run.pick(&[0, 5, 25]), 15 + run.upto(30));
        oracle = Oracle { limit, cap, allowance: limit, tally: oracle.tally, ..Oracle::default() };
        let (period, caps) = (format!("{PERIOD_MS}ms"), vec![format!("{cap}/{WINDOW_MS}ms")]);
        run.must(set(SCOPE, CALLS, limit, v1::Policy { period, caps, ..Default::default() }));
        issue(&mut run, &mut oracle);
        for _ in 0..300 {
            step(&mut run, &mut oracle);
            if run.is(50) {
                run.state = run.reloaded();
            }
            compare(&run, &oracle);
        }
        assert_eq!(StateDigest::of(&run.state), StateDigest::of(&run.follower));
    }
    oracle.tally.assert_reached(&[
        "funds true, cap false",
        "funds false, cap true",
        "a pin is lost",
        "a pin is spent",
        "old debt is paid",
        "old debt is refunded",
        "refilled, active true",
        "refilled, active false",
        "actual use, late true",
        "actual use, late false",
    ]);
}
