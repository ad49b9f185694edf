"""A scripted OIDC issuer on loopback, for the habits of providers that cannot be installed."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl

from joserfc import jwt
from joserfc.jwk import ECKey


class Issuer(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"http://{self.address}"
        self.key = ECKey.generate_key()
        self.discovery: dict[str, Any] = {
            "issuer": self.url,
            "jwks_uri": f"{self.url}/keys",
            "token_endpoint": f"{self.url}/token",
        }
        # The header that discovery and the keys demand.
        self.authorization: str | None = None
        self.delay_seconds: dict[str, float] = {}
        self.token_answer: tuple[int, Any] = 200, {"id_token": "issued"}
        self.token_requests: list[tuple[str | None, dict[str, str]]] = []

    def section(self, name: str = "oidc", **keys: Any) -> str:
        keys = {"issuer": self.url, "audience": "quorate"} | keys
        return f"[{name}]\n" + "".join(f"{key} = {json.dumps(value, default=str)}\n" for key, value in keys.items())

    def token(self, subject: str, seconds: int = 3_600, /, **claims: Any) -> str:
        usual = {"iss": self.url, "aud": "quorate", "sub": subject, "exp": int(time.time()) + seconds}
        return jwt.encode({"alg": "ES256"}, usual | claims, self.key)


class Handler(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        if self.headers["Authorization"] != self.server.authorization:
            self.answer(401, {"message": "wrong bearer"})
        elif self.path == "/keys":
            self.answer(200, {"keys": [self.server.key.as_dict(private=False)]})
        else:
            self.answer(200, self.server.discovery)

    def do_POST(self) -> None:
        form = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.token_requests.append((self.headers["Authorization"], dict(parse_qsl(form))))
        self.answer(*self.server.token_answer)

    def answer(self, status: int, body: Any) -> None:
        time.sleep(self.server.delay_seconds.get(self.path, 0))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@contextmanager
def start_issuer() -> Iterator[Issuer]:
    with Issuer() as issuer:
        threading.Thread(target=issuer.serve_forever, args=[0.05]).start()
        try:
            yield issuer
        finally:
            issuer.shutdown()
