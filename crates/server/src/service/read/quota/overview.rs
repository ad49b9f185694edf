//! Reads of whole subtrees: the overview, the fullest quotas, and the tree for browsing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Bound;

use quorate_codec::view;
use quorate_ledger::access::Rights;
use quorate_ledger::tree::{Account, Standing};
use quorate_ledger::value::Sum;
use quorate_ledger::{LogTime, Path, ResourceId, Scope, ScopeId, State};
use quorate_node::Read;
use quorate_proto::v1;
use quorate_proto::v1::QuotaStatus;
use quorate_proto::v1::read::Kind;

use super::summary;
use super::summary::has_status;
use crate::service::call::normalize::text::nfc;
use crate::service::call::page;
use crate::service::call::sight::Sight;
use crate::service::{Caller, Failure, Service, percent};

/// So many scopes are visited under one lock of the state: nothing is applied meanwhile.
const STEP: usize = 20_000;

/// How many quotas and resources an overview names.
const FULLEST: usize = 10;
const MAX_TOTALS: usize = 1_000;

/// How many quotas an entry of the tree shows.
const MAX_ENTRY_QUOTAS: usize = 32;

/// The place of a quota among others: the fullest is the least. The bits of a positive float are ordered as it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank(Reverse<u64>, ScopeId, ResourceId);

impl Rank {
    /// `None` without a utilization.
    fn of(scope: &Scope, account: &Account, standing: &Standing) -> Option<Self> {
        let (taken, limit) = standing.since_top_up();
        let share = match (taken.units(), limit?.units()) {
            (0, 0) => return None,
            (_, 0) => 1.0,
            (taken, limit) => taken as f64 / limit as f64,
        };
        Some(Self(Reverse(share.to_bits()), scope.id, account.resource))
    }

    fn token(self) -> String {
        format!("{}-{}-{}", self.0.0, self.1.0, self.2.0)
    }

    fn parse(token: &str) -> Option<Self> {
        let (share, rest) = token.split_once('-')?;
        let (scope, resource) = rest.split_once('-')?;
        Some(Self(
            Reverse(share.parse().ok()?),
            ScopeId(scope.parse().ok()?),
            ResourceId(resource.parse().ok()?),
        ))
    }
}

/// The least ranks seen so far.
struct Fullest {
    size: usize,
    ranks: BinaryHeap<Rank>,
    seen: usize,
}

impl Fullest {
    fn new(size: usize) -> Self {
        Self { size, ranks: BinaryHeap::with_capacity(size), seen: 0 }
    }

    fn add(&mut self, rank: Rank) {
        self.seen += 1;
        if self.ranks.len() < self.size {
            self.ranks.push(rank);
        } else if let Some(mut last) = self.ranks.peek_mut().filter(|last| rank < **last) {
            *last = rank;
        }
    }

    fn next_page_token(&self) -> String {
        self.ranks.peek().filter(|_| self.seen > self.size).map(|last| last.token()).unwrap_or_default()
    }

    /// Without those that were deleted since an earlier step saw them.
    fn summaries(self, state: &State, sight: &Sight, now: LogTime) -> Vec<v1::QuotaSummary> {
        let summary = |Rank(_, scope, resource)| {
            let account = state.account(scope, resource)?;
            summary::of(state, sight, state.scope(scope), account, now)
        };
        self.ranks.into_sorted_vec().into_iter().filter_map(summary).collect()
    }
}

impl Service {
    /// Folds the scopes at and below a path, in steps. `finish` sees the state of the last step.
    async fn fold_scopes<A: Send, T>(
        &self,
        caller: &Caller,
        (path, read): (&str, Option<v1::Read>),
        mut folded: A,
        visit: impl Fn(&mut A, &Scope, &State, LogTime),
        finish: impl FnOnce(A, &State, LogTime) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let revision = self.reach(caller, read).await?;
        let time = self.time_of(read);
        let read = match read.and_then(|read| read.kind) {
            Some(Kind::AtRevision(_) | Kind::AtTimeMs(_)) => Read::AtRevision(revision),
            _ => Read::AtLeast(revision),
        };
        let mut after: Option<Path> = None;
        loop {
            {
                let state = self.node.view(read, caller.deadline).await?;
                caller
                    .sight
                    .check_past(&state)
                    .map_err(|unknown| Failure::not_found(unknown, state.revision()))?;
                let now = time.max(state.time());
                let mut scopes = page::scopes_after(&state, path, after)?;
                let last =
                    scopes.by_ref().take(STEP).inspect(|scope| visit(&mut folded, scope, &state, now)).last();
                if scopes.next().is_none() {
                    return finish(folded, &state, now);
                }
                after = last.map(|scope| scope.path.clone());
            }
            tokio::task::yield_now().await;
        }
    }

