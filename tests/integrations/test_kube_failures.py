"""`quorate kube` with outages, drift and bad input."""

import shutil
import ssl
from pathlib import Path

import pytest
from harness import eventually
from kube_setup import Kube, events, holds, manifest, pod, prepare_kube, refusal, set_quotas, settles, usage
from nodes import Nodes


@pytest.fixture(autouse=True)
def quota(node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)


def test_the_hold_of_a_create_that_fails_after_admission_expires(kube: Kube, node: Nodes) -> None:
    kube.enforce("--admission-ttl=5s")
    namespace = kube.namespace()
    namespace.create(pod("1"))
    doomed, none = kube.namespace(), {"pods": "0"}
    path = doomed.create(manifest("ResourceQuota", {"hard": none}))
    kube.server.call("PATCH", f"{path}/status", {"status": {"hard": none, "used": none}})
    assert "quota" in refusal(doomed.try_create(pod("3")))
    assert [event["reserved"]["lines"][0]["held"] for event in events(node, "--kind", "reserved")] == ["1", "3"]
    settles(node, vcpus=1)
    namespace.create(pod("3"))


def test_a_create_of_a_name_that_exists_takes_nothing(kube: Kube, node: Nodes) -> None:
    kube.enforce()
    namespace = kube.namespace()
    namespace.create(pod("1", name="twin"))
    settles(node, vcpus=1)
    response = namespace.try_create(pod("3", name="twin"))
    assert (response.status_code, response.json()["reason"]) == (409, "AlreadyExists")
    assert len(events(node, "--kind", "reserved")) == 1


def test_failing_closed_refuses_only_what_takes_more(kube: Kube, node: Nodes) -> None:
    kube.enforce("--timeout=2s")
    namespace = kube.namespace()
    path = namespace.create(pod("1"))
    settles(node, vcpus=1)
    node.kill()
    refusal(namespace.try_create(pod("1")), 503)
    assert kube.metric('admissions_total{outcome="failed_closed"}') == 1
    kube.namespace(None).create(pod("1"))
    kube.server.call("PATCH", path, {"metadata": {"labels": {"tier": "web"}}})
    kube.server.call("DELETE", path)
    node.start()
    settles(node, vcpus=0)
    eventually(namespace.create, pod("4"))


def test_failing_open_admits_with_a_warning_and_counts_later(kube: Kube, node: Nodes) -> None:
    kube.enforce("--fail=open", "--timeout=2s")
    namespace = kube.namespace()
    node.kill()
    response = namespace.try_create(pod("5"))
    assert response.ok, response.text
    assert "Warning" in response.headers
    assert kube.metric('admissions_total{outcome="failed_open"}') == 1
    node.start()
    settles(node, vcpus=5)
    assert "exceeded quota" in refusal(namespace.try_create(pod("1")))


def test_failing_open_admits_nothing_that_is_rejected(kube: Kube, node: Nodes) -> None:
    kube.enforce("--fail=open")
    for scope in ("acme/typo", "not a scope"):
        assert scope in refusal(kube.namespace(scope).try_create(pod("1")))
    namespace = kube.namespace()
    for huge in ("9E", "1e100"):
        assert "denied the request" in namespace.try_create(pod(huge)).text
    node.run("quota", "lock", "acme", "vcpus", "--reason", "unpaid bill")
    assert "unpaid bill" in refusal(namespace.try_create(pod("1")))
    assert holds(node) == []


def test_a_controller_catches_up_before_it_is_ready(kube: Kube, node: Nodes) -> None:
    namespace = kube.namespace()
    # More than a page of a list.
    paths = [namespace.create(pod("10m")) for _ in range(520)]
    kube.enforce()
    assert usage(node) == ("5.2", "0")
    kube.kill()
    assert "failed calling webhook" in refusal(namespace.try_create(pod("1")), 500)
    for path in paths[10:]:
        kube.server.call("DELETE", path)
    kube.start()
    assert usage(node) == ("0.1", "0")


