"""Runs the example and the guide as programs."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from quorate import Line

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("page", ["docs/reference/python.md", "clients/python/README.md"])
def test_the_guide_prints_what_it_says(cluster, page):
    cluster.execute("quota demo cost_usd 10")
    code = "\n".join(re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL))
    output = subprocess.check_output([sys.executable, "-c", code], env=cluster.environment, text=True, timeout=60)
    assert output.splitlines() == re.findall(r"print\(.*\)  # (.*)", code) != []


@pytest.mark.full
def test_the_scheduler_waits_for_gpus_and_refuses_what_never_fits(cluster, client):
    scope = cluster.scope(concurrent_gpus=4)
    other = client.reserve(Line(scope, "concurrent_gpus", 4))
    command = [sys.executable, ROOT / "clients/python/examples/gpu_scheduler.py", scope, "3:true", "3:true", "5:true"]
    with subprocess.Popen(command, env=cluster.environment, stdout=subprocess.PIPE, text=True) as scheduler:
        try:
            assert scheduler.stdout.readline().startswith("job-3: denied:")
            with client.watch(scope=scope, kinds=["queued"], from_revision=other.revision) as events:
                assert {events.next(30).queued.origin.job for _ in range(2)} == {"job-1", "job-2"}
            client.release(other.hold_id)
            assert scheduler.wait(30) == 1
            assert scheduler.stdout.read().count("exited with 0") == 2
        finally:
            scheduler.kill()
    assert client.usage(scope, "concurrent_gpus").held == 0
