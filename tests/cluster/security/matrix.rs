//! Every RPC and route of the descriptors, by every kind of caller, against `matrix.txt`.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use futures_util::future::join_all;

use super::api::{Answer, RPCS, Way};
use super::*;

const ROLES: [&str; 8] =
    ["consumer", "viewer", "auditor", "manager", "admin", "gateway", "billing", "accountant"];

const OWN: &str = "org/own";
const OTHER: &str = "org/other";
const MISSING: &str = "org/missing";

/// What makes a request one about a tenant.
const OF_A_TENANT: [&str; 10] = [
    "$TENANT",
    "$TEAM",
    "$LINE",
    "$HOLD",
    "$WAITER",
    "$OWN_KEY",
    "$BOOKING",
    "$API_KEY",
    "$CHARGE",
    "$INCREASE",
];

struct Row {
    name: String,
    inside: String,
    top: String,
    flag: String,
    request: String,
    ways: Vec<Way>,
}

fn ways_of(name: &str) -> Vec<Way> {
    match RPCS.iter().find(|rpc| rpc.name() == name) {
        Some(rpc) => Way::all_of(rpc),
        None if name == "Metrics" => vec![Way::Http("get", "/metrics".to_owned())],
        None => panic!("there is no RPC {name}"),
    }
}

fn table() -> Vec<Row> {
    let table =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/security/matrix.txt"));
    let row = |line: &str| {
        let mut words = line.split_whitespace();
        let [name, inside, top, flag] = [(); 4].map(|()| words.next().unwrap().to_owned());
        let request = words.collect::<Vec<_>>().join(" ");
        let example = Place::missing().fill(&request);
        let ways = ways_of(&name).into_iter().filter(|way| way.takes(&example)).collect();
        Row { name, inside, top, flag, request, ways }
    };
    table.unwrap().lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(row).collect()
}

/// A new team of a tenant, with what a request needs to succeed.
struct Place {
    tenant: &'static str,
    number: u32,
    hold: u64,
    booking: u64,
    schedule: u64,
}

impl Place {
    fn named(tenant: &'static str) -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let [hold, booking, schedule] = [999_999_999; 3];
        Self { tenant, number: NUMBER.fetch_add(1, Ordering::Relaxed), hold, booking, schedule }
    }

    fn missing() -> Self {
        Self::named(MISSING)
    }

