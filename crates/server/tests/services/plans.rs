//! Plans in parts and exports in pages, over plain gRPC.

use futures_util::stream;
use quorate_proto::v1;
use tonic::Status;

use crate::{Bench, id, limit};

impl Bench {
    /// Sends each scope of the plan as a piece of its own.
    pub async fn parts(&mut self, plan: &v1::Plan) -> Result<Vec<v1::PlanPart>, Status> {
        let rest = v1::Plan { scopes: Vec::new(), ..plan.clone() };
        let scopes = plan.scopes.iter().map(|it| v1::Plan { scopes: vec![it.clone()], ..Default::default() });
        let request = |plan| v1::PreparePlanRequest { plan: Some(plan), prune: true, diff: false };
        let pieces: Vec<_> = scopes.chain([rest]).map(request).collect();
        let mut responses = self.quotas.prepare_plan(stream::iter(pieces)).await?.into_inner();
        let mut parts = Vec::new();
        while let Some(response) = responses.message().await? {
            parts.extend(response.part);
        }
        Ok(parts)
    }

    pub async fn apply_part(&mut self, part: v1::PlanPart) {
        if part.plan.is_some() {
            let request = v1::ApplyPlanRequest { request_id: id(), plan: part.plan, ..Default::default() };
            let applied = self.quotas.apply_plan(request).await.expect("a part is legal").into_inner();
            return assert_eq!(applied.changed, part.changed);
        }
        let batch = v1::BatchRequest {
            request_id: id(),
            atomic: true,
            commands: part.deletions,
            ..Default::default()
        };
        let results = self.ledger.batch(batch).await.expect("decided").into_inner().results;
        assert!(results.iter().all(|result| result.code == 0), "{results:?}");
    }

    pub async fn exported(&mut self, request: v1::ExportPlanRequest) -> v1::ExportPlanResponse {
        self.quotas.export_plan(request).await.expect("an export").into_inner()
    }
}

fn quota(limit: Option<v1::Limit>) -> v1::ResourcePolicy {
    v1::ResourcePolicy {
        resource: "instances".into(),
        policy: Some(v1::Policy { limit, ..Default::default() }),
    }
}

/// A tree whose limits leave no slack under its child policy, so that a wrong order of changes is refused.
fn tight_plan(next: &mut impl FnMut(u64) -> u64) -> v1::Plan {
    use v1::ChildPolicy::*;
    let policy = [EachWithinParent, SumWithinParent, SumWithinParent, Unchecked][next(4) as usize];
    let join = |all: u64, one: u64| if policy == SumWithinParent { all + one } else { all.max(one) };
    let tier = 1 + next(50);
    let mut scopes = Vec::new();
    let mut add = |path: String, needed: u64, choice: u64| {
        let word = |word| Some(v1::Limit { limit: Some(word) });
        let quotas = match choice {
            0 => vec![],
            1 => vec![quota(word(v1::limit::Limit::Inherit(Default::default())))],
            2 if policy == Unchecked => vec![quota(word(v1::limit::Limit::Unlimited(Default::default())))],
            3 if policy == Unchecked => vec![quota(limit("0"))],
            _ => vec![quota(limit(&needed.to_string()))],
        };
        scopes.push(v1::PlannedScope { path, quotas, ..Default::default() });
    };
    let (mut total, mut on_tier) = (0, Vec::new());
    for team in 0..3 {
        let mut needed = 0;
        for user in 0..next(4) {
            let path = format!("org/t{team}/u{user}");
            let (own, has_tier, overrides) = (1 + next(50), next(2) == 0, next(3) == 0);
            let is_by_tier = has_tier && !overrides;
            add(path.clone(), own, if is_by_tier { 0 } else { 9 });
            on_tier.extend(has_tier.then_some(path));
            needed = join(needed, if is_by_tier { tier } else { own });
        }
        add(format!("org/t{team}"), needed, next(8));
        total = join(total, needed);
    }
    add("org".into(), total, next(12));
    scopes.last_mut().expect("the root").set_child_policy(policy);
    scopes.iter_mut().filter(|it| on_tier.contains(&it.path)).for_each(|it| it.template = "tier".into());
    let quotas = vec![quota(limit(&tier.to_string()))];
    let tier = v1::PlannedTemplate { name: "tier".into(), quotas, ..Default::default() };
    v1::Plan { templates: vec![tier], scopes, ..Default::default() }
}

