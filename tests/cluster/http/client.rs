//! A plain HTTP client: one connection for each request, and no header but those that a test gives.

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

use crate::harness::Node;

type Failed = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone)]
pub struct Http {
    pub address: String,
    headers: HeaderMap,
}

#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub bytes: Vec<u8>,
}

impl Http {
    /// Of a node that answers; it logs its address before that.
    pub fn of(node: &Node) -> Self {
        let log = node.log();
        let (_, rest) = log.rsplit_once("http=\"").unwrap_or_else(|| panic!("no HTTP port in {log}"));
        let address = rest.split('"').next().unwrap().to_owned();
        let plain = Self { address: address.clone(), headers: HeaderMap::new() };
        plain.with("host", &address).with("content-type", "application/json")
    }

    pub fn with(&self, name: &'static str, value: &str) -> Self {
        let mut with = self.clone();
        with.headers.insert(name, value.as_bytes().try_into().unwrap());
        with
    }

    /// Returns once the head of the response has come.
    pub async fn open(&self, method: &str, target: &str, body: String) -> Result<Response<Incoming>, Failed> {
        let stream = TokioIo::new(TcpStream::connect(&self.address).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        let mut request = Request::builder().method(method).uri(target).body(body)?;
        request.headers_mut().clone_from(&self.headers);
        Ok(sender.send_request(request).await?)
    }

    pub async fn try_send(&self, method: &str, target: &str, body: String) -> Result<Reply, Failed> {
        let (head, body) = self.open(method, target, body).await?.into_parts();
        let bytes = body.collect().await?.to_bytes().into();
        Ok(Reply { status: head.status.as_u16(), headers: head.headers, bytes })
    }

    pub async fn send(&self, method: &str, target: &str, body: impl ToString) -> Reply {
        self.try_send(method, target, body.to_string())
            .await
            .unwrap_or_else(|error| panic!("{target}: {error}"))
    }

    pub async fn post(&self, target: &str, body: Value) -> Reply {
        self.send("POST", target, body).await
    }

    /// What a GET must find.
    pub async fn get(&self, target: &str) -> Value {
        self.send("GET", target, "").await.expect(200)
    }
}

impl Reply {
    pub fn text(&self) -> &str {
        str::from_utf8(&self.bytes).unwrap()
    }

    /// "" when it is absent.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    #[track_caller]
    pub fn expect(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", self.text());
        serde_json::from_slice(&self.bytes).unwrap_or_else(|error| panic!("{error} in {}", self.text()))
    }

    /// A problem whose detail has some words.
    #[track_caller]
    pub fn problem(&self, status: u16, reason: &str, words: &str) -> Value {
        let problem = self.expect(status);
        assert_eq!(self.header("content-type"), "application/problem+json");
        assert_eq!((&problem["status"], &problem["reason"]), (&status.into(), &reason.into()), "{problem}");
        assert!(problem["detail"].as_str().unwrap().contains(words), "{words:?} is not in {problem}");
        problem
    }
}

/// The lines of a response that goes on.
pub struct Lines {
    body: Incoming,
    buffer: Vec<u8>,
}

impl Lines {
    pub async fn of(http: &Http, target: &str) -> Self {
        let response = http.open("GET", target, String::new()).await.unwrap();
        assert_eq!(response.status(), 200);
        Self { body: response.into_body(), buffer: Vec::new() }
    }

    pub async fn next(&mut self) -> String {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                return String::from_utf8(self.buffer.drain(..=end).collect()).unwrap().trim_end().to_owned();
            }
            let frame = tokio::time::timeout(crate::harness::PATIENCE, self.body.frame()).await;
            self.buffer
                .extend(frame.expect("a line comes").expect("it goes on").unwrap().into_data().unwrap());
        }
    }
}
