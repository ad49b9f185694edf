//! The settings of `quorate dev`: a one-node cluster on loopback, without a file.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::check::level_problem;
use super::{Config, DiskSettings, EventSettings, LogSettings, Member};

/// Not "dev", which a real cluster may be called: the name is what tells their data directories apart.
const CLUSTER: &str = "quorate-dev";

const NODE_ID: u64 = 1;

/// Nothing connects to the peer port of a single node, so the system picks a free one.
const PEER_LISTEN: &str = "127.0.0.1:0";

/// A laptop that wakes from sleep looks like a clock that jumped, and must be followed: a year.
const MAX_CLOCK_STEP_MS: u64 = 365 * 24 * 3_600_000;

/// Small enough for a container or a tmpfs.
const RESERVE_BYTES: u64 = 64 << 20;

/// Simulated traffic never ends; this is about two weeks of it.
const DEMO_EVENTS: u64 = 1_000_000;

/// openraft warns of things that are routine while a cluster forms.
const LOG_LEVEL: &str = "warn,openraft=error";

/// Flags of `quorate dev`. It ignores `QUORATE_DATA_DIR` and `QUORATE_CLIENT_LISTEN`, which describe a real node.
#[derive(Debug, Clone, clap::Args)]
pub struct DevArgs {
    /// Directory of the data [default: $XDG_DATA_HOME/quorate/dev, or ~/.local/share/quorate/dev]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Where clients connect: a loopback address; port 0 picks a free port
    #[arg(long, value_name = "ADDRESS", value_parser = loopback, default_value = "127.0.0.1:7101")]
    pub client_listen: SocketAddr,

    /// Where REST, the dashboard and metrics are served: a loopback address [default: 127.0.0.1:7301, or a free port
    /// if that is taken or --client-listen has port 0]
    #[arg(long, value_name = "ADDRESS", value_parser = loopback)]
    pub http_listen: Option<SocketAddr>,

    /// Fill it with a simulated GPU pool and LLM gateway; by default its data is then in quorate/demo
    #[arg(long)]
    pub demo: bool,

    /// How much to log: a level, or directives such as `info,quorate::raft=debug`
    #[arg(long, env = "QUORATE_LOG_LEVEL", value_name = "LEVEL", value_parser = level, default_value = LOG_LEVEL)]
    pub log_level: String,
}

impl DevArgs {
    /// The settings of the node, which listens on `bound`: `client_listen` with its real port. `None` when no data
    /// directory is given and the user has no home directory.
    pub fn config(&self, bound: SocketAddr) -> Option<Config> {
        let listen = bound.to_string();
        let member =
            Member { node_id: NODE_ID, client_address: listen.clone(), peer_address: PEER_LISTEN.to_owned() };
        Some(Config {
            data_dir: self
                .data_dir
                .clone()
                .or_else(|| default_data_dir(if self.demo { "demo" } else { "dev" }))?,
            members: vec![member],
            max_clock_step_ms: MAX_CLOCK_STEP_MS,
            disk: DiskSettings { reserve_bytes: RESERVE_BYTES },
            events: EventSettings { max_age_ms: 0, max_count: if self.demo { DEMO_EVENTS } else { 0 } },
            log: LogSettings { level: self.log_level.clone(), ..LogSettings::default() },
            ..Config::new(CLUSTER, NODE_ID, &listen, PEER_LISTEN)
        })
    }
}

/// By the XDG Base Directory Specification, which has relative paths ignored.
fn default_data_dir(name: &str) -> Option<PathBuf> {
    let data_home = std::env::var_os("XDG_DATA_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let data_home = data_home.or_else(|| Some(std::env::home_dir()?.join(".local/share")))?;
    Some(data_home.join("quorate").join(name))
}

fn loopback(text: &str) -> Result<SocketAddr, &'static str> {
    let address = match text.strip_prefix("localhost:") {
        Some(port) => port.parse().map(|port: u16| (Ipv4Addr::LOCALHOST, port).into()).ok(),
        None => text.parse::<SocketAddr>().ok(),
    };
    match address {
        Some(address) if address.ip().is_loopback() => Ok(address),
        Some(_) => {
            Err("not a loopback address, and clients are not authenticated; to serve a trusted network, \
                        use `quorate start`")
        }
        None => {
            Err("write a loopback address and a port, such as 127.0.0.1:7101, localhost:7101 or [::1]:7101")
        }
    }
}

fn level(text: &str) -> Result<String, String> {
    level_problem(text).map_or_else(|| Ok(text.to_owned()), |problem| Err(format!("the level {problem}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_are_accepted() {
        for (text, address) in
            [("127.0.0.1:0", "127.0.0.1:0"), ("localhost:7101", "127.0.0.1:7101"), ("[::1]:80", "[::1]:80")]
        {
            assert_eq!(loopback(text).expect(text).to_string(), address);
        }
        for text in ["0.0.0.0:7101", "[::]:7101", "192.0.2.1:7101"] {
            assert!(loopback(text).expect_err(text).contains("not authenticated"), "{text}");
        }
        for text in ["", "7101", "127.0.0.1", "localhost:65536", "node1:7101"] {
            assert!(loopback(text).expect_err(text).contains("such as"), "{text}");
        }
    }
}