    pub(in crate::service) async fn get_overview(
        &self,
        caller: &Caller,
        request: v1::GetOverviewRequest,
    ) -> Result<v1::GetOverviewResponse, Failure> {
        type Folded = (v1::GetOverviewResponse, BTreeMap<ResourceId, u64>, Fullest);
        let visit = |(overview, counts, fullest): &mut Folded, scope: &Scope, state: &State, now| {
            overview.scopes += 1;
            for account in scope.accounts().iter().filter(|account| account.quota.is_some()) {
                let standing = state.standing(scope.id, account, now);
                overview.quotas += 1;
                overview.active += u64::from(has_status(account, &standing, QuotaStatus::Active));
                overview.locked += u64::from(has_status(account, &standing, QuotaStatus::Locked));
                overview.exceeded += u64::from(has_status(account, &standing, QuotaStatus::Exceeded));
                *counts.entry(account.resource).or_default() += 1;
                Rank::of(scope, account, &standing).into_iter().for_each(|rank| fullest.add(rank));
            }
        };
        let finish = |(overview, counts, fullest): Folded, state: &State, now| {
            Ok(v1::GetOverviewResponse {
                resources: totals(state, &request.scope, &counts, now)?,
                fullest: fullest.summaries(state, &caller.sight, now),
                revision: state.revision(),
                ..overview
            })
        };
        let start = (Default::default(), BTreeMap::new(), Fullest::new(FULLEST));
        self.fold_scopes(caller, (&request.scope, request.read), start, visit, finish).await
    }

    pub(in crate::service) async fn list_utilization(
        &self,
        caller: &Caller,
        request: v1::ListUtilizationRequest,
    ) -> Result<v1::ListUtilizationResponse, Failure> {
        let size = page::size(request.page_size)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(Rank::parse(token).ok_or_else(page::strange_token)?),
        };
        let resource = match request.resource.as_str() {
            "" => None,
            name => Some(page::resource(&*self.view(caller, request.read).await?, name)?),
        };
        let visit = |(total, fullest): &mut (u64, Fullest), scope: &Scope, state: &State, now| {
            if !request.kind.is_empty() && scope.kind.as_str() != request.kind {
                return;
            }
            let accounts =
                scope.accounts().iter().filter(|account| resource.is_none_or(|id| id == account.resource));
            for rank in accounts
                .filter_map(|account| Rank::of(scope, account, &state.standing(scope.id, account, now)))
            {
                *total += 1;
                if Some(rank) > after {
                    fullest.add(rank);
                }
            }
        };
        let finish = |(total, fullest): (u64, Fullest), state: &State, now| {
            Ok(v1::ListUtilizationResponse {
                next_page_token: fullest.next_page_token(),
                quotas: fullest.summaries(state, &caller.sight, now),
                total,
                revision: state.revision(),
            })
        };
        self.fold_scopes(caller, (&request.scope, request.read), (0, Fullest::new(size)), visit, finish).await
    }

    pub(in crate::service) async fn list_tree(
        &self,
        caller: &Caller,
        request: v1::ListTreeRequest,
    ) -> Result<v1::ListTreeResponse, Failure> {
        let size = page::size(request.page_size)?;
        let search = nfc(&request.search).to_lowercase();
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let scopes = match (search.is_empty(), caller.sight.confined().filter(|_| request.scope.is_empty())) {
            (only_roots, Some(rights)) => subtrees(&state, rights, &request.page_token, only_roots)?,
            (true, None) => children(&state, &request.scope, &request.page_token)?,
            (false, None) => page::scopes(&state, &request.scope, &request.page_token)?,
        };
        let is_found =
            |scope: &Scope| search.is_empty() || scope.path.as_str().to_lowercase().contains(&search);
        let (entries, next_page_token) = page::take(
            scopes,
            size,
            |scope| is_found(scope).then(|| entry(&state, &caller.sight, scope, now)),
            |scope| scope.path.to_string(),
        );
        Ok(v1::ListTreeResponse { entries, next_page_token, revision: state.revision() })
    }
}

