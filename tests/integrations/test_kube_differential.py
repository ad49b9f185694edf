"""`quorate kube` and native ResourceQuotas count the same objects, and have to agree."""

import random
import re
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
import requests
from control_plane import ControlPlane
from harness import eventually
from kube_setup import Kube, Object, container, manifest, pod, refusal, set_quotas
from kubelet import NODE

GPUS, NICS = (f"{name}.example.com.deviceclass.resource.k8s.io/devices" for name in ["gpu", "nic"])
CLAIMS = "resourceclaims.resource.k8s.io"
COMPUTE = ["pods", "count/pods", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"]
STORAGE = ["requests.storage", "persistentvolumeclaims", "fast.storageclass.storage.k8s.io/requests.storage"]
# The ledger's resource, and its unit in those of Kubernetes.
BUILT_IN = {
    "requests.cpu": ("vcpus", 1),
    "requests.memory": ("memory_gb", 10**9),
    "requests.storage": ("storage_gb", 10**9),
    "requests.nvidia.com/gpu": ("concurrent_gpus", 1),
    "persistentvolumeclaims": ("volumes", 1),
    "services.loadbalancers": ("load_balancers", 1),
}
FACTORS = {"m": "0.001", "": 1, "k": 10**3, "M": 10**6, "G": 10**9, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30}


def selector(scope: str, operator: str, *values: str) -> Object:
    return {"scopeSelector": {"matchExpressions": [{"scopeName": scope, "operator": operator, "values": values}]}}


SCOPES = {
    "": {},
    "@BestEffort": {"scopes": ["BestEffort"]},
    "@NotBestEffort": {"scopes": ["NotBestEffort"]},
    "@Terminating": {"scopes": ["Terminating"]},
    "@NotTerminating": selector("NotTerminating", "Exists"),
    "@CrossNamespacePodAffinity": {"scopes": ["CrossNamespacePodAffinity"]},
    "@PriorityClass": selector("PriorityClass", "Exists"),
    "@NotPriorityClass": selector("PriorityClass", "DoesNotExist"),
    "@PriorityClass/gold": selector("PriorityClass", "In", "gold"),
    "@NotPriorityClass/gold": selector("PriorityClass", "NotIn", "gold"),
    "@PriorityClass/gold+tin@Terminating": {"scopes": ["Terminating"]} | selector("PriorityClass", "In", "tin", "gold"),
    "@VolumeAttributesClass": selector("VolumeAttributesClass", "Exists"),
    "@NotVolumeAttributesClass": selector("VolumeAttributesClass", "DoesNotExist"),
    "@VolumeAttributesClass/gold": selector("VolumeAttributesClass", "In", "gold"),
    "@NotVolumeAttributesClass/gold": selector("VolumeAttributesClass", "NotIn", "gold"),
}


def quantity(text: str) -> Decimal:
    _, number, suffix = re.split(r"(\d+)", text)
    return int(number) * Decimal(FACTORS[suffix])


class Both:
    """A namespace with generous ResourceQuotas, which are imported into the ledger too."""

    def __init__(self, kube: Kube) -> None:
        self.kube = kube
        self.namespace = kube.namespace(None)
        self.create = self.namespace.create
        self.scope = f"acme/{self.namespace.name}"
        self.suffixes: dict[str, str] = {}

    def start(self, names_by_suffix: dict[str, list[str]], *flags: str) -> None:
        for suffix, names in names_by_suffix.items():
            path = self.create(manifest("ResourceQuota", {"hard": dict.fromkeys(names, "1T")} | SCOPES[suffix]))
            self.suffixes[path.rpartition("/")[2]] = suffix
        self.kube.nodes.run("apply", "-f", "-", "--under", "acme", stdin=self.quotas().text)
        self.namespace.map_to(self.scope)
        self.kube.enforce(*flags)
        self.agree({})

    def quotas(self) -> requests.Response:
        return self.kube.server.call("GET", f"{self.namespace.path}/resourcequotas")

    def patch(self, path: str, **body: Object) -> Object:
        return self.kube.server.call("PATCH", path, body).json()

    def native(self) -> dict[str, Decimal]:
        used = {}
        for quota in self.quotas().json()["items"]:
            assert quota["status"].get("used", {}).keys() == quota["spec"]["hard"].keys()
            suffix = self.suffixes[quota["metadata"]["name"]]
            used |= {name + suffix: quantity(text) for name, text in quota["status"]["used"].items()}
        return used

    def agree(self, expected: dict[str, int]) -> None:
        """On every name. `expected` keeps two stale counts from passing."""

        def check() -> None:
            native = self.native()
            assert {name: native[name] for name in expected} == expected
            pages = self.kube.nodes.json_lines("quota", "list", self.scope)
            counters = {quota["resource"]: quota["counters"] for page in pages for quota in page["quotas"]}
            for name, used in native.items():
                resource, factor = BUILT_IN.get(name, (name, 1))
                assert (Decimal(counters[resource]["used"]) * factor, counters[resource]["held"]) == (used, "0"), name

        eventually(check)

    def limit(self, resource: str, limit: int) -> None:
        """In the ledger only."""
        self.kube.nodes.run("quota", "set", self.scope, resource, str(limit))


@pytest.fixture(scope="module", autouse=True)
def classes(control_plane: ControlPlane) -> None:
    for name in ["gold", "golden", "tin"]:
        control_plane.call("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", {"metadata": {"name": name}})
    runtime = {"metadata": {"name": "vm"}, "handler": "vm", "overhead": {"podFixed": {"cpu": "250m", "memory": "1Mi"}}}
    control_plane.call("POST", "/apis/node.k8s.io/v1/runtimeclasses", runtime)


@pytest.fixture
def both(live_kube: Kube, control_plane: ControlPlane) -> Iterator[Both]:
    """The test writes the status of its pods."""
    prepared = Both(live_kube)
    with control_plane.kubelet.paused(prepared.namespace.name):
        yield prepared


def bound(cpu: str, **spec: Any) -> Object:
    return manifest("Pod", pod(cpu)["spec"] | {"nodeName": NODE} | spec)


def device_claim(*wanted: Object) -> Object:
    named = [{"name": f"r{index}"} | request for index, request in enumerate(wanted)]
    return manifest("ResourceClaim", {"devices": {"requests": named}}) | {"apiVersion": "resource.k8s.io/v1"}


def devices(kind: str, **fields: Any) -> Object:
    return {"deviceClassName": f"{kind}.example.com", **fields}


def test_object_counts_devices_and_priority_classes_agree_and_are_enforced(both: Both) -> None:
    template = {"spec": pod("1")["spec"] | {"restartPolicy": "Never"}}
    bodies = {
        "secrets": {"apiVersion": "v1", "kind": "Secret", "metadata": {"generateName": "test-"}},
        "count/jobs.batch": manifest("Job", {"suspend": True, "template": template}) | {"apiVersion": "batch/v1"},
        "services.nodeports": manifest("Service", {"type": "NodePort", "ports": [{"port": 80}]}),
        GPUS: device_claim({"exactly": devices("gpu")}),
        "requests.cpu@PriorityClass/gold": bound("1", priorityClassName="gold"),
    }
    plain = [name for name in bodies if "@" not in name] + ["count/secrets", "services", "pods", "count/pods"]
    both.kube.count("secrets", "jobs.batch", CLAIMS)
    both.start({"": plain, "@PriorityClass/gold": ["requests.cpu"]})
    paths = []
    for resource, body in bodies.items():
        both.limit(resource, 1)
        paths.append(both.create(body))
        assert f" {resource} hard limit" in refusal(both.namespace.try_create(body))
    both.create(bound("2", priorityClassName="golden"))
    both.agree(dict.fromkeys(bodies, 1) | {"pods": 2})
    for path in paths:
        both.kube.server.call("DELETE", path, {"gracePeriodSeconds": 1, "propagationPolicy": "Background"})
    # Nothing removes the deleted pod: it outlives its grace.
    both.agree(dict.fromkeys(bodies, 0) | {"pods": 1, "count/pods": 2})


def random_pod(dice: random.Random) -> Object:
    is_best_effort = dice.random() < 0.2

    def random_container(name: str, **fields: Any) -> Object:
        cpu, memory = (0, 0) if is_best_effort else (dice.randrange(2000), dice.randrange(1, 512))
        limits = {"cpu": f"{2 * cpu}m", "memory": f"{memory}Mi"}
        limits |= dice.choice([{}, {"nvidia.com/gpu": "2"}, {"ephemeral-storage": "1.5G"}, {"hugepages-2Mi": "4Mi"}])
        wanted = dice.choice([{}, {"cpu": f"{cpu}m", "memory": f"{memory}M"}])
        return container(name, "0", resources={"requests": wanted, "limits": limits}, **fields)

    term = {"topologyKey": "zone"} | dice.choice([{}, {"namespaces": ["other"]}, {"namespaceSelector": {}}])
    required = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    preferred = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term}]}
    policies = dice.choices([None, "Always"], k=dice.randrange(4))
    return bound(
        "0",
        containers=[random_container(f"main{index}") for index in range(dice.randint(1, 3))],
        initContainers=[random_container(f"init{index}", restartPolicy=kind) for index, kind in enumerate(policies)],
        resources=dice.choice([None, None, None, {"limits": {"memory": "8Gi"}}, {"requests": {"cpu": "30"}}]),
        runtimeClassName=dice.choice([None, "vm"]),
        priorityClassName=dice.choice([None, "gold", "golden", "tin"]),
        activeDeadlineSeconds=dice.choice([None, 3600]),
        affinity={dice.choice(["podAffinity", "podAntiAffinity"]): dice.choice([required, preferred])},
    )


