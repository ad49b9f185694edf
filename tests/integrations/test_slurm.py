"""The controller, the submit plugin and the hooks under a real Slurm. Jobs are numbered from 1."""

import time
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path

import pytest
from guide import run_guide
from harness import eventually
from slurm import CONFIG, THREE_NODES, Slurm, start_slurm


@pytest.fixture
def slurm(tmp_path: Path) -> Iterator[Slurm]:
    with start_slurm(tmp_path / "node") as started:
        yield started


def has_holds(slurm: Slurm, holds: dict[str, str]) -> None:
    assert slurm.controller.holds() == holds


def test_the_hooks_refuse_a_job_only_after_it_has_preempted_another(slurm: Slurm) -> None:
    slurm.use_hooks()
    slurm.submit("-Aweb -c8")
    eventually(has_holds, slurm, {"1": "8"})
    slurm.shows("1", "State", "RUNNING")
    slurm.submit("-purgent -c6 --no-requeue")
    slurm.shows("2", "State", "CANCELLED")
    assert slurm.field("1", "RestartCnt") == "1"


def test_the_controller_takes_over_from_the_hooks_and_releases_what_an_epilog_leaked(slurm: Slurm) -> None:
    slurm.use_hooks()
    for flags in "-c1", "-c2", "-c4 --hold":
        slurm.submit(flags)
    eventually(has_holds, slurm, {"1": "1", "2": "2"})
    slurm.shows("1,2", "State", "RUNNING\nRUNNING")
    slurm.controller.set(TIMEOUT="100ms")
    slurm.node.kill()
    slurm.user("scancel 1")
    slurm.shows("1", "State", "CANCELLED")
    slurm.stop()
    slurm.node.start()
    slurm.controller.set(TIMEOUT="10s")
    has_holds(slurm, {"1": "1", "2": "2"})
    slurm.start()
    slurm.settles({"2": "2"})
    slurm.user("scontrol release 3")
    slurm.settles({"2": "2", "3": "waiting"})


def test_a_job_over_its_quota_preempts_nothing_and_is_not_cancelled(slurm: Slurm) -> None:
    slurm.submit("-Aweb -c8")
    slurm.settles({"1": "8"})
    for flags in "-c6", "-c4", "-Anobody":
        slurm.submit(f"-purgent --no-requeue {flags}")
    slurm.settles({"1": "8", "3": "waiting"})
    assert "acme/ml vcpus hard limit 4, used 0, held 0, requested 6" in slurm.field("2", "admin_comment")
    assert "acme/nobody" in slurm.field("4", "admin_comment")
    assert "quorate: waiting as hold" in run_guide("docs/integrations/slurm.md", slurm.env, slurm.node.directory)
    assert slurm.field("1", "RestartCnt") == "0"
    slurm.node.run("quota", "set", "acme/ml", "vcpus", "6")
    slurm.user("scancel 3")
    slurm.settles({"1": "8", "2": "waiting"})
    slurm.user("scancel 1")
    slurm.settles({"2": "6"})


def test_a_job_queues_only_once_it_is_eligible_and_its_owner_cannot_start_it(slurm: Slurm) -> None:
    for flags in "-c4", "--hold", "--begin=now+1hour", "--dependency=afterany:1", "--dependency=afterok:1":
        slurm.submit(flags)
    slurm.user("scontrol update JobId=3 JobName=later")
    slurm.settles({"1": "4"})
    slurm.user("scontrol release 2")
    slurm.user("scontrol update JobId=3 StartTime=now")
    slurm.user("scontrol update JobId=3 AdminComment=granted", code=1)
    assert all(slurm.field(job, "EligibleTime") > "2070" for job in "23")
    slurm.settles({"1": "4", "2": "waiting", "3": "waiting"})
    slurm.user("scontrol hold 2")
    slurm.admin("scontrol hold 3")
    slurm.user("scancel 1")
    slurm.settles({"4": "1"})
    assert [slurm.field(job, "Reason") for job in "235"] == ["JobHeldUser", "JobHeldAdmin", "DependencyNeverSatisfied"]


