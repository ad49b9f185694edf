//! `quorate report`: reports that are computed from a verified export, of the cluster or in a file.
//!
//! Knows nothing of the checks.

use std::fs::File;
use std::io::{BufReader, PipeWriter, Write};
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::{Args, Subcommand, ValueEnum};
use quorate_audit::compliance;
use quorate_audit::compliance::{Query, Report, ReportError};
use quorate_client::{Client, ClientError, v1};
use quorate_codec::proof::signed_note::NoteVerifier;

use super::audit;
use super::audit::ExportForm;
use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::{Context, now_ms};
use crate::call::event_source::LineageArg;
use crate::call::failure::Failure;
use crate::render::output::{Output, fields, table};

const COMPLIANCE_HELP: &str = "\
The checks: every scope governed, time over a limit, forced grants, enforcement, changes of limits,
grants of access, retention. Each is pass, fail, or unknown where events are missing. It verifies a
signed state from before the window and all later events, which needs the permission `export` at the
top. The same export and arguments give the same bytes.
The exit code is 0 whatever the verdicts are.";

/// The verbs of `quorate report`.
#[derive(Debug, Subcommand)]
pub enum ReportCommand {
    /// Check how a subtree was governed, with the revisions that prove it
    Compliance(Box<ComplianceArgs>),
}

/// Check how a subtree was governed, with the revisions that prove it
#[derive(Debug, Args)]
#[command(after_help = COMPLIANCE_HELP)]
pub struct ComplianceArgs {
    /// The subtree; / for all trees
    scope: String,
    /// The start of the window: a time, a date, or how long ago [default: the start of the ledger]
    #[arg(long, value_name = "TIME")]
    from: Option<Bound>,
    /// The end of the window, which is not part of it [default: through the checkpoint]
    #[arg(long, value_name = "TIME")]
    until: Option<Bound>,
    /// What to write [default: by the extension of --out, or else as --output says]
    #[arg(long, value_enum)]
    format: Option<ReportFormat>,
    /// The file; - for standard output [default: -]
    #[arg(long, short = 'o', value_name = "FILE")]
    out: Option<PathBuf>,
    /// Read this export of events or this archive, and ask no node; - for standard input
    #[arg(long, value_name = "FILE")]
    export: Option<String>,
    /// Keep the export from which the report can be reproduced; it has the events of all trees
    #[arg(long, value_name = "FILE", conflicts_with = "export", value_parser = values::file_to_write)]
    save_export: Option<PathBuf>,
    /// The verifier key of a node whose signature you trust [default: the one in the export]
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
    /// List at most this many findings of each check, violations first; all are counted
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    max_findings: u32,
    /// Decide every event again from the first, instead of beginning with a signed state before --from
    #[arg(long)]
    all_events: bool,
    #[command(flatten)]
    lineage: LineageArg,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum ReportFormat {
    /// The verdicts, without findings
    Table,
    /// One page to read or print
    Html,
    /// One object
    Json,
    /// A row for each check and finding
    Csv,
}

impl ReportCommand {
    /// Runs it if it needs no node.
    pub(crate) async fn run_offline(&self, output: &mut Output) -> Option<Result<(), Failure>> {
        let Self::Compliance(arguments) = self;
        let source = arguments.export.as_deref()?;
        let run = async {
            let query = arguments.query()?;
            let events = arguments.lineage.events(source, arguments.since(&query), false).await?;
            if let Some(id @ 1..) = events.lineage {
                output.note(&format!(
                    "the report follows lineage {id}, which a restore began; --lineage chooses another"
                ));
            }
            arguments.write(&compliance::compute(events.export, &arguments.key, &query)?, output)
        };
        Some(run.await)
    }

    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self::Compliance(arguments) = self;
        let query = arguments.query()?;
        arguments.lineage.refuse()?;
        let state = state_before(&context.client, arguments.since(&query)).await?;
        let mut copy = arguments.save_export.as_deref().map(PartFile::create).transpose()?;
        let report = stream(context, state, query, arguments.key.clone(), copy.as_mut()).await?;
        copy.map_or(Ok(()), PartFile::finish)?;
        arguments.write(&report, context.output)
    }
}

/// Empty if the cluster has none or cannot make one in time: the events serve then.
async fn state_before(client: &Client, time: u64) -> Result<Vec<v1::StatePart>, ClientError> {
    let mut parts = Vec::new();
    if time == 0 {
        return Ok(parts);
    }
    let mut stream = match client.export_state(time).await {
        Err(ClientError::Unavailable { .. }) => return Ok(parts),
        stream => stream?,
    };
    let cut = |status: tonic::Status| ClientError::Unavailable {
        last: format!("the state was cut off: {}", status.message()),
    };
    while let Some(part) = stream.message().await.map_err(cut)? {
        parts.push(part);
    }
    Ok(parts)
}

impl ComplianceArgs {
    /// The time from which events are needed.
    fn since(&self, query: &Query) -> u64 {
        if self.all_events { 0 } else { query.start() }
    }

