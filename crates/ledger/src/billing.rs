//! What live holds cost, and when they run a budget dry.
//!
//! Each priced hold has a [`Billing`], which events settle from time to time. In between, what holds without a time to
//! live accrue is linear in time, so each account keeps the sum of their lines: one lookup tells what is accruing there.

use std::sync::Arc;

use ethnum::I256;

use super::LogTime;
use super::amount::Amount;
use super::bounds::{CENTURY_HOURS, MAX_TOTAL};
use super::calendar::HOUR_MS;
use super::hold::{HoldId, HoldLine, PackedHold, Tags};
use super::quota::Enforcement;
use super::resource::{ResourceId, ResourceKind};
use super::scope::ScopeId;
use super::state::{Due, State};

/// Accruals are counted in units × milliseconds; so many make a unit.
pub const HOUR: i128 = HOUR_MS as i128;

/// What a live hold costs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Billing {
    /// What accrued before is charged.
    pub since: LogTime,
    /// When an event settles it next.
    pub due: Option<LogTime>,
    /// Whether the hold has a time to live, and so holds all that it can accrue.
    pub prepaid: bool,
    /// Ascending by their keys. None while a price is only scheduled.
    pub lines: Vec<BillingLine>,
}

/// Who is charged for what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CostKey {
    /// The scope of the line.
    pub scope: ScopeId,
    /// The resource whose price applies.
    pub priced: ResourceId,
    /// What is charged.
    pub budget: ResourceId,
}

/// What one priced line costs one budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BillingLine {
    /// Who is charged for what.
    pub key: CostKey,
    /// What is held of the budget for it.
    pub held: Amount,
    /// What it accrues in an hour.
    pub hourly: Amount,
    /// Accrued and less than a unit, in units × milliseconds.
    pub remainder: u32,
}

/// What one priced line added to a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Charged {
    /// Who is charged for what.
    pub key: CostKey,
    /// Negative when it is taken back.
    pub amount: rust_decimal::Decimal,
}

/// What prices made of an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Costing {
    /// What became used, ascending by key.
    pub charges: Vec<Charged>,
    /// Of the event's hold afterwards.
    pub billing: Option<Billing>,
    /// Those of the hold; only its labels are recorded.
    pub labels: super::labels::Labels,
}

impl Costing {
    pub(super) fn labels_of(tags: Option<&Arc<Tags>>) -> super::labels::Labels {
        tags.map(|tags| tags.labels.clone()).unwrap_or_default()
    }
}

impl Billing {
    /// The whole units that a line has accrued by a time, and the remainder.
    pub(super) fn accrued(&self, line: &BillingLine, until: LogTime) -> (i128, i128) {
        let accrued = line.hourly.units().saturating_mul(until.saturating_sub(self.since).into());
        let accrued = accrued.saturating_add(line.remainder.into());
        (accrued / HOUR, accrued % HOUR)
    }
}

/// The lines without a time to live at and below an account: by `time` they have accrued
/// (`hourly` × `time` − `offset`) / [`HOUR`].
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Burn {
    hourly: i128,
    offset: I256,
    /// As it stands among the deadlines.
    dry_at: Option<LogTime>,
}

impl State {
    /// What a live hold costs, if anything.
    pub fn billing(&self, hold: HoldId) -> Option<&Billing> {
        self.billings.get(&hold)
    }

    /// The live holds with a line at or below a scope that cost something.
    #[doc(hidden)]
    pub fn billed_holds(&self, scope: ScopeId) -> impl Iterator<Item = (&PackedHold, &Billing)> {
        let holds = (!self.billings.is_empty())
            .then(|| self.holds_with(Some(scope), |resource| self.is_priced(resource), |_| true));
        holds.into_iter().flatten().filter_map(|hold| Some((hold, self.billing(hold.id)?)))
    }

    /// Whether a line can cost something from now on.
    pub(super) fn is_billable(&self, line: &HoldLine) -> bool {
        !line.held.is_zero() || self.resource(line.resource).kind == ResourceKind::Capacity
    }

    /// The units that holds without a time to live have accrued at an account, and that are not charged yet.
    #[inline]
    pub(super) fn accruing(&self, scope: ScopeId, budget: ResourceId, now: LogTime) -> i128 {
        if self.burns.is_empty() {
            return 0;
        }
        let Some(burn) = self.burns.get(&(scope, budget)) else { return 0 };
        let accrued = self.width().wrap(I256::new(burn.hourly) * i128::from(now) - burn.offset) / HOUR;
        accrued.clamp(I256::ZERO, MAX_TOTAL.into()).as_i128()
    }

