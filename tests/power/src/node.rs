//! A node for which the end of its process is a loss of power: what RocksDB has written and not synced is gone.
//! `scripts/chaos.sh --power` runs it in the place of the program. At SIGUSR1 its disk fails.
//!
//! Only `quorate start` is here. What is written without RocksDB (which generation of the state is live, the
//! files of a snapshot that is received) is on files of the operating system, which outlive the process.

#[path = "../../../src/allocator.rs"]
mod allocator;
#[expect(unsafe_code, reason = "it calls files.cc")]
mod files;

use std::future::pending;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;

use quorate_base::clock::SystemClock;
use quorate_base::net::TcpNet;
use quorate_base::rng::SystemRng;
use quorate_cli as cli;
use quorate_cli::Command;
use quorate_config as config;
use quorate_config::telemetry;
use quorate_server::server;
use quorate_store::rocks::RocksStore;
use tokio::signal::unix::SignalKind;
use tokio::signal::unix::signal;

use crate::files::Files;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            // There is nowhere left to say it when this cannot be written.
            drop(writeln!(std::io::stderr(), "error: {problem}"));
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), String> {
    let Command::Start(arguments) = cli::parse().command else {
        return Err("this program has one verb: start".to_owned());
    };
    let config = config::load(&arguments).map_err(|error| error.to_string())?;
    telemetry::init(&config.log).map_err(|error| error.to_string())?;
    // A broken invariant ends the process, as in the program.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let files = Files::that_forget();
    let parts = server::Parts {
        store: Box::new(RocksStore::new(config.data_dir.clone()).on_files(files.env.clone())),
        clock: Arc::new(SystemClock),
        net: Arc::new(TcpNet),
        rng: Arc::new(SystemRng),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("start the runtime: {error}"))?;
    runtime.block_on(async {
        let told = signal(SignalKind::user_defined1());
        let mut told = told.map_err(|error| format!("listen for signals: {error}"))?;
        // Nobody asks it to stop: it is killed, or ends because of its disk.
        let disk_fails = async {
            told.recv().await;
            files.fail(true);
            pending().await
        };
        tokio::select! {
            ended = server::run(config, parts, pending()) => ended.map_err(|error| error.to_string()),
            never = disk_fails => never,
        }
    })
}
