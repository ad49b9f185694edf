"""`quorate run` in a shared pool, as the consumer of one team: the queue, notices and bookings."""

import os
import re
import signal
import time
from collections.abc import Callable
from contextlib import ExitStack
from datetime import datetime

import pytest
import requests
from harness import eventually
from jobs import IDLE, STUBBORN, TIMEOUT, events, holds, is_gone, job, line
from nodes import Nodes

ML, WEB = "acme/ml:concurrent_gpus", "acme/web:concurrent_gpus"


def furnish(nodes: Nodes) -> Nodes:
    """Four GPUs, of which web is sure of two."""
    rows = "scope,resource,limit,guarantee\nacme,G,4,\nacme/ml,G,inherit,\nacme/web,G,inherit,2\n"
    nodes.run("apply", "-f", "-", stdin=rows.replace("G", "concurrent_gpus"))
    return nodes


def token_flag(nodes: Nodes) -> str:
    return "--token " + nodes.json("auth", "key", "create", "ml", "--role", "consumer", "--scope", "acme/ml")["token"]


@pytest.fixture
def pool(closed: Callable[[str], Nodes]) -> Nodes:
    return furnish(closed(""))


@pytest.fixture
def consumer(pool: Nodes) -> str:
    return token_flag(pool)


def reserve(nodes: Nodes, words: str) -> str:
    return str(nodes.json("reserve", *words.split())["hold_id"])


def book(nodes: Nodes, words: str) -> str:
    return str(nodes.json("booking", "create", *words.split())["booking_id"])


def test_jobs_start_by_priority_and_a_wait_without_a_grant_gives_123(pool: Nodes, consumer: str) -> None:
    hold = reserve(pool, f"{ML}=2")
    assert "denied: " in pool.run("run", f"{ML}=2", "--wait", "200ms", "--", "true", code=123).stderr
    with ExitStack() as stack:
        runs = []
        for priority in (-1, 5, 9):
            runs.append(stack.enter_context(job(pool, f"{ML}=2 --wait 1h --priority {priority} {consumer}")))
            waiter = line(runs[-1].stderr).split()[-1]
        pool.run("release", waiter)
        assert runs.pop().wait(TIMEOUT) == 123
        pool.run("release", hold)
        for run in reversed(runs):
            assert line(run.stdout).isdigit()
            assert (run.communicate(timeout=TIMEOUT), run.returncode) == ((b"", b""), 0)


def test_a_request_joins_the_queue_once_it_could_fit(pool: Nodes) -> None:
    hold = reserve(pool, f"{ML}=2")
    with job(pool, f"{ML}=3 --wait 1h", "true") as run:
        assert "waiting: denied" in line(run.stderr)
        pool.run("quota", "set", "acme", "concurrent_gpus", "5")
        assert "is queued" in line(run.stderr)
        pool.run("release", hold)
        assert run.wait(TIMEOUT) == 0


def test_a_job_waits_outside_a_full_queue(pool: Nodes, consumer: str) -> None:
    pool.run("cluster", "settings", "--waiter-limit", "1")
    hold = reserve(pool, f"{ML}=2")
    reserve(pool, f"{ML}=1 --wait 1h --no-block")
    with job(pool, f"{ML}=1 --wait 1h {consumer}", "true") as run:
        assert "waiting: denied" in line(run.stderr)
        pool.run("release", hold)
        assert run.wait(TIMEOUT) == 0


@pytest.mark.parametrize("watches", [256, 1])
def test_a_command_that_handles_its_notice_keeps_its_exit_code(closed: Callable[[str], Nodes], watches: int) -> None:
    pool = furnish(closed(f"[auth]\nmax_watches = {watches}"))
    flags = f"{ML}=1 --preemptible --ttl 1h --notice-signal int {token_flag(pool)}"
    reserve(pool, f"{ML}=2")
    with job(pool, flags, STUBBORN) as first, job(pool, flags, STUBBORN) as second:
        assert all(line(run.stdout).isdigit() for run in (first, second))
        claimant = reserve(pool, f"{WEB}=2 --wait 1h --no-block")
        for run in (first, second):
            assert line(run.stdout) == "SIGINT"
            assert "is preempted, and ends by" in line(run.stderr)
            run.send_signal(signal.SIGUSR1)
            assert run.wait(TIMEOUT) == 9
    assert str(holds(pool)[-1]["hold_id"]) == claimant