def test_a_granted_job_that_is_enlarged_needs_a_new_grant(slurm: Slurm) -> None:
    slurm.submit("-c2 --mem=5000")
    slurm.submit("--mem=5000")
    slurm.settles({"1": "2", "2": "1"}, {"1"})
    grant = slurm.field("2", "admin_comment")
    slurm.user("scontrol update JobId=2 NumCPUs=3 NumTasks=3")
    assert slurm.field("2", "EligibleTime") == "2070-01-01T00:00:00"
    # As a pass would that had read the job before the change.
    slurm.admin(f"scontrol update JobId=2 'AdminComment={grant}' StartTime=now", code=1)
    slurm.settles({"1": "2", "2": "waiting"})
    slurm.user("scancel 1")
    slurm.settles({"2": "3"})


def test_the_tasks_of_an_array_queue_one_by_one_within_the_throttle_and_the_depth(slurm: Slurm) -> None:
    slurm.controller.set(QUEUE_DEPTH="2")
    slurm.submit("-Aweb --array=1-9:2%1")
    slurm.submit("-c2 --array=0-999")
    slurm.settles({"1_1": "1", "2_0": "2", "2_1": "2", "2_2": "waiting", "2_3": "waiting"})
    slurm.user("scontrol hold 2")
    slurm.user("scancel 1_1 2_0")
    slurm.settles({"1_3": "1", "2_1": "2"})
    # Each release gets a lower priority than the last.
    for tasks in "2", "3", "[4-999]":
        slurm.user(f"scontrol release 2_{tasks}")
    slurm.settles({"1_3": "1", "2_1": "2", "2_2": "2", "2_3": "waiting", "2_4": "waiting"})


def test_a_waiting_task_keeps_its_own_size_and_the_throttle_of_its_array(slurm: Slurm) -> None:
    slurm.submit("-c3")
    slurm.submit("-n2 --array=1-9%1")
    # The second pass sees a pending task with a record of its own.
    for _ in range(2):
        slurm.settles({"1": "3", "2_1": "waiting"})
    slurm.user("scontrol update JobId=2_1 NumCPUs=1 NumTasks=1")
    slurm.settles({"1": "3", "2_1": "1"})


def test_a_change_of_a_whole_array_holds_its_granted_tasks_and_spares_the_running_ones(slurm: Slurm) -> None:
    slurm.submit("--mem=5000 -c2 --array=1-3")
    slurm.settles({"1_1": "2", "1_2": "2", "1_3": "waiting"}, {"1_1"})
    slurm.user("scontrol update JobId=1 Comment=sweep")
    assert slurm.field("1_2", "EligibleTime") == "2070-01-01T00:00:00"
    slurm.user("scancel 1_1")
    slurm.settles({"1_2": "2", "1_3": "2"}, {"1_2"})


def test_a_requeued_job_queues_again(slurm: Slurm) -> None:
    slurm.submit("-c4")
    slurm.submit("-c4")
    slurm.settles({"1": "4", "2": "waiting"})
    slurm.user("scontrol requeuehold 1")
    slurm.settles({"2": "4"})
    slurm.user("scontrol release 1")
    slurm.settles({"1": "waiting", "2": "4"})
    slurm.user("scancel 2")
    slurm.settles({"1": "4"})


def test_a_range_of_nodes_asks_for_its_top_and_shrinks_at_the_start(slurm: Slurm) -> None:
    slurm.submit("-N1-2 -c2 -pbatch,spare")
    with slurm.paused_prolog():
        slurm.controller.run()
        has_holds(slurm, {"1": "4"})
    slurm.settles({"1": "2"})


# By the flags of a job: the CPUs and MiB of its grant.
BOUNDS = {
    "CR_Core_Memory": {
        "-n3": (4, 400),
        "-c3 --mem=2G": (4, 2048),
        "-c2 --mem=0": (2, 8000),
        "--exclusive": (8, 800),
        "--mincpus=5": (6, 600),
        "--gpus=1 --cpus-per-gpu=4": (4, 400),
        "-n3 --hint=nomultithread --mem=500": (6, 500),
        "-n2 -c3 --ntasks-per-core=1": (8, 800),
        "-pwide -n16 --mem=500": (16, 1000),
        "-pwide -N1-2 -n8": (10, 1000),
        "-pwide -N1-2 --ntasks-per-node=2 -c2": (8, 800),
    },
    "CR_Socket_Memory": {"-c1": (4, 400)},
    "CR_CPU_Memory": {"-n3 --hint=nomultithread": (3, 300)},
}


