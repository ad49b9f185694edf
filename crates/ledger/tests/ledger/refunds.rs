//! The laws of refunds and statements, against a journal with labels, caps, credits, debt, actual use and leases:
//!
//! - A spend that is refunded at once restores use, caps, credits and debt.
//! - Whatever intervenes, a charge returns exactly its cost, once, and only to the windows that counted it.
//! - Refunding everything leaves no use, no spent credit and no debt.
//! - A statement has the cost of its month, and all together ask for the cost that no credit paid.

use std::assert_matches;
use std::collections::BTreeMap;

use quorate_ledger::money::CreditKind;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::value::{Month, Sum};
use quorate_ledger::{Name, Path, State};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;

use super::driver::{Ledger, MINUTE_MS};

const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

/// The last two are customers. All have a daily cap.
const QUOTAS: [(&str, &str); 3] =
    [("acme", "period=month"), ("acme/a", ""), ("acme/b", "period=month rollover=20")];

struct Charge {
    id: u64,
    /// While a resize can correct it.
    hold: Option<u64>,
    is_by_mover: bool,
    customer: usize,
    time: u64,
    /// The resets of each quota before it.
    resets: [u32; 3],
    units: u64,
    price: Decimal,
}

struct Run {
    ledger: Ledger,
    rng: SmallRng,
    prices: [Decimal; 3],
    parent: usize,
    resets: [u32; 3],
    charges: Vec<Charge>,
    /// By customer and month.
    billed: BTreeMap<(usize, Month), Decimal>,
    first_open: Month,
}

#[derive(Debug, PartialEq)]
struct Figures {
    total: Decimal,
    used: Decimal,
    available: Decimal,
    cap: Decimal,
    debt: i128,
    /// Spent, unspent, and the amount of one that was made of a carry.
    credits: Vec<[Decimal; 3]>,
}

fn figures(state: &State, now: u64) -> [Figures; 3] {
    let cost = state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
    QUOTAS.map(|(path, _)| {
        let scope = state.scope_at(&Path::parse(path).unwrap()).unwrap();
        let (account, quota) = (scope.account(cost).unwrap(), scope.quota(cost).unwrap());
        let (standing, credits) =
            (state.standing(scope.id, account, now), state.credits(scope.id, cost).iter());
        Figures {
            total: account.used.number(),
            used: standing.used.number(),
            available: standing.available().unwrap().number(),
            cap: quota.caps_at(now).next().unwrap().1.used.number(),
            debt: quota.credits_at(now).filter(|it| it.is_funded).map_or(0, |it| it.debt + it.arrears),
            credits: credits
                .map(|it| {
                    [
                        it.spent,
                        it.unspent(),
                        if it.terms.kind == CreditKind::Carry { it.terms.amount.units() } else { 0 },
                    ]
                    .map(|units| account.used.total(units).number())
                })
                .collect(),
        }
    })
}

fn month(time: u64) -> Month {
    Month::at(time, None)
}

impl Run {
    fn new(version: u32, seed: u64) -> Self {
        let (mut ledger, mut rng) = (Ledger::at(version), SmallRng::seed_from_u64(seed));
        for line in
            ["update_scope acme child_policy=unchecked", "scope acme/a", "scope acme/b", "scope acme/a/u"]
        {
            ledger.grant(line);
        }
        ledger.grant("quota acme api_calls unlimited period=week");
        if version >= 15 {
            ledger.grant("invoice enable acme each_child");
        }
        for (scope, period) in QUOTAS {
            ledger.grant(&format!(
                "quota {scope} cost_usd {} {period} caps=500/day",
                40 * rng.random_range(0..4)
            ));
        }
        let (first_open, (prices, resets, charges, billed)) = (month(ledger.now), Default::default());
        let mut run = Self { ledger, rng, prices, parent: 1, resets, charges, billed, first_open };
        (0..3).for_each(|model| run.set_price(model));
        run
    }

    fn set_price(&mut self, model: usize) {
        self.prices[model] = Decimal::new([0, 1_000, 1_000, 333, 4_005][self.rng.random_range(0..5)], 3);
        self.ledger.grant(&format!("price api_calls {} label.model={model}", self.prices[model]));
    }

