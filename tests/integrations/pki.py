"""Certificates as another CA than Quorate's issues them, sound or not, and nodes that use them."""

import datetime
import ipaddress
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID
from nodes import Nodes

USAGES = {"server auth": ExtendedKeyUsageOID.SERVER_AUTH, "client auth": ExtendedKeyUsageOID.CLIENT_AUTH}


class Certificate:
    """A CA, unless it has `hosts`. `chain` is its PEM with the intermediates."""

    def __init__(
        self,
        name: str,
        issuer: "Certificate | None" = None,
        hosts: Sequence[str] = (),
        usages: Sequence[str] = tuple(USAGES),
        days: tuple[int, int] = (-1, 365),
        address: str = "127.0.0.1",
    ) -> None:
        self.name = x509.Name.from_rfc4514_string(name and f"CN={name}")
        self.secret = ec.generate_private_key(ec.SECP256R1())
        signer, public = issuer or self, self.secret.public_key()
        start, end = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=day) for day in days)
        builder = (
            x509.CertificateBuilder(signer.name, self.name, public, x509.random_serial_number())
            .not_valid_before(start)
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(ca=not hosts, path_length=None), critical=True)
            .add_extension(x509.KeyUsage(True, *[False] * 4, not hosts, *[False] * 3), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.secret.public_key()), False)
        )
        if hosts:
            names = [*map(x509.DNSName, hosts), x509.IPAddress(ipaddress.ip_address(address))]
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=not name)
            builder = builder.add_extension(x509.ExtendedKeyUsage(USAGES[it] for it in usages if it in USAGES), False)
        self.pem = builder.sign(signer.secret, hashes.SHA256()).public_bytes(Encoding.PEM).decode()
        self.chain: str = self.pem + issuer.chain if issuer else ""
        self.key = self.secret.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()

    def for_node(self, number: int, **options: Any) -> "Certificate":
        return Certificate("node", self, [f"node-{number}.test.quorate.internal", "localhost"], **options)

    def alone(self) -> "Certificate":
        self.chain = self.pem
        return self

    def write(self, stem: Path) -> str:
        stem.with_suffix(".crt").write_text(self.chain)
        stem.with_suffix(".key").write_text(self.key)
        return self.pem


ROOT_CA = Certificate("root")
ISSUER = Certificate("intermediate", ROOT_CA)


@contextmanager
def start_tls_nodes(directory: Path, count: int, more: str = "", http: str = "") -> Iterator[Nodes]:
    """Node N has nodeN.crt, nodeN.key and nodeN.ca; clients have ca.pem. `more` continues the section [tls]."""
    with ExitStack() as stack:
        nodes = Nodes(directory, count, "", stack)
        for n in nodes.grpc:
            ISSUER.for_node(n).write(directory / f"node{n}")
            (directory / f"node{n}.ca").write_text(ROOT_CA.pem)
            config = directory / f"node{n}.toml"
            tls = f'[tls]\ncertificate = "node{n}.crt"\nkey = "node{n}.key"\nca = "node{n}.ca"\n{more}\n'
            config.write_text(config.read_text().replace("[http]", f"[http]\n{http}") + tls)
        (directory / "ca.pem").write_text(ROOT_CA.pem)
        nodes.env["QUORATE_CA_CERT"] = str(directory / "ca.pem")
        nodes.start()
        nodes.run("cluster", "init")
        nodes.leader()
        yield nodes
