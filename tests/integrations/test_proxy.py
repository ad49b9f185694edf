"""A real nginx with the configuration of docs/operations/proxy.md, before nodes that require TLS."""

import json
import ssl
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path

import pytest
import requests
from guide import blocks
from harness import PATIENCE, TOOLS, eventually, running
from nodes import Nodes, execute, free_address, listening
from pki import ISSUER, Certificate, start_tls_nodes

GUIDE = "docs/operations/proxy.md"
NAME = "quota.example.org"
ALLOWED = f'allowed_hosts = ["{NAME}"]'
TRUSTED = '[proxy]\ntrusted = ["127.0.0.1", "10.0.8.0/24"]'
HTTPS = {"X-Forwarded-Proto": "https"}


def start_nginx(nodes: Nodes, reencrypts: bool = False) -> str:
    folder, address, (site,) = nodes.directory, free_address(nodes.stack), blocks(GUIDE, "nginx")
    Certificate("proxy", ISSUER, [NAME]).write(folder / "quota")
    if reencrypts:
        site = site.replace("://", "s://").replace("server {", "server {" + blocks(GUIDE, "upstream-tls")[0])
    site = site.replace("8443", address).replace("/etc/nginx", str(folder))
    for n in 1, 2, 3:
        for port, addresses in (7101, nodes.grpc), (7301, nodes.http):
            site = site.replace(f"q{n}.example.org:{port}", addresses.get(n, addresses[1]))
    assert ".example.org:" not in site
    paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    # As root, nginx looks up its default group, which may not exist. A single process never changes its user.
    main = "user root; daemon off; master_process off; pid nginx.pid; events {}"
    (folder / "nginx.conf").write_text(f"{main} http {{ access_log off; {paths}\n{site} }}")
    command, log = [TOOLS / "nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"], folder / "nginx.log"
    eventually(listening, address, nodes.stack.enter_context(running(command, log)), log)
    return address


def get(nodes: Nodes, path: str, headers: dict[str, str], source: str = "127.0.0.1") -> int:
    """In plaintext, straight to the node."""
    with closing(HTTPConnection(nodes.http[1], timeout=PATIENCE, source_address=(source, 0))) as connection:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status


@pytest.mark.gate
@pytest.mark.parametrize("reencrypts", [False, True])
def test_the_dashboard_rest_live_updates_and_grpc_work_on_one_port(tmp_path: Path, reencrypts: bool) -> None:
    with start_tls_nodes(tmp_path, 3, TRUSTED, ALLOWED) as nodes:
        address, ca = start_nginx(nodes, reencrypts), nodes.env["QUORATE_CA_CERT"]
        nodes.env["QUORATE_ENDPOINTS"] = f"https://{address}"
        token = nodes.env["QUORATE_TOKEN"] = nodes.json("auth", "init")["token"]
        host = address.replace("127.0.0.1", NAME)
        browser = {"Host": host, "Origin": f"https://{host}"}

        def fetch(path: str, body: object = None, **more: str) -> requests.Response:
            headers = browser | {"Authorization": f"Bearer {token}"} | more
            method, url = "POST" if body else "GET", f"https://{address}{path}"
            return requests.request(method, url, json=body, headers=headers, verify=ca, stream=True, timeout=PATIENCE)

        for path in "acme", "acme/ml":
            assert fetch("/api/v1/scopes", {"path": path}).ok
        for path in "/", "/assets/app.js", "/swagger-ui/", "/api/v1/scopes/acme%2Fml":
            assert fetch(path).status_code == 200
        assert fetch("/api/v1/scopes", Origin=f"https://{NAME}:1").status_code == 403
        assert fetch("/api/v1/scopes", Authorization="Bearer " + "a" * 32_000).status_code == 401
        # Browsers use HTTP/2, which has no Host.
        curl = ["curl", "-fsS", "--http2", "--cacert", ca, *(f"-H{key}: {value}" for key, value in browser.items())]
        execute([*curl, f"https://{address}/assets/app.js"], nodes.env)

        upgrade = browser | {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "A" * 22 + "==",
            "Sec-WebSocket-Protocol": f"quorate, bearer.{token}",
        }
        socket = HTTPSConnection(address, timeout=PATIENCE, context=ssl.create_default_context(cafile=ca))
        with closing(socket), fetch("/api/v1/quotas/live") as events:
            socket.request("GET", "/api/v1/quotas/live", headers=upgrade)
            frames, received = socket.getresponse(), b""
            assert (frames.status, frames.headers["Sec-WebSocket-Protocol"]) == (101, "quorate")
            nodes.run("quota", "set", "acme", "vcpus", "4")
            assert any(b"quota_changed" in line for line in events.iter_lines(1))
            while b"quota_changed" not in received:
                byte = frames.fp.read(1)
                assert byte
                received += byte

        nodes.run("scope", "create", "acme", code=4)
        nodes.run("backup", "create", "-o", tmp_path / "streamed.backup")
        assert "quorate.v1" in execute(["grpcurl", "-cacert", ca, address, "list"], nodes.env).stdout
        nodes.kill_leader()
        nodes.run("scope", "create", "acme/web", f"--timeout={PATIENCE}s")


