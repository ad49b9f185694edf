"""The hooks for libvirt and Slurm, called with the arguments, input and environment that their manuals give."""

import json
import os
import re
import shlex
from pathlib import Path
from uuid import UUID

import pytest
from guide import blocks, run_guide
from harness import ROOT, TOOLS
from nodes import Nodes, execute


class Host:
    def __init__(self, node: Nodes, directory: Path) -> None:
        self.node = node
        self.directory = directory
        self.config = directory / "hook.env"
        directory.mkdir()
        (directory / "qemu").symlink_to(ROOT / "deploy/libvirt/qemu.sh")
        self.set(**node.env, SCOPE="acme", HOST=directory.name, STATE_DIR=str(directory))

    def set(self, **settings: str) -> None:
        with self.config.open("a") as file:
            file.writelines(f"{name}={shlex.quote(value)}\n" for name, value in settings.items())

    def qemu(self, operations: str, guest: int = 1, code: int = 0, xml: str | None = None) -> str:
        for operation in operations.split():
            stage = "end" if operation in ("stopped", "release") else "begin"
            command = [self.directory / "qemu", f"guest {guest}", operation, stage, "-"]
            result = execute(command, {"QUORATE_HOOK_CONFIG": str(self.config)}, code=code, stdin=xml or domain(guest))
            assert result.stdout == "", "libvirt would take it for the domain"
        return result.stderr

    def slurm(self, context: str, job: int = 1, code: int = 0, **more: str) -> str:
        env = {
            "QUORATE_HOOK_CONFIG": str(self.config),
            "SLURM_SCRIPT_CONTEXT": context,
            "SLURM_CLUSTER_NAME": "hpc",
            "SLURM_JOB_ID": str(job),
            "SLURM_JOB_USER": "pat",
            "SLURM_JOB_ACCOUNT": "ml",
            "SLURM_JOB_NUM_NODES": "3",
            "SLURM_JOB_CPUS_PER_NODE": "3(x2),2",
        }
        return execute([ROOT / "deploy/slurm/hook.sh"], env | more, code=code).stderr

    def holds(self) -> dict[str, dict[str, str]]:
        holds = self.node.json("hold", "list", "acme/ml")["holds"]
        by_job = {hold["job"]: {line["resource"]: line["used"] for line in hold["lines"]} for hold in holds}
        assert len(by_job) == len(holds), "something is counted twice"
        return by_job


def domain(guest: int) -> str:
    return f"""<domain type='kvm' id='{guest}'>
  <name>guest {guest}</name>
  <uuid>{UUID(int=guest)}</uuid>
  {blocks("docs/integrations/jobs.md", "metadata")[0]}
  <memory unit='KiB'>2097152</memory>
  <currentMemory unit='KiB'>1048576</currentMemory>
  <vcpu placement='static' current='2'>8</vcpu>
</domain>"""


def guests(host: str, *numbers: int) -> dict[str, dict[str, str]]:
    amounts = {"instances": "1", "vcpus": "8", "memory_gb": "2.147483648"}
    return {f"libvirt/{host}/{UUID(int=number)}": amounts for number in numbers}


@pytest.fixture
def host(node: Nodes, tmp_path: Path) -> Host:
    """Has room for one guest or one job."""
    node.run("scope", "create", "acme")
    node.run("scope", "create", "acme/ml")
    for resource, limit in {"vcpus": "8", "memory_gb": "64", "instances": "9", "concurrent_gpus": "2"}.items():
        node.run("quota", "set", "acme", resource, limit)
    return Host(node, tmp_path / "a")


@pytest.mark.gate
def test_every_start_of_a_guest_is_decided_anew(host: Host) -> None:
    host.qemu("prepare start started")
    assert "requested 8: short by 8" in host.qemu("prepare", guest=2, code=1)
    host.qemu("stopped release", guest=2)
    assert host.holds() == guests("a", 1)
    host.qemu("stopped release")
    host.qemu("restore prepare", guest=2)
    host.qemu("prepare", code=1)
    assert host.holds() == guests("a", 2)


