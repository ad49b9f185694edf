//! What a quota counts over time: the use of its period, and its token bucket.
//!
//! A meter is stored as of its last change, and computed for the present when it is used or read. So time does no work
//! per quota. The counters of accounts and events stay lifetime totals.

use super::{Clocks, Policy, Quota, Rate};
use crate::value::version::Version;
use crate::value::{MAX_DEFICIT, MAX_TOTAL, Width, Window};
use crate::{Amount, LogTime, Revision, rules};

/// What a quota counts over time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Meter {
    /// Of a budget that has a period or was reset.
    pub period: Option<PeriodUse>,
    /// Of a quota with a rate.
    pub bucket: Bucket,
    /// How many denials were counted instead of recorded.
    pub denials: u64,
    /// Whether an event has said that the budget is dry, and it has been so since.
    pub exhausted: bool,
    /// The first recorded spend that the period counts; 0 for none. Earlier lots cannot free it.
    pub first_spend: Revision,
    /// A period that was taken off the policy. It counts on until its end, in case it is put back.
    pub suspended: Option<PeriodUse>,
    /// The balance of the last period that did not roll over, if accruals of that period were still to come.
    pub forfeited: Option<Amount>,
    /// Whether the policy's limit rolls over beneath the active override, which is unlimited.
    pub keeps_rollover: bool,
}

/// What is used in one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeriodUse {
    /// When it began.
    pub start: LogTime,
    /// When it turns; `LogTime::MAX` for a budget without a period that was reset.
    pub end: LogTime,
    /// With the overage that was carried into it.
    pub used: Amount,
    /// What earlier periods added to the limit.
    pub rolled_over: Amount,
}

/// A token bucket; the default is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Bucket {
    /// What is missing, in units × the milliseconds of the rate: so each millisecond refills a whole number.
    pub deficit: i128,
    /// When that was so.
    pub at: LogTime,
}

/// A token bucket at one time.
#[derive(Debug, Clone, Copy)]
pub struct Tokens {
    /// How fast it refills.
    pub rate: Rate<Amount>,
    /// Its size.
    pub burst: Amount,
    deficit: i128,
    now: LogTime,
}

impl Tokens {
    /// What could be taken.
    pub fn available(&self) -> Amount {
        let per = i128::from(self.rate.per_ms);
        self.burst.clamped((self.burst.units() * per - self.deficit) / per)
    }

    /// When so many units can be taken; `None` when they are more than the bucket holds.
    pub fn fits_at(&self, units: i128) -> Option<LogTime> {
        let spare = Some(self.burst.units() - units).filter(|spare| *spare >= 0)?;
        let missing = (self.deficit - spare * i128::from(self.rate.per_ms)).max(0);
        let wait = divide_up(missing, self.rate.amount.units());
        Some(self.now.saturating_add(wait.try_into().unwrap_or(LogTime::MAX)))
    }

    /// How many more tokens it would need for so many units, its debt included.
    pub(crate) fn missing(&self, units: i128, width: Width) -> Amount {
        width.total(self.burst, units - self.burst.units() + divide_up(self.deficit, self.rate.per_ms.into()))
    }

    #[inline]
    pub(crate) fn has(&self, units: i128) -> bool {
        let spare = self.burst.units() - units;
        spare >= 0 && self.deficit <= spare * i128::from(self.rate.per_ms)
    }

    /// Its deficit after so many units are taken.
    pub(crate) fn deficit_after(&self, units: i128) -> i128 {
        units.saturating_mul(self.rate.per_ms.into()).saturating_add(self.deficit)
    }

    fn without(&self, units: i128) -> Bucket {
        Bucket { deficit: self.deficit_after(units).min(MAX_DEFICIT), at: self.now }
    }
}

/// The quotient, rounded toward positive infinity. The divisor is positive.
pub(crate) fn divide_up(dividend: i128, divisor: i128) -> i128 {
    dividend.div_euclid(divisor) + i128::from(dividend.rem_euclid(divisor) > 0)
}

/// How the changes of one event count on meters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Metering {
    /// The time that meters are brought to.
    pub(crate) at: LogTime,
    /// A change of `used` counts in a period that had begun by then; in none when absent.
    pub(crate) spent_at: Option<LogTime>,
    /// Of late use: it counts only in the caps that had begun by then.
    pub(crate) used_at: Option<LogTime>,
    /// Whether `used_at` selects periods as well as caps.
    pub(crate) dates_periods: bool,
    pub(crate) takes_tokens: bool,
    /// What is taken back counts only in a period that had begun by then.
    pub(crate) held_since: LogTime,
    /// The earliest time of the spends that are taken back, if it is known: caps free only a window that covers it.
    pub(crate) reversed_from: Option<LogTime>,
}

