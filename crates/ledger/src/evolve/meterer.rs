//! A principal with `actuals` meters the calls that it holds. No lesser principal takes their actual use from it.

use std::sync::Arc;

use crate::access::Permission;
use crate::event::{EventLine, Reserved};
use crate::money::BookRow;
use crate::{Event, HoldId, Path, ResourceKind, ScopeId, State, rules};

impl State {
    /// Records the highest grant of `actuals` that the maker of a new hold has, before its waiter is gone.
    pub(super) fn note_meterer(&mut self, event: &Event, Reserved { hold, lines, .. }: &Reserved) {
        if !self.has_auth() || !self.has(rules::PAYER_RIGHTS) {
            return;
        }
        let is_metered = |it: &&EventLine| match self.resource(it.resource).kind {
            ResourceKind::Budget => !it.held.is_zero(),
            ResourceKind::Capacity => {
                event.details.cost.is_some() || self.money.customer_of(&self.tree, it.scope).is_some()
            }
        };
        let Some(line) = lines.iter().find(is_metered) else { return };
        let maker = self.waiter(*hold).map(|it| &it.signed).or(event.cause.request().map(|it| it.2)).cloned();
        if let Some(grant) =
            maker.and_then(|it| self.highest_grant(&it, event, Permission::Actuals, &line.path))
        {
            self.write_book(BookRow::Meterer(*hold, grant));
        }
    }

    /// The highest scope above a path at which a signer has a permission. `Some(None)` is the top.
    pub(super) fn highest_grant(
        &mut self,
        signed: &Arc<str>,
        event: &Event,
        permission: Permission,
        path: &Path,
    ) -> Option<Option<ScopeId>> {
        let asker = self.asker(signed, event.time)?;
        let rights = asker.rights.as_ref().ok()?;
        if rights.top().has(permission) {
            return Some(None);
        }
        let (grant, _) = rights.subtrees().iter().find(|it| it.1.has(permission) && path.is_within(&it.0))?;
        Some(Some(self.scope_at(grant)?.id))
    }

    /// Before a request changes a hold: remembers it if the principal ranks below its meterer, and says so.
    pub(super) fn keep_for_meterer(&mut self, event: &Event, id: HoldId) -> bool {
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
