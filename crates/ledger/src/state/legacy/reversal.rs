//! Taking back spends that have no receipt. Their events do not carry the reversal: deciding and folding each compute it.

use crate::money::legacy::spanning;
use crate::money::{COST, CostKey, NOT_REFILLED, OldClaim, OldLot, Paid};
use crate::state::{Reversal, Selection, State};
use crate::value::MAX_TOTAL;
use crate::{Labels, LogTime, PackedHold, Place};

const REFUNDED: &str = "an earlier refund may have covered this spend, and that part is not returned again";
const BACKDATED: &str = "the current period is not freed, since it began after the given time of the spend";

struct Reversing<'a> {
    state: &'a State,
    now: LogTime,
    /// A period that began later is left alone.
    spent_at: LogTime,
    done: Reversal,
}

impl State {
    /// Takes back so many units at each place.
    pub(crate) fn reversal(
        &self,
        lines: impl Iterator<Item = (Place, i128)>,
        selection: Selection<'_>,
        now: LogTime,
    ) -> Reversal {
        let mut reversing = Reversing { state: self, now, spent_at: now, done: Reversal::default() };
        match selection {
            Selection::At(time, _) => reversing.spent_at = time,
            Selection::Of(hold) => {
                reversing.done.receipt = self.money.receipts().get(&hold.id).cloned().unwrap_or_default();
                for OldClaim { place, revision, units, baseline } in &reversing.done.receipt.claims {
                    let lots = self.lots_at(*place);
                    if spanning(lots, *revision)
                        .is_some_and(|index| lots[index].backed(*units, *baseline) < *units)
                    {
                        reversing.done.notes.insert(*place, REFUNDED);
                    }
                }
            }
        }
        // Lines of cost go first: the cost of another line gets only the rest.
        let mut lines: Vec<_> = lines.collect();
        lines.sort_by_key(|(place, _)| (self.resource(place.1).name.as_str() != COST, *place));
        for (place, units) in lines {
            let unrecorded = self.unrecorded(place);
            let left = match selection {
                Selection::At(time, labels) => reversing.refund(place, units, unrecorded, time, labels),
                Selection::Of(hold) => reversing.correct(place, units, unrecorded, hold),
            };
            reversing.lower_totals(place, units - left);
            reversing.done.returned.insert(place, units - left);
        }
        reversing.done.offsets.retain(|_, offset| *offset != 0);
        reversing.done
    }
}

