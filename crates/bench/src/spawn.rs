//! A cluster of real processes of this program on this machine: started with the configuration that
//! everybody starts with, and gone when it is dropped.

use std::fmt::Write as _;
use std::fs::File;
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use quorate_client::v1::{InitAuthRequest, NodeStatus, Role};
use quorate_client::{Client, ClientOptions, Credentials, new_request_id};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::Instant;

use super::{BenchError, CLUSTER_NAME, Security, Usage};

/// How long nodes may take to answer, and to agree on a leader.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// How often they are asked whether they do.
pub(super) const POLL: Duration = Duration::from_millis(10);

/// A node that takes more CPU time in a second is busy. Heartbeats take a third of this in a quick build.
const IDLE_CPU: Duration = Duration::from_millis(150);

/// How many lines of the log of a node are shown when it fails.
const LOG_LINES: usize = 15;

/// Nodes, and the directory that their data is in. Both are gone when it is dropped, whatever
/// happened, unless the directory is to be kept.
#[derive(Debug)]
pub(super) struct Cluster {
    nodes: Vec<Node>,
    directory: Directory,
    pub(super) credentials: Credentials,
    token_hash: Option<String>,
    /// Keeps the ports from others until the nodes start.
    ports: Vec<TcpListener>,
}

#[derive(Debug)]
struct Node {
    id: u64,
    client: String,
    peer: String,
    /// Only when it is measured: an older program does not know the setting.
    http: Option<String>,
    program: PathBuf,
    folder: PathBuf,
    process: Option<Child>,
}

#[derive(Debug)]
struct Directory {
    path: PathBuf,
    keep: bool,
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Nobody is left to be told when it fails.
        if !self.keep {
            drop(fs::remove_dir_all(&self.path));
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Cluster {
    /// Writes the configurations of so many nodes of `program`, or of this one.
    pub(super) fn configure(
        count: u64,
        program: Option<&Path>,
        below: Option<&Path>,
        keep: bool,
        with_http: bool,
        more_sections: &str,
        security: Option<&Security>,
    ) -> Result<Self, BenchError> {
        let program = match program {
            // Absolute, so that a bare file name is not looked up in PATH.
            Some(path) => std::path::absolute(path).map_err(BenchError::machine("find the program", path))?,
            None => std::env::current_exe().map_err(BenchError::machine("find the program", "quorate"))?,
        };
        let directory = Directory::make(below, keep)?;
        let mut ports = Vec::new();
        for _ in 0..3 * count {
            ports.push(free_port(&ports)?);
        }
        let addresses: Vec<String> = ports.iter().map(address).collect::<Result<_, _>>()?;
        let nodes = (1..=count).zip(addresses.chunks(3)).map(|(id, addresses)| Node {
            id,
            client: addresses[0].clone(),
            peer: addresses[1].clone(),
            http: with_http.then(|| addresses[2].clone()),
            program: program.clone(),
            folder: directory.path.join(format!("node{id}")),
            process: None,
        });
        let credentials = security.map(|security| security.credentials.clone()).unwrap_or_default();
        let token_hash = security.map(|security| security.token_hash.clone());
        let cluster = Self { nodes: nodes.collect(), directory, credentials, token_hash, ports };
        let sections =
            cluster.members() + more_sections + security.map(Security::sections).unwrap_or_default().as_str();
        // They share the machine, as the reference of the settings says.
        let processors = thread::available_parallelism().map_or(1, usize::from);
        let workers = (processors / cluster.nodes.len()).max(1);
        for (at, node) in cluster.nodes.iter().enumerate() {
            node.configure(&sections, workers)?;
            if let Some(security) = security {
                security.install(at, &node.folder)?;
            }
        }
        Ok(cluster)
    }

    /// Starts the nodes, empty or from a backup, forms the cluster and waits for its leader.
    pub(super) async fn start(mut self, backup: Option<&Path>) -> Result<Self, BenchError> {
        if let Some(backup) = backup {
            self.nodes.iter().try_for_each(|node| node.restore(backup))?;
        }
        self.ports.clear();
        self.nodes.iter_mut().try_for_each(Node::start)?;
        for at in 0..self.size() {
            self.wait_until_answering(at).await?;
        }
        if backup.is_none() {
            self.client(0)?.initialize().await.map_err(BenchError::client("form the cluster"))?;
        }
        let leader = self.leader().await?;
        // Restored nodes form their cluster without `initialize`, which would have turned authentication on.
        if let Some(token_hash) = backup.and(self.token_hash.clone()) {
            let (client, message) =
                (self.client(leader)?, InitAuthRequest { token_hash, ..Default::default() });
            Box::pin(client.init_auth(new_request_id(), message))
                .await
                .map_err(BenchError::client("close the cluster"))?;
        }
        Ok(self)
    }

    /// Waits until no node has been busy for longer than upkeep pauses.
    pub(super) async fn wait_until_idle(&self) -> Result<(), BenchError> {
        let usage = |at| self.pid_of(at).and_then(Usage::of).unwrap_or_default();
        let deadline = Instant::now() + PATIENCE * 5;
        loop {
            let before: Vec<Usage> = (0..self.size()).map(usage).collect();
            tokio::time::sleep(Duration::from_secs(3)).await;
            match (0..self.size()).find(|&at| usage(at).since(before[at]).cpu > IDLE_CPU * 3) {
                None => return Ok(()),
                Some(at) if Instant::now() >= deadline => {
                    return Err(self.failed(at, "does not become idle".to_owned()));
                }
                Some(_) => {}
            }
        }
    }

    /// The mean size of the state stores: the data directories without the log and the hard links of snapshots.
    pub(super) fn mean_state_bytes(&self) -> Result<u64, BenchError> {
        let mut total = 0;
        for node in &self.nodes {
            let path = node.folder.join("data/state");
            total += bytes_below(&path).map_err(BenchError::machine("measure the directory", path))?;
        }
        Ok(total / self.size() as u64)
    }

    pub(super) fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.client.clone()).collect()
    }

