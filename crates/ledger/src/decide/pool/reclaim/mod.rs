//! Preemption: for a waiter, for a booking, or after a cut.

mod candidates;
mod choice;
pub(crate) mod entitlement;
pub(crate) mod notice;
mod search;

use std::collections::{BTreeMap, BTreeSet};

use self::candidates::{Candidates, Filter, Query};
use super::forecast::{self, Forecast, Opening};
use super::{booking, queue};
use crate::command::Reclaim;
use crate::decide::{Context, find, quota_name, reserve};
use crate::event::{QueueChange, Touched};
use crate::hold::BookingId;
use crate::outcome::Blocking;
use crate::pool::{Demand, NoticeCause, View, Waiter, rescaled};
use crate::tree::Rule;
use crate::{Decision, HoldId, LogTime, Place, Rejection, ResourceId, ResourceKind, State, malformed, rules};

pub(crate) use self::candidates::MAX_VICTIMS;
pub(crate) use self::choice::Situation;

/// The work of deciding one waiter, in steps such as the visit of a scope or a hold.
pub(crate) const DECISION_STEPS: usize = 8;

/// A hold or a claimant.
#[derive(Clone, Copy)]
pub(crate) struct Victim {
    pub(crate) id: HoldId,
    pub(crate) cause: NoticeCause,
}

/// Why a waiter preempts nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoReclaim {
    NotRoom,
    /// The money that its victims would return does not suffice.
    Unpaid,
    FirmRoom,
    BehindHead,
    OtherVictims,
    Drawn,
    /// With the next time at which they may suffice.
    Budgets(Option<LogTime>),
    Backoff,
    GainsByPriority,
    OwnLimit(ResourceId),
    NoGuarantee(ResourceId),
    OverGuarantee(ResourceId),
    TooFewBorrowers(ResourceId),
}

impl NoReclaim {
    /// Whether it also holds for any larger or longer request.
    pub(crate) fn is_monotonic(self) -> bool {
        matches!(self, Self::NotRoom | Self::FirmRoom | Self::BehindHead | Self::Drawn | Self::Budgets(_))
    }
}

impl Victim {
    /// `until` adjusts the end of its notice. A claimant only loses its claim.
    pub(crate) fn event(
        self,
        cx: Context<'_>,
        claimant: HoldId,
        until: impl Fn(LogTime) -> LogTime,
    ) -> Decision {
        let change = cx.state.live_hold(self.id).map_or(QueueChange::Earmarked(None), |hold| {
            let until = until(notice::end(cx.state, &hold.lines, hold.created_at, cx.now));
            let until = cx.state.job_terms(self.id).run.map_or(until, |run| run.ends_at.min(until));
            QueueChange::Preempted { claimant, until, cause: Some(self.cause) }
        });
        queue::event(cx.state, self.id, change)
    }
}

pub(crate) fn ceilings(cx: Context<'_>, places: impl Iterator<Item = Place>) -> Vec<(Place, i128)> {
    places.filter_map(|place| Some((place, cx.state.enforced_ceiling(place, cx.now)?))).collect()
}

