"""Under a markup, every call costs what LiteLLM's calculator logs for it from its own price file."""

import json
import re
from dataclasses import replace
from decimal import Decimal
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from litellm_proxy import eventually, start_proxy
from litellm_user import CHAT, RESOURCES, User, full
from model_server import Json, chat, responses

from quorate import rpc, v1

pytestmark = full
CLAUDE, GEMINI = "claude-sonnet-4-5", "gemini-2.5-pro"
HOUR = {"cache_creation_input_tokens": 5000, "cache_creation": {"ephemeral_1h_input_tokens": 5000}}
# The model, its usage, and fields of both the request and the answer.
SHAPES = {
    "cache read": ("gpt-4o", {"prompt_tokens_details": {"cached_tokens": 4}}, {}),
    "priority": ("gpt-4o", {}, {"service_tier": "priority"}),
    "flex": ("gpt-5", {}, {"service_tier": "flex"}),
    "reasoning": ("gpt-5", {"completion_tokens": 90, "completion_tokens_details": {"reasoning_tokens": 87}}, {}),
    "long context": ("gpt-5.4", {"prompt_tokens": 300_000}, {}),
    "audio": ("gpt-audio", {"completion_tokens_details": {"audio_tokens": 2, "text_tokens": 1}}, {}),
    "cache write": (CLAUDE, {"cache_creation_input_tokens": 5000}, {}),
    "cache write for an hour": (CLAUDE, HOUR, {}),
    "web search": (CLAUDE, {"server_tool_use": {"web_search_requests": 3}}, {}),
    "thoughts": (GEMINI, {"promptTokenCount": 250_000, "thoughtsTokenCount": 50, "totalTokenCount": 250_053}, {}),
    "bedrock": ("bedrock", {"cacheReadInputTokens": 700, "cacheWriteInputTokens": 300}, {}),
    "bridged": ("bridged", {}, {}),
    **{model: (model, {}, {}) for model in ("azure", "fine-tune", "own-price", "mistral-large-latest")},
}
TOKENS = {"input_tokens": 10, "output_tokens": 1000, "total_tokens": 1010}
IMAGE = {"created": 1, "data": [{"b64_json": "AA=="}]}
IMAGE["usage"] = TOKENS | {"input_tokens_details": {"text_tokens": 10, "image_tokens": 0}}
HEARD = TOKENS | {"type": "tokens", "input_token_details": {"text_tokens": 0, "audio_tokens": 10}}
VIDEO = {"id": "video_1", "object": "video", "status": "queued", "model": "sora-2", "seconds": "4"}
RANKS = {"id": "r", "results": [{"index": 0, "relevance_score": 1}], "meta": {"billed_units": {"search_units": 2}}}
PAGES = {"pages": [], "model": "mistral-ocr-latest", "usage_info": {"pages_processed": 3}}
PDF = {"type": "document_url", "document_url": "data:application/pdf;base64,AAAA"}
CONTENTS = {"contents": [{"role": "user", "parts": [{"text": "hello"}]}]}
INTERACTION = {"id": "i", "status": "completed", "usage": {"total_input_tokens": 9, "total_output_tokens": 3}}
# The path, the request, and the provider's answer.
KINDS = [
    ("/v1/embeddings", {"model": "text-embedding-3-small", "input": "hello"}, None),
    ("/v1/responses/compact", {"model": "gpt-4o", "input": "hello"}, None),
    (f"/v1beta/models/{GEMINI}:generateContent", CONTENTS, None),
    (f"/v1beta/models/{GEMINI}:streamGenerateContent?alt=sse", CONTENTS, None),
    ("/v1beta/models/gpt-4o:generateContent", CONTENTS, None),
    ("/v1beta/models/own-price:generateContent", CONTENTS, None),
    ("/v1beta/models/gpt-4o:streamGenerateContent?alt=sse", CONTENTS, None),
    ("/v1beta/interactions", {"model": GEMINI, "input": "hello"}, INTERACTION),
    ("/v1/images/generations", {"model": "gpt-image-1", "prompt": "a cat"}, IMAGE),
    ("/v1/images/generations", {"model": "gpt-image-1", "prompt": "a cat", "stream": True}, IMAGE),
    ("/v1/images/edits", {"model": "gpt-image-1", "prompt": "a cat", "image": b"png", "n": "1"}, IMAGE),
    ("/v1/audio/speech", {"model": "tts-1", "input": "hello", "voice": "alloy"}, b"sound"),
    ("/v1/audio/speech", {"model": "tts-1", "input": "hello", "voice": "alloy", "stream": True}, b"sound"),
    ("/v1/audio/transcriptions", {"model": "whisper-1", "file": b"sound"}, {"text": "hello", "duration": 30}),
    ("/v1/audio/transcriptions", {"model": "gpt-4o-transcribe", "file": b"sound"}, {"text": "hello", "usage": HEARD}),
    ("/v1/videos", {"model": "sora-2", "prompt": "a cat", "seconds": "4"}, VIDEO),
    ("/v1/rerank", {"model": "rerank-v3.5", "query": "cat", "documents": ["a cat"]}, RANKS),
    ("/v1/ocr", {"model": "mistral-ocr-latest", "document": PDF}, PAGES),
    ("/v1/search/tavily", {"query": "cat"}, {"results": []}),
]


