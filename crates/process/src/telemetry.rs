//! Where the log of the program goes: standard error, as text or JSON.
//!
//! Knows the log settings and nothing else. Standard output stays free for the answers of the
//! client verbs.

use std::io::IsTerminal;
use std::{fmt, io};

use quorate_describe::escape;
use serde::Deserialize;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};

/// Libraries whose `info` is about their own insides. They are heard from `warn` on unless the
/// settings name them.
const QUIET: [&str; 4] = ["openraft", "h2", "hyper", "tower"];

/// The documented target of each module that logs, and its path in the workspace. Directives and records use the first.
const TARGETS: [(&str, &str); 14] = [
    ("quorate::api", "quorate_server::api"),
    ("quorate::auth", "quorate_config::auth"),
    ("quorate::backup", "quorate_engine::backup"),
    ("quorate::kube", "quorate_kube"),
    ("quorate::node", "quorate_node"),
    ("quorate::notify", "quorate_server::notify"),
    ("quorate::panics", "quorate_base::panics"),
    ("quorate::projection", "quorate_engine::projection"),
    ("quorate::raft", "quorate_engine::raft"),
    ("quorate::replica", "quorate_engine::replica"),
    ("quorate::server", "quorate_server::server"),
    ("quorate::service", "quorate_server::service"),
    ("quorate::store", "quorate_store"),
    ("quorate::tls", "quorate_process::tls"),
];

/// What is logged, and how.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LogSettings {
    /// A level (`info`) or directives (`info,quorate::raft=debug`).
    pub level: String,
    /// For people or for machines.
    pub format: LogFormat,
}

impl Default for LogSettings {
    fn default() -> Self {
        Self { level: "info".to_owned(), format: LogFormat::Text }
    }
}

/// How a line of the log is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// One line of text for people.
    Text,
    /// One JSON object a line for machines.
    Json,
}

impl<'de> Deserialize<'de> for LogFormat {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let word = String::deserialize(deserializer)?;
        clap::ValueEnum::from_str(&word, true)
            .map_err(|_| serde::de::Error::unknown_variant(&word, &["text", "json"]))
    }
}

/// Why logging could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// The directives cannot be parsed.
    #[error("log.level {level:?}: {source}; use a level such as info, or info,quorate::raft=debug")]
    Level {
        /// The directives.
        level: String,
        /// What is wrong with them.
        source: ParseError,
    },
    /// There is a subscriber already.
    #[error("set up logging: {0}; it can be set up once in a process")]
    Again(Box<dyn std::error::Error + Send + Sync>),
}

/// Sends the log of this process to standard error. Once, before anything is logged.
pub fn init(settings: &LogSettings) -> Result<(), TelemetryError> {
    let format = settings.format;
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(filter(&settings.level)?)
        .with_writer(move || Records(format))
        .with_ansi(std::io::stderr().is_terminal());
    match format {
        LogFormat::Text => subscriber.fmt_fields(EscapedFields).try_init(),
        LogFormat::Json => subscriber.json().flatten_event(true).try_init(),
    }
    .map_err(TelemetryError::Again)
}

/// The message and the fields of a record, without unprintable characters: they may quote a peer or a client.
struct EscapedFields;

impl<'a> FormatFields<'a> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'a>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape::message(&text))
    }
}

/// Standard error, for one whole record at a time.
struct Records(LogFormat);

impl io::Write for Records {
    fn write(&mut self, record: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(record);
        let text = match self.0 {
            LogFormat::Text => with_documented_target(&text, ""),
            LogFormat::Json => escape::lines(&with_documented_target(&text, "\"target\":\"")).to_string(),
        };
        io::stderr().write_all(text.as_bytes())?;
        Ok(record.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Renames the first module path that follows `key`. A message may name one too, and is left alone.
fn with_documented_target(record: &str, key: &str) -> String {
    let found = TARGETS
        .iter()
        .filter_map(|(target, path)| Some((record.find(&format!("{key}{path}"))?, target, path)));
    let Some((at, target, path)) = found.min() else { return record.to_owned() };
    let start = at + key.len();
    [&record[..start], target, &record[start + path.len()..]].concat()
}

fn filter(level: &str) -> Result<EnvFilter, TelemetryError> {
    let directives =
        TARGETS.iter().fold(with_quiet_libraries(level), |text, (target, path)| text.replace(target, path));
    EnvFilter::builder()
        .parse(directives)
        .map_err(|source| TelemetryError::Level { level: level.to_owned(), source })
}

/// The directives with one for each quiet library that they do not name; never louder than what
/// was asked for.
fn with_quiet_libraries(level: &str) -> String {
    let general = level.split(',').filter_map(|directive| directive.parse::<LevelFilter>().ok()).next_back();
    let quiet = general.unwrap_or(LevelFilter::ERROR).min(LevelFilter::WARN);
    let mut directives = level.to_owned();
    for library in QUIET.iter().filter(|library| !level.contains(*library)) {
        directives.push_str(&format!(",{library}={quiet}"));
    }
    directives
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_are_quiet_unless_they_are_named() {
        assert_eq!(with_quiet_libraries("info"), "info,openraft=warn,h2=warn,hyper=warn,tower=warn");
        assert_eq!(
            with_quiet_libraries("debug,openraft=info,h2=off,hyper=off,tower=off")
                .matches("openraft")
                .count(),
            1
        );
    }

    #[test]
    fn quiet_libraries_are_never_louder_than_what_was_asked_for() {
        assert!(with_quiet_libraries("error").contains("openraft=error"));
        assert!(with_quiet_libraries("off").contains("openraft=off"));
        assert!(with_quiet_libraries("quorate=debug").contains("openraft=error"));
    }

    #[test]
    fn directives_and_records_name_modules_by_their_documented_targets() {
        assert!(
            filter("quorate::raft::log_store=debug")
                .unwrap()
                .to_string()
                .contains("quorate_engine::raft::log_store=debug")
        );
        let text = "INFO quorate_node::write: about quorate_store";
        assert_eq!(with_documented_target(text, ""), "INFO quorate::node::write: about quorate_store");
        let json = r#"{"message":"quorate_node","target":"quorate_store::rocks"}"#;
        assert_eq!(
            with_documented_target(json, "\"target\":\""),
            r#"{"message":"quorate_node","target":"quorate::store::rocks"}"#
        );
    }

    #[test]
    fn levels_and_directives_become_filters() {
        for level in ["info", "INFO", "off", "info,quorate::raft=debug", "warn,openraft=trace"] {
            assert!(filter(level).is_ok(), "{level}");
        }
        assert!(filter("info,quorate=loud").is_err());
    }
}
