//! Folding holds, charges and refunds into the counters of label caps.

use crate::money::{
    ALL_VALUES, BookKey, BookRow, CapCounter, ChargeLine, CounterKey, OWN_VALUES, Pending, slot_of,
    value_slots,
};
use crate::state::RowKey;
use crate::tree::LabelCap;
use crate::value::Sum;
use crate::{Body, Event, HoldId, Labels, LogTime, Place, Quota, Revision, State};

/// The caps of a quota that may have counters.
#[derive(Default)]
pub(super) struct CapIds {
    live: Vec<u64>,
    retired: Vec<u64>,
}

impl State {
    /// Before an event is folded: the holds whose counters it may change.
    #[inline]
    pub(super) fn recounted_holds(&self, event: &Event) -> Vec<HoldId> {
        match &event.body {
            _ if self.money.cap_counters().is_empty() => Vec::new(),
            Body::ScopeMoved { scope, .. } => self.holds_within(*scope).map(|hold| hold.id).collect(),
            _ => event.hold().into_iter().collect(),
        }
    }

    /// Adds a hold to the counters of the chosen caps, or takes it out.
    pub(super) fn count_hold(&mut self, id: HoldId, sign: i128, is_chosen: impl Fn(Place, u64) -> bool) {
        let Some(hold) = self.live_hold(id) else { return };
        let (labels, mut counts) = (hold.labels(), Vec::new());
        for ((scope, budget), pending) in self.pending_of(hold) {
            for place in self.path_up(scope).map(|above| (above.id, budget)) {
                for cap in self.label_caps_at(place).iter().filter(|cap| is_chosen(place, cap.id())) {
                    let Some(value) = cap.selector.value_in(&labels) else { continue };
                    let key = |slot| (place, cap.id(), slot);
                    counts.push((key(ALL_VALUES), "", pending));
                    if cap.selector.is_per_value() {
                        let own = key(slot_of(value));
                        counts.push((own, value, pending));
                        if self.money.cap_counters().get(&own).is_some_and(|it| it.window != 0) {
                            counts.push((key(OWN_VALUES), "", pending));
                        }
                    }
                }
            }
        }
        for (key, value, pending) in counts {
            self.change_counter(key, value, |counter| counter.pending.add(pending, sign));
        }
    }

    fn change_counter(&mut self, key: CounterKey, value: &str, change: impl FnOnce(&mut CapCounter)) {
        let new = || CapCounter { value: value.into(), ..CapCounter::default() };
        let mut counter = self.money.cap_counters().get(&key).cloned().unwrap_or_else(new);
        change(&mut counter);
        if key.2 == ALL_VALUES || counter.window != 0 || counter.pending != Pending::default() {
            self.write_book(BookRow::CapCounter(key, counter));
        } else {
            self.erase(RowKey::Book(BookKey::CapCounter(key)));
        }
    }

    pub(super) fn label_cap_ids(&self, place: Place) -> CapIds {
        let retired = self.quota_at(place).into_iter().flat_map(Quota::retired_caps);
        CapIds {
            live: self.label_caps_at(place).iter().map(LabelCap::id).collect(),
            retired: retired.map(|(id, _)| *id).collect(),
        }
    }

    /// Drops the counters of the caps that are gone. A retired cap keeps only its use, and a new one counts the holds
    /// below.
    pub(super) fn replace_counters(&mut self, place: Place, before: &CapIds, after: &CapIds) {
        let dropped = before.retired.iter().filter(|cap| !after.retired.contains(cap));
        for &cap in before.live.iter().chain(dropped).filter(|cap| !after.live.contains(cap)) {
            let counters = self.money.cap_counters().range((place, cap, 0)..=(place, cap, u64::MAX));
            for (key, window) in counters.map(|(key, it)| (*key, it.window)).collect::<Vec<_>>() {
                if window != 0 && after.retired.contains(&cap) {
                    self.change_counter(key, "", |it| it.pending = Pending::default());
                } else {
                    self.erase(RowKey::Book(BookKey::CapCounter(key)));
                }
            }
        }
        let new: Vec<_> = after.live.iter().filter(|cap| !before.live.contains(cap)).collect();
        new.iter().for_each(|cap| self.change_counter((place, **cap, ALL_VALUES), "", |_| {}));
        if !new.is_empty() && self.scope(place.0).accounts().iter().any(|account| !account.taken().is_zero())
        {
            for hold in self.holds_within(place.0).map(|hold| hold.id).collect::<Vec<_>>() {
                self.count_hold(hold, 1, |at, cap| at == place && new.contains(&&cap));
            }
        }
    }

