"""Finds the pending jobs that Slurm would not start, and when to try them again. Knows nothing of the ledger.

Slurm forgets its reason once a job is held, so the reason is kept as a note at the start of the job's comment. A note
lasts until the fingerprint of its causes, in brackets, changes.
"""

import re
import time
from contextlib import suppress
from math import inf
from zlib import crc32

from allocation import Estimate, Unsizable, reported_size
from cluster import count_seconds, expand, format_time, number
from squeue import REQUEST, Job

STUCK = "Slurm cannot start it: "
NOTE = re.compile(rf"quorate: ((?:allocated |{STUCK})[^;\[]*?)(?: \[(\w+)\])?(?:;|$)")
# Reasons that only a change of the job or of a limit lifts.
LIMITS = re.compile(
    r"Partition(Config|Inactive|NodeLimit|TimeLimit)|MaxMemPerLimit|Invalid(Account|QOS)|(Account|QOS)NotAllowed"
    r"|(Assoc|QOS)Max\w+Per(Job|Node)(Limit)?|QOSMin\w+"
)
# Reasons that the end of a rival lifts: another job of the user, or one with a licence.
RIVALRY = re.compile(r"Licenses|AssocMaxJobsLimit|QOSMax\w+PerUser(Limit)?")
# Reasons that a change of nodes, partitions or reservations lifts. Slurm also gives some for nodes that are only busy.
CLOSURE = re.compile(r"ReqNodeNotAvail|Reservation\b|PartitionDown|Nodes required for job are DOWN")
# A job that Slurm expects to start this soon keeps its capacity.
IMMINENT_SECONDS = 600


def annotate(jobs: list[Job]) -> None:
    """Sets the `note` and `is_stuck` of the pending jobs."""
    running = [job for job in jobs if job.is_active]
    pending = [job for job in jobs if not job.has_started]
    for job in pending:
        if not job.is_held and (reason := find_obstacle(job, running)):
            job.note = f"{STUCK}{reason} [{fingerprint(job, STUCK + reason, running)}]"
        elif found := NOTE.match(job.fields["admin_comment"]):
            current = fingerprint(job, found[1], running)
            job.note = f"{found[1]} [{current}]" if found[2] in (None, current) else ""
        job.is_stuck = job.note.startswith(STUCK)
    # Otherwise each task of a stuck array would take the capacity in turn.
    stuck = {request(job): job for job in pending if job.is_stuck}
    for job in pending:
        if job.is_held and not job.is_stuck and (twin := stuck.get(request(job))):
            job.is_stuck = hidden_request(job) == hidden_request(twin)


def request(job: Job) -> tuple[str, ...]:
    return tuple(job.fields[name] for name in (*REQUEST, "UserName", "Licenses"))


def hidden_request(job: Job) -> tuple[str, float]:
    return job.excluded, job.shortest_time


def find_obstacle(job: Job, running: list[Job]) -> str:
    """Slurm's reason for a job that it was given, if the job should give its capacity back."""
    reason = job.fields["Reason"]
    # Slurm gives the reason of one partition, and another may still start the job.
    is_final = len(job.partitions) == 1
    if RIVALRY.fullmatch(reason):
        return reason if rivals(job, reason, running) and (is_final or not reason.startswith("QOS")) else ""
    if LIMITS.fullmatch(reason):
        return reason if is_final or is_shut_out(job) else ""
    start = number(job.fields["StartTime"]) or inf
    if (found := CLOSURE.match(reason)) and start > time.time() + IMMINENT_SECONDS and is_shut_out(job):
        return found[0] + (f" until {format_time(start)}Z" if start < inf else "")
    return ""


def rivals(job: Job, reason: str, running: list[Job]) -> list[str]:
    if reason == "Licenses":
        return [other.id for other in running if licences(other) & licences(job)]
    return [other.id for other in running if other.fields["UserName"] == job.fields["UserName"]]


def licences(job: Job) -> set[str]:
    return set(re.findall(r"([^,;|:*]+)(?:[:*]\d+)?", job.fields["Licenses"]))


def is_shut_out(job: Job) -> bool:
    """No partition would start the job, even if all other jobs ended."""
    lost, fitting = job.lost_nodes, set()
    if job.awaits_reservation or lost & expand(job.fields["ReqNodes"]):
        return True
    with suppress(Unsizable):
        fitting = Estimate(job).fitting_partitions(without=lost)
    return all(
        refuses(job.cluster.partitions.get(name, {}), job) or (name not in fitting and lost & job.cluster.hosts(name))
        for name in job.partitions
    )


def is_startable(job: Job) -> bool:
    """A partition has enough usable nodes, and would start the job once they are free."""
    return bool(Estimate(job).fitting_partitions(without=job.lost_nodes)) and not is_shut_out(job)


def open_partitions(estimate: Estimate) -> list[str]:
    """Those that have enough usable nodes for a job, and do not refuse it."""
    job = estimate.job
    fitting = estimate.fitting_partitions(without=job.lost_nodes)
    return [name for name in sorted(fitting) if not refuses(job.cluster.partitions.get(name, {}), job)]


def refuses(partition: dict[str, str], job: Job) -> bool:
    most = min(number(partition.get(name, "")) or inf for name in ("MaxNodes", "TotalNodes"))
    is_too_long = count_seconds(partition.get("MaxTime", "")) < job.shortest_time < inf
    return is_too_long or reported_size(job)["node"] > most or partition.get("State") in ("DOWN", "INACTIVE")


def fingerprint(job: Job, note: str, running: list[Job]) -> str:
    facts: list[object] = [job.fields[name] for name in REQUEST]
    if note.startswith(STUCK):
        reason, _, until = note.removeprefix(STUCK).partition(" until ")
        facts += [job.fields["Licenses"], *hidden_request(job), *map(job.cluster.partitions.get, job.partitions)]
        if CLOSURE.match(reason):
            facts += [sorted(job.lost_nodes), job.awaits_reservation, until < format_time(time.time())]
        elif not reason.endswith(("TimeLimit", "NodeLimit", "Inactive")):
            # The cause may be in the accounting database, so the job is tried every hour.
            facts.append(time.time() // 3600)
        if RIVALRY.fullmatch(reason):
            facts += rivals(job, reason, running)
    return f"{crc32(repr(facts).encode()):08x}"
