//! The laws of payments, against the cash that a customer has handed over:
//!
//! - Its purchases, discounts and amounts due equal its net use, its unspent or lapsed payments, and its carry.
//! - No charge draws more payments than it costs.
//! - After a closing, a prepaid customer can spend exactly its remaining money.

use quorate_ledger::money::{Credit, Statement};
use quorate_ledger::value::Sum;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Name, Path, ResourceId, ScopeId};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;

use super::driver::{Ledger, MINUTE_MS};

const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
const CUSTOMER: &str = "acme/c";
const LEVELS: [&str; 3] = [CUSTOMER, "acme/c/a", "acme/c/b"];
const MONEY: [&str; 5] =
    ["0", "unlimited", "40 period=month", "30 period=week rollover=20", "25 period=month carry_overage=true"];

/// A credit that the customer paid for.
struct Purchase {
    scope: &'static str,
    resource: &'static str,
    name: String,
}

struct Run {
    ledger: Ledger,
    rng: SmallRng,
    price: Decimal,
    is_prepaid: bool,
    /// Whether a limit of 0 at the customer makes the credits below it mere room, for units and for money.
    is_room: [bool; 2],
    purchases: Vec<Purchase>,
    /// Paid for money and received as discounts, and the worth of the units that were taken from packs.
    cash: Decimal,
    /// With their prices, and whether a resize can correct them.
    charges: Vec<(u64, Decimal, bool)>,
    team: &'static str,
}

impl Run {
    fn new(version: u32, seed: u64) -> Self {
        let (mut ledger, mut rng) = (Ledger::at(version), SmallRng::seed_from_u64(seed));
        for line in [
            "update_scope acme child_policy=unchecked",
            "quota acme api_calls unlimited",
            "quota acme vcpus unlimited",
            "price vcpus 0.7 per_hour",
            "price api_calls 2.5",
            "invoice enable acme each_child",
        ] {
            ledger.grant(line);
        }
        let limits = LEVELS.map(|scope| {
            ledger.grant(&format!("scope {scope}"));
            let (units, money) =
                (["0", "unlimited", "5 period=month"].choose(&mut rng), MONEY.choose(&mut rng));
            ledger.grant(&format!("quota {scope} api_calls {}", units.unwrap()));
            ledger.grant(&format!("quota {scope} cost_usd {}", money.unwrap()));
            [*units.unwrap() == "0", *money.unwrap() == "0"]
        });
        ledger.grant("scope acme/c/a/u");
        // Use from before the enrollment is not billed, so no step may backdate that far.
        ledger.now += 20 * DAY_MS;
        let ([has_no_units, is_prepaid], (purchases, cash, charges)) = (limits[0], Default::default());
        let (is_room, price) = ([has_no_units || is_prepaid, is_prepaid], Decimal::new(25, 1));
        Self { ledger, rng, price, is_prepaid, is_room, purchases, cash, charges, team: LEVELS[1] }
    }

    fn place(&self, scope: &str, resource: &str) -> (ScopeId, ResourceId) {
        let state = &self.ledger.state;
        let scope = state.scope_at(&Path::parse(scope).unwrap()).unwrap().id;
        (scope, state.resource_id(&Name::parse(resource).unwrap()).unwrap())
    }

    /// Of the purchases, and of the credits that closings made of money that the customer was owed.
    fn sum(&self, resource: &str, units: fn(&Credit) -> i128) -> Decimal {
        let of_scope = |scope: &str| {
            let (id, budget) = self.place(scope, resource);
            let is_bought = |credit: &&Credit| {
                let name = &*credit.terms.name;
                name.starts_with("carry-")
                    || self
                        .purchases
                        .iter()
                        .any(|it| (it.scope, it.resource, &*it.name) == (scope, resource, name))
            };
            let bought = self.ledger.state.credits(id, budget).iter().filter(is_bought);
            bought.map(|it| it.terms.amount.total(units(it)).number()).sum::<Decimal>()
        };
        LEVELS.into_iter().map(of_scope).sum()
    }

    fn net_use(&self) -> Decimal {
        let (scope, cost) = self.place(CUSTOMER, "cost_usd");
        self.ledger.state.scope(scope).account(cost).unwrap().used.number()
    }

    /// Returns the revision of a granted command whose units have a price.
    fn at_price(&mut self, price: Decimal, line: &str) -> Result<Option<u64>, String> {
        let figures = |run: &Self| {
            [run.sum("api_calls", |it| it.spent), run.sum("cost_usd", |it| it.spent), run.net_use()]
        };
        let (before, outcome) = (figures(self), self.ledger.ask(line));
        let [units, money, cost] = [0, 1, 2].map(|at| figures(self)[at] - before[at]);
        self.cash += units * price;
        if line.starts_with("consume") && units * price + money > cost {
            return Err(format!("{line} cost {cost}, and drew {units} units and {money}"));
        }
        Ok(outcome.verdict.is_ok().then_some(outcome.revision))
    }

