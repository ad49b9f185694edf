//! What rows of tables and manifests need from the ledger: its resources, the settings that a row leaves as they are,
//! and which ancestors are missing.

use std::collections::{BTreeMap, HashSet};

use quorate_base::values::kubernetes;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_client::{Client, ClientError, v1};
use quorate_document::problem::excerpt;
use tonic::Code;

use super::merge::canonical;
use super::plan_files::{LoadedPlan, Rows, note};
use crate::call::pages::Extent;

const PAGE: u32 = 1_000;

/// With rows in more trees than this, one listing of the ledger is cheaper than one for each.
const MOST_LISTINGS: usize = 32;

/// No scope is deeper, so no more ancestors are made: the server refuses the path.
const MOST_LEVELS: usize = 16;

/// The number of `ResourcePolicy.policy`.
const POLICY: u32 = 2;
/// The number of `Policy.autoscale`.
const AUTOSCALE: u32 = 21;

pub(crate) async fn resources(client: &Client) -> Result<Vec<v1::Resource>, ClientError> {
    let page = |size, token: String| async move { client.list_resources(size, &token).await };
    Ok(Extent::ALL.collect(page).await?.resources)
}

/// Makes whole policies of the rows, and adds the ancestors that they need.
pub(super) async fn complete(
    client: &Client,
    loaded: &mut LoadedPlan,
    rows: &Rows,
) -> Result<(), ClientError> {
    round_sizes(client, loaded, rows).await?;
    let (mut existing, mut kept) = (HashSet::new(), Kept::default());
    for top in tops(rows) {
        if list_scopes(client, top, &mut existing).await? {
            keep_settings(client, top, loaded, rows, &mut kept).await?;
            existing.extend(ancestors(top).map(str::to_owned));
            continue;
        }
        for ancestor in ancestors(top) {
            if found(client.get_scope(ancestor).await)?.is_some() {
                existing.insert(ancestor.to_owned());
            }
        }
    }
    add_ancestors(loaded, rows, &existing);
    keep_assigned_settings(client, loaded, rows, &mut kept).await?;
    match &kept.names[..] {
        [] => {}
        [one] => note(&format!("the quota {one} keeps the settings that the file does not give")),
        [first, rest @ ..] => {
            note(&format!(
                "{first} and {} more quotas keep the settings that the file does not give",
                rest.len()
            ));
        }
    }
    // A cell that says `none` has left empty settings.
    let scopes = loaded.plan.scopes.iter_mut().filter(|scope| rows.scopes.contains(&canonical(&scope.path)));
    for policy in scopes.flat_map(|scope| &mut scope.quotas).filter_map(|quota| quota.policy.as_mut()) {
        policy.autoscale.take_if(|autoscale| **autoscale == v1::Autoscale::default());
        policy.auto_approve.take_if(|bounds| **bounds == v1::AutoApprove::default());
    }
    Ok(())
}

