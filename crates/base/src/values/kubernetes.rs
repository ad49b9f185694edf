//! Resource names and quantities of Kubernetes, and what they are in a ledger. Names are those of a `ResourceQuota`.

pub mod selector;

use rust_decimal::{Decimal, RoundingStrategy};

use super::quantity::{Quantity, Target};
use super::unit::ratio;

pub const BYTES: &str = "B";
const OBJECTS: &str = "object";

/// Annotations of a pod, in bits per second.
pub const BANDWIDTHS: [&str; 2] = ["kubernetes.io/ingress-bandwidth", "kubernetes.io/egress-bandwidth"];

/// Stands between a storage class and a name that is counted for it.
pub const CLASS_SUFFIX: &str = ".storageclass.storage.k8s.io/";

/// Follows a device class of dynamic resource allocation.
pub const DEVICES_SUFFIX: &str = ".deviceclass.resource.k8s.io/devices";

pub const RESOURCE_CLAIMS: &str = "resourceclaims.resource.k8s.io";

/// The kinds that `quorate kube` counts without `--count`.
pub const DEFAULT_KINDS: [&str; 3] = ["pods", "persistentvolumeclaims", "services"];

/// The further kinds that are counted under their bare names, as well as under `count/`.
pub const LEGACY_COUNTS: [&str; 4] = ["configmaps", "replicationcontrollers", "resourcequotas", "secrets"];

/// The remaining namespaced kinds of the core group that can be watched.
const OTHER_CORE_KINDS: [&str; 5] = ["endpoints", "events", "limitranges", "podtemplates", "serviceaccounts"];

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
    let extended = name.strip_prefix("requests.").filter(|name| name.contains('/') && !name.contains('@'));
    let built_in = BUILT_IN.iter().find(|(known, _)| *known == name).map(|(_, resource)| *resource);
    [Some(name), extended, built_in].into_iter().flatten()
}

/// Whether a name has a form that the configuration of `quorate kube` may map to a resource.
pub fn is_counted(name: &str) -> bool {
    let last = name.split_once(CLASS_SUFFIX).map_or(name, |(_, name)| name);
    counted_kind(name).is_some()
        || !name.contains('@') && (last.starts_with("requests.") || last.starts_with("limits."))
}

/// The kind, as `RESOURCE[.GROUP]`, whose objects have usage under a name. `None` if no object can have any.
pub fn counted_kind(name: &str) -> Option<&str> {
    let (name, requirements) = selector::split(name)?;
    unscoped_kind(name).filter(|kind| requirements.iter().all(|requirement| requirement.kind() == *kind))
}

fn unscoped_kind(name: &str) -> Option<&str> {
    let has_bare_name = |kind: &str| DEFAULT_KINDS.contains(&kind) || LEGACY_COUNTS.contains(&kind);
    if let Some(kind) = name.strip_prefix("count/") {
        let may_exist = kind.contains('.') || has_bare_name(kind) || OTHER_CORE_KINDS.contains(&kind);
        return (may_exist && is_dns_name(kind)).then_some(kind);
    }
    let last = name.split_once(CLASS_SUFFIX).map_or(name, |(_, name)| name);
    match last {
        "requests.storage" | "persistentvolumeclaims" => Some("persistentvolumeclaims"),
        _ if last != name => None,
        "services.loadbalancers" | "services.nodeports" => Some("services"),
        _ if has_bare_name(name) => Some(name),
        _ if name.ends_with(DEVICES_SUFFIX) => Some(RESOURCE_CLAIMS),
        _ if BANDWIDTHS.contains(&name) => Some("pods"),
        _ => {
            let resource = name.strip_prefix("requests.").or_else(|| name.strip_prefix("limits."))?;
            let is_standard = ["cpu", "memory", "ephemeral-storage"].contains(&resource);
            (is_standard || resource.starts_with("hugepages-") || resource.contains('/')).then_some("pods")
        }
    }
}

/// Whether a text has the characters of a DNS subdomain, as the names of kinds and classes do.
pub fn is_dns_name(text: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    text.split('.').all(|label| !label.is_empty() && label.bytes().all(is_allowed))
}

/// The unit of a resource's quantities in Kubernetes, and their decimals.
pub fn unit(name: &str) -> (&'static str, u32) {
    let name = name.split_once('@').map_or(name, |(name, _)| name);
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
    in_unit(amount, suffix, target)
}

/// A quantity with a suffix in the unit of a resource, rounded up to the byte and to the resource's decimals. For
/// imports, where [`Quantity::convert`] finds no exact amount: `2.7Gi`, which an API server prints as `2899102924800m`.
pub fn rounded_up(text: &str, target: Target<'_>) -> Option<Decimal> {
    let parsed = Quantity::parse(text).ok().filter(|parsed| parsed.has_suffix() && !text.starts_with('-'))?;
    let exact =
        |unit| Decimal::from_str_exact(&parsed.convert(Target { unit, decimals: 18, ..target }).ok()?).ok();
    match ratio(BYTES, target.unit) {
        Ok(_) => in_unit(exact(BYTES).or_else(|| quantity(text))?.ceil(), BYTES, target),
        Err(_) => in_unit(exact(target.unit)?, "", target),
    }
}

fn in_unit(amount: Decimal, suffix: &str, target: Target<'_>) -> Option<Decimal> {
    let ratio = ratio(suffix, target.unit).ok()?;
    let (over, under) = (u64::try_from(ratio.over).ok()?, u64::try_from(ratio.under).ok()?);
    let exact = amount.checked_mul(over.into())?.checked_div(under.into())?;
    Some(exact.round_dp_with_strategy(target.decimals, RoundingStrategy::AwayFromZero).normalize())
}
