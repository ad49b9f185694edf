//! Changes of policies and moves must leave guarantees their room. After a forced one, a change passes if it makes
//! nothing worse.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_base::reason;
use smallvec::SmallVec;

use super::pending::MAX_SEARCHED;
use crate::decide::Context;
use crate::decide::pool::firm::Cut;
use crate::decide::pool::forecast::{self, Forecast};
use crate::decide::pool::{booked, firm};
use crate::pool::{Demand, Loads, View};
use crate::tree::Planned;
use crate::{
    Amount, Body, LogTime, Place, Policy, Quota, Rejection, Revision, ScopeId, State, refusal, rules,
};

/// Bounds the work of a decision, which builds a scenario for each scheduled change that it reaches.
const MAX_CHANGES: usize = 8;

/// The needs of a place with their bounds, in units.
#[derive(Clone, Copy)]
struct Balance {
    /// The sum of the guarantees below.
    promised: i128,
    /// The bound on `promised`; the topmost limit needs none.
    guarantee: Option<i128>,
    /// The most by which the firm load will exceed a ceiling.
    firm_excess: i128,
    /// The lowest from now on.
    ceiling: Option<i128>,
}

pub(crate) struct Conflict {
    pub(crate) scope: ScopeId,
    yields_to_force: bool,
    rejection: Rejection,
}

impl Balance {
    fn guaranteed(self) -> i128 {
        self.promised.max(self.guarantee.unwrap_or(0))
    }

    fn conflict(self, before: Self, state: &State, (scope, resource): Place) -> Option<Conflict> {
        let worsened = |figures: fn(Self) -> (i128, Option<i128>)| {
            let excess = |(need, bound): (i128, Option<i128>)| bound.map_or(0, |bound| (need - bound).max(0));
            let (need, bound) = figures(self);
            let zero = state.zero(resource);
            bound
                .filter(|_| excess((need, bound)) > excess(figures(before)))
                .map(|bound| (zero.total(need), zero.total(bound)))
        };
        let (path, name) = (&state.scope(scope).path, &state.resource(resource).name);
        let is_cut = self.promised <= before.promised;
        let (problem, yields_to_force) = if let Some((need, bound)) =
            worsened(|it| (it.promised, it.guarantee))
        {
            (
                format!(
                    "the guarantees of {name} below {path} would add up to {need}, over its own of {bound}"
                ),
                is_cut,
            )
        } else if let Some((need, bound)) = worsened(|it| (it.guaranteed(), it.ceiling)) {
            (
                format!("{need} {name} would be guaranteed within {path}, over its ceiling of {bound}"),
                self.guaranteed() <= before.guaranteed(),
            )
        } else if self.firm_excess > before.firm_excess {
            (format!("firm holds or bookings within {path} would take {name} guaranteed to others"), true)
        } else {
            return None;
        };
        let advice = if yields_to_force {
            "lower them first, or force the change"
        } else {
            "lower a guarantee, or raise that bound first"
        };
        Some(Conflict {
            scope,
            yields_to_force,
            rejection: refusal(reason::GUARANTEE_CONFLICT, format!("{problem}; {advice}")),
        })
    }
}

/// A pool as it is or as it is scheduled to be, perhaps after one change.
#[derive(Clone)]
struct Scenario<'a> {
    cx: Context<'a>,
    /// Promised, firm, current and projected.
    loads: [Loads<'a>; 4],
    /// The quotas that differ from those of the state.
    quotas: BTreeMap<Place, Quota>,
    /// The time that it is of, or 0 for the present.
    from: LogTime,
    returned: Option<Revision>,
    /// A policy outlasts an override, and its guarantee may be scheduled to fall with a cut. Neither then binds it.
    is_of_policy: bool,
    /// Their paths are affected.
    changed: Vec<Place>,
}

impl<'a> Scenario<'a> {
    fn present(cx: Context<'a>) -> Self {
        Self {
            cx,
            loads: [View::Promised, View::Firm, View::Current, View::Projected]
                .map(|view| cx.state.loads(view)),
            quotas: BTreeMap::new(),
            from: 0,
            returned: None,
            is_of_policy: false,
            changed: Vec::new(),
        }
    }

    fn of_policies(cx: Context<'a>) -> Self {
        Self { is_of_policy: cx.state.has(rules::SCHEDULED_GUARANTEES), ..Self::present(cx) }
    }

    /// The tree of a place after the changes that are scheduled until a time.
    fn scheduled(self, place: Place, time: LogTime) -> Self {
        timed(self.cx.state, place).fold(Self { from: time, ..self }, |scenario, (place, quota)| {
            let later = scenario.quotas.get(&place).unwrap_or(quota).with_changes_until(time);
            scenario.replacing(place, later)
        })
    }

