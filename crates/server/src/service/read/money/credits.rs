//! The lists of credits and of balances.

use quorate_codec::{command, credit};
use quorate_ledger::money::{Credit, Phase};
use quorate_ledger::{Amount, LogTime, ResourceId, Scope, State};
use quorate_proto::v1;

use crate::service::call::page;
use crate::service::read::quota::usage;
use crate::service::{Caller, Failure, Service};

/// The start of a page: "resource-position". Credits are append-only, so a position stays valid.
fn parse_token(token: &str) -> Option<(ResourceId, usize)> {
    let (resource, position) = token.split_once('-')?;
    Some((ResourceId(resource.parse().ok()?), position.parse().ok()?))
}

fn balance(state: &State, scope: &Scope, budget: ResourceId, now: LogTime) -> v1::Balance {
    let amount = |units| Amount::zero(state.resource(budget).decimals).total(units).to_string();
    let started = || state.open_credits((scope.id, budget)).filter(|credit| credit.phase != Phase::Pending);
    let meter = scope.quota(budget).and_then(|quota| quota.credits_at(now)).unwrap_or_default();
    v1::Balance {
        scope: scope.path.to_string(),
        resource: state.resource(budget).name.to_string(),
        balance: amount(started().map(Credit::unspent).sum()),
        pinned: amount(state.pins(scope.id, budget, now).values().sum()),
        debt: amount(meter.debt + meter.arrears),
        expires_at_ms: started()
            .filter_map(|credit| credit.terms.until)
            .filter(|until| *until > now)
            .min()
            .unwrap_or(0),
    }
}

impl Service {
    pub(in crate::service) async fn list_balances(
        &self,
        caller: &Caller,
        request: v1::ListBalancesRequest,
    ) -> Result<v1::ListBalancesResponse, Failure> {
        let size = page::size(request.page_size)?;
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let of_scope = |scope: &&Scope| {
            let balances: Vec<_> =
                state.wallets_at(scope.id).map(|(_, budget)| balance(&state, scope, budget, now)).collect();
            (!balances.is_empty()).then(|| v1::ListBalancesResponse { balances, ..Default::default() })
        };
        let scopes = page::scopes(&state, &request.scope, &request.page_token)?;
        let (found, next_page_token) = page::take(scopes, size, of_scope, |scope| scope.path.to_string());
        let balances = found.into_iter().flat_map(|of_scope| of_scope.balances).collect();
        Ok(v1::ListBalancesResponse { balances, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn list_credits(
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
