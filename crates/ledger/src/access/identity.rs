//! The principal of a request.
//!
//! `Request::actor` carries it: a *signed* actor is the actor, the principal, its credential and its groups, divided
//! by a control character that no caller can send. So it passes unchanged through every path that an actor takes, and
//! an open cluster pays nothing for it. Events have the parts as fields of their own.

use std::borrow::Borrow;
use std::fmt;
use std::sync::Arc;

use super::TokenHash;
use crate::Malformed;
use crate::value::{check_length, check_printable, is_space};

const SEPARATOR: char = '\u{1f}';

/// Whoever comes without credentials.
pub const ANONYMOUS: &str = "anonymous";

/// The leader, for the commands that it sends by itself.
pub const SYSTEM: &str = "system:leader";

/// Begins the one group of a tenant's API key. It carries the tenant to the queues and tables that have no ledger at hand.
const TENANT: &str = "tenant:";

/// The kinds of principals that a node vouches for, and that can have grants.
const EXTERNAL: [&str; 3] = ["oidc", "group", "cert"];

/// The issuer in `oidc/ISSUER:SUBJECT` or `group/ISSUER:NAME`. It precedes the first colon, so no claim can forge it.
fn issuer_of(principal: &str) -> Option<&str> {
    let rest = principal.strip_prefix("oidc/").or_else(|| principal.strip_prefix("group/"))?;
    Some(rest.split_once(':')?.0).filter(|issuer| PrincipalName::is_issuer_name(issuer))
}

/// A principal that can have grants.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PrincipalName(Arc<str>);

impl PrincipalName {
    /// Checks the text; `field` names it in the error.
    pub fn parse(field: &str, text: &str) -> Result<Self, Malformed> {
        let check = || {
            check_length(text)?;
            check_printable(text)?;
            match text.split_once(':').filter(|(kind, _)| !kind.contains('@')) {
                _ if text.is_empty() => Err("is missing".to_owned()),
                _ if text.starts_with(is_space) || text.ends_with(is_space) => {
                    Err("has white space at an end".to_owned())
                }
                Some((kind, name)) if name.is_empty() || !(EXTERNAL.contains(&kind) || issuer_of(text).is_some()) => Err(
                    "is no principal: write the name of an API key, oidc:SUBJECT, group:NAME, oidc/ISSUER:SUBJECT, \
                     group/ISSUER:NAME or cert:COMMON-NAME"
                        .to_owned(),
                ),
                _ => Ok(()),
            }
        };
        check().map(|()| Self(text.into())).map_err(|problem| Malformed::new(field, problem))
    }

    /// As [`PrincipalName::parse`], for an API key.
    pub fn of_key(field: &str, text: &str) -> Result<Self, Malformed> {
        let name = Self::parse(field, text)?;
        match name.is_key() {
            true => Ok(name),
            false => Err(Malformed::new(field, format!("cannot be {ANONYMOUS}, or have a ':'"))),
        }
    }

    /// Whether it is that of an API key.
    pub fn is_key(&self) -> bool {
        is_key(&self.0)
    }

    /// Whether an OIDC issuer can have this name.
    pub fn is_issuer_name(name: &str) -> bool {
        (1..=32).contains(&name.len())
            && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    }

    /// As text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The scope in NAME@SCOPE may have a colon.
fn is_key(principal: &str) -> bool {
    principal != ANONYMOUS && principal.split_once(':').is_none_or(|(kind, _)| kind.contains('@'))
}

impl Borrow<str> for PrincipalName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PrincipalName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Names one token of a key, so that a rotation ends the old one in log order.
pub fn credential_of(hash: &TokenHash) -> String {
    format!("{:016x}", u64::from_be_bytes(*hash.first_chunk().expect("a hash is longer")))
}

/// Who asks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identity<'a> {
    /// Empty for nobody.
    pub principal: &'a str,
    /// Of an API key: see [`credential_of`].
    pub credential: &'a str,
    /// Without "group:".
    pub groups: Vec<&'a str>,
}

impl<'a> Identity<'a> {
    /// A principal without a credential or groups.
    pub fn named(principal: &'a str) -> Self {
        Self { principal, ..Self::default() }
    }

    /// The plain actor, and the identity that it is signed with.
    #[inline]
    pub fn of(signed: &'a str) -> (&'a str, Self) {
        let mut parts = signed.split(SEPARATOR);
        let mut next = || parts.next().unwrap_or_default();
        let (actor, principal, credential) = (next(), next(), next());
        (actor, Self { principal, credential, groups: parts.collect() })
    }

    /// The actor of a request of this identity. All parts are printable.
    pub fn sign(&self, actor: &str) -> Arc<str> {
        if self.principal.is_empty() {
            return actor.into();
        }
        let mut signed = actor.to_owned();
        for part in [self.principal, self.credential].iter().chain(&self.groups) {
            signed.push(SEPARATOR);
            signed.push_str(part);
        }
        signed.into()
    }

    /// As [`Identity::sign`], for what was stored: a separator in one part would pass for the next part.
    pub fn try_sign(&self, actor: &str) -> Result<Arc<str>, &'static str> {
        match [actor, self.principal, self.credential].iter().chain(&self.groups).any(|part| is_signed(part))
        {
            true => Err("its actor or its identity has a control character"),
            false => Ok(self.sign(actor)),
        }
    }

    /// The principal of one of its groups. A group belongs to the issuer of the subject.
    pub fn group_principal(&self, group: &str) -> String {
        match issuer_of(self.principal) {
            Some(issuer) => format!("group/{issuer}:{group}"),
            None => format!("group:{group}"),
        }
    }

    /// The group with which a key of a tenant signs.
    pub fn group_of_tenant(tenant: &str) -> String {
        format!("{TENANT}{tenant}")
    }

    /// The principal whose limits it shares; mostly itself.
    pub fn tenant(&self) -> &'a str {
        self.tenant_group().unwrap_or(self.principal)
    }

    pub(crate) fn tenant_group(&self) -> Option<&'a str> {
        self.groups.first()?.strip_prefix(TENANT).filter(|_| self.is_key())
    }

    pub(crate) fn is_key(&self) -> bool {
        is_key(self.principal)
    }

    /// The node itself, or somebody who has shown access to its disk.
    pub(crate) fn is_trusted(&self) -> bool {
        self.principal == SYSTEM || self.principal.starts_with("recovery:")
    }
}

/// As [`Identity::of`], for bytes: the actor, the principal, the credential, and each group.
#[inline]
pub fn split_signed(signed: &[u8]) -> impl Iterator<Item = &[u8]> {
    signed.split(|byte| *byte == SEPARATOR as u8)
}

#[inline]
pub(crate) fn is_signed(actor: &str) -> bool {
    actor.bytes().any(|byte| byte == SEPARATOR as u8)
}

#[inline]
pub(crate) fn identity_of(signed: &str) -> Option<Identity<'_>> {
    is_signed(signed).then(|| Identity::of(signed).1)
}
