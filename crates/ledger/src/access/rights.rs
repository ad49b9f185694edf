//! What a principal may do where.

use std::sync::Arc;

use super::{Permission, Permissions, permission_denied};
use crate::{Path, Rejection, Revision};

/// The sum of a principal's grants, at one revision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rights {
    pub(crate) top: Permissions,
    /// Ascending, each path once.
    pub(crate) subtrees: Vec<(Path, Permissions)>,
    /// Those of them whose path another scope may have had, with the revision at which they came there.
    pub(crate) arrivals: Vec<(Path, Revision)>,
    /// Its name, unless it is an API key or anonymous.
    pub(crate) subject: Option<Arc<str>>,
    /// The grants of `refund` below the top.
    pub(crate) refunds: Vec<(Path, Refunder)>,
}

/// The kinds of roles with `refund`, which reach differently far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refunder {
    Admin,
    Accountant,
    Custom,
}

fn is_within(path: &str, top: &Path) -> bool {
    path.strip_prefix(top.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

impl Rights {
    /// Everything, everywhere.
    pub const ALL: Self = Self {
        top: Permissions::ALL,
        subtrees: Vec::new(),
        arrivals: Vec::new(),
        subject: None,
        refunds: Vec::new(),
    };

    pub(crate) fn add(&mut self, scope: Option<&Path>, permissions: Permissions) {
        let Some(scope) = scope else { return self.top = self.top.with(permissions) };
        match self.subtrees.binary_search_by(|(path, _)| path.cmp(scope)) {
            Ok(at) => self.subtrees[at].1 = self.subtrees[at].1.with(permissions),
            Err(at) => self.subtrees.insert(at, (scope.clone(), permissions)),
        }
    }

    /// The permissions everywhere.
    #[inline]
    pub fn top(&self) -> Permissions {
        self.top
    }

    /// Each subtree with a grant, and what is granted there.
    pub fn subtrees(&self) -> &[(Path, Permissions)] {
        &self.subtrees
    }

    /// The permissions at a path, whether there is such a scope or not; "" is the top.
    #[inline]
    pub fn at(&self, path: &str) -> Permissions {
        let covering = self.subtrees.iter().filter(|(top, _)| is_within(path, top));
        covering.fold(self.top, |sum, (_, permissions)| sum.with(*permissions))
    }

    /// The permissions that it has somewhere.
    pub fn anywhere(&self) -> Permissions {
        self.subtrees.iter().fold(self.top, |sum, (_, permissions)| sum.with(*permissions))
    }

    /// Whether it sees less than everything.
    #[inline]
    pub fn is_confined(&self) -> bool {
        self.top.is_empty()
    }

    /// Whether a scope exists for it.
    #[inline]
    pub fn sees(&self, path: &str) -> bool {
        !self.at(path).is_empty()
    }

    /// Whether a scope lies above one that it sees, so that it knows the name.
    pub fn is_below(&self, path: &str) -> bool {
        let rest =
            |(top, _): &'_ (Path, _)| top.as_str().strip_prefix(path).map(|rest| rest.starts_with('/'));
        self.subtrees.iter().any(|subtree| rest(subtree) == Some(true))
    }

    /// Only the grants that have one of these permissions.
    #[must_use]
    pub fn narrowed(&self, wanted: Permissions) -> Self {
        let mut subtrees = self.subtrees.clone();
        subtrees.retain(|(_, permissions)| permissions.has_any(wanted));
        let top = if self.top.has_any(wanted) { self.top } else { Permissions::default() };
        Self { top, subtrees, arrivals: self.arrivals.clone(), ..Self::default() }
    }

    /// The subtrees that came to their paths after a revision: what was there then is not theirs.
    pub fn arrived_after(&self, revision: Revision) -> impl Iterator<Item = &Path> {
        self.arrivals.iter().filter(move |(_, arrived)| *arrived > revision).map(|(path, _)| path)
    }

    /// The revision since which no other scope has been at the path of one of the subtrees.
    pub fn last_arrival(&self) -> Revision {
        self.arrivals.iter().map(|(_, arrived)| *arrived).max().unwrap_or(0)
    }

    /// Without those subtrees; `None` if there are none.
    pub fn as_of(&self, revision: Revision) -> Option<Self> {
        self.arrived_after(revision).next()?;
        let mut subtrees = self.subtrees.clone();
        subtrees.retain(|(path, _)| self.arrived_after(revision).all(|later| later != path));
        Some(Self { top: self.top, subtrees, ..Self::default() })
    }

    /// The topmost subtrees.
    pub fn roots(&self) -> impl Iterator<Item = &Path> {
        let is_granted = |path: Path| self.subtrees.binary_search_by(|(other, _)| other.cmp(&path)).is_ok();
        let paths = self.subtrees.iter().map(|(path, _)| path);
        paths.filter(move |path| !std::iter::successors(path.parent(), Path::parent).any(is_granted))
    }

    /// Refuses unless it has a permission at a scope, or at the top. What it does not see is not there for it.
    #[inline]
    pub fn require(&self, permission: Permission, scope: Option<&Path>) -> Result<(), Rejection> {
        let permissions = scope.map_or(self.top, |path| self.at(path.as_str()));
        match scope {
            _ if permissions.has(permission) => Ok(()),
            Some(path) if permissions.is_empty() => Err(Rejection::UnknownScopes(vec![path.clone()])),
            _ => Err(lacks(permission, scope)),
        }
    }

    /// Whether it may change the labels or the quotas of a scope: from above, or as its own limit.
    pub fn may_change(&self, permission: Permission, path: &str) -> bool {
        let above = self.at(path.rsplit_once('/').map_or("", |(parent, _)| parent));
        above.has(permission) || [permission, Permission::OwnLimit].iter().all(|it| self.at(path).has(*it))
    }
}

#[cold]
pub(crate) fn lacks(permission: Permission, scope: Option<&Path>) -> Rejection {
    let place = scope.map_or("the top (/)", Path::as_str);
    permission_denied(format!(
        "this needs the permission {} at {place}; see: quorate auth whoami",
        permission.name()
    ))
}

/// The signed actor of a request, taken apart.
#[derive(Debug)]
pub(crate) struct Asker {
    pub(crate) signed: Arc<str>,
    /// What holds, locks and bookings record.
    pub(crate) actor: Arc<str>,
    pub(crate) principal: Arc<str>,
    pub(crate) rights: Result<Rights, Rejection>,
}

impl Asker {
    #[inline]
    pub(crate) fn is_confined(&self) -> bool {
        self.rights.as_ref().is_ok_and(Rights::is_confined)
    }

    /// Whoever may check a reservation may make its dry run.
    pub(crate) fn for_dry_run(&self) -> Self {
        let rights = self.rights.clone().map(|mut rights| {
            let all = rights.subtrees.iter_mut().map(|(_, permissions)| permissions).chain([&mut rights.top]);
            for permissions in all.filter(|permissions| permissions.has(Permission::Check)) {
                *permissions = permissions.with(Permissions::of(&[Permission::Reserve]));
            }
            rights
        });
        Self {
            signed: Arc::clone(&self.signed),
            actor: Arc::clone(&self.actor),
            principal: Arc::clone(&self.principal),
            rights,
        }
    }
}
