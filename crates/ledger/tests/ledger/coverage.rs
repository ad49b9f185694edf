//! The scripts are the manual of the ledger, so everything there is occurs in one of them: each kind
//! of command, policy, rejection and event.
//!
//! What occurs is what the runner carried out, not what stands in a script: a command counts when it
//! was granted, a rejection when somebody was told it, an event when it happened. Previews do not
//! count. The compiler sees to it that no kind is missing here.

use std::collections::BTreeSet;

use quorate_ledger::automation::{AlertKind, Source};
use quorate_ledger::command::{Action, AutomationChange, HoldRef, Mode, Settlement};
use quorate_ledger::event::{AutomationEvent, CreditChange, OverrunReason, QueueChange, Reserved, WaitEnd};
use quorate_ledger::pool::{BookingEnd, Earmark, NoticeCause};
use quorate_ledger::tree::{ChildPolicy, ClockKind, Enforcement, IncreaseState, OnReduce, Planned, Rule};
use quorate_ledger::*;

use super::SCRIPTS;
use super::script::Script;

/// Something of which there are several kinds.
pub trait Kinds {
    const OF: &str;
    const ALL: &[&str];
    fn kind(&self) -> &'static str;
}

/// Names the kinds of something. A kind that is not named does not compile, and one that is named
/// is looked for.
macro_rules! kinds {
    ($($of:ident: $($kind:ident)*;)*) => {
        $(
            impl Kinds for $of {
                const OF: &str = stringify!($of);
                const ALL: &[&str] = &[$(stringify!($kind)),*];

                fn kind(&self) -> &'static str {
                    match self {
                        $(Self::$kind { .. } => stringify!($kind)),*
                    }
                }
            }
        )*

        /// Everything that must occur.
        fn everything() -> Seen {
            let kinds = [$(($of::OF, <$of as Kinds>::ALL)),*];
            Seen(kinds.iter().flat_map(|(of, all)| all.iter().map(move |kind| (*of, *kind))).collect())
        }
    };
}

kinds! {
    Action: Reserve Settle Consume Refund Batch ApplyPlan ClaimKey CreateScope UpdateScope MoveScope DeleteScope
        DeleteIdleScope RegisterResource UpdateResource DeleteResource SetQuota AdjustQuota DeleteQuota LockQuota
        UnlockQuota OverrideQuota CancelSchedule TransferQuota ResetQuota AskIncrease ApproveIncrease DenyIncrease
        WithdrawIncrease PutTemplate ApplyTemplate AddCredit AddDiscount VoidCredit AmendCredit EnableInvoices
        DisableInvoices CloseInvoices CountDenials SetPrice CreateBooking CancelBooking ExtendBooking Reclaim
        CompactEvents UpgradeCluster UpdateClusterSettings RecordOperation Access Automation;
    Settlement: Commit Actual Release Renew Resize StartCost Update Report;
    HoldRef: Id Key Name;
    Mode: Strict Partial Force Overdraft;
    Enforcement: Enforce Warn Shadow Off;
    OnReduce: Refuse Freeze Drain;
    ChildPolicy: EachWithinParent SumWithinParent Unchecked;
    ResourceKind: Capacity Budget;
    Limit: Amount Unlimited Inherit;
    Rejection: Malformed UnknownScopes UnknownResources UnknownQuotas UnknownHold UnknownTemplate
        UnknownSchedule ScopeExists ResourceExists HoldClosed HoldTooSmall HasChildren InUse OnLoan Locked
        VersionMismatch TemplateVersionMismatch SequenceMismatch SchemaConflict ScheduleConflict
        TransferNotAllowed TtlTooLong LimitConflict BelowUse Denied Uncountable RequestIdReused
        RequestIdExpired PreconditionFailed Unbookable PartFailed;
    Rule: HardLimit BurstLimit BurstEnded SoftLimit PeriodLimit Rate Booked Hidden Cap Guaranteed LendingLimit Earmarked
        LabelCap;
    Body: ScopeCreated ScopeUpdated ScopeMoved ScopeDeleted ResourceRegistered ResourceUpdated ResourceDeleted QuotaSet QuotaDeleted
        QuotaLocked QuotaUnlocked QuotaScheduled ScheduleCancelled ScheduleFailed OverrideSwitched ClockEnded
        QuotaTransferred TransferReturned TemplatePut TemplateApplied Reserved Committed Released Expired
        Renewed Resized TimeRefused Rejected Unchanged EventsCompacted ClusterUpgraded EpochStarted
        ClusterSettingsUpdated Consumed Refunded QuotaReset DenialsCounted PriceSet Accrued BudgetExhausted
        BookingCreated BookingEnded AccessChanged Automation OperationRecorded Credit PriceListed
        Queue QueueScanned BookingExtended CostStarted LeaseReported Invoice Increase;
    IncreaseState: Open Approved Denied Withdrawn Lapsed Ended;
    QueueChange: Queued Earmarked Dequeued Preempted Overdue Withdrawn Prioritized Acknowledged;
    NoticeCause: Guarantee Guest Priority Booking Cut RunTime;
    Earmark: Claim DependentClaim Head;
    WaitEnd: Cancelled TimedOut Rejected;
    CreditChange: Added Started Expired Voided Extended Reduced;
    AutomationChange: PutRule DeleteRule PutAlert DeleteAlert SilenceAlert TestAlert AdvanceChannel ReportFinding;
    AutomationEvent: RulePut RuleDeleted RuleApplied ScanAdvanced LimitScaled AlertPut AlertDeleted AlertSilenced
        AlertFired AlertResolved AlertChecked ChannelAdvanced;
    Source: Rule Clamped Blocked Manual;
    AlertKind: Utilization Budget Grace Denials Forecast Anomaly Balance Overdue Increase;
    BookingEnd: Elapsed Lapsed Cancelled;
    ClockKind: Grace Burst;
    Planned: Change Override;
    OverrunReason: Warn Shadow Forced Soft;
}

