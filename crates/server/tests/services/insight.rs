//! Forecasts, anomalies, trends and recommendations, after days that pass on a clock of the test.

use quorate_config::UsageSettings;
use quorate_proto::v1::RecommendationKind as Kind;
use quorate_proto::v1::insight_client::InsightClient;
use quorate_store::rocks::RocksStore;

use super::*;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A node that follows its clock over any step.
struct Days {
    clock: Arc<SetClock>,
    /// The midnight at which hour 0 begins.
    start_ms: u64,
    channel: Channel,
    insight: InsightClient<Channel>,
    stop: oneshot::Sender<()>,
    node: JoinHandle<Result<(), ServerError>>,
}

fn policy(amount: &str) -> v1::Policy {
    v1::Policy { limit: limit(amount), ..Default::default() }
}

fn scope(path: &str, resource: &str, policy: v1::Policy) -> v1::PlannedScope {
    let quotas = vec![v1::ResourcePolicy { resource: resource.into(), policy: Some(policy) }];
    v1::PlannedScope { path: path.into(), quotas, ..Default::default() }
}

fn instances(scope: &str, amount: u64, ttl_ms: Option<u64>) -> v1::ReserveRequest {
    let line = v1::Line {
        scope: scope.into(),
        resource: "instances".into(),
        amount: amount.to_string(),
        ..Default::default()
    };
    v1::ReserveRequest { lines: vec![line], ttl_ms, ..Default::default() }
}

