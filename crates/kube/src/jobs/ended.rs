//! The pods that the watch has lately seen end. Lists leave them out, and a short-lived pod may be in no list at all.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use crate::object::Object;

/// The slot of a pod that is forgotten too early is freed at its deadline.
const GENERATION: usize = 8_192;

/// By uid, whether the pod had a node; the newer generation first.
type Generations = [HashMap<String, bool>; 2];

#[derive(Default)]
pub(super) struct EndedPods(Mutex<Generations>);

impl EndedPods {
    fn generations(&self) -> MutexGuard<'_, Generations> {
        self.0.lock().expect("nothing panics while it holds the ended pods")
    }

    pub(super) fn insert(&self, pod: &Object) {
        let mut generations = self.generations();
        if generations[0].len() >= GENERATION {
            generations.swap(0, 1);
            generations[0].clear();
        }
        generations[0].insert(pod.metadata.uid.clone(), !pod.spec.node_name.is_empty());
    }

    pub(super) fn contains(&self, uid: &str) -> bool {
        self.generations().iter().any(|pods| pods.contains_key(uid))
    }

    pub(super) fn was_scheduled(&self, uid: &str) -> bool {
        self.generations().iter().any(|pods| pods.get(uid) == Some(&true))
    }
}
