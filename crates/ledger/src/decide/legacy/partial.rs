//! Before `UNIFORM_PARTIALS`, a ledger without any price or booking cut a partial reserve in a way of its own.

use std::collections::BTreeMap;

use crate::{Amount, Place, ResourceId, ScopeId, Tree};

/// Cuts each amount, in order, to the room after those before it, down to its minimum. Says whether any was cut.
pub(crate) fn cut_by_limits<'a, Rooms: Iterator<Item = (ScopeId, i128)>>(
    tree: &Tree,
    lines: impl Iterator<Item = (Place, &'a mut Amount, Amount)>,
    rooms: impl Fn(ScopeId, ResourceId) -> Rooms,
) -> bool {
    let (mut given, mut any) = (BTreeMap::<Place, i128>::new(), false);
    for ((scope, resource), amount, minimum) in lines {
        let left = |(scope, room)| room - given.get(&(scope, resource)).unwrap_or(&0);
        if let Some(room) = rooms(scope, resource).map(left).min().filter(|room| *room < amount.units()) {
            let cut = amount.clamped(room).max(minimum);
            any |= std::mem::replace(amount, cut) != cut;
        }
        tree.path_up(scope).for_each(|it| *given.entry((it.id, resource)).or_default() += amount.units());
    }
    any
}