def test_an_unknown_proxy_is_told_the_setting_instead_of_being_redirected_for_ever(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 1) as nodes:
        url = f"https://{start_nginx(nodes)}"
        response = requests.get(url, verify=nodes.env["QUORATE_CA_CERT"], timeout=PATIENCE)
        assert response.status_code == 403
        assert "proxy.trusted" in response.text
        assert "proxy.trusted" in nodes.run("scope", "list", "--endpoints", url, code=6).stderr


def test_forwarded_headers_count_only_from_a_trusted_proxy(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 1, f'{TRUSTED}\n[log]\nformat = "json"', ALLOWED) as nodes:
        page = HTTPS | {"X-Forwarded-Host": f"{NAME}:444", "Origin": f"https://{NAME}:444"}
        for headers, statuses in [
            (HTTPS, [200, 401]),
            ({}, [401, 401]),
            ({"X-Forwarded-Proto": "https, http"}, [401, 401]),
            (page, [200, 403]),
            (page | {"Host": "other.example.org"}, [403, 403]),
            (HTTPS | {"X-Forwarded-Host": "other.example.org"}, [403, 401]),
        ]:
            assert [get(nodes, "/api/v1/resources", headers, f"127.0.0.{n}") for n in (1, 2)] == statuses, headers
        assert get(nodes, "/", {}) == get(nodes, "/", {"X-Forwarded-Proto": "http"}) == 307

        def is_logged(client: str) -> None:
            assert f'"client":{json.dumps(client)}' in (tmp_path / "node1.log").read_text()

        for source, hops, client in [
            ("127.0.0.1", "192.0.2.1, 192.0.2.2:80, 10.0.8.7", "192.0.2.2"),
            ("127.0.0.1", "192.0.2.1, unknown", "127.0.0.1"),
            ("127.0.0.2", "192.0.2.1", "127.0.0.2"),
        ]:
            get(nodes, "/health", {"X-Forwarded-For": hops, "traceparent": f"00-{'1' * 32}-{'1' * 16}-01"}, source)
            eventually(is_logged, client)


def test_a_proxy_neither_lends_nor_replaces_a_client_certificate(tmp_path: Path) -> None:
    with start_tls_nodes(tmp_path, 1, f'client_ca = "ca.pem"\n{TRUSTED}') as nodes:
        token = nodes.env["QUORATE_TOKEN"] = nodes.json("auth", "init")["token"]
        nodes.run("auth", "grant", "cert:node", "viewer", "/")
        url, pair = f"https://{nodes.http[1]}/api/v1/resources", (f"{tmp_path}/node1.crt", f"{tmp_path}/node1.key")
        for headers in {}, HTTPS:
            response = requests.get(url, headers=headers, cert=pair, verify=f"{tmp_path}/ca.pem", timeout=PATIENCE)
            assert response.status_code == 401

        nodes.kill()
        config = tmp_path / "node1.toml"
        trusting = config.read_text()
        config.write_text(trusting.replace('"127.0.0.1", "10.0', '"10.0'))
        nodes.start()
        assert requests.get(url, cert=pair, verify=f"{tmp_path}/ca.pem", timeout=PATIENCE).status_code == 200

        nodes.kill()
        config.write_text(trusting.replace("[tls]", "[tls]\nrequire_client_certificate = true"))
        nodes.start()
        assert get(nodes, "/api/v1/resources", HTTPS | {"Authorization": f"Bearer {token}"}) == 401

        text = config.read_text()
        for bad in "nginx", "10.0.0.0/33", "0.0.0.0/0":
            config.write_text(text.replace("10.0.8.0/24", bad))
            assert f'proxy.trusted has "{bad}"' in nodes.run("start", "--config", config, code=1).stderr
