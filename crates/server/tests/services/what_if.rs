//! Recorded requests, decided again by one node.

use quorate_client::v1::what_if_client::WhatIfClient;
use serde_json::{Value, json};

use super::*;

/// A node with 10 instances at `acme` and at `acme/ml`.
struct History {
    bench: Bench,
    client: WhatIfClient<Channel>,
    clock: Arc<SetClock>,
}

fn lines(scope: &str, resource: &str, amount: u32) -> Value {
    json!([{"scope": scope, "resource": resource, "amount": amount.to_string()}])
}

fn instances(amount: u32) -> Value {
    lines("acme/ml", "instances", amount)
}

fn amount(limit: u32) -> Value {
    json!({"amount": limit.to_string()})
}

fn quotas(resource: &str, limit: u32) -> Value {
    json!([{"resource": resource, "policy": {"limit": amount(limit)}}])
}

fn plan(limit: u32) -> Value {
    json!({"scopes": (["acme", "acme/ml"].map(|path| json!({"path": path, "quotas": quotas("instances", limit)})))})
}

fn message<T: serde::de::DeserializeOwned>(mut value: Value) -> T {
    value["request_id"] = id().into();
    serde_json::from_value(value).expect("a request")
}

fn counts(answer: &v1::GetWhatIfResponse) -> [u64; 3] {
    [answer.newly_denied, answer.newly_admitted, answer.changed_amounts]
}

fn caveat(answer: &v1::GetWhatIfResponse, kind: &str) -> Option<u64> {
    answer.caveats.iter().find(|caveat| caveat.kind == kind).map(|caveat| caveat.count)
}

fn scopes(answer: &v1::GetWhatIfResponse) -> Vec<&str> {
    answer.differences.iter().map(|difference| difference.scope.as_str()).collect()
}

impl History {
    async fn new() -> Self {
        let (config, clock) = (config(4 << 20), Arc::new(SetClock(AtomicU64::new(0))));
        let channel = Channel::from_shared(format!("http://{}", config.client.listen)).expect("an address");
        let store = Box::new(SimulatedStore::new(Disk::new(1)));
        let mut bench = Bench::of_config(config, Arc::clone(&clock) as Arc<dyn Clock>, store).await;
        bench.plant().await;
        Self { bench, client: WhatIfClient::new(channel.connect_lazy()), clock }
    }

    /// Lets 10 s pass, and returns a time between all events so far and all later ones.
    fn pause(&self) -> u64 {
        let between = self.clock.now_ms() + 5_000;
        self.clock.0.fetch_add(10_000, Ordering::Relaxed);
        between
    }

    async fn reserve(&mut self, request: Value) -> Option<u64> {
        match self.bench.ledger.reserve(message::<v1::ReserveRequest>(request)).await {
            Ok(response) => Some(response.into_inner().hold_id),
            Err(status) => {
                assert_ne!(status.code(), tonic::Code::InvalidArgument, "{status:?}");
                None
            }
        }
    }

    async fn take(&mut self, lines: Value) -> Option<u64> {
        self.reserve(json!({"lines": lines})).await
    }

    /// Sends an atomic batch that must succeed, and returns its last revision.
    async fn run(&mut self, commands: Value) -> u64 {
        let batch = message::<v1::BatchRequest>(json!({"atomic": true, "commands": commands}));
        let results = self.bench.ledger.batch(batch).await.expect("a batch").into_inner().results;
        assert!(results.iter().all(|result| result.code == 0), "{results:?}");
        self.bench.revision().await
    }

    async fn release(&mut self, hold: u64) {
        let request = message::<v1::ReleaseRequest>(json!({"hold_id": hold}));
        self.bench.ledger.release(request).await.expect("released");
    }

    async fn apply(&mut self, plan: &Value) {
        let request = message::<v1::ApplyPlanRequest>(json!({"plan": plan}));
        self.bench.quotas.apply_plan(request).await.expect("applied");
    }

    async fn ask(&mut self, request: Value) -> Result<v1::GetWhatIfResponse, Status> {
        let number = |field: &str| request[field].as_u64().unwrap_or(0);
        let request = v1::GetWhatIfRequest {
            plan: serde_json::from_value(request["plan"].clone()).expect("a plan"),
            from_ms: number("from_ms"),
            to_ms: number("to_ms"),
            max_events: number("max_events").try_into().expect("32 bits"),
        };
        Ok(self.client.get_what_if(request).await?.into_inner())
    }

    async fn under(&mut self, plan: Value) -> v1::GetWhatIfResponse {
        self.ask(json!({"plan": plan})).await.expect("an answer")
    }
}

#[tokio::test]
async fn the_prices_of_a_recorded_plan_are_charged() {
    let mut history = History::new().await;
    let scopes = |dollars| json!([{"path": "shop", "quotas": [quotas("api_calls", 9)[0], quotas("cost_usd", dollars)[0]]}]);
    history.apply(&json!({"scopes": scopes(9), "prices": [{"resource": "api_calls", "amount": "2"}]})).await;
    history.take(lines("shop", "api_calls", 3)).await.expect("room");
    assert_eq!(counts(&history.under(json!({"scopes": scopes(6)})).await), [0, 0, 0]);
    assert_eq!(counts(&history.under(json!({"scopes": scopes(5)})).await), [1, 0, 0]);
}

