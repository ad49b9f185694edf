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
pub(super) use plain::{plain_reserve, read_plain_reserve, write_plain_reserve};
use quorate_ledger::command::{
    Action, Batch, ExtendBooking, MAX_BATCH, Settlement, UnusedIds, UpdateResource, UpgradeCluster,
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
    match &command.action {
        Action::Batch(batch) => Logged::Batch(v1::BatchRequest {
            key: idempotency::text_of(command).to_owned(),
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
    Ok(Action::Batch(Batch::new(commands)?).into())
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
    let force = force_mut(&mut message).is_some_and(std::mem::take);
    let condition = condition_mut(&mut message).and_then(Option::take);
    let mut command = Command { force, ..decode_action(message)?.into() };
    if let Some(condition) = condition {
        command = command.with_precondition(hold::precondition(*condition)?)?;
    }
    keys.add_to(command)
}

/// Of the commands that can have [`Command::force`].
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

fn decode_action(message: Message) -> Result<Action, Malformed> {
    match message {
        Message::Reserve(message) => hold::reserve(message),
        Message::Commit(message) => hold::commit(message),
        Message::Release(message) => hold::release(&message),
        Message::Renew(message) => hold::renew(&message),
        Message::Resize(message) => hold::resize(&message),
        Message::UpdateHold(message) => hold::update(&message),
        Message::Reclaim(message) => hold::reclaim(&message),
        Message::StartCost(message) => Ok(hold::settle(message.hold_id, Settlement::StartCost)),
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
        Message::WithdrawIncrease(message) => Ok(Action::WithdrawIncrease(message.increase_id)),
        Message::EnableInvoices(message) => invoice::decode_enable(&message),
        Message::DisableInvoices(message) => path("scope", &message.scope).map(Action::DisableInvoices),
        Message::CloseInvoices(message) => invoice::decode_close(&message),
        Message::VoidCredit(message) => credit::decode_void(&message),
        Message::CreateBooking(message) => timed::create_booking(&message),
        Message::CancelBooking(message) => Ok(Action::CancelBooking(message.booking_id)),
        Message::ExtendBooking(message) => {
            ExtendBooking::new(message.booking_id, message.end_ms).map(Action::ExtendBooking)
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
                .map(Action::UpdateResource)
        }
        Message::DeleteResource(message) => name("resource", &message.resource).map(Action::DeleteResource),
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
        Message::ApplyPlan(message) => template::apply_plan(message.plan, false),
        Message::ApplyAndPrune(message) => template::apply_plan(message.plan, true),
        Message::CompactEvents(message) => Ok(Action::CompactEvents(message.through_revision)),
        Message::UpdateClusterSettings(message) => match settings::decode(message.settings)? {
            none if none.is_empty() => Err(Malformed::new("settings", "names no setting; give at least one")),
            settings => Ok(Action::UpdateClusterSettings(settings)),
        },
        Message::RecordOperation(message) => audit::decode(message).map(Action::RecordOperation),
        Message::ClaimKey(message) => {
            idempotency::key("digest", &message.digest).map(|_| Action::ClaimKey(message.digest.into()))
        }
        Message::UpgradeCluster(message) => upgrade(message).map(Action::UpgradeCluster),
    }
}

fn access_change(change: &Change) -> Result<Action, Malformed> {
    access::decode(change).map(|change| Action::Access(Box::new(change)))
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
    let mut message = encode_action(&command.action);
    if command.force {
        *force_mut(&mut message).expect("only these are forced") = true;
    }
    if let Some(condition) = &command.if_unchanged {
        let field = condition_mut(&mut message).expect("the command came with a condition");
        *field = Some(Box::new(hold::encode_precondition(condition)));
    }
    if let Some(key) = &command.key {
        idempotency::encode_key(&mut message, key);
    }
    message
}

fn encode_action(action: &Action) -> Message {
    match action {
        Action::Reserve(command) => Message::Reserve(hold::encode_reserve(command)),
        Action::Settle(hold, settlement) => hold::encode_settlement(hold, settlement),
        Action::Reclaim(command) => Message::Reclaim(v1::ReclaimRequest {
            scope: command.scope.to_string(),
            resource: command.resource.to_string(),
            ..Default::default()
        }),
        Action::CreateScope(command) => Message::CreateScope(tree::encode_create_scope(command)),
        Action::UpdateScope(command) => Message::UpdateScope(tree::encode_update_scope(command)),
        Action::MoveScope(command) => Message::MoveScope(tree::encode_move_scope(command)),
        Action::DeleteScope(command) => Message::DeleteScope(tree::encode_delete_scope(command)),
        Action::DeleteIdleScope(path) => Message::DeleteScope(v1::DeleteScopeRequest {
            path: path.to_string(),
            if_idle: true,
            ..Default::default()
        }),
        Action::RegisterResource(resource) => {
            Message::RegisterResource(tree::encode_register_resource(resource))
        }
        Action::UpdateResource(command) => Message::UpdateResource(v1::UpdateResourceRequest {
            resource: command.resource().to_string(),
            decimals: command.decimals().into(),
            ..Default::default()
        }),
        Action::DeleteResource(name) => Message::DeleteResource(v1::DeleteResourceRequest {
            resource: name.to_string(),
            ..Default::default()
        }),
        Action::SetQuota(command) => Message::SetQuota(Box::new(policy::encode_set_quota(command))),
        Action::AdjustQuota(command) => Message::AdjustQuota(policy::encode_adjust_quota(command)),
        Action::DeleteQuota(command) => Message::DeleteQuota(policy::encode_delete_quota(command)),
        Action::LockQuota(command) => Message::LockQuota(policy::encode_lock_quota(command)),
        Action::UnlockQuota(command) => Message::UnlockQuota(policy::encode_unlock_quota(command)),
        Action::OverrideQuota(command) => Message::OverrideQuota(policy::encode_override_quota(command)),
        Action::CancelSchedule(command) => Message::CancelSchedule(policy::encode_cancel_schedule(command)),
        Action::TransferQuota(command) => Message::TransferQuota(policy::encode_transfer_quota(command)),
        Action::PutTemplate(command) => Message::PutTemplate(template::encode_put_template(command)),
        Action::ApplyTemplate(command) => Message::ApplyTemplate(template::encode_apply_template(command)),
        Action::ApplyPlan(plan) => template::encode_apply_plan(plan),
        Action::CompactEvents(through) => Message::CompactEvents(v1::CompactEventsRequest {
            through_revision: *through,
            ..Default::default()
        }),
        Action::UpgradeCluster(command) => {
            let unused_request_ids =
                command.unused().map(|UnusedIds { from_ms, to_ms }| v1::UnusedRequestIds { from_ms, to_ms });
            Message::UpgradeCluster(v1::UpgradeClusterRequest {
                version: command.version(),
                unused_request_ids,
                new_ledger: command.is_of_new_ledger(),
            })
        }
        Action::UpdateClusterSettings(asked) => {
            Message::UpdateClusterSettings(v1::UpdateClusterSettingsRequest {
                settings: Some(settings::encode(asked)),
                ..Default::default()
            })
        }
        Action::RecordOperation(operation) => Message::RecordOperation(audit::encode(operation)),
        Action::ClaimKey(digest) => {
            Message::ClaimKey(v1::ClaimKeyRequest { digest: digest.to_string(), ..Default::default() })
        }
        Action::Consume(command) => Message::Consume(timed::encode_consume(command)),
        Action::Refund(command) => Message::Refund(timed::encode_refund(command)),
        Action::ResetQuota(command) => Message::ResetQuota(timed::encode_reset_quota(command)),
        Action::SetPrice(command) => Message::SetPrice(timed::encode_set_price(command)),
        Action::CreateBooking(command) => Message::CreateBooking(timed::encode_create_booking(command)),
        Action::CancelBooking(id) => {
            Message::CancelBooking(v1::CancelBookingRequest { booking_id: *id, ..Default::default() })
        }
        Action::ExtendBooking(command) => Message::ExtendBooking(v1::ExtendBookingRequest {
            booking_id: command.booking,
            end_ms: command.end,
            ..Default::default()
        }),
        Action::CountDenials(command) => {
            Message::CountDenials(v1::CountDenialsRequest { counts: encode_counts(command.counts()) })
        }
        Action::AddDiscount(command) => {
            Message::AddCredit(v1::AddCreditRequest { discount: true, ..credit::encode_add(command) })
        }
        Action::AddCredit(command) => Message::AddCredit(credit::encode_add(command)),
        Action::AmendCredit(command) => Message::AmendCredit(credit::encode_amend(command)),
        Action::AskIncrease(command) => Message::AskIncrease(increase::encode_ask(command)),
        Action::ApproveIncrease(command) => Message::ApproveIncrease(increase::encode_approve(command)),
        Action::DenyIncrease(command) => Message::DenyIncrease(increase::encode_deny(command)),
        &Action::WithdrawIncrease(increase_id) => {
            Message::WithdrawIncrease(v1::WithdrawIncreaseRequest { increase_id, ..Default::default() })
        }
        Action::EnableInvoices(command) => Message::EnableInvoices(invoice::encode_enable(command)),
        Action::DisableInvoices(path) => Message::DisableInvoices(v1::DisableInvoicesRequest {
            scope: path.to_string(),
            ..Default::default()
        }),
        Action::CloseInvoices(command) => Message::CloseInvoices(invoice::encode_close(command)),
        Action::VoidCredit(command) => Message::VoidCredit(credit::encode_void(command)),
        Action::Access(change) => access::into_command(access::encode(change)),
        Action::Automation(change) => automation::encode_command(change),
        Action::Batch(_) => unreachable!("a batch is not part of a batch"),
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