impl Days {
    async fn start(settings: Config, store: Box<dyn Store>, clock: Arc<SetClock>, start_ms: u64) -> Self {
        let (stop, stopped) = oneshot::channel::<()>();
        let endpoint =
            Channel::from_shared(format!("http://{}", settings.client.listen)).expect("an address");
        let parts = parts(store, Arc::clone(&clock) as Arc<dyn Clock>);
        let node = tokio::spawn(server::run(settings, parts, async move { drop(stopped.await) }));
        let deadline = Instant::now() + PATIENCE;
        let channel = loop {
            if let Ok(channel) = endpoint.connect().await {
                break channel;
            }
            assert!(!node.is_finished(), "the node has ended: {:?}", node.await);
            assert!(Instant::now() < deadline, "the node does not listen");
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        Self { clock, start_ms, insight: InsightClient::new(channel.clone()), channel, stop, node }
    }

    fn settings() -> Config {
        Config { max_clock_step_ms: 400 * DAY_MS, ..config(4 << 20) }
    }

    async fn on(settings: Config, store: Box<dyn Store>, scopes: Vec<v1::PlannedScope>) -> Self {
        let start_ms = (SystemClock.now_ms() / DAY_MS + 2) * DAY_MS;
        let days = Self::start(settings, store, Arc::new(SetClock(AtomicU64::new(0))), start_ms).await;
        days.go_to(0);
        ClusterClient::new(days.channel.clone())
            .initialize(v1::InitializeRequest::default())
            .await
            .expect("a cluster");
        days.apply(Some(v1::Plan { scopes, ..Default::default() })).await;
        days
    }

    async fn new(scopes: Vec<v1::PlannedScope>) -> Self {
        Self::on(Self::settings(), Box::new(SimulatedStore::new(Disk::new(1))), scopes).await
    }

    async fn end(self) {
        drop((self.stop, self.channel, self.insight));
        self.node.await.expect("no panic").expect("a clean stop");
    }

    /// To a minute into an hour.
    fn go_to(&self, hour: u64) {
        self.clock
            .0
            .fetch_max(self.start_ms + hour * HOUR_MS + 60_000 - SystemClock.now_ms(), Ordering::Relaxed);
    }

    fn hour_of(&self, time_ms: u64) -> Option<u64> {
        Some(time_ms.checked_sub(self.start_ms)? / HOUR_MS)
    }

    fn id(&self) -> String {
        let bits = u128::from(self.clock.now_ms()) << 80
            | 7 << 76
            | 0b10 << 62
            | u128::from(SystemRng.next_u64() >> 2);
        uuid::Uuid::from_u128(bits).to_string()
    }

    fn ledger(&self) -> LedgerClient<Channel> {
        LedgerClient::new(self.channel.clone())
    }

    async fn apply(&self, plan: Option<v1::Plan>) {
        let request = v1::ApplyPlanRequest { request_id: self.id(), plan, ..Default::default() };
        QuotasClient::new(self.channel.clone()).apply_plan(request).await.expect("the plan is taken");
    }

    async fn price(&self, resource: &str, amount: &str) {
        let request = v1::SetPriceRequest {
            request_id: self.id(),
            resource: resource.into(),
            per_hour: resource == "instances",
            amount: amount.into(),
            ..Default::default()
        };
        QuotasClient::new(self.channel.clone()).set_price(request).await.expect("a price");
    }

    async fn reserve(&self, scope: &str, amount: u64) -> Result<u64, Status> {
        let request = v1::ReserveRequest { request_id: self.id(), ..instances(scope, amount, None) };
        Ok(self.ledger().reserve(request).await?.into_inner().hold_id)
    }

    async fn peak(&self, scope: &str, amount: u64) {
        let hold_id = self.reserve(scope, amount).await.expect("room");
        let request = v1::ReleaseRequest { request_id: self.id(), hold_id, ..Default::default() };
        self.ledger().release(request).await.expect("released");
    }

    async fn spend(&self, scope: &str, amount: u64) {
        let lines = vec![v1::HoldAmount {
            scope: scope.into(),
            resource: "api_calls".into(),
            amount: amount.to_string(),
        }];
        let request = v1::ConsumeRequest { request_id: self.id(), lines, ..Default::default() };
        self.ledger().consume(request).await.expect("room");
    }

    async fn forecast(
        &mut self,
        scope: &str,
        resource: &str,
        horizon: u32,
    ) -> Result<Vec<v1::QuotaForecast>, Status> {
        let request =
            v1::GetForecastRequest { scope: scope.into(), resource: resource.into(), horizon, read: None };
        Ok(self.insight.get_forecast(request).await?.into_inner().forecasts)
    }

    async fn advice(&mut self, scope: &str) -> Vec<v1::Recommendation> {
        let request = v1::GetRecommendationsRequest { scope: scope.into(), ..Default::default() };
        self.insight.get_recommendations(request).await.expect("advice").into_inner().recommendations
    }

    async fn analytics(
        &mut self,
        scope: &str,
        start_ms: u64,
        end_ms: u64,
    ) -> Result<v1::GetAnalyticsResponse, Status> {
        let request = v1::GetAnalyticsRequest { scope: scope.into(), start_ms, end_ms, read: None };
        Ok(self.insight.get_analytics(request).await?.into_inner())
    }
}

fn summaries(advice: &[v1::Recommendation]) -> Vec<&str> {
    advice.iter().map(|it| it.summary.as_str()).collect()
}

#[tokio::test]
async fn growing_capacity_has_a_trend_and_runs_out_when_the_forecast_reaches_its_limit() {
    let mut days = Days::new(vec![scope("acme", "instances", policy("250"))]).await;
    let new = days.forecast("acme", "instances", 0).await.expect("an answer").remove(0);
    assert!(new.points.is_empty() && new.warnings[0].starts_with("the history is too short"), "{new:?}");
    for hour in 0..=120 {
        days.go_to(hour);
        days.peak("acme", 100 + hour).await;
    }
    let made = days.forecast("acme", "instances", 0).await.expect("a forecast").remove(0);
    assert_eq!(
        (made.history.len(), made.points.len(), days.hour_of(made.runs_out_at_ms)),
        (120, 48, Some(150))
    );
    let test = made.back_test.expect("a back-test");
    assert!(
        made.method.contains("trend") && test.mean_absolute_error < test.seasonal_naive_error,
        "{test:?}"
    );
    assert_eq!(days.forecast("acme", "instances", 24).await.expect("a forecast")[0].runs_out_at_ms, 0);

    let trends =
        days.insight.get_trends(v1::GetTrendsRequest::default()).await.expect("trends").into_inner().trends;
    assert_eq!(
        (trends[0].direction(), trends[0].change_per_day, trends[0].days),
        (v1::TrendDirection::Rising, 24.0, 5)
    );
}

#[tokio::test]
async fn a_budget_runs_out_only_if_its_period_does_not_turn_first() {
    let daily = v1::Policy { period: "day".into(), ..policy("300") };
    let mut days =
        Days::new(vec![scope("daily", "api_calls", daily), scope("once", "api_calls", policy("505"))]).await;
    for hour in 0..36 {
        days.go_to(hour);
        days.spend("daily", 10).await;
        days.spend("once", 10).await;
    }
    days.go_to(36);
    let all = days.forecast("", "", 0).await.expect("forecasts");
    let told: Vec<_> = all
        .iter()
        .map(|it| {
            (&*it.scope, &*it.taken, days.hour_of(it.runs_out_at_ms), days.hour_of(it.period_ends_at_ms))
        })
        .collect();
    assert_eq!(told, [("once", "360", Some(50), None), ("daily", "120", None, Some(48))]);
}

#[tokio::test]
async fn analytics_have_the_usage_the_cost_and_the_anomalies_of_their_span() {
    let mut acme = scope("acme", "api_calls", v1::Policy { period: "day".into(), ..policy("2400") });
    acme.quotas.extend(scope("acme", "cost_usd", policy("100000")).quotas);
    let mut days = Days::new(vec![acme]).await;
    days.price("api_calls", "0.5").await;
    for hour in 0..=96 {
        days.go_to(hour);
        days.spend("acme", if hour == 96 { 500 } else { 10 }).await;
    }
    let calm = days.analytics("acme", 0, days.start_ms + 3 * DAY_MS).await.expect("analytics");
    assert_eq!((calm.cost(), calm.projected_monthly_cost()), ("360", "3600"));
    let calls = &calm.usage[0];
    assert_eq!(
        (calls.spent, calls.average, calls.peak, calls.efficiency),
        (Some(720.0), 10.0, 10.0, Some(10.0))
    );
    assert_eq!((calm.trends[0].direction(), calm.anomalies.len()), (v1::TrendDirection::Steady, 0));

    let all = days.analytics("acme", 0, 0).await.expect("analytics");
    let spike = &all.anomalies[0];
    assert_eq!((all.cost(), days.hour_of(spike.time_ms)), ("730", Some(96)));
    assert!(spike.reason.contains("above the highest before it"), "{spike:?}");
    let found = days.insight.get_anomalies(v1::GetAnomaliesRequest::default()).await.expect("anomalies");
    assert_eq!(found.into_inner().anomalies, all.anomalies);
}

#[tokio::test]
async fn recommended_limits_fit_the_tree_and_keep_the_rest_of_the_policy() {
    let wide = v1::Policy { soft: "50".into(), max_ttl_ms: HOUR_MS, allow_transfer: true, ..policy("100") };
    let mut days = Days::new(vec![
        scope("acme", "instances", policy("100")),
        scope("acme/tight", "instances", policy("10")),
        scope("acme/wide", "instances", wide),
    ])
    .await;
    for day in 0..8 {
        days.go_to(24 * day);
        days.peak("acme/wide", 16).await;
        assert_eq!(days.advice("acme").await.len(), usize::from(day == 7), "lowering takes a week");
    }
    days.reserve("acme/tight", 12).await.expect_err("denied");
    let advice = days.advice("acme").await;
    assert_eq!(
        summaries(&advice),
        [
            "raise the limit of instances at acme/tight from 10 to 15",
            "lower the limit of instances at acme/wide from 100 to 20"
        ]
    );
    assert_eq!((advice[0].saving(), advice[1].saving()), ("-5", "80"));
    for one in advice {
        days.apply(one.plan).await;
    }
    let request = v1::GetQuotaRequest { scope: "acme/wide".into(), resource: "instances".into(), read: None };
    let quota =
        QueryClient::new(days.channel.clone()).get_quota(request).await.expect("a quota").into_inner().quota;
    let kept = quota.and_then(|quota| quota.policy).expect("a policy");
    assert_eq!(
        (kept.limit, &*kept.soft, kept.max_ttl_ms, kept.allow_transfer),
        (limit("20"), "10", HOUR_MS, true)
    );
    assert_eq!(
        summaries(&days.advice("acme").await),
        ["lower the limit of instances at acme from 100 to 20"]
    );
}

#[tokio::test]
async fn a_full_pool_is_efficient_and_no_plan_raises_it() {
    let quotas = [
        ("pool", "instances", "10"),
        ("pool/a", "instances", "10"),
        ("pool/b", "instances", "10"),
        ("pool/c", "cost_usd", "50"),
    ];
    let mut days =
        Days::new(quotas.map(|(path, resource, amount)| scope(path, resource, policy(amount))).into()).await;
    days.reserve("pool/a", 9).await.expect("room");
    days.go_to(48);
    let report = days.analytics("pool", 0, 0).await.expect("analytics");
    assert!(report.efficiency.is_some_and(|it| (88.0..=90.0).contains(&it)), "{:?}", report.efficiency);
    let of_pool = report.recommendations.iter().find(|it| it.scope == "pool").expect("advice for the pool");
    assert!(of_pool.plan.is_none() && of_pool.summary.starts_with("add capacity"), "{of_pool:?}");
    days.end().await;
}

#[tokio::test]
async fn a_cheaper_tier_and_old_holds_are_found() {
    let acme = v1::PlannedScope { path: "acme".into(), template: "startup".into(), ..Default::default() };
    let mut days = Days::new(vec![acme, scope("other", "instances", policy("10"))]).await;
    days.reserve("other", 1).await.expect("room");
    let leaked = days.reserve("acme", 2).await.expect("room");
    let idle = days.reserve("acme", 3).await.expect("room");
    let commit = v1::CommitRequest { request_id: days.id(), hold_id: idle, ..Default::default() };
    days.ledger().commit(commit).await.expect("committed");
    assert_eq!(days.advice("acme").await, []);

    days.go_to(8 * 24);
    days.reserve("acme", 1).await.expect("room");
    let advice = days.advice("acme").await;
    assert!(advice.iter().all(|it| it.scope == "acme"), "{advice:?}");
    let [tier, leak, old] = [Kind::Tier, Kind::LeakedHold, Kind::IdleHold]
        .map(|kind| advice.iter().find(|it| it.kind() == kind).expect("one of each kind"));
    assert_eq!((&*tier.template, tier.monthly_saving()), ("developer", "70"));
    assert!(tier.evidence.iter().any(|fact| fact == "developer costs 29.99 a month"), "{tier:?}");
    assert!(
        tier.evidence.iter().any(|fact| fact.starts_with("free does not fit: instances: the peak is 6")),
        "{tier:?}"
    );
    assert_eq!(
        (&leak.hold_ids, leak.saving(), &old.hold_ids, old.saving()),
        (&vec![leaked], "2", &vec![idle], "3")
    );
    days.apply(leak.plan.clone()).await;
    days.apply(tier.plan.clone()).await;
    assert!(days.advice("acme").await.iter().all(|it| it.kind() != Kind::Tier));
}

#[tokio::test]
async fn a_tier_that_a_rule_gave_is_advised_on() {
    let mut days = Days::new(vec![scope("acme", "instances", policy("10000"))]).await;
    let rules = vec![v1::AssignmentRule {
        scope: "acme".into(),
        name: "all".into(),
        template: "startup".into(),
        ..Default::default()
    }];
    let scopes = vec![v1::PlannedScope { path: "acme/ml".into(), ..Default::default() }];
    days.apply(Some(v1::Plan { scopes, rules, ..Default::default() })).await;
    for day in [0, 8] {
        days.go_to(24 * day);
        days.peak("acme/ml", 6).await;
    }
    let tier = days.advice("acme").await.into_iter().find(|it| it.kind() == Kind::Tier).expect("a tier");
    assert_eq!((&*tier.scope, &*tier.template, tier.monthly_saving()), ("acme/ml", "developer", "70"));
    assert!(tier.evidence.iter().any(|fact| fact == "developer costs 29.99 a month"), "{tier:?}");
    assert!(tier.evidence.iter().any(|fact| fact.contains("what a rule gave")), "{tier:?}");
    days.apply(tier.plan).await;
    assert!(days.advice("acme").await.iter().all(|it| it.kind() != Kind::Tier));
}

fn monthly(amount: &str) -> v1::Policy {
    v1::Policy { period: "month".into(), ..policy(amount) }
}

/// Tiers with a cost and a policy on calls, which cost 1 each. `acme` is on the first.
async fn on_tiers(tiers: Vec<(&str, v1::Policy, v1::Policy)>) -> Days {
    let days = Days::new(vec![scope("acme", "api_calls", policy("1"))]).await;
    let scopes =
        vec![v1::PlannedScope { path: "acme".into(), template: tiers[0].0.into(), ..Default::default() }];
    let templates = tiers.into_iter().map(|(name, cost, calls)| v1::PlannedTemplate {
        name: name.into(),
        quotas: [scope("", "cost_usd", cost).quotas, scope("", "api_calls", calls).quotas].concat(),
        ..Default::default()
    });
    days.apply(Some(v1::Plan { scopes, templates: templates.collect(), ..Default::default() })).await;
    days.price("api_calls", "1").await;
    days
}

#[tokio::test]
async fn a_tier_keeps_the_caps_and_admits_the_recorded_bursts() {
    let capped = |amount| v1::Policy { caps: vec!["50/day".into()], ..monthly(amount) };
    let mut days = on_tiers(vec![
        ("large", capped("1500"), policy("9000")),
        ("uncapped", monthly("200"), policy("9000")),
        ("slow", capped("300"), v1::Policy { rate: "5/1s".into(), ..policy("9000") }),
        ("fitting", capped("400"), policy("9000")),
    ])
    .await;
    for day in [0, 8] {
        days.go_to(24 * day);
        days.spend("acme", 10).await;
    }
    let tier = days.advice("acme").await.into_iter().find(|it| it.kind() == Kind::Tier).expect("a tier");
    assert_eq!((&*tier.template, tier.monthly_saving()), ("fitting", "0"));
    for fact in ["slow does not fit: it would have refused", "the plan admits every request"] {
        assert!(tier.evidence.iter().any(|it| it.starts_with(fact)), "{tier:?}");
    }
}

#[tokio::test]
async fn a_prepaid_scope_is_given_no_allowance() {
    let tiers = vec![("prepaid", policy("0"), policy("9000")), ("large", monthly("1500"), policy("9000"))];
    let mut days = on_tiers(tiers).await;
    let credit = v1::AddCreditRequest {
        request_id: days.id(),
        scope: "acme".into(),
        resource: "cost_usd".into(),
        name: "payment".into(),
        amount: "20".into(),
        ..Default::default()
    };
    QuotasClient::new(days.channel.clone()).add_credit(credit).await.expect("a credit");
    for day in [0, 8] {
        days.go_to(24 * day);
        days.spend("acme", 10).await;
        assert_eq!(days.advice("acme").await, []);
    }
}

#[tokio::test]
async fn a_budget_is_not_lowered_under_an_estimate_that_was_held() {
    let daily = || v1::Policy { period: "day".into(), ..policy("1000") };
    let mut days = Days::new(["exact", "rough"].map(|path| scope(path, "api_calls", daily())).into()).await;
    for day in 0..8 {
        days.go_to(24 * day);
        days.spend("exact", 8).await;
        days.spend("rough", 8).await;
    }
    let mut estimate = v1::ReserveRequest { request_id: days.id(), ..instances("rough", 500, None) };
    estimate.lines[0].resource = "api_calls".into();
    let hold_id = days.ledger().reserve(estimate).await.expect("room").into_inner().hold_id;
    let release = v1::ReleaseRequest { request_id: days.id(), hold_id, ..Default::default() };
    days.ledger().release(release).await.expect("released");
    assert_eq!(summaries(&days.advice("").await), ["lower the limit of api_calls at exact from 1000 to 10"]);
}

#[tokio::test]
async fn a_partial_grant_does_not_speak_against_a_larger_tier() {
    let acme = v1::PlannedScope { path: "acme".into(), template: "free".into(), ..Default::default() };
    let mut days = Days::new(vec![acme]).await;
    let mut partial = v1::ReserveRequest { request_id: days.id(), ..instances("acme", 99, None) };
    partial.set_mode(v1::Mode::Partial);
    partial.lines[0].minimum = "1".into();
    days.ledger().reserve(partial).await.expect("a part");
    days.reserve("acme", 1).await.expect_err("denied");
    let advice = days.advice("acme").await;
    assert!(advice.iter().any(|it| it.template == "developer"), "{advice:?}");
}

#[tokio::test]
async fn a_release_saves_no_more_than_was_spent() {
    let mut days = Days::new(vec![scope("acme", "instances", policy("10"))]).await;
    days.price("instances", "1").await;
    days.reserve("acme", 1).await.expect("room");
    days.go_to(48);
    days.peak("acme", 1).await;
    let saving: f64 = days.advice("acme").await[0].monthly_saving().parse().expect("a number");
    assert!((47.0..49.0).contains(&saving), "{saving}");
}

#[tokio::test]
async fn a_soft_limit_with_a_grace_is_not_lowered_under_the_peak() {
    let graced = v1::Policy { soft: "50".into(), grace_ms: HOUR_MS, ..policy("100") };
    let mut days = Days::new(vec![scope("acme", "instances", graced)]).await;
    for day in 0..8 {
        days.go_to(24 * day);
        days.peak("acme", 16).await;
    }
    let advice = days.advice("acme").await.remove(0);
    assert!(advice.evidence.iter().any(|fact| fact.ends_with("from 50 to 16")), "{advice:?}");
    days.apply(advice.plan).await;
}

#[tokio::test]
async fn bad_questions_are_refused_and_extreme_spans_are_answered() {
    let mut days = Days::new(vec![scope("acme", "instances", policy("10"))]).await;
    for (scope, resource, horizon, expected) in [
        ("nobody", "", 0, "UNKNOWN_SCOPE"),
        ("acme", "nothing", 0, "UNKNOWN_RESOURCE"),
        ("acme", "vcpus", 0, "UNKNOWN_QUOTA"),
        ("acme", "", 2_161, "MALFORMED"),
    ] {
        assert_eq!(reason(&days.forecast(scope, resource, horizon).await.expect_err("refused")), expected);
    }
    assert_eq!(reason(&days.analytics("acme", 2, 1).await.expect_err("backwards")), "MALFORMED");
    days.peak("acme", 1).await;
    for (start, end) in [(1, 1), (1, u64::MAX), (u64::MAX, 0)] {
        assert_eq!(days.analytics("acme", start, end).await.expect("analytics").usage.len(), 1);
    }
}

#[tokio::test]
async fn hours_are_kept_as_configured_and_a_longer_retention_invents_none() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = || Box::new(RocksStore::new(directory.path().to_owned()));
    let mut settings = Days::settings();
    settings.usage.hours_max_age_ms = 2 * DAY_MS;
    let mut days = Days::on(settings.clone(), store(), vec![scope("acme", "instances", policy("10"))]).await;
    let first_hour = async |days: &mut Days| {
        let made = days.forecast("acme", "instances", 0).await.expect("a forecast");
        days.hour_of(made[0].history[0].time_ms)
    };
    for day in 0..=5 {
        days.go_to(24 * day);
        days.reserve("acme", 1).await.expect("room");
    }
    assert_eq!(first_hour(&mut days).await, Some(73));