    fn scope(&self, is_mover: bool) -> String {
        if is_mover { format!("{}/u", QUOTAS[self.parent].0) } else { "acme/b".into() }
    }

    fn bill(&mut self, customer: usize, time: u64, cost: Decimal) {
        let month = if month(time) < self.first_open { month(self.ledger.now) } else { month(time) };
        *self.billed.entry((customer, month)).or_default() += cost;
    }

    fn spend(&mut self, is_by_mover: bool, model: usize, units: u64) {
        let (scope, time, price) = (self.scope(is_by_mover), self.ledger.now, self.prices[model]);
        let (line, label) = (format!("{scope}@api_calls={units}"), format!("label.model={model}"));
        let (ledger, kind) = (&mut self.ledger, self.rng.random_range(0..7));
        let first = ledger.ask(&match kind {
            0 => format!("consume {line} {label}"),
            1 | 2 => format!("consume {line} {label} force"),
            3 => format!("reserve {line} {label} commit force"),
            4 => format!("reserve {scope}@api_calls=3 label.model=0 force"),
            _ => format!("reserve {line} {label} lease ttl=2s"),
        });
        let id = match kind {
            _ if first.verdict.is_err() => return,
            4 => ledger.grant(&format!("commit {} {line} {label} actual", first.revision)),
            5 => ledger.grant(&format!("report {} used={units} close", first.revision)),
            6 => {
                ledger.now += 2_000;
                ledger.decide(Vec::new());
                *ledger.books.charges.last_key_value().unwrap().0
            }
            _ => first.revision,
        };
        let (hold, customer) = ((kind == 3).then_some(id), if is_by_mover { self.parent } else { 2 });
        self.charges.push(Charge {
            id,
            hold,
            is_by_mover,
            customer,
            time,
            resets: self.resets,
            units,
            price,
        });
        self.bill(customer, time, price * Decimal::from(units));
    }

    fn refund(&mut self, index: usize, most: u64) {
        let Charge { id, hold, is_by_mover, customer, time, units, price, .. } = self.charges[index];
        let (scope, back, hold) =
            (self.scope(is_by_mover), most.min(units), hold.filter(|_| self.rng.random()));
        assert!(
            self.ledger.ask(&format!("refund {scope}@api_calls={} charge={id}", units + 1)).verdict.is_err()
        );
        let outcome = self.ledger.ask(&match hold {
            Some(hold) if units > 0 => format!("resize {hold} {scope}@api_calls={}", units - back),
            _ if back == units => format!("refund charge={id}"),
            _ => format!("refund {scope}@api_calls={back} charge={id}"),
        });
        assert_eq!(outcome.verdict.is_ok(), units > 0, "charge {id}: {outcome:?}");
        let lines =
            outcome.verdict.iter().flat_map(|grant| &grant.charging().returned.as_ref().unwrap().lines);
        let cost: Sum = lines.filter(|(quota, _)| quota.resource.as_str() == "cost_usd").map(|it| it.1).sum();
        assert_eq!(cost, (price * Decimal::from(back)).into(), "charge {id}");
        (self.charges[index].units, self.charges[index].hold) = (units - back, hold);
        self.bill(customer, time, -price * Decimal::from(back));
    }

    fn step(&mut self) {
        let (is_mover, units, third) =
            (self.rng.random_ratio(2, 3), self.rng.random_range(1..30), self.rng.random_range(0..3));
        let (owner, name, has_receipts) =
            (QUOTAS[third].0, self.ledger.state.revision(), self.ledger.state.version() > 14);
        match self.rng.random_range(0..24) {
            0 | 1 => self.ledger.now += [units * MINUTE_MS, DAY_MS, units * DAY_MS][third],
            2 => self.set_price(third),
            3 => _ = self.ledger.grant(&format!("credit {owner} cost_usd {name} {}", 4 * units)),
            4 => _ = self.ledger.grant(&format!("credit {owner} cost_usd {name} {units} until_in={units}d")),
            5 => _ = self.ledger.grant(&format!("patch {owner} cost_usd limit={}", units / 3 * 20)),
            6 => {
                let from = self.scope(true);
                self.parent = 3 - self.parent;
                self.ledger.grant(&format!("move_scope {from} {} force", self.scope(true)));
            }
            7 if units < 8 => {
                self.ledger.grant(&format!("reset {owner} cost_usd"));
                self.resets[third] += 1;
            }
            8 if has_receipts => self.close(),
            9..14 if has_receipts && !self.charges.is_empty() => {
                let index = self.rng.random_range(0..self.charges.len());
                self.refund(index, units);
            }
            _ => self.spend(is_mover, third, units),
        }
        self.ledger.decide(Vec::new());
    }

