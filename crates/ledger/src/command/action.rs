//! What a command does.

use super::*;
use crate::hold::BookingId;
use crate::tree::IncreaseId;
use crate::value::Settings;
use crate::{HoldId, Name, Path, Resource, Revision};

/// Large and rare actions are boxed, because a log entry has thousands of commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    Reserve(Reserve),
    Settle(HoldRef, Settlement),
    Consume(Consume),
    Refund(Refund),
    /// All of its commands take effect, or none does.
    Batch(Batch),
    ApplyPlan(Box<Plan>),
    /// Changes nothing. It binds the idempotency key of its command to a digest.
    ClaimKey(Box<str>),
    CreateScope(CreateScope),
    UpdateScope(UpdateScope),
    MoveScope(MoveScope),
    DeleteScope(DeleteScope),
    /// Deletes a scope only if auto-create would make it again with the same available capacity.
    DeleteIdleScope(Path),
    RegisterResource(Resource),
    UpdateResource(UpdateResource),
    DeleteResource(Name),
    SetQuota(Box<SetQuota>),
    AdjustQuota(AdjustQuota),
    DeleteQuota(DeleteQuota),
    LockQuota(LockQuota),
    UnlockQuota(UnlockQuota),
    OverrideQuota(Box<OverrideQuota>),
    CancelSchedule(CancelSchedule),
    TransferQuota(Box<TransferQuota>),
    ResetQuota(ResetQuota),
    AskIncrease(Box<AskIncrease>),
    ApproveIncrease(Box<ApproveIncrease>),
    DenyIncrease(DenyIncrease),
    WithdrawIncrease(IncreaseId),
    PutTemplate(PutTemplate),
    ApplyTemplate(ApplyTemplate),
    AddCredit(Box<AddCredit>),
    /// Lowers the open month of a customer.
    AddDiscount(Box<AddCredit>),
    VoidCredit(Box<CreditName>),
    AmendCredit(Box<AmendCredit>),
    EnableInvoices(Box<EnableInvoices>),
    /// The open months can still be closed afterwards.
    DisableInvoices(Path),
    CloseInvoices(Box<CloseInvoices>),
    CountDenials(CountDenials),
    SetPrice(Box<SetPrice>),
    CreateBooking(Box<CreateBooking>),
    CancelBooking(BookingId),
    ExtendBooking(ExtendBooking),
    /// Preempts the borrowers over a limit.
    Reclaim(Reclaim),
    /// Removes the events up to this revision.
    CompactEvents(Revision),
    UpgradeCluster(UpgradeCluster),
    UpdateClusterSettings(Settings),
    RecordOperation(Box<AuditedOperation>),
    Access(Box<AccessChange>),
    Automation(Box<AutomationChange>),
}

