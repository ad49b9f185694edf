//! The pods that the watch has lately seen end. Lists leave them out, and a short-lived pod may be in no list at all.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};

use crate::object::Object;

/// The slot of a pod that is forgotten too early is freed at its deadline.
const GENERATION: usize = 8_192;

#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub was_scheduled: bool,
    pub has_succeeded: bool,
    /// Whether a controller may replace the pod.
    pub is_owned: bool,
}

/// By uid; the newer generation first.
type Generations = [HashMap<String, Ending>; 2];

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
        generations[0].entry(pod.metadata.uid.clone()).or_insert(Ending {
            was_scheduled: !pod.spec.node_name.is_empty(),
            // A deleted pod that exits cleanly has that phase too.
            has_succeeded: pod.status.phase == "Succeeded"
                && pod.metadata.deletion_grace_period_seconds.is_none(),
            is_owned: pod.controller().is_some(),
        });
    }

    pub(super) fn get(&self, uid: &str) -> Option<Ending> {
        self.generations().iter().find_map(|pods| pods.get(uid).copied())
    }
}
