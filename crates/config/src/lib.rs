//! The settings of one node: a TOML file, over which the environment wins, over which flags win.
//!
//! Settings are validated once, here, and are plain data afterwards; `docs/operations/configuration.md` describes every
//! key. Start with [`load`]. `auth` checks proofs of identity. The crate uses the names of the ledger and the codec's
//! keys, and knows nothing of stores or Raft.

#![forbid(unsafe_code)]
#![warn(unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

pub mod archive;
pub mod auth;
pub mod backup;
pub mod channels;
mod check;
mod dev;
pub mod envoy;
mod http;
pub mod proxy;
mod security;
mod usage;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

pub use quorate_process::telemetry::{self, LogFormat, LogSettings};
pub use quorate_process::tls::{self, TlsMode, TlsSettings};
pub use quorate_process::{is_loopback, is_secure_url, source};
use serde::Deserialize;

pub use self::backup::BackupSettings;
pub use self::dev::DevArgs;
pub use self::http::{HttpSettings, MetricsSettings};
pub use self::security::{AuthSettings, OidcSettings, Security};
pub use self::usage::{CostSettings, UsageSettings};

/// Flags of `quorate start`. Each can also come from the environment; a flag wins.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct StartArgs {
    /// Configuration file of this node (TOML)
    #[arg(long, env = "QUORATE_CONFIG", value_name = "PATH")]
    pub config: PathBuf,

    /// Directory of the log and the state, instead of `data_dir`
    #[arg(long, env = "QUORATE_DATA_DIR", value_name = "PATH")]
    pub data_dir: Option<PathBuf>,

    /// Where clients connect, instead of `client.listen`
    #[arg(long, env = "QUORATE_CLIENT_LISTEN", value_name = "HOST:PORT")]
    pub client_listen: Option<String>,

    /// Where the other nodes connect, instead of `peer.listen`
    #[arg(long, env = "QUORATE_PEER_LISTEN", value_name = "HOST:PORT")]
    pub peer_listen: Option<String>,

    /// How far the clock of this node may be from what time it must be, in milliseconds, instead of
    /// `max_clock_step_ms`
    #[arg(long, env = "QUORATE_MAX_CLOCK_STEP_MS", value_name = "MILLISECONDS")]
    pub max_clock_step_ms: Option<u64>,

    /// How much to log, instead of `log.level`: a level, or directives such as
    /// `info,quorate::raft=debug`
    #[arg(long, env = "QUORATE_LOG_LEVEL", value_name = "LEVEL")]
    pub log_level: Option<String>,

    /// How to log, instead of `log.format`
    #[arg(long, env = "QUORATE_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,

    /// Where REST, the dashboard and metrics are served, instead of `http.listen`
    #[arg(long, env = "QUORATE_HTTP_LISTEN", value_name = "HOST:PORT")]
    pub http_listen: Option<String>,

    /// Serve beyond loopback without TLS or authentication, instead of `insecure`
    #[arg(long, env = "QUORATE_INSECURE", value_parser = parse_switch)]
    pub insecure: bool,
}

/// The value of a variable that turns something on. An empty one counts as unset.
pub fn parse_switch(text: &str) -> Result<bool, &'static str> {
    match text {
        "1" | "true" => Ok(true),
        "0" | "false" | "" => Ok(false),
        _ => Err("write 1 or 0"),
    }
}

