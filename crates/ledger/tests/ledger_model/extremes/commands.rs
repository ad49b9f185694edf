//! A generator for every kind of command. A draw is `None` when a constructor refuses it, as a node would.

use quorate_codec::idempotency;
use quorate_ledger::access::{Permissions, PrincipalName};
use quorate_ledger::automation::{Alert, AlertKind, AssignmentRule, Named, Pattern, Selector};
use quorate_ledger::command::{
    self, AccessChange, Action, Assignment, AutomationChange, HoldAmount, HoldRef, Mode, NewKey, Settlement,
    UpgradeCluster,
};
use quorate_ledger::hold::{HoldFlags, Tags};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::pool::Scheduling;
use quorate_ledger::tree::{ChildPolicy, IncreaseTarget, PolicyField, Schema};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::value::{Setting, Settings};
use quorate_ledger::{Command, HoldId, HoldState, Name, Path, Resource, ResourceKind};
use rand::RngExt;

use super::values::Draw;
use crate::requests::can_be_forced;
use crate::versions;

type Generator = fn(&mut Draw<'_>) -> Option<Command>;

/// A line is `Kind, weight => payload` for an action of that name, or in the second list `Kind, weight => command`.
macro_rules! kinds {
    ($d:ident; $($kind:ident, $weight:literal => $payload:expr;)* @variants $($variant:ident, $share:literal => $command:expr;)*) => {
        /// Name, usual weight and generator.
        pub const KINDS: &[(&str, u32, Generator)] = &[
            $((stringify!($kind), $weight, |$d| Some(Action::$kind($payload).into())),)*
            $((stringify!($variant), $share, |$d| Some($command.into())),)*
        ];

        /// Exhaustive, so that a new kind of action does not compile without a generator.
        fn kind_of_action(action: &Action) -> &'static str {
            match action {
                $(Action::$kind(_) => stringify!($kind),)*
                Action::Settle(_, settlement) => kind_of_settlement(settlement),
            }
        }
    };
}

/// The payload of an action that a function returns whole.
macro_rules! payload {
    ($kind:ident, $made:expr) => {
        if let Action::$kind(payload) = $made { payload } else { return None }
    };
}

/// The name of its generator in `KINDS`.
pub fn kind_of(command: &Command) -> &'static str {
    match &command.action {
        _ if command.key.is_some() => "Keyed",
        _ if command.if_unchanged.is_some() => "Conditional",
        _ if command.force => "Forced",
        Action::Settle(HoldRef::Key(_) | HoldRef::Name(..), _) => "ByHoldKey",
        Action::Reserve(reserve)
            if reserve.wait_ms.is_some() || reserve.scheduling != Scheduling::default() =>
        {
            "ReserveShared"
        }
        Action::Reserve(reserve) if reserve.booking.is_some() => "ReserveBooked",
        Action::UpdateScope(update) if update.patch.is_some() => "PatchScope",
        Action::ApplyPlan(plan) if plan.prune => "ApplyAndPrune",
        Action::ApplyPlan(plan) if !plan.rules.is_empty() => "ApplyWithGrants",
        action => kind_of_action(action),
    }
}

fn kind_of_settlement(settlement: &Settlement) -> &'static str {
    match settlement {
        Settlement::Commit(commit) if commit.close => "CommitAndClose",
        Settlement::Commit(_) => "Commit",
        Settlement::Actual(_) => "CommitActual",
        Settlement::Release(_) => "Release",
        Settlement::Renew { .. } => "Renew",
        Settlement::Resize(_) => "Resize",
        Settlement::StartCost => "StartCost",
        Settlement::Update(_) => "UpdateHold",
        Settlement::Report(_) => "ReportLease",
    }
}

