"""Queued Jobs as in docs/integrations/kubernetes-jobs.md: a closed ledger, the least role and the shipped RBAC."""

import re
from collections.abc import Callable

import requests
import yaml
from control_plane import ControlPlane
from guide import run_guide, run_script
from harness import eventually
from kube_setup import MANIFESTS, SET_UP_GUIDE, Kube, Namespace, Object, events, settles
from nodes import Nodes

GUIDE = "docs/integrations/kubernetes-jobs.md"
GPUS = "concurrent_gpus"
LIMIT = 8
# The notice is a pod's default grace period, so preempted work stops at once.
SMALL_POOL = f"""
quorate scope create pool
quorate quota set pool {GPUS} {LIMIT} --notice 30s
for team in vision speech; do
  quorate scope create pool/$team
  quorate quota set pool/$team {GPUS} inherit --guarantee {LIMIT // 2}
done
"""
QUEUE = "quorate.io/queue"
SUSPENDED = "quorate.io/suspended"
MUTATING = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/quorate/leases"


def becomes(read: Callable[[], object], expected: object) -> None:
    def check() -> None:
        found = read()
        assert found == expected, f"{found!r} is not {expected!r}"

    eventually(check)


def pod_spec(gpus: int) -> Object:
    container = {"name": "main", "image": "none", "resources": {"limits": {"nvidia.com/gpu": str(gpus)}}}
    return {"restartPolicy": "Never", "containers": [container]}


def gpu_pod(gpus: int, **metadata: object) -> Object:
    metadata = {"generateName": "pod-", **metadata}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(gpus)}


def gang(pods: int, gpus: int, spec: Object | None = None, **terms: object) -> Object:
    """A single failed pod fails it."""
    annotations = {f"quorate.io/{name}": str(value).lower() for name, value in terms.items()}
    metadata = {"generateName": "job-", "labels": {QUEUE: "true"}, "annotations": annotations}
    usual = {"parallelism": pods, "completions": pods, "backoffLimit": 0, "template": {"spec": pod_spec(gpus)}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": usual | (spec or {})}


class Job:
    def __init__(self, namespace: Namespace, body: Object) -> None:
        assert isinstance(namespace.server, ControlPlane)
        self.namespace, self.server = namespace, namespace.server
        self.path = namespace.create(body)
        self.name = self.path.rpartition("/")[2]

    def read(self) -> Object:
        return self.server.call("GET", self.path).json()

    def patch(self, check: bool = True, **fields: Object) -> requests.Response:
        return self.server.call("PATCH", self.path, fields, check=check)

    def delete(self, propagation: str = "Background") -> None:
        self.server.call("DELETE", f"{self.path}?propagationPolicy={propagation}")

    def pods(self, phase: str | None = "Running") -> list[Object]:
        pods = self.namespace.pods(phase)
        return [pod for pod in pods if pod["metadata"].get("labels", {}).get("job-name") == self.name]

    def status(self) -> str:
        return self.read()["metadata"].get("annotations", {}).get("quorate.io/status", "")

    def shows(self, pattern: str) -> None:
        def check() -> None:
            assert re.match(pattern, self.status(), re.DOTALL), self.status()

        eventually(check)

    def runs(self, pods: int) -> None:
        becomes(lambda: len(self.pods()), pods)

    def finish(self) -> None:
        for pod in self.pods():
            self.server.kubelet.finish(pod)


class Pool:
    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        nodes.env["QUORATE_TOKEN"] = nodes.json("auth", "init")["token"]
        run_script(SMALL_POOL, nodes.env, nodes.directory)
        run_guide(SET_UP_GUIDE, nodes.env, nodes.directory, "key")
        self.token = (nodes.directory / "kube.token").read_text().strip()
        self.flags = [f"--token={self.token}", "--queue-jobs=quorate", "--admission-ttl=10s"]

    def connect(self, kube: Kube) -> None:
        """Starts the replica, and registers both webhooks."""
        server = kube.server
        server.kubectl("apply", "--server-side", "-f", MANIFESTS / "jobs-rbac.yaml")
        kube.stack.callback(server.call, "DELETE", LEASES)
        kube.enforce(*self.flags)
        register(kube, "jobs-webhook.yaml")
        becomes(lambda: is_mutating(kube), True)

    def connect_pods(self, kube: Kube, *flags: str) -> None:
        """The same with the pod queue too."""
        kube.server.kubectl("apply", "--server-side", "-f", MANIFESTS / "pods-rbac.yaml")
        self.flags += ["--queue-pods=quorate", *flags]
        self.connect(kube)
        register(kube, "pods-webhook.yaml")
        path, probe = "/api/v1/namespaces/default/pods?dryRun=All", gpu_pod(1, labels={QUEUE: "true"})
        becomes(lambda: "schedulingGates" in kube.server.call("POST", path, probe).json()["spec"], True)

    def uses(self, gpus: int) -> None:
        settles(self.nodes, "pool", **{GPUS: gpus})

    def holds(self) -> list[Object]:
        """Waiters too."""
        return self.nodes.json("hold", "list", "--include-waiters")["holds"]

    def peak(self) -> int:
        touched = (counters for event in events(self.nodes) for counters in event["touched"])
        return max(int(c["used"]) + int(c["held"]) for c in touched if (c["scope"], c["resource"]) == ("pool", GPUS))

    def forced(self) -> list[Object]:
        return [event for event in events(self.nodes, "--kind", "reserved") if event["reserved"]["forced"]]


def register(kube: Kube, manifest: str) -> None:
    config = yaml.safe_load((MANIFESTS / manifest).read_text())
    for webhook in config["webhooks"]:
        url = f"https://{kube.address}{webhook['clientConfig']['service']['path']}"
        webhook["clientConfig"] = kube.webhook()["webhooks"][0]["clientConfig"] | {"url": url}
    kube.server.call("POST", MUTATING, config)
    kube.stack.callback(kube.server.call, "DELETE", f"{MUTATING}/{config['metadata']['name']}", check=False)


def is_mutating(kube: Kube) -> bool:
    created = kube.server.call("POST", "/apis/batch/v1/namespaces/default/jobs?dryRun=All", gang(1, 1))
    return created.json()["spec"]["suspend"]


def records(namespace: Namespace) -> list[str]:
    names = (lease["metadata"]["name"] for lease in namespace.server.call("GET", LEASES).json()["items"])
    return [name for name in names if name.startswith(f"{namespace.name}.")]