    fn close(&mut self) {
        self.ledger.grant("invoice close acme");
        self.first_open = month(self.ledger.now);
    }

    /// On a copy, since a refund without an id would blur the journal.
    fn spend_and_refund(&mut self) -> Result<(), String> {
        let mut copy = Ledger {
            state: self.ledger.state.clone(),
            books: Default::default(),
            actor: "".into(),
            ..self.ledger
        };
        let (is_mover, units, model) =
            (self.rng.random(), self.rng.random_range(1..40), self.rng.random_range(0..3));
        let (line, before) =
            (format!("{}@api_calls={units}", self.scope(is_mover)), figures(&copy.state, copy.now));
        let id = copy.grant(&format!("consume {line} label.model={model} force"));
        let refund = match self.rng.random_range(0..3) {
            0 if copy.state.version() > 14 => format!("refund charge={id}"),
            1 => format!("refund {line}"),
            _ => format!("refund {line} label.model={model}"),
        };
        copy.grant(&refund);
        let after = figures(&copy.state, copy.now);
        if before == after { Ok(()) } else { Err(format!("{refund}:\n{before:?}\n{after:?}")) }
    }

    fn check_windows(&self) {
        let now = self.ledger.now;
        for (quota, actual) in figures(&self.ledger.state, now).into_iter().enumerate() {
            let cost = |counts: &dyn Fn(&Charge) -> bool| -> Decimal {
                self.charges.iter().filter(|it| counts(it)).map(|it| it.price * Decimal::from(it.units)).sum()
            };
            let counted =
                |it: &Charge| [0, it.customer].contains(&quota) && it.resets[quota] == self.resets[quota];
            let total = cost(&|it| [0, if it.is_by_mover { self.parent } else { 2 }].contains(&quota));
            let used = match (quota, self.resets[quota]) {
                (1, 0) => total,
                _ => cost(&|it| counted(it) && (quota == 1 || month(it.time) == month(now))),
            };
            let cap = cost(&|it| counted(it) && it.time / DAY_MS == now / DAY_MS);
            assert_eq!([actual.total, actual.used, actual.cap], [total, used, cap], "{}", QUOTAS[quota].0);
        }
    }

    fn check_credits(&self) {
        let Ledger { state, now, books, .. } = &self.ledger;
        for (Figures { credits, .. }, (path, _)) in figures(state, *now).iter().zip(QUOTAS).skip(1) {
            let open = state.open_statements(state.scope_at(&Path::parse(path).unwrap()).unwrap().id, *now);
            let own = books.statements.iter().chain(&open).filter(|it| it.path.as_str() == path);
            let spent = credits.iter().map(|credit| credit[0] - credit[2]).sum::<Decimal>();
            assert_eq!(own.map(|it| it.sums.credits).sum::<Sum>(), spent.into(), "{path}");
        }
    }

