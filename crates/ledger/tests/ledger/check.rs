//! What holds after every command of every script, whatever it is about.

use std::collections::{BTreeMap, BTreeSet};

use quorate_ledger::access::{Identity, SYSTEM};
use quorate_ledger::command::{Action, MAX_BATCH};
use quorate_ledger::query::{export, supplement};
use quorate_ledger::state::{Row, RowKey};
use quorate_ledger::tree::{Clock, ClockKind};
use quorate_ledger::*;
use rust_decimal::Decimal;

use super::Result;

/// Follows a ledger as others do: by its events, and by the rows that it says have changed.
#[derive(Clone)]
pub struct Replica {
    by_events: State,
    by_rows: BTreeMap<RowKey, Row>,
    /// The budgets of which something was refunded, so that holds may have used more than is counted.
    refunded: BTreeSet<ResourceId>,
}

impl Replica {
    pub fn of(state: &mut State) -> Self {
        state.take_changed();
        let by_rows = state.rows().map(|row| (row.key(), row)).collect();
        Self { by_events: state.clone(), by_rows, refunded: BTreeSet::new() }
    }

    /// Folds events one by one; `look` sees the state after each.
    pub fn follow(
        &mut self,
        events: &[Event],
        mut look: impl FnMut(&State, &Event) -> Result<()>,
    ) -> Result<()> {
        for event in events {
            check_spend(&self.by_events, event);
            if let Body::Refunded { .. } = &event.body {
                self.refunded.extend(event.touched.iter().map(|touched| touched.resource));
            }
            self.by_events.evolve(event);
            look(&self.by_events, event)?;
        }
        Ok(())
    }

    /// Whether all see the same ledger: the one that decides, one that folds the events, one that
    /// takes over the changed rows, and one that is loaded from all rows.
    pub fn check(&mut self, state: &mut State) {
        for key in state.take_changed() {
            match state.row(key) {
                Some(row) => self.by_rows.insert(key, row),
                None => self.by_rows.remove(&key),
            };
        }
        assert!(state.rows().eq(self.by_events.rows()), "folding the events gives another state");
        assert!(state.rows().eq(self.by_rows.values().cloned()), "a row changed that was not told");
        let loaded = State::from_rows(state.rows()).expect("the rows of a state make a state");
        assert!(state.rows().eq(loaded.rows()), "loading the rows gives another state");
        check_counters(state, &self.refunded);
        check_clocks(state);
        for other in [&self.by_events, &loaded] {
            assert_eq!(state.next_deadline(), other.next_deadline(), "a deadline was moved");
            for root in state.trees() {
                assert_eq!(state.queue(root.id), other.queue(root.id), "the queue has another order");
            }
        }
    }
}

/// A spend without a hold, a refund or an accrual changes `used` by its lines and their cost, at every level.
fn check_spend(before: &State, event: &Event) {
    let (lines, sign) = match &event.body {
        Body::Consumed(spend) if spend.hold.is_none() => (&spend.lines[..], Decimal::ONE),
        Body::Refunded { spend, .. } => (&spend.lines[..], Decimal::NEGATIVE_ONE),
        Body::Accrued { .. } => (&[][..], Decimal::ONE),
        _ => return,
    };
    let mut changes: Vec<_> =
        lines.iter().map(|line| (line.scope, line.resource, sign * line.used.number())).collect();
    let charges = event.details.cost.iter().flat_map(|cost| &cost.charges);
    changes.extend(charges.map(|charge| (charge.key.scope, charge.key.budget, charge.amount)));
    let mut expected: BTreeMap<(ScopeId, ResourceId), Decimal> = BTreeMap::new();
    for (scope, resource, change) in changes {
        before.path_up(scope).for_each(|scope| *expected.entry((scope.id, resource)).or_default() += change);
    }
    for touched in &event.touched {
        let change = expected.remove(&(touched.scope, touched.resource)).unwrap_or_default();
        let used = used(before.scope(touched.scope), touched.resource);
        assert_eq!(touched.used.number(), used + change, "used after {event:?}");
    }
    assert!(expected.values().all(Decimal::is_zero), "{expected:?} is not counted by {event:?}");
}

fn used(scope: &Scope, resource: ResourceId) -> Decimal {
    scope.account(resource).map_or(Decimal::ZERO, |account| account.used.number())
}