@pytest.mark.parametrize("consumable", BOUNDS)
def test_a_grant_covers_all_that_slurm_allocates(tmp_path: Path, consumable: str) -> None:
    layout = "Sockets=2 CoresPerSocket=2 ThreadsPerCore=2"
    # These nodes have no slurmd, so their jobs never start. Slurm accepts them only before localhost.
    wide = f"NodeName=n[1-8] NodeAddr=127.0.0.[11-18] Port=7001 {layout} RealMemory=8000 State=DOWN"
    config = CONFIG.replace("CR_CPU_Memory", consumable).replace("CPUs=8", layout).replace("=ALL", "=localhost")
    with start_slurm(tmp_path / "node", f"{wide}{config}PartitionName=wide Nodes=n[1-8]\n") as slurm:
        controller = slurm.controller
        controller.count_everything()
        for scope in "acme", "acme/ml":
            slurm.node.run("quota", "set", scope, "vcpus", "100")

        def held(job: str) -> tuple[int, Decimal]:
            assert "by force" not in controller.run()
            return int(controller.holds()[job]), Decimal(controller.holds("memory_gb")[job]) * 10**9 / 2**20

        for flags, bound in BOUNDS[consumable].items():
            job = slurm.submit(flags)
            assert held(job) == bound, flags
            if "-pwide" not in flags:
                slurm.shows(job, "State", "RUNNING")
                assert held(job) == bound, flags
            slurm.user(f"scancel {job}")


def test_a_malformed_account_stops_only_its_own_job(slurm: Slurm) -> None:
    for account in "ml:vcpus=0", "ml/../web", "/ml", "ml ", "a|b\nc", "größe", "ml":
        slurm.submit(f"'-A{account}'")
    slurm.settles({"7": "1"})
    assert slurm.controller.run() == ""


def test_gpus_memory_whole_nodes_and_heterogeneous_and_interactive_jobs_are_counted(slurm: Slurm) -> None:
    slurm.controller.count_everything()
    for flags in "--gres=gpu:1 --mem=1500M", "--gpus=1 --mem=1G", "-Aweb --exclusive", "-c2 : -Aml -c1":
        slurm.submit(flags)
    slurm.daemon("srun", "srun", "-Aml", "sleep", "600")
    slurm.settles({"1": "1", "2": "1", "3": "waiting", "4": "waiting", "6": "1"})
    assert slurm.controller.holds("concurrent_gpus") == {"1": "1", "2": "1", "3": "waiting"}
    assert [slurm.controller.holds("memory_gb")[job] for job in "12"] == ["1.572864", "1.073741824"]
    slurm.admin("scancel 1 6")
    slurm.settles({"2": "1", "3": "waiting", "4": "3"}, {"2"})
    assert slurm.admin("squeue -h -j4 -Oadmin_comment:0").count("quorate: granted") == 2
    slurm.user("scancel 2 4")
    slurm.settles({"3": "8"})


def test_a_team_reclaims_its_guarantee_with_the_documented_permissions(slurm: Slurm) -> None:
    node = slurm.node
    node.run("quota", "set", "acme", "vcpus", "8", "--notice=0s")
    node.run("quota", "set", "acme/ml", "vcpus", "4", "--guarantee=4")
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("auth", "role", "put", "slurm", "reserve,settle,view,force")
    token = node.json("auth", "key", "create", "slurm", "--role=slurm", "--scope=acme")["token"]
    slurm.controller.set(PREEMPTIBLE="spare", QUORATE_TOKEN=token)
    for flags in "-c4", "-c2", "-c2 --no-requeue":
        slurm.submit(f"-Aweb -pspare {flags}")
    slurm.settles({"1": "4", "2": "2", "3": "2"})
    slurm.submit("-c4")
    slurm.controller.run()
    has_holds(slurm, {"1": "4", "2": "2", "3": "2", "4": "waiting"})
    slurm.settles({"1": "4", "2": "waiting", "4": "4"})
    assert slurm.field("3", "State") == "CANCELLED"


