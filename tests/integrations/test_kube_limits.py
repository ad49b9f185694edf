"""The limit holds beside bookings, prices, policies and controllers that retry."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import eventually
from kube_setup import Kube, Object, events, holds, manifest, pod, refusal, set_quotas, settles, usage
from nodes import Nodes

# Every field of a policy: of the capacity that pods take, or of the budget that it charges.
POLICIES = [
    "vcpus 8 --max-ttl 5s",
    "vcpus 8 --max-ttl 1ms",
    "vcpus 8 --default-ttl 1ms",
    "vcpus 8 --soft 0.5 --grace 1h",
    "vcpus 0.5 --burst 8 --max-burst 1h",
    "vcpus 0.5 --overcommit 16",
    "vcpus 0 --enforcement warn",
    "vcpus 0 --enforcement shadow",
    "vcpus 0 --enforcement off",
    "vcpus 8 --on-reduce freeze --allow-transfer",
    "vcpus 8 --rate 1/1h --rate-burst 2 --count-denials",
    "vcpus 8 --autoscale 4..16",
    "vcpus 8 --guarantee 4 --lend 0 --weight 2 --notice 0s",
    "vcpus inherit --max-ttl 5s",
    "cost_usd 100 --max-ttl 5s --default-ttl 1s",
    "cost_usd 100 --period day --anchor 2026-01-01 --tz Asia/Tokyo --rollover 10 --carry-overage --cap 10/hour",
    "cost_usd 100 --rate 0.001/1h --rate-refund",
]


def deployment(replicas: int) -> Object:
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": pod("1")["spec"]}
    spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    return manifest("Deployment", spec) | {"apiVersion": "apps/v1"}


def book(node: Nodes, amount: int, *flags: str) -> str:
    made = node.json("booking", "create", f"acme:vcpus={amount}", *flags, "--until", "+2d")
    return str(made["booking_id"])


def test_a_pod_leaves_the_room_of_a_booking_unless_it_draws_on_it(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=8)
    tomorrow = book(node, 6, "--from=+1d")
    kube.enforce()
    namespace = kube.namespace()
    for query in ("", "?dryRun=All"):
        assert "exceeded quota" in refusal(namespace.try_create(pod("8"), query))
    assert "exceeded quota" in refusal(namespace.try_create(pod("1", annotations={"quorate.io/booking": tomorrow})))
    assert "quorate.io/booking" in refusal(namespace.try_create(pod("1", annotations={"quorate.io/booking": "x"})))
    response = namespace.try_create(pod("2", annotations={"quorate.io/preemptible": "true"}))
    assert "quorate.io/preemptible is ignored" in response.headers["Warning"]

    node.run("booking", "cancel", tomorrow)
    drawing = {"quorate.io/booking": book(node, 6)}
    assert "exceeded quota" in refusal(namespace.try_create(pod("1")))
    namespace.create(pod("6", annotations=drawing))
    assert "exceeded quota" in refusal(namespace.try_create(pod("1", annotations=drawing)))
    settles(node, vcpus=8)


def test_retries_that_fail_after_admission_leave_room_for_a_scale_up(live_kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=20)
    doomed, sibling = live_kube.namespace(), live_kube.namespace()
    doomed.create(manifest("ResourceQuota", {"hard": {"pods": "0"}}))
    live_kube.enforce("--admission-ttl=10m")
    doomed.create(deployment(1))

    def throttled() -> None:
        assert live_kube.metric('admissions_total{outcome="throttled"}') >= 3

    def scaled() -> None:
        assert usage(node) == ("18", "2")

    eventually(throttled)
    assert usage(node) == ("0", "2")
    sibling.create(deployment(18))
    eventually(scaled)


def test_an_owner_is_admitted_again_once_its_failed_admissions_expire(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=100)
    namespace, none = kube.namespace(), {"pods": "0"}
    quota = namespace.create(manifest("ResourceQuota", {"hard": none}))
    kube.server.call("PATCH", f"{quota}/status", {"status": {"hard": none, "used": none}})
    kube.enforce("--admission-ttl=10s")
    owned = pod("1", ownerReferences=[{"apiVersion": "v1", "kind": "Workflow", "name": "build", "uid": "1"}])
    with ThreadPoolExecutor(10) as pool:
        messages = [refusal(response) for response in pool.map(namespace.try_create, [owned] * 10)]
        assert all("exceeded quota" in message for message in messages)
        assert sum("2 pods of Workflow build were admitted" in message for message in messages) == 8
        kube.server.call("DELETE", quota)
        eventually(namespace.create, owned)
        list(pool.map(namespace.create, [owned] * 99))
    settles(node, vcpus=100)


def test_an_outage_fails_open_for_all_pods_of_an_owner(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=100)
    namespace = kube.namespace()
    kube.enforce("--fail=open", "--timeout=2s")
    owned = pod("1", ownerReferences=[{"apiVersion": "v1", "kind": "Workflow", "name": "build", "uid": "1"}])
    namespace.create(owned)
    node.kill()
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(namespace.create, [owned] * 10))
    node.start()
    settles(node, vcpus=11)


def test_cost_starts_when_a_pod_is_scheduled(live_kube: Kube, node: Nodes) -> None:
    def costs(hourly: str) -> None:
        assert node.json("cost", "report", "acme")["period"]["hourly_cost"] == hourly

    set_quotas(node, "acme", vcpus=8, cost_usd=1000)
    node.run("price", "set", "vcpus", "10", "--per", "hour")
    namespace, gated = live_kube.namespace(), pod("1")
    gated["spec"]["schedulingGates"] = [{"name": "example.com/wait"}]
    adopted = namespace.create(gated)
    live_kube.enforce()
    admitted = namespace.create(gated)
    settles(node, vcpus=2, cost_usd=0)
    costs("0")
    live_kube.server.call("PATCH", admitted, {"spec": {"schedulingGates": None}})
    eventually(costs, "10")
    namespace.create(pod("2"))
    eventually(costs, "30")
    live_kube.server.call("PATCH", adopted, {"spec": {"schedulingGates": None}})
    eventually(costs, "40")


@pytest.mark.parametrize("policies", [POLICIES[:1], POLICIES[1:]])
def test_no_policy_keeps_out_a_pod_that_fits(kube: Kube, node: Nodes, policies: list[str]) -> None:
    set_quotas(node, "acme", vcpus=1000)
    node.run("price", "set", "vcpus", "1", "--per", "hour")
    kube.enforce()
    bound = pod("1")
    bound["spec"]["nodeName"] = "node"
    for number, policy in enumerate(policies, 1):
        scope = f"acme/team{number}"
        set_quotas(node, scope)
        node.run("quota", "set", scope, *policy.split())
        namespace = kube.namespace(scope)
        for body, query in [(bound, "?dryRun=All"), (pod("1"), ""), (bound, "")]:
            response = namespace.try_create(body, query)
            assert response.ok, f"{policy}: {response.text}"
        settles(node, vcpus=2 * number)
    assert [hold["expires_at_ms"] for hold in holds(node)] == [0] * 2 * len(policies)


def test_a_role_without_force_still_admits(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("auth", "role", "put", "kube", "check,reserve,settle,view")
    kube.enforce("--token", node.json("auth", "key", "create", "kube", "--role", "kube", "--scope", "acme")["token"])
    kube.namespace().create(pod("1"))
    settles(node, vcpus=1)


def test_a_namespace_mapped_to_a_missing_scope_keeps_its_holds(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)
    mistyped, other = kube.namespace(), kube.namespace(None)
    mistyped.create(pod("1"))
    other.create(pod("2"))
    kube.start()
    mistyped.map_to("acme/typo")
    other.map_to("acme")
    settles(node, vcpus=3)
    assert events(node, "--kind", "released") == []
