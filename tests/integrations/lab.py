"""Fixtures and manifests for the tests of a lab's nodes, users and budgets."""

from contextlib import ExitStack

import pytest
from kube_setup import MANIFESTS
from queued_jobs import Pool, becomes, gang, gpu_pod, pod_spec, register

RACK = {"rack": "a"}
SUBMITTER = "quorate.io/submitter"
USERS = """
templates:
  - name: researcher
    quotas:
      - {{resource: concurrent_gpus, policy: {{limit: {limit}}}}}
rules:
  - {{scope: {team}, name: researchers, pattern: "*", template: researcher, auto_create: 100}}
"""


def connected(live_kube, node, *flags):
    pool = Pool(node)
    pool.connect_pods(live_kube, *flags)
    return pool


def allow_users(nodes, team, limit):
    nodes.run("apply", "-f", "-", stdin=USERS.format(team=team, limit=limit))


def stamp_submitters(kube):
    """Registers the webhook, which takes a forged stamp off even a pod without a scope."""
    register(kube, "submitters-webhook.yaml")
    path, probe = "/api/v1/namespaces/default/pods?dryRun=All", gpu_pod(0, annotations={SUBMITTER: "eve"})

    def is_stamped():
        return SUBMITTER in kube.server.call("POST", path, probe).json()["metadata"].get("annotations", {})

    becomes(is_stamped, False)


def rack_job(pods, gpus, spec=None, **terms):
    """Its pods fit only the nodes of `rack`, and a deleted one counts for two seconds."""
    template = {"spec": pod_spec(gpus) | {"nodeSelector": RACK, "terminationGracePeriodSeconds": 1}}
    return gang(pods, gpus, {"template": template} | (spec or {}), **terms)


@pytest.fixture
def rack(control_plane):
    """Adds nodes with so many GPUs, named a-0, a-1 and so on."""
    names = []

    def add(*sizes, labels=RACK):
        for gpus in sizes:
            names.append(f"a-{len(names)}")
            stack.enter_context(control_plane.kubelet.node(names[-1], gpus, labels))

    with ExitStack() as stack:
        yield add


@pytest.fixture
def preemptible_class(control_plane):
    control_plane.kubectl("apply", "-f", MANIFESTS / "preemptible-class.yaml")
    yield
    control_plane.kubectl("delete", "-f", MANIFESTS / "preemptible-class.yaml")
