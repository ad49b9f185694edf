//! What is taken, seen from above (the roll-up of a subtree) and from inside (what a client of one scope
//! may know).

use std::collections::BTreeMap;

use quorate_codec::headroom::Headroom;
use quorate_codec::number;
use quorate_ledger::tree::{Account, Quota, Standing};
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Path, ResourceId, Scope, State};
use quorate_proto::v1;
use rust_decimal::Decimal;

use crate::service::Failure;
use crate::service::call::sight::Sight;
use crate::service::call::walk::Walk;
use crate::service::call::{page, size};

/// Of more scopes than this nothing is counted: the ledger waits meanwhile.
const MOST_COUNTED: usize = 50_000;

/// Digits of a utilisation behind the point.
const UTILISATION_DIGITS: u32 = 4;

/// Most bytes of the sums on one page, which leaves room for usages.
const MAX_SUMS_BYTES: usize = 3 << 20;

/// Where a page begins. The sums come first, then the scopes.
enum Position {
    /// The token "", or ":number" with the last resource that was shown.
    Sums(Option<ResourceId>),
    /// "path" after a whole scope ("path:" if it has a colon), or "path:number" after a resource there.
    Scopes(Path, Option<ResourceId>),
}

impl Position {
    fn parse(token: &str) -> Result<Self, Failure> {
        let (path, resource) = match token.rsplit_once(':') {
            Some((path, "")) if !path.is_empty() => (path, None),
            Some((path, number)) => {
                (path, Some(ResourceId(number.parse().map_err(|_| page::strange_token())?)))
            }
            None => (token, None),
        };
        Ok(if path.is_empty() {
            Self::Sums(resource)
        } else {
            Self::Scopes(page::path_token(path)?, resource)
        })
    }
}

/// A page of what is taken at and below a scope.
pub(in crate::service) fn usage(
    state: &State,
    sight: &Sight,
    request: &v1::GetUsageRequest,
    now: LogTime,
) -> Result<v1::GetUsageResponse, Failure> {
    let page_size = page::size(request.page_size)?;
    let within = page::within(&request.scope)?;
    let resource = wanted(state, &request.resource)?;
    let token = |path: &str, last: &str| page::resource(state, last).map(|id| format!("{path}:{}", id.0));
    let revision = state.revision();
    let (mut sums, after, rest) = match Position::parse(&request.page_token)? {
        Position::Sums(after) => (sums(state, within.as_ref(), resource, after, now), None, None),
        Position::Scopes(path, last) => {
            let rest = state.scope_at(&path).filter(|_| last.is_some()).map(|scope| (scope, last));
            (Vec::new(), Some(path), rest)
        }
    };
    let scopes = page::scopes_after(state, &request.scope, after)?.map(|scope| (scope, None));
    if let Some(last) = cut(&mut sums, MAX_SUMS_BYTES) {
        let next_page_token = token("", &last.resource)?;
        return Ok(v1::GetUsageResponse { usages: Vec::new(), sums, next_page_token, revision });
    }
    let top = within.as_ref().map_or(1, depth);
    let deepest = request.depth.map_or(usize::MAX, |depth| top.saturating_add(depth as usize));
    let (shown, mut next_page_token) = page::take(
        rest.into_iter().chain(scopes).filter(|(scope, _)| depth(&scope.path) <= deepest),
        page_size,
        |(scope, last)| {
            let is_shown =
                |account: &&Account| Some(account.resource) > *last && is_wanted(account, resource);
            let accounts = scope.accounts().iter().filter(is_shown);
            let mut usages: Vec<_> = accounts
                .map(|account| row(state, sight, scope, account, depth(&scope.path) - top, now))
                .collect();
            if within.as_ref() == Some(&scope.path) {
                usages.extend(resource.and_then(|resource| unused_row(state, sight, scope, resource, now)));
            }
            (!usages.is_empty()).then_some(v1::GetUsageResponse { usages, ..Default::default() })
        },
        |(scope, _)| format!("{}{}", scope.path, if scope.path.as_str().contains(':') { ":" } else { "" }),
    );
    let mut usages = shown.into_iter().flat_map(|scope| scope.usages).collect();
    if let Some(last) = cut(&mut usages, size::MAX_LIST_BYTES - size::of_all(&sums)) {
        next_page_token = token(&last.scope, &last.resource)?;
    }
    Ok(v1::GetUsageResponse { usages, sums, next_page_token, revision })
}

