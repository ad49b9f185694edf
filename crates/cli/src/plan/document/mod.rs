//! Documents: messages of the protocol as YAML or JSON, in files or on standard input.
//!
//! A document has the names of the proto files, and for what is long there the words of the command
//! line: `limit: 64`, `enforcement: warn`, `grace: 4h`. Anything that is not a field of its message is
//! refused with its place, and so is what is said twice or not said to the end: a misspelled limit
//! must not be a limit that nobody set. Amounts are text in the protocol; YAML takes them without
//! quotes too, and they are read digit by digit, never as floating point. The syntax is that of
//! `quorate_document`.
//!
//! | file | subject |
//! |---|---|
//! | `read` | trees to messages |
//! | `words` | what people write for something that is longer in the protocol |
//! | `source_map` | the line of every field |
//! | `merge` | one plan from several documents; the place of what the server refuses |
//! | `plan_files` | `-f` and `--under` of `apply` and `diff` |
//! | `table`, `manifest`, `ledger_view` | CSV; Kubernetes manifests; what both need from the ledger |
//! | `periods` | the note on budgets of a table that never reset |
//! | `unpruned` | the notes on the scopes, rules and prices that `--prune` keeps |
//! | `kueue` | Kueue's `ClusterQueue` and `Cohort` |
//! | `quota_scopes` | the scopes of a `ResourceQuota` |
//! | `prices` | the files of `price import` |
//! | `folder` | the files of a folder |
//! | `commands` | batch files |
//! | `write`, `emit` | a plan as JSON and YAML |

mod commands;
mod emit;
mod folder;
#[cfg(test)]
mod format_tests;
mod kueue;
mod ledger_view;
mod manifest;
mod merge;
mod periods;
mod plan_files;
mod prices;
mod quota_scopes;
mod read;
mod source_map;
mod table;
#[cfg(test)]
pub(crate) mod tests;
mod unpruned;
mod words;
mod write;

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use prost_reflect::MessageDescriptor;
use quorate_base::text_file;
use quorate_client::v1;
use quorate_client::v1::rejection::Reason;
use quorate_codec::fields::Writer;
use quorate_document::problem::{Problem, nothing_in_it};
pub(crate) use quorate_document::sheet::renaming;
use quorate_document::tree::Documents;
use quorate_document::{limits, syntax};

#[cfg(test)]
pub(crate) use self::commands::COMMAND_BYTES;
pub(crate) use self::commands::Commands;
pub(crate) use self::ledger_view::resources;
pub(crate) use self::plan_files::{LoadedPlan, PlanFiles};
pub(crate) use self::prices::PriceFile;
use self::read::Encoder;
use self::source_map::SourceMap;
pub(crate) use self::write::{json, yaml};
use crate::call::failure::Failure;
use crate::render::output::{Described, descriptor};

#[derive(Debug, Args)]
pub(crate) struct DocumentArgs {
    /// The document, as YAML or JSON, or a folder of its parts; '-' is standard input
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
}

/// Where the fields of a message stand in its file.
#[derive(Debug)]
pub(crate) struct Source {
    message: MessageDescriptor,
    map: SourceMap,
}

impl DocumentArgs {
    /// Reads and understands the document.
    pub(crate) fn read<M: Described>(&self) -> Result<(M, Source), Failure> {
        let message = descriptor::<M>()?;
        let mut encoder = Encoder::default();
        encoder.allows_empty = message.name() == "Inventory";
        // An inventory releases the holds that it lacks, and a template replaces the earlier one.
        let search =
            folder::Search { extensions: &folder::DOCUMENTS, is_recursive: false, must_be_complete: true };
        for file in folder::files(&self.file, search)? {
            let name = name_of(&file);
            let text = text_of(&file, limits::FILE_MIB)?;
            encoder = append(encoder, &name, &text, &message).map_err(|problem| problem.in_file(&name))?;
        }
        let Encoder { bytes, map, .. } = encoder;
        Ok((M::decode(bytes.as_slice()).map_err(io::Error::other)?, Source { message, map }))
    }
}

