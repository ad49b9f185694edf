from contextlib import suppress
from decimal import Decimal

import pytest
from conftest import Cluster
from scripted import DENIED, GRANTED, ScriptedNode

from quorate import Client, Line, Rejected, Usage, rpc, v1


@pytest.mark.full
def test_actual_use_is_charged_once_after_the_hold_has_expired(cluster: Cluster) -> None:
    scope = cluster.scope(cost_usd=1)
    options = cluster.options | {"token": cluster.execute(f"gateway {scope}")["token"]}
    used = [Line(scope, "input_tokens", 1_000_000), Line(scope, "output_tokens", 0)]
    with Client(cluster.urls, **options) as client:
        with client.hold(Line(scope, "output_tokens", 10), ttl=3, labels={"model": "small"}) as hold:
            # Repeated, because the hold's own renewal may come in between.
            while not hold.wait_lost(0.1):
                with suppress(Rejected):
                    client.renew(hold.id, 0.001)
            assert hold.commit(*used, actual=True, labels={"model": "large"}).charged == "2.5"
        with pytest.raises(Rejected) as repeat:
            client.commit(hold.id, *used, actual=True)
        assert repeat.value.reason == "HOLD_CLOSED"
        assert client.usage(scope, "cost_usd") == Usage(used=Decimal("2.5"), held=0, limit=1, available=0)


def test_reported_cost_is_held_and_charged_with_its_markup(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(cost_usd=10, api_calls=10)
    client.call(rpc.Quotas.SetPrice, v1.SetPriceRequest(scope=scope, resource="cost_usd", amount="10%"))
    line = Line(scope, "api_calls", 1)
    with client.hold(line, cost=2) as hold:
        assert client.usage(scope, "cost_usd").held == Decimal("2.2")
        assert hold.commit(line, actual=True, cost="1").charged == "1.1"
    reserved = client.reserve(line, cost=0)
    assert reserved.held_cost == "0"
    client.commit(reserved.hold_id, line, actual=True, cost=Decimal("1E-7"))
    client.consume(line, cost=1)
    assert client.usage(scope, "cost_usd").used == Decimal("2.20000011")
    with pytest.raises(TypeError, match="not exact"):
        client.consume(line, cost=0.1)


def test_a_hold_is_not_released_after_its_actual_use_was_refused(node: ScriptedNode) -> None:
    node.answers = {"Reserve": [GRANTED], "Commit": [DENIED], "Release": [v1.ReleaseResponse()]}
    line = Line("acme", "cost_usd", 1)
    with pytest.raises(Rejected), node.client.hold(line) as hold:
        hold.commit(line, actual=True)
    assert node.requests["Release"] == []
