//! Promises to users, checked from events and readable figures alone, whatever the commands and their values.

use std::collections::BTreeMap;

use quorate_ledger::access::{Identity, Permission, SYSTEM};
use quorate_ledger::event::QueueChange;
use quorate_ledger::money::CostKey;
use quorate_ledger::pool::NoticeCause;
use quorate_ledger::tree::{Planned, Rule};
use quorate_ledger::{
    Body, Command, Event, HoldId, LogTime, Rejection, Request, ResourceId, ScopeId, State, command, preview,
};
use rust_decimal::Decimal;

use super::money::{predates_period, raises_decimals};

pub type Place = (ScopeId, ResourceId);

/// Stands for a balance that the events do not tell.
const UNKNOWN: i128 = i128::MAX / 1024;

/// Amounts are units of their resource.
#[derive(Default)]
pub struct Journal {
    paid: BTreeMap<CostKey, i128>,
    /// By quota and spender: its part of the current period, or more.
    counted: BTreeMap<(Place, ScopeId), i128>,
    has_forced: bool,
    /// By root: when its queue has asked for a tick.
    ticks: BTreeMap<ScopeId, Option<LogTime>>,
    /// The victims whose notice an outage delayed, with its end.
    delayed: BTreeMap<HoldId, LogTime>,
}

pub fn units(state: &State, resource: ResourceId, number: Decimal) -> i128 {
    number.mantissa() * 10i128.pow(u32::from(state.resource(resource).decimals) - number.scale())
}

fn period_use(state: &State, (scope, resource): Place, time: LogTime) -> Option<i128> {
    Some(state.account(scope, resource)?.quota.as_ref()?.period_at(time)?.used.units())
}

/// The change of each scope's own use, without that of its children.
fn spenders(state: &State, event: &Event) -> BTreeMap<Place, i128> {
    let mut own = BTreeMap::new();
    for touched in &event.touched {
        let change = units(state, touched.resource, touched.used_change);
        for (scope, sign) in state.path_up(touched.scope).zip([1, -1]) {
            *own.entry((scope.id, touched.resource)).or_default() += sign * change;
        }
    }
    own
}

impl Journal {
    /// Folds an event into the state. The laws hold from version 14 on.
    pub fn follow(&mut self, state: &mut State, event: &Event) {
        self.note_force(event);
        self.note_outage(state, event);
        if state.version() < 14 {
            // Version 13 lets a change of a quota break a booking. A restore reaches it without an upgrade.
            self.has_forced |= state.version() == 13;
            return state.evolve(event);
        }
        check_cut(state, event);
        self.check_cost(state, event);
        let is_mixed = match &event.body {
            Body::Resized { hold, .. } | Body::Released { hold, .. } => {
                state.live_hold(*hold).unwrap().lines.len() > 1
            }
            _ if raises_decimals(event) => {
                self.paid.values_mut().chain(self.counted.values_mut()).for_each(|units| *units = UNKNOWN);
                return state.evolve(event);
            }
            _ => false,
        };
        let is_move = matches!(event.body, Body::ScopeMoved { .. });
        let own = if is_move { BTreeMap::new() } else { spenders(state, event) };
        let places = event.touched.iter().map(|touched| (touched.scope, touched.resource));
        let before: Vec<_> = places.map(|place| (place, period_use(state, place, event.time))).collect();
        let counts_now =
            event.cause.request().is_some() && (is_move || own.values().any(|units| *units != 0));
        state.evolve(event);
        for (place, before) in before {
            if predates_period(state, event, place) {
                continue;
            }
            let own = || {
                own.iter()
                    .filter(|(spender, _)| spender.1 == place.1)
                    .map(|(spender, units)| (spender.0, *units))
            };
            if before == Some(0)
                && counts_now
                && state.scope(place.0).quota(place.1).unwrap().policy.timing().period.is_some()
            {
                self.counted.retain(|(quota, _), _| *quota != place);
            }
            let mut spent = 0;
            for (spender, units) in own().filter(|(spender, _)| state.is_within(*spender, place.0)) {
                let counted = self.counted.entry((place, spender)).or_default();
                *counted = if is_mixed { UNKNOWN } else { *counted + units.max(0) };
                spent += units.max(0);
            }
            let Some((before, after)) =
                before.zip(period_use(state, place, event.time)).filter(|_| counts_now && !is_mixed)
            else {
                continue;
            };
            let refunds: Vec<_> = own().filter(|(_, units)| *units < 0).collect();
            let most = refunds
                .iter()
                .map(|(spender, units)| {
                    (-units).min(self.counted.get(&(place, *spender)).copied().unwrap_or(0))
                })
                .sum();
            let freed = before + spent - after;
            assert!((0..=most).contains(&freed), "{place:?} frees {freed} of at most {most}: {event:#?}");
            if let [(spender, _)] = refunds[..] {
                *self.counted.entry((place, spender)).or_default() -= freed;
            }
        }
    }

