//! The permissions that each command needs.
//!
//! A refusal records nothing, so that it cannot differ between what is another's and what does not exist.

mod access;
mod booking;
mod increase;
mod indirect;
mod money;
mod payer;
mod queue;
mod tenant_limits;

use quorate_base::planted::{Bug, planted};

use super::lines::hold_named;
use crate::access::{Asker, Permission, Permissions, Rights, lacks, permission_denied};
use crate::command::{
    Action, CommitActual, Consume, HoldAmount, HoldRef, Mode, MoveScope, Plan, Reserve, Settlement, Subject,
};
use crate::event::OverrunReason;
use crate::hold::BookingId;
use crate::{Body, Command, Decision, HoldId, LogTime, Path, Rejection, State, pool, rules};

pub(crate) type Allowed = Result<(), Rejection>;

/// The rights of one principal, applied to commands.
#[derive(Clone, Copy)]
pub(crate) struct Permit<'a> {
    pub(super) state: &'a State,
    pub(super) rights: &'a Rights,
    pub(super) principal: &'a str,
    pub(super) now: LogTime,
}

impl<'a> Permit<'a> {
    pub(crate) fn new(state: &'a State, rights: &'a Rights, principal: &'a str, now: LogTime) -> Self {
        Self { state, rights, principal, now }
    }

    /// Before a request is decided.
    #[inline]
    pub(crate) fn request(self, command: &Command) -> Allowed {
        self.command(command)?;
        self.check_scope_limit(&command.action)
    }

    pub(crate) fn command(self, Command { action, if_unchanged, force, .. }: &Command) -> Allowed {
        let mut found = None;
        if let Action::Settle(hold, settlement) = action {
            if let HoldRef::Name(scope, _) = hold {
                self.sees(std::iter::once(scope))?;
            }
            let Ok(id) = hold_named(self.state, hold, self.now) else { return self.action(action) };
            self.settle(id, settlement)?;
            found = Some(Subject::Hold(id));
        } else {
            self.action(action)?;
        }
        match force.then(|| found.unwrap_or_else(|| action.subject())) {
            None => {}
            Some(Subject::Hold(id)) => self.hold(Permission::Force, id, &[])?,
            Some(Subject::Quota(path, _) | Subject::Scope(path)) => {
                self.rights.require(Permission::Force, Some(path))?;
            }
            Some(_) => self.top(Permission::Force)?,
        }
        if_unchanged
            .iter()
            .flat_map(|condition| &condition.holds)
            .try_for_each(|id| self.hold(Permission::Settle, *id, &[]))
    }

