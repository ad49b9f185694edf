//! Runs the steps of docs/operations/security.md from an open cluster to a closed one, while a client goes on working.

use std::collections::VecDeque;
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use quorate::client::{Client, ClientOptions, Credentials, new_request_id, v1};
use tokio::task::JoinHandle;

use super::provisioned::edit;
use super::*;
use crate::command_line::Shell;
use crate::harness::{Directory, Node, PATIENCE, Process};
use crate::history::line;

struct Guide {
    section: String,
    /// The commands of each step that was not run yet.
    steps: VecDeque<String>,
    directory: Directory,
    /// Lines of the shell.
    variables: String,
}

fn blocks(section: &str, language: &str) -> VecDeque<String> {
    let block = |rest: &str| rest.split_once("```").expect("a block ends").0.to_owned();
    section.split(&format!("```{language}\n")).skip(1).map(block).collect()
}

impl Guide {
    fn read(cluster: &Cluster) -> Self {
        let page =
            fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/operations/security.md")).unwrap();
        let section = page.split("\n## ").find(|section| section.starts_with("Securing a running cluster"));
        let (section, directory) = (section.expect("the steps").to_owned(), Directory::new());
        let (name, programs) = (&cluster.name, cluster.nodes[0].program().parent().unwrap());
        let endpoints = addresses(cluster).join(",");
        let variables = format!(
            "set -eu; cd {:?}; export PATH={programs:?} XDG_CONFIG_HOME=$PWD\n\
             CLUSTER={name} HOSTS=127.0.0.1,127.0.0.1,127.0.0.1 ENDPOINTS={endpoints}\n",
            directory.path()
        );
        Self { steps: blocks(&section, "sh"), section, directory, variables }
    }

    /// Runs the next block, which has some words, and returns what it printed.
    async fn run(&mut self, words: &str) -> String {
        let step = self.steps.pop_front().expect(words);
        assert!(step.contains(words), "{words:?} is not in {step}");
        let mut all = String::new();
        for command in step.lines() {
            let output = self.directory.path().join("output");
            drop(fs::remove_file(&output));
            let ended = Process::start(&["sh", "-c", &(self.variables.clone() + command)], &output, &output)
                .end()
                .await;
            let said = fs::read_to_string(&output).unwrap();
            assert!(ended.success(), "{command}\n{said}");
            all += &said;
        }
        all
    }

    /// The token that a step saved in a file.
    fn token(&self, file: &str) -> String {
        fs::read_to_string(self.directory.path().join(file)).expect(file).trim().to_owned()
    }

    /// Changes a key of `[tls]` as the text says.
    fn require(&self, key: &str) -> impl Fn(String) -> String + use<> {
        let [from, to] = ["optional", "required"].map(|mode| format!("{key} = \"{mode}\""));
        assert!(self.section.contains(&format!("`{to}`")), "{to}");
        move |config| config.replace(&from, &to)
    }
}

fn addresses(cluster: &Cluster) -> Vec<String> {
    cluster.nodes.iter().map(Node::client_address).collect()
}

fn client(addresses: &[String], credentials: &Credentials) -> Client {
    let options = ClientOptions { timeout: PATIENCE, ..ClientOptions::default() };
    Client::with_credentials(addresses, options, credentials).unwrap()
}

/// Takes one unit after the other; none may be refused.
struct Scheduler {
    client: Arc<Mutex<Client>>,
    taken: Arc<AtomicU64>,
    enough: Arc<AtomicBool>,
    work: JoinHandle<()>,
}

