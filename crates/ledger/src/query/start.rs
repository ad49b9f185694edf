//! Estimates the start of a waiter, by playing the known ends of holds, and reclaim, against the waiters ahead of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::decide::Context;
use crate::decide::pool::reclaim::{self, DECISION_STEPS, NoReclaim, Situation, notice};
use crate::decide::pool::{cuts, firm, heads, queue};
use crate::pool::{BookedWindow, Demand, Loads, View, Waiter, overlapping};
use crate::value::Window;
use crate::{HoldId, LogTime, Place, State, rules};

/// An estimate tells of the holds of others, so it is rounded up to this. That of a claimant tells only of a notice.
const GRAIN_MS: u64 = 300_000;

/// There is no estimate beyond so many waiters ahead, ends, or preemptible holds.
const MAX_AHEAD: usize = 128;
const MAX_ENDS: usize = 1024;
const MAX_PREEMPTIBLE: usize = 4096;

/// Nor after so many visits of a hold in search of victims.
const MAX_VISITS: usize = 200_000;

struct Outlook<'a> {
    cx: Context<'a>,
    all: Loads<'a>,
    firm: Loads<'a>,
    /// `all` without the holds that have a notice.
    staying: Loads<'a>,
    /// The holds that have ended or have a notice, and the claimants.
    gone: BTreeSet<HoldId>,
    jobs: BTreeMap<HoldId, Job>,
    /// 0 stands for the present, and for the end of a booked window.
    ends: BTreeSet<(LogTime, HoldId)>,
    visits: usize,
}

/// A hold that will end, or could be preempted.
struct Job {
    demand: Demand,
    is_firm: bool,
}

impl State {
    /// `None` if it waits for a hold without a run time, or for something other than room.
    pub fn estimated_start(&self, waiter: &Waiter, now: LogTime) -> Option<LogTime> {
        let cx = self.has(rules::FAIR_SHARING).then(|| Context::new(self, now))?;
        let resources: Vec<_> = waiter.choices().iter().flatten().map(|line| line.resource).collect();
        let ahead = self.queue(waiter.home()).into_iter().take_while(|id| *id != waiter.id);
        let competes =
            |it: &&Waiter| it.choices().iter().flatten().any(|line| resources.contains(&line.resource));
        let waiters = ahead.filter_map(|id| self.waiter(id)).filter(competes).chain([waiter]).take(MAX_AHEAD);
        // A draw may also wait for the other holds of its booking.
        let variants =
            waiters.filter(|it| it.booking().is_none() || it.is_claimant()).flat_map(Waiter::variants);
        let mut pending: Vec<_> =
            variants.filter(|it| queue::lacks_only_room(cx, it) && !cuts::blocks(cx, it)).collect();
        pending.retain(|it| !matches!(reclaim::claim(cx, it, &mut 0), Err(NoReclaim::Budgets(_))));
        pending.iter().find(|it| it.id == waiter.id)?;
        let (mut outlook, mut claimants) = (Outlook::new(cx, waiter)?, BTreeMap::new());
        for _ in 0..MAX_ENDS {
            let time = outlook.advance()?;
            pending.retain(|it| it.id == waiter.id || time < it.terms.deadline);
            let (mut started, mut earmarked) = (Vec::new(), [Demand::new(), Demand::new()]);
            for it in &pending {
                if started.contains(&it.id) {
                    continue;
                }
                let is_claimant = it.is_claimant() || claimants.get(&it.id) == Some(&it.alternative());
                if outlook.start(it, time, &earmarked) {
                    started.push(it.id);
                } else if is_claimant
                    || !claimants.contains_key(&it.id) && outlook.reclaim(it, time, &earmarked)
                {
                    claimants.insert(it.id, it.alternative());
                    earmarked[0].extend(it.demand(&self.tree));
                } else if earmarked[1].is_empty() && heads::is_safe(cx, it) {
                    earmarked[1] = it.demand(&self.tree);
                }
            }
            if started.contains(&waiter.id) {
                return time.checked_next_multiple_of(if waiter.is_claimant() { 1000 } else { GRAIN_MS });
            }
            pending.retain(|it| !started.contains(&it.id));
            pending.sort_by_key(|it| !it.is_claimant() && !claimants.contains_key(&it.id));
        }
        None
    }
}

