//! The ledger beside the oracle for cost: the same answers, and the same figures of every budget at every scope, to
//! the last decimal.
//!
//! The oracle charges what has accrued wherever docs/reference/cost.md names the moment. It takes only the moments of
//! further charges from the ledger's events, never an amount, and they must not be more than an hour apart.

mod oracle;
mod random;
mod tariff;

use std::collections::BTreeSet;

use oracle::{Ask, Figures, Oracle, Quota, Refusal, TICKS_AN_HOUR};
use quorate_ledger::outcome::Verdict;
use quorate_ledger::{Body, Event, Rejection};
use quorate_proto::v1;
use tariff::{COST, CPUS, GPU_HOURS};

use super::run::{GPUS, HOUR, Run, SCOPES, START, place_of, set};
use crate::tally::Tally;

const TICK: u64 = HOUR / TICKS_AN_HOUR;
const BUDGETS: [&str; 2] = [GPU_HOURS, COST];

const KINDS: &[&str] = &[
    "start: granted",
    "deferred reserve: granted",
    "deferred reserve: no cost_usd",
    "deferred reserve: locked",
    "price: granted",
    "price: PRICE_IN_THE_PAST",
    "later price: granted",
    "a price of its own",
    "an inherited price",
    "a price of every tree",
    "consume: granted",
    "consume: forced",
    "consume: no cost_usd",
    "consume: no gpu_hours",
    "consume: locked",
    "refund: granted",
    "refund: REFUND_TOO_LARGE",
    "dated refund: granted",
    "reserve: granted",
    "reserve: forced",
    "reserve: no cost_usd",
    "reserve: no gpu_hours",
    "reserve: locked",
    "endless reserve: granted",
    "endless reserve: no cost_usd",
    "endless reserve: no gpu_hours",
    "commit: granted",
    "commit: forced",
    "commit: no cost_usd",
    "commit: no gpu_hours",
    "commit: locked",
    "close: granted",
    "close: forced",
    "close: no cost_usd",
    "close: no gpu_hours",
    "close: locked",
    "renew: granted",
    "renew: no cost_usd",
    "renew: no gpu_hours",
    "resize: granted",
    "resize: no cost_usd",
    "resize: no gpu_hours",
    "release: granted",
    "ran dry",
];

fn time_of(tick: u64) -> u64 {
    START + tick * TICK
}

fn answer_of(verdict: &Verdict) -> Result<(), Refusal> {
    let Err(rejection) = verdict else { return Ok(()) };
    Err(match &**rejection {
        Rejection::Denied(all) => {
            Refusal::Denied(all.iter().map(|it| place_of(&it.quota, &BUDGETS)).collect())
        }
        Rejection::Locked(all) => Refusal::Locked(all.iter().map(|it| place_of(&it.0, &BUDGETS)).collect()),
        Rejection::PreconditionFailed { reason, .. } => Refusal::Precondition(reason.to_string()),
        other => Refusal::Precondition(format!("{other:?}")),
    })
}

fn settle_as_told(oracle: &mut Oracle, events: &[Event]) {
    for event in events {
        if let Body::Accrued { hold, through, .. } = &event.body
            && *through == time_of(oracle.now)
        {
            oracle.settle(*hold);
        }
    }
}

/// Lets time pass on both sides, in one entry of the ledger.
fn pass(run: &mut Run, oracle: &mut Oracle, ticks: u64, tally: &mut Tally, context: &str) {
    run.now += ticks * TICK;
    let events = run.tick();
    let exhausted = BTreeSet::from_iter(events.iter().filter_map(|event| match &event.body {
        Body::BudgetExhausted { scope, resource, at } => {
            let (scope, resource) = (&run.state.scope(*scope).path, &run.state.resource(*resource).name);
            Some(((scope.as_str(), resource.as_str()), (at - START).div_ceil(TICK)))
        }
        _ => None,
    }));
    let has_expiries = events.iter().any(|event| matches!(event.body, Body::Expired { .. }));
    let dry = oracle.quotas.iter().filter(|(place, quota)| oracle.figures(**place).taken() >= quota.limit);
    let (began, dry) = (oracle.now, BTreeSet::from_iter(dry.map(|(place, _)| *place)));
    for _ in 0..ticks {
        for quota in oracle.quotas.keys().filter(|quota| oracle.runs_dry(**quota)) {
            // A hold counts until its expiry is recorded, which is last in an entry: then only the period is right.
            let length = oracle.quotas[quota].period.unwrap_or(ticks + oracle.now + 1);
            let start = oracle.now / length * length;
            let mut told =
                if has_expiries { start..=start + length } else { oracle.now + 1..=oracle.now + 1 };
            let stayed_dry = has_expiries && start <= began && dry.contains(quota);
            let is_told = stayed_dry || told.any(|tick| exhausted.contains(&(*quota, tick)));
            assert!(is_told, "{quota:?} runs dry in silence, {context}: {exhausted:?}\n{oracle:?}");
            tally.count("ran dry");
        }
        oracle.tick();
        settle_as_told(oracle, &events);
        oracle.begin_periods();
    }
}

