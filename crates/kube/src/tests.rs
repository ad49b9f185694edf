use std::path::Path;

use quorate_base::values::kubernetes::quantity;
use quorate_client::{ClientError, v1};
use serde_json::{Value, json};

use super::admission::answer_failure;
use super::cache::{Cache, View};
use super::catalog::Catalog;
use super::object::{Kind, Object, Reference};
use super::plan::{Desired, Step, next_step};
use super::usage::{Amounts, Usage, growth};
use super::{Access, ConfigFile, Error, api, informer};

fn object(value: Value) -> Object {
    api::parse(value.to_string().as_bytes()).unwrap()
}

/// From `NAME=QUANTITY …`.
fn amounts(text: &str) -> Amounts {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, amount)| (name.to_owned(), quantity(amount).unwrap())).collect()
}

fn usage(kind: Kind, value: Value) -> Amounts {
    Usage::of(kind, &object(value)).amounts
}

fn container(cpu: &str) -> Value {
    json!({ "name": "main", "resources": { "requests": { "cpu": cpu } } })
}

#[test]
fn quantities_are_exact_and_bounded() {
    for (text, plain) in [
        ("500m", "0.5"),
        ("1536Mi", "1610612736"),
        ("1288490188800m", "1288490188.8"),
        ("12e3", "12000"),
        ("1E", "1000000000000000000"),
        ("5n", "0.000000005"),
    ] {
        assert_eq!(quantity(text).unwrap().to_string(), plain);
    }
    for text in ["", "fast", "-1", "1e100", "10E", "1GB"] {
        assert_eq!(quantity(text), None, "{text}");
    }
}

#[test]
fn an_init_container_counts_with_the_sidecars_before_it() {
    let mut sidecar = container("1");
    sidecar["restartPolicy"] = json!("Always");
    let with = |init: Value| {
        usage(Kind::Pod, json!({ "spec": { "initContainers": init, "containers": [container("2")] } }))
    };
    assert_eq!(with(json!([sidecar, container("4")])), amounts("count/pods=1 pods=1 requests.cpu=5"));
    assert_eq!(with(json!([container("4"), sidecar])), amounts("count/pods=1 pods=1 requests.cpu=4"));
    assert_eq!(with(json!([sidecar, container("1")])), amounts("count/pods=1 pods=1 requests.cpu=3"));
}

#[test]
fn pod_level_resources_replace_those_of_containers_and_overhead_is_added() {
    let spec = json!({
        "containers": [container("1"), { "resources": { "limits": { "memory": "1Gi" } } }],
        "resources": { "requests": { "cpu": "3" } },
        "overhead": { "cpu": "250m", "memory": "1Mi" },
    });
    let expected =
        amounts("count/pods=1 pods=1 requests.cpu=3250m requests.memory=1025Mi limits.memory=1025Mi");
    assert_eq!(usage(Kind::Pod, json!({ "spec": spec })), expected);
}

#[test]
fn a_pod_keeps_what_its_status_shows_until_it_finishes() {
    let with = |status: Value| {
        usage(Kind::Pod, json!({ "spec": { "containers": [container("1")] }, "status": status }))
    };
    assert_eq!(
        with(json!({ "containerStatuses": [container("3")] })),
        amounts("count/pods=1 pods=1 requests.cpu=3")
    );
    assert_eq!(with(json!({ "phase": "Failed" })), amounts("count/pods=1"));
}

#[test]
fn a_malformed_bandwidth_is_named_and_the_rest_still_counts() {
    let annotations =
        json!({ "kubernetes.io/ingress-bandwidth": "fast", "kubernetes.io/egress-bandwidth": "1M" });
    let usage = Usage::of(Kind::Pod, &object(json!({ "metadata": { "annotations": annotations } })));
    assert_eq!(usage.amounts, amounts("count/pods=1 pods=1 kubernetes.io/egress-bandwidth=1M"));
    assert!(usage.problems[0].starts_with("kubernetes.io/ingress-bandwidth: \"fast\""));
}

