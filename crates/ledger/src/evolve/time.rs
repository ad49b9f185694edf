//! Folding what concerns time: meters, prices, billings and bookings.

use std::collections::{BTreeMap, BTreeSet};

use crate::command::{CountDenials, MAX_COUNTED};
use crate::decide::quota_name;
use crate::event::{EventLine, PriceListed};
use crate::money::{Billing, PriceEntry, PriceKey, row_number, with_step};
use crate::pool::{BookedLine, Booking};
use crate::state::{Row, RowKey};
use crate::tree::Metering;
use crate::{
    Body, Cause, Event, HoldId, HoldLine, HoldState, LogTime, Place, Quota, Rejection, ResourceId,
    ResourceKind, ScopeId, State, rules,
};

/// By account, the units that an event charges after they had been accruing.
pub(crate) type Settled = BTreeMap<Place, i128>;

impl State {
    pub(crate) fn fold_timed(&mut self, event: &Event) {
        match &event.body {
            Body::Consumed(spend) => {
                if let Some(hold) = spend.hold {
                    self.settle(event, hold, None, HoldState::Committed);
                } else if let Some(expired) = event.details.actual_of {
                    self.settle_late(event, expired);
                }
                self.count_overruns(&spend.overruns);
            }
            Body::QuotaReset { scope, resource, used, version } => {
                self.change_quota(*scope, *resource, event.time, *version, |quota| {
                    quota.reset(event.time, used.clamped(0));
                });
            }
            Body::DenialsCounted { counts } => {
                for (touched, (_, count)) in event.touched.iter().zip(counts) {
                    self.record_denials((touched.scope, touched.resource), *count);
                }
                // Those of deleted quotas can never be recorded.
                let mut unrecorded = std::mem::take(&mut self.unrecorded_denials);
                unrecorded.retain(|place, _| self.has_quota(*place));
                self.unrecorded_denials = unrecorded;
            }
            Body::PriceSet { key, step, .. } => {
                self.write(Row::Price(*key, with_step(self.money.price_steps(*key, None), *step)));
                let affected = self.has(rules::SCOPED_REPRICING).then(|| self.priced_through(key.resource));
                self.settle_by(
                    step.from,
                    key.scope.filter(|_| self.has(rules::SCOPED_REPRICING)),
                    affected.as_ref(),
                    |state, line| {
                        state.tariff().next_change(line.scope, line.resource, step.from) == Some(step.from)
                    },
                );
            }
            Body::BookingCreated { id, lines, windows, purpose, lapse_after_ms } => {
                let (.., actor) = event.cause.request().expect("nothing is booked by time");
                let actor = self.plain_actor(actor);
                let line = |line: &EventLine| BookedLine {
                    scope: line.scope,
                    resource: line.resource,
                    amount: line.held,
                };
                let booking = Booking {
                    id: *id,
                    lines: lines.iter().map(line).collect(),
                    windows: windows.clone(),
                    purpose: purpose.clone(),
                    actor,
                    lapse_after_ms: *lapse_after_ms,
                    claimed: false,
                    holds: Default::default(),
                };
                self.write(Row::Booking(booking));
            }
            Body::BookingExtended { id, window, .. } => {
                self.mark(RowKey::Booking(*id));
                let mut booking = self.bookings[id].clone();
                booking.windows[0] = *window;
                self.set_booking(*id, Some(booking));
            }
            Body::BookingEnded { id, windows_left, .. } => {
                let before = &self.bookings[id];
                let rest = || Booking {
                    windows: before.windows[1..].to_vec(),
                    claimed: false,
                    holds: Default::default(),
                    ..before.clone()
                };
                let after = (*windows_left > 0).then(rest);
                self.mark(RowKey::Booking(*id));
                self.set_booking(*id, after);
            }
            // These are all in their cost and in what they touched.
            Body::Refunded { .. } | Body::Accrued { .. } | Body::BudgetExhausted { .. } => {}
            body => unreachable!("{body:?} is folded elsewhere"),
        }
    }

