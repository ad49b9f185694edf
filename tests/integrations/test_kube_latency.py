"""Measures the latency that admission adds to the creation of a pod, on three nodes.

scripts/test-integrations.sh PROGRAM -m bench -s -k kube
"""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from apiserver import ApiServer
from kube_setup import pod, prepare_kube, set_quotas, settles
from nodes import Nodes

PODS_PER_SECOND = 100
PODS_PER_ROUND = 200
ROUNDS = 10


def create_pods(server: ApiServer, namespace: str) -> list[float]:
    """Milliseconds from when each create was due, so that a stall counts against all that it delays."""

    def create(due: float) -> float:
        server.call("POST", f"/api/v1/namespaces/{namespace}/pods", pod("1"))
        return (time.monotonic() - due) * 1000

    begin, pending = time.monotonic(), []
    with ThreadPoolExecutor(10) as pool:
        for index in range(PODS_PER_ROUND):
            due = begin + index / PODS_PER_SECOND
            time.sleep(max(0, due - time.monotonic()))
            pending.append(pool.submit(create, due))
    return [future.result() for future in pending]


@pytest.mark.bench
def test_the_latency_of_a_create_with_and_without_admission(apiserver: ApiServer, cluster: Nodes) -> None:
    set_quotas(cluster, "acme", vcpus=1_000_000)
    with prepare_kube(apiserver, cluster) as kube:
        kube.enforce()
        probes = kube.metric("admissions_total")
        # webhook.yaml exempts the namespace `quorate`.
        namespaces = {"without": "quorate", "with": kube.namespace().name}
        samples: dict[str, list[float]] = {case: [] for case in namespaces}
        # Alternating, so that both meet the same noise. The first round warms up.
        for _ in range(1 + ROUNDS):
            for case, namespace in namespaces.items():
                samples[case] += create_pods(apiserver, namespace)
        assert kube.metric("admissions_total") - probes == len(samples["with"])
        settles(cluster, vcpus=len(samples["with"]))

    percentiles = {case: statistics.quantiles(times[PODS_PER_ROUND:], n=100) for case, times in samples.items()}
    percentiles["added"] = [a - b for a, b in zip(percentiles["with"], percentiles["without"], strict=True)]
    print(f"\n{ROUNDS * PODS_PER_ROUND} creates each, {PODS_PER_SECOND} a second")
    for case, values in percentiles.items():
        print(f"{case:8} p50 {values[49]:6.2f} ms   p90 {values[89]:6.2f} ms   p99 {values[98]:6.2f} ms")
