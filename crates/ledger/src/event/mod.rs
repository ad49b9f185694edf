//! What happened. Events are the only thing that changes state, and they say everything that is
//! needed to fold them without deciding again.

mod automation;
mod charge;
mod details;
mod increase;
mod queue;
mod verdict;

use std::num::NonZeroU64;
use std::sync::Arc;

use rust_decimal::Decimal;

use crate::command::{AccessChange, AuditedOperation};
use crate::hold::{BookingId, Origin, Tags};
use crate::money::{Accounting, CreditTerms, Enrollment, PriceKey, PriceStep, Statement};
use crate::outcome::Blocking;
use crate::pool::BookingEnd;
use crate::retry::{Key, KeyFingerprint};
use crate::tree::{ClockKind, Clocks, Raised, Template, TreeRules};
use crate::value::version::Version;
use crate::value::{Settings, Window};
use crate::{
    Amount, Fingerprint, HoldId, Labels, Limit, Lock, LogTime, Name, Path, Policy, QuotaName, Rejection,
    RequestId, Resource, ResourceId, Revision, ScopeId,
};

pub use self::{automation::*, details::*, increase::*, queue::*};

/// One decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// Its position.
    pub revision: Revision,
    /// When it was decided.
    pub time: LogTime,
    /// Who or what it is an answer to.
    pub cause: Cause,
    /// Its place among the events of one request that has several.
    pub part: Option<Part>,
    /// What was decided.
    pub body: Body,
    /// Every (scope, resource) it changed, with the counters after it, from the root down.
    pub touched: Vec<Touched>,
    pub details: BoxedDetails,
}

/// The result of a rule: an event that has no place in the log yet.
pub(crate) struct Decision {
    pub(crate) body: Body,
    pub(crate) touched: Vec<Touched>,
    pub(crate) details: BoxedDetails,
}

impl Decision {
    #[inline]
    pub(crate) fn new(body: Body, touched: Vec<Touched>) -> Self {
        Self { body, touched, details: BoxedDetails::default() }
    }

    /// A decision that touches no counters.
    pub(crate) fn plain(body: Body) -> Self {
        Self::new(body, Vec::new())
    }

    #[inline]
    pub(crate) fn with(self, details: EventDetails) -> Self {
        Self { details: details.into(), ..self }
    }

    pub(crate) fn edited(mut self, edit: impl FnOnce(&mut EventDetails)) -> Self {
        self.details.edit(edit);
        self
    }

    #[inline]
    pub(crate) fn into_event(
        self,
        revision: Revision,
        time: LogTime,
        cause: Cause,
        part: Option<Part>,
    ) -> Event {
        let Self { body, touched, details } = self;
        Event { revision, time, cause, part, body, touched, details }
    }
}

impl Event {
    /// The hold that it makes or changes.
    pub fn hold(&self) -> Option<HoldId> {
        match &self.body {
            Body::Reserved(reserved) => Some(reserved.hold),
            Body::Consumed(spend) => spend.hold,
            Body::Committed { hold, .. }
            | Body::Released { hold, .. }
            | Body::Expired { hold, .. }
            | Body::Renewed { hold, .. }
            | Body::CostStarted { hold, .. }
            | Body::Resized { hold, .. }
            | Body::LeaseReported { hold, .. }
            | Body::Accrued { hold, .. } => Some(*hold),
            _ => None,
        }
    }

    pub(crate) fn overruns(&self) -> &[Overrun] {
        match &self.body {
            Body::Reserved(reserved) => &reserved.overruns,
            Body::Consumed(spend) => &spend.overruns,
            Body::Committed { overruns, .. } | Body::Resized { overruns, .. } => overruns,
            _ => &[],
        }
    }

    /// Payers are known only once the event is folded.
    pub(crate) fn add_accounting(&mut self, Accounting { payments, receipt, repayments, .. }: Accounting) {
        if !payments.is_empty() || receipt.is_some() || !repayments.is_empty() {
            self.details.edit(|details| {
                (details.payments, details.receipt) = (payments, receipt);
                if let Some(refunded) = &mut details.refunded {
                    refunded.repayments = repayments;
                }
            });
        }
    }
}

