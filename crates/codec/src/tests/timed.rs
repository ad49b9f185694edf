//! Samples of what has to do with periods, rates, prices and bookings.

use quorate_ledger::money::{Billing, BillingLine, Charged, CostKey, Costing, PriceKey, PriceStep};
use quorate_ledger::pool::{BookedLine, Booking, BookingEnd};
use quorate_ledger::tree::{Bucket, Meter, PeriodUse, Rate, Timing};
use quorate_ledger::value::{Anchor, Every, Window, Zone};

use super::*;

const SCOPE: ScopeId = ScopeId(3);
const RESOURCE: ResourceId = ResourceId(4);
const BUDGET: ResourceId = ResourceId(5);
const WINDOWS: [Window; 2] = [Window { start: 20, end: 30 }, Window { start: 40, end: 50 }];
const PRICED: PriceKey = PriceKey { resource: RESOURCE, scope: Some(ScopeId(0)), budget: BUDGET };
const CHARGED: CostKey = CostKey { scope: SCOPE, priced: RESOURCE, budget: BUDGET };

fn zone() -> Option<Zone> {
    Some(Zone::new("Europe/Berlin", "CET-1CEST,M3.5.0,M10.5.0/3").expect("a zone"))
}

fn timing<A>(of: fn(&str) -> A) -> Timing<A> {
    Timing {
        period: Some(Every::Month),
        anchor: Some(Anchor::parse("2026-01-31T09:00").expect("an anchor")),
        zone: zone(),
        rollover: Some(of("0")),
        carry_overage: true,
        rate: Some(Rate { amount: of("2.5"), per_ms: 90_000 }),
        rate_burst: Some(of("7")),
        autoscale: None,
        count_denials: true,
    }
}

fn policy() -> Policy {
    Policy::with_timing(Limit::Amount(amount("16")), Terms::default(), timing(amount))
}

fn billing() -> Billing {
    let line = BillingLine { key: CHARGED, held: amount("1.5"), hourly: amount("0.25"), remainder: 7 };
    Billing { since: 4, due: Some(9), prepaid: true, lines: vec![line] }
}

pub(super) fn commands() -> Vec<Command> {
    let tags = || Tags::new("job-1", "alice", labels()).expect("tags");
    let set = |policy, fields| {
        let (scope, resource) = (path("acme"), name("vcpus"));
        let set = SetQuota { scope, resource, policy, fields, effective_at: None, if_version: None };
        Action::SetQuota(Box::new(set))
    };
    let price = |scope, into, amount, per_hour, at| {
        let price = SetPrice::new(name("vcpus"), scope, into, amount, per_hour, at);
        Action::SetPrice(Box::new(price.expect("a price")))
    };
    let book = |start, purpose, lapse_after_ms, repeat| {
        let booking = CreateBooking::new(lines(), start, 30, purpose, lapse_after_ms, repeat);
        Action::CreateBooking(Box::new(booking.expect("a booking")))
    };
    let close = || {
        Action::Settle(
            HoldRef::Id(3),
            Settlement::Commit(Commit::new(Vec::new(), true, true).expect("a commit")),
        )
    };
    let only_period = Timing { period: Some(Every::Span(5_400_000)), ..Timing::NONE };
    let actions = [
        set(NewPolicy { timing: timing(number), ..said() }, None),
        set(NewPolicy { timing: only_period, ..NewPolicy::default() }, Some(vec![PolicyField::Period])),
        Action::Consume(Consume::new(lines(), tags(), true).expect("a spend")),
        Action::Consume(Consume::new(lines(), Tags::default(), false).expect("a spend")),
        Action::Refund(Refund::new(lines(), tags(), Some(9)).expect("a refund")),
        Action::Refund(Refund::new(lines(), Tags::default(), None).expect("a refund")),
        Action::ResetQuota(ResetQuota { scope: path("acme"), resource: name("vcpus"), if_version: Some(0) }),
        price(Some(path("acme")), Some(name("credits")), Some(number("0")), true, Some(9)),
        price(None, None, Some(number("0.04")), false, None),
        price(Some(path("acme")), None, None, false, None),
        book(Some(20), "training", Some(5), Some(Repeat { weekly: true, count: 3, zone: zone() })),
        book(None, "", None, None),
        Action::CancelBooking(7),
        close(),
    ];
    let mut commands = Vec::from(actions.map(Command::from));
    let forced = [Command::commit(3), close().into(), set(said(), None).into()];
    commands.extend(forced.map(|command| Command { force: true, ..command }));
    commands.extend(hold_commands().into_iter().filter_map(|command| match command.action {
        Action::Reserve(reserve) if reserve.mode == Mode::Strict => {
            Some(Action::Reserve(reserve.drawing_on(7).expect("a draw")).into())
        }
        _ => None,
    }));
    commands.push(Action::Batch(Batch::new(commands.clone()).expect("a batch")).into());
    commands.push(Action::CountDenials(CountDenials::new(vec![(quota_name(), 12)]).expect("counts")).into());
    commands
}

