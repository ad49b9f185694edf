//! Spending, periods, rates, cost and bookings through the program.

use serde_json::Value;

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings, eventually};

async fn one_node() -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    (cluster, shell)
}

async fn quota(shell: &Shell, resource: &str) -> Value {
    shell.json(&format!("quota get acme {resource}")).await["quota"].take()
}

/// Writes a file, and returns its path.
pub fn save(shell: &Shell, name: &str, text: &str) -> String {
    let path = shell.directory.path().join(name);
    std::fs::write(&path, text).expect("written");
    path.display().to_string()
}

pub async fn verify(shell: &Shell) {
    let file = shell.directory.path().join("events").display().to_string();
    shell.answer(&format!("events export -o {file}")).await;
    let verified = shell.run(&format!("verify {file}")).await;
    assert_eq!(verified.code, Some(0), "{verified:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_priced_budget_is_spent_refunded_reset_and_reported() {
    let (_cluster, shell) = one_node().await;
    shell.answer("quota set acme api_calls 10 --period 1000w").await;
    shell.answer("price set api_calls 0.5").await;
    assert_eq!(shell.json("price list").await["prices"][0]["amount"], "0.5");
    shell.failure("price set api_calls 1 --at 2020-01-01", 4, &[]).await;
    for words in ["--preview", "--key a", "--key a"] {
        shell.answer(&format!("consume acme:api_calls=8 {words}")).await;
    }
    shell.failure("consume acme:api_calls=3", 3, &["period limit"]).await;
    shell.failure("refund acme:api_calls=9", 4, &[]).await;
    shell.answer("refund acme:api_calls=2").await;
    let hold = shell.json("reserve acme:api_calls=1").await["hold_id"].take();
    shell.answer(&format!("commit {hold} acme:api_calls=6 --close --force")).await;
    assert_eq!(quota(&shell, "api_calls").await["counters"]["used"], "12");
    shell.answer("quota reset acme api_calls").await;
    let reset = quota(&shell, "api_calls").await;
    assert_eq!((&reset["counters"]["used"], &reset["period"]["lifetime_used"]), (&"0".into(), &"12".into()));
    assert_eq!(shell.json("cost report acme").await["total"], "6");
    assert_eq!(
        shell.run("cost report acme --by resource --csv").await.stdout,
        "resource,cost_usd,quantity,calls\napi_calls,6,12,2\n"
    );
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_booking_keeps_its_room_until_it_is_cancelled() {
    let (_cluster, shell) = one_node().await;
    shell.answer("quota set acme vcpus 8").await;
    let id =
        shell.json("booking create acme:vcpus=6 --until +1h --purpose training").await["booking_id"].take();
    assert!(shell.answer("booking list acme").await.contains("training"));
    shell.failure("booking create acme:vcpus=3 --until +1h", 3, &[]).await;
    shell.failure("reserve acme:vcpus=3", 3, &["booked"]).await;
    shell.failure(&format!("reserve acme:vcpus=7 --booking {id}"), 4, &[]).await;
    shell.answer(&format!("reserve acme:vcpus=2 --booking {id}")).await;
    assert!(shell.answer(&format!("booking get {id}")).await.contains("(2 drawn)"));
    shell.failure("quota set acme vcpus 4", 4, &[]).await;
    assert!(shell.answer("quota set acme vcpus 4 --force").await.contains(&format!("no longer fit: {id}")));
    shell.answer(&format!("booking cancel {id}")).await;
    shell.failure(&format!("booking get {id}"), 1, &[]).await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn periods_and_rates_survive_an_export_and_a_table() {
    let (_cluster, shell) = one_node().await;
    shell.answer(concat!("diff -f ", env!("CARGO_MANIFEST_DIR"), "/examples/shipped-tiers.yaml")).await;
    shell.failure("quota set acme api_calls", 2, &["give LIMIT or an option"]).await;
    shell
        .answer("quota set acme api_calls 9 --period month --anchor 2026-01-31 --tz Asia/Tokyo --rate 5/1s")
        .await;
    let exported = shell.answer("export acme").await;
    assert!(exported.contains("tz: Asia/Tokyo") && !exported.contains("tz_rule"), "{exported}");
    shell.answer(&format!("diff -f {}", save(&shell, "plan.yaml", &exported))).await;
    let table = save(&shell, "rows.csv", "scope,resource,limit,period\nacme,api_calls,9,none\n");
    assert_eq!(shell.run(&format!("apply -f {table}")).await.code, Some(0));
    let policy = quota(&shell, "api_calls").await["policy"].take();
    assert_eq!((&policy["tz"], &policy["rate"]), (&"".into(), &"5/1s".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_bucket_stays_empty_over_a_leader_change_and_a_restart() {
    let mut cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    for words in
        ["scope create acme", "quota set acme api_calls unlimited --rate 2/1d", "consume acme:api_calls=2"]
    {
        shell.answer(words).await;
    }
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    cluster.leader().await;
    shell.failure("consume acme:api_calls=1", 3, &["rate"]).await;
    cluster.start_node(leader);
    cluster.converge().await;
    shell.failure("consume acme:api_calls=1", 3, &["rate"]).await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn counted_denials_show_up_in_their_quota() {
    let (_cluster, shell) = one_node().await;
    shell.answer("quota set acme api_calls 0 --count-denials").await;
    shell.failure("consume acme:api_calls=1", 3, &[]).await;
    eventually("it is counted", async || {
        (quota(&shell, "api_calls").await["denials_counted"] == 1).then_some(())
    })
    .await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_series_keeps_its_local_time_and_the_room_of_every_window() {
    let (_cluster, shell) = one_node().await;
    shell.answer("quota set acme vcpus 8").await;
    // Daylight saving begins on March 11, 2040.
    let window = "--from 2040-03-10T14:00:00Z --until 2040-03-10T15:00:00Z";
    let series =
        format!("booking create acme:vcpus=6 {window} --repeat daily --count 3 --tz America/New_York");
    let id = shell.json(&series).await["booking_id"].take();
    let on_the_last_day = |hour: u32| {
        format!(
            "booking create acme:vcpus=3 --from 2040-03-12T{hour}:00:00Z --until 2040-03-12T{hour}:30:00Z"
        )
    };
    shell.failure(&on_the_last_day(13), 3, &[]).await;
    shell.answer(&on_the_last_day(14)).await;
    // Only its second window is in the way.
    let weekly = "booking create acme:vcpus=3 --from 2040-03-04T13:00:00Z --until 2040-03-04T14:00:00Z \
                  --repeat weekly --count 2";
    shell.failure(weekly, 3, &[]).await;
    shell.answer(&format!("booking cancel {id}")).await;
    shell.answer(weekly).await;
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capacity_accrues_a_priced_budget_until_it_is_dry() {
    let (_cluster, shell) = one_node().await;
    for words in [
        "quota set acme concurrent_gpus 8",
        "quota set acme gpu_hours 100",
        "price set gpu_hours 2",
        // One for each millisecond.
        "price set concurrent_gpus 3600000 --per hour --into gpu_hours",
    ] {
        shell.answer(words).await;
    }
    shell.failure("reserve acme:concurrent_gpus=1 --ttl 1s", 3, &["gpu_hours"]).await;
    let hold = shell.json("reserve acme:concurrent_gpus=1 --commit").await["hold_id"].take();
    eventually("the budget is dry", async || {
        shell.answer("events list --output json").await.contains("budget_exhausted").then_some(())
    })
    .await;
    shell.failure("reserve acme:concurrent_gpus=1 --commit", 3, &["gpu_hours"]).await;
    shell.answer(&format!("release {hold}")).await;
    let used = quota(&shell, "gpu_hours").await["counters"]["used"].take();
    let used: u64 = used.as_str().and_then(|used| used.parse().ok()).expect("a whole number");
    assert!(used >= 100, "{used}");
    assert_eq!(shell.json("cost report acme").await["total"], (2 * used).to_string());
    verify(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_file_prices_spends_refunds_resets_and_books() {
    const COMMANDS: &str = r#"
{"set_price": {"resource": "api_calls", "amount": 0.5}}
{"consume": {"lines": [{"scope": "acme", "resource": "api_calls", "amount": 8}]}}
{"refund": {"lines": [{"scope": "acme", "resource": "api_calls", "amount": 2}]}}
{"reset_quota": {"scope": "acme", "resource": "api_calls"}}
{"consume": {"lines": [{"scope": "acme", "resource": "api_calls", "amount": 10}]}}
{"create_booking": {"lines": [{"scope": "acme", "resource": "vcpus", "amount": 6}], "start_ms": 2208988800000, "end_ms": 2208992400000, "repeat": "RECURRENCE_DAILY", "count": 2, "tz": "Asia/Tokyo"}}
"#;
    for flag in ["", " --atomic"] {
        let (_cluster, shell) = one_node().await;
        shell.answer("quota set acme api_calls 10 --period 1000w").await;
        shell.answer("quota set acme vcpus 8").await;
        let batch = format!("batch -f {} --key once{flag}", save(&shell, "commands", COMMANDS));
        let results = shell.answer(&batch).await;
        // A repeat does nothing twice.
        shell.answer(&batch).await;
        let bookings = shell.json("booking list acme").await["bookings"].take();
        assert_eq!(bookings.as_array().map(Vec::len), Some(1), "{bookings}");
        assert_eq!(bookings[0]["windows"].as_array().map(Vec::len), Some(2), "{bookings}");
        let id = &bookings[0]["booking_id"];
        assert!(results.contains(&format!("booked: booking {id} ")), "{results}");

        // The budget is spent: on its own the cancellation stands, and in an atomic batch it does not.
        let mixed = format!(
            r#"{{"cancel_booking": {{"booking_id": {id}}}}}
{{"consume": {{"lines": [{{"scope": "acme", "resource": "api_calls", "amount": 1}}]}}}}"#
        );
        let denied = shell.run(&format!("batch -f {}{flag}", save(&shell, "mixed", &mixed))).await;
        assert!(denied.code == Some(3) && denied.stdout.contains("period limit"), "{denied:?}");
        assert_eq!(shell.run(&format!("booking get {id}")).await.code, Some(flag.is_empty().into()));

        let spent = quota(&shell, "api_calls").await;
        assert_eq!(
            (&spent["counters"]["used"], &spent["period"]["lifetime_used"]),
            (&"10".into(), &"16".into())
        );
        assert_eq!(shell.json("cost report acme").await["total"], "8");
        verify(&shell).await;
    }
}
