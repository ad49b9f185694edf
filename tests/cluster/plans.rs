//! `diff`, `apply` and `export` beyond one atomic command, and pruning.

use std::fmt::Write as _;

use quorate::client::new_request_id;

use crate::command_line::Shell;
use crate::forwarder::Forwarder;
use crate::harness::{Cluster, Settings, run};

const RESOURCES: [&str; 4] = ["vcpus", "memory_gb", "storage_gb", "instances"];

fn write(shell: &Shell, name: &str, text: &str) -> String {
    let file = shell.directory.path().join(name);
    std::fs::write(&file, text).expect("the file is written");
    file.display().to_string()
}

/// Tenants that share the limits of their root exactly.
fn tenants(count: usize, each: usize) -> String {
    let quotas =
        |limit: usize| RESOURCES.map(|name| format!("{{resource: {name}, policy: {{limit: {limit}}}}}"));
    let mut text = "scopes:\n".to_owned();
    let root = quotas(count * each).join(", ");
    writeln!(text, "- {{path: org, child_policy: sum_within_parent, quotas: [{root}]}}").expect("text");
    for tenant in 0..count {
        writeln!(text, "- {{path: org/t{tenant}, quotas: [{}]}}", quotas(each).join(", ")).expect("text");
    }
    text
}

async fn compare_apply_export_and_prune(count: usize) {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let run = async |words: String| shell.run(&format!("{words} --timeout 10m")).await;
    let text = tenants(count, 2);
    let file = write(&shell, "plan.yaml", &text);
    let changes = (count + 1) * 5;

    let last = "- {path: org/last, quotas: [{resource: vcpus, policy: {limit: 1}}]}\n";
    let refused = run(format!("apply -f {}", write(&shell, "wrong.yaml", &(text + last)))).await;
    assert!(refused.code == Some(4) && refused.stderr.contains("below org"), "{refused:?}");
    let diff = run(format!("diff -f {file} --output json")).await;
    assert_eq!(diff.code, Some(5), "{diff:?}");
    let json: serde_json::Value = serde_json::from_str(&diff.stdout).expect("JSON");
    let listed = json["would_write"].as_array().map(Vec::len);
    assert_eq!((&json["changed"], listed), (&changes.into(), Some(changes)));

    let applied = run(format!("apply -f {file} --key import --request-id {}", new_request_id())).await;
    assert!(applied.stdout.starts_with(&format!("applied: {changes} changes in ")), "{applied:?}");
    assert!(applied.stderr.contains("not atomic") && applied.stderr.contains("part 2 of"), "{applied:?}");

    let exported = run("export org".into()).await;
    let same = run(format!("diff --prune -f {}", write(&shell, "export.yaml", &exported.stdout))).await;
    assert!(same.code == Some(0) && same.stdout.starts_with("no difference"), "{same:?}");

    // Only what differs is sent: the root, and the tenants that go.
    let fewer = write(&shell, "fewer.yaml", &tenants(count - 3, 2));
    let reused = run(format!("apply --prune -f {fewer} --key import")).await;
    assert!(reused.code == Some(4) && reused.stderr.contains("was used for another command"), "{reused:?}");
    let pruned = run(format!("apply --prune -f {fewer}")).await;
    assert!(pruned.stdout.starts_with("applied: 7 changes"), "{pruned:?}");
    let repeat = run(format!("apply -f {file} --key import")).await;
    assert!(repeat.stdout.starts_with("applied: nothing to change"), "{repeat:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_just_beyond_one_command_goes_in_parts() {
    compare_apply_export_and_prune(1_700).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_plan_of_200_000_quotas_goes_in_parts() {
    compare_apply_export_and_prune(50_000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_whose_connection_is_cut_starts_over() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let file = write(&shell, "plan.yaml", &tenants(1_700, 2));
    for (verb, code, said) in [("diff", 5, "8505 to change"), ("apply", 0, "applied: 8505 changes")] {
        let proxy = Forwarder::cutting_once(&cluster.nodes[0].client_address(), Some(100_000)).await;
        let line = [verb, "-f", &file, "--endpoints", &proxy.address, "--timeout", "10m"];
        let finished = run(&shell.directory, &line).await;
        assert!(finished.code == Some(code) && finished.stdout.starts_with(said), "{finished:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_on_a_tier_go_in_parts_and_their_export_is_compact() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let run = async |words: String| shell.run(&format!("{words} --timeout 10m")).await;
    let tenants = (0..1_700).map(|tenant| format!("- {{path: saas/t{tenant}, template: startup}}\n"));
    let file = write(&shell, "tier.yaml", &format!("scopes:\n- path: saas\n{}", tenants.collect::<String>()));
    let diff = run(format!("diff -f {file}")).await;
    assert!(diff.code == Some(5) && diff.stdout.contains("quotas to create: 8500"), "{diff:?}");
    let applied = run(format!("apply -f {file}")).await;
    assert!(applied.stdout.starts_with("applied: 11901 changes in 2 parts"), "{applied:?}");
    let exported = run("export saas --output json".into()).await;
    let json: serde_json::Value = serde_json::from_str(&exported.stdout).expect("JSON");
    assert_eq!(
        (&json["scopes"][1400]["template"], json["scopes"][1400].get("quotas")),
        (&"startup".into(), None)
    );
    let one = write(&shell, "one.yaml", "scopes:\n- path: saas\n- {path: saas/t7, template: startup}\n");
    let pruned = run(format!("apply --prune -f {one}")).await;
    assert!(pruned.stdout.starts_with("applied: 1699 changes"), "{pruned:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_is_atomic_repeatable_and_spares_what_an_export_cut_off() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    for path in ["acme", "acme/ml", "acme/ml/alice", "acme/old", "other"] {
        shell.answer(&format!("scope create {path}")).await;
    }
    shell.answer("quota set acme/old vcpus 4").await;
    let shallow = write(&shell, "shallow.yaml", &shell.answer("export acme --depth 1").await);
    shell.answer(&format!("diff --prune -f {shallow}")).await;
    shell
        .failure(
            &format!("apply --prune -f {}", write(&shell, "empty.yaml", "scopes: []")),
            2,
            &["plan is empty"],
        )
        .await;

    let file = write(&shell, "plan.yaml", "scopes:\n- path: acme\n- {path: acme/ml, template: free}\n");
    let hold = shell.json("reserve acme/old:vcpus=1").await["hold_id"].clone();
    shell.failure(&format!("apply --prune -f {file}"), 4, &["cannot prune scope acme/old", "vcpus"]).await;
    shell.answer(&format!("release {hold}")).await;
    let diff = shell.run(&format!("diff --prune -f {file}")).await;
    assert!(diff.code == Some(5) && diff.stdout.contains("deleted scope acme/ml/alice"), "{diff:?}");
    let apply = format!("apply --prune -f {file} --request-id {}", new_request_id());
    assert_eq!(shell.json(&apply).await["changed"], 8);
    assert_eq!(shell.json(&apply).await["replayed"], true);
    shell.answer("scope get other").await;
    let events = shell.directory.path().join("events").display().to_string();
    assert_eq!(shell.run(&format!("events export -o {events}")).await.code, Some(0));
    assert_eq!(shell.run(&format!("verify {events}")).await.code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn pruning_names_the_rows_rules_and_prices_that_it_keeps() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let notes = async |name, text: &str, flags| {
        let applied = shell.run(&format!("apply --prune -f {}{flags}", write(&shell, name, text))).await;
        assert_eq!(applied.code, Some(0), "{applied:?}");
        applied.stderr
    };
    let table = "scope,resource,limit\nann,vcpus,1\n";
    for _ in 0..2 {
        assert!(
            !notes("f.csv", &format!("{table}bob,vcpus,1"), " --under staff").await.contains("--prune keeps")
        );
    }
    assert!(notes("f.csv", table, " --under staff").await.contains("keeps the scope staff/bob,"));

    let bare = "scopes: [{path: llm}]\n";
    let whole = format!(
        "{bare}rules: [{{scope: llm, name: all, template: startup}}]\n\
         prices: [{{resource: vcpus, scope: llm, amount: 1, per_hour: true}}]"
    );
    for _ in 0..2 {
        assert!(!notes("p.yaml", &whole, "").await.contains("--prune keeps"));
    }
    let said = notes("p.yaml", bare, "").await;
    assert!(said.contains("the rule all at llm,") && said.contains("the price of vcpus at llm,"), "{said}");
}