impl Reversing<'_> {
    /// Returns the units that it could not take back.
    fn refund(
        &mut self,
        place: Place,
        mut left: i128,
        unrecorded: i128,
        time: LogTime,
        labels: &Labels,
    ) -> i128 {
        let lots = self.state.lots_at(place);
        let mut end = lots.iter().take_while(|lot| lot.times.0 <= time).count();
        // The time comes from a client's clock, and may lie just before its spend.
        if let Some((earlier, later)) = lots[..end].last().zip(lots.get(end)) {
            end += usize::from(later.times.0 - time < time.saturating_sub(earlier.times.1));
        }
        if let Some(cost) = self.state.tree.last_resource(COST).filter(|_| self.state.has_price_list(place.1))
        {
            let tariff = self.state.tariff_for(labels);
            let has_price = |index: &usize| {
                let OldLot { paid, times, .. } = &lots[*index];
                let price = tariff.price(place.0, place.1, cost, time.max(times.0).min(times.1));
                // The refund of a free model must not return the cost of another.
                (price.is_some() || !labels.is_empty())
                    && price.filter(|price| !price.is_zero()) == paid.map(|paid| paid.price)
            };
            (0..end)
                .rev()
                .chain(end..lots.len())
                .filter(has_price)
                .for_each(|index| left -= self.draw_refund(place, index, left));
        }
        (0..end).rev().for_each(|index| left -= self.draw_refund(place, index, left));
        left -= self.unknown(place, left.min(unrecorded));
        (end..lots.len()).for_each(|index| left -= self.draw_refund(place, index, left));
        left
    }

    /// Returns the units that it could not take back.
    fn correct(&mut self, place: Place, mut left: i128, unrecorded: i128, hold: &PackedHold) -> i128 {
        let line = hold.lines.iter().find(|line| (line.scope, line.resource) == place);
        let mut unclaimed = line.map_or(0, |line| line.used.units()) - self.state.claimed(hold.id, place);
        let mut claims = std::mem::take(&mut self.done.receipt.claims);
        for claim in claims.iter_mut().rev().filter(|claim| claim.place == place) {
            unclaimed -= claim.units;
            let drawn = spanning(self.state.lots_at(place), claim.revision).map_or(0, |index| {
                let backed = self.lot(place, index).backed(claim.units, claim.baseline);
                self.draw(place, index, left.min(backed))
            });
            claim.units -= drawn;
            left -= drawn;
        }
        self.done.receipt.claims = claims;
        left - self.unknown(place, left.min(unrecorded).min(unclaimed.max(0)))
    }

    fn unknown(&mut self, place: Place, units: i128) -> i128 {
        *self.done.unknown.entry(place).or_default() += units;
        units
    }

    fn lot(&mut self, place: Place, index: usize) -> &mut OldLot {
        &mut self.done.lots.entry(place).or_insert_with(|| self.state.lots_at(place).to_vec())[index]
    }

    fn draw_refund(&mut self, place: Place, index: usize, most: i128) -> i128 {
        let spent_at = self.spent_at;
        let lot = self.lot(place, index);
        let units = most.min(lot.units);
        let unclaimed = if spent_at < lot.times.1 { 0 } else { units.min(lot.unclaimed) };
        lot.unclaimed -= unclaimed;
        lot.refunded = (lot.refunded + units - unclaimed).min(MAX_TOTAL);
        self.draw(place, index, units)
    }

    /// Takes up to `most` units out of a lot, with their cost, and returns how many.
    fn draw(&mut self, place @ (scope, priced): Place, index: usize, most: i128) -> i128 {
        let state = self.state;
        let lot = &mut self.done.lots.entry(place).or_insert_with(|| state.lots_at(place).to_vec())[index];
        let units = most.min(lot.units);
        if units == 0 {
            return 0;
        }
        lot.units -= units;
        lot.unclaimed = lot.unclaimed.min(lot.units);
        if lot.is_merged {
            *self.done.unknown.entry(place).or_default() += units;
        }
        for budget in lot.paid.iter().map(|paid| paid.budget).chain([priced]) {
            let time = self.done.spent_by.entry(budget).or_insert(LogTime::MAX);
            *time = lot.times.1.min(*time);
        }
        for meter in lot.meters.iter().map(|scope| (*scope, priced)) {
            let Some(start) = state.tree.still_counts(meter, lot.revision, self.now) else {
                if state.money.has_wallet(meter) && !state.is_within(scope, meter.0) {
                    self.done.notes.insert(meter, NOT_REFILLED);
                }
                continue;
            };
            if start <= self.spent_at {
                *self.done.offsets.entry(meter).or_default() -= units;
            } else {
                self.done.notes.insert(place, BACKDATED);
            }
        }
        let Some(paid) = &mut lot.paid else { return units };
        // The rest of the lot stays paid in full, so that many small refunds gain nothing by rounding.
        let cost_of = |units| state.tariff().cost_of(priced, units, paid.price, paid.budget);
        let spare = (paid.units - cost_of(lot.units)).max(0);
        let cost = if lot.units == 0 { spare } else { spare.min(cost_of(units)) };
        let Paid { budget, units: claimed, baseline, price } = *paid;
        paid.units -= cost;
        if let Some(index) = spanning(state.lots_at((scope, budget)), lot.revision) {
            let backed = self.lot((scope, budget), index).backed(claimed, baseline);
            let (owed, cost) = (cost, self.draw((scope, budget), index, cost.min(backed)));
            if cost < owed {
                self.done.notes.insert((scope, budget), REFUNDED);
            }
            self.lower_totals((scope, budget), cost);
            *self.done.costs.entry(CostKey { scope, priced, budget }).or_default() += cost;
            let sums = self.done.by_price.entry((CostKey { scope, priced, budget }, price)).or_default();
            *sums = (sums.0 + units, sums.1 + cost);
        }
        units
    }

    /// Lifetime totals fall on the scope's present path, whichever periods counted the spend.
    fn lower_totals(&mut self, (scope, budget): Place, units: i128) {
        for scope in self.state.path_up(scope) {
            if scope.quota(budget).is_some_and(|quota| quota.counting(self.now).is_some()) {
                *self.done.offsets.entry((scope.id, budget)).or_default() += units;
            }
        }
    }
}