/// Rounds up the sizes of rows that are no whole number of bytes, such as `2.7Gi`.
async fn round_sizes(client: &Client, loaded: &mut LoadedPlan, rows: &Rows) -> Result<(), ClientError> {
    let LoadedPlan { plan, places, .. } = loaded;
    let mut sizes = Vec::new();
    for v1::PlannedScope { path, quotas, .. } in &mut plan.scopes {
        for v1::ResourcePolicy { resource, policy } in quotas {
            let Some(v1::Policy { limit, soft, burst, guarantee, lend, .. }) = policy else { continue };
            let limit = match limit {
                Some(v1::Limit { limit: Some(v1::limit::Limit::Amount(amount)) }) => Some(amount),
                _ => None,
            };
            for text in limit.into_iter().chain([soft, burst, guarantee, lend]) {
                if text.contains('.')
                    && text.trim_end_matches(['B', 'b']).ends_with(['i', 'I'])
                    && let Some((.., mark)) =
                        places.quota_index(path, resource).filter(|(.., mark)| rows.contains(*mark))
                {
                    sizes.push((resource.clone(), text, mark));
                }
            }
        }
    }
    if sizes.is_empty() {
        return Ok(());
    }
    let (known, mut rounded) = (resources(client).await?, Vec::new());
    for (name, text, mark) in sizes {
        let named = plan.resources.iter().chain(&known).filter(|resource| resource.name == name);
        let Some(v1::Resource { unit, decimals, .. }) = named.max_by_key(|resource| resource.decimals) else {
            continue;
        };
        let target = Target { resource: &name, unit, decimals: *decimals };
        if Quantity::parse(text).and_then(|quantity| quantity.convert(target)).is_err()
            && let Some(amount) = kubernetes::rounded_up(text, target)
        {
            rounded.push(format!("{}: \"{text}\" is rounded up to {amount} {unit}", places.map.place(mark)));
            *text = amount.to_string();
        }
    }
    match &rounded[..] {
        [] => {}
        [one] => note(one),
        [first, rest @ ..] => note(&format!("{first}, and {} more sizes likewise", rest.len())),
    }
    Ok(())
}

/// From the root down.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').take(MOST_LEVELS).map(|(end, _)| &path[..end]).filter(|path| !path.is_empty())
}

/// The deepest scope of each tree that has all of its rows at or below it; "" is the whole ledger.
fn tops(rows: &Rows) -> Vec<&str> {
    let mut tops = BTreeMap::new();
    for path in &rows.scopes {
        let top = tops.entry(path.split('/').next()).or_insert(path.as_str());
        while !path.strip_prefix(*top).is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
            *top = top.rsplit_once('/').map_or("", |(parent, _)| parent);
        }
    }
    if tops.len() > MOST_LISTINGS { vec![""] } else { tops.into_values().collect() }
}

/// A malformed path is not there either: the refusal of the plan names its line.
fn found<T>(result: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match result {
        Err(ClientError::Rejected { status, rejection: Some(_) })
            if matches!(status.code(), Code::NotFound | Code::InvalidArgument) =>
        {
            Ok(None)
        }
        other => other.map(Some),
    }
}

/// Returns whether `top` exists.
async fn list_scopes(client: &Client, top: &str, paths: &mut HashSet<String>) -> Result<bool, ClientError> {
    let mut request = v1::ListScopesRequest { path: top.to_owned(), page_size: PAGE, ..Default::default() };
    let Some(mut page) = found(client.list_scopes(request.clone()).await)? else { return Ok(false) };
    loop {
        paths.extend(page.scopes.into_iter().map(|scope| scope.path));
        if page.next_page_token.is_empty() {
            return Ok(true);
        }
        request.page_token = page.next_page_token;
        page = client.list_scopes(request.clone()).await?;
    }
}

/// The rows that were completed from another policy.
#[derive(Default)]
struct Kept {
    /// The positions of their scopes and quotas in the plan.
    rows: HashSet<(usize, usize)>,
    /// Of those that kept a setting.
    names: Vec<String>,
}

impl Kept {
    /// Completes the row of a quota, if it has one.
    fn add(
        &mut self,
        loaded: &mut LoadedPlan,
        rows: &Rows,
        [path, resource]: [&str; 2],
        present: v1::Policy,
    ) {
        let LoadedPlan { plan, places, .. } = loaded;
        let row = places.quota_index(path, resource).filter(|(.., mark)| rows.contains(*mark));
        let Some((scope, index, mark)) = row.filter(|it| self.rows.insert((it.0, it.1))) else { return };
        let policy = places.map.field(Some(mark), POLICY).next();
        let given: Vec<u32> = places.map.children(policy).map(|(_, field)| field).collect();
        let within = places.map.field(policy, AUTOSCALE).flat_map(|mark| places.map.children(Some(mark)));
        let of_autoscale: Vec<u32> = within.map(|(_, field)| field).collect();
        let policy = plan.scopes[scope].quotas[index].policy.get_or_insert_default();
        if inherit_settings(policy, present, &given, &of_autoscale) {
            self.names.push(format!("{}:{}", excerpt(path), excerpt(resource)));
        }
    }
}

