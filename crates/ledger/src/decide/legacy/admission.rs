//! Admission to a pool before `FAIR_SHARING`. A booking preempts nothing, so it keeps borrowers out ahead of time.

use super::earmarks;
use crate::decide::Context;
use crate::decide::admission::Step;
use crate::decide::admission::charge::Admission;
use crate::decide::pool::firm::Blame;
use crate::decide::pool::{booked, firm, forecast, shared};
use crate::event::Overrun;
use crate::pool::{Jump, View};
use crate::tree::Rule;
use crate::{HoldId, LogTime, PackedHold, State};

pub(crate) fn intrusions(cx: Context<'_>, step: &Step<'_>, admission: Admission) -> Vec<Overrun> {
    let mut found = booked::of_step(cx, step);
    if admission.metering.takes_tokens && step.is_pooled(cx.state) {
        if found.is_empty() && !cx.state.bookings.is_empty() {
            found = unlent(cx, firm::jumps_of(cx, step), step.before, false);
        }
        found.extend(shared_intrusions(cx, step));
    }
    found
}

pub(crate) fn shared_intrusions(cx: Context<'_>, step: &Step<'_>) -> Vec<Overrun> {
    let (_, demand) = shared::growth(cx.state, step);
    let loads = firm::loads_without(cx.state, step, &demand);
    let jumps = || firm::jumps_of(cx, step);
    let check: firm::Check<'_> =
        &|cx, with, without, demand| firm::overruns(cx, with, without, demand, LogTime::MAX);
    let mut found = match firm::is_booked(cx.state, step) {
        _ if !step.is_firm(cx.state) => Vec::new(),
        true => firm::sweep(cx, &loads, jumps(), firm::bookings, step.before, check, Blame::Any),
        false => check(cx, &loads.clone().with(&demand, 1), &loads, &demand),
    };
    earmarks::add_intrusions(cx, step, &demand, &mut found);
    found
}

/// The places at which holds and bookings together would take an unlent guarantee.
pub(crate) fn unlent(
    cx: Context<'_>,
    mut jumps: Vec<Jump>,
    hold: Option<&PackedHold>,
    is_booking: bool,
) -> Vec<Overrun> {
    let (state, is_kept) = (cx.state, |place| cx.state.load_at(place, View::Kept) > 0);
    let is_guarded = |top| is_kept(top) && (is_booking || state.bookings.is_booked(top));
    jumps.retain(|jump| is_guarded(state.top_of(jump.place)));
    let loads = state.loads(View::Current);
    let check: firm::Check<'_> = &|then, with, without, demand| {
        let found = state.spread(demand).into_iter().filter_map(|(place, asked)| {
            let applies = is_kept(place) && (is_booking || forecast::is_booked_at(state, place, then.now));
            let bound = state.enforced_ceiling(place, cx.now).filter(|_| applies)?;
            let shortfall = Some(with.at(place) - bound.max(without.at(place))).filter(|it| *it > 0)?;
            let alone = state.loads(View::Kept).with(demand, 1);
            let can_fit = alone.at(place) <= bound || alone.change(place) <= 0;
            Some(shared::overrun(state, place, Rule::Booked, asked.max(shortfall), shortfall, can_fit))
        });
        found.collect()
    };
    firm::sweep(cx, &loads, jumps, firm::bookings, hold, check, Blame::Any)
}

/// The deadlines of the holds of a view, among the first of all trees.
pub(crate) fn deadlines(state: &State, view: View, last: LogTime) -> impl Iterator<Item = (LogTime, HoldId)> {
    let due = state.holds.deadlines().take_while(move |(time, _)| *time <= last).take(firm::MAX_EXPIRIES);
    due.filter(move |(_, id)| view != View::Firm || state.preemptible(*id).is_none())
}
