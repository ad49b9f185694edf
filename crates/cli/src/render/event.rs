//! How each event reads in one line.
//!
//! Knows nothing of what follows from an event.

use quorate_client::v1;
use quorate_client::v1::event::Body;
use quorate_client::v1::scheduled::Plan;
use quorate_describe as describe;
use quorate_describe::utc;

use super::output::{one_line, text_or_dash};
use super::policy::{change_text, limit_text, policy_text};
use super::quota::{changed, overruns, quota};
use super::{automation, event_queue, event_time};

/// One event in one line: revision, time, actor, what happened, and why.
pub(crate) fn line(event: &v1::Event) -> String {
    let time = utc(event.log_time_ms);
    let actor = match (event.principal.as_str(), event.actor.as_str()) {
        ("", actor) => text_or_dash(actor),
        (principal, actor) if actor.is_empty() || actor == principal => principal.to_owned(),
        (principal, actor) => format!("{principal} for {actor}"),
    };
    let why = if event.reason.is_empty() { String::new() } else { format!("  why: {}", event.reason) };
    one_line(&format!("{:>8}  {time}  {actor:<12}  {}{why}", event.revision, happened(event)))
}

/// What happened, without when and by whom.
pub(crate) fn happened(event: &v1::Event) -> String {
    let what = match &event.body {
        Some(body) => tree_event(body)
            .or_else(|| quota_event(event, body))
            .or_else(|| hold_event(event, body))
            .or_else(|| event_time::happened(event, body))
            .or_else(|| event_queue::happened(event, body))
            .or_else(|| automation::happened(event, body))
            .unwrap_or_else(|| other_event(event, body)),
        None => "something that this program does not know: it is older than the server".to_owned(),
    };
    format!("{what}{}", event_time::besides(event))
}

fn tree_event(body: &Body) -> Option<String> {
    Some(match body {
        Body::ScopeCreated(created) => {
            let kind = if created.kind.is_empty() { String::new() } else { format!(" ({})", created.kind) };
            let about = about(&created.labels, created.rules.as_ref());
            format!("created scope {}{kind}{about}", created.path)
        }
        Body::ScopeUpdated(updated) => {
            format!("updated scope {}{}", updated.path, about(&updated.labels, updated.rules.as_ref()))
        }
        Body::ScopeMoved(moved) if !moved.from.contains('/') => {
            format!("renamed root {} to {}", moved.from, moved.to)
        }
        Body::ScopeMoved(moved) => {
            let over = overruns(&moved.overruns);
            let how = if moved.forced { " by force" } else { "" };
            format!("moved scope {} to {}{how}{over}", moved.from, moved.to)
        }
        Body::ScopeDeleted(deleted) => match deleted.below.len() {
            0 => format!("deleted scope {}", deleted.path),
            below => format!("deleted scope {} and {below} below it", deleted.path),
        },
        Body::ResourceRegistered(registered) => match &registered.resource {
            Some(resource) => format!("registered resource {} in {}", resource.name, resource.unit),
            None => format!("registered resource number {}", registered.resource_id),
        },
        Body::ResourceUpdated(updated) => format!(
            "raised the decimals of {} from {} to {}",
            updated.resource, updated.previous_decimals, updated.decimals
        ),
        Body::ResourceDeleted(deleted) => format!("deleted resource {}", deleted.resource),
        Body::OperationRecorded(operation) => audited(operation),
        Body::ClusterSettingsUpdated(updated) => format!(
            "changed cluster settings to {} (was {})",
            super::settings::text(updated.settings.as_ref()),
            super::settings::text(updated.previous.as_ref())
        ),
        Body::EventsCompacted(compacted) => {
            format!("removed the events up to {}", compacted.through_revision)
        }
        Body::ClusterUpgraded(upgraded) if upgraded.reopened_from_ms > 0 => format!(
            "reopened request ids from {} on, at cluster version {} (was {})",
            utc(upgraded.reopened_from_ms),
            upgraded.version,
            upgraded.previous
        ),
        Body::ClusterUpgraded(upgraded) => {
            // Nothing was counted at the decimals that a new ledger leaves behind.
            let raised = if upgraded.monthly_tiers { &[] } else { &upgraded.updated_resources[..] };
            let raised = raised.iter().map(|it| {
                format!(
                    "; raised the decimals of {} from {} to {}",
                    it.resource, it.previous_decimals, it.decimals
                )
            });
            let (previous, version) = (upgraded.previous, upgraded.version);
            format!("upgraded the cluster from version {previous} to {version}{}", raised.collect::<String>())
        }
        Body::EpochStarted(started) => {
            let how = if started.cause() == v1::EpochCause::Recovery { "a recovery" } else { "a restore" };
            format!("began epoch {} (id {}) by {how}", started.epoch, started.epoch_id)
        }
        Body::TemplatePut(put) => {
            format!("put template {} version {} of {} quotas", put.name, put.version, put.quotas.len())
        }
        Body::TemplateApplied(applied) => {
            format!("applied template {} version {} to {}", applied.template, applied.version, applied.path)
        }
        _ => return None,
    })
}

