//! Reading label caps: the counter of a request, and its room.

use super::State;
use crate::money::{ALL_VALUES, CapCounter, ChargeLine, OWN_VALUES, Pending, slot_of, value_slots};
use crate::tree::{Cap, CapUse, LabelCap, WindowId};
use crate::value::{Fill, Setting, Sum};
use crate::{Amount, Labels, LogTime, PackedHold, Place};

/// A label cap in its running window.
#[derive(Clone, Copy)]
pub struct LabelCapMeter<'a> {
    state: &'a State,
    now: LogTime,
    pub(crate) place: Place,
    /// Among all caps of the quota.
    pub(crate) index: usize,
    pub of: &'a LabelCap<Amount>,
    /// With its raise.
    pub cap: Cap<Amount>,
    /// Its `used` is that of the shared counter.
    pub current: CapUse,
}

/// One counter of a label cap.
#[derive(Clone, Copy)]
pub struct CapReading {
    pub used: Amount,
    /// Held and accruing.
    pub pending: Amount,
    /// In units, and negative over the cap.
    pub room: i128,
}

impl<'a> LabelCapMeter<'a> {
    fn counter(&self, slot: u64) -> Option<&'a CapCounter> {
        self.state.money.cap_counters().get(&(self.place, self.of.id(), slot))
    }

    fn in_window(&self, slot: u64) -> Option<&'a CapCounter> {
        self.counter(slot).filter(|it| it.window != 0 && it.window == self.current.first_spend)
    }

    /// How many values have their own use.
    pub fn values(&self) -> u32 {
        self.in_window(OWN_VALUES).map_or(0, |it| it.values)
    }

    /// Once values share use, a raised setting must not give them a fresh counter.
    fn is_full(&self) -> bool {
        !self.current.used.is_zero() || !self.value_fill().fits(1)
    }

    pub(crate) fn value_fill(&self) -> Fill {
        Fill { used: self.values().into(), limit: self.state.settings().get(Setting::CapValues) }
    }

    /// The slot of a value's own counter; `None` for the shared one, which is the only one of a cap on one value.
    pub(crate) fn slot(&self, value: &str) -> Option<u64> {
        let slot = self.of.selector.is_per_value().then(|| slot_of(value))?;
        (self.in_window(slot).is_some() || !self.is_full()).then_some(slot)
    }

    pub(crate) fn read(&self, slot: Option<u64>) -> CapReading {
        let pending =
            |counter: Option<&CapCounter>| counter.map(|it| it.pending.at(self.now)).unwrap_or_default();
        let (used, pending) = match slot {
            Some(slot) => {
                (self.in_window(slot).map(|it| it.used).unwrap_or_default(), pending(self.counter(slot)))
            }
            None => (
                self.current.used.into(),
                pending(self.counter(ALL_VALUES)) - pending(self.in_window(OWN_VALUES)),
            ),
        };
        let limit = self.cap.amount;
        let [used, pending] = [used, pending].map(|sum| limit.total(sum.units(limit.scale())));
        CapReading { used, pending, room: limit.units() - used.units() - pending.units() }
    }

    /// The counter of a request, if the cap counts it.
    pub fn reading(&self, labels: &Labels) -> Option<CapReading> {
        Some(self.read(self.slot(self.of.selector.value_in(labels)?)))
    }

    /// The counter with the least room, and its value unless it is the shared one.
    pub fn tightest(&self) -> (Option<&'a str>, CapReading) {
        let own = self.state.money.cap_counters().range(value_slots(self.place, self.of.id()));
        let own = own.map(|(key, it)| (Some(&*it.value), self.read(Some(key.2))));
        // No value has the slot after the sums, so it reads as unused.
        let has_shared = self.is_full() || !self.of.selector.is_per_value();
        let first = (None, self.read((!has_shared).then_some(OWN_VALUES + 1)));
        own.fold(first, |least, next| if next.1.room < least.1.room { next } else { least })
    }

    /// The most that one counter has spent or accrued, and its value unless it is the shared one.
    pub(crate) fn most_spent(&self) -> (Option<&'a str>, Amount) {
        let accruing = |counter: Option<&CapCounter>| {
            counter.map(|it| it.pending.accruing(self.now)).unwrap_or_default()
        };
        let amount = |sum: Sum| self.cap.amount.total(sum.units(self.cap.amount.scale()));
        let mut shared = Sum::from(self.current.used);
        if !self.of.selector.is_per_value() {
            return (None, amount(shared + accruing(self.counter(ALL_VALUES))));
        }
        if self.is_full() {
            shared += accruing(self.counter(ALL_VALUES)) - accruing(self.in_window(OWN_VALUES));
        }
        let slot = self.state.money.fullest_slot(self.place, self.of.id(), self.current.first_spend);
        match slot
            .and_then(|slot| self.counter(slot))
            .map(|own| (own, amount(own.used + accruing(Some(own)))))
        {
            Some((own, spent)) if spent >= amount(shared) => (Some(&*own.value), spent),
            _ => (None, amount(shared)),
        }
    }

    /// The amount of a charge that fell into this window.
    pub(crate) fn share_of(&self, line: &ChargeLine) -> Option<Sum> {
        let window = WindowId::of(self.cap, self.current);
        let posting =
            line.postings.iter().find(|it| it.place == self.place && it.windows.contains(&window))?;
        Some(line.size.of(posting.of_cost))
    }
}

impl State {
    pub(crate) fn label_caps_at(&self, place: Place) -> &[LabelCap<Amount>] {
        self.quota_at(place).map_or(&[], |quota| &quota.policy.pacing().label_caps)
    }

    pub fn label_cap_meters(&self, place: Place, now: LogTime) -> impl Iterator<Item = LabelCapMeter<'_>> {
        self.quota_at(place).into_iter().flat_map(move |quota| {
            let pacing = quota.policy.pacing();
            let caps =
                pacing.label_caps.iter().zip(quota.all_caps_at(now).enumerate().skip(pacing.caps.len()));
            caps.map(move |(of, (index, (cap, current)))| LabelCapMeter {
                state: self,
                now,
                place,
                index,
                of,
                cap,
                current,
            })
        })
    }

    /// The units that the enforced label caps of a quota leave a request.
    pub fn label_cap_room(&self, place: Place, labels: &Labels, now: LogTime) -> Option<i128> {
        self.quota_at(place).filter(|quota| quota.is_enforced())?;
        self.label_cap_meters(place, now).filter_map(|meter| Some(meter.reading(labels)?.room)).min()
    }

    /// The amounts that a hold holds and accrues, at the scopes of its lines.
    pub(crate) fn pending_of(&self, hold: &PackedHold) -> impl Iterator<Item = (Place, Pending)> {
        let lines =
            hold.lines.iter().map(|it| ((it.scope, it.resource), Pending::new(it.held.into(), Sum::ZERO, 0)));
        let costs = self.billing(hold.id).into_iter().flat_map(|billing| {
            billing.lines.iter().map(|it| {
                let hourly = if billing.prepaid { Sum::ZERO } else { it.hourly.into() };
                ((it.key.scope, it.key.budget), Pending::new(it.held.into(), hourly, billing.since))
            })
        });
        lines.chain(costs).filter(|(_, pending)| *pending != Pending::default())
    }
}
