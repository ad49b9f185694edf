"""Alternatives, run times, acknowledgements and withdrawn notices, for a team's consumer and a pool's manager."""

import copy
import json
import re
import signal
import subprocess
from collections.abc import Callable
from typing import Any

import pytest
import requests
from harness import PROGRAM, eventually
from jobs import STUBBORN, TIMEOUT, events, holds, job, line
from nodes import Nodes

H100, A100, WEB = "acme/ml:h100", "acme/ml:a100", "acme/web:h100"
TABLE = """scope,resource,limit,guarantee,notice
acme,h100,8,,30m
acme,a100,16,,
acme,api_calls,100,,
acme/ml,h100,inherit,4,
acme/web,h100,inherit,4,
"""


@pytest.fixture
def pool(closed: Callable[[str], Nodes]) -> Nodes:
    """A principal's second job gets no watch, and polls."""
    node = closed("[auth]\nmax_watches = 1")
    for name in ("h100", "a100"):
        run(node, f"resource register {name} --unit gpu")
    node.run("apply", "-f", "-", stdin=TABLE)
    return node


def with_role(pool: Nodes, role: str, scope: str) -> Nodes:
    user = copy.copy(pool)
    token = pool.json("auth", "key", "create", role, "--role", role, "--scope", scope)["token"]
    user.env = pool.env | {"QUORATE_TOKEN": token}
    return user


@pytest.fixture
def consumer(pool: Nodes) -> Nodes:
    return with_role(pool, "consumer", "acme/ml")


@pytest.fixture
def manager(pool: Nodes) -> Nodes:
    return with_role(pool, "manager", "acme")


def run(user: Nodes, words: str, code: int | None = 0) -> str:
    result = user.run(*words.split(), code=code)
    return result.stdout if code == 0 else result.stderr


def reserve(user: Nodes, words: str) -> str:
    return str(user.json("reserve", *words.split())["hold_id"])


def get(user: Nodes, hold: str) -> Any:
    return user.json("hold", "get", hold)["hold"]


def history(pool: Nodes) -> str:
    return run(pool, "events list --limit 1000")


