//! Victims at cluster version 14: candidates are removed until the waiter fits, and put back in reverse while it does.

use std::collections::{BTreeMap, BTreeSet};

use super::{earmarks, unlent};
use crate::decide::admission::Step;
use crate::decide::pool::{booked, firm, reclaim};
use crate::decide::{Context, reserve};
use crate::pool::{Demand, Earmark, Loads, VictimOrder, View, Waiter};
use crate::{HoldId, HoldLine, LogTime, PackedHold, Place, ScopeId, State};

/// Most holds that one search removes.
const MAX_CANDIDATES: usize = 1024;

/// Most borrowing scopes that one search visits.
const MAX_BORROWERS: usize = 4096;

pub(crate) struct Claim {
    /// With the ends of their notices.
    pub(crate) victims: Vec<(HoldId, LogTime)>,
    /// `None` if the search met its bounds, and the next one must find the rest.
    pub(crate) earmark: Option<Earmark>,
}

/// Those of other scopes come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    is_own: bool,
    order: VictimOrder,
    place: Place,
}

struct Search<'a> {
    cx: Context<'a>,
    waiter: &'a Waiter,
    demand: Demand,
    ceilings: Vec<(Place, i128)>,
    /// Projected, with the waiter and without the victims.
    loads: Loads<'a>,
    /// The projected changes over time, if a booking may block the waiter.
    steps: Vec<Step<'a>>,
    victims: Vec<(Candidate, &'a PackedHold)>,
    examined: usize,
}

fn ceilings(cx: Context<'_>, demand: &Demand) -> Vec<(Place, i128)> {
    reclaim::ceilings(cx, cx.state.spread(demand).into_keys())
}

/// Whether the end of victims lowers a load. Within an unlent guarantee that may show only with a further demand.
fn has_notices(cx: Context<'_>, ceilings: &[(Place, i128)], further: &Demand) -> bool {
    let [claimed, projected] =
        [View::Claimed, View::Projected].map(|view| cx.state.loads(view).with(further, 1));
    ceilings.iter().any(|(place, _)| projected.at(*place) < claimed.at(*place))
}

/// A shared line, and the deepest scope that entitles it.
type Anchor = (Place, ScopeId);

/// Whether the holds at a place yield to a shortage at `full`. Only the lines below `full` count: the anchor of a line
/// above must not shelter a hold that blocks an inner one.
fn is_reclaimable(state: &State, place: Place, full: Place, anchors: &[Anchor]) -> bool {
    let is_below = |place| state.is_below(place, full);
    let mut anchors = anchors.iter().filter(|(line, _)| is_below(*line));
    is_below(place)
        && anchors.all(|&(_, anchor)| state.is_within(anchor, full.0) && !state.is_within(place.0, anchor))
}

/// Whether the victims of others will make the room of a claimant.
pub(crate) fn is_room_coming(cx: Context<'_>, claimant: &Waiter) -> bool {
    let ceilings = ceilings(cx, &cx.state.demand(&claimant.lines));
    has_notices(cx, &ceilings, &Demand::new())
        && ceilings.iter().all(|(place, ceiling)| cx.state.load_at(*place, View::Projected) <= *ceiling)
}

/// The claim of a waiter that lacks only room, and the number of holds and scopes that were examined.
pub(crate) fn search(cx: Context<'_>, waiter: &Waiter, is_booked: bool) -> (Option<Claim>, usize) {
    let demand = cx.state.demand(&waiter.lines);
    let mut search = Search {
        cx,
        waiter,
        ceilings: ceilings(cx, &demand),
        loads: cx.state.loads(View::Projected).with(&demand, 1),
        demand,
        steps: projected_steps(cx, waiter, is_booked),
        victims: Vec::new(),
        examined: 0,
    };
    (search.run(), search.examined)
}

/// The room beside a booking must suffice for the waiter and all claimants, or they would take it from each other.
fn projected_steps<'a>(cx: Context<'a>, waiter: &'a Waiter, is_booked: bool) -> Vec<Step<'a>> {
    let (state, root) = (cx.state, cx.state.root_of(waiter.home()));
    let has_bookings = waiter.lines.iter().any(|line| state.bookings.is_booked((root, line.resource)));
    if !has_bookings || !is_booked && state.pool.old_claimants(root).next().is_none() {
        return Vec::new();
    }
    let others = state.pool.old_claimants(root).take(MAX_CANDIDATES).flat_map(|other| {
        let victims = state.victims_of(other.id).filter_map(|id| state.live_hold(id));
        victims.map(end_of).chain([grant_of(cx, other)])
    });
    others.chain([grant_of(cx, waiter)]).collect()
}

fn end_of(hold: &PackedHold) -> Step<'_> {
    Step { before: Some(hold), ..Step::default() }
}

