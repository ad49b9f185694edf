//! The kinds of objects, named `RESOURCE[.GROUP]` as in a `ResourceQuota`.

use std::sync::Arc;

use quorate_base::values::kubernetes::{RESOURCE_CLAIMS, is_dns_name};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    Namespace,
    Pod,
    /// A `PersistentVolumeClaim`.
    Claim,
    Service,
    ResourceClaim,
    /// A kind of which only the number of objects is counted.
    Other(Arc<str>),
}

impl Kind {
    /// The kinds that are watched without `--count`.
    pub(crate) const ALWAYS: [Self; 4] = [Self::Namespace, Self::Pod, Self::Claim, Self::Service];

    pub(crate) fn new(group: &str, plural: &str) -> Self {
        if group.is_empty() { Self::of_name(plural) } else { Self::of_name(&format!("{plural}.{group}")) }
    }

    /// `None` if the name is malformed.
    pub(crate) fn named(name: &str) -> Option<Self> {
        is_dns_name(name).then(|| Self::of_name(name))
    }

    pub(crate) fn of_name(name: &str) -> Self {
        let mut known = Self::ALWAYS.into_iter().chain([Self::ResourceClaim]);
        known.find(|kind| kind.name() == name).unwrap_or_else(|| Self::Other(name.into()))
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Namespace => "namespaces",
            Self::Pod => "pods",
            Self::Claim => "persistentvolumeclaims",
            Self::Service => "services",
            Self::ResourceClaim => RESOURCE_CLAIMS,
            Self::Other(name) => name,
        }
    }

    /// Its name in URLs.
    pub(crate) fn plural(&self) -> &str {
        self.name().split_once('.').map_or(self.name(), |(plural, _)| plural)
    }

    /// Empty for the core group.
    pub(crate) fn group(&self) -> &str {
        self.name().split_once('.').map_or("", |(_, group)| group)
    }

    pub(crate) fn is_metadata_only(&self) -> bool {
        matches!(self, Self::Other(_))
    }
}
