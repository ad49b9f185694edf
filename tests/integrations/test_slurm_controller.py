"""The Slurm controller with a real ledger, and scripts in place of Slurm's commands. test_slurm.py has a real Slurm."""

import json
import os
import re
import sys
import time
from pathlib import Path
from typing import Any

import pytest
from guide import blocks
from harness import ROOT, eventually, running
from nodes import Nodes
from slurm import PAGE, Controller

PROLOG = ROOT / "deploy/slurm/prolog.sh"
SQUEUE = """
import json, re, sys
for job in json.load(open(sys.argv[0] + ".json")):
    print("".join(job.get(name, "N/A") + end for name, end in re.findall(r"([\\w-]+):0([^,]*)", sys.argv[-1])))
"""
SCONTROL = f"""#!/bin/sh
echo "$@" >>"$0.log"
case $* in
--version) cat "$0.version" ;;
*config) printf 'ClusterName = hpc\\nSlurmUser = slurm({os.geteuid()})\\n'; cat "$0.prologs" "$0.config" ;;
*details*) cat "$0.$5" ;;
*reservation) cat "$0.reservations" ;;
*partition) cat "$0.partitions" ;;
*hostnames*) echo "$3" | tr , ' ' ;;
esac
"""
SINFO = """#!/bin/sh
case $* in
*%T*) exec cat "$0.states" ;;
*GresUsed*) exec cat "$0.use" ;;
esac
echo 'batch 2 1 2 8000 gpu:a100:2 (null) n1
batch 2 1 2 8000 gpu:h100:2,fpga:1 (null) n2
devices 2 1 2 8000 gpu:2,shard:8,fpga:big:2(S:0),disk:4K (null) n3
threads 8 1 4 8000 gpu:2 (null) t1,t2
mixed 2 1 2 8000 (null) (null) small
mixed 8 1 8 8000 (null) (null) large
empty 0 0 0 0 (null) (null) '
"""
HELD = {"State": "PENDING", "EligibleTime": "3155760000", "Account": "ml", "Partition": "batch", "UserName": "pat"}


class Stubs:
    def __init__(self, node: Nodes, directory: Path) -> None:
        self.directory, self.log = directory, ""
        for name, script in {
            "squeue": f"#!{sys.executable} -S{SQUEUE}",
            "sinfo": SINFO,
            "sinfo.states": "",
            "sinfo.use": "",
            "scontrol": SCONTROL,
            "scontrol.version": "slurm-wlm 22.05.8",
            "scontrol.prologs": f"PrologSlurmctld = {PROLOG}\nEpilogSlurmctld = {PROLOG.with_name('epilog.sh')}\n",
            "scontrol.config": "",
            "scontrol.reservations": "No reservations in the system",
            "scontrol.partitions": "PartitionName=batch Nodes=n1 PriorityTier=1\nPartitionName=mixed PriorityTier=2",
            "scancel": f'#!/bin/sh\necho "scancel $*" >>{directory}/scontrol.log',
        }.items():
            (directory / name).write_text(script)
            (directory / name).chmod(0o755)
        self.controller = Controller(node, node.env | {"PATH": f"{directory}:{node.env['PATH']}"})

    def commands(self, *jobs: dict[str, str], code: int = 0, flag: str = "--once") -> str:
        """The calls of scontrol and scancel in a pass over these jobs."""
        (self.directory / "squeue.json").write_text(json.dumps(jobs))
        (self.directory / "scontrol.log").write_text("")
        for job in jobs:
            (self.directory / f"scontrol.{job['JobArrayID']}").write_text(job.get("details", "JOB_GRES=(null)"))
        self.log = self.controller.run(flag, code)
        return (self.directory / "scontrol.log").read_text()

    def released(self, *jobs: dict[str, str], code: int = 0) -> list[str]:
        """The ids that a pass over these jobs hands to the scheduler."""
        return re.findall(r"JobId=(\S+) .*StartTime=now", self.commands(*jobs, code=code))

    def prolog(self, job: dict[str, str], code: int = 0) -> str:
        self.controller.set(SLURM_SCRIPT_CONTEXT="prolog_slurmctld", SLURM_JOB_ID=job["JobID"])
        return self.commands(job | {"State": "CONFIGURING"}, code=code, flag="--prolog")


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


