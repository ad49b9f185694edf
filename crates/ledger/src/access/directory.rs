//! The principals that have an API key or a grant.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use super::{KeyOrigin, PrincipalName};
use crate::{LogTime, Name, ScopeId};

/// The SHA-256 of a token.
pub type TokenHash = [u8; 32];

/// The revision that first named it; 0 for "anonymous".
pub type PrincipalId = u64;

/// Somebody who has a key or a grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// Of its row.
    pub id: PrincipalId,
    /// Its name.
    pub name: PrincipalName,
    /// If it is an API key.
    pub key: Option<ApiKey>,
    /// Each role with its subtree; `None` is the top. A grant follows its scope, and ends with it.
    pub grants: BTreeSet<(Option<ScopeId>, Name)>,
}

impl Principal {
    pub fn from_fields(
        id: PrincipalId,
        name: PrincipalName,
        key: Option<ApiKey>,
        grants: BTreeSet<(Option<ScopeId>, Name)>,
    ) -> Self {
        Self { id, name, key, grants }
    }
}

/// What is known of an API key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiKey {
    /// Of its token.
    pub hash: TokenHash,
    /// Whoever administers grants here administers the key; `None` is the top.
    pub home: Option<ScopeId>,
    /// When its token was made.
    pub created_at: LogTime,
    /// From when on it is refused.
    pub expires_at: Option<LogTime>,
    /// Unknown for a key from before cluster version 14.
    pub origin: Option<KeyOrigin>,
    /// After a rotation with an overlap: the old token, and its end.
    pub previous: Option<(TokenHash, LogTime)>,
}

impl ApiKey {
    pub fn from_fields(
        hash: TokenHash,
        home: Option<ScopeId>,
        created_at: LogTime,
        expires_at: Option<LogTime>,
        origin: Option<KeyOrigin>,
        previous: Option<(TokenHash, LogTime)>,
    ) -> Self {
        Self { hash, home, created_at, expires_at, origin, previous }
    }

    pub(crate) fn hashes(&self) -> impl Iterator<Item = TokenHash> {
        [self.hash].into_iter().chain(self.previous.map(|(hash, _)| hash))
    }

    /// The time from which one of its tokens is refused.
    pub fn end_of(&self, hash: &TokenHash) -> Option<LogTime> {
        self.previous.filter(|(old, _)| old == hash).map(|(_, end)| end).or(self.expires_at)
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Directory {
    pub(super) principals: BTreeMap<PrincipalId, Principal>,
    by_name: BTreeMap<PrincipalName, PrincipalId>,
    by_hash: BTreeMap<TokenHash, PrincipalId>,
    pub(super) by_home: BTreeSet<(Option<ScopeId>, PrincipalId)>,
    by_parent: BTreeSet<(PrincipalId, PrincipalId)>,
    pub(super) by_grant: BTreeSet<(Option<ScopeId>, PrincipalId)>,
    /// Changes whenever somebody's rights may. It has no row, and serves caches only.
    pub(super) generation: u64,
}

impl Directory {
    pub(crate) fn get(&self, id: PrincipalId) -> Option<&Principal> {
        self.principals.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Principal> {
        self.principals.values()
    }

    pub(crate) fn set(&mut self, id: PrincipalId, principal: Option<Principal>) {
        self.invalidate();
        if let Some(before) = self.principals.remove(&id) {
            self.by_name.remove(&before.name);
            for (scope, _) in &before.grants {
                self.by_grant.remove(&(*scope, id));
            }
            if let Some(parent) = before.parent() {
                self.by_parent.remove(&(parent, id));
            }
            if let Some(key) = before.key {
                for hash in key.hashes() {
                    self.by_hash.remove(&hash);
                }
                self.by_home.remove(&(key.home, id));
            }
        }
        if let Some(principal) = principal {
            self.by_name.insert(principal.name.clone(), id);
            self.by_hash.extend(principal.key.iter().flat_map(ApiKey::hashes).map(|hash| (hash, id)));
            self.by_home.extend(principal.key.as_ref().map(|key| (key.home, id)));
            self.by_parent.extend(principal.parent().map(|parent| (parent, id)));
            self.by_grant.extend(principal.grants.iter().map(|(scope, _)| (*scope, id)));
            self.principals.insert(id, principal);
        }
    }

    pub(crate) fn children(&self, id: PrincipalId) -> impl Iterator<Item = &Principal> {
        self.by_parent.range((id, 0)..=(id, PrincipalId::MAX)).map(|(_, child)| &self.principals[child])
    }

    /// Whether a scope has a grant, or is the home of a key.
    pub(crate) fn refers_to(&self, scope: ScopeId) -> bool {
        let at = (Some(scope), 0)..=(Some(scope), PrincipalId::MAX);
        self.by_grant.range(at.clone()).chain(self.by_home.range(at)).next().is_some()
    }

    pub(crate) fn invalidate(&mut self) {
        self.generation += 1;
    }

    pub(crate) fn principal(&self, name: &str) -> Option<&Principal> {
        self.get(*self.by_name.get(name)?)
    }

    pub(crate) fn principal_with_token(&self, hash: &TokenHash) -> Option<&Principal> {
        self.get(*self.by_hash.get(hash)?)
    }

    pub(crate) fn principals_after<'a>(
        &'a self,
        name: &str,
    ) -> impl Iterator<Item = &'a Principal> + use<'a> {
        let names = self.by_name.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        names.map(|(_, id)| &self.principals[id])
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) fn granted_at(&self, scope: ScopeId) -> impl Iterator<Item = &Principal> {
        self.by_grant
            .range((Some(scope), 0)..=(Some(scope), PrincipalId::MAX))
            .map(|(_, id)| &self.principals[id])
    }

    pub(crate) fn granted_at_top(&self) -> impl Iterator<Item = &Principal> {
        self.by_grant.range(..=(None, PrincipalId::MAX)).map(|(_, id)| &self.principals[id])
    }

    pub(crate) fn keys_at(&self, home: ScopeId) -> impl Iterator<Item = &Principal> {
        self.by_home
            .range((Some(home), 0)..=(Some(home), PrincipalId::MAX))
            .map(|(_, id)| &self.principals[id])
    }
}
