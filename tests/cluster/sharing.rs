//! A shared pool through the server: durability, tenancy, HTTP and metrics.

use std::assert_matches;
use std::time::Duration;

use quorate::client::{Lease, LeaseEvent, v1};
use serde_json::{Value, json};
use tokio::time::Instant;
use tonic::Code;

use crate::backup::{audit, file, renew, restore_all};
use crate::command_line::Shell;
use crate::harness::{Cluster, Settings, eventually};
use crate::history::line;
use crate::http::client::{Http, Lines};
use crate::http::live::server_sent;
use crate::http::{assert_has, column};
use crate::security::api::{Api, Responses};
use crate::security::{HTTP, closed, number, sample};

const GPUS: &str = "concurrent_gpus";
const HOUR_MS: u64 = 3_600_000;
const WAIT_MS: u64 = 2 * HOUR_MS;

fn settings(nodes: u64) -> Settings {
    Settings { nodes, sections: HTTP, ..Settings::default() }
}

fn quota(scope: &str, policy: Value) -> Value {
    json!({"scope": scope, "resource": GPUS, "policy": policy})
}

/// Eight GPUs, of which each of two teams is guaranteed four.
async fn furnish(admin: &Api, notice_ms: u64) {
    let team = json!({"limit": "8", "guarantee": "4"});
    let root = json!({"limit": "8", "notice_ms": notice_ms});
    for (scope, policy) in [("pool", root), ("pool/a", team.clone()), ("pool/b", team)] {
        admin.batch(json!([{"create_scope": {"path": scope}}, {"set_quota": quota(scope, policy)}])).await;
    }
}

async fn pool(nodes: u64, notice_ms: u64) -> (Cluster, Api) {
    let cluster = Cluster::form(settings(nodes)).await;
    let api = Api::of(&cluster.nodes[cluster.leader().await]);
    furnish(&api, notice_ms).await;
    (cluster, api)
}

fn gpus(team: &str, amount: u32, mut request: Value) -> Value {
    request["lines"] =
        json!([{"scope": format!("pool/{team}"), "resource": GPUS, "amount": amount.to_string()}]);
    request
}

async fn hold(api: &Api, request: Value) -> u64 {
    let answer = api.ok("Reserve", request).await;
    assert_eq!(answer["outcome"], "OUTCOME_GRANTED");
    number(&answer["hold_id"])
}

async fn borrow(api: &Api, team: &str, amount: u32) -> u64 {
    hold(api, gpus(team, amount, json!({"preemptible": true}))).await
}

async fn wait(api: &Api, mut request: Value) -> u64 {
    request["wait_ms"] = WAIT_MS.into();
    let answer = api.ok("Reserve", request).await;
    assert_eq!(answer["outcome"], "OUTCOME_WAITING");
    number(&answer["hold_id"])
}

/// Pairs of a position and a hold.
fn places(page: &Value) -> Value {
    let waiters = page["waiters"].as_array().into_iter().flatten();
    waiters.map(|waiter| json!([waiter["position"], waiter["hold"]["hold_id"]])).collect()
}

async fn follow(api: &Api, hold: u64) -> Responses {
    api.stream("Watch", json!({"filter": {"hold_id": hold}, "from_revision": hold + 1})).await.unwrap()
}

async fn next_event(watch: &mut Responses, kind: &str) -> Value {
    eventually(kind, async || {
        let message = watch.next().await.unwrap().unwrap();
        message["events"]["events"].as_array()?.iter().find(|event| event[kind].is_object()).cloned()
    })
    .await
}

