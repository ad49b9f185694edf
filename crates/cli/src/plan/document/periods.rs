//! The note on budgets of a table that never reset: a title or an unknown column may have promised a period.

use std::collections::HashSet;

use quorate_client::{Client, v1};
use quorate_document::problem::excerpt;

use super::ledger_view;
use super::plan_files::{LoadedPlan, Rows, note};

/// The number of `ResourcePolicy.policy`.
const POLICY: u32 = 2;
/// The number of `Policy.period`.
const PERIOD: u32 = 12;

/// The policies must be complete, since a row keeps the period that its quota has.
pub(super) async fn note_missing(client: &Client, LoadedPlan { plan, places, .. }: &LoadedPlan, rows: &Rows) {
    // A failed lookup only leaves the note out.
    let known = ledger_view::resources(client).await.unwrap_or_default();
    let budgets = plan.resources.iter().chain(&known).filter(|it| it.kind() == v1::ResourceKind::Budget);
    let budgets: HashSet<_> = budgets.map(|it| &it.name).collect();
    let quotas = plan.scopes.iter().flat_map(|scope| scope.quotas.iter().map(move |it| (&scope.path, it)));
    let mut missing = quotas.filter_map(|(path, v1::ResourcePolicy { resource, policy })| {
        policy.as_ref().filter(|it| budgets.contains(resource) && it.period.is_empty() && is_positive(it))?;
        let (.., mark) = places.quota_index(path, resource).filter(|(.., mark)| rows.contains(*mark))?;
        let says_none =
            places.map.field(places.map.field(Some(mark), POLICY).next(), PERIOD).next().is_some();
        (!says_none).then_some((path, resource, mark))
    });
    let Some((path, resource, mark)) = missing.next() else { return };
    let others = match missing.count() {
        0 => String::new(),
        more => format!(" (and {more} more likewise)"),
    };
    note(&format!(
        "{}: the budget {}:{} has no period, so it never resets{others}; add a column period, with a value like \
         month, or none for a lifetime budget",
        places.map.place(mark),
        excerpt(path),
        excerpt(resource)
    ));
}

fn is_positive(policy: &v1::Policy) -> bool {
    let limit = policy.limit.as_ref().and_then(|limit| limit.limit.as_ref());
    matches!(limit, Some(v1::limit::Limit::Amount(amount)) if amount.contains(|c| matches!(c, '1'..='9')))
}