/// A tenant's subtrees, or only their roots, after the scope in the token.
fn subtrees<'a>(
    state: &'a State,
    rights: &Rights,
    token: &str,
    only_roots: bool,
) -> Result<Box<dyn Iterator<Item = &'a Scope> + 'a>, Failure> {
    let after = (!token.is_empty()).then(|| page::path_token(token)).transpose()?;
    let roots = rights.roots().skip_while(|root| after.as_ref().is_some_and(|after| !after.is_within(root)));
    let mut walks = Vec::new();
    for root in roots.filter(|root| state.scope_at(root).is_some()) {
        let after = after.clone().filter(|after| after.is_within(root));
        let most = if only_roots { usize::from(after.is_none()) } else { usize::MAX };
        walks.push(page::scopes_after(state, root.as_str(), after)?.take(most));
    }
    Ok(Box::new(walks.into_iter().flatten()))
}

/// The children of a scope, or the roots, after the one in the token.
fn children<'a>(
    state: &'a State,
    path: &str,
    token: &str,
) -> Result<Box<dyn Iterator<Item = &'a Scope> + 'a>, Failure> {
    let after = (!token.is_empty()).then(|| page::path_token(token)).transpose()?;
    let name = after.as_ref().map_or("", Path::name).to_owned();
    Ok(match page::within(path)? {
        None => Box::new(state.trees_from(&name).filter(move |root| root.path.as_str() != name)),
        Some(path) => {
            let later = (Bound::Excluded(name.as_str()), Bound::Unbounded);
            Box::new(
                page::scope(state, &path)?.children.range::<str, _>(later).map(|(_, id)| state.scope(*id)),
            )
        }
    })
}

fn entry(state: &State, sight: &Sight, scope: &Scope, now: LogTime) -> v1::TreeEntry {
    let mut accounts = scope.accounts().iter().filter(|account| account.quota.is_some());
    let shown = accounts.by_ref().take(MAX_ENTRY_QUOTAS);
    let quotas = shown.filter_map(|account| summary::of(state, sight, scope, account, now)).collect();
    let quotas_omitted = u32::try_from(accounts.count()).unwrap_or(u32::MAX);
    v1::TreeEntry { scope: Some(view::scope(scope)), quotas, quotas_omitted }
}

/// Used, held, taken, paid before the last top-up, and the limit at the tops of a subtree.
type Sums = (Sum, Sum, Sum, Sum, Option<Sum>);

fn totals(
    state: &State,
    path: &str,
    quotas: &BTreeMap<ResourceId, u64>,
    now: LogTime,
) -> Result<Vec<v1::ResourceTotal>, Failure> {
    let mut sums: BTreeMap<ResourceId, Sums> = BTreeMap::new();
    let mut add = |top: &Scope| {
        for account in top.accounts() {
            let standing = state.standing(top.id, account, now);
            let zero = Sum::default();
            let (used, held, taken, before, limit) =
                sums.entry(account.resource).or_insert((zero, zero, zero, zero, Some(zero)));
            *used += standing.used;
            *held += standing.held;
            *taken += standing.taken();
            *before += standing.taken().saturating_sub(standing.since_top_up().0);
            *limit = limit.zip(standing.limit).map(|(sum, more)| [sum, more.into()].into_iter().sum());
        }
    };
    match page::within(path)? {
        Some(path) => add(page::scope(state, &path)?),
        None => state.trees().for_each(add),
    }
    // Limited below, and never used: the top has no account.
    for id in quotas.keys() {
        sums.entry(*id).or_default();
    }
    let total = |(id, (used, held, taken, before, limit)): (ResourceId, Sums)| v1::ResourceTotal {
        resource: state.resource(id).name.to_string(),
        unit: state.resource(id).unit.clone(),
        used: used.to_string(),
        held: held.to_string(),
        limit: limit.map(|limit| limit.to_string()),
        utilization: limit
            .and_then(|limit| percent((taken - before).approximate(), (limit - before).approximate())),
        quotas: quotas.get(&id).copied().unwrap_or(0),
    };
    Ok(sums.into_iter().take(MAX_TOTALS).map(total).collect())
}
