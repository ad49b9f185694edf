//! A spend with 3,000 required prices by label and three credits, against one with a single price.

use std::cell::Cell;

use quorate::proto::v1;
use quorate_codec::command::Message;

use crate::over_time::{CALLS, Ledger, median_ratio, one, user};

const MODELS: usize = 3_000;
/// The models that are called, each at a price of its own.
const IN_USE: usize = 7;
const COST: &str = "cost_usd";

fn model(number: usize) -> [(String, String); 1] {
    [("model".into(), format!("provider/model-{number}"))]
}

fn price(amount: &str) -> v1::SetPriceRequest {
    v1::SetPriceRequest { resource: CALLS.into(), amount: amount.into(), ..Default::default() }
}

/// Each user has a monthly budget.
fn ledger(users: usize, budget: &str) -> Ledger {
    let mut ledger = Ledger::new(users, CALLS, &v1::Policy::default());
    ledger.apply([Message::UpgradeCluster(v1::UpgradeClusterRequest { version: 14, ..Default::default() })]);
    ledger.apply((0..users).map(user).map(|scope| {
        let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(budget.into())) });
        let policy = Some(v1::Policy { limit, period: "month".into(), ..Default::default() });
        Message::SetQuota(Box::new(v1::SetQuotaRequest {
            scope,
            resource: COST.into(),
            policy,
            ..Default::default()
        }))
    }));
    ledger
}

pub fn measure(quick: bool) {
    let (users, entries) = if quick { (100, 1) } else { (1_000, 100) };
    let (mut single, mut listed) = (ledger(users, "1000000000"), ledger(users, "0"));
    single.apply([Message::SetPrice(price("2"))]);
    let prices = (0..MODELS).map(|number| v1::SetPriceRequest {
        labels: model(number).into(),
        ..price(&(number + 1).to_string())
    });
    listed.apply(prices.chain([price("required")]).map(Message::SetPrice));
    for name in ["one", "two", "three"] {
        listed.apply((0..users).map(user).map(|scope| {
            Message::AddCredit(v1::AddCreditRequest {
                scope,
                resource: COST.into(),
                name: name.into(),
                amount: "1000000000".into(),
                ..Default::default()
            })
        }));
    }
    let calls = Cell::new(0);
    let spend = |scope| {
        let labels = model(calls.replace(calls.get() + 1) % IN_USE * (MODELS / IN_USE)).into();
        Message::Consume(v1::ConsumeRequest { lines: one(scope, CALLS), labels, ..Default::default() })
    };
    let speed = median_ratio(entries, || (single.entry(spend), listed.entry(spend)));
    println!(
        "a spend with {MODELS} prices and three credits against a single price: {speed:.2} of the speed"
    );
}
