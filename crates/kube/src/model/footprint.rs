//! The part of an object that the cache keeps.

use quorate_base::values::kubernetes::is_dns_name;

use super::gpu_types::gpus;
use super::kind::Kind;
use super::marks::GangKind;
use super::object::{Object, Reference};
use super::placement::Placement;
use super::usage::{Amounts, Usage};

/// The part of an object that decides its holds.
#[derive(Clone, PartialEq)]
pub(crate) struct Footprint {
    pub amounts: Amounts,
    /// Whether it is a pod without a node.
    pub is_unscheduled: bool,
    /// The queue whose marks a pod carries.
    pub gang: Option<GangKind>,
    /// The pod that owns a device claim.
    pub claimant: Option<Box<Reference>>,
    /// Only of a pod with GPUs, so that others can share their footprint.
    pub placement: Option<Box<Placement>>,
}

impl Footprint {
    pub(crate) fn new(kind: &Kind, object: &Object, amounts: Amounts) -> Self {
        let is_pod = *kind == Kind::Pod;
        Self {
            placement: (is_pod && !gpus(&amounts).is_zero()).then(|| Box::new(Placement::of(object))),
            amounts,
            is_unscheduled: is_pod && object.spec.node_name.is_empty(),
            gang: GangKind::of(object).filter(|_| is_pod),
            claimant: claimant(kind, object).map(Box::new),
        }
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
