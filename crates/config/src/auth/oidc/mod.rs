//! OpenID Connect: from a JWT to a principal with its groups.
//!
//! | file | subject |
//! |---|---|
//! | `provider` | one issuer: discovery, its signing keys, and signatures |
//! | `claims` | the subject and the groups of a verified token |
//! | `code_flow` | the dashboard's sign-in |
//! | `fetch` | requests to a provider, and its errors |

mod claims;
mod code_flow;
mod fetch;
mod provider;

use std::sync::Arc;

use serde_json::Value;

pub use self::claims::Claims;
pub use self::provider::Provider;
use super::token::MAX_BYTES;
use crate::Security;

#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Of a token, the text reads after "the token" and quotes nothing of it.
    #[error("{0}")]
    Invalid(String),
    /// This node cannot tell.
    #[error("{0}")]
    Unavailable(String),
}

fn invalid(problem: &str) -> Refusal {
    Refusal::Invalid(problem.to_owned())
}

/// All the issuers that a node trusts.
#[derive(Default)]
pub struct Providers(Vec<Arc<Provider>>);

impl Providers {
    pub fn new(security: &Security) -> Result<Self, String> {
        let providers = security.issuers().map(|(name, settings)| Provider::new(name, settings.clone()));
        providers.collect::<Result<_, _>>().map(Self)
    }

    pub fn all(&self) -> &[Arc<Provider>] {
        &self.0
    }

    /// The provider of `[oidc]`.
    pub fn of_dashboard(&self) -> Option<&Arc<Provider>> {
        self.0.iter().find(|provider| provider.name.is_none())
    }

    /// The unverified `iss` only selects the provider, whose keys alone then count.
    pub async fn verify(&self, token: &str) -> Result<Claims, Refusal> {
        let malformed =
            |_| invalid(&format!("is neither that of an API key nor a JWT of up to {} KiB", MAX_BYTES >> 10));
        let header = jsonwebtoken::decode_header(token).map_err(malformed)?;
        let unverified: Value = jsonwebtoken::dangerous::insecure_decode_claims(token).map_err(malformed)?;
        let issuer = unverified.get("iss").ok_or_else(|| invalid("lacks the claim iss"))?;
        let provider =
            self.0.iter().find(|provider| claims::strings(issuer).any(|url| url == provider.settings.issuer));
        provider.ok_or_else(|| invalid("is of another issuer"))?.verify(token, &header).await
    }
}
