//! Every command, declared once. No property has a default, so none can be forgotten.

use super::{
    AddCredit, AdjustQuota, ApplyAndPrune, ApplyTemplate, AuditedOperation, Batch, ByHoldKey, CancelSchedule,
    Commit, CommitActual, Conditional, Consume, CountDenials, CreateBooking, CreateScope, CreditName,
    DeleteQuota, DeleteScope, ExtendBooking, Forced, HoldAmount, Keyed, Line, LockQuota, MoveScope,
    OverrideQuota, Plan, PutTemplate, Refund, Release, Renew, ReportLease, Reserve, ReserveBooked,
    ReserveShared, ResetQuota, Resize, SetPrice, SetQuota, TransferQuota, UnlockQuota, UpdateResource,
    UpdateScope,
};
use crate::access::Permission::{Book, Cluster, Resources, Scopes, Settle};
use crate::access::{AccessChange, Allowed, Permission, Permit, PlanWithGrants};
use crate::automation::{AlertKind, AutomationChange};
use crate::booking::BookingId;
use crate::cost::Cost;
use crate::decide::{Context, Decided};
use crate::key::Key;
use crate::non_growing::Grows;
use crate::settings::Settings;
use crate::version::{UpgradeCluster, Version};
use crate::{HoldId, Name, Path, Resource, Revision, access, automation, decide};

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

macro_rules! commands {
    ($(
        $(#[$doc:meta])*
        $name:ident($command:ident: $type:ty) {
            since: $since:expr,
            subject: $subject:expr,
            permit: $permit:expr,
            cost: $cost:expr,
            grows: $grows:expr,
            decide: $decide:expr,
        }
    )*) => {
        /// One thing to do. Large and rare commands are boxed: a log entry has thousands, mostly reservations.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub enum Command {
            $($(#[$doc])* $name($type),)*
        }

        #[allow(unused_variables)]
        impl Command {
            /// Its name, as in the protocol.
            pub fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }

            /// The first cluster version that has it.
            #[inline]
            pub fn since(&self) -> Version {
                match self { $(Self::$name($command) => $since,)* }
            }

            /// What it is about.
            pub fn subject(&self) -> Subject<'_> {
                match self { $(Self::$name($command) => $subject,)* }
            }

            /// Whether a principal may ask for it.
            #[inline]
            pub(crate) fn permit(&self, may: Permit<'_>) -> Allowed {
                match self { $(Self::$name($command) => may.by($permit),)* }
            }

            #[inline]
            pub(crate) fn cost(&self) -> Cost<'_> {
                match self { $(Self::$name($command) => $cost,)* }
            }

            pub(crate) fn grows(&self) -> Grows<'_> {
                match self { $(Self::$name($command) => $grows,)* }
            }

            /// Reads the state and changes nothing. The event gets the next revision.
            pub(crate) fn decide(&self, cx: Context<'_>) -> Decided {
                match self { $(Self::$name($command) => $decide(cx, $command),)* }
            }
        }
    };
}