    pub(crate) fn fold_billing_and_draw(&mut self, event: &Event) {
        let Some(hold) = event.hold() else { return };
        if let Some(cost) = event.details.cost.as_ref()
            && cost.billing.as_ref() != self.billing(hold)
        {
            self.mark(RowKey::Billing(hold));
            self.set_billing(hold, cost.billing.clone());
        }
        if let Some(booking) = event.details.booking {
            self.set_draw(booking, hold, true);
        }
    }

    /// Before the event is folded.
    #[inline]
    pub(crate) fn metering(&self, event: &Event) -> Metering {
        let now = event.time;
        let metering = match &event.body {
            Body::Consumed(spend)
                if let Some(lease) = spend.hold.filter(|id| self.hold_flags(*id).lease)
                    && let Some(lease) = self.live_hold(lease).filter(|lease| lease.is_expired(now)) =>
            {
                return Metering::expired(self, now, lease);
            }
            Body::Consumed(spend) if spend.hold.is_none() => {
                Metering::spending(self, now, event.details.spent_at)
            }
            Body::Reserved(_)
            | Body::LeaseReported { .. }
            | Body::Consumed(_)
            | Body::Committed { .. }
            | Body::Resized { .. }
            | Body::CostStarted { .. }
            | Body::Renewed { .. } => Metering::taking(now),
            Body::Expired { hold, .. } => {
                return Metering::expired(self, now, self.live_hold(*hold).expect("what expires is live"));
            }
            Body::Refunded { spent_at, .. } => Metering::refund(self, now, *spent_at),
            Body::Accrued { through, .. } => Metering::accrued(*through),
            Body::BudgetExhausted { at, .. } => Metering::passive(*at),
            Body::ScopeMoved { .. } => Metering::moving(now),
            Body::QuotaSet { scheduled: Some(_), .. }
            | Body::ScheduleFailed { .. }
            | Body::OverrideSwitched { .. }
            | Body::ClockEnded { .. }
            | Body::TransferReturned { asked: None, .. } => Metering::passive(self.effective_time(now)),
            Body::Credit(_) | Body::Increase(_) if event.cause == Cause::Time => {
                Metering::passive(self.effective_time(now))
            }
            _ => Metering::passive(now),
        };
        let takes_back = event.touched.iter().any(|touched| touched.used_change.is_sign_negative());
        let hold = event.hold().filter(|_| takes_back).and_then(|id| self.live_hold(id));
        hold.map_or(metering, |hold| metering.of_hold(self, hold))
    }

    /// Before the event is folded.
    #[inline]
    pub(crate) fn settled_by(&self, event: &Event) -> Settled {
        let mut settled = Settled::new();
        if let Some(billing) =
            event.details.cost.as_ref().and(event.hold()).and_then(|hold| self.billing(hold))
        {
            for line in billing.lines.iter().filter(|_| !billing.prepaid) {
                for scope in self.path_up(line.key.scope) {
                    *settled.entry((scope.id, line.key.budget)).or_default() +=
                        billing.accrued(line, event.time).0;
                }
            }
        }
        settled
    }

    /// After the counters: notes which budgets are dry, and when the others will be.
    #[inline]
    pub(crate) fn fold_exhaustion(&mut self, event: &Event, metering: Metering) {
        if self.money.prices().is_empty() && self.money.burns().is_empty() {
            return;
        }
        let is_told = matches!(&event.body, Body::BudgetExhausted { .. });
        for touched in &event.touched {
            let (scope, budget) = (touched.scope, touched.resource);
            // An accrual through a boundary belongs to the period that ends; the estimate that it frees, to the next.
            let frees = || {
                self.has(rules::EXACT_PERIODS)
                    && matches!(&event.body, Body::Accrued { .. })
                    && touched.used_change < -touched.held_change
            };
            let dry = self.scope(scope).quota(budget).map(Quota::meter).filter(|meter| meter.exhausted);
            let period = dry.and_then(|meter| meter.period);
            let boundary = period
                .map(|period| period.start)
                .filter(|start| frees() && *start == metering.at.saturating_add(1));
            let at = boundary.unwrap_or(metering.at);
            // What is settled late, for an earlier period, says nothing of the one that ran dry.
            let was_dry = dry.is_some() && period.is_none_or(|period| at >= period.start);
            let has_room = || {
                self.room_for_accrual(scope, budget, at)
                    .is_none_or(|room| room > self.accruing(scope, budget, at.saturating_add(1)))
            };
            if is_told || was_dry && has_room() {
                self.change_account(scope, budget, |account| {
                    let quota = account.quota.as_mut().expect("what runs dry has a quota");
                    quota.meter_mut().exhausted = is_told;
                    quota.tidy();
                });
            }
            self.watch_exhaustion(scope, budget);
        }
    }

