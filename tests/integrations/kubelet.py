"""A stand-in for the kubelets of one large node and any added ones. It only reports the status of pods."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

import requests
from apiserver import ApiServer

NODE = "node"
CAPACITY = {"cpu": "1000", "memory": "10Ti", "ephemeral-storage": "10Ti", "nvidia.com/gpu": "1000", "pods": "1000"}
POLL_SECONDS = 0.1


def path_of(pod: dict[str, Any]) -> str:
    return "/api/v1/namespaces/{namespace}/pods/{name}".format_map(pod["metadata"])


def status_of(phase: str) -> dict[str, Any]:
    return {"status": {"phase": phase, "conditions": [{"type": "Ready", "status": str(phase == "Running")}]}}


class Kubelet:
    """A bound pod becomes Running and Ready. A deleted one becomes Failed and is removed."""

    def __init__(self, server: ApiServer) -> None:
        self.server = server
        self.nodes: set[str] = set()
        self.paused_namespaces: set[str] = set()
        self.syncing = threading.Lock()
        self.stopping = threading.Event()

    def register(self, name: str, capacity: dict[str, str], labels: dict[str, str] | None = None) -> None:
        status = {"capacity": capacity, "conditions": [{"type": "Ready", "status": "True"}]}
        labels = {"kubernetes.io/hostname": name} | (labels or {})
        self.server.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        # The node lifecycle controller, which would remove the not-ready taint, is off.
        self.server.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": None}})
        self.nodes.add(name)

    @contextmanager
    def node(self, name: str, gpus: int, labels: dict[str, str] | None = None) -> Iterator[None]:
        """A further ready node."""
        self.register(name, CAPACITY | {"nvidia.com/gpu": str(gpus)}, labels)
        try:
            yield
        finally:
            # The name stays in `nodes`, so that the node's remaining pods can still terminate.
            self.server.call("DELETE", f"/api/v1/nodes/{name}")

    def finish(self, pod: dict[str, Any] | str, phase: str = "Succeeded") -> None:
        """`pod` is an object or its path."""
        path = pod if isinstance(pod, str) else path_of(pod)
        self.server.call("PATCH", f"{path}/status", status_of(phase))

    @contextmanager
    def paused(self, namespace: str) -> Iterator[None]:
        """No pod of the namespace starts or ends, as on a lost node."""
        with self.syncing:
            self.paused_namespaces.add(namespace)
        try:
            yield
        finally:
            self.paused_namespaces.remove(namespace)

    def report(self, name: str, is_ready: bool) -> None:
        conditions = [{"type": "Ready", "status": "True" if is_ready else "Unknown"}]
        self.server.call("PATCH", f"/api/v1/nodes/{name}/status", {"status": {"conditions": conditions}})
        # The scheduler goes by the taint, which the node lifecycle controller would set.
        taints = None if is_ready else [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]
        self.server.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": taints}})

    def evict_pods(self, name: str) -> None:
        for pod in self.server.call("GET", f"/api/v1/pods?fieldSelector=spec.nodeName={name}").json()["items"]:
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod["metadata"]["name"]}}
            self.server.call("POST", f"{path_of(pod)}/eviction", eviction)

    @contextmanager
    def dead(self, name: str) -> Iterator[None]:
        """The node stops reporting, so its pods never end. Call `evict_pods` for what Kubernetes does after 5 minutes."""
        with self.syncing:
            self.nodes.remove(name)
        self.report(name, is_ready=False)
        try:
            yield
        finally:
            self.report(name, is_ready=True)
            self.nodes.add(name)

    def run(self) -> None:
        while not self.stopping.wait(POLL_SECONDS):
            # A test may restart the API server.
            with self.syncing, suppress(requests.RequestException):
                listed = self.server.call("GET", "/api/v1/pods?fieldSelector=spec.nodeName!=", check=False)
                for pod in listed.json().get("items", []):
                    paused = pod["metadata"]["namespace"] in self.paused_namespaces
                    if pod["spec"]["nodeName"] in self.nodes and not paused:
                        self.sync(pod)

    def sync(self, pod: dict[str, Any]) -> None:
        """Each write is conditional on the listed version; the next poll retries a conflict."""
        metadata, phase = pod["metadata"], pod["status"]["phase"]
        version = {"resourceVersion": metadata["resourceVersion"]}
        wanted = "Failed" if "deletionTimestamp" in metadata else "Running"
        if phase not in ("Succeeded", "Failed", wanted):
            self.server.call("PATCH", f"{path_of(pod)}/status", {"metadata": version} | status_of(wanted), check=False)
        elif metadata.get("deletionGracePeriodSeconds"):
            self.server.call("DELETE", path_of(pod), {"gracePeriodSeconds": 0, "preconditions": version}, check=False)


@contextmanager
def start_kubelet(server: ApiServer) -> Iterator[Kubelet]:
    kubelet = Kubelet(server)
    kubelet.register(NODE, CAPACITY)
    with ThreadPoolExecutor(1) as executor:
        polling = executor.submit(kubelet.run)
        try:
            yield kubelet
        finally:
            kubelet.stopping.set()
            polling.result()
