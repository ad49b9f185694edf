//! The standing of a scope. The ledger's admission finds its room and its obstacles; nothing here decides.
//!
//! | file | subject |
//! |---|---|
//! | `quota` | the room and the binding constraints of one resource |
//! | `remedies` | the ways past those constraints |
//! | `constraint` | limits, caps and rates, as the caller may see them |
//! | `activity` | holds, waiters, denials and spend |
//! | `advice` | all of it in words |

mod activity;
mod advice;
mod constraint;
mod quota;
mod remedies;

use std::sync::Arc;

use quorate_base::values::quantity::{Quantity, Target};
use quorate_codec::{command, number};
use quorate_ledger::access::{Permission, Permissions, permission_denied};
use quorate_ledger::hold::Tags;
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::query::Probe;
use quorate_ledger::value::MAX_AMOUNT;
use quorate_ledger::{Amount, LogTime, Malformed, Path, Rejection, Resource, ResourceKind, Scope, State};
use quorate_proto::v1;
use quorate_proto::v1::read::Kind;

use crate::service::access::READS_HOLD;
use crate::service::call::page;
use crate::service::read::quota::usage;
use crate::service::{Caller, Failure, Service};

impl Service {
    pub(in crate::service) async fn get_standing(
        &self,
        caller: &Caller,
        request: v1::GetStandingRequest,
    ) -> Result<v1::GetStandingResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let link = caller.session.link.as_ref();
        let may_read_holds = caller.session.rights.at(path.as_str()).has_any(Permissions::of(READS_HOLD));
        let has_activity = !request.quotas_only && (link.is_some() || may_read_holds);
        let (mut response, arrival) = {
            let (state, now) = self.view_and_time(caller, request.read).await?;
            permit(caller, &request, &path)
                .and_then(|()| link.map_or(Ok(()), |link| link.check(&state, now)))
                .map_err(|refusal| Failure::not_found(refusal, state.revision()))?;
            let scope = page::scope(&state, &path)?;
            let mut response = v1::GetStandingResponse {
                quotas: quotas(&state, caller, scope, &request, now)?,
                revision: state.revision(),
                scope: path.to_string(),
                time_ms: now,
                link_expires_at_ms: link.map_or(0, |link| link.expires_at),
                ..Default::default()
            };
            if has_activity {
                activity::add_holds(&state, scope.id, &mut response);
            }
            (response, state.arrival_of(scope.id))
        };
        if has_activity && !is_of_past(&request) {
            let denied = self.add_denials_and_spend(caller, &path, arrival, &mut response).await?;
            if let Some(denied) = denied.filter(|_| request.amount.is_empty() && request.labels.is_empty()) {
                let (state, now) = self.view_and_time(caller, request.read).await?;
                advise_on(&denied, &state, caller, now, &mut response);
            }
        }
        Ok(response)
    }
}

/// An overview knows neither the labels nor the cost of a call, so its advice on a budget is that of the latest denial
/// for as long as that would be repeated.
fn advise_on(
    denied: &v1::GetStandingRequest,
    state: &State,
    caller: &Caller,
    now: LogTime,
    response: &mut v1::GetStandingResponse,
) -> Option<()> {
    page::resource(state, &denied.resource)
        .ok()
        .filter(|it| state.resource(*it).kind == ResourceKind::Budget)?;
    let scope = state.scope_at(&Path::parse(&response.scope).ok()?)?;
    let again = quotas(state, caller, scope, denied, now).ok()?.pop()?;
    // A request that nothing helps must not hide the remedies for smaller ones.
    let again =
        Some(again).filter(|it| it.blocked && (!it.remedies.is_empty() || it.open_increase_id > 0))?;
    let overview = response.quotas.iter_mut().find(|it| it.resource == again.resource)?;
    overview.advice = format!("The latest denied request still does not fit. {}", again.advice);
    (overview.binding, overview.lifts_at_ms) = (again.binding, again.lifts_at_ms);
    (overview.remedies, overview.asks, overview.open_increase_id) =
        (again.remedies, again.asks, again.open_increase_id);
    Some(())
}

fn is_of_past(request: &v1::GetStandingRequest) -> bool {
    matches!(request.read.and_then(|read| read.kind), Some(Kind::AtRevision(_) | Kind::AtTimeMs(_)))
}

/// By varying the amount or the labels, a caller could measure a hidden limit. So they need the right to a dry run.
fn permit(caller: &Caller, request: &v1::GetStandingRequest, path: &Path) -> Result<(), Rejection> {
    let malformed = |problem: &str| Err(Rejection::Malformed(Malformed::new("amount", problem)));
    let has_amount = !request.amount.is_empty();
    let is_probe = has_amount || !request.labels.is_empty();
    if caller.session.link.is_some() && (is_of_past(request) || is_probe) {
        Err(permission_denied("a link reads only the present standing, and checks no amount or labels"))
    } else if !is_probe {
        Ok(())
    } else if has_amount && request.resource.is_empty() {
        malformed("needs a resource")
    } else if has_amount && is_of_past(request) {
        malformed("is checked against the present only")
    } else {
        caller.session.rights.require(Permission::Check, Some(path))
    }
}

fn quotas(
    state: &State,
    caller: &Caller,
    scope: &Scope,
    request: &v1::GetStandingRequest,
    now: LogTime,
) -> Result<Vec<v1::QuotaStanding>, Failure> {
    let tags = &Arc::new(Tags::new("", "", command::labels("labels", request.labels.clone())?)?);
    let rejected = |rejection| Failure::not_found(rejection, state.revision());
    let (mut resources, mut asked) = (usage::governed(state, scope), None);
    if let Some(wanted) = usage::wanted(state, &request.resource)? {
        let resource = state.resource(wanted);
        if !resources.contains(&wanted) {
            let quota = QuotaName { scope: scope.path.clone(), resource: resource.name.clone() };
            return Err(rejected(Rejection::UnknownQuotas(vec![quota])));
        }
        resources = vec![wanted];
        asked = (!request.amount.is_empty()).then(|| amount(&request.amount, resource)).transpose()?;
    }
    // The holder of a link asks through its application.
    let may_ask = |path: &Path| match caller.session.link {
        Some(_) => *path == scope.path,
        None => caller.session.rights.at(path.as_str()).has(Permission::Ask),
    };
    let may_check =
        caller.session.link.is_none() && caller.session.rights.at(scope.path.as_str()).has(Permission::Check);
    let asker = remedies::Asker {
        sight: &caller.sight,
        may_ask: &may_ask,
        may_check,
        has_waited: request.has_waited,
    };
    let probe = |resource| Probe { state, now, scope: scope.id, resource, tags, preemptible: false };
    resources
        .into_iter()
        .map(|resource| quota::standing(probe(resource), asker, asked).map_err(rejected))
        .collect()
}

fn amount(text: &str, resource: &Resource) -> Result<Amount, Malformed> {
    let malformed = |problem: String| Malformed::new("amount", format!("{text:?} {problem}"));
    let target =
        Target { resource: resource.name.as_str(), unit: &resource.unit, decimals: resource.decimals.into() };
    let plain =
        Quantity::parse(text).and_then(|it| if it.has_suffix() { it.convert(target) } else { it.number() });
    let number = number::parse("amount", &plain.map_err(malformed)?)?;
    if number.is_zero() || number > MAX_AMOUNT {
        return Err(malformed("must be over 0, and at most 10^18".into()));
    }
    Amount::new(number, resource.decimals).map_err(|error| malformed(error.to_string()))
}
