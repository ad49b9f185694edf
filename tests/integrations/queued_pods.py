"""Manifests and probes for pods behind the scheduling gate."""

import re

from harness import eventually
from kube_setup import Namespace, Object
from kubelet import path_of
from queued_jobs import QUEUE, becomes, gang, pod_spec


def queued(group: int = 0, **terms: object) -> Object:
    """The metadata of a pod, in a group of that size."""
    grouped = {"quorate.io/group": "gang", "quorate.io/group-size": str(group)} if group else {}
    annotations = {f"quorate.io/{name.replace('_', '-')}": str(value).lower() for name, value in terms.items()}
    return {"labels": {QUEUE: "true"} | grouped, "annotations": annotations}


def booked(booking: str, is_queued: bool) -> Object:
    """The metadata of a pod with a booking."""
    return queued(booking=booking) if is_queued else {"annotations": {"quorate.io/booking": booking}}


def deployment(replicas: int, gpus: int, metadata: Object, **spec: object) -> Object:
    app = {"app": "serve"}
    metadata = metadata | {"labels": metadata.get("labels", {}) | app}
    template = {"metadata": metadata, "spec": pod_spec(gpus) | {"restartPolicy": "Always"} | spec}
    body = {"replicas": replicas, "selector": {"matchLabels": app}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "serve"}, "spec": body}


def plain_job(pods: int, gpus: int, metadata: Object, **spec: object) -> Object:
    """Only its template is labelled."""
    job = gang(pods, gpus, {"template": {"metadata": metadata, "spec": pod_spec(gpus)}} | spec)
    return job | {"metadata": {"generateName": "job-"}}


def running(namespace: Namespace) -> set[str]:
    return {path_of(pod) for pod in namespace.pods("Running") if "deletionTimestamp" not in pod["metadata"]}


def runs(namespace: Namespace, count: int) -> None:
    becomes(lambda: len(running(namespace)), count)


def waits(namespace: Namespace, count: int, pattern: str) -> None:
    """So many pods are gated, all with this status."""

    def check() -> None:
        gated = [pod for pod in namespace.pods() if pod["spec"].get("schedulingGates")]
        shown = [pod["metadata"]["annotations"]["quorate.io/status"] for pod in gated]
        assert [bool(re.match(pattern, status, re.DOTALL)) for status in shown] == [True] * count, shown

    eventually(check)
