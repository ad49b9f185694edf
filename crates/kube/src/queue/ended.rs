//! The pods that the watch has lately seen end. Lists leave them out, and a short-lived pod may be in no list at all.

use crate::common::recent::RecentMap;
use crate::model::object::Object;

#[derive(Clone, Copy)]
pub(super) struct Ending {
    pub was_scheduled: bool,
    pub has_succeeded: bool,
}

/// The slot of a pod that is forgotten too early is freed at its deadline.
#[derive(Default)]
pub(crate) struct EndedPods(RecentMap<Ending>);

impl EndedPods {
    pub(super) fn insert(&self, pod: &Object) {
        let ending =
            Ending { was_scheduled: !pod.spec.node_name.is_empty(), has_succeeded: pod.has_succeeded() };
        self.0.insert(&pod.metadata.uid, ending);
    }

    pub(super) fn get(&self, uid: &str) -> Option<Ending> {
        self.0.get(uid)
    }

    pub(super) fn has_succeeded(&self, uid: &str) -> bool {
        self.get(uid).is_some_and(|it| it.has_succeeded)
    }
}
