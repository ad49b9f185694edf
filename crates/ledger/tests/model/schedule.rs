//! What is going to happen to quotas: overrides, changes to come, transfers that go back.

use quorate_ledger::command::{CancelSchedule, OverrideQuota, TransferQuota};
use quorate_ledger::tree::ClockKind;
use quorate_ledger::{Grant, Granted, Rejection};

use super::malformed;
use super::place::limit_conflict;
use super::policy::place_of;
use super::world::{Cap, Happened, Item, Place, Planned, Policy, Quota, Transfer, World, parent, quota_name};

/// Most items of the schedule of a quota.
const SLOTS: usize = 32;

/// Something that happens by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Due {
    Clock(Place, ClockKind),
    /// An item of a schedule begins or ends.
    Schedule(Place, u64),
    Return(u64),
    Expiry(u64),
}

impl Quota {
    /// An item of the schedule begins, or ends if it had begun.
    pub fn carry_out(&mut self, id: u64) {
        let position = self.schedule.iter().position(|item| item.id == id).expect("it is scheduled");
        match &mut self.schedule[position].plan {
            Planned::Override { active, .. } if !*active => *active = true,
            Planned::Override { .. } => {
                self.schedule.remove(position);
            }
            Planned::Change(policy, fields) => {
                self.policy = self.policy.changed(policy, fields.as_deref());
                self.schedule.remove(position);
            }
        }
    }
}

impl World {
    pub fn check_slots(&self, place: &Place) -> Result<(), Rejection> {
        let is_full = self.quotas.get(place).is_some_and(|quota| quota.schedule.len() >= SLOTS);
        if is_full { Err(schedule_conflict(place)) } else { Ok(()) }
    }

    pub fn override_quota(&mut self, command: &OverrideQuota, actor: &str) -> Result<Grant, Rejection> {
        let place = place_of(&command.scope, &command.resource);
        let cap = match self.kind(&place.1) {
            Some(_) => self.read_limit(command.limit, &place.1, "limit")?,
            None => Cap::Inherit,
        };
        if command.end <= self.now {
            return Err(malformed("end_ms"));
        }
        self.check_known(&place)?;
        self.check_quotas(&[&place])?;
        self.check_version(&place, command.if_version)?;
        let (start, end) = (command.start.unwrap_or(0).max(self.now), command.end);
        self.check_slots(&place)?;
        let overlaps = |item: &Item| match item.plan {
            Planned::Override { end: other, .. } => item.start < end && start < other,
            Planned::Change(..) => false,
        };
        if self.quotas[&place].schedule.iter().any(overlaps) {
            return Err(schedule_conflict(&place));
        }
        let mut overridden = self.clone();
        overridden.quotas.get_mut(&place).expect("known").policy.cap = cap;
        if self.version < 15 {
            overridden.check_change(self, &place, true)?;
        }
        self.check_policy_bounds(&place, &overridden.quotas[&place].policy)?;
        let before = self.counters();
        let was = self.effective(&place);
        let active = start <= self.now;
        let plan = Planned::Override { cap, end, active };
        let (reason, actor) = (command.reason.to_string(), actor.to_string());
        let item = Item { id: self.next_schedule(), start, plan, reason, actor };
        self.quotas.get_mut(&place).expect("known").schedule.push(item);
        let drains = self.reduce(&place, was, false)?;
        let version = self.raise(&place);
        self.happen(Happened { drains, ..Happened::new("QuotaScheduled") }, &[place], &before);
        Ok(Grant::plain(Granted::Version(version)))
    }

    pub fn next_schedule(&self) -> u64 {
        self.revision + 1 + if self.version >= 15 { self.epoch_id * 1_000 } else { 0 }
    }

