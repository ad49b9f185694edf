"""Computes the allocation of a job that has started, and estimates that of a pending one."""

import re
from collections import Counter
from math import ceil

from cluster import OTHER_GRES, SHARES, NodeType, count_bytes, count_gpus, count_other_gres, expand, number
from squeue import GRES_FIELDS, Job

# Amounts by node, cpu, mem (in bytes), gpu, gpu:TYPE and gres/NAME. `|` takes the greater of each.
Size = Counter[str]


class Unsizable(Exception):
    """The allocation of a pending job cannot be estimated."""


def total(gpus: Counter[str]) -> int:
    return sum(gpus.values())


def times(gpus: Counter[str], factor: int) -> Counter[str]:
    return Counter({kind: count * factor for kind, count in gpus.items()})


def gpu_size(gpus: Counter[str]) -> Size:
    return Counter({f"gpu:{kind}": count for kind, count in gpus.items() if kind} | {"gpu": total(gpus)})


def reported_size(job: Job) -> Size:
    """Without GPUs: the allocation of a job that has started, and the minimum of any other."""
    tres = dict(re.findall(r"([^,=]+)=([^,]+)", job.fields["tres-alloc"]))
    return Counter(node=int(tres.get("node", 1)), cpu=int(tres.get("cpu", 1)), mem=count_bytes(tres.get("mem", "")))


def allocated(job: Job) -> Size:
    size = reported_size(job)
    if not any(node.gpus or node.other_gres for node in job.cluster.node_types):
        return size
    # GPUs are among the TRES only if AccountingStorageTRES names them.
    found = job.details("JOB_GRES")
    if len(found) == 1:
        return size | gpu_size(count_gpus(found[0])) | count_other_gres(found[0])
    # The job's name or comment imitates the field, so none can be trusted.
    for node in job.node_types:
        size |= times(gpu_size(node.gpus) | node.other_gres, size["node"])
    return size