    fn step(&mut self) -> Result<(), String> {
        let (units, name) = (self.rng.random_range(1..20), self.ledger.state.revision().to_string());
        let user = [format!("{}/u", self.team), "acme/c/b".into()].choose(&mut self.rng).unwrap().clone();
        let (line, level) = (format!("{user}@api_calls={units}"), *LEVELS.choose(&mut self.rng).unwrap());
        let charge = self.charges.choose(&mut self.rng).copied();
        match self.rng.random_range(0..24) {
            0 | 1 => self.ledger.now += units * [MINUTE_MS, DAY_MS][units as usize % 2],
            2 => {
                self.price =
                    *["2.5", "0.333333333", "4"].map(|it| it.parse().unwrap()).choose(&mut self.rng).unwrap();
                self.ledger.grant(&format!("price api_calls {}", self.price));
            }
            kind @ 3..9 => {
                let (is_money, end) = (kind > 4, if units < 5 { "until_in=9d" } else { "" });
                let (resource, amount) =
                    if is_money { ("cost_usd", 4 * units) } else { ("api_calls", units) };
                let is_added =
                    self.at_price(self.price, &format!("credit {level} {resource} {name} {amount} {end}"))?;
                if is_added.is_some() && (level == CUSTOMER || !self.is_room[usize::from(is_money)]) {
                    self.purchases.push(Purchase { scope: level, resource, name });
                    self.cash += Decimal::from(if is_money { amount } else { 0 });
                }
            }
            9 if self.ledger.state.version() >= 16
                && self
                    .ledger
                    .ask(&format!("discount {CUSTOMER} cost_usd {name} {units}"))
                    .verdict
                    .is_ok() =>
            {
                self.cash += Decimal::from(units);
            }
            10 => {
                let from = std::mem::replace(&mut self.team, LEVELS[1 + units as usize % 2]);
                self.ledger.ask(&format!("move_scope {from}/u {}/u force", self.team));
            }
            11 => _ = self.ledger.ask(&format!("reserve {user}@vcpus=1 ttl={units}h force")),
            12 => return self.close(),
            13..16 if let Some((id, price, is_hold)) = charge => {
                let lines = [
                    format!("refund charge={id}"),
                    format!("refund {user}@api_calls=1 charge={id}"),
                    format!("refund {user}@cost_usd=1 charge={id}"),
                ];
                let resize = format!("resize {id} {user}@api_calls=0");
                self.at_price(
                    price,
                    if is_hold && units < 10 { &resize } else { &lines[units as usize % 3] },
                )?;
            }
            16 => {
                let force = ["", "force"][units as usize % 2];
                self.at_price(
                    self.price,
                    &format!("consume {user}@cost_usd={units} used={units}d_ago {force}"),
                )?;
            }
            17 => {
                let hold = self.ledger.grant(&format!("reserve {user}@api_calls=2 force"));
                let id = self.at_price(self.price, &format!("commit {hold} {line} actual"))?;
                self.charges.extend(id.map(|id| (id, self.price, false)));
            }
            kind => {
                let (verb, flags) =
                    [("consume", ""), ("consume", "force"), ("reserve", "commit force")][kind % 3];
                let id = self.at_price(self.price, &format!("{verb} {line} {flags}"))?;
                self.charges.extend(id.map(|id| (id, self.price, verb == "reserve")));
            }
        }
        Ok(())
    }

    /// The customer pays each statement at once.
    fn close(&mut self) -> Result<(), String> {
        self.ledger.now += 32 * DAY_MS;
        self.catch_up();
        self.ledger.grant("invoice close acme");
        let Ledger { state, books, now, .. } = &self.ledger;
        let ((customer, cost), paid) =
            (self.place(CUSTOMER, "cost_usd"), books.statements.iter().map(Statement::due));
        let open = state.open_statements(customer, *now).pop().unwrap();
        let due = paid.chain([open.due(), open.carried_out()]).map(Sum::approximate).sum::<Decimal>();
        let kept = self.sum("cost_usd", |it| it.unspent() + it.forfeited);
        let surplus = self.cash + due - self.net_use() - kept;
        if surplus.abs() > Decimal::new(1, 6) {
            return Err(format!("the customer has paid {surplus} too much"));
        }
        if self.is_prepaid {
            let left = self.sum("cost_usd", Credit::unspent) + Decimal::ONE_HUNDRED;
            let mut copy =
                Ledger { state: state.clone(), books: Default::default(), actor: "".into(), now: *now };
            copy.grant(&format!("credit {CUSTOMER} cost_usd top-up 100"));
            let account = copy.state.scope(customer).account(cost).unwrap();
            let available = copy.state.standing(customer, account, *now).available().unwrap().number();
            if available != left || open.carried_out().approximate() < Decimal::new(-1, 2) {
                return Err(format!(
                    "{available} of {left} can be spent, and {} is carried",
                    open.carried_out()
                ));
            }
        }
        Ok(())
    }

    fn catch_up(&mut self) {
        while self.ledger.state.next_deadline().is_some_and(|due| due <= self.ledger.now) {
            self.ledger.decide(Vec::new());
        }
    }
}

fn run(version: u32, seed: u64) -> Result<(), String> {
    let mut run = Run::new(version, seed);
    let steps = (0..if seed.is_multiple_of(10) { 600 } else { 100 }).try_for_each(|step| {
        run.catch_up();
        run.step().map_err(|problem| format!("seed {seed}, step {step}: {problem}"))
    });
    steps.and_then(|()| run.close().map_err(|problem| format!("seed {seed}: {problem}")))
}

#[test]
fn a_customer_pays_for_its_use_exactly_once() {
    assert_eq!((0..200).try_for_each(|seed| run(NEWEST, seed)), Ok(()));
}

#[test]
#[ignore = "slow"]
fn a_customer_pays_once_in_many_histories() {
    assert_eq!((200..3_000).try_for_each(|seed| run(NEWEST, seed)), Ok(()));
}

#[test]
fn that_law_finds_the_errors_of_version_15() {
    assert!((0..40).filter(|seed| run(15, *seed).is_err()).count() > 30);
}
