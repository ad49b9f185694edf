//! A Job on the API server.

use serde_json::{Map, Value, json};

use super::Job;
use super::record::Grant;
use crate::common::error::Error;
use crate::model::marks::{GPU_TYPES, JOB_NAME, JOB_UID, STATUS, SUSPENDED};
use crate::model::object::Reference;
use crate::queue::objects::{JOBS, Objects, State, found, parse};
use crate::queue::{Actions, QueueConfig};

pub(super) struct JobApi<'a> {
    pub id: &'a Reference,
    pub objects: &'a Objects<'a>,
    pub config: &'a QueueConfig,
    pub actions: &'a Actions,
}

impl JobApi<'_> {
    async fn patch_job(&self, job: &Job, patch: Value) -> Result<bool, Error> {
        self.objects.patch(&JOBS.resource(), &job.metadata, patch).await
    }

    /// Makes the next change that a suspended Job needs before it resumes, and returns whether there was one.
    pub(super) async fn prepare(&self, job: &Job, grant: &Grant) -> Result<bool, Error> {
        if !job.has_mutable_template() && self.objects.clear_start_time(&job.metadata).await? {
            return Ok(true);
        }
        let (types, present) = (&self.config.gpu_types, &job.spec.template.spec.node_selector);
        let wanted = types.selector(grant.gpu_type.as_ref());
        if wanted.is_empty() || types.keys().all(|key| present.get(key) == wanted.get(key)) {
            return Ok(false);
        }
        let selector: Map<_, _> = types.keys().map(|key| (key.clone(), json!(wanted.get(key)))).collect();
        // The annotation tells the next attempt that this selector is not the owner's choice.
        let choices = job.terms(self.config).map_err(Error::Invalid)?.gpu_types;
        let choices = if choices.is_empty() { types.names() } else { choices }.join(",");
        let spec = json!({ "template": { "spec": { "nodeSelector": selector } } });
        self.patch_job(job, json!({ "metadata": { "annotations": { GPU_TYPES: choices } }, "spec": spec }))
            .await
            .map(|_| true)
    }

    pub(super) async fn get(&self) -> Result<Option<Box<Job>>, Error> {
        let job = found(self.objects.api(&JOBS.resource()).get(&self.id.name).await)?;
        Ok(job.as_ref().map(parse::<Box<Job>>).transpose()?.filter(|job| job.metadata.uid == self.id.uid))
    }

    pub(super) async fn adopt(&self, job: &Job) -> Result<bool, Error> {
        let marks = json!({ "labels": { JOB_UID: self.id.uid }, "annotations": { JOB_NAME: self.id.name } });
        self.patch_job(job, json!({ "spec": { "template": { "metadata": marks } } })).await
    }

    /// Shows the state, and suspends or resumes the Job to match it. After a conflict the watch brings the Job back.
    pub(super) async fn set_state(&self, job: &Job, state: State, detail: &str) -> Result<(), Error> {
        self.show(job, state, detail, state != State::Admitted).await
    }

    /// A Job runs on during its notice.
    pub(super) async fn show_notice(&self, job: &Job, detail: &str) -> Result<(), Error> {
        self.show(job, State::Stopping, detail, job.spec.suspend).await
    }

    async fn show(&self, job: &Job, state: State, detail: &str, suspend: bool) -> Result<(), Error> {
        let (status, shown) = (state.status(detail), job.metadata.annotations.get(STATUS));
        let is_labelled = job.metadata.labels.contains_key(SUSPENDED);
        if job.spec.suspend == suspend && is_labelled == suspend && shown == Some(&status) {
            return Ok(());
        }
        let metadata =
            json!({ "labels": { SUSPENDED: suspend.then_some("true") }, "annotations": { STATUS: status } });
        if !self.patch_job(job, json!({ "metadata": metadata, "spec": { "suspend": suspend } })).await? {
            return Ok(());
        }
        if job.spec.suspend != suspend {
            self.actions.count(if suspend { "suspend" } else { "resume" });
        }
        self.objects.publish(&JOBS, &job.metadata, state, detail).await
    }

    pub(super) async fn clear_state(&self, job: &Job) -> Result<(), Error> {
        if job.metadata.annotations.contains_key(STATUS) {
            self.patch_job(job, json!({ "metadata": { "annotations": { STATUS: null } } })).await?;
        }
        Ok(())
    }
}