kinds! { d;
    CreateScope, 4 => command::CreateScope::new(d.path(), None, d.labels(), None, d.child_policy()).ok()?;
    UpdateScope, 2 => command::UpdateScope::new(d.path(), Some(d.labels()), d.schema(), d.child_policy()).ok()?;
    MoveScope, 8 => command::MoveScope::new(d.path(), d.path(), d.chance(50)).ok()?;
    DeleteScope, 1 => command::DeleteScope { path: d.path(), recursive: d.chance(10) };
    DeleteIdleScope, 12 => {
        let mut scopes = d.state.trees().flat_map(|root| d.state.subtree(root.id));
        scopes.find(|scope| d.state.is_idle(&scope.path, d.now))?.path.clone()
    };
    RegisterResource, 1 => d.definition()?;
    UpdateResource, 2 => command::UpdateResource::new(d.resource(), d.decimals()).ok()?;
    DeleteResource, 4 => d.resource();
    SetQuota, 16 => d.set_quota()?.into();
    AdjustQuota, 2 => {
        let HoldAmount { scope, resource, amount } = d.line();
        command::AdjustQuota::new(scope, resource, d.pick(&[amount, -amount]), d.version()).ok()?
    };
    DeleteQuota, 2 => command::DeleteQuota { scope: d.path(), resource: d.resource(), if_version: d.version() };
    LockQuota, 1 => command::LockQuota::new(d.path(), d.resource(), "why", d.version()).ok().filter(|_| d.chance(30))?;
    UnlockQuota, 3 => command::UnlockQuota { scope: d.path(), resource: d.resource(), if_version: d.version() };
    OverrideQuota, 3 => {
        let resource = d.resource();
        let (limit, start) = (d.limit(&resource), d.maybe(50, Draw::time));
        command::OverrideQuota::new(d.path(), resource, limit, start, d.time(), "", d.version()).ok()?.into()
    };
    CancelSchedule, 4 => d.cancel_schedule()?;
    TransferQuota, 30 => {
        let (HoldAmount { scope, resource, amount }, until) = (d.line(), d.maybe(70, Draw::time));
        command::TransferQuota::new(resource, scope, d.path(), amount, until, d.version(), None).ok()?.into()
    };
    AskIncrease, 10 => {
        use command::RaiseEnd::{At, Never, Period};
        let (HoldAmount { scope, resource, amount }, time) = (d.line(), d.time());
        let until = d.pick(&[None, Some(At(time)), Some(Period), Some(Never)]);
        let target = d.increase_target(&scope, &resource);
        command::AskIncrease { scope, resource, target, amount, until, reason: "why".into() }.checked().ok()?.into()
    };
    ApproveIncrease, 12 => {
        let (amount, until) = (d.maybe(30, |d| d.line().amount), d.maybe(30, Draw::time));
        command::ApproveIncrease { id: d.increase()?, amount, resource: None, until, reason: "".into() }.checked().ok()?.into()
    };
    DenyIncrease, 2 => command::DenyIncrease::new(d.increase()?, "why").ok()?;
    WithdrawIncrease, 2 => d.increase()?;
    PutTemplate, 2 => d.put_template()?;
    ApplyTemplate, 1 => {
        command::ApplyTemplate { scope: d.path(), template: d.template(), if_template_version: d.version() }
    };
    ApplyPlan, 3 => d.plan()?.into();
    Reserve, 30 => if d.cluster_version > 16 && d.chance(25) { d.overdraft()? } else if d.chance(20) { d.lease()? } else {
        let reserve = Action::Reserve(d.reserve()?);
        payload!(Reserve, d.with_cost(reserve))
    };
    Consume, 10 => {
        let mut consume = command::Consume::new(d.lines(ResourceKind::Budget), d.tags(), d.chance(40)).ok()?;
        (consume.used_at, consume.is_estimate) = (d.maybe(10, Draw::time), d.chance(5));
        payload!(Consume, d.with_cost(Action::Consume(consume)))
    };
    Refund, 12 => match d.any(d.books.charges.keys().copied().rev().take(12)).filter(|_| d.chance(40)) {
        Some(id) => {
            let lines = d.maybe(50, |d| d.lines(ResourceKind::Budget)).unwrap_or_default();
            command::Refund::of_charge(command::NamedCharge { id, recorded: None }, lines).ok()?
        }
        None => command::Refund::new(d.lines(ResourceKind::Budget), d.tags(), d.maybe(50, Draw::time)).ok()?,
    };
    AmendCredit, 3 => {
        let credit = d.credit()?;
        let reduce = d.maybe(50, |d| command::Amendment::Reduce(d.amount(&credit.resource)));
        command::AmendCredit::new(credit, reduce.unwrap_or(command::Amendment::Extend(d.maybe(70, Draw::time)))).ok()?.into()
    };
    EnableInvoices, 4 => command::EnableInvoices { scope: d.path(), zone: d.maybe(50, Draw::zone), each_child: d.chance(50) }.into();
    DisableInvoices, 1 => d.path();
    CloseInvoices, 1 => {
        let through = d.maybe(50, |d| quorate_ledger::value::Month::at(d.time(), None));
        command::CloseInvoices { scope: d.maybe(70, Draw::path), through, cursor: d.pick(&[0, 0, 2, u32::MAX]) }.into()
    };
    AddDiscount, 3 => {
        let add = d.credit().and_then(|credit| d.add_credit(credit))?;
        let priority = command::AddCredit::DEFAULT_PRIORITY;
        payload!(AddDiscount, command::AddCredit { priority, from: None, until: None, ..add }.into_discount().ok()?)
    };
    AddCredit, 10 => d.credit().and_then(|credit| d.add_credit(credit))?.into();
    VoidCredit, 3 => d.credit()?.into();
    ResetQuota, 2 => command::ResetQuota { scope: d.path(), resource: d.resource(), if_version: d.version() };
    CountDenials, 1 => command::CountDenials::new(vec![(d.quota(), d.pick(&[1, u64::MAX]))]).ok()?;
    SetPrice, 10 => d.set_price()?.into();
    CreateBooking, 6 => d.create_booking()?.into();
    CancelBooking, 1 => d.booking();
    ExtendBooking, 4 => command::ExtendBooking::new(d.booking(), d.time()).ok()?;
    Reclaim, 4 => command::Reclaim { scope: d.path(), resource: d.resource() };
    CompactEvents, 1 => d.pick(&[1, d.state.revision().max(1), u64::MAX]);
    UpgradeCluster, 1 => UpgradeCluster::to(d.rng.random_range(13..=NEWEST)).ok().filter(|_| d.chance(30))?;
    UpdateClusterSettings, 1 => {
        let setting = d.pick(Setting::ALL);
        Settings::new([(setting, d.pick(&[*setting.range().start(), *setting.range().end()]))]).ok()?
    };
    RecordOperation, 1 => {
        use command::OperationKind::{Archive, Backup, ExpireArchive};
        let operation = command::AuditedOperation::new(d.pick(&[Backup, Archive, ExpireArchive]), d.pick(&[0, u64::MAX]));
        command::AuditedOperation { backup_revision: d.pick(&[0, 1, u64::MAX]), ..operation }.into()
    };
    ClaimKey, 1 => d.pick(&["one", "two"]).into();
    Access, 2 => d.access()?.into();
    Automation, 8 => d.automation()?.into();
    Batch, 5 => command::Batch::new(d.some(Draw::command)).ok()?;

    @variants
    PatchScope, 2 => {
        let update = command::UpdateScope::new(d.path(), Some(d.labels()), None, None).ok()?;
        let removed = d.labels().iter().map(|(key, _)| key.to_owned()).collect();
        Action::UpdateScope(update.into_patch(removed).ok()?)
    };
    ApplyAndPrune, 1 => Action::ApplyPlan(command::Plan { prune: true, ..d.plan()? }.into());
    ApplyWithGrants, 1 => {
        let (grants, rules) = (d.maybe(30, Draw::grant).into_iter().collect(), vec![(d.named(), d.rule()?)]);
        let mut quotas = || Vec::from_iter(d.maybe(25, |d| QuotaName { scope: d.path(), resource: d.resource() }));
        let (absent, oversubscribed) = (quotas(), quotas());
        let price = d.maybe(25, Draw::set_price).flatten().filter(|price| price.effective_at.is_none());
        let plan = command::Plan { grants, rules, absent, oversubscribed, prices: Vec::from_iter(price), ..d.plan()? };
        Action::ApplyPlan(plan.checked(command::MAX_BATCH).ok()?.into())
    };
    ReserveBooked, 5 => Action::Reserve(d.reserve()?.drawing_on(d.booking()).ok()?);
    ReserveShared, 30 => Action::Reserve(d.reserve_shared()?);
    Commit, 6 => d.commit(false)?;
    CommitAndClose, 3 => d.commit(true)?;
    CommitActual, 6 => {
        let commit = d.commit_actual()?;
        d.with_cost(commit)
    };
    Release, 4 => {
        let (hold, lines) = d.hold();
        Command::settle(hold, Settlement::release(lines).ok()?)
    };
    Renew, 3 => Command::settle(d.hold().0, Settlement::renew(d.duration()).ok()?);
    Resize, 10 => {
        let (hold, lines) = d.hold();
        Command::settle(hold, Settlement::resize(lines).ok()?)
    };
    StartCost, 6 => Command::settle(d.hold().0, Settlement::StartCost);
    UpdateHold, 8 => {
        use command::HoldChange::{Acknowledge, Priority, RunTime};
        let changes = [Priority(d.pick(&[i32::MIN, 1, i32::MAX])), RunTime(d.duration()), Acknowledge];
        Command::settle(d.hold().0, Settlement::update(d.pick(&changes)).ok()?)
    };
    ReportLease, 12 => d.report_lease()?;
    ByHoldKey, 2 => {
        let state = d.state;
        let named = state.live_holds_from(0).find_map(|hold| state.hold_name(hold.id)).filter(|_| d.chance(50));
        let hold = match named {
            Some(name) => HoldRef::named(state.scope(name.scope).path.clone(), &name.text).ok()?,
            None => HoldRef::Key(idempotency::key("key", &d.key()).ok()?),
        };
        let commit = Settlement::Commit(command::Commit::new(Vec::new(), true, false).ok()?);
        Action::Settle(hold, d.pick(&[commit, Settlement::Release(Vec::new())]))
    };
    Conditional, 12 => {
        let (revision, key) = (d.pick(&[1, d.state.revision(), u64::MAX]), idempotency::key("key", &d.key()).ok());
        let holds = Vec::from_iter(d.maybe(30, |d| d.hold().0));
        let epoch_id = d.maybe(30, |d| d.pick(&[0, d.state.epoch().id, u64::MAX]));
        d.unkeyed()?.with_precondition(command::Precondition { revision, holds, key, epoch_id }).ok()?
    };
    Forced, 16 => Command { force: true, ..d.unkeyed().filter(|command| can_be_forced(&command.action))? };
    Keyed, 6 => {
        let inner = if d.chance(50) { Action::Reserve(d.reserve()?).into() } else { d.command()? };
        // Only the leader sends these, and never under a key.
        let is_the_leaders = matches!(inner.action, Action::CountDenials(_) | Action::RecordOperation(_) | Action::Automation(_));
        idempotency::keyed(&d.key(), (!is_the_leaders).then_some(inner)?).ok()?
    };
}

