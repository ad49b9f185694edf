//! A loopback HTTP server that records what it is sent.

use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::harness::eventually;

/// Stands for the secret part of a URL.
pub const PATH: &str = "/hooks/t0ps3cret";

#[derive(Debug, Clone)]
pub struct Post {
    pub request: Request<String>,
    pub status: u16,
}

impl Post {
    pub fn header(&self, name: &str) -> &str {
        self.request.headers()[name].to_str().unwrap()
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(self.request.body()).unwrap()
    }
}

struct Shared {
    /// The status for a body.
    answer: fn(&str) -> u16,
    posts: Vec<Post>,
}

#[derive(Clone)]
pub struct Receiver {
    pub url: String,
    shared: Arc<Mutex<Shared>>,
}

/// Writes cert.pem and key.pem for 127.0.0.1.
#[expect(deprecated, reason = "the program uses ring")]
pub fn certify(folder: &Path) -> TlsAcceptor {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(folder.join("cert.pem"), made.cert.pem()).unwrap();
    fs::write(folder.join("key.pem"), made.signing_key.serialize_pem()).unwrap();
    let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
    let config =
        rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![made.cert.der().clone()], key.into());
    TlsAcceptor::from(Arc::new(config.unwrap()))
}

impl Receiver {
    pub async fn start(tls: Option<TlsAcceptor>, answer: fn(&str) -> u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}{PATH}", listener.local_addr().unwrap());
        let receiver = Self { url, shared: Arc::new(Mutex::new(Shared { answer, posts: Vec::new() })) };
        let serving = receiver.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Some(tls) = &tls else {
                    tokio::spawn(serving.clone().serve(stream));
                    continue;
                };
                if let Ok(stream) = tls.accept(stream).await {
                    tokio::spawn(serving.clone().serve(stream));
                }
            }
        });
        receiver
    }

    async fn serve(self, stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
        let service = service_fn(move |request| self.clone().record(request));
        // A node may be killed at any point.
        drop(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await);
    }

    async fn record(self, request: Request<Incoming>) -> Result<Response<String>, Infallible> {
        let (head, body) = request.into_parts();
        let body = String::from_utf8(body.collect().await.unwrap().to_bytes().to_vec()).unwrap();
        let mut shared = self.shared.lock().unwrap();
        let status = (shared.answer)(&body);
        shared.posts.push(Post { request: Request::from_parts(head, body), status });
        let response = match status {
            307 => Response::builder().header("location", "/elsewhere"),
            429 => Response::builder().header("retry-after", "1234"),
            _ => Response::builder(),
        };
        // Error pages often repeat the path.
        Ok(response.status(status).body(PATH.to_owned()).unwrap())
    }

    pub fn answer(&self, answer: fn(&str) -> u16) {
        self.shared.lock().unwrap().answer = answer;
    }

    /// All requests so far, each checked against what the three contracts share.
    pub fn posts(&self) -> Vec<Post> {
        let posts = self.shared.lock().unwrap().posts.clone();
        for post in &posts {
            let head =
                (post.request.method().as_str(), post.request.uri().path(), post.header("content-type"));
            assert_eq!(head, ("POST", PATH, "application/json"));
        }
        posts
    }

    /// Waits until it has accepted at least so many.
    pub async fn accepted(&self, count: usize) -> Vec<Post> {
        eventually("the messages arrive", async || {
            let mut posts = self.posts();
            posts.retain(|post| post.status < 300);
            (posts.len() >= count).then_some(posts)
        })
        .await
    }
}