impl<'a> Outlook<'a> {
    fn new(cx: Context<'a>, waiter: &Waiter) -> Option<Self> {
        let (state, root) = (cx.state, cx.state.root_of(waiter.home()));
        let live = |id| state.live_hold(id).filter(|hold| state.root_of(hold.lines[0].scope) == root);
        let preemptible: Vec<_> =
            state.pool.preemptible_holds().filter_map(live).take(MAX_PREEMPTIBLE).collect();
        if preemptible.len() == MAX_PREEMPTIBLE {
            return None;
        }
        let mut ends: BTreeMap<_, _> =
            state.pool.run_ends(root, 0).take(MAX_ENDS).map(|(time, id)| (id, time)).collect();
        ends.extend(state.pool.notices(root).filter(|(_, it)| !it.is_overdue).map(|(id, it)| (id, it.until)));
        let jobs = ends.keys().filter_map(|id| live(*id)).chain(preemptible).map(|hold| {
            (
                hold.id,
                Job { demand: state.demand(&hold.lines), is_firm: state.preemptible(hold.id).is_none() },
            )
        });
        let leaving = || state.pool.notices(root).map(|(id, _)| id);
        let windows = state.bookings.timelines_at(root).flat_map(|it| it.windows.keys().take(MAX_ENDS));
        let others = windows.map(|window| (0, window.end)).chain([(0, cx.now)]);
        Some(Self {
            cx,
            all: state.loads(View::Current),
            firm: state.loads(View::Firm),
            staying: leaving()
                .fold(state.loads(View::Current), |loads, id| loads.with(&state.demand_of(id), -1)),
            gone: leaving().chain(state.pool.claimants(root).map(|it| it.id)).collect(),
            jobs: jobs.collect(),
            visits: 0,
            ends: ends.into_iter().chain(others).map(|(id, time)| (time.max(cx.now), id)).collect(),
        })
    }

    fn advance(&mut self) -> Option<LogTime> {
        let state = self.cx.state;
        let &(time, _) = self.ends.first().filter(|_| self.visits < MAX_VISITS)?;
        while self.ends.first().is_some_and(|(next, _)| *next == time) {
            if let Some((id, job)) = self.ends.pop_first().and_then(|(_, id)| self.jobs.remove_entry(&id)) {
                self.all.add_all(&job.demand, -1);
                self.firm.add_all(&job.demand, -i128::from(job.is_firm));
                if self.gone.insert(id) || state.waiter(id).is_some() {
                    self.staying.add_all(&job.demand, -1);
                }
            }
        }
        Some(time)
    }

    /// The places at which a waiter would raise some loads beyond their bound, beside the bookings of a span.
    fn excess(
        &self,
        waiter: &Waiter,
        loads: Loads<'_>,
        span: Window,
        bound: &dyn Fn(Place) -> Option<i128>,
    ) -> Vec<Place> {
        let (state, demand) = (self.cx.state, waiter.demand(&self.cx.state.tree));
        let mut places: Vec<_> = state.spread(&demand).into_keys().collect();
        let without = loads.with(&booked(state, &places, span.start, span.end), 1);
        let with = without.clone().with(&demand, 1);
        places.retain(|it| bound(*it).is_some_and(|bound| with.at(*it) > bound.max(without.at(*it))));
        places
    }

    fn short(&self, waiter: &Waiter, loads: Loads<'_>, time: LogTime) -> Vec<Place> {
        let span = Window { start: time, end: time.saturating_add(1) };
        self.excess(waiter, loads, span, &|place| self.cx.state.enforced_ceiling(place, self.cx.now))
    }

    /// Beside the first blocked safe waiter. A claimant has passed already.
    fn passes_firm_formula(&self, waiter: &Waiter, time: LogTime, head: &Demand) -> bool {
        let (state, [end, run_end]) = (self.cx.state, waiter.ends(&self.cx.state.tree, time));
        let (loads, bound) = (self.firm.clone().with(head, 1), |place| firm::bound(state, place, run_end));
        !waiter.is_firm()
            || waiter.is_claimant()
            || self.excess(waiter, loads, Window { start: time, end }, &bound).is_empty()
    }

