//! What the port refuses: other sites, and what is too large.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

const SCOPES: &str = "/api/v1/scopes";

#[tokio::test(flavor = "multi_thread")]
async fn a_page_of_another_site_can_neither_command_nor_read() {
    let (_cluster, http) = of(1, ON).await;
    let body = json!({"path": "acme"});
    for origin in
        ["https://other.example", "null", "http://127.0.0.1:1", &format!("http://{}.example", http.address)]
    {
        let other = http.with("origin", origin);
        other.post(SCOPES, body.clone()).await.problem(403, "ORIGIN_NOT_ALLOWED", "http.cors_origins");
        assert_eq!(other.send("OPTIONS", SCOPES, "").await.header("access-control-allow-origin"), "");
        other.with("upgrade", "websocket").send("GET", "/api/v1/quotas/live", "").await.expect(403);
    }
    let rebound = http.with("host", "other.example:80").with("origin", "http://other.example:80");
    rebound.post(SCOPES, body.clone()).await.problem(403, "HOST_NOT_ALLOWED", "http.allowed_hosts");
    rebound.send("GET", "/metrics", "").await.expect(403);
    rebound.get("/health").await;
    for media_type in ["text/plain", "application/x-www-form-urlencoded", "text/plain; application/json"] {
        http.with("content-type", media_type).post(SCOPES, body.clone()).await.problem(
            415,
            "UNSUPPORTED_MEDIA_TYPE",
            "Content-Type",
        );
    }
    http.with("content-type", "text/plain").send("POST", "/api/v1/scopes?path=acme", "").await.expect(415);
    let embedded = http.with("sec-fetch-site", "cross-site");
    embedded.with("sec-fetch-dest", "image").send("GET", SCOPES, "").await.expect(403);
    assert_eq!(embedded.with("sec-fetch-dest", "document").get(SCOPES).await["scopes"], json!([]));

    http.with("host", "LocalHost:8080")
        .with("origin", "http://localhost:8080")
        .post(SCOPES, body)
        .await
        .expect(200);
    let page = http.with("host", "[::1]:7301").send("GET", "/", "").await;
    assert!(
        page.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"),
        "{page:?}"
    );
    assert_eq!(http.with("if-none-match", page.header("etag")).send("GET", "/", "").await.status, 304);
}

#[tokio::test(flavor = "multi_thread")]
async fn configured_hosts_and_origins_are_allowed() {
    let sections = "[http]\nlisten = \"127.0.0.1:0\"\nallowed_hosts = [\"quota.example\"]\ncors_origins = [\"https://portal.example\"]\n";
    let (_cluster, http) = of(1, sections).await;
    let portal = http.with("host", "quota.example").with("origin", "https://portal.example");
    let preflight = portal
        .with("access-control-request-method", "POST")
        .with("access-control-request-headers", "idempotency-key");
    let allowed = preflight.send("OPTIONS", SCOPES, "").await;
    assert_eq!((allowed.status, allowed.header("access-control-allow-headers")), (200, "idempotency-key"));
    let done = portal.post(SCOPES, json!({"path": "acme"})).await;
    assert_eq!((done.status, done.header("access-control-allow-origin")), (200, "https://portal.example"));
    portal.with("origin", "https://other.example").send("GET", SCOPES, "").await.expect(403);
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_headers_and_connections_are_bounded() {
    let (_cluster, http) = of(1, "[http]\nlisten = \"127.0.0.1:0\"\nmax_connections = 1\n").await;
    http.send("POST", SCOPES, " ".repeat((4 << 20) + 1)).await.problem(413, "BODY_TOO_LARGE", "4194304");
    let head = http.with("x-large", &"x".repeat(65 << 10)).try_send("GET", SCOPES, String::new()).await;
    // The connection may be reset before its 431 is read.
    assert!(head.as_ref().map_or(true, |reply| reply.status == 431), "{head:?}");

    let ask = async || {
        let mut stream = tokio::net::TcpStream::connect(&http.address).await.unwrap();
        stream.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        stream
    };
    let (mut first, mut second) = (ask().await, ask().await);
    first.read_u8().await.unwrap();
    for _ in 0..20 {
        first.write_all(b"GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        assert!(first.read(&mut [0; 1_024]).await.unwrap() > 0);
    }
    assert!(second.try_read(&mut [0]).is_err(), "it has no place yet");
    drop(first);
    assert_eq!(second.read_u8().await.unwrap(), b'H');
}

#[tokio::test(flavor = "multi_thread")]
async fn the_port_is_off_until_the_file_or_the_environment_names_it() {
    let mut cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let node = &mut cluster.nodes[0];
    assert!(!node.log().contains("http="));
    node.kill();
    node.under = ["env", "QUORATE_HTTP_LISTEN=nowhere"].map(String::from).into();
    assert!(node.fails().await.stderr.contains("--http-listen or QUORATE_HTTP_LISTEN: http.listen"));
    node.under[1] = "QUORATE_HTTP_LISTEN=127.0.0.1:0".to_owned();
    node.start();
    node.told().await;
    // An open stream does not hold up the stop.
    let _live = super::client::Lines::of(&Http::of(node), "/api/v1/quotas/live").await;
    assert_eq!(node.stop("TERM").await.code(), Some(0));
}
