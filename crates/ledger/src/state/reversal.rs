//! The effect of taking parts of charges back, on counters and windows.

use std::collections::BTreeMap;

use super::State;
use crate::hold::HoldId;
use crate::money::{COST, ChargeLine, Commits, CostKey, Lot, OldLot, Posting, add_payment};
use crate::outcome::Payer;
use crate::tree::{WindowId, places_at};
use crate::value::Sum;
use crate::{Labels, LogTime, PackedHold, Place, ResourceId};

/// The spends that are taken back first.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// Those nearest to a time, then earlier ones, then later ones; before all, those at the price of the labels.
    At(LogTime, &'a Labels),
    /// Only those of a hold, newest first.
    Of(&'a PackedHold),
}

/// The effect of a refund or a correction, in units.
#[derive(Default)]
pub(crate) struct Reversal {
    /// By line. A correction may get less than it asks for, after refunds.
    pub(crate) returned: BTreeMap<Place, i128>,
    pub(crate) costs: BTreeMap<CostKey, i128>,
    /// The priced units and their cost.
    pub(crate) by_price: BTreeMap<(CostKey, rust_decimal::Decimal), (i128, i128)>,
    /// By meter: the change of its period, less the change of its lifetime total.
    pub(crate) offsets: BTreeMap<Place, i128>,
    /// By budget: the earliest time at which a drawn lot ends. No later window of a cap is freed.
    pub(crate) spent_by: BTreeMap<ResourceId, LogTime>,
    /// By line: the units that were unrecorded, or in a merged lot.
    pub(crate) unknown: BTreeMap<Place, i128>,
    /// Other reasons for returning less.
    pub(crate) notes: BTreeMap<Place, &'static str>,
    pub(crate) lots: BTreeMap<Place, Vec<OldLot>>,
    pub(crate) receipt: Commits,
    /// The parts of charges with a receipt.
    pub(crate) parts: Vec<ChargeLine>,
}

impl State {
    pub(crate) fn is_cost(&self, resource: ResourceId) -> bool {
        self.resource(resource).name.as_str() == COST
    }

    pub(crate) fn units(&self, resource: ResourceId, sum: Sum) -> i128 {
        sum.units(self.resource(resource).decimals)
    }

    pub(crate) fn sum(&self, resource: ResourceId, units: i128) -> Sum {
        Sum::of(units, self.resource(resource).decimals.into())
    }

    /// The budgets in which a line counts, with its units there.
    pub(crate) fn budgets_of(&self, line: &ChargeLine) -> impl Iterator<Item = (ResourceId, i128)> + use<> {
        let both =
            [(Some(line.resource), line.size.quantity), (self.tree.last_resource(COST), line.size.cost)];
        let both = both.map(|(budget, sum)| Some((budget?, self.units(budget?, sum))));
        both.into_iter().flatten().filter(|(_, units)| *units > 0)
    }

    /// A part as an event states it: a line of its quantity with the cost of that, or else a line of its cost.
    pub(crate) fn as_stated(&self, part: &ChargeLine) -> ((Place, i128), Option<(CostKey, i128)>) {
        let (scope, mut budgets) = (part.scope, self.budgets_of(part));
        let (priced, units) = budgets.next().unwrap_or((part.resource, 0));
        (
            ((scope, priced), units),
            budgets.next().map(|(budget, cost)| (CostKey { scope, priced, budget }, cost)),
        )
    }

    /// The accounts whose lifetime totals count a line.
    pub(crate) fn totals_of(&self, line: &ChargeLine) -> impl Iterator<Item = (Place, i128)> {
        let path = move |(budget, units)| self.path_up(line.scope).map(move |it| ((it.id, budget), units));
        self.budgets_of(line).flat_map(path)
    }

    pub(crate) fn running_windows(&self, posting: &Posting, now: LogTime) -> impl Iterator<Item = WindowId> {
        let quota = self.quota_at(posting.place);
        posting
            .windows
            .iter()
            .copied()
            .filter(move |it| quota.is_some_and(|quota| quota.is_running(*it, now)))
    }

    /// Whether the use that a quota's limit sees includes a line.
    pub(crate) fn still_counts(&self, place: Place, line: &ChargeLine, now: LogTime) -> bool {
        if self.quota_at(place).is_none_or(|quota| quota.meter().period.is_none()) {
            return self.is_within(line.scope, place.0);
        }
        let postings = line.postings.iter().filter(|posting| posting.place == place);
        postings.flat_map(|posting| self.running_windows(posting, now)).any(|window| window.cap_ms == 0)
    }

    /// The lots with a scope's spend of a budget. Those of every resource have cost.
    pub(crate) fn lots_of(&self, place: Place) -> impl Iterator<Item = Lot> {
        let range = if self.is_cost(place.1) { places_at(place.0) } else { place..=place };
        let all = self.money.lots().range(range).map(|(place, lots)| lots.unpack(*place));
        all.flat_map(|lots| lots.dropped.map(|lot| *lot).into_iter().chain(lots.kept))
    }

    /// The units of a scope's own spend that have no lot of cluster version 15.
    pub(crate) fn spent_without_receipt(&self, place @ (scope, budget): Place) -> i128 {
        let of_cost = self.is_cost(budget);
        let recorded = self.lots_of(place).map(|lot| lot.line.size.of(of_cost)).sum();
        self.tree.own_spend(scope, budget) - self.units(budget, recorded)
    }

    /// The units of a scope's own spend that have no lot at all.
    pub(crate) fn unrecorded(&self, place: Place) -> i128 {
        (self.spent_without_receipt(place) - self.lots_at(place).iter().map(|lot| lot.units).sum::<i128>())
            .max(0)
    }

    /// Gives payers to a part of dropped lots, whose last spend was at a time: their debts, then the credits that have
    /// paid more than the scope's kept lots and the `chosen` parts. Units pay before money, and the nearest scope first.
    pub(crate) fn guess_payers(&self, part: &mut ChargeLine, last: LogTime, chosen: &[ChargeLine]) {
        let funded: Vec<_> =
            self.totals_of(part).map(|it| it.0).filter(|it| self.money.has_wallet(*it)).collect();
        for place in funded {
            let (of_cost, mut payers) = (self.is_cost(place.1), Vec::new());
            let is_billed = part.billed.is_some_and(|it| self.is_within(place.0, it.customer));
            let kept: Vec<_> = self.lots_of((part.scope, place.1)).map(|lot| lot.line).collect();
            let dropped = chosen.iter().filter(|it| it.revisions == part.revisions);
            let postings =
                kept.iter().chain(dropped).flat_map(|it| &it.postings).filter(|it| it.place == place);
            let known: Vec<_> = postings.flat_map(|it| &it.payers).collect();
            let debts = self.money.debts().get(&place).into_iter().flat_map(|debts| &debts.0);
            let debts = debts.filter(|it| it.id <= part.revisions.1).map(|it| (Payer::Debt(it.id), it.owed));
            let mut credits: Vec<_> = self.money.refillable(place).collect();
            credits.sort_by_key(|it| it.terms.from > last);
            let credits = credits.into_iter().map(|it| (it.terms.payer(), self.sum(place.1, it.spent)));
            let mut left = part.size.of(of_cost);
            let mut unpaid = left - if is_billed { self.tariff().covered(part, of_cost) } else { Sum::ZERO };
            for (payer, total) in debts.chain(credits) {
                let mut most =
                    total.less(known.iter().filter(|it| it.0 == payer).map(|it| it.1).sum()).min(left);
                let amount = if let Payer::Allotment(_) = payer { most } else { most.draw(&mut unpaid) };
                left -= amount;
                add_payment(&mut payers, (payer, amount));
            }
            if !payers.is_empty() {
                payers.splice(..0, (!left.is_zero()).then_some((Payer::Allowance, left)));
                part.postings.push(Posting { place, of_cost, windows: Vec::new(), payers, is_billed });
            }
        }
    }

    /// The committed units of a hold's line that have a receipt.
    pub(crate) fn claimed(&self, hold: HoldId, place: Place) -> i128 {
        self.units(place.1, self.money.claims_of(hold, place).map(|claim| claim.committed).sum())
    }

    /// Adds parts of charges to the reversal of older spends.
    pub(crate) fn with_parts(
        &self,
        mut reversal: Reversal,
        parts: Vec<ChargeLine>,
        now: LogTime,
    ) -> Reversal {
        for part in &parts {
            let ((place, units), cost) = self.as_stated(part);
            *reversal.returned.entry(place).or_default() += units;
            if let Some((key, cost)) = cost {
                *reversal.costs.entry(key).or_default() += cost;
                let sums = reversal.by_price.entry((key, part.unit_price.unwrap_or_default())).or_default();
                *sums = (sums.0 + units, sums.1 + cost);
            }
            for (place, units) in self.totals_of(part) {
                *reversal.offsets.entry(place).or_default() += units;
            }
            for posting in part.postings.iter().filter(|it| self.account(it.place.0, it.place.1).is_some()) {
                let offset = reversal.offsets.entry(posting.place).or_default();
                if self.running_windows(posting, now).any(|window| window.cap_ms == 0) {
                    *offset -= self.units(posting.place.1, part.size.of(posting.of_cost));
                }
            }
        }
        Reversal { parts, ..reversal }
    }

    /// The units of a reversal that leave an account's total and stay in one of its caps.
    pub(crate) fn kept_by_cap(&self, reversal: &Reversal, place: Place, cap: WindowId, now: LogTime) -> i128 {
        let kept = reversal.parts.iter().filter(|part| {
            let postings = part.postings.iter().filter(|posting| posting.place == place);
            postings.flat_map(|posting| self.running_windows(posting, now)).all(|window| window != cap)
        });
        kept.flat_map(|part| self.totals_of(part)).filter(|it| it.0 == place).map(|it| it.1).sum()
    }
}
