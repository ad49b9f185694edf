//! The ledger of `compacted-16/` has lost its events, so its cost reports come from migrated sums.

use std::fs;

use serde_json::Value;

use crate::data::assert_extends;
use crate::fixture;
use crate::nodes::{Nodes, restore, with_nodes};

async fn check(nodes: &Nodes) {
    let answers = fs::read_to_string(fixture("compacted-16/answers.jsonl")).expect("the answers");
    for line in answers.lines() {
        let mut recorded: Value = serde_json::from_str(line).expect("a recorded answer");
        let words: Vec<String> = serde_json::from_value(recorded["args"].take()).expect("arguments");
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        let printed = nodes.ask(0, &words).await.remove(0);
        assert_extends(&printed, &recorded["stdout"], &format!("{words:?}: "));
        assert_ne!(printed["migrated_until_ms"], 0);
    }
}

#[test]
fn cost_reports_survive_where_their_events_are_gone() {
    let stopped_ms = fs::read_to_string(fixture("compacted-16/stopped_ms")).expect("the time");
    let stopped_ms: u64 = stopped_ms.trim().parse().expect("a number");
    let folder = restore(&fixture("compacted-16/ledger.backup"));
    with_nodes(folder.path(), stopped_ms, async |nodes| {
        check(nodes).await;
        nodes.upgrade_from(16).await;
        check(nodes).await;
    });
    with_nodes(folder.path(), stopped_ms + 600_000, async |nodes| check(nodes).await);
}

#[test]
fn free_use_counts_only_after_the_migrated_sums_whether_spent_or_refunded() {
    let stopped_ms = fs::read_to_string(fixture("compacted-16/stopped_ms")).expect("the time");
    let folder = restore(&fixture("compacted-16/ledger.backup"));
    with_nodes(folder.path(), stopped_ms.trim().parse().expect("a number"), async |nodes| {
        let counted_calls = async || {
            let report = nodes.ask(0, &["cost", "report", "demo-llm", "--by", "resource"]).await.remove(0);
            let mut rows = report["rows"].as_array().expect("rows").iter();
            rows.find(|row| row["group"] == "api_calls").expect("a row")["quantities"]["api_calls"].clone()
        };
        nodes.upgrade_from(16).await;
        nodes.command("quota set demo-llm api_calls unlimited", 0).await;
        nodes.command("consume demo-llm/search:api_calls=2", 0).await;
        let old = nodes.command("consume demo-llm/search:api_calls=5 --used-at 2027-01-05", 0).await;
        assert_eq!(counted_calls().await, "2");
        nodes.command(&format!("refund --charge {}", old["charge_id"]), 0).await;
        assert_eq!(counted_calls().await, "2");
    });
}
