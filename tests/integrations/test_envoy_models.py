"""The tokens of model calls, through a real Envoy."""

import json
import re
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection, IncompleteRead
from typing import Any

import pytest
from envoy import ESTIMATE, EVENT_STREAM, JSON, RULES, Envoy, Reply, budget, start_envoy, used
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
        nodes.run("quota", "set", f"api/{self.name}", "llm_tokens", "200000")

    def call(self, target: str, request: Any, reply: Reply) -> tuple[int, bytes]:
        """Hangs up once it has read all of a reply that hangs. A request of bytes is sent as it is."""
        self.envoy.backend.reply = reply
        method, path = target.split()
        headers = {"x-tenant": self.name, "content-type": "application/json", "accept-encoding": "gzip, br"}
        # Envoy must not let a caller cut a call short.
        headers["x-envoy-upstream-rq-timeout-ms"] = "1"
        with closing(HTTPConnection(self.envoy.address, timeout=PATIENCE)) as connection:
            body = request if isinstance(request, bytes) else request and json.dumps(request)
            connection.request(method, f"/llm/v1/{path}", body, headers)
            with connection.getresponse() as response:
                return response.status, response.read(len(reply.encode()) if reply.ending == "hang" else None)

    def paid(self, tokens: int) -> None:
        assert used(self.nodes, f"api/{self.name}", "llm_tokens") == tokens


CHAT, RESPONSES, MESSAGES = "POST chat/completions", "POST responses", "POST messages"
PROMPT = {"messages": [{"role": "user", "content": "word" * 2000}]}
STREAM = PROMPT | {"stream": True}
WITH_USAGE = STREAM | {"stream_options": {"include_usage": True}}
SHORT = WITH_USAGE | {"messages": [{"role": "user", "content": "Hello"}]}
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
    "bare attachments": (CHAT, PROMPT | {"images": [LARGE] * 2}, Reply({}), by_size(PROMPT | {"images": [""] * 2})),
    "large response": (RESPONSES, PROMPT, Reply({"output": LARGE} | RESPONSE), 77),
    "large event": (RESPONSES, STREAM, Reply([{"response": {"output": LARGE[:1_200_000]} | RESPONSE}]), 77),
    "lone surrogate in a response": (MESSAGES, PROMPT, Reply({"text": "\ud83d", "usage": RESPONSE["usage"]}), 77),
    "large number in an event": (RESPONSES, STREAM, Reply([{"response": {"tools": [2**64 - 1]} | RESPONSE}]), 77),
    "usage in the output": (RESPONSES, PROMPT, Reply({"output": [2**64 - 1, RESPONSE]}), by_size(PROMPT)),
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
    "short hang-up": (CHAT, SHORT, Reply([CHAT_DELTA], ending="hang"), by_size(SHORT) + 10),
    "short stream without usage": (CHAT, SHORT, Reply([CHAT_DELTA]), ESTIMATE),
    "short call without usage": ("POST audio/speech", {"input": "Hello"}, Reply({}), ESTIMATE),
    "escaped text": (CHAT, {"system": "語" * 4000}, Reply({}), by_size({"system": "abc" * 4000})),
    "hang-up after usage": (CHAT, WITH_USAGE, Reply([CHAT_USAGE], ending="hang"), 32_000),
    "rejected": (CHAT, PROMPT, Reply(ERROR, 429), 0),
    "failed": (CHAT, PROMPT, Reply(ERROR, 500), 0),
    "failed by a timeout": (CHAT, PROMPT, Reply(ERROR, 504), 0),
    "failed with usage": (RESPONSES, PROMPT, Reply(RESPONSE, 500), 77),
    "failed before a token": (MESSAGES, STREAM, Reply([START, ERROR]), 0),
    "failed response": (RESPONSES, STREAM, Reply([CREATED, {"response": ERROR}]), 0),
    "failed after a token": (MESSAGES, STREAM, Reply([START, BLOCK_DELTA, ERROR]), 355),
    "timeout with a file": (CHAT, attached(f";base64,{LARGE}"), Reply(ERROR, 408), by_size(attached(""))),
    "timeout with much text": (CHAT, attached(LARGE), Reply(ERROR, 408), 200_000),
    "stored response": ("GET responses/resp_1", None, Reply(RESPONSE), 0),
    "stored stream": ("GET responses/resp_1?stream=true", None, Reply([{"response": RESPONSE}]), 0),
    "updated completion": (f"{CHAT}/chatcmpl-1", {"metadata": {}}, Reply(CHAT_USAGE), 0),
    "token count": (f"{MESSAGES}/count_tokens", PROMPT, Reply({"input_tokens": 2000}), 0),
    "free path with usage": (f"{MESSAGES}/count_tokens", PROMPT, Reply(RESPONSE), 77),
    "free path in the query": (f"{CHAT}?/messages/count_tokens", PROMPT, Reply({}), by_size(PROMPT)),
    "prompt on a free path": ("GET chat/completions", PROMPT, Reply(CHAT_USAGE), 32_000),
    "image": ("POST images/generations", {"background": "transparent"}, Reply(RESPONSE), 77),
    "null options": (RESPONSES, {"background": None, "stream": None}, Reply(RESPONSE), 77),
    "no object": (CHAT, [1], Reply(ERROR, 400), 0),
    "nested options": (CHAT, {"a": [{"stream": True}], "b": {"background": True}, "c": "stream"}, Reply(RESPONSE), 77),
}

