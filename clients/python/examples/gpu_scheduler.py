"""Runs jobs as their team's GPU quota allows. Any number of schedulers can share the quota.

    python gpu_scheduler.py acme/ml '4:python train.py' '2:python evaluate.py'

Reads QUORATE_ENDPOINTS, QUORATE_TOKEN and QUORATE_CA_CERT.
"""

import argparse
import asyncio
import os
import shlex
import sys

from quorate import AsyncClient, AsyncHold, Line, QuorateError

GPUS = "concurrent_gpus"
WAIT_SECONDS = 24 * 3600


async def supervise(hold: AsyncHold, command: str) -> int:
    """Kills the job if its hold is lost: the GPUs may be somebody else's by then."""
    process = await asyncio.create_subprocess_exec(*shlex.split(command))
    try:
        ends = [asyncio.create_task(process.wait()), asyncio.create_task(hold.wait_lost())]
        await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
    finally:
        if process.returncode is None:
            process.kill()
        code = await process.wait()
    return code


async def schedule(client: AsyncClient, name: str, gpus: Line, command: str) -> int:
    async with client.hold(gpus, ttl=30, wait=WAIT_SECONDS, job=name) as hold:
        print(f"{name}: started", flush=True)
        return await supervise(hold, command)


async def report(client: AsyncClient, name: str, scope: str, job: str) -> bool:
    count, _, command = job.partition(":")
    try:
        code = await schedule(client, name, Line(scope, GPUS, count), command)
    except (QuorateError, OSError) as error:
        print(f"{name}: {error}", flush=True)
        return False
    print(f"{name}: exited with {code}", flush=True)
    return code == 0


async def main() -> int:
    parser = argparse.ArgumentParser(description="Runs jobs as a GPU quota allows.")
    parser.add_argument("scope")
    parser.add_argument("jobs", nargs="+", metavar="GPUS:COMMAND")
    arguments = parser.parse_args()
    if not all(job.partition(":")[2].strip() for job in arguments.jobs):
        parser.error("a job is GPUS:COMMAND")
    token, ca = os.getenv("QUORATE_TOKEN"), os.getenv("QUORATE_CA_CERT")
    async with AsyncClient(os.environ["QUORATE_ENDPOINTS"], token=token, ca=ca, actor="gpu-scheduler") as client:
        jobs = (report(client, f"job-{n}", arguments.scope, job) for n, job in enumerate(arguments.jobs, 1))
        return 0 if all(await asyncio.gather(*jobs)) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
