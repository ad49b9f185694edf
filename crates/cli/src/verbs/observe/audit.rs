//! The verbs of auditors: what the ledger decided, as a file that proves itself.
//!
//! Knows nothing of hashes, signatures or rules.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::io::{IsTerminal as _, Write};
use std::path::PathBuf;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use quorate_audit::export::{Form, Parsed};
use quorate_audit::state::StateReader;
use quorate_audit::verify::Report;
use quorate_audit::{AuditError, export, replay, verify};
use quorate_base::text_file;
use quorate_client::v1::export_record::Record;
use quorate_client::v1::get_proof_request::Of;
use quorate_client::{Client, v1};
use quorate_codec::block;
use quorate_codec::proof::merkle;
use quorate_codec::proof::merkle::{Edge, Hash};
use quorate_codec::proof::signed_note::{Checkpoint, NoteError, NoteVerifier, SignedNote};
use quorate_describe::{escape, utc};
use serde_json::json;
use tokio::task::JoinHandle;

use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::Context;
use crate::call::event_source::{Events, LineageArg};
use crate::call::failure::Failure;
use crate::call::preview::{Preview, Told};
use crate::render::event::line;
use crate::render::output::{Output, fields};
use crate::render::progress;

/// So many pages of an export are put into words while others come.
const PAGES_UNDER_WAY: usize = 2;

/// Far more than a checkpoint with all its signatures.
const CHECKPOINT_MIB: u64 = 1;

const EXPORT_HELP: &str = "\
The export has all events from --from on, a signed checkpoint, and what connects the two, so that
`quorate verify FILE` needs no node. JSON is that of protobuf: one object a line, 64-bit numbers are
texts, what has its default is left out. It ends with whole log entries: a few events more than --to
may be in it.";

/// Write all events to a file that can be verified
#[derive(Debug, Args)]
#[command(after_help = EXPORT_HELP)]
pub struct ExportEventsArgs {
    /// The first revision [default: the first there is]
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    from: u64,
    /// The last revision [default: the last there is]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    to: Option<u64>,
    /// What to write
    #[arg(long, value_enum, default_value_t = ExportForm::Jsonl)]
    form: ExportForm,
    /// The file, which appears when it is complete; - for standard output [default: -]
    #[arg(long, short = 'o', value_name = "FILE")]
    out: Option<PathBuf>,
    /// Export what the node asked has applied: needs no quorum, and may lack acknowledged events
    #[arg(long)]
    local: bool,
}

/// What an export looks like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ExportForm {
    /// One JSON object per line
    Jsonl,
    /// Protobuf messages, a third of the size
    Protobuf,
}

/// Fetch a signed checkpoint of the event log
#[derive(Debug, Args)]
pub struct CheckpointArgs {}

/// Fetch an event, and verify its inclusion proof
#[derive(Debug, Args)]
pub struct ProveArgs {
    /// Its revision
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    revision: u64,
    /// The verifier key of a node whose signature you trust [default: that of the node that is asked]
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
}

/// Remove the oldest events from all nodes, permanently
#[derive(Debug, Args)]
pub struct CompactArgs {
    /// The last event to remove
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    through: u64,
    #[command(flatten)]
    pub(crate) preview: Preview,
}

/// Declare that the archive may lose its oldest events; this deletes nothing, and cannot be undone
#[derive(Debug, Args)]
pub struct ExpireArgs {
    /// The last event that may be missing
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    through: u64,
}

const VERIFY_HELP: &str = "\
Every event must be the next one and what its hash says; every decision must follow from the rules
(from event 1 or from a snapshot on); and the tree and the state must be what was signed. Without
--key the keys in the export are trusted, so it may be intact and still come from another cluster. The keys
of the nodes are shown by `quorate cluster status --output json` (verifier_key).

Exit codes: 0 it verifies, 1 it does not: the first event that does not fit is named.";

