//! What each scope has spent itself, summed from the lines and charges of events .

use std::collections::{BTreeMap, BTreeSet};

use ethnum::I256;
use quorate_ledger::hold::HoldLine;
use quorate_ledger::money::Charged;
use quorate_ledger::{Body, Event, ResourceId, ResourceKind, ScopeId, State};

use super::exact::Exact;
use super::over_time::SINCE;

/// By scope and budget, with what live holds have committed; and the places that had a refund.
#[derive(Default)]
pub struct Spent(pub BTreeMap<(ScopeId, ResourceId), I256>, BTreeSet<(ScopeId, ResourceId)>);

impl Spent {
    /// What a deleted scope has spent becomes its parent's. To be called before the event is folded.
    pub fn inherit(&mut self, state: &State, event: &Event) {
        let Body::ScopeDeleted { scope, .. } = event.body else {
            return;
        };
        let gone: Vec<_> = self.0.extract_if(.., |(at, _), _| state.is_within(*at, scope)).collect();
        if let Some(parent) = state.scope(scope).parent {
            gone.into_iter().for_each(|((_, budget), amount)| self.add(parent, budget, amount));
        }
    }

    /// Follows an event that is folded, by which the lines of its hold went from `before` to `after`.
    pub fn follow(&mut self, state: &State, event: &Event, before: &[HoldLine], after: &[HoldLine]) {
        let is_budget = |line: &&HoldLine| state.resource(line.resource).kind == ResourceKind::Budget;
        let corrects = corrects(state, event, before);
        // A hold gains no line after it is made.
        for line in if before.is_empty() { after } else { before }.iter().filter(is_budget) {
            let place = (line.scope, line.resource);
            let used = |lines: &[HoldLine]| {
                let same = lines.iter().find(|other| (other.scope, other.resource) == place);
                same.map_or(I256::ZERO, |line| line.used.exact())
            };
            // What is given back stays spent, and a correction takes back no more than refunds have left.
            let most = self.0.get(&place).copied().filter(|_| corrects).unwrap_or_default();
            let mut change = (used(after) - used(before)).max(-most);
            // From version 14 on, that is what they have left of this hold's own spends.
            if change < I256::ZERO && state.version() >= 14 && self.1.contains(&place) {
                change = uncharged_change(state, event, place).clamp(change, I256::ZERO);
            }
            self.add(line.scope, line.resource, change);
        }
        let (lines, sign) = match &event.body {
            Body::Consumed(spend) => (&spend.lines[..], I256::ONE),
            Body::Refunded { spend, .. } => (&spend.lines[..], I256::MINUS_ONE),
            _ => (&[][..], I256::ZERO),
        };
        self.1.extend(lines.iter().filter(|_| sign < I256::ZERO).map(|line| (line.scope, line.resource)));
        lines.iter().for_each(|line| self.add(line.scope, line.resource, sign * line.used.exact()));
        charges(event)
            .iter()
            .for_each(|charge| self.add(charge.key.scope, charge.key.budget, charge.amount.exact()));
        assert!(
            self.0.values().all(|spent| *spent >= I256::ZERO),
            "more is taken back than was spent: {event:?}"
        );
    }

    fn add(&mut self, scope: ScopeId, budget: ResourceId, amount: I256) {
        *self.0.entry((scope, budget)).or_default() += amount;
    }
}

/// The change of a scope's own use that no price caused.
fn uncharged_change(state: &State, event: &Event, (scope, budget): (ScopeId, ResourceId)) -> I256 {
    let sign = |at| i32::from(at == scope) - i32::from(state.scope(at).parent == Some(scope));
    let touched = event.touched.iter().filter(|touched| touched.resource == budget);
    let charged =
        charges(event).iter().filter(|charge| (charge.key.scope, charge.key.budget) == (scope, budget));
    touched.map(|touched| touched.used_change.exact() * I256::from(sign(touched.scope))).sum::<I256>()
        - charged.map(|charge| charge.amount.exact()).sum::<I256>()
}

/// What prices made used by an event.
pub fn charges(event: &Event) -> &[Charged] {
    event.details.cost.as_ref().map_or(&[], |cost| &cost.charges)
}

/// Whether an event takes back committed budget: a resize does, and is a release when it leaves nothing.
fn corrects(state: &State, event: &Event, before: &[HoldLine]) -> bool {
    let returns_budget = |line: &HoldLine| {
        let touched = event
            .touched
            .iter()
            .filter(|touched| (touched.scope, touched.resource) == (line.scope, line.resource));
        let charged = charges(event).iter().filter(|charge| {
            charge.key.budget == line.resource && state.is_within(charge.key.scope, line.scope)
        });
        state.resource(line.resource).kind == ResourceKind::Budget
            && touched.map(|touched| touched.used_change.exact()).sum::<I256>()
                < charged.map(|charge| charge.amount.exact()).sum::<I256>()
    };
    match &event.body {
        Body::Resized { .. } => state.version() >= SINCE,
        Body::Released { after: None, .. } => state.version() >= SINCE && before.iter().any(returns_budget),
        _ => false,
    }
}