fn grant_of<'a>(cx: Context<'_>, Waiter { lines, terms, .. }: &'a Waiter) -> Step<'a> {
    let quotas = |&HoldLine { scope, resource, .. }| {
        cx.state.path_up(scope).filter_map(move |above| Some((above, resource, above.quota(resource)?)))
    };
    // A time to live that is too long has ended the waiter already.
    let expires_at = reserve::expiry(cx, lines.iter().flat_map(quotas), terms.ttl_ms)
        .unwrap_or_default()
        .filter(|_| !terms.commit);
    Step { after: lines, expires_at, new_flags: Some(terms.flags), ..Step::default() }
}

impl<'a> Search<'a> {
    fn run(&mut self) -> Option<Claim> {
        let state = self.cx.state;
        let anchors = earmarks::anchors(state, &self.demand, Some(self.waiter));
        let mut short = self.short();
        if short.is_empty() && !(anchors.is_some() && has_notices(self.cx, &self.ceilings, &self.demand)) {
            return None;
        }
        let mut next = anchors.as_ref().map(|anchors| self.borrowers(anchors, &short)).unwrap_or_default();
        let has_more_borrowers = self.examined >= MAX_BORROWERS;
        if self.demand.iter().all(|(place, _)| place.0 == self.waiter.home()) {
            next.extend(self.demand.iter().filter_map(|(place, _)| self.candidate(*place, true, None)));
        }
        // A victim by priority can make another resource of its scope short.
        let mut deferred = Vec::new();
        while !short.is_empty() {
            let is_full = self.victims.len() >= MAX_CANDIDATES;
            let Some(candidate @ Candidate { is_own, order, place }) = next.pop_first().filter(|_| !is_full)
            else {
                return ((is_full || has_more_borrowers) && self.is_rest_borrowed(&anchors?, &short))
                    .then(|| self.claim(None));
            };
            self.examined += 1;
            let is_eligible = match is_own {
                true => order.priority < self.waiter.terms.scheduling.priority,
                false => {
                    self.side(place).all(|above| self.loads.at(above) > state.sharing_at(above).guaranteed())
                }
            };
            let shelters = if is_own { &[] } else { anchors.as_deref().unwrap_or_default() };
            if !is_eligible || !short.iter().any(|full| is_reclaimable(state, place, *full, shelters)) {
                deferred.extend((is_own && is_eligible).then_some(candidate));
                continue;
            }
            next.extend(deferred.drain(..).chain(self.candidate(place, is_own, Some(order))));
            let hold = state.live_hold(order.id.0).expect("a candidate is live");
            if self.victims.iter().all(|(_, victim)| victim.id != hold.id) {
                self.mark(self.victims.len(), (candidate, hold));
                short = self.short();
            }
        }
        for position in (0..self.victims.len()).rev() {
            let spared = self.victims.remove(position);
            self.loads.add_all(&state.demand(&spared.1.lines), 1);
            if !self.short().is_empty() {
                self.mark(position, spared);
            }
        }
        let earmark = if self.is_independent() { Earmark::Claim } else { Earmark::DependentClaim };
        Some(self.claim(Some(earmark)))
    }

    fn claim(&self, earmark: Option<Earmark>) -> Claim {
        let victims = self.victims.iter().map(|(candidate, hold)| {
            let held: Vec<_> = hold.lines.iter().map(|line| line.resource).collect();
            let notice = self.cx.state.tree.notice_at(candidate.place.0, &[candidate.place.1], &held);
            (hold.id, self.cx.now.saturating_add(notice))
        });
        Claim { victims: victims.collect(), earmark }
    }

    /// Whether further searches will make the room: firm holds leave the guarantees theirs, so borrowers have it.
    fn is_rest_borrowed(&self, anchors: &[Anchor], short: &[Place]) -> bool {
        let state = self.cx.state;
        self.steps.is_empty()
            && self.victims.last().is_some_and(|(candidate, _)| !candidate.is_own)
            && self.ceilings.iter().filter(|(place, _)| short.contains(place)).all(|&(place, ceiling)| {
                state.is_shared(place)
                    && state.load_at(place, View::Firm) <= ceiling
                    && is_reclaimable(state, place, place, anchors)
            })
    }