    let (clock, start_ms) = (Arc::clone(&days.clock), days.start_ms);
    days.end().await;
    // The node's last tasks let go of the directory a moment after it has stopped.
    let deadline = Instant::now() + PATIENCE;
    while std::fs::File::open(directory.path().join("LOCK")).expect("a lock file").try_lock().is_err() {
        assert!(Instant::now() < deadline, "the directory stays locked");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    settings.usage = UsageSettings::default();
    let mut days = Days::start(settings, store(), clock, start_ms).await;
    for day in [5, 9] {
        days.go_to(24 * day);
        days.reserve("acme", 1).await.expect("room");
        assert_eq!(first_hour(&mut days).await, Some(73));
    }
    let warnings = days.analytics("acme", 0, 0).await.expect("analytics").warnings;
    assert!(warnings[0].starts_with("hourly usage is kept only from"), "{warnings:?}");
    days.end().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn on_demand_the_time_of_the_analytics_of_100_and_of_1000_quotas_with_30_days() {
    let tenants = [("small", 100), ("large", 1_000)];
    let teams: Vec<_> = tenants
        .into_iter()
        .flat_map(|(root, quotas)| (1..quotas).map(move |at| format!("{root}/t{at}")))
        .collect();
    let roots = tenants.map(|(root, _)| scope(root, "instances", policy("1000000")));
    let scopes =
        roots.into_iter().chain(teams.iter().map(|team| scope(team, "instances", policy("500")))).collect();
    let directory = tempfile::tempdir().expect("a directory");
    let mut days =
        Days::on(Days::settings(), Box::new(RocksStore::new(directory.path().to_owned())), scopes).await;
    for hour in 0..=30 * 24 {
        days.go_to(hour);
        let reserve = |(at, team): (u64, &String)| {
            let amount = 10 + hour % 24 + (at + hour * hour) % 7;
            command(at, Command::Reserve(instances(team, amount, Some(HOUR_MS / 2))))
        };
        let commands = (0..).zip(&teams).map(reserve).collect();
        let batch = v1::BatchRequest { request_id: days.id(), atomic: true, commands, ..Default::default() };
        days.ledger().batch(batch).await.expect("room");
        // Flushes the projection, as an hour of real time would.
        days.forecast("small", "instances", 0).await.expect("a forecast");
    }
    let mut best = [Duration::MAX; 2];
    for _ in 0..3 {
        for ((root, quotas), best) in tenants.into_iter().zip(&mut best) {
            let begun = Instant::now();
            let answer = days.analytics(root, 0, 0).await.expect("analytics");
            *best = begun.elapsed().min(*best);
            assert_eq!(answer.trends.iter().filter(|trend| trend.days == 30).count(), quotas);
        }
    }
    let [small, large] = best;
    println!(
        "100 quotas: {small:.0?} (target 1 s); 1,000: {large:.0?}, {:.1}× (target 12×)",
        large.div_duration_f64(small)
    );
    days.end().await;
}

impl Days {
    /// The spend and the projection of the cost report, which the analytics must share, and the hours that are left.
    async fn month(&mut self, scope: &str) -> [f64; 3] {
        let mut query = QueryClient::new(self.channel.clone());
        let request = v1::GetCostReportRequest { scope: scope.into(), ..Default::default() };
        let mut report = async || {
            query
                .get_cost_report(request.clone())
                .await
                .expect("a report")
                .into_inner()
                .period
                .expect("a period")
        };
        let (before, analytics, after) =
            (report().await, self.analytics(scope, 0, 0).await.expect("analytics"), report().await);
        let [spent, first, between, last] =
            [&before.spent, &before.projected, analytics.projected_monthly_cost(), &after.projected]
                .map(|text| text.parse::<f64>().expect("a number"));
        assert!(
            first.min(last) - 0.01 <= between && between <= first.max(last) + 0.01,
            "{first} {between} {last}"
        );
        [spent, first, (before.end_ms - self.clock.now_ms()) as f64 / HOUR_MS as f64]
    }
}

#[tokio::test]
async fn one_spend_has_one_projection_and_its_share_of_the_budget_as_efficiency() {
    let mut acme = scope("acme", "cost_usd", v1::Policy { period: "month".into(), ..policy("100") });
    acme.quotas.extend(scope("acme", "api_calls", policy("100")).quotas);
    let mut days = Days::new(vec![acme]).await;
    days.price("api_calls", "1").await;
    days.spend("acme", 10).await;
    for hour in [0, 5] {
        days.go_to(hour);
        assert_eq!(days.analytics("acme", 0, 0).await.expect("analytics").efficiency, Some(10.0));
        days.month("acme").await;
    }
}

#[tokio::test]
async fn live_holds_are_spent_before_their_charge_and_projected_to_their_end() {
    let mut days =
        Days::new(["open", "leased"].map(|path| scope(path, "instances", policy("64"))).into()).await;
    days.price("instances", "2.5").await;
    days.go_to(1);
    for (scope, ttl_ms) in [("open", None), ("leased", Some(10 * HOUR_MS))] {
        let request = v1::ReserveRequest { request_id: days.id(), ..instances(scope, 64, ttl_ms) };
        days.ledger().reserve(request).await.expect("room");
    }
    days.clock.0.fetch_add(30_000, Ordering::Relaxed);
    let [spent, projected, hours] = days.month("open").await;
    assert!(spent > 1.3 && (projected / 160.0 - hours).abs() < 0.5, "{spent} {projected} {hours}");
    let [spent, projected, hours] = days.month("leased").await;
    assert!(spent > 1.3 && (1_599.99..160.0 * hours).contains(&projected), "{spent} {projected}");
}
