//! Reads of quotas and holds that need several parts, or the cluster version.

use std::borrow::Cow;

use quorate_base::reason;

use super::{State, legacy};
use crate::hold::HoldName;
use crate::pool::{Booking, Demand, Loads, Timeline, View, unbooked_timeline};
use crate::tree::{
    Account, Cap, CapUse, Ceiling, Exceptions, Floors, Metering, PeriodLength, Promise, Standing,
};
use crate::{
    Amount, HoldId, HoldLine, LogTime, PackedHold, Path, Place, Quota, Rejection, ScopeId, refusal, rules,
};

impl Metering {
    /// Without lots, a correction frees only a period in which its hold was made.
    pub(crate) fn of_hold(self, state: &State, hold: &PackedHold) -> Self {
        if state.has(rules::LOTS) {
            Self { reversed_from: Some(hold.created_at), ..self }
        } else {
            Self { held_since: hold.created_at, ..self }
        }
    }

    /// A hold's last accrual belongs to the period of its deadline, which must not turn first.
    pub(crate) fn expired(state: &State, now: LogTime, hold: &PackedHold) -> Self {
        let boundary = state
            .billing(hold.id)
            .and_then(|billing| billing.due)
            .filter(|due| state.has(rules::EXACT_PERIODS) && *due <= now);
        let spent_at = Some(hold.expires_at.map_or(now, |end| now.min(end.get() - 1)));
        Self { spent_at, ..boundary.map_or(Self::passive(now), Self::accrued) }
    }

    /// Of a spend, which may report late use.
    pub(crate) fn spending(state: &State, now: LogTime, used_at: Option<LogTime>) -> Self {
        let used_at = used_at.filter(|_| state.has(rules::LATE_USE));
        let dates_periods = used_at.is_some() && state.has(rules::BACKDATED_PERIODS);
        Self { used_at, dates_periods, takes_tokens: used_at.is_none(), ..Self::taking(now) }
    }

    /// Without lots, a refund frees every period that had begun by `spent_at`.
    pub(crate) fn refund(state: &State, now: LogTime, spent_at: LogTime) -> Self {
        Self {
            spent_at: Some(if state.has(rules::LOTS) { now } else { spent_at }),
            reversed_from: Some(spent_at),
            ..Self::passive(now)
        }
    }
}

impl State {
    /// An account of a scope at a time, which is not before the last event.
    #[inline]
    pub fn standing(&self, scope: ScopeId, account: &Account, now: LogTime) -> Standing {
        let period = account.quota.as_ref().and_then(|quota| quota.period_at(now));
        let width = self.width();
        let is_overridden = || {
            self.has(rules::OVERRIDE_ROLLOVER)
                && account.quota.as_ref().and_then(Quota::active_override).is_some()
        };
        let raised = |limit: Amount| {
            period.filter(|_| !is_overridden()).map_or(limit, |period| width.sum(limit, period.rolled_over))
        };
        let allowance = account.quota.as_ref().and_then(|quota| quota.limit_at(now)).map(raised);
        let credits = account.quota.as_ref().and_then(|quota| quota.credits_at(now)).unwrap_or_default();
        Standing {
            used: period.map_or(account.used, |period| period.used),
            held: account.held,
            accruing: width.total(account.used, self.accruing(scope, account.resource, now)),
            limit: allowance.map(|limit| limit.total(limit.units() + credits.raise())),
            allowance,
            paid: credits.paid,
            paid_before: credits.paid_before,
            balance: credits.balance,
            period,
            width,
        }
    }

    /// Each cap of an account with its window and the units that it has left, which are negative over the cap.
    pub fn cap_rooms(
        &self,
        scope: ScopeId,
        account: &Account,
        now: LogTime,
    ) -> impl Iterator<Item = (Cap<Amount>, CapUse, i128)> {
        account.quota.iter().flat_map(move |quota| quota.caps_at(now)).map(move |(cap, current)| {
            let pending = account.held.units() + self.accruing(scope, account.resource, now);
            (cap, current, cap.amount.units() - current.used.units() - pending)
        })
    }

    pub fn exceptions_at(&self, place: Place) -> Option<&Exceptions> {
        self.quota_at(place)?.exceptions()
    }

    /// Whether nesting compares the limits of two periods.
    pub(crate) fn compares(&self, one: PeriodLength, other: PeriodLength) -> bool {
        one == other || !self.has(rules::NESTING_BY_PERIOD)
    }

    /// The units of a promise that count against a limit with this period.
    pub(crate) fn share(&self, promise: &Promise, period: PeriodLength) -> i128 {
        promise.iter().filter(|(length, _)| self.compares(*length, period)).map(|(_, units)| units).sum()
    }

    /// What new versions and sequences must exceed everywhere.
    #[inline]
    pub fn floors(&self) -> Floors {
        self.globals.floors
    }