/// What an action is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject<'a> {
    Ledger,
    Scope(&'a Path),
    Quota(&'a Path, &'a Name),
    Resource(&'a Name),
    Template(&'a Name),
    Hold(HoldId),
    /// A hold that still has to be looked up by its key or its name.
    HoldKey,
    /// The quotas of these lines.
    Lines(&'a [Line]),
    /// The quotas of these amounts.
    Amounts(&'a [HoldAmount]),
    /// The subjects of these commands.
    Each(&'a [Command]),
    Booking(BookingId),
}

impl Action {
    /// The name of its request in the protocol. Events store these names, so they never change.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Settle(_, settlement) => settlement.verb(),
            Self::Access(change) => change.name(),
            Self::Automation(change) => change.name(),
            Self::ApplyPlan(plan) if plan.prune => "ApplyAndPrune",
            Self::DeleteScope(_) | Self::DeleteIdleScope(_) => "DeleteScope",
            Self::AddCredit(_) | Self::AddDiscount(_) => "AddCredit",
            Self::Reserve(_) => "Reserve",
            Self::Consume(_) => "Consume",
            Self::Refund(_) => "Refund",
            Self::Batch(_) => "Batch",
            Self::ApplyPlan(_) => "ApplyPlan",
            Self::ClaimKey(_) => "ClaimKey",
            Self::CreateScope(_) => "CreateScope",
            Self::UpdateScope(_) => "UpdateScope",
            Self::MoveScope(_) => "MoveScope",
            Self::RegisterResource(_) => "RegisterResource",
            Self::UpdateResource(_) => "UpdateResource",
            Self::DeleteResource(_) => "DeleteResource",
            Self::SetQuota(_) => "SetQuota",
            Self::AdjustQuota(_) => "AdjustQuota",
            Self::DeleteQuota(_) => "DeleteQuota",
            Self::LockQuota(_) => "LockQuota",
            Self::UnlockQuota(_) => "UnlockQuota",
            Self::OverrideQuota(_) => "OverrideQuota",
            Self::CancelSchedule(_) => "CancelSchedule",
            Self::TransferQuota(_) => "TransferQuota",
            Self::ResetQuota(_) => "ResetQuota",
            Self::AskIncrease(_) => "AskIncrease",
            Self::ApproveIncrease(_) => "ApproveIncrease",
            Self::DenyIncrease(_) => "DenyIncrease",
            Self::WithdrawIncrease(_) => "WithdrawIncrease",
            Self::PutTemplate(_) => "PutTemplate",
            Self::ApplyTemplate(_) => "ApplyTemplate",
            Self::VoidCredit(_) => "VoidCredit",
            Self::AmendCredit(_) => "AmendCredit",
            Self::EnableInvoices(_) => "EnableInvoices",
            Self::DisableInvoices(_) => "DisableInvoices",
            Self::CloseInvoices(_) => "CloseInvoices",
            Self::CountDenials(_) => "CountDenials",
            Self::SetPrice(_) => "SetPrice",
            Self::CreateBooking(_) => "CreateBooking",
            Self::CancelBooking(_) => "CancelBooking",
            Self::ExtendBooking(_) => "ExtendBooking",
            Self::Reclaim(_) => "Reclaim",
            Self::CompactEvents(_) => "CompactEvents",
            Self::UpgradeCluster(_) => "UpgradeCluster",
            Self::UpdateClusterSettings(_) => "UpdateClusterSettings",
            Self::RecordOperation(_) => "RecordOperation",
        }
    }

    /// Whether it can record several events, which take effect together.
    pub(crate) fn has_parts(&self) -> bool {
        matches!(
            self,
            Self::Batch(_)
                | Self::ApplyPlan(_)
                | Self::ApplyTemplate(_)
                | Self::ExtendBooking(_)
                | Self::Reclaim(_)
        )
    }

    pub fn subject(&self) -> Subject<'_> {
        match self {
            Self::Reserve(reserve) => Subject::Lines(reserve.lines()),
            Self::Settle(HoldRef::Id(id), _) => Subject::Hold(*id),
            Self::Settle(HoldRef::Key(_) | HoldRef::Name(..), _) => Subject::HoldKey,
            Self::Consume(Consume { lines, .. }) | Self::Refund(Refund { lines, .. }) => {
                Subject::Amounts(lines)
            }
            Self::CreateBooking(create) => Subject::Amounts(&create.lines),
            Self::CancelBooking(booking) | Self::ExtendBooking(ExtendBooking { booking, .. }) => {
                Subject::Booking(*booking)
            }
            Self::CreateScope(CreateScope { path, .. })
            | Self::UpdateScope(UpdateScope { path, .. })
            | Self::MoveScope(MoveScope { from: path, .. })
            | Self::DeleteScope(DeleteScope { path, .. })
            | Self::DeleteIdleScope(path)
            | Self::DisableInvoices(path)
            | Self::ApplyTemplate(ApplyTemplate { scope: path, .. }) => Subject::Scope(path),
            Self::EnableInvoices(enable) => Subject::Scope(&enable.scope),
            Self::AdjustQuota(AdjustQuota { scope, resource, .. })
            | Self::DeleteQuota(DeleteQuota { scope, resource, .. })
            | Self::LockQuota(LockQuota { scope, resource, .. })
            | Self::UnlockQuota(UnlockQuota { scope, resource, .. })
            | Self::CancelSchedule(CancelSchedule { scope, resource, .. })
            | Self::Reclaim(Reclaim { scope, resource })
            | Self::ResetQuota(ResetQuota { scope, resource, .. }) => Subject::Quota(scope, resource),
            Self::SetQuota(set) => Subject::Quota(&set.scope, &set.resource),
            Self::OverrideQuota(replace) => Subject::Quota(&replace.scope, &replace.resource),
            Self::AskIncrease(ask) => Subject::Quota(&ask.scope, &ask.resource),
            Self::TransferQuota(transfer) => Subject::Quota(&transfer.from, &transfer.resource),
            Self::AddCredit(add) | Self::AddDiscount(add) => {
                Subject::Quota(&add.credit.scope, &add.credit.resource)
            }
            Self::AmendCredit(amend) => Subject::Quota(&amend.credit.scope, &amend.credit.resource),
            Self::VoidCredit(credit) => Subject::Quota(&credit.scope, &credit.resource),
            Self::RegisterResource(Resource { name, .. }) | Self::DeleteResource(name) => {
                Subject::Resource(name)
            }
            Self::SetPrice(price) => Subject::Resource(&price.resource),
            Self::UpdateResource(update) => Subject::Resource(update.resource()),
            Self::PutTemplate(template) => Subject::Template(&template.name),
            Self::Automation(change) => change.scope().map_or(Subject::Ledger, Subject::Scope),
            Self::CloseInvoices(close) => close.scope.as_ref().map_or(Subject::Ledger, Subject::Scope),
            Self::Batch(batch) => Subject::Each(batch.commands()),
            Self::ApplyPlan(_)
            | Self::ApproveIncrease(_)
            | Self::DenyIncrease(_)
            | Self::WithdrawIncrease(_)
            | Self::CountDenials(_)
            | Self::CompactEvents(_)
            | Self::UpgradeCluster(_)
            | Self::UpdateClusterSettings(_)
            | Self::RecordOperation(_)
            | Self::ClaimKey(_)
            | Self::Access(_) => Subject::Ledger,
        }
    }
}
