"""Stands in for OpenAI's chat completions on a free local port, and prints its URL. A word counts as a token."""

import json
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.path != "/v1/chat/completions":
            return self.fail(404, "the stand-in serves only /v1/chat/completions")
        try:
            request = json.loads(body)
            base = {"id": f"chatcmpl-{uuid.uuid4().hex}", "created": int(time.time()), "model": request["model"]}
            read = sum(len(str(message.get("content") or "").split()) for message in request["messages"])
            limit = request.get("max_completion_tokens") or request.get("max_tokens")
            words = ["I", "have", "read", f"{read:,}", "words."][:limit]
        except (ValueError, LookupError, TypeError, AttributeError) as error:
            return self.fail(400, f"this is no chat request: {error!r}")
        usage = {"prompt_tokens": read, "completion_tokens": len(words), "total_tokens": read + len(words)}
        message = {"role": "assistant", "content": " ".join(words)}
        end = {"index": 0, "finish_reason": "length" if len(words) == limit else "stop"}
        if not request.get("stream"):
            answer = {**base, "object": "chat.completion", "choices": [{**end, "message": message}], "usage": usage}
            return self.answer(200, json.dumps(answer))
        chunks: list[dict[str, object]] = [
            {"choices": [{"index": 0, "delta": message}]},
            {"choices": [{**end, "delta": {}}]},
            {"choices": [], "usage": usage},
        ]
        events = [json.dumps({**base, "object": "chat.completion.chunk", **chunk}) for chunk in chunks]
        self.answer(200, "".join(f"data: {event}\n\n" for event in (*events, "[DONE]")), "text/event-stream")

    def fail(self, status: int, message: str) -> None:
        self.answer(status, json.dumps({"error": {"message": message, "type": "invalid_request_error"}}))

    def answer(self, status: int, body: str, content_type: str = "application/json") -> None:
        self.send_response(status)
        self.send_header("content-type", content_type)
        self.end_headers()
        self.wfile.write(body.encode())


if __name__ == "__main__":
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        print(f"http://127.0.0.1:{server.server_port}/v1", flush=True)
        server.serve_forever()
