"""A shared pool on the command line: its guide, its policies in files, and `reserve --wait`."""

import json
import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml
from guide import run_guide, run_script
from harness import PROGRAM, ROOT, eventually
from jobs import TIMEOUT, events, holds, line
from nodes import Nodes

PLAN = ROOT / "examples/gpu-pool/plan.yaml"
TABLE = ROOT / "examples/gpu-pool.csv"
GPUS = "concurrent_gpus"
# The reader of the guide has two terminals, and copies the id of the booking.
BY_HAND = {
    "-- sleep 3600\n": "-- sh -c 'echo >started; exec sleep 3600' &\nread -r <started\n",
    "serving has its 8\n": "serving has its 8\nwait $!   # exit code 124\n",
    "--until +2h\n": "--until +2h --output json >booking.json\n",
    "BOOKING": "\"$(grep -oP '\"booking_id\":\\K\\d+' booking.json)\"",
}
# What the guide says without showing the commands.
OTHER_TASKS = """
speech() { quorate --token-file speech.token "$@"; }
quorate --token-file vision.token reserve pool/vision/ada:{a100,concurrent}_gpus=24 --preemptible   # exit code 3
quorate auth key create ops --role viewer --scope pool --save-token ops.token
quorate --token-file ops.token queue list pool
quorate --token-file ops.token hold list pool
quorate --token-file ops.token cost report pool/vision --by month --by scope
quorate events list --scope pool --kind preempted
quorate alert put stuck --scope pool --on overdue
for job in next either; do speech release --hold-key $job; done

quorate auth role put planner view,book
quorate auth key create planner --role planner --scope pool --save-token planner.token
planner() { quorate --token-file planner.token "$@"; }
planner booking create pool/serving:{h100,concurrent}_gpus=8 --until +2h --output json >booking.json
booking=$(grep -oP '"booking_id":\\K\\d+' booking.json)
planner booking extend "$booking" --until +3h
planner booking cancel "$booking"
"""
NEXT_MONTH = """
speech() { quorate --token-file speech.token "$@"; }
cp speech.token old.token
quorate auth key rotate speech --overlap 1h --save-token speech.token
quorate --token-file old.token hold get --hold-key asr
speech release --hold-key asr

nightly() { speech reserve pool/speech:{a100,concurrent}_gpus=8 --for 8h --wait 1h --name nightly; }
nightly
nightly   # still running: exit code 4
speech release --scope pool/speech --name nightly

quorate --token-file vision.token release --hold-key train
sed -i '/h100/ {s/guarantee: 16/guarantee: 12/; s/guarantee: 8}/guarantee: 12}/}' plan.yaml
quorate apply -f plan.yaml
sed -i 's/notice: 5m/notice: 5m, min_run: 30m/' plan.yaml
quorate apply -f plan.yaml
"""


def sharing(nodes: Nodes, team: str) -> list[Any]:
    policy = nodes.json("quota", "get", f"pool/{team}", GPUS)["quota"]["policy"]
    return [policy.get(field) for field in ("guarantee", "lend", "weight", "notice_ms")]


def fill(nodes: Nodes) -> str:
    nodes.run("apply", "-f", TABLE)
    return str(nodes.json("reserve", f"pool/vision:{GPUS}=32")["hold_id"])