    pub(super) fn http_endpoints(&self) -> Vec<String> {
        self.nodes.iter().filter_map(|node| node.http.clone()).collect()
    }

    pub(super) fn size(&self) -> usize {
        self.nodes.len()
    }

    /// The process behind an address.
    pub(super) fn pid(&self, endpoint: &str) -> Option<u32> {
        let at = self.nodes.iter().position(|node| node.client == endpoint)?;
        self.pid_of(at)
    }

    pub(super) fn pid_of(&self, at: usize) -> Option<u32> {
        self.nodes[at].process.as_ref().map(Child::id)
    }

    /// At once, as a power cut would.
    pub(super) fn kill(&mut self, at: usize) {
        self.nodes[at].kill();
    }

    /// With SIGTERM, so that it writes what it has buffered.
    pub(super) async fn shut_down(&mut self, at: usize) -> Result<(), BenchError> {
        let node = &mut self.nodes[at];
        let Some(child) = &mut node.process else { return Ok(()) };
        let sent = kill_process(Pid::from_child(child), Signal::TERM).map_err(std::io::Error::from);
        sent.map_err(BenchError::machine("stop the node in", &node.folder))?;
        let deadline = Instant::now() + PATIENCE;
        while matches!(child.try_wait(), Ok(None)) {
            if Instant::now() >= deadline {
                return Err(node.failed(format!("has not stopped after {PATIENCE:?}")));
            }
            tokio::time::sleep(POLL).await;
        }
        node.process = None;
        Ok(())
    }

    /// Starts one that does not run.
    pub(super) fn start_node(&mut self, at: usize) -> Result<(), BenchError> {
        self.nodes[at].start()
    }

    /// Fails when a node has ended by itself.
    pub(super) fn must_run(&mut self, at: usize) -> Result<(), BenchError> {
        let node = &mut self.nodes[at];
        match node.process.as_mut().map(Child::try_wait) {
            Some(Ok(Some(ended))) => Err(node.failed(format!("ended by itself ({ended})"))),
            _ => Ok(()),
        }
    }

