//! How answers reach standard output: tables and sentences for people, canonical protobuf JSON
//! for scripts.
//!
//! Knows nothing of what the answers mean.

use std::fmt::Display;
use std::io;
use std::io::Write;
use std::sync::LazyLock;

use clap::ValueEnum;
use comfy_table::{Cell, CellAlignment, Table, presets};
use prost::Name;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use quorate_client::v1;
use quorate_describe::escape;
use serde_json::Value;

/// How answers are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Tables and sentences, for people
    Table,
    /// One JSON object per line, for scripts
    Json,
}

/// Standard output, in one of its forms.
pub(crate) struct Output {
    format: Format,
    sink: Box<dyn Write + Send>,
    closed: bool,
}

impl Output {
    pub(crate) fn new(format: Format, sink: Box<dyn Write + Send>) -> Self {
        Self { format, sink, closed: false }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// True when the reader has gone away (`| head`): more output is of no use to anybody.
    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    /// Shows an answer: whole as JSON, or as `text` says for people.
    pub(crate) fn show<M: Described>(
        &mut self,
        message: &M,
        text: impl FnOnce(&M) -> String,
    ) -> io::Result<()> {
        match self.format {
            Format::Json => {
                let json = json_text(message)?;
                self.line(&json)
            }
            Format::Table => {
                let text = text(message);
                self.line(text.trim_end_matches('\n'))
            }
        }
    }

    pub(crate) fn line(&mut self, text: &str) -> io::Result<()> {
        self.raw(format!("{text}\n").as_bytes())
    }

    /// All of standard output passes here, and loses its unprintable characters but for line breaks and tabs.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        super::progress::end();
        if self.closed {
            return Ok(());
        }
        let text = String::from_utf8_lossy(bytes);
        match self.sink.write_all(escape::lines(&text).as_bytes()).and_then(|()| self.sink.flush()) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.closed = true;
                Ok(())
            }
            other => other,
        }
    }

    /// Says on standard error that a list was cut, so that nobody takes a part for the whole:
    /// `cut` is the limit that did it.
    pub(crate) fn note_cut(&self, cut: Option<u64>) {
        if let Some(limit) = cut {
            let _ = writeln!(
                io::stderr(),
                "these are the first {limit}, and there may be more: raise --limit to see them"
            );
        }
    }

    /// Advice on standard error, unless the output is for a script.
    pub(crate) fn note(&self, advice: &str) {
        super::progress::end();
        if !self.is_json() {
            // There is nowhere to report that standard error is closed.
            drop(writeln!(io::stderr(), "{}", escape::lines(advice)));
        }
    }

    /// Says on standard error how much an answer had no room for.
    pub(crate) fn note_omitted(&self, omitted: u64) {
        if omitted > 0 {
            let _ = writeln!(io::stderr(), "{omitted} more are not shown: ask for less at once");
        }
    }

    /// Says on standard error that nobody looked whether there is more from a revision on.
    pub(crate) fn note_not_searched(&self, revision: u64) {
        let _ = writeln!(io::stderr(), "there may be more: --from {revision} goes on searching");
    }
}

/// A message whose description can be found by name.
pub(crate) trait Described: Name + Default {}

impl<M: Name + Default> Described for M {}

static POOL: LazyLock<Result<DescriptorPool, String>> =
    LazyLock::new(|| DescriptorPool::decode(v1::DESCRIPTORS).map_err(|error| error.to_string()));

/// Canonical proto3 JSON, but with the names of the proto files, 64-bit integers as numbers and
/// every field that has a value, default or not: so that scripts find what they look for.
const JSON: SerializeOptions = SerializeOptions::new()
    .stringify_64_bit_integers(false)
    .use_proto_field_name(true)
    .skip_default_fields(false);

fn json_text<M: Described>(message: &M) -> io::Result<String> {
    json_value(message).map(|json| json.to_string())
}

