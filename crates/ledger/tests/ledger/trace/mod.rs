//! An hour of real LLM requests under a rate, within a daily budget, within a budget of money. Integer
//! arithmetic that knows nothing of the ledger says what each decision must be.
//!
//! The requests are from Microsoft's Azure LLM inference trace 2023 (CC BY 4.0): see `../azure/README.md`.

mod gateway;

use std::collections::BTreeMap;

use quorate_ledger::tree::Rule;
use quorate_ledger::*;
use rust_decimal::Decimal;

use super::arguments::{Arguments, date};
use super::parse;
use super::requests::{request, request_id};

const TRACE: &str = include_str!("../azure/AzureLLMInferenceTrace_code.csv");

const PER_MINUTE: u64 = 400_000;
const PER_DAY: u64 = 9_000_000;
/// In billionths of a dollar.
const PRICE: u64 = 2_500;
const MONEY: u64 = 26_000_000_000;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
/// Karachi is five hours ahead of UTC, so its day turns within the trace.
const OFFSET_MS: u64 = 5 * 60 * MINUTE_MS;

/// When each request came, and its input and output tokens.
fn calls() -> Vec<(LogTime, [u64; 2])> {
    let request = |row: &str| {
        let (time, tokens) = row.split_once(',').expect("a row has columns");
        let (input, output) = tokens.split_once(',').expect("a row has columns");
        let tokens = [input, output].map(|count| count.parse().expect("a number"));
        (date(&format!("{time}Z")).expect("a time"), tokens)
    };
    TRACE.lines().skip(1).map(request).collect()
}

/// A scope that denies, by which rule, and when the request fits there.
type Denial = (String, Rule, Option<LogTime>);

#[derive(Default)]
struct Arithmetic {
    last: LogTime,
    /// In tokens × milliseconds of a minute.
    bucket: u64,
    today: u64,
    total: u64,
}

impl Arithmetic {
    /// Spends tokens, or says what denies them, from the root down.
    fn spend(&mut self, now: LogTime, tokens: u64) -> Vec<Denial> {
        let day = |time: LogTime| (time + OFFSET_MS) / DAY_MS;
        self.bucket = (self.bucket + (now - self.last) * PER_MINUTE).min(PER_MINUTE * MINUTE_MS);
        self.today = if day(now) == day(self.last) { self.today } else { 0 };
        self.last = now;
        let mut denials = Vec::new();
        if (self.total + tokens) * PRICE > MONEY {
            denials.push(("acme".into(), Rule::HardLimit, None));
        }
        if self.today + tokens > PER_DAY {
            denials.push(("acme/ml".into(), Rule::PeriodLimit, Some((day(now) + 1) * DAY_MS - OFFSET_MS)));
        }
        if tokens * MINUTE_MS > self.bucket {
            let wait = (tokens * MINUTE_MS - self.bucket).div_ceil(PER_MINUTE);
            denials.push(("acme/ml/chat".into(), Rule::Rate, Some(now + wait)));
        }
        if denials.is_empty() {
            self.bucket -= tokens * MINUTE_MS;
            self.today += tokens;
            self.total += tokens;
        }
        denials
    }
}

/// Carries out a line of a script, and says what denies it, from the root down.
fn run(state: &mut State, now: LogTime, line: &str) -> Vec<Denial> {
    let (name, arguments) = line.split_once(' ').expect("a command has arguments");
    let command = parse::command(name, &Arguments::of_text(arguments), now).expect("it is of a script");
    let request = request(request_id(now, state.revision()), "", command.expect("it is well formed"));
    let outcome = apply(state, now, &[request]).outcomes.pop().expect("one for each");
    let Err(rejection) = &outcome.verdict else { return Vec::new() };
    let rejection: &Rejection = rejection;
    let Rejection::Denied(blocking) = rejection else { panic!("{line}: {rejection:?}") };
    let mut denials: Vec<Denial> =
        blocking.iter().map(|line| (line.quota.scope.to_string(), line.rule, line.fits_at)).collect();
    denials.sort_by(|one, other| one.0.cmp(&other.0));
    denials
}

fn dollars(billionths: u64) -> Decimal {
    Decimal::from_i128_with_scale(billionths.into(), 9).normalize()
}

#[test]
fn an_hour_of_llm_requests_is_decided_as_integer_arithmetic_says() {
    let requests = calls();
    let mut state = State::default();
    let setup = [
        "upgrade 13 new",
        "resource llm_tokens unit=token decimals=0 kind=budget",
        "scope acme",
        "scope acme/ml",
        "scope acme/ml/chat",
        &format!("price llm_tokens {}", dollars(PRICE)),
        &format!("quota acme cost_usd {}", dollars(MONEY)),
        &format!("quota acme/ml llm_tokens {PER_DAY} period=day tz=Asia/Karachi"),
        &format!("quota acme/ml/chat llm_tokens inherit rate={PER_MINUTE}/1m"),
    ];
    for line in setup {
        assert!(run(&mut state, requests[0].0, line).is_empty(), "{line}");
    }

    let mut arithmetic = Arithmetic::default();
    let mut denied_alone: BTreeMap<String, usize> = BTreeMap::new();
    for (number, &(now, [input, output])) in requests.iter().enumerate() {
        let tokens = input + output;
        let denials = run(&mut state, now, &format!("consume acme/ml/chat@llm_tokens={tokens}"));
        assert_eq!(denials, arithmetic.spend(now, tokens), "request {number}: {tokens} tokens at {now}");
        if let [(scope, ..)] = &denials[..] {
            *denied_alone.entry(scope.clone()).or_default() += 1;
        }
        if number % 1000 == 999 {
            state = State::from_rows(state.rows()).expect("the rows of a state make a state");
        }
    }
    assert_eq!(denied_alone.values().filter(|count| **count >= 100).count(), 3, "{denied_alone:?}");

    let used = |scope: &str, resource: &str| {
        let scope = state.scope_at(&Path::parse(scope).expect("a path")).expect("it was made");
        let resource = state.resource_id(&Name::parse(resource).expect("a name")).expect("it is known");
        state.standing(scope.id, scope.account(resource).expect("it was used"), state.time()).used.number()
    };
    assert_eq!(used("acme/ml", "llm_tokens"), Decimal::from(arithmetic.today));
    assert_eq!(used("acme", "llm_tokens"), Decimal::from(arithmetic.total));
    assert_eq!(used("acme", "cost_usd"), dollars(arithmetic.total * PRICE));
    assert_eq!(state.live_holds_from(0).count(), 0);
}
