import asyncio
import signal
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import Future

import pytest
from conftest import Cluster
from scripted import BROKEN, DENIED, ScriptedNode, failure

from quorate import (
    AsyncClient,
    CircuitBreaker,
    Client,
    HoldLost,
    Line,
    Notice,
    OutcomeUnknown,
    Rejected,
    rpc,
    v1,
)

LINE = Line("acme", "vcpus", 1)
WAITING = v1.ReserveResponse(hold_id=7, revision=7, outcome=v1.OUTCOME_WAITING)
PREEMPTED = v1.GetHoldResponse(hold={"state": v1.HOLD_STATE_HELD, "notice_ends_at_ms": 1100}, revision=9)
ANSWERS = {
    "GetTime": [v1.GetTimeResponse(cluster_version=16, log_time_ms=1000)],
    "Reserve": [WAITING],
    "Renew": [v1.RenewResponse()],
    "Release": [v1.ReleaseResponse()],
}


def test_bad_arguments_are_refused(node: ScriptedNode) -> None:
    with pytest.raises(ValueError, match="wait 0"):
        node.client.hold(LINE, wait=0)
    with pytest.raises(TypeError, match="needs AsyncClient"):
        node.client.hold(LINE, on_notice=asyncio.sleep)


def test_polling_finds_a_grant_and_its_notice_whose_end_no_renewal_outlasts(node: ScriptedNode) -> None:
    waiting = v1.GetHoldResponse(hold={"state": v1.HOLD_STATE_WAITING})
    node.answers = ANSWERS | {"Watch": [failure("RESOURCE_EXHAUSTED", "OVERLOADED")], "GetHold": [waiting, PREEMPTED]}
    seen = Future()

    def use_the_client(notice: Notice) -> None:
        seen.set_result(notice.ends_at_ms - node.client.call(rpc.Cluster.GetTime, v1.GetTimeRequest()).log_time_ms)

    hold = node.client.hold(LINE, ttl=3600, wait=60, preemptible=True, on_notice=use_the_client)
    with pytest.raises(HoldLost, match="hold 7 is lost: it was preempted"), hold:
        assert hold.wait_lost(30)
    assert (seen.result(30), len(node.requests["Renew"])) == (100, 1)


def test_polling_finds_an_alternative_and_a_withdrawal(node: ScriptedNode) -> None:
    held = {"state": v1.HOLD_STATE_HELD, "alternative": 1}
    reads = [v1.GetHoldResponse(hold=held | {"notice_ends_at_ms": end}, revision=9) for end in (3_600_000, 0, 1001)]
    node.answers = ANSWERS | {"Watch": [failure("UNIMPLEMENTED")], "GetHold": reads}
    with pytest.raises(HoldLost), node.client.hold(LINE, ttl=3600, wait=60, preemptible=True) as hold:
        assert hold.wait_lost(30)
    assert (hold.alternative, hold.notice.ends_at_ms, len(node.requests["Renew"])) == (1, 1001, 2)


def test_a_failed_coroutine_callback_is_logged(
    node: ScriptedNode, run_async: Callable, caplog: pytest.LogCaptureFixture
) -> None:
    node.answers = ANSWERS | {"GetHold": [PREEMPTED]}
    called = asyncio.Event()

    async def fail(_: Notice) -> None:
        called.set()
        raise KeyError

    async def work() -> None:
        terms = {"wait": 60, "preemptible": True, "confirm_release": True, "on_notice": fail}
        async with AsyncClient(node.address) as client, client.hold(LINE, **terms):
            await asyncio.wait_for(called.wait(), 30)

    run_async(work())
    assert (caplog.messages, len(node.requests["Release"])) == (["on_notice of hold 7 failed"], 1)


@pytest.mark.parametrize(("end", "why"), [(1100, "its run time ended"), (1200, "it was preempted")])
def test_a_hold_that_confirms_its_release_is_lost_with_its_run_time(node: ScriptedNode, end: int, why: str) -> None:
    # The node never tells of the expiry, as if the client were cut off.
    hold = {"state": v1.HOLD_STATE_HELD, "notice_ends_at_ms": 1100, "ends_at_ms": end}
    node.answers = ANSWERS | {"GetHold": [v1.GetHoldResponse(hold=hold, revision=9)]}
    terms = {"ttl": 3600, "wait": 60, "preemptible": True, "confirm_release": True}
    with pytest.raises(HoldLost, match=why), node.client.hold(LINE, **terms) as held:
        assert held.wait_lost(30)


