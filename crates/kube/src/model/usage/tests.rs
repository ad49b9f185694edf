use quorate_base::values::kubernetes::quantity;
use serde_json::{Value, json};

use super::{Amounts, Usage, growth};
use crate::model::kind::Kind;
use crate::model::object::Object;

fn object(value: Value) -> Object {
    serde_json::from_value(value).unwrap()
}

/// From `NAME=QUANTITY …`.
fn amounts(text: &str) -> Amounts {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, amount)| (name.to_owned(), quantity(amount).unwrap())).collect()
}

fn usage(kind: Kind, value: Value) -> Amounts {
    Usage::of(&kind, &object(value)).amounts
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
    let usage = Usage::of(&Kind::Pod, &object(json!({ "metadata": { "annotations": annotations } })));
    assert_eq!(usage.amounts, amounts("count/pods=1 pods=1 kubernetes.io/egress-bandwidth=1M @BestEffort=1"));
    assert!(usage.problems[0].starts_with("kubernetes.io/ingress-bandwidth: \"fast\""));
}

#[test]
fn a_claim_counts_what_is_allocated_also_under_its_class() {
    let claim = json!({
        "spec": { "storageClassName": "ssd", "resources": { "requests": { "storage": "1Gi" } } },
        "status": { "allocatedResources": { "storage": "2Gi" } },
    });
    let expected = "requests.storage=2Gi ssd.storageclass.storage.k8s.io/requests.storage=2Gi \
                    count/persistentvolumeclaims=1 persistentvolumeclaims=1 @NotVolumeAttributesClass=1 \
                    ssd.storageclass.storage.k8s.io/persistentvolumeclaims=1";
    assert_eq!(usage(Kind::Claim, claim), amounts(expected));
}

#[test]
fn growth_is_not_offset_by_what_shrinks() {
    assert_eq!(growth(&amounts("a=1 b=5 c=1"), &amounts("a=3 b=1 c=1 d=1")), amounts("a=2 d=1"));
}

#[test]
fn the_annotation_of_a_namespace_wins_over_its_label() {
    let mut namespace = json!({ "metadata": { "labels": { "quorate.io/scope": "acme.ml" } } });
    assert_eq!(object(namespace.clone()).scope().unwrap(), "acme/ml");
    namespace["metadata"]["annotations"] = json!({ "quorate.io/scope": "a.org/Mu\u{308}ller/" });
    assert_eq!(object(namespace).scope().unwrap(), "a.org/M\u{fc}ller");
}

#[test]
fn a_secret_is_read_without_its_data() {
    let secret =
        json!({ "metadata": { "name": "a", "annotations": { "applied": "hush" } }, "data": { "a": "hush" } });
    let read = Object::parse(&Kind::new("", "secrets"), secret.to_string().as_bytes()).unwrap();
    assert_eq!(read.metadata.name, "a");
    assert!(!format!("{read:?}").contains("hush"));
}

#[test]
fn a_device_request_of_v1beta1_is_counted() {
    let request = json!({ "deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 2 });
    assert_eq!(
        usage(Kind::ResourceClaim, json!({ "spec": { "devices": { "requests": [request] } } })),
        amounts("count/resourceclaims.resource.k8s.io=1 gpu.deviceclass.resource.k8s.io/devices=2")
    );
}

#[test]
fn a_pod_level_downsize_counts_once_the_node_has_made_it() {
    let cpus = |desired: &str, allocated: &str, actual: &str, reason: &str| {
        let spec = json!({
            "containers": [container("1")], "overhead": { "cpu": "1" }, "resources": { "requests": { "cpu": desired } },
        });
        let status = json!({
            "allocatedResources": { "cpu": allocated },
            "resources": { "requests": { "cpu": actual } },
            "conditions": [{ "type": "PodResizePending", "reason": reason }],
        });
        usage(Kind::Pod, json!({ "spec": spec, "status": status }))["requests.cpu"].to_string()
    };
    assert_eq!([cpus("1", "7", "7", ""), cpus("1", "2", "7", ""), cpus("1", "2", "2", "")], ["7", "7", "2"]);
    assert_eq!([cpus("9", "7", "7", "Deferred"), cpus("9", "7", "7", "Infeasible")], ["10", "7"]);
}