/// Check an export of events, without any node
#[derive(Debug, Args)]
#[command(after_help = VERIFY_HELP)]
pub struct VerifyArgs {
    /// What `quorate events export` wrote, or an archive; - for standard input
    file: String,
    /// A file with a checkpoint from before, which must fit; may be given more than once
    #[arg(long, value_name = "FILE")]
    checkpoint: Vec<PathBuf>,
    /// The verifier key of a node whose signature you trust; may be given more than once
    #[arg(long, value_name = "KEY")]
    key: Vec<NoteVerifier>,
    /// It may end before its checkpoint: it was exported with --to. An archive may have lost its oldest events
    #[arg(long)]
    part: bool,
    /// Begin at the last snapshot of an archive before this time: a time, a date, or how long ago
    #[arg(long, value_name = "TIME")]
    since: Option<Bound>,
    #[command(flatten)]
    lineage: LineageArg,
}

/// Rebuild the state from an export of events, without any node
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// What `quorate events export` wrote, or an archive; - for standard input
    #[arg(long, value_name = "FILE")]
    from: String,
    /// Stop after this event [default: the last one]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    to_revision: Option<u64>,
    /// Show each decision: what was asked, what came of it, and every counter it touched
    #[arg(long)]
    step: bool,
    #[command(flatten)]
    lineage: LineageArg,
}

impl ExportEventsArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let checkpoint = match self.local {
            true => context.client.local_checkpoint().await?,
            false => context.client.checkpoint().await?,
        };
        let to = self.to.unwrap_or(checkpoint.size);
        let problem = if self.from > to {
            format!("--from {} is after the last event to be exported, {to}", self.from)
        } else if to > checkpoint.size {
            format!("there is no event {to}: the last is {}", checkpoint.size)
        } else if checkpoint.size == 0 {
            "there are no events yet".to_owned()
        } else {
            String::new()
        };
        if !problem.is_empty() {
            return Err(Failure::Usage(problem));
        }
        match values::named_file(self.out.as_deref()) {
            None => {
                let stdout = io::stdout();
                if matches!(self.form, ExportForm::Protobuf) && stdout.is_terminal() {
                    let problem =
                        "the protobuf form is binary: name a file with --out, or redirect the output";
                    return Err(Failure::Usage(problem.to_owned()));
                }
                if stdout.is_terminal() {
                    progress::end();
                }
                self.write(context, &checkpoint, to, Vec::new(), stdout).await
            }
            // Under another name until it is whole: nobody takes a part for it.
            Some(path) => {
                let mut part = path.as_os_str().to_owned();
                part.push(".part");
                let file = File::create(&part).map_err(|error| named(&part, &error))?;
                if let Err(failure) = self.write(context, &checkpoint, to, Vec::new(), file).await {
                    // A part is of no use to anybody.
                    std::fs::remove_file(&part).map_err(|error| named(&part, &error))?;
                    return Err(failure);
                }
                std::fs::rename(&part, path).map_err(|error| named(path.as_os_str(), &error))
            }
        }
    }

    async fn write(
        &self,
        context: &mut Context<'_>,
        checkpoint: &v1::GetCheckpointResponse,
        to: u64,
        state: Vec<v1::StatePart>,
        mut sink: impl Write,
    ) -> Result<(), Failure> {
        let form = match self.form {
            ExportForm::Jsonl => Form::Json,
            ExportForm::Protobuf => Form::Protobuf,
        };
        let mut page = context.client.export_events(self.from, to).await?;
        let (from, end) = (page.first_revision, page.end_revision);
        let header = header(context, checkpoint, from).await?;
        let mut tree = Edge::new(from - 1, hashes(&header.edge)?).ok_or_else(spliced)?;
        sink.write_all(export::beginning(form))?;
        for record in [Record::Header(header)].into_iter().chain(state.into_iter().map(Record::State)) {
            sink.write_all(&encoded(form, record)?)?;
        }
        // The next pages come while those before are put into words.
        let mut under_way = VecDeque::new();
        loop {
            let is_last = page.next_revision == 0;
            under_way.push_back(in_words(form, page.block));
            while under_way.len() > if is_last { 0 } else { PAGES_UNDER_WAY } {
                let (records, leaves) =
                    under_way.pop_front().expect("it is not empty").await.map_err(io::Error::other)??;
                leaves.into_iter().for_each(|leaf| tree.push(leaf));
                sink.write_all(&records)?;
                progress::tell(format_args!("event {} of {end}", tree.size()));
            }
            if is_last {
                break;
            }
            page = context.client.export_events(page.next_revision, end).await?;
        }
        let (trailer, signed) =
            (trailer(context, checkpoint, end).await?, signed_checkpoint(checkpoint, Vec::new())?);
        if !merkle::extends(
            (&tree.root(), tree.size()),
            (&signed.root, signed.size),
            &hashes(&trailer.consistency)?,
        ) {
            return Err(spliced().into());
        }
        sink.write_all(&encoded(form, Record::Trailer(trailer))?)?;
        Ok(sink.flush()?)
    }
}

