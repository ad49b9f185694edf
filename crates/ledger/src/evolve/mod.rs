//! Evolving: the one place that changes state. It folds events and decides nothing.
//!
//! An event that does not fit the state means that the two have parted (corruption, or a bug):
//! the process must not go on, so this panics instead of guessing.
//!
//! Whoever changes a row says so *before* the change ([`State::mark`], [`State::touch`]): while a change may have to
//! be taken back, that keeps what the row was.

mod access;
mod alerts;
mod automation;
mod billing;
mod burn;
mod charge;
mod clamps;
mod credit;
mod history;
mod hold;
mod increase;
mod label_caps;
mod legacy;
pub(crate) mod loading;
mod meterer;
mod numbers;
mod overdraft;
mod pay_once;
mod payers;
mod policy;
mod pool;
mod rescale;
mod retry;
mod rollback;
mod spends;
mod statement;
mod time;
mod tree;
mod upgrade;

use smallvec::SmallVec;

use self::overdraft::OverdraftChange;
use self::time::Settled;
use crate::command::{AuditedOperation, OperationKind};
use crate::event::{EpochCause, Touched};
use crate::hold::HoldFlags;
use crate::money::Accounting;
use crate::outcome::Details;
use crate::retry::IdSpaces;
use crate::state::{Archived, Count, Due, Epoch, Reversal, Row, RowKey};
use crate::tree::{Account, Applied, Floors, IncreaseId, Metering};
use crate::{
    Body, Cause, Decision, Event, Grant, Granted, HoldState, LogTime, Place, ResourceId, ScopeId, State,
};

impl State {
    /// Folds the next event into the state, and remembers the request it answers.
    ///
    /// # Panics
    ///
    /// When the event is not the next one or names what is not there.
    pub fn evolve(&mut self, event: &Event) {
        self.fold(event);
        let Some((id, fingerprint, actor)) = event.cause.request() else {
            return;
        };
        let verdict = match (event.part, event.verdict()) {
            (None, verdict) => verdict,
            (Some(part), grant) => {
                self.parts.push(grant.expect("a part of several was carried out"));
                if part.index + 1 < part.of {
                    return;
                }
                Ok(combined(std::mem::take(&mut self.parts)))
            }
        };
        if let Cause::Keyed(cause) = &event.cause {
            self.remember_key(&cause.key, cause.key_fingerprint, verdict.clone());
        }
        self.remember(IdSpaces::default().own(*id, *fingerprint, actor), verdict);
    }

    /// Folds the next event into a state that is only read from: what was decided about requests is
    /// not remembered, nor which rows changed.
    ///
    /// # Panics
    ///
    /// As [`State::evolve`].
    pub fn follow(&mut self, event: &Event) {
        self.fold(event);
        self.changed.clear();
    }

    /// Folds the next event into the state and nothing else.
    pub(super) fn fold(&mut self, event: &Event) -> Option<Accounting> {
        assert_eq!(event.revision, self.revision + 1, "events are folded without a gap");
        assert!(event.time >= self.time, "log time never goes back");
        self.mark(RowKey::Ledger);
        self.revision = event.revision;
        self.time = event.time;
        // As they were for the decision: a restore raises them.
        let floors = self.floors();
        // The policy first: the clocks of what was touched are those of the new policy.
        let settled = self.settled_by(event);
        let metering = self.metering(event);
        let spends = self.spends_of(event);
        self.turn_before_backlog(event, metering.at);
        let funded = self.funded_by(event, metering.at);
        let overdraft = self.overdraft_change(event);
        let recounted = self.recounted_holds(event);
        recounted.iter().for_each(|hold| self.count_hold(*hold, -1, |_, _| true));
        self.fold_body(event, metering.at);
        self.fold_billing_and_draw(event);
        recounted.iter().for_each(|hold| self.count_hold(*hold, 1, |_, _| true));
        event.details.refunded.iter().for_each(|refunded| self.take_back(event, refunded));
        for touched in &event.touched {
            let reversal = spends.as_ref().map(|spends| &spends.reversal);
            self.touch(touched, floors, metering, &settled, reversal, overdraft.as_ref());
        }
        let accounting = (spends.is_some() || !funded.is_empty())
            .then(|| self.account_for(event, spends, funded, &settled, metering));
        self.fold_exhaustion(event, metering);
        // Alerts read the loads of the pool.
        self.note_for_pool(event);
        self.note_for_automation(event);
        self.note_minute();
        accounting
    }

