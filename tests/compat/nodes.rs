//! Runs today's nodes on released data directories, on free ports and at a chosen date.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::{fs, io};

use quorate_base::clock::Clock;
use quorate_base::net::{Connection, Listener, Net, TcpNet};
use quorate_base::rng::SystemRng;
use quorate_config as config;
use quorate_config::StartArgs;
use quorate_ledger::value::version::NEWEST;
use quorate_server::server;
use quorate_store::rocks::RocksStore;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tonic::transport::Channel;

use crate::free_port::free_port;

/// The released data has its addresses in the log: each stands for a free port.
struct FreePorts(BTreeMap<String, String>);

type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

impl Net for FreePorts {
    fn bind<'a>(&'a self, address: &'a str) -> Pending<'a, Box<dyn Listener>> {
        TcpNet.bind(&self.0[address])
    }

    fn connect<'a>(&'a self, address: &'a str) -> Pending<'a, Connection> {
        TcpNet.connect(&self.0[address])
    }
}

/// Runs from a fixed date, so that accruals, periods and idempotency keys do not depend on the day of the test.
struct ShiftedClock {
    start_ms: u64,
    started: Instant,
}

impl Clock for ShiftedClock {
    fn now_ms(&self) -> u64 {
        self.start_ms + u64::try_from(self.started.elapsed().as_millis()).expect("a short time")
    }
}

/// One node for each `nodeN.toml` of a folder, wired as the program wires them.
pub struct Nodes {
    folder: PathBuf,
    clock: Arc<ShiftedClock>,
    endpoints: Vec<String>,
    stop: watch::Sender<()>,
    running: JoinSet<Result<(), server::ServerError>>,
}

impl Nodes {
    async fn start(folder: &Path, start_ms: u64) -> Self {
        let config_of = |id: u32| folder.join(format!("node{id}.toml"));
        let ids: Vec<u32> = (1..).take_while(|id| config_of(*id).exists()).collect();
        let fixed = ids.iter().flat_map(|id| [17_100 + id, 17_200 + id]);
        let free = || free_port().local_addr().expect("an address").to_string();
        let net = Arc::new(FreePorts(fixed.map(|port| (format!("127.0.0.1:{port}"), free())).collect()));
        let mut nodes = Self {
            folder: folder.to_owned(),
            clock: Arc::new(ShiftedClock { start_ms, started: Instant::now() }),
            endpoints: Vec::new(),
            stop: watch::Sender::new(()),
            running: JoinSet::new(),
        };
        for id in ids {
            let (config, data_dir) = (config_of(id), folder.join(format!("node{id}")));
            let arguments = StartArgs { config, data_dir: Some(data_dir.clone()), ..Default::default() };
            let mut settings = config::load(&arguments).expect("the released configuration is read");
            if let Some(archive) = &mut settings.archive {
                archive.store.destination = text(&folder.join("archive")).to_owned();
            }
            nodes.endpoints.push(net.0[&settings.client.listen].clone());
            let store = Box::new(RocksStore::new(data_dir));
            let parts = server::Parts {
                store,
                clock: nodes.clock.clone(),
                net: net.clone(),
                rng: Arc::new(SystemRng),
            };
            let mut stop = nodes.stop.subscribe();
            nodes.running.spawn(server::run(settings, parts, async move { drop(stop.changed().await) }));
        }
        for endpoint in &nodes.endpoints {
            quorate(&["--endpoints", endpoint, "scope", "list"]).await;
        }
        nodes
    }

    async fn stop(self) {
        self.stop.send_replace(());
        for stopped in self.running.join_all().await {
            stopped.expect("a node stops cleanly");
        }
    }

    pub fn count(&self) -> usize {
        self.endpoints.len()
    }

    pub async fn call(&self, node: usize, words: &[&str]) -> Output {
        attempt(&[&["--endpoints", &self.endpoints[node], "--output", "json"], words].concat()).await
    }

