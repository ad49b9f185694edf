"""A node takes the tokens of a real OpenID provider, oidc-provider-mock, and no others."""

import base64
import contextlib
import hashlib
import hmac
import json
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import oidc_provider_mock
import pytest
import requests
from harness import PATIENCE, PROGRAM, call, eventually, free_addresses, running
from werkzeug.serving import make_server

NODE = """\
cluster = "oidc"
node_id = 1
data_dir = "{folder}/data"
workers = 1
client.listen = "{client}"
peer.listen = "{peer}"
http.listen = "{http}"
disk.reserve_bytes = 16777216
members = [{{ node_id = 1, client_address = "{client}", peer_address = "{peer}" }}]
oidc = {{ issuer = "{issuer}", audience = "quorate", client_id = "dashboard", algorithms = ["{algorithm}"] }}
"""

REDIRECT = "http://127.0.0.1/"
SCOPE = "/api/v1/scopes/acme%2Fml"


class Provider:
    """It has a new signing key each time that it is started."""

    def __init__(self):
        [address] = free_addresses(1)
        self.issuer, self.port, self.server = f"http://{address}", int(address.split(":")[1]), None

    def start(self):
        self.server = make_server("127.0.0.1", self.port, oidc_provider_mock.app())
        threading.Thread(target=self.server.serve_forever, args=[0.05]).start()

    def stop(self):
        if self.server:
            self.server.shutdown()
            self.server.server_close()
        self.server = None

    def code(self, user, client, **claims):
        call("PUT", f"{self.issuer}/users/{user}", claims, status=204)
        query = {"client_id": client, "redirect_uri": REDIRECT, "response_type": "code", "scope": "openid"}
        url = f"{self.issuer}/oauth2/authorize"
        response = requests.post(url, {"sub": user}, params=query, allow_redirects=False, timeout=PATIENCE)
        return parse_qs(urlsplit(response.headers["Location"]).query)["code"][0]

    def token(self, user, client="quorate", host=None, **claims):
        """The provider takes its issuer from the header Host."""
        form = {"grant_type": "authorization_code", "code": self.code(user, client, **claims), "redirect_uri": REDIRECT}
        url = f"{self.issuer}/oauth2/token"
        response = requests.post(url, form, auth=(client, "secret"), headers={"Host": host}, timeout=PATIENCE)
        return response.json()["id_token"]


@dataclass
class Node:
    url: str
    log: Path
    admin: str = ""

    def call(self, token, method, path, body=None, **options):
        return call(method, self.url + path, body, headers={"Authorization": f"Bearer {token}"}, **options).json()

    def whoami(self, token):
        return self.call(token, "GET", "/api/v1/auth/whoami")

    def refusal(self, token):
        return self.call(token, "GET", "/api/v1/auth/whoami", status=401)["detail"]

    def warnings(self):
        return self.call(self.admin, "GET", "/api/v1/cluster")["nodes"][0].get("security_warnings", [])


@pytest.fixture
def provider(monkeypatch):
    monkeypatch.setenv("AUTHLIB_INSECURE_TRANSPORT", "1")
    provider = Provider()
    provider.start()
    yield provider
    provider.stop()


@contextlib.contextmanager
def closed_node(folder, provider, algorithm="RS256"):
    """The group ml views acme/ml."""
    client, peer, http = free_addresses(3)
    config, node = folder / "node.toml", Node(f"http://{http}", folder / "node.log")
    config.write_text(
        NODE.format(folder=folder, client=client, peer=peer, http=http, issuer=provider.issuer, algorithm=algorithm)
    )
    with running([PROGRAM, "start", "--config", config], node.log):
        eventually(call, "GET", f"{node.url}/health")
        call("POST", f"{node.url}/api/v1/cluster/initialize", {})
        node.admin = call("POST", f"{node.url}/api/v1/auth/init", {}).json()["token"]
        for path in ("acme", "acme/ml", "acme/web"):
            node.call(node.admin, "POST", "/api/v1/scopes", {"path": path})
        grant = {"principal": "group:ml", "role": "viewer", "scope": "acme/ml"}
        node.call(node.admin, "POST", "/api/v1/auth/grants", grant)
        yield node


@pytest.fixture
def node(tmp_path, provider):
    with closed_node(tmp_path, provider) as node:
        yield node


