"""Concurrent calls share `Multiplex` calls, and end as they would alone."""

import asyncio
import itertools
import threading

import pytest
from scripted import BROKEN, GRANTED, failure

from quorate import AsyncClient, Denied, Line, QuorateError, rpc, v1

LINE = Line("acme", "vcpus", 1)


def granted(*tags):
    holds = {tag: v1.ReserveResponse(hold_id=100 + tag).SerializeToString() for tag in tags}
    return v1.MultiplexResponse(results=[{"tag": tag, "response": hold} for tag, hold in holds.items()])


@pytest.fixture
def burst(node, run_async):
    """Starts seven calls, of which three can share a stream, and gives their hold ids or the types of their errors."""

    async def send(meanwhile, options):
        async with AsyncClient(node.address, **options) as client:
            await client.reserve(LINE)
            tasks = [asyncio.create_task(client.reserve(LINE, job=str(n))) for n in range(7)]
            if meanwhile:
                await asyncio.create_task(meanwhile(client, tasks))
            return [getattr(it, "hold_id", type(it)) for it in await asyncio.gather(*tasks, return_exceptions=True)]

    node.answers["Reserve"] = [GRANTED]
    return lambda meanwhile=None, **options: run_async(send(meanwhile, options))


@pytest.mark.parametrize("end", [[BROKEN], []])
def test_only_a_call_without_a_result_is_repeated_under_its_id(node, burst, end):
    node.answers["Multiplex"] = [[granted(2), granted(0), *end]]
    assert burst() == [7, 7, 7, 7, 100, 7, 102]
    assert v1.ReserveRequest.FromString(node.requests["Multiplex"][0].calls[1].request) in node.requests["Reserve"]


def test_a_cancelled_call_is_not_sent_and_cancels_no_other(node, burst):
    async def cancel(_, tasks):
        tasks[4].cancel()

    node.answers["Multiplex"] = [granted(1, 2)]
    assert burst(cancel)[4:] == [asyncio.CancelledError, 101, 102]
    assert [call.tag for call in node.requests["Multiplex"][0].calls] == [1, 2]


def test_a_hung_call_holds_up_no_other_and_its_cancellation_reaches_the_node(node, burst):
    ended = threading.Event()

    def hang(_):
        ended.wait()
        return b""

    async def cancel(_, tasks):
        await asyncio.gather(*tasks[:6])
        tasks[6].cancel()
        assert await asyncio.to_thread(ended.wait, 30)

    def answer(context):
        context.add_callback(ended.set)
        return granted(0, 1).SerializeToString()

    node.answers["Multiplex"] = [[answer, hang]]
    assert burst(cancel, timeout=60, attempt_timeout=60)[4:] == [100, 101, asyncio.CancelledError]


def test_closing_fails_the_gathered_calls(burst):
    assert all(issubclass(it, QuorateError) for it in burst(lambda client, _: client.close())[4:])


def test_a_proxy_that_refuses_multiplex_is_asked_once(node, burst):
    async def again(client, tasks):
        await asyncio.gather(*tasks)
        await asyncio.gather(*(client.reserve(LINE) for _ in tasks))

    node.answers["Multiplex"] = [failure("UNIMPLEMENTED")]
    assert burst(again) == [7] * 7
    assert len(node.requests["Multiplex"]) == 1


@pytest.mark.parametrize("options", [{"coalesce": False}, {"token": map(str, itertools.count()).__next__}])
def test_calls_go_alone_when_told_to_or_under_different_tokens(node, burst, options):
    node.answers["Multiplex"] = [granted(0, 1, 2)]
    assert burst(**options) == [7] * 7


def test_real_nodes_answer_as_they_do_single_calls(cluster, run_async):
    scope = cluster.scope(vcpus=100)
    lines = [{"scope": path, "resource": "vcpus", "amount": "1"} for path in (scope, scope, "missing", "a//b")] * 75
    requests = [v1.ReserveRequest(lines=[line], key=f"{scope}-{n}") for n, line in enumerate(lines)]

    def details(result):
        # A denial uses up no key, so each one has a revision of its own.
        if isinstance(result, Denied):
            return result.rejection
        return vars(result) if isinstance(result, Exception) else None

    async def send(**options):
        async with AsyncClient(cluster.urls, **cluster.options, **options) as client:
            await client.call(rpc.Cluster.GetTime, v1.GetTimeRequest())
            calls = (client.call(rpc.Ledger.Reserve, request) for request in requests)
            results = await asyncio.gather(*calls, return_exceptions=True)
        return [(type(it), str(it), details(it)) for it in results]

    kinds = [kind for kind, *_ in run_async(send())]
    assert (kinds.count(v1.ReserveResponse), kinds.count(Denied)) == (100, 50)
    # The others are replays, so even their revisions are equal.
    assert run_async(send()) == run_async(send(coalesce=False))


@pytest.mark.full
def test_each_call_takes_effect_once_when_the_leader_dies(cluster, run_async):
    line = Line(cluster.scope(vcpus=1_000_000), "vcpus", 1)
    leader = cluster.execute("leader")["leader"] - 1

    async def work(client, kill):
        count = 0
        while not kill.done():
            await client.reserve(line)
            count += 1
        return count

    async def send():
        async with AsyncClient(cluster.urls[leader:] + cluster.urls[:leader], timeout=60, **cluster.options) as client:
            kill = asyncio.create_task(asyncio.to_thread(cluster.execute, "kill-leader"))
            count = sum(await asyncio.gather(*(work(client, kill) for _ in range(32))))
            await kill
            read = await client.call(rpc.Query.GetQuota, v1.GetQuotaRequest(scope=line.scope, resource="vcpus"))
            assert read.quota.counters.held == str(count)

    try:
        run_async(send())
    finally:
        cluster.execute("restart")