def test_random_pods_agree_in_every_quota_scope(both: Both, control_plane: ControlPlane) -> None:
    more = ["requests.nvidia.com/gpu", "requests.hugepages-2Mi", "requests.ephemeral-storage"]
    names = {suffix: COMPUTE for suffix in SCOPES if "Volume" not in suffix}
    both.start(names | {"": [*COMPUTE, *more, "limits.ephemeral-storage"], "@BestEffort": ["pods"]})
    dice = random.Random(1)
    paths = [both.create(random_pod(dice)) for _ in range(60)]
    both.agree({"pods": 60})
    assert all(both.native().values())
    for path in paths[:20]:
        control_plane.kubelet.finish(path, dice.choice(["Succeeded", "Failed"]))
    both.agree({"pods": 40, "count/pods": 60})
    for path in paths[20:]:
        both.patch(path, spec={"activeDeadlineSeconds": 60})
    both.agree({"pods@Terminating": 40, "pods@NotTerminating": 0})


def test_entering_a_quota_scope_needs_room(both: Both) -> None:
    both.start({"@Terminating": ["pods"]})
    both.limit("pods@Terminating", 0)
    path, deadline = both.create(bound("1")), {"spec": {"activeDeadlineSeconds": 60}}
    assert " pods@Terminating hard limit" in refusal(both.kube.server.call("PATCH", path, deadline, check=False))


