"""Alternatives, run times and withdrawn notices on the real cluster."""

from concurrent.futures import ThreadPoolExecutor
from queue import Queue

import pytest
from conftest import Cluster

from quorate import Client, HoldLost, Line, rpc, v1


def set_quota(client: Client, scope: str, limit: int, **policy: int) -> None:
    request = v1.SetQuotaRequest(scope=scope, resource="vcpus", policy={"limit": {"amount": str(limit)}, **policy})
    client.call(rpc.Quotas.SetQuota, request)


def read(client: Client, hold_id: int) -> v1.Hold:
    return client.call(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold_id)).hold


def test_a_waiter_learns_its_alternative(cluster: Cluster, client: Client) -> None:
    scope = cluster.scope(vcpus=1, concurrent_gpus=1)
    gpu, cpu = Line(scope, "concurrent_gpus", 1), Line(scope, "vcpus", 1)
    first, second = (client.reserve(gpu, alternatives=[[cpu]]) for _ in range(2))
    assert (first.alternative, second.alternative) == (0, 1)

    def wait() -> tuple:
        with client.hold(gpu, alternatives=[[cpu]], wait=60) as hold:
            return hold.alternative, hold.lines

    with client.watch(scope=scope, kinds=["queued"]) as events, ThreadPoolExecutor() as pool:
        granted = pool.submit(wait)
        client.call(rpc.Ledger.UpdateHold, v1.UpdateHoldRequest(hold_id=events.next(60).queued.hold_id, priority=5))
        client.release(second.hold_id)
        assert granted.result() == (1, (cpu,))


def test_an_extended_hold_keeps_its_time_to_live(cluster: Cluster, client: Client) -> None:
    with client.hold(Line(cluster.scope(vcpus=1), "vcpus", 1), ttl=1200, run_time=600) as hold:
        before = read(client, hold.id)
        hold.extend(7200)
        after = read(client, hold.id)
    assert before.expires_at_ms == before.ends_at_ms < after.expires_at_ms < after.ends_at_ms


@pytest.mark.parametrize("source", ["request", "quota", "extension"])
def test_a_firm_hold_is_told_of_the_end_of_its_run_time(cluster: Cluster, client: Client, source: str) -> None:
    scope, notices = cluster.scope(vcpus=1), Queue()
    if source == "quota":
        set_quota(client, scope, 1, max_run_ms=500)
    run_time = 0.5 if source == "request" else None
    hold = client.hold(Line(scope, "vcpus", 1), ttl=3600, run_time=run_time, on_notice=notices.put)
    with pytest.raises(HoldLost, match="its run time ended"), hold:
        if source == "extension":
            hold.extend(0.5)
        assert hold.wait_lost(60)
    assert notices.get(timeout=60) == hold.notice


def test_a_hold_outlasts_a_withdrawn_notice_and_gets_another(cluster: Cluster, client: Client) -> None:
    scope, notices = cluster.scope(vcpus=2), Queue()
    with client.hold(Line(scope, "vcpus", 2), ttl=3600, preemptible=True, on_notice=notices.put) as hold:
        for _ in range(2):
            set_quota(client, scope, 1)
            client.call(rpc.Ledger.Reclaim, v1.ReclaimRequest(scope=scope, resource="vcpus"))
            end = notices.get(timeout=60).ends_at_ms
            clamped = client.renew(hold.id, 3600)
            assert clamped.expires_at_ms == end
            with client.watch(hold_id=hold.id, kinds=["renewed"], from_revision=clamped.revision + 1) as events:
                set_quota(client, scope, 2)
                assert events.next(60).renewed.expires_at_ms > end
