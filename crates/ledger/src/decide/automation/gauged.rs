//! The figures that an alert compares with its percentages.

use std::cmp::Ordering;

use ethnum::I256;

use crate::automation::GaugedCap;
use crate::tree::{Account, Cap, CapSelector, CapUse, Standing};
use crate::value::Every;
use crate::{Amount, LogTime, ResourceKind, ScopeId, State, rules};

/// The limit of a quota or one of its caps, with the usage that counts against it.
#[derive(Clone, Copy)]
pub(crate) struct Gauged<'a> {
    pub(super) standing: Standing,
    /// Whether held amounts are left out.
    pub(super) is_spend: bool,
    /// The window of a cap, and the selector of a label cap.
    cap: Option<(Every, Option<&'a CapSelector>)>,
    /// The end of the running window of a cap.
    pub(super) cap_end: Option<LogTime>,
    /// The fullest value of a cap on each value.
    value: Option<&'a str>,
}

impl Gauged<'_> {
    /// The limit, with all that is taken.
    pub(super) fn taken(standing: Standing) -> Self {
        Self { standing, is_spend: false, cap: None, cap_end: None, value: None }
    }

    #[inline]
    pub(crate) fn reaches(&self, percent: u32) -> bool {
        let standing = &self.standing;
        let taken = standing.used.units() + standing.held.units() + standing.accruing.units();
        standing.limit.is_some_and(|limit| {
            taken > 0
                && (taken - standing.paid_before) * 100
                    >= (limit.units() - standing.paid_before) * i128::from(percent)
        })
    }

    /// Orders by utilization. Both must have a limit.
    pub(super) fn compare(&self, other: &Self) -> Ordering {
        let fraction = |gauged: &Self| {
            let (used, limit) = gauged.standing.since_top_up();
            (I256::from(used.units()), I256::from(limit.map_or(0, Amount::units)))
        };
        let ((used, limit), (other_used, other_limit)) = (fraction(self), fraction(other));
        (used * other_limit).cmp(&(other_used * limit))
    }

    pub(super) fn is(&self, cap: Option<&GaugedCap>) -> bool {
        self.cap == cap.map(|cap| (cap.every, cap.selector.as_ref()))
    }

    pub(super) fn cap(&self) -> Option<GaugedCap> {
        self.cap.map(|(every, selector)| GaugedCap { every, selector: selector.cloned() })
    }

    /// Such as "the cap per day on model=large"; `None` for the limit.
    pub(super) fn cap_text(&self) -> Option<String> {
        Some(match (self.cap?, self.value) {
            ((every, None), _) => format!("the cap per {every}"),
            ((every, Some(selector)), None) => format!("the cap per {every} on {selector}"),
            ((every, Some(selector)), Some(value)) => {
                format!("the cap per {every} on {}={value}", selector.key)
            }
        })
    }
}

impl State {
    /// The limit of a quota, followed by the caps of a budget. A budget leaves out its holds: they are estimates, which
    /// would fire and resolve an alert with each call.
    #[inline]
    pub(crate) fn gauged<'a>(
        &'a self,
        scope: ScopeId,
        account: &'a Account,
        mut standing: Standing,
        now: LogTime,
    ) -> impl Iterator<Item = Gauged<'a>> {
        let is_spend =
            self.has(rules::SPEND_ALERTS) && self.resource(account.resource).kind == ResourceKind::Budget;
        let zero = standing.held.clamped(0);
        let mut capped = None;
        if is_spend {
            standing.held = zero;
            capped = account.quota.as_ref().filter(|quota| quota.policy.pacing().has_caps());
        }
        let of_cap = move |cap: Cap<Amount>, selector, current: CapUse, accruing| Gauged {
            standing: Standing {
                used: current.used,
                accruing,
                limit: Some(cap.amount),
                paid_before: 0,
                ..standing
            },
            is_spend,
            cap: Some((cap.every, selector)),
            cap_end: Some(current.window.end),
            value: None,
        };
        let caps = capped.into_iter().flat_map(move |quota| {
            let plain =
                quota.caps_at(now).map(move |(cap, current)| of_cap(cap, None, current, standing.accruing));
            let labelled = self.label_cap_meters((scope, account.resource), now).map(move |meter| {
                let (value, used) = meter.most_spent();
                Gauged {
                    value,
                    ..of_cap(meter.cap, Some(&meter.of.selector), CapUse { used, ..meter.current }, zero)
                }
            });
            plain.chain(labelled)
        });
        std::iter::once(Gauged { is_spend, ..Gauged::taken(standing) }).chain(caps)
    }
}