/// The queue and all holds, as the leader has them.
async fn standing(cluster: &Cluster) -> [Value; 2] {
    eventually("the leader answers", async || {
        let api = Api::of(&cluster.nodes[cluster.leader().await]);
        let (queue, holds) = (api.call("ListQueue", json!({})).await, api.call("ListHolds", json!({})).await);
        ([queue.code, holds.code] == [Code::Ok; 2])
            .then(|| [queue.body["waiters"].clone(), holds.body["holds"].clone()])
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn places_and_notices_survive_the_leader_a_restart_and_a_restore() {
    let (mut cluster, api) = pool(3, HOUR_MS).await;
    let victim = borrow(&api, "b", 8).await;
    let last = wait(&api, gpus("b", 8, json!({"preemptible": true, "priority": -1}))).await;
    let second = wait(&api, gpus("b", 8, json!({"preemptible": true}))).await;
    let claimant = wait(&api, gpus("a", 4, json!({"key": "train"}))).await;
    let before = standing(&cluster).await;
    assert_has(
        &before[0],
        json!({"0/hold/hold_id": claimant, "0/earmark": "EARMARK_CLAIM", "1/hold/hold_id": second, "2/hold/hold_id": last}),
    );
    assert_eq!(before[1][0]["notice_ends_at_ms"], number(&before[0][0]["hold"]["created_at_ms"]) + HOUR_MS);

    let leader = cluster.leader().await;
    cluster.nodes[leader].kill();
    assert_eq!(standing(&cluster).await, before);

    for node in cluster.nodes.iter_mut().filter(|node| node.is_up()) {
        node.stop("TERM").await;
    }
    (0..3).for_each(|at| cluster.start_node(at));
    assert_eq!(standing(&cluster).await, before);
    cluster.converge().await;

    let shell = Shell::new(&cluster);
    let backup = file(&shell, "backup");
    shell.answer(&format!("backup create -o {backup}")).await;
    drop(renew(&mut cluster, &[11]));
    let shell = restore_all(&mut cluster, &shell, &backup).await;
    let mut before = before;
    let epoch_id = cluster.nodes[0].told().await.epoch_id;
    before[1][0]["epoch_id"] = epoch_id.into();
    for waiter in before[0].as_array_mut().expect("waiters") {
        waiter["hold"]["epoch_id"] = epoch_id.into();
    }
    assert_eq!(standing(&cluster).await, before);

    let api = Api::of(&cluster.nodes[0]);
    api.ok("Release", json!({"hold_id": victim})).await;
    assert_has(
        &api.ok("GetHold", json!({"hold_key": "train"})).await,
        json!({"hold/hold_id": claimant, "hold/state": "HOLD_STATE_HELD"}),
    );
    assert_eq!(places(&api.ok("ListQueue", json!({})).await), json!([[1, second], [2, last]]));
    let history = api.ok("GetHistory", json!({"hold_id": claimant})).await;
    assert_has(
        &history["events"],
        json!({"0/queued/hold_id": claimant, "1/earmarked/hold_id": claimant, "2/reserved/hold_id": claimant, "3": null}),
    );
    audit(&shell).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_waits_explains_cancels_and_learns_of_its_grant_and_its_notice() {
    let (_cluster, admin) = closed(HTTP).await;
    furnish(&admin, HOUR_MS).await;
    let (a, b) = (admin.key("a", "consumer", "pool/a").await, admin.key("b", "consumer", "pool/b").await);
    let victim = borrow(&b, "b", 8).await;
    let mut of_victim = follow(&b, victim).await;
    let claimant = wait(&a, gpus("a", 4, json!({"key": "train"}))).await;
    let mut of_claimant = follow(&a, claimant).await;

    let notice = next_event(&mut of_victim, "preempted").await;
    let end = number(&notice["log_time_ms"]) + HOUR_MS;
    assert_has(
        &notice["preempted"],
        json!({"hold_id": victim, "notice_ends_at_ms": end, "claimant_id": null}),
    );
    assert_eq!(b.ok("GetHold", json!({"hold_id": victim})).await["hold"]["notice_ends_at_ms"], end);
    assert_eq!(a.ok("GetHold", json!({"hold_key": "train"})).await["hold"]["state"], "HOLD_STATE_WAITING");
    let explained = a.ok("ExplainWaiter", json!({"hold_key": "train"})).await;
    assert_has(
        &explained,
        json!({"waiter/position": 1, "waiter/entitled": true, "victims": null, "victims_omitted": null}),
    );
    assert_has(
        &explained["obstacle"]["denied"]["blocking"],
        json!({"0/scope": "pool", "0/rule": "RULE_HIDDEN", "0/held": null}),
    );

    b.ok("Release", json!({"hold_id": victim})).await;
    let grant = next_event(&mut of_claimant, "reserved").await;
    assert_has(&grant, json!({"reserved/hold_id": claimant, "touched": null}));
    let late = a.call("ExplainWaiter", json!({"hold_id": claimant})).await;
    assert_eq!(late.body["rejection"]["precondition_failed"]["reason"], "HOLD_NOT_WAITING");

    let cancelled = wait(&a, gpus("a", 1, json!({}))).await;
    a.ok("Release", json!({"hold_id": cancelled})).await;
    let timed_out = number(&a.ok("Reserve", gpus("a", 1, json!({"wait_ms": 1}))).await["hold_id"]);
    for (waiter, cause, state) in [
        (cancelled, "WAIT_END_CANCELLED", "HOLD_STATE_RELEASED"),
        (timed_out, "WAIT_END_TIMED_OUT", "HOLD_STATE_EXPIRED"),
    ] {
        let end = next_event(&mut follow(&a, waiter).await, "dequeued").await;
        assert_has(&end, json!({"dequeued/cause": cause, "command": null, "principal": null}));
        assert_eq!(a.ok("GetHold", json!({"hold_id": waiter})).await["hold"]["state"], state);
    }

    let mut foreign = follow(&a, victim).await;
    while let Some(message) = foreign.next().await.unwrap().filter(|message| message["caught_up"].is_null()) {
        assert!(message["bookmark"].is_object(), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_learns_that_it_could_borrow_and_nothing_of_its_neighbour() {
    let (_cluster, admin) = closed(HTTP).await;
    furnish(&admin, HOUR_MS).await;
    let (a, b) = (admin.key("a", "admin", "pool/a").await, admin.key("b", "admin", "pool/b").await);
    let denied = b.call("Reserve", gpus("b", 5, json!({}))).await.body;
    assert_eq!(
        denied["rejection"]["denied"]["blocking"],
        json!([{"scope": "pool", "resource": GPUS, "rule": "RULE_GUARANTEED", "requested": "5"}])
    );

    b.ok("CreateScope", json!({"path": "pool/b/x"})).await;
    admin.ok("PutRole", json!({"name": "owner", "permissions": ["own_limit"]})).await;
    admin.ok("GrantRole", json!({"principal": "b", "role": "owner", "scope": "pool/b"})).await;
    for (caller, scope, text) in [
        (&admin, "pool/b", "9 concurrent_gpus would be guaranteed within pool,"),
        (&b, "pool/b", "the change does not fit the guarantees above the caller's subtree"),
        (&b, "pool/b/x", "the guarantees of concurrent_gpus below pool/b would add up to 5,"),
    ] {
        let refused =
            caller.call("SetQuota", quota(scope, json!({"limit": "8", "guarantee": "5"}))).await.body;
        let violation = refused["rejection"]["precondition_failed"]["violations"][0].as_str();
        assert!(violation.is_some_and(|violation| violation.starts_with(text)), "{refused}");
    }

    let victim = borrow(&b, "b", 6).await;
    let own = json!({"scope": "pool/b", "resource": GPUS});
    for (caller, per_mille) in [(&admin, json!(250)), (&b, Value::Null)] {
        let read = caller.ok("GetQuota", own.clone()).await;
        assert_has(&read["quota"], json!({"share/borrowed": "2", "share/share_per_mille": per_mille}));
    }
    let view = a.ok("GetConsumerView", json!({})).await;
    assert_has(&view["quotas"][0], json!({"available": "8", "hidden_limit": true}));
    a.ok("CreateScope", json!({"path": "pool/a/x"})).await;
    a.ok("SetQuota", quota("pool/a/x", json!({"limit": "8", "guarantee": "3"}))).await;
    assert_eq!(a.ok("GetConsumerView", json!({})).await["quotas"][0]["available"], "5");
    a.ok("DeleteScope", json!({"path": "pool/a/x"})).await;

    let request = gpus("a", 4, json!({"wait_ms": WAIT_MS}));
    assert_has(
        &admin.ok("Check", request.clone()).await,
        json!({"hold_id": null, "displaced/0/hold_id": victim, "displaced/1": null}),
    );
    assert_has(
        &a.ok("Check", request.clone()).await,
        json!({"outcome": "OUTCOME_WAITING", "displaced": null, "displaced_omitted": null}),
    );
    let claimant = wait(&a, request).await;
    let behind = wait(&b, gpus("b", 8, json!({"preemptible": true}))).await;
    let explained = admin.ok("ExplainWaiter", json!({"hold_id": claimant})).await;
    assert_eq!(column(&explained["victims"], "hold_id"), json!([victim]));
    assert_eq!(places(&admin.ok("ListQueue", own).await), json!([[2, behind]]));
    let queue = b.ok("ListQueue", json!({})).await;
    assert_eq!((places(&queue), &queue["total"]), (json!([[1, behind]]), &json!(1)));

    let notices = json!({"filter": {"kinds": ["preempted"]}});
    assert_eq!(
        admin.ok("ListEvents", notices.clone()).await["events"][0]["preempted"]["claimant_id"],
        claimant
    );
    assert_has(
        &b.ok("ListEvents", notices).await["events"][0]["preempted"],
        json!({"hold_id": victim, "claimant_id": null}),
    );
    let mut told = vec![
        b.ok("ListEvents", json!({})).await,
        b.ok("Release", json!({"hold_id": victim, "validate_only": true})).await,
    ];
    let mut snapshot = b.stream("Watch", json!({"snapshot": true})).await.unwrap();
    while let Some(part) = snapshot.next().await.unwrap().filter(|part| part["snapshot"].is_object()) {
        told.push(part);
    }
    let told = json!(told).to_string();
    assert_eq!(
        ["HOLD_STATE_WAITING", "pool/a", "share_per_mille"].map(|word| told.contains(word)),
        [true, false, false],
        "{told}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_is_202_over_http_and_its_changes_are_live() {
    let (cluster, api) = pool(1, HOUR_MS).await;
    let http = Http::of(&cluster.nodes[0]);
    let mut live = Lines::of(&http, "/api/v1/quotas/live?scope=pool/a&types=queue_changed").await;
    let mut flat = json!({"scope": "pool/a", "resource": "gpu", "amount": 4, "wait": "1h", "priority": -3});
    let first = http.post("/api/v1/allocations", flat.clone()).await;
    assert_eq!(first.expect(201)["state"], "committed");

    let keyed = http.with("idempotency-key", "train");
    let allocation = keyed.post("/api/v1/allocations", flat.clone()).await;
    let deadline = allocation.expect(202)["deadline"].as_str().unwrap().to_owned();
    assert_has(
        &keyed.post("/api/v1/allocations", flat.clone()).await.expect(202),
        json!({"state": "waiting", "replayed": true}),
    );
    assert_has(
        &http.get(allocation.header("location")).await,
        json!({"state": "waiting", "deadline": deadline}),
    );
    let low = http.get("/api/v1/hold-keys/train/queue").await["waiter"]["hold"].take();
    assert_eq!(low["priority"], -3);
    let other = hold(&api, gpus("b", 1, json!({}))).await;
    let queued = http.post("/api/v1/holds", gpus("a", 4, json!({"wait": 3_600}))).await;
    let (low, high) = (number(&low["hold_id"]), number(&queued.expect(202)["hold_id"]));
    assert_eq!(http.get(queued.header("location")).await["hold"]["state"], "waiting");
    let checked = http.post("/api/v1/holds", gpus("a", 4, json!({"wait": "1h", "mode": "check"}))).await;
    assert_has(&checked.expect(200), json!({"outcome": "waiting", "hold_id": 0}));
    http.post("/api/v1/holds", gpus("a", 9, json!({"wait": "1h"}))).await.problem(429, "DENIED", "");
    flat["priority"] = (1_u64 << 31).into();
    http.post("/api/v1/allocations", flat).await.problem(400, "MALFORMED", "32 bits");

    let page = http.get("/api/v1/queue?page_size=1").await;
    assert_eq!((places(&page), &page["total"]), (json!([[1, high]]), &json!(2)));
    let rest =
        http.get(&format!("/api/v1/queue?page_token={}", page["next_page_token"].as_str().unwrap())).await;
    assert_eq!((places(&rest), &rest["next_page_token"]), (json!([[2, low]]), &json!("")));
    assert_eq!(http.get("/api/v1/queue?resource=vcpus").await["total"], 0);
    assert_eq!(column(&http.get("/api/v1/holds").await["holds"], "state"), json!(["committed", "held"]));
    let all = http.get("/api/v1/holds?include_waiters=true").await;
    assert_has(&all["holds"], json!({"1/hold_id": low, "2/hold_id": other, "3/hold_id": high}));

    for path in [allocation.header("location"), first.header("location")] {
        http.send("DELETE", path, "").await.expect(200);
    }
    for (change, hold) in [("queued", low), ("queued", high), ("dequeued", low), ("reserved", high)] {
        assert_has(
            &server_sent(&mut live).await["data"],
            json!({"change": change, "hold_id": hold, "scope": "pool/a"}),
        );
    }
    let paths = http.get("/openapi.json").await["paths"].take();
    let documented = ["holds", "allocations", "batch"]
        .map(|path| paths[format!("/api/v1/{path}")]["post"]["responses"]["202"].is_object());
    assert_eq!(documented, [true, true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn headroom_checks_and_placement_respect_guarantees_and_earmarks() {
    let (cluster, api) = pool(1, HOUR_MS).await;
    let (http, path) = (Http::of(&cluster.nodes[0]), "/api/v1/quotas/pool%2Fa:concurrent_gpus");
    let patched =
        http.send("PATCH", path, json!({"lend": "3e0", "weight": 2, "notice": "0s"})).await.expect(200);
    let policy = json!({"guarantee": "4", "lend": "3", "weight": "2", "notice_ms": 0, "share/idle": "4", "obtainable": "4"});
    assert_has(&http.send("PUT", path, patched).await.expect(200), policy);

    let assert_room = async |preemptible: bool, room: u32| {
        let check = api.ok("CheckAllocation", gpus("b", 1, json!({"preemptible": preemptible}))).await;
        assert_eq!(check["available"], room.to_string());
        for amount in [1, 5] {
            let request = json!({"scopes": ["pool/b"], "lines": [{"resource": GPUS, "amount": amount}], "preemptible": preemptible});
            let placed = http.post("/api/v1/placements/check", request).await.expect(200);
            let expected = json!({"fits": amount <= room, "count": room / amount, "available/0/amount": room.to_string()});
            assert_has(&placed["candidates"][0], expected);
        }
    };
    assert_room(false, 4).await;
    assert_room(true, 7).await;
    borrow(&api, "b", 6).await;
    assert_room(true, 1).await;
    wait(&api, gpus("a", 4, json!({}))).await;
    assert_room(true, 0).await;
    let tree = http.get("/api/v1/tree?scope=pool").await;
    assert_has(
        &tree["entries"],
        json!({"0/quotas/0/share/earmarked": "4", "1/quotas/0/share/borrowed": "2", "1/quotas/0/obtainable": "0"}),
    );

    let cleared = http.send("PATCH", path, json!({"guarantee": null, "notice": null})).await.expect(200);
    assert_has(&cleared, json!({"guarantee": null, "lend": null, "notice_ms": null, "weight": "2"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_waiters_waits_and_victims_but_no_dry_run() {
    let (_cluster, api) = pool(1, 0).await;
    let overdue = hold(&api, gpus("b", 6, json!({"preemptible": true, "confirm_release": true}))).await;
    let evicted = hold(&api, gpus("b", 2, json!({"preemptible": true, "job": "sweep"}))).await;
    let check = api.ok("Check", gpus("a", 2, json!({"wait_ms": WAIT_MS}))).await;
    assert_has(
        &check["displaced"],
        json!({"0/hold_id": evicted, "0/job": "sweep", "0/lines/0/held": "2", "1": null}),
    );
    for _ in 0..2 {
        wait(&api, gpus("a", 2, json!({}))).await;
    }
    let timed_out = number(&api.ok("Reserve", gpus("a", 4, json!({"wait_ms": 1}))).await["hold_id"]);
    next_event(&mut follow(&api, timed_out).await, "dequeued").await;

    let before = api.scrape().await;
    api.ok("Release", json!({"hold_id": overdue})).await;
    let after = api.scrape().await;
    for (series, values) in [
        ("quorate_queue_depth", [1, 0]),
        ("quorate_queue_wait_seconds_count", [1, 2]),
        (r#"quorate_queue_abandoned_total{cause="timed_out"}"#, [1, 1]),
        ("quorate_preemptions_total", [2, 2]),
        ("quorate_preempted_holds", [1, 0]),
        ("quorate_overdue_holds", [1, 0]),
        (r#"quota_waiters{entity_id="pool/a",level="scope"}"#, [1, 0]),
        (r#"quota_guaranteed{entity_id="pool/b",level="scope",resource_type="concurrent_gpus"}"#, [4, 4]),
        (r#"quota_borrowed{entity_id="pool/b",level="scope",resource_type="concurrent_gpus"}"#, [2, 0]),
    ] {
        assert_eq!([sample(&before, series), sample(&after, series)], values, "{series}");
    }
    assert_eq!(
        [before, after].map(|scrape| scrape.contains("\nquorate_queue_longest_wait_seconds 0\n")),
        [false, true]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reconcile_forces_no_waiter_in_and_releases_a_victim_that_is_gone() {
    let (_cluster, api) = pool(1, HOUR_MS).await;
    hold(&api, gpus("b", 6, json!({"preemptible": true, "commit": true, "key": "victim"}))).await;
    let item = |key: &str| gpus("a", 4, json!({"key": key}));
    let claimant = wait(&api, item("claimant")).await;
    wait(&api, item("early")).await;
    let revision = api.status().await["revision"].take();
    wait(&api, item("late")).await;
    for key in ["early", "late"] {
        api.ok("Release", json!({"hold_key": key})).await;
    }
    let reconcile = async |items: &[Value]| {
        let request = json!({"scope": "pool", "revision": revision, "items": items, "apply": true, "allow_mass_release": true});
        api.ok("Reconcile", request).await
    };
    let items = [item("claimant"), item("early"), item("late"), gpus("b", 7, json!({"key": "victim"}))];
    assert_has(&reconcile(&items).await, json!({"drift": null, "skipped": {"waiting": 2, "newer": 2}}));
    assert_has(&reconcile(&[]).await, json!({"leaked": 1, "repaired": 1, "skipped": {"waiting": 1}}));
    assert_eq!(api.ok("GetHold", json!({"hold_id": claimant})).await["hold"]["state"], "HOLD_STATE_HELD");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_booking_is_extended_over_http_with_its_hold() {
    let (cluster, _) = pool(1, HOUR_MS).await;
    let http = Http::of(&cluster.nodes[0]);
    let booked = http.post("/api/v1/bookings", gpus("a", 4, json!({"end": "2090-01-01T00:00:00Z"}))).await;
    let id = number(&booked.expect(200)["booking_id"]);
    http.post("/api/v1/holds", gpus("a", 4, json!({"booking_id": id, "key": "run"}))).await.expect(200);
    http.post(&format!("/api/v1/bookings/{id}/extend"), json!({"end": "2090-01-02T00:00:00Z"}))
        .await
        .expect(200);
    let end = http.get(&format!("/api/v1/bookings/{id}")).await["booking"]["windows"][0]["end"].take();
    assert_eq!(end, "2090-01-02T00:00:00.000Z");
    assert_eq!(http.get("/api/v1/hold-keys/run").await["hold"]["expires_at"], end);
    audit(&Shell::new(&cluster)).await;
}

#[tokio::test]
async fn a_lease_returns_to_its_preferred_ttl_after_a_denial() {
    const TTL_MS: u64 = 15_000;
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let (shell, client) = (Shell::new(&cluster), cluster.client(0));
    shell.answer("scope create lab").await;
    shell.answer("quota set lab concurrent_gpus 1").await;
    shell.answer("price set concurrent_gpus 1 --per hour").await;
    let lines = vec![line("lab", "concurrent_gpus", 1)];
    let request = v1::ReserveRequest { lines, ttl_ms: Some(TTL_MS), ..Default::default() };
    let sent_at = Instant::now();
    let grant = client.with_new_id(|id| client.reserve(id, request.clone())).await.expect("a grant");
    let mut lease = Lease::new(&client, &request, &grant, sent_at, Duration::ZERO).await.expect("a lease");

    assert_eq!(shell.run("quota set lab cost_usd 0 --force").await.code, Some(0));
    lease.prefer_ttl(TTL_MS + 1000);
    assert_matches!(lease.next().await, LeaseEvent::RenewalDenied(_));
    shell.answer("quota set lab cost_usd 100").await;

    let is_long = eventually("the preferred TTL", async || {
        let hold = client.get_hold(grant.hold_id).await.ok()?.hold?;
        let time = client.get_time(v1::GetTimeRequest {}).await.ok()?;
        (hold.expires_at_ms > time.log_time_ms.max(time.time_of_day_ms) + TTL_MS).then_some(())
    });
    tokio::select! {
        () = is_long => {}
        event = lease.next() => panic!("{event:?}"),
    }
}