/// Who or what an event is an answer to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A client.
    Request {
        /// The request.
        id: RequestId,
        /// Of the command of that request.
        fingerprint: Fingerprint,
        /// Who asked.
        actor: Arc<str>,
    },
    /// Log time: something was due.
    Time,
    /// A client that gave an idempotency key.
    Keyed(Arc<KeyedCause>),
}

impl Cause {
    /// The id, the fingerprint and the actor of the request, with or without a key.
    #[inline]
    pub fn request(&self) -> Option<(&RequestId, &Fingerprint, &Arc<str>)> {
        match self {
            Self::Request { id, fingerprint, actor } => Some((id, fingerprint, actor)),
            Self::Keyed(keyed) => Some((&keyed.id, &keyed.fingerprint, &keyed.actor)),
            Self::Time => None,
        }
    }
}

/// The place of an event among those of one batch, plan or template.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part {
    /// From 0.
    pub index: u32,
    /// How many there are.
    pub of: u32,
}

/// A (scope, resource) after an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Touched {
    /// The number of the scope.
    pub scope: ScopeId,
    /// Its path at that time.
    pub path: Path,
    /// The number of the resource.
    pub resource: ResourceId,
    /// Its name.
    pub name: Name,
    /// Committed use after the event.
    pub used: Amount,
    /// Reserved use after the event.
    pub held: Amount,
    /// The sequence after the event.
    pub sequence: u64,
    /// By how much `used` changed.
    pub used_change: Decimal,
    /// By how much `held` changed.
    pub held_change: Decimal,
    /// The clocks of its quota after the event.
    pub clocks: Clocks,
}

