//! Holds that look forgotten. The ledger does not see whether a resource does any work, so age is the evidence.

use std::collections::BTreeMap;

use quorate_codec::number;
use quorate_describe::utc;
use quorate_insight::series::DAY_MS;
use quorate_ledger::tree::Terms;
use quorate_ledger::{
    HoldId, Limit, LogTime, PackedHold, Path, Policy, ResourceId, ResourceKind, ScopeId, State,
};
use quorate_proto::v1;
use quorate_proto::v1::RecommendationKind as Kind;
use rust_decimal::Decimal;

use super::MOST_FINDINGS;
use super::recommend::{Advice, Place};
use super::survey::Survey;
use crate::service::call::page;
use crate::service::call::sight::Sight;
use crate::service::{Failure, Service};

const LEAKED_AFTER_MS: u64 = DAY_MS;
const IDLE_AFTER_MS: u64 = 7 * DAY_MS;
const MOST_IDS: usize = 20;

/// The lines of one kind on one resource at one scope.
struct Group {
    path: Path,
    oldest: LogTime,
    ids: Vec<HoldId>,
    count: usize,
    amount: Decimal,
}

#[derive(Default)]
struct Groups(BTreeMap<(ScopeId, ResourceId, Kind), Group>);

impl Groups {
    /// One step through the holds, the oldest first. Gives the hold to go on with.
    fn scan(&mut self, state: &State, survey: &Survey, from: HoldId) -> Option<HoldId> {
        let mut old =
            state.live_holds_from(from).take_while(|hold| hold.created_at + LEAKED_AFTER_MS <= survey.now);
        old.by_ref().take(page::MOST_LOOKED_AT).for_each(|hold| self.add(state, survey, hold));
        old.next().map(|hold| hold.id)
    }

    fn add(&mut self, state: &State, survey: &Survey, hold: &PackedHold) {
        for (line, path) in state.lines_of(hold) {
            let is_capacity = state.resource(line.resource).kind == ResourceKind::Capacity;
            let (kind, amount) = if hold.expires_at.is_none() && !line.held.is_zero() {
                (Kind::LeakedHold, line.held)
            } else if is_capacity && !line.used.is_zero() && hold.created_at + IDLE_AFTER_MS <= survey.now {
                (Kind::IdleHold, line.used)
            } else {
                continue;
            };
            let key = (line.scope, line.resource, kind);
            // One more than is shown tells that there are more.
            let has_room = self.0.len() <= MOST_FINDINGS || self.0.contains_key(&key);
            if has_room && survey.within.as_ref().is_none_or(|top| path.is_within(top)) {
                let group = self.0.entry(key).or_insert_with(|| Group {
                    path: path.clone(),
                    oldest: hold.created_at,
                    ids: Vec::new(),
                    count: 0,
                    amount: Decimal::ZERO,
                });
                group.count += 1;
                group.amount = group.amount.saturating_add(amount.number());
                group.ids.extend((group.count <= MOST_IDS).then_some(hold.id));
            }
        }
    }
}

/// Gives later holds a time to live, unless the quota does already.
fn prevention(place: &Place<'_>, resource: ResourceId) -> Option<v1::Plan> {
    let inheriting = Policy::new(Limit::Inherit, Terms::default());
    let present = place.scope.quota(resource).map_or(&inheriting, |quota| &quota.policy);
    let said =
        place.editable(resource, present).filter(|said| said.default_ttl_ms == 0 && said.max_ttl_ms == 0)?;
    Some(place.plan(resource, v1::Policy { default_ttl_ms: LEAKED_AFTER_MS, ..said }))
}

/// For a plan whose time to live would have ended a hold that was still needed.
pub(super) fn without_prevention(mut advice: v1::Recommendation) -> v1::Recommendation {
    advice.evidence.retain(|fact| !fact.starts_with("the plan "));
    v1::Recommendation { plan: None, ..advice }
}

impl Group {
    fn advice(self, place: &Place<'_>, resource: ResourceId, kind: Kind) -> Advice {
        let Self { path, oldest, ids, count, amount } = self;
        let (name, saving) = (&place.state.resource(resource).name, number::write(amount));
        let (condition, what, plan) = match kind {
            Kind::LeakedHold => (
                "that was never committed",
                "held for over a day without a time to live",
                prevention(place, resource),
            ),
            _ => ("if it is no longer needed", "committed, and older than a week", None),
        };
        let mut evidence =
            vec![format!("holds that are {what}: {count}"), format!("the oldest is from {}", utc(oldest))];
        evidence.extend(
            plan.is_some()
                .then(|| "the plan releases nothing: it lets later holds expire after a day".to_owned()),
        );
        evidence.extend(place.leaves_rule(resource).filter(|_| plan.is_some()));
        let advice = v1::Recommendation {
            kind: kind.into(),
            scope: path.to_string(),
            resource: name.to_string(),
            summary: format!("release {saving} of {name} at {path} {condition}"),
            evidence,
            saving: Some(saving),
            plan,
            hold_ids: ids,
            ..Default::default()
        };
        // A budget costs nothing while it is only held.
        let accrues = place.state.resource(resource).kind == ResourceKind::Capacity;
        (
            advice,
            place.monthly(resource, amount, None).map(|worth| if accrues { worth } else { Decimal::ZERO }),
        )
    }
}

impl Service {
    pub(super) async fn forgotten_holds(
        &self,
        sight: &Sight,
        survey: &Survey,
    ) -> Result<Vec<Advice>, Failure> {
        let (mut groups, mut next) = (Groups::default(), Some(0));
        while let Some(from) = next {
            next = groups.scan(&self.node.state(), survey, from);
            survey.pause().await?;
        }
        let mut all = Vec::new();
        for ((scope, resource, kind), group) in groups.0 {
            let state = self.node.state();
            let place = Place::find(&state, sight, scope, &group.path, survey.now);
            all.extend(place.map(|place| group.advice(&place, resource, kind)));
        }
        Ok(all)
    }
}
