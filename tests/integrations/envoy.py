"""A real Envoy on loopback with the shipped configuration, and a backend behind it."""

import base64
import gzip
import itertools
import json
import struct
import threading
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Literal

import yaml
from harness import PATIENCE, ROOT, TOOLS, eventually, running
from nodes import Nodes, free_address, listening

RULES = (ROOT / "deploy/envoy/rules.toml").read_text()
ESTIMATE = 1000
JSON, SSE, EVENT_STREAM = "application/json", "text/event-stream", "application/vnd.amazon.eventstream"


def event_message(name: str, event: dict[str, Any]) -> bytes:
    """A message of Amazon's event stream. A chunk wraps a model's own event."""
    kind = "exception" if name.endswith("Exception") else "event"
    fields = {f":{kind}-type": name, ":content-type": JSON, ":message-type": kind}
    headers = "".join(f"{len(key):c}{key}\7\0{len(value):c}{value}" for key, value in fields.items()).encode()
    if name == "chunk":
        event = {"bytes": base64.b64encode(json.dumps(event).encode()).decode()}
    payload = json.dumps(event | {"p": "abcdefgh"}).encode()
    message = struct.pack(">II", 16 + len(headers) + len(payload), len(headers))
    for part in [b"", headers + payload]:
        message += part
        message += struct.pack(">I", zlib.crc32(message))
    return message


@dataclass
class Reply:
    """A model's answer: a JSON object, or a list of events with the content type `stream`."""

    body: dict[str, Any] | list[Any]
    status: int = 200
    headers: dict[str, str] = field(default_factory=dict)
    ending: Literal["complete", "hang", "reset"] = "complete"
    stream: str = SSE
    newline: str = "\n"

    def encode(self) -> bytes:
        if isinstance(self.body, dict):
            return json.dumps(self.body).encode()
        if self.stream == EVENT_STREAM:
            return b"".join(itertools.starmap(event_message, self.body))
        if self.stream == JSON:
            return json.dumps(self.body, indent=2).encode().removesuffix(b"" if self.ending == "complete" else b"]")
        events = (event if event == "[DONE]" else json.dumps(event) for event in self.body)
        return "".join(f"data: {event}{self.newline * 2}" for event in events).encode()


class Backend(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: "BackendServer"

    def do_POST(self) -> None:
        self.server.received = self.rfile.read(int(self.headers.get("content-length", 0)))
        reply = self.server.reply
        kind = JSON if isinstance(reply.body, dict) else reply.stream
        body, headers = reply.encode(), {"content-type": f"{kind}; charset=utf-8", "transfer-encoding": "chunked"}
        if "gzip" in self.headers.get("accept-encoding", "gzip"):
            body, headers["content-encoding"] = gzip.compress(body), "gzip"
        self.send_response(reply.status)
        for name, value in (headers | reply.headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.close_connection = reply.ending != "complete"
        with suppress(ConnectionError):
            # Chunks end within events.
            size = len(body) // 20 + 1
            for chunk in (body[start : start + size] for start in range(0, len(body), size)):
                self.wfile.write(b"%x\r\n%b\r\n" % (len(chunk), chunk))
            if reply.ending == "complete":
                self.wfile.write(b"0\r\n\r\n")
            elif reply.ending == "hang":
                self.rfile.read()

    do_PATCH = do_POST

    def do_GET(self) -> None:
        """Outside /llm/v1/, a path ends with the tokens to report, `stream` or `hang`."""
        if self.path.startswith("/llm/v1/"):
            self.do_POST()
            return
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
    reply: Reply
    received: bytes


class Envoy:
    """Only the ports differ from deploy/envoy/envoy.yaml, unless a test changes `routes`, `filter` or `cluster`."""

    def __init__(self, nodes: Nodes, stack: ExitStack) -> None:
        self.backend = backend = stack.enter_context(BackendServer(("127.0.0.1", 0), Backend))
        threading.Thread(target=backend.serve_forever, args=[0.01]).start()
        stack.callback(backend.shutdown)
        self.address = free_address(stack)
        self.path = nodes.directory / f"envoy-{backend.server_port}.json"
        self.log = self.path.with_suffix(".log")
        addresses = {10000: self.address, 8080: f"127.0.0.1:{backend.server_port}"}
        addresses |= zip([7101, 7102, 7103], itertools.cycle(nodes.grpc.values()))
        text = (ROOT / "deploy/envoy/envoy.yaml").read_text()
        assert text.count("port_value") == len(addresses)
        for port, address in addresses.items():
            assert f"port_value: {port}}}" in text
            text = text.replace(f"port_value: {port}}}", f"port_value: {address.split(':')[1]}}}")
        self.config = yaml.safe_load(text.replace("filename: deploy/", f"filename: {ROOT}/deploy/"))
        resources = self.config["static_resources"]
        manager = resources["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
        self.routes = manager["route_config"]["virtual_hosts"][0]["routes"]
        self.filters = manager["http_filters"]
        [self.filter] = (it["typed_config"] for it in self.filters if it["name"] == "envoy.filters.http.ratelimit")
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
        command = [f"{TOOLS}/envoy", "-c", envoy.write(), "--disable-hot-restart", "--concurrency", "1", "-l", "warn"]
        eventually(listening, envoy.address, stack.enter_context(running(command, envoy.log)), envoy.log)
        yield envoy


def budget(nodes: Nodes, scope: str, policy: str) -> None:
    nodes.run("scope", "create", scope)
    nodes.run("quota", "set", scope, "api_calls", *policy.split())


def used(nodes: Nodes, scope: str, resource: str = "api_calls") -> int:
    return int(nodes.json("quota", "get", scope, resource)["quota"]["counters"]["used"])
