"""The Jobs of two control planes in one pool, while controllers and the ledger's leader are killed."""

import itertools
import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from control_plane import ControlPlane, start_control_plane
from kube_setup import Kube, Namespace, prepare_kube
from kubelet import path_of
from nodes import start_nodes
from queued_jobs import LIMIT, Job, Pool, becomes, gang, records


@pytest.fixture(scope="module")
def second_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    with start_control_plane(tmp_path_factory.mktemp("control-plane")) as started:
        yield started


@pytest.fixture
def pool(tmp_path: Path) -> Iterator[Pool]:
    # Two control planes on a small machine starve the default heartbeats.
    config = "[raft]\nheartbeat_ms = 700\nelection_timeout_min_ms = 1400\nelection_timeout_max_ms = 2100"
    with start_nodes(tmp_path / "cluster", 3, config) as nodes:
        yield Pool(nodes)


@pytest.fixture
def kubes(control_plane: ControlPlane, second_plane: ControlPlane, pool: Pool) -> Iterator[list[Kube]]:
    with prepare_kube(control_plane, pool.nodes, "eu") as eu, prepare_kube(second_plane, pool.nodes, "us") as us:
        pool.connect(eu)
        pool.connect(us)
        yield [eu, us]


def live_gpus(namespace: Namespace) -> dict[str, int]:
    """By the uid of the pod."""
    return {
        pod["metadata"]["uid"]: int(pod["spec"]["containers"][0]["resources"]["limits"]["nvidia.com/gpu"])
        for pod in namespace.pods()
        if pod["status"]["phase"] not in ("Succeeded", "Failed")
    }


@contextmanager
def within_the_limit(pool: Pool, first: Namespace, second: Namespace) -> Iterator[None]:
    """Asserts it of the pods and of the ledger, and that nothing is left at the end."""
    stop = threading.Event()

    def sample() -> int:
        peak = 0
        while not stop.wait(0.05):
            # A pod in both lists of one cluster existed while the other cluster was listed.
            before, other, after = live_gpus(first), live_gpus(second), live_gpus(first)
            peak = max(peak, sum(other.values()) + sum(gpus for uid, gpus in before.items() if uid in after))
        return peak

    with ThreadPoolExecutor(1) as threads:
        peak = threads.submit(sample)
        try:
            yield
        finally:
            stop.set()
    becomes(lambda: records(first) + records(second) + pool.holds(), [])
    assert (peak.result(), pool.peak(), pool.forced()) == (LIMIT, LIMIT, [])


def test_a_team_gets_its_guarantee_back_from_another_cluster(
    pool: Pool, kubes: list[Kube], control_plane: ControlPlane
) -> None:
    eu, us = kubes
    vision, speech = eu.namespace("pool/vision"), us.namespace("pool/speech")
    with within_the_limit(pool, vision, speech):
        borrower = Job(vision, gang(4, 2, preemptible=True))
        borrower.runs(4)
        eu.kill()
        owner = Job(speech, gang(2, 2))
        pool.nodes.kill_leader()
        owner.shows("Queued.*still stopping")
        pool.nodes.start()
        with control_plane.kubelet.paused(vision.name):
            eu.start(*pool.flags)
            borrower.shows("Stopping: it was preempted")
            eu.kill()
            us.kill()
            assert (len(borrower.pods()), owner.pods(None)) == (4, [])
        pool.nodes.kill_leader()
        eu.start(*pool.flags)
        borrower.shows("Queued")
        us.start(*pool.flags)
        owner.runs(2)
        owner.finish()
        borrower.runs(4)
        borrower.finish()


def test_every_job_completes_while_replicas_and_leaders_die(pool: Pool, kubes: list[Kube]) -> None:
    dice = random.Random(1)
    namespaces = [kubes[0].namespace("pool/vision"), kubes[1].namespace("pool/speech")]
    with ExitStack() as stack, within_the_limit(pool, *namespaces):
        spares = [stack.enter_context(prepare_kube(kube.server, pool.nodes, kube.name)) for kube in kubes]
        for spare in spares:
            spare.start(*pool.flags)
        jobs = [Job(namespaces[0], gang(4, 2, preemptible=True))]
        jobs[0].runs(4)
        for namespace in namespaces * 8:
            pods = dice.randint(1, 3)
            terms = {"preemptible": pods == 3 or dice.random() < 0.5, "priority": dice.randrange(3)}
            jobs.append(Job(namespace, gang(pods, 2, None, **terms)))

        def is_complete() -> bool:
            states = (job.read() for job in jobs)
            return all(state["status"].get("succeeded", 0) >= state["spec"]["completions"] for state in states)

        for turn in itertools.count():
            becomes(lambda: any(namespace.pods("Running") for namespace in namespaces) or is_complete(), True)
            if is_complete():
                break
            for kube, namespace in zip(kubes, namespaces, strict=True):
                for pod in namespace.pods("Running"):
                    # It may have been preempted since.
                    version = {"resourceVersion": pod["metadata"]["resourceVersion"]}
                    success = {"metadata": version, "status": {"phase": "Succeeded"}}
                    kube.server.call("PATCH", f"{path_of(pod)}/status", success, check=False)
            victims = dice.sample(kubes + spares, 2)
            for victim in victims:
                victim.kill()
            if turn % 3 == 0:
                pool.nodes.kill_leader()
                pool.nodes.start()
            for victim in victims:
                victim.start(*pool.flags)
