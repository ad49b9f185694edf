//! Samples of actual use, caps, credits and prices by label.

use quorate_ledger::event::{CreditChange, CreditEvent, PriceListed};
use quorate_ledger::hold::Unsettled;
use quorate_ledger::money::{
    CostKey, Credit, CreditPayment, CreditTerms, Ending, LineItem, Phase, PriceEntry, PriceKey, PriceStep,
};
use quorate_ledger::tree::{Cap, CapName, CapSelector, CapUse, CreditMeter, Pacing, Rate, Timing};
use quorate_ledger::value::{Every, Window};

use super::*;

const SCOPE: ScopeId = ScopeId(3);
const RESOURCE: ResourceId = ResourceId(4);
const PRICED: PriceKey = PriceKey { resource: RESOURCE, scope: None, budget: ResourceId(5) };

fn pacing<A>(of: fn(&str) -> A) -> Pacing<A> {
    let caps = vec![
        Cap { amount: of("0"), every: Every::Span(90_000) },
        Cap { amount: of("2.5"), every: Every::Day },
    ];
    Pacing { caps, rate_refund: true, ..Pacing::default() }
}

fn terms() -> CreditTerms {
    CreditTerms {
        name: "payment 7".into(),
        amount: amount("25.5"),
        priority: 7,
        from: 8,
        until: Some(9),
        kind: quorate_ledger::money::CreditKind::Allotment,
    }
}

/// The finest price: 18 decimals, per million.
fn step() -> PriceStep {
    PriceStep { from: 9, amount: Some(Decimal::new(1, 24)) }
}

pub(super) fn commands() -> Vec<Command> {
    let credit = || CreditName::new(path("acme"), name("cost_usd"), "payment 7").expect("a name");
    let add = |priority, from, until| {
        Action::AddCredit(Box::new(AddCredit {
            credit: credit(),
            amount: number("25.5"),
            priority,
            from,
            until,
        }))
    };
    let price = |amount, per_million, entry| {
        let mut price = SetPrice::new(name("tokens"), None, None, amount, false, None).expect("a price");
        (price.per_million, price.entry) = (per_million, entry);
        Action::SetPrice(Box::new(price))
    };
    let set = |fields| {
        let policy = NewPolicy { pacing: pacing(number), ..NewPolicy::default() };
        let (scope, resource) = (path("acme"), name("tokens"));
        Action::SetQuota(Box::new(SetQuota {
            scope,
            resource,
            policy,
            fields,
            effective_at: None,
            if_version: None,
        }))
    };
    let cap = |every, selector: Option<&str>| {
        let selector = selector.map(|text| CapSelector::parse(text).expect("a selector"));
        PolicyField::Cap(CapName::new(every, selector).into())
    };
    // The policy has the first two, so the others are removed.
    let single_caps = vec![
        PolicyField::RateRefund,
        cap(Every::Span(90_000), None),
        cap(Every::Day, None),
        cap(Every::Month, None),
        cap(Every::Day, Some("model=large")),
    ];
    let exception = quorate_ledger::command::PlannedException {
        quota: quorate_ledger::outcome::QuotaName { scope: path("acme/ml"), resource: name("tokens") },
        fields: [vec![PolicyField::Soft], single_caps.clone()].concat(),
        policy: NewPolicy { pacing: pacing(number), ..NewPolicy::default() },
    };
    let zero = vec![HoldAmount { amount: Decimal::ZERO, ..lines().remove(0) }];
    let actions = [
        add(0, None, None),
        add(50, Some(8), Some(9)),
        Action::VoidCredit(Box::new(credit())),
        Action::Settle(HoldRef::Id(3), Settlement::Commit(Commit::new(zero, true, false).expect("a commit"))),
        Action::Settle(
            HoldRef::Id(3),
            Settlement::Actual(Box::new(CommitActual::new(lines(), labels()).expect("a commit"))),
        ),
        price(Some(number("2.5")), true, None),
        price(Some(Decimal::ZERO), false, Some(labels())),
        price(None, false, Some(labels())),
        price(Some(Decimal::ZERO), false, Some(Labels::default())),
        price(None, false, Some(Labels::default())),
        set(None),
        set(Some(single_caps)),
        set(Some(vec![PolicyField::Caps, PolicyField::RateRefund])),
    ];
    let mut commands = Vec::from(actions.map(Command::from));
    commands.push(Action::Batch(Batch::new(commands.clone()).expect("a batch")).into());
    commands
        .push(Action::ApplyPlan(Box::new(Plan { exceptions: vec![exception], ..Plan::default() })).into());
    commands
}

