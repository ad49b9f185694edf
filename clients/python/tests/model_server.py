"""A model provider on loopback, with the APIs of the large providers. It counts the tokens that it serves.

The prompt is `mode NAME`. The modes:

    plain   answers at once         cached  has read 4 tokens from its cache
    wait    one word, at `proceed`  stall   stops a stream after its text, until `proceed`
    silent  reports no usage        break   breaks a stream after its text; with `abort`, `large` does before it
    empty   has no output           fail    the model `large` answers 500; with `fail-small`, the model `small` does
    late    answers 504             overloaded  opens a stream with that error, unless the model is a small one
    mute    stops a stream before its text, until `proceed`

A test can add `usage` and `fields` to every answer, or set whole `answers` by the end of their path.
"""

import json
import re
import threading
from collections import Counter
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]
# LiteLLM's tokenizer counts the same for a prompt of two common words, and for this text.
INPUT, WORDS = 9, [" one", " two", " three"]
OVERLOADED = [{"type": "error", "error": {"type": "overloaded_error", "message": "Overloaded", "code": 529}}]
BROKEN = [{"type": "error", "error": {"type": "api_error", "message": "broken", "code": 500}}]


def chat(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    """The whole answer; the events of its stream up to the last word; and the remaining events."""
    usage = {"prompt_tokens": INPUT, "completion_tokens": len(words), "total_tokens": INPUT + len(words)}
    usage |= {"prompt_tokens_details": {"cached_tokens": cached}}
    base = {"id": "c", "object": "chat.completion", "created": 1, "model": model}
    end = {"index": 0, "finish_reason": "stop"}
    whole = base | {"choices": [end | {"message": {"role": "assistant", "content": "".join(words)}}], "usage": usage}
    head = [base | {"choices": [{"index": 0, "delta": {"content": word}}]} for word in words]
    return whole, head, [base | {"choices": [end | {"delta": {}}]}, base | {"choices": [], "usage": usage}]


def completions(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    whole, head, tail = chat(model, words, cached)
    for choice in (choice for event in (whole, *head, *tail) for choice in event["choices"]):
        choice["text"] = (choice.pop("message", None) or choice.pop("delta")).get("content", "")
    return whole, head, tail


def responses(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    usage = {"input_tokens": INPUT, "output_tokens": len(words), "total_tokens": INPUT + len(words)}
    usage |= {"input_tokens_details": {"cached_tokens": cached}}
    base = {"id": "r", "object": "response", "created_at": 1, "model": model, "output": []}
    item = {"type": "message", "id": "m", "role": "assistant", "status": "completed"}
    item |= {"content": [{"type": "output_text", "text": "".join(words), "annotations": []}]}
    whole = base | {"status": "completed", "output": [item], "usage": usage}
    delta = {"type": "response.output_text.delta", "item_id": "m", "output_index": 0, "content_index": 0}
    head = [{"type": "response.created", "response": base}, *(delta | {"delta": word} for word in words)]
    return whole, head, [{"type": "response.completed", "response": whole}]


def messages(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    usage = {"input_tokens": INPUT - cached, "cache_read_input_tokens": cached, "output_tokens": len(words)}
    base = {"id": "m", "type": "message", "role": "assistant", "model": model, "content": []}
    whole = base | {"content": [{"type": "text", "text": "".join(words)}], "stop_reason": "end_turn", "usage": usage}
    head = [
        {"type": "message_start", "message": base | {"usage": usage | {"output_tokens": 1}}},
        {"type": "content_block_start", "index": 0, "content_block": {"type": "text", "text": ""}},
        *({"type": "content_block_delta", "index": 0, "delta": {"type": "text_delta", "text": word}} for word in words),
    ]
    end = {"type": "message_delta", "delta": {"stop_reason": "end_turn"}, "usage": usage}
    return whole, head, [{"type": "content_block_stop", "index": 0}, end, {"type": "message_stop"}]


def embeddings(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    data = [{"object": "embedding", "index": 0, "embedding": [0.5]}]
    return {"model": model, "data": data, "usage": {"prompt_tokens": INPUT, "total_tokens": INPUT}}, [], []


def gemini(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    candidate = {"content": {"role": "model", "parts": [{"text": "".join(words)}]}, "finishReason": "STOP"}
    usage = {"promptTokenCount": INPUT, "candidatesTokenCount": len(words), "totalTokenCount": INPUT + len(words)}
    whole = {"candidates": [candidate], "usageMetadata": usage}
    return whole, [], [whole]


def converse(model: str, words: list[str], cached: int) -> tuple[Json, list[Json], list[Json]]:
    message = {"role": "assistant", "content": [{"text": "".join(words)}]}
    usage = {"inputTokens": INPUT, "outputTokens": len(words), "totalTokens": INPUT + len(words)}
    return {"output": {"message": message}, "stopReason": "end_turn", "usage": usage}, [], []


# By the end of their path.
APIS = {
    "/chat/completions": chat,
    "/completions": completions,
    "/responses": responses,
    "/compact": responses,
    "/messages": messages,
    "/embeddings": embeddings,
    "Content": gemini,
    "/converse": converse,
}


class ModelServer(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.lock = threading.Lock()
        self.reset()

    def reset(self) -> None:
        self.calls = 0
        self.requests: list[Json] = []
        self.usage: Json = {}
        self.fields: Json = {}
        self.answers: dict[str, Json | bytes] = {}
        self.tokens: Counter[tuple[str, str]] = Counter()
        self.proceed = threading.Event()


class Handler(BaseHTTPRequestHandler):
    server: ModelServer

    def find(self, table: dict[str, Any]) -> Any:
        return next((value for end, value in table.items() if self.path.partition("?")[0].endswith(end)), None)

    def do_GET(self) -> None:
        if (answer := self.find(self.server.answers)) is None:
            return self.send_error(404)
        self.begin({})
        self.wfile.write(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    def do_DELETE(self) -> None:
        self.do_GET()

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"])).decode(errors="replace")
        if self.find(self.server.answers):
            self.server.calls += 1
            return self.do_GET()
        request, mode = json.loads(body), [*re.findall(r"mode ([\w-]+)", body), "plain"][0]
        self.server.requests.append(request)
        request.setdefault("stream", ":stream" in self.path)
        model = request.get("model")
        if mode == "late":
            return self.send_error(504)
        if (mode, model) in (("fail", "large"), ("fail-small", "small")):
            return self.send_error(500)
        if mode == "overloaded" and model not in ("small", "gpt-4o-mini"):
            self.begin(request)
            return self.send_events(OVERLOADED)
        if (mode, model) == ("abort", "large"):
            self.begin(request)
            opening = self.find(APIS)(model, [], 0)[1]
            return self.send_events([*opening, *BROKEN])
        words, cached = {"empty": [], "wait": WORDS[-1:]}.get(mode, WORDS), 4 if mode == "cached" else 0
        served = {"input_tokens": INPUT - cached, "output_tokens": len(words), "cached_tokens": cached}
        with self.server.lock:
            self.server.calls += 1
            self.server.tokens += {(model, resource): count for resource, count in served.items()}
        whole, head, tail = self.find(APIS)(model, words, cached)
        (whole.get("usage") or whole["usageMetadata"]).update(self.server.usage)
        if head and "message" in head[0]:
            head[0]["message"]["usage"] = whole["usage"] | {"output_tokens": 1}
        for part in (whole, *head, *tail):
            part.get("response", part).update(self.server.fields)
        if mode == "wait":
            self.server.proceed.wait()
        if mode == "silent":
            del whole["usage"]
        with suppress(ConnectionError):
            self.begin(request)
            if not request.get("stream"):
                self.wfile.write(json.dumps(whole).encode())
                return
            if mode == "mute":
                self.send_events(head[:2] if "message" in head[0] else [])
                self.server.proceed.wait()
            self.send_events(head)
            if mode == "stall":
                self.server.proceed.wait()
            self.send_events(BROKEN if mode == "break" else tail)

    def begin(self, request: Json) -> None:
        self.send_response(200)
        self.send_header("content-type", "text/event-stream" if request.get("stream") else "application/json")
        self.end_headers()

    def send_events(self, events: list[Json]) -> None:
        for event in events:
            name = f"event: {event['type']}\n" if "type" in event else ""
            self.wfile.write(f"{name}data: {json.dumps(event)}\n\n".encode())

    def log_message(self, *_: object) -> None:
        pass
