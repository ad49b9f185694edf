//! Reads of scopes, resources, templates and plans.

use quorate_codec::{command, plan, view};
use quorate_ledger::command::MAX_BATCH;
use quorate_ledger::drift::drift;
use quorate_ledger::export::{export_to, is_at_most};
use quorate_ledger::{Malformed, Rejection, ScopeId, State};
use quorate_proto::v1;

use super::automation::export_rules;
use super::export::{is_cut, lowest_level};
use super::{Caller, Failure, Service, page};

/// The scope at a path of a request; `None` for "".
pub(super) fn scope_at(state: &State, path: &str) -> Result<Option<ScopeId>, Failure> {
    let Some(path) = page::within(path)? else {
        return Ok(None);
    };
    match state.scope_at(&path) {
        Some(scope) => Ok(Some(scope.id)),
        None => Err(Failure::not_found(Rejection::UnknownScopes(vec![path]), state.revision())),
    }
}

impl Service {
    pub(super) async fn get_scope(
        &self,
        caller: &Caller,
        request: v1::GetScopeRequest,
    ) -> Result<v1::GetScopeResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let path = command::path("path", &request.path)?;
        let revision = state.revision();
        match state.scope_at(&path) {
            Some(scope) => Ok(v1::GetScopeResponse { scope: Some(view::scope(scope)), revision }),
            None => Err(Failure::not_found(Rejection::UnknownScopes(vec![path]), revision)),
        }
    }

    pub(super) async fn list_scopes(
        &self,
        caller: &Caller,
        request: v1::ListScopesRequest,
    ) -> Result<v1::ListScopesResponse, Failure> {
        let size = page::size(request.page_size)?;
        let state = self.view(caller, request.read).await?;
        let labels = command::labels("labels", request.labels)?;
        let scopes = page::scopes(&state, &request.path, &request.page_token)?;
        let (scopes, next_page_token) = page::take(
            scopes,
            size,
            |scope| scope.labels.include(&labels).then(|| view::scope(scope)),
            |scope| scope.path.to_string(),
        );
        Ok(v1::ListScopesResponse { scopes, next_page_token, revision: state.revision() })
    }

    pub(super) async fn list_resources(
        &self,
        caller: &Caller,
        request: v1::ListResourcesRequest,
    ) -> Result<v1::ListResourcesResponse, Failure> {
        let size = page::size(request.page_size)?;
        // The number of the last resource of the page before.
        let from = match request.page_token.as_str() {
            "" => 0,
            token => {
                let last = token.parse::<u32>().ok();
                last.and_then(|last| last.checked_add(1)).ok_or_else(page::strange_token)?
            }
        };
        let state = self.view(caller, request.read).await?;
        let (resources, next_page_token) = page::take(
            state.catalogue().skip_while(|(id, _)| id.0 < from),
            size,
            |(_, resource)| Some(view::resource(resource)),
            |(id, _)| id.0.to_string(),
        );
        let revision = state.revision();
        Ok(v1::ListResourcesResponse { resources, revision, next_page_token })
    }

    pub(super) async fn get_template(
        &self,
        caller: &Caller,
        request: v1::GetTemplateRequest,
    ) -> Result<v1::GetTemplateResponse, Failure> {
        let name = command::name("name", &request.name)?;
        let state = self.view(caller, request.read).await?;
        let revision = state.revision();
        match state.template(&name) {
            Some(template) => {
                let template = Some(view::template(&state, template));
                Ok(v1::GetTemplateResponse { template, revision })
            }
            None => Err(Failure::not_found(Rejection::UnknownTemplate(name), revision)),
        }
    }

    pub(super) async fn list_templates(
        &self,
        caller: &Caller,
        request: v1::ListTemplatesRequest,
    ) -> Result<v1::ListTemplatesResponse, Failure> {
        let size = page::size(request.page_size)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(command::name("page_token", token)?),
        };
        let state = self.view(caller, request.read).await?;
        let templates = state
            .templates()
            .skip_while(|template| after.as_ref().is_some_and(|after| template.name <= *after));
        let (templates, next_page_token) = page::take(
            templates,
            size,
            |template| Some(view::template(&state, template)),
            |template| template.name.to_string(),
        );
        let revision = state.revision();
        Ok(v1::ListTemplatesResponse { templates, next_page_token, revision })
    }

    pub(super) async fn get_drift(
        &self,
        caller: &Caller,
        request: v1::GetDriftRequest,
    ) -> Result<v1::GetDriftResponse, Failure> {
        let size = page::size(request.page_size)?;
        let state = self.view(caller, request.read).await?;
        let scopes = page::scopes(&state, &request.scope, &request.page_token)?;
        let (drifts, next_page_token) = page::take(
            scopes,
            size,
            |scope| drift(&state, scope.id).map(|drift| view::drift(&state, &drift)),
            |scope| scope.path.to_string(),
        );
        Ok(v1::GetDriftResponse { drifts, next_page_token, revision: state.revision() })
    }

    pub(super) async fn export_plan(
        &self,
        caller: &Caller,
        request: v1::ExportPlanRequest,
    ) -> Result<v1::ExportPlanResponse, Failure> {
        if request.page_size > 0 || !request.page_token.is_empty() {
            return self.export_page(caller, request).await;
        }
        let state = self.view(caller, request.read).await?;
        let within = scope_at(&state, &request.scope)?;
        let depth = request.depth.map_or(usize::MAX, |depth| depth as usize);
        // Counted before anything is copied: the ledger waits meanwhile.
        if !is_at_most(&state, within, depth, MAX_BATCH) {
            let problem = format!(
                "leads to a plan of more than {MAX_BATCH} things, the most that a plan names: export it \
                 in pages (page_size), or with a depth and what is further down scope by scope"
            );
            return Err(Failure::from(Malformed::new("scope", problem)));
        }
        let exported = export_to(&state, within, depth);
        let (mut plan, lowest) = (plan::encode(&exported), lowest_level(&state, within, depth));
        for (message, planned) in plan.scopes.iter_mut().zip(&exported.scopes) {
            message.keep_unnamed = state.scope_at(&planned.path).is_some_and(|scope| is_cut(scope, lowest));
            if let Some(scope) = state.scope_at(&planned.path) {
                export_rules(&state, &request.scope, scope, message, &mut plan.rules);
            }
        }
        Ok(v1::ExportPlanResponse { plan: Some(plan), revision: state.revision(), ..Default::default() })
    }
}
