"""The main path of `quorate kube`, and its guide."""

import json
import re
from pathlib import Path

import pytest
from cryptography import x509
from guide import run_script
from harness import ROOT
from kube_setup import SET_UP_GUIDE, Kube, events, holds, pod, refusal, set_quotas, settles
from nodes import Nodes


def guide_block(containing: str) -> str:
    found = re.findall(r"(?ms)^```\w+\n(.*?)^```", (ROOT / SET_UP_GUIDE).read_text())
    return next(block for block in found if containing in block)


@pytest.mark.gate
def test_namespaces_share_a_quota_from_admission_to_release(kube: Kube, node: Nodes) -> None:
    set_quotas(node, "acme", vcpus=4)
    set_quotas(node, "acme/web")
    kube.enforce()
    annotated, labelled = kube.namespace("acme"), kube.namespace("acme.web", by="labels")
    expiry = x509.load_pem_x509_certificate(kube.certificate.read_bytes()).not_valid_after_utc.timestamp()
    assert f"\nquorate_certificate_expiry_timestamp_seconds {expiry:.0f}\n" in kube.request("GET", "/metrics").text

    before = events(node)
    annotated.create(pod("4"), "?dryRun=All")
    assert "exceeded quota" in refusal(annotated.try_create(pod("5"), "?dryRun=All"))
    kube.namespace(None).create(pod("100"))
    assert events(node) == before

    first = annotated.create(pod("2500m", name="first"))
    settles(node, vcpus=2.5)
    (admission,), (hold,) = events(node, "--kind", "reserved"), holds(node)
    assert admission["reserved"]["expires_at_ms"] - admission["log_time_ms"] == 60_000
    assert not admission["reserved"]["forced"]
    assert hold["key"] == f"kube/eu/{annotated.pods()[0]['metadata']['uid']}"
    assert (hold["consumer"], hold["job"], hold["expires_at_ms"]) == ("kube/eu", f"pods/{annotated.name}/first", 0)

    denial = kube.server.kubectl("create", "-n", labelled.name, "-f", "-", stdin=json.dumps(pod("2")), code=1).stderr
    for part in ("Forbidden", "exceeded quota", "vcpus hard limit 4", "requested 2", "used 2.5", "short by 0.5"):
        assert part in denial
    assert labelled.pods() == []

    kube.server.call("PATCH", f"{first}/status", {"status": {"phase": "Succeeded"}})
    settles(node, vcpus=0)
    second = labelled.create(pod("4"))
    settles(node, vcpus=4)
    assert holds(node)[0]["lines"][0]["scope"] == "acme/web"
    kube.server.call("DELETE", second)
    settles(node, vcpus=0)


def test_the_role_and_the_configuration_of_the_guide_work(kube: Kube, node: Nodes, tmp_path: Path) -> None:
    set_quotas(node, "acme", instances=2, concurrent_gpus=8, bandwidth_mbps=1)
    set_quotas(node, "other", instances=77)
    node.env["QUORATE_TOKEN"] = re.findall(r"qrt_\w+", node.run("auth", "init").stdout)[0]
    run_script(guide_block("auth role put").splitlines()[0], node.env, tmp_path)
    created = node.run("auth", "key", "create", "kube", "--role", "kube", "--scope", "acme").stdout
    (tmp_path / "kube.toml").write_text(guide_block("[resources]"))
    namespace = kube.namespace()
    older = namespace.create(pod("1"))
    kube.enforce("--token", re.findall(r"qrt_\w+", created)[0], "--config", tmp_path / "kube.toml")

    trainer = pod("1", annotations={"kubernetes.io/ingress-bandwidth": "10M"})
    trainer["spec"]["containers"][0]["resources"]["limits"] = {"amd.com/gpu": "3"}
    namespace.create(trainer)
    settles(node, instances=2, concurrent_gpus=3, bandwidth_mbps=0)
    assert " instances hard limit" in refusal(namespace.try_create(pod("1")))
    kube.server.call("DELETE", older)
    settles(node, instances=1)
    refusal(kube.namespace("other").try_create(pod("1")))