    /// [`Self::put_row`] as part of an event.
    fn write(&mut self, row: Row) {
        self.mark(row.key());
        self.put_row(row);
    }

    /// [`Self::remove_row`] as part of an event, if the row exists.
    fn erase(&mut self, key: RowKey) {
        if self.row(key).is_some() {
            self.mark(key);
            self.remove_row(key);
        }
    }

    /// Says that a row is about to change.
    pub(super) fn mark(&mut self, key: RowKey) {
        self.keep(key);
        // Every event changes the ledger row: it stands there already, but for the first one.
        if key != RowKey::Ledger || self.changed.is_empty() {
            self.changed.note(key);
        }
    }

    /// While a change may have to be taken back: what a row is.
    fn keep(&mut self, key: RowKey) {
        if self.undo.is_some() {
            let before = self.row(key);
            self.undo.get_or_insert_default().push((key, before));
        }
    }

    fn touch(
        &mut self,
        touched: &Touched,
        floors: Floors,
        metering: Metering,
        settled: &Settled,
        reversal: Option<&Reversal>,
        overdraft: Option<&OverdraftChange>,
    ) {
        let (scope, resource) = (touched.scope, touched.resource);
        let count = |account: &mut Account| {
            let least = floors.next_sequence(account.sequence);
            // The first also depends on the history of its path, which the event may have changed.
            assert!(
                touched.sequence == least || account.sequence == 0 && touched.sequence > least,
                "a sequence is the next"
            );
            account.used = touched.used;
            account.held = touched.held;
            account.sequence = touched.sequence;
        };
        self.keep(RowKey::Account(scope, resource));
        // Clocks are all else that changes here, and deadlines follow from them.
        if let Some(account) = self.tree.scope_mut(scope).known_account_mut(resource)
            && account
                .quota
                .as_ref()
                .is_none_or(|quota| quota.clocks() == touched.clocks && !quota.is_metered())
        {
            count(account);
            let count = Count::of(scope, account);
            return self.changed.note_counted(count, self.undo.is_none());
        }
        self.changed.note(RowKey::Account(scope, resource));
        let accrued = settled.get(&(scope, resource)).copied().unwrap_or_default();
        let width = self.width();
        let offset = reversal.and_then(|it| it.offsets.get(&(scope, resource))).copied().unwrap_or(0);
        let mut metering = self.metering_at((scope, resource), metering);
        if let Some(&latest) = reversal.and_then(|it| it.spent_by.get(&resource)) {
            metering.reversed_from = metering.reversed_from.map(|time| time.min(latest));
        }
        let meter = |account: &mut Account| {
            let used = touched.used.units() - account.used.units();
            let rated = overdraft.and_then(|change| change.rated_units(touched));
            let held = rated.unwrap_or(touched.held.units() - account.held.units());
            let growth = used + held - accrued;
            let unused = (-held).min(-growth);
            count(account);
            let Some(quota) = &mut account.quota else { return };
            quota.count(metering, used + offset, growth, width);
            if unused > 0 && metering.spent_at.is_some() {
                quota.refund_tokens(metering.at, unused);
            }
        };
        // Within a period, a meter moves no deadline but that of what accrues.
        if self.money.burns().is_empty()
            && let Some(account) = self.tree.scope_mut(scope).known_account_mut(resource)
            && account
                .quota
                .as_ref()
                .is_some_and(|quota| quota.clocks() == touched.clocks && !quota.has_turned(metering.at))
        {
            return meter(account);
        }
        self.change_marked_account(scope, resource, |account| {
            meter(account);
            if let Some(quota) = account.quota.as_mut() {
                quota.live_mut().clocks = touched.clocks;
                quota.tidy();
            }
        });
    }