    pub fn cancel_schedule(&mut self, command: &CancelSchedule) -> Result<Grant, Rejection> {
        let place = place_of(&command.scope, &command.resource);
        self.check_known(&place)?;
        self.check_quotas(&[&place])?;
        let is_side =
            |loan: &Transfer| loan.resource == place.1 && (loan.from == place.0 || loan.to == place.0);
        let offset = if self.now >= self.epoch_id + 86_400_000 { self.epoch_id * 1_000 } else { 0 };
        let ids = [command.id, command.id.saturating_add(offset)];
        if let Some(id) = ids.into_iter().find(|id| self.transfers.get(id).is_some_and(is_side)) {
            self.check_version(&place, command.if_version)?;
            self.return_transfer(id, false)?;
            let is_limited = matches!(self.quotas[&place].policy.cap, Cap::Amount(_));
            let version = if is_limited { self.accounts[&place].version } else { 0 };
            return Ok(Grant::plain(Granted::Version(version)));
        }
        let position = self.quotas[&place].schedule.iter().position(|item| ids.contains(&item.id));
        let Some(position) = position else {
            return Err(Rejection::UnknownSchedule { quota: quota_name(&place), id: command.id });
        };
        self.check_version(&place, command.if_version)?;
        let before = self.counters();
        let was = self.effective(&place);
        self.quotas.get_mut(&place).expect("known").schedule.remove(position);
        let drains = self.reduce(&place, was, false)?;
        let version = self.raise(&place);
        self.happen(Happened { drains, ..Happened::new("ScheduleCancelled") }, &[place], &before);
        Ok(Grant::plain(Granted::Version(version)))
    }

    pub fn transfer_quota(&mut self, command: &TransferQuota) -> Result<Grant, Rejection> {
        let from = place_of(&command.from, &command.resource);
        let to = place_of(&command.to, &command.resource);
        let resource = from.1.clone();
        let amount = match self.kind(&resource) {
            Some(_) => self.read(command.amount, &resource, "amount")?,
            None => 0,
        };
        if command.until.is_some_and(|until| until <= self.now) {
            return Err(malformed("until_ms"));
        }
        self.unknown_scopes([from.0.as_str(), to.0.as_str()])?;
        self.unknown_resources([resource.as_str()])?;
        self.check_quotas(&[&from, &to])?;
        self.check_version(&from, command.if_from_version)?;
        self.check_version(&to, command.if_to_version)?;
        for place in [&from, &to] {
            let is_side =
                |loan: &Transfer| loan.resource == place.1 && (loan.from == place.0 || loan.to == place.0);
            let waiting = self.transfers.values().filter(|loan| is_side(loan)).count();
            if command.until.is_some() && waiting >= SLOTS {
                return Err(schedule_conflict(place));
            }
        }
        let above = (parent(&from.0).expect("siblings have a parent").to_string(), resource.clone());
        if !self.quotas.get(&above).is_some_and(|quota| quota.policy.allow_transfer) {
            return Err(Rejection::TransferNotAllowed(quota_name(&above)));
        }
        let hard = |place: &Place| match self.quotas[place].policy.cap {
            Cap::Amount(limit) => Ok(limit),
            _ => Err(limit_conflict(place, place)),
        };
        let (less, more) = (hard(&from)? - amount, hard(&to)? + amount);
        if less < 0 {
            return Err(limit_conflict(&from, &from));
        }
        if more > self.greatest(&resource) {
            return Err(limit_conflict(&to, &to));
        }
        let before = self.counters();
        let unchanged = self.clone();
        let raised = Policy { cap: Cap::Amount(more), ..self.quotas[&to].policy.clone() };
        let within_bounds = self.check_policy_bounds(&to, &raised);
        self.quotas.get_mut(&from).expect("known").policy.cap = Cap::Amount(less);
        self.quotas.get_mut(&to).expect("known").policy.cap = Cap::Amount(more);
        for place in [&from, &to] {
            self.quotas[place].policy.check("").map_err(|_| limit_conflict(place, place))?;
        }
        self.check_change(&unchanged, &from, false)?;
        self.check_change(&unchanged, &to, false)?;
        let (used, held) = self.taken(&from);
        if let Some(limit) = self.quotas[&from].policy.effective().filter(|limit| used + held > *limit) {
            return Err(self.below_use(&from, limit));
        }
        within_bounds?;
        if let Some(until) = command.until {
            let (from, to) = (from.0.clone(), to.0.clone());
            self.transfers.insert(self.next_schedule(), Transfer { from, to, resource, amount, until });
        }
        let version = self.raise(&from);
        self.raise(&to);
        self.happen(Happened::new("QuotaTransferred"), &[from, to], &before);
        Ok(Grant::plain(Granted::Version(version)))
    }