async fn keep_settings(
    client: &Client,
    top: &str,
    loaded: &mut LoadedPlan,
    rows: &Rows,
    kept: &mut Kept,
) -> Result<(), ClientError> {
    let mut token = String::new();
    loop {
        let page = client.list_quotas(top, PAGE, &token).await?;
        for quota in page.quotas {
            if let Some(present) = quota.policy {
                kept.add(loaded, rows, [&quota.scope, &quota.resource], present);
            }
        }
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(());
        }
    }
}

/// A new quota keeps the settings that its tier would give it. A dry run without the quotas of the rows shows those.
async fn keep_assigned_settings(
    client: &Client,
    loaded: &mut LoadedPlan,
    rows: &Rows,
    kept: &mut Kept,
) -> Result<(), ClientError> {
    let (mut probe, mut has_new_rows) = (loaded.plan.clone(), false);
    for v1::PlannedScope { path, quotas, .. } in &mut probe.scopes {
        quotas.retain(|quota| {
            let row =
                loaded.places.quota_index(path, &quota.resource).filter(|(.., mark)| rows.contains(*mark));
            has_new_rows |= row.is_some_and(|it| !kept.rows.contains(&(it.0, it.1)));
            row.is_none()
        });
    }
    if !has_new_rows {
        return Ok(());
    }
    let events = match Box::pin(client.diff_plan(&probe, false)).await {
        // The plan itself will be refused, with the line of its mistake.
        Err(ClientError::Rejected { rejection: Some(_), .. }) => return Ok(()),
        response => response?.would_write,
    };
    for event in events.into_iter().rev() {
        if let (Some(v1::event::Body::QuotaSet(set)), Some(quota)) = (event.body, event.touched.first())
            && let Some(assigned) = set.policy
        {
            kept.add(loaded, rows, [&quota.scope, &quota.resource], assigned);
        }
    }
    Ok(())
}

