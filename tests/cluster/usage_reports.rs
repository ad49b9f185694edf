//! Cost reports show use whatever it cost, under the teams where it happened.

use crate::invoices::{csv, run_all, with_tokens};

#[tokio::test(flavor = "multi_thread")]
async fn a_report_has_the_tokens_calls_and_reported_cost_of_paid_and_free_models() {
    let (_cluster, shell) = with_tokens().await;
    let commands = [
        "price markup 10% --scope o",
        "reserve o/a:input_tokens=4321 o/a:output_tokens=99 --cost 1 --label model=paid --key one",
        "commit --hold-key one --actual o/a:input_tokens=4321 o/a:output_tokens=9 --cost 0.7",
        "reserve o/a:input_tokens=1000 --cost 0.3 --label model=paid --key whole",
        "commit --hold-key whole",
        "reserve o/b:input_tokens=50 --cost 0 --label model=free --key free",
        "commit --hold-key free --actual o/b:input_tokens=40 --cost 0",
        "reserve o/b:output_tokens=7 --label model=free --key unpriced",
        "commit --hold-key unpriced",
        "reserve o/b:input_tokens=5 --cost 9 --label model=paid --key unused",
        "release --hold-key unused",
    ];
    run_all(&shell, &commands).await;
    let header = "cost_usd,calls,reported_cost,input_tokens,output_tokens";
    assert_eq!(csv(&shell, "o").await, [&format!("scope,{header}"), "o/a,1.1,2,1,5321,9", "o/b,0,2,0,40,7"]);
    assert_eq!(
        csv(&shell, "o --by label:model --by resource").await,
        [
            "label:model,resource,quantity,unit_price,cost_usd,credits_paid,calls,reported_cost",
            "free,input_tokens,40,,0,0,1,0",
            "free,output_tokens,7,,0,0,1,0",
            "paid,cost_usd,,,1.1,0,2,1",
            "paid,input_tokens,5321,,0,0,2,0",
            "paid,output_tokens,9,,0,0,1,0",
        ]
    );
    assert_eq!(csv(&shell, "o --label model=free").await[1..], ["o/b,0,2,40,7"]);
    assert_eq!(csv(&shell, "o --label model=free --label team=ml").await.len(), 1);
    assert_eq!(csv(&shell, "o --label team=").await.len(), 3);

    // These calls pay list prices, and the first one creates its scope.
    let commands = [
        "scope create list",
        "quota set list input_tokens unlimited",
        "price set input_tokens 0.01 --scope list",
        "rule put users --scope list --path * --template enterprise --auto-create 5",
        "consume list/ada:input_tokens=100 --cost 7e-1",
        "reserve list/ada:input_tokens=900 --cost 5 --key listed",
        "commit --hold-key listed --actual list/ada:input_tokens=200 --cost 1.5",
        "consume list/ada:input_tokens=1",
    ];
    run_all(&shell, &commands).await;
    assert_eq!(csv(&shell, "list").await[1..], ["list/ada,3.01,3,2.2,301"]);
    shell.failure("cost report o --label model=a --label model=b", 2, &["model"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn accrued_hours_equal_their_budget_with_and_without_a_price() {
    let (_cluster, shell) = with_tokens().await;
    let commands = [
        "quota set o concurrent_gpus 640000",
        "quota set o gpu_hours unlimited",
        "price set concurrent_gpus 1 --per hour --into gpu_hours",
        "price set gpu_hours 1.37 --scope o/b",
        "reserve o/a:concurrent_gpus=300000 o/b:concurrent_gpus=300001 --key job",
        "release --hold-key job",
    ];
    run_all(&shell, &commands).await;
    let report = shell.json("cost report o --by month --by scope --by resource").await;
    let lines = report["lines"].as_array().expect("lines");
    assert_eq!(lines.len(), 2, "{report}");
    let holders = shell.json("usage tree o").await.to_string();
    for line in lines {
        assert_eq!((&line["groups"][2], &line["calls"]), (&"gpu_hours".into(), &0.into()));
        assert!(holders.contains(&line["quantity"].to_string()), "{line} {holders}");
    }
    assert_eq!((lines[0]["cost"] == "0", &lines[1]["unit_price"]), (true, &"1.37".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn use_and_its_refund_stay_with_the_team_and_a_user_keeps_the_whole_history() {
    let (_cluster, shell) = with_tokens().await;
    run_all(&shell, &["scope create o/a/ada", "price set input_tokens 0.01"]).await;
    let charge = shell.json("consume o/a/ada:input_tokens=500").await["charge_id"].take();
    let commands = [
        "scope move o/a/ada o/b/ada",
        "scope rename o/b/ada lovelace",
        "consume o/b/lovelace:input_tokens=70",
        &format!("refund --charge {charge} o/b/lovelace:input_tokens=100"),
        "scope rename o/a red",
        "scope rename o org",
    ];
    run_all(&shell, &commands).await;
    for rebuilds in [false, true] {
        if rebuilds {
            shell.answer("projection rebuild costs").await;
        }
        assert_eq!(csv(&shell, "org").await[1..], ["org/red,4,1,400", "org/b,0.7,1,70"]);
        assert_eq!(csv(&shell, "org/red").await[1..], ["org/red/ada,4,1,400"]);
        assert_eq!(csv(&shell, "org/b/lovelace").await[1..], ["org/b/lovelace,4.7,2,470"]);
    }
    shell.answer("scope delete org/b --recursive").await;
    assert_eq!(csv(&shell, "org").await[1..], ["org/red,4,1,400", "org/b,0.7,1,70"]);
}
