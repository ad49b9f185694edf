//! TLS on the three ports of a node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use hyper_util::rt::TokioIo;
use quorate::client::{Client, ClientOptions, new_request_id, v1};
use quorate::proto::Undecoded;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint};

use super::api::{http_address, http_client};
use super::provisioned::{Provisioned, edit, offline};
use super::*;

const HOUR_MS: u64 = 3_600_000;
const EXPIRY: &str = "quorate_certificate_expiry_timestamp_seconds";

/// A certificate and its key in PEM, signed by the CA in a directory.
fn issue(ca: &Path, common_name: &str, names: &[&str], end_ms: u64) -> (String, String) {
    let read = |name| fs::read_to_string(ca.join(name)).unwrap();
    let issuer =
        Issuer::from_ca_cert_pem(&read("ca.pem"), KeyPair::from_pem(&read("ca.key")).unwrap()).unwrap();
    let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
    let mut parameters = CertificateParams::new(names).unwrap();
    parameters.distinguished_name.push(DnType::CommonName, common_name);
    parameters.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_millis(end_ms);
    let key = KeyPair::generate().unwrap();
    (parameters.signed_by(&key, &issuer).unwrap().pem(), key.serialize_pem())
}

/// Makes the files of another cluster of the same name, and returns where they are.
async fn stranger(site: &Provisioned) -> PathBuf {
    let out = site.directory.path().join("stranger");
    offline(
        &site.directory,
        &format!("cluster new --nodes 127.0.0.1,127.0.0.1,127.0.0.1 -o {}", out.display()),
    )
    .await;
    out
}

fn copy_pair(from: &Path, to: &Path) {
    for name in ["node.pem", "node.key"] {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
}

/// A GET on the first node over a new connection, with a token or a client certificate.
async fn https(
    site: &Provisioned,
    path: &str,
    token: Option<&str>,
    certificate: Option<&(String, String)>,
) -> reqwest::Result<(u16, String)> {
    let ca = reqwest::Certificate::from_pem(&fs::read(site.file("ca.pem")).unwrap()).unwrap();
    let identity =
        certificate.map(|(pem, key)| reqwest::Identity::from_pem(format!("{pem}{key}").as_bytes()).unwrap());
    let client =
        identity.into_iter().fold(http_client(vec![ca]), reqwest::ClientBuilder::identity).build()?;
    let request = client.get(format!("https://{}{path}", http_address(&site.cluster.nodes[0])));
    let response = token.into_iter().fold(request, reqwest::RequestBuilder::bearer_auth).send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

/// To the peer port of the first node, with the certificate in a directory.
fn peer_channel(site: &Provisioned, pair: &Path) -> Channel {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(site.file("ca.pem")).unwrap()).unwrap();
    let chain = vec![CertificateDer::from_pem_file(pair.join("node.pem")).unwrap()];
    #[expect(deprecated, reason = "the program uses ring")]
    let config =
        rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, PrivateKeyDer::from_pem_file(pair.join("node.key")).unwrap());
    let connector = TlsConnector::from(Arc::new(config.unwrap()));
    let address = site.cluster.nodes[0].member().peer_address;
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_| {
        let (connector, address) = (connector.clone(), address.clone());
        async move {
            let name = ServerName::try_from("node-1.quorate.quorate.internal").unwrap();
            io::Result::Ok(TokioIo::new(connector.connect(name, TcpStream::connect(address).await?).await?))
        }
    }))
}