    /// Starts a waiter if it fits beside the blocked claimants.
    fn start(&mut self, waiter: &Waiter, time: LogTime, [claimed, head]: &[Demand; 2]) -> bool {
        let state = self.cx.state;
        // In an overdrawn pool, the loads can show room for a claimant that is still waiting for its victims.
        let awaits_victims = time <= self.cx.now && state.victims_of(waiter.id).next().is_some();
        if awaits_victims
            || !self.short(waiter, self.all.clone().with(claimed, 1), time).is_empty()
            || !self.passes_firm_formula(waiter, time, head)
        {
            return false;
        }
        let job = Job { demand: waiter.demand(&state.tree), is_firm: waiter.is_firm() };
        self.all.add_all(&job.demand, 1);
        self.staying.add_all(&job.demand, 1);
        self.firm.add_all(&job.demand, (waiter.is_firm() && !waiter.is_claimant()).into());
        self.jobs.insert(waiter.id, job);
        let [_, end] = waiter.ends(&state.tree, time);
        self.ends.extend((end < LogTime::MAX).then_some((end, waiter.id)));
        true
    }

    /// Gives notice to the victims that the scheduler would choose for a waiter, and says whether there are any.
    fn reclaim(&mut self, waiter: &Waiter, time: LogTime, [claimed, head]: &[Demand; 2]) -> bool {
        let (state, demand) = (self.cx.state, waiter.demand(&self.cx.state.tree));
        if !self.may_preempt(waiter, &demand, time) || !self.passes_firm_formula(waiter, time, head) {
            return false;
        }
        let places: Vec<_> = state.spread(&demand).into_keys().collect();
        let open = booked(state, &places, time, time.saturating_add(1));
        let loads = self.staying.clone().with(claimed, 1).with(&open, 1);
        let situation = Situation { cx: self.cx, waiter, openings: &[], loads, time, gone: &self.gone };
        self.visits += DECISION_STEPS;
        let victims = situation.victims(None, &mut self.visits).unwrap_or_default();
        for hold in victims.iter().filter_map(|victim| state.live_hold(victim.id)) {
            self.gone.insert(hold.id);
            self.staying.add_all(&state.demand(&hold.lines), -1);
            self.ends.insert((notice::end(state, &hold.lines, hold.created_at, time), hold.id));
        }
        !victims.is_empty()
    }

    /// Spares the search for most waiters of a long queue, which have no right to any victim.
    fn may_preempt(&self, waiter: &Waiter, demand: &Demand, time: LogTime) -> bool {
        let (state, with) = (self.cx.state, self.staying.clone().with(demand, 1));
        let is_covered = |place: Place| with.at(place) <= state.sharing_at(place).guaranteed();
        let short = self.short(waiter, self.all.clone(), time);
        let mut lacking = demand.iter().filter(|(line, _)| short.iter().any(|it| it.1 == line.1));
        let outranks = |line: Place| {
            state.pool.next_victim(line, None).is_some_and(|it| it.priority < waiter.priority())
        };
        short.is_empty()
            || waiter.is_head()
            || state.tree.priority_team(waiter.home()).is_some()
            || lacking.any(|(line, _)| outranks(*line) || state.places_up(*line).any(is_covered))
    }
}

/// The undrawn lines of the bookings that overlap a span, as if they were all open together.
fn booked(state: &State, places: &[Place], from: LogTime, until: LogTime) -> Demand {
    let tops = places.iter().filter(|place| state.scope(place.0).parent.is_none());
    let bookings = tops.flat_map(|top| state.bookings.bookings_at(top.0, top.1).take(MAX_AHEAD));
    let windows = bookings.filter_map(|it| Some((it.id, *overlapping(&it.windows, from, until).last()?)));
    let windows: BTreeMap<_, _> = windows.collect();
    let booked =
        windows.into_iter().map(|(booking, Window { start, end })| BookedWindow { start, booking, end });
    booked.flat_map(|window| state.bookings.undrawn(window)).collect()
}