    /// The pool before and after a scheduled raise of a guarantee. A cut takes effect even if the changes before it are
    /// cancelled, so it cannot count on them.
    fn around_raise(cx: Context<'a>, body: &Body) -> Option<[Self; 2]> {
        let Body::QuotaScheduled { scope, resource, item, .. } = body else { return None };
        let (Planned::Change { policy, fields }, place) = (&item.plan, (*scope, *resource)) else {
            return None;
        };
        policy.sharing().guarantee.filter(|_| cx.state.has(rules::SCHEDULED_GUARANTEES))?;
        let before = Self::of_policies(cx).scheduled(place, item.start);
        let old = before.quota(place)?;
        let mut new = old.clone();
        new.replace_policy(old.policy.changed(policy, fields.as_deref()), item.start);
        let ceiling = |quota: &Quota| quota.assured().unwrap_or(i128::MAX);
        // If the changes before it are cancelled, it is checked again when it is due.
        let least = old.policy.sharing().guaranteed().min(cx.state.sharing_at(place).guaranteed());
        let is_raise = new.policy.sharing().guaranteed() > least && ceiling(&new) >= ceiling(old);
        let after = Self { changed: vec![place], ..before.clone().replacing(place, new) };
        is_raise.then_some([before, after])
    }

    /// The conflicts of a booking that counts on a scheduled cut of a guarantee, if that cut is cancelled.
    fn of_cancelled_cut(cx: Context<'a>, body: &Body) -> Option<Vec<Conflict>> {
        let &Body::ScheduleCancelled { scope, resource, id, .. } = body else { return None };
        let (state, place) = (cx.state, (scope, resource));
        if !state.has(rules::BOOKED_CUTS) || !state.bookings.is_booked(state.top_of(place)) {
            return None;
        }
        let mut uncut = state.quota_at(place)?.clone();
        let start = uncut.schedule().iter().find(|item| item.id == id)?.start;
        uncut.live_mut().schedule.retain(|item| item.id != id);
        let before = Self::of_policies(cx).scheduled(place, start);
        let after = before.clone().replacing(place, uncut.with_changes_until(start));
        // A raise that no longer fits is dropped, so a booking has to fit today's guarantees.
        let unscheduled = Self { from: start, ..Self::of_policies(cx) };
        let conflicts = state.places_up(place).filter_map(|above| {
            let old = before.balance(above);
            let firm_excess = after.balance(above).firm_excess.min(unscheduled.balance(above).firm_excess);
            Balance { firm_excess, ..old }.conflict(old, state, above)
        });
        Some(conflicts.collect())
    }

    fn replacing(mut self, place: Place, quota: Quota) -> Self {
        self.loads.iter_mut().for_each(|loads| loads.set_sharing(place, quota.policy.sharing()));
        self.quotas.insert(place, quota);
        self
    }

    fn quota(&self, place: Place) -> Option<&Quota> {
        self.quotas.get(&place).or_else(|| self.cx.state.quota_at(place))
    }

    fn with_quota(cx: Context<'a>, place: Place, quota: Quota) -> Self {
        Self { changed: vec![place], ..Self::present(cx).replacing(place, quota) }
    }

    fn with_policy(
        cx: Context<'a>,
        place: Place,
        new: &Policy,
        change: impl Fn(&Policy) -> Policy,
    ) -> Option<Self> {
        (new.sharing().guarantee.is_some() || cx.state.is_pooled(place)).then(|| {
            let mut quota = cx.state.quota_at(place).cloned().unwrap_or_else(Quota::inheriting);
            quota.replace_policy(change(&quota.policy), cx.now);
            Self { changed: vec![place], ..Self::of_policies(cx).replacing(place, quota) }
        })
    }

    /// `None` if a decision bears on no guarantee.
    fn after(cx: Context<'a>, body: &Body) -> Option<Self> {
        let state = cx.state;
        match body {
            Body::QuotaSet { scope, resource, policy, .. } => {
                Self::with_policy(cx, (*scope, *resource), policy, |_| policy.clone())
            }
            Body::QuotaScheduled { scope, resource, item, .. }
                if let Planned::Change { policy, fields } = &item.plan =>
            {
                Self::with_policy(cx, (*scope, *resource), policy, |it| it.changed(policy, fields.as_deref()))
            }
            &Body::QuotaDeleted { scope, resource, .. } => state
                .is_pooled((scope, resource))
                .then(|| Self::with_quota(cx, (scope, resource), Quota::inheriting())),
            Body::ScopeMoved { scope, to, .. } => {
                let (mut scenario, parent) = (Self::present(cx), state.scope_at(&to.parent()?)?.id);
                for (_, resource) in state.pool.resources_at(state.root_of(*scope)) {
                    scenario.loads.iter_mut().for_each(|loads| loads.set_parent((*scope, resource), parent));
                    scenario.changed.push((parent, resource));
                }
                Some(scenario)
            }
            body => {
                let changed = booked::changed(state, body, |place| state.is_pooled(place))?;
                Some(Self {
                    returned: changed.returned,
                    ..Self::with_quota(cx, changed.place, changed.quota)
                })
            }
        }
    }