    fn action(self, action: &Action) -> Allowed {
        match action {
            Action::Reserve(reserve) => self.reserve(reserve),
            Action::Settle(HoldRef::Id(id), settlement) => self.settle(*id, settlement),
            // A key that names no hold is the principal's own to be told of.
            Action::Settle(HoldRef::Key(_), settlement) => {
                self.whole(Permission::Settle, "hold", std::iter::empty())?;
                // The rejection is recorded, and would stand among the events of the scopes that it names.
                self.sees(settlement.lines().iter().map(|line| &line.scope))
            }
            Action::Settle(HoldRef::Name(scope, _), settlement) => {
                self.at(Permission::Settle, std::iter::once(scope))?;
                self.sees(settlement.lines().iter().map(|line| &line.scope))
            }
            Action::Consume(consume) => self.consume(consume),
            Action::Refund(refund) => self.refund(refund),
            Action::CreateBooking(booking) => self.amounts(Permission::Book, &booking.lines),
            Action::CancelBooking(id) => self.booking(Permission::Book, *id),
            Action::ExtendBooking(extend) => self.booking(Permission::Book, extend.booking),
            Action::Reclaim(it) => self.rights.require(Permission::Quotas, Some(&it.scope)),
            Action::CreateScope(create) => self.place(&create.path),
            Action::UpdateScope(update) => self.change(Permission::Scopes, &update.path),
            Action::MoveScope(moved) => self.relocate(moved),
            Action::DeleteScope(delete) => self.remove(&delete.path),
            Action::DeleteIdleScope(path) => self.remove(path),
            Action::SetQuota(it) => self.quota(&it.scope),
            Action::AdjustQuota(it) => self.quota(&it.scope),
            Action::DeleteQuota(it) => self.quota(&it.scope),
            Action::LockQuota(it) => self.quota(&it.scope),
            Action::UnlockQuota(it) => self.quota(&it.scope),
            Action::OverrideQuota(it) => self.quota(&it.scope),
            Action::CancelSchedule(it) => self.quota(&it.scope),
            Action::ResetQuota(it) => self.quota(&it.scope),
            Action::ApplyTemplate(it) => self.quota(&it.scope),
            Action::TransferQuota(it) => self.quota(&it.from).and_then(|()| self.quota(&it.to)),
            Action::AskIncrease(it) => self.rights.require(Permission::Ask, Some(&it.scope)),
            Action::ApproveIncrease(it) => self.decide_increase(it.id),
            Action::DenyIncrease(it) => self.decide_increase(it.id),
            Action::WithdrawIncrease(id) => self.withdraw_increase(*id),
            Action::AddCredit(add) | Action::AddDiscount(add) => {
                self.above(Permission::Credits, &add.credit.scope)
            }
            Action::VoidCredit(credit) => self.above(Permission::Credits, &credit.scope),
            Action::AmendCredit(it) => self.above(Permission::Credits, &it.credit.scope),
            Action::EnableInvoices(it) => self.enroll(&it.scope, it.each_child),
            Action::DisableInvoices(path) => self.disenroll(path),
            Action::CloseInvoices(it) => self.close(it.scope.as_ref()),
            Action::RegisterResource(_)
            | Action::UpdateResource(_)
            | Action::DeleteResource(_)
            | Action::PutTemplate(_)
            | Action::SetPrice(_) => self.top(Permission::Resources),
            Action::CountDenials(_)
            | Action::CompactEvents(_)
            | Action::UpgradeCluster(_)
            | Action::UpdateClusterSettings(_) => self.top(Permission::Cluster),
            Action::RecordOperation(operation) => self.top(operation.permission()),
            Action::ClaimKey(_) => self.any_grant(),
            Action::Access(change) => self.access(change),
            Action::Automation(change) => change.permit(self),
            Action::ApplyPlan(plan) => self.document(plan),
            Action::Batch(batch) => self.batch(batch.commands()),
        }
    }

    fn settle(self, id: HoldId, settlement: &Settlement) -> Allowed {
        self.may_change_accrual(id)?;
        if let Settlement::Actual(actual) = settlement {
            return self.actual(id, actual);
        }
        if let Settlement::Update(change) = settlement {
            return self.update(id, *change);
        }
        self.hold(Permission::Settle, id, settlement.lines())?;
        match settlement {
            Settlement::Resize(lines) => self.resize(id, lines),
            Settlement::Report(report) if !report.top_up.is_zero() => self.hold(Permission::Reserve, id, &[]),
            _ => Ok(()),
        }
    }

    /// The rest is checked when each part is made: its scope may be one of the plan's.
    fn document(self, plan: &Plan) -> Allowed {
        self.plan(plan)?;
        self.sees(plan.prices.iter().filter_map(|price| price.scope.as_ref()))?;
        self.sees(plan.absent.iter().chain(&plan.oversubscribed).map(|quota| &quota.scope))?;
        self.sees(plan.exceptions.iter().map(|exception| &exception.quota.scope))?;
        self.sees(plan.rules.iter().map(|(named, _)| &named.scope))?;
        self.sees(plan.grants.iter().filter_map(|grant| grant.scope.as_ref()))
    }

    /// After a command is decided: force ends where the grant does.
    #[inline]
    pub(crate) fn decision(self, decision @ Decision { body, details, .. }: &Decision) -> Allowed {
        if self.rights.top() != Permissions::ALL && self.state.has(rules::PAYER_RIGHTS) {
            self.payer(decision)?;
        }
        if self.state.has(rules::SIDE_EFFECT_PERMISSIONS) {
            self.side_effects(body)?;
            self.sharing(body)?;
        }
        let overruns = match body {
            // An earlier part of a batch may have changed the scopes of the hold.
            Body::Consumed(spend) if details.actual_of.is_some() => {
                return self.whole(Permission::Actuals, "hold", spend.lines.iter().map(|line| &line.path));
            }
            Body::Consumed(_) if details.spent_at.is_some() && self.state.has(rules::LATE_USE) => {
                return Ok(());
            }
            Body::Reserved(reserved) => &reserved.overruns,
            Body::Automation(event) => return self.automation(event),
            Body::Consumed(spend) => &spend.overruns,
            Body::Committed { overruns, .. }
            | Body::Resized { overruns, .. }
            | Body::ScopeMoved { overruns, .. } => overruns,
            _ => return Ok(()),
        };
        let forced = overruns.iter().filter(|overrun| overrun.reason == OverrunReason::Forced);
        let mut scopes = forced.map(|overrun| &overrun.blocking.quota.scope);
        let beyond = scopes.find(|path| !self.rights.at(path.as_str()).has(Permission::Force));
        beyond.map_or(Ok(()), |path| Err(lacks(Permission::Force, Some(path))))
    }

