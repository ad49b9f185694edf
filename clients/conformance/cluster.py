#!/usr/bin/env python3
"""Runs three nodes with TLS and a token on loopback, controlled through standard input. See README.md."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from contextlib import ExitStack
from pathlib import Path

NODES = (1, 2, 3)
# `quorate cluster new` gives node N these ports plus N.
GRPC, PEER, HTTP = 7100, 7200, 7300
TIMEOUT_SECONDS = 30
# Dollars per million tokens.
PRICES = {
    "input_tokens": {"large": "2.50", "small": "0.15"},
    "output_tokens": {"large": "10", "small": "0.60"},
    "cached_tokens": {"large": "1.25", "small": "0.075"},
}


class CommandError(Exception):
    """A command that is unknown or did not succeed."""


def reserve_port(stack: ExitStack) -> int:
    """The socket never listens. On Linux it stays bound, so the port goes to nobody else while its node is down."""
    reservation = stack.enter_context(socket.socket())
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind(("127.0.0.1", 0))
    port: int = reservation.getsockname()[1]
    if sys.platform != "linux":
        reservation.close()
    return port


class Cluster:
    """The processes and files of the nodes; they end with `stack`."""

    def __init__(self, program: str, stack: ExitStack) -> None:
        self.program = program
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-"))) / "cluster"
        self.ports = {base + node: reserve_port(stack) for base in (GRPC, PEER, HTTP) for node in NODES}
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.scopes: set[str] = set()
        self.has_prices = False
        stack.callback(self.kill, *NODES)

    def form(self) -> dict[str, object]:
        hosts = ",".join("127.0.0.1" for _ in NODES)
        self.run("cluster", "new", "--name", "conformance", "--nodes", hosts, "-o", str(self.directory))
        for path in self.directory.rglob("*.toml"):
            text = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(self.ports[int(port[0])]), path.read_text())
            path.write_text(text + ("\n[disk]\nreserve_bytes = 0\n" if path.name == "quorate.toml" else ""))
        contexts = self.directory / "admin.toml"
        self.environment["QUORATE_CONTEXTS"] = str(contexts)
        self.start()
        for node in NODES:
            self.run("cluster", "status", *self.only(node), check=False)
        self.run("cluster", "init")
        return {
            "grpc": [self.url(GRPC, node) for node in NODES],
            "http": [self.url(HTTP, node) for node in NODES],
            "ca": str(self.directory / "ca.pem"),
            "token": re.findall(r"qrt_\w+", contexts.read_text())[0],
            "leader": self.leader(),
        }

    def url(self, base: int, node: int) -> str:
        return f"https://127.0.0.1:{self.ports[base + node]}"

    def only(self, node: int) -> list[str]:
        return ["--context", "conformance", "--endpoints", self.url(GRPC, node)]

    def run(self, *arguments: str, check: bool = True) -> str:
        command = [self.program, *arguments, "--output", "json", "--timeout", f"{TIMEOUT_SECONDS}s"]
        result = subprocess.run(
            command, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        if check and result.returncode:
            raise CommandError(f"quorate {' '.join(arguments)}: {result.stdout}{result.stderr}")
        return result.stdout

    def start(self) -> None:
        for node in set(NODES) - self.processes.keys():
            command = [self.program, "start", "--config", str(self.directory / f"node{node}/quorate.toml")]
            with (self.directory / f"node{node}.log").open("ab") as log:
                self.processes[node] = subprocess.Popen(
                    command, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                )

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            if process := self.processes.pop(node, None):
                process.kill()
                process.wait()

    def leader(self) -> int:
        """Waits until every running node completes a linearizable read and one of them leads."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.processes and time.monotonic() < deadline:
            for node in self.processes:
                self.run("resource", "list", *self.only(node))
            for status in json.loads(self.run("cluster", "status", check=False))["nodes"]:
                if status.get("role", "").lower().endswith("leader"):
                    return int(status["leader_id"])
        raise CommandError("there is no leader")

    def price_tokens(self) -> None:
        for resource, prices in PRICES.items():
            self.run("resource", "register", resource, "--kind", "budget", "--unit", "token")
            self.run("price", "require", resource)
            for model, price in prices.items():
                self.run("price", "set", resource, price, "--per", "million", "--label", f"model={model}")
        self.has_prices = True

    def execute(self, line: str) -> dict[str, object]:
        match line.split():
            case ["leader"]:
                return {"leader": self.leader()}
            case ["kill-leader"]:
                leader = self.leader()
                self.kill(leader)
                return {"killed": leader}
            case ["kill-all"]:
                self.kill(*NODES)
            case ["pause"]:
                for process in self.processes.values():
                    process.send_signal(signal.SIGSTOP)
                    os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            case ["restart"]:
                for process in self.processes.values():
                    process.send_signal(signal.SIGCONT)
                self.start()
                return {"leader": self.leader()}
            case ["quota", scope, resource, limit, *flags]:
                if scope not in self.scopes:
                    self.run("scope", "create", scope)
                    self.scopes.add(scope)
                self.run("quota", "set", scope, resource, limit, *flags)
            case ["consumer", scope]:
                name = f"consumer-{uuid.uuid4().hex}"
                key = self.run("auth", "key", "create", name, "--role", "consumer", "--scope", scope)
                return {"token": json.loads(key)["token"]}
            case ["gateway", scope]:
                if not self.has_prices:
                    self.price_tokens()
                for resource in PRICES:
                    self.run("quota", "set", scope, resource, "unlimited")
                key = self.run("auth", "key", "create", scope, "--role", "gateway", "--scope", scope)
                return {"token": json.loads(key)["token"]}
            case _:
                raise CommandError(f"unknown command: {line.strip()}")
        return {}


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: cluster.py PROGRAM")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    with ExitStack() as stack:
        cluster = Cluster(sys.argv[1], stack)
        try:
            print(json.dumps(cluster.form()), flush=True)
        except CommandError as error:
            sys.exit("".join(log.read_text() for log in cluster.directory.glob("*.log")) + str(error))
        for line in sys.stdin:
            try:
                answer = {"ok": True, **cluster.execute(line)}
            except CommandError as error:
                answer = {"ok": False, "error": str(error)}
            print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    main()
