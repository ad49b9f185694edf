//! Feeds the cache from the watches, and queues the objects that have changed.

use std::sync::Arc;

use kube::runtime::watcher::Event;
use tokio::sync::Notify;

use super::pending::PendingAdmissions;
use super::work_queue::WorkQueue;
use crate::api::cache::{Cache, View};
use crate::api::watch::Watches;
use crate::common::TICK;
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference};
use crate::model::workload::Workload;

pub(crate) struct Informer {
    pub watches: Arc<Watches>,
    pub cache: Arc<Cache>,
    pub pending: Arc<PendingAdmissions>,
    pub work: Arc<WorkQueue>,
    pub reconcile_due: Arc<Notify>,
}

impl Informer {
    /// Keeps the cache of one kind current.
    pub(super) async fn run(self: Arc<Self>, kind: Kind) {
        let mut list = View::default();
        let handle = |event: Event<Object>| match event {
            Event::Init => list = View::default(),
            Event::InitApply(object) => {
                list.update(&kind, &object, false);
            }
            Event::InitDone => {
                self.cache.replace(&kind, std::mem::take(&mut list));
                self.reconcile_due.notify_one();
                self.pending.note_listed(&self.cache);
            }
            Event::Apply(object) => self.observe(&kind, &object, false),
            Event::Delete(object) => self.observe(&kind, &object, true),
        };
        self.watches.watch_kind(&kind, handle).await;
    }

    /// Handles the deadlines that no event marks.
    pub(super) async fn keep_time(self: Arc<Self>) {
        loop {
            tokio::time::sleep(TICK).await;
            self.pending.expire();
            self.cache.end_graces().into_iter().for_each(|pod| self.work.push(pod, true));
            if self.work.tick() {
                self.reconcile_due.notify_one();
            }
        }
    }

    fn observe(&self, kind: &Kind, object: &Object, is_deleted: bool) {
        if *kind == Kind::Pod
            && (is_deleted || object.is_terminating() || object.has_finished())
            && let Some(workload) = Workload::of(object).filter(Workload::is_service)
        {
            self.cache.leaving.insert(&object.metadata.uid, workload);
        }
        if !self.cache.update(kind, object, is_deleted) {
            return;
        }
        if *kind == Kind::Namespace {
            return self.reconcile_due.notify_one();
        }
        let reference = Reference::new(kind, object);
        let is_own = self.pending.note_stored(&reference.uid);
        if !is_own && self.cache.scope(&reference.namespace) == Some(None) {
            return;
        }
        if is_deleted || object.has_finished() {
            self.work.push(reference, true);
        } else if !is_own {
            self.work.push_later(reference);
        }
    }
}