pub(super) fn rejections() -> Vec<Rejection> {
    let conflict = BookingConflict {
        quota: quota_name(),
        at: 20,
        limit: number("16"),
        booked: number("8"),
        holds: number("0"),
        requested: number("8.5"),
        bookings: vec![7, 8],
        hold_ids: vec![3],
    };
    let rules = [Rule::PeriodLimit, Rule::Rate, Rule::Booked, Rule::Cap];
    vec![
        Rejection::Denied(rules.map(|rule| Blocking { rule, ..blocking() }).into()),
        Rejection::Unbookable { conflicts: vec![conflict.clone()], earliest: Some(WINDOWS[1]) },
        Rejection::Unbookable { conflicts: vec![conflict], earliest: None },
    ]
}

pub(super) fn events() -> Vec<Event> {
    let (scope, resource, version) = (SCOPE, RESOURCE, 5);
    let lines = |held, used| {
        let (held, used) = (amount(held), amount(used));
        vec![EventLine { scope, path: path("acme/ml"), resource, name: name("vcpus"), held, used }]
    };
    let origin = || Origin { actor: "alice".into(), consumer: Some("ci".into()), job: None };
    let spend = |hold, overruns| {
        Box::new(Spend { hold, origin: origin(), lines: lines("0", "1.25"), labels: labels(), overruns })
    };
    let detailed = |body, cost, booking, broken| {
        event_with(body, EventDetails { cost, booking, broken, ..Default::default() })
    };
    let cost = |billing, amount| {
        Some(Costing {
            charges: vec![Charged { key: CHARGED, amount: number(amount) }],
            billing,
            labels: labels(),
        })
    };
    let set = || Body::QuotaSet {
        scope,
        resource,
        policy: policy(),
        version,
        previous: None,
        drain: None,
        scheduled: None,
    };
    let with_details = [
        detailed(set(), None, None, vec![7, 8]),
        detailed(Body::Consumed(spend(Some(3), overruns())), cost(None, "0.5"), None, Vec::new()),
        detailed(
            Body::Refunded { spend: spend(None, Vec::new()), spent_at: 9 },
            cost(None, "-0.5"),
            None,
            Vec::new(),
        ),
        detailed(
            Body::Accrued { hold: 3, origin: origin(), through: 9 },
            cost(Some(billing()), "2"),
            None,
            Vec::new(),
        ),
        detailed(hold_bodies().remove(1), None, Some(7), Vec::new()),
    ];
    let mut bodies = vec![
        set(),
        Body::Consumed(spend(None, Vec::new())),
        Body::QuotaReset { scope, resource, used: amount("1.25"), version },
        Body::DenialsCounted { counts: vec![(quota_name(), 12)] },
        Body::PriceSet {
            names: Box::new((name("gpu"), PRICED.scope.map(|_| path("acme")), name("cost_usd"))),
            key: PRICED,
            step: PriceStep { from: 9, amount: None },
            zero_limits: Vec::new(),
        },
        Body::PriceSet {
            names: Box::new((name("gpu"), None, name("cost_usd"))),
            key: PriceKey { scope: None, ..PRICED },
            step: PriceStep { from: 9, amount: Some(number("0.0004")) },
            zero_limits: vec![quota_name()],
        },
        Body::BudgetExhausted { scope, resource, at: 9 },
        Body::BookingCreated {
            id: 7,
            lines: lines("2", "0"),
            windows: WINDOWS.into(),
            purpose: "training".into(),
            lapse_after_ms: Some(5),
        },
        Body::ClusterUpgraded {
            version: 13,
            previous: 12,
            reopened_from_ms: None,
            raised: Vec::new(),
            monthly_tiers: true,
        },
    ];
    let causes = [BookingEnd::Elapsed, BookingEnd::Lapsed, BookingEnd::Cancelled];
    bodies.extend(causes.map(|cause| Body::BookingEnded {
        id: 7,
        cause,
        lines: lines("2", "0"),
        windows_left: 1,
    }));
    bodies.into_iter().map(event_of).chain(with_details).collect()
}

pub(super) fn rows() -> Vec<Row> {
    let meter = Meter {
        period: Some(PeriodUse { start: 20, end: 30, used: amount("1"), rolled_over: amount("0.5") }),
        bucket: Bucket { deficit: 1 << 100, at: 25 },
        denials: 12,
        exhausted: true,
        ..Meter::default()
    };
    let quota = Some(Quota::restore_metered(policy(), None, Live::default(), meter));
    let (used, held) = (amount("1.25"), amount("0"));
    let steps = vec![PriceStep { from: 0, amount: Some(number("0")) }, PriceStep { from: 9, amount: None }];
    vec![
        Row::Account(SCOPE, Account { resource: RESOURCE, used, held, sequence: 6, version: 7, quota }),
        Row::Price(PRICED, steps.clone()),
        Row::Price(PriceKey { scope: None, ..PRICED }, steps),
        Row::Billing(3, billing()),
        Row::Billing(3, Billing { due: None, prepaid: false, ..billing() }),
        Row::Booking(Booking {
            id: 7,
            lines: vec![BookedLine { scope: SCOPE, resource: RESOURCE, amount: amount("2") }],
            windows: WINDOWS.into(),
            purpose: "training".into(),
            actor: "alice".into(),
            lapse_after_ms: Some(5),
            claimed: true,
            holds: [3, 4].into(),
        }),
    ]
}