@pytest.mark.parametrize("is_sidecar", [False, True])
def test_a_resize_agrees_in_every_state(both: Both, is_sidecar: bool) -> None:
    field = "initContainer" if is_sidecar else "container"

    def sized(cpu: int) -> Object:
        return container("app", "0", resources={"requests": {"cpu": cpu}, "limits": {"cpu": 2 * cpu}})

    def resize(cpu: int) -> requests.Response:
        return both.kube.server.call("PATCH", f"{path}/resize", {"spec": {f"{field}s": [sized(cpu)]}}, check=False)

    both.start({"": ["requests.cpu", "limits.cpu"]})
    sidecar = {
        "containers": [sized(0) | {"name": "main"}],
        "initContainers": [sized(2) | {"restartPolicy": "Always"}],
    }
    path = both.create(bound("0", **(sidecar if is_sidecar else {"containers": [sized(2)]})))
    for desired, allocated, actual, kind, reason, requested, limited in [
        (4, 2, 2, "PodResizePending", "Deferred", 4, 8),
        (5, 5, 2, "PodResizeInProgress", "", 5, 10),
        (1, 5, 2, "PodResizeInProgress", "", 5, 4),
        (1, 1, 2, "PodResizeInProgress", "Error", 2, 4),
        (1, 1, 1, "Ready", "", 1, 2),
        (9, 1, 1, "Ready", "", 9, 18),
        (9, 1, 1, "PodResizePending", "Infeasible", 1, 2),
    ]:
        generation = resize(desired).json()["metadata"]["generation"]
        condition = {"type": kind, "status": "True", "reason": reason, "observedGeneration": generation}
        statuses = [sized(actual) | {"allocatedResources": {"cpu": allocated}}]
        status = {f"{field}Statuses": statuses, "conditions": [{"$patch": "replace"}, condition]}
        both.patch(f"{path}/status", status=status)
        both.agree({"requests.cpu": requested, "limits.cpu": limited})
    # The verdict on 9 CPUs says nothing about 5.
    both.limit("vcpus", 4)
    assert " vcpus hard limit" in refusal(resize(5))
    # Older kubelets report no generation.
    both.patch(f"{path}/status", status={"conditions": [condition | {"observedGeneration": None}]})
    assert " vcpus hard limit" in refusal(resize(5))


