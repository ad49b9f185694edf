//! What a client proves its identity with, and whom it trusts.

use std::fmt;
use std::path::{Path, PathBuf};

use quorate_base::address::is_loopback;

use super::bearer::Bearer;
use super::connection::bare;
use super::{Client, ClientError};

/// A token, and what TLS needs. TLS is used when an endpoint begins with `https://` or a certificate is given. With a
/// token, it is also used for an endpoint beyond loopback, unless that begins with `http://`.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Credentials {
    /// Of an API key or an OIDC provider.
    pub token: Option<String>,
    /// In place of `token`: see [`Client::with_token_file`].
    pub token_file: Option<PathBuf>,
    /// The authorities of the nodes' certificates, in PEM; otherwise those of the system.
    pub ca_certificate: Option<Vec<u8>>,
    /// A client certificate with its chain, and its private key, in PEM.
    pub client_certificate: Option<(Vec<u8>, Vec<u8>)>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

impl Credentials {
    /// Whether a client sends a token.
    pub fn has_token(&self) -> bool {
        self.token.is_some() || self.token_file.is_some()
    }

    /// Whether a client of these endpoints speaks TLS.
    pub fn use_tls(&self, endpoints: &[String]) -> bool {
        self.ca_certificate.is_some()
            || self.client_certificate.is_some()
            || endpoints.iter().any(|it| has_scheme(it, "https"))
            || self.has_token() && endpoints.iter().any(|endpoint| needs_tls_for_token(endpoint))
    }
}

/// Whether the endpoint is beyond loopback, and does not ask for plaintext.
pub(super) fn needs_tls_for_token(endpoint: &str) -> bool {
    !has_scheme(endpoint, "http") && !is_loopback(bare(endpoint.trim()))
}

pub(super) fn has_scheme(endpoint: &str, scheme: &str) -> bool {
    endpoint.trim().split_once("://").is_some_and(|(given, _)| given.eq_ignore_ascii_case(scheme))
}

/// An error that quotes no secret.
pub(super) fn invalid(what: &str, problem: impl ToString) -> ClientError {
    ClientError::Invalid { what: what.to_owned(), text: "…".to_owned(), problem: problem.to_string() }
}

impl Client {
    /// The same client with the token of an API key or an OIDC provider. Without TLS it sends that only to the
    /// endpoints that it was given.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when the text cannot be a token, or when the client has no TLS and an endpoint beyond
    /// loopback does not begin with `http://`.
    pub fn with_token(&self, token: &str) -> Result<Self, ClientError> {
        self.with_bearer(Bearer::fixed(token)?)
    }

    /// As [`Client::with_token`], with the token that a file has at each attempt. While the file is missing or empty,
    /// the last token is used. A watch whose token expires resumes with the new one.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when the file has no token now.
    pub fn with_token_file(&self, path: impl AsRef<Path>) -> Result<Self, ClientError> {
        self.with_bearer(Bearer::from_file(path.as_ref())?)
    }

    fn with_bearer(&self, bearer: Bearer) -> Result<Self, ClientError> {
        let nodes = &self.inner.nodes;
        if nodes.would_leak_token() {
            let problem =
                "it would be sent in plaintext; use TLS, or begin each endpoint with http:// to allow that";
            return Err(invalid("token", problem));
        }
        Ok(Self { bearer: Some(bearer), discovers: self.discovers && nodes.use_tls(), ..self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClientOptions;

    #[test]
    fn a_token_leaves_the_machine_in_plaintext_only_to_an_endpoint_with_http() {
        let with_token = Credentials { token: Some("qrt_0".to_owned()), ..Credentials::default() };
        for (endpoints, needs_tls) in [
            ("q1.example.org:7101", true),
            ("localhost:7101,192.0.2.1:7101", true),
            ("HTTP://q1.example.org:7101/", false),
            ("localhost:7101, 127.0.0.2:7101,[::1]:7101", false),
        ] {
            let endpoints: Vec<_> = endpoints.split(',').map(str::to_owned).collect();
            assert_eq!(with_token.use_tls(&endpoints), needs_tls, "{endpoints:?}");
            assert!(!Credentials::default().use_tls(&endpoints), "{endpoints:?}");
            let plaintext = Client::new(&endpoints, ClientOptions::default()).expect("a client");
            assert_eq!(plaintext.with_token("qrt_0").is_err(), needs_tls, "{endpoints:?}");
        }
    }
}
