"""What a hold's caller cannot finish is finished in the background. Closing a client waits for that."""

import asyncio
import subprocess
import sys
import threading
from collections.abc import Callable
from contextlib import suppress

import pytest
from conftest import Cluster
from scripted import BROKEN, DENIED, GRANTED, PROXY, ScriptedNode, failure

from quorate import AsyncClient, CircuitBreaker, Client, Line, OutcomeUnknown, QuorateError, _resolver, rpc, v1

LINE = Line("acme", "vcpus", 1)
RELEASED = v1.ReleaseResponse()
NOT_TRIED = failure("UNAVAILABLE", "NOT_TRIED")


def ids(node: ScriptedNode, method: str) -> list[str]:
    return [request.request_id for request in node.requests[method]]


def released(node: ScriptedNode) -> list[int]:
    return [request.hold_id for request in node.requests["Release"]]


def setting(event: threading.Event, answer: v1.ReleaseResponse | v1.CommitResponse) -> Callable:
    return lambda _: event.set() or answer.SerializeToString()


def cancelling(task: asyncio.Task) -> Callable:
    """An answer that never arrives, because its caller is cancelled first."""

    def answer(context: object) -> bytes:
        ended = threading.Event()
        context.add_callback(ended.set)
        task.get_loop().call_soon_threadsafe(task.cancel)
        ended.wait(30)
        return b""

    return answer


@pytest.mark.full
@pytest.mark.parametrize("coalesce", [True, False])
def test_tasks_that_are_cancelled_at_any_point_leave_only_the_holds_of_the_others(
    cluster: Cluster, client: Client, run_async: Callable, coalesce: bool
) -> None:
    scope = cluster.scope(vcpus=100)

    async def main() -> None:
        async with AsyncClient(cluster.urls, coalesce=coalesce, **cluster.options) as own:
            await own.usage(scope, "vcpus")

            async def work(keeps: bool) -> None:
                async with own.hold(Line(scope, "vcpus", 1), ttl=600) as hold:
                    if keeps:
                        await hold.commit()

            tasks = [asyncio.create_task(work(number % 2 == 0)) for number in range(40)]
            for task in tasks[1::2]:
                await asyncio.sleep(0)
                task.cancel()
            await asyncio.wait(tasks)

    run_async(main())
    usage = client.usage(scope, "vcpus")
    assert (usage.held, usage.used) == (0, 20)


