"""The uninstall steps of docs/operations/deployment.md, without Helm. test_helm.py takes them with Helm."""

from collections.abc import Callable

import pytest
from guide import run_guide
from kube_setup import Kube, Namespace
from nodes import Nodes
from queued_jobs import LEASES, MUTATING, Job, Pool, becomes, gang, gpu_pod, is_mutating, records
from queued_pods import queued, runs, waits
from test_deploy import GUIDE


class Workloads:
    """A running, a waiting and a paused Job, and a plain pod. They use 4 GPUs, and wait for 4."""

    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self.running = Job(namespace, gang(3, 1))
        self.running.runs(3)
        namespace.create(gpu_pod(1))
        self.waiting, self.paused = Job(namespace, gang(1, 4)), Job(namespace, gang(1, 1, {"suspend": True}))
        self.waiting.shows("Queued")
        self.started = self.live_pods()

    def live_pods(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.namespace.pods() if "deletionTimestamp" not in pod["metadata"]}

    def are_undisturbed(self) -> None:
        assert self.started <= self.live_pods()
        assert [job.read()["spec"]["suspend"] for job in (self.running, self.paused)] == [False, True]


@pytest.fixture
def pool(live_kube: Kube, node: Nodes) -> Pool:
    pool = Pool(node)
    pool.connect(live_kube)
    return pool


@pytest.fixture
def step(live_kube: Kube, node: Nodes) -> Callable[[str], str]:
    return lambda name: run_guide(GUIDE, live_kube.server.env | node.env, node.directory, f"uninstall-{name}")


def test_uninstalling_stops_no_pod_and_strands_no_job(pool: Pool, live_kube: Kube, step: Callable[[str], str]) -> None:
    workloads = Workloads(live_kube.namespace("pool/vision"))
    step("by-hand")
    live_kube.kill()
    step("jobs")
    step("holds")
    workloads.waiting.runs(1)
    workloads.are_undisturbed()
    assert (pool.holds(), live_kube.server.call("GET", LEASES).json()["items"]) == ([], [])


def test_without_the_queue_pods_count_one_by_one(pool: Pool, live_kube: Kube, step: Callable[[str], str]) -> None:
    workloads = Workloads(live_kube.namespace("pool/vision"))
    live_kube.server.call("DELETE", f"{MUTATING}/quorate")
    becomes(lambda: is_mutating(live_kube), False)
    live_kube.kill()
    live_kube.start(f"--token={pool.token}")
    for _ in range(2):
        step("jobs")
    assert [hold["consumer"] for hold in pool.holds()] == ["kube/eu"] * 4
    assert workloads.waiting.pods(None) == []
    workloads.are_undisturbed()
    for pod in workloads.namespace.pods():
        workloads.running.server.kubelet.finish(pod)
    workloads.waiting.runs(1)
    pool.uses(4)


def test_uninstalling_strands_no_gated_pod(live_kube, node, step):
    pool = Pool(node)
    pool.connect_pods(live_kube)
    vision = live_kube.namespace("pool/vision")
    for _ in range(2):
        vision.create(gpu_pod(4, **queued()))
    waits(vision, 1, "Queued")
    step("by-hand")
    live_kube.kill()
    step("pods")
    runs(vision, 2)
    assert (pool.holds(), records(vision)) == ([], [])