/// Keeps the first items that fit. Returns the last of them if there were more.
fn cut<T: prost::Message>(items: &mut Vec<T>, bytes: usize) -> Option<&T> {
    let (all, kept) = (items.len(), size::fitting(items, bytes));
    items.truncate(kept);
    items.last().filter(|_| kept < all)
}

fn depth(path: &Path) -> usize {
    path.segments().count()
}

/// The resource that is asked for; `None` for every one.
pub(in crate::service) fn wanted(state: &State, name: &str) -> Result<Option<ResourceId>, Failure> {
    if name.is_empty() { Ok(None) } else { page::resource(state, name).map(Some) }
}

fn is_wanted(account: &Account, resource: Option<ResourceId>) -> bool {
    resource.is_none_or(|resource| account.resource == resource)
}

fn row(
    state: &State,
    sight: &Sight,
    scope: &Scope,
    account: &Account,
    depth: usize,
    now: LogTime,
) -> v1::Usage {
    let standing = state.standing(scope.id, account, now);
    let headroom = Headroom::of(state, scope, account.resource, now, |path| sight.sees(path));
    v1::Usage {
        scope: scope.path.to_string(),
        depth: u32::try_from(depth).unwrap_or(u32::MAX),
        resource: state.resource(account.resource).name.to_string(),
        used: standing.used.to_string(),
        held: standing.held.to_string(),
        effective_limit: standing.limit.map(|limit| limit.to_string()),
        available: standing.available().map(|available| available.to_string()),
        obtainable: headroom.text(),
        hidden_limit: headroom.hidden_limit,
        utilisation: utilisation(&standing).map(number::write),
    }
}

/// The row of a scope that has never used a resource, and may use it under a quota above.
fn unused_row(
    state: &State,
    sight: &Sight,
    scope: &Scope,
    resource: ResourceId,
    now: LogTime,
) -> Option<v1::Usage> {
    if scope.account(resource).is_some()
        || state.path_up(scope.id).all(|above| above.quota(resource).is_none())
    {
        return None;
    }
    let headroom = Headroom::of(state, scope, resource, now, |path| sight.sees(path));
    Some(v1::Usage {
        scope: scope.path.to_string(),
        resource: state.resource(resource).name.to_string(),
        used: "0".to_owned(),
        held: "0".to_owned(),
        obtainable: headroom.text(),
        hidden_limit: headroom.hidden_limit,
        ..Default::default()
    })
}

/// How much of its limit is taken; `None` without a limit or when it is 0.
fn utilisation(standing: &Standing) -> Option<Decimal> {
    let (taken, limit) = standing.since_top_up();
    let share = taken.number().checked_div(limit?.number())?;
    Some(share.trunc_with_scale(UTILISATION_DIGITS))
}

/// What is taken of each resource after `after`, at and below a scope or everywhere.
fn sums(
    state: &State,
    within: Option<&Path>,
    resource: Option<ResourceId>,
    after: Option<ResourceId>,
    now: LogTime,
) -> Vec<v1::UsageSum> {
    let tops: Vec<&Scope> = match within {
        Some(path) => state.scope_at(path).into_iter().collect(),
        None => state.trees_from("").collect(),
    };
    let mut taken: BTreeMap<ResourceId, (Sum, Sum)> = BTreeMap::new();
    for (top, account) in tops.iter().flat_map(|top| top.accounts().iter().map(|account| (top.id, account))) {
        if is_wanted(account, resource) && Some(account.resource) > after {
            let (used, held) = taken.entry(account.resource).or_default();
            *used += state.standing(top, account, now).used;
            *held += account.held;
        }
    }
    let mut counts = counted(state, &tops, resource, now);
    let sum = |(id, (used, held)): (ResourceId, (Sum, Sum))| v1::UsageSum {
        resource: state.resource(id).name.to_string(),
        used: used.to_string(),
        held: held.to_string(),
        counts: counts.as_mut().map(|counts| counts.remove(&id).unwrap_or_default()),
    };
    taken.into_iter().map(sum).collect()
}

