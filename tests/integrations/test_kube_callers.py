"""Who may send reviews to `quorate kube`."""

import secrets
from pathlib import Path

import pytest
from harness import eventually, running
from kube_setup import WEBHOOKS, Kube, pod, refusal, set_quotas, settles
from nodes import Nodes

SECRET = secrets.token_hex(24)


@pytest.fixture
def secret_file(tmp_path: Path) -> Path:
    (tmp_path / "secret").write_text(f"{SECRET}\n")
    return tmp_path / "secret"


def on_all_addresses(kube: Kube) -> list[str]:
    return [it.replace("--listen=127.0.0.1", "--listen=0.0.0.0") for it in kube.arguments()]


def test_beyond_loopback_it_refuses_to_start_unprotected(kube: Kube, node: Nodes) -> None:
    for env in {}, {"QUORATE_INSECURE": "0"}:
        node.env |= env
        said = node.run(*on_all_addresses(kube), code=2).stderr
        for way_out in "--webhook-secret-file", "--webhook-client-ca", "QUORATE_INSECURE=1":
            assert way_out in said


@pytest.mark.parametrize("way_out", ["secret", "client-ca", "insecure"])
def test_beyond_loopback_it_starts_protected_or_by_consent(kube: Kube, secret_file: Path, way_out: str) -> None:
    def is_ready() -> None:
        assert "ready at" in kube.log.read_text()

    command = [kube.program, *on_all_addresses(kube)]
    command, status = {
        "secret": ([*command, f"--webhook-secret-file={secret_file}"], 403),
        "client-ca": ([*command, f"--webhook-client-ca={kube.server.authority.path}"], 403),
        "insecure": (["env", "QUORATE_INSECURE=1", *command], 400),
    }[way_out]
    with running(command, kube.log):
        eventually(is_ready)
        assert kube.request("POST", "/validate", json={}).status_code == status


def test_a_secret_that_is_short_or_unfit_for_a_path_is_refused(kube: Kube, node: Nodes, secret_file: Path) -> None:
    for secret in "", SECRET[:31], f"{SECRET}/a", f"{SECRET}A":
        secret_file.write_text(secret)
        said = node.run(*kube.arguments(), "--webhook-secret-file", secret_file, code=2).stderr
        assert "at least 32 of a-z and 0-9" in said
        assert SECRET[:31] not in said


def test_a_secret_in_the_path_guards_admission_but_not_the_probes(kube: Kube, node: Nodes, secret_file: Path) -> None:
    set_quotas(node, "acme", vcpus=4)
    kube.start("--webhook-secret-file", secret_file)
    for path in "/healthz", "/readyz", "/metrics":
        assert kube.request("GET", path).status_code == 200
    for path in "/validate", "/mutate", "/place", "/warn":
        for prefix in "", f"/{secrets.token_hex(24)}", f"/{SECRET[:-1]}", f"/{SECRET}0", f"/{SECRET}/a":
            assert kube.request("POST", prefix + path, json={}).status_code == 403
        assert kube.request("POST", f"/{SECRET}{path}", data="malformed").status_code == 400

    kube.server.call("POST", WEBHOOKS, kube.webhook(SECRET))
    eventually(kube.called)
    namespace = kube.namespace()
    namespace.create(pod("3"))
    assert "exceeded quota" in refusal(namespace.try_create(pod("2")))
    settles(node, vcpus=3)
    assert SECRET not in kube.log.read_text() + kube.request("GET", "/metrics").text