    fn fill(&self, request: &str) -> Value {
        let values = [
            ("$LINE", r#"{"scope": "$TEAM", "resource": "memory_gb", "amount": "1"}"#),
            ("$TEAM", "$TENANT/team$NUMBER"),
            ("$OWN_KEY", "hold-$NUMBER"),
            ("$NAME", "nightly"),
            ("$API_KEY", "key-$NUMBER@$TENANT"),
            ("$RESOURCE", "seats-$NUMBER"),
            ("$ROLE", "role-$NUMBER"),
            ("$GROUP", "group:old"),
            ("$RULE", "bots"),
            ("$ALERT", "full"),
            ("$CREDIT", "trial"),
            ("$TENANT", self.tenant),
            ("$NUMBER", &self.number.to_string()),
            ("$HOLD", &self.hold.to_string()),
            ("$WAITER", &self.hold.to_string()),
            ("$CHARGE", &self.hold.to_string()),
            ("$INCREASE", &self.hold.to_string()),
            ("$BOOKING", &self.booking.to_string()),
            ("$SCHEDULE", &self.schedule.to_string()),
        ];
        let filled = values.iter().fold(request.to_owned(), |text, (name, value)| text.replace(name, value));
        serde_json::from_str(&filled).unwrap_or_else(|error| panic!("{error} in {filled}"))
    }

    /// A key of a hold is its maker's own, so `holder` makes that hold.
    async fn furnish(admin: &Api, holder: &Api, tenant: &'static str, request: &str) -> Self {
        const TEAM: &str = r#"[
            {"create_scope": {"path": "$TEAM"}},
            {"create_scope": {"path": "$TEAM/x"}},
            {"create_scope": {"path": "$TEAM/y"}},
            {"create_scope": {"path": "$TEAM/empty"}},
            {"set_quota": {"scope": "$TEAM", "resource": "memory_gb", "policy": {"limit": "100"}}},
            {"set_quota": {"scope": "$TEAM", "resource": "vcpus", "policy": {"limit": "64", "allow_transfer": true}}},
            {"set_quota": {"scope": "$TEAM/x", "resource": "vcpus", "policy": {"limit": "8"}}},
            {"set_quota": {"scope": "$TEAM/y", "resource": "vcpus", "policy": {"limit": "8"}}},
            {"set_quota": {"scope": "$TEAM", "resource": "storage_gb", "policy": {"limit": "8"}}},
            {"lock_quota": {"scope": "$TEAM", "resource": "storage_gb", "reason": "audit"}},
            {"set_quota": {"scope": "$TEAM", "resource": "api_calls", "policy": {"limit": "100"}}},
            {"consume": {"lines": [{"scope": "$TEAM", "resource": "api_calls", "amount": "5"}]}}
        ]"#;
        const EXTRAS: [(&str, &str, &str); 15] = [
            (
                "$INCREASE",
                "AskIncrease",
                r#"{"scope": "$TEAM", "resource": "memory_gb", "amount": "200", "reason": "launch"}"#,
            ),
            (
                "$CHARGE",
                "Consume",
                r#"{"lines": [{"scope": "$TEAM", "resource": "api_calls", "amount": "1"}]}"#,
            ),
            (
                "$WAITER",
                "Reserve",
                r#"{"lines": [{"scope": "$TEAM", "resource": "storage_gb", "amount": "1"}], "wait_ms": 3600000}"#,
            ),
            ("$HOLD", "Reserve", r#"{"lines": [$LINE], "ttl_ms": 3600000}"#),
            ("$NAME", "Reserve", r#"{"lines": [$LINE], "ttl_ms": 3600000, "name": "$NAME"}"#),
            ("$OWN_KEY", "Reserve", r#"{"lines": [$LINE], "ttl_ms": 3600000, "key": "$OWN_KEY"}"#),
            (
                "$BOOKING",
                "CreateBooking",
                r#"{"lines": [$LINE], "start_ms": 4000000000000, "end_ms": 4000003600000}"#,
            ),
            (
                "$SCHEDULE",
                "SetQuota",
                r#"{"scope": "$TEAM", "resource": "memory_gb", "policy": {"limit": "9"}, "effective_at_ms": 4000000000000}"#,
            ),
            ("$API_KEY", "CreateApiKey", r#"{"name": "$API_KEY", "role": "viewer", "scope": "$TEAM"}"#),
            ("$GROUP", "GrantRole", r#"{"principal": "$GROUP", "role": "viewer", "scope": "$TEAM"}"#),
            (
                "$RULE",
                "PutRule",
                r#"{"rule": {"scope": "$TEAM", "name": "$RULE", "kind": "bot", "template": "small"}}"#,
            ),
            ("$ALERT", "PutAlert", r#"{"alert": {"scope": "$TEAM", "name": "$ALERT"}}"#),
            (
                "$CREDIT",
                "AddCredit",
                r#"{"scope": "$TEAM", "resource": "api_calls", "name": "$CREDIT", "amount": "5"}"#,
            ),
            ("$ROLE", "PutRole", r#"{"name": "$ROLE", "permissions": ["view"]}"#),
            (
                "$RESOURCE",
                "RegisterResource",
                r#"{"resource": {"name": "$RESOURCE", "unit": "seat", "kind": "RESOURCE_KIND_CAPACITY"}}"#,
            ),
        ];
        let mut place = Self::named(tenant);
        if is_of_a_tenant(request) {
            admin.batch(place.fill(TEAM)).await;
        }
        for (name, rpc, extra) in EXTRAS.into_iter().filter(|(name, ..)| request.contains(name)) {
            let made = if name == "$OWN_KEY" { holder } else { admin }.ok(rpc, place.fill(extra)).await;
            match name {
                "$HOLD" | "$WAITER" => place.hold = number(&made["hold_id"]),
                "$CHARGE" => place.hold = number(&made["charge_id"]),
                "$INCREASE" => place.hold = number(&made["increase_id"]),
                "$BOOKING" => place.booking = number(&made["booking_id"]),
                "$SCHEDULE" => {
                    let read =
                        admin.ok("GetQuota", place.fill(r#"{"scope": "$TEAM", "resource": "memory_gb"}"#));
                    place.schedule = number(&read.await["quota"]["schedule"][0]["schedule_id"]);
                }
                _ => {}
            }
        }
        place
    }
}

fn is_of_a_tenant(request: &str) -> bool {
    OF_A_TENANT.iter().any(|name| request.contains(name))
}

async fn ask(caller: &Api, way: &Way, request: Value) -> Answer {
    let mut answer = caller.send(way, request).await;
    // The result of a command in a batch, or in a stream.
    let result = answer.body.pointer("/results/0").unwrap_or(&answer.body);
    if let Some(code) = result["code"].as_i64().filter(|_| answer.code == Code::Ok) {
        answer.code = Code::from_i32(code.try_into().unwrap());
    }
    answer
}

/// Without the name of the tenant, and without numbers.
fn anonymized(answer: &Answer) -> (Code, String) {
    (answer.code, answer.body.to_string().replace(OTHER, MISSING).replace(char::is_numeric, ""))
}

async fn furnished() -> (Cluster, Api) {
    let (cluster, admin) = closed(HTTP).await;
    let template = json!({"name": "small", "quotas": [{"resource": "vcpus", "policy": {"limit": "8"}}]});
    admin.batch(json!([{"create_scope": {"path": "org"}}, {"put_template": template}])).await;
    for tenant in [OWN, OTHER] {
        let quota = set_quota(tenant, "memory_gb", 9_000);
        admin.batch(json!([{"create_scope": {"path": tenant}}, {"set_quota": quota}])).await;
    }
    (cluster, admin)
}

#[test]
fn every_rpc_and_route_has_a_row() {
    let covered: BTreeSet<Way> = table().into_iter().flat_map(|row| row.ways).collect();
    let all = RPCS.iter().flat_map(Way::all_of).chain(ways_of("Metrics"));
    assert_eq!(all.filter(|way| !covered.contains(way)).collect::<Vec<_>>(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_valid_token_nothing_is_answered_and_nothing_is_written() {
    let (cluster, admin) = furnished().await;
    let revoked = admin.key("revoked", "admin", "/").await;
    revoked.ok("GetIdentity", json!({})).await;
    admin.ok("RevokeApiKey", json!({"name": "revoked"})).await;
    let expired = eventually("a key is made before it expires", async || {
        let end = number(&admin.status().await["clock_ms"]) + 500;
        let key = json!({"name": "expired", "role": "admin", "scope": "/", "expires_at_ms": end});
        Some(admin.with(admin.call("CreateApiKey", key).await.body["token"].as_str()?))
    })
    .await;
    let table = table();
    let everything: String = table.iter().map(|row| row.request.as_str()).collect();
    let place = Place::furnish(&admin, &admin, OWN, &everything).await;
    eventually("the key expires", async || {
        let answer = expired.call("GetIdentity", json!({})).await;
        answer.body["message"].as_str()?.contains("expired").then_some(())
    })
    .await;

    let before = admin.status().await;
    let callers = [
        ("no", Api::of(&cluster.nodes[0])),
        ("a malformed", admin.with("secret")),
        ("an unknown", admin.with(&format!("qrt_{}", "0".repeat(64)))),
        ("an expired", expired),
        ("a revoked", revoked),
    ];
    let mut wrong = Vec::new();
    for (kind, caller) in &callers {
        let cells = table.iter().flat_map(|row| row.ways.iter().map(move |way| (row, way)));
        // All at once, since each failure is slowed.
        let checks = cells.map(async |(row, way)| {
            let answer = caller.send(way, place.fill(&row.request)).await;
            let is_right = (answer.code == Code::Unauthenticated) != (row.flag == "public");
            (!is_right).then(|| format!("{way:?} with {kind} token: {answer:?}"))
        });
        wrong.extend(join_all(checks).await.into_iter().flatten());
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let after = admin.status().await;
    assert_eq!(
        (&after["revision"], &after["last_log_index"]),
        (&before["revision"], &before["last_log_index"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_link_is_refused_everything_but_its_standing() {
    let ((_cluster, admin), table) = (furnished().await, table());
    let everything: String = table.iter().map(|row| row.request.as_str()).collect();
    let place = Place::furnish(&admin, &admin, OWN, &everything).await;
    let link = admin.with(text(&admin.ok("GetStandingLink", json!({"scope": OWN})).await["token"]));
    link.ok("GetStanding", json!({})).await;
    let mut wrong = Vec::new();
    for row in table.iter().filter(|row| row.flag != "public") {
        for way in &row.ways {
            let answer = ask(&link, way, place.fill(&row.request)).await;
            wrong.extend((answer.code != Code::PermissionDenied).then(|| format!("{way:?}: {answer:?}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A caller, and its letter in one row.
struct Cell<'a> {
    who: String,
    caller: &'a Api,
    letter: char,
    is_confined: bool,
    /// Without one, every scope is outside.
    has_grant: bool,
}

impl Cell<'_> {
    fn refusal(&self) -> Option<Code> {
        match self.letter {
            '-' => Some(Code::PermissionDenied),
            '?' => Some(Code::NotFound),
            _ => None,
        }
    }
}

/// Returns what is wrong.
async fn check_row(admin: &Api, row: &Row, cells: &[Cell<'_>]) -> Vec<String> {
    let mut wrong = Vec::new();
    let own = Place::furnish(admin, admin, OWN, &row.request).await;
    let other = Place::furnish(admin, admin, OTHER, &row.request).await;
    let pairs = || row.ways.iter().flat_map(|way| cells.iter().map(move |cell| (way, cell)));

    let before = number(&admin.status().await["revision"]);
    for (way, cell) in pairs() {
        if let Some(code) = cell.refusal().filter(|_| cell.has_grant || !is_of_a_tenant(&row.request)) {
            let answer = ask(cell.caller, way, own.fill(&row.request)).await;
            wrong.extend((answer.code != code).then(|| format!("{way:?} by {}: {answer:?}", cell.who)));
        }
        if cell.is_confined && is_of_a_tenant(&row.request) {
            let outside = ask(cell.caller, way, other.fill(&row.request)).await;
            let missing = ask(cell.caller, way, Place::missing().fill(&row.request)).await;
            let is_refused = outside.code == Code::NotFound || Some(outside.code) == cell.refusal();
            if !is_refused || anonymized(&outside) != anonymized(&missing) {
                wrong.push(format!("{way:?} by {}, outside: {outside:?}, missing: {missing:?}", cell.who));
            }
        }
    }
    // That a key names no hold is an outcome, and the grants and rules of a plan are checked as they are made.
    let is_recorded = row.request.contains("$OWN_KEY")
        || row.request.contains("\"grants\"")
        || row.request.contains("\"rules\"");
    let written = admin.ok("ListEvents", json!({"from_revision": before + 1})).await;
    for event in written["events"].as_array().into_iter().flatten() {
        if !is_recorded || event["rejected"].is_null() || event.to_string().contains(OTHER) {
            wrong.push(format!("a refusal of {} has written {event}", row.name));
        }
    }

    let is_read = row.ways.iter().any(|way| matches!(way, Way::Http("get", _)));
    for (way, cell) in pairs().filter(|(_, cell)| cell.refusal().is_none()) {
        let request = match is_read && !row.request.contains("$OWN_KEY") {
            true => own.fill(&row.request),
            false => Place::furnish(admin, cell.caller, OWN, &row.request).await.fill(&row.request),
        };
        let answer = ask(cell.caller, way, request).await;
        let is_right = match answer.code {
            Code::Unauthenticated | Code::PermissionDenied => false,
            code => (code == Code::Ok) != (row.flag == "fails"),
        };
        wrong.extend((!is_right).then(|| format!("{way:?} by {}: {answer:?}", cell.who)));
    }
    wrong
}

#[tokio::test(flavor = "multi_thread")]
async fn each_role_may_do_what_the_table_says_and_outside_its_subtree_nothing_exists() {
    let (_cluster, admin) = furnished().await;
    let (mut inside, mut top) = (Vec::new(), Vec::new());
    for role in ROLES {
        inside.push(admin.key(&format!("own-{role}"), role, OWN).await);
        top.push(admin.key(&format!("top-{role}"), role, "/").await);
    }
    let nobody = admin.key("nobody", "admin", "/").await;
    admin.ok("RevokeRole", json!({"principal": "nobody", "role": "admin", "scope": "/"})).await;

    let mut wrong = Vec::new();
    for row in table() {
        let letter = match row.flag.as_str() {
            "public" | "identity" => row.inside.chars().next().unwrap(),
            _ => '-',
        };
        let who = "a key without a grant".to_owned();
        let mut cells = vec![Cell { who, caller: &nobody, letter, is_confined: true, has_grant: false }];
        for (scope, callers, letters) in [(OWN, &inside, &row.inside), ("/", &top, &row.top)] {
            assert_eq!(letters.len(), ROLES.len(), "{}", row.name);
            for ((role, caller), letter) in ROLES.iter().zip(callers).zip(letters.chars()) {
                cells.push(Cell {
                    who: format!("{role} on {scope}"),
                    caller,
                    letter,
                    is_confined: scope == OWN,
                    has_grant: true,
                });
            }
        }
        wrong.extend(check_row(&admin, &row, &cells).await);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