    /// No scope gets more cost back for a resource than it paid for it.
    fn check_cost(&mut self, state: &State, event: &Event) {
        for charge in event.details.cost.iter().flat_map(|cost| &cost.charges) {
            let paid = self.paid.entry(charge.key).or_default();
            *paid += units(state, charge.key.budget, charge.amount);
            assert!(*paid >= 0, "more cost is returned than was paid: {event:#?}");
        }
    }

    fn note_force(&mut self, event: &Event) {
        let is_told = |grant: quorate_ledger::Grant| {
            !grant.details().parts.is_empty()
                || grant.details().warnings.iter().any(|it| it.rule == Rule::Booked)
        };
        self.has_forced |= event.verdict().is_ok_and(is_told);
    }

    /// Time that jumps over a tick is an outage. The notices that were due then still run in full.
    fn note_outage(&mut self, state: &State, event: &Event) {
        match &event.body {
            Body::QueueScanned(scan) => drop(self.ticks.insert(scan.root, scan.progress.retry_at)),
            Body::Queue(queue) if event.cause.request().is_none() => {
                if let QueueChange::Preempted { until, cause: Some(NoticeCause::Booking), .. } = queue.change
                    && let Some(root) = state.path_up(queue.lines[0].scope).last()
                    && self
                        .ticks
                        .get(&root.id)
                        .copied()
                        .flatten()
                        .is_some_and(|due| due.saturating_add(1000) < event.time)
                {
                    self.delayed.insert(queue.hold, until);
                }
            }
            _ => {}
        }
    }

    /// An open booking can be drawn in full, unless a command was forced and told that it breaks one.
    pub fn check_bookings(&self, state: &mut State, now: LogTime) {
        let open = state
            .bookings_from(0)
            .filter(|it| !self.has_forced && it.holds.is_empty() && it.windows[0].start <= now);
        for booking in open.cloned().collect::<Vec<_>>() {
            let booked = &booking.lines[0];
            let (scope, resource) =
                (state.scope(booked.scope).path.clone(), state.resource(booked.resource).name.clone());
            let line = command::Line {
                scope,
                resource: resource.clone(),
                amount: booked.amount.number(),
                minimum: None,
                if_sequence: None,
            };
            let reserve = command::Reserve::new(vec![line]).unwrap().drawing_on(booking.id).unwrap();
            let command = Command::from(command::Action::Reserve(reserve));
            let actor = Identity::named(if state.has_auth() { SYSTEM } else { "" }).sign("");
            let request =
                Request { id: Default::default(), fingerprint: [0; 16], actor, reason: "".into(), command };
            let Err(rejection) = preview(state, now, &request).outcomes.remove(0).verdict else { continue };
            let is_broken = match &*rejection {
                Rejection::Denied(all) => {
                    all.iter().filter(|it| it.quota.resource == resource && it.rule != Rule::Rate).any(|it| {
                        let place = (state.scope_at(&it.quota.scope).unwrap().id, booked.resource);
                        units(state, place.1, it.shortfall).max(1)
                            > late_units(state, &self.delayed, place) + spared_units(state, place)
                    })
                }
                other => matches!(other, Rejection::UnknownQuotas(_)),
            };
            assert!(!is_broken, "{booking:?} cannot be drawn: {rejection:?}");
        }
    }
}

