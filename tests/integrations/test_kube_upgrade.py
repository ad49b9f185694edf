"""`quorate kube` beside a replica of the last release, and before an upgrade of the ledger."""

from pathlib import Path

import pytest
from apiserver import ApiServer
from harness import PATIENCE
from kube_setup import Kube, container, events, holds, pod, prepare_kube, refusal, released_program, set_quotas, settles
from nodes import Nodes, start_nodes


def test_a_ledger_below_version_16_must_be_upgraded_first(
    apiserver: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Only the last release can still form such a cluster.
    monkeypatch.setattr("nodes.PROGRAM", released_program("--dev"))
    with start_nodes(tmp_path, version=15) as node, prepare_kube(apiserver, node) as kube:
        set_quotas(node, "acme", vcpus=8)
        namespace = kube.namespace()
        namespace.create(pod("3"))
        kube.launch()
        assert kube.process.wait(PATIENCE) != 0
        assert "quorate cluster upgrade" in kube.log.read_text()
        assert holds(node) == []

        node.run("cluster", "upgrade")
        kube.enforce()
        settles(node, vcpus=3)
        assert "exceeded quota" in refusal(namespace.try_create(pod("6")))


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
