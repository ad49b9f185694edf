//! The same hour through a gateway: estimates are settled to the real counts under a monthly budget with a cap and
//! credits, a refunding rate and two models. Money is in billionths of a dollar.

use std::collections::BTreeMap;

use quorate_ledger::tree::Rule;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::*;
use rust_decimal::Decimal;

use super::{MINUTE_MS, calls, dollars};
use crate::driver::Ledger;
use crate::requests::{request, request_id};

const DOLLAR: u64 = 1_000_000_000;
const USERS: [&str; 2] = ["acme/ada", "acme/bob"];
const TOKENS: [&str; 2] = ["input_tokens", "output_tokens"];
/// With the prices of a million tokens. The cost of the small model's input is rounded.
const MODELS: [(&str, [u64; 2]); 2] =
    [("large", [2_500_000_000, 10 * DOLLAR]), ("small", [37_500_000, 600_000_000])];
const MILLION: u64 = 1_000_000;

const ALLOWANCE: u64 = 2 * DOLLAR;
const CAP: u64 = DOLLAR;
const WINDOW_MS: u64 = 5 * MINUTE_MS;
/// The request before which each user gets a credit, and its amount.
const CREDITS: [(usize, u64); 3] = [(0, DOLLAR), (1_000, DOLLAR), (6_000, 5 * DOLLAR)];
const OUTPUT_PER_MINUTE: i64 = 10_000;
const ESTIMATE: u64 = 128;
const TTL_MS: u64 = 10_000;

/// By user, model, resource and unit price: quantity and cost.
type Invoice = BTreeMap<(String, String, String, Decimal), (Decimal, Decimal)>;

fn costs(model: usize, tokens: [u64; 2]) -> [u64; 2] {
    [0, 1].map(|kind| (tokens[kind] * MODELS[model].1[kind]).div_ceil(MILLION))
}

struct Call {
    user: usize,
    model: usize,
    tokens: [u64; 2],
}

#[derive(Default)]
struct Arithmetic {
    now: LogTime,
    /// Missing from the bucket, in tokens × milliseconds of a minute.
    deficit: i64,
    issued: u64,
    spent: [u64; 2],
    in_window: [u64; 2],
    /// User, estimated cost and deadline.
    holds: BTreeMap<HoldId, (usize, u64, LogTime)>,
    invoice: Invoice,
}

impl Arithmetic {
    fn take_tokens(&mut self, taken: u64, returned: u64) {
        self.deficit =
            (self.deficit + (taken.cast_signed() - returned.cast_signed()) * MINUTE_MS.cast_signed()).max(0);
    }

    fn advance(&mut self, now: LogTime) {
        self.deficit = (self.deficit - (now - self.now).cast_signed() * OUTPUT_PER_MINUTE).max(0);
        if now / WINDOW_MS != self.now / WINDOW_MS {
            self.in_window = [0; 2];
        }
        self.now = now;
        let expired = self.holds.extract_if(.., |_, hold| hold.2 <= now).count();
        self.take_tokens(0, ESTIMATE * expired as u64);
    }

    /// The rules that deny an estimate, from the root down.
    fn reserve(&mut self, hold: HoldId, user: usize, cost: u64) -> Vec<Rule> {
        let needed = cost + self.holds.values().filter(|hold| hold.0 == user).map(|hold| hold.1).sum::<u64>();
        let rules = [
            (
                Rule::Rate,
                self.deficit > (OUTPUT_PER_MINUTE - ESTIMATE.cast_signed()) * MINUTE_MS.cast_signed(),
            ),
            (Rule::PeriodLimit, self.spent[user] + needed > ALLOWANCE + self.issued),
            (Rule::Cap, self.in_window[user] + needed > CAP),
        ];
        let denying: Vec<_> = rules.into_iter().filter_map(|(rule, denies)| denies.then_some(rule)).collect();
        if denying.is_empty() {
            self.holds.insert(hold, (user, cost, self.now + TTL_MS));
            self.take_tokens(ESTIMATE, 0);
        }
        denying
    }

    fn settle(&mut self, hold: HoldId, &Call { user, model, tokens }: &Call) -> u64 {
        let returned = self.holds.remove(&hold).map_or(0, |_| ESTIMATE);
        self.take_tokens(tokens[1], returned);
        let (name, prices) = MODELS[model];
        for (kind, cost) in costs(model, tokens).into_iter().enumerate() {
            let price = dollars(prices[kind]) / Decimal::from(MILLION);
            let line = self
                .invoice
                .entry((USERS[user].into(), name.into(), TOKENS[kind].into(), price))
                .or_default();
            *line = (line.0 + Decimal::from(tokens[kind]), line.1 + dollars(cost));
            self.spent[user] += cost;
            self.in_window[user] += cost;
        }
        costs(model, tokens).iter().sum()
    }
}

/// A ledger, and the invoice that its events make.
struct Gateway {
    ledger: Ledger,
    invoice: Invoice,
    paid_by_credits: BTreeMap<ScopeId, Decimal>,
}

