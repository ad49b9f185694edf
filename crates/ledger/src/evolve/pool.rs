//! Folding events into pools and bookings.

use std::num::NonZeroU64;

use super::hold;
use crate::event::{QueueChange, QueueEvent, QueueScanned, Touched, WaitEnd};
use crate::hold::{BookingId, HoldFlags, JobTerms};
use crate::money::HOUR;
use crate::pool::{
    BookedWindow, Booking, Earmark, LaneHistory, Notice, NoticeCause, PoolKey, PoolRow, Preemptible,
    Progress, Scheduling, Waiter,
};
use crate::state::{Due, Row, RowKey};
use crate::{Body, Event, HoldId, HoldState, LogTime, Place, ResourceKind, Revision, ScopeId, State, rules};

/// The claimants of a tree whose money each spend checks.
const MAX_WATCHED_CLAIMANTS: usize = 16;

impl State {
    pub(crate) fn set_hold_flags(&mut self, id: HoldId, flags: HoldFlags) {
        if flags.any() {
            self.write(Row::Pool(PoolRow::Flags(id, flags)));
        } else {
            self.erase(RowKey::Pool(PoolKey::Flags(id)));
        }
    }

    #[inline]
    pub(super) fn set_job_terms(&mut self, id: HoldId, terms: JobTerms) {
        if terms.any() {
            self.write(Row::Pool(PoolRow::Job(id, terms)));
        } else if !self.holds.jobs.is_empty() {
            self.erase(RowKey::Pool(PoolKey::Job(id)));
        }
    }

    fn acknowledge(&mut self, id: HoldId) {
        if self.job_terms(id).acknowledge_by.is_some() {
            self.set_job_terms(id, JobTerms { acknowledge_by: None, ..self.job_terms(id) });
        }
    }

    fn change_run_notice(&mut self, id: HoldId, change: impl Fn(Option<LogTime>) -> Option<LogTime>) {
        let mut terms = self.job_terms(id);
        terms.run.iter_mut().for_each(|run| run.notice_at = change(run.notice_at));
        self.set_job_terms(id, terms);
    }

    fn change_waiter(&mut self, id: HoldId, change: impl FnOnce(&mut Waiter)) {
        let mut waiter = Waiter::clone(&self.pool.waiters()[&id]);
        change(&mut waiter);
        self.write(Row::Pool(PoolRow::Waiter(waiter.into())));
    }

    /// Does nothing to a firm hold.
    fn change_preemptible(&mut self, id: HoldId, change: impl FnOnce(&mut Preemptible)) {
        if let Some(mut terms) = self.preemptible(id).copied() {
            change(&mut terms);
            self.write(Row::Pool(PoolRow::Preemptible(id, terms)));
        }
    }

    /// The indexes of pools and bookings depend on the cluster version.
    pub(super) fn reindex_pools(&mut self) {
        if self.pool.has(rules::FAIR_SHARING) == self.has(rules::FAIR_SHARING) {
            self.pool.version = self.version();
            return;
        }
        let rows: Vec<_> = self.pool.rows(&self.holds).map(Row::Pool).collect();
        let rows: Vec<_> = rows.into_iter().chain(self.bookings_from(0).cloned().map(Row::Booking)).collect();
        rows.iter().rev().for_each(|row| self.remove_row(row.key()));
        self.pool.reset_order(self.version());
        rows.into_iter().for_each(|row| self.put_row(row));
    }

