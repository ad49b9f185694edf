//! Scheduled backups, in a folder and on a real S3 server.

use std::assert_matches;
use std::fs;
use std::sync::{Arc, Mutex};

use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::harness::{Port, Process};

/// Restarts a node with a backup every second, of which two are kept.
pub(super) async fn schedule(node: &mut Node, lines: &str) {
    node.stop("TERM").await;
    let config = fs::read_to_string(&node.config).expect("the configuration");
    let before = config.split("[backup]").next().unwrap_or_default();
    fs::write(&node.config, format!("{before}[backup]\ninterval_ms = 1000\nkeep = 2\n{lines}\n"))
        .expect("written");
    node.start();
}

/// Waits for so many backups that are due after now, and stops the node.
async fn backs_up(node: &mut Node, count: usize) {
    let mut last = node.told().await.clock_ms;
    for _ in 0..count {
        let before = last;
        let newer = async || Some(node.status(false).await?.last_backup_ms).filter(|due| *due > before);
        last = eventually("a backup is stored", newer).await;
    }
    assert_eq!(node.told().await.problem, "");
    node.stop("TERM").await;
}

async fn fails_to_back_up(node: &Node) {
    let reported =
        async || node.status(false).await?.problem.contains("the scheduled backup to").then_some(());
    eventually("the status shows the failure", reported).await;
}

/// The node may have stopped between storing one and deleting the oldest.
fn assert_pruned(names: &[String]) {
    assert_matches!(names.len(), 2 | 3, "{names:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_keeps_the_newest_backups_and_a_failure_shows_until_it_is_mended() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let (node, folder) = (&mut cluster.nodes[0], file(&shell, "backups"));
    fs::write(&folder, "a file is in the way").expect("written");
    schedule(node, &format!("destination = {folder:?}")).await;
    fails_to_back_up(node).await;
    reserve(&shell, 1).await;
    fs::remove_file(&folder).expect("removed");
    backs_up(node, 4).await;
    let entries = fs::read_dir(&folder).expect("the folder");
    let mut names: Vec<_> = entries.map(|entry| text(&entry.expect("an entry").path()).to_owned()).collect();
    names.retain(|name| name.ends_with(".backup"));
    assert_pruned(&names);
    for name in names {
        // Each backup has the audit events of those before it.
        assert!(shell.json(&format!("backup verify {name}")).await["revision"].as_u64() > Some(4));
    }
}

/// SeaweedFS on loopback, with the bucket `vault`.
struct S3 {
    _process: Process,
    endpoint: String,
}

const IDENTITIES: &str = r#"{"identities": [{"name": "quorate", "actions": ["Admin", "Read", "Write", "List"],
    "credentials": [{"accessKey": "access", "secretKey": "secret"}]}]}"#;

impl S3 {
    async fn start(folder: &Path) -> Self {
        let (identities, log) = (folder.join("identities.json"), folder.join("weed.log"));
        fs::write(&identities, IDENTITIES).expect("written");
        let mut line: Vec<_> = "server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
                                -master.volumeSizeLimitMB=16 -volume.max=40 -s3.port.iceberg=0"
            .split(' ')
            .map(str::to_owned)
            .collect();
        line.insert(0, crate::tools::path("weed"));
        line.extend([format!("-dir={}", text(folder)), format!("-s3.config={}", text(&identities))]);
        let mut endpoint = String::new();
        for flag in ["master", "volume", "filer", "s3"]
            .into_iter()
            .flat_map(|part| ["port.grpc", "port"].map(|port| format!("-{part}.{port}")))
        {
            endpoint = Port::find().address();
            line.push(format!("{flag}={}", endpoint.rsplit(':').next().expect("a port")));
        }
        let line: Vec<_> = line.iter().map(String::as_str).collect();
        let s3 = Self { _process: Process::start(&line, &log, &log), endpoint: format!("http://{endpoint}") };
        eventually("the bucket is made", async || s3.curl("PUT", "vault").await).await;
        s3
    }

    /// A client that shares nothing with the node's.
    async fn curl(&self, method: &str, path: &str) -> Option<Vec<u8>> {
        let mut curl = tokio::process::Command::new("curl");
        curl.args(["--fail", "--silent", "--noproxy", "*", "--max-time", "10", "--request", method]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "access:secret"]);
        let output = curl.arg(format!("{}/{path}", self.endpoint)).output().await.expect("curl runs");
        output.status.success().then_some(output.stdout)
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_bucket_keeps_the_newest_backups() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    furnish(&shell).await;
    let s3 = S3::start(shell.directory.path()).await;
    let section = format!("destination = \"s3://vault/ledgers/eu\"\ns3_endpoint = {:?}", s3.endpoint);
    let with_secret = |secret| {
        ["env".to_owned(), "AWS_ACCESS_KEY_ID=access".to_owned(), format!("AWS_SECRET_ACCESS_KEY={secret}")]
    };
    let node = &mut cluster.nodes[0];
    node.under = with_secret("mistaken").to_vec();
    schedule(node, &section).await;
    fails_to_back_up(node).await;
    assert!(!node.log().contains("mistaken"));
    node.under = with_secret("secret").to_vec();
    node.under[1].push('\n');
    schedule(node, &section).await;
    fails_to_back_up(node).await;
    node.under = with_secret("secret").to_vec();
    schedule(node, &section).await;
    backs_up(node, 4).await;

