//! Caps, which are further windows on a budget, and rate refunds.

use super::{AutoApprove, LabelCap, MAX_LABEL_CAPS, Metering, Quota, Sharing, cap_id};
use crate::value::{Calendar, Every, Window};
use crate::{Amount, LogTime, Malformed, Revision};

pub const MAX_CAPS: usize = 4;

/// At most so much per window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cap<A> {
    pub amount: A,
    pub every: Every,
}

/// The fields of a policy from cluster version 14 on: with decimals, or with amounts at their scale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pacing<A> {
    /// Shortest window first.
    pub caps: Vec<Cap<A>>,
    /// By selector and window.
    pub label_caps: Vec<LabelCap<A>>,
    /// Whether the unused part of a hold returns to the token bucket.
    pub rate_refund: bool,
    pub sharing: Sharing<A>,
    pub auto_approve: Option<AutoApprove<A>>,
}

impl<A> Default for Pacing<A> {
    fn default() -> Self {
        Self {
            caps: Vec::new(),
            label_caps: Vec::new(),
            rate_refund: false,
            sharing: Sharing::NONE,
            auto_approve: None,
        }
    }
}

impl<A: Copy> Pacing<A> {
    pub fn is_empty(&self) -> bool {
        !self.has_caps()
            && !self.rate_refund
            && self.sharing.first_field().is_none()
            && self.auto_approve.is_none()
    }

    pub(crate) fn has_caps(&self) -> bool {
        !self.caps.is_empty() || !self.label_caps.is_empty()
    }

    /// The plain caps and then the label caps, as a quota stores their windows.
    pub fn all_caps(&self) -> impl Iterator<Item = Cap<A>> {
        self.caps.iter().copied().chain(self.label_caps.iter().map(|it| it.cap))
    }

    /// In the order of [`Self::all_caps`].
    pub(crate) fn cap_ids(&self) -> impl Iterator<Item = u64> {
        self.caps.iter().map(|cap| cap_id(cap.every, None)).chain(self.label_caps.iter().map(LabelCap::id))
    }

    pub(crate) fn cap(&self, id: u64) -> Option<Cap<A>> {
        self.cap_ids().zip(self.all_caps()).find(|(own, _)| *own == id).map(|(_, cap)| cap)
    }

    pub fn try_map<B, E>(&self, convert: impl Fn(&str, A) -> Result<B, E>) -> Result<Pacing<B>, E> {
        let cap = |field, cap: Cap<A>| Ok(Cap { amount: convert(field, cap.amount)?, every: cap.every });
        let label_cap = |it: &LabelCap<A>| {
            Ok(LabelCap { cap: cap("label_caps", it.cap)?, selector: it.selector.clone() })
        };
        let auto_approve = |it: AutoApprove<A>| {
            Ok(AutoApprove { up_to: convert("auto_approve.up_to", it.up_to)?, for_ms: it.for_ms })
        };
        Ok(Pacing {
            caps: self.caps.iter().map(|it| cap("caps", *it)).collect::<Result<_, E>>()?,
            label_caps: self.label_caps.iter().map(label_cap).collect::<Result<_, E>>()?,
            rate_refund: self.rate_refund,
            sharing: self.sharing.try_map(&convert)?,
            auto_approve: self.auto_approve.map(auto_approve).transpose()?,
        })
    }

    pub(crate) fn map<B>(&self, convert: impl Fn(A) -> B) -> Pacing<B> {
        let Ok(mapped) = self.try_map(|_, amount| Ok::<_, std::convert::Infallible>(convert(amount)));
        mapped
    }

    /// Equal policies then have equal encodings.
    pub(super) fn sort_caps(&mut self) {
        self.caps.sort_by_key(|cap| cap.every.mean_ms());
        self.label_caps.sort_by_key(|it| (it.selector.clone(), it.cap.every.mean_ms()));
    }

    pub(crate) fn check_cap_count(&self, prefix: &str) -> Result<(), Malformed> {
        for (field, count, most) in
            [("caps", self.caps.len(), MAX_CAPS), ("label_caps", self.label_caps.len(), MAX_LABEL_CAPS)]
        {
            if count > most {
                let problem = format!("has {count}; at most {most} are allowed");
                return Err(Malformed::new(format!("{prefix}{field}"), problem));
            }
        }
        Ok(())
    }

