//! What happened, for people.

use std::fmt::Write;

use quorate_ledger::access::Identity;
use quorate_ledger::event::{EventLine, HoldAfter, Overrun, OverrunReason, Touched, TransferSide};
use quorate_ledger::tree::{Account, ClockKind};
use quorate_ledger::*;

use super::super::Result;
use super::outcome::{blocked, explain};
use super::{
    access, automation, counters, joined, labelled, limit, over_time, place, policy_text, ruled, scheduled,
    sharing, tagged, time,
};

pub fn event(output: &mut String, state: &State, event: &Event) -> Result<()> {
    let part = event.part.map_or(String::new(), |part| format!(", part {} of {}", part.index + 1, part.of));
    let by = match event.cause.request().map(|(.., actor)| Identity::of(actor).1.principal) {
        None => " by time".into(),
        Some("") => String::new(),
        Some(principal) => format!(" by {principal}"),
    };
    writeln!(output, "event {}{by}{part}: {}", event.revision, body(state, event))?;
    if let Body::QuotaTransferred { from, to, resource, .. } = &event.body {
        writeln!(output, "    {}", side(state, from, *resource))?;
        writeln!(output, "    {}", side(state, to, *resource))?;
    }
    if let Body::ScheduleFailed { rejection, .. } = &event.body {
        let (head, lines) = explain(rejection);
        writeln!(output, "    {head}: {}", lines.join("; "))?;
    }
    for line in over_time::details(state, &event.details) {
        writeln!(output, "    {line}")?;
    }
    for overrun in overruns(&event.body) {
        writeln!(output, "    {}", over(state, overrun))?;
    }
    for touched in &event.touched {
        let account = state.scope(touched.scope).account(touched.resource).expect("it was touched just now");
        check_touched(touched, account);
        writeln!(output, "    {}", counters(state, touched.scope, account, event.time))?;
    }
    Ok(())
}

/// An event with its invoice data in place of its counters. A rejection is in the outcome already.
pub fn itemized(output: &mut String, state: &State, event: &Event) -> Result<()> {
    if !matches!(event.body, Body::Rejected { .. }) {
        writeln!(output, "event {}: {}", event.revision, body(state, event).trim_end())?;
    }
    for item in &event.details.items {
        let name = &state.resource(item.key.priced).name;
        writeln!(output, "    {} {name} × {} = {}", item.quantity, item.unit_price, item.cost)?;
    }
    if let Some(reported) = &event.details.reported {
        writeln!(output, "    reported {} + {}%", reported.base, reported.markup)?;
    }
    for payment in &event.details.payments {
        writeln!(
            output,
            "    credits of {} paid {}",
            place(state, payment.scope, payment.resource),
            payment.amount
        )?;
    }
    Ok(())
}

/// What the event says is what the state has now.
fn check_touched(touched: &Touched, account: &Account) {
    let clocks = account.quota.as_ref().map(Quota::clocks).unwrap_or_default();
    assert_eq!((touched.used, touched.held), (account.used, account.held));
    assert_eq!((touched.sequence, touched.clocks), (account.sequence, clocks));
}

fn overruns(body: &Body) -> &[Overrun] {
    match body {
        Body::Reserved(reserved) => &reserved.overruns,
        Body::Committed { overruns, .. } | Body::Resized { overruns, .. } => overruns,
        Body::ScopeMoved { overruns, .. } => overruns,
        Body::Consumed(spend) => &spend.overruns,
        _ => &[],
    }
}

/// The client has read of all but SHADOW in the warnings.
fn over(state: &State, overrun: &Overrun) -> String {
    let place = place(state, overrun.scope, overrun.resource);
    match overrun.reason {
        OverrunReason::Warn => format!("granted by WARN of {place}"),
        OverrunReason::Forced => format!("granted by force at {place}"),
        OverrunReason::Soft => format!("over the soft limit of {place}"),
        OverrunReason::Shadow => format!("granted by SHADOW of {}", blocked(&overrun.blocking)),
    }
}

