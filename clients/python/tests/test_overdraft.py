from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from decimal import Decimal

import pytest
from conftest import Cluster
from scripted import ScriptedNode, failure

from quorate import AsyncClient, Client, Denied, Hold, Line, Rejected, _tracker, rpc, v1

TERMS = {"overdraft": True, "cost": 5, "minimum_cost": "0.01", "ttl": 600}
LINE = Line("acme", "output_tokens", 1000, minimum=10)
ANSWERS = {
    "GetTime": [v1.GetTimeResponse(cluster_version=17)],
    "Reserve": [v1.ReserveResponse(hold_id=7, replayed=True)],
    "Renew": [v1.RenewResponse()],
    "Release": [v1.ReleaseResponse()],
}


class Gateway:
    """A gateway's key on a budget of $1, which pays the reported cost with a markup of 10%."""

    def __init__(self, cluster: Cluster, admin: Client) -> None:
        self.admin = admin
        self.scope = cluster.scope(cost_usd=1)
        self.options = cluster.options | {"token": cluster.execute(f"gateway {self.scope}")["token"]}
        self.client = Client(cluster.urls, **self.options)
        self.worst_case = Line(self.scope, "output_tokens", 1000, minimum=10)
        self.used = Line(self.scope, "output_tokens", 50)
        admin.call(rpc.Quotas.SetPrice, v1.SetPriceRequest(scope=self.scope, resource="cost_usd", amount="10%"))

    def held(self) -> Decimal:
        return self.admin.usage(self.scope, "cost_usd").held

    def wait_behind_a_call(self, cost: str) -> Future[Hold]:
        """The outcome of a call that waits while another runs and commits `cost`."""

        def call() -> Hold:
            with self.client.hold(self.worst_case, wait=60, **TERMS) as hold:
                return hold

        with (
            ThreadPoolExecutor(1) as pool,
            self.admin.watch(scope=self.scope, kinds=["queued"]) as events,
            self.client.hold(self.worst_case, **TERMS) as first,
        ):
            second = pool.submit(call)
            assert events.next(30)
            first.commit(self.used, actual=True, cost=cost)
        return second


@pytest.fixture
def gateway(cluster: Cluster, client: Client) -> Iterator[Gateway]:
    gateway = Gateway(cluster, client)
    with gateway.client:
        yield gateway


