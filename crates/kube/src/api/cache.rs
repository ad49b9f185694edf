//! The objects as the watches have shown them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::time::Instant;

use crate::common::recent::RecentMap;
use crate::model::footprint::Footprint;
use crate::model::kind::Kind;
use crate::model::marks::opts_in;
use crate::model::object::{Object, Reference};
use crate::model::usage;
use crate::model::workload::Workload;

#[derive(Clone, Default)]
pub(crate) struct View {
    pub scopes: BTreeMap<String, Option<String>>,
    /// The namespaces whose pods opt in to the queue.
    queued: BTreeSet<String>,
    pub objects: BTreeMap<Arc<Reference>, Arc<Footprint>>,
    /// When deleted pods stop counting. No event marks that moment.
    grace_ends: BTreeMap<Reference, Instant>,
}

impl View {
    /// Returns whether that changes what is counted.
    pub(crate) fn update(&mut self, kind: &Kind, object: &Object, is_deleted: bool) -> bool {
        if *kind == Kind::Namespace {
            let (name, scope) = (&object.metadata.name, object.scope());
            self.queued.remove(name);
            self.queued.extend((!is_deleted && opts_in(object) == Ok(Some(true))).then(|| name.clone()));
            return match is_deleted {
                true => self.scopes.remove(name).flatten().is_some(),
                false => self.scopes.insert(name.clone(), scope.clone()).is_some_and(|old| old != scope),
            };
        }
        let reference = Reference::new(kind, object);
        if is_deleted {
            self.grace_ends.remove(&reference);
            return self.objects.remove(&reference).is_some();
        }
        if let Some(end) = object.grace_left().and_then(|left| Instant::now().checked_add(left)) {
            self.grace_ends.insert(reference.clone(), end);
        }
        // The pods of a workload sort together, and share one footprint.
        let footprint = Footprint::of(kind, object);
        let before = self.objects.range::<Reference, _>(..&reference).next_back();
        let mut neighbours =
            before.into_iter().chain(self.objects.range::<Reference, _>(&reference..).take(2));
        let shared = neighbours.find(|(_, other)| ***other == footprint).map(|(_, other)| Arc::clone(other));
        let footprint = shared.unwrap_or_else(|| Arc::new(footprint));
        self.objects.insert(Arc::new(reference), Arc::clone(&footprint)) != Some(footprint)
    }
}

#[derive(Default)]
pub(crate) struct Cache {
    state: Mutex<State>,
    /// By uid, the workloads of the pods that are ending. Only the hold of an admission has that label.
    pub leaving: RecentMap<Workload>,
}

#[derive(Default)]
struct State {
    view: View,
    listed_at: BTreeMap<Kind, Instant>,
}

impl Cache {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nothing panics while it holds the cache")
    }

    /// Takes a complete list of one kind.
    pub(crate) fn replace(&self, kind: &Kind, mut list: View) {
        let mut state = self.state();
        match kind {
            Kind::Namespace => (state.view.scopes, state.view.queued) = (list.scopes, list.queued),
            Kind::Pod => state.view.grace_ends = list.grace_ends,
            _ => {}
        }
        state.view.objects.retain(|object, _| object.kind != *kind);
        state.view.objects.append(&mut list.objects);
        state.listed_at.insert(kind.clone(), Instant::now());
    }

    /// Takes an event of a watch, and returns whether that changes what is counted.
    pub(crate) fn update(&self, kind: &Kind, object: &Object, is_deleted: bool) -> bool {
        self.state().view.update(kind, object, is_deleted)
    }

    /// Stops counting the pods that are past their grace, and returns them.
    pub(crate) fn end_graces(&self) -> Vec<Reference> {
        let (view, now, mut ended) = (&mut self.state().view, Instant::now(), Vec::new());
        for (pod, _) in view.grace_ends.extract_if(.., |_, end| *end <= now) {
            if let Some(footprint) = view.objects.get_mut(&pod).map(Arc::make_mut) {
                footprint.amounts = usage::ended(&footprint.amounts);
                ended.push(pod);
            }
        }
        ended
    }

    pub(crate) fn listed_at(&self, kind: &Kind) -> Option<Instant> {
        self.state().listed_at.get(kind).copied()
    }

    /// `None` for an unknown namespace, and `Some(None)` for one without a scope.
    pub(crate) fn scope(&self, namespace: &str) -> Option<Option<String>> {
        self.state().view.scopes.get(namespace).cloned()
    }

    pub(crate) fn footprint(&self, object: &Reference) -> Option<Arc<Footprint>> {
        self.state().view.objects.get(object).cloned()
    }

    pub(crate) fn is_queued(&self, namespace: &str) -> bool {
        self.state().view.queued.contains(namespace)
    }

    /// The counted object that has this one's name, under any uid.
    pub(crate) fn by_name(&self, object: &Reference) -> Option<Arc<Footprint>> {
        let with_uid = |uid: String| Reference { uid, ..object.clone() };
        self.state()
            .view
            .objects
            .range(with_uid(String::new())..with_uid(char::MAX.into()))
            .next()
            .map(|(_, found)| Arc::clone(found))
    }

    /// The pods with GPUs, each with its scope.
    pub(crate) fn gpu_pods(&self) -> Vec<(String, Arc<Footprint>)> {
        let view = &self.state().view;
        let pods = view.objects.iter().filter(|(_, it)| it.placement.is_some());
        pods.filter_map(|(pod, it)| {
            Some((it.scope(view.scopes.get(&pod.namespace)?.as_ref()?), Arc::clone(it)))
        })
        .collect()
    }

    pub(crate) fn snapshot(&self) -> View {
        self.state().view.clone()
    }
}
