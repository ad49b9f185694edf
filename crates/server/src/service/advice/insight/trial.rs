//! Tries advice against the recorded requests. Hourly figures miss bursts, estimates that were held, and lifetimes.
//!
//! A tenant learns only whether its own advised limits would have refused a request in its own subtree.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_describe::utc;
use quorate_ledger::query::what_if::Report;
use quorate_ledger::{LogTime, Rejection};
use quorate_node::ErrorKind;
use quorate_proto::v1;
use quorate_proto::v1::RecommendationKind as Kind;
use tokio::time::Instant;

use super::recommend::Advice;
use crate::service::{Failure, Service};

const MAX_REPLAYS: usize = 8;
const MAX_DURATION: Duration = Duration::from_secs(30);

/// Of scopes, and of live holds: a replay copies the state twice, and any viewer can ask for advice.
const MAX_STATE: usize = 200_000;

/// The bounds of a trial.
#[derive(Clone, Copy)]
pub(super) struct Trial {
    pub since: LogTime,
    pub events: u64,
    pub deadline: Instant,
}

fn is_within(path: &str, top: &str) -> bool {
    path.strip_prefix(top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Moves the advice that one plan can hold out of `pending`: for each scope a tier, or one policy per resource.
fn take_compatible(pending: &mut Vec<Advice>) -> (Vec<Advice>, v1::Plan) {
    let mut scopes = BTreeMap::<String, v1::PlannedScope>::new();
    let taken = pending.extract_if(.., |(advice, _)| {
        let own = &advice.plan.as_ref().expect("pending advice has a plan").scopes[0];
        let Some(known) = scopes.get_mut(&own.path) else {
            scopes.insert(own.path.clone(), own.clone());
            return true;
        };
        let fits = known.template.is_empty()
            && own.template.is_empty()
            && known.quotas.iter().all(|quota| quota.resource != advice.resource);
        known.quotas.extend(own.quotas.iter().filter(|_| fits).cloned());
        fits
    });
    let taken = taken.collect();
    (taken, v1::Plan { scopes: scopes.into_values().collect(), ..Default::default() })
}

fn is_refuted(advice: &v1::Recommendation, report: &Report) -> bool {
    let is_advised = |resource: &str| advice.kind() == Kind::Tier || resource == advice.resource;
    report.groups.iter().any(|((line, _), group)| match &group.rejection {
        _ if group.counts.denied == 0 => false,
        Some(Rejection::Denied(blocking)) => blocking
            .iter()
            .any(|it| it.quota.scope.as_str() == advice.scope && is_advised(it.quota.resource.as_str())),
        _ => is_within(line.scope.as_str(), &advice.scope) && is_advised(line.resource.as_str()),
    })
}

impl Service {
    /// Leaves out the advice whose plan would have refused a granted request. `fallback` may give other advice for it.
    pub(super) async fn tried(
        &self,
        trial: Trial,
        mut pending: Vec<Advice>,
        mut fallback: impl FnMut(Advice) -> Option<Advice>,
    ) -> Result<Vec<Advice>, Failure> {
        let now = Instant::now();
        let deadline = now + MAX_DURATION.min(trial.deadline.saturating_duration_since(now) / 2);
        let mut passed = Vec::new();
        for replays in 0.. {
            passed
                .extend(pending.extract_if(.., |(it, _)| it.plan.is_none() || it.kind() == Kind::RaiseLimit));
            if pending.is_empty() || replays == MAX_REPLAYS || self.is_too_large_to_copy() {
                break;
            }
            let (round, plan) = take_compatible(&mut pending);
            let outcome = match Box::pin(self.try_plan(plan, trial.since, trial.events, deadline)).await {
                Err(Failure::Failed(error)) if error.kind != ErrorKind::Fault => None,
                outcome => outcome?,
            };
            let Some((report, span)) = outcome else {
                pending.extend(round);
                break;
            };
            let [from, to] = span.map(utc);
            let (refuted, rest): (Vec<_>, Vec<_>) =
                round.into_iter().partition(|it| is_refuted(&it.0, &report));
            for (mut advice, worth) in rest {
                // A request that another plan refused has not tested this one.
                let overlaps =
                    |other: &str| is_within(other, &advice.scope) || is_within(&advice.scope, other);
                if refuted.iter().any(|(other, _)| overlaps(&other.scope)) {
                    pending.push((advice, worth));
                } else {
                    advice
                        .evidence
                        .push(format!("the plan admits every request granted from {from} to {to}"));
                    passed.push((advice, worth));
                }
            }
            pending.extend(refuted.into_iter().filter_map(&mut fallback));
        }
        for (advice, _) in &mut pending {
            let caveat = "the plan was not tried against the recorded requests; see: quorate insight what-if";
            advice.evidence.push(caveat.to_owned());
        }
        passed.append(&mut pending);
        Ok(passed)
    }

    fn is_too_large_to_copy(&self) -> bool {
        let state = self.node.state();
        state.scope_count() > MAX_STATE || state.live_holds_from(0).nth(MAX_STATE).is_some()
    }
}
