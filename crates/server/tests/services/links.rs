//! Health, elections and reads over links and disks that are cut or slow, in virtual time.

use std::sync::Mutex;

use hyper_util::rt::TokioIo;
use quorate_base::net::Net as _;
use quorate_client::{Client, ClientError, ClientOptions, Limiter, new_request_id};
use tokio::time::sleep;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::*;
use crate::wires::{CLIENTS, Host, Wires};

const ROUND_TRIP: Duration = Duration::from_millis(85);

struct VirtualClock(Instant, u64);

impl Clock for VirtualClock {
    fn now_ms(&self) -> u64 {
        self.1 + self.0.elapsed().as_millis() as u64
    }
}

/// Nodes with the default settings, which end with the runtime of their test.
struct Linked {
    wires: Arc<Mutex<Wires>>,
    channels: Vec<Channel>,
    disks: Vec<Arc<Disk>>,
}

impl Linked {
    async fn start(nodes: u64) -> Self {
        let (wires, mut channels) = (Arc::<Mutex<Wires>>::default(), Vec::new());
        let clock = Arc::new(VirtualClock(Instant::now(), SystemClock.now_ms()));
        let disks: Vec<_> = (1..=nodes).map(Disk::new).collect();
        for (config, disk) in configs(nodes).into_iter().zip(&disks) {
            let (host, address) = (Host(CLIENTS, Arc::clone(&wires)), config.client.listen.clone());
            let connect = tower::service_fn(move |_| {
                let (host, address) = (host.clone(), address.clone());
                async move { host.connect(&address).await.map(TokioIo::new) }
            });
            channels.push(Channel::from_static("http://node").connect_with_connector_lazy(connect));
            let store = Box::new(SimulatedStore::new(Arc::clone(disk)));
            let net = Arc::new(Host(config.node_id, Arc::clone(&wires)));
            let parts = server::Parts { net, ..parts(store, clock.clone()) };
            tokio::spawn(server::run(config, parts, std::future::pending()));
        }
        sleep(Duration::from_secs(3)).await;
        Self { wires, channels, disks }
    }

    /// Returns the node that leads.
    async fn form(&self) -> u64 {
        ClusterClient::new(self.channel(1))
            .initialize(v1::InitializeRequest::default())
            .await
            .expect("a cluster");
        sleep(Duration::from_secs(3)).await;
        self.status(1).await.leader_id
    }

    async fn status(&self, node: u64) -> v1::NodeStatus {
        let status = ClusterClient::new(self.channel(node)).status(v1::StatusRequest::default()).await;
        status
            .expect("a status")
            .into_inner()
            .nodes
            .into_iter()
            .find(|it| it.member.as_ref().is_some_and(|member| member.node_id == node))
            .expect("its own")
    }

    /// The syncs of a node take so long on average, and at most twice that.
    fn slow_syncs(&self, node: u64, ms: u32) {
        self.disks[node as usize - 1].slow_down((ms * 10 / 16).max(1));
    }

    /// Writes through one node and reads the result through another, as clients with the default timeouts.
    async fn write_and_read(&self, writer: u64, reader: u64) {
        let [writer, reader] = [writer, reader].map(|node| self.client(node));
        let path = format!("s{}", SystemRng.next_u64());
        writer
            .create_scope(
                new_request_id(),
                v1::CreateScopeRequest { path: path.clone(), ..Default::default() },
            )
            .await
            .expect("written");
        reader.get_scope(&path).await.expect("read");
    }

    fn client(&self, node: u64) -> Client {
        Client::from_channels(vec![("node".to_owned(), self.channel(node))], Default::default())
            .expect("a client")
    }

    fn channel(&self, node: u64) -> Channel {
        self.channels[node as usize - 1].clone()
    }

    fn change(&self, change: impl FnOnce(&mut Wires)) {
        change(&mut self.wires.lock().expect("not poisoned"));
    }

    async fn not_serving(&self) -> Vec<u64> {
        let mut nodes = Vec::new();
        for node in 1..=self.channels.len() as u64 {
            let health = HealthClient::new(self.channel(node)).check(HealthCheckRequest::default()).await;
            nodes.extend(
                (health.expect("a status").get_ref().status() != ServingStatus::Serving).then_some(node),
            );
        }
        nodes
    }

    /// The longest of some linearizable reads, which begin at all phases of the heartbeat.
    async fn longest_read(&self, node: u64) -> Duration {
        let mut longest = Duration::ZERO;
        for pause in 0..20 {
            sleep(Duration::from_millis(pause * 13)).await;
            let began = Instant::now();
            QueryClient::new(self.channel(node))
                .list_quotas(v1::ListQuotasRequest::default())
                .await
                .expect("read");
            longest = longest.max(began.elapsed());
        }
        longest
    }
}

