//! Estimates the start of a waiter, by playing the known ends of holds against the waiters ahead of it.

use std::collections::BTreeMap;

use crate::decide::Context;
use crate::decide::pool::{firm, heads, queue};
use crate::pool::{BookedWindow, Demand, Loads, View, Waiter, overlapping};
use crate::value::Window;
use crate::{LogTime, Place, State, rules};

/// An estimate tells of the holds of others, so it is rounded up to this. That of a claimant tells only of a notice.
const GRAIN_MS: u64 = 300_000;

/// There is no estimate beyond so many waiters ahead, or so many ends.
const MAX_AHEAD: usize = 128;
const MAX_ENDS: usize = 1024;

struct Outlook<'a> {
    cx: Context<'a>,
    all: Loads<'a>,
    firm: Loads<'a>,
    /// Each demand with whether it is firm. An empty entry is the end of a booked window.
    ends: BTreeMap<LogTime, Vec<(Demand, bool)>>,
}

impl State {
    /// `None` if it waits for a hold without a run time, or for something other than room.
    #[doc(hidden)]
    pub fn estimated_start(&self, waiter: &Waiter, now: LogTime) -> Option<LogTime> {
        let cx = Some(Context::new(self, now)).filter(|_| self.has(rules::FAIR_SHARING))?;
        let resources: Vec<_> = waiter.choices().iter().flatten().map(|line| line.resource).collect();
        let ahead = self.queue(waiter.home()).into_iter().take_while(|id| *id != waiter.id);
        let competes =
            |it: &&Waiter| it.choices().iter().flatten().any(|line| resources.contains(&line.resource));
        let waiters = ahead.filter_map(|id| self.waiter(id)).filter(competes).chain([waiter]).take(MAX_AHEAD);
        let mut pending: Vec<_> =
            waiters.flat_map(Waiter::variants).filter(|it| queue::lacks_only_room(cx, it)).collect();
        pending.iter().find(|it| it.id == waiter.id)?;
        let mut outlook = Outlook::new(cx, waiter);
        for _ in 0..MAX_ENDS {
            let time = outlook.advance()?;
            pending.retain(|it| it.id == waiter.id || time < it.terms.deadline);
            let (mut started, mut earmarked) = (Vec::new(), [Demand::new(), Demand::new()]);
            for it in &pending {
                if started.contains(&it.id) {
                    continue;
                }
                if outlook.start(it, time, &earmarked) {
                    started.push(it.id);
                } else if it.is_claimant() {
                    earmarked[0].extend(self.demand(&it.lines));
                } else if earmarked[1].is_empty() && heads::is_safe(cx, it) {
                    earmarked[1] = self.demand(&it.lines);
                }
            }
            if started.contains(&waiter.id) {
                return time.checked_next_multiple_of(if waiter.is_claimant() { 1000 } else { GRAIN_MS });
            }
            pending.retain(|it| !started.contains(&it.id));
        }
        None
    }
}

impl<'a> Outlook<'a> {
    fn new(cx: Context<'a>, waiter: &Waiter) -> Self {
        let (state, root) = (cx.state, cx.state.root_of(waiter.home()));
        let (mut ends, mut holds) = (BTreeMap::from([(cx.now, Vec::new())]), BTreeMap::new());
        holds.extend(state.pool.run_ends(root, 0).take(MAX_ENDS).map(|(time, id)| (id, time)));
        if waiter.is_head() {
            let guests =
                state.pool.guests(waiter.seniority).take(MAX_ENDS).filter_map(|id| state.live_hold(id));
            let borrows = |line: Place| {
                state.taken_at(line) > state.sharing_at(line).guaranteed() || line.0 == waiter.home()
            };
            let leaving = guests.filter(|it| state.demand(&it.lines).iter().any(|(line, _)| borrows(*line)));
            holds.extend(leaving.map(|it| (it.id, cx.now.saturating_add(state.tree.notice_of(&it.lines)))));
        }
        holds
            .extend(state.pool.notices(root).filter(|(_, it)| !it.is_overdue).map(|(id, it)| (id, it.until)));
        for (id, time) in holds {
            ends.entry(time.max(cx.now))
                .or_default()
                .push((state.demand_of(id), state.preemptible(id).is_none()));
        }
        for window in state.bookings.timelines_at(root).flat_map(|it| it.windows.keys().take(MAX_ENDS)) {
            ends.entry(window.end.max(cx.now)).or_default();
        }
        Self { cx, all: state.loads(View::Current), firm: state.loads(View::Firm), ends }
    }

    fn advance(&mut self) -> Option<LogTime> {
        let (time, ended) = self.ends.pop_first()?;
        for (demand, is_firm) in ended {
            self.all.add_all(&demand, -1);
            self.firm.add_all(&demand, -i128::from(is_firm));
        }
        Some(time)
    }

    /// Starts a waiter if it fits beside the blocked claimants, and if firm beside the first blocked safe waiter.
    fn start(&mut self, waiter: &Waiter, time: LogTime, [claimed, head]: &[Demand; 2]) -> bool {
        let (state, demand) = (self.cx.state, self.cx.state.demand(&waiter.lines));
        let places: Vec<_> = state.spread(&demand).into_keys().collect();
        let [planned_end, end] = waiter.spans(&state.tree).map(|span| Some(time.saturating_add(span?)));
        let planned_end = planned_end.unwrap_or(LogTime::MAX);
        let fits = |loads: Loads<'_>, until, bound: &dyn Fn(Place) -> Option<i128>| {
            let without = loads.with(&booked(state, &places, time, until), 1);
            let with = without.clone().with(&demand, 1);
            places.iter().all(|it| bound(*it).is_none_or(|bound| with.at(*it) <= bound.max(without.at(*it))))
        };
        let adds_firm = waiter.is_firm() && !waiter.is_claimant();
        let ceiling = |place| state.enforced_ceiling(place, self.cx.now);
        if !fits(self.all.clone().with(claimed, 1), time.saturating_add(1), &ceiling)
            || adds_firm
                && !fits(self.firm.clone().with(head, 1), planned_end, &|place| firm::bound(state, place))
        {
            return false;
        }
        self.all.add_all(&demand, 1);
        self.firm.add_all(&demand, adds_firm.into());
        if let Some(end) = end {
            self.ends.entry(end).or_default().push((demand, waiter.is_firm()));
        }
        true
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
