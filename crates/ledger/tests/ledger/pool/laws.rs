//! The promises of a pool, checked against the model.

use quorate_ledger::command::{Action, HoldRef, Settlement};
use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_ledger::event::{QueueChange, QueueEvent, Reserved};
use quorate_ledger::pool::{Earmark, NoticeCause, Waiter};
use quorate_ledger::tree::Rule;
use quorate_ledger::{Body, Command, Event, HoldId, LogTime, Quota, Rejection, ResourceId, State};

use super::model::{Job, Model};
use super::{Checked, RESOURCES, resource_id};

/// How often each situation was met.
pub type Tally = BTreeMap<&'static str, u64>;

pub struct Laws {
    /// Folded from the events.
    pub state: State,
    resources: [ResourceId; 2],
    /// The model's victims of the reclaim under way that the ledger has yet to name.
    expected: Option<Vec<HoldId>>,
    pub has_forced: bool,
    /// Only holds have come and gone, so nothing can break a claim.
    pub is_calm: bool,
    pub tally: Tally,
}

/// The rules that block a waiter; `None` if it lacks more than room.
pub fn lacking(obstacle: &Rejection) -> Option<Vec<Rule>> {
    let Rejection::Denied(blocking) = obstacle else { return None };
    let rules = blocking.iter().map(|blocking| {
        let is_room = !matches!(blocking.rule, Rule::Rate | Rule::Booked) && blocking.waiting_can_help;
        (is_room && RESOURCES.contains(&blocking.quota.resource.as_str())).then_some(blocking.rule)
    });
    rules.collect()
}

/// The rules by which a denial lacks room; `None` if it lacks only money.
fn rules_of_room(rejection: &Rejection) -> Option<Vec<Rule>> {
    let Rejection::Denied(blocking) = rejection else { return None };
    let of_room = blocking.iter().filter(|it| RESOURCES.contains(&it.quota.resource.as_str()));
    Some(of_room.map(|it| it.rule).collect()).filter(|rules: &Vec<_>| !rules.is_empty())
}

fn has_bookings(state: &State) -> bool {
    state.bookings_from(0).next().is_some()
}

impl Laws {
    pub fn new(state: State) -> Self {
        let resources = RESOURCES.map(|name| resource_id(&state, name));
        Self { state, resources, expected: None, has_forced: false, is_calm: true, tally: Tally::new() }
    }

    /// From version 15 on, `promises` judges the order and the victims.
    fn is_old(&self) -> bool {
        self.state.version() == 14
    }

    fn count(&mut self, situation: &'static str, is_met: bool) {
        *self.tally.entry(situation).or_default() += u64::from(is_met);
    }

    fn model(&self, now: LogTime) -> Model {
        Model::of(&self.state, &self.resources, now)
    }

    pub fn follow(&mut self, event: &Event) -> Checked {
        match &event.body {
            Body::Reserved(reserved) if !reserved.forced => self.check_grant(event, reserved)?,
            Body::Resized { .. } => self.check_growth(event)?,
            Body::Queue(queue) => self.check_change(queue, event.time)?,
            Body::ScopeMoved { scope, .. } => {
                self.count("a move of waiters", self.state.queue_depth(*scope) > 0);
            }
            _ => {}
        }
        self.state.evolve(event);
        Ok(())
    }

    fn check_growth(&self, event: &Event) -> Checked {
        for touched in
            event.touched.iter().filter(|touched| touched.held_change + touched.used_change > 0.into())
        {
            let quota =
                self.state.scope(touched.scope).quota(touched.resource).filter(|quota| quota.is_enforced());
            let ceiling = quota
                .and_then(|quota| quota.ceiling(event.time))
                .filter(|_| self.resources.contains(&touched.resource));
            let taken = touched.used.units() + touched.held.units();
            ensure!(
                ceiling.is_none_or(|ceiling| taken <= ceiling.amount.units()),
                "no grant passes a ceiling",
                touched
            );
        }
        Ok(())
    }

    fn check_grant(&mut self, event: &Event, reserved: &Reserved) -> Checked {
        // The room of a draw was admitted with its booking.
        if event.details.booking.is_some() {
            self.count("a draw", true);
            return Ok(());
        }
        let (model, state) = (self.model(event.time), &self.state);
        let lines = reserved.lines.iter().filter_map(|line| {
            Some((model.place(line.scope, line.resource)?, line.held.units() + line.used.units()))
        });
        let job =
            Job { lines: lines.collect(), is_firm: !event.details.scheduling.preemptible, ..Job::default() };
        ensure!(model.admits(&job), "the model admits each grant", reserved.hold);
        let Some(granted) =
            state.waiter(reserved.hold).filter(|waiter| waiter.earmark.is_none() && self.is_old())
        else {
            return Ok(());
        };
        let turn = |id| (model.anchors(model.waiter(id)).is_none(), Reverse(model.waiter(id).priority), id);
        let own = turn(granted.id);
        for other in state.waiters_from(0) {
            let turn = turn(other.id);
            let is_ahead = turn < own && (turn.0 != own.0 || other.lines[0].scope == granted.lines[0].scope);
            ensure!(
                !is_ahead || state.obstacle(other, event.time).is_some(),
                "no waiter that fits is overtaken",
                (other.id, granted.id)
            );
        }
        Ok(())
    }