@contextmanager
def blocked(nodes: Nodes, *flags: str) -> Iterator[tuple[subprocess.Popen[bytes], str]]:
    """A `reserve` that waits, and the id of its waiter."""
    command = ["env", "--default-signal", PROGRAM, "reserve", f"pool/vision:{GPUS}=8", "--wait", "1h", *flags]
    with subprocess.Popen(command, env=nodes.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        try:
            first = line(process.stderr)
            assert first.startswith("waiting: hold "), first
            yield process, first.split()[2]
        finally:
            process.kill()


@pytest.mark.gate
def test_the_guide_borrows_reclaims_waits_and_books(node: Nodes, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "started")
    output = run_guide("docs/guides/gpu-pool.md", node.env, tmp_path, replace=BY_HAND)
    node.env["QUORATE_TOKEN_FILE"] = str(tmp_path / "admin.token")
    output += run_script(OTHER_TASKS, node.env, tmp_path)
    assert yaml.safe_load((tmp_path / "plan.yaml").read_text()) == yaml.safe_load(PLAN.read_text())
    assert re.findall(r"would displace hold \d+: ([^:]+):", output) == ["pool/vision/bob"], output
    assert re.search(r"(?m)^share +guaranteed 16, borrowed 12, idle 0", output), output
    assert re.search(r"(?m)^standing +firm, entitled, claimant", output), output
    for text in (
        "to borrow: add --preemptible",
        "preempted with notice until",
        "reached its deadline",
        "denied: pool/vision/ada  concurrent_gpus  hard limit 32",
        "serving has its 8",
        "alternative 1: pool/speech/lee:a100_gpus=8 pool/speech/lee:concurrent_gpus=8",
        "the launch is on",
    ):
        assert text in output, output
    assert re.search(r"estimated by \S+ \(in (3 h 5|4 h)", output), output
    assert re.search(r"(?m)calls +gpu_hours$(\n.*)*?\n.* pool/vision/bob .* 0\.\d*[1-9]\d*$", output), output
    # The sweep, the evaluation and the job under `run`.
    assert len(re.findall(r"preempted hold \d+ of \S+ for hold \d+, with notice until", output)) == 3, output
    held = [(hold["key"], hold["lines"][0]["held"]) for hold in holds(node)]
    assert held == [("train", "16"), ("asr", "8")]
    history = node.run("events", "list", "--limit", "1000").stdout
    assert "something" not in history
    for text in ("queued hold", "as claimant", "left the queue: timed out", "extended booking", "on overdue holds"):
        assert text in history, history

    node.restart_next_month()
    output = run_script(NEXT_MONTH, node.env, tmp_path)
    assert output.count("applied: ") == 2, output
    assert holds(node) == []

    def h100s(scope: str) -> dict[str, Any]:
        return dict(node.json("quota", "get", scope, "h100_gpus")["quota"]["policy"])

    assert [h100s(f"pool/{team}")["guarantee"] for team in ("vision", "speech", "serving")] == ["12", "12", "8"]
    assert h100s("pool")["min_run_ms"] == 30 * 60_000


def test_a_team_of_the_example_reclaims_one_type_while_it_borrows_the_other(node: Nodes) -> None:
    node.run("apply", "-f", PLAN)

    def reserve(scope: str, kind: str, gpus: int, *flags: str) -> str:
        lines = (f"pool/{scope}:{resource}={gpus}" for resource in (f"{kind}_gpus", GPUS))
        return node.run("reserve", *lines, *flags).stdout

    for kind in ("h100", "a100"):
        reserve("serving", kind, 8)
    reserve("speech/kim", "a100", 24, "--preemptible")
    reserve("vision/ada", "h100", 24, "--preemptible")
    answer = reserve("speech/lee", "h100", 8, "--wait", "1h", "--check")
    assert re.findall(r"would displace hold \d+: ([^:]+):", answer) == ["pool/vision/ada"], answer


def test_shares_survive_an_export_and_show_in_a_diff(node: Nodes) -> None:
    node.run("apply", "-f", "-", stdin=TABLE.read_text().replace(",2,", ",1.5,").replace("16,,,", "16,,,0s"))
    assert [sharing(node, team) for team in ("vision", "speech", "serving")] == [
        ["32", "", "1.5", None],
        ["16", "", "", 0],
        ["16", "8", "", None],
    ]
    exported = node.run("export", "pool").stdout
    node.run("diff", "-f", "-", stdin=exported)
    node.run("diff", "-f", "-", stdin=node.run("export", "pool", "--output", "json").stdout)
    changed = node.run("diff", "-f", "-", stdin=exported.replace("0s", "1m"), code=5).stdout
    assert "to inherit, guarantee 16, notice 1 min, before inherit, guarantee 16, notice 0 ms" in changed


def test_flags_templates_and_tables_set_keep_and_clear_a_share(node: Nodes) -> None:
    node.run("apply", "-f", TABLE)
    node.run("quota", "set", "pool/serving", GPUS, "--weight", "3", "--notice", "0s")
    for columns, cells, expected in [
        ("weight,lead", "heavy,pat", ["16", "8", "3", 0]),
        ("guarantee,notice", "12,none", ["12", "8", "3", None]),
        ("guarantee,weight", "none,none", ["", "", "", None]),
    ]:
        node.run("apply", "-f", "-", stdin=f"scope,resource,limit,{columns}\npool/serving,{GPUS},24,{cells}\n")
        assert sharing(node, "serving") == expected
    quota = {"resource": GPUS, "policy": {"limit": 9, "guarantee": 4, "lend": 0, "notice": "1s"}}
    node.run("apply", "-f", "-", stdin=json.dumps({"templates": [{"name": "team", "quotas": [quota]}]}))
    node.run("template", "apply", "pool/serving", "team")
    assert sharing(node, "serving") == ["4", "0", "", 1000]
    node.run("quota", "set", "pool/serving", GPUS, "--guarantee", "none", "--notice", "none")
    assert sharing(node, "serving") == ["", "", "", None]
    assert "these settings: notice;" in node.run("quota", "set", "pool", GPUS, "64", "--replace", "--preview").stdout
    assert "--weight is 0" in node.run("quota", "set", "pool/serving", GPUS, "9", "--weight", "0", code=2).stderr


def test_a_blocked_reserve_ends_by_a_signal_a_cancellation_its_deadline_or_its_grant(node: Nodes) -> None:
    hold = fill(node)
    with blocked(node) as (process, waiter):
        process.send_signal(signal.SIGINT)
        assert (process.wait(TIMEOUT), line(process.stderr)) == (130, f"interrupted: hold {waiter} is released")
    with blocked(node) as (process, waiter):
        node.run("release", waiter)
        assert process.wait(TIMEOUT) == 3
        assert line(process.stderr) == f"denied: hold {waiter} was cancelled in the queue; nothing was granted"
    assert node.json("reserve", f"pool/vision:{GPUS}=8", "--wait", "50ms", code=3)["error"]["code"] == "WAIT_EXPIRED"
    with blocked(node, "--priority", "-1") as (process, low), blocked(node) as (_, high):
        assert [str(waiter["hold"]["hold_id"]) for waiter in node.json("queue", "list")["waiters"]] == [high, low]
        assert (len(holds(node)), len(node.json("hold", "list", "--include-waiters")["holds"])) == (1, 3)
        node.run("release", hold)
        assert process.wait(TIMEOUT) == 0
        assert line(process.stdout).startswith(f"granted: hold {low} at revision ")


def test_a_waiter_that_has_become_invalid_ends_with_its_rejection(node: Nodes) -> None:
    hold = fill(node)
    with blocked(node, "--ttl", "1h") as (process, _):
        node.run("quota", "set", "pool", GPUS, "--max-ttl", "1m")
        node.run("release", hold)
        direct = node.run("reserve", f"pool/vision:{GPUS}=8", "--ttl", "1h", code=4)
        assert process.wait(TIMEOUT) == 4
        assert line(process.stderr) == direct.stderr.strip() != ""


@pytest.mark.parametrize("is_queued", [False, True])
def test_a_repeat_is_granted_only_while_its_hold_lives(node: Nodes, is_queued: bool) -> None:
    hold = fill(node)
    request = ("reserve", f"pool/{'vision' if is_queued else 'speech'}:{GPUS}=8", "--wait", "1h", "--key", "job")
    assert node.run(*request, "--no-block").stdout.startswith("waiting" if is_queued else "granted")
    node.run("release", hold)
    assert node.run(*request).stdout.startswith("granted")
    node.run("release", "--hold-key", "job")
    for flags in ([], ["--no-block"]):
        assert node.json(*request, *flags, code=3)["error"]["code"] == "HOLD_CLOSED"


def test_a_waiter_that_can_be_neither_read_nor_cancelled_has_an_unknown_outcome(closed: Callable[[str], Nodes]) -> None:
    node = closed("")
    fill(node)
    node.run("auth", "role", "put", "asker", "reserve")
    token = node.json("auth", "key", "create", "asker", "--role", "asker", "--scope", "pool")["token"]
    error = node.json("reserve", f"pool/vision:{GPUS}=8", "--wait", "1h", "--token", token, code=1)["error"]
    (waiter,) = node.json("queue", "list")["waiters"]
    assert error["code"] == "UNKNOWN_OUTCOME"
    assert f"hold {waiter['hold']['hold_id']} may still wait or be granted" in error["message"]


def test_a_wait_that_ends_before_the_notice_of_its_victim_is_warned_of(node: Nodes) -> None:
    node.run("apply", "-f", TABLE)
    node.run("quota", "set", "pool/vision", GPUS, "--notice", "2h")
    node.run("reserve", f"pool/vision:{GPUS}=56", "--preemptible")
    for wait, flag, count in [("3h", "--check", 0), ("1h", "--check", 1), ("1h", "--no-block", 1)]:
        answer = node.run("reserve", f"pool/speech:{GPUS}=8", "--wait", wait, flag).stdout
        assert answer.count("note: the wait ends before the notice") == count, answer


def test_a_hopeless_denial_and_an_unknown_key_give_the_right_advice(node: Nodes) -> None:
    node.run("apply", "-f", TABLE)
    node.run("reserve", f"pool/vision:{GPUS}=56", "--preemptible")
    denial = node.run("reserve", f"pool/speech:{GPUS}=17", code=3).stderr
    assert set(re.findall(r"waiting \w+ help", denial)) == {"waiting cannot help"}
    assert "finds only your own holds" in node.run("queue", "explain", "--hold-key", "other", code=None).stderr


def test_a_victim_that_must_confirm_is_shown_as_overdue(node: Nodes) -> None:
    node.run("apply", "-f", TABLE)
    node.run("quota", "set", "pool/speech", GPUS, "--notice", "0s")
    victim = node.json("reserve", f"pool/speech:{GPUS}=56", "--preemptible", "--confirm-release")["hold_id"]
    with blocked(node) as (process, waiter):
        assert (
            f"hold {victim}: pool/speech:{GPUS}=56, priority 0; notice" in node.run("queue", "explain", waiter).stdout
        )
        eventually(events, node, "preemption_overdue", 1)
        assert "preemptible, confirms its release, overdue since" in node.run("hold", "list").stdout
        node.run("release", str(victim))
        assert process.wait(TIMEOUT) == 0


def test_the_settings_of_the_queue_are_set_and_shown(node: Nodes) -> None:
    node.run("cluster", "settings", "--waiter-limit", "7", "--backfill-window", "90s")
    shown = re.findall(r"(?:waiter-limit|backfill-window) +(.*)", node.run("cluster", "settings").stdout)
    assert shown == ["7", "1 min 30 s"]


def test_a_blocked_reserve_outlasts_the_leader(cluster: Nodes) -> None:
    hold = fill(cluster)
    with blocked(cluster) as (process, waiter):
        cluster.kill_leader()
        cluster.leader()
        cluster.run("release", hold)
        assert process.wait(TIMEOUT) == 0
        assert line(process.stdout).startswith(f"granted: hold {waiter} ")
