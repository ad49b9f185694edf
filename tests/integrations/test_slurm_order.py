"""Runs each list of jobs twice on a real Slurm: under its own GrpTRES limits, and under the same quotas.

A node has 8 CPUs and 2 GPUs. The account ml may use 4 CPUs and 1 GPU, and web has no limit. Jobs are numbered from 1.
"""

import os
import random
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness import eventually
from slurm import CONFIG, THREE_NODES, WITH_LIMITS, Slurm, start_slurm

MAINTENANCE = "scontrol create reservation=work start=now+2days duration=60 users=nobody flags=maint nodes=ALL"
# A line has commands, or the flags of submissions, and after -> the jobs that then run. + is a line of slurm.conf.
CASES = {
    "maintenance": f"""
        {MAINTENANCE}
        -c4 -t3-0; -c4 -t10 -> 2
        scancel 2; scontrol delete reservation=work -> 1
    """,
    "an array that maintenance blocks": f"""
        {MAINTENANCE}
        -c4 -t3-0 --array=1-500; -c4 -t10 -> 2
    """,
    "a job that can be shortened for maintenance": f"""
        +SchedulerParameters=sched_interval=1,batch_sched_delay=0,bf_interval=8
        {MAINTENANCE}
        -c4 -t3-0; -c4 -t3-0 --time-min=60 -> 2
    """,
    "a reservation that has not begun": """
        scontrol create reservation=talk start=now+2days duration=60 accounts=ml nodes=ALL
        -c4 -t10 --reservation=talk; -c4 -t10 -> 2
        scancel 2; scontrol update reservation=talk start=now -> 1
    """,
    "partitions that are down": """
        scontrol update partition=spare state=down; scontrol update partition=urgent state=down
        -c4 -pspare; -c4 -pspare,urgent; -c4 -> 3
        scancel 3; scontrol update partition=urgent state=up -> 2
        scancel 2; scontrol update partition=spare state=up -> 1
    """,
    "nodes that are drained": """
        scontrol update node=n3 state=drain reason=repair
        -c4 -wn3; -c4 --gpus=h100:1; -c4 -Ch100; -c4 -> 4
        scancel 4; scontrol update node=n3 state=resume -> 1
    """,
    "a partition whose nodes are drained": """
        +PartitionName=small Nodes=n3
        scontrol update node=n3 state=drain reason=repair
        -c4 -psmall; -c4 -> 2
        scancel 2; scontrol update node=n3 state=resume -> 1
    """,
    "a type of GPU whose nodes are drained": """
        scontrol update node=n1,n2 state=drain reason=repair
        --gpus=1 -> 1
    """,
    "a licence in use": """
        +Licenses=solver:1
        -Aweb -Lsolver -> 1
        -c4 -Lsolver; -c4 -> 1 3
        scancel 3 -> 1
        scancel 1 -> 2
    """,
    "a limit on the jobs of a user": """
        sacctmgr -i modify user nobody set MaxJobs=1
        -c2 --uid=nobody -> 1
        -c2 --uid=nobody; -c2 -> 1 3
        scancel 1 -> 2 3
    """,
    "a long array that waits for GPUs": """
        --gpus=1 --array=1-50 -> 1_1
        -c2 -> 1_1 2
    """,
    "a long array of larger jobs": """
        -c3 --array=1-50 -> 1_1
        -c1 -> 1_1 2
    """,
    "a long array of another account": """
        -c3 --array=1-50 -> 1_1
        -c3 -Aweb -> 1_1 2
    """,
    "a long array of lower priority": """
        -c4 --nice=100 --array=1-50 -> 1_1
        -c4 -> 1_1
        scancel 1_1 -> 2
    """,
    "tiers, then priorities": """
        -c4 -> 1
        -c4 --nice=10000 -> 1
        -c4 -> 1
        -c4 -purgent --nice=20000 -> 1
        scancel 1 -> 4
        scancel 4 -> 3
        scancel 3 -> 2
    """,
    "several factors of priority": """
        +PriorityType=priority/multifactor
        +PriorityWeightAge=1000
        +PriorityWeightJobSize=100000
        -c4 -> 1
        -c3 -> 1
        -c4 -> 1
        scancel 1 -> 3
    """,
    "a priority that changes": """
        -c4 -> 1
        -c4; -c4 -> 1
        scontrol update job=2 nice=100 -> 1
        scancel 1 -> 3
    """,
    "a granted job that waits for nodes": """
        +PreemptMode=OFF
        +PreemptType=preempt/none
        -Aweb -c8 -> 1
        -c2 --nice=10000; -c2 --nice=10000 -> 1
        -c4 -purgent -> 1
        scancel 1 -> 4
        scancel 4 -> 2 3
    """,
    "a limit that does not bind": """
        -Aweb -c8 -> 1
        -Aweb -c8 --nice=100; -Aweb -c8 -> 1
        scancel 1 -> 3
    """,
}


