"""The scripts of slurmctld. The prolog checks a job's allocation and starts its cost, and the epilog stops the cost."""

import logging
import os
import re
import sys
import time
from contextlib import suppress
from math import inf
from pathlib import Path

import grant
import uncounted
from cluster import Cluster, SlurmError
from demand import allocated_lines, note_refusal
from ledger import LedgerError, Outage, Rejection, list_holds, try_release
from squeue import list_jobs

log = logging.getLogger("quorate")


def is_installed(cluster: Cluster, kind: str) -> bool:
    """For the kind Prolog: a PrologSlurmctld is prolog.sh, or has its full path outside a comment."""
    paths = [path for it, path in cluster.scripts if it == kind]
    for script in list(paths):
        with suppress(OSError):
            code = re.sub(r"(?<!\S)#.*", "", Path(script).read_text(errors="replace"))
            paths += re.findall(r"/[\w./+@-]+", code)
    return os.path.realpath(Path(__file__).with_name(f"{kind.lower()}.sh")) in map(os.path.realpath, paths)


def check(job_id: str) -> bool:
    cluster = Cluster()
    name, gang = cluster.prefix + job_id, list_jobs(cluster, inf, f"--jobs={job_id}")
    if not any(job.has_started for job in gang):
        return False
    try:
        if allocated_lines(gang):
            grant.settle(name, gang, list_holds(name, f"--job={name}")[name], force=False)
    except Rejection as error:
        # The controller, or the prolog of another component, has just replaced the hold.
        if "hold_closed" in error.details:
            raise
        for job in gang:
            note_refusal(job, uncounted.explain_missing_quotas(name, error) or str(error))
        return False
    uncounted.warn(gang)
    return True


def read_job_id(kind: str) -> str:
    env = os.environ
    if env.get("SLURM_SCRIPT_CONTEXT") != f"{kind.lower()}_slurmctld":
        sys.exit(f"{kind.lower()}.sh is for {kind}Slurmctld")
    if "SLURM_ARRAY_TASK_ID" in env:
        return f"{env['SLURM_ARRAY_JOB_ID']}_{env['SLURM_ARRAY_TASK_ID']}"
    return env.get("SLURM_HET_JOB_ID") or env["SLURM_JOB_ID"]


def stop_cost() -> None:
    """Tries once, since the job is COMPLETING meanwhile. The controller releases the capacity."""
    job_id, cluster = read_job_id("Epilog"), Cluster()
    name = cluster.prefix + job_id
    # Each component of a heterogeneous job has its own epilog.
    if any(job.is_active for job in list_jobs(cluster, inf, f"--jobs={job_id}")):
        return
    for hold in list_holds(name, f"--job={name}")[name]:
        try:
            grant.stop_cost(hold, force=False)
        except Rejection:
            try_release(hold)


def may_run() -> bool:
    """Waits for a decision, because a failure would cancel a job that cannot be requeued."""
    env, job_id = os.environ, read_job_id("Prolog")
    parent = os.getppid()
    while os.getppid() == parent:
        try:
            return check(job_id)
        except (LedgerError, Outage, SlurmError) as error:
            if isinstance(error, Outage) and env["FAIL"] == "open":
                return True
            log.error("job %s: %s", job_id, error)
        time.sleep(int(env["INTERVAL"].removesuffix("s")))
    return False
