//! Prices and accruals, at the arithmetic of the cluster version.

use super::State;
use crate::money::{
    Billed, Billing, COST, ChargeId, ChargeLine, CostKey, CreditKind, Customer, PriceKey, Size, Tariff,
    step_at,
};
use crate::tree::Enforcement;
use crate::value::{MAX_TOTAL, Path, SMALL_GROWTH, rules};
use crate::{
    Amount, HoldLine, Labels, LogTime, PackedHold, Place, ResourceId, ResourceKind, Revision, Scope, ScopeId,
};

impl State {
    /// Whether a command may raise a total by so many units. Each level gets half the range of the one above: no
    /// tenant can fill its parent's counter, and a root keeps room for small growth and for costs that time adds.
    #[inline]
    pub(crate) fn admits_growth(&self, scope: &Scope, resource: ResourceId, units: i128) -> bool {
        if units <= SMALL_GROWTH {
            return true;
        }
        let taken = scope.account(resource).map_or(0, |account| {
            // Refunds and moves can leave a period above the lifetime total.
            let period = account.quota.as_ref().and_then(|quota| quota.meter().period);
            period.map_or(account.used, |period| period.used.max(account.used)).units() + account.held.units()
        });
        let total =
            taken.saturating_add(self.money.century_of_accrual(scope.id, resource)).saturating_add(units);
        total <= MAX_TOTAL >> scope.path.segments().count()
    }

    /// The id that the charge of an event has.
    pub fn charge_id(&self, revision: Revision) -> ChargeId {
        revision.saturating_add(self.epoch_at(revision).hold_offset())
    }

    /// The same for a spend that is its own receipt, unless it may predate receipts.
    pub fn plain_charge_id(&self, revision: Revision) -> Option<ChargeId> {
        (self.has(rules::RECEIPTS) && revision > self.money.charge_floor()).then(|| self.charge_id(revision))
    }

    pub fn is_customer(&self, scope: ScopeId) -> bool {
        self.money.enrollment_of(&self.tree, scope).is_some()
    }

    pub(crate) fn has_zero_limit(&self, place: Place) -> bool {
        self.quota_at(place).and_then(|quota| quota.policy.effective()).is_some_and(Amount::is_zero)
    }

    /// The kind of a new credit. Below a prepaid limit it is an allotment, since that limit needs a payment anyway.
    pub(crate) fn credit_kind(
        &self,
        (scope, resource): Place,
        is_seller: impl Fn(ScopeId) -> bool,
    ) -> CreditKind {
        let Some((customer, _)) =
            self.money.customer_of(&self.tree, scope).filter(|_| self.has(rules::PAY_ONCE))
        else {
            return CreditKind::Plain;
        };
        let budgets = [Some(resource), self.tree.last_resource(COST)];
        let mut higher = self.path_up(scope).skip(1).take_while(|above| self.is_within(above.id, customer));
        let is_below_prepaid =
            higher.any(|above| budgets.iter().flatten().any(|it| self.has_zero_limit((above.id, *it))));
        if scope == customer || !is_below_prepaid && is_seller(customer) {
            CreditKind::Payment
        } else {
            CreditKind::Allotment
        }
    }

    /// Whether the statement of a month is issued.
    pub(crate) fn is_closed(&self, billed: Billed) -> bool {
        self.money.customer(&self.tree, billed.customer).is_none_or(|it| billed.month < it.next)
    }

    /// The part of a line of a charge that was refunded or corrected by name.
    pub fn refunded_of(&self, line: &ChargeLine) -> Size {
        self.money.reversed().get(&(line.revisions.0, line.place())).map(|it| it.size).unwrap_or_default()
    }

    /// The path and the ancestors of a customer, or its last ones.
    pub(crate) fn whereabouts(&self, id: ScopeId, customer: &Customer) -> (Path, Vec<ScopeId>) {
        let present =
            || (self.scope(id).path.clone(), self.path_up(id).skip(1).map(|above| above.id).collect());
        customer.deleted.clone().unwrap_or_else(present)
    }

    /// A scope itself, or the nearest live ancestor of a deleted customer.
    pub(crate) fn home_of_customer(&self, id: ScopeId) -> Option<ScopeId> {
        let deleted = self.money.customers().get(&id).and_then(|customer| customer.deleted.as_ref());
        let mut chain =
            [id].into_iter().chain(deleted.into_iter().flat_map(|(_, above)| above.iter().copied()));
        chain.find(|scope| self.find_scope(*scope).is_some())
    }

    /// Whether labels give a line another price than it has without them.
    pub(crate) fn is_priced_by_label(&self, key: CostKey, labels: &Labels, time: LogTime) -> bool {
        let price = |tariff: Tariff<'_>| tariff.price(key.scope, key.priced, key.budget, time);
        self.has_price_list(key.priced) && price(self.tariff_for(labels)) != price(self.tariff())
    }

