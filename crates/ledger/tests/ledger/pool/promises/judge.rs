//! Checks the promises on each event, and whenever the ledger is at rest.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::event::{QueueChange, QueueEvent, Reserved};
use quorate_ledger::hold::{HoldLine, RunTime};
use quorate_ledger::outcome::Blocking;
use quorate_ledger::pool::{Draw, Earmark, NoticeCause, Waiter};
use quorate_ledger::{Body, Event, HoldId, LogTime, Quota, Revision, Scope, State};
use rust_decimal::Decimal;

use super::super::laws::Tally;
use super::super::model::Job;
use super::super::{Checked, resource_id};
use super::view::View;

const COST: &str = "cost_usd";

/// The TTL of each renewal.
const HEARTBEAT_MS: u64 = 120_000;

/// The cost of its largest alternative, at the generator's price of 1 for a unit and minute.
fn highest_cost(waiter: &Waiter) -> Decimal {
    let units = |lines: &[HoldLine]| lines.iter().map(|line| line.held.number()).sum::<Decimal>();
    let minutes = waiter.terms.run_ms.unwrap_or(HEARTBEAT_MS) / 60_000;
    waiter.choices().iter().map(|lines| units(lines)).max().unwrap() * Decimal::from(minutes)
}

#[derive(Default)]
pub struct Judge {
    /// Folded from the events.
    pub state: State,
    /// The longest that the operator has set.
    pub notice_ms: u64,
    guaranteed_since: BTreeMap<HoldId, LogTime>,
    appointed: BTreeMap<HoldId, Revision>,
    /// Of a head, its appointment.
    admitted: BTreeMap<HoldId, Revision>,
    /// The pool before the preemption under way, and its victims.
    preemption: Option<(View, Vec<HoldId>)>,
    /// Safe waiters of top priority that have yet to be admitted.
    pub awaited: BTreeSet<HoldId>,
    /// Grants and notices.
    pub trace: Vec<(LogTime, HoldId, bool)>,
    pub tally: Tally,
}

impl Judge {
    pub fn count(&mut self, situation: &'static str) {
        *self.tally.entry(situation).or_default() += 1;
    }

    pub fn follow(&mut self, event: &Event) -> Checked {
        let mut claimant = None;
        match &event.body {
            Body::Reserved(reserved) => {
                self.check_grant(event, reserved)?;
                self.admit(reserved.hold, event.revision);
                self.trace.push((event.time, reserved.hold, true));
            }
            Body::Resized { hold, .. } => drop(self.admitted.insert(*hold, event.revision)),
            Body::Queue(queue) => claimant = self.follow_queue(event, queue)?,
            _ => {}
        }
        // A claimant whose room has shrunk takes further victims without a new claim.
        if !matches!(event.body, Body::Queue(_)) {
            self.preemption = None;
        }
        self.state.evolve(event);
        claimant.map_or(Ok(()), |id| self.check_claim(id, event.time))
    }

    fn admit(&mut self, id: HoldId, revision: Revision) {
        self.awaited.remove(&id);
        self.admitted.entry(id).or_insert(self.appointed.get(&id).copied().unwrap_or(revision));
    }

