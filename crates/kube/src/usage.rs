//! The amounts that an object takes, under the names and in the units of a `ResourceQuota`.

use std::collections::BTreeMap;

use quorate_base::values::kubernetes;
use quorate_base::values::kubernetes::{BANDWIDTHS, CLASS_SUFFIX};
use rust_decimal::Decimal;

use super::object::{Container, Kind, Object, Resources, Spec, Texts};

const STORAGE: &str = "requests.storage";

pub(super) type Amounts = BTreeMap<String, Decimal>;

#[derive(Default)]
pub(super) struct Usage {
    /// None is 0.
    pub amounts: Amounts,
    /// Quantities that were left out, and why.
    pub problems: Vec<String>,
}

impl Usage {
    pub(super) fn of(kind: Kind, object: &Object) -> Self {
        let mut usage = Self::default();
        usage.amounts = match kind {
            Kind::Pod if !object.has_finished() => usage.pod(object),
            Kind::Claim => usage.claim(object),
            Kind::Service => service(&object.spec),
            Kind::Pod => Amounts::new(),
            Kind::Namespace => return usage,
        };
        // Unlike `pods`, `count/pods` includes those that have finished.
        usage.amounts.insert(format!("count/{}", kind.plural()), Decimal::ONE);
        usage.amounts.retain(|_, amount| !amount.is_zero());
        usage
    }

    fn pod(&mut self, pod: &Object) -> Amounts {
        let (mut total, mut peak) = (Amounts::new(), Amounts::new());
        for container in &pod.spec.init_containers {
            let mut own = self.container(container, &pod.status.init_container_statuses);
            if container.restart_policy == "Always" {
                add(&mut total, own);
            } else {
                // It runs beside the sidecars before it.
                add(&mut own, total.clone());
                raise(&mut peak, own);
            }
        }
        for container in pod.spec.containers.iter().flatten() {
            add(&mut total, self.container(container, &pod.status.container_statuses));
        }
        raise(&mut total, peak);
        total.append(&mut self.resources(&pod.spec.resources));
        add(&mut total, self.read("requests", &pod.spec.overhead));
        let mut on_limits = self.read("limits", &pod.spec.overhead);
        on_limits.retain(|name, _| total.contains_key(name));
        add(&mut total, on_limits);
        for name in BANDWIDTHS {
            if let Some(text) = pod.metadata.annotations.get(name) {
                total.insert(name.to_owned(), self.quantity(name, text));
            }
        }
        total.insert(Kind::Pod.plural().to_owned(), Decimal::ONE);
        total
    }

    /// A container that is resized down keeps what it has until its status follows.
    fn container(&mut self, container: &Container, statuses: &[Container]) -> Amounts {
        let mut own = self.read("requests", &container.resources.limits);
        own.append(&mut self.resources(&container.resources));
        if let Some(status) = statuses.iter().find(|status| status.name == container.name) {
            raise(&mut own, self.resources(&status.resources));
            raise(&mut own, self.read("requests", &status.allocated_resources));
        }
        own
    }

    fn claim(&mut self, claim: &Object) -> Amounts {
        let mut size = Decimal::ZERO;
        for sizes in [&claim.spec.resources.requests, &claim.status.allocated_resources] {
            if let Some(text) = sizes.get("storage") {
                size = size.max(self.quantity(STORAGE, text));
            }
        }
        let class = claim.metadata.annotations.get("volume.beta.kubernetes.io/storage-class");
        let class = class.or(claim.spec.storage_class_name.as_ref()).filter(|class| !class.is_empty());
        let mut total = Amounts::new();
        for (name, amount) in [(STORAGE, size), (Kind::Claim.plural(), Decimal::ONE)] {
            total.insert(name.to_owned(), amount);
            if let Some(class) = class {
                total.insert(format!("{class}{CLASS_SUFFIX}{name}"), amount);
            }
        }
        total
    }

    fn resources(&mut self, resources: &Resources) -> Amounts {
        let mut both = self.read("requests", &resources.requests);
        both.append(&mut self.read("limits", &resources.limits));
        both
    }

    fn read(&mut self, prefix: &str, quantities: &Texts) -> Amounts {
        let mut amounts = Amounts::new();
        for (name, text) in quantities {
            amounts.insert(format!("{prefix}.{name}"), self.quantity(name, text));
        }
        amounts
    }

    fn quantity(&mut self, name: &str, text: &str) -> Decimal {
        kubernetes::quantity(text).unwrap_or_else(|| {
            self.problems.push(format!("{name}: \"{text:.64}\" is not a quantity from 0 to 2^63, like 10M"));
            Decimal::ZERO
        })
    }
}

fn service(spec: &Spec) -> Amounts {
    let is_balancer = spec.service_type == "LoadBalancer";
    let allocates = spec.service_type == "NodePort"
        || is_balancer && spec.allocate_load_balancer_node_ports != Some(false);
    let node_ports = spec.ports.iter().filter(|port| allocates || is_balancer && port.node_port != 0).count();
    let counts = [
        ("services", 1),
        ("services.loadbalancers", usize::from(is_balancer)),
        ("services.nodeports", node_ports),
    ];
    counts.into_iter().map(|(name, count)| (name.to_owned(), count.into())).collect()
}

fn add(total: &mut Amounts, more: Amounts) {
    for (name, amount) in more {
        *total.entry(name).or_default() += amount;
    }
}

fn raise(peak: &mut Amounts, other: Amounts) {
    for (name, amount) in other {
        let most = peak.entry(name).or_default();
        *most = amount.max(*most);
    }
}

/// The amounts by which `new` exceeds `old`.
pub(super) fn growth(old: &Amounts, new: &Amounts) -> Amounts {
    let mut more = new.clone();
    more.retain(|name, amount| {
        *amount -= old.get(name).copied().unwrap_or_default();
        *amount > Decimal::ZERO
    });
    more
}