    /// After all other rows, once scopes have their places.
    pub(crate) fn pool_row_fits(&self, row: &PoolRow) -> bool {
        let is_known =
            |lane: &LaneHistory| lane.borrowing.keys().all(|it| (it.0 as usize) < self.resources().len());
        match row {
            PoolRow::Preemptible(id, _) | PoolRow::Flags(id, _) | PoolRow::Job(id, _) => {
                self.live_hold(*id).is_some()
            }
            PoolRow::Name(id, name) => {
                self.lines_named(*id).is_some_and(|lines| lines.iter().any(|line| line.scope == name.scope))
            }
            PoolRow::Progress(root, _) => self.find_scope(*root).is_some(),
            PoolRow::History(scope, it) => {
                self.find_scope(*scope).is_some() && is_known(&it.subtree) && is_known(&it.own)
            }
            PoolRow::Retired(root, it) => self.find_scope(*root).is_some() && it.values().all(is_known),
            PoolRow::Waiter(waiter) => {
                let mut lines = waiter.choices().iter().flatten();
                self.live_hold(waiter.id).is_none()
                    && waiter.choices().contains(&waiter.lines)
                    && waiter.choices().iter().all(|lines| !lines.is_empty())
                    && lines.all(|line| {
                        self.find_scope(line.scope).is_some()
                            && (line.resource.0 as usize) < self.resources().len()
                    })
            }
        }
    }

    pub(crate) fn fold_queue(
        &mut self,
        event: &Event,
        QueueEvent { hold, lines, alternatives, change, .. }: &QueueEvent,
    ) {
        let (id, revision) = (*hold, event.revision);
        match change {
            QueueChange::Queued(terms) => {
                let signed = event.cause.request().expect("nothing is queued by time").2.clone();
                self.name_hold(id, lines, terms.name.as_ref());
                let lines = hold::lines(lines).to_vec();
                let waiter = Waiter {
                    id,
                    lines,
                    alternatives: alternatives.iter().map(|lines| hold::lines(lines).to_vec()).collect(),
                    terms: terms.clone(),
                    queued_at: event.time,
                    signed,
                    earmark: None,
                    seniority: 0,
                    revision,
                };
                self.write(Row::Pool(PoolRow::Waiter(waiter.into())));
                self.add_hold_key(id, event);
            }
            QueueChange::Earmarked(earmark) => {
                let seniority = if self.has(rules::FAIR_SHARING) {
                    self.note_earmark(id, *earmark, lines[0].scope)
                } else {
                    0
                };
                self.change_waiter(id, |waiter| {
                    (waiter.earmark, waiter.revision, waiter.seniority) = (*earmark, revision, seniority);
                    waiter.lines = hold::lines(lines).to_vec();
                });
                if *earmark == Some(Earmark::Head) && self.has(rules::HEADS_BY_RESOURCE) {
                    self.note_contest(id);
                }
            }
            &QueueChange::Prioritized(priority) => {
                self.change_waiter(id, |it| it.terms.scheduling.priority = priority);
            }
            QueueChange::Acknowledged if self.waiter(id).is_some() => {
                self.change_waiter(id, |waiter| waiter.terms.acknowledge_within_ms = None);
            }
            QueueChange::Acknowledged => self.acknowledge(id),
            QueueChange::Dequeued(end) => {
                let within = self.has_auth().then(|| self.common_scope(id)).flatten();
                self.drop_waiter(id);
                let closed =
                    if *end == WaitEnd::Cancelled { HoldState::Released } else { HoldState::Expired };
                self.remember_closed(id, closed, within);
            }
            &QueueChange::Preempted { claimant, until, cause } => {
                let root = self.root_of(lines[0].scope);
                let notice = Some(Notice { root, claimant, until, revision, is_overdue: false, cause });
                // An earlier notice keeps its cause and its claimant.
                self.change_preemptible(id, |terms| terms.notice = terms.notice.or(notice));
                if cause == Some(NoticeCause::RunTime) {
                    self.change_run_notice(id, |_| None);
                } else if cause.is_some() {
                    self.note_preemption(id);
                }
            }
            QueueChange::Withdrawn => {
                self.change_preemptible(id, |terms| terms.notice = None);
                self.change_run_notice(id, |due| due.or(Some(event.time)));
            }
            QueueChange::Overdue => {
                // Past its run time, only its release ends it.
                let mut job = self.job_terms(id);
                let cause = job.run.take_if(|run| run.ends_at <= event.time).map(|_| NoticeCause::RunTime);
                self.set_job_terms(id, job);
                self.change_preemptible(id, |terms| {
                    terms.notice =
                        terms.notice.map(|it| Notice { is_overdue: true, cause: cause.or(it.cause), ..it });
                });
            }
        }
    }

