"""Measures what one load generator cannot, on three secured nodes. Run it with scripts/clients/python.sh --bench.

Usage: benchmark.py PROGRAM [python] [neighbor] [watchers]
"""

import asyncio
import json
import os
import random
import subprocess
import sys
import time
from collections.abc import AsyncIterable, Callable
from contextlib import AsyncExitStack, ExitStack
from typing import Any

from cluster import Cluster
from quorate import AsyncClient, Line

SECONDS, TASKS, USERS, MODELS, WATCHERS = 8, 64, 10_000, 20, 1_000
WATCHERS_PER_KEY = 250


class Site:
    """A cluster, and its clients."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        formed: dict[str, Any] = cluster.form()
        self.ca: str = formed["ca"]
        # The leader first, as for the load generator.
        self.endpoints: list[str] = sorted(formed["grpc"], key=formed["grpc"][formed["leader"] - 1].__ne__)

    def token(self, name: str, role: str, scope: str = "/") -> str:
        key = self.cluster.run("auth", "key", "create", name, "--role", role, "--scope", scope)
        return str(json.loads(key)["token"])

    def client(self, token: str) -> AsyncClient:
        return AsyncClient(self.endpoints, token=token, ca=self.ca)

    def bench(self, *arguments: str) -> dict[str, Any]:
        report: dict[str, Any] = json.loads(self.cluster.run("bench", *arguments))
        return report


async def gateway_calls(client: AsyncClient, tree: str, end: float) -> int:
    """Makes the calls of `quorate bench gateway` until a time, and counts them."""
    calls = 0
    while time.monotonic() < end:
        user, prompt = f"{tree}/user{random.randrange(USERS)}", random.randint(100, 4000)
        tokens, labels = Line(user, "bench_input", prompt), {"model": f"model-{random.randrange(MODELS)}"}
        async with client.hold(tokens, Line(user, "bench_output", 4096), ttl=600, labels=labels) as call:
            await call.commit(tokens, Line(user, "bench_output", random.randint(1, 1000)), actual=True)
        calls += 1
    return calls


def python(site: Site) -> str:
    tree = site.bench("gateway", "--users", str(USERS), "--count", "1")["facts"]["tree"]

    async def measure() -> tuple[float, float]:
        async with site.client(site.token("python", "gateway", tree)) as client:
            start, cpu = time.monotonic(), time.process_time()
            calls = sum(await asyncio.gather(*(gateway_calls(client, tree, start + SECONDS) for _ in range(TASKS))))
            return calls / (time.monotonic() - start), (time.process_time() - cpu) / calls

    rate, cpu = asyncio.run(measure())
    return f"{rate:,.0f} gateway calls/s from {TASKS} tasks, {cpu * 1e6:,.0f} µs of the client's CPU each"


def neighbor(site: Site) -> str:
    def median() -> float:
        report = site.bench("unary", "--clients", "1", "--rate", "20", "--duration", f"{SECONDS}s", "--ttl", "1s")
        return float(report["latency_ms"]["p50"])

    idle = median()
    command = [site.cluster.program, "bench", "batch", "--realistic", "--size=5000", "--clients=2", "--ttl=5s"]
    command += [f"--duration={2 * SECONDS}s", "--output=json", f"--endpoints={','.join(site.endpoints)}"]
    credentials = {"QUORATE_TOKEN": site.token("flood", "admin"), "QUORATE_CA_CERT": site.ca}
    with subprocess.Popen(command, env=os.environ | credentials, stdout=subprocess.PIPE) as flood:
        beside = median()
        rate = json.loads(flood.communicate()[0])["throughput_per_second"]
    return f"median {beside:.1f} ms beside {rate:,.0f} commands/s in batches, {idle:.1f} ms idle: {beside / idle:.1f}x"


def watchers(site: Site) -> str:
    def cpu() -> float:
        report = site.bench("gateway", "--users", "1000", "--rate", "1000", "--duration", f"{SECONDS}s")
        return float(report["figures"]["node_cpu_per_operation_us"])

    async def follow(watch: AsyncIterable[object]) -> None:
        async for event in watch:
            raise RuntimeError(f"a quiet scope has the event {event}")

    async def watched() -> float:
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as group:
            tasks = []
            for first in range(0, WATCHERS, WATCHERS_PER_KEY):
                client = await stack.enter_async_context(site.client(site.token(f"watcher{first}", "auditor")))
                for number in range(first, first + WATCHERS_PER_KEY):
                    watch = await stack.enter_async_context(client.watch(scope=f"quiet{number}"))
                    tasks.append(group.create_task(follow(watch)))
            result = await asyncio.to_thread(cpu)
            for task in tasks:
                task.cancel()
        return result

    alone, beside = cpu(), asyncio.run(watched())
    return f"{beside:.0f} µs a call beside {WATCHERS:,} quiet watchers, {alone:.0f} µs without: {beside / alone:.1f}x"


ROWS: dict[str, Callable[[Site], str]] = {row.__name__: row for row in (python, neighbor, watchers)}


def main(program: str, *names: str) -> None:
    if not set(names) <= ROWS.keys():
        sys.exit(__doc__)
    for name in names or ROWS:
        with ExitStack() as stack:
            print(f"{name}: {ROWS[name](Site(Cluster(program, stack)))}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
