//! The objects as the watches have shown them, and the queue of those whose holds may have to change.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;

use super::object::{Kind, Object, Reference};
use super::usage::{Amounts, Usage};

/// Beyond so many queued objects, a full comparison finds the rest.
const MAX_QUEUED: usize = 100_000;

/// Objects, each with whether it is known to have finished or to be gone.
pub(super) type Queue = BTreeMap<Reference, bool>;

#[derive(Default)]
pub(super) struct Cache {
    state: Mutex<State>,
    pub work_due: Notify,
    pub reconcile_due: Notify,
}

#[derive(Default)]
struct State {
    view: View,
    listed: [bool; Kind::ALL.len()],
    queue: Queue,
}

#[derive(Default)]
pub(super) struct View {
    scopes: BTreeMap<String, Option<String>>,
    /// Only objects that take something.
    usage: BTreeMap<Reference, Amounts>,
}

impl View {
    /// Returns whether that changes what is counted.
    pub(super) fn update(&mut self, kind: Kind, object: &Object, is_deleted: bool) -> bool {
        if kind == Kind::Namespace {
            let (name, scope) = (&object.metadata.name, object.scope());
            return match is_deleted {
                true => self.scopes.remove(name).flatten().is_some(),
                false => self.scopes.insert(name.clone(), scope.clone()).is_some_and(|old| old != scope),
            };
        }
        let (reference, amounts) = (Reference::new(kind, object), Usage::of(kind, object).amounts);
        if is_deleted || amounts.is_empty() {
            return self.usage.remove(&reference).is_some();
        }
        self.usage.insert(reference, amounts.clone()) != Some(amounts)
    }
}

impl Cache {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the cache")
    }

    /// Takes a complete list of one kind.
    pub(super) fn replace(&self, kind: Kind, mut list: View) {
        let mut state = self.state();
        if kind == Kind::Namespace {
            state.view.scopes = list.scopes;
        }
        state.view.usage.retain(|object, _| object.kind != kind);
        state.view.usage.append(&mut list.usage);
        state.listed[kind as usize] = true;
        self.reconcile_due.notify_one();
    }

    /// Takes an event of a watch.
    pub(super) fn observe(&self, kind: Kind, object: &Object, is_deleted: bool) {
        if !self.state().view.update(kind, object, is_deleted) {
            return;
        }
        if kind == Kind::Namespace {
            self.reconcile_due.notify_one();
        } else if self.scope(&object.metadata.namespace) != Some(None) {
            self.enqueue(Reference::new(kind, object), is_deleted || object.has_finished());
        }
    }

    pub(super) fn enqueue(&self, object: Reference, has_ended: bool) {
        let mut state = self.state();
        if state.queue.len() < MAX_QUEUED {
            *state.queue.entry(object).or_default() |= has_ended;
            self.work_due.notify_one();
        } else {
            self.reconcile_due.notify_one();
        }
    }

    pub(super) fn take_queue(&self) -> Queue {
        std::mem::take(&mut self.state().queue)
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.state().listed.contains(&false)
    }

    /// `None` for an unknown namespace, and `Some(None)` for one without a scope.
    pub(super) fn scope(&self, namespace: &str) -> Option<Option<String>> {
        self.state().view.scopes.get(namespace).cloned()
    }

    pub(super) fn usage(&self, object: &Reference) -> Option<Amounts> {
        self.state().view.usage.get(object).cloned()
    }

    /// Whether a counted object has this one's name, under any uid.
    pub(super) fn has_name_of(&self, object: &Reference) -> bool {
        let with_uid = |uid: String| Reference { uid, ..object.clone() };
        self.state().view.usage.range(with_uid(String::new())..with_uid(char::MAX.into())).next().is_some()
    }

    pub(super) fn objects(&self) -> Vec<Reference> {
        self.state().view.usage.keys().cloned().collect()
    }
}