@pytest.mark.gate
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


def comment(commands: str) -> str:
    return re.findall(r"(?m)AdminComment=(.*?)(?: StartTime|$)", commands)[-1]


def only_hold(node: Nodes) -> Any:
    (hold,) = node.json("hold", "list")["holds"]
    return hold | {"minutes": (hold["ends_at_ms"] - hold["created_at_ms"]) / 60_000}


def test_the_prolog_grows_a_hold_only_within_the_limit(stubs: Stubs) -> None:
    stubs.released(job("1", 1))
    stubs.prolog(job("1", 2))
    for state in "CONFIGURING", "COMPLETING":
        stubs.released(job("1", 5, State=state))
    note = comment(stubs.prolog(job("1", 5), code=1))
    assert stubs.controller.holds() == {"1": "2"}
    note = comment(stubs.commands(job("1", 1, admin_comment=note)))
    assert "requested 5" in note
    assert stubs.released(job("1", 2, admin_comment=note)) == ["1"]


def test_gpus_count_as_allocated_whatever_the_name_of_the_job_says(stubs: Stubs) -> None:
    stubs.controller.count_everything()
    stubs.released(
        job("1", 1, State="RUNNING", details="JOB_GRES=gpu:a100:1"),
        job("2", 1, State="RUNNING", details="JobName=x\n JOB_GRES=gpu:0\n JOB_GRES=gpu:a100:2"),
        job("3", 2, NumTasks="2", details="NtasksPerTRES=1"),
    )
    assert stubs.controller.holds("concurrent_gpus") == {"1": "1", "2": "2", "3": "2"}


def test_a_job_that_cannot_be_sized_stays_held_with_the_reason(stubs: Stubs) -> None:
    stubs.controller.count_everything()
    jobs = job("1", 1, Partition="empty"), job("2", 1) | {"tres-per-node": "gres/shard:1"}
    assert stubs.commands(*jobs).count("quorate: cannot size the job") == 2
    stubs.controller.set(GPU_SHARES="ignore")
    assert stubs.released(*jobs) == ["2"]


def test_gpus_under_another_name_stay_held_until_they_are_mapped(stubs: Stubs) -> None:
    stubs.controller.count_everything()
    asked = job("1", 1) | {"tres-per-node": "gres/amdgpu:1"}
    assert "amdgpu would escape the GPU quota" in stubs.commands(asked)
    stubs.controller.set(IGNORE_GRES="amdgpu")
    assert "would escape" not in stubs.commands(asked)


def test_a_job_that_slurm_cannot_start_gives_its_room_back(stubs: Stubs) -> None:
    stubs.released(job("1", 4))
    note = comment(stubs.commands(job("1", 4, EligibleTime="1", Reason="PartitionTimeLimit")))
    assert stubs.released(job("1", 4, admin_comment=note), job("2", 4), job("3", 3)) == ["3"]


def queued(node: Nodes) -> list[str]:
    waiters = [hold for hold in node.json("hold", "list", "--include-waiters")["holds"] if "WAITING" in hold["state"]]
    return [hold["job"].removeprefix("slurm/hpc/") for hold in sorted(waiters, key=lambda hold: hold["hold_id"])]