    /// From the changed scopes up.
    fn places(&self) -> impl Iterator<Item = Place> {
        self.changed.iter().flat_map(|&(scope, resource)| {
            self.cx.state.path_up(scope).map(move |above| (above.id, resource))
        })
    }

    fn guaranteed(&self, place: Place) -> i128 {
        self.loads[0].at(place).max(self.quota(place).map_or(0, |it| it.policy.sharing().guaranteed()))
    }

    fn cuts(&self, place: Place, quota: &Quota) -> SmallVec<Cut, 1> {
        let (state, guaranteed) = (self.cx.state, self.guaranteed(place));
        if !self.is_of_policy || quota.schedule().is_empty() {
            return firm::cuts(state, place, quota, self.returned);
        }
        let is_matched = |(index, cut): &(usize, Cut)| {
            (1..=MAX_CHANGES).contains(index)
                && guaranteed > cut.ceiling
                && self.clone().scheduled(place, cut.from).guaranteed(place) <= cut.ceiling
        };
        let cuts = firm::cuts(state, place, &without_overrides(quota), self.returned).into_iter().enumerate();
        cuts.filter(|it| !is_matched(it)).map(|(_, cut)| cut).collect()
    }

    fn balance(&self, place: Place) -> Balance {
        let (state, quota) = (self.cx.state, self.quota(place));
        let cuts = quota.map(|quota| self.cuts(place, quota)).unwrap_or_default();
        let guarantee = quota
            .and_then(|quota| quota.policy.sharing().guarantee)
            .map(Amount::units)
            .or_else(|| state.tree.limit_above(place).map(|_| 0));
        let promised = self.loads[0].at(place);
        let excess = |cut: &Cut| {
            firm::peak(self.cx, self.loads[1].clone(), place, cut.from.max(self.from)) - cut.ceiling
        };
        let firm_excess = cuts.iter().filter(|_| promised > 0).map(excess).fold(0, i128::max);
        Balance { promised, guarantee, firm_excess, ceiling: cuts.last().map(|cut| cut.ceiling) }
    }

    fn conflicts(self) -> Vec<Conflict> {
        self.conflicts_beyond(&Self { is_of_policy: self.is_of_policy, ..Self::present(self.cx) })
    }

    fn conflicts_beyond(&self, before: &Self) -> Vec<Conflict> {
        self.places()
            .filter_map(|place| self.balance(place).conflict(before.balance(place), self.cx.state, place))
            .collect()
    }
}

/// The quotas with a deadline in the tree of a place.
fn timed(state: &State, (scope, resource): Place) -> impl Iterator<Item = (Place, &Quota)> {
    let root = state.root_of(scope);
    let timed = state.deadlines.quotas().range((resource, ScopeId(0))..=(resource, ScopeId(u32::MAX)));
    let near = timed.take(MAX_SEARCHED).filter(move |(_, id)| state.is_within(*id, root));
    near.filter_map(move |&(_, id)| Some(((id, resource), state.quota_at((id, resource))?)))
}

/// The first times within a span at which a guarantee is scheduled to change in the tree of a demand.
pub(crate) fn changes(state: &State, demand: &Demand, span: &Range<LogTime>) -> Vec<LogTime> {
    let mut found = BTreeSet::new();
    for top in demand.iter().map(|(line, _)| state.top_of(*line)) {
        for item in timed(state, top).flat_map(|(_, quota)| quota.schedule()) {
            if let Planned::Change { policy, .. } = &item.plan
                && policy.sharing().guarantee.is_some()
                && span.contains(&item.start)
            {
                found.insert(item.start);
            }
        }
    }
    found.into_iter().take(MAX_CHANGES).collect()
}

/// The pools of a demand under the guarantees and limits that are scheduled for a time.
pub(crate) struct ScheduledPool<'a>(Scenario<'a>);

impl<'a> ScheduledPool<'a> {
    pub(crate) fn at(cx: Context<'a>, demand: &Demand, time: LogTime) -> Self {
        let tops: BTreeSet<_> = demand.iter().map(|(line, _)| cx.state.top_of(*line)).collect();
        Self(tops.into_iter().fold(Scenario::present(cx), |it, top| it.scheduled(top, time)))
    }

