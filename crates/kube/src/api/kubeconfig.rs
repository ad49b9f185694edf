//! The address of the API server and the credentials for it: of a kubeconfig, or of the pod's service account.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use hyper::Uri;
use hyper::header::{HeaderValue, USER_AGENT};
use kube::Config;
use kube::config::{ExecInteractiveMode, Kubeconfig};
use quorate_process::is_secure_url;
use serde_json::Value;

use crate::common::error::first_line;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Above the interval of a watch's bookmarks.
const READ_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Clone)]
pub enum Access {
    InCluster,
    /// The current context of this file.
    Kubeconfig(PathBuf),
}

/// A client with the credentials and the CA of one moment.
pub(crate) struct Session {
    pub client: kube::Client,
    pub server: Uri,
    token_file: Option<String>,
}

impl Access {
    /// Blocks while a credential plugin runs.
    pub(crate) fn open(&self) -> Result<Session, String> {
        match self {
            Self::InCluster => Config::incluster()
                .map_err(|error| format!("{error}: outside a pod, give --kubeconfig"))
                .and_then(Session::new),
            Self::Kubeconfig(path) => {
                read(path).and_then(Session::new).map_err(|problem| format!("{}: {problem}", path.display()))
            }
        }
    }
}

impl Session {
    fn new(mut config: Config) -> Result<Self, String> {
        let server = config.cluster_url.clone();
        if !is_secure_url(&server.to_string()) {
            return Err("the API server must have an https:// URL; http:// is for loopback only".to_owned());
        }
        if config.root_cert.as_ref().is_some_and(Vec::is_empty) {
            return Err("the CA of the API server is not a certificate in PEM".to_owned());
        }
        // An error means that it is installed already.
        drop(Arc::unwrap_or_clone(quorate_process::tls::provider()).install_default());
        let token_file = config.auth_info.token_file.take();
        if token_file.is_some() {
            config.auth_info.token = None;
        }
        if let Some(plugin) = &mut config.auth_info.exec {
            plugin.interactive_mode = Some(ExecInteractiveMode::Never);
        }
        let agent = HeaderValue::from_static(concat!("quorate/", env!("CARGO_PKG_VERSION")));
        config.headers.push((USER_AGENT, agent));
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        config.read_timeout = Some(READ_TIMEOUT);
        config.reset_reader_on_write = true;
        // The library's retries forget a Retry-After when their caller times out.
        config.default_retry = false;
        let client = kube::Client::try_from(config).map_err(first_line)?;
        let session = Self { client, server, token_file };
        session.authorization()?;
        Ok(session)
    }

    /// Reads the token file. The library would keep it for a minute, and refuse its final line break.
    pub(crate) fn authorization(&self) -> Result<Option<HeaderValue>, String> {
        let Some(path) = &self.token_file else { return Ok(None) };
        let token = std::fs::read_to_string(path).map_err(|error| format!("read {path}: {error}"))?;
        let mut header = HeaderValue::try_from(format!("Bearer {}", token.trim()))
            .map_err(|_| format!("{path} is not a token"))?;
        header.set_sensitive(true);
        Ok(Some(header))
    }
}

fn read(path: &Path) -> Result<Config, String> {
    let mut file =
        serde_json::to_value(Kubeconfig::read_from(path).map_err(first_line)?).map_err(first_line)?;
    unfold(&mut file);
    let file: Kubeconfig = serde_json::from_value(file).map_err(first_line)?;
    let proxies: Vec<Uri> = file
        .clusters
        .iter()
        .filter_map(|named| named.cluster.as_ref()?.proxy_url.as_ref()?.parse().ok())
        .collect();
    let mut config = Config::try_from(file).map_err(first_line)?;
    // A proxy from the environment is ignored.
    if config.proxy_url.take().is_some_and(|proxy| proxies.contains(&proxy)) {
        return Err("proxy-url is not supported: name the server itself".to_owned());
    }
    if config.accept_invalid_certs {
        return Err("insecure-skip-tls-verify is not supported: give the certificate-authority".to_owned());
    }
    Ok(config)
}

/// Removes the line breaks of block scalars from tokens and base64, which the library refuses.
fn unfold(value: &mut Value) {
    value.as_array_mut().into_iter().flatten().for_each(unfold);
    for (key, field) in value.as_object_mut().into_iter().flatten() {
        match field {
            Value::String(text) if key == "token" || key.ends_with("-data") => {
                text.retain(|character| !character.is_whitespace());
            }
            _ => unfold(field),
        }
    }
}