#[tokio::test]
async fn a_lower_limit_denies_and_recorded_changes_do_not_undo_it() {
    let mut history = History::new().await;
    let first = history.take(instances(4)).await.expect("room");
    history.apply(&plan(20)).await;
    let second = history.take(instances(4)).await.expect("room");
    history.release(second).await;
    history.release(first).await;
    // It fits only if the release has found its hold under another id.
    history.take(instances(5)).await.expect("room");
    let before = history.bench.revision().await;

    let answer = history.under(plan(5)).await;
    assert_eq!((answer.requests, counts(&answer), scopes(&answer)), (3, [1, 0, 0], vec!["acme/ml"]));
    assert_eq!(answer.differences[0].sample_revisions, [second]);
    assert!(answer.differences[0].explanation.contains("limit 5"), "{answer:?}");
    assert_eq!(
        (caveat(&answer, "orphaned_requests"), caveat(&answer, "overridden_changes")),
        (Some(1), Some(4))
    );
    assert_eq!((answer.to_revision, history.bench.revision().await), (before, before));
}

#[tokio::test]
async fn a_newly_admitted_hold_lives_until_it_expires() {
    let mut history = History::new().await;
    assert_eq!(history.reserve(json!({"lines": instances(15), "ttl_ms": 9_000})).await, None);
    history.pause();
    assert_eq!(history.take(instances(15)).await, None);
    assert_eq!(history.take(instances(15)).await, None);
    let partial = json!([{"scope": "acme/ml", "resource": "instances", "amount": "8", "minimum": "1"}]);
    history.reserve(json!({"lines": partial, "mode": "MODE_PARTIAL"})).await.expect("room");

    let answer = history.under(plan(20)).await;
    assert_eq!((counts(&answer), caveat(&answer, "assumed_holds")), ([0, 2, 1], Some(2)));
}

#[tokio::test]
async fn templates_and_rules_reach_their_scopes_also_those_that_a_reserve_makes() {
    let mut history = History::new().await;
    let template = |name: &str, limit| json!([{"name": name, "quotas": quotas("vcpus", limit)}]);
    let rule = |template: &str, cap: u32| json!([{"scope": "users", "name": "all", "template": template, "auto_create": cap}]);
    let tree = json!([
        {"path": "users"},
        {"path": "users/old"},
        {"path": "tier", "template": "small"},
        {"path": "manual", "template": "small", "quotas": quotas("vcpus", 6)},
    ]);
    history
        .apply(&json!({"templates": template("small", 8), "scopes": tree, "rules": rule("small", 2)}))
        .await;
    let since = history.pause();
    for scope in ["users/old", "users/new", "tier", "manual"] {
        history.take(lines(scope, "vcpus", 5)).await.expect("room");
    }
    assert_eq!(history.take(lines("users/third", "vcpus", 5)).await, None);

    let cases = [
        (json!({"templates": template("small", 4)}), [3, 0, 0], vec!["tier", "users/new", "users/old"]),
        (
            json!({"templates": template("tiny", 1), "rules": rule("tiny", 2)}),
            [2, 0, 0],
            vec!["users/new", "users/old"],
        ),
        (
            json!({"scopes": [{"path": "users/new", "quotas": quotas("vcpus", 4)}]}),
            [1, 0, 0],
            vec!["users/new"],
        ),
        (json!({"scopes": [{"path": "tier", "template": "free"}]}), [1, 0, 0], vec!["tier"]),
        (json!({"rules": rule("small", 3)}), [0, 1, 0], vec!["users/third"]),
    ];
    for (plan, expected, at) in cases {
        for from_ms in [0, since] {
            let answer = history.ask(json!({"plan": plan, "from_ms": from_ms})).await.expect("an answer");
            assert_eq!((counts(&answer), &scopes(&answer)), (expected, &at), "{plan} from {from_ms}");
        }
    }
}

