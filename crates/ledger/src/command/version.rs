//! The cluster version that a request needs, for its command and its texts; and raising that version.

use quorate_base::reason;

use super::{AccessChange, AutomationChange, Command, PlannedScope, PutTemplate, Request, Subject};
use crate::access::{Permission, Permissions};
use crate::automation::{Alert, AlertKind};
use crate::tree::IncreaseTarget;
use crate::value::is_basic_text;
use crate::value::version::{NEWEST, OLDEST, Version};
use crate::{Labels, Malformed, Name, Path, Rejection, command};

/// Raises the cluster version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UpgradeCluster {
    version: Version,
    unused: Option<UnusedIds>,
    is_of_new_ledger: bool,
}

impl UpgradeCluster {
    /// Refuses a version that this release has no rules for, and the oldest: a ledger that stays there must not get
    /// an event that the older release cannot read.
    pub fn to(version: Version) -> Result<Self, Malformed> {
        if version > OLDEST && version <= NEWEST {
            return Ok(Self { version, unused: None, is_of_new_ledger: false });
        }
        let problem =
            format!("is {version}; this release upgrades to versions above {OLDEST} and up to {NEWEST}");
        Err(Malformed::new("version", problem))
    }

    /// The version to raise it to.
    pub fn version(self) -> Version {
        self.version
    }

    /// Also lowers the floor of request ids to below those that were never used.
    pub fn reopening(self, unused: UnusedIds) -> Result<Self, Malformed> {
        if unused.from_ms == 0 || unused.from_ms >= unused.to_ms {
            return Err(Malformed::new("unused_request_ids", "needs 0 < from_ms < to_ms"));
        }
        Ok(Self { unused: Some(unused), ..self })
    }

    /// As part of forming a cluster: also raises the decimals of memory, storage and cost.
    pub fn of_new_ledger(self) -> Self {
        Self { is_of_new_ledger: true, ..self }
    }

    /// Whether it is part of forming a cluster.
    pub fn is_of_new_ledger(self) -> bool {
        self.is_of_new_ledger
    }

    /// The ids to accept again.
    pub fn unused(self) -> Option<UnusedIds> {
        self.unused
    }
}

/// The request ids of some milliseconds just below the floor, under none of which anything was ever decided. The state
/// cannot tell, so the node that proposes the upgrade finds them in the events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnusedIds {
    /// The first of those milliseconds.
    pub from_ms: u64,
    /// The first above the floor. If the floor has moved since, more may have been forgotten, and nothing is reopened.
    pub to_ms: u64,
}

impl Request {
    /// The first cluster version that has its command, and all its names and texts.
    #[inline]
    #[doc(hidden)]
    pub fn since(&self) -> Version {
        self.command.since().max(self.extended_text().map_or(OLDEST, |_| EXTENDED_SINCE))
    }

    /// As [`Command::check_version`], with its names and texts.
    #[inline]
    #[doc(hidden)]
    pub fn check_version(&self, version: Version) -> Result<(), Rejection> {
        self.command.check_version(version)?;
        if version < EXTENDED_SINCE
            && let Some(text) = self.extended_text()
        {
            return Err(upgrade_required(&text, EXTENDED_SINCE, version));
        }
        Ok(())
    }
}

