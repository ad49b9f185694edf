//! Every long read on an aged ledger, beside writes.

use std::process::Stdio;
use std::time::Duration;

use futures_util::future::join_all;
use quorate::client::{Client, new_request_id, v1};
use quorate_base::clock::{Clock as _, SystemClock};
use quorate_ledger::value::{Calendar, Every};
use serde_json::Value;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::backup::{file, renew, restore_all};
use crate::command_line::Shell;
use crate::harness::{Cluster, Node, Settings};

const INVOICE: &str =
    "cost report demo-llm --by month --by scope --by label:model --by resource --tz Europe/Berlin --csv";

const HOUR: u64 = 3_600_000;

fn utc(ms: u64) -> String {
    jiff::Timestamp::from_second(ms as i64 / 1_000).expect("a time").to_string()
}

async fn aged(program: &str, days: u32, users: u32, ids: &[u64]) -> (Cluster, Shell) {
    let mut cluster = Cluster::start(Settings { nodes: 0, ..Settings::default() }).await;
    renew(&mut cluster, ids);
    cluster.nodes.iter_mut().for_each(|node| node.run_as(program.into()));
    let shell = Shell::new(&cluster);
    let backup = file(&shell, "aged.backup");
    let mut generator = Command::new("scripts/aged-ledger.sh");
    generator.args([&backup, &days.to_string(), &users.to_string()]).env("QUORATE_BIN", program);
    let made = generator.output().await.expect("the script runs");
    assert!(made.status.success(), "{made:?}");
    let shell = restore_all(&mut cluster, &shell, &backup).await;
    (cluster, shell)
}

fn reads(shell: &Shell) -> Vec<String> {
    let plan = crate::files::save(shell, "lower.csv", "scope,resource,limit\ndemo-gpus/speech,gpus,24\n");
    [
        INVOICE,
        "cost report demo-llm --by day --by label:model",
        "cost report demo-gpus --by label:uid --from 90d",
        "usage tree",
        "usage series demo-llm cost_usd --by hour",
        "usage holders demo-gpus gpus",
        "usage denials",
        "quota list",
        "quota list demo-gpus --at=-2d",
        "hold list",
        "export",
        "history quota demo-gpus gpus",
        "events list --since 2d --kind epoch_started",
        "insight forecast demo-gpus",
        "insight anomalies demo-gpus",
        "insight trends demo-gpus",
        "insight recommend demo-gpus",
        &format!("insight what-if -f {plan} --since 2d"),
        "report compliance demo-gpus --from 1d",
        "events export --form protobuf",
    ]
    .map(str::to_owned)
    .into()
}

/// A reader stands for another machine: its own work yields to the nodes, and it writes nothing to their disk.
async fn time(node: &Node, words: &str) -> Duration {
    let (began, mut reader) = (Instant::now(), Command::new("nice"));
    reader.arg("-n19").arg(node.program()).args(["--endpoints", &node.client_address(), "--timeout", "5m"]);
    reader.args(words.split(' ')).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let ended = reader.spawn().expect("it starts").wait_with_output().await.expect("it ends");
    assert!(ended.status.success(), "{words}: {ended:?}");
    began.elapsed()
}

/// Spends 50 times a second until some work is done, and returns the p99 of those spends.
async fn p99_beside(client: &Client, work: impl Future) -> Duration {
    let line = v1::HoldAmount {
        scope: "demo-llm/search".into(),
        resource: "cost_usd".into(),
        amount: "0.000001".into(),
    };
    let spend = v1::ConsumeRequest { lines: vec![line], ..Default::default() };
    let (mut pace, mut spends) = (tokio::time::interval(Duration::from_millis(20)), JoinSet::new());
    let writer = async {
        loop {
            // An open loop, timed from the schedule, has no coordinated omission.
            let (due, client, spend) = (pace.tick().await, client.clone(), spend.clone());
            spends.spawn(async move {
                client.consume(new_request_id(), spend).await.map(|_| due.elapsed()).expect("a spend")
            });
        }
    };
    tokio::select! { () = writer => {}, _ = work => {} }
    let mut latencies = spends.join_all().await;
    latencies.sort();
    latencies[latencies.len() * 99 / 100]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_read_ends_beside_writes_and_an_audit_begins_near_its_window() {
    let (cluster, shell) = aged(env!("CARGO_BIN_EXE_quorate"), 4, 20, &[1]).await;
    p99_beside(
        &cluster.client(0),
        join_all(reads(&shell).iter().map(|words| time(&cluster.nodes[0], words))),
    )
    .await;
    assert!(shell.run(INVOICE).await.stdout.contains("demo-llm/user-7,"));

    let [from, until] = [48, 3].map(|hours| utc(SystemClock.now_ms() - hours * HOUR));
    let (words, export) =
        (format!("report compliance demo-gpus --from {from} --until {until}"), file(&shell, "export"));
    let recent = shell.json(&format!("{words} --save-export {export}")).await;
    let verdicts = |report: &Value| -> Vec<_> {
        report["checks"].as_array().expect("checks").iter().map(|check| check["verdict"].clone()).collect()
    };
    assert_eq!(verdicts(&recent), verdicts(&shell.json(&format!("{words} --all-events")).await));
    assert_eq!(recent, shell.json(&format!("{words} --export {export}")).await);
    assert!(shell.json(&format!("verify {export} --part")).await["from_revision"].as_u64() > Some(500));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark of some minutes"]
async fn on_demand_reads_of_an_aged_ledger_beside_writes() {
    let began = Instant::now();
    let program = std::env::var("QUORATE_BIN").expect("QUORATE_BIN names a release build");
    let (cluster, shell) = aged(&program, 92, 1_000, &[1, 2, 3]).await;
    println!("{} events, generated and restored in {:.0?}", cluster.converge().await.0, began.elapsed());
    shell.answer("cluster transfer 1").await;
    let (client, term, reads) = (cluster.client(0), cluster.nodes[0].told().await.term, reads(&shell));
    for words in &reads {
        let p99 =
            p99_beside(&client, async { print!("{:>9.0?}", time(&cluster.nodes[0], words).await) }).await;
        println!(", writer's p99 {p99:>7.1?}: {words}");
    }
    let months = Calendar::new(Every::Month, None, None);
    let month = months.period_at(months.period_at(SystemClock.now_ms()).start - 1);
    for (span, end) in [("three days", month.start + 72 * HOUR), ("a month", month.end)] {
        let words = format!("{INVOICE} --from {:.10} --until {:.10}", utc(month.start), utc(end));
        let mut times = Vec::new();
        for _ in 0..9 {
            times.push(time(&cluster.nodes[0], &words).await);
        }
        times.sort();
        println!(
            "invoice of {span}: {} lines, median {:.0?}",
            shell.run(&words).await.stdout.lines().count(),
            times[4]
        );
    }
    println!(
        "p99 without readers: {:.1?}",
        p99_beside(&client, tokio::time::sleep(Duration::from_secs(30))).await
    );
    let reader = async |number: usize| {
        for words in reads.iter().cycle().skip(number * reads.len() / 4).take(reads.len()) {
            time(&cluster.nodes[0], words).await;
        }
    };
    println!("p99 with four readers: {:.1?}", p99_beside(&client, join_all((0..4).map(reader))).await);
    assert_eq!(cluster.nodes[0].told().await.term, term, "there was an election");
}
