//! No response exceeds the 4 MiB that clients receive by default, and nothing is lost for it.

use quorate_codec::block;
use v1::batch_result::Result as Answer;
use v1::watch_request::Start;
use v1::watch_response::Item;

use super::*;

const CLIENT_LIMIT: usize = 4 << 20;

/// Checks the size of a response with these events, and returns their revisions.
fn revisions(response: &impl prost::Message, events: &[v1::Event]) -> Vec<u64> {
    let bytes = response.encoded_len();
    let is_alone = matches!(events, [event] if event.encoded_len() > CLIENT_LIMIT - 1_000);
    assert!(bytes <= CLIENT_LIMIT || is_alone, "{bytes} bytes with {} events", events.len());
    events.iter().map(|event| event.revision).collect()
}

impl Bench {
    async fn apply(&mut self, plan: v1::Plan) -> u64 {
        let request = v1::ApplyPlanRequest {
            request_id: id(),
            plan: Some(plan),
            validate_only: false,
            ..Default::default()
        };
        self.quotas.apply_plan(request).await.expect("applied").into_inner().revision
    }

    /// Makes a scope with a path of almost 1,000 bytes.
    async fn deep_scope(&mut self) -> String {
        let path = |depth| format!("acme{}", format!("/{}", "x".repeat(63)).repeat(depth));
        let scopes = (1..16).map(|depth| v1::PlannedScope { path: path(depth), ..Default::default() });
        self.apply(v1::Plan { scopes: scopes.collect(), ..Default::default() }).await;
        path(15)
    }

    /// Lists, watches and exports give each event of a range once.
    async fn check_events(&mut self, first: u64, last: u64) {
        let all: Vec<_> = (first..=last).collect();
        let (mut listed, mut from_revision) = (Vec::new(), first);
        while from_revision <= last {
            let request = v1::ListEventsRequest { from_revision, ..Default::default() };
            let page = self.events.list_events(request).await.expect("a page").into_inner();
            listed.extend(revisions(&page, &page.events));
            from_revision = page.next_revision;
        }
        assert_eq!(listed, all);

        let request = v1::WatchRequest { start: Some(Start::FromRevision(first)), ..Default::default() };
        let mut watch = self.events.watch(request).await.expect("a watch").into_inner();
        let mut watched = Vec::new();
        while watched.len() < all.len() {
            let message = watch.message().await.expect("no failure").expect("a message");
            if let Some(Item::Events(found)) = &message.item {
                watched.extend(revisions(&message, &found.events));
            }
        }
        assert_eq!(watched, all);

        let (mut exported, mut from_revision) = (Vec::new(), first);
        while from_revision > 0 {
            let request = v1::ExportEventsRequest { from_revision, to_revision: last };
            let page = self.events.export_events(request).await.expect("a page").into_inner();
            let events = block::sent(&page.block).expect("a block");
            let events: Vec<_> =
                events.into_iter().map(|event| block::event(event).expect("an event")).collect();
            exported.extend(revisions(&page, &events));
            from_revision = page.next_revision;
        }
        assert_eq!(exported, all);
    }

    async fn batch_of(&mut self, request: v1::BatchRequest, commands: Vec<Command>) -> v1::BatchResponse {
        let count = commands.len();
        let commands = (0..).zip(commands).map(|(tag, each)| command(tag, each)).collect();
        let mut request = tonic::Request::new(v1::BatchRequest { commands, ..request });
        request.set_timeout(PATIENCE);
        let response = self.ledger.batch(request).await.expect("a response within the limit").into_inner();
        assert!(response.results.iter().map(|result| result.tag).eq(0..count as u64));
        response
    }
}

/// Scopes below "acme" that take 4.2 kB each in a plan.
fn heavy_scopes(numbers: std::ops::Range<usize>) -> Vec<v1::PlannedScope> {
    let labels =
        Some(v1::Labels { labels: (0..16).map(|key| (format!("k{key}"), "𝄞".repeat(63))).collect() });
    let scope = |number| v1::PlannedScope {
        path: format!("acme/{number}"),
        labels: labels.clone(),
        ..Default::default()
    };
    numbers.map(scope).collect()
}