/// What was decided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Body {
    /// A scope was made.
    ScopeCreated {
        /// Its number.
        scope: ScopeId,
        /// Its address.
        path: Path,
        /// What its level is called.
        kind: Name,
        /// Its labels.
        labels: Labels,
        /// Of a root: what holds for its tree.
        rules: Option<TreeRules>,
    },
    /// The labels of a scope or the rules of its tree were changed.
    ScopeUpdated {
        /// Which.
        scope: ScopeId,
        /// Its path.
        path: Path,
        /// Its labels now.
        labels: Labels,
        /// Of a root: what holds for its tree now.
        rules: Option<TreeRules>,
    },
    /// A scope was moved with everything below it.
    ScopeMoved {
        /// Which.
        scope: ScopeId,
        /// Its path before.
        from: Path,
        /// Its path now.
        to: Path,
        /// Whether it was asked for by force.
        forced: bool,
        /// Limits above that it went over for which it was not denied.
        overruns: Vec<Overrun>,
    },
    /// A scope was removed.
    ScopeDeleted {
        /// Which.
        scope: ScopeId,
        /// Its path.
        path: Path,
        /// The scopes below that went with it, parents first.
        below: Vec<ScopeId>,
    },
    /// A resource was added.
    ResourceRegistered {
        /// Its number.
        id: ResourceId,
        /// What it is.
        resource: Resource,
    },
    /// The decimals of a resource were raised.
    ResourceUpdated(Raised),
    /// A resource was removed, with its counters, all of which were zero.
    ResourceDeleted {
        /// Its number, which is never used again.
        id: ResourceId,
        /// Its name, which may be.
        name: Name,
    },
    /// A quota was made or its policy changed.
    QuotaSet {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// The policy now.
        policy: Policy,
        /// The version now.
        version: u64,
        /// The policy before; `None` for a new quota.
        previous: Option<Policy>,
        /// Under DRAIN: how much is to be given back.
        drain: Option<Amount>,
        /// The schedule that this carried out.
        scheduled: Option<Revision>,
    },
    /// A quota was removed.
    QuotaDeleted {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// The version now: it goes on when the quota is made again.
        version: u64,
        /// The policy before.
        previous: Policy,
    },
    /// A quota was locked.
    QuotaLocked {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// Why and by whom.
        lock: Lock,
        /// The version now.
        version: u64,
    },
    /// A lock was ended.
    QuotaUnlocked {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// The version now.
        version: u64,
    },
    /// A change or an override was scheduled. An override that begins at once is active.
    QuotaScheduled {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// What; named by the revision of this event.
        item: crate::tree::Scheduled,
        /// The version now.
        version: u64,
        /// Under DRAIN, of an override that begins at once: how much is to be given back.
        drain: Option<Amount>,
    },
    /// A schedule was taken back by a client.
    ScheduleCancelled {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// What.
        id: Revision,
        /// The version now.
        version: u64,
        /// Under DRAIN, of an active override: how much is to be given back.
        drain: Option<Amount>,
    },
    /// A scheduled change could not be made when its time came.
    ScheduleFailed {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// What.
        id: Revision,
        /// Why.
        rejection: Box<Rejection>,
        /// The version now.
        version: u64,
    },
    /// An override began or ended.
    OverrideSwitched {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// What.
        id: Revision,
        /// Whether it is active now.
        active: bool,
        /// The hard limit now.
        limit: Limit,
        /// The version now.
        version: u64,
        /// Under DRAIN: how much is to be given back.
        drain: Option<Amount>,
    },
    /// The time of a grace or a burst is up.
    ClockEnded {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// Which.
        clock: ClockKind,
    },
    /// A part of a limit was passed to a sibling.
    QuotaTransferred {
        /// Whose limit was lowered.
        from: TransferSide,
        /// Whose limit was raised.
        to: TransferSide,
        /// Of what.
        resource: ResourceId,
        /// By how much.
        amount: Amount,
        /// When it goes back.
        until: Option<LogTime>,
    },
    /// A transfer went back, by time or since a client ended it.
    TransferReturned {
        /// The transfer: the revision that made it.
        id: Revision,
        /// Whose limit was lowered before; `None` when it has none to be raised.
        from: Option<TransferSide>,
        /// Whose limit was raised before; `None` when it has none to be lowered.
        to: Option<TransferSide>,
        /// Of what.
        resource: ResourceId,
        /// How much had been passed on.
        lent: Amount,
        /// How much of it was taken from `to`: what is left of it there, is not promised further and
        /// fits where it came from. Nothing when `to` is absent.
        given: Amount,
        /// How much was added to `from`: the same, or nothing when `from` is absent.
        received: Amount,
        /// The side at which a client ended it; `None` when its time had come.
        asked: Option<ScopeId>,
    },
    /// A template was made or changed.
    TemplatePut {
        /// What it says now.
        template: Arc<Template>,
    },
    /// A template was applied to a scope: comes after what it set.
    TemplateApplied {
        /// Where.
        scope: ScopeId,
        /// Its path.
        path: Path,
        /// Which.
        template: Name,
        /// Its version.
        version: u64,
        /// The versions that its quotas have now; 0 where something else was said.
        quotas: Vec<(ResourceId, u64)>,
    },
    /// A hold was made.
    Reserved(Reserved),
    /// Of a hold, held became used.
    Committed {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// What it is afterwards; `None`: all that was held is used now.
        after: Option<HoldAfter>,
        /// Limits it went over for which it was not denied.
        overruns: Vec<Overrun>,
    },
    /// Of a hold, something was given back.
    Released {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// What it is afterwards; `None`: nothing is left, the hold is closed.
        after: Option<HoldAfter>,
    },
    /// What was held was given back by time.
    Expired {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// What it is afterwards; `None`: nothing was committed, the hold is closed.
        after: Option<HoldAfter>,
    },
    /// The end of a hold was moved.
    Renewed {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// Its end now.
        expires_at: NonZeroU64,
    },
    /// The deferred cost of a hold started.
    CostStarted {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
    },
    /// A hold takes another amount now.
    Resized {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// What it is afterwards.
        after: HoldAfter,
        /// Limits it went over for which it was not denied.
        overruns: Vec<Overrun>,
    },
    /// A leader's clock was not believed: it stood further from log time than is allowed.
    TimeRefused {
        /// What the clock said, in milliseconds since the Unix epoch.
        clock: LogTime,
        /// The node.
        node: u64,
    },
    /// The oldest events were let go of.
    EventsCompacted {
        /// Up to this one.
        through: Revision,
        /// Up to this one they were before.
        previous: Revision,
    },
    /// The cluster version was raised.
    ClusterUpgraded {
        /// To this one.
        version: Version,
        /// From this one.
        previous: Version,
        /// Request ids from this time on were refused without ever having been used, and are accepted again.
        reopened_from_ms: Option<u64>,
        /// Of a new ledger: the built-in resources that it counts more finely.
        raised: Vec<Raised>,
        /// Of a new ledger: the cost of the shipped tiers became monthly.
        monthly_tiers: bool,
    },
    /// A backup or a membership change.
    OperationRecorded(Box<AuditedOperation>),
    /// Cluster settings were changed.
    ClusterSettingsUpdated {
        /// Those that changed, as they are now.
        settings: Settings,
        /// The same as they were.
        previous: Settings,
    },
    /// The ledger was restored or recovered: what followed the event before this one is lost.
    EpochStarted {
        /// How many times that has happened.
        epoch: u64,
        /// Of the new epoch.
        id: u64,
        /// Which of the two.
        cause: EpochCause,
    },
    /// A command was not carried out.
    Rejected {
        /// The name of the command.
        command: Arc<str>,
        /// Why.
        rejection: Box<Rejection>,
    },
    /// A command asked for what already was. It touches no quota; it is here because its request
    /// id is used up, so that a late repeat cannot undo what came after.
    Unchanged {
        /// The name of the command.
        command: Arc<str>,
        /// The version of the quota; 0 when it is about no single one.
        version: u64,
    },
    /// Budgets were spent, and no hold is left.
    Consumed(Box<Spend>),
    /// A spend was taken back.
    Refunded {
        /// What is no longer used.
        spend: Box<Spend>,
        /// When it had been spent.
        spent_at: LogTime,
    },
    /// A budget was made whole by hand.
    QuotaReset {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// What was used in its period.
        used: Amount,
        /// The version now.
        version: u64,
    },
    /// Denials without events of their own were added to their quotas.
    DenialsCounted {
        /// In the order of what was touched.
        counts: Vec<(QuotaName, u64)>,
    },
    /// A price was set.
    PriceSet {
        /// Of what, and where.
        key: PriceKey,
        /// How much, and from when.
        step: PriceStep,
        /// Some quotas under which nothing priced is admitted.
        zero_limits: Vec<QuotaName>,
        /// What the numbers of the key stand for: the resource, the scope and the budget.
        names: Box<(Name, Option<Path>, Name)>,
    },
    /// What a hold has accrued was charged.
    Accrued {
        /// Which.
        hold: HoldId,
        /// Where it comes from.
        origin: Origin,
        /// Up to when.
        through: LogTime,
    },
    /// Holds without a time to live have run a budget dry.
    BudgetExhausted {
        /// Where.
        scope: ScopeId,
        /// Of what.
        resource: ResourceId,
        /// When.
        at: LogTime,
    },
    /// Capacity was promised.
    BookingCreated {
        /// Its name.
        id: BookingId,
        /// What is promised, as held.
        lines: Vec<EventLine>,
        /// When.
        windows: Vec<Window>,
        /// What it is for.
        purpose: Arc<str>,
        /// An unclaimed window lapses so long after its start.
        lapse_after_ms: Option<u64>,
    },
    /// A booking was cancelled, or its first window is over.
    BookingEnded {
        /// Which.
        id: BookingId,
        /// Why.
        cause: BookingEnd,
        /// What was promised, as held.
        lines: Vec<EventLine>,
        /// How many windows are still to come.
        windows_left: u32,
    },
    /// An API key, a grant or a role was changed.
    AccessChanged(Box<AccessChange>),
    /// Of rules, autoscaling and alerts.
    Automation(Box<AutomationEvent>),
    /// A credit was added, started, changed, expired or voided.
    Credit(Box<CreditEvent>),
    /// Of customers and their statements.
    Invoice(Box<InvoiceEvent>),
    /// A request for more quota was made or closed, or its raise ended.
    Increase(Box<IncreaseEvent>),
    /// A price for labels was set, or the requirement of a price.
    PriceListed(Box<PriceListed>),
    /// Of a waiter or a victim.
    Queue(Box<QueueEvent>),
    /// The queue of a tree has work left for later, or no more.
    QueueScanned(Box<QueueScanned>),
    /// The first window of a booking ends later. The renewals of its holds follow as further parts.
    BookingExtended { id: BookingId, lines: Vec<EventLine>, window: Window, previous_end: LogTime },
    /// A lease goes on after a report. Its close is a `Consumed`, and so is its forfeit, which no request causes.
    LeaseReported { hold: HoldId, origin: Origin, after: HoldAfter, overruns: Vec<Overrun> },
}

