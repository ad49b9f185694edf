//! The options of `quorate bench lifecycle`.

use clap::Args;
use quorate_bench::{BenchError, CLUSTER_NAME, Lifecycle, Options, Security, Work};
use quorate_client::Credentials;
use quorate_config::auth::token;
use quorate_config::tls::authority;

use super::Common;
use crate::call::context::now_ms;
use crate::call::failure::Failure;

const READS_PER_SECOND: u32 = 200;

#[derive(Debug, Args)]
pub(super) struct LifecycleArgs {
    /// Commands in a batch
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u16).range(1..=8_192))]
    size: u16,
    /// Use a stream per client instead of batches, with this many commands under way
    #[arg(long, conflicts_with = "size", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    window: Option<u16>,
    /// Holds that are made first; as many stay live throughout
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1..=100_000_000))]
    holds: u32,
    /// Give every reservation an idempotency key
    #[arg(long)]
    idempotency_keys: bool,
    /// Start the nodes with TLS on all ports, and call them with an API key; needs --spawn
    #[arg(long)]
    secure: bool,
    /// Linearizable reads per second, first idle and then under load [default: 200; with --count: 0]
    #[arg(long, value_name = "RATE", value_parser = clap::value_parser!(u32).range(0..=100_000))]
    reads: Option<u32>,
    /// Afterwards measure the memory of a live hold, on two more nodes; needs --spawn
    #[arg(long)]
    memory: bool,
}

impl LifecycleArgs {
    pub(super) fn work(&self) -> Work {
        match self.window {
            Some(window) => Work::Stream { window: window.into() },
            None => Work::Batch { size: self.size.into() },
        }
    }

    pub(super) fn configure(&self, common: &Common, options: &mut Options) -> Result<(), Failure> {
        self.check(common)?;
        options.realistic = true;
        options.lifecycle = Some(Lifecycle {
            holds: self.holds as usize,
            has_keys: self.idempotency_keys,
            reads_per_second: self.reads.unwrap_or(if common.count.is_some() { 0 } else { READS_PER_SECOND }),
            measures_memory: self.memory,
        });
        options.security = common.spawn.filter(|_| self.secure).map(security).transpose()?;
        Ok(())
    }

    fn check(&self, common: &Common) -> Result<(), Failure> {
        let problem = if (self.secure || self.memory) && common.spawn.is_none() {
            "--secure and --memory need nodes that are started for them: give --spawn 3"
        } else if common.ttl.is_some() || common.payload > 0 {
            "the holds of lifecycle have two labels and live until they are released: leave --ttl and --payload out"
        } else if common.count.is_some() && self.reads.is_some_and(|rate| rate > 0) {
            "reads last for --duration, and would outlast the load: leave --count or --reads out"
        } else {
            return Ok(());
        };
        Err(Failure::Usage(problem.to_owned()))
    }
}

pub(super) fn security(nodes: u64) -> Result<Security, BenchError> {
    issue_credentials(nodes).map_err(|error| BenchError::Plan(format!("make certificates: {error}")))
}

fn issue_credentials(count: u64) -> Result<Security, Box<dyn std::error::Error>> {
    let ca = authority::new_authority(CLUSTER_NAME, now_ms())?;
    let (hosts, mut nodes) = (["127.0.0.1".to_owned()], Vec::new());
    for node_id in 1..=count {
        let issued = authority::issue(&ca, (CLUSTER_NAME, node_id), &hosts, now_ms(), None)?;
        nodes.push((issued.certificate, issued.key));
    }
    let token = token::generate();
    let token_hash = token::hash_text(&token);
    let mut credentials = Credentials::default();
    credentials.token = Some(token);
    credentials.ca_certificate = Some(ca.certificate.into_bytes());
    Ok(Security { credentials, token_hash, nodes })
}
