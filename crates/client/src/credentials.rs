//! What a client proves its identity with, and whom it trusts.

use std::fmt;
use std::path::{Path, PathBuf};

use super::bearer::Bearer;
use super::{Client, ClientError};

/// A token, and what TLS needs. TLS is used when an endpoint begins with `https://` or a certificate is given.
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
    }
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
    /// [`ClientError::Invalid`] when the text cannot be a token.
    pub fn with_token(&self, token: &str) -> Result<Self, ClientError> {
        Bearer::fixed(token).map(|bearer| self.with_bearer(bearer))
    }

    /// As [`Client::with_token`], with the token that a file has at each attempt. While the file is missing or empty,
    /// the last token is used. A watch whose token expires resumes with the new one.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when the file has no token now.
    pub fn with_token_file(&self, path: impl AsRef<Path>) -> Result<Self, ClientError> {
        Bearer::from_file(path.as_ref()).map(|bearer| self.with_bearer(bearer))
    }

    fn with_bearer(&self, bearer: Bearer) -> Self {
        Self { bearer: Some(bearer), discovers: self.discovers && self.inner.nodes.use_tls(), ..self.clone() }
    }
}
