//! The released data directories and export, under today's program.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::process::Stdio;
use std::sync::Arc;

use quorate::clock::SystemClock;
use quorate::config;
use quorate::config::StartArgs;
use quorate::net::Connection;
use quorate::net::Listener;
use quorate::net::Net;
use quorate::net::TcpNet;
use quorate::rng::SystemRng;
use quorate::server;
use quorate::store::rocks::RocksStore;
use serde_json::Value;
use tokio::process::Command;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::free_port::free_port;
use crate::released;

const REVISION: u64 = 1_247;
const NODES: [u32; 3] = [1, 2, 3];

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

/// The three nodes, wired as the program wires them.
struct Nodes {
    endpoints: Vec<String>,
    stop: watch::Sender<()>,
    running: JoinSet<Result<(), server::ServerError>>,
}

impl Nodes {
    async fn start(folder: &Path) -> Self {
        let fixed = NODES.into_iter().flat_map(|id| [17_100 + id, 17_200 + id]);
        let free = || free_port().local_addr().expect("an address").to_string();
        let net = Arc::new(FreePorts(fixed.map(|port| (format!("127.0.0.1:{port}"), free())).collect()));
        let mut nodes = Self { endpoints: Vec::new(), stop: watch::Sender::new(()), running: JoinSet::new() };
        for id in NODES {
            let (config, data_dir) =
                (folder.join(format!("node{id}.toml")), folder.join(format!("node{id}")));
            let arguments = StartArgs { config, data_dir: Some(data_dir.clone()), ..Default::default() };
            let config = config::load(&arguments).expect("the released configuration is read");
            nodes.endpoints.push(net.0[&config.client.listen].clone());
            let store = Box::new(RocksStore::new(data_dir));
            let parts = server::Parts {
                store,
                clock: Arc::new(SystemClock),
                net: net.clone(),
                rng: Arc::new(SystemRng),
            };
            let mut stop = nodes.stop.subscribe();
            nodes.running.spawn(server::run(config, parts, async move { drop(stop.changed().await) }));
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

    async fn ask(&self, node: usize, words: &[&str]) -> Vec<Value> {
        let printed =
            quorate(&[&["--endpoints", &self.endpoints[node], "--output", "json"], words].concat()).await;
        printed.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
    }

    /// Every node gives the recorded answers, and its export extends the released checkpoint.
    async fn check(&self, folder: &Path, revision: u64) {
        let answers = fs::read_to_string(released("answers.jsonl")).expect("the answers");
        let status = self.ask(0, &["cluster", "status", "--no-digest"]).await.remove(0);
        let members = status["nodes"].as_array().expect("nodes").iter();
        let keys: Vec<_> =
            members.flat_map(|node| ["--key", node["verifier_key"].as_str().expect("a key")]).collect();
        for node in 0..NODES.len() {
            for line in answers.lines() {
                let mut recorded: Value = serde_json::from_str(line).expect("a recorded answer");
                let words: Vec<String> = serde_json::from_value(recorded["args"].take()).expect("arguments");
                if words[0] == "usage" {
                    // A projection answers as of now.
                    recorded["stdout"][0]["revision"] = revision.into();
                }
                let words: Vec<_> = words.iter().map(String::as_str).collect();
                let printed = Value::from(self.ask(node, &words).await);
                assert_extends(&printed, &recorded["stdout"], &format!("node {}, {words:?}: ", node + 1));
            }
            let export = folder.join(format!("export-{revision}-{node}.jsonl"));
            quorate(&["--endpoints", &self.endpoints[node], "events", "export", "-o", text(&export)]).await;
            verify(&export, &keys).await;
        }
    }
}

/// Equal, but for fields that were added.
#[track_caller]
fn assert_extends(now: &Value, then: &Value, at: &str) {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            for (name, then) in then {
                let now = now.get(name).unwrap_or_else(|| panic!("{at}.{name} is gone"));
                assert_extends(now, then, &format!("{at}.{name}"));
            }
        }
        (Value::Array(now), Value::Array(then)) => {
            assert_eq!(now.len(), then.len(), "{at} has another length");
            for (index, (now, then)) in now.iter().zip(then).enumerate() {
                assert_extends(now, then, &format!("{at}[{index}]"));
            }
        }
        _ => assert_eq!(now, then, "{at}"),
    }
}

async fn run(program: &str, words: &[&str]) -> String {
    let mut command = Command::new(program);
    let output =
        command.args(words).stdin(Stdio::null()).kill_on_drop(true).output().await.expect("it starts");
    assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("UTF-8")
}

async fn quorate(words: &[&str]) -> String {
    run(env!("CARGO_BIN_EXE_quorate"), &[&["--timeout", "60s"], words].concat()).await
}

async fn verify(export: &Path, keys: &[&str]) -> String {
    quorate(&[&["verify", text(export), "--checkpoint", text(&released("checkpoint.txt"))], keys].concat())
        .await
}

fn text(path: &Path) -> &str {
    path.to_str().expect("a path in UTF-8")
}

fn formats(folder: &Path) -> [String; 3] {
    NODES.map(|id| fs::read_to_string(folder.join(format!("node{id}/FORMAT"))).expect("a format"))
}

/// Runs the nodes on a runtime of their own: they let go of their directories when it ends, as a process would.
fn with_nodes(folder: &Path, test: impl AsyncFnOnce(&Nodes)) {
    Runtime::new().expect("a runtime").block_on(async {
        let nodes = Nodes::start(folder).await;
        test(&nodes).await;
        nodes.stop().await;
    });
}

#[test]
fn released_data_gives_the_recorded_answers_before_and_after_the_upgrade() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a folder");
    let folder = folder.path();
    let mut tar = std::process::Command::new("tar");
    assert!(
        tar.arg("-xzf").arg(released("cluster.tar.gz")).current_dir(folder).status().expect("tar").success()
    );
    with_nodes(folder, async |nodes| {
        nodes.check(folder, REVISION).await;
        let checkpoint = fs::read_to_string(released("checkpoint.txt")).expect("the checkpoint");
        let digest = checkpoint.lines().find_map(|line| line.strip_prefix("state ")).expect("a digest");
        for node in nodes.ask(0, &["cluster", "status"]).await[0]["nodes"].as_array().expect("nodes") {
            let told = (node["revision"].as_u64(), node["cluster_version"].as_u64(), node["digest"].as_str());
            assert_eq!(told, (Some(REVISION), Some(12), Some(digest)));
        }
        assert_eq!(formats(folder), ["quorate data 12\n"; 3]);

        let upgraded = &nodes.ask(1, &["cluster", "upgrade"]).await[0];
        assert_eq!(
            (upgraded["previous_version"].as_u64(), upgraded["version"].as_u64()),
            (Some(12), Some(13))
        );
        nodes.check(folder, REVISION + 1).await;
        assert_eq!(formats(folder), ["quorate data 13\n"; 3]);
        nodes.ask(2, &["resource", "delete", "floating_ips"]).await;
    });
    with_nodes(folder, async |nodes| {
        nodes.check(folder, REVISION + 2).await;
        assert!(!nodes.ask(0, &["resource", "list"]).await[0].to_string().contains("floating_ips"));
    });
}

#[tokio::test]
async fn the_released_export_verifies() {
    let folder = tempfile::tempdir().expect("a folder");
    let export = folder.path().join("events.jsonl");
    fs::write(&export, run("gzip", &["-dc", text(&released("events.jsonl.gz"))]).await).expect("a file");
    let report = verify(&export, &[]).await;
    assert!(report.contains(&REVISION.to_string()), "{report}");
}