GEMINI, BEDROCK = "POST models/gemini-2.5-pro", "POST model/us.amazon.nova-pro-v1%3A0"
GENERATE, ARRAY = f"{GEMINI}:generateContent", f"{GEMINI}:streamGenerateContent"
EVENTS = f"{ARRAY}?alt=sse"
CONVERSE, INVOKE = f"{BEDROCK}/converse", f"{BEDROCK}/invoke"
CONVERSE_STREAM, INVOKE_STREAM = f"{CONVERSE}-stream", f"{INVOKE}-with-response-stream"


def candidate(part: dict[str, Any] | None = None, **counts: int) -> dict[str, Any]:
    usage = {f"{name}TokenCount": count for name, count in counts.items()} | {"trafficType": "ON_DEMAND"}
    return {"candidates": [{"content": {"parts": [part or {"text": 'a "b' * 10}]}}], "usageMetadata": usage}


def array(*events: Any, **more: Any) -> Reply:
    return Reply(list(events), stream=JSON, **more)


def messages(*events: tuple[str, Any], **more: Any) -> Reply:
    return Reply(list(events), stream=EVENT_STREAM, **more)


def chunks(*events: Any, **more: Any) -> Reply:
    return messages(*(("chunk", event) for event in events), **more)


def counted(body: dict[str, Any], **counts: int | str) -> Reply:
    headers = {f"x-amzn-bedrock-{name.replace('_', '-')}-token-count": str(count) for name, count in counts.items()}
    return Reply(body, headers=headers)


def metrics(**counts: int) -> dict[str, Any]:
    return {"amazon-bedrock-invocationMetrics": {f"{name}TokenCount": count for name, count in counts.items()}}


def with_media(data: str) -> dict[str, Any]:
    return PROMPT | {"inlineData": {"data": data.replace("D", "-").replace("J", "_")}, "source": {"bytes": data}}


# Gemini's prompt includes the cache.
GENERATED = candidate(prompt=25_000, cachedContent=20_000, toolUsePrompt=4000, thoughts=1000, candidates=2000)
GENERATED["usageMetadata"]["totalTokenCount"] = 32_000
BEGUN, RUNNING = candidate(prompt=300, total=300), candidate(prompt=300, thoughts=50, candidates=7, total=357)
FALSE_USAGE = candidate({"functionCall": {"args": {"totalTokenCount": 99_999, "error": {"code": 1}}}})
UNAVAILABLE = {"error": {"code": 503, "message": "Overloaded", "status": "UNAVAILABLE"}}
PREDICTION = {"embeddings": {"statistics": {"truncated": False, "token_count": 16_000}, "values": [0.1] * 99}}
CACHE = {"name": "cachedContents/c1", "usageMetadata": {"totalTokenCount": 32_000}}
# Bedrock's input excludes the cache.
CONVERSED = {"usage": {"inputTokens": 5000, "outputTokens": 2000, "totalTokens": 32_000}}
CONVERSED["usage"] |= {"cacheReadInputTokens": 21_000, "cacheWriteInputTokens": 4000}
OPENED, THROTTLED = ("messageStart", {"role": "assistant"}), ("throttlingException", {"message": "Too many requests"})
SAID = ("contentBlockDelta", {"contentBlockIndex": 0, "delta": {"text": 'a "b' * 10}})
TOOL_INPUT = ("contentBlockDelta", {"contentBlockIndex": 1, "delta": {"toolUse": {"input": "word" * 10}}})
LLAMA, TITAN = {"generation": "word" * 10}, {"outputText": "word" * 10}
METRICS = metrics(input=5, output=2000, cacheWriteInput=40, cacheReadInput=300)
NO_MEDIA: dict[str, Any] = {"inlineData": {}, "source": {}}
SIZE = by_size(PROMPT)