def encoded(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def test_subjects_and_groups_have_the_grants_of_their_principals(provider, node):
    ann, bob = provider.token("ann", groups=["ml", "chess"]), provider.token("bob")
    identity = node.whoami(ann)
    assert (identity["principal"], identity["groups"]) == ("oidc:ann", ["ml"])
    node.call(ann, "GET", SCOPE)
    node.call(ann, "GET", "/api/v1/scopes/acme%2Fweb", status=404)
    node.call(ann, "POST", "/api/v1/scopes", {"path": "acme/ml/gpu"}, status=403)
    node.call(bob, "GET", "/api/v1/resources", status=403)

    grant = {"principal": "group:chess", "role": "manager", "scope": "acme/ml"}
    node.call(node.admin, "POST", "/api/v1/auth/grants", grant)
    revision = node.call(ann, "POST", "/api/v1/scopes", {"path": "acme/ml/gpu"})["revision"]
    [event] = node.call(node.admin, "GET", f"/api/v1/events?from_revision={revision}")["events"]
    assert (event["principal"], sorted(event["groups"])) == ("oidc:ann", ["chess", "ml"])
    node.call(node.admin, "POST", "/api/v1/auth/grants/revoke", grant)
    node.call(ann, "DELETE", "/api/v1/scopes/acme%2Fml%2Fgpu", status=403)
    node.call(node.admin, "POST", "/api/v1/auth/grants", grant | {"principal": "oidc:bob"})
    node.call(bob, "DELETE", "/api/v1/scopes/acme%2Fml%2Fgpu")

    # A subject is no API key, whatever its name.
    node.call(provider.token("admin"), "GET", "/api/v1/cluster", status=403)
    written = node.log.read_text() + json.dumps(node.call(node.admin, "GET", "/api/v1/events"))
    assert not any(part in written for part in ann.split(".")[1:])


def test_a_token_of_another_issuer_audience_or_signer_is_refused(provider, node):
    assert "another issuer" in node.refusal(provider.token("ann", host="other.example"))
    assert "another audience" in node.refusal(provider.token("ann", client="other"))
    assert "not valid yet" in node.refusal(provider.token("ann", nbf=int(time.time()) + 3_600))

    header, claims, signature = provider.token("ann").split(".")
    assert "not signed" in node.refusal(f"{header}.{provider.token('bob').split('.')[1]}.{signature}")
    node.refusal(encoded(b'{"alg":"none"}') + f".{claims}.")
    signed = encoded(b'{"alg":"HS256"}') + f".{claims}"
    public = call("GET", f"{provider.issuer}/jwks").json()["keys"][0]["n"].encode()
    assert "algorithm" in node.refusal(f"{signed}.{encoded(hmac.digest(public, signed.encode(), hashlib.sha256))}")


def test_only_the_configured_algorithms_count(tmp_path, provider):
    with closed_node(tmp_path, provider, algorithm="ES256") as node:
        assert "oidc.algorithms" in node.refusal(provider.token("ann"))


def test_a_token_expires_and_its_live_updates_end(provider, node):
    def follow():
        token = provider.token("ann", groups=["ml"], exp=int(time.time()) + 2)
        headers = {"Authorization": f"Bearer {token}"}
        live = requests.get(f"{node.url}/api/v1/quotas/live", headers=headers, stream=True, timeout=PATIENCE)
        assert live.status_code == 200
        return token, live

    token, live = eventually(follow)
    deadline = time.monotonic() + PATIENCE
    for _ in live.iter_content(None):
        assert time.monotonic() < deadline, "the live updates go on"
    assert "expired" in node.refusal(token)


def test_known_keys_outlast_an_outage_and_new_ones_replace_them(provider, node):
    first, unused = provider.token("ann"), provider.token("bob", groups=["ml"])
    node.whoami(first)
    provider.stop()
    provider.start()
    rotated = provider.token("ann")
    provider.stop()

    def outage_is_noticed():
        node.refusal(rotated)
        assert any("OIDC provider" in warning for warning in node.warnings())

    eventually(outage_is_noticed)
    node.call(unused, "GET", SCOPE)

    provider.start()
    assert eventually(node.whoami, provider.token("eve"))["principal"] == "oidc:eve"
    assert "not signed" in eventually(node.refusal, first)
    assert node.warnings() == []


def test_a_node_starts_without_its_provider(tmp_path, provider):
    token = provider.token("ann")
    provider.stop()
    with closed_node(tmp_path, provider) as node:
        node.call(token, "GET", SCOPE, status=503)
        provider.start()
        eventually(node.whoami, provider.token("ann"))