@pytest.fixture(autouse=True)
def markup(user: User) -> None:
    user.markup()


def assert_costs_as_logged(user: User) -> None:
    def logged() -> float:
        cost = sum(json.loads(user.request("GET", f"/costs/{user.name}")))
        assert cost > 0
        return cost

    assert float(user.spent()) == pytest.approx(eventually(logged), abs=1e-9)
    [charge] = user.charges()
    assert charge.receipt.basis != v1.BASIS_ESTIMATED


@pytest.mark.parametrize(
    ("shape", "route", "stream"),
    [
        (shape, route, stream)
        for shape in SHAPES
        for route in (CHAT, "responses", "messages")
        for stream in (False, True)
        # The model server has only these APIs of theirs.
        if (shape != "bedrock" or (route != "messages" and not stream)) and (shape != "azure" or route == CHAT)
    ],
)
def test_each_shape_of_usage(user: User, shape: str, route: str, stream: bool) -> None:
    model, usage, user.models.fields = SHAPES[shape]
    if route != CHAT and model.startswith("gpt"):
        usage = json.loads(json.dumps(usage).replace("prompt_", "input_").replace("completion_", "output_"))
    user.models.usage = usage
    user.ask("plain", route, model=model, stream=stream, **user.models.fields)
    assert_costs_as_logged(user)


@pytest.mark.parametrize(("path", "body", "answer"), KINDS)
def test_each_kind_of_call(user: User, path: str, body: Json, answer: Any) -> None:
    user.models.answers = {"": answer}
    user.request("POST", path, body)
    assert_costs_as_logged(user)
    user.limit("cost_usd", "0")
    assert "quota exceeded" in user.request("POST", path, body, 429)
    assert user.models.calls == 1


@pytest.mark.parametrize("stream", [False, True])
def test_a_translated_interaction_is_charged_once(user: User, stream: bool) -> None:
    user.request("POST", "/v1beta/interactions", {"model": "gpt-4o", "input": "hello", "stream": stream})
    assert user.spent() == Decimal("0.0000525")


def test_a_logger_that_hangs_changes_no_bill(user: User, tmp_path: Path) -> None:
    hung = replace(user, name=f"hung-{user.name}")
    hung.create()
    hung.markup()
    hung.limit("cost_usd", "100")
    usage = {"cache_read_input_tokens": 100_000, "cache_creation_input_tokens": 5000, "output_tokens": 2000}
    prompt = {"system": [{"type": "text", "text": "word" * 100_000, "cache_control": {"type": "ephemeral"}}]}
    # The first call occupies LiteLLM's only logging task for good.
    environment = {"LOGGING_WORKER_CONCURRENCY": "1", "LOGGING_WORKER_MAX_TIME_PER_COROUTINE": "3600"}
    with start_proxy(tmp_path, user.models.url, user.cluster.environment | environment) as hung.port:
        for route, model in product(("messages", CHAT, "responses"), (CLAUDE, "gpt-5")):
            user.models.usage = usage if model == CLAUDE else {}
            before = hung.spent(), user.spent()
            for caller, stream in ((hung, False), (hung, True), (user, True)):
                caller.ask("plain", route, model=model, stream=stream, **(prompt if route == "messages" else {}))
            assert hung.spent() - before[0] == 2 * (user.spent() - before[1])
        assert v1.BASIS_ESTIMATED not in [charge.receipt.basis for charge in hung.charges()]


def test_the_markup_is_added(user: User) -> None:
    user.markup("10%")
    user.ask(model="gpt-4o", stream=True)
    assert user.spent() == Decimal("0.00005775")


def test_only_a_price_of_zero_is_free(user: User) -> None:
    assert "has no price" in user.ask(model="unpriced", status=403)
    for resource in RESOURCES:
        user.admin.call(rpc.Quotas.SetPrice, v1.SetPriceRequest(scope=user.scope, resource=resource, amount="optional"))
    assert "has no price" in user.ask(model="unpriced", status=403)
    user.ask(model="free")
    user.models.answers = {"/moderations": {"id": "m", "model": "omni-moderation-latest", "results": []}}
    user.request("POST", "/v1/moderations", {"model": "omni-moderation-latest", "input": "hello"})
    user.request("POST", "/v1/moderations", {"input": "hello"})
    assert user.spent() == 0
    user.ask("silent", model="gpt-4o")
    assert user.spent() == Decimal("0.00004")


def test_a_model_that_only_the_ledger_prices_pays_that_price(user: User) -> None:
    user.ask()
    user.assert_charged()