/// What is counted at a scope is what the holds at and below it take, with their cost; of a budget, what
/// is spent may be more, and is never less than what the children have spent.
fn check_counters(state: &State, refunded: &BTreeSet<ResourceId>) {
    let mut taken: BTreeMap<(ScopeId, ResourceId), (Decimal, Decimal)> = BTreeMap::new();
    for hold in state.live_holds_from(0) {
        if state.hold_flags(hold.id).lease {
            let due = state.billing(hold.id).and_then(|billing| billing.due);
            assert!(due.is_some() && due == hold.expires_at.map(Into::into), "lease {} is not due", hold.id);
        }
        let accrues = state
            .billing(hold.id)
            .is_some_and(|billing| billing.lines.iter().any(|line| !line.hourly.is_zero()));
        assert!(
            !(accrues && state.hold_flags(hold.id).defer_cost),
            "hold {} accrues a deferred cost",
            hold.id
        );
        for line in &hold.lines {
            for scope in state.path_up(line.scope) {
                let (held, used) = taken.entry((scope.id, line.resource)).or_default();
                *held += line.held.number();
                *used += line.used.number();
            }
        }
        for line in state.billing(hold.id).into_iter().flat_map(|billing| &billing.lines) {
            for scope in state.path_up(line.key.scope).filter(|_| !line.held.is_zero()) {
                taken.entry((scope.id, line.key.budget)).or_default().0 += line.held.number();
            }
        }
    }
    for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
        for account in scope.accounts() {
            let children = scope.children.values().map(|child| used(state.scope(*child), account.resource));
            assert!(account.used.number() >= children.sum::<Decimal>(), "used below {}", scope.path);
            let (held, used) = taken.remove(&(scope.id, account.resource)).unwrap_or_default();
            assert_eq!(account.held.number(), held, "held at {}", scope.path);
            match state.resource(account.resource).kind {
                ResourceKind::Capacity => assert_eq!(account.used.number(), used, "used at {}", scope.path),
                ResourceKind::Budget if refunded.contains(&account.resource) => {}
                ResourceKind::Budget => assert!(account.used.number() >= used, "used at {}", scope.path),
            }
        }
    }
    assert!(taken.is_empty(), "a hold takes what no scope has counted: {taken:?}");
}

/// A clock runs exactly while use is over its line, and has ended exactly when its time is up and
/// all that was due has been done.
fn check_clocks(state: &State) {
    let all_done = state.next_deadline().is_none_or(|deadline| deadline > state.time());
    for scope in state.trees().flat_map(|root| state.subtree(root.id)) {
        for account in scope.accounts() {
            let Some(quota) = account.quota.as_ref() else {
                continue;
            };
            // The clocks are those of the period that is stored.
            let period = quota.meter().period;
            if period.is_some_and(|period| period.end <= state.time()) {
                let clocks = quota.clocks_now(state.time());
                assert!(clocks.grace.is_none() && clocks.burst.is_none(), "clocks at {}", scope.path);
                continue;
            }
            let taken = period.map_or(account.taken().number(), |period| {
                period.used.number() + account.held.number() - period.rolled_over.number()
            });
            let (terms, clocks) = (quota.policy.terms(), quota.clocks());
            let runs = quota.active_override().is_none();
            let grace = terms.soft.filter(|_| runs && terms.grace_ms.is_some());
            let rolled_over = period.map_or(Decimal::ZERO, |period| period.rolled_over.number());
            let is_within_raise =
                quota.raise().is_some_and(|raise| taken + rolled_over <= raise.amount.number());
            let burst = quota.policy.effective().filter(|_| runs && terms.burst.is_some());
            for (line, clock, kind) in
                [(grace, clocks.grace, ClockKind::Grace), (burst, clocks.burst, ClockKind::Burst)]
            {
                let over = line.is_some_and(|line| taken > line.number()) && !is_within_raise;
                assert_eq!(clock.is_some(), over, "{kind:?} at {}", scope.path);
                if let (Some(Clock { ended, .. }), Some(end), true) = (clock, quota.ends(kind), all_done) {
                    assert_eq!(ended, state.time() >= end, "{kind:?} at {}", scope.path);
                }
            }
        }
    }
}

/// A ledger exported as a plan: applied to itself it changes nothing, and an empty ledger to which it
/// is applied exports the same.
pub fn check_export(state: &mut State, time: LogTime, request: impl Fn(Command) -> Request) -> Result<()> {
    let exported = export(state, None);
    // A plan does not do more than this at once.
    let Ok(mut plan) = exported.clone().checked(MAX_BATCH) else {
        return Ok(());
    };
    plan.oversubscribed = plan
        .scopes
        .iter()
        .flat_map(|scope| supplement(state, state.scope_at(&scope.path).unwrap(), time).oversubscribed)
        .collect();
    let request = request(Action::ApplyPlan(plan.into()).into());
    let actor = Identity::named(if state.has_auth() { SYSTEM } else { "" }).sign("");
    let itself = preview(state, time, &Request { actor, ..request.clone() });
    match itself.events.as_slice() {
        [Event { body: Body::Unchanged { .. }, .. }] => {}
        events => return Err(format!("its own export changes it: {events:?}").into()),
    }
    let mut other = State::default();
    if let Ok(upgrade) = command::UpgradeCluster::to(state.version()) {
        let (id, command) = (RequestId::made_at(time, u128::MAX), Action::UpgradeCluster(upgrade).into());
        apply(&mut other, time, &[Request { id, command, ..request.clone() }]);
    }
    let applied = apply(&mut other, time, &[request]);
    if let Err(rejection) = &applied.outcomes[0].verdict {
        return Err(format!("an empty ledger refuses the export: {rejection:?}").into());
    }
    assert_eq!(export(&other, None), exported, "what was exported becomes another ledger");
    Ok(())
}
