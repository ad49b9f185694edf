//! Callers and wishes at random.

use quorate_ledger::access::SYSTEM;
use rand::RngExt;
use rand::rngs::StdRng;

use super::oracle::{Oracle, PERMISSIONS};
use super::wish::{Caller, Grant, TOP, Wish};

/// Parents first. "a/bc" begins like "a/b", and is not within it.
pub const PATHS: [&str; 8] = ["a", "a/b", "a/b/c", "a/bc", "a/d", "z", "z/e", "a/d/c"];

const MOVES: [(&str, &str); 4] = [("a/b/c", "a/d/c"), ("a/d/c", "a/b/c"), ("a/b", "a/bc"), ("a/bc", "a/b")];

const KEYS: [&str; 4] = ["k@a", "l@a/b", "m@z", "n"];

const OTHERS: [&str; 3] = ["oidc:o", "group:g", "anonymous"];

const ROLES: [&str; 9] =
    ["consumer", "consumer", "viewer", "auditor", "manager", "admin", "admin", "custom", "custom"];

pub struct Random(pub StdRng);

impl Random {
    pub fn is(&mut self, one_in: u32) -> bool {
        self.0.random_ratio(1, one_in)
    }

    pub fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.0.random_range(0..of.len())]
    }

    pub fn caller(&mut self, oracle: &Oracle) -> Caller {
        let named = |principal| Caller { principal, token: 0, group: None };
        match self.0.random_range(0..12) {
            0..3 => named(SYSTEM),
            3 => named("anonymous"),
            4 | 5 => Caller { group: self.is(2).then_some("g"), ..named("oidc:o") },
            _ => {
                let key = self.pick(&KEYS);
                let token = oracle.old_token_of(key).filter(|_| self.is(4)).or(oracle.token_of(key));
                Caller { token: token.filter(|_| !self.is(16)).unwrap_or(2), ..named(key) }
            }
        }
    }

    pub fn wish(&mut self, oracle: &Oracle, now: u64) -> Wish {
        let (path, key, token) = (self.pick(&PATHS), self.pick(&KEYS), self.0.random_range(3..u64::MAX));
        let end = self.is(4).then(|| now + self.0.random_range(1..30));
        let grant = Grant {
            principal: if self.is(3) { self.pick(&OTHERS) } else { key },
            role: self.pick(&ROLES),
            scope: if self.is(12) { TOP } else { path },
        };
        match self.0.random_range(0..46) {
            0..3 => Wish::Create(path),
            3 => Wish::Delete(self.pick(&PATHS[1..5])),
            4 | 5 => {
                let (from, to) = self.pick(&MOVES);
                Wish::Move(from, to)
            }
            6 => Wish::Label(path),
            7..10 => self.quota(),
            10..17 => self.reserve(),
            17..22 => {
                let recent = Vec::from_iter(oracle.holds().rev().take(5).chain([1]));
                Wish::Release(self.pick(&recent))
            }
            22 => Wish::Compact,
            23..27 => Wish::CreateKey(Grant { principal: key, ..grant }, token, end),
            27 => Wish::RotateKey(key, token, end, token % 3 * 20),
            28 => Wish::RevokeKey(key),
            29..35 => Wish::Grant(grant),
            35..37 => Wish::Revoke(self.existing(oracle).unwrap_or(grant)),
            40..44 => {
                Wish::Wait { scope: path, amount: self.pick(&[1, 10, 20]), confirm_release: self.is(4) }
            }
            44 => Wish::Book(self.pick(&PATHS[4..])),
            45 => Wish::Extend(
                self.pick(&Vec::from_iter(oracle.bookings.keys().copied().chain([1]))),
                now % 1000,
            ),
            37 => self.role(),
            _ => Wish::Batch(vec![self.reserve(), if self.is(2) { self.quota() } else { self.reserve() }]),
        }
    }

    /// The custom role, and each key with a role at the scope in its name, so that much is allowed from the start.
    pub fn furniture(&mut self) -> Vec<Wish> {
        let mut wishes = vec![self.role()];
        for (token, principal) in (3..).zip(KEYS) {
            let scope = principal.split_once('@').map_or(TOP, |(_, scope)| scope);
            let role = self.pick(&["admin", "admin", "manager", "custom"]);
            wishes.push(Wish::CreateKey(Grant { principal, role, scope }, token, None));
        }
        wishes
    }

    fn role(&mut self) -> Wish {
        let chosen = PERMISSIONS.into_iter().filter(|permission| *permission == "check" || !self.is(3));
        Wish::PutRole("custom", chosen.collect())
    }

    fn quota(&mut self) -> Wish {
        Wish::Quota(self.pick(&PATHS), self.0.random_range(1..30))
    }

    fn reserve(&mut self) -> Wish {
        let (first, second) = (self.pick(&PATHS), self.pick(&PATHS));
        let is_two = first != second && first[..1] == second[..1] && self.is(2);
        let scopes = if is_two { vec![first, second] } else { vec![first] };
        let force = self.is(3);
        Wish::Reserve { scopes, amount: if force && !self.is(4) { 30 } else { 1 }, force }
    }

    fn existing(&mut self, oracle: &Oracle) -> Option<Grant> {
        let (principal, role, scope) =
            oracle.grants.iter().nth(self.0.random_range(0..=oracle.grants.len()))?;
        let find = |among: &[&'static str], text: &str| among.iter().copied().find(|known| *known == text);
        let principal = find(&KEYS, principal).or(find(&OTHERS, principal))?;
        Some(Grant { principal, role: find(&ROLES, role)?, scope: find(&PATHS, scope).unwrap_or(TOP) })
    }
}
