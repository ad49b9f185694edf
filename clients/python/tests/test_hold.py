import asyncio

import pytest
from scripted import BROKEN, DENIED, GRANTED, PROXY

from quorate import AsyncClient, CircuitBreaker, Client, Denied, Fault, HoldLost, Line, OutcomeUnknown, Rejected, v1

LINE = Line("acme", "vcpus", 1)


def test_a_hold_that_cannot_be_renewed_is_lost(node):
    node.answers = {"Reserve": [GRANTED], "Renew": [v1.RenewResponse()]}
    with pytest.raises(HoldLost, match="time to live"), node.client.hold(LINE, ttl=0.6) as hold:
        node.answers["Renew"] = [BROKEN]
        assert hold.wait_lost(30)


@pytest.mark.parametrize(("answer", "error", "releases"), [(DENIED, Denied, 1), (PROXY, OutcomeUnknown, 0)])
def test_it_is_released_only_if_its_commit_surely_failed(node, answer, error, releases):
    node.answers = {"Reserve": [GRANTED], "Commit": [answer], "Release": [v1.ReleaseResponse()]}
    with pytest.raises(error), node.client.hold(LINE) as hold:
        hold.commit()
    assert len(node.requests["Release"]) == releases


def test_a_failed_release_is_reported_without_hiding_the_error_of_the_block(node):
    node.answers = {"Reserve": [GRANTED], "Release": [PROXY]}
    with pytest.raises(OutcomeUnknown), node.client.hold(LINE):
        pass
    with pytest.raises(KeyError, match="hold 7 was not released"), node.client.hold(LINE):
        raise KeyError


def test_a_hold_that_failed_open_cannot_be_committed(node):
    node.answers["Reserve"] = [BROKEN]
    with Client(node.address, timeout=0.1, breaker=CircuitBreaker(fail_open=True)) as client, client.hold(LINE) as hold:
        assert (hold.granted, hold.id, hold.outage.is_outage) == (False, None, True)
        with pytest.raises(Fault, match="not granted"):
            hold.commit()


def test_the_key_of_a_closed_hold_grants_nothing(cluster, client):
    line = Line(cluster.scope(vcpus=1), "vcpus", 1)
    with pytest.raises(HoldLost), client.hold(line, key=line.scope) as hold:
        client.release(hold.id)
    with pytest.raises(Rejected), client.hold(line, key=line.scope):
        pytest.fail("the block ran without a hold")


def test_a_cancelled_task_releases_its_hold(cluster, client, run_async):
    scope = cluster.scope(vcpus=1)

    async def work():
        async with AsyncClient(cluster.urls, **cluster.options) as own, own.hold(Line(scope, "vcpus", 1)) as hold:
            asyncio.current_task().cancel()
            await hold.wait_lost()

    with pytest.raises(asyncio.CancelledError):
        run_async(work())
    assert client.usage(scope, "vcpus").held == 0