    /// Adds a change of an earmark to the histories, and returns the waiter's new seniority.
    fn note_earmark(&mut self, id: HoldId, earmark: Option<Earmark>, home: ScopeId) -> Revision {
        let waiter = &self.pool.waiters()[&id];
        let seniority = if waiter.earmark.is_none() { self.revision } else { waiter.seniority };
        if waiter.is_claimant() {
            self.note_preemption(id);
        } else if earmark == Some(Earmark::Head) {
            self.note_appointment(home);
        }
        seniority
    }

    pub(crate) fn fold_scanned(&mut self, &QueueScanned { root, progress, .. }: &QueueScanned) {
        if progress == Progress::default() {
            self.erase(RowKey::Pool(PoolKey::Progress(root)));
        } else {
            self.write(Row::Pool(PoolRow::Progress(root, progress)));
        }
    }

    pub(crate) fn fold_scheduled(&mut self, id: HoldId, event: &Event) {
        let mut seniority = if self.has(rules::FAIR_SHARING) { event.revision } else { 0 };
        if event.details.queued.is_some() {
            seniority =
                self.waiter(id).filter(|it| it.earmark.is_some()).map_or(seniority, |it| it.seniority);
            self.drop_waiter(id);
        }
        if event.details.flags.any() {
            self.set_hold_flags(id, event.details.flags);
        }
        if let Scheduling { preemptible: true, priority, confirm_release } = event.details.scheduling {
            let terms = Preemptible { priority, confirm_release, notice: None, seniority };
            self.write(Row::Pool(PoolRow::Preemptible(id, terms)));
        }
    }

    fn drop_waiter(&mut self, id: HoldId) {
        let root = self.root_of(self.pool.waiters()[&id].home());
        self.erase(RowKey::Pool(PoolKey::Waiter(id)));
        if !self.pool.is_awaited(root) {
            self.erase(RowKey::Pool(PoolKey::Progress(root)));
        }
    }

    /// The last step of folding any event.
    #[inline]
    pub(crate) fn note_for_pool(&mut self, event: &Event) {
        if event.details.job.is_some() || !self.holds.jobs.is_empty() {
            self.note_job(event);
        }
        if self.pool.is_active() && !self.is_outside_pools(event) {
            event.touched.iter().for_each(|touched| {
                self.pool.invalidate_account(&self.tree, (touched.scope, touched.resource));
            });
            if self.has(rules::FAIR_SHARING) {
                self.note_borrowing(event);
                self.note_readmission(event);
                // Whether a tree is scheduled depends on its loads.
                self.pool.refresh_pool(&self.tree, self.time);
                self.wake(event);
            } else if !self.pool.waiters().is_empty() {
                self.wake(event);
            }
        }
        self.pool.refresh_pool(&self.tree, self.time);
    }

    fn note_job(&mut self, event: &Event) {
        match (event.hold(), event.details.job.as_ref()) {
            (Some(id), Some(job)) => self.set_job_terms(id, *job),
            // A request for a hold shows that its grant has arrived.
            (Some(id), None) if event.cause.request().is_some() => self.acknowledge(id),
            _ => {}
        }
    }

    /// A preemptible hold that grows or runs longer becomes a guest of the present heads.
    fn note_readmission(&mut self, event: &Event) {
        if let Some(id) = event.hold().filter(|_| !matches!(&event.body, Body::Reserved(_)))
            && (event.details.job.is_some() || self.growths(event).any(|(_, growth)| growth > 0))
        {
            self.change_preemptible(id, |terms| terms.seniority = event.revision);
        }
    }