    pub(super) fn failed(&self, at: usize, problem: String) -> BenchError {
        self.nodes[at].failed(problem)
    }

    /// A client of all nodes that begins at this one.
    pub(super) fn client_from(&self, at: usize, options: &ClientOptions) -> Result<Client, BenchError> {
        let mut endpoints = self.endpoints();
        endpoints.rotate_left(at);
        Client::with_credentials(&endpoints, options.clone(), &self.credentials)
            .map(|client| client.without_discovery())
            .map_err(BenchError::client("make a client"))
    }

    /// Stops the nodes, and says what is left of them.
    pub(super) fn stop(&mut self) -> Option<String> {
        for node in &mut self.nodes {
            node.kill();
        }
        let path = self.directory.path.display();
        self.directory.keep.then(|| format!("the data of the nodes is in {path}"))
    }

    fn members(&self) -> String {
        let mut members = String::new();
        for Node { id, client, peer, .. } in &self.nodes {
            let _ = write!(
                members,
                "\n[[members]]\nnode_id = {id}\nclient_address = \"{client}\"\npeer_address = \"{peer}\"\n"
            );
        }
        members
    }

    fn client(&self, at: usize) -> Result<Client, BenchError> {
        let endpoints = [self.nodes[at].client.clone()];
        // A node that is not there yet is asked again here, not in the client.
        let timeout = Duration::from_secs(5);
        let options = ClientOptions { timeout, try_timeout: timeout, ..ClientOptions::default() };
        Client::with_credentials(&endpoints, options, &self.credentials)
            .map(|client| client.without_discovery())
            .map_err(BenchError::client("ask a node that was started"))
    }

