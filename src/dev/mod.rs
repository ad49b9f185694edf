//! `quorate dev`: runs a one-node cluster, forms it, and says what to try. A module of the binary.
//!
//! The node is the one of `quorate start`, and is formed through the public API like any other.

mod net;

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io};

use quorate_client::{Client, ClientError, ClientOptions};
use quorate_config::{Config, DevArgs, HttpSettings};
use quorate_engine::raft::identity::IdentityError;
use quorate_server::server::ServerError;
use tokio::sync::watch;
use tonic::Code;

use self::net::PreboundNet;
use crate::demo::{Demo, LaggingClock, Size};

const HTTP_PORT: u16 = 7301;

/// The README's first session.
const FIRST_SESSION: &str = "  quorate scope create acme
  quorate quota set acme memory_gb 20
  quorate reserve acme:memory_gb=16 --job train-1   # granted
  quorate reserve acme:memory_gb=16 --job train-2   # denied, short by 12: exit code 3
  quorate quota get acme memory_gb";

const CLOSED: &str =
    "Authentication is on: commands need a token, and `dev` neither upgrades the cluster nor runs a demo.";

/// How long a call to the starting node may take; it may have a long log to replay.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs until SIGINT or SIGTERM. `endpoints` are those that client verbs use in this environment.
pub fn run(arguments: &DevArgs, endpoints: &[String]) -> Result<(), String> {
    // Bound first: the configuration needs the real port, and only this process may be told to form a cluster.
    let (clients, address) = bind(arguments.client_listen, "--client-listen")?;
    let (web, web_address) = bind_http(arguments)?;
    let mut config =
        arguments.config(address).ok_or("there is no home directory for the data; give --data-dir")?;
    refuse_other_files(&config.data_dir)?;
    let (startup, startup_address) = bind((address.ip(), 0).into(), "--client-listen")?;
    let listeners = [(address.to_string(), (clients, Some(startup))), (web_address.to_string(), (web, None))];
    let net = Arc::new(PreboundNet {
        listeners: Mutex::new(listeners.into()),
        is_ready: watch::Sender::new(false),
    });
    let greeting = greeting(&config, web_address, endpoints, arguments.demo);
    config.http = Some(HttpSettings::new(web_address.to_string()));
    let demo = arguments.demo.then(Size::of_environment).transpose()?;
    crate::node_runtime(&config)?.block_on(serve(config, net, startup_address, greeting, demo))
}

async fn serve(
    config: Config,
    net: Arc<PreboundNet>,
    startup_address: SocketAddr,
    greeting: String,
    demo: Option<Size>,
) -> Result<(), String> {
    let (address, data_dir) = (config.client.listen.clone(), config.data_dir.clone());
    // Log time never goes back, so only new data can get a history.
    let history = demo.filter(|_| !has_store(&data_dir));
    let clock = Arc::new(history.map(LaggingClock::at_start_of_history).unwrap_or_default());
    let signal = crate::stop_signal()?;
    let startup = async {
        let is_closed = match form(startup_address).await {
            Ok(()) => false,
            // Only a formed cluster can have authentication on.
            Err(ClientError::Rejected { status, .. })
                if matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied) =>
            {
                true
            }
            Err(error) => return Err(format!("form the cluster: {error}")),
        };
        net.is_ready.send_replace(true);
        let greeting = if is_closed { format!("{CLOSED}\n{greeting}") } else { greeting };
        let demo = match demo.filter(|_| !is_closed) {
            Some(size) => Some(
                Demo::begin(&address, Arc::clone(&clock), size)
                    .await
                    .map_err(|error| format!("set up the demo: {error}"))?,
            ),
            None => None,
        };
        // The node is of use even if nobody reads this.
        drop(io::stdout().write_all(greeting.as_bytes()));
        if let Some(demo) = demo {
            demo.run().await;
        }
        Ok(())
    };
    let mut started = Ok(());
    let stop = async {
        tokio::select! {
            () = signal => {}
            failure @ Err(_) = startup => started = failure,
        }
    };
    Box::pin(crate::serve(config, clock.clone(), net.clone(), stop))
        .await
        .map_err(|error| explain(&error, &data_dir))?;
    started
}

