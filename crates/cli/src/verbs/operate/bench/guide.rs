//! The options of `quorate bench gateway` and `quorate bench pool`.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::{Args, Command, ValueEnum};
use quorate_bench::{GatewayOptions, Guide, Options, Skew, Work};
use quorate_engine::backup::verify::verify;

use super::lifecycle::security;
use super::{Common, DEPTH, To};
use crate::call::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct GuideArgs {
    /// Send batches of this size [default: single commands]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=8_192))]
    size: Option<u16>,
    /// Start the nodes without TLS and authentication; needs --spawn
    #[arg(long)]
    open: bool,
    /// Start the nodes from this backup of an unsecured cluster; needs --spawn
    #[arg(long, value_name = "FILE")]
    restore: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(super) struct GatewayArgs {
    #[command(flatten)]
    pub(super) shared: GuideArgs,
    /// Users, each with a monthly budget, a daily cap and a rate
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    users: u32,
    /// Let every user call this many of the 20 models before the measurement
    #[arg(long, value_name = "MODELS", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=20))]
    prime: u8,
    /// Report the cost of each call, in place of a price list
    #[arg(long)]
    reported_cost: bool,
    /// Give every user a cap on one model
    #[arg(long)]
    label_cap: bool,
    /// Keep a monthly statement for every user
    #[arg(long)]
    statements: bool,
    /// Afterwards measure the memory of a user who has called every model, on two more nodes; needs --spawn
    #[arg(long)]
    memory: bool,
}

impl GatewayArgs {
    pub(super) fn guide(&self) -> Guide {
        Guide::Gateway(GatewayOptions {
            users: self.users as usize,
            primed_models: self.prime.into(),
            reports_cost: self.reported_cost,
            has_label_cap: self.label_cap,
            has_statements: self.statements,
            measures_memory: self.memory,
        })
    }
}

#[derive(Debug, Args)]
pub(super) struct PoolArgs {
    #[command(flatten)]
    pub(super) shared: GuideArgs,
    /// Which jobs are run
    #[arg(long, value_enum, default_value_t = Load::Guide)]
    load: Load,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Load {
    /// Three teams share 64 GPUs; single jobs queue, and those of a batch may be denied
    Guide,
    /// Renewals and releases of 480 jobs with 0 to 10,000 queued requests, or up to --count; each for --duration
    Backlog,
    /// The 15,000 jobs of Kueue's scalability test in real time, or the first --count
    Kueue,
}

impl PoolArgs {
    pub(super) fn guide(&self) -> Guide {
        match self.load {
            Load::Guide => Guide::Pool,
            Load::Backlog => Guide::Backlog,
            Load::Kueue => Guide::Kueue,
        }
    }
}

impl GuideArgs {
    pub(super) fn work(&self) -> Work {
        self.size.map_or(Work::Unary, |size| Work::Batch { size: size.into() })
    }

    pub(super) fn configure(
        &self,
        guide: Guide,
        common: &Common,
        options: &mut Options,
    ) -> Result<(), Failure> {
        self.check(guide, common)?;
        options.guide = Some(guide);
        options.backup.clone_from(&self.restore);
        options.security = common.spawn.filter(|_| !self.open).map(security).transpose()?;
        Ok(())
    }

    fn check(&self, guide: Guide, common: &Common) -> Result<(), Failure> {
        let measures_memory = matches!(guide, Guide::Gateway(gateway) if gateway.measures_memory);
        let problem = if (self.open || self.restore.is_some() || measures_memory) && common.spawn.is_none() {
            "--open, --restore and --memory need nodes that are started for them: give --spawn 3"
        } else if common.scopes.is_some()
            || common.depth != DEPTH
            || common.ttl.is_some()
            || common.payload > 0
        {
            "this mode has the tree and the holds of its guide: leave --scopes, --depth, --ttl and --payload out"
        } else if common.to == Some(To::All) {
            "this mode asks the leader: leave --to out"
        } else if common.connections > 1 && !matches!(guide, Guide::Gateway(_)) {
            "the teams of the pool share one connection: leave --connections out"
        } else if matches!(guide, Guide::Backlog | Guide::Kueue)
            && (self.size.is_some()
                || common.rate.is_some()
                || common.clients.is_some()
                || common.warm_up.is_some())
        {
            "this load sets its own pace: leave --size, --rate, --clients and --warm-up out"
        } else if !matches!(guide, Guide::Gateway(_)) && common.skew != Skew::Uniform {
            "the teams of the pool ask equally often: leave --skew out"
        } else if self.restore.as_deref().is_some_and(is_of_closed_cluster) {
            "this backup has authentication on, and the benchmark has none of its keys: give --restore the backup of an open cluster"
        } else {
            return Ok(());
        };
        Err(Failure::Usage(problem.to_owned()))
    }
}

/// A missing or damaged backup is reported by the restore.
fn is_of_closed_cluster(backup: &Path) -> bool {
    File::open(backup).is_ok_and(|file| verify(file, &[]).is_ok_and(|backup| backup.has_auth))
}

/// Hides the options of `bench` that these modes refuse or ignore. A mode's own copy replaces a global option.
pub(crate) fn hide_unused_options(verb: Command) -> Command {
    const UNUSED: [&str; 8] =
        ["scopes", "depth", "ttl", "payload", "to", "protocol", "http_endpoints", "realistic"];
    if verb.get_name() != "bench" {
        return verb;
    }
    let hidden = |id: &str| {
        verb.get_arguments()
            .find(|it| it.get_id().as_str() == id)
            .expect("an option of bench")
            .clone()
            .hide(true)
    };
    let (unused, of_gateway) = (UNUSED.map(hidden), ["skew", "connections"].map(hidden));
    verb.mut_subcommands(|mode| match mode.get_name() {
        "gateway" => mode.args(unused.clone()),
        "pool" => mode.args(unused.clone()).args(of_gateway.clone()),
        _ => mode,
    })
}
