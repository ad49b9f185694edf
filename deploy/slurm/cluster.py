"""Runs Slurm's commands, and reads its configuration, partitions and nodes. Knows nothing of jobs."""

import os
import re
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from decimal import Decimal
from functools import cached_property, lru_cache
from math import ceil, inf

# The releases whose output formats were checked against their source.
RELEASES = ["22.05", "23.02", "23.11", "24.05", "24.11", "25.05", "25.11", "26.05"]
NODE_FORMAT = "%R %c %X %Y %m %G %f %N"
# This prefix keeps a generic resource (GRES) other than gpu apart from amounts such as mem.
OTHER_GRES = "gres/"
SHARES = ("mps", "shard")
# States of sinfo in which a node starts no job. * is a node that does not respond.
UNUSABLE = re.compile(r"down|drain|fail|future|inval|\*")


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


@lru_cache(maxsize=1024)
def expand(hostlist: str) -> frozenset[str]:
    return frozenset(run("scontrol", "show", "hostnames", hostlist).split() if hostlist else ())


def number(text: str) -> int:
    """0 for an option that is not set, which Slurm shows in several ways."""
    return int(text) if text.isdecimal() else 0


def read_gres(gres: str) -> Iterator[tuple[str, str, int]]:
    """The names, types and counts of a list such as gres:gpu:2,gres/gpu:a100=1 or gpu:a100:4(S:0-1),disk:2G."""
    for entry in re.sub(r"\(.*?\)|gres[:/]|:no_consume", "", gres).split(","):
        name, *parts = re.split("[:=]", entry)
        # A GPU's type may look like a count with a suffix, as in gpu:80g.
        if parts and (count := re.fullmatch(r"(\d+)()" if name == "gpu" else r"(\d+)([KMGTP]?)", parts[-1].upper())):
            yield name, ":".join(parts[:-1]), int(count[1]) * 1024 ** " KMGTP".index(count[2])
        elif name:
            yield name, ":".join(parts), 1


def count_gpus(gres: str) -> Counter[str]:
    """By type. "" is no type."""
    return sum((Counter({kind: count}) for name, kind, count in read_gres(gres) if name == "gpu"), Counter())


def count_other_gres(gres: str) -> Counter[str]:
    return sum((Counter({OTHER_GRES + name: count}) for name, _, count in read_gres(gres) if name != "gpu"), Counter())


def count_bytes(memory: str) -> int:
    """Reads 1.5G, or a plain number of MiB."""
    digits = memory.rstrip("KMGTP")
    return int(Decimal(digits or 0) * 1024 ** " KMGTP".index(memory[len(digits) :] or "M"))


def count_seconds(duration: str) -> float:
    """Reads [[DAYS-]HOURS:]MINUTES:SECONDS. A word such as UNLIMITED is infinite."""
    parts = re.findall(r"\d+", duration)
    return sum(int(part) * unit for part, unit in zip(reversed(parts), (1, 60, 3600, 86400))) if parts else inf


def format_time(seconds: float) -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds))


class NodeType:
    """A line of sinfo in NODE_FORMAT. `settings` are those of its partition, over those of the cluster."""

    def __init__(self, line: str, settings: dict[str, str]) -> None:
        self.partition, cpus, sockets, cores, memory, gres, features, *hosts = line.split()
        self.features, self.hostlist = set(features.split(",")), "".join(hosts)
        self.cpus, self.gpus, self.memory_bytes = int(cpus), count_gpus(gres), count_bytes(memory)
        self.other_gres = count_other_gres(gres)
        self.sockets, self.settings = int(sockets), settings
        consumables = {name.removesuffix("_MEMORY") for name in self.setting("SelectTypeParameters").split(",")}
        parts = self.sockets * (1 if "CR_SOCKET" in consumables else int(cores))
        # Slurm allocates CPUs in multiples of this: a socket, a core or a thread.
        self.unit = ceil(self.cpus / parts) if parts and consumables & {"CR_SOCKET", "CR_CORE"} else 1

    def setting(self, name: str) -> str:
        return self.settings.get(name, "")

    @property
    def is_exclusive(self) -> bool:
        return (
            self.setting("SelectType") == "select/linear"
            or self.setting("OverSubscribe") == "EXCLUSIVE"
            or self.setting("Exclusive") in ("NODE", "TOPO")
            or self.setting("ExclusiveTopo") == "YES"
        )


def read_settings(text: str) -> dict[str, str]:
    """Reads NAME=VALUE pairs, also those within JobDefaults, and leaves out those that are not set."""
    pairs = re.findall(r"(\w+)=(\S+)", text) + re.findall(r"(Def\w+PerGPU)=(\d+)", text)
    return {name: value for name, value in pairs if value not in ("NONE", "UNLIMITED", "(null)")}


class Cluster:
    def __init__(self) -> None:
        config = re.sub(r"(\[\d+\])? += ", "=", run("scontrol", "show", "config"))
        self.config, self.read_at = read_settings(config), time.time()
        self.scripts: list[tuple[str, str]] = re.findall(r"(?m)^(Prolog|Epilog)Slurmctld=(/\S+)", config)
        user = self.config["SlurmUser"]
        if os.geteuid() != 0 and not user.endswith(f"({os.geteuid()})"):
            raise SlurmError(f"run as root or as {user}: other users cannot see and change every job")
        self.prefix = f"slurm/{self.config['ClusterName']}/"
        # The commands format the output, and may be older than slurmctld.
        self.release = run("scontrol", "--version").split()[-1][:5]
        records = map(read_settings, run("scontrol", "--all", "--oneliner", "show", "partition").splitlines())
        self.partitions = {record.get("PartitionName"): record for record in records}
        self.node_types = [
            NodeType(line, self.config | self.partitions.get(line.split()[0], {}))
            for line in sorted(run("sinfo", "--all", "-he", f"--format={NODE_FORMAT}").splitlines())
        ]

    def hosts(self, partition: str) -> frozenset[str]:
        return expand(self.partitions.get(partition, {}).get("Nodes", ""))

    @cached_property
    def unusable_nodes(self) -> frozenset[str]:
        rows = (line.partition(" ") for line in run("sinfo", "--all", "-h", "--format=%T %N").splitlines())
        return expand(",".join(hosts for state, _, hosts in rows if hosts and UNUSABLE.search(state)))

    @cached_property
    def nodes_by_use(self) -> dict[tuple[int, int, str], set[str]]:
        """By their allocated CPUs, bytes of memory and GRES."""
        nodes = defaultdict(set)
        for line in run("sinfo", "--all", "-hN", "--Format=NodeList:0 ,CPUsState:0 ,AllocMem:0 ,GresUsed:0").splitlines():
            host, cpus, memory, *gres = line.split()
            nodes[number(cpus.split("/")[0]), count_bytes(memory), "".join(gres)].add(host)
        return nodes

    @cached_property
    def reservations(self) -> list[dict[str, str]]:
        records = map(read_settings, run("scontrol", "--all", "--oneliner", "show", "reservation").splitlines())
        return [record for record in records if "ReservationName" in record]