    /// Returns a new claimant.
    fn follow_queue(
        &mut self,
        event: &Event,
        &QueueEvent { hold, ref change, .. }: &QueueEvent,
    ) -> Checked<Option<HoldId>> {
        match *change {
            QueueChange::Earmarked(Some(Earmark::Head)) => drop(self.appointed.insert(hold, event.revision)),
            QueueChange::Earmarked(Some(_)) => {
                self.admit(hold, event.revision);
                return Ok(Some(hold));
            }
            QueueChange::Earmarked(None) => drop((self.appointed.remove(&hold), self.admitted.remove(&hold))),
            QueueChange::Withdrawn => self.count("a withdrawn notice"),
            QueueChange::Preempted { cause, claimant, until } if change.is_preemption() => {
                ensure!(self.state.preemptible(hold).is_some(), "only preemptible holds are victims", hold);
                ensure!(until <= event.time + self.notice_ms, "no tenant lengthens a notice", hold);
                let (live, run) = (self.state.live_hold(hold).unwrap(), self.state.job_terms(hold).run);
                let pool = self.state.trees().next().unwrap();
                let min_runs =
                    live.lines.iter().filter_map(|it| pool.quota(it.resource)?.policy.sharing().min_run_ms);
                let earliest = min_runs.map(|ms| live.created_at + ms).chain([0]).max().unwrap();
                ensure!(
                    until >= earliest.min(run.map_or(LogTime::MAX, |run| run.ends_at)),
                    "a hold gets its minimum run time",
                    hold
                );
                self.trace.push((event.time, hold, false));
                if cause == Some(NoticeCause::Booking) {
                    let is_due = self
                        .state
                        .bookings_from(0)
                        .any(|it| it.windows[0].start <= event.time + self.notice_ms);
                    ensure!(is_due, "a booking preempts only within a notice of its opening", hold);
                    self.count("a victim of a booking");
                } else if !self.state.waiter(claimant).unwrap().is_claimant() {
                    self.preemption
                        .get_or_insert_with(|| (View::of(&self.state, event.time), Vec::new()))
                        .1
                        .push(hold);
                }
            }
            _ => {}
        }
        Ok(None)
    }

    fn check_claim(&mut self, id: HoldId, now: LogTime) -> Checked {
        let Some((before, victims)) = self.preemption.take() else { return Ok(()) };
        let after = View::of(&self.state, now);
        let (model, claimant) = (&after.model, after.model.waiter(id));
        let short = model.over_ceilings(claimant, &before.loads(before.admitted().chain([claimant])));
        let (loads, promised) = (after.loads(after.admitted()), model.promised());
        let borrowed = before.loads(before.admitted().chain(&before.bookings));
        for victim in model.holds.iter().filter(|hold| victims.contains(&hold.id)) {
            let borrows = |place: usize| borrowed[place] > model.nodes[place].guarantee;
            let is_borrower = victim.lines.iter().any(|&(line, _)| {
                model.path(line).take_while(|it| *it != after.side(line, claimant).0).all(borrows)
            });
            ensure!(is_borrower, "a hold within its guarantee is no victim of another scope", victim.id);
            let is_outranked = victim.priority < claimant.priority;
            if self.appointed.get(&id).is_some_and(|appointed| self.admitted[&victim.id] > *appointed) {
                self.count("an evicted guest");
            } else if after.has_scope_of(victim, claimant)
                || is_outranked && after.is_at_home_of(victim, claimant)
            {
                ensure!(is_outranked, "a scope preempts only its lower priorities", victim.id);
                self.count("a victim by priority");
            } else {
                let sides = claimant
                    .lines
                    .iter()
                    .map(|line| after.side(line.0, victim))
                    .filter(|it| promised[it.0] > 0);
                let is_within =
                    |side: Option<usize>| side.is_some_and(|it| loads[it] <= model.nodes[it].guarantee);
                let is_short = |common| short.iter().any(|it| after.resource(*it) == after.resource(common));
                ensure!(
                    sides.clone().any(|it| is_within(it.1))
                        && sides.clone().all(|it| is_within(it.1) || !is_short(it.0)),
                    "3. a side that ends beyond its guarantee preempts no other",
                    (id, victim.id)
                );
                self.count("a reclaim");
            }
        }
        Ok(())
    }

