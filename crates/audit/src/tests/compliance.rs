//! Compliance reports of ledgers whose times are exact. Times are in seconds after `NOW`, which is a midnight.

use std::assert_matches;

use quorate_proto::v1;
use serde_json::{Value, json};

use super::{Ledger, NOW, exported, written};
use crate::compliance::{Query, ReportError, compute};
use crate::export::Form;

fn create(path: &str) -> Value {
    json!({"create_scope": {"path": path}})
}

fn set(scope: &str, resource: &str, limit: &str, mut policy: Value) -> Value {
    policy["limit"] = json!({"amount": limit});
    json!({"set_quota": {"scope": scope, "resource": resource, "policy": policy}})
}

fn cpus(scope: &str, limit: &str) -> Value {
    set(scope, "vcpus", limit, json!({}))
}

fn reserve(amount: &str, mode: &str) -> Value {
    json!({"reserve": {"mode": mode, "lines": [{"scope": "acme", "resource": "vcpus", "amount": amount}]}})
}

fn ms(second: u64) -> u64 {
    NOW + second * 1_000
}

impl Ledger {
    fn with_acme() -> Self {
        let mut ledger = Self::default();
        ledger.at(1, [json!({"upgrade_cluster": {"version": 13, "new_ledger": true}})]);
        ledger.at(2, [create("acme"), cpus("acme", "10")]);
        ledger
    }

    /// Applies one log entry, and returns its last revision.
    fn at<const N: usize>(&mut self, second: u64, commands: [Value; N]) -> u64 {
        let message = |json: Value| {
            serde_json::from_str::<v1::BatchCommand>(&json.to_string()).unwrap().command.unwrap()
        };
        self.index = second - 1;
        self.entry(commands.map(message).into());
        assert_eq!(
            self.events.iter().find(|event| matches!(event.body, Some(v1::event::Body::Rejected(_)))),
            None
        );
        self.size()
    }

    /// One check of a report on the export that begins with revision `first`.
    fn check_of(&self, id: &str, first: u64, query: &Query) -> Value {
        let export = written(Form::Protobuf, &self.records(first, self.size()));
        let report = serde_json::to_value(compute(export.as_slice(), &[], query).unwrap()).unwrap();
        report["checks"].as_array().unwrap().iter().find(|check| check["id"] == id).unwrap().clone()
    }

    /// Some fields of each finding of a check, over all time.
    fn findings(&self, id: &str, fields: &[&str]) -> Value {
        columns(&self.check_of(id, 1, &window(0, 1_000)), fields)
    }
}

fn window(from: u64, until: u64) -> Query {
    Query::new("acme", Some(ms(from)), Some(ms(until)), 100).unwrap()
}

fn columns(check: &Value, fields: &[&str]) -> Value {
    let row = |finding: &Value| fields.iter().map(|field| finding[*field].clone()).collect::<Value>();
    check["findings"].as_array().unwrap().iter().map(row).collect()
}

#[test]
fn a_scope_is_followed_through_moves_and_is_not_the_next_one_at_its_path() {
    let mut ledger = Ledger::with_acme();
    let created = ledger.at(10, [create("acme2"), create("acme/a")]);
    ledger.at(12, [json!({"move_scope": {"path": "acme/a", "to": "acme/b"}})]);
    let reused = ledger.at(13, [create("acme/a")]);
    let governed = ledger.at(15, [cpus("acme/a", "1")]);
    let deleted = ledger.at(20, [json!({"delete_scope": {"path": "acme/b"}})]);
    assert_eq!(
        ledger.findings("governed", &["scope", "duration_ms", "revisions"]),
        json!([["acme/b", 10_000, [created, deleted]], ["acme/a", 2_000, [reused, governed]]])
    );
    let moved_in = Query::new("acme/b", None, None, 100).unwrap();
    assert_eq!(ledger.check_of("governed", 1, &moved_in)["violation_ms"], 8_000);
    for clean in [window(0, 10), window(20, 30)] {
        assert_eq!(ledger.check_of("governed", 1, &clean)["verdict"], "pass");
    }
}

#[test]
fn a_budget_is_over_its_limit_until_its_period_turns_or_its_overage_is_paid_off() {
    for (carry, lasted) in [(false, 8_000), (true, 28_000)] {
        let mut ledger = Ledger::with_acme();
        ledger.at(3, [set("acme", "api_calls", "10", json!({"period": "10s", "carry_overage": carry}))]);
        let line = json!({"scope": "acme", "resource": "api_calls", "amount": "35"});
        let spent = ledger.at(12, [json!({"consume": {"lines": [line], "force": true}})]);
        ledger.at(100, [create("other")]);
        assert_eq!(ledger.findings("over_limit", &["duration_ms", "revisions"]), json!([[lasted, [spent]]]));
        assert_eq!(ledger.findings("forced_grants", &["kind", "violation"]), json!([["consumed", true]]));
    }
}

