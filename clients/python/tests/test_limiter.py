import asyncio
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest
from scripted import DENIED, PROXY

from quorate import AsyncClient, Denied, Fault, OutcomeUnknown, Rejected, rpc, v1

BUDGET = 50_000
# No lease may expire, however slow the machine is.
TTL = 600
ANSWERS = {
    "Consume": [v1.ConsumeResponse()],
    "Reserve": [v1.ReserveResponse(hold_id=7, granted=["1000.5"], ttl_ms=TTL * 1000)],
    "ReportLease": [v1.ReportLeaseResponse(closed=True)],
}
FORKS = f"""
import os, sys
from quorate import Client

scope, env = sys.argv[1], os.environ
client = Client(env["QUORATE_ENDPOINTS"], token=env["QUORATE_TOKEN"], ca=env["QUORATE_CA_CERT"])
limiter = client.limiter(scope, "api_calls", ttl={TTL})
# An unused limiter works in a child.
if os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
admitted = 0
with client, limiter:
    while client.usage(scope, "api_calls").used == admitted:
        for _ in range(10):
            limiter.spend()
        admitted += 10
    if not os.fork():
        for action in (limiter.spend, limiter.close):
            try:
                action()
            except RuntimeError as error:
                print(error, flush=True)
        os._exit(0)
    os.wait()
print(admitted)
"""
EXITS = f"""
import asyncio, os, sys
from quorate import AsyncClient, Client, v1
from quorate._caller import Caller

scope, env, admitted = sys.argv[1], os.environ, 0
options = dict(endpoints=env["QUORATE_ENDPOINTS"], token=env["QUORATE_TOKEN"], ca=env["QUORATE_CA_CERT"])
client = AsyncClient(**options)
limiter = client.limiter(scope, "api_calls", ttl={TTL})

def blocking():
    global admitted
    client = Client(**options)
    limiter = client.limiter(scope, "api_calls", ttl={TTL})
    while not client.usage(scope, "api_calls").held:
        for _ in range(5):
            limiter.spend()
            admitted += 1

async def spend():
    global admitted
    await asyncio.gather(*(limiter.spend() for _ in range(4)))
    admitted += 4

async def lease():
    while (await client.usage(scope, "api_calls")).used == admitted:
        await spend()

def stall(matches, is_applied):
    "The first matching command hangs until it is cancelled."
    stalled, send = asyncio.Event(), Caller._send
    async def stalling(self, method, request, *rest):
        if matches(request):
            Caller._send = send
            if is_applied:
                await send(self, method, request, *rest)
            stalled.set()
            await asyncio.Future()
        return await send(self, method, request, *rest)
    Caller._send = stalling
    return stalled

async def end_during(kind):
    stalled = stall(lambda request: isinstance(request, kind), is_applied=True)
    while not stalled.is_set():
        await spend()

async def cancel(call):
    await lease()
    stalled = stall(lambda request: getattr(request, "close", False), is_applied=False)
    task = asyncio.create_task(call)
    await stalled.wait()
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()

exec(sys.argv[2])
print(admitted)
"""


def counters(client, scope):
    usage = client.usage(scope, "api_calls")
    return usage.used, usage.held


def spend_until_leased(node, limiter):
    """Returns after the first spend from the lease."""
    spends = 0
    while len(node.requests["Consume"]) == spends:
        limiter.spend()
        spends += 1


def test_limiters_admit_the_budget_and_the_ledger_equals_their_sum(cluster, client, run_async):
    scope = cluster.scope(api_calls=BUDGET)
    query = v1.GetQuotaRequest(scope=scope, resource="api_calls")
    before = client.call(rpc.Query.GetQuota, query).revision

    def drain(limiter):
        for admitted in range(BUDGET + 1):
            try:
                limiter.spend()
            except Denied:
                return admitted
        pytest.fail("nothing was denied")

    async def drain_async():
        async with (
            AsyncClient(cluster.urls, **cluster.options) as own,
            own.limiter(scope, "api_calls", ttl=TTL) as limiter,
        ):
            for admitted in range(BUDGET + 1):
                try:
                    await limiter.spend()
                except Denied:
                    return admitted
                await asyncio.sleep(0)
        pytest.fail("nothing was denied")

    with ExitStack() as stack, ThreadPoolExecutor(6) as threads:
        limiters = [stack.enter_context(client.limiter(scope, "api_calls", ttl=TTL)) for _ in range(3)]
        counts = threads.map(drain, limiters * 2)
        admitted = run_async(drain_async()) + sum(counts)
    assert BUDGET * 0.99 <= admitted <= BUDGET
    assert counters(client, scope) == (admitted, 0)
    assert client.call(rpc.Query.GetQuota, query).revision - before < BUDGET / 20


def test_a_lock_bites_and_forfeits_nothing(cluster, client):
    scope, admitted = cluster.scope(api_calls=10**9), 0
    with client.limiter(scope, "api_calls", ttl=TTL) as limiter:
        while not counters(client, scope)[1]:
            for _ in range(10):
                limiter.spend()
            admitted += 10
        client.call(rpc.Quotas.LockQuota, v1.LockQuotaRequest(scope=scope, resource="api_calls", reason="audit"))
        while not limiter.last_error or counters(client, scope)[1]:
            with suppress(Rejected):
                limiter.spend()
                admitted += 1
        with pytest.raises(Rejected) as raised:
            limiter.spend()
        assert raised.value.reason == limiter.last_error.reason == "LOCKED"
        assert counters(client, scope) == (admitted, 0)