    fn check_grant(&mut self, event: &Event, reserved: &Reserved) -> Checked {
        let view = View::of(&self.state, event.time);
        let terms = &event.details;
        let lines = reserved
            .lines
            .iter()
            .filter_map(|it| Some((view.model.place(it.scope, it.resource)?, it.held.units())));
        let job = Job { lines: lines.collect(), is_firm: !terms.scheduling.preemptible, ..Job::default() };
        if terms.booking.is_some() {
            let sums = view.model.sums(view.model.holds.iter().chain([&job]));
            ensure!(view.fits(&job, &sums), "no draw passes a limit", reserved.hold);
            if terms.queued.is_some() {
                self.count("a draw from the queue");
            }
            return Ok(());
        }
        ensure!(view.model.admits(&job), "each grant passes both formulas", reserved.hold);
        if !job.is_firm || self.admitted.contains_key(&reserved.hold) {
            return Ok(());
        }
        let own = self.appointed.get(&reserved.hold).copied().unwrap_or(Revision::MAX);
        // The event of a firm hold that did not wait has no priority, which may be the top one of its scope.
        let is_urgent = |head: &Job| {
            (terms.queued.is_none() || terms.scheduling.priority > head.priority)
                && view.is_at_home_of(head, &job)
        };
        for head in view
            .heads()
            .filter(|head| self.appointed[&head.id] < own && view.is_safe(head) && !is_urgent(head))
        {
            let fits = |job| view.fits(head, &view.firm_loads(view.firm().chain([head]).chain(job)));
            ensure!(
                !fits(None) || fits(Some(&job)),
                "4. no firm request takes the room of a safe head",
                (reserved.hold, head.id)
            );
        }
        Ok(())
    }

    pub fn await_safe_waiters(&mut self) {
        self.awaited = self.state.waiters_from(0).filter(|it| !it.is_claimant()).map(|it| it.id).collect();
    }

    pub fn check_rest(&mut self, now: LogTime) -> Checked {
        let view = View::of(&self.state, now);
        let contended = view.contended();
        let waiters = Vec::from_iter(view.choices.iter().filter(|it| self.lacks_only_room(it.id, now)));
        let guaranteed =
            waiters.iter().filter(|it| view.is_guaranteed(it, contended) && !self.overstays(&view, it));
        let since = guaranteed.map(|it| (it.id, self.guaranteed_since.get(&it.id).copied().unwrap_or(now)));
        self.guaranteed_since = since.collect();
        if let Some((id, since)) = self.guaranteed_since.iter().min_by_key(|(_, since)| **since) {
            ensure!(
                now < since + self.notice_ms,
                "1. a waiter within its guarantee starts within one notice",
                id
            );
            self.count("a guaranteed waiter");
        }
        self.awaited.retain(|id| {
            waiters.iter().any(|it| it.id == *id && view.has_top_priority(it, contended) && view.is_safe(it))
        });
        let due = || view.bookings.iter().filter(|booking| booking.since <= now + self.notice_ms);
        let is_victim = |id: &HoldId| {
            self.state.preemptible(*id).unwrap().notice.unwrap().cause != Some(NoticeCause::RunTime)
        };
        if let Some(victim) = self.state.victims().find(is_victim) {
            let is_claimed = view.choices.iter().any(Job::is_claimant) || due().next().is_some();
            ensure!(is_claimed, "a notice ends with the last claim", victim);
        }
        for waiter in
            waiters.iter().copied().filter(|it| !it.is_firm && self.state.victims().next().is_none())
        {
            let loads = view.loads(view.model.holds.iter().chain(due()).chain([waiter]));
            ensure!(!view.fits(waiter, &loads), "5. a preemptible waiter that fits starts", waiter.id);
        }
        self.check_budget(now)
    }

    /// A firm draw keeps its booked lines after its window, where later bookings can leave them no room.
    fn overstays(&self, view: &View, waiter: &Job) -> bool {
        let draw = self.state.waiter(waiter.id).unwrap().terms.draw.filter(|_| waiter.is_firm);
        let position = draw.and_then(|draw| self.state.bookings_from(0).position(|it| it.id == draw.booking));
        position.is_some_and(|at| {
            !view.fits(&view.bookings[at], &view.firm_loads(view.firm().chain(&view.bookings)))
        })
    }

