//! Commands of scripts as commands of the ledger.

use std::sync::Arc;

use quorate_codec::idempotency;
use quorate_ledger::command::{NewLimit, NewPolicy, UnusedIds, UpgradeCluster};
use quorate_ledger::hold::{HoldFlags, Tags};
use quorate_ledger::pool::Scheduling;
use quorate_ledger::tree::{ChildPolicy, Enforcement, OnReduce, PolicyField, Schema};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::value::{Setting, Settings};
use quorate_ledger::*;

use super::arguments::{Arguments, decimal, duration, name_of};
use super::{Result, parse_access, parse_automation, parse_time};

/// An inner error is what a command refuses when it is made; an outer one, of [`Result`], is a
/// mistake in the script.
pub type Made<T> = std::result::Result<T, Malformed>;

/// The keys of terms of a policy, with the fields they are.
const TERMS: [(&str, PolicyField); 29] = [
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
    ("auto_approve", PolicyField::AutoApprove),
];

/// What a client would send.
pub fn command(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Command>> {
    match name {
        "scope" | "update_scope" | "move_scope" | "delete_scope" | "resource" => tree(name, arguments),
        "reserve" | "commit" | "release" | "renew" | "resize" | "start_cost" | "report" | "update" => {
            let (revision, other) = (arguments.number("if_unchanged")?, arguments.number("if_hold")?);
            let epoch_id = arguments.number("if_epoch")?;
            Ok(with_cost(hold(name, arguments)?, arguments)?.and_then(|mut command| {
                if let Some(revision) = revision {
                    let key =
                        arguments.key("if_key").map(|key| idempotency::key("if_key", key)).transpose()?;
                    command = Command::Conditional(
                        command::Conditional::new(command, revision, Vec::from_iter(other), key)?
                            .in_epoch(epoch_id)
                            .into(),
                    );
                }
                if let Some((scope, name)) = arguments.key("hold_name").and_then(|text| text.split_once('@'))
                {
                    let scope = quorate_codec::command::path("hold_scope", scope)?;
                    return Ok(Command::ByHoldKey(command::ByHoldKey::named(scope, name, command)?.into()));
                }
                let Some(key) = arguments.key("hold_key") else { return Ok(command) };
                Ok(Command::ByHoldKey(Box::new(command::ByHoldKey::new(
                    idempotency::key("hold_key", key)?,
                    command,
                )?)))
            }))
        }
        "consume" | "refund" => with_cost(parse_time::spend(name, arguments, now)?, arguments),
        "markup" => parse_time::markup(arguments, now),
        "init_auth" | "api_key" | "rotate_key" | "revoke_key" | "grant" | "revoke" | "role"
        | "delete_role" => Ok(Ok(Command::Access(Box::new(parse_access::change(name, arguments, now)?)))),
        "rule" | "delete_rule" | "alert" | "delete_alert" | "silence" | "test_alert" | "advance"
        | "finding" => Ok(parse_automation::change(name, arguments)?.map(Box::new).map(Command::Automation)),
        "price" => parse_time::price(arguments, now),
        "ask" | "approve" | "deny" | "withdraw" => super::parse_increase::command(name, arguments, now),
        "invoice" => super::parse_time::invoice(arguments),
        "credit" | "discount" | "void" | "extend" => parse_time::credit(name, arguments, now),
        "book" => parse_time::booking(arguments, now),
        "extend_booking" => {
            let end = arguments.time_in("end_in", now)?.unwrap_or(0);
            Ok(command::ExtendBooking::new(arguments.word(0)?.parse()?, end).map(Command::ExtendBooking))
        }
        "reclaim" => Ok(Ok(Command::Reclaim(command::Reclaim {
            scope: arguments.path(0)?,
            resource: arguments.name(1)?,
        }))),
        "cancel_booking" => Ok(Ok(Command::CancelBooking(arguments.word(0)?.parse()?))),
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
            Ok(Settings::new(given).map(Command::UpdateClusterSettings))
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
            Ok(Ok(Command::RecordOperation(operation.into())))
        }
        "claim" => Ok(Ok(Command::ClaimKey(arguments.word(0)?.into()))),
        "compact" => Ok(Ok(Command::CompactEvents(arguments.word(0)?.parse()?))),
        "update_resource" => {
            let update = command::UpdateResource::new(arguments.name(0)?, arguments.word(1)?.parse()?);
            Ok(update.map(Command::UpdateResource))
        }
        "delete_resource" => Ok(Ok(Command::DeleteResource(arguments.name(0)?))),
        "upgrade" => Ok(upgrade(arguments, now)?.map(Command::UpgradeCluster)),
        "template" => Ok(template(arguments)?.map(Command::PutTemplate)),
        "apply_template" => {
            arguments.check_keys(&["if_template_version"])?;
            let (scope, template) = (arguments.path(0)?, arguments.name(1)?);
            let if_template_version = arguments.number("if_template_version")?;
            Ok(forced(
                Command::ApplyTemplate(command::ApplyTemplate { scope, template, if_template_version }),
                arguments,
            ))
        }
        _ => Ok(quota(name, arguments, now)?.and_then(|command| forced(command, arguments))),
    }
}