    fn count_change(&mut self, change: &QueueChange) {
        let situation = match change {
            QueueChange::Earmarked(Some(Earmark::Claim)) => "a claim",
            QueueChange::Earmarked(Some(Earmark::DependentClaim)) => "a dependent claim",
            QueueChange::Earmarked(Some(Earmark::Head)) => "a head",
            QueueChange::Earmarked(None) => "a lost earmark",
            QueueChange::Overdue => "an overdue victim",
            QueueChange::Withdrawn => "a withdrawn notice",
            QueueChange::Preempted { cause: Some(cause), .. } => match cause {
                NoticeCause::Guarantee => "a reclaim",
                NoticeCause::Guest => "an evicted guest",
                NoticeCause::Priority => "a victim by priority",
                NoticeCause::Booking => "a victim of a booking",
                NoticeCause::Cut => "a victim of a cut",
                NoticeCause::RunTime => "the end of a run time",
            },
            _ => return,
        };
        self.count(situation, true);
    }

    fn check_change(&mut self, &QueueEvent { hold, ref change, .. }: &QueueEvent, now: LogTime) -> Checked {
        self.count_change(change);
        if let QueueChange::Earmarked(Some(Earmark::Claim | Earmark::DependentClaim)) = change {
            let has_others = self.state.waiters_from(0).any(Waiter::is_claimant);
            self.count("several claimants", has_others);
            self.count("several victims", self.state.victims_of(hold).count() > 1);
            self.count("a claim of several lines", self.state.waiter(hold).unwrap().lines.len() > 1);
        }
        match *change {
            _ if !self.is_old() => {}
            QueueChange::Preempted { claimant, .. } => {
                let terms = self.state.preemptible(hold);
                ensure!(
                    terms.is_some_and(|terms| terms.notice.is_none()),
                    "a victim is preemptible, and has one claimant",
                    hold
                );
                if self.expected.is_none() && !has_bookings(&self.state) {
                    let model = self.model(now);
                    let victims = model.victims(model.waiter(claimant)).unwrap_or_default();
                    self.expected = Some(victims);
                }
                if let Some(expected) = &mut self.expected {
                    ensure!(
                        expected.contains(&hold),
                        "the victims are those of the model",
                        (hold, &expected)
                    );
                    expected.retain(|other| *other != hold);
                }
            }
            QueueChange::Earmarked(_) => {
                let missing = self.expected.take().unwrap_or_default();
                ensure!(missing.is_empty(), "the victims suffice", missing);
                ensure!(
                    !self.is_calm || !self.state.waiter(hold).unwrap().is_claimant(),
                    "a claim stands",
                    hold
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// A job is admitted once, and for its own time.
    pub fn check_refusal(&mut self, command: &Command, rejection: &Rejection, now: LogTime) -> Checked {
        let (state, Some(rules)) = (&self.state, rules_of_room(rejection)) else { return Ok(()) };
        let is_booked_before = |end| state.bookings_from(0).any(|booking| booking.windows[0].start < end);
        let (reserve, is_drawn) = match &command.action {
            _ if state.version() < 16 => return Ok(()),
            &Action::Settle(HoldRef::Id(hold), Settlement::Renew { ttl_ms }) => {
                let is_declared = state.job_terms(hold).run.is_some_and(|run| run.is_declared);
                ensure!(
                    state.preemptible(hold).is_none() && !is_declared && is_booked_before(now + ttl_ms),
                    "only a booking that a firm job would enter denies its renewal",
                    rejection
                );
                return Ok(());
            }
            Action::Reserve(reserve) => (reserve, reserve.booking.is_some()),
            _ => return Ok(()),
        };
        let run_ms =
            reserve.job.as_ref().filter(|job| job.alternatives.is_empty()).and_then(|job| job.run_ms);
        let Some(end) = run_ms.filter(|_| rules.contains(&Rule::Guaranteed) && !is_drawn).map(|it| now + it)
        else {
            return Ok(());
        };
        let model = self.model(now);
        let changes = model.nodes.iter().filter_map(|node| node.key).any(|(scope, resource)| {
            let schedule = state.scope(scope).quota(resource).map_or(&[][..], Quota::schedule);
            schedule.iter().any(|item| item.start < end) || state.loans(scope, resource).next().is_some()
        });
        if changes || is_booked_before(end) || model.waiters.iter().any(Job::is_claimant) {
            return Ok(());
        }
        let lines = reserve.lines().iter().filter_map(|line| {
            let place = model.place(state.scope_at(&line.scope)?.id, state.resource_id(&line.resource)?)?;
            Some((place, line.amount.mantissa()))
        });
        let job = Job { lines: lines.collect(), is_firm: true, ..Job::default() };
        ensure!(!model.admits(&job), "nothing that begins after its end refuses a job", rejection);
        self.count("a refused run", true);
        Ok(())
    }

    /// When nothing is due.
    pub fn check_rest(&self, state: &State, now: LogTime) -> Checked {
        let model = self.model(now);
        let (promised, firm) = (model.promised(), model.firm_loads(None));
        for (place, node) in
            model.nodes.iter().enumerate().filter(|(place, _)| !self.has_forced && promised[*place] > 0)
        {
            ensure!(
                node.assured.is_none_or(|assured| firm[place] <= assured),
                "firm holds leave the guarantees",
                node.key
            );
        }
        model.waiters.iter().try_for_each(|waiter| self.check_waiter(state, &model, waiter, now))
    }

    fn check_waiter(&self, state: &State, model: &Model, waiter: &Job, now: LogTime) -> Checked {
        let (id, row) = (waiter.id, state.waiter(waiter.id).unwrap());
        let obstacle = state.obstacle(row, now);
        ensure!(obstacle.is_some(), "no waiter that fits is left waiting", id);
        if waiter.is_claimant() {
            let is_bound = self.is_old() && self.is_calm && waiter.earmark == Some(Earmark::Claim);
            let victim = if is_bound { state.victims_of(id).next() } else { state.victims().next() };
            ensure!(victim.is_some(), "a claimant is granted once its victims have ended", (id, obstacle));
            return Ok(());
        }
        if !self.is_old() {
            let reason = state.why_no_reclaim(row, now).unwrap_or_default();
            ensure!(!reason.is_empty(), "a waiter that reclaims nothing is told why", id);
            ensure!(!reason.contains("yet to reach"), "a waiter that can preempt does", id);
            return Ok(());
        }
        let Some(rules) = obstacle.as_ref().and_then(lacking).filter(|_| !has_bookings(state)) else {
            return Ok(());
        };
        if !rules.contains(&Rule::Guaranteed) {
            let victims = model.victims(waiter).unwrap_or_default();
            ensure!(victims.is_empty(), "a waiter that can preempt does", (id, victims));
        }
        if !self.has_forced && !model.waiters.iter().any(Job::is_claimant) {
            let head =
                model.sums(model.waiters.iter().filter(|other| other.earmark.is_some() && other.id != id));
            let (loads, firm) = (model.projected(waiter, &[]), model.firm_loads(Some(waiter)));
            let has_line =
                |place: &usize| waiter.lines.iter().any(|line| model.scope(line.0) == model.scope(*place));
            let is_guaranteed = model.paths(waiter).filter(has_line).all(|place| {
                let node = &model.nodes[place];
                node.parent.is_some()
                    && node.is_enforced
                    && loads[place].max(firm[place]) + head[place] <= node.guarantee
            });
            ensure!(!is_guaranteed, "a waiter within its guarantee claims it", (id, obstacle));
        }
        Ok(())
    }

    /// The ledger's own sums, as its reads show them.
    pub fn check_reads(&self, state: &State, now: LogTime) -> Checked {
        let model = self.model(now);
        let preemptible = model.sums(model.holds.iter().filter(|hold| !hold.is_firm && !hold.is_victim));
        let earmarked = model.sums(model.waiters.iter().filter(|waiter| waiter.is_claimant()));
        let is_modelled = !has_bookings(state) && model.waiters.iter().all(|waiter| waiter.earmark.is_none());
        for (place, (scope, resource)) in model.nodes.iter().filter_map(|node| node.key).enumerate() {
            let Some(share) = state.pool_share(scope, resource) else { continue };
            let sums = (share.preemptible.units(), share.earmarked.units());
            ensure!(
                sums == (preemptible[place], earmarked[place]),
                "the sums are those of the model",
                (scope, share)
            );
            let changes_later = state.path_up(scope).any(|above| {
                state.loans(above.id, resource).next().is_some()
                    || above.quota(resource).is_some_and(|quota| !quota.schedule().is_empty())
            });
            let is_firm = !changes_later && (state.revision() + u64::from(scope.0)).is_multiple_of(2);
            let Some(room) = state.pool_room(scope, resource, !is_firm, now).filter(|_| is_modelled) else {
                continue;
            };
            let admits = |units| {
                units == 0 || model.admits(&Job { lines: vec![(place, units)], is_firm, ..Job::default() })
            };
            ensure!(
                admits(room.units()) && !admits(room.units() + 1),
                "the room is that of the model",
                (scope, is_firm, room)
            );
        }
        for waiter in state.waiters_from(0).filter(|_| self.is_old()) {
            let is_entitled = model.anchors(model.waiter(waiter.id)).is_some();
            ensure!(state.is_entitled(waiter) == is_entitled, "entitlement is that of the model", waiter.id);
        }
        Ok(())
    }
}