    /// Has every live hold with such a line settled at a time, so that it is priced anew.
    fn settle_by(
        &mut self,
        time: LogTime,
        within: Option<ScopeId>,
        resources: Option<&BTreeSet<ResourceId>>,
        is_affected: impl Fn(&Self, &HoldLine) -> bool,
    ) {
        // A billable line is counted in an account, so a new tenant needs no search.
        if within
            .is_some_and(|scope| self.scope(scope).accounts().iter().all(|account| account.taken().is_zero()))
        {
            return;
        }
        let holds = self
            .holds_with(
                within,
                |id| resources.is_none_or(|resources| resources.contains(&id)),
                |line| self.is_billable(line) && is_affected(self, line),
            )
            // A lease keeps its price until its next report.
            .filter(|hold| !hold.is_expired(time) && !self.hold_flags(hold.id).lease);
        for (id, prepaid) in holds.map(|hold| (hold.id, hold.expires_at.is_some())).collect::<Vec<_>>() {
            let unpriced = || Billing { since: self.time, due: None, prepaid, lines: Vec::new() };
            let mut billing = self.billing(id).cloned().unwrap_or_else(unpriced);
            billing.due = Some(billing.due.map_or(time, |due| due.min(time)));
            self.write(Row::Billing(id, billing));
        }
    }

    /// A budget has new boundaries, at which what accrues below it must be settled.
    pub(crate) fn settle_within(&mut self, scope: ScopeId, budget: ResourceId, at: LogTime) {
        if self.money.prices().keys().any(|key| key.budget == budget) {
            self.settle_by(at, Some(scope), None, |state, line| state.is_accruing(line, at));
        }
    }

    fn is_accruing(&self, line: &HoldLine, at: LogTime) -> bool {
        self.resource(line.resource).kind == ResourceKind::Capacity
            && !self.tariff().flows(line.scope, line.resource, line.live(), at).is_empty()
    }

    /// Other prices and periods may hold at a scope's new place.
    pub(crate) fn reprice_moved(&mut self, scope: ScopeId) {
        if !self.money.prices().is_empty() {
            self.settle_by(self.time, Some(scope), None, |state, line| state.money.is_priced(line.resource));
        }
    }

    pub(crate) fn drop_prices(&mut self, keys: Vec<PriceKey>) {
        for key in keys {
            self.mark(RowKey::Price(key));
            self.mark_price_list(key);
            self.money.set_price(key, None);
        }
    }

    /// The holds at or below a scope that may be counted in the burns or timelines above it.
    pub(crate) fn timed_holds_within(&self, scope: ScopeId) -> Vec<HoldId> {
        if self.money.burns().is_empty() && self.bookings.is_empty() {
            return Vec::new();
        }
        self.holds_within(scope).map(|hold| hold.id).collect()
    }

    pub(crate) fn add_timed_holds(&mut self, holds: &[HoldId], sign: i128) {
        for &hold in holds {
            self.bookings.add_to_timelines((&self.tree, &self.holds, &self.pool), hold, sign);
            if let Some(billing) = self.billing(hold).cloned() {
                self.add_burn(&billing, sign);
            }
        }
    }

    /// A hold is about to be closed.
    #[inline]
    pub(crate) fn end_draw(&mut self, hold: HoldId) {
        if let Some(booking) = self.booking_of(hold).map(|booking| booking.id) {
            self.set_draw(booking, hold, false);
        }
    }

