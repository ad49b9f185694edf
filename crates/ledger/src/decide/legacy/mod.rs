//! Superseded rules, which older cluster versions keep for ever. Each names the rule in `value::rules` that replaced it.

mod admission;
pub(crate) mod earmarks;
mod partial;
mod price;
pub(crate) mod reclaim;
mod reversal;

use std::collections::BTreeSet;

use crate::money::Money;
use crate::{ResourceId, Scope};

pub(crate) use self::{admission::*, partial::*, price::*, reversal::*};

/// Before `ENDED_PRICES`.
pub(crate) fn was_ever_priced(money: &Money, id: ResourceId) -> bool {
    money.prices().keys().any(|key| key.resource == id || key.budget == id)
}

/// Before `SPEND_OUTLIVES_SCOPE`, a spend kept its scope from deletion too.
pub(crate) fn resources_taken(scope: &Scope) -> BTreeSet<ResourceId> {
    scope.accounts().iter().filter(|it| !it.taken().is_zero()).map(|it| it.resource).collect()
}