    /// Changes more of an account than what is counted there.
    pub(super) fn change_account(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        change: impl FnOnce(&mut Account),
    ) {
        self.mark(RowKey::Account(scope, resource));
        self.change_marked_account(scope, resource, change);
    }

    /// The one way to change more than its counters: keeps its index entries.
    fn change_marked_account(
        &mut self,
        scope: ScopeId,
        resource: ResourceId,
        change: impl FnOnce(&mut Account),
    ) {
        let decimals = self.resource(resource).decimals;
        let account = self.tree.scope_mut(scope).account_mut(resource, decimals);
        let before = Indexed::of(account);
        change(account);
        let after = Indexed::of(account);
        self.reindex((scope, resource), before, after);
        self.watch_exhaustion(scope, resource);
    }

    fn reindex(&mut self, place: Place, before: Indexed, after: Indexed) {
        self.deadlines.reschedule(Due::Quota(place.0, place.1), before.deadline, after.deadline);
        if before.increases != after.increases {
            before.increases.iter().for_each(|id| _ = self.increases.remove(id));
            self.increases.extend(after.increases.into_iter().map(|id| (id, place)));
        }
    }

    fn fold_body(&mut self, event: &Event, at: LogTime) {
        match &event.body {
            Body::ScopeCreated { scope, path, kind, labels, rules } => {
                self.create_scope(*scope, path, kind, labels, rules.as_ref());
            }
            Body::ScopeUpdated { scope, labels, rules, .. } => {
                self.note_lost_labels(*scope, labels);
                self.mark(RowKey::Scope(*scope));
                let scope = self.tree.scope_mut(*scope);
                scope.labels = labels.clone();
                scope.rules = rules.clone().map(Box::new);
            }
            Body::ScopeMoved { scope, to, overruns, .. } => {
                self.mark(RowKey::Scope(*scope));
                let parent = self.scope(*scope).parent;
                self.place_scope(*scope, to);
                if self.scope(*scope).parent != parent {
                    self.reprice_moved(*scope);
                }
                self.note_arrival(*scope);
                self.admit_customer(*scope);
                self.class_credits(Some(*scope));
                self.revive_history(*scope);
                self.renumber_subtree(*scope, parent);
                self.count_would_deny(overruns);
            }
            Body::ScopeDeleted { scope, below, .. } => {
                for id in below.iter().rev().chain([scope]) {
                    self.delete_scope(*id);
                }
            }
            Body::ResourceRegistered { id, resource } => {
                self.mark(RowKey::Resource(*id));
                assert_eq!(self.tree.add_resource(resource.clone()), *id, "resources are numbered in order");
            }
            Body::ResourceUpdated(raised) => self.rescale(raised),
            Body::ResourceDeleted { id, .. } => self.delete_resource(*id),
            Body::TemplatePut { template } => self.put_template(template),
            Body::TemplateApplied { scope, template, version, quotas, .. } => {
                self.mark(RowKey::Scope(*scope));
                self.tree.scope_mut(*scope).template = Some(Box::new(Applied {
                    template: template.clone(),
                    version: *version,
                    quotas: quotas.clone(),
                }));
            }
            Body::Reserved(reserved) => self.reserve(event, reserved),
            Body::Committed { hold, after, overruns, .. } => {
                self.keep_for_meterer(event, *hold);
                self.commit(*hold, after.as_ref(), event.revision);
                self.count_overruns(overruns);
            }
            Body::Released { hold, after, .. } => {
                self.settle(event, *hold, after.as_ref(), HoldState::Released);
            }
            Body::Expired { hold, after, .. } => {
                self.remember_unsettled(*hold);
                self.settle(event, *hold, after.as_ref(), HoldState::Expired);
            }
            Body::Renewed { hold, expires_at, .. } => self.renew(event, *hold, *expires_at),
            Body::CostStarted { hold, .. } => {
                self.set_hold_flags(*hold, HoldFlags { defer_cost: false, ..self.hold_flags(*hold) });
                self.change_hold(*hold, event.revision, |_| {});
            }
            Body::Resized { hold, after, overruns, .. }
            | Body::LeaseReported { hold, after, overruns, .. } => {
                self.settle(event, *hold, Some(after), HoldState::Held);
                self.count_overruns(overruns);
            }
            Body::EventsCompacted { through, .. } => self.compacted_at = *through,
            Body::ClusterUpgraded { version, reopened_from_ms, raised, monthly_tiers, .. } => {
                self.upgrade(*version, *reopened_from_ms, raised, *monthly_tiers);
            }
            Body::ClusterSettingsUpdated { settings, .. } => {
                self.mark(RowKey::Globals);
                self.globals.settings.update(settings);
            }
            Body::EpochStarted { id, .. } => {
                self.mark(RowKey::Globals);
                self.upgrade_for_epoch();
                self.globals.epochs.push(Epoch { id: *id, first: event.revision });
                // As for hold ids, the range of the epoch lies above all numbers of the lost future.
                self.skip_numbers_through(self.epoch().hold_offset().saturating_add(event.revision));
            }
            Body::AccessChanged(change) => {
                self.fold_access(change, event.cause.request().map_or("", |(.., signed)| signed));
            }
            Body::Queue(queue) => self.fold_queue(event, queue),
            Body::QueueScanned(scanned) => self.fold_scanned(scanned),
            Body::Automation(automation) => self.fold_automation(automation),
            Body::TimeRefused { .. } | Body::Rejected { .. } | Body::Unchanged { .. } => {}
            Body::OperationRecorded(operation) => self.fold_operation(operation),
            _ => self.fold_policy(event, at),
        }
    }

