//! The list of credits.

use quorate_codec::{command, credit};
use quorate_ledger::ResourceId;
use quorate_proto::v1;

use super::{Caller, Failure, Service, page, usage};

/// The start of a page: "resource-position". Credits are append-only, so a position stays valid.
fn parse_token(token: &str) -> Option<(ResourceId, usize)> {
    let (resource, position) = token.split_once('-')?;
    Some((ResourceId(resource.parse().ok()?), position.parse().ok()?))
}

impl Service {
    pub(super) async fn list_credits(
        &self,
        caller: &Caller,
        request: v1::ListCreditsRequest,
    ) -> Result<v1::ListCreditsResponse, Failure> {
        let size = page::size(request.page_size)?;
        let path = command::path("scope", &request.scope)?;
        let (first, start) = match request.page_token.as_str() {
            "" => (ResourceId(0), 0),
            token => parse_token(token).ok_or_else(page::strange_token)?,
        };
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let scope = page::scope(&state, &path)?.id;
        let wanted = usage::wanted(&state, &request.resource)?;
        let budgets = state.wallets_at(scope).map(|(_, budget)| budget);
        let budgets = budgets.filter(|budget| *budget >= first && wanted.is_none_or(|id| id == *budget));
        let all = budgets.flat_map(|budget| {
            let pins = state.pins(scope, budget, now);
            let credits = state.credits(scope, budget).iter().enumerate();
            credits.skip(if budget == first { start } else { 0 }).map(move |(position, credit)| {
                (budget, position, credit, pins.get(&*credit.terms.name).copied().unwrap_or(0))
            })
        });
        let (credits, next_page_token) = page::take(
            all,
            size,
            |&(budget, _, credit, pinned)| Some(credit::view(&state, (scope, budget), credit, pinned)),
            |(budget, position, ..)| format!("{}-{}", budget.0, position + 1),
        );
        Ok(v1::ListCreditsResponse { credits, next_page_token, revision: state.revision() })
    }
}
