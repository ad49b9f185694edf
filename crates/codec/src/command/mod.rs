//! Commands: from the messages of clients, into the log, and out of it again.
//!
//! A message of a client has more in it than its command: the request id, `validate_only`, the tag
//! of a batch. Who receives it takes that out first; what is left decodes to a command, and a
//! command encodes to exactly that. Equal commands have equal messages.
//!
//! | file | subject |
//! |---|---|
//! | `tree` | scopes and resources |
//! | `policy` | quotas: limits, locks, schedules, transfers |
//! | `hold` | reservations and what becomes of them |
//! | `timed` | spends, prices and bookings |
//! | `plain` | reservations in the log, as most are |
//! | `sent` | the same as clients send them |
//! | `template` | templates, and whole plans |

pub(crate) mod audit;
mod hold;
mod plain;
mod policy;
pub mod sent;
mod template;
pub(crate) mod timed;
pub(super) mod tree;

pub use hold::condition_mut;
pub(super) use plain::{read_plain_reserve, write_plain_reserve};
use quorate_ledger::command::{
    Batch, ExtendBooking, Forced, MAX_BATCH, UnusedIds, UpdateResource, UpgradeCluster,
};
use quorate_ledger::{Command, Labels, LogTime, Malformed, Name, Path, RequestId};
pub(super) use quorate_proto::storage::v1::request::Command as Logged;
use quorate_proto::v1;
use quorate_proto::v1::access_changed::Change;
pub use quorate_proto::v1::batch_command::Command as Message;
pub(super) use template::{encode_planned_template, planned_template};
pub(super) use timed::{decode_counts, encode_counts};
pub use tree::encode_resource;
pub(super) use tree::{decode_child_policy, decode_resource, encode_child_policy};

use super::idempotency::Keys;
use super::{access, automation, credit, idempotency, increase, invoice, settings};

/// Reads the request id of a client.
pub fn request_id(text: &str) -> Result<RequestId, Malformed> {
    let uuid = uuid::Uuid::parse_str(text)
        .map_err(|error| Malformed::new("request_id", format!("is not a UUID of version 7: {error}")))?;
    RequestId::from_bytes(uuid.into_bytes()).map_err(|problem| Malformed::new("request_id", problem))
}

/// Reads a path; `field` names it in the error.
pub fn path(field: &str, text: &str) -> Result<Path, Malformed> {
    Path::parse(text).map_err(|error| Malformed::new(field, error))
}

/// Reads a name; `field` names it in the error.
pub fn name(field: &str, text: &str) -> Result<Name, Malformed> {
    Name::parse(text).map_err(|error| Malformed::new(field, error))
}

/// The labels of a message; `field` names them in the error.
pub fn labels(field: &str, message: Labelled) -> Result<Labels, Malformed> {
    Labels::new(field, message)
}

/// Labels as a message has them.
pub type Labelled = std::collections::BTreeMap<String, String>;

