//! Validating admission: counts what a create or an update takes, and refuses it if a quota has no room.

use std::sync::Arc;
use std::time::Duration;

use quorate_client::Client;
use quorate_client::v1::rejection::Reason;
use serde_json::Value;
use tokio::time::Instant;

use super::claims::ClaimGuard;
use super::labels::LabelWarnings;
use super::namespaces::Namespaces;
use super::requests::missing_requests;
use super::reserve::{AdmissionDemand, Reserver};
use super::review::{Request, Review, Verdict, allow, answer_failure, parse, refusal, reviewed};
use super::submitter::Submitters;
use super::uncounted::DeviceWarnings;
use crate::accounting::claims::Claims;
use crate::accounting::sizer::Sizer;
use crate::api::cache::Cache;
use crate::api::client::Api;
use crate::common::error::Error;
use crate::common::flag::Flag;
use crate::common::metrics::Metrics;
use crate::ledger::catalog::Catalog;
use crate::model::footprint::Footprint;
use crate::model::gpu_types::GpuTypes;
use crate::model::kind::Kind;
use crate::model::marks::{SUBMITTER, booking};
use crate::model::object::{Object, Reference};
use crate::model::scope;
use crate::model::usage::{Amounts, Usage, growth};
use crate::model::workload::Workload;
use crate::queue::guard::Guard;

const SELECT_A_TYPE: &str = "the pod needs room in each GPU type that it could get: select one by nodeSelector, \
     queue the pod, or apply gpu-types-webhook.yaml";

pub(crate) struct Validator {
    pub kinds: Vec<Kind>,
    pub gpu_types: GpuTypes,
    pub fails_open: bool,
    pub needs_requests: bool,
    pub api: Arc<Api>,
    pub cache: Arc<Cache>,
    pub namespaces: Arc<Namespaces>,
    pub client: Client,
    pub catalog: Arc<Catalog>,
    pub claims: Arc<Claims>,
    pub sizer: Arc<Sizer>,
    /// One for each queue.
    pub guards: Vec<Guard>,
    pub claim_guard: ClaimGuard,
    pub reserver: Reserver,
    pub labels: LabelWarnings,
    pub devices: Arc<DeviceWarnings>,
    pub submitters: Arc<Submitters>,
    pub metrics: Arc<Metrics>,
    pub ready: Flag,
}

