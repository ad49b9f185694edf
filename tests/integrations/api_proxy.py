"""A plain HTTP proxy on loopback that records, refuses or delays the reads from an API server."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import requests
from harness import PATIENCE
from kube_setup import Kube


class ApiProxy(ThreadingHTTPServer):
    def __init__(self, kube: Kube) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.upstream = kube.server
        self.seen: list[tuple[float, str]] = []
        # By path: the status and the headers of a refusal.
        self.refusals: dict[str, tuple[int, dict[str, str]]] = {}
        self.delivers_events = threading.Event()
        self.delivers_events.set()

    def times(self, part: str) -> list[float]:
        """Of the requests, other than watches, whose URL contains `part`."""
        return [at for at, url in self.seen if part in url and "watch=true" not in url]


class Handler(BaseHTTPRequestHandler):
    server: ApiProxy

    def do_GET(self) -> None:
        refusal = self.server.refusals.get(self.path.partition("?")[0])
        self.server.seen.append((time.monotonic(), self.path))
        with suppress(OSError):
            self.respond(*refusal) if refusal else self.forward()

    def respond(self, status: int, headers: dict[str, str]) -> None:
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()

    def forward(self) -> None:
        url, authority = self.server.upstream.url + self.path, str(self.server.upstream.authority.path)
        with requests.get(url, headers=dict(self.headers), verify=authority, stream=True, timeout=PATIENCE) as answer:
            self.respond(answer.status_code, {})
            for chunk in answer.iter_content(None):
                if "watch=true" in url:
                    self.server.delivers_events.wait()
                self.wfile.write(chunk)


@contextmanager
def start_proxy(kube: Kube) -> Iterator[ApiProxy]:
    """Points the replica, which has not started yet, at the proxy."""
    with ApiProxy(kube) as proxy:
        config = json.loads(kube.kubeconfig.read_text())
        config["clusters"][0]["cluster"]["server"] = f"http://127.0.0.1:{proxy.server_port}"
        kube.kubeconfig = kube.log.with_suffix(".kubeconfig")
        kube.kubeconfig.write_text(json.dumps(config))
        threading.Thread(target=proxy.serve_forever, args=[0.05]).start()
        try:
            yield proxy
        finally:
            proxy.delivers_events.set()
            proxy.shutdown()