fn quota_event(event: &v1::Event, body: &Body) -> Option<String> {
    let quota = |scope_id, resource_id| quota(event, scope_id, resource_id);
    Some(match body {
        Body::QuotaSet(set) => {
            let policy = set.policy.as_ref().map(policy_text).unwrap_or_default();
            let before = match &set.previous {
                Some(previous) => format!(", before {}", policy_text(previous)),
                None => String::new(),
            };
            let by = if set.schedule_id > 0 {
                format!(", as scheduled by {}", set.schedule_id)
            } else {
                String::new()
            };
            let drain = drain(&set.drain);
            let name = quota(set.scope_id, set.resource_id);
            let lasting = match (&set.lasting_limit, &set.previous_lasting_limit) {
                (Some(now), Some(before)) => format!("; lasting limit {now}, before {before}"),
                (Some(now), None) => format!("; lasting limit {now}"),
                (None, _) => String::new(),
            };
            format!("set {name} to {policy}{before}{lasting}{by}{drain} (version {})", set.version)
        }
        Body::QuotaDeleted(deleted) => {
            let name = quota(deleted.scope_id, deleted.resource_id);
            let previous = deleted.previous.as_ref().map(policy_text).unwrap_or_default();
            format!("deleted {name}, before {previous} (version {})", deleted.version)
        }
        Body::QuotaLocked(locked) => {
            let name = quota(locked.scope_id, locked.resource_id);
            let reason = locked.lock.as_ref().map_or("", |lock| lock.reason.as_str());
            format!("locked {name}: {reason} (version {})", locked.version)
        }
        Body::QuotaUnlocked(unlocked) => {
            let name = quota(unlocked.scope_id, unlocked.resource_id);
            format!("unlocked {name} (version {})", unlocked.version)
        }
        Body::QuotaScheduled(scheduled) => {
            let name = quota(scheduled.scope_id, scheduled.resource_id);
            let item = scheduled.item.as_ref().map(item).unwrap_or_default();
            let drain = drain(&scheduled.drain);
            format!("scheduled for {name} {item}{drain} (version {})", scheduled.version)
        }
        Body::ScheduleCancelled(cancelled) => {
            let name = quota(cancelled.scope_id, cancelled.resource_id);
            let (number, drain) = (cancelled.schedule_id, drain(&cancelled.drain));
            format!("cancelled what {number} scheduled for {name}{drain} (version {})", cancelled.version)
        }
        Body::ScheduleFailed(failed) => {
            let name = quota(failed.scope_id, failed.resource_id);
            let why = failed.rejection.as_ref().map(|rejection| describe::reasons(rejection).join(" | "));
            let why = why.unwrap_or_default();
            format!(
                "dropped what {} scheduled for {name}: {why} (version {})",
                failed.schedule_id, failed.version
            )
        }
        Body::OverrideSwitched(switched) => {
            let name = quota(switched.scope_id, switched.resource_id);
            let what = if switched.active { "began" } else { "ended" };
            let (limit, drain) = (limit_text(switched.limit.as_ref()), drain(&switched.drain));
            format!(
                "override {} of {name} {what}: limit {limit}{drain} (version {})",
                switched.schedule_id, switched.version
            )
        }
        Body::IncreaseChanged(it) => {
            let text = it.increase.as_deref().map(super::increase::event_text).unwrap_or_default();
            format!("{}: {text}{}", quota(it.scope_id, it.resource_id), drain(&it.drain))
        }
        Body::ClockEnded(ended) => {
            let clock = match ended.clock() {
                v1::ClockKind::Grace => "grace",
                v1::ClockKind::Burst => "burst",
                v1::ClockKind::Unspecified => "time",
            };
            format!("{clock} of {} ended", quota(ended.scope_id, ended.resource_id))
        }
        Body::QuotaTransferred(moved) => {
            let until =
                if moved.until_ms > 0 { format!(" until {}", utc(moved.until_ms)) } else { String::new() };
            let (from, to) =
                (side(event, &moved.from, moved.resource_id), side(event, &moved.to, moved.resource_id));
            format!("transferred {} from {from} to {to}{until}", moved.amount)
        }
        Body::TransferReturned(back) => {
            let (from, to) =
                (side(event, &back.from, back.resource_id), side(event, &back.to, back.resource_id));
            format!(
                "transfer {} of {} went back: {} from {to}, {} to {from}",
                back.transfer_id, back.lent, back.given, back.received
            )
        }
        _ => return None,
    })
}