    pub(crate) fn top(self, permission: Permission) -> Allowed {
        self.rights.require(permission, None)
    }

    fn any_grant(self) -> Allowed {
        match self.rights.anywhere().is_empty() {
            true => Err(permission_denied("this principal has no grant")),
            false => Ok(()),
        }
    }

    /// Scopes that it does not see come first, as those that do not exist would.
    #[inline]
    pub(crate) fn at<'p>(
        self,
        permission: Permission,
        paths: impl Iterator<Item = &'p Path> + Clone,
    ) -> Allowed {
        let Some(lacking) = paths.clone().find(|path| !self.rights.at(path.as_str()).has(permission)) else {
            return Ok(());
        };
        self.sees(paths)?;
        Err(lacks(permission, Some(lacking)))
    }

    fn sees<'p>(self, paths: impl Iterator<Item = &'p Path>) -> Allowed {
        let mut unseen: Vec<Path> = paths.filter(|path| !self.rights.sees(path.as_str())).cloned().collect();
        unseen.dedup();
        if unseen.is_empty() { Ok(()) } else { Err(Rejection::UnknownScopes(unseen)) }
    }

    pub(crate) fn amounts(self, permission: Permission, lines: &[HoldAmount]) -> Allowed {
        self.at(permission, lines.iter().map(|line| &line.scope))
    }

    #[inline]
    pub(crate) fn reserve(self, command: &Reserve) -> Allowed {
        let scopes = || command.lines().iter().map(|line| &line.scope);
        self.at(
            Permission::Reserve,
            scopes().take(if planted(Bug::OnlyFirstLinePermitted) { 1 } else { usize::MAX }),
        )?;
        // A lease that cannot be reported is forfeited, and a call that cannot be committed is free.
        let is_overdraft = command.mode == Mode::Overdraft;
        if command.flags.lease || is_overdraft {
            self.at(Permission::Settle, scopes())?;
        }
        if command.cost.is_some() || is_overdraft {
            self.at(Permission::Actuals, scopes())?;
        }
        // A cost that is never started evades every budget.
        if command.mode == Mode::Force || command.flags.defer_cost {
            self.at(Permission::Force, scopes())?;
        }
        self.scheduling(command.scheduling, &command.lines()[0].scope)?;
        command.booking.map_or(Ok(()), |id| self.sees_booking(id))
    }

    pub(crate) fn consume(self, command: &Consume) -> Allowed {
        self.amounts(Permission::Reserve, &command.lines)?;
        if command.used_at.is_some() || command.cost.is_some() {
            self.amounts(Permission::Actuals, &command.lines)?;
        }
        // Late use has happened, as actual use has.
        let is_late = command.used_at.is_some() && self.state.has(rules::LATE_USE);
        if command.force && !is_late { self.amounts(Permission::Force, &command.lines) } else { Ok(()) }
    }

    /// At all lines of the hold; `named` are those in the command.
    pub(crate) fn hold(self, permission: Permission, id: HoldId, named: &[HoldAmount]) -> Allowed {
        if self.rights.top().has(permission) {
            return Ok(());
        }
        if !self.rights.sees_hold(self.state, id) {
            return Err(Rejection::UnknownHold(id));
        }
        let lines = self.state.lines_named(id).unwrap_or_default();
        self.whole(permission, "hold", lines.iter().filter_map(|line| self.state.path_of(line.scope)))?;
        self.sees(named.iter().map(|line| &line.scope))
    }

    /// The lines lie at the scopes of the hold, which may have expired.
    pub(crate) fn actual(self, id: HoldId, command: &CommitActual) -> Allowed {
        let expired = self.state.holds.unsettled.get(id).filter(|_| self.state.live_hold(id).is_none());
        let paths =
            || expired.iter().flat_map(|hold| &hold.scopes).filter_map(|scope| self.state.path_of(*scope));
        if paths().any(|path| self.rights.sees(path.as_str())) {
            self.whole(Permission::Settle, "hold", paths())?;
        } else {
            self.hold(Permission::Settle, id, &[])?;
        }
        match self.state.sole_scope_of(id) {
            Some(path) if self.rights.sees(path.as_str()) => {
                self.at(Permission::Actuals, std::iter::once(path))
            }
            Some(_) => Err(Rejection::UnknownHold(id)),
            None => self.amounts(Permission::Actuals, &command.lines),
        }
    }

    /// The error names none of the scopes, which may be another's.
    fn whole<'p>(
        self,
        permission: Permission,
        what: &str,
        mut paths: impl Iterator<Item = &'p Path>,
    ) -> Allowed {
        let has = |path: &Path| self.rights.at(path.as_str()).has(permission);
        if self.rights.anywhere().has(permission) && paths.all(has) {
            return Ok(());
        }
        Err(permission_denied(format!(
            "this needs the permission {} at each scope of the {what}",
            permission.name()
        )))
    }

    fn booked(self, id: BookingId) -> impl Iterator<Item = &'a Path> {
        let lines = self.state.booking(id).into_iter().flat_map(|booking| &booking.lines);
        lines.map(move |line| &self.state.scope(line.scope).path)
    }

    /// Not one above its subtree: that was made for somebody else, too.
    fn sees_booking(self, id: BookingId) -> Allowed {
        let sees = !self.rights.is_confined() || self.booked(id).any(|path| self.rights.sees(path.as_str()));
        if sees { Ok(()) } else { Err(pool::unknown(id)) }
    }

    pub(crate) fn booking(self, permission: Permission, id: BookingId) -> Allowed {
        self.sees_booking(id)?;
        self.whole(permission, "booking", self.booked(id))
    }

    /// Making, moving or deleting a scope changes the one above.
    pub(crate) fn place(self, path: &Path) -> Allowed {
        match path.parent() {
            Some(parent) if !self.rights.sees(path.as_str()) || self.rights.sees(parent.as_str()) => {
                self.rights.require(Permission::Scopes, Some(&parent))
            }
            None if self.rights.top().has(Permission::Scopes) => Ok(()),
            parent => Err(lacks(Permission::Scopes, parent.as_ref())),
        }
    }

    /// Of a scope that is there.
    pub(crate) fn remove(self, path: &Path) -> Allowed {
        self.sees(std::iter::once(path))?;
        self.place(path)
    }

    pub(crate) fn relocate(self, command: &MoveScope) -> Allowed {
        self.remove(&command.from)?;
        self.place(&command.to)?;
        // Or the mover could give itself more there, and move the subtree back with those grants.
        self.has_each(self.rights.at(command.to.as_str()), Some(&command.from))?;
        if command.force { self.rights.require(Permission::Force, Some(&command.to)) } else { Ok(()) }
    }

    /// The labels or the quotas of a scope.
    pub(crate) fn change(self, permission: Permission, path: &Path) -> Allowed {
        if self.rights.may_change(permission, path.as_str()) {
            return Ok(());
        }
        self.rights.require(permission, Some(path))?;
        Err(lacks(Permission::OwnLimit, Some(path)))
    }

    pub(crate) fn quota(self, path: &Path) -> Allowed {
        self.change(Permission::Quotas, path)
    }

    /// Each change of a plan is checked when it is made: what is so already needs no permission.
    pub(crate) fn plan(self, plan: &Plan) -> Allowed {
        use Permission::*;
        let changing = Permissions::of(&[Scopes, Quotas, Grants, Resources]);
        self.sees(plan.scopes.iter().map(|scope| &scope.path))?;
        match plan.scopes.iter().find(|scope| !self.rights.at(scope.path.as_str()).has_any(changing)) {
            Some(scope) => Err(lacks(Quotas, Some(&scope.path))),
            None if !self.rights.anywhere().has_any(changing) => Err(lacks(Resources, None)),
            None => Ok(()),
        }
    }

    pub(crate) fn batch(self, commands: &[Command]) -> Allowed {
        (0..).zip(commands).try_for_each(|(index, command)| {
            self.command(command).map_err(|rejection| Rejection::PartFailed {
                index,
                command: command.action.verb().into(),
                rejection: Box::new(rejection),
            })
        })
    }
}

impl Asker {
    #[inline]
    pub(crate) fn permit<'a>(&'a self, state: &'a State, now: LogTime) -> Result<Permit<'a>, Rejection> {
        Ok(Permit::new(state, self.rights.as_ref().map_err(Rejection::clone)?, &self.principal, now))
    }
}
