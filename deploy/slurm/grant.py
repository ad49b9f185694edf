"""Reserves the hold of a job, and keeps it as large as the allocation and longer than the run."""

from __future__ import annotations

import logging
from contextlib import suppress
from decimal import Decimal
from math import inf

from cluster import SlurmError
from demand import Gang, allocated_lines, alternatives, is_preemptible, time_limit
from ledger import (
    Hold,
    Lines,
    Rejection,
    as_arguments,
    covers,
    exchange,
    get_hold,
    held_lines,
    is_reclaimed,
    is_waiting,
    ledger,
    read_max_run,
    replace,
    seconds_left,
    unique_key,
)

# Added to a run time: one half for Slurm to start the job, and the other to stop it.
MARGIN_SECONDS = 600
# The label of a hold with the time limit that it was admitted for, in seconds.
TIME_LIMIT = "slurm_time_limit"
# The label of a hold with the max-run that it was admitted under, in seconds. An adopted job has none.
MAX_RUN = "slurm_max_run"

log = logging.getLogger("quorate")


def max_run(lines: Lines) -> float:
    return read_max_run(*sorted(lines))


def time_left(gang: Gang, most: float = inf) -> float:
    return max(0, *(min(job.time_limit, most) - job.time_used for job in gang))


def run_time(gang: Gang, lines: Lines) -> float:
    most = max_run(lines)
    return min(time_left(gang, most) + MARGIN_SECONDS, most)


def choices(gang: Gang) -> list[Lines]:
    """The alternatives for which a pending job may wait."""
    wanted, limit = list(alternatives(gang).values()), time_limit(gang)
    # A requeued job has the max-run as its limit, rounded up to minutes.
    allowed = [lines for lines in wanted if limit == inf or limit < max_run(lines) + 60]
    if not allowed:
        # The prolog lowers the limit to the max-run.
        limit = max(0 if job.has_default_time else job.shortest_time for job in gang)
        allowed = [lines for lines in wanted if limit < max_run(lines) + 60]
    if not allowed:
        most = max(map(max_run, wanted))
        raise Rejection(f"its time limit of {limit / 60:g} min exceeds the quota's max-run of {most / 60:g} min")
    return [lines for index, lines in enumerate(allowed) if lines not in allowed[:index]]


def request(name: str, gang: Gang) -> Hold:
    """Queues a pending job."""
    return reserve(name, gang, choices(gang), "--wait=7d", "--no-block")


def can_borrow(name: str, gang: Gang, waiter: Hold | None) -> bool:
    """A preemptible job would be granted at once, in place of its waiter."""
    terms = (waiter or {"job": name}) | {"preemptible": True, "confirm_release": True, "defer_cost": True}
    for lines in choices(gang):
        with suppress(Rejection):
            exchange([terms], lines, run_time(gang, lines) if time_limit(gang) < inf else inf, "--preview")
            return True
    return False


def try_swap(gang: Gang, hold: Hold, lines: Lines, *flags: str) -> bool:
    """Swaps the grant of a pending job for another of its choices, if that is granted at once."""
    with suppress(Rejection):
        if lines in choices(gang):
            exchange([hold], lines, run_time(gang, lines) if time_limit(gang) < inf else inf, *flags)
            return True
    return False


def reserve(name: str, gang: Gang, wanted: list[Lines], *flags: str) -> Hold:
    if is_preemptible(gang):
        flags += ("--preemptible", "--confirm-release")
    if time_limit(gang) < inf and (seconds := min(run_time(gang, lines) for lines in wanted)) < inf:
        flags += (f"--for={round(seconds * 1000)}ms", f"--label={TIME_LIMIT}={time_limit(gang)}")
    if "--force" not in flags and (most := min(map(max_run, wanted))) < inf:
        flags += (f"--label={MAX_RUN}={most}",)
    flags += (*(f"--or={','.join(as_arguments(lines))}" for lines in wanted[1:]), "--", *as_arguments(wanted[0]))
    tags = [unique_key(name), f"--job={name}", f"--consumer={gang[0].fields['UserName']}"]
    return get_hold(ledger("reserve", "--commit", "--defer-cost", *tags, *flags, identity=flags)["hold_id"])