def test_a_guest_migrates_under_a_full_quota_with_the_documented_permissions(host: Host, tmp_path: Path) -> None:
    node, target = host.node, Host(host.node, tmp_path / "b")
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("auth", "role", "put", "hook", "reserve,settle,view,force")
    token = node.json("auth", "key", "create", "hook", "--role", "hook", "--scope", "acme")["token"]
    for each in (host, target):
        each.set(QUORATE_TOKEN=token)
    host.qemu("prepare")
    target.qemu("migrate prepare start stopped release")
    assert host.holds() == guests("a", 1)
    target.qemu("migrate prepare start started")
    host.qemu("stopped release")
    assert host.holds() == guests("b", 1)
    host.qemu("migrate")
    os.utime(host.directory / str(UUID(int=1)), (0, 0))
    host.qemu("prepare", code=1)


def test_a_guest_is_counted_once_after_a_crash_or_a_reconnect(host: Host) -> None:
    host.qemu("prepare prepare reconnect")
    host.qemu("reconnect attach", guest=2)
    assert host.holds() == guests("a", 1, 2)


def test_the_guide_installs_the_hook_where_debians_apparmor_profile_lets_it_run(host: Host, tmp_path: Path) -> None:
    profile = TOOLS.parent / "libvirt/etc/apparmor.d/usr.sbin.libvirtd"
    if not profile.exists():
        pytest.skip("the profile is unpacked on Debian 12 only")
    rules = re.findall(r"(?m)^  (/\S+) (\w*x\w*),$", profile.read_text())
    globs = {"**": ".*", "*": "[^/]*", "{": "(", ",": "|", "}": ")"}

    def modes(path: Path) -> list[str]:
        real = str(path.resolve()).removeprefix(str(tmp_path))
        return [mode for rule, mode in rules if re.fullmatch(re.sub(r"\*+|[{,}]", lambda it: globs[it[0]], rule), real)]

    hook = tmp_path / "etc/libvirt/hooks/qemu.d/quorate"
    hook.parent.mkdir(parents=True)
    hook.symlink_to(tmp_path / "usr/local/lib/quorate/libvirt/qemu.sh")
    assert modes(hook) == modes(tmp_path / "usr/local/bin/quorate") == []
    run_guide("docs/integrations/jobs.md", host.node.env, tmp_path, "install", {"sudo ": "", " /": f" {tmp_path}/"})
    (shell,) = re.findall(r"(?m)^exec (\S+)", hook.read_text())
    assert (modes(hook), modes(Path(shell))) == (["rmix"], ["PUx"])
    hook.write_text(hook.read_text().replace("/usr/local", f"{tmp_path}/usr/local"))
    hook.replace(host.directory / "qemu")
    host.qemu("prepare")
    assert host.holds() == guests("a", 1)


@pytest.mark.gate
def test_a_job_is_counted_over_all_its_nodes_and_again_when_requeued(host: Host) -> None:
    host.slurm("prolog_slurmctld")
    assert "requested 8: short by 8" in host.slurm("prolog_slurmctld", job=2, code=1)
    host.slurm("epilog_slurmctld", job=2)
    assert host.holds() == {"slurm/hpc/1": {"vcpus": "8", "instances": "3"}}
    host.slurm("epilog_slurmctld")
    host.slurm("prolog_slurmctld", job=2, SLURM_JOB_RESTART_COUNT="1")
    host.set(LOG=str(host.directory / "log"))
    host.slurm("prolog_slurmctld", code=1, SLURM_JOB_RESTART_COUNT="1")
    assert "requested 8: short by 8" in (host.directory / "log").read_text()
    assert list(host.holds()) == ["slurm/hpc/2"]


def test_gpus_are_counted_on_each_node_even_above_the_limit(host: Host) -> None:
    for name in ("n1", "n2"):
        host.slurm("prolog_slurmd", SLURMD_NODENAME=name, SLURM_JOB_GPUS="0,3")
    host.slurm("epilog_slurmd", SLURMD_NODENAME="n1", SLURM_JOB_GPUS="0,3")
    assert host.holds() == {"slurm/hpc/1/n2": {"concurrent_gpus": "2"}}


