from decimal import Decimal

import pytest
from conftest import Cluster

from quorate import Client, Denied, Line, Rejected, rpc, v1


def test_set_quota_changes_only_what_it_names(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(vcpus=1)

    def policy() -> v1.Policy:
        return client.call(rpc.Query.GetQuota, v1.GetQuotaRequest(scope=scope, resource="api_calls")).quota.policy

    client.set_quota(scope, "api_calls", 2, period="month")
    with pytest.raises(Denied):
        client.consume(Line(scope, "api_calls", 3))
    client.set_quota(scope, "api_calls", Decimal("1E+1"))
    assert (policy().limit.amount, policy().period) == ("10", "month")
    client.consume(Line(scope, "api_calls", 3))
    client.set_quota(scope, "api_calls", "unlimited", period="")
    assert (policy().limit.HasField("unlimited"), policy().period) == (True, "")
    with pytest.raises(TypeError, match=r"limit 0\.1 is not exact"):
        client.set_quota(scope, "api_calls", 0.1)


def test_usage_works_under_the_quota_of_a_parent(cluster: Cluster, client: Client) -> None:
    team = cluster.scope(vcpus=8)
    for user in ("ada", "bob"):
        client.call(rpc.Quotas.CreateScope, v1.CreateScopeRequest(path=f"{team}/{user}"))
    client.reserve(Line(f"{team}/ada", "vcpus", 3))
    for user, held in (("ada", 3), ("bob", 0)):
        usage = client.usage(f"{team}/{user}", "vcpus")
        assert (usage.used, usage.held, usage.limit, usage.obtainable) == (0, held, None, 5)
    with pytest.raises(Rejected) as rejected:
        client.usage(f"{team}/ada", "memory_gb")
    assert rejected.value.reason == "UNKNOWN_QUOTA"