@pytest.mark.parametrize(("script", "code"), [("{CHILD}; true", 124), ("trap 'exit 7' TERM; {CHILD} & wait", 7)])
def test_the_child_of_a_shell_gets_the_rest_of_the_notice(pool: Nodes, consumer: str, script: str, code: int) -> None:
    flags = f"{ML}=4 --preemptible --ttl 15s --grace 1ms {consumer}"
    with job(pool, flags, script.format(CHILD=f"({STUBBORN})")) as run:
        pid = line(run.stdout)
        reserve(pool, f"{WEB}=2 --wait 1h --no-block")
        assert line(run.stdout) == "SIGTERM"
        eventually(events, pool, "renewed", events(pool, "renewed") + 2)
        run.send_signal(signal.SIGINT)
        assert line(run.stdout) == "SIGINT"
        os.kill(int(pid), signal.SIGUSR1)
        assert run.wait(TIMEOUT) == code
    assert (events(pool, "released"), events(pool, "expired")) == (1, 0)


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_the_child_of_a_shell_is_stopped_when_its_notice_ends(pool: Nodes, consumer: str, is_withdrawn: bool) -> None:
    pool.run("quota", "set", "acme", "concurrent_gpus", "4", "--notice", "15s")
    with job(pool, f"{ML}=4 --preemptible --grace 2s --notice-signal INT {consumer}", f"({STUBBORN}) & wait") as run:
        pid = line(run.stdout)
        claimant = reserve(pool, f"{WEB}=2 --wait 1h --no-block")
        assert line(run.stdout) == "SIGINT"
        if is_withdrawn:
            pool.run("release", claimant)
        assert (run.communicate(timeout=TIMEOUT)[0], run.returncode) == (b"SIGTERM\n", 124)
        is_gone(pid)
    assert (events(pool, "released"), events(pool, "expired")) == (1, 0)


def test_leftovers_are_stopped_at_once_after_a_withdrawn_notice(pool: Nodes, consumer: str) -> None:
    with job(pool, f"{ML}=4 --preemptible --notice-signal URG {consumer}", "sleep 600 & echo $!; exec cat") as run:
        pid = line(run.stdout)
        claimant = reserve(pool, f"{WEB}=2 --wait 1h --no-block")
        assert "is preempted" in line(run.stderr)
        pool.run("release", claimant)
        assert "its notice is withdrawn" in line(run.stderr)
        assert (run.communicate(timeout=TIMEOUT), run.returncode) == ((b"", b""), 0)
        is_gone(pid)


@pytest.mark.parametrize("ttl", ["1h", "15s"])
def test_a_command_that_ignores_its_notice_is_killed_before_its_hold_ends(pool: Nodes, consumer: str, ttl: str) -> None:
    pool.run("quota", "set", "acme", "concurrent_gpus", "4", "--notice", "15s")
    with job(pool, f"{ML}=4 --preemptible --ttl {ttl} {consumer}", STUBBORN) as run:
        pid = line(run.stdout)
        reserve(pool, f"{WEB}=2 --wait 1h")
        is_gone(pid)
        assert (run.communicate(timeout=TIMEOUT)[0], run.returncode) == (b"SIGTERM\nSIGTERM\n", 124)
    assert (events(pool, "released"), events(pool, "expired")) == (1, 0)


def test_a_preemption_without_notice_stops_the_command(pool: Nodes, consumer: str) -> None:
    pool.run("quota", "set", "acme", "concurrent_gpus", "4", "--notice", "0s")
    with job(pool, f"{ML}=4 --preemptible --ttl 1h {consumer}") as run:
        line(run.stdout)
        reserve(pool, f"{WEB}=2 --wait 1h")
        assert run.wait(TIMEOUT) == 124


def test_a_job_draws_on_a_booking_and_waits_for_it(pool: Nodes, consumer: str) -> None:
    booking, later = book(pool, f"{ML}=2 --until +1h"), book(pool, f"{ML}=2 --from +2h --until +3h")
    pool.run("run", f"{ML}=2", "--", "true", code=123)
    pool.run("run", f"{ML}=2", "--booking", later, "--", "true", code=123)
    hold = reserve(pool, f"{ML}=2 --booking {booking}")
    # A renewal for this long is denied by the later booking, so the hold ends with its window.
    with job(pool, f"{ML}=2 --booking {booking} --ttl 4h --wait 1h {consumer}") as run:
        assert "waiting" in line(run.stderr)
        pool.run("release", hold)
        assert line(run.stdout).isdigit()
        assert pool.json("booking", "get", booking)["booking"]["lines"][0]["drawn"] == "2"
        run.communicate(timeout=TIMEOUT)
        assert run.returncode == 0


