//! One issuer: discovery, its signing keys, and the tokens that they sign.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

use super::{Claims, Refusal, fetch, invalid};
use crate::security::oidc_section;
use crate::{OidcSettings, is_secure_url};

const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// Tokens with unknown key ids make no more requests to the provider than one in so long.
const LEAST_INTERVAL: Duration = Duration::from_secs(2);

/// Of one request to the provider, which may take ten seconds to answer.
const TIMEOUT: Duration = Duration::from_secs(15);

/// How long a call waits for new keys: less than a client waits for a node.
const CALL_WAIT: Duration = Duration::from_millis(2_500);

/// For `nbf`; an expiry gets none.
const LEEWAY_SECONDS: u64 = 30;

#[derive(Default, Deserialize)]
pub(super) struct Discovery {
    issuer: String,
    jwks_uri: String,
    #[serde(default)]
    pub(super) authorization_endpoint: String,
    #[serde(default)]
    pub(super) token_endpoint: String,
    pub(super) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

pub(super) struct Known {
    pub(super) discovery: Discovery,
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
    /// `None` for the provider of `[oidc]`.
    pub(super) name: Option<String>,
    section: String,
    pub(super) http: reqwest::Client,
    cached: Mutex<Cached>,
    /// When the last refresh ended. One at a time.
    refreshed: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl Provider {
    pub(super) fn new(name: Option<&str>, settings: OidcSettings) -> Result<Arc<Self>, String> {
        let section = oidc_section(name);
        // An error means that it is installed already.
        drop(Arc::unwrap_or_clone(crate::tls::provider()).install_default());
        let mut http =
            reqwest::Client::builder().timeout(TIMEOUT).redirect(reqwest::redirect::Policy::none());
        if let Some(path) = &settings.ca {
            let pem = std::fs::read(path)
                .map_err(|error| format!("read {section}.ca ({}): {error}", path.display()))?;
            let roots = reqwest::Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty());
            http = http
                .tls_certs_merge(roots.ok_or_else(|| format!("{section}.ca is not a certificate in PEM"))?);
        }
        if settings.jwks_uri.as_ref().unwrap_or(&settings.issuer).starts_with("http://") {
            http = http.no_proxy();
        }
        let http = http.build().map_err(|error| format!("make the client of {section}.issuer: {error}"))?;
        let name = name.map(str::to_owned);
        let provider =
            Self { settings, name, section, http, cached: Mutex::default(), refreshed: Arc::default() };
        provider.client_secret()?;
        provider.discovery_token()?;
        Ok(Arc::new(provider))
    }

    pub(super) fn client_secret(&self) -> Result<Option<String>, String> {
        self.secret("client_secret_file", self.settings.client_secret_file.as_deref())
    }

    fn discovery_token(&self) -> Result<Option<String>, String> {
        self.secret("discovery_token_file", self.settings.discovery_token_file.as_deref())
    }

    /// Read at each use, so that a rotation needs no restart.
    fn secret(&self, key: &str, path: Option<&Path>) -> Result<Option<String>, String> {
        let Some(path) = path else { return Ok(None) };
        let read = std::fs::read_to_string(path).map(|text| Some(text.trim().to_owned()));
        read.map_err(|error| format!("read {}.{key} ({}): {error}", self.section, path.display()))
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
            self.refresh(&mut *self.refreshed.lock().await).await;
            tokio::time::sleep(if self.problem().is_some() { 5 * LEAST_INTERVAL } else { REFRESH_INTERVAL })
                .await;
        }
    }

    pub(super) async fn discovered(self: &Arc<Self>) -> Result<Arc<Known>, Refusal> {
        match self.known() {
            Some(known) => Ok(known),
            None => self.refresh_for_call().await,
        }
    }

