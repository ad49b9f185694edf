//! Decides an `AdmissionReview`. It only takes, and only for a time: the request may still fail.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::reason;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError};
use quorate_describe as describe;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::reserve::Demand;
use crate::Kube;
use crate::accounting::claims::UserInfo;
use crate::api::cache::Footprint;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::object::{Object, Reference, Texts};
use crate::model::usage::{Amounts, Usage, growth};
use crate::model::workload::Workload;
use crate::queue;

/// The words of a `ResourceQuota`, by which Argo and Tekton know to wait.
const EXCEEDED: &str = "exceeded quota";
const SELECT_A_TYPE: &str = "the pod needs room in each GPU type that it could get: select one by nodeSelector, \
     queue the pod, or apply gpu-types-webhook.yaml";

/// The outcome for the metrics, and the response.
type Answer = (&'static str, Value);

#[derive(Deserialize)]
pub(crate) struct Review {
    request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    uid: String,
    resource: Texts,
    sub_resource: Option<String>,
    namespace: Option<String>,
    dry_run: Option<bool>,
    #[serde(default)]
    user_info: UserInfo,
    /// Unparsed, since it may be of any kind.
    object: Option<Box<RawValue>>,
    old_object: Option<Box<RawValue>>,
}

impl Request {
    fn kind(&self) -> Option<Kind> {
        let group = self.resource.get("group").map_or("", String::as_str);
        let is_spec = matches!(self.sub_resource.as_deref(), None | Some("" | "resize"));
        self.resource.get("resource").filter(|_| is_spec).map(|plural| Kind::new(group, plural))
    }
}

fn parse(kind: &Kind, object: &RawValue) -> Result<Object, Error> {
    Object::parse(kind, object.get().as_bytes())
        .map_err(|error| Error::Invalid(format!("the object cannot be read: {error}")))
}

impl Kube {
    /// The answer, within `patience`.
    pub(crate) async fn review(&self, Review { request }: Review, patience: Duration) -> Value {
        let (start, client) = (Instant::now(), self.client.noting_tries());
        let decided =
            tokio::time::timeout(patience, Box::pin(self.admit(&client, &request, start + patience / 2)))
                .await;
        let (outcome, response) = match decided.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(answer) => answer,
            Err(error) => {
                // A call that was never tried waited for the client's own concurrency limit.
                let is_outage = client.met_outage().unwrap_or(!matches!(error, Error::Ledger(_)));
                let answer = answer_failure(&error, is_outage, self.settings.fails_open);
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

    /// Admits any workload, with the warnings that its pods will get: those go to its controller, not to its author.
    pub(crate) async fn warn(
        &self,
        Review { request }: Review,
        patience: Duration,
    ) -> serde_json::Result<Value> {
        let workload = serde_json::from_str(request.object.as_deref().map_or("null", RawValue::get))?;
        let namespace = request.namespace.unwrap_or_default();
        let warnings = self.template_warnings(&namespace, &workload, Instant::now() + patience).await;
        Ok(reviewed(request.uid, json!({ "allowed": true, "warnings": warnings })))
    }

    /// Pins a new plain pod to one GPU type if it needs that. It refuses nothing: validation enforces the limits.
    pub(crate) async fn place(&self, Review { request }: Review, patience: Duration) -> Value {
        let pinning = async {
            let is_new_pod = request.kind() == Some(Kind::Pod) && request.old_object.is_none();
            let Some(pod) = request.object.as_deref().filter(|_| is_new_pod) else { return Ok(None) };
            let mut pod = parse(&Kind::Pod, pod)?;
            pod.metadata.namespace = request.namespace.clone().unwrap_or_default();
            let Some(name) = Box::pin(self.choose_type(&pod)).await? else { return Ok(None) };
            pod.spec.node_selector.extend(self.gpu_types.selector(Some(&name)));
            Ok::<_, Error>(Some(pod.spec.node_selector))
        };
        // An outage must leave the create the time for its validation.
        let pinned = tokio::time::timeout(patience / 3, Box::pin(pinning)).await;
        let mut response = json!({ "allowed": true });
        match pinned.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(None) => {}
            Ok(Some(selector)) => {
                let patch = json!([{ "op": "add", "path": "/spec/nodeSelector", "value": selector }]);
                response["patchType"] = "JSONPatch".into();
                response["patch"] = STANDARD.encode(patch.to_string()).into();
            }
            Err(error) => self.report("choose a GPU type", &error),
        }
        reviewed(request.uid, response)
    }

    async fn admit(&self, client: &Client, request: &Request, waits_until: Instant) -> Result<Answer, Error> {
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
            let is_dry_run = request.dry_run == Some(true);
            warnings = queue::warnings(self, &new, old.as_ref());
            if let Some(refusal) =
                Box::pin(queue::admit_pod(self, &new, old.as_ref(), is_dry_run, waits_until)).await
            {
                return Ok(refusal);
            }
        }
        Box::pin(self.guard_claims(&kind, &new, old.as_ref(), &request.user_info)).await?;
        let Some(mut demand) = self.demand(request, &kind, &new, old.as_ref(), waits_until).await? else {
            return Ok(allow(None, warnings));
        };
        // Until then the ledger may show room that existing objects take.
        self.until_ready().await;

        if kind == Kind::Pod && old.is_none() {
            match (self.missing_requests(client, &demand.scope, &new).await, self.settings.needs_requests) {
                (Ok(Some(problem)), true) => return Err(Error::Invalid(problem)),
                (Err(error), true) => return Err(error),
                (missing, _) => warnings.extend(missing.ok().flatten()),
            }
            if !self.is_left_to_gang(&demand.new) {
                demand.booking_id = queue::booking(&new.metadata.annotations).map_err(Error::Invalid)?;
                demand.workload = Some(Workload::of_plain(self, &new));
            }
        }
        let open_types = if old.is_none() { self.open_types(&demand.new).await? } else { Amounts::new() };
        let counted = match self.reserve_for(client, demand).await {
            Err(error) if open_types.len() > 1 && is_short_of(&error, &open_types) => {
                let (outcome, mut refusal) = answer_failure(&error, false, false);
                let message = &mut refusal["status"]["message"];
                *message = format!("{}; {SELECT_A_TYPE}", message.as_str().unwrap_or_default()).into();
                return Ok((outcome, refusal));
            }
            counted => counted?,
        };
        if old.is_none() {
            warnings.extend(self.device_warnings(&new.metadata.namespace, &kind, &new, waits_until).await);
        }
        Ok(allow(counted, warnings))
    }

    /// `None` if the object takes nothing more, or its namespace has no scope.
    async fn demand<'a>(
        &self,
        request: &'a Request,
        kind: &Kind,
        new: &'a Object,
        old: Option<&Object>,
        waits_until: Instant,
    ) -> Result<Option<Demand<'a>>, Error> {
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
        let Some(scope) = self.scope_of(&object.namespace).await? else { return Ok(None) };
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
        Ok(Some(Demand {
            review_uid: &request.uid,
            object,
            owner: new.controller().or(new.metadata.owner_references.first()),
            workload: None,
            waits_until,
            scope,
            old: old.map(|old| Footprint::new(kind, old, before.amounts)),
            new: self.with_claimant(Footprint::new(kind, new, after.amounts)).await?,
            booking_id: 0,
            is_replica: new.is_replica(),
            defer_cost: true,
            is_dry_run: request.dry_run == Some(true),
        }))
    }

    /// A namespace may have been made or mapped a moment ago, so the cache alone exempts none.
    pub(crate) async fn scope_of(&self, namespace: &str) -> Result<Option<String>, Error> {
        let cached = self.cache.scope(namespace);
        if let Some(Some(scope)) = cached {
            return Ok(Some(scope));
        }
        match self.api.get(&Kind::Namespace, "", namespace).await {
            Ok(found) => Ok(found.and_then(|found| found.scope())),
            Err(error) if cached.is_none() => Err(error),
            Err(error) => {
                self.report("read a namespace", &error);
                Ok(None)
            }
        }
    }
}