/// The work of an overdue or delayed victim may still run, so a draw on its room would over-grant.
fn late_units(state: &State, delayed: &BTreeMap<HoldId, LogTime>, (scope, resource): Place) -> i128 {
    let late = state.victims().filter(|id| {
        let notice = state.preemptible(*id).unwrap().notice.unwrap();
        notice.is_overdue || delayed.get(id) == Some(&notice.until)
    });
    let lines = late.flat_map(|id| &state.live_hold(id).unwrap().lines);
    lines
        .filter(|it| it.resource == resource && state.is_within(it.scope, scope))
        .map(|it| it.live().units())
        .sum()
}

/// Version 15 is frozen, and preempts no hold within a guarantee, even in a pool that force has overdrawn.
fn spared_units(state: &State, (scope, resource): Place) -> i128 {
    let shares = state.subtree(scope).skip(1).filter_map(|team| state.pool_share(team.id, resource));
    let within = shares.filter(|share| state.version() < 16 && share.borrowed.is_zero());
    within.map(|share| share.preemptible.units()).sum()
}

/// A scheduled cut is not dropped for another limit, or for the terms of the old one.
fn check_cut(state: &State, event: &Event) {
    let Body::ScheduleFailed { scope, resource, id, rejection, .. } = &event.body else { return };
    let quota = state.scope(*scope).quota(*resource).unwrap();
    let item = quota.schedule().iter().find(|item| item.id == *id).unwrap();
    let Planned::Change { policy, fields } = &item.plan else { panic!("an override is dropped") };
    let limits = quota.policy.changed(policy, fields.as_deref()).effective().zip(quota.policy.effective());
    assert!(
        limits.is_none_or(|(new, old)| new >= old) || matches!(**rejection, Rejection::Uncountable(_)),
        "a cut is dropped: {event:#?}"
    );
}

/// The event of a tenant leaves at their paths the prices, credits, locks, alerts and limits that it may not change.
pub fn keeping_terms(state: &mut State, event: &Event, fold: impl FnOnce(&mut State)) {
    let rights = event
        .cause
        .request()
        .and_then(|(.., actor)| state.rights_of(&Identity::of(actor).1, event.time).ok());
    let Some(rights) = rights.filter(|rights| rights.is_confined() && state.version() >= 14) else {
        return fold(state);
    };
    // Either side may end a loan, which restores the limit of the other.
    if let Body::TransferReturned { asked: Some(side), .. } = &event.body
        && rights.may_change(Permission::Quotas, state.scope(*side).path.as_str())
    {
        return fold(state);
    }
    let terms = |state: &State| {
        let mut terms = Vec::new();
        for (key, steps) in state
            .prices_from(None)
            .filter(|(_, steps)| steps.last().is_some_and(|step| step.amount.is_some()))
        {
            terms.push(format!("{:?} {steps:?}", key.scope.map(|id| &state.scope(id).path)));
        }
        for (key, _) in state.prices_from(None) {
            let listed =
                state.price_entries(key).iter().filter(|entry| entry.steps.last().unwrap().amount.is_some());
            terms.extend(
                listed.map(|entry| format!("{:?} {entry:?}", key.scope.map(|id| &state.scope(id).path))),
            );
        }
        for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
            let path = scope.path.as_str();
            if scope.path.parent().is_none_or(|parent| !rights.at(parent.as_str()).has(Permission::Credits)) {
                let credits = state.wallets_at(scope.id).flat_map(|(at, budget)| state.credits(at, budget));
                terms.extend(credits.map(|credit| format!("{path} {:?}", credit.terms)));
            }
            let alerts = state.alerts_at(scope.id).filter(|_| !rights.at(path).has(Permission::Alerts));
            terms.extend(alerts.map(|alert| format!("{path} {alert:?}")));
            let quotas = scope.accounts().iter().filter_map(|account| account.quota.as_ref());
            for quota in quotas.filter(|_| !rights.may_change(Permission::Quotas, path)) {
                if quota.lock.is_some() || !rights.may_change(Permission::Scopes, path) {
                    terms.push(format!("{path} {:?}", (&quota.policy, &quota.lock, quota.schedule())));
                }
            }
        }
        terms
    };
    let before = terms(state);
    fold(state);
    assert_eq!(before, terms(state), "{event:#?}");
}
