//! Nodes that run on the files of `cluster new`.

use std::fs;
use std::path::{Path, PathBuf};

use quorate::client::{Client, ClientOptions, Credentials, v1};

use super::*;
use crate::harness::{Directory, Finished, Node, PATIENCE, run, run_under};

pub struct Provisioned {
    /// Before the directory, so that the nodes end first.
    pub cluster: Cluster,
    pub directory: Directory,
    /// Of the first administrator.
    pub token: String,
}

pub fn edit(path: &Path, change: impl FnOnce(String) -> String) {
    fs::write(path, change(fs::read_to_string(path).unwrap())).unwrap();
}

/// Runs a verb that needs no node.
pub async fn offline(directory: &Directory, words: &str) -> String {
    let finished = run(directory, &words.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
    finished.stdout
}

/// Of a verb that prints a token.
pub fn token_in(said: &str) -> String {
    said.split_once("token: ").unwrap_or_else(|| panic!("no token in {said}")).1.trim().to_owned()
}

impl Provisioned {
    /// The files, with free ports in place of the usual ones. No node runs yet.
    pub async fn write(nodes: u64) -> Self {
        let mut cluster = Cluster::start(Settings { nodes: 0, ..Settings::default() }).await;
        cluster.nodes = (1..=nodes).map(|id| cluster.node(id)).collect();
        let directory = Directory::new();
        let out = directory.path().join("new");
        let hosts = vec!["127.0.0.1"; cluster.nodes.len()].join(",");
        offline(&directory, &format!("cluster new --nodes {hosts} -o {}", out.display())).await;

        let members: Vec<_> = cluster.nodes.iter().map(Node::member).collect();
        let with_free_ports = |text: String| {
            members.iter().fold(text, |text, v1::Member { node_id, client_address, peer_address, .. }| {
                text.replace(&format!("127.0.0.1:710{node_id}"), client_address)
                    .replace(&format!("127.0.0.1:720{node_id}"), peer_address)
                    .replace(&format!("127.0.0.1:730{node_id}"), "127.0.0.1:0")
            })
        };
        for node in &mut cluster.nodes {
            let folder = out.join(format!("node{}", node.id));
            (node.config, node.data_dir) = (folder.join("quorate.toml"), folder.join("data"));
            edit(&node.config, with_free_ports);
        }
        edit(&out.join("admin.toml"), with_free_ports);
        let contexts: toml::Table = fs::read_to_string(out.join("admin.toml")).unwrap().parse().unwrap();
        let token = contexts["contexts"]["quorate"]["token"].as_str().unwrap().to_owned();
        Self { cluster, directory, token }
    }

    pub async fn start(&mut self) {
        self.cluster.nodes.iter_mut().for_each(Node::start);
        for at in 0..self.cluster.nodes.len() {
            self.status(at).await;
        }
    }

    /// Forms the cluster, and returns the position of a node that does not lead, if there is one.
    pub async fn init(&self) -> usize {
        self.answer("cluster init").await;
        let mut follower = 0;
        for (at, node) in self.cluster.nodes.iter().enumerate() {
            let client = self.client(at, &self.credentials(&self.token));
            eventually("a node knows the first administrator", async || {
                let identity = client.get_identity(v1::GetIdentityRequest {}).await.ok()?;
                (identity.principal == "admin").then_some(())
            })
            .await;
            if self.status(at).await.leader_id != node.id {
                follower = at;
            }
        }
        follower
    }

    pub fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join("new").join(name)
    }

    pub fn credentials(&self, token: &str) -> Credentials {
        let mut credentials = Credentials::default();
        credentials.ca_certificate = Some(fs::read(self.file("ca.pem")).unwrap());
        credentials.token = Some(token.to_owned()).filter(|token| !token.is_empty());
        credentials
    }

    /// Of one node alone.
    pub fn client(&self, at: usize, credentials: &Credentials) -> Client {
        let options = ClientOptions { timeout: PATIENCE, ..ClientOptions::default() };
        let address = self.cluster.nodes[at].client_address();
        Client::with_credentials(&[address], options, credentials).unwrap().without_discovery()
    }

    /// What a node says of itself as soon as it answers.
    pub async fn status(&self, at: usize) -> v1::NodeStatus {
        let client = self.client(at, &self.credentials(&self.token));
        eventually("the node answers", async || client.status(false, true).await.ok()?.nodes.pop()).await
    }

    /// With the context of the first administrator, and some more variables.
    pub async fn run(&self, variables: &[&str], words: &str) -> Finished {
        let contexts = format!("QUORATE_CONTEXTS={}", self.file("admin.toml").display());
        let under = [&["/usr/bin/env", &contexts], variables].concat();
        run_under(&self.directory, &under, &words.split(' ').collect::<Vec<_>>()).await
    }

    pub async fn answer(&self, words: &str) -> String {
        let finished = self.run(&[], words).await;
        assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
        finished.stdout
    }

    pub async fn json(&self, words: &str) -> Value {
        serde_json::from_str(&self.answer(&format!("{words} --output json")).await).unwrap()
    }

    /// Runs a verb that must fail and say these words.
    pub async fn failure(&self, words: &str, said: &str) -> Finished {
        let finished = self.run(&[], words).await;
        assert!(finished.code != Some(0) && finished.stderr.contains(said), "{words}: {finished:?}");
        finished
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_cluster_is_warned_until_it_has_the_backups_that_cluster_new_sets_up() {
    let mut closed = Provisioned::write(1).await;
    closed.start().await;
    closed.init().await;
    assert!(closed.run(&[], "cluster status").await.stderr.contains("no backup"));

    let (folder, node) = (closed.directory.path().display().to_string(), &mut closed.cluster.nodes[0]);
    let flags = format!("--backup {folder}/backups --archive {folder}/archive --retention 7d");
    offline(&closed.directory, &format!("cluster new --nodes 127.0.0.1 -o {folder}/other {flags}")).await;
    let other = fs::read_to_string(format!("{folder}/other/node1/quorate.toml")).unwrap();
    assert!(other.contains("max_age_ms = 604800000") && other.contains("omit_archived = true"), "{other}");
    node.stop("TERM").await;
    edit(&node.config, |text| text + &other[other.find("\n[backup]").unwrap()..]);
    closed.start().await;
    for name in ["backups", "archive"] {
        eventually(name, async || fs::read_dir(format!("{folder}/{name}")).ok()?.next()).await.unwrap();
    }
    assert!(!closed.run(&[], "cluster status").await.stderr.contains("no backup"));
}