class Estimate:
    """An upper bound, provided that Slurm uses no more nodes than the job names or needs."""

    def __init__(self, job: Job, gpu_type: str = "") -> None:
        """With `gpu_type`, on the nodes of that type only."""
        self.job, self.fields, self.least = job, job.fields, reported_size(job)
        self.tasks_per_gpu = min(map(number, job.details("NtasksPerTRES")), default=0)
        self.gres = [count_gpus(job.fields[name]) for name in GRES_FIELDS]
        self.named = {kind for gpus in self.gres for kind in gpus} - {""}
        self.node_types = [node for node in job.node_types if node.cpus and (not gpu_type or node.gpus[gpu_type])]
        if job.excluded or job.reserved_nodes:
            self.node_types = [node for node in self.node_types if self.hosts(node)]
        if any(self.gres) or self.tasks_per_gpu:
            self.node_types = [node for node in self.node_types if node.gpus.keys() & (self.named or node.gpus)]
        # This understands features joined by &. No node matches another expression, so all then remain.
        features = set(re.split("[&,]", job.fields["Feature"]))
        self.node_types = [node for node in self.node_types if features <= node.features] or self.node_types
        if not self.node_types:
            place = " and ".join(filter(None, [job.fields["Partition"], job.fields["Reservation"]]))
            raise Unsizable(f"no node in {place} has the CPUs or GPUs that it asks for")
        self.nodes = max(self.least["node"], job.expected_nodes)
        # Slurm adds other nodes only if those of --nodelist do not suffice.
        if len(hosts := expand(job.fields["ReqNodes"])) >= self.nodes:
            listed = [node for node in self.node_types if expand(node.hostlist) & hosts]
            if any(map(self.fits_on, listed)):
                self.node_types = listed

    def hosts(self, node: NodeType) -> frozenset[str]:
        """Those of a type that the job may get."""
        hosts = expand(node.hostlist) - expand(self.job.excluded)
        return hosts & (self.job.reserved_nodes or hosts)

    def size(self) -> Size:
        size = self.least.copy()
        for node in self.node_types:
            size |= self.size_on(node, self.nodes) & self.capacity(node, self.nodes)
        return size

    def fitting_partitions(self, without: frozenset[str] = frozenset()) -> set[str]:
        """Those with enough suitable nodes."""
        suitable: Counter[str] = Counter()
        for node in self.node_types:
            if self.fits_on(node):
                suitable[node.partition] += len(self.hosts(node) - without)
        return {name for name, count in suitable.items() if count >= self.nodes}

    def free_nodes(self, partition: str, without: frozenset[str]) -> list[str]:
        """Enough nodes that have room for the job now, or none."""
        free: set[str] = set()
        for node in self.node_types:
            if node.partition == partition and self.fits_on(node):
                hosts = self.hosts(node) - without
                spare = self.capacity(node, self.nodes) - self.size_on(node, self.nodes)
                for (cpus, memory, gres), alike in self.job.cluster.nodes_by_use.items():
                    use = Counter(cpu=cpus, mem=memory) | gpu_size(count_gpus(gres)) | count_other_gres(gres)
                    if not times(use, self.nodes) - spare:
                        free |= hosts & alike
        return sorted(free)[: self.nodes] if len(free) >= self.nodes else []

    def fits_on(self, node: NodeType) -> bool:
        if any(self.other_gres_on(other, 1, 1).keys() - node.other_gres.keys() for other in self.job.node_types):
            return False
        return not self.size_on(node, self.nodes) - self.capacity(node, self.nodes)

    def capacity(self, node: NodeType, nodes: int) -> Size:
        return times(Counter(node=1, cpu=node.cpus, mem=node.memory_bytes) | gpu_size(node.gpus) | node.other_gres, nodes)

    def size_on(self, node: NodeType, nodes: int) -> Size:
        tasks = max(number(self.fields["NumTasks"]), nodes * (number(self.fields["NTPerNode"]) or 1))
        size = self.gpus_on(node, nodes, tasks) | self.other_gres_on(node, nodes, tasks)
        size["cpu"] = self.cpus_on(node, nodes, max(tasks, size["gpu"] * self.tasks_per_gpu), size["gpu"])
        if self.job.is_exclusive or node.is_exclusive:
            size |= gpu_size(times(node.gpus, nodes))
            # A job with whole GPUs gets no shares of them.
            for name in node.other_gres.keys() - {OTHER_GRES + share for share in SHARES}:
                size[name] = nodes * node.other_gres[name]
            size["cpu"] = nodes * node.cpus
        return size | Counter(node=nodes, mem=self.memory_on(node, nodes, size))

    def gpus_on(self, node: NodeType, nodes: int, tasks: int) -> Size:
        size: Size = Counter()
        for gpus, factor in zip(self.gres, (1, nodes, nodes * node.sockets, tasks)):
            size |= gpu_size(times(gpus, factor))
        if self.tasks_per_gpu:
            size |= Counter(gpu=max(nodes, ceil(tasks / self.tasks_per_gpu)))
        # The GPUs without a type may be of any type that the node has.
        untyped = size["gpu"] - sum(size[f"gpu:{kind}"] for kind in self.named)
        for kind in filter(None, node.gpus):
            size[f"gpu:{kind}"] += min(max(untyped, 0), nodes * node.gpus[kind])
        return size

    def other_gres_on(self, node: NodeType, nodes: int, tasks: int) -> Size:
        size: Size = Counter()
        for field, factor in zip(GRES_FIELDS, (1, nodes, nodes * node.sockets, tasks)):
            size |= times(count_other_gres(self.fields[field]), factor)
        # These fields also list CPUs and licences.
        return size & times(node.other_gres, nodes)

    def cpus_on(self, node: NodeType, nodes: int, tasks: int, gpus: int) -> int:
        per_task = number(self.fields["cpus-per-task"]) or 1
        per_gpu = total(count_gpus(self.fields["cpus-per-tres"])) or number(node.setting("DefCpuPerGPU"))
        cpus = max(self.least["cpu"], nodes * number(self.fields["MinCpus"]), gpus * per_gpu)
        if self.tasks_per_gpu:
            cpus = max(cpus, tasks * per_task)
        # A job also gets the threads that it leaves idle.
        if threads := number(self.fields["Threads"]):
            cpus *= ceil(node.unit / threads)
            per_task *= ceil(node.unit / threads)
        elif number(self.fields["NTPerCore"]) == 1 or "CR_ONE_TASK_PER_CORE" in node.setting("SelectTypeParameters"):
            per_task = ceil(per_task / node.unit) * node.unit
            cpus = max(cpus, tasks * per_task)
        if per_task % node.unit or cpus != tasks * per_task:
            # Each node rounds its share up.
            share = ceil(max(cpus, tasks * per_task) / nodes / node.unit) * node.unit
            cpus = (cpus + nodes * (node.unit - 1)) // node.unit * node.unit
            # No node gets more than its part, unless Slurm is free to spread the tasks, or GPUs that bring CPUs.
            per_job, _, per_socket, _ = self.gres
            if tasks == nodes * (number(self.fields["NTPerNode"]) or 1) and not (per_gpu and (per_job or per_socket)):
                cpus = min(cpus, nodes * share)
        return cpus

    def memory_on(self, node: NodeType, nodes: int, size: Size) -> int:
        per_gpu = total(count_gpus(self.fields["mem-per-tres"])) or number(node.setting("DefMemPerGPU"))
        memory = count_bytes(self.fields["MinMemory"]) * (size["cpu"] if self.job.details("MinMemoryCPU") else nodes)
        # 0 is all of a node's.
        return max(memory, size["gpu"] * per_gpu * 2**20) or nodes * node.memory_bytes
