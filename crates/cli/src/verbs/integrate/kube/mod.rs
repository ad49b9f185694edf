//! `quorate kube`: its flags, and the life of its process.

mod cleanup;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use quorate_base::net::{Net, TcpNet};
use quorate_base::values::kubernetes::is_dns_name;
use quorate_client::{Client, ClientOptions, Credentials};
use quorate_config::tls::Tls;
use quorate_config::{TlsSettings, is_loopback, source, telemetry};
use quorate_kube::{Access, ConfigFile, Error, Kube, Settings};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::global::Global;
use crate::args::times;
use crate::call::context::Context;
use crate::call::credentials::discovery_is_on;
use crate::call::failure::Failure;

/// The longest call to the ledger: above a failover, and below the time that the API server waits.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// For one call of a full comparison, which may repair thousands of holds.
const BULK_TIMEOUT: Duration = Duration::from_secs(60);

const MIN_SECRET_LENGTH: usize = 32;

/// The arguments of `quorate kube`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct KubeArgs {
    #[command(subcommand)]
    verb: Option<cleanup::Verb>,
    #[command(flatten)]
    serve: Option<ServeArgs>,
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// A name for this Kubernetes cluster: the same for all its replicas, and for no other cluster
    #[arg(long, value_name = "NAME", value_parser = cluster_name)]
    cluster: String,
    /// Where to serve HTTPS: /validate, /mutate, /stamp, /place, /warn, /healthz, /readyz and /metrics
    #[arg(long, value_name = "HOST:PORT", default_value = "0.0.0.0:8443")]
    listen: String,
    /// The webhook's certificate in PEM; reloaded when it changes
    #[arg(long, value_name = "FILE")]
    webhook_cert: PathBuf,
    /// Its private key in PEM
    #[arg(long, value_name = "FILE")]
    webhook_key: PathBuf,
    /// Take reviews only from clients with a certificate of this CA
    #[arg(long, value_name = "FILE")]
    webhook_client_ca: Option<PathBuf>,
    /// Take reviews only under /SECRET/validate and so on, with the secret in this file
    #[arg(long, value_name = "FILE")]
    webhook_secret_file: Option<PathBuf>,
    /// Take reviews beyond loopback from any caller
    #[arg(long, env = "QUORATE_INSECURE", value_parser = quorate_config::parse_switch)]
    insecure: bool,
    /// How to reach the API server; by default as the pod's service account
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// A TOML file that maps resources and GPU types, and sets up the log
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Whether to admit (open) or refuse (closed) while the ledger does not answer
    #[arg(long, value_name = "MODE", value_parser = ["open", "closed"], default_value = "closed")]
    fail: String,
    /// How long capacity is held for an admitted object that has not appeared yet
    #[arg(long, value_name = "DURATION", value_parser = admission_ttl, default_value = "1m")]
    admission_ttl: u64,
    /// How often to compare all holds with all objects
    #[arg(long, value_name = "DURATION", value_parser = times::timeout, default_value = "5m")]
    reconcile_every: Duration,
    /// Also count the objects of these resources, like secrets,jobs.batch
    #[arg(long, value_name = "RESOURCE[.GROUP]", value_delimiter = ',')]
    count: Vec<String>,
    /// What to do with a pod that lacks a request or limit on which there is a quota
    #[arg(long, value_name = "MODE", value_parser = ["warn", "refuse"], default_value = "refuse")]
    missing_requests: String,
    /// Queue the Jobs that opt in, and keep their Leases in this namespace
    #[arg(long, value_name = "NAMESPACE", value_parser = namespace_name)]
    queue_jobs: Option<String>,
    /// Queue the pods that opt in, and keep their Leases in this namespace
    #[arg(long, value_name = "NAMESPACE", value_parser = namespace_name)]
    queue_pods: Option<String>,
    /// Grant no more GPUs in this pool than the ready, uncordoned nodes have; not with an autoscaler
    #[arg(long, value_name = "SCOPE")]
    follow_nodes: Option<String>,
    /// How long a queued Job or group may lack ready pods before it queues again; 0s for no limit
    #[arg(long, value_name = "DURATION", value_parser = quorate_base::values::duration::parse, default_value = "30m")]
    ready_timeout: u64,
}

fn admission_ttl(text: &str) -> Result<u64, String> {
    match times::span(text)? {
        ..1_000 => Err("write at least 1s, or holds expire before their objects are stored".to_owned()),
        ttl_ms => Ok(ttl_ms),
    }
}

fn namespace_name(text: &str) -> Result<String, String> {
    match is_dns_name(text) && !text.contains('.') {
        true => Ok(text.to_owned()),
        false => Err("write the name of a namespace, like quorate".to_owned()),
    }
}

fn cluster_name(text: &str) -> Result<String, String> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_plain && (1..=63).contains(&text.len()) {
        Ok(text.to_owned())
    } else {
        Err("write 1 to 63 ASCII letters, digits, '.', '_' and '-'".to_owned())
    }
}

fn bulk_client(global: &Global, credentials: &Credentials) -> Result<Client, Failure> {
    let options = ClientOptions {
        actor: global.actor.clone(),
        reason: global.why.clone(),
        timeout: BULK_TIMEOUT,
        try_timeout: BULK_TIMEOUT / 2,
        seed: None,
    };
    let client = Client::with_credentials(&global.endpoints, options, credentials)?;
    Ok(if discovery_is_on()? { client } else { client.without_discovery() })
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Ledger(error) => Failure::Client(error),
        other => Failure::Usage(other.to_string()),
    }
}

