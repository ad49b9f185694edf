//! The laws of names, against a plain list of seats:
//!
//! - A name is taken exactly while its hold lives, and a named reserve is granted exactly if a seat is free.
//! - A name follows its scope, and no row outlives its hold.

use std::collections::BTreeMap;

use quorate_ledger::pool::PoolRow;
use quorate_ledger::state::Row;
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Rejection, State};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::driver::{Ledger, MINUTE_MS};

fn answer(ledger: &mut Ledger, line: &str) -> String {
    match ledger.ask(line).verdict.map_err(|rejection| *rejection) {
        Ok(_) => "granted".to_owned(),
        Err(Rejection::Denied(_)) => "denied".to_owned(),
        Err(Rejection::PreconditionFailed { reason, .. }) => reason.to_string(),
        Err(other) => panic!("{line}: {other:?}"),
    }
}

#[test]
fn names_decide_as_a_list_of_seats_would() {
    let (mut ledger, mut rng) = (Ledger::at(NEWEST), SmallRng::seed_from_u64(1));
    for line in ["scope acme/a", "scope acme/b", "quota acme vcpus 4"] {
        ledger.grant(line);
    }
    let (mut paths, mut ends) = (["acme/a", "acme/b", "acme/vacant"], BTreeMap::new());
    for _ in 0..2_000 {
        ledger.now += rng.random_range(0..2) * MINUTE_MS;
        ends.retain(|_, end| *end > ledger.now);
        let seat @ (scope, user) = (rng.random_range(0..2), rng.random_range(0..4));
        let (path, is_taken) = (paths[scope], ends.contains_key(&seat));
        let found = if is_taken { "granted" } else { "UNKNOWN_HOLD_NAME" };
        let (line, expected) = match rng.random_range(0..10) {
            0..5 => {
                let fits = !is_taken && ends.len() < 4;
                ends.extend(fits.then_some((seat, ledger.now + 5 * MINUTE_MS)));
                let refusal = if is_taken { "HOLD_NAME_TAKEN" } else { "denied" };
                (
                    format!("reserve {path}@vcpus=1 ttl=5m name=u{user}"),
                    if fits { "granted" } else { refusal },
                )
            }
            5..7 => {
                ends.remove(&seat);
                (format!("release 0 hold_name={path}@u{user}"), found)
            }
            7..9 => {
                ends.entry(seat).and_modify(|end| *end = ledger.now + 9 * MINUTE_MS);
                (format!("renew 0 9m hold_name={path}@u{user}"), found)
            }
            _ => {
                ledger.state = State::from_rows(ledger.state.rows()).unwrap();
                paths.swap(scope, 2);
                (format!("move_scope {path} {}", paths[scope]), "granted")
            }
        };
        assert_eq!(answer(&mut ledger, &line), expected, "{line}");
        let names = ledger.state.rows().filter(|row| matches!(row, Row::Pool(PoolRow::Name(..))));
        assert_eq!(names.count(), ends.len(), "{line}");
    }
}

#[test]
fn the_name_of_an_expired_hold_is_free_before_the_sweep_reaches_it() {
    let mut ledger = Ledger::at(NEWEST);
    ledger.grant("quota acme vcpus unlimited");
    ledger.decide(vec![ledger.command("reserve acme@vcpus=1 ttl=1m"); quorate_ledger::apply::SWEEP]);
    let old = ledger.grant("reserve acme@vcpus=1 ttl=1m name=ada");
    ledger.now += MINUTE_MS;
    ledger.grant("reserve acme@vcpus=1 name=ada");
    assert!(ledger.state.live_hold(old).is_some());
    ledger.grant("commit 0 hold_name=acme@ada");
    assert!(ledger.state.live_hold(old).is_none());
}

#[test]
fn a_ledger_of_version_14_gets_names_by_its_upgrade_and_keeps_its_tiers() {
    let mut ledger = Ledger::at(14);
    ledger.grant("quota acme vcpus 1");
    let tiers: Vec<_> = ledger.state.templates().cloned().collect();
    let lines = ["reserve acme@vcpus=1 name=ada", "release 0 hold_name=acme@ada"];
    ledger.grant("upgrade 15");
    assert_eq!(lines.map(|line| answer(&mut ledger, line)), ["granted"; 2]);
    assert!(ledger.state.templates().eq(&tiers));
}
