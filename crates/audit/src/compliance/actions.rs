//! Findings of single events: uses of force, and changes of access.

use quorate_ledger::access::{ANONYMOUS, Principal};
use quorate_ledger::{Path, State};
use quorate_proto::v1;
use quorate_proto::v1::access_changed::Change;
use quorate_proto::v1::batch_command::Command;
use quorate_proto::v1::event::Body;

use super::report::{Check, Finding, Findings};
use super::{Query, TOP};

/// Takes in an event of the window. `state` is that before its log entry, if it can be rebuilt.
pub(super) fn take(query: &Query, event: &v1::Event, state: Option<&State>, findings: &mut Findings) {
    if let Some(finding) = forced(query, event) {
        findings.add(Check::ForcedGrants, finding);
    }
    if let Some(mut finding) = access(query, event, state) {
        // With a state, the time that the grant lasted is the violation.
        finding.violation &= state.is_none();
        findings.add(Check::Access, finding);
    }
    if state.is_none() {
        self_evident(query, event, findings);
    }
}

fn overruns(event: &v1::Event) -> &[v1::Overrun] {
    match &event.body {
        Some(Body::Reserved(body)) => &body.overruns,
        Some(Body::Committed(body)) => &body.overruns,
        Some(Body::Consumed(body)) => &body.overruns,
        Some(Body::Resized(body)) => &body.overruns,
        Some(Body::LeaseReported(body)) => &body.overruns,
        Some(Body::ScopeMoved(body)) => &body.overruns,
        _ => &[],
    }
}

fn overrun_text(blocking: &v1::Blocking) -> String {
    let v1::Blocking { scope, resource, limit, shortfall, .. } = blocking;
    format!("over the limit {limit} of {scope}:{resource} by {shortfall}")
}

fn forced(query: &Query, event: &v1::Event) -> Option<Finding> {
    let has_force = match event.command.as_ref().and_then(|command| command.command.as_ref()) {
        Some(Command::Commit(commit)) => commit.force,
        Some(Command::Consume(consume)) => consume.force,
        _ => false,
    };
    let body = event.body.as_ref()?;
    let by_force = overruns(event).iter().filter(|overrun| overrun.reason() == v1::OverrunReason::Forced);
    let actual_of = event.itemization.as_ref().map_or(0, |itemization| itemization.hold_id);
    let (kind, what) = match body {
        Body::Reserved(reserved) if reserved.forced => ("reserved", format!("hold {}", reserved.hold_id)),
        Body::Committed(committed) if has_force => {
            ("committed", format!("the commit of hold {}", committed.hold_id))
        }
        // A gateway settles every call this way, so only those over a limit are findings.
        Body::Consumed(_) if actual_of > 0 && by_force.clone().next().is_some() => {
            ("actual_use", format!("the actual use of hold {actual_of}"))
        }
        Body::Consumed(_) if has_force => ("consumed", "a spend".to_owned()),
        Body::ScopeMoved(moved) if moved.forced => ("scope_moved", format!("the move from {}", moved.from)),
        _ if !event.broken_booking_ids.is_empty() => ("bookings_broken", "a change of a limit".to_owned()),
        _ => return None,
    };
    let mut effects: Vec<_> =
        by_force.clone().filter_map(|overrun| overrun.blocking.as_ref()).map(overrun_text).collect();
    effects.extend(event.broken_booking_ids.iter().map(|id| format!("over booking {id}")));
    let violation = !effects.is_empty();
    let detail = match violation {
        true => format!("{what} was forced {}", effects.join(", ")),
        false => format!("{what} asked for force, and did not need it"),
    };
    if let Body::ScopeMoved(moved) = body {
        let finding = Finding {
            violation,
            scope_id: Some(moved.scope_id),
            ..Finding::of(event, kind, &moved.to, detail)
        };
        return query.concerns(&moved.to).then_some(finding);
    }
    // The scope that asked lies deepest; of its resources, one that went over says most.
    let quota = event.touched.iter().filter(|quota| query.contains(&quota.scope)).max_by_key(|quota| {
        (by_force.clone().any(|overrun| overrun.resource_id == quota.resource_id), quota.scope.len())
    })?;
    Some(Finding { violation, ..Finding::at(event, kind, quota, detail) })
}