    fn fold_operation(&mut self, operation: &AuditedOperation) {
        if operation.is_of_archive() {
            self.mark(RowKey::Globals);
            let Archived { through, expired_through } = &mut self.globals.archived;
            let bound = if operation.kind == OperationKind::Archive { through } else { expired_through };
            *bound = operation.backup_revision.max(*bound);
        }
    }

    /// Begins the next epoch at a log time, and returns its event. Its id is `clock_ms`, the leader's wall clock: log
    /// time that is ahead would be the same for every restore of a backup.
    pub fn start_epoch(&mut self, time: LogTime, clock_ms: u64, cause: EpochCause) -> Event {
        let (time, last) = (time.max(self.time), self.epoch().id);
        // A clock behind the last id is mirrored at it, so that ids rise and still differ between restores.
        let id = last.saturating_add(last.abs_diff(clock_ms).max(1));
        let body = Body::EpochStarted { epoch: self.epoch_count() + 1, id, cause };
        let event = Decision::plain(body).into_event(self.revision + 1, time, Cause::Time, None);
        self.fold(&event);
        event
    }
}

/// What a client is told of several parts.
pub(super) fn combined(parts: Vec<Grant>) -> Grant {
    Grant::new(Granted::Done, Details { parts, ..Details::default() })
}

/// The entries of one account in the indexes of the state.
#[derive(Default)]
struct Indexed {
    deadline: Option<LogTime>,
    increases: SmallVec<IncreaseId, 4>,
}

impl Indexed {
    fn of(account: &Account) -> Self {
        let Some(quota) = &account.quota else { return Self::default() };
        Self { deadline: quota.next_deadline(), increases: quota.kept_increases().map(|it| it.id).collect() }
    }
}