def test_a_deleted_pod_counts_until_it_is_past_its_grace(both: Both) -> None:
    both.start({"": ["requests.cpu", "count/pods"]})
    kept = pod("4", finalizers=["example.com/wait"])
    for body, seconds in [(bound("1"), 3600), (bound("2"), 1), (kept, 0)]:
        path = both.create(body)
        both.kube.server.call("DELETE", path, {"gracePeriodSeconds": seconds})
    both.agree({"requests.cpu": 1, "count/pods": 3})
    both.patch(path, metadata={"finalizers": None})
    both.agree({"requests.cpu": 1, "count/pods": 2})


def test_device_claims_agree(both: Both) -> None:
    both.kube.count(CLAIMS)
    both.start({"": [GPUS, NICS, f"count/{CLAIMS}"]})
    choices = [devices("gpu", name="a", count=2), devices("gpu", name="b", count=4), devices("nic", name="c")]
    both.create(device_claim())
    both.create(device_claim({"firstAvailable": choices}, {"exactly": devices("gpu", count=3)}))
    both.create(device_claim({"exactly": devices("nic", allocationMode="All")}))
    both.agree({GPUS: 7, NICS: 33, f"count/{CLAIMS}": 3})


def test_volume_claims_and_services_agree(both: Both) -> None:
    def claim(size: str, **spec: str) -> str:
        sized = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
        return both.create(manifest("PersistentVolumeClaim", sized | spec))

    services = ["services", "services.nodeports", "services.loadbalancers"]
    both.start({suffix: STORAGE for suffix in SCOPES if "Volume" in suffix} | {"": STORAGE + services})
    claim("1.2Gi", storageClassName="fast")
    claim("2G", storageClassName="fast", volumeAttributesClassName="gold")
    status = {"currentVolumeAttributesClassName": "gold", "allocatedResources": {"storage": "8G"}}
    both.patch(f"{claim('4G', volumeAttributesClassName='tin')}/status", status=status)
    ports = [{"name": "a", "port": 80}, {"name": "b", "port": 81}]
    direct = {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False}
    pinned = direct | {"ports": [ports[0] | {"nodePort": 30001}, ports[1]]}
    for spec in [{}, {"type": "NodePort"}, {"type": "LoadBalancer"}, direct, pinned]:
        both.create(manifest("Service", {"ports": ports} | spec))
    both.agree({"requests.storage@VolumeAttributesClass/gold": 10**10, "services.nodeports": 5})


@pytest.mark.parametrize("setting", ["warn", "refuse"])
def test_a_pod_without_requests_gets_the_message_of_a_resource_quota(both: Both, setting: str) -> None:
    flags = [] if setting == "refuse" else [f"--missing-requests={setting}"]
    both.start({"": ["requests.cpu"], "@Terminating": ["limits.memory"]}, *flags)
    ours, native = both.kube.namespace(both.scope), both.namespace
    native.map_to(None)
    set_quotas(both.kube.nodes, "free")
    free = both.kube.namespace("free")
    bare = [{"name": name, "image": "none"} for name in "ba"]
    for body, missing in [
        (bound("0"), None),
        (bound("1", containers=bare), "requests.cpu for: a,b"),
        (bound("1", initContainers=bare[:1]), "requests.cpu for: b"),
        (bound("1", containers=bare, resources={"requests": {"cpu": "1"}}), None),
        (bound("1", activeDeadlineSeconds=60), "limits.memory for: main"),
    ]:
        theirs, answer, ungoverned = (namespace.try_create(body) for namespace in [native, ours, free])
        assert (ungoverned.status_code, ungoverned.headers.get("Warning")) == (201, None)
        if missing is None:
            assert (theirs.status_code, answer.status_code, answer.headers.get("Warning")) == (201, 201, None)
            continue
        assert refusal(theirs).endswith(f"must specify {missing}")
        message = f"failed quota: {both.scope}: must specify {missing}"
        if setting == "warn":
            assert (answer.status_code, answer.headers["Warning"]) == (201, f'299 - "{message}"')
        else:
            assert refusal(answer).endswith(message)