fn hold_event(event: &v1::Event, body: &Body) -> Option<String> {
    Some(match body {
        Body::Reserved(reserved) => reserved_text(reserved) + &event_queue::of_grant(event, reserved),
        Body::Committed(committed) => format!(
            "committed {}{}{}",
            changed(event, committed.hold_id, &committed.origin),
            changes(event),
            overruns(&committed.overruns)
        ),
        Body::Released(released) => {
            let part = if released.after.is_some() { "a part of " } else { "" };
            let hold = changed(event, released.hold_id, &released.origin);
            format!("released {part}{hold}{}", changes(event))
        }
        Body::Expired(expired) => {
            format!("{} expired{}", changed(event, expired.hold_id, &expired.origin), changes(event))
        }
        Body::Renewed(renewed) => {
            let hold = changed(event, renewed.hold_id, &renewed.origin);
            format!("renewed {hold} until {}", utc(renewed.expires_at_ms)) + &event_queue::of_renewal(renewed)
        }
        Body::CostStarted(started) => {
            format!("started the cost of {}", changed(event, started.hold_id, &started.origin))
        }
        Body::LeaseReported(report) => format!(
            "reported the use of {}, a lease until {}{}{}",
            changed(event, report.hold_id, &report.origin),
            utc(report.after.as_ref().map_or(0, |after| after.expires_at_ms)),
            changes(event),
            overruns(&report.overruns)
        ),
        Body::Resized(resized) => format!(
            "resized {}{}{}{}",
            changed(event, resized.hold_id, &resized.origin),
            correction(event),
            changes(event),
            overruns(&resized.overruns)
        ),
        _ => return None,
    })
}

/// Says so if a resize took back committed usage.
fn correction(event: &v1::Event) -> &'static str {
    let corrects = event.touched.iter().any(|touched| touched.used_change.starts_with('-'));
    if corrects { ", correcting its usage" } else { "" }
}

fn other_event(event: &v1::Event, body: &Body) -> String {
    match body {
        Body::TimeRefused(refused) => format!(
            "did not believe the clock of node {}, which said {}",
            refused.node_id,
            utc(refused.clock_ms)
        ),
        Body::Rejected(rejected) => refused(rejected),
        Body::AccessChanged(v1::AccessChanged { change: Some(change) }) => super::access::change_text(change),
        Body::Unchanged(unchanged) if unchanged.command == "ClaimKey" => {
            format!("claimed the key {}", event.key)
        }
        Body::Unchanged(unchanged) => {
            let version = if unchanged.version > 0 {
                format!(" (version {})", unchanged.version)
            } else {
                String::new()
            };
            format!("{} changed nothing, it was so already{version}", unchanged.command)
        }
        _ => format!("something at revision {}", event.revision),
    }
}