    fn mark(&mut self, position: usize, victim: (Candidate, &'a PackedHold)) {
        self.loads.add_all(&self.cx.state.demand(&victim.1.lines), -1);
        self.victims.insert(position, victim);
    }

    /// The places at which the victims so far make too little room.
    fn short(&self) -> Vec<Place> {
        let state = self.cx.state;
        let full = self.ceilings.iter().filter(|(place, ceiling)| self.loads.at(*place) > *ceiling);
        let mut short: Vec<Place> = full.map(|(place, _)| *place).collect();
        // A scope that borrowed more by priority would be reclaimed from, in a loop.
        if self.victims.last().is_some_and(|(candidate, _)| candidate.is_own) {
            let borrows_more = |place: &Place| {
                state.is_shared(*place)
                    && self.loads.change(*place) > 0
                    && self.loads.at(*place) > state.tree.guarantee_at(*place)
            };
            short.extend(self.demand.iter().map(|(place, _)| *place).filter(borrows_more));
        }
        if !self.steps.is_empty() {
            let freed: Vec<_> = self.victims.iter().map(|(_, hold)| end_of(hold)).collect();
            let (steps, own) = (|| freed.iter().chain(&self.steps), state.spread(&self.demand));
            let mut intrusions =
                booked::intrusions(self.cx, steps().flat_map(|step| booked::jumps_of(state, step)).collect());
            let jumps = steps().flat_map(|step| firm::jumps_of(self.cx, step)).collect();
            intrusions.extend(unlent(self.cx, jumps, None, false));
            let places = intrusions.iter().map(|overrun| (overrun.scope, overrun.resource));
            short.extend(places.filter(|place| own.contains_key(place)));
        }
        short
    }

    /// The path of a place, below its common ancestor with the waiter.
    fn side(&self, place: Place) -> impl Iterator<Item = Place> {
        let state = self.cx.state;
        let is_foreign = |above: &Place| !self.demand.iter().any(|(line, _)| state.is_below(*line, *above));
        state.places_up(place).take_while(is_foreign)
    }

    fn candidate(&self, place: Place, is_own: bool, after: Option<VictimOrder>) -> Option<Candidate> {
        Some(Candidate { is_own, order: self.cx.state.pool.next_victim(place, after)?, place })
    }

    /// The first candidate of each borrowing scope outside the anchors.
    fn borrowers(&mut self, anchors: &[Anchor], short: &[Place]) -> BTreeSet<Candidate> {
        let state = self.cx.state;
        let own = state.spread(&self.demand);
        let is_contested = |place: &Place| {
            state.is_shared(*place) && short.iter().any(|full| is_reclaimable(state, *place, *full, anchors))
        };
        let mut places: Vec<Place> = own.keys().copied().filter(is_contested).collect();
        let mut found = BTreeSet::new();
        // Depth first, so that a search that meets its bound has reached some holds.
        while let Some(place) = places.pop().filter(|_| self.examined < MAX_BORROWERS) {
            let children = state.pool.borrowing_children(place);
            places.extend(children.filter(|child| !own.contains_key(child)).take(MAX_BORROWERS));
            found.extend(self.candidate(place, false, None));
            self.examined += 1;
        }
        found
    }

    /// Whether the waiter fits after its own victims, in whichever order other claims complete.
    fn is_independent(&mut self) -> bool {
        let state = self.cx.state;
        let completed = |waiter: &Waiter, victims: &[&PackedHold]| {
            let freed = victims.iter().flat_map(|hold| state.demand(&hold.lines)).collect();
            worst_growth(state, &state.demand(&waiter.lines), &freed, waiter.is_claimant())
        };
        let own = completed(self.waiter, &self.victims.iter().map(|(_, hold)| *hold).collect::<Vec<_>>());
        let growing = self.ceilings.iter().filter(|(place, _)| own[place] > 0);
        let mut rooms: Vec<_> = growing
            .map(|(place, ceiling)| (*place, ceiling - state.load_at(*place, View::Current) - own[place]))
            .collect();
        let mut others = state.pool.old_claimants(state.root_of(self.waiter.home()));
        if !self.steps.is_empty() && others.next().is_some() {
            return false;
        }
        let most = self.examined + MAX_CANDIDATES;
        while self.examined < most && rooms.iter().all(|(_, room)| *room >= 0) {
            let Some(other) = others.next().filter(|_| !rooms.is_empty()) else { return true };
            let victims: Vec<_> = state.victims_of(other.id).filter_map(|id| state.live_hold(id)).collect();
            self.examined += 1 + victims.len();
            let growth = completed(other, &victims);
            rooms
                .iter_mut()
                .for_each(|(place, room)| *room -= growth.get(place).map_or(0, |units| 0.max(*units)));
        }
        false
    }
}

/// The most that completing a claim adds to each load, whichever other claims complete first: they may fill or
/// empty an unlent guarantee that would absorb the change.
fn worst_growth(state: &State, demand: &Demand, freed: &Demand, is_recorded: bool) -> BTreeMap<Place, i128> {
    let own = i128::from(is_recorded);
    let [highest, earmarked, projected] =
        [View::Claimed, View::Earmarked, View::Projected].map(|view| state.loads(view).with(demand, -own));
    let projected = projected.with(freed, own);
    let (mut pending, mut growth) = (BTreeMap::<(usize, Place), i128>::new(), BTreeMap::new());
    for (place, units) in demand.iter().copied().chain(freed.iter().map(|(place, units)| (*place, -units))) {
        *pending.entry((state.path_up(place.0).count(), place)).or_default() += units;
    }
    while let Some(((depth, place), units)) = pending.pop_last() {
        growth.insert(place, units);
        let Some(parent) = state.scope(place.0).parent else { continue };
        let kept = state.sharing_at(place).kept();
        let before = if units > 0 {
            highest.at(place)
        } else {
            (projected.at(place) - earmarked.at(place)).max(-units)
        };
        *pending.entry((depth - 1, (parent, place.1))).or_default() +=
            kept.max(before + units) - kept.max(before);
    }
    growth
}
