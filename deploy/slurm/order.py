"""Keeps the pending jobs of an account in Slurm's order.

The ledger serves the waiters of a scope by arrival, so a job moves back by queueing again. Its priorities are not used,
because they preempt.
"""

import os
from collections import Counter, defaultdict
from math import inf

from allocation import Size
from demand import Gang, is_preemptible, rough_size
from ledger import Hold, Rejection, exchange, is_waiting, offers


def rank(gang: Gang) -> tuple[bool, int, float]:
    """Sorts as Slurm's scheduler does. The first component of a heterogeneous job stands for it."""
    job = gang[0]
    return not job.fields["Reservation"], -job.tier, -job.priority


def asked(hold: Hold) -> frozenset[str]:
    """Each SCOPE:RESOURCE that a hold has or waits for."""
    return frozenset(name for lines in offers(hold) for name in lines)


def shape(waiter: Hold) -> str:
    return repr((offers(waiter), waiter["preemptible"], waiter["run_ms"]))


class Places:
    """The holds of the pending jobs that outrank the next one."""

    def __init__(self) -> None:
        self.depth = int(os.environ["QUEUE_DEPTH"])
        self.counts: Counter[object] = Counter()
        self.smallest: dict[object, Size] = {}
        self.shapes: set[str] = set()
        self.newest: dict[str, int] = defaultdict(int)

    @staticmethod
    def kind(gang: Gang) -> object:
        return gang[0].fields["UserName"], gang[0].fields["Account"], is_preemptible(gang), frozenset(rough_size(gang))

    def is_too_deep(self, gang: Gang) -> bool:
        """A job that is smaller than all ahead may fit while they wait."""
        kind = self.kind(gang)
        return self.counts[kind] >= self.depth and not self.smallest[kind] - rough_size(gang)

    def is_too_early(self, waiter: Hold) -> bool:
        return any(int(waiter["hold_id"]) < self.newest[name] for name in asked(waiter))

    def add(self, gang: Gang, hold: Hold) -> None:
        kind, size = self.kind(gang), rough_size(gang)
        self.counts[kind] += 1
        self.smallest[kind] = self.smallest.get(kind, size) & size
        # Only the first of equal requests moves others back, or each new task of a long array would move them all.
        if is_waiting(hold) and shape(hold) not in self.shapes:
            self.shapes.add(shape(hold))
            for name in asked(hold):
                self.newest[name] = max(self.newest[name], int(hold["hold_id"]))


def find_room(waiter: Hold, grants: list[Hold]) -> list[Hold]:
    """The first few of `grants` in whose place the waiter would fit, or none."""
    names = asked(waiter)
    rivals = [hold for hold in grants if names & asked(hold)]
    if not rivals or not try_overtake(waiter, rivals, "--preview"):
        return []
    counts = (count for count in range(1, len(rivals)) if try_overtake(waiter, rivals[:count], "--preview"))
    return rivals[: next(counts, None)]


def try_overtake(waiter: Hold, grants: list[Hold], *flags: str) -> Hold:
    """Swaps grants for one to the waiter atomically, so that no other account gets their capacity. Empty if refused."""
    for lines in offers(waiter):
        try:
            return exchange([waiter, *grants], lines, int(waiter["run_ms"]) / 1000 or inf, *flags)
        except Rejection:
            continue
    return {}