pub(crate) fn reviewed(uid: String, mut response: Value) -> Value {
    response["uid"] = uid.into();
    json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response })
}

fn is_short_of(error: &Error, resources: &Amounts) -> bool {
    matches!(error.reason(), Some(Reason::Denied(denied))
        if denied.blocking.iter().all(|blocking| resources.contains_key(&blocking.resource)))
}

/// `counted` has further warnings if room was taken.
fn allow(counted: Option<Vec<String>>, mut warnings: Vec<String>) -> Answer {
    let outcome = if counted.is_some() { "admitted" } else { "uncounted" };
    warnings.extend(counted.into_iter().flatten());
    (outcome, json!({ "allowed": true, "warnings": warnings }))
}

/// Only an outage fails open: else load would switch quotas off.
pub(crate) fn answer_failure(error: &Error, is_outage: bool, fails_open: bool) -> Answer {
    let refusal = |code: u16, reason: &str, message: String| {
        let status = json!({ "code": code, "reason": reason, "message": message });
        json!({ "allowed": false, "status": status })
    };
    let unchecked = format!("the quota could not be checked: {error}");
    match error {
        Error::Ledger(ClientError::Rejected { rejection: Some(rejection), .. }) => {
            let message = match &rejection.reason {
                Some(Reason::Denied(denied)) => {
                    let reasons = describe::reasons(rejection).join("; ").replace("  ", " ");
                    format!("{}: {reasons} ({EXCEEDED})", describe::denial_headline(denied))
                }
                Some(Reason::UnknownScopes(_)) => {
                    format!("{}; check quorate.io/scope of the namespace", describe::sentence(rejection))
                }
                Some(Reason::Malformed(malformed)) if malformed.field.ends_with(".scope") => {
                    format!("the quorate.io/scope of the namespace {}", malformed.problem)
                }
                _ if matches!(
                    error.precondition(),
                    reason::BOOKING_EXCEEDED | reason::BOOKING_NOT_OPEN | reason::TOO_MANY_HOLDS
                ) =>
                {
                    format!("{} ({EXCEEDED})", describe::sentence(rejection))
                }
                _ => describe::sentence(rejection),
            };
            (
                if describe::is_denial(rejection) { "denied" } else { "rejected" },
                refusal(403, "Forbidden", message),
            )
        }
        Error::Throttled(_) => ("throttled", refusal(403, "Forbidden", format!("{error} ({EXCEEDED})"))),
        Error::AlreadyExists(_) => ("rejected", refusal(409, "AlreadyExists", error.to_string())),
        _ if !error.is_transient() => ("rejected", refusal(403, "Forbidden", error.to_string())),
        _ if !is_outage => ("overloaded", refusal(429, "TooManyRequests", unchecked)),
        _ if fails_open => {
            let warning = "the quota could not be checked: admitted anyway, and counted later";
            ("failed_open", json!({ "allowed": true, "warnings": [warning] }))
        }
        _ => ("failed_closed", refusal(503, "ServiceUnavailable", unchecked)),
    }
}