@pytest.mark.parametrize("policy", ["4", "4 --max-ttl 3d"])
def test_each_booking_in_the_way_is_announced_once_and_days_ahead(pool: Nodes, consumer: str, policy: str) -> None:
    pool.run("quota", "set", "acme", "concurrent_gpus", *policy.split())
    with job(pool, f"{ML}=2 --ttl 15s --grace 1ms {consumer}", STUBBORN) as run:
        line(run.stdout)
        book(pool, f"{WEB}=1 --from +1h --until +2h")
        for window in ("--from +2d --until +3d", "--from +1d --until +36h"):
            booking = pool.json("booking", "get", book(pool, f"{ML}=2 {window}"))["booking"]
            assert line(run.stdout) == "SIGURG"
            (announced,) = re.findall(r"must yield to a booking by (\S+)", line(run.stderr))
            early = booking["windows"][0]["start_ms"] / 1000 - datetime.fromisoformat(announced).timestamp()
            # Never late, and this booking rather than another: they are hours apart.
            assert early // 3600 == 0
        eventually(events, pool, "renewed", events(pool, "renewed") + 2)
        run.send_signal(signal.SIGUSR1)
        assert (run.communicate(timeout=TIMEOUT), run.returncode) == ((b"", b""), 9)


@pytest.mark.parametrize(("flag", "looks"), [("", True), ("--for 1h", False), ("--preemptible", False)])
def test_a_job_looks_only_for_bookings_that_can_deny_it(node: Nodes, flag: str, looks: bool) -> None:
    with job(furnish(node), f"{ML}=1 --ttl 10s --grace 1ms {flag}") as run:
        eventually(events, node, "renewed", 3)
        run.communicate(timeout=TIMEOUT)
    metrics = requests.get(f"http://{node.http[1]}/metrics", timeout=TIMEOUT).text
    (calls,) = re.findall(r'(?i)quorate_request_duration_seconds_count\{operation="renew"\} (\d+)', metrics)
    # The end of the job may cut one renewal short.
    assert (int(calls) > events(node, "renewed") + 1) == looks


def test_a_booking_ends_a_job_after_two_warnings(pool: Nodes, consumer: str) -> None:
    with job(pool, f"{ML}=2 --ttl 15s --grace 1s {consumer}", STUBBORN) as run:
        line(run.stdout)
        book(pool, f"{ML}=2 --from +30s --until +1h")
        for news in ("must yield to a booking", "ends soon, as its renewal is denied"):
            assert news in line(run.stderr)
            assert line(run.stdout) == "SIGURG"
        assert line(run.stdout) == "SIGTERM"
        assert run.wait(TIMEOUT) == 124


def test_a_firm_hold_that_expired_during_a_pause_leaves_the_whole_grace(pool: Nodes) -> None:
    with job(pool, f"{ML}=2 --ttl 10s --grace 5s", f"echo $PPID; {STUBBORN}") as run:
        supervisor, pid = int(line(run.stdout)), int(line(run.stdout))
        os.kill(supervisor, signal.SIGSTOP)
        try:
            eventually(events, pool, "expired", 1)
        finally:
            os.kill(supervisor, signal.SIGCONT)
        assert line(run.stdout) == "SIGTERM"
        os.kill(pid, signal.SIGINT)
        assert line(run.stdout) == "SIGINT"
        assert run.wait(TIMEOUT) == 124


def test_a_job_is_signalled_only_for_the_last_notice_of_its_minimum_run_time(pool: Nodes, consumer: str) -> None:
    pool.run("quota", "set", "acme", "concurrent_gpus", "--min-run", "20s", "--notice", "15s")
    with job(pool, f"{ML}=4 --preemptible {consumer}", STUBBORN) as run:
        line(run.stdout)
        reserve(pool, f"{WEB}=2 --wait 1h --no-block")
        (hold,) = holds(pool)
        assert line(run.stdout) == "SIGTERM"
        assert time.time() * 1000 >= hold["created_at_ms"] + 4_000


def test_a_long_job_has_its_long_renewal_before_its_command_starts(pool: Nodes, consumer: str) -> None:
    with job(pool, f"{ML}=1 --for 7d {consumer}", f"kill -KILL {pool.processes[1].pid}; {IDLE}") as run:
        line(run.stdout)
    pool.kill()
    restarted_ms = time.time() * 1000
    pool.start()
    pool.leader()
    # The second process of `run` may outlive the first, and release the hold.
    first = pool.json_lines("events", "list", "--kind", "renewed")[0]
    assert first["log_time_ms"] < restarted_ms
    assert first["renewed"]["expires_at_ms"] - first["log_time_ms"] >= 480_000


def test_a_job_whose_grant_expired_unseen_asks_again(pool: Nodes) -> None:
    hold = reserve(pool, f"{ML}=2")
    with job(pool, f"{ML}=2 --ttl 5s --wait 1h", "true") as run:
        assert "is queued" in line(run.stderr)
        os.killpg(run.pid, signal.SIGSTOP)
        pool.run("release", hold)
        hold = reserve(pool, f"{ML}=2 --wait 1h")
        os.killpg(run.pid, signal.SIGCONT)
        assert "is queued" in line(run.stderr)
        pool.run("release", hold)
        assert run.wait(TIMEOUT) == 0