    /// Runs a verb that must succeed, and returns the lines that it printed.
    pub async fn ask(&self, node: usize, words: &[&str]) -> Vec<Value> {
        let printed = stdout(self.call(node, words).await, words);
        printed.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
    }

    /// For calls that our client would not make.
    pub async fn channel(&self, node: usize) -> Channel {
        let endpoint = Channel::from_shared(format!("http://{}", self.endpoints[node])).expect("an address");
        endpoint.connect().await.expect("the node listens")
    }

    /// A new request id with the nodes' date.
    #[expect(clippy::disallowed_methods, reason = "these nodes are real processes, not a simulation")]
    pub fn request_id(&self) -> String {
        uuid::Builder::from_unix_timestamp_millis(self.clock.now_ms(), &rand::random())
            .into_uuid()
            .to_string()
    }

    /// Sends a command under a request id of the nodes' date, checks its exit code, and returns its answer.
    pub async fn command(&self, line: &str, code: i32) -> Value {
        let line = format!("--request-id {} {line}", self.request_id());
        let words: Vec<_> = line.split(' ').collect();
        let output = self.call(0, &words).await;
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// Raises the cluster version from `previous` to the newest.
    pub async fn upgrade_from(&self, previous: u32) {
        self.assert_format(previous);
        let upgraded = self.ask(0, &["cluster", "upgrade"]).await.remove(0);
        assert_eq!(upgraded["previous_version"], previous);
        assert_eq!(upgraded["version"], NEWEST);
    }

    pub fn assert_format(&self, expected: u32) {
        for id in 1..=self.count() {
            let found = fs::read_to_string(self.folder.join(format!("node{id}/FORMAT"))).expect("a format");
            assert_eq!(found, format!("quorate data {expected}\n"), "node {id}");
        }
    }

    /// Exports a node's events, and runs `quorate verify` on them with these flags.
    pub async fn verify_export(&self, node: usize, flags: &[&str]) {
        let export = self.folder.join("export.jsonl");
        quorate(&["--endpoints", &self.endpoints[node], "events", "export", "-o", text(&export)]).await;
        quorate(&[&["verify", text(&export)], flags].concat()).await;
        fs::remove_file(export).expect("the export is removed");
    }
}

/// Runs the nodes on a runtime of their own: they let go of their directories when it ends, as a process would.
pub fn with_nodes(folder: &Path, start_ms: u64, test: impl AsyncFnOnce(&Nodes)) {
    Runtime::new().expect("a runtime").block_on(async {
        let nodes = Nodes::start(folder, start_ms).await;
        test(&nodes).await;
        nodes.stop().await;
    });
}

pub fn unpack(archive: &Path) -> TempDir {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let mut tar = std::process::Command::new("tar");
    assert!(tar.arg("-xzf").arg(archive).current_dir(folder.path()).status().expect("tar").success());
    folder
}

/// A folder with one node that is restored from a backup.
pub fn restore(backup: &Path) -> TempDir {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let config = folder.path().join("node1.toml");
    let settings = format!(
        "cluster = 'released'\nnode_id = 11\ndata_dir = {:?}\n\
         client.listen = '127.0.0.1:17101'\npeer.listen = '127.0.0.1:17201'\n\
         [[members]]\nnode_id = 11\nclient_address = '127.0.0.1:17101'\npeer_address = '127.0.0.1:17201'\n",
        folder.path().join("node1")
    );
    fs::write(&config, settings).expect("a configuration");
    let words = ["backup", "restore", text(backup), "--config", text(&config)];
    Runtime::new().expect("a runtime").block_on(quorate(&words));
    folder
}

async fn attempt(words: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["--timeout", "60s"]).args(words).stdin(Stdio::null()).kill_on_drop(true);
    command.output().await.expect("it starts")
}

fn stdout(output: Output, words: &[&str]) -> String {
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Runs the program, which must succeed, and returns its standard output.
pub async fn quorate(words: &[&str]) -> String {
    stdout(attempt(words).await, words)
}

pub fn text(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}