/// Why the first node refuses a call that is meant for node 9, which it looks at after the certificate.
async fn refusal(channel: Channel, node_id: &str) -> String {
    let mut request = tonic::Request::new(bytes::Bytes::new());
    for (key, value) in [("quorate-cluster", "quorate"), ("quorate-from", node_id), ("quorate-to", "9")] {
        request.metadata_mut().insert(key, value.parse().unwrap());
    }
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await.unwrap();
    let answer = grpc.unary(request, "/quorate.peer.v1.Relay/Status".parse().unwrap(), Undecoded).await;
    answer.unwrap_err().message().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_cluster_is_closed_from_its_first_byte() {
    let mut site = Provisioned::write(3).await;
    site.start().await;
    let unknown = format!("qrt_{}", "0".repeat(64));
    for is_formed in [false, true] {
        if is_formed {
            site.init().await;
        }
        for token in ["", &unknown] {
            let options = ClientOptions { timeout: Duration::from_secs(3), ..ClientOptions::default() };
            let address = site.cluster.nodes[0].client_address();
            let client = Client::with_credentials(&[address], options, &site.credentials(token)).unwrap();
            let refused = client.initialize_at(0).await.unwrap_err();
            assert!(refused.to_string().contains("token"), "{refused}");
            let token = Some(token).filter(|token| !token.is_empty());
            // A node without a ledger cannot tell whether the other nodes know a token.
            let expected = if is_formed || token.is_none() { 401 } else { 503 };
            assert_eq!(https(&site, "/api/v1/cluster", token, None).await.unwrap().0, expected);
        }
        assert_eq!(https(&site, "/api/v1/cluster", Some(&site.token), None).await.unwrap().0, 200);

        let plain = Api::of(&site.cluster.nodes[0]).with(&site.token);
        let refused = plain.call("Status", json!({})).await;
        assert!(
            refused.code == Code::Unauthenticated && refused.body.to_string().contains("TLS"),
            "{refused:?}"
        );
        assert_eq!(plain.open("get", "/api/v1/cluster", json!({})).await.status(), 401);
    }
    let status = site.run(&[], "cluster status").await;
    assert!(
        status.code == Some(0) && status.stderr.lines().all(|line| line.contains("no backup")),
        "{status:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_needs_the_certificate_of_its_own_cluster_and_id() {
    let mut site = Provisioned::write(3).await;
    let stranger = stranger(&site).await;
    site.start().await;
    let own = site.file("node2");
    assert!(refusal(peer_channel(&site, &own), "2").await.contains("meant for node 9"));
    assert!(refusal(peer_channel(&site, &own), "3").await.contains("its certificate of node 2"));
    let sibling = site.directory.path().join("sibling");
    let (ca, out) = (site.file(""), sibling.display());
    let words = format!(
        "cluster certificate --ca {} --name other --node-id 2 --hosts 127.0.0.1 -o {out}",
        ca.display()
    );
    offline(&site.directory, &words).await;
    for pair in [sibling, stranger.join("node2")] {
        let said = refusal(peer_channel(&site, &pair), "2").await;
        assert!(!said.contains("node"), "the handshake has succeeded: {said}");
    }
    let plain =
        Endpoint::from_shared(format!("http://{}", site.cluster.nodes[0].member().peer_address)).unwrap();
    assert!(refusal(plain.connect_lazy(), "2").await.contains("requires TLS"));

    // Nor is a node dialled that cannot prove who it is.
    site.init().await;
    site.cluster.nodes[2].kill();
    copy_pair(&own, &site.file("node3"));
    let failed = site.cluster.nodes[2].fails().await;
    assert!(failed.stderr.contains("node-3.quorate.quorate.internal"), "{failed:?}");
    copy_pair(&stranger.join("node3"), &site.file("node3"));
    site.cluster.start_node(2);
    let client = site.client(0, &site.credentials(&site.token));
    eventually("the status says why the node is not reached", async || {
        format!("{:?}", client.status(false, false).await.ok()?)
            .contains("invalid peer certificate")
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_subject_of_a_client_certificate_is_a_principal() {
    let mut site = Provisioned::write(1).await;
    let stranger = stranger(&site).await;
    edit(&site.cluster.nodes[0].config, |text| text.replace("[tls]\n", "[tls]\nclient_ca = \"ca.pem\"\n"));
    site.start().await;
    site.init().await;
    site.answer("scope create acme").await;
    site.answer("auth grant cert:scheduler manager acme").await;
    let now = site.status(0).await.clock_ms;
    let certificate = issue(&site.file(""), "scheduler", &[], now + HOUR_MS);

    let mut credentials = site.credentials("");
    credentials.client_certificate = Some((certificate.0.clone().into(), certificate.1.clone().into()));
    let client = site.client(0, &credentials);
    client
        .create_scope(
            new_request_id(),
            v1::CreateScopeRequest { path: "acme/ml".into(), ..Default::default() },
        )
        .await
        .unwrap();
    assert_eq!(client.list_events(0, 100).await.unwrap().events.pop().unwrap().principal, "cert:scheduler");
    assert_eq!(https(&site, "/api/v1/scopes/acme", None, Some(&certificate)).await.unwrap().0, 200);
    assert_eq!(https(&site, "/metrics", None, Some(&certificate)).await.unwrap().0, 403);
    assert_eq!(https(&site, "/metrics", Some(&site.token), Some(&certificate)).await.unwrap().0, 200);

    let ungranted = issue(&site.file(""), "other", &[], now + HOUR_MS);
    assert_eq!(https(&site, "/api/v1/resources", None, Some(&ungranted)).await.unwrap().0, 403);
    let expired = issue(&site.file(""), "scheduler", &[], now - HOUR_MS);
    for refused in [expired, issue(&stranger, "scheduler", &[], now + HOUR_MS)] {
        https(&site, "/api/v1/scopes/acme", None, Some(&refused)).await.unwrap_err();
    }

    site.cluster.nodes[0].stop("TERM").await;
    edit(&site.cluster.nodes[0].config, |text| {
        text.replace("[tls]\n", "[tls]\nrequire_client_certificate = true\n")
    });
    site.cluster.start_node(0);
    client.get_identity(v1::GetIdentityRequest {}).await.unwrap();
    assert_eq!(https(&site, "/metrics", Some(&site.token), Some(&certificate)).await.unwrap().0, 200);
    https(&site, "/metrics", Some(&site.token), None).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_reloaded_and_their_expiry_is_reported() {
    let mut site = Provisioned::write(1).await;
    site.start().await;
    site.init().await;
    let scrape = async || https(&site, "/metrics", Some(&site.token), None).await.unwrap().1;
    let problem = async |words: &str| {
        eventually(words, async || site.status(0).await.problem.contains(words).then_some(())).await;
    };
    let now = site.status(0).await.clock_ms;
    assert_eq!((sample(&scrape().await, EXPIRY) * 1_000 - now).div_ceil(24 * HOUR_MS), 3_650);

    let names = ["node-1.quorate.quorate.internal", "127.0.0.1"];
    let (certificate, key) = issue(&site.file(""), "short-lived", &names, now + HOUR_MS);
    fs::write(site.file("node1/node.pem"), &certificate).unwrap();
    problem("the old certificates stay in use").await;
    scrape().await;
    fs::write(site.file("node1/node.key"), key).unwrap();
    problem("tls.certificate expires at").await;
    assert_eq!(sample(&scrape().await, EXPIRY), (now + HOUR_MS) / 1_000);
    let status = site.run(&[], "cluster status").await;
    assert!((status.stdout + &status.stderr).contains("tls.certificate expires at"));
    let ca = reqwest::Certificate::from_pem(&fs::read(site.file("ca.pem")).unwrap()).unwrap();
    let client = http_client(vec![ca]).tls_info(true).build().unwrap();
    let response =
        client.get(format!("https://{}/health", http_address(&site.cluster.nodes[0]))).send().await.unwrap();
    let shown = response.extensions().get::<reqwest::tls::TlsInfo>().unwrap().peer_certificate();
    assert_eq!(shown, Some(&*CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()));

    let (ca, out) = (site.file(""), site.file("node1"));
    let renew = format!(
        "cluster certificate --ca {} --node-id 1 --hosts 127.0.0.1 -o {}",
        ca.display(),
        out.display()
    );
    offline(&site.directory, &renew).await;
    eventually("the problem is gone", async || site.status(0).await.problem.is_empty().then_some(())).await;
}
