//! Who may do what. `tests/http/test_oidc.py` has the tests against an OIDC provider.
//!
//! | file | subject |
//! |---|---|
//! | `api` | any RPC and any route by its descriptor, in JSON |
//! | `matrix`, `matrix.txt` | every operation, by every kind of caller |
//! | `tenants` | a tenant's answers do not depend on its neighbour |
//! | `figures` | a figure is the same on every interface, and gives no hidden limit away |
//! | `billing` | actual use, caps and credits under the roles `gateway` and `billing` |
//! | `overdraft` | the overdraft mode on each interface, under the role `gateway` |
//! | `standing` | the standing of a scope under the least roles; links |
//! | `past` | what a tenant reads of the past |
//! | `streams` | watches and streams of commands while identities change |
//! | `limits` | limits per principal; failed sign-ins |
//! | `bounds` | each bound warns before it refuses, and its gauge agrees |
//! | `provisioned` | a cluster made by `cluster new` |
//! | `keys` | the life of a token on such a cluster; contexts |
//! | `tls` | certificates of nodes and of clients |
//! | `migration` | the steps of docs/operations/security.md from an open cluster to a closed one |

pub mod api;
mod audit;
mod billing;
mod bounds;
mod defaults;
mod figures;
mod insight;
mod keys;
mod limits;
mod matrix;
mod migration;
mod overdraft;
mod past;
mod provisioned;
mod replacement;
mod standing;
mod streams;
mod tenants;
mod tls;

use serde_json::{Value, json};
use tonic::Code;

use self::api::Api;
use crate::harness::{Cluster, Settings, eventually};

pub const HTTP: &str = "[http]\nlisten = \"127.0.0.1:0\"\n";

/// One node with authentication and without TLS, and its first administrator.
pub async fn closed(sections: &'static str) -> (Cluster, Api) {
    let cluster = Cluster::form(Settings { nodes: 1, sections, ..Settings::default() }).await;
    let open = Api::of(&cluster.nodes[0]);
    let admin = open.with(text(&open.ok("InitAuth", json!({})).await["token"]));
    (cluster, admin)
}

#[track_caller]
fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

#[track_caller]
pub fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or_else(|| panic!("{value} is no number"))
}

fn memory(scope: &str, amount: u32) -> Value {
    json!([{"scope": scope, "resource": "memory_gb", "amount": amount.to_string()}])
}

fn set_quota(scope: &str, resource: &str, limit: u32) -> Value {
    json!({"scope": scope, "resource": resource, "policy": {"limit": limit.to_string()}})
}

/// The value of a series in the text of a scrape.
#[track_caller]
pub fn sample(scrape: &str, series: &str) -> u64 {
    let found = scrape.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
    found.unwrap_or_else(|| panic!("no {series} in {scrape}"))
}
