//! The node's part of the authorization code flow.

use std::sync::Arc;

use serde::Deserialize;

use super::{Provider, Refusal, fetch, invalid};
use crate::is_secure_url;

impl Provider {
    /// Where a browser signs in; `None` until the provider has been reached.
    pub async fn authorization_endpoint(self: &Arc<Self>) -> Option<String> {
        Some(self.discovered().await.ok()?.discovery.authorization_endpoint.clone())
            .filter(|url| is_secure_url(url))
    }

    /// Redeems an authorization code for an ID token. The node does it, so that the provider needs no CORS.
    pub async fn exchange(
        self: &Arc<Self>,
        code: &str,
        verifier: &str,
        redirect_uri: &str,
    ) -> Result<String, Refusal> {
        #[derive(Deserialize)]
        struct Tokens {
            id_token: String,
        }
        let client_id =
            self.settings.client_id.as_deref().ok_or_else(|| invalid("oidc.client_id is not configured"))?;
        let known = self.discovered().await?;
        let discovery = &known.discovery;
        if !is_secure_url(&discovery.token_endpoint) {
            return Err(invalid("the provider has no secure token endpoint"));
        }
        let secret = self.client_secret().map_err(Refusal::Unavailable)?;
        let supports = |method: &str| {
            discovery.token_endpoint_auth_methods_supported.iter().flatten().any(|name| name == method)
        };
        let mut request = self.http.post(&discovery.token_endpoint);
        let mut pairs = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", verifier),
            ("redirect_uri", redirect_uri),
        ];
        // The client is named once (RFC 6749, section 2.3): Okta refuses Basic together with `client_id`.
        match secret.as_deref() {
            None => pairs.push(("client_id", client_id)),
            Some(secret) if supports("client_secret_post") && !supports("client_secret_basic") => {
                pairs.extend([("client_id", client_id), ("client_secret", secret)]);
            }
            Some(secret) => {
                let encoded =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encoded(client_id), Some(encoded(secret)));
            }
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let request = request.header("content-type", "application/x-www-form-urlencoded").body(form);
        fetch::json(request).await.map(|Tokens { id_token }| id_token)
    }
}
