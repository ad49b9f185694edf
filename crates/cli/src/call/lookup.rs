//! Finds the scope of a rule or an alert by its name.

use clap::Args;
use quorate_client::v1::rejection::{PreconditionFailed, Reason};
use quorate_client::{Client, ClientError, v1};
use tonic::Status;

use super::failure::Failure;
use super::pages::Extent;
use crate::args::values;

/// The most scopes that an error names.
const MOST_NAMED: usize = 8;

#[derive(Debug, Args)]
pub(crate) struct Target {
    /// As `list` shows it
    pub(crate) name: String,
    /// Its scope; may be left out if you see only one of that name
    #[arg(long, value_parser = values::wanted)]
    scope: Option<String>,
}

impl Target {
    pub(crate) async fn rule_scope(&self, client: &Client) -> Result<String, Failure> {
        if let Some(scope) = &self.scope {
            return Ok(scope.clone());
        }
        let all = rules(client, "", Extent::ALL).await?.rules.into_iter().filter_map(|status| status.rule);
        self.only("rule", all.filter(|rule| rule.name == self.name).map(|rule| rule.scope).collect())
    }

    pub(crate) async fn alert_scope(&self, client: &Client) -> Result<String, Failure> {
        match &self.scope {
            Some(scope) => Ok(scope.clone()),
            None => Ok(self.alert(client).await?.scope),
        }
    }

    pub(crate) async fn alert(&self, client: &Client) -> Result<v1::Alert, Failure> {
        let scope = self.scope.as_deref();
        let all = alerts(client, scope.unwrap_or_default(), Extent::ALL).await?.alerts;
        // The node normalises the path. Within its subtree, the depth tells it from the others.
        let depth = |path: &str| path.trim_end_matches('/').matches('/').count();
        let is_meant = |alert: &v1::Alert| {
            alert.name == self.name && scope.is_none_or(|scope| depth(scope) == depth(&alert.scope))
        };
        let mut found: Vec<_> = all.into_iter().filter_map(|status| status.alert).filter(is_meant).collect();
        self.only("alert", found.iter().map(|alert| alert.scope.clone()).collect())?;
        Ok(found.swap_remove(0))
    }

    fn only(&self, noun: &str, mut scopes: Vec<String>) -> Result<String, Failure> {
        let name = &self.name;
        match scopes.len() {
            0 => {
                let place = self.scope.as_ref().map(|scope| format!(" at {scope}")).unwrap_or_default();
                let message = format!("there is no {noun} {name}{place}; see: quorate {noun} list");
                let status = Status::not_found(message.clone());
                let failed = PreconditionFailed {
                    reason: format!("UNKNOWN_{}", noun.to_uppercase()),
                    violations: vec![message],
                };
                let rejection =
                    v1::Rejection { reason: Some(Reason::PreconditionFailed(failed)), ..Default::default() };
                Err(ClientError::Rejected { status, rejection: Some(Box::new(rejection)) }.into())
            }
            1 => Ok(scopes.swap_remove(0)),
            count => {
                scopes.truncate(MOST_NAMED);
                let scopes = scopes.join(", ");
                Err(Failure::Usage(format!(
                    "{count} {noun}s are named {name}: give --scope, such as {scopes}"
                )))
            }
        }
    }
}

pub(crate) async fn rules(
    client: &Client,
    scope: &str,
    extent: Extent,
) -> Result<v1::ListRulesResponse, ClientError> {
    let filters = v1::ListRulesRequest { scope: scope.to_owned(), ..Default::default() };
    let page = |page_size, page_token| {
        client.list_rules(v1::ListRulesRequest { page_size, page_token, ..filters.clone() })
    };
    extent.collect(page).await
}

pub(crate) async fn alerts(
    client: &Client,
    scope: &str,
    extent: Extent,
) -> Result<v1::ListAlertsResponse, ClientError> {
    let filters = v1::ListAlertsRequest { scope: scope.to_owned(), ..Default::default() };
    let page = |page_size, page_token| {
        client.list_alerts(v1::ListAlertsRequest { page_size, page_token, ..filters.clone() })
    };
    extent.collect(page).await
}
