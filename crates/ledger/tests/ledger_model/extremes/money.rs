//! The laws of credits, caps and invoices.

use std::collections::BTreeMap;

use quorate_ledger::event::{OverrunReason, Touched};
use quorate_ledger::money::{CreditKind, Phase};
use quorate_ledger::{Amount, Body, Event, Labels, LogTime, Quota, State};

use super::laws::{Place, units};

fn wallets(state: &State) -> impl Iterator<Item = Place> {
    state.trees().flat_map(|root| state.subtree(root.id)).flat_map(|scope| state.wallets_at(scope.id))
}

fn spent(state: &State, (scope, budget): Place) -> i128 {
    state
        .credits(scope, budget)
        .iter()
        .filter(|it| it.terms.kind != CreditKind::Discount)
        .map(|credit| credit.spent)
        .sum()
}

pub fn raises_decimals(event: &Event) -> bool {
    match &event.body {
        Body::ClusterUpgraded { raised, .. } => !raised.is_empty(),
        body => matches!(body, Body::ResourceUpdated(_)),
    }
}

/// Checks an event around its `fold`: the payments in events sum to the spent credits.
pub fn keeping_accounts(state: &mut State, event: &Event, fold: impl FnOnce(&mut State)) {
    let mut expected: BTreeMap<_, _> = wallets(state).map(|place| (place, spent(state, place))).collect();
    for payment in &event.details.payments {
        *expected.entry((payment.scope, payment.resource)).or_default() +=
            units(state, payment.resource, payment.amount);
    }
    check_payers(event);
    let unforced = unforced(event);
    unforced.iter().for_each(|touched| check_room(state, event, touched));
    fold(state);
    check_label_caps(state, event);
    for place in wallets(state) {
        check_wallet(state, place, event.time);
        if !raises_decimals(event) {
            assert_eq!(spent(state, place), expected.remove(&place).unwrap_or(0), "{event:#?}");
        }
    }
}

/// The holds that a label cap counts are those below it with its label, and a grant leaves it within its amount.
fn check_label_caps(state: &State, event: &Event) {
    let granted = match &event.body {
        Body::Reserved(reserved) => {
            reserved.tags.as_ref().map(|tags| tags.labels.clone()).unwrap_or_default()
        }
        Body::Consumed(spend) => spend.labels.clone(),
        _ => Labels::default(),
    };
    let gold = Labels::from_pairs("", &mut [("tier", "gold")]).unwrap();
    for touched in &event.touched {
        let is_below = |scope, resource| {
            resource == touched.resource && state.path_up(scope).any(|it| it.id == touched.scope)
        };
        for meter in state.label_cap_meters((touched.scope, touched.resource), event.time) {
            let selector = &meter.of.selector;
            let (mut held, mut accrues) = (0, false);
            for hold in state
                .live_holds_from(0)
                .filter(|it| selector.value_in(&it.labels()) == selector.value_in(&gold))
            {
                held += hold
                    .lines
                    .iter()
                    .filter(|it| is_below(it.scope, it.resource))
                    .map(|it| it.held.units())
                    .sum::<i128>();
                for line in state
                    .billing(hold.id)
                    .iter()
                    .flat_map(|it| &it.lines)
                    .filter(|it| is_below(it.key.scope, it.key.budget))
                {
                    (held, accrues) = (held + line.held.units(), accrues || !line.hourly.is_zero());
                }
            }
            let pending = meter.reading(&gold).unwrap().pending.units();
            assert!(
                pending == held || accrues && pending > held,
                "{selector} counts {pending} of {held}: {event:#?}"
            );
            if !unforced(event).is_empty()
                && is_within(state, event, meter.current.window.start)
                && state.scope(touched.scope).quota(touched.resource).unwrap().is_enforced()
            {
                assert!(
                    meter.reading(&granted).is_none_or(|it| it.room >= -above_minimum(event, touched)),
                    "over {selector}: {event:#?}"
                );
            }
        }
    }
}

/// At each quota, the payers of a line add up to it.
fn check_payers(event: &Event) {
    let charged = event.details.receipt.iter().flat_map(|receipt| &receipt.lines);
    for line in charged.chain(event.details.refunded.iter().flat_map(|refund| &refund.lines)) {
        for posting in &line.postings {
            let amount = if posting.of_cost { line.size.cost } else { line.size.quantity };
            assert_eq!(amount, posting.payers.iter().map(|(_, paid)| *paid).sum(), "{event:#?}");
        }
    }
}

