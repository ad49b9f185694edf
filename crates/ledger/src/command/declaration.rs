//! The released shape of a command. Rules see it as an `Operation`.

use super::*;

use crate::hold::BookingId;
use crate::retry::Key;
use crate::tree::IncreaseId;
use crate::value::Settings;
use crate::value::version::Version;
use crate::{HoldId, Name, Path, Resource, Revision};

macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident($type:ty) since $since:literal,)*) => {
        /// One thing to do. Large and rare commands are boxed: a log entry has thousands, mostly reservations.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $name($type),)*
        }

        impl Command {
            /// Its name, as in the protocol.
            pub fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// Some of its fields may need a later one: see [`Self::since`].
            pub(super) fn first_version(&self) -> Version {
                match self { $(Self::$name(_) => $since,)* }
            }
        }
    };
}

commands! {
    /// Makes a scope.
    CreateScope(CreateScope) since 12,
    /// Changes the labels of a scope, or what holds for a tree.
    UpdateScope(UpdateScope) since 12,
    /// The same, but it keeps the labels that it does not name.
    PatchScope(Box<PatchScope>) since 16,
    /// Moves a scope with everything below it, or renames a root.
    MoveScope(MoveScope) since 12,
    /// Removes a scope on which nothing is taken.
    DeleteScope(DeleteScope) since 12,
    /// Removes a scope if auto-create would make it again with the same room.
    DeleteIdleScope(Path) since 14,
    /// Adds to the catalogue.
    RegisterResource(Resource) since 12,
    /// Raises the decimals of a resource.
    UpdateResource(UpdateResource) since 13,
    /// Removes a resource that nothing refers to.
    DeleteResource(Name) since 13,
    /// Makes a quota or changes its policy.
    SetQuota(Box<SetQuota>) since 12,
    /// Adds to or takes from a limit.
    AdjustQuota(AdjustQuota) since 12,
    /// Removes a quota; its counters go on.
    DeleteQuota(DeleteQuota) since 12,
    /// Admits nothing new until unlocked.
    LockQuota(LockQuota) since 12,
    /// Ends a lock.
    UnlockQuota(UnlockQuota) since 12,
    /// Replaces a limit for a while.
    OverrideQuota(Box<OverrideQuota>) since 12,
    /// Takes back what was scheduled.
    CancelSchedule(CancelSchedule) since 12,
    /// Passes a part of a limit to a sibling.
    TransferQuota(Box<TransferQuota>) since 12,
    /// Asks for a higher limit.
    AskIncrease(Box<AskIncrease>) since 15,
    /// Approves such a request.
    ApproveIncrease(Box<ApproveIncrease>) since 15,
    /// Denies it.
    DenyIncrease(DenyIncrease) since 15,
    /// Withdraws it.
    WithdrawIncrease(IncreaseId) since 15,
    /// Makes a template or its next version.
    PutTemplate(PutTemplate) since 12,
    /// Sets the quotas of a scope as a template says.
    ApplyTemplate(ApplyTemplate) since 12,
    /// Makes everything as a document says.
    ApplyPlan(Plan) since 12,
    /// Makes everything as a document says, and deletes what it does not name below its roots.
    ApplyAndPrune(Box<ApplyAndPrune>) since 13,
    /// Takes all lines or nothing.
    Reserve(Reserve) since 12,
    /// Makes a hold final.
    Commit(Commit) since 12,
    /// Gives back what is live of a hold.
    Release(Release) since 12,
    /// Moves the end of a hold.
    Renew(Renew) since 12,
    /// Changes how much a hold takes.
    Resize(Resize) since 12,
    /// Starts the deferred cost of a hold.
    StartCost(HoldId) since 14,
    /// Records the use of a lease, and tops it up and renews it, or closes it.
    ReportLease(Box<ReportLease>) since 14,
    /// A command on the condition that holds have not changed.
    Conditional(Box<Conditional>) since 14,
    /// Spends budgets and leaves no hold.
    Consume(Consume) since 13,
    /// Takes a spend back.
    Refund(Refund) since 13,
    /// Commits, and closes the hold.
    CommitAndClose(Commit) since 13,
    /// Records the actual use of a held call.
    CommitActual(Box<CommitActual>) since 14,
    /// Issues a credit.
    AddCredit(Box<AddCredit>) since 14,
    /// Lowers the open month of a customer.
    AddDiscount(Box<AddCredit>) since 16,
    /// Takes back the unpinned rest of a credit.
    VoidCredit(Box<CreditName>) since 14,
    /// Extends a credit, or voids a part of it.
    AmendCredit(Box<AmendCredit>) since 15,
    /// Makes customers.
    EnableInvoices(Box<EnableInvoices>) since 15,
    /// Ends that; open months can still be closed.
    DisableInvoices(Path) since 15,
    /// Closes months of customers.
    CloseInvoices(Box<CloseInvoices>) since 15,
    /// Makes a budget whole.
    ResetQuota(ResetQuota) since 13,
    /// Records denials that have no events of their own.
    CountDenials(CountDenials) since 13,
    /// Sets a price.
    SetPrice(Box<SetPrice>) since 13,
    /// Promises capacity.
    CreateBooking(Box<CreateBooking>) since 13,
    /// Ends a booking.
    CancelBooking(BookingId) since 13,
    /// Postpones the end of a booking, with its holds.
    ExtendBooking(ExtendBooking) since 14,
    /// Reserves from a booking.
    ReserveBooked(Box<ReserveBooked>) since 13,
    /// A reservation that may wait, or be preempted.
    ReserveShared(Box<ReserveShared>) since 14,
    /// Changes a priority or a run time, or acknowledges a grant.
    UpdateHold(UpdateHold) since 15,
    /// Preempts the borrowers over a limit.
    Reclaim(Reclaim) since 15,
    /// A command that limits and bookings do not stop.
    Forced(Box<Forced>) since 13,
    /// Removes the oldest events: up to this one.
    CompactEvents(Revision) since 12,
    /// Raises the cluster version.
    UpgradeCluster(UpgradeCluster) since 12,
    /// Changes cluster settings.
    UpdateClusterSettings(Settings) since 13,
    /// Records a backup, a change of the archive or a membership change.
    RecordOperation(Box<AuditedOperation>) since 14,
    /// Changes nothing: under a key, it binds the key to a digest.
    ClaimKey(Box<str>) since 13,
    /// Changes an API key, a grant or a role.
    Access(Box<AccessChange>) since 13,
    /// Changes a rule, an alert or the cursor of a channel.
    Automation(Box<AutomationChange>) since 13,
    /// Applies a plan, and then makes grants.
    ApplyWithGrants(Box<PlanWithGrants>) since 13,
    /// A command on the hold that was reserved under a key.
    ByHoldKey(Box<ByHoldKey>) since 13,
    /// A command under an idempotency key.
    Keyed(Box<Keyed>) since 13,
    /// All of these, or none.
    Batch(Batch) since 12,
}

/// What a command is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject<'a> {
    /// The ledger as a whole.
    Ledger,
    /// A scope.
    Scope(&'a Path),
    /// The quota on a scope and a resource.
    Quota(&'a Path, &'a Name),
    /// A resource.
    Resource(&'a Name),
    /// A template.
    Template(&'a Name),
    /// A hold.
    Hold(HoldId),
    /// The hold that was reserved under a key.
    HoldKey(&'a Key),
    /// The quotas of these lines.
    Lines(&'a [Line]),
    /// The subjects of these commands.
    Each(&'a [Command]),
    /// The quotas of these amounts.
    Amounts(&'a [HoldAmount]),
    /// A booking.
    Booking(BookingId),
}

impl Command {
    /// What it is about.
    pub fn subject(&self) -> Subject<'_> {
        self.operation().action.subject()
    }
}