commands! {
    /// Makes a scope.
    CreateScope(command: CreateScope) {
        since: 12,
        subject: Subject::Scope(&command.path),
        permit: |may| may.place(&command.path),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::tree::create,
    }
    /// Changes the labels of a scope, or what holds for a tree.
    UpdateScope(command: UpdateScope) {
        since: 12,
        subject: Subject::Scope(&command.path),
        permit: |may| may.change(Scopes, &command.path),
        cost: match (&command.schema, command.child_policy) {
            (None, None) => Cost::Small,
            _ => Cost::Subtree(&command.path),
        },
        grows: Grows::Always,
        decide: decide::tree::update,
    }
    /// Moves a scope with everything below it, or renames a root.
    MoveScope(command: MoveScope) {
        since: if command.from.parent().is_none() { 13 } else { 12 },
        subject: Subject::Scope(&command.from),
        permit: |may| may.relocate(command),
        cost: Cost::Subtree(&command.from),
        grows: Grows::Always,
        decide: decide::tree::relocate,
    }
    /// Removes a scope on which nothing is taken.
    DeleteScope(command: DeleteScope) {
        since: 12,
        subject: Subject::Scope(&command.path),
        permit: |may| may.remove(&command.path),
        cost: Cost::Subtree(&command.path),
        grows: Grows::Never,
        decide: decide::tree::delete,
    }
    /// Removes a scope if auto-create would make it again with the same room.
    DeleteIdleScope(path: Path) {
        since: 14,
        subject: Subject::Scope(path),
        permit: |may| may.remove(path),
        cost: Cost::Subtree(path),
        grows: Grows::Never,
        decide: automation::delete_idle,
    }
    /// Adds to the catalogue.
    RegisterResource(command: Resource) {
        since: 12,
        subject: Subject::Resource(&command.name),
        permit: |may| may.top(Resources),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::tree::register_resource,
    }
    /// Raises the decimals of a resource.
    UpdateResource(command: UpdateResource) {
        since: UpdateResource::SINCE,
        subject: Subject::Resource(command.resource()),
        permit: |may| may.top(Resources),
        cost: Cost::Ledger,
        grows: Grows::Always,
        decide: decide::decimals::update_resource,
    }
    /// Removes a resource that nothing refers to.
    DeleteResource(name: Name) {
        since: 13,
        subject: Subject::Resource(name),
        permit: |may| may.top(Resources),
        cost: Cost::Ledger,
        grows: Grows::Never,
        decide: decide::tree::delete_resource,
    }
    /// Makes a quota or changes its policy.
    SetQuota(command: Box<SetQuota>) {
        since: command.since(),
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Limits(&command.scope, &command.resource),
        grows: Grows::Always,
        decide: decide::quota::set,
    }
    /// Adds to or takes from a limit.
    AdjustQuota(command: AdjustQuota) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: match command.delta.is_sign_positive() {
            // A higher limit fits what lies below already.
            true => Cost::Small,
            false => Cost::Limits(&command.scope, &command.resource),
        },
        grows: Grows::Always,
        decide: decide::quota::adjust,
    }
    /// Removes a quota; its counters go on.
    DeleteQuota(command: DeleteQuota) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::quota::delete,
    }
    /// Admits nothing new until unlocked.
    LockQuota(command: LockQuota) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::quota::lock,
    }
    /// Ends a lock.
    UnlockQuota(command: UnlockQuota) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::quota::unlock,
    }
    /// Replaces a limit for a while.
    OverrideQuota(command: Box<OverrideQuota>) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Limits(&command.scope, &command.resource),
        grows: Grows::Always,
        decide: decide::schedule::replace,
    }
    /// Takes back what was scheduled.
    CancelSchedule(command: CancelSchedule) {
        since: 12,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Limits(&command.scope, &command.resource),
        grows: Grows::Never,
        decide: decide::schedule::cancel,
    }
    /// Passes a part of a limit to a sibling.
    TransferQuota(command: Box<TransferQuota>) {
        since: 12,
        subject: Subject::Quota(&command.from, &command.resource),
        permit: |may| may.quota(&command.from).and_then(|()| may.quota(&command.to)),
        cost: Cost::Transfer(command),
        grows: Grows::Always,
        decide: decide::transfer::transfer,
    }
    /// Makes a template or its next version.
    PutTemplate(command: PutTemplate) {
        since: super::policy::since(command.quotas.iter().map(|quota| &quota.policy)),
        subject: Subject::Template(&command.name),
        permit: |may| may.top(Resources),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::template::put,
    }
    /// Sets the quotas of a scope as a template says.
    ApplyTemplate(command: ApplyTemplate) {
        since: 12,
        subject: Subject::Scope(&command.scope),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Template(command),
        grows: Grows::Always,
        decide: decide::in_parts,
    }
    /// Makes everything as a document says.
    ApplyPlan(command: Plan) {
        since: command.since(),
        subject: Subject::Ledger,
        permit: |may| may.plan(command),
        cost: Cost::Plan(command),
        grows: Grows::Always,
        decide: decide::in_parts,
    }
    /// Makes everything as a document says, and deletes what it does not name below its roots.
    ApplyAndPrune(command: Box<ApplyAndPrune>) {
        since: command.plan.since().max(13),
        subject: Subject::Ledger,
        permit: |may| may.plan(&command.plan),
        cost: Cost::Prune(&command.plan),
        grows: Grows::Always,
        decide: decide::in_parts,
    }
    /// Takes all lines or nothing.
    Reserve(command: Reserve) {
        since: if command.flags.any() { 14 } else { 12 },
        subject: Subject::Lines(command.lines()),
        permit: |may| may.reserve(command),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::reserve::reserve,
    }
    /// Makes a hold final.
    Commit(command: Commit) {
        since: if command.has_zero() { 14 } else { 12 },
        subject: Subject::Hold(command.hold),
        permit: |may| may.hold(Settle, command.hold, &command.lines),
        cost: Cost::Small,
        grows: Grows::BeyondHeld(command.hold, &command.lines),
        decide: decide::settle::commit,
    }
    /// Gives back what is live of a hold.
    Release(command: Release) {
        since: 12,
        subject: Subject::Hold(command.hold),
        permit: |may| may.hold(Settle, command.hold, &command.lines),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::settle::release,
    }
    /// Moves the end of a hold.
    Renew(command: Renew) {
        since: 12,
        subject: Subject::Hold(command.hold),
        permit: |may| may.hold(Settle, command.hold, &[]),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::settle::renew,
    }
    /// Changes how much a hold takes.
    Resize(command: Resize) {
        since: if command.has_zero() { 13 } else { 12 },
        subject: Subject::Hold(command.hold),
        permit: |may| may.resize(command),
        cost: Cost::Small,
        grows: Grows::BeyondLive(command.hold, &command.lines),
        decide: decide::settle::resize,
    }
    /// Starts the deferred cost of a hold.
    StartCost(hold: HoldId) {
        since: 14,
        subject: Subject::Hold(*hold),
        permit: |may| may.hold(Settle, *hold, &[]),
        cost: Cost::Small,
        // A full disk or key table must not lose the cost, and each hold starts once.
        grows: Grows::Never,
        decide: decide::settle::start_cost,
    }
    /// Records the use of a lease, and tops it up and renews it, or closes it.
    ReportLease(command: Box<ReportLease>) {
        since: 14,
        subject: Subject::Hold(command.hold),
        permit: |may| may.report_lease(command),
        cost: Cost::Small,
        grows: if command.top_up.is_zero() { Grows::Never } else { Grows::Always },
        decide: decide::lease::report,
    }
    /// A command on the condition that holds have not changed.
    Conditional(conditional: Box<Conditional>) {
        since: if conditional.epoch_id.is_some() { crate::epoch::FENCED_SINCE } else { 14 },
        subject: conditional.command.subject(),
        permit: |may| may.conditional(conditional),
        cost: if conditional.key.is_some() { Cost::KeysSince(conditional.revision) } else { conditional.command.cost() },
        grows: conditional.command.grows(),
        decide: decide::conditional::decide,
    }
    /// Spends budgets and leaves no hold.
    Consume(command: Consume) {
        since: 13,
        subject: Subject::Amounts(&command.lines),
        permit: |may| may.consume(command),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::spend::consume,
    }
    /// Takes a spend back.
    Refund(command: Refund) {
        since: 13,
        subject: Subject::Amounts(&command.lines),
        permit: |may| may.amounts(Permission::Refund, &command.lines),
        cost: Cost::Limits(&command.lines[0].scope, &command.lines[0].resource),
        grows: Grows::Never,
        decide: decide::spend::refund,
    }
    /// Commits, and closes the hold.
    CommitAndClose(command: Commit) {
        since: if command.has_zero() { 14 } else { 13 },
        subject: Subject::Hold(command.hold),
        permit: |may| may.hold(Settle, command.hold, &command.lines),
        cost: Cost::Small,
        grows: Grows::BeyondHeld(command.hold, &command.lines),
        decide: decide::settle::commit_and_close,
    }
    /// Records the actual use of a held call.
    CommitActual(command: Box<CommitActual>) {
        since: 14,
        subject: Subject::Hold(command.hold),
        permit: |may| may.actual(command),
        cost: Cost::Small,
        // A full disk or key table must not lose the charge, and each hold has only one.
        grows: Grows::Never,
        decide: decide::actual::commit,
    }
    /// Issues a credit.
    AddCredit(command: Box<AddCredit>) {
        since: 14,
        subject: Subject::Quota(&command.credit.scope, &command.credit.resource),
        permit: |may| may.credit(&command.credit.scope),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::credit::add,
    }
    /// Takes back the unpinned rest of a credit.
    VoidCredit(command: Box<CreditName>) {
        since: 14,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.credit(&command.scope),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::credit::void,
    }
    /// Makes a budget whole.
    ResetQuota(command: ResetQuota) {
        since: 13,
        subject: Subject::Quota(&command.scope, &command.resource),
        permit: |may| may.quota(&command.scope),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::spend::reset,
    }
    /// Records denials that have no events of their own.
    CountDenials(command: CountDenials) {
        since: 13,
        subject: Subject::Ledger,
        permit: |may| may.top(Cluster),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::spend::count_denials,
    }
    /// Sets a price.
    SetPrice(command: Box<SetPrice>) {
        since: if command.per_million || command.entry.is_some() { 14 } else { 13 },
        subject: Subject::Resource(&command.resource),
        permit: |may| may.top(Resources),
        cost: if command.entry.is_some() { Cost::Small } else { Cost::Ledger },
        grows: Grows::Always,
        decide: decide::price::set,
    }
    /// Promises capacity.
    CreateBooking(command: Box<CreateBooking>) {
        since: 13,
        subject: Subject::Amounts(&command.lines),
        permit: |may| may.amounts(Book, &command.lines),
        cost: Cost::Ledger,
        grows: Grows::Always,
        decide: decide::booking::create,
    }
    /// Ends a booking.
    CancelBooking(id: BookingId) {
        since: 13,
        subject: Subject::Booking(*id),
        permit: |may| may.booking(Book, *id),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::booking::cancel,
    }
    /// Postpones the end of a booking, with its holds.
    ExtendBooking(command: ExtendBooking) {
        since: 14,
        subject: Subject::Booking(command.booking),
        permit: |may| may.booking(Book, command.booking),
        cost: Cost::Ledger,
        grows: Grows::Always,
        decide: decide::in_parts,
    }
    /// Reserves from a booking.
    ReserveBooked(command: Box<ReserveBooked>) {
        since: if command.reserve.flags.any() { 14 } else { 13 },
        subject: Subject::Lines(command.reserve.lines()),
        permit: |may| may.reserve(&command.reserve).and_then(|()| may.sees_booking(command.booking)),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::reserve::reserve_booked,
    }
    /// A reservation that may wait, or be preempted.
    ReserveShared(command: Box<ReserveShared>) {
        since: 14,
        subject: Subject::Lines(command.reserve.lines()),
        permit: |may| may.reserve_shared(command),
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::queue::reserve,
    }
    /// A command that limits and bookings do not stop.
    Forced(forced: Box<Forced>) {
        since: if matches!(forced.command(), Command::ApplyTemplate(_)) { 14 } else { forced.command().since().max(13) },
        subject: forced.command().subject(),
        permit: |may| may.forced(forced.command()),
        cost: forced.command().cost(),
        grows: forced.command().grows(),
        decide: decide::forced,
    }
    /// Removes the oldest events: up to this one.
    CompactEvents(command: Revision) {
        since: 12,
        subject: Subject::Ledger,
        permit: |may| may.top(Cluster),
        cost: Cost::Small,
        grows: Grows::Never,
        decide: decide::compact,
    }
    /// Raises the cluster version.
    UpgradeCluster(command: UpgradeCluster) {
        since: 12,
        subject: Subject::Ledger,
        permit: |may| may.top(Cluster),
        cost: Cost::Small,
        // One small row; and forming a cluster must not depend on free space.
        grows: Grows::Never,
        decide: decide::upgrade,
    }
    /// Changes cluster settings.
    UpdateClusterSettings(settings: Settings) {
        since: settings.iter().map(|(setting, _)| setting.since()).fold(13, Version::max),
        subject: Subject::Ledger,
        permit: |may| may.top(Cluster),
        cost: Cost::Small,
        // It is how room is made in a full table of keys.
        grows: Grows::Never,
        decide: decide::settings::update,
    }
    /// Records a backup, a change of the archive or a membership change.
    RecordOperation(operation: Box<AuditedOperation>) {
        since: if operation.is_of_archive() { crate::archive::SINCE } else { 14 },
        subject: Subject::Ledger,
        permit: |may| may.top(operation.permission()),
        cost: Cost::Small,
        // A full disk must not hide an operation from the audit trail.
        grows: Grows::Never,
        decide: decide::record_operation,
    }
    /// Changes nothing: under a key, it binds the key to a digest.
    ClaimKey(digest: Box<str>) {
        since: 13,
        subject: Subject::Ledger,
        permit: Permit::any_grant,
        cost: Cost::Small,
        grows: Grows::Always,
        decide: decide::claim_key,
    }
    /// Changes an API key, a grant or a role.
    Access(change: Box<AccessChange>) {
        since: match **change {
            AccessChange::RevokeKeyCascading(_) => 14,
            AccessChange::PutRole(_, permissions) if permissions.has_any(access::Permissions::SINCE_14) => 14,
            _ => if change.names_issuer() { 14 } else { 13 },
        },
        subject: Subject::Ledger,
        permit: |may| may.access(change),
        cost: Cost::Small,
        // A key can be revoked on a full disk.
        grows: match **change {
            AccessChange::RevokeKey(_)
            | AccessChange::RevokeKeyCascading(_)
            | AccessChange::RotateKey(_)
            | AccessChange::Revoke(_) => Grows::Never,
            _ => Grows::Always,
        },
        decide: access::decide,
    }
    /// Changes a rule, an alert or the cursor of a channel.
    Automation(change: Box<AutomationChange>) {
        since: match &**change {
            AutomationChange::PutAlert(_, alert) if matches!(alert.kind, AlertKind::Balance | AlertKind::Overdue) => 14,
            _ => 13,
        },
        subject: change.scope().map_or(Subject::Ledger, Subject::Scope),
        permit: |may| change.permit(may),
        cost: change.cost(),
        grows: change.grows(),
        decide: automation::decide,
    }
    /// Applies a plan, and then makes grants.
    ApplyWithGrants(command: Box<PlanWithGrants>) {
        since: if command.supplement().size() == 0 && !command.names_issuer() { command.plan().since().max(13) } else { 14 },
        subject: Subject::Ledger,
        permit: |may| may.plan_with_grants(command),
        cost: command.plan().cost(),
        grows: Grows::Always,
        decide: decide::in_parts,
    }
    /// A command on the hold that was reserved under a key.
    ByHoldKey(by_key: Box<ByHoldKey>) {
        since: by_key.command().since().max(13),
        subject: Subject::HoldKey(by_key.key()),
        permit: |may| may.by_hold_key(by_key),
        cost: by_key.command().cost(),
        grows: Grows::ByHoldKey(by_key),
        decide: decide::by_hold_key,
    }
    /// A command under an idempotency key.
    Keyed(keyed: Box<Keyed>) {
        since: keyed.command().since().max(13),
        subject: keyed.command().subject(),
        permit: |may| keyed.command().permit(may),
        cost: keyed.command().cost(),
        grows: keyed.command().grows(),
        decide: decide::keyed,
    }
    /// All of these, or none.
    Batch(command: Batch) {
        since: command.commands().iter().map(Command::since).fold(12, Version::max),
        subject: Subject::Each(command.commands()),
        permit: |may| may.batch(command.commands()),
        cost: Cost::Each(command.commands()),
        grows: Grows::Any(command.commands()),
        decide: decide::in_parts,
    }
}
