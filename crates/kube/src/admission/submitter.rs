//! `/stamp` writes the name of its submitter on each pod and pod template, where a namespace has a scope for each user.
//!
//! Kubernetes' own controllers copy the stamp from a workload to its pods. Any other caller is a submitter itself, so
//! nobody can pose as another user.

use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::namespaces::Namespaces;
use super::review::{Request, Review, answer_mutation};
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::SUBMITTER;
use crate::model::object::Object;
use crate::model::scope::{self, Placeholder};

/// The annotation of a namespace that lists the accounts whose pods name their user in a label.
const TRUSTED_ACCOUNTS: &str = "quorate.io/trusted-accounts";

/// Their service accounts, without the suffix `-controller`.
const CONTROLLERS: [&str; 7] =
    ["cronjob", "daemon-set", "deployment", "job", "replicaset", "replication", "statefulset"];

fn is_controller(user: &str) -> bool {
    let account = user.strip_prefix("system:serviceaccount:kube-system:");
    user == "system:kube-controller-manager"
        || account
            .and_then(|name| name.strip_suffix("-controller"))
            .is_some_and(|name| CONTROLLERS.contains(&name))
}

/// The JSON pointer to the pod template of a kind that is stamped.
fn template_path(kind: &Kind) -> Option<&'static str> {
    match kind.name() {
        "pods" => Some(""),
        "cronjobs.batch" => Some("/spec/jobTemplate/spec/template"),
        "jobs.batch"
        | "deployments.apps"
        | "replicasets.apps"
        | "statefulsets.apps"
        | "daemonsets.apps"
        | "replicationcontrollers" => Some("/spec/template"),
        _ => None,
    }
}

fn template_at(object: Option<&RawValue>, path: &str) -> Option<Value> {
    serde_json::from_str::<Value>(object?.get()).ok()?.pointer_mut(path).map(Value::take)
}

fn parse(template: &Value) -> Result<Object, Error> {
    Object::deserialize(template)
        .map_err(|error| Error::Invalid(format!("the pod template cannot be read: {error}")))
}

pub(crate) struct Submitters {
    pub namespaces: Arc<Namespaces>,
}

impl Submitters {
    pub(super) async fn stamp(&self, Review { request }: Review) -> Value {
        let patch = Box::pin(self.correction(&request)).await;
        answer_mutation(request.uid, patch.map(|patch| (patch, Vec::new())), &self.namespaces.metrics)
    }

    /// The patch that gives the object of a request its right stamp.
    async fn correction(&self, request: &Request) -> Result<Option<Value>, Error> {
        let Some((path, kind)) = request.kind().and_then(|kind| Some((template_path(&kind)?, kind))) else {
            return Ok(None);
        };
        let Some(new) = template_at(request.object.as_deref(), path) else { return Ok(None) };
        if is_controller(&request.user_info.username) {
            return Ok(None);
        }
        // A Job runs what its submitter wrote: the queue changes only its node selector.
        let is_same_work =
            |old: &Value| old["spec"] == new["spec"] || matches!(kind.name(), "pods" | "jobs.batch");
        let pod = parse(&new)?;
        let wanted = match template_at(request.old_object.as_deref(), path).filter(is_same_work) {
            Some(old) => parse(&old)?.metadata.annotations.remove(SUBMITTER),
            None => match self.namespaces.scope_of(request.namespace.as_deref().unwrap_or_default()).await? {
                Some(mapped) => self.submitter_of(request, &mapped, &pod).await?,
                None => None,
            },
        };
        let mut annotations = pod.metadata.annotations;
        if annotations.remove(SUBMITTER) == wanted {
            return Ok(None);
        }
        annotations.extend(wanted.map(|name| (SUBMITTER.to_owned(), name)));
        Ok(Some(match new["metadata"].is_object() {
            true => {
                json!([{ "op": "add", "path": format!("{path}/metadata/annotations"), "value": annotations }])
            }
            false => {
                json!([{ "op": "add", "path": format!("{path}/metadata"), "value": { "annotations": annotations } }])
            }
        }))
    }

    /// `None` if the whole namespace has one scope.
    async fn submitter_of(
        &self,
        request: &Request,
        mapped: &str,
        pod: &Object,
    ) -> Result<Option<String>, Error> {
        let Some(placeholder) = scope::placeholder(mapped).map_err(Error::Invalid)? else { return Ok(None) };
        let mut name = &request.user_info.username;
        if let Placeholder::Label(key) = placeholder
            && let Some(labelled) = pod.metadata.labels.get(key)
        {
            let namespace = request.namespace.as_deref().unwrap_or_default();
            let namespace =
                self.namespaces.api.get(&Kind::Namespace, "", namespace).await?.unwrap_or_default();
            let trusted = namespace.metadata.annotations.get(TRUSTED_ACCOUNTS);
            if trusted.is_some_and(|accounts| accounts.split(',').any(|account| account.trim() == name)) {
                name = labelled;
            }
        }
        scope::segment(name).map(Some).map_err(Error::Invalid)
    }

    /// Refuses a new pod or pod template whose stamp is wrong, as when `/stamp` is not registered.
    pub(super) async fn check(&self, request: &Request, mapped: &str, pod: &Object) -> Result<(), Error> {
        let is_stamped = request.kind().as_ref().and_then(template_path).is_some();
        if !is_stamped || is_controller(&request.user_info.username) {
            return Ok(());
        }
        match self.submitter_of(request, mapped, pod).await? {
            Some(name) if scope::submitter(pod) != Some(&name) => Err(Error::Invalid(format!(
                "the namespace has a scope for each user, but {SUBMITTER} was not set to {name}: apply \
                 submitters-webhook.yaml, or set webhook.submitters in the chart"
            ))),
            _ => Ok(()),
        }
    }
}