fn body(state: &State, event: &Event) -> String {
    match &event.body {
        Body::ScopeCreated { scope, path, kind, labels, rules } => {
            format!("scope {} made: {path}, {kind}{}{}", scope.0, labelled(labels), ruled(rules.as_ref()))
        }
        Body::ScopeUpdated { path, labels, rules, .. } => {
            format!("scope {path} updated{}{}", labelled(labels), ruled(rules.as_ref()))
        }
        Body::ScopeMoved { scope, from, to, forced, .. } => {
            let force = if *forced { " by force" } else { "" };
            format!("scope {} moved{force}: {from} → {to}", scope.0)
        }
        Body::ScopeDeleted { scope, path, below } => {
            let below = joined(below, |scope| scope.0.to_string());
            let below = if below.is_empty() { below } else { format!(", with {below}") };
            format!("scope {} deleted: {path}{below}", scope.0)
        }
        Body::ResourceRegistered { id, resource } => format!(
            "resource {} registered: {} in {}, {} decimals, {:?}",
            id.0, resource.name, resource.unit, resource.decimals, resource.kind
        ),
        Body::ResourceUpdated(raised) => {
            format!(
                "resource {} updated: {}, {} → {} decimals",
                raised.id.0, raised.name, raised.previous, raised.decimals
            )
        }
        Body::ResourceDeleted { id, name } => format!("resource {} deleted: {name}", id.0),
        Body::OperationRecorded(operation) => {
            format!("recorded {:?} of node {}", operation.kind, operation.node_id)
        }
        Body::ClusterSettingsUpdated { settings, previous } => {
            let changes = settings.iter().map(|(setting, value)| {
                format!("{} {value} (was {})", setting.field(), previous.get(setting))
            });
            format!("settings: {}", changes.collect::<Vec<_>>().join(", "))
        }
        Body::TemplatePut { template } => {
            format!("template {} is now version {}", template.name, template.version)
        }
        Body::TemplateApplied { path, template, version, quotas, .. } => {
            let versions = joined(quotas, |(id, version)| format!("{} {version}", state.resource(*id).name));
            format!("template {template} version {version} applied to {path}; quota versions: {versions}")
        }
        Body::TimeRefused { clock, node } => {
            format!("the clock of node {node} was not believed: it said {}", time(*clock))
        }
        Body::EventsCompacted { through, previous } => {
            format!("events up to {through} removed; up to {previous} they were before")
        }
        Body::ClusterUpgraded { version, previous, reopened_from_ms, raised, monthly_tiers } => {
            let raised: String = raised
                .iter()
                .map(|raised| format!("; {} at {} decimals", raised.name, raised.decimals))
                .collect();
            let reopened = reopened_from_ms.map(|ms| format!("; request ids reopened from {}", time(ms)));
            let tiers = if *monthly_tiers { "; a new ledger" } else { "" };
            format!("cluster version {previous} → {version}{raised}{tiers}{}", reopened.unwrap_or_default())
        }
        Body::EpochStarted { epoch, id, cause } => format!("epoch {epoch} with the id {id}, by {cause:?}"),
        Body::Automation(event) => automation::event(event),
        Body::Queue(queue) => sharing::event(queue),
        Body::QueueScanned(scanned) => sharing::scanned(scanned),
        Body::AccessChanged(change) => access::change(change),
        Body::Rejected { command, .. } => format!("{command} rejected"),
        Body::Unchanged { command, version } => format!("{command} changed nothing, version {version}"),
        Body::Reserved(_)
        | Body::Committed { .. }
        | Body::Released { .. }
        | Body::Expired { .. }
        | Body::Renewed { .. }
        | Body::CostStarted { .. }
        | Body::LeaseReported { .. }
        | Body::Resized { .. } => hold_body(event),
        body => over_time::body(state, body).unwrap_or_else(|| policy_body(state, event)),
    }
}