impl Metering {
    /// Of what a client takes now.
    #[inline]
    pub(crate) fn taking(now: LogTime) -> Self {
        Self {
            at: now,
            spent_at: Some(now),
            used_at: None,
            dates_periods: false,
            takes_tokens: true,
            held_since: now,
            reversed_from: None,
        }
    }

    /// Of what happens without a client asking for more.
    pub(crate) fn passive(at: LogTime) -> Self {
        Self { takes_tokens: false, ..Self::taking(at) }
    }

    /// Of what accrued before a time: at a boundary it belongs to the period that ends.
    pub(crate) fn accrued(through: LogTime) -> Self {
        Self::passive(through.saturating_sub(1))
    }

    pub(crate) fn moving(now: LogTime) -> Self {
        Self { spent_at: None, ..Self::passive(now) }
    }

    /// As one quota sees it. A prepaid quota counts backdated usage today, since only its credits can pay for it.
    #[inline]
    pub(crate) fn at_quota(self, quota: &Quota) -> Self {
        if self.dates_periods && !quota.policy.effective().is_some_and(Amount::is_zero) {
            return Self { spent_at: self.used_at, ..self };
        }
        self
    }

    /// Whether it is backdated to before the running period of a quota.
    #[inline]
    pub(crate) fn predates_period(self, quota: &Quota) -> bool {
        self.dates_periods
            && quota
                .period_at(self.at)
                .is_some_and(|period| self.at_quota(quota).spent_at < Some(period.start))
    }

    /// Whether a spend counts in the running window of a cap.
    pub(crate) fn reaches(self, window: Window) -> bool {
        self.used_at.is_none_or(|time| window.start <= time)
    }

    /// The use of a period after a change.
    #[inline]
    pub(crate) fn used(self, period: &PeriodUse, change: i128, width: Width) -> Amount {
        let counts = self.spent_at.is_some_and(|time| time >= period.start)
            && (change >= 0 || self.held_since >= period.start);
        if counts { width.total(period.used, period.used.units() + change) } else { period.used }
    }
}

impl Quota {
    /// Whether a grace period or a burst is limited in time.
    #[inline]
    pub(crate) fn may_run_clocks(&self) -> bool {
        let terms = self.policy.terms();
        terms.grace_ms.is_some() || terms.max_burst_ms.is_some()
    }

    /// The period that runs at a time, which is not before the last change.
    #[inline]
    pub fn period_at(&self, now: LogTime) -> Option<PeriodUse> {
        let period = self.meter().period?;
        Some(if now < period.end { period } else { self.turned(period, now) })
    }

    pub(crate) fn suspended_at(&self, now: LogTime) -> Option<PeriodUse> {
        self.meter().suspended.filter(|period| now < period.end)
    }

    /// The stored period in which spends count, whether or not it limits them.
    pub(crate) fn counting(&self, now: LogTime) -> Option<PeriodUse> {
        self.meter().period.or_else(|| self.suspended_at(now))
    }

    #[inline]
    pub(crate) fn has_turned(&self, now: LogTime) -> bool {
        self.meter().period.is_some_and(|period| now >= period.end)
    }

    #[cold]
    fn turned(&self, last: PeriodUse, now: LogTime) -> PeriodUse {
        let timing = self.policy.timing();
        let Some(calendar) = timing.calendar() else { return last };
        let index = calendar.index_at(now);
        let balance = self
            .balance(last, index - calendar.index_at(last.end))
            .min(timing.rollover.map_or(0, Amount::units));
        let window = calendar.period(index, now);
        let (used, rolled_over) = (last.used.total(-balance), last.used.total(balance));
        PeriodUse { start: window.start, end: window.end, used, rolled_over }
    }

    fn rolling_limit(&self) -> Option<Amount> {
        self.unraised().or_else(|| self.policy.effective().filter(|_| self.meter().keeps_rollover))
    }