/// Takes from `present` the fields whose numbers are not given. Returns whether one of them was set.
fn inherit_settings(
    policy: &mut v1::Policy,
    mut present: v1::Policy,
    given: &[u32],
    of_autoscale: &[u32],
) -> bool {
    if present.enforcement() == v1::Enforcement::Enforce {
        present.set_enforcement(v1::Enforcement::Unspecified);
    }
    if present.on_reduce() == v1::OnReduce::Freeze {
        present.set_on_reduce(v1::OnReduce::Unspecified);
    }
    let (before, has) = (policy.clone(), |number| given.contains(&number));
    // No `..`: a new setting must be added here.
    let v1::Policy {
        limit: _,
        soft,
        grace_ms,
        burst,
        max_burst_ms,
        overcommit,
        enforcement,
        on_reduce,
        default_ttl_ms,
        max_ttl_ms,
        allow_transfer,
        period,
        anchor,
        tz,
        rollover,
        rate,
        rate_burst,
        carry_overage,
        count_denials,
        autoscale,
        caps,
        label_caps,
        rate_refund,
        guarantee,
        lend,
        weight,
        notice_ms,
        max_run_ms,
        half_life_ms,
        min_run_ms,
        shared_priority,
        auto_approve,
        tz_rule: _,
        cap_changes: _,
    } = present;
    keep(&mut policy.soft, soft, has(2));
    // A timer goes with its threshold.
    keep(&mut policy.grace_ms, grace_ms, has(3) || policy.soft.is_empty());
    keep(&mut policy.burst, burst, has(4));
    keep(&mut policy.max_burst_ms, max_burst_ms, has(5) || policy.burst.is_empty());
    keep(&mut policy.overcommit, overcommit, has(6));
    keep(&mut policy.enforcement, enforcement, has(7));
    keep(&mut policy.on_reduce, on_reduce, has(8));
    keep(&mut policy.default_ttl_ms, default_ttl_ms, has(9));
    keep(&mut policy.max_ttl_ms, max_ttl_ms, has(10));
    keep(&mut policy.allow_transfer, allow_transfer, has(11));
    keep(&mut policy.period, period, has(12));
    let no_period = policy.period.is_empty();
    keep(&mut policy.anchor, anchor, has(13) || no_period);
    keep(&mut policy.caps, caps, has(22));
    keep(&mut policy.label_caps, label_caps, has(28));
    keep(&mut policy.tz, tz, has(14) || no_period && policy.caps.is_empty() && policy.label_caps.is_empty());
    keep(&mut policy.rollover, rollover, has(16) || no_period);
    keep(&mut policy.carry_overage, carry_overage, has(17) || no_period);
    keep(&mut policy.rate, rate, has(18));
    keep(&mut policy.rate_burst, rate_burst, has(19) || policy.rate.is_empty());
    keep(&mut policy.rate_refund, rate_refund, has(23) || policy.rate.is_empty());
    keep(&mut policy.count_denials, count_denials, has(20));
    keep(&mut policy.guarantee, guarantee, has(24));
    keep(&mut policy.lend, lend, has(25) || policy.guarantee.is_empty());
    keep(&mut policy.weight, weight, has(26));
    keep(&mut policy.notice_ms, notice_ms, has(27));
    keep(&mut policy.max_run_ms, max_run_ms, has(29));
    keep(&mut policy.half_life_ms, half_life_ms, has(30));
    keep(&mut policy.min_run_ms, min_run_ms, has(33));
    keep(&mut policy.shared_priority, shared_priority, has(34));
    keep(&mut policy.auto_approve, auto_approve, has(31));
    match (&mut policy.autoscale, autoscale) {
        (Some(settings), Some(present)) => inherit_autoscale(settings, *present, of_autoscale),
        (settings, present) => keep(settings, present, has(AUTOSCALE)),
    }
    *policy != before
}

fn inherit_autoscale(settings: &mut v1::Autoscale, present: v1::Autoscale, given: &[u32]) {
    let v1::Autoscale { min, max, up_percent, down_percent, for_ms, step, cooldown_ms, shadow } = present;
    // The other settings go with the bounds.
    let is_off = given.contains(&1) && settings.min.is_empty();
    let has = |number| is_off || given.contains(&number);
    keep(&mut settings.min, min, has(1));
    keep(&mut settings.max, max, has(2));
    keep(&mut settings.up_percent, up_percent, has(3));
    keep(&mut settings.down_percent, down_percent, has(4));
    keep(&mut settings.for_ms, for_ms, has(5));
    keep(&mut settings.step, step, has(6));
    keep(&mut settings.cooldown_ms, cooldown_ms, has(7));
    keep(&mut settings.shadow, shadow, has(8));
}

fn keep<T>(field: &mut T, present: T, is_given: bool) {
    if !is_given {
        *field = present;
    }
}

/// An existing ancestor above all that the files name is left out: it would be a root of the plan, and `--prune`
/// would remove its other children.
fn add_ancestors(loaded: &mut LoadedPlan, rows: &Rows, existing: &HashSet<String>) {
    let LoadedPlan { plan, places, .. } = loaded;
    for index in 0..plan.scopes.len() {
        let Some(path) = rows.scopes.get(&plan.scopes[index].path) else { continue };
        let mut is_in_plan = false;
        for ancestor in ancestors(path) {
            is_in_plan = is_in_plan || places.scope_index(ancestor).is_some() || !existing.contains(ancestor);
            if is_in_plan {
                places.add_ancestor(plan, ancestor, index);
            }
        }
    }
}
