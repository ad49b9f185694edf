from quorate import Line, rpc, v1


def test_usage_has_the_headroom_under_the_parent(cluster, client):
    scope = cluster.scope(vcpus=8)
    cluster.execute(f"quota {scope}/child vcpus 8")
    client.reserve(Line(scope, "vcpus", 5))
    usage = client.usage(f"{scope}/child", "vcpus")
    assert (usage.obtainable, usage.available, usage.hidden_limit) == (3, 8, False)


def test_a_change_has_its_notes(cluster, client):
    scope = cluster.scope(vcpus=8)
    for soft in ["4", ""]:
        policy = v1.Policy(limit=v1.Limit(amount="8"), soft=soft)
        response = client.call(rpc.Quotas.SetQuota, v1.SetQuotaRequest(scope=scope, resource="vcpus", policy=policy))
    assert "lost these settings: soft" in response.notes[0]