    /// The refresh is a task of its own, so that it outlasts a call that stops waiting.
    async fn refresh_for_call(self: &Arc<Self>) -> Result<Arc<Known>, Refusal> {
        if let Ok(mut refreshed) = Arc::clone(&self.refreshed).try_lock_owned() {
            let provider = Arc::clone(self);
            tokio::spawn(async move { provider.refresh(&mut refreshed).await });
        }
        let has_ended = tokio::time::timeout(CALL_WAIT, self.refreshed.lock()).await.is_ok();
        let pending = || format!("the keys of the OIDC provider of [{}] are being fetched", self.section);
        self.known()
            .filter(|_| has_ended)
            .ok_or_else(|| Refusal::Unavailable(self.problem().unwrap_or_else(pending)))
    }

    async fn refresh(&self, refreshed: &mut Option<Instant>) {
        if refreshed.is_some_and(|last| last.elapsed() < LEAST_INTERVAL) {
            return;
        }
        let fetched = self.fetch_keys().await;
        *refreshed = Some(Instant::now());
        let mut cached = self.cached();
        match fetched {
            Ok(known) => *cached = Cached { known: Some(Arc::new(known)), problem: None },
            Err(problem) => {
                let problem = format!(
                    "the keys of the OIDC provider cannot be fetched for [{}]: {problem}",
                    self.section
                );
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
        let discovery = match self.settings.jwks_uri.clone() {
            Some(jwks_uri) => Discovery { jwks_uri, ..Discovery::default() },
            None => self.discover().await?,
        };
        let KeySet { keys } = self.get(&discovery.jwks_uri).await?;
        // One of an unknown type must not spoil the others.
        let signing = keys.into_iter().filter(|key| key["use"] != "enc" && key["kty"] != "oct");
        let keys = signing.filter_map(|key| {
            let key: Jwk = serde_json::from_value(key).ok()?;
            Some((key.common.key_id.clone(), DecodingKey::from_jwk(&key).ok()?))
        });
        Ok(Known { discovery, keys: keys.collect() })
    }

    async fn discover(&self) -> Result<Discovery, String> {
        let issuer = &self.settings.issuer;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let discovery: Discovery = self.get(&url).await?;
        if discovery.issuer != *issuer {
            return Err(format!(
                "it calls itself {:?}, and {}.issuer is {issuer:?}",
                discovery.issuer, self.section
            ));
        }
        if !is_secure_url(&discovery.jwks_uri) {
            return Err("its jwks_uri is not an https:// URL".to_owned());
        }
        Ok(discovery)
    }

    async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, String> {
        let mut request = self.http.get(url);
        if let Some(token) = self.discovery_token()? {
            request = request.bearer_auth(token);
        }
        fetch::json(request).await.map_err(|refusal| refusal.to_string())
    }

    pub(super) async fn verify(self: &Arc<Self>, token: &str, header: &Header) -> Result<Claims, Refusal> {
        let is_used = |name: &String| name.parse::<Algorithm>().is_ok_and(|alg| alg == header.alg);
        if !self.settings.algorithms.iter().any(is_used) {
            return Err(invalid(&format!(
                "is signed with an algorithm that is not in {}.algorithms",
                self.section
            )));
        }
        if let Some(decoded) = self.known().and_then(|known| self.decode(&known, token, header)) {
            return decoded;
        }
        // The provider may have rotated its keys.
        let known = self.refresh_for_call().await?;
        self.decode(&known, token, header)
            .unwrap_or_else(|| Err(invalid("is not signed by a known key of the provider")))
    }

    /// `None` if no known key has signed it.
    fn decode(&self, known: &Known, token: &str, header: &Header) -> Option<Result<Claims, Refusal>> {
        let OidcSettings { issuer, audience, client_id, .. } = &self.settings;
        let mut validation = Validation::new(header.alg);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&Vec::from_iter(client_id.iter().chain([audience])));
        (validation.validate_nbf, validation.leeway) = (true, LEEWAY_SECONDS);
        let mut keys = known.keys.iter().filter(|(id, _)| header.kid.is_none() || *id == header.kid);
        keys.find_map(|(_, key)| {
            let error = match jsonwebtoken::decode::<Value>(token, key, &validation) {
                Ok(decoded) => {
                    return Some(Claims::read(self.name.as_deref(), &self.settings, &decoded.claims));
                }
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
}