fn spliced() -> AuditError {
    let problem =
        "the events that the cluster sent are not those that it signed; see: quorate cluster status";
    AuditError::Checkpoint(problem.to_owned())
}

fn hashes(encoded: &[Vec<u8>]) -> io::Result<Vec<Hash>> {
    encoded.iter().map(|hash| hash.as_slice().try_into().map(Hash).map_err(io::Error::other)).collect()
}

fn encoded(form: Form, record: Record) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    export::write(form, &v1::ExportRecord { record: Some(record), leaf_hash: Vec::new() }, &mut bytes)?;
    Ok(bytes)
}

/// Writes an export of a state and the events after it; without a state, of all events that the cluster has.
pub(crate) async fn export_after(
    context: &mut Context<'_>,
    state: Vec<v1::StatePart>,
    form: ExportForm,
    sink: impl Write,
) -> Result<(), Failure> {
    let checkpoint = context.client.checkpoint().await?;
    if checkpoint.size == 0 {
        return Err(Failure::Usage("there are no events yet".to_owned()));
    }
    let from = state.first().map_or(0, |part| part.revision + 1);
    let rest = ExportEventsArgs { from, to: None, form, out: None, local: false };
    rest.write(context, &checkpoint, checkpoint.size, state, sink).await
}

/// Has the records and the leaf hashes of a page made on another thread.
#[expect(clippy::disallowed_methods, reason = "this is the program of a client: no simulation runs it")]
fn in_words(form: Form, page: Bytes) -> JoinHandle<io::Result<(Vec<u8>, Vec<Hash>)>> {
    tokio::task::spawn_blocking(move || Ok((records(form, &page)?, merkle::leaves(&block::sent(&page)?))))
}

/// The records of the events of a page.
fn records(form: Form, page: &[u8]) -> io::Result<Vec<u8>> {
    let mut records = Vec::with_capacity(2 * page.len());
    for event in block::sent(page).map_err(io::Error::from)? {
        export::write_event(form, event, &mut records)?;
    }
    if matches!(form, Form::Json)
        && let Cow::Owned(escaped) = escape::lines(str::from_utf8(&records).map_err(io::Error::other)?)
    {
        return Ok(escaped.into_bytes());
    }
    Ok(records)
}

/// What a node says to have signed, if it has.
fn signed_checkpoint(
    answer: &v1::GetCheckpointResponse,
    mut keys: Vec<NoteVerifier>,
) -> Result<Checkpoint, Failure> {
    let refused = |error: NoteError| AuditError::Checkpoint(error.to_string());
    if keys.is_empty() {
        keys.push(answer.verifier_key.parse().map_err(refused)?);
    }
    let note: SignedNote = answer.note.parse().map_err(refused)?;
    note.verify(&keys).map_err(refused)?;
    Ok(note.text().parse().map_err(refused)?)
}

