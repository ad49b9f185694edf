"""Two real API servers that share one quota."""

import random
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from apiserver import ApiServer, start_apiserver
from harness import eventually
from kube_setup import Kube, Namespace, events, holds, manifest, pod, prepare_kube, refusal, set_quotas, settles, usage
from nodes import Nodes

LIMIT = 40
# Longer than the outages here, as the guide demands.
TTL = "--admission-ttl=20s"


@pytest.fixture(scope="module")
def second_apiserver(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    with start_apiserver(tmp_path_factory.mktemp("apiserver")) as started:
        yield started


@pytest.fixture
def kubes(apiserver: ApiServer, second_apiserver: ApiServer, cluster: Nodes) -> Iterator[list[Kube]]:
    set_quotas(cluster, "acme", vcpus=LIMIT)
    with prepare_kube(apiserver, cluster, "eu") as eu, prepare_kube(second_apiserver, cluster, "us") as us:
        for kube in (eu, us):
            set_quotas(cluster, f"acme/{kube.name}")
            kube.enforce(TTL)
        yield [eu, us]


class Churn:
    """Keeps the quota full of pods of one CPU: creates them, and deletes one after every third denial.

    A pod is in `live` from the answer to its create until before its delete, so `peak` pods did exist together.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.stop = threading.Event()
        self.live: list[tuple[ApiServer, str]] = []
        self.peak = 0
        self.denials = 0
        self.created: Counter[Namespace] = Counter()

    def run(self, namespace: Namespace) -> None:
        while not self.stop.is_set():
            response, victim = namespace.try_create(pod("1")), None
            with self.lock:
                if response.ok:
                    self.live.append((namespace.server, f"{namespace.path}/pods/{response.json()['metadata']['name']}"))
                    self.peak = max(self.peak, len(self.live))
                    self.created[namespace] += 1
                elif response.status_code not in (429, 500, 503):
                    assert "exceeded quota" in refusal(response)
                    self.denials += 1
                    if self.live and self.denials % 3 == 0:
                        victim = self.live.pop(random.randrange(len(self.live)))
            if victim:
                victim[0].call("DELETE", victim[1])

    def await_progress(self, *namespaces: Namespace, creates: int = 30) -> None:
        wanted = {namespace: self.created[namespace] + creates for namespace in namespaces}

        def check() -> None:
            assert all(self.created[namespace] >= count for namespace, count in wanted.items())

        eventually(check)


def race(namespaces: list[Namespace]) -> Counter[int]:
    """The statuses of LIMIT concurrent creates in each namespace."""
    with ThreadPoolExecutor(16) as pool:
        return Counter(pool.map(lambda namespace: namespace.try_create(pod("1")).status_code, namespaces * LIMIT))


def assert_ledger_equals_clusters(nodes: Nodes, namespaces: dict[str, Namespace]) -> int:
    pods = [(scope, item["metadata"]["uid"]) for scope, namespace in namespaces.items() for item in namespace.pods()]
    settles(nodes, vcpus=len(pods))
    assert sorted((hold["lines"][0]["scope"], hold["labels"]["uid"]) for hold in holds(nodes)) == sorted(pods)
    return len(pods)


def test_racing_creates_fill_the_quota_exactly(kubes: list[Kube], cluster: Nodes) -> None:
    namespaces = {f"acme/{kube.name}": kube.namespace(f"acme/{kube.name}") for kube in kubes}
    assert race(list(namespaces.values())) == {201: LIMIT, 403: LIMIT}
    assert assert_ledger_equals_clusters(cluster, namespaces) == LIMIT


def test_the_limit_holds_while_creates_fail_and_controllers_and_leaders_die(kubes: list[Kube], cluster: Nodes) -> None:
    namespaces = {f"acme/{kube.name}": kube.namespace(f"acme/{kube.name}") for kube in kubes}
    both = list(namespaces.values())
    # A ResourceQuota is checked after the webhooks.
    doomed, none = [kube.namespace() for kube in kubes], {"pods": "0"}
    for namespace in doomed:
        quota = namespace.create(manifest("ResourceQuota", {"hard": none}))
        namespace.server.call("PATCH", f"{quota}/status", {"status": {"hard": none, "used": none}})

    def fail_after_admission(namespace: Namespace) -> None:
        assert "forbidden: exceeded quota" in refusal(namespace.try_create(pod("1")))

    churn = Churn()
    with ThreadPoolExecutor(6) as pool:
        workers = [pool.submit(churn.run, namespace) for namespace in both * 3]
        try:
            churn.await_progress(*both)
            for kube, survivor in zip(kubes, reversed(both), strict=True):
                for namespace in doomed:
                    eventually(fail_after_admission, namespace)
                kube.kill()
                churn.await_progress(survivor, creates=1)
                cluster.kill_leader()
                kube.start(TTL)
                churn.await_progress(*both)
                cluster.start()
            cluster.kill_leader()
            churn.await_progress(*both)
        finally:
            churn.stop.set()
            for worker in workers:
                worker.result()

    assert churn.denials > 0
    assert churn.peak <= LIMIT
    existing = assert_ledger_equals_clusters(cluster, namespaces)
    assert race(both)[201] == LIMIT - existing
    assert assert_ledger_equals_clusters(cluster, namespaces) == LIMIT
    history = [counters for event in events(cluster) for counters in event["touched"] if counters["scope"] == "acme"]
    assert len(history) > churn.created.total()
    assert max(int(counters["used"]) + int(counters["held"]) for counters in history) == LIMIT


def test_a_cluster_name_used_twice_releases_nothing(kube: Kube, node: Nodes, second_apiserver: ApiServer) -> None:
    set_quotas(node, "acme", vcpus=4)
    kube.namespace().create(pod("3"))
    kube.start()
    kube.kill()
    with prepare_kube(second_apiserver, node, kube.name) as namesake:
        namesake.namespace().create(pod("1"))
        namesake.start("--reconcile-every=1s")
        namesake.await_reconcile()
        assert usage(node) == ("4", "0")
