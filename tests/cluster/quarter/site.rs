//! A closed cluster that lives through the dates of 2041, with a key for each role.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use crate::backup::renew;
use crate::clocks::fudged;
use crate::harness::{Cluster, Directory, Finished, Node, eventually, run_line};
use crate::released;
use crate::security::number;

pub struct Site {
    cluster: Cluster,
    directory: Directory,
    offset: String,
    tokens: BTreeMap<String, String>,
}

impl Site {
    pub async fn new(cluster: Cluster, plan: &str) -> Self {
        let directory = Directory::new();
        let mut site = Self { cluster, directory, offset: String::new(), tokens: BTreeMap::new() };
        site.configure_archive();
        site.restart_on("01-10T12:00");
        site.key("admin", "auth init").await;
        fs::write(site.file("plan.yaml"), plan).unwrap();
        site.json("admin", &format!("apply -f {}", site.file("plan.yaml"))).await;
        for role in ["gateway", "billing", "accountant", "manager"] {
            site.key(role, &format!("auth key create {role} --role {role} --scope llm")).await;
        }
        site
    }

    fn configure_archive(&self) {
        let archive = format!("\n[archive]\ndestination = {:?}\ninterval_ms = 1000\n", self.file("archive"));
        for node in &self.cluster.nodes {
            fs::write(&node.config, fs::read_to_string(&node.config).unwrap() + &archive).unwrap();
        }
    }

    pub async fn key(&mut self, name: &str, words: &str) {
        let token = self.json("admin", words).await["token"].as_str().unwrap().to_owned();
        self.tokens.insert(name.into(), token);
    }

    pub fn file(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// An outage of all nodes until a winter time in Berlin.
    pub fn restart_on(&mut self, date: &str) {
        let then: jiff::Timestamp = format!("2041-{date}:00+01:00").parse().unwrap();
        self.offset = format!("{:+} seconds", then.as_second() - jiff::Timestamp::now().as_second());
        self.cluster.nodes.iter_mut().filter(|node| node.is_up()).for_each(Node::kill);
        for node in &mut self.cluster.nodes {
            node.under = fudged(&self.offset).map(str::to_owned).into();
            node.start();
        }
    }

    /// Replaces the last release, on the nodes and on the command line.
    pub fn install_this_release(&mut self) {
        released::restart_on_this_release(&mut self.cluster);
    }

    async fn run_on(&self, nodes: &[Node], role: &str, words: &str) -> Finished {
        let endpoints = nodes.iter().map(Node::client_address).collect::<Vec<_>>().join(",");
        let mut line = fudged(&self.offset).to_vec();
        line.extend([nodes[0].program().to_str().unwrap(), "--endpoints", &endpoints, "--timeout", "50s"]);
        line.extend(self.tokens.get(role).into_iter().flat_map(|token| ["--token", token]));
        line.extend(words.split(' '));
        run_line(&self.directory, &line).await
    }

    pub async fn run(&self, role: &str, words: &str) -> Finished {
        self.run_on(&self.cluster.nodes, role, words).await
    }

    pub async fn text(&self, role: &str, words: &str) -> String {
        let finished = self.run(role, words).await;
        assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
        finished.stdout
    }

    pub async fn json(&self, role: &str, words: &str) -> Value {
        serde_json::from_str(&self.text(role, &format!("{words} --output json")).await).unwrap()
    }

    /// Decides each command on its own, and returns the reasons of rejection: empty for a success.
    pub async fn batch(&self, role: &str, commands: &[Value]) -> Vec<String> {
        let file = self.file(&format!("{role}.json"));
        fs::write(&file, Value::from(commands).to_string()).unwrap();
        let finished = self.run(role, &format!("batch -f {file} --output json")).await;
        let results = finished.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let reasons: Vec<_> = results.filter_map(|it| it["reason"].as_str().map(str::to_owned)).collect();
        assert_eq!(reasons.len(), commands.len(), "{finished:?}");
        reasons
    }

    pub async fn fails(&self, role: &str, words: &str, code: i32, part: &str) {
        let finished = self.run(role, words).await;
        assert!(finished.code == Some(code) && finished.stderr.contains(part), "{words}: {finished:?}");
    }

    pub async fn each_node_has(&self, statements: &[Value]) {
        for node in self.cluster.nodes.chunks(1) {
            let listed = self.run_on(node, "accountant", "invoice list llm --output json").await;
            let listed: Value = serde_json::from_str(&listed.stdout).unwrap_or_else(|_| panic!("{listed:?}"));
            assert_eq!(listed["statements"].as_array().unwrap(), statements);
        }
    }

    /// Returns the present revision, once it is in the archive.
    pub async fn archived(&self) -> u64 {
        let revision = number(&self.json("admin", "invoice list").await["revision"]);
        eventually("the events are archived", async || {
            let status = self.run_on(&self.cluster.nodes, "admin", "cluster status --output json").await;
            let status: Value = serde_json::from_str(&status.stdout).ok()?;
            let has_it = |node: &Value| node["archived_revision"].as_u64() >= Some(revision);
            status["nodes"].as_array()?.iter().all(has_it).then_some(revision)
        })
        .await
    }

    /// Replaces the nodes by ones from a backup, rolled forward through the archive.
    pub async fn restore(&mut self, backup: &str, date: &str) {
        let source =
            format!("{backup} --events {} --to-revision {}", self.file("archive"), self.archived().await);
        drop(renew(&mut self.cluster, &[4, 5, 6]));
        for node in &self.cluster.nodes {
            self.json("admin", &format!("backup restore {source} --config {}", node.config.display())).await;
        }
        self.configure_archive();
        self.restart_on(date);
    }
}
