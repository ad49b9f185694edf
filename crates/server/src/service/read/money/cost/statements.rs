//! Reads of statements, and of the months that are still open.

use quorate_base::reason;
use quorate_codec::invoice;
use quorate_ledger::money::StatementNumber;
use quorate_ledger::value::Month;
use quorate_ledger::{Malformed, Path, Rejection, ScopeId, State};
use quorate_proto::v1;

use super::sheet;
use crate::service::call::{page, size};
use crate::service::{Caller, Failure, Service};

/// Leaves room in a response for the same statements as CSV.
const PAGE_BYTES: usize = 128 << 10;

/// The present paths of a statement's customer, and of its ancestors at the closing.
fn owners<'a>(state: &'a State, statement: &v1::Statement) -> impl Iterator<Item = &'a Path> {
    let ids = [&statement.customer_id].into_iter().chain(&statement.ancestor_ids);
    ids.filter_map(|id| Some(&state.find_scope(ScopeId(*id))?.path))
}

fn is_seen(state: &State, caller: &Caller, statement: &v1::Statement) -> bool {
    caller.sight.confined().is_none() || owners(state, statement).any(|path| caller.sight.sees(path.as_str()))
}

fn parse_token(token: &str) -> Option<(Month, ScopeId)> {
    let (month, customer) = token.split_once('/')?;
    Some((Month::parse(month).ok()?, ScopeId(customer.parse().ok()?)))
}

impl Service {
    pub(in crate::service) async fn get_statement(
        &self,
        caller: &Caller,
        request: v1::GetStatementRequest,
    ) -> Result<v1::GetStatementResponse, Failure> {
        let number =
            StatementNumber::parse(&request.number).map_err(|problem| Malformed::new("number", problem))?;
        let revision = self.wanted(caller, request.read).await?.revision;
        let stored = self.node.statement(number)?;
        let Some(statement) = stored.filter(|it| is_seen(&self.node.state(), caller, it)) else {
            let violations = vec![format!("there is no statement {number}; see: quorate invoice list")];
            let unknown =
                Rejection::PreconditionFailed { reason: reason::UNKNOWN_STATEMENT.into(), violations };
            return Err(Failure::not_found(unknown, revision));
        };
        let csv = sheet::csv(request.format(), std::slice::from_ref(&statement), true);
        Ok(v1::GetStatementResponse { statement: Some(statement), csv, revision })
    }

    pub(in crate::service) async fn list_statements(
        &self,
        caller: &Caller,
        request: v1::ListStatementsRequest,
    ) -> Result<v1::ListStatementsResponse, Failure> {
        let (size, month) = (page::size(request.page_size)?, invoice::month(&request.month)?);
        let revision = self.wanted(caller, request.read).await?.revision;
        let (statements, next_page_token) = if request.open {
            self.open_months(&request, size, month)?
        } else {
            self.closed_months(caller, &request, size, month)?
        };
        let csv = sheet::csv(request.format(), &statements, request.page_token.is_empty());
        Ok(v1::ListStatementsResponse { statements, csv, next_page_token, revision })
    }

    fn open_months(
        &self,
        request: &v1::ListStatementsRequest,
        size: usize,
        month: Option<Month>,
    ) -> Result<(Vec<v1::Statement>, String), Failure> {
        let (now, state, mut found, mut bytes) = (self.now_ms(), self.node.state(), Vec::new(), 0);
        let top = page::scopes(&state, &request.scope, "")?.next().filter(|_| !request.scope.is_empty());
        let cursor = match request.page_token.as_str() {
            "" => 0,
            token => token.parse().map_err(|_| page::strange_token())?,
        };
        for (seen, (id, is_within)) in state.customer_scan(top.map(|it| it.id), cursor).enumerate() {
            let open = if is_within { state.open_statements(id, now) } else { Vec::new() };
            if seen >= page::MOST_LOOKED_AT
                || !open.is_empty() && (found.len() >= size || bytes >= PAGE_BYTES)
            {
                return Ok((found, id.0.to_string()));
            }
            for open in
                open.iter().filter(|it| month.is_none_or(|month| month == it.month)).map(invoice::encode_open)
            {
                bytes += size::of(&open);
                found.push(open);
            }
        }
        Ok((found, String::new()))
    }

    fn closed_months(
        &self,
        caller: &Caller,
        request: &v1::ListStatementsRequest,
        size: usize,
        only: Option<Month>,
    ) -> Result<(Vec<v1::Statement>, String), Failure> {
        let within = page::within(&request.scope)?;
        let single = within.as_ref().and_then(|path| {
            let state = self.node.state();
            Some(state.scope_at(path)?.id).filter(|id| state.is_customer(*id))
        });
        let since = match request.closed_since_revision {
            0 => 0,
            first => self
                .node
                .events_at(&[first], page::MOST_BYTES)?
                .pop()
                .map_or(u64::MAX, |event| event.log_time_ms),
        };
        let mut next = match request.page_token.as_str() {
            "" => (only.filter(|_| since == 0).unwrap_or(Month(0)), ScopeId(0)),
            token => parse_token(token).ok_or_else(page::strange_token)?,
        };
        let (mut found, mut bytes) = (Vec::new(), 0);
        for seen in 0.. {
            let Some(statement) = self.node.seek_statement(next)? else { break };
            let Some(month) =
                Month::parse(&statement.month).ok().filter(|it| only.is_none_or(|only| *it <= only))
            else {
                break;
            };
            let (customer, state) = (ScopeId(statement.customer_id), self.node.state());
            // A deleted customer is found by its last path.
            let is_within = |top: &Path| {
                owners(&state, &statement).any(|path| path.is_within(top))
                    || state.find_scope(customer).is_none()
                        && Path::parse(&statement.scope).is_ok_and(|it| it.is_within(top))
            };
            let is_wanted = single.map_or_else(|| within.as_ref().is_none_or(is_within), |id| id == customer)
                && is_seen(&state, caller, &statement);
            drop(state);
            let is_wanted = is_wanted
                && match only.filter(|only| month < *only) {
                    Some(only) if statement.closed_at_ms < since => {
                        let last = self.node.seek_statement((only, customer))?;
                        last.is_some_and(|it| {
                            (it.customer_id, it.closed_at_ms) == (customer.0, statement.closed_at_ms)
                        })
                    }
                    _ => true,
                };
            if seen >= page::MOST_LOOKED_AT || is_wanted && (found.len() == size || bytes >= PAGE_BYTES) {
                return Ok((found, format!("{month}/{}", customer.0)));
            }
            next = match single {
                Some(id) => (if customer < id { month } else { month.next() }, id),
                None => (month, ScopeId(customer.0 + 1)),
            };
            if is_wanted {
                bytes += size::of(&statement);
                found.push(statement);
            }
        }
        Ok((found, String::new()))
    }
}