fn compare(run: &Run, oracle: &Oracle, context: &dyn Fn() -> String) {
    for place in SCOPES.into_iter().flat_map(|scope| BUDGETS.map(|budget| (scope, budget))) {
        let figures = run.standing(place).map(|(lifetime, standing)| {
            let [lifetime, used, held, accruing] =
                [lifetime, standing.used, standing.held, standing.accruing].map(|it| it.units() as u64);
            Figures { lifetime, used, held, accruing }
        });
        let expected = oracle.figures(place);
        // A scope gets its account with the first charge, unless it has a quota.
        let uncharged = Figures { accruing: expected.accruing, ..Figures::default() };
        assert_eq!(figures.unwrap_or(uncharged), expected, "{place:?}, {}", context());
    }
    let holds = run.state.live_holds_from(0).map(|hold| (hold.id, hold.expires_at.map(u64::from)));
    let expected = oracle.holds.iter().map(|(id, hold)| (*id, hold.expires.map(time_of)));
    assert_eq!(Vec::from_iter(holds), Vec::from_iter(expected), "{}", context());
    for (id, hold) in oracle.holds.iter().filter(|(_, hold)| !oracle.hourly(hold, oracle.now).is_empty()) {
        assert!(oracle.now - hold.since < TICKS_AN_HOUR, "hold {id} is not charged, {}", context());
    }
}

fn count(tally: &mut Tally, before: &Oracle, ask: &Ask, answer: &Result<(), Refusal>) {
    let verb = match ask {
        Ask::Price(price) if price.from > before.now => "later price",
        Ask::Price(_) => "price",
        Ask::Limit { .. } | Ask::Lock { .. } => return,
        Ask::Consume { .. } => "consume",
        Ask::Refund { spent_at: None, .. } => "refund",
        Ask::Refund { .. } => "dated refund",
        Ask::StartCost { .. } => "start",
        Ask::Reserve { defer_cost: true, .. } => "deferred reserve",
        Ask::Reserve { ttl: None, .. } => "endless reserve",
        Ask::Reserve { .. } => "reserve",
        Ask::Commit { close: true, .. } => "close",
        Ask::Commit { .. } => "commit",
        Ask::Renew { .. } => "renew",
        Ask::Resize { .. } => "resize",
        Ask::Release { .. } => "release",
    };
    let mut unforced = ask.clone();
    let is_forced = match &mut unforced {
        Ask::Consume { force, .. } | Ask::Reserve { force, .. } | Ask::Commit { force, .. } => {
            std::mem::take(force)
        }
        _ => false,
    };
    let outcome = match answer {
        Ok(()) if is_forced && before.clone().decide(&unforced, u64::MAX).is_err() => "forced",
        Ok(()) => "granted",
        Err(Refusal::Denied(quotas)) if quotas.iter().all(|quota| quota.1 == COST) => "no cost_usd",
        Err(Refusal::Denied(_)) => "no gpu_hours",
        Err(Refusal::Locked(_)) => "locked",
        Err(Refusal::Precondition(reason)) => reason,
    };
    tally.count(format!("{verb}: {outcome}"));
    if let (Ask::Consume { place, .. }, Ok(())) = (ask, answer)
        && let Some(price) = before.tariff.find((place.1, COST), place.0, before.now)
    {
        tally.count(match price.scope {
            "" => "a price of every tree",
            scope if scope == place.0 => "a price of its own",
            _ => "an inherited price",
        });
    }
}

fn furnished(run: &mut Run) -> Oracle {
    let mut oracle = Oracle::default();
    for capacity in [GPUS, CPUS] {
        run.must(set("a", capacity, 1_000_000, v1::Policy::default()));
    }
    for quota in [("a", GPU_HOURS), ("a/b/c", GPU_HOURS), ("a", COST), ("a/b", COST)] {
        let period = run.pick(&[None, Some(4), Some(TICKS_AN_HOUR), Some(15)]);
        let limit = random::amount(run, quota.1, 80);
        oracle.quotas.insert(quota, Quota { limit, period, ..Quota::default() });
        run.must(random::message(&Ask::Limit { quota, limit }, &oracle));
    }
    oracle
}

#[test]
fn cost_is_decided_and_charged_as_a_clock_that_ticks_would() {
    let mut tally = Tally::default();
    for seed in 0..400 {
        let mut run = Run::new(seed);
        let mut oracle = furnished(&mut run);
        for step in 0..250 {
            let ticks = if run.is(60) { run.upto(40) } else { u64::from(run.is(2)) };
            let before = oracle.clone();
            pass(&mut run, &mut oracle, ticks, &mut tally, &format!("seed {seed}, before step {step}"));
            compare(&run, &oracle, &|| format!("seed {seed}, {ticks} ticks before step {step}: {before:?}"));

            let Some(ask) = random::ask(&mut run, &oracle) else { continue };
            let request = run.request(random::message(&ask, &oracle));
            let applied = run.apply(&request);
            let (outcome, before) = (&applied.outcomes[0], oracle.clone());
            let context = || format!("seed {seed}, step {step}: {ask:?}\n{:?}\n{before:?}", outcome.verdict);
            // A hold is named by the revision that makes it.
            let expected = oracle.decide(&ask, outcome.revision);
            assert_eq!(answer_of(&outcome.verdict), expected, "{}", context());
            // The holds that a new price bears on are settled by the next entry.
            settle_as_told(&mut oracle, &run.tick());
            compare(&run, &oracle, &context);
            count(&mut tally, &before, &ask, &expected);
        }
    }
    tally.assert_reached(KINDS);
}
