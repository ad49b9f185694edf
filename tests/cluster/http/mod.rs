//! The HTTP port. `scripts/test-http.sh` has its tests against schemathesis and Prometheus, `scripts/web.sh` those of
//! the dashboard.

mod allocations;
pub mod client;
mod guards;
pub mod live;
mod metrics;
mod quotas;
mod race;
mod rpcs;
mod subtrees;
mod time;

use serde_json::{Value, json};

use self::client::Http;
use crate::harness::{Cluster, Settings};

const ON: &str = "[http]\nlisten = \"127.0.0.1:0\"\n";

async fn of(nodes: u64, sections: &'static str) -> (Cluster, Http) {
    let cluster = Cluster::form(Settings { nodes, sections, ..Settings::default() }).await;
    let http = Http::of(&cluster.nodes[0]);
    (cluster, http)
}

/// Creates a quota on memory, and returns its path.
async fn quota(http: &Http, scope: &str, limit: u32) -> String {
    let body = json!({"scope": scope, "resource": "memory_gb", "limit": limit});
    format!("/api/v1/quotas/{}", http.post("/api/v1/quotas", body).await.expect(201)["id"].as_str().unwrap())
}

fn memory(scope: &str, amount: impl Into<Value>) -> Value {
    json!({"scope": scope, "resource": "memory_gb", "amount": amount.into()})
}

/// One field of each item.
pub fn column(items: &Value, field: &str) -> Value {
    items
        .as_array()
        .unwrap_or_else(|| panic!("no list: {items}"))
        .iter()
        .map(|item| item[field].clone())
        .collect()
}

/// Asserts the fields that `expected` has; null is absent.
#[track_caller]
pub fn assert_has(actual: &Value, expected: Value) {
    for (field, value) in expected.as_object().unwrap() {
        let found = actual.pointer(&format!("/{field}")).unwrap_or(&Value::Null);
        assert_eq!(found, value, "{field} of {actual}");
    }
}
