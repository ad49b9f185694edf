//! The ledger beside the oracle for bookings: the same answers, holds, windows and limits after every command.

mod oracle;
mod random;

use std::collections::BTreeMap;

use oracle::{Answer, Ask, Conflict, Mode, Oracle, Refusal};
use quorate_ledger::outcome::{BookingConflict, Verdict};
use quorate_ledger::tree::Rule;
use quorate_ledger::value::Window;
use quorate_ledger::{Body, Granted, Rejection};
use quorate_proto::v1;
use rust_decimal::Decimal;

use super::run::{GPUS, HOUR, Place, Run, START, place_of, set};
use crate::tally::Tally;

const RESOURCES: [&str; 2] = [GPUS, "instances"];
/// With their first limits.
const QUOTAS: [(Place, u64); 5] = [
    (("a", GPUS), 18),
    (("a/b", GPUS), 12),
    (("a/b/c", GPUS), 7),
    (("a", "instances"), 12),
    (("a/d", "instances"), 6),
];

const KINDS: &[&str] = &[
    "lasting commit: granted",
    "book: granted",
    "book: unbookable",
    "book: unbookable for ever",
    "book daily: granted",
    "book daily: unbookable",
    "book weekly: granted",
    "book weekly: unbookable",
    "a later window of a series does not fit",
    "cancel: granted",
    "cancel: UNKNOWN_BOOKING",
    "reserve: granted",
    "reserve: booked",
    "reserve: over the limit",
    "backfilled",
    "granted in part",
    "forced past a booking",
    "draw: granted",
    "draw: booked",
    "draw: over the limit",
    "draw: UNKNOWN_BOOKING",
    "draw: BOOKING_NOT_OPEN",
    "draw: BOOKING_EXCEEDED",
    "commit: granted",
    "commit: booked",
    "close: granted",
    "renew: granted",
    "renew: booked",
    "resize: granted",
    "resize: booked",
    "resize: BOOKING_EXCEEDED",
    "set: granted",
    "set: below booked",
    "set: breaks bookings",
    "schedule: granted",
    "schedule: below booked",
    "schedule: breaks bookings",
    "override: granted",
    "override: below booked",
    "override: breaks bookings",
    "unschedule: granted",
    "unschedule: below booked",
    "Elapsed",
    "Lapsed",
];

fn time_of(hour: u64) -> u64 {
    START + hour * HOUR
}

fn hour_of(time: u64) -> u64 {
    assert!((time - START).is_multiple_of(HOUR), "nothing happens at {time}");
    (time - START) / HOUR
}

fn hours_of(window: &Window) -> std::ops::Range<u64> {
    hour_of(window.start)..hour_of(window.end)
}

fn conflict_of(conflict: &BookingConflict) -> (Place, Conflict) {
    let [limit, booked, holds, requested] =
        [conflict.limit, conflict.booked, conflict.holds, conflict.requested]
            .map(|number: Decimal| u64::try_from(number).unwrap());
    let (at, bookings) = (hour_of(conflict.at), conflict.bookings.iter().copied().collect());
    (place_of(&conflict.quota, &RESOURCES), Conflict { at, limit, booked, holds, requested, bookings })
}

fn answer_of(verdict: &Verdict) -> Answer {
    let rejection = match verdict {
        Ok(grant) => {
            let broken = grant.details().parts.iter().map(|part| match part.what {
                Granted::Booking(id) => id,
                other => panic!("{other:?} is no booking"),
            });
            return Ok(broken.collect());
        }
        Err(rejection) => &**rejection,
    };
    Err(match rejection {
        Rejection::Denied(blocking) => {
            let mut quotas = BTreeMap::new();
            for it in blocking {
                *quotas.entry(place_of(&it.quota, &RESOURCES)).or_insert(true) &= it.rule == Rule::Booked;
            }
            Refusal::Denied(quotas)
        }
        Rejection::Unbookable { conflicts, earliest } => Refusal::Unbookable {
            conflicts: conflicts.iter().map(conflict_of).collect(),
            earliest: earliest.as_ref().map(hours_of),
        },
        Rejection::PreconditionFailed { reason, violations } if &**reason == "BELOW_BOOKED" => {
            let named = violations.iter().flat_map(|text| text.split("booking ").skip(1));
            let id = |rest: &str| rest.split(|it: char| !it.is_ascii_digit()).next()?.parse().ok();
            Refusal::BelowBooked(named.filter_map(id).collect())
        }
        Rejection::PreconditionFailed { reason, .. } => Refusal::Precondition(reason.to_string()),
        other => Refusal::Precondition(format!("{other:?}")),
    })
}

fn compare(run: &Run, oracle: &Oracle, context: &dyn Fn() -> String) {
    let holds = run.state.live_holds_from(0).map(|hold| {
        let booking = run.state.booking_of(hold.id).map(|booking| booking.id);
        (hold.id, hold.lines[0].live().units() as u64, hold.expires_at.map(|at| hour_of(at.get())), booking)
    });
    let expected = oracle.holds.iter().map(|(id, hold)| (*id, hold.amount, hold.expires, hold.booking));
    assert_eq!(Vec::from_iter(holds), Vec::from_iter(expected), "{}", context());
    let bookings =
        run.state.bookings_from(0).map(|it| (it.id, Vec::from_iter(it.windows.iter().map(hours_of))));
    let expected = oracle.bookings.iter().map(|(id, booking)| (*id, booking.windows.clone()));
    assert_eq!(Vec::from_iter(bookings), Vec::from_iter(expected), "{}", context());
    for (quota, _) in QUOTAS {
        let (_, standing) = run.standing(quota).unwrap();
        let figures = [standing.limit.unwrap(), standing.taken()].map(|amount| amount.units() as u64);
        let expected = [oracle.limit(quota, oracle.now), oracle.taken(quota)];
        assert_eq!(figures, expected, "{quota:?}, {}", context());
    }
}