    pub(crate) fn promised(&self) -> Loads<'a> {
        self.0.loads[0].clone()
    }

    pub(crate) fn firm(&self) -> Loads<'a> {
        self.0.loads[1].clone()
    }

    /// That of a place with guarantees below it, without overrides.
    pub(crate) fn ceiling(&self, place: Place) -> Option<i128> {
        without_overrides(self.0.quota(place).filter(|_| self.0.loads[0].at(place) > 0)?).assured()
    }
}

fn without_overrides(quota: &Quota) -> Quota {
    let mut lasting = quota.clone();
    lasting.live_mut().schedule.retain(|item| matches!(item.plan, Planned::Change { .. }));
    lasting
}

/// Most decisions are of holds, and pay only for this test.
#[inline]
pub(crate) fn conflicts(cx: Context<'_>, body: &Body) -> Vec<Conflict> {
    if body.is_routine() {
        return Vec::new();
    }
    let mut found = match Scenario::around_raise(cx, body) {
        Some([before, after]) => after.conflicts_beyond(&before),
        None => Scenario::after(cx, body).map_or_else(Vec::new, Scenario::conflicts),
    };
    found.extend(Scenario::of_cancelled_cut(cx, body).into_iter().flatten());
    found
}

#[inline]
pub(crate) fn guard(cx: Context<'_>, body: &Body, is_forced: bool) -> Result<(), Rejection> {
    let refused = conflicts(cx, body).into_iter().find(|conflict| !(conflict.yields_to_force && is_forced));
    refused.map_or(Ok(()), |conflict| Err(conflict.rejection))
}

/// A full pool whose load a decision raises by an unlent guarantee: beyond the guarantee of a team, or in the way of a
/// claimant or a booking.
pub(crate) fn hoarded(cx: Context<'_>, body: &Body) -> Option<Place> {
    let (state, scenario) = (cx.state, Scenario::after(cx, body)?);
    let [.., current, projected] = &scenario.loads;
    let hoarded = scenario.places().filter_map(|team| {
        let pool = (state.scope(team.0).parent?, team.1);
        let growth = Some(current.change(pool).max(projected.change(pool))).filter(|growth| *growth > 0)?;
        let openings = forecast::openings(cx, state.root_of(pool.0));
        let ceiling = state.enforced_ceiling(pool, cx.now)?;
        let room = Forecast::new(&state.loads(View::Claimed), &openings).room(pool, ceiling);
        let is_promised = state.load_at(pool, View::Earmarked) > 0
            || forecast::booked_places(state, &openings).contains(&pool);
        let borrows = current.change(team) > 0 && current.at(team) > state.sharing_at(team).guaranteed();
        (growth > room && (borrows || is_promised)).then_some(pool)
    });
    hoarded.last()
}

/// Whether a guarantee that rises by a rule or a schedule fits. Firm holds that took the room of a due one only delay it.
pub(crate) fn check_raise(state: &State, place: Place, new: &Policy, is_due: bool) -> Result<(), Rejection> {
    let cx = Context::new(state, state.time());
    let raised = Scenario::with_policy(cx, place, new, |_| new.clone())
        .filter(|_| new.sharing().guaranteed() > state.sharing_at(place).guaranteed());
    let mut conflicts = raised.into_iter().flat_map(Scenario::conflicts);
    let refused =
        conflicts.find(|it| !(is_due && it.yields_to_force && state.has(rules::SCHEDULED_GUARANTEES)));
    refused.map_or(Ok(()), |conflict| Err(conflict.rejection))
}

/// The balances before a plan, which is checked as a whole.
#[derive(Default)]
pub(crate) struct Baseline(BTreeMap<Place, Balance>);

impl Baseline {
    /// Before a part is folded.
    pub(crate) fn note(&mut self, cx: Context<'_>, body: &Body) {
        for place in Scenario::after(cx, body).iter().flat_map(Scenario::places) {
            self.0.entry(place).or_insert_with(|| Scenario::of_policies(cx).balance(place));
        }
    }

    /// Exempts a place from the check, and says whether it would have failed.
    pub(crate) fn waive(&mut self, cx: Context<'_>, place: Place) -> bool {
        let conflict = |before| Scenario::of_policies(cx).balance(place).conflict(before, cx.state, place);
        self.0.remove(&place).and_then(conflict).is_some()
    }

    pub(crate) fn check(&self, cx: Context<'_>) -> Result<(), Rejection> {
        let (state, present) = (cx.state, Scenario::of_policies(cx));
        let live = self.0.iter().filter(|(place, _)| state.find_scope(place.0).is_some());
        let conflicts =
            live.filter_map(|(place, before)| present.balance(*place).conflict(*before, state, *place));
        // The deepest reveals the least to a tenant.
        conflicts
            .max_by_key(|conflict| state.path_up(conflict.scope).count())
            .map_or(Ok(()), |conflict| Err(conflict.rejection))
    }
}
