//! Who may do what, by path as text and by searching lists. It shares no code with the ledger.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::access::SYSTEM;

use super::wish::{Caller, Grant, TOP, Wish};

pub const PERMISSIONS: [&str; 19] = [
    "check",
    "reserve",
    "settle",
    "refund",
    "book",
    "force",
    "view",
    "events",
    "scopes",
    "quotas",
    "own_limit",
    "grants",
    "export",
    "resources",
    "cluster",
    "backups",
    "alerts",
    "actuals",
    "credits",
];

/// What must come of a wish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expected {
    Unauthenticated,
    /// Refused as something that does not exist.
    Hidden,
    Refused,
    /// The same as for somebody who may do everything.
    Allowed,
}

struct Key {
    token: u64,
    /// The token before the last rotation, and its end.
    old: Option<(u64, u64)>,
    /// Where it is administered.
    home: String,
    expires_at: Option<u64>,
}

struct Hold {
    /// Empty once it is closed.
    lines: Vec<String>,
    /// Whoever sees one of these knows of it.
    known_at: Vec<String>,
}

#[derive(Default)]
pub struct Oracle {
    keys: BTreeMap<&'static str, Key>,
    /// Principal, role and scope.
    pub grants: BTreeSet<(String, String, String)>,
    roles: BTreeMap<&'static str, Vec<&'static str>>,
    holds: BTreeMap<u64, Hold>,
    pub bookings: BTreeMap<u64, String>,
}

fn is_within(path: &str, top: &str) -> bool {
    top == TOP || format!("{path}/").starts_with(&format!("{top}/"))
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').filter(|_| path != TOP).map_or(TOP, |(parent, _)| parent)
}

fn is_key(principal: &str) -> bool {
    !principal.contains(':') && principal != "anonymous"
}

impl Oracle {
    pub fn token_of(&self, key: &str) -> Option<u64> {
        self.keys.get(key).map(|key| key.token)
    }

    pub fn old_token_of(&self, key: &str) -> Option<u64> {
        Some(self.keys.get(key)?.old?.0)
    }

    pub fn holds(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.holds.keys().copied()
    }

    fn role(&self, role: &str) -> &[&'static str] {
        match role {
            "consumer" => &["check", "reserve", "settle"],
            "viewer" => &["check", "view"],
            "auditor" => &["view", "events", "export"],
            "manager" => &["check", "book", "view", "events", "scopes", "quotas", "alerts"],
            "admin" => &PERMISSIONS,
            custom => self.roles.get(custom).map_or(&[], Vec::as_slice),
        }
    }

