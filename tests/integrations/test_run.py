"""`quorate run` with real processes, signals and a terminal."""

import os
import signal
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from guide import run_guide
from harness import PROGRAM, eventually
from jobs import IDLE, STUBBORN, TIMEOUT, events, holds, is_gone, job, line
from nodes import Nodes, execute

GPUS = "acme/ml:concurrent_gpus=2"


def furnish(nodes: Nodes) -> Nodes:
    for scope in ("acme", "acme/ml", "acme/web"):
        nodes.run("scope", "create", scope)
    nodes.run("quota", "set", "acme", "concurrent_gpus", "2")
    nodes.run("quota", "set", "acme", "api_calls", "100")
    return nodes


@pytest.fixture
def acme(node: Nodes) -> Nodes:
    return furnish(node)


def spent(nodes: Nodes, scope: str = "acme") -> str:
    return nodes.json("quota", "get", scope, "api_calls")["quota"]["counters"]["used"]


def fill(nodes: Nodes) -> str:
    return str(nodes.json("reserve", "acme/web:concurrent_gpus=2")["hold_id"])


@pytest.mark.gate
def test_the_commands_of_the_guide_work(node: Nodes, tmp_path: Path) -> None:
    output = run_guide("docs/integrations/jobs.md", node.env, tmp_path)
    assert all(text in output for text in ("job train-7", "my turn", "pool/vision:concurrent_gpus=40"))
    assert (spent(node, "pool/vision"), holds(node)) == ("120", [])


def test_streams_and_exit_codes_pass_through_and_our_failures_have_their_own(acme: Nodes) -> None:
    result = acme.run("run", GPUS, "--", "sh", "-c", "cat; echo err >&2; exit 3", stdin="in", code=3)
    assert (result.stdout, result.stderr, events(acme, "released")) == ("in", "err\n", 1)
    acme.run("run", GPUS, "acme:api_calls=7", "--", "sh", "-c", "kill -KILL $$", code=137)
    acme.run("run", "acme:api_calls=1", "--", "no-such-program", code=127)
    acme.run("run", "acme:api_calls=1", "--", "/", code=126)
    for flags, code in {"nowhere:vcpus=1": 125, f"{GPUS} --grace 1h": 125, f"{GPUS} {GPUS} --wait 50ms": 123}.items():
        assert acme.run("run", *flags.split(), "--", "echo", "ran", code=code).stdout == ""
    assert (spent(acme), holds(acme)) == ("7", [])


def test_signals_reach_the_command_and_its_daemons_end_with_it(acme: Nodes) -> None:
    with job(acme, GPUS, f"(setsid sleep 60 & echo $!); {STUBBORN}") as run:
        daemon, _ = line(run.stdout), line(run.stdout)
        for sent in (signal.SIGINT, signal.SIGTERM):
            run.send_signal(sent)
            assert (line(run.stdout), len(holds(acme))) == (sent.name, 1)
        run.send_signal(signal.SIGUSR1)
        assert run.wait(TIMEOUT) == 9
        is_gone(daemon)
    assert holds(acme) == []


def test_a_release_by_somebody_else_stops_the_command_without_a_renewal_being_due(acme: Nodes) -> None:
    with job(acme, f"{GPUS} --ttl 1h --grace 50ms", f"trap '' TERM; {IDLE}") as run:
        pid = line(run.stdout)
        acme.run("release", str(holds(acme)[0]["hold_id"]))
        assert run.wait(TIMEOUT) == 124
        assert "released" in line(run.stderr)
        is_gone(pid)


def test_waiters_take_turns_when_a_sibling_releases(acme: Nodes) -> None:
    hold = fill(acme)
    with ExitStack() as stack:
        runs = [stack.enter_context(job(acme, f"{GPUS} --wait 1h", "true")) for _ in range(4)]
        assert all("waiting" in line(run.stderr) for run in runs)
        runs[0].terminate()
        assert runs[0].wait(TIMEOUT) == 143
        assert (events(acme, "queued"), events(acme, "dequeued"), events(acme, "denied")) == (4, 1, 0)
        acme.run("release", hold)
        assert [run.wait(TIMEOUT) for run in runs[1:]] == [0, 0, 0]


@pytest.mark.parametrize(
    ("block", "unblock"),
    [
        ("quota set acme concurrent_gpus 1", "quota set acme concurrent_gpus 2"),
        ("quota set acme concurrent_gpus 1", "quota override acme concurrent_gpus 2 --until +1h"),
        ("quota set acme concurrent_gpus 1", "template apply acme growth"),
        ("quota set acme/ml concurrent_gpus 1", "quota delete acme/ml concurrent_gpus"),
        ("quota lock acme concurrent_gpus --reason audit", "quota unlock acme concurrent_gpus"),
        ("booking create acme/web:concurrent_gpus=2 --until +1h", "booking cancel {booking_id}"),
    ],
)
def test_a_waiter_is_woken_by_whatever_makes_room(acme: Nodes, block: str, unblock: str) -> None:
    blocked = acme.json(*block.split())
    with job(acme, f"{GPUS} --wait 1h", "true") as run:
        assert "waiting" in line(run.stderr)
        assert events(acme, "rejected") + events(acme, "queued") == 1
        acme.run(*unblock.format(**blocked).split())
        assert run.wait(TIMEOUT) == 0


