//! The bounds on prices, on the draws of a booking and on what an outage leads to: too much for a script.

use quorate::ledger::*;
use rust_decimal::Decimal;

use super::arguments::Arguments;
use super::parse;
use super::print::BEGIN_MS;
use super::requests::request;
use super::requests::request_id;

const MINUTE_MS: u64 = 60_000;

/// Since the ledger began.
fn minutes(time: LogTime) -> u64 {
    assert!(time.is_multiple_of(MINUTE_MS), "{time} is between two minutes");
    (time - BEGIN_MS) / MINUTE_MS
}

struct Ledger {
    state: State,
    now: LogTime,
}

impl Ledger {
    fn new() -> Self {
        let mut ledger = Self { state: State::default(), now: BEGIN_MS };
        ledger.grant("upgrade 13 new");
        ledger.grant("scope acme");
        ledger
    }

    /// Decides a line of a script.
    fn ask(&mut self, line: &str) -> Outcome {
        let (name, rest) = line.split_once(' ').expect("a command with arguments");
        let command = parse::command(name, &Arguments::of_text(rest), self.now).expect("a command");
        let id = request_id(self.now, self.state.revision());
        let request = request(id, "", command.expect("it is well-formed"));
        apply(&mut self.state, self.now, &[request]).outcomes.remove(0)
    }

    fn grant(&mut self, line: &str) -> Revision {
        let outcome = self.ask(line);
        assert!(outcome.verdict.is_ok(), "{line}: {outcome:?}");
        outcome.revision
    }

    /// The reason and the violations of a failed precondition.
    fn refuse(&mut self, line: &str) -> String {
        match *self.ask(line).verdict.expect_err(line) {
            Rejection::PreconditionFailed { reason, violations } => {
                format!("{reason}: {}", violations.join("; "))
            }
            other => panic!("{line}: {other:?}"),
        }
    }

    /// The minutes at which the prices of the first key take effect.
    fn price_minutes(&self) -> Vec<u64> {
        let (_, steps) = self.state.prices_from(None).next().expect("a price is set");
        steps.iter().map(|step| minutes(step.from)).collect()
    }
}

#[test]
fn scheduled_prices_never_push_out_the_one_that_holds() {
    let mut ledger = Ledger::new();
    ledger.grant("price api_calls 1");
    for minute in 1..=255 {
        ledger.grant(&format!("price api_calls 2 at={minute}m_ahead"));
    }
    let too_many = "TOO_MANY_PRICES: api_calls has 255 scheduled prices there, which is the most";
    assert_eq!(ledger.refuse("price api_calls 3 at=256m_ahead"), too_many);
    assert_eq!(ledger.refuse("price api_calls 3 at=1s_ahead"), too_many);

    // A price of the same time is replaced, and another scope has a bound of its own.
    ledger.grant("price api_calls 3 at=255m_ahead");
    ledger.grant("price api_calls 3");
    ledger.grant("price api_calls 3 at=256m_ahead scope=acme");
    assert_eq!(ledger.price_minutes(), Vec::from_iter(0..=255));

    // A price that no longer holds makes room for one more.
    ledger.now += MINUTE_MS;
    ledger.grant("price api_calls 3 at=255m_ahead");
    assert_eq!(ledger.price_minutes(), Vec::from_iter(1..=256));
    assert_eq!(ledger.refuse("price api_calls 3 at=256m_ahead"), too_many);
}

#[test]
fn at_most_1024_live_holds_draw_on_a_booking() {
    let mut ledger = Ledger::new();
    ledger.grant("quota acme vcpus 3000");
    let booking = ledger.grant("book acme@vcpus=2000 end_in=1h");
    let draw = format!("reserve acme@vcpus=1 booking={booking}");
    ledger.grant(&format!("{draw} ttl=1m"));
    let holds: Vec<HoldId> = (1..1024).map(|_| ledger.grant(&draw)).collect();
    let too_many = format!("BOOKING_EXCEEDED: booking {booking} has 1024 live holds, which is the most");
    assert_eq!(ledger.refuse(&draw), too_many);

    // The bound is on holds that draw, not on their size or on other holds.
    ledger.grant(&format!("resize {} acme@vcpus=2", holds[0]));
    ledger.grant("reserve acme@vcpus=1");

    // A release and an expiry each make room for one.
    ledger.grant(&format!("release {}", holds[0]));
    ledger.grant(&draw);
    assert_eq!(ledger.refuse(&draw), too_many);
    ledger.now += MINUTE_MS;
    ledger.grant(&draw);
    assert_eq!(ledger.refuse(&draw), too_many);
}