fn count(tally: &mut Tally, before: &Oracle, ask: &Ask, answer: &Answer) {
    let verb = match ask {
        Ask::Book { count: 1, .. } => "book",
        Ask::Book { every: 24, .. } => "book daily",
        Ask::Book { .. } => "book weekly",
        Ask::Cancel { .. } => "cancel",
        Ask::Reserve { booking: None, .. } => "reserve",
        Ask::Reserve { .. } => "draw",
        Ask::Commit { close: true, .. } => "close",
        Ask::Commit { hold, .. } if before.holds[hold].lasting => {
            assert!(answer.is_ok(), "the commit of a lasting hold is refused: {answer:?}");
            "lasting commit"
        }
        Ask::Commit { .. } => "commit",
        Ask::Renew { .. } => "renew",
        Ask::Resize { .. } => "resize",
        Ask::Release { .. } => "release",
        Ask::Limit { change, .. } if change.until.is_some() => "override",
        Ask::Limit { change, .. } if change.from > before.now => "schedule",
        Ask::Limit { .. } => "set",
        Ask::Unschedule { .. } => "unschedule",
    };
    let outcome = match answer {
        Ok(broken) if broken.is_empty() => "granted",
        Ok(_) => "breaks bookings",
        Err(Refusal::Denied(quotas)) if quotas.values().all(|booked| *booked) => "booked",
        Err(Refusal::Denied(_)) => "over the limit",
        Err(Refusal::Unbookable { earliest: None, .. }) => "unbookable for ever",
        Err(Refusal::Unbookable { .. }) => "unbookable",
        Err(Refusal::BelowBooked(_)) => "below booked",
        Err(Refusal::Precondition(reason)) => reason,
    };
    tally.count(format!("{verb}: {outcome}"));
    // Why it was granted shows in what would have become of a similar request.
    let strictly = |line, ttl| {
        let ask =
            Ask::Reserve { line, ttl, booking: None, commit: false, mode: Mode::Strict, lasting: false };
        before.clone().decide(&ask, u64::MAX)
    };
    let is_booked = |answer| matches!(answer, Err(Refusal::Denied(quotas)) if quotas.values().all(|it| *it));
    match (ask, answer) {
        (&Ask::Reserve { line, ttl, booking: None, mode, .. }, Ok(_)) => match mode {
            Mode::Strict if is_booked(strictly(line, None)) => tally.count("backfilled"),
            Mode::Partial if is_booked(strictly(line, ttl)) => tally.count("granted in part"),
            Mode::Force if is_booked(strictly(line, ttl)) => tally.count("forced past a booking"),
            _ => {}
        },
        (Ask::Book { window, .. }, Err(Refusal::Unbookable { conflicts, .. }))
            if conflicts.values().all(|conflict| conflict.at >= window.end) =>
        {
            tally.count("a later window of a series does not fit");
        }
        _ => {}
    }
}

#[test]
fn bookings_are_decided_as_adding_up_every_hour_would() {
    let mut tally = Tally::default();
    for seed in 0..250 {
        let (mut run, mut oracle) = (Run::new(seed), Oracle::default());
        for (quota, limit) in QUOTAS {
            run.must(set(quota.0, quota.1, limit, v1::Policy::default()));
            oracle.quotas.insert(quota, (limit, BTreeMap::new()));
        }
        for step in 0..400 {
            let hours = if run.is(100) { run.upto(100) } else { u64::from(run.is(3)) };
            let mut expected: Vec<_> = (0..hours).flat_map(|_| oracle.tick()).collect();
            run.now = time_of(oracle.now);
            let mut ended = Vec::from_iter(run.tick().iter().filter_map(|event| match &event.body {
                Body::BookingEnded { id, cause, .. } => Some((*id, *cause)),
                _ => None,
            }));
            ended.sort_by_key(|(id, _)| *id);
            expected.sort_by_key(|(id, _)| *id);
            assert_eq!(ended, expected, "seed {seed}, step {step}");
            ended.iter().for_each(|(_, cause)| tally.count(format!("{cause:?}")));
            compare(&run, &oracle, &|| format!("seed {seed}, before step {step}: {oracle:?}"));

            let Some(ask) = random::ask(&mut run, &oracle) else { continue };
            let request = run.request(random::message(&ask));
            let outcome = run.apply(&request).outcomes.remove(0);
            let before = oracle.clone();
            let context = || format!("seed {seed}, step {step}: {ask:?}\n{:?}\n{before:?}", outcome.verdict);
            // Holds, bookings and schedules are named by the revision that makes them.
            let expected = oracle.decide(&ask, outcome.revision);
            assert_eq!(answer_of(&outcome.verdict), expected, "{}", context());
            compare(&run, &oracle, &context);
            count(&mut tally, &before, &ask, &expected);
        }
    }
    tally.assert_reached(KINDS);
}
