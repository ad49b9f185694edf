"""Reads and changes Slurm's jobs through its commands. Knows nothing of the ledger."""

import os
import re
import time
from collections import Counter
from dataclasses import dataclass
from functools import lru_cache
from math import ceil, inf

from cluster import Cluster, NodeType, SlurmError, count_seconds, expand, format_time, number, run

# A held job has this much added to its begin time, as in job_submit.lua.
CENTURY = 36525 * 24 * 3600
SHAPE = ["Account", "Partition", "tres-alloc", "tres-per-job", "tres-per-node", "tres-per-task"]
GRES_FIELDS = ["tres-per-job", "tres-per-node", "tres-per-socket", "tres-per-task"]
PLACEMENT = ["Feature", "ReqNodes", "Reservation"]
REQUEST = [
    *SHAPE,
    *PLACEMENT,
    *["MaxNodes", "MinCpus", "MinMemory", "NumTasks", "NTPerCore", "NTPerNode", "NTPerSocket", "OverSubscribe"],
    *["Threads", "CoreSpec", "cpus-per-task", "cpus-per-tres", "mem-per-tres", "tres-per-socket", "TimeLimit", "QOS"],
]
FIELDS = [
    *REQUEST,
    *["JobID", "JobArrayID", "State", "UserName", "PriorityLong", "EligibleTime", "Dependency", "Reason"],
    *["Requeue", "BatchFlag", "admin_comment", "SubmitTime", "TimeUsed", "NumNodes"],
    *["StartTime", "AccrueTime", "Licenses"],
]
DETAILS = "JOB_GRES|NtasksPerTRES|MinMemoryCPU|ExcNodeList|TimeMin"
# Slurm calls a job that is requeued by these names.
PENDING = {"PENDING", "REQUEUED", "REQUEUE_HOLD", "SPECIAL_EXIT", "RESV_DEL_HOLD", "EXPEDITING"}
# Encloses the controller's part of ExcNodeList. Slurm keeps the text of the list, and skips its empty names.
FENCE = ",,,"
FENCED = re.compile(rf"{FENCE}([^,]+(?:,[^,]+)*){FENCE}")


@lru_cache(maxsize=2**16)
def read_details(job_id: str, has_started: bool, _version: tuple[object, ...]) -> list[tuple[str, str]]:
    """One job at a time: scontrol quotes nothing, so in a list a job's name could pass for another job's record."""
    details = re.findall(rf"(?<!\S)({DETAILS})=(\S*)", run("scontrol", "--all", "--details", "show", "job", job_id))
    # An exception is not cached, so the next call asks again.
    if has_started and "JOB_GRES" not in dict(details):
        raise SlurmError(f"scontrol shows no allocation of job {job_id}")
    return details


