//! Planted panics in a whole node, which runs on the thread of its test. Each is planted once, so a client that retried
//! would succeed.

use std::fmt::Debug;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_base::clock::SystemClock;
use quorate_base::net::{Connection, Listener, Net, TcpNet};
use quorate_base::panics::planting::{is_planted, plant};
use quorate_base::rng::SystemRng;
use quorate_client::{Client, ClientError, ClientOptions, new_request_id};
use quorate_config::channels::ChannelSettings;
use quorate_config::{DevArgs, HttpSettings};
use quorate_proto::v1;
use quorate_store::simulated::{Disk, SimulatedStore};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::Code;

use super::{Parts, serve};

struct PreboundNet([TcpListener; 2]);

impl Net for PreboundNet {
    fn bind<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let wanted: SocketAddr = address.parse().unwrap();
        let Some(listener) = self.0.iter().find(|listener| listener.local_addr().unwrap() == wanted) else {
            return TcpNet.bind(address);
        };
        Box::pin(async move {
            listener.set_nonblocking(true)?;
            Ok(Box::new(tokio::net::TcpListener::from_std(listener.try_clone()?)?) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        TcpNet.connect(address)
    }
}

/// Runs a test with a client and the HTTP address of a node, which must not stop before it.
async fn with_node(channels: Vec<ChannelSettings>, test: impl AsyncFnOnce(Client, SocketAddr)) {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [address, web] = listeners.each_ref().map(|listener| listener.local_addr().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let arguments = DevArgs {
        data_dir: Some(directory.path().to_owned()),
        client_listen: address,
        http_listen: None,
        demo: false,
        log_level: "error".to_owned(),
    };
    let mut config = arguments.config(address).unwrap();
    config.http = Some(HttpSettings::new(web.to_string()));
    config.channels = channels;
    let parts = Parts {
        store: Box::new(SimulatedStore::new(Disk::new(1))),
        clock: Arc::new(SystemClock),
        net: Arc::new(PreboundNet(listeners)),
        rng: Arc::new(SystemRng),
    };
    let stop = Box::pin(async move {
        let client = Client::new(&[address.to_string()], ClientOptions::default()).unwrap();
        client.initialize().await.unwrap();
        create_scope(&client, "first", false).await.unwrap();
        test(client, web).await;
    });
    Box::pin(serve(config, parts, stop)).await.unwrap();
}

async fn create_scope(client: &Client, path: &str, validate_only: bool) -> Result<u64, ClientError> {
    let request = v1::CreateScopeRequest { path: path.to_owned(), validate_only, ..Default::default() };
    Ok(Box::pin(client.create_scope(new_request_id(), request)).await?.revision)
}

async fn get(web: SocketAddr, path: &str) -> String {
    let mut connection = TcpStream::connect(web).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: {web}\r\nConnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).await.unwrap();
    response
}

async fn problem(client: &Client) -> String {
    client.status(false, true).await.unwrap().nodes.remove(0).problem
}

#[track_caller]
fn assert_internal<T: Debug>(result: &Result<T, ClientError>, words: &str) {
    let Err(ClientError::Rejected { status, .. }) = result else { panic!("{result:?}") };
    assert_eq!(status.code(), Code::Internal);
    assert!(status.message().contains(words) && !status.message().contains("planted"), "{status:?}");
}

#[tokio::test]
async fn a_read_that_panics_fails_alone_and_is_not_retried() {
    Box::pin(with_node(Vec::new(), async |client: Client, web: SocketAddr| {
        plant("a dry run");
        assert_internal(&create_scope(&client, "second", true).await, "changed nothing");
        let revision = create_scope(&client, "second", false).await.unwrap();

        let read = Some(v1::Read { kind: Some(v1::read::Kind::AtRevision(revision - 1)) });
        let past = || v1::ListScopesRequest { read, ..Default::default() };
        for activity in ["ListScopes", "a point-in-time read"] {
            plant(activity);
            assert_internal(&client.list_scopes(past()).await, "changed nothing");
        }
        client.list_scopes(past()).await.unwrap();

        // A stream has sent its status before it fails.
        for (activity, path, status) in [
            ("ListQuotas", "/api/v1/quotas", 500),
            ("a scrape", "/metrics", 500),
            ("a watch", "/api/v1/quotas/live", 200),
            ("a streamed response", "/api/v1/events/watch", 200),
            ("live updates", "/api/v1/quotas/live", 200),
        ] {
            plant(activity);
            let response = get(web, path).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{response}");
            assert!(response.contains("PANICKED"), "{response}");
        }
        let metrics = get(web, "/metrics").await;
        let count = metrics.lines().find_map(|line| line.strip_prefix("quorate_panics_total "));
        assert!(count.unwrap().parse::<u64>().unwrap() >= 7, "{count:?}");

        // The advice after a command is a read too.
        plant("the search for look-alike names");
        create_scope(&client, "First", false).await.unwrap();
        assert!(!is_planted());

        // A command has no boundary, so this one never goes off.
        plant("CreateScope");
        create_scope(&client, "third", false).await.unwrap();
    }))
    .await;
}

#[tokio::test]
async fn a_failed_projection_shows_in_the_status_and_fails_its_reads_until_it_is_rebuilt() {
    const REMEDY: &str = "quorate projection rebuild denials";
    Box::pin(with_node(Vec::new(), async |client: Client, _: SocketAddr| {
        plant("the projection denials");
        create_scope(&client, "second", false).await.unwrap();
        assert_internal(&client.get_denials(Default::default()).await, REMEDY);
        assert!(problem(&client).await.contains(REMEDY));

        client.rebuild_projection("denials").await.unwrap();
        // The rebuild begins after its call is answered.
        while problem(&client).await.contains(REMEDY) {}
        let revision = create_scope(&client, "third", false).await.unwrap();
        assert!(client.get_denials(Default::default()).await.unwrap().revision >= revision);
    }))
    .await;
}

#[tokio::test]
async fn a_notification_that_panics_is_retried() {
    let receiver = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", receiver.local_addr().unwrap());
    let channel =
        toml::from_str(&format!("name = 'ops'\nkind = 'slack'\nurl = '{url}'\nretry_ms = 100")).unwrap();
    Box::pin(with_node(vec![channel], async |client: Client, _: SocketAddr| {
        let (scope, name) = ("first".to_owned(), "full".to_owned());
        let alert = v1::Alert {
            scope: scope.clone(),
            name: name.clone(),
            kind: v1::AlertKind::Utilization.into(),
            critical_percent: 90,
            channels: vec!["ops".to_owned()],
            ..Default::default()
        };
        let put = v1::PutAlertRequest { alert: Some(alert), ..Default::default() };
        Box::pin(client.put_alert(new_request_id(), put)).await.unwrap();
        plant("a notification");
        let test = v1::TestAlertRequest { scope, name, ..Default::default() };
        Box::pin(client.test_alert(new_request_id(), test)).await.unwrap();
        receiver.accept().await.unwrap();
        assert!(!is_planted());
    }))
    .await;
}
