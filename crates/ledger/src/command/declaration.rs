//! The released shape of a command. Rules see it as an `Operation`.

use super::*;
use super::{AccessChange, PlanWithGrants, UpgradeCluster};
use crate::pool::BookingId;
use crate::retry::Key;
use crate::value::Settings;
use crate::{HoldId, Name, Path, Resource, Revision};

macro_rules! commands {
    ($($(#[$doc:meta])* $name:ident($type:ty),)*) => {
        /// One thing to do. Large and rare commands are boxed: a log entry has thousands, mostly reservations.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $name($type),)*
        }

        impl Command {
            /// Its name, as in the protocol.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$name(_) => stringify!($name),)*
                }
            }
        }
    };
}

commands! {
    /// Makes a scope.
    CreateScope(CreateScope),
    /// Changes the labels of a scope, or what holds for a tree.
    UpdateScope(UpdateScope),
    /// Moves a scope with everything below it, or renames a root.
    MoveScope(MoveScope),
    /// Removes a scope on which nothing is taken.
    DeleteScope(DeleteScope),
    /// Removes a scope if auto-create would make it again with the same room.
    DeleteIdleScope(Path),
    /// Adds to the catalogue.
    RegisterResource(Resource),
    /// Raises the decimals of a resource.
    UpdateResource(UpdateResource),
    /// Removes a resource that nothing refers to.
    DeleteResource(Name),
    /// Makes a quota or changes its policy.
    SetQuota(Box<SetQuota>),
    /// Adds to or takes from a limit.
    AdjustQuota(AdjustQuota),
    /// Removes a quota; its counters go on.
    DeleteQuota(DeleteQuota),
    /// Admits nothing new until unlocked.
    LockQuota(LockQuota),
    /// Ends a lock.
    UnlockQuota(UnlockQuota),
    /// Replaces a limit for a while.
    OverrideQuota(Box<OverrideQuota>),
    /// Takes back what was scheduled.
    CancelSchedule(CancelSchedule),
    /// Passes a part of a limit to a sibling.
    TransferQuota(Box<TransferQuota>),
    /// Makes a template or its next version.
    PutTemplate(PutTemplate),
    /// Sets the quotas of a scope as a template says.
    ApplyTemplate(ApplyTemplate),
    /// Makes everything as a document says.
    ApplyPlan(Plan),
    /// Makes everything as a document says, and deletes what it does not name below its roots.
    ApplyAndPrune(Box<ApplyAndPrune>),
    /// Takes all lines or nothing.
    Reserve(Reserve),
    /// Makes a hold final.
    Commit(Commit),
    /// Gives back what is live of a hold.
    Release(Release),
    /// Moves the end of a hold.
    Renew(Renew),
    /// Changes how much a hold takes.
    Resize(Resize),
    /// Starts the deferred cost of a hold.
    StartCost(HoldId),
    /// Records the use of a lease, and tops it up and renews it, or closes it.
    ReportLease(Box<ReportLease>),
    /// A command on the condition that holds have not changed.
    Conditional(Box<Conditional>),
    /// Spends budgets and leaves no hold.
    Consume(Consume),
    /// Takes a spend back.
    Refund(Refund),
    /// Commits, and closes the hold.
    CommitAndClose(Commit),
    /// Records the actual use of a held call.
    CommitActual(Box<CommitActual>),
    /// Issues a credit.
    AddCredit(Box<AddCredit>),
    /// Takes back the unpinned rest of a credit.
    VoidCredit(Box<CreditName>),
    /// Makes a budget whole.
    ResetQuota(ResetQuota),
    /// Records denials that have no events of their own.
    CountDenials(CountDenials),
    /// Sets a price.
    SetPrice(Box<SetPrice>),
    /// Promises capacity.
    CreateBooking(Box<CreateBooking>),
    /// Ends a booking.
    CancelBooking(BookingId),
    /// Postpones the end of a booking, with its holds.
    ExtendBooking(ExtendBooking),
    /// Reserves from a booking.
    ReserveBooked(Box<ReserveBooked>),
    /// A reservation that may wait, or be preempted.
    ReserveShared(Box<ReserveShared>),
    /// A command that limits and bookings do not stop.
    Forced(Box<Forced>),
    /// Removes the oldest events: up to this one.
    CompactEvents(Revision),
    /// Raises the cluster version.
    UpgradeCluster(UpgradeCluster),
    /// Changes cluster settings.
    UpdateClusterSettings(Settings),
    /// Records a backup, a change of the archive or a membership change.
    RecordOperation(Box<AuditedOperation>),
    /// Changes nothing: under a key, it binds the key to a digest.
    ClaimKey(Box<str>),
    /// Changes an API key, a grant or a role.
    Access(Box<AccessChange>),
    /// Changes a rule, an alert or the cursor of a channel.
    Automation(Box<AutomationChange>),
    /// Applies a plan, and then makes grants.
    ApplyWithGrants(Box<PlanWithGrants>),
    /// A command on the hold that was reserved under a key.
    ByHoldKey(Box<ByHoldKey>),
    /// A command under an idempotency key.
    Keyed(Box<Keyed>),
    /// All of these, or none.
    Batch(Batch),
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
