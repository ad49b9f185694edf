"""Queues Slurm's held jobs in the ledger, releases them when granted, and reconciles; see docs/integrations/slurm.md.

Each pass derives its actions from squeue and the ledger's holds, so it may be killed at any point. A hold is released
only after its job was seen held or gone, or has another hold. controller.sh starts it, with the settings.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from math import inf

import grant
import obstacles
import order
import prolog
import uncounted
from allocation import Unsizable
from cluster import RELEASES, Cluster, SlurmError
from demand import Gang, allocated_lines, alternatives, as_borrower, free_nodes, is_free, is_preemptible, time_limit
from ledger import (
    Hold,
    LedgerError,
    Outage,
    Rejection,
    covers,
    get_hold,
    has_quotas,
    held_lines,
    is_reclaimed,
    is_waiting,
    list_holds,
    offers,
    read_max_run,
    rejections,
    try_release,
)
from squeue import Job, list_jobs, read_throttle

RETRY_PASSES = 12

log = logging.getLogger("quorate")


def is_valid(hold: Hold, gang: Gang) -> bool:
    """The hold still answers the request of a pending job."""
    wanted = alternatives(gang)
    if is_waiting(hold):
        is_same = offers(hold) == grant.choices(gang)
    elif any(job.is_held for job in gang):
        is_same = held_lines(hold) in wanted.values()
    elif excluded := gang[0].excluded_for_type:
        is_same = any(covers(hold, lines) for kind, lines in wanted.items() if gang[0].nodes_without(kind) == excluded)
    else:
        # The grant has replaced the note of an earlier, larger allocation.
        is_same = all(covers(hold, lines) for lines in wanted.values())
    is_longer = time_limit(gang) > float(hold["labels"].get(grant.TIME_LIMIT, inf))
    return is_same and hold["preemptible"] == is_preemptible(gang) and not is_longer and not is_reclaimed(hold)


def is_held(gang: Gang) -> bool:
    return all(job.is_held for job in gang)


def is_eligible(gang: Gang) -> bool:
    return all(job.is_eligible and not job.is_stuck for job in gang)


def choose_gpu_type(gang: Gang, hold: Hold, taken: set[str]) -> str | None:
    """The type of a grant, which moves from busy nodes to free ones. None if the job must be held for that first.

    `taken` has the nodes that other jobs move to in this pass.
    """
    job, wanted = gang[0], alternatives(gang)
    granted = next((kind for kind, lines in wanted.items() if lines == held_lines(hold)), "")
    if not job.is_held:
        # Types without a resource have the same lines.
        granted = next((kind for kind in wanted if granted and job.nodes_without(kind) == job.excluded_for_type), "")
    # With these reasons, Slurm has yet to try the job.
    is_untried = not job.is_held and job.fields["Reason"] in ("None", "BeginTime")
    if not granted or is_untried or free_nodes(job, granted, set()):
        return granted
    for kind, lines in wanted.items():
        if (nodes := free_nodes(job, kind, taken)) and grant.try_swap(gang, hold, lines, "--preview"):
            taken.update(nodes)
            # Slurm could start a job that is not held on its old type.
            if not job.is_held:
                return None
            return kind if grant.try_swap(gang, hold, lines) else granted
    return granted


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
        jobs = list_jobs(Cluster(), self.depth)
        for job in jobs:
            gangs[self.prefix + job.id.split("+")[0]].append(job)
        pending = {name: gang for name, gang in gangs.items() if not any(job.has_started for job in gang)}
        # Running jobs come first, so that their capacity is not granted to others.
        for name in gangs.keys() - pending.keys():
            with self.isolated(name):
                self.count(name, gangs[name], holds[name])
        # Waiters come first, so that a cancelled job is not granted.
        for name in sorted(holds.keys() - gangs.keys(), key=lambda name: not is_waiting(holds[name][0])):
            with self.isolated(name):
                self.release(holds[name])
        obstacles.annotate(jobs)
        queue = dict(sorted(pending.items(), key=lambda item: order.rank(item[1])))
        by_array = Counter(gang[0].id.split("_")[0] for name, gang in gangs.items() if holds[name])
        if kept := self.line_up(queue, holds, by_array):
            self.hand_over(queue, self.overtake(queue, self.read_again(kept)))

    def line_up(self, queue: dict[str, Gang], holds: dict[str, list[Hold]], by_array: Counter[str]) -> dict[str, Hold]:
        """Queues pending jobs in their order, and returns their holds. A job that needs none gets an empty hold."""
        kept: dict[str, Hold] = {}
        places, throttles, refused = order.Places(), dict[str, int](), set[object]()
        for name, gang in queue.items():
            with self.isolated(name):
                if all(job.is_eligible for job in gang) and is_free(gang):
                    self.release(holds[name])
                    kept[name] = {}
                    continue
                hold, array = self.review(gang, holds[name]), gang[0].id.split("_")[0]
                is_too_deep = places.is_too_deep(gang)
                is_misplaced = hold and is_waiting(hold) and (is_too_deep or places.is_too_early(hold))
                # The waiter may have been granted since it was read.
                if hold and is_misplaced and try_release(hold, f"--if-unchanged={hold['revision']}"):
                    hold = None
                    by_array[array] -= 1
                    if is_too_deep:
                        gang[0].hold()
                if not hold and not is_too_deep and is_held(gang) and is_eligible(gang):
                    if array not in throttles:
                        # After a failure, the array waits for the next pass.
                        throttles[array] = 0
                        throttles[array] = read_throttle(gang[0].id) or sys.maxsize
                    if by_array[array] < throttles[array]:
                        if (hold := self.enqueue(name, gang)) or self.borrow(name, gang, None, refused):
                            by_array[array] += 1
                        else:
                            # Its other tasks would be rejected too.
                            throttles[array] = 0
                if hold and not (is_waiting(hold) and self.borrow(name, gang, hold, refused)):
                    places.add(gang, hold)
                    kept[name] = hold
        return kept

    def borrow(self, name: str, gang: Gang, waiter: Hold | None, refused: set[object]) -> bool:
        """Narrows a job without a firm grant to its preemptible partitions if it can start there, and queues it anew.

        The next pass hands it over, since Slurm may size it differently there. `refused` has the requests that cannot.
        """
        borrower, request = as_borrower(gang), tuple(map(obstacles.request, gang))
        if not borrower or request in refused:
            return False
        with self.isolated(name), suppress(Rejection, Unsizable):
            if all(map(obstacles.is_startable, borrower)) and grant.can_borrow(name, borrower, waiter):
                for job in borrower:
                    job.set(f"Partition={job.fields['Partition']}")
                self.release([waiter] if waiter else [])
                self.enqueue(name, borrower)
                return True
        refused.add(request)
        return False

    def read_again(self, kept: dict[str, Hold]) -> dict[str, Hold]:
        """The releases of this pass may have granted waiters."""
        if not any(hold and is_waiting(hold) for hold in kept.values()):
            return kept
        live = {hold["hold_id"]: hold for holds in list_holds(self.prefix).values() for hold in holds}
        return {name: it and live[it["hold_id"]] for name, it in kept.items() if not it or it["hold_id"] in live}

    def overtake(self, queue: dict[str, Gang], kept: dict[str, Hold]) -> dict[str, Hold]:
        """Gives waiters the grants of the pending jobs that they outrank. Returns the holds of all other jobs."""
        # The lowest rank is first.
        grants = {name: hold for name, hold in reversed(kept.items()) if hold and not is_waiting(hold)}
        refused: set[str] = set()
        for name, hold in list(kept.items()):
            grants.pop(name, None)
            if not grants or not hold or not is_waiting(hold) or order.shape(hold) in refused:
                continue
            with self.isolated(name):
                if not (room := order.find_room(hold, list(grants.values()))):
                    refused.add(order.shape(hold))
                    continue
                losers = [queue[it["job"]] for it in room]
                for it in room:
                    del grants[it["job"]], kept[it["job"]]
                for job in (job for gang in losers for job in gang):
                    job.hold()
                # Slurm could have started a job that was not held, so the next pass decides on it.
                if all(map(is_held, losers)) and (answer := order.try_overtake(hold, room)):
                    kept[name] = get_hold(answer["reserve"]["hold_id"])
                    log.info("%s: took the room of %s", name, ", ".join(it["job"] for it in room))
        return kept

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

    def review(self, gang: Gang, holds: list[Hold]) -> Hold | None:
        """Returns the valid hold of a pending job, and releases the others. Holds the job if it has no grant."""
        if is_held(gang) and not holds:
            return None
        try:
            valid = next((hold for hold in holds if is_eligible(gang) and is_valid(hold, gang)), None)
            kept = grant.extend(gang, valid, force=False) if valid and not is_waiting(valid) else valid
        except (Rejection, Unsizable):
            valid = kept = None
        if not kept or (is_waiting(kept) and not is_held(gang)):
            for job in gang:
                job.hold()
            if not is_held(gang):
                return None
        self.release([hold for hold in holds if hold is not valid])
        return kept

    def hand_over(self, queue: dict[str, Gang], kept: dict[str, Hold]) -> None:
        """Lets Slurm schedule the jobs that have their grants, in their order."""
        taken: set[str] = set()
        for name, hold in kept.items():
            gang = queue[name]
            with self.isolated(name):
                if hold and is_waiting(hold):
                    for job in gang:
                        job.hold(f"waiting as hold {hold['hold_id']}")
                    continue
                if (gpu_type := choose_gpu_type(gang, hold, taken) if hold else "") is None:
                    gang[0].hold()
                    continue
                for job in gang:
                    job.release(gpu_type)
                uncounted.warn([job for job in gang if job.is_held], gpu_type)

    def enqueue(self, name: str, gang: Gang) -> Hold | None:
        try:
            hold = grant.request(name, gang)
        except Unsizable as error:
            uncounted.log_once(name, f"cannot size the job: {error}")
            gang[0].hold(f"cannot size the job: {error}")
            return None
        except Rejection as error:
            gang[0].hold(uncounted.explain_missing_quotas(name, error) or str(error))
            return None
        log.info("%s: reserved hold %s", name, hold["hold_id"])
        return hold

    def release(self, holds: list[Hold]) -> None:
        for hold in holds:
            if try_release(hold):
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
        for job in list_jobs(Cluster(), inf):
            with self.isolated(job.id):
                # This takes its GPU type away.
                if not job.has_started and not job.is_held and job.excluded_for_type:
                    job.hold()
        self.release_jobs(list_jobs(Cluster(), inf))
        for holds in list_holds(self.prefix).values():
            self.release(holds)


def main() -> bool:
    parser = argparse.ArgumentParser(prog="controller.sh", description="Puts Slurm's jobs under quotas.")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--once", action="store_true", help="make one pass, and exit with 1 if any of it failed")
    mode.add_argument("--uninstall", action="store_true", help="release every job in Slurm, and its hold in the ledger")
    mode.add_argument("--prolog", action="store_true", help="check the allocation of a job, as prolog.sh does")
    mode.add_argument("--epilog", action="store_true", help="stop the cost of a job, as epilog.sh does")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    if arguments.prolog:
        return not prolog.may_run()
    if arguments.epilog:
        prolog.stop_cost()
        return False
    cluster = Cluster()
    controller = Controller(cluster.prefix)
    if arguments.uninstall:
        controller.uninstall()
        return controller.has_failed
    if cluster.release not in RELEASES:
        log.warning("Slurm %s may be miscounted: the supported releases are %s", cluster.release, ", ".join(RELEASES))
    if not prolog.is_installed(cluster, "Prolog"):
        log.warning("no PrologSlurmctld names Quorate's prolog.sh, so an allocation above its estimate can exceed a limit")
    if not prolog.is_installed(cluster, "Epilog"):
        log.warning("no EpilogSlurmctld names Quorate's epilog.sh, so a job pays until the first pass after its end")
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