/// Everything a node is told before it starts. From [`load`] it is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// Name of the cluster; nodes of another one are refused.
    pub cluster: String,
    /// This node, 1..=2^53. Never given to another node, even after this one is gone.
    pub node_id: u64,
    /// Where the log and the state are kept.
    pub data_dir: PathBuf,
    /// The side of the clients.
    pub client: ClientSettings,
    /// The side of the other nodes.
    pub peer: PeerSettings,
    /// Who forms the cluster when it is initialised; empty for a node that is added later.
    pub members: Vec<Member>,
    /// Milliseconds that the clock of this node may be from what time it must be; beyond that it is
    /// not followed while the node leads.
    pub max_clock_step_ms: u64,
    /// Threads that serve calls and take part in replication; `None` for one per processor.
    pub workers: Option<usize>,
    /// How much of its disk a node leaves free.
    pub disk: DiskSettings,
    /// How long events are kept.
    pub events: EventSettings,
    /// Timing and sizes of replication.
    pub raft: RaftSettings,
    /// What is logged, and how.
    pub log: LogSettings,
    /// Scheduled backups.
    pub backup: Option<BackupSettings>,
    pub archive: Option<archive::ArchiveSettings>,
    pub proofs: archive::ProofSettings,
    /// The HTTP port; `None` when it is off.
    pub http: Option<HttpSettings>,
    /// What `/metrics` exports.
    pub metrics: MetricsSettings,
    /// How long usage over time is kept.
    pub usage: UsageSettings,
    pub costs: CostSettings,
    /// Whether ports beyond loopback may lack TLS or authentication.
    pub insecure: bool,
    /// TLS, and who may call.
    pub security: Security,
    /// Where notifications of alerts go.
    pub channels: Vec<channels::ChannelSettings>,
    /// The rules of Envoy's rate limit service.
    pub envoy: envoy::EnvoySettings,
    /// The trusted reverse proxies.
    pub proxy: proxy::ProxySettings,
}

impl Config {
    /// What a file with only these keys says. It is not checked.
    pub fn new(cluster: &str, node_id: u64, client_listen: &str, peer_listen: &str) -> Self {
        Self {
            cluster: cluster.to_owned(),
            node_id,
            data_dir: PathBuf::new(),
            client: ClientSettings { listen: client_listen.to_owned(), ..ClientSettings::default() },
            peer: PeerSettings { listen: peer_listen.to_owned() },
            members: Vec::new(),
            max_clock_step_ms: default_max_clock_step_ms(),
            workers: None,
            disk: DiskSettings::default(),
            events: EventSettings::default(),
            raft: RaftSettings::default(),
            log: LogSettings::default(),
            backup: None,
            archive: None,
            proofs: archive::ProofSettings::default(),
            http: None,
            metrics: MetricsSettings::default(),
            usage: UsageSettings::default(),
            costs: CostSettings::default(),
            insecure: false,
            security: Security::default(),
            channels: Vec::new(),
            envoy: envoy::EnvoySettings::default(),
            proxy: proxy::ProxySettings::default(),
        }
    }
}

/// The side of the clients.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClientSettings {
    /// `host:port` to listen on.
    pub listen: String,
    /// Bytes; a larger request is refused.
    pub max_message_bytes: usize,
}

impl Default for ClientSettings {
    fn default() -> Self {
        Self { listen: String::new(), max_message_bytes: 4_194_304 }
    }
}

/// The side of the other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PeerSettings {
    /// `host:port` to listen on.
    pub listen: String,
}

/// A node that forms the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    /// Its id, 1..=2^53.
    pub node_id: u64,
    /// `host:port` under which clients reach it.
    pub client_address: String,
    /// `host:port` under which the other nodes reach it.
    pub peer_address: String,
}

/// How much of its disk a node leaves free.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSettings {
    /// Bytes; with less free nothing is decided that takes more. 0 takes all there is.
    pub reserve_bytes: u64,
}

impl Default for DiskSettings {
    fn default() -> Self {
        Self { reserve_bytes: 1 << 30 }
    }
}

/// How long events are kept. The settings of the leader count: give all nodes the same.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct EventSettings {
    /// Milliseconds of log time; 0 is for ever.
    pub max_age_ms: u64,
    /// How many; 0 is all.
    pub max_count: u64,
}

/// Timing and sizes of replication.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RaftSettings {
    /// Milliseconds between the heartbeats of a leader.
    pub heartbeat_ms: u64,
    /// Milliseconds without a leader before a follower stands for election, at least …
    pub election_timeout_min_ms: u64,
    /// … and at most.
    pub election_timeout_max_ms: u64,
    /// A snapshot is taken after this many log entries.
    pub snapshot_after_entries: u64,
    /// … or after this many bytes of them; at most half as many are kept behind it.
    pub snapshot_after_bytes: u64,
    /// Log entries kept behind a snapshot for followers that lag; more for one that is on its way.
    pub keep_entries: u64,
    /// Milliseconds between two checkpoints of the rows, while there are changes.
    pub checkpoint_interval_ms: u64,
    /// The state is flushed after this many events, which bounds the replay at a restart.
    pub flush_after_events: u64,
    /// A copy of all rows is kept after this many events, and not before it is worth it, to read the
    /// past from.
    pub keyframe_after_events: u64,
}