    /// Periods turn without the cluster version, so the quota stores the rule.
    pub(crate) fn keep_rollover(&mut self) {
        let is_lifted = self.effective().is_none()
            && self.policy.effective().is_some()
            && self.policy.timing().rollover.is_some();
        if self.meter().keeps_rollover != is_lifted {
            self.meter_mut().keeps_rollover = is_lifted;
            self.tidy();
        }
    }

    /// The units left of a period and of the idle ones after it.
    fn balance(&self, last: PeriodUse, idle: i64) -> i128 {
        self.rolling_limit().map_or(0, |limit| {
            let credits = self.credit_meter().filter(|_| self.meter().period == Some(last));
            let left = limit.units() + last.rolled_over.units() + credits.map_or(0, |credits| credits.paid)
                - last.used.units();
            let left = if self.policy.timing().carry_overage && self.effective().is_some() {
                left
            } else {
                left.max(0)
            };
            let (limit, idle) = (limit.units(), i128::from(idle.max(0)));
            // A raise covers use and carried overage, but its unused part never rolls over.
            let covered =
                self.highest_raise(last).map_or(0, |it| it.units() - limit - last.rolled_over.units());
            let left = left.max((left + covered).min(0));
            let Some(raise) =
                self.active_raise().map(Amount::units).filter(|raise| *raise > limit && left < 0)
            else {
                return left.saturating_add(limit.saturating_mul(idle));
            };
            let overage = -left;
            let full = (overage / raise).min(idle);
            match (overage - full * raise, idle - full) {
                (rest, 0) => -rest,
                (rest, idle) => limit.saturating_mul(idle) - rest.min(limit),
            }
        })
    }

    /// Turns the period so that [`Self::count_late`] can correct its balance.
    pub(crate) fn turn_provisionally(&mut self, now: LogTime) {
        let (Some(period), Some(_)) = (self.period_at(now), self.rolling_limit()) else { return };
        let Some(last) = self.period_at(period.start.saturating_sub(1)) else { return };
        let forfeited = last.used.total(self.balance(last, 0) - period.rolled_over.units());
        self.turn(now);
        self.meter_mut().forfeited = Some(forfeited);
    }

    /// Takes a charge of the last period off the balance that it left.
    #[cold]
    fn count_late(&mut self, spent_at: LogTime, mut units: i128) {
        let carries = self.policy.timing().carry_overage;
        let Meter { period, suspended, forfeited: Some(forfeited), .. } = self.meter_mut() else { return };
        let Some(period) = period.as_mut().or(suspended.as_mut()).filter(|period| spent_at < period.start)
        else {
            return;
        };
        for left in [forfeited, &mut period.rolled_over] {
            let taken = units.min(left.units());
            (*left, units) = (left.total(left.units() - taken), units - taken);
        }
        if carries {
            period.used = period.used.total(period.used.units() + units);
        } else if let Some(credits) = self.credit_meter().filter(|credits| credits.is_funded) {
            self.set_credit_meter(CreditMeter {
                arrears: (credits.arrears + units).min(MAX_TOTAL),
                ..credits
            });
        }
    }

    /// Its token bucket at a time.
    #[inline]
    pub fn tokens_at(&self, now: LogTime) -> Option<Tokens> {
        let (rate, burst) = self.policy.timing().bucket()?;
        let Bucket { deficit, at } = self.meter().bucket;
        let refilled = rate.amount.units().saturating_mul(now.saturating_sub(at).into());
        Some(Tokens { rate, burst, deficit: (deficit - refilled).max(0), now })
    }

    /// Whether a change of its counters changes its meter too.
    #[inline]
    pub(crate) fn is_metered(&self) -> bool {
        self.policy.has_terms() && self.policy.timing().rate.is_some()
            || self.meter().period.is_some()
            || self.meter().suspended.is_some()
            || self.meter().exhausted
            || !self.cap_uses().is_empty()
    }

    /// Stores the period that runs at a time.
    #[inline]
    pub(crate) fn turn(&mut self, now: LogTime) {
        if self.has_turned(now) {
            let period = self.period_at(now);
            if let Some(credits) = self.credits_at(now) {
                self.set_credit_meter(credits);
            }
            let meter = self.meter_mut();
            (meter.period, meter.exhausted, meter.first_spend, meter.forfeited) = (period, false, 0, None);
            self.live_mut().clocks = Clocks::default();
        }
    }