    let listing = String::from_utf8(s3.curl("GET", "vault").await.expect("a listing")).expect("XML");
    let keys: Vec<_> =
        listing.split("<Key>").skip(1).filter_map(|rest| Some(rest.split_once('<')?.0.to_owned())).collect();
    assert_pruned(&keys);
    assert!(keys.iter().all(|key| key.starts_with("ledgers/eu/test-")), "{keys:?}");
    cluster.settings.sections = format!("[backup]\n{section}\n").leak();
    drop(renew(&mut cluster, &[2]));
    let (url, under) = (format!("s3://vault/{}", keys[1]), with_secret("secret"));
    let restore = ["backup", "restore", &url, "--config", text(&cluster.nodes[0].config)];
    let restored =
        crate::harness::run_under(&shell.directory, &under.each_ref().map(String::as_str), &restore).await;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    cluster.nodes[0].under = under.to_vec();
    cluster.start_node(0);
    assert_eq!(held(&settled(&cluster).await).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_archive_in_a_bucket_verifies() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let s3 = S3::start(shell.directory.path()).await;
    let endpoint = format!("AWS_ENDPOINT_URL={}", s3.endpoint);
    let under = ["env", "AWS_ACCESS_KEY_ID=access", "AWS_SECRET_ACCESS_KEY=secret", &endpoint];
    cluster.nodes[0].under = under.map(str::to_owned).into();
    archive::configure(&mut cluster, "[archive]\ndestination = 's3://vault/events'\ninterval_ms = 1000")
        .await;
    furnish(&shell).await;
    archive::archived(&cluster).await;
    let verified =
        crate::harness::run_under(&shell.directory, &under, &["verify", "s3://vault/events"]).await;
    // The ledger also records each segment, and their number depends on timing.
    let last =
        verified.stdout.split_once(": none is missing").and_then(|(head, _)| head.split_once(" 1 to "));
    assert!(last.and_then(|(_, last)| last.parse::<u64>().ok()) >= Some(3), "{verified:?}");
}

/// Passes requests on to `target`, and notes whether each upload has a checksum: AWS demands one under Object Lock,
/// and SeaweedFS does not. Like some stores, it has no `DeleteObjects`.
async fn note_checksums(listener: TcpListener, target: String, uploads: Arc<Mutex<Vec<bool>>>) {
    while let Ok((near, _)) = listener.accept().await {
        let (target, uploads) = (target.clone(), Arc::clone(&uploads));
        let pass = hyper::service::service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
            if request.method() == "PUT" {
                uploads.lock().unwrap().push(request.headers().contains_key("x-amz-checksum-sha256"));
            }
            let far = TcpStream::connect(target.clone());
            async move {
                assert_ne!(request.uri().query(), Some("delete"));
                let far = TokioIo::new(far.await.expect("the server listens"));
                let (mut sender, connection) = hyper::client::conn::http1::handshake(far).await?;
                tokio::spawn(connection);
                sender.send_request(request).await
            }
        });
        tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(near), pass));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn uploads_go_to_the_configured_endpoint_with_checksums_if_asked() {
    let mut cluster = Cluster::form(alone()).await;
    let shell = Shell::new(&cluster);
    let s3 = S3::start(shell.directory.path()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let (address, uploads) = (listener.local_addr().expect("bound"), Arc::new(Mutex::new(Vec::new())));
    tokio::spawn(note_checksums(listener, s3.endpoint.replace("http://", ""), Arc::clone(&uploads)));
    let node = &mut cluster.nodes[0];
    let variables = format!(
        "env AWS_ACCESS_KEY_ID=access AWS_SECRET_ACCESS_KEY=secret AWS_ENDPOINT_URL_S3={}",
        s3.endpoint
    );
    node.under = variables.split(' ').map(str::to_owned).collect();
    for (key, has_checksum) in [("", false), ("s3_checksum = true", true)] {
        schedule(node, &format!("destination = 's3://vault'\ns3_endpoint = 'http://{address}'\n{key}")).await;
        backs_up(node, 4).await;
        assert_eq!(uploads.lock().unwrap().last(), Some(&has_checksum));
        assert!(node.log().contains("AWS_ENDPOINT_URL_S3 is ignored"));
        node.start();
        node.told().await;
    }
}