impl KubeArgs {
    pub(crate) async fn run(
        &self,
        context: &mut Context<'_>,
        global: &Global,
        credentials: &Credentials,
    ) -> Result<(), Failure> {
        match (&self.verb, &self.serve) {
            (Some(verb), _) => verb.run(context).await,
            (None, Some(serve)) => serve.run(context, global, credentials).await,
            (None, None) => Err(Failure::Usage("--cluster is missing".to_owned())),
        }
    }
}

impl ServeArgs {
    async fn run(
        &self,
        context: &mut Context<'_>,
        global: &Global,
        credentials: &Credentials,
    ) -> Result<(), Failure> {
        let file = self.config.as_deref().map(ConfigFile::read).transpose().map_err(Failure::Usage)?;
        let ConfigFile { resources, log, gpu_types, pool_share } = file.unwrap_or_default();
        let settings = Settings {
            consumer: format!("kube/{}", self.cluster),
            fails_open: self.fail.eq_ignore_ascii_case("open"),
            needs_client_certificate: self.webhook_client_ca.is_some(),
            path_secret: self.path_secret()?,
            admission_ttl_ms: self.admission_ttl,
            reconcile_interval: self.reconcile_every,
            resources,
            count: self.count.clone(),
            needs_requests: self.missing_requests.eq_ignore_ascii_case("refuse"),
            queue_jobs: self.queue_jobs.clone(),
            queue_pods: self.queue_pods.clone(),
            ready_timeout_ms: self.ready_timeout,
            gpu_types,
            followed_pool: self.follow_nodes.clone(),
            pool_share,
        };
        let tls = self.tls()?;
        let access = self.kubeconfig.clone().map_or(Access::InCluster, Access::Kubeconfig);
        let kube = Kube::new(settings, access, context.client.clone(), bulk_client(global, credentials)?)
            .map_err(Failure::Usage)?;
        telemetry::init(&log).map_err(|error| Failure::Usage(error.to_string()))?;
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let listener = TcpNet.bind(&self.listen).await;
        let listener =
            listener.map_err(|error| Failure::File(format!("listen on {}: {error}", self.listen)))?;
        let address = listener.address()?;
        let ready = match context.output.is_json() {
            true => serde_json::json!({ "ready_at": address }).to_string(),
            false => format!("ready at {address}"),
        };
        let (mut running, mut is_announced) = (Box::pin(Arc::clone(&kube).run(listener, tls)), false);
        let ended = loop {
            tokio::select! {
                ended = &mut running => break ended,
                () = kube.until_ready(), if !is_announced => {
                    context.output.line(&ready)?;
                    is_announced = true;
                }
                _ = interrupt.recv() => kube.stop(),
                _ = terminate.recv() => kube.stop(),
            }
        };
        ended.map_err(failure)
    }

    /// Fails if anybody beyond loopback could send reviews, which take holds and preempt jobs.
    fn path_secret(&self) -> Result<Option<String>, Failure> {
        let Some(path) = &self.webhook_secret_file else {
            if self.webhook_client_ca.is_some() || self.insecure || is_loopback(&self.listen) {
                return Ok(None);
            }
            return Err(Failure::Usage(format!(
                "the webhook listens on {}, and would take reviews from anyone\n  \
                 To admit only the API server, give --webhook-secret-file or --webhook-client-ca.\n  \
                 To run it unprotected on a network that you trust, set QUORATE_INSECURE=1.",
                self.listen
            )));
        };
        let text = source::read(path).map_err(|error| Failure::file(path, &error))?;
        let secret = text.trim();
        // Kubernetes accepts only a DNS name as a segment of a webhook's path.
        if secret.len() < MIN_SECRET_LENGTH || !is_dns_name(secret) {
            return Err(Failure::Usage(format!(
                "{} must have at least {MIN_SECRET_LENGTH} of a-z and 0-9; write it with: openssl rand -hex 24",
                path.display()
            )));
        }
        Ok(Some(secret.to_owned()))
    }

    fn tls(&self) -> Result<Arc<Tls>, Failure> {
        let mut settings = TlsSettings::for_clients(self.webhook_cert.clone(), self.webhook_key.clone());
        // A certificate is asked for and not required: probes have none.
        settings.client_ca = self.webhook_client_ca.clone();
        Tls::load(settings, &self.cluster, 0).map_err(|problem| {
            // It names the keys of a node's configuration, and the file only if that cannot be read.
            let name = |word: &str| {
                let (flag, path) = match word.trim_end_matches(':') {
                    "tls.certificate" => ("--webhook-cert", Some(&self.webhook_cert)),
                    "tls.key" => ("--webhook-key", Some(&self.webhook_key)),
                    "tls.client_ca" => ("--webhook-client-ca", self.webhook_client_ca.as_ref()),
                    _ => return word.to_owned(),
                };
                let path = path.filter(|_| !problem.starts_with("read "));
                let colon = if word.ends_with(':') { ":" } else { "" };
                path.map_or_else(|| flag.to_owned(), |path| format!("{flag} ({}){colon}", path.display()))
            };
            Failure::Usage(problem.split(' ').map(name).collect::<Vec<_>>().join(" "))
        })
    }
}