#[tokio::test(start_paused = true)]
async fn a_minority_stops_serving_within_three_seconds_and_the_quorum_goes_on() {
    let linked = Linked::start(5).await;
    assert_eq!(linked.not_serving().await, [1, 2, 3, 4, 5], "before the cluster is formed");
    let leader = linked.form().await;
    assert_eq!(linked.not_serving().await, [0; 0]);
    // The follower still hears from its leader.
    let mut minority = vec![leader, leader % 5 + 1];
    minority.sort_unstable();
    linked.change(|wires| wires.apart.clone_from(&minority));
    sleep(Duration::from_secs(3)).await;
    for _ in 0..20 {
        assert!(linked.not_serving().await.iter().filter(|node| minority.contains(node)).eq(&minority));
        sleep(Duration::from_millis(250)).await;
    }
    assert_eq!(linked.not_serving().await, minority);
    linked.change(|wires| wires.apart.clear());
    sleep(Duration::from_secs(5)).await;
    assert_eq!(linked.not_serving().await, [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_read_takes_two_round_trips_at_the_leader_and_three_at_a_follower() {
    let linked = Linked::start(3).await;
    let leader = linked.form().await;
    linked.change(|wires| wires.round_trip = ROUND_TRIP);
    // A read waits for the heartbeat that is under way, and then for its own. A follower asks the leader first.
    let at_leader = linked.longest_read(leader).await;
    let at_follower = linked.longest_read(leader % 3 + 1).await;
    assert!(
        at_leader < ROUND_TRIP * 21 / 10 && at_follower < ROUND_TRIP * 32 / 10,
        "{at_leader:?}, {at_follower:?}"
    );
}

fn followers(leader: u64) -> [u64; 2] {
    [leader % 3 + 1, (leader + 1) % 3 + 1]
}

#[tokio::test(start_paused = true)]
async fn slow_links_and_disks_depose_no_leader_and_allow_a_failover() {
    for (round_trip, sync) in [(0, 80), (150, 0), (300, 250)] {
        let linked = Linked::start(3).await;
        linked.change(|wires| wires.round_trip = Duration::from_millis(round_trip));
        (1..=3).for_each(|node| linked.slow_syncs(node, sync));
        // The first check starts the probes.
        linked.not_serving().await;
        linked.form().await;
        linked.write_and_read(1, 2).await;
        let before = linked.status(1).await;
        for turn in 0..12 {
            linked.write_and_read(turn % 3 + 1, turn / 4 + 1).await;
        }
        let after = linked.status(1).await;
        assert_eq!((after.term, after.problem.as_str()), (before.term, ""), "{round_trip} ms and {sync} ms");
        assert_eq!(linked.not_serving().await, [0; 0]);

        linked.change(|wires| wires.apart = vec![before.leader_id]);
        let [one, other] = followers(before.leader_id);
        linked.write_and_read(one, other).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_fast_network_has_a_new_leader_within_the_election_timeouts() {
    let linked = Linked::start(3).await;
    let leader = linked.form().await;
    linked.change(|wires| wires.apart = vec![leader]);
    sleep(Duration::from_millis(750)).await;
    linked.change(|wires| wires.apart.clear());
    assert!(followers(leader).contains(&linked.status(leader % 3 + 1).await.leader_id));
}

#[tokio::test(start_paused = true)]
async fn the_status_names_a_lost_quorum_and_its_cause() {
    let linked = Linked::start(3).await;
    let leader = linked.form().await;
    let names = async |node, words: [&str; 2]| {
        sleep(Duration::from_secs(5)).await;
        let status = linked.status(node).await;
        assert!(
            status.quorum_lost && words.iter().all(|it| status.problem.contains(it)),
            "{}",
            status.problem
        );
    };
    linked.change(|wires| wires.apart = vec![leader]);
    names(leader, ["no majority has answered", &format!("(node {}: ", if leader == 1 { 2 } else { 1 })])
        .await;
    linked.change(|wires| wires.apart.clear());
    sleep(Duration::from_secs(5)).await;
    let healed = linked.status(leader).await;
    assert!(!healed.quorum_lost, "{}", healed.problem);

    (1..=3).for_each(|node| linked.slow_syncs(node, 600_000));
    let mut quotas = QuotasClient::new(linked.channel(healed.leader_id));
    tokio::spawn(async move { quotas.lock_quota(lock("acme")).await });
    names(healed.leader_id, ["no quorum", "a sync of this node's disk takes"]).await;
}

/// Prints the median and the p99 of calls, for five seconds after a warm-up of three.
async fn measure<T, E: std::fmt::Debug>(name: &str, call: impl AsyncFn() -> Result<T, E>) {
    let (start, mut times) = (Instant::now(), Vec::new());
    while start.elapsed().as_secs() < 8 {
        let began = Instant::now();
        call().await.expect(name);
        times.extend((start.elapsed().as_secs() >= 3).then(|| began.elapsed()));
        sleep(Duration::from_millis(7)).await;
    }
    times.sort();
    println!("  {name}: p50 {:.1?}, p99 {:.1?}", times[times.len() / 2], times[times.len() * 99 / 100]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a benchmark of three minutes, in real time"]
async fn on_demand_latencies_between_regions() {
    let linked = Linked::start(3).await;
    let leader = linked.form().await;
    let (near, far) = (linked.client(leader), linked.client(leader % 3 + 1));
    let scope = v1::CreateScopeRequest { path: "acme".into(), ..Default::default() };
    near.create_scope(new_request_id(), scope).await.expect("a scope");
    let policy = v1::Policy { limit: limit("1000000"), ..Default::default() };
    let quota = v1::SetQuotaRequest { resource: "api_calls".into(), ..set_quota("acme", policy) };
    near.set_quota(new_request_id(), quota).await.expect("a quota");
    let line = v1::HoldAmount { scope: "acme".into(), resource: "api_calls".into(), amount: "1".into() };
    let request = v1::ConsumeRequest { lines: vec![line], ..Default::default() };
    let spend = async |client: &Client| client.consume(new_request_id(), request.clone()).await;
    measure("one region, spend", || spend(&near)).await;
    for round_trip in [30, 80, 200].map(Duration::from_millis) {
        println!("round trip of {round_trip:?}");
        linked.change(|wires| (wires.round_trip, wires.client_round_trip) = (round_trip, Duration::ZERO));
        for (site, client) in [("the leader's", &near), ("another", &far)] {
            measure(&format!("three sites, spend at {site}"), || spend(client)).await;
            measure(&format!("three sites, read at {site}"), || client.get_scope("acme")).await;
        }
        linked.change(|wires| (wires.round_trip, wires.client_round_trip) = (Duration::ZERO, round_trip));
        measure("home cluster, remote spend", || spend(&near)).await;
        let limiter = Limiter::new(&near, "acme", "api_calls", Default::default()).expect("a limiter");
        measure("home cluster, remote spend from a lease", || limiter.spend(1)).await;
        limiter.close().await.expect("closed");
    }
}

#[tokio::test(start_paused = true)]
async fn coalesced_calls_take_effect_once_when_their_answers_and_their_leader_are_lost() {
    let linked = Linked::start(3).await;
    let leader = linked.form().await;
    let nodes = [leader, leader % 3 + 1].map(|node| (format!("node{node}"), linked.channel(node)));
    let options = ClientOptions { timeout: PATIENCE, ..Default::default() };
    let client = Client::from_channels(nodes.to_vec(), options).expect("a client");
    for path in ["acme", "acme/ml"] {
        let scope = v1::CreateScopeRequest { path: path.into(), ..Default::default() };
        client.create_scope(new_request_id(), scope).await.expect("a scope");
        let policy = v1::Policy { limit: limit("100"), ..Default::default() };
        client.set_quota(new_request_id(), set_quota(path, policy)).await.expect("a quota");
    }
    let burst = async |amount: &str| {
        let calls = (0..40).map(|_| client.reserve(new_request_id(), reserve(amount)));
        futures_util::future::join_all(calls).await
    };
    // Such a burst is coalesced: those calls have no headers of their own.
    assert!(burst("101").await.iter().any(
        |result| matches!(result, Err(ClientError::Rejected { status, .. }) if status.metadata().is_empty())
    ));

    linked.change(|wires| wires.round_trip = ROUND_TRIP);
    let faults = async {
        // The leader has the calls, and no quorum for them yet.
        sleep(ROUND_TRIP / 2).await;
        linked.change(|wires| wires.client_round_trip = PATIENCE * 10);
        sleep(ROUND_TRIP * 8).await;
        linked.change(|wires| (wires.client_round_trip, wires.apart) = (Duration::ZERO, vec![leader]));
    };
    let (results, ()) = tokio::join!(burst("1"), faults);
    assert!(results.into_iter().all(|result| result.expect("granted").replayed));
    let quota = client.get_quota("acme/ml", "instances").await.expect("read").quota.expect("a quota");
    assert_eq!(quota.counters.expect("counters").held, "40");
}