def test_a_video_is_fetched_without_budget(user: User) -> None:
    user.limit("cost_usd", "2")
    user.models.answers = {"/content": b"film", "": VIDEO}
    video = json.loads(user.request("POST", "/v1/videos", {"model": "sora-2", "prompt": "a cat", "seconds": "4"}))["id"]
    user.request("POST", f"/v1/videos/{video}/remix", {"prompt": "a dog"})
    user.limit("cost_usd", "0")
    user.request("GET", f"/v1/videos/{video}")
    assert user.request("GET", f"/v1/videos/{video}/content") == "film"
    assert user.spent() == Decimal("0.8")


@pytest.mark.parametrize("stream", [False, True])
def test_a_background_response_is_charged_once_when_it_ends(user: User, stream: bool) -> None:
    user.models.fields = {"status": "queued", "background": True, "usage": None}
    answer = user.ask("plain", "responses", model="gpt-4o", background=True, stream=stream)
    assert user.held() > 0
    user.models.answers = {"/responses/r": responses("gpt-4o", ["word"] * 100, 0)[0] | {"background": True}}
    assert user.spent() == Decimal("0.0010225")
    assert "word" in user.request("GET", "/v1/responses/" + re.findall(r'resp_[^"]+', answer)[0])
    assert len(user.charges()) == 1


BATCH = {"endpoint": "/v1/chat/completions", "completion_window": "24h", "input_file_id": "in"}
RUNNING = BATCH | {"id": "batch_1", "object": "batch", "created_at": 1, "status": "in_progress"}


def start_batch(user: User, model: str = "gpt-4o", status: int = 200, group: str = "gpt-4o", **fields: Any) -> str:
    body = {"model": model, "messages": [{"role": "user", "content": "mode plain"}], "max_tokens": 100}
    lines = ({"custom_id": name, "method": "POST", "url": BATCH["endpoint"], "body": body} for name in "ab")
    content = "\n".join(map(json.dumps, lines)).encode()
    file = {"id": "in", "object": "file", "bytes": 1, "created_at": 1, "filename": "f", "purpose": "batch"}
    file["status"] = "processed"
    user.models.answers = {"/files": file, "/in/content": content, "/batches": RUNNING, "/batch_1": RUNNING}
    upload = json.loads(user.request("POST", "/v1/files", {"purpose": "batch", "model": group, "file": content}))
    return user.request("POST", "/v1/batches", BATCH | {"input_file_id": upload["id"], **fields}, status)


def finish_batch(user: User) -> None:
    line = {"custom_id": "a", "response": {"status_code": 200, "body": chat("gpt-4o", ["word"], 0)[0]}}
    done = RUNNING | {"status": "completed", "output_file_id": "out"}
    user.models.answers = {"/batch_1": done, "/out/content": line}


def test_a_batch_is_held_in_full_and_charged_unfetched(user: User) -> None:
    assert "for the model gpt-4o" in start_batch(user, "gpt-5", 400)
    batch = json.loads(start_batch(user))["id"]
    assert user.held() == Decimal("0.0010125")
    finish_batch(user)
    assert user.spent() == Decimal("0.00001625")
    output = json.loads(user.request("GET", f"/v1/batches/{batch}"))["output_file_id"]
    assert "word" in user.request("GET", f"/v1/files/{output}/content")
    assert_costs_as_logged(user)
    user.limit("cost_usd", "0")
    start_batch(user, status=429)


@pytest.mark.parametrize(("name", "group"), [("gpt-4o", "gpt-4o"), ("openai/gpt-4.1", "openai/any")])
def test_a_batch_counts_for_its_group_whatever_it_claims(user: User, name: str, group: str) -> None:
    user.limit("input_tokens", "1000", label_caps=[f"0/month,model_group={group}"])
    for claim in ({}, {"model_info": {"id": "id-free"}}):
        assert f"model_group={group} is 0" in start_batch(user, name.removeprefix("openai/"), 403, name, **claim)


def test_a_batch_runs_on_a_wildcard_deployment(user: User) -> None:
    start_batch(user, group="openai/gpt-4o")
    assert user.held() == Decimal("0.0010125")
    finish_batch(user)
    assert user.spent() == Decimal("0.00001625")


def test_any_worker_charges_a_job_before_it_deletes_a_result(user: User, spool: Path, tmp_path: Path) -> None:
    environment = user.cluster.environment | {"QUORATE_LITELLM_SPOOL": str(spool)}
    with start_proxy(tmp_path, user.models.url, environment) as port:
        start_batch(replace(user, port=port))
    finish_batch(user)
    user.models.answers["/files/out"] = {"id": "out", "object": "file", "deleted": True}
    user.request("DELETE", "/v1/files/out?model=gpt-4o")
    assert user.spent() == Decimal("0.00001625")


def test_a_batch_outlasts_the_proxy(user: User, tmp_path: Path) -> None:
    with start_proxy(tmp_path, user.models.url, user.cluster.environment) as port:
        start_batch(replace(user, port=port))
    assert "key-" not in next(tmp_path.rglob("*.job")).read_text()
    finish_batch(user)
    with start_proxy(tmp_path, user.models.url, user.cluster.environment):
        assert user.spent() == Decimal("0.00001625")