impl Gateway {
    fn new(now: LogTime) -> Self {
        let mut ledger = Ledger { state: State::default(), now, actor: "".into(), books: Default::default() };
        ledger.grant(&format!("upgrade {NEWEST} new"));
        ledger.grant("scope acme");
        for (kind, resource) in TOKENS.into_iter().enumerate() {
            ledger.grant(&format!("resource {resource} unit=token decimals=0 kind=budget"));
            ledger.grant(&format!("quota acme {resource} unlimited"));
            ledger.grant(&format!("price {resource} required"));
            for (model, prices) in MODELS {
                ledger.grant(&format!(
                    "price {resource} {} per_million label.model={model}",
                    dollars(prices[kind])
                ));
            }
        }
        ledger.grant(&format!("patch acme output_tokens rate={OUTPUT_PER_MINUTE}/1m rate_refund=true"));
        let (limit, cap) = (dollars(ALLOWANCE), dollars(CAP));
        for user in USERS {
            ledger.grant(&format!("scope {user}"));
            ledger.grant(&format!("quota {user} cost_usd {limit} period=month caps={cap}/{WINDOW_MS}ms"));
        }
        Self { ledger, invoice: Invoice::new(), paid_by_credits: BTreeMap::new() }
    }

    fn ask(&mut self, now: LogTime, line: &str) -> Outcome {
        let request = request(request_id(now, self.ledger.state.revision()), "", self.ledger.command(line));
        let state = &mut self.ledger.state;
        let mut applied = apply(state, now, &[request]);
        for Event { body, details, .. } in &applied.events {
            for payment in &details.payments {
                *self.paid_by_credits.entry(payment.scope).or_default() += payment.amount;
            }
            for item in &details.items {
                let Body::Consumed(spend) = body else { panic!("{body:?} has a cost") };
                let (user, resource) =
                    (&state.scope(item.key.scope).path, &state.resource(item.key.priced).name);
                let key = (
                    user.to_string(),
                    spend.labels.get("model").unwrap().into(),
                    resource.to_string(),
                    item.unit_price,
                );
                let line = self.invoice.entry(key).or_default();
                *line = (line.0 + item.quantity, line.1 + item.cost);
            }
        }
        applied.outcomes.remove(0)
    }
}

fn lines(&Call { user, model, tokens: [input, output] }: &Call) -> String {
    format!(
        "{0}@input_tokens={input} {0}@output_tokens={output} label.model={1}",
        USERS[user], MODELS[model].0
    )
}

#[test]
fn each_decision_and_the_invoice_equal_integer_arithmetic() {
    let calls = calls();
    let (mut gateway, mut arithmetic) = (Gateway::new(calls[0].0), Arithmetic::default());
    let mut running: BTreeMap<(LogTime, HoldId), Call> = BTreeMap::new();
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for (number, &(now, tokens)) in calls.iter().enumerate() {
        arithmetic.advance(now);
        for (_, amount) in CREDITS.into_iter().filter(|(before, _)| *before == number) {
            arithmetic.issued += amount;
            for user in USERS {
                gateway
                    .ask(now, &format!("credit {user} cost_usd payment-{number} {}", dollars(amount)))
                    .verdict
                    .unwrap();
            }
        }
        let estimate = Call { user: number % 2, model: number / 2 % 2, tokens: [tokens[0], ESTIMATE] };
        let Outcome { revision: hold, verdict, .. } =
            gateway.ask(now, &format!("reserve {} ttl={TTL_MS}ms", lines(&estimate)));
        let denying: Vec<_> = match verdict.map_err(|rejection| *rejection) {
            Ok(_) => Vec::new(),
            Err(Rejection::Denied(blocking)) => blocking.iter().map(|line| line.rule).collect(),
            Err(other) => panic!("request {number}: {other:?}"),
        };
        let cost = costs(estimate.model, estimate.tokens).iter().sum();
        assert_eq!(denying, arithmetic.reserve(hold, estimate.user, cost), "request {number}");
        *seen.entry(format!("{denying:?}")).or_default() += 1;
        if denying.is_empty() {
            // Every seventh call falls back to the other model.
            let model = estimate.model ^ usize::from(number % 7 == 0);
            running.insert((now + 200 + 50 * tokens[1], hold), Call { model, tokens, ..estimate });
        }
        let next = calls.get(number + 1).map_or(LogTime::MAX, |call| call.0);
        for ((end, hold), call) in running.extract_if(..(next, 0), |_, _| true) {
            arithmetic.advance(end);
            *seen.entry("late".into()).or_default() += usize::from(!arithmetic.holds.contains_key(&hold));
            let grant = gateway.ask(end, &format!("commit {hold} {} actual", lines(&call))).verdict.unwrap();
            assert_eq!(grant.charging().cost, Some(dollars(arithmetic.settle(hold, &call))), "hold {hold}");
        }
        if number % 1000 == 999 {
            gateway.ledger.state = State::from_rows(gateway.ledger.state.rows()).unwrap();
        }
    }
    println!("{seen:?}");
    assert!(
        ["[]", "[Rate]", "[PeriodLimit]", "[Cap]", "late"].iter().all(|kind| seen.get(*kind) >= Some(&50))
    );
    assert_eq!((gateway.invoice.len(), &gateway.invoice), (8, &arithmetic.invoice));

    let state = &gateway.ledger.state;
    let cost = state.resource_id(&Name::parse("cost_usd").unwrap()).unwrap();
    for (user, spent) in USERS.into_iter().zip(arithmetic.spent) {
        let scope = state.scope_at(&Path::parse(user).unwrap()).unwrap();
        assert_eq!(scope.account(cost).unwrap().taken().number(), dollars(spent));
        assert_eq!(gateway.paid_by_credits[&scope.id], dollars(spent - ALLOWANCE));
    }
    assert_eq!(state.live_holds_from(0).count(), 0);
}
