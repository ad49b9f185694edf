"""A user of the proxy, and the fixtures that the tests of `quorate.litellm` share."""

import json
import os
import subprocess
import threading
import uuid
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from decimal import Decimal
from http.client import HTTPConnection, HTTPResponse
from pathlib import Path
from typing import Any

import pytest
from litellm_proxy import PATIENCE, eventually, start_proxy
from model_server import ModelServer

from quorate import Client, rpc, v1

full = pytest.mark.full
CHAT = "chat/completions"
RESOURCES = ("input_tokens", "output_tokens", "cached_tokens")
PER_MILLION = {"large": ("2.50", "10", "1.25"), "small": ("0.15", "0.60", "0.075")}
# Of "user" and a prompt such as "mode wait", at four bytes a token.
ESTIMATED_INPUT = 4


@dataclass
class User:
    """Without a `key`, it calls with the one that belongs to its name."""

    name: str
    port: int
    cluster: Any
    admin: Client
    models: ModelServer
    headers: Any = None
    key: str = ""

    @property
    def scope(self) -> str:
        return f"llm/{self.name}"

    def create(self) -> None:
        self.admin.call(rpc.Quotas.CreateScope, v1.CreateScopeRequest(path=self.scope))
        self.limit("cost_usd", "1")
        for resource in RESOURCES:
            self.limit(resource, "100000000")

    def limit(self, resource: str, amount: str, **policy: Any) -> None:
        policy["limit"] = {"amount": amount}
        self.admin.call(rpc.Quotas.SetQuota, v1.SetQuotaRequest(scope=self.scope, resource=resource, policy=policy))

    def set_quota(self, resource: str, *arguments: str) -> None:
        self.run("quota", "set", self.scope, resource, *arguments)

    def run(self, *arguments: str) -> Any:
        """The answer of the command line."""
        command = [os.environ["QUORATE_BIN"], "--output", "json", *arguments]
        return json.loads(subprocess.check_output(command, env=self.cluster.environment))

    def markup(self, percent: str = "0%") -> None:
        self.admin.call(rpc.Quotas.SetPrice, v1.SetPriceRequest(scope=self.scope, resource="cost_usd", amount=percent))

    def request(self, method: str, path: str, body: Any = None, status: int = 200, **headers: str) -> str:
        """A body with bytes goes as a form."""
        kind = "application/json"
        if any(isinstance(value, bytes) for value in (body or {}).values()):
            kind = "multipart/form-data; boundary=part"
            body = b"".join(form_part(*field) for field in body.items()) + b"--part--\r\n"
        elif body:
            body = json.dumps(body)
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=3 * PATIENCE)) as connection:
            headers = {"authorization": f"Bearer sk-{self.key or self.name}", "content-type": kind, **headers}
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            self.headers = response.headers
            return read(response, status)

    def held(self, resource: str = "cost_usd") -> Decimal:
        return self.admin.usage(self.scope, resource).held

    def await_waiters(self, count: int) -> None:
        def check() -> None:
            request = v1.ListHoldsRequest(scope=self.scope, include_waiters=True, page_size=1000)
            states = [hold.state for hold in self.admin.call(rpc.Query.ListHolds, request).holds]
            assert states.count(v1.HOLD_STATE_WAITING) == count

        eventually(check)

    def spent(self) -> Decimal:
        """Waits until nothing is held."""

        def check() -> None:
            request = v1.ListHoldsRequest(scope=self.scope, include_waiters=True)
            assert not self.admin.call(rpc.Query.ListHolds, request).holds

        eventually(check)
        return self.admin.usage(self.scope, "cost_usd").used

    def charges(self) -> Any:
        return self.admin.call(rpc.Query.ListCharges, v1.ListChargesRequest(scope=self.scope)).charges

    @contextmanager
    def send(self, mode: str = "plain", route: str = CHAT, **fields: Any) -> Iterator[HTTPConnection]:
        prompt = f"mode {mode}"
        body = {
            "completions": {"prompt": prompt},
            "images/generations": {"prompt": prompt},
            "responses": {"input": prompt},
            "embeddings": {"input": prompt},
        }.get(route, {"messages": [{"role": "user", "content": prompt}], "max_tokens": 100})
        headers = {"authorization": f"Bearer sk-{self.key or self.name}", "content-type": "application/json"}
        # Callers choose this id, so all calls here share one.
        headers["x-litellm-call-id"] = "same"
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=3 * PATIENCE)) as connection:
            connection.request("POST", f"/v1/{route}", json.dumps({"model": "large", **body, **fields}), headers)
            yield connection

    def ask(self, *arguments: str, status: int = 200, **fields: Any) -> str:
        with self.send(*arguments, **fields) as connection:
            response = connection.getresponse()
            self.headers = response.headers
            return read(response, status)

    def await_calls(self, count: int) -> None:
        def check() -> None:
            assert self.models.calls == count

        eventually(check)

    def assert_charged(self, tokens: Mapping[tuple[str, str], int] | None = None) -> None:
        """Waits until nothing is held, and `tokens` are charged: by default those that the model server counted."""
        expected = dict.fromkeys((*RESOURCES, "cost_usd"), Decimal(0))
        for (model, resource), count in (self.models.tokens if tokens is None else tokens).items():
            expected[resource] += count
            expected["cost_usd"] += count * Decimal(PER_MILLION[model][RESOURCES.index(resource)]) / 10**6

        def check() -> None:
            usage = {resource: self.admin.usage(self.scope, resource) for resource in expected}
            assert {resource: (u.used, u.held) for resource, u in usage.items()} == {
                resource: (amount, 0) for resource, amount in expected.items()
            }

        eventually(check)


def form_part(name: str, value: str | bytes) -> bytes:
    file, content = ('; filename="input.jsonl"', value) if isinstance(value, bytes) else ("", value.encode())
    return f'--part\r\ncontent-disposition: form-data; name="{name}"{file}\r\n\r\n'.encode() + content + b"\r\n"


def read(response: HTTPResponse, status: int = 200) -> str:
    text = response.read().decode()
    assert response.status == status, text
    return text if status == 200 or not text.startswith('{"error"') else json.loads(text)["error"]["message"]


@pytest.fixture(scope="session")
def models() -> Iterator[ModelServer]:
    with ModelServer() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="session")
def spool(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("spool")


@pytest.fixture(scope="session")
def proxy_directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("litellm")


@pytest.fixture(scope="session")
def proxy(cluster: Any, models: ModelServer, spool: Path, proxy_directory: Path) -> Iterator[int]:
    cluster.execute("quota llm cost_usd 100000")
    environment = cluster.environment | {"QUORATE_TOKEN": cluster.execute("gateway llm")["token"]}
    environment |= {"QUORATE_LITELLM_LABELS": "key,customer,session", "QUORATE_LITELLM_FALLBACK": "true"}
    environment["QUORATE_LITELLM_SPOOL"] = str(spool)
    with start_proxy(proxy_directory, models.url, environment) as port:
        yield port


@pytest.fixture
def user(proxy: int, cluster: Any, client: Client, models: ModelServer) -> Iterator[User]:
    """Has one dollar."""
    models.reset()
    user = User(uuid.uuid4().hex, proxy, cluster, client, models)
    user.create()
    yield user
    models.proceed.set()
