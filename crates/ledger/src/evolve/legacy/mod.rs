//! Before `RECEIPTS`, spends were recorded in the lots of `money::legacy`.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use crate::money::legacy::spanning;
use crate::money::{COST, CostKey, OldClaim, OldLot, Paid};
use crate::state::RowKey;
use crate::value::MAX_TOTAL;
use crate::{Event, HoldId, LogTime, Place, Scope, ScopeId, State};

/// Most lots of one scope and budget. Beyond it the oldest two merge, on the worse terms of both.
const MAX_LOTS: usize = 32;

impl State {
    /// Returns the claims of the event's hold on them.
    pub(super) fn add_old_lots(
        &mut self,
        event: &Event,
        lines: &BTreeMap<Place, i128>,
        charges: &BTreeMap<CostKey, i128>,
        time: LogTime,
    ) -> Vec<OldClaim> {
        let is_hold_live = event.hold().is_some_and(|hold| self.live_hold(hold).is_some());
        let cost = self.tree.last_resource(COST);
        // Cost goes first, since the other lots point into its lots.
        let mut spent = BTreeMap::<_, i128>::new();
        let charged = charges.iter().map(|(key, units)| ((key.scope, key.budget), *units));
        for (place, units) in lines.iter().map(|(place, units)| (*place, *units)).chain(charged) {
            *spent.entry((Some(place.1) != cost, place)).or_default() += units;
        }
        for ((_, place @ (scope, priced)), units) in spent.into_iter().filter(|(_, units)| *units > 0) {
            let paid = cost.and_then(|budget| {
                let units = *charges.get(&CostKey { scope, priced, budget }).filter(|units| **units > 0)?;
                let items = event.details.items.iter();
                let items = items.filter(|item| {
                    item.key == CostKey { scope, priced, budget } && item.cost > Decimal::ZERO
                });
                Some(Paid {
                    budget,
                    price: items.map(|item| item.unit_price).min()?,
                    units,
                    baseline: self.money.baseline((scope, budget)),
                })
            });
            let meters = self.enter_meters(place, time);
            let is_plain = meters.is_empty()
                && charges.is_empty()
                && !self.money.old_lots().contains_key(&place)
                && !self.has_price_list(priced);
            if !is_plain {
                let is_claimed = is_hold_live || Some(priced) == cost && !charges.is_empty();
                let lot = OldLot {
                    revision: event.revision,
                    times: (time, time),
                    units,
                    paid,
                    meters,
                    is_merged: false,
                    unclaimed: if is_claimed { 0 } else { units },
                    refunded: 0,
                };
                self.add_lot(place, lot, is_hold_live);
            }
        }
        let revision = event.revision;
        let claim =
            |(&place, &units)| OldClaim { place, revision, units, baseline: self.money.baseline(place) };
        lines.iter().filter(|_| is_hold_live).map(claim).collect()
    }

    /// The scopes whose period has just counted a spend, and the prepaid ones.
    fn enter_meters(&mut self, (scope, budget): Place, time: LogTime) -> Vec<ScopeId> {
        let counts = |scope: &&Scope| {
            scope
                .quota(budget)
                .and_then(|quota| quota.counting(time))
                .is_some_and(|period| period.start <= time)
                || self.money.is_prepaid(&self.tree, (scope.id, budget), time)
        };
        let meters: Vec<_> = self.path_up(scope).filter(counts).map(|scope| scope.id).collect();
        let revision = self.revision;
        for &scope in &meters {
            if self
                .scope(scope)
                .quota(budget)
                .is_some_and(|quota| quota.meter().first_spend == 0 && quota.counting(time).is_some())
            {
                self.change_account(scope, budget, |account| {
                    account.quota.iter_mut().for_each(|quota| quota.meter_mut().first_spend = revision);
                });
            }
        }
        meters
    }

