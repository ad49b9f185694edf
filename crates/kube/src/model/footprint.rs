//! The part of an object that the cache keeps.

use quorate_base::values::kubernetes::is_dns_name;

use super::gpu_types::is_gpu;
use super::kind::Kind;
use super::marks::GangKind;
use super::object::{Object, Reference};
use super::placement::Placement;
use super::scope;
use super::usage::{Amounts, Usage};

/// The part of an object that decides its holds.
#[derive(Clone, PartialEq)]
pub(crate) struct Footprint {
    pub amounts: Amounts,
    /// Whether it is a pod without a node.
    pub is_unscheduled: bool,
    /// The queue whose marks a pod carries.
    pub gang: Option<GangKind>,
    pub submitter: Option<Box<str>>,
    /// The pod that owns a device claim.
    pub claimant: Option<Box<Reference>>,
    /// Only of a pod with GPUs, so that others can share their footprint.
    pub placement: Option<Box<Placement>>,
}

impl Footprint {
    pub(crate) fn new(kind: &Kind, object: &Object, amounts: Amounts) -> Self {
        let is_pod = *kind == Kind::Pod;
        Self {
            placement: (is_pod && amounts.keys().any(|name| is_gpu(name)))
                .then(|| Box::new(Placement::of(object))),
            amounts,
            is_unscheduled: is_pod && object.spec.node_name.is_empty(),
            gang: GangKind::of(object).filter(|_| is_pod),
            submitter: scope::submitter(object).map(Box::from),
            claimant: claimant(kind, object).map(Box::new),
        }
    }

    /// Its scope in a namespace with this mapping.
    pub(crate) fn scope(&self, mapped: &str) -> String {
        scope::resolve(mapped, self.submitter.as_deref())
    }

    pub(crate) fn of(kind: &Kind, object: &Object) -> Self {
        Self::new(kind, object, Usage::of(kind, object).amounts)
    }
}

/// The pod that owns a device claim.
pub(crate) fn claimant(kind: &Kind, claim: &Object) -> Option<Reference> {
    let owner = claim
        .controller()
        .filter(|it| *kind == Kind::ResourceClaim && it.kind == "Pod" && is_dns_name(&it.name))?;
    Some(Reference {
        kind: Kind::Pod,
        namespace: claim.metadata.namespace.clone(),
        name: owner.name.clone(),
        uid: owner.uid.clone(),
    })
}