impl Command {
    /// The first cluster version that has it.
    pub fn since(&self) -> Version {
        let by_fields = match self {
            Self::ReserveShared(shared) if shared.booking.is_some() => 16,
            Self::AskIncrease(ask) if ask.target != IncreaseTarget::Limit => 16,
            Self::Reserve(reserve) if reserve.cost.is_some() || reserve.job.is_some() => 15,
            Self::ReserveBooked(booked) if booked.reserve.job.is_some() => 15,
            Self::ReserveShared(shared) if shared.reserve.job.is_some() => 15,
            Self::Reserve(reserve) if reserve.flags.any() => 14,
            Self::ReserveBooked(booked) if booked.reserve.flags.any() => 14,
            Self::Commit(commit) | Self::CommitAndClose(commit) if commit.has_zero() => 14,
            Self::Resize(resize) if resize.has_zero() => 13,
            Self::MoveScope(moved) if moved.from.parent().is_none() => 13,
            Self::SetPrice(price) if price.is_markup() => 15,
            Self::SetPrice(price) if price.per_million || price.entry.is_some() => 14,
            Self::Conditional(conditional) if conditional.epoch_id.is_some() => 15,
            Self::Conditional(conditional) => conditional.command.since(),
            Self::RecordOperation(operation) if operation.is_of_archive() => 15,
            Self::Consume(it) if it.used_at.is_some() || it.is_estimate || it.cost.is_some() => 15,
            Self::CommitActual(actual) if actual.is_estimate || actual.cost.is_some() => 15,
            Self::Refund(refund) if refund.charge.is_some() => 15,
            Self::SetQuota(set) => set.since(),
            Self::PutTemplate(template) => command::since(template.quotas.iter().map(|quota| &quota.policy)),
            Self::ApplyPlan(plan) => plan.since(),
            Self::ApplyAndPrune(command) => command.plan.since(),
            Self::ApplyWithGrants(plan)
                if plan.supplement().prices.iter().any(command::SetPrice::is_markup)
                    || plan.rules().iter().any(|(_, rule)| rule.creates_grandchildren()) =>
            {
                15
            }
            Self::ApplyWithGrants(plan) if plan.supplement().size() > 0 || plan.names_issuer() => {
                plan.plan().since().max(14)
            }
            Self::ApplyWithGrants(plan) => plan.plan().since(),
            Self::Forced(forced) if matches!(forced.command(), Self::ApplyTemplate(_)) => 14,
            Self::Forced(forced) => forced.command().since(),
            Self::ByHoldKey(by_key) if by_key.scope().is_some() => 15,
            Self::ByHoldKey(by_key) => by_key.command().since(),
            Self::Keyed(keyed) => keyed.command().since(),
            Self::Batch(batch) => batch.commands().iter().map(Self::since).fold(OLDEST, Version::max),
            Self::UpdateClusterSettings(settings) => {
                settings.iter().map(|(setting, _)| setting.since()).fold(OLDEST, Version::max)
            }
            Self::Access(change) => match **change {
                AccessChange::RotateKeyOverlapping(..) => 15,
                AccessChange::RevokeKeyCascading(_) => 14,
                AccessChange::PutRole(_, permissions) if permissions.has(Permission::Invoices) => 15,
                AccessChange::PutRole(_, permissions) if permissions.has(Permission::Ask) => 15,
                AccessChange::PutRole(_, permissions) if permissions.has_any(Permissions::SINCE_14) => 14,
                _ if change.names_issuer() => 14,
                _ => OLDEST,
            },
            Self::Automation(change) => match &**change {
                AutomationChange::PutRule(_, rule) if rule.creates_grandchildren() => 15,
                AutomationChange::PutAlert(_, alert) if alert.kind == AlertKind::Increase => 15,
                AutomationChange::PutAlert(
                    _,
                    Alert { kind: AlertKind::Balance | AlertKind::Overdue, .. },
                ) => 14,
                _ => OLDEST,
            },
            _ => OLDEST,
        };
        self.first_version().max(by_fields)
    }

    /// Refuses a command that a cluster version does not have yet. No event records that, since members that run an
    /// older release could not read it.
    #[inline]
    pub(crate) fn check_version(&self, version: Version) -> Result<(), Rejection> {
        if self.since() <= version { Ok(()) } else { Err(self.upgrade_required(version)) }
    }

