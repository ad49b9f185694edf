//! The request and the response of an `AdmissionReview`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::reason;
use quorate_client::ClientError;
use quorate_client::v1::rejection::Reason;
use quorate_describe as describe;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::common::error::Error;
use crate::common::metrics::Metrics;
use crate::model::kind::Kind;
use crate::model::object::{Object, Texts};
use crate::queue::Mutation;

/// The words of a `ResourceQuota`, by which Argo and Tekton know to wait.
const EXCEEDED: &str = "exceeded quota";

/// The outcome for the metrics, and the response.
pub(super) type Verdict = (&'static str, Value);

#[derive(Deserialize)]
pub(super) struct Review {
    pub request: Request,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Request {
    pub uid: String,
    pub resource: Texts,
    pub sub_resource: Option<String>,
    pub namespace: Option<String>,
    pub dry_run: Option<bool>,
    #[serde(default)]
    pub user_info: UserInfo,
    /// Unparsed, since it may be of any kind.
    pub object: Option<Box<RawValue>>,
    pub old_object: Option<Box<RawValue>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct UserInfo {
    pub username: String,
    pub groups: Vec<String>,
}

impl Request {
    pub(super) fn kind(&self) -> Option<Kind> {
        let group = self.resource.get("group").map_or("", String::as_str);
        let is_spec = matches!(self.sub_resource.as_deref(), None | Some("" | "resize"));
        self.resource.get("resource").filter(|_| is_spec).map(|plural| Kind::new(group, plural))
    }
}

pub(super) fn parse(kind: &Kind, object: &RawValue) -> Result<Object, Error> {
    Object::parse(kind, object.get().as_bytes())
        .map_err(|error| Error::Invalid(format!("the object cannot be read: {error}")))
}

pub(super) fn reviewed(uid: String, mut response: Value) -> Value {
    response["uid"] = uid.into();
    json!({ "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response })
}

/// The answer of a mutating webhook.
pub(super) fn answer_mutation(uid: String, mutation: Result<Mutation, Error>, metrics: &Metrics) -> Value {
    let response = match mutation {
        Ok((None, warnings)) => json!({ "allowed": true, "warnings": warnings }),
        Ok((Some(patch), warnings)) => {
            let patch = STANDARD.encode(patch.to_string());
            json!({ "allowed": true, "warnings": warnings, "patchType": "JSONPatch", "patch": patch })
        }
        Err(Error::Invalid(problem)) => refusal(403, "Forbidden", &problem),
        Err(error) => {
            metrics.report("prepare a workload", &error);
            refusal(503, "ServiceUnavailable", &format!("the workload could not be checked: {error}"))
        }
    };
    reviewed(uid, response)
}

/// `counted` has further warnings if room was taken.
pub(super) fn allow(counted: Option<Vec<String>>, mut warnings: Vec<String>) -> Verdict {
    let outcome = if counted.is_some() { "admitted" } else { "uncounted" };
    warnings.extend(counted.into_iter().flatten());
    (outcome, json!({ "allowed": true, "warnings": warnings }))
}

pub(super) fn refusal(code: u16, reason: &str, message: &str) -> Value {
    json!({ "allowed": false, "status": { "code": code, "reason": reason, "message": message } })
}

/// Only an outage fails open: else load would switch quotas off.
pub(super) fn answer_failure(error: &Error, is_outage: bool, fails_open: bool) -> Verdict {
    let unchecked = format!("the quota could not be checked: {error}");
    match error {
        Error::Ledger(ClientError::Rejected { rejection: Some(rejection), .. }) => {
            let message = match &rejection.reason {
                Some(Reason::Denied(_)) => {
                    let reasons = describe::reasons(rejection).join("; ").replace("  ", " ");
                    format!("{reasons} ({EXCEEDED})")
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
                refusal(403, "Forbidden", &message),
            )
        }
        Error::Throttled(_) => ("throttled", refusal(403, "Forbidden", &format!("{error} ({EXCEEDED})"))),
        Error::AlreadyExists(_) => ("rejected", refusal(409, "AlreadyExists", &error.to_string())),
        _ if !error.is_transient() => ("rejected", refusal(403, "Forbidden", &error.to_string())),
        _ if !is_outage => ("overloaded", refusal(429, "TooManyRequests", &unchecked)),
        _ if fails_open => {
            let warning = "the quota could not be checked: admitted anyway, and counted later";
            ("failed_open", json!({ "allowed": true, "warnings": [warning] }))
        }
        _ => ("failed_closed", refusal(503, "ServiceUnavailable", &unchecked)),
    }
}
