//! A command as the rules see it. Released commands wrap each other; here each modifier is a field.

use super::*;
use super::{AccessChange, Assignment, AutomationChange, UpgradeCluster};
use crate::automation::{AssignmentRule, Named};
use crate::hold::BookingId;
use crate::pool::Scheduling;
use crate::retry::Key;
use crate::tree::IncreaseId;
use crate::value::Settings;
use crate::{HoldId, LogTime, Name, Path, Resource, Revision};

#[derive(Clone, Copy)]
pub(crate) struct Operation<'a> {
    pub(crate) action: Action<'a>,
    pub(crate) key: Option<&'a Keyed>,
    pub(crate) condition: Option<&'a Conditional>,
    /// Of a commit or a change of a limit: limits and bookings give way.
    pub(crate) force: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    Reserve(Reservation<'a>),
    Settle(HoldRef<'a>, Settlement<'a>),
    ApplyPlan(Document<'a>),
    Batch(&'a [Command]),
    ClaimKey,
    CreateScope(&'a CreateScope),
    /// A patch comes with the keys that it removes.
    UpdateScope(&'a UpdateScope, Option<&'a [String]>),
    MoveScope(&'a MoveScope),
    DeleteScope(&'a DeleteScope),
    DeleteIdleScope(&'a Path),
    RegisterResource(&'a Resource),
    UpdateResource(&'a UpdateResource),
    DeleteResource(&'a Name),
    SetQuota(&'a SetQuota),
    AdjustQuota(&'a AdjustQuota),
    DeleteQuota(&'a DeleteQuota),
    LockQuota(&'a LockQuota),
    UnlockQuota(&'a UnlockQuota),
    OverrideQuota(&'a OverrideQuota),
    CancelSchedule(&'a CancelSchedule),
    TransferQuota(&'a TransferQuota),
    AskIncrease(&'a AskIncrease),
    ApproveIncrease(&'a ApproveIncrease),
    DenyIncrease(&'a DenyIncrease),
    WithdrawIncrease(&'a IncreaseId),
    PutTemplate(&'a PutTemplate),
    ApplyTemplate(&'a ApplyTemplate),
    Consume(&'a Consume),
    Refund(&'a Refund),
    AddCredit(&'a AddCredit),
    AddDiscount(&'a AddCredit),
    VoidCredit(&'a CreditName),
    AmendCredit(&'a AmendCredit),
    EnableInvoices(&'a EnableInvoices),
    DisableInvoices(&'a Path),
    CloseInvoices(&'a CloseInvoices),
    ResetQuota(&'a ResetQuota),
    CountDenials(&'a CountDenials),
    SetPrice(&'a SetPrice),
    CreateBooking(&'a CreateBooking),
    CancelBooking(&'a BookingId),
    ExtendBooking(&'a ExtendBooking),
    Reclaim(&'a Reclaim),
    CompactEvents(&'a Revision),
    UpgradeCluster(&'a UpgradeCluster),
    UpdateClusterSettings(&'a Settings),
    RecordOperation(&'a AuditedOperation),
    Access(&'a AccessChange),
    Automation(&'a AutomationChange),
}

#[derive(Clone, Copy)]
pub(crate) struct Reservation<'a> {
    /// With the lines, and flags such as that of a lease.
    pub(crate) terms: &'a Reserve,
    pub(crate) booking: Option<BookingId>,
    pub(crate) scheduling: Scheduling,
    pub(crate) wait_ms: Option<u64>,
    /// The position of its lines among the alternatives of the request.
    pub(crate) alternative: u8,
    /// Of a probe: it starts after this delay, by which victims have made its room.
    pub(crate) starts_in: Option<u64>,
    /// Of a probe: its priced victims with the ends of their notices, in the order of their ids.
    pub(crate) victims: &'a [(HoldId, LogTime)],
}

#[derive(Clone, Copy)]
pub(crate) enum HoldRef<'a> {
    Id(HoldId),
    Key(&'a Key),
    Name(&'a Path, &'a Key),
}

/// A change of an existing hold. Its [`HoldRef`] names the hold: the id within a command is 0 under a hold key.
#[derive(Clone, Copy)]
pub(crate) enum Settlement<'a> {
    Commit { commit: &'a Commit, close: bool },
    Actual(&'a CommitActual),
    Release(&'a [HoldAmount]),
    Renew { ttl_ms: u64 },
    Resize(&'a [HoldAmount]),
    StartCost,
    Update(HoldChange),
    Report(&'a ReportLease),
}

/// A plan with all its lists.
#[derive(Clone, Copy)]
pub(crate) struct Document<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) prune: Option<&'a ApplyAndPrune>,
    pub(crate) rules: &'a [(Named, AssignmentRule)],
    pub(crate) supplement: &'a Supplement,
    pub(crate) grants: &'a [Assignment],
}

impl Command {
    pub(crate) fn operation(&self) -> Operation<'_> {
        let settle = |id: &HoldId, settlement| Action::Settle(HoldRef::Id(*id), settlement);
        Operation::from(match self {
            Self::Keyed(it) => return Operation { key: Some(it), ..it.command.operation() },
            Self::Conditional(it) => return Operation { condition: Some(it), ..it.command.operation() },
            Self::Forced(it) => return Operation { force: true, ..it.command().operation() },
            Self::ByHoldKey(it) => return it.command().operation().on(it.hold()),
            Self::Reserve(it) => Action::Reserve(Reservation::of(it)),
            Self::ReserveBooked(it) => {
                Action::Reserve(Reservation { booking: Some(it.booking), ..Reservation::of(&it.reserve) })
            }
            Self::ReserveShared(it) => {
                let ReserveShared { ref reserve, scheduling, wait_ms, booking } = **it;
                Action::Reserve(Reservation { scheduling, wait_ms, booking, ..Reservation::of(reserve) })
            }
            Self::Commit(commit) => settle(&commit.hold, Settlement::Commit { commit, close: false }),
            Self::CommitAndClose(commit) => settle(&commit.hold, Settlement::Commit { commit, close: true }),
            Self::CommitActual(it) => settle(&it.hold, Settlement::Actual(it)),
            Self::Release(it) => settle(&it.hold, Settlement::Release(&it.lines)),
            Self::Renew(it) => settle(&it.hold, Settlement::Renew { ttl_ms: it.ttl_ms }),
            Self::Resize(it) => settle(&it.hold, Settlement::Resize(&it.lines)),
            Self::StartCost(hold) => settle(hold, Settlement::StartCost),
            Self::UpdateHold(it) => settle(&it.hold, Settlement::Update(it.change)),
            Self::Reclaim(it) => Action::Reclaim(it),
            Self::ReportLease(it) => settle(&it.hold, Settlement::Report(it)),
            Self::ApplyPlan(it) => Action::ApplyPlan(Document::of(it)),
            Self::ApplyAndPrune(it) => {
                Action::ApplyPlan(Document { prune: Some(it), ..Document::of(&it.plan) })
            }
            Self::ApplyWithGrants(it) => {
                let Action::ApplyPlan(plan) = it.plan().operation().action else {
                    unreachable!("its constructor takes only a plan")
                };
                let (rules, supplement, grants) = (it.rules(), it.supplement(), it.grants());
                Action::ApplyPlan(Document { rules, supplement, grants, ..plan })
            }
            Self::Batch(it) => Action::Batch(it.commands()),
            Self::ClaimKey(_) => Action::ClaimKey,
            Self::CreateScope(it) => Action::CreateScope(it),
            Self::UpdateScope(it) => Action::UpdateScope(it, None),
            Self::PatchScope(it) => Action::UpdateScope(&it.update, Some(&it.removed)),
            Self::MoveScope(it) => Action::MoveScope(it),
            Self::DeleteScope(it) => Action::DeleteScope(it),
            Self::DeleteIdleScope(it) => Action::DeleteIdleScope(it),
            Self::RegisterResource(it) => Action::RegisterResource(it),
            Self::UpdateResource(it) => Action::UpdateResource(it),
            Self::DeleteResource(it) => Action::DeleteResource(it),
            Self::SetQuota(it) => Action::SetQuota(it),
            Self::AdjustQuota(it) => Action::AdjustQuota(it),
            Self::DeleteQuota(it) => Action::DeleteQuota(it),
            Self::LockQuota(it) => Action::LockQuota(it),
            Self::UnlockQuota(it) => Action::UnlockQuota(it),
            Self::OverrideQuota(it) => Action::OverrideQuota(it),
            Self::CancelSchedule(it) => Action::CancelSchedule(it),
            Self::TransferQuota(it) => Action::TransferQuota(it),
            Self::AskIncrease(it) => Action::AskIncrease(it),
            Self::ApproveIncrease(it) => Action::ApproveIncrease(it),
            Self::DenyIncrease(it) => Action::DenyIncrease(it),
            Self::WithdrawIncrease(it) => Action::WithdrawIncrease(it),
            Self::PutTemplate(it) => Action::PutTemplate(it),
            Self::ApplyTemplate(it) => Action::ApplyTemplate(it),
            Self::Consume(it) => Action::Consume(it),
            Self::Refund(it) => Action::Refund(it),
            Self::AddCredit(it) => Action::AddCredit(it),
            Self::AddDiscount(it) => Action::AddDiscount(it),
            Self::VoidCredit(it) => Action::VoidCredit(it),
            Self::AmendCredit(it) => Action::AmendCredit(it),
            Self::EnableInvoices(it) => Action::EnableInvoices(it),
            Self::DisableInvoices(it) => Action::DisableInvoices(it),
            Self::CloseInvoices(it) => Action::CloseInvoices(it),
            Self::ResetQuota(it) => Action::ResetQuota(it),
            Self::CountDenials(it) => Action::CountDenials(it),
            Self::SetPrice(it) => Action::SetPrice(it),
            Self::CreateBooking(it) => Action::CreateBooking(it),
            Self::CancelBooking(it) => Action::CancelBooking(it),
            Self::ExtendBooking(it) => Action::ExtendBooking(it),
            Self::CompactEvents(it) => Action::CompactEvents(it),
            Self::UpgradeCluster(it) => Action::UpgradeCluster(it),
            Self::UpdateClusterSettings(it) => Action::UpdateClusterSettings(it),
            Self::RecordOperation(it) => Action::RecordOperation(it),
            Self::Access(it) => Action::Access(it),
            Self::Automation(it) => Action::Automation(it),
        })
    }
}

impl<'a> From<Action<'a>> for Operation<'a> {
    fn from(action: Action<'a>) -> Self {
        Self { action, key: None, condition: None, force: false }
    }
}

impl<'a> Operation<'a> {
    fn on(mut self, hold: HoldRef<'a>) -> Self {
        if let Action::Settle(named, _) = &mut self.action {
            *named = hold;
        }
        self
    }
}

impl<'a> Action<'a> {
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

    pub(crate) fn subject(self) -> Subject<'a> {
        match self {
            Self::Reserve(reservation) => Subject::Lines(reservation.terms.lines()),
            Self::Settle(HoldRef::Id(id), _) => Subject::Hold(id),
            Self::Settle(HoldRef::Key(key) | HoldRef::Name(_, key), _) => Subject::HoldKey(key),
            Self::Consume(Consume { lines, .. })
            | Self::Refund(Refund { lines, .. })
            | Self::CreateBooking(CreateBooking { lines, .. }) => Subject::Amounts(lines),
            Self::CancelBooking(booking) | Self::ExtendBooking(ExtendBooking { booking, .. }) => {
                Subject::Booking(*booking)
            }
            Self::CreateScope(CreateScope { path, .. })
            | Self::UpdateScope(UpdateScope { path, .. }, _)
            | Self::MoveScope(MoveScope { from: path, .. })
            | Self::DeleteScope(DeleteScope { path, .. })
            | Self::DeleteIdleScope(path)
            | Self::EnableInvoices(EnableInvoices { scope: path, .. })
            | Self::DisableInvoices(path)
            | Self::ApplyTemplate(ApplyTemplate { scope: path, .. }) => Subject::Scope(path),
            Self::SetQuota(SetQuota { scope, resource, .. })
            | Self::AdjustQuota(AdjustQuota { scope, resource, .. })
            | Self::DeleteQuota(DeleteQuota { scope, resource, .. })
            | Self::LockQuota(LockQuota { scope, resource, .. })
            | Self::UnlockQuota(UnlockQuota { scope, resource, .. })
            | Self::OverrideQuota(OverrideQuota { scope, resource, .. })
            | Self::CancelSchedule(CancelSchedule { scope, resource, .. })
            | Self::Reclaim(Reclaim { scope, resource })
            | Self::AskIncrease(AskIncrease { scope, resource, .. })
            | Self::ResetQuota(ResetQuota { scope, resource, .. })
            | Self::TransferQuota(TransferQuota { from: scope, resource, .. })
            | Self::AddDiscount(AddCredit { credit: CreditName { scope, resource, .. }, .. })
            | Self::AddCredit(AddCredit { credit: CreditName { scope, resource, .. }, .. })
            | Self::AmendCredit(AmendCredit { credit: CreditName { scope, resource, .. }, .. })
            | Self::VoidCredit(CreditName { scope, resource, .. }) => Subject::Quota(scope, resource),
            Self::RegisterResource(Resource { name, .. })
            | Self::DeleteResource(name)
            | Self::SetPrice(SetPrice { resource: name, .. }) => Subject::Resource(name),
            Self::UpdateResource(update) => Subject::Resource(update.resource()),
            Self::PutTemplate(template) => Subject::Template(&template.name),
            Self::Automation(change) => change.scope().map_or(Subject::Ledger, Subject::Scope),
            Self::CloseInvoices(close) => close.scope.as_ref().map_or(Subject::Ledger, Subject::Scope),
            Self::Batch(commands) => Subject::Each(commands),
            Self::ApplyPlan(_)
            | Self::ApproveIncrease(_)
            | Self::DenyIncrease(_)
            | Self::WithdrawIncrease(_)
            | Self::CountDenials(_)
            | Self::CompactEvents(_)
            | Self::UpgradeCluster(_)
            | Self::UpdateClusterSettings(_)
            | Self::RecordOperation(_)
            | Self::ClaimKey
            | Self::Access(_) => Subject::Ledger,
        }
    }
}

impl<'a> Reservation<'a> {
    pub(crate) fn of(terms: &'a Reserve) -> Self {
        Self {
            terms,
            booking: None,
            scheduling: Scheduling::default(),
            wait_ms: None,
            alternative: 0,
            starts_in: None,
            victims: &[],
        }
    }
}

impl<'a> Settlement<'a> {
    pub(crate) fn lines(self) -> &'a [HoldAmount] {
        match self {
            Self::Commit { commit, .. } => &commit.lines,
            Self::Actual(actual) => &actual.lines,
            Self::Release(lines) | Self::Resize(lines) => lines,
            Self::Renew { .. } | Self::StartCost | Self::Update(_) | Self::Report(_) => &[],
        }
    }
}

impl<'a> Document<'a> {
    fn of(plan: &'a Plan) -> Self {
        const NONE: &Supplement =
            &Supplement { prices: Vec::new(), absent: Vec::new(), oversubscribed: Vec::new() };
        Self { plan, prune: None, rules: &[], supplement: NONE, grants: &[] }
    }
}