impl Body {
    /// Whether it is one of the frequent events, which change only counters and a hold.
    #[inline]
    pub(crate) fn is_routine(&self) -> bool {
        matches!(self, Self::Reserved(_) | Self::Committed { .. } | Self::Released { .. } | Self::Consumed(_))
    }

    /// The scope that it makes, moves or relabels.
    pub(crate) fn reshaped(&self) -> Option<ScopeId> {
        match self {
            Self::ScopeCreated { scope, .. }
            | Self::ScopeUpdated { scope, .. }
            | Self::ScopeMoved { scope, .. } => Some(*scope),
            _ => None,
        }
    }
}

/// What was spent or refunded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spend {
    /// The hold that was closed by it.
    pub hold: Option<HoldId>,
    /// Whose it is.
    pub origin: Origin,
    /// How much, as used.
    pub lines: Vec<EventLine>,
    /// Those of the request or the hold.
    pub labels: Labels,
    /// Limits it went over for which it was not denied.
    pub overruns: Vec<Overrun>,
}

/// A hold as it was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reserved {
    /// Its id.
    pub hold: HoldId,
    /// What it takes, each (scope, resource) once.
    pub lines: Vec<EventLine>,
    /// Whether it is final at once: its lines are used, not held.
    pub committed: bool,
    /// Whether it was asked for by force.
    pub forced: bool,
    /// When it dies.
    pub expires_at: Option<NonZeroU64>,
    /// What the client attached.
    pub tags: Option<Arc<Tags>>,
    /// Of a partial reservation that did not get everything: what each line of the request got.
    pub granted: Option<Box<[Decimal]>>,
    /// Limits it went over for which it was not denied.
    pub overruns: Vec<Overrun>,
}