@pytest.mark.full
def test_a_forked_child_neither_spends_nor_closes_the_lease(cluster, client):
    scope = cluster.scope(api_calls=BUDGET)
    # gRPC's own fork handlers can end the child before it runs, if a report is in flight.
    environment = cluster.environment | {"GRPC_ENABLE_FORK_SUPPORT": "0"}
    output = subprocess.check_output([sys.executable, "-c", FORKS, scope], env=environment, text=True)
    spending, closing, admitted = output.splitlines()
    assert "a limiter does not survive a fork" in spending
    assert "does not survive a fork" in closing
    assert counters(client, scope) == (int(admitted), 0)


@pytest.mark.full
@pytest.mark.parametrize(
    "program",
    [
        "blocking()",
        "asyncio.run(lease())",
        "asyncio.new_event_loop().run_until_complete(lease())",
        "asyncio.run(end_during(v1.ReserveRequest))",
        "asyncio.run(end_during(v1.ReportLeaseRequest))",
        "asyncio.run(cancel(limiter.spend(2_000_000)))",
        "asyncio.run(cancel(limiter.close()))",
        "asyncio.run(cancel(client.close()))",
    ],
)
def test_cancellation_and_exit_forfeit_nothing(cluster, client, program):
    scope = cluster.scope(api_calls=1_000_000)
    admitted = subprocess.check_output(
        [sys.executable, "-c", EXITS, scope, program], env=cluster.environment, timeout=120
    )
    assert counters(client, scope) == (int(admitted), 0)


def test_a_denied_spend_does_not_size_the_lease(node):
    node.answers = dict(ANSWERS)
    with node.client.limiter("acme", "api_calls", ttl=TTL) as limiter:
        spend_until_leased(node, limiter)
        node.answers["Consume"] = [DENIED]
        with pytest.raises(Denied):
            limiter.spend(2_000_000)
    assert [report.close for report in node.requests["ReportLease"]] == [True]


def test_a_denied_spend_waits_for_the_lease_in_flight(node):
    denied = threading.Event()

    def consume(context):
        if node.requests["Reserve"]:
            context.add_callback(denied.set)
            DENIED(context)
        return b""

    def reserve(_):
        denied.wait(30)
        return ANSWERS["Reserve"][0].SerializeToString()

    node.answers = ANSWERS | {"Consume": [consume], "Reserve": [reserve]}
    with node.client.limiter("acme", "api_calls", ttl=TTL, job="edge") as limiter:
        while not denied.is_set():
            limiter.spend()
    assert node.requests["Reserve"][0].job == node.requests["Consume"][0].job == "edge"


def test_a_lease_is_closed_at_its_deadline_without_a_further_spend(node):
    reported = threading.Event()

    def report(_):
        reported.set()
        return b""

    node.answers = ANSWERS | {"Reserve": [v1.ReserveResponse(granted=["1000"], ttl_ms=800)], "ReportLease": [report]}
    with node.client.limiter("acme", "api_calls", ttl=TTL) as limiter:
        while not node.requests["Reserve"]:
            limiter.spend()
        assert reported.wait(30)
    assert node.requests["ReportLease"][0].close


def test_a_failed_close_is_reported_and_later_spends_go_singly(node):
    node.answers = ANSWERS | {"ReportLease": [PROXY]}
    with pytest.raises(OutcomeUnknown), node.client.limiter("acme", "api_calls", ttl=TTL) as limiter:
        spend_until_leased(node, limiter)
    node.requests.clear()
    for _ in range(10):
        limiter.spend()
    assert (len(node.requests["Consume"]), node.requests["Reserve"]) == (10, [])

    node.requests.clear()
    with pytest.raises(KeyError, match="was not closed"), node.client.limiter("acme", "api_calls", ttl=TTL) as limiter:
        spend_until_leased(node, limiter)
        raise KeyError


def test_a_client_closes_its_limiters_and_connections_even_if_one_fails(node):
    node.answers = ANSWERS | {"ReportLease": [PROXY, *ANSWERS["ReportLease"]]}
    limiters = [node.client.limiter("acme", "api_calls", ttl=TTL) for _ in range(2)]
    for limiter in limiters:
        node.requests.clear()
        spend_until_leased(node, limiter)
    with pytest.raises(OutcomeUnknown):
        node.client.close()
    assert [(report.used, report.close) for report in node.requests["ReportLease"]] == [("1", True)] * 2
    for limiter in limiters:
        with limiter, pytest.raises(Fault, match="closed"):
            limiter.spend()


def test_an_async_client_closes_its_limiter(node, run_async):
    async def main():
        async with AsyncClient(node.address) as client:
            limiter = client.limiter("acme", "api_calls", ttl=TTL)
            while not node.requests["Reserve"]:
                await limiter.spend()
        assert node.requests["ReportLease"][-1].close
        with pytest.raises(Fault, match="closed"):
            await limiter.spend()

    node.answers = ANSWERS
    run_async(main())


def test_bad_arguments_are_refused(node):
    with pytest.raises(ValueError, match="ttl"):
        node.client.limiter("acme", "api_calls", ttl=0.05)
    with node.client.limiter("acme", "api_calls") as limiter:
        for amount, error in [(0.5, TypeError), (True, TypeError), (-1, ValueError)]:
            with pytest.raises(error):
                limiter.spend(amount)
        limiter.spend(0)