    /// Waits until a node says something of itself.
    pub(super) async fn wait_until_answering(&mut self, at: usize) -> Result<(), BenchError> {
        let client = self.client(at)?;
        let deadline = Instant::now() + PATIENCE;
        loop {
            self.must_run(at)?;
            let is_listening = tokio::net::TcpStream::connect(&self.nodes[at].client).await.is_ok();
            if is_listening && client.status(false, true).await.is_ok() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(self.failed(at, format!("does not answer after {PATIENCE:?}")));
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until one of the nodes leads, and says which.
    pub(super) async fn leader(&self) -> Result<usize, BenchError> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            for at in (0..self.size()).filter(|at| self.nodes[*at].process.is_some()) {
                let Ok(status) = self.client(at)?.status(false, true).await else { continue };
                if status.nodes.iter().any(|node| node.role() == Role::Leader) {
                    return Ok(at);
                }
            }
            if Instant::now() >= deadline {
                return Err(BenchError::NoLeader { seconds: PATIENCE.as_secs() });
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Waits until all nodes have applied what the leader has accepted by now.
    pub(super) async fn wait_until_level(&self) -> Result<(), BenchError> {
        let leader = self.leader().await?;
        let client = self.client(leader)?;
        let deadline = Instant::now() + PATIENCE;
        let mut goal = None;
        loop {
            if let Ok(status) = client.status(false, false).await {
                let newest = status.nodes.iter().map(|node| node.last_log_index).max().unwrap_or_default();
                let goal = *goal.get_or_insert(newest);
                let is_there = |node: &NodeStatus| node.voter && node.applied_index >= goal;
                if status.nodes.len() == self.size() && status.nodes.iter().all(is_there) {
                    return Ok(());
                }
            }
            if Instant::now() >= deadline {
                return Err(BenchError::Behind { seconds: PATIENCE.as_secs() });
            }
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Directory {
    /// A new one of which nobody else knows.
    fn make(below: Option<&Path>, keep: bool) -> Result<Self, BenchError> {
        let below = below.map_or_else(std::env::temp_dir, Path::to_owned);
        let path = below.join(format!("quorate-bench-{}", new_request_id().simple()));
        fs::create_dir_all(&path).map_err(BenchError::machine("make the directory", &path))?;
        // Nodes are told where it is in a file that they read from elsewhere.
        let path = fs::canonicalize(&path).map_err(BenchError::machine("find the directory", &path))?;
        Ok(Self { path, keep })
    }
}

impl Node {
    fn configure(&self, sections: &str, workers: usize) -> Result<(), BenchError> {
        let data = self.folder.join("data");
        fs::create_dir_all(&self.folder).map_err(BenchError::machine("make the directory", &self.folder))?;
        let http =
            self.http.as_ref().map(|listen| format!("\n[http]\nlisten = {listen:?}\n")).unwrap_or_default();
        // Everything else is as it is for everybody: what is measured is what people get.
        let text = format!(
            "cluster = \"{CLUSTER_NAME}\"\nnode_id = {}\ndata_dir = {:?}\nworkers = {workers}\n\n[client]\n\
             listen = \"{}\"\n\n[peer]\nlisten = \"{}\"\n{http}{sections}",
            self.id,
            data.display().to_string(),
            self.client,
            self.peer,
        );
        let path = self.config();
        fs::write(&path, text).map_err(BenchError::machine("write the configuration", path))
    }

    fn config(&self) -> PathBuf {
        self.folder.join("node.toml")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("log")
    }

    fn restore(&self, backup: &Path) -> Result<(), BenchError> {
        let mut command = Command::new(&self.program);
        command.args(["backup", "restore", "--config"]).arg(self.config()).arg("--").arg(backup).env_clear();
        let output = command.output().map_err(BenchError::machine("restore a node with", &self.program))?;
        if output.status.success() {
            return Ok(());
        }
        let log = String::from_utf8_lossy(&output.stderr).trim_end().to_owned();
        Err(BenchError::Node { node: self.id, problem: "was not restored".to_owned(), log })
    }

    fn start(&mut self) -> Result<(), BenchError> {
        let path = self.log();
        let log = File::options().create(true).append(true).open(&path);
        let log = log.map_err(BenchError::machine("open the log", &path))?;
        let second = log.try_clone().map_err(BenchError::machine("open the log", &path))?;
        let child = Command::new(&self.program)
            .arg("start")
            .arg("--config")
            .arg(self.config())
            // Variables of the caller would override the configuration of all nodes alike.
            .env_clear()
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(second)
            // A Ctrl-C of the terminal is for this process, which stops its nodes.
            .process_group(0)
            .spawn()
            .map_err(BenchError::machine("start a node with", &self.program))?;
        self.process = Some(child);
        Ok(())
    }

    /// At once, as a power cut would. Does nothing when it does not run.
    fn kill(&mut self) {
        if let Some(mut child) = self.process.take() {
            // It fails only for a process that has ended.
            drop(child.kill());
            drop(child.wait());
        }
    }

    fn failed(&self, problem: String) -> BenchError {
        let text = fs::read_to_string(self.log()).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let log = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
        BenchError::Node { node: self.id, problem, log }
    }
}

fn bytes_below(path: &Path) -> std::io::Result<u64> {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => bytes_below(&entry.path()),
        // A compaction has just deleted the file.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(0),
        metadata => Ok(metadata?.len()),
    };
    fs::read_dir(path)?.map(|entry| size(entry?)).sum()
}

/// A free port, kept from others until it is given to a node. Below the range from which the system
/// takes the ports of outgoing connections: one of those would take the port of a node that is down.
fn free_port(taken: &[TcpListener]) -> Result<TcpListener, BenchError> {
    const FIRST: u32 = 10_000;
    const COUNT: u32 = 20_000;
    // Where others begin who look at the same moment.
    let start = std::process::id().wrapping_mul(97).wrapping_add(u32::try_from(taken.len()).unwrap_or(0));
    let numbers = (0..COUNT).map(|offset| FIRST + start.wrapping_add(offset) % COUNT);
    let mut ports = numbers.filter_map(|number| u16::try_from(number).ok());
    ports.find_map(|port| TcpListener::bind(("127.0.0.1", port)).ok()).ok_or(BenchError::NoPort)
}

fn address(port: &TcpListener) -> Result<String, BenchError> {
    let address = port.local_addr().map_err(BenchError::machine("ask for the address of", "a port"))?;
    Ok(address.to_string())
}
