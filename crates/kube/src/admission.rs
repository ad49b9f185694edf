//! Decides an `AdmissionReview`. It only takes, and only for a time: the request may still fail.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};
use quorate_describe as describe;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::object::{Kind, Object, Reference, Texts};
use super::usage::{Amounts, Usage, growth};
use super::{Error, Kube, holds, plan};

/// The label of a hold for growth: a checksum of what the object took before.
const BASE: &str = "base";

#[derive(Deserialize)]
pub(super) struct Review {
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
    /// Unparsed, since it may be of any kind.
    object: Option<Box<RawValue>>,
    old_object: Option<Box<RawValue>>,
}

impl Request {
    fn kind(&self) -> Option<Kind> {
        let is_core = self.resource.get("group").is_none_or(String::is_empty);
        let is_spec = matches!(self.sub_resource.as_deref(), None | Some("" | "resize"));
        Kind::named(self.resource.get("resource")?).filter(|_| is_core && is_spec)
    }
}

fn parse(object: &RawValue) -> Result<Object, Error> {
    serde_json::from_slice(object.get().as_bytes())
        .map_err(|error| Error::Invalid(format!("the object cannot be read: {error}")))
}

impl Kube {
    /// The answer, within `patience`.
    pub(super) async fn review(&self, Review { request }: Review, patience: Duration) -> Value {
        let (start, client) = (Instant::now(), self.client.noting_tries());
        let decided = tokio::time::timeout(patience, Box::pin(self.admit(&client, &request))).await;
        let (outcome, mut response) = match decided.unwrap_or(Err(Error::Later("no answer in time"))) {
            Ok(None) => ("uncounted", json!({ "allowed": true })),
            Ok(Some(warnings)) => {
                let warnings: Vec<_> = warnings.iter().map(describe::over_text).collect();
                ("admitted", json!({ "allowed": true, "warnings": warnings }))
            }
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
        response["uid"] = request.uid.into();
        json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response })
    }

    /// The ledger's warnings, or `None` if there is nothing to count.
    async fn admit(&self, client: &Client, request: &Request) -> Result<Option<Vec<v1::Blocking>>, Error> {
        let (Some(kind), Some(object)) = (request.kind(), &request.object) else { return Ok(None) };
        let object = parse(object)?;
        let new = Usage::of(kind, &object);
        let old = match &request.old_object {
            Some(old) => Usage::of(kind, &parse(old)?),
            None => Usage::default(),
        };
        // An old problem must not keep a finalizer from being removed.
        let problem = new.problems.iter().find(|problem| !old.problems.contains(problem));
        if problem.is_none() && growth(&old.amounts, &new.amounts).is_empty() {
            return Ok(None);
        }
        let mut object = Reference::new(kind, &object);
        object.namespace = request.namespace.clone().unwrap_or(object.namespace);
        if object.uid.is_empty() || object.namespace.is_empty() {
            let problem = "the object lacks a uid or a namespace: register the webhook as a validating one";
            return Err(Error::Invalid(problem.to_owned()));
        }
        let Some(scope) = self.scope_of(&object.namespace).await? else { return Ok(None) };
        if let Some(problem) = problem {
            return Err(Error::Invalid(problem.clone()));
        }
        // Controllers repeat creates and ignore the conflict: each try would hold room for the whole TTL.
        if request.old_object.is_none()
            && self.cache.has_name_of(&object)
            && self.api.get(kind, &object.namespace, &object.name).await?.is_some()
        {
            return Err(Error::AlreadyExists(object.job()));
        }
        // Until then the ledger may show room that existing objects take.
        self.until_ready().await;
        let convert = |usage: &Usage| self.catalog.convert(&usage.amounts).map_err(Error::Invalid);
        let mut is_retry = false;
        loop {
            let base = convert(&old)?;
            let more = self.governed(client, &scope, growth(&base, &convert(&new)?)).await?;
            if more.is_empty() {
                return Ok(None);
            }
            let mut reservation = self.reservation(&object, holds::lines(&scope, &more));
            reservation.ttl_ms = Some(self.settings.admission_ttl_ms);
            if request.old_object.is_some() || is_retry {
                reservation.key = format!("{}#{}.{}", reservation.key, request.uid, u8::from(is_retry));
            }
            let is_dry_run = request.dry_run == Some(true);
            if request.old_object.is_some() && !is_dry_run {
                let base = format!("{:08x}", crc32c::crc32c(format!("{base:?}").as_bytes()));
                if Box::pin(self.renew_same(client, &object, &base, &scope, &more)).await? {
                    return Ok(Some(Vec::new()));
                }
                reservation.labels.insert(BASE.to_owned(), base);
            }
            let granted = if is_dry_run {
                reservation.key.clear();
                Box::pin(client.check(reservation)).await.map_err(Error::from)
            } else {
                holds::reserve(client, reservation).await
            };
            let reason = granted.as_ref().err().and_then(Error::reason);
            if is_retry || !matches!(reason, Some(Reason::UnknownQuotas(_) | Reason::UnknownResources(_))) {
                return granted.map(|grant| Some(grant.warnings));
            }
            self.catalog.forget_quotas();
            self.refresh_catalog().await?;
            is_retry = true;
        }
    }

    /// A namespace may have been made or mapped a moment ago, so the cache alone exempts none.
    async fn scope_of(&self, namespace: &str) -> Result<Option<String>, Error> {
        let cached = self.cache.scope(namespace);
        if let Some(Some(scope)) = cached {
            return Ok(Some(scope));
        }
        match self.api.get(Kind::Namespace, "", namespace).await {
            Ok(found) => Ok(found.and_then(|found| found.scope())),
            Err(error) if cached.is_none() => Err(error),
            Err(error) => {
                self.report("read a namespace", &error);
                Ok(None)
            }
        }
    }

    /// An update is admitted anew after each conflict. Only one attempt can be stored, so they share a hold.
    async fn renew_same(
        &self,
        client: &Client,
        object: &Reference,
        base: &str,
        scope: &str,
        more: &Amounts,
    ) -> Result<bool, Error> {
        let holds = self.holds_of(client, object).await?;
        let same = holds.iter().find(|hold| {
            hold.labels.get(BASE).is_some_and(|label| label == base) && plan::holds_exactly(hold, scope, more)
        });
        let Some(same) = same else { return Ok(false) };
        let request = v1::RenewRequest {
            hold_id: same.hold_id,
            ttl_ms: self.settings.admission_ttl_ms,
            ..Default::default()
        };
        let id = Box::pin(client.new_request_id()).await?;
        match Box::pin(client.renew_with(id, request)).await.map_err(Error::from) {
            Err(error) if matches!(error.reason(), Some(Reason::HoldClosed(_) | Reason::UnknownHold(_))) => {
                Ok(false)
            }
            renewed => renewed.map(|_| true),
        }
    }
}

/// The outcome for the metrics, and the response. Only an outage fails open: else load would switch quotas off.
pub(super) fn answer_failure(error: &Error, is_outage: bool, fails_open: bool) -> (&'static str, Value) {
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
                    format!("{}: {reasons}", describe::denial_headline(denied))
                }
                Some(Reason::Malformed(malformed)) if malformed.field.ends_with(".scope") => {
                    format!("the quorate.io/scope of the namespace {}", malformed.problem)
                }
                _ => describe::sentence(rejection),
            };
            (
                if describe::is_denial(rejection) { "denied" } else { "rejected" },
                refusal(403, "Forbidden", message),
            )
        }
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