    /// An `admin` has `own_limit` only at the top.
    fn granted(&self, role: &str, scope: &str) -> Vec<&'static str> {
        let is_withheld = |permission: &str| permission == "own_limit" && role == "admin" && scope != TOP;
        self.role(role).iter().copied().filter(|permission| !is_withheld(permission)).collect()
    }

    fn home_of(&self, name: &str) -> &str {
        self.keys.get(name).map_or(TOP, |key| key.home.as_str())
    }

    /// The roles of a caller, with their scopes.
    fn roles_of(&self, caller: &Caller) -> Vec<(&str, &str)> {
        if caller.principal == SYSTEM {
            return vec![("admin", TOP)];
        }
        let is_own = |principal: &str| {
            principal == caller.principal
                || principal.strip_prefix("group:").is_some_and(|it| Some(it) == caller.group)
        };
        let own = self.grants.iter().filter(|(principal, ..)| is_own(principal));
        own.map(|(_, role, scope)| (role.as_str(), scope.as_str())).collect()
    }

    pub fn has(&self, caller: &Caller, permission: &str, path: &str) -> bool {
        self.roles_of(caller)
            .iter()
            .any(|(role, top)| is_within(path, top) && self.granted(role, top).contains(&permission))
    }

    pub fn sees(&self, caller: &Caller, path: &str) -> bool {
        self.roles_of(caller).iter().any(|(_, top)| is_within(path, top))
    }

    pub fn expect(&self, caller: &Caller, wish: &Wish, now: u64) -> Expected {
        let overlaps = |key: &Key| key.old.is_some_and(|(token, end)| token == caller.token && now < end);
        let is_valid = |key: &Key| {
            (key.token == caller.token || overlaps(key)) && key.expires_at.is_none_or(|end| now < end)
        };
        let is_accepted = match caller.principal {
            "anonymous" => !self.roles_of(caller).is_empty(),
            name => !is_key(name) || self.keys.get(name).is_some_and(is_valid),
        };
        match () {
            () if !is_accepted => Expected::Unauthenticated,
            () if self.is_hidden(caller, wish) => Expected::Hidden,
            () if self.allows(caller, wish) => Expected::Allowed,
            () => Expected::Refused,
        }
    }

    fn is_hidden(&self, caller: &Caller, wish: &Wish) -> bool {
        let is_unseen = |path: &str| path != TOP && !self.sees(caller, path);
        match wish {
            Wish::Create(path) => is_unseen(path) && parent(path) != TOP,
            Wish::Delete(path) | Wish::Move(path, _) | Wish::Label(path) | Wish::Quota(path, _) => {
                is_unseen(path)
            }
            Wish::Wait { scope, .. } | Wish::Book(scope) => is_unseen(scope),
            Wish::Extend(id, _) => !self.sees(caller, self.bookings.get(id).map_or(TOP, String::as_str)),
            Wish::Reserve { scopes, .. } => scopes.iter().any(|path| is_unseen(path)),
            Wish::Release(id) => {
                let mut known_at = self.holds.get(id).into_iter().flat_map(|hold| &hold.known_at);
                !self.sees(caller, TOP) && known_at.all(|path| is_unseen(path))
            }
            Wish::CreateKey(grant, ..) | Wish::Grant(grant) | Wish::Revoke(grant) => is_unseen(grant.scope),
            Wish::RotateKey(..) | Wish::RevokeKey(_) | Wish::PutRole(..) | Wish::Compact | Wish::Batch(_) => {
                false
            }
        }
    }

    fn allows(&self, caller: &Caller, wish: &Wish) -> bool {
        let has = |permission: &str, path: &str| self.has(caller, permission, path);
        let changes = |permission, path| {
            has(permission, parent(path)) || has(permission, path) && has("own_limit", path)
        };
        let gives = |permissions: &[&str], path: &str| {
            has("grants", path) && permissions.iter().all(|it| has(it, path))
        };
        let administers = |key: &str| has("grants", self.home_of(key));
        match wish {
            Wish::Create(path) | Wish::Delete(path) => has("scopes", parent(path)),
            Wish::Move(from, to) => {
                has("scopes", parent(from))
                    && has("scopes", parent(to))
                    && PERMISSIONS.iter().all(|it| !has(it, to) || has(it, from))
            }
            Wish::Label(path) => changes("scopes", path),
            Wish::Quota(path, _) => changes("quotas", path),
            Wish::Reserve { scopes, force, .. } => {
                scopes.iter().all(|path| has("reserve", path) && (!force || has("force", path)))
            }
            Wish::Release(id) => {
                let mut lines = self.holds.get(id).into_iter().flat_map(|hold| &hold.lines);
                self.roles_of(caller).iter().any(|(_, top)| has("settle", top))
                    && lines.all(|path| has("settle", path))
            }
            Wish::Wait { scope, confirm_release, .. } => {
                has("reserve", scope) && (!confirm_release || has("force", &scope[..1]))
            }
            Wish::Book(scope) => has("book", scope),
            Wish::Extend(id, _) => {
                self.roles_of(caller).iter().any(|(_, top)| has("book", top))
                    && self.bookings.get(id).is_none_or(|scope| has("book", scope))
            }
            Wish::Compact => has("cluster", TOP),
            Wish::CreateKey(Grant { principal, role, scope }, ..) => {
                gives(&self.granted(role, scope), scope)
                    && has("grants", principal.split_once('@').map_or(TOP, |(_, at)| at))
            }
            Wish::RotateKey(key, ..) | Wish::RevokeKey(key) => {
                let mut grants = self.grants.iter().filter(|(principal, ..)| principal == key);
                administers(key) && grants.all(|(_, role, scope)| gives(&self.granted(role, scope), scope))
            }
            Wish::Revoke(grant)
                if grant.principal == caller.principal
                    && grant.principal.contains(':')
                    && grant.scope != TOP =>
            {
                true
            }
            Wish::Grant(Grant { principal, role, scope })
            | Wish::Revoke(Grant { principal, role, scope }) => {
                gives(&self.granted(role, scope), scope)
                    && if is_key(principal) {
                        administers(principal)
                    } else {
                        *principal != "anonymous" || has("grants", TOP)
                    }
            }
            Wish::PutRole(role, permissions) => gives(permissions, TOP) && gives(self.role(role), TOP),
            Wish::Batch(wishes) => wishes.iter().all(|wish| self.allows(caller, wish)),
        }
    }

    /// Takes note of a wish that was carried out, with this as its last revision.
    pub fn follow(&mut self, wish: &Wish, revision: u64, now: u64) {
        let stored =
            |grant: &Grant| (grant.principal.to_owned(), grant.role.to_owned(), grant.scope.to_owned());
        match wish {
            Wish::Create(_) | Wish::Label(_) | Wish::Quota(..) | Wish::Compact | Wish::Extend(..) => {}
            Wish::Book(scope) => self.bookings.extend([(revision, (*scope).into())]),
            &Wish::Wait { scope, amount, .. } => {
                self.follow(&Wish::Reserve { scopes: vec![scope], amount, force: false }, revision, now);
            }
            Wish::Delete(gone) => {
                self.grants.retain(|(.., scope)| !is_within(scope, gone));
                self.holds.values_mut().for_each(|hold| hold.known_at.retain(|path| !is_within(path, gone)));
                self.keys
                    .values_mut()
                    .filter(|key| is_within(&key.home, gone))
                    .for_each(|key| key.home = parent(gone).into());
            }
            Wish::Move(from, to) => {
                let moved = |path: &mut String| {
                    if is_within(path, from) {
                        path.replace_range(..from.len(), to);
                    }
                };
                let mut grants = Vec::from_iter(std::mem::take(&mut self.grants));
                grants.iter_mut().for_each(|(.., scope)| moved(scope));
                self.grants.extend(grants);
                self.keys.values_mut().for_each(|key| moved(&mut key.home));
                self.holds
                    .values_mut()
                    .flat_map(|hold| hold.lines.iter_mut().chain(&mut hold.known_at))
                    .chain(self.bookings.values_mut())
                    .for_each(moved);
            }
            Wish::Reserve { scopes, .. } => {
                let lines = Vec::from_iter(scopes.iter().copied().map(String::from));
                self.holds.insert(revision, Hold { known_at: lines.clone(), lines });
            }
            Wish::Release(id) => {
                let hold = self.holds.get_mut(id).expect("it was reserved");
                let lines = std::mem::take(&mut hold.lines);
                let mut common = lines[0].as_str();
                while !lines.iter().all(|line| is_within(line, common)) {
                    common = parent(common);
                }
                hold.known_at = vec![common.into()];
            }
            Wish::CreateKey(grant, token, expires_at) => {
                self.keys.insert(
                    grant.principal,
                    Key { token: *token, old: None, home: grant.scope.into(), expires_at: *expires_at },
                );
                self.grants.insert(stored(grant));
            }
            Wish::RotateKey(key, token, expires_at, overlap) => {
                let key = self.keys.get_mut(key).expect("it was made");
                key.old = Some((key.token, key.expires_at.unwrap_or(u64::MAX).min(now + overlap)));
                (key.token, key.expires_at) = (*token, expires_at.or(key.expires_at));
            }
            Wish::RevokeKey(key) => {
                self.keys.remove(key);
                self.grants.retain(|(principal, ..)| principal != key);
            }
            Wish::Grant(grant) => self.grants.extend([stored(grant)]),
            Wish::Revoke(grant) => self.grants.retain(|other| *other != stored(grant)),
            Wish::PutRole(role, permissions) => self.roles.extend([(*role, permissions.clone())]),
            Wish::Batch(wishes) => {
                let first = revision + 1 - wishes.len() as u64;
                (first..).zip(wishes).for_each(|(revision, wish)| self.follow(wish, revision, now));
            }
        }
    }
}