def kill_waiting(user: Nodes, words: str) -> str:
    with subprocess.Popen([PROGRAM, *words.split()], env=user.env, stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            return line(process.stderr).split()[2]
        finally:
            process.kill()


def test_the_first_alternative_that_fits_is_granted_and_named(pool: Nodes, consumer: Nodes) -> None:
    request = f"reserve {H100}=4 --or {A100}=17 --or {A100}=16,acme/ml:api_calls=1"
    assert f"alternative 0: {H100}=4\n" in run(consumer, request)
    for flag in ("--check", "--key k", "--key k"):
        assert f"alternative 2: {A100}=16 acme/ml:api_calls=1\n" in run(consumer, f"{request} {flag}")
    assert "alternative 2" in run(consumer, "hold get --hold-key k")
    run(consumer, request, 3)
    assert f"--or {WEB}=1 must name the same scopes" in run(pool, f"reserve {H100}=1 --or {WEB}=1", 2)
    run(consumer, f"reserve {H100}=1 --or {A100}=1,", 2)
    run(pool, "scope create acme/cn=a,ou=b")
    run(pool, "reserve acme/cn=a,ou=b:h100=9 --or acme/cn=a,ou=b:api_calls=1")


def test_an_alternative_takes_amounts_with_units(pool: Nodes, consumer: Nodes) -> None:
    run(pool, "quota set acme memory_gb 4000")
    hold = reserve(consumer, f"{H100}=9 --or acme/ml:memory_gb=2TB")
    assert get(consumer, hold)["lines"][0]["held"] == "2000"


def test_a_job_learns_and_settles_the_alternative_that_it_waited_for(pool: Nodes, consumer: Nodes) -> None:
    reserve(consumer, f"{H100}=4")
    hold = reserve(consumer, f"{A100}=16")
    flags = f"{H100}=4 --or {A100}=8,acme/ml:api_calls=7 --for 2h --wait 1h"
    script = "echo $QUORATE_ALTERNATIVE $QUORATE_LINES"
    with job(consumer, flags, script) as first, job(consumer, flags, script) as second:
        assert all("is queued" in line(it.stderr) for it in (first, second))
        for text in (run(pool, "queue list"), history(pool)):
            assert re.search(f"{H100}=4 or .*{A100}=8.*run time 2 h", text), text
        run(consumer, f"release {hold}")
        for it in (first, second):
            assert line(it.stdout) == f"1 {A100}=8 acme/ml:api_calls=7"
            assert "granted alternative 1" in line(it.stderr)
            assert it.wait(TIMEOUT) == 0
    assert pool.json("quota", "get", "acme", "api_calls")["quota"]["counters"]["used"] == "14"
    assert "alternative 1, run time ends" in history(pool)


def test_a_job_outside_the_queue_rechecks_every_alternative(pool: Nodes) -> None:
    with job(pool, f"{H100}=9 --or {A100}=17 --wait 1h", "echo $QUORATE_LINES") as it:
        assert "waiting: denied" in line(it.stderr)
        run(pool, "quota set acme a100 17")
        assert (line(it.stdout), it.wait(TIMEOUT)) == (f"{A100}=17", 0)


def test_a_job_ends_with_its_run_time_wherever_that_comes_from(pool: Nodes, consumer: Nodes) -> None:
    run(pool, "quota set acme a100 --max-run 5s")
    assert "may run for 5s" in run(consumer, f"run {A100}=1 --for 1h --wait 1h -- true", 125)
    with job(consumer, f"{H100}=1 --ttl 1h", "echo $QUORATE_HOLD; exec cat") as shortened:
        run(consumer, f"hold extend {line(shortened.stdout)} --for 5s")
        with job(pool, f"{H100}=1 --for 5s --preemptible") as asked, job(pool, f"{A100}=1 --ttl 1h") as bounded:
            for it in (shortened, asked, bounded):
                assert it.wait(TIMEOUT) == 124
                said = it.communicate()[1].decode()
                assert "its run time ends" in said
                assert "preempted" not in said


@pytest.mark.parametrize("role", ["consumer", "pool"])
def test_a_job_learns_of_a_new_run_time_and_of_a_notice_after_a_move(
    pool: Nodes, role: str, request: pytest.FixtureRequest
) -> None:
    user = request.getfixturevalue(role)
    run(pool, "scope create acme/ml/old")
    with job(user, "acme/ml/old:h100=8 --for 1h --ttl 1h --preemptible", STUBBORN) as it:
        assert line(it.stdout).isdigit()
        run(user, f"hold extend {holds(pool)[0]['hold_id']} --for 2h")
        # Its next regular renewal is twelve minutes away.
        eventually(events, pool, "renewed", 2)
        run(pool, "scope move acme/ml/old acme/ml/new")
        reserve(pool, f"{WEB}=4 --wait 1h --no-block")
        assert "is preempted" in line(it.stderr)


def test_a_firm_job_gets_the_notice_of_its_run_time(pool: Nodes, consumer: Nodes) -> None:
    with job(consumer, f"{H100}=1 --for 25s --notice-signal USR1 --grace 1ms", STUBBORN) as it:
        assert it.wait(2 * TIMEOUT) == 9
        assert "reaches the end of its run time at" in line(it.stderr)
    assert "the run time of hold" in history(pool)


def is_renewed_for(pool: Nodes, seconds: int) -> None:
    *_, event = [None, *pool.json_lines("events", "list", "--kind", "renewed")]
    assert event
    assert event["renewed"]["expires_at_ms"] - event["log_time_ms"] == seconds * 1000


def test_a_firm_job_with_a_run_time_is_renewed_for_as_long_as_is_allowed(pool: Nodes, consumer: Nodes) -> None:
    with job(consumer, f"{H100}=1 --for 7d", "echo $QUORATE_HOLD; exec cat") as it:
        hold = line(it.stdout)
        eventually(is_renewed_for, pool, 480)
        run(pool, "quota set acme h100 --max-ttl 3m")
        # A new run time brings the next renewal forward.
        run(consumer, f"hold extend {hold} --for 6d")
        eventually(is_renewed_for, pool, 180)
        assert (it.communicate(timeout=TIMEOUT), it.returncode) == ((b"", b""), 0)


@pytest.mark.parametrize(
    ("commands", "seconds"),
    [
        (["quota set acme h100 --max-ttl 2m"], 120),
        (["price set h100 60 --per hour", "quota set acme cost_usd unlimited --rate 5/1h"], 60),
    ],
)
def test_the_long_ttl_costs_a_job_no_alternative(pool: Nodes, commands: list[str], seconds: int) -> None:
    for command in commands:
        run(pool, command)
    with job(pool, f"{H100}=1 --or {A100}=1 --for 7d", "echo $QUORATE_LINES; exec cat") as it:
        assert line(it.stdout) == f"{H100}=1"
        eventually(is_renewed_for, pool, seconds)
        assert "granted alternative 0" in line(it.stderr)
        assert (it.communicate(timeout=TIMEOUT), it.returncode) == ((b"", b""), 0)
    assert events(pool, "rejected") == 1


def test_a_run_time_bounds_renewals_and_can_be_extended(pool: Nodes, consumer: Nodes) -> None:
    run(pool, "quota set acme h100 --max-run 4h")
    hold = reserve(consumer, f"{H100}=1 --for 1h --ttl 10m --key k")
    end = get(consumer, hold)["ends_at_ms"]
    assert "run time ends" in run(pool, f"hold extend {hold} --for 2h --preview")
    assert consumer.json("renew", hold, "3h")["expires_at_ms"] == end
    run(consumer, "hold extend --hold-key k --for 2h --key longer")
    assert get(consumer, hold)["ends_at_ms"] > end
    assert "run time ends" in run(consumer, f"hold get {hold}")
    assert "may run for 4h" in run(consumer, f"hold extend {hold} --for 5h", 4)


def test_a_job_outlives_a_withdrawn_notice_and_gets_the_next(pool: Nodes, consumer: Nodes) -> None:
    def is_renewed_past(end: int) -> None:
        assert all(hold["expires_at_ms"] > end for hold in holds(pool) if hold.get("preemptible"))

    reserve(consumer, f"{H100}=4")
    flags = f"{H100}=2 --preemptible --ttl 1h"
    with job(consumer, flags, STUBBORN) as first, job(consumer, flags, STUBBORN) as second:
        assert all(line(it.stdout).isdigit() for it in (first, second))
        for _ in range(2):
            claimant = reserve(pool, f"{WEB}=4 --wait 1h --no-block")
            for it in (first, second):
                assert line(it.stdout) == "SIGTERM"
                assert "is preempted" in line(it.stderr)
            end = holds(pool)[-1]["notice_ends_at_ms"]
            run(pool, f"release {claimant}")
            assert all("its notice is withdrawn" in line(it.stderr) for it in (first, second))
            eventually(is_renewed_past, end)
        for it in (first, second):
            it.send_signal(signal.SIGUSR1)
            assert (it.communicate(timeout=TIMEOUT), it.returncode) == ((b"", b""), 9)
    assert [history(pool).count(text) for text in ("a guarantee is reclaimed", "withdrew the notice")] == [4, 4]


def test_a_booking_preempts_a_borrower_by_a_notice(pool: Nodes, consumer: Nodes, manager: Nodes) -> None:
    with job(consumer, f"{H100}=8 --preemptible --ttl 1h") as it:
        line(it.stdout)
        run(manager, f"booking create {WEB}=4 --from +20m --until +2h")
        assert "is preempted" in line(it.stderr)
        assert it.wait(TIMEOUT) == 124
    assert "a booking opens" in history(pool)


def test_a_booked_job_reclaims_the_lines_that_it_has_not_booked(pool: Nodes, consumer: Nodes) -> None:
    run(pool, "quota set acme/ml a100 inherit --guarantee 8")
    booking = pool.json("booking", "create", f"{H100}=4", "--until", "+2h")["booking_id"]
    borrower = reserve(pool, "acme/web:a100=16 --preemptible")
    with job(consumer, f"{H100}=4 {A100}=8 --booking {booking} --priority 1 --wait 1h") as it:
        assert "waiting" in line(it.stderr)
        assert f"on booking {booking}" in history(pool)
        assert get(pool, borrower)["notice_ends_at_ms"]
        run(pool, f"release {borrower}")
        assert line(it.stdout).isdigit()
        assert pool.json("booking", "get", str(booking))["booking"]["lines"][0]["drawn"] == "4"


def test_the_estimate_of_a_waiter_counts_on_reclaim(pool: Nodes, consumer: Nodes) -> None:
    end = int(get(consumer, reserve(consumer, f"{H100}=2 --for 1h"))["ends_at_ms"])
    reserve(pool, f"{WEB}=6 --preemptible --for 7d")
    explained = consumer.json("queue", "explain", reserve(consumer, f"{H100}=4 --wait 9d --no-block"))
    assert 30 <= (int(explained["estimated_start_ms"]) - end) / 60_000 <= 35
    assert "fits at" not in run(pool, f"queue explain {explained['waiter']['hold']['hold_id']}")


@pytest.mark.parametrize(("flag", "is_granted"), [("", True), ("--no-block", True), ("--no-block", False)])
def test_a_repeat_acknowledges_for_a_killed_reserve(pool: Nodes, consumer: Nodes, flag: str, is_granted: bool) -> None:
    reserve(consumer, f"{H100}=4")
    hold = reserve(consumer, f"{A100}=16")
    request = f"reserve {H100}=4 --or {A100}=1 --wait 1h --key k"
    waiter = kill_waiting(consumer, request)
    assert not get(consumer, reserve(consumer, f"{A100}=1 --wait 1h --no-block")).get("unacknowledged")
    if is_granted:
        run(consumer, f"release {hold}")
    assert "unacknowledged" in run(consumer, f"hold get {waiter}")
    assert (f"hold {waiter}" if flag else f"alternative 1: {A100}=1") in run(consumer, f"{request} {flag}")
    assert not get(consumer, waiter).get("unacknowledged")
    assert f"acknowledged hold {waiter}" in history(pool)


def test_a_grant_that_nobody_acknowledges_expires(pool: Nodes, consumer: Nodes) -> None:
    hold = reserve(consumer, f"{H100}=4")
    lines = [{"scope": "acme/ml", "resource": "h100", "amount": "4"}]
    body = {"lines": lines, "wait_ms": 3_600_000, "acknowledge_within_ms": 200}
    headers = {"Authorization": f"Bearer {consumer.env['QUORATE_TOKEN']}"}
    answer = requests.post(f"http://{pool.http[1]}/api/v1/holds", json=body, headers=headers, timeout=TIMEOUT)
    run(consumer, f"release {hold}")
    assert not get(consumer, reserve(consumer, f"{H100}=4 --wait 1h")).get("unacknowledged")
    assert get(consumer, str(answer.json()["hold_id"]))["state"] == "HOLD_STATE_EXPIRED"
    assert "to be acknowledged by" in history(pool)


def test_a_manager_prioritizes_a_waiter_whose_start_is_explained(pool: Nodes, consumer: Nodes, manager: Nodes) -> None:
    reserve(consumer, f"{H100}=4 --for 1h")
    reserve(pool, f"{H100}=4 --wait 1d --no-block --key k")
    waiter = reserve(consumer, f"{H100}=4 --wait 1d --no-block")
    assert "quotas" in run(consumer, f"queue prioritize {waiter} 5", None)
    assert "set the priority of" in run(manager, f"queue prioritize {waiter} 5 --preview")
    assert re.search(r"no reclaim +\w.*\nstart +no estimate", run(consumer, f"queue explain {waiter}"))
    run(manager, f"queue prioritize {waiter} 5")
    run(pool, "queue prioritize --hold-key k -1")
    assert [it["hold"]["priority"] for it in manager.json("queue", "list")["waiters"]] == [5, -1]
    assert "estimated by" in run(consumer, f"queue explain {waiter}")


def test_a_manager_reclaims_after_a_cut(pool: Nodes, consumer: Nodes, manager: Nodes) -> None:
    hold = reserve(consumer, f"{H100}=8 --preemptible")
    run(manager, "quota set acme/ml h100 6")
    assert "quotas" in run(consumer, "queue reclaim acme/ml h100", None)
    assert "a limit was cut" in run(manager, "queue reclaim acme/ml h100 --preview")
    assert events(pool, "preempted") == 0
    assert "notices: 1" in run(manager, "queue reclaim acme/ml h100")
    assert get(consumer, hold)["notice_ends_at_ms"]
    assert "nothing to change" in run(manager, "queue reclaim acme/ml h100")


def test_flags_plans_tables_and_templates_set_max_run_and_half_life(pool: Nodes, manager: Nodes) -> None:
    def spans() -> list[int | None]:
        policy = manager.json("quota", "get", "acme/ml", "h100")["quota"]["policy"]
        return [policy.get("max_run_ms"), policy.get("half_life_ms")]

    patch = "quota set acme/ml h100"
    run(manager, f"{patch} --max-run 4s --half-life 2s")
    shown = re.findall(r"(?m)^(?:max-run|half-life|average borrowed) +(.*)", run(manager, "quota get acme/ml h100"))
    assert shown == ["4 s", "2 s", "0"]
    exported = run(pool, "export acme")
    pool.run("diff", "-f", "-", stdin=exported)
    changed = pool.run("diff", "-f", "-", stdin=exported.replace("4s", "5s"), code=5)
    assert "max-run 5 s, half-life 2 s" in changed.stdout
    for cells, expected in [(",3s", [4000, 3000]), ("none,", [None, 3000])]:
        table = f"scope,resource,limit,guarantee,max_run,half_life\nacme/ml,h100,8,4,{cells}\n"
        manager.run("apply", "-f", "-", stdin=table)
        assert spans() == expected
    quota = {"resource": "h100", "policy": {"limit": 8, "max_run": "1s", "half_life": "7s"}}
    pool.run("apply", "-f", "-", stdin=json.dumps({"templates": [{"name": "team", "quotas": [quota]}]}))
    run(manager, "template apply acme/ml team")
    assert spans() == [1000, 7000]
    for flag in ("--max-run", "--half-life"):
        run(manager, f"{patch} {flag} 0s", 2)
        run(manager, f"{patch} {flag} none")
    assert spans() == [None, None]
