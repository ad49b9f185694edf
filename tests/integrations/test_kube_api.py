"""`quorate kube` as a client of the API server: credentials, lost watches and load."""

import json
import shutil
from pathlib import Path

import pytest
from api_proxy import start_proxy
from apiserver import Authority, start_apiserver
from harness import eventually
from kube_setup import Kube, container, events, holds, pod, prepare_kube, refusal, set_quotas, settles, usage
from nodes import Nodes

PODS = "/api/v1/pods"


@pytest.fixture(autouse=True)
def quota(node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)


def becomes_ready(kube: Kube, is_ready: bool, fails_open: bool = False) -> None:
    def check() -> None:
        assert kube.request("GET", "/readyz").status_code == (200 if is_ready or fails_open else 503)
        assert kube.metric("ready") == is_ready

    eventually(check)


def test_a_replica_whose_token_is_refused_admits_nothing(kube: Kube, node: Nodes, tmp_path: Path) -> None:
    token, valid = tmp_path / "token", kube.server.token_of("quorate", "quorate-kube")
    token.write_text(f"{valid}\n")
    kube.kubeconfig = kube.server.write_kubeconfig("file", {"tokenFile": str(token)})
    namespace = kube.namespace()
    kube.enforce("--admission-ttl=4s")
    token.write_text("expired")
    becomes_ready(kube, False)
    # The watch of another kind may be lost before that of the pods.
    eventually(lambda: refusal(namespace.try_create(pod("1"), "?dryRun=All"), 503))
    assert " is lost" in refusal(namespace.try_create(pod("1")), 503)
    assert kube.request("GET", "/healthz").status_code == 200
    assert holds(node) == []
    token.write_text(valid)
    becomes_ready(kube, True)
    eventually(namespace.create, pod("1"))
    settles(node, vcpus=1)


def test_a_pod_that_runs_unseen_keeps_its_hold(kube: Kube, node: Nodes) -> None:
    def renewed_past_its_ttl() -> None:
        assert len(events(node, "--kind", "renewed")) >= 6

    namespace = kube.namespace()
    with start_proxy(kube) as proxy:
        kube.enforce("--admission-ttl=6s", "--fail=open")
        proxy.refusals[PODS] = (401, {})
        becomes_ready(kube, False, fails_open=True)
        path = namespace.create(pod("1"))
        kube.server.call("PATCH", f"{path}/resize", {"spec": {"containers": [container("main", "4")]}})
        eventually(renewed_past_its_ttl)
        assert usage(node) == ("0", "4")
        assert "exceeded quota" in refusal(namespace.try_create(pod("1")))
        proxy.refusals.clear()
        settles(node, vcpus=4)
    assert len(events(node, "--kind", "reserved")) == 2


def test_a_rotated_ca_stops_admission_until_its_file_follows(node: Nodes, tmp_path: Path) -> None:
    with start_apiserver(tmp_path) as server, prepare_kube(server, node) as kube:
        trusted = shutil.copy(server.authority.path, tmp_path / "trusted.crt")
        # The new key would invalidate a service account's token too.
        certificate, key = server.authority.issue("reader")
        server.kubectl("create", "clusterrolebinding", "reader", "--clusterrole=quorate-kube", "--user=reader")
        config = json.loads(kube.kubeconfig.read_text())
        config["clusters"][0]["cluster"]["certificate-authority"] = str(trusted)
        config["users"][0]["user"] = {"client-certificate": str(certificate), "client-key": str(key)}
        kube.kubeconfig.write_text(json.dumps(config))
        namespace = kube.namespace()
        kube.enforce("--admission-ttl=6s")

        server.kill()
        (tmp_path / "new").mkdir()
        authority = Authority(tmp_path / "new")
        server.certificate, server.key = authority.issue("apiserver")
        server.session.verify = str(authority.path)
        server.start()
        becomes_ready(kube, False)
        # The watch of another kind may be lost before that of the pods.
        eventually(lambda: refusal(namespace.try_create(pod("1"), "?dryRun=All"), 503))
        assert " is lost" in refusal(namespace.try_create(pod("1")), 503)

        shutil.copy(authority.path, trusted)
        becomes_ready(kube, True)
        eventually(namespace.create, pod("1"))
        settles(node, vcpus=1)


def test_a_credential_plugin_runs_again_when_its_token_is_refused(kube: Kube, node: Nodes, tmp_path: Path) -> None:
    version, credential = "client.authentication.k8s.io/v1beta1", tmp_path / "credential"

    def issue(token: str) -> None:
        status = {"token": token, "expirationTimestamp": "2100-01-01T00:00:00Z"}
        credential.write_text(json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status}))

    def refused() -> None:
        assert "401" in kube.log.read_text()

    plugin = {"apiVersion": version, "command": "cat", "args": [str(credential)], "env": None}
    kube.kubeconfig = kube.server.write_kubeconfig("plugin", {"exec": plugin | {"provideClusterInfo": True}})
    assert "No such file" in node.run(*kube.arguments(), code=2).stderr
    issue("revoked")
    kube.launch()
    eventually(refused)
    issue(kube.server.token_of("quorate", "quorate-kube"))
    eventually(kube.ready)


def test_adoption_reads_no_single_pod_and_obeys_retry_after(kube: Kube, node: Nodes) -> None:
    namespace = kube.namespace()
    for _ in range(20):
        namespace.create(pod("1"))
    with start_proxy(kube) as proxy:

        def listed() -> None:
            assert proxy.times(PODS)

        proxy.refusals[PODS] = (429, {"Retry-After": "3"})
        kube.launch()
        eventually(listed)
        proxy.refusals.clear()
        eventually(kube.ready)
        assert usage(node) == ("20", "0")
        reasons = [event["reason"].rpartition(" ")[0] for event in events(node, "--kind", "reserved")]
        assert reasons == ["reconcile with the inventory of revision"] * 20

        # No webhook is registered, so the watch adopts these.
        for _ in range(5):
            namespace.create(pod("1"))
        settles(node, vcpus=25)
        assert proxy.times("/pods/") == []
        refused, repeated = proxy.times(PODS)
        # A lower bound, which no load can break.
        assert repeated - refused >= 3


def test_a_replica_whose_cache_lags_repairs_nothing(kube: Kube, node: Nodes) -> None:
    namespace = kube.namespace()
    gone = namespace.create(pod("1"))
    kube.enforce()
    with prepare_kube(kube.server, node) as lagging, start_proxy(lagging) as proxy:
        lagging.start("--reconcile-every=1s")
        proxy.delivers_events.clear()
        kube.server.call("DELETE", gone)
        namespace.create(pod("2"))
        settles(node, vcpus=2)
        before = events(node)
        lagging.await_reconcile()
        assert proxy.times(f"{namespace.path}/pods")
        assert events(node) == before
        assert usage(node) == ("2", "0")


def test_an_unusable_kubeconfig_is_refused_without_showing_its_token(kube: Kube, node: Nodes) -> None:
    intact = kube.kubeconfig.read_text()
    token = json.loads(intact)["users"][0]["user"]["token"]
    for old, new, problem in [
        ('"server"', '"insecure-skip-tls-verify": true, "server"', "insecure-skip-tls-verify is not supported"),
        ('"server"', f'"proxy-url": "{kube.server.url}", "server"', "proxy-url is not supported"),
        ("ca.crt", "tokens.csv", "not a certificate in PEM"),
        ('"token":', '"token": ]', "YAML"),
    ]:
        kube.kubeconfig.write_text(intact.replace(old, new))
        error = node.run(*kube.arguments(), code=2).stderr
        assert problem in error
        assert token[:16] not in error
