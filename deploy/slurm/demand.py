"""Turns the size of a job into lines for the ledger, as the settings say."""

import os
import re
from collections import Counter, defaultdict
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

from allocation import Estimate, Size, Unsizable, allocated, gpu_size, reported_size
from cluster import OTHER_GRES, SHARES, count_gpus, count_other_gres, read_gres
from ledger import Lines
from obstacles import open_partitions
from squeue import GRES_FIELDS, PLACEMENT, Job

# The components of a heterogeneous job, or any other job alone.
Gang = list[Job]

MAX_ALTERNATIVES = 8
# A GRES under which a site offers GPUs or their partitions beside `gpu`, such as amdgpu or mig.
OTHER_GPU = re.compile(r"gpu|^mig", re.IGNORECASE)
STANDARD = {"node": "instances", "cpu": "vcpus", "gpu": "concurrent_gpus", "mem": "memory_gb"}
GPU_TYPES = dict(pair.split("=") for pair in os.environ["GPU_TYPES"].split())
GRES = dict(pair.split("=") for pair in os.environ["GRES"].split())
IGNORE_GRES = os.environ["IGNORE_GRES"].split()
RESOURCES = {name: resource for name, resource in STANDARD.items() if resource in os.environ["RESOURCES"].split()}
RESOURCES |= {f"gpu:{kind}": resource for kind, resource in GPU_TYPES.items()}
RESOURCES |= {name if name == "gpu" else OTHER_GRES + name: resource for name, resource in GRES.items()}


def as_lines(gang: Gang, sizes: list[Size]) -> Lines:
    lines: Lines = defaultdict(Decimal)
    for job, size in zip(gang, sizes):
        scope = f"{os.environ['SCOPE']}/{job.fields['Account']}".rstrip("/")
        for name, resource in RESOURCES.items():
            if size[name]:
                lines[f"{scope}:{resource}"] += Decimal(size[name]) / (10**9 if name == "mem" else 1)
    return dict(lines)


def allocated_lines(gang: Gang) -> Lines:
    return as_lines(gang, [allocated(job) if job.has_started else Counter() for job in gang])


def alternatives(gang: Gang) -> dict[str, Lines]:
    """The lines of a pending job for each GPU type that it can be given, or under "" for the job as it is."""
    lines = as_lines(gang, [estimated(job) for job in gang])
    if GPU_TYPES and len(gang) == 1:
        choices = {kind: as_lines(gang, [size]) for kind, size in gpu_choices(gang[0]).items()}
        if all(choices.values()) and any(choice != lines for choice in choices.values()):
            return dict(list(choices.items())[:MAX_ALTERNATIVES])
    return {"": lines}


def requested_gres(gang: Gang) -> str:
    return ",".join(job.fields[name] for job in gang for name in GRES_FIELDS)


def estimated(job: Job) -> Size:
    for name, _, _ in read_gres(requested_gres([job])):
        is_gpu = name in SHARES or (name != "gpu" and OTHER_GPU.search(name))
        if is_gpu and name not in (*GRES, *IGNORE_GRES) and (GPU_TYPES or "gpu" in RESOURCES):
            problem = "shards and MPS are not whole GPUs" if name in SHARES else f"{name} would escape the GPU quota"
            raise Unsizable(f"{problem}. In slurm.env, put {name}=RESOURCE in GRES, or {name} in IGNORE_GRES")
    return Estimate(job).size() | refused(job)


def refused(job: Job, gpu_type: str = "") -> Size:
    """The allocation that the prolog refused. With `gpu_type`, all its GPUs are of that type."""
    size: Size = Counter({name: int(amount) for name, amount in re.findall(r"(\S+)=(\d+)", job.note)})
    if gpu_type:
        typed = sum(size.pop(name) for name in list(size) if name.startswith("gpu:"))
        size[f"gpu:{gpu_type}"] = max(size["gpu"], typed)
    return size


def note_refusal(job: Job, reason: str) -> None:
    """Makes the job ask for its present allocation when it queues again."""
    amounts = " ".join(f"{name}={amount}" for name, amount in allocated(job).items() if name in RESOURCES)
    job.set(f"AdminComment=quorate: allocated {amounts}; {' '.join(reason[:500].split())}")


def gpu_choices(job: Job) -> dict[str, Size]:
    estimate = Estimate(job)
    # A type could contradict the job's own choice of nodes.
    is_placed = any(job.fields[name] for name in PLACEMENT)
    kinds = {kind for node in estimate.node_types for kind in node.gpus}
    is_mixed = "" in kinds or any(len(node.gpus) != 1 for node in estimate.node_types)
    if estimate.named or not estimate.size()["gpu"] or is_placed or is_mixed:
        return {}
    typed = {kind: Estimate(job, kind) for kind in [*GPU_TYPES, *sorted(kinds)] if kind in kinds}
    usable = [kind for kind, it in typed.items() if open_partitions(it)]
    fitting = usable or [kind for kind, it in typed.items() if it.fitting_partitions()]
    return {kind: typed[kind].size() | refused(job, kind) for kind in fitting}


def free_nodes(job: Job, gpu_type: str, taken: set[str]) -> list[str]:
    """Nodes of a type on which the job could start now, or none."""
    estimate = Estimate(job, gpu_type)
    found = (estimate.free_nodes(name, job.lost_nodes | taken) for name in open_partitions(estimate))
    return next(filter(None, found), [])


def rough_size(gang: Gang) -> Size:
    """The counted amounts that a pending job names. An estimate calls scontrol, which is too slow for every job."""
    gres = requested_gres(gang)
    size = sum(map(reported_size, gang), gpu_size(count_gpus(gres)) + count_other_gres(gres))
    return Counter({name: size[name] for name in size if name in RESOURCES or (GPU_TYPES and name == "gpu")})


def is_free(gang: Gang) -> bool:
    """A pending job needs none of the counted resources."""
    if rough_size(gang).keys() & RESOURCES.keys():
        return False
    with suppress(Unsizable):
        return not any(alternatives(gang).values())
    return False


def is_preemptible(gang: Gang) -> bool:
    partitions = {name for job in gang for name in job.partitions}
    return partitions <= set(os.environ["PREEMPTIBLE"].split())


def as_borrower(gang: Gang) -> Gang:
    """A firm job in only its preemptible partitions. Empty if a component names none."""
    preemptible = os.environ["PREEMPTIBLE"].split()
    kept = [",".join(name for name in job.partitions if name in preemptible) for job in gang]
    if not all(kept) or is_preemptible(gang):
        return []
    return [replace(job, fields=job.fields | {"Partition": names}) for job, names in zip(gang, kept)]


def time_limit(gang: Gang) -> float:
    return max(job.time_limit for job in gang)