#[test]
fn a_claim_counts_what_is_allocated_also_under_its_class() {
    let claim = json!({
        "spec": { "storageClassName": "ssd", "resources": { "requests": { "storage": "1Gi" } } },
        "status": { "allocatedResources": { "storage": "2Gi" } },
    });
    let expected = "requests.storage=2Gi ssd.storageclass.storage.k8s.io/requests.storage=2Gi \
                    count/persistentvolumeclaims=1 persistentvolumeclaims=1 \
                    ssd.storageclass.storage.k8s.io/persistentvolumeclaims=1";
    assert_eq!(usage(Kind::Claim, claim), amounts(expected));
}

#[test]
fn growth_is_not_offset_by_what_shrinks() {
    assert_eq!(growth(&amounts("a=1 b=5 c=1"), &amounts("a=3 b=1 c=1 d=1")), amounts("a=2 d=1"));
}

fn catalog(config: &str, resources: &[(&str, &str, u32)]) -> Catalog {
    let catalog = Catalog::new(ConfigFile::parse(config).unwrap().resources);
    let resources = resources.iter().map(|&(name, unit, decimals)| v1::Resource {
        name: name.to_owned(),
        unit: unit.to_owned(),
        decimals,
        kind: v1::ResourceKind::Capacity.into(),
    });
    catalog.set_resources(resources.collect());
    catalog
}

#[test]
fn amounts_are_converted_and_rounded_up() {
    let catalog = catalog("", &[("memory_gb", "GB", 3), ("bandwidth_mbps", "Mbit/s", 3)]);
    let usage = amounts(
        "pods=1 requests.memory=3Gi kubernetes.io/ingress-bandwidth=1G kubernetes.io/egress-bandwidth=500k",
    );
    assert_eq!(catalog.convert(&usage), Ok(amounts("memory_gb=3.222 bandwidth_mbps=1000.5")));
}

#[test]
fn the_configuration_comes_before_the_kubernetes_name_and_that_before_the_built_in_one() {
    let resources = [("concurrent_gpus", "GPU", 0), ("nvidia.com/gpu", "GPU", 0)];
    let with =
        |config: &str| catalog(config, &resources).convert(&amounts("requests.nvidia.com/gpu=2")).unwrap();
    assert_eq!(with(""), amounts("nvidia.com/gpu=2"));
    assert_eq!(with("resources.'requests.nvidia.com/gpu' = 'concurrent_gpus'"), amounts("concurrent_gpus=2"));
    assert_eq!(with("resources.'requests.nvidia.com/gpu' = ''"), amounts(""));
}

#[test]
fn a_mapping_that_cannot_work_is_refused() {
    let problem = |config: &str| catalog(config, &[("vcpus", "vCPU", 3)]).check_overrides().unwrap_err();
    assert!(problem("resources.pods = 'instance'").contains("no capacity"));
    assert!(problem("resources.'requests.memory' = 'vcpus'").contains("whose unit is vCPU"));
    assert!(ConfigFile::parse("resources.cpu = 'vcpus'").is_err());
}

#[test]
fn the_annotation_of_a_namespace_wins_over_its_label() {
    let mut namespace = json!({ "metadata": { "labels": { "quorate.io/scope": "acme.ml" } } });
    assert_eq!(object(namespace.clone()).scope().unwrap(), "acme/ml");
    namespace["metadata"]["annotations"] = json!({ "quorate.io/scope": "a.org/Mu\u{308}ller/" });
    assert_eq!(object(namespace).scope().unwrap(), "a.org/M\u{fc}ller");
}

/// Holds are scope, held and used, and are numbered from 1. The object is in `acme`.
fn step(desired: &str, holds: &[(&str, u32, u32)]) -> Option<Step> {
    let holds = holds.iter().zip(1..).map(|(&(scope, held, used), hold_id)| {
        let state = if held > 0 { v1::HoldState::Held } else { v1::HoldState::Committed };
        let line = v1::HoldLine {
            scope: scope.to_owned(),
            resource: "vcpus".to_owned(),
            held: held.to_string(),
            used: used.to_string(),
        };
        v1::Hold { hold_id, state: state.into(), lines: vec![line], ..Default::default() }
    });
    next_step(&Desired { scope: "acme".to_owned(), amounts: amounts(desired) }, &holds.collect::<Vec<_>>())
        .unwrap()
}