CALLS |= {
    "gemini": (GENERATE, PROMPT, Reply(GENERATED), 32_000),
    "gemini events": (EVENTS, PROMPT, Reply([BEGUN, RUNNING, GENERATED], newline="\r\n"), 32_000),
    "gemini array": (ARRAY, PROMPT, array(BEGUN, RUNNING, GENERATED), 32_000),
    "gemini embedding": (f"{GEMINI}:embedContent", PROMPT, Reply({"usageMetadata": {"promptTokenCount": 258}}), 258),
    "gemini array hang-up": (ARRAY, PROMPT, array(candidate(), candidate(), ending="hang"), SIZE + 20),
    "gemini token count": (f"{GEMINI}:countTokens", PROMPT, Reply({"totalTokens": 2000}), 0),
    "bedrock": (CONVERSE, PROMPT, Reply(CONVERSED), 32_000),
    "bedrock stream": (CONVERSE_STREAM, PROMPT, messages(OPENED, SAID, ("metadata", CONVERSED)), 32_000),
    "bedrock headers": (INVOKE, PROMPT, counted(LLAMA, input=30_000, output=2000), 32_000),
    "bedrock chunks": (INVOKE_STREAM, PROMPT, chunks(LLAMA, METRICS), 2345),
    "bedrock chunks hang-up": (INVOKE_STREAM, PROMPT, chunks(START, BLOCK_DELTA, ending="hang"), 355),
    "bedrock exception": (CONVERSE_STREAM, PROMPT, messages(OPENED, THROTTLED), 0),
    "bedrock token count": (f"{BEDROCK}/count-tokens", PROMPT, Reply({"inputTokens": 2000}), 0),
}
RARE_CALLS: dict[str, tuple[str, Any, Reply, int]] = {
    "gemini escaped array": (ARRAY.replace(":", "%3A"), PROMPT, array(BEGUN, GENERATED), 32_000),
    "gemini array in the query": (f"{GENERATE}?:streamGenerateContent", PROMPT, Reply(GENERATED), 32_000),
    "gemini large array": (ARRAY, PROMPT, array(candidate({"inlineData": {"data": LARGE}}), GENERATED), 32_000),
    "gemini usage in a tool call": (ARRAY, PROMPT, array(FALSE_USAGE, GENERATED), 32_000),
    "gemini usage in the text": (ARRAY, PROMPT, array(candidate({"text": '"totalTokenCount": 1,'})), SIZE + 6),
    "gemini hang-up": (EVENTS, PROMPT, Reply([candidate()] * 2, ending="hang"), SIZE + 20),
    "gemini hang-up after the prompt's count": (EVENTS, PROMPT, Reply([BEGUN] * 2, ending="hang"), 320),
    "gemini array hang-up after the prompt's count": (ARRAY, PROMPT, array(BEGUN, BEGUN, ending="hang"), 320),
    "gemini hang-up after usage": (EVENTS, PROMPT, Reply([BEGUN, RUNNING], ending="hang"), 357),
    "gemini rejected": (ARRAY, PROMPT, array(UNAVAILABLE, status=503), 0),
    "gemini failed before a token": (ARRAY, PROMPT, array(UNAVAILABLE), 0),
    "gemini failed after a token": (ARRAY, PROMPT, array(candidate(), UNAVAILABLE), SIZE + 10),
    "gemini failed events": (EVENTS, PROMPT, Reply([candidate(), UNAVAILABLE]), SIZE + 10),
    "gemini new cache": ("POST cachedContents", PROMPT, Reply(CACHE), 32_000),
    "gemini stored cache": ("GET cachedContents/c1", None, Reply(CACHE), 0),
    "gemini extended cache": ("PATCH cachedContents/c1", {"ttl": "60s"}, Reply(CACHE), 0),
    "vertex embeddings": (f"{GEMINI}:predict", PROMPT, Reply({"predictions": [PREDICTION] * 2}), 32_000),
    "vertex token count": ("POST models/count-tokens:rawPredict", PROMPT, Reply({"input_tokens": 2000}), 0),
    "vertex token list": (f"{GEMINI}:computeTokens", PROMPT, Reply({"tokensInfo": []}), 0),
    "bedrock cache headers": (
        INVOKE,
        PROMPT,
        counted({}, input=5, output=2000, cache_write_input=40, cache_read_input=300),
        2345,
    ),
    "bedrock headers and body": (INVOKE, PROMPT, counted(CONVERSED, input=5000, output=2000), 32_000),
    "bedrock claude": (INVOKE, PROMPT, counted({"usage": INPUT | {"output_tokens": 9}}, input=5, output=9), 354),
    "bedrock embedding": (INVOKE, PROMPT, counted({"embedding": [0.1], "inputTextTokenCount": 258}, input=258), 258),
    "bedrock bad headers": (INVOKE, PROMPT, counted(LLAMA, input=10**12, output=-1), SIZE),
    "bedrock hang-up": (CONVERSE_STREAM, PROMPT, messages(OPENED, SAID, TOOL_INPUT, ending="hang"), SIZE + 20),
    "bedrock other chunks hang-up": (INVOKE_STREAM, PROMPT, chunks(LLAMA, TITAN, ending="hang"), SIZE + 20),
    "bedrock failed after a token": (CONVERSE_STREAM, PROMPT, messages(OPENED, SAID, THROTTLED), SIZE + 10),
    "bedrock timeout with media": (CONVERSE, with_media(LARGE), Reply({}, 408), by_size(PROMPT | NO_MEDIA)),
}


