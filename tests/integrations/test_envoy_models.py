"""The tokens of model calls, through a real Envoy."""

import json
import uuid
from collections.abc import Iterator
from contextlib import closing, suppress
from http.client import HTTPConnection, IncompleteRead
from typing import Any

import pytest
from envoy import RULES, Envoy, Reply, budget, start_envoy, used
from harness import PATIENCE, eventually
from nodes import Nodes, free_address, start_nodes


@pytest.fixture(scope="module")
def ledger(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    with start_nodes(tmp_path_factory.mktemp("models"), config=RULES) as nodes:
        nodes.run("scope", "create", "api")
        nodes.run("resource", "register", "llm_tokens", "--unit", "token", "--kind", "budget")
        yield nodes


@pytest.fixture(scope="module")
def envoy(ledger: Nodes) -> Iterator[Envoy]:
    with start_envoy(ledger) as started:
        yield started


class Tenant:
    """A new scope that calls models."""

    def __init__(self, nodes: Nodes, envoy: Envoy, calls: int = 9) -> None:
        self.nodes, self.envoy, self.name = nodes, envoy, uuid.uuid4().hex
        budget(nodes, f"api/{self.name}", str(calls))
        nodes.run("quota", "set", f"api/{self.name}", "llm_tokens", "100000")

    def call(self, target: str, request: Any, reply: Reply) -> tuple[int, bytes]:
        """Hangs up once it has read all of a reply that hangs."""
        self.envoy.backend.reply = reply
        method, path = target.split()
        headers = {"x-tenant": self.name, "content-type": "application/json", "accept-encoding": "gzip, br"}
        # Envoy must not let a caller cut a call short.
        headers["x-envoy-upstream-rq-timeout-ms"] = "1"
        with closing(HTTPConnection(self.envoy.address, timeout=PATIENCE)) as connection:
            connection.request(method, f"/llm/v1/{path}", request and json.dumps(request), headers)
            with connection.getresponse() as response:
                return response.status, response.read(len(reply.encode()) if reply.ending == "hang" else None)

    def paid(self, tokens: int) -> None:
        assert used(self.nodes, f"api/{self.name}", "llm_tokens") == tokens


CHAT, RESPONSES, MESSAGES = "POST chat/completions", "POST responses", "POST messages"
PROMPT = {"messages": [{"role": "user", "content": "word" * 2000}]}
STREAM = PROMPT | {"stream": True}
WITH_USAGE = STREAM | {"stream_options": {"include_usage": True}}
LARGE = "QUJD" * 750_000
CHAT_USAGE = {"choices": [], "usage": {"prompt_tokens": 30_000, "completion_tokens": 2000, "total_tokens": 32_000}}
CHAT_DELTA = {"choices": [{"delta": {"content": 'a "b' * 10}}], "usage": None}
RESPONSE = {"error": None, "usage": {"input_tokens": 70, "output_tokens": 7, "total_tokens": 77}}
CREATED = {"type": "response.created", "response": {"error": None, "usage": None}}
TEXT_DELTA = {"type": "response.output_text.delta", "delta": "word" * 10}
INPUT = {"input_tokens": 5, "cache_creation_input_tokens": 40, "cache_read_input_tokens": 300}
START = {"type": "message_start", "message": {"usage": INPUT | {"output_tokens": 1}}}
BLOCK_DELTA = {"type": "content_block_delta", "delta": {"type": "text_delta", "text": "word" * 10}}
ERROR = {"error": {"message": "Overloaded"}}


def by_size(request: Any) -> int:
    return (len(json.dumps(request)) + 3) // 4


def message_stream(**usage: int | None) -> Reply:
    return Reply([START, BLOCK_DELTA, {"type": "message_delta", "usage": usage}, {"type": "message_stop"}])


def attached(data: str) -> dict[str, Any]:
    return PROMPT | {"file_data": f"data:application/pdf{data}"}


CALLS: dict[str, tuple[str, Any, Reply, int]] = {
    "chat": (CHAT, PROMPT, Reply(CHAT_USAGE), 32_000),
    "chat stream": (CHAT, WITH_USAGE, Reply([CHAT_DELTA, CHAT_USAGE, "[DONE]"]), 32_000),
    "response": (RESPONSES, PROMPT | {"background": False}, Reply(RESPONSE), 77),
    "response stream": (RESPONSES, STREAM, Reply([CREATED, TEXT_DELTA, {"response": RESPONSE}]), 77),
    "message": (MESSAGES, PROMPT, Reply({"usage": INPUT | {"output_tokens": 2000}}), 2345),
    "message stream": (MESSAGES, STREAM, message_stream(output_tokens=2000, input_tokens=None), 2345),
    "cumulative usage": (MESSAGES, STREAM, message_stream(output_tokens=2000, **INPUT | {"input_tokens": 9}), 2349),
    "large bodies": (RESPONSES, attached(LARGE), Reply({"output": LARGE} | RESPONSE), 77),
    "large response": (RESPONSES, PROMPT, Reply({"output": LARGE} | RESPONSE), 77),
    "large event": (RESPONSES, STREAM, Reply([{"response": {"output": LARGE[:1_200_000]} | RESPONSE}]), 77),
    "header and body": (CHAT, PROMPT, Reply(CHAT_USAGE, headers={"x-tokens-used": "12"}), 12),
    "header and stream": (CHAT, WITH_USAGE, Reply([CHAT_USAGE], headers={"x-tokens-used": "12"}), 12),
    "bad header": (CHAT, PROMPT, Reply(CHAT_USAGE, headers={"x-tokens-used": "-1"}), 32_000),
    "usage in the request": (CHAT, PROMPT | RESPONSE, Reply({}), by_size(PROMPT | RESPONSE)),
    "usage of zero": (CHAT, PROMPT, Reply({"usage": {"total_tokens": 0}}), by_size(PROMPT)),
    "stream without usage": (CHAT, WITH_USAGE, Reply([CHAT_DELTA] * 3), by_size(WITH_USAGE) + 30),
    "chat hang-up": (CHAT, WITH_USAGE, Reply([CHAT_DELTA] * 3, ending="hang"), by_size(WITH_USAGE) + 30),
    "response hang-up": (RESPONSES, STREAM, Reply([CREATED, TEXT_DELTA], ending="hang"), by_size(STREAM) + 10),
    "early hang-up": (RESPONSES, STREAM, Reply([CREATED], ending="hang"), by_size(STREAM)),
    "message hang-up": (MESSAGES, STREAM, Reply([START, BLOCK_DELTA], ending="hang"), 355),
    "hang-up after usage": (CHAT, WITH_USAGE, Reply([CHAT_USAGE], ending="hang"), 32_000),
    "rejected": (CHAT, PROMPT, Reply(ERROR, 429), 0),
    "failed": (CHAT, PROMPT, Reply(ERROR, 500), 0),
    "failed with usage": (RESPONSES, PROMPT, Reply(RESPONSE, 500), 77),
    "failed before a token": (MESSAGES, STREAM, Reply([START, ERROR]), 0),
    "failed response": (RESPONSES, STREAM, Reply([CREATED, {"response": ERROR}]), 0),
    "failed after a token": (MESSAGES, STREAM, Reply([START, BLOCK_DELTA, ERROR]), 355),
    "timeout with a file": (CHAT, attached(f";base64,{LARGE}"), Reply(ERROR, 504), by_size(attached(""))),
    "timeout with much text": (CHAT, attached(LARGE), Reply(ERROR, 504), 200_000),
    "stored response": ("GET responses/resp_1", None, Reply(RESPONSE), 0),
    "stored stream": ("GET responses/resp_1?stream=true", None, Reply([{"response": RESPONSE}]), 0),
    "updated completion": (f"{CHAT}/chatcmpl-1", {"metadata": {}}, Reply(CHAT_USAGE), 0),
    "token count": (f"{MESSAGES}/count_tokens", PROMPT, Reply({"input_tokens": 2000}), 0),
    "free path in the query": (f"{CHAT}?/messages/count_tokens", PROMPT, Reply({}), by_size(PROMPT)),
    "prompt on a free path": ("GET chat/completions", PROMPT, Reply(CHAT_USAGE), 32_000),
    "image": ("POST images/generations", {"background": "transparent"}, Reply(RESPONSE), 77),
    "null options": (RESPONSES, {"background": None, "stream": None}, Reply(RESPONSE), 77),
    "no object": (CHAT, [1], Reply(ERROR, 400), 0),
}


@pytest.mark.parametrize("name", CALLS)
def test_a_model_call_passes_unchanged_and_pays_its_tokens(ledger: Nodes, envoy: Envoy, name: str) -> None:
    target, request, reply, tokens = CALLS[name]
    tenant = Tenant(ledger, envoy)
    assert tenant.call(target, request, reply) == (reply.status, reply.encode())
    assert json.loads(envoy.backend.received or "null") == request
    eventually(tenant.paid, tokens)


@pytest.mark.parametrize("options", [{}, {"stream_options": None}, {"stream_options": {"include_usage": False}}])
def test_a_model_stream_is_asked_for_usage_that_the_caller_does_not_see(
    ledger: Nodes, envoy: Envoy, options: dict[str, Any]
) -> None:
    tenant = Tenant(ledger, envoy)
    request = {"tools": [{"stream_options": {}}], "user": '}"stream_options":{\\', "seed": 2**63 - 1} | options | STREAM
    answer = tenant.call(f"{CHAT}?api-version=1", request, Reply([CHAT_DELTA, CHAT_USAGE, "[DONE]"]))
    assert answer == (200, Reply([CHAT_DELTA, "[DONE]"]).encode())
    assert json.loads(envoy.backend.received) == request | WITH_USAGE
    assert envoy.backend.received.count(b'"stream_options"') == 2, "no duplicate key"
    eventually(tenant.paid, 32_000)


def test_a_model_call_that_is_refused_pays_nothing_and_gets_no_refund(ledger: Nodes, envoy: Envoy) -> None:
    tenant, reply = Tenant(ledger, envoy, calls=3), Reply(CHAT_USAGE)
    calls = [(CHAT, PROMPT), (RESPONSES, {"background": True}), ("POST batches", PROMPT), ("GET models", None)]
    assert [tenant.call(target, request, reply)[0] for target, request in calls] == [200, 400, 400, 429]
    ledger.run("quota", "set", f"api/{tenant.name}", "api_calls", "4")
    tenant.call(RESPONSES, PROMPT, Reply(RESPONSE))
    eventually(tenant.paid, 32_077)


@pytest.mark.full
def test_a_model_response_beyond_the_buffer_pays_its_prompt(ledger: Nodes, envoy: Envoy) -> None:
    tenant = Tenant(ledger, envoy)
    assert tenant.call(CHAT, PROMPT, Reply({"output": "x" * 2**26}, ending="hang"))[0] == 500
    eventually(tenant.paid, by_size(PROMPT))


def test_a_model_call_that_loses_its_backend_pays_only_if_it_was_sent(ledger: Nodes, envoy: Envoy) -> None:
    def unplug(envoy: Envoy) -> None:
        [backend] = envoy.config["static_resources"]["clusters"][1]["load_assignment"]["endpoints"][0]["lb_endpoints"]
        backend["endpoint"]["address"]["socket_address"]["port_value"] = free_address(ledger.stack).split(":")[1]

    tenant = Tenant(ledger, envoy)
    with suppress(ConnectionError, IncompleteRead):
        tenant.call(CHAT, PROMPT, Reply({}, ending="reset"))
    with start_envoy(ledger, unplug) as tenant.envoy:
        assert tenant.call(CHAT, PROMPT, Reply({}))[0] == 503
        eventually(tenant.paid, by_size(PROMPT))