/// The JSON of a message, to be a part of something larger.
pub(crate) fn json_value<M: Described>(message: &M) -> io::Result<Value> {
    let json = dynamic(message)?.serialize_with_options(serde_json::value::Serializer, &JSON);
    let mut json = json.map_err(io::Error::other)?;
    sort_labels(&mut json);
    Ok(json)
}

/// Labels are the only maps there are, and come in another order each time: the same answer is the same text.
fn sort_labels(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            for (name, value) in fields {
                if name == "labels"
                    && let Value::Object(labels) = value
                {
                    labels.sort_keys();
                }
                // Where labels may be left as they are, they are a message with a field of that name.
                sort_labels(value);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(sort_labels),
        _ => {}
    }
}

/// What a message is made of, as the program itself was built with.
pub(crate) fn descriptor<M: Described>() -> io::Result<MessageDescriptor> {
    let pool = POOL.as_ref().map_err(|error| io::Error::other(error.as_str()))?;
    pool.get_message_by_name(&M::full_name())
        .ok_or_else(|| io::Error::other(format!("no description of {} in this program", M::NAME)))
}

/// A message with its description.
pub(crate) fn dynamic<M: Described>(message: &M) -> io::Result<DynamicMessage> {
    DynamicMessage::decode(descriptor::<M>()?, message.encode_to_vec().as_slice()).map_err(io::Error::other)
}

/// Plain columns that line up. Columns whose header begins with '#' hold numbers, and are aligned
/// so.
pub(crate) fn table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    let aligned = |column: usize, text: &str| {
        let is_number = headers.get(column).is_some_and(|header| header.starts_with('#'));
        let alignment = if is_number { CellAlignment::Right } else { CellAlignment::Left };
        Cell::new(one_line(text)).set_alignment(alignment)
    };
    let titles = headers.iter().enumerate();
    table.set_header(titles.map(|(column, title)| aligned(column, title.trim_start_matches('#'))));
    for row in rows {
        table.add_row(row.iter().enumerate().map(|(column, text)| aligned(column, text)).collect::<Vec<_>>());
    }
    let lines: Vec<String> = table.lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}

/// Names and values below each other, for one thing of which there is much to say.
pub(crate) fn fields(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let line = |(name, value): &(&str, String)| format!("{name:<width$}  {}\n", one_line(value));
    rows.iter().map(line).collect()
}

/// Free text of somebody else (actors, reasons) without control characters: a line break in it
/// must not look like another row, nor an escape sequence reach a terminal.
pub(crate) fn one_line(text: &str) -> String {
    escape::line(&text.replace(['\n', '\r', '\t'], " ")).into_owned()
}

/// The warnings of a response about names, each begun by a line break.
pub(crate) fn name_warnings(warnings: &[String]) -> String {
    warnings.iter().map(|warning| format!("\n  warning: {}", one_line(warning))).collect()
}

/// The notes of a response, each begun by a line break.
pub(crate) fn notes(notes: &[String]) -> String {
    notes.iter().map(|note| format!("\n  note: {}", one_line(&with_flag_names(note)))).collect()
}

/// The ledger lists lost settings by their fields: `max_ttl_ms` for `max-ttl`.
fn with_flag_names(note: &str) -> String {
    const LEAD: &str = " these settings: ";
    match note.split_once(LEAD) {
        Some((quota, names)) => format!("{quota}{LEAD}{}", names.replace("_ms", "").replace('_', "-")),
        None => note.to_owned(),
    }
}

/// A value, or a dash where there is none.
pub(crate) fn or_dash(value: Option<impl Display>) -> String {
    match value {
        Some(value) => value.to_string(),
        None => "-".to_owned(),
    }
}

/// A text, or a dash for none.
pub(crate) fn text_or_dash(text: &str) -> String {
    or_dash(Some(text).filter(|text| !text.is_empty()))
}

/// What to say behind an answer that repeats the first one.
pub(crate) fn replayed(replayed: bool) -> &'static str {
    if replayed { " (replayed)" } else { "" }
}

