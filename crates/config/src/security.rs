//! The sections `[tls]`, `[auth]`, `[oidc]` and `[oidc_issuers]`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use quorate_ledger::access::PrincipalName;
use quorate_process::is_secure_url;
use quorate_process::tls::{TlsMode, TlsSettings};
use serde::Deserialize;

type Problems = Vec<(String, String)>;

/// Asymmetric ones only: a provider's public key must never serve as a shared secret.
const ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];

/// What this node allows of principals.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuthSettings {
    /// The SHA-256 of a token, in hex. Until its ledger has authentication, the node takes that token alone; forming
    /// the cluster makes it the first administrator's.
    pub first_token_hash: Option<String>,
    /// Of one principal.
    pub max_watches: usize,
    /// Of one principal; 0 for any number.
    pub max_calls_per_second: u32,
}

impl Default for AuthSettings {
    fn default() -> Self {
        Self { first_token_hash: None, max_watches: 256, max_calls_per_second: 0 }
    }
}

/// An OpenID Connect provider.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OidcSettings {
    /// Its URL, exactly as tokens have it.
    pub issuer: String,
    /// What a token must be made out to.
    pub audience: String,
    /// What a token may be signed with.
    pub algorithms: Vec<String>,
    /// Names the principal.
    pub subject_claim: String,
    /// Lists its groups.
    pub groups_claim: String,
    /// Of the dashboard, whose ID tokens are then accepted too.
    pub client_id: Option<String>,
    /// Has its secret, if it is a confidential client.
    pub client_secret_file: Option<PathBuf>,
    /// The OAuth scopes that the dashboard asks for.
    pub scope: String,
    /// Authorities of the provider's certificate, besides those of the system.
    pub ca: Option<PathBuf>,
    /// Where the signing keys are, in place of discovery.
    pub(crate) jwks_uri: Option<String>,
    /// Has the bearer token that discovery and the signing keys are fetched with.
    pub(crate) discovery_token_file: Option<PathBuf>,
    /// Whether a token without `email_verified` is refused when its address is the subject.
    pub(crate) require_email_verified: bool,
}

impl Default for OidcSettings {
    fn default() -> Self {
        Self {
            issuer: String::new(),
            audience: String::new(),
            algorithms: vec!["RS256".to_owned(), "ES256".to_owned()],
            subject_claim: "sub".to_owned(),
            groups_claim: "groups".to_owned(),
            client_id: None,
            client_secret_file: None,
            scope: "openid profile".to_owned(),
            ca: None,
            jwks_uri: None,
            discovery_token_file: None,
            require_email_verified: true,
        }
    }
}

/// All these sections.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Security {
    /// `None` is plaintext.
    pub tls: Option<TlsSettings>,
    /// Limits, and the first token.
    pub auth: AuthSettings,
    /// `None` without a provider.
    pub oidc: Option<OidcSettings>,
    /// Further providers, by the name that their principals carry.
    pub(crate) oidc_issuers: BTreeMap<String, OidcSettings>,
}

/// The section that configures an issuer.
pub(crate) fn oidc_section(name: Option<&str>) -> String {
    name.map_or_else(|| "oidc".to_owned(), |name| format!("oidc_issuers.{name}"))
}

impl Security {
    /// Makes its paths count from the directory of the configuration, so that the two can be copied together.
    pub(super) fn resolve(&mut self, directory: &Path) {
        let mut paths: Vec<&mut PathBuf> = Vec::new();
        if let Some(TlsSettings { certificate, key, ca, public_certificate, public_key, client_ca, .. }) =
            &mut self.tls
        {
            paths.extend([certificate, key]);
            paths.extend([ca, public_certificate, public_key, client_ca].into_iter().flatten());
        }
        for oidc in self.oidc.iter_mut().chain(self.oidc_issuers.values_mut()) {
            let OidcSettings { ca, client_secret_file, discovery_token_file, .. } = oidc;
            paths.extend([ca, client_secret_file, discovery_token_file].into_iter().flatten());
        }
        paths.into_iter().for_each(|path| *path = directory.join(&*path));
    }

    /// Keys with what is wrong about them.
    pub(super) fn problems(&self) -> Problems {
        let mut problems = Problems::new();
        let mut check = |is_wrong: bool, key: &str, problem: &str| {
            problems.extend(is_wrong.then(|| (key.to_owned(), problem.to_owned())));
        };
        if let Some(tls) = &self.tls {
            check(
                tls.peers != TlsMode::Off && tls.ca.is_none(),
                "tls.ca",
                "is missing; nodes verify each other by it",
            );
            check(
                tls.public_certificate.is_some() != tls.public_key.is_some(),
                "tls.public_certificate",
                "and tls.public_key go together; give both, or neither",
            );
            check(
                tls.require_client_certificate
                    && (tls.client_ca.is_none() || tls.clients != TlsMode::Required),
                "tls.require_client_certificate",
                "needs tls.client_ca, and tls.clients = \"required\"",
            );
        }
        let is_hash = |text: &String| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        check(
            !self.auth.first_token_hash.iter().all(is_hash),
            "auth.first_token_hash",
            "is not a SHA-256; give 64 hexadecimal digits, and not the token itself",
        );
        check(self.auth.max_watches == 0, "auth.max_watches", "is 0; allow at least one");
        problems.extend(self.issuers().flat_map(|(name, oidc)| self.issuer_problems(name, oidc)));
        problems
    }

    /// Each with its name; that of `[oidc]` has none.
    pub(crate) fn issuers(&self) -> impl Iterator<Item = (Option<&str>, &OidcSettings)> {
        let named = self.oidc_issuers.iter().map(|(name, oidc)| (Some(name.as_str()), oidc));
        self.oidc.iter().map(|oidc| (None, oidc)).chain(named)
    }

    fn issuer_problems(&self, name: Option<&str>, oidc: &OidcSettings) -> Problems {
        const INSECURE: &str = "must be an https:// URL; http:// is for loopback only";
        let (section, mut problems) = (oidc_section(name), Problems::new());
        if !name.is_none_or(PrincipalName::is_issuer_name) {
            problems.push((section.clone(), "needs a name of 1 to 32 of a-z, 0-9 and -".to_owned()));
        }
        let mut check = |is_wrong: bool, key: &str, problem: &str| {
            problems.extend(is_wrong.then(|| (format!("{section}.{key}"), problem.to_owned())));
        };
        check(!is_secure_url(&oidc.issuer), "issuer", INSECURE);
        check(
            self.issuers().any(|(earlier, other)| earlier < name && other.issuer == oidc.issuer),
            "issuer",
            "is also that of another section; a token must belong to one",
        );
        check(!oidc.jwks_uri.as_deref().is_none_or(is_secure_url), "jwks_uri", INSECURE);
        check(oidc.audience.is_empty(), "audience", "is missing; without it tokens for any service would do");
        check(
            oidc.algorithms.is_empty()
                || oidc.algorithms.iter().any(|name| !ALGORITHMS.contains(&name.as_str())),
            "algorithms",
            &format!("must be some of {}", ALGORITHMS.join(", ")),
        );
        check(oidc.subject_claim.is_empty(), "subject_claim", "is empty");
        let has_client = oidc.client_id.is_some();
        check(oidc.client_secret_file.is_some() && !has_client, "client_secret_file", "needs oidc.client_id");
        check(has_client && name.is_some(), "client_id", "belongs in [oidc], the provider of the dashboard");
        check(
            has_client && oidc.jwks_uri.is_some(),
            "jwks_uri",
            "turns discovery off, which client_id needs",
        );
        problems
    }
}
