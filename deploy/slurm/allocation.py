"""Computes the allocation of a job from its fields in squeue, or an upper bound while it is pending."""

import re
from decimal import Decimal
from math import ceil
from typing import NamedTuple

SIZE_FIELDS = [
    *["MaxNodes", "MinCpus", "MinMemory", "NumTasks", "NTPerCore", "NTPerNode", "OverSubscribe", "Threads"],
    *["cpus-per-task", "cpus-per-tres"],
]
NODE_FORMAT = "%R %c %X %Y %m %G"


class Size(NamedTuple):
    nodes: int
    cpus: int
    gpus: int
    memory_bytes: int

    def amounts(self) -> dict[str, Decimal]:
        return {
            "instances": Decimal(self.nodes),
            "vcpus": Decimal(self.cpus),
            "concurrent_gpus": Decimal(self.gpus),
            "memory_gb": Decimal(self.memory_bytes) / 10**9,
        }


class NodeType:
    """A line of sinfo in NODE_FORMAT."""

    def __init__(self, line: str, select_parameters: str) -> None:
        self.partition, cpus, sockets, cores, memory, gres = line.split()
        self.cpus, self.gpus, self.memory_bytes = int(cpus), count_gpus(gres), count_bytes(memory)
        consumables = {name.removesuffix("_MEMORY") for name in select_parameters.split(",")}
        parts = int(sockets) * (1 if "CR_SOCKET" in consumables else int(cores))
        # Slurm allocates CPUs in multiples of this: a socket, a core or a thread.
        self.unit = ceil(self.cpus / parts) if parts and consumables & {"CR_SOCKET", "CR_CORE"} else 1


def count_gpus(gres: str) -> int:
    """Sums a list such as gres:gpu:2,gres/gpu:a100=1 or gpu:a100:4(S:0-1)."""
    total = 0
    for entry in re.sub(r"\(.*?\)|gres[:/]", "", gres).split(","):
        parts = re.split("[:=]", entry)
        if parts[0] == "gpu":
            total += int(parts[-1]) if parts[-1].isdigit() else 1
    return total


def count_bytes(memory: str) -> int:
    """Reads 1.5G, or a plain number of MiB."""
    digits = memory.rstrip("KMGTP")
    return int(Decimal(digits or 0) * 1024 ** " KMGTP".index(memory[len(digits) :] or "M"))


def number(text: str) -> int:
    """0 for an option that is not set, which squeue shows in several ways."""
    return int(text) if text.isdigit() else 0


def requested_gpus(fields: dict[str, str], nodes: int, tasks: int) -> int:
    return max(
        count_gpus(fields["tres-per-job"]),
        count_gpus(fields["tres-per-node"]) * nodes,
        count_gpus(fields["tres-per-task"]) * max(tasks, 1),
    )


def reported_size(fields: dict[str, str]) -> Size:
    """The allocation of a job that has started, and the minimum of any other."""
    tres = dict(re.findall(r"([^,=]+)=([^,]+)", fields["tres-alloc"]))
    nodes = int(tres.get("node", 1))
    # GPUs are among the TRES only if AccountingStorageTRES names them.
    gpus = int(tres.get("gres/gpu", 0)) or requested_gpus(fields, nodes, number(fields["NumTasks"]))
    return Size(nodes, int(tres.get("cpu", 1)), gpus, count_bytes(tres.get("mem", "")))


def upper_bound(fields: dict[str, str], node_types: list[NodeType]) -> Size:
    least, partitions = reported_size(fields), fields["Partition"].split(",")
    bounds = [bound_on(node, fields, least) for node in node_types if node.partition in partitions]
    return Size(*map(max, zip(least, *bounds)))


def bound_on(node: NodeType, fields: dict[str, str], least: Size) -> Size:
    # MaxNodes is the top of a range, or else the number of nodes that the tasks need.
    nodes = max(least.nodes, number(fields["MaxNodes"]))
    tasks = max(number(fields["NumTasks"]), nodes * (number(fields["NTPerNode"]) or 1))
    per_task = number(fields["cpus-per-task"]) or 1
    gpus = max(least.gpus, requested_gpus(fields, nodes, tasks))
    cpus = max(least.cpus, nodes * number(fields["MinCpus"]), gpus * count_gpus(fields["cpus-per-tres"]))
    if fields["OverSubscribe"] == "NO":
        cpus, gpus = nodes * node.cpus, max(gpus, nodes * node.gpus)
    # A job also gets the threads that it leaves idle.
    if threads := number(fields["Threads"]):
        cpus *= ceil(node.unit / threads)
        per_task *= ceil(node.unit / threads)
    elif number(fields["NTPerCore"]) == 1:
        per_task = ceil(per_task / node.unit) * node.unit
        cpus = max(cpus, tasks * per_task)
    if per_task % node.unit or cpus != tasks * per_task:
        # Each node rounds its share up.
        cpus = (cpus + nodes * (node.unit - 1)) // node.unit * node.unit
    cpus = min(cpus, nodes * node.cpus)

    # squeue does not say whether MinMemory is per CPU or per node. 0 is all of a node's.
    memory = count_bytes(fields["MinMemory"])
    if memory * least.cpus == least.memory_bytes:
        memory *= cpus
    elif memory:
        memory = least.memory_bytes * nodes // max(least.nodes, 1)
    return Size(nodes, cpus, gpus, min(memory or nodes * node.memory_bytes, nodes * node.memory_bytes))
