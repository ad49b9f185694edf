"""Processes, ports, polling and HTTP calls for the tests in this folder. Run them with scripts/test-http.sh."""

import contextlib
import os
import random
import socket
import subprocess
import time
from pathlib import Path

import requests

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = os.environ["QUORATE_BIN"]
TOOLS = Path(os.environ["QUORATE_TOOLS"])

# In seconds. Only a test that fails waits so long.
PATIENCE = 60


@contextlib.contextmanager
def running(command, log):
    """A process whose output goes to the file `log`, and that is killed at the end."""
    # Variables such as QUORATE_CLIENT_LISTEN would override the test's configuration.
    env = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
    with log.open("w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=env)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def free_addresses(count):
    """Above the ports of the Rust tests, and below the ephemeral ones, which an outgoing connection could take."""
    found = []
    for port in random.sample(range(30_000, 32_768), 1_000):
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            found.append(f"127.0.0.1:{port}")
        if len(found) == count:
            return found
    raise RuntimeError("no free ports")


def eventually(check, *arguments):
    """Calls `check` until its assertions hold, and returns its result."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return check(*arguments)
        except (AssertionError, requests.ConnectionError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def call(method, url, body=None, *, status=200, params=None, headers=None):
    headers = {"Quorate-Timeout": f"{PATIENCE}s"} | (headers or {})
    response = requests.request(method, url, json=body, params=params, headers=headers, timeout=2 * PATIENCE)
    assert response.status_code == status, f"{method} {response.url}: {response.status_code} {response.text}"
    return response
