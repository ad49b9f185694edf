"""`quorate kube` beside a replica of the last release, and across an upgrade of the ledger."""

from pathlib import Path

import pytest
from apiserver import ApiServer
from harness import eventually
from kube_setup import Kube, container, events, holds, pod, prepare_kube, refusal, released_program, set_quotas, settles
from nodes import Nodes, start_nodes


def test_a_ledger_at_version_13_is_enforced_and_its_upgrade_noticed(apiserver: ApiServer, tmp_path: Path) -> None:
    with start_nodes(tmp_path, version=13) as node, prepare_kube(apiserver, node) as kube:
        set_quotas(node, "acme", vcpus=8)
        node.run("booking", "create", "acme:vcpus=4", "--from", "+1d", "--until", "+2d")
        namespace = kube.namespace()
        gone = namespace.create(pod("2"))
        namespace.create(pod("1"))
        kube.start()
        settles(node, vcpus=3)
        kube.kill()
        apiserver.call("DELETE", gone)
        kube.enforce("--reconcile-every=1s")
        settles(node, vcpus=1)
        assert "exceeded quota" in refusal(namespace.try_create(pod("4")))
        namespace.create(pod("1"))
        settles(node, vcpus=2)
        before = holds(node)

        def defers() -> None:
            path = namespace.create(pod("10m"))
            newest = holds(node)[-1]
            apiserver.call("DELETE", path)
            assert newest["defer_cost"]

        node.run("cluster", "upgrade")
        eventually(defers)
        settles(node, vcpus=2)
        kube.await_reconcile()
        assert holds(node) == before


@pytest.mark.parametrize("old_admits", [True, False])
def test_an_old_and_a_new_replica_agree(kube: Kube, node: Nodes, old_admits: bool) -> None:
    set_quotas(node, "acme", vcpus=100)
    with prepare_kube(kube.server, node) as second:
        (kube if old_admits else second).program = released_program("--dev")
        namespace, unmapped = kube.namespace(), kube.namespace(None)
        namespace.create(pod("1"))
        kube.enforce("--reconcile-every=1s")
        second.start("--reconcile-every=1s")
        for _ in range(10):
            path = namespace.create(pod("1"))
            unmapped.create(pod("1"))
        kube.server.call("PATCH", f"{path}/resize", {"spec": {"containers": [container("main", "3")]}})
        unmapped.map_to("acme")
        for replica in (kube, second):
            replica.await_reconcile()
        settles(node, vcpus=23)
        before = events(node)
        for replica in (kube, second):
            replica.await_reconcile()
        assert events(node) == before
        kube.server.call("DELETE", f"{namespace.path}/pods")
        settles(node, vcpus=10)
