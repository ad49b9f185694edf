//! OpenID Connect: discovery, the provider's signing keys, and the tokens that they sign.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

use crate::{OidcSettings, is_secure_url};

const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// Tokens with unknown key ids make no more requests to the provider than one in so long.
const LEAST_INTERVAL: Duration = Duration::from_secs(2);

const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_BYTES: usize = 1 << 20;

/// For `nbf`; an expiry gets none.
const LEEWAY_SECONDS: u64 = 30;

/// What a verified token says.
#[derive(Debug)]
pub struct Claims {
    pub subject: String,
    pub groups: Vec<String>,
    pub expires_ms: u64,
}

#[derive(Debug)]
pub enum Refusal {
    /// Reads after "the token", and quotes nothing of it.
    Invalid(String),
    /// This node cannot tell.
    Unavailable(String),
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    jwks_uri: String,
    #[serde(default)]
    authorization_endpoint: String,
    #[serde(default)]
    token_endpoint: String,
}

struct Known {
    discovery: Discovery,
    keys: Vec<(Option<String>, DecodingKey)>,
}

#[derive(Default)]
struct Cached {
    /// It outlasts an outage of the provider.
    known: Option<Arc<Known>>,
    /// Of the last refresh.
    problem: Option<String>,
}

pub struct Provider {
    pub settings: OidcSettings,
    http: reqwest::Client,
    cached: Mutex<Cached>,
    /// When the last refresh ended. One at a time.
    refreshed: tokio::sync::Mutex<Option<Instant>>,
}

fn invalid(problem: &str) -> Refusal {
    Refusal::Invalid(problem.to_owned())
}

