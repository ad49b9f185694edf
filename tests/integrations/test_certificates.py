"""Renewals that would break connections are refused, with their cause."""

import socket
import ssl
import tomllib
from pathlib import Path

import pytest
from harness import PATIENCE, eventually
from nodes import Nodes, execute, isolated_env
from pki import ISSUER, ROOT_CA, Certificate, start_tls_nodes

OTHER_CA = Certificate("other")
EXPIRED = (-2, -1)


def shows(nodes: Nodes, number: int, pem: str) -> None:
    host, port = nodes.http[number].split(":")
    assert pem.startswith(ssl.get_server_certificate((host, int(port)), timeout=PATIENCE))


def status(nodes: Nodes, number: int = 1) -> str:
    return nodes.run("cluster", "status", "--output=json", "--endpoints", nodes.grpc[number], code=None).stdout


def reports(nodes: Nodes, words: str, number: int = 1) -> None:
    assert words in status(nodes, number)


def is_sound(nodes: Nodes) -> None:
    assert not any(node.get("problem") for node in nodes.json("cluster", "status")["nodes"])


def test_a_renewal_that_peers_would_refuse_is_not_adopted(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 2) as nodes:
        old = (tmp_path / "node1.crt").read_text()
        for renewal, cause in [
            (ISSUER.for_node(1, usages=["server auth"]), "lacks the extended key usage clientAuth"),
            (ISSUER.for_node(1, usages=["client auth"]), "lacks the extended key usage serverAuth"),
            (ISSUER.for_node(1).alone(), "an intermediate certificate is missing"),
            (ISSUER.for_node(1, address="127.0.0.2"), "lacks the host 127.0.0.1"),
            (OTHER_CA.for_node(1), "CN=other"),
            (Certificate("root").for_node(1), "is signed by another CA"),
            (ISSUER.for_node(1, days=EXPIRED), "tls.certificate expired at"),
            (ISSUER.for_node(1, days=(1, 2)), "is not valid before"),
            (Certificate("old", ROOT_CA, days=EXPIRED).for_node(1), "intermediate certificate that is expired"),
        ]:
            renewal.write(tmp_path / "node1")
            eventually(reports, nodes, cause)
            shows(nodes, 1, old)
        nodes.kill(2)
        nodes.start()
        eventually(nodes.run, "scope", "create", "acme")
        nodes.kill(2)
        eventually(shows, nodes, 1, ISSUER.for_node(1).write(tmp_path / "node1"))


def test_a_new_ca_is_adopted_once_all_nodes_have_it(tmp_path: Path) -> None:
    def renew(number: int) -> str:
        (tmp_path / f"node{number}.ca").write_text(OTHER_CA.pem)
        return OTHER_CA.for_node(number).write(tmp_path / f"node{number}")

    with start_tls_nodes(tmp_path, 3) as nodes:
        (tmp_path / "ca.pem").write_text(ROOT_CA.pem + OTHER_CA.pem)
        old, new = (tmp_path / "node1.crt").read_text(), renew(1)
        eventually(reports, nodes, "the TLS handshake with node 2 fails")
        shows(nodes, 1, old)
        for number, pem in enumerate([new, renew(2), renew(3)], 1):
            eventually(shows, nodes, number, pem)
        eventually(is_sound, nodes)
        nodes.run("scope", "create", "acme")

        # The old CA is no longer trusted, and both ends say so.
        nodes.kill(3)
        ISSUER.for_node(3).write(tmp_path / "node3")
        (tmp_path / "node3.ca").write_text(ROOT_CA.pem + OTHER_CA.pem)
        nodes.start()
        eventually(reports, nodes, "TLS handshake: it refuses this node's certificate", 3)
        eventually(reports, nodes, "TLS handshake: invalid peer certificate")
        assert "a TLS handshake failed" in (tmp_path / "node1.log").read_text()


def test_a_withdrawn_ca_is_distrusted_although_a_peer_still_uses_it(tmp_path: Path) -> None:
    def is_refused() -> None:
        with context.wrap_socket(socket.create_connection((host, int(port)), PATIENCE)) as tls:
            try:
                answer = repr(tls.recv(1))
            except OSError as error:
                answer = str(error)
        assert "UNKNOWN_CA" in answer

    with start_tls_nodes(tmp_path, 2) as nodes:
        for number in 1, 2:
            (tmp_path / f"node{number}.ca").write_text(ROOT_CA.pem + OTHER_CA.pem)
        eventually(shows, nodes, 1, OTHER_CA.for_node(1).write(tmp_path / "node1"))
        (tmp_path / "node1.ca").write_text(OTHER_CA.pem)
        host, port = tomllib.loads((tmp_path / "node1.toml").read_text())["peer"]["listen"].split(":")
        context = ssl.create_default_context(cadata=OTHER_CA.pem)
        context.check_hostname, context.verify_flags = False, ssl.VERIFY_DEFAULT
        context.load_cert_chain(tmp_path / "node2.crt", tmp_path / "node2.key")
        eventually(is_refused)