fn policy_body(state: &State, event: &Event) -> String {
    match &event.body {
        Body::QuotaSet { scope, resource, policy, version, previous, drain, scheduled } => {
            let before = previous.as_ref().map_or("no quota".into(), policy_text);
            let scheduled = scheduled.map_or(String::new(), |id| format!(" as scheduled by {id}"));
            let place = place(state, *scope, *resource);
            let now = policy_text(policy);
            let exceptions = event.details.exceptions.as_ref();
            let exceptions =
                exceptions.map(|it| format!("; exceptions [{}]", it.names().collect::<Vec<_>>().join(", ")));
            let rest = drained(*drain) + &exceptions.unwrap_or_default();
            format!("quota {place} set{scheduled}: {before} → {now}, version {version}{rest}")
        }
        Body::QuotaDeleted { scope, resource, version, previous } => {
            let previous = policy_text(previous);
            format!("quota {} deleted: it was {previous}; version {version}", place(state, *scope, *resource))
        }
        Body::QuotaLocked { scope, resource, lock, version } => format!(
            "quota {} locked by {:?}: {}, version {version}",
            place(state, *scope, *resource),
            lock.actor,
            lock.reason
        ),
        Body::QuotaUnlocked { scope, resource, version } => {
            format!("quota {} unlocked, version {version}", place(state, *scope, *resource))
        }
        Body::QuotaScheduled { scope, resource, item, version, drain } => format!(
            "quota {} scheduled: {}, version {version}{}",
            place(state, *scope, *resource),
            scheduled(item),
            drained(*drain)
        ),
        Body::ScheduleCancelled { scope, resource, id, version, drain } => format!(
            "schedule {id} of {} cancelled, version {version}{}",
            place(state, *scope, *resource),
            drained(*drain)
        ),
        Body::ScheduleFailed { scope, resource, id, version, .. } => {
            format!("schedule {id} of {} failed, version {version}", place(state, *scope, *resource))
        }
        Body::OverrideSwitched { scope, resource, id, active, limit: now, version, drain } => format!(
            "override {id} of {} {}: the limit is {}, version {version}{}",
            place(state, *scope, *resource),
            if *active { "begins" } else { "ends" },
            limit(*now),
            drained(*drain)
        ),
        Body::ClockEnded { scope, resource, clock } => {
            let clock = match clock {
                ClockKind::Grace => "grace",
                ClockKind::Burst => "burst",
            };
            format!("the {clock} of {} is over", place(state, *scope, *resource))
        }
        Body::QuotaTransferred { from, to, amount, until, .. } => {
            let until = until.map_or(String::new(), |until| format!(" until {}", time(until)));
            let (from, to) = (&state.scope(from.scope).path, &state.scope(to.scope).path);
            format!("{amount} transferred from {from} to {to}{until}")
        }
        Body::TransferReturned { id, from, to, resource, lent, given, received, .. } => {
            let side = |one: &Option<TransferSide>, which: &str| match one {
                Some(one) => side(state, one, *resource),
                None => format!("{which} is left alone"),
            };
            format!(
                "transfer {id} of {lent} went back, {given} of it given and {received} received: {}, {}",
                side(from, "its origin"),
                side(to, "its target")
            )
        }
        body => unreachable!("{body:?} is no change of policy"),
    }
}

fn side(state: &State, side: &TransferSide, resource: ResourceId) -> String {
    let place = place(state, side.scope, resource);
    format!("{place} has {} now, version {}{}", side.limit, side.version, drained(side.drain))
}

fn hold_body(event: &Event) -> String {
    match &event.body {
        Body::Reserved(reserved) => {
            let word = if reserved.committed { "reserved and committed" } else { "reserved" };
            let force = if reserved.forced { " by force" } else { "" };
            let lines = joined(&reserved.lines, |line| {
                let amount = if reserved.committed { line.used } else { line.held };
                format!("{} {} {amount}", line.path, line.name)
            });
            let until =
                reserved.expires_at.map_or(String::new(), |end| format!(" until {}", time(end.get())));
            let tags = reserved.tags.as_deref().map_or(String::new(), |tags| {
                tagged(tags.job.as_deref(), tags.consumer.as_deref(), &tags.labels)
            });
            format!(
                "{word}{force}{until}: {lines}{tags}{}",
                sharing::scheduled(&event.details, reserved.hold)
            )
        }
        Body::Committed { hold, after, .. } => format!("hold {hold} committed{}", left(after.as_ref())),
        Body::Released { hold, after, .. } => format!("hold {hold} released{}", left(after.as_ref())),
        Body::Expired { hold, after, .. } => format!("hold {hold} expired{}", left(after.as_ref())),
        Body::Renewed { hold, expires_at, .. } => {
            format!(
                "hold {hold} renewed until {}{}",
                time(expires_at.get()),
                sharing::scheduled(&event.details, *hold)
            )
        }
        Body::LeaseReported { hold, after, .. } => format!("lease {hold} reported{}", left(Some(after))),
        Body::CostStarted { hold, .. } => format!("hold {hold} starts to cost"),
        Body::Resized { hold, after, .. } => format!("hold {hold} resized{}", left(Some(after))),
        body => unreachable!("{body:?} is not about a hold"),
    }
}

/// What a hold is after an event, if that does not go without saying.
fn left(after: Option<&HoldAfter>) -> String {
    let Some(HoldAfter { lines, expires_at }) = after else {
        return String::new();
    };
    let line =
        |line: &EventLine| format!("{} {} held {} used {}", line.path, line.name, line.held, line.used);
    let until = expires_at.map_or(String::new(), |end| format!(" until {}", time(end.get())));
    format!("; it has{until} {}", joined(lines, line))
}

fn drained(drain: Option<Amount>) -> String {
    drain.map_or(String::new(), |amount| format!(", {amount} to be given back"))
}
