//! Leases through the program, and limiters in processes that are killed, paused and cut off.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::client::{Client, ClientError, ClientOptions, Limiter, LimiterOptions, v1};
use quorate_describe::is_denial;

use crate::command_line::Shell;
use crate::forwarder::Forwarder;
use crate::harness::{Cluster, Process, Settings, eventually};
use crate::over_time::verify;

const BUDGET: u64 = 400_000;
const CLIENTS: usize = 16;

/// Until a file of this name exists, the spenders go slowly.
const FULL_SPEED: &str = "full-speed";

async fn with_budget(nodes: u64) -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    shell.answer(&format!("quota set acme api_calls {BUDGET}")).await;
    (cluster, shell)
}

/// Used and held.
async fn counters(client: &Client) -> (u64, u64) {
    let response = eventually("a read", async || client.get_quota("acme", "api_calls").await.ok()).await;
    let counters = response.quota.and_then(|quota| quota.counters).expect("counters");
    (counters.used.parse().expect("a number"), counters.held.parse().expect("a number"))
}

/// The child process of [`Spender`]. It writes a byte for each spend that it admits, and ends at the first denial.
#[tokio::test]
#[ignore = "other tests start it"]
async fn on_demand_spender() {
    let variable = |name| std::env::var(name).expect(name);
    let endpoints: Vec<String> = variable("ENDPOINTS").split(',').map(str::to_owned).collect();
    let client = Client::new(&endpoints, ClientOptions::default()).expect("a client").without_discovery();
    let ttl = Duration::from_millis(variable("TTL_MS").parse().expect("a number"));
    let limiter = Limiter::new(&client, "acme", "api_calls", LimiterOptions { ttl, ..Default::default() });
    let (limiter, path) = (limiter.expect("a limiter"), PathBuf::from(variable("ADMITTED")));
    let (mut admitted, mut is_slow) = (std::fs::File::create(&path).expect("a file"), true);
    loop {
        match limiter.spend(1).await {
            Ok(()) => admitted.write_all(b".").expect("written"),
            Err(ClientError::Rejected { rejection: Some(why), .. }) if is_denial(&why) => break,
            Err(error) => eprintln!("{error}"),
        }
        is_slow = is_slow && !path.with_file_name(FULL_SPEED).exists();
        if is_slow {
            tokio::time::sleep(Duration::from_millis(10)).await;
        } else {
            tokio::task::yield_now().await;
        }
    }
    limiter.close().await.expect("the lease closes");
}

struct Spender {
    process: Process,
    admitted: PathBuf,
}

impl Spender {
    fn start(directory: &Path, number: usize, endpoints: &str, ttl_ms: u64) -> Self {
        let (admitted, log) =
            (directory.join(format!("admitted-{number}")), directory.join(format!("log-{number}")));
        let program = std::env::current_exe().expect("the test's program").display().to_string();
        let variables = [
            format!("ENDPOINTS={endpoints}"),
            format!("TTL_MS={ttl_ms}"),
            format!("ADMITTED={}", admitted.display()),
        ];
        let mut line = vec!["/usr/bin/env"];
        line.extend(variables.iter().map(String::as_str));
        line.extend([&*program, "--exact", "leases::on_demand_spender", "--ignored", "--nocapture"]);
        Self { process: Process::start(&line, &log, &log.with_extension("err")), admitted }
    }
}

fn admitted(files: &[PathBuf]) -> u64 {
    files.iter().map(|file| file.metadata().map_or(0, |metadata| metadata.len())).sum()
}

fn endpoints(cluster: &Cluster) -> String {
    Vec::from_iter(cluster.nodes.iter().map(crate::harness::Node::client_address)).join(",")
}

#[tokio::test(flavor = "multi_thread")]
async fn limiters_admit_the_budget_and_the_ledger_equals_their_sum() {
    let (cluster, shell) = with_budget(3).await;
    let directory = shell.directory.path();
    std::fs::write(directory.join(FULL_SPEED), "").expect("written");
    // No lease may expire, however slow the machine is.
    let start = |number| Spender::start(directory, number, &endpoints(&cluster), 600_000);
    let mut files = Vec::new();
    for Spender { process, admitted } in Vec::from_iter((0..CLIENTS).map(start)) {
        assert!(process.end().await.success());
        files.push(admitted);
    }
    let (sum, client) = (admitted(&files), cluster.client(0));
    assert_eq!(counters(&client).await, (sum, 0));
    assert!((BUDGET / 100 * 99..=BUDGET).contains(&sum), "{sum}");
    let (commands, _) = cluster.converge().await;
    assert!(commands < BUDGET / 50, "{commands} commands");
}