pub(crate) fn named(path: &std::ffi::OsStr, error: &io::Error) -> Failure {
    Failure::Output(io::Error::new(error.kind(), format!("{}: {error}", path.to_string_lossy())))
}

async fn header(
    context: &Context<'_>,
    checkpoint: &v1::GetCheckpointResponse,
    from: u64,
) -> Result<v1::ExportHeader, Failure> {
    let edge = if from > 1 {
        let of = Some(Of::EdgeSize(from - 1));
        context.client.proof(v1::GetProofRequest { of, size: checkpoint.size }).await?.hashes
    } else {
        Vec::new()
    };
    let origin = checkpoint.note.lines().next().unwrap_or_default().to_owned();
    Ok(v1::ExportHeader { format: verify::FORMAT, origin, from_revision: from, edge })
}

async fn trailer(
    context: &Context<'_>,
    checkpoint: &v1::GetCheckpointResponse,
    end: u64,
) -> Result<v1::ExportTrailer, Failure> {
    let consistency = if end < checkpoint.size {
        let of = Some(Of::OldSize(end));
        context.client.proof(v1::GetProofRequest { of, size: checkpoint.size }).await?.hashes
    } else {
        Vec::new()
    };
    Ok(v1::ExportTrailer {
        to_revision: end,
        checkpoint: checkpoint.note.clone(),
        consistency,
        verifier_keys: vec![checkpoint.verifier_key.clone()],
    })
}

impl CheckpointArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let checkpoint = context.client.checkpoint().await?;
        Ok(context.output.show(&checkpoint, |checkpoint| checkpoint.note.clone())?)
    }
}

impl ProveArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let Self { revision, key } = self;
        let answer = context.client.checkpoint().await?;
        let checkpoint = signed_checkpoint(&answer, key)?;
        if revision > checkpoint.size {
            let problem = format!("there is no event {revision}: the last is {}", checkpoint.size);
            return Err(Failure::Usage(problem));
        }
        let page = context.client.export_events(revision, revision).await?;
        let events = block::sent(&page.block).map_err(io::Error::from)?;
        let bytes = events.first().copied().unwrap_or_default();
        let event = block::event(bytes).map_err(io::Error::from)?;
        let of = Some(Of::Revision(revision));
        let proof = context.client.proof(v1::GetProofRequest { of, size: checkpoint.size }).await?;
        let hashes = hashes(&proof.hashes)?;
        let root = checkpoint.root;
        if !merkle::includes(&root, checkpoint.size, revision, bytes, &hashes) {
            let problem = "the proof does not show that it is in the tree that was signed";
            return Err(AuditError::Event { revision, problem: problem.to_owned() }.into());
        }
        if context.output.is_json() {
            let hashes: Vec<_> = hashes.iter().map(ToString::to_string).collect();
            let shown = json!({
                "event": event, "leaf_hash": merkle::leaf(bytes).to_string(), "proof": hashes,
                "size": checkpoint.size, "root": root.to_string(), "checkpoint": answer.note,
            });
            return Ok(context.output.line(&shown.to_string())?);
        }
        let text = format!(
            "{}\nproven: it is one of {} events with the root {root}, as {} hashes show",
            line(&event),
            checkpoint.size,
            hashes.len()
        );
        Ok(context.output.line(&text)?)
    }
}

impl CompactArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let validate_only = self.preview.is_wanted();
        let message =
            v1::CompactEventsRequest { through_revision: self.through, validate_only, ..Default::default() };
        let response = context.send(message, Client::compact_events).await?;
        let unchanged = crate::call::preview::was_unchanged(context, self.preview, response.revision).await;
        let done = format!("removed: the events up to {}", self.through);
        Ok(context.output.show(&response, |response| {
            let told = Told { unchanged, ..Told::from(response) };
            self.preview.sentence(&done, &told)
        })?)
    }
}

