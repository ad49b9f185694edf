//! Amounts with units, decimals, and the spellings of words and endpoints, on real processes.

use std::fs;

use quorate::client::v1::batch_command::Command;
use quorate::client::{new_request_id, v1};
use serde_json::Value;

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings, run};

async fn one_node() -> Cluster {
    Cluster::form(Settings { nodes: 1, ..Settings::default() }).await
}

async fn quota(shell: &Shell, words: &str) -> Value {
    shell.json(&format!("quota get {words}")).await["quota"].take()
}

async fn decimals(shell: &Shell, name: &str) -> Value {
    let listed = shell.json("resource list").await;
    let mut resources = listed["resources"].as_array().expect("a list").iter();
    resources.find(|resource| resource["name"] == name).expect("a resource")["decimals"].clone()
}

async fn apply(shell: &Shell, plan: &str) {
    let file = shell.directory.path().join("plan.yaml");
    fs::write(&file, plan).expect("write a plan");
    shell.answer(&format!("apply -f {}", file.display())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_amount_of_every_verb_takes_a_unit() {
    let cluster = one_node().await;
    let shell = Shell::new(&cluster);
    let plan = "
resources: [{name: cache, unit: MiB, decimals: 0, kind: capacity}]
templates: [{name: small, quotas: [{resource: cache, policy: {limit: 1Gi}}]}]
scopes:
  - {path: acme, quotas: [{resource: memory_gb, policy: {limit: 1T, allow_transfer: true}}]}
  - {path: acme/a, template: small}
  - {path: acme/b, quotas: [{resource: memory_gb, policy: {limit: 1_0, soft: 500MB}}]}
";
    apply(&shell, plan).await;
    assert_eq!(quota(&shell, "acme/a cache").await["policy"]["limit"]["amount"], "1024");
    for words in [
        "quota set acme/a memory_gb 16GB --soft 3Gi --burst 20G --max-burst 1h30m --enforcement WARN",
        "quota adjust acme/a memory_gb -500MB",
        "quota transfer memory_gb acme/b acme/a 1e3MB",
        "quota override acme/b memory_gb 2Gi --until 2999-01-01",
        "quota set acme vcpus Unlimited --soft NONE",
    ] {
        shell.answer(words).await;
    }
    let policy = quota(&shell, "acme/a memory_gb").await["policy"].take();
    assert_eq!(
        [&policy["limit"]["amount"], &policy["soft"], &policy["burst"]],
        ["16.5", "3.221225472", "20"]
    );

    let reserve = "reserve acme/a:memory_gb=1Mi..2Gi acme:vcpus=750m --partial";
    let hold = shell.json(reserve).await["hold_id"].take();
    for words in
        ["resize # acme/a:memory_gb=3G", "release # acme/a:memory_gb=1MB", "commit # acme/a:memory_gb=1Ki"]
    {
        shell.answer(&format!("{} --preview", words.replace('#', &hold.to_string()))).await;
        shell.answer(&words.replace('#', &hold.to_string())).await;
    }
    assert_eq!(quota(&shell, "acme/a memory_gb").await["counters"]["used"], "0.000001024");

    shell.failure("reserve acme:vcpus=16GB", 2, &["16GB", "counted in vCPU"]).await;
    shell.failure("reserve acme:vcpus=1,000", 2, &["comma"]).await;
    shell.failure("reserve acme:gravity=1Gi", 1, &["there is no resource gravity"]).await;
    shell.failure("reserve acme/a:cache=1Ki --check", 2, &["resource update cache --decimals 10"]).await;

    let address = cluster.nodes[0].client_address();
    let list = async |endpoint: String| {
        run(&shell.directory, &["--endpoints", &endpoint, "--output", "JSON", "scope", "list"]).await
    };
    assert_eq!(list(format!("http://{address}/")).await.code, Some(0));
    assert!(list(format!("https://{address}")).await.stderr.contains("TLS"));
}

fn register(name: &str, unit: &str) -> Command {
    let kind = v1::ResourceKind::Capacity.into();
    let resource = Some(v1::Resource { name: name.into(), unit: unit.into(), decimals: 0, kind });
    Command::RegisterResource(v1::RegisterResourceRequest { resource, ..Default::default() })
}

fn set(resource: &str, amount: &str) -> Command {
    let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(amount.into())) });
    let policy = Some(v1::Policy { limit, ..Default::default() });
    let (scope, resource) = ("acme".to_owned(), resource.to_owned());
    Command::SetQuota(Box::new(v1::SetQuotaRequest { scope, resource, policy, ..Default::default() }))
}

