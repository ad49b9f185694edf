"""Two replicas reserve for one Job under the same key, and the first of them is denied."""

import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from control_plane import ControlPlane
from harness import PATIENCE
from kube_setup import events, prepare_kube
from ledger_proxy import start_ledger_proxy
from nodes import start_nodes
from queued_jobs import GPUS, Job, Pool, gang


@pytest.mark.parametrize(("version", "keeps_key"), [(17, True), (16, False)])
def test_a_denial_of_one_replica_does_not_disown_the_hold_of_another(
    control_plane: ControlPlane, tmp_path: Path, version: int, keeps_key: bool
) -> None:
    second_has_checked, first_was_denied, first_turn = threading.Event(), threading.Event(), threading.Lock()

    def set_limit(limit: str) -> None:
        pool.nodes.run("quota", "set", "pool/vision", GPUS, limit, "--guarantee", "4")

    @contextmanager
    def deny_once() -> Iterator[None]:
        """The limit is too low for one reservation, between its check and its decision."""
        with first_turn:
            if first_was_denied.is_set():
                yield
                return
            second_has_checked.wait(PATIENCE)
            set_limit("4")
            try:
                yield
            finally:
                set_limit("inherit")
                first_was_denied.set()

    @contextmanager
    def come_second() -> Iterator[None]:
        second_has_checked.set()
        first_was_denied.wait(PATIENCE)
        yield

    with ExitStack() as stack:
        pool = Pool(stack.enter_context(start_nodes(tmp_path / "node", version=version)))
        for order, is_first in (deny_once, True), (come_second, False):
            proxy = stack.enter_context(start_ledger_proxy(pool.nodes.grpc[1], order))
            replica = stack.enter_context(prepare_kube(control_plane, pool.nodes))
            replica.endpoints = proxy
            if is_first:
                pool.connect(replica)
            else:
                replica.start(*pool.flags)

        Job(replica.namespace("pool/vision"), gang(1, 6, preemptible=True)).runs(1)
        (denied,) = (it for it in events(pool.nodes, "--kind", "rejected") if "denied" in it["rejected"]["rejection"])
        (hold,) = pool.holds()
        assert (hold["key"] == denied["key"]) == keeps_key
        assert events(pool.nodes, "--kind", "released") == []
