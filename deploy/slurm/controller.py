"""Queues Slurm's held jobs in the ledger, releases them when granted, and reconciles; see docs/slurm.md.

Each pass derives its actions from squeue and the ledger's holds, so it may be killed at any point. A hold is released
only after its job was seen held or gone, or has another hold. controller.sh starts it, with the settings.
"""

import argparse
import json
import logging
import os
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from typing import Any

from squeue import Job, SlurmError, cluster_name, list_jobs, read_throttle

# Amounts by SCOPE:RESOURCE.
Lines = dict[str, Decimal]
Hold = dict[str, Any]
# The components of a heterogeneous job, or any other job alone.
Gang = list[Job]

# Every rejection is an event in the ledger, so a rejected request is repeated only after this many passes.
RETRY_PASSES = 12
USAGE_ERROR = 2

log = logging.getLogger("quorate")


class Outage(Exception):
    """No node answered. A command may still have taken effect, which the next pass sees."""


class LedgerError(Exception):
    """The command line failed for another reason, such as a bad token or backpressure."""


class Rejection(LedgerError):
    """The request is malformed, or the ledger has decided against it."""


def ledger(*arguments: str | int) -> Any:
    command = ["quorate", "--output=json", f"--timeout={os.environ['TIMEOUT']}", *map(str, arguments)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    answer = json.loads(result.stdout or "{}")
    if result.returncode:
        error = answer.get("error", {})
        message = error.get("message") or result.stderr.strip()
        if error.get("rejection") or result.returncode == USAGE_ERROR:
            raise Rejection(message)
        raise Outage(message) if error.get("outage") else LedgerError(message)
    return answer


def held_lines(hold: Hold) -> Lines:
    return {
        f"{line['scope']}:{line['resource']}": Decimal(line["held"]) + Decimal(line["used"]) for line in hold["lines"]
    }


def needed_lines(gang: Gang) -> Lines:
    lines: Lines = defaultdict(Decimal)
    for job in gang:
        scope = f"{os.environ['SCOPE']}/{job.fields['Account']}".rstrip("/")
        for resource, amount in job.amounts.items():
            if amount and resource in os.environ["RESOURCES"].split():
                lines[f"{scope}:{resource}"] += amount
    return dict(lines)


def as_arguments(lines: Lines) -> list[str]:
    return ["--", *(f"{name}={amount:f}" for name, amount in lines.items())]


def is_preemptible(gang: Gang) -> bool:
    partitions = {name for job in gang for name in job.fields["Partition"].split(",")}
    return partitions <= set(os.environ["PREEMPTIBLE"].split())


def is_waiting(hold: Hold) -> bool:
    return bool(hold["state"] == "HOLD_STATE_WAITING")


class Controller:
    def __init__(self, cluster: str) -> None:
        self.prefix = f"slurm/{cluster}/"
        self.depth = int(os.environ["QUEUE_DEPTH"])
        self.passes = 0
        self.has_failed = False
        self.rejections: dict[tuple[str, ...], str] = {}

    @contextmanager
    def isolated(self, name: str) -> Iterator[None]:
        """Keeps the failure of one job from stopping the pass."""
        try:
            yield
        except (LedgerError, SlurmError) as error:
            self.has_failed = True
            log.error("%s: %s", name, error)

    def reconcile(self) -> None:
        self.passes += 1
        if self.passes % RETRY_PASSES == 0:
            self.rejections.clear()
        holds = self.list_holds()
        gangs: dict[str, Gang] = defaultdict(list)
        for job in list_jobs(self.depth):
            gangs[self.prefix + job.id.split("+")[0]].append(job)
        pending = {name: gang for name, gang in gangs.items() if not any(job.has_started for job in gang)}
        # Running jobs come first, so that their room is not granted to others.
        for name in gangs.keys() - pending.keys():
            with self.isolated(name):
                self.count(name, gangs[name], holds[name])
        # Waiters come first, so that a cancelled job is not granted.
        for name in sorted(holds.keys() - gangs.keys(), key=lambda name: not is_waiting(holds[name][0])):
            with self.isolated(name):
                self.release(holds[name])

        by_user = Counter(gang[0].fields["UserName"] for name, gang in pending.items() if holds[name])
        by_array = Counter(gang[0].id.split("_")[0] for name, gang in gangs.items() if holds[name])
        throttles: dict[str, int] = {}
        for name, gang in pending.items():
            user, array = gang[0].fields["UserName"], gang[0].id.split("_")[0]
            with self.isolated(name):
                if not self.admit(gang, holds[name]) or by_user[user] >= self.depth:
                    continue
                if array not in throttles:
                    # After a failure, the array waits for the next pass.
                    throttles[array] = 0
                    throttles[array] = read_throttle(gang[0].id) or sys.maxsize
                if by_array[array] < throttles[array]:
                    if self.enqueue(name, gang):
                        by_user[user] += 1
                        by_array[array] += 1
                    else:
                        # Its other tasks would be rejected too.
                        throttles[array] = 0

    def list_holds(self) -> dict[str, list[Hold]]:
        holds = defaultdict(list)
        for hold in ledger("hold", "list", "--include-waiters", "--", os.environ["SCOPE"])["holds"]:
            if hold["job"].startswith(self.prefix):
                holds[hold["job"]].append(hold)
        return holds

    def count(self, name: str, gang: Gang, holds: list[Hold]) -> None:
        """Makes the ledger match the allocation of a job that has started."""
        lines = needed_lines(gang)
        granted = [hold for hold in holds if not is_waiting(hold)]
        for hold in granted:
            if hold.get("defer_cost"):
                ledger("hold", "start-cost", hold["hold_id"])
            if hold.get("overdue"):
                log.info("%s: evict", name)
                gang[0].evict()
        # A new hold would escape the notice.
        if any(hold.get("notice_ends_at_ms") for hold in granted):
            return
        covering = (hold for hold in granted if all(held_lines(hold).get(key, 0) >= lines[key] for key in lines))
        kept = next(covering, None) if lines else None
        if kept and held_lines(kept) != lines:
            ledger("resize", kept["hold_id"], *as_arguments(dict.fromkeys(held_lines(kept), Decimal()) | lines))
        elif lines and not kept:
            self.reserve(name, gang, "--force")
            log.warning("%s: counted by force", name)
        self.release([hold for hold in holds if hold is not kept])

    def admit(self, gang: Gang, holds: list[Hold]) -> bool:
        """Lets Slurm schedule a pending job exactly if it has its grant. Returns whether it has yet to ask for one."""
        lines, is_eligible = needed_lines(gang), all(job.is_eligible for job in gang)

        def is_valid(hold: Hold) -> bool:
            is_same = held_lines(hold) == lines and hold.get("preemptible", False) == is_preemptible(gang)
            return is_eligible and is_same and not hold.get("notice_ends_at_ms")

        kept = next(filter(is_valid, holds), None)
        if (kept and not is_waiting(kept)) or (is_eligible and not lines):
            for job in gang:
                job.release()
        elif not all(job.is_held for job in gang):
            for job in gang:
                job.hold()
            return False
        elif holds:
            gang[0].explain(f"waiting as hold {kept['hold_id']}" if kept else "held")
        self.release([hold for hold in holds if hold is not kept])
        return is_eligible and bool(lines) and not kept

    def enqueue(self, name: str, gang: Gang) -> bool:
        try:
            hold_id = self.reserve(name, gang, "--wait=7d", "--no-block", "--defer-cost")
        except Rejection as error:
            gang[0].explain(str(error))
            return False
        log.info("%s: reserved hold %s", name, hold_id)
        self.admit(gang, [ledger("hold", "get", hold_id)["hold"]])
        return True

    def reserve(self, name: str, gang: Gang, *flags: str) -> int:
        if is_preemptible(gang):
            flags += ("--preemptible", "--confirm-release")
        request = (*flags, *as_arguments(needed_lines(gang)))
        if request not in self.rejections:
            # A plain key would replay the first outcome. `quorate reconcile` takes KEY#rN for KEY.
            tags = [f"--key={name}#r{time.time_ns()}", f"--job={name}", f"--consumer={gang[0].fields['UserName']}"]
            try:
                return int(ledger("reserve", "--commit", *tags, *request)["hold_id"])
            except Rejection as error:
                self.rejections[request] = str(error)
        raise Rejection(self.rejections[request])

    def release(self, holds: list[Hold]) -> None:
        for hold in holds:
            ledger("release", hold["hold_id"])
            log.info("%s: released hold %s", hold["job"], hold["hold_id"])

    def release_jobs(self, jobs: list[Job]) -> None:
        for job in jobs:
            with self.isolated(job.id):
                job.release()

    def run_pass(self) -> None:
        with self.isolated("reconcile"):
            try:
                self.reconcile()
            except Outage as error:
                self.has_failed = True
                log.error("the ledger does not answer, and FAIL is %s: %s", os.environ["FAIL"], error)
                if os.environ["FAIL"] == "open":
                    self.release_jobs([job for job in list_jobs(self.depth) if job.is_eligible])

    def uninstall(self) -> None:
        self.release_jobs(list_jobs(None))
        for holds in self.list_holds().values():
            self.release(holds)


def main() -> bool:
    parser = argparse.ArgumentParser(prog="controller.sh", description="Puts Slurm's jobs under quotas.")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--once", action="store_true", help="make one pass, and exit with 1 if any of it failed")
    mode.add_argument("--uninstall", action="store_true", help="release every job in Slurm, and its hold in the ledger")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    controller = Controller(cluster_name())
    if arguments.uninstall:
        controller.uninstall()
        return controller.has_failed
    while True:
        controller.run_pass()
        if arguments.once:
            return controller.has_failed
        time.sleep(int(os.environ["INTERVAL"].removesuffix("s")))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (LedgerError, OSError, Outage, SlurmError) as failure:
        sys.exit(f"quorate controller: {failure}")
