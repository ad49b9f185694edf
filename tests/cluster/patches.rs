//! `quota set` and `scope update` change only what they name.

use quorate::client::{new_request_id, v1};
use quorate::proto::FieldMask;
use quorate::proto::v1::quotas_client::QuotasClient;
use serde_json::{Value, json};

use crate::command_line::Shell;
use crate::files::{apply, policy, save};
use crate::harness::{Cluster, Settings};
use crate::imports::single;
use crate::over_time::verify;

const USER: &str = "llm/u1 cost_usd";

fn tier(limit: u32, caps: &str) -> String {
    format!(
        "templates: [{{name: monthly, quotas: [{{resource: cost_usd, policy: {{limit: {limit}, period: month, \
         rollover: 10, caps: [{caps}]}}}}]}}]\n"
    )
}

async fn put_user_on_tier(shell: &Shell) {
    let tree = "scopes: [{path: llm}, {path: llm/u1}]\n\
                rules: [{scope: llm, name: default, pattern: '*', template: monthly, auto_create: 9}]";
    apply(shell, &save(shell, "tier.yaml", tier(300, "20/day, 100/week") + tree)).await;
}

async fn raise_tier(shell: &Shell) {
    apply(shell, &save(shell, "raised.yaml", tier(900, "60/day, 300/week"))).await;
}

/// The limit, the period, the caps and the label caps of a quota.
async fn outline(shell: &Shell, quota: &str) -> Value {
    let policy = policy(shell, quota).await;
    json!([policy["limit"]["amount"], policy["period"], policy["caps"], policy["label_caps"]])
}

