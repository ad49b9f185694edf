//! What a client proves its identity with, and whom it trusts.

use std::fmt;

use tonic::metadata::{Ascii, MetadataValue};

use super::{Client, ClientError};

/// A token, and what TLS needs. TLS is used when an endpoint begins with `https://` or a certificate is given.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Credentials {
    /// Of an API key or an OIDC provider.
    pub token: Option<String>,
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

/// The value of `authorization`.
pub(super) type Bearer = MetadataValue<Ascii>;

pub(super) fn authorized<Q>(message: Q, bearer: Option<&Bearer>) -> tonic::Request<Q> {
    let mut request = tonic::Request::new(message);
    if let Some(bearer) = bearer {
        request.metadata_mut().insert("authorization", bearer.clone());
    }
    request
}

impl Client {
    /// The same client with the token of an API key or an OIDC provider. Without TLS it sends that only to the
    /// endpoints that it was given.
    ///
    /// # Errors
    ///
    /// [`ClientError::Invalid`] when the text cannot be a token.
    pub fn with_token(&self, token: &str) -> Result<Self, ClientError> {
        let token = Some(token.trim())
            .filter(|token| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()));
        let bearer = token.and_then(|token| Bearer::try_from(format!("Bearer {token}")).ok());
        let mut bearer =
            bearer.ok_or_else(|| invalid("token", "it is empty, or has characters that no token has"))?;
        bearer.set_sensitive(true);
        Ok(Self {
            bearer: Some(bearer),
            discovers: self.discovers && self.inner.nodes.use_tls(),
            ..self.clone()
        })
    }
}