def paid(slurm: Slurm, scope: str = "acme/ml") -> Decimal:
    return Decimal(slurm.node.json("cost", "report", scope)["total"])


def test_cost_starts_with_the_job_and_not_with_the_grant(slurm: Slurm) -> None:
    slurm.node.run("price", "set", "vcpus", "3600", "--per=hour")
    slurm.submit("-Aweb --mem=5000")
    slurm.submit("--mem=5000")
    slurm.settles({"1": "1", "2": "1"}, {"1"})
    slurm.user("scancel 2 1")
    slurm.settles({})
    assert paid(slurm) == 0 < paid(slurm, "acme/web")


@pytest.mark.parametrize("flags", ["", "-t10", "--array=7", ": -Aml"])
def test_a_job_pays_for_its_elapsed_time_while_the_controller_is_down(tmp_path: Path, flags: str) -> None:
    # The components of a heterogeneous job need a node each.
    with start_slurm(tmp_path / "node", THREE_NODES) as slurm:
        slurm.node.run("price", "set", "vcpus", "3600", "--per=hour")
        job, components = slurm.submit(f"--wrap='sleep 2' {flags}"), 1 + flags.count(":")
        start = time.time()
        slurm.controller.run()
        slurm.shows(job, "State", "\n".join(["COMPLETED"] * components))
        cost, end = paid(slurm), time.time()
        (cpus,) = map(int, slurm.controller.holds().values())
        assert 2 <= cost / cpus <= end - start
        slurm.settles({})
        assert paid(slurm) == cost


def test_a_job_pays_again_once_it_is_resumed_or_restarted(slurm: Slurm) -> None:
    def is_paying(value: bool) -> None:
        (hold,) = slurm.node.json("hold", "list")["holds"]
        assert hold["defer_cost"] != value

    slurm.submit("")
    slurm.settles({"1": "1"})
    for verb in "suspend", "resume":
        slurm.admin(f"scontrol {verb} 1")
        slurm.controller.run()
        is_paying(verb == "resume")
    with slurm.paused_prolog():
        slurm.user("scontrol requeue 1")
        eventually(is_paying, False)
    eventually(is_paying, True)


def test_without_the_epilog_a_job_pays_until_the_next_pass(slurm: Slurm) -> None:
    slurm.node.run("price", "set", "vcpus", "3600", "--per=hour")
    slurm.stop()
    slurm.start(f"JobSubmitPlugins=lua\nPrologSlurmctld={slurm.home}/prolog.sh\n")
    slurm.submit("--wrap=true")
    assert "no EpilogSlurmctld" in slurm.controller.run()
    slurm.shows("1", "State", "COMPLETED")
    slurm.settles({})
    assert paid(slurm) > 0


def test_jobs_keep_their_holds_and_places_across_a_restart_of_each_part(slurm: Slurm) -> None:
    slurm.controller.set(INTERVAL="1s")
    daemon = slurm.daemon("controller", *slurm.controller.command)
    for _ in range(3):
        slurm.submit("-c4")
    eventually(has_holds, slurm, {"1": "4", "2": "waiting", "3": "waiting"})
    place = slurm.node.json("hold", "list", "--include-waiters")["holds"][2]
    slurm.shows("1", "State", "RUNNING")
    daemon.kill()
    slurm.daemon("controller", *slurm.controller.command)
    slurm.node.kill()
    slurm.user("scancel 1")
    slurm.shows("1", "State", "CANCELLED")
    slurm.stop()
    slurm.node.start()
    slurm.start()
    slurm.shows("2", "State", "RUNNING")
    has_holds(slurm, {"2": "4", "3": "waiting"})
    assert slurm.node.json("hold", "list", "--include-waiters")["holds"][1] == place


def test_uninstalling_strands_no_job_and_keeps_begin_times(slurm: Slurm) -> None:
    for flags in "--begin=2060-01-01", "-c4", "--array=1-2":
        slurm.submit(flags)
    slurm.settles({"2": "4", "3_1": "waiting", "3_2": "waiting"})
    slurm.stop()
    slurm.start("")
    slurm.controller.run("--uninstall")
    slurm.shows("3", "State", "RUNNING\nRUNNING")
    assert slurm.field("1", "EligibleTime") == "2060-01-01T00:00:00"
    has_holds(slurm, {})
