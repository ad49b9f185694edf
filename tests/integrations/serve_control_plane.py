"""Runs the tests' control plane until SIGTERM, for examples/gpu-pool.

Its files go into the current directory: admin.kubeconfig, ca.crt, webhook.crt, webhook.key and the logs.
"""

import signal
import sys
from pathlib import Path

from control_plane import start_control_plane


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with start_control_plane(Path.cwd()) as plane:
        plane.authority.issue("webhook")
        print(f"ready at {plane.url}", flush=True)
        sys.exit(f"kube-apiserver ended with exit code {plane.process.wait()}")


if __name__ == "__main__":
    main()
