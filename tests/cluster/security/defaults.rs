//! A node is secure with default settings: its ports, its files, its certificates and its clients' tokens.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use quorate::client::channel_settings;
use tonic::body::Body;
use tonic::codegen::http;
use tower::ServiceExt as _;

use super::provisioned::{Provisioned, edit};
use super::*;
use crate::backup::{file, files_in};
use crate::command_line::Shell;
use crate::harness::{Node, run_under};

fn expose(node: &Node, sections: &[&str]) {
    edit(&node.config, |text| {
        let expose = |text: String, section| {
            text.replace(
                &format!("[{section}]\nlisten = \"127.0.0.1"),
                &format!("[{section}]\nlisten = \"0.0.0.0"),
            )
        };
        sections.iter().fold(text, expose)
    });
}

fn without_first_token(text: String) -> String {
    text.replace("\nfirst_token_hash", "\n#")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unprotected_port_beyond_loopback_stops_a_node_before_it_has_data() {
    type Change = fn(String) -> String;
    let cases: [(&str, Change, &str); 5] = [
        ("client", without_first_token, "client.listen has no authentication"),
        ("http", without_first_token, "http.listen has no authentication"),
        (
            "client",
            |text| text.replace("[tls]\n", "[tls]\nclients = 'optional'\n"),
            "client.listen does not require TLS",
        ),
        (
            "peer",
            |text| text.replace("[tls]\n", "[tls]\npeers = 'optional'\n"),
            "peer.listen does not require mutual TLS",
        ),
        (
            "http",
            |text| without_first_token(text) + "[proxy]\ntrusted = ['127.0.0.1']\n",
            "http.listen has no authentication",
        ),
    ];
    for (section, change, problem) in cases {
        let mut site = Provisioned::write(1).await;
        let node = &mut site.cluster.nodes[0];
        expose(node, &[section]);
        edit(&node.config, change);
        let said = node.fails().await.stderr;
        assert!(
            [problem, "cluster new", "QUORATE_INSECURE=1"].iter().all(|words| said.contains(words)),
            "{said}"
        );
        assert!(!node.data_dir.exists(), "{problem}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secured_ledger_needs_no_first_token_and_a_trusted_proxy_stands_in_for_tls() {
    let mut site = Provisioned::write(1).await;
    expose(&site.cluster.nodes[0], &["client", "peer", "http"]);
    site.start().await;
    site.init().await;
    site.cluster.nodes[0].stop("TERM").await;
    edit(&site.cluster.nodes[0].config, |text| {
        without_first_token(text).replace("[tls]\n", "[tls]\nclients = 'optional'\n")
            + "[proxy]\ntrusted = ['127.0.0.1']\n"
    });
    site.start().await;
    assert_eq!(site.json("auth whoami").await["principal"], "admin");

    site.answer("auth grant anonymous admin /").await;
    site.cluster.nodes[0].stop("TERM").await;
    assert!(site.cluster.nodes[0].fails().await.stderr.contains("makes anybody an administrator"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsecured_ledger_runs_beyond_loopback_only_with_the_opt_out() {
    let mut site = Provisioned::write(1).await;
    let node = &mut site.cluster.nodes[0];
    expose(node, &["client"]);
    edit(&node.config, without_first_token);
    node.under = ["env", "QUORATE_INSECURE=1"].map(str::to_owned).into();
    site.start().await;
    site.answer("cluster init").await;

    let node = &mut site.cluster.nodes[0];
    node.stop("TERM").await;
    node.under.clear();
    assert!(node.fails().await.stderr.contains("client.listen has no authentication"));
    edit(&node.config, |text| format!("insecure = true\n{text}"));
    site.start().await;
    site.answer("scope create acme").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_is_flushed_without_waiting_for_more_events() {
    let mut site = Provisioned::write(1).await;
    edit(&site.cluster.nodes[0].config, |text| text + "[raft]\ncheckpoint_interval_ms = 10\n");
    site.start().await;
    site.init().await;
    site.answer("auth key create leaked --role admin --scope /").await;
    let state = site.cluster.nodes[0].data_dir.join("state");
    let newest_table = || files_in(&state).into_iter().rfind(|name| name.ends_with(".sst"));
    eventually("the key is flushed", async || newest_table()).await;
    let before = newest_table();
    site.answer("auth key revoke leaked").await;
    eventually("the revocation is flushed", async || (newest_table() > before).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_that_a_web_page_posts_to_the_grpc_port_is_refused() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let channel = channel_settings(&cluster.nodes[0].client_address()).unwrap().connect_lazy();
    for (content_type, status) in [
        (Some("text/plain"), 415),
        (Some("application/grpcx"), 415),
        (None, 415),
        (Some("application/grpc"), 200),
        (Some("application/grpc+proto"), 200),
    ] {
        let mut request = http::Request::post("/quorate.v1.Cluster/Status").version(http::Version::HTTP_2);
        if let Some(content_type) = content_type {
            request = request.header("content-type", content_type);
        }
        let response =
            channel.clone().oneshot(request.body(Body::new("\0\0\0\0\0".to_owned())).unwrap()).await;
        assert_eq!(response.unwrap().status(), status, "{content_type:?}");
    }
}

/// The path and all below it that a group or others may use.
fn shared(path: &Path) -> Vec<PathBuf> {
    let below = fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| shared(&entry.path()));
    let is_shared = fs::metadata(path).unwrap().permissions().mode() & 0o077 != 0;
    below.chain(is_shared.then(|| path.to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_data_backups_archives_and_exports() {
    const OPEN_UMASK: [&str; 3] = ["/bin/sh", "-c", "umask 022; exec \"$0\" \"$@\""];
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let (shell, node) = (Shell::new(&cluster), &mut cluster.nodes[0]);
    let [backups, archive, backup, export] =
        ["backups", "archive", "one.backup", "events.jsonl"].map(|name| file(&shell, name));
    node.stop("TERM").await;
    assert_eq!(shared(&node.data_dir), [""; 0].map(PathBuf::from));
    // As an older release has left it.
    fs::set_permissions(node.data_dir.join("log"), fs::Permissions::from_mode(0o755)).unwrap();
    let sections = format!(
        "[backup]\ndestination = {backups:?}\n[archive]\ndestination = {archive:?}\ninterval_ms = 1000\n"
    );
    edit(&node.config, |text| text + &sections);
    node.under = OPEN_UMASK.map(str::to_owned).into();
    node.start();
    let has_both = async || {
        node.status(false).await.filter(|it| it.last_backup_ms > 0 && it.archived_revision > Some(0))
    };
    eventually("a backup and a segment are stored", has_both).await;
    for words in [["backup", "create", "-o", &backup], ["events", "export", "-o", &export]] {
        let address = node.client_address();
        let made =
            run_under(&shell.directory, &OPEN_UMASK, &[&words[..], &["--endpoints", &address]].concat())
                .await;
        assert_eq!(made.code, Some(0), "{made:?}");
    }
    node.stop("TERM").await;
    for path in [backups, archive, backup, export].map(PathBuf::from).iter().chain([&node.data_dir]) {
        assert_eq!(shared(path), [""; 0].map(PathBuf::from));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_generated_certificate_has_a_p256_key_and_lasts_as_long_as_its_ca() {
    let mut site = Provisioned::write(1).await;
    for name in ["ca.key", "node1/node.key"] {
        let key = rcgen::KeyPair::from_pem(&fs::read_to_string(site.file(name)).unwrap()).unwrap();
        assert_eq!(key.algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256, "{name}");
    }
    site.start().await;
    let status = site.status(0).await;
    assert_eq!((status.certificate_expires_at_ms - status.clock_ms) / (24 * 3_600_000), 3_649);
}
