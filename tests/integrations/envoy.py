"""A real Envoy on loopback with the shipped configuration, and a backend behind it."""

import itertools
import json
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import yaml
from harness import PATIENCE, ROOT, TOOLS, eventually, running
from nodes import Nodes, free_address, listening

RULES = (ROOT / "deploy/envoy/rules.toml").read_text()
ESTIMATE = 1000


class Backend(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        """A path ends with the tokens to report, `stream` or `hang`."""
        ending = self.path.rsplit("/", 1)[1]
        if ending == "hang":
            self.rfile.read()
            return
        self.send_response(200)
        if ending == "stream":
            self.send_header("transfer-encoding", "chunked")
            self.end_headers()
            self.wfile.write(b"9\r\ndata: a\n\n\r\n0\r\n\r\n")
            return
        self.send_header("x-tokens-used", ending)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


class BackendServer(ThreadingHTTPServer):
    request_queue_size = 128


class Envoy:
    """Only the ports differ from deploy/envoy/envoy.yaml, unless a test changes `routes`, `filter` or `cluster`."""

    def __init__(self, nodes: Nodes, stack: ExitStack) -> None:
        backend = stack.enter_context(BackendServer(("127.0.0.1", 0), Backend))
        threading.Thread(target=backend.serve_forever, args=[0.01]).start()
        stack.callback(backend.shutdown)
        self.address = free_address(stack)
        self.path = nodes.directory / f"envoy-{backend.server_port}.json"
        addresses = {10000: self.address, 8080: f"127.0.0.1:{backend.server_port}"}
        addresses |= zip([7101, 7102, 7103], itertools.cycle(nodes.grpc.values()))
        text = (ROOT / "deploy/envoy/envoy.yaml").read_text()
        assert text.count("port_value") == len(addresses)
        for port, address in addresses.items():
            assert f"port_value: {port}}}" in text
            text = text.replace(f"port_value: {port}}}", f"port_value: {address.split(':')[1]}}}")
        self.config = yaml.safe_load(text)
        resources = self.config["static_resources"]
        manager = resources["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
        self.routes = manager["route_config"]["virtual_hosts"][0]["routes"]
        self.filter = manager["http_filters"][0]["typed_config"]
        self.cluster = resources["clusters"][0]

    def write(self) -> Path:
        self.path.write_text(json.dumps(self.config))
        return self.path

    def add_route(self, path: str, *limits: dict[str, Any]) -> None:
        kind = "type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute"
        config = {"envoy.filters.http.ratelimit": {"@type": kind, "rate_limits": limits}}
        self.routes.insert(
            0, {"match": {"path": path}, "route": {"cluster": "backend"}, "typed_per_filter_config": config}
        )

    def get(self, tenant: str | bytes | None, path: str = "/", hits: int = 1) -> HTTPResponse:
        headers = {"x-hits": str(hits)} | ({} if tenant is None else {"x-tenant": tenant})
        return self.send(path, headers)

    def send(self, path: str, headers: Mapping[str, str | bytes]) -> HTTPResponse:
        with closing(HTTPConnection(self.address, timeout=PATIENCE)) as connection:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            response.read()
            return response

    def ask(self, tenant: str | bytes | None, path: str = "/", hits: int = 1) -> int | str:
        return outcome(self.get(tenant, path, hits))


def outcome(response: HTTPResponse) -> int | str:
    """The reason of a 429, or else the status."""
    return response.headers["quorate-denial"] if response.status == 429 else response.status


@contextmanager
def start_envoy(nodes: Nodes, change: Callable[[Envoy], None] = lambda _: None) -> Iterator[Envoy]:
    with ExitStack() as stack:
        envoy = Envoy(nodes, stack)
        change(envoy)
        log = envoy.path.with_suffix(".log")
        command = [f"{TOOLS}/envoy", "-c", envoy.write(), "--disable-hot-restart", "--concurrency", "1", "-l", "warn"]
        eventually(listening, envoy.address, stack.enter_context(running(command, log)), log)
        yield envoy
