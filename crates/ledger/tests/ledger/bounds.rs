//! The bounds on counters, on prices, on the draws of a booking and on what an outage leads to: too much for a script.

use std::assert_matches;

use quorate_ledger::*;
use rust_decimal::Decimal;

use super::driver::{Ledger, MINUTE_MS};
use super::print::BEGIN_MS;

/// Since the ledger began.
fn minutes(time: LogTime) -> u64 {
    assert!(time.is_multiple_of(MINUTE_MS), "{time} is between two minutes");
    (time - BEGIN_MS) / MINUTE_MS
}

impl Ledger {
    fn overflow(&mut self, line: &str) {
        let rejection = *self.ask(line).verdict.expect_err(line);
        assert_matches!(rejection, Rejection::Uncountable(_), "{line}");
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
    let mut ledger = Ledger::at(13);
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
    let mut ledger = Ledger::at(13);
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
    let mut ledger = Ledger::at(13);
    ledger.grant("quota acme vcpus 8");
    ledger.grant("quota acme cost_usd 3 period=hour");
    ledger.grant("price vcpus 4 per_hour");
    ledger.grant("reserve acme@vcpus=1");
    let hours = 10_000;
    ledger.now += (hours * 60 + 30) * MINUTE_MS;
    let (mut settled, mut dry, mut charged) = (Vec::new(), Vec::new(), Decimal::ZERO);
    for event in apply(&mut ledger.state, ledger.now, &[]).events {
        match &event.body {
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

/// Two tenants under one parent. They lie deep, since a counter near the root takes too many spends to fill.
fn neighbours() -> (Ledger, String, String) {
    let mut ledger = Ledger::at(13);
    for line in ["upgrade 14", "quota acme cost_usd unlimited", "quota acme api_calls unlimited"] {
        ledger.grant(line);
    }
    let mut parent = "acme".to_owned();
    for _ in 0..14 {
        parent.push_str("/x");
        ledger.grant(&format!("scope {parent}"));
    }
    let [a, b] = ["a", "b"].map(|tenant| format!("{parent}/{tenant}"));
    ledger.grant(&format!("scope {a}"));
    ledger.grant(&format!("scope {b}"));
    (ledger, a, b)
}

const HUGE: u64 = 1_000_000_000_000_000_000;

/// Huge spends in the share of a tenant: 2^100 units at 9 decimals.
const SHARE: usize = 1267;

#[test]
fn a_tenant_that_fills_its_counter_leaves_its_neighbour_room() {
    let (mut ledger, a, b) = neighbours();
    for _ in 0..SHARE {
        ledger.grant(&format!("consume {a}@cost_usd={HUGE}"));
    }
    ledger.overflow(&format!("consume {a}@cost_usd={HUGE}"));
    ledger.grant(&format!("consume {b}@cost_usd={HUGE}"));
    ledger.grant(&format!("consume {b}@cost_usd=0.000000001"));
    assert_eq!(used(&ledger, "acme", "cost_usd"), "1268000000000000000000.000000001");
}

#[test]
fn a_price_cannot_take_a_tenant_past_its_share() {
    let (mut ledger, a, _) = neighbours();
    let holds: Vec<_> = (0..20).map(|_| ledger.grant(&format!("reserve {a}@api_calls=70"))).collect();
    let price = format!("price api_calls {HUGE} scope={a}");
    assert!(ledger.refuse(&price).starts_with(&format!("COST_OVERFLOW: all that is held at {a} would cost")));
    for hold in &holds[..2] {
        ledger.grant(&format!("release {hold}"));
    }
    ledger.grant(&price);

    // A scheduled price counts, though nothing is charged for it yet.
    for hold in &holds[2..] {
        ledger.grant(&format!("commit {hold}"));
    }
    ledger.grant(&format!("price api_calls 0 scope={a}"));
    ledger.grant(&format!("{price} at=1h_ahead"));
    ledger.overflow(&format!("reserve {a}@api_calls=70"));
    ledger.grant(&format!("reserve {a}@api_calls=7"));
}

#[test]
fn a_parent_that_time_took_past_its_share_still_admits_ordinary_requests() {
    let (mut ledger, a, b) = neighbours();
    ledger.grant(&format!("price api_calls {HUGE} scope={a} at=1h_ahead"));
    for _ in 0..40 {
        ledger.grant(&format!("reserve {a}@api_calls=70"));
    }
    ledger.now += 61 * MINUTE_MS;
    ledger.overflow(&format!("consume {b}@cost_usd={HUGE}"));
    for line in ["quota acme vcpus 8", "price vcpus 1000 per_hour"] {
        ledger.grant(line);
    }
    ledger.grant(&format!("consume {b}@cost_usd=1000000000"));
    ledger.grant(&format!("reserve {b}@vcpus=8"));
}

#[test]
fn a_commit_whose_cost_rose_cannot_run_up_a_debt_of_tokens_that_is_uncountable() {
    let mut ledger = Ledger::at(13);
    for line in ["upgrade 14", "quota acme api_calls 100", "quota acme cost_usd unlimited rate=1/3650d"] {
        ledger.grant(line);
    }
    let hold = ledger.grant("reserve acme@api_calls=10");
    // In one batch, so that time does not settle the hold at its new price first.
    let parts =
        [format!("price api_calls {HUGE}"), format!("commit {hold}")].map(|line| ledger.command(&line));
    let batch = command::Action::Batch(command::Batch::new(parts.into()).unwrap()).into();
    let refusal = *ledger.decide(vec![batch]).remove(0).verdict.unwrap_err();
    assert_matches!(refusal, Rejection::PartFailed { index: 1, rejection, .. } if matches!(*rejection, Rejection::Uncountable(_)));
    ledger.grant(&format!("release {hold}"));
}

#[test]
fn a_limit_that_version_13_capped_may_stay_or_be_lowered_to_fit() {
    let mut ledger = Ledger::at(13);
    ledger.grant(&format!("quota acme memory_gb {HUGE} overcommit=1000"));
    ledger.grant("upgrade 14");
    ledger.grant("patch acme memory_gb allow_transfer=true");
    ledger.overflow(&format!("patch acme memory_gb limit={}", HUGE / 10));
    ledger.grant(&format!("patch acme memory_gb limit={}", HUGE / 100));
}

#[test]
fn a_product_of_many_decimals_is_exact_from_version_14() {
    let mut ledger = Ledger::at(13);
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
    let mut ledger = Ledger::at(13);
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

/// A live hold below `acme/new`, which has no account.
fn refund_and_move(ledger: &mut Ledger, indexed: usize) -> HoldId {
    for line in ["scope acme/old", "scope acme/new", "scope acme/other", "quota acme api_calls 100"] {
        ledger.grant(line);
    }
    let hold = ledger.grant("reserve acme/old@api_calls=5 commit");
    ledger.state.index_holds(indexed);
    ledger.grant("refund acme/old@api_calls=5");
    ledger.grant("move_scope acme/old acme/new/old");
    hold
}

#[test]
fn a_refunded_hold_keeps_its_scope_wherever_it_moves() {
    for indexed in [0, 1] {
        let mut ledger = Ledger::at(13);
        ledger.grant("upgrade 14");
        let hold = refund_and_move(&mut ledger, indexed);
        ledger.grant("move_scope acme/new acme/other/new");
        let rejection = *ledger.ask("delete_scope acme/other recursive").verdict.expect_err("it has a hold");
        assert_matches!(rejection, Rejection::InUse(_));
        ledger.grant(&format!("release {hold}"));
        ledger.grant("delete_scope acme/other recursive");
    }
}

#[test]
fn a_hold_whose_scope_version_13_deleted_can_be_released() {
    for indexed in [0, 1] {
        let mut ledger = Ledger::at(13);
        let hold = refund_and_move(&mut ledger, indexed);
        ledger.grant("delete_scope acme/new recursive");
        ledger.grant("delete_scope acme recursive");
        ledger.grant(&format!("release {hold}"));
        assert!(ledger.state.live_hold(hold).is_none());
    }
}

#[test]
fn a_lot_reads_back_with_a_price_that_is_no_amount_at_more_decimals() {
    let mut ledger = Ledger::at(14);
    for line in [
        "quota acme api_calls unlimited",
        "price api_calls 1000000000000",
        "consume acme@api_calls=1",
        "refund acme@api_calls=1",
        "update_resource cost_usd 18",
    ] {
        ledger.grant(line);
    }
    let decimals = |id| Some(ledger.state.resource(id).decimals);
    for row in ledger.state.rows() {
        assert_eq!(
            quorate_codec::rows::decode(&quorate_codec::rows::encode([&row]), &decimals),
            Ok(vec![row])
        );
    }
}
