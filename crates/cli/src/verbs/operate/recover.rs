//! `quorate recover`: says what may be lost, asks, and makes a cluster of one surviving node.

use std::io;
use std::io::{IsTerminal as _, Write as _};
use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use quorate_client::{Client, ClientError, ClientOptions, Credentials, v1};
use quorate_config as config;
use quorate_config::{BackupSettings, Config, StartArgs};
use quorate_describe::utc;
use quorate_engine::backup::BackupError;
use quorate_engine::backup::ownership::LedgerId;
use quorate_engine::backup::recover::{Plan, Survivor};
use quorate_proto::storage::v1::request::Command as Logged;
use quorate_store::rocks::folder::replace_file;
use serde_json::{Value, json};
use tonic::Code;

use crate::call::event_source::lineages;
use crate::call::failure::Failure;
use crate::render::output::{Output, one_line};

/// How long another member may take to show that it lives.
const PROBE: Duration = Duration::from_secs(1);

const CLOSED: &str = "runs, and does not say how far it is";

const HELP: &str = "\
For when a majority of the nodes is gone for good. Stop one survivor and run this on it; it refuses if
another that runs has more. Then stop the others, start this one, and add new nodes. Commands that
only the lost nodes had received are lost, although they were acknowledged.

If a log entry stops every node, and no release with the fix is at hand, give its index to --before-entry.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct RecoverArgs {
    /// Do not ask
    #[arg(long, short = 'y')]
    yes: bool,
    /// Leave out the log entry with this index and all later ones; the epoch's first event records them
    #[arg(long, value_name = "INDEX")]
    before_entry: Option<u64>,
    /// Also leave out entries that this release can apply, and events that only the archive has
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    node: StartArgs,
}

impl RecoverArgs {
    /// Refuses to leave out archived events, or else warns of them.
    async fn archived_loss(
        &self,
        archive: &BackupSettings,
        ledger: Option<LedgerId>,
        lineage: u64,
        revision: u64,
    ) -> Result<Option<String>, BackupError> {
        let last = match lineages(archive, ledger).await {
            Ok(all) => all.get(lineage).map_or(0, |tip| tip.history.listing.last()),
            Err(error) => return Ok(Some(format!("the archive may have later events; {error}"))),
        };
        let loss = format!("the archive has the events {} to {last}, which this node lacks", revision + 1);
        if last <= revision || self.force {
            return Ok((last > revision).then_some(loss));
        }
        Err(BackupError::Refused(format!(
            "not recovered: {loss}\nrestore a backup instead, which rolls forward with the archive; to give them up, add --force"
        )))
    }

    pub(crate) async fn run(
        &self,
        credentials: &Credentials,
        scheme: &str,
        output: &mut Output,
    ) -> Result<(), Failure> {
        let config = config::load(&self.node).map_err(|error| Failure::Usage(error.to_string()))?;
        let survivor = Survivor::open(&config).await?;
        let warning = warning(&config, (credentials, scheme), &survivor).await?;
        let mut plan = survivor.plan(self.before_entry, self.force, crate::call::context::now_ms()).await?;
        if let Some((archive, lineage)) = config.archive.as_ref().zip(survivor.lineage()) {
            let loss =
                self.archived_loss(&archive.store, survivor.ledger()?, lineage, plan.revision()).await?;
            plan.warnings.extend(loss);
        }
        write!(io::stderr(), "{}{warning}", plan_text(&config, &survivor, &plan))?;
        if !self.yes {
            confirm()?;
        }
        let left_out = Value::from(left_out_json(&plan));
        let copy =
            config.data_dir.join(format!("left-out-{}-{}.json", survivor.standing().epoch, plan.kept.end));
        // Before the log is cut, so that no command is lost with the terminal.
        if !plan.left_out.is_empty() {
            replace_file("save the commands that are left out", &copy, format!("{left_out}\n"))
                .map_err(BackupError::from)?;
        }
        let end = survivor.recover(&plan).await?;
        let (id, revision, epoch) = (config.node_id, end.revision, end.epoch + 1);
        if output.is_json() {
            let shown = json!({
                "node_id": id,
                "revision": revision,
                "log_time_ms": end.time,
                "epoch": epoch,
                "left_out": left_out,
            });
            return Ok(output.line(&shown.to_string())?);
        }
        let next = if plan.left_out.is_empty() {
            format!("next: start it, which begins epoch {epoch}")
        } else {
            let (left_out, event) = (left_out_text(&plan), revision + 1);
            format!(
                "{left_out}recorded in event {event}, which begins epoch {epoch}, and saved in full in {}\n\
                 next: start the node",
                copy.display()
            )
        };
        Ok(output.line(&format!(
            "recovered: node {id} is a cluster of its own at revision {revision} ({})\n\
             {next}; then add nodes with empty data directories",
            utc(end.time)
        ))?)
    }
}

/// Says how far the node has come, and which entries are kept.
fn plan_text(config: &Config, survivor: &Survivor, plan: &Plan) -> String {
    let own = survivor.standing();
    let kept = if plan.left_out.is_empty() {
        "all of it".to_owned()
    } else {
        format!("all before entry {}", plan.kept.end)
    };
    let mut text = format!(
        "node {} of cluster {:?} has the log up to {}, of {}\n\
         {kept} is kept: revision {}, and the unapplied entries after it ({})\n{}",
        config.node_id,
        config.cluster,
        entry(own.last_log),
        utc(own.time),
        own.revision,
        own.unapplied - plan.left_out.len() as u64,
        left_out_text(plan)
    );
    text.extend(plan.warnings.iter().map(|warning| format!("warning: {}\n", one_line(warning))));
    text
}