#[tokio::test]
async fn parts_are_each_legal_and_end_as_one_atomic_command_does_also_after_an_interruption() {
    // Its parts have room for one or two changes.
    let mut divided = Bench::of(600).await;
    let mut atomic = Bench::new().await;
    let mut seed = 7u64;
    let mut next = |below: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % below
    };
    let mut applied = 0;
    for round in 0..60 {
        let plan = tight_plan(&mut next);
        let request =
            v1::ApplyAndPruneRequest { request_id: id(), plan: Some(plan.clone()), ..Default::default() };
        let whole = atomic.quotas.apply_and_prune(request).await;
        let parts = match (whole, divided.parts(&plan).await) {
            (Ok(_), Ok(parts)) => parts,
            (Err(whole), Err(refusal)) => {
                assert_eq!(whole.message(), refusal.message());
                continue;
            }
            differing => panic!("round {round}: {differing:?}"),
        };
        let cut = next(parts.len() as u64 + 1) as usize;
        for part in parts.into_iter().take(cut) {
            divided.apply_part(part).await;
        }
        for part in divided.parts(&plan).await.expect("the rest") {
            divided.apply_part(part).await;
        }
        let request = v1::ExportPlanRequest::default();
        assert_eq!(divided.exported(request.clone()).await.plan, atomic.exported(request).await.plan);
        applied += 1;
    }
    assert!(applied > 45, "only {applied} plans were legal");
}

#[tokio::test]
async fn an_old_limit_holds_until_the_new_ones_below_it_do() {
    let mut bench = Bench::of(600).await;
    let plan = |limits: &[(&str, Option<&str>)]| {
        let scope = |(path, amount): &(&str, Option<&str>)| v1::PlannedScope {
            path: (*path).into(),
            quotas: amount.map(|amount| quota(limit(amount))).into_iter().collect(),
            ..Default::default()
        };
        v1::Plan { scopes: limits.iter().map(scope).collect(), ..Default::default() }
    };
    let before = plan(&[("org", Some("9")), ("org/ml", Some("2")), ("org/ml/a", None)]);
    for part in bench.parts(&before).await.expect("parts") {
        bench.apply_part(part).await;
    }
    for (own, deletions) in [("1", [0, 1]), ("5", [1, 0])] {
        let after = plan(&[("org", Some("9")), ("org/ml", None), ("org/ml/a", Some(own))]);
        let parts = bench.parts(&after).await.expect("parts");
        assert_eq!(parts.iter().map(|part| part.deletions.len()).collect::<Vec<_>>(), deletions, "{own}");
    }

    let cut = v1::ExportPlanRequest { scope: "org".into(), depth: Some(1), ..Default::default() };
    let scopes = bench.exported(cut).await.plan.expect("a plan").scopes;
    assert_eq!(scopes.iter().map(|scope| scope.keep_unnamed).collect::<Vec<_>>(), [false, true]);
}

#[tokio::test]
async fn the_pages_of_an_export_show_the_revision_of_the_first() {
    let mut bench = Bench::new().await;
    let whole = bench.exported(v1::ExportPlanRequest::default()).await;
    let mut request = v1::ExportPlanRequest { page_size: 2, ..Default::default() };
    let mut joined = v1::Plan::default();
    for number in 0.. {
        let page = bench.exported(request.clone()).await;
        assert_eq!(page.revision, whole.revision);
        prost::Message::merge(&mut joined, &prost::Message::encode_to_vec(&page.plan.expect("a page"))[..])
            .expect("a plan");
        if page.next_page_token.is_empty() {
            assert!(number > 5);
            break;
        }
        request.page_token = page.next_page_token;
        let scope =
            v1::CreateScopeRequest { request_id: id(), path: format!("z{number}"), ..Default::default() };
        bench.quotas.create_scope(scope).await.expect("a scope");
    }
    assert_eq!(Some(joined), whole.plan);
    request.page_token = "nonsense".into();
    let refused = bench.quotas.export_plan(request).await.expect_err("no token");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
}
