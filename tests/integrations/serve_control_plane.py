"""Runs the tests' control plane until SIGTERM, for examples/gpu-pool.

Its files go into the current directory: admin.kubeconfig, ca.crt, webhook.crt, webhook.key and the logs.
"""

import signal
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

from control_plane import start_control_plane
from harness import ROOT
from kubelet import CAPACITY, NODE

CONFIG = ROOT / "examples/gpu-pool/kube.toml"


def gpu_nodes() -> Iterator[tuple[str, dict[str, str]]]:
    """The name and the labels of each node of the example's pool. A node has 8 GPUs."""
    for resource, labels in tomllib.loads(CONFIG.read_text())["gpu_types"].items():
        for number in range(1, 5):
            yield f"{resource.removesuffix('_gpus')}-{number}", labels


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with start_control_plane(Path.cwd()) as plane:
        for name, labels in gpu_nodes():
            plane.kubelet.register(name, CAPACITY | {"nvidia.com/gpu": "8"}, labels)
        plane.call("DELETE", f"/api/v1/nodes/{NODE}")
        plane.authority.issue("webhook")
        print(f"ready at {plane.url}", flush=True)
        sys.exit(f"kube-apiserver ended with exit code {plane.process.wait()}")


if __name__ == "__main__":
    main()
