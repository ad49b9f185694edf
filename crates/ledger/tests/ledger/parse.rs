//! Commands of scripts as commands of the ledger.

use std::sync::Arc;

use quorate_codec::idempotency;
use quorate_ledger::command::{
    Action, HoldRef, NewLimit, NewPolicy, Precondition, Settlement, UnusedIds, UpgradeCluster,
};
use quorate_ledger::hold::{HoldFlags, Tags};
use quorate_ledger::pool::Scheduling;
use quorate_ledger::tree::{ChildPolicy, Enforcement, OnReduce, PolicyField, Schema};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::value::{Setting, Settings};
use quorate_ledger::*;

use super::arguments::{Arguments, decimal, duration, name_of};
use super::requests::can_be_forced;
use super::{Result, parse_access, parse_automation, parse_time};

/// An inner error is what a command refuses when it is made; an outer one, of [`Result`], is a
/// mistake in the script.
pub type Made<T> = std::result::Result<T, Malformed>;

/// The keys of terms of a policy, with the fields they are.
const TERMS: [(&str, PolicyField); 31] = [
    ("soft", PolicyField::Soft),
    ("grace", PolicyField::Grace),
    ("burst", PolicyField::Burst),
    ("max_burst", PolicyField::MaxBurst),
    ("overcommit", PolicyField::Overcommit),
    ("enforcement", PolicyField::Enforcement),
    ("on_reduce", PolicyField::OnReduce),
    ("default_ttl", PolicyField::DefaultTtl),
    ("max_ttl", PolicyField::MaxTtl),
    ("allow_transfer", PolicyField::AllowTransfer),
    ("period", PolicyField::Period),
    ("anchor", PolicyField::Anchor),
    ("tz", PolicyField::Zone),
    ("rollover", PolicyField::Rollover),
    ("carry_overage", PolicyField::CarryOverage),
    ("rate", PolicyField::Rate),
    ("rate_burst", PolicyField::RateBurst),
    ("count_denials", PolicyField::CountDenials),
    ("autoscale", PolicyField::Autoscale),
    ("caps", PolicyField::Caps),
    ("label_caps", PolicyField::LabelCaps),
    ("rate_refund", PolicyField::RateRefund),
    ("guarantee", PolicyField::Guarantee),
    ("lend", PolicyField::Lend),
    ("weight", PolicyField::Weight),
    ("notice", PolicyField::Notice),
    ("max_run", PolicyField::MaxRun),
    ("half_life", PolicyField::HalfLife),
    ("min_run", PolicyField::MinRun),
    ("shared_priority", PolicyField::SharedPriority),
    ("auto_approve", PolicyField::AutoApprove),
];

