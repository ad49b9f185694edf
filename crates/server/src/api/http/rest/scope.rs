//! Creates the scope that a new quota or a template needs.

use axum::http::StatusCode;
use quorate_base::reason;
use quorate_proto::v1;

use super::change::flat;
use crate::api::http::Problem;
use crate::api::http::call::Call;
use crate::service::Failure;

/// Creates a missing scope, once dry runs have shown that the change can follow: `dry_run` of its command, and one of
/// `planned`, the scope with the change. With `validate_only` it returns the latter instead.
pub(super) async fn ensure<T>(
    call: &Call,
    planned: v1::PlannedScope,
    dry_run: impl Future<Output = Result<T, Failure>>,
    validate_only: bool,
) -> Result<Option<v1::ApplyPlanResponse>, Problem> {
    let (service, caller, path, kind) =
        (call.service(), &call.caller, planned.path.clone(), planned.kind.clone());
    let before = |failure: Failure| flat(failure.before_command());
    let is_missing = |problem: &Problem| problem.reason() == reason::UNKNOWN_SCOPE && !problem.is_replayed();
    let check_kind = async || {
        let found = service.query(caller, v1::GetScopeRequest { path: path.clone(), read: None }).await;
        let found =
            found.map_err(|failure| before(failure.renamed(|field| (field == "path").then_some("scope"))))?;
        let Some(scope) = found.scope.filter(|scope| !kind.is_empty() && scope.kind != kind) else {
            return Ok(());
        };
        let detail = format!("scope {path} already exists, and its kind is {}, not {kind}", scope.kind);
        Err(Problem::new(StatusCode::CONFLICT, reason::SCOPE_EXISTS, detail))
    };
    match check_kind().await {
        Err(problem) if is_missing(&problem) => {}
        checked => return checked.map(|()| None),
    }
    // This one finds a key that was used before.
    match dry_run.await.map_err(before) {
        Err(problem) if is_missing(&problem) => {}
        tried => return tried.map(|_| None),
    }
    let plan = Some(v1::Plan { scopes: vec![planned], ..Default::default() });
    let tried = service
        .execute(caller, v1::ApplyPlanRequest { plan, validate_only: true, ..Default::default() })
        .await;
    let tried =
        tried.map_err(|failure| before(failure.renamed(|field| field.strip_prefix("plan.scopes[0]."))))?;
    if validate_only {
        return Ok(Some(tried));
    }
    let create = v1::CreateScopeRequest { path: path.clone(), kind: kind.clone(), ..Default::default() };
    match service.execute(caller, create).await.map_err(Problem::from) {
        // By another request, for another quota.
        Err(problem) if problem.reason() == reason::SCOPE_EXISTS => check_kind().await.map(|()| None),
        made => made.map(|_| None),
    }
}
