"""Calls the ledger through the command line. Knows nothing of Slurm."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections import defaultdict
from contextlib import suppress
from decimal import Decimal
from functools import cache
from math import inf
from typing import Any

# Amounts by SCOPE:RESOURCE.
Lines = dict[str, Decimal]
Hold = dict[str, Any]

USAGE_ERROR = 2
TEN_YEARS_SECONDS = 3650 * 24 * 3600


class Outage(Exception):
    """No node answered. A command may still have taken effect, which the next pass sees."""


class LedgerError(Exception):
    """The command line failed for another reason, such as a bad token or backpressure."""


class Rejection(LedgerError):
    """The request is malformed, or the ledger has decided against it."""

    def __init__(self, message: str, details: Any = None) -> None:
        super().__init__(message)
        self.details = details or {}
        self.rules = {blocking["rule"] for blocking in self.details.get("denied", {}).get("blocking", [])}


# Every rejection is an event in the ledger, so a rejected request is not repeated until this is cleared.
rejections: dict[object, Rejection] = {}


def ledger(*arguments: str | int, stdin: str = "", identity: object = None) -> Any:
    """The last answer. Requests with the same `identity` share a rejection."""
    if identity in rejections:
        raise rejections[identity].with_traceback(None)
    command = ["quorate", "--output=json", f"--timeout={os.environ['TIMEOUT']}", *map(str, arguments)]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    answers = [json.loads(line) for line in result.stdout.split("\n") if line] or [{}]
    if not result.returncode:
        return answers[-1]
    error = next((answer for answer in answers if answer.get("rejection")), answers[-1].get("error", {}))
    message = error.get("message") or result.stderr.strip()
    if error.get("rejection") or result.returncode == USAGE_ERROR:
        rejection = Rejection(message, error.get("rejection"))
        if identity:
            rejections[identity] = rejection
        raise rejection
    raise Outage(message) if error.get("outage") else LedgerError(message)


def list_holds(prefix: str, *filters: str) -> dict[str, list[Hold]]:
    holds = defaultdict(list)
    for hold in ledger("hold", "list", "--include-waiters", *filters, "--", os.environ["SCOPE"])["holds"]:
        if hold["job"].startswith(prefix):
            holds[hold["job"]].append(hold)
    return holds


@cache
def has_quotas() -> bool:
    """The list has the quotas at and below SCOPE, and the standing those above it."""
    reads = ("quota", "list", "--limit=1"), ("usage", "view")
    try:
        return any(ledger(*read, "--", os.environ["SCOPE"])["quotas"] for read in reads)
    except Outage:
        # Cached too, or each job would wait for the timeout.
        return False


def get_hold(hold_id: int) -> Hold:
    return dict(ledger("hold", "get", hold_id)["hold"])


def try_release(hold: Hold, *flags: str) -> bool:
    """False if the hold has closed or changed, as when the epilog has just replaced it."""
    try:
        ledger("release", hold["hold_id"], *flags)
    except Rejection as error:
        if flags or "hold_closed" in error.details:
            return False
        raise
    return True


def held_lines(hold: Hold) -> Lines:
    return {
        f"{line['scope']}:{line['resource']}": Decimal(line["held"]) + Decimal(line["used"]) for line in hold["lines"]
    }


def offers(hold: Hold) -> list[Lines]:
    """The lines of a grant, or of each alternative of a waiter."""
    return [held_lines(it) for it in is_waiting(hold) and hold.get("alternatives") or [hold]]


def covers(hold: Hold, lines: Lines) -> bool:
    return all(held_lines(hold).get(name, 0) >= amount for name, amount in lines.items())


def is_waiting(hold: Hold) -> bool:
    return bool(hold["state"] == "HOLD_STATE_WAITING")


def is_reclaimed(hold: Hold) -> bool:
    """The end of a run time has a notice too."""
    return hold.get("notice_ends_at_ms", 0) not in (0, hold.get("ends_at_ms"))


def seconds_left(hold: Hold) -> float:
    return int(hold["ends_at_ms"]) / 1000 - time.time() if hold.get("ends_at_ms") else inf


def as_arguments(lines: Lines) -> list[str]:
    return [f"{name}={amount:f}" for name, amount in lines.items()]


def is_too_long(names: tuple[str, ...], seconds: int) -> bool:
    try:
        ledger("reserve", "--check", f"--for={seconds}s", "--", *(f"{name}=1" for name in names))
    except Rejection as error:
        return bool(error.details.get("precondition_failed", {}).get("reason") == "RUN_TOO_LONG")
    return False


@cache
def read_max_run(*names: str) -> float:
    """The longest run time of these lines in seconds."""
    # Most lines have no max-run, which one dry run shows for all of them.
    if not is_too_long(names, TEN_YEARS_SECONDS):
        return inf
    with suppress(Rejection):
        if bounds := max_runs_in_standing(names):
            return min(bounds)
    # A scope that the first job will create has no standing yet, so dry runs search for its bound.
    fits, too_long = 0, TEN_YEARS_SECONDS
    while too_long - fits > 1:
        middle = (fits + too_long) // 2
        fits, too_long = (fits, middle) if is_too_long(names, middle) else (middle, too_long)
    return fits


def max_runs_in_standing(names: tuple[str, ...]) -> list[float]:
    """The standing has a max-run even if the token may not see the quota that sets it."""
    bounds: list[float] = []
    for name in names:
        scope, resource = name.rsplit(":", 1)
        standing = ledger("usage", "view", f"--resource={resource}", "--", scope)
        bounds += [int(quota["max_run_ms"]) / 1000 for quota in standing["quotas"] if quota.get("max_run_ms")]
    return bounds


def unique_key(job: str) -> str:
    """A plain key would replay the first outcome. `quorate reconcile` takes KEY#rN for KEY."""
    return f"--key={job}#r{time.time_ns()}"


def exchange(holds: list[Hold], lines: Lines, run_seconds: float, *flags: str, identity: object = None) -> Hold:
    """Atomically releases holds, and reserves one with the terms of the first. Returns the ledger's answer."""
    kept = "job", "consumer", "labels", "priority", "preemptible", "confirm_release", "defer_cost", "mode"
    request = {name: holds[0][name] for name in kept if name in holds[0]}
    request["lines"] = [
        dict(zip(("scope", "resource"), name.rsplit(":", 1)), amount=f"{amount:f}") for name, amount in lines.items()
    ]
    if run_seconds < inf:
        request["run_ms"] = round(run_seconds * 1000)
    releases = [{"release": {"hold_id": hold["hold_id"]}} for hold in holds if "hold_id" in hold]
    batch = [*releases, {"reserve": request | {"commit": True}}]
    flags = flags or (unique_key(request["job"]),)
    return dict(ledger("batch", "--atomic", "--file=-", *flags, stdin=json.dumps(batch), identity=identity))


def replace(hold: Hold, lines: Lines, run_seconds: float, force: bool) -> Hold:
    """Swaps a hold for a new one atomically, since a committed hold cannot be extended."""
    terms = hold | {"mode": "MODE_FORCE"} if force else hold
    return get_hold(exchange([terms], lines, run_seconds, identity=(hold["hold_id"], force))["reserve"]["hold_id"])