/// `AccessChange` is not exhaustive, so the compiler cannot check these.
const ACCESS_CHANGES: [&str; 8] = [
    "InitAuth",
    "CreateApiKey",
    "RotateApiKey",
    "RevokeApiKey",
    "GrantRole",
    "RevokeRole",
    "PutRole",
    "DeleteRole",
];

/// Whether a command or an event has something.
type Has<T> = (&'static str, fn(&T) -> bool);

/// The fields that change what an action does.
const MODIFIERS: [Has<Command>; 9] = [
    ("key", |command| command.key.is_some()),
    ("if_unchanged", |command| command.if_unchanged.is_some()),
    ("force", |command| command.force),
    ("booking", |command| matches!(&command.action, Action::Reserve(reserve) if reserve.booking.is_some())),
    ("wait", |command| matches!(&command.action, Action::Reserve(reserve) if reserve.wait_ms.is_some())),
    (
        "close",
        |command| matches!(&command.action, Action::Settle(_, Settlement::Commit(commit)) if commit.close),
    ),
    ("patch", |command| matches!(&command.action, Action::UpdateScope(update) if update.patch.is_some())),
    ("prune", |command| matches!(&command.action, Action::ApplyPlan(plan) if plan.prune)),
    ("grants", |command| matches!(&command.action, Action::ApplyPlan(plan) if !plan.grants.is_empty())),
];

const DETAILS: [Has<Event>; 3] = [
    ("cost", |event| event.details.cost.is_some()),
    ("hold terms", |event| event.details.has_hold_terms()),
    ("itemization", |event| event.details.is_itemized()),
];

/// Which kinds occurred.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Seen(BTreeSet<(&'static str, &'static str)>);

impl Seen {
    fn note<T: Kinds>(&mut self, one: &T) {
        self.0.insert((T::OF, one.kind()));
    }

    /// A log entry: what was asked, what clients were told, what happened.
    pub fn entry(&mut self, requests: &[Request], applied: &apply::Applied) {
        for (request, outcome) in requests.iter().zip(&applied.outcomes) {
            match &outcome.verdict {
                // A repeat carries nothing out.
                Ok(_) if outcome.replayed => {}
                Ok(_) => self.command(&request.command),
                Err(rejection) => self.rejection(rejection),
            }
        }
        applied.events.iter().for_each(|event| self.event(event));
    }

    fn command(&mut self, command: &Command) {
        self.note(&command.action);
        self.0.extend(MODIFIERS.iter().filter(|(_, has)| has(command)).map(|(name, _)| ("Modifier", *name)));
        match &command.action {
            Action::Reserve(reserve) => self.note(&reserve.mode),
            Action::Settle(hold, settlement) => {
                self.note(hold);
                self.note(settlement);
            }
            Action::Automation(change) => self.note(&**change),
            Action::Batch(batch) => batch.commands().iter().for_each(|command| self.command(command)),
            _ => {}
        }
    }

    fn rejection(&mut self, rejection: &Rejection) {
        self.note(rejection);
        match rejection {
            Rejection::Denied(blocking) => blocking.iter().for_each(|line| self.note(&line.rule)),
            Rejection::PartFailed { rejection, .. } => self.rejection(rejection),
            _ => {}
        }
    }

    fn event(&mut self, event: &Event) {
        self.note(&event.body);
        self.0.extend(DETAILS.iter().filter(|(_, has)| has(event)).map(|(name, _)| ("Details", *name)));
        match &event.body {
            Body::ScopeCreated { rules: Some(rules), .. } | Body::ScopeUpdated { rules: Some(rules), .. } => {
                self.note(&rules.child_policy);
            }
            Body::ResourceRegistered { resource, .. } => self.note(&resource.kind),
            Body::QuotaSet { policy, .. } => {
                self.note(&policy.limit);
                self.note(&policy.terms().enforcement);
                self.note(&policy.terms().on_reduce);
            }
            Body::QuotaScheduled { item, .. } => self.note(&item.plan),
            Body::Credit(credit) => self.note(&credit.change),
            Body::Increase(event) => self.note(&event.increase.state),
            Body::Queue(queue) => self.queue(&queue.change),
            Body::AccessChanged(change) => self.0.extend([("AccessChange", change.name())]),
            Body::Automation(event) => self.automation(event),
            Body::BookingEnded { cause, .. } => self.note(cause),
            Body::ClockEnded { clock, .. } => self.note(clock),
            Body::Reserved(Reserved { overruns, .. })
            | Body::Committed { overruns, .. }
            | Body::Resized { overruns, .. }
            | Body::ScopeMoved { overruns, .. } => {
                overruns.iter().for_each(|overrun| self.note(&overrun.reason));
            }
            _ => {}
        }
    }

    fn queue(&mut self, change: &QueueChange) {
        self.note(change);
        match change {
            QueueChange::Earmarked(Some(earmark)) => self.note(earmark),
            QueueChange::Preempted { cause: Some(cause), .. } => self.note(cause),
            QueueChange::Dequeued(end) => self.note(end),
            _ => {}
        }
    }

    fn automation(&mut self, event: &AutomationEvent) {
        self.note(event);
        match event {
            AutomationEvent::RuleApplied(applied) => {
                applied.quotas.iter().for_each(|(_, source)| self.note(source));
            }
            AutomationEvent::AlertResolved(notice) => self.note(&notice.kind),
            _ => {}
        }
    }

    /// What did not occur of something.
    fn lacks(&self, expected: &Self) -> Vec<String> {
        expected.0.difference(&self.0).map(|(of, kind)| format!("{of}::{kind}")).collect()
    }
}

/// What occurs in a script.
fn seen_in(text: &str) -> Seen {
    let mut script = Script::at_newest();
    script.seen = Seen::default();
    goldenscript::generate(&mut script, text).expect("the script runs");
    script.seen
}

#[test]
fn everything_there_is_occurs_in_a_script() {
    let mut seen = Seen::default();
    for name in SCRIPTS {
        let text =
            std::fs::read_to_string(format!("tests/ledger/{name}.golden")).expect("the script is there");
        seen.0.extend(seen_in(&text).0);
    }
    let mut expected = everything();
    expected.0.extend(ACCESS_CHANGES.map(|name| ("AccessChange", name)));
    expected.0.extend(MODIFIERS.map(|(name, _)| ("Modifier", name)));
    expected.0.extend(DETAILS.map(|(name, _)| ("Details", name)));
    // The service says this in the place of another rule.
    expected.0.remove(&("Rule", "Hidden"));
    let missing = seen.lacks(&expected);
    assert!(missing.is_empty(), "no script shows {}", missing.join(", "));
}

#[test]
fn only_what_was_carried_out_has_occurred() {
    let script = "scope acme\npreview lock acme memory_gb reason=audit\nquota acme memory_gb 5\n\
                  reserve acme@memory_gb=9 force id=a\nreserve acme@memory_gb=1 partial\nlock ac me reason=x\n---\n";
    let seen = seen_in(script);
    let occurred: Vec<String> = Seen::default().lacks(&seen);
    assert_eq!(
        occurred,
        [
            "Action::CreateScope",
            "Action::Reserve",
            "Action::SetQuota",
            "Body::QuotaSet",
            "Body::Rejected",
            "Body::Reserved",
            "Body::ScopeCreated",
            "ChildPolicy::EachWithinParent",
            "Enforcement::Enforce",
            "Limit::Amount",
            "Mode::Force",
            "OnReduce::Freeze",
            "OverrunReason::Forced",
            "Rejection::Denied",
            "Rejection::UnknownScopes",
            "Rule::HardLimit",
        ]
    );
}
