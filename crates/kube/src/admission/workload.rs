//! `/warn` tells the author of a workload what its pods will meet, since their answers go to the controller. It refuses
//! a new workload whose pods would all be refused, or would be charged to the wrong scope.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize as _;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::requests::missing_requests;
use super::review::{Request, Review, refusal, reviewed};
use super::submitter::Submitters;
use super::uncounted::DeviceWarnings;
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::marks::QUEUE;
use crate::model::object::{Object, nested};
use crate::model::scope;

pub(crate) struct WorkloadCheck {
    pub needs_requests: bool,
    pub devices: Arc<DeviceWarnings>,
    pub submitters: Arc<Submitters>,
}

impl WorkloadCheck {
    /// Checks the pod templates of a workload of any kind. It admits the workload if a check cannot be made.
    pub(super) async fn review(
        &self,
        Review { request }: Review,
        timeout: Duration,
    ) -> serde_json::Result<Value> {
        let workload: Value = serde_json::from_str(request.object.as_deref().map_or("null", RawValue::get))?;
        let (namespace, deadline) =
            (request.namespace.as_deref().unwrap_or_default(), Instant::now() + timeout / 2);
        let templates = nested(&workload).filter(|it| it["spec"]["containers"].is_array());
        let pods: Vec<_> = templates.filter_map(|it| Object::deserialize(it).ok()).collect();
        // The label of a Job queues its pods.
        let label = nested(&workload).find_map(|it| it["labels"][QUEUE].as_str());
        let mut warnings = BTreeSet::new();
        for mut pod in pods {
            pod.metadata.labels.extend(label.map(|value| (QUEUE.to_owned(), value.to_owned())));
            if request.old_object.is_none()
                && let Ok(Err(Error::Invalid(problem))) =
                    timeout_at(deadline, Box::pin(self.check(&request, namespace, &pod))).await
            {
                return Ok(reviewed(request.uid, refusal(403, "Forbidden", &problem)));
            }
            warnings.extend(self.devices.of_object(namespace, &Kind::Pod, &pod, deadline).await);
        }
        Ok(reviewed(request.uid, json!({ "allowed": true, "warnings": warnings })))
    }

    async fn check(&self, request: &Request, namespace: &str, pod: &Object) -> Result<(), Error> {
        let Some(mapped) = self.devices.namespaces.scope_of(namespace).await? else { return Ok(()) };
        self.submitters.check(request, &mapped, pod).await?;
        let (devices, scope) = (&self.devices, scope::resolve(&mapped, scope::submitter(pod)));
        devices.check_gpus(&scope, &Kind::Pod, pod).await?;
        if self.needs_requests
            && let Some(problem) = missing_requests(&devices.client, &devices.catalog, &scope, pod).await?
        {
            // A LimitRange may add the requests to the pods.
            let (kind, mut has_defaults) = (Kind::of_name("limitranges"), false);
            devices.namespaces.api.list(&kind, Some(namespace), "", |_| has_defaults = true).await?;
            if !has_defaults {
                return Err(Error::Invalid(problem));
            }
        }
        Ok(())
    }
}
