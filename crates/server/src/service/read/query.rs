//! Reads of quotas and holds.

use quorate_codec::{command, view};
use quorate_ledger::hold::{Tags, TagsRef};
use quorate_ledger::outcome::QuotaName;
use quorate_ledger::pool::Waiter;
use quorate_ledger::tree::Account;
use quorate_ledger::{HoldId, Malformed, PackedHold, Path, Rejection, ResourceId, Scope, State, Tag};
use quorate_proto::v1;
use quorate_proto::v1::read::Kind;

use super::history::projections::Wanted;
use super::quota::summary::has_status;
use super::quota::usage;
use crate::service::call::page;
use crate::service::{Caller, Failure, Service};

/// How far the page before came: a scope, and the number of the resource there, if one was looked at:
/// "path:number" or "path:". `None` for the first page.
fn quota_token(token: &str) -> Result<Option<(Path, Option<ResourceId>)>, Failure> {
    if token.is_empty() {
        return Ok(None);
    }
    let parse = |(path, resource): (&str, &str)| {
        let path = page::path_token(path).ok()?;
        let resource = match resource {
            "" => None,
            number => Some(ResourceId(number.parse().ok()?)),
        };
        Some((path, resource))
    };
    let parsed = token.rsplit_once(':').and_then(parse).map(Some);
    parsed.ok_or_else(page::strange_token)
}

/// The scope, and then what is counted there after a resource.
fn looked_at(scope: &Scope, after: Option<ResourceId>) -> impl Iterator<Item = (&Scope, Option<&Account>)> {
    let accounts = scope.accounts().iter().filter(move |account| Some(account.resource) > after);
    std::iter::once(None).chain(accounts.map(Some)).map(move |account| (scope, account))
}

/// Which holds are wanted: those that pass everything that is said.
struct Filter {
    within: Option<Path>,
    tags: Tags,
}

impl Filter {
    fn of(request: &v1::ListHoldsRequest) -> Result<Self, Malformed> {
        let within = match request.scope.as_str() {
            "" => None,
            path => Some(command::path("scope", path)?),
        };
        let labels = command::labels("labels", request.labels.clone())?;
        Ok(Self { within, tags: Tags::new(&request.job, &request.consumer, labels)? })
    }

    /// The holds to look at, from an id on.
    fn candidates<'a>(
        &self,
        state: &'a State,
        from: HoldId,
    ) -> impl Iterator<Item = &'a PackedHold> + use<'a> {
        let Tags { job, consumer, .. } = &self.tags;
        let tag = job.as_deref().map(Tag::Job).or(consumer.as_deref().map(Tag::Consumer));
        let tagged = tag.map(|tag| state.holds_maybe_tagged(tag, from));
        let all = tagged.is_none().then(|| state.live_holds_from(from));
        tagged.into_iter().flatten().chain(all.into_iter().flatten())
    }

    fn passes<'a>(&self, mut paths: impl Iterator<Item = &'a Path>, tags: TagsRef<'_>) -> bool {
        let within = self.within.as_ref().is_none_or(|top| paths.any(|path| path.is_within(top)));
        let wanted = TagsRef::from(Some(&self.tags));
        within
            && wanted.job.is_none_or(|job| tags.job == Some(job))
            && wanted.consumer.is_none_or(|consumer| tags.consumer == Some(consumer))
            && wanted.labels().all(|wanted| tags.labels().any(|label| label == wanted))
    }
}

/// The id of the hold that a request names. Another tenant's is unknown.
pub(super) fn visible_hold(
    state: &State,
    caller: &Caller,
    id: HoldId,
    [key, scope, name]: [&str; 3],
) -> Result<HoldId, Failure> {
    let unknown = |rejection| Failure::not_found(rejection, state.revision());
    if let Some(scope) = quorate_codec::idempotency::scope_of_name(scope, name, key)? {
        return if id != 0 {
            Err(Malformed::new("hold_name", "is given together with hold_id; give one of them").into())
        } else if caller.sight.sees(scope.as_str()) {
            state.hold_with_name(&scope, name, state.time()).map_err(unknown)
        } else {
            Err(unknown(Rejection::UnknownScopes(vec![scope])))
        };
    }
    let id = match (id, key) {
        (id, "") => id,
        (0, key) => {
            let mut key = quorate_codec::idempotency::key("hold_key", key)?;
            key.own(&caller.session.identity());
            state.hold_with_key(&key, state.time()).map_err(unknown)?
        }
        _ => {
            return Err(Malformed::new("hold_key", "is given together with hold_id; give one of them").into());
        }
    };
    if caller.sight.sees_hold(state, id) { Ok(id) } else { Err(unknown(Rejection::UnknownHold(id))) }
}

