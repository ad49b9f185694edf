//! An authenticated caller. Only `access` makes one with rights.

use std::sync::Arc;

use quorate_config::auth::oidc::Claims;
use quorate_ledger::access::{ANONYMOUS, Identity, Rights, TokenHash};
use quorate_ledger::{LogTime, Path, ScopeId};

use super::sight::Sight;

/// A link whose signature is verified.
#[derive(Debug)]
pub(in crate::service) struct Link {
    pub path: Path,
    pub scope: ScopeId,
    pub expires_at: LogTime,
    /// A signed actor.
    pub maker: String,
}

/// What a node has verified by itself, whatever the ledger says.
#[derive(Debug, Clone)]
pub(in crate::service) enum Proof {
    Nothing,
    Token(TokenHash),
    Vouched(Arc<Claims>),
    /// Its token, which only the membership can verify.
    Link(Arc<str>),
}

/// A caller as of one generation of keys and grants.
#[derive(Debug)]
pub(crate) struct Session {
    pub(in crate::service) proof: Proof,
    /// 0 while the ledger has no authentication.
    pub(in crate::service) generation: u64,
    /// Empty for nobody.
    pub(in crate::service) principal: String,
    pub(in crate::service) credential: String,
    /// Only those that have grants; of a tenant's key, that of the tenant.
    pub(in crate::service) groups: Vec<String>,
    pub(in crate::service) expires_ms: Option<LogTime>,
    pub(in crate::service) rights: Arc<Rights>,
    pub(in crate::service) sight: Sight,
    /// It has credentials, and this replica may only lag behind the start of authentication.
    pub(in crate::service) is_in_doubt: bool,
    /// Its token ends when a file is deleted, which raises no generation.
    pub(in crate::service) is_recovery: bool,
    /// The bearer of a link has no rights besides.
    pub(in crate::service) link: Option<Link>,
}

impl Session {
    pub(in crate::service) fn nobody(proof: Proof, generation: u64, rights: Rights) -> Self {
        let rights = Arc::new(rights);
        let (principal, credential, groups) = Default::default();
        let sight = Sight::of(Arc::clone(&rights));
        Self {
            proof,
            generation,
            principal,
            credential,
            groups,
            expires_ms: None,
            rights,
            sight,
            is_in_doubt: false,
            is_recovery: false,
            link: None,
        }
    }

    /// For the routes that need no token: it may do nothing.
    pub(crate) fn public() -> Arc<Self> {
        Arc::new(Self::nobody(Proof::Nothing, 0, Rights::default()))
    }

    pub(in crate::service) fn identity(&self) -> Identity<'_> {
        let groups = self.groups.iter().map(String::as_str).collect();
        Identity { principal: &self.principal, credential: &self.credential, groups }
    }

    /// Of a JWT or a client certificate.
    pub(in crate::service) fn claims(&self) -> Option<&Claims> {
        match &self.proof {
            Proof::Vouched(claims) => Some(claims),
            Proof::Nothing | Proof::Token(_) | Proof::Link(_) => None,
        }
    }

    /// Whose limits its calls count against; `None` on an open cluster.
    pub(in crate::service) fn account(&self) -> Option<&str> {
        (self.generation > 0).then_some(if self.principal.is_empty() {
            ANONYMOUS
        } else {
            self.identity().tenant()
        })
    }

    /// Whose turn it is in a fair queue.
    pub(crate) fn queue_name<'a>(&'a self, actor: &'a str) -> &'a str {
        if self.principal.is_empty() { actor } else { self.identity().tenant() }
    }
}
