//! Finds and records the spends of an event.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::Identity;
use crate::money::{Commits, CostKey};
use crate::state::{Reversal, RowKey, Selection};
use crate::{Amount, Body, Event, HoldId, LogTime, Place, Quota, ResourceKind, State, rules};

/// The budget that an event spends and takes back, in units.
pub(crate) struct Spends {
    /// By its lines; negative when taken back.
    pub(super) lines: BTreeMap<Place, i128>,
    /// By prices, before the reversal's cost is taken off.
    pub(super) charges: BTreeMap<CostKey, i128>,
    /// The start of its accrual.
    pub(super) accrued_since: Option<LogTime>,
    pub(crate) reversal: Reversal,
    /// The signed actor of a waiter, whose grant has no request.
    queued_by: Option<Arc<str>>,
}

impl State {
    /// Before the event is folded. `None` if it concerns no lot and no receipt.
    #[inline]
    pub(crate) fn spends_of(&self, event: &Event) -> Option<Box<Spends>> {
        let hold = event.hold();
        let may_spend = hold.is_some() || matches!(&event.body, Body::Consumed(_) | Body::Refunded { .. });
        let is_recorded = |scope, resource| {
            self.resource(resource).kind == ResourceKind::Budget
                && (!self.money.old_lots().is_empty()
                    || !self.money.prices().is_empty()
                    || self.has(rules::RECEIPTS)
                        && (!self.money.lots().is_empty()
                            || !self.money.enrollments().is_empty()
                            || !event.overruns().is_empty()
                            || self.may_owe((scope, resource)))
                    || self.has(rules::OPEN_LOTS) && self.is_cost(resource)
                    || self.money.has_wallet((scope, resource))
                    || hold.is_some() && self.has_auth()
                    || self.scope(scope).quota(resource).is_some_and(Quota::is_metered))
        };
        let has_budget =
            || event.touched.iter().any(|it| self.resource(it.resource).kind == ResourceKind::Budget);
        let is_concerned = may_spend
            && self.has(rules::LOTS)
            && (event.details.cost.is_some()
                || !event.details.is_empty() && has_budget()
                || hold.is_some_and(|hold| {
                    self.money.receipts().contains_key(&hold) || self.money.claims().contains_key(&hold)
                })
                || event.touched.iter().any(|touched| is_recorded(touched.scope, touched.resource)));
        is_concerned.then(|| Box::new(self.find_spends(event, hold)))
    }

    /// A `released` event does not tell a correction from a release, so the lines are derived from the counters.
    fn find_spends(&self, event: &Event, hold: Option<HoldId>) -> Spends {
        let (mut lines, mut charges) = (BTreeMap::<Place, i128>::new(), BTreeMap::new());
        for touched in
            event.touched.iter().filter(|it| self.resource(it.resource).kind == ResourceKind::Budget)
        {
            let change = self.tree.units_of(touched.resource, touched.used_change);
            *lines.entry((touched.scope, touched.resource)).or_default() += change;
            if let Some(parent) = self.scope(touched.scope).parent {
                *lines.entry((parent, touched.resource)).or_default() -= change;
            }
        }
        for charged in event.details.cost.iter().flat_map(|cost| &cost.charges) {
            let units = self.tree.units_of(charged.key.budget, charged.amount);
            *lines.entry((charged.key.scope, charged.key.budget)).or_default() -= units;
            charges.insert(charged.key, units);
        }
        for ((place, units), cost) in event.details.returned().iter().map(|part| self.as_stated(part)) {
            *lines.entry(place).or_default() += units;
            cost.into_iter().for_each(|(key, units)| *charges.entry(key).or_default() += units);
        }
        let unlabelled = Default::default();
        let selection = match &event.body {
            Body::Refunded { spent_at, spend } => Selection::At(*spent_at, &spend.labels),
            _ => hold
                .and_then(|id| self.live_hold(id))
                .map_or(Selection::At(event.time, &unlabelled), Selection::Of),
        };
        let taken_back = lines.iter().filter(|(_, units)| **units < 0).map(|(place, units)| (*place, -units));
        let mut reversal = self.reversal(taken_back, selection, event.time);
        // The windows of charges with a receipt are freed by their ids.
        for (place, units) in event.details.returned().iter().flat_map(|part| self.totals_of(part)) {
            *reversal.offsets.entry(place).or_default() += units;
        }
        let accruing = hold
            .and_then(|id| self.billing(id))
            .filter(|it| it.lines.iter().any(|line| !line.hourly.is_zero()));
        reversal.costs.iter().for_each(|(key, units)| *charges.entry(*key).or_default() += units);
        let queued_by = hold.and_then(|id| self.waiter(id)).map(|waiter| waiter.signed.clone());
        Spends { lines, charges, reversal, queued_by, accrued_since: accruing.map(|billing| billing.since) }
    }

    /// After the counters. The spends were made at `time`, which is earlier than the event's for an accrual.
    pub(crate) fn record_spends(&mut self, event: &Event, spends: Spends, time: LogTime) {
        let Spends { mut lines, charges, reversal, queued_by, .. } = spends;
        let Reversal { lots, mut receipt, .. } = reversal;

        lots.into_iter().for_each(|(place, lots)| self.set_lots(place, lots));
        lines.retain(|_, units| *units > 0);
        if !self.has(rules::RECEIPTS) {
            receipt.claims.extend(self.add_old_lots(event, &lines, &charges, time));
        }
        let Some(hold) = event.hold() else { return };
        if self.live_hold(hold).is_none() {
            return self.set_receipt(hold, Default::default());
        }
        let payer = event.cause.request().map(|(.., actor)| actor).or(queued_by.as_ref());
        if let Some(actor) = payer.filter(|_| !lines.is_empty() && self.has_auth()) {
            receipt.payers.push(Identity::of(actor).1.principal.into());
            receipt.payers.dedup();
            receipt.payers.truncate(2);
        }
        receipt.claims = self.live_claims(hold, &receipt.claims);
        self.set_receipt(hold, receipt);
    }

    pub(super) fn note_reversal(&mut self, Reversal { notes, unknown, .. }: &Reversal) {
        for (&(scope, budget), text) in notes {
            self.note(scope, format!("{} {}: {text}", self.scope(scope).path, self.resource(budget).name));
        }
        unknown.iter().for_each(|(place, units)| self.note_unknown(*place, *units));
    }

    fn note_unknown(&mut self, place @ (scope, budget): Place, units: i128) {
        let resource = self.resource(budget);
        let amount = Amount::zero(resource.decimals).total(units);
        let is_metered = self
            .path_up(scope)
            .filter_map(|above| above.quota(budget))
            .any(|quota| quota.meter().period.is_some());
        let matters = is_metered
            || self.money.old_lots().contains_key(&place)
            || !self.tariff().flows(scope, budget, amount, self.time).is_empty();
        if units > 0 && matters {
            let text = format!(
                "the price and the periods of {amount} {} at {} are not on record, so less cost and period use may have \
                 been returned than was charged",
                resource.name,
                self.scope(scope).path
            );
            self.note(scope, text);
        }
    }

    pub(super) fn set_receipt(&mut self, hold: HoldId, receipt: Commits) {
        let receipt = Some(receipt).filter(|receipt| *receipt != Commits::default());
        if self.money.receipts().get(&hold) != receipt.as_ref() {
            self.mark(RowKey::Receipt(hold));
            self.money.set_receipt(hold, receipt);
        }
    }
}
