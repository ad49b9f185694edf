//! The limit, the remainder and the reset time that a status shows, from this node's replica.

use quorate_codec::view;
use quorate_ledger::value::Every;
use quorate_ledger::{Amount, LogTime, State};
use quorate_proto::envoy::{Limit, Seconds, Status, Unit};

use super::charge::Charge;
use crate::service::call::sight::Sight;

/// A budget, a cap or a rate.
pub(super) struct Bound {
    limit: Amount,
    left: Amount,
    window: Option<Every>,
    /// The end of the period, or the time at which the bucket is full.
    resets_at: Option<LogTime>,
}

impl Bound {
    /// The enforced bound with the least left among those on the path that the caller sees.
    pub(super) fn tightest(state: &State, sight: &Sight, charge: &Charge, now: LogTime) -> Option<Self> {
        let (scope, resource) = (state.scope_at(&charge.scope)?, state.resource_id(&charge.resource)?);
        let mut tightest: Option<Self> = None;
        let mut offer = |bound: Self| {
            if tightest.as_ref().is_none_or(|other| bound.left < other.left) {
                tightest = Some(bound);
            }
        };
        for level in state.path_up(scope.id).take_while(|level| sight.sees(level.path.as_str())) {
            let Some(account) = level.account(resource) else { continue };
            let Some(quota) = account.quota.as_ref().filter(|quota| quota.is_enforced()) else { continue };
            if let Some(ceiling) = view::ceiling(state, quota, now) {
                let (standing, window) =
                    (state.standing(level.id, account, now), quota.policy.timing().period);
                offer(Self {
                    limit: ceiling.amount,
                    left: ceiling.amount.saturating_sub(standing.taken()),
                    window,
                    resets_at: window.and(standing.period).map(|period| period.end),
                });
            }
            // Its spends have no labels.
            let label_caps = state
                .label_cap_meters((level.id, account.resource), now)
                .filter_map(|it| Some((it.cap, it.current, it.reading(&Default::default())?.room)));
            for (cap, current, room) in state.cap_rooms(level.id, account, now).chain(label_caps) {
                offer(Self {
                    limit: cap.amount,
                    left: cap.amount.total(room),
                    window: Some(cap.every),
                    resets_at: Some(current.window.end),
                });
            }
            if let Some(tokens) = quota.tokens_at(now) {
                offer(Self {
                    limit: tokens.rate.amount,
                    left: tokens.available(),
                    window: Some(Every::Span(tokens.rate.per_ms)),
                    resets_at: tokens.fits_at(tokens.burst.units()),
                });
            }
        }
        tightest
    }

    /// `unapplied` hits are spent, but not yet in the replica.
    pub(super) fn show(&self, status: &mut Status, unapplied: u64, now: LogTime) {
        let unit = self.window.map_or(Unit::Unknown, unit);
        status.current_limit = Some(Limit { requests_per_unit: whole(self.limit, 0), unit: unit.into() });
        status.limit_remaining = whole(self.left, unapplied);
        status.duration_until_reset = self.resets_at.map(|time| until(time, now));
    }
}

pub(super) fn until(time: LogTime, now: LogTime) -> Seconds {
    Seconds { seconds: time.saturating_sub(now).div_ceil(1_000) }
}

fn whole(amount: Amount, less: u64) -> u32 {
    let count = amount.units() / 10_i128.pow(amount.scale().into()) - i128::from(less);
    u32::try_from(count.max(0)).unwrap_or(u32::MAX)
}

fn unit(window: Every) -> Unit {
    match window {
        Every::Span(1_000) => Unit::Second,
        Every::Span(60_000) => Unit::Minute,
        Every::Hour | Every::Span(3_600_000) => Unit::Hour,
        Every::Day | Every::Span(86_400_000) => Unit::Day,
        Every::Week | Every::Span(604_800_000) => Unit::Week,
        Every::Month => Unit::Month,
        Every::Year => Unit::Year,
        Every::Quarter | Every::Span(_) => Unit::Unknown,
    }
}
