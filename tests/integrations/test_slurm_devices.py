"""The manual's pool, and devices that no quota counts, under a real Slurm."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from guide import blocks, run_guide
from harness import eventually
from slurm import CONFIG, PAGE, THREE_NODES, Slurm, start_slurm

DEVICES = CONFIG.replace("GresTypes=gpu", "GresTypes=gpu,shard,fpga,nic,disk").replace(
    "gpu:2", "gpu:2,shard:4,fpga:4,nic:4,disk:4G"
)


@pytest.fixture
def slurm(tmp_path: Path) -> Iterator[Slurm]:
    with start_slurm(tmp_path / "node", DEVICES) as started:
        yield started


def uncounted(text: str) -> list[str]:
    return sorted(re.findall(r"no quota counts (\S+):", text))


def comment(slurm: Slurm, job: str) -> str:
    """As the job's owner sees it."""
    return slurm.user(f"squeue -h -tall -j{job} -Oadmin_comment:0")


@pytest.fixture
def typed_slurm(tmp_path: Path) -> Iterator[Slurm]:
    with start_slurm(tmp_path / "node", THREE_NODES) as started:
        yield started


def test_the_page_runs_a_job_under_the_plan_of_the_pool(typed_slurm: Slurm) -> None:
    slurm = typed_slurm
    slurm.controller.follow_page()
    run_guide(PAGE, slurm.env, slurm.node.directory, "first-job")
    slurm.submit("-Aspeech -pspare -c2")
    slurm.settles({"1": "4", "2": "2"})
    assert slurm.controller.holds("concurrent_gpus") == slurm.controller.holds("h100_gpus") == {"1": "2"}
    assert uncounted(comment(slurm, "1,2") + slurm.controller.run()) == []
    slurm.admin("scancel 1 2")
    slurm.settles({})
    assert float(slurm.node.json("cost", "report", "pool/vision")["total"]) > 0
    slurm.controller.config.write_text(re.sub("RESOURCES=.*", "", slurm.controller.config.read_text()))
    slurm.submit("-Avision")
    for text in slurm.controller.run(), comment(slurm, "3"):
        assert re.findall(r"(\w+) has none at or above pool/vision", text) == ["instances", "memory_gb"]


def test_unmapped_devices_run_with_a_warning_also_after_a_requeue(slurm: Slurm) -> None:
    slurm.controller.set(IGNORE_GRES="nic")
    for gres in "gpu:1,fpga:1", "shard:1,fpga:1", "nic:1":
        slurm.submit(f"--gres={gres}")
    assert uncounted(slurm.controller.run()) == ["fpga", "gpu", "shard"]
    slurm.shows("1,2,3", "State", "RUNNING\nRUNNING\nRUNNING")
    assert [uncounted(comment(slurm, job)) for job in "123"] == [["fpga", "gpu"], ["fpga", "shard"], []]
    slurm.user("scontrol requeuehold 1")
    slurm.settles(dict.fromkeys("23", "1"))
    slurm.user("scontrol release 1")
    slurm.settles(dict.fromkeys("123", "1"))
    assert uncounted(comment(slurm, "1")) == ["fpga", "gpu"]


def test_devices_are_limited_once_they_are_mapped_as_the_page_says(slurm: Slurm) -> None:
    controller = slurm.controller
    controller.limit(gpus=1, fpgas=3)
    controller.set(RESOURCES="vcpus concurrent_gpus")
    slurm.submit("--gres=gpu:1,fpga:2,nic:1")
    for text in controller.run(), comment(slurm, "1"):
        assert "concurrent_gpus has none at or above acme/ml" in text
    controller.config.write_text(controller.config.read_text() + blocks(PAGE, "devices")[0])
    slurm.submit("--gpus=1")
    slurm.submit("--gres=fpga:2")
    slurm.settles({"1": "1", "2": "waiting", "3": "waiting"})
    assert controller.holds("fpgas") == {"1": "2", "3": "waiting"}
    assert uncounted(comment(slurm, "1,2,3") + controller.run()) == []


def test_the_grant_of_other_devices_equals_their_allocation(slurm: Slurm) -> None:
    names, controller = ("shard", "fpga", "disk"), slurm.controller
    controller.limit(**dict.fromkeys(names, 2**40))
    controller.set(GRES=" ".join(f"{name}={name}" for name in names))
    for flags, amounts in {
        "-c8 --gres=shard:2,fpga,disk:2G": ["2", "1", str(2**31)],
        "--exclusive": [None, "4", str(2**32)],
    }.items():
        job = slurm.submit(f"-Aweb {flags}")
        with slurm.paused_prolog():
            controller.run()
            assert [controller.holds(name).get(job) for name in names] == amounts
        slurm.settles({job: "8"})
        assert [controller.holds(name).get(job) for name in names] == amounts
        slurm.user(f"scancel {job}")
        slurm.settles({})


def completed(slurm: Slurm, flags: str, task: str = "") -> str:
    job = slurm.submit(f"{flags} --wrap=true") + task
    slurm.shows(job, "State", "COMPLETED")
    return comment(slurm, job)


def test_the_hooks_of_slurmctld_warn_of_devices_that_they_cannot_count(slurm: Slurm) -> None:
    slurm.use_hooks()
    slurm.controller.set(IGNORE_GRES="nic")
    assert uncounted(completed(slurm, "--gres=gpu:1,fpga:1,nic:1 --array=1-2", "_2")) == ["fpga", "gpu"]
    assert uncounted(completed(slurm, "--gres=shard:1")) == ["shard"]
    assert uncounted(completed(slurm, "")) == []
    assert "no quota counts fpga" in (slurm.node.directory / "slurmctld.log").read_text()


def test_the_hooks_of_a_node_warn_until_its_gpus_are_mapped(tmp_path: Path) -> None:
    with start_slurm(
        tmp_path / "node", DEVICES + "Prolog={home}/hook.sh\nEpilog={home}/hook.sh\nPrologFlags=Alloc\n"
    ) as slurm:
        slurm.use_hooks()
        slurm.controller.limit(gpus=2)
        slurm.controller.set(RESOURCES="vcpus concurrent_gpus")
        text = blocks(PAGE, "uncounted")[0].strip().replace("pool/vision", "acme/ml")
        assert completed(slurm, "--gpus=1") == f"quorate: {text}"
        slurm.controller.set(GRES="gpu=gpus")
        assert uncounted(completed(slurm, "--gpus=1") + completed(slurm, "--gres=shard:1")) == []
        job = slurm.submit("--gpus=2")

        def is_counted() -> None:
            assert slurm.controller.holds("gpus") == {f"{job}/localhost": "2"}

        eventually(is_counted)
