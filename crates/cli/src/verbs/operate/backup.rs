//! The verbs of backups: making one online, and listing and verifying them offline.

use std::fs::File;
use std::io::{IsTerminal as _, Write};
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Args, Subcommand};
use quorate_client::Backup;
use quorate_codec::proof::signed_note::NoteVerifier;
use quorate_describe::utc;
use quorate_engine::backup::catalog::{self, Listed};
use quorate_engine::backup::verify::{Verified, verify};
use serde_json::json;

use super::restore::RestoreArgs;
use crate::call::context::Context;
use crate::call::event_source::{open, settings_of};
use crate::call::failure::Failure;
use crate::render::output::{Output, fields, table};
use crate::verbs::observe::audit::named;

#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Write a backup of the running cluster, consistent at one revision
    Create(CreateArgs),
    /// List the scheduled backups in a folder or a bucket, without any node
    List(ListArgs),
    /// Check a backup, without any node
    Verify(VerifyArgs),
    /// Fill the empty data directory of a node of a new cluster from a backup or an archive
    Restore(Box<RestoreArgs>),
}

#[derive(Debug, Args)]
pub struct CreateArgs {
    /// The file, which appears when it is complete and verified; - for standard output
    #[arg(long, short = 'o', value_name = "FILE")]
    out: PathBuf,
    /// Back up what the node asked has applied: needs no quorum, and may lack acknowledged commands
    #[arg(long)]
    local: bool,
}

#[derive(Debug, Args)]
pub struct ListArgs {
    /// A folder, or s3://BUCKET/PREFIX [default: the configuration's backup.destination]
    destination: Option<String>,
    /// The configuration of a node
    #[arg(long, env = "QUORATE_CONFIG", value_name = "PATH", required_unless_present = "destination")]
    config: Option<PathBuf>,
}

const VERIFY_HELP: &str = "\
Every frame must match its checksum, and the state and the events must be those of the signed
checkpoint. Without --key the key in the backup is trusted, so it may be intact and still come from
another cluster.

Exit codes: 0 it verifies, 1 it does not.";

#[derive(Debug, Args)]
#[command(after_help = VERIFY_HELP)]
pub struct VerifyArgs {
    /// A backup: a file, an s3:// URL, or - for standard input
    file: String,
    /// The verifier key of a node whose signature you trust; may be given more than once
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
}

impl CreateArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        if self.out == Path::new("-") {
            if io::stdout().is_terminal() {
                return Err(Failure::Usage("a backup is binary: pipe it, or name a file with -o".to_owned()));
            }
            return copy(context.client.create_backup(self.local).await?, io::stdout()).await.map(drop);
        }
        // Renaming would put a file in the place of a device or a pipe.
        if fs::metadata(&self.out).is_ok_and(|metadata| !metadata.is_file()) {
            let problem =
                format!("{} is not a regular file; name one, or stream with -o -", self.out.display());
            return Err(Failure::Usage(problem));
        }
        // Under another name until it is whole, so that an older backup of this name survives a failure.
        let mut part = self.out.clone().into_os_string();
        part.push(".part");
        let file = File::create(&part).map_err(|error| named(&part, &error))?;
        let verified = match self.write(context, file, Path::new(&part)).await {
            Ok(verified) => verified,
            Err(failure) => {
                if let Err(error) = fs::remove_file(&part) {
                    context.output.note(&format!("{} stays behind: {error}", part.to_string_lossy()));
                }
                return Err(failure);
            }
        };
        let folder = self.out.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
        File::open(folder)
            .and_then(|folder| folder.sync_all())
            .map_err(|error| named(folder.as_os_str(), &error))?;
        show(context.output, &format!("backed up to {}", self.out.display()), &verified)
    }

    async fn write(&self, context: &Context<'_>, file: File, part: &Path) -> Result<Verified, Failure> {
        let file = copy(context.client.create_backup(self.local).await?, file).await?;
        let failed = |error| named(self.out.as_os_str(), &error);
        file.sync_all().map_err(failed)?;
        let verified = verify(File::open(part).map_err(failed)?, &[])?;
        fs::rename(part, &self.out).map_err(failed)?;
        Ok(verified)
    }
}