def test_the_periodic_reconcile_repairs_drift_and_leaves_other_holds_alone(kube: Kube, node: Nodes) -> None:
    node.run("reserve", "acme:vcpus=1", "--commit")
    kube.enforce("--reconcile-every=1s")
    kube.namespace().create(pod("2"))
    settles(node, vcpus=3)
    for verb, *lines in (["release"], ["release"], ["release", "acme:vcpus=0.5"]):
        node.run(verb, str(holds(node)[-1]["hold_id"]), *lines)
        settles(node, vcpus=3)
    before = events(node)
    kube.await_reconcile()
    assert events(node) == before


def test_two_replicas_count_each_object_once(kube: Kube, node: Nodes) -> None:
    kube.enforce()
    namespace, unmapped = kube.namespace(), kube.namespace(None)
    with prepare_kube(kube.server, node) as second:
        second.start()
        for _ in range(20):
            namespace.create(pod("100m"))
            unmapped.create(pod("100m"))
        unmapped.map_to("acme")
        settles(node, vcpus=4)
        kube.kill()
        kube.server.call("DELETE", f"{namespace.path}/pods")
        settles(node, vcpus=2)
    assert len(events(node, "--kind", "reserved")) == 40


def test_the_watch_resumes_after_the_api_server_is_killed(kube: Kube, node: Nodes) -> None:
    kube.enforce()
    namespace = kube.namespace()
    path = namespace.create(pod("1"))
    settles(node, vcpus=1)
    kube.server.kill()
    kube.server.start()
    assert usage(node) == ("1", "0")
    kube.server.call("DELETE", path)
    namespace.create(pod("2"))
    settles(node, vcpus=2)


def test_a_client_ca_guards_admission_but_not_the_probes(kube: Kube) -> None:
    kube.start("--webhook-client-ca", kube.server.authority.path)
    for path in ("/healthz", "/readyz"):
        assert kube.request("GET", path).status_code == 200
    assert kube.request("POST", "/validate", json={}).status_code in (401, 403)
    identity = tuple(map(str, kube.server.authority.issue("caller")))
    for malformed in ("", "{}", '{"request": 1}'):
        assert kube.request("POST", "/validate", data=malformed, cert=identity).status_code == 400


def test_a_renewed_certificate_is_served_without_a_restart(kube: Kube) -> None:
    kube.start()
    certificate, key = kube.server.authority.issue("renewed")
    shutil.copy(certificate, kube.certificate)
    shutil.copy(key, kube.key)
    host, port = kube.address.split(":")

    def renewed() -> None:
        assert ssl.get_server_certificate((host, int(port))) == certificate.read_text()

    eventually(renewed)


def test_a_kubeconfig_may_embed_a_client_certificate(kube: Kube, node: Nodes) -> None:
    certificate, key = kube.server.authority.issue("reader")
    kube.server.kubectl("create", "clusterrolebinding", "reader", "--clusterrole=quorate-kube", "--user=reader")
    user = {"client-certificate": str(certificate), "client-key": str(key)}
    kube.kubeconfig = kube.server.write_kubeconfig("reader", user)
    kube.kubeconfig.write_text(
        kube.server.kubectl("config", "view", "--flatten", "--kubeconfig", kube.kubeconfig).stdout
    )
    kube.namespace().create(pod("2"))
    kube.start()
    assert usage(node) == ("2", "0")


def test_a_malformed_file_is_named(kube: Kube, node: Nodes, tmp_path: Path) -> None:
    config = tmp_path / "kube.toml"
    config.touch()
    flags = {
        config: "--config",
        kube.kubeconfig: "--kubeconfig",
        kube.certificate: "--webhook-cert",
        kube.key: "--webhook-key",
    }
    for file, flag in flags.items():
        intact = file.read_text()
        file.write_text("[resorces]\n")
        result = node.run(*kube.arguments(), "--config", config, code=None)
        assert result.returncode in (1, 2)
        assert file.name in result.stderr or flag in result.stderr
        file.write_text(intact)