@pytest.mark.parametrize("name", [*CALLS, *RARE_CALLS])
def test_a_model_call_passes_unchanged_and_pays_its_tokens(ledger: Nodes, envoy: Envoy, name: str) -> None:
    target, request, reply, tokens = (CALLS | RARE_CALLS)[name]
    tenant = Tenant(ledger, envoy)
    assert tenant.call(target, request, reply) == (reply.status, reply.encode())
    assert json.loads(envoy.backend.received or "null") == request
    eventually(tenant.paid, tokens)


def test_only_a_successful_answer_without_usage_is_logged(ledger: Nodes) -> None:
    def logged() -> None:
        assert re.findall(r"\[warning\].* No usage in the answer to (.*)", envoy.log.read_text()) == [
            f"/llm/v1/models/a%0Ab:embedContent: charged {ESTIMATE} tokens",
            f"/llm/v1/chat/completions: charged {by_size(WITH_USAGE) + 30} tokens",
            f"/llm/v1/models/gemini-2.5-pro:streamGenerateContent: charged {SIZE + 10} tokens",
            f"/llm/v1/model/us.amazon.nova-pro-v1%3A0/converse-stream: charged {SIZE + 10} tokens",
        ]

    quiet = ["chat", "message stream", "header and body", "rejected", "failed after a token", "timeout with a file"]
    quiet += ["stored response", "token count", "gemini token count", "bedrock token count", "gemini embedding"]
    quiet += ["gemini array", "bedrock headers", "bedrock stream", "bedrock exception"]
    with start_envoy(ledger) as envoy:
        tenant = Tenant(ledger, envoy, calls=99)
        ledger.run("quota", "set", f"api/{tenant.name}", "llm_tokens", "1000000")
        for name in quiet:
            assert tenant.call(*CALLS[name][:3])[0] == CALLS[name][2].status
        tenant.call(ARRAY, PROMPT, array(candidate(), UNAVAILABLE))
        tenant.call("POST models/a%0Ab:embedContent?key=secret", {"text": "secret"}, Reply({"embedding": {}}))
        tenant.call(*CALLS["stream without usage"][:3])
        tenant.call(ARRAY, PROMPT, array(candidate()))
        tenant.call(CONVERSE_STREAM, PROMPT, messages(OPENED, SAID))
        eventually(logged)
        assert not re.search(r"secret|wordword|\[error\]", envoy.log.read_text())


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


@pytest.mark.parametrize(
    "fields",
    [
        r'"user": "\ud83d"',
        '"seed": 18446744073709551615',
        '"top_p": NaN',
        '"stream": false, "stream_options": { }',
        r'"stream_options": {}, "stream_\u006fptions": {"include_usage": false}',
        '"stream_options": {"include_obfuscation": false}',
        '"stream_options": {"include_usage": null , "include_obfuscation": false}',
    ],
)
def test_the_options_of_a_model_call_are_read_as_a_backend_reads_them(ledger: Nodes, envoy: Envoy, fields: str) -> None:
    tenant, body = Tenant(ledger, envoy), f'{{{fields}, "stream" : true }}\n'.encode()
    assert tenant.call(CHAT, body, Reply([CHAT_DELTA, CHAT_USAGE])) == (200, Reply([CHAT_DELTA]).encode())
    expected = json.loads(body, parse_constant=str)
    expected.setdefault("stream_options", {})["include_usage"] = True
    assert json.loads(envoy.backend.received, parse_constant=str) == expected
    eventually(tenant.paid, 32_000)
    for value, status in [("true", 400), ("false", 200)]:
        assert tenant.call(RESPONSES, f'{{{fields}, "background": {value}}}'.encode(), Reply(RESPONSE))[0] == status