@pytest.fixture(params=["watch", "polling"])
def tracking(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "polling":
        monkeypatch.setattr(_tracker, "MAX_WATCHES", 0)


def test_a_call_is_granted_above_the_limit_and_released_without_a_commit(gateway: Gateway) -> None:
    with gateway.client.hold(gateway.worst_case, **TERMS) as hold:
        assert (hold.covered, hold.pricing) == ({"cost_usd": 1}, v1.PRICING_REPORTED_COST)
        assert hold.held_cost == gateway.held() == Decimal("5.5")
    assert gateway.held() == 0


def test_list_prices_bound_the_output_of_an_asyncio_call(
    cluster: Cluster, gateway: Gateway, run_async: Callable
) -> None:
    async def work() -> None:
        worst_case = Line(gateway.scope, "output_tokens", 1_000_000, minimum=10)
        async with (
            AsyncClient(cluster.urls, **gateway.options) as client,
            client.hold(worst_case, overdraft=True, labels={"model": "large"}) as hold,
        ):
            assert hold.covered == {"output_tokens": 100_000}
            assert (hold.held_cost, hold.pricing) == (None, v1.PRICING_LIST_PRICES)
            assert (await hold.commit(gateway.used, actual=True)).charged == "0.0005"

    run_async(work())


def test_a_second_call_waits_and_starts_at_the_commit(tracking: None, gateway: Gateway) -> None:
    hold = gateway.wait_behind_a_call(cost="0.2").result()
    assert hold.covered == {"cost_usd": Decimal("0.78")}
    assert (hold.held_cost, hold.pricing) == (Decimal("5.5"), v1.PRICING_REPORTED_COST)


def test_a_spent_budget_denies_the_waiter(tracking: None, gateway: Gateway) -> None:
    with pytest.raises(Denied, match=r"short by 2\.311") as raised:
        gateway.wait_behind_a_call(cost="3").result()
    [shortage] = raised.value.blocking
    assert (raised.value.reason, shortage.scope, shortage.resource) == ("DENIED", gateway.scope, "cost_usd")
    assert gateway.held() == 0


def test_a_wait_behind_a_running_call_expires(gateway: Gateway) -> None:
    with (
        gateway.client.hold(gateway.worst_case, **TERMS),
        pytest.raises(Denied) as raised,
        gateway.client.hold(gateway.worst_case, wait=0.05, key=gateway.scope, **TERMS),
    ):
        pass
    assert raised.value.reason == "WAIT_EXPIRED"


def test_a_commit_without_actual_use_is_rejected_and_the_hold_released(gateway: Gateway) -> None:
    with pytest.raises(Rejected) as raised, gateway.client.hold(gateway.worst_case, **TERMS) as hold:
        hold.commit()
    assert (raised.value.reason, gateway.held()) == ("ACTUAL_USE_REQUIRED", 0)


def test_an_optional_line_counts_only_under_a_quota(cluster: Cluster, gateway: Gateway) -> None:
    client, one_call = gateway.client, Line(gateway.scope, "api_calls", 1)
    optional = {"optional_resources": ["api_calls"]}

    def make_three_calls() -> None:
        with client.hold(gateway.worst_case, one_call, **TERMS, **optional) as hold:
            hold.commit(gateway.used, one_call, actual=True, cost=0)
        reserved = client.reserve(gateway.worst_case, one_call, **TERMS, **optional)
        client.commit(reserved.hold_id, gateway.used, one_call, actual=True, cost=0, **optional)
        client.consume(gateway.used, one_call, cost=0, **optional)

    make_three_calls()
    cluster.execute(f"quota {gateway.scope} api_calls 3")
    make_three_calls()
    with pytest.raises(Denied) as raised:
        make_three_calls()
    assert [shortage.resource for shortage in raised.value.blocking] == ["api_calls"]
    assert client.usage(gateway.scope, "output_tokens").used == 300


def test_a_replay_without_its_terms_reads_the_hold(node: ScriptedNode) -> None:
    overdraft = {"covered": {"cost_usd": "1"}, "pricing": v1.PRICING_REPORTED_COST}
    held = {"hold_id": 7, "state": v1.HOLD_STATE_HELD, "lines": [{"resource": "cost_usd", "held": "5.5"}]}
    node.answers = ANSWERS | {"GetHold": [v1.GetHoldResponse(hold=held | {"overdraft": overdraft})]}
    with node.client.hold(LINE, **TERMS) as hold:
        assert (hold.id, hold.covered, hold.held_cost) == (7, {"cost_usd": 1}, Decimal("5.5"))


def test_a_replay_whose_terms_cannot_be_read_is_released(node: ScriptedNode) -> None:
    node.answers = ANSWERS | {"GetHold": [failure("PERMISSION_DENIED", "PERMISSION_DENIED")]}
    with Client(node.address) as client, pytest.raises(Rejected), client.hold(LINE, **TERMS):
        pass
    assert [request.hold_id for request in node.requests["Release"]] == [7]


def test_the_terms_of_the_mode_are_refused_without_it(node: ScriptedNode) -> None:
    client, plain = node.client, Line("acme", "api_calls", 1)
    for call in (
        lambda: client.hold(LINE),
        lambda: client.reserve(plain, alternatives=[[LINE]]),
        lambda: client.consume(LINE),
        lambda: client.check(LINE),
        lambda: client.hold(plain, cost=1, minimum_cost=0),
        lambda: client.hold(plain, optional_resources=["api_calls"]),
    ):
        with pytest.raises(ValueError, match="overdraft=True"):
            call()
    with pytest.raises(TypeError, match="minimum 0.5 is not exact"):
        Line("acme", "cost_usd", 1, minimum=0.5)
    with pytest.raises(TypeError, match="list of names"):
        client.consume(plain, optional_resources="api_calls")
