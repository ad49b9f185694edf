//! A principal with `actuals` meters the calls that it holds. No lesser principal takes their actual use from it.

use crate::access::Permission;
use crate::event::{EventLine, Reserved};
use crate::money::BookRow;
use crate::{FlatEvent, HoldId, ResourceKind, State, rules};

impl State {
    /// Records the highest grant of `actuals` that the maker of a new hold of budget has, before its waiter is gone.
    pub(super) fn note_meterer(&mut self, event: &FlatEvent<'_>, Reserved { hold, lines, .. }: &Reserved) {
        let is_held =
            |it: &&EventLine| !it.held.is_zero() && self.resource(it.resource).kind == ResourceKind::Budget;
        let Some(line) =
            lines.iter().filter(|_| self.has_auth() && self.has(rules::PAYER_RIGHTS)).find(is_held)
        else {
            return;
        };
        let maker = self.waiter(*hold).map(|it| &it.signed).or(event.cause.request().map(|it| it.2)).cloned();
        let asker = maker.and_then(|signed| self.asker(&signed, event.time));
        let Some(rights) = asker.as_ref().and_then(|it| it.rights.as_ref().ok()) else { return };
        let mut grants = rights.subtrees().iter().filter(|it| it.1.has(Permission::Actuals));
        if rights.top().has(Permission::Actuals) {
            self.write_book(BookRow::Meterer(*hold, None));
        } else if let Some(scope) =
            grants.find(|it| line.path.is_within(&it.0)).and_then(|it| self.scope_at(&it.0))
        {
            self.write_book(BookRow::Meterer(*hold, Some(scope.id)));
        }
    }

    /// Before a request changes a hold: remembers it if the principal ranks below its meterer, and says so.
    pub(super) fn keep_for_meterer(&mut self, event: &FlatEvent<'_>, id: HoldId) -> bool {
        let Some((.., signed)) = event.cause.request().filter(|_| self.money.meterers().contains_key(&id))
        else {
            return false;
        };
        let asker = self.asker(signed, event.time);
        let rights = asker.as_ref().and_then(|it| it.rights.as_ref().ok());
        let is_lesser = rights.is_some_and(|rights| self.ranks_below_meterer(rights, id));
        if is_lesser && !self.hold_flags(id).lease && self.holds.unsettled.get(id).is_none() {
            self.remember_unsettled(id);
        }
        is_lesser
    }
}