impl Provider {
    pub fn new(settings: OidcSettings) -> Result<Arc<Self>, String> {
        // An error means that it is installed already.
        drop(Arc::unwrap_or_clone(crate::tls::provider()).install_default());
        let mut http =
            reqwest::Client::builder().timeout(TIMEOUT).redirect(reqwest::redirect::Policy::none());
        if let Some(path) = &settings.ca {
            let pem =
                std::fs::read(path).map_err(|error| format!("read oidc.ca ({}): {error}", path.display()))?;
            let roots = reqwest::Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty());
            http = http.tls_certs_merge(roots.ok_or("oidc.ca is no certificate in PEM")?);
        }
        if settings.issuer.starts_with("http://") {
            http = http.no_proxy();
        }
        let http = http.build().map_err(|error| format!("make the client of oidc.issuer: {error}"))?;
        let provider = Self { settings, http, cached: Mutex::default(), refreshed: Default::default() };
        provider.client_secret()?;
        Ok(Arc::new(provider))
    }

    fn client_secret(&self) -> Result<Option<String>, String> {
        let Some(path) = &self.settings.client_secret_file else { return Ok(None) };
        let read = std::fs::read_to_string(path).map(|text| Some(text.trim().to_owned()));
        read.map_err(|error| format!("read oidc.client_secret_file ({}): {error}", path.display()))
    }

    fn cached(&self) -> std::sync::MutexGuard<'_, Cached> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known(&self) -> Option<Arc<Known>> {
        self.cached().known.clone()
    }

    /// Why the keys may be out of date.
    pub fn problem(&self) -> Option<String> {
        self.cached().problem.clone()
    }

    /// For ever, so that a key which the provider has withdrawn stops working.
    pub async fn keep_current(self: Arc<Self>) {
        loop {
            self.refresh().await;
            tokio::time::sleep(if self.problem().is_some() { 5 * LEAST_INTERVAL } else { REFRESH_INTERVAL })
                .await;
        }
    }

    async fn refresh(&self) {
        let mut refreshed = self.refreshed.lock().await;
        if refreshed.is_some_and(|last| last.elapsed() < LEAST_INTERVAL) {
            return;
        }
        let fetched = self.fetch_keys().await;
        *refreshed = Some(Instant::now());
        let mut cached = self.cached();
        match fetched {
            Ok(known) => *cached = Cached { known: Some(Arc::new(known)), problem: None },
            Err(problem) => {
                let problem = format!("the keys of the OIDC provider cannot be fetched: {problem}");
                if cached.problem.replace(problem.clone()).is_none() {
                    tracing::warn!("{problem}");
                }
            }
        }
    }

    async fn fetch_keys(&self) -> Result<Known, String> {
        #[derive(Deserialize)]
        struct KeySet {
            keys: Vec<Value>,
        }
        let issuer = &self.settings.issuer;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let discovery: Discovery = json(self.http.get(url)).await?;
        if discovery.issuer != *issuer {
            return Err(format!("it calls itself {:?}, and oidc.issuer is {issuer:?}", discovery.issuer));
        }
        if !is_secure_url(&discovery.jwks_uri) {
            return Err("its jwks_uri is no https:// URL".to_owned());
        }
        let KeySet { keys } = json(self.http.get(&discovery.jwks_uri)).await?;
        // One of an unknown type must not spoil the others.
        let signing = keys.into_iter().filter(|key| key["use"] != "enc" && key["kty"] != "oct");
        let keys = signing.filter_map(|key| {
            let key: Jwk = serde_json::from_value(key).ok()?;
            Some((key.common.key_id.clone(), DecodingKey::from_jwk(&key).ok()?))
        });
        Ok(Known { discovery, keys: keys.collect() })
    }

    pub async fn verify(&self, token: &str) -> Result<Claims, Refusal> {
        let header = jsonwebtoken::decode_header(token)
            .map_err(|_| invalid("is neither that of an API key nor a JWT"))?;
        if !self
            .settings
            .algorithms
            .iter()
            .any(|name| name.parse::<Algorithm>().is_ok_and(|alg| alg == header.alg))
        {
            return Err(invalid("is signed with an algorithm that is not in oidc.algorithms"));
        }
        let decode = || self.decode(&*self.known()?, token, &header);
        if let Some(decoded) = decode() {
            return decoded;
        }
        // The provider may have rotated its keys.
        self.refresh().await;
        decode().unwrap_or_else(|| match self.problem().filter(|_| self.known().is_none()) {
            Some(problem) => Err(Refusal::Unavailable(problem)),
            None => Err(invalid("is not signed by a known key of the provider")),
        })
    }

    /// `None` if no known key has signed it.
    fn decode(
        &self,
        known: &Known,
        token: &str,
        header: &jsonwebtoken::Header,
    ) -> Option<Result<Claims, Refusal>> {
        let OidcSettings { issuer, audience, client_id, .. } = &self.settings;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&Vec::from_iter(client_id.iter().chain([audience])));
        (validation.validate_nbf, validation.leeway) = (true, LEEWAY_SECONDS);
        let mut keys = known.keys.iter().filter(|(id, _)| header.kid.is_none() || *id == header.kid);
        keys.find_map(|(_, key)| {
            let error = match jsonwebtoken::decode::<Value>(token, key, &validation) {
                Ok(decoded) => return Some(self.claims(&decoded.claims)),
                Err(error) => error,
            };
            Some(Err(match error.kind() {
                ErrorKind::ExpiredSignature => invalid("has expired"),
                ErrorKind::ImmatureSignature => invalid("is not valid yet"),
                ErrorKind::InvalidIssuer => invalid("is of another issuer"),
                ErrorKind::InvalidAudience => invalid("is for another audience"),
                ErrorKind::MissingRequiredClaim(claim) => invalid(&format!("lacks the claim {claim}")),
                _ => return None,
            }))
        })
    }

    fn claims(&self, claims: &Value) -> Result<Claims, Refusal> {
        let OidcSettings { subject_claim, groups_claim, .. } = &self.settings;
        let subject = claims[subject_claim]
            .as_str()
            .ok_or_else(|| invalid(&format!("lacks the claim {subject_claim}")))?;
        if subject_claim == "email" && claims["email_verified"] != true {
            return Err(invalid("has an email address that is not verified"));
        }
        let groups = claims[groups_claim]
            .as_array()
            .map_or(std::slice::from_ref(&claims[groups_claim]), Vec::as_slice);
        let expires = claims["exp"].as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        Ok(Claims {
            subject: subject.to_owned(),
            groups: groups.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            expires_ms: expires.map_or(0, |since| since.as_secs().saturating_mul(1_000)),
        })
    }

    /// Where a browser signs in; `None` until the provider has been reached.
    pub async fn authorization_endpoint(&self) -> Option<String> {
        if self.known().is_none() {
            self.refresh().await;
        }
        Some(self.known()?.discovery.authorization_endpoint.clone()).filter(|url| is_secure_url(url))
    }

    /// Redeems an authorization code for an ID token. The node does it, so that the provider needs no CORS.
    pub async fn exchange(&self, code: &str, verifier: &str, redirect_uri: &str) -> Result<String, String> {
        #[derive(Deserialize)]
        struct Tokens {
            id_token: String,
        }
        let client_id = self.settings.client_id.as_deref().ok_or("oidc.client_id is not configured")?;
        let known = self.known().filter(|known| is_secure_url(&known.discovery.token_endpoint));
        let url = &known
            .as_ref()
            .ok_or("the provider has no secure token endpoint, or was never reached")?
            .discovery
            .token_endpoint;
        let pairs = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("code_verifier", verifier),
            ("redirect_uri", redirect_uri),
            ("client_id", client_id),
        ];
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let mut request =
            self.http.post(url).header("content-type", "application/x-www-form-urlencoded").body(form);
        if let Some(secret) = self.client_secret()? {
            let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encoded(client_id), Some(encoded(&secret)));
        }
        json(request).await.map(|Tokens { id_token }| id_token)
    }
}

async fn json<T: DeserializeOwned>(request: reqwest::RequestBuilder) -> Result<T, String> {
    let explain = |error: reqwest::Error| {
        let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
        causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
    };
    let mut response = request.send().await.and_then(reqwest::Response::error_for_status).map_err(explain)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(explain)? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_BYTES {
            return Err(format!("{} sends more than {MAX_BYTES} bytes", response.url()));
        }
    }
    // The error of the parser is left out: it may quote a token.
    serde_json::from_slice(&body)
        .map_err(|_| format!("{} does not answer as an OIDC provider", response.url()))
}