def test_a_waiter_that_is_rejected_says_why(node: ScriptedNode) -> None:
    dequeued = {"cause": v1.WAIT_END_REJECTED, "rejection": {"precondition_failed": {"violations": ["no price"]}}}
    node.answers = ANSWERS | {"Watch": [v1.WatchResponse(events={"events": [{"revision": 8, "dequeued": dequeued}]})]}
    with pytest.raises(Rejected, match="no price") as raised, node.client.hold(LINE, wait=60):
        pass
    assert (raised.value.reason, node.requests["Release"]) == ("WAIT_REJECTED", [])


def test_a_grant_stands_if_its_first_renewal_is_denied(node: ScriptedNode) -> None:
    granted = v1.WatchResponse(events={"events": [{"revision": 8, "reserved": {"expires_at_ms": 3_601_000}}]})
    node.answers = ANSWERS | {"Watch": [granted], "Renew": [DENIED]}
    with node.client.hold(LINE, ttl=3600, wait=60) as hold:
        assert (hold.id, hold.lost, node.requests["Release"]) == (7, None, [])
    assert len(node.requests["Renew"]) == 1


def test_a_waiter_does_not_fail_open(node: ScriptedNode) -> None:
    node.answers = ANSWERS | {"GetHold": [BROKEN], "Release": [BROKEN]}
    client = Client(node.address, timeout=2, breaker=CircuitBreaker(fail_open=True))
    with client, pytest.raises(OutcomeUnknown, match="not cancelled") as raised, client.hold(LINE, wait=0.001):
        pass
    assert raised.value.request == v1.ReleaseRequest(hold_id=7)


def test_a_task_that_is_cancelled_before_the_answer_cancels_its_waiter(node: ScriptedNode, run_async: Callable) -> None:
    async def work() -> None:
        task = asyncio.current_task()

        def answer(_: object) -> bytes:
            task.get_loop().call_soon_threadsafe(task.cancel)
            return WAITING.SerializeToString()

        node.answers = ANSWERS | {"Reserve": [answer]}
        async with AsyncClient(node.address) as client, client.hold(LINE, wait=60):
            pass

    with pytest.raises(asyncio.CancelledError):
        run_async(work())
    assert [request.hold_id for request in node.requests["Release"]] == [7]


SIGNAL_ON_THE_LOOP = """
import asyncio, signal, sys, threading
from quorate._loop import run
signal.signal(signal.SIGTERM, lambda *_: sys.exit(42))
async def call():
    while sys._current_frames()[threading.main_thread().ident].f_code.co_name != "wait":
        await asyncio.sleep(0)
    signal.pthread_kill(threading.get_ident(), signal.SIGTERM)
    await asyncio.Event().wait()
run(call())
"""


@pytest.mark.full
def test_a_signal_on_another_thread_interrupts_a_blocking_call() -> None:
    assert subprocess.run([sys.executable, "-c", SIGNAL_ON_THE_LOOP], timeout=60, check=False).returncode == 42


PROGRAM = """
import os, signal, sys
from quorate import Client, Line
signal.signal(signal.SIGTERM, lambda *_: sys.exit(42))
env = os.environ
with Client(env["QUORATE_ENDPOINTS"], token=env["QUORATE_TOKEN"], ca=env["QUORATE_CA_CERT"]) as client:
    with client.hold(Line(sys.argv[1], "vcpus", 1), wait=600):
        pass
"""


@pytest.mark.full
def test_an_interrupted_program_leaves_the_queue_before_it_exits(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(vcpus=1)
    client.reserve(Line(scope, "vcpus", 1))
    command = [sys.executable, "-c", PROGRAM, scope]
    with (
        client.watch(scope=scope, kinds=["queued", "dequeued"]) as events,
        subprocess.Popen(command, env=cluster.environment) as program,
    ):
        try:
            assert events.next(60).HasField("queued")
            program.send_signal(signal.SIGTERM)
            assert program.wait(30) == 42
            assert events.next(30).dequeued.cause == v1.WAIT_END_CANCELLED
        finally:
            program.kill()