fn reserve(resource: &str, amount: &str) -> v1::ReserveRequest {
    let line = v1::Line {
        scope: "acme".into(),
        resource: resource.into(),
        amount: amount.into(),
        ..Default::default()
    };
    v1::ReserveRequest { lines: vec![line], ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_converts_by_what_was_registered_just_before_or_in_the_same_call() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    let follower = cluster.nodes[cluster.follower().await].client();
    let reasons = async |atomic, commands: Vec<Command>| {
        let commands =
            commands.into_iter().map(|command| v1::BatchCommand { tag: 0, command: Some(command) });
        let batch = v1::BatchRequest { atomic, commands: commands.collect(), ..Default::default() };
        let results = follower.batch(new_request_id(), batch).await.expect("results").results;
        results.into_iter().map(|result| result.reason).collect::<Vec<_>>()
    };
    for (atomic, name) in [(true, "one"), (false, "other")] {
        // The plain reservation must not overtake the limit that it needs.
        let commands = vec![register(name, "MiB"), set(name, "1Gi"), Command::Reserve(reserve(name, "1024"))];
        assert_eq!(reasons(atomic, commands).await, ["", "", ""]);
        assert_eq!(quota(&shell, &format!("acme {name}")).await["counters"]["available"], "0");
    }
    assert_eq!(
        reasons(true, vec![set("one", "2Gi"), set("none", "1Gi")]).await,
        ["NOT_APPLIED", "UNKNOWN_RESOURCE"]
    );
    // The registration fails, so its unit must not be used.
    assert_eq!(reasons(false, vec![register("one", "bytes"), set("one", "2Gi")]).await[1], "MALFORMED");

    let leader = cluster.nodes[cluster.leader().await].client();
    for round in 0..10 {
        let name = format!("r{round}");
        let commands = [register(&name, "bytes"), set(&name, "4096")]
            .map(|command| v1::BatchCommand { tag: 0, command: Some(command) });
        let batch = v1::BatchRequest { atomic: true, commands: commands.into(), ..Default::default() };
        leader.batch(new_request_id(), batch).await.expect("results");
        let id = new_request_id();
        follower.reserve(id, reserve(&name, "1Ki")).await.expect("a hold");
        assert!(leader.reserve(id, reserve(&name, "1024")).await.expect("the same command").replayed);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_ledger_counts_to_the_byte_and_takes_the_plans_of_an_old_one() {
    let cluster = one_node().await;
    let shell = Shell::new(&cluster);
    apply(
        &shell,
        "{resources: [{name: cost_usd, unit: USD, decimals: 2, kind: budget}], scopes: [{path: acme}]}",
    )
    .await;
    for name in ["memory_gb", "storage_gb", "cost_usd"] {
        assert_eq!(decimals(&shell, name).await, 9, "{name}");
    }
    shell.answer("quota set acme cost_usd 1e18").await;
    shell.answer("reserve acme:cost_usd=999999999999999999.999999998 --commit").await;
    shell.answer("reserve acme:cost_usd=1e-9").await;
    assert_eq!(quota(&shell, "acme cost_usd").await["counters"]["available"], "0.000000001");
    let series = shell.answer("usage series acme cost_usd --output json").await;
    assert!(series.contains("\"999999999999999999.999999999\""), "{series}");
}

/// The name puts these tests into the step `compat-upgrade`.
mod upgrade {
    use super::*;
    use crate::released;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs a released program in QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_an_upgraded_ledger_gets_the_decimals_of_a_new_one() {
        let mut cluster = released::single(12).await;
        let shell = Shell::released(&cluster);
        for words in ["scope create acme", "quota set acme cost_usd 10"] {
            shell.answer(words).await;
        }
        let reserved = shell.json("reserve acme:cost_usd=2.5").await;
        released::replace_all(&mut cluster).await;
        let shell = Shell::new(&cluster);
        let upgraded = shell.run("cluster upgrade").await;
        assert!(upgraded.code == Some(0) && upgraded.stderr.contains("cost_usd from 2 to 9"), "{upgraded:?}");
        assert_eq!(decimals(&shell, "cost_usd").await, 9);
        shell.answer(&format!("commit {} acme:cost_usd=0.0016", reserved["hold_id"])).await;

        cluster.nodes[0].kill();
        cluster.start_node(0);
        assert_eq!(quota(&shell, "acme cost_usd").await["counters"]["available"], "9.9984");
        let before = quota(&shell, &format!("acme cost_usd --at {}", reserved["revision"])).await;
        assert_eq!(before["counters"]["available"], "7.5");
        assert!(shell.answer("history quota acme cost_usd").await.contains("0.0016"));
        assert!(shell.answer("events list --kind Cluster_Upgraded").await.contains("cost_usd from 2 to 9"));
        let export = shell.directory.path().join("events.jsonl");
        fs::write(&export, shell.run("events export").await.stdout).expect("write the export");
        let verified = shell.run(&format!("verify {}", export.display())).await;
        assert_eq!(verified.code, Some(0), "{verified:?}");
    }
}
