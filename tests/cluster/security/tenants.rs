//! Non-interference: a tenant does the same on two clusters, on one of which it has a busy neighbour, and must get the
//! same answers. `QUORATE_TENANT_SEEDS=N` tries more seeds.

use quorate::client::new_request_id;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::api::Answer;
use super::*;

const STEPS: usize = 120;

const TEAMS: [&str; 4] = ["ml", "ml/gpu", "web", "Web"];
const JOBS: [&str; 3] = ["train", "serve", "test"];

/// Revisions, times, the numbers of holds, bookings and scopes, and what is made of those or of chance.
fn may_differ(field: &str) -> bool {
    const FIELDS: [&str; 16] = [
        "charge_id",
        "hold_id",
        "hold_ids",
        "booking_id",
        "booking_ids",
        "broken_booking_ids",
        "schedule_id",
        "scope_id",
        "epoch_id",
        "raft_term",
        "raft_index",
        "cursor",
        "request_id",
        "token",
        "token_hash",
        "credential",
    ];
    FIELDS.contains(&field)
        || ["revision", "_ms", "_at", "time", "projected", "fingerprint"]
            .iter()
            .any(|end| field.ends_with(end))
}

/// The same in a sentence.
fn mask_words(sentence: &str) -> String {
    let mut is_due = false;
    let word = |word| {
        let word: &str = word;
        let is_masked =
            is_due && word.contains(char::is_numeric) || word.len() > 10 && word.starts_with("20");
        let noun = word.trim_start_matches('(').trim_end_matches('s');
        is_due =
            is_masked && word.ends_with(',') || ["hold", "booking", "revision", "id", "in"].contains(&noun);
        if is_masked { "#" } else { word }
    };
    sentence.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

fn mask(value: &mut Value) {
    match value {
        Value::String(sentence) => *sentence = mask_words(sentence),
        Value::Array(items) => items.iter_mut().for_each(mask),
        Value::Object(fields) => {
            for (field, value) in fields {
                if may_differ(field) { *value = "#".into() } else { mask(value) }
            }
        }
        _ => {}
    }
}

/// The administrator of a subtree.
struct Tenant {
    api: Api,
    root: String,
    random: StdRng,
    /// With the scope of each.
    holds: Vec<(u64, String)>,
    bookings: Vec<u64>,
    /// Of its own changes.
    revisions: Vec<u64>,
    last: Option<(&'static str, Value)>,
    transcript: Vec<(String, Answer)>,
}

impl Tenant {
    async fn new(admin: &Api, parent: &str, name: &str, seed: u64) -> Self {
        let root = format!("{parent}/{name}");
        let commands = json!([
            {"create_scope": {"path": root}},
            {"set_quota": set_quota(&root, "memory_gb", 100)},
            {"set_quota": set_quota(&root, "api_calls", 300)},
            {"add_credit": {"scope": root, "resource": "api_calls", "name": "trial", "amount": "20"}},
            {"set_price": {"resource": "api_calls", "scope": root, "amount": "0.5"}},
            {"create_scope": {"path": format!("{root}/ml")}},
            {"create_scope": {"path": format!("{root}/web")}},
        ]);
        admin.batch(commands).await;
        let api = admin.key(&format!("admin@{root}"), "admin", &root).await;
        let revisions = vec![number(&admin.status().await["revision"])];
        let (holds, bookings, last, transcript) = Default::default();
        Self { api, root, random: StdRng::seed_from_u64(seed), holds, bookings, revisions, last, transcript }
    }

    fn note(&mut self, what: String, mut answer: Answer) {
        mask(&mut answer.body);
        self.transcript.push((what, answer));
    }

    async fn ask(&mut self, rpc: &str, mut request: Value) -> Answer {
        let answer = self.api.call(rpc, request.clone()).await;
        mask(&mut request);
        self.note(format!("{rpc} {request}"), answer.clone());
        answer
    }

    fn team(&mut self) -> String {
        format!("{}/{}", self.root, TEAMS.choose(&mut self.random).unwrap())
    }

    fn command(&mut self) -> (&'static str, Value) {
        let (scope, to) = (self.team(), self.team());
        let random = &mut self.random;
        let (job, amount) = (JOBS.choose(random).unwrap(), random.random_range(1..40));
        let (hold, held_at) = self.holds.choose(random).cloned().unwrap_or((999_999, scope.clone()));
        let (lines, key) = (memory(&scope, amount), format!("key-{}", random.random_range(0..6)));
        let calls = json!([{"scope": scope, "resource": "api_calls", "amount": amount.to_string()}]);
        match random.random_range(0..26) {
            0..=4 => ("Reserve", json!({"lines": lines, "job": job, "consumer": job, "largest_holders": 3})),
            5..=6 => ("Reserve", json!({"lines": lines, "job": job, "key": key})),
            7 => ("Reserve", json!({"lines": lines, "mode": "MODE_PARTIAL", "commit": true})),
            8 => ("Commit", json!({"hold_id": hold, "validate_only": random.random_bool(0.5)})),
            9..=10 => ("Release", json!({"hold_id": hold})),
            11 => ("Release", json!({"hold_key": key})),
            12 => ("Resize", json!({"hold_id": hold, "lines": memory(&held_at, amount)})),
            13 => ("Consume", json!({"lines": calls, "job": job, "consumer": job})),
            14 => ("CreateScope", json!({"path": scope})),
            15 => ("MoveScope", json!({"path": scope, "to": to})),
            16 => ("DeleteScope", json!({"path": scope})),
            17..=18 => ("SetQuota", set_quota(&scope, "memory_gb", amount * 3)),
            19 if random.random_bool(0.3) => {
                ("LockQuota", json!({"scope": scope, "resource": "memory_gb", "reason": job}))
            }
            19 => ("UnlockQuota", json!({"scope": scope, "resource": "memory_gb"})),
            20 => (
                "CreateBooking",
                json!({"lines": lines, "start_ms": 4_u64 << 40, "end_ms": (4_u64 << 40) + 3_600_000}),
            ),
            21 => ("CancelBooking", json!({"booking_id": self.bookings.choose(random).unwrap_or(&999_999)})),
            22 => ("CreateApiKey", json!({"name": job, "role": "consumer", "scope": scope})),
            23 => {
                ("GrantRole", json!({"principal": format!("group:{job}"), "role": "viewer", "scope": scope}))
            }
            24 => ("ClaimKey", json!({"key": key, "digest": job})),
            _ => {
                let commands =
                    json!([{"consume": {"lines": calls}}, {"reserve": {"lines": lines, "job": job}}]);
                ("Batch", json!({"atomic": true, "commands": commands}))
            }
        }
    }

    /// A new command under a request id that the neighbour uses too, or the last one again.
    async fn act(&mut self, request_id: &str) {
        let (rpc, request) = match self.last.take() {
            Some(last) if self.random.random_bool(0.1) => last,
            _ => {
                let (rpc, mut request) = self.command();
                request["request_id"] = request_id.into();
                (rpc, request)
            }
        };
        let Answer { body, .. } = self.ask(rpc, request.clone()).await;
        let scope = request["lines"][0]["scope"].as_str().unwrap_or_default();
        self.holds
            .extend(body["hold_id"].as_u64().filter(|_| rpc == "Reserve").map(|id| (id, scope.to_owned())));
        self.bookings.extend(body["booking_id"].as_u64());
        self.revisions.extend(body["revision"].as_u64());
        self.last = Some((rpc, request));
    }

    fn reads(&mut self) -> Vec<(&'static str, Value)> {
        let (scope, root) = (self.team(), &self.root);
        let random = &mut self.random;
        let (job, past) =
            (JOBS.choose(random).unwrap(), json!({"at_revision": self.revisions.choose(random)}));
        let hold = self.holds.choose(random).map_or(999_999, |(id, _)| *id);
        let quota = json!({"scope": root, "resource": "memory_gb"});
        let mut reads = vec![
            ("GetQuota", quota.clone()),
            ("GetQuota", json!({"scope": root, "resource": "memory_gb", "read": past})),
            ("ListHolders", quota.clone()),
            ("GetHistory", json!({"quota": quota})),
            ("GetHistory", json!({"job": job})),
            ("GetHistory", json!({"quota": quota, "denials": true, "newest_first": true})),
            ("GetHistory", json!({"hold_id": hold})),
            ("GetHold", json!({"hold_id": hold})),
            ("GetHold", json!({"hold_key": format!("key-{}", random.random_range(0..6))})),
            ("ListHolds", json!({"job": job})),
            ("ListHolds", json!({"consumer": job, "read": past})),
            ("ListEvents", json!({"from_revision": self.revisions[0], "page_size": 1_000})),
            ("ListEvents", json!({"from_revision": self.revisions[0], "filter": {"resource": "api_calls"}})),
            ("ListTree", json!({"search": "ml"})),
            ("ListScopes", json!({"page_size": 2})),
            ("ListQuotas", json!({"read": past})),
            ("GetUsage", json!({"read": past})),
            ("GetConsumerView", json!({"scope": scope})),
            ("GetStanding", json!({"scope": scope, "quotas_only": true})),
            ("Check", json!({"lines": memory(&scope, 60), "largest_holders": 3})),
            ("CheckAllocation", json!({"lines": memory(&scope, 5)})),
            (
                "CheckPlacement",
                json!({"scopes": [scope], "lines": [{"resource": "memory_gb", "amount": "5"}]}),
            ),
            ("GetCostReport", json!({"by": "consumer"})),
        ];
        let whole = [
            "ListScopes",
            "ListTree",
            "ListQuotas",
            "ListHolds",
            "ListUtilization",
            "ListBookings",
            "ListPrices",
            "ListCredits",
            "ListBalances",
            "ListStatements",
            "ListApiKeys",
            "ListGrants",
            "GetOverview",
            "GetUsage",
            "GetDenials",
            "GetDrift",
            "GetIdentity",
            "ExportPlan",
        ];
        reads.extend(whole.map(|rpc| (rpc, json!({}))));
        reads
    }

    /// Names what the neighbour may have.
    async fn probe(&mut self, neighbour: &Self) {
        let hold = neighbour.holds.last().map_or(999_999, |(id, _)| *id);
        let booking = neighbour.bookings.last().unwrap_or(&999_999);
        let scope = format!("{}/ml/gpu", neighbour.root);
        let probes = [
            ("GetHold", json!({"hold_id": hold})),
            ("GetHistory", json!({"hold_id": hold})),
            ("ListEvents", json!({"filter": {"hold_id": hold}})),
            ("ListEvents", json!({"filter": {"principal": format!("admin@{}", neighbour.root)}})),
            ("Release", json!({"hold_id": hold})),
            ("Resize", json!({"hold_key": "none", "lines": memory(&scope, 1)})),
            ("GetBooking", json!({"booking_id": booking})),
            ("Reserve", json!({"lines": memory(&self.root, 1), "booking_id": booking})),
            ("GetScope", json!({"path": scope})),
            ("MoveScope", json!({"path": format!("{}/ml", self.root), "to": scope})),
            ("Reserve", json!({"lines": memory(&scope, 1)})),
            ("ApplyPlan", json!({"plan": {"scopes": [{"path": scope}]}})),
            (
                "ApplyPlan",
                json!({"plan": {"grants": [{"principal": "group:x", "role": "viewer", "scope": scope}]}}),
            ),
            ("ListGrants", json!({"principal": "group:train"})),
            ("RevokeApiKey", json!({"name": format!("train@{}", neighbour.root)})),
        ];
        for (rpc, request) in probes {
            self.ask(rpc, request).await;
        }
    }

    /// All that has happened, from a watch and from live updates; and the snapshot of a watch.
    async fn follow(&mut self) {
        let from = self.revisions[0];
        let mark = format!("{}/end", self.root);
        self.api
            .batch(json!([{"create_scope": {"path": mark}}, {"set_quota": set_quota(&mark, "vcpus", 1)}]))
            .await;
        let mut seen = Vec::new();
        let is_over = |seen: &[Value]| seen.last().is_some_and(|last| last.to_string().contains("\"vcpus\""));

        let mut watch = self.api.stream("Watch", json!({"from_revision": from})).await.unwrap();
        while !is_over(&seen) {
            let message = watch.next().await.unwrap().unwrap();
            seen.extend(message["events"]["events"].as_array().into_iter().flatten().cloned());
        }
        let mut all = vec![("Watch", std::mem::take(&mut seen))];

        let mut live = self.api.open("get", "/api/v1/quotas/live", json!({"from_revision": from})).await;
        let mut unread = Vec::new();
        while !is_over(&seen) {
            match unread.iter().position(|byte| *byte == b'\n') {
                Some(end) => {
                    let line: Vec<u8> = unread.drain(..=end).collect();
                    seen.extend(
                        line.strip_prefix(b"data: ")
                            .map(|data| serde_json::from_slice::<Value>(data).unwrap()),
                    );
                }
                None => unread.extend(live.chunk().await.unwrap().expect("live updates go on")),
            }
        }
        all.push(("Live", seen));

        let mut watch = self.api.stream("Watch", json!({"snapshot": true})).await.unwrap();
        let mut parts = Vec::new();
        while let Some(message) = watch.next().await.unwrap().filter(|it| it["snapshot_end"].is_null()) {
            for list in ["scopes", "quotas", "holds"] {
                parts.extend(message["snapshot"][list].as_array().into_iter().flatten().cloned());
            }
        }
        all.push(("Snapshot", parts));

        for (what, items) in all {
            assert!(items.len() > 3, "{what} has only {items:?}");
            items.into_iter().for_each(|body| self.note(what.to_owned(), Answer { code: Code::Ok, body }));
        }
    }
}

/// What the first tenant is told, for each seed.
async fn transcripts(seeds: u64, has_neighbour: bool) -> Vec<Vec<(String, Answer)>> {
    let (_cluster, admin) = closed(HTTP).await;
    let mut all = Vec::new();
    for seed in 0..seeds {
        let parent = format!("org{seed}");
        admin.ok("CreateScope", json!({"path": parent})).await;
        for resource in ["memory_gb", "api_calls", "vcpus"] {
            admin.ok("SetQuota", set_quota(&parent, resource, 1_000)).await;
        }
        let mut first = Tenant::new(&admin, &parent, "first", 2 * seed).await;
        let mut second = Tenant::new(&admin, &parent, "first-not", 2 * seed + 1).await;
        for step in 1..=STEPS {
            let request_id = new_request_id().to_string();
            if has_neighbour {
                second.act(&request_id).await;
            }
            first.act(&request_id).await;
            if step % 20 == 0 {
                if has_neighbour {
                    second.probe(&first).await;
                }
                first.probe(&second).await;
                for (rpc, request) in first.reads() {
                    let Answer { code, body } = first.ask(rpc, request).await;
                    assert!(matches!(code, Code::Ok | Code::NotFound) || rpc == "Check", "{rpc}: {body}");
                }
            }
        }
        first.follow().await;
        assert!(!first.holds.is_empty() && second.holds.is_empty() != has_neighbour, "seed {seed}");
        all.push(first.transcript);
    }
    all
}

/// The first place at which two answers differ.
fn difference(at: &str, one: &Value, other: &Value) -> Option<String> {
    match (one, other) {
        (Value::Object(left), Value::Object(right)) if left.keys().eq(right.keys()) => {
            left.iter().find_map(|(field, value)| difference(&format!("{at}/{field}"), value, &right[field]))
        }
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            left.iter().zip(right).find_map(|(left, right)| difference(at, left, right))
        }
        _ => (one != other).then(|| format!("{at}\n  alone:  {one}\n  beside: {other}")),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_gets_the_same_answers_whatever_its_neighbour_does() {
    let seeds = std::env::var("QUORATE_TENANT_SEEDS").map_or(3, |seeds| seeds.parse().unwrap());
    let (alone, beside) = (transcripts(seeds, false).await, transcripts(seeds, true).await);
    for (seed, (alone, beside)) in alone.iter().zip(&beside).enumerate() {
        let differences = alone.iter().zip(beside).filter_map(|((asked, one), (_, other))| {
            let [one, other] = [one, other].map(|answer| json!([answer.code as i32, answer.body]));
            difference(asked, &one, &other)
        });
        let differences: Vec<_> = differences.take(20).collect();
        assert!(differences.is_empty(), "seed {seed}:\n{}", differences.join("\n"));
        assert_eq!(alone.len(), beside.len(), "seed {seed}");
    }
    let answers = || alone.iter().flatten().map(|(_, answer)| answer);
    assert!(answers().any(|answer| answer.code == Code::ResourceExhausted), "nothing was denied");
    assert!(answers().any(|answer| answer.body["replayed"] == true), "nothing was replayed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_above_blocks_without_its_figures_or_holders() {
    let (_cluster, admin) = closed(HTTP).await;
    admin
        .batch(json!([{"create_scope": {"path": "org"}}, {"set_quota": set_quota("org", "memory_gb", 150)}]))
        .await;
    admin.ok("SetQuota", set_quota("org", "vcpus", 1_000)).await;
    let mut first = Tenant::new(&admin, "org", "first", 0).await;
    let second = Tenant::new(&admin, "org", "second", 0).await;
    admin
        .ok("SetQuota", json!({"scope": "org", "resource": "memory_gb", "policy": {"limit": "147.125"}}))
        .await;
    second.api.ok("Reserve", json!({"lines": memory("org/second", 90), "job": "secret"})).await;

    let request = json!({"lines": memory("org/first", 80), "largest_holders": 3});
    let whole = admin.call("Check", request.clone()).await.body.to_string();
    assert!(whole.contains("147.125") && whole.contains("secret"), "{whole}");
    for rpc in ["Check", "Reserve"] {
        let denial = first.ask(rpc, request.clone()).await;
        assert_eq!(denial.code, Code::ResourceExhausted, "{denial:?}");
        let [blocking] = &denial.body["rejection"]["denied"]["blocking"].as_array().unwrap()[..] else {
            panic!("{denial:?}")
        };
        assert_eq!((text(&blocking["scope"]), text(&blocking["rule"])), ("org", "RULE_HIDDEN"));
    }
    let view = first.ask("GetConsumerView", json!({"scope": "org/first"})).await.body;
    let is_hidden = |quota: &Value| {
        ["memory_gb", "vcpus"].contains(&text(&quota["resource"])) == (quota["hidden_limit"] == true)
    };
    assert!(view["quotas"].as_array().unwrap().iter().all(is_hidden), "{view}");
    let booking = json!({"lines": memory("org/first", 80), "start_ms": 4_u64 << 40, "end_ms": (4_u64 << 40) + 3_600_000});
    first.ask("CreateBooking", booking).await;
    first.ask("CheckAllocation", request.clone()).await;
    first.ask("Batch", json!({"commands": [{"reserve": request}]})).await;
    first.ask("SetQuota", set_quota("org/first", "memory_gb", 200)).await;
    let forced = first.ask("Reserve", json!({"lines": memory("org/first", 80), "mode": "MODE_FORCE"})).await;
    assert_eq!(forced.code, Code::PermissionDenied, "{forced:?}");
    for (rpc, request) in first.reads() {
        first.ask(rpc, request).await;
    }
    first.follow().await;
    // The limit, the room and the shortfall all have a fraction.
    for (asked, Answer { body, .. }) in &first.transcript {
        let told = body.to_string();
        assert!(
            ![".125", ".875", "secret", "org/second"].iter().any(|it| told.contains(it)),
            "{asked}: {told}"
        );
    }
}
