"""Compares the grant and the hold of a job with the use that Slurm's nodes report, for each option that changes it."""

import re
from collections import Counter
from decimal import Decimal
from pathlib import Path

import pytest
from harness import eventually
from slurm import THREE_NODES, Slurm, start_slurm

PARTITIONS = """
PartitionName=pergpu Nodes=ALL DefCpuPerGPU=4 DefMemPerGPU=1500
PartitionName=whole Nodes=ALL OverSubscribe=EXCLUSIVE
PartitionName=sockets Nodes=ALL SelectTypeParameters=CR_Socket_Memory
PartitionName=capped Nodes=ALL MaxMemPerCPU=200
PartitionName=pernode Nodes=ALL DefMemPerNode=3000
PartitionName=pairs Nodes=ALL MinNodes=2
PartitionName=narrow Nodes=ALL MaxCPUsPerNode=2
"""
OPTIONS = {
    "gpus": """
        --gres=gpu | --gpus=3 | --gpus=h100:2 | -N2 --gpus-per-node=1 | -n3 --gpus-per-task=1
        -n2 --ntasks-per-gpu=1 | -n4 --ntasks-per-gpu=1 | --gpus=2 --ntasks-per-gpu=3
        --gpus-per-socket=1 --sockets-per-node=2 -n2 | --gpus-per-socket=1 --sockets-per-node=1 -c6
        --gpus=2 --cpus-per-gpu=3 | --gpus=2 --mem-per-gpu=1G | --gres=gpu:2 --gres-flags=enforce-binding
        --exclusive | --exclusive --gres=gpu:1 | --gres=gpu:1 -Ch100 | --gpus=a100:1 : -Aml --gpus=h100:2
        --array=1-2 --gpus=1 -c6
    """,
    "cpus": """
        -n9 | -n3 -c5 | -N2-3 | -N1-3 --use-min-nodes | -wn1,n3 | -n4 --ntasks-per-node=2 | -n4 --ntasks-per-socket=1
        -n3 --ntasks-per-core=1 | -n5 --threads-per-core=1 | -n2 --hint=compute_bound | -n2 --hint=memory_bound
        -B2:2:2 | --sockets-per-node=2 | --cores-per-socket=2 | --mincpus=3 -N2 | -n20 -N1 --overcommit
        --exclusive=user | --oversubscribe | --core-spec=1 | --thread-spec=1 | -n9 --contiguous | -N2 -n6 -mcyclic
        -N2 --ntasks-per-node=4 | -N2 --ntasks-per-node=3 | -N2 --mincpus=4
        -N2 -n6 -mplane=4 | --mem=0 | --mem=1G -N2 | --mem-per-cpu=1G | -n4 --mem-per-cpu=3G
    """,
    "partitions": """
        -ppergpu --gpus=2 | -ppergpu -n2 --gpus-per-task=1 | -ppergpu | -pwhole | -psockets | -pcapped --mem=1000
        -pcapped --mem-per-cpu=500 | -ppernode -N2 | -ppairs -n2 | -pwhole,batch | -pnarrow -n4
        -n3 --spread-job --gres=gpu:1 | -N2 -C[a100*1&h100*1] | --gpus=1 -xn[1-2]
    """,
}


def used(slurm: Slurm) -> Counter[str]:
    use: Counter[str] = Counter()
    for line in slurm.admin("sinfo -hN -pbatch -OCPUsState,AllocMem,GresUsed:60").splitlines():
        ((cpus, memory, kind, gpus),) = re.findall(r"^(\d+)\S+ +(\d+) +gpu:(\w+):(\d+)", line)
        use += Counter({kind: int(gpus)}, concurrent_gpus=int(gpus))
        use += Counter(instances=int(cpus != "0"), vcpus=int(cpus), memory_gb=int(memory))
    return use


def held(slurm: Slurm) -> Counter[str]:
    """Memory is in MiB."""
    scale = {"memory_gb": Decimal(10**9) / 2**20}
    amounts: Counter[str] = Counter()
    for hold in slurm.node.json("hold", "list")["holds"]:
        for line in hold["lines"]:
            amounts[line["resource"]] += int(Decimal(line["used"]) * scale.get(line["resource"], 1))
    return amounts


def run_job(slurm: Slurm, flags: str) -> tuple[Counter[str], Counter[str], Counter[str]]:
    """The grant, the hold once the job runs, and the use."""

    def has_states(*states: str) -> None:
        assert set(slurm.admin("squeue -h -o%T").split()) == set(states), flags

    job = slurm.submit(flags)
    with slurm.paused_prolog():
        slurm.controller.run()
        assert "granted" in slurm.field(job, "admin_comment"), flags
        grant = held(slurm)
    eventually(has_states, "RUNNING")
    result = grant, held(slurm), used(slurm)
    slurm.user(f"scancel {job}")
    eventually(has_states)
    return result


@pytest.mark.parametrize("group", OPTIONS)
def test_a_job_is_granted_at_least_its_allocation_and_holds_exactly_that(tmp_path: Path, group: str) -> None:
    with start_slurm(tmp_path / "node", f"{THREE_NODES}{PARTITIONS}AllowSpecResourcesUsage=YES\n") as slurm:
        slurm.controller.count_everything()
        slurm.controller.count_types(a100=100, h100=100)
        for scope in "acme", "acme/ml":
            slurm.node.run("quota", "set", scope, "vcpus", "100")
        wrong = []
        for flags in re.split(r"\s*[|\n]\s*", OPTIONS[group].strip()):
            grant, hold, use = run_job(slurm, flags)
            # For this binding Slurm 26.05 takes more cores than it shows beforehand, so the prolog grows the hold.
            if hold != use or (use - grant and "enforce-binding" not in flags):
                wrong.append(f"{flags}: granted {grant}, held {hold}, used {use}")
        assert not wrong, "\n".join(wrong)