fn left_out_text(plan: &Plan) -> String {
    plan.left_out.iter().map(|entry| format!("left out: {entry}\n")).collect()
}

/// Has every command in full, as an event would, so that it can be sent again.
fn left_out_json(plan: &Plan) -> Vec<Value> {
    let entries = plan.left_out.iter().map(|entry| {
        let commands = entry.commands.iter().map(|command| {
            let mut shown = json!({
                "verb": command.verb,
                "request_id": command.request_id,
                "actor": command.actor,
                "principal": command.principal,
            });
            match &command.message {
                Some(Logged::One(one)) => shown["command"] = json!(one),
                Some(Logged::Batch(batch)) => shown["batch"] = json!(batch),
                None => {}
            }
            shown
        });
        json!({
            "index": entry.id.index,
            "term": entry.id.term,
            "log_time_ms": entry.time,
            "commands": commands.collect::<Vec<_>>(),
            "problem": entry.problem,
        })
    });
    entries.collect()
}

/// Says what else may be lost. Refuses while the others can go on, or one of them has more.
async fn warning(
    config: &Config,
    (credentials, scheme): (&Credentials, &str),
    survivor: &Survivor,
) -> Result<String, BackupError> {
    let (own, mut text) = (survivor.standing(), String::new());
    if let Some(damage) = &survivor.damage {
        text.push_str(&format!(
            "its own log is damaged, so prefer any other survivor: {damage}\n\
             that log is now cut at the damage, and log.damaged in the data directory is a copy from before\n"
        ));
    }
    let probes = survivor.others().map(async |(id, address)| {
        (id, address, probe(config, credentials, id, &format!("{scheme}{address}")).await)
    });
    let probes = join_all(probes).await;
    if let Some((id, address, _)) =
        probes.iter().find(|(.., probed)| probed.as_ref().is_err_and(|problem| problem == CLOSED))
    {
        return Err(BackupError::Refused(format!(
            "node {id} at {address} {CLOSED}: give an administrator's credentials, or stop it"
        )));
    }
    let running =
        || probes.iter().filter_map(|(id, address, probed)| Some((*id, address, probed.as_ref().ok()?)));
    if survivor.is_quorum(running().map(|(id, ..)| id)) || running().any(|(.., node)| node.has_quorum) {
        return Err(BackupError::Refused(
            "the other members that run are a quorum, so a recovery would make two clusters that grant the same \
             quotas; replace this node instead: see docs/operations/operations.md"
                .to_owned(),
        ));
    }
    if let Some((id, address, node)) = running().find(|(.., node)| node.last_log > own.last_log) {
        return Err(BackupError::Refused(format!(
            "node {id} at {address} has the log up to {}, and this node only up to {}; recover that one, or stop it \
             to give up what it has",
            entry(node.last_log),
            entry(own.last_log)
        )));
    }
    for (id, address, probed) in &probes {
        let seen = probed
            .as_ref()
            .map_or_else(String::clone, |_| "runs, and has no more than this node: stop it".to_owned());
        text.push_str(&format!("node {id} at {address} {seen}\n"));
    }
    text.push_str(
        "may be lost: every command that the others decided after that log entry, although it was acknowledged;\n\
         what such commands granted may be granted again\n\
         the other members are refused from now on; never start them with their old data\n",
    );
    Ok(text)
}

fn entry((term, index): (u64, u64)) -> String {
    format!("index {index} (term {term})")
}

struct Probed {
    last_log: (u64, u64),
    has_quorum: bool,
}

async fn probe(config: &Config, credentials: &Credentials, id: u64, address: &str) -> Result<Probed, String> {
    let options = ClientOptions { timeout: PROBE, ..ClientOptions::default() };
    let client = Client::with_credentials(&[address.to_owned()], options, credentials)
        .map_err(|error| format!("cannot be asked: {error}"))?;
    let status = client
        .status(false, true)
        .await
        .map_err(|error| if runs(&error) { CLOSED } else { "does not answer" }.to_owned())?;
    let is_it = |node: &&v1::NodeStatus| node.member.as_ref().is_some_and(|member| member.node_id == id);
    let node = status.nodes.iter().find(is_it).filter(|_| status.cluster == config.cluster);
    let node = node.ok_or("does not answer: another node has its address")?;
    let last_log = (node.last_log_term, node.last_log_index);
    // A linearizable read shows a quorum with members that this node has never heard of.
    Ok(Probed { last_log, has_quorum: client.list_events(0, 1).await.is_ok() })
}

/// A node that refuses this caller must not pass for one that is gone.
fn runs(error: &ClientError) -> bool {
    match error {
        ClientError::Rejected { status, .. } => {
            matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied)
        }
        error => ["TLS handshake", "received fatal alert", "who the caller is"]
            .iter()
            .any(|words| error.to_string().contains(words)),
    }
}

fn confirm() -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::Usage("not recovered; to accept this loss, run it again with --yes".to_owned()));
    }
    io::stderr().write_all(b"Type yes to recover: ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    if answer.trim() == "yes" {
        return Ok(());
    }
    Err(BackupError::Refused("not recovered: it was not confirmed".to_owned()).into())
}
