//! The notes on the scopes, rules and prices that `--prune` keeps although the files no longer name them.

use std::collections::HashSet;

use quorate_client::{Client, ClientError, v1};
use quorate_document::problem::excerpt;
use quorate_ledger::money::COST;

use super::merge::canonical;
use super::plan_files::{LoadedPlan, note};
use crate::call::lookup;
use crate::call::pages::Extent;

/// A failed lookup only leaves its note out.
pub(super) async fn note_all(client: &Client, loaded: &LoadedPlan, under: Option<&str>) {
    let (plan, is_named) = (&loaded.plan, |path: &str| loaded.places.scope_index(path).is_some());
    if let Some(under) = under.filter(|under| !is_named(under)) {
        let scopes = children(client, plan, under).await.unwrap_or_default();
        note_kept("scope", &scopes, "to remove one, use: quorate scope delete");
    }
    // Tables and manifests cannot name a rule or a price.
    if loaded.source.is_none() {
        let rules = rules(client, plan, is_named).await.unwrap_or_default();
        note_kept("rule", &rules, "to remove one, use: quorate rule delete");
        let prices = prices(client, plan, is_named).await.unwrap_or_default();
        note_kept("price", &prices, "to end one, give it the amount inherit");
    }
}

fn note_kept(noun: &str, names: &[String], remedy: &str) {
    let Some((first, rest)) = names.split_first() else { return };
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    note(&format!(
        "--prune keeps the {noun} {}{more}, which the files do not name; {remedy}",
        excerpt(first)
    ));
}

async fn children(client: &Client, plan: &v1::Plan, under: &str) -> Result<Vec<String>, ClientError> {
    let page = |page_size, page_token| {
        let path = under.to_owned();
        client.list_scopes(v1::ListScopesRequest { path, page_size, page_token, ..Default::default() })
    };
    let child = |path: &str| Some(path.strip_prefix(under)?.strip_prefix('/')?.split('/').next()?.to_owned());
    let mut seen: HashSet<_> = plan.scopes.iter().filter_map(|scope| child(&scope.path)).collect();
    let scopes = Extent::ALL.collect(page).await?.scopes.into_iter().map(|scope| scope.path);
    Ok(scopes.filter(|path| child(path).is_some_and(|name| seen.insert(name))).collect())
}

async fn rules(
    client: &Client,
    plan: &v1::Plan,
    is_named: impl Fn(&str) -> bool,
) -> Result<Vec<String>, ClientError> {
    let key = |rule: &v1::AssignmentRule| format!("{} at {}", rule.name, canonical(&rule.scope));
    let planned: HashSet<_> = plan.rules.iter().map(key).collect();
    let all = lookup::rules(client, "", Extent::ALL).await?.rules.into_iter().filter_map(|it| it.rule);
    let own = all.filter(|rule| is_named(&rule.scope) || plan.rules.iter().any(|it| it.scope == rule.scope));
    Ok(own.map(|rule| key(&rule)).filter(|key| !planned.contains(key)).collect())
}

async fn prices(
    client: &Client,
    plan: &v1::Plan,
    is_named: impl Fn(&str) -> bool,
) -> Result<Vec<String>, ClientError> {
    let budget = |into: &str| if into.is_empty() { COST.to_owned() } else { into.to_owned() };
    let planned: HashSet<_> = plan
        .prices
        .iter()
        .map(|it| (canonical(&it.scope), &it.resource, budget(&it.into), &it.labels))
        .collect();
    let page = |page_size, page_token| {
        client.list_prices(v1::ListPricesRequest { page_size, page_token, ..Default::default() })
    };
    let all = Extent::ALL.collect(page).await?.prices;
    let in_force = all.iter().filter(|it| it.current && (it.amount.is_some() || !it.markup.is_empty()));
    let unnamed = in_force.filter(|it| {
        is_named(&it.scope)
            && !planned.contains(&(it.scope.clone(), &it.resource, budget(&it.into), &it.labels))
    });
    Ok(unnamed.map(|it| format!("of {} at {}", it.resource, it.scope)).collect())
}
