"""Measures the latency that admission adds to the creation of a pod, on three nodes, beside the last release.

scripts/test-integrations.sh PROGRAM -m bench -s tests/integrations/test_kube_latency.py
"""

import os
import re
import statistics
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests
from apiserver import ApiServer
from harness import PATIENCE, PROGRAM, eventually
from kube_setup import WEBHOOKS, Kube, Namespace, pod, prepare_kube, released_program, set_quotas, settles
from nodes import Nodes

PODS_PER_SECOND = 100
PODS_PER_ROUND = 400
WARM_UP = 50
ROUNDS = 10


def create_pods(server: ApiServer, namespace: str) -> list[float]:
    """Milliseconds from when each create was due, so that a stall counts against all that it delays."""

    def create(due: float) -> float:
        server.call("POST", f"/api/v1/namespaces/{namespace}/pods", pod("1"))
        return (time.monotonic() - due) * 1000

    begin, pending = time.monotonic(), []
    with ThreadPoolExecutor(10) as pool:
        for index in range(WARM_UP + PODS_PER_ROUND):
            due = begin + index / PODS_PER_SECOND
            time.sleep(max(0, due - time.monotonic()))
            pending.append(pool.submit(create, due))
    return [future.result() for future in pending][WARM_UP:]


def work_done(kube: Kube) -> Counter[str]:
    """The work that competes with an admission for the disk and the cores."""

    def cpu_ms(pid: int) -> int:
        return sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15])) * 1000 // os.sysconf("SC_CLK_TCK")

    pages = "".join(requests.get(f"http://{at}/metrics", timeout=PATIENCE).text for at in kube.nodes.http.values())
    return Counter(
        log_syncs=sum(map(int, re.findall(r"(?m)^quorate_log_fsync_duration_seconds_count (\d+)", pages))),
        nodes_cpu_ms=sum(cpu_ms(process.pid) for process in kube.nodes.processes.values()),
        webhook_cpu_ms=cpu_ms(kube.process.pid),
        apiserver_cpu_ms=cpu_ms(kube.server.process.pid),
    )


def measure(kube: Kube, namespace: Namespace, work: Counter[str]) -> list[float]:
    """One round, in which this is the only replica."""
    kube.start()
    eventually(kube.called)
    before = work_done(kube)
    times = create_pods(kube.server, namespace.name)
    work.update(work_done(kube) - before)
    assert kube.metric('admissions_total{outcome="admitted"}') == WARM_UP + len(times)
    settles(kube.nodes, vcpus=WARM_UP + len(times))
    kube.server.call("DELETE", f"{namespace.path}/pods")
    settles(kube.nodes, vcpus=0)
    kube.kill()
    return times


@pytest.mark.bench
def test_the_latency_of_admission(apiserver: ApiServer, cluster: Nodes) -> None:
    set_quotas(cluster, "acme", vcpus=1_000_000)
    programs = {"released": released_program(), "current": PROGRAM}
    samples: dict[str, list[float]] = {case: [] for case in ["without", *programs]}
    work: dict[str, Counter[str]] = {case: Counter() for case in programs}
    with prepare_kube(apiserver, cluster) as kube:
        namespace = kube.namespace()
        apiserver.call("POST", WEBHOOKS, kube.webhook())
        # Alternating, so that all meet the same noise.
        for number in range(ROUNDS):
            # webhook.yaml exempts the namespace `quorate`.
            samples["without"] += create_pods(apiserver, "quorate")
            apiserver.call("DELETE", "/api/v1/namespaces/quorate/pods")
            for case in sorted(programs, reverse=number % 2 == 0):
                kube.program = programs[case]
                samples[case] += measure(kube, namespace, work[case])

    percentiles = {case: statistics.quantiles(times, n=100) for case, times in samples.items()}
    for case in programs:
        percentiles[f"{case} adds"] = [a - b for a, b in zip(percentiles[case], percentiles["without"], strict=True)]
    print(f"\n{ROUNDS * PODS_PER_ROUND} creates each, {PODS_PER_SECOND} a second")
    for case, values in percentiles.items():
        print(f"{case:14} p50 {values[49]:6.2f} ms   p90 {values[89]:6.2f} ms   p99 {values[98]:6.2f} ms")
    pods = ROUNDS * (WARM_UP + PODS_PER_ROUND)
    for case, totals in work.items():
        print(f"{case:14} per pod:", ", ".join(f"{name} {total / pods:.2f}" for name, total in totals.items()))