    fn check_statements(&mut self) {
        self.ledger.now += 31 * DAY_MS;
        self.ledger.decide(Vec::new());
        let figures = figures(&self.ledger.state, self.ledger.now);
        self.close();
        let statements = &self.ledger.books.statements;
        assert!(statements.iter().zip(1..).all(|(statement, serial)| statement.number.serial == serial));
        for customer in [1, 2] {
            let own: Vec<_> = statements.iter().filter(|it| it.path.as_str() == QUOTAS[customer].0).collect();
            assert_eq!(own.len(), statements.len() / 2);
            let mut owed =
                -figures[customer].credits.iter().map(|credit| credit[0] - credit[2]).sum::<Decimal>();
            for statement in &own {
                let (cost, due) = (
                    self.billed.get(&(customer, statement.month)).copied().unwrap_or_default(),
                    statement.due().approximate(),
                );
                assert_eq!(statement.sums.cost(), cost.into(), "{statement:?}");
                assert!(
                    due.scale() <= 2
                        && due >= Decimal::ZERO
                        && statement.carried_out().approximate() < Decimal::new(5, 3)
                );
                owed += cost - due;
            }
            assert_eq!(own.last().unwrap().carried_out(), owed.into(), "{own:?}");
        }
    }
}

fn refund_at_once(version: u32, seed: u64) -> Result<(), String> {
    let mut run = Run::new(version, seed);
    (0..100).try_for_each(|step| {
        run.step();
        run.spend_and_refund().map_err(|problem| format!("seed {seed}, step {step}: {problem}"))
    })
}

#[test]
fn a_spend_and_its_refund_change_nothing() {
    (0..100).try_for_each(|seed| refund_at_once(NEWEST, seed)).unwrap_or_else(|problem| panic!("{problem}"));
}

#[test]
fn that_law_finds_the_errors_of_version_14() {
    assert!((0..10).all(|seed| refund_at_once(14, seed).is_err()));
}

#[test]
fn every_charge_returns_its_cost_to_its_payers_and_statements_are_those_of_a_journal() {
    for seed in 0..100 {
        println!("seed {seed}");
        let mut run = Run::new(NEWEST, seed);
        for _ in 0..if seed % 10 == 0 { 600 } else { 100 } {
            run.step();
            run.check_windows();
            run.check_credits();
        }
        if seed % 2 == 1 {
            run.check_statements();
        }
        (0..run.charges.len()).for_each(|index| run.refund(index, u64::MAX));
        run.check_windows();
        for Figures { debt, credits, .. } in figures(&run.ledger.state, run.ledger.now) {
            assert!(
                debt == 0 && credits.iter().all(|[spent, ..]| spent.is_zero()),
                "{debt} owed, {credits:?}"
            );
        }
        run.check_statements();
    }
}

/// A prepaid scope, and the cost that it can spend.
fn wallet(version: u32) -> (Ledger, impl Fn(&Ledger) -> Decimal) {
    let mut ledger = Ledger::at(version);
    for line in ["scope o", "quota o cost_usd 0", "quota o api_calls unlimited"] {
        ledger.grant(line);
    }
    let available = |Ledger { state, now, .. }: &Ledger| {
        let (scope, cost) =
            (state.scope_at(&Path::parse("o").unwrap()).unwrap(), Name::parse("cost_usd").unwrap());
        let account = scope.account(state.resource_id(&cost).unwrap()).unwrap();
        state.standing(scope.id, account, *now).available().unwrap().number()
    };
    (ledger, available)
}

#[test]
fn an_unnamed_refund_of_dropped_lots_refills_the_wallet() {
    for version in [15, NEWEST] {
        let (mut ledger, available) = wallet(version);
        ledger.grant("credit o cost_usd p 100");
        for model in 0..34 {
            ledger.grant(&format!("price api_calls 2 label.model={model}"));
            ledger.grant(&format!("consume o@api_calls=1 label.model={model}"));
        }
        assert_eq!(ledger.ask("refund o@api_calls=1 label.model=0").verdict.is_ok(), version > 15);
        ledger.ask(&format!("upgrade {NEWEST}"));
        ledger.grant(&format!("refund o@cost_usd={}", if version > 15 { 66 } else { 68 }));
        assert_eq!(available(&ledger), 100.into());
    }
}

#[test]
fn an_unnamed_cent_takes_at_most_a_cent_from_a_later_refund_by_id() {
    let (mut ledger, available) = wallet(NEWEST);
    ledger.grant("credit o cost_usd first 60");
    let charge = ledger.grant("consume o@cost_usd=60");
    ledger.grant("refund o@cost_usd=0.01");
    for name in 0..40 {
        ledger.grant(&format!("credit o cost_usd p{name} 1"));
        ledger.grant("consume o@cost_usd=1");
    }
    ledger.grant(&format!("refund charge={charge}"));
    assert_eq!(available(&ledger), Decimal::new(6001, 2));
    assert!(ledger.ask("refund o@cost_usd=40").verdict.is_err());
    ledger.grant("refund o@cost_usd=39.99");
    assert_eq!(available(&ledger), 100.into());
}