impl Default for RaftSettings {
    fn default() -> Self {
        Self {
            heartbeat_ms: 100,
            election_timeout_min_ms: 200,
            election_timeout_max_ms: 350,
            snapshot_after_entries: 20_000,
            snapshot_after_bytes: 2 << 30,
            keep_entries: 10_000,
            checkpoint_interval_ms: 5_000,
            flush_after_events: 50_000,
            keyframe_after_events: 50_000,
        }
    }
}

/// Why a node cannot start with these settings. Each says where, what is wrong and what to do.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("read configuration {}: {source}; name a readable file with --config or QUORATE_CONFIG", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// What the operating system said.
        source: std::io::Error,
    },
    /// The file is not TOML, or has a key or a type that does not belong there.
    #[error("parse configuration {}: {problem}\ndocs/operations/configuration.md describes every key", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// Line, column and what is wrong there.
        problem: String,
    },
    /// Values are missing, out of range, or contradict each other.
    #[error("{}", lines(.0))]
    Invalid(Vec<Problem>),
}

/// One value that will not do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The file, or the flag and variable that overrode it.
    pub origin: String,
    /// The key in the file: `members[0].peer_address`.
    pub key: String,
    /// What is wrong and what to do.
    pub problem: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} {}", self.origin, self.key, self.problem)
    }
}

/// Indented, because the command line escapes any other line break in an error.
fn lines(problems: &[Problem]) -> String {
    problems.iter().map(Problem::to_string).collect::<Vec<_>>().join("\n  ")
}

/// Reads the file, lays the overrides on it, and checks the result: all problems are reported,
/// not just the first.
pub fn load(args: &StartArgs) -> Result<Config, ConfigError> {
    let path = &args.config;
    let (text, file) = read(path)?;
    let mut config = file.overridden(args);
    let folder = path.parent().unwrap_or(path);
    config.security.resolve(folder);
    config.channels.iter_mut().for_each(|channel| channel.resolve(folder));

    let Config { backup, archive, data_dir, .. } = &config;
    let mut problems = check::check(&config);
    problems.extend(backup.iter().flat_map(|backup| backup.problems(data_dir)));
    if archive.is_none() && backup.as_ref().is_some_and(|backup| backup.omit_archived) {
        problems.push(("backup.omit_archived".to_owned(), "is set, but there is no [archive]".to_owned()));
    }
    problems.extend(config.http.iter().flat_map(|http| http.problems(&config)));
    problems.extend(config.metrics.problems());
    problems.extend(config.usage.problems());
    problems.extend(config.costs.problems());
    problems.extend(archive.as_ref().and_then(|archive| archive.expiry_problem(&config.events)));
    problems.extend(archive.iter().flat_map(|archive| archive.problems(data_dir)));
    problems.extend(config.envoy.problems());
    problems.extend(config.security.problems());
    problems.extend(channels::problems(&config.channels));
    if problems.is_empty() {
        return Ok(config);
    }
    let located = |(key, mut problem): (String, String)| {
        let origin = origin(args, path, &key);
        if let Some(line) = source::line(&text, &key).filter(|_| !origin.starts_with("--")) {
            problem = format!("{problem} (line {line})");
        }
        Problem { origin, key, problem }
    };
    Err(ConfigError::Invalid(problems.into_iter().map(located).collect()))
}

/// The section `[backup]` alone, of a file that may leave other keys to flags.
pub fn load_backup(path: &Path) -> Result<Option<BackupSettings>, ConfigError> {
    let backup = read(path)?.1.backup;
    let origin = || format!("configuration {}", path.display());
    let problems = backup.iter().flat_map(|backup| backup.problems(Path::new("")));
    let problems: Vec<_> =
        problems.map(|(key, problem)| Problem { origin: origin(), key, problem }).collect();
    if problems.is_empty() { Ok(backup) } else { Err(ConfigError::Invalid(problems)) }
}

