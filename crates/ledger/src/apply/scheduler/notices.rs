//! Gives notices for bookings and run times, withdraws those that are no longer needed, and ends the others.

use std::collections::BTreeSet;

use super::Run;
use crate::decide::pool::forecast::{self, Forecast};
use crate::decide::pool::reclaim::{self, DECISION_STEPS, Victim};
use crate::event::{QueueChange, WaitEnd};
use crate::hold::JobTerms;
use crate::pool::{Notice, NoticeCause, View, Waiter};
use crate::{Body, HoldId, ScopeId};

/// A tick comes a little late. That shortens a notice, and does not delay its booking.
const TICK_SLACK_MS: u64 = 1000;

/// The waiters that are examined after a missed grant. The next missed grant reaches further ones.
const MAX_DISMISSED: usize = 4096;

impl Run<'_> {
    fn due_notice(&self, id: HoldId) -> Option<Notice> {
        self.state.preemptible(id)?.notice.filter(|notice| notice.until <= self.now && !notice.is_overdue)
    }

    pub(super) fn end_notice_if_due(&mut self, id: HoldId) {
        if self.due_notice(id).is_some() {
            self.end_notice(id);
        }
    }

    /// An expiry or a timeout of the same moment may still spare a victim.
    pub(super) fn end_notices(&mut self, victims: &[HoldId]) {
        let roots: BTreeSet<_> = victims.iter().filter_map(|id| Some(self.due_notice(*id)?.root)).collect();
        roots.into_iter().for_each(|root| self.withdraw_notices(root));
        victims.iter().for_each(|id| self.end_notice_if_due(*id));
    }

    pub(super) fn end_job(&mut self, id: HoldId) {
        let JobTerms { run, acknowledge_by, .. } = self.state.job_terms(id);
        let Some(run) = run.filter(|_| acknowledge_by.is_none_or(|time| time > self.now)) else {
            self.dismiss_calls_beside(id);
            return self.evict(id);
        };
        if run.notice_at.is_some() {
            let until = self.state.notice_end(id).map_or(run.ends_at, |until| until.min(run.ends_at));
            self.change(id, QueueChange::Preempted { claimant: 0, until, cause: Some(NoticeCause::RunTime) });
        }
        if run.ends_at <= self.now {
            self.end_notice(id);
        }
    }

    /// A gateway that has missed a grant has probably died. Its other waiters would block their users one after another,
    /// so they leave the queue now. The actor's live processes reserve again.
    fn dismiss_calls_beside(&mut self, missed: HoldId) {
        let state = &*self.state;
        let Some(hold) = state.live_hold(missed).filter(|_| state.overdraft(missed).is_some()) else {
            return;
        };
        // Anybody can claim an actor's name, so the grant of the hold's principal bounds the effect.
        let grant = state.money.meterers().get(&missed).copied().flatten();
        let top = grant.unwrap_or_else(|| state.root_of(hold.lines[0].scope));
        let is_beside = |waiter: &&Waiter| {
            waiter.terms.overdraft.is_some()
                && waiter.terms.acknowledge_within_ms.is_some()
                // The others time out in this entry.
                && waiter.terms.deadline > self.now
                && state.is_within(waiter.home(), top)
                && *waiter.origin().actor == *hold.actor()
        };
        let most = MAX_DISMISSED.min(self.scheduler.budget / DECISION_STEPS);
        let ids: Vec<_> =
            state.waiters_from(0).take(most).filter(is_beside).map(|waiter| waiter.id).collect();
        self.spend(most);
        ids.into_iter().for_each(|id| self.change(id, QueueChange::Dequeued(WaitEnd::TimedOut)));
    }

    /// The victims of a window run until it opens.
    pub(super) fn make_room_for_bookings(&mut self, root: ScopeId) {
        let openings = forecast::openings(self.context(), root);
        for opening in openings.chunks(1) {
            let (cx, at, mut steps) = (self.context(), opening[0].at, opening[0].change.len());
            for id in reclaim::relieve(cx, opening[0].bounds(cx), opening, &mut steps) {
                let slack = if at > self.now { TICK_SLACK_MS } else { 0 };
                let until = |until: u64| if until.saturating_sub(slack) <= at { at } else { until };
                self.record(Victim { id, cause: NoticeCause::Booking }.event(self.context(), 0, until));
                self.end_notice_if_due(id);
            }
            self.spend(steps);
        }
    }

    /// A claimant whose new priority no longer outranks its victims waits again.
    pub(super) fn drop_demoted_claims(&mut self, first: usize) {
        let prioritized = self.events[first..].iter().filter_map(|event| match &event.body {
            Body::Queue(it) if matches!(it.change, QueueChange::Prioritized(_)) => Some(it.hold),
            _ => None,
        });
        for id in prioritized.collect::<Vec<_>>() {
            if self.state.waiter(id).is_some_and(|it| it.is_claimant() && self.is_demoted(it)) {
                self.change(id, QueueChange::Earmarked(None));
            }
        }
    }

    /// The victims of a claimant that it displaced are its own too.
    fn is_demoted(&self, claimant: &Waiter) -> bool {
        let state = &*self.state;
        let is_of_another = |id| id != claimant.id && state.waiter(id).is_some_and(Waiter::is_claimant);
        state.pool.notices(state.root_of(claimant.home())).any(|(id, notice)| {
            let priority = state.preemptible(id).map(|it| it.priority);
            let is_spared = match notice.cause {
                Some(NoticeCause::Priority) => priority >= Some(claimant.priority()),
                Some(NoticeCause::Guest) => priority > Some(claimant.priority()),
                _ => false,
            };
            is_spared
                && !is_of_another(notice.claimant)
                && state
                    .demand_of(id)
                    .iter()
                    .any(|(line, _)| state.tree.compares_priorities(line.0, claimant.home()))
        })
    }

    /// The earliest notices stay, so that no claimant has to wait for a later one.
    pub(super) fn withdraw_notices(&mut self, root: ScopeId) {
        let (cx, state) = (self.context(), &*self.state);
        let mut notices: Vec<_> = state.pool.notices(root).collect();
        if notices.is_empty() {
            return;
        }
        notices.sort_by_key(|(_, notice)| notice.until);
        let (steps, openings) = (notices.len(), forecast::openings(cx, root));
        let booked = forecast::booked_places(state, &openings);
        let mut loads = Forecast::new(&state.loads(View::Claimed), &openings);
        notices.retain(|&(id, Notice { claimant, cause, .. })| {
            let demand = state.demand_of(id);
            let is_needed = state.spread(&demand).into_keys().any(|place| {
                let is_claimed = state.load_at(place, View::Earmarked) > 0
                    || booked.contains(&place)
                    || cause == Some(NoticeCause::Booking) && forecast::is_booked_at(state, place, cx.now);
                loads.exceeds(place, forecast::ceiling(cx, place))
                    && (is_claimed || cause == Some(NoticeCause::Cut))
            });
            // The end of a victim in the claimant's own team may be the ground of its right to the others.
            let team = |scope| state.pool.team_of(&state.tree, scope);
            let is_ground = cause != Some(NoticeCause::Guest)
                && state.waiter(claimant).is_some_and(|it| {
                    it.is_claimant() && demand.iter().any(|(line, _)| team(line.0) == team(it.home()))
                });
            let stays = is_needed || is_ground || cause == Some(NoticeCause::RunTime);
            loads.add_all(&demand, -i128::from(stays));
            !stays
        });
        drop(loads);
        self.spend(steps);
        notices.into_iter().for_each(|(id, _)| self.change(id, QueueChange::Withdrawn));
    }
}