#[tokio::test(flavor = "multi_thread")]
async fn quota_set_keeps_what_it_does_not_name_unless_it_replaces() {
    let (_cluster, shell) = single().await;
    put_user_on_tier(&shell).await;
    let large = "5/month,model=large";
    for (flags, expected) in [
        ("500", json!(["500", "month", ["20/day", "100/week"], []])),
        ("--cap 40/day --cap 5/month,model=large", json!(["500", "month", ["40/day", "100/week"], [large]])),
        ("--patch --cap None/weekly", json!(["500", "month", ["40/day"], [large]])),
        ("--cap none --cap 9/hour", json!(["500", "month", ["9/hour"], []])),
        ("--cap 5/month,model=large", json!(["500", "month", ["9/hour"], [large]])),
        ("7 --replace --cap 1/day", json!(["7", "", ["1/day"], []])),
    ] {
        let answer = shell.answer(&format!("quota set {USER} {flags}")).await;
        assert_eq!(outline(&shell, USER).await, expected, "{flags}");
        assert_eq!(
            answer.contains(" lost "),
            flags.contains("--replace") || flags.contains("none "),
            "{answer}"
        );
    }
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flag_for_a_part_of_a_setting_keeps_the_other_parts() {
    let (_cluster, shell) = single().await;
    for words in [
        "scope create a",
        "quota set a cost_usd 9 --period month --tz Asia/Tokyo --cap 2/day --auto-approve 12 --auto-approve-for 1h",
        "quota set a cost_usd --auto-approve 20 --anchor 2026-01-30T15:00:00Z",
    ] {
        shell.answer(words).await;
    }
    let changed = policy(&shell, "a cost_usd").await;
    assert_eq!(changed["auto_approve"], json!({"up_to": "20", "for_ms": 3_600_000}));
    assert_eq!(changed["anchor"], "2026-01-31T00:00:00");
    shell.answer("quota set a cost_usd --period none").await;
    assert_eq!(policy(&shell, "a cost_usd").await["tz"], "Asia/Tokyo");

    shell.answer("quota set a vcpus 2 --burst 4 --max-burst 1h").await;
    shell.failure("quota set a vcpus 8", 2, &["under the effective limit", "--burst none"]).await;
    shell.failure("quota set a vcpus 0", 2, &["could still take the burst of 4"]).await;
    shell.answer("quota set a vcpus 3").await;
    shell.answer("quota set a vcpus 8 --burst none").await;
    shell.answer("quota set a vcpus 0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_patch_creates_a_missing_quota_and_can_be_repeated() {
    let (_cluster, shell) = single().await;
    shell.answer("scope create a").await;
    for words in [
        "quota set a api_calls --rate 5/1s --key rate".to_owned(),
        "quota set a vcpus 8 --autoscale 4..64 --key scaled".to_owned(),
        format!("quota set a cost_usd 9 --cap 2/day --request-id {}", new_request_id()),
    ] {
        for replayed in [false, true] {
            assert_eq!(shell.json(&words).await["replayed"], replayed, "{words}");
        }
    }
    assert_eq!(policy(&shell, "a api_calls").await["rate"], "5/1s");
    assert_eq!(outline(&shell, "a cost_usd").await, json!(["9", "", ["2/day"], []]));
    shell.failure("quota set a api_calls --rate 6/1s --key rate", 4, &["another command"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scope_update_keeps_the_other_labels_and_the_auto_create_of_the_default_rule() {
    let (_cluster, shell) = single().await;
    put_user_on_tier(&shell).await;
    for (flags, labels) in [
        ("--label tier=prepaid", json!({"tier": "prepaid"})),
        ("--label region=eu", json!({"tier": "prepaid", "region": "eu"})),
        ("--patch --label tier-", json!({"region": "eu"})),
        ("--replace --label team=ml", json!({"team": "ml"})),
        ("--no-labels", json!({})),
    ] {
        shell.answer(&format!("scope update llm/u1 {flags}")).await;
        assert_eq!(shell.json("scope get llm/u1").await["scope"]["labels"], labels, "{flags}");
    }
    shell.answer("scope update llm --default-template free").await;
    shell.answer("reserve llm/u2:vcpus=1").await;
    shell.answer("scope update llm --default-template free --auto-create 0").await;
    shell.failure("reserve llm/u3:vcpus=1", 1, &["llm/u3"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_quota_follows_its_tier_in_another_cluster_with_its_exceptions() {
    let (first, original) = single().await;
    put_user_on_tier(&original).await;
    original.answer(&format!("quota set {USER} --cap 40/day --rollover none --tz Asia/Tokyo")).await;
    let export = original.answer("export").await;
    // Two tests that each wait for a second cluster would deadlock.
    drop(first);
    let (_second, copy) = single().await;
    apply(&copy, &save(&copy, "export.yaml", &export)).await;
    assert_eq!(copy.answer("export").await, export);
    raise_tier(&copy).await;
    assert_eq!(outline(&copy, USER).await, json!(["900", "month", ["40/day", "300/week"], []]));
    let raised = policy(&copy, USER).await;
    assert_eq!(json!([raised["rollover"], raised["tz"]]), json!(["", "Asia/Tokyo"]));
    verify(&copy).await;

    let plan =
        |policy: &str| format!("exceptions:\n- {{scope: llm/u1, resource: cost_usd, policy: {{{policy}}}}}");
    let file = save(&copy, "limit.yaml", plan("limit: 5"));
    copy.failure(&format!("apply -f {file}"), 2, &["limit.yaml:2", "sets limit"]).await;
    let flag = |made: Value| format!("--token {}", made["token"].as_str().expect("a token"));
    let admin = flag(copy.json("auth init").await);
    let manager = async |name: &str, scope: &str| {
        flag(copy.json(&format!("{admin} auth key create {name} --role manager --scope {scope}")).await)
    };
    let file = save(&copy, "soft.yaml", plan("soft: 5"));
    copy.failure(&format!("{} apply -f {file}", manager("own", "llm/u1").await), 6, &["own_limit"]).await;
    apply(&copy, &format!("{file} {}", manager("above", "llm").await)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_at_version_16_takes_patches_and_refuses_the_fields_of_17() {
    let cluster = Cluster::start(Settings { nodes: 1, ..Settings::default() }).await.formed_at(16).await;
    let shell = Shell::new(&cluster);
    put_user_on_tier(&shell).await;
    for words in [
        "quota set llm cost_usd 5000 --period month --cap 900/day",
        "quota set llm cost_usd 6000",
        "quota set llm/u1 cost_usd --soft 100",
        "scope update llm/u1 --label region=eu",
    ] {
        shell.answer(words).await;
    }
    assert_eq!(outline(&shell, "llm cost_usd").await, json!(["6000", "month", ["900/day"], []]));
    apply(&shell, &save(&shell, "export.yaml", shell.answer("export").await)).await;

    let one_cap = format!("quota set {USER} --cap 40/day");
    let refusal = "Policy.cap_changes needs cluster version 17 and the cluster is at 16";
    shell.failure(&one_cap, 4, &[refusal, "quorate cluster upgrade"]).await;
    let plan =
        save(&shell, "plan.yaml", "exceptions: [{scope: llm/u1, resource: cost_usd, policy: {soft: 5}}]");
    shell.failure(&format!("apply -f {plan}"), 4, &["Plan.exceptions needs cluster version 17"]).await;
    // Without our client, which checks the version first.
    for validate_only in [false, true] {
        let request = v1::SetQuotaRequest {
            request_id: new_request_id().to_string(),
            scope: "llm/u1".into(),
            resource: "cost_usd".into(),
            policy: Some(v1::Policy { cap_changes: vec!["40/day".into()], ..Default::default() }),
            update_mask: Some(FieldMask { paths: vec!["cap_changes".into()] }),
            validate_only,
            ..Default::default()
        };
        let refused =
            QuotasClient::new(cluster.nodes[0].channel()).set_quota(request).await.expect_err("too new");
        assert_eq!(refused.code(), tonic::Code::FailedPrecondition);
        assert!(refused.message().contains(refusal), "{refused}");
    }
    assert_eq!(policy(&shell, USER).await["caps"], json!(["20/day", "100/week"]));

    cluster.client(0).upgrade_cluster(0).await.expect("the cluster is upgraded");
    shell.answer(&one_cap).await;
    raise_tier(&shell).await;
    assert_eq!(outline(&shell, USER).await, json!(["900", "month", ["40/day", "300/week"], []]));
}