#[tokio::test(flavor = "multi_thread")]
async fn limiters_that_are_killed_paused_and_cut_off_never_pass_the_budget() {
    let (mut cluster, shell) = with_budget(3).await;
    let (directory, client) = (shell.directory.path(), cluster.client(0));
    let link = Forwarder::to(&cluster.nodes[cluster.follower().await].client_address()).await;
    let start = |number| {
        let endpoints = if number < 3 { link.address.clone() } else { endpoints(&cluster) };
        Spender::start(directory, number, &endpoints, 2_000)
    };
    let mut cut_off = Vec::from_iter((0..CLIENTS).map(start));
    let files = Vec::from_iter(cut_off.iter().map(|spender| spender.admitted.clone()));
    let (healthy, paused, killed) = (cut_off.split_off(9), cut_off.split_off(6), cut_off.split_off(3));
    let leases = async || Some(client.list_holds(v1::ListHoldsRequest::default()).await.ok()?.holds);
    eventually("all have a lease", async || leases().await.filter(|leases| leases.len() >= CLIENTS)).await;

    drop(link);
    killed.iter().for_each(|spender| spender.process.signal("KILL"));
    paused.iter().for_each(|spender| spender.process.signal("STOP"));
    let few = async || leases().await.filter(|leases| leases.len() <= healthy.len());
    eventually("their leases expire", few).await;
    std::fs::write(directory.join(FULL_SPEED), "").expect("written");
    paused.iter().for_each(|spender| spender.process.signal("CONT"));
    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();

    for spender in healthy.into_iter().chain(paused) {
        spender.process.end().await;
    }
    let settled = async || Some(counters(&client).await).filter(|(_, held)| *held == 0);
    let (used, _) = eventually("no lease is left", settled).await;
    let sum = admitted(&files);
    assert!(0 < sum && sum < used && used <= BUDGET, "{sum} admitted, {used} used");
    verify(&shell).await;
}

/// A limiter with a lease, and what it has admitted.
async fn with_lease(client: &Client) -> (Limiter, u64) {
    let ttl = Duration::from_secs(600);
    let limiter = Limiter::new(client, "acme", "api_calls", LimiterOptions { ttl, ..Default::default() });
    let (limiter, mut spent) = (limiter.expect("a limiter"), 0);
    let leased = async || {
        for _ in 0..4 {
            limiter.spend(1).await.expect("there is room");
            spent += 1;
        }
        (counters(client).await.1 > 0).then_some(())
    };
    eventually("it has a lease", leased).await;
    (limiter, spent)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limiter_forfeits_nothing_if_it_or_a_call_is_dropped() {
    let (cluster, _shell) = with_budget(1).await;
    let client = cluster.client(0);
    let settled = async || Some(counters(&client).await).filter(|(_, held)| *held == 0);

    let (limiter, first) = with_lease(&client).await;
    drop(limiter.close().now_or_never());
    assert_eq!(eventually("the close goes on", settled).await, (first, 0));

    let (limiter, mut second) = with_lease(&client).await;
    drop(limiter.spend(2 * BUDGET).now_or_never());
    let reported = async || {
        limiter.spend(100).await.expect("there is room");
        second += 100;
        Some(counters(&client).await).filter(|(_, held)| *held >= 100)
    };
    let (_, held) = eventually("it is topped up", reported).await;
    assert!(held <= second, "{held} leased after {second} admitted");
    drop(limiter);
    let exact = async || (counters(&client).await == (first + second, 0)).then_some(());
    eventually("the drop closes the lease", exact).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limiter_gives_up_its_lease_for_a_spend_that_needs_the_whole_rest() {
    let (cluster, _shell) = with_budget(1).await;
    let client = cluster.client(0);
    let (limiter, spent) = with_lease(&client).await;
    limiter.spend(BUDGET - spent).await.expect("its own lease is not in the way");
    limiter.close().await.expect("it closes");
    assert_eq!(counters(&client).await, (BUDGET, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_reported_closed_and_forfeited_on_the_command_line() {
    let (cluster, shell) = with_budget(1).await;
    shell.answer("price set api_calls 0.5").await;
    shell.failure("reserve acme:api_calls=100 --lease", 2, &["--ttl"]).await;
    let lease = shell.json("reserve acme:api_calls=100 --lease --ttl 1h --key edge").await["hold_id"].take();
    assert!(shell.answer("hold list").await.contains("lease"));
    let report = shell.json(&format!("lease report {lease} --used 60 --top-up 50 --ttl 1h")).await;
    assert_eq!([&report["total"], &report["charged"]], ["150", "30"]);
    shell.failure(&format!("commit {lease}"), 4, &["is a lease"]).await;
    shell.failure(&format!("lease close {lease} --used 151"), 4, &["150"]).await;
    shell.answer("quota lock acme api_calls --reason audit").await;
    shell.failure(&format!("lease report {lease} --used 65"), 3, &["close the lease"]).await;
    shell.answer("quota unlock acme api_calls").await;
    assert!(
        shell
            .answer("lease close --hold-key edge --used 70 --preview")
            .await
            .contains("committed and closed")
    );
    assert!(shell.answer("lease close --hold-key edge --used 70").await.starts_with("closed"));

    shell.answer("reserve acme:api_calls=30 --lease --ttl 100ms --key late").await;
    let client = cluster.client(0);
    eventually("it is forfeited", async || (counters(&client).await == (100, 0)).then_some(())).await;
    shell.failure("lease close --hold-key late --used 3", 4, &["not recorded", "charged in full"]).await;
    assert!(shell.answer("events list --kind consumed").await.contains("forfeited"));
    let events = client.list_events(1, 1_000).await.expect("events").events;
    let forfeit = events.iter().rfind(|event| event.itemization.is_some()).expect("a forfeit");
    assert!((1..forfeit.log_time_ms).contains(&forfeit.itemization.as_ref().expect("its cost").spent_at_ms));
    assert_eq!(shell.json("cost report acme").await["total"], "50");
    verify(&shell).await;
}
