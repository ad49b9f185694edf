"""Measures the controller's peak memory, beside that of the last release.

scripts/test-integrations.sh PROGRAM -m bench -s tests/integrations/test_kube_memory.py
"""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from apiserver import ApiServer, start_apiserver
from harness import PROGRAM
from kube_setup import SCOPE, Namespace, pod, prepare_kube, released_program, set_quotas, usage
from nodes import Nodes

SIZES = [5_000, 50_000]
PODS_PER_NAMESPACE = 500
PATIENCE_SECONDS = 1_800


def peak_mib(server: ApiServer, node: Nodes, program: Path, pods: int) -> float:
    """From the start until it has compared everything."""
    with prepare_kube(server, node) as kube:
        kube.program, begin = program, time.monotonic()
        kube.launch()
        while "ready at" not in kube.log.read_text():
            assert kube.process.poll() is None, kube.log.read_text()
            assert time.monotonic() - begin < PATIENCE_SECONDS
            time.sleep(0.2)
        assert usage(node, resource="memory_gb") == (str(pods), "0")
        return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{kube.process.pid}/status").read_text())[0]) / 1024


def fill(server: ApiServer) -> None:
    """No two pods of the namespace are alike, which is the worst case for the cache."""
    namespace = Namespace(server, {"annotations": {SCOPE: "acme"}})
    for number in range(1, PODS_PER_NAMESPACE + 1):
        body = pod(f"{number}m")
        body["spec"]["containers"][0]["resources"]["requests"]["memory"] = "1G"
        namespace.create(body)


@pytest.mark.bench
def test_ten_times_the_pods_take_at_most_twelve_times_the_memory(node: Nodes, tmp_path: Path) -> None:
    set_quotas(node, "acme", vcpus="unlimited", memory_gb="unlimited")
    programs = {"adopting": PROGRAM, "restarted": PROGRAM, "released, restarted": released_program()}
    peaks: dict[str, list[float]] = {case: [] for case in programs}
    with start_apiserver(tmp_path) as server, ThreadPoolExecutor(10) as pool:
        for existing, pods in zip([0, *SIZES], SIZES, strict=False):
            list(pool.map(fill, [server] * ((pods - existing) // PODS_PER_NAMESPACE)))
            for case, program in programs.items():
                peaks[case].append(peak_mib(server, node, program, pods))
                print(f"{pods:6} pods  {case:20} {peaks[case][-1]:7.1f} MiB", flush=True)
    for small, large in (peaks["adopting"], peaks["restarted"]):
        assert large <= 12 * small
