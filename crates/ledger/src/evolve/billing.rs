//! Keeps the deadlines of billings, and the times at which budgets run dry.

use ethnum::I256;

use crate::money::{Billing, Burn, HOUR};
use crate::pool::toggle;
use crate::state::Due;
use crate::{HoldId, LogTime, ResourceId, ScopeId, State, rules};

impl State {
    /// Replaces the billing of a hold, with all that follows from it.
    pub(crate) fn set_billing(&mut self, hold: HoldId, billing: Option<Billing>) {
        self.index_run_cost(hold, false);
        let before = self.money.set_billing(hold, None);
        let due = |billing: &Option<Billing>| billing.as_ref().and_then(|billing| billing.due);
        self.deadlines.reschedule(Due::Billing(hold), due(&before), due(&billing));
        before.iter().for_each(|billing| self.add_burn(billing, -1));
        if let Some(billing) = billing {
            self.add_burn(&billing, 1);
            self.money.set_billing(hold, Some(billing));
            self.index_run_cost(hold, true);
        }
    }

    /// A run counts while its terms and its billing exist, so those rows can come and go in any order.
    #[inline]
    pub(super) fn index_run_cost(&mut self, id: HoldId, is_in: bool) {
        let Some(billing) = self.billing(id) else { return };
        let Some(until) = billing.funded_until() else { return };
        let root = self.root_of(billing.lines[0].key.scope);
        match self.job_terms(id).run.filter(|run| run.is_declared) {
            Some(run) if until < run.ends_at => toggle(&mut self.pool.unfunded, (root, until, id), is_in),
            Some(_) => {}
            None => toggle(&mut self.pool.open_ended, (root, id), is_in),
        }
    }

    /// Whether some run holds only a part of its cost. It must hold more at once if the window of that part goes.
    pub(super) fn has_rests(&self) -> bool {
        self.has(rules::RUN_COST) && !self.pool.unfunded.is_empty()
    }

    pub(crate) fn add_burn(&mut self, billing: &Billing, sign: i128) {
        for line in billing.lines.iter().filter(|line| !billing.prepaid && !line.hourly.is_zero()) {
            let hourly = line.hourly.units();
            let offset = I256::new(hourly) * i128::from(billing.since) - i128::from(line.remainder);
            let mut next = Some(line.key.scope);
            while let Some(scope) = next {
                let mut burn = self.money.burns().get(&(scope, line.key.budget)).copied().unwrap_or_default();
                burn.hourly += sign * hourly;
                burn.offset += offset * sign;
                self.set_burn(scope, line.key.budget, burn);
                next = self.scope(scope).parent;
            }
        }
    }

    /// Keeps the deadline at which an account runs dry; to be called after any change of it.
    #[inline]
    pub(crate) fn watch_exhaustion(&mut self, scope: ScopeId, budget: ResourceId) {
        if let Some(&burn) = self.money.burns().get(&(scope, budget)) {
            self.set_burn(scope, budget, burn);
        }
    }

    fn set_burn(&mut self, scope: ScopeId, budget: ResourceId, burn: Burn) {
        let dry_at = self.dry_at(scope, budget, burn);
        self.deadlines.reschedule(Due::Exhaustion(scope, budget), burn.dry_at, dry_at);
        self.money.set_burn((scope, budget), Burn { dry_at, ..burn });
    }

    /// The deadlines depend on the arithmetic of the cluster version.
    pub(crate) fn watch_all_exhaustions(&mut self) {
        for (scope, budget) in self.money.burns().keys().copied().collect::<Vec<_>>() {
            self.watch_exhaustion(scope, budget);
        }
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
