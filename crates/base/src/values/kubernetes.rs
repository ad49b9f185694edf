//! Resource names and quantities of Kubernetes, and what they are in a ledger. Names are those of a `ResourceQuota`.

use rust_decimal::{Decimal, RoundingStrategy};

use super::quantity::{Quantity, Target};
use super::unit::ratio;

pub const BYTES: &str = "B";
const OBJECTS: &str = "object";

/// Annotations of a pod, in bits per second.
pub const BANDWIDTHS: [&str; 2] = ["kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth"];

/// The built-in resources that stand for those of Kubernetes.
const BUILT_IN: [(&str, &str); 6] = [
    ("requests.cpu", "vcpus"),
    ("requests.memory", "memory_gb"),
    ("requests.storage", "storage_gb"),
    ("requests.nvidia.com/gpu", "concurrent_gpus"),
    ("persistentvolumeclaims", "volumes"),
    ("services.loadbalancers", "load_balancers"),
];

/// The resources that may stand for a name, in order of precedence.
pub fn resources(name: &str) -> impl Iterator<Item = &str> {
    let extended = name.strip_prefix("requests.").filter(|name| name.contains('/'));
    let built_in = BUILT_IN.iter().find(|(known, _)| *known == name).map(|(_, resource)| *resource);
    [Some(name), extended, built_in].into_iter().flatten()
}

/// The unit of a resource's quantities in Kubernetes, and their decimals.
pub fn unit(name: &str) -> (&'static str, u32) {
    let last = name.rsplit('/').next().unwrap_or(name);
    match last.strip_prefix("requests.").or_else(|| last.strip_prefix("limits.")) {
        Some("cpu") => ("vCPU", 3),
        Some("memory" | "storage" | "ephemeral-storage") => (BYTES, 0),
        Some(pages) if pages.starts_with("hugepages-") => (BYTES, 0),
        _ => (OBJECTS, 0),
    }
}

/// A quantity from 0 to 2^63 - 1. Its suffix is a plain factor, whatever is counted.
pub fn quantity(text: &str) -> Option<Decimal> {
    let target =
        Target { resource: "", unit: if text.ends_with('i') { BYTES } else { OBJECTS }, decimals: 18 };
    let plain = Quantity::parse(text).ok()?.convert(target).ok()?;
    let range = Decimal::ZERO..=Decimal::from(i64::MAX);
    Decimal::from_str_exact(&plain).ok().filter(|amount| range.contains(amount))
}

/// An amount of `name` in the unit of a resource, rounded up. `None` if the unit does not suit it.
pub fn convert(name: &str, amount: Decimal, target: Target<'_>) -> Option<Decimal> {
    let suffix = match unit(name).0 {
        BYTES => BYTES,
        _ if BANDWIDTHS.contains(&name) && target.unit != OBJECTS => "bit/s",
        _ => "",
    };
    let ratio = ratio(suffix, target.unit).ok()?;
    let (over, under) = (u64::try_from(ratio.over).ok()?, u64::try_from(ratio.under).ok()?);
    let exact = amount.checked_mul(over.into())?.checked_div(under.into())?;
    Some(exact.round_dp_with_strategy(target.decimals, RoundingStrategy::AwayFromZero).normalize())
}