#[test]
fn after_an_outage_only_the_last_32_periods_are_settled_and_run_dry() {
    let mut ledger = Ledger::new();
    ledger.grant("quota acme vcpus 8");
    ledger.grant("quota acme cost_usd 3 period=hour");
    ledger.grant("price vcpus 4 per_hour");
    ledger.grant("reserve acme@vcpus=1");
    let hours = 10_000;
    ledger.now += (hours * 60 + 30) * MINUTE_MS;
    let (mut settled, mut dry, mut charged) = (Vec::new(), Vec::new(), Decimal::ZERO);
    for event in apply(&mut ledger.state, ledger.now, &[]).events {
        match event.body.plain() {
            Body::Accrued { through, .. } => settled.push(minutes(*through)),
            Body::BudgetExhausted { at, .. } => dry.push(minutes(*at)),
            other => panic!("{other:?}"),
        }
        charged += event.touched.iter().map(|touched| touched.used_change).sum::<Decimal>();
    }

    // The settlement that was due is followed by one for all older periods together. No cost is lost.
    let boundaries = || (hours - 31..=hours).map(|hour| hour * 60);
    assert_eq!(settled, Vec::from_iter([60].into_iter().chain(boundaries())));
    assert_eq!(charged, Decimal::from(4 * hours));

    // What ran dry earlier is told once, as of 32 periods ago. Each later period is dry after 45 minutes.
    let later = boundaries().skip(1).map(|boundary| boundary - 15);
    assert_eq!(dry, Vec::from_iter([(hours - 32) * 60 + 30].into_iter().chain(later)));

    // The period that runs has accrued 2 of its 3, and nothing of the others.
    assert!(ledger.ask("consume acme@cost_usd=1.000000001").verdict.is_err());
    ledger.grant("consume acme@cost_usd=1");
}

fn used(ledger: &Ledger, path: &str, resource: &str) -> String {
    let scope = ledger.state.scope_at(&Path::parse(path).expect("a path")).expect("a scope");
    let resource = ledger.state.resource_id(&Name::parse(resource).expect("a name")).expect("a resource");
    scope.account(resource).expect("an account").used.to_string()
}

#[test]
fn a_tenant_that_fills_its_counter_leaves_its_neighbour_room() {
    let mut ledger = Ledger::new();
    ledger.grant("upgrade 14");
    ledger.grant("quota acme cost_usd unlimited");
    // Deep, since a counter near the root takes too many spends to fill.
    let mut parent = "acme".to_owned();
    for _ in 0..14 {
        parent.push_str("/x");
        ledger.grant(&format!("scope {parent}"));
    }
    ledger.grant(&format!("scope {parent}/a"));
    ledger.grant(&format!("scope {parent}/b"));
    let huge = |tenant| format!("consume {parent}/{tenant}@cost_usd=1000000000000000000");
    // 2^100 units at 9 decimals.
    for _ in 0..1267 {
        ledger.grant(&huge("a"));
    }
    assert!(matches!(*ledger.ask(&huge("a")).verdict.expect_err("it is full"), Rejection::Uncountable(_)));
    ledger.grant(&huge("b"));
    ledger.grant(&format!("consume {parent}/b@cost_usd=0.000000001"));
    assert_eq!(used(&ledger, "acme", "cost_usd"), "1268000000000000000000.000000001");
}

#[test]
fn a_product_of_many_decimals_is_exact_from_version_14() {
    let mut ledger = Ledger::new();
    for line in [
        "update_resource api_calls 18",
        "update_resource cost_usd 18",
        "quota acme api_calls 1",
        "price api_calls 1000",
    ] {
        ledger.grant(line);
    }
    let spend = "consume acme@api_calls=0.999999999999999999";
    assert!(ledger.ask(spend).verdict.is_err());
    ledger.grant("upgrade 14");
    ledger.grant(spend);
    assert_eq!(used(&ledger, "acme", "cost_usd"), "999.999999999999999");
}

#[test]
fn a_template_recalls_a_chain_of_loans_that_is_longer_than_the_stack_is_deep() {
    let mut ledger = Ledger::new();
    for line in [
        "quota acme vcpus 1 allow_transfer=true",
        "scope acme/s0",
        "quota acme/s0 vcpus 1",
        "template none vcpus=0",
    ] {
        ledger.grant(line);
    }
    for next in 1..=8000 {
        ledger.grant(&format!("scope acme/s{next}"));
        ledger.grant(&format!("quota acme/s{next} vcpus 0"));
        ledger.grant(&format!("transfer vcpus acme/s{} acme/s{next} 1 until_in=1h", next - 1));
    }
    ledger.grant("apply_template acme/s0 none");
    assert_eq!(ledger.state.next_deadline(), None);
}