fn read(path: &Path) -> Result<(String, File), ConfigError> {
    let text = source::read(path).map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    let file = toml::from_str(&text).map_err(|error| ConfigError::Parse {
        path: path.to_owned(),
        problem: channels::explain(&text, &error),
    })?;
    Ok((text, file))
}

/// Where the value of `key` came from.
fn origin(args: &StartArgs, path: &Path, key: &str) -> String {
    let overridden = match key {
        "data_dir" => args.data_dir.is_some(),
        "client.listen" => args.client_listen.is_some(),
        "peer.listen" => args.peer_listen.is_some(),
        "http.listen" => args.http_listen.is_some(),
        "max_clock_step_ms" => args.max_clock_step_ms.is_some(),
        "log.level" => args.log_level.is_some(),
        _ => false,
    };
    if overridden {
        let flag = key.replace(['.', '_'], "-");
        format!("--{flag} or QUORATE_{}", flag.replace('-', "_").to_uppercase())
    } else {
        format!("configuration {}", path.display())
    }
}

/// The file as written. What an override can supply may be absent.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    cluster: String,
    node_id: u64,
    #[serde(default)]
    data_dir: PathBuf,
    #[serde(default = "default_max_clock_step_ms")]
    max_clock_step_ms: u64,
    #[serde(default)]
    workers: Option<usize>,
    #[serde(default)]
    insecure: bool,
    #[serde(default)]
    client: ClientSettings,
    #[serde(default)]
    peer: PeerSettings,
    #[serde(default)]
    members: Vec<Member>,
    #[serde(default)]
    disk: DiskSettings,
    #[serde(default)]
    events: EventSettings,
    #[serde(default)]
    raft: RaftSettings,
    #[serde(default)]
    log: LogSettings,
    backup: Option<BackupSettings>,
    archive: Option<archive::ArchiveSettings>,
    #[serde(default)]
    proofs: archive::ProofSettings,
    #[serde(default)]
    http: HttpSettings,
    #[serde(default)]
    usage: UsageSettings,
    #[serde(default)]
    costs: CostSettings,
    #[serde(default)]
    metrics: MetricsSettings,
    tls: Option<TlsSettings>,
    #[serde(default)]
    auth: AuthSettings,
    oidc: Option<OidcSettings>,
    #[serde(default)]
    oidc_issuers: BTreeMap<String, OidcSettings>,
    #[serde(default)]
    envoy: envoy::EnvoySettings,
    #[serde(default)]
    channels: Vec<channels::ChannelSettings>,
    #[serde(default)]
    proxy: proxy::ProxySettings,
}

fn default_max_clock_step_ms() -> u64 {
    10_000
}

impl File {
    fn overridden(self, args: &StartArgs) -> Config {
        let or = |given: &Option<String>, file: String| given.clone().unwrap_or(file);
        let mut http = self.http;
        http.listen = or(&args.http_listen, http.listen);
        Config {
            cluster: self.cluster,
            node_id: self.node_id,
            data_dir: args.data_dir.clone().unwrap_or(self.data_dir),
            client: ClientSettings {
                listen: or(&args.client_listen, self.client.listen),
                max_message_bytes: self.client.max_message_bytes,
            },
            peer: PeerSettings { listen: or(&args.peer_listen, self.peer.listen) },
            members: self.members,
            max_clock_step_ms: args.max_clock_step_ms.unwrap_or(self.max_clock_step_ms),
            workers: self.workers,
            disk: self.disk,
            events: self.events,
            raft: self.raft,
            log: LogSettings {
                level: or(&args.log_level, self.log.level),
                format: args.log_format.unwrap_or(self.log.format),
            },
            backup: self.backup,
            archive: self.archive,
            proofs: self.proofs,
            http: (!http.listen.is_empty()).then_some(http),
            metrics: self.metrics,
            usage: self.usage,
            costs: self.costs,
            insecure: args.insecure || self.insecure,
            security: Security {
                tls: self.tls,
                auth: self.auth,
                oidc: self.oidc,
                oidc_issuers: self.oidc_issuers,
            },
            channels: self.channels,
            envoy: self.envoy,
            proxy: self.proxy,
        }
    }
}

#[cfg(test)]
mod tests;