    /// Counts a line of a receipt, or with a negative sign its refund. Without the `labels` of its charge, only those
    /// that its lot has kept are known.
    pub(super) fn count_charge(
        &mut self,
        line: &ChargeLine,
        labels: Option<&Labels>,
        sign: i128,
        now: LogTime,
    ) {
        let meters = line.postings.iter().flat_map(|posting| self.label_cap_meters(posting.place, now));
        let counts = meters.filter_map(|meter| {
            let selector = &meter.of.selector;
            let value =
                selector.value_in(labels.or(line.labels.get(&selector.key).and(Some(&line.labels)))?)?;
            let own = meter.slot(value).map(|slot| ((meter.place, meter.of.id(), slot), value));
            Some((meter.place, meter.index, meter.current.first_spend, own, meter.share_of(line)?))
        });
        for ((scope, budget), index, window, own, amount) in counts.collect::<Vec<_>>() {
            match own {
                Some((key, value)) if sign > 0 => self.count_own_use(key, value, window, amount),
                Some((key, value)) => self.change_counter(key, value, |it| it.used = it.used.less(amount)),
                None => {
                    let units = sign * self.units(budget, amount);
                    self.change_account(scope, budget, |account| {
                        account
                            .quota
                            .iter_mut()
                            .for_each(|it| it.add_to_caps(now, units, |at, _, _| at == index));
                    });
                }
            }
        }
    }

    /// The first charge of a window drops the values of the last one, so time does no work.
    fn count_own_use(
        &mut self,
        key @ (place, cap, _): CounterKey,
        value: &str,
        window: Revision,
        amount: Sum,
    ) {
        let (counters, sums) = (self.money.cap_counters(), (place, cap, OWN_VALUES));
        if counters.get(&sums).is_none_or(|it| it.window != window) {
            let stale = counters.range(value_slots(place, cap)).filter(|(_, it)| it.window != 0);
            for key in stale.map(|(key, _)| *key).collect::<Vec<_>>() {
                self.change_counter(key, "", |it| (it.window, it.used) = (0, Sum::ZERO));
            }
            self.write_book(BookRow::CapCounter(sums, CapCounter { window, ..CapCounter::default() }));
        }
        let mut joined = None;
        self.change_counter(key, value, |it| {
            joined = (it.window == 0).then_some(it.pending);
            (it.window, it.used) = (window, it.used + amount);
        });
        if let Some(pending) = joined {
            self.change_counter(sums, "", |it| {
                it.values = it.values.saturating_add(1);
                it.pending.add(pending, 1);
            });
        }
    }

    /// Counts a new line. It keeps the labels that caps name, so that a refund without an id frees those caps.
    pub(super) fn count_new_charge(&mut self, line: &mut ChargeLine, labels: &Labels, now: LogTime) {
        self.count_charge(line, Some(labels), 1, now);
        let caps = line.postings.iter().flat_map(|posting| self.label_caps_at(posting.place));
        for selector in caps.map(|cap| &cap.selector).filter(|selector| !selector.is_per_value()) {
            if let Some(value) = selector.value_in(labels) {
                let label = Labels::from_pairs("labels", &mut [(&*selector.key, value)]);
                line.labels = label.unwrap_or_default().overlaid(&line.labels);
            }
        }
    }
}
