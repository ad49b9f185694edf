//! Calls over HTTP/1.1, each client on a connection of its own.

use std::error::Error;
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::client::conn::http1;
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::TokioIo;
use quorate_base::values::quota_id;
use quorate_client::Read;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::Asker;
use crate::HttpCall;
use crate::meter::{Outcome, Outcomes};
use crate::tree::RESOURCE;

/// Between two attempts to connect.
const PAUSE: Duration = Duration::from_millis(50);

type Failed = Box<dyn Error + Send + Sync>;

struct Connection {
    address: String,
    sender: Option<http1::SendRequest<String>>,
}

impl Connection {
    async fn open(&self) -> Result<http1::SendRequest<String>, Failed> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // It ends with the sender, which reports its errors.
        tokio::spawn(connection);
        Ok(sender)
    }

    /// What became of a request, and why if that is not `Done`.
    async fn call(&mut self, target: &str, body: String, timeout: Duration) -> Result<(), (Outcome, String)> {
        let mut sender = match self.sender.take().filter(|sender| !sender.is_closed()) {
            Some(sender) => sender,
            None => self
                .open()
                .await
                .map_err(|error| (Outcome::Unsent, format!("connect to {}: {error}", self.address)))?,
        };
        let exchange = async {
            let request = Request::builder()
                .method(if body.is_empty() { Method::GET } else { Method::POST })
                .uri(target)
                .header(header::HOST, &self.address)
                .header(header::CONTENT_TYPE, "application/json");
            sender.ready().await?;
            let response = sender.send_request(request.body(body)?).await?;
            Ok::<_, Failed>((response.status(), response.into_body().collect().await?.to_bytes()))
        };
        let answered =
            tokio::time::timeout(timeout, exchange).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let (status, body) = answered.map_err(|error| (Outcome::Unknown, error.to_string()))?;
        self.sender = Some(sender);
        if status.is_success() {
            return Ok(());
        }
        let text = String::from_utf8_lossy(&body);
        let outcome = match status {
            StatusCode::TOO_MANY_REQUESTS | StatusCode::LOCKED => Outcome::Denied,
            _ if text.contains("\"OUTCOME_UNKNOWN\"") => Outcome::Unknown,
            StatusCode::SERVICE_UNAVAILABLE => Outcome::Unsent,
            _ => Outcome::Refused,
        };
        Err((outcome, format!("{status}: {}", text.trim_end())))
    }
}

fn consistency(read: Read) -> String {
    match read {
        Read::Linearizable => String::new(),
        Read::AtLeast(revision) => format!("at_least={revision}"),
        Read::Stale(lag) => format!("max_lag_ms={}", lag.as_millis()),
        Read::AtRevision(revision) => format!("at_revision={revision}"),
        Read::AtTime(ms) => format!("at_time_ms={ms}"),
    }
}

impl Asker {
    pub(super) async fn http(mut self, address: String, call: HttpCall, timeout: Duration) {
        let mut connection = Connection { address, sender: None };
        while let Some(due) = self.course.next().await {
            let (target, body) = self.request(call, due);
            let outcome = match connection.call(&target, body, timeout).await {
                Ok(()) => Outcome::Done,
                Err((outcome, problem)) => {
                    self.meter.trouble(|| problem);
                    outcome
                }
            };
            self.meter.note(due, Outcomes::of_one(outcome));
            if connection.sender.is_none() {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// The target, and the body of a POST.
    fn request(&mut self, call: HttpCall, due: Instant) -> (String, String) {
        let mut leaf = || self.tree.leaf(self.draw.pick(&mut self.random));
        let target = match call {
            HttpCall::Allocate => return ("/api/v1/allocations".to_owned(), self.allocation(due)),
            HttpCall::Check(read) => {
                let body = json!({"scope": leaf(), "resource": RESOURCE, "amount": "1"});
                return (format!("/api/v1/allocations/check?{}", consistency(read)), body.to_string());
            }
            HttpCall::Read(read) => {
                format!("/api/v1/quotas/{}?{}", quota_id::of(&leaf(), RESOURCE), consistency(read))
            }
            HttpCall::Overview => format!("/api/v1/quotas/overview?scope={}", self.tree.root()),
            HttpCall::Utilization => format!("/api/v1/quotas/utilization?scope={}", self.tree.root()),
            HttpCall::Scrape => "/metrics".to_owned(),
        };
        (target, String::new())
    }

    fn allocation(&mut self, due: Instant) -> String {
        let reservation = self.reservation(&self.tree.reserve(0));
        let line = &reservation.lines[0];
        let body = json!({
            "scope": line.scope,
            "resource": line.resource,
            "amount": line.amount,
            "job": reservation.job,
            "labels": reservation.labels,
            "ttl_ms": reservation.ttl_ms,
            "request_id": self.ids.next(due).to_string(),
        });
        body.to_string()
    }
}
