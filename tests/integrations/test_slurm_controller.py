"""The Slurm controller with a real ledger, and scripts in place of Slurm's commands. test_slurm.py has a real Slurm."""

import json
import os
import re
import sys
from pathlib import Path

import pytest
from nodes import Nodes
from slurm import Controller

SQUEUE = """
import json, re, sys
for job in json.load(open(sys.argv[0] + ".json")):
    print("".join(job.get(name, "N/A") + end for name, end in re.findall(r"([\\w-]+):0([^,]*)", sys.argv[-1])))
"""
HELD = {"State": "PENDING", "EligibleTime": "3155760000", "Account": "ml", "Partition": "batch", "UserName": "pat"}


class Stubs:
    def __init__(self, node: Nodes, directory: Path) -> None:
        self.directory = directory
        config = f"ClusterName = hpc\nSlurmUser = slurm({os.geteuid()})"
        for name, script in {
            "squeue": f"#!{sys.executable} -S{SQUEUE}",
            "sinfo": "#!/bin/sh\necho batch 2 1 2 8000 gpu:2\necho empty 0 0 0 0 '(null)'",
            "scontrol": f'#!/bin/sh\necho "$@" >>"$0.log"\necho "{config}"',
        }.items():
            (directory / name).write_text(script)
            (directory / name).chmod(0o755)
        self.controller = Controller(node, node.env | {"PATH": f"{directory}:{node.env['PATH']}"})

    def released(self, *jobs: dict[str, str], code: int = 0) -> list[str]:
        """The ids that a pass over these jobs hands to the scheduler."""
        (self.directory / "squeue.json").write_text(json.dumps(jobs))
        (self.directory / "scontrol.log").write_text("")
        self.controller.run(code=code)
        return re.findall(r"JobId=(\S+) .*StartTime=now", (self.directory / "scontrol.log").read_text())


def job(job_id: str, cpus: int, **fields: str) -> dict[str, str]:
    return HELD | {"JobID": job_id, "JobArrayID": job_id, "tres-alloc": f"cpu={cpus},mem=100M,node=1"} | fields


@pytest.fixture
def stubs(node: Nodes, tmp_path: Path) -> Stubs:
    return Stubs(node, tmp_path)


def test_the_depth_cuts_only_tasks_that_share_a_record(stubs: Stubs) -> None:
    tasks = [job(f"1_{task}", 1, State="RUNNING") for task in range(2)]
    stubs.controller.set(QUEUE_DEPTH="1")
    assert stubs.released(*tasks, job("1_2", 1, JobID="1"), job("1_3", 1, JobID="1")) == ["1_2"]
    assert stubs.controller.holds() == {"1_0": "1", "1_1": "1", "1_2": "1"}


def test_only_granted_jobs_are_released_and_a_job_that_is_gone_leaks_nothing(stubs: Stubs) -> None:
    assert stubs.released(job("1", 5), job("2_0", 3), job("2_1", 3), job("3", 1, PriorityLong="0")) == ["2_0"]
    (stubs.directory / "squeue.json").unlink()
    assert "squeue" in stubs.controller.run(code=1)
    assert stubs.controller.holds() == {"2_0": "3", "2_1": "waiting"}
    stubs.released(job("2_1", 3))
    assert stubs.controller.holds() == {"2_1": "3"}


def test_a_job_reserves_its_minimum_of_cpus_and_its_tasks_only_once(stubs: Stubs) -> None:
    stubs.released(job("1", 1, MinCpus="2", Account="web"), job("2", 4, NumTasks="4", MaxNodes="2"))
    assert stubs.controller.holds() == {"1": "2", "2": "4"}


@pytest.mark.full
def test_a_hold_is_released_only_after_its_job_was_seen_held(stubs: Stubs) -> None:
    assert stubs.released(job("1", 3)) == ["1"]
    stubs.released(job("1", 3, EligibleTime="1", PriorityLong="0"))
    assert stubs.controller.holds() == {"1": "3"}
    stubs.released(job("1", 3, PriorityLong="0"))
    assert stubs.controller.holds() == {}


@pytest.mark.full
def test_only_an_outage_fails_open_and_its_jobs_are_counted_afterwards(stubs: Stubs, node: Nodes) -> None:
    node.kill()
    for fail, released in ("closed", []), ("open", ["1"]):
        stubs.controller.set(FAIL=fail, TIMEOUT="100ms")
        assert stubs.released(job("1", 6), code=1) == released
    node.start()
    stubs.controller.set(TIMEOUT="10s")
    assert stubs.released(job("1", 6, State="RUNNING"), job("2", 6)) == []
    assert stubs.controller.holds() == {"1": "6"}
    node.run("auth", "init")
    assert stubs.released(job("2", 6), code=1) == []


@pytest.mark.full
@pytest.mark.parametrize("name", ["INTERVAL", "QUEUE_DEPTH", "RESOURCES", "FAIL"])
def test_a_bad_setting_is_named(stubs: Stubs, name: str) -> None:
    stubs.controller.set(**{name: "0"})
    assert re.search(f'{name} (is|has) "0"', stubs.controller.run(code=1))


@pytest.mark.full
def test_a_grant_does_not_follow_a_job_to_another_account(stubs: Stubs) -> None:
    assert stubs.released(job("1", 6, Account="web")) == ["1"]
    assert stubs.released(job("1", 6)) == []
    assert stubs.controller.holds() == {}