#[test]
fn dropped_lots_of_two_customers_need_their_receipts() {
    let mut ledger = Ledger::at(NEWEST);
    for line in [
        "scope acme/a",
        "scope acme/b",
        "scope acme/a/u",
        "quota acme cost_usd unlimited",
        "invoice enable acme each_child",
    ] {
        ledger.grant(line);
    }
    for [from, to] in [["a", "b"], ["b", "a"]].repeat(17) {
        ledger.grant(&format!("consume acme/{from}/u@cost_usd=1"));
        ledger.grant(&format!("move_scope acme/{from}/u acme/{to}/u"));
    }
    assert!(format!("{:?}", ledger.ask("refund acme/a/u@cost_usd=33")).contains("CHARGE_FORGOTTEN"));
    ledger.grant("refund acme/a/u@cost_usd=32");
}

#[test]
fn a_refund_is_not_dated_before_its_spend() {
    let mut ledger = Ledger::at(NEWEST);
    ledger.grant("quota acme cost_usd 100");
    ledger.now += 40 * DAY_MS;
    let spent_at = ledger.now;
    ledger.grant("consume acme@cost_usd=5");
    ledger.now += DAY_MS;
    let refund = super::requests::request(
        super::requests::request_id(ledger.now, 0),
        "",
        ledger.command("refund acme@cost_usd=5 spent=30d_ago"),
    );
    let events = quorate_ledger::preview(&mut ledger.state, ledger.now, &refund).events;
    assert_matches!(&events[0].body, quorate_ledger::Body::Refunded { spent_at: date, .. } if *date == spent_at);
}

#[test]
fn a_customer_with_a_refund_to_carry_is_not_idle() {
    let mut ledger = Ledger::at(NEWEST);
    for line in [
        "scope o",
        "template paid cost_usd=unlimited",
        "rule o all paid path=* auto_create=2",
        "invoice enable o each_child",
        "consume o/a@cost_usd=5",
    ] {
        ledger.grant(line);
    }
    ledger.now += 40 * 86_400_000;
    ledger.grant("invoice close o");
    let is_idle = |it: &Ledger| it.state.is_idle(&quorate_ledger::Path::parse("o/a").unwrap(), it.now);
    assert!(is_idle(&ledger));
    ledger.grant("refund o/a@cost_usd=5");
    assert!(!is_idle(&ledger));
}

#[test]
fn ten_times_the_customers_are_closed_with_ten_times_the_work() {
    let [few, many] = [1_000, 10_000].map(|count| {
        let mut ledger = Ledger::at(NEWEST);
        ledger.grant("invoice enable acme each_child");
        ledger.grant("quota acme cost_usd unlimited");
        for customer in 0..count {
            ledger.grant(&format!("scope acme/{customer}"));
            ledger.grant(&format!("consume acme/{customer}@cost_usd=1"));
        }
        ledger.now += 31 * DAY_MS;
        ledger.grant("scope other");
        #[expect(clippy::disallowed_methods, reason = "the time is printed, not asserted")]
        let (mut cursor, begun) = (Some(0), std::time::Instant::now());
        let work = allocation_counter::measure(|| {
            while let Some(at) = cursor {
                let before = ledger.books.statements.len();
                let what = ledger.ask(&format!("invoice close acme cursor={at}")).verdict.unwrap().what;
                let quorate_ledger::Granted::Version(next) = what else { panic!("{what:?}") };
                assert!(ledger.books.statements.len() - before <= 512);
                cursor = next.checked_sub(1);
            }
        });
        println!("{count} customers: {:?}", begun.elapsed());
        assert_eq!(ledger.books.statements.len(), count);
        work.count_total
    });
    assert!(many <= 11 * few, "{few} and {many} allocations");
}