impl Source {
    /// Adds to a refusal of the message, or of a request with the same fields, the place that it is about.
    pub(crate) fn locate(&self, quotas: &[v1::ResourcePolicy], failure: impl Into<Failure>) -> Failure {
        failure.into().located(|rejection| {
            let field = match rejection.reason.as_ref()? {
                Reason::Malformed(malformed) => malformed.field.clone(),
                Reason::UnknownResources(unknown) => {
                    let index =
                        quotas.iter().position(|quota| unknown.resources.contains(&quota.resource))?;
                    format!("quotas[{index}].resource")
                }
                _ => return None,
            };
            self.map.follow(None, &self.message, &field).map(|mark| self.map.place(mark))
        })
    }
}

/// A problem as the failure of a verb.
trait InFile {
    fn in_file(&self, file: &str) -> Failure;
}

impl InFile for Problem {
    fn in_file(&self, file: &str) -> Failure {
        Failure::Usage(self.located(file))
    }
}

/// What messages call a file.
pub(crate) fn name_of(file: &Path) -> String {
    if file == Path::new("-") { "<stdin>".to_owned() } else { file.display().to_string() }
}

/// A file, or standard input for `-`.
fn text_of(file: &Path, most_mib: u64) -> Result<String, Failure> {
    let text = if file == Path::new("-") {
        text_file::read(io::stdin(), most_mib)
    } else {
        File::open(file).and_then(|source| text_file::read(source, most_mib))
    };
    text.map_err(|error| unreadable(file, &error))
}

fn unreadable(file: &Path, error: &io::Error) -> Failure {
    Failure::Usage(format!("{} cannot be read: {error}", name_of(file)))
}

/// A plan from a document, as `quorate apply` reads it.
pub fn plan_from_document(text: &str) -> Result<v1::Plan, String> {
    let message = descriptor::<v1::Plan>().map_err(in_words)?;
    let encoder = encode("", text.trim_start_matches('\u{feff}'), &message).map_err(in_words)?;
    merge::merge(encoder).map(|(plan, _)| plan).map_err(|(_, problem)| problem.to_string())
}

/// A plan as a document, as `quorate export` writes it.
pub fn plan_to_document(plan: &v1::Plan) -> io::Result<String> {
    yaml(plan)
}

/// A command from one line of JSON, as `quorate batch` reads it.
pub fn command_from_json(text: &str) -> Result<v1::BatchCommand, String> {
    parse_json(text)
}

/// All documents of a text, as one message.
fn encode(file: &str, text: &str, message: &MessageDescriptor) -> Result<Encoder, Problem> {
    append(Encoder::default(), file, text, message)
}

fn append(
    mut encoder: Encoder,
    file: &str,
    text: &str,
    message: &MessageDescriptor,
) -> Result<Encoder, Problem> {
    let (mut documents, before) = (Documents::new(syntax::any(text), text.len()), encoder.documents);
    encoder.map.enter_file(file);
    while documents.next_document()?.is_some() {
        if !documents.enter_mapping()? {
            return Err(read::expected(&format!("the fields of {}", message.name()), &documents.value()?));
        }
        let first = documents.next_key()?;
        encoder.document(&mut documents, message, first)?;
    }
    if encoder.documents == before { Err(nothing_in_it()) } else { Ok(encoder) }
}

/// A message from one JSON value.
fn parse_json<M: Described>(text: &str) -> Result<M, String> {
    let message = descriptor::<M>().map_err(in_words)?;
    let (mut documents, mut bytes) = (Documents::new(syntax::json(text), 0), Vec::new());
    let mut read = || {
        documents.next_document()?.ok_or_else(nothing_in_it)?;
        Encoder::default().message(&message, &documents.value()?, 0, &mut Writer(&mut bytes))?;
        documents.next_document()?.map_or(Ok(()), |at| Err(at.problem("there is more than one value")))
    };
    read().map_err(in_words)?;
    M::decode(bytes.as_slice()).map_err(in_words)
}

fn in_words(error: impl Display) -> String {
    error.to_string()
}