impl Scheduler {
    fn start(client: Client) -> Self {
        let client = Arc::new(Mutex::new(client));
        let (taken, enough) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let shared = (Arc::clone(&client), Arc::clone(&taken), Arc::clone(&enough));
        let work = tokio::spawn(async move {
            let (client, taken, enough) = shared;
            while !enough.load(Ordering::Relaxed) {
                let (client, lines) = (client.lock().unwrap().clone(), vec![line("acme", "memory_gb", 1)]);
                client
                    .reserve(
                        new_request_id(),
                        v1::ReserveRequest { lines, commit: true, ..Default::default() },
                    )
                    .await
                    .unwrap();
                taken.fetch_add(1, Ordering::Relaxed);
            }
        });
        Self { client, taken, enough, work }
    }

    async fn progress(&self) {
        let goal = self.taken.load(Ordering::Relaxed) + 10;
        eventually("the scheduler goes on", async || {
            assert!(!self.work.is_finished(), "the scheduler was refused");
            (self.taken.load(Ordering::Relaxed) >= goal).then_some(())
        })
        .await;
    }

    async fn stop(self) -> u64 {
        self.enough.store(true, Ordering::Relaxed);
        self.work.await.unwrap();
        self.taken.load(Ordering::Relaxed)
    }
}

/// Restarts one node at a time with another configuration. Each must catch up before the next one goes.
async fn roll(
    cluster: &mut Cluster,
    scheduler: &Scheduler,
    operator: &Credentials,
    change: impl Fn(String) -> String,
) {
    for node in &mut cluster.nodes {
        assert_eq!(node.stop("TERM").await.code(), Some(0));
        edit(&node.config, &change);
        scheduler.progress().await;
        let taken = scheduler.taken.load(Ordering::Relaxed);
        node.start();
        let client = client(&[node.client_address()], operator).without_discovery();
        eventually("the node catches up", async || (used(&client).await? >= taken).then_some(())).await;
    }
}

async fn used(client: &Client) -> Option<u64> {
    client.get_quota("acme", "memory_gb").await.ok()?.quota?.counters?.used.parse().ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_cluster_is_closed_node_by_node_while_it_serves() {
    let mut cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    shell.answer("quota set acme memory_gb 1000000000").await;
    let (mut guide, addresses) = (Guide::read(&cluster), addresses(&cluster));
    let scheduler = Scheduler::start(client(&addresses, &Credentials::default()));

    guide.run("cluster new").await;
    let pki = guide.directory.path().join("pki");
    for node in &cluster.nodes {
        for name in ["node.pem", "node.key", "ca.pem"] {
            fs::copy(pki.join(format!("node{}/{name}", node.id)), node.config.with_file_name(name)).unwrap();
        }
    }
    let mut operator = Credentials::default();
    operator.ca_certificate = Some(fs::read(pki.join("ca.pem")).unwrap());
    let tls = blocks(&guide.section, "toml").pop_front().expect("the section [tls]");
    roll(&mut cluster, &scheduler, &operator, |config| config + &tls).await;
    roll(&mut cluster, &scheduler, &operator, guide.require("peers")).await;
    assert!(!guide.run("cluster status").await.contains("unreachable"));

    guide.run("auth init").await;
    operator.token = Some(guide.token("admin.token"));
    scheduler.progress().await;
    let mut own = operator.clone();
    guide.run("auth key create scheduler").await;
    own.token = Some(guide.token("scheduler.token"));
    *scheduler.client.lock().unwrap() = client(&addresses, &own);
    scheduler.progress().await;
    assert_eq!(guide.run("auth revoke anonymous").await.matches("anonymous").count(), 1);
    shell.failure("scope list", 6, &["needs a token"]).await;

    roll(&mut cluster, &scheduler, &operator, guide.require("clients")).await;
    let status = guide.run("cluster status").await;
    assert!(!status.contains("warning: node") && !status.contains("unreachable"), "{status}");
    shell
        .failure(&format!("--token {} scope list", operator.token.as_ref().unwrap()), 6, &["requires TLS"])
        .await;
    assert!(guide.steps.is_empty(), "never run: {:?}", guide.steps);

    let taken = scheduler.stop().await;
    assert_eq!(used(&client(&addresses, &operator)).await, Some(taken));
}
