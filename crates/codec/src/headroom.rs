//! The amount that a scope can obtain under its own quota and those above it, before bookings and prices.

use quorate_ledger::money::COST;
use quorate_ledger::{Amount, LogTime, Quota, ResourceId, Scope, State};

use super::view;

/// How much more is admitted at an account; `None` when nothing stands against it there.
pub fn room(state: &State, scope: &Scope, resource: ResourceId, now: LogTime) -> Option<Amount> {
    let account = scope.account(resource)?;
    let quota = account.quota.as_ref()?;
    let taken = state.standing(scope.id, account, now).taken();
    if quota.lock.is_some() {
        return Some(taken.saturating_sub(taken));
    }
    let below_ceiling = view::ceiling(state, quota, now).map(|ceiling| ceiling.amount.saturating_sub(taken));
    let tokens = quota.tokens_at(now).map(|tokens| tokens.available());
    let caps = state.cap_rooms(scope.id, account, now).map(|(.., room)| taken.total(room));
    below_ceiling.into_iter().chain(tokens).chain(caps).min().filter(|_| quota.is_enforced())
}

#[derive(Debug, Default)]
pub struct Headroom {
    /// `None` when no visible quota limits it.
    pub obtainable: Option<Amount>,
    /// Whether a quota that is not visible limits it too.
    pub hidden_limit: bool,
}

/// The room that guarantees and earmarks leave at the visible scopes; `None` outside a pool.
pub fn pool_room(
    state: &State,
    scope: &Scope,
    resource: ResourceId,
    now: LogTime,
    preemptible: bool,
    is_visible: impl Fn(&str) -> bool,
) -> Option<Amount> {
    let is_visible = |id| is_visible(state.scope(id).path.as_str());
    state.visible_pool_room(scope.id, resource, preemptible, now, &is_visible)
}

impl Headroom {
    /// For a firm request.
    pub fn of(
        state: &State,
        scope: &Scope,
        resource: ResourceId,
        now: LogTime,
        is_visible: impl Fn(&str) -> bool,
    ) -> Self {
        Self::of_request(state, scope, resource, now, false, is_visible)
    }

    pub fn of_request(
        state: &State,
        scope: &Scope,
        resource: ResourceId,
        now: LogTime,
        preemptible: bool,
        is_visible: impl Fn(&str) -> bool,
    ) -> Self {
        let now = now.max(state.time());
        let obtainable = pool_room(state, scope, resource, now, preemptible, &is_visible);
        let mut headroom = Self { obtainable, hidden_limit: false };
        // Prices charge the default budget even without a quota.
        if state.resource(resource).name.as_str() != COST
            && !state.path_up(scope.id).any(|level| level.quota(resource).is_some_and(Quota::governs))
        {
            headroom.obtainable = Some(Amount::zero(state.resource(resource).decimals));
        }
        for level in state.path_up(scope.id) {
            let room = room(state, level, resource, now);
            if is_visible(level.path.as_str()) {
                headroom.obtainable = headroom.obtainable.into_iter().chain(room).min();
            } else {
                headroom.hidden_limit |= room.is_some();
            }
        }
        headroom
    }

    pub fn text(&self) -> Option<String> {
        self.obtainable.map(|amount| amount.to_string())
    }
}
