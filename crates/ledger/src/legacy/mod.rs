//! Superseded rules, which older cluster versions keep for ever. Each names the rule in `value::rules` that replaced it.

mod partial;
mod reversal;

use std::collections::BTreeSet;

use crate::access::{Permission, Permissions};
use crate::money::Money;
use crate::retry::before_window;
use crate::value::rules;
use crate::value::version::Version;
use crate::{LogTime, Quota, RequestId, ResourceId, Scope};

pub(crate) use self::{partial::*, reversal::*};

/// Before `ENDED_PRICES`.
pub(crate) fn was_ever_priced(money: &Money, id: ResourceId) -> bool {
    money.prices().keys().any(|key| key.resource == id || key.budget == id)
}

/// Before `SPEND_OUTLIVES_SCOPE`, a spend kept its scope from deletion too.
pub(crate) fn resources_taken(scope: &Scope) -> BTreeSet<ResourceId> {
    scope.accounts().iter().filter(|it| !it.taken().is_zero()).map(|it| it.resource).collect()
}

/// Before `OVERRIDE_ROLLOVER`, these units came on top of an override.
pub(crate) fn rollover_of_override(quota: &Quota, now: LogTime) -> i128 {
    quota.active_override().and_then(|_| quota.period_at(now)).map_or(0, |period| period.rolled_over.units())
}

/// Before `REQUEST_FLOOR`, log time alone made ids expire.
pub(crate) fn request_floor(floor: RequestId, now: LogTime) -> RequestId {
    floor.max(before_window(now))
}

/// Without the permissions that a cluster version lacks.
pub(crate) fn permissions(all: Permissions, version: Version) -> Permissions {
    let newer = [
        (rules::GATEWAY_ROLES, Permissions::SINCE_14),
        (rules::INVOICE_ROLES, Permissions::of(&[Permission::Invoices])),
        (rules::INCREASES, Permissions::of(&[Permission::Ask])),
    ];
    newer
        .iter()
        .filter(|(since, _)| !since.holds_at(version))
        .fold(all, |all, (_, new)| Permissions(all.0 & !new.0))
}