pub(super) fn events() -> Vec<Event> {
    let changes = [CreditChange::Added, CreditChange::Started, CreditChange::Expired, CreditChange::Voided];
    let credit = |change| {
        event_of(Body::Credit(Box::new(CreditEvent {
            scope: SCOPE,
            resource: RESOURCE,
            terms: terms(),
            change,
        })))
    };
    let itemized = |Event { body, details, .. }| {
        let key = CostKey { scope: SCOPE, priced: RESOURCE, budget: PRICED.budget };
        let details = EventDetails {
            spent_at: Some(5),
            items: vec![LineItem {
                key,
                quantity: number("-3"),
                unit_price: number("0.5"),
                cost: number("-1.5"),
            }],
            payments: vec![CreditPayment { scope: SCOPE, resource: PRICED.budget, amount: number("-1") }],
            actual_of: Some(3),
            ..(*details).clone()
        };
        event_with(body, details)
    };
    let listed = PriceListed {
        key: PRICED,
        labels: labels(),
        step: step(),
        names: (name("tokens"), None, name("cost_usd")),
    };
    let spends = timed::events().into_iter().filter(|event| matches!(event.body, Body::Consumed(_)));
    let mut events: Vec<Event> = spends.chain([credit(CreditChange::Added)]).map(itemized).collect();
    events.extend(changes.map(credit));
    events.push(event_of(Body::PriceListed(Box::new(listed))));
    events
}

pub(super) fn rows() -> Vec<Row> {
    let timing = Timing { rate: Some(Rate { amount: amount("2"), per_ms: 1_000 }), ..Timing::NONE };
    let mut quota =
        Quota::new(Policy::with_pacing(Limit::Amount(amount("0")), Terms::default(), timing, pacing(amount)));
    let (used, held) = (amount("1.25"), amount("0"));
    quota.set_cap_uses(
        [30, 40].map(|end| CapUse { window: Window { start: 20, end }, used, first_spend: 0 }).into(),
    );
    quota.set_credit_meter(CreditMeter {
        is_funded: true,
        balance: 1 << 100,
        paid: 2,
        excess: 4,
        debt: 3,
        arrears: 5,
        paid_before: 0,
    });
    let ended = |is_voided| Phase::Ended(Ending { is_voided, next_hold: 6, held: 7 });
    let credit = |phase| Credit {
        terms: terms(),
        phase,
        spent: 4,
        forfeited: 3,
        refundable: 2,
        period: 20,
        reduced: 0,
    };
    let unsettled =
        |tags| Unsettled { scopes: vec![ScopeId(0), SCOPE], actor: "alice".into(), tags, expired_at: 9 };
    let mut rows = vec![
        Row::Account(
            SCOPE,
            Account { resource: RESOURCE, used, held, sequence: 6, version: 7, quota: Some(quota) },
        ),
        Row::Price(PRICED, Vec::new()),
        Row::PriceEntry(PRICED, 2, PriceEntry { labels: labels(), steps: vec![step()] }),
        Row::Unsettled(3, unsettled(None)),
        Row::Unsettled(3, unsettled(tags())),
    ];
    let phases = [Phase::Pending, Phase::Active, ended(false), ended(true)];
    rows.extend(phases.map(|phase| Row::Credit(SCOPE, RESOURCE, 1, Box::new(credit(phase)))));
    rows
}
