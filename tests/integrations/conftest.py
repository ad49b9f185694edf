"""Shared fixtures. Run the tests with scripts/test-integrations.sh."""

import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from apiserver import ApiServer, start_apiserver
from control_plane import ControlPlane, start_control_plane
from issuer import Issuer, start_issuer
from kube_setup import Kube, prepare_kube
from lab import preemptible_class, rack  # noqa: F401
from nodes import Nodes, start_nodes

# Unwinds as Ctrl-C does, so that the fixtures end their processes.
signal.signal(signal.SIGTERM, signal.default_int_handler)


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Nodes]:
    """An empty, open cluster of one node."""
    with start_nodes(tmp_path / "node") as started:
        yield started


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Nodes]:
    """An empty, open cluster of three nodes."""
    with start_nodes(tmp_path / "cluster", 3) as started:
        yield started


@pytest.fixture
def closed(tmp_path: Path) -> Iterator[Callable[[str], Nodes]]:
    """Starts a node with more TOML, authentication and the scope acme. Its `env` has the administrator's token."""

    def start(config: str) -> Nodes:
        node = stack.enter_context(start_nodes(tmp_path / "node", config=config))
        node.run("scope", "create", "acme")
        node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
        return node

    with ExitStack() as stack:
        yield start


@pytest.fixture
def issuer() -> Iterator[Issuer]:
    with start_issuer() as started:
        yield started


@pytest.fixture(scope="session")
def apiserver(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiServer]:
    """Shared, since it takes seconds to start: use namespaces of your own, and leave no webhook registered."""
    with start_apiserver(tmp_path_factory.mktemp("apiserver")) as started:
        yield started


@pytest.fixture
def kube(apiserver: ApiServer, node: Nodes) -> Iterator[Kube]:
    """`quorate kube`, not started yet."""
    with prepare_kube(apiserver, node) as prepared:
        yield prepared


@pytest.fixture(scope="session")
def control_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """Shared as `apiserver` is. Here controllers create pods, and pods are scheduled and run."""
    with start_control_plane(tmp_path_factory.mktemp("control-plane")) as started:
        yield started


@pytest.fixture
def live_kube(control_plane: ControlPlane, node: Nodes) -> Iterator[Kube]:
    """`quorate kube` on the whole control plane, not started yet."""
    with prepare_kube(control_plane, node) as prepared:
        yield prepared