def extend(gang: Gang, hold: Hold, force: bool) -> Hold:
    """Replaces a hold that would end too soon, as after a late start or a suspension."""
    # A new hold would escape the notice.
    if is_reclaimed(hold) or seconds_left(hold) >= time_left(gang) + MARGIN_SECONDS / 2:
        return hold
    seconds = run_time(gang, held_lines(hold))
    if seconds_left(hold) >= seconds - min(seconds, MARGIN_SECONDS) / 2:
        return hold
    enforce_max_run(gang, hold, is_starting=False)
    return renew(hold, seconds, force)


def renew(hold: Hold, seconds: float, force: bool) -> Hold:
    lines = held_lines(hold)
    try:
        return replace(hold, lines, seconds, force=False)
    except Rejection as error:
        # The job has had its turn, so it does not yield to later waiters.
        if not error.rules or not (force or error.rules <= {"RULE_EARMARKED", "RULE_RATE"}):
            raise
        return replace(hold, lines, seconds, force=True)


def stop_cost(hold: Hold, force: bool) -> None:
    """Swaps a hold for one that keeps its capacity and its end, and costs nothing."""
    # A new hold would escape the notice.
    if not hold["defer_cost"] and not is_reclaimed(hold):
        renew(hold | {"defer_cost": True}, max(seconds_left(hold), 1), force)


def enforce_max_run(gang: Gang, hold: Hold, is_starting: bool) -> None:
    """A job that already runs gets no shorter bound than it was admitted under."""
    most, used = max_run(held_lines(hold)), max(job.time_used for job in gang)
    bound = most if is_starting else max(most, float(hold["labels"].get(MAX_RUN, inf)))
    if most <= used < bound:
        log.warning("job %s: past the max-run, but left running because it started without that bound", gang[0].id)
    if used >= bound:
        log.info("job %s: past the max-run", gang[0].id)
        gang[0].evict(may_requeue=False)
        return
    for job in gang:
        # Slurm refuses a limit below --time-min. Such a job is cancelled above.
        with suppress(SlurmError):
            if job.has_started:
                job.limit_time(bound)


def resize(name: str, gang: Gang, hold: Hold, lines: Lines, force: bool) -> Hold:
    if held_lines(hold) == lines or (force and is_reclaimed(hold)):
        return hold
    try:
        if lines.keys() - held_lines(hold).keys():
            # A new hold would escape the notice.
            if is_reclaimed(hold):
                raise Rejection(f"hold {hold['hold_id']} is being reclaimed, and cannot grow")
            return replace(hold, lines, run_time(gang, lines), force=False)
        ledger("resize", hold["hold_id"], "--", *as_arguments(dict.fromkeys(held_lines(hold), Decimal()) | lines))
        return get_hold(hold["hold_id"])
    except Rejection:
        if not force:
            raise
        log.warning("%s: counted by force", name)
        return replace(hold, lines, run_time(gang, lines), force=True)


def settle(name: str, gang: Gang, holds: list[Hold], force: bool) -> list[Hold]:
    """Gives a job that has started one hold of its allocation, or raises Rejection. Returns its other holds."""
    lines = allocated_lines(gang)
    if not lines:
        return holds
    granted = [hold for hold in holds if not is_waiting(hold)]
    kept = max(granted, key=lambda hold: covers(hold, lines), default=None)
    if kept:
        hold = extend(gang, resize(name, gang, kept, lines, force), force)
    elif force:
        hold = reserve(name, gang, [lines], "--force")
        log.warning("%s: counted by force", name)
    else:
        hold = reserve(name, gang, [lines])
    # Slurm's elapsed time leaves out a suspension.
    if all(job.fields["State"] == "SUSPENDED" for job in gang):
        stop_cost(hold, force)
    elif hold["defer_cost"]:
        if seconds_left(hold) < inf:
            enforce_max_run(gang, hold, is_starting=not force)
        ledger("hold", "start-cost", hold["hold_id"])
    return [hold for hold in holds if hold is not kept]