    /// Whether it is a frequent event, in a tree without guarantees, waiters or preemptible holds.
    fn is_outside_pools(&self, event: &Event) -> bool {
        let is_outside = |touched: &Touched| !self.pool.is_active_in(self.root_of(touched.scope));
        event.body.is_routine()
            && !event.details.scheduling.preemptible
            && event.touched.first().is_some_and(is_outside)
    }

    /// A new expiry matters to the queue only if it is earlier, or takes a firm hold past the start of a booking.
    pub(super) fn renew(&mut self, event: &Event, id: HoldId, expires_at: NonZeroU64) {
        let end = |state: &Self| state.planned(state.live_hold(id)?).end.map(NonZeroU64::get);
        let matters =
            !self.bookings.is_empty() && self.has(rules::PARKED_WAITERS) && self.preemptible(id).is_none();
        let old = matters.then(|| end(self).unwrap_or(LogTime::MAX));
        self.change_hold(id, event.revision, |hold| hold.expires_at = Some(expires_at));
        let Some(old) = old else { return };
        let new = end(self).unwrap_or(LogTime::MAX);
        let opens = |top: &Place| {
            let from = BookedWindow { start: old, booking: 0, end: 0 };
            self.bookings.timeline(*top).is_some_and(|it| {
                new < old || it.windows.range(from..).next().is_some_and(|(window, _)| window.start < new)
            })
        };
        let top = self.demand_of(id).into_iter().map(|(line, _)| self.top_of(line)).find(opens);
        self.woken.extend(top.map(|top| top.0).filter(|root| self.is_scheduled(*root)));
    }

    /// The scope of a claimant whose run an event may have left unpaid: its victims must get their notices withdrawn.
    fn claimant_without_money(&self, event: &Event) -> Option<ScopeId> {
        let mut spent = event.touched.iter().filter(|it| {
            self.has(rules::RUN_COST)
                && self.resource(it.resource).kind == ResourceKind::Budget
                && it.used_change > -it.held_change
        });
        spent.find_map(|&Touched { scope, resource, .. }| {
            let mut claimants = self.pool.claimants(self.root_of(scope)).take(MAX_WATCHED_CLAIMANTS);
            let unpaid = claimants.find(|it| {
                let Some(run_ms) = it.terms.run_ms else { return false };
                let lines =
                    it.lines.iter().filter(|line| self.is_within(line.scope, scope) && !it.terms.commit);
                let flows = lines
                    .flat_map(|line| self.tariff().flows(line.scope, line.resource, line.held, self.time));
                let hourly = flows
                    .filter(|flow| flow.budget == resource)
                    .map(|flow| flow.units)
                    .fold(0, i128::saturating_add);
                let cost = hourly.saturating_mul(run_ms.into()) / HOUR;
                let caps = self
                    .account(scope, resource)
                    .into_iter()
                    .flat_map(|it| self.cap_rooms(scope, it, self.time));
                cost > 0
                    && caps
                        .map(|(.., room)| room)
                        .chain(self.room_for_accrual(scope, resource, self.time))
                        .any(|room| room < cost)
            });
            unpaid.map(Waiter::home)
        })
    }

