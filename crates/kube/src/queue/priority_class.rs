//! PriorityClasses: the priority that one gives a Job in the queue, and the class of preemptible pods.

use kube::api::{DynamicObject, ListParams};
use serde_json::{Value, json};

use crate::api::client::{Api, Lookup};
use crate::api::permissions::{PREEMPTIBLE_CLASS, PRIORITY_CLASSES, Permissions};
use crate::common::error::Error;
use crate::model::kind::Kind;
use crate::model::object::Object;

/// The value of a class above that of the cluster's default class, so that ordinary work keeps the priority 0.
pub(super) async fn priority_of_class(api: &Api, name: &str) -> kube::Result<Option<i32>> {
    let resource = api.resource(&Kind::of_name(PRIORITY_CLASSES));
    let classes =
        kube::Api::<DynamicObject>::all_with(api.client(), &resource).list(&ListParams::default()).await?;
    let value = |class: &DynamicObject| i32::try_from(class.data["value"].as_i64()?).ok();
    let usual = classes.iter().filter(|class| class.data["globalDefault"] == true).filter_map(value).min();
    let named = classes.iter().find(|class| class.metadata.name.as_deref() == Some(name)).and_then(value);
    Ok(named.map(|named| named.saturating_sub(usual.unwrap_or(0))))
}

/// The patch that lets the scheduler clear a node of a preemptible pod, if the operator has created the class for it.
/// Reclaim frees quota, which may lie on several nodes. `spec` is the path of the pod's spec, or the template's.
pub(super) async fn preemptible_class(
    api: &Api,
    permissions: &Permissions,
    pod: &Object,
    spec: &str,
) -> Result<Vec<Value>, Error> {
    if !pod.spec.priority_class_name.is_empty() || !permissions.may_get(PRIORITY_CLASSES) {
        return Ok(Vec::new());
    }
    let Lookup::Found(class) = api.look_up(&Kind::of_name(PRIORITY_CLASSES), None, PREEMPTIBLE_CLASS).await?
    else {
        return Ok(Vec::new());
    };
    let mut fields = vec![("priorityClassName", json!(PREEMPTIBLE_CLASS))];
    // The API server has resolved these two for a pod already.
    if spec == "/spec" {
        fields.extend([
            ("priority", class["value"].clone()),
            ("preemptionPolicy", class["preemptionPolicy"].clone()),
        ]);
    }
    let add = |(name, value): (&str, Value)| json!({ "op": "add", "path": format!("{spec}/{name}"), "value": value });
    Ok(fields.into_iter().map(add).collect())
}