@pytest.mark.parametrize("policy", ["10 --period 1s", "100 --rate 10/1s"])
def test_a_waiter_comes_back_when_time_alone_makes_room(acme: Nodes, policy: str) -> None:
    acme.run("quota", "set", "acme", "api_calls", *policy.split())
    for _ in range(3):
        with job(acme, "acme/ml:api_calls=10 --wait 1h", "true") as run:
            assert run.wait(TIMEOUT) == 0


@pytest.mark.parametrize("scope", ["acme", "acme/ml"])
def test_a_consumer_waits_and_notices_a_release_without_seeing_events(acme: Nodes, scope: str) -> None:
    hold = fill(acme)
    acme.env["QUORATE_TOKEN"] = acme.json("auth", "init")["token"]
    token = acme.json("auth", "key", "create", "ci", "--role", "consumer", "--scope", scope)["token"]
    with job(acme, f"{GPUS} --wait 1h --ttl 5s --token {token}") as run:
        assert "waiting" in line(run.stderr)
        assert events(acme, "queued") == 1
        acme.run("release", hold)
        assert line(run.stdout).isdigit()
        acme.run("release", str(holds(acme)[0]["hold_id"]))
        assert run.wait(TIMEOUT) == 124


@pytest.mark.parametrize("victim", ["launcher", "supervisor"])
def test_after_a_sigkill_the_command_is_stopped_and_the_hold_expires(acme: Nodes, victim: str) -> None:
    with job(acme, f"{GPUS} --ttl 4s", f"echo $PPID; {STUBBORN}") as run:
        supervisor, pid = line(run.stdout), line(run.stdout)
        os.kill(run.pid if victim == "launcher" else int(supervisor), signal.SIGKILL)
        assert line(run.stdout) == "SIGTERM"
        eventually(is_gone, pid)
        eventually(events, acme, "expired", 1)


def test_a_cluster_that_hangs_stops_the_command_although_no_call_has_timed_out(acme: Nodes) -> None:
    with job(acme, f"{GPUS} --ttl 4s --timeout 1h", STUBBORN) as run:
        pid = line(run.stdout)
        acme.processes[1].send_signal(signal.SIGSTOP)
        assert line(run.stdout) == "SIGTERM"
        assert "not renewed in time" in line(run.stderr)
        is_gone(pid)
        acme.processes[1].send_signal(signal.SIGCONT)
        assert run.wait(TIMEOUT) == 124


def test_a_suspended_command_keeps_its_hold_beyond_its_ttl_and_the_leader(cluster: Nodes) -> None:
    with job(furnish(cluster), f"{GPUS} --ttl 10s --grace 1ms") as run:
        line(run.stdout)
        eventually(events, cluster, "renewed", 1)
        os.killpg(run.pid, signal.SIGSTOP)
        cluster.kill_leader()
        eventually(events, cluster, "renewed", 6)
        os.killpg(run.pid, signal.SIGCONT)
        assert run.communicate(timeout=TIMEOUT) == (b"", b"")
        assert (run.returncode, holds(cluster)) == (0, [])


def test_the_command_reads_the_terminal_and_gets_ctrl_c_once(acme: Nodes) -> None:
    script = """from signal import *
pthread_sigmask(SIG_BLOCK, [SIGINT, SIGUSR1])
print(input(), flush=True)
for _ in range(3):
    print(sigwait([SIGINT, SIGUSR1]).name, flush=True)
raise SystemExit(130)"""
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", 0) as keys, open(terminal), job(acme, GPUS, script, terminal, [sys.executable]) as run:
        keys.write(b"typed\n")
        assert line(run.stdout) == "typed"
        # Held back, so that a second SIGINT could not merge with the first.
        run.send_signal(signal.SIGSTOP)
        keys.write(b"\x03")
        assert line(run.stdout) == "SIGINT"
        run.send_signal(signal.SIGCONT)
        for _ in range(2):
            run.send_signal(signal.SIGUSR1)
            assert line(run.stdout) == "SIGUSR1"
        assert run.wait(TIMEOUT) == -signal.SIGINT
    assert holds(acme) == []


def test_nohup_nesting_and_a_commit_by_the_command_work(acme: Nodes) -> None:
    script = 'kill -HUP $$; quorate run acme:api_calls=1 -- true; quorate commit "$QUORATE_HOLD"'
    result = execute(["nohup", PROGRAM, "run", GPUS, "acme:api_calls=5", "--", "sh", "-ec", script], acme.env)
    assert (result.stderr, spent(acme), holds(acme)) == ("", "6", [])


def test_a_committed_hold_stands_until_it_is_closed(acme: Nodes) -> None:
    with job(acme, f"{GPUS} --ttl 4s", f'quorate commit "$QUORATE_HOLD" >/dev/null; {IDLE}') as run:
        line(run.stdout)
        eventually(events, acme, "rejected", 2)
        assert run.communicate(timeout=TIMEOUT) == (b"", b"")
    with job(acme, f"{GPUS} --ttl 1h") as run:
        line(run.stdout)
        acme.run("commit", "--close", str(holds(acme)[0]["hold_id"]))
        assert run.wait(TIMEOUT) == 124
