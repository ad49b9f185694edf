//! The address of the API server and the credentials for it: of a kubeconfig, or of the pod's service account.

use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

pub struct Access {
    pub(super) server: String,
    /// PEM. Without it, the system's roots.
    pub(super) ca: Option<Vec<u8>>,
    /// A client certificate and its key, in PEM.
    pub(super) identity: Option<Vec<u8>>,
    token: Option<String>,
    token_file: Option<PathBuf>,
}

impl Access {
    pub fn in_cluster() -> Result<Self, String> {
        let variable = |name: &str| {
            std::env::var(name).map_err(|_| format!("{name} is not set: outside a pod, give --kubeconfig"))
        };
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let folder = Path::new(SERVICE_ACCOUNT);
        Ok(Self {
            server: format!("https://{host}:{port}"),
            ca: Some(read(&folder.join("ca.crt"))?),
            identity: None,
            token: None,
            token_file: Some(folder.join("token")),
        })
    }

    /// The current context of a kubeconfig whose scalars are all text. Paths are relative to `folder`.
    pub fn of_kubeconfig(file: &Value, folder: &Path) -> Result<Self, String> {
        let context =
            entry(file, "context", text(file, "current-context").ok_or("it has no current-context")?)?;
        let cluster = entry(file, "cluster", text(context, "cluster").ok_or("its context has no cluster")?)?;
        let user =
            text(context, "user").map(|name| entry(file, "user", name)).transpose()?.unwrap_or(&Value::Null);
        if let Some(key) =
            ["exec", "auth-provider", "username", "as"].into_iter().find(|key| !user[*key].is_null())
        {
            return Err(format!(
                "{key} is not supported: give the user a token, a tokenFile or a client certificate"
            ));
        }
        let is_set = |key: &&str| text(cluster, key).is_some_and(|value| value != "false");
        if let Some(key) =
            ["insecure-skip-tls-verify", "tls-server-name", "proxy-url"].into_iter().find(is_set)
        {
            return Err(format!(
                "{key} is not supported: name the server as its certificate does, and give its certificate-authority"
            ));
        }
        let identity = match (pem(user, "client-certificate", folder)?, pem(user, "client-key", folder)?) {
            (Some(certificate), Some(key)) => Some([certificate, key].join(&b'\n')),
            (None, None) => None,
            _ => return Err("client-certificate and client-key need each other".to_owned()),
        };
        Ok(Self {
            server: text(cluster, "server").ok_or("its cluster has no server")?.to_owned(),
            ca: pem(cluster, "certificate-authority", folder)?,
            identity,
            token: text(user, "token").map(str::to_owned),
            token_file: text(user, "tokenFile").map(|path| folder.join(path)),
        })
    }

    /// A token file is read for each request, since the kubelet rotates it.
    pub(super) fn token(&self) -> Result<Option<String>, String> {
        match &self.token_file {
            Some(path) => Ok(Some(String::from_utf8_lossy(&read(path)?).trim().to_owned())),
            None => Ok(self.token.clone()),
        }
    }
}

fn text<'a>(mapping: &'a Value, key: &str) -> Option<&'a str> {
    mapping[key].as_str().map(str::trim).filter(|text| !text.is_empty())
}

fn entry<'a>(file: &'a Value, kind: &str, name: &str) -> Result<&'a Value, String> {
    let found = file[format!("{kind}s")].as_array().into_iter().flatten().find(|entry| entry["name"] == name);
    found.map(|entry| &entry[kind]).ok_or_else(|| format!("it has no {kind} named {name:?}"))
}

fn pem(mapping: &Value, key: &str, folder: &Path) -> Result<Option<Vec<u8>>, String> {
    match text(mapping, &format!("{key}-data")) {
        Some(data) => STANDARD
            .decode(data.replace(['\n', ' '], ""))
            .map(Some)
            .map_err(|_| format!("{key}-data is not base64")),
        None => text(mapping, key).map(|path| read(&folder.join(path))).transpose(),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| format!("read {}: {error}", path.display()))
}