#[tokio::test]
async fn a_plan_equal_to_reality_makes_no_difference() {
    let mut history = History::new().await;
    let reality = json!({
        "templates": [{"name": "small", "quotas": quotas("vcpus", 4)}],
        "scopes": [
            {"path": "acme", "quotas": quotas("cost_usd", 100)},
            {"path": "acme/ml", "quotas": quotas("instances", 10)},
            {"path": "acme/web", "template": "small", "quotas": quotas("api_calls", 50)},
            {"path": "users"},
        ],
        "rules": [{"scope": "users", "name": "all", "template": "small", "auto_create": 9}],
    });
    history.apply(&reality).await;
    history.run(json!([{"set_price": {"resource": "api_calls", "amount": "0.5"}}])).await;
    let mut starts = vec![0];
    for round in 0..2 {
        let (key, user, end_ms) =
            (format!("job-{round}"), format!("users/u{round}"), history.clock.now_ms() + 3_600_000);
        history.reserve(json!({"lines": instances(3), "key": key})).await.expect("room");
        history.reserve(json!({"lines": instances(7), "ttl_ms": 9_000})).await.expect("room");
        assert_eq!(history.take(instances(8)).await, None);
        starts.push(history.pause());
        history
            .run(
                json!([{"resize": {"hold_key": key, "lines": instances(10)}}, {"commit": {"hold_key": key}}]),
            )
            .await;
        let hold =
            history.run(json!([{"release": {"hold_key": key}}, {"reserve": {"lines": instances(9)}}])).await;
        history.release(hold).await;

        let booking =
            history.run(json!([{"create_booking": {"lines": instances(6), "end_ms": end_ms}}])).await;
        assert_eq!(history.take(instances(5)).await, None);
        let hold =
            history.reserve(json!({"lines": instances(5), "booking_id": booking})).await.expect("booked");
        history
            .run(json!([{"release": {"hold_id": hold}}, {"cancel_booking": {"booking_id": booking}}]))
            .await;

        let lower =
            json!({"scope": "acme/ml", "resource": "instances", "limit": amount(1), "end_ms": end_ms});
        let schedule = history.run(json!([{"override_quota": lower}])).await;
        assert_eq!(history.take(instances(2)).await, None);
        let cancel = json!({"scope": "acme/ml", "resource": "instances", "schedule_id": schedule});
        let calls = json!({"lines": lines("acme/web", "api_calls", 50)});
        history.run(json!([{"cancel_schedule": cancel}, {"consume": calls}, {"refund": calls}])).await;

        assert_eq!(history.take(lines(&user, "vcpus", 5)).await, None);
        let hold = history.take(lines(&user, "vcpus", 4)).await.expect("room");
        history.run(json!([{"move_scope": {"path": user, "to": "users/gone"}}])).await;
        history.run(json!([{"release": {"hold_id": hold}}, {"delete_scope": {"path": "users/gone"}}])).await;
    }
    for (from_ms, requests) in starts.into_iter().zip([24, 21, 9]) {
        let answer = history.ask(json!({"plan": reality, "from_ms": from_ms})).await.expect("an answer");
        assert_eq!(
            (answer.requests, counts(&answer), answer.caveats.len()),
            (requests, [0; 3], 1),
            "{answer:?}"
        );
    }
}

#[tokio::test]
async fn a_window_ends_where_it_is_told_and_says_what_it_lacks() {
    let mut history = History::new().await;
    let from_ms = history.pause();
    let one = json!({"reserve": {"lines": instances(1)}});
    let batch = history.run(json!([one, one])).await;
    let to_ms = history.pause();
    let last = history.take(instances(1)).await.expect("room");

    let ended = history.ask(json!({"plan": plan(0), "to_ms": to_ms})).await.expect("an answer");
    assert_eq!((ended.newly_denied, ended.to_revision, ended.truncated), (1, batch, false));
    let cut =
        history.ask(json!({"plan": plan(0), "from_ms": from_ms, "max_events": 1})).await.expect("an answer");
    assert_eq!((cut.to_revision, cut.truncated, caveat(&cut, "truncated")), (batch, true, Some(0)));
    let empty = history.ask(json!({"plan": plan(0), "to_ms": 1})).await.expect("an answer");
    assert_eq!((empty.requests, empty.to_revision), (0, 0));
    let typo = history.under(json!({"scopes": [{"path": "acne"}]})).await;
    assert_eq!(caveat(&typo, "unapplied_plan"), Some(1));

    let compact = message::<v1::CompactEventsRequest>(json!({"through_revision": batch - 1}));
    history.bench.events.compact_events(compact).await.expect("compacted");
    let rest = history.under(plan(0)).await;
    assert!(caveat(&rest, "compacted").is_some() && !(1..last).contains(&rest.from_revision), "{rest:?}");
}

#[tokio::test]
async fn bad_input_is_refused_by_name() {
    let mut history = History::new().await;
    let soft = json!([{"resource": "vcpus", "policy": {"limit": amount(1), "soft": "2"}}]);
    let cases = [
        (json!({}), "is empty"),
        (json!({"plan": plan(1), "from_ms": 2, "to_ms": 1}), "to_ms"),
        (json!({"plan": plan(1), "max_events": 10_000_001}), "max_events"),
        (json!({"plan": {"scopes": [{"path": "acme", "quotas": quotas("unicorns", 1)}]}}), "unicorns"),
        (json!({"plan": {"scopes": [{"path": "acme", "template": "platinum"}]}}), "platinum"),
        (
            json!({"plan": {"scopes": [{"path": "acme", "quotas": soft}]}}),
            "plan.scopes[0].quotas[0].policy.soft",
        ),
    ];
    for (request, said) in cases {
        let status = history.ask(request).await.expect_err(said);
        assert!(status.message().contains(said), "{status:?}");
    }
}