/// One line of a hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventLine {
    /// The number of the scope.
    pub scope: ScopeId,
    /// Its path at that time.
    pub path: Path,
    /// The number of the resource.
    pub resource: ResourceId,
    /// Its name.
    pub name: Name,
    /// Reserved and not committed.
    pub held: Amount,
    /// Committed.
    pub used: Amount,
}

/// A hold after an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HoldAfter {
    /// What it takes; no line is empty.
    pub lines: Vec<EventLine>,
    /// When what is held of it dies.
    pub expires_at: Option<NonZeroU64>,
}

/// A limit that was gone over without a denial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overrun {
    /// Where.
    pub scope: ScopeId,
    /// Of what.
    pub resource: ResourceId,
    /// What would have been said in a denial.
    pub blocking: Blocking,
    /// Why it was granted nevertheless.
    pub reason: OverrunReason,
}

/// Why a request over a limit was granted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverrunReason {
    /// The quota only warns.
    Warn,
    /// The quota only counts; the client is told nothing.
    Shadow,
    /// The client forced it.
    Forced,
    /// It is over the soft limit, and its grace has not ended: a warning.
    Soft,
}

/// One side of a transfer, after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransferSide {
    /// The number of the scope.
    pub scope: ScopeId,
    /// Its hard limit now.
    pub limit: Amount,
    /// The version of its quota now.
    pub version: u64,
    /// Under DRAIN: how much is to be given back.
    pub drain: Option<Amount>,
}

/// Why an epoch began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochCause {
    /// From a backup.
    Restore,
    /// From a surviving node.
    Recovery,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreditEvent {
    pub scope: ScopeId,
    pub resource: ResourceId,
    pub terms: CreditTerms,
    pub change: CreditChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CreditChange {
    Added,
    Started,
    Expired,
    Voided,
    /// The terms have its new expiry.
    Extended,
    /// So much of it was voided, and the rest goes on.
    Reduced(Amount),
}

/// The event of a new step of a `PriceEntry`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PriceListed {
    pub key: PriceKey,
    pub labels: Labels,
    pub step: PriceStep,
    /// The resource, the scope and the budget.
    pub names: (Name, Option<Path>, Name),
}

/// The request that an event answers, when that has an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyedCause {
    /// The request.
    pub id: RequestId,
    /// Of its command, key included.
    pub fingerprint: Fingerprint,
    /// Who asked.
    pub actor: Arc<str>,
    /// The idempotency key.
    pub key: Key,
    /// What a repeat under the key must match.
    pub key_fingerprint: KeyFingerprint,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InvoiceEvent {
    /// Without an enrollment, invoices were disabled.
    Enabled { scope: ScopeId, path: Path, enrollment: Option<Enrollment> },
    /// One step of a closing, with the cursor of the next.
    Closed { path: Option<Path>, statements: Vec<Statement>, next: Option<u32> },
}
