//! Folding events into pools and bookings.

use super::hold;
use crate::event::{QueueChange, QueueEvent, QueueScanned, Touched, WaitEnd};
use crate::hold::{BookingId, HoldFlags};
use crate::pool::{Booking, Notice, PoolKey, PoolRow, Preemptible, Progress, Scheduling, Waiter};
use crate::state::{Due, Row, RowKey};
use crate::{Body, FlatEvent, HoldId, HoldState, ResourceKind, State};

impl State {
    pub(crate) fn set_hold_flags(&mut self, id: HoldId, flags: HoldFlags) {
        if flags.any() {
            self.write(Row::Pool(PoolRow::Flags(id, flags)));
        } else {
            self.erase(RowKey::Pool(PoolKey::Flags(id)));
        }
    }

    /// After all other rows, once scopes have their places.
    pub(crate) fn pool_row_fits(&self, row: &PoolRow) -> bool {
        match row {
            PoolRow::Preemptible(id, _) | PoolRow::Flags(id, _) => self.live_hold(*id).is_some(),
            PoolRow::Progress(root, _) => self.find_scope(*root).is_some(),
            PoolRow::Waiter(waiter) => {
                let mut lines = waiter.lines.iter();
                self.live_hold(waiter.id).is_none()
                    && lines.len() > 0
                    && lines.all(|line| {
                        self.find_scope(line.scope).is_some()
                            && (line.resource.0 as usize) < self.resources().len()
                    })
            }
        }
    }

    pub(crate) fn fold_queue(
        &mut self,
        event: &FlatEvent<'_>,
        QueueEvent { hold, lines, change, .. }: &QueueEvent,
    ) {
        let (id, revision) = (*hold, event.revision);
        match change {
            QueueChange::Queued(terms) => {
                let signed = event.cause.request().expect("nothing is queued by time").2.clone();
                let lines = hold::lines(lines).to_vec();
                let waiter = Waiter {
                    id,
                    lines,
                    terms: terms.clone(),
                    queued_at: event.time,
                    signed,
                    earmark: None,
                    revision,
                };
                self.write(Row::Pool(PoolRow::Waiter(waiter.into())));
                self.add_hold_key(id, event);
            }
            QueueChange::Earmarked(earmark) => {
                let waiter =
                    Waiter { earmark: *earmark, revision, ..Waiter::clone(&self.pool.waiters()[&id]) };
                self.write(Row::Pool(PoolRow::Waiter(waiter.into())));
            }
            QueueChange::Dequeued(end) => {
                let within = self.has_auth().then(|| self.common_scope(id)).flatten();
                self.drop_waiter(id);
                let closed =
                    if *end == WaitEnd::Cancelled { HoldState::Released } else { HoldState::Expired };
                self.remember_closed(id, closed, within);
            }
            &QueueChange::Preempted { claimant, until } => {
                let root = self.root_of(lines[0].scope);
                let notice = Some(Notice { root, claimant, until, revision, is_overdue: false });
                let terms = Preemptible { notice, ..*self.preemptible(id).expect("a victim is preemptible") };
                self.write(Row::Pool(PoolRow::Preemptible(id, terms)));
            }
            QueueChange::Overdue => {
                let mut terms = *self.preemptible(id).expect("a victim is preemptible");
                terms.notice.iter_mut().for_each(|notice| notice.is_overdue = true);
                self.write(Row::Pool(PoolRow::Preemptible(id, terms)));
            }
        }
    }

    pub(crate) fn fold_scanned(&mut self, &QueueScanned { root, progress, .. }: &QueueScanned) {
        if progress == Progress::default() {
            self.erase(RowKey::Pool(PoolKey::Progress(root)));
        } else {
            self.write(Row::Pool(PoolRow::Progress(root, progress)));
        }
    }

    pub(crate) fn fold_scheduled(&mut self, id: HoldId, event: &FlatEvent<'_>) {
        if event.queued_by.is_some() {
            self.drop_waiter(id);
        }
        if event.flags.any() {
            self.set_hold_flags(id, event.flags);
        }
        if let Scheduling { preemptible: true, priority, confirm_release } = event.scheduling {
            let terms = Preemptible { priority, confirm_release, notice: None };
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
    pub(crate) fn note_for_pool(&mut self, event: &FlatEvent<'_>) {
        if self.pool.is_active() && !self.is_outside_pools(event) {
            event.touched.iter().for_each(|touched| {
                self.pool.invalidate_account(&self.tree, (touched.scope, touched.resource));
            });
            if !self.pool.waiters().is_empty() {
                self.wake(event);
            }
        }
        self.pool.refresh_pool(&self.tree);
    }

    /// Whether it is a frequent event, in a tree without guarantees, waiters or preemptible holds.
    fn is_outside_pools(&self, event: &FlatEvent<'_>) -> bool {
        let is_outside = |touched: &Touched| !self.pool.is_active_in(self.root_of(touched.scope));
        event.body.is_routine() && event.touched.first().is_some_and(is_outside)
    }

    /// Notes the trees in which an event may let a waiter proceed.
    fn wake(&mut self, event: &FlatEvent<'_>) {
        let scope = match event.body {
            // A new hold can be a victim, make its scope a borrower, or move the bottleneck of the head.
            Body::Reserved(reserved) => reserved
                .lines
                .iter()
                .find(|line| {
                    self.is_pooled((line.scope, line.resource)) || self.preemptible(reserved.hold).is_some()
                })
                .map(|line| line.scope),
            // A lower price shrinks the estimate of a hold.
            Body::Accrued { .. }
                if event.touched.iter().all(|touched| touched.used_change >= -touched.held_change) =>
            {
                return;
            }
            Body::DenialsCounted { .. } => return,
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
            Body::Renewed { hold, .. } if !self.bookings.is_empty() => {
                self.live_hold(*hold).map(|hold| hold.lines[0].scope)
            }
            _ => event.touched.first().map(|touched| self.root_of(touched.scope)).filter(|root| {
                event.touched.iter().any(|touched| {
                    self.pool.has_waiters_for((*root, touched.resource))
                        || self.resource(touched.resource).kind == ResourceKind::Capacity
                        || !self.money.prices().is_empty()
                })
            }),
        };
        self.woken.extend(scope.map(|scope| self.root_of(scope)).filter(|root| self.pool.is_awaited(*root)));
    }

    pub(crate) fn set_pool_row(&mut self, key: PoolKey, row: Option<PoolRow>) {
        let PoolKey::Flags(id) = key else { return self.pool.set_row(&self.tree, &self.holds, key, row) };
        // A lasting hold does not end on the timelines.
        self.bookings.add_to_timelines(&self.tree, &self.holds, id, -1);
        self.holds.set_flags(id, if let Some(PoolRow::Flags(_, flags)) = row { Some(flags) } else { None });
        self.bookings.add_to_timelines(&self.tree, &self.holds, id, 1);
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
        self.bookings.put(&self.tree, &self.holds, id, booking);
    }

    pub(crate) fn set_draw(&mut self, id: BookingId, hold: HoldId, draws: bool) {
        self.mark(RowKey::Booking(id));
        let before = self.bookings[&id].deadline().0;
        self.bookings.put_draw(&self.tree, &self.holds, id, hold, draws);
        self.deadlines.reschedule(Due::Booking(id), Some(before), Some(self.bookings[&id].deadline().0));
    }
}