impl ExpireArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let response = context.client.expire_archive(self.through).await?;
        Ok(context.output.show(&response, |response| {
            format!(
                "declared: the archive may lose the events up to {} (revision {})",
                self.through, response.revision
            )
        })?)
    }
}

impl VerifyArgs {
    pub(crate) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let older = self.checkpoint.iter().map(|path| {
            let bad = |problem: String| Failure::Usage(format!("{}: {problem}", path.display()));
            let text = File::open(path).and_then(|file| text_file::read(file, CHECKPOINT_MIB));
            // Blank lines around a note are not signed.
            let text = format!("{}\n", text.map_err(|error| bad(error.to_string()))?.trim());
            text.parse::<SignedNote>().map_err(|error| bad(error.to_string()))
        });
        let older = older.collect::<Result<Vec<_>, _>>()?;
        let since = self.since.map_or(0, |since| since.ms(crate::call::context::now_ms()));
        let Events { export, lineage, snapshot } = self.lineage.events(&self.file, since, !self.part).await?;
        if self.since.is_some() && lineage.is_none() {
            return Err(Failure::Usage("--since is for reading an archive".to_owned()));
        }
        let snapshot = snapshot.map(|name| name.revision);
        let report = verify::verify(export, &self.key, &older, self.part)?;
        let unchecked = report.unchecked_receipts;
        if output.is_json() {
            let mut json = report_json(&report, lineage, snapshot);
            json["unchecked_receipts"] = unchecked.into();
            return Ok(output.line(&json.to_string())?);
        }
        output.raw(report_text(&report, lineage, snapshot).as_bytes())?;
        if unchecked > 0 {
            output.line(&format!(
                "unchecked: the receipts of {unchecked} refunds, whose charges precede these events"
            ))?;
        }
        Ok(())
    }
}

fn report_json(report: &Report, lineage: Option<u64>, snapshot: Option<u64>) -> serde_json::Value {
    json!({
        "verifies": true,
        "origin": report.origin,
        "from_revision": report.from,
        "to_revision": report.to,
        "root": report.root.to_string(),
        "state_digest": report.state.map(|state| state.to_string()),
        "signed_by": report.signer,
        "signed_size": report.checkpoint.size,
        "key_was_given": report.is_trusted,
        "older_checkpoints": report.older,
        "lineage": lineage,
        "snapshot_revision": snapshot,
    })
}

fn report_text(report: &Report, lineage: Option<u64>, snapshot: Option<u64>) -> String {
    let events = match (report.from, report.to) {
        (1, to) => format!("1 to {to}: none is missing, changed or moved"),
        (from, to) => {
            format!("{from} to {to} are complete and unchanged; 1 to {} were not checked", from - 1)
        }
    };
    let decisions = match report.state.map(|_| snapshot) {
        Some(Some(snapshot)) => {
            format!("each after the snapshot at {snapshot} was decided again, and came out the same")
        }
        Some(None) => "each was decided again by the rules, and came out the same".to_owned(),
        None => "not decided again: that needs all events from the first on, or a snapshot".to_owned(),
    };
    let signed = format!(
        "{} over {} events at {}",
        report.signer,
        report.checkpoint.size,
        utc(report.checkpoint.time)
    );
    let key = if report.is_trusted {
        "the one that was given"
    } else {
        "the one in the export: give --key to know who signed"
    };
    let mut rows = vec![
        ("ledger", report.origin.clone()),
        ("events", events),
        ("decisions", decisions),
        ("root", report.root.to_string()),
    ];
    rows.extend(lineage.map(|id| ("lineage", id.to_string())));
    rows.extend(report.state.map(|state| ("state", state.to_string())));
    rows.extend([("signed by", signed), ("key", key.to_owned())]);
    rows.extend(report.older.iter().map(|size| ("older", format!("the checkpoint over {size} events fits"))));
    format!("it verifies\n{}", fields(&rows))
}

