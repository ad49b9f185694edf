"""Queues Slurm's held jobs in the ledger, releases them when granted, and reconciles; see docs/integrations/slurm.md.

Each pass derives its actions from squeue and the ledger's holds, so it may be killed at any point. A hold is released
only after its job was seen held or gone, or has another hold. controller.sh starts it, with the settings.
"""

import argparse
import logging
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf

import grant
import prolog
import uncounted
from allocation import Unsizable
from cluster import RELEASES, Cluster, SlurmError
from demand import Gang, allocated_lines, alternatives, is_free, is_preemptible, time_limit
from ledger import (
    Hold,
    LedgerError,
    Outage,
    Rejection,
    covers,
    has_quotas,
    held_lines,
    is_reclaimed,
    is_waiting,
    ledger,
    list_holds,
    read_max_run,
    rejections,
)
from squeue import Job, list_jobs, read_throttle

RETRY_PASSES = 12

log = logging.getLogger("quorate")


def is_valid(hold: Hold, gang: Gang) -> bool:
    """The hold still answers the request of a pending job."""
    wanted = list(alternatives(gang).values())
    if is_waiting(hold):
        is_same = all(held_lines(it) in wanted for it in hold.get("alternatives") or [hold])
    elif any(job.is_held for job in gang):
        is_same = held_lines(hold) in wanted
    else:
        # The grant has replaced the note of an earlier, larger allocation.
        is_same = all(covers(hold, lines) for lines in wanted)
    is_longer = time_limit(gang) > float(hold["labels"].get(grant.TIME_LIMIT, inf))
    return is_same and hold["preemptible"] == is_preemptible(gang) and not is_longer and not is_reclaimed(hold)


class Controller:
    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.depth = int(os.environ["QUEUE_DEPTH"])
        self.passes = 0
        self.has_failed = False

    @contextmanager
    def isolated(self, name: str) -> Iterator[None]:
        """Keeps the failure of one job from stopping the pass."""
        try:
            yield
        except (LedgerError, SlurmError) as error:
            self.has_failed = True
            if not uncounted.explain_missing_quotas(name, error):
                log.error("%s: %s", name, error)

    def reconcile(self) -> None:
        self.passes += 1
        if self.passes % RETRY_PASSES == 0:
            rejections.clear()
            has_quotas.cache_clear()
        read_max_run.cache_clear()
        holds = list_holds(self.prefix)
        gangs: dict[str, Gang] = defaultdict(list)
        for job in list_jobs(Cluster(), self.depth):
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

    def count(self, name: str, gang: Gang, holds: list[Hold]) -> None:
        """Makes the ledger match the allocation of a job that has started."""
        granted = [hold for hold in holds if not is_waiting(hold)]
        states = {job.fields["State"] for job in gang}
        if any(hold["overdue"] and is_reclaimed(hold) for hold in granted):
            log.info("%s: evict", name)
            gang[0].evict()
        # Force would admit an allocation that the prolog has yet to check, or has refused.
        if states == {"COMPLETING"} or "CONFIGURING" in states and "PrologSlurmctld" in gang[0].cluster.config:
            for hold in granted:
                grant.extend(gang, hold, force=True)
            return
        lines = allocated_lines(gang)
        if lines and [held_lines(hold) for hold in holds] != [lines]:
            # The prolog may have changed them since the start of this pass.
            holds = list_holds(name, f"--job={name}")[name]
        uncounted.warn(gang)
        try:
            self.release(grant.settle(name, gang, holds, force=True))
        except Rejection as error:
            if text := uncounted.explain_missing_quotas(name, error):
                gang[0].add_comments([f"quorate: {text}"])
            raise

    def admit(self, gang: Gang, holds: list[Hold]) -> bool:
        """Lets Slurm schedule a pending job exactly if it has its grant. Returns whether it has yet to ask for one."""
        is_eligible, is_held = all(job.is_eligible for job in gang), all(job.is_held for job in gang)
        if is_eligible and is_free(gang):
            self.release_jobs(gang)
            uncounted.warn([job for job in gang if job.is_held])
            self.release(holds)
            return False
        if is_held and not holds:
            return is_eligible
        try:
            kept = next((hold for hold in holds if is_eligible and is_valid(hold, gang)), None)
            if kept and not is_waiting(kept):
                grant.extend(gang, kept, force=False)
        except (Rejection, Unsizable):
            kept = None
        if kept and not is_waiting(kept):
            self.hand_over(gang, kept)
        else:
            for job in gang:
                job.hold(f"waiting as hold {kept['hold_id']}" if kept else "held")
            if not is_held:
                return False
        self.release([hold for hold in holds if hold is not kept])
        return is_eligible and not kept

    def hand_over(self, gang: Gang, hold: Hold) -> None:
        gpu_type = next((kind for kind, lines in alternatives(gang).items() if lines == held_lines(hold)), "")
        if gpu_type:
            gang[0].set_gpu_type(gpu_type)
        for job in gang:
            job.release()
        uncounted.warn([job for job in gang if job.is_held], gpu_type)

    def enqueue(self, name: str, gang: Gang) -> bool:
        try:
            hold = grant.request(name, gang)
        except Unsizable as error:
            uncounted.log_once(name, f"cannot size the job: {error}")
            gang[0].hold(f"cannot size the job: {error}")
            return False
        except Rejection as error:
            gang[0].hold(uncounted.explain_missing_quotas(name, error) or str(error))
            return False
        log.info("%s: reserved hold %s", name, hold["hold_id"])
        self.admit(gang, [hold])
        return True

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
                    self.release_jobs([job for job in list_jobs(Cluster(), self.depth) if job.is_eligible])

    def uninstall(self) -> None:
        self.release_jobs(list_jobs(Cluster(), inf))
        for holds in list_holds(self.prefix).values():
            self.release(holds)


def main() -> bool:
    parser = argparse.ArgumentParser(prog="controller.sh", description="Puts Slurm's jobs under quotas.")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--once", action="store_true", help="make one pass, and exit with 1 if any of it failed")
    mode.add_argument("--uninstall", action="store_true", help="release every job in Slurm, and its hold in the ledger")
    mode.add_argument("--prolog", action="store_true", help="check the allocation of a job, as prolog.sh does")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    if arguments.prolog:
        return not prolog.may_run()
    cluster = Cluster()
    controller = Controller(cluster.prefix)
    if arguments.uninstall:
        controller.uninstall()
        return controller.has_failed
    if cluster.release not in RELEASES:
        log.warning("Slurm %s may be miscounted: the supported releases are %s", cluster.release, ", ".join(RELEASES))
    if not prolog.is_installed(cluster):
        log.warning("no PrologSlurmctld names Quorate's prolog.sh, so an allocation above its estimate can exceed a limit")
    uncounted.warn_of_absent_devices(cluster)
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
