//! Prices and exceptions in plan files.

use crate::files::{apply, save};
use crate::imports::single;

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_file_carries_prices_deletions_and_cuts_to_another_cluster() {
    let (first, original) = single().await;
    for words in [
        "scope create o",
        "scope update o --default-template startup",
        "scope create o/a",
        "quota delete o/a memory_gb",
        "quota set o vcpus 1 --force",
        "price set gpu_hours 2",
        "price set gpu_hours 1.5 --scope o/a",
    ] {
        original.answer(words).await;
    }
    let export = original.answer("export --full").await;
    // Two tests that each wait for a second cluster would deadlock.
    drop(first);
    let (_second, copy) = single().await;
    apply(&copy, &save(&copy, "export.yaml", &export)).await;
    assert_eq!(copy.answer("export --full").await, export);
    copy.failure("quota get o/a memory_gb", 1, &[]).await;
    let events = save(&copy, "events", copy.run("events export").await.stdout);
    assert_eq!(copy.run(&format!("verify {events}")).await.code, Some(0));

    let prices = async || copy.answer("export").await.matches("into: cost_usd").count();
    apply(&copy, &(save(&copy, "bare.yaml", "scopes: [{path: o}, {path: o/a}]") + " --prune")).await;
    assert_eq!(prices().await, 2);
    apply(&copy, &save(&copy, "end.yaml", "prices: [{resource: gpu_hours, amount: inherit}]")).await;
    assert_eq!(prices().await, 1);
    let bad = save(&copy, "bad.yaml", "prices:\n- {resource: vcpus, amount: 1}");
    copy.failure(&format!("apply -f {bad}"), 2, &["bad.yaml:2", "per_hour"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prices_and_exceptions_need_the_permissions_of_their_commands() {
    let (_cluster, shell) = single().await;
    for words in ["scope create o", "quota set o vcpus 4", "price set gpu_hours 2 --scope o"] {
        shell.answer(words).await;
    }
    let flag = |made: serde_json::Value| format!("--token {}", made["token"].as_str().expect("a token"));
    let admin = flag(shell.json("auth init").await);
    let manager = flag(shell.json(&format!("{admin} auth key create lead --role manager --scope o")).await);
    let export = shell.answer(&format!("{manager} export o")).await;
    assert!(!export.contains("prices"), "{export}");
    apply(&shell, &format!("{} {manager}", save(&shell, "own.yaml", export))).await;
    for plan in [
        "prices: [{resource: gpu_hours, scope: o, amount: 1}]",
        "oversubscribed_quotas: [{scope: o, resource: vcpus}]\n\
         scopes: [{path: o/a, quotas: [{resource: vcpus, policy: {limit: 9}}]}]",
        "absent_quotas: [{scope: o, resource: vcpus}]",
        "absent_quotas: [{scope: o, resource: memory_gb}]",
    ] {
        let file = save(&shell, "plan.yaml", plan);
        let refused = shell.run(&format!("{manager} apply -f {file} --output json")).await;
        assert!(refused.stdout.contains("PERMISSION_DENIED"), "{plan}: {refused:?}");
        apply(&shell, &format!("{file} {admin}")).await;
    }
    shell.answer(&format!("{admin} quota set o vcpus 4 --force")).await;
    for (limit, code) in [(6, 0), (7, 4)] {
        let file = save(&shell, "child.csv", format!("scope,resource,limit\no/a,vcpus,{limit}"));
        let applied = shell.run(&format!("{manager} apply -f {file}")).await;
        assert_eq!(applied.code, Some(code), "{applied:?}");
    }
}