    /// A transfer goes back: of what `to` still has of it and has not promised on as much as `from`
    /// can take. A side that has no amount any more is not looked at.
    pub fn return_transfer(&mut self, id: u64, by_time: bool) -> Result<(), Rejection> {
        self.return_if_sound(id, by_time, Self::is_sound)
    }

    /// The same without a look at how limits nest.
    pub fn recall(&mut self, id: u64) -> Result<(), Rejection> {
        self.return_if_sound(id, false, |world, _, place, _| world.quotas[place].policy.check("").is_ok())
    }

    fn return_if_sound(
        &mut self,
        id: u64,
        by_time: bool,
        is_sound: fn(&Self, &Self, &Place, bool) -> bool,
    ) -> Result<(), Rejection> {
        let before = self.counters();
        let loan = self.transfers.remove(&id).expect("it is on loan");
        let place = |path: &str| (path.to_string(), loan.resource.clone());
        let (from, to) = (place(&loan.from), place(&loan.to));
        let amount = |place: &Place| match self.quotas[place].policy.cap {
            Cap::Amount(limit) => Some(limit),
            Cap::Unlimited | Cap::Inherit => None,
        };
        let (of_from, of_to) = (amount(&from), amount(&to));
        let was = self.effective(&to);
        let wanted = of_to.map_or(loan.amount, |limit| loan.amount.min(limit));
        // Where a ratio cuts off parts of units, whole steps in which it does not.
        let places = |place: &Place| {
            let ratio = self.quotas[place].policy.overcommit.unwrap_or(10_000);
            (0..=4).find(|places| ratio * 10i128.pow(*places) % 10_000 == 0)
        };
        let limited = [of_from.map(|_| &from), of_to.map(|_| &to)];
        let places = limited.into_iter().flatten().filter_map(places).max().unwrap_or(0);
        let back = self.most(wanted, 10i128.pow(places), |trial, back| {
            if let Some(limit) = of_to {
                trial.limit_to(&to, limit - back);
            }
            if let Some(limit) = of_from {
                trial.limit_to(&from, limit + back);
            }
            let gives = of_to.is_none() || is_sound(trial, self, &to, false);
            let takes = of_from.is_none_or(|limit| {
                limit + back <= trial.greatest(&from.1) && is_sound(trial, self, &from, true)
            });
            gives && takes
        });
        let mut happened = Happened::new("TransferReturned");
        let mut changed = Vec::new();
        if let Some(limit) = of_to {
            let old = self.quotas[&to].policy.clone();
            self.limit_to(&to, limit - back);
            if !by_time {
                self.check_keeps(&to, &old)?;
            }
            happened.drains = self.reduce(&to, was, true)?;
            changed.push(to);
        }
        if let Some(limit) = of_from {
            self.limit_to(&from, limit + back);
            changed.push(from);
        }
        for place in &changed {
            self.raise(place);
        }
        self.happen(happened, &changed, &before);
        Ok(())
    }

    /// What a place has lent less what it has borrowed, as far as plans take account of it.
    fn lent(&self, (path, resource): &Place) -> i128 {
        let loans = self.transfers.values().filter(|loan| loan.resource == *resource && self.version >= 13);
        loans.map(|loan| loan.amount * (i128::from(loan.from == *path) - i128::from(loan.to == *path))).sum()
    }

