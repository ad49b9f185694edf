//! TLS under the connections of a client.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::credentials::invalid;
use super::{ClientError, Credentials};

/// Bounds the wait for a server's HTTP/2 settings: some proxies send them only after the client's preface.
const SETTINGS_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Debug, Clone)]
pub(super) struct Tls(Arc<ClientConfig>);

fn certificates(what: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, ClientError> {
    let all = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| invalid(what, "it is not a certificate in PEM"))
}

impl Tls {
    pub(super) fn new(credentials: &Credentials) -> Result<Self, ClientError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(match &credentials.ca_certificate {
            Some(pem) => certificates("CA certificate", pem)?,
            None => rustls_native_certs::load_native_certs().certs,
        });
        #[expect(
            deprecated,
            reason = "ring has no post-quantum key exchange, but aws-lc is a second C library to build"
        )]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder
            .with_safe_default_protocol_versions()
            .expect("ring has them")
            .with_root_certificates(roots);
        let mut config = match &credentials.client_certificate {
            Some((chain, key)) => {
                let key = PrivateKeyDer::from_pem_slice(key);
                let key =
                    key.map_err(|_| invalid("client key", "it is not an unencrypted private key in PEM"))?;
                let config = builder.with_client_auth_cert(certificates("client certificate", chain)?, key);
                config.map_err(|error| invalid("client key", error))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self(Arc::new(config)))
    }

    pub(super) async fn handshake(
        self,
        host: &str,
        stream: TcpStream,
    ) -> io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
        let name =
            ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let has_certificate = self.0.client_auth_cert_resolver.has_certs();
        let connected = TlsConnector::from(self.0).connect(name, stream).await;
        let mut stream = connected.map_err(|error| handshake_failure(&error))?;
        // TLS 1.3 refuses a client certificate after the handshake, and hyper drops an alert that precedes a request.
        if has_certificate && let Ok(first) = tokio::time::timeout(SETTINGS_TIMEOUT, stream.fill_buf()).await
        {
            first?;
        }
        Ok(stream)
    }
}

fn handshake_failure(error: &io::Error) -> io::Error {
    let advice = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "; give the cluster's CA certificate (--ca-cert)"
        }
        Some(rustls::Error::InvalidMessage(_)) => "; for a node without TLS, write http://HOST:PORT",
        _ => "",
    };
    io::Error::other(format!("TLS handshake: {error}{advice}"))
}
