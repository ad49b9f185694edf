"""Releases from install to uninstall, as docs/operations/deployment.md has it, with the oldest and the newest Helm."""

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from apiserver import ApiServer
from containers import Network, Pod
from control_plane import ControlPlane
from guide import blocks, run_guide, run_script
from harness import TOOLS, eventually
from kube_setup import MANIFESTS, SCOPE, WEBHOOKS, Namespace, refusal
from queued_jobs import MUTATING, QUEUE, SMALL_POOL, becomes, gang, gpu_pod
from test_deploy import CHART, GUIDE, IMAGE, SERVICE, WEBHOOK, Release, create_pod
from test_uninstall import Workloads

Prepare = Callable[[ApiServer], Release]

OLDEST, NEWEST = "helm-3.17", "helm"
PUBLIC_HOST = "quorate.example.org"


@pytest.fixture
def prepare(tmp_path: Path, helm: str) -> Iterator[Prepare]:
    """Makes releases that share a network, and are not installed yet."""

    def release_on(server: ApiServer) -> Release:
        release = Release(server, network)
        release.env["PATH"] = f"{tmp_path}:{release.env['PATH']}"
        stack.callback(eventually, create_pod, server, "default", "?dryRun=All")
        stack.callback(server.call, "DELETE", "/api/v1/namespaces/ledger/secrets")
        if isinstance(server, ControlPlane):
            server.kubectl("wait", "--for=delete", "namespace/ledger", "--timeout=5m")
            stack.callback(server.call, "DELETE", "/api/v1/namespaces/ledger", check=False)
        stack.callback(release.helm, "uninstall", "--ignore-not-found")
        return release

    (tmp_path / "helm").symlink_to(TOOLS / helm)
    with ExitStack() as stack:
        network = Network(tmp_path, stack)
        yield release_on


def team_namespace(release: Release) -> Namespace:
    run_script(SMALL_POOL, release.env, release.directory)
    namespace, stack = Namespace(release.server, {"annotations": {SCOPE: "pool/vision"}}), release.kubelet.network.stack
    stack.callback(release.server.call, "DELETE", namespace.path)
    stack.callback(namespace.map_to, None)
    return namespace


def start_webhook(release: Release) -> Pod:
    deployment = release.kubelet.get("deployments/quorate-kube", "apis/apps/v1")
    kubeconfig = release.server.kubeconfig_of("ledger", "quorate-kube")
    webhook, ca = Pod(release.kubelet, "webhook", deployment, f"--kubeconfig={kubeconfig}"), release.directory / "own.pem"
    ca.write_text(release.kubelet.secret("quorate-ca")["ca.pem"])
    eventually(webhook.probe, "readiness", ca)
    return webhook


@contextmanager
def routed(server: ApiServer, collection: str, webhook: Pod) -> Iterator[None]:
    """Stands in for the Service. It is put back, since Helm cannot merge it with a URL."""
    path = f"{collection}/quorate-kube.ledger"
    entry, *_ = server.call("GET", path).json()["webhooks"]
    service = entry["clientConfig"]["service"]

    def point(**client: object) -> None:
        server.call("PATCH", path, {"webhooks": [{"name": entry["name"], "clientConfig": client}]})

    point(service=None, url=f"https://{webhook.address('https')}{service['path']}")
    yield
    point(service=service, url=None)


def start_workloads(namespace: Namespace, webhook: Pod) -> Workloads:
    with routed(namespace.server, WEBHOOKS, webhook), routed(namespace.server, MUTATING, webhook):
        for body in gpu_pod(1), gang(1, 1):
            eventually(namespace.create, body, "?dryRun=All")
        workloads = Workloads(namespace)
        assert "exceeded quota" in refusal(namespace.try_create(gpu_pod(5)))
    return workloads


def consumers(release: Release) -> list[str]:
    return [hold["consumer"] for hold in json.loads(release.quorate("hold", "list", "--include-waiters"))["holds"]]


def leftovers(release: Release) -> list[str]:
    kinds = "all,secrets,configmaps,roles,clusterroles,validatingwebhookconfigurations,mutatingwebhookconfigurations"
    found = release.server.kubectl("get", "-nledger", kinds, "-oname", "-lapp.kubernetes.io/managed-by=Helm").stdout
    return (found + release.server.kubectl("get", "-nledger", "leases", "-oname").stdout).split()