    /// Also sorts the caps.
    pub(crate) fn checked(mut self, prefix: &str) -> Result<Self, Malformed> {
        self.sharing = self.sharing.checked(prefix)?;
        let malformed = |field, problem| Err(Malformed::new(format!("{prefix}{field}"), problem));
        self.check_cap_count(prefix)?;
        self.sort_caps();
        if let Some([it, _]) = self.label_caps.windows(2).find(|pair| pair[0].id() == pair[1].id()) {
            return malformed("label_caps", format!("has two per {} on {}", it.cap.every, it.selector));
        }
        match self.caps.windows(2).find(|pair| pair[0].every.mean_ms() == pair[1].every.mean_ms()) {
            Some(pair) => malformed("caps", format!("has two per {}", pair[0].every)),
            None => Ok(self),
        }
    }
}

/// The use of a cap in one window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CapUse {
    /// It starts late if the cap was set or reset within it.
    pub window: Window,
    pub used: Amount,
    /// Its first charge with a receipt; 0 for none.
    pub first_spend: Revision,
}

impl Quota {
    /// Each plain cap with the window that runs at a time.
    pub fn caps_at(&self, now: LogTime) -> impl Iterator<Item = (Cap<Amount>, CapUse)> {
        self.all_caps_at(now).take(self.policy.pacing().caps.len())
    }

    /// The same, followed by the label caps. Their amounts include raises.
    pub(crate) fn all_caps_at(&self, now: LogTime) -> impl Iterator<Item = (Cap<Amount>, CapUse)> {
        let pacing = self.policy.pacing();
        pacing.all_caps().zip(self.cap_uses()).enumerate().map(move |(index, (cap, stored))| {
            let fresh = || CapUse {
                window: self.window(cap.every, now),
                used: cap.amount.clamped(0),
                first_spend: 0,
            };
            let raise = self.increases().and_then(|all| all.cap_raise(pacing.cap_ids().nth(index)?, now));
            let amount = raise.map_or(cap.amount, |raise| raise.max(cap.amount));
            (Cap { amount, ..cap }, if now < stored.window.end { *stored } else { fresh() })
        })
    }

    /// The amount of a cap at a time, by its position in [`Self::all_caps_at`].
    pub(crate) fn cap_amount_at(&self, index: usize, time: LogTime) -> Option<Amount> {
        self.all_caps_at(time).nth(index).map(|(cap, _)| cap.amount)
    }

    fn window(&self, every: Every, now: LogTime) -> Window {
        Calendar::new(every, None, self.policy.timing().zone.as_ref()).period_at(now)
    }

    /// Starts the caps of the policy. One with the id of a `kept` cap takes over its use.
    pub(crate) fn start_caps(&mut self, now: LogTime, kept: &[(u64, CapUse)]) {
        let start = |(id, cap): (u64, Cap<Amount>)| {
            let old = kept.iter().find(|(old, _)| *old == id);
            let (start, used) =
                old.map_or((now, cap.amount.clamped(0)), |(_, old)| (old.window.start, old.used));
            CapUse {
                window: Window { start, end: self.window(cap.every, now).end },
                used,
                first_spend: old.map_or(0, |(_, old)| old.first_spend),
            }
        };
        let pacing = self.policy.pacing();
        self.set_cap_uses(pacing.cap_ids().zip(pacing.all_caps()).map(start).collect());
    }

    /// Keeps the use of those caps that the policy no longer has, the latest first.
    pub(crate) fn retire_caps(&mut self, mut caps: Vec<(u64, CapUse)>) {
        // A cap on each value has its use in counters, which its first charge names.
        let is_used = |cap: &CapUse| cap.first_spend != 0 || !cap.used.is_zero();
        caps.retain(|(id, cap)| is_used(cap) && self.policy.pacing().cap_ids().all(|live| live != *id));
        caps.truncate(MAX_CAPS + MAX_LABEL_CAPS);
        self.set_retired_caps(caps.into());
    }

    pub(crate) fn count_in_caps(&mut self, metering: Metering, change: i128) {
        let spent_at =
            if change < 0 { metering.reversed_from } else { metering.used_at.or(metering.spent_at) };
        let plain = self.policy.pacing().caps.len();
        self.add_to_caps(metering.at, change, |index, _, it| {
            index < plain && spent_at.is_some_and(|time| time >= it.window.start)
        });
    }

    /// Adds units to the running windows that are chosen from [`Self::all_caps_at`].
    pub(crate) fn add_to_caps(
        &mut self,
        now: LogTime,
        units: i128,
        is_chosen: impl Fn(usize, Cap<Amount>, CapUse) -> bool,
    ) {
        let caps = self.all_caps_at(now).enumerate().map(|(index, (cap, it))| {
            let units = if is_chosen(index, cap, it) { units } else { 0 };
            CapUse { used: it.used.total(it.used.units() + units), ..it }
        });
        self.set_cap_uses(caps.collect());
    }
}