    fn query(&self) -> Result<Query, Failure> {
        let export = self.export.as_deref().map(Path::new).or(self.save_export.as_deref());
        if let Some((export, out)) = export.zip(values::named_file(self.out.as_deref()))
            && resolved(export)? == resolved(out)?
        {
            return Err(Failure::Usage("--out would overwrite the export: name another file".to_owned()));
        }
        let now = now_ms();
        let [from, until] = [self.from, self.until].map(|bound| bound.map(|bound| bound.ms(now)));
        Query::new(&self.scope, from, until, self.max_findings as usize).map_err(Failure::Usage)
    }

    fn write(&self, report: &Report, output: &mut Output) -> Result<(), Failure> {
        let extension = self.out.as_deref().and_then(|path| path.extension()?.to_str());
        let implied = match extension.map(str::to_ascii_lowercase).as_deref() {
            Some("html" | "htm") => ReportFormat::Html,
            Some("csv") => ReportFormat::Csv,
            Some("json") => ReportFormat::Json,
            _ if output.is_json() => ReportFormat::Json,
            _ => ReportFormat::Table,
        };
        let text = match self.format.unwrap_or(implied) {
            ReportFormat::Table => summary(report),
            ReportFormat::Html => report.html(),
            ReportFormat::Json => report.json()?,
            ReportFormat::Csv => report.csv()?,
        };
        match values::named_file(self.out.as_deref()) {
            Some(path) => fs::write(path, text).map_err(|error| Failure::file(path, &error)),
            None => Ok(output.raw(text.as_bytes())?),
        }
    }
}

/// One spelling for a file that need not exist yet.
fn resolved(path: &Path) -> Result<PathBuf, Failure> {
    path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(|error| Failure::file(path, &error))
}

fn summary(report: &Report) -> String {
    let rows = report.checks.iter().map(|check| {
        vec![check.title.to_owned(), check.verdict.to_owned(), check.revisions_text(), check.summary.clone()]
    });
    let checks = table(&["CHECK", "VERDICT", "REVISIONS", "RESULT"], rows);
    let advice =
        "For the findings, give --format html, json or csv. To keep the evidence, give --save-export FILE.";
    let notes: Vec<_> = report.notes.iter().map(String::as_str).chain([report.disclaimer, advice]).collect();
    format!("{}\n{checks}\n\n{}\n", fields(&report.facts()), notes.join("\n"))
}

/// Pipes the cluster's export into the code that reads a file, so that both give the same report.
#[expect(clippy::disallowed_methods, reason = "this is the program of a client: no simulation runs it")]
async fn stream(
    context: &mut Context<'_>,
    state: Vec<v1::StatePart>,
    query: Query,
    keys: Vec<NoteVerifier>,
    copy: Option<&mut PartFile>,
) -> Result<Report, Failure> {
    let (reader, pipe) = io::pipe()?;
    let computing =
        tokio::task::spawn_blocking(move || compliance::compute(BufReader::new(reader), &keys, &query));
    let form = if copy.is_some() { ExportForm::Jsonl } else { ExportForm::Protobuf };
    let exported = Box::pin(audit::export_after(context, state, form, Tee { pipe, copy })).await;
    // The side that fails first makes the other one fail too.
    match (exported, computing.await.map_err(io::Error::other)?) {
        (Err(Failure::Output(error)), Err(cause)) if error.kind() == io::ErrorKind::BrokenPipe => {
            Err(cause.into())
        }
        (Err(failure), _) => Err(failure),
        (Ok(()), report) => Ok(report?),
    }
}

struct Tee<'a> {
    pipe: PipeWriter,
    copy: Option<&'a mut PartFile>,
}

impl Write for Tee<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(copy) = &mut self.copy {
            let written = copy.file.write_all(bytes);
            written.map_err(|error| io::Error::other(format!("{}: {error}", copy.part.display())))?;
        }
        self.pipe.write_all(bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pipe.flush()
    }
}

/// A file that gets its name when it is complete, and is removed otherwise.
struct PartFile {
    file: File,
    part: PathBuf,
    path: PathBuf,
}

impl PartFile {
    fn create(path: &Path) -> Result<Self, Failure> {
        let part = path.with_added_extension("part");
        let file = File::create(&part).map_err(|error| Failure::file(&part, &error))?;
        Ok(Self { file, part, path: path.to_owned() })
    }

    fn finish(self) -> Result<(), Failure> {
        fs::rename(&self.part, &self.path).map_err(|error| Failure::file(&self.path, &error))
    }
}

impl Drop for PartFile {
    fn drop(&mut self) {
        // Either it was renamed, or a failure is being reported already.
        drop(fs::remove_file(&self.part));
    }
}

impl From<ReportError> for Failure {
    fn from(error: ReportError) -> Self {
        match error {
            ReportError::Audit(error) => Self::Audit(error),
            ReportError::UnknownScope(_) => Self::File(error.to_string()),
        }
    }
}
