//! S9: no effect without permission. Keys and grants are followed through the events, with none of the ledger's code.

use std::collections::{BTreeMap, BTreeSet};

use quorate::client::v1::Event;
use quorate::client::v1::access_changed::Change;
use quorate::client::v1::batch_command::Command;
use quorate::client::v1::event::Body;
use uuid::Uuid;

use super::{Verdict, command};
use crate::tenants::is_by_tenant;
use crate::trace;

/// Every event of a tenant had a valid token, and a grant unless it is a rejection. What was acknowledged to them,
/// revocations included, is there once.
pub fn check(events: &[Event], acknowledged: &[(Uuid, u64)]) -> Verdict {
    let mut directory = Directory::default();
    let mut done = BTreeMap::new();
    for event in events.iter().filter(|event| is_by_tenant(event)) {
        directory
            .judge(event)
            .map_err(|problem| format!("violates S9: revision {}: {problem}", event.revision))?;
        if directory.follow(event) && done.insert(event.request_id.as_str(), event.revision).is_some() {
            return Err(format!("revision {}: {} took effect twice", event.revision, event.request_id));
        }
    }
    trace::line(format_args!("auditor: {} commands of tenants had permission", done.len()));
    match acknowledged.iter().find(|(id, revision)| done.get(id.to_string().as_str()) != Some(revision)) {
        Some((id, revision)) => Err(format!("lost: {id}, which was acknowledged with revision {revision}")),
        None if directory.holds.is_empty() => Err("no tenant has reserved anything".to_owned()),
        None => Ok(()),
    }
}

#[derive(Default)]
struct Directory<'a> {
    /// The hash of the token of each key.
    tokens: BTreeMap<&'a str, &'a str>,
    /// Principal, role and scope.
    grants: BTreeSet<(&'a str, &'a str, &'a str)>,
    /// The scopes of the lines of each hold.
    holds: BTreeMap<u64, Vec<&'a str>>,
}

impl<'a> Directory<'a> {
    fn judge(&self, event: &Event) -> Verdict {
        let who = event.principal.as_str();
        if matches!(command(event), Some(Command::InitAuth(_))) {
            return Ok(());
        }
        // "anonymous" may do everything, so no call with a token must pass for one of its own.
        if who != event.actor {
            return Err(format!("{} has asked, and {who:?} is recorded", event.actor));
        }
        if self.tokens.get(who).map(|hash| &hash[..16]) != Some(&event.credential) {
            return Err(format!("the token of {who} is not valid"));
        }
        let needs = |roles: &[&str], scope: &str| {
            let covers = |top: &str| top == "/" || format!("{scope}/").starts_with(&format!("{top}/"));
            let allows = |(principal, role, top): &(&str, &str, &str)| {
                *principal == who && (*role == "admin" || roles.contains(role)) && covers(top)
            };
            if self.grants.iter().any(allows) {
                Ok(())
            } else {
                Err(format!("{who} lacks a grant at {scope}"))
            }
        };
        match (&event.body, command(event)) {
            (Some(Body::Rejected(_)), _) => Ok(()),
            (Some(Body::Reserved(reserved)), _) => {
                let roles: &[&str] = if reserved.forced { &[] } else { &["consumer"] };
                reserved.lines.iter().try_for_each(|line| needs(roles, &line.scope))
            }
            (Some(Body::Released(released)), _) => match self.holds.get(&released.hold_id) {
                Some(scopes) => scopes.iter().try_for_each(|scope| needs(&["consumer"], scope)),
                None => needs(&[], "/"),
            },
            (_, Some(Command::SetQuota(set))) => {
                let parent = set.scope.rsplit_once('/').map_or("", |(parent, _)| parent);
                needs(&["manager"], parent).or_else(|_| needs(&[], &set.scope))
            }
            _ => needs(&[], "/"),
        }
    }

    /// Returns whether the command was carried out.
    fn follow(&mut self, event: &'a Event) -> bool {
        match &event.body {
            Some(Body::Rejected(_)) => return false,
            Some(Body::Reserved(reserved)) => {
                self.holds.insert(reserved.hold_id, reserved.lines.iter().map(|line| &*line.scope).collect());
            }
            Some(Body::AccessChanged(changed)) => {
                changed.change.iter().for_each(|change| self.change(change));
            }
            _ => {}
        }
        true
    }

    fn change(&mut self, change: &'a Change) {
        match change {
            Change::InitAuth(init) => {
                self.tokens.insert(&init.name, &init.token_hash);
                self.grants.insert((&init.name, "admin", "/"));
            }
            Change::CreateApiKey(key) => {
                self.tokens.insert(&key.name, &key.token_hash);
                self.grants.insert((&key.name, &key.role, &key.scope));
            }
            Change::RotateApiKey(key) => {
                self.tokens.insert(&key.name, &key.token_hash);
            }
            Change::RevokeApiKey(key) => {
                self.tokens.remove(key.name.as_str());
                self.grants.retain(|(principal, ..)| *principal != key.name);
            }
            Change::GrantRole(grant) => {
                self.grants.insert((&grant.principal, &grant.role, &grant.scope));
            }
            Change::RevokeRole(grant) => {
                self.grants.remove(&(&*grant.principal, &*grant.role, &*grant.scope));
            }
            Change::PutRole(_) | Change::DeleteRole(_) => unreachable!("tenants have shipped roles"),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate::client::v1;

    use super::*;

    const HASH: &str = "0123456789abcdef0123";

    fn reserve(scopes: &[&str]) -> Event {
        let line = |scope: &&str| v1::EventLine { scope: (*scope).into(), ..Default::default() };
        let reserved = v1::Reserved { lines: scopes.iter().map(line).collect(), ..Default::default() };
        Event {
            actor: "ci".into(),
            principal: "ci".into(),
            credential: HASH[..16].into(),
            body: Some(Body::Reserved(reserved)),
            ..Default::default()
        }
    }

    fn judge(later: Option<Change>, event: &Event) -> Verdict {
        let (name, token_hash, role, scope) = ("ci".into(), HASH.into(), "consumer".into(), "a/b".into());
        let key = Change::CreateApiKey(v1::CreateApiKeyRequest {
            name,
            token_hash,
            role,
            scope,
            ..Default::default()
        });
        let mut directory = Directory::default();
        [&key].into_iter().chain(&later).for_each(|change| directory.change(change));
        directory.judge(event)
    }

    #[test]
    fn a_line_outside_the_grants_is_caught() {
        assert_eq!(judge(None, &reserve(&["a/b", "a/b/c"])), Ok(()));
        assert_eq!(judge(None, &reserve(&["a/b", "a/bc"])), Err("ci lacks a grant at a/bc".into()));
    }

    #[test]
    fn an_effect_after_a_revocation_or_a_rotation_is_caught() {
        let (principal, role, scope) = ("ci".into(), "consumer".into(), "a/b".into());
        let revoke =
            Change::RevokeRole(v1::RevokeRoleRequest { principal, role, scope, ..Default::default() });
        assert_eq!(judge(Some(revoke), &reserve(&["a/b"])), Err("ci lacks a grant at a/b".into()));
        let (name, token_hash) = ("ci".into(), "f".repeat(64));
        let rotate = Change::RotateApiKey(v1::RotateApiKeyRequest { name, token_hash, ..Default::default() });
        assert_eq!(judge(Some(rotate), &reserve(&["a/b"])), Err("the token of ci is not valid".into()));
    }
}