def test_a_single_node_adopts_a_renewal_that_only_peers_would_refuse(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 1) as nodes:
        eventually(shows, nodes, 1, ISSUER.for_node(1, usages=["server auth"]).write(tmp_path / "node1"))


def test_a_node_starts_with_a_defect_and_is_not_told_to_move(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 2) as nodes:
        nodes.kill(1)
        (tmp_path / "ca.pem").write_text(ROOT_CA.pem + OTHER_CA.pem)
        OTHER_CA.for_node(1).write(tmp_path / "node1")
        nodes.start()
        eventually(reports, nodes, "its TLS handshakes fail")
        reports(nodes, "is not in tls.ca")
        assert "cluster move" not in status(nodes)
        ISSUER.for_node(1).write(tmp_path / "node1")
        eventually(is_sound, nodes)


def test_a_public_certificate_is_checked_and_its_expiry_stops_no_node(tmp_path: Path) -> None:
    public = tmp_path / "public"
    old = ISSUER.for_node(9, usages=["server auth"]).write(public)
    with start_tls_nodes(tmp_path, 2, 'public_certificate = "public.crt"\npublic_key = "public.key"') as nodes:
        for renewal, cause in [
            (ISSUER.for_node(9).alone(), "lacks the intermediate"),
            (ISSUER.for_node(9, usages=["client auth"]), "lacks the extended key usage serverAuth"),
            (ISSUER.for_node(9, days=EXPIRED), "expired at"),
        ]:
            renewal.write(public)
            eventually(reports, nodes, f"stay in use: tls.public_certificate {cause}")
            shows(nodes, 1, old)
        nodes.kill(2)
        nodes.start()
        eventually(nodes.run, "scope", "create", "acme")


def test_a_client_is_told_why_its_certificate_is_refused(tmp_path: Path) -> None:
    ISSUER.for_node(9, days=EXPIRED).write(tmp_path / "client")
    pair = f"--client-cert={tmp_path}/client.crt", f"--client-key={tmp_path}/client.key"
    with start_tls_nodes(tmp_path, 1, 'client_ca = "ca.pem"') as nodes:
        # A write that was refused at the handshake has failed for certain: its outcome is not unknown.
        for verb in [("scope", "list"), ("scope", "create", "acme")]:
            said = nodes.run(*verb, "--timeout=2s", *pair, code=1).stderr
            assert "CertificateExpired" in said
            assert "TLS handshake" in said


def issue(directory: Path, bundle: str, key: str, code: int) -> str:
    (directory / "ca.pem").write_text(bundle)
    (directory / "ca.key").write_text(key)
    command = ["quorate", "cluster", "certificate", "--name=test", "--node-id=1", "--hosts=localhost"]
    return execute([*command, "--ca", directory, "-o", directory / "out"], isolated_env(directory), code=code).stderr


@pytest.mark.parametrize(
    ("ca", "owner", "cause"),
    [
        (ROOT_CA, OTHER_CA, "goes with no certificate"),
        (Certificate("old", days=EXPIRED), None, "ca.pem expired"),
        (ROOT_CA.for_node(1), None, "is not a CA"),
    ],
)
def test_an_unfit_ca_issues_nothing(tmp_path: Path, ca: Certificate, owner: Certificate | None, cause: str) -> None:
    assert cause in issue(tmp_path, ca.pem, (owner or ca).key, 2)
    assert not (tmp_path / "out").exists()


def test_an_intermediate_in_a_bundle_issues_a_whole_chain(tmp_path: Path) -> None:
    issue(tmp_path, ROOT_CA.pem + ISSUER.pem, ISSUER.key, 0)
    root, chain = tmp_path / "root.pem", tmp_path / "out/node.pem"
    root.write_text(ROOT_CA.pem)
    execute(["openssl", "verify", "-CAfile", root, "-untrusted", chain, chain], isolated_env(tmp_path))