fn with_cost(command: Made<Command>, arguments: &Arguments) -> Result<Made<Command>> {
    let Some(cost) = arguments.key("cost").map(decimal).transpose()? else { return Ok(command) };
    Ok(command.and_then(|command| command.with_cost(cost)))
}

/// With force, if the script says so.
fn forced(command: Command, arguments: &Arguments) -> Made<Command> {
    match arguments.has_word("force") {
        true => command::Forced::new(command).map(Box::new).map(Command::Forced),
        false => Ok(command),
    }
}

fn tree(name: &str, arguments: &Arguments) -> Result<Made<Command>> {
    Ok(match name {
        "scope" => {
            let command::PlannedScope { path, kind, labels, schema, child_policy, .. } =
                match scope(arguments)? {
                    Ok(scope) => scope,
                    Err(malformed) => return Ok(Err(malformed)),
                };
            command::CreateScope::new(path, kind, labels.unwrap_or_default(), schema, child_policy)
                .map(Command::CreateScope)
        }
        "update_scope" => {
            let command::PlannedScope { path, labels, schema, child_policy, .. } = match scope(arguments)? {
                Ok(scope) => scope,
                Err(malformed) => return Ok(Err(malformed)),
            };
            let words = (1..).map_while(|position| arguments.word(position).ok());
            let removed: Vec<_> = words.filter_map(|word| Some(word.strip_suffix('-')?.to_owned())).collect();
            let labels = labels.or_else(|| (!removed.is_empty()).then(Labels::default));
            command::UpdateScope::new(path, labels, schema, child_policy).and_then(|update| {
                Ok(match arguments.has_word("patch") {
                    true => Command::PatchScope(command::PatchScope::new(update, removed)?.into()),
                    false => Command::UpdateScope(update),
                })
            })
        }
        "move_scope" => {
            arguments.check_keys(&[])?;
            let force = arguments.has_word("force");
            command::MoveScope::new(arguments.path(0)?, arguments.path(1)?, force).map(Command::MoveScope)
        }
        "delete_scope" if arguments.has_word("if_idle") => Ok(Command::DeleteIdleScope(arguments.path(0)?)),
        "delete_scope" => {
            arguments.check_keys(&[])?;
            let recursive = arguments.has_word("recursive");
            Ok(Command::DeleteScope(command::DeleteScope { path: arguments.path(0)?, recursive }))
        }
        _ => resource(arguments)?.map(Command::RegisterResource),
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

fn quota(name: &str, arguments: &Arguments, now: LogTime) -> Result<Made<Command>> {
    let if_version = arguments.number("if_version")?;
    let reason = arguments.key("reason").unwrap_or("");
    let known: Vec<&str> = match name {
        "quota" | "patch" => {
            let terms = TERMS.iter().map(|(key, _)| *key);
            terms
                .chain(parse_automation::AUTOSCALE_KEYS)
                .chain(["if_version", "effective_in", "limit"])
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
                Command::SetQuota(Box::new(command::SetQuota {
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
            .map(Command::AdjustQuota),
        "delete_quota" => Ok(Command::DeleteQuota(command::DeleteQuota { scope, resource, if_version })),
        "reset" => Ok(Command::ResetQuota(command::ResetQuota { scope, resource, if_version })),
        "lock" => command::LockQuota::new(scope, resource, reason, if_version).map(Command::LockQuota),
        "unlock" => Ok(Command::UnlockQuota(command::UnlockQuota { scope, resource, if_version })),
        "override" => {
            let start = arguments.time_in("start_in", now)?;
            let end = arguments.time_in("end_in", now)?.ok_or("end_in= is missing")?;
            limit("limit.amount", arguments.word(2)?)?.and_then(|limit| {
                command::OverrideQuota::new(scope, resource, limit, start, end, reason, if_version)
                    .map(Box::new)
                    .map(Command::OverrideQuota)
            })
        }
        "cancel" => Ok(Command::CancelSchedule(command::CancelSchedule {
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
        .map(|(_, field)| *field)
        .chain(arguments.key("limit").map(|_| PolicyField::Limit))
        .collect();
    fields.sort();
    let mut policy = terms(arguments)?.checked("policy.");
    if let Some(text) = arguments.key("limit") {
        let limit = limit("policy.limit.amount", text)?;
        policy = policy.and_then(|policy| Ok(NewPolicy { limit: limit?, ..policy }));
    }
    Ok((policy, Some(fields)))
}

fn transfer(arguments: &Arguments, now: LogTime) -> Result<Made<Command>> {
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
    .map(Command::TransferQuota))
}

fn hold(name: &str, arguments: &Arguments) -> Result<Made<Command>> {
    if name == "reserve" {
        return reserve(arguments);
    }
    if name == "update" {
        let change = match (arguments.key("priority"), arguments.duration("for")?) {
            (Some(priority), _) => command::HoldChange::Priority(priority.parse()?),
            (_, Some(run_ms)) => command::HoldChange::RunTime(run_ms),
            _ => command::HoldChange::Acknowledge,
        };
        return Ok(command::UpdateHold::new(arguments.word(0)?.parse()?, change).map(Command::UpdateHold));
    }
    if name == "report" {
        arguments.check_keys(&["used", "top_up", "ttl"])?;
        let amount = |key| arguments.key(key).unwrap_or("0").parse();
        let (hold, ttl, close) =
            (arguments.word(0)?.parse()?, arguments.duration("ttl")?, arguments.has_word("close"));
        let report = command::ReportLease::new(hold, amount("used")?, amount("top_up")?, ttl, close);
        return Ok(report.map(Box::new).map(Command::ReportLease));
    }
    arguments.check_keys(if arguments.has_word("actual") { &["@", "label."] } else { &["@"] })?;
    let hold: HoldId = arguments.word(0)?.parse()?;
    let lines = arguments.hold_amounts()?;
    Ok(match name {
        "commit" if arguments.has_word("actual") => {
            command::CommitActual::new(hold, lines, Labels::new("labels", arguments.labels())?).map(
                |mut actual| {
                    actual.is_estimate = arguments.has_word("estimated");
                    Command::CommitActual(actual.into())
                },
            )
        }
        "commit" => command::Commit::new(hold, lines, !arguments.has_word("keep"))
            .map(if arguments.has_word("close") { Command::CommitAndClose } else { Command::Commit })
            .and_then(|command| forced(command, arguments)),
        "release" => command::Release::new(hold, lines).map(Command::Release),
        "resize" => command::Resize::new(hold, lines).map(Command::Resize),
        "start_cost" => Ok(Command::StartCost(hold)),
        _ => command::Renew::new(hold, duration(arguments.word(1)?)?).map(Command::Renew),
    })
}

pub fn tags(arguments: &Arguments) -> Made<Tags> {
    let (job, consumer) = (arguments.key("job").unwrap_or(""), arguments.key("consumer").unwrap_or(""));
    Tags::new(job, consumer, Labels::new("labels", arguments.labels())?)
}

fn reserve(arguments: &Arguments) -> Result<Made<Command>> {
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
    let is_shared = wait_ms.is_some() || scheduling != Scheduling::default();
    let reserve =
        command::Reserve::with(lines, mode, arguments.has_word("commit"), ttl, Some(Arc::new(tags)));
    let flags = HoldFlags {
        lasting: arguments.has_word("lasting"),
        defer_cost: arguments.has_word("defer_cost"),
        lease: false,
    };
    Ok(reserve.and_then(|reserve| reserve.with_flags(flags).with_job(job)).and_then(
        |reserve| match booking {
            _ if is_shared => command::ReserveShared::new(reserve, scheduling, wait_ms)
                .and_then(|shared| booking.into_iter().try_fold(shared, command::ReserveShared::drawing_on))
                .map(Box::new)
                .map(Command::ReserveShared),
            Some(booking) => {
                Ok(Command::ReserveBooked(Box::new(command::ReserveBooked { reserve, booking })))
            }
            None if arguments.has_word("lease") => reserve.into_lease().map(Command::Reserve),
            None => Ok(Command::Reserve(reserve)),
        },
    ))
}