class Trial:
    def __init__(self, slurm: Slurm, has_quotas: bool) -> None:
        self.slurm, self.has_quotas = slurm, has_quotas
        # By the number of a job, since the tasks of an array use up ids.
        self.ids = [""]

    def do(self, command: str) -> None:
        if command.startswith("-"):
            self.ids.append(self.slurm.submit(command, self.slurm.admin if "--uid" in command else None))
        else:
            self.slurm.admin(re.sub(r"(?<=scancel )\d+|(?<=job=)\d+", lambda it: self.ids[int(it[0])], command))

    def running(self) -> set[str]:
        found = self.slurm.admin("squeue -h -tR,CG,CF -o%i")
        return set(re.sub(r"(?m)^\d+", lambda it: str(self.ids.index(it[0])), found).split())

    def reaches(self, jobs: set[str]) -> None:
        """No job ends by itself, so a wrong start fails this step or the next."""

        def check() -> None:
            log = self.slurm.controller.run() if self.has_quotas else ""
            assert self.running() == jobs, (log, self.slurm.admin("squeue '-o%i %t %r'"))

        eventually(check)
        # A granted job gives up its room only in the pass after it was held again.
        eventually(check)


@contextmanager
def start_trial(directory: Path, base: str, has_quotas: bool) -> Iterator[Trial]:
    with start_slurm(directory, base, None if has_quotas else "") as slurm:
        if has_quotas:
            slurm.controller.set(RESOURCES="vcpus concurrent_gpus", QUEUE_DEPTH="2")
            slurm.controller.count_types(a100=4, h100=2)
            slurm.node.run("quota", "set", "acme", "vcpus", "100")
            slurm.node.run("quota", "set", "acme", "concurrent_gpus", "100")
            slurm.node.run("quota", "set", "acme/ml", "concurrent_gpus", "1")
        else:
            slurm.admin("sacctmgr -i modify account ml set GrpTRES=cpu=4,gres/gpu=1")
        yield Trial(slurm, has_quotas)


@pytest.mark.parametrize("has_quotas", [False, True], ids=["GrpTRES", "quotas"])
@pytest.mark.parametrize("case", CASES)
def test_jobs_start_as_under_the_limits_of_slurm(tmp_path: Path, case: str, has_quotas: bool) -> None:
    lines = [line.strip() for line in CASES[case].strip().splitlines()]
    base = THREE_NODES if "node=n" in CASES[case] else CONFIG
    if not has_quotas or "sacctmgr" in CASES[case]:
        base += WITH_LIMITS
    base += "".join(f"{line[1:]}\n" for line in lines if line.startswith("+"))
    with start_trial(tmp_path / "node", base, has_quotas) as trial:
        for line in lines:
            commands, arrow, jobs = line.partition(" -> ")
            if not line.startswith("+"):
                for command in commands.split("; "):
                    trial.do(command)
            if arrow:
                trial.reaches(set(jobs.split()))


def test_the_role_of_the_page_may_reorder_jobs_and_stop_their_cost(tmp_path: Path) -> None:
    with start_slurm(tmp_path / "node") as slurm:
        slurm.controller.follow_page()
        slurm.node.run("quota", "set", "pool/vision", "vcpus", "256")
        slurm.node.run("reserve", "pool/vision:vcpus=252", "--job=other")
        slurm.submit("-Aspeech -c8")
        slurm.submit("-Avision -c4 --nice=10000")
        slurm.settles({"other": "0", "1": "8", "2": "4"}, {"1"})
        slurm.submit("-Avision -c4")
        slurm.settles({"other": "0", "1": "8", "2": "waiting", "3": "4"}, {"1"})
        slurm.user("scancel 1")
        slurm.shows("1", "State", "CANCELLED")
        slurm.shows("3", "State", "RUNNING")
        (ended,) = slurm.node.json("hold", "list", "--job=slurm/hpc/1")["holds"]
        assert ended["defer_cost"]


def await_scheduler(slurm: Slurm) -> None:
    """Returns after a whole cycle of the main scheduler in which no job was completing."""

    def cycles() -> int:
        return int(re.findall(r"Total cycles: *(\d+)", slurm.admin("sdiag"))[0])

    def has_passed(count: int) -> None:
        assert cycles() >= count

    def has_completed() -> None:
        assert not slurm.admin("squeue -h -tCG")

    eventually(has_completed)
    eventually(has_passed, cycles() + 2)


def test_random_jobs_start_as_under_the_limits_of_slurm(tmp_path: Path) -> None:
    seed = os.environ.get("QUORATE_TEST_SEED") or str(random.getrandbits(32))
    print(f"QUORATE_TEST_SEED={seed}")
    draw, steps = random.Random(seed), []
    with start_trial(tmp_path / "limits", CONFIG + WITH_LIMITS, has_quotas=False) as trial:
        for step in range(24):
            jobs = sorted(trial.running())
            if jobs and draw.random() < step / 24:
                command = f"scancel {draw.choice(jobs)}"
            else:
                size = f"-c{draw.randint(1, 4)} {draw.choice(['', '', '--gpus=1'])}"
                command = f"{size} --nice={draw.choice([0, 100, 10000])} -p{draw.choice(['batch', 'batch', 'urgent'])}"
            trial.do(command)
            await_scheduler(trial.slurm)
            steps.append((command, trial.running()))
    with start_trial(tmp_path / "quotas", CONFIG + WITH_LIMITS, has_quotas=True) as trial:
        trial.slurm.controller.set(QUEUE_DEPTH="100")
        for command, running in steps:
            print(command, "->", *sorted(running))
            trial.do(command)
            trial.reaches(running)
