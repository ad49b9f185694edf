//! The room, victims and shares of `kueue/cases.json`.

use quorate_ledger::value::version::NEWEST;

use rust_decimal::Decimal;
use serde_json::Value;

use super::{Ledger, RESOURCES, ledger, resource_id, scope_id};

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().unwrap().iter()
}

/// Each case of a kind, with its tree.
fn cases(kind: &str, count: usize) -> Vec<(Value, Ledger)> {
    let file: Value = serde_json::from_str(include_str!("../kueue/cases.json")).unwrap();
    let cases = file["cases"].as_array().unwrap().iter().filter(|case| case["kind"] == kind);
    assert_eq!(cases.clone().count(), count);
    cases
        .flat_map(|case| [14, NEWEST].map(|version| (case.clone(), tree(version, &case["as_quorate"]))))
        .collect()
}

fn tree(version: u32, scopes: &Value) -> Ledger {
    let mut ledger = ledger(version, 3);
    for (path, terms) in entries(scopes) {
        ledger.grant(&format!("scope {path} {}", if path == "r" { "child_policy=unchecked" } else { "" }));
        for (resource, guarantee) in entries(&terms["guarantee"]) {
            let [limit, lend] = [("limit", "inherit"), ("lend", "none")]
                .map(|(term, absent)| terms[term].get(resource).map_or(absent.into(), Value::to_string));
            ledger.grant(&format!("quota {path} {resource} {limit} guarantee={guarantee} lend={lend}"));
        }
    }
    ledger
}

fn reserve(ledger: &mut Ledger, path: &str, amounts: &Value, terms: &str) -> u64 {
    let lines: Vec<_> =
        entries(amounts).map(|(resource, amount)| format!("{path}@{resource}={amount}")).collect();
    ledger.grant(&format!("reserve {} preemptible {terms}", lines.join(" ")))
}

fn add_usage(ledger: &mut Ledger, case: &Value) {
    for (path, amounts) in entries(&case["usage"]) {
        reserve(ledger, path, amounts, "force");
    }
}

fn check_room(ledger: &mut Ledger, case: &Value, field: &str) {
    for (path, amounts) in entries(&case[field]) {
        let (expected, state) = (amounts["cpu"].to_string().parse::<Decimal>().unwrap(), &ledger.state);
        let room = state.pool_room(scope_id(state, path), resource_id(state, "cpu"), true, ledger.now);
        assert_eq!(room.unwrap().number(), expected, "{field} of {path} in {}", case["source"]);
        let too_much = expected + Decimal::new(1, 3);
        assert!(ledger.ask(&format!("reserve {path}@cpu={too_much} preemptible")).verdict.is_err());
        if !expected.is_zero() {
            let hold = reserve(ledger, path, amounts, "");
            ledger.grant(&format!("release {hold}"));
        }
    }
}

#[test]
fn the_room_is_that_of_kueue() {
    for (case, mut ledger) in cases("available", 5) {
        check_room(&mut ledger, &case, "expected_available_when_empty");
        add_usage(&mut ledger, &case);
        check_room(&mut ledger, &case, "expected_available");
    }
}

#[test]
fn the_victims_are_those_of_kueue() {
    for (case, mut ledger) in cases("victims", 7) {
        let before = ledger.state.revision();
        for job in case["holds"].as_array().unwrap().iter().chain([&case["request"]]) {
            assert_eq!(ledger.state.waiters_from(0).count(), 0, "the holds of {} fit", case["source"]);
            let terms = format!("priority={} wait=1h", job["priority"]);
            reserve(&mut ledger, job["scope"].as_str().unwrap(), &job["amounts"], &terms);
        }
        let victims: Vec<_> = ledger.state.victims().collect();
        let numbers = Value::from_iter(victims.iter().map(|hold| hold - before));
        assert_eq!(numbers, case["expected_victims"], "{}", case["source"]);
        for victim in &victims {
            assert_eq!(ledger.state.waiters_from(0).count(), 1);
            ledger.grant(&format!("release {victim}"));
        }
        assert_eq!(ledger.state.waiters_from(0).count(), usize::from(victims.is_empty()));
    }
}

#[test]
fn the_shares_are_those_of_kueue() {
    for (case, mut ledger) in cases("share", 1) {
        add_usage(&mut ledger, &case);
        let state = &ledger.state;
        for (path, expected) in entries(&case["expected_share_per_mille"]) {
            let shares = RESOURCES
                .map(|name| state.pool_share(scope_id(state, path), resource_id(state, name)).unwrap());
            assert_eq!(shares.iter().map(|share| share.share_per_mille).max(), expected.as_u64());
        }
    }
}