    /// The units that those holds accrue there in a century.
    pub(super) fn century_of_accrual(&self, scope: ScopeId, budget: ResourceId) -> i128 {
        self.burns.get(&(scope, budget)).map_or(0, |burn| burn.hourly.saturating_mul(CENTURY_HOURS))
    }

    /// Replaces the billing of a hold, with all that follows from it.
    pub(super) fn set_billing(&mut self, hold: HoldId, billing: Option<Billing>) {
        let before = self.billings.remove(&hold);
        let due = |billing: &Option<Billing>| billing.as_ref().and_then(|billing| billing.due);
        self.move_policy_deadline(Due::Billing(hold), due(&before), due(&billing));
        before.iter().for_each(|billing| self.add_burn(billing, -1));
        if let Some(billing) = billing {
            self.add_burn(&billing, 1);
            self.billings.insert(hold, billing);
        }
    }

    pub(super) fn add_burn(&mut self, billing: &Billing, sign: i128) {
        for line in billing.lines.iter().filter(|line| !billing.prepaid && !line.hourly.is_zero()) {
            let hourly = line.hourly.units();
            let offset = I256::new(hourly) * i128::from(billing.since) - i128::from(line.remainder);
            let mut next = Some(line.key.scope);
            while let Some(scope) = next {
                let burn = self.burns.entry((scope, line.key.budget)).or_default();
                burn.hourly += sign * hourly;
                burn.offset += offset * sign;
                self.watch_exhaustion(scope, line.key.budget);
                next = self.scope(scope).parent;
            }
        }
    }

    /// Keeps the deadline at which an account runs dry; to be called after any change of it.
    #[inline]
    pub(super) fn watch_exhaustion(&mut self, scope: ScopeId, budget: ResourceId) {
        if self.burns.is_empty() {
            return;
        }
        let Some(&burn) = self.burns.get(&(scope, budget)) else { return };
        let dry_at = self.dry_at(scope, budget, burn);
        self.move_policy_deadline(Due::Exhaustion(scope, budget), burn.dry_at, dry_at);
        match burn.hourly {
            0 => self.burns.remove(&(scope, budget)),
            _ => self.burns.insert((scope, budget), Burn { dry_at, ..burn }),
        };
    }

    /// The deadlines depend on the arithmetic of the cluster version.
    pub(super) fn watch_all_exhaustions(&mut self) {
        for (scope, budget) in self.burns.keys().copied().collect::<Vec<_>>() {
            self.watch_exhaustion(scope, budget);
        }
    }

    /// The units that an account has left at a time, before what is accruing; `None` when nothing limits it.
    pub(super) fn room_for_accrual(&self, scope: ScopeId, budget: ResourceId, time: LogTime) -> Option<i128> {
        let account = self.account(scope, budget)?;
        let quota =
            account.quota.as_ref().filter(|quota| quota.policy.terms().enforcement != Enforcement::Off)?;
        let used = quota.period_at(time).map_or(account.used, |period| period.used);
        Some(quota.ceiling_in(self, time)?.amount.units() - used.units() - account.held.units())
    }

    /// It follows from rows alone, so that a restart finds the same. Two periods are enough: an accrual touches the
    /// account at each boundary.
    fn dry_at(&self, scope: ScopeId, budget: ResourceId, burn: Burn) -> Option<LogTime> {
        let quota = self.account(scope, budget)?.quota.as_ref().filter(|_| burn.hourly > 0)?;
        let offset = self.width().wrap(burn.offset);
        let within = |start: LogTime, end: LogTime| {
            let room = self.room_for_accrual(scope, budget, start)?;
            let dry = Some(I256::new(room) * HOUR + offset).filter(|dry| self.width().wrap(*dry) == *dry)?;
            let time = (dry + burn.hourly - 1).div_euclid(burn.hourly.into());
            LogTime::try_from(time.max(start.into())).ok().filter(|time| *time < end)
        };
        // What begins to accrue touches no account, so the stored period may be long over.
        let began = LogTime::try_from(offset / burn.hourly).unwrap_or(0);
        let (start, end) =
            quota.period_at(began).map_or((0, LogTime::MAX), |period| (period.start, period.end));
        let in_this =
            if quota.meter().exhausted && !quota.has_turned(began) { None } else { within(start, end) };
        in_this.or_else(|| within(end, quota.period_at(end)?.end))
    }
}
