"""Debian's slurmctld and slurmd, as scripts/tools.sh --full unpacks them, with nodes of 8 CPUs and 2 GPUs."""

import ctypes
import fcntl
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from guide import blocks, run_guide
from harness import ROOT, TOOLS, eventually, running
from nodes import Nodes, execute, listening, start_nodes

# Another release can be tested from a directory with the same layout.
PACKAGES = Path(os.environ.get("QUORATE_TEST_SLURM", TOOLS.parent / "slurm"))
# slurmdbd and MariaDB, without which Slurm enforces no limit of its own.
ACCOUNTING = TOOLS.parent / "slurmdbd"
PAGE = "docs/integrations/slurm.md"
CLONE_NEWNET = 0x40000000
CONFIG = """
ClusterName=hpc
SlurmctldHost=localhost
AuthType=auth/none
CredType=cred/none
AuthInfo=cred_expire=5
PluginDir={plugins}
StateSaveLocation={home}/state
SlurmdSpoolDir={home}/spool
SlurmctldPidFile={home}/slurmctld.pid
SlurmdPidFile={home}/slurmd.pid
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
DefMemPerCPU=100
SchedulerParameters=sched_interval=1,batch_sched_delay=0,bf_interval=1
SlurmdParameters=config_overrides
PreemptType=preempt/partition_prio
PreemptMode=REQUEUE
ReturnToService=2
GresTypes=gpu
NodeName=localhost CPUs=8 RealMemory=8000 Gres=gpu:2
PartitionName=batch Nodes=ALL Default=YES
PartitionName=spare Nodes=ALL
PartitionName=urgent Nodes=ALL PriorityTier=2
"""
WITH_LIMITS = """
AccountingStorageType=accounting_storage/slurmdbd
AccountingStorageEnforce=limits
AccountingStorageTRES=gres/gpu
"""
SLURMDBD = """
AuthType=auth/none
DbdHost=localhost
PidFile={home}/slurmdbd.pid
PluginDir={plugins}
StorageType=accounting_storage/mysql
StorageHost=127.0.0.1
"""
LAYOUT = "Sockets=2 CoresPerSocket=2 ThreadsPerCore=2"
# The ports are in the test's own network namespace.
THREE_NODES = re.sub(
    "NodeName=.*",
    "\n".join(
        f"NodeName=n{n} NodeAddr=127.0.0.1 Port=700{n} {LAYOUT} RealMemory=8000 Features={kind} Gres=gpu:{kind}:2"
        for n, kind in enumerate(["a100", "a100", "h100"], 1)
    ),
    CONFIG.replace("/spool", "/spool-%n").replace("slurmd.pid", "%n.pid").replace("CR_CPU", "CR_Core"),
)


class Controller:
    """deploy/slurm/controller.sh, for the accounts ml and web of a pool of 8 CPUs. ml may have 4."""

    def __init__(self, node: Nodes, env: dict[str, str]) -> None:
        self.node = node
        self.config = node.directory / "slurm.env"
        self.command = ["env", f"QUORATE_HOOK_CONFIG={self.config}", str(ROOT / "deploy/slurm/controller.sh")]
        self.set(**env, SCOPE="acme", RESOURCES="vcpus")
        for scope, limit in {"acme": "8", "acme/ml": "4", "acme/web": "inherit"}.items():
            node.run("scope", "create", scope)
            node.run("quota", "set", scope, "vcpus", limit)

    def set(self, **settings: str) -> None:
        with self.config.open("a") as file:
            file.writelines(f"{name}={shlex.quote(value)}\n" for name, value in settings.items())

    def run(self, flag: str = "--once", code: int | None = 0) -> str:
        return execute([*self.command, flag], self.node.env, code=code).stderr

    def follow_page(self) -> None:
        """Closes the ledger, and takes the plan, the role and the settings of the manual."""
        node, checkout = self.node, self.node.directory / "checkout"
        node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
        checkout.mkdir()
        (checkout / "examples").symlink_to(ROOT / "examples")
        run_guide(PAGE, node.env, checkout, "set-up")
        environment = self.config.read_text().partition("SCOPE=")[0]
        self.config.write_text(environment + (checkout / "slurm.env").read_text())

    def limit(self, **limits: int) -> None:
        """Registers resources, with quotas at the root."""
        for name, limit in limits.items():
            self.node.run("apply", "-f-", stdin=f"resources: [{{name: {name}, unit: gpu, kind: capacity}}]")
            self.node.run("quota", "set", "acme", name, str(limit))

    def count_everything(self) -> None:
        self.set(RESOURCES="instances vcpus memory_gb concurrent_gpus")
        for resource in "instances", "memory_gb", "concurrent_gpus":
            self.node.run("quota", "set", "acme", resource, "100")

    def count_types(self, **limits: int) -> None:
        self.set(GPU_TYPES=" ".join(f"{kind}={kind}" for kind in limits))
        self.limit(**limits)

    def holds(self, resource: str = "vcpus") -> dict[str, str]:
        """By job id: the amount, or "waiting"."""
        found = [
            (hold["job"].removeprefix("slurm/hpc/"), "waiting" if "WAITING" in hold["state"] else line["used"])
            for hold in self.node.json("hold", "list", "--include-waiters")["holds"]
            for line in hold["lines"]
            if line["resource"] == resource
        ]
        assert len(dict(found)) == len(found), f"a job is counted twice: {found}"
        return dict(found)