    /// Counts a change of `used`, and the units by which usage grows.
    #[inline]
    pub(crate) fn count(&mut self, metering: Metering, used_change: i128, growth: i128, width: Width) {
        let metering = metering.at_quota(self);
        self.turn(metering.at);
        if !self.cap_uses().is_empty() {
            self.count_in_caps(metering, used_change);
        }
        if self.meter().period.is_some() || self.meter().suspended.is_some() {
            let meter = self.meter_mut();
            for period in
                meter.period.iter_mut().chain(meter.suspended.iter_mut().filter(|it| metering.at < it.end))
            {
                period.used = metering.used(period, used_change, width);
            }
            if meter.forfeited.is_some()
                && let Some(spent_at) = metering.spent_at
            {
                self.count_late(spent_at, used_change.max(0));
            }
        }
        if metering.takes_tokens
            && growth > 0
            && let Some(tokens) = self.tokens_at(metering.at)
            // A quota that only watches must see what an enforcing one would.
            && (self.is_enforced() || tokens.has(growth))
        {
            self.meter_mut().bucket = tokens.without(growth);
        }
    }

    /// Returns the tokens that a hold did not use, if the policy says so.
    #[inline]
    pub(crate) fn refund_tokens(&mut self, now: LogTime, units: i128) {
        if self.policy.pacing().rate_refund
            && let Some(tokens) = self.tokens_at(now.max(self.meter().bucket.at))
        {
            self.meter_mut().bucket = Bucket { deficit: tokens.deficit_after(-units).max(0), at: tokens.now };
        }
    }

    /// Replaces the policy, and carries the meter over. `zero` is at the scale of the resource.
    pub(crate) fn set_policy(&mut self, policy: Policy, now: LogTime, zero: Amount, version: Version) {
        self.turn(now);
        let tokens = self.tokens_at(now);
        let retired = self.retired_caps().iter().copied().filter(|(_, cap)| now < cap.window.end);
        let live = self.policy.pacing().cap_ids().zip(self.all_caps_at(now).map(|it| it.1));
        let caps: Vec<_> = live.chain(retired).collect();
        let before = self.replace_policy(policy, now);
        self.start_caps(now, &caps);
        if rules::RETIRED_CAPS.holds_at(version) {
            self.retire_caps(caps);
        }
        let (old, new) = (before.timing(), self.policy.timing());
        if old == new {
            return;
        }
        let mut meter = *self.meter();
        if let Some(calendar) = new.calendar() {
            let window = calendar.period_at(now);
            let kept = meter.period.filter(|_| old.period.is_some()).or(self.suspended_at(now));
            (meter.suspended, meter.first_spend) = (None, kept.map_or(0, |_| meter.first_spend));
            meter.forfeited.take_if(|_| kept.is_none_or(|period| period.start != window.start));
            meter.period = Some(PeriodUse {
                start: window.start,
                end: window.end,
                used: kept.map_or(zero, |period| period.used),
                rolled_over: kept.map_or(zero, |period| period.rolled_over.min(new.rollover.unwrap_or(zero))),
            });
        } else if old.period.is_some() {
            meter.suspended = meter.period.take().filter(|_| rules::SUSPENDED_PERIODS.holds_at(version));
        }
        if old.bucket() != new.bucket() {
            let carried = tokens.zip(new.bucket()).filter(|(tokens, _)| tokens.deficit > 0);
            meter.bucket = carried.map_or_else(Bucket::default, |(tokens, (rate, burst))| {
                let missing = divide_up(tokens.deficit, tokens.rate.per_ms.into()).min(burst.units());
                // Saturating: an estimate may pass through a policy that was never checked.
                Bucket { deficit: missing.saturating_mul(rate.per_ms.into()).min(MAX_DEFICIT), at: now }
            });
        }
        *self.meter_mut() = meter;
        self.tidy();
    }

    /// Nothing is used in the period that runs.
    pub(crate) fn reset(&mut self, now: LogTime, zero: Amount) {
        self.turn(now);
        self.start_caps(now, &[]);
        self.retire_caps(Vec::new());
        if let Some(CreditMeter { is_funded, balance, .. }) = self.credit_meter() {
            self.set_credit_meter(CreditMeter { is_funded, balance, ..CreditMeter::default() });
        }
        let endless = PeriodUse { start: now, end: LogTime::MAX, used: zero, rolled_over: zero };
        let running = self.meter().period.filter(|_| self.policy.timing().period.is_some());
        let meter = self.meter_mut();
        (meter.period, meter.first_spend) = (Some(PeriodUse { used: zero, ..running.unwrap_or(endless) }), 0);
        meter.suspended.iter_mut().for_each(|period| period.used = zero);
        meter.forfeited.take_if(|_| running.is_none_or(|period| period.rolled_over.is_zero()));
    }
}