    fn add_lot(&mut self, place @ (scope, budget): Place, mut new: OldLot, is_claimed: bool) {
        self.mark(RowKey::Lots(scope, budget));
        let mut lots = self.money.set_lots(place, Some(Vec::new())).unwrap_or_default();
        let terms = |lot: &OldLot| lot.paid.map(|paid| (paid.budget, paid.price));
        let cost_lot = |lot: &OldLot| spanning(self.lots_at((scope, lot.paid?.budget)), lot.revision);
        for lot in &mut lots {
            lot.meters.retain(|meter| {
                self.tree.still_counts((*meter, budget), lot.revision, new.times.0).is_some()
                    || self.money.is_prepaid(&self.tree, (*meter, budget), new.times.0)
            });
        }
        let merge = |later: &mut OldLot, earlier: &mut OldLot| {
            let are_alike = terms(later) == terms(earlier)
                && later.meters == earlier.meters
                && cost_lot(later) == cost_lot(earlier);
            if are_alike {
                if let Some((earlier, later)) = earlier.paid.as_mut().zip(later.paid) {
                    earlier.baseline = earlier.baseline.max(later.baseline - earlier.units);
                }
                earlier.absorb(later);
            }
            are_alike
        };
        // Prices by label alternate, and would use up the lots. A claim needs the lot that spans its revision.
        let may_interleave = !is_claimed && self.has_price_list(budget);
        if !(may_interleave && lots.iter_mut().rev().any(|earlier| merge(&mut new, earlier))) {
            lots.push(new);
        }
        lots.dedup_by(merge);
        if lots.len() > MAX_LOTS {
            let second = OldLot { is_merged: true, ..lots.remove(1) };
            let OldLot { units, paid, .. } = lots[0].absorb(&second);
            if let Some(paid) = paid {
                paid.units = paid.units.min(self.tariff().cost_of(budget, *units, paid.price, paid.budget));
            }
        }
        self.money.set_lots(place, Some(lots));
    }

    /// One claim per lot, for no more than the hold still has committed: a release gives up the oldest.
    pub(super) fn live_claims(&self, hold: HoldId, claims: &[OldClaim]) -> Vec<OldClaim> {
        let mut live: Vec<OldClaim> = Vec::new();
        for line in self.live_hold(hold).into_iter().flat_map(|hold| &hold.lines) {
            let place = (line.scope, line.resource);
            let mut left = line.used.units() - self.claimed(hold, place);
            let lots = self.lots_at(place);
            for claim in claims.iter().rev().filter(|claim| claim.place == place) {
                let units = left.min(claim.units);
                let Some(index) = spanning(lots, claim.revision).filter(|_| units > 0) else { continue };
                let revision = lots[index].revision;
                left -= units;
                match live.last_mut().filter(|last| (last.place, last.revision) == (place, revision)) {
                    // Refunds between the two claims took at most the earlier one.
                    Some(last) => {
                        last.baseline = claim.baseline.max(last.baseline - units);
                        last.units += units;
                    }
                    None => live.push(OldClaim { revision, units, ..*claim }),
                }
            }
        }
        live.reverse();
        live
    }

    pub(super) fn set_lots(&mut self, place: Place, lots: Vec<OldLot>) {
        if self.lots_at(place) != lots {
            self.mark(RowKey::Lots(place.0, place.1));
            self.money.set_lots(place, Some(lots));
        }
    }
}

impl OldLot {
    /// Adds the next lot, at the lower price and with the meters that counted both.
    fn absorb(&mut self, later: &Self) -> &mut Self {
        self.times.1 = self.times.1.max(later.times.1);
        self.units += later.units;
        self.unclaimed = later.unclaimed + if later.unclaimed == later.units { self.unclaimed } else { 0 };
        self.refunded = (self.refunded + later.refunded).min(MAX_TOTAL);
        self.is_merged |= later.is_merged;
        self.meters.retain(|meter| later.meters.contains(meter));
        self.paid = self.paid.zip(later.paid).filter(|(one, other)| one.budget == other.budget).map(
            |(one, other)| Paid {
                price: one.price.min(other.price),
                units: (one.units + other.units).min(MAX_TOTAL),
                ..one
            },
        );
        self
    }
}