impl ReplayArgs {
    pub(crate) async fn run(&self, output: &mut Output) -> Result<(), Failure> {
        let export = self.lineage.events(&self.from, 0, false).await?.export;
        let last = self.to_revision.unwrap_or(u64::MAX);
        let mut shown = Ok(());
        let (mut seen, mut states) = (0, StateReader::default());
        // The first event of the export, until there is a state to decide on.
        let mut stateless = None;
        let end = replay::beside(|mut replay| {
            export::read(export, |parsed| {
                let event = match parsed {
                    Parsed::Header(header) => {
                        stateless = Some(header.from_revision).filter(|first| *first > 1);
                        return Ok(());
                    }
                    Parsed::State(part) if stateless.is_some() && part.revision <= last => {
                        if let Some(signed) = states.take(&part)?.filter(|signed| signed.is_complete) {
                            (seen, stateless) = (part.revision, None);
                            replay.resume(signed.state);
                        }
                        return Ok(());
                    }
                    Parsed::Event(exported) if stateless.is_none() => exported.event,
                    Parsed::Event(_) | Parsed::State(_) | Parsed::Trailer(_) => return Ok(()),
                };
                let bad = |revision, problem| Err(AuditError::Event { revision, problem });
                if event.revision != seen + 1 {
                    return bad(seen + 1, format!("event {} stands in its place", event.revision));
                }
                seen = event.revision;
                if self.step && seen <= last && shown.is_ok() {
                    match block::event(&event.bytes) {
                        Ok(event) => shown = step(output, &event),
                        Err(corrupt) => return bad(seen, corrupt.to_string()),
                    }
                }
                // The rest of the log entry is needed to decide it; what comes after is not.
                if seen <= last || replay.is_within_entry_of(&event) { replay.push(event) } else { Ok(()) }
            })?;
            if let Some(revision) = stateless {
                let problem = "the export does not begin with event 1, and has no earlier snapshot, so that nothing can be decided";
                return Err(AuditError::Event { revision, problem: problem.to_owned() });
            }
            replay.finish_at(last)?;
            Ok((replay.state().revision(), replay.state().time(), replay.digest()))
        });
        let (revision, time, digest) = end?;
        shown?;
        if self.to_revision.is_some_and(|to| to > seen) {
            return Err(Failure::Usage(format!(
                "there is no event {last}: the last in the export is {seen}"
            )));
        }
        if output.is_json() {
            let result = json!({
                "revision": revision, "log_time_ms": time, "state_digest": digest.to_string(),
            });
            return Ok(output.line(&result.to_string())?);
        }
        let rows =
            [("revision", revision.to_string()), ("log time", utc(time)), ("state", digest.to_string())];
        Ok(output.raw(fields(&rows).as_bytes())?)
    }
}

/// One decision: what was asked, what came of it, and what it did to counters.
fn step(output: &mut Output, event: &v1::Event) -> io::Result<()> {
    if output.is_json() {
        return output.line(&serde_json::to_string(event)?);
    }
    let mut text = line(event);
    let asked = match (&event.command, &event.batch) {
        (Some(command), _) => serde_json::to_string(command)?,
        (None, Some(batch)) => serde_json::to_string(batch)?,
        (None, None) => String::new(),
    };
    if !asked.is_empty() {
        text.push_str(&format!("\n          asked: {asked}"));
    }
    if !event.reason.is_empty() {
        text.push_str(&format!("\n          why: {}", event.reason));
    }
    for touched in &event.touched {
        let change = |change: &str| match change {
            "" => String::new(),
            less if less.starts_with('-') => format!(" ({less})"),
            more => format!(" (+{more})"),
        };
        text.push_str(&format!(
            "\n          {} {}: used {}{}, held {}{}, sequence {}",
            touched.scope,
            touched.resource,
            touched.used,
            change(&touched.used_change),
            touched.held,
            change(&touched.held_change),
            touched.sequence
        ));
    }
    output.line(&text)
}

impl From<AuditError> for Failure {
    fn from(error: AuditError) -> Self {
        Self::Audit(error)
    }
}