    #[cold]
    fn upgrade_required(&self, version: Version) -> Rejection {
        let (name, since) = match self {
            Self::Batch(batch) => {
                let newer = batch.commands().iter().enumerate().find(|(_, part)| part.since() > version);
                let (index, part) = newer.expect("a batch is as new as its newest command");
                (format!("command {index} ({})", part.verb()), part.since())
            }
            Self::MoveScope(command) if command.from.parent().is_none() => {
                ("renaming a root".to_owned(), self.since())
            }
            Self::Resize(command) if command.has_zero() => ("resizing a line to 0".to_owned(), self.since()),
            Self::SetQuota(_) | Self::PutTemplate(_) | Self::ApplyPlan(_) | Self::ApplyAndPrune(_)
                if self.since() > 14 =>
            {
                ("auto-approval, a label cap, a longest run time or a half-life".to_owned(), self.since())
            }
            Self::ApplyWithGrants(it) if self.since() > it.plan().since().max(14) => {
                ("a markup, or auto-creating two levels".to_owned(), self.since())
            }
            Self::Automation(it) if self.since() > 14 && matches!(**it, AutomationChange::PutAlert(..)) => {
                ("an alert on increases".to_owned(), self.since())
            }
            Self::Automation(_) if self.since() > 14 => ("auto-creating two levels".to_owned(), self.since()),
            Self::AskIncrease(_) if self.since() > 15 => {
                ("asking for a cap or a guarantee".to_owned(), self.since())
            }
            Self::AddDiscount(_) => ("a discount".to_owned(), self.since()),
            Self::PatchScope(_) => ("merging labels".to_owned(), self.since()),
            Self::SetPrice(price) if price.is_markup() => ("a markup".to_owned(), self.since()),
            Self::ReserveShared(it) if it.booking.is_some() => {
                ("a draw on a booking that waits or has a priority".to_owned(), self.since())
            }
            Self::Reserve(it) if it.cost.is_some() => ("a reported cost".to_owned(), self.since()),
            Self::Reserve(_) | Self::ReserveBooked(_) | Self::ReserveShared(_) if self.since() > 14 => {
                ("a name, an alternative, a run time or an acknowledgement".to_owned(), self.since())
            }
            Self::SetQuota(_) | Self::PutTemplate(_) | Self::ApplyPlan(_) | Self::ApplyAndPrune(_)
                if self.since() > 13 =>
            {
                ("a guarantee, a weight, a notice, a cap or a rate refund".to_owned(), self.since())
            }
            Self::Commit(commit) | Self::CommitAndClose(commit) if commit.has_zero() => {
                ("committing a line of 0".to_owned(), self.since())
            }
            Self::Consume(_) | Self::CommitActual(_) if self.since() > 14 => {
                ("late use, an estimate or a reported cost".to_owned(), self.since())
            }
            Self::Refund(_) if self.since() > 14 => ("refunding a charge by its id".to_owned(), self.since()),
            Self::Access(change) if matches!(**change, AccessChange::RotateKeyOverlapping(..)) => {
                ("a rotation with an overlap".to_owned(), self.since())
            }
            Self::Access(_) if self.since() > 14 => {
                ("the permission invoices or ask".to_owned(), self.since())
            }
            Self::CommitActual(_) => ("committing actual use".to_owned(), self.since()),
            Self::SetPrice(_) if self.since() > 13 => {
                ("a required price, or one by label or per million".to_owned(), self.since())
            }
            Self::Automation(change) if self.since() > 13 => match &**change {
                AutomationChange::PutAlert(_, alert) if alert.kind == AlertKind::Overdue => {
                    ("an overdue alert".to_owned(), self.since())
                }
                _ => ("a balance alert".to_owned(), self.since()),
            },
            Self::Access(change) if self.since() > 13 && change.name() == "PutRole" => {
                ("the permission actuals or credits".to_owned(), self.since())
            }
            Self::Forced(forced) if forced.command().since() > 13 => {
                return forced.command().upgrade_required(version);
            }
            Self::ByHoldKey(it) if it.scope().is_some() => ("the name of a hold".to_owned(), self.since()),
            Self::ByHoldKey(by_key) if self.since() > 13 => {
                return by_key.command().upgrade_required(version);
            }
            Self::ApplyWithGrants(command) if command.plan().since() > 13 => {
                return command.plan().upgrade_required(version);
            }
            Self::SetQuota(_) | Self::PutTemplate(_) | Self::ApplyPlan(_) => {
                ("a period, a rate, counting denials or autoscaling".to_owned(), self.since())
            }
            Self::CommitAndClose(_) => ("closing a hold by a commit".to_owned(), self.since()),
            Self::DeleteIdleScope(_) => ("deleting a scope if it is idle".to_owned(), self.since()),
            Self::ReserveShared(_) => ("waiting, a priority or a preemptible hold".to_owned(), self.since()),
            Self::Reserve(reserve) if reserve.flags.lease => ("a lease".to_owned(), self.since()),
            Self::Reserve(_) | Self::ReserveBooked(_) if self.since() > 13 => {
                ("a lasting hold or a deferred cost".to_owned(), self.since())
            }
            Self::RecordOperation(operation) if operation.is_of_archive() => {
                ("a record of the archive".to_owned(), self.since())
            }
            Self::Conditional(conditional) if conditional.epoch_id.is_some() => {
                ("the epoch of a condition".to_owned(), self.since())
            }
            Self::Conditional(_) => ("a condition on holds".to_owned(), self.since()),
            Self::ReserveBooked(_) => ("drawing on a booking".to_owned(), self.since()),
            Self::Forced(_) => (format!("{} with force", self.verb()), self.since()),
            Self::Keyed(keyed) if keyed.command().since() > 13 => {
                return keyed.command().upgrade_required(version);
            }
            Self::Access(change) if change.names_issuer() => ("a named issuer".to_owned(), self.since()),
            Self::ApplyWithGrants(plan) if plan.names_issuer() => ("a named issuer".to_owned(), self.since()),
            Self::Access(_) if self.since() > 13 => ("a cascading revocation".to_owned(), self.since()),
            Self::UpdateClusterSettings(_) if self.since() > 13 => ("this setting".to_owned(), self.since()),
            Self::Keyed(_) => ("an idempotency key".to_owned(), self.since()),
            Self::ByHoldKey(_) => ("naming a hold by its key".to_owned(), self.since()),
            Self::ApplyWithGrants(command) if command.supplement().size() > 0 => {
                ("a plan with prices, absent or oversubscribed quotas".to_owned(), self.since())
            }
            Self::ApplyWithGrants(_) => ("a plan with grants or rules".to_owned(), self.since()),
            command => (command.verb().to_owned(), command.since()),
        };
        upgrade_required(&name, since, version)
    }
}