#[test]
fn a_window_has_only_its_own_time_and_peak() {
    let mut ledger = Ledger::with_acme();
    ledger.at(10, [reserve("30", "MODE_FORCE")]);
    ledger.at(20, [cpus("acme", "25")]);
    ledger.at(50, [cpus("acme", "30")]);
    let check = ledger.check_of("over_limit", 1, &window(30, 40));
    assert_eq!(
        columns(&check, &["time_ms", "duration_ms", "ongoing", "detail"]),
        json!([[ms(30), 10_000, true, "peak 30 of 25, over by 5"]])
    );
    assert_eq!(ledger.check_of("over_limit", 1, &window(51, 60))["verdict"], "unknown");
}

#[test]
fn a_burst_is_a_violation_only_after_its_time() {
    let mut ledger = Ledger::with_acme();
    ledger.at(3, [set("acme", "vcpus", "10", json!({"burst": "20", "max_burst_ms": 5_000}))]);
    ledger.at(10, [reserve("15", "MODE_STRICT")]);
    ledger.at(30, [create("other")]);
    assert_eq!(
        ledger.findings("over_limit", &["violation", "duration_ms"]),
        json!([[true, 15_000], [false, 5_000]])
    );
}

#[test]
fn the_end_of_an_override_is_attributed_to_its_author_unless_that_was_compacted() {
    let mut ledger = Ledger::with_acme();
    let request = json!({"scope": "acme", "resource": "vcpus", "limit": {"amount": "20"}, "end_ms": ms(20), "reason": "launch"});
    let made = ledger.at(10, [json!({"override_quota": request})]);
    ledger.at(11, [reserve("15", "MODE_STRICT")]);
    let ended = ledger.at(20, []);
    ledger.at(25, [create("other")]);
    assert_eq!(ledger.findings("over_limit", &["duration_ms", "revisions"]), json!([[5_000, [ended]]]));
    let check = ledger.check_of("limit_changes", 1, &window(15, 30));
    assert_eq!(
        columns(&check, &["source", "actor", "reason", "revisions"]),
        json!([["schedule", "alice", "launch; a new year", [made, ended]]])
    );
    let verdict = |id: &str| ledger.check_of(id, made + 1, &window(15, 30))["verdict"].clone();
    assert_eq!(
        ["limit_changes", "over_limit", "forced_grants", "retention"].map(verdict),
        ["unknown", "unknown", "pass", "pass"]
    );
}

#[test]
fn both_sides_of_a_loan_and_its_return_are_listed() {
    let mut ledger = Ledger::with_acme();
    ledger.at(3, [set("acme", "vcpus", "10", json!({"allow_transfer": true}))]);
    ledger.at(4, [create("acme/a"), create("acme/b"), cpus("acme/a", "4"), cpus("acme/b", "5")]);
    let loan =
        json!({"resource": "vcpus", "from": "acme/a", "to": "acme/b", "amount": "2", "until_ms": ms(20)});
    ledger.at(10, [json!({"transfer_quota": loan})]);
    ledger.at(20, []);
    let rows = columns(&ledger.check_of("limit_changes", 1, &window(10, 30)), &["scope", "actor", "detail"]);
    assert_eq!(rows[0], json!(["acme/a", "alice", "gave 2 until 2026-01-01T00:00:20.000Z: limit 2"]));
    assert_eq!(rows[3], json!(["acme/b", "alice", "gave back 2: limit 5"]));
}

#[test]
fn autoscaling_gives_its_reason() {
    let mut ledger = Ledger::with_acme();
    let autoscale = json!({"min": "10", "max": "20", "step": "5", "for_ms": 60_000});
    ledger.at(3, [set("acme", "vcpus", "10", json!({"autoscale": autoscale}))]);
    ledger.at(4, [reserve("9", "MODE_STRICT")]);
    let scaled = ledger.at(900, []);
    let check = ledger.check_of("limit_changes", 1, &window(5, 1_000));
    assert_eq!(
        columns(&check, &["source", "detail", "revisions"]),
        json!([["autoscaling", "limit from 10 to 15", [scaled - 1, scaled]]])
    );
    assert!(check["findings"][0]["reason"].as_str().unwrap().contains("9 of 10"), "{check}");
}

#[test]
fn the_bound_on_findings_keeps_violations_and_counts_the_rest() {
    let mut ledger = Ledger::with_acme();
    let over = ledger.at(3, ["4", "4", "4"].map(|amount| reserve(amount, "MODE_FORCE")));
    let check = ledger.check_of("forced_grants", 1, &Query::new("/", None, None, 1).unwrap());
    assert_eq!(columns(&check, &["violation", "revisions"]), json!([[true, [over]]]));
    assert_eq!(check["findings_omitted"], 2);
}

#[test]
fn an_event_that_could_not_be_folded_is_refused_first() {
    let mut ledger = Ledger::with_acme();
    ledger.at(3, [cpus("acme", "5")]);
    for revision in [3, 4] {
        let mut records = ledger.records(1, ledger.size());
        let mut event = ledger.events[revision - 1].clone();
        event.touched[0].scope_id = 99;
        records[revision] = exported(event);
        let result = compute(written(Form::Json, &records).as_slice(), &[], &window(0, 10));
        assert_matches!(result, Err(ReportError::Audit(_)));
    }
}