#[tokio::test]
async fn a_page_ends_before_the_event_that_would_make_it_too_large() {
    let mut bench = Bench::new().await;
    let first = bench.apply(v1::Plan { scopes: heavy_scopes(0..980), ..Default::default() }).await + 1;
    // Each plan changes one limit, so it is one event, which has the whole plan. A large one follows one just below
    // the size at which a watch, an export and a list end their pages.
    let mut last = 0;
    for (amount, scopes) in (1..).zip([50, 980, 230, 980, 460, 980]) {
        let policy = Some(v1::Policy { limit: limit(&format!("{amount}")), ..Default::default() });
        let quotas = vec![v1::ResourcePolicy { resource: "instances".into(), policy }];
        let mut scopes = heavy_scopes(0..scopes);
        scopes.push(v1::PlannedScope { path: "acme/ml".into(), quotas, ..Default::default() });
        last = bench.apply(v1::Plan { scopes, ..Default::default() }).await;
    }
    assert_eq!(last, first + 5);
    bench.check_events(first, last).await;

    let quota = v1::QuotaName { scope: "acme/ml".into(), resource: "instances".into() };
    let of = Some(v1::get_history_request::Of::Quota(quota));
    let (mut history, mut request) = (Vec::new(), v1::GetHistoryRequest { of, ..Default::default() });
    while history.is_empty() || !request.page_token.is_empty() {
        let page = bench.query.get_history(request.clone()).await.expect("a page").into_inner();
        history.extend(revisions(&page, &page.events));
        request.page_token = page.next_page_token;
    }
    assert_eq!(history[1..], (first..=last).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_full_batch_of_long_refusals_keeps_every_outcome() {
    let mut bench = Bench::new().await;
    let why = "𝄞".repeat(256);
    bench
        .quotas
        .lock_quota(v1::LockQuotaRequest { reason: why.clone(), ..lock("acme") })
        .await
        .expect("locked");
    let before = bench.revision().await;
    let commands = (0..8_192).map(|_| Command::Reserve(reserve("1"))).collect();
    let results = bench.batch_of(v1::BatchRequest::default(), commands).await.results;
    let lock_reason = |(result, revision): (&v1::BatchResult, u64)| {
        assert_eq!((result.code, &*result.reason), (Code::FailedPrecondition as i32, "LOCKED"));
        assert_eq!(result.revision, revision);
        let Some(Answer::Rejection(rejection)) = &result.result else { panic!("{result:?}") };
        let Some(v1::rejection::Reason::Locked(locked)) = &rejection.reason else { panic!("{result:?}") };
        locked.locks[0].lock.clone().expect("the lock").reason
    };
    let reasons: Vec<_> = results.iter().zip(before + 1..).map(lock_reason).collect();
    assert_eq!(reasons[0], why);
    assert!(reasons[8_191].starts_with('𝄞') && reasons[8_191].ends_with('…'), "{}", reasons[8_191]);
}

#[tokio::test]
async fn a_batch_with_many_warnings_keeps_every_grant_and_counts_them() {
    let mut bench = Bench::of(16 << 20).await;
    let scope = bench.deep_scope().await;
    let enforcement = v1::Enforcement::Warn.into();
    let policy = v1::Policy { limit: limit("0"), enforcement, ..Default::default() };
    let quota = v1::SetQuotaRequest { resource: "vcpus".into(), ..set_quota(&scope, policy) };
    bench.quotas.set_quota(quota).await.expect("a quota");
    let line = v1::Line { scope, resource: "vcpus".into(), amount: "1".into(), ..Default::default() };
    let reserve = |request_id| {
        Command::Reserve(v1::ReserveRequest { request_id, lines: vec![line.clone()], ..Default::default() })
    };
    let check = |response: &v1::BatchResponse| {
        for result in &response.results {
            let Some(Answer::Reserve(granted)) = &result.result else { panic!("{result:?}") };
            assert_eq!(granted.warnings.len() + granted.warnings_omitted as usize, 1);
        }
    };
    let preview = v1::BatchRequest { atomic: true, validate_only: true, ..Default::default() };
    let preview = bench.batch_of(preview, vec![reserve(String::new()); 2_500]).await;
    check(&preview);
    assert_eq!(preview.would_write.len() + preview.would_write_omitted as usize, 2_500);
    check(&bench.batch_of(v1::BatchRequest::default(), (0..4_200).map(|_| reserve(id())).collect()).await);
}

/// Gives a deep scope so many quotas that each list of them exceeds the limit. Returns their resources.
async fn many_quotas(bench: &mut Bench) -> (String, Vec<String>) {
    let path = bench.deep_scope().await;
    let names: Vec<_> = (0..4_200).map(|number| format!("r{number:062}")).collect();
    for names in names.chunks(2_100) {
        let kind = v1::ResourceKind::Capacity.into();
        let resource =
            |name: &String| v1::Resource { name: name.clone(), unit: "u".into(), decimals: 0, kind };
        let policy = Some(v1::Policy { limit: limit("1"), ..Default::default() });
        let quota = |name: &String| v1::ResourcePolicy { resource: name.clone(), policy: policy.clone() };
        let quotas = names.iter().map(quota).collect();
        let scopes = vec![v1::PlannedScope { path: path.clone(), quotas, ..Default::default() }];
        bench
            .apply(v1::Plan { resources: names.iter().map(resource).collect(), scopes, ..Default::default() })
            .await;
    }
    (path, names)
}

#[tokio::test]
async fn one_scope_with_thousands_of_quotas_is_spread_over_responses() {
    let mut bench = Bench::new().await;
    let (path, names) = many_quotas(&mut bench).await;

    let (mut usages, mut sums) = (Vec::new(), Vec::new());
    let mut request = v1::GetUsageRequest { scope: path.clone(), ..Default::default() };
    while sums.is_empty() || !request.page_token.is_empty() {
        let page = bench.query.get_usage(request.clone()).await.expect("a page").into_inner();
        usages.extend(page.usages.into_iter().map(|usage| usage.resource));
        sums.extend(page.sums.into_iter().map(|sum| sum.resource));
        request.page_token = page.next_page_token;
    }
    assert!(usages == names && sums == names, "{} usages, {} sums", usages.len(), sums.len());

    let request = v1::WatchRequest { start: Some(Start::Snapshot(true)), ..Default::default() };
    let mut watch = bench.events.watch(request).await.expect("a watch").into_inner();
    let mut all = v1::Snapshot::default();
    while let Some(Item::Snapshot(part)) = watch.message().await.expect("no failure").expect("a message").item
    {
        assert!(part.encoded_len() < CLIENT_LIMIT - 100 && part.resources.len() < names.len());
        all.merge(&*part.encode_to_vec()).expect("a snapshot");
    }
    assert!(all.resources.iter().map(|resource| &resource.name).filter(|name| name.len() == 63).eq(&names));
    assert!(all.quotas.iter().filter(|quota| quota.scope == path).map(|quota| &quota.resource).eq(&names));
    assert_eq!((all.scopes.len(), all.quotas.len()), (17, names.len() + 2));
}

#[tokio::test]
async fn an_event_that_is_larger_than_the_limit_goes_alone() {
    let mut bench = Bench::new().await;
    let (path, names) = many_quotas(&mut bench).await;
    for names in names.chunks(64) {
        let line = |name: &String| v1::Line {
            scope: path.clone(),
            resource: name.clone(),
            amount: "1".into(),
            ..Default::default()
        };
        let request = v1::ReserveRequest { lines: names.iter().map(line).collect(), ..reserve("1") };
        bench.ledger.reserve(request).await.expect("room");
    }
    // The event of this rejection lists all that is in use.
    let delete = v1::DeleteScopeRequest { request_id: id(), path, ..Default::default() };
    assert_eq!(reason(&bench.quotas.delete_scope(delete).await.expect_err("in use")), "IN_USE");
    let large = bench.revision().await;
    bench.ledger.reserve(reserve("1")).await.expect("room");
    let request = v1::ListEventsRequest { from_revision: large, ..Default::default() };
    assert!(bench.events.list_events(request).await.expect("a page").get_ref().encoded_len() > CLIENT_LIMIT);
    bench.check_events(large - 1, large + 1).await;
}