    /// The quotas of a denial, if each of them counts denials instead of recording them.
    pub(crate) fn counting_quotas(&self, rejection: &Rejection) -> Option<Vec<Place>> {
        let Rejection::Denied(blocking) = rejection else { return None };
        let places = blocking.iter().map(|blocking| {
            let (scope, resource) =
                (self.scope_at(&blocking.quota.scope)?, self.resource_id(&blocking.quota.resource)?);
            scope.quota(resource)?.policy.timing().count_denials.then_some((scope.id, resource))
        });
        places.collect()
    }

    pub(crate) fn count_denial(&mut self, denial: &Rejection) {
        let mut places = self.counting_quotas(denial).unwrap_or_default();
        places.sort_unstable();
        places.dedup();
        places.into_iter().for_each(|place| *self.unrecorded_denials.entry(place).or_default() += 1);
    }

    fn has_quota(&self, (scope, resource): Place) -> bool {
        self.account(scope, resource).is_some_and(|account| account.quota.is_some())
    }

    fn record_denials(&mut self, (scope, resource): Place, count: u64) {
        self.change_account(scope, resource, |account| {
            let meter = account.quota.as_mut().expect("what denies has a quota").meter_mut();
            meter.denials = meter.denials.saturating_add(count);
        });
        let unrecorded = &mut self.unrecorded_denials;
        if let Some(left) = unrecorded
            .remove(&(scope, resource))
            .and_then(|all| all.checked_sub(count))
            .filter(|left| *left > 0)
        {
            unrecorded.insert((scope, resource), left);
        }
    }

    /// The command that records the next of the denials that have no event; `None` without any.
    pub fn unrecorded_denials(&self) -> Option<CountDenials> {
        let live = self.unrecorded_denials.iter().filter(|(place, _)| self.has_quota(**place));
        let counts = live
            .take(MAX_COUNTED)
            .map(|((scope, resource), count)| (quota_name(self, self.scope(*scope), *resource), *count));
        CountDenials::new(counts.collect()).ok().filter(|command| !command.counts().is_empty())
    }

    /// The periods that an event turns may still get accruals from the backlog.
    #[inline]
    pub(crate) fn turn_before_backlog(&mut self, event: &Event, at: LogTime) {
        if !self.has_backlog(at) {
            return;
        }
        for touched in &event.touched {
            let quota =
                self.account(touched.scope, touched.resource).and_then(|account| account.quota.as_ref());
            let turned = quota.filter(|quota| quota.has_turned(at)).and_then(|quota| quota.period_at(at));
            if turned.is_some_and(|period| self.has_backlog(period.start)) {
                self.change_account(touched.scope, touched.resource, |account| {
                    account.quota.iter_mut().for_each(|quota| quota.turn_provisionally(at));
                });
            }
        }
    }

    pub(crate) fn fold_price_listed(&mut self, PriceListed { key, labels, step, .. }: &PriceListed) {
        if !self.money.prices().contains_key(key) {
            self.write(Row::Price(*key, Vec::new()));
        }
        let position = self.money.entry_position(*key, labels);
        let entry = PriceEntry {
            labels: labels.clone(),
            steps: with_step(self.price_steps(*key, Some(labels)), *step),
        };
        self.mark(RowKey::PriceEntry(*key, row_number(position)));
        self.money.put_price_entry(*key, row_number(position), entry);
    }

    /// Last first, so that a rollback appends them in order.
    fn mark_price_list(&mut self, key: PriceKey) {
        (0..row_number(self.price_entries(key).len()))
            .rev()
            .for_each(|number| self.mark(RowKey::PriceEntry(key, number)));
    }

    /// Lots do not record the windows of caps. So a cap above other scopes is freed only for a spend that has an earlier
    /// time than its reversal, and that the quota's period counted.
    #[inline]
    pub(crate) fn metering_at(
        &self,
        (scope, resource): (ScopeId, ResourceId),
        mut metering: Metering,
    ) -> Metering {
        let now = metering.at;
        metering.reversed_from.take_if(|time| {
            let scope = self.scope(scope);
            !scope.children.is_empty()
                && (*time >= now || scope.quota(resource).is_none_or(|quota| quota.meter().period.is_none()))
        });
        metering
    }
}