    /// The promises assume that no budget is in the way, and that a booking has the amount of its draw.
    fn lacks_only_room(&self, id: HoldId, now: LogTime) -> bool {
        let waiter = self.state.waiter(id).unwrap();
        let cost = resource_id(&self.state, COST);
        let lacks_money = |scope: &Scope| {
            let limit = scope.quota(cost).and_then(Quota::effective);
            limit.is_some_and(|limit| {
                let taken = self.state.standing(scope.id, scope.account(cost).unwrap(), now).taken();
                let rivals = self.state.waiters_from(0).filter(|it| it.is_claimant() && it.id != id);
                let rivals = rivals.filter(|it| self.state.is_within(it.lines[0].scope, scope.id));
                let cost = |it: &Waiter| highest_cost(it) + self.renewals_during(it, scope);
                taken.number() + rivals.chain([waiter]).map(cost).sum::<Decimal>() > limit.number()
            })
        };
        let is_open = |draw: Draw| {
            self.state.booking(draw.booking).is_ok_and(|it| it.windows[0].start <= now && !it.claimed)
        };
        waiter.terms.draw.is_none_or(is_open) && !self.state.path_up(waiter.lines[0].scope).any(lacks_money)
    }

    /// The cost of the holds without a run time, if they are renewed throughout a waiter's run.
    fn renewals_during(&self, waiter: &Waiter, scope: &Scope) -> Decimal {
        let holds = self.state.live_holds_from(0).filter(|it| self.state.job_terms(it.id).run.is_none());
        let lines = holds.flat_map(|it| &it.lines).filter(|it| self.state.is_within(it.scope, scope.id));
        let minutes = waiter.terms.run_ms.unwrap_or(0) / 60_000;
        lines.map(|it| it.held.number()).sum::<Decimal>() * Decimal::from(minutes)
    }

    fn check_budget(&self, now: LogTime) -> Checked {
        let cost = resource_id(&self.state, COST);
        for scope in self.state.subtree(self.state.trees().next().unwrap().id) {
            let Some(limit) = scope.quota(cost).and_then(Quota::effective) else { continue };
            let taken = self.state.standing(scope.id, scope.account(cost).unwrap(), now).taken();
            ensure!(taken <= limit, "jobs with heartbeats stay within their budget", (taken, limit));
        }
        Ok(())
    }

    pub fn check_renewal(&mut self, id: HoldId, denial: &[Blocking], now: LogTime) -> Checked {
        let (hold, run) = (self.state.live_hold(id).unwrap(), self.state.job_terms(id).run);
        if let Some(budget) = denial.iter().find(|it| it.quota.resource.as_str() == COST) {
            let quota =
                self.state.scope_at(&budget.quota.scope).unwrap().quota(resource_id(&self.state, COST));
            let period = quota.unwrap().period_at(now);
            let is_unpaid = |run: RunTime| {
                period.is_some_and(|it| {
                    hold.created_at < it.start || it.end < run.ends_at.min(now + HEARTBEAT_MS)
                })
            };
            ensure!(run.is_none_or(is_unpaid), "a run has its money within the window of its start", id);
            self.count("an empty budget");
            return Ok(());
        }
        ensure!(run.is_none(), "a run time has its room", id);
        let is_entered = self.state.bookings_from(0).any(|it| it.windows[0].start < now + HEARTBEAT_MS);
        ensure!(is_entered, "only a booking that a job would enter denies its renewal", id);
        let view = View::of(&self.state, now);
        let (hold, loads) = (
            view.model.holds.iter().find(|it| it.id == id).unwrap(),
            view.firm_loads(view.firm().chain(&view.bookings)),
        );
        let borrows = hold.lines.iter().any(|line| loads[line.0] > view.model.nodes[line.0].guarantee);
        ensure!(hold.is_firm && borrows, "only a firm hold beyond its guarantee is denied a renewal", id);
        Ok(())
    }
}