@pytest.mark.parametrize("helm", [OLDEST, NEWEST])
def test_a_remote_webhook_joins_and_leaves_a_central_ledger(
    prepare: Prepare, apiserver: ApiServer, control_plane: ControlPlane
) -> None:
    central, remote = prepare(apiserver), prepare(control_plane)
    central.install()
    central.guide("central")
    assert central.certificate(central.start()[0], PUBLIC_HOST)
    aliases = central.kubelet.network.aliases
    aliases[PUBLIC_HOST] = aliases[SERVICE]
    remote.env = central.env | remote.env

    (remote.directory / "remote.yaml").write_text(blocks(GUIDE, "remote")[0])
    remote.guide("remote-install")
    remote.helm("upgrade", CHART, "--reuse-values", "--set=webhook.queueJobs=true")
    namespace, webhook = team_namespace(remote), start_webhook(remote)
    workloads = start_workloads(namespace, webhook)
    assert set(consumers(central)) == {"kube/us", "kube-jobs/us"}

    upgrade = blocks(GUIDE, "uninstall-webhook")[0].splitlines()[1]
    run_guide(GUIDE, remote.env, remote.directory, "uninstall-webhook", {upgrade: "helm uninstall quorate -n ledger"})
    webhook.stop()
    for step, name in ("uninstall-jobs", "/eu"), ("uninstall-holds", " eu"):
        run_guide(GUIDE, remote.env, remote.directory, step, {name: name.replace("eu", "us")})
    workloads.waiting.runs(1)
    workloads.are_undisturbed()
    assert (consumers(central), leftovers(remote)) == ([], ["secret/quorate-ca"])


@pytest.mark.parametrize(("helm", "queue_first"), [(OLDEST, False), (NEWEST, False), (NEWEST, True)])
def test_a_release_is_upgraded_uninstalled_and_resumed_around_running_pods(
    prepare: Prepare, control_plane: ControlPlane, queue_first: bool
) -> None:
    release = prepare(control_plane)
    release.install()
    release.helm("upgrade", CHART, "--reuse-values", WEBHOOK, "--set=webhook.queueJobs=true")
    nodes = release.start()
    namespace, webhook = team_namespace(release), start_webhook(release)
    workloads = start_workloads(namespace, webhook)
    if queue_first:
        run_guide(GUIDE, release.env, release.directory, "uninstall-webhook", {"enabled": "queueJobs"})
        webhook.stop()
        webhook = start_webhook(release)
        release.guide("uninstall-jobs")
        becomes(lambda: consumers(release), ["kube/eu"] * 4)

    release.guide("uninstall-webhook")
    assert release.kubelet.get("pods?labelSelector=app.kubernetes.io/component=webhook")["items"] == []
    webhook.stop()
    for step in "uninstall-jobs", "uninstall-holds", "uninstall-ledger":
        release.guide(step)
    for node in nodes:
        node.stop()
    workloads.waiting.runs(1)
    workloads.are_undisturbed()
    assert leftovers(release) == ["secret/quorate-ca", "secret/quorate-tokens"]

    release.guide("install")
    release.start()
    release.quorate("quota", "get", "pool", "concurrent_gpus")
    assert consumers(release) == []


@pytest.mark.parametrize("helm", [OLDEST, NEWEST])
def test_the_api_server_sends_the_pod_queue_only_pods_that_opt_in(prepare: Prepare, apiserver: ApiServer) -> None:
    """No replica runs, so a refusal names the first webhook that was called."""

    def calls(webhook: str, namespace: Namespace, labels: dict[str, str]) -> None:
        assert f'"{webhook}.quorate.io"' in refusal(namespace.try_create(gpu_pod(1, labels=labels), "?dryRun=All"), 500)

    release, opted_in = prepare(apiserver), {QUEUE: "true"}
    plain, labelled, exempt = (Namespace(apiserver, {"labels": labels}) for labels in ({}, opted_in, opted_in))
    stored = plain.create(gpu_pod(1))
    release.kubelet.network.stack.callback(apiserver.call, "DELETE", stored)
    flags = [IMAGE, WEBHOOK, f"--set=webhook.queueJobs=true,webhook.excludeNamespaces={{{exempt.name}}}"]
    release.helm("install", CHART, *flags, "--create-namespace", "-f-", stdin=blocks(GUIDE, "pod-queue")[0])
    eventually(calls, "pod.queue", plain, opted_in)
    eventually(calls, "namespace.queue", labelled, {})
    eventually(calls, "quota", plain, {QUEUE: "false"})
    exempt.create(gpu_pod(1, labels=opted_in), "?dryRun=All")
    update = apiserver.call("PATCH", stored, {"metadata": {"labels": opted_in}}, check=False)
    assert '"quota.quorate.io"' in refusal(update, 500)

    release.helm("upgrade", CHART, "--reuse-values", "--set=webhook.queuePods=false")
    eventually(calls, "quota", labelled, opted_in)
    apiserver.kubectl("apply", "--server-side", "-f", MANIFESTS / "rbac.yaml")
    apiserver.kubectl("apply", "--dry-run=server", *(f"-f{path}" for path in MANIFESTS.glob("pods-*.yaml")))
