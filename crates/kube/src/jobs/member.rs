//! The pods of a gang: their marks, and the part of their usage that the gang's hold covers.

use quorate_base::values::kubernetes::is_dns_name;

use super::gang_id;
use crate::object::{Kind, Object, Reference};
use crate::usage::{self, Amounts, Usage};
use crate::{Error, Kube};

/// A label, for selectors.
pub(super) const JOB_UID: &str = "quorate.io/job-uid";
/// An annotation, since a name can be too long for a label.
pub(super) const JOB_NAME: &str = "quorate.io/job-name";
const MAX_NAME_BYTES: usize = 253;

/// The gang that a pod claims to be in. Its marks go into URLs, so malformed ones make it a plain pod.
pub(super) fn gang_of(namespace: &str, pod: &Object) -> Option<Reference> {
    pod.spec.containers.as_ref()?;
    let (uid, name) = (pod.metadata.labels.get(JOB_UID)?, pod.metadata.annotations.get(JOB_NAME)?);
    (is_dns_name(uid) && is_dns_name(name) && name.len() <= MAX_NAME_BYTES)
        .then(|| gang_id(namespace, name, uid))
}

pub(crate) fn is_member(pod: &Object) -> bool {
    gang_of("", pod).is_some()
}

/// The usage of a pod or a template, under the names of Kubernetes.
pub(super) fn size(pod: &Object) -> Result<Amounts, Error> {
    let Usage { amounts, mut problems } = Usage::of(&Kind::Pod, pod);
    problems.pop().map_or(Ok(amounts), |problem| Err(Error::Invalid(problem)))
}

/// The ledger's amounts that `count` pods of one size take from a gang's hold.
pub(super) fn share(kube: &Kube, size: &Amounts, count: usize) -> Result<Amounts, Error> {
    let convert = |usage: &Amounts| kube.catalog.convert(usage).map_err(Error::Invalid);
    let mut share = usage::growth(&convert(&usage::ended(size))?, &convert(size)?);
    share.retain(|_, amount| {
        *amount = amount.saturating_mul(count.into());
        !amount.is_zero()
    });
    Ok(share)
}
