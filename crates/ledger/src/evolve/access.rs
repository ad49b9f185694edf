//! Folding changes of API keys, grants and roles.

use std::collections::BTreeSet;

use quorate_base::planted::{Bug, planted};

use crate::access::{ADMIN, ANONYMOUS, ApiKey, Permissions, Principal, PrincipalName};
use crate::command::{AccessChange, Assignment, NewKey};
use crate::decide::access::grant_of;
use crate::outcome::{MAX_NOTES, Note};
use crate::state::{Row, RowKey};
use crate::value::time_text;
use crate::{Name, Path, ScopeId, State, rules};

impl State {
    pub(crate) fn fold_access(&mut self, change: &AccessChange, signed: &str) {
        let now = self.time;
        let stored = |state: &Self, role: &Name, scope: &Option<Path>| {
            grant_of(state, role, scope.as_ref()).expect("it was decided")
        };
        let api_key = |key: &NewKey, home, origin| ApiKey {
            origin,
            hash: key.hash,
            home,
            created_at: now,
            expires_at: key.expires_at,
            previous: None,
        };
        match change {
            AccessChange::Init { key, keep_open } => {
                self.change_roles(|_| {});
                let admin = Name::parse(ADMIN).expect("it is a name");
                self.fold_access(&AccessChange::CreateKey(key.clone(), admin.clone(), None), signed);
                if *keep_open {
                    let principal = PrincipalName::parse("", ANONYMOUS).expect("it is a principal");
                    self.fold_access(
                        &AccessChange::Grant(Assignment { principal, role: admin, scope: None }),
                        signed,
                    );
                }
            }
            AccessChange::CreateKey(key, role, scope) => {
                let grant = stored(self, role, scope);
                let origin = self.has(rules::KEY_ORIGINS).then(|| self.origin_of_new_key(signed));
                self.change_principal(&key.name, |principal| {
                    principal.key = Some(api_key(key, grant.0, origin));
                    principal.grants.insert(grant);
                });
            }
            AccessChange::RotateKey(key) => self.rotate_key(key, 0),
            AccessChange::RotateKeyOverlapping(key, overlap_ms) => self.rotate_key(key, *overlap_ms),
            AccessChange::RevokeKey(name) => self.revoke_key(name),
            AccessChange::RevokeKeyCascading(name) => {
                let family = self.directory.key_family(name);
                self.note_revoked(&family[1..]);
                family.iter().rev().for_each(|key| self.revoke_key(key));
            }
            AccessChange::Grant(Assignment { principal, role, scope }) => {
                let grant = stored(self, role, scope);
                self.change_principal(principal, |principal| principal.grants.extend([grant]));
            }
            AccessChange::Revoke(_) if planted(Bug::RevokedGrantStays) => {}
            AccessChange::Revoke(Assignment { principal, role, scope }) => {
                let grant = stored(self, role, scope);
                self.change_principal(principal, |principal| {
                    principal.grants.retain(|other| *other != grant);
                });
            }
            AccessChange::PutRole(name, permissions) => {
                self.change_roles(|roles| roles.extend([(name.clone(), *permissions)]));
            }
            AccessChange::DeleteRole(name) => {
                self.change_roles(|roles| roles.retain(|other, _| other != name));
            }
        }
    }

    /// An overlap revives no expired token, and outlasts neither expiry.
    fn rotate_key(&mut self, new: &NewKey, overlap_ms: u64) {
        let (now, mut texts) = (self.time, Vec::new());
        self.change_principal(&new.name, |principal| {
            let key = principal.key.as_mut().expect("only a key is rotated");
            texts.extend(key.expires_at.filter(|_| new.expires_at.is_none()).map(|end| {
                format!(
                    "the new token expires at {}, as the old one; --expires sets another time",
                    time_text(end)
                )
            }));
            texts.extend(key.previous.filter(|(_, end)| *end > now).map(|(_, end)| {
                format!("the token before the old one stops working now, instead of at {}", time_text(end))
            }));
            let end = key
                .expires_at
                .into_iter()
                .chain(new.expires_at)
                .fold(now.saturating_add(overlap_ms), u64::min);
            key.previous = (end > now).then_some((key.hash, end));
            (key.hash, key.created_at, key.expires_at) = (new.hash, now, new.expires_at.or(key.expires_at));
        });
        let notes = texts.into_iter().map(|text| (self.revision, Note { scope: None, text }));
        self.notes.extend(notes.take(MAX_NOTES.saturating_sub(self.notes.len())));
    }

    fn change_roles(&mut self, change: impl FnOnce(&mut std::collections::BTreeMap<Name, Permissions>)) {
        self.mark(RowKey::Globals);
        change(self.globals.roles.get_or_insert_default());
        self.directory.invalidate();
    }

    /// One without a key or a grant has no row.
    fn change_principal(&mut self, name: &PrincipalName, change: impl FnOnce(&mut Principal)) {
        let id = if name.as_str() == ANONYMOUS { 0 } else { self.revision };
        let new = || Principal { id, name: name.clone(), key: None, grants: BTreeSet::new() };
        let mut principal = self.principal(name.as_str()).cloned().unwrap_or_else(new);
        change(&mut principal);
        principal.grants.retain(|(scope, _)| scope.is_none_or(|id| self.path_of(id).is_some()));
        self.mark(RowKey::Principal(principal.id));
        let is_empty = principal.key.is_none() && principal.grants.is_empty();
        self.directory.set(principal.id, (!is_empty).then_some(principal));
    }

    /// Hands the keys of a scope that is being deleted to its parent, whose administrators had them already.
    pub(crate) fn rehome_keys(&mut self, scope: ScopeId) {
        let parent = self.scope(scope).parent;
        for mut principal in self.directory.keys_at(scope).cloned().collect::<Vec<_>>() {
            principal.key.as_mut().expect("only a key has a home").home = parent;
            self.write(Row::Principal(principal));
        }
    }

    /// Its children go to its parent, or revoking a key in between would hide them from a cascade.
    fn revoke_key(&mut self, name: &PrincipalName) {
        let key = self.principal(name.as_str()).expect("a revoked key was there");
        let (parent, children) = (key.parent(), self.directory.children(key.id));
        for child in children.map(|child| child.name.clone()).collect::<Vec<_>>() {
            self.change_principal(&child, |child| {
                child
                    .key
                    .iter_mut()
                    .flat_map(|key| &mut key.origin)
                    .for_each(|origin| origin.parent = parent);
            });
        }
        self.change_principal(name, |key| (key.key, key.grants) = Default::default());
    }

    /// Adds a note to the event that is being folded.
    pub(crate) fn note(&mut self, scope: ScopeId, text: String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push((self.revision, Note { scope: Some(self.scope(scope).path.clone()), text }));
        }
    }

    /// The caller administers all of them.
    fn note_revoked(&mut self, keys: &[PrincipalName]) {
        let names: Vec<&str> = keys.iter().take(MAX_NOTES).map(PrincipalName::as_str).collect();
        let more = if keys.len() > names.len() {
            format!(", and {} more", keys.len() - names.len())
        } else {
            String::new()
        };
        if !names.is_empty() && self.notes.len() < MAX_NOTES {
            self.notes.push((
                self.revision,
                Note { scope: None, text: format!("these keys go with it: {}{more}", names.join(", ")) },
            ));
        }
    }
}