@dataclass
class Job:
    """A job such as 7, a task of an array such as 7_1, or a component of a heterogeneous job such as 7+1."""

    id: str
    fields: dict[str, str]
    cluster: Cluster
    # Changed to bypass the cache of details.
    generation: int = 0
    # The result of the last attempt to start the job, and whether an obstacle remains; see obstacles.py.
    note: str = ""
    is_stuck: bool = False

    def details(self, name: str) -> list[str]:
        """The values of a field that only scontrol shows."""
        names = [*REQUEST, "SubmitTime", "EligibleTime", "admin_comment"]
        # Some changes of a pending job do not show in squeue, so its details expire.
        version = (self.generation, self.has_started or time.time() // 300, *map(self.fields.get, names))
        return [value for key, value in read_details(self.id, self.has_started, version) if key == name]

    @property
    def partitions(self) -> list[str]:
        return self.fields["Partition"].split(",")

    @property
    def node_types(self) -> list[NodeType]:
        return [node for node in self.cluster.node_types if node.partition in self.partitions]

    @property
    def tier(self) -> int:
        return max(number(self.cluster.partitions.get(name, {}).get("PriorityTier", "")) for name in self.partitions)

    @property
    def priority(self) -> float:
        """With the age that Slurm would count if the job had never been held."""
        config, priority = self.cluster.config, number(self.fields["PriorityLong"])
        if not (weight := number(config.get("PriorityWeightAge", ""))):
            return priority
        most = count_seconds(config.get("PriorityMaxAge", "")) or inf
        eligible = max(number(self.fields["SubmitTime"]), self.begin_time % CENTURY)
        age, counted = (
            min(max(self.cluster.read_at - since, 0), most)
            for since in (eligible, number(self.fields["AccrueTime"]) or inf)
        )
        return priority + weight * max(age - counted, 0) / most

    @property
    def awaits_reservation(self) -> bool:
        active = {it["ReservationName"] for it in self.cluster.reservations if it.get("State") == "ACTIVE"}
        return bool(self.fields["Reservation"]) and active.isdisjoint(self.fields["Reservation"].split(","))

    @property
    def reserved_nodes(self) -> frozenset[str]:
        """Those to which its reservations confine it. Empty if it may run elsewhere."""
        nodes: frozenset[str] = frozenset()
        for name in filter(None, self.fields["Reservation"].split(",")):
            found = next((it for it in self.cluster.reservations if it["ReservationName"] == name), {})
            if "Nodes" not in found or {"FLEX", "ANY_NODES"} & set(found.get("Flags", "").split(",")):
                return frozenset()
            nodes |= expand(found["Nodes"])
        return nodes

    @property
    def lost_nodes(self) -> frozenset[str]:
        """The nodes of its partitions that are unusable, or reserved for others before the job would end."""
        lost, now = self.cluster.unusable_nodes, self.cluster.read_at
        for it in self.cluster.reservations:
            # A reservation of single cores leaves the rest of its nodes.
            if it["ReservationName"] in self.fields["Reservation"].split(",") or "CoreIDs" in it:
                continue
            if now < number(it.get("EndTime", "")) and number(it.get("StartTime", "")) < now + self.shortest_time:
                lost |= expand(it.get("Nodes", ""))
        return lost and lost & frozenset().union(*map(self.cluster.hosts, self.partitions))

    @property
    def is_exclusive(self) -> bool:
        if "Exclusive" in self.fields:
            return self.fields["Exclusive"] in ("NODE", "TOPO")
        return self.fields["OverSubscribe"] in ("NO", "TOPO")

    @property
    def expected_nodes(self) -> int:
        """The top of a range, or else the result of Slurm's trial placement."""
        # From 26.05 on, a job without --nodes has its number of tasks as the top.
        is_implicit = self.cluster.release >= "26.05" and self.fields["MaxNodes"] == self.fields["NumTasks"]
        return number(self.fields["NumNodes" if is_implicit else "MaxNodes"])

    @property
    def time_limit(self) -> float:
        # The backfill scheduler turns UNLIMITED into a year.
        seconds = count_seconds(self.fields["TimeLimit"])
        return seconds if seconds < 365 * 24 * 3600 else inf

    @property
    def shortest_time(self) -> float:
        """The backfill scheduler may lower the time limit to --time-min."""
        return min([self.time_limit, *map(count_seconds, self.details("TimeMin"))])

    @property
    def has_default_time(self) -> bool:
        """Slurm shows a job without --time with the limit that a partition would give it."""
        partitions = (self.cluster.partitions.get(name, {}) for name in self.partitions)
        return any(count_seconds(it.get("DefaultTime") or it.get("MaxTime", "")) == self.time_limit for it in partitions)

    @property
    def time_used(self) -> float:
        # With a skewed clock, squeue shows INVALID.
        seconds = count_seconds(self.fields["TimeUsed"])
        return seconds if self.has_started and seconds < inf else 0

    @property
    def has_started(self) -> bool:
        return self.fields["State"] not in PENDING

    @property
    def is_active(self) -> bool:
        return self.has_started and self.fields["State"] != "COMPLETING"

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

    def hold(self, reason: str = "held") -> None:
        comment = (self.note and f"{self.note}; ") + " ".join(reason[:500].split())
        if not self.is_held or self.fields["admin_comment"] != f"quorate: {comment}":
            # The plugin reserves a begin time of exactly CENTURY for itself.
            self.update(comment, CENTURY + max(self.begin_time % CENTURY, 1), *self.confine_to(""))

    def release(self, gpu_type: str = "") -> None:
        if self.is_held:
            exclusions = self.confine_to(gpu_type)
            # Slurm would otherwise count the job's age, and so its priority, from the delayed begin time.
            self.update(f"granted {self.shape}", max(self.begin_time - CENTURY, 1), "ResetAccrueTime", *exclusions)

    def update(self, comment: str, begin_time: int, *values: str) -> None:
        start = format_time(begin_time) if begin_time > time.time() else "now"
        self.set(f"AdminComment=quorate: {comment}", f"StartTime={start}", *values)

    def add_comments(self, texts: list[str]) -> None:
        comment = self.fields["admin_comment"]
        if new := [text for text in texts if text not in comment]:
            self.set(f"AdminComment={'; '.join(filter(None, [comment, *new]))}")

    def set(self, *values: str) -> None:
        run("scontrol", "update", f"JobId={self.id}", *values)

    @property
    def all_excluded(self) -> str:
        found = self.details("ExcNodeList")
        return found[0] if len(found) == 1 and found != ["(null)"] else ""

    @property
    def excluded(self) -> str:
        """The nodes that its owner excludes."""
        return ",".join(filter(None, FENCED.sub(",", self.all_excluded).split(",")))

    @property
    def excluded_for_type(self) -> str:
        return ",".join(FENCED.findall(self.all_excluded))

    def nodes_without(self, gpu_type: str) -> str:
        others = (node.hostlist for node in self.node_types if gpu_type and gpu_type not in node.gpus)
        return ",".join(filter(None, others))

    def confine_to(self, gpu_type: str) -> list[str]:
        """The update that excludes the other nodes, since Slurm cannot add a type to a request. "" is any type."""
        others = self.nodes_without(gpu_type)
        if not others and not self.excluded_for_type:
            return []
        # The owner may have changed the list while the job waited.
        self.generation = time.time_ns()
        return [f"ExcNodeList={self.excluded}{others and FENCE + others + FENCE}"]

    def limit_time(self, seconds: float) -> None:
        if seconds < self.time_limit:
            self.set(f"TimeLimit={ceil(seconds / 60)}")

    def evict(self, may_requeue: bool = True) -> None:
        if self.fields["State"] != "COMPLETING":
            can_requeue = may_requeue and self.fields["Requeue"] != "0" and self.fields["BatchFlag"] != "0"
            run(*(["scontrol", "requeue"] if can_requeue else ["scancel"]), self.id.split("+")[0])


def read_throttle(job_id: str) -> int:
    """The N of --array=…%N of a task's array, or 0."""
    array, _, task = job_id.partition("_")
    records = run("scontrol", "--all", "show", "job", array) if task else ""
    found = re.search(r"(?m)^JobId=\d+ ArrayJobId=\d+ ArrayTaskId=\S+ ArrayTaskThrottle=(\d+)", records)
    return int(found[1]) if found else 0


def list_jobs(cluster: Cluster, array_depth: float, *filters: str) -> list[Job]:
    """Unfinished jobs, oldest first. Of the tasks that still share their array's record, the first `array_depth`."""
    # From 26.05 on, OverSubscribe is NO for ordinary jobs too.
    names = [*FIELDS, "Exclusive"] if cluster.release >= "26.05" else FIELDS
    # Users choose some of the fields, so they must not be able to guess the separator.
    separator = f"@{os.urandom(8).hex()}@"
    layout = ",".join(f"{name}:0{separator}" for name in names)
    # Without --array, squeue merges pending tasks into their array's row, which hides their own fields.
    output = run("squeue", "--all", "--array", "--local", "--noheader", "--noconvert", *filters, f"--Format={layout}")
    values = ["" if value in ("N/A", "(null)") else value for value in re.split(f"{separator}\n?", output)]
    if values.pop() or len(values) % len(names):
        raise SlurmError(f"squeue: unexpected output: {output[:200]}")
    jobs = []
    by_record: Counter[str] = Counter()
    for start in range(0, len(values), len(names)):
        fields = dict(zip(names, values[start : start + len(names)]))
        by_record[fields["JobID"]] += 1
        if by_record[fields["JobID"]] <= array_depth:
            jobs.append(Job(fields["JobArrayID"], fields, cluster))
    return sorted(jobs, key=lambda job: [int(number) for number in re.findall(r"\d+", job.id)])