@pytest.mark.full
def test_reservations_that_met_a_stalled_cluster_are_released_when_it_resumes(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(vcpus=5)
    with Client(cluster.urls, timeout=1, **cluster.options) as hasty:
        # It must be connected and know the cluster's version, or nothing would be sent.
        for attempt in range(30):
            with suppress(QuorateError):
                hasty.call(rpc.Quotas.CreateScope, v1.CreateScopeRequest(path=f"{scope}/{attempt}"))
                break
        cluster.execute("pause")
        try:
            with pytest.raises(OutcomeUnknown), hasty.hold(Line(scope, "vcpus", 5), ttl=600):
                pass
        finally:
            cluster.execute("restart")
        with client.watch(scope=scope, kinds=["released"], from_revision=1) as events:
            assert events.next(30)
    assert client.usage(scope, "vcpus").held == 0


def test_an_unknown_reservation_is_released_after_the_outage_although_the_circuit_is_open(node: ScriptedNode) -> None:
    done = threading.Event()
    node.answers = {"Reserve": [BROKEN], "Release": [NOT_TRIED, setting(done, RELEASED)]}
    breaker = CircuitBreaker(threshold=1, cooldown=3600, fail_open=True)
    with Client(node.address, timeout=2, breaker=breaker) as client, client.hold(LINE) as hold:
        assert (hold.granted, breaker.state) == (False, "open")
        node.answers["Reserve"] = [GRANTED]
        assert done.wait(30)
    assert (len(set(ids(node, "Reserve"))), set(released(node))) == (1, {7})


@pytest.mark.parametrize(
    ("answer", "releases"),
    [
        (GRANTED, [7]),
        (v1.ReserveResponse(hold_id=7, outcome=v1.OUTCOME_WAITING), [7]),
        (v1.ReserveResponse(hold_id=7, replayed=True, hold_ended=True), []),
        (DENIED, []),
    ],
)
def test_only_a_live_hold_or_waiter_is_released(
    node: ScriptedNode, caplog: pytest.LogCaptureFixture, answer: object, releases: list[int]
) -> None:
    node.answers = {"Reserve": [PROXY, answer], "Release": [RELEASED]}
    with node.client, pytest.raises(OutcomeUnknown) as raised, node.client.hold(LINE):
        pass
    assert (ids(node, "Reserve"), released(node)) == ([raised.value.request.request_id] * 2, releases)
    assert caplog.messages == []


@pytest.mark.parametrize("identity", [{"key": "mine"}, {"request_id": "mine"}])
@pytest.mark.parametrize("reserve", [PROXY, v1.ReserveResponse(hold_id=7, replayed=True)])
def test_a_key_or_request_id_of_the_caller_is_left_for_its_retry(
    node: ScriptedNode, identity: dict[str, str], reserve: object
) -> None:
    node.answers = {"Reserve": [reserve, GRANTED], "Renew": [PROXY], "Release": [RELEASED]}
    with node.client, pytest.raises(OutcomeUnknown), node.client.hold(LINE, **identity):
        pass
    assert (len(ids(node, "Reserve")), released(node)) == (1, [])


@pytest.mark.parametrize("is_scoped", [True, False])
def test_a_caller_that_repeats_an_unknown_reservation_keeps_the_hold(
    node: ScriptedNode, run_async: Callable, is_scoped: bool
) -> None:
    node.answers = {"Reserve": [PROXY, GRANTED], "Commit": [v1.CommitResponse()], "Release": [RELEASED]}

    async def main() -> None:
        async with AsyncClient(node.address) as client:
            with pytest.raises(OutcomeUnknown) as raised:
                await client.hold(LINE).__aenter__()
            if is_scoped:
                async with client.hold(LINE, request_id=raised.value.request.request_id) as hold:
                    await hold.commit()
            else:
                await client.call(rpc.Ledger.Reserve, raised.value.request)

    run_async(main())
    assert released(node) == []


def test_a_grant_whose_first_renewal_fails_is_released(node: ScriptedNode) -> None:
    node.answers = {"Reserve": [v1.ReserveResponse(hold_id=7, replayed=True)], "Renew": [PROXY], "Release": [RELEASED]}
    with node.client, pytest.raises(OutcomeUnknown), node.client.hold(LINE):
        pass
    assert released(node) == [7]


@pytest.mark.parametrize("method", ["Reserve", "Commit", "Release"])
def test_a_cancelled_command_is_repeated(node: ScriptedNode, run_async: Callable, method: str) -> None:
    async def work() -> None:
        node.answers = {"Reserve": [GRANTED], "Commit": [v1.CommitResponse()], "Release": [RELEASED]}
        node.answers[method].insert(0, cancelling(asyncio.current_task()))
        async with AsyncClient(node.address) as client, client.hold(LINE) as hold:
            if method == "Commit":
                await hold.commit()

    with pytest.raises(asyncio.CancelledError):
        run_async(work())
    assert released(node) == {"Reserve": [7], "Commit": [], "Release": [7, 7]}[method]
    first, second = ids(node, method)
    assert first == second or method == "Release"


def test_a_commit_that_is_cancelled_before_it_is_sent_is_made(node: ScriptedNode, run_async: Callable) -> None:
    async def work() -> None:
        node.answers = {"Reserve": [GRANTED], "Commit": [v1.CommitResponse()], "Release": [RELEASED]}
        # As if a renewal were under way.
        async with AsyncClient(node.address) as client, client.hold(LINE) as hold, hold._lock:
            asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
            await hold.commit()

    with pytest.raises(asyncio.CancelledError):
        run_async(work())
    assert (len(ids(node, "Commit")), released(node)) == (1, [])


def test_closing_waits_for_tasks_that_were_just_cancelled(node: ScriptedNode, run_async: Callable) -> None:
    async def main() -> None:
        async with AsyncClient(node.address) as client:
            node.answers = {"Reserve": [cancelling(asyncio.current_task()), GRANTED], "Release": [RELEASED]}
            task = asyncio.create_task(client._reserve_or_release(v1.ReserveRequest()))
            with suppress(asyncio.CancelledError):
                await asyncio.wait([task])
            asyncio.current_task().uncancel()
            task.cancel()

    run_async(main())
    assert released(node) == [7]


def test_an_unknown_commit_is_repeated_under_its_id_and_never_released(node: ScriptedNode) -> None:
    node.answers = {"Reserve": [GRANTED], "Commit": [PROXY, BROKEN, v1.CommitResponse()], "Release": [RELEASED]}
    with node.client, pytest.raises(OutcomeUnknown) as raised, node.client.hold(LINE) as hold:
        hold.commit()
    assert (ids(node, "Commit"), released(node)) == ([raised.value.request.request_id] * 3, [])


def test_a_release_outlasts_an_outage(node: ScriptedNode) -> None:
    done = threading.Event()
    node.answers = {"Reserve": [GRANTED], "Release": [NOT_TRIED]}
    with Client(node.address, timeout=2) as client:
        with pytest.raises(QuorateError), client.hold(LINE):
            pass
        node.answers["Release"] = [setting(done, RELEASED)]
        assert done.wait(30)


def test_the_repeats_end_with_the_time_to_live(
    node: ScriptedNode, run_async: Callable, caplog: pytest.LogCaptureFixture
) -> None:
    node.answers = {"Reserve": [PROXY, BROKEN]}

    async def main() -> None:
        async with AsyncClient(node.address, timeout=1) as client:
            with pytest.raises(OutcomeUnknown):
                await client._reserve_or_release(v1.ReserveRequest(ttl_ms=1))
            await asyncio.wait_for(client._resolver._idle.wait(), 30)

    run_async(main())
    assert "not settled in the background" in caplog.text


def test_closing_gives_up_what_an_outage_delays(
    node: ScriptedNode, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_resolver, "DRAIN_SECONDS", 0.1)
    node.answers = {"Reserve": [PROXY, BROKEN]}
    with node.client, pytest.raises(OutcomeUnknown), node.client.hold(LINE, ttl=3600):
        pass
    assert (len(caplog.messages), "left to expire" in caplog.text, _resolver._running) == (1, True, {})


EXITS = """
import sys
from quorate import Client, Line
with Client(sys.argv[1]).hold(Line("acme", "vcpus", 1)):
    pass
"""


@pytest.mark.full
def test_a_program_that_never_closes_its_blocking_client_releases_before_it_exits(node: ScriptedNode) -> None:
    node.answers = {"Reserve": [PROXY, BROKEN, BROKEN, BROKEN, GRANTED], "Release": [RELEASED]}
    program = subprocess.run([sys.executable, "-c", EXITS, node.address], capture_output=True, timeout=60, check=False)
    assert (b"OutcomeUnknown" in program.stderr, released(node)) == (True, [7])


FORKS = """
import asyncio, os, signal, sys
from quorate import AsyncClient, Client, Line

async def reserve(client, closes=True):
    response = await client.reserve(Line("acme", "vcpus", 1))
    if closes:
        await client.close()
    return response.hold_id

address, state, kind = sys.argv[1:]
parent = AsyncClient(address)
asyncio.new_event_loop().run_until_complete(reserve(parent, state == "closed"))
if not os.fork():
    signal.alarm(30)
    try:
        if kind == "async":
            print(asyncio.run(reserve(AsyncClient(address))), flush=True)
        else:
            print(Client(address).reserve(Line("acme", "vcpus", 1)).hold_id, flush=True)
    except RuntimeError as error:
        print(error, flush=True)
    os._exit(0)
os.wait()
"""


@pytest.mark.full
@pytest.mark.parametrize("kind", ["async", "blocking"])
@pytest.mark.parametrize(("state", "said"), [("closed", "7\n"), ("open", "fork before the first call, or spawn\n")])
def test_after_a_fork_a_new_client_works_or_says_what_to_do(
    node: ScriptedNode, state: str, said: str, kind: str
) -> None:
    node.answers = {"Reserve": [GRANTED]}
    command = [sys.executable, "-c", FORKS, node.address, state, kind]
    assert subprocess.run(command, capture_output=True, text=True, timeout=90, check=False).stdout.endswith(said)
