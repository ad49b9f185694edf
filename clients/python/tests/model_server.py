"""A model provider on loopback, with the APIs of OpenAI and Anthropic. It counts the tokens that it serves.

The prompt is `mode NAME`. The modes:

    plain   answers at once         cached  has read 4 tokens from its cache
    wait    one word, at `proceed`  stall   stops a stream after its text, until `proceed`
    silent  reports no usage        break   the model `large` breaks a stream after its text; with `abort`, before it
    empty   has no output           fail    the model `large` answers 500; with `fail-small`, the model `small` does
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
BROKEN = [{"error": {"message": "broken", "code": 500}}]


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


APIS = {
    "/v1/chat/completions": chat,
    "/v1/completions": completions,
    "/v1/responses": responses,
    "/v1/messages": messages,
    "/v1/embeddings": embeddings,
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
        self.tokens: Counter[tuple[str, str]] = Counter()
        self.proceed = threading.Event()


class Handler(BaseHTTPRequestHandler):
    server: ModelServer

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"])).decode()
        request, mode = json.loads(body), re.findall(r"mode ([\w-]+)", body)[0]
        model = request["model"]
        if (mode, model) in (("fail", "large"), ("fail-small", "small")):
            return self.send_error(500)
        if (mode, model) == ("abort", "large"):
            self.begin(request)
            return self.send_events(BROKEN)
        words, cached = {"empty": [], "wait": WORDS[-1:]}.get(mode, WORDS), 4 if mode == "cached" else 0
        served = {"input_tokens": INPUT - cached, "output_tokens": len(words), "cached_tokens": cached}
        with self.server.lock:
            self.server.calls += 1
            self.server.tokens += {(model, resource): count for resource, count in served.items()}
        whole, head, tail = APIS[self.path](model, words, cached)
        if mode == "wait":
            self.server.proceed.wait()
        if mode == "silent":
            del whole["usage"]
        with suppress(ConnectionError):
            self.begin(request)
            if not request.get("stream"):
                self.wfile.write(json.dumps(whole).encode())
                return
            self.send_events(head)
            if mode == "stall":
                self.server.proceed.wait()
            self.send_events(BROKEN if (mode, model) == ("break", "large") else tail)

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
