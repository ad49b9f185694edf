//! A pod's effective requests and limits.

use quorate_base::values::kubernetes::BANDWIDTHS;
use rust_decimal::Decimal;

use super::{Amounts, Usage, add, growth, raise, scopes};
use crate::model::gpu_types::gpus;
use crate::model::kind::Kind;
use crate::model::object::{Container, Object, Resources};

/// A `ResourceQuota` on one of these requires it of every container.
const REQUIRED: [&str; 4] = ["limits.cpu", "limits.memory", "requests.cpu", "requests.memory"];

impl Usage {
    pub(super) fn pod(&mut self, pod: &Object) -> Amounts {
        let (mut total, mut peak) = (Amounts::new(), Amounts::new());
        for container in &pod.spec.init_containers {
            let mut own = self.container(pod, container);
            if container.restart_policy == "Always" {
                add(&mut total, own);
            } else {
                // An init container runs beside the sidecars before it.
                add(&mut own, total.clone());
                raise(&mut peak, own);
            }
        }
        for container in pod.spec.containers.iter().flatten() {
            add(&mut total, self.container(pod, container));
        }
        raise(&mut total, peak);
        total.append(&mut self.resources(&pod.spec.resources));
        // The API server defaults the requests of a pod so, but not those of a template.
        for (name, limit) in self.read("requests", &pod.spec.resources.limits) {
            total.entry(name).or_insert(limit);
        }
        total.append(&mut self.resizing(pod));
        add(&mut total, self.read("requests", &pod.spec.overhead));
        let mut on_limits = self.read("limits", &pod.spec.overhead);
        on_limits.retain(|name, _| total.get(name).is_some_and(|limit| !limit.is_zero()));
        add(&mut total, on_limits);
        for name in BANDWIDTHS {
            if let Some(text) = pod.metadata.annotations.get(name) {
                total.insert(name.to_owned(), self.quantity(name, text));
            }
        }
        if !gpus(&total).is_zero() {
            total.append(&mut scopes::of_selector(&pod.spec.node_selector));
        }
        total.insert(Kind::Pod.name().to_owned(), Decimal::ONE);
        total
    }

    /// Pod-level resources, by the same rule as a container's. The status includes the overhead.
    fn resizing(&mut self, pod: &Object) -> Amounts {
        let (desired, mut actual) =
            (self.resources(&pod.spec.resources), self.resources(&pod.status.resources));
        raise(&mut actual, self.read("requests", &pod.status.allocated_resources));
        for side in ["requests", "limits"] {
            actual = growth(&self.read(side, &pod.spec.overhead), &actual);
        }
        actual.retain(|name, _| desired.contains_key(name));
        if !is_resize_infeasible(pod) {
            raise(&mut actual, desired);
        }
        actual
    }

    /// During a resize: the largest of the desired, the allocated and the actual resources.
    fn container(&mut self, pod: &Object, container: &Container) -> Amounts {
        let mut own = self.read("requests", &container.resources.limits);
        own.append(&mut self.resources(&container.resources));
        let mut statuses = pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
        if let Some(status) = statuses.find(|status| status.name == container.name) {
            if !status.resources.is_empty() && is_resize_infeasible(pod) {
                own.clear();
            }
            raise(&mut own, self.resources(&status.resources));
            raise(&mut own, self.read("requests", &status.allocated_resources));
        }
        own
    }

    fn resources(&mut self, resources: &Resources) -> Amounts {
        let mut both = self.read("requests", &resources.requests);
        both.append(&mut self.read("limits", &resources.limits));
        both
    }
}

/// A verdict on an earlier generation is ignored: the resize since then may be feasible.
fn is_resize_infeasible(pod: &Object) -> bool {
    pod.status.conditions.iter().any(|condition| {
        condition.kind == "PodResizePending"
            && condition.reason == "Infeasible"
            && condition.observed_generation.is_none_or(|observed| observed >= pod.metadata.generation)
    })
}

/// The required names that some containers leave out, each with those containers. Pod-level resources exempt a pod.
pub(crate) fn unspecified(pod: &Object) -> Vec<(&'static str, Vec<&str>)> {
    if !pod.spec.resources.is_empty() {
        return Vec::new();
    }
    let lacking = |name: &'static str| {
        let (side, resource) = name.split_once('.')?;
        let containers = pod.spec.all_containers().filter(|Container { resources, .. }| {
            // A limit is the default of its request, which a template does not show yet.
            !resources.limits.contains_key(resource)
                && (side == "limits" || !resources.requests.contains_key(resource))
        });
        let mut names: Vec<_> = containers.map(|container| container.name.as_str()).collect();
        names.sort_unstable();
        (!names.is_empty()).then_some((name, names))
    };
    REQUIRED.into_iter().filter_map(lacking).collect()
}