#[test]
fn only_the_growth_that_was_stored_is_committed() {
    let holds = [("acme", 0, 1), ("acme", 5, 0), ("acme", 2, 0)];
    assert_eq!(step("vcpus=1", &holds), None);
    assert_eq!(step("vcpus=3", &holds), Some(Step::Commit(3)));
    assert_eq!(step("vcpus=3", &holds[..1]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("", &holds[1..]), None);
}

#[test]
fn a_surplus_is_given_back_from_the_newest_hold() {
    let holds = [("acme", 0, 2), ("acme", 0, 2)];
    let line =
        v1::HoldAmount { scope: "acme".to_owned(), resource: "vcpus".to_owned(), amount: "1".to_owned() };
    assert_eq!(step("vcpus=3", &holds), Some(Step::Shrink(2, vec![line])));
    assert_eq!(step("vcpus=2", &holds), Some(Step::Release(2)));
}

#[test]
fn a_remapped_object_is_counted_in_its_new_scope_before_it_leaves_the_old() {
    assert_eq!(step("vcpus=2", &[("old", 0, 2)]), Some(Step::Force(amounts("vcpus=2"))));
    assert_eq!(step("vcpus=2", &[("old", 0, 2), ("acme", 0, 2)]), Some(Step::Release(1)));
}

#[test]
fn a_watch_queues_changes_of_usage_and_resumes_from_bookmarks() {
    let cache = Cache::default();
    let apply = |change: &str, object: &Value| {
        informer::apply(&cache, Kind::Pod, json!({ "type": change, "object": object }).to_string().as_bytes())
    };
    let pod = json!({ "metadata": { "uid": "u", "resourceVersion": "7" }, "spec": { "containers": null } });
    for (change, queued) in
        [("BOOKMARK", None), ("ADDED", Some(false)), ("MODIFIED", None), ("DELETED", Some(true))]
    {
        assert_eq!(apply(change, &pod).unwrap().unwrap(), "7");
        assert_eq!(cache.take_queue().into_values().next(), queued, "{change}");
    }
    assert_eq!(apply("ERROR", &json!({ "status": "Failure", "code": 410 })).unwrap(), None);
    assert!(apply("ERROR", &json!({ "status": "Failure", "code": 500 })).is_err());
}

#[test]
fn a_list_replaces_only_its_own_kind() {
    let cache = Cache::default();
    cache.observe(Kind::Pod, &Object::default(), false);
    cache.observe(Kind::Claim, &Object::default(), false);
    cache.replace(Kind::Pod, View::default());
    assert!(matches!(cache.objects()[..], [Reference { kind: Kind::Claim, .. }]));
    assert!(!cache.is_complete());
}

#[test]
fn only_an_outage_fails_open() {
    let silence = Error::Ledger(ClientError::Unavailable { last: String::new() });
    assert_eq!(answer_failure(&silence, true, true).1["allowed"], true);
    assert_eq!(answer_failure(&silence, true, false).1["status"]["code"], 503);
    assert_eq!(answer_failure(&silence, false, true).1["status"]["code"], 429);
    let refusal = ClientError::Rejected { status: tonic::Status::unauthenticated(""), rejection: None };
    assert_eq!(answer_failure(&refusal.into(), true, true).1["status"]["code"], 403);
}

fn access(user: Value, folder: &Path) -> Result<Access, String> {
    let file = json!({
        "current-context": "eu",
        "contexts": [{ "name": "us" }, { "name": "eu", "context": { "cluster": "c", "user": "u" } }],
        "clusters": [{ "name": "c", "cluster": { "server": "https://localhost" } }],
        "users": [{ "name": "u", "user": user }],
    });
    Access::of_kubeconfig(&file, folder)
}

#[test]
fn a_rotated_token_file_is_used_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let access = access(json!({ "tokenFile": "token" }), folder.path()).unwrap();
    for token in ["first", "second"] {
        std::fs::write(folder.path().join("token"), format!("{token}\n")).unwrap();
        assert_eq!(access.token().unwrap().unwrap(), token);
    }
}

#[test]
fn a_credential_plugin_is_refused_rather_than_ignored() {
    let refused = access(json!({ "exec": { "command": "login" } }), Path::new(""));
    assert!(refused.is_err_and(|problem| problem.starts_with("exec is not supported")));
}