/// Writes on another thread: behind a slow pipe this one must still answer the node's keepalive pings.
#[expect(clippy::disallowed_methods, reason = "this is the program of a client: no simulation runs it")]
async fn copy<W: Write + Send + 'static>(mut backup: Backup, mut sink: W) -> Result<W, Failure> {
    let mut bytes = 0;
    while let Some(chunk) = backup.next().await? {
        bytes += chunk.len() as u64;
        crate::render::progress::tell(format_args!("{} received", indicatif::HumanBytes(bytes)));
        let written = tokio::task::spawn_blocking(move || sink.write_all(&chunk).map(|()| sink));
        sink = written.await.map_err(io::Error::other)??;
    }
    sink.flush()?;
    Ok(sink)
}

impl ListArgs {
    pub(crate) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let configured = self.config.as_deref().map(quorate_config::load_backup).transpose();
        let configured = configured.map_err(|error| Failure::Usage(error.to_string()))?.flatten();
        let settings = match (&self.destination, configured) {
            (Some(destination), configured) => settings_of(destination, &Vec::from_iter(&configured))?,
            (None, Some(configured)) => configured,
            (None, None) => {
                return Err(Failure::Usage(
                    "the configuration has no [backup]; name a destination".to_owned(),
                ));
            }
        };
        let listed = Box::pin(catalog::list(&settings)).await;
        let listed =
            listed.map_err(|error| Failure::File(format!("list {}: {error}", settings.destination)))?;
        if output.is_json() {
            let backups = listed.iter().map(|Listed { time, cluster, ledger, lineage, bytes, path }| {
                json!({"time": time, "cluster": cluster, "ledger": ledger, "lineage": lineage, "bytes": bytes, "path": path})
            });
            return Ok(output.line(&json!({"backups": Vec::from_iter(backups)}).to_string())?);
        }
        if listed.is_empty() {
            output.note(&format!("{} has no scheduled backup", settings.destination));
            return Ok(());
        }
        let rows = listed.into_iter().map(|Listed { time, cluster, lineage, bytes, path, .. }| {
            vec![time, cluster, lineage.to_string(), bytes.to_string(), path]
        });
        Ok(output.line(&table(&["time", "cluster", "#lineage", "#bytes", "path"], rows))?)
    }
}

impl VerifyArgs {
    pub(crate) fn run(&self, output: &mut Output) -> Result<(), Failure> {
        show(output, "it verifies", &verify(open(&self.file)?, &self.key)?)
    }
}

fn show(output: &mut Output, headline: &str, backup: &Verified) -> Result<(), Failure> {
    let Verified { checkpoint, header, .. } = backup;
    let (removed, omitted) = (header.removed.size(), header.omitted.size());
    if output.is_json() {
        let shown = json!({
            "verifies": true,
            "origin": checkpoint.origin,
            "revision": checkpoint.size,
            "log_time_ms": checkpoint.time,
            "epoch": header.epoch,
            "lineage": backup.lineage,
            "cluster_version": header.version,
            "removed_through": removed,
            "omitted_through": header.is_thin().then_some(omitted),
            "root": checkpoint.root.to_string(),
            "state_digest": checkpoint.state.to_string(),
            "signed_by": backup.signer.name(),
            "verifier_key": backup.signer.to_string(),
            "key_was_given": backup.is_trusted,
            "checkpoint": backup.note,
            "bytes": backup.bytes,
        });
        return Ok(output.line(&shown.to_string())?);
    }
    let key = if backup.is_trusted { "the key that was given" } else { "the key in the backup" };
    let mut events = match omitted {
        _ if omitted == checkpoint.size => "none".to_owned(),
        _ => format!("{} to {}", omitted + 1, checkpoint.size),
    };
    events.extend(
        header.is_thin().then(|| format!("; a restore takes {} to {omitted} from the archive", removed + 1)),
    );
    let rows = [
        ("ledger", format!("{}, epoch {}", checkpoint.origin, header.epoch)),
        ("revision", format!("{} at {}", checkpoint.size, utc(checkpoint.time))),
        ("lineage", backup.lineage.to_string()),
        ("events", events),
        ("state", checkpoint.state.to_string()),
        ("signed by", format!("{}, by {key}", backup.signer.name())),
        ("bytes", backup.bytes.to_string()),
    ];
    Ok(output.raw(format!("{headline}\n{}", fields(&rows)).as_bytes())?)
}