impl Validator {
    /// The answer, within `timeout`.
    pub(super) async fn validate(&self, Review { request }: Review, timeout: Duration) -> Value {
        let (start, client) = (Instant::now(), self.client.noting_tries());
        let decided =
            tokio::time::timeout(timeout, Box::pin(self.admit(&client, &request, start + timeout / 2))).await;
        let (outcome, response) = match decided.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(answer) => answer,
            Err(error) => {
                // A call that was never tried waited for the client's own concurrency limit.
                let is_outage = client.met_outage().unwrap_or(!matches!(error, Error::Ledger(_)));
                let answer = answer_failure(&error, is_outage, self.fails_open);
                if answer.0 != "denied" {
                    tracing::warn!(
                        outcome = answer.0,
                        namespace = request.namespace.as_deref(),
                        "admit: {error}"
                    );
                }
                answer
            }
        };
        self.metrics.admissions.with_label_values(&[outcome]).inc();
        self.metrics.admission_seconds.observe(start.elapsed().as_secs_f64());
        reviewed(request.uid, response)
    }

    async fn admit(
        &self,
        client: &Client,
        request: &Request,
        waits_until: Instant,
    ) -> Result<Verdict, Error> {
        let kind = request.kind().filter(|kind| self.kinds.contains(kind));
        let (Some(kind), Some(new)) = (kind, &request.object) else { return Ok(allow(None, Vec::new())) };
        let mut new = parse(&kind, new)?;
        new.metadata.namespace = request.namespace.clone().unwrap_or(new.metadata.namespace);
        if request.sub_resource.as_deref() == Some("resize") {
            // The kubelet's verdict is on the previous resize.
            new.status.conditions.retain(|condition| condition.kind != "PodResizePending");
        }
        let old = request.old_object.as_deref().map(|old| parse(&kind, old)).transpose()?;
        let mut warnings = Vec::new();
        if kind == Kind::Pod {
            if old.as_ref().is_some_and(|old| scope::submitter(old) != scope::submitter(&new)) {
                return Err(Error::Invalid(format!("{SUBMITTER} of a pod cannot change")));
            }
            let is_dry_run = request.dry_run == Some(true);
            warnings = self.labels.of_pod(&new, old.as_ref());
            if let Some(refusal) =
                Box::pin(self.refuse_queued_pod(&new, old.as_ref(), is_dry_run, waits_until)).await
            {
                return Ok(refusal);
            }
        }
        Box::pin(self.claim_guard.check(&kind, &new, old.as_ref(), &request.user_info)).await?;
        let Some(mut demand) = self.demand(request, &kind, &new, old.as_ref(), waits_until).await? else {
            return Ok(allow(None, warnings));
        };
        // Until then the ledger may show room that existing objects take.
        self.ready.wait().await;

        if old.is_none() {
            warnings.extend(Box::pin(self.check_countable(client, &demand, &new)).await?);
            if kind == Kind::Pod && !self.sizer.is_left_to_gang(&demand.new) {
                demand.booking_id = booking(&new.metadata.annotations).map_err(Error::Invalid)?;
                demand.workload = Some(Workload::of_plain(&self.gpu_types, &new));
            }
        }
        let open_types =
            if old.is_none() { self.sizer.open_types(&demand.new).await? } else { Amounts::new() };
        let counted = match self.reserver.reserve(client, demand).await {
            Err(error) if open_types.len() > 1 && is_short_of(&error, &open_types) => {
                let (outcome, mut refusal) = answer_failure(&error, false, false);
                let message = &mut refusal["status"]["message"];
                *message = format!("{}; {SELECT_A_TYPE}", message.as_str().unwrap_or_default()).into();
                return Ok((outcome, refusal));
            }
            counted => counted?,
        };
        if old.is_none() {
            warnings.extend(self.devices.of_object(&new.metadata.namespace, &kind, &new, waits_until).await);
        }
        Ok(allow(counted, warnings))
    }

    /// The verdict, if a queue refuses the pod. That never fails open: tenants can cause contention.
    async fn refuse_queued_pod(
        &self,
        new: &Object,
        old: Option<&Object>,
        is_dry_run: bool,
        deadline: Instant,
    ) -> Option<Verdict> {
        for guard in &self.guards {
            let decided =
                tokio::time::timeout_at(deadline, Box::pin(guard.denial(new, old, is_dry_run))).await;
            return Some(match decided.unwrap_or(Err(Error::Later("no answer in time"))) {
                Ok(None) => continue,
                Ok(Some(denial)) => {
                    ("denied", refusal(403, "Forbidden", &format!("exceeded quota: {denial}")))
                }
                Err(error) if error.is_transient() => {
                    self.metrics.report("admit a queued pod", &error);
                    (
                        "failed_closed",
                        refusal(
                            503,
                            "ServiceUnavailable",
                            &format!("the quota could not be checked: {error}"),
                        ),
                    )
                }
                Err(error) => ("rejected", refusal(403, "Forbidden", &error.to_string())),
            });
        }
        None
    }

    /// Refuses a new object that would escape a quota. Returns a warning in place of a refusal that is switched off.
    async fn check_countable(
        &self,
        client: &Client,
        demand: &AdmissionDemand<'_>,
        new: &Object,
    ) -> Result<Option<String>, Error> {
        let checking = async {
            self.devices.check_gpus(&demand.scope, &demand.object.kind, new).await?;
            match missing_requests(client, &self.catalog, &demand.scope, new).await {
                Ok(Some(problem)) if self.needs_requests => Err(Error::Invalid(problem)),
                Err(_) if !self.needs_requests => Ok(None),
                missing => missing,
            }
        };
        match checking.await {
            Err(Error::Invalid(problem)) => {
                for guard in self.guards.iter().filter(|_| !demand.is_dry_run) {
                    Box::pin(guard.note_refusal(new, &problem)).await;
                }
                Err(Error::Invalid(problem))
            }
            // Queued work replaces its pods while the ledger is down.
            Err(_) if self.sizer.is_left_to_gang(&demand.new) => Ok(None),
            checked => checked,
        }
    }

    /// `None` if the object takes nothing more, or its namespace has no scope.
    async fn demand<'a>(
        &self,
        request: &'a Request,
        kind: &Kind,
        new: &'a Object,
        old: Option<&Object>,
        waits_until: Instant,
    ) -> Result<Option<AdmissionDemand<'a>>, Error> {
        let (after, before) = (Usage::of(kind, new), old.map(|old| Usage::of(kind, old)).unwrap_or_default());
        // An old problem must not keep a finalizer from being removed.
        let problem = after.problems.into_iter().find(|problem| !before.problems.contains(problem));
        if problem.is_none() && growth(&before.amounts, &after.amounts).is_empty() {
            return Ok(None);
        }
        let object = Reference::new(kind, new);
        if object.uid.is_empty() || object.namespace.is_empty() {
            let problem = "the object lacks a uid or a namespace: register the webhook as a validating one";
            return Err(Error::Invalid(problem.to_owned()));
        }
        let Some(mapped) = self.namespaces.scope_of(&object.namespace).await? else { return Ok(None) };
        if old.is_none() && *kind == Kind::Pod {
            self.submitters.check(request, &mapped, new).await?;
        }
        if let Some(problem) = problem {
            return Err(Error::Invalid(problem));
        }
        // Controllers repeat creates and ignore the conflict: each try would hold room for the whole TTL.
        if old.is_none()
            && self.cache.by_name(&object).is_some()
            && self.api.get(kind, &object.namespace, &object.name).await?.is_some()
        {
            return Err(Error::AlreadyExists(object.job()));
        }
        Ok(Some(AdmissionDemand {
            review_uid: &request.uid,
            object,
            owner: new.controller().or(new.metadata.owner_references.first()),
            workload: None,
            waits_until,
            scope: scope::resolve(&mapped, scope::submitter(new)),
            old: old.map(|old| Footprint::new(kind, old, before.amounts)),
            new: self.claims.with_claimant(Footprint::new(kind, new, after.amounts)).await?,
            booking_id: 0,
            is_replica: new.is_replica(),
            defer_cost: true,
            is_dry_run: request.dry_run == Some(true),
        }))
    }
}

fn is_short_of(error: &Error, resources: &Amounts) -> bool {
    matches!(error.reason(), Some(Reason::Denied(denied))
        if denied.blocking.iter().all(|blocking| resources.contains_key(&blocking.resource)))
}