#[cold]
fn upgrade_required(name: &str, since: Version, version: Version) -> Rejection {
    let violation = format!(
        "{name} needs cluster version {since} and the cluster is at {version}; when every member runs a release that \
         supports it, run: quorate cluster upgrade"
    );
    Rejection::PreconditionFailed { reason: reason::UPGRADE_REQUIRED.into(), violations: vec![violation] }
}

/// The first cluster version with *extended* names: those beyond the *basic* ones, which are short and mostly ASCII.
pub const EXTENDED_SINCE: Version = 13;

/// Most characters of an actor at cluster version 12.
const MAX_BASIC_ACTOR: usize = 128;

impl Request {
    /// The first name or text that cluster version 12 does not have, in words.
    #[inline]
    fn extended_text(&self) -> Option<String> {
        // Whoever upgrades leaves version 12 by that.
        if !matches!(self.command, Command::UpgradeCluster(_)) {
            if !self.actor.is_ascii() || self.actor.len() > MAX_BASIC_ACTOR {
                return found("actor", &self.actor);
            }
            if !self.reason.is_ascii() {
                return found("reason", &self.reason);
            }
        }
        self.command.extended_text()
    }
}

impl Command {
    /// As [`Request::extended_text`]. Commands of later versions are refused whatever they name.
    #[inline]
    #[doc(hidden)]
    pub fn extended_text(&self) -> Option<String> {
        let amounts = match self {
            Self::Commit(command) => &command.lines[..],
            Self::Release(command) => &command.lines,
            Self::Resize(command) => &command.lines,
            _ => &[],
        };
        let in_amounts = || amounts.iter().find_map(|line| quota(&line.scope, &line.resource));
        subject(self.subject()).or_else(in_amounts).or_else(|| match self {
            Self::Reserve(command) => {
                let tags = command.tags.as_deref()?;
                let tag = |what, value: Option<&str>| text(what, value?);
                let job = tag("job", tags.job.as_deref());
                job.or_else(|| tag("consumer", tags.consumer.as_deref())).or_else(|| labels(&tags.labels))
            }
            Self::CreateScope(command) => labels(&command.labels),
            Self::UpdateScope(command) => labels(command.labels.as_ref()?),
            Self::MoveScope(command) => path(&command.to),
            Self::TransferQuota(command) => path(&command.to),
            Self::PutTemplate(command) => template(command),
            Self::ApplyTemplate(command) => name(&command.template),
            Self::ApplyPlan(plan) => (plan.resources.iter().find_map(|resource| name(&resource.name)))
                .or_else(|| plan.templates.iter().find_map(template))
                .or_else(|| plan.scopes.iter().find_map(planned_scope)),
            _ => None,
        })
    }
}

#[inline]
fn subject(subject: Subject<'_>) -> Option<String> {
    match subject {
        Subject::Ledger | Subject::Hold(_) | Subject::HoldKey(_) | Subject::Booking(_) => None,
        Subject::Amounts(lines) => lines.iter().find_map(|line| quota(&line.scope, &line.resource)),
        Subject::Scope(scope) => path(scope),
        Subject::Quota(scope, resource) => quota(scope, resource),
        Subject::Resource(named) | Subject::Template(named) => name(named),
        Subject::Lines(lines) => lines.iter().find_map(|line| quota(&line.scope, &line.resource)),
        Subject::Each(commands) => commands.iter().find_map(Command::extended_text),
    }
}

fn template(template: &PutTemplate) -> Option<String> {
    name(&template.name).or_else(|| template.quotas.iter().find_map(|quota| name(&quota.resource)))
}

fn planned_scope(scope: &PlannedScope) -> Option<String> {
    path(&scope.path)
        .or_else(|| labels(scope.labels.as_ref()?))
        .or_else(|| name(scope.template.as_ref()?))
        .or_else(|| scope.quotas.iter().find_map(|quota| name(&quota.resource)))
}

#[inline]
fn quota(scope: &Path, resource: &Name) -> Option<String> {
    path(scope).or_else(|| name(resource))
}

#[inline]
fn path(path: &Path) -> Option<String> {
    if path.is_basic() { None } else { found("path", path.as_str()) }
}

#[inline]
fn name(name: &Name) -> Option<String> {
    if name.is_basic() { None } else { found("name", name.as_str()) }
}

fn labels(labels: &Labels) -> Option<String> {
    labels.iter().find_map(|(key, value)| text("label key", key).or_else(|| text("label value", value)))
}

#[inline]
fn text(what: &str, text: &str) -> Option<String> {
    if is_basic_text(text) { None } else { found(what, text) }
}

#[cold]
fn found(what: &str, text: &str) -> Option<String> {
    // The advice that follows must survive where messages are cut.
    let shown = &text[..text.floor_char_boundary(96)];
    Some(format!("the {what} \"{shown}{}\"", if shown.len() < text.len() { "…" } else { "" }))
}