@pytest.mark.parametrize("body", [b'{"stream": true, "user": "', b'}"stream": true}', b"{" * 300_000], ids=len)
def test_a_model_call_that_is_no_json_is_left_to_the_backend(ledger: Nodes, envoy: Envoy, body: bytes) -> None:
    tenant = Tenant(ledger, envoy)
    assert tenant.call(CHAT, body, Reply(RESPONSE, 400))[0] == 400
    assert envoy.backend.received == body
    eventually(tenant.paid, 77)


def test_running_model_calls_count_with_their_prompts(ledger: Nodes, envoy: Envoy) -> None:
    tenant, request = Tenant(ledger, envoy), {"prompt": "word" * 60_000}
    envoy.backend.reply = Reply([CREATED], ending="hang")
    with ExitStack() as stack:
        statuses = []
        for _ in range(5):
            connection = stack.enter_context(closing(HTTPConnection(envoy.address, timeout=PATIENCE)))
            connection.request("POST", "/llm/v1/completions", json.dumps(request), {"x-tenant": tenant.name})
            statuses.append(stack.enter_context(connection.getresponse()).status)
        assert statuses == [200, 200, 200, 429, 429]
        tenant.paid(3 * by_size(request))
    assert tenant.call(CHAT, PROMPT, Reply(RESPONSE))[0] == 200
    eventually(tenant.paid, 3 * by_size(request) + 77)


def test_a_spent_budget_refuses_no_free_call(ledger: Nodes, envoy: Envoy) -> None:
    tenant = Tenant(ledger, envoy, calls=3)
    tenant.call(CHAT, PROMPT, Reply({}, headers={"x-tokens-used": "200000"}))
    eventually(tenant.paid, 200_000)
    calls = [(CHAT, SHORT), ("GET models", None), (f"{MESSAGES}/count_tokens", PROMPT), ("GET models", None)]
    assert [tenant.call(target, request, Reply({}))[0] for target, request in calls] == [429, 200, 200, 429]
    tenant.paid(200_000)
    budget(ledger, "api/anonymous", "9")
    assert envoy.ask(None, "/llm/v1/models") == "NO_RULE"


def test_short_model_calls_take_only_their_prompts_from_a_rate(ledger: Nodes, envoy: Envoy) -> None:
    tenant = Tenant(ledger, envoy)
    ledger.run("quota", "set", f"api/{tenant.name}", "llm_tokens", "unlimited", "--rate", f"{3 * by_size(SHORT)}/24h")
    reply = Reply({"usage": {"total_tokens": by_size(SHORT)}})
    assert [tenant.call(CHAT, SHORT, reply)[0] for _ in range(4)] == [200, 200, 200, 429]


def test_the_script_also_meters_behind_a_fixed_estimate(ledger: Nodes) -> None:
    def fix(envoy: Envoy) -> None:
        envoy.filters[:] = (it for it in envoy.filters if it["name"] != "prompt")
        envoy.routes[1]["metadata"] = {"filter_metadata": {"tokens": {"estimate": str(ESTIMATE)}}}
        limits = envoy.routes[1]["typed_per_filter_config"]["envoy.filters.http.ratelimit"]["rate_limits"]
        limits[1]["hits_addend"] = {"number": ESTIMATE}
        limits[-1]["actions"][-1] = {"generic_key": {"descriptor_key": "estimate", "descriptor_value": str(ESTIMATE)}}

    with start_envoy(ledger, fix) as envoy:
        tenant = Tenant(ledger, envoy)
        for name in ["stored response", "early hang-up", "chat stream"]:
            tenant.call(*CALLS[name][:3])
        eventually(tenant.paid, by_size(STREAM) + 32_000)


def test_a_model_call_that_is_refused_pays_nothing_and_gets_no_refund(ledger: Nodes, envoy: Envoy) -> None:
    tenant, reply = Tenant(ledger, envoy, calls=3), Reply(CHAT_USAGE)
    calls = [(CHAT, PROMPT), (RESPONSES, {"background": True}), ("POST batches", PROMPT), ("GET models", None)]
    assert [tenant.call(target, request, reply)[0] for target, request in calls] == [200, 400, 400, 429]
    ledger.run("quota", "set", f"api/{tenant.name}", "api_calls", "4")
    tenant.call(RESPONSES, PROMPT, Reply(RESPONSE))
    eventually(tenant.paid, 32_077)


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