    /// A policy with so much more, if that makes sense.
    fn shifted(&self, place: &Place, policy: &Policy, more: i128) -> Option<Policy> {
        let Cap::Amount(limit) = policy.cap else { return Some(policy.clone()) };
        let policy = Policy { cap: Cap::Amount(limit + more), ..policy.clone() };
        let is_sound = (0..=self.greatest(&place.1)).contains(&(limit + more)) && policy.check("").is_ok();
        (more == 0 || is_sound).then_some(policy)
    }

    /// A policy once the loans of its place have returned.
    pub fn lasting(&self, place: &Place, policy: &Policy) -> Policy {
        let (lent, Cap::Amount(limit)) = (self.lent(place), policy.cap) else { return policy.clone() };
        let ratio = policy.overcommit.unwrap_or(10_000);
        let step = [1, 10, 100, 1_000].into_iter().find(|step| ratio * step % 10_000 == 0).unwrap_or(10_000);
        let shifted = |units| self.shifted(place, policy, lent.signum() * units);
        let wanted = if lent < 0 { limit.min(-lent) } else { lent };
        shifted(self.most(wanted, step, |_, units| shifted(units).is_some())).expect("it was tried")
    }

    /// What a lasting policy is while the loans of its place are out; or the newest loan that is in its way.
    pub fn with_loans(&self, place: &Place, lasting: &Policy) -> Result<Policy, u64> {
        let lent = self.lent(place);
        self.shifted(place, lasting, -lent).ok_or_else(|| {
            let adds = |loan: &Transfer| {
                loan.resource == place.1 && place.0 == *if lent > 0 { &loan.from } else { &loan.to }
            };
            *self.transfers.iter().rfind(|(_, loan)| adds(loan)).expect("there is one").0
        })
    }

    /// Whether a limit goes with the rest of its policy and with its place.
    fn is_sound(&self, before: &Self, place: &Place, only_above: bool) -> bool {
        self.quotas[place].policy.check("").is_ok()
            && if only_above {
                self.check_change(before, place, true).is_ok()
            } else {
                self.misfit_below(place).is_none()
            }
    }

    fn limit_to(&mut self, place: &Place, limit: i128) {
        self.quotas.get_mut(place).expect("known").policy.cap = Cap::Amount(limit);
    }

    fn still_lent(&self, loan: &Transfer) -> i128 {
        match self.quotas[&(loan.to.clone(), loan.resource.clone())].policy.cap {
            Cap::Amount(limit) => loan.amount.min(limit),
            _ => loan.amount,
        }
    }

    /// `wanted` if it fits when it is tried, or the most whole steps of it, by bisection; or 0.
    fn most(&self, wanted: i128, step: i128, fits: impl Fn(&mut Self, i128) -> bool) -> i128 {
        let mut trial = self.clone();
        if fits(&mut trial, wanted) {
            return wanted;
        }
        let (mut good, mut bad) = (0, wanted / step + 1);
        while bad - good > 1 {
            let middle = (good + bad) / 2;
            if fits(&mut trial, middle * step) {
                good = middle;
            } else {
                bad = middle;
            }
        }
        good * step
    }

    /// What the return of a transfer makes of the quota at a place.
    pub fn return_to(&self, quota: &mut Quota, place: &Place, id: u64) {
        let loan = &self.transfers[&id];
        let Cap::Amount(limit) = quota.policy.cap else { return };
        if (&loan.to, &loan.resource) == (&place.0, &place.1) {
            quota.policy.cap = Cap::Amount(limit - loan.amount.min(limit));
        }
        if (&loan.from, &loan.resource) == (&place.0, &place.1) {
            quota.policy.cap = Cap::Amount((limit + self.still_lent(loan)).min(self.greatest(&place.1)));
        }
    }
}

fn schedule_conflict(place: &Place) -> Rejection {
    Rejection::ScheduleConflict { quota: quota_name(place), problem: String::new() }
}
