//! Hints for a name that does not exist: the most similar one that does, or else the next step.
//!
//! They are a courtesy, so a lookup that fails or is slow only leaves the hint out.

use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};
use tokio::time::timeout;

use super::context::Context;
use super::failure::Failure;

const PATIENCE: Duration = Duration::from_secs(1);

/// One page of candidates is looked at.
const CANDIDATES: u32 = 1_000;

/// A hint to print after a failure that names something unknown.
pub(crate) async fn hint(client: &Client, failure: &Failure, invocation: &[String]) -> Option<String> {
    let failure = if let Failure::Located { failure, .. } = failure { &**failure } else { failure };
    let Failure::Client(ClientError::Rejected { rejection: Some(rejection), .. }) = failure else {
        return None;
    };
    let creates_scope = invocation.windows(2).any(|words| words == ["scope", "create"]);
    let lookup = async {
        let (what, similar) = match rejection.reason.as_ref()? {
            Reason::UnknownScopes(unknown) => {
                let path = unknown.scopes.first()?;
                match similar_scope(client, path).await {
                    None if creates_scope => {
                        return Some("to create the missing parents too, add --parents".to_owned());
                    }
                    similar => ("scope", similar),
                }
            }
            Reason::UnknownResources(unknown) => {
                ("resource", most_similar(unknown.resources.first()?, resources(client).await?))
            }
            Reason::UnknownTemplate(unknown) => {
                ("template", most_similar(&unknown.template, templates(client).await?))
            }
            _ => return None,
        };
        Some(next_step(what, similar))
    };
    timeout(PATIENCE, lookup).await.ok()?
}

/// Says so if a filter names what is not there. That is no error: it may have been deleted, or be created later.
pub(crate) async fn note_unknown(context: &Context<'_>, scope: &str, resource: &str) {
    let client = &context.client;
    let scope = async {
        let is_unknown = !scope.is_empty() && !has_scope(client, scope).await?;
        is_unknown.then_some(())?;
        Some(missing("scope", scope, similar_scope(client, scope).await))
    };
    let resource = async {
        (!resource.is_empty()).then_some(())?;
        let (names, next) = resource_page(client).await?;
        let is_unknown = next.is_empty() && !names.iter().any(|name| name == resource);
        is_unknown.then(|| missing("resource", resource, most_similar(resource, names)))
    };
    if let Ok((scope, resource)) = timeout(PATIENCE, async { tokio::join!(scope, resource) }).await {
        scope.into_iter().chain(resource).for_each(|note| context.output.note(&note));
    }
}

fn missing(what: &str, name: &str, similar: Option<String>) -> String {
    format!("there is no {what} {name}; {}", next_step(what, similar))
}

fn next_step(what: &str, similar: Option<String>) -> String {
    match similar {
        Some(similar) => format!("did you mean {similar}?"),
        None => format!("see: quorate {what} list"),
    }
}

async fn has_scope(client: &Client, path: &str) -> Option<bool> {
    match client.get_scope(path).await {
        Ok(_) => Some(true),
        Err(ClientError::Rejected { status, .. }) if status.code() == tonic::Code::NotFound => Some(false),
        Err(_) => None,
    }
}

/// Among the scopes below the nearest ancestor that exists.
async fn similar_scope(client: &Client, path: &str) -> Option<String> {
    for above in path.rmatch_indices('/').map(|(end, _)| &path[..end]).chain([""]) {
        let request =
            v1::ListScopesRequest { path: above.to_owned(), page_size: CANDIDATES, ..Default::default() };
        if let Ok(response) = client.list_scopes(request).await {
            let below =
                |path: &str| path.get(above.len()..).map(|rest| rest.trim_start_matches('/').to_owned());
            let similar =
                most_similar(&below(path)?, response.scopes.iter().filter_map(|scope| below(&scope.path)))?;
            return Some(if above.is_empty() { similar } else { format!("{above}/{similar}") });
        }
    }
    None
}

async fn resources(client: &Client) -> Option<Vec<String>> {
    Some(resource_page(client).await?.0)
}

async fn resource_page(client: &Client) -> Option<(Vec<String>, String)> {
    let response = client.list_resources(CANDIDATES, "").await.ok()?;
    Some((response.resources.into_iter().map(|resource| resource.name).collect(), response.next_page_token))
}

async fn templates(client: &Client) -> Option<Vec<String>> {
    let response = client.list_templates(CANDIDATES, "").await.ok()?;
    Some(response.templates.into_iter().map(|template| template.name).collect())
}

/// Within one typing error for every three characters and two at most, whatever the letter case. Failing that, a name
/// that begins with the wrong one: `memory_gb` for `memory`.
fn most_similar(wrong: &str, names: impl IntoIterator<Item = String>) -> Option<String> {
    let lower = wrong.to_lowercase();
    let most = (lower.chars().count() / 3).min(2);
    let scored = names.into_iter().filter(|name| name != wrong && !name.is_empty()).filter_map(|name| {
        let other = name.to_lowercase();
        let is_prefix = other.strip_prefix(&lower).is_some_and(|rest| rest.starts_with('_'));
        match strsim::osa_distance(&lower, &other) {
            distance if distance <= most => Some((distance, name)),
            // People say `cpu` for `vcpus`, which is nearer to it than `cpu_hours`.
            distance if is_prefix || (distance <= 2 && most > 0 && other.contains(&lower)) => {
                Some((distance, name))
            }
            _ => None,
        }
    });
    scored.min().map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_close_name_is_suggested() {
        let similar =
            |wrong| most_similar(wrong, ["ml", "web", "vcpus", "cpu_hours", "memory_gb"].map(String::from));
        for (wrong, right) in
            [("mll", "ml"), ("ML", "ml"), ("vpcus", "vcpus"), ("cpu", "vcpus"), ("memory", "memory_gb")]
        {
            assert_eq!(similar(wrong).as_deref(), Some(right));
        }
        assert_eq!([similar("db"), similar("gpus"), similar("ml")], [None, None, None]);
    }
}