/// A word as a POSIX shell reads it back.
pub(crate) fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,+%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        return word.to_owned();
    }
    if word.contains(quorate_describe::escape::is_unprintable) {
        let bytes = word.bytes().map(|byte| match byte {
            b' '..=b'~' if !matches!(byte, b'\'' | b'\\') => char::from(byte).to_string(),
            _ => format!("\\{byte:03o}"),
        });
        return format!("$'{}'", bytes.collect::<String>());
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    /// A sink that can be read, or that has no reader.
    #[derive(Clone, Default)]
    struct Sink {
        written: Arc<Mutex<Vec<u8>>>,
        closed: bool,
    }

    impl Write for Sink {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if self.closed {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            self.written.lock().expect("not poisoned").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn labels_are_shown_in_order() {
        let labels = ["f", "b", "d", "a", "e", "c"].map(|name| (name.to_owned(), String::new())).into();
        // Where they may be left as they are, they are a message of their own.
        let change = v1::UpdateScopeRequest {
            labels: Some(v1::Labels { labels: std::collections::BTreeMap::clone(&labels) }),
            ..Default::default()
        };
        let command = Some(v1::batch_command::Command::UpdateScope(change));
        let scope = v1::Scope { labels, ..Default::default() };
        for json in [
            json_text(&v1::GetScopeResponse { scope: Some(scope), ..Default::default() }),
            json_text(&v1::BatchCommand { command, ..Default::default() }),
        ] {
            let json = json.expect("serializes");
            assert!(json.contains(r#""labels":{"a":"","b":"","c":"","d":"","e":"","f":""}"#), "{json}");
        }
    }

    #[test]
    fn json_has_proto_names_numbers_and_default_values() {
        let response = v1::RenewResponse { expires_at_ms: 17, revision: 9, ..Default::default() };
        let json = json_text(&response).expect("serializes");
        let rest = r#""replayed":false,"would_write":[],"would_write_omitted":0}"#;
        assert_eq!(json, format!(r#"{{"expires_at_ms":17,"revision":9,{rest}"#));
    }

    #[test]
    fn json_leaves_out_what_is_absent() {
        let counters = v1::Counters { used: "1".into(), ..Default::default() };
        let quota = v1::Quota { counters: Some(counters), ..Default::default() };
        let response = v1::GetQuotaResponse { quota: Some(quota), revision: 3 };
        let json = json_value(&response).expect("serializes");
        assert_eq!(json["quota"]["counters"]["used"], "1");
        assert!(json["quota"]["counters"].get("available").is_none());
        assert!(json["quota"].get("lock").is_none());
        assert_eq!(json["quota"]["version"], 0);
    }

    #[test]
    fn answers_are_shown_as_text_or_as_one_line_of_json() {
        for (format, expected) in
            [(Format::Table, "done\n"), (Format::Json, "{\"node_id\":2,\"snapshot_index\":9}\n")]
        {
            let sink = Sink::default();
            let mut output = Output::new(format, Box::new(sink.clone()));
            let response = v1::TakeSnapshotResponse { node_id: 2, snapshot_index: 9 };
            output.show(&response, |_| "done".to_owned()).expect("written");
            assert_eq!(sink.written.lock().expect("not poisoned").as_slice(), expected.as_bytes());
        }
    }

    #[test]
    fn a_reader_that_went_away_is_no_error() {
        let mut output = Output::new(Format::Table, Box::new(Sink { closed: true, ..Sink::default() }));
        output.line("one").expect("no error");
        assert!(output.is_closed());
        output.line("two").expect("no error");
    }

    #[test]
    fn a_table_has_columns_that_line_up_and_nothing_behind_them() {
        let rows = vec![vec!["acme/ml".to_owned(), "5".to_owned()], vec!["b".to_owned(), "1000".to_owned()]];
        let text = table(&["scope", "#used"], rows);
        assert_eq!(text, " scope    used\n acme/ml     5\n b        1000");
    }

    #[test]
    fn fields_stand_below_each_other_with_their_values_in_one_column() {
        let rows = [("limit", "20".to_owned()), ("over by", "a\nb".to_owned())];
        assert_eq!(fields(&rows), "limit    20\nover by  a b\n");
    }
}