    /// What they must exceed at a scope.
    pub fn floors_at(&self, scope: ScopeId) -> Floors {
        if self.tree.path_histories().is_empty() {
            return self.floors();
        }
        self.tree.path_histories_above(scope).fold(self.floors(), |floors, history| Floors {
            version: floors.version.max(history.version),
            sequence: floors.sequence.max(history.sequence),
            ..floors
        })
    }

    /// The sequence that follows one at a scope; 0 is "none yet".
    #[inline]
    pub(crate) fn next_sequence(&self, scope: ScopeId, sequence: u64) -> u64 {
        if sequence == 0 { self.floors_at(scope) } else { self.floors() }.next_sequence(sequence)
    }

    /// What live holds take of each line of a booking.
    pub fn drawn(&self, booking: &Booking) -> Vec<Amount> {
        let lines = booking.holds.iter().filter_map(|id| self.live_hold(*id)).flat_map(|hold| &hold.lines);
        self.drawn_by(booking, lines)
    }

    pub(crate) fn drawn_by<'a>(
        &self,
        booking: &Booking,
        lines: impl Iterator<Item = &'a HoldLine>,
    ) -> Vec<Amount> {
        let mut drawn: Vec<Amount> = booking.lines.iter().map(|line| line.amount.clamped(0)).collect();
        for line in lines {
            if let Some(position) = self.tree.line_drawn_on(booking, line) {
                drawn[position] = self.width().sum(drawn[position], line.live());
            }
        }
        drawn
    }

    pub(crate) fn enforced_ceiling(&self, place: Place, now: LogTime) -> Option<i128> {
        Some(self.quota_at(place).filter(|quota| quota.is_enforced())?.ceiling_in(self, now)?.amount.units())
    }

    /// The lines of a live hold or of a waiter.
    pub fn lines_named(&self, id: HoldId) -> Option<&[HoldLine]> {
        self.live_hold(id).map(|hold| &hold.lines[..]).or_else(|| Some(&self.waiter(id)?.lines))
    }

    pub fn hold_with_name(&self, path: &Path, text: &str, now: LogTime) -> Result<HoldId, Rejection> {
        let scope = self.scope_at(path).ok_or_else(|| Rejection::UnknownScopes(vec![path.clone()]))?.id;
        self.holds.with_name(HoldName { scope, text: text.into() }, now).ok_or_else(|| {
            refusal(reason::UNKNOWN_HOLD_NAME, format!("no live hold at {path} has the name \"{text}\""))
        })
    }

    /// Built on demand for an account without bookings.
    pub(crate) fn timeline(&self, place: Place) -> Cow<'_, Timeline> {
        let unbooked = || Cow::Owned(unbooked_timeline((&self.tree, &self.holds, &self.pool), place));
        self.bookings.timeline(place).map_or_else(unbooked, Cow::Borrowed)
    }

    /// Of a hold that is preempted, or near the end of its run time.
    pub fn notice_end(&self, id: HoldId) -> Option<LogTime> {
        let of_run = self.job_terms(id).run.filter(|run| run.notice_at.is_none()).map(|run| run.ends_at);
        self.preemptible(id).and_then(|terms| Some(terms.notice?.until)).or(of_run)
    }

    /// The capacities of a live hold or of a waiter.
    pub(crate) fn demand_of(&self, id: HoldId) -> Demand {
        let of_waiter = || self.waiter(id).map(|waiter| waiter.demand(&self.tree)).unwrap_or_default();
        self.live_hold(id).map_or_else(of_waiter, |hold| self.demand(&hold.lines))
    }

    /// Whether the scheduler has work in a tree: waiters, notices, or bookings that may preempt.
    pub(crate) fn is_scheduled(&self, root: ScopeId) -> bool {
        let is_lent = |top: Place| self.bookings.is_booked(top) && self.load_at(top, View::Preemptible) > 0;
        self.pool.is_awaited(root)
            || self.has(rules::FAIR_SHARING)
                && (self.pool.notices(root).next().is_some() || self.pool.resources_at(root).any(is_lent))
    }

    /// The place of the same resource at the root.
    pub(crate) fn top_of(&self, (scope, resource): Place) -> Place {
        (self.root_of(scope), resource)
    }

    pub(crate) fn loads(&self, view: View) -> Loads<'_> {
        Loads::new(&self.pool, &self.tree, view)
    }
}

impl Quota {
    /// As [`Quota::ceiling`], at the cluster version of a state: before 14, rollover also raises an override.
    #[inline]
    pub fn ceiling_in(&self, state: &State, now: LogTime) -> Option<Ceiling> {
        let Ceiling { amount, rule } = self.ceiling(now)?;
        let more =
            if state.has(rules::OVERRIDE_ROLLOVER) { 0 } else { legacy::rollover_of_override(self, now) };
        Some(Ceiling { amount: state.width().total(amount, amount.units() + more), rule })
    }
}
