//! The program: hands what the command line says to the one that does it.

mod allocator;
mod demo;
mod dev;

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_base::clock::{Clock, SystemClock};
use quorate_base::net::{Net, TcpNet};
use quorate_base::rng::SystemRng;
use quorate_base::{build_info, panics, planted};
use quorate_cli as cli;
use quorate_cli::Command;
use quorate_config as config;
use quorate_config::{Config, StartArgs, telemetry};
use quorate_server::server;
use quorate_server::server::ServerError;
use quorate_store::rocks::RocksStore;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag::register_conditional_shutdown;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

/// A build from sources without git, such as the container's, is given `QUORATE_COMMIT`.
const COMMIT: &str = match option_env!("QUORATE_COMMIT") {
    Some(commit) => commit,
    None => git_version::git_version!(args = ["--always", "--abbrev=8", "--exclude=*"], fallback = ""),
};

fn main() -> ExitCode {
    build_info::set_commit(COMMIT);
    if planted::POSSIBLE {
        return fail(
            "this program was built with planted bugs, for the simulation; build it without: cargo build --release",
        );
    }
    let line = cli::parse();
    line.command.restrict_new_files();
    let ended = match &line.command {
        Command::Start(arguments) => start(arguments),
        Command::Dev(arguments) => dev::run(arguments, &line.global.endpoints),
        _ => return run(line),
    };
    ended.map_or_else(|error| fail(&error), |()| ExitCode::SUCCESS)
}

/// The client verbs wait for one call at a time: one thread is enough.
fn run(line: cli::CommandLine) -> ExitCode {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(cli::run(line)),
        Err(error) => fail(&format!("start the runtime: {error}")),
    }
}

fn start(arguments: &StartArgs) -> Result<(), String> {
    let config = config::load(arguments).map_err(|error| error.to_string())?;
    node_runtime(&config)?.block_on(async {
        serve(config, Arc::new(SystemClock), Arc::new(TcpNet), stop_signal()?)
            .await
            .map_err(|error| error.to_string())
    })
}

/// Sets up the process for a node: logging, the panic hook and the runtime.
fn node_runtime(config: &Config) -> Result<Runtime, String> {
    telemetry::init(&config.log).map_err(|error| error.to_string())?;
    panics::abort_unless_caught();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    // Without the LIFO slot, tasks run in order and batches get larger. `cargo install --git` cannot set the flag, so
    // nothing but throughput may depend on this: blocking work goes through `long_work`, which hands the slot over.
    #[cfg(tokio_unstable)]
    runtime.disable_lifo_slot();
    runtime
        .worker_threads(config.workers.unwrap_or_else(processors))
        .enable_all()
        .build()
        .map_err(|error| format!("start the runtime: {error}"))
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Completes at the first SIGINT or SIGTERM after this call. Until it is first polled the node is still opening its
/// data, which blocks and can take long: a signal then ends the process at once, and the data is as safe as in a crash.
fn stop_signal() -> Result<impl Future<Output = ()>, String> {
    let handler = |kind| signal(kind).map_err(|error| format!("listen for signals: {error}"));
    let mut interrupt = handler(SignalKind::interrupt())?;
    let mut terminate = handler(SignalKind::terminate())?;
    let is_starting = Arc::new(AtomicBool::new(true));
    for number in [SIGINT, SIGTERM] {
        register_conditional_shutdown(number, 0, Arc::clone(&is_starting))
            .map_err(|error| format!("listen for signals: {error}"))?;
    }
    Ok(async move {
        is_starting.store(false, Ordering::SeqCst);
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

async fn serve(
    config: Config,
    clock: Arc<dyn Clock>,
    net: Arc<dyn Net>,
    stop: impl Future<Output = ()> + Send,
) -> Result<(), ServerError> {
    let parts = server::Parts {
        store: Box::new(RocksStore::new(config.data_dir.clone())),
        clock,
        net,
        rng: Arc::new(SystemRng),
    };
    server::run(config, parts, stop).await
}

fn fail(message: &str) -> ExitCode {
    cli::print_error(message);
    ExitCode::FAILURE
}
