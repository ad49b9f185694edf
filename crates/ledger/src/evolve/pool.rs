//! Folding events into pools and bookings.

use super::hold;
use crate::event::{Body, FlatEvent, QueueChange, QueueEvent, QueueScanned, WaitEnd};
use crate::hold::{HoldFlags, HoldId, HoldState};
use crate::pool::{Notice, PoolKey, PoolRow, Preemptible, Progress, Scheduling, Waiter};
use crate::state::{BadRows, RowKey, State};
use crate::tree::ResourceKind;

impl State {
    pub(crate) fn set_hold_flags(&mut self, id: HoldId, flags: HoldFlags) {
        if flags.any() {
            self.put_pool_row(PoolRow::Flags(id, flags));
        } else {
            self.drop_pool_row(PoolKey::Flags(id));
        }
    }

    /// The rows of a hold and of its flags can come and go in any order.
    pub(crate) fn replace_flags(&mut self, id: HoldId, flags: Option<HoldFlags>) {
        let is_live = self.live_hold(id).is_some();
        if is_live {
            self.add_to_timelines(id, -1);
            self.count_lease(id, -1);
        }
        self.pool.flags.remove(&id);
        self.pool.flags.extend(flags.map(|flags| (id, flags)));
        if is_live {
            self.add_to_timelines(id, 1);
            self.count_lease(id, 1);
        }
    }

    fn put_pool_row(&mut self, row: PoolRow) {
        self.mark(RowKey::Pool(row.key()));
        self.set_pool_row(row.key(), Some(row));
    }

    #[inline]
    pub(crate) fn drop_pool_row(&mut self, key: PoolKey) {
        if self.pool.row(key).is_some() {
            self.mark(RowKey::Pool(key));
            self.set_pool_row(key, None);
        }
    }

    /// After all other rows, once scopes have their places.
    pub(crate) fn load_pool_row(&mut self, row: PoolRow) -> Result<(), BadRows> {
        let fits = match &row {
            PoolRow::Preemptible(id, _) | PoolRow::Flags(id, _) => self.live_hold(*id).is_some(),
            PoolRow::Progress(root, _) => self.find_scope(*root).is_some(),
            PoolRow::Waiter(waiter) => {
                let mut lines = waiter.lines.iter();
                self.live_hold(waiter.id).is_none()
                    && lines.len() > 0
                    && lines.all(|line| {
                        self.find_scope(line.scope).is_some()
                            && (line.resource.0 as usize) < self.resources.len()
                    })
            }
        };
        if !fits {
            return Err(BadRows(format!("{:?} does not fit the holds and scopes", row.key())));
        }
        self.set_pool_row(row.key(), Some(row));
        self.refresh_pool();
        Ok(())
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
                self.put_pool_row(PoolRow::Waiter(waiter.into()));
                self.add_hold_key(id, event);
            }
            QueueChange::Earmarked(earmark) => {
                let waiter = Waiter { earmark: *earmark, revision, ..Waiter::clone(&self.pool.waiters[&id]) };
                self.put_pool_row(PoolRow::Waiter(waiter.into()));
            }
            QueueChange::Dequeued(end) => {
                let within = self.has_auth().then(|| self.common_scope(id)).flatten();
                self.drop_waiter(id);
                let closed =
                    if *end == WaitEnd::Cancelled { HoldState::Released } else { HoldState::Expired };
                self.remember_closed(id, closed, within);
            }
            &QueueChange::Preempted { claimant, until } => {
                let notice = Some(Notice {
                    root: self.root_of(lines[0].scope),
                    claimant,
                    until,
                    revision,
                    is_overdue: false,
                });
                self.put_pool_row(PoolRow::Preemptible(
                    id,
                    Preemptible { notice, ..self.pool.preemptible[&id] },
                ));
            }
            QueueChange::Overdue => {
                let mut terms = self.pool.preemptible[&id];
                terms.notice.iter_mut().for_each(|notice| notice.is_overdue = true);
                self.put_pool_row(PoolRow::Preemptible(id, terms));
            }
        }
    }

    pub(crate) fn fold_scanned(&mut self, &QueueScanned { root, progress, .. }: &QueueScanned) {
        if progress == Progress::default() {
            self.drop_pool_row(PoolKey::Progress(root));
        } else {
            self.put_pool_row(PoolRow::Progress(root, progress));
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
            self.put_pool_row(PoolRow::Preemptible(
                id,
                Preemptible { priority, confirm_release, notice: None },
            ));
        }
    }

    fn drop_waiter(&mut self, id: HoldId) {
        let root = self.root_of(self.pool.waiters[&id].home());
        self.mark(RowKey::Pool(PoolKey::Waiter(id)));
        self.set_pool_row(PoolKey::Waiter(id), None);
        if self.pool.progress.contains_key(&root) && !self.is_awaited(root) {
            self.drop_pool_row(PoolKey::Progress(root));
        }
    }

    /// The last step of folding any event.
    #[inline]
    pub(crate) fn note_for_pool(&mut self, event: &FlatEvent<'_>) {
        if self.pool.is_active() && !self.is_outside_pools(event) {
            event
                .touched
                .iter()
                .for_each(|touched| self.invalidate_account((touched.scope, touched.resource)));
            if !self.pool.waiters.is_empty() {
                self.wake(event);
            }
        }
        self.refresh_pool();
    }

    /// Whether it is a frequent event, in a tree without guarantees, waiters or preemptible holds.
    fn is_outside_pools(&self, event: &FlatEvent<'_>) -> bool {
        matches!(
            event.body,
            Body::Reserved(_) | Body::Committed { .. } | Body::Released { .. } | Body::Consumed(_)
        ) & event.touched.first().map(|touched| self.root_of(touched.scope)).is_some_and(|root| {
            !self.pool.queues.contains_key(&root) && self.pool.resources_at(root).next().is_none()
        })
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
                let roots = self.pool.awaited.keys().map(|place| self.root_of(place.0));
                return self.pool.woken.extend(roots.collect::<Vec<_>>());
            }
            Body::Queue(queue) => {
                let root = self.root_of(queue.lines[0].scope);
                let is_behind = matches!(queue.change, QueueChange::Queued(_))
                    && !self.pool.scanned.contains(&(root, queue.hold));
                (!is_behind).then_some(root)
            }
            Body::BookingCreated { lines, .. }
            | Body::BookingExtended { lines, .. }
            | Body::BookingEnded { lines, .. } => Some(lines[0].scope),
            Body::ScopeMoved { scope, .. } => Some(*scope),
            Body::ScopeDeleted { path, .. } => self.trees.get(path.tree()).copied(),
            // A shorter hold may leave room beside a booking.
            Body::Renewed { hold, .. } if !self.timelines.is_empty() => {
                self.live_hold(*hold).map(|hold| hold.lines[0].scope)
            }
            _ => event.touched.first().map(|touched| self.root_of(touched.scope)).filter(|root| {
                event.touched.iter().any(|touched| {
                    self.pool.awaited.contains_key(&(*root, touched.resource))
                        || self.resource(touched.resource).kind == ResourceKind::Capacity
                        || !self.prices.is_empty()
                })
            }),
        };
        self.pool.woken.extend(scope.map(|scope| self.root_of(scope)).filter(|root| self.is_awaited(*root)));
    }
}