/// Only an address that was asked for must be free: several nodes may run side by side.
fn bind_http(arguments: &DevArgs) -> Result<(TcpListener, SocketAddr), String> {
    let at_port = |port| bind((Ipv4Addr::LOCALHOST, port).into(), "--http-listen");
    match arguments.http_listen {
        Some(address) => bind(address, "--http-listen"),
        None if arguments.client_listen.port() == 0 => at_port(0),
        None => at_port(HTTP_PORT).or_else(|_| at_port(0)),
    }
}

fn bind(address: SocketAddr, flag: &str) -> Result<(TcpListener, SocketAddr), String> {
    let bound = TcpListener::bind(address).and_then(|listener| {
        listener.set_nonblocking(true)?;
        listener.local_addr().map(|address| (listener, address))
    });
    bound.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => format!(
            "{address} is in use, perhaps by another `quorate dev`; stop that, or choose another port with {flag}"
        ),
        _ => format!("listen on {address}: {error}; choose another address with {flag}"),
    })
}

/// The store clears folders such as `snapshots` in its directory, so `--data-dir .` must not get that far.
fn refuse_other_files(data_dir: &Path) -> Result<(), String> {
    // The store reports a directory that it cannot make or read.
    let Ok(entries) = fs::read_dir(data_dir) else { return Ok(()) };
    let mut names = entries.flatten().map(|entry| entry.file_name());
    let has_files = names.any(|name| name != "lost+found" && !name.as_encoded_bytes().starts_with(b"."));
    if has_files && !has_store(data_dir) {
        return Err(format!(
            "{} holds files that are not Quorate's; choose an empty or new directory with --data-dir",
            data_dir.display()
        ));
    }
    Ok(())
}

/// `LOCK` is the first file that a store makes.
fn has_store(data_dir: &Path) -> bool {
    data_dir.join("LOCK").exists()
}

/// Forms the cluster unless an earlier run has, and returns once it accepts commands.
async fn form(address: SocketAddr) -> Result<(), ClientError> {
    let options = ClientOptions { timeout: STARTUP_TIMEOUT, ..ClientOptions::default() };
    let client = Client::new(&[address.to_string()], options)?.without_discovery();
    let is_formed = async || {
        let status = client.status(false, true).await?;
        Ok::<_, ClientError>(status.nodes.iter().any(|node| node.voter))
    };
    while !is_formed().await? {
        match client.initialize().await {
            Ok(_) => break,
            Err(ClientError::Unknown { .. }) => {}
            // By a try whose answer was lost.
            Err(_) if is_formed().await? => break,
            Err(error) => return Err(error),
        }
    }
    // Forming may have been cut short, or the data is of an older release. This also waits for a leader.
    client.upgrade_cluster(0).await.map(drop)
}

fn greeting(config: &Config, web: SocketAddr, endpoints: &[String], demo: bool) -> String {
    let address = &config.client.listen;
    let demo =
        if demo { "`demo-gpus` and `demo-llm` are invented, and their traffic is simulated.\n" } else { "" };
    let is_found = endpoints.first().is_some_and(|first| first == address);
    let export = if is_found { String::new() } else { format!("  export QUORATE_ENDPOINTS='{address}'\n") };
    format!(
        "Quorate is ready at {address}\n\
         Dashboard: http://{web}/\n\
         One node, for development. Its data stays in {}\n{demo}\n\
         Try this in another terminal:\n\n\
         {export}{FIRST_SESSION}\n\n\
         Or over HTTP: curl http://{web}/api/v1/quotas\n\
         Ctrl-C stops it.\n",
        config.data_dir.display()
    )
}

/// The node's own advice names configuration keys, which `dev` does not have.
fn explain(error: &ServerError, data_dir: &Path) -> String {
    match error {
        ServerError::Identity(IdentityError::Foreign { found, .. }) => format!(
            "{} belongs to node {} of cluster {:?}, not to `quorate dev`; choose another directory with --data-dir",
            data_dir.display(),
            found.node_id,
            found.cluster
        ),
        ServerError::Open(error) => format!("{error}; --data-dir chooses another directory"),
        other => other.to_string(),
    }
}
