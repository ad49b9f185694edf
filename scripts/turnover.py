#!/usr/bin/env python3
"""Runs gateway calls on three closed nodes whose windows and retention are short, and samples them at each turnover.

docs/internals/node.md has the method. The exit code is 1 if a call was refused or charged twice.
"""

import argparse
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

MIB = 1 << 20
PATIENCE_SECONDS = 300
# Node 1 is never stopped, so that a leak of memory would show.
STEADY, RESTARTED, LOST, REPLACEMENT = 1, 2, 3, 4


def free_base_port() -> int:
    """Node N gets this port plus N, and those 100 and 200 higher."""
    while True:
        base = random.randrange(20_000, 30_000)
        with suppress(OSError), ExitStack() as sockets:
            for port in (base + node + offset for node in range(1, 5) for offset in (0, 100, 200)):
                sockets.enter_context(socket.create_server(("127.0.0.1", port)))
            return base


def size_of(folder: Path) -> int:
    """Counts hard links once."""
    sizes = {}
    for file in folder.rglob("*"):
        with suppress(FileNotFoundError):
            status = file.stat()
            sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


class Cluster:
    def __init__(self, program: str, root: Path) -> None:
        self.program, self.root, self.base = program, root, free_base_port()
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    def address(self, node: int, offset: int = 0) -> str:
        return f"127.0.0.1:{self.base + node + offset}"

    def folder(self, node: int) -> Path:
        return self.root / "cluster" / f"node{node}"

    def run(self, *words: object) -> str:
        command = [self.program, *map(str, words)]
        return subprocess.run(command, env=self.environment, text=True, capture_output=True, check=True).stdout

    def retry(self, *words: object) -> str:
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            with suppress(subprocess.CalledProcessError):
                return self.run(*words)
            time.sleep(0.05)
        return self.run(*words)

    def form(self, turnover: int, rate: int) -> None:
        nodes = ",".join(map(self.address, (STEADY, RESTARTED, LOST)))
        stores = ("--backup", self.root / "backups", "--archive", self.root / "archive", "--retention", f"{turnover}s")
        self.run("cluster", "new", "--nodes", nodes, "-o", self.root / "cluster", *stores)
        self.environment["QUORATE_CONTEXTS"] = str(self.root / "cluster" / "admin.toml")
        for node in (STEADY, RESTARTED, LOST):
            config = self.folder(node) / "quorate.toml"
            text = config.read_text().replace("[backup]\n", f"[backup]\ninterval_ms = {turnover * 1000}\nkeep = 2\n")
            config.write_text(text.replace("[archive]\n", f"[archive]\ninterval_ms = {turnover * 100}\n"))
            self.start(node)
        self.retry("cluster", "init")
        self.run("cluster", "settings", "--request-capacity", 2 * rate * turnover, "--key-window", f"{turnover}s")

    def start(self, node: int) -> None:
        command = [self.program, "start", "--config", str(self.folder(node) / "quorate.toml")]
        with (self.folder(node) / "log").open("ab") as log:
            self.nodes[node] = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log)

    def kill(self, node: int) -> None:
        process = self.nodes.pop(node)
        process.kill()
        process.wait()

    def restart(self, node: int) -> float:
        """Returns the seconds from its start to a linearizable read."""
        self.kill(node)
        began = time.monotonic()
        self.start(node)
        self.retry("resource", "list", "--endpoints", f"https://{self.address(node)}", "--context", "quorate")
        return time.monotonic() - began

    def replace(self, old: int, new: int) -> None:
        self.kill(old)
        self.retry("cluster", "remove", old)
        shutil.rmtree(self.folder(old) / "data")
        identity = ("--ca", self.root / "cluster", "--node-id", new, "--hosts", "127.0.0.1")
        self.run("cluster", "certificate", *identity, "-o", self.folder(new))
        tables = (self.folder(old) / "quorate.toml").read_text().split("\n\n")
        text = "\n\n".join(table for table in tables if "[[members]]" not in table)
        text = text.replace(f"node_id = {old}", f"node_id = {new}").replace(f"node{old}/data", f"node{new}/data")
        (self.folder(new) / "quorate.toml").write_text(text)
        self.start(new)
        addresses = ("--client-address", self.address(old), "--peer-address", self.address(old, 100))
        self.retry("cluster", "add", "--node-id", new, *addresses)
        self.retry("cluster", "promote", new)

    def memory(self, node: int, field: str) -> int:
        lines = Path(f"/proc/{self.nodes[node].pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) << 10 for line in lines if line.startswith(f"{field}:"))


@contextmanager
def running(program: str, data_dir: str | None) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(dir=data_dir) as root:
        cluster = Cluster(program, Path(root).resolve())
        try:
            yield cluster
        finally:
            for node in list(cluster.nodes):
                cluster.kill(node)


def watch(cluster: Cluster, load: subprocess.Popen[bytes], until: float) -> tuple[int, int]:
    """Returns the peaks of the steady node's memory and data directory."""
    peaks = (0, 0)
    while load.poll() is None and time.monotonic() < until:
        sizes = (cluster.memory(STEADY, "VmRSS"), size_of(cluster.folder(STEADY) / "data"))
        peaks = (max(peaks[0], sizes[0]), max(peaks[1], sizes[1]))
        time.sleep(1)
    return peaks


def measure(cluster: Cluster, load: subprocess.Popen[bytes], options: argparse.Namespace) -> None:
    # The generator creates the users before its first call.
    first_call = ("events", "list", "--since", "3s", "--kind", "reserved", "--limit", 1)
    while load.poll() is None and "bench_input" not in cluster.retry(*first_call):
        time.sleep(1)
    began = time.monotonic()
    print("| turnover | memory | data directory | backup | restart | then |\n|---|---|---|---|---|---|")
    for turnover in range(1, options.turnovers + 1):
        memory, disk = watch(cluster, load, began + turnover * options.turnover)
        if load.poll() is not None:
            return
        backups = sorted((cluster.root / "backups").glob("*.backup"))
        sizes = " | ".join(f"{size // MIB} MiB" for size in (memory, disk, backups[-1].stat().st_size if backups else 0))
        cluster.retry("cluster", "transfer", RESTARTED if turnover == 2 else STEADY)
        restart = cluster.restart(RESTARTED)
        if turnover == 3:
            cluster.replace(LOST, REPLACEMENT)
        fault = {2: "the leader is killed", 3: "a node is replaced"}.get(turnover, "")
        print(f"| {turnover} | {sizes} | {restart:.1f} s | {fault} |", flush=True)
    print(f"\nThe peak memory of any running node was {max(cluster.memory(n, 'VmHWM') for n in cluster.nodes) // MIB} MiB.\n")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("program", help="a release build of quorate")
    parser.add_argument("--rate", type=int, default=1_000, help="calls per second")
    parser.add_argument("--users", type=int, default=100_000, help="users who make them")
    parser.add_argument("--turnover", type=int, default=100, help="seconds of retention and of each window; from 60")
    parser.add_argument("--turnovers", type=int, default=7, help="length of the run")
    parser.add_argument("--data-dir", help="where the nodes keep their data")
    options = parser.parse_args()
    with running(options.program, options.data_dir) as cluster:
        cluster.form(options.turnover, options.rate)
        duration = options.turnover * options.turnovers + 30
        words = f"""bench gateway --reported-cost --label-cap --statements --rate {options.rate} --users {options.users}
                    --clients {options.rate} --warm-up 1s --duration {duration}s --timeout 30s"""
        with subprocess.Popen([options.program, *words.split()], env=cluster.environment) as load:
            try:
                measure(cluster, load, options)
                return load.wait()
            finally:
                load.kill()


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"{' '.join(error.cmd)}: {error.stderr}")
