import pytest
from conftest import Cluster

from quorate import Client, Line, Rejected, v1


def test_a_gateway_explains_a_denial_and_links_its_customer_to_the_standing(cluster: Cluster) -> None:
    scope = cluster.scope(cost_usd=10)
    with Client(cluster.urls, **cluster.options | {"token": cluster.execute(f"gateway {scope}")["token"]}) as gateway:
        gateway.consume(Line(scope, "cost_usd", 7))
        (quota,) = gateway.standing(Line(scope, "cost_usd", 4)).quotas
        assert (quota.blocked, quota.available, list(quota.remedies)) == (True, "3", [v1.REMEDY_ASK])
        link = gateway.standing_link(scope, ttl=600)
    with Client(cluster.urls, **cluster.options | {"token": link.token}) as customer:
        standing = customer.standing()
        assert (standing.scope, standing.link_expires_at_ms) == (scope, link.expires_at_ms)
        with pytest.raises(Rejected) as refused:
            customer.usage(scope, "cost_usd")
        assert refused.value.reason == "PERMISSION_DENIED"
