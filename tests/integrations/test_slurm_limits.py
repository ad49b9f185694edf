"""The prolog, GPU types and time limits under a real Slurm of three nodes. Jobs are numbered from 1."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import eventually
from slurm import THREE_NODES, Slurm, start_slurm


@pytest.fixture
def slurm(tmp_path: Path) -> Iterator[Slurm]:
    with start_slurm(tmp_path / "node", THREE_NODES) as started:
        yield started


def explains(slurm: Slurm, job: str, text: str) -> None:
    slurm.controller.run()
    assert text in slurm.field(job, "admin_comment")


def test_a_job_that_is_spread_beyond_its_limit_does_not_run_and_waits_for_that_size(slurm: Slurm) -> None:
    slurm.controller.count_everything()
    slurm.controller.set(RESOURCES="concurrent_gpus")
    slurm.node.run("quota", "set", "acme", "concurrent_gpus", "1")
    # With 2 CPUs left on each node, 4 tasks need two nodes, and a GPU on each.
    slurm.submit("-N3 -c6")
    slurm.controller.run()
    slurm.shows("1", "State", "RUNNING")
    output = slurm.home / "output"
    output.mkdir()
    output.chmod(0o777)
    slurm.admin("scontrol update PartitionName=spare State=DOWN")
    slurm.submit(f"-pspare -n4 --gres=gpu:1 -o{output}/job")
    explains(slurm, "2", "granted")
    slurm.admin("scontrol update PartitionName=spare State=UP")
    slurm.shows("2", "RestartCnt", "1")
    eventually(explains, slurm, "2", "hard limit 1, used 0, held 0, requested 2")
    assert not list(output.iterdir())
    slurm.node.run("quota", "set", "acme", "concurrent_gpus", "2")
    explains(slurm, "2", "granted")
    slurm.shows("2", "State", "RUNNING")
    assert slurm.controller.holds("concurrent_gpus") == {"2": "2"}


def test_the_prolog_waits_out_an_outage(slurm: Slurm) -> None:
    slurm.submit("--no-requeue")
    with slurm.paused_prolog():
        slurm.controller.run()
        slurm.controller.set(TIMEOUT="1s", INTERVAL="1s")
        slurm.node.kill()
    eventually(slurm.admin, f"grep 'ERROR job 1' {slurm.node.directory}/prolog.log")
    assert slurm.field("1", "State") == "CONFIGURING"
    slurm.node.start()
    slurm.shows("1", "State", "RUNNING")


def test_a_job_without_a_gpu_type_runs_on_the_one_that_is_granted(slurm: Slurm) -> None:
    slurm.controller.count_types(h100=1, a100=1)
    for flags in "--gpus=1", "--gres=gpu -xn1", "--gpus=1":
        slurm.submit(f"-Aweb {flags}")
    slurm.settles({"1": "2", "2": "2", "3": "waiting"})
    assert [slurm.field(job, "NodeList") for job in "12"] == ["n3", "n2"]
    slurm.user("scancel 1")
    slurm.settles({"2": "2", "3": "2"})
    assert slurm.field("3", "NodeList") == "n3"
    assert slurm.controller.holds("h100") == {"3": "1"}


def test_a_job_beyond_the_limits_of_its_partition_keeps_no_room_until_they_change(slurm: Slurm) -> None:
    for partition in "spare", "urgent":
        slurm.admin(f"scontrol update PartitionName={partition} MaxTime=10 MaxNodes=1")
    for flags in "-pspare -c4 -t20", "-pspare -N2", "-pspare,urgent -c4 -t30", "-c4":
        slurm.submit(flags)
    slurm.settles({"4": "4"})
    explains(slurm, "1", "Slurm cannot start it: PartitionTimeLimit")
    slurm.user("scancel 2 3 4")
    slurm.admin("scontrol update PartitionName=spare MaxTime=20")
    slurm.settles({"1": "4"})


def test_an_exclusive_job_needs_room_only_for_the_node_that_it_lists(slurm: Slurm) -> None:
    slurm.controller.count_types(h100=2, a100=0)
    slurm.submit("-Aweb --exclusive -wn3")
    slurm.settles({"1": "8"})


def test_a_job_ages_from_its_grant(slurm: Slurm) -> None:
    slurm.submit("")
    slurm.shows("1", "AccrueTime", "2070-01-01T00:00:00")
    slurm.settles({"1": "2"})
    assert slurm.field("1", "SubmitTime") <= slurm.field("1", "AccrueTime") <= slurm.field("1", "StartTime")


def test_a_firm_job_ends_at_the_max_run(slurm: Slurm) -> None:
    slurm.node.run("quota", "set", "acme/ml", "vcpus", "4", "--max-run=10s")
    slurm.submit("")
    slurm.settles({"1": "2"})
    assert slurm.field("1", "TimeLimit") == "1:00"
    slurm.settles({})
    assert slurm.field("1", "State") == "CANCELLED"


def test_a_job_that_may_be_shortened_starts_under_the_max_run(slurm: Slurm) -> None:
    slurm.node.run("quota", "set", "acme", "vcpus", "8", "--max-run=1h")
    slurm.admin("scontrol update PartitionName=batch MaxTime=2-0")
    for flags in "-t4:00:00 --time-min=30", "", "-t4:00:00", "-t4:00:00 --time-min=90":
        slurm.submit(f"-Aweb {flags}")
    slurm.settles({"1": "2", "2": "2"})
    # The backfill scheduler may start a job with its minimum.
    assert slurm.field("1", "TimeLimit") in ("30:00", "1:00:00")
    assert [slurm.field(job, "TimeLimit") for job in "23"] == ["1:00:00", "4:00:00"]
    explains(slurm, "3", "240 min exceeds the quota's max-run")
    explains(slurm, "4", "90 min exceeds the quota's max-run")


def test_a_job_in_both_kinds_of_partition_borrows_only_if_that_starts_it(slurm: Slurm) -> None:
    slurm.controller.set(PREEMPTIBLE="spare")
    for account in "ml", "web":
        slurm.node.run("quota", "set", f"acme/{account}", "vcpus", "inherit", "--guarantee=4")
    slurm.admin("scontrol update PartitionName=spare State=DOWN")
    for _ in range(3):
        slurm.submit("-pbatch,spare -c4")
    slurm.settles({"1": "4", "2": "waiting", "3": "waiting"})
    slurm.admin("scontrol update PartitionName=spare State=UP")
    slurm.settles({"1": "4", "2": "4", "3": "waiting"})
    assert [slurm.field(job, "Partition") for job in "23"] == ["spare", "batch,spare"]
    holds = slurm.node.json("hold", "list", "--include-waiters")["holds"]
    assert [hold["job"] for hold in holds if hold["preemptible"]] == ["slurm/hpc/2"]
    # No firm hold could ever be this large.
    slurm.user("scancel 1 2 3")
    slurm.submit("-pbatch,spare -c6")
    slurm.settles({"4": "6"})
    assert slurm.field("4", "Partition") == "spare"
