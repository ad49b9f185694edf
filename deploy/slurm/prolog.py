"""Checks the allocation of a job against the ledger, after Slurm has chosen it and before the job runs."""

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
from ledger import LedgerError, Outage, Rejection, list_holds
from squeue import list_jobs

log = logging.getLogger("quorate")


def is_installed(cluster: Cluster) -> bool:
    """A PrologSlurmctld is prolog.sh, or has its full path outside a comment."""
    paths = list(cluster.prologs)
    for script in cluster.prologs:
        with suppress(OSError):
            code = re.sub(r"(?<!\S)#.*", "", Path(script).read_text(errors="replace"))
            paths += re.findall(r"/[\w./+@-]+", code)
    return os.path.realpath(Path(__file__).with_name("prolog.sh")) in map(os.path.realpath, paths)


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


def may_run() -> bool:
    """Waits for a decision, because a failure would cancel a job that cannot be requeued."""
    env = os.environ
    if env.get("SLURM_SCRIPT_CONTEXT") != "prolog_slurmctld":
        sys.exit("prolog.sh is for PrologSlurmctld")
    job_id = env.get("SLURM_HET_JOB_ID") or env["SLURM_JOB_ID"]
    if "SLURM_ARRAY_TASK_ID" in env:
        job_id = f"{env['SLURM_ARRAY_JOB_ID']}_{env['SLURM_ARRAY_TASK_ID']}"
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
