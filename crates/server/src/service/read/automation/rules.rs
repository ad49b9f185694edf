//! Lists rules, and explains them for a scope.

use quorate_codec::automation::{encode_rule, encode_source};
use quorate_codec::{command, policy};
use quorate_ledger::State;
use quorate_ledger::automation::{AssignmentRule, Named, Placed};
use quorate_proto::v1;

use super::Listing;
use crate::service::call::{page, size};
use crate::service::{Caller, Failure, Service};

const MAX_CANDIDATES: usize = 1000;

fn encode(state: &State, rule: &Placed<AssignmentRule>) -> v1::AssignmentRule {
    encode_rule(&Named::of(state, rule), &rule.value)
}

impl Service {
    pub(in crate::service) async fn list_rules(
        &self,
        caller: &Caller,
        request: v1::ListRulesRequest,
    ) -> Result<v1::ListRulesResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let listing = Listing::new(&state, &request.scope, request.page_size, &request.page_token)?;
        let (rules, next_page_token) = listing.page(
            state.rules_from(listing.first).filter(|rule| listing.covers(&state.scope(rule.scope).path)),
            |rule| rule.id,
            |rule| v1::RuleStatus {
                rule: Some(encode(&state, rule)),
                scanning: state.is_scanning(rule.scope),
            },
        );
        Ok(v1::ListRulesResponse { rules, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn get_assignment(
        &self,
        caller: &Caller,
        request: v1::GetAssignmentRequest,
    ) -> Result<v1::GetAssignmentResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let state = self.view(caller, request.read).await?;
        let scope = page::scope(&state, &path)?;
        let winner = state.winning_rule(scope);
        let seen = state
            .explain_rules(scope)
            .into_iter()
            .filter(|(rule, ..)| caller.sight.sees(state.scope(rule.scope).path.as_str()));
        let candidates = seen.take(MAX_CANDIDATES).map(|(rule, matches, reason)| v1::RuleCandidate {
            rule: Some(encode(&state, rule)),
            matches,
            wins: winner.is_some_and(|winner| winner.id == rule.id),
            reason,
        });
        let mut candidates: Vec<_> = candidates.collect();
        candidates.truncate(size::fitting(&candidates, page::MOST_BYTES));
        let template = winner.and_then(|winner| state.template(&winner.value.template));
        let sources = state.assignment(scope.id).into_iter().flat_map(|assignment| &assignment.quotas);
        let quotas = sources.map(|(resource, source)| v1::QuotaAssignment {
            resource: state.resource(*resource).name.to_string(),
            source: encode_source(*source),
            exceptions: policy::exception_names(&state, scope.id, *resource),
            wanted: template.and_then(|template| template.policy(*resource)).map(policy::encode),
            actual: scope.quota(*resource).map(|quota| policy::encode(&quota.policy)),
        });
        Ok(v1::GetAssignmentResponse {
            template: template.map(|template| template.name.to_string()).unwrap_or_default(),
            candidates,
            quotas: quotas.collect(),
            pending: state.is_rule_pending(scope),
            revision: state.revision(),
        })
    }
}
