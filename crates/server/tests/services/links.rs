//! Health and reads over links that are cut or slow, in virtual time.

use std::sync::Mutex;

use hyper_util::rt::TokioIo;
use quorate_base::net::Net as _;
use tokio::time::sleep;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::*;
use crate::wires::{CLIENTS, Host, Wires};

const ROUND_TRIP: Duration = Duration::from_millis(85);

struct VirtualClock(Instant);

impl Clock for VirtualClock {
    fn now_ms(&self) -> u64 {
        1_800_000_000_000 + self.0.elapsed().as_millis() as u64
    }
}

/// Nodes with the default settings, which end with the runtime of their test.
struct Linked {
    wires: Arc<Mutex<Wires>>,
    channels: Vec<Channel>,
}

impl Linked {
    async fn start(nodes: u64) -> Self {
        let (wires, mut channels) = (Arc::<Mutex<Wires>>::default(), Vec::new());
        let clock = Arc::new(VirtualClock(Instant::now()));
        for config in configs(nodes) {
            let (host, address) = (Host(CLIENTS, Arc::clone(&wires)), config.client.listen.clone());
            let connect = tower::service_fn(move |_| {
                let (host, address) = (host.clone(), address.clone());
                async move { host.connect(&address).await.map(TokioIo::new) }
            });
            channels.push(Channel::from_static("http://node").connect_with_connector_lazy(connect));
            let store = Box::new(SimulatedStore::new(Disk::new(config.node_id)));
            let net = Arc::new(Host(config.node_id, Arc::clone(&wires)));
            let parts = server::Parts { net, ..parts(store, clock.clone()) };
            tokio::spawn(server::run(config, parts, std::future::pending()));
        }
        sleep(Duration::from_secs(3)).await;
        Self { wires, channels }
    }

    /// Returns the node that leads.
    async fn form(&self) -> u64 {
        let mut cluster = ClusterClient::new(self.channel(1));
        cluster.initialize(v1::InitializeRequest::default()).await.expect("a cluster");
        sleep(Duration::from_secs(3)).await;
        cluster.status(v1::StatusRequest::default()).await.expect("a status").get_ref().nodes[0].leader_id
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

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().expect("not poisoned").write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_round_trip_below_the_heartbeat_serves_reads_and_one_above_is_warned_of() {
    let log = Log::default();
    let writer = log.clone();
    let subscriber =
        tracing_subscriber::fmt().with_env_filter("quorate=warn").with_writer(move || writer.clone());
    let _logging = tracing::subscriber::set_default(subscriber.finish());
    let warnings = || {
        let log = String::from_utf8(log.0.lock().expect("not poisoned").clone()).expect("text");
        log.lines().filter(|line| line.contains("ms, and raft.heartbeat_ms is 100")).count()
    };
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
    assert_eq!(warnings(), 0);

    linked.change(|wires| wires.round_trip = Duration::from_millis(120));
    // Leadership now changes every second or two, and a node warns by its second term.
    sleep(Duration::from_secs(20)).await;
    assert!(warnings() >= 2, "one for each follower");
}