def test_reconcile_repairs_the_holds_of_a_hook(host: Host) -> None:
    small = {"SLURM_JOB_NUM_NODES": "1", "SLURM_JOB_CPUS_PER_NODE": "1"}
    host.set(RESOURCES="vcpus")
    for job in (1, 2, 3):
        host.slurm("prolog_slurmctld", job, 0, **small)
    lines = [{"scope": "acme/ml", "resource": "vcpus", "amount": "1"}]
    items = [{"key": f"slurm/hpc/{job}", "job": f"slurm/hpc/{job}", "lines": lines} for job in (2, 3, 4)]
    inventory = json.dumps({"revision": host.node.json("hold", "list")["revision"], "items": items})
    report = host.node.json("reconcile", "acme", "-f", "-", "--apply", stdin=inventory)
    assert (report["leaked"], report["missing"]) == (1, 1)
    host.slurm("epilog_slurmctld", job=4)
    assert sorted(host.holds()) == ["slurm/hpc/2", "slurm/hpc/3"]


def test_a_tls_error_is_no_outage(host: Host) -> None:
    host.set(FAIL="open", TIMEOUT="1s", QUORATE_ENDPOINTS=f"https://{host.node.env['QUORATE_ENDPOINTS']}")
    assert "TLS" in host.slurm("prolog_slurmctld", code=1)


def test_a_log_that_cannot_be_written_refuses_no_job(host: Host) -> None:
    host.set(LOG=str(host.directory))
    host.slurm("prolog_slurmctld")
    assert len(host.holds()) == 1


def test_only_an_outage_fails_open(host: Host) -> None:
    host.set(FAIL="open")
    host.slurm("prolog_slurmctld", code=1, SLURM_JOB_CPUS_PER_NODE="9")
    host.slurm("prolog_slurmctld", code=1, SLURM_JOB_ACCOUNT="nobody")
    host.node.kill()
    host.set(TIMEOUT="100ms")
    assert "FAIL is open" in host.slurm("prolog_slurmctld")
    host.qemu("prepare")
    host.qemu("release", code=1)
    host.set(FAIL="closed")
    host.slurm("prolog_slurmctld", code=1)
    host.qemu("prepare", code=1)
    host.qemu("reconnect migrate prepare")


def test_bad_input_refuses_a_start_but_kills_no_guest_and_drains_no_node(host: Host) -> None:
    assert "domain XML" in host.qemu("prepare", code=1, xml="<domain")
    assert "not like" in host.slurm("prolog_slurmctld", code=1, SLURM_JOB_CPUS_PER_NODE="many")
    host.slurm("prolog_task", code=2)
    good = host.config.read_text()
    for bad, message in {"RESOURCES=cpu": "choose from", "FAIL=no": "open or", "\r": "line ends", "'": "EOF"}.items():
        host.config.write_text(good + bad)
        assert message in host.qemu("reconnect")
        for context in ("prolog_slurmd", "epilog_slurmd"):
            assert message in host.slurm(context, SLURMD_NODENAME="n1", SLURM_JOB_GPUS="0")
    host.config.unlink()
    assert "cannot read" in host.qemu("prepare", code=1)
    assert host.holds() == {}


def test_a_job_without_an_account_is_charged_to_the_configured_scope(host: Host) -> None:
    host.set(SCOPE="acme/ml")
    host.slurm("prolog_slurmctld", SLURM_JOB_ACCOUNT="(null)")
    assert list(host.holds()) == ["slurm/hpc/1"]


def test_a_node_warns_of_gpus_that_no_quota_counts(host: Host) -> None:
    def start() -> str:
        return host.slurm("prolog_slurmd", SLURMD_NODENAME="n1", SLURM_JOB_GPUS="0,3")

    host.set(RESOURCES="vcpus")
    assert "no quota counts gpu: RESOURCES omits concurrent_gpus" in start()
    host.set(GRES="gpu=gpus")
    assert "no quota counts gpu: gpus is not registered" in start()
    host.node.run("resource", "register", "gpus", "--unit=gpu", "--kind=capacity")
    host.node.run("quota", "set", "acme", "gpus", "2")
    assert (start(), host.holds()) == ("", {"slurm/hpc/1/n1": {"gpus": "2"}})
    host.node.run("scope", "create", "bare")
    host.set(GRES="", SCOPE="bare")
    assert start() == ""
