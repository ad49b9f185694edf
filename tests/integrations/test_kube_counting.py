"""The amounts that `quorate kube` counts, and the scopes that it counts them in."""

import json
import secrets
from pathlib import Path

from harness import eventually
from kube_setup import SCOPE, Kube, Object, container, holds, manifest, pod, refusal, set_quotas, settles, usage
from nodes import Nodes


def limited(limits: Object, **metadata: object) -> Object:
    return manifest("Pod", {"containers": [container("main", "0", resources={"limits": limits})]}, **metadata)


def test_effective_requests_are_those_that_a_resource_quota_counts(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=100)
    runtime = {"metadata": {"name": "sandbox"}, "handler": "sandbox", "overhead": {"podFixed": {"cpu": "250m"}}}
    kube.server.call("POST", "/apis/node.k8s.io/v1/runtimeclasses", runtime)
    namespace, oracle = kube.namespace(), kube.namespace(None)
    # The API server's own quota refuses every pod there, and says what it would have taken.
    hard = {"requests.cpu": "0"}
    quota = oracle.create(manifest("ResourceQuota", {"hard": hard}))
    kube.server.call("PATCH", f"{quota}/status", {"status": {"hard": hard, "used": hard}})
    kube.enforce()

    main, init = container("main", "1100m"), container("init", "3300m")
    sidecar = container("sidecar", "0.5", restartPolicy="Always")
    for millicores, spec in [
        (1101, {"containers": [main, container("tiny", "0.0001")]}),
        (3300, {"initContainers": [init, container("second", "2")]}),
        (1600, {"initContainers": [sidecar]}),
        (3800, {"initContainers": [sidecar, init]}),
        (3300, {"initContainers": [init, sidecar]}),
        (3550, {"initContainers": [init], "runtimeClassName": "sandbox"}),
        (5250, {"resources": {"requests": {"cpu": "5"}}, "runtimeClassName": "sandbox"}),
        (700, limited({"cpu": "700m"})["spec"]),
    ]:
        body = manifest("Pod", {"containers": [main]} | spec)
        assert f"requested: requests.cpu={millicores}m," in refusal(oracle.try_create(body))
        path = namespace.create(body)
        settles(node, vcpus=millicores / 1000)
        kube.server.call("DELETE", path)


