"""A real kube-apiserver with RBAC, and its etcd, on loopback. control_plane.py adds the other components."""

import datetime
import ipaddress
import json
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from harness import PATIENCE, TOOLS, eventually, running
from nodes import execute, free_address, isolated_env, listening


class Authority:
    """A certificate authority; `path` is its certificate."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "ca.crt"
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.sign(self.path, self.key, x509.BasicConstraints(ca=True, path_length=None))

    def issue(self, name: str) -> tuple[Path, Path]:
        """The files of a certificate for 127.0.0.1, or for the user `name`, and of its key."""
        key = ec.generate_private_key(ec.SECP256R1())
        files = self.path.with_name(f"{name}.crt"), self.path.with_name(f"{name}.key")
        self.sign(files[0], key, x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]))
        files[1].write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption()))
        return files

    def sign(self, path: Path, key: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> None:
        now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
        certificate = (
            x509.CertificateBuilder()
            .issuer_name(x509.Name.from_rfc4514_string("CN=ca"))
            .subject_name(x509.Name.from_rfc4514_string(f"CN={path.stem}"))
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - day)
            .not_valid_after(now + day)
            .add_extension(extension, critical=key is self.key)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), critical=False)
            .add_extension(x509.KeyUsage(True, *[False] * 4, key is self.key, *[False] * 3), critical=True)
            .sign(self.key, hashes.SHA256())
        )
        path.write_bytes(certificate.public_bytes(Encoding.PEM))


class ApiServer:
    """`env` points kubectl and helm at it, as an administrator."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        self.stack = stack
        self.env = isolated_env(directory)
        self.address, self.etcd = free_address(stack), free_address(stack)
        self.url = f"https://{self.address}"
        self.authority = Authority(directory)
        self.certificate, self.key = self.authority.issue("apiserver")
        self.token = secrets.token_hex(16)
        (directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        self.kubeconfig = self.write_kubeconfig("admin", {"token": self.token})
        self.env["KUBECONFIG"] = str(self.kubeconfig)
        self.session = stack.enter_context(requests.Session())
        self.session.trust_env = False
        self.session.verify = str(self.authority.path)
        self.session.headers["Authorization"] = f"Bearer {self.token}"

    def start_etcd(self) -> None:
        peer, log = f"http://{free_address(self.stack)}", self.directory / "etcd.log"
        command = [
            TOOLS / "etcd",
            f"--data-dir={self.directory}/etcd",
            f"--listen-client-urls=http://{self.etcd}",
            f"--advertise-client-urls=http://{self.etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--heartbeat-interval=20",
            "--election-timeout=200",
        ]
        eventually(listening, self.etcd, self.stack.enter_context(running(command, log)), log)

    def start(self) -> None:
        log = self.directory / "apiserver.log"
        command = [
            TOOLS / "kube-apiserver",
            f"--etcd-servers=http://{self.etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            f"--secure-port={self.address.split(':')[1]}",
            f"--tls-cert-file={self.certificate}",
            f"--tls-private-key-file={self.key}",
            f"--client-ca-file={self.authority.path}",
            f"--token-auth-file={self.directory}/tokens.csv",
            "--authorization-mode=RBAC",
            f"--service-account-issuer={self.url}",
            f"--service-account-key-file={self.key}",
            f"--service-account-signing-key-file={self.key}",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--endpoint-reconciler-type=none",
            # A webhook behind a Service then fails for lack of endpoints; otherwise its cluster IP is dialled.
            "--enable-aggregator-routing",
            # Both wait for the controller manager.
            "--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection",
        ]
        self.process = self.stack.enter_context(running(command, log))
        eventually(listening, self.address, self.process, log)
        eventually(self.call, "GET", "/readyz")
        eventually(self.call, "GET", "/api/v1/namespaces/default")

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def write_kubeconfig(self, name: str, user: dict[str, Any]) -> Path:
        cluster = {"server": self.url, "certificate-authority": str(self.authority.path)}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": name, "user": user}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": name}}],
            "current-context": "test",
        }
        path = self.directory / f"{name}.kubeconfig"
        path.touch(0o600)
        path.write_text(json.dumps(config))
        return path

    def token_of(self, namespace: str, account: str, *audiences: str) -> str:
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token"
        return self.call("POST", path, {"spec": {"audiences": audiences}}).json()["status"]["token"]

    def kubeconfig_of(self, namespace: str, account: str) -> Path:
        """With the token, and so the permissions, of an existing ServiceAccount."""
        return self.write_kubeconfig(f"{namespace}-{account}", {"token": self.token_of(namespace, account)})

    def kubectl(
        self, *arguments: str | Path, code: int | None = 0, stdin: str = ""
    ) -> subprocess.CompletedProcess[str]:
        return execute([TOOLS / "kubectl", *arguments], self.env, code=code, stdin=stdin)

    def call(
        self, method: str, path: str, body: Any = None, *, check: bool = True, user: str = ""
    ) -> requests.Response:
        """Much faster than kubectl. A PATCH is a strategic merge. `user` is impersonated, with all rights."""
        headers = {"Content-Type": "application/strategic-merge-patch+json"} if method == "PATCH" else {}
        if user:
            headers |= {"Impersonate-User": user, "Impersonate-Group": "system:masters"}
        response = self.session.request(method, self.url + path, json=body, headers=headers, timeout=PATIENCE)
        assert response.ok or not check, f"{method} {path}: {response.status_code} {response.text}"
        return response


@contextmanager
def start_apiserver(directory: Path) -> Iterator[ApiServer]:
    with ExitStack() as stack:
        server = ApiServer(directory, stack)
        server.start_etcd()
        server.start()
        yield server
