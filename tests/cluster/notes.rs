//! Answers name the side effects of a command, and the booking that is in its way.

use quorate::client::v1::ledger_client::LedgerClient;
use quorate::client::{new_request_id, v1};

use crate::command_line::Shell;
use crate::files::save;
use crate::harness::{Cluster, Settings};

#[tokio::test(flavor = "multi_thread")]
async fn notes_reach_the_callers_that_see_their_scope() {
    let cluster = Cluster::form(Settings { nodes: 3, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    for words in [
        "scope create o",
        "scope create o/a",
        "scope create o/a/u",
        "quota set o api_calls 100 --period month",
    ] {
        shell.answer(words).await;
    }
    for words in ["quota set o api_calls 100 --replace --preview", "quota set o api_calls 100 --replace"] {
        let answer = shell.answer(words).await;
        assert!(answer.contains("note: o api_calls lost these settings: period month;"), "{answer}");
    }
    shell.answer("quota set o api_calls 0 --at +1d").await;
    let flag = |made: serde_json::Value| format!("--token {}", made["token"].as_str().expect("a token"));
    let admin = flag(shell.json("auth init").await);
    let manager = flag(shell.json(&format!("{admin} auth key create lead --role manager --scope o/a")).await);
    let hidden = shell.answer(&format!("{manager} quota set o/a/u api_calls 10")).await;
    assert!(!hidden.contains("note"), "{hidden}");
    let told = shell.json(&format!("{admin} quota set o/a/u api_calls 20")).await;
    assert!(told["notes"][0].as_str().is_some_and(|note| note.contains("takes effect anyway")), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pattern_that_is_taken_literally_is_named_in_the_answer_and_its_preview() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    let plan = |name, text: &str| format!("apply -f {}", save(&shell, name, text));
    let template =
        "templates: [{name: t, quotas: [{resource: vcpus, policy: {limit: 1}}]}]\nscopes: [{path: o}]";
    for words in [
        &plan("template.yaml", template),
        "price set api_calls 1 --label model=big[1m]",
        "quota set o api_calls 9 --cap 5/day,session=*",
        "rule put plain --scope o --template t --selector tier=a,env!=b",
    ] {
        assert!(!shell.answer(words).await.contains("looks like"), "{words}");
    }
    for (words, said) in [
        ("price set api_calls 1 --label model=a;b", "model=a;b looks like a list"),
        ("quota set o api_calls 9 --cap 5/day,model=a|b", "model=a|b looks like a pattern"),
        ("rule put r --scope o --template t --selector env=b,tier!=a|b", "tier=a|b looks like a pattern"),
        ("scope create o/*", "o/* looks like a pattern"),
        (
            &plan("prices.yaml", "prices: [{resource: api_calls, amount: 2, labels: {model: '*'}}]"),
            "model=* looks",
        ),
    ] {
        let preview =
            words.strip_prefix("apply").map_or(format!("{words} --preview"), |it| format!("diff{it}"));
        for words in [&preview, words] {
            let finished = shell.run(words).await;
            assert!(finished.stdout.contains(&format!("note: {said}")), "{words}: {finished:?}");
        }
    }
    for words in [
        "price set api_calls 1 --label model=big-*",
        "rule put r --scope o --template t --selector tier=pro-*",
    ] {
        shell.failure(words, 2, &["not a wildcard"]).await;
    }
    shell.answer("price set api_calls inherit --label model=*").await;
    for row in ["o/team-*,vcpus,1,", "o,api_calls,1,\"5/day,model=a|b\""] {
        let words = plan("rows.csv", &format!("scope,resource,limit,caps\n{row}"));
        shell.failure(&words, 2, &["rows.csv:2", "looks like a pattern"]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refund_that_names_a_job_is_refused_and_one_by_charge_is_not() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    for words in ["scope create o", "quota set o api_calls 9", "price set api_calls 1"] {
        shell.answer(words).await;
    }
    let charge = shell.json("consume o:api_calls=2 --job first").await["charge_id"].clone();
    shell.answer("consume o:api_calls=3 --job second").await;
    shell.failure("refund o:api_calls=2 --job first", 2, &["does not select", "charge list"]).await;
    shell.answer(&format!("refund --charge {charge}")).await;
    assert_eq!(shell.json("quota get o api_calls").await["quota"]["counters"]["used"], "3");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_behind_a_hold_that_can_be_renewed_names_no_time() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    for words in ["scope create o", "quota set o vcpus 8", "reserve o:vcpus=8 --ttl 10m --key job"] {
        shell.answer(words).await;
    }
    let denial = shell.run("reserve o:vcpus=1").await.stderr;
    assert!(denial.contains("to wait: add --wait"), "{denial}");
    assert!(!denial.contains("fits at"), "{denial}");
    shell.answer("release --hold-key job").await;
    shell.answer("reserve o:vcpus=8 --ttl 10m --for 3h").await;
    shell.failure("reserve o:vcpus=1", 3, &["fits at"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_denied_renewal_names_the_next_booking_and_not_its_own() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create o").await;
    shell.answer("quota set o vcpus 8").await;
    let id = |made: serde_json::Value| made["booking_id"].to_string().replace('"', "");
    let own = id(shell.json("booking create o:vcpus=8 --until +1h").await);
    let next = id(shell.json("booking create o:vcpus=8 --from +2h --until +3h").await);
    shell.answer(&format!("reserve o:vcpus=8 --booking {own} --key job")).await;
    shell.failure("renew --hold-key job 4h", 3, &[&format!("booking {next}")]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_tells_the_remaining_budget_with_each_answer() {
    let cluster = Cluster::form(Settings { nodes: 3, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create o").await;
    shell.answer("quota set o cost_usd 50").await;
    let mut follower = LedgerClient::new(cluster.nodes[cluster.follower().await].channel());
    for left in (0..50).rev() {
        let line = v1::Line {
            scope: "o".into(),
            resource: "cost_usd".into(),
            amount: "1".into(),
            ..Default::default()
        };
        let request_id = new_request_id().to_string();
        let request =
            v1::ReserveRequest { request_id, lines: vec![line], report_budget: true, ..Default::default() };
        assert_eq!(
            follower.reserve(request).await.expect("room").into_inner().remaining_budget,
            left.to_string()
        );
    }
}
