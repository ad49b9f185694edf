//! Links: signed bearer tokens that read the standing of one scope. Nothing of them is stored.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use quorate_codec::command;
use quorate_ledger::access::{Identity, Permission, Rights, permission_denied, unauthenticated};
use quorate_ledger::{LogTime, Malformed, Path, Rejection, ScopeId, State};
use quorate_proto::v1;

use super::Need;
use crate::service::call::page;
use crate::service::call::session::Link;
use crate::service::call::sight::Sight;
use crate::service::{Caller, Failure, Service};

pub(super) const PREFIX: &str = "qrl_";

const DEFAULT_TTL_MS: u64 = 15 * 60_000;
const MAX_TTL_MS: u64 = 24 * 3_600_000;

/// The signed JSON: the path and the id of the scope, the expiry, and the identity of the maker.
type Claim = (String, u32, LogTime, String);

impl Link {
    /// A link ends with its scope, and with the token or the permission of its maker.
    pub(in crate::service) fn check(&self, state: &State, now: LogTime) -> Result<(), Rejection> {
        if now >= self.expires_at {
            return Err(unauthenticated("the link has expired; ask for a new one"));
        }
        let rights = state.rights_of(&Identity::of(&self.maker).1, now);
        let is_valid = rights.is_ok_and(|rights| rights.at(self.path.as_str()).has(Permission::View))
            && state.scope_at(&self.path).is_some_and(|scope| scope.id == self.scope);
        if is_valid { Ok(()) } else { Err(invalid()) }
    }

    /// Allows only the standing of its scope, which it fills in.
    pub(super) fn authorize(&self, need: Need, scope: Option<&mut String>) -> Result<Sight, Rejection> {
        match (need, scope) {
            (Need::Standing, Some(scope)) if scope.is_empty() || scope == self.path.as_str() => {
                *scope = self.path.to_string();
                Ok(Sight::of(Arc::new(Rights::viewing(&self.path))))
            }
            _ => Err(permission_denied(format!("a link reads only the standing of {}", self.path))),
        }
    }
}

fn invalid() -> Rejection {
    unauthenticated("the link is not valid; ask for a new one")
}

impl Service {
    pub(super) fn verify_link(&self, token: &str, now: LogTime) -> Result<Link, Rejection> {
        let decode = || {
            let note = BASE64_URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
            let claim = self.node.attested(str::from_utf8(&note).ok()?)?;
            let (path, scope, expires_at, maker): Claim = serde_json::from_str(&claim).ok()?;
            Some(Link { path: Path::parse(&path).ok()?, scope: ScopeId(scope), expires_at, maker })
        };
        let link = decode().ok_or_else(invalid)?;
        link.check(&self.node.state(), now).map(|()| link)
    }

    pub(in crate::service) async fn get_standing_link(
        &self,
        caller: &Caller,
        request: v1::GetStandingLinkRequest,
    ) -> Result<v1::GetStandingLinkResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let ttl_ms = match request.ttl_ms {
            0 => DEFAULT_TTL_MS,
            1..=MAX_TTL_MS => request.ttl_ms,
            _ => return Err(Malformed::new("ttl_ms", "is too long: a link lasts 24 hours or less").into()),
        };
        let (scope, now) = {
            let (state, now) = self.view_and_time(caller, None).await?;
            (page::scope(&state, &path)?.id, now)
        };
        let expires_at_ms = now.saturating_add(ttl_ms).min(caller.session.expires_ms.unwrap_or(LogTime::MAX));
        let claim: Claim =
            (path.to_string(), scope.0, expires_at_ms, caller.session.identity().sign("").to_string());
        let note = self.node.attest(&serde_json::json!(claim).to_string());
        let token = format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(note));
        Ok(v1::GetStandingLinkResponse { path: format!("/standing#{token}"), token, expires_at_ms })
    }
}
