//! Permissions, and roles as sets of them.

use crate::value::rules::{self, Since};
use crate::{Malformed, Name};

macro_rules! permissions {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// One kind of thing that a role allows. The order is stored: a new one goes last.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Permission { $($(#[$doc])* $variant,)* }

        impl Permission {
            /// Every permission.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// As users write it.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }
        }
    };
}

permissions! {
    /// Dry runs of reservations, and the consumer view.
    Check = "check",
    /// Reserve and consume.
    Reserve = "reserve",
    /// Read, commit, release, renew and resize a hold.
    Settle = "settle",
    /// Take spends back.
    Refund = "refund",
    /// Make and cancel bookings.
    Book = "book",
    /// Go over limits, and break bookings.
    Force = "force",
    /// Read scopes, quotas, holds, usage and cost; at the top also the status and the metrics.
    View = "view",
    /// Read events and histories.
    Events = "events",
    /// Make, change, move and delete the scopes below.
    Scopes = "scopes",
    /// Change the quotas of the scopes below.
    Quotas = "quotas",
    /// With `Scopes` and `Quotas`: also of the scope of the grant itself.
    OwnLimit = "own_limit",
    /// API keys and grants; at the top also roles.
    Grants = "grants",
    /// At the top: exports, checkpoints and proofs.
    Export = "export",
    /// At the top: resources, templates and prices.
    Resources = "resources",
    /// At the top: members, settings, upgrades, compaction and projections.
    Cluster = "cluster",
    /// At the top: backups.
    Backups = "backups",
    /// Put, silence, test and delete alerts.
    Alerts = "alerts",
    /// Commit the actual use of a held call, above limits too.
    Actuals = "actuals",
    /// Issue, extend and void the credits of the scopes below.
    Credits = "credits",
    /// Make customers of the scopes below, and close their months.
    Invoices = "invoices",
    /// Ask for more quota, and read and withdraw one's own requests.
    Ask = "ask",
}

impl Permission {
    /// From its name; `field` names it in the error.
    pub fn parse(field: &str, text: &str) -> Result<Self, Malformed> {
        Self::ALL.iter().copied().find(|permission| permission.name() == text).ok_or_else(|| {
            let all: Vec<_> = Permissions::ALL.names().collect();
            Malformed::new(field, format!("is no permission; there are: {}", all.join(", ")))
        })
    }
}

/// A set of permissions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Permissions(pub(crate) u32);

impl Permissions {
    /// Every permission.
    pub const ALL: Self = Self::of(Permission::ALL);

    pub(crate) const SINCE_14: Self = Self::of(&[Permission::Actuals, Permission::Credits]);

    /// The set of these.
    pub const fn of(permissions: &[Permission]) -> Self {
        match permissions {
            [] => Self(0),
            [first, rest @ ..] => Self(1 << *first as u32 | Self::of(rest).0),
        }
    }

    /// As it is stored.
    pub fn bits(self) -> u32 {
        self.0
    }

    /// `None` if it has a permission that this release does not know.
    pub fn from_bits(bits: u32) -> Option<Self> {
        (bits & !Self::ALL.0 == 0).then_some(Self(bits))
    }

    /// Whether it has none.
    #[inline]
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether it has this one.
    #[inline]
    pub fn has(self, permission: Permission) -> bool {
        self.0 & 1 << permission as u32 != 0
    }

    /// Whether it has one of these.
    pub fn has_any(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    /// Those of both.
    #[inline]
    #[must_use]
    pub fn with(self, others: Self) -> Self {
        Self(self.0 | others.0)
    }

    /// Without this one.
    #[must_use]
    pub fn without(self, permission: Permission) -> Self {
        Self(self.0 & !(1 << permission as u32))
    }

    /// Each, in their order.
    pub fn iter(self) -> impl Iterator<Item = Permission> {
        Permission::ALL.iter().copied().filter(move |permission| self.has(*permission))
    }

    /// As users write them.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        self.iter().map(Permission::name)
    }
}

/// The role that has every permission, but `own_limit` only at the top.
pub const ADMIN: &str = "admin";

/// They are rules, so none changes within a cluster version.
pub const SHIPPED_ROLES: [(&str, Permissions); 5] = {
    use Permission::*;
    [
        ("consumer", Permissions::of(&[Check, Reserve, Settle, Ask])),
        ("viewer", Permissions::of(&[Check, View])),
        ("auditor", Permissions::of(&[View, Events, Export])),
        ("manager", Permissions::of(&[Check, Book, View, Events, Scopes, Quotas, Alerts, Ask])),
        (ADMIN, Permissions::ALL),
    ]
};

/// Shipped from a later cluster version on, unless a custom role has the name.
pub(crate) const NEWER_ROLES: [(Since, &str, Permissions); 3] = {
    use Permission::*;
    [
        (rules::GATEWAY_ROLES, "gateway", Permissions::of(&[Check, Reserve, Settle, Actuals, View, Ask])),
        (rules::GATEWAY_ROLES, "billing", Permissions::of(&[View, Credits])),
        (rules::INVOICE_ROLES, "accountant", Permissions::of(&[Refund, View, Credits, Invoices])),
    ]
};

pub(crate) fn shipped(name: &Name) -> Option<Permissions> {
    SHIPPED_ROLES.iter().find(|(shipped, _)| *shipped == name.as_str()).map(|(_, permissions)| *permissions)
}