/// An account as limits see it at one time: what readers are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Standing {
    /// In the current period, if there is one.
    pub used: Amount,
    /// Reserved and not yet committed.
    pub held: Amount,
    /// Accrued by holds without a time to live, and not charged yet.
    pub accruing: Amount,
    /// The effective limit, with its rollover and credits.
    pub limit: Option<Amount>,
    /// Of a budget that has a period or was reset.
    pub period: Option<PeriodUse>,
    /// The limit without credits.
    pub(crate) allowance: Option<Amount>,
    /// The units of `used` that credits paid.
    pub(crate) paid: i128,
    /// The part of `paid` that utilization leaves out.
    pub(crate) paid_before: i128,
    /// The unspent units of credits.
    pub(crate) balance: i128,
    pub(crate) width: Width,
}

impl Standing {
    /// used + held + accruing.
    #[inline]
    pub fn taken(&self) -> Amount {
        self.width.total(self.used, self.used.units() + self.held.units() + self.accruing.units())
    }

    /// The taken amount and the limit as utilization compares them: since the last top-up.
    pub fn since_top_up(&self) -> (Amount, Option<Amount>) {
        let since = |amount: Amount| amount.total(amount.units() - self.paid_before);
        (since(self.taken()), self.limit.map(since))
    }

    /// max(0, limit − taken); `None` without a limit of its own.
    pub fn available(&self) -> Option<Amount> {
        Some(self.limit?.saturating_sub(self.taken()))
    }

    /// max(0, taken − limit); `None` without a limit of its own.
    pub fn over_by(&self) -> Option<Amount> {
        Some(self.taken().saturating_sub(self.limit?))
    }

    /// What a limit of the policy has to cover: what is taken beyond rollover, and that credits neither paid nor pin.
    pub(crate) fn load(&self) -> Amount {
        let rolled_over = self.period.map_or(0, |period| period.rolled_over.units());
        let unpaid = self.taken().units() - self.paid;
        let above = self.allowance.map_or(0, |allowance| unpaid - allowance.units());
        let pinned = above.min(self.held.units() + self.accruing.units()).clamp(0, self.balance);
        self.used.total(unpaid - pinned - rolled_over)
    }
}

/// The credits of a quota in sum, in units.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CreditMeter {
    /// Whether the quota ever had a credit. Until then only `debt` counts, as an upper bound.
    pub is_funded: bool,
    /// Unspent, of the credits that have started.
    pub balance: i128,
    /// The use of this period that credits paid.
    pub paid: i128,
    /// The use of this period that neither the allowance nor credits cover.
    pub excess: i128,
    /// The use of this period that the next credit pays: overage, but not use that a lowered limit left over.
    pub debt: i128,
    /// The debt for use that is no longer counted, such as that of earlier periods.
    pub arrears: i128,
    /// The part of `paid` that preceded the last top-up.
    pub paid_before: i128,
}

impl CreditMeter {
    /// The units by which credits raise the limit.
    #[inline]
    pub(crate) fn raise(&self) -> i128 {
        self.paid + if self.balance > 0 { self.balance + self.excess } else { 0 }
    }
}

impl Quota {
    pub(crate) fn has_debt(&self, now: LogTime) -> bool {
        self.credits_at(now).is_some_and(|meter| meter.is_funded && meter.debt + meter.arrears != 0)
    }

    /// Its credits in the period that runs at a time.
    #[inline]
    pub fn credits_at(&self, now: LogTime) -> Option<CreditMeter> {
        let meter = self.credit_meter()?;
        if !self.has_turned(now) {
            return Some(meter);
        }
        let carried = self.period_at(now).zip(self.effective());
        let excess = carried.map_or(0, |(period, limit)| period.used.saturating_sub(limit).units());
        let owed = if meter.is_funded && !self.policy.timing().carry_overage { meter.debt } else { 0 };
        Some(CreditMeter {
            paid: 0,
            paid_before: 0,
            excess,
            debt: meter.debt.min(excess),
            arrears: (meter.arrears + owed).min(MAX_TOTAL),
            ..meter
        })
    }
}