/// The victims for the lines of a waiter that does not fit; none if those of others make its room.
pub(crate) fn claim(cx: Context<'_>, waiter: &Waiter, work: &mut usize) -> Result<Vec<Victim>, NoReclaim> {
    let (state, demand) = (cx.state, waiter.demand(&cx.state.tree));
    let notices =
        demand.iter().filter(|_| !waiter.is_claimant()).map(|(line, _)| booking::notice(state, *line));
    let delay_ms = notices.max().unwrap_or(0);
    let probed = match queue::probe(cx, waiter, delay_ms) {
        Err(rejection) if !may_be_held_by_victims(state, &demand, &rejection) => {
            return Err(beyond_victims(&rejection));
        }
        probed => probed,
    };
    let notice_ms = if waiter.is_firm() { 0 } else { state.tree.notice_of(&waiter.lines) };
    let openings = forecast::openings_for(cx, state.root_of(waiter.home()), BookingId::MAX, notice_ms);
    let (loads, gone) = (state.loads(View::Projected), &BTreeSet::new());
    let situation = Situation { cx, waiter, openings: &openings, loads, time: cx.now, gone };
    let mut search = |least_end| {
        *work += if probed.is_ok() { 0 } else { DECISION_STEPS };
        situation.victims(least_end, work)
    };
    let (victims, paid) = match &probed {
        Ok(_) => (search(None)?, None),
        Err(rejection) => {
            let pays = |victims: Vec<Victim>| {
                let ids: Vec<_> = victims.iter().map(|it| it.id).collect();
                Some((victims, Some(queue::probe_with(cx, waiter, delay_ms, &ids).ok()?)))
            };
            let mut found = search(None).ok().map(pays);
            if let Some(None) = found {
                let least_end = cx.now.saturating_add(delay_ms).saturating_add(unpaid_ms(waiter, rejection));
                found = search(Some(least_end)).ok().map(pays);
            }
            found.flatten().ok_or(NoReclaim::Unpaid)?
        }
    };
    let touched = paid.as_ref().or(probed.as_ref().ok()).map_or(&[][..], |it| &it.touched);
    if waiter.is_claimant() {
        return Ok(victims);
    }
    if !booking::covers_claim(state, waiter, cx.now.saturating_add(delay_ms)) {
        return Err(NoReclaim::Drawn);
    }
    if victims.is_empty() {
        // A claim keeps notices in force, so a borrower gets none.
        let live = Forecast::new(&state.loads(View::Claimed), &openings).with(&demand, 1);
        let is_short = |line| state.places_up(line).any(|it| live.exceeds(it, forecast::ceiling(cx, it)));
        if !entitlement::is_covered(state, waiter, is_short) {
            return Err(NoReclaim::OtherVictims);
        }
    }
    check_affordable(cx, waiter, touched, work).map(|()| victims)
}

/// The part of a waiter's run that lacks money. A victim with so long to run holds that money for its share of the room.
fn unpaid_ms(waiter: &Waiter, rejection: &Rejection) -> u64 {
    let (Rejection::Denied(blocking), Some(run_ms)) = (rejection, waiter.terms.run_ms) else { return 0 };
    let shares = blocking.iter().filter_map(|it| it.shortfall.min(it.requested).checked_div(it.requested));
    shares.max().and_then(|share| share.checked_mul(run_ms.into())?.ceil().try_into().ok()).unwrap_or(run_ms)
}

/// Whether a waiter lacks only money, which the runs of preemptible holds may have.
fn may_be_held_by_victims(state: &State, demand: &Demand, rejection: &Rejection) -> bool {
    let Rejection::Denied(blocking) = rejection else { return false };
    let is_held = |it: &Blocking| {
        let (scope, resource) = (state.scope_at(&it.quota.scope)?.id, state.resource_id(&it.quota.resource)?);
        let is_run_cost = state.resource(resource).kind == ResourceKind::Budget
            && !matches!(it.rule, Rule::Rate | Rule::LabelCap)
            && it.shortfall <= it.held;
        Some(
            is_run_cost
                && demand.iter().any(|(line, _)| state.load_at((scope, line.1), View::Preemptible) > 0),
        )
    };
    state.has(rules::RUN_COST) && blocking.iter().all(|it| is_held(it) == Some(true))
}

fn beyond_victims(rejection: &Rejection) -> NoReclaim {
    let Rejection::Denied(blocking) = rejection else {
        return if booking::is_taken(rejection) { NoReclaim::Drawn } else { NoReclaim::NotRoom };
    };
    let has_only = |rules: &[Rule]| blocking.iter().all(|blocking| rules.contains(&blocking.rule));
    if has_only(&[Rule::Earmarked]) {
        NoReclaim::BehindHead
    } else if has_only(&[Rule::Earmarked, Rule::Guaranteed, Rule::Booked]) {
        NoReclaim::FirmRoom
    } else {
        NoReclaim::NotRoom
    }
}