    /// Whether a line has a price in `cost_usd` under some labels.
    pub(crate) fn is_ever_priced(&self, (scope, resource): Place, time: LogTime) -> bool {
        let Some(budget) = self.tree.last_resource(COST) else { return false };
        // The entry without labels is a requirement.
        let has_list = |scope| {
            self.money
                .price_entries(PriceKey { resource, scope, budget })
                .iter()
                .any(|it| !it.labels.is_empty())
        };
        self.tariff().price(scope, resource, budget, time).is_some()
            || [None].into_iter().chain(self.path_up(scope).map(|scope| Some(scope.id))).any(has_list)
    }

    pub(crate) fn has_markup(&self, scope: ScopeId, now: LogTime) -> bool {
        self.tree
            .last_resource(COST)
            .is_some_and(|cost| self.money.markup_at(&self.tree, (scope, cost), now).is_some())
    }

    /// Whether a price is required for a line, and none applies.
    pub(crate) fn lacks_price(
        &self,
        scope: ScopeId,
        resource: ResourceId,
        labels: &Labels,
        now: LogTime,
    ) -> bool {
        let Some(budget) = self.tree.last_resource(COST).filter(|cost| *cost != resource) else {
            return false;
        };
        if !self.has_price_list(resource)
            || self.tariff_for(labels).price(scope, resource, budget, now).is_some()
        {
            return false;
        }
        self.requirement_on_path((scope, resource), budget, now).unwrap_or_else(|| {
            let keys = self.price_keys_on_path((scope, resource), budget);
            self.has(rules::UNLISTED_LABELS_REFUSED)
                && keys.filter_map(|key| self.money.price_list(key)).any(|list| list.prices_by_label(now))
        })
    }

    fn price_keys_on_path(
        &self,
        (scope, resource): Place,
        budget: ResourceId,
    ) -> impl Iterator<Item = PriceKey> {
        let scopes = [None].into_iter().chain(self.path_up(scope).map(|scope| Some(scope.id)));
        scopes.map(move |scope| PriceKey { resource, scope, budget })
    }

    /// As [`Self::declares_required`] for a whole path, on which a requirement wins.
    pub(crate) fn requirement_on_path(&self, place: Place, budget: ResourceId, now: LogTime) -> Option<bool> {
        self.price_keys_on_path(place, budget).filter_map(|key| self.declares_required(key, now)).max()
    }

    /// `true` where a price is declared required, and `false` where it is declared optional.
    pub(crate) fn declares_required(&self, key: PriceKey, now: LogTime) -> Option<bool> {
        Some(step_at(self.price_steps(key, Some(&Labels::default())), now)?.amount.is_some())
    }

    #[inline]
    pub(crate) fn tariff(&self) -> Tariff<'_> {
        let Self { tree, money, .. } = self;
        Tariff { tree, money, width: self.width(), set: None, moved: None, labels: None }
    }

    /// With the prices for these labels. Only lines of a budget have such prices.
    #[inline]
    pub(crate) fn tariff_for<'a>(&'a self, labels: &'a Labels) -> Tariff<'a> {
        Tariff { labels: Some(labels), ..self.tariff() }
    }

    /// The live holds with a line at or below a scope that cost something.
    pub fn billed_holds(&self, scope: ScopeId) -> impl Iterator<Item = (&PackedHold, &Billing)> {
        let holds = (!self.money.billings().is_empty())
            .then(|| self.holds_with(Some(scope), |resource| self.money.is_priced(resource), |_| true));
        holds.into_iter().flatten().filter_map(|hold| Some((hold, self.billing(hold.id)?)))
    }

    /// Whether a line can cost something from now on.
    pub(crate) fn is_billable(&self, line: &HoldLine) -> bool {
        !line.held.is_zero() || self.resource(line.resource).kind == ResourceKind::Capacity
    }

    /// The units that an account has left at a time, before what is accruing; `None` when nothing limits it.
    pub(crate) fn room_for_accrual(&self, scope: ScopeId, budget: ResourceId, time: LogTime) -> Option<i128> {
        let account = self.account(scope, budget)?;
        let quota =
            account.quota.as_ref().filter(|quota| quota.policy.terms().enforcement != Enforcement::Off)?;
        let used = quota.period_at(time).map_or(account.used, |period| period.used);
        Some(quota.ceiling_in(self, time)?.amount.units() - used.units() - account.held.units())
    }

    #[inline]
    pub(crate) fn accruing(&self, scope: ScopeId, budget: ResourceId, now: LogTime) -> i128 {
        self.money.accruing(scope, budget, now, self.width())
    }

    pub fn admits_less_than_headroom(&self) -> bool {
        !self.money.cap_counters().is_empty() || !self.is_plain()
    }

    /// Whether it has no price and no booking. Every lease has a billing, priced or not.
    pub(crate) fn is_plain(&self) -> bool {
        let Self { money, bookings, holds, .. } = self;
        money.prices().is_empty() && bookings.is_empty() && money.billings().len() <= holds.all_leases()
    }
}