/// The quota that is taken most, with its share.
type Fullest<'a> = Option<(Decimal, &'a Scope)>;

fn counted(
    state: &State,
    tops: &[&Scope],
    resource: Option<ResourceId>,
    now: LogTime,
) -> Option<BTreeMap<ResourceId, v1::UsageCounts>> {
    let mut counts: BTreeMap<ResourceId, (v1::UsageCounts, Fullest<'_>)> = BTreeMap::new();
    let mut scopes = 0;
    for scope in tops.iter().flat_map(|top| Walk::whole(state, top)) {
        scopes += 1;
        if scopes > MOST_COUNTED {
            return None;
        }
        for account in scope.accounts().iter().filter(|account| is_wanted(account, resource)) {
            let (count, fullest) = counts.entry(account.resource).or_default();
            if account.quota.is_none() {
                continue;
            }
            let standing = state.standing(scope.id, account, now);
            count.quotas += 1;
            count.over += u64::from(standing.over_by().is_some_and(|over| !over.is_zero()));
            count.idle += u64::from(standing.taken().is_zero());
            if let Some(share) = utilisation(&standing)
                && fullest.is_none_or(|(most, _)| share > most)
            {
                *fullest = Some((share, scope));
            }
        }
    }
    let complete = |(id, (count, fullest)): (ResourceId, (v1::UsageCounts, Fullest<'_>))| {
        let counts = v1::UsageCounts {
            scopes: scopes as u64,
            fullest_scope: fullest.map(|(_, scope)| scope.path.to_string()).unwrap_or_default(),
            fullest_utilisation: fullest.map(|(share, _)| number::write(share)).unwrap_or_default(),
            ..count
        };
        (id, counts)
    };
    Some(counts.into_iter().map(complete).collect())
}

/// What a client of a scope may know.
pub(in crate::service) fn consumer_view(
    state: &State,
    sight: &Sight,
    path: &Path,
    now: LogTime,
) -> Result<v1::GetConsumerViewResponse, Failure> {
    let scope = page::scope(state, path)?;
    let quotas = governed(state, scope).into_iter().map(|id| consumer_quota(state, sight, scope, id, now));
    Ok(v1::GetConsumerViewResponse { quotas: quotas.collect(), revision: state.revision() })
}

/// The resources with a quota at or above a scope. Of the others nothing can be taken.
pub(in crate::service) fn governed(state: &State, scope: &Scope) -> Vec<ResourceId> {
    let mut resources: Vec<ResourceId> = state
        .path_up(scope.id)
        .flat_map(Scope::accounts)
        .filter(|account| account.quota.as_ref().is_some_and(Quota::governs))
        .map(|account| account.resource)
        .collect();
    resources.sort_unstable();
    resources.dedup();
    resources
}

pub(in crate::service) fn consumer_quota(
    state: &State,
    sight: &Sight,
    scope: &Scope,
    id: ResourceId,
    now: LogTime,
) -> v1::ConsumerQuota {
    let lineage = state.path_up(scope.id).filter(|scope| sight.sees(scope.path.as_str()));
    let standing = |scope: &Scope| Some(state.standing(scope.id, scope.account(id)?, now));
    let headroom = Headroom::of(state, scope, id, now, |path| sight.sees(path));
    let taken = standing(scope).map_or_else(Sum::default, |own| own.taken().into());
    let resource = state.resource(id);
    v1::ConsumerQuota {
        resource: resource.name.to_string(),
        unit: resource.unit.clone(),
        limit: lineage.filter_map(|scope| standing(scope)?.limit).min().map(|limit| limit.to_string()),
        used: taken.to_string(),
        available: headroom.text(),
        hidden_limit: headroom.hidden_limit,
    }
}
