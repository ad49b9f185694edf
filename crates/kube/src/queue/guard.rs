//! The queue's part in the admission of pods. The limit depends only on these checks, and not on mutation.

use std::sync::Arc;

use super::Queue;
use super::gang::Gang;
use super::jobs::{Draws, block_job};
use super::pods::guard_gate;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::model::kind::Kind;
use crate::model::marks::{GANG, GangKind, JOB_NAME, JOB_UID};
use crate::model::object::Object;
use crate::model::usage::{Usage, growth, scopes};

/// The checks of one queue.
pub(crate) struct Guard {
    queue: Arc<Queue>,
    ready: Flag,
    draws: Draws,
}

impl Guard {
    pub(crate) fn new(queue: Arc<Queue>, ready: Flag) -> Self {
        Self { queue, ready, draws: Draws::default() }
    }

    /// A Job whose pods are all refused must not keep its grant.
    pub(crate) async fn note_refusal(&self, pod: &Object, problem: &str) {
        let id = self
            .queue
            .kind
            .gang_of(&pod.metadata.namespace, pod)
            .filter(|_| self.queue.kind == GangKind::Jobs);
        if let Some(id) = id
            && let Err(error) = block_job(&Gang::new(&self.queue, &id), pod, problem).await
        {
            self.queue.metrics.report(&format!("block {}", id.job()), &error);
        }
    }

    /// The reason, if the pod is denied.
    pub(crate) async fn denial(
        &self,
        new: &Object,
        old: Option<&Object>,
        is_dry_run: bool,
    ) -> Result<Option<String>, Error> {
        let gang_of = |pod| self.queue.kind.gang_of(&new.metadata.namespace, pod);
        if old.is_some_and(|old| gang_of(old) != gang_of(new)) {
            return Err(Error::Invalid(format!("{GANG}, {JOB_UID} and {JOB_NAME} of a pod cannot change")));
        }
        let Some(id) = gang_of(new) else { return Ok(None) };
        let (gang, amounts) = (Gang::new(&self.queue, &id), |pod| Usage::of(&Kind::Pod, pod).amounts);
        if old.is_some_and(|old| {
            growth(&amounts(old), &amounts(new)).keys().any(|it| scopes::selected_label(it).is_none())
        }) {
            return Err(Error::Invalid("a queued pod cannot grow".to_owned()));
        }
        match (self.queue.kind, old) {
            (GangKind::Pods, _) => guard_gate(&gang, new, old).await,
            (GangKind::Jobs, None) => {
                // Until then the catalog may be empty, and every pod would fit.
                self.ready.wait().await;
                self.draws.draw(&gang, new, is_dry_run).await
            }
            (GangKind::Jobs, Some(_)) => Ok(None),
        }
    }
}
