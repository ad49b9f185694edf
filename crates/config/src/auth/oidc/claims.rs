//! The subject and the groups of a token whose signature is verified.

use std::time::Duration;

use serde_json::Value;

use super::{Refusal, invalid};
use crate::OidcSettings;

const OVERAGE: &str = "the provider left the groups out of the token (group overage), so their grants do not apply; \
                       have it send only the groups that are assigned to the application, or app roles";

/// What a verified token says.
#[derive(Debug, Default)]
pub struct Claims {
    /// `oidc:SUBJECT`, or `oidc/ISSUER:SUBJECT`.
    pub principal: String,
    pub groups: Vec<String>,
    pub expires_ms: Option<u64>,
    /// Why groups are missing.
    pub warning: Option<&'static str>,
}

impl Claims {
    pub(super) fn read(
        issuer_name: Option<&str>,
        settings: &OidcSettings,
        claims: &Value,
    ) -> Result<Self, Refusal> {
        let OidcSettings { subject_claim, groups_claim, .. } = settings;
        let subject = find(claims, subject_claim).and_then(Value::as_str);
        let subject = subject.ok_or_else(|| invalid(&format!("lacks the claim {subject_claim}")))?;
        if subject_claim == "email" {
            check_email(&claims["email_verified"], settings.require_email_verified)?;
        }
        let groups = find(claims, groups_claim);
        // Entra sends a distributed claim, or in the implicit flow a flag.
        let is_overage = claims["_claim_names"].get(groups_claim).is_some()
            || groups_claim == "groups" && is_true(&claims["hasgroups"]);
        let expires = claims["exp"].as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        Ok(Self {
            principal: match issuer_name {
                Some(name) => format!("oidc/{name}:{subject}"),
                None => format!("oidc:{subject}"),
            },
            groups: groups.into_iter().flat_map(strings).map(str::to_owned).collect(),
            expires_ms: Some(expires.map_or(0, |since| since.as_secs().saturating_mul(1_000))),
            warning: (is_overage && groups.is_none()).then_some(OVERAGE),
        })
    }
}

fn check_email(verified: &Value, is_required: bool) -> Result<(), Refusal> {
    match verified {
        Value::Null if is_required => Err(invalid(
            "has an email address that is not verified: it lacks email_verified; see the key require_email_verified",
        )),
        _ if verified.is_null() || is_true(verified) => Ok(()),
        _ => Err(invalid("has an email address that is not verified")),
    }
}

/// Some providers send booleans as strings.
fn is_true(claim: &Value) -> bool {
    claim.as_bool() == Some(true) || claim == "true"
}

/// The claim at a dotted path. Names such as `kubernetes.io` have dots too, so the longest name goes first.
fn find<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let nested = |(dot, _): (usize, _)| find(claims.get(&path[..dot])?, &path[dot + 1..]);
    claims.get(path).or_else(|| path.rmatch_indices('.').find_map(nested))
}

/// A claim that is one string, or a list of them.
pub(super) fn strings(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}
