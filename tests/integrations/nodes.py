"""Nodes of Quorate on loopback, and the command line against them."""

import json
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cluster import reserve_port
from harness import PATIENCE, PROGRAM, TOOLS, eventually, running


def free_address(stack: ExitStack) -> str:
    """Reserved until `stack` ends, for a server that sets SO_REUSEADDR."""
    return f"127.0.0.1:{reserve_port(stack)}"


def isolated_env(home: Path) -> dict[str, str]:
    """`quorate` and the tools on the PATH, and none of the user's contexts, kubeconfigs or proxies."""
    link = home / "bin/quorate"
    if not link.exists():
        link.parent.mkdir(parents=True)
        link.symlink_to(PROGRAM)
    return {"HOME": str(home), "USER": "tester", "PATH": f"{link.parent}:{TOOLS}:{os.environ['PATH']}"}


def execute(
    command: Sequence[str | Path], env: Mapping[str, str], *, code: int | None = 0, stdin: str = ""
) -> subprocess.CompletedProcess[str]:
    """Asserts the exit code, unless `code` is None."""
    result = subprocess.run(
        command, env=env, input=stdin, capture_output=True, text=True, timeout=PATIENCE, check=False
    )
    assert code in (None, result.returncode), f"{command}: exit {result.returncode}\n{result.stdout}{result.stderr}"
    return result


class Nodes:
    """Nodes are numbered from 1. `grpc` and `http` give each one's HOST:PORT; `env` points `quorate` at them all."""

    def __init__(self, directory: Path, count: int, config: str, stack: ExitStack) -> None:
        self.directory = directory
        self.stack = stack
        numbers = range(1, count + 1)
        self.grpc, self.http, peer = ({number: free_address(stack) for number in numbers} for _ in range(3))
        self.endpoints = ",".join(self.grpc.values())
        self.api = f"http://{self.http[1]}/api/v1"
        self.env = isolated_env(directory) | {"QUORATE_ENDPOINTS": self.endpoints}
        self.launcher: list[str] = []
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        members = "".join(
            f'[[members]]\nnode_id = {n}\nclient_address = "{self.grpc[n]}"\npeer_address = "{peer[n]}"\n'
            for n in numbers
        )
        for n in numbers:
            (directory / f"node{n}.toml").write_text(
                f'cluster = "test"\nnode_id = {n}\ndata_dir = "{directory}/node{n}"\nworkers = 1\n{config}\n'
                f'[client]\nlisten = "{self.grpc[n]}"\n[peer]\nlisten = "{peer[n]}"\n'
                f'[http]\nlisten = "{self.http[n]}"\n[disk]\nreserve_bytes = 0\n{members}'
            )

    def run(self, *arguments: str | Path, code: int | None = 0, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return execute([PROGRAM, *arguments], self.env, code=code, stdin=stdin)

    def json_lines(self, *arguments: str | Path, code: int | None = 0, stdin: str = "") -> list[Any]:
        output = self.run("--output", "json", *arguments, code=code, stdin=stdin).stdout
        return [json.loads(line) for line in output.splitlines()]

    def json(self, *arguments: str | Path, code: int | None = 0, stdin: str = "") -> Any:
        lines = self.json_lines(*arguments, code=code, stdin=stdin)
        assert len(lines) == 1, lines
        return lines[0]

    def start(self) -> None:
        """Starts the nodes that are down, and waits until they listen."""
        for n in self.grpc.keys() - self.processes.keys():
            command = [*self.launcher, PROGRAM, "start", "--config", self.directory / f"node{n}.toml"]
            self.processes[n] = self.stack.enter_context(running(command, self.directory / f"node{n}.log"))
        for n, process in self.processes.items():
            eventually(listening, self.grpc[n], process, self.directory / f"node{n}.log")

    def kill(self, *numbers: int) -> None:
        """SIGKILL; all nodes if none is named."""
        for number in numbers or list(self.processes):
            process = self.processes.pop(number)
            process.kill()
            process.wait()

    def restore(self, backup: Path) -> None:
        """Replaces the ledger by a backup, at the same addresses."""
        self.kill()
        for n in self.grpc:
            shutil.rmtree(self.directory / f"node{n}")
            self.run("backup", "restore", backup, "--config", self.directory / f"node{n}.toml")
        self.start()
        self.leader()

    def restart_next_month(self) -> None:
        """Sets the clocks of the nodes, and of commands under `env`, to the middle of next month."""
        now = datetime.now(UTC)
        # In Berlin, where a guide bills, the month ends up to two hours earlier.
        then = ((now + timedelta(hours=2)).replace(day=1) + timedelta(days=32)).replace(day=15, hour=12)
        self.launcher = ["datefudge", f"+{(then - now).total_seconds():.0f} seconds"]
        variables = execute([*self.launcher, "env"], self.env).stdout.splitlines()
        self.env |= dict(line.split("=", 1) for line in variables if line.startswith(("LD_", "DATEFUDGE")))
        self.kill()
        self.start()
        self.leader()

    def leader(self) -> int:
        def find() -> int:
            self.run("resource", "list")
            statuses = self.json("cluster", "status", code=None)["nodes"]
            leaders = [status for status in statuses if status.get("role", "").lower().endswith("leader")]
            assert len(leaders) == 1, statuses
            return int(leaders[0]["leader_id"])

        return eventually(find)

    def kill_leader(self) -> int:
        leader = self.leader()
        self.kill(leader)
        return leader


def listening(address: str, process: subprocess.Popen[bytes], log: Path) -> None:
    """For `eventually`, which gives up at once if the process has ended."""
    if process.poll() is not None:
        raise RuntimeError(f"{process.args!r} ended with {process.returncode}:\n{log.read_text()[-4000:]}")
    host, port = address.split(":")
    with socket.socket() as probe:
        assert probe.connect_ex((host, int(port))) == 0, f"nothing listens at {address}: see {log}"


@contextmanager
def start_nodes(directory: Path, count: int = 1, config: str = "", version: int | None = None) -> Iterator[Nodes]:
    """A formed cluster. `config` is more TOML for every node: top-level keys, then tables."""
    with ExitStack() as stack:
        nodes = Nodes(directory, count, config, stack)
        nodes.start()
        nodes.run("cluster", "init", *([f"--cluster-version={version}"] if version else []))
        nodes.leader()
        yield nodes
