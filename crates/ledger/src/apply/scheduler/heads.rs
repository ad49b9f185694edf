//! Appoints heads. For each set of contended resources, a team has at most one safe and one unsafe head, each of the top
//! priority of its scope.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Run;
use crate::decide::pool::heads::is_safe;
use crate::decide::pool::{firm, queue};
use crate::event::QueueChange;
use crate::pool::{Demand, Earmark, Resources, Turn, View, Waiter};
use crate::value::Setting;
use crate::{Body, HoldId, HoldLine, LogTime, Place, ScopeId, rules};

/// Of each kind, in one tree.
const MAX_HEADS: usize = 64;

/// The classes of a lane that are tested for being overtaken.
const MAX_OVERTAKEN: usize = 16;

/// The classes of a team among which the oldest is sought.
const MAX_COMPARED: usize = 256;

/// The grants of one request that count as overtaking.
const MAX_GRANTS: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Seat {
    team: ScopeId,
    contest: Resources,
    is_safe: bool,
}

impl Run<'_> {
    fn seat(&self, waiter: &Waiter) -> Seat {
        let team = self.state.pool.team_of(&self.state.tree, waiter.home());
        Seat {
            team,
            contest: self.state.pool.contest_of(&self.state.tree, waiter),
            is_safe: is_safe(self.context(), waiter),
        }
    }

    fn seats(&self, root: ScopeId) -> BTreeSet<Seat> {
        self.state.pool.heads(root).map(|head| self.seat(head)).collect()
    }

    fn aged_at(&self, waiter: &Waiter) -> LogTime {
        waiter.queued_at.saturating_add(self.state.settings().get(Setting::BackfillWindow))
    }

    fn leaders(&self, scope: ScopeId, most: usize) -> Vec<&Waiter> {
        let mut found = Vec::new();
        for rank in self.state.pool.order_at(scope).into_iter().flat_map(|node| &node.ranks).take(most) {
            self.state.pool.leaders(&self.state.tree, (scope, rank.lane), most, &mut found);
        }
        found
    }

    /// Whether another alternative of an unsafe waiter could have a safe seat, and so would not starve.
    fn has_safer_seat(&self, waiter: &Waiter) -> bool {
        let (cx, state) = (self.context(), &*self.state);
        state.has(rules::HEADS_BY_RESOURCE)
            && waiter.choices().len() > 1
            && !is_safe(cx, waiter)
            && waiter.variants().any(|it| {
                is_safe(cx, &it)
                    && !state.pool.is_outranked(&state.tree, &it)
                    && queue::lacks_only_room(cx, &it)
            })
    }

    /// Dismisses the heads that a higher priority, an earlier head or a safe alternative has replaced.
    pub(super) fn review_heads(&mut self, root: ScopeId) {
        let mut seats = BTreeSet::new();
        let replaced = self.state.pool.heads(root).filter(|head| {
            self.state.pool.is_outranked(&self.state.tree, head)
                || self.has_safer_seat(head)
                || !seats.insert(self.seat(head))
        });
        for id in replaced.map(|head| head.id).collect::<Vec<_>>() {
            self.change(id, QueueChange::Earmarked(None));
        }
        self.spend(self.state.pool.heads(root).map(|head| self.sweep_steps(head)).sum());
    }

    /// Heads go first, so teams that took turns at them would borrow alike whatever their weights. Behind a lower share
    /// whose heads keep starting, a team gets one head per half-life for each set of contended resources.
    fn is_out_of_turn(&self, seat: &Seat, waiter: &Waiter) -> bool {
        let (state, pool, tree, team) = (&*self.state, &self.state.pool, &self.state.tree, seat.team);
        let Some(parent) = state.scope(team).parent else { return false };
        let appointed_at = |team| pool.history(team).map_or(0, |it| it.appointed_at);
        let last = match state.has(rules::HEADS_BY_RESOURCE) {
            true => {
                pool.history(team).and_then(|it| it.appointments.get(&seat.contest[..])).copied().unwrap_or(0)
            }
            false => appointed_at(team),
        };
        let is_recent = |place| self.now.saturating_sub(last) < tree.half_life_below(place);
        let places = waiter.lines.iter().map(|line| (parent, line.resource));
        let places: Vec<_> = places.filter(|it| is_recent(*it) && pool.is_contended(tree, *it)).collect();
        pool.heads(state.root_of(team)).any(|head| {
            let other = pool.team_of(tree, head.home());
            head.lines.iter().any(|line| places.contains(&(parent, line.resource)))
                && state.is_within(other, parent)
                && appointed_at(other) > last
                && pool.rank(tree, parent, other).share < pool.rank(tree, parent, team).share
        })
    }

    /// Gives a free seat to the oldest waiter that qualifies, and says whether there was one.
    fn appoint(&mut self, seat: &Seat, seats: &mut BTreeSet<Seat>) -> bool {
        if seats.iter().filter(|it| it.is_safe == seat.is_safe).count() >= MAX_HEADS
            || !seats.insert(seat.clone())
        {
            return false;
        }
        let mut waiters = self.leaders(seat.team, MAX_COMPARED);
        waiters.retain(|waiter| waiter.earmark.is_none() && self.aged_at(waiter) <= self.now);
        // A displaced head counts as a new arrival.
        waiters.sort_by_key(|waiter| waiter.revision);
        let mut steps = 0;
        let mut variants = waiters.into_iter().flat_map(Waiter::variants);
        let oldest = variants.find(|it| {
            let (pool, tree) = (&self.state.pool, &self.state.tree);
            pool.contest_of(tree, it) == seat.contest && !pool.is_outranked(tree, it) && {
                steps += self.steps_of(it);
                self.seat(it) == *seat
                    && queue::lacks_only_room(self.context(), it)
                    && !self.has_safer_seat(it)
            }
        });
        let oldest = oldest.map(std::borrow::Cow::into_owned);
        drop(variants);
        self.spend(steps);
        oldest
            .filter(|it| !self.is_out_of_turn(seat, it))
            .map(|waiter| self.earmark(&waiter, Earmark::Head))
            .is_some()
    }

    /// The places at which a waiter lacks room beside a further demand, with the part of its request that is free.
    fn shortages(&self, waiter: &Waiter, further: &Demand) -> BTreeMap<Place, i128> {
        let (state, demand) = (&*self.state, waiter.demand(&self.state.tree));
        let [claimed, firm] =
            [View::Claimed, View::Firm].map(|it| state.loads(it).with(further, 1).with(&demand, 1));
        let [_, run_end] = waiter.ends(&state.tree, self.now);
        let short = state.spread(&demand).into_iter().filter_map(|(place, asked)| {
            let by_limit = claimed.at(place) - state.enforced_ceiling(place, self.now)?;
            let by_guarantees = firm::ceiling(state, place, run_end)
                .filter(|_| waiter.is_firm())
                .map(|it| firm.at(place) - it);
            let excess = by_limit.max(by_guarantees.unwrap_or(0));
            (excess > 0).then_some((place, asked - excess))
        });
        short.collect()
    }

    /// The waiters of a half-life that have less of a request's resources than its scope. A team's share of another
    /// resource could otherwise keep them behind for ever. Returns the steps of the search too.
    fn starving(&self, home: ScopeId, demand: &Demand) -> (Vec<HoldId>, usize) {
        let (pool, tree) = (&self.state.pool, &self.state.tree);
        let Some(&(line, _)) = demand.first().filter(|_| self.state.has(rules::HEADS_BY_RESOURCE)) else {
            return (Vec::new(), 0);
        };
        let resources: Resources = demand.iter().map(|(line, _)| line.1).collect();
        let (half_life_ms, mut has_less) = (tree.half_life_below(line), BTreeMap::new());
        let firsts = pool.firsts(self.state.root_of(home)).take(MAX_COMPARED);
        let starving =
            firsts.take_while(|it| it.queued_at.saturating_add(half_life_ms) <= self.now).filter(|it| {
                it.choices().iter().flatten().any(|line| resources.contains(&line.resource))
                    && *has_less
                        .entry(it.home())
                        .or_insert_with(|| pool.has_less(tree, [it.home(), home], &resources))
                    && !pool.is_outranked(tree, it)
            });
        (starving.take(MAX_OVERTAKEN).map(|it| it.id).collect(), has_less.len())
    }

    /// Appoints heads for the waiters that a request overtakes, and says whether there were any.
    pub(super) fn appoint_ahead_of(&mut self, home: ScopeId, turn: Turn, demand: &Demand) -> bool {
        let (starving, steps) = self.starving(home, demand);
        self.spend(steps);
        let (state, root, mut ahead) = (&*self.state, self.state.root_of(home), Vec::new());
        for (scope, rank) in state.pool.ranks_of(&state.tree, home, turn.priority) {
            for other in
                state.pool.order_at(scope).into_iter().flat_map(|it| it.ranks.range(..rank)).take(MAX_HEADS)
            {
                state.pool.leaders(&state.tree, (scope, other.lane), ahead.len() + MAX_OVERTAKEN, &mut ahead);
            }
        }
        state.pool.leaders(&state.tree, (home, home), ahead.len() + MAX_OVERTAKEN, &mut ahead);
        ahead.extend(starving.into_iter().filter_map(|id| state.waiter(id)));
        ahead.retain(|it| {
            let is_ahead = it.home() != home || it.turn() < turn;
            is_ahead && it.earmark.is_none() && self.aged_at(it) <= self.now
        });
        if ahead.is_empty() {
            return false;
        }
        let places = state.spread(demand);
        let is_earmarked =
            |place| state.pool.head(root).is_some() && state.pool.is_contended(&state.tree, place);
        let competes = |waiter: &Waiter| {
            let short = self.shortages(waiter, demand);
            let mut common =
                state.spread(&waiter.demand(&state.tree)).into_keys().filter(|it| places.contains_key(it));
            common.any(|it| {
                short.contains_key(&it)
                    || state.bookings.is_booked(it)
                    || waiter.is_firm() && is_earmarked(it)
            })
        };
        let (mut seats, mut wanted) = (self.seats(root), Vec::new());
        for variant in ahead.iter().flat_map(|waiter| waiter.variants()) {
            let seat = self.seat(&variant);
            if !seats.contains(&seat) && !wanted.contains(&seat) && competes(&variant) {
                wanted.push(seat);
            }
        }
        self.spend(ahead.iter().map(|waiter| self.steps_of(waiter)).sum());
        wanted.into_iter().filter(|seat| self.appoint(seat, &mut seats)).count() > 0
    }

    /// A request that does not queue is decided at once, so the waiters that it overtook get their heads afterwards.
    pub(super) fn appoint_after_grants(&mut self, first: usize) {
        let granted = self.events[first..].iter().filter_map(|event| match &event.body {
            Body::Reserved(reserved) => Some((reserved.hold, event.details.scheduling.priority)),
            Body::Resized { hold, .. } | Body::Committed { hold, after: Some(_), .. } => Some((*hold, 0)),
            _ => None,
        });
        let granted = granted.filter(|(id, _)| !self.state.demand_of(*id).is_empty());
        for (id, priority) in granted.take(MAX_GRANTS).collect::<Vec<_>>() {
            let counted: Demand = self.state.demand_of(id).into_iter().map(|(line, _)| (line, 0)).collect();
            if let Some(&((home, _), _)) = counted.first() {
                self.appoint_ahead_of(home, Turn { priority: Reverse(priority), id: HoldId::MAX }, &counted);
            }
        }
    }

    /// The first waiter beside free room becomes a head before a new request can take that room.
    pub(super) fn earmark_free_room(&mut self, root: ScopeId) -> bool {
        let leaders = self.leaders(root, MAX_OVERTAKEN);
        let variants = leaders.iter().filter(|it| it.earmark.is_none()).flat_map(|waiter| waiter.variants());
        let heads: Vec<_> =
            self.state.pool.heads(root).map(|head| (head, is_safe(self.context(), head))).collect();
        let is_guarded = |waiter: &Waiter, place: &Place| {
            let is_below = |line: &HoldLine| self.state.is_below(line.place(), *place);
            let guards = heads.iter().filter(|(head, _)| head.lines.iter().any(is_below));
            let has_safe = guards.map(|(_, is_safe)| *is_safe).max();
            has_safe.is_some_and(|has_safe| has_safe || !is_safe(self.context(), waiter))
        };
        let first = variants.into_iter().find(|waiter| {
            let short = self.shortages(waiter, &Demand::new());
            short.values().all(|free| *free > 0)
                && short.keys().any(|place| !is_guarded(waiter, place))
                && queue::lacks_only_room(self.context(), waiter)
        });
        let first = first.map(|waiter| (self.aged_at(&waiter), self.seat(&waiter)));
        self.spend(leaders.iter().map(|waiter| self.sweep_steps(waiter)).sum());
        let Some((aged_at, seat)) = first else { return false };
        self.retry_by(Some(aged_at).filter(|time| *time > self.now));
        aged_at <= self.now && self.appoint(&seat, &mut self.seats(root))
    }
}