fn reserved_text(reserved: &v1::Reserved) -> String {
    let line = |line: &v1::EventLine| {
        let amount = if reserved.committed { &line.used } else { &line.held };
        format!("{}:{}={amount}", line.scope, line.resource)
    };
    let lines: Vec<String> = reserved.lines.iter().map(line).collect();
    let how = match (reserved.committed, reserved.forced) {
        (false, false) => "reserved",
        (false, true) => "reserved by force",
        (true, false) => "reserved and committed",
        (true, true) => "reserved and committed by force",
    };
    let part = if reserved.granted.is_empty() { "" } else { " (a part of what was asked for)" };
    let until = match reserved.expires_at_ms {
        0 => String::new(),
        ms => format!(" until {}", utc(ms)),
    };
    let who: Vec<String> =
        [("name", &reserved.name), ("job", &reserved.job), ("consumer", &reserved.consumer)]
            .into_iter()
            .filter(|(_, name)| !name.is_empty())
            .map(|(what, name)| format!("{what} {name}"))
            .collect();
    let who = if who.is_empty() { String::new() } else { format!(" for {}", who.join(", ")) };
    let overruns = overruns(&reserved.overruns);
    format!("{how} hold {}: {}{part}{who}{until}{overruns}", reserved.hold_id, lines.join(" "))
}

fn refused(rejected: &v1::Rejected) -> String {
    match &rejected.rejection {
        Some(rejection) => format!(
            "{} {}: {}",
            describe::prefix(rejection).unwrap_or("rejected"),
            rejected.command,
            describe::reasons(rejection).join(" | ")
        ),
        None => format!("rejected {}", rejected.command),
    }
}

/// Labels and rules of a tree, behind the name of a scope.
fn about(labels: &std::collections::BTreeMap<String, String>, rules: Option<&v1::TreeRules>) -> String {
    let mut words: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    if let Some(rules) = rules {
        words.push(format!("schema {}", rules.schema));
        words.extend(child_policy_text(rules.child_policy()).map(str::to_owned));
    }
    if words.is_empty() { String::new() } else { format!(", {}", words.join(", ")) }
}

/// How limits nest, in the words of the command line; none where nothing is said of it.
pub(crate) fn child_policy_text(policy: v1::ChildPolicy) -> Option<&'static str> {
    match policy {
        v1::ChildPolicy::Unspecified => None,
        v1::ChildPolicy::EachWithinParent => Some("each-within-parent"),
        v1::ChildPolicy::SumWithinParent => Some("sum-within-parent"),
        v1::ChildPolicy::Unchecked => Some("unchecked"),
    }
}

fn item(item: &v1::Scheduled) -> String {
    let why = if item.reason.is_empty() { String::new() } else { format!(" ({})", item.reason) };
    match &item.plan {
        Some(Plan::Change(policy)) => {
            let change = change_text(policy, item.change_mask.as_ref());
            format!("{change} at {}{why}", utc(item.start_ms))
        }
        Some(Plan::LimitOverride(over)) => format!(
            "an override of limit {} from {} until {}{why}",
            limit_text(over.limit.as_ref()),
            utc(item.start_ms),
            utc(over.end_ms)
        ),
        None => "something".to_owned(),
    }
}

fn side(event: &v1::Event, side: &Option<v1::TransferSide>, resource_id: u32) -> String {
    match side {
        Some(side) => format!(
            "{} (limit {}{}, version {})",
            quota(event, side.scope_id, resource_id),
            side.limit,
            drain(&side.drain),
            side.version
        ),
        None => "one that has no such limit any more".to_owned(),
    }
}

/// How much is to be given back, if that was asked for.
fn drain(amount: &str) -> String {
    if amount.is_empty() { String::new() } else { format!(", {amount} to be given back") }
}

