//! Periods, rates, cost and bookings.

use super::client::Lines;
use super::*;

const QUOTAS: &str = "/api/v1/quotas";
const CONSUME: &str = "/api/v1/consume";
const RESERVATIONS: &str = "/api/v1/quotas/reservations";

fn line(resource: &str, amount: u32) -> Value {
    json!({"scope": "acme", "resource": resource, "amount": amount})
}

fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

/// Creates a quota of `acme`, and returns its path.
async fn create(http: &Http, resource: &str, policy: Value) -> String {
    let created = http.post(QUOTAS, with(json!({"scope": "acme", "resource": resource}), policy)).await;
    created.expect(201);
    created.header("location").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flat_quota_has_a_period_and_a_rate_and_clears_them_with_what_needs_them() {
    let (_cluster, http) = of(1, ON).await;
    let policy = json!({"limit": 100, "period": "year", "tz": "Asia/Tokyo", "rollover": 10, "carry_overage": true,
        "rate": "1/1h", "rate_burst": 50, "count_denials": true});
    let path = create(&http, "api_calls", policy).await;
    http.post(CONSUME, json!({"lines": [line("api_calls", 30)]})).await.expect(200);
    let quota = http.get(&path).await;
    let shown = json!({"period": "year", "tz": "Asia/Tokyo", "rollover": "10", "carry_overage": true,
        "rate_burst": "50", "count_denials": true, "used": "30", "current_period/lifetime_used": "30"});
    assert_has(&quota, with(shown.clone(), json!({"bucket/tokens": "20"})));
    assert!(quota["current_period"]["end"].as_str().unwrap().ends_with("-12-31T15:00:00.000Z"), "{quota}");
    assert_has(&http.send("PUT", &path, &quota).await.expect(200), shown);

    let cleared = http.send("PATCH", &path, json!({"period": null, "rate": null})).await.expect(200);
    let absent = json!({"period": null, "tz": null, "rollover": null, "carry_overage": false, "rate": null,
        "rate_burst": null, "bucket": null, "limit": "100"});
    assert_has(&cleared, absent);
    http.send("PATCH", &path, json!({"period": "day", "tz": "Mars/Base"})).await.problem(
        400,
        "MALFORMED",
        "tz",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn grants_and_denials_tell_what_is_left_of_a_rate() {
    let (_cluster, http) = of(1, ON).await;
    create(&http, "api_calls", json!({"limit": "unlimited", "rate": "10/24h"})).await;
    let calls = |amount| json!({"lines": [line("api_calls", amount)]});
    let requests = [
        (CONSUME, calls(1), 200, 9),
        ("/api/v1/holds", calls(2), 200, 7),
        ("/api/v1/allocations", line("api_calls", 3), 201, 4),
        (CONSUME, calls(5), 429, 4),
        ("/api/v1/allocations", line("api_calls", 5), 429, 4),
    ];
    for (route, body, status, left) in requests {
        let reply = http.post(route, body).await;
        reply.expect(status);
        assert_eq!(reply.header("ratelimit-policy"), r#""acme:api_calls";q=10;w=86400"#);
        assert!(
            reply.header("ratelimit").starts_with(&format!(r#""acme:api_calls";r={left};t="#)),
            "{reply:?}"
        );
        assert_eq!(reply.header("retry-after").is_empty(), status != 429);
    }
    quota(&http, "acme", 20).await;
    let unrated = http.post("/api/v1/allocations", memory("acme", 1)).await;
    assert_eq!((unrated.status, unrated.header("ratelimit")), (201, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reservation_is_a_booking_that_keeps_its_room() {
    let (_cluster, http) = of(1, ON).await;
    let path = create(&http, "concurrent_gpus", json!({"limit": 8})).await;
    let window =
        json!({"start_time": "2100-01-01T09:00:00+01:00", "end_time": "2100-01-02", "purpose": "training"});
    let body = with(line("gpu", 6), window);
    let preview = http.post(&format!("{RESERVATIONS}?validate_only=true"), body.clone()).await.expect(200);
    assert_has(&preview, json!({"booking_id": 0, "would_write/0/booking_created/purpose": "training"}));
    let created = http.post(RESERVATIONS, body.clone()).await;
    let made = created.expect(201);
    assert_has(
        &made,
        json!({"resource": "concurrent_gpus", "amount": "6", "start_time": "2100-01-01T08:00:00.000Z"}),
    );
    assert_eq!(http.get(created.header("location")).await["booking"]["purpose"], "training");

    let refused = http.post(RESERVATIONS, body).await.problem(409, "UNBOOKABLE", "acme");
    assert_has(&refused, json!({"rejection/unbookable/conflicts/0/booking_ids": [made["booking_id"]]}));
    http.post(RESERVATIONS, line("gpu", 1)).await.problem(400, "MALFORMED", "end_time");
    http.send("PATCH", &path, json!({"limit": 4})).await.problem(409, "BELOW_BOOKED", "");
    let forced = http.send("PATCH", &path, json!({"limit": 4, "force": true})).await.expect(200);
    assert_has(&forced, json!({"limit": "4", "broken_booking_ids": [made["booking_id"]]}));
    http.send("DELETE", created.header("location"), "").await.expect(200);

    let open =
        http.post(RESERVATIONS, with(line("gpu", 4), json!({"end_time": "2100-01-01"}))).await.expect(201);
    http.post("/api/v1/allocations", line("gpu", 1)).await.expect(429);
    let drawing = with(line("gpu", 1), json!({"booking_id": open["booking_id"]}));
    http.post("/api/v1/allocations", drawing).await.expect(201);
}

async fn next_message(lines: &mut Lines) -> Value {
    loop {
        if let Some(data) = lines.next().await.strip_prefix("data: ") {
            return serde_json::from_str(data).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn live_clients_see_the_period_and_are_alerted_to_cost() {
    let (_cluster, http) = of(1, ON).await;
    create(&http, "cost_usd", json!({"limit": 100, "period": "year"})).await;
    let mut live = Lines::of(&http, "/api/v1/quotas/live?resource=cost_usd").await;
    let spend = async |amount| {
        http.post(CONSUME, json!({"lines": [line("cost_usd", amount)], "force": true})).await.expect(200)
    };
    let usage = |used: &str| json!({"type": "usage_updated", "data/used": used});
    let alert =
        |threshold: u32| json!({"type": "cost_alert", "data/threshold": threshold, "data/limit": "100"});
    let over = json!({"type": "quota_exceeded", "data/denied": false, "data/shortfall": "1"});
    for (amount, messages) in [
        (79, vec![usage("79")]),
        (1, vec![usage("80"), alert(80)]),
        (1, vec![usage("81")]),
        (20, vec![usage("101"), over, alert(100)]),
    ] {
        spend(amount).await;
        for expected in messages {
            assert_has(&next_message(&mut live).await, expected);
        }
    }
    http.post("/api/v1/scopes/acme/quotas/cost_usd/reset", json!({})).await.expect(200);
    let reset = json!({"type": "quota_changed", "data/change": "quota_reset", "data/used": "0"});
    assert_has(&next_message(&mut live).await, reset);
    spend(85).await;
    assert_has(&next_message(&mut live).await, with(usage("85"), json!({"data/available": "15"})));
    assert_has(&next_message(&mut live).await, alert(80));
}
