//! Reads of scopes, resources and templates.

use quorate_codec::{command, view};
use quorate_ledger::query::drift;
use quorate_ledger::{Rejection, ScopeId, State};
use quorate_proto::v1;

use crate::service::call::page;
use crate::service::{Caller, Failure, Service};

/// The scope at a path of a request; `None` for "".
pub(in crate::service) fn scope_at(state: &State, path: &str) -> Result<Option<ScopeId>, Failure> {
    let Some(path) = page::within(path)? else {
        return Ok(None);
    };
    match state.scope_at(&path) {
        Some(scope) => Ok(Some(scope.id)),
        None => Err(Failure::not_found(Rejection::UnknownScopes(vec![path]), state.revision())),
    }
}

impl Service {
    pub(in crate::service) async fn get_scope(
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

    pub(in crate::service) async fn list_scopes(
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

    pub(in crate::service) async fn list_resources(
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

    pub(in crate::service) async fn get_template(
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

    pub(in crate::service) async fn list_templates(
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

    pub(in crate::service) async fn get_drift(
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
}
