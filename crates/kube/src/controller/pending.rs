//! This replica's admissions, until their holds are committed or expire.
//!
//! Nobody reports a create that fails after admission, and its controller retries under a new uid. So each owner has
//! a window of unconfirmed admissions, which widens while its objects do appear.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::api::cache::Cache;
use crate::common::error::Error;
use crate::ledger::plan::Desired;
use crate::model::kind::Kind;
use crate::model::object::{Owner, Reference};

const MIN_WINDOW: usize = 2;
const MAX_WINDOW: usize = 16;
/// So many stored objects widen their owner's window by one.
const STORED_PER_SLOT: usize = 4;
/// A window that is idle for so long narrows again, and nothing waits for it any more.
const PATIENCE: Duration = Duration::from_secs(3);

/// With the namespace, since anyone may write any owner reference.
type OwnerKey = (Kind, String, String);

/// The hold of an admission.
#[derive(Clone)]
pub(crate) struct Grant {
    /// The uid of a created object. A growth has its hold's key, which no watch confirms: it is only renewed.
    pub id: String,
    pub object: Reference,
    pub hold_id: u64,
    pub held: Desired,
    pub ttl_ms: u64,
    pub admitted_at: Instant,
    /// When it was reserved or last renewed.
    pub at: Instant,
}

#[derive(Default)]
pub(crate) struct PendingAdmissions {
    state: Mutex<State>,
    slot_freed: Notify,
    pub commit_due: Notify,
}

#[derive(Default)]
struct State {
    /// By id.
    unconfirmed: BTreeMap<String, (Option<OwnerKey>, Grant)>,
    /// Likewise; the watch has shown these.
    stored: BTreeMap<String, Grant>,
    windows: BTreeMap<OwnerKey, Window>,
}

struct Window {
    /// Reservations under way.
    reserving: usize,
    unconfirmed: usize,
    stored: usize,
    active_at: Instant,
}

/// A place in an owner's window, for the time of a reservation.
pub(crate) struct Slot<'a> {
    pending: &'a PendingAdmissions,
    owner: Option<OwnerKey>,
}

impl State {
    fn window(&mut self, owner: &OwnerKey) -> &mut Window {
        let new = Window { reserving: 0, unconfirmed: 0, stored: 0, active_at: Instant::now() };
        self.windows.entry(owner.clone()).or_insert(new)
    }

    fn remove(&mut self, id: &str, is_stored: bool) -> Option<Grant> {
        let (owner, grant) = self.unconfirmed.remove(id)?;
        if let Some(window) = owner.map(|owner| self.window(&owner)) {
            window.unconfirmed -= 1;
            window.stored += usize::from(is_stored);
            window.active_at = Instant::now();
        }
        Some(grant)
    }
}

impl PendingAdmissions {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the admissions")
    }

    /// Waits for room in the window of the object's owner, while that makes progress and until `latest`.
    pub(crate) async fn slot(
        &self,
        object: &Reference,
        owner: Option<&Owner>,
        latest: Instant,
    ) -> Result<Slot<'_>, Error> {
        let Some(owner) = owner else { return Ok(Slot { pending: self, owner: None }) };
        let key = (object.kind.clone(), object.namespace.clone(), owner.uid.clone());
        loop {
            let freed = self.slot_freed.notified();
            let deadline = {
                let mut state = self.state();
                let window = state.window(&key);
                let size = (MIN_WINDOW + window.stored / STORED_PER_SLOT).min(MAX_WINDOW);
                let count = window.unconfirmed + window.reserving;
                if count < size {
                    window.reserving += 1;
                    window.active_at = Instant::now();
                    return Ok(Slot { pending: self, owner: Some(key) });
                }
                let deadline = latest.min(window.active_at + PATIENCE);
                if deadline <= Instant::now() {
                    let kind = object.kind.name();
                    return Err(Error::Throttled(format!("{count} {kind} of {} {}", owner.kind, owner.name)));
                }
                deadline
            };
            let _is_late = timeout_at(deadline, freed).await;
        }
    }

    /// Returns whether this replica is about to commit the object's hold.
    pub(crate) fn note_stored(&self, uid: &str) -> bool {
        let mut state = self.state();
        if let Some(grant) = state.remove(uid, true) {
            state.stored.insert(uid.to_owned(), grant);
            self.slot_freed.notify_waiters();
            self.commit_due.notify_one();
        }
        state.stored.contains_key(uid)
    }

    pub(crate) fn note_listed(&self, cache: &Cache) {
        for grant in self.unconfirmed(|grant| cache.footprint(&grant.object).is_some()) {
            self.note_stored(&grant.object.uid);
        }
    }

    pub(crate) fn take_stored(&self) -> Vec<Grant> {
        std::mem::take(&mut self.state().stored).into_values().collect()
    }

    pub(crate) fn unconfirmed(&self, is_wanted: impl Fn(&Grant) -> bool) -> Vec<Grant> {
        self.state()
            .unconfirmed
            .values()
            .map(|(_, grant)| grant)
            .filter(|grant| is_wanted(grant))
            .cloned()
            .collect()
    }

    pub(crate) fn note_renewed(&self, id: &str) {
        if let Some((_, grant)) = self.state().unconfirmed.get_mut(id) {
            grant.at = Instant::now();
        }
    }

    pub(crate) fn forget(&self, id: &str) {
        self.state().remove(id, false);
        self.slot_freed.notify_waiters();
    }

    /// Forgets expired admissions and idle windows.
    pub(crate) fn expire(&self) {
        for grant in self.unconfirmed(|grant| grant.at.elapsed() > Duration::from_millis(grant.ttl_ms)) {
            self.forget(&grant.id);
        }
        self.state().windows.retain(|_, window| {
            if window.active_at.elapsed() > PATIENCE {
                window.stored = 0;
            }
            window.reserving + window.unconfirmed + window.stored > 0
        });
    }
}

impl Slot<'_> {
    /// Keeps the place until the object is stored or its hold expires.
    pub(crate) fn fill(self, grant: Grant) {
        let mut state = self.pending.state();
        state.remove(&grant.id, false);
        if let Some(owner) = &self.owner {
            let window = state.window(owner);
            window.unconfirmed += 1;
            window.active_at = grant.at;
        }
        state.unconfirmed.insert(grant.id.clone(), (self.owner.clone(), grant));
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        if let Some(owner) = &self.owner {
            self.pending.state().window(owner).reserving -= 1;
            self.pending.slot_freed.notify_waiters();
        }
    }
}