def test_waiters_queue_by_tier_and_priority_within_the_depth(stubs: Stubs, node: Nodes) -> None:
    stubs.controller.set(QUEUE_DEPTH="3")
    jobs = [job("1", 4, State="RUNNING")]
    for fields, order in [
        ({"PriorityLong": "5"}, "2"),
        ({"PriorityLong": "7"}, "32"),
        ({"PriorityLong": "1", "Partition": "mixed"}, "432"),
        ({"PriorityLong": "6"}, "435"),
    ]:
        jobs.append(job(str(len(jobs) + 1), 4 - len(jobs) // 2, **fields))
        stubs.released(*jobs)
        assert queued(node) == list(order)
    holds = node.json("hold", "list", "--include-waiters")["holds"]
    stubs.released(*jobs)
    assert node.json("hold", "list", "--include-waiters")["holds"] == holds


def test_a_new_task_of_an_array_moves_nobody_back_and_still_goes_first(stubs: Stubs, node: Nodes) -> None:
    first, second = (job(f"3_{task}", 2, PriorityLong="9") for task in (1, 2))
    jobs = job("1", 4, State="RUNNING"), job("2", 2, PriorityLong="1"), first
    stubs.released(*jobs)
    stubs.released(*jobs, second)
    assert queued(node) == ["3_1", "2", "3_2"]
    assert stubs.released(*jobs[1:], second) == ["3_1", "3_2"]


def test_a_job_gains_priority_with_its_age_while_it_is_held(stubs: Stubs) -> None:
    (stubs.directory / "scontrol.config").write_text("PriorityWeightAge = 700\nPriorityMaxAge = 7-00:00:00\n")
    now = int(time.time())
    ages = {"1": (1, 30), "2": (550, 2), "3": (720, 0)}
    jobs = [job(it, 1, PriorityLong=str(base), SubmitTime=str(now - days * 86400)) for it, (base, days) in ages.items()]
    assert stubs.released(*jobs) == ["2", "3", "1"]


def test_a_granted_job_yields_only_to_a_waiter_that_then_fits_and_only_once_it_is_held(stubs: Stubs) -> None:
    granted = [job(it, 1, PriorityLong=it) for it in "123"]
    assert stubs.released(job("4", 1, State="RUNNING"), *granted) == ["3", "2", "1"]
    jobs = [job("4", 1, State="RUNNING"), *(it | {"EligibleTime": "1", "Reason": "Resources"} for it in granted)]
    assert "quorate: held" not in stubs.commands(*jobs, job("5", 4, PriorityLong="9"))
    urgent = job("6", 2, PriorityLong="9")
    assert re.findall(r"JobId=(\d) AdminComment=quorate: held", stubs.commands(*jobs, urgent)) == ["1", "2"]
    assert stubs.controller.holds()["6"] == "waiting"
    assert stubs.released(jobs[0], *granted[:2], jobs[3], urgent) == ["6"]
    assert stubs.controller.holds() == {"3": "1", "4": "1", "6": "2"}


def test_a_reserved_node_takes_the_room_of_a_job_unless_its_start_is_near(stubs: Stubs) -> None:
    now, reservations = int(time.time()), stubs.directory / "scontrol.reservations"
    fields = {"ReqNodes": "n1", "TimeLimit": "3-00:00:00"}
    given = job("1", 2, EligibleTime="1", Reason="ReqNodeNotAvail, Reserved for maintenance", **fields)
    stubs.released(job("1", 2, **fields))
    # The reason may be older than the deletion of its reservation.
    assert "update" not in stubs.commands(given)
    reservations.write_text(f"ReservationName=work StartTime={now} EndTime={now + 9000} Nodes=n1")
    for kept in {"StartTime": str(now + 300)}, {"Reason": "Priority"}:
        assert "update" not in stubs.commands(given | kept)
    note = comment(stubs.commands(given | {"StartTime": str(now + 9000)}))
    assert "Slurm cannot start it: ReqNodeNotAvail until 20" in note
    assert stubs.released(job("1", 2, admin_comment=note, **fields)) == []
    assert stubs.controller.holds() == {}
    reservations.write_text("")
    assert stubs.released(job("1", 2, admin_comment=note, **fields)) == ["1"]


def test_the_epilog_stops_the_cost_but_escapes_no_notice(stubs: Stubs, node: Nodes) -> None:
    def epilog(ended: dict[str, str]) -> None:
        stubs.controller.set(SLURM_SCRIPT_CONTEXT="epilog_slurmctld")
        stubs.commands(ended | {"State": "COMPLETING"}, flag="--epilog")

    stubs.controller.set(PREEMPTIBLE="batch")
    borrower = job("1", 6, Account="web")
    stubs.released(borrower)
    stubs.prolog(borrower)
    epilog(borrower)
    assert only_hold(node)["defer_cost"]
    stubs.prolog(borrower)
    node.run("quota", "set", "acme/ml", "vcpus", "4", "--guarantee=4")
    node.run("reserve", "acme/ml:vcpus=4", "--wait=1h", "--no-block")
    noticed = only_hold(node)
    epilog(borrower)
    assert only_hold(node) == noticed


def test_the_epilog_releases_a_hold_that_no_longer_fits(stubs: Stubs, node: Nodes) -> None:
    stubs.released(job("1", 6, State="RUNNING"))
    stubs.controller.set(SLURM_SCRIPT_CONTEXT="epilog_slurmctld", SLURM_JOB_ID="1")
    stubs.commands(job("1", 6, State="COMPLETING"), flag="--epilog")
    assert stubs.controller.holds() == {}


def test_a_job_is_kept_off_the_gpu_types_that_it_was_not_granted(stubs: Stubs) -> None:
    stubs.controller.count_types(a100=0, h100=1)
    assert "ExcNodeList=,,,n1,,,\n" in stubs.commands(job("1", 1) | {"tres-per-job": "gres/gpu=1"})
    assert stubs.controller.holds("h100") == {"1": "1"}


def untyped(excluded: str = "(null)", **fields: str) -> dict[str, str]:
    return job("1", 1, details=f"ExcNodeList={excluded}", **fields) | {"tres-per-job": "gres/gpu=1"}


def exclusions(commands: str) -> str:
    (found,) = re.findall(r"ExcNodeList=(\S*)", commands)
    return str(found)


@pytest.mark.parametrize("cause", ["drain", "partition", "requeue"])
def test_a_job_loses_its_gpu_type_with_its_grant_and_keeps_its_own_exclusions(stubs: Stubs, cause: str) -> None:
    stubs.controller.count_types(a100=1, h100=1)
    (stubs.directory / "sinfo").write_text(SINFO.replace("batch 2 1 2 8000 gpu:h100", "new 2 1 2 8000 gpu:h100"))
    both = {"Partition": "batch,new"}
    given = untyped(exclusions(stubs.commands(untyped("n3", **both))), EligibleTime="1", **both)
    assert "update" not in stubs.commands(given)
    if cause == "drain":
        (stubs.directory / "sinfo.states").write_text("drained n1")
    elif cause == "partition":
        (stubs.directory / "scontrol.partitions").write_text("PartitionName=batch State=DOWN")
    else:
        given["EligibleTime"] = str(int(time.time()) + 120)
    commands = stubs.commands(given)
    assert (comment(commands), exclusions(commands)) == ("quorate: held", "n3")
    if cause != "requeue":
        stubs.commands(untyped("n3", **both))
        assert (stubs.controller.holds("a100"), stubs.controller.holds("h100")) == ({}, {"1": "1"})


def test_a_job_moves_to_a_gpu_type_with_free_nodes_only_within_its_limit_and_once_it_is_held(stubs: Stubs) -> None:
    stubs.controller.count_types(a100=1, h100=0)
    (stubs.directory / "sinfo.use").write_text("n1 1/1/0/2 100 gpu:a100:2(IDX:0-1)\nn2 0/2/0/2 0 gpu:h100:0,fpga:0\n")
    given = untyped(exclusions(stubs.commands(untyped())), EligibleTime="1", Reason="Resources")
    assert "update" not in stubs.commands(given)
    stubs.controller.limit(h100=1)
    assert comment(stubs.commands(given)) == "quorate: held"
    assert stubs.controller.holds("a100") == {"1": "1"}
    assert exclusions(stubs.commands(untyped())) == ",,,n1,,,"
    assert (stubs.controller.holds("a100"), stubs.controller.holds("h100")) == ({}, {"1": "1"})


def test_a_refused_allocation_is_asked_for_in_either_gpu_type(stubs: Stubs) -> None:
    stubs.controller.count_types(a100=1, h100=2)
    assert stubs.released(untyped(admin_comment="quorate: allocated cpu=1 gpu:a100=2; over the limit")) == ["1"]
    assert (stubs.controller.holds("a100"), stubs.controller.holds("h100")) == ({}, {"1": "2"})


def test_a_job_needs_only_the_gpu_types_of_its_reservation_unless_it_may_leave_it(stubs: Stubs) -> None:
    stubs.controller.count_types(a100=9, h100=9)
    records = "a Nodes=n1", "h Nodes=n2", "flex Nodes=n1 Flags=FLEX,SPEC_NODES", "any Nodes=n1 Flags=ANY_NODES", "bare"
    (stubs.directory / "scontrol.reservations").write_text("".join(f"ReservationName={it}\n" for it in records))
    names = "a", "a,h", "a,flex", "any", "bare", "gone"
    stubs.controller.node.run("quota", "set", "acme/ml", "vcpus", "8")
    stubs.released(*(asking(str(it), "gpu:1", Partition="batch", Reservation=name) for it, name in enumerate(names)))
    assert (set(stubs.controller.holds("a100")), set(stubs.controller.holds("h100"))) == (set("012345"), set("12345"))


def test_cpus_are_rounded_up_to_cores_by_the_share_of_each_node_if_it_is_known(stubs: Stubs, node: Nodes) -> None:
    (stubs.directory / "scontrol.config").write_text("SelectTypeParameters = CR_CORE\n")
    for scope in "acme", "acme/ml":
        node.run("quota", "set", scope, "vcpus", "100")
    cases = [
        (8, {"NumTasks": "8", "NTPerNode": "4"}, "8"),
        (6, {"NumTasks": "6", "NTPerNode": "3"}, "8"),
        (2, {"MinCpus": "4"}, "8"),
        (2, {"tres-per-node": "gres:gpu:1", "cpus-per-tres": "gres:gpu:4"}, "8"),
        # Slurm may split these unevenly.
        (8, {"NumTasks": "8"}, "10"),
        (2, {"tres-per-job": "gres:gpu:4", "cpus-per-tres": "gres:gpu:1"}, "6"),
    ]
    stubs.released(*(job(str(n), it[0], Partition="threads", MaxNodes="2", **it[1]) for n, it in enumerate(cases)))
    assert stubs.controller.holds() == {str(n): it[2] for n, it in enumerate(cases)}


def test_newer_releases_show_whole_nodes_in_another_field_and_unknown_ones_warn(stubs: Stubs) -> None:
    (stubs.directory / "scontrol.version").write_text("slurm 26.05.3")
    whole = job("2", 1, OverSubscribe="NO", Exclusive="NODE", NumTasks="2", MaxNodes="2", NumNodes="1")
    stubs.released(job("1", 1, OverSubscribe="NO", Exclusive="NO"), whole)
    assert stubs.controller.holds() == {"1": "1", "2": "2"}
    (stubs.directory / "scontrol.version").write_text("slurm 26.11.0")
    assert "WARNING Slurm 26.11" in stubs.controller.run()


def test_a_hold_outlasts_the_time_limit_of_its_job(stubs: Stubs, node: Nodes) -> None:
    stubs.released(job("1", 4, TimeLimit="30:00"))
    assert only_hold(node)["minutes"] == 40
    node.run("quota", "set", "acme/ml", "vcpus", "1", "--force")
    stubs.released(job("1", 4, State="RUNNING", TimeLimit="1-00:00:00", TimeUsed="20:00"))
    assert only_hold(node)["minutes"] == 1430


def test_a_max_run_refuses_limits_or_cancels_a_job(stubs: Stubs, node: Nodes) -> None:
    node.run("quota", "set", "acme", "vcpus", "8", "--max-run=1d90m")
    unlimited = job("1", 1, TimeLimit="365-00:00:00")
    assert stubs.commands(unlimited, job("2", 1, TimeLimit="2-00:00:00")).count("max-run of 1530 min") == 1
    assert "JobId=1 TimeLimit=1530" in stubs.prolog(unlimited)
    stubs.released(job("3", 1))
    assert "scancel 3" in stubs.commands(job("3", 1, State="RUNNING", TimeUsed="1-01:30:00"))
    assert stubs.controller.holds() == {"3": "1"}


def test_a_max_run_applies_to_a_scope_that_the_first_job_creates(stubs: Stubs, node: Nodes) -> None:
    node.run("quota", "set", "acme", "vcpus", "8", "--max-run=90m")
    node.run("rule", "put", "accounts", "--scope=acme", "--template=enterprise", "--auto-create")
    assert stubs.commands(job("1", 1, Account="new", TimeLimit="2:00:00")).count("max-run of 90 min") == 1
    assert stubs.released(job("2", 1, Account="new", TimeLimit="1:00:00")) == ["2"]


def test_a_job_that_started_without_the_max_run_runs_on_and_stays_counted(stubs: Stubs, node: Nodes) -> None:
    node.run("reserve", "acme/ml:vcpus=1", "--commit", "--for=4m", "--job=slurm/hpc/1")
    node.run("quota", "set", "acme", "vcpus", "8", "--max-run=1h")
    ages = {"1": "2:00:00", "2": "2:00:00", "3": "59:00"}
    commands = stubs.commands(*(job(job_id, 1, State="RUNNING", TimeUsed=age) for job_id, age in ages.items()))
    assert not re.search("scancel|TimeLimit", commands)
    assert stubs.log.count("left running") == 2
    assert stubs.controller.holds() == dict.fromkeys(ages, "1")


def test_a_job_is_sized_on_the_nodes_that_it_lists_if_they_suffice(stubs: Stubs) -> None:
    whole = {"Partition": "mixed", "OverSubscribe": "NO", "ReqNodes": "small"}
    assert stubs.released(job("1", 1, MaxNodes="2", **whole), job("2", 1, **whole)) == ["2"]
    assert stubs.controller.holds() == {"2": "2"}


def test_a_prolog_of_the_site_warns_unless_ours_runs_too(stubs: Stubs) -> None:
    site = stubs.directory / "prolog.sh"
    cases = (f"# {PROLOG}", [site], True), (f"exec {PROLOG}", [site], False), ("", [PROLOG, site], False)
    for script, paths, warns in cases:
        site.write_text(script)
        config = "".join(f"PrologSlurmctld[{index}] = {path}\n" for index, path in enumerate(paths))
        (stubs.directory / "scontrol.prologs").write_text(config)
        stubs.commands()
        assert ("PrologSlurmctld" in stubs.log) == warns, script


def test_gpu_jobs_beyond_the_depth_are_not_read_and_do_not_delay_a_free_job(stubs: Stubs) -> None:
    stubs.controller.count_everything()
    stubs.controller.set(RESOURCES="concurrent_gpus", QUEUE_DEPTH="1")
    commands = stubs.commands(*(job(job_id, 1) | {"tres-per-job": "gres/gpu=1"} for job_id in "123"), job("4", 1))
    assert set(re.findall(r"show job (\d+)", commands)) == {"1", "4"}
    assert "JobId=4 AdminComment=quorate: granted" in commands


def test_the_prolog_does_not_replace_a_reclaimed_hold(stubs: Stubs, node: Nodes) -> None:
    stubs.controller.count_everything()
    stubs.controller.set(PREEMPTIBLE="batch")
    node.run("quota", "set", "acme/ml", "vcpus", "4", "--guarantee=4")
    stubs.released(job("1", 6, Account="web"))
    node.run("reserve", "acme/ml:vcpus=4", "--wait=1h", "--no-block")
    noticed = only_hold(node)
    assert "reclaimed" in comment(stubs.prolog(job("1", 4, Account="web", details="JOB_GRES=gpu:1"), code=1))
    assert only_hold(node) == noticed


def test_an_allocation_that_scontrol_does_not_show_yet_is_read_again(stubs: Stubs) -> None:
    log = stubs.directory / "controller.log"

    def has_logged(text: str) -> None:
        assert text in log.read_text()

    stubs.commands(job("1", 1, State="RUNNING", details=""), code=1)
    stubs.controller.set(INTERVAL="1s")
    with running(stubs.controller.command, log):
        eventually(has_logged, "shows no allocation")
        (stubs.directory / "scontrol.1").write_text("JOB_GRES=(null)")
        eventually(has_logged, "counted by force")
    assert stubs.controller.holds() == {"1": "1"}


def test_a_late_start_yields_to_a_booking_but_not_to_a_head(stubs: Stubs, node: Nodes) -> None:
    node.run("cluster", "settings", "--backfill-window=1ms")
    node.run("reserve", "acme/ml:vcpus=4", "--commit", "--for=5m", "--job=slurm/hpc/1")
    node.run("reserve", "acme/web:vcpus=8", "--wait=1h", "--no-block")
    eventually(lambda: node.run("reserve", "acme/ml:vcpus=1", "--check", code=3))
    assert stubs.released(job("1", 4, TimeLimit="30:00")) == ["1"]
    assert only_hold(node)["minutes"] == 40
    node.run("booking", "create", "acme/web:vcpus=8", "--from=+1h", "--until=+2h")
    assert stubs.released(job("1", 4, TimeLimit="2:00:00")) == []
    assert node.json("hold", "list")["holds"] == []


def test_a_hold_is_released_only_after_its_job_was_seen_held(stubs: Stubs) -> None:
    assert stubs.released(job("1", 3)) == ["1"]
    stubs.released(job("1", 3, EligibleTime="1", PriorityLong="0"))
    assert stubs.controller.holds() == {"1": "3"}
    stubs.released(job("1", 3, PriorityLong="0"))
    assert stubs.controller.holds() == {}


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


@pytest.mark.parametrize("name", ["INTERVAL", "QUEUE_DEPTH", "RESOURCES", "FAIL", "GPU_TYPES", "GPU_SHARES", "GRES"])
def test_a_bad_setting_is_named(stubs: Stubs, name: str) -> None:
    stubs.controller.set(**{name: "0"})
    assert re.search(f'{name} (is|has) "0"', stubs.controller.run(code=1))


def test_a_grant_does_not_follow_a_job_to_another_account(stubs: Stubs) -> None:
    assert stubs.released(job("1", 6, Account="web")) == ["1"]
    assert stubs.released(job("1", 6)) == []
    assert stubs.controller.holds() == {}


def asking(job_id: str, gres: str, **fields: str) -> dict[str, str]:
    return job(
        job_id, 1, **{"Partition": "devices", "tres-per-node": f"gres:{gres}", "details": f"JOB_GRES={gres}"} | fields
    )


@pytest.mark.gate
def test_the_page_puts_jobs_under_the_plan_of_the_pool(stubs: Stubs) -> None:
    stubs.controller.follow_page()
    small, large = asking("1", "gpu:2", Account="vision"), asking("2", "gpu:2", Account="vision", MaxNodes="40")
    assert stubs.released(small, large) == ["1"]
    assert "WARNING" not in stubs.log
    assert "AdminComment" not in stubs.prolog(small)
    assert stubs.controller.holds("concurrent_gpus") == {"1": "2"}


def test_gpus_under_another_name_are_reported_once_and_can_be_mapped(stubs: Stubs) -> None:
    stubs.controller.limit(gpus=3)
    stubs.controller.set(RESOURCES="vcpus concurrent_gpus")
    jobs = asking("1", "gpu:2", State="RUNNING"), asking("2", "gpu:2")
    text = blocks(PAGE, "uncounted")[0].strip().replace("pool/vision", "acme/ml")
    assert stubs.commands(*jobs, code=1).count(text) == 2
    assert stubs.log == f"WARNING slurm/hpc/1: {text}\n"
    stubs.controller.set(GRES="gpu=gpus")
    assert "no quota" not in stubs.commands(*jobs) + stubs.log
    assert stubs.controller.holds("gpus") == {"1": "2", "2": "waiting"}


def test_a_job_with_an_unmapped_device_runs_with_a_warning(stubs: Stubs) -> None:
    assert stubs.released(asking("1", "gpu:1"), asking("2", "gpu:1"), asking("3", "fpga:1")) == ["1", "2", "3"]
    assert re.findall(r"no quota counts (\S+):", stubs.log) == ["gpu", "fpga"]
    note = comment(stubs.prolog(asking("1", "gpu:1", admin_comment="of the site")))
    assert re.match("of the site; .*concurrent_gpus.*gpu=RESOURCE in GRES", note)
    assert "update" not in stubs.commands(asking("1", "gpu:1", State="RUNNING", admin_comment=note))


@pytest.mark.parametrize(
    ("settings", "gres", "warned"),
    [
        ("IGNORE_GRES=nic,gpu", "gpu:h100:1", []),
        ("IGNORE_GRES=gpu:h100", "gpu:h100:1", []),
        ("IGNORE_GRES=gpu:a100", "gpu:h100:1", ["gpu"]),
        ("GPU_TYPES=a100=other", "gpu:a100:1", []),
        ("GPU_TYPES=a100=other", "gpu:h100:1", ["gpu:h100"]),
        ("GPU_TYPES=a100=other", "gpu:1", ["gpu"]),
        ("GPU_TYPES=a100=other GRES=gpu=gpus", "gpu:h100:1", []),
        ("GPU_TYPES=a100=other IGNORE_GRES=gpu:h100", "gpu:h100:1", []),
        ("", "shard:1", ["shard"]),
        ("GRES=gpu=gpus GPU_SHARES=ignore", "shard:1", []),
        ("GRES=gpu=gpus,shard=other", "shard:1", []),
        ("GRES=disk=other", "disk:2K", []),
        ("RESOURCES=", "fpga:1", ["fpga"]),
        ("RESOURCES= SCOPE=acme/bare", "fpga:1", ["fpga"]),
        ("RESOURCES= SCOPE=bare", "fpga:1", []),
    ],
)
def test_a_warning_is_given_only_when_due(
    stubs: Stubs, node: Nodes, settings: str, gres: str, warned: list[str]
) -> None:
    for scope in "bare", "acme/bare":
        node.run("scope", "create", scope)
    stubs.controller.limit(gpus=2, other=2048)
    stubs.controller.set(**dict(pair.split("=", 1) for pair in settings.split()))
    asked = asking("1", gres, Partition="batch" if "100" in gres else "devices")
    assert stubs.released(asked) == ["1"]
    for output in stubs.log, stubs.prolog(asked):
        assert re.findall(r"no quota counts (\S+):", output) == warned


def test_a_job_gets_a_gpu_type_whose_nodes_have_its_other_devices(stubs: Stubs) -> None:
    stubs.controller.count_types(a100=1, h100=1)
    assert "ExcNodeList=,,,n1,,,\n" in stubs.commands(asking("1", "gpu:1,gres:fpga:1", Partition="batch"))


def test_a_mapping_that_cannot_work_is_named(stubs: Stubs) -> None:
    stubs.controller.set(GPU_TYPES="A100=a h100=h", GRES="gpu=gpus fgpa=f disk=d")
    assert "gpus is not registered" in comment(stubs.commands(asking("1", "gpu:1")))
    assert re.findall(r"maps (\w+)", stubs.log) == ["A100", "fgpa"]
    good = stubs.controller.config.read_text()
    for bad, message in {
        "RESOURCES=gpus": 'GRES="gpu=gpus"',
        "GRES=fpga=vcpus": "counts vcpus already",
        "GRES=gpu=a": "counts a already",
        "GRES=gpu=x,gpu=y": "twice",
        "IGNORE_GRES=nic=1": "write NAME",
    }.items():
        stubs.controller.config.write_text(good + bad)
        assert message in stubs.controller.run(code=1)
