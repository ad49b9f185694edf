//! The pods of a gang: their marks, and the part of their usage that the gang's holds cover.

use quorate_base::values::kubernetes::is_dns_name;

use super::kind::Kind;
use super::object::{Object, Reference};
use super::usage::{self, Amounts};
use crate::Kube;
use crate::common::error::Error;

/// A label, for selectors.
pub(crate) const JOB_UID: &str = "quorate.io/job-uid";
/// An annotation, since a name can be too long for a label.
pub(crate) const JOB_NAME: &str = "quorate.io/job-name";
/// The label of a pod that queues by itself. It is both the name and the uid of its gang.
pub(crate) const GANG: &str = "quorate.io/gang";
const MAX_NAME_BYTES: usize = 253;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Flavor {
    Jobs,
    Pods,
}

impl Flavor {
    pub(crate) fn of(pod: &Object) -> Option<Self> {
        [Self::Jobs, Self::Pods].into_iter().find(|flavor| flavor.gang_of("", pod).is_some())
    }

    /// The start of its consumer and its keys.
    pub(crate) fn family(self) -> &'static str {
        match self {
            Self::Jobs => "kube-jobs",
            Self::Pods => "kube-pods",
        }
    }

    /// The label of its pods and Leases.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Jobs => JOB_UID,
            Self::Pods => GANG,
        }
    }

    pub(crate) fn id(self, namespace: &str, name: &str, uid: &str) -> Reference {
        let kind = match self {
            Self::Jobs => Kind::new("batch", "jobs"),
            Self::Pods => Kind::Pod,
        };
        Reference { kind, namespace: namespace.to_owned(), name: name.to_owned(), uid: uid.to_owned() }
    }

    /// The gang that a pod claims to be in. Its marks go into URLs, so malformed ones make it a plain pod.
    pub(crate) fn gang_of(self, namespace: &str, pod: &Object) -> Option<Reference> {
        pod.spec.containers.as_ref()?;
        let uid = pod.metadata.labels.get(self.label())?;
        let name = match self {
            Self::Jobs => pod.metadata.annotations.get(JOB_NAME)?,
            Self::Pods => Self::Jobs.gang_of(namespace, pod).is_none().then_some(uid)?,
        };
        (is_dns_name(uid) && is_dns_name(name) && name.len() <= MAX_NAME_BYTES)
            .then(|| self.id(namespace, name, uid))
    }
}

/// The ledger's amounts that `count` pods of one size take from a gang's hold.
pub(crate) fn share(kube: &Kube, size: &Amounts, count: usize) -> Result<Amounts, Error> {
    let convert = |usage: &Amounts| kube.catalog.convert(usage).map_err(Error::Invalid);
    let mut share = usage::growth(&convert(&usage::ended(size))?, &convert(size)?);
    share.retain(|_, amount| {
        *amount = amount.saturating_mul(count.into());
        !amount.is_zero()
    });
    Ok(share)
}