/// What a client would send.
pub fn command(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Command>> {
    let action = match action(name, arguments, now)? {
        Ok(action) => action,
        Err(malformed) => return Ok(Err(malformed)),
    };
    let command = Command { force: arguments.has_word("force") && can_be_forced(&action), ..action.into() };
    let Some(revision) = arguments.number("if_unchanged")? else { return Ok(Ok(command)) };
    Ok(command.with_precondition(Precondition {
        revision,
        holds: Vec::from_iter(arguments.number("if_hold")?),
        key: arguments.key("if_key").map(|key| idempotency::key("if_key", key)).transpose()?,
        epoch_id: arguments.number("if_epoch")?,
    }))
}

fn action(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    match name {
        "scope" | "update_scope" | "move_scope" | "delete_scope" | "resource" => tree(name, arguments),
        "reserve" => with_cost(reserve(arguments)?, arguments),
        "commit" | "release" | "renew" | "resize" | "start_cost" | "report" | "update" => {
            let (hold, settlement) = (hold(arguments)?, settlement(name, arguments)?);
            with_cost(settlement.and_then(|settlement| Ok(Action::Settle(hold?, settlement))), arguments)
        }
        "consume" | "refund" => with_cost(parse_time::spend(name, arguments, now)?, arguments),
        "markup" => parse_time::markup(arguments, now),
        "init_auth" | "api_key" | "rotate_key" | "revoke_key" | "grant" | "revoke" | "role"
        | "delete_role" => Ok(Ok(Action::Access(Box::new(parse_access::change(name, arguments, now)?)))),
        "rule" | "delete_rule" | "alert" | "delete_alert" | "silence" | "test_alert" | "advance"
        | "finding" => Ok(parse_automation::change(name, arguments)?.map(Box::new).map(Action::Automation)),
        "price" => parse_time::price(arguments, now),
        "ask" | "approve" | "deny" | "withdraw" => super::parse_increase::action(name, arguments, now),
        "invoice" => super::parse_time::invoice(arguments),
        "credit" | "discount" | "void" | "extend" => parse_time::credit(name, arguments, now),
        "book" => parse_time::booking(arguments, now),
        "extend_booking" => {
            let end = arguments.time_in("end_in", now)?.unwrap_or(0);
            Ok(command::ExtendBooking::new(arguments.word(0)?.parse()?, end).map(Action::ExtendBooking))
        }
        "reclaim" => Ok(Ok(Action::Reclaim(command::Reclaim {
            scope: arguments.path(0)?,
            resource: arguments.name(1)?,
        }))),
        "cancel_booking" => Ok(Ok(Action::CancelBooking(arguments.word(0)?.parse()?))),
        "settings" => {
            arguments.check_keys(&[
                "request_capacity",
                "key_window",
                "key_capacity",
                "scope_limit",
                "hold_limit",
                "accrual_batch",
                "booking_horizon",
                "waiter_limit",
                "backfill_window",
                "cap_values",
            ])?;
            let values = [
                (Setting::RequestCapacity, arguments.number("request_capacity")?),
                (Setting::KeyWindow, arguments.key("key_window").map(duration).transpose()?),
                (Setting::KeyCapacity, arguments.number("key_capacity")?),
                (Setting::ScopeLimit, arguments.number("scope_limit")?),
                (Setting::HoldLimit, arguments.number("hold_limit")?),
                (Setting::AccrualBatch, arguments.number("accrual_batch")?),
                (Setting::BookingHorizon, arguments.key("booking_horizon").map(duration).transpose()?),
                (Setting::CapValues, arguments.number("cap_values")?),
                (Setting::WaiterLimit, arguments.number("waiter_limit")?),
                (Setting::BackfillWindow, arguments.duration("backfill_window")?),
            ];
            let given = values.into_iter().filter_map(|(setting, value)| Some((setting, value?)));
            Ok(Settings::new(given).map(Action::UpdateClusterSettings))
        }
        "record" => {
            let kind = match arguments.word(0)? {
                "backup" => command::OperationKind::Backup,
                "archive" => command::OperationKind::Archive,
                "expiry" => command::OperationKind::ExpireArchive,
                _ => command::OperationKind::RemoveNode,
            };
            let mut operation = command::AuditedOperation::new(kind, arguments.word(1)?.parse()?);
            operation.backup_revision = arguments.number("through")?.unwrap_or(0);
            Ok(Ok(Action::RecordOperation(operation.into())))
        }
        "claim" => Ok(Ok(Action::ClaimKey(arguments.word(0)?.into()))),
        "compact" => Ok(Ok(Action::CompactEvents(arguments.word(0)?.parse()?))),
        "update_resource" => {
            let update = command::UpdateResource::new(arguments.name(0)?, arguments.word(1)?.parse()?);
            Ok(update.map(Action::UpdateResource))
        }
        "delete_resource" => Ok(Ok(Action::DeleteResource(arguments.name(0)?))),
        "upgrade" => Ok(upgrade(arguments, now)?.map(Action::UpgradeCluster)),
        "template" => Ok(template(arguments)?.map(Action::PutTemplate)),
        "apply_template" => {
            arguments.check_keys(&["if_template_version"])?;
            let (scope, template) = (arguments.path(0)?, arguments.name(1)?);
            let if_template_version = arguments.number("if_template_version")?;
            Ok(Ok(Action::ApplyTemplate(command::ApplyTemplate { scope, template, if_template_version })))
        }
        _ => quota(name, arguments, now),
    }
}

fn with_cost(action: Made<Action>, arguments: &Arguments) -> Result<Made<Action>> {
    let cost = arguments.key("cost").map(decimal).transpose()?;
    let minimum_cost = arguments.key("min_cost").map(decimal).transpose()?;
    let optional = arguments.key("optional").into_iter().flat_map(|names| names.split(','));
    let optional = optional.map(quorate_ledger::Name::parse).collect::<std::result::Result<Vec<_>, _>>()?;
    Ok(action.and_then(|action| {
        let mut action = cost.into_iter().try_fold(action, Action::with_cost)?;
        match &mut action {
            Action::Reserve(reserve) => {
                *reserve = reserve.clone().with_overdraft_terms(minimum_cost, optional)?;
            }
            Action::Consume(consume) => consume.optional = optional,
            Action::Settle(_, command::Settlement::Actual(actual)) => actual.optional = optional,
            _ => {}
        }
        Ok(action)
    }))
}

fn tree(name: &str, arguments: &Arguments) -> Result<Made<Action>> {
    Ok(match name {
        "scope" => {
            let command::PlannedScope { path, kind, labels, schema, child_policy, .. } =
                match scope(arguments)? {
                    Ok(scope) => scope,
                    Err(malformed) => return Ok(Err(malformed)),
                };
            command::CreateScope::new(path, kind, labels.unwrap_or_default(), schema, child_policy)
                .map(Action::CreateScope)
        }
        "update_scope" => {
            let command::PlannedScope { path, labels, schema, child_policy, .. } = match scope(arguments)? {
                Ok(scope) => scope,
                Err(malformed) => return Ok(Err(malformed)),
            };
            let words = (1..).map_while(|position| arguments.word(position).ok());
            let removed: Vec<_> = words.filter_map(|word| Some(word.strip_suffix('-')?.to_owned())).collect();
            let labels = labels.or_else(|| (!removed.is_empty()).then(Labels::default));
            command::UpdateScope::new(path, labels, schema, child_policy)
                .and_then(
                    |update| {
                        if arguments.has_word("patch") { update.into_patch(removed) } else { Ok(update) }
                    },
                )
                .map(Action::UpdateScope)
        }
        "move_scope" => {
            arguments.check_keys(&[])?;
            let force = arguments.has_word("force");
            command::MoveScope::new(arguments.path(0)?, arguments.path(1)?, force).map(Action::MoveScope)
        }
        "delete_scope" if arguments.has_word("if_idle") => Ok(Action::DeleteIdleScope(arguments.path(0)?)),
        "delete_scope" => {
            arguments.check_keys(&[])?;
            let recursive = arguments.has_word("recursive");
            Ok(Action::DeleteScope(command::DeleteScope { path: arguments.path(0)?, recursive }))
        }
        _ => resource(arguments)?.map(Action::RegisterResource),
    })
}

/// What scripts say of a scope, in a plan or by itself.
pub fn scope(arguments: &Arguments) -> Result<Made<command::PlannedScope>> {
    arguments.check_keys(&["kind", "labels", "label.", "schema", "child_policy"])?;
    let said = arguments.labels().next().is_some() || arguments.key("labels") == Some("none");
    let labels = match said.then(|| Labels::new("labels", arguments.labels())).transpose() {
        Ok(labels) => labels,
        Err(malformed) => return Ok(Err(malformed)),
    };
    let schema = match arguments.key("schema").map(Schema::parse).transpose() {
        Ok(schema) => schema,
        Err(malformed) => return Ok(Err(malformed)),
    };
    let child_policy = match arguments.key("child_policy") {
        None => None,
        Some("each") => Some(ChildPolicy::EachWithinParent),
        Some("sum") => Some(ChildPolicy::SumWithinParent),
        Some("unchecked") => Some(ChildPolicy::Unchecked),
        Some(other) => return Err(format!("no child policy {other:?}").into()),
    };
    Ok(Ok(command::PlannedScope {
        path: arguments.path(0)?,
        kind: arguments.key("kind").map(name_of).transpose()?,
        labels,
        schema,
        child_policy,
        template: None,
        quotas: Vec::new(),
    }))
}

pub fn resource(arguments: &Arguments) -> Result<Made<Resource>> {
    arguments.check_keys(&["unit", "decimals", "kind"])?;
    let kind = match arguments.required("kind")? {
        "capacity" => ResourceKind::Capacity,
        "budget" => ResourceKind::Budget,
        other => return Err(format!("no kind {other:?}").into()),
    };
    let decimals = arguments.required("decimals")?.parse()?;
    Ok(Resource::new(arguments.name(0)?, arguments.required("unit")?, decimals, kind))
}

pub fn template(arguments: &Arguments) -> Result<Made<command::PutTemplate>> {
    let mut quotas = Vec::new();
    let own = ["as", "id", "made", "named", "description", "if_version"];
    for (key, value) in arguments.keys().filter(|(key, _)| !own.contains(key)) {
        let prefix = format!("quotas[{}].policy.", quotas.len());
        match policy(&Arguments::of_text(value), 0, &prefix)? {
            Ok(policy) => quotas.push(command::TemplateQuota { resource: name_of(key)?, policy }),
            Err(malformed) => return Ok(Err(malformed)),
        }
    }
    let description = arguments.key("description").unwrap_or("").to_owned();
    Ok(command::PutTemplate::new(arguments.name(0)?, description, quotas, arguments.number("if_version")?))
}

fn upgrade(arguments: &Arguments, now: LogTime) -> Result<Made<UpgradeCluster>> {
    let command = match arguments.word(0)? {
        "newest" => UpgradeCluster::to(NEWEST),
        version => UpgradeCluster::to(version.parse()?),
    };
    if arguments.has_word("new") {
        return Ok(command.map(UpgradeCluster::of_new_ledger));
    }
    let (Some(from), Some(to)) = (arguments.key("unused_from"), arguments.key("unused_to")) else {
        return Ok(command);
    };
    let unused = UnusedIds { from_ms: now - duration(from)?, to_ms: now - duration(to)? };
    Ok(command.and_then(|command| command.reopening(unused)))
}

/// A whole policy, its limit at a word.
pub fn policy(arguments: &Arguments, limit_at: usize, prefix: &str) -> Result<Made<NewPolicy>> {
    let mut policy = match terms(arguments)?.checked(prefix) {
        Ok(policy) => policy,
        Err(malformed) => return Ok(Err(malformed)),
    };
    Ok(limit(&format!("{prefix}limit.amount"), arguments.word(limit_at)?)?.map(|limit| {
        policy.limit = limit;
        policy
    }))
}

fn limit(field: &str, text: &str) -> Result<Made<NewLimit>> {
    match text {
        "unlimited" => Ok(Ok(NewLimit::Unlimited)),
        "inherit" => Ok(Ok(NewLimit::Inherit)),
        number => Ok(NewLimit::amount(field, decimal(number)?)),
    }
}

fn terms(arguments: &Arguments) -> Result<NewPolicy> {
    let said = |key: &str| arguments.key(key).filter(|value| *value != "none");
    let number = |key: &str| said(key).map(decimal).transpose();
    let time = |key: &str| said(key).map(duration).transpose();
    Ok(NewPolicy {
        limit: NewLimit::Inherit,
        soft: number("soft")?,
        grace_ms: time("grace")?,
        burst: number("burst")?,
        max_burst_ms: time("max_burst")?,
        overcommit: number("overcommit")?,
        enforcement: match said("enforcement") {
            None | Some("enforce") => Enforcement::Enforce,
            Some("warn") => Enforcement::Warn,
            Some("shadow") => Enforcement::Shadow,
            Some("off") => Enforcement::Off,
            Some(other) => return Err(format!("no enforcement {other:?}").into()),
        },
        on_reduce: match said("on_reduce") {
            None | Some("freeze") => OnReduce::Freeze,
            Some("refuse") => OnReduce::Refuse,
            Some("drain") => OnReduce::Drain,
            Some(other) => return Err(format!("no on_reduce {other:?}").into()),
        },
        default_ttl_ms: time("default_ttl")?,
        max_ttl_ms: time("max_ttl")?,
        allow_transfer: said("allow_transfer") == Some("true"),
        timing: parse_time::timing(arguments)?,
        pacing: parse_time::pacing(arguments)?,
    })
}

fn quota(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    let if_version = arguments.number("if_version")?;
    let reason = arguments.key("reason").unwrap_or("");
    let known: Vec<&str> = match name {
        "quota" | "patch" => {
            let terms = TERMS.iter().map(|(key, _)| *key);
            terms
                .chain(parse_automation::AUTOSCALE_KEYS)
                .chain(["if_version", "effective_in", "limit", "cap_changes"])
                .collect()
        }
        "override" => vec!["if_version", "start_in", "end_in", "reason"],
        "transfer" => vec!["until_in", "if_from_version", "if_to_version"],
        _ => vec!["if_version", "reason"],
    };
    arguments.check_keys(&known)?;
    if name == "transfer" {
        return transfer(arguments, now);
    }
    let (scope, resource) = arguments.quota()?;
    Ok(match name {
        "quota" | "patch" => {
            let (policy, fields) = match name {
                "quota" => (policy(arguments, 2, "policy.")?, None),
                _ => patch(arguments)?,
            };
            let effective_at = arguments.time_in("effective_in", now)?;
            policy.map(|policy| {
                Action::SetQuota(Box::new(command::SetQuota {
                    scope,
                    resource,
                    policy,
                    fields,
                    effective_at,
                    if_version,
                }))
            })
        }
        "adjust" => command::AdjustQuota::new(scope, resource, decimal(arguments.word(2)?)?, if_version)
            .map(Action::AdjustQuota),
        "delete_quota" => Ok(Action::DeleteQuota(command::DeleteQuota { scope, resource, if_version })),
        "reset" => Ok(Action::ResetQuota(command::ResetQuota { scope, resource, if_version })),
        "lock" => command::LockQuota::new(scope, resource, reason, if_version).map(Action::LockQuota),
        "unlock" => Ok(Action::UnlockQuota(command::UnlockQuota { scope, resource, if_version })),
        "override" => {
            let start = arguments.time_in("start_in", now)?;
            let end = arguments.time_in("end_in", now)?.ok_or("end_in= is missing")?;
            limit("limit.amount", arguments.word(2)?)?.and_then(|limit| {
                command::OverrideQuota::new(scope, resource, limit, start, end, reason, if_version)
                    .map(Box::new)
                    .map(Action::OverrideQuota)
            })
        }
        "cancel" => Ok(Action::CancelSchedule(command::CancelSchedule {
            scope,
            resource,
            id: arguments.word(2)?.parse()?,
            if_version,
        })),
        other => return Err(format!("no command {other:?}").into()),
    })
}

/// A policy of which only the fields that are named count.
fn patch(arguments: &Arguments) -> Result<(Made<NewPolicy>, Option<Vec<PolicyField>>)> {
    let mut fields: Vec<PolicyField> = TERMS
        .iter()
        .filter(|(key, _)| arguments.key(key).is_some())
        .map(|(_, field)| field.clone())
        .chain(arguments.key("limit").map(|_| PolicyField::Limit))
        .collect();
    let mut policy = terms(arguments)?;
    for change in arguments.key("cap_changes").unwrap_or("").split_terminator(';') {
        fields.push(parse_time::cap_change(change, &mut policy.pacing)?);
    }
    fields.sort();
    let mut policy = policy.checked("policy.");
    if let Some(text) = arguments.key("limit") {
        let limit = limit("policy.limit.amount", text)?;
        policy = policy.and_then(|policy| Ok(NewPolicy { limit: limit?, ..policy }));
    }
    Ok((policy, Some(fields)))
}

fn transfer(arguments: &Arguments, now: LogTime) -> Result<Made<Action>> {
    Ok(command::TransferQuota::new(
        arguments.name(0)?,
        arguments.path(1)?,
        arguments.path(2)?,
        decimal(arguments.word(3)?)?,
        arguments.time_in("until_in", now)?,
        arguments.number("if_from_version")?,
        arguments.number("if_to_version")?,
    )
    .map(Box::new)
    .map(Action::TransferQuota))
}

fn hold(arguments: &Arguments) -> Result<Made<HoldRef>> {
    if let Some((scope, name)) = arguments.key("hold_name").and_then(|text| text.split_once('@')) {
        return Ok(HoldRef::named(Path::parse(scope)?, name));
    }
    Ok(match arguments.key("hold_key") {
        Some(key) => idempotency::key("hold_key", key).map(HoldRef::Key),
        None => Ok(HoldRef::Id(arguments.word(0)?.parse()?)),
    })
}

fn settlement(name: &str, arguments: &Arguments) -> Result<Made<Settlement>> {
    if name == "update" {
        return Ok(Settlement::update(match (arguments.key("priority"), arguments.duration("for")?) {
            (Some(priority), _) => command::HoldChange::Priority(priority.parse()?),
            (_, Some(run_ms)) => command::HoldChange::RunTime(run_ms),
            _ => command::HoldChange::Acknowledge,
        }));
    }
    let close = arguments.has_word("close");
    if name == "report" {
        arguments.check_keys(&["used", "top_up", "ttl"])?;
        let amount = |key| arguments.key(key).unwrap_or("0").parse();
        let report =
            command::ReportLease::new(amount("used")?, amount("top_up")?, arguments.duration("ttl")?, close);
        return Ok(report.map(Box::new).map(Settlement::Report));
    }
    arguments.check_keys(if arguments.has_word("actual") { &["@", "label."] } else { &["@"] })?;
    let lines = arguments.hold_amounts()?;
    Ok(match name {
        "commit" if arguments.has_word("actual") => {
            command::CommitActual::new(lines, Labels::new("labels", arguments.labels())?).map(|mut actual| {
                actual.is_estimate = arguments.has_word("estimated");
                Settlement::Actual(actual.into())
            })
        }
        "commit" => command::Commit::new(lines, !arguments.has_word("keep"), close).map(Settlement::Commit),
        "release" => Settlement::release(lines),
        "resize" => Settlement::resize(lines),
        "start_cost" => Ok(Settlement::StartCost),
        _ => Settlement::renew(duration(arguments.word(1)?)?),
    })
}

pub fn tags(arguments: &Arguments) -> Made<Tags> {
    let (job, consumer) = (arguments.key("job").unwrap_or(""), arguments.key("consumer").unwrap_or(""));
    Tags::new(job, consumer, Labels::new("labels", arguments.labels())?)
}

fn reserve(arguments: &Arguments) -> Result<Made<Action>> {
    arguments.check_keys(&[
        "@",
        "label.",
        "min",
        "if_sequence",
        "ttl",
        "job",
        "consumer",
        "booking",
        "wait",
        "priority",
        "or",
        "for",
        "acknowledge_within",
        "name",
    ])?;
    let alternatives = arguments.keys().filter(|(key, _)| *key == "or");
    let alternatives =
        alternatives.map(|(_, lines)| Ok(Arguments::of_text(&lines.replace(',', " ")).lines()?.into()));
    let job = command::JobRequest {
        alternatives: alternatives.collect::<Result<_>>()?,
        run_ms: arguments.duration("for")?,
        name: arguments.key("name").map(Into::into),
        acknowledge_within_ms: arguments.duration("acknowledge_within")?,
    };
    let booking = arguments.number("booking")?;
    let tags = match tags(arguments) {
        Ok(tags) => tags,
        Err(malformed) => return Ok(Err(malformed)),
    };
    let mode = match (arguments.has_word("partial"), arguments.has_word("force")) {
        (false, false) if arguments.has_word("overdraft") => command::Mode::Overdraft,
        (false, false) => command::Mode::Strict,
        (true, false) => command::Mode::Partial,
        (false, true) => command::Mode::Force,
        (true, true) => return Err("one mode, please".into()),
    };
    let (lines, ttl) = (arguments.lines()?, arguments.duration("ttl")?);
    let wait_ms = arguments.duration("wait")?;
    let scheduling = Scheduling {
        priority: arguments.key("priority").map_or(Ok(0), str::parse)?,
        preemptible: arguments.has_word("preemptible"),
        confirm_release: arguments.has_word("confirm_release"),
    };
    let reserve =
        command::Reserve::with(lines, mode, arguments.has_word("commit"), ttl, Some(Arc::new(tags)));
    let flags = HoldFlags {
        lasting: arguments.has_word("lasting"),
        defer_cost: arguments.has_word("defer_cost"),
        lease: false,
    };
    Ok(reserve.and_then(|reserve| {
        let reserve = reserve.with_flags(flags).with_job(job)?.with_scheduling(scheduling, wait_ms)?;
        let reserve = booking.into_iter().try_fold(reserve, command::Reserve::drawing_on)?;
        let is_lease = arguments.has_word("lease") && !reserve.is_scheduled();
        Ok(Action::Reserve(if is_lease { reserve.into_lease()? } else { reserve }))
    }))
}
