//! `quorate recover`: says what may be lost, asks, and makes a cluster of one surviving node.

use std::io;
use std::io::IsTerminal as _;
use std::io::Write as _;
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use serde_json::json;

use super::Failure;
use super::output::Output;
use super::times::utc;
use crate::backup::BackupError;
use crate::backup::recover::Survivor;
use crate::client::Client;
use crate::client::ClientOptions;
use crate::client::v1;
use crate::config;
use crate::config::Config;
use crate::config::StartArgs;

/// How long another member may take to show that it lives.
const PROBE: Duration = Duration::from_secs(1);

const HELP: &str = "\
For when a majority of the nodes is gone for good. Stop the survivor with the highest `last log` in
`quorate cluster status`, run this on it, start it, and add new nodes. Commands that only the lost
nodes had received are lost, although they were acknowledged.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct RecoverArgs {
    /// Do not ask
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    node: StartArgs,
}

impl RecoverArgs {
    pub(super) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let config = config::load(&self.node).map_err(|error| Failure::Usage(error.to_string()))?;
        let survivor = Survivor::open(&config).await?;
        let warning = warning(&config, &survivor).await?;
        io::stderr().write_all(warning.as_bytes())?;
        if !self.yes {
            confirm()?;
        }
        let end = survivor.recover().await?;
        let (id, revision, epoch) = (config.node_id, end.revision, end.epoch + 1);
        if output.is_json() {
            let shown =
                json!({ "node_id": id, "revision": revision, "log_time_ms": end.time, "epoch": epoch });
            return Ok(output.line(&shown.to_string())?);
        }
        Ok(output.line(&format!(
            "recovered: node {id} is a cluster of its own at revision {revision} ({})\n\
             next: start it, which begins epoch {epoch}; then add nodes with empty data directories",
            utc(end.time)
        ))?)
    }
}

/// What the node has, and what may be lost. Refuses while the old cluster still decides commands.
async fn warning(config: &Config, survivor: &Survivor) -> Result<String, BackupError> {
    let own = survivor.standing();
    let mut text = format!(
        "node {} of cluster {:?} has the log up to index {}, of {}\n\
         all of it is kept: revision {}, and what {} entries that are not applied yet add to that\n",
        config.node_id,
        config.cluster,
        own.last_log_index,
        utc(own.time),
        own.revision,
        own.unapplied
    );
    if let Some(damage) = &survivor.damage {
        text.push_str(&format!("its own log is damaged, so prefer any other survivor: {damage}\n"));
    }
    let probes = survivor.others().map(async |(id, address)| (id, address, probe(config, id, address).await));
    for (id, address, status) in join_all(probes).await {
        let seen = match status {
            Ok(node) if node.has_quorum => {
                return Err(BackupError::Refused(format!(
                    "node {id} at {address} has a quorum, so a recovery would make two clusters that grant the same \
                     quotas; replace this node instead (docs/operations.md), or stop the others first"
                )));
            }
            Ok(node) if node.last_log_index > own.last_log_index => {
                format!(
                    "has a longer log, to index {}: recovering that node would lose less",
                    node.last_log_index
                )
            }
            Ok(node) => format!("runs, with a log to index {}: stop it", node.last_log_index),
            Err(problem) => problem,
        };
        text.push_str(&format!("node {id} at {address} {seen}\n"));
    }
    text.push_str(
        "may be lost: every command that the others decided after that log entry, although it was acknowledged;\n\
         what such commands granted may be granted again\n\
         the other members are refused from now on; never start them with their old data\n",
    );
    Ok(text)
}

struct Probed {
    last_log_index: u64,
    has_quorum: bool,
}

async fn probe(config: &Config, id: u64, address: &str) -> Result<Probed, String> {
    let options = ClientOptions { timeout: PROBE, ..ClientOptions::default() };
    let client =
        Client::new(&[address.to_owned()], options).map_err(|error| format!("cannot be asked: {error}"))?;
    let status = client.status(false, true).await.map_err(|_| "does not answer".to_owned())?;
    let is_it = |node: &&v1::NodeStatus| node.member.as_ref().is_some_and(|member| member.node_id == id);
    let node = status.nodes.iter().find(is_it).filter(|_| status.cluster == config.cluster);
    let node = node.ok_or("does not answer: another node has its address")?;
    // A linearizable read, since a leader that has lost its quorum may not know yet.
    Ok(Probed { last_log_index: node.last_log_index, has_quorum: client.list_events(0, 1).await.is_ok() })
}

fn confirm() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::Usage(
            "nothing was changed; to accept this loss, run it again with --yes".to_owned(),
        ));
    }
    io::stderr().write_all(b"Type yes to recover: ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if answer.trim() == "yes" {
        return Ok(());
    }
    Err(BackupError::Refused("not confirmed; nothing was changed".to_owned()).into())
}