fn access(query: &Query, event: &v1::Event, state: Option<&State>) -> Option<Finding> {
    let Some(Body::AccessChanged(changed)) = &event.body else { return None };
    // A key whose grants are not known may reach the subtree.
    let may_reach = |name: &str| {
        state.is_none_or(|state| {
            state.principal(name).is_none_or(|principal: &Principal| {
                state.grants_of(principal).any(|(path, _)| query.concerns(path.map_or(TOP, Path::as_str)))
            })
        })
    };
    let change = changed.change.as_ref()?;
    let (kind, scope, detail) = match change {
        Change::InitAuth(init) => {
            let open = if init.keep_open { " and anonymous" } else { "" };
            (
                "init_auth",
                TOP,
                format!("authentication was turned on, with the role admin for {}{open}", init.name),
            )
        }
        Change::CreateApiKey(key) => (
            "create_api_key",
            key.scope.as_str(),
            format!("the key {} was created with the role {}", key.name, key.role),
        ),
        Change::RotateApiKey(key) if may_reach(&key.name) => {
            let overlap = match key.overlap_ms {
                0 => String::new(),
                ms => format!(", with an overlap of {}", quorate_describe::span_text(ms)),
            };
            ("rotate_api_key", TOP, format!("the key {} was rotated{overlap}", key.name))
        }
        Change::RevokeApiKey(key) if key.cascade && may_reach(&key.name) => {
            ("revoke_api_key", TOP, format!("the key {} was revoked, with the keys that it made", key.name))
        }
        Change::RevokeApiKey(key) if may_reach(&key.name) => {
            ("revoke_api_key", TOP, format!("the key {} was revoked", key.name))
        }
        Change::RotateApiKey(_) | Change::RevokeApiKey(_) => return None,
        Change::GrantRole(grant) => (
            "grant_role",
            grant.scope.as_str(),
            format!("{} was granted the role {}", grant.principal, grant.role),
        ),
        Change::RevokeRole(grant) => {
            ("revoke_role", grant.scope.as_str(), format!("{} lost the role {}", grant.principal, grant.role))
        }
        Change::PutRole(role) => {
            ("put_role", TOP, format!("the role {} was set to: {}", role.name, role.permissions.join(", ")))
        }
        Change::DeleteRole(role) => ("delete_role", TOP, format!("the role {} was deleted", role.name)),
    };
    // Each shows that there was access without authentication, just before it or after it.
    let violation = match change {
        Change::InitAuth(_) => true,
        Change::GrantRole(grant) => grant.principal == ANONYMOUS,
        Change::RevokeRole(grant) => grant.principal == ANONYMOUS,
        _ => false,
    };
    query.concerns(scope).then(|| Finding { violation, ..Finding::of(event, kind, scope, detail) })
}

/// The violations that an event proves without a state, although not how long they lasted.
fn self_evident(query: &Query, event: &v1::Event, findings: &mut Findings) {
    for overrun in overruns(event) {
        if let Some(blocking) = &overrun.blocking
            && query.contains(&blocking.scope)
            && matches!(
                blocking.rule(),
                v1::Rule::HardLimit | v1::Rule::PeriodLimit | v1::Rule::BurstLimit | v1::Rule::BurstEnded
            )
        {
            let finding = Finding {
                violation: true,
                scope_id: Some(overrun.scope_id),
                resource: blocking.resource.clone(),
                ..Finding::of(event, "over_limit", &blocking.scope, overrun_text(blocking))
            };
            findings.add(Check::OverLimit, finding);
        }
    }
    let Some(Body::QuotaSet(set)) = &event.body else { return };
    let mode = match set.policy.as_ref().map(v1::Policy::enforcement) {
        Some(v1::Enforcement::Warn) => "warn",
        Some(v1::Enforcement::Shadow) => "shadow",
        Some(v1::Enforcement::Off) => "off",
        _ => return,
    };
    for quota in event.touched.iter().filter(|quota| query.contains(&quota.scope)) {
        let finding = Finding::at(event, "unenforced", quota, format!("enforcement was set to {mode}"));
        findings.add(Check::Enforcement, Finding { violation: true, ..finding });
    }
}