    /// Notes the trees in which an event may let a waiter proceed.
    fn wake(&mut self, event: &Event) {
        let frees_cost = || event.touched.iter().any(|touched| touched.used_change < -touched.held_change);
        let scope = match &event.body {
            _ if let Some(scope) = self.claimant_without_money(event) => Some(scope),
            // A new hold can be a victim, make its scope a borrower, or move the bottleneck of the head.
            Body::Reserved(reserved) => reserved
                .lines
                .iter()
                .find(|line| {
                    self.is_pooled((line.scope, line.resource)) || self.preemptible(reserved.hold).is_some()
                })
                .map(|line| line.scope),
            // A lower price shrinks the estimate of a hold.
            Body::Accrued { .. } if !frees_cost() => return,
            Body::Renewed { .. }
                if self.has(rules::PARKED_WAITERS) && event.details.job.is_none() && !frees_cost() =>
            {
                return;
            }
            Body::DenialsCounted { .. } => return,
            Body::ClusterUpgraded { .. } if self.has(rules::FAIR_SHARING) => {
                let roots: Vec<_> =
                    self.trees().map(|root| root.id).filter(|root| self.is_scheduled(*root)).collect();
                return self.woken.extend(roots);
            }
            Body::Consumed(spend) if spend.hold.is_none() => return,
            Body::PriceSet { .. }
            | Body::PriceListed(_)
            | Body::ClusterSettingsUpdated { .. }
            | Body::AccessChanged(_) => {
                return self.woken.extend(self.pool.awaited_roots(&self.tree));
            }
            Body::Queue(queue) => {
                let root = self.root_of(queue.lines[0].scope);
                let is_behind = matches!(queue.change, QueueChange::Queued(_))
                    && self.pool.next_scanned(root, queue.hold) != Some(queue.hold);
                (!is_behind).then_some(root)
            }
            Body::BookingCreated { lines, .. }
            | Body::BookingExtended { lines, .. }
            | Body::BookingEnded { lines, .. } => Some(lines[0].scope),
            Body::ScopeMoved { scope, .. } => Some(*scope),
            Body::ScopeDeleted { path, .. } => {
                path.parent().and_then(|parent| self.scope_at(&parent)).map(|parent| parent.id)
            }
            // A shorter hold may leave room beside a booking.
            Body::Renewed { hold, .. } if !self.bookings.is_empty() || event.details.job.is_some() => {
                self.live_hold(*hold).and_then(|hold| self.lines_of(hold).next()).map(|(line, _)| line.scope)
            }
            _ => event.touched.first().map(|touched| self.root_of(touched.scope)).filter(|root| {
                event.touched.iter().any(|touched| {
                    self.pool.has_waiters_for((*root, touched.resource))
                        || self.resource(touched.resource).kind == ResourceKind::Capacity
                        || !self.money.prices().is_empty()
                        || self.has(rules::COST_WAKES_WAITERS) && self.is_cost(touched.resource)
                })
            }),
        };
        self.woken.extend(scope.map(|scope| self.root_of(scope)).filter(|root| self.is_scheduled(*root)));
    }

    pub(crate) fn set_pool_row(&mut self, key: PoolKey, row: Option<PoolRow>) {
        let hold = match key {
            PoolKey::Preemptible(id) | PoolKey::Flags(id) | PoolKey::Job(id) => Some(id),
            _ => None,
        };
        let index = |state: &mut Self, is_in| {
            if let Some(id) = hold {
                state.index_hold(id, is_in);
                state.index_run_cost(id, is_in);
            }
        };
        index(self, false);
        self.pool.set_row(&self.tree, &mut self.holds, key, row);
        index(self, true);
    }

    pub(crate) fn set_booking(&mut self, id: BookingId, booking: Option<Booking>) {
        let both = [self.bookings.get(id), booking.as_ref()];
        let [before, after] = both.map(|booking| Some(booking?.deadline().0));
        self.deadlines.reschedule(Due::Booking(id), before, after);
        for (booking, sign) in both.into_iter().zip([-1, 1]) {
            let Some(Booking { lines, windows, .. }) = booking else { continue };
            let more = sign * (windows.len() * lines.len()).cast_signed();
            self.holds.count_holds(&self.tree, lines.first().map(|line| line.scope), more);
        }
        self.bookings.put((&self.tree, &self.holds, &self.pool), id, booking);
    }

    pub(crate) fn set_draw(&mut self, id: BookingId, hold: HoldId, draws: bool) {
        self.mark(RowKey::Booking(id));
        let before = self.bookings[&id].deadline().0;
        self.bookings.put_draw((&self.tree, &self.holds, &self.pool), id, hold, draws);
        self.deadlines.reschedule(Due::Booking(id), Some(before), Some(self.bookings[&id].deadline().0));
    }
}