/// What an event did to the counters, at the lowest scopes that it touched: above them it is
/// their sum.
fn changes(event: &v1::Event) -> String {
    let is_above = |above: &v1::Touched, below: &v1::Touched| {
        above.resource_id == below.resource_id
            && below.scope.strip_prefix(&above.scope).is_some_and(|rest| rest.starts_with('/'))
    };
    let is_lowest = |touched: &&v1::Touched| !event.touched.iter().any(|other| is_above(touched, other));
    let mut words = String::new();
    for touched in event.touched.iter().filter(is_lowest) {
        let counters = [("used", &touched.used_change), ("held", &touched.held_change)];
        let counters: Vec<String> = counters
            .into_iter()
            .filter(|(_, change)| !change.is_empty())
            .map(|(counter, change)| format!("{counter} {}", signed(change)))
            .collect();
        let lead = if words.is_empty() { ": " } else { ", " };
        words.push_str(&format!("{lead}{}:{} {}", touched.scope, touched.resource, counters.join(" ")));
    }
    words
}

fn signed(change: &str) -> String {
    if change.starts_with(['-', '+']) { change.to_owned() } else { format!("+{change}") }
}

fn audited(operation: &v1::AuditedOperation) -> String {
    let verb = match operation.kind() {
        v1::OperationKind::Backup => &format!("backed up revision {} from", operation.backup_revision),
        v1::OperationKind::Archive => {
            &format!("archived the events up to {} from", operation.backup_revision)
        }
        v1::OperationKind::ExpireArchive => {
            &format!("let the archived events up to {} expire, on", operation.backup_revision)
        }
        v1::OperationKind::AddNode => "added",
        v1::OperationKind::PromoteNode => "promoted",
        v1::OperationKind::RemoveNode => "removed",
        v1::OperationKind::MoveNode => "moved",
        v1::OperationKind::Unspecified => "operated on",
    };
    let doubt = if operation.unconfirmed { " (requested, unconfirmed)" } else { "" };
    let colon = if operation.detail.is_empty() { "" } else { ": " };
    format!("{verb} node {}{doubt}{colon}{}", operation.node_id, operation.detail.escape_debug())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::policy::tests::amount;
    use crate::samples::denied;

    fn event(body: Body) -> v1::Event {
        v1::Event {
            revision: 17,
            log_time_ms: 1_000,
            actor: "alice".into(),
            body: Some(body),
            ..Default::default()
        }
    }

    fn touched(scope_id: u32, scope: &str) -> v1::Touched {
        v1::Touched {
            scope_id,
            scope: scope.into(),
            resource_id: 1,
            resource: "gpu".into(),
            used_change: "2".into(),
            held_change: "-2".into(),
            ..Default::default()
        }
    }

    #[test]
    fn a_reservation_shows_what_was_reserved() {
        let reserved_line = v1::EventLine {
            scope: "acme/ml".into(),
            resource: "gpu".into(),
            held: "2".into(),
            used: "0".into(),
            ..Default::default()
        };
        let reserved = v1::Reserved { hold_id: 17, lines: vec![reserved_line], ..Default::default() };
        let body = Body::Reserved(reserved);
        assert_eq!(
            line(&event(body)),
            "      17  1970-01-01T00:00:01.000Z  alice         reserved hold 17: acme/ml:gpu=2"
        );
    }

    #[test]
    fn a_commit_shows_the_counters_at_the_lowest_scopes() {
        let mut event = event(Body::Committed(v1::Committed { hold_id: 17, ..Default::default() }));
        event.touched = vec![
            touched(1, "acme"),
            touched(2, "acme/ml"),
            touched(3, "acme/ml/bob"),
            touched(4, "acme/mlops"),
        ];
        let line = line(&event);
        let expected = "committed hold 17: acme/ml/bob:gpu used +2 held -2, acme/mlops:gpu used +2 held -2";
        assert!(line.ends_with(expected), "{line}");
    }

    #[test]
    fn a_hold_of_somebody_else_is_told_with_who_that_is() {
        let told = |actor: &str, consumer: &str| {
            let origin =
                v1::HoldOrigin { actor: actor.into(), consumer: consumer.into(), job: String::new() };
            let released = v1::Released { hold_id: 17, origin: Some(origin), ..Default::default() };
            let line = line(&event(Body::Released(released)));
            line[line.find("released").expect("what happened")..].to_owned()
        };
        assert_eq!(told("alice", ""), "released hold 17");
        assert_eq!(told("bob", ""), "released hold 17 of bob");
        assert_eq!(told("alice", "nightly"), "released hold 17 of nightly");
    }

    #[test]
    fn a_denial_shows_the_blocking_scope_and_what_is_missing() {
        let body = v1::Rejected { command: "Reserve".into(), rejection: Some(denied()) };
        let line = line(&event(Body::Rejected(body)));
        assert!(
            line.contains("denied Reserve: acme/ml  memory_gb") && line.contains("short by 12"),
            "{line}"
        );
    }

    #[test]
    fn a_quota_is_shown_by_name_with_its_limit_before() {
        let policy = |limit: &str| Some(v1::Policy { limit: amount(limit), ..Default::default() });
        let body = v1::QuotaSet {
            scope_id: 1,
            resource_id: 1,
            policy: policy("20"),
            version: 2,
            previous: policy("10"),
            ..Default::default()
        };
        let mut event = event(Body::QuotaSet(body));
        assert!(line(&event).ends_with("set scope number 1, resource number 1 to 20, before 10 (version 2)"));
        event.touched = vec![touched(1, "acme")];
        assert!(line(&event).ends_with("set acme:gpu to 20, before 10 (version 2)"));
    }

    #[test]
    fn a_line_break_in_a_name_does_not_make_two_events_of_one() {
        let mut event = event(Body::Committed(v1::Committed { hold_id: 1, ..Default::default() }));
        event.actor = "alice\n      18  forged".into();
        assert_eq!(line(&event).lines().count(), 1);
    }

    #[test]
    fn an_event_from_a_newer_server_is_shown_as_such() {
        let unknown = v1::Event { revision: 1, ..Default::default() };
        assert!(line(&unknown).contains("does not know"));
    }

    #[test]
    fn every_kind_of_event_has_words_of_its_own() {
        let item = v1::Scheduled {
            start_ms: 1,
            plan: Some(Plan::Change(v1::Policy { limit: amount("3"), ..Default::default() })),
            ..Default::default()
        };
        let bodies = [
            Body::ScopeCreated(v1::ScopeCreated::default()),
            Body::ScopeUpdated(v1::ScopeUpdated::default()),
            Body::ScopeMoved(v1::ScopeMoved::default()),
            Body::ScopeDeleted(v1::ScopeDeleted { below: vec![1, 2], ..Default::default() }),
            Body::ResourceRegistered(v1::ResourceRegistered::default()),
            Body::ResourceUpdated(v1::ResourceUpdated::default()),
            Body::ResourceDeleted(v1::ResourceDeleted::default()),
            Body::OperationRecorded(v1::AuditedOperation::default()),
            Body::ClusterSettingsUpdated(v1::ClusterSettingsUpdated::default()),
            Body::QuotaSet(v1::QuotaSet::default()),
            Body::QuotaDeleted(v1::QuotaDeleted::default()),
            Body::QuotaLocked(v1::QuotaLocked::default()),
            Body::QuotaUnlocked(v1::QuotaUnlocked::default()),
            Body::QuotaScheduled(v1::QuotaScheduled { item: Some(item), ..Default::default() }),
            Body::ScheduleCancelled(v1::ScheduleCancelled::default()),
            Body::ScheduleFailed(v1::ScheduleFailed { rejection: Some(denied()), ..Default::default() }),
            Body::OverrideSwitched(v1::OverrideSwitched::default()),
            Body::ClockEnded(v1::ClockEnded { clock: 2, ..Default::default() }),
            Body::QuotaTransferred(v1::QuotaTransferred { until_ms: 9, ..Default::default() }),
            Body::TransferReturned(v1::TransferReturned::default()),
            Body::TemplatePut(v1::TemplatePut::default()),
            Body::TemplateApplied(v1::TemplateApplied::default()),
            Body::Reserved(v1::Reserved { forced: true, expires_at_ms: 1, ..Default::default() }),
            Body::Committed(v1::Committed::default()),
            Body::Released(v1::Released::default()),
            Body::Expired(v1::Expired::default()),
            Body::Renewed(v1::Renewed::default()),
            Body::CostStarted(v1::CostStarted::default()),
            Body::LeaseReported(Default::default()),
            Body::Resized(v1::Resized::default()),
            Body::TimeRefused(v1::TimeRefused::default()),
            Body::Rejected(v1::Rejected::default()),
            Body::Unchanged(v1::Unchanged::default()),
            Body::EventsCompacted(v1::EventsCompacted::default()),
            Body::ClusterUpgraded(v1::ClusterUpgraded::default()),
            Body::EpochStarted(v1::EpochStarted::default()),
            Body::Consumed(v1::Consumed::default()),
            Body::Refunded(v1::Refunded::default()),
            Body::QuotaReset(v1::QuotaReset::default()),
            Body::DenialsCounted(v1::DenialsCounted::default()),
            Body::PriceSet(v1::PriceSet::default()),
            Body::PriceListed(Default::default()),
            Body::CreditAdded(Default::default()),
            Body::CreditActivated(Default::default()),
            Body::CreditLapsed(Default::default()),
            Body::CreditProlonged(Default::default()),
            Body::IncreaseChanged(Default::default()),
            Body::CreditReduced(Default::default()),
            Body::InvoicesEnabled(Default::default()),
            Body::InvoicesDisabled(Default::default()),
            Body::StatementsIssued(Default::default()),
            Body::CreditVoided(Default::default()),
            Body::Accrued(v1::Accrued::default()),
            Body::BudgetExhausted(v1::BudgetExhausted::default()),
            Body::BookingCreated(v1::BookingCreated::default()),
            Body::BookingEnded(v1::BookingEnded::default()),
            Body::Queued(Default::default()),
            Body::Earmarked(Default::default()),
            Body::Dequeued(Default::default()),
            Body::Preempted(Default::default()),
            Body::PreemptionOverdue(Default::default()),
            Body::NoticeWithdrawn(Default::default()),
            Body::HoldUpdated(Default::default()),
            Body::QueueScanned(Default::default()),
            Body::BookingExtended(Default::default()),
            Body::RulePut(Default::default()),
            Body::RuleDeleted(Default::default()),
            Body::RuleApplied(Default::default()),
            Body::ScanAdvanced(Default::default()),
            Body::LimitScaled(Default::default()),
            Body::AlertPut(Default::default()),
            Body::AlertDeleted(Default::default()),
            Body::AlertSilenced(Default::default()),
            Body::AlertFired(Default::default()),
            Body::AlertResolved(Default::default()),
            Body::AlertChecked(Default::default()),
            Body::ChannelAdvanced(Default::default()),
            Body::AccessChanged(v1::AccessChanged {
                change: Some(v1::access_changed::Change::GrantRole(Default::default())),
            }),
        ];
        let mut words: Vec<String> = bodies.into_iter().map(|body| happened(&event(body))).collect();
        assert!(words.iter().all(|words| !words.contains("something")), "{words:?}");
        words.sort();
        words.dedup();
        assert_eq!(words.len(), quorate_codec::event::filter::KINDS.len(), "{words:?}");
    }

    #[test]
    fn a_limit_that_was_gone_over_is_told_with_the_reason() {
        let Some(v1::rejection::Reason::Denied(denied)) = denied().reason else { panic!("a denial") };
        let overrun = v1::Overrun {
            blocking: denied.blocking.into_iter().next(),
            reason: v1::OverrunReason::Forced.into(),
            ..Default::default()
        };
        let reserved = v1::Reserved { hold_id: 9, overruns: vec![overrun], ..Default::default() };
        let line = line(&event(Body::Reserved(reserved)));
        assert!(line.contains("forced: acme/ml  memory_gb") && line.contains("over by 12"), "{line}");
    }
}