/// Budgets and rates must cover a waiter together with the claimants.
fn check_affordable(
    cx: Context<'_>,
    waiter: &Waiter,
    touched: &[Touched],
    work: &mut usize,
) -> Result<(), NoReclaim> {
    let state = cx.state;
    let room = |&Touched { scope, resource, .. }: &Touched| match state.resource(resource).kind {
        ResourceKind::Budget => {
            reserve::rooms(cx, scope, resource).next().filter(|it| it.0 == scope).map(|it| it.1)
        }
        ResourceKind::Capacity => {
            let quota = state.quota_at((scope, resource)).filter(|it| it.is_enforced())?;
            Some(quota.tokens_at(cx.now)?.available().units())
        }
    };
    let rooms =
        touched.iter().filter_map(|it| Some(((it.scope, it.resource), (room(it)?, growth(state, it)))));
    let mut rooms: BTreeMap<Place, (i128, i128)> = rooms.collect();
    if rooms.is_empty() {
        return Ok(());
    }
    for claimant in state.pool.claimants(state.root_of(waiter.home())) {
        *work += DECISION_STEPS;
        for it in queue::probe(cx, claimant, 0).iter().flat_map(|it| &it.touched) {
            let Some((room, needed)) = rooms.get_mut(&(it.scope, it.resource)) else { continue };
            *needed += growth(state, it);
            if needed > room {
                return Err(NoReclaim::Budgets(next_refill(cx, (it.scope, it.resource), *needed)));
            }
        }
    }
    Ok(())
}

/// When a rate has so many units, or a period or a cap resets.
fn next_refill(cx: Context<'_>, place: Place, units: i128) -> Option<LogTime> {
    let quota = cx.state.quota_at(place)?;
    let windows = quota
        .all_caps_at(cx.now)
        .map(|(_, cap)| cap.window.end)
        .chain(quota.period_at(cx.now).map(|period| period.end));
    let tokens = quota.tokens_at(cx.now).and_then(|tokens| tokens.fits_at(units));
    windows.chain(tokens).filter(|time| cx.now < *time && *time < LogTime::MAX).min()
}

fn growth(state: &State, touched: &Touched) -> i128 {
    let decimals = state.resource(touched.resource).decimals.into();
    [touched.used_change, touched.held_change]
        .iter()
        .map(|it| rescaled(it.mantissa(), it.scale(), decimals))
        .sum()
}

/// The victims whose end brings some places as far under their ceilings as possible. Borrowers go first, and holds
/// within a guarantee last. Without the `openings` of bookings, it is for a cut.
pub(crate) fn relieve(
    cx: Context<'_>,
    mut ceilings: Vec<(Place, i128)>,
    openings: &[Opening],
    work: &mut usize,
) -> Vec<HoldId> {
    let (loads, gone) = (cx.state.loads(View::Projected), BTreeSet::new());
    let (mut candidates, mut victims) = (Candidates::new(cx.state, &loads, openings, &gone), Vec::new());
    let query = Query { filter: Filter::ANY, skips: &|_, _| false, accepts: &|_, _| true };
    ceilings.retain(|(place, ceiling)| candidates.loads.at(*place) > *ceiling);
    ceilings.sort_by_key(|(place, _)| std::cmp::Reverse(cx.state.path_up(place.0).count()));
    let has_last_resort = cx.state.has(rules::LAST_RESORT_VICTIMS);
    for (place, ceiling) in &mut ceilings {
        while candidates.loads.at(*place) > *ceiling
            && let Some(id) = candidates.below(*place, &query)
        {
            candidates.take(id);
            victims.push(id);
        }
        if has_last_resort && candidates.loads.at(*place) > *ceiling {
            victims.extend(candidates.take_guaranteed(*place, *ceiling, &query, !openings.is_empty()));
        }
        *ceiling = candidates.loads.at(*place).max(*ceiling);
    }
    victims.reverse();
    victims.retain(|id| {
        candidates.count(*id, 1);
        let is_needed = ceilings.iter().any(|(place, ceiling)| candidates.loads.at(*place) > *ceiling);
        candidates.count(*id, -i128::from(is_needed));
        is_needed
    });
    *work += candidates.work;
    victims
}

/// The notices after a cut.
pub(crate) fn after_cut(cx: Context<'_>, command: &Reclaim) -> Result<Vec<Decision>, Rejection> {
    let (scope, resource) = find(cx.state, &command.scope, &command.resource)?;
    if cx.state.resource(resource).kind == ResourceKind::Budget {
        return Err(malformed("resource", "is a budget; only a capacity can be reclaimed"));
    }
    scope
        .quota(resource)
        .ok_or_else(|| Rejection::UnknownQuotas(vec![quota_name(cx.state, scope, resource)]))?;
    let victims = relieve(cx, ceilings(cx, [(scope.id, resource)].into_iter()), &[], &mut 0);
    Ok(victims
        .into_iter()
        .map(|id| Victim { id, cause: NoticeCause::Cut }.event(cx, 0, |until| until))
        .collect())
}