/// The message of labels.
pub(super) fn encode_labels(labels: &Labels) -> Labelled {
    labels.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// An error within a part of a message.
pub fn within(prefix: &str, error: Malformed) -> Malformed {
    Malformed { field: format!("{prefix}.{}", error.field), ..error }
}

/// What is said of a time that need not be said.
pub(crate) fn time(milliseconds: u64) -> Option<LogTime> {
    (milliseconds != 0).then_some(milliseconds)
}

/// A command from a log entry.
pub(super) fn decode_logged(message: Logged) -> Result<Command, Malformed> {
    match message {
        Logged::One(v1::BatchCommand { command, .. }) => {
            decode(command.ok_or_else(|| Malformed::new("command", "is missing"))?)
        }
        Logged::Batch(batch) => idempotency::keyed(&batch.key, decode_batch(batch.commands)?),
    }
}

/// The message of a command in a log entry, canonical: equal commands have equal messages. For ever: what is
/// stored is compared with it, by whoever decides it again.
pub(super) fn encode_logged(command: &Command) -> Logged {
    let one = |command| v1::BatchCommand { tag: 0, command: Some(encode(command)) };
    match command.unkeyed() {
        Command::Batch(batch) => Logged::Batch(v1::BatchRequest {
            key: if let Command::Keyed(keyed) = command {
                keyed.key().as_str().into()
            } else {
                String::new()
            },
            request_id: String::new(),
            atomic: true,
            commands: batch.commands().iter().map(one).collect(),
            validate_only: false,
        }),
        _ => Logged::One(one(command)),
    }
}

/// A batch of which all commands take effect or none; they have no request ids of their own.
pub fn decode_batch(commands: Vec<v1::BatchCommand>) -> Result<Command, Malformed> {
    check_batch(commands.len())?;
    let decode = |(position, command): (usize, v1::BatchCommand)| {
        let missing = || Malformed::new(format!("commands[{position}]"), "says nothing to do");
        let mut message = command.command.ok_or_else(missing)?;
        let prefix = format!("commands[{position}].{}", field(&message));
        if !take_request_id(&mut message).is_empty() {
            let problem = "is for commands on their own; an atomic batch has one for all";
            return Err(Malformed::new(format!("{prefix}.request_id"), problem));
        }
        decode(message).map_err(|error| within(&prefix, error))
    };
    let commands = commands.into_iter().enumerate().map(decode).collect::<Result<_, _>>()?;
    Batch::new(commands).map(Command::Batch)
}

/// Checks how many commands a batch has.
pub fn check_batch(commands: usize) -> Result<(), Malformed> {
    if commands == 0 || commands > MAX_BATCH {
        return Err(Malformed::new("commands", format!("has {commands}; 1 to {MAX_BATCH} are allowed")));
    }
    Ok(())
}

/// A command from its message, from which the request id has been taken.
pub fn decode(mut message: Message) -> Result<Command, Malformed> {
    if take_validate_only(&mut message) {
        return Err(Malformed::new(
            "validate_only",
            "is for calls on their own, not for batches and streams",
        ));
    }
    let keys = Keys::take(&mut message)?;
    let is_forced = force_mut(&mut message).is_some_and(std::mem::take);
    let condition = condition_mut(&mut message).and_then(Option::take);
    let mut command = decode_without_keys(message)?;
    if let Some(condition) = condition {
        command = hold::conditional(command, *condition)?;
    }
    keys.wrap(if is_forced { Command::Forced(Box::new(Forced::new(command)?)) } else { command })
}

/// Of the commands that [`Forced`] wraps.
fn force_mut(message: &mut Message) -> Option<&mut bool> {
    match message {
        Message::Commit(message) if !message.actual => Some(&mut message.force),
        Message::ApplyTemplate(message) => Some(&mut message.force),
        Message::SetQuota(message) => Some(&mut message.force),
        Message::AdjustQuota(message) => Some(&mut message.force),
        Message::OverrideQuota(message) => Some(&mut message.force),
        Message::CancelSchedule(message) => Some(&mut message.force),
        Message::TransferQuota(message) => Some(&mut message.force),
        _ => None,
    }
}

fn decode_without_keys(message: Message) -> Result<Command, Malformed> {
    match message {
        Message::Reserve(message) => hold::reserve(message),
        Message::Commit(message) => hold::commit(message),
        Message::Release(message) => hold::release(&message),
        Message::Renew(message) => hold::renew(&message),
        Message::Resize(message) => hold::resize(&message),
        Message::UpdateHold(message) => hold::update(&message),
        Message::Reclaim(message) => hold::reclaim(&message),
        Message::StartCost(message) => Ok(Command::StartCost(message.hold_id)),
        Message::ReportLease(message) => hold::report_lease(&message),
        Message::Consume(message) => timed::consume(message),
        Message::Refund(message) => timed::refund(message),
        Message::ResetQuota(message) => timed::reset_quota(&message),
        Message::SetPrice(message) => timed::set_price(&message),
        Message::AddCredit(message) => credit::decode_add(&message),
        Message::AmendCredit(message) => credit::decode_amend(&message),
        Message::AskIncrease(message) => increase::decode_ask(&message),
        Message::ApproveIncrease(message) => increase::decode_approve(&message),
        Message::DenyIncrease(message) => increase::decode_deny(&message),
        Message::WithdrawIncrease(message) => Ok(Command::WithdrawIncrease(message.increase_id)),
        Message::EnableInvoices(message) => invoice::decode_enable(&message),
        Message::DisableInvoices(message) => path("scope", &message.scope).map(Command::DisableInvoices),
        Message::CloseInvoices(message) => invoice::decode_close(&message),
        Message::VoidCredit(message) => credit::decode_void(&message),
        Message::CreateBooking(message) => timed::create_booking(&message),
        Message::CancelBooking(message) => Ok(Command::CancelBooking(message.booking_id)),
        Message::ExtendBooking(message) => {
            ExtendBooking::new(message.booking_id, message.end_ms).map(Command::ExtendBooking)
        }
        Message::CountDenials(message) => timed::count_denials(&message),
        Message::InitAuth(message) => access_change(&Change::InitAuth(message)),
        Message::CreateApiKey(message) => access_change(&Change::CreateApiKey(message)),
        Message::RotateApiKey(message) => access_change(&Change::RotateApiKey(message)),
        Message::RevokeApiKey(message) => access_change(&Change::RevokeApiKey(message)),
        Message::GrantRole(message) => access_change(&Change::GrantRole(message)),
        Message::RevokeRole(message) => access_change(&Change::RevokeRole(message)),
        Message::PutRole(message) => access_change(&Change::PutRole(message)),
        Message::DeleteRole(message) => access_change(&Change::DeleteRole(message)),
        Message::PutRule(_)
        | Message::DeleteRule(_)
        | Message::PutAlert(_)
        | Message::DeleteAlert(_)
        | Message::SilenceAlert(_)
        | Message::TestAlert(_)
        | Message::AdvanceChannel(_)
        | Message::ReportFinding(_) => automation::decode_command(message),
        Message::CreateScope(message) => tree::create_scope(message),
        Message::UpdateScope(message) => tree::update_scope(message),
        Message::MoveScope(message) => tree::move_scope(&message),
        Message::DeleteScope(message) => tree::delete_scope(&message),
        Message::RegisterResource(message) => tree::register_resource(&message),
        Message::UpdateResource(message) => {
            UpdateResource::new(name("resource", &message.resource)?, message.decimals)
                .map(Command::UpdateResource)
        }
        Message::DeleteResource(message) => name("resource", &message.resource).map(Command::DeleteResource),
        Message::SetQuota(message) => policy::set_quota(&message),
        Message::AdjustQuota(message) => policy::adjust_quota(&message),
        Message::DeleteQuota(message) => policy::delete_quota(&message),
        Message::LockQuota(message) => policy::lock_quota(&message),
        Message::UnlockQuota(message) => policy::unlock_quota(&message),
        Message::OverrideQuota(message) => policy::override_quota(&message),
        Message::CancelSchedule(message) => policy::cancel_schedule(&message),
        Message::TransferQuota(message) => policy::transfer_quota(&message),
        Message::PutTemplate(message) => template::put_template(message),
        Message::ApplyTemplate(message) => template::apply_template(&message),
        Message::ApplyPlan(message) => template::apply_plan(message),
        Message::ApplyAndPrune(message) => {
            let plan = message.plan.ok_or_else(|| Malformed::new("plan", "is missing"))?;
            super::plan::decode_command(plan, true, MAX_BATCH)
        }
        Message::CompactEvents(message) => Ok(Command::CompactEvents(message.through_revision)),
        Message::UpdateClusterSettings(message) => match settings::decode(message.settings)? {
            none if none.is_empty() => Err(Malformed::new("settings", "names no setting; give at least one")),
            settings => Ok(Command::UpdateClusterSettings(settings)),
        },
        Message::RecordOperation(message) => audit::decode(message).map(Command::RecordOperation),
        Message::ClaimKey(message) => {
            idempotency::key("digest", &message.digest).map(|_| Command::ClaimKey(message.digest.into()))
        }
        Message::UpgradeCluster(message) => upgrade(message).map(Command::UpgradeCluster),
    }
}

fn access_change(change: &Change) -> Result<Command, Malformed> {
    access::decode(change).map(|change| Command::Access(Box::new(change)))
}

fn upgrade(message: v1::UpgradeClusterRequest) -> Result<UpgradeCluster, Malformed> {
    let command = UpgradeCluster::to(message.version)?;
    let command = if message.new_ledger { command.of_new_ledger() } else { command };
    match message.unused_request_ids {
        Some(v1::UnusedRequestIds { from_ms, to_ms }) => command.reopening(UnusedIds { from_ms, to_ms }),
        None => Ok(command),
    }
}

/// The message of a command that is not made of commands itself.
///
/// Panics on a batch: none is a part of another.
pub fn encode(command: &Command) -> Message {
    match command {
        Command::Reserve(command) => Message::Reserve(hold::encode_reserve(command)),
        Command::Commit(command) => Message::Commit(hold::encode_commit(command)),
        Command::Release(command) => Message::Release(hold::encode_release(command)),
        Command::Renew(command) => Message::Renew(hold::encode_renew(command)),
        Command::Resize(command) => Message::Resize(hold::encode_resize(command)),
        Command::ReportLease(command) => Message::ReportLease(hold::encode_report_lease(command)),
        Command::UpdateHold(command) => Message::UpdateHold(hold::encode_update(command)),
        Command::Reclaim(command) => Message::Reclaim(v1::ReclaimRequest {
            scope: command.scope.to_string(),
            resource: command.resource.to_string(),
            ..Default::default()
        }),
        &Command::StartCost(hold_id) => {
            Message::StartCost(v1::StartCostRequest { hold_id, ..Default::default() })
        }
        Command::Conditional(conditional) => hold::encode_conditional(conditional),
        Command::CreateScope(command) => Message::CreateScope(tree::encode_create_scope(command)),
        Command::PatchScope(command) => Message::UpdateScope(tree::encode_patch_scope(command)),
        Command::UpdateScope(command) => Message::UpdateScope(tree::encode_update_scope(command)),
        Command::MoveScope(command) => Message::MoveScope(tree::encode_move_scope(command)),
        Command::DeleteScope(command) => Message::DeleteScope(tree::encode_delete_scope(command)),
        Command::DeleteIdleScope(path) => Message::DeleteScope(v1::DeleteScopeRequest {
            path: path.to_string(),
            if_idle: true,
            ..Default::default()
        }),
        Command::RegisterResource(resource) => {
            Message::RegisterResource(tree::encode_register_resource(resource))
        }
        Command::UpdateResource(command) => Message::UpdateResource(v1::UpdateResourceRequest {
            resource: command.resource().to_string(),
            decimals: command.decimals().into(),
            ..Default::default()
        }),
        Command::DeleteResource(name) => Message::DeleteResource(v1::DeleteResourceRequest {
            resource: name.to_string(),
            ..Default::default()
        }),
        Command::SetQuota(command) => Message::SetQuota(Box::new(policy::encode_set_quota(command))),
        Command::AdjustQuota(command) => Message::AdjustQuota(policy::encode_adjust_quota(command)),
        Command::DeleteQuota(command) => Message::DeleteQuota(policy::encode_delete_quota(command)),
        Command::LockQuota(command) => Message::LockQuota(policy::encode_lock_quota(command)),
        Command::UnlockQuota(command) => Message::UnlockQuota(policy::encode_unlock_quota(command)),
        Command::OverrideQuota(command) => Message::OverrideQuota(policy::encode_override_quota(command)),
        Command::CancelSchedule(command) => Message::CancelSchedule(policy::encode_cancel_schedule(command)),
        Command::TransferQuota(command) => Message::TransferQuota(policy::encode_transfer_quota(command)),
        Command::PutTemplate(command) => Message::PutTemplate(template::encode_put_template(command)),
        Command::ApplyTemplate(command) => Message::ApplyTemplate(template::encode_apply_template(command)),
        Command::ApplyPlan(plan) => Message::ApplyPlan(template::encode_apply_plan(plan)),
        Command::ApplyAndPrune(command) => {
            Message::ApplyAndPrune(super::plan::encode_apply_and_prune(command))
        }
        Command::CompactEvents(through) => Message::CompactEvents(v1::CompactEventsRequest {
            through_revision: *through,
            ..Default::default()
        }),
        Command::UpgradeCluster(command) => {
            let unused_request_ids =
                command.unused().map(|UnusedIds { from_ms, to_ms }| v1::UnusedRequestIds { from_ms, to_ms });
            Message::UpgradeCluster(v1::UpgradeClusterRequest {
                version: command.version(),
                unused_request_ids,
                new_ledger: command.is_of_new_ledger(),
            })
        }
        Command::UpdateClusterSettings(asked) => {
            Message::UpdateClusterSettings(v1::UpdateClusterSettingsRequest {
                settings: Some(settings::encode(asked)),
                ..Default::default()
            })
        }
        Command::RecordOperation(operation) => Message::RecordOperation(audit::encode(operation)),
        Command::ClaimKey(digest) => {
            Message::ClaimKey(v1::ClaimKeyRequest { digest: digest.to_string(), ..Default::default() })
        }
        Command::Consume(command) => Message::Consume(timed::encode_consume(command)),
        Command::Refund(command) => Message::Refund(timed::encode_refund(command)),
        Command::ResetQuota(command) => Message::ResetQuota(timed::encode_reset_quota(command)),
        Command::SetPrice(command) => Message::SetPrice(timed::encode_set_price(command)),
        Command::CreateBooking(command) => Message::CreateBooking(timed::encode_create_booking(command)),
        Command::CancelBooking(id) => {
            Message::CancelBooking(v1::CancelBookingRequest { booking_id: *id, ..Default::default() })
        }
        Command::ExtendBooking(command) => Message::ExtendBooking(v1::ExtendBookingRequest {
            booking_id: command.booking,
            end_ms: command.end,
            ..Default::default()
        }),
        Command::CountDenials(command) => {
            Message::CountDenials(v1::CountDenialsRequest { counts: encode_counts(command.counts()) })
        }
        Command::AddDiscount(command) => {
            Message::AddCredit(v1::AddCreditRequest { discount: true, ..credit::encode_add(command) })
        }
        Command::AddCredit(command) => Message::AddCredit(credit::encode_add(command)),
        Command::AmendCredit(command) => Message::AmendCredit(credit::encode_amend(command)),
        Command::AskIncrease(command) => Message::AskIncrease(increase::encode_ask(command)),
        Command::ApproveIncrease(command) => Message::ApproveIncrease(increase::encode_approve(command)),
        Command::DenyIncrease(command) => Message::DenyIncrease(increase::encode_deny(command)),
        &Command::WithdrawIncrease(increase_id) => {
            Message::WithdrawIncrease(v1::WithdrawIncreaseRequest { increase_id, ..Default::default() })
        }
        Command::EnableInvoices(command) => Message::EnableInvoices(invoice::encode_enable(command)),
        Command::DisableInvoices(path) => Message::DisableInvoices(v1::DisableInvoicesRequest {
            scope: path.to_string(),
            ..Default::default()
        }),
        Command::CloseInvoices(command) => Message::CloseInvoices(invoice::encode_close(command)),
        Command::VoidCredit(command) => Message::VoidCredit(credit::encode_void(command)),
        Command::CommitActual(command) => Message::Commit(hold::encode_actual(command)),
        Command::CommitAndClose(command) => {
            Message::Commit(v1::CommitRequest { close: true, ..hold::encode_commit(command) })
        }
        Command::ReserveBooked(command) => Message::Reserve(v1::ReserveRequest {
            booking_id: command.booking,
            ..hold::encode_reserve(&command.reserve)
        }),
        Command::ReserveShared(command) => Message::Reserve(hold::encode_shared(command)),
        Command::Forced(forced) => {
            let mut message = encode(forced.command());
            *force_mut(&mut message).expect("only these are forced") = true;
            message
        }
        Command::Access(change) => access::into_command(access::encode(change)),
        Command::Automation(change) => automation::encode_command(change),
        Command::ApplyWithGrants(command) => {
            let mut message = encode(command.plan());
            let (Message::ApplyPlan(v1::ApplyPlanRequest { plan: Some(plan), .. })
            | Message::ApplyAndPrune(v1::ApplyAndPruneRequest { plan: Some(plan), .. })) = &mut message
            else {
                unreachable!("it is a plan")
            };
            plan.rules =
                command.rules().iter().map(|(named, rule)| automation::encode_rule(named, rule)).collect();
            plan.grants = command.grants().iter().map(access::encode_assignment).collect();
            crate::plan::add_supplement(plan, command.supplement());
            message
        }
        Command::Keyed(keyed) => idempotency::encode_keyed(keyed),
        Command::ByHoldKey(by_key) => idempotency::encode_by_hold_key(by_key),
        Command::Batch(_) => unreachable!("a batch is no part of a batch"),
    }
}

/// Takes the request id out of the message of a command; "" when there is none.
pub fn take_request_id(message: &mut Message) -> String {
    message.request_id_mut().map(std::mem::take).unwrap_or_default()
}

/// Takes out of the message of a command whether it is only to be validated.
pub fn take_validate_only(message: &mut Message) -> bool {
    message.validate_only_mut().is_some_and(std::mem::take)
}

/// The name of the field of `BatchCommand` that has this message.
pub fn field(message: &Message) -> &'static str {
    message.field_name()
}
