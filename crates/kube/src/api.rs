//! Requests to the API server. It is only ever read.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::is_secure_url;
use reqwest::{Certificate, Identity, Response, StatusCode, Url};
use serde_json::Value;

use super::object::{Kind, Object};
use super::{Access, Error};

const GET_TIMEOUT: Duration = Duration::from_secs(5);
const LIST_TIMEOUT: Duration = Duration::from_secs(60);
/// Short, so that a watch that has silently died is replaced well within the default admission TTL.
const WATCH_SECONDS: u64 = 20;
/// Of a page, or an event.
const MAX_BYTES: usize = 512 << 20;

pub(super) struct Api {
    http: reqwest::Client,
    server: Url,
    access: Access,
}

impl Api {
    pub(super) fn new(access: Access) -> Result<Self, String> {
        let server = Url::parse(&access.server).ok().filter(|url| is_secure_url(url.as_str()));
        let server =
            server.ok_or("the API server must have an https:// URL; http:// is for loopback only")?;
        // An error means that it is installed already.
        drop(Arc::unwrap_or_clone(quorate_config::tls::provider()).install_default());
        let mut http = reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(GET_TIMEOUT)
            .user_agent(concat!("quorate/", env!("CARGO_PKG_VERSION")));
        if let Some(pem) = &access.ca {
            let roots = Certificate::from_pem_bundle(pem).ok().filter(|roots| !roots.is_empty());
            http = http.tls_certs_only(roots.ok_or("the CA of the API server is no certificate in PEM")?);
        }
        if let Some(pem) = &access.identity {
            http = http.identity(
                Identity::from_pem(pem).map_err(|_| "client-certificate or client-key is not in PEM")?,
            );
        }
        access.token()?;
        Ok(Self { http: http.build().map_err(|error| failure(error).to_string())?, server, access })
    }

    /// The object as it is now. `namespace` is ignored for a namespace.
    pub(super) async fn get(&self, kind: Kind, namespace: &str, name: &str) -> Result<Option<Object>, Error> {
        let path = ["namespaces", namespace, kind.plural(), name];
        let path = if kind == Kind::Namespace { &path[2..] } else { &path[..] };
        match Box::pin(self.send(path, &[], GET_TIMEOUT, "NotFound")).await? {
            Some(response) => parse(&Box::pin(body(response)).await?).map(Some),
            None => Ok(None),
        }
    }

    /// A page of all namespaces' objects.
    pub(super) async fn list(&self, kind: Kind, page: &str) -> Result<Object, Error> {
        let response = self
            .send(&[kind.plural()], &[("limit", "250"), ("continue", page)], LIST_TIMEOUT, "Expired")
            .await?;
        let response = response.ok_or(Error::Later("the list expired between two pages"))?;
        parse(&body(response).await?)
    }

    /// The events after a version, one per line; `None` if that is too old.
    pub(super) async fn watch(&self, kind: Kind, version: &str) -> Result<Option<Response>, Error> {
        let seconds = WATCH_SECONDS.to_string();
        let query = [
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", version),
            ("timeoutSeconds", seconds.as_str()),
        ];
        self.send(&[kind.plural()], &query, Duration::from_secs(WATCH_SECONDS) + GET_TIMEOUT, "Expired").await
    }

    /// `None` if the API server itself gives the `expected` reason: the 404 of a proxy must release nothing.
    async fn send(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        timeout: Duration,
        expected: &str,
    ) -> Result<Option<Response>, Error> {
        let mut url = self.server.clone();
        url.path_segments_mut()
            .expect("an HTTP URL has a path")
            .pop_if_empty()
            .push("api")
            .push("v1")
            .extend(path);
        for (key, value) in query {
            url.query_pairs_mut().append_pair(key, value);
        }
        let mut request = self.http.get(url).timeout(timeout);
        if let Some(token) = self.access.token().map_err(Error::Api)? {
            request = request.bearer_auth(token);
        }
        let response = request.send().await.map_err(failure)?;
        let code = response.status();
        if code == StatusCode::OK {
            return Ok(Some(response));
        }
        match serde_json::from_slice::<Value>(&body(response).await?) {
            Ok(status) if status["reason"] == expected => Ok(None),
            Ok(status) => {
                Err(Error::Api(format!("{code}: {:.500}", status["message"].as_str().unwrap_or_default())))
            }
            Err(_) => Err(Error::Api(code.to_string())),
        }
    }
}

async fn body(mut response: Response) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    while read_more(&mut response, &mut bytes).await? {}
    Ok(bytes)
}

/// Appends the next chunk; false at the end.
pub(super) async fn read_more(response: &mut Response, bytes: &mut Vec<u8>) -> Result<bool, Error> {
    let Some(chunk) = response.chunk().await.map_err(failure)? else { return Ok(false) };
    if bytes.len() + chunk.len() > MAX_BYTES {
        return Err(Error::Api(format!("an answer is larger than {} MiB", MAX_BYTES >> 20)));
    }
    bytes.extend_from_slice(&chunk);
    Ok(true)
}

pub(super) fn parse(bytes: &[u8]) -> Result<Object, Error> {
    serde_json::from_slice(bytes).map_err(|error| Error::Api(format!("an answer cannot be read: {error}")))
}

fn failure(error: reqwest::Error) -> Error {
    let cause = std::iter::successors(error.source(), |&cause| cause.source()).last();
    Error::Api(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))
}