/// Issued = spent + pinned + left + lapsed + voided, with no negative part, and the quota shows their balance.
fn check_wallet(state: &State, (scope, budget): Place, now: LogTime) {
    let (pins, mut balance) = (state.pins(scope, budget, now), 0);
    for credit in state.credits(scope, budget) {
        let pinned = pins.get(&*credit.terms.name).copied().unwrap_or(0);
        let left = credit.terms.amount.units() - credit.spent - pinned - credit.forfeited;
        assert!(credit.spent.min(pinned).min(left).min(credit.forfeited) >= 0, "{credit:?}");
        match credit.phase {
            Phase::Pending => assert_eq!(left + credit.reduced, credit.terms.amount.units()),
            Phase::Active => assert_eq!(credit.forfeited, credit.reduced),
            Phase::Ended(_) => assert_eq!(left, 0),
        }
        balance += if credit.phase == Phase::Pending { 0 } else { pinned + left };
    }
    let account = state.account(scope, budget).unwrap();
    let standing = state.standing(scope, account, now);
    assert!(
        pins.values().sum::<i128>() <= standing.held.units() + standing.accruing.units(),
        "no hold needs {pins:?}"
    );
    if let Some(quota) = &account.quota {
        assert_eq!(quota.credit_meter().unwrap_or_default().balance, balance);
    }
}

/// The units that a hold in the overdraft mode takes beyond its minimum. They need not fit.
fn above_minimum(event: &Event, touched: &Touched) -> i128 {
    let units = |mut number: rust_decimal::Decimal| {
        number.rescale(touched.held.scale().into());
        number.mantissa()
    };
    let minimum = event.details.overdraft.as_ref().and_then(|terms| terms.minimums.get(&touched.name));
    minimum.map_or(0, |minimum| units(touched.held_change) - units(*minimum))
}

/// The accounts of a new hold or a spend that was not forced.
fn unforced(event: &Event) -> &[Touched] {
    let overruns = match &event.body {
        Body::Reserved(reserved) => &reserved.overruns,
        Body::Consumed(spend) if spend.hold.is_none() => &spend.overruns,
        _ => return &[],
    };
    if overruns.iter().any(|overrun| overrun.reason == OverrunReason::Forced) { &[] } else { &event.touched }
}

/// Whether a grant counts in a cap whose window began at a time. From version 16 on, earlier use does not.
fn is_within(state: &State, event: &Event, start: LogTime) -> bool {
    state.version() < 16 || event.details.spent_at.is_none_or(|time| start <= time)
}

fn is_prepaid(quota: &Quota) -> bool {
    quota.policy.effective().is_some_and(Amount::is_zero)
}

/// From version 17 on, backdated usage counts in no later period, unless the quota is prepaid.
pub fn predates_period(state: &State, event: &Event, (scope, budget): Place) -> bool {
    let Some(quota) = state.account(scope, budget).and_then(|account| account.quota.as_ref()) else {
        return false;
    };
    state.version() >= 17
        && matches!(&event.body, Body::Consumed(spend) if spend.hold.is_none())
        && !is_prepaid(quota)
        && quota.period_at(event.time).is_some_and(|period| !is_within(state, event, period.start))
}

/// A grant fits each cap, and either the burst or the rest of the allowance with the credits.
fn check_room(state: &State, event: &Event, touched: &Touched) {
    let Some(account) = state.account(touched.scope, touched.resource) else { return };
    let Some(quota) = account.quota.as_ref().filter(|quota| quota.is_enforced()) else { return };
    let standing = state.standing(touched.scope, account, event.time);
    let held = touched.held.units() - above_minimum(event, touched);
    let needed = held + standing.accruing.units() + touched.used.units() - account.used.units();
    for (cap, window) in quota.caps_at(event.time).filter(|it| is_within(state, event, it.1.window.start)) {
        assert!(window.used.units() + needed <= cap.amount.units(), "over {cap:?}: {event:#?}");
    }
    let Some((limit, meter)) = quota.effective().zip(quota.credits_at(event.time)) else { return };
    let draws_pack = event.touched.iter().filter(|other| other.resource != touched.resource).any(|other| {
        state.account(other.scope, other.resource).is_some()
            && state
                .credits(other.scope, other.resource)
                .iter()
                .any(|it| it.terms.kind == CreditKind::Payment)
    });
    // A prepaid customer has paid for its pack.
    if state.version() >= 17 && is_prepaid(quota) && draws_pack
        || predates_period(state, event, (touched.scope, touched.resource))
    {
        return;
    }
    let used = standing.used.units() - standing.period.map_or(0, |period| period.rolled_over.units());
    let bursts = quota.policy.terms().burst.is_some_and(|burst| used + needed <= burst.units());
    assert!(
        bursts || needed <= (limit.units() + meter.paid - used).max(0) + meter.balance,
        "beyond {meter:?}: {event:#?}"
    );
}

/// The items of an event sum to its charges.
pub fn check_items(state: &State, event: &Event) {
    let charges =
        event.details.cost.iter().flat_map(|cost| &cost.charges).map(|charge| (charge.key, charge.amount));
    let items = event.details.items.iter();
    let mut rest: BTreeMap<_, i128> = BTreeMap::new();
    for (key, amount) in charges.chain(items.map(|item| (item.key, -item.cost))) {
        *rest.entry(key).or_default() += units(state, key.budget, amount);
    }
    assert!(rest.values().all(|units| *units == 0), "{rest:?} is not itemized: {event:#?}");
}
