//! The keeper's commands on a prepaid account with caps, a refunding rate, prices by label, reported cost and leases.

use quorate::client::v1::batch_command::Command;
use quorate::client::v1::*;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::quotas::amount;

/// A tree of one scope, whose limit of [`COST`] is 0. All amounts are whole.
pub const GATEWAY: &str = "gateway";
pub const COST: &str = "cost_usd";
pub const CAP: u64 = 20;
pub const MODEL_CAP: u64 = 10;
/// It divides a day, so windows begin at its multiples.
pub const WINDOW_MS: u64 = 2_000;

const TOKENS: &str = "tokens";

/// A model is named after its price; the last has none.
const MODELS: [&str; 3] = ["1", "2", "unknown"];

/// Each command needs those before it.
pub fn opening() -> Vec<Command> {
    let set = |resource: &str, limit, policy| {
        let policy = Some(Policy { limit: Some(amount(limit)), ..policy });
        Command::SetQuota(Box::new(SetQuotaRequest {
            scope: GATEWAY.into(),
            resource: resource.into(),
            policy,
            ..Default::default()
        }))
    };
    let price = |amount: &str| SetPriceRequest {
        scope: GATEWAY.into(),
        resource: TOKENS.into(),
        amount: amount.into(),
        ..Default::default()
    };
    let of_model =
        |model: &str| SetPriceRequest { labels: [("model".into(), model.into())].into(), ..price(model) };
    let tokens = Resource {
        name: TOKENS.into(),
        unit: "token".into(),
        kind: ResourceKind::Budget.into(),
        ..Default::default()
    };
    vec![
        Command::RegisterResource(RegisterResourceRequest { resource: Some(tokens), ..Default::default() }),
        Command::CreateScope(CreateScopeRequest { path: GATEWAY.into(), ..Default::default() }),
        set(
            COST,
            0,
            Policy {
                caps: vec![format!("{CAP}/{WINDOW_MS}ms")],
                label_caps: vec![format!("{MODEL_CAP}/{WINDOW_MS}ms,model=*")],
                ..Default::default()
            },
        ),
        set(TOKENS, 1_000_000, Policy { rate: "10/1s".into(), rate_refund: true, ..Default::default() }),
        Command::SetPrice(of_model(MODELS[0])),
        Command::SetPrice(of_model(MODELS[1])),
        Command::SetPrice(price("required")),
        Command::SetPrice(SetPriceRequest { resource: COST.into(), ..price("100%") }),
    ]
}

/// Asks for more tokens, or decides the last request. Many requests lapse, and many raises end.
pub fn increase(random: &mut SmallRng, increase_id: u64, now: u64) -> Command {
    let reason = "launch".to_owned();
    match random.random_range(0..7) {
        0..3 => Command::AskIncrease(AskIncreaseRequest {
            scope: GATEWAY.into(),
            resource: TOKENS.into(),
            amount: random.random_range(1_000_001..2_000_000).to_string(),
            until_ms: now + random.random_range(500..3_000),
            reason,
            ..Default::default()
        }),
        3 => Command::DenyIncrease(DenyIncreaseRequest { increase_id, reason, ..Default::default() }),
        4 => Command::WithdrawIncrease(WithdrawIncreaseRequest { increase_id, ..Default::default() }),
        _ => Command::ApproveIncrease(ApproveIncreaseRequest { increase_id, ..Default::default() }),
    }
}

/// Opens a lease, or reports on a recent one. Many expire.
pub fn lease(random: &mut SmallRng, leases: &[u64]) -> Command {
    let (ttl_ms, close) = (Some(random.random_range(200..2_000)), random.random_ratio(1, 4));
    if let Some(&hold_id) = leases.last().filter(|_| random.random()) {
        return Command::ReportLease(ReportLeaseRequest {
            hold_id,
            used: random.random_range(0..4u64).to_string(),
            top_up: if close { "" } else { "2" }.into(),
            ttl_ms: ttl_ms.filter(|_| !close),
            close,
            ..Default::default()
        });
    }
    let (scope, resource) = (GATEWAY.into(), TOKENS.into());
    Command::Reserve(ReserveRequest {
        lines: vec![Line { scope, resource, amount: "3".into(), minimum: "1".into(), ..Default::default() }],
        mode: Mode::Partial.into(),
        labels: [("model".into(), MODELS[0].into())].into(),
        ttl_ms,
        lease: true,
        ..Default::default()
    })
}

/// `calls` are its holds so far; `now` is in milliseconds since the Unix epoch.
pub fn next(random: &mut SmallRng, calls: &[u64], now: u64) -> Command {
    let (scope, units) = (GATEWAY.to_owned(), random.random_range(0..6u64));
    let labels = [("model".to_owned(), MODELS[random.random_range(0..MODELS.len())].to_owned())];
    let cost = if units % 2 == 1 { "2".to_owned() } else { String::new() };
    // Names repeat, as the webhooks of payments do.
    let name = format!("payment-{}", now / 1_000 - units);
    let call = calls.iter().rev().nth(random.random_range(0..2));
    match (random.random_range(0..12), call) {
        (0..3, _) => Command::AddCredit(AddCreditRequest {
            scope,
            resource: COST.into(),
            name,
            amount: "10".into(),
            from_ms: if random.random_ratio(1, 4) { now + 400 } else { 0 },
            until_ms: if random.random() { now + random.random_range(500..3_000) } else { 0 },
            ..Default::default()
        }),
        (3, _) => Command::VoidCredit(VoidCreditRequest {
            scope,
            resource: COST.into(),
            name,
            ..Default::default()
        }),
        (4..8, Some(&hold_id)) => Command::Commit(CommitRequest {
            hold_id,
            lines: vec![HoldAmount { scope, resource: TOKENS.into(), amount: units.to_string() }],
            labels: labels.into(),
            actual: true,
            cost,
            ..Default::default()
        }),
        _ => Command::Reserve(ReserveRequest {
            lines: vec![Line { scope, resource: TOKENS.into(), amount: "3".into(), ..Default::default() }],
            labels: labels.into(),
            cost,
            ttl_ms: Some(random.random_range(200..2_000)),
            ..Default::default()
        }),
    }
}
