//! Commands whose arithmetic would overflow are refused, and the cluster goes on serving.

use quorate_ledger::value::version::{NEWEST, OLDEST_SERVED};
use serde_json::Value;

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings};

async fn accept(shell: &Shell, commands: &[&str]) {
    for words in commands {
        let finished = shell.run(words).await;
        assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
    }
}

/// Previews a command and then sends it. Returns the exit code and the error of each.
async fn refusals(shell: &Shell, words: &str, dry_run: &str) -> Vec<(Option<i32>, Value)> {
    let mut errors = Vec::new();
    for flag in [dry_run, ""] {
        let finished = shell.run(&format!("{words}{flag} --output json")).await;
        let mut printed: Value = serde_json::from_str(&finished.stdout).expect("JSON");
        errors.push((finished.code, printed["error"].take()));
    }
    errors
}

async fn rescale_a_refunded_spend(shell: &Shell) {
    accept(shell, &["scope create r", "quota set r api_calls unlimited"]).await;
    accept(shell, &["reserve r:api_calls=1e11 --commit", "refund r:api_calls=1e11"]).await;
    for (code, error) in refusals(shell, "resource update api_calls --decimals 18", " --preview").await {
        let reason = error["rejection"]["precondition_failed"]["reason"].as_str();
        assert_eq!((code, reason), (Some(4), Some("DECIMALS_CONFLICT")), "{error}");
    }
}

/// A hold whose commit would overflow at [`HUGE_PRICE`], beside one that accrues.
const PRICED_HOLDS: [&str; 7] = [
    "scope create t",
    "quota set t cost_usd 100",
    "quota set t vcpus 8",
    "quota set t api_calls 1000",
    "price set vcpus 1 --per hour",
    "reserve t:vcpus=1 --commit",
    "reserve t:api_calls=100 --key h",
];

const HUGE_PRICE: &str = "price set api_calls 1e18";

async fn refuse_a_huge_price(shell: &Shell) {
    accept(shell, &PRICED_HOLDS).await;
    let refused = shell.run(HUGE_PRICE).await;
    assert!(refused.code == Some(4) && refused.stderr.contains("lower the price"), "{refused:?}");
    accept(shell, &["commit --hold-key h", "reserve t:vcpus=1"]).await;
}

async fn run_the_first_example(shell: &Shell) {
    let readme = include_str!("../../README.md");
    let (_, rest) = readme.split_once("<!-- first-session -->\n```\n").expect("the first example");
    let mut runs = Vec::new();
    for line in rest.lines().map_while(|line| line.strip_prefix("quorate ")) {
        let words = line.split_once('#').map_or(line, |(words, _)| words);
        runs.push(shell.run(words.trim_end()).await);
    }
    let codes: Vec<_> = runs.iter().map(|finished| finished.code).collect();
    assert_eq!(codes, [0, 0, 0, 3, 0].map(Some), "{runs:?}");
    assert!(runs[3].stderr.contains("short by 12"), "{runs:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_refuse_commands_that_overflow_and_then_run_the_first_example_of_the_readme() {
    for version in OLDEST_SERVED..=NEWEST {
        let cluster = Cluster::start(Settings::default()).await.formed_at(version).await;
        let shell = Shell::new(&cluster);
        rescale_a_refunded_spend(&shell).await;
        refuse_a_huge_price(&shell).await;
        run_the_first_example(&shell).await;
        cluster.converge().await;
        for node in &cluster.nodes {
            assert!(!node.log().contains("panicked"), "node {} at version {version}", node.id);
        }
    }
}

/// The name puts these tests into the step `compat-upgrade`.
mod upgrade {
    use super::*;
    use crate::released;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs a released program in QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_the_overflows_of_version_13_are_replayed_and_its_huge_charge_still_denies() {
        let mut cluster = released::single(13).await;
        let shell = Shell::released(&cluster);
        rescale_a_refunded_spend(&shell).await;
        accept(&shell, &PRICED_HOLDS).await;
        accept(&shell, &[HUGE_PRICE, "commit --hold-key h"]).await;
        assert_eq!(shell.run("reserve t:vcpus=1").await.code, Some(3));

        released::replace_all(&mut cluster).await;
        let shell = Shell::new(&cluster);
        accept(&shell, &["cluster upgrade"]).await;
        for (code, error) in refusals(&shell, "reserve t:vcpus=1", " --check").await {
            assert_eq!(code, Some(3), "{error}");
        }
        run_the_first_example(&shell).await;
        crate::backup::audit(&shell).await;
        assert!(!cluster.nodes[0].log().contains("panicked"));
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs a released program in QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_a_capped_cost_and_a_counter_of_over_28_digits_reach_the_reports_and_the_auditor() {
        let mut cluster = released::single(13).await;
        let shell = Shell::released(&cluster);
        accept(
            &shell,
            &["scope create t", "quota set t api_calls unlimited", "reserve t:api_calls=100 --key h"],
        )
        .await;
        accept(&shell, &["quota set t cost_usd unlimited", HUGE_PRICE]).await;
        released::replace_all(&mut cluster).await;
        let shell = Shell::new(&cluster);
        accept(&shell, &["cluster upgrade", "price set api_calls 9e17"]).await;
        accept(&shell, &["release --hold-key h", "consume t:api_calls=80", "consume t:api_calls=80"]).await;
        accept(&shell, &["price set api_calls 0.000000001", "consume t:api_calls=1"]).await;
        assert!(shell.answer("events list --kind rejected").await.contains("Accrue"));

        cluster.nodes[0].kill();
        cluster.start_node(0);
        let spent = "144000000000000000000.000000001";
        assert_eq!(shell.json("quota get t cost_usd").await["quota"]["counters"]["used"], spent);
        assert_eq!(shell.json("cost report t").await["total"], spent);
        assert!(
            shell.answer("usage series t cost_usd --output json").await.contains("144000000000000000000")
        );
        let export = shell.directory.path().join("events.jsonl");
        let export = export.display();
        accept(
            &shell,
            &["usage denials", &format!("events export -o {export}"), &format!("verify {export}")],
        )
        .await;
        assert!(!cluster.nodes[0].log().contains("panicked"));
    }
}
