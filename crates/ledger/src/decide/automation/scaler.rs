//! The controller of an autoscaled limit.
//!
//! Under steady load it cannot oscillate, since no step crosses the opposite threshold. Under periodic load a raise
//! after a cut shows that the lull was temporary, and the stabilization window grows to twice that lull.

use quorate_base::planted::{Bug, planted};

use crate::automation::{Direction, Scaler, percent_text};
use crate::decide::Context;
use crate::decide::quota::automatic;
use crate::decide::quota::transfer::most;
use crate::pool::View;
use crate::tree::{Autoscale, Step};
use crate::value::{DAY_MS, span_text};
use crate::{Amount, Limit, LogTime, Place, Policy, Quota, Scope, State};

/// A longer lull is a change of the load, not a cycle.
pub(crate) const LONGEST_LULL_MS: u64 = 31 * DAY_MS;

/// An autoscaled quota at one time. Bare numbers are in units of its resource.
pub(crate) struct Reading<'a> {
    pub(crate) scope: &'a Scope,
    quota: &'a Quota,
    pub(crate) autoscale: &'a Autoscale<Amount>,
    pub(crate) limit: Amount,
    taken: i128,
    is_paused: bool,
    /// A cut could leave a waiter too large for the limit.
    has_waiters: bool,
    has_guarantees: bool,
}

impl Reading<'_> {
    fn effective(&self, change: i128) -> i128 {
        self.quota.policy.effective_of(Limit::Amount(self.moved(change))).map_or(0, Amount::units)
    }

    pub(crate) fn moved(&self, change: i128) -> Amount {
        self.limit.clamped(self.limit.units() + change)
    }

    pub(crate) fn policy(&self, change: i128) -> Policy {
        self.quota.policy.with_limit(Limit::Amount(self.moved(change)))
    }

    fn reaches(&self, percent: u32, change: i128) -> bool {
        self.taken * 100 >= self.effective(change) * i128::from(percent)
    }

    /// A cut leaves utilization at most halfway between the thresholds, and so above what is taken.
    fn can_spare(&self, cut: i128) -> bool {
        let Autoscale { up_percent, down_percent, .. } = self.autoscale;
        self.taken * 200 <= self.effective(-cut) * i128::from(up_percent + down_percent)
            || planted(Bug::ScalesBelowUse)
    }

    /// Limits move by the last decimal place that the bounds and the step use.
    fn grain(&self) -> i128 {
        let places = self.autoscale.amounts().into_iter().flatten().map(|amount| amount.number().scale());
        10i128.pow(u32::from(self.limit.scale()) - places.max().unwrap_or_default())
    }

    fn room(&self, direction: Direction) -> i128 {
        match direction {
            Direction::Up => self.autoscale.max.units() - self.limit.units(),
            Direction::Down => self.limit.units() - self.autoscale.min.units(),
        }
    }

    pub(crate) fn direction(&self) -> Option<Direction> {
        if self.is_paused {
            None
        } else if self.reaches(self.autoscale.up_percent, 0) {
            (self.room(Direction::Up) > 0).then_some(Direction::Up)
        } else {
            let room = self.room(Direction::Down);
            let is_low = room > 0 && !self.reaches(self.autoscale.down_percent, 0);
            (is_low && self.can_spare(self.grain().min(room))).then_some(Direction::Down)
        }
    }

    /// The largest change that is allowed, with its sign.
    pub(crate) fn change(&self, cx: Context<'_>, (_, resource): Place, direction: Direction) -> i128 {
        let grain = self.grain();
        let step = match self.autoscale.step {
            Step::Amount(amount) => amount.units(),
            Step::Percent(percent) => (self.limit.units() * i128::from(percent) / 100 / grain).max(1) * grain,
        };
        let step = step.min(self.room(direction));
        let is_allowed = |change| automatic::set(cx, self.scope, resource, self.policy(change)).is_ok();
        if direction == Direction::Down {
            return -most(step, grain, |cut| !self.has_waiters && self.can_spare(cut) && is_allowed(-cut));
        }
        // Also in a tree whose nesting is unchecked.
        let above = cx
            .state
            .path_up(self.scope.id)
            .skip(1)
            .filter_map(|above| above.quota(resource)?.policy.effective());
        let ceiling = above.min().map_or(i128::MAX, Amount::units);
        // A shadow limit may lie under the real limits below, which is no reason not to raise it.
        let fits = |raise| match self.autoscale.shadow {
            true => automatic::clamped(cx.state, self.scope, resource, &self.policy(raise)).is_none(),
            false => is_allowed(raise),
        };
        most(step, grain, |raise| {
            (raise <= grain || self.reaches(self.autoscale.down_percent, raise))
                && self.effective(raise) <= ceiling
                && fits(raise)
        })
    }

    pub(crate) fn reason(&self, direction: Option<Direction>, lasted_ms: u64, change: i128) -> String {
        let (taken, effective) = (self.limit.total(self.taken), self.limit.clamped(self.effective(0)));
        let usage = format!(
            "utilization is {}% ({taken} of {effective})",
            percent_text(self.taken, effective.units().max(1))
        );
        let (side, percent, obstacle) = match direction {
            None => return format!("{usage}, which calls for no change any more"),
            Some(Direction::Up) => ("at least", self.autoscale.up_percent, "; a limit above leaves no room"),
            Some(Direction::Down) => {
                let obstacle = match (self.has_waiters, self.has_guarantees) {
                    (true, _) => "; waiters need it",
                    (_, true) => "; guarantees, limits below or bookings need it",
                    _ => "; limits below or bookings need it",
                };
                ("under", self.autoscale.down_percent, obstacle)
            }
        };
        let lasted = span_text(if lasted_ms < 1000 { lasted_ms } else { lasted_ms / 1000 * 1000 });
        format!(
            "{usage} and has been {side} {percent}% for {lasted}{}",
            if change == 0 { obstacle } else { "" }
        )
    }
}

impl State {
    pub(crate) fn reading(
        &self,
        (id, resource): Place,
        scaler: &Scaler,
        now: LogTime,
    ) -> Option<Reading<'_>> {
        let account = self.account(id, resource)?;
        let quota = account.quota.as_ref()?;
        let (autoscale, Limit::Amount(limit)) = (quota.policy.autoscale()?, quota.policy.limit) else {
            return None;
        };
        let limit =
            scaler.shadow_limit.map_or(Ok(limit), |shadow| Amount::new(shadow, limit.scale())).ok()?;
        // Somebody has decided the limit for now.
        let is_paused = quota.lock.is_some()
            || quota.active_override().is_some()
            || self.loans(id, resource).next().is_some();
        let taken = self.standing(id, account, now).load().units();
        let has_waiters = self.queue_depth(id) > 0 && self.pool.has_waiters_for((self.root_of(id), resource));
        let has_guarantees =
            quota.policy.sharing().guaranteed() > 0 || self.load_at((id, resource), View::Promised) > 0;
        Some(Reading {
            scope: self.scope(id),
            quota,
            autoscale,
            limit,
            taken,
            is_paused,
            has_waiters,
            has_guarantees,
        })
    }

    pub(crate) fn is_scalable(&self, quota: Place, scaler: &Scaler) -> bool {
        self.reading(quota, scaler, self.time).is_some()
    }
}
