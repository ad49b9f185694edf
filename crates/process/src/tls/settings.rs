//! The section `[tls]`.

use std::path::PathBuf;

use serde::Deserialize;

/// Whether a port speaks TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// Plaintext only.
    Off,
    /// Both, while a cluster or its clients move to TLS.
    Optional,
    /// TLS only.
    #[default]
    Required,
}

/// Certificates, as PEM files that are read again when they change.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsSettings {
    /// Of this node, with its chain.
    pub certificate: PathBuf,
    /// Its private key.
    pub key: PathBuf,
    /// The authorities of the other nodes.
    pub ca: Option<PathBuf>,
    /// Between nodes.
    #[serde(default)]
    pub peers: TlsMode,
    /// On the gRPC and the HTTP port.
    #[serde(default)]
    pub clients: TlsMode,
    /// What clients are shown instead of `certificate`.
    pub public_certificate: Option<PathBuf>,
    /// Its private key.
    pub public_key: Option<PathBuf>,
    /// The authorities of client certificates; without it none is asked for.
    pub client_ca: Option<PathBuf>,
    /// Whether a client without a certificate is refused.
    #[serde(default)]
    pub require_client_certificate: bool,
}

impl TlsSettings {
    /// Of a server that requires TLS of its clients, and has no peers.
    pub fn for_clients(certificate: PathBuf, key: PathBuf) -> Self {
        Self {
            certificate,
            key,
            ca: None,
            peers: TlsMode::Off,
            clients: TlsMode::Required,
            public_certificate: None,
            public_key: None,
            client_ca: None,
            require_client_certificate: false,
        }
    }
}