/// Merges holds and waiters, each ascending by id.
fn by_id<'a>(
    holds: impl Iterator<Item = &'a PackedHold>,
    waiters: impl Iterator<Item = &'a Waiter>,
) -> impl Iterator<Item = Listed<'a>> {
    let (mut holds, mut waiters) = (holds.peekable(), waiters.peekable());
    std::iter::from_fn(move || {
        let earlier = waiters.next_if(|waiter| holds.peek().is_none_or(|hold| waiter.id < hold.id));
        earlier.map(Listed::Waiter).or_else(|| holds.next().map(Listed::Hold))
    })
}

enum Listed<'a> {
    Hold(&'a PackedHold),
    Waiter(&'a Waiter),
}

impl Service {
    pub(in crate::service) async fn get_quota(
        &self,
        caller: &Caller,
        request: v1::GetQuotaRequest,
    ) -> Result<v1::GetQuotaResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let name = command::name("resource", &request.resource)?;
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let revision = state.revision();
        let rejected = |rejection| Failure::not_found(rejection, revision);
        let scope =
            state.scope_at(&path).ok_or_else(|| rejected(Rejection::UnknownScopes(vec![path.clone()])))?;
        let resource = state
            .resource_id(&name)
            .ok_or_else(|| rejected(Rejection::UnknownResources(vec![name.clone()])))?;
        match view::quota_for(&state, scope, resource, now, |path| caller.sight.sees(path)) {
            Some(quota) => Ok(v1::GetQuotaResponse { quota: Some(caller.sight.quota(quota)), revision }),
            None => {
                let quota = QuotaName { scope: path, resource: name };
                Err(rejected(Rejection::UnknownQuotas(vec![quota])))
            }
        }
    }

    pub(in crate::service) async fn list_quotas(
        &self,
        caller: &Caller,
        request: v1::ListQuotasRequest,
    ) -> Result<v1::ListQuotasResponse, Failure> {
        let size = page::size(request.page_size)?;
        let status = v1::QuotaStatus::try_from(request.status)
            .map_err(|_| Malformed::new("status", format!("is {}, which is not a status", request.status)))?;
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let (path, resource) = quota_token(&request.page_token)?.unzip();
        // What is left of the scope in which the page before ended, and then those after it.
        let rest = path.as_ref().and_then(|path| state.scope_at(path));
        let rest = rest.into_iter().flat_map(|scope| looked_at(scope, resource.flatten()).skip(1));
        let scopes = page::scopes_after(&state, &request.scope, path.clone())?;
        let wanted = usage::wanted(&state, &request.resource)?;
        let passes = |scope: &Scope, account: &Account| {
            wanted.is_none_or(|id| id == account.resource)
                && (request.kind.is_empty() || scope.kind.as_str() == request.kind)
                && has_status(account, &state.standing(scope.id, account, now), status)
        };
        let (quotas, next_page_token) = page::take(
            rest.chain(scopes.flat_map(|scope| looked_at(scope, None))),
            size,
            |(scope, account)| {
                let quota = view::quota_for(
                    &state,
                    scope,
                    account.filter(|account| passes(scope, account))?.resource,
                    now,
                    |path| caller.sight.sees(path),
                );
                quota.map(|quota| caller.sight.quota(quota))
            },
            |(scope, account)| {
                let resource = account.map(|account| account.resource.0.to_string()).unwrap_or_default();
                format!("{}:{resource}", scope.path)
            },
        );
        Ok(v1::ListQuotasResponse { quotas, next_page_token, revision: state.revision() })
    }

    pub(in crate::service) async fn get_hold(
        &self,
        caller: &Caller,
        request: v1::GetHoldRequest,
    ) -> Result<v1::GetHoldResponse, Failure> {
        let state = self.view(caller, request.read).await?;
        let revision = state.revision();
        let id = visible_hold(
            &state,
            caller,
            request.hold_id,
            [&request.hold_key, &request.hold_scope, &request.hold_name],
        )?;
        let hold = match (state.live_hold(id), state.waiter(id), state.closing(id)) {
            (Some(hold), ..) => caller.sight.hold(view::live_hold(&state, hold)),
            (_, Some(waiter), _) => caller.sight.hold(view::waiter(&state, waiter)),
            (.., Some(closing)) => view::closed_hold(closing),
            _ => return Err(Failure::not_found(Rejection::UnknownHold(id), revision)),
        };
        Ok(v1::GetHoldResponse { hold: Some(hold), revision })
    }

    pub(in crate::service) async fn list_holds(
        &self,
        caller: &Caller,
        request: v1::ListHoldsRequest,
    ) -> Result<v1::ListHoldsResponse, Failure> {
        let size = page::size(request.page_size)?;
        let filter = Filter::of(&request)?;
        let from = page::next_id(&request.page_token)?;
        let state = self.view(caller, request.read).await?;
        if let Some(path) = &filter.within
            && state.scope_at(path).is_none()
        {
            let rejection = Rejection::UnknownScopes(vec![path.clone()]);
            return Err(Failure::not_found(rejection, state.revision()));
        }
        let waiters = state.waiters_from(from).take_while(|_| request.include_waiters);
        let has_name = |listed: &Listed<'_>| {
            let name = match listed {
                Listed::Hold(hold) => state.hold_name(hold.id).map(|name| &*name.text),
                Listed::Waiter(waiter) => waiter.terms.name.as_deref(),
            };
            name == Some(request.name.as_str())
        };
        let shown = |listed: &Listed<'_>| match listed {
            _ if !request.name.is_empty() && !has_name(listed) => None,
            Listed::Hold(hold) => filter
                .passes(state.lines_of(hold).map(|(_, path)| path), hold.tags())
                .then(|| view::live_hold(&state, hold)),
            Listed::Waiter(waiter) => filter
                .passes(
                    waiter.lines.iter().map(|line| &state.scope(line.scope).path),
                    waiter.terms.tags.as_deref().into(),
                )
                .then(|| view::waiter(&state, waiter)),
        };
        let (holds, next_page_token) = page::take(
            by_id(filter.candidates(&state, from), waiters),
            size,
            |listed| shown(listed).map(|hold| caller.sight.hold(hold)),
            |(Listed::Hold(PackedHold { id, .. }) | Listed::Waiter(Waiter { id, .. }))| id.to_string(),
        );
        let epoch_id = state.fencing_epoch().unwrap_or(0);
        Ok(v1::ListHoldsResponse { holds, next_page_token, revision: state.revision(), epoch_id })
    }

    pub(in crate::service) async fn get_usage(
        &self,
        caller: &Caller,
        request: v1::GetUsageRequest,
    ) -> Result<v1::GetUsageResponse, Failure> {
        let (state, now) = self.view_and_time(caller, request.read).await?;
        usage::usage(&state, &caller.sight, &request, now)
    }

    pub(in crate::service) async fn get_consumer_view(
        &self,
        caller: &Caller,
        request: v1::GetConsumerViewRequest,
    ) -> Result<v1::GetConsumerViewResponse, Failure> {
        let path = command::path("scope", &request.scope)?;
        let (state, now) = self.view_and_time(caller, request.read).await?;
        usage::consumer_view(&state, &caller.sight, &path, now)
    }

    pub(in crate::service) async fn get_usage_series(
        &self,
        caller: &Caller,
        request: v1::GetUsageSeriesRequest,
    ) -> Result<v1::GetUsageSeriesResponse, Failure> {
        let wanted = self.wanted(caller, request.read).await?;
        self.usage_series(&request, wanted).await
    }

    pub(in crate::service) async fn get_history(
        &self,
        caller: &Caller,
        request: v1::GetHistoryRequest,
    ) -> Result<v1::GetHistoryResponse, Failure> {
        if let Some(v1::get_history_request::Of::Quota(quota)) = &request.of
            && !caller.sight.sees(&quota.scope)
        {
            self.authorize_locally(
                caller,
                crate::service::Operation::GetHistory.need(),
                Some(&mut quota.scope.clone()),
            )?;
        }
        let wanted = self.wanted(caller, request.read).await?;
        match caller.sight.confined() {
            Some(_) => self.confined_history(&caller.sight, request, wanted).await,
            None => self.history(request, wanted).await,
        }
    }

    pub(in crate::service) async fn list_holders(
        &self,
        caller: &Caller,
        request: v1::ListHoldersRequest,
    ) -> Result<v1::ListHoldersResponse, Failure> {
        let wanted = self.wanted(caller, request.read).await?;
        self.holders(&request, wanted).await
    }

    pub(in crate::service) async fn get_denials(
        &self,
        caller: &Caller,
        request: v1::GetDenialsRequest,
    ) -> Result<v1::GetDenialsResponse, Failure> {
        let wanted = self.wanted(caller, request.read).await?;
        self.denials(&caller.sight, &request, wanted).await
    }

    pub(in crate::service) async fn list_projections(
        &self,
        _: &Caller,
        _: v1::ListProjectionsRequest,
    ) -> Result<v1::ListProjectionsResponse, Failure> {
        Ok(self.projections())
    }

    pub(in crate::service) async fn rebuild_projection(
        &self,
        _: &Caller,
        request: v1::RebuildProjectionRequest,
    ) -> Result<v1::RebuildProjectionResponse, Failure> {
        self.rebuild(&request.name).await
    }

    /// What a read wants of a projection.
    pub(in crate::service) async fn wanted(
        &self,
        caller: &Caller,
        read: Option<v1::Read>,
    ) -> Result<Wanted, Failure> {
        let deadline = caller.deadline;
        let revision = match read.and_then(|read| read.kind) {
            Some(Kind::AtRevision(_) | Kind::AtTimeMs(_)) => {
                let problem = "asks for the past; projections are there as of now only";
                return Err(Failure::from(Malformed::new("read", problem)));
            }
            // However far the ledger is by now.
            Some(Kind::AtLeast(revision)) => {
                self.reach(caller, read).await?;
                revision
            }
            Some(Kind::MaxLagMs(_)) | None => self.reach(caller, read).await?,
        };
        Ok(Wanted { revision, deadline })
    }
}
