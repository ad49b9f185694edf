"""The real cluster and the scripted node that tests talk to."""

import asyncio
import json
import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest
from scripted import ScriptedNode

from quorate import Client

pytest_plugins = ["litellm_user"]


class Cluster:
    def __init__(self, process):
        self.process = process
        details = json.loads(process.stdout.readline())
        self.urls = details["grpc"]
        self.options = {"token": details["token"], "ca": details["ca"]}
        self.environment = {
            "QUORATE_ENDPOINTS": ",".join(self.urls),
            "QUORATE_TOKEN": details["token"],
            "QUORATE_CA_CERT": details["ca"],
        }

    def execute(self, command):
        print(command, file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline())
        assert answer["ok"], answer
        return answer

    def scope(self, **quotas):
        scope = f"s{uuid.uuid4().hex}"
        for resource, limit in quotas.items():
            self.execute(f"quota {scope} {resource} {limit}")
        return scope


@pytest.fixture(scope="session")
def cluster():
    command = [sys.executable, Path(__file__).parents[2] / "conformance/cluster.py", os.environ["QUORATE_BIN"]]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield Cluster(process)


@pytest.fixture(scope="session")
def run_async():
    # One loop: grpcio logs an error, in a later test, if a cancelled call completes after its loop was closed.
    with asyncio.Runner() as runner:
        yield runner.run


@pytest.fixture
def client(cluster):
    with Client(cluster.urls, **cluster.options) as client:
        yield client


@pytest.fixture
def node():
    node = ScriptedNode()
    with node.client:
        yield node
    node.server.stop(None).wait()