def test_memory_gpus_extended_resources_and_bandwidth_are_taken_together(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", memory_gb=2, concurrent_gpus=2, bandwidth_mbps=2000)
    imported = manifest("ResourceQuota", {"hard": {"requests.example.com/fpga": "3"}}, name="devices")
    node.run("apply", "-f", "-", "--under", "acme", stdin=json.dumps(imported))
    kube.enforce()
    namespace = kube.namespace()
    bandwidth = {"kubernetes.io/ingress-bandwidth": "1G", "kubernetes.io/egress-bandwidth": "500k"}
    path = namespace.create(
        limited({"memory": "1.5Gi", "nvidia.com/gpu": "2", "example.com/fpga": "3"}, annotations=bandwidth)
    )
    for resource, body in {
        "memory_gb": limited({"memory": "400M"}),
        "concurrent_gpus": limited({"memory": "1M", "nvidia.com/gpu": "1"}),
        "example.com/fpga": limited({"memory": "1M", "example.com/fpga": "1"}),
        "bandwidth_mbps": limited({"memory": "1M"}, annotations=bandwidth),
    }.items():
        assert resource in refusal(namespace.try_create(body))
    faster = {"metadata": {"annotations": {"kubernetes.io/egress-bandwidth": "2G"}}}
    assert "bandwidth_mbps" in refusal(kube.server.call("PATCH", path, faster, check=False))
    settles(node, memory_gb="1.610612736", concurrent_gpus=2, bandwidth_mbps=1000.5)


def test_a_resize_is_admitted_for_the_difference_and_frees_room_once_it_is_done(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)
    kube.enforce("--reconcile-every=1s")
    path = kube.namespace().create(pod("3"))

    def resize(cpu: str, query: str = "") -> int:
        return kube.server.call("PATCH", f"{path}/resize{query}", {"spec": pod(cpu)["spec"]}, check=False).status_code

    def report(cpu: str) -> None:
        kube.server.call("PATCH", f"{path}/status", {"status": {"containerStatuses": [container("main", cpu)]}})

    settles(node, vcpus=3)
    assert (resize("4001m"), resize("4", "?dryRun=All")) == (403, 200)
    assert usage(node) == ("3", "0")
    # Twice, since the same growth must not be taken for a repeat.
    for _ in range(2):
        assert resize("4") == 200
        assert sum(map(float, usage(node))) == 4
        report("4")
        assert resize("3") == 200
        kube.await_reconcile()
        assert usage(node) == ("4", "0")
        report("3")
        settles(node, vcpus=3)
    assert kube.metric('changes_total{action="force"}') == 0
    kube.server.call("DELETE", path)
    settles(node, vcpus=0)


def test_claims_are_counted_and_their_expansion_needs_room(kube: Kube, node: Nodes) -> None:
    def size(storage: str) -> Object:
        return {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": "ssd",
            "resources": {"requests": {"storage": storage}},
        }

    set_quotas(node, "acme", storage_gb=20, volumes=1)
    ssd = {"metadata": {"name": "ssd"}, "provisioner": "example.com/ssd", "allowVolumeExpansion": True}
    kube.server.call("POST", "/apis/storage.k8s.io/v1/storageclasses", ssd)
    kube.enforce()
    namespace = kube.namespace()
    path = namespace.create(manifest("PersistentVolumeClaim", size("10Gi")))
    settles(node, storage_gb="10.73741824", volumes=1)
    assert "volumes" in refusal(namespace.try_create(manifest("PersistentVolumeClaim", size("1G"))))
    kube.server.call("PATCH", f"{path}/status", {"status": {"phase": "Bound"}})
    assert "storage_gb" in refusal(kube.server.call("PATCH", path, {"spec": size("20Gi")}, check=False))
    kube.server.call("PATCH", path, {"spec": size("20G")})
    settles(node, storage_gb=20, volumes=1)
    kube.server.call("DELETE", path)
    settles(node, storage_gb=0, volumes=0)


def test_a_service_counts_while_it_is_a_load_balancer(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", load_balancers=1)
    kube.enforce()
    namespace = kube.namespace()
    balancer = manifest("Service", {"type": "LoadBalancer", "ports": [{"port": 80}]})
    first, second = namespace.create(balancer), namespace.create(manifest("Service", {"ports": [{"port": 80}]}))
    settles(node, load_balancers=1)
    expose = {"spec": {"type": "LoadBalancer"}}
    assert "load_balancers" in refusal(namespace.try_create(balancer))
    assert "load_balancers" in refusal(kube.server.call("PATCH", second, expose, check=False))
    kube.server.call("PATCH", first, {"spec": {"type": "NodePort"}})
    settles(node, load_balancers=0)
    kube.server.call("PATCH", second, expose)
    settles(node, load_balancers=1)
    kube.server.call("DELETE", second)
    settles(node, load_balancers=0)


def test_a_pod_counts_until_it_has_failed_or_is_gone(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=7)
    kube.enforce()
    namespace = kube.namespace()
    bound = manifest("Pod", pod("1")["spec"] | {"nodeName": "lost", "terminationGracePeriodSeconds": 3600})
    terminating, failing = namespace.create(bound), namespace.create(pod("2"))
    namespace.create(pod("4"))
    settles(node, vcpus=7)
    kube.server.call("PATCH", f"{failing}/status", {"status": {"phase": "Failed"}})
    settles(node, vcpus=5)
    kube.server.call("DELETE", f"{namespace.path}/pods")
    settles(node, vcpus=1)
    kube.server.call("DELETE", terminating, {"gracePeriodSeconds": 0})
    settles(node, vcpus=0)


def test_the_annotation_wins_and_usage_follows_the_mapping(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)
    set_quotas(node, "small", vcpus=1)
    kube.enforce()
    namespace = kube.namespace(by="labels")
    namespace.create(pod("3"))
    settles(node, vcpus=3)
    kube.server.call("PATCH", namespace.path, {"metadata": {"annotations": {SCOPE: "small"}}})
    settles(node, "small", vcpus=3)
    settles(node, vcpus=0)
    assert "small vcpus hard limit" in refusal(namespace.try_create(pod("1m")))
    namespace.map_to(None)
    settles(node, "small", vcpus=0)
    namespace.map_to("acme")
    settles(node, vcpus=3)


def test_a_new_quota_counts_what_exists(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme")
    kube.enforce()
    namespace = kube.namespace()
    namespace.create(pod("3"))
    assert holds(node) == []
    node.run("quota", "set", "acme", "vcpus", "4")
    eventually(lambda: refusal(namespace.try_create(pod("5"), "?dryRun=All")))
    refusal(namespace.try_create(pod("5")))
    settles(node, vcpus=3)


def test_imported_object_counts_are_enforced(kube: Kube, node: Nodes, tmp_path: Path) -> None:
    hard = {"count/pods": 1, "count/persistentvolumeclaims": 0, "services": 1, "services.nodeports": 1}
    file = tmp_path / "quota.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "ResourceQuota", "spec": {"hard": hard}}))
    set_quotas(node, "acme", vcpus=4)
    node.run("apply", "-f", str(file), "--under", "acme")
    kube.enforce()
    namespace = kube.namespace()
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1G"}}}
    assert "count/persistentvolumeclaims" in refusal(namespace.try_create(manifest("PersistentVolumeClaim", claim)))
    ports = [{"name": "a", "port": 80}, {"name": "b", "port": 81}]
    for kind in ["NodePort", "LoadBalancer"]:
        assert "nodeports" in refusal(namespace.try_create(manifest("Service", {"type": kind, "ports": ports})))
    direct = {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False, "ports": ports}
    namespace.create(manifest("Service", direct))
    assert "services" in refusal(namespace.try_create(manifest("Service", {"ports": ports})))
    first = namespace.create(pod("1"))
    settles(node, vcpus=1)
    kube.server.call("PATCH", f"{first}/status", {"status": {"phase": "Succeeded"}})
    settles(node, vcpus=0)
    assert "count/pods" in refusal(namespace.try_create(pod("1")))
    kube.server.call("DELETE", first)
    settles(node, "acme", **{"count/pods": 0})


def import_limits(node: Nodes, hard: Object) -> None:
    node.run("apply", "-f", "-", "--under", "acme", stdin=json.dumps(manifest("ResourceQuota", {"hard": hard})))


def test_a_custom_resource_is_counted_only_with_its_flag(kube: Kube, node: Nodes) -> None:
    kind, resource = "pods.example.com", "count/pods.example.com"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Pod", "plural": "pods"},
        "versions": [{"name": "v2", "served": True, "storage": True, "schema": schema}],
    }
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    kube.server.call("POST", definitions, {"metadata": {"name": kind}, "spec": spec})
    import_limits(node, {resource: 2, "pods": 0})
    namespace = kube.namespace()
    # Its name and its fields clash with those of a real pod.
    body = manifest("Pod", {"containers": 3}) | {"apiVersion": "example.com/v2", "status": "fine"}
    eventually(namespace.create, body)
    kube.count(kind)
    kube.enforce()
    assert usage(node, "acme", resource) == ("1", "0")
    namespace.create(body)
    assert f" {resource} hard limit" in refusal(namespace.try_create(body))
    settles(node, "acme", **{resource: 2})
    kube.kill()
    kube.counted.clear()
    kube.start()
    settles(node, "acme", **{resource: 0})
    assert f"{resource} is not counted without --count {kind}" in kube.log.read_text()


def test_the_data_of_stored_secrets_is_never_fetched(kube: Kube, node: Nodes) -> None:
    def bytes_served() -> float:
        lines = kube.server.call("GET", "/metrics").text.splitlines()
        sums = ("apiserver_response_sizes_sum", "apiserver_watch_events_sizes_sum")
        return sum(float(line.split()[-1]) for line in lines if line.startswith(sums) and '"secret' in line.lower())

    import_limits(node, {"secrets": 2})
    namespace, size = kube.namespace(), 500_000
    # Random, since responses may be compressed.
    data = {"key": secrets.token_hex(size)}
    body = {"apiVersion": "v1", "kind": "Secret", "metadata": {"generateName": "test-"}, "stringData": data}
    path = namespace.create(body)
    kube.count("secrets")
    before = bytes_served()
    kube.enforce()
    settles(node, secrets=1)
    assert bytes_served() - before < size
    kube.server.call("GET", path)
    assert bytes_served() - before > size


def test_many_quota_scopes_of_other_namespaces_refuse_no_pod(kube: Kube, node: Nodes) -> None:
    import_limits(node, {f"pods@NotPriorityClass/class{index}": 0 for index in range(70)})
    set_quotas(node, "other", vcpus=1)
    kube.enforce()
    kube.namespace("other").create(pod("1"))
    settles(node, "other", vcpus=1)


def test_a_hold_shrinks_while_the_tenant_is_at_its_hold_limit(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=9)
    node.run("cluster", "settings", "--hold-limit", "1")
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("auth", "role", "put", "kube", "check,reserve,settle,force,view")
    kube.enforce("--token", node.json("auth", "key", "create", "kube", "--role", "kube", "--scope", "acme")["token"])
    path = kube.namespace().create(pod("3"))
    settles(node, vcpus=3)
    kube.server.call("PATCH", f"{path}/resize", {"spec": pod("1")["spec"]})
    settles(node, vcpus=1)
