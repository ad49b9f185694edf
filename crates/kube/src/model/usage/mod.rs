//! The amounts that an object takes, under the names and in the units of a `ResourceQuota`.

pub(crate) mod pod;
pub(crate) mod scopes;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::values::kubernetes;
use quorate_base::values::kubernetes::{CLASS_SUFFIX, DEVICES_SUFFIX, LEGACY_COUNTS};
use rust_decimal::Decimal;

use crate::model::kind::Kind;
use crate::model::object::{Object, Spec, Texts};

const STORAGE: &str = "requests.storage";

/// The most devices that Kubernetes allocates to one claim.
const ALL_DEVICES: u64 = 32;

pub(crate) type Amounts = BTreeMap<String, Decimal>;

#[derive(Default)]
pub(crate) struct Usage {
    /// None is 0. The markers of [`scopes`] are among them.
    pub amounts: Amounts,
    /// Quantities that were left out, and why.
    pub problems: Vec<String>,
}

impl Usage {
    pub(crate) fn of(kind: &Kind, object: &Object) -> Self {
        let mut usage = Self::default();
        usage.amounts = match kind {
            Kind::Namespace => return usage,
            Kind::Pod if !object.has_finished() && object.grace_left() != Some(Duration::ZERO) => {
                usage.pod(object)
            }
            Kind::Claim => usage.claim(object),
            Kind::Service => service(&object.spec),
            Kind::ResourceClaim => devices(&object.spec),
            _ if LEGACY_COUNTS.contains(&kind.name()) => {
                Amounts::from([(kind.name().to_owned(), Decimal::ONE)])
            }
            Kind::Pod | Kind::Other(_) => Amounts::new(),
        };
        // Unlike `pods`, `count/pods` includes those that have ended.
        usage.amounts.insert(format!("count/{}", kind.name()), Decimal::ONE);
        usage.amounts.extend(scopes::markers(kind, object));
        usage.amounts.retain(|_, amount| !amount.is_zero());
        usage
    }

    fn claim(&mut self, claim: &Object) -> Amounts {
        let mut size = Decimal::ZERO;
        for sizes in [&claim.spec.resources.requests, &claim.status.allocated_resources] {
            if let Some(text) = sizes.get("storage") {
                size = size.max(self.quantity(STORAGE, text).ceil());
            }
        }
        let class = claim.metadata.annotations.get("volume.beta.kubernetes.io/storage-class");
        let class = class.or(claim.spec.storage_class_name.as_ref()).filter(|class| !class.is_empty());
        let mut total = Amounts::new();
        for (name, amount) in [(STORAGE, size), ("persistentvolumeclaims", Decimal::ONE)] {
            total.insert(name.to_owned(), amount);
            if let Some(class) = class {
                total.insert(format!("{class}{CLASS_SUFFIX}{name}"), amount);
            }
        }
        total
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

/// The worst case: of a request's alternatives, the largest of each class.
pub(crate) fn devices(spec: &Spec) -> Amounts {
    let mut total = Amounts::new();
    for request in spec.devices.requests.iter().flatten() {
        let mut worst = Amounts::new();
        for choice in request.first_available.iter().chain(request.exactly.as_deref()).chain([request]) {
            let count = match choice.allocation_mode.as_str() {
                "ExactCount" => choice.count,
                "All" => ALL_DEVICES,
                _ => continue,
            };
            let name = format!("{}{DEVICES_SUFFIX}", choice.device_class_name);
            raise(&mut worst, Amounts::from([(name, count.into())]));
        }
        add(&mut total, worst);
    }
    total
}

/// The part of a pod's usage that lasts as long as the object.
pub(crate) fn ended(usage: &Amounts) -> Amounts {
    let mut rest = usage.clone();
    rest.retain(|name, _| name.starts_with("count/") || name.starts_with(scopes::MARK));
    rest
}

pub(crate) fn add(total: &mut Amounts, more: Amounts) {
    for (name, amount) in more {
        *total.entry(name).or_default() += amount;
    }
}

pub(crate) fn raise(peak: &mut Amounts, other: Amounts) {
    for (name, amount) in other {
        let most = peak.entry(name).or_default();
        *most = amount.max(*most);
    }
}

/// The amounts by which `new` exceeds `old`.
pub(crate) fn growth(old: &Amounts, new: &Amounts) -> Amounts {
    let mut more = new.clone();
    more.retain(|name, amount| {
        *amount -= old.get(name).copied().unwrap_or_default();
        *amount > Decimal::ZERO
    });
    more
}
