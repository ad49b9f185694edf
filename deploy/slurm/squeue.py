"""Reads and changes Slurm's jobs through its commands. Knows nothing of the ledger."""

import os
import re
import subprocess
import time
from collections import Counter
from dataclasses import dataclass
from decimal import Decimal

from allocation import NODE_FORMAT, SIZE_FIELDS, NodeType, reported_size, upper_bound

# A held job has this much added to its begin time, as in job_submit.lua.
CENTURY = 36525 * 24 * 3600
SHAPE = ["Account", "Partition", "tres-alloc", "tres-per-job", "tres-per-node", "tres-per-task"]
FIELDS = [
    *SHAPE,
    *SIZE_FIELDS,
    *["JobID", "JobArrayID", "State", "UserName", "PriorityLong", "EligibleTime", "Dependency"],
    *["Requeue", "BatchFlag", "admin_comment"],
]
# Slurm calls a job that is requeued and held by these names.
PENDING = {"PENDING", "REQUEUED", "REQUEUE_HOLD", "SPECIAL_EXIT", "RESV_DEL_HOLD"}


class SlurmError(Exception):
    """A command of Slurm failed."""


def run(*command: str) -> str:
    # A variable such as SQUEUE_USERS would hide jobs, whose holds would then be released.
    env = {name: value for name, value in os.environ.items() if not name.startswith(("SQUEUE_", "SINFO_"))}
    env |= {"SLURM_TIME_FORMAT": "%s", "SLURM_BITSTR_LEN": "0", "TZ": "UTC"}
    result = subprocess.run(command, env=env, capture_output=True, text=True, errors="replace", check=False)
    if result.returncode:
        raise SlurmError(f"{' '.join(command[:3])}: {(result.stderr or result.stdout).strip()}")
    return result.stdout


@dataclass
class Job:
    """A job such as 7, a task of an array such as 7_1, or a component of a heterogeneous job such as 7+1."""

    id: str
    fields: dict[str, str]
    amounts: dict[str, Decimal]

    @property
    def has_started(self) -> bool:
        return self.fields["State"] not in PENDING

    @property
    def begin_time(self) -> int:
        return int(self.fields["EligibleTime"] or 0)

    @property
    def is_held(self) -> bool:
        return self.begin_time >= CENTURY

    @property
    def is_eligible(self) -> bool:
        """Nothing but the quota keeps the scheduler from considering the job."""
        is_due = self.begin_time % CENTURY <= time.time()
        return is_due and self.fields["PriorityLong"] != "0" and not self.fields["Dependency"]

    @property
    def shape(self) -> str:
        return " ".join(filter(None, (self.fields[name] for name in SHAPE)))

    def hold(self) -> None:
        if not self.is_held:
            # The plugin reserves a begin time of exactly CENTURY for itself.
            self.update("held", CENTURY + max(self.begin_time, 1))

    def release(self) -> None:
        if self.is_held:
            self.update(f"granted {self.shape}", max(self.begin_time - CENTURY, 1))

    def update(self, comment: str, begin_time: int) -> None:
        start = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(begin_time)) if begin_time > time.time() else "now"
        run("scontrol", "update", f"JobId={self.id}", f"AdminComment=quorate: {comment}", f"StartTime={start}")

    def explain(self, reason: str) -> None:
        comment = " ".join(reason[:500].split())
        if self.fields["admin_comment"] != f"quorate: {comment}":
            self.update(comment, CENTURY + max(self.begin_time % CENTURY, 1))

    def evict(self) -> None:
        if self.fields["State"] != "COMPLETING":
            can_requeue = self.fields["Requeue"] != "0" and self.fields["BatchFlag"] != "0"
            run(*(["scontrol", "requeue"] if can_requeue else ["scancel"]), self.id.split("+")[0])


def read_config() -> dict[str, str]:
    return dict(re.findall(r"(?m)^(\w+) += (.*)$", run("scontrol", "show", "config")))


def cluster_name() -> str:
    config = read_config()
    if os.geteuid() != 0 and not config["SlurmUser"].endswith(f"({os.geteuid()})"):
        raise SlurmError(f"run as root or as {config['SlurmUser']}: other users cannot see and change every job")
    return config["ClusterName"]


def read_throttle(job_id: str) -> int:
    """The N of --array=…%N of a task's array, or 0."""
    array, _, task = job_id.partition("_")
    records = run("scontrol", "--all", "show", "job", array) if task else ""
    found = re.search(r"(?m)^JobId=\d+ ArrayJobId=\d+ ArrayTaskId=\S+ ArrayTaskThrottle=(\d+)", records)
    return int(found[1]) if found else 0


def list_jobs(array_depth: int | None) -> list[Job]:
    """Unfinished jobs, oldest first. Of the tasks that still share their array's record, the first `array_depth`."""
    select_parameters = read_config().get("SelectTypeParameters", "")
    sinfo = run("sinfo", "--all", "-he", f"--format={NODE_FORMAT}")
    node_types = [NodeType(line, select_parameters) for line in sinfo.splitlines()]
    # Users choose some of the fields, so they must not be able to guess the separator.
    separator = f"@{os.urandom(8).hex()}@"
    layout = ",".join(f"{name}:0{separator}" for name in FIELDS)
    # Without --array, squeue merges pending tasks into their array's row, which hides their own fields.
    output = run("squeue", "--all", "--array", "--local", "--noheader", "--noconvert", f"--Format={layout}")
    values = ["" if value in ("N/A", "(null)") else value for value in re.split(f"{separator}\n?", output)]
    if values.pop() or len(values) % len(FIELDS):
        raise SlurmError(f"squeue: unexpected output: {output[:200]}")
    jobs = []
    by_record: Counter[str] = Counter()
    for start in range(0, len(values), len(FIELDS)):
        fields = dict(zip(FIELDS, values[start : start + len(FIELDS)]))
        by_record[fields["JobID"]] += 1
        if array_depth is None or by_record[fields["JobID"]] <= array_depth:
            size = upper_bound(fields, node_types) if fields["State"] in PENDING else reported_size(fields)
            jobs.append(Job(fields["JobArrayID"], fields, size.amounts()))
    return sorted(jobs, key=lambda job: [int(number) for number in re.findall(r"\d+", job.id)])
