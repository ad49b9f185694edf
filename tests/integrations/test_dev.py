"""`quorate dev &` in a script, which does not wait for it."""

from contextlib import ExitStack, suppress

import pytest
import requests
from harness import PATIENCE, PROGRAM, ROOT, running
from nodes import Nodes


@pytest.mark.parametrize("has_old_data", [False, True])
def test_the_first_calls_meet_the_newest_version(tmp_path, has_old_data):
    with ExitStack() as stack:
        node = Nodes(tmp_path, 1, "", stack)
        if has_old_data:
            config = tmp_path / "node1.toml"
            config.write_text(config.read_text().replace('"test"', '"quorate-dev"'))
            node.start()
            node.run("cluster", "init", "--cluster-version=13")
            node.kill()
        flags = [f"--data-dir={tmp_path}/node1", f"--client-listen={node.grpc[1]}", f"--http-listen={node.http[1]}"]
        dev = stack.enter_context(running([PROGRAM, "dev", *flags], tmp_path / "dev.log"))
        status = None
        # Without a pause, in which the node would finish starting.
        while not status:
            assert dev.poll() is None
            with suppress(requests.ConnectionError):
                (status,) = requests.get(f"{node.api}/cluster", timeout=PATIENCE).json()["nodes"]
        assert status["cluster_version"] == status["max_cluster_version"]
        node.run("apply", "-f", ROOT / "examples/gpu-pool/plan.yaml")