class Slurm:
    def __init__(self, home: Path, node: Nodes, stack: ExitStack, base: str, config: str | None) -> None:
        self.home, self.node, self.stack, self.base = home, node, stack, base
        # A copy, since the user who submits jobs may not be able to read the tools.
        home.chmod(0o755)
        shutil.copytree(PACKAGES, home, symlinks=True, dirs_exist_ok=True)
        # The daemons find their role by their name, which Debian sets at installation.
        for program in list(home.glob("usr/sbin/*-wlm")):
            program.rename(str(program).removesuffix("-wlm"))
        shutil.copy(ROOT / "deploy/slurm/job_submit.lua", home)
        hosts = dict(re.findall(r"NodeName=(\w+) .*Gres=gpu:(?:(\w+):)?2", base))
        with (home / "gres.conf").open("w") as file:
            for host, kind in hosts.items():
                for device, cores in ("null", "0-1"), ("zero", "2-3"):
                    typed = kind and f"Type={kind} Cores={cores}"
                    file.write(f"NodeName={host} Name=gpu File=/dev/{device} {typed}\n")
        (self.plugins,) = home.glob("usr/lib/*/slurm-wlm")
        self.env = node.env | {
            "PATH": f"{home}/usr/bin:{home}/usr/sbin:{node.env['PATH']}",
            "LD_LIBRARY_PATH": f"{self.plugins}:{self.plugins.parent}:{home}/lib/{self.plugins.parent.name}",
            "SLURM_CONF": f"{home}/slurm.conf",
            "TZ": "UTC",
        }
        self.controller = Controller(node, self.env)
        for name in "hook.sh", "prolog.sh", "epilog.sh":
            script = f"QUORATE_HOOK_CONFIG={self.controller.config} exec {ROOT}/deploy/slurm/{name}"
            log = node.directory / "prolog.log"
            # The lock is for paused_prolog.
            (home / name).write_text(f"#!/bin/sh\n/usr/bin/flock $0 /bin/true\n{script} 2>>{log}\n")
            (home / name).chmod(0o755)
        if WITH_LIMITS in base:
            self.start_accounting()
        self.start(config)
        # In a PID namespace, so that the jobs end with slurmd.
        isolated = ["unshare", "--pid", "--mount-proc", "--kill-child"]
        for host in hosts:
            self.daemon(f"slurmd-{host}", *isolated, "slurmd", f"-DN{host}", f"-d{home}/usr/sbin/slurmstepd")

    def daemon(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        line = ["env", "-i", *map("=".join, self.env.items()), *command]
        return self.stack.enter_context(running(line, self.node.directory / f"{name}.log"))

    def start_accounting(self) -> None:
        """With the accounts ml and web, and no limit yet."""
        home = self.home
        shutil.copytree(ACCOUNTING, home, symlinks=True, dirs_exist_ok=True)
        (home / "database").mkdir()
        server = f"""{home}/usr/sbin/mariadbd --no-defaults --user=root --basedir={home}/usr --datadir={home}/database
            --socket={home}/database/socket --bind-address=127.0.0.1 --innodb-log-file-size=8M""".split()
        # slurmdbd stores procedures in the system tables.
        tables = (home / "usr/share/mysql/mysql_system_tables.sql").read_text()
        execute([*server, "--bootstrap"], self.env, stdin=f"CREATE DATABASE mysql;\nUSE mysql;\n{tables}")
        database = self.daemon("mariadbd", *server, "--skip-grant-tables")
        eventually(listening, "127.0.0.1:3306", database, self.node.directory / "mariadbd.log")
        (home / "slurmdbd.conf").touch(0o600)
        (home / "slurmdbd.conf").write_text(SLURMDBD.format(home=home, plugins=self.plugins))
        self.configure("")
        self.daemon("slurmdbd", "slurmdbd", "-D")
        eventually(self.admin, "sacctmgr list cluster")
        for entity in "cluster hpc", "account ml,web", "user daemon,nobody account=ml,web":
            self.admin(f"sacctmgr -i add {entity}")

    def configure(self, config: str) -> None:
        config = config.replace("/usr/local/lib/quorate/slurm", str(self.home))
        (self.home / "slurm.conf").write_text(self.base.format(home=self.home, plugins=self.plugins) + config)

    def start(self, config: str | None = None) -> None:
        """Starts slurmctld, with the guide's lines of slurm.conf or with others."""
        self.configure(blocks(PAGE, "slurm.conf")[0] if config is None else config)
        self.slurmctld = self.daemon("slurmctld", "slurmctld", "-D")
        eventually(self.admin, "squeue")

    def stop(self) -> None:
        self.slurmctld.terminate()
        self.slurmctld.wait()

    def use_hooks(self) -> None:
        self.stop()
        self.start(f"PrologSlurmctld={self.home}/hook.sh\nEpilogSlurmctld={self.home}/hook.sh\n")

    @contextmanager
    def paused_prolog(self) -> Iterator[None]:
        with (self.home / "prolog.sh").open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    def admin(self, command: str, code: int = 0) -> str:
        return execute(shlex.split(command), self.env, code=code).stdout.strip()

    def user(self, command: str, code: int = 0) -> str:
        return self.admin(f"setpriv --reuid=daemon --regid=daemon --clear-groups {command}", code)

    def submit(self, flags: str, caller: Callable[[str], str] | None = None) -> str:
        return (caller or self.user)(f"sbatch --parsable -D/ -o/dev/null -Aml --wrap='exec sleep 600' {flags}")

    def field(self, job: str, name: str) -> str:
        return self.admin(f"squeue -h -tall -j{job} -O{name}:0")

    def shows(self, job: str, name: str, value: str) -> None:
        def check() -> None:
            assert self.field(job, name) == value

        eventually(check)

    def settles(self, holds: dict[str, str], running: set[str] | None = None) -> None:
        """Makes passes until there are these holds, and the granted jobs run, or else those of `running`."""

        def check() -> None:
            states = dict(map(str.split, self.admin("squeue -h -tR,CG,CF '-o%i %t'").splitlines()))
            started = set(states)
            log = self.controller.run()
            assert (found := self.controller.holds()) == holds, (found, log)
            assert started == (running or {job for job in holds if holds[job] != "waiting"}), (started, log)
            assert "CF" not in states.values()

        eventually(check)


@contextmanager
def private_network() -> Iterator[None]:
    """Moves this thread and its new children into a network namespace: Slurm listens on every address."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            pytest.skip("Slurm needs root and network namespaces")
        try:
            # Slurm resolves with AI_ADDRCONFIG, for which 127.0.0.1 does not count.
            execute(["ip", "-batch", "-"], os.environ, stdin="link set lo up\naddress add 127.0.0.2/8 dev lo\n")
            yield
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0


@contextmanager
def start_slurm(directory: Path, base: str = CONFIG, config: str | None = None) -> Iterator[Slurm]:
    if not PACKAGES.exists():
        pytest.skip("Slurm is unpacked on Debian 12 only")
    if WITH_LIMITS in base and not ACCOUNTING.exists():
        pytest.skip("slurmdbd is not unpacked")
    with private_network(), start_nodes(directory) as node, TemporaryDirectory() as home, ExitStack() as stack:
        yield Slurm(Path(home), node, stack, base, config)