impl Draw<'_> {
    pub fn command(&mut self) -> Option<Command> {
        let (ticket, mut sum) = (self.rng.random_range(0..self.profile.weights.iter().sum::<u32>()), 0);
        let kind = self.profile.weights.iter().position(|weight| {
            sum += weight;
            ticket < sum
        })?;
        KINDS[kind].2(self).filter(|command| versions::since(command) <= self.cluster_version)
    }

    /// A key comes last, because it has the fingerprint of the rest.
    fn unkeyed(&mut self) -> Option<Command> {
        self.command().filter(|command| command.key.is_none())
    }

    fn increase(&mut self) -> Option<u64> {
        self.any(self.state.increases_from(0).map(|it| it.increase.id))
    }

    fn key(&mut self) -> String {
        self.rng.random_range(0..8).to_string()
    }

    fn child_policy(&mut self) -> Option<ChildPolicy> {
        let all = [ChildPolicy::EachWithinParent, ChildPolicy::SumWithinParent, ChildPolicy::Unchecked];
        self.maybe(20, |draw| draw.pick(&all))
    }

    fn schema(&mut self) -> Option<Schema> {
        self.maybe(10, |draw| Schema::parse(draw.pick(&["free", "scope/team"])).expect("a schema"))
    }

    fn definition(&mut self) -> Option<Resource> {
        let kind = self.pick(&[ResourceKind::Budget, ResourceKind::Capacity]);
        Resource::new(self.resource(), "call", self.decimals(), kind).ok()
    }

    fn quota(&mut self) -> QuotaName {
        QuotaName { scope: self.path(), resource: self.resource() }
    }

    fn tags(&mut self) -> Tags {
        Tags::new(self.pick(&["", "job"]), self.pick(&["", "consumer"]), self.labels()).expect("tags")
    }

    fn line(&mut self) -> HoldAmount {
        let resource = self.resource();
        HoldAmount { scope: self.path(), amount: self.amount(&resource), resource }
    }

    /// Mostly of one kind of resource.
    fn lines(&mut self, kind: ResourceKind) -> Vec<HoldAmount> {
        let state = self.state;
        let is_of_kind = |line: &HoldAmount| {
            state.resource_id(&line.resource).is_some_and(|id| state.resource(id).kind == kind)
        };
        self.some(|draw| Some(draw.line()).filter(|line| is_of_kind(line) || draw.chance(3)))
    }

    fn set_quota(&mut self) -> Option<command::SetQuota> {
        let resource = self.resource();
        let fields = self.maybe(25, |draw| {
            let mut fields = draw.some(|draw| Some(draw.any(PolicyField::whole_mask())?.0));
            fields.sort();
            fields.dedup();
            fields
        });
        Some(command::SetQuota {
            scope: self.path(),
            policy: self.policy(&resource)?,
            resource,
            fields,
            effective_at: self.maybe(20, Self::time),
            if_version: self.version(),
        })
    }

    fn increase_target(&mut self, scope: &Path, resource: &Name) -> IncreaseTarget {
        let quota = self
            .state
            .scope_at(scope)
            .zip(self.state.resource_id(resource))
            .and_then(|(at, of)| at.quota(of));
        let caps = quota.map(|it| it.policy.pacing()).into_iter().flat_map(|pacing| {
            let plain = pacing.caps.iter().map(|cap| IncreaseTarget::Cap(cap.every, None));
            plain.chain(
                pacing
                    .label_caps
                    .iter()
                    .map(|it| IncreaseTarget::Cap(it.cap.every, Some(it.selector.clone()))),
            )
        });
        let others = self.any(caps.chain([IncreaseTarget::Guarantee]));
        others.filter(|_| self.cluster_version > 15 && self.chance(50)).unwrap_or_default()
    }

    fn cancel_schedule(&mut self) -> Option<command::CancelSchedule> {
        let QuotaName { scope, resource } = self.quota();
        let (at, of) = self.state.scope_at(&scope).zip(self.state.resource_id(&resource))?;
        let scheduled = at.quota(of)?.schedule().iter().map(|item| item.id);
        let scheduled = scheduled.chain(at.quota(of)?.approved_increases().map(|it| it.id));
        let id =
            self.any(scheduled.chain(self.state.loans(at.id, of).map(|loan| loan.id))).unwrap_or(u64::MAX);
        Some(command::CancelSchedule { scope, resource, id, if_version: self.version() })
    }

    fn put_template(&mut self) -> Option<command::PutTemplate> {
        let quotas = self.some(|draw| {
            let resource = draw.resource();
            Some(command::TemplateQuota { policy: draw.policy(&resource)?, resource })
        });
        command::PutTemplate::new(self.template(), String::new(), quotas, None).ok()
    }

    fn plan(&mut self) -> Option<command::Plan> {
        let scopes = self.some(|draw| {
            let resource = draw.resource();
            Some(command::PlannedScope {
                path: draw.path(),
                kind: None,
                labels: draw.maybe(20, Self::labels),
                schema: None,
                child_policy: draw.child_policy(),
                template: draw.maybe(15, Self::template),
                quotas: vec![command::PlannedQuota { policy: draw.policy(&resource)?, resource }],
            })
        });
        let resources = self.maybe(15, Self::definition).flatten().into_iter().collect();
        let templates = self.maybe(15, Self::put_template).flatten().into_iter().collect();
        command::Plan { resources, templates, scopes, ..Default::default() }.checked(command::MAX_BATCH).ok()
    }

    fn reserve(&mut self) -> Option<command::Reserve> {
        let mode = self.pick(&[Mode::Strict, Mode::Strict, Mode::Partial, Mode::Force, Mode::Force]);
        let mut lines = self.some(|draw| {
            let HoldAmount { scope, resource, amount } = draw.line();
            let minimum = (mode == Mode::Partial).then(|| draw.amount(&resource).min(amount));
            Some(command::Line { scope, resource, amount, minimum, if_sequence: draw.version() })
        });
        if mode != Mode::Partial && self.chance(3) {
            lines.resize(command::MAX_LINES, lines[0].clone());
        }
        let commit = self.chance(35);
        let ttl_ms = self.maybe(if commit { 0 } else { 50 }, Self::duration);
        let percent = if self.cluster_version < 14 { 0 } else { 15 };
        let flags =
            HoldFlags { lasting: self.chance(percent), defer_cost: self.chance(percent), lease: false };
        Some(
            command::Reserve::with(lines, mode, commit, ttl_ms, Some(self.tags().into()))
                .ok()?
                .with_flags(flags),
        )
    }

    fn overdraft(&mut self) -> Option<command::Reserve> {
        let mut amounts = self.lines(ResourceKind::Budget);
        amounts.extend(self.maybe(30, Self::line));
        let scope = amounts.first()?.scope.clone();
        amounts.sort_by(|one, other| one.resource.cmp(&other.resource));
        amounts.dedup_by(|one, other| one.resource == other.resource);
        let lines = amounts.into_iter().map(|HoldAmount { resource, amount, .. }| {
            let minimum = self.maybe(70, |draw| draw.amount(&resource).min(amount));
            command::Line { scope: scope.clone(), resource, amount, minimum, if_sequence: None }
        });
        let lines: Vec<_> = lines.collect();
        let optional = Vec::from_iter(lines.get(1).filter(|_| self.chance(40)).map(|it| it.resource.clone()));
        let (ttl_ms, tags) = (Some(self.duration()), Some(self.tags().into()));
        let reserve = command::Reserve::with(lines, Mode::Overdraft, false, ttl_ms, tags).ok()?;
        let reserve = reserve.with_scheduling(Scheduling::default(), self.maybe(60, Self::duration)).ok()?;
        let reserve = payload!(Reserve, self.with_cost(Action::Reserve(reserve)));
        let unit = self.resource();
        let minimum_cost = reserve.cost.as_deref().map(|cost| self.amount(&unit).min(*cost));
        reserve.with_overdraft_terms(minimum_cost, optional).ok()
    }

    fn lease(&mut self) -> Option<command::Reserve> {
        let HoldAmount { scope, resource, amount } = self.lines(ResourceKind::Budget).pop()?;
        let minimum = self.maybe(50, |draw| draw.amount(&resource).min(amount));
        let mode = if minimum.is_some() { Mode::Partial } else { Mode::Strict };
        let lines = vec![command::Line { scope, resource, amount, minimum, if_sequence: None }];
        let ttl_ms = Some(self.duration().min(86_400_000));
        command::Reserve::with(lines, mode, false, ttl_ms, Some(self.tags().into())).ok()?.into_lease().ok()
    }

    fn report_lease(&mut self) -> Option<Command> {
        let state = self.state;
        let leases = state.live_holds_from(0).filter(|hold| state.hold_flags(hold.id).lease);
        let Some(lease) = self.any(leases).filter(|_| self.chance(95)) else {
            let report = command::ReportLease::new(1.into(), 0.into(), None, true).ok()?;
            return Some(Command::settle(self.hold().0, Settlement::Report(report.into())));
        };
        let (line, close) = (lease.lines[0], self.chance(20));
        let resource = &state.resource(line.resource).name;
        let used = [self.amount(resource), self.amount(resource).min(line.live().number()), 0.into()];
        let (used, top_up) = (self.pick(&used), if close { 0.into() } else { self.amount(resource) });
        let ttl_ms = self.maybe(if close { 0 } else { 80 }, |draw| draw.duration().min(86_400_000));
        let report = command::ReportLease::new(used, top_up, ttl_ms, close).ok()?;
        Some(Command::settle(lease.id, Settlement::Report(report.into())))
    }

    fn reserve_shared(&mut self) -> Option<command::Reserve> {
        let (reserve, preemptible) = (self.reserve()?, self.chance(70));
        let priority = self.pick(&[i32::MIN, 0, 0, 1, i32::MAX]);
        let scheduling =
            Scheduling { priority, preemptible, confirm_release: preemptible && self.chance(20) };
        let wait_ms = self.maybe(if reserve.mode == Mode::Strict { 90 } else { 0 }, Self::duration);
        let percent = if self.cluster_version < 15 { 0 } else { 25 };
        let other = self.maybe(percent, |draw| {
            let lines = reserve.lines().iter().map(|line| {
                let HoldAmount { resource, amount, .. } = draw.line();
                command::Line { resource, amount, ..line.clone() }
            });
            lines.collect()
        });
        let job = command::JobRequest {
            alternatives: Vec::from_iter(other),
            name: self.maybe(percent, Self::key).filter(|_| reserve.lines().len() == 1).map(Into::into),
            run_ms: self.maybe(percent, Self::duration),
            acknowledge_within_ms: wait_ms.and(self.maybe(percent, Self::duration)),
        };
        let shared = reserve.with_job(job).ok()?.with_scheduling(scheduling, wait_ms).ok()?;
        let draws = self.cluster_version > 15 && !preemptible && self.chance(30);
        if draws { shared.drawing_on(self.booking()).ok() } else { Some(shared) }
    }

    /// Mostly a live hold, and amounts for some of its lines.
    fn hold(&mut self) -> (HoldId, Vec<HoldAmount>) {
        let state = self.state;
        if let Some(waiter) = self.any(state.waiters_from(0)).filter(|_| self.chance(10)) {
            return (waiter.id, Vec::new());
        }
        let Some(hold) = self.any(state.live_holds_from(0)).filter(|_| self.chance(97)) else {
            return (self.pick(&[1, u64::MAX]), self.lines(ResourceKind::Capacity));
        };
        let lines = state.lines_of(hold).filter_map(|(line, path)| {
            let (scope, resource) = (path.clone(), state.resource(line.resource).name.clone());
            self.maybe(60, |draw| HoldAmount { scope, amount: draw.amount(&resource), resource })
        });
        (hold.id, lines.collect())
    }

    fn commit(&mut self, close: bool) -> Option<Command> {
        let (hold, lines) = self.hold();
        let commit = command::Commit::new(lines, self.chance(60), close).ok()?;
        Some(Command::settle(hold, Settlement::Commit(commit)))
    }

    fn commit_actual(&mut self) -> Option<Action> {
        let (live, mut lines) = self.hold();
        let state = self.state;
        let expired = (1..state.revision())
            .filter(|id| state.closing(*id).is_some_and(|closing| closing.state == HoldState::Expired));
        let hold = self.maybe(30, |draw| draw.any(expired)).flatten().unwrap_or(live);
        if hold != live || lines.is_empty() {
            lines = self.lines(ResourceKind::Budget);
        }
        let actual = command::CommitActual::new(lines, self.labels()).ok()?;
        Some(Action::Settle(HoldRef::Id(hold), Settlement::Actual(actual.into())))
    }

    /// Mostly at a quota with a limit, and often one that exists.
    fn credit(&mut self) -> Option<command::CreditName> {
        let (state, resource) = (self.state, self.resource());
        let id = state.resource_id(&resource)?;
        let scopes = state.trees().flat_map(|root| state.subtree(root.id));
        let limited = self
            .any(scopes.filter(|scope| scope.account(id).is_some_and(|account| account.limit().is_some())));
        let known = limited
            .and_then(|scope| self.any(state.credits(scope.id, id).iter()))
            .filter(|_| self.chance(40));
        let name =
            known.map_or_else(|| state.revision().to_string().into(), |credit| credit.terms.name.clone());
        Some(command::CreditName {
            scope: limited.map_or_else(|| self.path(), |scope| scope.path.clone()),
            resource,
            name,
        })
    }

    pub fn add_credit(&mut self, credit: command::CreditName) -> Option<command::AddCredit> {
        let (amount, priority) = (self.amount(&credit.resource), self.pick(&[0, 50, u32::MAX]));
        let (from, until) = (self.maybe(20, Self::time), self.maybe(50, Self::time));
        command::AddCredit { credit, amount, priority, from, until }.checked().ok()
    }

    fn with_cost(&mut self, action: Action) -> Action {
        if self.cluster_version < 15 || self.chance(70) {
            return action;
        }
        let unit = self.resource();
        action.clone().with_cost(self.amount(&unit)).unwrap_or(action)
    }

    fn set_price(&mut self) -> Option<command::SetPrice> {
        if self.cluster_version > 14 && self.chance(15) {
            let percent =
                self.maybe(90, |draw| rust_decimal::Decimal::new(draw.pick(&[0, 1, 1_000_000_000]), 4));
            return command::SetPrice::markup(
                self.maybe(50, Self::path),
                percent,
                self.maybe(30, Self::time),
            )
            .ok();
        }
        let resource = self.resource();
        let per_hour = self.state.resource(self.state.resource_id(&resource)?).kind == ResourceKind::Capacity;
        let into = if per_hour && self.chance(50) { self.resource() } else { self.name(&["cost_usd"]) };
        let (amount, at) = (self.maybe(90, |draw| draw.amount(&into)), self.maybe(30, Self::time));
        let mut price =
            command::SetPrice::new(resource, self.maybe(50, Self::path), Some(into), amount, per_hour, at)
                .ok()?;
        if !per_hour && self.cluster_version > 13 {
            price.per_million = self.chance(30);
            price.entry = Some(self.labels()).filter(|labels| !labels.is_empty() || self.chance(15));
        }
        Some(price)
    }

    fn create_booking(&mut self) -> Option<command::CreateBooking> {
        let start = self.maybe(50, Self::time);
        let end = if self.chance(20) {
            self.time()
        } else {
            start.unwrap_or(self.now).checked_add(self.duration())?
        };
        let repeat = self.maybe(25, |draw| command::Repeat {
            weekly: draw.chance(50),
            count: if draw.chance(3) { 366 } else { 3 },
            zone: draw.maybe(50, Self::zone),
        });
        command::CreateBooking::new(
            self.lines(ResourceKind::Capacity),
            start,
            end,
            "",
            self.maybe(30, Self::duration),
            repeat,
        )
        .ok()
    }

    fn booking(&mut self) -> u64 {
        self.any(self.state.bookings_from(0).map(|booking| booking.id)).unwrap_or(u64::MAX)
    }

    fn role(&mut self) -> Name {
        self.name(&["admin", "manager", "billing", "custom"])
    }

    fn grant(&mut self) -> Assignment {
        let principal = PrincipalName::parse("", self.pick(&["key@t", "oidc:tenant"])).expect("a principal");
        Assignment { principal, role: self.role(), scope: self.maybe(80, Self::path) }
    }

    fn access(&mut self) -> Option<AccessChange> {
        let name = PrincipalName::of_key("", self.pick(&["root", "key@t"])).ok()?;
        let key =
            NewKey { name, hash: [self.pick(&[1, 2, 3, 4]); 32], expires_at: self.maybe(30, Self::time) };
        Some(match self.rng.random_range(0..10) {
            0 | 1 => AccessChange::Init { key, keep_open: self.chance(50) },
            2 => AccessChange::CreateKey(key, self.role(), self.maybe(80, Self::path)),
            3 if key.hash[0] > 2 => {
                AccessChange::RotateKeyOverlapping(key, quorate_ledger::value::MAX_DURATION_MS)
            }
            3 => AccessChange::RotateKey(key),
            4 if self.chance(50) => AccessChange::RevokeKeyCascading(key.name),
            4 => AccessChange::RevokeKey(key.name),
            5 | 6 => AccessChange::Grant(self.grant()),
            7 => AccessChange::Revoke(self.grant()),
            8 => AccessChange::PutRole(self.role(), Permissions::from_bits(self.rng.random_range(1..1024))?),
            _ => AccessChange::DeleteRole(self.role()),
        })
    }

    fn named(&mut self) -> Named {
        Named { scope: self.path(), name: self.name(&["default", "other"]) }
    }

    fn rule(&mut self) -> Option<AssignmentRule> {
        Some(AssignmentRule {
            template: self.template(),
            kind: None,
            pattern: Pattern::parse(self.pick(&["", "*", "*/x"])).ok()?,
            selector: Selector::parse(self.pick(&["", "tier=gold"])).ok()?,
            priority: self.pick(&[0, u32::MAX]),
            auto_create: self.pick(&[0, 2, u32::MAX]),
        })
    }

    fn alert(&mut self) -> Option<Alert> {
        let mut alert = Alert { channels: vec![self.name(&["pager"])], ..Alert::default() };
        alert.resource = self.maybe(30, Self::resource);
        if self.chance(15) {
            (alert.kind, alert.count) = self.pick(&[
                (AlertKind::Balance, 1),
                (AlertKind::Balance, u32::MAX),
                (AlertKind::Increase, 0),
            ]);
        } else if self.chance(60) {
            alert.kind = self.pick(&[AlertKind::Utilization, AlertKind::Budget]);
            (alert.warning_percent, alert.critical_percent) = self.pick(&[(1, 2), (80, 100), (999, 1000)]);
        } else {
            alert.kind =
                self.pick(&[AlertKind::Grace, AlertKind::Denials, AlertKind::Forecast, AlertKind::Anomaly]);
            alert.within_ms = self.duration();
        }
        alert.checked().ok()
    }

    fn automation(&mut self) -> Option<AutomationChange> {
        let named = self.named();
        Some(match self.rng.random_range(0..11) {
            0 | 1 => AutomationChange::PutRule(named, self.rule()?),
            2 => AutomationChange::DeleteRule(named),
            3..=5 => AutomationChange::PutAlert(named, self.alert()?),
            6 => AutomationChange::DeleteAlert(named),
            7 => AutomationChange::SilenceAlert { alert: named, for_ms: self.duration() - 1 },
            8 => AutomationChange::TestAlert(named),
            9 => AutomationChange::AdvanceChannel { channel: self.name(&["pager"]), through: u64::MAX },
            _ => {
                let detail = self.pick(&["", "found"]).into();
                AutomationChange::ReportFinding { alert: named, quota: self.quota(), detail }
            }
        })
    }
}
